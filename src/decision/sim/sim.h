/* A closed-loop simulator of a service under load, with a circuit breaker and
 * an autoscaler.
 *
 * Clients on many hosts call a service with several instances. Each call first
 * passes a breaker. Admitted calls load the service, which responds, rejects
 * them, or wastes work on calls that have timed out. An autoscaler sets the
 * instance count from the reported metrics, and new instances serve after their
 * startup time. Regent's side is production code: the window store, the
 * pipeline and real policies. Models of other breakers and of the HPA serve as
 * baselines.
 *
 * A run is deterministic: it reads only the scenario, and uses only basic
 * arithmetic and comparisons, so a seed gives the same calls on every host.
 * Arrivals, service times and breaker decisions have separate random streams,
 * so all breakers face the same calls. Separate runs may execute on separate
 * threads.
 *
 * To try a change to the breaker or its policy, run this in the build directory
 * (tests/bench/bench_closed_loop.c lists all options):
 *
 *   make tests/bench/bench_closed_loop
 *   tests/bench/bench_closed_loop ../../policies \
 *       ../../tests/bench/scenarios/circuits.yaml --rule regent --seeds 5
 *
 * --only NAME selects one scenario, --rule google adds a baseline, and
 * --seconds prints each second of the first seed. For autoscaling:
 *
 *   tests/bench/bench_closed_loop ../../policies \
 *       ../../tests/bench/scenarios/scaling.yaml --scaling data.tracking \
 *       --data ../../tests/bench/closed_loop_data.json \
 *       --scaler regent --scaler hpa */
#pragma once

#include "decision/pipeline/pipeline.h"

/* Scenarios */

enum {
	SIM_FILE_MAX = 1 << 20, /* Bytes of a scenario file. */
	SIM_SCENARIOS_MAX = 1000, /* Per file. */
	SIM_SCENARIO_EVENTS_MAX = 16, /* Per scenario. */
	SIM_INSTANCES_MAX = 1000,
};

/* A change of load or a fault, from `from_s` to `to_s`. */
struct sim_event {
#define EVENT(name, unit, initial, min, max, help) double name;
#include "decision/sim/scenario.def"
};

struct sim_scenario {
	struct str name, about;
#define SCENARIO(name, unit, initial, min, max, help) double name;
#include "decision/sim/scenario.def"
	/* Specs of the circuit and the target, or undefined. */
	struct value circuit, target;
	struct sim_event events[SIM_SCENARIO_EVENTS_MAX];
	size_t n_events;
};

struct sim_scenarios {
	const struct sim_scenario *items; /* Sorted by name. */
	size_t n;
};

/* Parses {"all": {...}, "scenarios": {NAME: {...}}} from YAML or JSON into
 * `arena`. `all` gives defaults for every scenario. The keys are those of
 * scenario.def, `about` (a string), `events` (an array), and the specs
 * `circuit` and `target`. Returns ERR_INVAL with the offending key and line, or
 * ERR_LIMIT above SIM_FILE_MAX. */
MUST_CHECK enum err sim_scenarios_read(struct arena *arena, struct str text,
    const char *file, struct sim_scenarios *ret, struct diag *diag);
/* Parses one scenario, named "test", from an object with those keys. Returns
 * ERR_INVAL with the offending key. */
MUST_CHECK enum err sim_scenario_read(struct arena *arena, struct value v,
    struct sim_scenario *ret, struct diag *diag);

/* Breakers and autoscalers */

struct sim_breaker;
struct sim_scaler;

/* Returns the breaker implementation `name`, or NULL. */
const struct sim_breaker *sim_breaker_find(const char *name);

/* Returns the autoscaler implementation `name`, or NULL. */
const struct sim_scaler *sim_scaler_find(const char *name);
/* Returns the name of breaker `i`, or NULL after the last. */
const char *sim_breaker_name(size_t i);

/* Returns the name of autoscaler `i`, or NULL after the last. */
const char *sim_scaler_name(size_t i);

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
struct sim_hpa *sim_hpa_new(unsigned replicas, unsigned max,
    int64_t scale_down_stabilization_s);

/* Frees a model; `hpa` may be NULL. */
void sim_hpa_free(struct sim_hpa *hpa);
/* Returns the desired replicas for `rate` calls per second, with `target` calls
 * per second per replica. */
unsigned sim_hpa_decide(struct sim_hpa *hpa, int64_t now_s, unsigned replicas,
    double rate, double target);

/* Running a scenario */

struct sim_second { /* Counters of one second. */
	unsigned calls, retries; /* New calls, and retries. */
	unsigned denied, sent; /* Attempts. */
	unsigned good; /* Calls from this second that eventually succeeded. */
	unsigned failed; /* Attempts that failed in this second. */
	unsigned ready, replicas, desired; /* Instances. */
	double load, capacity; /* Calls per second; capacity of the ready instances. */
};

