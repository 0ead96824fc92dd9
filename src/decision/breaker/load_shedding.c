/* The controllers' response to failing calls under the adaptive strategy. They reject calls
 * only if almost none succeeds. An overload is left to the agents, which limit the calls in
 * flight within a second (limiter.h).
 *
 * - Trial: all calls are admitted for TRIAL_S. If the agents' limits or anything else halve
 *   the failure ratio, the circuit closes.
 * - Ineffective: the failure ratio stayed, so load is not its cause. If at least half of the
 *   calls fail, the circuit stays half-open, and rejects nothing until almost all do.
 * - Failed answers, such as status 500, open the circuit only while no call succeeds (answers.h).
 * - Late calls without errors may still succeed, so they open the circuit only
 *   if no answer follows. It closes again if their answers arrive after all.
 *
 * Rejected designs: admitting a share of the calls to find the capacity (a trial loses calls
 * that would succeed, and the share lags seconds behind the demand); counting only completed
 * calls (hanging calls never complete).
 *
 * Invariants (tests/unit/decision/breaker/test_load_shedding.c):
 * 1. A trial rejects no call. It ends after TRIAL_S, or ANSWERS_ONLY_S if all answers fail.
 * 2. A policy's share is never too small to observe the dependency. */
#include <math.h>

#include "decision/breaker/answers.h"
#include "decision/breaker/internal.h"

enum {
	MIN_CALLS = 20, /* Calls needed for a significant sample. */
	OPEN_LOSS_MS = 900, /* Of traffic that would succeed: 3% of a 30 s window. */
	EXPECTED_ANSWERS = 10, /* Chance yields none of so many once in 22,000 ticks. */
	EVIDENCE_S = 30, /* The default window. */
	TRIAL_S = 10,
	DRAIN_S = 10, /* Time that a dependency gets to work off its queue. */
	TRIAL_BACKOFF_S = 600, /* Delay before the next trial; doubles each time. */
	TRIAL_BACKOFF_DOUBLINGS = 6,
	ANSWER_WAIT_S = 6, /* Time for which late calls may be slow rather than hung. */
	SLOW_MEMORY_S = 30, /* The same, after slow calls were answered. */
};

/* Call statistics */

static int64_t
tick_s(const struct breaker_ctx *m)
{
	return m->input->tick_ns / NS_PER_S;
}

/* Returns how many of the known seconds lie after `from_s`. A stored time can be
 * anywhere after a clock jump, so no loop may use one directly. */
static int
seconds_since(const struct breaker_ctx *m, int64_t from_s)
{
	return (int)MIN(MAX(tick_s(m) - from_s, 0), (int64_t)WINDOW_EXACT_S);
}

static const struct breaker_flows *
flows(struct breaker_ctx *m)
{
	if (m->flows == NULL)
		m->flows = m->input->flows(m->input->ctx);
	return m->flows;
}

/* Sums the known seconds in [from_s, to_s). */
static struct metric_flow
sum(const struct breaker_ctx *m, const struct metric_flow *seconds, int64_t from_s, int64_t to_s)
{
	int64_t begin_s = tick_s(m) - WINDOW_EXACT_S;
	struct metric_flow ret = { 0 };

	for (int64_t s = MAX(from_s, begin_s); s < MIN(to_s, tick_s(m)); s++) {
		const struct metric_flow *flow = &seconds[s - begin_s];

		ret.admitted += flow->admitted;
		ret.rejected += flow->rejected;
		ret.good += flow->good;
		ret.failed += flow->failed;
		ret.late += flow->late;
		ret.succeeded += flow->succeeded;
		ret.ended += flow->ended;
		ret.answered += flow->answered;
	}
	return ret;
}

/* Sums the last `seconds` over all generations. */
static struct metric_flow
sum_last(struct breaker_ctx *m, int seconds)
{
	return sum(m, flows(m)->all, tick_s(m) - seconds, tick_s(m));
}

static double
count(struct metric_flow f)
{
	return (double)(f.good + f.failed + f.late);
}

/* Returns the ratio of failed or slow calls. */
static double
failure_ratio(struct metric_flow f)
{
	return count(f) > 0 ? (double)(f.failed + f.late) / count(f) : 0;
}

static const char *
describe_successes(const struct breaker_ctx *m, struct metric_flow f)
{
	return arena_printf(m->arena, "%.3g%% of the last %.0f calls succeeded",
	    MIN(100 * (double)f.succeeded / MAX(count(f), 1), 100), count(f));
}

