/* What is read of a fleet goes through here, and on its tape, if there is one.
 *
 *	tape	[names, notes]
 *	note	[question, name of the key, two numbers, answer ...]
 *
 * A name is its place among the names. An answer is told by one function for both
 * directions, so that what is written in some order is read in the same. The same
 * question has the same answer, and is there once. */
#include <math.h>
#include <stdio.h>

#include "metrics/window/internal.h"

enum question {
	ASK_READ,
	ASK_SUMS,
	ASK_RATES,
	ASK_SHARES,
	ASK_RUN,
	ASK_RUNS,
	ASK_AGENTS,
	ASK_PROBES,
	ASK_FLOW,
	ASK_ZONES,
	QUESTION_PARTS = 4, /* of a note, before the answer */
};

struct tape {
	struct arena *arena;
	bool plays; /* it is read, not written */
	uint64_t worst; /* calls that are told exactly */
	VEC(struct value) names, notes;
	struct map places; /* name -> its place + 1 */
	char lacks[160];
};

/* An answer on its way: `tell` functions write what they are given, or set it. */
struct telling {
	struct tape *tape;
	struct value question[QUESTION_PARTS];
	VEC(struct value) items; /* of the answer */
	size_t at; /* of these */
	bool known; /* the answer is there already */
};

/* -- parts of answers ------------------------------------------------------------ */

static struct value
next_item(struct telling *t)
{
	return t->at < t->items.n ? t->items.items[t->at++] : VALUE_UNDEF;
}

static void
tell_int(struct telling *t, int64_t *n)
{
	if (!t->tape->plays)
		avec_push(t->tape->arena, &t->items, value_int(*n));
	else if (!value_to_int64(next_item(t), n))
		*n = 0;
}

static void
tell_count(struct telling *t, uint64_t *n)
{
	int64_t v = t->tape->plays ? 0 : (int64_t)*n;

	tell_int(t, &v);
	*n = (uint64_t)v;
}

/* There is room made for as many. */
static void
tell_small(struct telling *t, unsigned *n, unsigned max)
{
	int64_t v = t->tape->plays ? 0 : *n;

	tell_int(t, &v);
	*n = (unsigned)MIN(MAX(v, (int64_t)0), (int64_t)max);
}

static void
tell_double(struct telling *t, double *d)
{
	if (!t->tape->plays) {
		avec_push(t->tape->arena, &t->items,
		    value_number_from_double(t->tape->arena, *d));
		return;
	}
	*d = value_to_double(next_item(t));
	if (!isfinite(*d))
		*d = 0;
}

/* Sums of gauges are whole steps. */
static void
tell_steps(struct telling *t, double *d)
{
	int64_t steps = t->tape->plays ? 0 : llrint(*d * GAUGE_STEPS);

	tell_int(t, &steps);
	*d = (double)steps / GAUGE_STEPS;
}

/* How many of something follow. */
static size_t
tell_length(struct telling *t, size_t n, size_t max)
{
	int64_t v = (int64_t)n;

	tell_int(t, &v);
	return v < 0 ? 0 : MIN((size_t)v, max);
}

static int64_t
place_of(struct tape *tape, struct str name)
{
	size_t place = (size_t)(uintptr_t)map_get(&tape->places, name);

	if (place != 0 || tape->plays)
		return (int64_t)place - 1;
	name = str_from(arena_strndup(tape->arena, name.p, name.len), name.len);
	avec_push(tape->arena, &tape->names, value_string(name));
	IGNORE_RESULT(map_put(&tape->places, name,
		    (void *)(uintptr_t)tape->names.n));
	return (int64_t)tape->names.n - 1;
}

static void
tell_name(struct telling *t, struct str *name)
{
	int64_t place = t->tape->plays ? 0 : place_of(t->tape, *name);

	tell_int(t, &place);
	if (t->tape->plays)
		*name = place >= 0 && (uint64_t)place < t->tape->names.n ?
		    value_str(t->tape->names.items[place]) :
		    STR("");
}

/* One that may not be there, and that ends with a NUL. */
static void
tell_name_c(struct telling *t, const char **name)
{
	struct str text = *name == NULL ? STR("") : str_from_c(*name);

	tell_name(t, &text);
	if (t->tape->plays)
		*name = text.len == 0 ?
		    NULL :
		    arena_strndup(t->tape->arena, text.p, text.len);
}

/* -- questions --------------------------------------------------------------------- */

static bool
is_answer(const struct telling *t, struct value note)
{
	for (uint32_t i = 0; i < QUESTION_PARTS; i++)
		if (note.len < QUESTION_PARTS ||
		    !value_eq(note.items[i], t->question[i]))
			return false;
	return true;
}

