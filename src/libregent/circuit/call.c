/* Enforces a circuit's call settings around a callback: a deadline, retries with
 * exponential backoff and full jitter, a sliding-window retry budget, and a
 * concurrency limit. Also runs the local breaker, and keeps metrics and state changes.
 * regent-client-protocol(7) specifies the behavior. */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <time.h>

#include "api/row/call_settings.h"
#include "base/backoff.h"
#include "libregent/circuit/client.h"

enum {
	LOCKS = 16,
	RETRY_AFTER_MAX_MS = 10000, /* A longer Retry-After ends the retries. */
	POLICY_TIMEOUT_US = 1000000,
};

#define SAME_BIT(name) ((int)REGENT_RESULT_##name == (int)RETRY_ON_##name)
static_assert(SAME_BIT(CONNECT_FAILURE) && SAME_BIT(ERROR) && SAME_BIT(TIMEOUT) &&
	SAME_BIT(GATEWAY_ERROR) && SAME_BIT(5XX) && SAME_BIT(OVERLOAD),
    "a failure is the bit of its retry condition");

/* -- Locking -- */

/* The locks are striped rather than per handle, so that fork() can hold them all. */
static struct {
	_Alignas(64) pthread_mutex_t mutex;
} locks[LOCKS];
static pthread_once_t locks_once = PTHREAD_ONCE_INIT;
static unsigned fork_depth;

static void
lock_all(void)
{
	for (size_t i = 0; i < LOCKS; i++)
		MUST(pthread_mutex_lock(&locks[i].mutex) == 0);
}

static void
unlock_all(void)
{
	for (size_t i = 0; i < LOCKS; i++)
		MUST(pthread_mutex_unlock(&locks[i].mutex) == 0);
}

static void
on_fork_child(void)
{
	fork_depth++;
	unlock_all();
}

static void
locks_init(void)
{
	for (size_t i = 0; i < LOCKS; i++)
		MUST(pthread_mutex_init(&locks[i].mutex, NULL) == 0);
	IGNORE_RESULT(pthread_atfork(lock_all, unlock_all, on_fork_child));
}

static pthread_mutex_t *
calls_mutex(const struct regent_circuit *circuit)
{
	return &locks[rng_mix((uintptr_t)circuit) % LOCKS].mutex;
}

/* Queues an event if the state has changed. */
static void
state_update(struct client_calls *calls)
{
	struct client_events *events = &calls->events;
	enum regent_circuit_state state = client_breaker_state(&calls->breaker);

	if (state == REGENT_CIRCUIT_CLOSED && calls->breaker.mode == REGENT_CIRCUIT_AUTO)
		state = calls->view.state;
	calls->metrics.state = state;
	calls->metrics.from_agent = calls->view.from_agent;
	if (state == events->states[events->n])
		return;
	if (events->fn == NULL)
		events->n = 0;
	else if (events->n < CLIENT_EVENTS_MAX)
		events->n++;
	else if (state == events->states[events->n - 1])
		events->n--;
	events->states[events->n] = state;
}

/* Locks the state of the calls, and updates it from the table. */
static struct client_calls *
calls_lock(struct regent_circuit *circuit)
{
	struct client_calls *calls = &circuit->calls;
	struct client_view view;

	IGNORE_RESULT(pthread_once(&locks_once, locks_init));
	MUST(pthread_mutex_lock(calls_mutex(circuit)) == 0);
	/* The calls of the parent's threads never end in a child. */
	if (calls->fork_depth != fork_depth) {
		calls->fork_depth = fork_depth;
		calls->metrics = (struct regent_circuit_metrics){ 0 };
		calls->budget = (struct retry_budget){ 0 };
		calls->events.is_delivering = false;
		calls->reported_tick = 0;
	}
	view = client_read_view(circuit);
	if (view.passive || memcmp(&view.breaker, &calls->view.breaker, sizeof(view.breaker)) != 0)
		calls->breaker = (struct client_breaker){ .mode = calls->breaker.mode };
	calls->view = view;
	state_update(calls);
	return calls;
}

