/* Looks for five signs that a counter has fallen without a restart. Each suits other processes:
 *
 *   keeps_height()    those of about the same age and load, from their first fall on
 *   is_doubted_leap() those that were already running at the first sample
 *   is_creeping()     those with any values, once one of them gives two samples in a row
 *   record_update()   those with any values that take turns, as behind a round-robin balancer
 *   levels_update()   proxies, from the first time that one of them answers again
 *
 * Durations are counted in steps, so that they suit any scrape interval. */
#include "metrics/collect/counter_trend.h"

enum {
	/* Around a fall, the rate may be this multiple of the recent one, plus the slack. */
	GROWTH_MAX = 10,
	RATE_SLACK = 100,
	/* It replaces both where something else already suggests a mixed series. */
	DOUBTED_GROWTH_MAX = 4,
	HEIGHT_MIN = 20, /* A lower count is as likely to be a burst after a restart. */
	PROXY_HEIGHT_MIN = 5000, /* A lower count is as likely to be a new proxy's first load. */
	DOUBT_STEPS = 8, /* Two processes cause a fall within this time in 96% of the cases. */
	/* Workers differ by more than this part of their counts, and an old one grows by less. */
	LEAP_PERCENT = 2,
	/* Later than this after a fall, a slow pace more likely means that the load has dropped. */
	CREEP_STEPS = 4,
	/* A higher factor misses workers that are replaced every few minutes, and a lower one
	 * catches a replica that slows down before each crash. */
	CREEP_FACTOR = 4,
	/* The calls of a burst can also stand still, so a creeping counter must look this old. */
	CREEP_AGE_S = 60,
	PROXY_CREEP_AGE_S = 900,
	/* A load that rises at every scrape usually doubles in less than this time. */
	RELOAD_AGE_S = 3600,
	/* A leap is this multiple of the amount by which it beats the record. */
	RETURN_FACTOR = 20,
	RETURNS_MIN = 6, /* A restarting counter can set a few records by chance. */
	RECORD_STEPS = 16, /* The most processes that can take turns. */
	/* A proxy's step of more than this multiple of its recent rate and the slack is doubted. */
	PROXY_GROWTH_MAX = 100,
	/* Of the last 64 steps. If a proxy reloads between most scrapes, one step in a hundred
	 * creeps by chance. Among four processes, one in four does. */
	SIGNS_MIN = 2,
	PROXY_SIGNS_MIN = 4,
	SUSPECTS_MIN = 4, /* Fewer series can have a sign at the same time by chance. */
	SUSPECT_STEPS = 4, /* The usual range of a rate. */
	/* Two processes, which give the fewest falls, cause one at every fourth step. They go this
	 * long without one in fewer than one of 10,000 cases. */
	QUIET_STEPS = 20,
};
/* With GROWTH_MAX, a peak permits its own rate for 20 steps, such as those of a hung replica. */
#define PEAK_DECAY 0.9

/* Returns true if a fall, or the step after it, leaves the counter at about its old height, which
 * its recent pace does not explain. */
static bool
keeps_height(const struct counter_trend *trend, struct counter_step step, double rate)
{
	return !step.is_proxy && step.now >= HEIGHT_MIN && step.now > trend->fall.from / 2 &&
	    step.now < trend->fall.from * 2 && rate * step.elapsed_s > step.now / 2 &&
	    rate > (step.is_fall ? DOUBTED_GROWTH_MAX : GROWTH_MAX) * trend->peak_rate;
}

/* Returns true if a large step may be a leap to another process. Steps are doubted after a sign,
 * and at the start of an old counter, whose first leaps can come before any fall. A
 * true rise in load is confirmed by its next steps. A proxy's surge must count at once, so the
 * bounds for its counter are wider. */
static bool
is_doubted_leap(const struct counter_trend *trend, struct counter_step step, double rate)
{
	if (trend->has_confirmed)
		return false;
	if (step.is_proxy && rate > PROXY_GROWTH_MAX * (trend->peak_rate + RATE_SLACK))
		return true;
	return trend->doubt_steps != 0 &&
	    step.now >= (step.is_proxy ? PROXY_HEIGHT_MIN : HEIGHT_MIN) &&
	    (100 * rate * step.elapsed_s > LEAP_PERCENT * step.now ||
		(step.is_proxy && trend->signs != 0)) &&
	    rate > DOUBTED_GROWTH_MAX * trend->peak_rate + (step.is_proxy ? RATE_SLACK : 0);
}

