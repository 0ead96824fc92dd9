/* Scaling guards and the circuit breaker state machine, with their settings.
 *
 * Everything here is a pure function: the caller passes the tick's time, and
 * nothing does I/O. The functions are thread-safe as long as their arguments
 * are not shared.
 *
 * A policy proposes a replica count and a chain of guards limits it. Each guard
 * receives the count that the previous guard left, and adds a trace line only
 * if it changes the count (an operator's override is always traced). The state
 * that guards keep between ticks is one value of a few hundred bytes. It is
 * replicated with the decision, so a new leader continues where the old one
 * stopped.
 *
 * Invariants (tested in tests/unit/decision):
 * 1. A decision is within the target's bounds.
 * 2. Without evidence, no replica is removed and no circuit changes state.
 * 3. The count differs from the count at the start of the period by no more
 *    than the rate limits allow. Additions and removals are netted, as in the
 *    Kubernetes HPA.
 * 4. One agent cannot open a circuit for the others: a quorum must see the
 *    failures, also with the worst agent excluded.
 * 5. The permits of one generation never exceed the setting. During a ramp they
 *    never exceed the step's share of the traffic before the circuit opened.
 * 6. Apart from bounds, groups, floors and overrides, the guards return a count between
 *    the current desired count and the most distant proposal of any window.
 *    They exceed the desired count only if the proposal is absolute or exceeds
 *    the observed count. Draining or surge instances therefore never turn "one
 *    fewer than observed" into a scale-out. */
#pragma once

#include "api/row/row.h"
#include "metrics/window/window.h"

/* Settings */

enum {
	SETTING_LIST_MAX = 32, /* Entries in a list setting. */
	SETTING_NAME_MAX = 128, /* Bytes of a name in a list setting. */
};

struct scale_floor { /* A scheduled minimum for a time of day. */
	struct tz *tz;
	struct str zone;
	const char *version; /* Time zone database version, or NULL. */
	unsigned days; /* Start days as a bit mask; bit 0 is Sunday. */
	unsigned from_min, to_min; /* Minutes of the day; from > to ends the next day. */
	uint32_t replicas;
};
struct setting_schedule {
	const struct scale_floor *rows;
	size_t n;
};
struct setting_expects {
	const struct str *rows;
	size_t n;
};

struct scale_settings {
#define TARGET(field, name, level, initial, type, help) int64_t field;
#define TARGET_LIST(field, name, level, help) struct setting_##field field;
#include "decision/settings/settings.def"
};
struct breaker_settings {
	enum row_strategy strategy; /* These two are fields of the spec. */
	int64_t error_percent; /* 0 if the policy decides. */
#define CIRCUIT(field, name, level, initial, type, help) int64_t field;
#include "decision/settings/settings.def"
};

/* Values of the enumerated settings, in the order of settings.def. */
/* An HPA without `behavior` uses an older algorithm, and not the defaults of that field. */
enum scale_emulation { SCALE_EMULATE_OFF, SCALE_EMULATE_HPA, SCALE_EMULATE_HPA_WITHOUT_BEHAVIOR };
/* Values of `short_window_mode`: which decisions consult the short window.
 *
 * The default is BOTH, so that one rise in load causes one step. The long
 * window still holds samples from before the last step, and on its own proposed
 * 11 replicas where 6 were right. Restarting the window at each step was
 * rejected, because it would have few samples when load is highest. Instead
 * both windows must propose the first step. The short window sets its size, and
 * alone decides further steps until the long window holds no older samples. On
 * the recorded series (contrib/bench decisions) this serves more load with
 * fewer steps and replicas than the long window alone. */
enum {
	SCALE_WINDOWS_OFF,
	SCALE_WINDOWS_IN,
	SCALE_WINDOWS_BOTH,
	SCALE_WINDOWS_PANIC,
};
enum { SCALE_SELECT_MAX, SCALE_SELECT_MIN, SCALE_SELECT_DISABLED };

enum setting_type {
	SETTING_INTEGER,
	SETTING_DURATION,
	SETTING_BOOLEAN,
	SETTING_CHOICE,
	SETTING_LIST,
};

