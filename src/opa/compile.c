/* What is left of a query when all but the unknowns is known. */
#include "opa/inner.h"

/* What the body asks for. */
struct compile {
	struct str query;
	struct tool_unknowns how;
};

enum err
compile_texts(struct exchange *x, struct value object, const char *name,
    const char *const **ret, size_t *ret_n, struct diag *diag)
{
	const struct value *list = ask_member(x, object, name);
	const char **texts;

	if (list == NULL || list->tag == VALUE_NULL)
		return OK;
	if (list->tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL, "%s: expected an array, got %s",
		    name, value_type_name(*list));
	texts = arena_zalloc(x->arena, (list->len + 1) * sizeof(*texts));
	for (size_t i = 0; i < list->len; i++) {
		struct str text = value_str(list->items[i]);

		if (list->items[i].tag != VALUE_STRING)
			return err_set(diag, ERR_INVAL,
			    "%s: expected strings, got %s", name,
			    value_type_name(list->items[i]));
		texts[i] = arena_strndup(x->arena, text.p, text.len);
	}
	*ret = texts;
	*ret_n = list->len;
	return OK;
}

static MUST_CHECK enum err
read_body(struct exchange *x, struct compile *ret, struct diag *diag)
{
	const struct value *options, *for_now;
	struct value body;
	enum err e = query_read(x, &body, &ret->query, &ret->how.input, diag);

	if (e == OK)
		e = compile_texts(x, body, "unknowns", &ret->how.refs,
		    &ret->how.n_refs, diag);
	options = e == OK ? ask_member(x, body, "options") : NULL;
	if (options == NULL)
		return e;
	for_now = ask_member(x, *options, "nondeterministicBuiltins");
	ret->how.for_now = for_now != NULL && for_now->tag == VALUE_TRUE;
	return compile_texts(x, *options, "disableInlining", &ret->how.whole,
	    &ret->how.n_whole, diag);
}

enum err
compile_rest(struct exchange *x, struct str text,
    const struct tool_unknowns *unknowns, struct tool_rest *ret,
    struct rego_errors *errors)
{
	const struct rego_watch watch = { stopwatch_done, &x->watch };
	struct rego_options how = world_options(VALUE_UNDEF);
	struct rego_query *query = NULL;
	bool kept = false;
	enum err e;

	how.partial_query = true;
	how.offline = ASK_OFFLINE;
	how.watch = &watch;
	stopwatch_start(&x->watch);
	e = world_prepare(x->world, text, &how, &kept, &query, errors);
	stopwatch_start(&x->watch);
	if (e == OK)
		e = tool_rest(query, text, unknowns, x->arena, ret, errors);
	stopwatch_lap(&x->watch, "rego_partial_eval");
	rego_query_free(query);
	return e;
}

static void
answer(struct exchange *x, const struct compile *compile)
{
	struct rego_errors errors = { .arena = x->arena };
	struct tool_rest rest;

	if (compile_rest(x, compile->query, &compile->how, &rest, &errors) !=
	    OK) {
		reply_fail(x, 400, "invalid_parameter", &errors,
		    "error(s) occurred while %s query",
		    errors.list.items[0].code == REGO_PARSE ? "parsing" :
							      "compiling");
		return;
	}
	reply_member(x, "result");
	tool_rest_json(&rest, "support", &x->json);
	reply_metrics(x);
	reply_object(x);
}

void
compile_post(struct exchange *x)
{
	struct compile compile = { .how = { .data = x->world->data,
				       .cancel = x->cancel } };
	struct diag diag = { 0 };

	if (read_body(x, &compile, &diag) != OK)
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "error(s) occurred "
		    "while decoding request: %s",
		    diag.text);
	else if (compile.query.len == 0)
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "missing required 'query' value");
	else
		answer(x, &compile);
}
