/* Regent's circuit breaker in the simulator, with the production window store,
 * pipeline and policy.
 *
 * Agents report each second after it ends. A tick is evaluated TICK_LATE_S
 * after its time, and its decision reaches the agents one by one, starting
 * DELIVERY_MS later. They enforce it like src/agent/breaker/admission.c, and
 * count each call as admitted when it begins. */
#include "decision/sim/internal.h"

#include "decision/breaker/limiter.h"
#include "decision/breaker/sampling.h"
#include "decision/breaker/trip.h"

enum {
	UPDATES_MAX = 8, /* Exceeds the updates that can be in flight. */
	DELIVERY_MS = 500, /* Delay to the first agent. */
	DELIVERY_SPREAD_MS = 1000, /* Additional delay to the last agent. */
	REPORT_MS = 250, /* Interval of a client's reports to its agent. */
	REPORT_FAILURE_MS = 25, /* The same, after a failure. */
	PROBES_MAX = 64, /* Per agent. */
	SERIES_MAX = 10000, /* Agents times instances, which bounds the memory. */
};

struct verdict {
	enum row_state state;
	uint64_t generation;
	uint64_t share; /* Admitted share; 0 = only probes. */
	const uint32_t *permits; /* Per agent; NULL = none. */
	const struct trip_schedule *schedules; /* Per agent; NULL = no confirmed outage. */
};

struct update { /* One published decision. */
	struct arena *arena; /* Owns the permits and `each`. */
	int64_t at_ms;
	struct verdict all;
	const struct verdict *each; /* Per instance, while `all` is closed. */
};

struct agent_breaker { /* One agent's state for an instance or the service. */
	uint64_t calls; /* Calls without a caller identity so far. */
	uint64_t generation;
	uint32_t probes; /* Admitted in this generation. */
	uint64_t results_max; /* Probe results that this generation may report. */
	struct probe_tally tally;
};

struct agent_trip { /* As in src/agent/breaker/local_trip.c. */
	struct trip trip;
	uint64_t probed_generation; /* The last one whose probe was admitted. */
	int64_t news_ms; /* When its news is sent, or 0. */
};

struct process { /* The state of a client library. */
	struct client_breaker breaker;
	uint32_t in_flight;
};

struct agent_limit { /* As in src/agent/breaker/concurrency.c. */
	struct limiter limiter;
	int64_t reported_ms;
	uint32_t enforced; /* 0 = no limit. */
};

struct regent {
	struct agent_limit *limits; /* Per agent. */
	struct breaker_settings settings;
	struct agent_trip *trips; /* Per agent. */
	struct process *processes;
	struct client_breaker_settings trip_settings;
	struct sim_ctx *loop;
	struct sim_object object;
	struct update updates[UPDATES_MAX]; /* Newest first. */
	uint64_t seed; /* For sampling callers. */
	bool has_circuit; /* From the start, or since a `trip` rule has first opened it. */
	bool is_observed; /* Decisions are not enforced. */
	unsigned opened;
	size_t n_instances; /* Instances with their own breaker. */
	struct agent_breaker agents[]; /* Per agent: each instance, then the service. */
};

/* Published decisions */

static struct verdict
verdict_read(const struct regent *r, struct arena *arena, struct value row)
{
	size_t n = (size_t)r->loop->scenario->agents;
	struct row_breaker_state state;
	struct value agents;
	struct verdict ret;
	uint32_t *each;
	struct trip_schedule *schedules;
	char name[SIM_NAME_SIZE];

	row_breaker_state_read(row, &state);
	ret = (struct verdict){ .generation = state.generation, .state = state.state };
	if (ret.state == ROW_HALF_OPEN)
		ret.share = circuit_share(value_to_double(state.permits.share));
	agents = state.permits.agents;
	if (agents.tag != VALUE_OBJECT || agents.len == 0)
		return ret;
	ret.permits = each = arena_zalloc(arena, n * sizeof(*each));
	for (size_t i = 0; i < n; i++) {
		struct value v = value_get(agents, value_string_c(agent_name(name, i)));

		each[i] = v.tag == VALUE_INT ? (uint32_t)v.i : 0;
	}
	if (state.state != ROW_OPEN)
		return ret;
	ret.schedules = schedules = arena_array(arena, n, sizeof(*schedules));
	for (size_t i = 0; i < n; i++)
		schedules[i] = trip_schedule_read(state.state, state.since, state.open_until,
		    &state.permits, str_from_c(agent_name(name, i)));
	return ret;
}

