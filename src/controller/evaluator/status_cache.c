/* Ticks remembered for people who look; seen.h has the idea. */
#include "controller/evaluator/status_cache.h"

#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/wire/wire.h"
#include "base/name_validation.h"

enum { KEY_MAX = 4 * (NAME_ID_BYTES + 1) };

struct seen {
	struct map objects, groups; /* by their names, which are theirs */
	struct map names; /* of signals */
	VEC(struct seen_object *) sorted; /* by key */
	bool unsorted; /* objects came or went */
	int64_t first_s; /* tick that is known of */
};

static const struct {
	unsigned level;
	const char *word;
} needs[] = {
	[SEEN_WELL] = { 2, "" },
	[SEEN_HELD] = { 2, "override" },
	[SEEN_UNUSUAL] = { 1, "anomaly" },
	[SEEN_NO_ANSWER] = { 1, "no result" },
	[SEEN_BLIND] = { 1, "no metrics" },
	[SEEN_STUCK] = { 0, "stuck" },
	[SEEN_OPEN] = { 0, "open" },
};

const char *
seen_need_word(enum seen_need need)
{
	return needs[need].word;
}

unsigned
seen_need_level(enum seen_need need)
{
	return needs[need].level;
}

enum seen_need
seen_need_of(const struct seen_object *object)
{
	return object->need == SEEN_WELL && object->held ? SEEN_HELD :
							   object->need;
}

/* -- objects ------------------------------------------------------------------- */

struct seen *
seen_new(void)
{
	return mem_zalloc(sizeof(struct seen));
}

static struct seen_group *
group_of(struct seen *seen, struct str key)
{
	ptrdiff_t region = str_find(key, STR("/"), 0);
	ptrdiff_t end = str_find(key, STR("/"), (size_t)region + 1);
	struct str name = str_from(key.p, (size_t)end);
	struct seen_group *group = map_get(&seen->groups, name);

	if (group != NULL)
		return group;
	group = mem_zalloc(sizeof(*group));
	group->name = mem_memdup0(name.p, name.len);
	group->region = str_from(group->name, (size_t)region);
	IGNORE_RESULT(map_put(&seen->groups, str_from(group->name, name.len),
		    group));
	return group;
}

static struct seen_object *
object_of(struct seen *seen, enum row_object kind, struct str key)
{
	struct seen_object *object = map_get(&seen->objects, key);

	if (object != NULL)
		return object;
	object = mem_zalloc(sizeof(*object));
	object->key = mem_memdup0(key.p, key.len);
	object->kind = kind;
	object->group = group_of(seen, key);
	*(kind == ROW_CIRCUIT ? &object->group->circuits :
				&object->group->targets) += 1;
	IGNORE_RESULT(map_put(&seen->objects, str_from(object->key, key.len),
		    object));
	seen->unsorted = true;
	return object;
}

static void
need_is(struct seen *seen, struct seen_object *object, enum seen_need need,
    int64_t tick_s)
{
	struct seen_group *group = object->group;
	uint32_t before = group->bad;

	if (seen->first_s == 0)
		seen->first_s = tick_s;
	if (need == object->need)
		return;
	group->bad += (needs[need].level == 0);
	group->bad -= (needs[object->need].level == 0);
	if (before != 0 && group->bad == 0)
		group->well_s = tick_s;
	object->since_s = object->tick_s == 0 ? 0 : tick_s;
	object->need = need;
}

static void
object_drop(struct seen *seen, struct seen_object *object)
{
	struct seen_group *group = object->group;

	need_is(seen, object, SEEN_WELL, object->tick_s);
	*(object->kind == ROW_CIRCUIT ? &group->circuits :
					&group->targets) -= 1;
	if (group->targets + group->circuits == 0) {
		IGNORE_RESULT(map_delete(&seen->groups, str_from_c(group->name)));
		mem_free(group->name);
		mem_free(group);
	}
	IGNORE_RESULT(map_delete(&seen->objects, str_from_c(object->key)));
	for (size_t i = 0; i < SEEN_LINES_MAX; i++)
		mem_free(object->lines[i].points);
	vec_fini(&object->steps);
	mem_free(object->key);
	mem_free(object);
	seen->unsorted = true;
}

