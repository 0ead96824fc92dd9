/* Parses and formats the selector of a request duration histogram. */
#include "api/row/request_histogram.h"

#include <ctype.h>

#include "base/clock.h"

#define DEFAULT_RANGE "1m"

static bool
cut_suffix(struct str *text, struct str suffix)
{
	if (!str_ends_with(*text, suffix))
		return false;
	text->len -= suffix.len;
	return true;
}

static struct str
take_bytes(struct str *text, size_t n)
{
	struct str taken = str_from(text->p, n);

	*text = str_from(text->p + n, text->len - n);
	return taken;
}

/* Removes leading spaces, and then `token` if the text starts with it. */
static bool
take_token(struct str *text, struct str token)
{
	while (text->len != 0 && isspace((unsigned char)text->p[0]))
		take_bytes(text, 1);
	if (!str_starts_with(*text, token))
		return false;
	take_bytes(text, token.len);
	return true;
}

/* Removes and returns a name, which may be in quotes. The result is empty if there is none. */
static struct str
take_name(struct str *text)
{
	bool is_quoted = take_token(text, STR("\""));
	struct str name;
	size_t n = 0;

	while (n < text->len &&
	    (isalnum((unsigned char)text->p[n]) || memchr("_:.", text->p[n], 3) != NULL))
		n++;
	name = take_bytes(text, n);
	return is_quoted && !take_token(text, STR("\"")) ? STR("") : name;
}

/* Removes everything up to and including the next comma that is outside of a string. */
static void
skip_matcher(struct str *text)
{
	char quote = '\0';

	while (text->len != 0) {
		char c = take_bytes(text, 1).p[0];

		if (c == ',' && quote == '\0')
			return;
		if (c == '\\' && quote != '`' && text->len != 0)
			take_bytes(text, 1);
		else if (c == quote)
			quote = '\0';
		else if (quote == '\0' && strchr("\"'`", c) != NULL)
			quote = c;
	}
}

static bool
parse_series(struct str text, struct request_histogram *h)
{
	h->name = take_name(&text);
	if (text.len != 0 && !(take_token(&text, STR("{")) && cut_suffix(&text, STR("}"))))
		return false;
	if (h->name.len == 0) {
		take_token(&text, STR("__name__="));
		h->name = take_name(&text);
		if (!take_token(&text, STR(",")) && text.len != 0)
			return false;
	}
	h->matchers = text;
	h->whole_name = h->name;
	if (!cut_suffix(&h->name, STR("_bucket")))
		cut_suffix(&h->name, STR("_count"));
	return h->name.len != 0;
}

static bool
parse(struct str text, struct request_histogram *h)
{
	*h = (struct request_histogram){ .range = STR(DEFAULT_RANGE) };
	if (cut_suffix(&text, STR("]"))) {
		const char *bracket = memrchr(text.p, '[', text.len);

		if (bracket == NULL)
			return false;
		h->range = str_from(bracket + 1, (size_t)(text.p + text.len - bracket) - 1);
		text.len = (size_t)(bracket - text.p);
	}
	return parse_series(text, h) && clock_parse_duration_in(h->range, "s", &h->range_s) &&
	    h->range_s > 0;
}

enum err
request_histogram_parse(struct str selector, struct request_histogram *ret, struct diag *diag)
{
	if (selector.len != 0 && selector.len <= REQUEST_HISTOGRAM_MAX && parse(selector, ret))
		return OK;
	return err_set(diag, ERR_INVAL,
	    "expected a selector of up to %d bytes, such as "
	    "http_request_duration_seconds{job=\"checkout\"}, with an optional range such as [2m]",
	    REQUEST_HISTOGRAM_MAX);
}

bool
request_histogram_is_dotted(const struct request_histogram *h)
{
	return str_find(h->name, STR("."), 0) >= 0;
}

/* `more` comes first, because PromQL allows a trailing comma but no leading one. */
const char *
request_histogram_series(struct arena *arena, const struct request_histogram *h, const char *suffix,
    const char *more)
{
	return arena_printf(arena,
	    request_histogram_is_dotted(h) ? "{\"" STR_FMT "%s\",%s" STR_FMT "}" :
					     STR_FMT "%s{%s" STR_FMT "}",
	    STR_ARG(h->name), suffix, more, STR_ARG(h->matchers));
}

const char *
request_histogram_format(struct arena *arena, const struct request_histogram *h, const char *more)
{
	const char *series = request_histogram_series(arena, h, "", more);

	if (str_eq_c(h->range, DEFAULT_RANGE))
		return series;
	return arena_printf(arena, "%s[" STR_FMT "]", series, STR_ARG(h->range));
}

struct str
request_histogram_counter_matchers(struct arena *arena, const struct request_histogram *h)
{
	const struct exporter *exporter = exporter_find(h->name);
	struct buf kept = { 0 };

	for (struct str rest = h->matchers; rest.len != 0;) {
		const char *start = rest.p;
		bool is_phase = exporter_is_phase_label(exporter, take_name(&rest));

		skip_matcher(&rest);
		if (!is_phase)
			buf_add_str(&kept, str_from(start, (size_t)(rest.p - start)));
	}
	return buf_move(arena, &kept);
}

struct dialect
request_histogram_dialect(struct arena *arena, const struct request_histogram *h,
    struct value stated)
{
	struct dialect dialect = dialect_get(arena, h->name, stated);

	for (struct str rest = h->matchers; rest.len != 0; skip_matcher(&rest)) {
		struct str label = take_name(&rest);

		if (take_token(&rest, STR("=")))
			dialect_select(&dialect, label);
	}
	return dialect;
}
