/* The decision pipeline: one tick from metric windows, state rows and a
 * compiled policy to the rows of a decide command.
 *
 * Live evaluation, replay and simulation all use it, so they agree. A decision
 * is a pure function of (policy, data, row, windows, tick). `time.now_ns()`
 * returns the tick's time, and randomness is seeded from the tick and the
 * object's key. Functions are thread-safe if each thread has its own tick and
 * arena, and the window store does not change during the call.
 *
 * For a target, the first defined rule of the entry point E is used:
 *
 *   E.desired_replicas  a number, rounded up
 *   E.proposals         {name: number}: the highest; while one is invalid or missing,
 *                       the others can only scale out
 *   E.ratio             multiplies the ready replicas; ignored near 1
 *
 * E.reasons is a set of strings. For a circuit:
 *
 *   E.admit     the share of calls to admit, 0 to 1; a few always pass;
 *               evaluated at each tick while it is below 1
 *   E.decision  "allow", or "deny" or "open_circuit" to open
 *   E.open      a boolean
 *   E.allow     false opens, as does undefined with E.deny true; used
 *               only without a rule E.decision or E.open
 *
 * E.settings holds call settings (api/row/call_settings.h). It is evaluated at
 * each change and every ten seconds, and does not outlive its bundle version.
 * An undefined, failed or invalid result keeps the current state and is
 * reported. input.current_replicas is absent until replicas are observed.
 *
 * Before a circuit opens, the policy is evaluated again for each agent's own
 * calls. Those inputs have slow_rate but no latency percentiles.
 *
 * Settings are layered, with later layers taking precedence:
 * 1. The defaults in decision/settings/settings.def.
 * 2. The bundle's data.regent.targets["*"] or data.regent.circuits["*"].
 * 3. Its entries for NAMESPACE/KIND/NAME, then REGION/NAMESPACE/KIND/NAME.
 * 4. The spec's `settings`, and a circuit spec's window, open_duration and so on.
 *
 * A group (scale_up, scale_down) is merged field by field, and a list is replaced as a whole.
 * pipeline_policy_new() rejects a bundle with invalid settings.
 *
 * An open circuit blocks scale-in of the target that it protects, matched by
 * service or name, and of the targets that depend on it. */
#pragma once

#include "api/row/scaling_spec.h"
#include "opa/bundle/bundle.h"
#include "decision/decision.h"
#include "decision/forecast/forecast.h"

enum {
	PIPELINE_LATE_S = 2, /* A tick is evaluated this long after its time. */
	PIPELINE_MISSED_S = 30, /* Older missed ticks are skipped. */
	PIPELINE_SCALE_S = 10, /* Default scaling interval. */
	PIPELINE_CIRCUIT_S = 1, /* Default circuit interval. */
	PIPELINE_REASON_MAX = 480, /* Bytes of a reason. */
	PIPELINE_REASONS_MAX = 16, /* Policy reasons that are kept. */
	PIPELINE_INPUT_MAX = 8 << 10, /* Bytes of a recorded input. */
	PIPELINE_MEMORY_MAX = 64 << 20, /* Bytes per evaluation. */
};
#define PIPELINE_FUEL UINT64_C(20000000) /* Steps per evaluation. */

/* A region's policy */

/* A compiled policy. It is immutable, can be shared by threads, and does not
 * reference its bundle. */
struct pipeline_policy;

/* Compiles a bundle into a policy, which the caller frees. Returns ERR_SYNTAX
 * with `errors`, whose arena the caller provides, or ERR_INVAL with `diag` for
 * invalid settings. */
MUST_CHECK enum err pipeline_policy_new(const struct bundle *bundle,
    struct pipeline_policy **ret, struct rego_errors *errors,
    struct diag *diag);

/* Frees a policy; `policy` may be NULL. */
void pipeline_policy_free(struct pipeline_policy *policy);
/* Checks that each existing entry point has a deciding rule of a usable type.
 * Without one, the policy would silently change nothing. Returns ERR_REFUSED. */
MUST_CHECK enum err pipeline_check_rules(struct rego_policy *rego,
    const char *scaling, const char *circuit, struct diag *diag);
