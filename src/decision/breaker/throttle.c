/* A share of the calls: as many a second as the service was seen to answer, and
 * none are denied for which that changes nothing.
 *
 *	trial	half of what is still answered passes. Calls say one after the
 *		other whether as many fail as before, or a quarter of that (the
 *		sequential test of Wald 1945): two good ones are enough after a
 *		full failure, thirty where one in seven failed.
 *	vain	as many fail: all pass. Where that is the half or more it does
 *		not close, for it does not look well, but it denies nothing
 *		either until next to no call goes well.
 *	limit	it begins a little below the best that was answered, grows a
 *		little from time to time, and gives way where calls fail or pile
 *		up. Agents get it as a share; there may be more callers than there
 *		were, and some try again when they are denied: so the share
 *		follows what was let through, and the limit stands. What was
 *		answered is the most that the service can do only where more
 *		was asked for; else the limit doubles while all goes well.
 *
 * What was rejected: a limit that is multiplied by what passes now (false alarms
 * make it sink to nothing), steps of more than 5 % where it is full (too much
 * shows after 7 s, and then a second of work waits), and to judge by ended calls
 * alone (those that hang end nowhere). Each number here can be 20 % off without
 * much of a difference.
 *
 * Invariants (tests/unit/decision/breaker/test_throttle.c):
 *  1. A trial ends: within 20 s, or a minute where old calls are still being
 *     worked off.
 *  2. A share is never so small that nothing is learned of the service.
 *  3. While all calls go well the limit grows until all fit. */
#include <math.h>

#include "decision/internal.h"

enum {
	/* A tick is decided some seconds late, and takes one to the agents. */
	WORD_S = 4,
	ENOUGH = 20, /* calls that say something */
	FEW = ENOUGH / 4, /* a second: how many it can do is not seen by these */
	TRIAL_MIN_S = 8,
	TRIAL_MAX_S = 20,
	DRAIN_MAX_S = 60, /* calls of before are not waited for longer */
	AGAIN_S = 600, /* and twice as long each time */
	AGAIN_DOUBLINGS = 6,
	TOP_UNKNOWN = 1000000000, /* calls a second: more than anybody makes */
};

/* -- calls ---------------------------------------------------------------- */

static int64_t
tick_s(const struct machine *m)
{
	return m->input->tick_ns / NS_PER_S;
}

/* Since when all calls are those of the newest word. */
static int64_t
word_s(const struct machine *m)
{
	return m->breaker->word_ns / NS_PER_S + WORD_S;
}

static const struct breaker_flows *
flows(struct machine *m)
{
	if (m->flows == NULL)
		m->flows = m->input->flows(m->input->ctx);
	return m->flows;
}

/* Of the seconds from `from_s` before `to_s`, as far as they are known. */
static struct signal_flow
sum(const struct machine *m, const struct signal_flow *seconds, int64_t from_s,
    int64_t to_s)
{
	int64_t begin_s = tick_s(m) - SIGNAL_SECONDS;
	struct signal_flow ret = { 0 };

	for (int64_t s = MAX(from_s, begin_s); s < MIN(to_s, tick_s(m)); s++) {
		const struct signal_flow *flow = &seconds[s - begin_s];

		ret.let += flow->let;
		ret.denied += flow->denied;
		ret.good += flow->good;
		ret.failed += flow->failed;
		ret.late += flow->late;
		ret.answered += flow->answered;
		ret.ended += flow->ended;
	}
	return ret;
}

static double
count(struct signal_flow f)
{
	return (double)(f.good + f.failed + f.late);
}

/* The share that is not as it should be. */
static double
bad(struct signal_flow f)
{
	return count(f) > 0 ? (double)(f.failed + f.late) / count(f) : 0;
}

/* At most half were answered, and not by chance. Slow is not failed: who waited
 * has an answer, which a circuit would take away. */
static bool
most_fail(struct signal_flow f, double sigmas)
{
	return count(f) >= ENOUGH &&
	    (double)f.answered <= count(f) / 2 - sigmas * sqrt(count(f)) / 2;
}