void
seen_sweep(struct seen *seen, enum row_object kind, int64_t tick_s)
{
	struct map_entry *entry;

	/* That there is nothing is known, too. */
	if (kind == ROW_TARGET && seen->first_s == 0)
		seen->first_s = tick_s;
	for (size_t i = 0; (entry = map_next(&seen->objects, &i)) != NULL;) {
		struct seen_object *object = entry->data;

		if (object->kind == kind && object->tick_s != tick_s)
			object_drop(seen, object);
	}
}

void
seen_clear(struct seen *seen)
{
	seen_sweep(seen, ROW_TARGET, -1);
	seen_sweep(seen, ROW_CIRCUIT, -1);
	seen->first_s = 0;
}

void
seen_free(struct seen *seen)
{
	struct map_entry *entry;

	if (seen == NULL)
		return;
	seen_clear(seen);
	for (size_t i = 0; (entry = map_next(&seen->names, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&seen->names);
	map_fini(&seen->objects);
	map_fini(&seen->groups);
	vec_fini(&seen->sorted);
	mem_free(seen);
}

void
seen_stay(struct seen *seen, struct str key, int64_t tick_s)
{
	struct seen_object *object = map_get(&seen->objects, key);

	if (object != NULL)
		object->tick_s = tick_s;
}

/* -- signals ------------------------------------------------------------------- */

#define NO_POINT UINT16_C(0x7fc0) /* no number */

static float
point_read(uint16_t point)
{
	uint32_t bits = (uint32_t)point << 16;
	float f;

	memcpy(&f, &bits, sizeof(f));
	return f;
}

static uint16_t
point_write(double number)
{
	float f = (float)number;
	uint32_t bits;

	memcpy(&bits, &f, sizeof(bits));
	return isfinite(f) ? (uint16_t)((bits + 0x7fff) >> 16) : NO_POINT;
}

static const char *
name_of(struct seen *seen, struct str name)
{
	char *known = map_get(&seen->names, name);

	if (known != NULL || seen->names.n == SEEN_NAMES_MAX)
		return known;
	known = mem_memdup0(name.p, name.len);
	IGNORE_RESULT(map_put(&seen->names, str_from(known, name.len), known));
	return known;
}

static struct seen_line *
line_of(struct seen *seen, struct seen_object *object, struct str name)
{
	struct seen_line *line = object->lines;
	struct seen_line *end = line + SEEN_LINES_MAX;

	while (line < end && line->name != NULL && !str_eq_c(name, line->name))
		line++;
	if (line == end)
		return NULL;
	if (line->name == NULL) {
		line->name = name_of(seen, name);
		if (line->name == NULL)
			return NULL;
		line->points = mem_alloc(SEEN_POINTS * sizeof(*line->points));
		for (size_t i = 0; i < SEEN_POINTS; i++)
			line->points[i] = NO_POINT;
	}
	return line;
}

/* What was not told since the last tick is not known. */
static void
lines_turn(struct seen_object *object, int64_t tick_s)
{
	int64_t now = tick_s / SEEN_POINT_S;
	int64_t last = MAX(object->tick_s / SEEN_POINT_S, now - SEEN_POINTS);

	for (; last < now; last++)
		for (size_t i = 0; i < SEEN_LINES_MAX; i++)
			if (object->lines[i].points != NULL)
				object->lines[i].points[(last + 1) %
				    SEEN_POINTS] = NO_POINT;
}

static void
line_add(struct seen *seen, struct seen_object *object, struct str name,
    int64_t tick_s, double number)
{
	struct seen_line *line = line_of(seen, object, name);
	uint16_t *point;

	if (line == NULL)
		return;
	point = &line->points[tick_s / SEEN_POINT_S % SEEN_POINTS];
	if (*point == NO_POINT || point_read(*point) < number)
		*point = point_write(number);
}

/* -- ticks --------------------------------------------------------------------- */

static void
step_add(struct seen_object *object, const struct seen_step *now)
{
	const struct seen_step *last = object->steps.n == 0 ?
	    NULL :
	    &vec_last(&object->steps);

	if (last != NULL && last->proposed == now->proposed &&
	    last->desired == now->desired && last->observed == now->observed &&
	    last->state == now->state && strcmp(last->guard, now->guard) == 0)
		return;
	if (object->steps.n == SEEN_STEPS_MAX) {
		object->steps.n -= SEEN_STEPS_MAX / 4;
		memmove(object->steps.items,
		    object->steps.items + SEEN_STEPS_MAX / 4,
		    object->steps.n * sizeof(*object->steps.items));
	}
	vec_push(&object->steps, *now);
}

/* Why the guard held the number: of its line "freshness 4 (no agent reports)" what
 * stands in brackets. */
static struct str
why_held(const struct pipeline_result *result)
{
	struct str guard = str_from_c(result->guard);

	for (size_t i = result->n_trace; i-- > 0;) {
		struct str line = str_from_c(result->trace[i]);
		ptrdiff_t begin = str_find(line, STR("("), 0);

		if (begin > 0 && str_starts_with(line, guard) &&
		    str_ends_with(line, STR(")")))
			return str_from(line.p + begin + 1,
			    line.len - (size_t)begin - 2);
	}
	return STR("");
}

/* Where all is new nobody is blind yet, and where agents report of few calls the
 * target is idle. */
static bool
is_blind(const struct pipeline_result *result)
{
	return strcmp(result->guard, "freshness") == 0 &&
	    result->evidence.warm &&
	    str_find(why_held(result), STR("samples"), 0) < 0;
}

static enum seen_need
need_of_target(const struct pipeline_result *result)
{
	if (result->stuck)
		return SEEN_STUCK;
	if (result->failure != PIPELINE_GOOD ||
	    result->evidence.unanswered != 0)
		return SEEN_NO_ANSWER;
	if (result->guard != NULL && is_blind(result))
		return SEEN_BLIND;
	return result->unusual != NULL ? SEEN_UNUSUAL : SEEN_WELL;
}

/* An operator may say another number and let go of it between two ticks: it is a step
 * of its own, since no guard of the next tick is why it changed. */
static void
step_add_said(struct seen_object *object, int64_t tick_s,
    const struct pipeline_result *result)
{
	struct seen_step step;

	if (object->steps.n == 0 ||
	    vec_last(&object->steps).desired == result->before ||
	    (result->guard != NULL && strcmp(result->guard, "override") == 0))
		return;
	step = vec_last(&object->steps);
	step.tick_s = tick_s;
	step.guard = "";
	step.proposed = step.desired = result->before;
	step_add(object, &step);
}

void
seen_target(struct seen *seen, struct str key, int64_t tick_s,
    const struct pipeline_result *result,
    const struct pipeline_observed *observed)
{
	struct seen_object *object = object_of(seen, ROW_TARGET, key);
	struct row_input input;
	struct str why;

	need_is(seen, object, need_of_target(result), tick_s);
	if (object->need == SEEN_BLIND)
		why = why_held(result);
	else if (object->need == SEEN_UNUSUAL)
		why = str_from_c(result->unusual);
	else
		why = str_from_c(result->text == NULL ? "" : result->text);
	IGNORE_RESULT(snprintf(object->why, sizeof(object->why), STR_FMT,
	    STR_ARG(why)));
	utf8_mend(object->why);
	step_add_said(object, tick_s, result);
	step_add(object,
	    &(struct seen_step){ .tick_s = tick_s,
		.proposed = result->proposed,
		.desired = result->desired,
		.observed = observed->known ? observed->replicas : UINT32_MAX,
		.guard = result->guard == NULL ? "" : result->guard });
	lines_turn(object, tick_s);
	row_input_read(result->input, &input);
	for (uint32_t i = 0;
	     input.metrics.tag == VALUE_OBJECT && i < input.metrics.len; i++)
		if (value_is_number(input.metrics.pairs[i].val))
			line_add(seen, object,
			    value_str(input.metrics.pairs[i].key), tick_s,
			    value_to_double(input.metrics.pairs[i].val));
	object->tick_s = tick_s;
}

void
seen_circuit(struct seen *seen, struct str key, int64_t tick_s,
    const struct pipeline_result *result, const struct signal_sums *sums)
{
	struct seen_object *object = object_of(seen, ROW_CIRCUIT, key);
	enum row_state state = breaker_effective(result->mode, result->state);
	bool held = result->mode == BREAKER_HELD_OPEN ||
	    result->mode == BREAKER_HELD_CLOSED;

	need_is(seen, object,
	    state == ROW_CLOSED || held ? SEEN_WELL : SEEN_OPEN, tick_s);
	step_add(object,
	    &(struct seen_step){
		.tick_s = tick_s, .guard = "", .state = state });
	lines_turn(object, tick_s);
	if (sums != NULL) {
		double n = (double)sums->requests;

		line_add(seen, object, STR("request_rate"), tick_s,
		    n / SEEN_POINT_S);
		if (sums->requests != 0) {
			line_add(seen, object, STR("error_rate"), tick_s,
			    (double)sums->errors / n);
			line_add(seen, object, STR("slow_rate"), tick_s,
			    (double)sums->slow / n);
		}
	}
	object->tick_s = tick_s;
}

/* -- who looks ----------------------------------------------------------------- */

void
seen_hold(struct seen *seen, struct value rows)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&seen->objects, &i)) != NULL;)
		((struct seen_object *)entry->data)->held = false;
	for (uint32_t i = 0; rows.tag == VALUE_ARRAY && i < rows.len; i++) {
		struct seen_object *object;
		struct row_object_ref named;

		row_object_ref_read(rows.items[i], &named);
		object = map_get(&seen->objects, named.key);
		if (object != NULL)
			object->held = true;
	}
}