/* Returns true if at most half of the calls got a response, by a margin of
 * `sigmas` standard deviations. Slow calls count as responses, which opening
 * the circuit would lose. */
static bool
majority_fails(struct metric_flow f, double sigmas)
{
	return count(f) >= MIN_CALLS &&
	    (double)f.succeeded <= count(f) / 2 - sigmas * sqrt(count(f)) / 2;
}

static bool
is_below_threshold(struct metric_flow f)
{
	return (double)f.succeeded < count(f) / BREAKER_DOWN_DIVISOR;
}

/* Returns true if no call got a response, or fewer than 5% by three standard deviations. */
static bool
almost_all_fail(struct metric_flow f)
{
	double expected = count(f) / BREAKER_DOWN_DIVISOR;

	return count(f) >= MIN_CALLS &&
	    (double)f.succeeded <= MAX(expected - 3 * sqrt(expected), 0);
}

/* Returns true if the failure ratio exceeds the level at which shedding was
 * ineffective, by at least `sigmas` standard errors. */
static bool
more_fail(const struct breaker_ctx *m, struct metric_flow f, double sigmas)
{
	double share = failure_ratio(f), base = m->breaker->failure_floor;

	return count(f) >= MIN_CALLS && share >= base + 0.1 &&
	    share - sigmas * sqrt(share * (1 - share) / count(f)) > base;
}

/* Returns true if the failures justify a trial before the next one is due. The
 * margin is wide because the last trial saw few calls, and every tick asks. */
static bool
is_worse(const struct breaker_ctx *m, struct metric_flow now, struct metric_flow window)
{
	return more_fail(m, now, 2) && more_fail(m, window, 7);
}

/* Sums the most recent seconds, from `min_s` up to `max_s` of them, until they
 * contain `calls` calls. */
static struct metric_flow
sum_recent(struct breaker_ctx *m, int min_s, int max_s, double calls)
{
	const struct metric_flow *seconds = flows(m)->all;
	int64_t from_s = tick_s(m) - min_s;
	struct metric_flow f = sum(m, seconds, from_s, tick_s(m));

	while (count(f) < calls && from_s > tick_s(m) - max_s)
		f = sum(m, seconds, --from_s, tick_s(m));
	return f;
}

/* Sums enough of the last calls to tell an outage from chance: as many as would contain
 * EXPECTED_ANSWERS at the success rate before the last answer. If those are just below the
 * threshold, only the whole window can show that it is no chance. */
static struct metric_flow
sum_conclusive(struct breaker_ctx *m)
{
	const struct metric_flow *seconds = flows(m)->all;
	int64_t first_s = tick_s(m) - EVIDENCE_S, last_s = tick_s(m) - 1;
	struct metric_flow before = { 0 }, f;
	double calls_per_answer = 1;

	while (last_s > first_s && sum(m, seconds, last_s, last_s + 1).succeeded == 0)
		last_s--;
	/* An outage begins within the second of the last answer, so that one is left out. */
	for (int64_t s = last_s - 1;
	    s >= first_s && (count(before) < MIN_CALLS || before.succeeded < 2); s--)
		before = sum(m, seconds, s, last_s);
	if (before.succeeded != 0)
		calls_per_answer = MIN(count(before) / (double)before.succeeded,
		    BREAKER_DOWN_DIVISOR);
	f = sum_recent(m, 1, EVIDENCE_S, MAX(MIN_CALLS, EXPECTED_ANSWERS * calls_per_answer));
	return is_below_threshold(f) && !almost_all_fail(f) ? sum_last(m, EVIDENCE_S) : f;
}

/* Returns the demand in calls per second, ignoring idle seconds before it began. */
static double
demand(struct breaker_ctx *m)
{
	int64_t now = tick_s(m), from = now - 5;
	struct metric_flow f = sum(m, flows(m)->all, from, now), first;

	while (from < now - 1) {
		first = sum(m, flows(m)->all, from, from + 1);
		if (first.admitted + first.rejected != 0)
			break;
		from++;
	}
	return MAX((double)(f.admitted + f.rejected) / (double)(now - from), 0.1);
}

/* Returns true if calls are late, and few end without success. */
static bool
is_only_late(struct metric_flow f)
{
	return (double)f.ended - (double)f.succeeded < (double)f.late / 10;
}

/* Returns true if the late calls may still succeed. Until its first answer, a
 * dependency that became slow looks like one that hangs. */
