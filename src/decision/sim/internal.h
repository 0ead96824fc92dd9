/* Internal interfaces of the simulator. A run is single-threaded. */
#pragma once

#include <math.h>

#include "decision/driver/driver.h"
#include "decision/sim/sim.h"
#include "metrics/window/metric_buckets.h"

enum {
	SIM_BEGIN_S = 1700000040, /* The epoch time at which a run starts. */
	SIM_SESSIONS = 5000, /* Distinct callers. */
	SIM_SLOT_MS = 10, /* Time resolution of events. */
	/* The limits of a scenario in which each call is an event. */
	CALL_MODEL_LOAD_MAX = 100000,
	CALL_MODEL_TIME_MAX_S = 60,
	WORKER_MODEL_TRIES_MAX = 4,
	SIM_DELAY_MAX_S = 600, /* Of actuation_delay and cpu_query_delay. */
};

struct reporter;

struct call {
	uint32_t id;
	uint32_t session; /* Identifies the caller. */
	uint32_t first_s; /* Time of the first attempt. */
	int64_t admitted_ms; /* When this attempt was admitted. */
	/* Set by the breaker: the generation and the second of admission. */
	uint64_t generation;
	uint32_t age;
	uint16_t agent, instance;
	uint16_t process; /* Among those of all agents. */
	uint8_t tries;
	uint8_t job; /* 1 + the index of the event whose worker makes the call, or 0. */
	bool instance_only; /* Rejected for this instance only. */
	bool answered; /* The attempt fails with an answer, such as status 500. */
	bool late; /* The call has lasted longer than sim_ctx.slow_ms. */
};

struct sim_ctx {
	const struct sim_scenario *scenario;
	const struct sim_run_options *options;
	struct arena *arena; /* Lives as long as the run. */
	int64_t now_ms;
	int64_t slow_ms; /* The circuit's slow_call_duration, or else the scenario's slow_s. */
	struct rng rng; /* Randomness for the breaker. */
	double cpu; /* Utilization of the ready instances in the last second; negative = unknown. */
	bool is_silent; /* The target's agents sent no report for the last second. */
	struct value queried; /* Results of the target's queries by name, or undefined. */
	struct value circuit; /* The circuit's latest row, or undefined. */
	/* As in struct pipeline_observed. */
	struct str samples;
	int64_t samples_ns;
	struct cpu_load_report cpu_load;
	bool is_rolling;
	/* The target's victim, valid until the next tick, and the platform's answer. */
	struct str victim_name;
	struct victim_report victim;
	unsigned n_replacements;
};

/* The simulated service (service_model.c) */

struct service;

/* Creates a service with the scenario's initial instances. It borrows `scenario`. */
struct service *service_new(const struct sim_scenario *scenario);

/* Frees a service. */
void service_free(struct service *service);
/* Advances to `now_ms`: events start and end, and instances become ready. */
void service_advance(struct service *service, int64_t now_ms);
/* Chooses the call's instance by round robin, skipping `n_skipped` instances
 * that rejected it. */
void service_pick(const struct service *service, struct call *call, unsigned n_skipped);
/* Returns whether the call succeeds, and its duration in *ret_ms without any
 * timeout. */
bool service_serve(struct service *service, struct call *call, struct rng *rng, int64_t *ret_ms);
/* Sets the desired number of instances. */
void service_set_desired(struct service *service, unsigned replicas);
/* Returns the instances, which the service owns. */
const struct replica_set *service_replicas(const struct service *service);
/* Returns the share of the time since the previous call in which the ready
 * instances were working. */
double service_take_utilization(struct service *service);

/* Returns the capacity of the ready instances in calls per second. */
double service_capacity(const struct service *service);

/* Draws an exponentially distributed number with the mean 1. */
double sim_draw_exponential(struct rng *rng);
/* Draws a number that is about normally distributed, with the mean 0 and the variance 1. */
double sim_draw_normal(struct rng *rng);
/* Draws from a Poisson distribution, or from its normal approximation for a large mean. */
double sim_draw_poisson(struct rng *rng, double mean);
/* Returns the factor that an active event applies to the load at `at_s`. */
double event_load_factor(const struct sim_event *event, double at_s);
/* Returns the scenario's offered load at `at_s`, in calls per second. */
double scenario_load_at(const struct sim_scenario *scenario, double at_s);

