/* Scaling guards, which judge the replica count that a policy proposes, and the limits after them.
 *
 * Everything here is a pure function: the caller passes the tick's time, and
 * nothing does I/O. The functions are thread-safe as long as their arguments
 * are not shared.
 *
 * A policy proposes a replica count, the need. A chain of guards (guards/guard.def) judges it, and
 * a list of limits (limits/limit.def) then clamps the result. Each receives the count that the
 * previous one left, and adds a trace line if it changes or explains the count. The state that they
 * keep between ticks is one value of a few hundred bytes. It is replicated with the decision, so a
 * new leader continues where the old one stopped.
 *
 * Invariants, which guards/guard_chain.c and limits/limits.c assert (base/invariant.h):
 * 1. A decision is within the input's `min` and `max`. Only an outer scope's budget or an
 *    unbounded override can leave them.
 * 2. Without evidence, only a limit, the end of a floor or the undo of a trial removes a replica.
 * 3. The guards' count differs from the count at the start of the period by no more than the
 *    rate limits allow. Additions and removals are netted, as in the Kubernetes HPA.
 * 4. Apart from the undo of a trial and the end of a floor, the guards return
 *    a count between the current desired count and the most distant proposal of any window.
 *    They exceed the desired count only if the proposal is absolute or exceeds
 *    the observed count. Draining or surge instances therefore never turn "one
 *    fewer than observed" into a scale-out.
 * 5. No guard delays or changes a limit. */
#pragma once

#include "base/scope.h"
#include "decision/capacity/trial.h"
#include "decision/decision_evidence.h"
#include "decision/guards/burst.h"
#include "decision/guards/surge_pause.h"
#include "decision/replacement/state.h"
#include "decision/settings/settings.h"
#include "metrics/window/window.h"

enum {
	SCALE_SLOTS_MAX = 32, /* Stored recommendations or scaling events. */
	SCALE_SLOTS_PER_WINDOW = 30, /* A slot spans window / this. */
	SCALE_HISTORY_MAX = 5, /* Past decisions that the policy sees. */
	SCALE_WHAT_IF_MAX = 8, /* Hypothetical evaluations before one scale-in. */
	/* At low traffic, this many slow or failed calls cannot cause a scale-out: a cold cache or
	 * a deployment causes a few at any size. */
	SCALE_IGNORED_BAD_CALLS = 3,
	SCALE_RULES_MAX = 18, /* Only the strictest rule of each kind and layer is a limit. */
	/* The default stabilization of a target that is sized by a forecast, tuned for it. */
	FORECAST_STABILIZATION_S = 120,
	SCALE_LAYER_CEILINGS_MAX = 8, /* The lowest ceilings of each layer that are remembered. */
	SCALE_WATCHED_MAX = 64, /* More than the metrics that a target can have. */
};

struct scale_proposal {
	enum policy_outcome outcome;
	uint32_t replicas; /* Valid with POLICY_DEFINED. */
	const char *reason; /* Explains a missing count; may be NULL. */
};

enum scale_limit_source {
#define LIMIT(id, name, description) SCALE_LIMIT_##id,
#include "decision/limits/limit.def"
};
/* Returns the static name of a limit in traces, such as "at_least". */
const char *scale_limit_name(enum scale_limit_source source);

struct scale_rule { /* A limit that comes from the rules of a policy. */
	enum scale_limit_source source; /* One of those that rules cause. */
	uint32_t replicas; /* Of a floor or a ceiling. A hold keeps the current decision. */
	bool lacks_metric; /* This ceiling must not remove any replica. */
	const char *reason;
	struct rule_match *match; /* NULL for a rule that has failed, lost a metric or ended. */
};