static bool
expects_answers(struct breaker_ctx *m)
{
	struct metric_flow recent = sum_last(m, ANSWER_WAIT_S);
	struct metric_flow all = sum_last(m, SLOW_MEMORY_S);

	return is_only_late(recent) &&
	    (all.late - recent.late <= recent.late / 10 ||
		all.succeeded > all.good + all.late / 20);
}

/* Returns true if calls have failed with answers, and the dependency still answers. */
static bool
fails_with_answers(struct breaker_ctx *m)
{
	struct metric_flow f = sum_recent(m, BREAKER_SUDDEN_S, EVIDENCE_S, MIN_CALLS);

	f.succeeded += f.answered;
	return sum_last(m, WINDOW_EXACT_S).answered != 0 && !is_below_threshold(f);
}

/* Returns how many of the known seconds count as evidence about answers. A closed circuit leaves
 * out those before it closed, in which the other callers had no chance to succeed. */
static int
answers_evidence_s(const struct breaker_ctx *m)
{
	const struct breaker *b = m->breaker;

	return b->state == ROW_CLOSED ? seconds_since(m, b->since_ns / NS_PER_S) : WINDOW_EXACT_S;
}

/* Returns true if other calls may succeed beside those answers. */
static bool
others_may_succeed(struct breaker_ctx *m)
{
	const struct breaker *b = m->breaker;
	int n = answers_evidence_s(m);

	/* The circuit may have rejected those calls until the trial began. */
	if (b->stage == BREAKER_TRIAL && seconds_since(m, b->stage_ns / NS_PER_S) < ANSWERS_ONLY_S)
		return true;
	/* A trial has found them beside a majority of failures. They may just be far apart. */
	if (b->state == ROW_CLOSED && b->failure_floor >= 0.5)
		return true;
	return !answers_only_fail(flows(m)->all + WINDOW_EXACT_S - n, (size_t)n);
}

/* Returns true if most failures of `f` may be those of bad requests to a healthy service. */
static bool
blames_bad_requests(struct breaker_ctx *m, struct metric_flow f)
{
	return 2 * f.answered > f.failed + f.late && fails_with_answers(m) && others_may_succeed(m);
}

/* Returns true if the dependency answered until recently, and its silence has another
 * explanation than an outage. At the onset of an overload, agents reject calls without having
 * tripped, and all others time out until the queue is gone. When answers become slow, the
 * errors arrive first, and calls accumulate in flight. Late calls that follow late answers wait
 * in a queue, which the agents' limits or its own end will drain. */
static bool
may_answer(struct breaker_ctx *m)
{
	const struct metric_processes *processes = &m->input->processes.all;
	struct metric_flow last = sum_last(m, 1), all = sum_last(m, SLOW_MEMORY_S);

	/* A busy process with a fault of its own can outweigh all healthy ones. */
	if (processes->succeeding != 0 && processes->calling > 1)
		return true;
	if (processes->tripped != 0 && 2 * processes->tripped >= processes->calling)
		return false;
	if (last.late > last.failed && all.succeeded >= all.good + MIN_CALLS)
		return true;
	return sum_last(m, DRAIN_S).succeeded >= MIN_CALLS &&
	    (last.rejected != 0 || (last.failed != 0 && 4 * last.ended < 3 * last.admitted));
}

/* Returns true if opening the circuit might lose calls, although almost all have failed. */
static bool
may_succeed(struct breaker_ctx *m)
{
	return fails_with_answers(m) ? others_may_succeed(m) : may_answer(m);
}

/* Returns true if almost no call of `f` has succeeded, or will. */
static bool
is_down(struct breaker_ctx *m, struct metric_flow f)
{
	return almost_all_fail(f) && !expects_answers(m) && !may_succeed(m);
}

bool
load_shedding_close_if_only_slow(struct breaker_ctx *m)
{
	int64_t now = tick_s(m);
	struct metric_flow f;
	uint64_t late = 0;
	bool overdue;

	if (m->input->settings->ramp_s >= 0 || m->input->per_instance ||
	    m->breaker->failures_before <= 0 || !m->input->evidence.warm)
		return false;
	f = sum_last(m, 2);
	/* A probe can outlast its round without ever counting as late. */
	overdue = f.succeeded != 0 && m->breaker->failed_rounds != 0 &&
	    (m->breaker->state == ROW_OPEN ||
		sum(m, flows(m)->current, now - 2, now).succeeded == 0) &&
	    m->input->probes_ok == 0 && sum_last(m, SLOW_MEMORY_S).failed == 0;
	if ((f.succeeded <= f.good && !overdue) || f.succeeded < f.ended - f.ended / 10)
		return false;
	/* An overloaded dependency answers at a lower rate than it was called. */
	for (int64_t s = now - SLOW_MEMORY_S; s <= now; s++)
		late = MAX(late, sum(m, flows(m)->all, s - 4, s).late);
	if (3 * f.succeeded < late)
		return false;
	breaker_close(m, "the calls are slow, but they succeed");
	return true;
}

