/* Enforces a circuit's call settings around a callback: a deadline, retries with
 * exponential backoff and full jitter, a sliding-window retry budget, and a
 * concurrency limit. */
#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <time.h>

#include "api/row/call_settings.h"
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

static struct client_calls *
calls_lock(struct regent_circuit *circuit)
{
	struct client_calls *calls = &circuit->calls;

	IGNORE_RESULT(pthread_once(&locks_once, locks_init));
	MUST(pthread_mutex_lock(calls_mutex(circuit)) == 0);
	/* The calls of the parent's threads never end in a child. */
	if (calls->fork_depth != fork_depth)
		*calls = (struct client_calls){ .fork_depth = fork_depth,
			.settings = calls->settings };
	return calls;
}

static void
calls_unlock(struct regent_circuit *circuit)
{
	MUST(pthread_mutex_unlock(calls_mutex(circuit)) == 0);
}

/* -- Settings -- */

static void
settings_parse(const char *json, struct regent_call_settings *ret)
{
	struct arena *arena = arena_new();
	struct value v = VALUE_UNDEF;
	struct call_settings s;

	/* Merging skips the settings that only a newer agent knows. */
	if ((json[0] == '\0' || value_from_json(arena, str_from_c(json), NULL, &v, NULL) == OK) &&
	    call_settings_parse(call_settings_merge(arena, VALUE_UNDEF, v, NULL), &s, NULL) == OK)
		*ret = (struct regent_call_settings){ .timeout_ms = s.timeout_ms,
			.max_concurrency = s.max_concurrency,
			.max_retries = s.retries.max,
			.backoff_ms = s.retries.backoff_ms,
			.max_backoff_ms = s.retries.max_backoff_ms,
			.per_try_timeout_ms = s.retries.per_try_timeout_ms,
			.retry_on = s.retries.on,
			.retry_non_idempotent = s.retries.non_idempotent,
			.budget_ratio = s.retry_budget.ratio,
			.budget_min_per_second = s.retry_budget.min_per_second };
	arena_free(arena);
}

/* Updates the cached settings when the slot changes, and once a second, because a
 * slot's word can recur. The caller holds the lock. */
static void
settings_update(struct regent_circuit *circuit, int64_t now_ns)
{
	struct client_calls *calls = &circuit->calls;
	uint64_t word = atomic_load(
	    &circuit->table->slots[atomic_load(&circuit->location) >> 16].word);
	struct regent_circuit_status status;

	if (word == calls->slot_word && now_ns < calls->settings_until_ns)
		return;
	calls->slot_word = word;
	calls->settings_until_ns = now_ns + CLIENT_REFRESH_MS * NS_PER_MS;
	regent_circuit_get_status(circuit, &status);
	if (status.state != REGENT_CIRCUIT_UNKNOWN || status.agent_alive)
		settings_parse(status.settings, &calls->settings);
}

CLIENT_EXPORT void
regent_circuit_get_settings(struct regent_circuit *circuit, struct regent_call_settings *ret)
{
	int saved_errno = errno;
	const struct client_calls *calls = calls_lock(circuit);

	settings_update(circuit, clock_mono_ns());
	*ret = calls->settings;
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
	if (retries + 1 > MAX(s->budget_ratio * requests,
	    s->budget_min_per_second * BUDGET_WINDOW_S))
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
	int64_t deadline_ns;
	unsigned fork_depth;
};

static int64_t
deadline_after(int64_t now_ns, uint32_t timeout_ms)
{
	return timeout_ms == 0 ? INT64_MAX : now_ns + timeout_ms * NS_PER_MS;
}

/* Reads the settings and counts the call. Returns false at the concurrency limit. */
static bool
call_begin(struct guarded_call *call)
{
	int64_t now_ns = clock_mono_ns();
	struct client_calls *calls = calls_lock(call->circuit);
	bool admitted;

	settings_update(call->circuit, now_ns);
	call->settings = calls->settings;
	call->fork_depth = calls->fork_depth;
	call->deadline_ns = deadline_after(now_ns, call->settings.timeout_ms);
	admitted = call->settings.max_concurrency == 0 ||
	    calls->in_flight < call->settings.max_concurrency;
	if (admitted) {
		calls->in_flight++;
		retry_budget_deposit(&calls->budget, now_ns);
	}
	calls_unlock(call->circuit);
	return admitted;
}