/* Describes a hypothetical input with which a guard evaluates the policy again. */
struct scale_variant {
	uint32_t observed; /* Replica count in the input. */
	/* The ready replicas, as which the metrics are read: a total is spread over that many. With
	 * 0, they are those of today, up to `observed`. */
	uint32_t described;
	double load; /* Factor for metrics that are inverse to the size. */
	bool short_window; /* Use the short window's metrics. */
	/* Count this many of the worst calls as successful. */
	uint64_t ignored_bad_calls;
	bool impute; /* Impute the calls and gauges of missing agents. */
	size_t n_zeroed; /* Set this many signals to zero, in both windows. */
	bool omit_step; /* Omit input.capacity.step_replicas. */
	bool has_resting_size; /* Set input.capacity.resting_replicas to `resting_size`. */
	uint32_t resting_size;
};

struct scale_capacity { /* The fields of input.capacity that guards read. */
	bool is_measured; /* The input has it. */
	enum symptom symptom;
	double goodput, severity;
	int64_t delay_s;
	uint32_t step_replicas;
	uint32_t min_replicas; /* 0 unless the target asks for the check of its statement. */
};

struct scale_replacement { /* The limit of a replacement. All zeros is none. */
	uint32_t floor; /* Includes the new replica. */
	const char *reason;
	const char *removal_reason; /* Unless it is NULL, the broken replica may go instead. */
};

struct scale_input {
	const struct scale_settings *settings;
	int64_t tick_ns, period_ns; /* The period is the interval between ticks. */
	uint64_t activation; /* Recommendations belong to one policy activation. */
	uint32_t desired; /* The current decision. */
	bool observed_known;
	uint32_t observed; /* Existing replicas, less unready surge replicas. */
	bool requested_known;
	uint32_t requested, existing; /* As the actuator reported them. */
	bool woken; /* A request has arrived that the metrics do not show yet. */
	bool is_surge; /* The metrics are those of two seconds between ticks. */
	bool may_be_false_alarm; /* That surge is one of CPU or of a gauge, and not of the calls. */
	struct burst_rates arrivals, cpu;
	bool has_metric_source; /* The spec names a source of metrics. */
	bool has_goal; /* It states `concurrency`, an SLO or a goal in `metrics`. */
	bool has_default_need; /* Neither a desired_replicas nor a `needs` rule has a result. */
	bool lacks_inverse_metric; /* Not even cpu_avg is inverse to the size. */
	int64_t observed_since_ns; /* When `observed` last changed; 0 = long ago. */
	bool ready_known;
	uint32_t ready; /* Ready replicas; the other observed ones are starting. */
	bool delegated; /* An HPA applies the decisions, within its tolerance. */
	bool observe; /* Another autoscaler acts, so Regent waits for nothing. */
	enum scale_emulation emulate; /* The setting, if it applies to the proposal. */
	bool hpa_abstains; /* It lacks a metric, and the others ask for fewer replicas. */
	/* The bounds of this decision (decision/limits/bounds.c). The reasons are for the trace,
	 * and are NULL for a bound that is the spec's own. */
	uint32_t min, max;
	const char *min_reason, *max_reason;
	/* Describes an operator's override for the trace (user and reason), or NULL. */
	const char *override;
	uint32_t override_replicas;
	bool override_unbounded; /* The override may be outside `min` and `max`. */
	/* The size before a change that was just rolled back; 0 replicas if none. */
	struct {
		uint32_t replicas;
		uint64_t revision; /* Of the rollback. Later activations ignore it. */
		struct str reason;
	} restore;
	struct schedule_bounds scheduled; /* At this tick. */
	struct scale_replacement replacement;
	struct scale_rule rules[SCALE_RULES_MAX]; /* A later one overrules an earlier one. */
	size_t n_rules;
	double rate_activation; /* Requests per second that need no replica. */
	struct scale_rule budget; /* The ceiling from its budgets, unless the reason is NULL. */
	struct decision_evidence evidence;
	struct scale_capacity capacity;
	struct scale_proposal proposal;
	/* Describes an open circuit upstream or downstream of the target, which
	 * blocks scale-in, or is NULL. */
	const char *freeze_in;
	const char *retired_limit; /* Describes a limit that Regent cannot obey, or is NULL. */
	/* Evaluates the policy again. If it is NULL, no guard corrects the proposal. */
	struct scale_proposal (*propose)(void *ctx, const struct scale_variant *variant);
	/* Reads a metric of the policy's input. Returns false if it is absent. */
	bool (*metric)(void *ctx, struct str name, double *ret);
	/* Names the i-th signal: a metric without a goal, other than CPU and the request rate.
	 * Returns false after the last one. */
	bool (*signal)(void *ctx, size_t i, struct str *ret_name);
	void *ctx;
};