/* Returns true if the counter has just fallen, but now grows so slowly that it must be far older.
 * One call is added, because a count is rounded down. The calls that warm up a restarted process
 * also stand still, but are a small part of its old count. */
static bool
is_creeping(const struct counter_trend *trend, struct counter_step step)
{
	double age_s = step.now / (step.now - step.last + 1) * step.elapsed_s;

	return !step.is_fall && trend->fall.steps != 0 && trend->fall.steps <= CREEP_STEPS &&
	    step.now > trend->fall.from / GROWTH_MAX &&
	    age_s > CREEP_FACTOR * trend->fall.elapsed_s &&
	    age_s > (step.is_proxy ? PROXY_CREEP_AGE_S : CREEP_AGE_S);
}

/* Returns true if the counter keeps leaping back to just above its highest value. So does that of a
 * proxy which reloads at every other scrape while its load rises. */
static bool
record_update(struct counter_trend *trend, struct counter_step step)
{
	double excess = step.now - trend->record.value;
	bool is_return = trend->record.has_fallen && excess > 0 &&
	    RETURN_FACTOR * excess < step.now - step.last;

	trend->record.has_fallen = excess <= 0 && (trend->record.has_fallen || step.is_fall);
	trend->record.value = MAX(trend->record.value, step.now);
	trend->record.n_returns += is_return;
	trend->record.steps = is_return ? 0 : trend->record.steps + 1;
	if (trend->record.steps > RECORD_STEPS) {
		memset(&trend->record, 0, sizeof(trend->record));
		trend->record.value = step.now;
	}
	return is_return && trend->record.n_returns >= RETURNS_MIN && !step.is_proxy;
}

/* Returns true if a jump ends so little above a level that it continues an old counter there. A
 * proxy that reloads at every other scrape under a rising load looks the same, but it always jumps
 * by over half of its count. */
static bool
continues_level(const struct counter_level *level, struct counter_step step, double increase)
{
	double excess = step.now - level->value;
	bool may_reload = 2 * MIN(step.now, step.last) < MAX(step.now, step.last);

	return level->value > 0 && excess >= 0 && RETURN_FACTOR * (excess + 1) < increase &&
	    step.now / (excess + 1) * level->elapsed_s >
	    (may_reload ? RELOAD_AGE_S : PROXY_CREEP_AGE_S);
}

/* Returns true if a proxy's counter jumps back to a level that it has left, and its pace does not
 * explain that. The proxy with that count has then answered again.
 *
 * One that reloads at regular times also rises to about the same values. As often as not, it ends
 * just below one of them, which an old counter cannot do. That proves its rate. */
static bool
levels_update(struct counter_trend *trend, struct counter_step step, double rate)
{
	struct counter_level *oldest = trend->levels, *continued = NULL;
	bool is_large = rate > DOUBTED_GROWTH_MAX * trend->peak_rate, falls_short = false;
	double increase = rate * step.elapsed_s;

	for (struct counter_level *l = trend->levels; l < trend->levels + COUNTER_LEVELS; l++) {
		l->elapsed_s += step.elapsed_s;
		if (l->elapsed_s > QUIET_STEPS * step.elapsed_s)
			l->value = 0;
		if (l->elapsed_s > oldest->elapsed_s)
			oldest = l;
		if (continues_level(l, step, increase) &&
		    (continued == NULL || l->value > continued->value))
			continued = l;
		falls_short |= step.now < l->value &&
		    RETURN_FACTOR * (l->value - step.now) < increase;
	}
	if (!step.is_fall && !is_large)
		return false;
	*(continued != NULL ? continued : oldest) = (struct counter_level){ step.last,
		step.elapsed_s };
	if (falls_short && continued == NULL && !step.is_fall && !trend->is_mixed)
		trend->peak_rate = rate;
	return continued != NULL && is_large;
}

static void
doubt_update(struct counter_trend *trend, struct counter_step step, double rate)
{
	bool is_similar = !step.is_fall && rate < 2 * trend->last_rise &&
	    trend->last_rise < 2 * rate;

	/* A new replica is believed at once, because it may be part of a scale-out. */
	if (!trend->is_started && step.last > RATE_SLACK * step.elapsed_s)
		trend->doubt_steps = DOUBT_STEPS;
	trend->is_started = true;
	trend->last_rise = step.is_fall ? 0 : rate;
	trend->n_similar = is_similar ? trend->n_similar + 1 : 0;
	/* Two leaps in a row are often similar, but three rarely are. */
	trend->has_confirmed = trend->n_similar >= (trend->doubt_steps != 0 ? 2 : 1);
}

