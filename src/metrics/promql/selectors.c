/* A scanner for the series selectors of PromQL, and the query for the time of their samples. */
#include "metrics/promql/selectors.h"

#include <ctype.h>

#include "base/clock.h"

enum { ENDED_STEPS = 12 }; /* Per range. That is three for each of its usual four scrapes. */

/* Scanning */

/* Returns the index after the next `close` that is outside of a string. */
static size_t
skip_to(struct str query, size_t i, char close)
{
	char quote = strchr("\"'`", close) != NULL ? close : '\0';

	while (++i < query.len) {
		char c = query.p[i];

		if (c == close && (quote == '\0' || quote == close))
			return i + 1;
		if (c == '\\' && quote != '`')
			i++;
		else if (c == quote)
			quote = '\0';
		else if (quote == '\0' && close != '\n' && strchr("\"'`", c) != NULL)
			quote = c;
	}
	return query.len;
}

/* `words` has a space before and after each word. PromQL's keywords ignore case. */
static bool
is_one_of(struct arena *arena, struct str word, const char *words)
{
	char *padded = arena_printf(arena, " " STR_FMT " ", STR_ARG(word));

	for (char *c = padded; *c != '\0'; c++)
		*c = (char)tolower((unsigned char)*c);
	return strstr(words, padded) != NULL;
}

static void
add_selector(struct promql_selectors *all, struct promql_selector found)
{
	struct promql_selector *s = all->items;

	while (s < all->items + all->n &&
	    !(all->per_metric ? str_eq(s->name, found.name) : str_eq(s->text, found.text)))
		s++;
	if (s == all->items + PROMQL_SELECTORS_MAX)
		return;
	if (s == all->items + all->n)
		all->items[all->n++] = found;
	if (found.text.len < s->text.len)
		s->text = found.text;
	s->range_s = MAX(s->range_s, found.range_s);
	s->offset_s = MIN(s->offset_s, found.offset_s);
}

static bool
is_word_char(char c)
{
	return isalnum((unsigned char)c) || c == '_' || c == ':';
}

/* Returns the word at `*i`, which may be empty, and skips it and the spaces around it. */
static struct str
next_word(struct str query, size_t *i)
{
	struct str word;

	while (*i < query.len && isspace((unsigned char)query.p[*i]))
		++*i;
	word = str_from(query.p + *i, 0);
	for (; *i < query.len && is_word_char(query.p[*i]); ++*i)
		word.len++;
	while (*i < query.len && isspace((unsigned char)query.p[*i]))
		++*i;
	return word;
}

/* Returns the seconds of a duration, or 0 for other text, such as a subquery's 5m:1m. */
static int64_t
parse_duration(struct str word)
{
	int64_t s;

	return clock_parse_duration_in(word, "s", &s) ? s : 0;
}

/* Reads the range and the offset that may follow a selector at `i`. */
static void
read_modifiers(struct arena *arena, struct str query, size_t i, struct promql_selector *s)
{
	struct str word = next_word(query, &i);

	if (word.len == 0 && i < query.len && query.p[i] == '[') {
		size_t inside = i + 1;

		s->range_s = parse_duration(next_word(query, &inside));
		i = skip_to(query, i, ']');
		word = next_word(query, &i);
	}
	if (is_one_of(arena, word, " offset "))
		s->offset_s = parse_duration(next_word(query, &i));
}

/* Reads the word or the matchers at `from`, and returns the index after them. */
static size_t
read_word(struct arena *arena, struct str query, size_t from, struct promql_selectors *all)
{
	size_t i = from;
	struct str word = next_word(query, &i);
	struct promql_selector found = { .name = word };

	if (i < query.len && query.p[i] == '(')
		return is_one_of(arena, word, " by without on ignoring group_left group_right ") ?
		    skip_to(query, i, ')') :
		    i;
	if (isdigit((unsigned char)query.p[from]) ||
	    is_one_of(arena, word,
		" and or unless atan2 bool offset group_left group_right inf nan sum min max avg "
		"group stddev stdvar count count_values bottomk topk quantile limitk limit_ratio "))
		return i;
	i = i < query.len && query.p[i] == '{' ? skip_to(query, i, '}') : from + word.len;
	found.text = str_from(query.p + from, i - from);
	read_modifiers(arena, query, i, &found);
	add_selector(all, found);
	return i;
}