static void
push_update(struct regent *r, int64_t at_ms)
{
	struct update *update = &r->updates[0];
	struct arena *arena = r->updates[UPDATES_MAX - 1].arena;
	struct row_circuit row;
	struct verdict *each;
	char name[SIM_NAME_SIZE];

	row_circuit_read(r->object.driver.row, &row);
	memmove(update + 1, update, (UPDATES_MAX - 1) * sizeof(*update));
	arena_reset(arena);
	*update = (struct update){
		.arena = arena, .at_ms = at_ms, .all = verdict_read(r, arena, row.raw)
	};
	if (r->n_instances == 0 || update->all.state != ROW_CLOSED)
		return;
	update->each = each = arena_array(arena, r->n_instances, sizeof(*each));
	for (size_t i = 0; i < r->n_instances; i++) {
		each[i] = verdict_read(r, arena,
		    value_get(row.instances, value_string_c(instance_name(name, i))));
		each[i].generation += METRIC_INSTANCE_GEN_MIN;
	}
}

/* Returns the number of instances that have their own breaker. */
static size_t
count_instances(const struct sim_ctx *loop)
{
	struct row_circuit_spec first, second;

	row_circuit_spec_read(loop->options->circuit, &first);
	row_circuit_spec_read(loop->scenario->circuit, &second);
	return str_eq_c(first.each.len != 0 ? first.each : second.each, "instance") ?
	    (size_t)MIN(loop->scenario->instances, METRIC_ZONES_MAX) :
	    0;
}

/* A simulation of scaling alone must not be affected by the built-in circuit policy. */
static bool
starts_with_circuit(const struct sim_ctx *loop)
{
	return loop->options->policy == NULL || policy_has_verdict(loop->options->policy) ||
	    value_defined(loop->scenario->circuit) || value_defined(loop->options->circuit);
}

static void
apply_settings(struct regent *r)
{
	struct breaker_settings settings;
	struct row_circuit row;

	row_circuit_read(r->object.driver.row, &row);
	r->is_observed = row.spec.mode == ROW_OBSERVE || !r->has_circuit;
	policy_breaker_settings(r->loop->options->policy, row.key, row.spec.raw, &settings);
	r->settings = settings;
	if (!r->is_observed)
		r->trip_settings = pipeline_local_trip_settings(r->loop->options->policy,
		    (struct pipeline_local){ .key = row.key, .spec = row.spec.raw }, &settings,
		    SIM_BEGIN_S * NS_PER_S);
	for (size_t i = 0; i < (size_t)r->loop->scenario->agents; i++) {
		r->trips[i].trip.settings = r->trip_settings;
		r->trips[i].trip.may_trip = r->loop->scenario->traits.has_proxies &&
		    r->n_instances == 0;
	}
	if (settings.slow_ms != 0)
		r->loop->slow_ms = settings.slow_ms;
}

static void *
regent_begin(struct sim_ctx *loop)
{
	size_t n = (size_t)loop->scenario->agents;
	size_t n_instances = count_instances(loop);
	struct regent *r = mem_zalloc(sizeof(*r) + n * (n_instances + 1) * sizeof(r->agents[0]));

	r->loop = loop;
	r->trips = mem_calloc(n, sizeof(*r->trips));
	r->limits = mem_calloc(n, sizeof(*r->limits));
	r->processes = mem_calloc(n * (size_t)loop->scenario->processes, sizeof(*r->processes));
	r->n_instances = n_instances;
	sim_object_init(&r->object, loop, ROW_CIRCUIT, n_instances);
	r->seed = circuit_seed(str_from_c(r->object.key));
	r->has_circuit = starts_with_circuit(loop);
	apply_settings(r);
	for (size_t i = 0; i < UPDATES_MAX; i++)
		r->updates[i].arena = arena_new();
	for (size_t i = 0; i < UPDATES_MAX; i++)
		push_update(r, -DELIVERY_MS - DELIVERY_SPREAD_MS);
	return r;
}

