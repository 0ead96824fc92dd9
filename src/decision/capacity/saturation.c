/* The transitions of the search for a hidden limit. saturation.h has the diagram. */
#include "decision/capacity/saturation.h"

#include <assert.h>

#include "decision/ablation.h"

enum {
	/* A load that fluctuates by some percent rarely stays flat for this long. */
	FLAT_STEPS_MIN = 60 / FORECAST_STEP_S,
	/* The load before a step is an exponentially weighted mean over this time. That halves the
	 * error of 3% in a reading of 1,000 calls, which could hide the loss of a whole step. */
	LOAD_STEPS = 30 / FORECAST_STEP_S,
	/* Finding the limit again costs about three bad minutes, which is 0.2% of this time. */
	LIMIT_STEPS = 24 * 3600 / FORECAST_STEP_S,
	/* A dip of the load that begins at a step, and ends with the scale-out, looks the same as
	 * saturation. A limit must therefore be found twice before it costs replicas for a day. */
	FIRST_LIMIT_STEPS = 3600 / FORECAST_STEP_S,
};
/* Loads within this factor are the same. Over a minute, those of saturated replicas of gunicorn,
 * Puma and Tomcat stay within about 1% (`contrib/bench hidden-queue`). The rest is for a reading of
 * ten seconds, which a few calls enter or leave by chance. */
#define FLAT 1.03
/* A step removes at least 10% of the replicas. If they were saturated, it leaves at most
 * 0.9 x FLAT of the calls in service. */
#define CALLS_ARE_LOST 0.93
#define CALLS_ARE_BACK 1.05 /* Half of what such a step loses. */
/* A limit that is found at once from lost calls has the error of a single reading. */
#define SAME_LIMIT 1.25
/* A load has fallen beyond doubt below this share: three errors of 7% in a reading of 200 calls. */
#define LOAD_HAS_FALLEN 0.79

/* The phases that may follow each phase. */
#define TO(phase) (1u << SATURATION_##phase)
static const unsigned next_phases[] = {
	[SATURATION_NONE] = TO(WATCHING),
	[SATURATION_WATCHING] = TO(ASSUMED) | TO(NONE),
	[SATURATION_ASSUMED] = TO(CONFIRMED) | TO(NONE),
	[SATURATION_CONFIRMED] = TO(LAPSED),
	[SATURATION_LAPSED] = TO(ASSUMED) | TO(NONE),
};
#undef TO

/* A damaged checkpoint may have any number. */
static enum saturation_phase
get_phase(const struct saturation *s)
{
	return s->phase > 0 && s->phase <= SATURATION_LAPSED ? (enum saturation_phase)s->phase :
							       SATURATION_NONE;
}

static void
forget_loads(struct saturation *s)
{
	s->low = s->high = s->steps = 0;
}

static void
enter(struct saturation *s, enum saturation_phase phase, const struct saturation_input *in)
{
	double earlier_limit = phase == SATURATION_LAPSED ? s->load : s->earlier_limit;

	assert((next_phases[get_phase(s)] & 1u << phase) != 0);
	if (phase == SATURATION_NONE)
		*s = (struct saturation){ .size = in->size, .load = in->mean_load };
	else if (phase == SATURATION_ASSUMED)
		*s = (struct saturation){
			.size = in->size, .load = in->load, .goodput = in->goodput
		};
	s->phase = phase;
	s->earlier_limit = earlier_limit;
	forget_loads(s);
}

/* A flat load */

/* Adds a load to those that seem flat. Returns false if they no longer do. */
static bool
add_load(struct saturation *s, double load)
{
	s->low = s->high > 0 ? MIN(s->low, load) : load;
	s->high = MAX(s->high, load);
	s->steps++;
	return s->high <= FLAT * s->low;
}

/* An average changes slowly within its range, whatever the load does. */
static bool
has_stayed_flat(const struct saturation *s, const struct saturation_input *in)
{
	return s->steps > MAX(in->range_steps, (unsigned)FLAT_STEPS_MIN);
}

/* Phases */

