/* Bridges HTTP handlers to admin commands, with a deferred HTTP response. */
#include "controller/rpc/http_bridge.h"

#include "controller/rpc/internal.h"

struct http_bridge {
	struct request *request;
	struct http_deferred *later;
	struct net_timer *timer; /* fires after the HTTP handler has returned */
	struct wire_message message;
	http_bridge_done_fn *done;
	void *data;
};

static void
on_response(struct request *request, enum err code, const char *text, struct value result,
    uint64_t revision, bool more)
{
	struct http_bridge *bridge = request->owner;
	struct http_response response;

	UNUSED(revision);
	UNUSED(more);
	net_timer_free(bridge->timer);
	http_response_init(&response);
	bridge->done(bridge->data, code, text == NULL ? err_text(code) : text, result, &response);
	http_deferred_complete(bridge->later, &response);
	request_free(request);
}

struct wire_message
request_build_message(struct arena *arena, const char *command, struct value args,
    unsigned timeout_ms)
{
	/* With a client ID, a write can be sent again after a leader change. */
	const char *client = arena_printf(arena, "%016llx", (unsigned long long)rng_os_u64());

	return (struct wire_message){ .type = WIRE_REQUEST,
		.fields = wire_object(arena,
		    WIRE_FIELDS(request, .id = value_int(1), .cmd = value_string_c(command),
			.args = args, .client = value_string_c(client), .seq = value_int(1),
			.timeout_ms = timeout_ms == 0 ? VALUE_UNDEF : value_int(timeout_ms))) };
}

void
request_set_principal(struct request *request, const struct rpc_principal *principal)
{
	request->rbac_enforced = principal != NULL && !principal->owner;
	request->caller = !request->rbac_enforced ?
	    NULL :
	    arena_memdup(request->arena, principal, sizeof(*principal));
	request->principal = str_from_c(principal == NULL ?
		"" :
		arena_strdup(request->arena, principal->name));
}

struct http_bridge *
http_bridge_new(struct rpc *rpc, const struct http_request *http,
    const struct rpc_principal *principal, http_bridge_done_fn *done, void *data)
{
	struct request *request = request_new(rpc);
	struct http_bridge *bridge = arena_zalloc(request->arena, sizeof(*bridge));

	bridge->request = request;
	bridge->later = http_defer(http);
	bridge->done = done;
	bridge->data = data;
	request->owner = bridge;
	request->respond = on_response;
	request_set_principal(request, principal);
	return bridge;
}

struct arena *
http_bridge_arena(const struct http_bridge *bridge)
{
	return bridge->request->arena;
}

/* Starts the request from a timer, because it can complete at once and an HTTP
 * handler must not complete its own deferred response. */
static void
on_timer(void *data)
{
	struct http_bridge *bridge = data;

	request_start(bridge->request, &bridge->message);
}

void
http_bridge_start(struct http_bridge *bridge, const char *command, struct value args,
    struct str body, unsigned timeout_ms)
{
	struct arena *arena = bridge->request->arena;

	bridge->message = request_build_message(arena, command, args, timeout_ms);
	bridge->message.body = str_from(arena_strndup(arena, body.p, body.len), body.len);
	bridge->timer = net_timer_new(bridge->request->rpc->rt->loop, on_timer, bridge);
	net_timer_start(bridge->timer, 0, 0);
}
