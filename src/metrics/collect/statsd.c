/* statsd line parser, with an LRU cache of gauge values for relative updates. */
#include "metrics/collect/statsd.h"

#include <math.h>
#include <stdlib.h>

#include "base/limit_events.h"
#include "base/name_validation.h"
#include "metrics/collect/call_class.h"
#include "metrics/collect/exposition_parser.h"
#include "metrics/collect/internal.h"

/* -- Parsing -- */

/* Removes and returns the text before `c`, or all of it if there is no `c`. */
static struct str
cut(struct str *rest, char c)
{
	const char *end = rest->len == 0 ? NULL : memchr(rest->p, c, rest->len);
	size_t len = end == NULL ? rest->len : (size_t)(end - rest->p);
	struct str part = str_from(rest->p, len);

	rest->p += MIN(len + 1, rest->len);
	rest->len -= MIN(len + 1, rest->len);
	return part;
}

static bool
parse_number(struct str text, double *ret)
{
	return exposition_parse_number(text, ret) && isfinite(*ret);
}

static bool
parse_values(struct str text, struct statsd_line *line)
{
	while (text.len != 0) {
		struct str value = cut(&text, ':');

		if (line->n_values == STATSD_VALUES_MAX ||
		    !parse_number(value, &line->values[line->n_values].number))
			return false;
		line->values[line->n_values++].delta = value.p[0] == '+' || value.p[0] == '-';
	}
	return line->n_values != 0;
}

static bool
parse_type(struct str type, struct statsd_line *line)
{
	if (str_eq_c(type, "c"))
		line->type = STATSD_COUNTER;
	else if (str_eq_c(type, "g"))
		line->type = STATSD_GAUGE;
	else if (str_eq_c(type, "ms") || str_eq_c(type, "h") || str_eq_c(type, "d"))
		line->type = STATSD_TIMER;
	else
		line->type = STATSD_OTHER;
	return type.len != 0;
}

static bool
parse_tags(struct str text, struct statsd_line *line)
{
	line->raw_tags = text;
	if (text.len != 0 && !name_is_valid(NAME_TEXT, text))
		return false;
	while (text.len != 0) {
		struct str tag = cut(&text, ',');
		struct str name = cut(&tag, ':');

		if (name.len == 0)
			continue;
		if (line->n_tags == STATSD_TAGS_MAX)
			return false;
		line->tags[line->n_tags++] = (struct sample_label){ name, tag };
	}
	return true;
}

bool
statsd_parse(struct str text, struct statsd_line *ret)
{
	struct str values, section;

	ret->n_tags = ret->n_values = 0;
	ret->raw_tags = str_from("", 0);
	ret->rate = 1;
	ret->type = STATSD_OTHER;
	ret->name = cut(&text, ':');
	if (!name_is_valid(NAME_TEXT, ret->name))
		return false;
	/* Ignore events ("_e{5,4}:...") and service checks ("_sc|..."). */
	if (str_starts_with(ret->name, STR("_e{")) || str_starts_with(ret->name, STR("_sc|")))
		return true;
	values = cut(&text, '|');
	if (!parse_type(cut(&text, '|'), ret))
		return false;
	if (ret->type == STATSD_OTHER)
		return true; /* Set members need not be numbers. */
	while (text.len != 0) {
		section = cut(&text, '|');
		if (section.len != 0 && section.p[0] == '@' &&
		    (!parse_number(str_from(section.p + 1, section.len - 1), &ret->rate) ||
			!(ret->rate > 0) || ret->rate > 1))
			return false;
		if (section.len != 0 && section.p[0] == '#' &&
		    !parse_tags(str_from(section.p + 1, section.len - 1), ret))
			return false;
	}
	return parse_values(values, ret);
}

/* -- Gauge cache -- */

/* An entry of the circular LRU list. */
struct gauge {
	char *key;
	double value;
	struct gauge *older, *newer;
};

struct statsd {
	const struct mapping_rules *rules;
	const struct collector_sink *owner;
	struct map gauges; /* NAME|TAGS to struct gauge. */
	struct gauge lru; /* List head; `older` is the newest entry. */
	struct buf to, key;
	struct statsd_line line;
	struct update_builder builder;
};

static void
gauge_unlink(struct gauge *gauge)
{
	gauge->older->newer = gauge->newer;
	gauge->newer->older = gauge->older;
}

static void
gauge_use(struct statsd *statsd, struct gauge *gauge)
{
	gauge->older = statsd->lru.older;
	gauge->newer = &statsd->lru;
	gauge->older->newer = statsd->lru.older = gauge;
}

static void
gauge_free(struct gauge *gauge)
{
	mem_free(gauge->key);
	mem_free(gauge);
}

/* Evicts the least recently used gauge. */
static void
gauges_evict(struct statsd *statsd)
{
	struct gauge *oldest = statsd->lru.newer;

	(void)map_delete(&statsd->gauges, str_from_c(oldest->key));
	gauge_unlink(oldest);
	gauge_free(oldest);
}

static struct gauge *
get_gauge(struct statsd *statsd)
{
	const struct statsd_line *line = &statsd->line;
	struct gauge *gauge;

	buf_clear(&statsd->key);
	buf_add_str(&statsd->key, line->name);
	buf_add_byte(&statsd->key, '|');
	buf_add_str(&statsd->key, line->raw_tags);
	gauge = map_get(&statsd->gauges, buf_str(&statsd->key));
	if (gauge == NULL) {
		if (statsd->gauges.n >= STATSD_GAUGES_MAX) {
			/* An eviction loses nothing unless an update needs the old value. */
			if (line->values[0].delta)
				limit_reached(LIMIT_ID_STATSD_GAUGES);
			gauges_evict(statsd);
		}
		gauge = mem_zalloc(sizeof(*gauge));
		gauge->key = mem_memdup0(statsd->key.data, statsd->key.len);
		(void)map_put(&statsd->gauges, str_from(gauge->key, statsd->key.len), gauge);
	} else {
		gauge_unlink(gauge);
	}
	gauge_use(statsd, gauge);
	return gauge;
}

