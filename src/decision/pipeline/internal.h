/* Internal interfaces of the decision pipeline. Unless stated otherwise,
 * results are allocated in the object's arena. */
#pragma once

#include "api/wire/wire.h"
#include "decision/pipeline/pipeline.h"

/* X(ident, entry, rule, type): the rules that the pipeline evaluates. A rule of
 * type NOTE does not decide anything. */
#define PIPELINE_QUERIES(X) \
	BUNDLE_DECIDING_RULES(X) \
	X(REASONS, scaling, "reasons", NOTE) \
	X(SETTINGS, circuit, "settings", NOTE) \
	X(ROLLOUT, PIPELINE_ROLLOUT, "deny", NOTE)
#define PIPELINE_ROLLOUT "data.regent.rollout"

enum query {
#define X(ident, entry, rule, type) QUERY_##ident,
	PIPELINE_QUERIES(X)
#undef X
};
enum {
	QUERY__COUNT = 0
#define X(ident, entry, rule, type) +1
	PIPELINE_QUERIES(X)
#undef X
};

struct pipeline_policy {
	struct arena *arena; /* Owns `data`. */
	const char *scaling, *circuit; /* Entry point packages. */
	const char *request; /* That of the per-request rules; NULL in tests. */
	struct rego_policy *rego;
	struct rego_query *queries[QUERY__COUNT];
	struct value data;
	struct rego_precomputed *
	    precomputed; /* Results that depend only on `data`; NULL in tests. */
	/* Map keys to the setting layers of data.regent.targets and
	 * data.regent.circuits. */
	struct map targets, circuits;
	bool has_scaling; /* The entry point for targets exists. */
	bool has_self_tuning; /* It has a rule `self_tuning`, like the default policy. */
	bool has_open_rule; /* A rule `decision` or `open` exists. */
	bool has_circuits; /* Any rule that can decide a circuit exists. */
	bool has_admit_rule; /* A rule `admit` exists. */
	bool has_settings; /* A rule `settings` for clients exists. */
	bool has_rollout_rules; /* A rule data.regent.rollout.deny exists. */
};

/* Comparing settings (shadow.c) */

typedef void setting_difference_fn(void *data, enum row_object kind,
    const struct setting_difference *difference);

/* Calls `fn` for each setting that differs, in the order of settings.def. */
void scale_settings_diff(const struct scale_settings *a, const struct scale_settings *b,
    setting_difference_fn *fn, void *data);

/* Works like scale_settings_diff(), for a circuit. */
void breaker_settings_diff(const struct breaker_settings *a, const struct breaker_settings *b,
    setting_difference_fn *fn, void *data);

/* Building values */

/* Returns `ns` since the epoch as an RFC 3339 string. */
struct value time_value(struct arena *arena, int64_t ns);

/* Returns an array that borrows the `n` strings. */
struct value texts_value(struct arena *arena, const char *const *texts,
    size_t n);
/* Returns `input` if it fits into PIPELINE_INPUT_MAX bytes, and otherwise undefined. */
struct value recordable_input(struct value input);
/* Copies `text` into `arena` as one line of at most PIPELINE_REASON_MAX bytes. */
const char *one_line(struct arena *arena, struct str text);

/* A target or circuit at one tick */

struct object {
	const struct pipeline_tick *tick;
	struct arena *arena; /* Owns the result. */
	struct arena *scratch; /* Reset for each evaluation. */
	/* Exactly one of the two rows is set. */
	const struct row_target *target;
	const struct row_circuit *circuit;
	/* Fields that both kinds of row have. */
	struct str key, region, namespace, kind, name;
	struct value spec, settings, labels, status;
	struct value queries; /* A target's PromQL queries by name, or undefined. */
	struct str service;
	uint64_t revision, version;
	const struct row_change *changed;
	const struct row_last_decision *decided;
	const struct row_override *override; /* The stop, or else the active override, or NULL. */
	const struct row_override *stop; /* The emergency stop; not `known` if there is none. */
	const char *override_ended; /* Describes an override that expired at this tick, or NULL. */
	/* For a per-zone circuit: the zone being evaluated ("" = agents without
	 * a zone), and the state of all zones. */
	struct str zone;
	struct value zones;
	struct str instance; /* Empty for the whole service. */
	struct setting_layer *spec_layer; /* Settings from the spec. */
	/* Set by object_breaker_settings(): the threshold that replaces the
	 * policy's verdict, or 0; and whether a verdict cannot be a share. */
	int64_t error_percent;
	bool all_or_none;
	bool errors_only; /* The user set `error_percent`, so slow calls do not count. */
	/* Outcome of the last evaluation. */
	enum query query;
	enum pipeline_failure failure;
	const char *text;
};