static void
regent_end(void *rule)
{
	struct regent *r = rule;

	for (size_t i = 0; i < UPDATES_MAX; i++)
		arena_free(r->updates[i].arena);
	sim_object_fini(&r->object);
	for (size_t i = 0; i < (size_t)r->loop->scenario->agents; i++)
		trip_fini(&r->trips[i].trip);
	mem_free(r->trips);
	mem_free(r->processes);
	mem_free(r->limits);
	mem_free(r);
}

/* Agents */

/* Returns the newest decision that has reached the call's agent. */
static const struct update *
received_update(const struct regent *r, const struct call *call)
{
	int64_t since_ms = r->loop->now_ms - DELIVERY_MS -
	    (int64_t)(call->agent * DELIVERY_SPREAD_MS / r->loop->scenario->agents);
	size_t i = 0;

	while (i + 1 < UPDATES_MAX && r->updates[i].at_ms > since_ms)
		i++;
	return &r->updates[i];
}

static const struct verdict *
get_verdict(const struct regent *r, const struct call *call)
{
	const struct update *update = received_update(r, call);

	return update->each != NULL && call->instance < r->n_instances ?
	    &update->each[call->instance] :
	    &update->all;
}

static struct agent_breaker *
get_agent_breaker(struct regent *r, const struct verdict *verdict, const struct call *call)
{
	size_t part = verdict->generation >= METRIC_INSTANCE_GEN_MIN ? call->instance :
								       r->n_instances;
	struct agent_breaker *agent = &r->agents[call->agent * (r->n_instances + 1) + part];

	if (agent->generation != verdict->generation)
		*agent = (struct agent_breaker){ .calls = agent->calls,
			.generation = verdict->generation };
	return agent;
}

static int64_t
wall_ns(int64_t sim_ms)
{
	return SIM_BEGIN_S * NS_PER_S + sim_ms * NS_PER_MS;
}

/* Advances an agent's breaker, and returns true if it decides instead of `verdict`. */
static bool
advance_trip(struct regent *r, const struct verdict *verdict, size_t agent)
{
	const struct trip_schedule none = { 0 };

	trip_advance(&r->trips[agent].trip, &r->settings,
	    verdict->schedules != NULL ? &verdict->schedules[agent] : &none,
	    wall_ns(r->loop->now_ms));
	return verdict->schedules != NULL;
}

/* Returns true if the agent's breaker admits a call, which may be its probe. */
static bool
passes_trip(struct agent_trip *agent)
{
	const struct breaker *breaker = &agent->trip.breaker;

	if (breaker->state == ROW_CLOSED)
		return true;
	if (breaker->state == ROW_OPEN || agent->probed_generation == breaker->generation)
		return false;
	agent->probed_generation = breaker->generation;
	return true;
}

static bool
passes(struct regent *r, const struct verdict *verdict, const struct call *call)
{
	struct agent_breaker *agent = get_agent_breaker(r, verdict, call);
	struct str caller = { (const char *)&call->session, sizeof(call->session) };
	struct agent_trip *trip = &r->trips[call->agent];
	bool is_outage = advance_trip(r, verdict, call->agent);

	if (r->loop->scenario->traits.has_proxies && trip->trip.breaker.state != ROW_CLOSED)
		return passes_trip(trip);
	if (is_outage)
		return client_breaker_passes_outage(&r->processes[call->process].breaker,
			   r->loop->now_ms) ||
		    passes_trip(trip);
	if (verdict->state == ROW_CLOSED || r->is_observed)
		return true;
	if (verdict->share != 0)
		return (r->loop->scenario->anonymous != 0 ?
			       circuit_sample_by_sequence(agent->calls++) :
			       circuit_sample_by_caller(r->seed, caller)) < verdict->share;
	if (verdict->permits == NULL ||
	    agent->probes >= MIN(PROBES_MAX, verdict->permits[call->agent]))
		return false;
	agent->probes++;
	return true;
}