/* A row of settings.def or of api/row/rollout_rules.def. */
struct setting_info {
	const char *name, *help; /* The name of a group's member is GROUP.NAME. */
	bool is_common;
	int64_t initial;
	size_t offset; /* In struct scale_settings or struct breaker_settings. */
	enum setting_type type;
	int64_t min, max; /* Of an integer or a duration. */
	int64_t unit_ns; /* Of a duration's field, default and limits. */
	const char *choices; /* "max|min|disabled" */
	const struct setting_list *list;
};
struct setting_table {
	const char *what; /* Describes a row in errors: "target setting". */
	const struct setting_info *rows;
	size_t n;
};
extern const struct setting_table rollout_rule_table;

/* Returns the static table of the settings of targets or circuits. */
const struct setting_table *setting_table(enum row_object kind);

/* Returns the row with this dotted name, or NULL. */
const struct setting_info *setting_find(const struct setting_table *table, const char *name);

/* Returns the field value `n` of a scalar setting as a user writes it, in `arena`. */
struct value setting_value(struct arena *arena, const struct setting_info *s, int64_t n);

/* Appends that value as text, without quotes. */
void setting_format(const struct setting_info *s, int64_t n, struct buf *out);

/* Return the JSON Schema of one setting, of a map of settings, and of data.regent, in `arena`. */
struct value setting_schema(struct arena *arena, const struct setting_info *s);
struct value settings_schema(struct arena *arena, const struct setting_table *table);
struct value bundle_settings_schema(struct arena *arena);

/* Validates rollout rules, which may be undefined. Returns ERR_INVAL with the offending key. */
MUST_CHECK enum err rollout_rules_validate(struct value rules, struct diag *diag);

/* Sets all scaling settings to their defaults. */
void scale_settings_init(struct scale_settings *settings);

/* Sets all circuit settings to their defaults. */
void breaker_settings_init(struct breaker_settings *settings);

/* The settings that one source (bundle or spec) overrides. A layer is parsed
 * once, applied at every tick, and immutable. */
struct setting_layer;
/* Parses the object `map` into a new layer, which the caller frees. Undefined
 * and null give an empty layer. Loads time zones from disk. Returns ERR_INVAL
 * with the offending key, and suggests the closest name for an unknown key. */
MUST_CHECK enum err setting_layer_new(enum row_object kind, struct value map,
    struct setting_layer **ret, struct diag *diag);

/* Frees a layer; `layer` may be NULL. */
void setting_layer_free(struct setting_layer *layer);
/* Overwrites the settings that `layer` contains; `layer` may be NULL. A group is merged
 * field by field. A list is replaced as a whole and borrowed from the layer. */
void scale_settings_apply(struct scale_settings *settings, const struct setting_layer *layer);

/* Overwrites the circuit settings that `layer` contains; `layer` may be NULL. */
void breaker_settings_apply(struct breaker_settings *settings, const struct setting_layer *layer);

enum { SETTING_LAYERS = 3 };
/* Returns the keys under which a bundle may configure the object REGION/REST,
 * from least to most specific: "*", REST and the full key. The results borrow
 * from `key`. */
void setting_keys(struct str key, struct str ret[SETTING_LAYERS]);

/* Returns ERR_INVAL if a spec has a setting at its top level, and says where it belongs. */
MUST_CHECK enum err setting_check_misplaced(enum row_object kind, struct value spec,
    struct diag *diag);

/* Scaling */

enum {
	SCALE_SLOTS_MAX = 32, /* Stored recommendations or scaling events. */
	SCALE_SLOTS_PER_WINDOW = 30, /* A slot spans window / this. */
	SCALE_HISTORY_MAX = 5, /* Past decisions that the policy sees. */
	SCALE_WHAT_IF_MAX = 8, /* Hypothetical evaluations before one scale-in. */
	/* At low traffic, this many slow or failed calls cannot cause a scale-out: a cold cache or
	 * a deployment causes a few at any size. */
	SCALE_IGNORED_BAD_CALLS = 3,
};

