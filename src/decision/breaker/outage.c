/* The fleet's response to processes that have tripped (trip.h). They make no more calls, so
 * a quorum of them replaces `min_volume` as evidence.
 *
 * The circuit then stays open for the whole outage, and publishes a round-robin schedule:
 * one permit for each of a few agents, which repeats every `over_ms`. Probes therefore do
 * not wait for the controllers. The first answer closes the circuit. */
#include "decision/breaker/internal.h"

enum {
	CONFIRM_S = 5, /* How long trips and calls from before an opening still arrive. */
	REASSIGN_S = 60, /* Lifetime of a schedule, in case its agents have their own fault. */
	/* Time between the turns of several agents, relative to `open_ms`. It is shorter,
	 * so that the first turn comes when a client would probe for the fourth time. */
	TURN_PERCENT = 80,
};

/* Sums the calls of the last `seconds`. */
static struct metric_flow
recent_calls(struct breaker_ctx *m, int64_t seconds)
{
	struct metric_flow sum = { 0 };

	if (m->flows == NULL)
		m->flows = m->input->flows(m->input->ctx);
	for (int64_t s = MAX(WINDOW_EXACT_S - seconds, 0); s < WINDOW_EXACT_S; s++) {
		sum.admitted += m->flows->all[s].admitted;
		sum.rejected += m->flows->all[s].rejected;
		sum.succeeded += m->flows->all[s].succeeded;
		sum.answered += m->flows->all[s].answered;
	}
	return sum;
}

static int64_t
seconds_since(const struct breaker_ctx *m, int64_t at_ns)
{
	return (m->input->tick_ns - at_ns) / NS_PER_S;
}

/* Finds the verdict that would open the circuit on `failures`. Returns false if none would. */
static bool
find_source(const struct breaker_input *in, const struct window_share *failures,
    enum verdict_source *ret)
{
	if (in->rule.exists && in->agrees(in->ctx, VERDICT_RULE, failures))
		*ret = VERDICT_RULE;
	else if (in->agrees(in->ctx, VERDICT_POLICY, failures))
		*ret = VERDICT_POLICY;
	else if (in->agrees(in->ctx, VERDICT_DEFAULT, failures))
		*ret = VERDICT_DEFAULT;
	else
		return false;
	return true;
}

/* Returns the evidence if a quorum of the calling processes has tripped, and none succeeds.
 * Otherwise returns NULL. The processes of one agent may share a fault of their host. */
static const char *
confirm_trips(struct breaker_ctx *m, enum verdict_source *ret_source)
{
	const struct breaker_input *in = m->input;
	const struct metric_processes *processes = &in->processes.all;
	uint64_t failed = MAX(processes->tripped * (uint64_t)in->settings->trip_failures, in->bad);
	const struct window_share failures = { .requests = failed, .errors = failed };

	if (processes->succeeding != 0 ||
	    processes->tripped < quorum_required(m, (size_t)processes->calling) ||
	    in->processes.tripped_agents < MIN(in->expected_agents, 2U) ||
	    in->evidence.coverage * 100 < COVERAGE_MIN_PERCENT ||
	    !find_source(in, &failures, ret_source))
		return NULL;
	return arena_printf(m->arena,
	    "at least %lld calls in a row failed in %llu of %llu calling processes",
	    (long long)in->settings->trip_failures, (unsigned long long)processes->tripped,
	    (unsigned long long)processes->calling);
}

/* Publishes a schedule for up to `permits` agents, preferring those with demand. */
static void
assign_turns(struct breaker_ctx *m, const char *reason)
{
	const struct breaker_input *in = m->input;
	const struct breaker_settings *s = in->settings;
	struct breaker *b = m->breaker;
	const struct str *agents;
	size_t n_first = 0, n_agents = in->agents(in->ctx, &agents, &n_first);
	size_t n = MIN(n_first != 0 ? n_first : n_agents, (size_t)s->permits);
	int64_t turn_ms = n > 1 ? s->open_ms * TURN_PERCENT / 100 : s->open_ms;

	if (n == 0)
		return;
	m->ret->n_permits = breaker_assign_permits(m->arena, in->key, ++b->generation, (uint32_t)n,
	    agents, n_agents, n_first, &m->ret->permits);
	m->ret->over_ms = turn_ms * (int64_t)n;
	b->scheduled_ns = in->tick_ns;
	b->open_until_ns = in->tick_ns + turn_ms * NS_PER_MS;
	m->ret->changed = true;
	m->ret->reason = arena_printf(m->arena, "%s, so one probe is admitted every %.3g s", reason,
	    (double)turn_ms / 1000);
	TRACE(m, "open (%zu agents probe in turn, generation %llu)", n,
	    (unsigned long long)b->generation);
}

bool
outage_begin(struct breaker_ctx *m)
{
	const struct breaker_settings *s = m->input->settings;
	struct breaker *b = m->breaker;
	const struct str *agents;
	size_t n_first;
	const char *reason;
	bool admits_all = b->state == ROW_CLOSED || b->stage == BREAKER_TRIAL ||
	    b->stage == BREAKER_INEFFECTIVE;
	enum verdict_source source = VERDICT_DEFAULT;
	bool take_turns;

	if (m->input->processes.all.tripped == 0 || b->mode != BREAKER_AUTO ||
	    b->scheduled_ns != 0 || (!admits_all && seconds_since(m, b->since_ns) > CONFIRM_S))
		return false;
	/* `ramp_s` and `max_open_ms` prescribe a different recovery. */
	take_turns = s->ramp_s < 0 && s->max_open_ms == 0;
	reason = take_turns || admits_all ? confirm_trips(m, &source) : NULL;
	/* The news of an agent can precede its first regular report, which a turn requires. */
	if (reason == NULL || m->input->agents(m->input->ctx, &agents, &n_first) == 0)
		return false;
	b->source = source;
	if (b->state == ROW_CLOSED) {
		b->rate_before = m->input->rate;
		b->failures_before = 1;
		breaker_trip(m, reason);
	} else if (b->state == ROW_HALF_OPEN) {
		breaker_open(m, reason);
	}
	if (take_turns) {
		b->since_ns = m->input->tick_ns;
		assign_turns(m, reason);
	}
	return true;
}

void
outage_tick(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	int64_t open_s = m->input->settings->open_ms / 1000;
	int64_t age_s = seconds_since(m, b->scheduled_ns), overdue_s = 2 * open_s + CONFIRM_S;
	struct metric_flow probes = recent_calls(m, seconds_since(m, b->since_ns) - CONFIRM_S);
	uint64_t answers = probes.succeeded + probes.answered;
	struct metric_flow calls = recent_calls(m, overdue_s);

	/* The agents count their processes sooner than they report their calls. */
	answers = MAX(answers, m->input->processes.all.succeeding);
	if (answers != 0) {
		b->level -= b->level != 0;
		breaker_close(m, "the service answers again");
	} else if (!m->input->is_event && calls.rejected != 0 && age_s >= overdue_s &&
	    (calls.admitted == 0 || (age_s >= REASSIGN_S && m->input->expected_agents > 1))) {
		assign_turns(m,
		    arena_printf(m->arena, "no call has been answered for %lld s",
			(long long)seconds_since(m, b->since_ns)));
	}
}
