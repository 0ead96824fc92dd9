/* The scaling guards that delay a change regardless of evidence, in the order of guard.def:
 * stabilization window, rate limits, cooldown and scale to zero. */
#include <math.h>

#include "decision/ablation.h"
#include "decision/guards/guards.h"
#include "decision/limits/limits.h"

/* Stabilization window */

/* Stores the run of equal recommendations that ended at the previous tick. A
 * slot spans 1/30 of the longer window, which bounds the rounding error. It is
 * exact if a slot holds one tick. */
static void
end_run(struct scale_memory *m, int64_t end_ns, int64_t window_ns)
{
	int64_t width = MAX(window_ns / SCALE_SLOTS_PER_WINDOW, 1);
	struct scale_slot *slot = m->n_slots == 0 ? NULL : &m->slots[m->n_slots - 1];

	if (slot != NULL &&
	    (slot->end_ns / width == end_ns / width || m->n_slots == SCALE_SLOTS_MAX)) {
		slot->end_ns = MAX(slot->end_ns, end_ns);
		slot->low = MIN(slot->low, m->last);
		slot->high = MAX(slot->high, m->last);
		return;
	}
	m->slots[m->n_slots++] = (struct scale_slot){ end_ns, m->last, m->last };
}

static void
slots_drop(struct scale_memory *m, int64_t until_ns)
{
	unsigned n = 0;

	for (unsigned i = 0; i < m->n_slots; i++)
		if (m->slots[i].end_ns > until_ns)
			m->slots[n++] = m->slots[i];
	m->n_slots = n;
}

void
lower_recommendations(struct scale_memory *m, uint32_t most)
{
	m->last = MIN(m->last, most);
	for (unsigned i = 0; i < m->n_slots; i++) {
		m->slots[i].low = MIN(m->slots[i].low, most);
		m->slots[i].high = MIN(m->slots[i].high, most);
	}
}

/* Follows a surge of calls or of CPU, and returns the length of the window for a scale-in. */
static int64_t
track_burst(const struct scale_input *in, struct scale_memory *m)
{
	const struct scale_settings *s = in->settings;
	/* A window that the user has stated also applies to the replicas of a burst. */
	uint32_t kept = burst_advance(&m->burst, &in->arrivals, &in->cpu,
	    s->has_stated_stabilization ? 0 : in->desired, in->tick_ns);

	/* No surge could bring these replicas back. Half as many again is about what a tick orders
	 * for full replicas, at a goal of 70%. */
	if (m->burst.phase == BURST_ENDED && m->burst.is_of_cpu && m->pause.is_repeated)
		kept += (kept + 1) / 2;
	if (rule_acts(CONTROL_RULE_BURST_RELEASE, kept != 0))
		lower_recommendations(m, kept);
	/* The metrics of a tick do not show all of a surge yet, and would undo its order. */
	if (m->burst.phase == BURST_HIGH)
		return S_TO_NS(MAX(s->scale_down_stabilization_s, s->window_s));
	return S_TO_NS(s->scale_down_stabilization_s);
}

/* Returns true if the count in `g` is no recommendation, but only keeps the size for lack of data.
 * If such a hold counted, one failed scrape would restart the whole period. */
static bool
is_abstention(const struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	/* The guard `freshness` has refused a scale-in. An emulated HPA has its own rule. */
	bool is_held = g->is_partial_hold && g->n == in->desired &&
	    in->emulate == SCALE_EMULATE_OFF;
	/* With a metric missing, the HPA recommends only a scale-out. */
	bool is_held_by_hpa = in->hpa_abstains && g->n <= in->desired;

	if (g->is_floor_end)
		return false;
	return in->proposal.outcome != POLICY_DEFINED || is_held || is_held_by_hpa;
}

/* Returns the highest floor. A `no_scale_in` is one at the current size. A rule that fails or lacks
 * a metric may still be what it was, so it extends the last recommendation. */
static uint32_t
recommended_floor(const struct scale_input *in, const struct scale_memory *m)
{
	uint32_t held = 0;

	for (size_t i = 0; i < in->n_rules; i++) {
		enum scale_limit_source source = in->rules[i].source;

		if (source == SCALE_LIMIT_NO_SCALE_IN)
			held = in->desired;
		else if (source == SCALE_LIMIT_FAILED_RULE || source == SCALE_LIMIT_MISSING_METRIC)
			held = MAX(held, m->has_last ? MIN(m->last, in->desired) : 0);
	}
	return MAX(limits_stated_floor(in), MIN(held, limits_highest_count(in)));
}

