/* The reader of exposed metrics. It knows one family at a time, which is all
 * that both formats need: the lines of a family stand together. */
#include "metrics/collect/exposition_parser.h"

#include <math.h>
#include <stdlib.h>

enum { NUMBER_MAX = 63 };

struct expose {
	struct str rest;
	struct str family; /* of the last TYPE line */
	enum expose_type type;
	struct source_label labels[EXPOSE_LABELS_MAX];
	struct buf values; /* of labels, with escapes undone */
};

/* What is left of one line. */
struct scan {
	const char *p, *end;
};

static bool
is_name_byte(char c)
{
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
	    (c >= '0' && c <= '9') || c == '_' || c == ':' || c == '.';
}

static void
skip_blanks(struct scan *scan)
{
	while (scan->p < scan->end && (*scan->p == ' ' || *scan->p == '\t'))
		scan->p++;
}

static struct str
scan_name(struct scan *scan)
{
	const char *from = scan->p;

	while (scan->p < scan->end && is_name_byte(*scan->p))
		scan->p++;
	return str_from(from, (size_t)(scan->p - from));
}

/* What stands up to the next blank. */
static struct str
scan_word(struct scan *scan)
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

/* -- comments that say something ------------------------------------------ */

static enum expose_type
type_of(struct str word)
{
	if (str_eq_c(word, "counter"))
		return EXPOSE_COUNTER;
	if (str_eq_c(word, "gauge"))
		return EXPOSE_GAUGE;
	if (str_eq_c(word, "histogram"))
		return EXPOSE_HISTOGRAM;
	if (str_eq_c(word, "untyped") || str_eq_c(word, "unknown"))
		return EXPOSE_UNTYPED;
	return EXPOSE_OTHER;
}

static void
take_comment(struct expose *expose, struct scan scan)
{
	struct str word = scan_word(&scan);

	if (!str_eq_c(word, "TYPE"))
		return;
	expose->family = scan_word(&scan);
	expose->type = type_of(scan_word(&scan));
}

/* -- samples -------------------------------------------------------------- */

/* A quoted value, with its escapes undone, at the end of expose->values;
 * `ret->p` is an offset for now, since the buffer may move. */
static bool
scan_value(struct expose *expose, struct scan *scan, size_t *ret_from)
{
	struct buf *out = &expose->values;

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
		if (c == '\0') /* it stands between labels in keys */
			return false;
		buf_add_byte(out, c);
	}
	return scan_byte(scan, '"');
}

static bool
scan_labels(struct expose *expose, struct scan *scan, size_t *ret_n)
{
	size_t from[EXPOSE_LABELS_MAX];
	size_t n = 0, i;

	buf_clear(&expose->values);
	while (!scan_byte(scan, '}')) {
		if (n == EXPOSE_LABELS_MAX || (n != 0 && !scan_byte(scan, ',')))
			return false;
		if (n != 0 && scan_byte(scan, '}')) /* a last comma */
			break;
		skip_blanks(scan);
		expose->labels[n].name = scan_name(scan);
		if (expose->labels[n].name.len == 0 || !scan_byte(scan, '=') ||
		    !scan_value(expose, scan, &from[n]))
			return false;
		expose->labels[n].value.len = expose->values.len - from[n];
		n++;
	}
	for (i = 0; i < n; i++)
		expose->labels[i].value.p = expose->values.data == NULL ? "" :
		    expose->values.data + from[i];
	*ret_n = n;
	return true;
}

/* No hexadecimals and underscores, which Go reads as well. */
bool
expose_number(struct str word, double *ret)
{
	char copy[NUMBER_MAX + 1];
	char *end;
	size_t i;

	if (word.len == 0 || word.len > NUMBER_MAX)
		return false;
	for (i = 0; i < word.len; i++)
		if (strchr("0123456789+-.eEinfINFatyTYA", word.p[i]) == NULL ||
		    word.p[i] == '\0')
			return false;
	memcpy(copy, word.p, word.len);
	copy[word.len] = '\0';
	*ret = strtod(copy, &end);
	return *end == '\0';
}

