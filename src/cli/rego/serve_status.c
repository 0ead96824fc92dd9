/* Builds and delivers OPA's status reports. One upload is in flight at a time,
 * and a newer report replaces one that is still waiting. */
#include "cli/rego/serve_status.h"

struct status_reporter {
	const struct opa_settings *settings;
	struct opa *opa;
	struct http_client *client; /* NULL without a status service */
	struct buf waiting; /* the next report to upload */
	bool in_flight, failing;
};

static void upload(struct status_reporter *reporter);

static void
on_uploaded(void *owner, const struct http_reply *reply)
{
	struct status_reporter *reporter = owner;
	bool failed = reply->e != OK || reply->status / 100 != 2;

	if (failed && !reporter->failing)
		log_warn("cannot upload status: status=%u error=%s", reply->status, reply->text);
	reporter->failing = failed;
	reporter->in_flight = false;
	upload(reporter);
}

static void
upload(struct status_reporter *reporter)
{
	static const char *const headers[] = { "Content-Type: application/json", "Expect:", NULL };
	const struct status_settings *status = &reporter->settings->status;
	struct http_access access;
	const struct http_call_options request = { .url = status->url,
		.access = &access,
		.body = buf_str(&reporter->waiting),
		.headers = headers,
		.fn = on_uploaded,
		.owner = reporter };
	struct diag diag = { 0 };
	struct arena *arena;
	enum err e;

	if (reporter->in_flight || reporter->waiting.len == 0)
		return;
	reporter->in_flight = true;
	arena = arena_new();
	e = http_service_load(status->service, arena, &access, &diag);
	if (e == OK)
		e = http_call(reporter->client, &request, NULL, &diag);
	arena_free(arena);
	buf_clear(&reporter->waiting);
	if (e != OK)
		on_uploaded(reporter, &(struct http_reply){ .e = e, .text = diag.text });
}

static void
print_report(struct arena *arena, struct value report)
{
	char now[RFC3339_MAX];
	struct buf line = { 0 };

	clock_format_rfc3339(clock_wall_ns(), now);
	opa_set_member(arena, &report, "level", value_string_c("info"));
	opa_set_member(arena, &report, "msg", value_string_c("Status Log"));
	opa_set_member(arena, &report, "time", value_string_c(now));
	opa_set_member(arena, &report, "type", value_string_c("openpolicyagent.org/status"));
	value_to_json(report, JSON_COMPACT, &line);
	buf_add_byte(&line, '\n');
	command_print_error(&line);
	buf_fini(&line);
}

static struct value
plugin_states(struct arena *arena, const struct opa_settings *s, bool ready)
{
	const struct {
		const char *name;
		bool enabled, ready;
	} plugins[] = {
		{ "bundle", s->bundles.n > 0, ready },
		{ "decision_logs", s->log.console || s->upload.to != NULL, true },
		{ "discovery", true, true }, /* OPA always lists it. */
		{ "envoy_ext_authz_grpc", s->envoy.address != NULL, true },
		{ "status", s->status.console || s->status.service != NULL, true },
	};
	struct value all = VALUE_UNDEF;

	for (size_t i = 0; i < ARRAY_LEN(plugins); i++)
		if (plugins[i].enabled)
			opa_set_member(arena, &all, plugins[i].name,
			    value_nest(arena, STR("state"),
				value_string_c(plugins[i].ready ? "OK" : "NOT_READY")));
	return all;
}

bool
status_report(struct status_reporter *reporter, const struct bundle_poller *poller)
{
	struct arena *arena = arena_new();
	const char *missing = bundle_poller_missing(poller, arena);
	bool ready = missing == NULL;
	struct value report = VALUE_UNDEF;

	opa_set_member(arena, &report, "labels", opa_labels(reporter->opa, arena));
	opa_set_member(arena, &report, "bundles", bundle_poller_status(poller, arena));
	opa_set_member(arena, &report, "plugins", plugin_states(arena, reporter->settings, ready));
	opa_set_status(reporter->opa, &(struct opa_status){ report, missing });
	if (reporter->settings->status.console)
		print_report(arena, report);
	if (reporter->client != NULL) {
		buf_clear(&reporter->waiting);
		value_to_json(report, JSON_COMPACT, &reporter->waiting);
		upload(reporter);
	}
	arena_free(arena);
	return ready;
}

struct status_reporter *
status_reporter_new(uv_loop_t *loop, const struct opa_settings *settings, struct opa *opa)
{
	struct status_reporter *reporter = mem_zalloc(sizeof(*reporter));

	reporter->settings = settings;
	reporter->opa = opa;
	if (settings->status.service != NULL)
		reporter->client = http_client_new(loop);
	return reporter;
}

void
status_reporter_free(struct status_reporter *reporter)
{
	if (reporter == NULL)
		return;
	http_client_free(reporter->client);
	buf_fini(&reporter->waiting);
	mem_free(reporter);
}
