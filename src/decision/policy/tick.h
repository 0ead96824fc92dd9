/* The inputs and the result of one tick, for targets and circuits alike. */
#pragma once

#include "decision/budget/claim.h"
#include "decision/policy/policy.h"

struct pipeline_shadow;

/* The tick schedule */

enum {
	TICK_LATE_S = 2, /* A tick is evaluated this long after its time. */
	TICK_MISSED_S = 30, /* Older missed ticks are skipped. */
	TICK_SCALE_S = 10, /* Default scaling interval. */
	TICK_CIRCUIT_S = 1, /* Default circuit interval. */
};

/* Finds the next tick after `last_ns`. Ticks are multiples of `period_ns` since
 * the epoch, and are ready TICK_LATE_S after their time. With `last_ns` 0
 * it returns the newest tick. Ticks missed by more than TICK_MISSED_S are
 * skipped. Returns false if no tick is ready at `now_ns`. */
bool tick_next(int64_t period_ns, int64_t last_ns, int64_t now_ns, int64_t *ret_tick_ns);

/* Evaluating one tick */

/* The name of the metric, or query, that gives calls per second. */
#define TICK_QUERY_RATE "request_rate"
#define TICK_QUERY_RATE_BEFORE TICK_QUERY_RATE " a minute before"
/* Among a target's query results, an object for each query with those of these members that apply:
 *
 *   lag_s          The result describes this many seconds before the tick.
 *   gauge_lag_s    Its most outdated selector without a range is this old.
 *   omits_series   Some series were too late to be included.
 *   warning        The server's text, if one of its stores did not answer.
 *   selectors      With further members, see query_sources_check().
 *   probe_failed   The time of its samples could not be read.
 *   mostly_streams The rate has more streams than other calls, and the spec does not name them.
 *   if_empty       The result was empty, and is the value of `if_empty`. */
#define TICK_QUERY_QUALITY "quality of the results"
/* Among a target's query results, the number of instances that its histogram's rate covers. */
#define TICK_QUERY_COVERED "covered instances"
/* Among a target's query results while its calls fail or are slow, its histogram's calls by
 * instance, as a value of replica_summary_to_value(). */
#define TICK_QUERY_REPLICAS "calls by replica"
/* In a backtest's query results, the recorded values of the target's samples. */
#define TICK_QUERY_SAMPLED "latest samples"
/* Likewise, those of the custom gauges that agents have reported. */
#define TICK_QUERY_GAUGES "reported gauges"

struct budget_source { /* See budget/canary.h. All zeros is the target's own policy. */
	bool is_other_version;
	const struct policy *policy; /* NULL if that version has no bundle. */
	/* An array of the memberships (api/row/membership.def) that the version has given, for a
	 * caller that does not have its policy. Otherwise it is undefined. */
	struct value memberships;
};

/* Returns the memberships of `claim` as an array for struct budget_source, in `arena`. */
struct value budget_memberships_value(struct arena *arena, const struct budget_claim *claim);

/* The inputs that all objects of a namespace share at one tick. Create it with
 * tick_init(). All pointers are borrowed. */
struct tick {
	int64_t tick_ns; /* The nominal time, a multiple of the period. */
	int64_t period_ns;
	/* No scale-in happens and no circuit opens until the windows are complete. */
	const struct window_store *windows;
	struct policy_active active;
	/* In a canary, `active` is the candidate, and the budgets are those of this version. */
	struct budget_source budgets;
	/* Set by pipeline_tick_circuits(): all circuit rows by key, and the
	 * circuits that were open in the last hour by protected service.
	 * Undefined if circuits are unknown. */
	struct value circuits, by_service;
	/* Prometheus results as of the tick: {target key: {name: number, null if
	 * empty, or an error message}}, one error message for all targets, or
	 * undefined without queries. TICK_QUERY_RATE_BEFORE, which is
	 * not a valid query name, holds the request rate of a minute earlier. */
	struct value queried;
	const atomic_bool *cancel; /* Setting it stops evaluations; may be NULL. */
	/* An optional arena that is reused for each object. */
	struct arena *scratch;
	uint64_t *fuel_used; /* Accumulates the fuel spent; may be NULL. */
	uint64_t *layer_fuel; /* Accumulates the part of it for each level's layer; may be NULL. */
	struct rule_memo rule_memo;
	uint64_t fuel; /* Limit per evaluation; 0 = POLICY_FUEL. */
	unsigned cluster_format; /* Limits the call settings of a policy; 0 = no limit. */
	unsigned ignored_rules; /* The RULE_BIT() of each kind that a stress test leaves out. */
	/* How often the result has a `reason` for an object that a custom resource owns; 0 = never.
	 * It costs another evaluation of the policy. */
	int64_t reason_period_ns;
	/* The error of a built-in function keeps a ceiling's last number, but is not listed as a
	 * failure. Admission finds it itself, whether or not a tick has stored that number. */
	bool omits_builtin_failures;
	bool explain; /* Compute the result's explanation. */
	struct pipeline_shadow *shadow; /* The target's shadow evaluation, or NULL. */
	struct row_allowance allowance; /* Known if the target gets less than it claims. */
	bool store_baselines; /* Update the anomaly baselines, which simulations do not need. */
	bool learn; /* Forecasters learn from this tick, rather than only predict. */
	/* This is an event between ticks, and `tick_ns` is the current time. A trip can only open
	 * a circuit, and a surge can only add replicas. Any other result has no row. */
	bool is_event;
	/* input.forecast and input.capacity in a replay, or undefined. */
	struct value recorded_forecast, recorded_capacity;
};

/* Returns a tick with defaults for the other fields. `active` may be NULL. */
struct tick tick_init(const struct window_store *windows, int64_t tick_ns, int64_t period_ns,
    const struct policy_active *active);

