/* The hourly replica baseline for anomaly detection (with hysteresis), stored
 * with the target as a compact string:
 *
 *   472221 7%(((''%%...
 *
 * The string has the newest hour since the epoch, its band, and the minimum and
 * maximum replicas of that hour and each earlier one. Two spaces mark an hour
 * without data. One character encodes a count: exactly up to 14, and above that
 * on a logarithmic scale with steps of one seventh. Minimums round down and
 * maximums up, so rounding never causes an anomaly.
 *
 * The band is the number of previous days with data, and the range of sizes
 * around this hour on those days. It is derived from the other hours, and
 * cached so that a tick reads only a few bytes per target.
 *
 * A week takes 350 bytes. They are written once an hour, and when the hour's
 * range changes. Damaged data reads as unknown. */
#include "base/ascii.h"
#include "decision/scaling.h"

enum {
	DAY = 24, /* Hours. */
	NEIGHBOR_HOURS = 1, /* Adjacent hours that count toward the band. */
	HOURS = BASELINE_DAYS * DAY + NEIGHBOR_HOURS + 1, /* Including the current hour. */
	FIRST = '!', /* Encodes 0 replicas. */
	LAST = '~', /* Encodes more than the maximum. */
	STEP = 7, /* Each step is 1/STEP of the count. */
	HOUR_DIGITS = 12, /* Maximum digits of the hour. */
	BAND_LEN = 3, /* Days, minimum, maximum. */
};

/* Encoding one count */

static uint32_t
next_step(uint32_t n)
{
	return n + MAX(n / STEP, 1U);
}

static char
encode_count(uint32_t replicas, bool up)
{
	uint32_t n = 0, next;
	char letter = FIRST;

	replicas = MIN(replicas, (uint32_t)SCALE_REPLICAS_MAX);
	for (; n < replicas; n = next, letter++) {
		next = next_step(n);
		if (next > replicas && !up)
			break;
	}
	return letter;
}

static uint32_t
decode_count(char letter)
{
	uint32_t n = 0;

	for (; letter > FIRST; letter--)
		n = next_step(n);
	return MIN(n, (uint32_t)SCALE_REPLICAS_MAX);
}

/* Hours */

struct hours {
	int64_t newest; /* 0 = no data. */
	const char *band; /* BAND_LEN bytes, for the newest hour. */
	struct str pairs; /* Newest first. */
};

static struct hours
hours_read(struct str baseline)
{
	int64_t newest = 0;
	size_t n = 0;

	for (; n < baseline.len && n < HOUR_DIGITS && ascii_is_digit(baseline.p[n]); n++)
		newest = newest * 10 + baseline.p[n] - '0';
	if (n == 0 || baseline.len - n < 1 + BAND_LEN || baseline.p[n++] != ' ')
		return (struct hours){ .newest = 0 };
	return (struct hours){ .newest = newest,
		.band = baseline.p + n,
		.pairs = str_from(baseline.p + n + BAND_LEN, baseline.len - n - BAND_LEN) };
}

static bool
is_pair(const char *pair)
{
	return pair[0] >= FIRST && pair[1] >= pair[0] && pair[1] <= LAST;
}

/* Returns the pair `age` hours before the newest, or NULL if it has no data. */
static const char *
hour_at(const struct hours *hours, int64_t age)
{
	const char *pair;

	if (age < 0 || age >= HOURS || hours->pairs.len < 2 * (size_t)age + 2)
		return NULL;
	pair = hours->pairs.p + 2 * age;
	return is_pair(pair) ? pair : NULL;
}

/* Computes an hour's band from the adjacent hours of the previous days. */
static void
band_find(const struct hours *hours, int64_t hour, char ret[BAND_LEN])
{
	char low = LAST, high = FIRST, days = '0';

	for (int64_t day = 1; day <= BASELINE_DAYS; day++) {
		bool known = false;

		for (int64_t offset = -NEIGHBOR_HOURS; offset <= NEIGHBOR_HOURS; offset++) {
			const char *pair = hour_at(hours,
			    hours->newest - hour + day * DAY + offset);

			if (pair == NULL)
				continue;
			known = true;
			low = MIN(low, pair[0]);
			high = MAX(high, pair[1]);
		}
		days += known;
	}
	ret[0] = days;
	ret[1] = days == '0' ? FIRST : low;
	ret[2] = high;
}

struct str
baseline_add(struct arena *arena, struct str baseline, int64_t hour, uint32_t replicas)
{
	struct hours old = hours_read(baseline);
	char low = encode_count(replicas, false), high = encode_count(replicas, true);
	int64_t elapsed = hour - old.newest;
	const char *pair = elapsed == 0 ? hour_at(&old, 0) : NULL;
	int64_t known = (int64_t)old.pairs.len / 2;
	/* After the clock was set back, do not overwrite recorded hours. */
	bool is_past_hour = elapsed < 0 && elapsed > -HOURS;
	bool is_in_range_of_hour = pair != NULL && pair[0] <= low && pair[1] >= high;
	struct buf text = { 0 };
	char band[BAND_LEN];

	if (is_past_hour || is_in_range_of_hour)
		return baseline;
	if (pair != NULL) {
		low = MIN(low, pair[0]);
		high = MAX(high, pair[1]);
	}
	band_find(&old, hour, band);
	buf_printf(&text, "%lld %.*s%c%c", (long long)hour, BAND_LEN, band, low, high);
	for (int64_t age = 1;
	    elapsed >= 0 && elapsed < HOURS && age < MIN(elapsed + known, (int64_t)HOURS); age++) {
		pair = hour_at(&old, age - elapsed);
		buf_add(&text, pair == NULL ? "  " : pair, 2);
	}
	return buf_move(arena, &text);
}

struct baseline_band
baseline_at(struct str baseline, int64_t hour)
{
	struct hours hours = hours_read(baseline);
	char found[BAND_LEN];
	const char *band = hours.band;

	if (hours.newest != hour) {
		band_find(&hours, hour, found);
		band = found;
	}
	if (band == NULL || band[0] <= '0' || band[0] > '0' + BASELINE_DAYS || !is_pair(band + 1))
		return (struct baseline_band){ .days = 0 };
	return (struct baseline_band){ .days = (unsigned)(band[0] - '0'),
		.low = decode_count(band[1]),
		.high = decode_count(band[2]) };
}

/* Detection */

bool
baseline_is_anomalous(const struct baseline_band *band, uint32_t replicas, int64_t percent,
    bool was_anomalous)
{
	/* Hysteresis: an anomaly lasts until half of the margin is regained. */
	uint64_t threshold = 100 + (uint64_t)(was_anomalous ? percent / 2 : percent);
	uint64_t n = replicas, low = band->low, high = band->high;
	bool is_far_above = n >= high + BASELINE_MIN_DIFFERENCE && n * 100 > high * threshold;
	bool is_far_below = n + BASELINE_MIN_DIFFERENCE <= low && n * threshold < low * 100;

	return percent != 0 && (is_far_above || is_far_below);
}