static bool
policy_allows_limit(void *ctx)
{
	const struct regent *r = ctx;
	struct row_circuit row;

	row_circuit_read(r->object.driver.row, &row);
	return !r->is_observed &&
	    pipeline_local_allows_limit(r->loop->options->policy, &row, &r->settings,
		wall_ns(r->loop->now_ms));
}

/* Passes the client's calls to the agent's limiter if a report is due. */
static struct agent_limit *
advance_limit(struct regent *r, const struct call *call)
{
	struct agent_limit *agent = &r->limits[call->agent];
	const struct verdict *all = &received_update(r, call)->all;
	bool is_open = r->trips[call->agent].trip.breaker.state != ROW_CLOSED ||
	    (all->state != ROW_CLOSED && all->share == 0);

	if (r->loop->now_ms - agent->reported_ms <
	    (agent->limiter.batch.failed != 0 ? REPORT_FAILURE_MS : REPORT_MS))
		return agent;
	agent->reported_ms = r->loop->now_ms;
	agent->enforced = limiter_enforce(&agent->limiter, is_open, policy_allows_limit, r,
	    wall_ns(r->loop->now_ms));
	return agent;
}

static struct report_series
get_series(const struct regent *r, const struct call *call)
{
	return reporter_series(r->object.reporter, call->agent, call->instance);
}

static void publish(struct regent *r, const struct tick_result *result, int64_t at_ms);

/* Passes a process's report to its agent. That sends news to the leader without waiting for the
 * end of the second, as agent/sync/waker.c does. */
static void
report_process(struct regent *r, const struct call *call, struct trip_calls calls)
{
	struct agent_trip *agent = &r->trips[call->agent];
	int64_t now_ms = r->loop->now_ms;
	struct tick_result result;

	calls.is_tripped = r->processes[call->process].breaker.is_open;
	trip_record(&agent->trip,
	    r->loop->scenario->traits.has_proxies ? TRIP_NO_PROCESS : call->process + 1U, &calls,
	    wall_ns(now_ms));
	if (agent->trip.has_news && agent->news_ms == 0)
		agent->news_ms = now_ms + TRIP_NEWS_DELAY_MS;
	if (!agent->trip.has_news || now_ms < agent->news_ms)
		return;
	agent->trip.has_news = false;
	agent->news_ms = 0;
	reporter_announce(r->object.reporter, call->agent,
	    &(struct metric_bucket){ .key = str_from_c(r->object.key),
		.start_s = wall_ns(now_ms) / NS_PER_S,
		.processes = trip_count_processes(&agent->trip, wall_ns(now_ms)) });
	if (sim_object_event(&r->object, now_ms, NULL, &result))
		publish(r, &result, now_ms);
}

static void
end_in_process(struct regent *r, const struct call *call, bool ok)
{
	struct process *process = &r->processes[call->process];
	int64_t now_ms = r->loop->now_ms;

	process->in_flight--;
	if (ok || call->answered) {
		client_breaker_success(&process->breaker);
		report_process(r, call, (struct trip_calls){ .ok = 1 });
		return;
	}
	if (!r->loop->scenario->traits.has_proxies)
		client_breaker_failure(&process->breaker, &r->trip_settings, now_ms);
	if (wall_ns(call->admitted_ms) < r->trips[call->agent].trip.breaker.since_ns)
		return;
	if (r->settings.strategy != ROW_THRESHOLD &&
	    limiter_explains(&r->limits[call->agent].limiter, (double)(now_ms - call->admitted_ms),
		wall_ns(now_ms)))
		report_process(r, call, (struct trip_calls){ .overloaded = 1 });
	else
		report_process(r, call, (struct trip_calls){ .failed = 1 });
}