/* Returns true if `at_s` is within the event, and within one of its pulses if it has any. */
static inline bool
event_is_active(const struct sim_event *event, double at_s)
{
	return at_s >= event->from_s && at_s < event->to_s &&
	    (event->pulse_s == 0 || fmod(at_s - event->from_s, event->every_s) < event->pulse_s);
}

/* The replicas of the worker model (worker_fleet.c) */

struct replica_group { /* Replicas that were created in the same second. */
	uint64_t id;
	unsigned n;
	uint64_t first_serial; /* Each replica has its own number, from 1. */
	int64_t created_s, ready_s;
	int64_t end_s; /* Of the drain, once they are removed. */
	/* The model sets each one's utilization in the last second, and its sum over time. */
	double cpu, cpu_s;
};

struct worker_fleet {
	const struct sim_scenario *scenario;
	int64_t now_s;
	VEC(struct replica_group) groups; /* Those that start or serve, oldest first. */
	VEC(struct replica_group) removed; /* Those that drain. */
	unsigned existing, ready, draining; /* `existing` includes the other two. */
	unsigned ordered; /* The size that the platform has been asked for. */
	bool is_rolling;
	uint64_t last_id, last_serial;
	uint64_t victim; /* The serial that a scale-in removes first, or 0. */
	VEC(uint64_t) victims; /* The removed ones, which leave gaps in their groups. */
	unsigned
	    requests[SIM_DELAY_MAX_S + 1]; /* Ring buffer of the sizes that are on their way. */
	size_t n_requests;
};

/* Initializes the scenario's initial instances, which are warm. It borrows `scenario`. */
void worker_fleet_init(struct worker_fleet *fleet, const struct sim_scenario *scenario);
/* Frees the groups. */
void worker_fleet_fini(struct worker_fleet *fleet);
/* Asks for `desired` replicas, and begins the next second, which is the scenario's `now_s`. */
void worker_fleet_advance(struct worker_fleet *fleet, unsigned desired, int64_t now_s);

struct replica_cursor { /* Zero-initialize it. */
	const struct replica_group *group;
	uint64_t serial;
	unsigned n_passed; /* Of that group. */
};
/* Moves to the next ready replica, from the oldest. Returns false after the last one. */
bool worker_fleet_next_ready(const struct worker_fleet *fleet, struct replica_cursor *cursor);
/* Returns the group of the ready replica `serial`, or NULL. */
const struct replica_group *worker_fleet_find(const struct worker_fleet *fleet, uint64_t serial);
/* Returns the serial of the `position`-th ready replica, from 1, or 0 if there are fewer. */
uint64_t worker_fleet_serial_at(const struct worker_fleet *fleet, unsigned position);
/* Makes the ready replica `name` the victim, or none. Returns an actuator's answer. */
struct victim_report worker_fleet_set_victim(struct worker_fleet *fleet, struct str name);

/* Returns 1 until the group is ready, and then a share that falls to 0 as it warms up. */
double worker_fleet_coldness(const struct worker_fleet *fleet, const struct replica_group *group);
/* Returns the speed of a ready group, as a share of that of warm replicas. */
double worker_fleet_speed(const struct worker_fleet *fleet, const struct replica_group *group);

/* The worker model (worker_model.c), its metrics (worker_metrics.c, worker_proxy.c, worker_cpu.c,
 * worker_counters.c, worker_replicas.c) and its loop (worker_run.c) */

struct measured_calls { /* Calls that end together, as the metrics count them. */
	double n, latency_s;
	bool failed;
};

