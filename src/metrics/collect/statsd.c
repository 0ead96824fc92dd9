/* statsd: the reader of lines, and what they come to. */
#include "metrics/collect/statsd.h"

#include <math.h>
#include <stdlib.h>

#include "base/name_validation.h"
#include "metrics/collect/internal.h"

enum { NUMBER_MAX = 63 }; /* bytes */

/* -- one line ------------------------------------------------------------- */

/* Cuts the part before `c` off; all of it where there is no `c`. */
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
	char copy[NUMBER_MAX + 1];
	char *end;
	size_t i;

	if (text.len == 0 || text.len > NUMBER_MAX)
		return false;
	for (i = 0; i < text.len; i++)
		if (strchr("0123456789+-.eE", text.p[i]) == NULL ||
		    text.p[i] == '\0')
			return false;
	memcpy(copy, text.p, text.len);
	copy[text.len] = '\0';
	*ret = strtod(copy, &end);
	return *end == '\0' && isfinite(*ret);
}

static bool
parse_values(struct str text, struct statsd_line *line)
{
	while (text.len != 0) {
		struct str value = cut(&text, ':');

		if (line->n_values == STATSD_VALUES_MAX ||
		    !parse_number(value, &line->values[line->n_values].number))
			return false;
		line->values[line->n_values++].delta = value.p[0] == '+' ||
		    value.p[0] == '-';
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
	else if (str_eq_c(type, "ms") || str_eq_c(type, "h") ||
	    str_eq_c(type, "d"))
		line->type = STATSD_TIMER;
	else
		line->type = STATSD_OTHER;
	return type.len != 0;
}

static bool
parse_tags(struct str text, struct statsd_line *line)
{
	line->raw_tags = text;
	if (text.len != 0 && !name_is(NAME_TEXT, text))
		return false;
	while (text.len != 0) {
		struct str tag = cut(&text, ',');
		struct str name = cut(&tag, ':');

		if (name.len == 0)
			continue;
		if (line->n_tags == STATSD_TAGS_MAX)
			return false;
		line->tags[line->n_tags++] = (struct source_label){ name, tag };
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
	if (!name_is(NAME_TEXT, ret->name))
		return false;
	/* Events ("_e{5,4}:...") and service checks ("_sc|..."). */
	if (str_starts_with(ret->name, STR("_e{")) ||
	    str_starts_with(ret->name, STR("_sc|")))
		return true;
	values = cut(&text, '|');
	if (!parse_type(cut(&text, '|'), ret))
		return false;
	if (ret->type == STATSD_OTHER)
		return true; /* members of a set are any text */
	while (text.len != 0) {
		section = cut(&text, '|');
		if (section.len != 0 && section.p[0] == '@' &&
		    (!parse_number(str_from(section.p + 1, section.len - 1),
		    &ret->rate) || !(ret->rate > 0) || ret->rate > 1))
			return false;
		if (section.len != 0 && section.p[0] == '#' &&
		    !parse_tags(str_from(section.p + 1, section.len - 1), ret))
			return false;
	}
	return parse_values(values, ret);
}

/* -- gauges --------------------------------------------------------------- */

/* They stand in a ring in the order of their last use. */
struct gauge {
	char *key;
	double value;
	struct gauge *older, *newer;
};

struct statsd {
	const struct source_rules *rules;
	const struct source_owner *owner;
	struct map gauges; /* NAME|#TAGS -> struct gauge */
	struct gauge used; /* where the ring begins: older = the newest */
	struct buf to, key;
	struct statsd_line line;
	struct source_draft draft;
};

static void
gauge_leave(struct gauge *gauge)
{
	gauge->older->newer = gauge->newer;
	gauge->newer->older = gauge->older;
}

static void
gauge_use(struct statsd *statsd, struct gauge *gauge)
{
	gauge->older = statsd->used.older;
	gauge->newer = &statsd->used;
	gauge->older->newer = statsd->used.older = gauge;
}

static void
gauge_free(struct gauge *gauge)
{
	mem_free(gauge->key);
	mem_free(gauge);
}

/* Makes room: the one that was not used for the longest time goes. */
static void
gauges_forget_one(struct statsd *statsd)
{
	struct gauge *oldest = statsd->used.newer;

	IGNORE_RESULT(map_delete(&statsd->gauges, str_from_c(oldest->key)));
	gauge_leave(oldest);
	gauge_free(oldest);
}

static struct gauge *
gauge_of(struct statsd *statsd)
{
	const struct statsd_line *line = &statsd->line;
	struct gauge *gauge;

	buf_clear(&statsd->key);
	buf_add_str(&statsd->key, line->name);
	buf_add_byte(&statsd->key, '|');
	buf_add_str(&statsd->key, line->raw_tags);
	gauge = map_get(&statsd->gauges, buf_str(&statsd->key));
	if (gauge == NULL) {
		if (statsd->gauges.n >= STATSD_GAUGES_MAX)
			gauges_forget_one(statsd);
		gauge = mem_zalloc(sizeof(*gauge));
		gauge->key = mem_memdup0(statsd->key.data, statsd->key.len);
		IGNORE_RESULT(map_put(&statsd->gauges, str_from(gauge->key,
		    statsd->key.len), gauge));
	} else {
		gauge_leave(gauge);
	}
	gauge_use(statsd, gauge);
	return gauge;
}

/* -- what a line comes to ------------------------------------------------- */

static bool
draft_value(struct statsd *statsd, struct source_rule *rule, double number,
    double gauge)
{
	const struct statsd_line *line = &statsd->line;
	struct str to = buf_str(&statsd->to);

	switch (rule->kind) {
	case SOURCE_KIND_COUNT: /* a timer is a call as well */
		return source_draft_count(rule, line->type == STATSD_TIMER ?
		    1 / line->rate : number / line->rate, to, &statsd->draft);
	case SOURCE_KIND_TIME:
		return source_draft_time(rule, number, 1 / line->rate, to,
		    &statsd->draft);
	case SOURCE_KIND_GAUGE:
		return source_draft_gauge(rule, gauge, to, &statsd->draft);
	}
	return false;
}

static bool
is_for(const struct source_rule *rule, const struct statsd_line *line)
{
	switch (line->type) {
	case STATSD_COUNTER:
		return rule->kind == SOURCE_KIND_COUNT;
	case STATSD_GAUGE:
		return rule->kind == SOURCE_KIND_GAUGE;
	case STATSD_TIMER:
		return rule->kind != SOURCE_KIND_GAUGE;
	case STATSD_OTHER:
		break;
	}
	return false;
}

static void
rule_apply(struct statsd *statsd, struct source_rule *rule,
    const struct gauge *gauge)
{
	const struct statsd_line *line = &statsd->line;
	size_t i;

	for (i = 0; i < line->n_values; i++) {
		/* Of a gauge only what it was set to last is news. */
		if (gauge != NULL && i + 1 < line->n_values)
			continue;
		if (draft_value(statsd, rule, line->values[i].number,
		    gauge == NULL ? 0 : gauge->value))
			source_give(statsd->owner, "statsd",
			    &statsd->draft.take);
		else
			source_count(statsd->owner, "statsd", SOURCE_BAD);
	}
}

/* What the gauge is after this line. */
static const struct gauge *
gauge_set(struct statsd *statsd)
{
	const struct statsd_line *line = &statsd->line;
	struct gauge *gauge = gauge_of(statsd);
	size_t i;

	for (i = 0; i < line->n_values; i++)
		gauge->value = line->values[i].number +
		    (line->values[i].delta ? gauge->value : 0);
	return gauge;
}

static void
statsd_take(struct statsd *statsd)
{
	const struct statsd_line *line = &statsd->line;
	const struct source_sample sample = { line->name, line->tags,
		line->n_tags };
	const struct gauge *gauge = NULL;
	bool wanted = false;
	size_t i;

	for (i = 0; i < statsd->rules->n; i++) {
		struct source_rule *rule = &statsd->rules->items[i];

		if (!is_for(rule, line) ||
		    !source_rule_wants(rule, &sample, &statsd->to))
			continue;
		if (line->type == STATSD_GAUGE && gauge == NULL)
			gauge = gauge_set(statsd);
		wanted = true;
		rule_apply(statsd, rule, gauge);
	}
	if (!wanted)
		source_count(statsd->owner, "statsd", SOURCE_UNUSED);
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
			source_count(statsd->owner, "statsd", SOURCE_LIMIT);
			return;
		}
		if (statsd_parse(line, &statsd->line))
			statsd_take(statsd);
		else
			source_count(statsd->owner, "statsd", SOURCE_BAD);
	}
}

struct statsd *
statsd_new(const struct source_rules *rules, const struct source_owner *owner)
{
	struct statsd *statsd = mem_zalloc(sizeof(*statsd));

	statsd->rules = rules;
	statsd->owner = owner;
	statsd->used.older = statsd->used.newer = &statsd->used;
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