/* Admission updates for the agents */

static double
rounded(double d)
{
	return floor(d * 1000 + 0.5) / 1000;
}

/* Starts a generation that admits `share` percent of the calls. */
static void
start_generation(struct breaker_ctx *m, enum breaker_stage stage, double share, const char *reason)
{
	struct breaker *b = m->breaker;

	if (b->state != ROW_HALF_OPEN)
		b->since_ns = m->input->tick_ns;
	b->state = ROW_HALF_OPEN;
	b->stage = stage;
	b->stage_ns = m->input->tick_ns;
	b->step = b->failed_rounds = 0;
	b->generation++;
	b->open_until_ns = 0;
	b->carried = 0;
	b->demand_ns = 0;
	b->share = rounded(MIN(MAX(share, 0.001), 100));
	m->ret->share = b->share;
	m->ret->changed = true;
	m->ret->reason = reason;
	TRACE(m, "half_open (%.3g%%, generation %llu)", b->share,
	    (unsigned long long)b->generation);
}

/* Choosing a response in the closed state */

bool
load_shedding_is_sudden_outage(struct breaker_ctx *m)
{
	const struct breaker_settings *s = m->input->settings;
	int64_t now = tick_s(m);
	struct metric_flow f = sum(m, flows(m)->all, now - BREAKER_SUDDEN_S, now);

	/* Require twice the call rate that `min_volume` implies. */
	return failure_ratio(f) >= MAX(0.5, m->breaker->failure_floor + 0.1) &&
	    count(f) >=
	    MAX(MIN_CALLS, 2.0 * BREAKER_SUDDEN_S * (double)s->min_volume / (double)s->window_s);
}

/* Returns true if failed calls caused the verdict: the policy would not open
 * the circuit without them. */
static bool
caused_by_failures(struct breaker_ctx *m, enum verdict_source source)
{
	const struct breaker_input *in = m->input;
	struct window_share none = { .requests = in->evidence.samples };

	return in->bad != 0 && !in->agrees(in->ctx, source, &none);
}

/* Returns true if calls are still as late as in `window`, and their answers arrive. */
static bool
is_steadily_slow(struct breaker_ctx *m, struct metric_flow window)
{
	struct metric_flow last = sum_last(m, BREAKER_SUDDEN_S);

	return last.succeeded > MAX(last.good, sum_last(m, BREAKER_SUDDEN_S - 1).succeeded) &&
	    failure_ratio(sum_last(m, 1)) >= failure_ratio(window) / 2;
}

/* Returns true if opening would lose so few calls that stopping the others outweighs it. A
 * shorter open time loses fewer. */
static bool
few_succeed(const struct breaker_ctx *m, struct metric_flow f)
{
	double share = (double)OPEN_LOSS_MS / (double)m->input->settings->open_ms;

	return (double)f.succeeded <= count(f) * MIN(MAX(share, 0.1), 0.5);
}