/* A floor counts as a recommendation, so its end is an ordinary scale-in. */
void
guard_stabilization(struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	int64_t up_ns = S_TO_NS(in->settings->scale_up_stabilization_s);
	int64_t down_ns = track_burst(in, g->memory);
	int64_t window_ns = MAX(up_ns, down_ns), now = in->tick_ns;
	uint32_t floor = recommended_floor(in, g->memory), recommended = MAX(g->n, floor);
	uint32_t low = g->n, high = g->n, before = g->n, stable;
	struct scale_memory *m = g->memory;
	bool abstains = is_abstention(g);

	/* Regent extends the last recommendation through a gap. The HPA records none. */
	if (abstains && in->emulate == SCALE_EMULATE_OFF) {
		m->last = MAX(m->last, floor);
		return;
	}
	if (abstains)
		recommended = floor;
	if (m->has_last && (m->last != recommended || (abstains && floor == 0)))
		end_run(m, now - in->period_ns, window_ns);
	m->has_last = !abstains || floor != 0;
	m->last = recommended;
	if (abstains)
		return;
	slots_drop(m, now - window_ns);
	for (unsigned i = 0; i < m->n_slots; i++) {
		if (m->slots[i].end_ns > now - up_ns)
			low = MIN(low, m->slots[i].low);
		if (m->slots[i].end_ns > now - down_ns)
			high = MAX(high, m->slots[i].high);
	}
	/* The older algorithm also continues a scale-out after the load has fallen. */
	stable = in->emulate == SCALE_EMULATE_HPA_WITHOUT_BEHAVIOR ?
	    high :
	    MIN(MAX(in->desired, low), high);
	if (rule_acts(CONTROL_RULE_STABILIZATION, stable != before))
		g->n = stable;
	for (unsigned i = 0; g->n > before && i < m->n_slots; i++)
		if (m->slots[i].high >= g->n)
			g->until_ns = MAX(g->until_ns, m->slots[i].end_ns + down_ns);
	if (g->n > before)
		g->reason = arena_printf(g->arena, "the highest proposal of the last %lld s",
		    (long long)(down_ns / NS_PER_S));
	else if (g->n < before)
		g->reason = arena_printf(g->arena, "the lowest proposal of the last %lld s",
		    (long long)in->settings->scale_up_stabilization_s);
}

/* Rate limits */

enum { HPA_SCALE_UP_LIMIT_MIN = 4 }; /* An HPA without `behavior` may always go to this size. */

void
events_add(struct scale_event *events, unsigned *n_events, uint32_t n, int64_t now_ns,
    int64_t period_ns)
{
	int64_t width = MAX(period_ns / SCALE_SLOTS_PER_WINDOW, 1);
	unsigned kept = 0;

	for (unsigned i = 0; i < *n_events; i++)
		if (events[i].end_ns > now_ns - period_ns)
			events[kept++] = events[i];
	if (kept > 0 &&
	    (events[kept - 1].end_ns / width == now_ns / width || kept == SCALE_SLOTS_MAX)) {
		events[kept - 1].end_ns = now_ns;
		events[kept - 1].n = (uint32_t)MIN((uint64_t)UINT32_MAX,
		    (uint64_t)events[kept - 1].n + n);
	} else {
		events[kept++] = (struct scale_event){ now_ns, n };
	}
	*n_events = kept;
}

uint64_t
events_sum(const struct scale_event *events, unsigned n_events, int64_t now_ns, int64_t period_ns)
{
	uint64_t sum = 0;

	for (unsigned i = 0; i < n_events; i++)
		if (events[i].end_ns > now_ns - period_ns)
			sum += events[i].n;
	return sum;
}

/* Returns the count at the start of the period. */
static int64_t
period_start(const struct guard_ctx *g, int64_t period_s)
{
	const struct scale_memory *m = g->memory;
	int64_t now = g->input->tick_ns, ns = S_TO_NS(period_s);
	int64_t start = (int64_t)g->input->desired -
	    (int64_t)events_sum(m->ups, m->n_ups, now, ns) +
	    (int64_t)events_sum(m->downs, m->n_downs, now, ns);

	return MAX(start, 0);
}

/* Selects the more or the less permissive of two rate limits. Returns 0 if
 * neither applies. */
