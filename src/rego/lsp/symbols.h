/* Symbol index for Rego modules: every occurrence of a name, the symbol that it
 * refers to, and its definition. */
#pragma once

#include "rego/rego.h"

enum names_kind {
	NAMES_LOCAL, /* a variable of a rule */
	NAMES_PATH, /* a path in data or input: "data.authz.allow" */
	NAMES_ALIAS, /* an import alias */
	NAMES_BUILTIN, /* a complete builtin name: "object.get" */
};

struct name_place {
	const char *file;
	size_t offset, len; /* byte range in the source */
	unsigned row, col;
	enum names_kind kind;
	bool defines;
	bool quoted; /* a["b"] */
	struct str key; /* equal for all occurrences of one symbol */
	/* Source text of the enclosing rule; the pointer is NULL outside of rules. */
	struct str rule;
};

/* An imported name and the path that it stands for. */
struct name_alias {
	struct str name, path; /* "e", "data.c.d" */
};
struct name_file {
	const char *file;
	struct str package; /* "data.authz" */
	VEC(struct name_alias) aliases;
};

struct names {
	struct arena *arena;
	VEC(struct name_place) list; /* sorted by file and offset */
	VEC(struct name_file) files;
};

/* Builds the index, skipping modules that do not parse. The index is allocated
 * in `arena` and borrows the sources. */
void names_read(struct arena *arena, const struct rego_source *sources,
    size_t n, struct names *ret);
/* Returns the occurrence that contains or ends at byte `offset` of a file, or NULL. */
const struct name_place *names_at(const struct names *names, const char *file,
    size_t offset);
/* Returns the symbol's first definition, or NULL. For a path inside a rule's
 * value, returns that rule. */
const struct name_place *names_definition(const struct names *names,
    const struct name_place *occurrence);

/* A completion candidate. */
struct name_offer {
	struct str name;
	enum names_kind kind;
	const char *about; /* short description */
};
struct name_offers {
	VEC(struct name_offer) list; /* in the index's arena */
};
enum { NAMES_OFFERS_MAX = 500 };

/* Computes the completions at the end of `before`, which is the text of `file`
 * up to the cursor. A completion replaces the last `*ret_prefix_len` bytes. */
void names_offer(const struct names *names, const char *file, struct str before,
    struct name_offers *ret, size_t *ret_prefix_len);