static struct telling
ask(const struct fleet *fleet, enum question question, struct str key,
    int64_t x, int64_t y)
{
	struct tape *tape = fleet->tape;
	struct telling t = { .tape = tape,
		.question = { value_int(question),
		    value_int(place_of(tape, key)), value_int(x),
		    value_int(y) } };

	for (size_t i = 0; i < tape->notes.n && !t.known; i++) {
		struct value note = tape->notes.items[i];

		t.known = is_answer(&t, note);
		if (t.known && tape->plays) {
			t.items.items = (struct value *)(uintptr_t)note.items;
			t.items.n = note.len;
			t.at = QUESTION_PARTS;
		}
	}
	if (tape->plays && !t.known && tape->lacks[0] == '\0')
		IGNORE_RESULT(snprintf(tape->lacks, sizeof(tape->lacks),
		    "question %d "
		    "about " STR_FMT " (%lld, %lld)",
		    question, STR_ARG(key), (long long)x, (long long)y));
	return t;
}

static void
told(struct telling *t)
{
	struct tape *tape = t->tape;
	struct value *items;

	if (tape->plays || t->known)
		return;
	items = arena_array(tape->arena, QUESTION_PARTS + t->items.n,
	    sizeof(*items));
	memcpy(items, t->question, sizeof(t->question));
	if (t->items.n != 0)
		memcpy(items + QUESTION_PARTS, t->items.items,
		    t->items.n * sizeof(*items));
	avec_push(tape->arena, &tape->notes,
	    value_array(items, QUESTION_PARTS + t->items.n));
}

static bool
plays(const struct fleet *fleet)
{
	return fleet->tape != NULL && fleet->tape->plays;
}

/* -- windows -------------------------------------------------------------------------- */

static void
tell_sums(struct telling *t, struct signal_sums *sums)
{
	tell_count(t, &sums->requests);
	tell_count(t, &sums->errors);
	tell_count(t, &sums->slow);
	tell_count(t, &sums->rejected);
	tell_count(t, &sums->health);
	tell_steps(t, &sums->cpu_sum);
	tell_steps(t, &sums->memory_sum);
	tell_count(t, &sums->cpu_n);
	tell_count(t, &sums->memory_n);
}

/* Who reads latencies asks for the highest hundredth, perhaps without the worst calls.
 * Others are told as if they were in one bucket below those. */
static void
tell_latency(struct telling *t, struct hist *hist)
{
	uint64_t exact = t->tape->worst + hist->total / 100 + 2;
	uint64_t rest = hist->total, count;
	unsigned bucket = HIST_BUCKETS;

	while (!t->tape->plays && bucket-- > 0 && rest != 0 &&
	    hist->total - rest < exact) {
		int64_t index = bucket;

		count = hist->counts[bucket];
		if (count == 0)
			continue;
		rest -= count;
		tell_count(t, &count);
		tell_int(t, &index);
	}
	count = 0; /* ends them */
	if (!t->tape->plays) {
		tell_count(t, &count);
		tell_count(t, &rest);
		return;
	}
	*hist = (struct hist){ .total = 0 };
	for (tell_count(t, &count); count != 0; tell_count(t, &count)) {
		int64_t index = 0;

		tell_int(t, &index);
		bucket = (unsigned)MIN(MAX(index, (int64_t)0),
		    (int64_t)HIST_BUCKETS - 1);
		hist_add(hist, bucket, count);
	}
	tell_count(t, &rest);
	hist_add(hist, bucket == 0 || bucket >= HIST_BUCKETS ? 0 : bucket - 1,
	    rest);
}

static void
tell_gauges(struct telling *t, struct signal_stats *stats)
{
	stats->n_gauges = tell_length(t, stats->n_gauges, SIGNAL_GAUGES_MAX);
	for (size_t i = 0; i < stats->n_gauges; i++) {
		tell_name_c(t, &stats->gauges[i].name);
		if (stats->gauges[i].name == NULL)
			stats->gauges[i].name = "";
		tell_double(t, &stats->gauges[i].value);
		tell_double(t, &stats->gauges[i].filled);
	}
	tell_count(t, &stats->gauge_samples);
}