static int64_t
rate_select(int64_t select, bool has_a, int64_t a, bool has_b, int64_t b)
{
	if (!has_a && !has_b)
		return 0;
	if (!has_a || !has_b)
		return has_a ? a : b;
	return select == SCALE_SELECT_MAX ? MAX(a, b) : MIN(a, b);
}

/* Returns `percent` of `start`, rounded up. A negative percentage gives the replicas to
 * remove. The HPA computes in binary fractions, where 10% of 10 rounds up to 2. */
static int64_t
percent_step(const struct scale_input *in, int64_t start, int64_t percent)
{
	double size = (double)start * (1 + (double)percent / 100);

	if (in->emulate == SCALE_EMULATE_OFF)
		return (start * MAX(percent, -percent) + 99) / 100;
	return percent > 0 ? (int64_t)ceil(size) - start : start - (int64_t)size;
}

/* Describes a rate limit, of whose two parts one may be 0. `change` is "more" or "fewer". */
static const char *
describe_rate(struct arena *arena, int64_t replicas, int64_t percent, const char *change,
    int64_t period_s)
{
	struct buf text = { 0 };

	buf_add_c(&text, "the rate limit is ");
	if (replicas != 0 || percent == 0)
		buf_printf(&text, "%lld%s", (long long)replicas, percent == 0 ? "" : " or ");
	if (percent != 0)
		buf_printf(&text, "%lld%%", (long long)percent);
	buf_printf(&text, " %s in %lld s", change, (long long)period_s);
	return buf_move(arena, &text).p;
}

static void
limit_up(struct guard_ctx *g)
{
	const struct scale_settings *s = g->input->settings;
	int64_t desired = g->input->desired;
	int64_t start = period_start(g, s->up_period_s);
	/* A percentage of zero would never grow, so allow at least one. */
	int64_t share = MAX(percent_step(g->input, start, s->up_percent), 1);
	int64_t limit = start +
	    rate_select(s->up_select, s->up_replicas > 0, s->up_replicas, s->up_percent > 0, share);
	bool has_limit = s->up_select == SCALE_SELECT_DISABLED || s->up_replicas != 0 ||
	    s->up_percent != 0;

	if (g->input->emulate == SCALE_EMULATE_HPA_WITHOUT_BEHAVIOR)
		limit = MAX(limit, HPA_SCALE_UP_LIMIT_MIN);
	limit = s->up_select == SCALE_SELECT_DISABLED ? desired : MAX(limit, desired);
	if (!rule_acts(CONTROL_RULE_RATE_LIMITS, has_limit && g->n > limit))
		return;
	g->n = (uint32_t)limit;
	g->reason = s->up_select == SCALE_SELECT_DISABLED ?
	    "scale-out is disabled" :
	    describe_rate(g->arena, s->up_replicas, s->up_percent, "more", s->up_period_s);
}

static void
limit_down(struct guard_ctx *g)
{
	const struct scale_settings *s = g->input->settings;
	int64_t desired = g->input->desired;
	int64_t start = period_start(g, s->down_period_s);
	int64_t share = percent_step(g->input, start, -s->down_percent);
	int64_t limit = start -
	    rate_select(s->down_select, s->down_replicas > 0, s->down_replicas, s->down_percent > 0,
		share);

	limit = s->down_select == SCALE_SELECT_DISABLED ? desired : MAX(MIN(limit, desired), 0);
	if (!rule_acts(CONTROL_RULE_RATE_LIMITS, g->n < limit))
		return;
	g->n = (uint32_t)limit;
	g->reason = s->down_select == SCALE_SELECT_DISABLED ?
	    "scale-in is disabled" :
	    describe_rate(g->arena, s->down_replicas, s->down_percent, "fewer", s->down_period_s);
}

void
guard_rates(struct guard_ctx *g)
{
	if (g->n > g->input->desired)
		limit_up(g);
	else if (g->n < g->input->desired)
		limit_down(g);
}

/* Cooldown */

/* Traffic has dropped if it lost DROP_PERCENT within a minute. A loss of fewer
 * than DROP_CALLS calls in DROP_S seconds may be random. */
enum { DROP_PERCENT = 60, DROP_S = 10, DROP_CALLS = 20 };

/* An outage of the callers looks like low demand, and the load returns all at
 * once. Repeated drops are the target's normal pattern, so each cooldown is
 * followed by an equally long time without one. */