void
seen_show(struct seen *seen, bool (*may)(void *ctx, struct str region),
    void *ctx)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&seen->groups, &i)) != NULL;) {
		struct seen_group *group = entry->data;

		group->shown = may(ctx, group->region);
	}
}

int64_t
seen_well_since(const struct seen *seen)
{
	int64_t since_s = seen->first_s;
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&seen->groups, &i)) != NULL;) {
		const struct seen_group *group = entry->data;

		if (group->shown && group->bad != 0)
			return 0;
		if (group->shown)
			since_s = MAX(since_s, group->well_s);
	}
	return since_s;
}

struct seen_object *
seen_find(const struct seen *seen, struct str key)
{
	return map_get(&seen->objects, key);
}

static int
by_need(const void *a, const void *b)
{
	const struct seen_object *x = *(const struct seen_object *const *)a;
	const struct seen_object *y = *(const struct seen_object *const *)b;

	if (x->need != y->need)
		return x->need > y->need ? -1 : 1;
	if (x->since_s != y->since_s)
		return x->since_s < y->since_s ? -1 : 1;
	return strcmp(x->key, y->key);
}

size_t
seen_needs(const struct seen *seen, struct arena *arena,
    const struct seen_object ***ret)
{
	VEC(const struct seen_object *) list = { 0 };
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&seen->objects, &i)) != NULL;) {
		const struct seen_object *object = entry->data;

		if (object->need != SEEN_WELL && object->group->shown)
			avec_push(arena, &list, object);
	}
	if (list.n > 1)
		qsort(list.items, list.n, sizeof(*list.items), by_need);
	*ret = list.items;
	return list.n;
}

