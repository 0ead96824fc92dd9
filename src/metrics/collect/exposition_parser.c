/* Parser for the Prometheus and OpenMetrics text formats. It tracks one metric
 * family at a time, since both formats keep a family's lines together. */
#include "metrics/collect/exposition_parser.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

enum { NUMBER_MAX = 63 };

struct exposition_parser {
	struct str rest;
	struct str family; /* From the last TYPE line. */
	enum exposition_type type;
	struct str unit_family, unit; /* From the last UNIT line. */
	struct sample_label labels[EXPOSE_LABELS_MAX];
	struct buf values; /* Unescaped label values. */
};

/* The unparsed rest of a line. */
struct scan {
	const char *p, *end;
};

static bool
is_name_byte(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
	    c == '_' || c == ':' || c == '.';
}

static void
skip_blanks(struct scan *scan)
{
	while (scan->p < scan->end && (*scan->p == ' ' || *scan->p == '\t'))
		scan->p++;
}

/* Returns the text between quotes, or "" if it is malformed. Its escapes stay as they are. */
static struct str
scan_quoted_name(struct scan *scan)
{
	const char *from = ++scan->p;

	for (; scan->p < scan->end && *scan->p != '\0'; scan->p++) {
		if (*scan->p == '"')
			return str_from(from, (size_t)(scan->p++ - from));
		if (*scan->p == '\\' && scan->p + 1 < scan->end && scan->p[1] != '\0')
			scan->p++;
	}
	return STR("");
}

static struct str
scan_name(struct scan *scan)
{
	const char *from;

	skip_blanks(scan);
	from = scan->p;
	if (scan->p < scan->end && *scan->p == '"')
		return scan_quoted_name(scan);
	while (scan->p < scan->end && is_name_byte(*scan->p))
		scan->p++;
	return str_from(from, (size_t)(scan->p - from));
}

/* Returns the next whitespace-delimited token. */
static struct str
scan_token(struct scan *scan)
{
	const char *from;

	skip_blanks(scan);
	from = scan->p;
	while (scan->p < scan->end && *scan->p != ' ' && *scan->p != '\t')
		scan->p++;
	return str_from(from, (size_t)(scan->p - from));
}

static bool
scan_byte(struct scan *scan, char c)
{
	skip_blanks(scan);
	if (scan->p == scan->end || *scan->p != c)
		return false;
	scan->p++;
	return true;
}

/* -- TYPE and UNIT comments -- */

static enum exposition_type
parse_type(struct str token)
{
	if (str_eq_c(token, "counter"))
		return EXPOSE_COUNTER;
	if (str_eq_c(token, "gauge"))
		return EXPOSE_GAUGE;
	if (str_eq_c(token, "histogram"))
		return EXPOSE_HISTOGRAM;
	if (str_eq_c(token, "untyped") || str_eq_c(token, "unknown"))
		return EXPOSE_UNTYPED;
	return EXPOSE_OTHER;
}

static void
parse_comment(struct exposition_parser *parser, struct scan scan)
{
	struct str token = scan_token(&scan);

	if (str_eq_c(token, "UNIT")) {
		parser->unit_family = scan_name(&scan);
		parser->unit = scan_token(&scan);
	}
	if (!str_eq_c(token, "TYPE"))
		return;
	parser->family = scan_name(&scan);
	parser->type = parse_type(scan_token(&scan));
}

/* -- Samples -- */

/* Unescapes a quoted label value into parser->values. `*ret_from` is an offset,
 * because the buffer may move. */
static bool
scan_value(struct exposition_parser *parser, struct scan *scan, size_t *ret_from)
{
	struct buf *out = &parser->values;

	*ret_from = out->len;
	if (!scan_byte(scan, '"'))
		return false;
	for (; scan->p < scan->end && *scan->p != '"'; scan->p++) {
		char c = *scan->p;

		if (c == '\\') {
			if (++scan->p == scan->end)
				return false;
			c = *scan->p == 'n' ? '\n' : *scan->p;
		}
		if (c == '\0') /* NUL separates labels in series keys. */
			return false;
		buf_add_byte(out, c);
	}
	return scan_byte(scan, '"');
}

/* Reads what is between the braces. If `*metric` is empty, the metric's name may be among it. */
static bool
scan_labels(struct exposition_parser *parser, struct scan *scan, struct str *metric, size_t *ret_n)
{
	size_t from[EXPOSE_LABELS_MAX];
	size_t n = 0, i;

	buf_clear(&parser->values);
	for (bool is_first = true; !scan_byte(scan, '}'); is_first = false) {
		struct str name;

		if (n == EXPOSE_LABELS_MAX || (!is_first && !scan_byte(scan, ',')))
			return false;
		if (scan_byte(scan, '}')) /* Trailing comma. */
			break;
		name = scan_name(scan);
		if (name.len == 0)
			return false;
		if (!scan_byte(scan, '=')) {
			if (metric->len != 0 || name.p[-1] != '"')
				return false;
			*metric = name;
			continue;
		}
		if (!scan_value(parser, scan, &from[n]))
			return false;
		parser->labels[n].name = name;
		parser->labels[n].value.len = parser->values.len - from[n];
		n++;
	}
	for (i = 0; i < n; i++)
		parser->labels[i].value.p = parser->values.data == NULL ?
		    "" :
		    parser->values.data + from[i];
	*ret_n = n;
	return true;
}