static bool
regent_admits(void *rule, struct call *call)
{
	struct regent *r = rule;
	const struct verdict *verdict = get_verdict(r, call);
	const struct outcome rejection = {
		.rejected = true, .count = 1, .duration_ms = -1, .generation = verdict->generation
	};
	struct report_series to = get_series(r, call);
	struct agent_limit *limit = advance_limit(r, call);
	struct process *process = &r->processes[call->process];
	uint32_t places = limiter_divide(limit->enforced, (unsigned)r->loop->scenario->processes);
	bool fits = client_breaker_allows(&process->breaker, r->loop->now_ms) &&
	    (places == 0 || process->in_flight < places);
	bool admitted = fits && passes(r, verdict, call);

	call->generation = verdict->generation;
	call->instance_only = fits && verdict->generation >= METRIC_INSTANCE_GEN_MIN;
	process->in_flight += admitted;
	if (!r->loop->scenario->traits.hides_timeout)
		limiter_add_timeout(&limit->limiter, 1000 * r->loop->scenario->timeout_s,
		    wall_ns(r->loop->now_ms));
	limiter_add_started(&limit->limiter, admitted);
	limiter_add_rejected(&limit->limiter, !admitted && !call->instance_only);
	if (admitted) {
		client_breaker_begin_probe(&process->breaker, &r->trip_settings, r->loop->now_ms);
		buckets_add_admitted(to.buckets, to.key, call->generation, 1, to.now_s);
	} else {
		(void)buckets_add_outcome(to.buckets, to.key, &rejection, to.now_s);
		report_process(r, call, (struct trip_calls){ .rejected = 1 });
	}
	return admitted;
}

static void
regent_late(void *rule, const struct call *call)
{
	struct report_series to = get_series(rule, call);

	buckets_add_hung(to.buckets, to.key, call->generation, 1, true, to.now_s);
}

static void
regent_ended(void *rule, const struct call *call, bool ok)
{
	struct regent *r = rule;
	const struct verdict *verdict = get_verdict(r, call);
	const struct outcome outcome = { .error = !ok,
		.answered = call->answered,
		.slow = call->late,
		.count = 1,
		.duration_ms = (double)(r->loop->now_ms - call->admitted_ms),
		.generation = call->generation,
		.stale = call->generation != verdict->generation,
		.admission_counted = true,
		.hung = call->late };
	struct report_series to = get_series(r, call);
	uint32_t permits = verdict->permits == NULL ? 0 : verdict->permits[call->agent];
	struct agent_limit *limit = advance_limit(r, call);
	int64_t now_ns = wall_ns(r->loop->now_ms);
	struct agent_breaker *agent;

	(void)buckets_add_outcome(to.buckets, to.key, &outcome, to.now_s);
	if (call->answered)
		limiter_add_answered(&limit->limiter, 1, outcome.duration_ms, now_ns);
	else
		limiter_add_ended(&limit->limiter, 1, ok, outcome.duration_ms, now_ns);
	if (verdict->state != ROW_CLOSED && !outcome.stale && !r->is_observed) {
		/* A slow probe that succeeds counts as a success. */
		agent = get_agent_breaker(r, verdict, call);
		agent->tally.ended++;
		agent->tally.failed += !ok;
		agent->results_max = permits != 0 ? permits : UINT64_MAX;
	}
	end_in_process(r, call, ok);
}

/* Sends the reports of the second that began at `start_s`. */
static void
send_reports(struct regent *r, int64_t start_s)
{
	size_t each = r->n_instances + 1;

	for (size_t i = 0; i < (size_t)r->loop->scenario->agents * each; i++) {
		struct agent_breaker *agent = &r->agents[i];
		struct report_series to = reporter_series(r->object.reporter, i / each, i % each);
		const struct trip *trip = &r->trips[i / each].trip;
		uint64_t ok, failed;

		if (i % each == r->n_instances)
			buckets_set_processes(to.buckets, to.key,
			    trip_count_processes(trip, wall_ns(r->loop->now_ms)), start_s);
		if (probe_tally_take(&agent->tally, agent->results_max, &ok, &failed))
			buckets_add_probes(to.buckets, to.key, agent->generation, ok, failed,
			    start_s);
	}
	reporter_send(r->object.reporter, start_s);
}

/* The controller */