static const char *const suffixes[] = { "", "_total", "_bucket", "_count",
	"_sum", "_created" };

/* Is it of the family that the last TYPE line named? */
static bool
is_of_family(struct str name, struct str family)
{
	size_t i;

	if (family.len == 0 || !str_starts_with(name, family))
		return false;
	for (i = 0; i < ARRAY_LEN(suffixes); i++)
		if (str_eq_c(str_from(name.p + family.len,
		    name.len - family.len), suffixes[i]))
			return true;
	return false;
}

static bool
take_sample(struct expose *expose, struct scan scan, struct expose_sample *ret)
{
	const char *from = scan.p;
	struct str name = scan_name(&scan);
	size_t n_labels = 0;

	if (name.len == 0 ||
	    (scan_byte(&scan, '{') && !scan_labels(expose, &scan, &n_labels)))
		return false;
	ret->series = str_from(from, (size_t)(scan.p - from));
	/* A time stamp and an exemplar may follow: neither is of use here. */
	if (!expose_number(scan_word(&scan), &ret->value))
		return false;
	ret->sample = (struct source_sample){ name, expose->labels, n_labels };
	ret->family = name;
	ret->type = EXPOSE_UNTYPED;
	if (is_of_family(name, expose->family)) {
		ret->family = expose->family;
		ret->type = expose->type;
	}
	return true;
}

enum expose_step
expose_next(struct expose *expose, struct expose_sample *ret)
{
	while (expose->rest.len != 0) {
		const char *from = expose->rest.p;
		const char *end = memchr(from, '\n', expose->rest.len);
		size_t len = end == NULL ? expose->rest.len :
		    (size_t)(end - from);
		struct scan scan = { from, from + len };

		expose->rest.p += MIN(len + 1, expose->rest.len);
		expose->rest.len -= MIN(len + 1, expose->rest.len);
		if (len > EXPOSE_LINE_MAX)
			return EXPOSE_BAD;
		if (len != 0 && from[len - 1] == '\r')
			scan.end--;
		skip_blanks(&scan);
		if (scan.p == scan.end)
			continue;
		if (*scan.p == '#') {
			scan.p++;
			take_comment(expose, scan);
			continue;
		}
		return take_sample(expose, scan, ret) ? EXPOSE_SAMPLE :
		    EXPOSE_BAD;
	}
	return EXPOSE_END;
}

/* May its value be counted from one time to the next? */
static bool
is_counter(const struct expose_sample *s)
{
	switch (s->type) {
	case EXPOSE_UNTYPED:
	case EXPOSE_COUNTER:
		return true;
	case EXPOSE_HISTOGRAM:
	case EXPOSE_OTHER: /* of a summary */
		return str_ends_with(s->sample.name, STR("_count"));
	case EXPOSE_TIMES:
	case EXPOSE_GAUGE:
		break;
	}
	return false;
}

bool
expose_suits(const struct source_rule *rule, const struct expose_sample *s)
{
	if (rule->kind == SOURCE_KIND_TIME || s->type == EXPOSE_TIMES)
		return rule->kind == SOURCE_KIND_TIME &&
		    s->type == EXPOSE_TIMES;
	return rule->kind == SOURCE_KIND_GAUGE || is_counter(s);
}

bool
expose_is_growth(const struct source_rule *rule, const struct expose_sample *s)
{
	return rule->kind == SOURCE_KIND_COUNT || rule->counter ||
	    s->type == EXPOSE_COUNTER;
}

bool
expose_is_whole(struct str text)
{
	while (text.len != 0 &&
	    (text.p[text.len - 1] == '\n' || text.p[text.len - 1] == '\r'))
		text.len--;
	return str_ends_with(text, STR("# EOF")) &&
	    (text.len == 5 || text.p[text.len - 6] == '\n');
}

struct expose *
expose_new(struct str text)
{
	struct expose *expose = mem_zalloc(sizeof(*expose));

	expose->rest = text;
	return expose;
}

void
expose_free(struct expose *expose)
{
	if (expose == NULL)
		return;
	buf_fini(&expose->values);
	mem_free(expose);
}