/* Checks the names and constants in all branches of the rule `settings` of the package
 * `circuit`. `data` may be undefined. Returns ERR_REFUSED with the file and line. */
MUST_CHECK enum err pipeline_check_call_settings(const struct rego_policy *rego,
    const char *circuit, struct value data, struct diag *diag);
/* Returns the compiled modules, which the policy owns. */
struct rego_policy *pipeline_policy_rego(const struct pipeline_policy *policy);

/* Returns the data document, which the policy owns. */
struct value pipeline_policy_data(const struct pipeline_policy *policy);

/* Returns the precomputed rule results, which the policy owns. */
const struct rego_precomputed *
pipeline_policy_precomputed(const struct pipeline_policy *policy);
/* Returns the entry point for targets, such as "data.scaling". */
const char *pipeline_policy_scaling(const struct pipeline_policy *policy);

/* Returns the entry point for circuits, such as "data.circuit". */
const char *pipeline_policy_circuit(const struct pipeline_policy *policy);

/* Validates a spec's settings and numbers before it is committed. Returns
 * ERR_INVAL with the offending key, and suggests the closest name for an
 * unknown key. */
MUST_CHECK enum err pipeline_check_spec(enum row_object kind, struct value spec,
    struct diag *diag);

/* Returns the random seed for evaluating an object at a tick. */
uint64_t pipeline_seed(struct str key, int64_t tick_ns);

/* The tick schedule */

/* Finds the next tick after `last_ns`. Ticks are multiples of `period_ns` since
 * the epoch, and are ready PIPELINE_LATE_S after their time. With `last_ns` 0
 * it returns the newest tick. Ticks missed by more than PIPELINE_MISSED_S are
 * skipped. Returns false if no tick is ready at `now_ns`. */
bool pipeline_next_tick(int64_t period_ns, int64_t last_ns, int64_t now_ns,
    int64_t *ret_tick_ns);

/* Evaluating one tick */

/* A region's active policy. */
struct pipeline_active {
	const struct pipeline_policy *policy; /* NULL if no bundle is active. */
	uint64_t version, activation; /* From the row of the active bundle; 0 = none. */
	const char *external; /* Digest of data.external; NULL or "" = none. */
};

/* Returns the built-in policy (policies/scaling), which is never freed. */
const struct pipeline_policy *pipeline_default_policy(void);

/* Returns the policy that scales a region's targets: the active one, or the
 * built-in one if there is no bundle or it has no scaling policy. Returns NULL
 * if a version is active but did not compile. */
const struct pipeline_policy *
pipeline_scaling_policy(const struct pipeline_active *active);

/* The name of the metric, or query, that gives calls per second. */
#define PIPELINE_RATE "request_rate"
#define PIPELINE_RATE_BEFORE PIPELINE_RATE " a minute before"
/* In a backtest's query results, the recorded values of the target's samples. */
#define PIPELINE_SAMPLED "latest samples"

/* The inputs that all objects of a region share at one tick. Create it with
 * pipeline_tick_init(). All pointers are borrowed. */
struct pipeline_tick {
	int64_t tick_ns; /* The nominal time, a multiple of the period. */
	int64_t period_ns;
	/* No scale-in happens and no circuit opens until the windows are complete. */
	const struct window_store *windows;
	struct pipeline_active active;
	/* Set by pipeline_tick_circuits(): all circuit rows by key, and the
	 * circuits that were open in the last hour by protected service.
	 * Undefined if circuits are unknown. */
	struct value circuits, by_service;
	/* Prometheus results as of the tick: {target key: {name: number, null if
	 * empty, or an error message}}, one error message for all targets, or
	 * undefined without queries. PIPELINE_RATE_BEFORE, which is
	 * not a valid query name, holds the request rate of a minute earlier. */
	struct value queried;
	const atomic_bool *cancel; /* Setting it stops evaluations; may be NULL. */
	/* An optional arena that is reused for each object. */
	struct arena *scratch;
	uint64_t *fuel_used; /* Accumulates the fuel spent; may be NULL. */
	uint64_t fuel; /* Limit per evaluation; 0 = PIPELINE_FUEL. */
	bool explain; /* Compute the result's explanation. */
	struct pipeline_shadow *shadow; /* The target's shadow evaluation, or NULL. */
	struct row_allowance allowance; /* Known if the target's group limits it. */
	/* Store anomaly baselines. It requires that all members support them. */
	bool store_baselines;
	bool learn; /* Forecasters learn from this tick, rather than only predict. */
	/* This is an event between ticks, and `tick_ns` is the current time. A trip can only open
	 * a circuit, and a surge can only add replicas. Any other result has no row. */
	bool is_event;
	struct value recorded_forecast; /* input.forecast in a replay, or undefined. */
};