/* Returns the replica count that the policy sees. */
static inline uint32_t
current_replicas(const struct scale_input *in)
{
	return in->observed_known ? in->observed : in->desired;
}

/* Returns the number of replicas that carry the load. */
static inline uint32_t
serving_replicas(const struct scale_input *in)
{
	return in->ready_known ? in->ready : current_replicas(in);
}

/* Returns the count that the platform is trying to run. */
static inline uint32_t
wanted_replicas(const struct scale_input *in)
{
	return in->requested_known ? in->requested : current_replicas(in);
}

struct scale_slot { /* The range of recommendations until `end_ns`. */
	int64_t end_ns;
	uint32_t low, high;
};
struct scale_event { /* Replicas that were added, removed or ready until `end_ns`. */
	int64_t end_ns;
	uint32_t n;
};
struct scale_history_entry { /* A past decision. */
	int64_t tick_ns;
	uint32_t desired, proposed;
};

/* The sizes that the metrics may describe (evidence/size_history.h). */
struct size_history {
	uint32_t ready; /* The ready replicas of the last tick that knew them. */
	struct scale_event past[SCALE_SLOTS_MAX]; /* Earlier numbers of them, oldest first. */
	unsigned n_past;
};

struct size_range {
	uint32_t low, high;
};

/* Returns the count in `range` that is nearest to `n`. */
static inline uint32_t
size_range_clamp(struct size_range range, uint32_t n)
{
	return MIN(MAX(n, range.low), range.high);
}

enum { SCALE_REPORTED_NOW = 1 }; /* See scale_memory.reported_s. */

struct watched_metrics { /* The metrics that matching rules have read, as hashes of their names. */
	uint32_t ids[SCALE_WATCHED_MAX];
	unsigned n;
};

struct last_ceiling { /* The last number that an `at_most` gave (limits/kept_ceilings.h). */
	uint32_t rule; /* The `id` of its origin. */
	uint32_t replicas;
	uint16_t ordinal; /* Of the definition that gave it. */
	uint16_t metrics; /* A hash of the names of the metrics that this definition reads. */
	uint8_t level; /* Of its layer. */
	uint8_t gaps; /* How unusable those metrics were even then; 0 if all were fresh. */
	uint16_t substituted_gaps; /* The gaps with which substitutes have made it match, or 0. */
};
struct last_ceilings {
	struct last_ceiling items[SCOPE_LEVELS * SCALE_LAYER_CEILINGS_MAX];
	unsigned n;
};

struct selector_record { /* The scrape targets behind one selector of a query. */
	uint32_t n_explained; /* Those whose scrapes fail, but which hide no load. */
	/* SCALE_REPORTED_NOW while there is one, then the time when a second came, or 0. */
	uint32_t single_s;
	uint32_t single_id; /* A hash of the name of that one, or 0. */
	bool sums_replicas;
};
enum { SCALE_SELECTORS_MAX = 8 };
struct query_sources { /* The scrape targets behind one query (evidence/query_sources.c). */
	int64_t lost_s; /* Since when one is lost without an explanation, or 0. */
	uint32_t id; /* A hash of the PromQL. */
	unsigned n_selectors;
	struct selector_record selectors[SCALE_SELECTORS_MAX];
};
enum { SCALE_QUERIES_MAX = 24 }; /* More than the queries that a spec can have. */
struct queried_sources {
	struct query_sources items[SCALE_QUERIES_MAX];
	unsigned n;
};

/* The ceiling of an inner layer or a schedule, which a rule can overrule. */
struct overruled_ceiling {
	/* The level that a rule needs to overrule all such ceilings which the last decision has
	 * exceeded. It is 0, that of a namespace, if the decision has exceeded none. */
	enum scope_level level;
	int64_t floor_until_ns; /* A floor overrules it until then; INT64_MAX while it matches. */
};

