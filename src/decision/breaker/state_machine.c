/* The circuit breaker state machine: closed, open and half-open. half_open.c
 * and load_shedding.c implement the half-open stages.
 *
 *   from              condition                      to
 *   CLOSED            almost no call gets a response OPEN
 *   CLOSED            some calls fail                HALF_OPEN trial
 *   CLOSED            a quorum of processes tripped  OPEN outage (outage.c)
 *   CLOSED or trial   a `trip` rule matches          OPEN
 *   any               such a rule reads no metric    OPEN, without probes
 *   OPEN by a rule    the rule has ended             CLOSED
 *   OPEN outage       a call is answered             CLOSED
 *   OPEN              the timer expires              HALF_OPEN probes
 *   HALF_OPEN probes  probes fail                    OPEN
 *   HALF_OPEN probes  probes succeed                 CLOSED
 *   HALF_OPEN probes  some probes succeed            HALF_OPEN trial
 *   HALF_OPEN trial   almost all calls fail          OPEN
 *   HALF_OPEN trial   its time ends                  CLOSED (*)
 *
 *   (*) If at least half fail, it stays half-open and admits all calls.
 *
 * Only the adaptive strategy has trials. Otherwise the policy's verdict
 * opens the circuit, and successful probes close it.
 *
 * A verdict on calls counts only if there is evidence. Missing evidence never changes the state. In
 * the half-open state only calls of the current generation count. */
#include "decision/breaker/internal.h"

#define RULE_ENDED "the rule that opened the circuit no longer matches"

enum row_state
breaker_effective(enum breaker_mode mode, enum row_state state)
{
	const enum row_state effective[] = {
		[BREAKER_AUTO] = state,
		[BREAKER_FORCED_OPEN] = ROW_OPEN,
		[BREAKER_FORCED_CLOSED] = ROW_CLOSED,
		[BREAKER_OBSERVE] = ROW_CLOSED,
	};

	return effective[mode];
}

bool
breaker_is_held_by_rule(const struct breaker *breaker)
{
	return breaker->state != ROW_CLOSED && breaker->source == VERDICT_RULE;
}

enum row_strategy
breaker_strategy(const struct breaker_settings *settings, enum verdict_source source)
{
	if (source == VERDICT_RULE)
		return ROW_AS_WRITTEN;
	if (source == VERDICT_DEFAULT && settings->is_default_adaptive)
		return ROW_ADAPTIVE;
	return settings->strategy;
}

static bool
is_adaptive(const struct breaker_ctx *m, enum verdict_source source)
{
	return breaker_strategy(m->input->settings, source) == ROW_ADAPTIVE;
}

static bool
allows_no_probes(const struct breaker_ctx *m)
{
	return m->breaker->source == VERDICT_RULE && m->input->rule.ignores_calls;
}

bool
breaker_verdict_opens(const struct breaker_verdict *verdict, enum verdict_source source)
{
	return verdict->open && (source == VERDICT_DEFAULT || verdict->source == source);
}

int64_t
breaker_least_volume(const struct breaker_settings *settings)
{
	int64_t least = settings->min_volume;

	for (size_t level = 0; level < SCOPE_LEVELS; level++)
		least = MIN(least, settings->trip_evidence[level].min_volume);
	return least;
}

/* Transitions */

enum { DEFAULT_MAX_OPEN_MS = 60000, OUTAGE_DIVISOR = 30 };

int64_t
breaker_max_open_ms(const struct breaker_settings *settings)
{
	return settings->max_open_ms != 0 ? settings->max_open_ms :
					    MAX(settings->open_ms, (int64_t)DEFAULT_MAX_OPEN_MS);
}

int64_t
breaker_open_ns(const struct breaker_settings *settings, struct str key, uint64_t opens,
    unsigned level)
{
	int64_t max_ns = breaker_max_open_ms(settings) * NS_PER_MS;
	int64_t ns = settings->open_ms * NS_PER_MS, spread, jitter;

	for (; level > 0 && ns < max_ns; level--)
		ns *= 2;
	ns = MIN(ns, max_ns);
	spread = ns / 100 * settings->jitter;
	jitter = (int64_t)(decision_hash(key, opens) % (uint64_t)(2 * spread + 1)) - spread;
	return MIN(ns + jitter, max_ns);
}

/* Returns the duration of this opening. If `max_open_ms` is set, each failed
 * attempt doubles it (exponential backoff). Otherwise it is a fraction of the
 * outage so far: a one-minute outage is probed every few seconds, and a one-day
 * outage once a minute. */