/* Returns a tick with defaults for the other fields. `active` may be NULL. */
struct pipeline_tick pipeline_tick_init(const struct window_store *windows,
    int64_t tick_ns, int64_t period_ns, const struct pipeline_active *active);
/* Makes the circuit `rows` available to targets. The array must outlive the tick. */
void pipeline_tick_circuits(struct pipeline_tick *tick, struct arena *arena,
    struct value rows);

/* The size that a target in observe mode would have on its own. All zeros starts
 * from its desired count. */
struct own_size {
	int64_t tick_ns; /* Of the last update. */
	uint32_t desired;
	struct scale_memory memory;
};

struct pipeline_observed { /* The actuator's latest report. */
	bool known;
	uint32_t replicas; /* Those that exist, ready or not. */
	int64_t at_ns; /* When the controller received it. */
	int64_t since_ns; /* When the count last changed; 0 = unknown. */
	bool ready_known;
	uint32_t ready; /* Ready replicas among `replicas`. */
	/* In a backtest, the replica count at which the metrics were recorded;
	 * otherwise 0. Metrics that are inverse to the size are rescaled to
	 * `replicas`. */
	uint32_t measured;
	/* The target's forecaster, or NULL to omit input.forecast. */
	struct forecaster *forecaster;
	bool requested_known;
	uint32_t requested; /* What the platform was asked for. */
	/* An agent has reported a request that the windows do not show yet. The
	 * evaluation only takes the target from zero replicas. */
	bool woken;
	/* The latest samples from Kubernetes by name, in MessagePack, and when the
	 * controller received them. They are borrowed like the forecaster. */
	struct str samples;
	int64_t samples_ns;
	/* Changes whenever the actuator gains control of the workload; 0 = none. */
	uint64_t takeover;
	bool yielded; /* The actuator leaves the size to someone else. */
	bool delegated; /* An HPA applies the decisions. */
	bool rolling; /* A rolling update explains `replicas`. */
	struct own_size *own_size; /* It affects only the result's sample; may be NULL. */
};

/* The outcome of an evaluation. The names are also values of a metric label. */
enum pipeline_failure {
	PIPELINE_OK,
	PIPELINE_NOT_EVALUATED, /* The circuit is idle or not closed. */
	PIPELINE_NO_POLICY,
	PIPELINE_UNDEFINED,
	PIPELINE_ERROR, /* The policy raised an error. */
	PIPELINE_OUT_OF_FUEL, /* A fuel, memory or depth limit was exceeded. */
	PIPELINE_CANCELLED,
	PIPELINE_UNUSABLE, /* A string, a negative number, 1e300... */
	PIPELINE_BAD_SPEC, /* The spec's settings are invalid. */
	PIPELINE_BAD_MEMORY, /* The stored state has an unknown format. */
};

/* Returns the static label value for `failure`. */
const char *pipeline_failure_name(enum pipeline_failure failure);

/* The result of one bundle version for a target, in a shadow evaluation. */
struct pipeline_version_result {
	enum pipeline_failure failure;
	const char *text; /* As in struct pipeline_result. */
	uint32_t desired; /* The count after the guards. */
	uint32_t settled; /* The count once their delays have passed. */
};

struct setting_difference { /* The first setting in which two versions differ. */
	const char *name; /* Static; NULL if there is none. */
	int64_t values[2]; /* Both 0 for a list. */
};