/* With reports from fewer than half of the expected agents, the metrics may not describe the
 * fleet, so no replica is removed and no circuit changes state. */
enum { COVERAGE_MIN_PERCENT = 50 };

enum policy_outcome {
	POLICY_DEFINED, /* The policy returned replicas, or a circuit verdict. */
	POLICY_UNDEFINED, /* The policy has no opinion; nothing changes. */
	POLICY_FAILED, /* Evaluation failed or the result is unusable; nothing changes. */
};

struct scale_proposal {
	enum policy_outcome outcome;
	uint32_t replicas; /* Valid with POLICY_DEFINED. */
	bool has_ratio; /* The policy returned a load ratio. */
	double ratio;
	const char *reason; /* Explains a missing count; may be NULL. */
	/* With several proposals, `parts` lists them ("cpu 7, latency 4") and
	 * `missing` names a required one that is absent. Both may be NULL. */
	const char *parts, *missing;
};

/* Describes a hypothetical input with which a guard evaluates the policy again. */
struct scale_variant {
	uint32_t observed; /* Replica count in the input. */
	bool all_ready; /* All `observed` replicas are ready. */
	uint32_t fewer_ready; /* Subtracted from the ready replicas. */
	double load; /* Factor for metrics that are inverse to the size. */
	bool short_window; /* Use the short window's metrics. */
	/* Count this many of the worst calls as successful. */
	uint64_t ignored_bad_calls;
	bool omit_utilization; /* Omit cpu_avg and memory_avg. */
	bool impute; /* Impute the calls and gauges of missing agents. */
	size_t n_zeroed; /* Set this many signals to zero, in both windows. */
	bool omit_queries; /* Omit the results of Prometheus queries. */
};

struct decision_evidence {
	bool warm; /* The windows cover their full length. */
	uint64_t samples; /* Calls, or gauge samples if no calls are counted. */
	bool p99_overflows; /* The p99 latency is only a lower bound. */
	double coverage;
	unsigned agents_now;
	unsigned failed_queries; /* Queries and samples without a result. */
	/* Describes the expected metrics that are stale or missing, or NULL. */
	const char *missing_metrics;
	unsigned n_missing_metrics;
	unsigned n_query_errors; /* Those among them whose Prometheus query fails. */
	bool lacks_query_result; /* One of them comes from a Prometheus query. */
	const char *query_error; /* "METRIC: ERROR" of the first failing query, or NULL. */
	bool has_unmeasured_pods; /* cpu_avg counts new pods as idle. */
	bool cpu_corrected; /* cpu_avg was converted to the current size. */
	bool queried; /* Some query has a result, which both windows share. */
	/* Compares reported and imputed metrics if agents are missing;
	 * otherwise NULL. */
	const char *missing_agents;
	/* Calls per second in the last 10 s, and earlier in the same minute.
	 * Both are 0 if unknown. */
	double rate, rate_before;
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
	bool has_metric_source; /* The spec names a source of metrics. */
	bool lacks_inverse_metric; /* Not even cpu_avg is inverse to the size. */
	int64_t observed_since_ns; /* When `observed` last changed; 0 = long ago. */
	bool ready_known;
	uint32_t ready; /* Ready replicas; the other observed ones are starting. */
	bool delegated; /* An HPA applies the decisions, within its tolerance. */
	bool observe; /* Another autoscaler acts, so Regent waits for nothing. */
	enum scale_emulation emulate; /* The setting, if it applies to the proposal. */
	bool hpa_abstains; /* It lacks a metric, and the others ask for fewer replicas. */
	uint32_t min, max; /* Bounds from the target's spec. */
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
	double rate_activation; /* Requests per second that need no replica. */
	/* Describes the group that limits the count to `allowance`, or NULL. */
	const char *group;
	uint32_t allowance;
	struct decision_evidence evidence;
	struct scale_proposal proposal;
	/* Describes an open circuit upstream or downstream of the target, which
	 * blocks scale-in, or is NULL. */
	const char *freeze_in;
	const char *freeze_out; /* Describes a dependency's open circuit, or is NULL. */
	/* Evaluates the policy again. If it is NULL, no guard corrects the proposal. */
	struct scale_proposal (*propose)(void *ctx, const struct scale_variant *variant);
	/* Reads a metric of the policy's input. Returns false if it is absent. */
	bool (*metric)(void *ctx, struct str name, double *ret);
	/* Names the i-th signal: a metric other than CPU and the request rate.
	 * Returns false after the last one. */
	bool (*signal)(void *ctx, size_t i, struct str *ret_name);
	void *ctx;
};

