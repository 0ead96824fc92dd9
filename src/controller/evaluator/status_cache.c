/* In-memory cache of tick results: latest facts, step history and per-minute
 * metric series in ring buffers, with search and cursor pagination. */
#include "controller/evaluator/status_cache.h"

#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/wire/wire.h"
#include "base/name_validation.h"

enum { KEY_MAX = 4 * (NAME_ID_BYTES + 1) };

enum { SIGNALS_DETAIL_MAX = 512 }; /* bytes */

struct status_cache {
	struct map objects, groups; /* the values own the keys */
	struct map names; /* interned metric names */
	VEC(struct status_object *) sorted; /* by key */
	bool unsorted; /* `sorted` must be rebuilt */
	int64_t last_tick_s[2]; /* by kind; 0 before the first */
};

/* Objects */

struct status_cache *
status_cache_new(void)
{
	return mem_zalloc(sizeof(struct status_cache));
}

static struct status_group *
get_group(struct status_cache *cache, struct str key)
{
	ptrdiff_t region = str_find(key, STR("/"), 0);
	ptrdiff_t end = str_find(key, STR("/"), (size_t)region + 1);
	struct str name = str_from(key.p, (size_t)end);
	struct status_group *group = map_get(&cache->groups, name);

	if (group != NULL)
		return group;
	group = mem_zalloc(sizeof(*group));
	group->name = mem_memdup0(name.p, name.len);
	group->region = str_from(group->name, (size_t)region);
	IGNORE_RESULT(map_put(&cache->groups, str_from(group->name, name.len),
		    group));
	return group;
}

static struct status_object *
get_object(struct status_cache *cache, enum row_object kind, struct str key)
{
	struct status_object *object = map_get(&cache->objects, key);

	if (object != NULL)
		return object;
	object = mem_zalloc(sizeof(*object));
	object->key = mem_memdup0(key.p, key.len);
	object->kind = kind;
	object->alert = "";
	object->group = get_group(cache, key);
	*(kind == ROW_CIRCUIT ? &object->group->circuits :
				&object->group->targets) += 1;
	IGNORE_RESULT(map_put(&cache->objects, str_from(object->key, key.len),
		    object));
	cache->unsorted = true;
	return object;
}

static void
object_drop(struct status_cache *cache, struct status_object *object)
{
	struct status_group *group = object->group;

	tick_facts_fini(&object->facts);
	*(object->kind == ROW_CIRCUIT ? &group->circuits :
					&group->targets) -= 1;
	if (group->targets + group->circuits == 0) {
		IGNORE_RESULT(map_delete(&cache->groups, str_from_c(group->name)));
		mem_free(group->name);
		mem_free(group);
	}
	IGNORE_RESULT(map_delete(&cache->objects, str_from_c(object->key)));
	for (size_t i = 0; i < ARRAY_LEN(object->series); i++)
		mem_free(object->series[i].points);
	mem_free(object->signals_detail);
	vec_fini(&object->steps);
	mem_free(object->key);
	mem_free(object);
	cache->unsorted = true;
}

void
status_cache_sweep(struct status_cache *cache, enum row_object kind, int64_t tick_s)
{
	struct map_entry *entry;

	cache->last_tick_s[kind] = MAX(tick_s, (int64_t)0);
	for (size_t i = 0; (entry = map_next(&cache->objects, &i)) != NULL;) {
		struct status_object *object = entry->data;

		if (object->kind == kind && object->tick_s != tick_s)
			object_drop(cache, object);
	}
}

void
status_cache_clear(struct status_cache *cache)
{
	status_cache_sweep(cache, ROW_TARGET, -1);
	status_cache_sweep(cache, ROW_CIRCUIT, -1);
}

