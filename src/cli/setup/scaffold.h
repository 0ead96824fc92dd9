/* Writes a set of files from one template, in which a line "-- PATH --" starts each file. */
#pragma once

#include "cli/core/command.h"

/* The value of @NAME@ in a template. A list ends with a NULL name. */
struct scaffold_value {
	const char *name, *text;
};

/* Writes the files of the embedded `template` below `dir`, which is created if necessary.
 * Returns ERR_EXISTS, and writes nothing, if one of them exists. An existing .gitignore is
 * extended instead. */
[[nodiscard]] enum err scaffold_write(struct arena *arena, const char *template, const char *dir,
    const struct scaffold_value values[], struct diag *diag);

/* Returns `text` as a quoted YAML scalar on one line. */
const char *scaffold_quote(struct arena *arena, const char *text);

/* Returns a path or URL to which "/NAME" can be appended. */
const char *without_trailing_slashes(struct arena *arena, const char *text);

/* Returns `url` as a value of prometheus-url, or NULL if it is not an HTTP or HTTPS URL. */
const char *scaffold_prometheus_url(struct arena *arena, const char *url);

#define PROMETHEUS_URL_ERROR "--prometheus: expected a URL such as http://127.0.0.1:9090"
