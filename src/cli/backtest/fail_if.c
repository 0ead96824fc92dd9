/* Evaluates --fail-if conditions (quality gates for CI) by translating them to
 * Rego:
 *
 *	reversals > 5 or replica_hours > 1.2 * baseline
 *
 *	fails if { input.reversals > 5 }
 *	fails if { input.replica_hours > 1.2 * input.baseline.replica_hours }
 *
 * Only numbers, figure names and operators are copied into the rule, which
 * prevents code injection. */
#include <ctype.h>
#include <math.h>

#include "cli/backtest/replay.h"

/* The figures that a condition can name. */
struct figures {
	const struct replay_figure *items;
	size_t n;
};

/* Returns the next token: a name, a number or one other character. The token is
 * empty at the end of the text. */
static struct str
next_token(const char **at)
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
ends_comparison(struct str token)
{
	return token.len == 0 || str_eq_c(token, "or") || str_eq_c(token, "and");
}

static const char *
lookup_figure(const struct figures *figures, struct str token)
{
	for (size_t i = 0; i < figures->n; i++)
		if (str_eq_c(token, figures->items[i].name))
			return figures->items[i].name;
	return NULL;
}

/* Returns the first figure in the comparison that starts at `at`, or NULL. */
static const char *
find_figure(const struct figures *figures, const char *at)
{
	const char *found = NULL;

	for (struct str token = next_token(&at); found == NULL && !ends_comparison(token);
	    token = next_token(&at))
		found = lookup_figure(figures, token);
	return found;
}

static enum err
unknown_name_error(const struct figures *figures, struct str token, struct diag *diag)
{
	struct buf names = { 0 };
	enum err e;

	for (size_t i = 0; i < figures->n; i++)
		buf_printf(&names, "%s, ", figures->items[i].name);
	e = err_set(diag, ERR_INVAL,
	    "--fail-if: unknown name " STR_FMT "; expected one of %sbaseline", STR_ARG(token),
	    buf_cstr(&names));
	buf_fini(&names);
	return e;
}

/* Translates one comparison and stops before the next `and` or `or`. */
static enum err
write_comparison(const struct figures *figures, const char **at, struct buf *out, struct diag *diag)
{
	const char *figure = find_figure(figures, *at), *next = *at;
	bool compares = false;

	for (struct str token = next_token(&next); !ends_comparison(token);
	    token = next_token(&next)) {
		*at = next;
		compares |= strchr("<>=", token.p[0]) != NULL;
		if (lookup_figure(figures, token) != NULL)
			buf_printf(out, "input." STR_FMT, STR_ARG(token));
		else if (str_eq_c(token, "baseline") && figure != NULL)
			buf_printf(out, "input.baseline.%s", figure);
		else if (isdigit((unsigned char)token.p[0]) ||
		    strchr("<>=!+-*/()", token.p[0]) != NULL)
			buf_add_str(out, token);
		else
			return unknown_name_error(figures, token, diag);
		/* Keep two-character operators such as ">=" together. */
		if (strchr("<>=!", token.p[0]) == NULL || *next != '=')
			buf_add_byte(out, ' ');
	}
	if (figure == NULL || !compares)
		return err_set(diag, ERR_INVAL,
		    "--fail-if: expected a comparison such as 'reversals > 5'");
	return OK;
}

static enum err
write_rule(const struct figures *figures, const char *condition, struct buf *out, struct diag *diag)
{
	struct str token;
	enum err e;

	buf_add_c(out, "package replay\nfails if { ");
	do {
		e = write_comparison(figures, &condition, out, diag);
		token = next_token(&condition);
		buf_add_c(out,
		    str_eq_c(token, "or")      ? "}\nfails if { " :
			str_eq_c(token, "and") ? "; " :
						 "}\n");
	} while (e == OK && token.len != 0);
	return e;
}

static struct value
build_input(struct arena *arena, const struct figures *figures)
{
	struct value candidate = value_object_from(NULL, 0), baseline = candidate;

	for (size_t i = 0; i < figures->n; i++) {
		const struct replay_figure *figure = &figures->items[i];
		struct value name = value_string_c(figure->name);

		candidate = value_object_with(arena, candidate, name,
		    value_number_from_double(arena, figure->candidate));
		baseline = value_object_with(arena, baseline, name,
		    value_number_from_double(arena, figure->baseline));
	}
	return value_object_with(arena, candidate, value_string_c("baseline"), baseline);
}

enum err
fail_if_evaluate(const char *condition, const struct replay_figure items[], size_t n, bool *ret,
    struct diag *diag)
{
	const struct figures figures = { items, n };
	const struct rego_options options = { 0 };
	struct rego_errors errors = { .arena = arena_new() };
	struct rego_eval eval = { .input = build_input(errors.arena, &figures) };
	struct rego_source source = { .file = "--fail-if", .version = REGO_V1 };
	struct rego_policy *policy = NULL;
	struct rego_query *query = NULL;
	struct value result = VALUE_UNDEF;
	struct buf rule = { 0 };
	enum err e = write_rule(&figures, condition, &rule, diag);

	source.text = buf_str(&rule);
	if (e == OK) {
		e = rego_compile(&source, 1, &options, &policy, &errors);
		if (e == OK)
			e = rego_prepare(policy, STR("data.replay.fails"), &options, &query,
			    &errors);
		if (e == OK)
			e = rego_eval_value(query, &eval, errors.arena, &result, &errors);
		if (e != OK)
			e = err_set(diag, ERR_INVAL, "--fail-if: %s",
			    errors.list.n == 0 ? err_text(e) : errors.list.items[0].text);
	}
	if (e == OK)
		*ret = value_defined(result);
	rego_query_free(query);
	rego_policy_unref(policy);
	buf_fini(&rule);
	arena_free(errors.arena);
	return e;
}

enum err
fail_if_evaluate_report(const char *condition, const struct replay_report *report, bool *ret,
    struct diag *diag)
{
	const struct replay_figure figures[] = {
#define X(name, help) { #name, report->candidate.name, report->baseline.name },
		REPLAY_TOTALS(X)
#undef X
	};
	/* The last figure counts circuit openings and is available only if
	 * circuits were replayed. */
	size_t n = ARRAY_LEN(figures) - (isnan(report->candidate.circuits_opened) ? 1 : 0);

	return fail_if_evaluate(condition, figures, n, ret, diag);
}