/* Next to none: there is nothing to lose. */
static bool
is_lost(struct signal_flow f)
{
	return count(f) >= ENOUGH && (double)f.answered < count(f) / 20;
}

/* More than when denying did not help, and not by chance. */
static bool
more_fail(const struct machine *m, struct signal_flow f)
{
	double share = bad(f), base = m->breaker->base;

	return count(f) >= ENOUGH && share >= base + 0.1 &&
	    share - 2 * sqrt(share * (1 - share) / count(f)) > base;
}

/* The newest seconds with so many calls. */
static struct signal_flow
newest(const struct machine *m, const struct signal_flow *seconds, int least_s,
    int most_s, double calls, int64_t *ret_from_s)
{
	int64_t from_s = tick_s(m) - least_s;
	struct signal_flow f = sum(m, seconds, from_s, tick_s(m));

	while (count(f) < calls && from_s > tick_s(m) - most_s)
		f = sum(m, seconds, --from_s, tick_s(m));
	if (ret_from_s != NULL)
		*ret_from_s = from_s;
	return f;
}

/* Calls a second that somebody wants to make; they may have begun just now. */
static double
demand(struct machine *m)
{
	int64_t now = tick_s(m), from = now - 5;
	struct signal_flow f = sum(m, flows(m)->all, from, now), first;

	while (from < now - 1) {
		first = sum(m, flows(m)->all, from, from + 1);
		if (first.let + first.denied != 0)
			break;
		from++;
	}
	return MAX((double)(f.let + f.denied) / (double)(now - from), 0.1);
}

/* Good answers a second, in the best four seconds. */
static double
best(struct machine *m, int seconds)
{
	int64_t now = tick_s(m);
	uint64_t most = 0;

	for (int64_t s = now - seconds + 4; s <= now; s++)
		most = MAX(most, sum(m, flows(m)->all, s - 4, s).answered);
	return (double)most / 4;
}

/* Above 0: as many fail as before; below: a quarter of that. */
static double
evidence(const struct machine *m, struct signal_flow f)
{
	double p = MIN(MAX(m->breaker->was, 0.01), 0.95), q = p / 4;

	return (double)(f.failed + f.late) * log(p / q) +
	    (double)f.good * log((1 - p) / (1 - q));
}

/* -- words to the agents -------------------------------------------------- */

static double
rounded(double d)
{
	return floor(d * 1000 + 0.5) / 1000;
}

/* Says which share passes. */
static void
say(struct machine *m, double share, const char *why)
{
	struct breaker *b = m->breaker;

	b->share = rounded(MIN(MAX(share, 0.001), 100));
	m->ret->share = b->share;
	m->ret->changed = true;
	m->ret->reason = why;
	TRACE(m, "half_open (%.3g %%, generation %llu)", b->share,
	    (unsigned long long)b->generation);
}

/* A new word: `share` of the calls, which are `limit` a second. */
static void
say_new(struct machine *m, enum breaker_stage stage, double limit, double share,
    const char *why)
{
	struct breaker *b = m->breaker;

	if (b->state != ROW_HALF_OPEN)
		b->since_ns = m->input->tick_ns;
	if (b->state != ROW_HALF_OPEN || b->stage != stage)
		b->better = b->worse = 0;
	b->state = ROW_HALF_OPEN;
	b->stage = stage;
	b->step = 0;
	b->generation++;
	b->limit = rounded(limit);
	b->word_ns = b->turned_ns = m->input->tick_ns;
	b->open_until_ns = 0;
	b->carried = 0;
	b->asked_ns = 0;
	say(m, share, why);
}

/* Probes: where fewer pass nobody sees the service get well. */
static double
at_least(double demand)
{
	return MIN(MAX(0.003 * demand, 1), 0.2 * demand);
}

/* -- closed: what is to be done ------------------------------------------- */