/* State of the guards between ticks. All zeros is a target without decisions. */
struct scale_memory {
	bool used;
	uint64_t activation;
	/* Past recommendations, and the current one. */
	struct scale_slot slots[SCALE_SLOTS_MAX];
	unsigned n_slots;
	bool has_last;
	uint32_t last;
	struct scale_event ups[SCALE_SLOTS_MAX], downs[SCALE_SLOTS_MAX];
	unsigned n_ups, n_downs;
	int64_t scaled_ns; /* Last change of the count; 0 = never. */
	/* The last progress of the observed count toward the desired count. */
	int64_t progress_ns; /* 0 = converged or unknown. */
	uint32_t progress;
	char cause[24]; /* Name of the guard or limit that last changed the count. */
	uint32_t winner; /* A hash of the package whose rule decided the count; 0 = none. */
	bool is_capped; /* A limit below the input's `max` allowed no higher count. */
	struct watched_metrics watched;
	struct last_ceilings ceilings;
	struct overruled_ceiling overruled;
	struct size_history sizes;
	/* The most of the desired replicas that have arrived, and when that number last rose. */
	uint32_t arrived;
	int64_t arrived_ns;
	uint32_t n_abandoned; /* Unready replicas that no longer count as starting. */
	struct trial trial;
	struct burst burst;
	struct surge_pause pause;
	struct replacement replacement;
	int64_t woken_ns; /* Last start from zero replicas for a request; 0 = never. */
	int64_t idle_ns; /* With scale_to_zero_delay, since when no replica is needed, or 0. */
	bool measured; /* The target has had metrics at some time. */
	/* A floor that the count may still reflect, or 0, and the count before that floor. */
	uint32_t floor, before_floor;
	/* A count up to `own_max` is Regent's to cut to a ceiling. Someone else has
	 * added what is above. Without `has_own_max`, the limit is the usual maximum. */
	bool has_own_max;
	uint32_t own_max;
	int64_t no_evidence_ns; /* Start of missing evidence; 0 = evidence exists. */
	/* Per built-in measure: 0 if it is not expected, SCALE_REPORTED_NOW while
	 * it is present, and otherwise the time of its last sample. */
	int64_t reported_s[MEASURE_GAUGE];
	struct queried_sources sources;
	int64_t lacks_ready_ns; /* Since when a quarter of the replicas is not ready, or 0. */
	int64_t dropped_ns; /* Last sudden drop in traffic; 0 = never. */
	int direction; /* Last change: 1 up, -1 down, 0 none yet. */
	/* In observe mode: whether the other autoscaler agrees, since when, and
	 * the earlier totals of agreement and disagreement. */
	bool compared, agrees;
	int64_t compared_ns, agreed_ns, differed_ns;
	struct scale_history_entry history[SCALE_HISTORY_MAX]; /* Oldest first. */
	unsigned n_history;
};
/* Encodes `memory` as a value in `arena`. The encoding is canonical: equal
 * states give equal values. */
struct value scale_memory_value(struct arena *arena, const struct scale_memory *memory);
/* Decodes guard state. Undefined or damaged fields read as zero. Returns
 * ERR_VERSION for an unknown format. */
[[nodiscard]] enum err scale_memory_read(struct value value, struct scale_memory *ret,
    struct diag *diag);

/* Replaces the recommendations in `memory` with those of `source`, the state of
 * another policy for the same target. The record of past scaling actions is
 * kept. */
void scale_memory_adopt(struct scale_memory *memory, const struct scale_memory *source);

/* The context that passes through the guard chain for one target. A guard that
 * changes `n` sets `reason`. */
struct guard_ctx {
	struct arena *arena;
	const struct scale_input *input;
	struct scale_memory *memory;
	uint32_t n;
	const char *reason;
	int64_t until_ns; /* End of the delay that the guard imposes; 0 if unknown. */
	bool is_settling; /* `settle` has held back a scale-out. */
	bool is_partial_hold; /* `freshness` has kept the count because of partial data. */
	bool is_floor_end; /* `floor_end` has put the size before a floor in place of the need. */
	bool always_trace; /* Trace this guard even if it changed nothing. */
};