struct value
seen_groups(struct seen *seen, struct arena *arena)
{
	struct value *rows = arena_array(arena, seen->groups.n, sizeof(*rows));
	struct map_entry *entry;
	size_t n = 0;

	for (size_t i = 0; (entry = map_next(&seen->groups, &i)) != NULL;)
		((struct seen_group *)entry->data)->needs = 0;
	for (size_t i = 0; (entry = map_next(&seen->objects, &i)) != NULL;) {
		const struct seen_object *object = entry->data;

		object->group->needs += seen_need_of(object) != SEEN_WELL;
	}
	for (size_t i = 0; (entry = map_next(&seen->groups, &i)) != NULL;) {
		const struct seen_group *group = entry->data;

		if (group->shown)
			rows[n++] = wire_object(arena,
			    (struct wire_field[]){
				{ "name",
				    value_string_c(arena_strdup(arena,
					group->name)) },
				{ "targets", value_int(group->targets) },
				{ "circuits", value_int(group->circuits) },
				{ "needs", value_int(group->needs) },
				{ NULL, VALUE_UNDEF } });
	}
	return value_array(rows, n);
}

/* -- a page of objects --------------------------------------------------------- */

struct words { /* of a filter, in small letters */
	char text[SEEN_FILTER_MAX + 1];
	const char *items[SEEN_WORDS_MAX];
	size_t n;
};

