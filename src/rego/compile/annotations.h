/* Index of the METADATA annotations of all modules, by target path. */
#pragma once

#include "rego/syntax/annotations.h"

struct annotation_entry {
	struct str path; /* Formatted by print_key(). */
	struct ast_annotation *annotation;
};

struct annotation_list {
	struct annotation_entry *items; /* Sorted by path. */
	size_t n;
};

/* Built by a compiler stage and immutable afterwards. */
struct annotation_set {
	struct annotation_list packages; /* Package scope. */
	struct annotation_list paths; /* Document and subpackages scopes. */
};

/* One link of an annotation chain: a path and its annotation. */
struct annotation_link {
	struct ast_list path;
	const struct ast_annotation *annotation; /* May be NULL. */
};

struct annotation_chain {
	struct annotation_link *items;
	size_t n;
};

/* Returns the package annotation at `path`, which starts with `data`, or NULL. */
const struct ast_annotation *annotation_find_package(const struct annotation_set *set,
    const struct ast_list *path);

/* Returns the document or subpackages annotation at `path`, or NULL. */
const struct ast_annotation *annotation_find_document(const struct annotation_set *set,
    const struct ast_list *path);
/* Returns the subpackages annotations of a package and its ancestors, outermost
 * first, in `arena`. */
struct ast_annotations annotation_find_subpackages(struct arena *arena,
    const struct annotation_set *set, const struct ast_list *path);
/* Returns the chain of rego.metadata.chain(), in `arena`: the rule's
 * annotations, nearest first (or one empty link), then those of its document,
 * its package and the enclosing packages. */
struct annotation_chain annotation_chain(struct arena *arena, const struct annotation_set *set,
    const struct ast_rule *rule);
