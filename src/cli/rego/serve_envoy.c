/* Answers Envoy's ext_authz calls from a worker pool. Every failure, including
 * overload, is a denial, because a proxy may fail open on a gRPC error. */
#include "cli/rego/serve_envoy.h"

#include "net/net.h"
#include "opa/envoy/envoy.h"

enum { QUEUED_BYTES_MAX = 64 << 20 }; /* of all requests that await a decision */

struct envoy_plugin {
	const struct envoy_settings *settings;
	uv_loop_t *loop;
	struct opa *opa;
	struct grpc_server *server;
	struct net_pool *pool;
	size_t queued_bytes;
};

struct check {
	struct envoy_plugin *plugin;
	struct grpc_call *call; /* invalid once `canceled` is set */
	atomic_bool canceled;
	struct net_timer *timer; /* fires before the proxy's deadline */
	struct arena *arena; /* holds this struct */
	struct str message;
	struct opa_authz_result result;
};

/* Runs on a worker thread. */
static void
decide(void *data)
{
	struct check *check = data;
	const struct envoy_plugin *plugin = check->plugin;
	struct opa_decision decision = { .path = str_from_c(plugin->settings->decision) };
	struct diag diag = { 0 };
	enum err e;

	if (atomic_load(&check->canceled))
		return;
	e = (plugin->settings->skip_body ?
		opa_envoy_parse_head :
		opa_envoy_parse_request)(check->arena, check->message, &decision.input, &diag);
	if (e != OK) {
		opa_log_decision(plugin->opa,
		    &(struct opa_decision){ .path = decision.path, .error = diag.text });
		check->result = opa_envoy_denial(e);
		return;
	}
	opa_decide(plugin->opa, check->arena, &check->canceled, &decision);
	e = decision.error != NULL ?
	    err_set(&diag, ERR_EVAL, "%s", decision.error) :
	    opa_envoy_parse_result(check->arena, decision.result, &check->result, &diag);
	if (e != OK) {
		log_warn("cannot authorize request: decision=%s error=%s",
		    plugin->settings->decision, diag.text);
		check->result = opa_envoy_denial(e);
	}
	opa_set_member(check->arena, &check->result.metadata, "decision_id",
	    value_string_c(decision.id));
}

static void
respond(struct grpc_call *call, struct opa_authz_result result)
{
	const struct envoy_plugin *plugin = call->owner;

	if (plugin->settings->dry_run && result.denied)
		result = (struct opa_authz_result){ .metadata = result.metadata };
	opa_envoy_respond(call, &result);
}

static void
on_timeout(void *data)
{
	struct check *check = data;

	if (!atomic_exchange(&check->canceled, true))
		respond(check->call, opa_envoy_denial(ERR_BUSY));
}

static void
on_decided(void *data)
{
	struct check *check = data;

	check->plugin->queued_bytes -= check->message.len;
	if (!atomic_load(&check->canceled))
		respond(check->call, check->result);
	net_timer_free(check->timer);
	arena_free(check->arena);
}

static void
on_check(struct grpc_call *call, struct str message)
{
	struct envoy_plugin *plugin = call->owner;
	struct arena *arena = arena_new();
	struct check *check = arena_zalloc(arena, sizeof(*check));

	check->plugin = plugin;
	check->call = call;
	check->arena = arena;
	check->message = str_from(arena_strndup(arena, message.p, message.len), message.len);
	check->timer = net_timer_new(plugin->loop, on_timeout, check);
	net_timer_start(check->timer, opa_envoy_timeout_ms(call->deadline_ns), 0);
	call->data = check;
	plugin->queued_bytes += message.len;
	if (plugin->queued_bytes <= QUEUED_BYTES_MAX &&
	    net_pool_submit(plugin->pool, decide, on_decided, check) == OK)
		return;
	log_warn("cannot authorize request: error=%s", "too many requests are queued");
	check->result = opa_envoy_denial(ERR_BUSY);
	on_decided(check);
}

static void
on_cancel(struct grpc_call *call)
{
	struct check *check = call->data;

	if (check != NULL)
		atomic_store(&check->canceled, true);
}

static void
on_oversized(struct grpc_call *call)
{
	respond(call, opa_envoy_denial(ERR_LIMIT));
}

static void
on_health(struct grpc_call *call, struct str message)
{
	UNUSED(message);
	grpc_respond_health(call, true);
}

static const struct grpc_method methods[] = {
	{ .path = "/envoy.service.auth.v3.Authorization/Check",
	    .permission = HTTP_CALL,
	    .on_message = on_check,
	    .on_cancel = on_cancel,
	    .on_oversized = on_oversized },
	GRPC_HEALTH(on_health),
};

enum err
envoy_plugin_new(uv_loop_t *loop, const char *address, const struct envoy_settings *settings,
    struct opa *opa, unsigned n_threads, struct envoy_plugin **ret, struct diag *diag)
{
	struct envoy_plugin *plugin = mem_zalloc(sizeof(*plugin));
	const struct grpc_config config = {
		.listener = { .address = address, .insecure = true, .owner = plugin },
		.methods = methods,
		.n_methods = ARRAY_LEN(methods)
	};
	enum err e = grpc_server_new(loop, &config, &plugin->server, diag);

	if (e != OK) {
		mem_free(plugin);
		return e;
	}
	plugin->settings = settings;
	plugin->loop = loop;
	plugin->opa = opa;
	plugin->pool = net_pool_new(loop, n_threads, OPA_JOBS_MAX);
	log_info("listening for Envoy: address=%s decision=%s", address, settings->decision);
	*ret = plugin;
	return OK;
}

void
envoy_plugin_free(struct envoy_plugin *plugin)
{
	if (plugin == NULL)
		return;
	grpc_server_free(plugin->server);
	net_pool_close(plugin->pool);
	mem_free(plugin);
}
