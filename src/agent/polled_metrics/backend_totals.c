/* Sums the series of each back end by their roles in dialects.def. */
#include "agent/polled_metrics/backend_totals.h"

/* Finds the row for a metric's name, and the suffix that the name has if it is a histogram's. */
static const struct backend_series *
find_series(const struct proxy_engine *engine, struct str name, struct str *ret_suffix)
{
	for (const struct backend_series *series = engine->series; series->metric != NULL;
	    series++) {
		size_t len = strlen(series->metric);

		if (!str_starts_with(name, str_from(series->metric, len)) ||
		    (name.len != len && series->role != BACKEND_DURATIONS))
			continue;
		*ret_suffix = str_from(name.p + len, name.len - len);
		return series;
	}
	return NULL;
}

/* Copies the lines whose metrics have a role. An older HAProxy sends over ten times as many, and
 * skipping a line costs far less than parsing it. */
static void
select_lines(struct str text, const struct proxy_engine *engine, struct buf *out)
{
	struct str metric = STR(""), suffix;
	bool has_role = false;

	while (text.len != 0) {
		const char *end = memchr(text.p, '\n', text.len);
		struct str line = str_from(text.p,
		    end == NULL ? text.len : (size_t)(end - text.p) + 1);
		const char *brace = memchr(line.p, '{', line.len);
		struct str name = str_from(line.p, brace == NULL ? 0 : (size_t)(brace - line.p));

		if (!str_eq(name, metric))
			has_role = find_series(engine, name, &suffix) != NULL;
		metric = name;
		if (has_role)
			buf_add_str(out, line);
		text = str_from(text.p + line.len, text.len - line.len);
	}
}

/* Returns the value of the first label that has one of the `names`, or "". */
static struct str
get_label(const struct metric_sample *sample, const char *const *names)
{
	for (size_t i = 0; i < sample->n_labels; i++)
		for (const char *const *name = names; *name != NULL; name++)
			if (str_eq_c(sample->labels[i].name, *name))
				return sample->labels[i].value;
	return STR("");
}

/* `class` is a digit, a word such as "5xx", or HAProxy's "other". */
static void
add_responses(struct backend_totals *totals, struct str class, double n)
{
	if (class.len == 0)
		return;
	totals->has_responses = true;
	if (class.p[0] == '5')
		totals->failures += n;
	else if (class.p[0] >= '1' && class.p[0] <= '4')
		totals->successes += n;
	else
		totals->abandoned += n;
	totals->upgrades += class.p[0] == '1' ? n : 0;
}

static void
add_durations(struct series_totals *durations, struct str suffix, const struct exposition_sample *s)
{
	struct value_pair pairs[EXPOSE_LABELS_MAX];

	durations->unit_factor = 1e-3;
	if (str_eq_c(suffix, "_sum"))
		durations->sum += s->value;
	else if (str_eq_c(suffix, "_count"))
		durations->value += s->value;
	/* The bucket +Inf comes last, so a histogram with too many bounds gives no durations, and
	 * the target reports them as missing. */
	else if (str_eq_c(suffix, "_bucket"))
		(void)series_totals_add_bucket(durations, exposition_labels(&s->sample, pairs),
		    s->value);
}

static void
add_sample(struct backend_totals *totals, const struct proxy_engine *engine,
    const struct exposition_sample *s)
{
	struct str suffix;
	const struct backend_series *series = find_series(engine, s->sample.name, &suffix);

	switch (series == NULL ? BACKEND_PRESENCE : series->role) {
	case BACKEND_BEGUN:
		totals->begun += s->value;
		break;
	case BACKEND_IN_FLIGHT:
		totals->in_flight += s->value;
		break;
	case BACKEND_QUEUED:
		totals->queued += s->value;
		totals->has_queue = true;
		break;
	case BACKEND_PENDING:
		totals->pending += s->value;
		break;
	case BACKEND_RESPONSES:
		add_responses(totals, get_label(&s->sample, engine->class_labels), s->value);
		break;
	case BACKEND_DURATIONS:
		add_durations(&totals->durations, suffix, s);
		break;
	case BACKEND_PRESENCE:
		break;
	}
}

void
backend_totals_parse(struct arena *arena, struct str text, const struct proxy_engine *engine,
    backend_filter_fn *is_needed, void *arg, struct map *ret)
{
	struct exposition_parser *parser;
	struct exposition_sample s;
	enum exposition_step step;
	struct buf lines = { 0 };

	select_lines(text, engine, &lines);
	parser = exposition_new(buf_str(&lines));
	while ((step = exposition_next(parser, &s)) != EXPOSE_END) {
		struct backend_totals *totals;
		struct str name;

		if (step != EXPOSE_SAMPLE || !(s.value >= 0 && s.value <= 0x1p64))
			continue;
		name = get_label(&s.sample, engine->name_labels);
		totals = map_get(ret, name);
		if (totals == NULL && is_needed(arg, name)) {
			totals = arena_zalloc(arena, sizeof(*totals));
			map_put(ret, str_copy(arena, name), totals);
		}
		if (totals != NULL)
			add_sample(totals, engine, &s);
	}
	exposition_free(parser);
	buf_fini(&lines);
}

void
backend_totals_fini(struct map *backends)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(backends, &i)) != NULL;)
		series_totals_fini(&((struct backend_totals *)entry->data)->durations);
	map_fini(backends);
}