static int64_t
open_ns(const struct breaker_ctx *m, bool first)
{
	const struct breaker_settings *s = m->input->settings;
	const struct breaker *b = m->breaker;
	bool doubles = first || s->max_open_ms != 0 || b->level == 0;
	int64_t ns = breaker_open_ns(s, m->input->key, b->opens, doubles ? b->level : b->level - 1);

	if (s->max_open_ms != 0)
		return ns;
	return MIN(MAX(ns, (m->input->tick_ns - b->down_ns) / OUTAGE_DIVISOR),
	    breaker_max_open_ms(s) * NS_PER_MS);
}

void
breaker_open(struct breaker_ctx *m, const char *reason)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;
	bool first = b->state == ROW_CLOSED;
	int64_t ns;

	/* Failed probes continue the current outage. */
	if (b->state != ROW_HALF_OPEN || b->stage != BREAKER_PROBES || b->down_ns == 0) {
		b->down_ns = in->tick_ns;
		b->failed_rounds = 0;
	} else {
		b->failed_rounds = MIN(b->failed_rounds + 1, 1000);
	}
	b->opens++;
	b->scheduled_ns = 0;
	b->step = 0;
	b->stage = BREAKER_PROBES;
	b->share = 0;
	ns = open_ns(m, first);
	if (b->level < BREAKER_LEVEL_MAX && (first || in->settings->max_open_ms != 0))
		b->level++;
	b->state = ROW_OPEN;
	b->since_ns = in->tick_ns;
	b->open_until_ns = in->tick_ns + ns;
	b->carried = 0;
	b->demand_ns = 0;
	m->ret->changed = true;
	if (allows_no_probes(m))
		m->ret->reason = arena_printf(m->arena,
		    "%s, so the circuit is open while the rule matches", reason);
	else
		m->ret->reason = arena_printf(m->arena, "%s, so the circuit is open for %.1f s",
		    reason, (double)ns / (double)NS_PER_S);
	TRACE(m, "open (for %.1f s, opening %llu)", (double)ns / (double)NS_PER_S,
	    (unsigned long long)b->opens);
}

void
breaker_close(struct breaker_ctx *m, const char *reason)
{
	struct breaker *b = m->breaker;

	b->state = ROW_CLOSED;
	b->source = VERDICT_DEFAULT;
	b->stage = BREAKER_PROBES;
	b->share = 0;
	b->step = 0;
	b->rate_before = 0;
	b->scheduled_ns = 0;
	b->since_ns = m->input->tick_ns;
	b->open_until_ns = 0;
	b->carried = 0;
	b->demand_ns = 0;
	m->ret->changed = true;
	m->ret->reason = reason;
	TRACE(m, "closed");
}

/* The closed state */

static bool
has_evidence(struct breaker_ctx *m)
{
	const struct decision_evidence *e = &m->input->evidence;
	const struct breaker_settings *s = m->input->settings;

	/* A few calls are enough evidence if all of them failed. */
	return e->warm && e->agents_now != 0 && e->coverage * 100 >= COVERAGE_MIN_PERCENT &&
	    (e->samples >= (uint64_t)s->min_volume ||
		(s->consecutive_failures != 0 &&
		    m->input->consecutive_failures >= (uint64_t)s->consecutive_failures));
}

/* Returns true if the policy wants to open the circuit. A long window dilutes
 * an outage that has just begun, so the last seconds are evaluated as well if
 * most of their calls failed. */
static bool
policy_wants_open(struct breaker_ctx *m, struct breaker_verdict *verdict, bool *ret_sudden)
{
	const struct breaker_input *in = m->input;

	m->ret->evaluated = true;
	*ret_sudden = false;
	m->ret->outcome = in->evaluate(in->ctx, false, verdict);
	if (m->ret->outcome == POLICY_DEFINED && !verdict->open && in->bad != 0 &&
	    is_adaptive(m, verdict->source) && load_shedding_is_sudden_outage(m)) {
		*ret_sudden = true;
		m->ret->outcome = in->evaluate(in->ctx, true, verdict);
		/* A verdict applies as written only if it holds for the whole window. */
		if (!is_adaptive(m, verdict->source))
			*verdict = (struct breaker_verdict){ .open = verdict->open };
	}
	if (m->ret->outcome == POLICY_FAILED)
		m->ret->limited_by = "failed";
	return m->ret->outcome == POLICY_DEFINED && verdict->open;
}

