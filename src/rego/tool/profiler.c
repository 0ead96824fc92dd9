/* Expression profiler. The time from one Eval or Redo trace event to the next
 * is charged to the line of the first. */
#include "rego/tool/profiler.h"

#include <stdio.h>
#include <stdlib.h>

#include "rego/tool/timing_stats.h"

struct profile_line {
	const struct ast_loc *loc; /* of the first expression evaluated on the line */
	int64_t ns;
	uint64_t n_eval, n_redo;
	VEC(unsigned) indices; /* distinct expression indexes on the line */
	VEC(int64_t) runs; /* nanoseconds in each of the other runs */
};

static struct profile_line *
find_line(struct profile *profile, const struct ast_loc *loc)
{
	const char *file = loc->file != NULL ? loc->file : "";
	char key[1024];
	int len = snprintf(key, sizeof(key), "%s:%u", file, loc->row);
	struct str name = str_from(key, MIN((size_t)len, sizeof(key) - 1));
	struct profile_line *line = map_get(&profile->lines, name);

	if (line != NULL)
		return line;
	line = arena_zalloc(profile->arena, sizeof(*line));
	line->loc = loc;
	name.p = arena_strndup(profile->arena, name.p, name.len);
	(void)map_put(&profile->lines, name, line);
	return line;
}

static void
add_index(struct profile *profile, struct profile_line *line, unsigned index)
{
	for (size_t i = 0; i < line->indices.n; i++)
		if (line->indices.items[i] == index)
			return;
	avec_push(profile->arena, &line->indices, index);
}

static void
charge_elapsed(struct profile *profile)
{
	int64_t now = clock_mono_ns();

	if (profile->last != NULL)
		profile->last->ns += now - profile->since_ns;
	profile->since_ns = now;
}

static void
on_event(void *ctx, const struct trace_event *event)
{
	struct profile *profile = ctx;
	struct profile_line *line;

	if ((event->op != TRACE_EVAL && event->op != TRACE_REDO) ||
	    event->node != TRACE_NODE_EXPR || event->loc == NULL)
		return;
	charge_elapsed(profile);
	line = find_line(profile, event->loc);
	line->n_eval += event->op == TRACE_EVAL;
	line->n_redo += event->op == TRACE_REDO;
	add_index(profile, line, event->index);
	profile->last = line;
}

void
profile_init(struct profile *profile, struct arena *arena)
{
	*profile = (struct profile){ .arena = arena,
		.sink = { .event = on_event, .ctx = profile } };
}

void
profile_fini(struct profile *profile)
{
	map_fini(&profile->lines);
}

void
profile_end(struct profile *profile)
{
	charge_elapsed(profile);
	profile->last = NULL;
}

void
profile_add_run(struct profile *profile, const struct profile *run)
{
	const struct map_entry *e;

	for (size_t i = 0; (e = map_next(&run->lines, &i)) != NULL;) {
		struct profile_line *line = map_get(&profile->lines, e->key);
		const struct profile_line *other = e->data;

		if (line != NULL)
			avec_push(profile->arena, &line->runs, other->ns);
	}
	profile->aggregated = true;
}

/* -- sorting -- */

typedef const struct profile_line line_arg;

static int
descending(uint64_t a, uint64_t b)
{
	return a < b ? 1 : a > b ? -1 : 0;
}

static int
by_time(line_arg *a, line_arg *b)
{
	return descending((uint64_t)a->ns, (uint64_t)b->ns);
}

static int
by_eval(line_arg *a, line_arg *b)
{
	return descending(a->n_eval, b->n_eval);
}

static int
by_redo(line_arg *a, line_arg *b)
{
	return descending(a->n_redo, b->n_redo);
}

static int
by_gen(line_arg *a, line_arg *b)
{
	return descending(a->indices.n, b->indices.n);
}

static int
by_file(line_arg *a, line_arg *b)
{
	return strcmp(b->loc->file != NULL ? b->loc->file : "",
	    a->loc->file != NULL ? a->loc->file : "");
}

static int
by_line(line_arg *a, line_arg *b)
{
	return descending(a->loc->row, b->loc->row);
}

static const struct {
	const char *name;
	int (*compare)(line_arg *a, line_arg *b);
	bool is_default; /* part of the default sort order */
} sort_keys[PROFILE_KEYS_MAX] = {
	{ "total_time_ns", by_time, true },
	{ "num_eval", by_eval, true },
	{ "num_redo", by_redo, true },
	{ "num_gen_expr", by_gen, false },
	{ "file", by_file, true },
	{ "line", by_line, true },
};

static size_t
find_key(const char *name)
{
	size_t i = 0;

	while (i < PROFILE_KEYS_MAX && strcmp(sort_keys[i].name, name) != 0)
		i++;
	return i;
}

bool
profile_is_key(const char *name)
{
	return find_key(name) < PROFILE_KEYS_MAX;
}

/* The sort keys, most significant first. */
struct order {
	size_t keys[2 * PROFILE_KEYS_MAX];
	size_t n;
};

