/* Names in modules: what each stands for, where that is defined, and where else it is
 * named. For editors, and whoever asks where something comes from. */
#pragma once

#include "rego/rego.h"

enum names_kind {
	NAMES_LOCAL, /* a variable of a rule */
	NAMES_PATH, /* of data or input: "data.authz.allow" */
	NAMES_ALIAS, /* that an import gives */
	NAMES_BUILTIN, /* "object.get", all of it */
};

struct name_place {
	const char *file;
	size_t offset, len; /* bytes of the source */
	unsigned row, col;
	enum names_kind kind;
	bool defines;
	bool quoted; /* a["b"] */
	struct str key; /* names with equal keys stand for one thing */
	/* The rule that it is in, in its source: p NULL = it is in none. */
	struct str rule;
};

/* What a name alone means in a file. */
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
	VEC(struct name_place) list; /* by file and offset */
	VEC(struct name_file) files;
};

/* Reads the modules; those that do not parse are left out. All of it lives in `arena`
 * and borrows the sources. */
void names_read(struct arena *arena, const struct rego_source *sources,
    size_t n, struct names *ret);
/* The name at a byte of a file, or right before it; NULL where there is none. */
const struct name_place *names_at(const struct names *names, const char *file,
    size_t offset);
/* Where it is defined, first; of what a rule holds that is the rule. NULL = nowhere. */
const struct name_place *names_definition(const struct names *names,
    const struct name_place *place);

/* What may be written at the end of `before`, the text of a file up to there, in place of
 * its last word: *ret_word bytes. */
struct name_offer {
	struct str name;
	enum names_kind kind;
	const char *about; /* what it is, in a few words */
};
struct name_offers {
	VEC(struct name_offer) list; /* in the names' arena */
};
enum { NAMES_OFFERS_MAX = 500 };
void names_offer(const struct names *names, const char *file, struct str before,
    struct name_offers *ret, size_t *ret_word);
