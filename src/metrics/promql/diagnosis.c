/* Tells a dead exporter from a wrong name. An instance that is down counts only if it has
 * exported the series, because the unused ports of a pool are always down. */
#include "metrics/promql/diagnosis.h"

#include <ctype.h>

#include "metrics/promql/promql.h"

#define DOWN "up == 0 and on (job, instance) last_over_time("

/* For one selector, the first step with a result decides. */
static const struct step {
	const char *before, *after; /* the query around the selector */
	const char *finding; /* between the selector and the instances; NULL if all is well */
} steps[] = {
	{ "count(", ")", NULL },
	{ DOWN, "[5m])", "is missing because its exporter is down:" },
	{ DOWN, "[1d])", "is missing because its exporter is down:" },
	{ "count by (job, instance) (last_over_time(", "[1d]))", "no longer arrives from" },
	{ "up == 0 unless on (job) up == 1 unless on () ", "",
	    "matches no series of the last day; jobs that are entirely down:" },
};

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

/* In a ratio, the narrower selector, such as that of the errors, may rightly be empty. */
static void
add_selector(struct promql_diagnosis *d, struct str name, struct str text)
{
	size_t i = 0;

	while (i < d->n_selectors && !str_eq(d->selectors[i].name, name))
		i++;
	if (i == DIAGNOSIS_SELECTORS_MAX)
		return;
	if (i == d->n_selectors || text.len < d->selectors[i].text.len)
		d->selectors[i] = (struct promql_selector){ name, text };
	d->n_selectors = MAX(d->n_selectors, i + 1);
}

static bool
is_word_char(char c)
{
	return isalnum((unsigned char)c) || c == '_' || c == ':';
}

/* Reads the word or the matchers at `from`, and returns the index after them. */
static size_t
read_word(struct promql_diagnosis *d, struct str query, size_t from)
{
	struct str word;
	size_t i = from;

	while (i < query.len && is_word_char(query.p[i]))
		i++;
	word = str_from(query.p + from, i - from);
	while (i < query.len && isspace((unsigned char)query.p[i]))
		i++;
	if (i < query.len && query.p[i] == '(')
		return is_one_of(d->arena, word,
			   " by without on ignoring group_left group_right ") ?
		    skip_to(query, i, ')') :
		    i;
	if (isdigit((unsigned char)query.p[from]) ||
	    is_one_of(d->arena, word,
		" and or unless atan2 bool offset group_left group_right inf nan sum min max avg "
		"group stddev stdvar count count_values bottomk topk quantile limitk limit_ratio "))
		return i;
	i = i < query.len && query.p[i] == '{' ? skip_to(query, i, '}') : from + word.len;
	add_selector(d, word, str_from(query.p + from, i - from));
	return i;
}

struct promql_diagnosis *
promql_diagnosis_new(struct arena *arena, struct str query)
{
	static const char opening[] = "\"'`[#", closing[] = "\"'`]\n";
	struct promql_diagnosis *d = arena_zalloc(arena, sizeof(*d));

	d->arena = arena;
	for (size_t i = 0; i < query.len;) {
		const char *open = memchr(opening, query.p[i], strlen(opening));

		if (open != NULL)
			i = skip_to(query, i, closing[open - opening]);
		else if (is_word_char(query.p[i]) || query.p[i] == '{')
			i = read_word(d, query, i);
		else
			i++;
	}
	return d;
}

const char *
promql_diagnosis_query(const struct promql_diagnosis *d)
{
	if (d->finding != NULL || d->selector == d->n_selectors)
		return NULL;
	return arena_printf(d->arena, "topk(%d, %s" STR_FMT "%s)", PROMQL_INSTANCES_MAX + 1,
	    steps[d->step].before, STR_ARG(d->selectors[d->selector].text), steps[d->step].after);
}

void
promql_diagnosis_read(struct promql_diagnosis *d, struct str body)
{
	const char *instances = promql_read_instances(d->arena, body);
	struct str selector = d->selectors[d->selector].text;

	if (instances == NULL)
		d->selector = d->n_selectors;
	else if (instances[0] != '\0' && steps[d->step].finding == NULL)
		d->selector++;
	else if (instances[0] != '\0')
		d->finding = arena_printf(d->arena, STR_FMT " %s %s", STR_ARG(selector),
		    steps[d->step].finding, instances);
	else if (++d->step == ARRAY_LEN(steps))
		d->finding = arena_printf(d->arena, STR_FMT " matches no series of the last day",
		    STR_ARG(selector));
}
