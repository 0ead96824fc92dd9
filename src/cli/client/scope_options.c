/* Validates --region and --namespace, and turns them into the arguments of a request. */
#include "cli/client/scope_options.h"

struct scope
scope_from_options(const char *region, const char *space)
{
	return (struct scope){ str_from_c(region != NULL ? region : "*"),
		str_from_c(space != NULL ? space : "") };
}

enum exit_code
scope_options_check(const struct command *command, const char *region, const char *space)
{
	if (space == NULL)
		return EXIT_OK;
	/* An unset shell variable must not select the whole region. */
	if (space[0] == '\0' || strcmp(space, "*") == 0)
		return command_usage(command,
		    "--namespace needs the name of one namespace; omit it to select the whole "
		    "region");
	if (region == NULL || region[0] == '\0')
		return command_usage(command,
		    "--namespace needs --region, because a namespace belongs to one region");
	if (strcmp(region, "*") == 0)
		return command_usage(command,
		    "--namespace cannot be combined with --region '*': name the namespace's "
		    "region, or omit --namespace to select all regions");
	return EXIT_OK;
}

enum exit_code
scope_options_require(const struct command *command, const char *region, const char *space)
{
	if (region == NULL)
		return command_usage(command, "--region is required");
	return scope_options_check(command, region, space);
}

struct value
scope_args(struct arena *arena, struct scope scope)
{
	return OBJECT(arena, { "region", value_string(scope.region) },
	    { "namespace", wire_text(scope.namespace) });
}