struct worker_second {
	double calls, retries; /* Arrivals. */
	double good, failed, lost; /* Attempts, and the failed ones that were the last. */
	double
	    abandoned; /* The failed attempts whose clients have left a replica to work on them. */
	double wasted; /* Such attempts that have got a worker, in this second or earlier. */
	/* What a proxy's backend counts of an anonymous client's requests. They are in `measured`
	 * and `queued` too, but in none of the counts above. */
	double flood_arrived, flood_failed;
	double load, capacity; /* Calls per second. */
	double cpu; /* Mean utilization of the ready replicas; negative if it is not reported. */
	double traffic; /* The bytes that a ready replica has received, in requests. */
	double wait_s; /* For a call that joins the queue now. */
	double queued; /* The calls in that queue. */
	double queued_abandoned; /* The calls in front of those, whose clients have left. */
	double in_service; /* The calls that workers hold, or that are on the network. */
	double workers; /* The most calls of the first kind. */
	struct { /* The short waits that occur by chance, which the seconds do not resolve. */
		double calls; /* Their mean number, in all queues. */
		double share, mean_s; /* The calls that wait, and their mean wait. */
	} brief_wait;
	double service_s; /* The mean time of a call without its wait. */
	struct {
		struct broken_replica {
			uint64_t serial;
			double share; /* Of its calls, which it fails at once. */
		} replicas[SIM_SCENARIO_EVENTS_MAX];
		size_t n;
		double failed; /* Those calls of all of them in this second. */
	} broken;
	double swamped; /* The oldest replicas, which have a backlog of their own. */
	double no_metrics, scrape_delay_s; /* As in the scenario's events. */
	double busy_replicas, cpu_replicas; /* As in struct sim_second. */
	unsigned replicas, ready;
	struct worker_fleet *fleet; /* Valid until the next step, like `measured`. */
	const struct measured_calls *measured;
	size_t n_measured;
};

struct worker_model;

/* Creates a service with the scenario's initial instances. It borrows `scenario`. Models
 * with the same seed get the same arrivals, however they are scaled. */
struct worker_model *worker_model_new(const struct sim_scenario *scenario, uint64_t seed);
/* Frees a model. */
void worker_model_free(struct worker_model *model);
/* Resizes the service to `desired` replicas, and runs it for one second. */
struct worker_second worker_model_step(struct worker_model *model, unsigned desired);

struct worker_replicas;

/* Creates the calls by replica of `scenario`, which it borrows. */
struct worker_replicas *worker_replicas_new(const struct sim_scenario *scenario, uint64_t seed);
/* Frees them. */
void worker_replicas_free(struct worker_replicas *replicas);
/* Records the second that began at `at_s`, for the agent of `reporter` or for Prometheus. */
void worker_replicas_add(struct worker_replicas *replicas, int64_t at_s,
    const struct worker_second *second, struct reporter *reporter);
/* Returns the result of TICK_QUERY_REPLICAS for the range that ends at `end_s`, or undefined. It
 * discards what is older. */
struct value worker_replicas_query(struct worker_replicas *replicas, int64_t end_s, int64_t range_s,
    struct arena *arena);

struct worker_metrics;

/* Creates the monitoring of the scenario of `sim`, which it borrows. */
struct worker_metrics *worker_metrics_new(struct sim_ctx *sim);
/* Frees the monitoring. */
void worker_metrics_free(struct worker_metrics *metrics);
/* Records the second that began at `at_s`. Unless `reporter` is NULL, it also passes it to
 * Regent, through that reporter and the context's CPU and query results. */
void worker_metrics_add(struct worker_metrics *metrics, int64_t at_s,
    const struct worker_second *second, struct reporter *reporter);
/* Returns the signals after the last recorded second. */
struct sim_signals worker_metrics_signals(const struct worker_metrics *metrics);

struct proxy_gauges { /* A simulated proxy's calls in flight. Zero-initialize all but `rng`. */
	struct rng rng;
	double brief_wait; /* As a multiple of its mean. */
	double queued, active; /* Those that wait at the proxy, and the others. */
};

/* Returns true if the calls of the scenario wait at a proxy, and not in the replicas. */
bool scenario_has_proxy_queue(const struct sim_scenario *scenario);
/* Reads the gauges at the end of `second`. */
void proxy_gauges_read(struct proxy_gauges *gauges, const struct sim_scenario *scenario,
    const struct worker_second *second);