void
status_cache_free(struct status_cache *cache)
{
	struct map_entry *entry;

	if (cache == NULL)
		return;
	status_cache_clear(cache);
	for (size_t i = 0; (entry = map_next(&cache->names, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&cache->names);
	map_fini(&cache->objects);
	map_fini(&cache->groups);
	vec_fini(&cache->sorted);
	mem_free(cache);
}

void
status_cache_keep(struct status_cache *cache, struct str key, int64_t tick_s)
{
	struct status_object *object = map_get(&cache->objects, key);

	if (object != NULL)
		object->tick_s = tick_s;
}

/* Metric series */

#define NO_POINT UINT16_C(0x7fc0) /* NaN in bfloat16 */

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
intern_name(struct status_cache *cache, struct str name)
{
	char *known = map_get(&cache->names, name);

	if (known != NULL || cache->names.n == STATUS_NAMES_MAX)
		return known;
	known = mem_memdup0(name.p, name.len);
	IGNORE_RESULT(map_put(&cache->names, str_from(known, name.len), known));
	return known;
}

static struct status_series *
get_series(struct status_cache *cache, struct status_object *object,
    struct str name)
{
	struct status_series *line = object->series;
	struct status_series *end = line + STATUS_SERIES_MAX;

	while (line < end && line->name != NULL && !str_eq_c(name, line->name))
		line++;
	if (line == end)
		return NULL;
	if (line->name == NULL)
		line->name = intern_name(cache, name);
	return line->name == NULL ? NULL : line;
}

/* Clears the points for the minutes since the last tick. */
static void
advance_series(struct status_object *object, int64_t tick_s)
{
	int64_t now = tick_s / STATUS_POINT_S;
	int64_t last = MAX(object->tick_s / STATUS_POINT_S, now - STATUS_POINTS);

	for (; last < now; last++)
		for (size_t i = 0; i < ARRAY_LEN(object->series); i++)
			if (object->series[i].points != NULL)
				object->series[i].points[(last + 1) %
				    STATUS_POINTS] = NO_POINT;
}

static void
point_add(struct status_series *line, int64_t tick_s, double number)
{
	uint16_t *point;

	if (line->points == NULL) {
		line->points = mem_alloc(STATUS_POINTS * sizeof(*line->points));
		for (size_t i = 0; i < STATUS_POINTS; i++)
			line->points[i] = NO_POINT;
	}
	point = &line->points[tick_s / STATUS_POINT_S % STATUS_POINTS];
	if (*point == NO_POINT || point_read(*point) < number)
		*point = point_write(number);
}

static void
series_add(struct status_cache *cache, struct status_object *object,
    struct str name, int64_t tick_s, double number)
{
	struct status_series *line = get_series(cache, object, name);

	if (line != NULL)
		point_add(line, tick_s, number);
}

/* Adds the terms of input.forecast. A change of the signal changes their unit, so
 * it discards the earlier points. */
static void
forecast_add(struct status_object *object, int64_t tick_s, struct value forecast)
{
	static const char *const names[STATUS_FORECAST_SERIES] = { "load",
		"expected", "provide" };
	bool cpu = value_eq(value_get(forecast, value_string_c("signal")),
	    value_string_c("cpu"));

	if (forecast.tag != VALUE_OBJECT)
		return;
	for (size_t i = 0; i < STATUS_FORECAST_SERIES; i++) {
		struct status_series *line = &object->series[STATUS_SERIES_MAX + i];
		struct value term = value_get(forecast, value_string_c(names[i]));

		if (cpu != object->forecasts_cpu) {
			mem_free(line->points);
			line->points = NULL;
		}
		line->name = names[i];
		if (value_is_number(term))
			point_add(line, tick_s, value_to_double(term));
	}
	object->forecasts_cpu = cpu;
}

/* Updates from ticks */

static void
step_add(struct status_object *object, const struct status_step *now)
{
	const struct status_step *last = object->steps.n == 0 ?
	    NULL :
	    &vec_last(&object->steps);

	if (last != NULL && last->proposed == now->proposed &&
	    last->desired == now->desired && last->observed == now->observed &&
	    last->size_unknown == now->size_unknown &&
	    last->state == now->state && strcmp(last->guard, now->guard) == 0)
		return;
	if (object->steps.n == STATUS_STEPS_MAX) {
		object->steps.n -= STATUS_STEPS_MAX / 4;
		memmove(object->steps.items,
		    object->steps.items + STATUS_STEPS_MAX / 4,
		    object->steps.n * sizeof(*object->steps.items));
	}
	vec_push(&object->steps, *now);
}

/* Records whether the policy had its input. */
static void
set_signals(struct status_object *object, const struct pipeline_result *result)
{
	const char *detail = result->evidence.missing_metrics;

	if (result->failure != PIPELINE_OK && result->failure != PIPELINE_UNDEFINED) {
		object->signals = "PolicyFailed";
		detail = result->text;
	} else if (detail != NULL || result->evidence.failed_queries != 0) {
		object->signals = result->evidence.warm ? "MissingMetrics" : NULL;
		detail = detail != NULL ? detail : "a Prometheus query has no result";
	} else {
		object->signals = "Available";
	}
	mem_free(object->signals_detail);
	object->signals_detail = NULL;
	if (detail != NULL) {
		object->signals_detail = mem_memdup0(detail, strnlen(detail, SIGNALS_DETAIL_MAX));
		utf8_sanitize(object->signals_detail);
	}
}

/* Adds a step for an override that began and ended between two ticks, so that
 * the change is not attributed to a guard of this tick. */
static void
add_override_step(struct status_object *object, int64_t tick_s,
    const struct pipeline_result *result)
{
	struct status_step step;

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
status_cache_update_target(struct status_cache *cache, struct str key,
    int64_t tick_s, const struct pipeline_result *result,
    const struct pipeline_observed *observed)
{
	struct status_object *object = get_object(cache, ROW_TARGET, key);
	struct row_input input;

	tick_facts_set_target(&object->facts, result);
	set_signals(object, result);
	add_override_step(object, tick_s, result);
	step_add(object,
	    &(struct status_step){ .tick_s = tick_s,
		.proposed = result->proposed,
		.desired = result->desired,
		.size_unknown = result->size == ROW_SIZE_UNKNOWN,
		.observed = observed->known ? observed->replicas : UINT32_MAX,
		.guard = result->guard == NULL ? "" : result->guard });
	advance_series(object, tick_s);
	row_input_read(result->input, &input);
	for (uint32_t i = 0;
	     input.metrics.tag == VALUE_OBJECT && i < input.metrics.len; i++)
		if (value_is_number(input.metrics.pairs[i].val))
			series_add(cache, object,
			    value_str(input.metrics.pairs[i].key), tick_s,
			    value_to_double(input.metrics.pairs[i].val));
	forecast_add(object, tick_s,
	    value_get(result->input, value_string_c("forecast")));
	object->tick_s = tick_s;
}

void
status_cache_update_circuit(struct status_cache *cache, struct str key,
    int64_t tick_s, const struct pipeline_result *result,
    const struct metric_sums *sums)
{
	struct status_object *object = get_object(cache, ROW_CIRCUIT, key);
	enum row_state state = breaker_effective(result->mode, result->state);

	tick_facts_set_circuit(&object->facts, result);
	step_add(object,
	    &(struct status_step){
		.tick_s = tick_s, .guard = "", .state = state });
	advance_series(object, tick_s);
	if (sums != NULL) {
		double n = (double)sums->requests;

		series_add(cache, object, STR("request_rate"), tick_s,
		    n / STATUS_POINT_S);
		if (sums->requests != 0) {
			series_add(cache, object, STR("error_rate"), tick_s,
			    (double)sums->errors / n);
			series_add(cache, object, STR("slow_rate"), tick_s,
			    (double)sums->slow / n);
		}
	}
	object->tick_s = tick_s;
}

/* Queries */

void
status_cache_set_visibility(struct status_cache *cache,
    bool (*is_visible)(void *ctx, struct str group), void *ctx)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&cache->groups, &i)) != NULL;) {
		struct status_group *group = entry->data;

		group->visible = is_visible(ctx, str_from_c(group->name));
	}
}

