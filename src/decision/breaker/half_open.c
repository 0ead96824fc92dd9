/* The open and half-open states of the circuit breaker: recovery through probes
 * and a slow-start ramp.
 *
 * An open circuit rejects all calls until its timer expires. Then the fleet
 * admits a few probes, whose outcomes decide whether it opens again. The probe
 * deadline starts only when there is demand, so an idle circuit stays
 * half-open.
 *
 * Successful probes do not prove that the dependency can take full load. The
 * agents' concurrency limit (limiter.h) covers that case. If `ramp_s` is set, the
 * circuit also stays half-open for steps of that duration. Each step is a generation of
 * permits for a share of the earlier traffic. Its calls are evaluated like
 * probes, and a step without calls succeeds. */
#include "decision/breaker/internal.h"

/* Without agents the circuit stays open, because no probe could close it. */
void
probe_begin(struct breaker_ctx *m, const char *reason)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;
	uint32_t n = (uint32_t)in->settings->permits;
	size_t n_agents, n_first = 0;
	const struct str *agents;

	n_agents = in->agents(in->ctx, &agents, &n_first);
	if (n_agents == 0)
		return;
	m->ret->n_permits = breaker_assign_permits(m->arena, in->key, b->generation + 1, n, agents,
	    n_agents, n_first, &m->ret->permits);
	b->generation++;
	b->step = 0;
	if (b->state != ROW_HALF_OPEN)
		b->since_ns = in->tick_ns;
	b->state = ROW_HALF_OPEN;
	b->open_until_ns = in->tick_ns + in->settings->probe_ms * NS_PER_MS;
	b->demand_ns = 0;
	m->ret->changed = true;
	m->ret->reason = arena_printf(m->arena, "%s, so %u %s admitted", reason, n,
	    n == 1 ? "probe is" : "probes are");
	TRACE(m, "half_open (%zu agents probe, generation %llu)", m->ret->n_permits,
	    (unsigned long long)b->generation);
}

/* Describes the outcomes of this generation and `carried` earlier successes, which are judged by
 * `probe_failures`. */
static const char *
describe_outcomes(const struct breaker_ctx *m, uint64_t carried)
{
	const struct breaker_input *in = m->input;
	unsigned long long good = in->probes_ok + carried, bad = in->probes_failed;
	const char *calls = m->breaker->step != 0 ? "calls during the ramp" : "probes";

	if (bad * 100 > (uint64_t)in->settings->probe_failures * (good + bad))
		return arena_printf(m->arena,
		    "%llu of %llu %s failed or were slow (the limit is %d%%)", bad, good + bad,
		    calls, (int)in->settings->probe_failures);
	if (good + bad == 0)
		return arena_printf(m->arena, "there were no %s", calls);
	return arena_printf(m->arena, "%llu of %llu %s succeeded", good, good + bad, calls);
}

/* Opens the circuit again if a verdict that applies as written still holds for the calls of
 * this generation. Closing would admit all calls, only to open again. */
static bool
reopen_by_verdict(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;
	uint64_t total = in->probes_ok + m->breaker->carried + in->probes_failed;
	const char *cause;

	if (breaker_strategy(in->settings, m->breaker->source) != ROW_AS_WRITTEN ||
	    in->judge_probes == NULL || total == 0)
		return false;
	cause = in->judge_probes(in->ctx, m->breaker->source, in->probes_failed, total);
	if (cause != NULL)
		breaker_open(m, cause);
	return cause != NULL;
}

/* Ramp */

/* Percent per step; then the circuit closes. */
static const unsigned ramp_shares[] = { 5, 25, 50 };

/* Returns the permits of a ramp step: `share` percent of the earlier or the
 * current demand, whichever is lower, and at least the number of probes. */
static uint64_t
ramp_calls(struct breaker_ctx *m, unsigned share, const struct window_share *shares, size_t n,
    unsigned seconds)
{
	const struct breaker_settings *s = m->input->settings;
	uint64_t demand = 0, rate;

	for (size_t i = 0; i < n; i++)
		demand += shares[i].requests + shares[i].rejected;
	rate = demand * 1000 / MAX(seconds, 1);
	if (m->breaker->rate_before != 0)
		rate = MIN(rate, m->breaker->rate_before);
	rate = MIN(rate, (uint64_t)BREAKER_RAMP_MAX * 1000);
	rate = rate * (uint64_t)s->ramp_s / 1000 * share / 100;
	return MIN(MAX(rate, (uint64_t)s->permits), (uint64_t)BREAKER_RAMP_MAX);
}

/* Starts a ramp step. Without demand, the step has no permits and still elapses. */
static void
start_ramp_step(struct breaker_ctx *m, unsigned step, const char *reason)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;
	unsigned share = ramp_shares[step - 1], seconds = 1;
	const struct window_share *shares;
	size_t n = in->demands(in->ctx, &shares, &seconds);

	m->ret->n_permits = breaker_apportion(m->arena, ramp_calls(m, share, shares, n, seconds),
	    shares, n, &m->ret->permits);
	m->ret->share = share;
	m->ret->over_ms = in->settings->ramp_s * 1000;
	b->generation++;
	b->step = step;
	b->open_until_ns = in->tick_ns + in->settings->ramp_s * NS_PER_S;
	b->carried = 0;
	b->demand_ns = 0;
	m->ret->changed = true;
	m->ret->reason = arena_printf(m->arena, "%s, so %u%% of the calls are admitted for %lld s",
	    reason, share, (long long)in->settings->ramp_s);
	TRACE(m, "half_open (%u%%, generation %llu)", share, (unsigned long long)b->generation);
}

