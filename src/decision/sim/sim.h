/* A closed-loop simulator of a service under load, with a circuit breaker and
 * an autoscaler.
 *
 * Clients on many hosts call a service with several instances. Each call first
 * passes a breaker. Admitted calls load the service, which responds, rejects
 * them, or wastes work on calls that have timed out. An autoscaler sets the
 * instance count from the reported metrics, and new instances serve after their
 * startup time. Regent's side is production code: the agent's metric buckets,
 * the report parser, the window store, the pipeline and real policies. Models of
 * other breakers and of the HPA serve as baselines.
 *
 * A run is deterministic: it reads only the scenario, and uses only basic
 * arithmetic and comparisons, so a seed gives the same calls on every host.
 * Arrivals, service times and breaker decisions have separate random streams,
 * so all breakers face the same calls. Separate runs may execute on separate
 * threads.
 *
 * To try a change to the breaker or its policy, run this in the build directory
 * (tests/bench/closed_loop/bench_closed_loop.c lists all options):
 *
 *   make tests/bench/closed_loop/bench_closed_loop
 *   tests/bench/closed_loop/bench_closed_loop ../../policies \
 *       ../../tests/bench/closed_loop/scenarios/circuits.yaml --rule regent --seeds 5
 *
 * --only NAME selects one scenario, --rule google adds a baseline, and
 * --seconds prints each second of the first seed. For autoscaling:
 *
 *   tests/bench/closed_loop/bench_closed_loop ../../policies \
 *       ../../tests/bench/closed_loop/scenarios/scaling.yaml --scaler regent --scaler hpa */
#pragma once

#include "decision/driver/service.h"
#include "decision/graph/call_graph.h"
#include "decision/pipeline/pipeline.h"

/* Scenarios */

enum {
	SIM_FILE_MAX = 1 << 20, /* Bytes of a scenario file. */
	SIM_SCENARIOS_MAX = 1000, /* Per file. */
	SIM_SCENARIO_EVENTS_MAX = 32, /* Per scenario. */
	SIM_INSTANCES_MAX = 1000,
	SIM_SERVICES_MAX = 32, /* Per scenario. */
};

/* A change of load or a fault, from `from_s` to `to_s`. */
struct sim_event {
#define EVENT_KEY(field, ...) double field;
#include "decision/sim/scenario.def"
};

struct sim_edge { /* The calls of one service to another. */
	size_t service; /* The callee's index among the scenario's services. */
	double ratio; /* Its mean number of calls for each call of the caller. */
};

struct sim_traits { /* Traits of the call model that only the harm search and tests set. */
	double remote_s; /* The mean time for which a call waits for something without a queue. */
	/* The standard deviation of the logarithm of a call's time outside the queue. At 1, the
	 * 99th percentile is ten times the median. */
	double variation;
	double drop_s; /* The wait after which a proxy drops a call from its queue; 0 = never. */
	bool has_proxies; /* The callers have no client library, and obey their agent's breaker. */
	bool hides_timeout; /* The agents do not know the callers' timeout. */
};

struct sim_scenario {
	struct str name, about;
#define SCENARIO_KEY(field, ...) double field;
#include "decision/sim/scenario.def"
	struct sim_traits traits;
	/* Specs of the circuit and the target, or undefined. */
	struct value circuit, target;
	struct sim_event events[SIM_SCENARIO_EVENTS_MAX];
	size_t n_events;
	/* The services of a call graph, sorted by name. Each is described like a scenario, and its
	 * name is also a C string. One without a target keeps its size. */
	const struct sim_scenario *services;
	size_t n_services;
	const struct sim_edge *calls; /* Of such a service. */
	size_t n_calls;
};

struct sim_scenarios {
	const struct sim_scenario *items; /* Sorted by name. */
	size_t n;
};

/* Parses {"all": {...}, "scenarios": {NAME: {...}}} from YAML or JSON into
 * `arena`. `all` gives defaults for every scenario. The keys are those of
 * scenario.def, `about` (a string), `events` (an array), `services` (an object), and the specs
 * `circuit` and `target`. Returns ERR_INVAL with the offending key and line, or
 * ERR_LIMIT above SIM_FILE_MAX. */
[[nodiscard]] enum err sim_scenarios_read(struct arena *arena, struct str text, const char *file,
    struct sim_scenarios *ret, struct diag *diag);
/* Parses one scenario, named "test", from an object with those keys. Returns
 * ERR_INVAL with the offending key. */
[[nodiscard]] enum err sim_scenario_read(struct arena *arena, struct value v,
    struct sim_scenario *ret, struct diag *diag);

/* Breakers and autoscalers */

struct sim_breaker;
struct sim_scaler;

/* Regent's own. tests/unit/decision/sim/baselines.h has others, for comparison. */
extern const struct sim_breaker rule_regent;
extern const struct sim_scaler scaler_regent;

/* The Kubernetes HPA */

/* A model of the HPA's default behavior with a per-replica request rate target
 * (type AverageValue). */
struct sim_hpa;