/* -- Applying rules -- */

static bool
build_update(struct statsd *statsd, struct mapping_rule *rule, double number, double gauge)
{
	const struct statsd_line *line = &statsd->line;
	struct str to = buf_str(&statsd->to);

	switch (rule->kind) {
	case METRIC_KIND_COUNT: /* A timer sample also counts as a call. */
		return update_from_count(rule,
		    line->type == STATSD_TIMER ? 1 / line->rate : number / line->rate, to,
		    &statsd->builder);
	case METRIC_KIND_TIME:
		return update_from_duration(rule, number, 1 / line->rate, to, &statsd->builder);
	case METRIC_KIND_GAUGE:
		return update_from_gauge(rule, gauge, to, &statsd->builder);
	}
	return false;
}

static bool
accepts_type(const struct mapping_rule *rule, const struct statsd_line *line)
{
	switch (line->type) {
	case STATSD_COUNTER:
		return rule->kind == METRIC_KIND_COUNT;
	case STATSD_GAUGE:
		return rule->kind == METRIC_KIND_GAUGE;
	case STATSD_TIMER:
		return rule->kind != METRIC_KIND_GAUGE;
	case STATSD_OTHER:
		break;
	}
	return false;
}

static void
rule_apply(struct statsd *statsd, struct mapping_rule *rule, const struct metric_sample *sample,
    const struct gauge *gauge)
{
	struct call_class calls = call_class_find(statsd->rules, rule, sample,
	    buf_str(&statsd->to));
	const struct statsd_line *line = &statsd->line;
	size_t i;

	/* A line has no interval. A quiet replica must send one in every default window. */
	if (calls.replica != 0 && statsd->owner->replica != NULL)
		statsd->owner->replica(statsd->owner->arg, buf_str(&statsd->to), STR(""),
		    calls.replica, WINDOW_EXACT_S);
	for (i = 0; i < line->n_values; i++) {
		/* Only the final value of a gauge is emitted. */
		if (gauge != NULL && i + 1 < line->n_values)
			continue;
		if (build_update(statsd, rule, line->values[i].number,
			gauge == NULL ? 0 : gauge->value)) {
			call_class_apply(calls, &statsd->builder.update);
			collector_emit(statsd->owner, "statsd", &statsd->builder.update);
		} else {
			collector_count(statsd->owner, "statsd", SAMPLE_BAD);
		}
	}
}

/* Applies the line's values to its gauge and returns the gauge. */
static const struct gauge *
gauge_set(struct statsd *statsd)
{
	const struct statsd_line *line = &statsd->line;
	struct gauge *gauge = get_gauge(statsd);
	size_t i;

	for (i = 0; i < line->n_values; i++)
		gauge->value = line->values[i].number + (line->values[i].delta ? gauge->value : 0);
	return gauge;
}

static void
statsd_ingest(struct statsd *statsd)
{
	const struct statsd_line *line = &statsd->line;
	const struct metric_sample sample = { line->name, line->tags, line->n_tags };
	const struct gauge *gauge = NULL;
	bool matched = false;
	size_t i;

	for (i = 0; i < statsd->rules->n; i++) {
		struct mapping_rule *rule = &statsd->rules->items[i];

		if (!accepts_type(rule, line) || !mapping_rule_matches(rule, &sample, &statsd->to))
			continue;
		if (line->type == STATSD_GAUGE && gauge == NULL)
			gauge = gauge_set(statsd);
		matched = true;
		rule_apply(statsd, rule, &sample, gauge);
	}
	if (!matched)
		collector_count(statsd->owner, "statsd", SAMPLE_UNUSED);
}

void
statsd_packet(struct statsd *statsd, struct str packet)
{
	size_t n = 0;

	while (packet.len != 0) {
		struct str line = cut(&packet, '\n');

		if (line.len != 0 && line.p[line.len - 1] == '\r')
			line.len--;
		if (line.len == 0)
			continue;
		if (n++ == STATSD_LINES_MAX) {
			limit_reached(LIMIT_ID_SAMPLES);
			collector_count(statsd->owner, "statsd", SAMPLE_LIMIT);
			return;
		}
		if (statsd_parse(line, &statsd->line))
			statsd_ingest(statsd);
		else
			collector_count(statsd->owner, "statsd", SAMPLE_BAD);
	}
}

struct statsd *
statsd_new(const struct mapping_rules *rules, const struct collector_sink *owner)
{
	struct statsd *statsd = mem_zalloc(sizeof(*statsd));

	statsd->rules = rules;
	statsd->owner = owner;
	statsd->lru.older = statsd->lru.newer = &statsd->lru;
	return statsd;
}

void
statsd_free(struct statsd *statsd)
{
	struct map_entry *e;
	size_t i = 0;

	if (statsd == NULL)
		return;
	while ((e = map_next(&statsd->gauges, &i)) != NULL)
		gauge_free(e->data);
	map_fini(&statsd->gauges);
	buf_fini(&statsd->to);
	buf_fini(&statsd->key);
	mem_free(statsd);
}
