/* What is left of a query when all but the unknowns is known. */
#include "opa/server/internal.h"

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
read_body(struct exchange *x, struct ask *ask, struct tool_unknowns *how,
    struct diag *diag)
{
	const struct value *options, *for_now;
	struct value body;
	enum err e = query_read(x, &body, &ask->query, &ask->input, diag);

	if (e == OK)
		e = compile_texts(x, body, "unknowns", &how->refs, &how->n_refs,
		    diag);
	options = e == OK ? ask_member(x, body, "options") : NULL;
	if (options == NULL)
		return e;
	for_now = ask_member(x, *options, "nondeterministicBuiltins");
	how->for_now = for_now != NULL && for_now->tag == VALUE_TRUE;
	return compile_texts(x, *options, "disableInlining", &how->whole,
	    &how->n_whole, diag);
}

void
compile_post(struct exchange *x)
{
	struct tool_unknowns how = { 0 };
	struct ask ask = { .adhoc = true, .unknowns = &how };
	struct diag diag = { 0 };

	if (read_body(x, &ask, &how, &diag) != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "error(s) occurred while decoding request: %s", diag.text);
	} else if (ask.query.len == 0) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "missing required 'query' value");
	} else if (ask_run(x, &ask)) {
		reply_member(x, "result");
		tool_rest_json(&ask.rest, "support", &x->json);
		ask_tell(x, &ask);
		reply_metrics(x);
		reply_object(x);
	}
	ask_fini(&ask);
}
