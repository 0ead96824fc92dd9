/* OPA's configuration, as a command line names it: one document. */
#pragma once

#include "cli/core/options.h"
#include "value/value.h"

struct configuration_options {
	const char *file;
	struct option_list set, set_files;
};

/* The rows of a command's table for the member `field` of its `type`; `what` is configured,
 * `example` is a KEY=VALUE. */
#define CONFIGURATION_OPTIONS(type, field, what, example) \
	{ "config-file", 'c', OPTION_TEXT, offsetof(type, field.file), "FILE", \
		"Read an OPA configuration file for " what, NULL }, \
	    { "set", 0, OPTION_LIST, offsetof(type, field.set), \
		    "KEY=VALUE,...", \
		    "Set configuration values, such as " example, NULL }, \
	{ \
		"set-file", 0, OPTION_LIST, offsetof(type, field.set_files), \
		    "KEY=FILE,...", \
		    "Set configuration values from the contents of files", \
		    NULL \
	}

/* An object: the file, what --set says over it, and --set-file over that. ${NAME} in the
 * first two is what the environment has. Services are by their names, also where they are
 * written as a list. ERR_INVAL, and errors of files. */
MUST_CHECK enum err configuration_read(struct arena *arena,
    const struct configuration_options *options, struct value *ret,
    struct diag *diag);

/* Takes `caching` out of a configuration: the bytes of answers that http.send keeps, or 0.
 * Its other keys say when OPA tidies its caches. ERR_INVAL. */
MUST_CHECK enum err configuration_take_cache(struct arena *arena, struct value *config,
    size_t *ret_bytes, struct diag *diag);

/* What a file holds, without the blanks and newlines around it. */
MUST_CHECK enum err configuration_file(struct arena *arena, const char *path,
    struct str *ret, struct diag *diag);
/* A member of an object; VALUE_UNDEF where there is none, or no object. */
struct value configuration_get(struct value of, const char *name);
