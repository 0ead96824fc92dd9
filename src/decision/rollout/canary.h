/* Chooses the canary of a rollout, and tells whether it has tested the candidate's
 * differences. It is part of analysis.c. */
#pragma once

#include "api/row/row.h"

/* The kinds of difference. Evidence for one says nothing about the others. */
enum effect_kind { EFFECT_FEWER, EFFECT_MORE, EFFECT_CIRCUIT, EFFECT_KINDS };

struct object_evidence { /* Of one object in one step. */
	uint64_t seconds;
	bool has_traffic;
	uint64_t differed_s[EFFECT_KINDS];
	uint64_t applied_s[EFFECT_KINDS]; /* In effect, while the object had traffic. */
	double magnitude; /* The relative difference, summed over the seconds. */
};

struct rollout_object {
	struct str key;
	enum row_object kind;
	bool treated;
	bool enforced; /* Its decisions have an effect. */
	bool stress_differs; /* The versions differ under simulated stress. */
	struct object_evidence step;
};

struct rollout_objects {
	struct rollout_object **items;
	size_t n, cap;
};

/* Returns the keys of the canary in `arena`, or undefined if it needs no more objects. The
 * treated objects stay in it. Reorders `objects`. */
struct value canary_choose(struct rollout_objects *objects, uint64_t percent, struct arena *arena);

/* Returns the traffic that a verdict lacks, as a text that completes "waiting for", or NULL.
 * With `in_canary`, a treated object must have had traffic too. */
const char *canary_missing_traffic(const struct rollout_objects *objects, bool in_canary,
    struct arena *arena);

/* Returns such a text if a lasting difference has not been in effect in the canary for
 * `needed_s`, or NULL. *ret_expected tells whether a canary object has that difference. */
const char *canary_missing_exposure(const struct rollout_objects *objects, uint64_t needed_s,
    struct arena *arena, bool *ret_expected);