static void
words_read(struct str filter, struct words *ret)
{
	size_t len = MIN(filter.len, (size_t)SEEN_FILTER_MAX);
	bool within = false;

	ret->n = 0;
	for (size_t i = 0; i < len; i++) {
		bool space = isspace((unsigned char)filter.p[i]) != 0;

		ret->text[i] = space ?
		    '\0' :
		    (char)tolower((unsigned char)filter.p[i]);
		if (!space && !within && ret->n < SEEN_WORDS_MAX)
			ret->items[ret->n++] = &ret->text[i];
		within = !space;
	}
	ret->text[len] = '\0';
}

static bool
matches(const struct seen_object *object, const struct seen_query *query,
    const struct words *words)
{
	char text[KEY_MAX + 32];

	if (!object->group->shown ||
	    (query->group.len != 0 &&
		!str_eq_c(query->group, object->group->name)))
		return false;
	if (words->n == 0)
		return true;
	IGNORE_RESULT(snprintf(text, sizeof(text), "%s %s %s", object->key,
	    row_word(ROW_WORDS_object, (int)object->kind),
	    seen_need_word(seen_need_of(object))));
	for (char *c = text; *c != '\0'; c++)
		*c = (char)tolower((unsigned char)*c);
	for (size_t i = 0; i < words->n; i++)
		if (strstr(text, words->items[i]) == NULL)
			return false;
	return true;
}

static int
by_key(const void *a, const void *b)
{
	return strcmp((*(const struct seen_object *const *)a)->key,
	    (*(const struct seen_object *const *)b)->key);
}

static void
objects_sort(struct seen *seen)
{
	struct map_entry *entry;

	if (!seen->unsorted)
		return;
	seen->unsorted = false;
	seen->sorted.n = 0;
	for (size_t i = 0; (entry = map_next(&seen->objects, &i)) != NULL;)
		vec_push(&seen->sorted, entry->data);
	if (seen->sorted.n > 1)
		qsort(seen->sorted.items, seen->sorted.n,
		    sizeof(*seen->sorted.items), by_key);
}

/* `after` begins with a '!' among those that need a look. */
size_t
seen_page(struct seen *seen, const struct seen_query *query,
    struct arena *arena, const struct seen_object ***ret, struct str *ret_next)
{
	bool first = query->after.len == 0 || query->after.p[0] == '!';
	struct str after = first && query->after.len != 0 ?
	    str_from(query->after.p + 1, query->after.len - 1) :
	    query->after;
	VEC(const struct seen_object *) list = { 0 };
	struct words words;