/* Unlocks the state, and delivers its changes unless another thread is doing that. */
static void
calls_unlock(struct regent_circuit *circuit)
{
	struct client_events *events = &circuit->calls.events;

	state_update(&circuit->calls);
	while (events->n != 0 && !events->is_delivering) {
		const struct client_events copy = *events;

		memmove(events->states, events->states + 1, events->n-- * sizeof(*events->states));
		events->is_delivering = true;
		MUST(pthread_mutex_unlock(calls_mutex(circuit)) == 0);
		copy.fn(copy.arg, copy.states[0], copy.states[1]);
		MUST(pthread_mutex_lock(calls_mutex(circuit)) == 0);
		events->is_delivering = false;
	}
	MUST(pthread_mutex_unlock(calls_mutex(circuit)) == 0);
}

/* -- State and metrics -- */

CLIENT_EXPORT void
regent_circuit_force(struct regent_circuit *circuit, enum regent_circuit_mode mode)
{
	calls_lock(circuit)->breaker = (struct client_breaker){ .mode = mode };
	calls_unlock(circuit);
}

CLIENT_EXPORT void
regent_circuit_on_state_change(struct regent_circuit *circuit, regent_state_fn *fn, void *arg)
{
	struct client_calls *calls = calls_lock(circuit);

	calls->events = (struct client_events){ .fn = fn,
		.arg = arg,
		.is_delivering = calls->events.is_delivering,
		.states = { calls->metrics.state } };
	calls_unlock(circuit);
}

CLIENT_EXPORT void
regent_circuit_get_metrics(struct regent_circuit *circuit, struct regent_circuit_metrics *ret)
{
	*ret = calls_lock(circuit)->metrics;
	calls_unlock(circuit);
}

/* -- Settings -- */

static void
settings_parse(const char *json, struct client_calls *calls)
{
	struct arena *arena = arena_new();
	struct value v = VALUE_UNDEF;
	struct call_settings s = { 0 };

	/* This supplies the options and the budget for the code's default retries. */
	call_settings_read(value_nest(arena, STR("retries"), value_int(0)), &s);
	if (json[0] == '\0' || value_from_json(arena, str_from_c(json), NULL, &v, NULL) == OK) {
		call_settings_read(v, &s);
		calls->has_retries = v.tag == VALUE_OBJECT &&
		    value_object_get_c(v, "retries") != NULL;
		calls->settings = (struct regent_call_settings){ .timeout_ms = s.timeout_ms,
			.max_concurrency = s.max_concurrency,
			.max_retries = s.retries.max,
			.backoff_ms = s.retries.backoff_ms,
			.max_backoff_ms = s.retries.max_backoff_ms,
			.per_try_timeout_ms = s.retries.per_try_timeout_ms,
			.retry_on = s.retries.on,
			.budget_ratio = s.retry_budget.ratio,
			.budget_min_per_second = s.retry_budget.min_per_second };
	}
	arena_free(arena);
}

/* Updates the cached settings when the slot changes, and once a second, because a
 * slot's word can recur. The caller holds the lock. */
static void
settings_update(struct regent_circuit *circuit, int64_t now_ns)
{
	struct client_calls *calls = &circuit->calls;
	uint64_t word =
	    atomic_load(&circuit->table->slots[atomic_load(&circuit->location) >> 16].word);
	bool is_first = calls->settings_until_ns == 0;
	struct regent_circuit_status status;

	if (word == calls->slot_word && now_ns < calls->settings_until_ns)
		return;
	calls->slot_word = word;
	calls->settings_until_ns = now_ns + CLIENT_REFRESH_MS * NS_PER_MS;
	regent_circuit_get_status(circuit, &status);
	if (status.state != REGENT_CIRCUIT_UNKNOWN || status.agent_alive || is_first)
		settings_parse(status.settings, calls);
}

/* Tightens the settings by the agent's limit under overload. */
static void
apply_limit(const struct client_calls *calls, struct regent_call_settings *s)
{
	uint32_t limit = calls->view.limit;

	if (limit == 0 || calls->breaker.mode != REGENT_CIRCUIT_AUTO)
		return;
	s->max_concurrency = s->max_concurrency == 0 ? limit : MIN(s->max_concurrency, limit);
	s->max_retries = 0;
}

CLIENT_EXPORT void
regent_circuit_get_settings(struct regent_circuit *circuit, struct regent_call_settings *ret)
{
	int saved_errno = errno;
	const struct client_calls *calls = calls_lock(circuit);

	settings_update(circuit, clock_mono_ns());
	*ret = calls->settings;
	apply_limit(calls, ret);
	calls_unlock(circuit);
	errno = saved_errno;
}

/* -- Retry budget -- */