enum load_shedding_action
load_shedding_choose(struct breaker_ctx *m, enum verdict_source source, bool sudden)
{
	const struct breaker *b = m->breaker;
	int64_t at = tick_s(m);
	int window_s = (int)MIN(m->input->settings->window_s, (int64_t)WINDOW_EXACT_S);
	struct metric_flow now, last, all;
	bool slow, few, down, outage;

	if (!caused_by_failures(m, source))
		return LOAD_SHEDDING_OPEN;
	/* The failures are then those of faulty processes, which have already stopped calling. */
	if (m->input->processes.all.tripped != 0 && m->input->processes.all.succeeding != 0)
		return LOAD_SHEDDING_WAIT;
	now = sum_recent(m, sudden ? BREAKER_SUDDEN_S - 1 : 5, 30, 100);
	last = sum(m, flows(m)->all, at - BREAKER_SUDDEN_S, at);
	all = sum_last(m, window_s);
	/* Even a trial would be an incident, and would switch off the agents' own breakers. */
	if (blames_bad_requests(m, sum_last(m, MIN(window_s, answers_evidence_s(m))))) {
		m->ret->limited_by = "no_help";
		return LOAD_SHEDDING_INEFFECTIVE;
	}
	slow = expects_answers(m);
	/* A few calls often fail far more than the average by chance. */
	few = count(last) < 3 * MIN_CALLS;
	/* After an ineffective trial every tick asks, so that chance would soon answer. */
	down = now.succeeded == 0 || (b->failure_floor == 0 && is_below_threshold(now)) ||
	    almost_all_fail(sum_conclusive(m));
	if (b->failure_floor > 0 && (slow || !down) && !is_worse(m, now, all))
		return LOAD_SHEDDING_INEFFECTIVE;
	outage = majority_fails(last, few ? 2 : 0);
	m->failure_ratio = rounded(outage ? MAX(failure_ratio(now), failure_ratio(last)) :
					    failure_ratio(now));
	if (slow)
		return is_steadily_slow(m, all) ? LOAD_SHEDDING_TRIAL : LOAD_SHEDDING_WAIT;
	/* The calls of a killed client never end either, but no more follow. */
	if (is_only_late(all) && last.late <= last.good && last.failed == 0)
		return LOAD_SHEDDING_WAIT;
	/* Opening never adds goodput, so it is for outages, unless `ramp_s` asks for more. */
	if (down ||
	    (m->input->settings->ramp_s >= 0 &&
		(few_succeed(m, now) || (outage && few_succeed(m, last)) ||
		    almost_all_fail(sum_last(m, 1)))))
		return may_succeed(m) ? LOAD_SHEDDING_TRIAL : LOAD_SHEDDING_OPEN;
	return failure_ratio(now) < failure_ratio(all) / 2 ? LOAD_SHEDDING_WAIT :
							     LOAD_SHEDDING_TRIAL;
}

/* Trial */

void
load_shedding_start_trial(struct breaker_ctx *m, const char *reason)
{
	start_generation(m, BREAKER_TRIAL, 100,
	    arena_printf(m->arena, "%s, so the agents limit the calls in flight if they queue up",
		reason));
}

bool
load_shedding_accepts_answers(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;
	const struct breaker *b = m->breaker;
	struct metric_flow f;

	if (breaker_strategy(in->settings, b->source) != ROW_ADAPTIVE || b->failures_before <= 0 ||
	    in->per_instance)
		return false;
	f = sum(m, flows(m)->current, tick_s(m) - WINDOW_EXACT_S, tick_s(m));
	if (f.answered == 0 ||
	    answers_missing(f) * 100 > (uint64_t)in->settings->probe_failures * f.ended)
		return false;
	/* A service that has failed every call first gets a rest. */
	return sum_last(m, ANSWERS_ONLY_S).succeeded != 0 ||
	    seconds_since(m, b->down_ns / NS_PER_S) >= ANSWERS_ONLY_S;
}

bool
load_shedding_on_probe_failure(struct breaker_ctx *m, uint64_t ok, uint64_t failed)
{
	struct metric_flow f = { .good = ok, .succeeded = ok, .failed = failed };

	/* A trial cannot evaluate a verdict that failed calls did not cause. */
	if (m->breaker->failures_before <= 0 || (double)ok < count(f) / 10)
		return false;
	m->breaker->failures_before = rounded(failure_ratio(f));
	load_shedding_start_trial(m, "some probes succeeded");
	return true;
}

bool
load_shedding_open_if_down(struct breaker_ctx *m)
{
	struct metric_flow f = sum_conclusive(m);

	if (!is_down(m, f))
		return false;
	m->breaker->failures_before = rounded(failure_ratio(f));
	breaker_open(m, describe_successes(m, f));
	return true;
}