bool
throttle_sudden(struct machine *m)
{
	const struct breaker_settings *s = m->input->settings;
	int64_t now = tick_s(m);
	struct signal_flow f = sum(m, flows(m)->all, now - BREAKER_SUDDEN_S,
	    now);

	/* Twice as many calls in that time as `min_volume` asks for. */
	return bad(f) >= MAX(0.5, m->breaker->base + 0.1) && count(f) >=
	    MAX(ENOUGH, 2.0 * BREAKER_SUDDEN_S * (double)s->min_volume /
	    (double)s->window_s);
}

/* Would the policy open it though no call had failed? */
static bool
is_of_calls(struct machine *m)
{
	const struct breaker_input *in = m->input;
	struct signal_share none = { .requests = in->evidence.samples };

	return in->bad != 0 && !in->agrees(in->ctx, &none);
}

enum throttle_way
throttle_choose(struct machine *m, bool sudden)
{
	const struct breaker *b = m->breaker;
	int64_t at = tick_s(m);
	struct signal_flow now, last, all;

	if (!is_of_calls(m))
		return THROTTLE_OPEN;
	now = newest(m, flows(m)->all, sudden ? BREAKER_SUDDEN_S - 1 : 5, 30,
	    100, NULL);
	last = sum(m, flows(m)->all, at - BREAKER_SUDDEN_S, at);
	all = sum(m, flows(m)->all, at - MIN(m->input->settings->window_s,
	    (int64_t)SIGNAL_SECONDS), at);
	if (b->base > 0 && now.answered != 0 && !is_lost(now) &&
	    !is_lost(last) && (!more_fail(m, now) || !more_fail(m, all)))
		return THROTTLE_IN_VAIN;
	m->was = rounded(most_fail(last, 0) ? MAX(bad(now), bad(last)) :
	    bad(now));
	if (most_fail(now, 0) || most_fail(last, 0) || count(now) < ENOUGH)
		return THROTTLE_OPEN;
	return bad(now) < bad(all) / 2 ? THROTTLE_WAIT : THROTTLE_TRY;
}

/* Half of what is answered now: fewer would say as much, later. */
static void
begin_trial(struct machine *m, double answered, const char *why)
{
	double wanted = demand(m);
	double limit = MAX(answered / 2, at_least(wanted));

	say_new(m, BREAKER_TRIAL, limit, 100 * limit / wanted,
	    arena_printf(m->arena, "%s; %.3g %% fail: fewer calls pass, to see "
	    "whether that helps", why, 100 * m->breaker->was));
}

/* The same, where calls pass. */
static void
begin_trial_now(struct machine *m, const char *why)
{
	int64_t from_s;
	struct signal_flow f = newest(m, flows(m)->all, 1, 10, ENOUGH, &from_s);

	begin_trial(m, (double)f.answered / (double)(tick_s(m) - from_s), why);
}

void
throttle_remember(struct machine *m)
{
	struct breaker *b = m->breaker;
	double calls = (double)m->input->rate / 1000;
	double seen = best(m, SIGNAL_SECONDS);

	b->before = m->input->rate;
	b->was = m->was;
	/* It failed all the time: that says nothing of how many it can do. */
	if (seen < calls / 4)
		seen = calls;
	/* Nor do a few calls, or no more of them than before it failed: it
	 * answered what there was. */
	b->next = rounded(MAX(0.95 * seen, FEW));
	b->top = seen < FEW || demand(m) < 1.2 * seen ? TOP_UNKNOWN :
	    rounded(seen);
}

void
throttle_try(struct machine *m, const char *why)
{
	begin_trial_now(m, why);
}

/* -- a limit -------------------------------------------------------------- */

static void
set_limit(struct machine *m, double limit, const char *why)
{
	struct breaker *b = m->breaker;
	double wanted = demand(m), share;

	limit = MAX(limit, at_least(wanted));
	if (b->state == ROW_HALF_OPEN && b->stage == BREAKER_LIMIT)
		share = b->share * limit / b->limit;
	else
		share = 100 * limit / wanted;
	if (b->stage != BREAKER_LIMIT)
		b->calm_ns = m->input->tick_ns + WORD_S * NS_PER_S;
	say_new(m, BREAKER_LIMIT, limit, share,
	    arena_printf(m->arena, "%s: %.3g calls a second pass", why, limit));
}

