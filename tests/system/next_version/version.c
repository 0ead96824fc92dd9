/* The version and the cluster format of the simulated next release, and what that format adds: one
 * name of each kind. This file replaces base/version.c and api/format_additions.c. */
#include "api/format.h"
#include "regent/version.h"

enum { NEXT_FORMAT = REGENT_FORMAT_CLUSTER + 1 };

/* additions.c and decisions.c implement the first four. The others exist already, and only pose as
 * new. */
const struct format_addition format_additions[] = {
	{ NEXT_FORMAT, "target.owner" },
	{ NEXT_FORMAT, "target.mode=suggest" },
	{ NEXT_FORMAT, "target.settings.warm_replicas" },
	{ NEXT_FORMAT, "command.decide.confidence" },
	{ NEXT_FORMAT, "command.set_bundle_source" },
	{ NEXT_FORMAT, "circuit.retries.on=gateway_error" },
	{ NEXT_FORMAT, "rego.uuid.parse" },
	{ 0, NULL },
};

const char *
program_version(void)
{
	return REGENT_VERSION "+next";
}

unsigned
program_format(void)
{
	return NEXT_FORMAT;
}
