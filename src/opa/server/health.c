/* How the server stands: its health, and what it was told. */
#include "opa/server/internal.h"
#include "regent/version.h"

/* Who answers has what it needs: programs that wait for a bundle answer by themselves. */
void
about_health(struct exchange *x)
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

/* In OPA it is the plugin `bundle` that brings the first one. */
static const char *
why_unbundled(const struct http_request *request)
{
	struct exchange x = { .arena = arena_new() };
	struct str query = str_from_c(http_target(request));
	const char *why = NULL;

	IGNORE_RESULT(ask_cut(&query, '?').len);
	ask_read_params(&x, query);
	if (ask_flag(&x, "bundles") || ask_flag(&x, "bundle"))
		why = "one or more bundles are not activated";
	else if (ask_flag(&x, "plugins") && !excludes(&x, "bundle"))
		why = "one or more plugins are not up";
	arena_free(x.arena);
	return why;
}

bool
opa_asks_health(const struct http_request *request)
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
    struct http_answer *answer)
{
	const char *why = has_bundle ? NULL : why_unbundled(request);

	if (why == NULL) {
		buf_add_c(&answer->body, "{}\n");
		return;
	}
	answer->status = 500;
	buf_printf(&answer->body, "{\"error\":\"%s\"}\n", why);
}

static void
unhealthy(struct exchange *x, struct str query, const char *why)
{
	buf_clear(&x->json);
	reply_member(x, "error");
	value_to_json(value_string_c(arena_printf(x->arena,
	    "health check (" STR_FMT ") %s", STR_ARG(query), why)),
	    JSON_HTML_ESCAPE, &x->json);
	reply_object(x);
	x->answer->status = 500;
}

void
about_health_rule(struct exchange *x)
{
	struct buf path = { 0 };
	struct ask ask = { 0 };
	struct diag diag = { 0 };
	struct str shown;

	MUST(value_from_json(x->arena, x->world->waits ?
	    STR("{\"plugin_state\":{\"bundle\":\"NOT_READY\"},"
	    "\"plugins_ready\":false}") :
	    STR("{\"plugin_state\":{},\"plugins_ready\":true}"),
	    &json_limits_default, &ask.input, &diag) == OK);
	buf_add_c(&path, "system/health/");
	buf_add_str(&path, x->path);
	if (!ask_path_query(x, buf_str(&path), &ask.query, &shown))
		goto out;
	if (ask_run(x, &ask)) {
		if (ask.results.n == 0)
			unhealthy(x, shown, "was undefined");
		else if (ask.results.list[0].exprs[0].tag != VALUE_TRUE)
			unhealthy(x, shown, "returned unexpected value");
		else
			reply_object(x);
	}
	ask_fini(&ask);
out:
	buf_fini(&path);
}

void
about_config(struct exchange *x)
{
	reply_member(x, "result");
	buf_printf(&x->json, "{\"default_authorization_decision\":"
	    "\"/system/authz/allow\",\"default_decision\":\"/system/main\","
	    "\"labels\":{\"id\":\"%s\",\"version\":\"" REGENT_VERSION "\"}}",
	    x->opa->id);
	reply_object(x);
}

void
about_status(struct exchange *x)
{
	reply_fail(x, 500, "internal_error", NULL, "status plugin not enabled");
}

void
about_index(struct exchange *x)
{
	x->answer->status = 200;
	x->answer->content_type = "text/html; charset=utf-8";
	buf_add_c(&x->answer->body, "<!doctype html>\n<title>Regent</title>\n"
	    "<pre>Regent " REGENT_VERSION "\n\nPolicies are asked by "
	    "GET and POST /v1/data/PATH.</pre>\n");
}