void
throttle_limit(struct machine *m, const char *why)
{
	struct breaker *b = m->breaker;

	/* Not even seen before it opened: all that there were then. */
	if (b->next <= 0)
		b->next = rounded((double)b->before / 1000);
	b->top = MAX(b->top, b->next);
	/* Near the best that was seen it stays for a while. */
	b->grow_ns = m->input->tick_ns +
	    (b->next < 0.9 * b->top ? 0 : 10) * NS_PER_S;
	set_limit(m, b->next, why);
}

/* The share follows the callers, so that the limit stands. */
static bool
strays(struct machine *m)
{
	struct breaker *b = m->breaker;
	int64_t now = tick_s(m);
	int64_t from = MAX(b->turned_ns / NS_PER_S + WORD_S, now - 20);
	double let, due = b->limit * (double)(now - from);

	if (now - from < 4)
		return false;
	let = (double)sum(m, flows(m)->word, from, now).let;
	if (fabs(let - due) < 3 * sqrt(due) + 0.02 * due)
		return false;
	b->turned_ns = m->input->tick_ns;
	say(m, b->share * due / MAX(let, 1), arena_printf(m->arena,
	    "the share follows the callers: %.3g calls a second pass, %.3g "
	    "may", let / (double)(now - from), b->limit));
	return true;
}

/* More than it can do. */
static void
give_way(struct machine *m, bool fails)
{
	struct breaker *b = m->breaker;

	b->top = rounded(best(m, 30));
	b->better = 0;
	b->worse += fails;
	b->grow_ns = m->input->tick_ns + (fails ? 8 : 30) * NS_PER_S;
	b->calm_ns = m->input->tick_ns + (WORD_S + 4) * NS_PER_S;
	set_limit(m, (fails ? 0.85 : 0.95) * b->top,
	    fails ? "calls fail" : "calls pile up");
}

static void
go_up(struct machine *m)
{
	struct breaker *b = m->breaker;
	double step = 0.04 * (double)(1 << MIN(MAX((int)b->better - 2, 0), 4));
	double next = b->limit + MAX(b->limit * MIN(step, 0.5), 2);

	b->worse = 0;
	if (b->limit < 0.9 * b->top)
		next = MIN(2 * b->limit + FEW, 0.95 * b->top);
	else
		b->better = MIN(b->better + 1, 100);
	set_limit(m, next, "calls go well");
}

/* Not even that many are answered. */
static void
go_down(struct machine *m, struct signal_flow f, const char *why)
{
	m->breaker->was = rounded(bad(f));
	machine_open(m, why);
}

/* Too much by far. If it held for a while, what was answered then is what it can
 * do; else half of it is tried, and the way up is short. */
static void
give_in(struct machine *m, struct signal_flow f)
{
	struct breaker *b = m->breaker;
	int64_t lasts = tick_s(m) - b->since_ns / NS_PER_S;
	double done = best(m, (int)MIN(lasts, (int64_t)SIGNAL_SECONDS));

	b->next = rounded(MAX(MIN(0.85 * done, 0.95 * b->limit), b->limit / 2));
	if (b->top >= TOP_UNKNOWN)
		b->top = b->limit;
	go_down(m, f, "most calls fail");
}

/* Most calls go on, whatever the share says: who makes them does not ask, or
 * nobody wants to call more. */
static bool
passes_anyway(const struct machine *m, struct signal_flow f)
{
	double calls = (double)(f.let + f.denied);

	return f.let != 0 &&
	    (double)f.denied / calls <= (1 - m->breaker->share / 100) / 2;
}

