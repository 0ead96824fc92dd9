/* Rules: which samples are wanted, and what they say of whom. */
#pragma once

#include "metrics/collect/keys.h"
#include "metrics/collect/collect.h"

enum source_signal {
#define X(ident, name, kind, what) SOURCE_SIGNAL_##ident,
#include "metrics/collect/signal.def"
#undef X
	SOURCE_SIGNAL__COUNT
};

enum source_kind { /* of a signal */
	SOURCE_KIND_COUNT,
	SOURCE_KIND_TIME,
	SOURCE_KIND_GAUGE,
};

struct source_label {
	struct str name, value;
};

struct source_sample {
	struct str name;
	const struct source_label *labels;
	size_t n_labels;
};

struct source_rule {
	struct str match; /* of the name: '*' stands for what has no '.' in it */
	struct source_label *tags; /* '*' in a value stands for anything */
	size_t n_tags;
	enum row_object object; /* whom it speaks of */
	struct str to; /* the name, with $1..$9 and ${TAG} in it */
	enum source_signal signal;
	enum source_kind kind;
	struct str name; /* of a gauge by name */
	double scale; /* of gauges; of times: to microseconds */
	double slow_us; /* of times: slower is slow; 0 = nothing is */
	bool counter; /* a gauge of how fast a counter grows */
	double rest; /* of counts: what is not a whole one yet */
};

struct source_rules {
	struct source_rule *items;
	size_t n;
};

/* Reads a list of rules. Everything lives in `arena`, or is borrowed from
 * `list`. `unit_us` is the unit of times where a rule names none. */
MUST_CHECK enum err source_rules_parse(struct arena *arena, struct value list,
    double unit_us, struct source_rules *ret, struct diag *diag);

/* Does the rule want it? Then `to` holds whom it speaks of. */
bool source_rule_wants(const struct source_rule *rule,
    const struct source_sample *sample, struct buf *to);

enum { SOURCE_PAIRS_MAX = HIST_BUCKETS };

/* A take that is being made, with room for its latencies. */
struct source_draft {
	struct source_take take;
	struct hist_pair pairs[SOURCE_PAIRS_MAX];
	struct signal_gauge gauge;
};

/* Start a draft of what the rule makes of a number; false: it makes nothing of
 * it (not finite, negative, or too large). `to` is borrowed. */
bool source_draft_count(struct source_rule *rule, double n, struct str to,
    struct source_draft *draft);
bool source_draft_time(const struct source_rule *rule, double duration,
    double n, struct str to, struct source_draft *draft);
bool source_draft_gauge(const struct source_rule *rule, double value,
    struct str to, struct source_draft *draft);
/* One range of a histogram, ranges ascending: `n` calls took more than `low`
 * and not more than `high`; evenly within, as histogram_quantile() of
 * Prometheus has it. Start with source_draft_times(). */
void source_draft_times(const struct source_rule *rule, struct str to,
    struct source_draft *draft);
bool source_draft_range(const struct source_rule *rule, double low, double high,
    uint64_t n, struct source_draft *draft);