static void
fall_update(struct counter_trend *trend, struct counter_step step)
{
	if (step.is_fall || trend->fall.steps == QUIET_STEPS)
		memset(&trend->fall, 0, sizeof(trend->fall));
	if (step.is_fall)
		trend->fall.from = step.last;
	if (step.is_fall || trend->fall.steps != 0) {
		trend->fall.steps++;
		trend->fall.elapsed_s += step.elapsed_s;
	}
}

/* One fall gives at most one sign, so an exporter that once returns 0 is not mixed. */
static void
signs_update(struct counter_trend *trend, bool is_sign, bool is_proxy)
{
	trend->signs = trend->signs << 1 | (is_sign && !trend->fall.has_sign);
	trend->fall.has_sign |= is_sign;
	if (trend->fall.steps == 0)
		trend->signs = 0;
	trend->is_mixed = __builtin_popcountll(trend->signs) >=
	    (is_proxy ? PROXY_SIGNS_MIN : SIGNS_MIN);
}

static void
rates_update(struct counter_trend *trend, struct counter_step step, double rate, bool is_plausible,
    bool is_return)
{
	/* A single step may be a leap to another process, so it at most doubles the peak. A true
	 * rate is still accepted in the end, even if every other step is a restart. */
	bool is_believed = is_plausible &&
	    (trend->has_confirmed || (step.is_proxy && trend->doubt_steps == 0));
	double believed = is_believed ? rate : MIN(rate, 2 * trend->peak_rate + 1);

	/* The falls of young workers are plausible, and would raise the peak as they age. */
	if (step.is_fall && !step.is_proxy)
		believed = 0;
	/* A return to another proxy says nothing about the pace. */
	if (!is_return)
		trend->peak_rate = MAX(PEAK_DECAY * trend->peak_rate, believed);
	/* A peak would give one burst, such as a warm-up, the weight of a lasting rate. */
	trend->weight = PEAK_DECAY * trend->weight + (1 - PEAK_DECAY) * rate;
	if (is_plausible)
		trend->rate = rate;
}

bool
counter_trend_accept(struct counter_trend *trend, struct counter_step step)
{
	bool is_at_fall, is_high, is_leap, is_return, is_plausible, is_sign;
	double rate;

	step.elapsed_s = MAX(step.elapsed_s, 1.0);
	rate = (step.is_fall ? step.now : step.now - step.last) / step.elapsed_s;
	doubt_update(trend, step, rate);
	fall_update(trend, step);

	is_at_fall = trend->fall.steps == 1 || trend->fall.steps == 2;
	is_high = is_at_fall && keeps_height(trend, step, rate);
	is_return = step.is_proxy && levels_update(trend, step, rate);
	is_leap = is_doubted_leap(trend, step, rate);
	is_plausible = !is_high && !is_leap && !is_return &&
	    (!is_at_fall || rate <= GROWTH_MAX * MAX(trend->peak_rate, trend->rate) + RATE_SLACK);
	is_sign = record_update(trend, step) || is_high || is_return ||
	    (is_leap && step.is_fall && !step.is_proxy) || is_creeping(trend, step);

	signs_update(trend, is_sign, step.is_proxy);
	rates_update(trend, step, rate, is_plausible, is_return);
	if (is_sign)
		trend->doubt_steps = DOUBT_STEPS;
	else if (trend->doubt_steps != 0)
		trend->doubt_steps--;
	return is_plausible;
}

void
counter_tally_add(struct counter_tally *tally, const struct counter_trend *trend)
{
	tally->weight += trend->weight;
	if (!trend->is_mixed && trend->signs % (1u << SUSPECT_STEPS) == 0)
		return;
	tally->suspect_weight += trend->weight;
	tally->n_suspects++;
	tally->has_mixed |= trend->is_mixed;
}

/* Several series with one sign each give the answer sooner than one series with several. */
bool
counter_tally_is_mixed(const struct counter_tally *tally)
{
	return (tally->has_mixed || tally->n_suspects >= SUSPECTS_MIN) &&
	    counter_share_matters(tally->suspect_weight, tally->weight);
}

/* One of three replicas has at most a third of the calls. If such a share is false after all, the
 * rate is at most one and a half times too high. */
bool
counter_share_matters(double part, double whole)
{
	return 3 * part > whole;
}
