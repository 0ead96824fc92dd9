/* Metric mapping rules: select samples by name and labels, and convert them to
 * updates for a target or circuit. */
#pragma once

#include "metrics/collect/config_keys.h"
#include "metrics/collect/collect.h"

enum source_signal {
#define X(ident, name, kind, description) SOURCE_SIGNAL_##ident,
#include "metrics/collect/signal_types.def"
#undef X
	SOURCE_SIGNAL__COUNT
};

enum source_kind { /* The kind of metric that a signal needs. */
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
	struct str match; /* Name pattern; '*' does not match '.'. */
	struct source_label *tags; /* In a value, '*' matches anything. */
	size_t n_tags;
	enum row_object object; /* Target or circuit. */
	struct str to; /* Name template with $1..$9 and ${TAG}. */
	enum source_signal signal;
	enum source_kind kind;
	struct str name; /* Name of a custom gauge. */
	double scale; /* Factor; converts durations to microseconds. */
	double slow_us; /* Slow-call threshold; 0 if none. */
	bool counter; /* The gauge is a counter's rate. */
	double rest; /* Fractional count carried over. */
};

struct source_rules {
	struct source_rule *items;
	size_t n;
};

/* Parses a list of rules. The result lives in `arena` and borrows from `list`.
 * `unit_us` is the default unit of durations. Returns ERR_INVAL or ERR_LIMIT. */
MUST_CHECK enum err source_rules_parse(struct arena *arena, struct value list,
    double unit_us, struct source_rules *ret, struct diag *diag);

/* Returns true if the rule matches the sample, and writes the expanded target
 * or circuit name to `to`. */
bool source_rule_wants(const struct source_rule *rule,
    const struct source_sample *sample, struct buf *to);

enum { SOURCE_PAIRS_MAX = HIST_BUCKETS };

/* An update under construction, with storage for its latencies and gauge. */
struct source_draft {
	struct source_take take;
	struct hist_pair pairs[SOURCE_PAIRS_MAX];
	struct signal_gauge gauge;
};

/* Builds an update that adds `n` to the rule's counter. The update borrows
 * `to`. Returns false if `n` is negative, too large or not finite. */
bool source_draft_count(struct source_rule *rule, double n, struct str to,
    struct source_draft *builder);

/* Builds an update for `n` calls of the given duration, in the rule's unit.
 * Returns false for unusable numbers. */
bool source_draft_time(const struct source_rule *rule, double duration,
    double n, struct str to, struct source_draft *builder);

/* Builds an update that sets the rule's gauge. Returns false if the scaled
 * value is out of range. */
bool source_draft_gauge(const struct source_rule *rule, double value,
    struct str to, struct source_draft *builder);
/* Starts an empty histogram update, to be filled by update_add_range(). */
void source_draft_times(const struct source_rule *rule, struct str to,
    struct source_draft *builder);

/* Adds `n` calls with durations in (low, high], distributed uniformly as in
 * Prometheus' histogram_quantile(). Add ranges in ascending order. Returns
 * false for an invalid range or count. */
bool source_draft_range(const struct source_rule *rule, double low, double high,
    uint64_t n, struct source_draft *builder);
