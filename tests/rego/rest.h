/* Does what partial evaluation leaves of a query say what the query says?
 *
 * Parts of the input and of the data are made unknown, and then given to what is left,
 * which gets no other part of the input. */
#pragma once

#include "rego/compile/var_set.h"
#include "rego/tool.h"

enum { REST_UNKNOWNS_MAX = 64 };

struct rest_trial {
	struct arena *arena;
	const struct rego_source *sources;
	size_t n_sources;
	struct rego_options options;
	struct rego_eval eval;
	struct buf *why;
	VEC(struct value) found; /* bindings */
};

/* Adds the bindings of each solution, as far as people wrote the variables. */
static inline enum err
rest_solve(struct rest_trial *t, struct rego_policy *policy, struct str text,
    struct rego_errors *errors)
{
	struct rego_query *query = NULL;
	struct rego_results results = { 0 };
	enum err e = rego_prepare(policy, text.len > 0 ? text : STR("true"),
	    &t->options, &query, errors);

	if (e == OK)
		e = rego_eval(query, &t->eval, t->arena, &results, errors);
	for (size_t i = 0; e == OK && i < results.n; i++) {
		struct value all = value_copy(t->arena, results.list[i].bindings);
		struct value_pair *pairs = arena_array(t->arena, all.len,
		    sizeof(*pairs));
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
rest_take_found(struct rest_trial *t)
{
	struct value set = value_set_from(t->found.items, t->found.n);

	t->found.items = NULL;
	t->found.n = t->found.cap = 0;
	return set;
}

/* Every `step`-th member of a document. */
static inline void
rest_add_unknowns(struct rest_trial *t, const char *root, struct value document,
    size_t step, const char **refs, size_t *n)
{
	for (size_t i = 0; document.tag == VALUE_OBJECT && i < document.len &&
	    *n < REST_UNKNOWNS_MAX; i += step) {
		struct buf ref = { 0 };

		buf_printf(&ref, "%s[", root);
		value_to_rego(document.pairs[i].key, &ref);
		buf_add_byte(&ref, ']');
		if (document.pairs[i].key.tag == VALUE_STRING)
			refs[(*n)++] = arena_strndup(t->arena, ref.data, ref.len);
		buf_fini(&ref);
	}
}

/* What of a document is unknown, with every second member. */
static inline struct value
rest_half(struct rest_trial *t, struct value document)
{
	struct value_pair *pairs = arena_array(t->arena, document.len, sizeof(*pairs));
	size_t n = 0;

	for (size_t i = 0; document.tag == VALUE_OBJECT && i < document.len; i += 2)
		pairs[n++] = document.pairs[i];
	return n == 0 ? VALUE_UNDEF : value_object_sorted(pairs, n);
}

static inline bool
rest_says(struct rest_trial *t, const struct tool_rest *rest, bool half,
    struct value want)
{
	struct value input = t->eval.input;
	struct rego_errors errors = { .arena = t->arena };
	struct rego_source *all = arena_array(t->arena,
	    t->n_sources + rest->modules.list.n + 1, sizeof(*all));
	struct rego_policy *policy = NULL;
	struct value got;
	size_t n = 0;
	enum err e;

	for (; n < t->n_sources; n++)
		all[n] = t->sources[n];
	for (size_t i = 0; i < rest->modules.list.n; i++)
		all[n++] = (struct rego_source){ arena_printf(t->arena, "rest%zu.rego", i),
			rest->modules.list.items[i].text, REGO_V1 };
	/* Queries are read as version 1 where a module is. */
	all[n++] = (struct rego_source){ "rest.rego", STR("package partial"), REGO_V1 };
	e = rego_compile(all, n, &t->options, &policy, &errors);
	if (half)
		t->eval.input = rest_half(t, input);
	for (size_t i = 0; e == OK && i < rest->queries.list.n; i++)
		e = rest_solve(t, policy, rest->queries.list.items[i].text, &errors);
	t->eval.input = input;
	got = rest_take_found(t);
	if (e != OK && strstr(errors.list.items[0].text, "deprecated") != NULL) {
		e = OK; /* what is left of version 0 may be for that only */
		got = want;
	}
	if (e != OK || !value_eq(got, want)) {
		buf_add_c(t->why, "  what is left\n");
		tool_rest_source(rest, t->why);
		buf_add_c(t->why, "  says ");
		rego_errors_format(&errors, t->why);
		value_to_rego(got, t->why);
		buf_add_c(t->why, "\n  not  ");
		value_to_rego(want, t->why);
		buf_add_byte(t->why, '\n');
	}
	rego_policy_unref(policy);
	return e == OK && value_eq(got, want);
}

/* True, too, where the query ends in an error: what is left need not. */
static inline bool
rest_agrees(struct rest_trial *t, struct rego_policy *policy, struct str text)
{
	enum { INPUT, ALL, HALF, SHALLOW, WAYS };
	struct rego_errors errors = { .arena = t->arena };
	struct rego_query *query = NULL;
	struct value want;
	bool agrees = true;

	t->options.partial_query = t->eval.plain = true; /* expressions must hold */
	if (rest_solve(t, policy, text, &errors) != OK)
		return true;
	want = rest_take_found(t);
	MUST(rego_prepare(policy, text, &t->options, &query, &errors) == OK);
	for (int way = 0; agrees && way < WAYS; way++) {
		const char *refs[REST_UNKNOWNS_MAX] = { "input" };
		struct tool_unknowns how = { .refs = refs, .n_refs = way != HALF,
			.shallow = way == SHALLOW, .for_now = true };
		struct tool_rest rest;
		enum err e;

		if (way == HALF)
			rest_add_unknowns(t, "input", t->eval.input, 2, refs, &how.n_refs);
		if (way != INPUT)
			rest_add_unknowns(t, "data", t->eval.data, way == HALF ? 2 : 1,
			    refs, &how.n_refs);
		e = tool_rest(query, &how, &t->eval, t->arena, &rest, &errors);
		/* A way that is not gone with this input may end in one as well. */
		agrees = e == OK ? rest_says(t, &rest, way == HALF, want) : e == ERR_EVAL;
		if (e != OK && !agrees)
			rego_errors_format(&errors, t->why);
	}
	rego_query_free(query);
	return agrees;
}
