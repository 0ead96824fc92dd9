/* Why a circuit is as it is, in a line for people. What it is judged by comes and
 * goes with every lull, and is in no decision: it is said when somebody asks. */
#include "decision/pipeline/internal.h"

static double
percent(uint64_t part, uint64_t whole)
{
	return whole == 0 ? 0 : 100.0 * (double)part / (double)whole;
}

static void
say_calls(const struct deciding *d, struct buf *out)
{
	const struct signal_sums *sums = &d->stats.sums;

	buf_printf(out, "%llu calls in %u s",
	    (unsigned long long)sums->requests, d->window_s);
	if (sums->requests != 0)
		buf_printf(out, ", %.3g %% failed, %.3g %% slow",
		    percent(sums->errors, sums->requests),
		    percent(sums->slow, sums->requests));
}

/* Which of what has_evidence() demands is not there? */
static void
say_evidence(const struct deciding *d, struct buf *out)
{
	const struct decide_evidence *e = &d->in.evidence;
	const struct breaker_settings *s = &d->settings;

	buf_add_c(out, "too little evidence to open it: ");
	if (d->in.tick_ns - d->was.since_ns < NS_PER_S)
		buf_add_c(out, "it was closed only just now");
	else if (!e->warm && signal_whole(&d->stats))
		buf_add_c(out, "nobody said yet which instances are called");
	else if (!e->warm)
		buf_printf(out, "of the last %u s this controller knows %u",
		    d->window_s, d->stats.known_s);
	else if (e->agents_now == 0)
		buf_add_c(out, "no agent reports calls");
	else if (e->coverage * 100 < (double)s->min_coverage)
		buf_printf(out, "%.3g %% of the agents report, min_coverage "
		    "is %lld", e->coverage * 100,
		    (long long)s->min_coverage);
	else {
		say_calls(d, out);
		buf_printf(out, "; min_volume is %lld",
		    (long long)s->min_volume);
	}
}

static void
say_time(int64_t at_ns, struct buf *out)
{
	char time[RFC3339_MAX];

	clock_format_rfc3339(at_ns / NS_PER_S * NS_PER_S, time);
	buf_add_c(out, time);
}

/* Seen a while ago: whatever the policy says now. */
static void
say_no_help(const struct deciding *d, struct buf *out)
{
	buf_printf(out, "denying calls did not help, %.3g %% failed all the "
	    "same: it is not tried again before ", 100 * d->was.base);
	say_time(d->was.again_ns, out);
	buf_add_c(out, ", unless more fail; ");
	say_calls(d, out);
}

static void
say_closed(const struct deciding *d, struct buf *out)
{
	const struct breaker_decision *decision = &d->decision;

	if (strcmp(decision->kept, "no_help") == 0) {
		say_no_help(d, out);
		return;
	}
	if (!decision->asked) {
		say_evidence(d, out);
		return;
	}
	if (decision->answer != DECIDE_NUMBER)
		buf_printf(out, "the policy does not say: %s", d->object.text);
	else if (strcmp(decision->kept, "quorum") == 0)
		buf_add_c(out, "the policy would open it, but too few agents "
		    "agree");
	else
		buf_add_c(out, "the policy keeps it closed");
	buf_add_c(out, "; ");
	say_calls(d, out);
	/* Who agreed, and without whom it would not hold. */
	for (size_t i = 0; i < decision->n_trace; i++)
		if (strncmp(decision->trace[i], "quorum", 6) == 0)
			buf_printf(out, "; %s", decision->trace[i]);
}

static void
say_open(const struct deciding *d, struct buf *out)
{
	bool over = d->in.tick_ns >= d->was.open_until_ns;

	if (d->was.mode == BREAKER_SHADOW)
		buf_add_c(out, "in shadow it is open, and denies nothing; ");
	buf_add_c(out, over ? "its time was over at " :
	    d->was.mode == BREAKER_SHADOW ? "it is judged again at " :
	    "it is tried again at ");
	say_time(d->was.open_until_ns, out);
	if (over)
		buf_add_c(out, ", and there is no agent to try it");
}

/* A share of the calls passes: which, and what for? */
static void
say_share(const struct deciding *d, struct buf *out)
{
	const struct breaker *b = &d->was;

	buf_printf(out, "%.3g %% of the calls pass, ", b->share);
	if (b->stage == BREAKER_TRIAL)
		buf_printf(out, "to see whether fewer fail than %.3g %%; ",
		    100 * b->was);
	else if (b->stage == BREAKER_LIMIT)
		buf_printf(out, "%.3g a second: as many as are answered, and "
		    "more until all fit; ", b->limit);
	else
		buf_add_c(out, "as the policy says; ");
	say_calls(d, out);
}

static void
say_half_open(const struct deciding *d, struct buf *out)
{
	uint64_t ok = d->in.probes_ok, failed = d->in.probes_failed;
	const char *what = d->was.step == 0 ? "probes" : "calls on the way up";

	if (d->was.mode == BREAKER_SHADOW)
		buf_add_c(out, "in shadow it would let fewer through, and denies "
		    "nothing: whether that helps nobody sees");
	else if (d->was.stage == BREAKER_VAIN)
		say_no_help(d, out);
	else if (d->was.stage != BREAKER_PROBES)
		say_share(d, out);
	else if (ok + failed == 0 && !d->in.demand)
		buf_add_c(out, "nobody calls: it waits for somebody who does");
	else
		buf_printf(out, "%s: %llu went well, %llu failed", what,
		    (unsigned long long)(ok + d->was.carried),
		    (unsigned long long)failed);
}

const char *
circuit_look(const struct deciding *d)
{
	struct buf text = { 0 };
	const char *line;

	if (d->object.hold != NULL)
		buf_add_c(&text, object_hold_text(&d->object));
	else if (d->in.local)
		buf_add_c(&text, "each agent decides for itself");
	else if (d->decision.changed)
		buf_add_c(&text, d->decision.reason);
	else if (d->waits && (d->left_out || d->too_many))
		buf_add_c(&text, "worse than the others, but none is left out "
		    "while the service's own circuit limits calls");
	else if (d->in.apart && !d->left_out)
		buf_add_c(&text, d->too_many ?
		    "worse than the others, but enough of them are open" :
		    "no worse than the others");
	else if (d->was.state == ROW_CLOSED)
		say_closed(d, &text);
	else if (d->was.state == ROW_OPEN)
		say_open(d, &text);
	else
		say_half_open(d, &text);
	line = one_line(d->object.arena, buf_str(&text));
	buf_fini(&text);
	return line;
}