/* Initializes `object` from a borrowed target row. Returns false if the key is
 * invalid, or if the row was already decided at this tick or later. After
 * success, call object_fini(). */
bool object_init_target(struct object *object, const struct pipeline_tick *tick,
    const struct row_target *row, struct arena *arena);

/* Initializes `object` from a circuit row, like object_init_target(). */
bool object_init_circuit(struct object *object,
    const struct pipeline_tick *tick, const struct row_circuit *row,
    struct arena *arena);

/* Frees the object's settings and scratch arena. */
void object_fini(struct object *object);

/* Returns the tick's time in seconds since the epoch. */
int64_t object_tick_s(const struct object *object);

/* Returns true if an operator set an override since the last decision. */
bool object_has_new_override(const struct object *object);
/* Returns true if a target has an unexpired override besides any emergency stop. */
bool target_has_own_override(const struct object *object);
/* Describes the active override: user, expiry and note. */
const char *object_override_text(const struct object *object);

/* Records why an evaluation gave no result. Only the first failure is kept. */
void object_fail(struct object *object, enum pipeline_failure failure,
    const char *fmt, ...) PRINTF_LIKE(3, 4);

/* Parses data.regent into the policy's setting layers. Returns ERR_INVAL with
 * the path of a bad value. */
MUST_CHECK enum err policy_read_settings(struct pipeline_policy *policy,
    struct diag *diag);

/* Frees the policy's setting layers. */
void policy_free_settings(struct pipeline_policy *policy);
/* Compiles the queries for the given entry points. Compile errors are added to
 * `errors`. */
MUST_CHECK enum err policy_prepare(struct pipeline_policy *policy,
    const char *scaling, const char *circuit, struct rego_errors *errors);

/* Frees the compiled queries. */
void policy_queries_free(struct pipeline_policy *policy);

/* Computes a target's settings from all layers. If the spec's settings are
 * invalid, it records PIPELINE_BAD_SPEC and uses the bundle's. */
void object_scale_settings(struct object *object, struct scale_settings *ret);
/* Returns true if the spec leaves the size to the forecaster. */
bool object_is_self_tuning(const struct object *object);

/* Computes a circuit's settings, like object_scale_settings(). */
void object_breaker_settings(struct object *object,
    struct breaker_settings *ret);

/* Builds a row of a decide command from the common fields and `extra`. */
struct value object_row(struct object *object, bool memory_only,
    const struct row_proposed_decision_values *extra);

/* Evaluating the policy (policy_result.c) */

/* Returns the policy's proposal for a target with `current` replicas. Records a
 * failure if the result is unusable. */
struct scale_proposal evaluate_scaling(struct object *object, struct value input,
    const struct scale_settings *settings, uint32_t current);
/* Returns the policy's reasons joined into one line, or "". */
const char *evaluate_reasons(struct object *object, struct value input);
/* Evaluates whether the policy opens the circuit, or which share of calls it admits. */
enum policy_outcome evaluate_circuit_policy(struct object *object,
    struct value input, struct breaker_verdict *ret);
/* Returns {error_rate, slow_rate}: the thresholds at which the policy trips the
 * circuit, as far as it has any. */
struct value evaluate_circuit_thresholds(const struct object *object, struct value input);
/* Describes what decides the verdict for `input`, such as "error rate 97% > 10%
 * (120 calls in 30 s)". `detail` is added inside the parentheses. */
const char *evaluate_circuit_cause(const struct object *object, struct value input,
    const char *detail);
/* Evaluates the call settings into *ret, which is undefined if the policy has none.
 * Returns NULL, or why they are unusable. That is not a failure of the breaker. */
const char *evaluate_call_settings(const struct object *object, struct value input,
    struct value *ret);

/* Targets (target.c) */