/* A candidate version that is evaluated on the same input as the active one.
 * Its only effect is to flag targets on which the two diverge. */
struct pipeline_shadow {
	struct pipeline_active active;
	/* The candidate's guard state. Zero-initialize it; the current size
	 * then counts as its last recommendation. */
	struct scale_memory memory;
	bool evaluated; /* The results below belong to this tick. */
	struct pipeline_version_result active_result, candidate_result;
	struct setting_difference setting;
};

/* A target's claim on the budget of its group (group_budget.h), in replicas. */
struct group_claim {
	bool known;
	uint32_t floor; /* The group cannot reduce the target below this. */
	uint32_t wanted; /* The count that the other guards allow. */
	uint32_t held; /* Requested or existing before the tick. */
};

/* What defines the needed capacity. The values are stored in rollups. */
enum observe_goal {
	OBSERVE_GOAL_NONE,
	OBSERVE_GOAL_METRICS, /* The target values of the spec's `metrics`. */
	OBSERVE_GOAL_CPU, /* The default CPU utilization. */
	OBSERVE_GOAL_LATENCY, /* The load that a replica is known to serve well. */
};

/* A target in observe mode just before a tick, for decision/report. */
struct observe_sample {
	bool known;
	bool is_gap; /* The sizes cannot be compared, and only `reason` is valid. */
	const char *reason; /* For the gap, or for Regent's size. */
	uint32_t actual, regent; /* The replicas that each autoscaler has asked for. */
	bool is_limited; /* A guard holds Regent's size below its proposal. */
	bool ready_known;
	uint32_t ready; /* All existing replicas, unless `ready_known`. */
	enum observe_goal goal;
	/* The replicas that the goal needs: by totals, and by averages for each
	 * replica that was ready in the last `window_s`. */
	double need, need_per_ready;
	int64_t window_s;
};

struct target_summary { /* The parts of a spec that the health model needs. */
	uint32_t min, max;
	double slo_ms; /* 0 without an SLO. */
	int64_t changed_s; /* Unix time of the latest change by a user. */
	bool enforcing;
	bool namespace_assigned; /* As in the row. */
	bool self_tuning; /* The forecast is the only thing that sizes it. */
	bool needs_metrics; /* Neither a schedule nor the policy alone sets its size. */
	bool overridden; /* By an operator, or paused in the spec. */
};

struct pipeline_result {
	/* One row of a decide command (storage/state/decision_args.def), or undefined if
	 * nothing changed. A quiet row updates only guard state, status and
	 * baseline. */
	struct value row;
	bool memory_only;
	enum pipeline_failure failure;
	const char *text; /* Describes the failure, or "". */
	/* The remaining fields serve metrics and explanations. */
	struct decision_evidence evidence;
	uint64_t calls, errors; /* That agents reported in the window. */
	bool has_source_error; /* A query or a metrics API returned an error. */
	struct target_summary spec;
	/* The ID of the target's actuator, its labels while no agent has the lease, or
	 * undefined. */
	struct value actuator;
	uint32_t proposed, desired; /* For targets. */
	uint32_t before; /* The desired count before the tick. */
	enum row_size size; /* The basis of `desired`. */
	bool stuck;
	bool budget_unmet; /* The forecaster cannot meet the SLO's budget. */
	bool capped; /* One agent's report outweighed all others and was capped. */
	const char *guard; /* The guard that limited the count, or "". */
	bool grouped; /* The target belongs to a group. */
	struct group_claim claim;
	bool frozen; /* An open circuit blocks scale-in. */
	/* Descriptions of an anomaly and of a divergent candidate version, or NULL. */
	const char *anomaly, *candidate_divergence;
	bool compared; /* Another autoscaler was observed. */
	double agreement; /* Fraction of the time in agreement with it. */
	struct observe_sample sample;
	struct value input; /* A target's policy input; otherwise undefined. */
	struct value sampled; /* Values of the samples by name, or undefined. */
	const char *const *trace; /* A target's trace, also if no decision is recorded. */
	size_t n_trace;
	enum row_state state; /* For circuits. */
	enum breaker_mode mode;
	uint64_t permits, permits_used; /* While half-open. */
	bool opened; /* The circuit opened at this tick. */
	int64_t quiet_until_s; /* For pipeline_circuit_is_quiet(); 0 if it is in use. */
	enum pipeline_transition {
		TRANSITION_NONE,
		TRANSITION_REPEATED, /* One more round of probes in the same outage. */
		TRANSITION_PROGRESS,
		TRANSITION_TRIP, /* A breaker left the closed state. */
	} transition;
	bool in_incident;
	int64_t incident_ns; /* Its duration; 0 at the tick that begins it. */
	/* Why the circuit did not open: "evidence", "quorum", "failed",
	 * "no_help" or "". */
	const char *limited_by;
	/* Describes shedding that was found ineffective at this tick, or NULL. */
	const char *shedding_ineffective;
	/* Why the policy's call settings are not delivered, or NULL. */
	const char *settings_error;
	/* With `explain`, for a circuit: {state: the effective state, why: one
	 * line per zone, input: the policy's current input, thresholds: by metric}.
	 * For a target: {reason, limit, limit_until}. Otherwise undefined. */
	struct value explanation;
};