int64_t
status_cache_last_tick(const struct status_cache *cache, enum row_object kind)
{
	return cache->last_tick_s[kind];
}

struct status_object *
status_cache_find(const struct status_cache *cache, struct str key)
{
	return map_get(&cache->objects, key);
}

struct status_object *
status_cache_next(const struct status_cache *cache, size_t *cursor)
{
	const struct map_entry *entry = map_next(&cache->objects, cursor);

	return entry == NULL ? NULL : entry->data;
}

struct value
status_cache_list_groups(struct status_cache *cache, struct arena *arena)
{
	struct value *rows = arena_array(arena, cache->groups.n, sizeof(*rows));
	struct map_entry *entry;
	size_t n = 0;

	for (size_t i = 0; (entry = map_next(&cache->groups, &i)) != NULL;)
		((struct status_group *)entry->data)->alerts = 0;
	for (size_t i = 0; (entry = map_next(&cache->objects, &i)) != NULL;) {
		const struct status_object *object = entry->data;

		object->group->alerts += object->alert[0] != '\0';
	}
	for (size_t i = 0; (entry = map_next(&cache->groups, &i)) != NULL;) {
		const struct status_group *group = entry->data;

		if (group->visible)
			rows[n++] = wire_object(arena,
			    (struct wire_field[]){
				{ "name",
				    value_string_c(arena_strdup(arena,
					group->name)) },
				{ "targets", value_int(group->targets) },
				{ "circuits", value_int(group->circuits) },
				{ "needs", value_int(group->alerts) },
				{ NULL, VALUE_UNDEF } });
	}
	return value_array(rows, n);
}