/* Records that shedding is ineffective. The circuit stays half-open if most calls fail. */
static void
mark_ineffective(struct breaker_ctx *m, struct metric_flow f)
{
	struct breaker *b = m->breaker;
	int64_t duration_s = TRIAL_BACKOFF_S;
	const char *reason;

	/* After a long healthy period this is a new incident. */
	if (m->input->tick_ns - b->next_trial_ns > TRIAL_BACKOFF_S * NS_PER_S)
		b->trials = 0;
	duration_s <<= MIN(b->trials, (unsigned)TRIAL_BACKOFF_DOUBLINGS);
	b->trials++;
	/* The ratio before the trial may include calls from before the fault. */
	b->failure_floor = rounded(MAX(b->failures_before, failure_ratio(f)));
	b->next_trial_ns = m->input->tick_ns + duration_s * NS_PER_S;
	reason = arena_printf(m->arena,
	    "rejecting calls does not help (%.3g%% failed or were slow before the trial, and "
	    "%.3g%% during it), so the next trial waits for %lld min",
	    100 * b->failures_before, 100 * failure_ratio(f), (long long)(duration_s / 60));
	if (majority_fails(f, 0) && !blames_bad_requests(m, f))
		start_generation(m, BREAKER_INEFFECTIVE, 100, reason);
	else
		breaker_close(m, reason);
	m->ret->limited_by = "no_help";
	m->ret->shedding_ineffective = true;
}

static void
trial_tick(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	int duration_s = seconds_since(m, b->stage_ns / NS_PER_S);
	struct metric_flow all = sum_last(m, duration_s);
	/* The first half still has the timeouts of calls that queued up before the limits. */
	struct metric_flow result = sum_recent(m, 1, TRIAL_S / 2, 100);

	if (load_shedding_open_if_down(m) || duration_s < TRIAL_S)
		return;
	if (all.succeeded == 0 && duration_s < ANSWERS_ONLY_S && fails_with_answers(m))
		return;
	if (count(result) < MIN_CALLS)
		result = all;
	if (count(all) < MIN_CALLS)
		breaker_close(m,
		    arena_printf(m->arena,
			"the trial had only %.0f of the %d calls that a conclusion needs",
			count(all), MIN_CALLS));
	else if (failure_ratio(result) < b->failures_before / 2)
		breaker_close(m,
		    arena_printf(m->arena,
			"the share of failed or slow calls fell from %.3g%% to %.3g%%",
			100 * b->failures_before, 100 * failure_ratio(result)));
	else
		mark_ineffective(m, all);
}

/* Ineffective shedding */

/* Admits all calls although most fail, until they recover or almost all fail. */
static void
ineffective_tick(struct breaker_ctx *m)
{
	struct metric_flow now = sum_recent(m, BREAKER_SUDDEN_S, 30, 100);

	if (load_shedding_open_if_down(m))
		return;
	m->ret->limited_by = "no_help";
	if (count(now) >= MIN_CALLS && !majority_fails(now, -2))
		breaker_close(m, describe_successes(m, now));
}

/* Share set by the policy */

/* Returns `share` in percent, or the least at which a recovery can still be observed. */
static double
observable_percent(struct breaker_ctx *m, double share)
{
	return 100 * MAX(share, MIN(MAX(0.003, 1 / demand(m)), 0.2));
}

void
load_shedding_apply_policy_share(struct breaker_ctx *m, double share, const char *reason)
{
	start_generation(m, BREAKER_POLICY_SHARE, observable_percent(m, share),
	    arena_printf(m->arena, "%s, so the policy admits %.3g%% of the calls", reason,
		100 * share));
}

static void
policy_share_tick(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;
	struct breaker_verdict verdict = { .open = false };

	m->ret->evaluated = true;
	m->ret->outcome = in->evaluate(in->ctx, false, &verdict);
	if (m->ret->outcome == POLICY_FAILED)
		m->ret->limited_by = "failed";
	/* With calls to judge, an undefined share means that its condition has ended. */
	if (m->ret->outcome == POLICY_FAILED ||
	    (m->ret->outcome == POLICY_UNDEFINED && in->evidence.samples == 0))
		return;
	if (!breaker_verdict_opens(&verdict, m->breaker->source)) {
		breaker_close(m, in->cause(in->ctx, verdict.source, ""));
		return;
	}
	if (!verdict.has_admit) {
		breaker_open(m, in->cause(in->ctx, verdict.source, ""));
		return;
	}
	if (fabs(observable_percent(m, verdict.admit) - m->breaker->share) >= 1)
		load_shedding_apply_policy_share(m, verdict.admit, "the verdict has changed");
}

void
load_shedding_tick(struct breaker_ctx *m)
{
	if (!m->input->evidence.warm)
		return;
	switch (m->breaker->stage) {
	case BREAKER_TRIAL:
		trial_tick(m);
		break;
	case BREAKER_INEFFECTIVE:
		ineffective_tick(m);
		break;
	case BREAKER_POLICY_SHARE:
		policy_share_tick(m);
		break;
	case BREAKER_PROBES:
		break; /* Handled in half_open.c. */
	}
}