/* Decides one target from its stored row. The result is allocated in `arena`.
 * It is empty unless the row's last tick is earlier than this one. */
void pipeline_target(const struct pipeline_tick *tick, struct value row,
    const struct pipeline_observed *observed, struct arena *arena,
    struct pipeline_result *ret);

/* Returns true if a request should start a replica of the target: it is at zero,
 * and no operator holds it there. */
bool pipeline_can_wake(const struct row_target *target);

/* Returns a static text that says why a count with this basis is not applied,
 * or NULL if it is. */
const char *pipeline_size_text(enum row_size size);

/* Decides one circuit, like pipeline_target(). */
void pipeline_circuit(const struct pipeline_tick *tick, struct value row,
    struct arena *arena, struct pipeline_result *ret);

/* Returns true if the tick may skip a circuit whose last result had this `quiet_until_s`,
 * provided that its row and its policy are unchanged. No policy is asked without calls. */
bool pipeline_circuit_is_quiet(const struct pipeline_tick *tick, struct str key,
    int64_t quiet_until_s);

/* Returns the state that agents enforce; for a per-zone circuit, the worst one. */
enum row_state circuit_effective_state(const struct row_circuit *row);

/* Copies a result into `arena`, so that the original arena can be reused.
 * Without `whole_input`, only the input's metrics, short window and forecast are kept. */
void pipeline_result_copy(struct pipeline_result *result, bool whole_input,
    struct arena *arena);

/* Returns a circuit's row for display, in `arena`. `state` is the effective
 * state (the worst of its zones), `computed_state` the computed state, and `share` the
 * admitted percentage while half-open. */
struct value pipeline_circuit_for_display(struct arena *arena, struct value row);

/* Rollout analysis (shadow.c, rollout_rules.c) */

enum { ROLLOUT_TICKS_MIN = 3 }; /* Minimum ticks for a verdict. */

struct pipeline_circuit_preview {
	enum pipeline_failure failure; /* Of the verdict or of the call settings. */
	const char *text;
	double admit; /* The share of calls that the policy admits. */
	bool opens; /* The breaker would reject calls, in any zone. */
	bool nearly_opens; /* The policy would, with 30% more failed and slow calls. */
	struct value call_settings; /* Normalized, with those of the spec. */
	struct breaker_settings settings;
	struct window_stats stats;
};

/* Evaluates a circuit as if it had always been closed. The result is allocated in `arena`. */
void pipeline_preview_circuit(const struct pipeline_tick *tick, struct value row,
    struct arena *arena, struct pipeline_circuit_preview *ret);

/* Returns the first setting that differs. */
struct setting_difference pipeline_compare_breakers(const struct breaker_settings *a,
    const struct breaker_settings *b);

/* Encodes `sums` as a value in `arena`. */
struct value pipeline_comparison_value(struct arena *arena,
    const struct row_rollout_comparison *sums);
