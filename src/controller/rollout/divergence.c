/* When and where a version on its way decided otherwise: see diary.h. */
#include "controller/rollout/divergence.h"

#include "api/wire/wire.h"

/* How long periods are; each is whole ones of that before. */
static const uint64_t lengths_s[] = { 60, 300, 1800, 3600 };

struct tally {
	struct row_divergence most;
	char key[]; /* without an end */
};

/* A period is written as a list of these. */
#define AT(field) offsetof(struct diary_period, field)
static const size_t columns[] = { AT(from_s), AT(to_s), AT(ticks), AT(targets),
	AT(differ), AT(now), AT(then) };
#undef AT

static uint64_t *
column(struct diary_period *period, size_t i)
{
	return (uint64_t *)(void *)((char *)period + columns[i]);
}

/* -- objects ------------------------------------------------------------------------ */

static struct row_divergence *
most_of(struct diary *diary, struct str key)
{
	struct tally *tally = map_get(&diary->tallies, key);

	if (tally == NULL) {
		tally = mem_zalloc(sizeof(*tally) + key.len);
		memcpy(tally->key, key.p, key.len);
		tally->most.key = str_from(tally->key, key.len);
		IGNORE_RESULT(map_put(&diary->tallies, tally->most.key, tally));
	}
	return &tally->most;
}

static uint64_t
apart(uint64_t a, uint64_t b)
{
	return a > b ? a - b : b - a;
}

void
diary_take(struct diary *diary, enum row_object kind, struct str key,
    uint64_t tick_s, uint32_t now, uint32_t then)
{
	struct row_divergence *most;

	if (kind != ROW_CIRCUIT) {
		diary->tick.targets++;
		diary->tick.differ += now != then;
		diary->tick.now += now;
		diary->tick.then += then;
	}
	if (now == then)
		return;
	most = most_of(diary, key);
	if (most->times++ == 0)
		most->first = tick_s;
	most->last = tick_s;
	if (apart(now, then) <= apart(most->now, most->then))
		return;
	most->at = tick_s;
	most->now = now;
	most->then = then;
}

static bool
is_circuit(const struct row_divergence *most)
{
	return str_find(most->key, STR("/circuit/"), 0) >= 0;
}

/* A circuit differs at single ticks, and each of these matters. */
static bool
is_before(const struct row_divergence *a, const struct row_divergence *b)
{
	if (is_circuit(a) != is_circuit(b))
		return is_circuit(a);
	return a->times != b->times ? a->times > b->times :
				      str_cmp(a->key, b->key) < 0;
}

static struct value
most_value(const struct diary *diary, struct arena *arena)
{
	const struct row_divergence *best[DIARY_MOST_MAX + 1];
	struct value *items = arena_array(arena, DIARY_MOST_MAX,
	    sizeof(*items));
	const struct map_entry *entry;
	size_t n = 0;

	for (size_t i = 0; (entry = map_next(&diary->tallies, &i)) != NULL;) {
		const struct tally *tally = entry->data;
		size_t at = n;

		for (; at > 0 && is_before(&tally->most, best[at - 1]); at--)
			best[at] = best[at - 1];
		best[at] = &tally->most;
		n += n < DIARY_MOST_MAX;
	}
	for (size_t i = 0; i < n; i++)
		items[i] = ROW_WRITE(arena, divergence,
		    .key = value_copy(arena, value_string(best[i]->key)),
		    .times = wire_u64(arena, best[i]->times),
		    .first = wire_u64(arena, best[i]->first),
		    .last = wire_u64(arena, best[i]->last),
		    .at = wire_u64(arena, best[i]->at),
		    .now = wire_u64(arena, best[i]->now),
		    .then = wire_u64(arena, best[i]->then));
	return value_array(items, n);
}

/* -- periods ------------------------------------------------------------------------ */

/* Adds it to the last period, or behind that as one of this length. A clock that went
 * back adds to the last one. */
static void
period_add(struct diary *diary, struct diary_period more, uint64_t length_s)
{
	struct diary_period *last = &diary->periods[MAX(diary->n, (size_t)1) - 1];

	if (diary->n == 0 || more.from_s >= last->to_s) {
		more.from_s -= more.from_s % length_s;
		more.to_s = more.from_s + length_s;
		diary->periods[diary->n++] = more;
		return;
	}
	last->ticks += more.ticks;
	last->targets += more.targets;
	last->differ += more.differ;
	last->now += more.now;
	last->then += more.then;
}

/* Sees to it that there is room for the tick, and gives the length of periods then. */
static uint64_t
make_room(struct diary *diary, uint64_t tick_s)
{
	size_t i = 0;

	while (diary->n != 0 && i + 1 < ARRAY_LEN(lengths_s) &&
	    lengths_s[i] < diary->periods[0].to_s - diary->periods[0].from_s)
		i++;
	while (diary->n == DIARY_PERIODS_MAX &&
	    tick_s >= diary->periods[diary->n - 1].to_s) {
		size_t from = i + 1 == ARRAY_LEN(lengths_s);

		i += from == 0;
		diary->n = 0;
		for (size_t k = from; k < DIARY_PERIODS_MAX; k++)
			period_add(diary, diary->periods[k], lengths_s[i]);
	}
	return lengths_s[i];
}

static struct value
periods_value(struct diary *diary, struct arena *arena)
{
	struct value *rows = arena_array(arena, diary->n, sizeof(*rows));

	for (size_t i = 0; i < diary->n; i++) {
		struct value *row = arena_array(arena, ARRAY_LEN(columns),
		    sizeof(*row));

		for (size_t k = 0; k < ARRAY_LEN(columns); k++)
			row[k] = wire_u64(arena, *column(&diary->periods[i], k));
		rows[i] = value_array(row, ARRAY_LEN(columns));
	}
	return value_array(rows, diary->n);
}

static bool
period_read(struct value row, struct diary_period *ret)
{
	bool good = row.tag == VALUE_ARRAY && row.len >= ARRAY_LEN(columns);

	for (size_t k = 0; good && k < ARRAY_LEN(columns); k++) {
		int64_t n = -1;

		good = value_is_number(row.items[k]) &&
		    value_to_int64(row.items[k], &n) && n >= 0;
		*column(ret, k) = (uint64_t)n;
	}
	return good;
}

/* -- all of it ---------------------------------------------------------------------- */

void
diary_write(struct diary *diary, uint64_t tick_s, struct arena *arena,
    struct row_rollout_comparison *compared)
{
	diary->tick.from_s = tick_s;
	diary->tick.ticks = 1;
	period_add(diary, diary->tick, make_room(diary, tick_s));
	diary->tick = (struct diary_period){ 0 };
	compared->periods = periods_value(diary, arena);
	compared->most = most_value(diary, arena);
}

void
diary_read(struct diary *diary, const struct row_rollout_comparison *compared)
{
	struct value periods = compared->periods, list = compared->most;

	diary_fini(diary);
	for (uint32_t i = 0; periods.tag == VALUE_ARRAY && i < periods.len &&
	     diary->n < DIARY_PERIODS_MAX;
	     i++)
		if (period_read(periods.items[i], &diary->periods[diary->n]))
			diary->n++;
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct row_divergence read, *most;

		row_divergence_read(list.items[i], &read);
		most = most_of(diary, read.key);
		read.key = most->key;
		read.raw = VALUE_UNDEF;
		*most = read;
	}
}

void
diary_fini(struct diary *diary)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&diary->tallies, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&diary->tallies);
	*diary = (struct diary){ .n = 0 };
}
