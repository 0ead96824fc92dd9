/* The Data API's read endpoints: GET and POST /v1/data, and the /v0/data webhook. */
#include "opa/server/internal.h"
#include "regent/version.h"

static void
add_provenance(struct exchange *x)
{
	const struct opa_snapshot *snapshot = x->snapshot;

	if (!exchange_flag(x, "provenance"))
		return;
	reply_member(x, "provenance");
	/* Builds are reproducible and have no timestamp, but OPA's JavaScript
	 * SDK requires a valid one. */
	buf_add_c(&x->json,
	    "{\"version\":\"" REGENT_VERSION "\","
	    "\"build_commit\":\"\",\"build_timestamp\":\"1970-01-01T00:00:00Z\","
	    "\"build_hostname\":\"\"");
	for (size_t i = 0; i < snapshot->n_bundles; i++) {
		buf_add_c(&x->json, i == 0 ? ",\"bundles\":{" : ",");
		value_to_json(value_string_c(snapshot->bundles[i].name), JSON_HTML_ESCAPE,
		    &x->json);
		buf_add_c(&x->json, ":{\"revision\":");
		value_to_json(value_string_c(snapshot->bundles[i].revision), JSON_HTML_ESCAPE,
		    &x->json);
		buf_add_byte(&x->json, '}');
	}
	buf_add_c(&x->json, snapshot->n_bundles > 0 ? "}}" : "}");
}

/* Evaluates the document and writes the /v1/data response. An undefined
 * document has no "result". */
static void
data_respond(struct exchange *x, struct value input, bool warn)
{
	struct eval_call call = { .input = input,
		.strict = exchange_flag(x, "strict-builtin-errors") };
	struct value result = VALUE_UNDEF;

	if (!exchange_path_query(x, x->path, &call.query, NULL))
		return;
	if (!eval_call_run(x, &call))
		goto out;
	if (call.results.n > 0)
		result = call.results.list[0].exprs[0];
	if (x->opa->config.decision_ids || x->opa->config.log.logger != NULL)
		reply_text(x, "decision_id", str_from_c(reply_id(x)));
	add_provenance(x);
	if (value_defined(result) || exchange_explain_mode(x) == TRACE_FULL)
		reply_explanation(x, &call);
	stopwatch_count(&x->watch, "server_query_cache_hit", call.cache_hit);
	reply_metrics(x);
	if (value_defined(result)) {
		reply_value(x, "result", result);
		reply_labels(x, &call.labels);
	}
	if (warn) {
		reply_member(x, "warning");
		buf_add_c(&x->json,
		    "{\"code\":\"api_usage_warning\","
		    "\"message\":\"'input' key missing from the request\"}");
	}
	reply_object(x);
out:
	event_log(x, &(struct opa_decision){ .path = x->path, .input = input, .result = result });
	eval_call_fini(&call);
}

void
data_get(struct exchange *x)
{
	const struct str *text = exchange_param(x, "input");
	struct value input = VALUE_UNDEF;
	struct diag diag = { 0 };

	stopwatch_start(&x->watch);
	if (text != NULL &&
	    value_from_json(x->arena, *text, &json_limits_default, &input, &diag) != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "parameter contains malformed input document: %s", diag.text);
		return;
	}
	stopwatch_lap(&x->watch, "rego_input_parse");
	data_respond(x, input, false);
}

void
data_post(struct exchange *x)
{
	struct value body, input = VALUE_UNDEF;
	struct diag diag = { 0 };
	const struct value *found;

	stopwatch_start(&x->watch);
	if (exchange_document(x, &body, &diag) == OK && value_defined(body) &&
	    body.tag != VALUE_OBJECT && body.tag != VALUE_NULL)
		(void)err_set(&diag, ERR_INVAL, "expected an object, got %s",
		    value_type_name(body));
	if (diag.code != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "body contains malformed input document: %s", diag.text);
		return;
	}
	found = exchange_field(x, body, "input");
	if (found != NULL && found->tag != VALUE_NULL)
		input = *found;
	stopwatch_lap(&x->watch, "rego_input_parse");
	data_respond(x, input, !value_defined(input));
}

/* -- Webhooks: the body is the input, and the response is the document -- */

/* Returns true if a rule is at or above the path, which makes the document
 * undefined instead of missing. */
static bool
has_rule(const struct rego_policy *policy, struct str display_path)
{
	size_t n = rego_policy_n_rules(policy);

	for (size_t i = 0; i < n; i++) {
		struct str path = str_from_c(rego_policy_rule(policy, i).path);

		if (str_starts_with(display_path, path) &&
		    (display_path.len == path.len || display_path.p[path.len] == '.' ||
			display_path.p[path.len] == '['))
			return true;
	}
	return false;
}

static void
webhook(struct exchange *x, struct str path)
{
	struct opa_decision decision = { .path = path };
	struct eval_call call = { 0 };
	struct diag diag = { 0 };
	struct str display_path;

	if (exchange_document(x, &call.input, &diag) != OK) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "unexpected parse error for input: body contains malformed input document: %s",
		    diag.text);
		return;
	}
	if (!value_defined(call.input))
		call.input = VALUE_NIL;
	if (!exchange_path_query(x, path, &call.query, &display_path))
		return;
	if (eval_call_run(x, &call) && call.results.n == 0) {
		reply_fail(x, 404, "undefined_document", NULL, "document %s: " STR_FMT,
		    has_rule(call.snapshot->policy, display_path) ? "undefined" : "missing",
		    STR_ARG(display_path));
	} else if (x->response->status == 0) {
		decision.result = call.results.list[0].exprs[0];
		value_to_json(decision.result, JSON_HTML_ESCAPE, &x->json);
		reply_json(x);
	}
	decision.input = call.input;
	event_log(x, &decision);
	eval_call_fini(&call);
}

void
data_webhook(struct exchange *x)
{
	webhook(x, x->path);
}

void
data_default(struct exchange *x)
{
	webhook(x, str_from_c(x->opa->config.default_decision));
}

void
opa_decide(struct opa *opa, struct arena *arena, const atomic_bool *cancel,
    struct opa_decision *decision)
{
	const struct opa_request request = { 0 };
	struct opa_response response = { 0 };
	struct exchange x = { .opa = opa,
		.request = &request,
		.response = &response,
		.cancel = cancel,
		.arena = arena,
		.watch.arena = arena,
		.started_ns = clock_mono_ns(),
		.snapshot = opa_snapshot_acquire(opa) };
	struct eval_call call = { .input = decision->input, .internal = true };
	bool ok = exchange_path_query(&x, decision->path, &call.query, NULL) &&
	    eval_call_run(&x, &call);

	/* The result may borrow from the snapshot. */
	if (ok && call.results.n > 0)
		decision->result = value_copy(arena, call.results.list[0].exprs[0]);
	else if (ok)
		decision->error = "undefined decision";
	decision->id = arena_strdup(arena, reply_id(&x));
	event_log(&x, decision);
	if (!ok)
		decision->error = arena_strdup(arena, buf_cstr(&response.body));
	if (response.printed.len > 0)
		log_info("print: " STR_FMT, STR_ARG(buf_str(&response.printed)));
	eval_call_fini(&call);
	buf_fini(&response.printed);
	buf_fini(&response.body);
	buf_fini(&x.json);
	opa_snapshot_unref(x.snapshot);
}
