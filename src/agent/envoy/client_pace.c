/* Keeps the pace of a proxy's clients out of a service's failures and latency.
 *
 * The parsers measure a call from the end of its request to the headers of its response, which a
 * client cannot stretch. Two things remain that no log can attribute:
 *
 * - A failure that a slow or impatient client can cause, such as a timeout during an upload. One
 *   client can cause any number of them, just as it can cause 500s. They therefore count only
 *   after the same period without an answer (decision/breaker/answers.h), so that a service that
 *   answers nobody still opens its circuit.
 * - The duration of an upload through HAProxy, which does not log when a request ended. A circuit
 *   ignores it, and so allows calls. A target ignores it unless it has had no other latency for
 *   that period, because a service that receives only uploads must still be scaled.
 *
 * A client must not choose a target's load either. A request without a response, a time or a
 * failure has done no known work: the proxy ended it, or its upload never finished. If it counted,
 * it would be priced like the other calls. It is neutral instead of being dropped, because it still
 * shows that the proxy reports, so that a target with nothing but junk is idle and not unknown. */
#include "agent/envoy/internal.h"
#include "decision/breaker/answers.h"

/* A service must wait for its client only once the proxy's buffer is full. The smallest one is
 * HAProxy's with 16 kB, less the headers; nginx's 4 kB are backed by larger socket buffers. */
enum { UNREAD_BYTES_MIN = 8 << 10 };

/* Each time is the monotonic start of a run of calls, or 0 outside of one. */
struct proxy_target {
	int64_t unanswered_since_ns; /* Failures that may be a client's fault, without an answer. */
	int64_t unmeasured_since_ns; /* Uploads, without the latency of another call. */
	char key[];
};

bool
client_pace_may_break_body(double body_ms, double body_bytes)
{
	return body_ms >= SERVICE_PATIENCE_MIN_MS && body_bytes >= UNREAD_BYTES_MIN;
}

bool
client_pace_may_reset_upload(double request_bytes)
{
	return request_bytes >= UNREAD_BYTES_MIN;
}

/* Starts or continues a run, and returns true if it is long enough to count. */
static bool
extend_run(int64_t *since_ns)
{
	int64_t now_ns = clock_mono_ns();

	if (*since_ns == 0)
		*since_ns = now_ns;
	return now_ns - *since_ns >= ANSWERS_ONLY_S * NS_PER_S;
}

/* -- Circuits --------------------------------------------------------------- */

static bool
admits_only_probes(const struct envoy *envoy, struct str key)
{
	struct admission_result state = admission_peek(envoy->breakers, key,
	    state_cache_circuit(envoy->cache, key), clock_wall_ns());

	return !state.allow && state.share == 0;
}

void
client_pace_filter_circuit(struct envoy *envoy, struct str key, const struct client_pace *pace,
    struct reported_outcome *report)
{
	int64_t *since_ns = &proxy_circuit_get(envoy, key)->unanswered_since_ns;
	struct outcome *outcome = &report->outcome;

	if (outcome->rejected)
		return;
	if (outcome->error && pace->may_cause_failure) {
		/* No call is answered while the circuit is open, so a client could otherwise fail
		 * each probe, and keep the circuit of a recovered service open. */
		outcome->error = extend_run(since_ns) && !admits_only_probes(envoy, key);
		outcome->neutral = !outcome->error;
		outcome->answered &= outcome->error;
		outcome->overload &= outcome->error;
	} else if (!outcome->neutral && (!outcome->error || outcome->answered)) {
		*since_ns = 0;
	}
	/* Earlier attempts count as failures. */
	if (pace->may_cause_failure)
		outcome->attempts = 1;
	if (pace->is_in_duration)
		outcome->duration_ms = -1;
	/* The longest duration, even of a neutral call, delays the replacement of a lost probe. The
	 * sum must stay the call's age, which finds it among the calls in flight. */
	if (outcome->neutral) {
		report->body_ms += MAX(outcome->duration_ms, 0.0);
		outcome->duration_ms = 0;
	}
}

/* -- Targets ---------------------------------------------------------------- */

static struct proxy_target *
get_target(struct envoy *envoy, struct str key)
{
	struct proxy_target *target = map_get(&envoy->targets, key);

	if (target == NULL) {
		target = mem_zalloc(sizeof(*target) + key.len);
		memcpy(target->key, key.p, key.len);
		(void)map_put(&envoy->targets, str_from(target->key, key.len), target);
	}
	return target;
}

void
client_pace_filter_target(struct envoy *envoy, const struct client_pace *pace,
    struct reported_outcome *report)
{
	struct outcome *outcome = &report->outcome;
	struct proxy_target *target;
	struct str key;

	if (!state_cache_find_target(envoy->cache, report->name, &key)->known)
		return;
	target = get_target(envoy, key);
	if (pace->is_answered)
		target->unanswered_since_ns = 0;
	else if (outcome->error && pace->may_cause_failure)
		outcome->error = extend_run(&target->unanswered_since_ns);
	if (outcome->duration_ms < 0) {
		outcome->neutral = !pace->is_answered && !outcome->has_service_time &&
		    !outcome->error;
		return;
	}
	if (!pace->is_in_duration)
		target->unmeasured_since_ns = 0;
	else if (!extend_run(&target->unmeasured_since_ns))
		outcome->duration_ms = -1;
}

void
client_pace_prune_targets(struct envoy *envoy, bool all)
{
	struct map_entry *e;

	for (size_t i = 0; (e = map_next(&envoy->targets, &i)) != NULL;)
		if (all || !state_cache_target(envoy->cache, e->key)->known)
			mem_free(map_delete(&envoy->targets, e->key));
}
