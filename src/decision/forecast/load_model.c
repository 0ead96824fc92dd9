/* Predicts the peak load with online ridge regression on trend and seasonal
 * features, and chooses the headroom from the prediction errors (the newsvendor
 * rule). A profile that stops predicting loses its weight. */
#include <math.h>
#include <string.h>

#include "decision/forecast/internal.h"

/* The means span the time scales of load roughly geometrically, and the regression chooses among
 * them. Their lengths are therefore not critical. */
#define LEVEL_STEPS 2.5 /* Halves the Poisson noise of a step, and lags by 15 s. */
enum {
	TREND_STEPS = 2 * STEPS_PER_MINUTE, /* About the default horizon. */
	RECENT_MINUTES = 15, /* About the longest horizon. */
	PEAK_STEPS = 10 * STEPS_PER_MINUTE, /* Twice the HPA's scale-down window. */
	PROFILE_DAYS = 5, /* A working week. A day's noise then falls to a third. */
	PROFILE_HOURS = 24, /* Averages the daily pattern out of the hourly one. */
	REGRESSION_DAYS = 3, /* Outlasts a weekend. */
	HISTOGRAM_DAYS = 7, /* A budget of 0.1% then rests on ten errors. */
	ERROR_SLOT_MINUTES = 5, /* Errors are noisier than loads, so a slot has more samples. */
	RIDGE = 10, /* Gives a weight the prior deviation 1 / sqrt(10), or about 0.3. */
	WEIGHT_MAX = 100, /* Only contains numerical trouble. */
	NOISE_ERRORS = 3, /* A larger deviation is not noise (the three-sigma rule). */
	REFIT_MINUTES = 15, /* The weights change only over days. */
	FIRST_PROVISION_BUCKET = 8, /* Just below the expected peak; see bucket_edge(). */
};
#define SHARP_RISE 1.15 /* Of x in a minute. The load then rises by about a third. */
#define INITIAL_ERROR 0.05 /* Of x, which is the HPA's tolerance of 10% of the load. */

/* Profile slots: IEEE 754 binary16 without subnormals or infinities */

enum { HALF_SIGN = 0x8000, HALF_MAX = 0x7fff, HALF_BIAS = (127 - 15) << 10 };
enum { DAILY_STEP = HALF_SIGN }; /* The daily profile is never negative. */

static double
slot_get(uint16_t slot)
{
	uint32_t bits = (uint32_t)((slot & HALF_MAX) + HALF_BIAS) << 13;
	float magnitude;

	if (slot == 0)
		return 0;
	memcpy(&magnitude, &bits, sizeof(bits));
	return slot & HALF_SIGN ? -magnitude : magnitude;
}

/* Blends `value` into a slot. An unknown slot adopts it. */
static void
slot_blend(uint16_t *slot, double value, double samples)
{
	double mean = *slot == 0 ? value : slot_get(*slot);
	uint32_t bits;
	float magnitude;

	blend(&mean, value, samples);
	magnitude = (float)bounded(fabs(mean), 0x1p-14, 0x1p16);
	memcpy(&bits, &magnitude, sizeof(bits));
	*slot = (uint16_t)((((bits + 0x1000) >> 13) - HALF_BIAS) | (mean < 0 ? HALF_SIGN : 0));
}

static double
slot_or(uint16_t slot, double fallback)
{
	return slot == 0 ? fallback : slot_get(slot);
}

/* Learning */

/* Returns the upper bound of an error bucket: -1.9 to 31 spreads. The polynomial keeps the
 * buckets narrow near 0, and reaches a heavy tail without exp(). */
static double
bucket_edge(int bucket)
{
	double u = (bucket - 10) * 0.1, square = u * u;

	return 1.5 * u * (1 + 0.25 * square + 0.006 * square * square);
}

/* Solves the normal equations by Gauss-Jordan elimination. The ridge term makes
 * them positive definite, so no pivoting is needed. */