static void
record_drop(const struct scale_input *in, struct scale_memory *m)
{
	const struct decision_evidence *e = &in->evidence;
	int64_t drop_ns = S_TO_NS(in->settings->drop_s);
	double lost_rate = e->rate_before - e->rate;
	bool is_repeated = m->dropped_ns != 0 && in->tick_ns - m->dropped_ns < 2 * drop_ns;
	/* A quiet target loses a large share of its calls by chance, so their number counts too. */
	bool is_drop = lost_rate * DROP_S >= DROP_CALLS &&
	    lost_rate * 100 >= e->rate_before * DROP_PERCENT;

	if (drop_ns != 0 && is_drop && !is_repeated)
		m->dropped_ns = in->tick_ns;
}

/* Keeps the count for `cooldown_s` after an event, unless another cooldown lasts
 * longer. An `event_ns` of 0 means that the event has not occurred. */
static void
cool_down(struct guard_ctx *g, const char *event, int64_t event_ns, int64_t cooldown_s)
{
	int64_t age_ns = g->input->tick_ns - event_ns;
	bool is_recent = event_ns != 0 && age_ns < S_TO_NS(cooldown_s);

	if (!rule_acts(CONTROL_RULE_COOLDOWN, is_recent) ||
	    event_ns + S_TO_NS(cooldown_s) <= g->until_ns)
		return;
	g->until_ns = event_ns + S_TO_NS(cooldown_s);
	guard_keep(g,
	    arena_printf(g->arena, "%s %lld s ago and the cooldown is %lld s", event,
		(long long)(age_ns / NS_PER_S), (long long)cooldown_s));
}

void
guard_cooldown(struct guard_ctx *g)
{
	const struct scale_settings *s = g->input->settings;
	struct scale_memory *m = g->memory;

	record_drop(g->input, m);
	if (g->n >= g->input->desired || m->trial.phase == TRIAL_UNDOING)
		return;
	cool_down(g, "the last change was", m->scaled_ns, s->cooldown_s);
	cool_down(g, "traffic dropped", m->dropped_ns, s->drop_s);
}

/* Scale to zero */

static bool
is_above(const struct scale_input *in, const char *metric, double threshold)
{
	double value;

	return in->metric != NULL && in->metric(in->ctx, str_from_c(metric), &value) &&
	    value > threshold;
}

static bool
receives_requests(const struct scale_input *in)
{
	return is_above(in, "request_rate", in->rate_activation) ||
	    is_above(in, "rejected_rate", 0);
}

/* Returns true if nothing asks for a replica. Missing metrics do not show that. */
static bool
is_idle(const struct scale_input *in)
{
	if (in->woken || receives_requests(in) || in->scheduled.min != 0)
		return false;
	return in->proposal.outcome == POLICY_DEFINED ? in->proposal.replicas == 0 :
							!in->has_metric_source;
}

/* Returns true if the target has been idle for less than scale_to_zero_delay. */
static bool
awaits_zero_delay(const struct guard_ctx *g)
{
	int64_t idle_ns = g->memory->idle_ns;

	return idle_ns != 0 && g->input->desired != 0 &&
	    g->input->tick_ns - idle_ns < S_TO_NS(g->input->settings->zero_cooldown_s);
}

/* Returns why the target needs a replica, or NULL. A request that woke the target counts for one
 * window, because it reaches the metrics a few seconds late. */
static const char *
why_not_zero(const struct guard_ctx *g)
{
	const struct scale_input *in = g->input;
	int64_t woken_ns = g->memory->woken_ns;

	if (!in->settings->scale_to_zero)
		return "scale to zero is not allowed";
	if (woken_ns != 0 && in->tick_ns - woken_ns < S_TO_NS(in->settings->window_s))
		return "a request arrived at zero replicas";
	if (receives_requests(in))
		return "the target receives requests";
	return awaits_zero_delay(g) ? "the target has been idle for less than scale_to_zero_delay" :
				      NULL;
}

void
guard_zero(struct guard_ctx *g)
{
	const char *reason;

	if (g->input->woken)
		g->memory->woken_ns = g->input->tick_ns;
	if (g->input->settings->zero_cooldown_s == 0 || !is_idle(g->input))
		g->memory->idle_ns = 0;
	else if (g->memory->idle_ns == 0)
		g->memory->idle_ns = g->input->tick_ns;
	reason = why_not_zero(g);
	if (!rule_acts(CONTROL_RULE_LAST_REPLICA, g->n == 0 && reason != NULL))
		return;
	g->n = 1;
	g->reason = reason;
}
