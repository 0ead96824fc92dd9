/* The /health, /v1/config, /v1/status and index endpoints of the OPA API. */
#include "opa/server/internal.h"
#include "regent/version.h"

/* Always reports healthy. Programs that wait for a bundle use
 * opa_serve_health() instead. */
void
health_get(struct exchange *x)
{
	reply_object(x);
}

static bool
excludes(const struct exchange *x, const char *plugin)
{
	for (size_t i = 0; i < x->params.n; i++)
		if (str_eq_c(x->params.items[i].name, "exclude-plugin") &&
		    str_eq_c(x->params.items[i].value, plugin))
			return true;
	return false;
}

/* Returns the error for a server without a bundle, or NULL if the request does
 * not check for one. In OPA, the `bundle` plugin is not ready until then. */
static const char *
missing_bundle_error(const struct http_request *request)
{
	struct exchange x = { .arena = arena_new() };
	struct str query = str_from_c(http_target(request));
	const char *reason = NULL;

	IGNORE_RESULT(opa_cut(&query, '?').len);
	exchange_parse_params(&x, query);
	if (exchange_flag(&x, "bundles") || exchange_flag(&x, "bundle"))
		reason = "one or more bundles are not activated";
	else if (exchange_flag(&x, "plugins") && !excludes(&x, "bundle"))
		reason = "one or more plugins are not up";
	arena_free(x.arena);
	return reason;
}

bool
opa_is_health_query(const struct http_request *request)
{
	static const char *const names[] = { "bundles", "bundle", "plugins",
		"exclude-plugin" };

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (http_query(request, names[i]) != NULL)
			return true;
	return false;
}

void
opa_serve_health(const struct http_request *request, bool has_bundle,
    struct http_response *response)
{
	const char *reason = has_bundle ? NULL : missing_bundle_error(request);

	if (reason == NULL) {
		buf_add_c(&response->body, "{}\n");
		return;
	}
	response->status = 500;
	buf_printf(&response->body, "{\"error\":\"%s\"}\n", reason);
}

static void
unhealthy(struct exchange *x, struct str query, const char *reason)
{
	buf_clear(&x->json);
	reply_member(x, "error");
	value_to_json(value_string_c(arena_printf(x->arena,
	    "health check (" STR_FMT ") %s", STR_ARG(query), reason)),
	    JSON_HTML_ESCAPE, &x->json);
	reply_object(x);
	x->response->status = 500;
}

void
health_rule_get(struct exchange *x)
{
	struct buf path = { 0 };
	struct eval_call call = { 0 };
	struct diag diag = { 0 };
	struct str display_path;

	MUST(value_from_json(x->arena, x->snapshot->awaiting_bundle ?
	    STR("{\"plugin_state\":{\"bundle\":\"NOT_READY\"},"
	    "\"plugins_ready\":false}") :
	    STR("{\"plugin_state\":{},\"plugins_ready\":true}"),
	    &json_limits_default, &call.input, &diag) == OK);
	buf_add_c(&path, "system/health/");
	buf_add_str(&path, x->path);
	if (!exchange_path_query(x, buf_str(&path), &call.query, &display_path))
		goto out;
	if (eval_call_run(x, &call)) {
		if (call.results.n == 0)
			unhealthy(x, display_path, "was undefined");
		else if (call.results.list[0].exprs[0].tag != VALUE_TRUE)
			unhealthy(x, display_path, "returned unexpected value");
		else
			reply_object(x);
	}
	eval_call_fini(&call);
out:
	buf_fini(&path);
}

void
opa_config_get(struct exchange *x)
{
	reply_member(x, "result");
	buf_printf(&x->json, "{\"default_authorization_decision\":"
	    "\"/system/authz/allow\",\"default_decision\":\"/system/main\","
	    "\"labels\":{\"id\":\"%s\",\"version\":\"" REGENT_VERSION "\"}}",
	    x->opa->id);
	reply_object(x);
}

void
opa_status_get(struct exchange *x)
{
	reply_fail(x, 500, "internal_error", NULL, "status plugin not enabled");
}

void
opa_index_get(struct exchange *x)
{
	x->response->status = 200;
	x->response->content_type = "text/html; charset=utf-8";
	buf_add_c(&x->response->body, "<!doctype html>\n<title>Regent</title>\n"
	    "<pre>Regent " REGENT_VERSION "\n\nQuery policies with GET or POST "
	    "/v1/data/PATH.</pre>\n");
}
