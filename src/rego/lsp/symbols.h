/* Symbol index for Rego modules: every occurrence of a name, the symbol that it
 * refers to, and its definition. */
#pragma once

#include "rego/rego.h"

enum symbol_kind {
	SYMBOL_LOCAL, /* a variable of a rule */
	SYMBOL_PATH, /* a path in data or input: "data.authz.allow" */
	SYMBOL_ALIAS, /* an import alias */
	SYMBOL_BUILTIN, /* a complete builtin name: "object.get" */
};

struct symbol_occurrence {
	const char *file;
	size_t offset, len; /* byte range in the source */
	unsigned row, col;
	enum symbol_kind kind;
	bool defines;
	bool quoted; /* a["b"] */
	struct str key; /* equal for all occurrences of one symbol */
	/* Source text of the enclosing rule; the pointer is NULL outside of rules. */
	struct str rule;
};

/* An imported name and the path that it stands for. */
struct symbol_alias {
	struct str name, path; /* "e", "data.c.d" */
};
struct symbol_file {
	const char *file;
	struct str package; /* "data.authz" */
	VEC(struct symbol_alias) aliases;
};

struct symbol_index {
	struct arena *arena;
	VEC(struct symbol_occurrence) list; /* sorted by file and offset */
	VEC(struct symbol_file) files;
};

/* Builds the index, skipping modules that do not parse. The index is allocated
 * in `arena` and borrows the sources. */
void symbol_index_build(struct arena *arena, const struct rego_source *sources, size_t n,
    struct symbol_index *ret);
/* Returns the occurrence that contains or ends at byte `offset` of a file, or NULL. */
const struct symbol_occurrence *symbol_at(const struct symbol_index *names, const char *file,
    size_t offset);
/* Returns the symbol's first definition, or NULL. For a path inside a rule's
 * value, returns that rule. */
const struct symbol_occurrence *symbol_definition(const struct symbol_index *names,
    const struct symbol_occurrence *occurrence);

/* A completion candidate. */
struct completion_item {
	struct str name;
	enum symbol_kind kind;
	const char *detail; /* short description */
};
struct completion_list {
	VEC(struct completion_item) list; /* in the index's arena */
};
enum { COMPLETIONS_MAX = 500 };

/* Computes the completions at the end of `before`, which is the text of `file`
 * up to the cursor. A completion replaces the last `*ret_prefix_len` bytes. */
void symbol_complete(const struct symbol_index *names, const char *file, struct str before,
    struct completion_list *ret, size_t *ret_prefix_len);