static const char *
describe_state(const struct regent *r)
{
	const struct verdict *all = &r->updates[0].all;
	struct arena *arena = r->object.tick_arena;
	struct row_circuit row;
	const char *detail = "";

	row_circuit_read(r->object.driver.row, &row);
	if (all->share != 0)
		detail = arena_printf(arena, " %.1f%%",
		    (double)all->share * 100 / (double)CIRCUIT_ALL);
	else if (all->permits != NULL)
		detail = arena_printf(arena, " %llu permits",
		    (unsigned long long)row.permits.total);
	if (r->limits[0].enforced != 0)
		detail = arena_printf(arena, "%s, limit %u (base latency %.0f ms)", detail,
		    r->limits[0].enforced, r->limits[0].limiter.base_ms);
	return arena_printf(arena, "%s%s: " STR_FMT, row_enum_name(ROW_ENUM_state, (int)all->state),
	    detail, STR_ARG(row.reason));
}

static struct value
state_value(const struct verdict *verdict)
{
	return value_string_c(row_enum_name(ROW_ENUM_state, (int)verdict->state));
}

/* Reports the state changes of the newest decision. Instance states are
 * irrelevant while the service's circuit is not closed. */
static void
report_transitions(const struct regent *r, int64_t at_s)
{
	const struct update *previous = &r->updates[1], *current = &r->updates[0];
	char name[SIM_NAME_SIZE];

	if (r->loop->options->decided == NULL)
		return;
	sim_object_notify(&r->object, at_s, "circuit", state_value(&previous->all),
	    state_value(&current->all));
	for (size_t i = 0; current->each != NULL && i < r->n_instances; i++)
		sim_object_notify(&r->object, at_s,
		    arena_printf(r->object.tick_arena, "circuit of %s", instance_name(name, i)),
		    previous->each == NULL ? value_string_c("closed") :
					     state_value(&previous->each[i]),
		    state_value(&current->each[i]));
}

static void
publish(struct regent *r, const struct tick_result *result, int64_t at_ms)
{
	r->opened += result->opened;
	if (value_defined(result->row) && !result->memory_only) {
		push_update(r, at_ms);
		report_transitions(r, at_ms / 1000);
	}
	r->loop->circuit = r->object.driver.row;
}

static bool
has_trip_rules(const struct regent *r)
{
	return (policy_rule_set(r->loop->options->policy)->kinds & RULE_BIT(RULE_TRIP)) != 0;
}

/* Adds the circuit, and returns true, if a rule would open it at this tick. An earlier circuit
 * would let a rule that never matches change the result. */
static bool
add_circuit_if_tripped(struct regent *r)
{
	struct tick_result result;

	pipeline_circuit(&r->object.tick, r->object.driver.row, r->object.tick_arena, &result);
	r->has_circuit = rule_results_winner(&result.rules) != NULL;
	if (r->has_circuit)
		apply_settings(r);
	return r->has_circuit;
}

static enum err
regent_second(void *rule, int64_t at_s, const char **ret_note, struct diag *diag)
{
	struct regent *r = rule;
	struct tick_result result;

	if ((size_t)r->loop->scenario->agents * r->n_instances > SERIES_MAX)
		return err_set(diag, ERR_LIMIT,
		    "with `each: instance`, agents times instances must be at most %d", SERIES_MAX);
	if (at_s > 0)
		send_reports(r, SIM_BEGIN_S + at_s - 1);
	if (at_s <= TICK_LATE_S || (!r->has_circuit && !has_trip_rules(r)))
		return OK;
	if (!sim_object_begin_tick(&r->object, at_s))
		return OK;
	if (!r->has_circuit && !add_circuit_if_tripped(r))
		return OK;
	if (sim_object_tick(&r->object, NULL, &result, diag) != OK)
		return ERR_EVAL;
	publish(r, &result, at_s * 1000);
	if (r->loop->options->second != NULL)
		*ret_note = describe_state(r);
	return OK;
}

static unsigned
regent_opened(void *rule)
{
	return ((struct regent *)rule)->opened;
}

const struct sim_breaker rule_regent = { "regent", regent_begin, regent_end, regent_admits,
	regent_late, regent_ended, regent_second, regent_opened };
