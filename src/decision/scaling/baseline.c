/* What a target had by the hour, as the text that is kept with it:
 *
 *	472221 7%(((''%%...
 *
 * is the newest hour since 1970, its band, and of it and of each hour before it the fewest
 * and the most replicas; two blanks stand for an hour of which nothing is known. One
 * character is a number up to 14, and above that one of steps that are a seventh apart.
 * The fewest are rounded down and the most up: no target is unusual because of that.
 *
 * The band is what the target had around this hour of the days before, and of how many of
 * them something is known. It follows from the other hours, and stands there because each
 * tick asks for it: then it reads these few bytes of each target, and no more.
 *
 * Of a week that makes 350 bytes, which are written once in an hour, and when an hour's
 * fewest or most change. Damage reads as nothing known. */
#include "base/ascii.h"
#include "decision/decision.h"

enum {
	DAY = 24, /* hours */
	BESIDE = 1, /* hours before and after one are like it */
	HOURS = USUAL_DAYS * DAY + BESIDE + 1, /* with this one */
	FIRST = '!', /* the character of 0 replicas, */
	LAST = '~', /* and of more than there can be */
	STEP = 7, /* numbers are so great a part of themselves apart */
	HOUR_DIGITS = 12, /* at most */
	BAND_LEN = 3, /* days, fewest, most */
};

/* -- one number ------------------------------------------------------------- */

static uint32_t
next_step(uint32_t n)
{
	return n + MAX(n / STEP, 1U);
}

static char
letter_of(uint32_t replicas, bool up)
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
number_of(char letter)
{
	uint32_t n = 0;

	for (; letter > FIRST; letter--)
		n = next_step(n);
	return MIN(n, (uint32_t)SCALE_REPLICAS_MAX);
}

/* -- hours ------------------------------------------------------------------ */

struct hours {
	int64_t newest; /* 0 = none is known */
	const char *band; /* of the newest, BAND_LEN long */
	struct str pairs; /* the newest first */
};

static struct hours
hours_read(struct str usual)
{
	int64_t newest = 0;
	size_t n = 0;

	for (; n < usual.len && n < HOUR_DIGITS && ascii_is_digit(usual.p[n]);
	     n++)
		newest = newest * 10 + usual.p[n] - '0';
	if (n == 0 || usual.len - n < 1 + BAND_LEN || usual.p[n++] != ' ')
		return (struct hours){ .newest = 0 };
	return (struct hours){ .newest = newest,
		.band = usual.p + n,
		.pairs = str_from(usual.p + n + BAND_LEN,
		    usual.len - n - BAND_LEN) };
}

static bool
is_pair(const char *pair)
{
	return pair[0] >= FIRST && pair[1] >= pair[0] && pair[1] <= LAST;
}

/* The hour that is `age` before the newest; NULL where nothing is known of it. */
static const char *
hour_at(const struct hours *hours, int64_t age)
{
	const char *pair;

	if (age < 0 || age >= HOURS || hours->pairs.len < 2 * (size_t)age + 2)
		return NULL;
	pair = hours->pairs.p + 2 * age;
	return is_pair(pair) ? pair : NULL;
}

/* The band of an hour, from those around it on the days before. */
static void
band_find(const struct hours *hours, int64_t hour, char ret[BAND_LEN])
{
	char low = LAST, high = FIRST, days = '0';

	for (int64_t day = 1; day <= USUAL_DAYS; day++) {
		bool known = false;

		for (int64_t beside = -BESIDE; beside <= BESIDE; beside++) {
			const char *pair = hour_at(hours,
			    hours->newest - hour + day * DAY + beside);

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
usual_add(struct arena *arena, struct str usual, int64_t hour,
    uint32_t replicas)
{
	struct hours was = hours_read(usual);
	char low = letter_of(replicas, false), high = letter_of(replicas, true);
	int64_t passed = hour - was.newest;
	const char *pair = passed == 0 ? hour_at(&was, 0) : NULL;
	int64_t known = (int64_t)was.pairs.len / 2;
	struct buf text = { 0 };
	char band[BAND_LEN];
	struct str made;

	/* Where the clock was set back, hours that were come again. */
	if ((passed < 0 && passed > -HOURS) ||
	    (pair != NULL && pair[0] <= low && pair[1] >= high))
		return usual;
	if (pair != NULL) {
		low = MIN(low, pair[0]);
		high = MAX(high, pair[1]);
	}
	band_find(&was, hour, band);
	buf_printf(&text, "%lld %.*s%c%c", (long long)hour, BAND_LEN, band, low,
	    high);
	for (int64_t age = 1; passed >= 0 && passed < HOURS &&
	     age < MIN(passed + known, (int64_t)HOURS);
	     age++) {
		pair = hour_at(&was, age - passed);
		buf_add(&text, pair == NULL ? "  " : pair, 2);
	}
	made = str_from(arena_strndup(arena, text.data, text.len), text.len);
	buf_fini(&text);
	return made;
}

struct usual_band
usual_at(struct str usual, int64_t hour)
{
	struct hours hours = hours_read(usual);
	char found[BAND_LEN];
	const char *band = hours.band;

	if (hours.newest != hour) {
		band_find(&hours, hour, found);
		band = found;
	}
	if (band == NULL || band[0] <= '0' || band[0] > '0' + USUAL_DAYS ||
	    !is_pair(band + 1))
		return (struct usual_band){ .days = 0 };
	return (struct usual_band){ .days = (unsigned)(band[0] - '0'),
		.low = number_of(band[1]),
		.high = number_of(band[2]) };
}

/* -- the judgement ---------------------------------------------------------- */

bool
usual_is_far(const struct usual_band *band, uint32_t replicas, int64_t percent,
    bool was)
{
	/* Once far, it is so until half of the way back: it does not come and go. */
	uint64_t more = 100 + (uint64_t)(was ? percent / 2 : percent);
	uint64_t n = replicas, low = band->low, high = band->high;

	return percent != 0 &&
	    ((n >= high + USUAL_APART && n * 100 > high * more) ||
		(n + USUAL_APART <= low && n * more < low * 100));
}