struct scale_slot { /* The range of recommendations until `end_ns`. */
	int64_t end_ns;
	uint32_t low, high;
};
struct scale_event { /* Replicas added or removed until `end_ns`. */
	int64_t end_ns;
	uint32_t n;
};
struct scale_history_entry { /* A past decision. */
	int64_t tick_ns;
	uint32_t desired, proposed;
};
/* A scale-out whose effect scale_out_check judges. The values of metrics are
 * in thousandths. */
struct scale_trial {
	uint32_t replicas; /* The size at the start; 0 = no trial. */
	char signal[SETTING_NAME_MAX + 4]; /* The metric that asked for it. */
	uint64_t worst; /* The signal's highest value. */
	uint64_t offered, goodput; /* Calls per second at the start. */
	int64_t content_ns; /* Since when the policy asks for no more, or 0. */
	int64_t stopped_ns; /* Since when the guard blocks it, or 0. */
};

/* The sizes that late metrics may describe. It is kept only for targets whose
 * metrics can be late. */
struct scale_delay {
	uint32_t size; /* Current ready replicas; 0 = not tracked. */
	struct scale_event past[SCALE_SLOTS_MAX]; /* Earlier sizes, oldest first. */
	unsigned n_past;
	int64_t load; /* At the last change, in thousandths of a replica's CPU. */
	int64_t measured_s; /* The delay of the response; 0 = none was seen. */
};
/* A metric that moves by this much has responded to a change of size. */
enum { SCALE_RESPONSE_PERCENT = 20 };
struct size_range {
	uint32_t low, high;
};
/* Returns the range of the current and the earlier sizes. */
struct size_range scale_delay_sizes(const struct scale_delay *delay);
/* Records that the metrics have responded to the oldest change, at this tick. */
void scale_delay_measure(struct scale_delay *delay, const struct scale_input *in);

enum { SCALE_REPORTED_NOW = 1 }; /* See scale_memory.reported_s. */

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
	char cause[24]; /* Name of the guard that last limited the count. */
	int64_t start_ns; /* Last increase of ready replicas; 0 = none is starting. */
	uint32_t ready; /* Highest ready count since then. */
	uint32_t n_abandoned; /* Unready replicas that no longer count as starting. */
	/* The previous tick's ready replicas, and their recent increases. */
	uint32_t last_ready;
	struct scale_event readied[SCALE_SLOTS_MAX];
	unsigned n_readied;
	struct scale_trial trial;
	int64_t woken_ns; /* Last start from zero replicas for a request; 0 = never. */
	int64_t idle_ns; /* With scale_to_zero_delay, since when no replica is needed, or 0. */
	bool measured; /* The target has had metrics at some time. */
	uint32_t floor; /* A scheduled minimum that the count may still reflect. */
	int64_t no_evidence_ns; /* Start of missing evidence; 0 = evidence exists. */
	/* Per built-in measure: 0 if it is not expected, SCALE_REPORTED_NOW while
	 * it is present, and otherwise the time of its last sample. */
	int64_t reported_s[MEASURE_GAUGE];
	struct scale_delay delay;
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
MUST_CHECK enum err scale_memory_read(struct value value, struct scale_memory *ret,
    struct diag *diag);

/* Replaces the recommendations in `memory` with those of `source`, the state of
 * another policy for the same target. The record of past scaling actions is
 * kept. */
void scale_memory_adopt(struct scale_memory *memory, const struct scale_memory *source);

