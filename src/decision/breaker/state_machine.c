/* The circuit's machine: which state is next, and who says so. What each state
 * does while it lasts is in probe.c and throttle.c.
 *
 *	         most are not answered          time passed
 *	CLOSED ------------------------> OPEN -------------> HALF_OPEN: probes
 *	 ^ |  ^                           ^ ^                  |       |
 *	 | |  |                           | +--- they fail ----+       | go well
 *	 | |  |                 most fail |                            v
 *	 | |  +------- all fit ----------HALF_OPEN: a limit <----------+
 *	 | |                              ^
 *	 | | some fail        fewer fail  |
 *	 | +---------------> HALF_OPEN: a trial
 *	 |                        |
 *	 +---- as many fail ------+   (where that is the half or more it is half
 *	                               open still, and all pass)
 *
 * The policy is asked only while the circuit is closed and there is evidence;
 * missing evidence changes nothing, in any state. While it is half open nothing
 * but the calls of this generation counts. */
#include "decision/internal.h"

enum row_state
breaker_effective(enum breaker_mode mode, enum row_state state)
{
	const enum row_state effective[] = {
		[BREAKER_AUTO] = state,
		[BREAKER_HELD_OPEN] = ROW_OPEN,
		[BREAKER_HELD_CLOSED] = ROW_CLOSED,
		[BREAKER_SHADOW] = ROW_CLOSED,
	};

	return effective[mode];
}

/* -- to another state ----------------------------------------------------- */

enum { OPEN_MOST_MS = 60000, OPEN_PART = 30 };

int64_t
breaker_longest_ms(const struct breaker_settings *settings)
{
	return settings->max_open_ms != 0 ? settings->max_open_ms :
	    MAX(settings->open_ms, (int64_t)OPEN_MOST_MS);
}

int64_t
breaker_open_ns(const struct breaker_settings *settings, struct str key,
    uint64_t opens, unsigned level)
{
	int64_t most = breaker_longest_ms(settings) * NS_PER_MS;
	int64_t ns = settings->open_ms * NS_PER_MS, spread, by;

	for (; level > 0 && ns < most; level--)
		ns *= 2;
	ns = MIN(ns, most);
	spread = ns / 100 * settings->jitter;
	by = (int64_t)(decide_hash(key, opens) % (uint64_t)(2 * spread + 1)) -
	    spread;
	return MIN(ns + by, most);
}

/* How long now: each failed try doubles the time, where an operator says up to
 * which. Else it is a share of the time that it lasts: then what is down for a
 * minute is tried every few seconds, and what is down for a day once a minute. */
static int64_t
open_ns(const struct machine *m, bool first)
{
	const struct breaker_settings *s = m->input->settings;
	const struct breaker *b = m->breaker;
	bool doubles = first || s->max_open_ms != 0 || b->level == 0;
	int64_t ns = breaker_open_ns(s, m->input->key, b->opens,
	    doubles ? b->level : b->level - 1);

	if (s->max_open_ms != 0)
		return ns;
	return MIN(MAX(ns, (m->input->tick_ns - b->down_ns) / OPEN_PART),
	    breaker_longest_ms(s) * NS_PER_MS);
}

void
machine_open(struct machine *m, const char *why)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;
	bool first = b->state == ROW_CLOSED;
	int64_t ns;

	/* Probes that fail make it last. */
	if (b->state != ROW_HALF_OPEN || b->stage != BREAKER_PROBES ||
	    b->down_ns == 0) {
		b->down_ns = in->tick_ns;
		b->worse = 0;
	} else {
		b->worse = MIN(b->worse + 1, 1000);
	}
	b->opens++;
	b->step = 0;
	b->stage = BREAKER_PROBES;
	b->share = 0;
	ns = open_ns(m, first);
	if (b->level < BREAKER_LEVEL_MAX &&
	    (first || in->settings->max_open_ms != 0))
		b->level++;
	b->state = ROW_OPEN;
	b->since_ns = in->tick_ns;
	b->open_until_ns = in->tick_ns + ns;
	b->carried = 0;
	b->asked_ns = 0;
	m->ret->changed = true;
	m->ret->reason = arena_printf(m->arena, "%s; open for %.1f s", why,
	    (double)ns / (double)NS_PER_S);
	TRACE(m, "open (for %.1f s, time %llu)", (double)ns / (double)NS_PER_S,
	    (unsigned long long)b->opens);
}

void
machine_close(struct machine *m, const char *why)
{
	struct breaker *b = m->breaker;

	b->state = ROW_CLOSED;
	b->stage = BREAKER_PROBES;
	b->share = 0;
	b->step = 0;
	b->before = 0;
	b->since_ns = m->input->tick_ns;
	b->open_until_ns = 0;
	b->carried = 0;
	b->asked_ns = 0;
	m->ret->changed = true;
	m->ret->reason = why;
	TRACE(m, "closed");
}

/* -- closed --------------------------------------------------------------- */

