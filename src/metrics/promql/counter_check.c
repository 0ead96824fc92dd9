/* Selects the busiest series, and replays their samples through a counter_trend. */
#include "metrics/promql/counter_check.h"

#include <assert.h>
#include <math.h>

#include "api/wire/wire.h"
#include "metrics/collect/counter_trend.h"
#include "metrics/promql/promql.h"

enum {
	/* At the usual four scrapes in a range, this gives the 64 steps that a trend remembers. */
	HISTORY_RANGES = 16,
	/* A range has at least three scrapes, so a subquery with these steps repeats no sample. */
	STEPS_PER_RANGE = 3,
};

/* Building the queries */

/* The series of one kind of counter that a response names. */
struct busiest {
	struct value labels[2 * CALL_BUSIEST_MAX];
	size_t n;
	double fallen_rate; /* Of all series that have fallen, including the unnamed ones. */
};

static void
add_escaped(struct buf *regex, struct str text)
{
	for (size_t i = 0; i < text.len; i++) {
		if (text.p[i] != '\0' && strchr("\\.+*?()|[]{}^$", text.p[i]) != NULL)
			buf_add_byte(regex, '\\');
		buf_add_byte(regex, text.p[i]);
	}
}

/* Returns matchers for the labels of the first series, which allow the values of all. They may also
 * select a few other combinations. */
static const char *
busiest_matchers(struct arena *arena, const struct busiest *busiest)
{
	struct buf text = { 0 };

	for (uint32_t i = 0; i < busiest->labels[0].len; i++) {
		struct value name = busiest->labels[0].pairs[i].key;
		struct buf regex = { 0 };

		if (str_eq_c(value_str(name), CALL_PART_LABEL) ||
		    str_eq_c(value_str(name), CALL_COUNTER_LABEL))
			continue;
		for (size_t k = 0; k < busiest->n; k++) {
			struct value value = value_get(busiest->labels[k], name);

			buf_add_c(&regex, k == 0 ? "" : "|");
			add_escaped(&regex, value.tag == VALUE_STRING ? value_str(value) : STR(""));
		}
		if (str_is_identifier(value_str(name)))
			buf_add_str(&text, value_str(name));
		else
			value_to_json(name, JSON_COMPACT, &text);
		buf_add_c(&text, "=~");
		value_to_json(value_string(buf_move(arena, &regex)), JSON_COMPACT, &text);
		buf_add_byte(&text, ',');
	}
	return buf_move(arena, &text).p;
}

/* Returns matchers for the replica of a series. To PromQL, an absent label is empty. */
static const char *
replica_matchers(struct arena *arena, struct value labels)
{
	static const char *const names[] = { "job", "instance" };
	struct buf text = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		struct value value = wire_get(labels, names[i]);

		buf_printf(&text, "%s=", names[i]);
		value_to_json(value.tag == VALUE_STRING ? value : value_string_c(""), JSON_COMPACT,
		    &text);
		buf_add_byte(&text, ',');
	}
	return buf_move(arena, &text).p;
}

/* The samples of a native histogram are large, so a subquery takes only their counts. */
static const char *
samples_query(struct arena *arena, const struct call_source *source, enum call_counter kind,
    const char *matchers)
{
	const struct request_histogram *h = &call_source_metric(source, kind)->selector;
	const char *series = request_histogram_series(arena, h,
	    kind == CALL_COUNTER_CLASSIC ? "_count" : "", matchers);
	long long history_s = HISTORY_RANGES * h->range_s;

	if (kind != CALL_COUNTER_NATIVE)
		return arena_printf(arena, "%s[%llds]", series, history_s);
	return arena_printf(arena, "histogram_count(%s)[%llds:%llds]", series, history_s,
	    (long long)MAX(h->range_s / STEPS_PER_RANGE, 1));
}

struct counter_check *
counter_check_new(struct arena *arena, const struct call_source *source, struct value series)
{
	struct counter_check *check = arena_zalloc(arena, sizeof(*check));
	struct busiest all[CALL_COUNTER__COUNT] = { 0 };
	double rates[CALL_PART__COUNT] = { 0 };
	struct call_part_series s;

	for (uint32_t i = 0; i < series.len; i++) {
		double kind;
		struct busiest *busiest;

		if (!call_part_series_read(series.items[i], &s))
			continue;
		rates[s.part] += s.number;
		kind = promql_number(wire_get(s.labels, CALL_COUNTER_LABEL));
		if (!(kind >= 0 && kind < CALL_COUNTER__COUNT))
			continue;
		busiest = &all[(size_t)kind];
		if (s.part == CALL_PART_FALLEN_RATE)
			busiest->fallen_rate = s.number;
		else if (s.part == CALL_PART_BUSIEST && busiest->n < 2 * CALL_BUSIEST_MAX)
			busiest->labels[busiest->n++] = s.labels;
	}
	check->arena = arena;
	check->source = source;
	/* This is the first range of all instances. */
	check->has_just_begun = rates[CALL_PART_ANSWERED] != 0 && rates[CALL_PART_COVERED] == 0;
	for (enum call_counter kind = 0; kind < CALL_COUNTER__COUNT; kind++) {
		double rate =
		    rates[kind == CALL_COUNTER_OUTCOMES ? CALL_PART_COUNTER : CALL_PART_COUNT];
		double fallen_rate = check->has_just_begun ? rate : all[kind].fallen_rate;

		if (all[kind].n != 0 && counter_share_matters(fallen_rate, rate))
			check->kinds[kind] = (struct counter_sampling){
				samples_query(arena, source, kind,
				    busiest_matchers(arena, &all[kind])),
				rate, fallen_rate / MAX(rate, fallen_rate)
			};
	}
	return check;
}