enum {
	SIM_HPA_S = 15, /* Sync period. */
	SIM_HPA_RATE_S = 30, /* Window of the mean request rate. */
};

/* Creates a model with the initial and maximum replicas and the scale-down
 * stabilization window. The caller frees it. */
struct sim_hpa *sim_hpa_new(unsigned replicas, unsigned max, int64_t scale_down_stabilization_s);

/* Frees a model; `hpa` may be NULL. */
void sim_hpa_free(struct sim_hpa *hpa);
/* Returns the desired replicas for `rate` calls per second, with `target` calls
 * per second per replica. */
unsigned sim_hpa_decide(struct sim_hpa *hpa, int64_t now_s, unsigned replicas, double rate,
    double target);

/* Running a scenario */

struct sim_second { /* Counters of one second. */
	unsigned calls, retries; /* New calls, and retries. */
	unsigned denied, sent; /* Attempts. */
	unsigned good; /* Calls from this second that eventually succeeded. */
	unsigned failed; /* Attempts that failed in this second. */
	/* In the worker model, `good` and this count calls in the second of their outcome. */
	unsigned lost; /* Calls whose last attempt failed. */
	unsigned slowest_ms; /* The longest attempt of the calls from this second. */
	unsigned ready, replicas, desired; /* Instances. */
	double load, capacity; /* Calls per second; capacity of the ready instances. */
	/* In the worker model, the replicas whose workers, and whose CPU, the work of this second's
	 * load would fill. Retries, and waits that no replica can shorten, are no work. */
	double busy_replicas, cpu_replicas;
};

/* One admission decision or call outcome. */
struct sim_step {
	int64_t at_ms;
	unsigned process, id; /* `id` identifies the attempt. */
	enum sim_step_kind { SIM_ADMITTED, SIM_REJECTED, SIM_SUCCEEDED, SIM_FAILED } kind;
	int64_t duration_ms;
};

/* A change of the target's size or of a circuit's state. */
struct sim_decision {
	int64_t at_s;
	const char *object; /* "target", "circuit", "circuit of i-2" or the name of a service. */
	struct value previous, current; /* Counts, or "closed", "open", "half_open". */
	struct str reason;
};

/* What a plain autoscaler reads from the worker model's metrics. Each is a total over
 * the replicas, and negative if it is unknown. */
struct sim_signals {
	size_t service; /* In a call graph, the index of the service. */
	double rate; /* Calls per second. */
	double in_service; /* Concurrent calls, by Little's law. */
	/* The newest count of them that Regent's sources allow: the proxy's own, or else Little's
	 * law on an agent's last report, or on the range of a scraped histogram. */
	double in_flight;
	double cpu;
};

struct sim_run_options {
	const struct sim_breaker *breaker;
	const struct sim_scaler *scaler;
	uint64_t seed;
	/* The policy of the breaker and autoscaler named `regent`. `key` is the
	 * target's key (NULL = eu/loop/deployment/NAME); the circuit has the
	 * same namespace and name. The specs may be undefined, and take
	 * precedence over the scenario's. */
	const struct policy *policy;
	const char *key;
	struct value circuit, target;
	/* Optional. Called for each second, in order, after its calls have ended
	 * and its decisions were passed on. `note` is the breaker's, or "". */
	void (*second)(void *ctx, int64_t at_s, const struct sim_second *second, const char *note);
	/* Optional. In a call graph, it is called for each service before `second`, which has the
	 * calls of all clients and the replicas of all targets. */
	void (*service_second)(void *ctx, int64_t at_s, size_t service,
	    const struct sim_second *second);
	/* Optional. Scales the worker model, or each target of a call graph, without a `scaler`:
	 * returns the desired replicas at the start of each second. */
	unsigned (*baseline)(void *ctx, int64_t at_s, const struct sim_signals *signals,
	    unsigned desired);
	/* Optional. Called for each step, in order. A call graph has only the last outcome of each
	 * client's call, whose `process` is the index of the service. */
	void (*step)(void *ctx, const struct sim_step *step);
	/* Optional. Called for each of Regent's decisions, which is valid only
	 * during the call. */
	void (*decided)(void *ctx, const struct sim_decision *decision);
	/* Optional. Called with the result of each tick of a target. `graph` is NULL outside a
	 * call graph. */
	void (*evaluated)(void *ctx, struct str key, int64_t tick_s,
	    const struct tick_result *result, const struct pipeline_observed *observed,
	    const struct call_graph *graph);
	void *ctx;
};

struct sim_run_result {
	/* Ratios over the calls made from from_s to to_s. */
	double good; /* Successful calls per achievable call. */
	double sent; /* Attempts that reached the service, per call. */
	double settled; /* `sent`, excluding the first settle_s. */
	double p50_latency_ms, p99_latency_ms; /* Of those attempts. */
	/* Seconds from the end of the last event until 90% of calls succeed for
	 * three seconds, or until the end of the run. */
	double recovery_s;
	/* Totals of the whole run. */
	double overloaded_s; /* Seconds in which load exceeded capacity. */
	double attempted, denied; /* Calls made, and attempts rejected. */
	double replica_hours;
	unsigned changes; /* Changes of the desired count. */
	unsigned reversals; /* Changes that reversed the direction. */
	int direction; /* Of the last change. */
	unsigned opened; /* Openings of the circuit. */
	unsigned replacements; /* Those that Regent has started for broken replicas. */
};