/* Pagination */

struct terms { /* the lowercase terms of a filter */
	char text[STATUS_FILTER_MAX + 1];
	const char *items[STATUS_TERMS_MAX];
	size_t n;
};

static void
parse_terms(struct str filter, struct terms *ret)
{
	size_t len = MIN(filter.len, (size_t)STATUS_FILTER_MAX);
	bool within = false;

	ret->n = 0;
	for (size_t i = 0; i < len; i++) {
		bool space = isspace((unsigned char)filter.p[i]) != 0;

		ret->text[i] = space ?
		    '\0' :
		    (char)tolower((unsigned char)filter.p[i]);
		if (!space && !within && ret->n < STATUS_TERMS_MAX)
			ret->items[ret->n++] = &ret->text[i];
		within = !space;
	}
	ret->text[len] = '\0';
}

static bool
matches(const struct status_object *object, const struct status_query *query,
    const struct terms *terms)
{
	char text[KEY_MAX + 32];

	if (!object->group->visible ||
	    (query->group.len != 0 &&
		!str_eq_c(query->group, object->group->name)))
		return false;
	if (terms->n == 0)
		return true;
	IGNORE_RESULT(snprintf(text, sizeof(text), "%s %s %s", object->key,
	    row_enum_name(ROW_ENUM_object, (int)object->kind),
	    object->alert));
	for (char *c = text; *c != '\0'; c++)
		*c = (char)tolower((unsigned char)*c);
	for (size_t i = 0; i < terms->n; i++)
		if (strstr(text, terms->items[i]) == NULL)
			return false;
	return true;
}

static int
by_key(const void *a, const void *b)
{
	return strcmp((*(const struct status_object *const *)a)->key,
	    (*(const struct status_object *const *)b)->key);
}

static void
objects_sort(struct status_cache *cache)
{
	struct map_entry *entry;

	if (!cache->unsorted)
		return;
	cache->unsorted = false;
	cache->sorted.n = 0;
	for (size_t i = 0; (entry = map_next(&cache->objects, &i)) != NULL;)
		vec_push(&cache->sorted, entry->data);
	if (cache->sorted.n > 1)
		qsort(cache->sorted.items, cache->sorted.n,
		    sizeof(*cache->sorted.items), by_key);
}

/* A cursor among the objects with alerts starts with '!'. */
size_t
status_cache_list_page(struct status_cache *cache, const struct status_query *query,
    struct arena *arena, const struct status_object ***ret, struct str *ret_next)
{
	bool first = query->after.len == 0 || query->after.p[0] == '!';
	struct str after = first && query->after.len != 0 ?
	    str_from(query->after.p + 1, query->after.len - 1) :
	    query->after;
	VEC(const struct status_object *) list = { 0 };
	struct terms terms;