static void
await_step(struct saturation *s, const struct saturation_input *in)
{
	bool tries_more_load = in->size < s->size && s->load * s->size > in->safe_load * in->size;

	if (rule_acts(CONTROL_RULE_SATURATION, in->may_watch && tries_more_load)) {
		enter(s, SATURATION_WATCHING, in);
		return;
	}
	s->load += (in->mean_load - s->load) / (in->size == s->size ? LOAD_STEPS : 1);
	s->size = in->size;
}

/* If the load had merely fallen, each replica would hold fewer calls than before the step. */
static bool
seems_saturated(const struct saturation *s, const struct saturation_input *in)
{
	return !in->is_at_known_limit && FLAT * in->load >= s->load &&
	    in->load * in->size < CALLS_ARE_LOST * s->load * s->size;
}

static void
watch_step(struct saturation *s, const struct saturation_input *in)
{
	/* Saturated replicas hold at least as many calls as before the step. A reading that still
	 * covers the removed replicas only overstates their load, so it need not settle first.
	 * A load of 0 may be a gap in the metrics. */
	bool has_fallen = in->load > 0 && in->load < LOAD_HAS_FALLEN * s->load;

	if (in->has_episode || in->size >= s->size || has_fallen)
		enter(s, SATURATION_NONE, in);
	else if (rule_acts(CONTROL_RULE_LIMIT_FROM_LOST_CALLS,
		     in->has_lost_calls && seems_saturated(s, in)))
		enter(s, SATURATION_ASSUMED, in);
	else if (!in->is_settled)
		forget_loads(s);
	else if (!seems_saturated(s, in) || !add_load(s, in->load))
		enter(s, SATURATION_NONE, in);
	else if (has_stayed_flat(s, in))
		enter(s, SATURATION_ASSUMED, in);
}

/* The assumed limit is itself a symptom. The verdict waits for the end of that episode, which
 * would otherwise take a refuted limit for a cured overload, and measure another one. */
static void
check_limit(struct saturation *s, const struct saturation_input *in)
{
	bool awaits_replicas = in->size <= s->size && in->load > CALLS_ARE_LOST * s->load;

	if (in->has_episode || !in->is_settled || awaits_replicas)
		return;
	if (rule_acts(CONTROL_RULE_CALLS_MUST_RETURN, in->goodput < CALLS_ARE_BACK * s->goodput))
		enter(s, SATURATION_NONE, in);
	else
		enter(s, SATURATION_CONFIRMED, in);
}

static void
age_limit(struct saturation *s, const struct saturation_input *in)
{
	bool is_found_again = SAME_LIMIT * MIN(s->load, s->earlier_limit) >
	    MAX(s->load, s->earlier_limit);

	if (rule_acts(CONTROL_RULE_LAPSING_LIMIT,
		++s->steps >= (is_found_again ? LIMIT_STEPS : FIRST_LIMIT_STEPS)))
		enter(s, SATURATION_LAPSED, in);
}

static void
watch_lapsed_limit(struct saturation *s, const struct saturation_input *in)
{
	/* The limit was itself only one of the flat loads, so the band applies twice. */
	bool holds_more = in->load > FLAT * FLAT * s->load;

	if (!in->is_settled || FLAT * in->load < s->load)
		forget_loads(s);
	else if (holds_more)
		enter(s, SATURATION_NONE, in);
	else if (!add_load(s, in->load))
		forget_loads(s);
	else if (in->has_lost_calls || has_stayed_flat(s, in))
		enter(s, SATURATION_ASSUMED, in);
}

bool
saturation_advance(struct saturation *s, const struct saturation_input *in)
{
	switch (get_phase(s)) {
	case SATURATION_NONE:
		await_step(s, in);
		break;
	case SATURATION_WATCHING:
		watch_step(s, in);
		break;
	case SATURATION_ASSUMED:
		check_limit(s, in);
		return s->phase == SATURATION_CONFIRMED;
	case SATURATION_CONFIRMED:
		age_limit(s, in);
		break;
	case SATURATION_LAPSED:
		watch_lapsed_limit(s, in);
		break;
	}
	return false;
}