/* Unlike Go's parser, this rejects hexadecimal numbers and underscores. */
bool
exposition_parse_number(struct str token, double *ret)
{
	char copy[NUMBER_MAX + 1];
	char *end;
	size_t i;

	if (token.len == 0 || token.len > NUMBER_MAX)
		return false;
	for (i = 0; i < token.len; i++)
		if (strchr("0123456789+-.eEinfINFatyTYA", token.p[i]) == NULL || token.p[i] == '\0')
			return false;
	memcpy(copy, token.p, token.len);
	copy[token.len] = '\0';
	*ret = strtod(copy, &end);
	return *end == '\0';
}

static const char *const suffixes[] = { "", "_total", "_bucket", "_count", "_sum", "_created" };

/* Returns true if the sample name belongs to the family. */
static bool
is_of_family(struct str name, struct str family)
{
	size_t i;

	if (family.len == 0 || !str_starts_with(name, family))
		return false;
	for (i = 0; i < ARRAY_LEN(suffixes); i++)
		if (str_eq_c(str_from(name.p + family.len, name.len - family.len), suffixes[i]))
			return true;
	return false;
}

/* Returns a timestamp in milliseconds, or 0 if the token is none. OpenMetrics has
 * seconds and Prometheus milliseconds, whose ranges do not overlap after 1973. */
static int64_t
parse_timestamp(struct str token)
{
	double time;

	if (!exposition_parse_number(token, &time) || !(time > 0 && time < 1e18))
		return 0;
	return llround(time < 1e11 ? time * 1000 : time);
}

static bool
parse_sample(struct exposition_parser *parser, struct scan scan, struct exposition_sample *ret)
{
	const char *from = scan.p;
	struct str name = scan_name(&scan);
	size_t n_labels = 0;

	if ((scan_byte(&scan, '{') && !scan_labels(parser, &scan, &name, &n_labels)) ||
	    name.len == 0)
		return false;
	ret->series = str_from(from, (size_t)(scan.p - from));
	if (!exposition_parse_number(scan_token(&scan), &ret->value))
		return false;
	/* An exemplar may follow, and is ignored. */
	ret->time_ms = parse_timestamp(scan_token(&scan));
	ret->sample = (struct metric_sample){ name, parser->labels, n_labels,
		is_of_family(name, parser->unit_family) ? parser->unit : STR("") };
	ret->family = name;
	ret->type = EXPOSE_UNTYPED;
	if (is_of_family(name, parser->family)) {
		ret->family = parser->family;
		ret->type = parser->type;
	}
	return true;
}

enum exposition_step
exposition_next(struct exposition_parser *parser, struct exposition_sample *ret)
{
	while (parser->rest.len != 0) {
		const char *from = parser->rest.p;
		const char *end = memchr(from, '\n', parser->rest.len);
		size_t len = end == NULL ? parser->rest.len : (size_t)(end - from);
		struct scan scan = { from, from + len };

		parser->rest.p += MIN(len + 1, parser->rest.len);
		parser->rest.len -= MIN(len + 1, parser->rest.len);
		if (len > EXPOSE_LINE_MAX)
			return EXPOSE_BAD;
		if (len != 0 && from[len - 1] == '\r')
			scan.end--;
		skip_blanks(&scan);
		if (scan.p == scan.end)
			continue;
		if (*scan.p == '#') {
			scan.p++;
			parse_comment(parser, scan);
			continue;
		}
		return parse_sample(parser, scan, ret) ? EXPOSE_SAMPLE : EXPOSE_BAD;
	}
	return EXPOSE_END;
}

struct value
exposition_labels(const struct metric_sample *sample, struct value_pair pairs[EXPOSE_LABELS_MAX])
{
	assert(sample->n_labels <= EXPOSE_LABELS_MAX);
	for (size_t i = 0; i < sample->n_labels; i++)
		pairs[i] = (struct value_pair){ value_string(sample->labels[i].name),
			value_string(sample->labels[i].value) };
	return value_object_from(pairs, sample->n_labels);
}

/* Returns true if the sample is cumulative, so its increase is meaningful. */
static bool
is_counter(const struct exposition_sample *s)
{
	switch (s->type) {
	case EXPOSE_UNTYPED:
	case EXPOSE_COUNTER:
		return true;
	case EXPOSE_HISTOGRAM:
	case EXPOSE_OTHER: /* A summary. */
		return str_ends_with(s->sample.name, STR("_count"));
	case EXPOSE_FULL_HISTOGRAM:
	case EXPOSE_GAUGE:
		break;
	}
	return false;
}

bool
rule_accepts_type(const struct mapping_rule *rule, const struct exposition_sample *s)
{
	if (rule->kind == METRIC_KIND_TIME || s->type == EXPOSE_FULL_HISTOGRAM)
		return rule->kind == METRIC_KIND_TIME && s->type == EXPOSE_FULL_HISTOGRAM;
	return rule->kind == METRIC_KIND_GAUGE || is_counter(s);
}

bool
rule_uses_increase(const struct mapping_rule *rule, const struct exposition_sample *s)
{
	return rule->kind == METRIC_KIND_COUNT || rule->counter || s->type == EXPOSE_COUNTER;
}

bool
exposition_is_complete(struct str text)
{
	while (text.len != 0 && (text.p[text.len - 1] == '\n' || text.p[text.len - 1] == '\r'))
		text.len--;
	return str_ends_with(text, STR("# EOF")) && (text.len == 5 || text.p[text.len - 6] == '\n');
}

struct exposition_parser *
exposition_new(struct str text)
{
	struct exposition_parser *parser = mem_zalloc(sizeof(*parser));

	parser->rest = text;
	return parser;
}

void
exposition_free(struct exposition_parser *parser)
{
	if (parser == NULL)
		return;
	buf_fini(&parser->values);
	mem_free(parser);
}