	objects_sort(cache);
	parse_terms(query->filter, &terms);
	*ret_next = STR("");
	for (int urgent = first; urgent >= 0; urgent--) {
		for (size_t i = 0; i < cache->sorted.n; i++) {
			const struct status_object *object =
			    cache->sorted.items[i];

			if ((object->alert[0] != '\0') !=
				(urgent != 0) ||
			    (after.len != 0 &&
				str_cmp(str_from_c(object->key), after) <= 0) ||
			    !matches(object, query, &terms))
				continue;
			if (list.n == query->limit) {
				object = vec_last(&list);
				*ret_next = str_from_c(arena_printf(arena,
				    "%s%s",
				    object->alert[0] != '\0' ?
					"!" :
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

/* Time series */

static struct value
step_value(const struct status_object *object, const struct status_step *step,
    int64_t after_s, struct arena *arena)
{
	struct value *row = arena_array(arena, 5, sizeof(*row));

	row[0] = value_int(after_s);
	if (object->kind == ROW_CIRCUIT) {
		row[1] = row_enum_value(ROW_ENUM_state, (int)step->state);
		return value_array(row, 2);
	}
	row[1] = step->size_unknown ? VALUE_NIL : value_int(step->proposed);
	row[2] = step->size_unknown ? VALUE_NIL : value_int(step->desired);
	row[3] = step->observed == UINT32_MAX ? VALUE_NIL :
						value_int(step->observed);
	row[4] = value_string_c(arena_strdup(arena, step->guard));
	return value_array(row, 5);
}

struct value
status_object_steps(const struct status_object *object,
    const struct status_span *span, struct arena *arena)
{
	struct value *rows = arena_array(arena, object->steps.n, sizeof(*rows));
	size_t n = 0;

	for (size_t i = 0; i < object->steps.n; i++) {
		const struct status_step *step = &object->steps.items[i];

		if (step->tick_s >= span->to_s)
			break;
		if (step->tick_s <= span->from_s)
			n = 0; /* the step in effect at the start comes first */
		rows[n++] = step_value(object, step,
		    MAX(step->tick_s - span->from_s, (int64_t)0), arena);
	}
	return value_array(rows, n);
}

/* Rounds to about three digits, because the value is only drawn. */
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
series_value(const struct status_object *object, const struct status_series *line,
    const struct status_span *span, struct arena *arena)
{
	struct value *points = arena_array(arena, span->points,
	    sizeof(*points));
	int64_t last = object->tick_s / STATUS_POINT_S;

	for (unsigned i = 0; i < span->points; i++) {
		int64_t length = span->to_s - span->from_s;
		int64_t from = (span->from_s + length * i / span->points) /
		    STATUS_POINT_S;
		int64_t to = (span->from_s + length * (i + 1) / span->points -
				 1) /
		    STATUS_POINT_S;
		float highest = 0;
		bool known = false;

		for (from = MAX(from, last - STATUS_POINTS + 1);
		     from <= MIN(to, last); from++) {
			uint16_t point = line->points[from % STATUS_POINTS];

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
status_object_series(const struct status_object *object,
    const struct status_span *span, const char *only, struct arena *arena)
{
	struct value_pair *pairs = arena_array(arena, STATUS_SERIES_MAX,
	    sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; i < STATUS_SERIES_MAX; i++) {
		const struct status_series *line = &object->series[i];

		if (line->points != NULL &&
		    (only == NULL || strcmp(only, line->name) == 0))
			pairs[n++] = (struct value_pair){
				value_string_c(arena_strdup(arena, line->name)),
				series_value(object, line, span, arena)
			};
	}
	return value_object_from(pairs, n);
}

struct value
status_object_forecast(const struct status_object *object,
    const struct status_span *span, struct arena *arena)
{
	struct wire_field fields[STATUS_FORECAST_SERIES + 2] = { { "signal",
	    value_string_c(object->forecasts_cpu ? "cpu" : PIPELINE_RATE) } };

	for (size_t i = 0; i < STATUS_FORECAST_SERIES; i++) {
		const struct status_series *line = &object->series[STATUS_SERIES_MAX + i];

		if (line->points == NULL)
			return VALUE_UNDEF;
		fields[i + 1] = (struct wire_field){ line->name,
			series_value(object, line, span, arena) };
	}
	return wire_object(arena, fields);
}