struct target_windows {
	struct window_stats long_window, short_window;
};
struct target_sample { /* A metric from Kubernetes. */
	struct str name;
	enum metric_from source;
	bool expected; /* The spec names it. */
	bool is_mean; /* It is an average over pods. */
	struct value value; /* Null if it is missing. */
	const char *error; /* Why it is missing, or NULL. */
	int64_t age_s; /* Negative if unknown. */
	bool has_replicas;
	uint32_t replicas; /* The result of the HPA's formula. */
};
struct target_ctx { /* The context of one target at one tick. */
	struct object object;
	struct scale_settings settings;
	/* These are large, so they are not embedded and not zeroed. */
	struct scale_memory *memory;
	struct target_windows *windows;
	struct value input; /* The policy's input. */
	struct row_input parsed; /* `input`, parsed by target_parsed_input(). */
	struct scale_input in; /* The guards' input. */
	enum row_size size; /* The basis of the desired count. */
	bool adopted; /* The observed size replaced the stored count. */
	uint64_t takeover; /* These are from the last valid pipeline_observed. */
	bool yielded, rolling;
	struct row_status before; /* Status at the previous tick. */
	/* Results of target_detect_anomaly(): descriptions of an anomaly and of
	 * a divergent candidate, or NULL; and the baseline if it changed. */
	const char *anomaly, *candidate_divergence;
	struct value baseline;
	bool has_query_error;
	struct value queried; /* Query results and samples by name, or undefined. */
	struct value raw_samples; /* By name; undefined without Kubernetes and plugins. */
	VEC(struct target_sample) samples;
	struct value sampled; /* Their values by name, or undefined. */
	struct value measured_cpu; /* cpu_avg before its correction, if any. */
	double load; /* Factor for per-replica metrics in a backtest; 0 = none. */
};
/* Fills the guards' input from the spec, the settings and the tick. */
void target_begin(struct target_ctx *target, uint32_t desired);
/* Adds input.forecast to `input`. `forecaster` may be NULL. */
void target_add_forecast(struct target_ctx *target, struct forecaster *forecaster);
/* Evaluates the policy on `input` and runs the guards. */
void target_decide(struct target_ctx *target, struct scale_decision *ret);
/* Returns the parsed input. It is parsed on first use, since few ticks need it. */
const struct row_input *target_parsed_input(struct target_ctx *target);
/* Describes the input's missing agents in the guards' evidence. */
void target_note_missing_agents(struct target_ctx *target);
/* Evaluates the shadow version on the same input. `previous` is the guard state
 * before the decision. */
void target_evaluate_shadow(const struct target_ctx *target,
    const struct scale_memory *previous, const struct scale_decision *decision,
    struct pipeline_shadow *shadow);
/* Compares `desired` with the baseline and the shadow version, and updates the
 * baseline. */
void target_detect_anomaly(struct target_ctx *target, uint32_t desired);
/* Samples a target in observe mode, after the guards have made `decision`.
 * Advances `own`, which may be NULL. */
struct observe_sample target_observe_sample(struct target_ctx *target,
    const struct scale_decision *decision, struct own_size *own);
/* Implements scale_input.signal; `ctx` is a struct target_ctx. */
bool target_signal(void *ctx, size_t i, struct str *ret_name);
/* Returns `input` with the target's first `n` signals at zero in both windows. */
struct value target_zero_signals(struct target_ctx *target, struct value input,
    size_t n);
/* Returns `n`, capped at SCALE_REPLICAS_MAX. */
uint32_t clamp_replicas(uint64_t n);

/* Emulation of the HPA (hpa_emulation.c) */

/* Returns the setting `emulate`, or SCALE_EMULATE_OFF unless the policy uses only the
 * HPA's formula. */
enum scale_emulation target_emulation(const struct target_ctx *target);
/* Returns `replicas` with the HPA's result for each query among the spec's `metrics`. */
struct value target_with_query_replicas(const struct target_ctx *target, struct value replicas);
/* Restricts the guards' input to what the HPA would use. */
void target_emulate_hpa(struct target_ctx *target);

/* Groups (group_budget.c) */

/* Returns the claim of a target whose guards arrived at `wanted` replicas. */
struct group_claim target_group_claim(const struct target_ctx *target,
    uint32_t wanted);
/* Passes the tick's allowance, if there is one, to the guards. */
void target_apply_allowance(struct target_ctx *target);
/* Encodes `allowance`. Returns undefined if it is not known. */
struct value allowance_value(struct arena *arena,
    const struct row_allowance *allowance);

