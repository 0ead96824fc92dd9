/* Metadata annotations: the YAML in `# METADATA` comment blocks above packages
 * and rules. Everything that these functions return is allocated in the given
 * arena. */
#pragma once

#include "rego/syntax/error.h"
#include "rego/syntax/ast.h"

enum ast_scope {
	SCOPE_NONE, /* no scope was written */
	SCOPE_RULE,
	SCOPE_DOCUMENT, /* all rules with this path */
	SCOPE_PACKAGE,
	SCOPE_SUBPACKAGES, /* the package and its descendants */
	SCOPE_OTHER, /* an invalid scope; reported when the annotation is attached */
};

struct ast_author {
	struct str name, email; /* at most one is empty */
};

struct ast_resource {
	struct str ref; /* a URL */
	struct str description; /* may be empty */
};

/* The schema of the document at `path`: either a reference below `schema` or an
 * inline definition. */
struct ast_schema {
	struct ast_term *path; /* TERM_REF that begins with input or data */
	struct ast_term *schema; /* TERM_REF that begins with schema, or NULL */
	struct value definition; /* an object; used if `schema` is NULL */
};

/* Settings for OPA's compile API. They are parsed and printed but have no effect. */
struct ast_compile {
	struct ast_list unknowns; /* TERM_REFs; NULL for an element that is not a string */
	struct ast_term *mask_rule; /* TERM_REF, or NULL */
};

struct ast_annotation {
	struct ast_loc loc; /* "# METADATA"; the text covers the whole block */
	enum ast_scope scope;
	struct str scope_text; /* as written */
	bool entrypoint;
	struct str title, description;
	struct str *organizations;
	size_t n_organizations;
	struct ast_resource *resources;
	size_t n_resources;
	struct ast_author *authors;
	size_t n_authors;
	struct ast_schema *schemas;
	size_t n_schemas;
	struct ast_compile *compile; /* NULL = none */
	struct value custom, labels; /* non-empty objects, or UNDEF */
	/* The annotated package or rule. The path is data.<package>, followed
	 * for a rule by the ground prefix of its ref. */
	struct ast_module *module;
	struct ast_rule *rule; /* NULL for a package annotation */
	struct ast_list path;
};

/* Parses one block. `first` is the METADATA line and `rest` the `n` comments
 * below it. Returns ERR_SYNTAX and sets the error's message and location if the
 * block is invalid. */
[[nodiscard]] enum err annotation_parse(struct arena *arena, const struct ast_comment *first,
    const struct ast_comment *rest, size_t n, struct ast_annotation **ret, const char **ret_error,
    struct ast_loc *ret_loc);

/* Parses all METADATA blocks among the comments and returns the valid ones in
 * `ret`. As in OPA, the location text of each block's first comment is extended
 * to the whole block. Each error quotes its line of `source`, unless `source.p`
 * is NULL. */
void annotations_parse(struct arena *arena, struct str source, struct ast_comment *comments,
    size_t n, struct ast_annotations *ret, struct rego_errors *errors);
/* Attaches each annotation of the module to its package or rules. Returns false
 * and adds errors if an annotation is not allowed at its position. */
[[nodiscard]] bool annotations_attach(struct arena *arena, struct ast_module *module,
    struct rego_errors *errors);
/* Parses and attaches the annotations of a module that was parsed without them.
 * Does nothing if the module already has them. Returns false on errors. */
[[nodiscard]] bool ast_annotations(struct arena *arena, struct ast_module *module,
    struct rego_errors *errors);

/* Returns the scope's name, such as "rule" or "document". */
const char *ast_scope_name(enum ast_scope scope);
/* Returns the annotation as the object that rego.metadata.rule() yields. */
struct value annotation_value(struct arena *arena, const struct ast_annotation *annotation);
/* Returns the path's elements from index `from` on as an array, such as ["pkg",
 * "rule"]. */
struct value annotation_path(struct arena *arena, const struct ast_list *path, size_t from);
/* Returns a rule's path: its package path followed by the ground prefix of its ref. */
struct ast_list annotation_rule_path(struct arena *arena, const struct ast_rule *rule);
