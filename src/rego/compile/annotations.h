/* The annotations of all modules, by what they are about. */
#pragma once

#include "rego/syntax/annotations.h"

struct annotation_entry {
	struct str path; /* print_key() */
	struct ast_annotation *annotation;
};

struct annotation_list {
	struct annotation_entry *items; /* by path */
	size_t n;
};

/* Made by a compile stage; immutable afterwards. */
struct annotation_set {
	struct annotation_list packages; /* of package scope */
	struct annotation_list paths; /* of document and subpackages scope */
};

/* A place above a rule, and what is said of it. */
struct annotation_link {
	struct ast_list path;
	const struct ast_annotation *annotation; /* NULL: nothing */
};

struct annotation_chain {
	struct annotation_link *items;
	size_t n;
};

/* Of all the modules, which have been read for annotations; two of one scope
 * for one path are an error. */
void annotation_set_build(struct arena *arena,
    struct ast_module *const *modules, size_t n, struct annotation_set *ret,
    struct rego_errors *errors);

/* NULL where there is none. `path` begins with `data`. */
const struct ast_annotation *annotation_of_package(
    const struct annotation_set *set, const struct ast_list *path);
const struct ast_annotation *annotation_of_document(
    const struct annotation_set *set, const struct ast_list *path);
/* Those with subpackages scope of the package and of the ones around it, the
 * outermost first. */
struct ast_annotations annotations_of_subpackages(struct arena *arena,
    const struct annotation_set *set, const struct ast_list *path);
/* As rego.metadata.chain() has it: the rule's own, the nearest first (or one
 * link without any), its document's, its package's, and those of the packages
 * around it outwards. */
struct annotation_chain annotation_chain(struct arena *arena,
    const struct annotation_set *set, const struct ast_rule *rule);
