/* The Query API: ad hoc queries through GET and POST /v1/query. */
#include "opa/server/internal.h"

static void
query_respond(struct exchange *x, struct str query, struct value input)
{
	struct eval_call call = { .query = query, .input = input, .adhoc = true };
	struct value *results, result = VALUE_UNDEF;
	size_t blanks = 0;

	while (blanks < query.len && strchr(" \t\r\n", query.p[blanks]) != NULL)
		blanks++;
	if (blanks == query.len) {
		reply_fail(x, 500, "internal_error", NULL, "cannot evaluate empty query");
		return;
	}
	if (eval_call_run(x, &call)) {
		reply_explanation(x, &call);
		reply_metrics(x);
		results = arena_array(x->arena, call.results.n, sizeof(*results));
		for (size_t i = 0; i < call.results.n; i++)
			results[i] = call.results.list[i].bindings;
		result = call.results.n == 0 ? VALUE_NIL : value_array(results, call.results.n);
		if (call.results.n > 0)
			reply_value(x, "result", result);
		reply_labels(x, &call.labels);
		reply_object(x);
	}
	if (!call.parse_failed)
		event_log(x,
		    &(struct opa_decision){ .query = query, .input = input, .result = result });
	eval_call_fini(&call);
}

static enum err
query_check(const struct exchange *x, struct str query, struct diag *diag)
{
	size_t max = x->opa->config.query_max;

	return max == 0 || query.len <= max ?
	    OK :
	    err_set(diag, ERR_LIMIT, "query: more than %zu bytes", max);
}

void
query_get(struct exchange *x)
{
	const struct str *query = exchange_param(x, "q");
	struct diag diag = { 0 };

	if (query == NULL)
		reply_fail(x, 400, "invalid_parameter", NULL, "missing parameter 'q'");
	else if (query_check(x, *query, &diag) != OK)
		reply_fail(x, 400, "invalid_parameter", NULL, "%s", diag.text);
	else
		query_respond(x, *query, VALUE_UNDEF);
}

enum err
query_read(struct exchange *x, struct value *ret_body, struct str *ret_query,
    struct value *ret_input, struct diag *diag)
{
	const struct value *query, *input;
	struct value body;
	enum err e = exchange_document(x, &body, diag);

	if (e != OK)
		return e;
	if (!value_defined(body))
		return err_set(diag, ERR_SYNTAX, "EOF");
	if (body.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "expected an object, got %s",
		    value_type_name(body));
	query = exchange_field(x, body, "query");
	if (query != NULL && query->tag != VALUE_STRING)
		return err_set(diag, ERR_INVAL, "query: expected a string, got %s",
		    value_type_name(*query));
	input = exchange_field(x, body, "input");
	*ret_body = body;
	*ret_query = query == NULL ? STR("") : value_str(*query);
	*ret_input = input == NULL || input->tag == VALUE_NULL ? VALUE_UNDEF : *input;
	return query_check(x, *ret_query, diag);
}

void
query_post(struct exchange *x)
{
	struct value body, input;
	struct diag diag = { 0 };
	struct str query;

	if (query_read(x, &body, &query, &input, &diag) == OK)
		query_respond(x, query, input);
	else
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "error(s) occurred while decoding request: %s", diag.text);
}