static struct order
build_order(const char *const *keys, size_t n)
{
	struct order order = { 0 };

	for (size_t i = 0; i < n && order.n < PROFILE_KEYS_MAX; i++)
		if (profile_is_key(keys[i]))
			order.keys[order.n++] = find_key(keys[i]);
	for (size_t i = 0; i < PROFILE_KEYS_MAX; i++)
		if (sort_keys[i].is_default)
			order.keys[order.n++] = i;
	return order;
}

static int
compare(const void *a, const void *b, void *arg)
{
	const struct order *order = arg;
	int result = 0;

	for (size_t i = 0; i < order->n && result == 0; i++)
		result = sort_keys[order->keys[i]].compare(*(line_arg *const *)a,
		    *(line_arg *const *)b);
	return result;
}

/* -- report --------------------------------------------------------------- */

/* Computes the distribution of a line's times over all runs. */
static struct times_stats
line_stats(const struct profile_line *line)
{
	struct times times = { 0 };

	times_add(&times, (uint64_t)line->ns);
	for (size_t i = 0; i < line->runs.n; i++)
		times_add(&times, (uint64_t)line->runs.items[i]);
	return times_summarize(&times);
}

/* Appends one line as JSON. `stats` is NULL after a single run. */
static void
add_json(const struct profile_line *line, const struct times_stats *stats, struct arena *arena,
    struct buf *out)
{
	if (stats != NULL) {
		buf_add_c(out, "{\"total_time_ns_stats\":");
		times_json(stats, arena, out);
	} else {
		buf_printf(out, "{\"total_time_ns\":%lld", (long long)line->ns);
	}
	buf_printf(out,
	    ",\"num_eval\":%llu,\"num_redo\":%llu,"
	    "\"num_gen_expr\":%zu,\"location\":{\"file\":",
	    (unsigned long long)line->n_eval, (unsigned long long)line->n_redo, line->indices.n);
	value_to_json(value_string_c(line->loc->file != NULL ? line->loc->file : ""),
	    JSON_HTML_ESCAPE, out);
	buf_printf(out, ",\"row\":%u,\"col\":%u}}", line->loc->row, line->loc->col);
}

static void
add_cell(const struct profile_line *line, size_t column, struct buf *out)
{
	const struct ast_loc *loc = line->loc;

	switch (column) {
	case 0:
		report_duration((uint64_t)line->ns, out);
		break;
	case 1:
		buf_printf(out, "%llu", (unsigned long long)line->n_eval);
		break;
	case 2:
		buf_printf(out, "%llu", (unsigned long long)line->n_redo);
		break;
	case 3:
		buf_printf(out, "%zu", line->indices.n);
		break;
	default:
		if (loc->file != NULL && loc->file[0] != '\0')
			buf_printf(out, "%s:%u", loc->file, loc->row);
		else
			buf_add_str(out, loc->text);
	}
}

static void
add_table(struct arena *arena, struct profile_line *const *lines, const struct times_stats *stats,
    size_t n, struct buf *out)
{
	static const char *const heads[] = { "Time", "Num Eval", "Num Redo", "Num Gen Expr",
		"Location" };
	struct table table = { .arena = arena };

	if (stats != NULL)
		times_columns(stats, n, true, &table);
	for (size_t column = stats != NULL; column < ARRAY_LEN(heads); column++) {
		table_column(&table, str_from_c(heads[column]));
		for (size_t i = 0; i < n; i++) {
			struct buf cell = { 0 };

			add_cell(lines[i], column, &cell);
			table_cell(&table, buf_move(arena, &cell));
		}
	}
	table_print(&table, out);
}

struct report_part
profile_report(struct profile *profile, const char *const *keys, size_t n, size_t limit)
{
	struct order order = build_order(keys, n);
	struct profile_line **lines = arena_array(profile->arena, profile->lines.n,
	    sizeof(struct profile_line *));
	struct times_stats *stats = NULL;
	struct buf json = { 0 }, pretty = { 0 };
	const struct map_entry *e;
	size_t n_lines = 0;

	charge_elapsed(profile);
	for (size_t i = 0; (e = map_next(&profile->lines, &i)) != NULL;)
		lines[n_lines++] = e->data;
	if (n_lines > 0)
		qsort_r(lines, n_lines, sizeof(struct profile_line *), compare, &order);
	if (limit > 0)
		n_lines = MIN(n_lines, limit);
	if (profile->aggregated)
		stats = arena_array(profile->arena, n_lines, sizeof(*stats));
	buf_add_byte(&json, '[');
	for (size_t i = 0; i < n_lines; i++) {
		if (i > 0)
			buf_add_byte(&json, ',');
		if (stats != NULL)
			stats[i] = line_stats(lines[i]);
		add_json(lines[i], stats != NULL ? &stats[i] : NULL, profile->arena, &json);
	}
	buf_add_byte(&json, ']');
	if (n_lines > 0)
		add_table(profile->arena, lines, stats, n_lines, &pretty);
	return report_part_new(profile->arena,
	    profile->aggregated ? "aggregated_profile" : "profile", &json, &pretty);
}