/* The outcome of an evaluation. The names are also values of a metric label. */
enum tick_failure {
	TICK_OK,
	TICK_NOT_EVALUATED, /* The circuit is idle or not closed. */
	TICK_NO_POLICY,
	TICK_UNDEFINED,
	TICK_ERROR, /* The policy raised an error. */
	TICK_OUT_OF_FUEL, /* A fuel, memory or depth limit was exceeded. */
	TICK_CANCELLED,
	TICK_UNUSABLE, /* A string, a negative number, 1e300... */
	TICK_BAD_SPEC, /* The spec's settings are invalid. */
	TICK_BAD_MEMORY, /* The stored state has an unknown format. */
};

/* Returns the static label value for `failure`. */
const char *tick_failure_name(enum tick_failure failure);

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

struct platform_bounds { /* The platform's own limits on a size. All zeros is none. */
	uint32_t min;
	bool has_max;
	uint32_t max;
};

/* Returns true if the platform allows no replica, as for a fleet that is off at night. */
static inline bool
platform_is_switched_off(const struct platform_bounds *platform)
{
	return platform->has_max && platform->max == 0;
}

struct target_summary { /* The parts of a spec that the health model needs. */
	uint32_t min, max;
	uint32_t scheduled_min; /* 0 outside a period that has one. */
	struct platform_bounds platform;
	bool switched_off; /* Its own or its platform's maximum keeps it at zero replicas. */
	double slo_ms; /* 0 without an SLO. */
	int64_t changed_s; /* Unix time of the latest change by a user. */
	uint64_t hash; /* Of the spec without its labels, which each release may change. */
	uint64_t version; /* Changes with its spec, its override, and its bundles and documents. */
	unsigned ready_timeout_s;
	uint64_t activation; /* Of the bundle that decides for it. */
	bool enforcing;
	bool is_unscaled; /* A dependency that has only metrics: no size, policy or actuator. */
	bool namespace_assigned; /* As in the row. */
	bool self_tuning; /* The default policy sizes it by the forecast and its symptoms. */
	bool has_own_need; /* The bundle's `desired_replicas` has replaced the default's need. */
	bool states_capacity; /* It has `concurrency`, or a goal in `metrics`. */
	bool needs_metrics; /* Neither a schedule nor the policy alone sets its size. */
	bool overridden; /* By an operator, or paused in the spec. */
};

struct replacement_report { /* Both sentences are NULL unless one replica is broken. */
	const char *replica; /* Names it, and compares it with its peers. */
	const char *action; /* Says what Regent has done, or why it cannot replace the replica. */
	bool is_replacing; /* No person is needed. */
	bool is_replaced; /* It is gone, and only the metrics still show it. */
	bool has_failing; /* Some replica fails most of its calls, named or not. */
	bool has_suspect; /* A replica stands out, but is not named yet. */
};

struct tick_calls { /* A target's latest calls. A figure that is unknown is 0. */
	bool is_known;
	double rate; /* Ended and rejected calls per second. */
	double failed_share, slow_share; /* Slow calls are those beyond the SLO. */
	double latency_s; /* The mean time of a call, as its source measures it. */
	double work_s; /* That of a successful call without its wait in a proxy's queue. */
	double arrival_rate, least_demand; /* As in struct window_arrivals. */
	unsigned range_s, late_s; /* As in struct forecast_sample. */
	bool fails_at_proxy; /* Its counts show failures, which may be too new for the rest. */
	bool is_from_service; /* The service measures its own calls. */
};

struct tick_result {
	/* One row of a decide command (storage/state/decision_args.def), or undefined if
	 * nothing changed. A quiet row updates only guard state, status and
	 * baseline. */
	struct value row;
	bool memory_only;
	enum tick_failure failure;
	const char *text; /* Describes the failure, or "". */
	/* The remaining fields serve metrics and explanations. */
	bool is_managed; /* A custom resource owns the spec. */
	/* Why the size or the state has stayed since the decision at the revision `decided`, whose
	 * own reason may no longer hold. NULL unless it is due. */
	const char *reason;
	uint64_t decided;
	struct rule_results rules;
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
	bool has_ready_replica, has_unready_replica; /* Both are false if that is unknown. */
	enum symptom symptom; /* Of input.capacity. */
	struct tick_calls reading;
	bool piles_up; /* In a surge, the additional calls wait. */
	bool has_failed_trial; /* A symptom goes on, and a step has not helped. */
	struct replacement_report replacement;
	bool budget_unmet; /* The forecaster cannot meet the SLO's budget. */
	bool capped; /* One agent's report outweighed all others and was capped. */
	const char *guard; /* The guard or limit that changed the count, or "". */
	struct budget_claim claim;
	uint32_t without_budgets; /* The count if no budget limited it. */
	/* The evaluator sets these two after it has divided the budgets. They describe a budget
	 * that the target overdraws, and one whose members give different maximums, or are NULL. */
	const char *overdraft, *budget_conflict;
	const char *budget_excess, *budget_holder; /* As budget_describe_use() sets them. */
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
	enum tick_transition {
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
	 * For a target: {reason, scheduled_min, scheduled_max, limit, limit_until}. Otherwise
	 * undefined. */
	struct value explanation;
};

/* Copies a result into `arena`, so that the original arena can be reused.
 * Without `whole_input`, the input keeps only what describes the load and the capacity. */
void tick_result_copy(struct tick_result *result, bool whole_input, struct arena *arena);

/* Returns the key under which a target's traffic is reported:
 * REGION/NAMESPACE/service/SERVICE in `arena` if `service` is set, and
 * otherwise `key`. */
struct str tick_metric_key(struct arena *arena, struct str key, struct str service);