void
fleet_read(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_stats *ret)
{
	struct telling t;
	int64_t known;

	if (!plays(fleet))
		window_read(fleet, key, window_s, at_s, ret);
	if (fleet->tape == NULL)
		return;
	t = ask(fleet, ASK_READ, key, window_s, at_s);
	if (plays(fleet))
		*ret = (struct signal_stats){ .window_s = window_s };
	known = ret->known;
	tell_int(&t, &known);
	ret->known = known != 0;
	tell_small(&t, &ret->known_s, SIGNAL_WINDOW_MAX_S);
	tell_small(&t, &ret->agents_now, SIGNAL_AGENTS_PER_KEY_MAX);
	tell_small(&t, &ret->agents_seen, SIGNAL_AGENTS_PER_KEY_MAX);
	tell_double(&t, &ret->coverage);
	if (ret->known) {
		tell_name_c(&t, &ret->capped);
		tell_double(&t, &ret->unheard);
		tell_sums(&t, &ret->sums);
		tell_gauges(&t, ret);
		tell_latency(&t, &ret->latency);
	}
	told(&t);
}

bool
fleet_sums(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_sums *ret)
{
	bool known = !plays(fleet) &&
	    window_sums(fleet, key, window_s, at_s, ret);
	struct telling t;

	if (fleet->tape == NULL)
		return known;
	t = ask(fleet, ASK_SUMS, key, window_s, at_s);
	known = tell_length(&t, known, 1) != 0;
	if (known)
		tell_sums(&t, ret);
	told(&t);
	return known;
}

bool
fleet_rates(const struct fleet *fleet, struct str key, int64_t at_s,
    struct signal_rates *ret)
{
	bool known = !plays(fleet) && window_rates(fleet, key, at_s, ret);
	struct telling t;

	if (fleet->tape == NULL)
		return known;
	t = ask(fleet, ASK_RATES, key, 0, at_s);
	known = tell_length(&t, known, 1) != 0;
	if (known) {
		tell_double(&t, &ret->now);
		tell_double(&t, &ret->before);
	}
	told(&t);
	return known;
}

/* -- agents ------------------------------------------------------------------------------ */

size_t
fleet_shares(const struct fleet *fleet, struct str key, unsigned window_s,
    int64_t at_s, struct signal_share *shares, size_t max)
{
	size_t n = plays(fleet) ?
	    0 :
	    window_shares(fleet, key, window_s, at_s, shares, max);
	struct telling t;

	if (fleet->tape == NULL)
		return n;
	t = ask(fleet, ASK_SHARES, key, window_s, at_s);
	n = tell_length(&t, n, max);
	for (size_t i = 0; i < n; i++) {
		tell_name(&t, &shares[i].agent);
		tell_count(&t, &shares[i].requests);
		tell_count(&t, &shares[i].errors);
		tell_count(&t, &shares[i].slow);
		tell_count(&t, &shares[i].rejected);
	}
	told(&t);
	return n;
}

uint64_t
fleet_run(const struct fleet *fleet, struct str key, unsigned max_s,
    int64_t at_s)
{
	uint64_t run = plays(fleet) ? 0 : window_run(fleet, key, max_s, at_s);
	struct telling t;

	if (fleet->tape == NULL)
		return run;
	t = ask(fleet, ASK_RUN, key, max_s, at_s);
	tell_count(&t, &run);
	told(&t);
	return run;
}

size_t
fleet_runs(const struct fleet *fleet, struct str key, unsigned max_s,
    int64_t at_s, struct signal_run *runs, size_t max)
{
	size_t n = plays(fleet) ?
	    0 :
	    window_runs(fleet, key, max_s, at_s, runs, max);
	struct telling t;

	if (fleet->tape == NULL)
		return n;
	t = ask(fleet, ASK_RUNS, key, max_s, at_s);
	n = tell_length(&t, n, max);
	for (size_t i = 0; i < n; i++) {
		tell_name(&t, &runs[i].agent);
		tell_count(&t, &runs[i].n);
	}
	told(&t);
	return n;
}

/* Names alone. */
static size_t
tell_names(struct telling *t, struct str *names, size_t n, size_t max)
{
	n = tell_length(t, n, max);
	for (size_t i = 0; i < n; i++)
		tell_name(t, &names[i]);
	told(t);
	return n;
}

size_t
fleet_agents(const struct fleet *fleet, struct str key, int64_t at_s,
    struct str *names, size_t max)
{
	size_t n = plays(fleet) ? 0 :
				  window_agents(fleet, key, at_s, names, max);
	struct telling t;

	if (fleet->tape == NULL)
		return n;
	t = ask(fleet, ASK_AGENTS, key, 0, at_s);
	return tell_names(&t, names, n, max);
}

size_t
fleet_zones(const struct fleet *fleet, struct str key,
    struct str zones[SIGNAL_ZONES_MAX])
{
	size_t n = plays(fleet) ? 0 : window_zones(fleet, key, zones);
	struct telling t;

