/* Ablation: switches with which a test or a benchmark measures the worth of one rule.
 *
 * A rule of ablation.def passes its condition through rule_acts():
 *
 *   if (rule_acts(CONTROL_RULE_EXAMPLE, has_waited && is_saturated))
 *           ...
 *
 * A benchmark runs a service once to learn which rules act on it, and then again without each of
 * those. Nothing in src sets `ablation`, so Regent's programs always have every rule. */
#pragma once

#include "base/base.h"

enum control_rule {
#define RULE(id, ...) CONTROL_RULE_##id,
#include "decision/ablation.def"
	CONTROL_RULE__COUNT
};

struct ablation {
	bool is_off[CONTROL_RULE__COUNT];
	bool has_acted[CONTROL_RULE__COUNT]; /* Its condition has held, even if it is off. */
};

/* The switches of this process, or NULL. Set it only while no decision is being made. */
extern struct ablation *ablation;

/* Returns `condition`, or false if the rule is switched off. */
static inline bool
rule_acts(enum control_rule rule, bool condition)
{
	if (!condition || ablation == NULL)
		return condition;
	ablation->has_acted[rule] = true;
	return !ablation->is_off[rule];
}