static bool
has_evidence(struct machine *m)
{
	const struct decide_evidence *e = &m->input->evidence;
	const struct breaker_settings *s = m->input->settings;

	/* Of few calls it says much if none of them goes well. */
	return e->warm && e->agents_now != 0 &&
	    e->coverage * 100 >= (double)s->min_coverage &&
	    (e->samples >= (uint64_t)s->min_volume ||
	    (s->consecutive_failures != 0 &&
	    m->input->in_a_row >= (uint64_t)s->consecutive_failures));
}

/* Is something wrong? Where the window is long it has hardly seen what began just
 * now: the last seconds are judged, too, if most of their calls failed. */
static bool
policy_objects(struct machine *m, struct breaker_verdict *verdict,
    bool *ret_sudden)
{
	const struct breaker_input *in = m->input;

	m->ret->asked = true;
	*ret_sudden = false;
	m->ret->answer = in->judge(in->ctx, false, verdict);
	if (m->ret->answer == DECIDE_NUMBER && !verdict->open && in->bad != 0 &&
	    throttle_sudden(m)) {
		*ret_sudden = true;
		m->ret->answer = in->judge(in->ctx, true, verdict);
	}
	if (m->ret->answer == DECIDE_FAILED)
		m->ret->kept = "failed";
	return m->ret->answer == DECIDE_NUMBER && verdict->open;
}

static void
go_open(struct machine *m, const char *why)
{
	struct breaker *b = m->breaker;
	int64_t calm = (m->input->tick_ns - b->since_ns) /
	    (m->input->settings->decay_s * NS_PER_S);

	b->level = calm >= (int64_t)b->level ? 0 : b->level - (unsigned)calm;
	machine_open(m, why);
}

static void
closed_tick(struct machine *m)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;
	struct breaker_verdict verdict = { .open = false };
	enum throttle_way way = THROTTLE_OPEN;
	const char *why;
	bool sudden;

	if (b->again_ns != 0 && in->tick_ns >= b->again_ns)
		b->base = 0;
	if (b->base > 0)
		m->ret->kept = "no_help";
	if (!has_evidence(m)) {
		if (b->base == 0 && in->evidence.samples != 0)
			m->ret->kept = "evidence";
		return;
	}
	if (!policy_objects(m, &verdict, &sudden))
		return;
	TRACE(m, "policy open (%llu calls)",
	    (unsigned long long)in->evidence.samples);
	/* Where there are others, none of its calls is lost. */
	if (!verdict.has_admit && !in->apart)
		way = throttle_choose(m, sudden);
	if (way == THROTTLE_IN_VAIN || way == THROTTLE_WAIT)
		return;
	if (!quorum_agrees(m, &why)) {
		m->ret->kept = "quorum";
		return;
	}
	throttle_remember(m);
	if (verdict.has_admit)
		throttle_tell(m, verdict.admit, why);
	else if (way == THROTTLE_TRY)
		throttle_try(m, why);
	else
		go_open(m, why);
}

/* -- one tick ------------------------------------------------------------- */

/* Where calls go on, nothing is learned of probes, trials or limits. So it says
 * once what it would begin with, and that it would be over when the policy has
 * nothing against the calls any more. */
static void
shadow_tick(struct machine *m)
{
	const struct decide_evidence *e = &m->input->evidence;
	struct breaker_verdict verdict = { .open = false };
	bool sudden;

	if (m->input->tick_ns >= m->breaker->open_until_ns && e->warm &&
	    e->samples != 0 && !policy_objects(m, &verdict, &sudden) &&
	    m->ret->answer == DECIDE_NUMBER)
		machine_close(m, "the calls go well again");
}

/* What it was before an operator held it closed does not come back: calls went on
 * since then, and are the evidence. */
static void
released(struct machine *m)
{
	struct breaker *b = m->breaker;

	machine_close(m, "the calls went on while it was forced closed: it is "
	    "judged by these");
	b->since_ns = b->held_ns;
	b->held_ns = 0;
}

static void
state_tick(struct machine *m)
{
	const struct breaker *b = m->breaker;

	if (b->held_ns != 0)
		released(m);
	else if (b->state == ROW_CLOSED)
		closed_tick(m);
	else if (b->mode == BREAKER_SHADOW)
		shadow_tick(m);
	else if (b->state == ROW_HALF_OPEN && b->stage != BREAKER_PROBES)
		throttle_tick(m);
	else
		probe_tick(m);
}

void
breaker_decide(struct arena *arena, const struct breaker_input *input,
    struct breaker *breaker, struct breaker_decision *ret)
{
	struct machine m = { .arena = arena, .input = input,
		.breaker = breaker, .ret = ret };

	*ret = (struct breaker_decision){ .answer = DECIDE_UNDEFINED,
		.kept = "", .reason = "" };
	if (breaker->mode == BREAKER_HELD_CLOSED && breaker->held_ns == 0 &&
	    breaker->state != ROW_CLOSED)
		breaker->held_ns = input->tick_ns;
	if (breaker->mode == BREAKER_HELD_OPEN ||
	    breaker->mode == BREAKER_HELD_CLOSED)
		return;
	if (!input->local)
		state_tick(&m);
	else if (breaker->state != ROW_CLOSED)
		machine_close(&m, "each agent opens its own");
	ret->trace = m.trace.items;
	ret->n_trace = m.trace.n;
}