	if (fleet->tape == NULL)
		return n;
	t = ask(fleet, ASK_ZONES, key, 0, 0);
	return tell_names(&t, zones, n, SIGNAL_ZONES_MAX);
}

size_t
fleet_probes(const struct fleet *fleet, struct str key, uint64_t generation,
    int64_t from_s, int64_t at_s, struct signal_probes *probes, size_t max)
{
	size_t n = plays(fleet) ?
	    0 :
	    window_probes(fleet, key, generation, from_s, at_s, probes, max);
	struct telling t;

	if (fleet->tape == NULL)
		return n;
	t = ask(fleet, ASK_PROBES, key, (int64_t)generation, from_s);
	n = tell_length(&t, n, max);
	for (size_t i = 0; i < n; i++) {
		tell_name(&t, &probes[i].agent);
		tell_count(&t, &probes[i].ok);
		tell_count(&t, &probes[i].failed);
	}
	told(&t);
	return n;
}

/* Most seconds of most circuits have nothing but calls that went well. */
static void
tell_flow(struct telling *t, struct signal_flow *flow)
{
	uint64_t *counts[] = { &flow->let, &flow->denied, &flow->good,
		&flow->failed, &flow->late, &flow->answered, &flow->ended };
	int64_t has = 0;

	for (size_t i = 0; i < ARRAY_LEN(counts); i++)
		has |= (int64_t)(*counts[i] != 0) << i;
	tell_int(t, &has);
	for (size_t i = 0; i < ARRAY_LEN(counts); i++)
		if ((has >> i & 1) != 0)
			tell_count(t, counts[i]);
}

size_t
fleet_flow(const struct fleet *fleet, struct str key, uint64_t generation,
    int64_t from_s, int64_t at_s, struct signal_flow *ret)
{
	int64_t first_s = MAX(MAX(from_s, at_s - SIGNAL_SECONDS), 0);
	size_t told_by = plays(fleet) ?
	    0 :
	    window_flow(fleet, key, generation, from_s, at_s, ret);
	struct telling t;

	if (fleet->tape == NULL)
		return told_by;
	t = ask(fleet, ASK_FLOW, key, (int64_t)generation, from_s);
	told_by = tell_length(&t, told_by, SIGNAL_AGENTS_MAX);
	for (int64_t s = first_s; s < at_s; s++) {
		if (plays(fleet))
			ret[s - first_s] = (struct signal_flow){ 0 };
		tell_flow(&t, &ret[s - first_s]);
	}
	told(&t);
	return told_by;
}

/* -- tapes --------------------------------------------------------------------------------- */

void
fleet_tape_begin(struct fleet *fleet, struct arena *arena, uint64_t worst)
{
	fleet->tape = arena_zalloc(arena, sizeof(*fleet->tape));
	fleet->tape->arena = arena;
	fleet->tape->worst = worst;
}

struct value
fleet_tape(struct fleet *fleet)
{
	struct tape *tape = fleet->tape;
	struct value *parts = arena_array(tape->arena, 2, sizeof(*parts));

	parts[0] = value_array(tape->names.items, tape->names.n);
	parts[1] = value_array(tape->notes.items, tape->notes.n);
	map_fini(&tape->places);
	fleet->tape = NULL;
	return value_array(parts, 2);
}

struct fleet *
fleet_of_tape(struct arena *arena, struct value from)
{
	struct fleet *fleet = fleet_new();
	struct tape *tape = arena_zalloc(arena, sizeof(*tape));
	struct value names = value_get(from, value_int(0));
	struct value notes = value_get(from, value_int(1));

	tape->arena = arena;
	tape->plays = true;
	for (uint32_t i = 0; names.tag == VALUE_ARRAY && i < names.len; i++) {
		struct value name = names.items[i].tag == VALUE_STRING ?
		    names.items[i] :
		    value_string_c("");

		avec_push(arena, &tape->names, name);
		IGNORE_RESULT(map_put(&tape->places, value_str(name),
			    (void *)(uintptr_t)tape->names.n));
	}
	for (uint32_t i = 0; notes.tag == VALUE_ARRAY && i < notes.len; i++)
		if (notes.items[i].tag == VALUE_ARRAY)
			avec_push(arena, &tape->notes, notes.items[i]);
	fleet->tape = tape;
	return fleet;
}

void
tape_fini(struct tape *tape)
{
	if (tape != NULL)
		map_fini(&tape->places);
}

const char *
fleet_tape_lacks(const struct fleet *fleet)
{
	return fleet->tape == NULL || fleet->tape->lacks[0] == '\0' ?
	    NULL :
	    fleet->tape->lacks;
}
