/* Encodes and decodes the persisted state of guards and breakers. Zeros are
 * omitted, because the state is written with every decision. Decoding is
 * defensive: a damaged field reads as zero. It ignores the fields that a later version
 * adds, and the numbers that it appends to a tuple. */
#include <assert.h>

#include "decision/breaker/breaker.h"
#include "decision/scaling.h"
#include "regent/version.h"

/* Collects the pairs of an object. */
struct builder {
	struct arena *arena;
	struct value_pair pairs[48];
	size_t n;
};

static void
add(struct builder *builder, const char *key, struct value v)
{
	assert(builder->n < ARRAY_LEN(builder->pairs));
	builder->pairs[builder->n++] = (struct value_pair){ value_string_c(key), v };
}

static void
add_u64(struct builder *builder, const char *key, uint64_t n)
{
	if (n != 0)
		add(builder, key, value_number_from_u64(builder->arena, n));
}

static struct value
builder_finish(struct builder *builder)
{
	return value_object_from(arena_memdup(builder->arena, builder->pairs,
				     builder->n * sizeof(*builder->pairs)),
	    builder->n);
}

/* Returns the number, or 0 if it is absent or outside 0..max. */
static int64_t
number(const struct value *v, int64_t max)
{
	int64_t n;

	if (v == NULL || !value_is_number(*v) || !value_to_int64(*v, &n) || n < 0 || n > max)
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

/* Lists of numeric tuples */

/* Encodes a time and one or two counts. */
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

/* Decodes list[i] into `ret`. Returns false unless it is a tuple that starts with `n`
 * numbers. */
static bool
history_row(struct value list, uint32_t i, uint32_t n, int64_t *ret)
{
	struct value row;

	if (list.tag != VALUE_ARRAY || i >= list.len)
		return false;
	row = list.items[i];
	if (row.tag != VALUE_ARRAY || row.len < n)
		return false;
	for (uint32_t k = 0; k < n; k++)
		if (!value_is_number(row.items[k]) || !value_to_int64(row.items[k], &ret[k]) ||
		    ret[k] < 0 || (k > 0 && ret[k] > UINT32_MAX))
			return false;
	return true;
}

static struct value
get_list(struct value map, const char *key)
{
	const struct value *v = value_object_find(map, key);

	return v == NULL ? VALUE_UNDEF : *v;
}

static void
add_events(struct builder *builder, const char *key, const struct scale_event *events, unsigned n)
{
	struct value *rows = arena_array(builder->arena, n, sizeof(*rows));

	for (unsigned i = 0; i < n; i++)
		rows[i] = row_value(builder->arena, events[i].end_ns, events[i].n, NULL);
	if (n != 0)
		add(builder, key, value_array(rows, n));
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
add_slots(struct builder *builder, const struct scale_memory *m)
{
	struct value *rows = arena_array(builder->arena, m->n_slots, sizeof(*rows));

	for (unsigned i = 0; i < m->n_slots; i++)
		rows[i] = row_value(builder->arena, m->slots[i].end_ns, m->slots[i].low,
		    &m->slots[i].high);
	if (m->n_slots != 0)
		add(builder, "slots", value_array(rows, m->n_slots));
}

static void
add_history(struct builder *builder, const struct scale_memory *m)
{
	struct value *rows = arena_array(builder->arena, m->n_history, sizeof(*rows));

	for (unsigned i = 0; i < m->n_history; i++)
		rows[i] = row_value(builder->arena, m->history[i].tick_ns, m->history[i].desired,
		    &m->history[i].proposed);
	if (m->n_history != 0)
		add(builder, "history", value_array(rows, m->n_history));
}

/* Encodes [agrees, since, agreed, differed]. */
static void
add_compared(struct builder *builder, const struct scale_memory *m)
{
	const struct value items[] = { value_int(!m->compared ? 2 : m->agrees),
		value_int(m->compared_ns), value_int(m->agreed_ns), value_int(m->differed_ns) };

	if (m->compared || m->agreed_ns != 0 || m->differed_ns != 0)
		add(builder, "compared",
		    value_array(arena_memdup(builder->arena, items, sizeof(items)),
			ARRAY_LEN(items)));
}

static void
compared_read(struct value list, struct scale_memory *m)
{
	if (list.tag != VALUE_ARRAY || list.len < 4)
		return;
	m->compared = number(&list.items[0], 2) != 2;
	m->agrees = number(&list.items[0], 2) == 1;
	m->compared_ns = number(&list.items[1], INT64_MAX);
	m->agreed_ns = number(&list.items[2], INT64_MAX);
	m->differed_ns = number(&list.items[3], INT64_MAX);
}

enum { TRIAL_FIELDS = 12 };

/* Encodes the trial as an array, in the order in which trial_read() names its fields. */
static void
add_trial(struct builder *builder, const struct trial *t)
{
	struct value items[TRIAL_FIELDS] = { VALUE_NIL, value_int(t->phase), value_int(t->since_ns),
		value_int(t->healthy_ns), value_int(t->from), value_int(t->to),
		value_int(t->n_blind), value_int(t->before.replicas), value_int(t->before.symptom),
		value_int((int64_t)t->before.goodput), value_int((int64_t)t->before.signal),
		value_int(t->is_cut_short) };

	if (t->phase == TRIAL_IDLE)
		return;
	items[0] = value_string_c(arena_strdup(builder->arena, t->metric));
	add(builder, "trial",
	    value_array(arena_memdup(builder->arena, items, sizeof(items)), ARRAY_LEN(items)));
}

static void
trial_read(struct value list, struct trial *t)
{
	if (list.tag != VALUE_ARRAY || list.len < TRIAL_FIELDS ||
	    list.items[0].tag != VALUE_STRING || list.items[0].len >= sizeof(t->metric) ||
	    number(&list.items[1], TRIAL_PAUSED) == TRIAL_IDLE)
		return;
	memcpy(t->metric, list.items[0].text, list.items[0].len);
	t->phase = (enum trial_phase)number(&list.items[1], TRIAL_PAUSED);
	t->since_ns = number(&list.items[2], INT64_MAX);
	t->healthy_ns = number(&list.items[3], INT64_MAX);
	t->from = (uint32_t)number(&list.items[4], SCALE_REPLICAS_MAX);
	t->to = (uint32_t)number(&list.items[5], SCALE_REPLICAS_MAX);
	t->n_blind = (uint32_t)number(&list.items[6], UINT32_MAX);
	t->before.replicas = (uint32_t)number(&list.items[7], SCALE_REPLICAS_MAX);
	t->before.symptom = (enum symptom)number(&list.items[8], SYMPTOM_STALLED_SCRAPES);
	t->before.goodput = (uint64_t)number(&list.items[9], INT64_MAX);
	t->before.signal = (uint64_t)number(&list.items[10], INT64_MAX);
	t->is_cut_short = number(&list.items[11], 1) != 0;
}

/* Encodes [phase, since, from, end_rate, is_of_cpu]. */
static void
add_burst(struct builder *builder, const struct burst *b)
{
	const struct value items[] = { value_int(b->phase), value_int(b->since_ns),
		value_int(b->from), value_int(b->end_rate), value_int(b->is_of_cpu) };

	if (b->phase != BURST_NONE)
		add(builder, "burst",
		    value_array(arena_memdup(builder->arena, items, sizeof(items)),
			ARRAY_LEN(items)));
}

static void
burst_read(struct value list, struct burst *b)
{
	if (list.tag != VALUE_ARRAY || list.len < 4 ||
	    number(&list.items[0], BURST_ENDED) == BURST_NONE)
		return;
	b->phase = (enum burst_phase)number(&list.items[0], BURST_ENDED);
	b->since_ns = number(&list.items[1], INT64_MAX);
	b->from = (uint32_t)number(&list.items[2], SCALE_REPLICAS_MAX);
	b->end_rate = (uint32_t)number(&list.items[3], UINT32_MAX);
	b->is_of_cpu = list.len > 4 && number(&list.items[4], 1) != 0;
}

enum { REPLACEMENT_FIELDS_MIN = 12 };

/* Encodes the replacement as an array, in the order in which replacement_read() has its fields. */
static void
add_replacement(struct builder *builder, const struct replacement *r)
{
	struct value items[] = { VALUE_NIL, value_int(r->phase), value_int(r->since_ns),
		value_int(r->failing_ns), value_int(r->started_ns), value_int(r->removed_ns),
		value_int(r->obstacle), value_int(r->failure), value_int(r->size),
		value_int(r->is_slow), value_int(r->is_foreign), value_int(r->fails_some),
		value_int(r->was_one_of_two) };

	if (r->since_ns == 0 && r->failing_ns == 0)
		return;
	items[0] = value_string_c(arena_strdup(builder->arena, r->name));
	add(builder, "replacement",
	    value_array(arena_memdup(builder->arena, items, sizeof(items)), ARRAY_LEN(items)));
}

static void
replacement_read(struct value list, struct replacement *r)
{
	if (list.tag != VALUE_ARRAY || list.len < REPLACEMENT_FIELDS_MIN ||
	    list.items[0].tag != VALUE_STRING)
		return;
	if (replica_name_is_valid(value_str(list.items[0])))
		r->phase = (enum replacement_phase)number(&list.items[1], REPLACEMENT_SETTLING);
	if (r->phase != REPLACEMENT_IDLE)
		memcpy(r->name, list.items[0].text, list.items[0].len);
	r->since_ns = number(&list.items[2], INT64_MAX);
	r->failing_ns = number(&list.items[3], INT64_MAX);
	r->started_ns = number(&list.items[4], INT64_MAX / 2);
	r->removed_ns = number(&list.items[5], INT64_MAX / 2);
	r->obstacle = (enum replacement_obstacle)number(&list.items[6], OBSTACLE__COUNT - 1);
	r->failure = (enum replacement_obstacle)number(&list.items[7], OBSTACLE__COUNT - 1);
	r->size = (uint32_t)number(&list.items[8], SCALE_REPLICAS_MAX);
	r->is_slow = number(&list.items[9], 1) != 0;
	r->is_foreign = number(&list.items[10], 1) != 0;
	r->fails_some = number(&list.items[11], 1) != 0;
	r->was_one_of_two = list.len > 12 && number(&list.items[12], 1) != 0;
}

/* Encodes one number per built-in measure, unless all are 0. */
static void
add_reported(struct builder *builder, const struct scale_memory *m)
{
	struct value *items = arena_array(builder->arena, MEASURE_GAUGE, sizeof(*items));
	bool any = false;

	for (size_t i = 0; i < MEASURE_GAUGE; i++) {
		items[i] = value_int(m->reported_s[i]);
		any |= m->reported_s[i] != 0;
	}
	if (any)
		add(builder, "reported", value_array(items, MEASURE_GAUGE));
}

static void
add_watched(struct builder *builder, const struct watched_metrics *watched)
{
	struct value *items = arena_array(builder->arena, watched->n, sizeof(*items));

	for (unsigned i = 0; i < watched->n; i++)
		items[i] = value_int(watched->ids[i]);
	if (watched->n != 0)
		add(builder, "watched", value_array(items, watched->n));
}

static void
watched_read(struct value list, struct watched_metrics *watched)
{
	watched->n = list.tag == VALUE_ARRAY ? MIN(list.len, (uint32_t)SCALE_WATCHED_MAX) : 0;
	for (unsigned i = 0; i < watched->n; i++)
		watched->ids[i] = (uint32_t)number(&list.items[i], UINT32_MAX);
}

enum { CEILING_FIELDS_MIN = 2, CEILING_FIELDS = 7 };

/* Encodes each ceiling as an array, in the order in which ceilings_read() names its fields. Zeros
 * at its end are omitted. */
static void
add_ceilings(struct builder *builder, const struct last_ceilings *ceilings)
{
	struct value *rows = arena_array(builder->arena, ceilings->n, sizeof(*rows));

	for (unsigned i = 0; i < ceilings->n; i++) {
		const struct last_ceiling *c = &ceilings->items[i];
		const uint32_t fields[CEILING_FIELDS] = { c->rule, c->replicas, c->level,
			c->metrics, c->ordinal, c->gaps, c->substituted_gaps };
		size_t n = CEILING_FIELDS;
		struct value *items;

		while (n > CEILING_FIELDS_MIN && fields[n - 1] == 0)
			n--;
		items = arena_array(builder->arena, n, sizeof(*items));
		for (size_t k = 0; k < n; k++)
			items[k] = value_int(fields[k]);
		rows[i] = value_array(items, n);
	}
	if (ceilings->n != 0)
		add(builder, "ceilings", value_array(rows, ceilings->n));
}

static void
ceilings_read(struct value list, struct last_ceilings *ceilings)
{
	uint32_t n = list.tag == VALUE_ARRAY ? list.len : 0;

	for (uint32_t i = 0; i < n && ceilings->n < ARRAY_LEN(ceilings->items); i++) {
		struct value row = list.items[i];
		int64_t fields[CEILING_FIELDS] = { 0 };

		if (row.tag != VALUE_ARRAY || row.len < CEILING_FIELDS_MIN ||
		    !history_row(list, i, MIN(row.len, (uint32_t)CEILING_FIELDS), fields))
			continue;
		ceilings->items[ceilings->n++] = (struct last_ceiling){ .rule = (uint32_t)fields[0],
			.replicas = (uint32_t)MIN(fields[1], (int64_t)SCALE_REPLICAS_MAX),
			.level = (uint8_t)MIN(fields[2], (int64_t)LEVEL_GLOBAL),
			.metrics = (uint16_t)fields[3],
			.ordinal = (uint16_t)fields[4],
			.gaps = (uint8_t)fields[5],
			.substituted_gaps = (uint16_t)fields[6] };
	}
}

static void
metric_state_read(struct value map, struct scale_memory *m)
{
	struct value list = get_list(map, "reported");

	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < MIN(list.len, (uint32_t)MEASURE_GAUGE);
	    i++)
		m->reported_s[i] = number(&list.items[i], INT64_MAX);
	m->sizes.ready = (uint32_t)get_int(map, "ready", SCALE_REPLICAS_MAX);
	m->sizes.n_past = events_read(get_list(map, "ready_past"), m->sizes.past);
	for (unsigned i = 0; i < m->sizes.n_past; i++)
		m->sizes.past[i].n = MIN(m->sizes.past[i].n, (uint32_t)SCALE_REPLICAS_MAX);
}

enum {
	QUERY_FIELDS = 2,
	SELECTOR_FIELDS = 4,
	SOURCES_FIELDS_MAX = QUERY_FIELDS + SCALE_SELECTORS_MAX * SELECTOR_FIELDS,
};

/* Encodes each query as an array of its own fields, followed by those of each selector. */
static void
add_sources(struct builder *builder, const struct queried_sources *all)
{
	struct value *rows = arena_array(builder->arena, all->n, sizeof(*rows));

	for (unsigned i = 0; i < all->n; i++) {
		const struct query_sources *s = &all->items[i];
		struct value items[SOURCES_FIELDS_MAX] = { value_int(s->lost_s), value_int(s->id) };
		size_t n = QUERY_FIELDS;

		for (unsigned k = 0; k < s->n_selectors; k++) {
			items[n++] = value_int(s->selectors[k].n_explained);
			items[n++] = value_int(s->selectors[k].single_s);
			items[n++] = value_int(s->selectors[k].sums_replicas);
			items[n++] = value_int(s->selectors[k].single_id);
		}
		rows[i] = value_array(arena_memdup(builder->arena, items, n * sizeof(*items)), n);
	}
	if (all->n != 0)
		add(builder, "sources", value_array(rows, all->n));
}

static void
sources_read(struct value list, struct queried_sources *all)
{
	while (list.tag == VALUE_ARRAY && all->n < MIN(list.len, (uint32_t)SCALE_QUERIES_MAX)) {
		struct value fields = list.items[all->n];
		uint32_t n = fields.tag == VALUE_ARRAY ?
		    MIN(fields.len, (uint32_t)SOURCES_FIELDS_MAX) :
		    0;
		int64_t row[SOURCES_FIELDS_MAX] = { 0 };
		struct query_sources *s = &all->items[all->n];

		if (n < QUERY_FIELDS || !history_row(list, all->n, n, row))
			return;
		all->n++;
		*s = (struct query_sources){ .lost_s = MIN(row[0], (int64_t)UINT32_MAX),
			.id = (uint32_t)row[1] };
		for (uint32_t k = QUERY_FIELDS; k < n; k += SELECTOR_FIELDS)
			s->selectors[s->n_selectors++] = (struct selector_record){
				.n_explained = (uint32_t)row[k],
				.single_s = (uint32_t)row[k + 1],
				.sums_replicas = row[k + 2] != 0,
				.single_id = (uint32_t)row[k + 3]
			};
	}
}

/* Scaling state */

struct value
scale_memory_value(struct arena *arena, const struct scale_memory *m)
{
	struct builder builder = { .arena = arena };

	/* Keys are added in sorted order, which makes the final sort cheap. */
	add_u64(&builder, "abandoned", m->n_abandoned);
	add_u64(&builder, "activation", m->activation);
	add_u64(&builder, "arrived", m->arrived);
	add_u64(&builder, "arrived_at", (uint64_t)m->arrived_ns);
	add_u64(&builder, "before_floor", m->before_floor);
	add_burst(&builder, &m->burst);
	add_u64(&builder, "capped", m->is_capped);
	if (m->cause[0] != '\0')
		add(&builder, "cause", value_string_c(arena_strdup(arena, m->cause)));
	add_ceilings(&builder, &m->ceilings);
	add_compared(&builder, m);
	if (m->direction != 0)
		add(&builder, "direction", value_int(m->direction));
	add_events(&builder, "downs", m->downs, m->n_downs);
	add_u64(&builder, "dropped", (uint64_t)m->dropped_ns);
	add_u64(&builder, "floor", m->floor);
	add_u64(&builder, "format", REGENT_FORMAT_MEMORY);
	add_history(&builder, m);
	add_u64(&builder, "idle", (uint64_t)m->idle_ns);
	add_u64(&builder, "lacks_ready", (uint64_t)m->lacks_ready_ns);
	if (m->has_last)
		add(&builder, "last", value_int(m->last));
	add_u64(&builder, "measured", m->measured);
	add_u64(&builder, "no_evidence", (uint64_t)m->no_evidence_ns);
	add_u64(&builder, "overruled", m->overruled.level);
	add_u64(&builder, "overruled_until", (uint64_t)m->overruled.floor_until_ns);
	if (m->has_own_max)
		add(&builder, "own_max", value_int(m->own_max));
	add_u64(&builder, "progress", m->progress);
	add_u64(&builder, "progress_at", (uint64_t)m->progress_ns);
	add_u64(&builder, "ready", m->sizes.ready);
	add_events(&builder, "ready_past", m->sizes.past, m->sizes.n_past);
	add_replacement(&builder, &m->replacement);
	add_reported(&builder, m);
	add_u64(&builder, "scaled", (uint64_t)m->scaled_ns);
	add_slots(&builder, m);
	add_sources(&builder, &m->sources);
	add_u64(&builder, "surge_from", m->pause.from);
	add_u64(&builder, "surge_paused_until", (uint64_t)m->pause.until_ns);
	add_u64(&builder, "surge_repeated", m->pause.is_repeated);
	add_u64(&builder, "surged", (uint64_t)m->pause.surged_ns);
	add_trial(&builder, &m->trial);
	add_events(&builder, "ups", m->ups, m->n_ups);
	add_watched(&builder, &m->watched);
	add_u64(&builder, "winner", m->winner);
	add_u64(&builder, "woken", (uint64_t)m->woken_ns);
	return builder_finish(&builder);
}

static void
lists_read(struct value map, struct scale_memory *m)
{
	struct value list = get_list(map, "slots");
	int64_t row[3];

	while (m->n_slots < SCALE_SLOTS_MAX && history_row(list, m->n_slots, 3, row))
		m->slots[m->n_slots++] = (struct scale_slot){ row[0], (uint32_t)row[1],
			(uint32_t)row[2] };
	list = get_list(map, "history");
	while (m->n_history < SCALE_HISTORY_MAX && history_row(list, m->n_history, 3, row))
		m->history[m->n_history++] = (struct scale_history_entry){ row[0], (uint32_t)row[1],
			(uint32_t)row[2] };
	sources_read(get_list(map, "sources"), &m->sources);
	m->n_ups = events_read(get_list(map, "ups"), m->ups);
	m->n_downs = events_read(get_list(map, "downs"), m->downs);
	burst_read(get_list(map, "burst"), &m->burst);
	replacement_read(get_list(map, "replacement"), &m->replacement);
	ceilings_read(get_list(map, "ceilings"), &m->ceilings);
	m->pause = (struct surge_pause){ .surged_ns = get_int(map, "surged", INT64_MAX),
		.is_repeated = get_int(map, "surge_repeated", 1) != 0,
		.from = (uint32_t)get_int(map, "surge_from", SCALE_REPLICAS_MAX),
		.until_ns = get_int(map, "surge_paused_until", INT64_MAX) };
}

/* Rejects the state of a newer version. */
static enum err
format_check(struct value map, struct diag *diag)
{
	uint64_t format = get_u64(map, "format");

	if (format == REGENT_FORMAT_MEMORY || value_object_find(map, "format") == NULL)
		return OK;
	return err_set(diag, ERR_VERSION,
	    "cannot read guard state: it has format %llu, and this version supports up to %d",
	    (unsigned long long)format, REGENT_FORMAT_MEMORY);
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
	ret->has_last = v != NULL;
	ret->last = (uint32_t)number(v, SCALE_REPLICAS_MAX);
	ret->scaled_ns = get_int(map, "scaled", INT64_MAX);
	ret->progress_ns = get_int(map, "progress_at", INT64_MAX);
	ret->progress = (uint32_t)get_int(map, "progress", UINT32_MAX);
	trial_read(get_list(map, "trial"), &ret->trial);
	ret->arrived = (uint32_t)get_int(map, "arrived", SCALE_REPLICAS_MAX);
	ret->arrived_ns = get_int(map, "arrived_at", INT64_MAX);
	ret->n_abandoned = (uint32_t)get_int(map, "abandoned", SCALE_REPLICAS_MAX);
	ret->idle_ns = get_int(map, "idle", INT64_MAX);
	watched_read(get_list(map, "watched"), &ret->watched);
	ret->is_capped = get_int(map, "capped", 1) != 0;
	ret->winner = (uint32_t)get_int(map, "winner", UINT32_MAX);
	ret->woken_ns = get_int(map, "woken", INT64_MAX);
	ret->measured = get_int(map, "measured", 1) != 0;
	ret->floor = (uint32_t)get_int(map, "floor", SCALE_REPLICAS_MAX);
	ret->before_floor = (uint32_t)get_int(map, "before_floor", SCALE_REPLICAS_MAX);
	ret->overruled.level = (enum scope_level)get_int(map, "overruled", LEVEL_GLOBAL);
	ret->overruled.floor_until_ns = get_int(map, "overruled_until", INT64_MAX);
	ret->has_own_max = value_object_find(map, "own_max") != NULL;
	ret->own_max = (uint32_t)get_int(map, "own_max", SCALE_REPLICAS_MAX);
	ret->no_evidence_ns = get_int(map, "no_evidence", INT64_MAX);
	ret->lacks_ready_ns = get_int(map, "lacks_ready", INT64_MAX);
	ret->dropped_ns = get_int(map, "dropped", INT64_MAX);
	v = value_object_find(map, "cause");
	if (v != NULL && v->tag == VALUE_STRING && v->len < sizeof(ret->cause))
		memcpy(ret->cause, v->text, v->len);
	lists_read(map, ret);
	metric_state_read(map, ret);
	v = value_object_find(map, "direction");
	if (v != NULL)
		ret->direction = value_eq(*v, value_int(1)) - value_eq(*v, value_int(-1));
	compared_read(get_list(map, "compared"), ret);
	return OK;
}

/* Breaker state */

/* X(key, member, maximum): the persisted integers of a breaker. */
#define BREAKER_NUMBERS(X) \
	X("demand", demand_ns, INT64_MAX) \
	X("down", down_ns, INT64_MAX) \
	X("level", level, BREAKER_LEVEL_MAX) \
	X("scheduled", scheduled_ns, INT64_MAX) \
	X("source", source, VERDICT_RULE) \
	X("stage", stage, BREAKER_INEFFECTIVE) \
	X("step", step, UINT32_MAX) \
	X("trials", trials, 1000) \
	X("failed_rounds", failed_rounds, 1000) \
	X("next_trial", next_trial_ns, INT64_MAX) \
	X("forced_closed", forced_closed_ns, INT64_MAX) \
	X("stage_since", stage_ns, INT64_MAX)
#define BREAKER_RATES(X) \
	X("share", share) \
	X("failures_before", failures_before) \
	X("failure_floor", failure_floor)

static void
add_rate(struct builder *builder, const char *key, double d)
{
	if (d > 0)
		add(builder, key, value_number_from_double(builder->arena, d));
}

static double
get_rate(struct value map, const char *key)
{
	const struct value *v = value_object_find(map, key);
	double d = v != NULL && value_is_number(*v) ? value_to_double(*v) : 0;

	return d > 0 && d <= (double)METRIC_COUNT_MAX ? d : 0;
}

struct value
breaker_memory_value(struct arena *arena, const struct breaker *b)
{
	struct builder builder = { .arena = arena };

	add_u64(&builder, "format", REGENT_FORMAT_MEMORY);
	add_u64(&builder, "carried", b->carried);
	add_u64(&builder, "rate_before", b->rate_before);
#define X(name, member, max) add_u64(&builder, name, (uint64_t)b->member);
	BREAKER_NUMBERS(X)
#undef X
#define X(name, member) add_rate(&builder, name, b->member);
	BREAKER_RATES(X)
#undef X
	return builder_finish(&builder);
}

enum err
breaker_memory_read(struct value map, struct breaker *b, struct diag *diag)
{
	enum err e;

	*b = (struct breaker){ .state = b->state,
		.mode = b->mode,
		.since_ns = b->since_ns,
		.open_until_ns = b->open_until_ns,
		.opens = b->opens,
		.generation = b->generation };
	if (map.tag != VALUE_OBJECT)
		return OK;
	e = format_check(map, diag);
	if (e != OK)
		return e;
	b->carried = get_u64(map, "carried");
	b->rate_before = get_u64(map, "rate_before");
#define X(name, member, max) b->member = get_int(map, name, max);
	BREAKER_NUMBERS(X)
#undef X
#define X(name, member) b->member = get_rate(map, name);
	BREAKER_RATES(X)
#undef X
	return OK;
}