/* Returns the counters of the current second, after clearing those that have expired. */
static struct budget_second *
budget_advance(struct retry_budget *budget, int64_t now_ns)
{
	const int64_t n = (int64_t)ARRAY_LEN(budget->seconds), now_s = now_ns / NS_PER_S;

	for (budget->now_s = MAX(budget->now_s, now_s - n); budget->now_s < now_s;)
		budget->seconds[++budget->now_s % n] = (struct budget_second){ 0 };
	return &budget->seconds[budget->now_s % n];
}

void
retry_budget_deposit(struct retry_budget *budget, int64_t now_ns)
{
	budget_advance(budget, now_ns)->requests++;
}

bool
retry_budget_withdraw(struct retry_budget *budget, const struct regent_call_settings *s,
    int64_t now_ns)
{
	struct budget_second *current = budget_advance(budget, now_ns);
	double requests = 0, retries = 0;

	for (size_t i = 0; i < ARRAY_LEN(budget->seconds); i++) {
		requests += budget->seconds[i].requests;
		retries += budget->seconds[i].retries;
	}
	if (retries + 1 >
	    MAX(s->budget_ratio * requests, s->budget_min_per_second * BUDGET_WINDOW_S))
		return false;
	current->retries++;
	return true;
}

/* -- Calls -- */

struct guarded_call {
	struct regent_circuit *circuit;
	struct regent_call_options options;
	struct regent_call_settings settings;
	struct regent_attempt attempt;
	int64_t deadline_ns; /* From the settings, without the caller's own. */
	unsigned fork_depth;
	bool is_exception; /* The policy admitted it, although the local breaker is open. */
	struct guarded_call *outer; /* The call from whose attempt this one was made, or NULL. */
	/* The last nested call of this attempt. */
	unsigned nested_outcome;
	uint32_t nested_retry_after_ms;
};

static __thread struct guarded_call *running; /* The innermost attempt of this thread. */

static int64_t
breaker_now_ms(const struct regent_circuit *circuit)
{
	return circuit->clock != NULL ? circuit->clock(circuit->clock_arg) :
					clock_mono_ns() / NS_PER_MS;
}

static int64_t
deadline_after(int64_t now_ns, uint32_t timeout_ms)
{
	return timeout_ms == 0 ? INT64_MAX : now_ns + timeout_ms * NS_PER_MS;
}

/* Tells the agent how this process's calls go. The caller holds the lock. */
static void
report_process(struct regent_circuit *circuit, unsigned last_call)
{
	struct client_calls *calls = &circuit->calls;
	unsigned state = last_call | (calls->breaker.is_open ? RING_PROCESS_TRIPPED : 0);
	int64_t tick = client_now_ns() >> CIRCUIT_TICK_SHIFT;

	if (!calls->view.from_agent || calls->breaker.mode != REGENT_CIRCUIT_AUTO ||
	    (state == calls->reported_state && tick == calls->reported_tick))
		return;
	/* The processes of different containers often have the same PID. */
	if (calls->reported_tick == 0)
		calls->id = (uint16_t)rng_mix((uint64_t)clock_mono_ns());
	calls->reported_state = state;
	calls->reported_tick = tick;
	IGNORE_RESULT(client_push(circuit, process_key(calls->view.ticket, calls->id, state)));
}

/* Denies the call if the local breaker does. The caller holds the lock. */
static void
check_breaker(struct regent_circuit *circuit, int64_t now_ms,
    struct regent_circuit_decision *decision)
{
	const struct client_breaker *breaker = &circuit->calls.breaker;

	if (client_breaker_allows(breaker, now_ms))
		return;
	decision->state = client_breaker_state(breaker);
	decision->mode = breaker->mode;
	decision->retry_after_ms = breaker->is_open ? breaker->until_ms - now_ms : 0;
	client_deny(decision,
	    breaker->is_open ? "the local breaker is open" : "forced open by the application");
	report_process(circuit, RING_PROCESS_REJECTED);
}

