/* --fail-if: a condition on what came of a policy, as a rule of Rego.
 *
 *	reversals > 5 or replica_hours > 1.2 * now
 *
 *	fails if { input.reversals > 5 }
 *	fails if { input.replica_hours > 1.2 * input.now.replica_hours }
 *
 * Nothing but numbers, figures and operators comes into the rule. */
#include <ctype.h>
#include <math.h>

#include "cli/backtest/replay.h"

/* What may be named. */
struct figures {
	const struct replay_figure *items;
	size_t n;
};

/* Takes a name, a number or another character off; empty at the end. */
static struct str
take_word(const char **at)
{
	const char *begin = *at, *end;

	while (*begin == ' ')
		begin++;
	end = begin;
	while (isalnum((unsigned char)*end) || *end == '_' || *end == '.')
		end++;
	if (end == begin && *end != '\0')
		end++;
	*at = end;
	return str_from(begin, (size_t)(end - begin));
}

static bool
is_joint(struct str word)
{
	return word.len == 0 || str_eq_c(word, "or") || str_eq_c(word, "and");
}

static const char *
figure_of(const struct figures *figures, struct str word)
{
	for (size_t i = 0; i < figures->n; i++)
		if (str_eq_c(word, figures->items[i].name))
			return figures->items[i].name;
	return NULL;
}

/* The figure of the comparison that begins here; NULL where it has none. */
static const char *
find_figure(const struct figures *figures, const char *at)
{
	const char *found = NULL;

	for (struct str word = take_word(&at); found == NULL && !is_joint(word);
	     word = take_word(&at))
		found = figure_of(figures, word);
	return found;
}

static enum err
unknown(const struct figures *figures, struct str word, struct diag *diag)
{
	struct buf names = { 0 };
	enum err e;

	for (size_t i = 0; i < figures->n; i++)
		buf_printf(&names, "%s, ", figures->items[i].name);
	e = err_set(diag, ERR_INVAL,
	    "--fail-if: there is no " STR_FMT ": %snow, and and or are known",
	    STR_ARG(word), buf_cstr(&names));
	buf_fini(&names);
	return e;
}

/* One comparison; ends before what joins it to the next. */
static enum err
write_comparison(const struct figures *figures, const char **at,
    struct buf *out, struct diag *diag)
{
	const char *figure = find_figure(figures, *at), *next = *at;
	bool compares = false;

	for (struct str word = take_word(&next); !is_joint(word);
	     word = take_word(&next)) {
		*at = next;
		compares |= strchr("<>=", word.p[0]) != NULL;
		if (figure_of(figures, word) != NULL)
			buf_printf(out, "input." STR_FMT, STR_ARG(word));
		else if (str_eq_c(word, "now") && figure != NULL)
			buf_printf(out, "input.now.%s", figure);
		else if (isdigit((unsigned char)word.p[0]) ||
		    strchr("<>=!+-*/()", word.p[0]) != NULL)
			buf_add_str(out, word);
		else
			return unknown(figures, word, diag);
		/* ">=" is one word to Rego. */
		if (strchr("<>=!", word.p[0]) == NULL || *next != '=')
			buf_add_byte(out, ' ');
	}
	if (figure == NULL || !compares)
		return err_set(diag, ERR_INVAL,
		    "--fail-if: a comparison such as 'reversals > 5' is due");
	return OK;
}

static enum err
write_rule(const struct figures *figures, const char *condition,
    struct buf *out, struct diag *diag)
{
	struct str word;
	enum err e;

	buf_add_c(out, "package replay\nfails if { ");
	do {
		e = write_comparison(figures, &condition, out, diag);
		word = take_word(&condition);
		buf_add_c(out,
		    str_eq_c(word, "or")      ? "}\nfails if { " :
			str_eq_c(word, "and") ? "; " :
						"}\n");
	} while (e == OK && word.len != 0);
	return e;
}

static struct value
input_of(struct arena *arena, const struct figures *figures)
{
	struct value would = value_object_from(NULL, 0), now = would;

	for (size_t i = 0; i < figures->n; i++) {
		const struct replay_figure *figure = &figures->items[i];
		struct value name = value_string_c(figure->name);

		would = value_object_with(arena, would, name,
		    value_number_from_double(arena, figure->would));
		now = value_object_with(arena, now, name,
		    value_number_from_double(arena, figure->was));
	}
	return value_object_with(arena, would, value_string_c("now"), now);
}

enum err
replay_holds(const char *condition, const struct replay_figure items[],
    size_t n, bool *ret, struct diag *diag)
{
	const struct figures figures = { items, n };
	const struct rego_options options = { 0 };
	struct rego_errors errors = { .arena = arena_new() };
	struct rego_eval eval = { .input = input_of(errors.arena, &figures) };
	struct rego_source source = { .file = "--fail-if", .version = REGO_V1 };
	struct rego_policy *policy = NULL;
	struct rego_query *query = NULL;
	struct value holds = VALUE_UNDEF;
	struct buf rule = { 0 };
	enum err e = write_rule(&figures, condition, &rule, diag);

	source.text = buf_str(&rule);
	if (e == OK) {
		e = rego_compile(&source, 1, &options, &policy, &errors);
		if (e == OK)
			e = rego_prepare(policy, STR("data.replay.fails"),
			    &options, &query, &errors);
		if (e == OK)
			e = rego_eval_value(query, &eval, errors.arena, &holds,
			    &errors);
		if (e != OK)
			e = err_set(diag, ERR_INVAL, "--fail-if: %s",
			    errors.list.n == 0 ? err_text(e) :
						 errors.list.items[0].text);
	}
	if (e == OK)
		*ret = value_defined(holds);
	rego_query_free(query);
	rego_policy_unref(policy);
	buf_fini(&rule);
	arena_free(errors.arena);
	return e;
}

enum err
replay_report_holds(const char *condition, const struct replay_report *report,
    bool *ret, struct diag *diag)
{
	const struct replay_figure figures[] = {
#define X(name, what) { #name, report->would.name, report->was.name },
		REPLAY_TOTALS(X)
#undef X
	};
	/* The last one is of circuits, which are not always replayed. */
	size_t n = ARRAY_LEN(figures) -
	    (isnan(report->would.circuits_opened) ? 1 : 0);

	return replay_holds(condition, figures, n, ret, diag);
}