struct scale_decision {
	uint32_t desired;
	uint32_t raw; /* The policy's proposal, or `desired` if there was none. */
	bool stuck;
	/* Comparison with another autoscaler, in observe mode. */
	bool compared, agrees;
	double agreement; /* Fraction of the time in agreement, 0 to 1. */
	/* Trace lines such as "raw 7", "rates 5 (at most ...)" and "final 5",
	 * allocated in the arena. They are displayed joined by " → ". */
	const char *const *trace;
	size_t n_trace;
	/* The guard that limited the count ("rates"), "failed", "undefined" or
	 * "". It equals memory->cause. */
	const char *cause;
	int64_t until_ns; /* When that guard will allow a scale-in; 0 if unknown. */
};
/* Runs the proposal through all guards and updates `memory`. The texts in `ret`
 * are allocated in `arena`. */
void scale_decide(struct arena *arena, const struct scale_input *input, struct scale_memory *memory,
    struct scale_decision *ret);
/* Returns the count after the permanent guards, ignoring delays and rate limits. */
uint32_t scale_settle(struct arena *arena, const struct scale_input *in,
    const struct scale_memory *memory);

/* Anomaly detection
 *
 * A target is anomalous while its size is far from its size at the same hour of
 * recent days. The baseline is a compact string stored with the target
 * (hourly_baseline.c). An anomaly is reported, and never changes a decision. */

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

/* Circuit breaking
 *
 * A circuit rejects calls only while that helps. The policy decides whether the
 * dependency is unhealthy, and a quorum of agents must agree. The response then
 * depends on the calls:
 *
 * - Almost no call gets a response. The circuit opens, then admits a few probes
 *   (half-open) until they succeed. Settings give the duration and the number.
 * - Fewer calls fail, or some probes succeed. A trial (half-open) admits all
 *   calls, while each agent limits those in flight if they queue up
 *   (breaker/limiter.h). If the failure rate stays the same, shedding is
 *   ineffective, and the next trial waits for ten minutes, then longer. The
 *   circuit closes, or stays half-open while at least half of the calls fail.
 *
 * A trial cannot evaluate conditions other than failed and slow calls, such as
 * a percentile or the time of day. Those always open the circuit. */

enum breaker_mode {
	BREAKER_AUTO,
	BREAKER_FORCED_OPEN,
	BREAKER_FORCED_CLOSED,
	BREAKER_OBSERVE, /* Decisions are recorded but not enforced. */
};
enum breaker_stage { /* Substates of ROW_HALF_OPEN. */
	BREAKER_PROBES, /* Probes and their ramp use counted permits. */
	BREAKER_TRIAL, /* A trial tests whether the agents' concurrency limits help. */
	BREAKER_POLICY_SHARE, /* The policy set the admitted share. */
	BREAKER_INEFFECTIVE, /* All calls pass, because shedding did not help. */
};
enum {
	BREAKER_VOTERS_MAX = 256, /* Larger fleets are sampled. */
	BREAKER_LEVEL_MAX = 20, /* Doublings of the open duration. */
	BREAKER_RAMP_MAX = 1000000, /* Calls in one step of the ramp. */
	BREAKER_SUDDEN_S = 3, /* Window for detecting a sudden outage. */
	/* Calls that the agreeing agents must have made, unless min_volume is lower. Among 20, one
	 * failure stays below the usual threshold of 10%. */
	BREAKER_QUORUM_VOLUME = 20,
	/* Time in the closed state that undoes one doubling: the default maximum open duration. */
	BREAKER_DECAY_S = 60,
};

/* Returns the state that callers experience, given the mode. A circuit in
 * observe mode is always closed for callers. */
enum row_state breaker_effective(enum breaker_mode mode, enum row_state state);
/* Returns the circuit's mode. A stop takes precedence over an override, and that over
 * observe mode. */
enum breaker_mode circuit_mode(const struct row_circuit *row);
/* Returns the worst computed state of the circuit and its zones. */
enum row_state circuit_worst_state(const struct row_circuit *row);
/* Returns the state that agents enforce; for a per-zone circuit, the worst one. */
enum row_state circuit_effective_state(const struct row_circuit *row);