/* Asks the local breaker, then the table, and then the policy for an exception. */
static bool
call_check(struct guarded_call *call, struct regent_circuit_decision *decision)
{
	const struct regent_call_options *o = &call->options;
	int64_t now_ms = breaker_now_ms(call->circuit);
	const struct client_calls *calls = calls_lock(call->circuit);
	const struct client_view view = calls->view;
	bool is_forced = calls->breaker.mode != REGENT_CIRCUIT_AUTO, is_tripped;
	bool passes_table = view.admits_all ||
	    (view.is_outage && client_breaker_passes_outage(&calls->breaker, now_ms));

	*decision = (struct regent_circuit_decision){ .allow = true };
	if (!is_forced && view.ticket != 0)
		*decision = (struct regent_circuit_decision){
			.allow = true, .state = view.state, .mode = view.mode, .ticket = view.ticket
		};
	check_breaker(call->circuit, now_ms, decision);
	calls_unlock(call->circuit);
	if (is_forced)
		return decision->allow;
	is_tripped = !decision->allow;
	if (!is_tripped && !passes_table) {
		IGNORE_RESULT(client_check(call->circuit, str_from(o->caller, o->caller_len),
		    decision));
		decision->ticket |= TICKET_OWN_BREAKER;
	}
	if (!decision->allow && o->request != NULL && view.from_agent)
		client_ask_policy(call->circuit, str_from_c(o->request), is_tripped,
		    POLICY_TIMEOUT_US, decision);
	call->is_exception = is_tripped && decision->allow;
	client_count_decision(call->circuit, decision);
	return decision->allow;
}

static void
apply_defaults(struct guarded_call *call, const struct client_calls *calls)
{
	const struct regent_call_defaults *defaults = &call->options.defaults;
	struct regent_call_settings *s = &call->settings;

	*s = calls->settings;
	if (s->timeout_ms == 0)
		s->timeout_ms = defaults->timeout_ms;
	if (s->max_concurrency == 0)
		s->max_concurrency = defaults->max_concurrency;
	if (!calls->has_retries)
		s->max_retries = defaults->retries;
}

/* Reads the settings, applies the concurrency limit to the decision of call_check(), and
 * counts the call. Returns REGENT_RESULT_OK, or why it is rejected. */
static enum regent_result
call_begin(struct guarded_call *call, struct regent_circuit_decision *decision)
{
	int64_t now_ns = clock_mono_ns(), now_ms = breaker_now_ms(call->circuit);
	struct client_calls *calls = calls_lock(call->circuit);
	enum regent_result result = REGENT_RESULT_OPEN;

	settings_update(call->circuit, now_ns);
	apply_defaults(call, calls);
	apply_limit(calls, &call->settings);
	call->fork_depth = calls->fork_depth;
	call->deadline_ns = deadline_after(now_ns, call->settings.timeout_ms);
	/* Another thread may have taken the local breaker's probe since the check. */
	if (decision->allow && !call->is_exception)
		check_breaker(call->circuit, now_ms, decision);
	if (decision->allow && call->settings.max_concurrency != 0 &&
	    calls->metrics.in_flight >= call->settings.max_concurrency) {
		client_deny(decision, "the concurrency limit is reached");
		result = REGENT_RESULT_LIMIT;
	} else if (decision->allow) {
		if (!call->is_exception)
			client_breaker_begin_probe(&calls->breaker, &calls->view.breaker, now_ms);
		calls->metrics.in_flight++;
		retry_budget_deposit(&calls->budget, now_ns);
		result = REGENT_RESULT_OK;
	}
	calls->metrics.rejected += result != REGENT_RESULT_OK;
	calls_unlock(call->circuit);
	return result;
}

static void
call_end(const struct guarded_call *call)
{
	struct client_calls *calls = calls_lock(call->circuit);

	calls->metrics.in_flight -= calls->fork_depth == call->fork_depth;
	calls_unlock(call->circuit);
}

/* Sets the attempt's instance, if the caller has supplied any. */
static void
choose_instance(struct guarded_call *call)
{
	const struct regent_call_options *o = &call->options;
	struct client_calls *calls;
	int64_t now_ms;

	if (o->n_instances == 0)
		return;
	now_ms = breaker_now_ms(call->circuit);
	calls = calls_lock(call->circuit);
	if (calls->instances == NULL)
		calls->instances = mem_zalloc(sizeof(*calls->instances));
	call->attempt.instance = client_instance_choose(calls->instances, o->instances,
	    o->n_instances, !calls->view.passive && calls->breaker.mode == REGENT_CIRCUIT_AUTO,
	    now_ms);
	calls_unlock(call->circuit);
}