/* Reading the samples */

static enum call_counter
next_kind(const struct counter_check *check)
{
	enum call_counter kind = 0;

	while (kind < CALL_COUNTER__COUNT && check->kinds[kind].query == NULL)
		kind++;
	return kind;
}

const char *
counter_check_query(const struct counter_check *check)
{
	enum call_counter kind = next_kind(check);

	return check->is_mixed || kind == CALL_COUNTER__COUNT ? NULL : check->kinds[kind].query;
}

static double
sample_time_s(struct value sample)
{
	return value_defined(promql_sample_value(sample)) && value_is_number(sample.items[0]) ?
	    value_to_double(sample.items[0]) :
	    (double)NAN;
}

/* Returns the time of the newest sample of any series. */
static double
end_time_s(struct value series)
{
	double end_s = -INFINITY;

	for (uint32_t i = 0; i < series.len; i++) {
		struct value samples = wire_get(series.items[i], "values");

		if (samples.tag == VALUE_ARRAY && samples.len != 0)
			end_s = fmax(end_s, sample_time_s(samples.items[samples.len - 1]));
	}
	return end_s;
}

/* What one series adds to the rate of the last range. */
struct replay {
	double rate; /* As rate() computes it, which takes each fall for a restart. */
	bool has_fallen; /* It is part of CALL_PART_FALLEN_RATE. */
	/* The agent can leave out a single implausible increase, but rate() includes it. */
	bool is_false;
};

/* Returns true if the counter has kept the pace that it had `age` steps ago. */
static bool
has_confirmed_step(const struct counter_trend *trend, uint32_t age)
{
	return trend->has_confirmed && age <= trend->n_similar && trend->fall.steps == 0;
}

static struct replay
replay_samples(const struct call_metric *metric, struct value samples, double end_s)
{
	double range_s = (double)metric->selector.range_s;
	double last = NAN, last_s = NAN, false_s = -INFINITY;
	uint32_t false_index = 0;
	struct counter_trend trend = { 0 };
	struct replay replay = { 0 };

	for (uint32_t i = 0; samples.tag == VALUE_ARRAY && i < samples.len; i++) {
		double now = promql_number(promql_sample_value(samples.items[i]));
		double now_s = sample_time_s(samples.items[i]);
		struct counter_step step = { last, now, now_s - last_s, now < last,
			metric->dialect.is_proxy };

		if (!isfinite(now) || !isfinite(now_s))
			continue;
		/* No rate spans a longer gap, after which the address may be a new replica's. */
		if (!(step.elapsed_s <= range_s)) {
			trend = (struct counter_trend){ 0 };
		} else if (!counter_trend_accept(&trend, step) || trend.is_mixed) {
			false_s = now_s;
			false_index = i;
		} else if (has_confirmed_step(&trend, i - false_index)) {
			false_s = -INFINITY; /* The doubted steps were no leaps after all. */
		}
		if (step.elapsed_s <= range_s && end_s - now_s < range_s)
			replay.rate += (step.is_fall ? now : now - last) / range_s;
		replay.has_fallen |= step.is_fall && end_s - now_s < CALL_FALL_RANGES * range_s;
		last = now;
		last_s = now_s;
	}
	replay.is_false = end_s - false_s < range_s;
	return replay;
}

void
counter_check_read(struct counter_check *check, struct value series)
{
	enum call_counter kind = next_kind(check);
	double end_s = end_time_s(series), fallen_rate = 0, false_rate = 0, highest_rate = 0;
	struct value suspect = VALUE_UNDEF; /* The labels of the busiest false series. */
	struct counter_sampling *sampling;

	assert(kind < CALL_COUNTER__COUNT);
	sampling = &check->kinds[kind];
	sampling->query = NULL;
	for (uint32_t i = 0; i < series.len; i++) {
		struct replay replay = replay_samples(call_source_metric(check->source, kind),
		    wire_get(series.items[i], "values"), end_s);

		if (replay.has_fallen || replay.is_false || check->has_just_begun)
			fallen_rate += replay.rate;
		if (replay.is_false)
			false_rate += replay.rate;
		if (replay.is_false && replay.rate > highest_rate) {
			highest_rate = replay.rate;
			suspect = wire_get(series.items[i], "metric");
		}
	}
	/* The fetched series that have fallen stand for all that have. */
	if (!counter_share_matters(sampling->fallen_share * false_rate, fallen_rate))
		return;
	check->is_mixed = sampling->is_of_replica ||
	    counter_share_matters(false_rate, sampling->rate);
	if (check->is_mixed)
		return;
	/* Among many routes, a warm-up can be the busiest. Workers mix all series of a replica. */
	sampling->is_of_replica = true;
	sampling->query = samples_query(check->arena, check->source, kind,
	    replica_matchers(check->arena, suspect));
}