/* The replicated state of one circuit. */
struct breaker {
	enum row_state state;
	enum breaker_mode mode;
	int64_t since_ns; /* When the current state began. */
	/* The end of the open state. In the half-open state, the first probe
	 * deadline or the end of the ramp step. */
	int64_t open_until_ns;
	uint64_t opens; /* Total number of openings. */
	uint64_t generation; /* Counts the admission updates sent to agents. */
	/* The remaining fields are stored by breaker_memory_value(). */
	unsigned level; /* Doublings of the open duration, less the decay. */
	uint64_t carried; /* Successful probes of earlier generations. */
	int64_t demand_ns; /* PROBES: when demand was first seen, or 0. */
	unsigned step; /* PROBES: the ramp step, or 0. */
	uint64_t rate_before; /* Calls per 1,000 s before the circuit opened. */
	int64_t down_ns; /* OPEN and PROBES: start of the outage. */
	int64_t scheduled_ns; /* OPEN: when agents were given turns to probe, or 0. */
	enum breaker_stage stage;
	/* Load-shedding state. Ratios are 0 to 1. All are rounded to thousandths,
	 * so that they survive encoding unchanged. */
	double share; /* Percentage of calls admitted. */
	double failures_before; /* Failure ratio before shedding began. */
	double failure_floor; /* Failure ratio that shedding does not reduce. */
	int64_t next_trial_ns; /* No trial starts before this time at that ratio. */
	unsigned trials; /* Consecutive ineffective trials. */
	int64_t stage_ns; /* Start of the current stage, other than PROBES. */
	unsigned failed_rounds; /* PROBES: failed rounds of this outage. */
	/* When an override forced a non-closed circuit closed, or 0. */
	int64_t forced_closed_ns;
};

/* Encodes the breaker's internal state as a value in `arena`. */
struct value breaker_memory_value(struct arena *arena, const struct breaker *breaker);
/* Decodes the internal state into `breaker`, keeping its public fields.
 * Undefined or damaged fields read as zero. Returns ERR_VERSION for an unknown
 * format. */
MUST_CHECK enum err breaker_memory_read(struct value value, struct breaker *breaker,
    struct diag *diag);

struct breaker_permit { /* The probes that one agent may admit. */
	struct str agent;
	uint32_t n;
};

struct probe_tally { /* One agent's calls in one generation of a circuit. */
	int64_t ended, failed; /* A collector may count an error before its call. */
	uint64_t reported_ok, reported_failed;
};

/* Takes the probe results that have not been reported yet, and returns false if
 * there are none. If more than `max` calls ended, `max` probes get the failure
 * ratio of all calls, rounded up. */
bool probe_tally_take(struct probe_tally *tally, uint64_t max, uint64_t *ret_ok,
    uint64_t *ret_failed);

/* Per-second call counts for the last minute, oldest first: all calls, and the
 * calls admitted under the newest generation. */
struct breaker_flows {
	struct metric_flow all[WINDOW_EXACT_S], current[WINDOW_EXACT_S];
};

struct breaker_verdict { /* The policy's result for a circuit. */
	bool open;
	bool has_admit; /* The policy returned a share to admit. */
	double admit; /* 0 to 1. */
};