/* Returns what an agent reports of that reading, and of the second's counters. */
struct arrival_counts proxy_gauges_report(const struct proxy_gauges *gauges,
    const struct sim_scenario *scenario, const struct worker_second *second);

struct cpu_source;

/* Creates the source from which Regent reads the CPU in the scenario of `sim`, which it borrows. */
struct cpu_source *cpu_source_new(struct sim_ctx *sim);
/* Frees a source. */
void cpu_source_free(struct cpu_source *source);
/* Records the second that began at `at_s`, and passes it on through `reporter` or the context. */
void cpu_source_add(struct cpu_source *source, int64_t at_s, const struct worker_second *second,
    struct reporter *reporter);
/* Returns the result of the query cpu_avg, or undefined if the scenario has no such source. */
struct value cpu_source_query(const struct cpu_source *source, struct arena *arena);

struct counter_source;

/* Creates the agents that read the kernel's counters in the scenario of `sim`, which it borrows. */
struct counter_source *counter_source_new(struct sim_ctx *sim);
/* Frees a source. */
void counter_source_free(struct counter_source *source);
/* Records the second that began at `at_s`. It passes a load on through the context, and raises
 * the event of a surge through `reporter`. */
void counter_source_add(struct counter_source *source, int64_t at_s,
    const struct worker_second *second, struct reporter *reporter);

/* Implements sim_run_scenario() for a scenario with workers. */
[[nodiscard]] enum err worker_run(const struct sim_scenario *scenario,
    const struct sim_run_options *options, struct sim_run_result *ret, struct diag *diag);

/* The graph model (graph_model.c) and its loop (graph_run.c) */

enum { GRAPH_MODEL_CALLS_MAX = CALL_MODEL_LOAD_MAX }; /* In a second, over all services. */

struct graph_service {
	const struct sim_scenario *scenario;
	size_t index; /* Among the scenario's services. */
	unsigned desired; /* The loop sets it before each step. */
	struct worker_fleet fleet;
	struct graph_call *first,
	    *last; /* The queue. It may still have calls that have timed out. */
	unsigned queued, busy; /* The calls that wait, and those that have a worker. */

	/* The last second */
	unsigned calls; /* New calls of the service's own clients. */
	unsigned arrived, failed; /* All attempts, as its proxy counts them. */
	double busy_replicas; /* As in struct sim_second. */

	/* What the scenario's events make of that second */
	double load; /* The clients' ordinary calls per second. */
	double cached_work; /* The workers that their other calls keep busy. */
	double own_s, warm_s; /* The mean work of a call: as it is, and without cold replicas. */
	double fan_out, fails;
	bool is_silent;
};

struct graph_observer {
	/* An attempt has ended at the service. `service_s` is its time without the queue. */
	void (*ended)(void *ctx, const struct graph_service *service, bool ok, double latency_s,
	    double service_s);
	/* A client has the last outcome of its call. `latency_s` includes all attempts. */
	void (*answered)(void *ctx, const struct graph_service *service, bool ok, double latency_s);
	void *ctx;
};

struct graph_model;

/* Creates the services with their initial instances. It borrows `scenario`. Models with the same
 * seed get the same calls from their clients, however they are scaled. */
struct graph_model *graph_model_new(const struct sim_scenario *scenario, uint64_t seed,
    struct graph_observer observer);
/* Frees a model. */
void graph_model_free(struct graph_model *model);
/* Returns the service with the index `i`, which the model owns. */
struct graph_service *graph_model_service(struct graph_model *model, size_t i);
/* Runs the services for a second. Returns false, and cannot go on, above GRAPH_MODEL_CALLS_MAX. */
bool graph_model_step(struct graph_model *model);

/* Returns the key of the target of the service `name`, as a C string in `arena`. */
struct str sim_service_key(struct arena *arena, struct str name);

/* Implements sim_run_scenario() for a scenario with services. */
[[nodiscard]] enum err graph_run(const struct sim_scenario *scenario,
    const struct sim_run_options *options, struct sim_run_result *ret, struct diag *diag);