	objects_sort(seen);
	words_read(query->filter, &words);
	*ret_next = STR("");
	for (int urgent = first; urgent >= 0; urgent--) {
		for (size_t i = 0; i < seen->sorted.n; i++) {
			const struct seen_object *object =
			    seen->sorted.items[i];

			if ((seen_need_of(object) != SEEN_WELL) !=
				(urgent != 0) ||
			    (after.len != 0 &&
				str_cmp(str_from_c(object->key), after) <= 0) ||
			    !matches(object, query, &words))
				continue;
			if (list.n == query->limit) {
				object = vec_last(&list);
				*ret_next = str_from_c(arena_printf(arena,
				    "%s%s",
				    seen_need_of(object) != SEEN_WELL ? "!" :
									"",
				    object->key));
				goto out;
			}
			avec_push(arena, &list, object);
		}
		after = STR("");
	}
out:
	*ret = list.items;
	return list.n;
}

/* -- how it was ---------------------------------------------------------------- */

static struct value
step_value(const struct seen_object *object, const struct seen_step *step,
    int64_t after_s, struct arena *arena)
{
	struct value *row = arena_array(arena, 5, sizeof(*row));

	row[0] = value_int(after_s);
	if (object->kind == ROW_CIRCUIT) {
		row[1] = row_word_value(ROW_WORDS_state, (int)step->state);
		return value_array(row, 2);
	}
	row[1] = value_int(step->proposed);
	row[2] = value_int(step->desired);
	row[3] = step->observed == UINT32_MAX ? VALUE_NIL :
						value_int(step->observed);
	row[4] = value_string_c(arena_strdup(arena, step->guard));
	return value_array(row, 5);
}

struct value
seen_steps(const struct seen_object *object, const struct seen_span *span,
    struct arena *arena)
{
	struct value *rows = arena_array(arena, object->steps.n, sizeof(*rows));
	size_t n = 0;

	for (size_t i = 0; i < object->steps.n; i++) {
		const struct seen_step *step = &object->steps.items[i];

		if (step->tick_s >= span->to_s)
			break;
		if (step->tick_s <= span->from_s)
			n = 0; /* the one that stood then */
		rows[n++] = step_value(object, step,
		    MAX(step->tick_s - span->from_s, (int64_t)0), arena);
	}
	return value_array(rows, n);
}

/* Short, for it is only drawn. */
static struct value
number_value(struct arena *arena, float number)
{
	char text[32];

	if (number == 0 || fabsf(number) >= 100)
		return value_int(fabsf(number) < 1e15f ? llroundf(number) : 0);
	IGNORE_RESULT(snprintf(text, sizeof(text), "%.3g", (double)number));
	return value_number_from_double(arena, strtod(text, NULL));
}

static struct value
line_value(const struct seen_object *object, const struct seen_line *line,
    const struct seen_span *span, struct arena *arena)
{
	struct value *points = arena_array(arena, span->points,
	    sizeof(*points));
	int64_t last = object->tick_s / SEEN_POINT_S;

	for (unsigned i = 0; i < span->points; i++) {
		int64_t length = span->to_s - span->from_s;
		int64_t from = (span->from_s + length * i / span->points) /
		    SEEN_POINT_S;
		int64_t to = (span->from_s + length * (i + 1) / span->points -
				 1) /
		    SEEN_POINT_S;
		float highest = 0;
		bool known = false;

		for (from = MAX(from, last - SEEN_POINTS + 1);
		     from <= MIN(to, last); from++) {
			uint16_t point = line->points[from % SEEN_POINTS];

			if (point == NO_POINT)
				continue;
			highest = known ? fmaxf(highest, point_read(point)) :
					  point_read(point);
			known = true;
		}
		points[i] = known ? number_value(arena, highest) : VALUE_NIL;
	}
	return value_array(points, span->points);
}

struct value
seen_signals(const struct seen_object *object, const struct seen_span *span,
    const char *only, struct arena *arena)
{
	struct value_pair *pairs = arena_array(arena, SEEN_LINES_MAX,
	    sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; i < SEEN_LINES_MAX; i++) {
		const struct seen_line *line = &object->lines[i];

		if (line->points != NULL &&
		    (only == NULL || strcmp(only, line->name) == 0))
			pairs[n++] = (struct value_pair){
				value_string_c(arena_strdup(arena, line->name)),
				line_value(object, line, span, arena)
			};
	}
	return value_object_from(pairs, n);
}
