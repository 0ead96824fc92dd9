/* Builds an OPA configuration document from --config-file, --set and
 * --set-file. Results are allocated in the caller's arena. */
#pragma once

#include "cli/core/options.h"
#include "value/value.h"

struct opa_config_options {
	const char *file;
	struct option_list set, set_files;
};

/* clang-format off */
/* Option table rows for the member `field` of `type`. `topics` and the
 * KEY=VALUE `example` are string literals for the help. */
#define OPA_CONFIG_OPTIONS(type, field, topics, example) \
	{ "config-file", 'c', OPTION_TEXT, offsetof(type, field.file), "FILE", \
		"Read an OPA configuration file for " topics, NULL }, \
	    { "set", 0, OPTION_LIST, offsetof(type, field.set), \
		    "KEY=VALUE,...", \
		    "Set configuration values, such as " example, NULL }, \
	{ \
		"set-file", 0, OPTION_LIST, offsetof(type, field.set_files), \
		    "KEY=FILE,...", \
		    "Set configuration values from the contents of files", \
		    NULL \
	}
/* clang-format on */

/* Returns the configuration as an object. --set overrides the file, and
 * --set-file overrides both. ${NAME} in the file and in --set expands to an
 * environment variable. A list of services is converted to a map by name.
 * Returns ERR_INVAL or a file error. */
[[nodiscard]] enum err opa_config_read(struct arena *arena,
    const struct opa_config_options *options, struct value *ret, struct diag *diag);

/* Converts a decision path such as "/p/allow" to the query data["p"]["allow"]. */
const char *opa_config_query(struct arena *arena, struct str path);
