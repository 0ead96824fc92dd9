/* Commands that come over HTTP. */
#include "controller/rpc/http_bridge.h"

#include "controller/rpc/internal.h"

struct http_bridge {
	struct request *request;
	struct http_later *later;
	struct net_timer *timer; /* rings once the handler has returned */
	struct wire_message message;
	http_bridge_done_fn *end;
	void *data;
};

static void
ask_answer(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	struct http_bridge *ask = request->owner;
	struct http_answer answer;

	UNUSED(revision);
	UNUSED(more);
	net_timer_free(ask->timer);
	http_answer_init(&answer);
	ask->end(ask->data, code, text == NULL ? err_text(code) : text, result,
	    &answer);
	http_later_end(ask->later, &answer);
	request_free(request);
}

struct wire_message
request_build_message(struct arena *arena, const char *command,
    struct value args, unsigned timeout_ms)
{
	return (struct wire_message){ .type = WIRE_REQUEST,
		.fields = wire_object(arena, WIRE_FIELDS(request,
		    .id = value_int(1), .cmd = value_string_c(command),
		    .args = args, .timeout_ms = timeout_ms == 0 ? VALUE_UNDEF :
			value_int(timeout_ms))) };
}

void
request_set_principal(struct request *request, const struct rpc_principal *who)
{
	request->rbac_enforced = who != NULL && !who->owner;
	request->principal = str_from_c(who == NULL ? "" :
	    arena_strdup(request->arena, who->name));
}

struct http_bridge *
http_bridge_new(struct rpc *rpc, const struct http_request *http,
    const struct rpc_principal *who, http_bridge_done_fn *end, void *data)
{
	struct request *request = request_new(rpc);
	struct http_bridge *ask = arena_zalloc(request->arena, sizeof(*ask));

	ask->request = request;
	ask->later = http_later(http);
	ask->end = end;
	ask->data = data;
	request->owner = ask;
	request->respond = ask_answer;
	request_set_principal(request, who);
	return ask;
}

struct arena *
http_bridge_arena(const struct http_bridge *ask)
{
	return ask->request->arena;
}

/* Who may not is told so at once, which no handler of http may do. */
static void
ask_ring(void *data)
{
	struct http_bridge *ask = data;

	request_start(ask->request, &ask->message);
}

void
http_bridge_start(struct http_bridge *ask, const char *command,
    struct value args, struct str body, unsigned timeout_ms)
{
	struct arena *arena = ask->request->arena;

	ask->message = request_build_message(arena, command, args, timeout_ms);
	ask->message.body = str_from(arena_strndup(arena, body.p, body.len),
	    body.len);
	ask->timer = net_timer_new(ask->request->rpc->rt->loop, ask_ring, ask);
	net_timer_start(ask->timer, 0, 0);
}
