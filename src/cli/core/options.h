/* Options of a command line, read by a table into a structure.
 *
 * As usual: --name VALUE, --name=VALUE, -n VALUE, -nVALUE, flags together as
 * in -vf json; options and arguments in any order; all behind `--` are
 * arguments. A flag may be given as --name=false. */
#pragma once

#include "base/base.h"

enum option_kind {
	OPTION_FLAG, /* bool */
	OPTION_TEXT, /* const char * */
	OPTION_LIST, /* struct option_list: may be repeated */
	OPTION_WORDS, /* the same; a value may be several: a,b */
	OPTION_NUMBER, /* uint64_t but UINT64_MAX, which may mean "not said" */
	OPTION_ORDINAL, /* the same from 1: 0 may mean "not said" */
	OPTION_DURATION, /* int64_t, nanoseconds: 500ms, 2m30s, 1d */
	OPTION_UNTIL, /* the same, from now until 18:00 or another time */
	OPTION_CHOICE, /* unsigned: which of the choices */
	OPTION_PICK, /* an array of bool: true for that choice alone */
	OPTION_REFUSED, /* another program has it: "help" says why we do not */
};

struct option_list {
	const char **items;
	size_t n, cap;
	bool given; /* at all: --name '' has no words */
};

struct option {
	const char *name; /* without dashes; NULL ends a table */
	char letter; /* 0 = none */
	enum option_kind kind;
	size_t at; /* offsetof its field in the command's structure */
	const char *value; /* what help calls its value */
	const char *help; /* "reads the input document..."; NULL = hidden */
	const char *const *choices; /* of OPTION_CHOICE, OPTION_PICK; NULL ends it */
};

struct option_line {
	const char **args; /* what is no option */
	size_t n_args;
	bool help; /* -h or --help was there */
};

/* Reads `n` words. `values` is the command's structure, with its defaults in
 * place. Texts are borrowed. ERR_INVAL with the reason. */
MUST_CHECK enum err options_read(struct arena *arena,
    const struct option *table, const char *const *words, size_t n,
    void *values, struct option_line *ret, struct diag *diag);

/* How many of the words at the start are options of the table with their
 * values: what may stand before a command's name. */
size_t options_leading(const struct option *table, const char *const *words,
    size_t n);