/* The load and the service of a trace run (trace_model.c) */

struct trace_load { /* Generates the offered load, step by step. */
	const struct sim_trace *trace;
	double scale; /* Requests per second for one unit of the trace. */
	uint64_t random;
	int64_t step;
	size_t row;
	double wander; /* Autocorrelated noise with variance 1. */
	/* The values of the latest step. */
	double offered; /* Requests per second. */
	double cpu_error; /* Factor by which the CPU measurement is off. */
};

/* Returns a generator that borrows `trace` and has generated the first step. */
struct trace_load trace_load_init(const struct sim_trace *trace,
    const struct sim_trace_options *options);
/* Generates the next step. The last step of the trace repeats. */
void trace_load_next(struct trace_load *load);

/* Returns a service that can carry `offered` requests per second. */
struct fluid_service trace_service_init(const struct sim_trace_options *options, double offered);

/* An autoscaler in a trace run. */
struct trace_scaler {
	/* Sets *ret_desired at the end of `step`. */
	enum err (*decide)(void *state, const struct fluid_step *step, unsigned *ret_desired,
	    struct diag *diag);
	void *state;
};

/* Regent in a trace run (trace_agent.c) */

struct trace_agent;

/* Creates an agent and a target with `replicas`. It borrows `options`. */
struct trace_agent *trace_agent_new(const struct sim_trace_options *options, unsigned replicas);
/* Frees an agent. */
void trace_agent_free(struct trace_agent *agent);
/* Reports a step and runs the ticks in it. It implements trace_scaler.decide. */
[[nodiscard]] enum err trace_agent_decide(void *agent, const struct fluid_step *step,
    unsigned *ret_desired, struct diag *diag);

/* Breakers and autoscalers */

/* A circuit breaker implementation. The callbacks `late`, `ended`, `second` and
 * `opened` may be NULL. */
struct sim_breaker {
	const char *name;
	void *(*begin)(struct sim_ctx *sim);
	void (*end)(void *rule);
	bool (*admits)(void *rule, struct call *call);
	/* Called when an admitted call exceeds slow_s, and when it ends. */
	void (*late)(void *rule, const struct call *call);
	void (*ended)(void *rule, const struct call *call, bool ok);
	/* Called at the start of second `at_s`. It may set *ret_note to a
	 * description of its state, which is valid until the next call. */
	enum err (*second)(void *rule, int64_t at_s, const char **ret_note, struct diag *diag);
	unsigned (*opened)(void *rule);
};

/* An autoscaler implementation. It observes calls and decides once per second. */
struct sim_scaler {
	const char *name;
	void *(*begin)(struct sim_ctx *sim);
	void (*end)(void *scaler);
	void (*denied)(void *scaler, const struct call *call); /* May be NULL. */
	void (*ended)(void *scaler, const struct call *call, bool ok);
	/* Updates *desired, given the current and the ready replicas. */
	enum err (*second)(void *scaler, int64_t at_s, unsigned replicas, unsigned ready,
	    unsigned *desired, struct diag *diag);
};

enum { SIM_REPLICAS_MAX = 100 }; /* The maximum size under every autoscaler. */

/* Returns the calls per second that an autoscaler aims at for each replica. */
double sim_target_rate(const struct sim_scenario *s);

/* Counts a change of the desired replicas in `result`, unless the counts are equal. */
void sim_count_change(struct sim_run_result *result, unsigned previous, unsigned desired);

/* Returns the reporter of the state that scaler_regent.begin() created. */
struct reporter *scaler_regent_reporter(void *scaler);

/* A simulated target or circuit (object_state.c) */

struct sim_object {
	struct sim_ctx *sim;
	struct driver driver;
	const char *key; /* In the simulation's arena. */
	struct reporter *reporter; /* Reports the object's calls. */
	struct tick tick; /* Refers to the policy and the reporter's windows. */
	struct arena *tick_arena; /* Reset for each tick. */
};
/* Returns the spec of the target or the circuit. The options take precedence over the scenario. */
struct value sim_object_spec(const struct sim_ctx *loop, enum row_object kind);

