/* Memory to values and back. The keys are short, for they are written with
 * every decision; what is 0 is left out. Reading trusts nothing: what is
 * damaged reads as a memory that remembers nothing of it. */
#include <assert.h>

#include "decision/internal.h"
#include "regent/version.h"

/* An object under construction: pairs are added, then it is made. */
struct maker {
	struct arena *arena;
	struct value_pair pairs[24];
	size_t n;
};

static void
add(struct maker *maker, const char *key, struct value v)
{
	assert(maker->n < ARRAY_LEN(maker->pairs));
	maker->pairs[maker->n++] = (struct value_pair){ value_string_c(key),
		v };
}

static void
add_u64(struct maker *maker, const char *key, uint64_t n)
{
	if (n != 0)
		add(maker, key, value_number_from_u64(maker->arena, n));
}

static struct value
made(struct maker *maker)
{
	return value_object_from(arena_memdup(maker->arena, maker->pairs,
	    maker->n * sizeof(*maker->pairs)), maker->n);
}

/* 0 where it is absent or not in 0..max. */
static int64_t
number(const struct value *v, int64_t max)
{
	int64_t n;

	if (v == NULL || !value_is_number(*v) || !value_to_int64(*v, &n) ||
	    n < 0 || n > max)
		return 0;
	return n;
}

static int64_t
get_int(struct value map, const char *key, int64_t max)
{
	return number(value_object_find(map, key), max);
}

static uint64_t
get_u64(struct value map, const char *key)
{
	const struct value *v = value_object_find(map, key);
	uint64_t n;

	return v != NULL && value_to_u64(*v, &n) ? n : 0;
}

/* -- lists of short rows of numbers --------------------------------------- */

/* A time and one or two counts. */
static struct value
row_value(struct arena *arena, int64_t at_ns, uint32_t a, const uint32_t *b)
{
	struct value *items = arena_array(arena, 3, sizeof(*items));

	items[0] = value_int(at_ns);
	items[1] = value_int(a);
	if (b != NULL)
		items[2] = value_int(*b);
	return value_array(items, b != NULL ? 3 : 2);
}

/* Fills `ret` from list[i]; false where it is no row of `n` numbers. */
static bool
history_row(struct value list, uint32_t i, uint32_t n, int64_t *ret)
{
	struct value row;

	if (list.tag != VALUE_ARRAY || i >= list.len)
		return false;
	row = list.items[i];
	if (row.tag != VALUE_ARRAY || row.len != n)
		return false;
	for (uint32_t k = 0; k < n; k++)
		if (!value_is_number(row.items[k]) ||
		    !value_to_int64(row.items[k], &ret[k]) || ret[k] < 0 ||
		    (k > 0 && ret[k] > UINT32_MAX))
			return false;
	return true;
}

static struct value
list_of(struct value map, const char *key)
{
	const struct value *v = value_object_find(map, key);

	return v == NULL ? VALUE_UNDEF : *v;
}

static void
add_events(struct maker *maker, const char *key,
    const struct scale_event *events, unsigned n)
{
	struct value *rows = arena_array(maker->arena, n, sizeof(*rows));

	for (unsigned i = 0; i < n; i++)
		rows[i] = row_value(maker->arena, events[i].end_ns, events[i].n,
		    NULL);
	if (n != 0)
		add(maker, key, value_array(rows, n));
}

static unsigned
events_read(struct value list, struct scale_event *events)
{
	int64_t row[2];
	unsigned n = 0;

	while (n < SCALE_SLOTS_MAX && history_row(list, n, 2, row)) {
		events[n] = (struct scale_event){ row[0], (uint32_t)row[1] };
		n++;
	}
	return n;
}

static void
add_slots(struct maker *maker, const struct scale_memory *m)
{
	struct value *rows = arena_array(maker->arena, m->n_slots,
	    sizeof(*rows));

	for (unsigned i = 0; i < m->n_slots; i++)
		rows[i] = row_value(maker->arena, m->slots[i].end_ns,
		    m->slots[i].low, &m->slots[i].high);
	if (m->n_slots != 0)
		add(maker, "slots", value_array(rows, m->n_slots));
}

static void
add_history(struct maker *maker, const struct scale_memory *m)
{
	struct value *rows = arena_array(maker->arena, m->n_history,
	    sizeof(*rows));

	for (unsigned i = 0; i < m->n_history; i++)
		rows[i] = row_value(maker->arena, m->history[i].tick_ns,
		    m->history[i].desired, &m->history[i].proposed);
	if (m->n_history != 0)
		add(maker, "history", value_array(rows, m->n_history));
}

