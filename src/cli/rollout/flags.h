/* The flags with which a command stages a bundle version and waits for its verdict. */
#pragma once

#include "cli/client/client.h"

struct rollout_flags {
	const char *replay, *shadow, *canary, *watch; /* durations; NULL if unset */
	const char *approve;
	bool wait;
};

/* clang-format off */
/* Option table rows for the struct rollout_flags `member` of `type`. */
#define ROLLOUT_OPTION_WAIT(type, member) \
	{ "wait", 'w', OPTION_FLAG, offsetof(type, member.wait), NULL, \
	    "Show the rollout's progress and exit with its verdict: 0 promoted, 3 failed, " \
	    "4 inconclusive, 5 aborted or superseded", NULL }
#define ROLLOUT_OPTIONS(type, member) \
	{ "replay", 0, OPTION_TEXT, offsetof(type, member.replay), "DURATION", \
	    "Roll out in steps, and replay this much history; 0 skips the step", NULL }, \
	{ "shadow", 0, OPTION_TEXT, offsetof(type, member.shadow), "DURATION", \
	    "Roll out in steps, and evaluate without effect for this long", NULL }, \
	{ "canary", 0, OPTION_TEXT, offsetof(type, member.canary), "DURATION", \
	    "Roll out in steps, and control only the canary for this long", NULL }, \
	{ "watch", 0, OPTION_TEXT, offsetof(type, member.watch), "DURATION", \
	    "Roll out in steps, and roll back a regression for this long after promotion", \
	    NULL }, \
	{ "approve", 0, OPTION_TEXT, offsetof(type, member.approve), "REASON", \
	    "Approve a held version, and differences beyond the rollout's limits; outcomes are " \
	    "still judged", NULL }, \
	ROLLOUT_OPTION_WAIT(type, member)
/* clang-format on */

/* Returns true if any of the flags is set. */
bool rollout_flags_given(const struct rollout_flags *flags);

/* Adds `rules` and `approve` to the request arguments `*args`. Returns EXIT_USAGE for an
 * invalid duration or an empty reason. */
[[nodiscard]] enum exit_code rollout_flags_add_args(const struct rollout_flags *flags,
    struct arena *arena, struct value *args);