void
breaker_trip(struct breaker_ctx *m, const char *reason)
{
	struct breaker *b = m->breaker;
	int64_t decay = MAX(m->input->tick_ns - b->since_ns, 0) / S_TO_NS(BREAKER_DECAY_S);

	b->level = decay >= (int64_t)b->level ? 0 : b->level - (unsigned)decay;
	breaker_open(m, reason);
}

static void
set_source(struct breaker_ctx *m, enum verdict_source source)
{
	m->breaker->source = source;
	m->breaker->rate_before = m->input->rate;
	m->breaker->failures_before = m->failure_ratio;
}

/* Rejects calls as `verdict` asks, or starts a trial. Returns false if no quorum agrees. */
static bool
apply_verdict(struct breaker_ctx *m, const struct breaker_verdict *verdict,
    enum load_shedding_action action)
{
	const char *reason;

	if (!quorum_agrees(m, verdict->source, &reason))
		return false;
	set_source(m, verdict->source);
	if (verdict->has_admit)
		load_shedding_apply_policy_share(m, verdict->admit, reason);
	else if (action == LOAD_SHEDDING_TRIAL)
		load_shedding_start_trial(m, reason);
	else
		breaker_trip(m, reason);
	return true;
}

static void
closed_tick(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;
	struct breaker *b = m->breaker;
	struct breaker_verdict verdict = { .open = false };
	enum load_shedding_action action = LOAD_SHEDDING_OPEN;
	bool sudden, wants_open;

	if (b->next_trial_ns != 0 && in->tick_ns >= b->next_trial_ns)
		b->failure_floor = 0;
	if (b->failure_floor > 0)
		m->ret->limited_by = "no_help";
	if (!has_evidence(m)) {
		if (b->failure_floor == 0 && in->evidence.samples != 0)
			m->ret->limited_by = "evidence";
		return;
	}
	wants_open = policy_wants_open(m, &verdict, &sudden);
	if (m->ret->outcome == POLICY_DEFINED && !is_adaptive(m, verdict.source)) {
		b->failure_floor = 0;
		m->ret->limited_by = "";
	}
	if (!wants_open)
		return;
	TRACE(m, "policy open (%llu calls)", (unsigned long long)in->evidence.samples);
	/* Ejecting one instance loses no calls, so it needs no trial. */
	if (!verdict.has_admit && !in->per_instance && is_adaptive(m, verdict.source))
		action = load_shedding_choose(m, verdict.source, sudden);
	if (action == LOAD_SHEDDING_INEFFECTIVE || action == LOAD_SHEDDING_WAIT)
		return;
	if (!apply_verdict(m, &verdict, action))
		m->ret->limited_by = "quorum";
}

/* Written verdicts beside the adaptive default */

/* Returns true if the window still describes the service, and not the breaker's own rejections.
 * That includes the default's first open period: the default judges a sudden outage by the last
 * seconds, and so can open just before a rule matches the whole window. */
static bool
can_apply_rules(const struct breaker *b)
{
	if (b->state == ROW_OPEN)
		return b->source == VERDICT_DEFAULT && b->failed_rounds == 0 &&
		    b->scheduled_ns == 0;
	return b->state == ROW_CLOSED || b->stage != BREAKER_PROBES;
}

bool
breaker_accepts_rule(const struct breaker_input *input, const struct breaker *breaker)
{
	if (input->is_event || input->local || breaker->forced_closed_ns != 0 ||
	    breaker->mode == BREAKER_FORCED_OPEN || breaker->mode == BREAKER_FORCED_CLOSED)
		return false;
	return can_apply_rules(breaker) || breaker_is_held_by_rule(breaker);
}

const char *
breaker_confirm_rule(struct arena *arena, const struct breaker_input *input,
    const struct breaker *breaker, enum scope_level level, struct breaker_decision *ret)
{
	const struct trip_evidence *required = &input->settings->trip_evidence[level];
	struct breaker_settings settings = *input->settings;
	struct breaker_input in = *input;
	struct breaker copy = *breaker;
	struct breaker_ctx m = { .arena = arena, .input = &in, .breaker = &copy, .ret = ret };

	settings.min_volume = required->min_volume;
	settings.quorum_percent = required->quorum_percent;
	settings.consecutive_failures = required->consecutive_failures;
	in.settings = &settings;
	if (!has_evidence(&m))
		return settings.min_volume == input->settings->min_volume ?
		    "a lack of calls or reports" :
		    arena_printf(arena,
			"a lack of calls or reports (min_volume is %lld in its scope)",
			(long long)settings.min_volume);
	if (!quorum_agrees(&m, VERDICT_RULE, &ret->reason))
		return "the quorum of agents";
	ret->trace = m.trace.items;
	ret->n_trace = m.trace.n;
	return NULL;
}

