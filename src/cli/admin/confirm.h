/* Commands that let a bundle decide: the controller tries it on the live input first,
 * and who is careful looks at what that found. */
#pragma once

#include "cli/client/client.h"

struct careful_options {
	bool yes, strict;
	uint64_t change; /* UINT64_MAX = not said */
};

/* The rows of a table of options, for the member of this type in `type`. */
#define CAREFUL_OPTIONS(type, member) \
	{ "yes", 'y', OPTION_FLAG, offsetof(type, member.yes), NULL, \
	    "does not ask, whatever the new version answers", NULL }, \
	{ "strict", 0, OPTION_FLAG, offsetof(type, member.strict), NULL, \
	    "changes nothing if there is anything to ask about", NULL }, \
	{ "change", 0, OPTION_NUMBER, offsetof(type, member.change), \
	    "PERCENT", "numbers may change by so much unmentioned (50)", NULL }

/* What their help says of it. */
#define CAREFUL_ABOUT \
	"Before a version decides, its policies are asked once what they say of " \
	"each target and circuit of the region as it is now, for some seconds at " \
	"most. Where they fail, have no answer or quite another one than those that " \
	"decide now, or name what the input has not, standard error says so, and on " \
	"a terminal you are asked whether to go on. Elsewhere it goes on, unless " \
	"--strict is said. A " \
	"rollback is neither tried nor asked about."

/* Names of the input that are misspelt in a bundle for the region answer nothing, and no
 * trial sees it where there is a default: they are told as check does, and asked about. */
MUST_CHECK enum exit_code careful_names(const struct careful_options *careful,
    const struct client_options *options, struct arena *arena,
    const char *region, struct str archive);

/* Has the command done, and shows the answer. What the trial found goes to standard
 * error; on a terminal it is asked then whether to go on. */
MUST_CHECK enum exit_code careful_call(const struct careful_options *careful,
    const struct client_options *options, struct arena *arena, const char *cmd,
    struct value args, struct str body);