static void
fit_weights(struct load_model *m)
{
	double a[FEATURES][FEATURES + 1];

	for (int i = 0; i < FEATURES; i++) {
		for (int j = 0; j < FEATURES; j++)
			a[i][j] = m->stats.xx[i][j] + (i == j ? RIDGE : 0);
		a[i][FEATURES] = m->stats.xy[i];
	}
	for (int i = 0; i < FEATURES; i++)
		for (int row = 0; row < FEATURES; row++) {
			double factor = row == i ? 0 : a[row][i] / a[i][i];

			for (int j = i; j <= FEATURES; j++)
				a[row][j] -= factor * a[i][j];
		}
	for (int i = 0; i < FEATURES; i++) {
		double weight = a[i][FEATURES] / a[i][i];

		m->weight[i] = isfinite(weight) ? bounded(weight, -WEIGHT_MAX, WEIGHT_MAX) : 0;
	}
}

/* Ages the regression and the error histogram, and refits. */
static void
refit(struct load_model *m)
{
	double keep = 1 - (double)REFIT_MINUTES / (REGRESSION_DAYS * MINUTES_PER_DAY), total = 1e-9;

	for (int i = 0; i < FEATURES; i++) {
		for (int j = 0; j < FEATURES; j++)
			m->stats.xx[i][j] *= keep;
		m->stats.xy[i] *= keep;
	}
	fit_weights(m);
	for (int b = ERROR_BUCKETS; b-- > 0;) {
		m->above[b] = (float)total;
		m->errors.count[b] *= 1 - (float)REFIT_MINUTES / (HISTOGRAM_DAYS * MINUTES_PER_DAY);
		total += m->errors.count[b];
	}
	for (int b = 0; b < ERROR_BUCKETS; b++)
		m->above[b] /= (float)total;
}

static double
minutes_learned(const struct load_model *m)
{
	return floor(m->stats.steps / STEPS_PER_MINUTE);
}

/* Learns from the prediction of `minute`, whose horizon has passed. An overestimate counts half,
 * because only underestimates need headroom. */
static void
score(struct load_model *m, const struct prediction *p, int64_t minute)
{
	double error = p->actual - p->expected, z = error / p->spread;
	double size = error > 0 ? error : -error / 2, age = minutes_learned(m);
	/* Huber weights make outliers count less. */
	double trust = 1 / ((double)p->spread * p->spread) / MAX(1, fabs(z) / NOISE_ERRORS);
	int b = 0;

	while (b < ERROR_BUCKETS - 1 && bucket_edge(b) < z)
		b++;
	m->errors.count[b]++;
	for (int i = 0; i < FEATURES; i++) {
		for (int j = 0; j < FEATURES; j++)
			m->stats.xx[i][j] += trust * p->feature[i] * p->feature[j];
		m->stats.xy[i] += trust * p->feature[i] * (p->actual - p->level);
	}
	blend(&m->stats.error_15m, size, RECENT_MINUTES);
	blend(&m->stats.error_1d, size, MIN(age + 10, MINUTES_PER_DAY));
	slot_blend(&m->profiles.error_daily[minute % MINUTES_PER_DAY / ERROR_SLOT_MINUTES], size,
	    MIN(floor(age / MINUTES_PER_DAY) * ERROR_SLOT_MINUTES +
		    (double)(minute % ERROR_SLOT_MINUTES) + 1,
		PROFILE_DAYS * ERROR_SLOT_MINUTES));
	slot_blend(&m->profiles.error_hourly[minute % 60], size,
	    MIN(floor(age / 60) + 1, 2 * PROFILE_HOURS));
}

static void
update_means(struct load_model *m, double load, double x)
{
	m->latest = x;
	blend(&m->level, x, LEVEL_STEPS);
	blend(&m->mean_2m, x, TREND_STEPS);
	blend(&m->mean_15m, x, RECENT_MINUTES * STEPS_PER_MINUTE);
	blend(&m->stats.mean_1h, x, STEPS_PER_HOUR);
	blend(&m->peak_10m, m->mean_15m, PEAK_STEPS);
	m->peak_10m = MAX(m->peak_10m, x);
	blend(&m->stats.typical, load, MIN(m->stats.steps + 1, REGRESSION_DAYS * STEPS_PER_DAY));
}

static bool
rises_sharply(const struct load_model *m, double from, double to)
{
	return from != 0 && to > SHARP_RISE * from + NOISE_ERRORS * m->stats.error_1d;
}