/* Returns why data.regent.rollout.deny of the active `policy`, which may be NULL, stops
 * the rollout, in `arena`. Returns NULL if it does not. */
const char *pipeline_check_rollout(const struct pipeline_policy *policy,
    const struct row_rollout *rollout, int64_t tick_ns, struct arena *arena);

/* Recording and exact replay */

enum { PIPELINE_RECORDING_MAX = 64 << 10 }; /* Bytes of a recording. */

/* Repeats the decision just made and records every input other than the row,
 * the policy and its documents. Returns a recording row, or undefined if it
 * exceeds PIPELINE_RECORDING_MAX. The caller must have exclusive access to the
 * tick's window store. `observed` applies to targets. */
struct value pipeline_record(const struct pipeline_tick *tick,
    struct window_store *windows, enum row_object kind, struct value row,
    const struct pipeline_observed *observed, struct arena *arena);

struct pipeline_replay_result {
	/* NULL if the result is identical byte for byte; otherwise one line
	 * about the first difference, in the arena. */
	const char *difference;
	struct str program; /* The Regent version that made the decision. */
};
/* Replays a history entry with its original `policy`, which is NULL if there
 * was none. The entry is treated as untrusted. Returns ERR_NOTFOUND if it has
 * no recording, and ERR_INVAL if it has no tick. */
MUST_CHECK enum err pipeline_replay(const struct pipeline_policy *policy,
    struct value entry, struct arena *arena, struct pipeline_replay_result *ret,
    struct diag *diag);

/* An agent's local breaker */

/* The evaluation of a circuit that an agent opens only for itself. The policy
 * receives the same kind of input as on a controller, built from this agent's
 * calls. */
struct pipeline_local {
	struct str key;
	struct value spec;
	struct str zone; /* The zone being decided; "" = all. */
	struct breaker breaker; /* The agent's breaker, which is closed. */
	/* Set by pipeline_local_read(): the calls since the breaker closed, and
	 * the input. `requests` is 0 if it is too early to evaluate. */
	uint64_t requests, errors;
	struct value input;
	/* Set by pipeline_local_evaluate(). */
	enum policy_outcome outcome;
	bool open; /* Valid with POLICY_DEFINED. */
	double admit; /* The share of calls that the policy admits. */
	const char *cause; /* With `open`: the metric, its value and the threshold. */
	enum pipeline_failure failure;
	const char *text; /* Describes the failure, or "". */
};
/* Computes a circuit's settings from the bundle (`policy` may be NULL) and the
 * spec. Invalid spec settings are ignored. */
void pipeline_breaker_settings(const struct pipeline_policy *policy,
    struct str key, struct value spec, struct breaker_settings *ret);
/* Computes a target's settings, like pipeline_breaker_settings(). */
void pipeline_scale_settings(const struct pipeline_policy *policy,
    struct str key, struct value spec, struct scale_settings *ret);
/* Returns true if the policy has any rule for circuits. */
bool pipeline_policy_has_circuits(const struct pipeline_policy *policy);
/* Builds the input from the agent's calls in the tick's window store. The input
 * is allocated in `arena` and borrows from `local`. */
void pipeline_local_read(const struct pipeline_tick *tick,
    struct pipeline_local *local, const struct breaker_settings *settings,
    struct arena *arena);
/* Evaluates the policy on that input. It does not use the window store, so it
 * may run on another thread. */
void pipeline_local_evaluate(const struct pipeline_tick *tick,
    struct pipeline_local *local, struct arena *arena);
/* Returns true if `policy` (NULL for the built-in one) rejects all calls, given a window
 * of `local->errors` calls that all failed. Sets the input and the verdict in `local`.
 * The evaluation has so little fuel that it may run on an event loop. */
bool pipeline_local_allows_trip(const struct pipeline_policy *policy,
    struct pipeline_local *local, const struct breaker_settings *settings,
    int64_t now_ns, struct arena *arena);

/* Returns true if an agent may limit the circuit's calls in flight: its strategy is adaptive,
 * and the policy would open it if all calls failed. */