/* Opens the circuit if the calls confirm a `trip` rule. Returns true if it has done so. */
static bool
open_by_rule(struct breaker_ctx *m)
{
	const struct breaker_decision *vote = m->input->rule.vote;

	if (vote == NULL)
		return false;
	for (size_t i = 0; i < vote->n_trace; i++)
		TRACE(m, "%s", vote->trace[i]);
	set_source(m, VERDICT_RULE);
	breaker_trip(m, vote->reason);
	return true;
}

/* Ends the default's trial, or the state after it, if the policy now has a verdict that applies as
 * written. Returns true if the state has changed. */
static bool
yield_to_policy(struct breaker_ctx *m)
{
	const struct breaker_input *in = m->input;
	const struct breaker *b = m->breaker;
	struct breaker_verdict verdict = { .open = false };

	if (b->state != ROW_HALF_OPEN || !is_adaptive(m, b->source) ||
	    (b->stage != BREAKER_TRIAL && b->stage != BREAKER_INEFFECTIVE) ||
	    is_adaptive(m, VERDICT_POLICY) || !has_evidence(m))
		return false;
	if (in->evaluate(in->ctx, false, &verdict) != POLICY_DEFINED ||
	    verdict.source != VERDICT_POLICY)
		return false;
	if (verdict.open)
		return apply_verdict(m, &verdict, LOAD_SHEDDING_OPEN);
	breaker_close(m, "the policy's verdict now replaces the default, and admits the calls");
	return true;
}

/* Hands the circuit back to the other verdicts. A recovery ramp still applies, unless there are no
 * callers whose probes could end it. */
static void
end_rule(struct breaker_ctx *m)
{
	if (m->input->settings->ramp_s > 0 && m->breaker->mode == BREAKER_AUTO &&
	    m->input->rate != 0)
		probe_begin(m, RULE_ENDED);
	if (!m->ret->changed)
		breaker_close(m, RULE_ENDED);
	m->breaker->source = VERDICT_DEFAULT;
	m->breaker->scheduled_ns = 0;
}

/* No probe has failed, so the backoff neither applies nor grows. */
static void
open_without_backoff(struct breaker_ctx *m, const char *reason)
{
	struct breaker *b = m->breaker;
	const struct breaker before = *b;

	b->level = 0;
	breaker_open(m, reason);
	b->level = before.level;
	b->failed_rounds = before.failed_rounds;
}

/* Keeps the circuit open without probes. Each period has an end, so that an agent without
 * controllers does not reject calls forever. */
static void
stay_open(struct breaker_ctx *m)
{
	static const char reason[] = "the rule reads no metric that a probe could change";
	struct breaker *b = m->breaker;

	if (b->state != ROW_OPEN || b->scheduled_ns != 0) {
		open_without_backoff(m, reason);
	} else if (m->input->tick_ns >= b->open_until_ns) {
		b->open_until_ns = m->input->tick_ns + open_ns(m, false);
		m->ret->changed = true;
		m->ret->reason = reason;
	}
}

/* Records a decision, so that callers get the reason of the rule that now keeps the circuit open.
 * During probes that would withdraw the permits, so the end of the round does it. */
static void
announce_rule(struct breaker_ctx *m)
{
	if (!m->input->rule.is_replaced || m->ret->changed || m->breaker->state != ROW_OPEN ||
	    m->breaker->scheduled_ns != 0)
		return;
	m->ret->changed = true;
	m->ret->reason = "this rule now keeps the circuit open";
}

/* Running one tick */

/* Advances a circuit in observe mode. No call is rejected, so probes and
 * trials would measure nothing. The circuit records its first transition and an
 * outage, and closes when the policy no longer wants it open. */