struct scale_step { /* What a guard or a limit has made of the count. */
	const char *name; /* NULL if there is no such step. */
	/* Explains the count in the trace and in the reason. It is a clause, such as "no agent
	 * reports metrics", unless target/reason.c has a wording that completes it. */
	const char *text;
	const struct scale_rule *rule; /* NULL unless it is one of the input's `rules`. */
	uint32_t count;
};

struct scale_decision {
	uint32_t desired;
	uint32_t raw; /* The policy's proposal, or `desired` if there was none. */
	uint32_t without_budgets; /* The count if no budget limited it. */
	bool stuck;
	/* Comparison with another autoscaler, in observe mode. */
	bool compared, agrees;
	double agreement; /* Fraction of the time in agreement, 0 to 1. */
	/* Trace lines such as "raw 7", "bounds 5 (the maximum)" and "final 5",
	 * allocated in the arena. They are displayed joined by " → ". */
	const char *const *trace;
	size_t n_trace;
	/* The guard or limit that changed the count ("rates"), "failed", "undefined" or
	 * "". It equals memory->cause. */
	const char *cause;
	int64_t until_ns; /* When that guard will allow a scale-in; 0 if unknown. */
	const char *limit_reason; /* Of the limit that set the count, or "". */
	const struct scale_rule *rule; /* That limit, if it is one of the input's `rules`. */
	bool is_own_count; /* Nobody else had raised the count above a ceiling. */
	struct scale_step raise, cut; /* The last steps that have raised and lowered the count. */
	bool ends_with_raise; /* `raise` is the later one. */
};

/* Records the step of a guard or a limit that was given the count `before`. */
static inline void
scale_record_step(struct scale_decision *d, struct scale_step step, uint32_t before)
{
	/* A limit that only explains the count has bounded the proposal. */
	d->ends_with_raise = step.count == before ? step.count > d->raw : step.count > before;
	*(d->ends_with_raise ? &d->raise : &d->cut) = step;
}

/* Runs the proposal through all guards and limits, and updates `memory`. The texts in `ret`
 * are allocated in `arena`. */
void scale_decide(struct arena *arena, const struct scale_input *input, struct scale_memory *memory,
    struct scale_decision *ret);
/* Returns the count that the input's `rules` make of `n`, if all replicas are Regent's own. */
uint32_t scale_within_rules(const struct scale_input *in, uint32_t n);
/* Returns the count after the permanent guards and limits, ignoring delays and rate limits. */
uint32_t scale_lasting_count(struct arena *arena, const struct scale_input *in,
    const struct scale_memory *memory);

/* Anomaly detection
 *
 * A target is anomalous while its size is far from its size at the same hour of
 * recent days. The baseline is a compact string stored with the target
 * (target/hourly_baseline.c). An anomaly is reported, and never changes a decision. */

enum {
	BASELINE_DAYS = 7, /* Days that the baseline covers. */
	BASELINE_MIN_DAYS = 6, /* Any six days include a weekday and a weekend day. */
	BASELINE_MIN_DIFFERENCE = 2, /* A smaller difference in replicas is never an anomaly. */
};

/* Records the target's size for `hour`, which may count from any epoch. Returns
 * `baseline` itself if nothing changes, and otherwise a new string in `arena`. */
struct str baseline_add(struct arena *arena, struct str baseline, int64_t hour, uint32_t replicas);

struct baseline_band {
	unsigned days; /* Days with data; with 0 the other fields are invalid. */
	uint32_t low, high;
};
/* Returns the range of sizes around this hour on the previous days. */
struct baseline_band baseline_at(struct str baseline, int64_t hour);
/* Returns true if `replicas` is more than `percent` above or below the band.
 * `was_anomalous` is the previous tick's result, for hysteresis. A `percent` of
 * 0 disables detection. */
bool baseline_is_anomalous(const struct baseline_band *band, uint32_t replicas, int64_t percent,
    bool was_anomalous);
