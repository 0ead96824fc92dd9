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
	    "Do not prompt for confirmation, whatever the dry run finds", NULL }, \
	{ "strict", 0, OPTION_FLAG, offsetof(type, member.strict), NULL, \
	    "Abort if the dry run reports any warning", NULL }, \
	{ "change", 0, OPTION_NUMBER, offsetof(type, member.change), \
	    "PERCENT", "Warn if a replica count changes by more than this " \
	    "percentage (default 50)", NULL }

/* What their help says of it. */
#define CAREFUL_ABOUT \
	"Before activation, the controller performs a dry run: it evaluates " \
	"the new version once against the live input of every target and " \
	"circuit in the region, for a few seconds at most. Evaluation " \
	"errors, undefined results, results that differ widely from the " \
	"active version's and references to unknown input fields are " \
	"reported on standard error. On a terminal you are then asked to " \
	"confirm. Otherwise the command continues unless --strict is set. A " \
	"rollback skips the dry run and the prompt."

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