static void
call_end(const struct guarded_call *call)
{
	struct client_calls *calls = calls_lock(call->circuit);

	calls->in_flight -= calls->fork_depth == call->fork_depth;
	calls_unlock(call->circuit);
}

static enum regent_result
call_attempt(struct guarded_call *call, const struct regent_circuit_decision *decision,
    regent_attempt_fn *fn, void *arg, unsigned retries)
{
	int64_t begin_ns = clock_mono_ns();
	enum regent_result result;
	unsigned flags;

	call->attempt = (struct regent_attempt){ .number = retries + 1,
		.deadline_ns = MIN(call->deadline_ns,
		    deadline_after(begin_ns, call->settings.per_try_timeout_ms)) };
	result = fn(arg, &call->attempt);
	flags = result == REGENT_RESULT_OK ? REGENT_CALL_OK :
	    result == REGENT_RESULT_CANCELED ? REGENT_CALL_NEUTRAL :
	    result == REGENT_RESULT_OVERLOAD ? REGENT_CALL_OVERLOAD : REGENT_CALL_FAILED;
	IGNORE_RESULT(regent_circuit_report(call->circuit, decision,
	    flags | (retries != 0 ? REGENT_CALL_RETRY : 0), clock_mono_ns() - begin_ns));
	return result;
}

static bool
is_retryable(const struct guarded_call *call, enum regent_result result)
{
	unsigned on = call->settings.retry_on;

	if ((on & REGENT_RESULT_5XX) != 0)
		on |= REGENT_RESULT_GATEWAY_ERROR;
	if (call->options.non_idempotent && !call->settings.retry_non_idempotent)
		on &= REGENT_RESULT_CONNECT_FAILURE;
	return (on & result) != 0 && !call->options.no_retry &&
	    call->attempt.retry_after_ms <= RETRY_AFTER_MAX_MS;
}

/* Waits for the next attempt. Returns false if there must be none. */
static bool
call_back_off(const struct guarded_call *call, unsigned retries)
{
	const struct regent_call_settings *s = &call->settings;
	uint64_t cap_ms = MIN((uint64_t)s->backoff_ms << retries, (uint64_t)s->max_backoff_ms);
	int64_t now_ns = clock_mono_ns();
	int64_t jitter_ns = (int64_t)(rng_mix((uint64_t)now_ns ^ (uintptr_t)call) %
	    (cap_ms * NS_PER_MS + 1));
	int64_t at_ns = now_ns + call->attempt.retry_after_ms * NS_PER_MS + jitter_ns;
	const struct timespec at = { at_ns / NS_PER_S, at_ns % NS_PER_S };
	bool allowed;

	if (at_ns >= call->deadline_ns || !client_admits_all(call->circuit))
		return false;
	allowed = retry_budget_withdraw(&calls_lock(call->circuit)->budget, s, now_ns);
	calls_unlock(call->circuit);
	while (allowed && clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL) == EINTR)
		continue;
	return allowed && clock_mono_ns() < call->deadline_ns &&
	    client_admits_all(call->circuit);
}

CLIENT_EXPORT enum regent_result
regent_circuit_call(struct regent_circuit *circuit, const struct regent_call_options *options,
    regent_attempt_fn *fn, void *arg, struct regent_circuit_decision *decision)
{
	struct guarded_call call = { .circuit = circuit };
	const struct regent_call_options *o = &call.options;
	struct regent_circuit_decision retry;
	enum regent_result result;

	if (options != NULL)
		call.options = *options;
	if (o->request != NULL ? !regent_circuit_check_request(circuit, o->request,
	    strlen(o->request), POLICY_TIMEOUT_US, decision) :
	    !regent_circuit_check_for(circuit, o->caller, o->caller_len, decision))
		return REGENT_RESULT_OPEN;
	if (!call_begin(&call)) {
		IGNORE_RESULT(regent_circuit_report(circuit, decision, REGENT_CALL_REJECTED, -1));
		client_deny(decision, "max_concurrency is reached");
		return REGENT_RESULT_LIMIT;
	}
	result = call_attempt(&call, decision, fn, arg, 0);
	for (unsigned n = 0; n < call.settings.max_retries && is_retryable(&call, result) &&
	    call_back_off(&call, n) && regent_circuit_check(circuit, &retry); n++)
		result = call_attempt(&call, &retry, fn, arg, n + 1);
	call_end(&call);
	return result;
}