/* Runs the scenario. Returns ERR_EVAL if the policy fails, and ERR_LIMIT if the services of a call
 * graph multiply their calls beyond what can be simulated. */
[[nodiscard]] enum err sim_run_scenario(const struct sim_scenario *scenario,
    const struct sim_run_options *options, struct sim_run_result *ret, struct diag *diag);

/* Running a load trace
 *
 * Weeks of load are too many calls to simulate one by one, so a trace runs
 * through the fluid model of driver/service.h. Regent's side is the same as in
 * a scenario. */

enum {
	SIM_TRACE_FILE_MAX = 32 << 20, /* Bytes of a trace file. */
	SIM_TRACE_ROWS_MAX = 1000000,
	SIM_DAYS_MAX = 366, /* Duration of a trace. A scenario has the same limit. */
	SIM_TRACE_STEP_S = 5, /* Time resolution of the model. */
	SIM_TRACE_CAPACITY = 50, /* Requests per second of one replica. */
	SIM_TRACE_STARTUP_MAX_S = 3600,
};

struct sim_trace_row {
	double minute; /* Since the first row; strictly increasing. */
	double load; /* In any unit. */
};

struct sim_trace {
	const struct sim_trace_row *rows; /* At least two. */
	size_t n;
	double mean; /* Mean load of the rows; positive. */
	int64_t length_s; /* A whole number of minutes. */
};

/* Parses CSV with a column of times and one of loads into `arena`. Returns
 * ERR_INVAL or ERR_LIMIT with the offending line. */
[[nodiscard]] enum err sim_trace_read(struct arena *arena, struct str text, const char *file,
    struct sim_trace *ret, struct diag *diag);

enum sim_trace_scaler {
	SIM_TRACE_REGENT,
	SIM_TRACE_HPA, /* Its utilization target is tuned in hindsight. */
	SIM_TRACE_OPTIMAL, /* It knows the future load. */
	SIM_TRACE_SCALERS,
};

struct sim_trace_options {
	int64_t startup_s; /* Time until a new replica serves. */
	int64_t warm_up_s; /* Initial period that is not scored. */
	/* A minute violates the SLO if more than 1% of its requests take longer
	 * than `latency_ms` or are dropped. `budget` is the share of minutes
	 * that may. */
	int64_t latency_ms;
	double budget;
	uint64_t mean_replicas; /* Replicas that the mean load keeps fully busy. */
	uint64_t seed;
	const struct policy *policy; /* As in struct sim_run_options. */
	const char *key;
	/* Optional. Called for each step, in order. */
	void (*step)(void *ctx, const struct fluid_step *step);
	void *ctx;
};

struct sim_trace_result { /* Statistics of the scored period. */
	double replica_hours, reversals; /* Per day. */
	double violating; /* Share of the minutes. */
	double dropped; /* Share of the requests. */
	double p50_latency_ms, p99_latency_ms; /* Of the served requests. */
	double utilization; /* The HPA's tuned target; otherwise 0. */
};

/* Runs the trace under one autoscaler. Returns ERR_INVAL for an option that is
 * out of range, and ERR_EVAL if the policy fails. */
[[nodiscard]] enum err sim_trace_run(const struct sim_trace *trace, enum sim_trace_scaler scaler,
    const struct sim_trace_options *options, struct sim_trace_result *ret, struct diag *diag);

/* Reporting a run */

/* X(name, label, decimals, unit, scale, value): the statistics of the result
 * `r`. The displayed number is value * scale. */
#define SIM_STATS(X) \
	X("calls", "calls made", 0, "", 1, r->attempted) \
	X("good", "succeeded", 1, "%", 100, r->good) \
	X("denied", "rejected", 1, "%", 100, r->denied / MAX(r->attempted, 1)) \
	X("p50_latency_ms", "median latency", 0, " ms", 1, r->p50_latency_ms) \
	X("p99_latency_ms", "p99 latency", 0, " ms", 1, r->p99_latency_ms) \
	X("opened", "circuits opened", 0, "", 1, r->opened) \
	X("short_minutes", "minutes under capacity", 1, "", 1, r->overloaded_s / 60) \
	X("replica_hours", "replica-hours", 2, "", 1, r->replica_hours) \
	X("changes", "scaling changes", 0, "", 1, r->changes) \
	X("reversals", "direction reversals", 0, "", 1, r->reversals)

struct sim_report {
	struct arena *arena;
	VEC(struct sim_decision) decisions;
};
/* Appends a copy of `decision`, allocated in the report's arena. */
void sim_report_add(struct sim_report *report, const struct sim_decision *decision);
/* Returns {statistics..., "decisions": [{at_s, object, was, is, reason}]} in
 * the report's arena. */
struct value sim_report_value(const struct sim_report *report, const struct sim_run_result *result);
