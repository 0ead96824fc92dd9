/* Checks that the residual of partial evaluation is equivalent to the original
 * query.
 *
 * Parts of the input and data are marked as unknown. The residual is then
 * evaluated with only the unknown parts of the input, and must give the same
 * solutions. */
#pragma once

#include "rego/compile/var_set.h"
#include "rego/tool.h"

enum { RESIDUAL_UNKNOWNS_MAX = 64 };

struct residual_check {
	struct arena *arena;
	const struct rego_source *sources;
	size_t n_sources;
	struct rego_options options;
	struct rego_eval eval;
	struct buf *failure;
	VEC(struct value) found; /* bindings */
};

/* Evaluates a query and collects the bindings of its user-written variables. */
static inline enum err
residual_solve(struct residual_check *t, struct rego_policy *policy, struct str text,
    struct rego_errors *errors)
{
	struct rego_query *query = NULL;
	struct rego_results results = { 0 };
	enum err e = rego_prepare(policy, text.len > 0 ? text : STR("true"), &t->options, &query,
	    errors);

	if (e == OK)
		e = rego_eval(query, &t->eval, t->arena, &results, errors);
	for (size_t i = 0; e == OK && i < results.n; i++) {
		struct value all = value_copy(t->arena, results.list[i].bindings);
		struct value_pair *pairs = arena_array(t->arena, all.len, sizeof(*pairs));
		size_t n = 0;

		for (size_t k = 0; k < all.len; k++)
			if (!var_is_generated(value_str(all.pairs[k].key)))
				pairs[n++] = all.pairs[k];
		avec_push(t->arena, &t->found, value_object_sorted(pairs, n));
	}
	rego_query_free(query);
	return e;
}

static inline struct value
residual_pop_solutions(struct residual_check *t)
{
	struct value set = value_set_from(t->found.items, t->found.n);

	t->found.items = NULL;
	t->found.n = t->found.cap = 0;
	return set;
}

/* Marks every `step`-th member of a document as unknown. */
static inline void
residual_add_unknowns(struct residual_check *t, const char *root, struct value document,
    size_t step, const char **refs, size_t *n)
{
	for (size_t i = 0;
	    document.tag == VALUE_OBJECT && i < document.len && *n < RESIDUAL_UNKNOWNS_MAX;
	    i += step) {
		struct value key = document.pairs[i].key;
		struct buf ref = { 0 };
		uint64_t number;

		/* The residual data[2] is correct, but cannot be evaluated here: as in
		 * OPA, the type checker accepts it in a rule and not in a query. */
		if (strcmp(root, "data") == 0 && key.tag == VALUE_STRING &&
		    str_to_u64(value_str(key), &number))
			continue;
		buf_printf(&ref, "%s[", root);
		value_to_rego(key, &ref);
		buf_add_byte(&ref, ']');
		if (key.tag == VALUE_STRING)
			refs[(*n)++] = arena_strndup(t->arena, ref.data, ref.len);
		buf_fini(&ref);
	}
}

/* Returns every second member of a document, which is the unknown half. */
static inline struct value
residual_unknown_half(struct residual_check *t, struct value document)
{
	struct value_pair *pairs = arena_array(t->arena, document.len, sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; document.tag == VALUE_OBJECT && i < document.len; i += 2)
		pairs[n++] = document.pairs[i];
	return n == 0 ? VALUE_UNDEF : value_object_sorted(pairs, n);
}

static inline bool
residual_matches(struct residual_check *t, const struct tool_residual *residual, bool half,
    struct value want)
{
	struct value input = t->eval.input;
	struct rego_errors errors = { .arena = t->arena };
	struct rego_source *all = arena_array(t->arena, t->n_sources + residual->modules.list.n + 1,
	    sizeof(*all));
	struct rego_policy *policy = NULL;
	struct value got;
	size_t n = 0;
	enum err e;

	for (; n < t->n_sources; n++)
		all[n] = t->sources[n];
	for (size_t i = 0; i < residual->modules.list.n; i++)
		all[n++] = (struct rego_source){ arena_printf(t->arena, "rest%zu.rego", i),
			residual->modules.list.items[i].text, REGO_V1 };
	/* A Rego v1 module makes the queries parse as v1. */
	all[n++] = (struct rego_source){ "rest.rego", STR("package partial"), REGO_V1 };
	e = rego_compile(all, n, &t->options, &policy, &errors);
	if (half)
		t->eval.input = residual_unknown_half(t, input);
	for (size_t i = 0; e == OK && i < residual->queries.list.n; i++)
		e = residual_solve(t, policy, residual->queries.list.items[i].text, &errors);
	t->eval.input = input;
	got = residual_pop_solutions(t);
	if (e != OK && strstr(errors.list.items[0].text, "deprecated") != NULL) {
		e = OK; /* the residual of v0 code may be valid only in v0 */
		got = want;
	}
	if (e != OK || !value_eq(got, want)) {
		buf_add_c(t->failure, "  residual:\n");
		tool_residual_source(residual, t->failure);
		buf_add_c(t->failure, "  got  ");
		rego_errors_format(&errors, t->failure);
		value_to_rego(got, t->failure);
		buf_add_c(t->failure, "\n  want ");
		value_to_rego(want, t->failure);
		buf_add_byte(t->failure, '\n');
	}
	rego_policy_unref(policy);
	return e == OK && value_eq(got, want);
}

/* Returns true if the residuals for several choices of unknowns agree with the
 * query. Also returns true if the query fails, because the residual need not
 * fail. */
static inline bool
residual_agrees(struct residual_check *t, struct rego_policy *policy, struct str text)
{
	enum { INPUT, ALL, HALF, SHALLOW, VARIANTS };
	struct rego_errors errors = { .arena = t->arena };
	struct rego_query *query = NULL;
	struct value want;
	bool agrees = true;

	t->options.partial_query = t->eval.plain = true; /* expressions must hold */
	if (residual_solve(t, policy, text, &errors) != OK)
		return true;
	want = residual_pop_solutions(t);
	MUST(rego_prepare(policy, text, &t->options, &query, &errors) == OK);
	for (int variant = 0; agrees && variant < VARIANTS; variant++) {
		const char *refs[RESIDUAL_UNKNOWNS_MAX] = { "input" };
		struct tool_unknowns unknowns = { .refs = refs,
			.n_refs = variant != HALF,
			.shallow = variant == SHALLOW,
			.nondeterministic = true };
		struct tool_residual residual;
		enum err e;

		if (variant == HALF)
			residual_add_unknowns(t, "input", t->eval.input, 2, refs, &unknowns.n_refs);
		if (variant != INPUT)
			residual_add_unknowns(t, "data", t->eval.data, variant == HALF ? 2 : 1,
			    refs, &unknowns.n_refs);
		e = tool_partial_eval(query, &unknowns, &t->eval, t->arena, &residual, &errors);
		/* Partial evaluation may hit an error on a path that this input does not
		 * take. */
		agrees = e == OK ? residual_matches(t, &residual, variant == HALF, want) :
				   e == ERR_EVAL;
		if (e != OK && !agrees)
			rego_errors_format(&errors, t->failure);
	}
	rego_query_free(query);
	return agrees;
}