/* Returns the report for a result. A rejection comes from another circuit. */
static unsigned
classify(enum regent_result result)
{
	if (result == REGENT_RESULT_CANCELED || result == REGENT_RESULT_OPEN ||
	    result == REGENT_RESULT_LIMIT)
		return REGENT_CALL_NEUTRAL;
	return result == REGENT_RESULT_OK    ? REGENT_CALL_OK :
	    result == REGENT_RESULT_OVERLOAD ? REGENT_CALL_OVERLOAD :
					       REGENT_CALL_FAILED;
}

static bool
is_failure(unsigned outcome)
{
	return outcome == REGENT_CALL_FAILED || outcome == REGENT_CALL_OVERLOAD;
}

/* Calls `fn`, and returns its result. Sets *ret_outcome to a value of enum regent_call. */
static enum regent_result
call_run(struct guarded_call *call, regent_attempt_fn *fn, void *arg, int64_t deadline_ns,
    unsigned *ret_outcome)
{
	enum regent_result result;

	call->attempt = (struct regent_attempt){ .number = call->attempt.number + 1,
		.deadline_ns = MIN(deadline_ns, call->options.deadline_ns) };
	call->nested_outcome = REGENT_CALL_OK;
	choose_instance(call);
	call->outer = running;
	running = call;
	result = fn(arg, &call->attempt);
	running = call->outer;
	*ret_outcome = classify(result);
	if (clock_mono_ns() >= deadline_ns) {
		*ret_outcome = REGENT_CALL_FAILED;
	} else if (result == REGENT_RESULT_OK && is_failure(call->nested_outcome)) {
		*ret_outcome = call->nested_outcome;
		call->attempt.retry_after_ms = call->nested_retry_after_ms;
	}
	return result;
}

static void
feed_breaker(struct client_breaker *breaker, const struct client_breaker_settings *settings,
    const struct guarded_call *call, bool failed, int64_t now_ms)
{
	if (failed)
		client_breaker_failure(breaker, settings, now_ms, call->attempt.retry_after_ms);
	else
		client_breaker_success(breaker);
}

/* Counts an outcome in this process. That of a nested call concerns only its instance. */
static void
call_record(const struct guarded_call *call, unsigned outcome, bool is_nested)
{
	/* A request for less load may concern only this caller's key. */
	bool is_evidence = outcome != REGENT_CALL_NEUTRAL &&
	    (outcome != REGENT_CALL_OVERLOAD || call->options.caller_len == 0);
	bool failed = is_failure(outcome);
	int64_t now_ms = breaker_now_ms(call->circuit);
	struct client_calls *calls = calls_lock(call->circuit);

	if (is_evidence && call->attempt.instance != NULL) {
		feed_breaker(client_instance_breaker(calls->instances, call->attempt.instance),
		    &client_breaker_defaults, call, failed, now_ms);
		is_evidence = !client_instance_is_isolated(calls->instances, call->attempt.instance,
		    call->options.instances, call->options.n_instances);
	}
	if (!is_nested) {
		calls->metrics.successes += outcome == REGENT_CALL_OK;
		calls->metrics.failures += failed;
		calls->metrics.neutral += outcome == REGENT_CALL_NEUTRAL;
		calls->metrics.retries += call->attempt.number > 1;
	}
	if (is_evidence && !is_nested) {
		if (!calls->view.passive)
			feed_breaker(&calls->breaker, &calls->view.breaker, call, failed, now_ms);
		if (outcome == REGENT_CALL_OVERLOAD)
			report_process(call->circuit, RING_PROCESS_OVERLOAD);
		else
			report_process(call->circuit,
			    failed ? RING_PROCESS_FAILED : RING_PROCESS_OK);
	}
	calls_unlock(call->circuit);
}

static enum regent_result
call_attempt(struct guarded_call *call, const struct regent_circuit_decision *decision,
    regent_attempt_fn *fn, void *arg)
{
	int64_t begin_ns = clock_mono_ns();
	unsigned outcome;
	enum regent_result result = call_run(call, fn, arg,
	    MIN(call->deadline_ns, deadline_after(begin_ns, call->settings.per_try_timeout_ms)),
	    &outcome);

	IGNORE_RESULT(regent_circuit_report(call->circuit, decision,
	    outcome | (call->attempt.number > 1 ? REGENT_CALL_RETRY : 0),
	    clock_mono_ns() - begin_ns));
	call_record(call, outcome, false);
	return result;
}