static void
limit_tick(struct machine *m)
{
	struct breaker *b = m->breaker;
	int64_t now = tick_s(m), lasts = now - b->word_ns / NS_PER_S;
	int most_s = (int)MIN(MAX(now - word_s(m), 0), 30);
	struct signal_flow f = newest(m, flows(m)->word, MIN(most_s, 2),
	    most_s, ENOUGH, NULL), waits;
	bool fails = more_fail(m, f);

	if (fails && most_fail(f, 0)) {
		give_in(m, f);
		return;
	}
	if (fails && b->worse > 1) {
		b->was = rounded(bad(f));
		b->next = b->limit;
		begin_trial_now(m, "calls fail still");
		return;
	}
	/* What waited is done first. */
	if (lasts < (b->better != 0 ? WORD_S + 3 : WORD_S + 4))
		return;
	waits = sum(m, flows(m)->all, MAX(now - 15, b->calm_ns / NS_PER_S),
	    now);
	if (fails || (double)waits.let - (double)waits.ended > MAX(10, 0.02 *
	    (double)sum(m, flows(m)->all, now - 4, now).let))
		give_way(m, fails);
	else if (b->share >= 100 || passes_anyway(m, waits))
		machine_close(m, "all calls fit");
	else if (!strays(m) && m->input->tick_ns >= b->grow_ns)
		go_up(m);
}

/* -- a trial -------------------------------------------------------------- */

static bool
fewer_fail(struct machine *m)
{
	for (int64_t from = tick_s(m) - 1; from >= word_s(m); from--)
		if (evidence(m, sum(m, flows(m)->word, from, tick_s(m))) < -4)
			return true;
	return false;
}

/* Denying cures nothing: all pass again. Where most fail it does not look well, and
 * is not closed. */
static void
leave_alone(struct machine *m, struct signal_flow f)
{
	struct breaker *b = m->breaker;
	int64_t lasts = AGAIN_S;
	const char *why;

	/* After a time without, it is another trouble. */
	if (m->input->tick_ns - b->again_ns > AGAIN_S * NS_PER_S)
		b->trials = 0;
	lasts <<= MIN(b->trials, (unsigned)AGAIN_DOUBLINGS);
	b->trials++;
	b->base = rounded(count(f) < ENOUGH ? b->was : MAX(b->was, bad(f)));
	b->again_ns = m->input->tick_ns + lasts * NS_PER_S;
	why = arena_printf(m->arena, "denying calls does not help: %.3g %% "
	    "fail with %s, %.3g %% with all; not tried again for %lld min",
	    100 * bad(f), b->share <= 0 ? "a few probes" :
	    arena_printf(m->arena, "%.3g %% of the calls", b->share),
	    100 * b->was, (long long)(lasts / 60));
	if (count(f) < ENOUGH ? b->was >= 0.5 : most_fail(f, 0))
		say_new(m, BREAKER_VAIN, demand(m), 100, why);
	else
		machine_close(m, why);
	m->ret->kept = "no_help";
	m->ret->in_vain = true;
}

static void
give_up(struct machine *m, struct signal_flow f)
{
	struct breaker *b = m->breaker;

	if (count(f) < ENOUGH && evidence(m, f) < 4)
		machine_close(m, "there are too few calls to say more");
	/* More likely fewer fail, or the trouble is over: that it did not help
	 * would be wrong, and keep it from helping the next time. */
	else if (evidence(m, f) < 0 && !most_fail(f, 0))
		machine_close(m, arena_printf(m->arena, "%.3g %% fail now, and "
		    "not %.3g %%", 100 * bad(f), 100 * b->was));
	else
		leave_alone(m, f);
}

/* Calls of before are being worked off: those wait that came since. */
static bool
drains(struct machine *m)
{
	struct signal_flow f = sum(m, flows(m)->all, tick_s(m) - 4, tick_s(m));

	return (double)f.ended > 1.1 * (double)f.let + 5;
}

bool
throttle_doubt(struct machine *m, uint64_t ok, uint64_t failed)
{
	const struct breaker *b = m->breaker;
	struct signal_flow f = { .good = ok, .answered = ok, .failed = failed };

	/* Of what the policy alone sees wrong nothing is learned. */
	if (b->was <= 0 || (double)ok < count(f) / 10)
		return false;
	/* Where none did before, it may end just now: a trial will show it. */
	if (b->worse == 0 && evidence(m, f) >= 4 && !drains(m))
		leave_alone(m, f);
	else
		begin_trial(m, (double)ok / count(f) * MAX(b->next,
		    (double)b->before / 1000), "some probes went well");
	return true;
}