/* [direction, time ...] */
static void
add_reversals(struct maker *maker, const struct scale_memory *m)
{
	struct value *items = arena_array(maker->arena, m->n_reversals + 1,
	    sizeof(*items));

	items[0] = value_int(m->direction);
	for (unsigned i = 0; i < m->n_reversals; i++)
		items[i + 1] = value_int(m->reversals[i]);
	if (m->direction != 0)
		add(maker, "turns", value_array(items, m->n_reversals + 1));
}

static void
reversals_read(struct value list, struct scale_memory *m)
{
	int64_t n;

	if (list.tag != VALUE_ARRAY || list.len == 0 ||
	    !value_to_int64(list.items[0], &n) || (n != 1 && n != -1))
		return;
	m->direction = (int)n;
	for (uint32_t i = 1; i < list.len && m->n_reversals <
	    SCALE_REVERSALS_MAX; i++)
		m->reversals[m->n_reversals++] = number(&list.items[i],
		    INT64_MAX);
}

/* [agrees, since, agreed, differed] */
static void
add_compared(struct maker *maker, const struct scale_memory *m)
{
	const struct value items[] = { value_int(!m->compared ? 2 :
	    m->agrees), value_int(m->compared_ns), value_int(m->agreed_ns),
		value_int(m->differed_ns) };

	if (m->compared || m->agreed_ns != 0 || m->differed_ns != 0)
		add(maker, "compared", value_array(arena_memdup(maker->arena,
		    items, sizeof(items)), ARRAY_LEN(items)));
}

static void
compared_read(struct value list, struct scale_memory *m)
{
	if (list.tag != VALUE_ARRAY || list.len != 4)
		return;
	m->compared = number(&list.items[0], 2) != 2;
	m->agrees = number(&list.items[0], 2) == 1;
	m->compared_ns = number(&list.items[1], INT64_MAX);
	m->agreed_ns = number(&list.items[2], INT64_MAX);
	m->differed_ns = number(&list.items[3], INT64_MAX);
}

/* -- scaling -------------------------------------------------------------- */

struct value
scale_memory_value(struct arena *arena, const struct scale_memory *m)
{
	struct maker maker = { .arena = arena };

	/* In the order of their names, so that sorting finds them sorted. */
	add_u64(&maker, "activation", m->activation);
	add_u64(&maker, "blind", (uint64_t)m->blind_ns);
	if (m->cause[0] != '\0')
		add(&maker, "cause",
		    value_string_c(arena_strdup(arena, m->cause)));
	add_compared(&maker, m);
	add_u64(&maker, "down_bits", m->down_bits);
	add_events(&maker, "downs", m->downs, m->n_downs);
	add_u64(&maker, "dropped", (uint64_t)m->dropped_ns);
	add_u64(&maker, "format", REGENT_FORMAT_MEMORY);
	add_u64(&maker, "given_up", m->given_up);
	add_history(&maker, m);
	if (m->asked)
		add(&maker, "last", value_int(m->last));
	add_u64(&maker, "progress", m->progress);
	add_u64(&maker, "progress_at", (uint64_t)m->progress_ns);
	add_u64(&maker, "ready", m->ready);
	add_u64(&maker, "scaled", (uint64_t)m->scaled_ns);
	add_slots(&maker, m);
	add_u64(&maker, "start", (uint64_t)m->start_ns);
	add_reversals(&maker, m);
	add_u64(&maker, "up_bits", m->up_bits);
	add_events(&maker, "ups", m->ups, m->n_ups);
	return made(&maker);
}

static void
lists_read(struct value map, struct scale_memory *m)
{
	struct value list = list_of(map, "slots");
	int64_t row[3];

	while (m->n_slots < SCALE_SLOTS_MAX &&
	    history_row(list, m->n_slots, 3, row))
		m->slots[m->n_slots++] = (struct scale_slot){ row[0],
			(uint32_t)row[1], (uint32_t)row[2] };
	list = list_of(map, "history");
	while (m->n_history < SCALE_HISTORY_MAX &&
	    history_row(list, m->n_history, 3, row))
		m->history[m->n_history++] = (struct scale_past){ row[0],
			(uint32_t)row[1], (uint32_t)row[2] };
	m->n_ups = events_read(list_of(map, "ups"), m->ups);
	m->n_downs = events_read(list_of(map, "downs"), m->downs);
}

/* Up to format 1 it was not named; what is absent there begins empty. */
static enum err
format_check(struct value map, struct diag *diag)
{
	const struct value *v = value_object_find(map, "format");
	int64_t format = 1;

	if (v != NULL && (!value_is_number(*v) || !value_to_int64(*v, &format)))
		format = INT64_MAX;
	if (format >= 1 && format <= REGENT_FORMAT_MEMORY)
		return OK;
	return err_set(diag, ERR_VERSION, "the guards' memory has format "
	    "%lld, and %d is the newest that is known here",
	    (long long)format, REGENT_FORMAT_MEMORY);
}