/* Initializes an object. Calls are reported separately for `n_instances` instances. */
void sim_object_init(struct sim_object *sim_object, struct sim_ctx *sim, enum row_object kind,
    size_t n_instances);

/* Frees the object's reporter and arenas. */
void sim_object_fini(struct sim_object *sim_object);
/* Returns true if the target and the circuit belong to the same service. */
bool sim_same_service(const struct sim_ctx *sim);
/* Starts the tick of second `at_s` and frees the previous tick's data. Returns
 * false while the controllers have no leader. */
bool sim_object_begin_tick(struct sim_object *sim_object, int64_t at_s);
/* Decides on an event at `at_ms`, if there is one and a leader. Returns true if that committed a
 * decision. A policy's failure is left to the next tick. */
bool sim_object_event(struct sim_object *sim_object, int64_t at_ms,
    const struct pipeline_observed *observed, struct tick_result *ret);
/* Returns ERR_EVAL if the policy or one of its packages has failed for the object `key`. A real
 * cluster would continue, but the policy's author needs to know. */
[[nodiscard]] enum err sim_check_result(const char *key, const struct tick_result *result,
    struct diag *diag);
/* Runs the object's tick like driver_tick(), and returns the verdict of sim_check_result(). */
[[nodiscard]] enum err sim_object_tick(struct sim_object *sim_object,
    const struct pipeline_observed *observed, struct tick_result *ret, struct diag *diag);
/* Passes a change to the `decided` callback, if there is one. */
void sim_object_notify(const struct sim_object *sim_object, int64_t at_s, const char *object,
    struct value previous, struct value current);

/* Simulated agent reports (agent_reports.c) */

/* Creates the scenario's agents, and a window store that subscribes to the
 * metrics of the object `row`. Calls are reported separately for `n_instances`
 * instances, which may be 0. The reporter borrows `sim`. */
struct reporter *reporter_new(struct sim_ctx *sim, enum row_object kind, struct value row,
    size_t n_instances);

/* Does the same for an array of targets. The caller sets the key of each report_series. */
struct reporter *reporter_new_for_targets(struct sim_ctx *sim, struct value rows);

/* Frees a reporter and its window store. */
void reporter_free(struct reporter *reporter);

/* Returns the key of the reporter's object. */
struct str reporter_object_key(const struct reporter *reporter);

/* Returns the window store, which the reporter owns. */
const struct window_store *reporter_windows(const struct reporter *reporter);

struct report_series { /* The arguments of the buckets_add functions. */
	struct buckets *buckets;
	struct str key;
	int64_t now_s;
};
/* Returns the series in which `agent` now counts its calls to `instance`. Any
 * instance that is not reported separately selects the object's own series. */
struct report_series reporter_series(const struct reporter *reporter, size_t agent,
    size_t instance);
/* Records the CPU utilization of the second that began at `start_s`. */
void reporter_load(struct reporter *reporter, double cpu, int64_t start_s);
/* Sends that utilization at once, from a further agent `id`, which reports nothing else. */
void reporter_replica_load(struct reporter *reporter, uint64_t id, double cpu, int64_t start_s);
/* Shuts that agent down cleanly. */
void reporter_replica_end(struct reporter *reporter, uint64_t id, int64_t start_s);
/* Sends every agent's report for the second that began at `start_s`. */
void reporter_send(struct reporter *reporter, int64_t start_s);
/* Sends one bucket of an agent at once. */
void reporter_announce(struct reporter *reporter, size_t agent, const struct metric_bucket *bucket);
/* Returns true if the windows have signaled an event since the last call. */
bool reporter_take_event(struct reporter *reporter);
enum { SIM_NAME_SIZE = 24 }; /* Bytes of an agent or instance name, with the NUL. */
/* Writes the id of agent `i` to `name` and returns it. */
const char *agent_name(char name[SIM_NAME_SIZE], size_t i);

/* Writes the name of instance `i` to `name` and returns it. */
const char *instance_name(char name[SIM_NAME_SIZE], size_t i);