/* Establishing a target's size (target_size.c) */

/* Fills the guards' replica counts from the report, if it is fresh. */
void target_read_observation(struct target_ctx *target,
    const struct pipeline_observed *observed);
/* Determines the basis of the stored count, and replaces an unconfirmed count
 * with the observed one, which was reported at `reported_ns`. */
void target_size_begin(struct target_ctx *target, int64_t reported_ns);
/* Starts the guards from the proposal if the target has no usable count. */
void target_size_propose(struct target_ctx *target);
/* Makes the count usable if the decision gave it a basis. */
void target_size_end(struct target_ctx *target,
    const struct scale_decision *decision);

/* Samples from Kubernetes (samples.c) */

/* Decodes pipeline_observed.samples into `arena`. Returns undefined if there are none. */
struct value samples_decode(struct arena *arena, struct str bytes);
/* Decodes the samples, and removes from the windows each metric that has another source. */
void target_select_sources(struct target_ctx *target, const struct pipeline_observed *observed);
/* Reads the samples, and adds them to the query results and the evidence. */
void target_read_samples(struct target_ctx *target, const struct pipeline_observed *observed);
/* Returns `input` with `hpa_replicas`. `means_only` keeps only the counts that would be
 * the same at any size of the target. */
struct value target_with_hpa_replicas(const struct target_ctx *target, struct value input,
    bool means_only);

/* Missing and late metrics (metric_status.c, metric_delay.c) */

/* Adds `metric_status` to the input, and describes the expected metrics that are
 * stale or missing in the guards' evidence. */
void target_add_metric_status(struct target_ctx *target);
/* Records the target's size, and converts late CPU utilization to that size: in
 * the windows, or in the returned copy of the query results `queried`. Call it
 * before the input is built. */
struct value target_compensate_delay(struct target_ctx *target,
    struct value queried);

struct query_timing {
	int64_t offset_s; /* The query looks back by this time. */
	int64_t range_s; /* It is a rate over this time; 0 = not a rate. */
	int64_t delay_s; /* A change shows fully in its result within this time. */
};
/* Estimates the timing of a PromQL query from its text. */
struct query_timing query_timing(struct value query);

/* Circuits (circuit.c) */

/* The context of one breaker at one tick. */
struct circuit_ctx {
	struct object object;
	/* The metric key and stored state: those of the circuit, or of one zone
	 * or instance. */
	struct str metric_key, zone;
	struct row_breaker_state state;
	struct value memory;
	struct breaker previous;
	struct breaker_decision decision;
	struct breaker_settings settings;
	struct breaker breaker;
	struct window_stats stats;
	unsigned window_s; /* Length of the window in `stats`. */
	/* The metrics of the last evaluation: `stats`, or the last few seconds. */
	const struct window_stats *evaluated;
	const char *settings_error; /* As in struct pipeline_result. */
	uint64_t streak; /* Consecutive failures. */
	struct window_streak *streaks; /* Consecutive failures per agent, loaded on first use. */
	size_t n_streaks;
	/* For an instance: it is ejected or about to be; or it would be, but
	 * the ejection limit is reached. */
	bool ejected, ejection_limited;
	struct metric_sums last; /* An instance's most recent seconds. */
	bool ejection_deferred; /* Not ejected, because the service's circuit limits calls. */
	bool removed; /* The instance is no longer called. */
	const struct breaker_set *set;
	struct breaker_input in;
};

struct breaker_set { /* All breakers of one circuit; the first is the main one. */
	struct row_circuit row;
	struct circuit_ctx *items;
	size_t n;
	bool by_zone, by_instance;
	/* Set by incident_update(). */
	struct row_incident incident;
	enum row_state effective;
};

/* Transitions and incidents (circuit_incident.c), after the breakers have decided */

/* Begins, continues or ends the incident. Callers now see the state `effective`. */
void incident_update(struct breaker_set *set, const struct circuit_ctx *primary,
    enum row_state effective);
/* Returns the decision's reason: `note` unless it is NULL, each breaker's change,
 * and a summary of the incident. */
const char *circuit_reason(const struct breaker_set *set, const char *note);
/* Returns `text`, preceded by the breaker's zone or instance. */
const char *circuit_scoped_text(const struct circuit_ctx *d, const char *text);
/* Returns true if rounds of probes began or failed, and no breaker did anything else. */
bool circuit_only_probes(const struct breaker_set *set);
/* Returns the most significant transition of any breaker. */
enum pipeline_transition circuit_transition(const struct breaker_set *set);