void
promql_selectors_find(struct arena *arena, struct str query, bool per_metric,
    struct promql_selectors *ret)
{
	static const char opening[] = "\"'`[#", closing[] = "\"'`]\n";

	*ret = (struct promql_selectors){ .per_metric = per_metric };
	for (size_t i = 0; i < query.len;) {
		const char *open = memchr(opening, query.p[i], strlen(opening));

		ret->has_range |= query.p[i] == '[';
		if (open != NULL)
			i = skip_to(query, i, closing[open - opening]);
		else if (is_word_char(query.p[i]) || query.p[i] == '{')
			i = read_word(arena, query, i, ret);
		else
			i++;
	}
}

/* The time of the samples */

static const char *
offset_text(struct arena *arena, const struct promql_selector *s)
{
	return s->offset_s == 0 ? "" : arena_printf(arena, " offset %llds", (long long)s->offset_s);
}

/* Returns the query for the time of each series' newest sample. An offset is no delay.
 * VictoriaMetrics also has a timestamp for a series that has ended, but no value. */
static const char *
series_times(struct arena *arena, const struct promql_selector *s)
{
	return arena_printf(arena, "(timestamp(" STR_FMT "%s) and " STR_FMT "%s) + %lld",
	    STR_ARG(s->text), offset_text(arena, s), STR_ARG(s->text), offset_text(arena, s),
	    (long long)s->offset_s);
}

/* Scrapes are spread over their interval, and rate() extrapolates that far. The samples are
 * therefore complete up to the newest one, unless over a tenth of the series trail it by more.
 * The interval is the part of the range that has arrived, divided by the samples in it.
 *
 * A series with its own timestamps outlasts a failing scrape. It is lost rather than late, and
 * waiting for it would hide the load that the other sources take over. */
static const char *
complete_time(struct arena *arena, const struct promql_selector *s, const char *newest)
{
	const char *trailing = arena_printf(arena,
	    "quantile(0.1, (%s) unless on(job,instance) up%s == 0)", series_times(arena, s),
	    offset_text(arena, s));
	const char *interval = arena_printf(arena,
	    "(%s - time() + %lld) / max(count_over_time(" STR_FMT "[%llds]%s))", newest,
	    (long long)s->range_s, STR_ARG(s->text), (long long)s->range_s, offset_text(arena, s));

	return arena_printf(arena, "(%s <= %s + %s) or %s", newest, trailing, interval, trailing);
}

/* After the last successful scrape, rate() fades out over its range, like a falling load. */
static const char *
ended_time(struct arena *arena, const struct promql_selector *s, const char *newest)
{
	return arena_printf(arena, "max_over_time(%s[%llds:%llds])", newest, (long long)s->range_s,
	    (long long)MAX(s->range_s / ENDED_STEPS, 1));
}

/* Returns the union of `all` and one more series, whose label `kind` is the selector's index. */
static const char *
with_series(struct arena *arena, const char *all, const char *kind, size_t index, const char *query)
{
	return arena_printf(arena, "%s%slabel_replace(%s, '%s', '%zu', '', '')", all,
	    all[0] == '\0' ? "" : " or ", query, kind, index);
}

const char *
promql_sample_time_query(struct arena *arena, const struct promql_selectors *all,
    bool includes_ended)
{
	const char *query = "";

	for (size_t i = 0; i < all->n; i++) {
		const struct promql_selector *s = &all->items[i];
		const char *newest = arena_printf(arena, "max(%s)", series_times(arena, s));

		if (s->range_s == 0) {
			query = with_series(arena, query, "gauge", i, newest);
			continue;
		}
		query = with_series(arena, query, "complete", i, complete_time(arena, s, newest));
		if (includes_ended)
			newest = arena_printf(arena, "%s or %s", newest,
			    ended_time(arena, s, newest));
		query = with_series(arena, query, "newest", i, newest);
	}
	return all->n == 0 ? NULL : query;
}
