/* Lookup of deprecated aliases (deprecated.def), which keep old command lines,
 * configuration files, bundles and clients working after a rename.
 *
 * The table is constant, so every function is thread-safe. */
#pragma once

#include "base/str.h"

enum deprecated_kind {
	DEPRECATED_COMMAND, /* A command of regent. */
	DEPRECATED_FLAG, /* A flag of regent, without the dashes. */
	DEPRECATED_CONTROLLER_KEY, /* A configuration key or flag of regentd. */
	DEPRECATED_AGENT_KEY, /* A configuration key or flag of regent-agent. */
	DEPRECATED_SETTING, /* A setting of targets or circuits. */
	DEPRECATED_GUARD, /* The name of a scaling guard. */
	DEPRECATED_JSON_KEY, /* A key in JSON output. */
	DEPRECATED_URL, /* An HTTP path, or a prefix if it ends with a slash. */
};

struct deprecated_name {
	enum deprecated_kind kind;
	const char *old_name, *new_name;
};

/* All aliases, followed by a row whose `old_name` is NULL. */
extern const struct deprecated_name deprecated_names[];

/* Returns the row for the deprecated name `name`, or NULL if there is none. */
const struct deprecated_name *deprecated_find(enum deprecated_kind kind,
    struct str name);
/* Returns the replacement of `name` if it is deprecated, otherwise `name`. */
struct str deprecated_resolve(enum deprecated_kind kind, struct str name);
/* Resolves `name` like deprecated_resolve(), and logs a warning the first time
 * that this process uses the alias. */
struct str deprecated_use(enum deprecated_kind kind, struct str name);
