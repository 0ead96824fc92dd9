/* Table-driven command-line flag parser (GNU style, compatible with Go's
 * pflag).
 *
 * It accepts --name VALUE, --name=VALUE, -n VALUE, -nVALUE and combined short
 * flags such as -vf json. Flags and positional arguments can be mixed, and
 * everything after `--` is positional. A boolean flag also accepts
 * --name=false. */
#pragma once

#include "base/base.h"

enum option_kind {
	OPTION_FLAG, /* bool */
	OPTION_TEXT, /* const char * */
	OPTION_LIST, /* struct option_list; repeatable */
	OPTION_COMMA_LIST, /* struct option_list; repeatable and comma-separated */
	OPTION_NUMBER, /* uint64_t below UINT64_MAX, which can mean "unset" */
	OPTION_ORDINAL, /* uint64_t of at least 1, so 0 can mean "unset" */
	OPTION_DURATION, /* int64_t nanoseconds, from 500ms, 2m30s, 1d or 0 */
	OPTION_UNTIL, /* int64_t nanoseconds from now until the given time */
	OPTION_CHOICE, /* unsigned index into `choices` */
	OPTION_PICK, /* array of bool, true only for the selected choice */
	OPTION_UNSUPPORTED, /* an OPA flag that is rejected; `help` is the reason */
};

struct option_list {
	const char **items;
	size_t n, cap;
	bool given; /* true even if the value was empty */
};

struct option {
	const char *name; /* without dashes; NULL ends a table */
	char letter; /* short name, or 0 */
	enum option_kind kind;
	size_t at; /* offset of the field in the options struct */
	const char *value; /* placeholder for the value in the help */
	const char *help; /* imperative description; NULL hides the flag */
	const char *const *choices; /* NULL-terminated; for OPTION_CHOICE and OPTION_PICK */
};

struct parsed_args {
	const char **args; /* positional arguments */
	size_t n_args;
	bool help; /* -h or --help was given */
};

/* Parses the `n` arguments in `words` into `values`, the command's options
 * struct, which must already hold its defaults. Strings are borrowed from
 * `words`. Returns ERR_INVAL for an unknown flag or an invalid value, and suggests a
 * similar one. */
[[nodiscard]] enum err options_parse(struct arena *arena, const struct option *table,
    const char *const *words, size_t n, void *values, struct parsed_args *ret, struct diag *diag);

/* Returns the flag with the long name `name`, or NULL. `table` may be NULL. */
const struct option *options_find(const struct option *table, const char *name);

/* Returns false for hidden options and for OPA options that regent rejects. */
bool option_is_shown(const struct option *option);

/* Returns how many leading arguments are flags from `table` or their values.
 * main.c uses it to accept global flags before the command name. */
size_t options_leading(const struct option *table, const char *const *words, size_t n);