enum err
scale_memory_read(struct value map, struct scale_memory *ret, struct diag *diag)
{
	const struct value *v;
	enum err e;

	*ret = (struct scale_memory){ 0 };
	if (map.tag != VALUE_OBJECT)
		return OK;
	e = format_check(map, diag);
	if (e != OK)
		return e;
	ret->used = true;
	ret->activation = get_u64(map, "activation");
	v = value_object_find(map, "last");
	ret->asked = v != NULL;
	ret->last = (uint32_t)number(v, SCALE_REPLICAS_MAX);
	ret->scaled_ns = get_int(map, "scaled", INT64_MAX);
	ret->progress_ns = get_int(map, "progress_at", INT64_MAX);
	ret->progress = (uint32_t)get_int(map, "progress", UINT32_MAX);
	ret->start_ns = get_int(map, "start", INT64_MAX);
	ret->ready = (uint32_t)get_int(map, "ready", UINT32_MAX);
	ret->given_up = (uint32_t)get_int(map, "given_up", UINT32_MAX);
	ret->blind_ns = get_int(map, "blind", INT64_MAX);
	ret->dropped_ns = get_int(map, "dropped", INT64_MAX);
	ret->up_bits = (uint32_t)get_int(map, "up_bits", UINT32_MAX);
	ret->down_bits = (uint32_t)get_int(map, "down_bits", UINT32_MAX);
	v = value_object_find(map, "cause");
	if (v != NULL && v->tag == VALUE_STRING && v->len < sizeof(ret->cause))
		memcpy(ret->cause, v->text, v->len);
	lists_read(map, ret);
	reversals_read(list_of(map, "turns"), ret);
	compared_read(list_of(map, "compared"), ret);
	return OK;
}

/* -- circuits ------------------------------------------------------------- */

/* What is remembered of a circuit: name, member, and the most that is believed.
 */
#define BREAKER_NUMBERS(X) \
	X("asked", asked_ns, INT64_MAX) \
	X("better", better, 1000) \
	X("down", down_ns, INT64_MAX) \
	X("level", level, BREAKER_LEVEL_MAX) \
	X("stage", stage, BREAKER_VAIN) \
	X("step", step, UINT32_MAX) \
	X("trials", trials, 1000) \
	X("worse", worse, 1000) \
	X("again", again_ns, INT64_MAX) \
	X("calm", calm_ns, INT64_MAX) \
	X("hold", grow_ns, INT64_MAX) \
	X("held", held_ns, INT64_MAX) \
	X("turned", turned_ns, INT64_MAX) \
	X("word", word_ns, INT64_MAX)
#define BREAKER_RATES(X) \
	X("share", share) \
	X("limit", limit) \
	X("next", next) \
	X("top", top) \
	X("was", was) \
	X("base", base)

static void
add_rate(struct maker *maker, const char *key, double d)
{
	if (d > 0)
		add(maker, key, value_number_from_double(maker->arena, d));
}

static double
get_rate(struct value map, const char *key)
{
	const struct value *v = value_object_find(map, key);
	double d = v != NULL && value_is_number(*v) ? value_to_double(*v) : 0;

	return d > 0 && d <= (double)SIGNAL_COUNT_MAX ? d : 0;
}

struct value
breaker_memory_value(struct arena *arena, const struct breaker *b)
{
	struct maker maker = { .arena = arena };

	add_u64(&maker, "format", REGENT_FORMAT_MEMORY);
	add_u64(&maker, "carried", b->carried);
	add_u64(&maker, "before", b->before);
#define X(name, member, max) add_u64(&maker, name, (uint64_t)b->member);
	BREAKER_NUMBERS(X)
#undef X
#define X(name, member) add_rate(&maker, name, b->member);
	BREAKER_RATES(X)
#undef X
	return made(&maker);
}

enum err
breaker_memory_read(struct value map, struct breaker *b, struct diag *diag)
{
	enum err e;

	*b = (struct breaker){ .state = b->state, .mode = b->mode,
		.since_ns = b->since_ns, .open_until_ns = b->open_until_ns,
		.opens = b->opens, .generation = b->generation };
	if (map.tag != VALUE_OBJECT)
		return OK;
	e = format_check(map, diag);
	if (e != OK)
		return e;
	b->carried = get_u64(map, "carried");
	b->before = get_u64(map, "before");
#define X(name, member, max) b->member = get_int(map, name, max);
	BREAKER_NUMBERS(X)
#undef X
#define X(name, member) b->member = get_rate(map, name);
	BREAKER_RATES(X)
#undef X
	return OK;
}
