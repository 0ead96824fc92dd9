/* POST /v1/compile: partial evaluation of a query with unknowns. */
#include "opa/server/internal.h"

/* Reads a field that is an array of strings, or returns ERR_INVAL. Leaves
 * `*ret` unchanged if the field is absent. */
[[nodiscard]] static enum err
compile_texts(struct exchange *x, struct value object, const char *name, const char *const **ret,
    size_t *ret_n, struct diag *diag)
{
	const struct value *list = exchange_field(x, object, name);
	const char **texts;

	if (list == NULL || list->tag == VALUE_NULL)
		return OK;
	if (list->tag != VALUE_ARRAY)
		return err_set(diag, ERR_INVAL, "%s: expected an array, got %s", name,
		    value_type_name(*list));
	texts = arena_zalloc(x->arena, (list->len + 1) * sizeof(*texts));
	for (size_t i = 0; i < list->len; i++) {
		struct str text = value_str(list->items[i]);

		if (list->items[i].tag != VALUE_STRING)
			return err_set(diag, ERR_INVAL, "%s: expected strings, got %s", name,
			    value_type_name(list->items[i]));
		texts[i] = arena_strndup(x->arena, text.p, text.len);
	}
	*ret = texts;
	*ret_n = list->len;
	return OK;
}

[[nodiscard]] static enum err
read_body(struct exchange *x, struct eval_call *call, struct tool_unknowns *unknowns,
    struct diag *diag)
{
	const struct value *options, *nondeterministic;
	struct value body;
	enum err e = query_read(x, &body, &call->query, &call->input, diag);

	if (e == OK)
		e = compile_texts(x, body, "unknowns", &unknowns->refs, &unknowns->n_refs, diag);
	options = e == OK ? exchange_field(x, body, "options") : NULL;
	if (options == NULL)
		return e;
	nondeterministic = exchange_field(x, *options, "nondeterministicBuiltins");
	unknowns->nondeterministic = nondeterministic != NULL &&
	    nondeterministic->tag == VALUE_TRUE;
	return compile_texts(x, *options, "disableInlining", &unknowns->no_inline,
	    &unknowns->n_no_inline, diag);
}

void
compile_post(struct exchange *x)
{
	struct tool_unknowns unknowns = { 0 };
	struct eval_call call = { .adhoc = true, .unknowns = &unknowns };
	struct diag diag = { 0 };

	if (x->path.len > 0) {
		reply_fail(x, 400, "invalid_operation", NULL,
		    "data filters (/v1/compile/PATH) are not supported; use opa run --server");
	} else if (read_body(x, &call, &unknowns, &diag) != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "error(s) occurred while decoding request: %s", diag.text);
	} else if (call.query.len == 0) {
		reply_fail(x, 400, "invalid_parameter", NULL, "missing required 'query' value");
	} else if (eval_call_run(x, &call)) {
		reply_member(x, "result");
		tool_residual_json(&call.residual, "support", &x->json);
		reply_explanation(x, &call);
		reply_metrics(x);
		reply_object(x);
	}
	eval_call_fini(&call);
}