/* The regression treats a step that happens once a day as an outlier. A sharp rise of the profile
 * is therefore marked once the load has repeated it, and stays so while the profile has it. */
static void
update_daily(struct load_model *m, int64_t minute, double samples)
{
	uint16_t *slot = &m->profiles.daily[minute % MINUTES_PER_DAY];
	double usual = slot_get(*slot & HALF_MAX);
	bool recurs = rises_sharply(m, m->daily_last, usual) &&
	    ((*slot & DAILY_STEP) != 0 || rises_sharply(m, m->last_minute_mean, m->minute_mean));

	*slot &= HALF_MAX;
	slot_blend(slot, m->minute_mean, samples);
	*slot |= recurs ? DAILY_STEP : 0;
	m->daily_last = usual;
	m->last_minute_mean = m->minute_mean;
}

static void
update_profiles(struct load_model *m, int64_t minute)
{
	uint16_t *hourly = &m->profiles.hourly[minute % 60];
	double age = minutes_learned(m);

	m->hourly_last = slot_get(*hourly);
	update_daily(m, minute, MIN(floor(age / MINUTES_PER_DAY) + 1, PROFILE_DAYS));
	slot_blend(hourly, m->minute_mean - m->stats.mean_1h,
	    MIN(floor(age / 60) + 1, PROFILE_HOURS));
}

void
load_model_resume(struct load_model *m, double load, int64_t gap_steps)
{
	double x = sqrt(load);

	m->latest = m->level = m->mean_2m = m->mean_15m = m->peak_10m = m->minute_mean = x;
	m->daily_last = m->hourly_last = m->last_minute_mean = 0;
	memset(m->pending, 0, sizeof(m->pending));
	if (m->stats.steps == 0 || gap_steps > STEPS_PER_HOUR)
		m->stats.mean_1h = x;
	if (m->stats.steps == 0) {
		m->stats.error_15m = m->stats.error_1d = INITIAL_ERROR * x;
		/* The prior is heavy-tailed, and worth about an hour of errors. */
		for (int b = 0; b < ERROR_BUCKETS; b++)
			m->errors.count[b] = (float)(3 / (1 + bucket_edge(b) * bucket_edge(b)));
	}
	refit(m);
}

/* Predicting */

struct seasons { /* The profiles' peaks within the horizon. */
	bool has_daily, has_hourly, has_step;
	double daily, hourly;
};

static struct seasons
seasons_ahead(const struct load_model *m, int64_t step, unsigned horizon)
{
	struct seasons s = { .has_daily = m->daily_last != 0,
		.has_hourly = minutes_learned(m) >= 120,
		.hourly = -INFINITY };

	/* These must be exactly the minutes that the horizon touches. With one
	 * more, the regression learns to ignore a sharp, regular rise. */
	for (int64_t minute = step / STEPS_PER_MINUTE;
	    minute <= (step + horizon) / STEPS_PER_MINUTE; minute++) {
		uint16_t daily = m->profiles.daily[minute % MINUTES_PER_DAY];
		double hourly = slot_get(m->profiles.hourly[minute % 60]);

		s.has_step |= (daily & DAILY_STEP) != 0;
		s.daily = MAX(s.daily, slot_get(daily & HALF_MAX));
		s.hourly = MAX(s.hourly, hourly);
	}
	s.has_daily = s.has_daily && s.daily != 0;
	return s;
}

/* Estimates the prediction error from the recent errors, and from those at this
 * time of the day and of the hour. The weights have no derivation: they were fitted on the load
 * traces of `contrib/bench traces`. Only their ratios matter, because the headroom comes from
 * the observed distribution of error / spread. */