bool pipeline_local_allows_limit(const struct pipeline_policy *policy,
    const struct row_circuit *row, const struct breaker_settings *settings, int64_t now_ns);

/* Policy tests */

enum { PIPELINE_SERIES_MAX = 10000 }; /* Ticks in one series. */

/* Implements regent.pipeline(target, series), which runs a policy and the
 * guards over test inputs, tick by tick.
 *
 * `target` is a spec with optional extra keys: "key"
 * (REGION/NAMESPACE/KIND/NAME) if settings depend on it, "desired" for the
 * initial count, and "entry" for another package than the tester's. `series` is
 * an array of {"time", "input"}; the time is RFC 3339 or nanoseconds. Omitted
 * input fields get healthy defaults: current_replicas is the last desired count
 * (null means not observed), the window has enough samples and coverage, and
 * time, history and the parts of the key are filled in. Each tick returns
 * {"proposed", "desired", "trace"}.
 *
 * With "kind": "circuit", each tick returns:
 *
 *   proposed    whether the policy wants it open; null without a verdict
 *   state       "closed", "open" or "half_open" after the tick
 *   held        why it did not open: "evidence", "quorum", "failed" or
 *               "no_help"; otherwise absent
 *   reason      the reason for a change or a failure; otherwise absent
 *   opens       the number of openings
 *   open_until  present while open
 *   permits     probes that the fleet may send, while probing
 *   share       percentage admitted, while shedding load
 *   settings    the client settings, if they changed
 *   trace       the trace lines
 *
 * A circuit's step may also have "agents", {NAME: {"requests", "errors",
 * "slow", "rejected"}}: each agent's calls in the window, on which it votes.
 * Their sums are the default metrics and samples. Without it, one agent made
 * all calls. "probes", {"ok", "failed"}, gives the outcomes of calls admitted
 * while half-open since the previous tick; by default they follow the metrics.
 * With `scope: zone`, the circuit is that of the input's zone.
 *
 * The policy sees the test's data and data.regent, including `with`
 * replacements. Replacements of rules do not apply. */
struct pipeline_tester;
/* Creates a tester that holds a reference to `policy`. `scaling` and `circuit`
 * are the entry points, such as "data.scaling". The tester is immutable and can
 * be shared by threads. Compile errors are added to `errors`. */
MUST_CHECK enum err pipeline_tester_new(struct rego_policy *policy,
    const char *scaling, const char *circuit, struct pipeline_tester **ret,
    struct rego_errors *errors);

/* Frees a tester; `tester` may be NULL. */
void pipeline_tester_free(struct pipeline_tester *tester);
/* Returns the host functions for rego_eval. The policy must have been compiled
 * with rego_options.host. */
const struct rego_host *
pipeline_tester_host(const struct pipeline_tester *tester);
/* Creates the policy for one builtin call, with the data that the test sees.
 * `target` and `circuit` are specs as in regent.pipeline, or undefined. The
 * caller frees the policy before the call returns. Returns ERR_INVAL for a bad
 * entry point or bad settings, and ERR_REFUSED if no rule can decide. */
MUST_CHECK enum err pipeline_tester_policy(const struct pipeline_tester *tester,
    const struct rego_host_call *call, struct value target,
    struct value circuit, struct pipeline_policy **ret, struct diag *diag);

/* Returns the key under which a target's traffic is reported:
 * REGION/NAMESPACE/service/SERVICE in `arena` if `service` is set, and
 * otherwise `key`. */
struct str pipeline_metric_key(struct arena *arena, struct str key,
    struct str service);

/* Determines the metrics and agents that the row's object needs. The result
 * borrows from `arena` and the row. Returns false if the row's key is invalid. */
bool pipeline_subscription(const struct pipeline_policy *policy,
    enum row_object kind, struct value row, struct arena *arena,
    struct window_watch *ret);
/* Does the same for a cluster, where scraped calls count only from the target's actuator.
 * A simulation has none. */
bool pipeline_live_subscription(const struct pipeline_policy *policy, enum row_object kind,
    struct value row, struct arena *arena, struct window_watch *ret);