static void
observe_tick(struct breaker_ctx *m)
{
	const struct decision_evidence *e = &m->input->evidence;
	struct breaker_verdict verdict = { .open = false };
	bool sudden;

	if (m->breaker->stage == BREAKER_TRIAL && e->warm && load_shedding_open_if_down(m))
		return;
	if (m->input->tick_ns < m->breaker->open_until_ns || !e->warm || e->samples == 0)
		return;
	if (m->breaker->source == VERDICT_RULE) {
		if (!m->input->rule.matches)
			end_rule(m);
		return;
	}
	(void)policy_wants_open(m, &verdict, &sudden);
	if (m->ret->outcome == POLICY_DEFINED &&
	    !breaker_verdict_opens(&verdict, m->breaker->source))
		breaker_close(m, m->input->cause(m->input->ctx, verdict.source, ""));
}

/* Handles the end of a forced-closed period. Neither the earlier state nor the earlier calls
 * count, because the service may have recovered. A release has set `since_ns` to its own
 * time, which is later than the tick's. */
static void
on_override_end(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	int64_t since_ns = MAX(b->since_ns, m->input->tick_ns);

	breaker_close(m, "the circuit is no longer forced closed, and only new calls count");
	b->since_ns = since_ns;
	b->forced_closed_ns = 0;
}

/* Returns true if a written verdict has opened the circuit. That must not turn into an outage,
 * which a single success would end. */
static bool
is_held_by_verdict(const struct breaker_ctx *m)
{
	return breaker_strategy(m->input->settings, m->breaker->source) == ROW_AS_WRITTEN &&
	    m->breaker->state != ROW_CLOSED;
}

static void
state_tick(struct breaker_ctx *m)
{
	struct breaker *b = m->breaker;
	bool adaptive = is_adaptive(m, b->source);

	if (!adaptive)
		b->failure_floor = 0;
	if (!is_held_by_verdict(m) && outage_begin(m))
		return;
	if (open_by_rule(m) || yield_to_policy(m))
		return;
	if (b->state == ROW_CLOSED)
		closed_tick(m);
	else if (m->input->rule.has_ended)
		end_rule(m);
	else if (b->mode == BREAKER_OBSERVE)
		observe_tick(m);
	else if (allows_no_probes(m))
		stay_open(m);
	else if (b->state == ROW_OPEN && b->scheduled_ns != 0)
		outage_tick(m);
	else if (!adaptive && (b->stage == BREAKER_TRIAL || b->stage == BREAKER_INEFFECTIVE))
		breaker_close(m,
		    "the strategy is no longer adaptive, so the verdict on new calls decides");
	else if (b->state == ROW_HALF_OPEN && b->stage != BREAKER_PROBES)
		load_shedding_tick(m);
	else if (!adaptive || !load_shedding_close_if_only_slow(m))
		probe_tick(m);
}

void
breaker_decide(struct arena *arena, const struct breaker_input *input, struct breaker *breaker,
    struct breaker_decision *ret)
{
	struct breaker_ctx m = { .arena = arena, .input = input, .breaker = breaker, .ret = ret };

	*ret = (struct breaker_decision){
		.outcome = POLICY_UNDEFINED, .limited_by = "", .reason = ""
	};
	/* The end of a stop writes no circuit, so an open state would return with it. */
	if (input->stopped && breaker->state != ROW_CLOSED) {
		breaker_close(&m, "an emergency stop allows all calls");
		breaker->forced_closed_ns = 0;
	}
	if (breaker->mode == BREAKER_FORCED_CLOSED && breaker->forced_closed_ns == 0 &&
	    (breaker->state != ROW_CLOSED || input->bad != 0))
		breaker->forced_closed_ns = input->tick_ns;
	if (breaker->mode == BREAKER_FORCED_OPEN || breaker->mode == BREAKER_FORCED_CLOSED)
		return;
	if (breaker->forced_closed_ns != 0) {
		on_override_end(&m);
	} else if (input->rule.ignores_calls && !breaker_is_held_by_rule(breaker)) {
		set_source(&m, VERDICT_RULE);
		open_without_backoff(&m, "the rule needs no evidence");
	} else if (input->is_event) {
		if (breaker->state == ROW_OPEN && breaker->scheduled_ns != 0)
			outage_tick(&m);
		else if (!input->local && !is_held_by_verdict(&m))
			(void)outage_begin(&m);
	} else if (!input->local || input->rule.ignores_calls) {
		state_tick(&m);
		announce_rule(&m);
	} else if (breaker->state != ROW_CLOSED) {
		breaker_close(&m,
		    input->rule.has_ended ? RULE_ENDED : "each agent runs a local breaker");
	}
	ret->trace = m.trace.items;
	ret->n_trace = m.trace.n;
}