static double
estimate_spread(const struct load_model *m, const struct seasons *s, int64_t minute)
{
	enum { SLOTS = MINUTES_PER_DAY / ERROR_SLOT_MINUTES };
	const uint16_t *daily = m->profiles.error_daily;
	int64_t slot = minute / ERROR_SLOT_MINUTES + SLOTS;
	double usual = m->stats.error_1d + 1e-9, at_this_time = usual, spread;
	double earlier_peak = s->has_daily ? MIN(m->peak_10m, s->daily) : m->peak_10m;

	if (s->has_daily)
		at_this_time = (2 * slot_or(daily[slot % SLOTS], usual) +
				   slot_or(daily[(slot + 1) % SLOTS], usual) +
				   slot_or(daily[(slot - 1) % SLOTS], usual)) /
		    4;
	spread = 0.45 * m->stats.error_15m + 0.15 * usual + 0.4 * at_this_time;
	if (s->has_hourly)
		spread *= 0.3 +
		    0.7 * MIN(60, slot_or(m->profiles.error_hourly[minute % 60], usual) / usual);
	/* The error is larger while the load moves, and after it has dropped. */
	spread += 0.1 * fabs(m->level - m->mean_2m);
	spread += 0.15 * MAX(0, earlier_peak - m->level);
	return MAX(spread, 0.002 * m->level + 0.001);
}

static void
predict(struct load_model *m, int64_t step, unsigned horizon)
{
	struct seasons s = seasons_ahead(m, step, horizon);
	int64_t minute = step / STEPS_PER_MINUTE;
	struct prediction *p = &m->pending[minute % PENDING_MINUTES];
	const double feature[FEATURES] = {
		/* The momentum. */
		m->latest - m->level,
		m->mean_2m - m->level,
		/* A return to the recent mean or peak. */
		m->mean_15m - m->level,
		m->peak_10m - m->level,
		/* A peak lies above the mean. */
		m->stats.error_15m,
		0.02 * m->level,
		/* The usual rise, and the distance to the usual load. */
		s.has_daily ? s.daily - m->daily_last : 0,
		s.has_daily ? s.daily - m->level : 0,
		s.has_hourly ? s.hourly - m->hourly_last : 0,
		s.has_hourly ? s.hourly + m->stats.mean_1h - m->level : 0,
	};

	m->expected = m->level;
	for (int i = 0; i < FEATURES; i++)
		m->expected += m->weight[i] * feature[i];
	if (s.has_daily && s.has_step)
		m->expected = MAX(m->expected, s.daily + m->mean_15m - m->daily_last);
	m->spread = estimate_spread(m, &s, minute);
	if (step % STEPS_PER_MINUTE != 0)
		return;
	*p = (struct prediction){ .level = (float)m->level,
		.expected = (float)m->expected,
		.spread = (float)m->spread,
		.remaining = horizon };
	for (int i = 0; i < FEATURES; i++)
		p->feature[i] = (float)feature[i];
}

void
load_model_step(struct load_model *m, int64_t step, double load, unsigned horizon)
{
	int64_t minute = step / STEPS_PER_MINUTE;
	double x = sqrt(load);

	update_means(m, load, x);
	blend(&m->minute_mean, x, (double)(step % STEPS_PER_MINUTE + 1));
	for (int64_t i = 0; i < PENDING_MINUTES && i <= minute; i++) {
		struct prediction *p = &m->pending[(minute - i) % PENDING_MINUTES];

		if (p->remaining == 0)
			continue;
		p->actual = MAX(p->actual, (float)x);
		if (--p->remaining == 0)
			score(m, p, minute - i);
	}
	if (step % (REFIT_MINUTES * STEPS_PER_MINUTE) == 0)
		refit(m);
	predict(m, step, horizon);
	if (step % STEPS_PER_MINUTE == STEPS_PER_MINUTE - 1)
		update_profiles(m, minute);
	m->stats.steps++;
}

/* Provisioning */

static double
squared(double x)
{
	return x > 0 ? x * x : 0;
}

void
load_model_provision(const struct load_model *m, double load, double price, struct forecast *ret)
{
	double lowest_cost = INFINITY;

	ret->load = load;
	ret->expected = squared(m->expected);
	if (m->stats.steps < COLD_START_STEPS) {
		ret->expected = ret->provide = load;
		return;
	}
	ret->provide = 0;
	for (int b = FIRST_PROVISION_BUCKET; b < ERROR_BUCKETS; b++) {
		double provide = squared(m->expected + m->spread * bucket_edge(b));
		double cost = provide + price * m->stats.typical * m->above[b];

		if (provide > lowest_cost)
			break;
		if (cost < lowest_cost) {
			lowest_cost = cost;
			ret->provide = provide;
		}
	}
	ret->provide = MAX(ret->provide, MAX(load, ret->expected));
}