struct breaker_input {
	const struct breaker_settings *settings;
	struct str key;
	int64_t tick_ns;
	struct decision_evidence evidence; /* For the window; samples are calls. */
	uint64_t bad; /* Failed or slow calls in the window. */
	uint64_t consecutive_failures; /* Consecutive failed calls. */
	/* Between ticks, only trips count. None are given if another agent's calls succeed. */
	bool is_event;
	size_t tripped_agents; /* Agents that have stopped calling (breaker/trip.h). */
	uint64_t tripped_failures; /* The sum of their consecutive failures. */
	unsigned expected_agents; /* Agents that are expected to report this circuit. */
	bool local; /* Each agent runs its own breaker; nothing is decided here. */
	bool stopped; /* An emergency stop covers the circuit. */
	bool per_instance; /* Covers one instance; callers have alternatives. */
	/* Evaluates the policy over the window or, with `sudden`, over the last
	 * BREAKER_SUDDEN_S. Returns POLICY_DEFINED if there is a verdict.
	 * Called while the circuit is closed or the policy sets the share. */
	enum policy_outcome (*evaluate)(void *ctx, bool sudden, struct breaker_verdict *ret);
	/* `voters` returns the agents that made calls. `agrees` evaluates the
	 * policy over one agent's calls, or over a custom sum (agent ""). Both
	 * are called only after an "open" verdict, and use the same window. */
	size_t (*voters)(void *ctx, const struct window_share **ret_shares);
	bool (*agrees)(void *ctx, const struct window_share *share);
	/* Returns the metric, value and threshold behind the last verdict, and
	 * the sample size followed by `detail`. Called only for transitions. */
	const char *(*cause)(void *ctx, const char *detail);
	/* Called only if calls fail or are being shed. */
	const struct breaker_flows *(*flows)(void *ctx);
	void *ctx;
	/* HALF_OPEN: probe outcomes of this generation, and whether any call
	 * was made or rejected since it began. */
	uint64_t probes_ok, probes_failed;
	bool demand;
	uint64_t rate; /* Calls per 1,000 s in the window. */
	/* Returns each agent's recent admitted and rejected calls, sorted by
	 * name, and the seconds that they cover. Called for the ramp and for trips. */
	size_t (*demands)(void *ctx, const struct window_share **ret_shares, unsigned *ret_seconds);
	/* Returns the agents that can receive permits, those with demand first.
	 * Called only when permits are assigned. */
	size_t (*agents)(void *ctx, const struct str **ret_agents, size_t *ret_n_first);
};

struct breaker_decision {
	bool changed; /* State, permits or share changed. */
	bool evaluated; /* The policy was evaluated. */
	enum policy_outcome outcome; /* Valid if it was evaluated. */
	/* Why the circuit did not open: "", "evidence", "quorum", "failed" or
	 * "no_help". */
	const char *limited_by;
	bool shedding_ineffective; /* Shedding was found ineffective at this tick. */
	const char *reason; /* Empty if nothing changed. */
	const char *const *trace;
	size_t n_trace;
	/* Permits of a new generation. They sum to at most settings->permits
	 * or, during the ramp, to `share` percent of the calls expected in
	 * `over_ms`. */
	const struct breaker_permit *permits;
	size_t n_permits;
	double share; /* Percentage admitted; 0 = only calls with permits. */
	int64_t over_ms; /* Time over which permits are spread; 0 = none. */
};
/* Advances the state machine by one tick and updates `breaker`. The contents of
 * `ret` are allocated in `arena`. */
void breaker_decide(struct arena *arena, const struct breaker_input *input, struct breaker *breaker,
    struct breaker_decision *ret);

/* Distributes `n` permits evenly over the first `n_first` agents, which have
 * demand, or over all agents if none has. Rendezvous hashing of key, generation
 * and agent assigns the remainder. Returns the number of entries in *ret, which
 * is sorted by agent and allocated in `arena`. The permits sum to at most `n`. */
size_t breaker_assign_permits(struct arena *arena, struct str key, uint64_t generation, uint32_t n,
    const struct str *agents, size_t n_agents, size_t n_first, const struct breaker_permit **ret);
/* Distributes `n` permits in proportion to each agent's demand, by the largest
 * remainder method. Returns the number of entries in *ret, which keeps the
 * order of `shares` and is allocated in `arena`. The permits sum to `n`, or to
 * 0 without demand. */
size_t breaker_apportion(struct arena *arena, uint64_t n, const struct window_share *shares,
    size_t n_shares, const struct breaker_permit **ret);
/* Returns the maximum open duration: the setting, or its default. */
int64_t breaker_max_open_ms(const struct breaker_settings *settings);
/* Returns the open duration for the given opening, with exponential backoff by
 * `level` and deterministic jitter. */
int64_t breaker_open_ns(const struct breaker_settings *settings, struct str key, uint64_t opens,
    unsigned level);
