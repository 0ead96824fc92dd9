/* Open, and the way back by probes. Nothing passes until the time is over; then a
 * few calls do, fleet-wide, and what becomes of them says whether it opens again.
 * An idle circuit stays as it is: the time for probes begins when there are calls
 * to make.
 *
 * Probes that went well are no load. So half open goes on: with as many calls as
 * were answered before (throttle.c), or where an operator sets `ramp_s` in steps
 * that last so long each. Those are shares of the calls that there were before it
 * opened, each as a generation of permits; their calls are judged as probes are,
 * and a step without calls passes by itself. */
#include "decision/internal.h"

/* Begins a generation of permits. With nobody to give them to, nothing
 * happens: who would close it again? */
void
probe_begin(struct machine *m, const char *why)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;
	uint32_t n = (uint32_t)in->settings->permits;
	size_t n_agents, n_first = 0;
	const struct str *agents;

	n_agents = in->agents(in->ctx, &agents, &n_first);
	if (n_agents == 0)
		return;
	m->ret->n_permits = breaker_share(m->arena, in->key, b->generation + 1,
	    n, agents, n_agents, n_first, &m->ret->permits);
	b->generation++;
	b->step = 0;
	if (b->state != ROW_HALF_OPEN)
		b->since_ns = in->tick_ns;
	b->state = ROW_HALF_OPEN;
	b->open_until_ns = in->tick_ns + in->settings->probe_ms * NS_PER_MS;
	b->asked_ns = 0;
	m->ret->changed = true;
	m->ret->reason = arena_printf(m->arena, "%s; %u probes among %zu "
	    "agents", why, n, m->ret->n_permits);
	TRACE(m, "half_open (generation %llu)",
	    (unsigned long long)b->generation);
}

/* -- the ramp ------------------------------------------------------------- */

static const unsigned ramp_shares[] = { 5, 25, 50 }; /* percent, then all */

/* How many calls the share is of what there was, or of what there is if that is
 * less; never fewer than the probes were. */
static uint64_t
ramp_calls(struct machine *m, unsigned share, const struct signal_share *shares,
    size_t n, unsigned seconds)
{
	const struct breaker_settings *s = m->input->settings;
	uint64_t demand = 0, rate;

	for (size_t i = 0; i < n; i++)
		demand += shares[i].requests + shares[i].rejected;
	rate = demand * 1000 / MAX(seconds, 1);
	if (m->breaker->before != 0)
		rate = MIN(rate, m->breaker->before);
	rate = MIN(rate, (uint64_t)BREAKER_RAMP_MAX * 1000);
	rate = rate * (uint64_t)s->ramp_s / 1000 * share / 100;
	return MIN(MAX(rate, (uint64_t)s->permits), (uint64_t)BREAKER_RAMP_MAX);
}

/* Nobody calls: the step passes all the same, with permits for nobody. */
static void
go_ramp(struct machine *m, unsigned step, const char *why)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;
	unsigned share = ramp_shares[step - 1], seconds = 1;
	const struct signal_share *shares;
	size_t n = in->demands(in->ctx, &shares, &seconds);

	m->ret->n_permits = breaker_apportion(m->arena, ramp_calls(m, share,
	    shares, n, seconds), shares, n, &m->ret->permits);
	m->ret->share = share;
	m->ret->over_ms = in->settings->ramp_s * 1000;
	b->generation++;
	b->step = step;
	b->open_until_ns = in->tick_ns + in->settings->ramp_s * NS_PER_S;
	b->carried = 0;
	b->asked_ns = 0;
	m->ret->changed = true;
	m->ret->reason = arena_printf(m->arena,
	    "%s; %u %% of the calls for %lld s", why, share,
	    (long long)in->settings->ramp_s);
	TRACE(m, "half_open (%u %%, generation %llu)", share,
	    (unsigned long long)b->generation);
}

static void
ramp_tick(struct machine *m)
{
	const struct breaker_input *in = m->input;
	const struct breaker_settings *s = in->settings;
	uint64_t total = in->probes_ok + in->probes_failed;
	struct breaker *b = m->breaker;
	bool failing = in->probes_failed * 100 >
	    (uint64_t)s->probe_failures * total;
	bool over = in->tick_ns >= b->open_until_ns;

	if (total != 0)
		TRACE(m, "calls %llu good, %llu bad",
		    (unsigned long long)in->probes_ok,
		    (unsigned long long)in->probes_failed);
	if (failing && (over || total >= (uint64_t)s->successes))
		machine_open(m, "calls failed on the way up");
	else if (over && b->step < ARRAY_LEN(ramp_shares) && s->ramp_s > 0)
		go_ramp(m, b->step + 1, "the calls go well");
	else if (over)
		machine_close(m, "the calls go well");
}

/* -- half open ------------------------------------------------------------ */

/* Some that went well are worth a look; but not where an operator says how it comes
 * back (`ramp_s`). */
static void
probes_failed(struct machine *m)
{
	const struct breaker_input *in = m->input;

	if (in->settings->ramp_s >= 0 || !throttle_doubt(m, in->probes_ok +
	    m->breaker->carried, in->probes_failed))
		machine_open(m, "probes failed");
}

static void
deadline(struct machine *m, bool failing)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;

	if (in->probes_ok + in->probes_failed == 0) {
		/* No evidence that it got worse: the time does not grow. */
		if (in->settings->max_open_ms != 0 && b->level > 0)
			b->level--;
		machine_open(m, "no probe was answered");
	} else if (failing) {
		probes_failed(m);
	} else {
		b->carried += in->probes_ok;
		probe_begin(m, "too few probes yet");
	}
}

static void
half_open_tick(struct machine *m)
{
	const struct breaker_input *in = m->input;
	const struct breaker_settings *s = in->settings;
	uint64_t ok = in->probes_ok, failed = in->probes_failed;
	uint64_t total = ok + failed, permits = (uint64_t)s->permits;
	uint64_t needed = (uint64_t)MIN(s->successes, s->permits);
	struct breaker *b = m->breaker;
	bool failing;

	if (!in->evidence.warm)
		return;
	if (b->step != 0) {
		ramp_tick(m);
		return;
	}
	failing = failed * 100 > (uint64_t)s->probe_failures * total;
	if (total != 0)
		TRACE(m, "probes %llu good, %llu bad",
		    (unsigned long long)(ok + b->carried),
		    (unsigned long long)failed);
	/* Too many, even if all that are still out go well. */
	if (failed * 100 > (uint64_t)s->probe_failures * MAX(permits, total)) {
		probes_failed(m);
		return;
	}
	if (total != 0 && !failing &&
	    (ok + b->carried >= needed || total >= permits)) {
		const char *why = arena_printf(m->arena,
		    "%llu probes went well",
		    (unsigned long long)(ok + b->carried));

		if (s->ramp_s > 0)
			go_ramp(m, 1, why);
		else if (s->ramp_s == 0)
			machine_close(m, why);
		else
			throttle_limit(m, why);
		return;
	}
	if (b->asked_ns == 0 && (in->demand || total != 0))
		b->asked_ns = in->tick_ns;
	if (b->asked_ns != 0 &&
	    in->tick_ns - b->asked_ns >= s->probe_ms * NS_PER_MS)
		deadline(m, failing);
}

void
probe_tick(struct machine *m)
{
	if (m->breaker->state == ROW_HALF_OPEN)
		half_open_tick(m);
	else if (m->input->tick_ns >= m->breaker->open_until_ns)
		probe_begin(m, "the time has passed");
}
