/* The /health, /v1/config, /v1/status and index endpoints of the OPA API. */
#include "opa/server/internal.h"
#include "regent/version.h"

static struct opa_status
status_copy(struct arena *arena, const struct opa_status *status)
{
	return (struct opa_status){ value_copy(arena, status->report),
		status->missing == NULL ? NULL : arena_strdup(arena, status->missing) };
}

void
opa_set_status(struct opa *opa, const struct opa_status *status)
{
	MUST(pthread_mutex_lock(&opa->lock) == 0);
	arena_free(opa->status_arena);
	opa->status_arena = arena_new();
	opa->status = status_copy(opa->status_arena, status);
	MUST(pthread_mutex_unlock(&opa->lock) == 0);
}

static struct opa_status
get_status(struct exchange *x)
{
	struct opa_status status;

	MUST(pthread_mutex_lock(&x->opa->lock) == 0);
	status = status_copy(x->arena, &x->opa->status);
	MUST(pthread_mutex_unlock(&x->opa->lock) == 0);
	return status;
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
missing_bundle_error(const struct exchange *x, const char *names)
{
	if (exchange_flag(x, "bundles") || exchange_flag(x, "bundle"))
		return arena_printf(x->arena, "one or more bundles are not activated%s%s",
		    names[0] != '\0' ? ": " : "", names);
	if (exchange_flag(x, "plugins") && !excludes(x, "bundle"))
		return "one or more plugins are not up";
	return NULL;
}

void
health_get(struct exchange *x)
{
	const char *missing = get_status(x).missing;
	const char *reason = missing == NULL ? NULL : missing_bundle_error(x, missing);

	if (reason != NULL)
		reply_text(x, "error", str_from_c(reason));
	reply_object(x);
	if (reason != NULL)
		x->response->status = 500;
}

bool
opa_is_health_query(const struct http_request *request)
{
	static const char *const names[] = { "bundles", "bundle", "plugins", "exclude-plugin" };

	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		if (http_query(request, names[i]) != NULL)
			return true;
	return false;
}

void
opa_serve_health(const struct http_request *request, bool has_bundle,
    struct http_response *response)
{
	struct exchange x = { .arena = arena_new() };
	struct str query = str_from_c(http_target(request));
	const char *reason;

	(void)opa_cut(&query, '?');
	exchange_parse_params(&x, query);
	reason = has_bundle ? NULL : missing_bundle_error(&x, "");
	if (reason == NULL) {
		buf_add_c(&response->body, "{}\n");
	} else {
		response->status = 500;
		buf_printf(&response->body, "{\"error\":\"%s\"}\n", reason);
	}
	arena_free(x.arena);
}

/* Builds the input of data.system.health. */
static struct value
health_input(struct exchange *x)
{
	const struct opa_status status = get_status(x);
	struct value plugins = opa_member(status.report, "plugins");
	struct value states = value_object_from(NULL, 0), input = VALUE_UNDEF;

	for (uint32_t i = 0; i < plugins.len; i++)
		states = value_object_with(x->arena, states, plugins.pairs[i].key,
		    opa_member(plugins.pairs[i].val, "state"));
	if (x->snapshot->awaiting_bundle)
		opa_set_member(x->arena, &states, "bundle", value_string_c("NOT_READY"));
	opa_set_member(x->arena, &input, "plugin_state", states);
	opa_set_member(x->arena, &input, "plugins_ready",
	    value_bool(status.missing == NULL && !x->snapshot->awaiting_bundle));
	return input;
}

static void
unhealthy(struct exchange *x, struct str query, const char *reason)
{
	buf_clear(&x->json);
	reply_member(x, "error");
	value_to_json(value_string_c(arena_printf(x->arena, "health check (" STR_FMT ") %s",
			  STR_ARG(query), reason)),
	    JSON_HTML_ESCAPE, &x->json);
	reply_object(x);
	x->response->status = 500;
}

void
health_rule_get(struct exchange *x)
{
	struct buf path = { 0 };
	struct eval_call call = { .input = health_input(x) };
	struct str display_path;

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
	struct value config = opa_member(x->opa->config.runtime, "config");

	opa_set_member(x->arena, &config, "default_authorization_decision",
	    value_string_c("/system/authz/allow"));
	opa_set_member(x->arena, &config, "default_decision",
	    value_string_c(x->opa->config.default_decision));
	opa_set_member(x->arena, &config, "labels", opa_labels(x->opa, x->arena));
	reply_value(x, "result", config);
	reply_object(x);
}

void
opa_status_get(struct exchange *x)
{
	struct value report = get_status(x).report;

	if (!value_defined(opa_member(opa_member(report, "plugins"), "status"))) {
		reply_fail(x, 500, "internal_error", NULL, "status plugin not enabled");
		return;
	}
	reply_value(x, "result", report);
	reply_object(x);
}

void
opa_index_get(struct exchange *x)
{
	x->response->status = 200;
	x->response->content_type = "text/html; charset=utf-8";
	buf_add_c(&x->response->body,
	    "<!doctype html>\n<title>Regent</title>\n"
	    "<pre>Regent " REGENT_VERSION "\n\nQuery policies with GET or POST "
	    "/v1/data/PATH.</pre>\n");
}