static void
trial_tick(struct machine *m)
{
	struct breaker *b = m->breaker;
	int64_t now = tick_s(m), lasts = now - b->word_ns / NS_PER_S;
	struct signal_flow f = newest(m, flows(m)->word, 1, 5, ENOUGH, NULL);

	if (is_lost(f) || (b->was < 0.5 && most_fail(f, 2))) {
		go_down(m, f, "now most calls fail");
		return;
	}
	if (fewer_fail(m)) {
		throttle_limit(m, "fewer calls fail");
		return;
	}
	f = sum(m, flows(m)->word, MAX(word_s(m) + 1, now - TRIAL_MAX_S), now);
	if (lasts < TRIAL_MIN_S || (evidence(m, f) < 4 && lasts < TRIAL_MAX_S))
		return;
	if (lasts >= DRAIN_MAX_S || !drains(m))
		give_up(m, f);
}

/* -- in vain -------------------------------------------------------------- */

/* All pass, though most fail: until they do not, or it is another trouble. */
static void
vain_tick(struct machine *m)
{
	struct breaker *b = m->breaker;
	struct signal_flow now = newest(m, flows(m)->word, BREAKER_SUDDEN_S, 30,
	    100, NULL);
	struct signal_flow all = sum(m, flows(m)->word, word_s(m), tick_s(m));
	bool again = m->input->tick_ns >= b->again_ns;

	m->ret->kept = "no_help";
	if (is_lost(now)) {
		m->ret->kept = "";
		go_down(m, now, "next to no call goes well now");
	} else if (count(now) >= ENOUGH && !most_fail(now, -2)) {
		machine_close(m, "most calls go well");
	} else if (again || (more_fail(m, now) && more_fail(m, all))) {
		m->ret->kept = "";
		b->was = rounded(bad(now));
		b->base = again ? 0 : b->base;
		begin_trial_now(m,
		    again ? "it is time to try again" : "more calls fail");
	}
}

/* -- the policy's share --------------------------------------------------- */

void
throttle_tell(struct machine *m, double share, const char *why)
{
	double wanted = demand(m);
	double limit = MAX(share * wanted, at_least(wanted));

	say_new(m, BREAKER_TOLD, limit, 100 * limit / wanted,
	    arena_printf(m->arena, "%s; the policy admits %.3g %%", why,
	    100 * share));
}

static void
told_tick(struct machine *m)
{
	const struct breaker_input *in = m->input;
	struct breaker_verdict verdict = { .open = false };
	double wanted, share;

	m->ret->asked = true;
	m->ret->answer = in->judge(in->ctx, false, &verdict);
	if (m->ret->answer == DECIDE_FAILED)
		m->ret->kept = "failed";
	if (m->ret->answer != DECIDE_NUMBER)
		return;
	if (!verdict.open) {
		machine_close(m, "the policy admits all");
		return;
	}
	if (!verdict.has_admit) {
		machine_open(m, "the policy admits none");
		return;
	}
	wanted = demand(m);
	share = 100 * MAX(verdict.admit, at_least(wanted) / wanted);
	if (fabs(share - m->breaker->share) >= 1)
		throttle_tell(m, verdict.admit, "the policy's share changed");
}

void
throttle_tick(struct machine *m)
{
	if (!m->input->evidence.warm)
		return;
	switch (m->breaker->stage) {
	case BREAKER_TRIAL:
		trial_tick(m);
		break;
	case BREAKER_LIMIT:
		limit_tick(m);
		break;
	case BREAKER_VAIN:
		vain_tick(m);
		break;
	case BREAKER_TOLD:
		told_tick(m);
		break;
	case BREAKER_PROBES:
		break; /* probe.c */
	}
}
