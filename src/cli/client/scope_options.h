/* The flags --region and --namespace, which select the scope of a bundle or a document.
 *
 * They have no default from a context or the environment, which could change the scope of a push
 * without a trace in the command. */
#pragma once

#include "base/scope.h"
#include "cli/client/client.h"

/* clang-format off */
/* Option table rows for the members `region` and `space` of `type`. */
#define SCOPE_OPTIONS(type, region_help) \
	{ "region", 'r', OPTION_TEXT, offsetof(type, region), "REGION", region_help, NULL }, \
	{ "namespace", 'n', OPTION_TEXT, offsetof(type, space), "NAME", \
	    "Select this namespace of the region", NULL }
/* clang-format on */

/* Returns the scope that the flags select, and borrows them. NULL means that a flag is absent. */
struct scope scope_from_options(const char *region, const char *space);

/* Prints an error and returns EXIT_USAGE unless --namespace is absent, or names one namespace of
 * one region. */
[[nodiscard]] enum exit_code scope_options_check(const struct command *command, const char *region,
    const char *space);

/* Does the same for a command that requires --region. */
[[nodiscard]] enum exit_code scope_options_require(const struct command *command,
    const char *region, const char *space);

/* Returns the arguments `region` and `namespace` of a request, in `arena`. */
struct value scope_args(struct arena *arena, struct scope scope);