static void
ramp_tick(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;
	const struct breaker_settings *s = in->settings;
	uint64_t total = in->probes_ok + in->probes_failed;
	struct breaker *b = m->breaker;
	bool failing = in->probes_failed * 100 > (uint64_t)s->probe_failures * total;
	bool expired = in->tick_ns >= b->open_until_ns;

	if (total != 0)
		TRACE(m, "calls %llu good, %llu bad", (unsigned long long)in->probes_ok,
		    (unsigned long long)in->probes_failed);
	if (failing && (expired || total >= (uint64_t)s->successes) &&
	    !load_shedding_accepts_answers(m))
		breaker_open(m, describe_outcomes(m, 0));
	else if (!expired || reopen_by_verdict(m))
		return;
	else if (b->step < ARRAY_LEN(ramp_shares) && s->ramp_s > 0)
		start_ramp_step(m, b->step + 1, describe_outcomes(m, 0));
	else
		breaker_close(m, describe_outcomes(m, 0));
}

/* Probes */

/* Handles a failed round of probes. If they were answered, the recovery may continue.
 * Partial success may lead to a trial, unless the strategy or `ramp_s` prescribes the recovery. */
static void
probes_failed(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;

	if (load_shedding_accepts_answers(m)) {
		static const char reason[] = "the service answered the failed probes";

		if (in->settings->ramp_s > 0)
			start_ramp_step(m, 1, reason);
		else
			load_shedding_start_trial(m, reason);
		return;
	}
	if (breaker_strategy(in->settings, m->breaker->source) != ROW_ADAPTIVE ||
	    in->settings->ramp_s >= 0 ||
	    !load_shedding_on_probe_failure(m, in->probes_ok + m->breaker->carried,
		in->probes_failed))
		breaker_open(m, describe_outcomes(m, 0));
}

static void
on_probe_deadline(struct breaker_ctx *m, bool failing)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;

	if (in->probes_ok + in->probes_failed == 0) {
		/* There is no evidence of failure, so the backoff must not grow. */
		if (in->settings->max_open_ms != 0 && b->level > 0)
			b->level--;
		breaker_open(m,
		    arena_printf(m->arena, "no probe completed within %g s",
			(double)in->settings->probe_ms / 1000));
	} else if (failing) {
		probes_failed(m);
	} else {
		b->carried += in->probes_ok;
		probe_begin(m, "too few probes have ended yet");
	}
}

static void
half_open_tick(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;
	const struct breaker_settings *s = in->settings;
	uint64_t ok = in->probes_ok, failed = in->probes_failed;
	uint64_t total = ok + failed, permits = (uint64_t)s->permits;
	uint64_t needed = (uint64_t)MIN(s->successes, s->permits);
	struct breaker *b = m->breaker;
	bool failing;

	if (!in->evidence.warm) {
		/* After a restart, the outcomes are lost, and agents do not use the old permits.
		 * Demand shows that they are connected again, and so will use new ones. */
		if (b->step == 0 && in->demand && in->tick_ns >= b->open_until_ns)
			probe_begin(m, "reports of this round are missing");
		return;
	}
	if (b->step != 0) {
		ramp_tick(m);
		return;
	}
	failing = failed * 100 > (uint64_t)s->probe_failures * total;
	if (total != 0)
		TRACE(m, "probes %llu good, %llu bad", (unsigned long long)(ok + b->carried),
		    (unsigned long long)failed);
	/* The limit is exceeded even if all outstanding probes succeed. */
	if (failed * 100 > (uint64_t)s->probe_failures * MAX(permits, total)) {
		probes_failed(m);
		return;
	}
	if (total != 0 && !failing && (ok + b->carried >= needed || total >= permits)) {
		const char *reason = describe_outcomes(m, b->carried);

		if (reopen_by_verdict(m))
			return;
		if (s->ramp_s > 0)
			start_ramp_step(m, 1, reason);
		else
			breaker_close(m, reason);
		return;
	}
	if (b->demand_ns == 0 && (in->demand || total != 0))
		b->demand_ns = in->tick_ns;
	if (b->demand_ns != 0 && in->tick_ns - b->demand_ns >= s->probe_ms * NS_PER_MS)
		on_probe_deadline(m, failing);
}

void
probe_tick(struct breaker_ctx *m)
{
	if (m->breaker->state == ROW_HALF_OPEN)
		half_open_tick(m);
	else if (m->input->tick_ns >= m->breaker->open_until_ns)
		probe_begin(m,
		    arena_printf(m->arena, "the open period of %.1f s ended",
			((double)m->breaker->open_until_ns - (double)m->breaker->since_ns) / 1e9));
}