/* One admission decision or call outcome. */
struct sim_step {
	int64_t at_ms;
	unsigned agent, id; /* `id` identifies the attempt. */
	enum sim_step_kind {
		SIM_ADMITTED,
		SIM_REJECTED,
		SIM_SUCCEEDED,
		SIM_FAILED
	} kind;
	int64_t duration_ms;
};

/* A change of the target's size or of a circuit's state. */
struct sim_decision {
	int64_t at_s;
	const char *object; /* "target", "circuit" or "circuit of i-2". */
	struct value previous, current; /* Counts, or "closed", "open", "half_open". */
	struct str reason;
};

struct sim_run_options {
	const struct sim_breaker *breaker;
	const struct sim_scaler *scaler;
	uint64_t seed;
	/* The policy of the breaker and autoscaler named `regent`. `key` is the
	 * target's key (NULL = eu/loop/deployment/NAME); the circuit has the
	 * same namespace and name. The specs may be undefined, and the
	 * scenario's take precedence. */
	const struct pipeline_policy *policy;
	const char *key;
	struct value circuit, target;
	/* Optional. Called after the run for each second, with the breaker's
	 * note or "". */
	void (*second)(void *ctx, int64_t at_s,
	    const struct sim_second *second, const char *note);
	/* Optional. Called for each step, in order. */
	void (*step)(void *ctx, const struct sim_step *step);
	/* Optional. Called for each of Regent's decisions, which is valid only
	 * during the call. */
	void (*decided)(void *ctx, const struct sim_decision *decision);
	/* Optional. Called after each second; an error ends the run. */
	enum err (*check_limits)(void *ctx, const struct sim_second *second,
	    struct diag *diag);
	void *ctx;
	/* Passed to struct pipeline_tick. */
	const atomic_bool *cancel;
	uint64_t *fuel_used;
};

struct sim_run_result {
	/* Ratios over the calls made from from_s to to_s. */
	double good; /* Successful calls per achievable call. */
	double sent; /* Attempts that reached the service, per call. */
	double settled; /* `sent`, excluding the first settle_s. */
	/* Seconds from the end of the last event until 90% of calls succeed for
	 * three seconds, or until the end of the run. */
	double recovery_s;
	/* Totals of the whole run. */
	double overloaded_s; /* Seconds in which load exceeded capacity. */
	double attempted, denied; /* Calls made, and attempts rejected. */
	double replica_hours;
	unsigned changes; /* Changes of the desired count. */
	unsigned reversals; /* Changes that reversed the direction. */
	unsigned opened; /* Openings of the circuit. */
};

/* Runs the scenario. Returns ERR_EVAL if the policy fails, or the error of the
 * `check_limits` callback. */
MUST_CHECK enum err sim_run_scenario(const struct sim_scenario *scenario,
    const struct sim_run_options *options, struct sim_run_result *ret,
    struct diag *diag);

/* Reporting a run */

/* X(name, label, decimals, unit, scale, value): the statistics of the result
 * `r`. The displayed number is value * scale. */
#define SIM_STATS(X) \
	X("calls", "calls made", 0, "", 1, r->attempted) \
	X("good", "succeeded", 1, "%", 100, r->good) \
	X("denied", "rejected", 1, "%", 100, r->denied / MAX(r->attempted, 1)) \
	X("opened", "circuits opened", 0, "", 1, r->opened) \
	X("short_minutes", "minutes under capacity", 1, "", 1, \
	    r->overloaded_s / 60) \
	X("replica_hours", "replica-hours", 2, "", 1, r->replica_hours) \
	X("changes", "scaling changes", 0, "", 1, r->changes) \
	X("reversals", "direction reversals", 0, "", 1, r->reversals)

struct sim_report {
	struct arena *arena;
	VEC(struct sim_decision) decisions;
};
/* Appends a copy of `decision`, allocated in the report's arena. */
void sim_report_add(struct sim_report *report,
    const struct sim_decision *decision);
/* Returns {statistics..., "decisions": [{at_s, object, was, is, reason}]} in
 * the report's arena. */
struct value sim_report_value(const struct sim_report *report,
    const struct sim_run_result *result);

/* Returns pipeline_tester_host() extended with the regent.simulate(scenario)
 * builtin.
 *
 * The builtin runs the scenario under the tested policies with a fixed seed,
 * within the test's limits. The scenario's `target` and `circuit` accept
 * "entry", and `target` also "key", as in regent.pipeline. The result is that
 * of sim_report_value(), plus per-minute counters in "minutes". */
struct rego_host sim_tester_host(const struct pipeline_tester *tester);