/* Makes a call under the permit and the deadline of `outer`'s running attempt. */
static enum regent_result
call_nested(struct guarded_call *call, struct guarded_call *outer, regent_attempt_fn *fn, void *arg)
{
	enum regent_result result;
	unsigned outcome;

	call->options.deadline_ns = MIN(call->options.deadline_ns, outer->attempt.deadline_ns);
	result = call_run(call, fn, arg, INT64_MAX, &outcome);
	outer->nested_outcome = outcome;
	outer->nested_retry_after_ms = call->attempt.retry_after_ms;
	call_record(call, outcome, true);
	return result;
}

static bool
is_retryable(const struct guarded_call *call, enum regent_result result)
{
	unsigned on = call->settings.retry_on;

	if ((on & REGENT_RESULT_5XX) != 0)
		on |= REGENT_RESULT_GATEWAY_ERROR;
	if (call->options.retry == REGENT_RETRY_UNSENT)
		on &= REGENT_RESULT_CONNECT_FAILURE;
	return (on & result) != 0 && call->options.retry != REGENT_RETRY_NEVER &&
	    call->attempt.retry_after_ms <= RETRY_AFTER_MAX_MS;
}

/* Returns true if the circuit rejects no calls, so that a retry takes no other's place. */
static bool
is_healthy(const struct client_calls *calls)
{
	return calls->breaker.mode == REGENT_CIRCUIT_FORCED_CLOSED ||
	    (calls->view.admits_all && calls->view.limit == 0 &&
		client_breaker_state(&calls->breaker) == REGENT_CIRCUIT_CLOSED);
}

/* Waits for the next attempt. Returns false if there must be none. */
static bool
call_back_off(const struct guarded_call *call, unsigned retries)
{
	const struct regent_call_settings *s = &call->settings;
	uint64_t cap_ms = backoff_delay(s->backoff_ms, s->max_backoff_ms, retries);
	int64_t deadline_ns = MIN(call->deadline_ns, call->options.deadline_ns);
	int64_t now_ns = clock_mono_ns();
	int64_t jitter_ns = (int64_t)(rng_mix((uint64_t)now_ns ^ (uintptr_t)call) %
	    (cap_ms * NS_PER_MS + 1));
	int64_t at_ns = now_ns + call->attempt.retry_after_ms * NS_PER_MS + jitter_ns;
	const struct timespec at = { at_ns / NS_PER_S, at_ns % NS_PER_S };
	struct client_calls *calls;
	bool allowed;

	if (at_ns >= deadline_ns)
		return false;
	calls = calls_lock(call->circuit);
	allowed = is_healthy(calls) && retry_budget_withdraw(&calls->budget, s, now_ns);
	calls_unlock(call->circuit);
	if (!allowed)
		return false;
	while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL) == EINTR)
		continue;
	allowed = is_healthy(calls_lock(call->circuit));
	calls_unlock(call->circuit);
	return allowed && clock_mono_ns() < deadline_ns;
}

CLIENT_EXPORT enum regent_result
regent_circuit_call(struct regent_circuit *circuit, const struct regent_call_options *options,
    regent_attempt_fn *fn, void *arg, struct regent_circuit_decision *decision)
{
	struct guarded_call call = { .circuit = circuit }, *outer = running;
	struct regent_circuit_decision retry;
	enum regent_result result;
	bool was_admitted;

	if (options != NULL)
		call.options = *options;
	if (call.options.deadline_ns == 0)
		call.options.deadline_ns = INT64_MAX;
	*decision = (struct regent_circuit_decision){ .allow = true };
	if (clock_mono_ns() >= call.options.deadline_ns) {
		client_deny(decision, "the caller's deadline has passed");
		return REGENT_RESULT_TIMEOUT;
	}
	while (outer != NULL && outer->circuit != circuit)
		outer = outer->outer;
	if (outer != NULL)
		return call_nested(&call, outer, fn, arg);
	was_admitted = call_check(&call, decision);
	result = call_begin(&call, decision);
	if (result != REGENT_RESULT_OK) {
		if (was_admitted) /* The check has counted its own denial. */
			IGNORE_RESULT(regent_circuit_report(circuit, decision, REGENT_CALL_REJECTED,
			    -1));
		return result;
	}
	result = call_attempt(&call, decision, fn, arg);
	for (unsigned n = 0; n < call.settings.max_retries && is_retryable(&call, result) &&
	     call_back_off(&call, n) && call_check(&call, &retry);
	     n++)
		result = call_attempt(&call, &retry, fn, arg);
	call_end(&call);
	return result;
}