/* Outlier detection (outlier.c) */

/* Marks the instances to eject, and removes all outliers' calls from the
 * service's metrics. */
void outliers_detect(struct breaker_set *set);
/* Subtracts the outliers' calls from the service's `stats`. */
void outliers_subtract(const struct circuit_ctx *main_ctx, unsigned window_s,
    struct window_stats *stats);
/* Subtracts the outliers' calls from the per-second counts, while the service's
 * circuit is closed. */
void outliers_subtract_flows(const struct circuit_ctx *main_ctx,
    struct metric_flow seconds[WINDOW_EXACT_S]);
/* Returns true if the instance's breaker must run at this tick. `service` is
 * the service's breaker after its own decision. */
bool outlier_should_decide(struct circuit_ctx *d, const struct breaker *service);

/* Returns a one-line explanation of the state. Call it after the breaker has
 * decided. */
const char *circuit_explain(const struct circuit_ctx *d);

/* Circuit windows (circuit_window.c) */

/* Returns an upper bound for the number of agents in the circuit's windows. */
size_t circuit_agents_max(const struct circuit_ctx *d);
/* Reads the circuit's window into `stats`. A closed circuit uses only the calls
 * since it closed, so that the failures that opened it cannot open it again. */
void circuit_window_read(struct circuit_ctx *d);
/* Reads the consecutive failures of the whole fleet. */
void circuit_read_streak(struct circuit_ctx *d);
/* Counts the agents that report a fast trip, and their failures, in `d->in`. */
void circuit_read_trips(struct circuit_ctx *d);

/* Returns the consecutive failures of one agent. */
uint64_t circuit_agent_streak(struct circuit_ctx *d, struct str agent);

/* Circuits that affect a target (scale_in_freeze.c) */

/* Builds `input.history` from the past decisions. */
struct value history_value(struct arena *arena,
    const struct scale_memory *memory);
/* Returns input.spec, which borrows from `spec`. */
struct value spec_value(struct arena *arena, const struct row_target_spec *spec,
    const struct scale_settings *settings);
/* Returns the circuit's mode. A stop takes precedence over an override, and that over
 * observe mode. */
enum breaker_mode circuit_mode(const struct row_circuit *row);
/* Describes the circuit that blocks scale-in of the target, and the open circuit
 * of a dependency. Each result is NULL if there is none. */
void freeze_find(const struct object *object,
    const struct scale_settings *settings, const char **ret_in,
    const char **ret_out);

/* Returns the relevant fields of the circuits that affect the target, as an
 * array for pipeline_tick_circuits(). */
struct value related_circuits(const struct object *object);

/* The policy's input (input.c) */

/* Returns the `activation` of the request rate, or 0. */
double rate_activation(const struct row_target_spec *spec);

/* Returns a target's query results by name, an error message for all, or undefined. */
struct value object_query_results(const struct object *object);

/* Returns `metrics` overlaid with `queried`. A null in `queried` removes the metric. */
struct value metrics_with(struct arena *arena, struct value metrics,
    struct value queried);
/* Returns `input` with its missing members taken from `defaults`. */
struct value input_with_defaults(struct arena *arena, struct value input,
    struct value defaults);
/* Builds the input of a scaling policy. */
struct value input_target(struct object *object,
    const struct target_windows *windows, struct value queried,
    const struct scale_memory *memory, const struct scale_input *in);

/* Builds the input of a circuit policy. */
struct value input_circuit(struct object *object,
    const struct window_stats *stats, uint64_t consecutive_failures,
    const struct breaker *breaker);
/* Builds a circuit's input.metrics, except for consecutive_failures. */
struct value input_circuit_metrics(struct arena *arena, const struct window_stats *stats);

/* Schedules (circuit_window.c) */

/* Returns true if the client settings must be evaluated at this tick. They can depend on
 * documents, time or traffic, so they are evaluated at each change and every ten seconds. */
bool circuit_settings_due(const struct circuit_ctx *main_ctx);

/* Returns the time until which only calls or a change can alter `result`, or 0. */
int64_t circuit_quiet_until_s(const struct breaker_set *set, const struct pipeline_result *result);
