/* A synchronous wrapper of the HTTP client. */
#include "net/http/client.h"

struct blocking_call {
	uv_loop_t loop;
	struct arena *arena;
	struct http_reply reply;
};

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct blocking_call *call = owner;

	call->reply = (struct http_reply){ .e = reply->e,
		.status = reply->status,
		.text = arena_strdup(call->arena, reply->text),
		.body = str_copy(call->arena, reply->body) };
	uv_stop(&call->loop);
}

struct http_reply
http_call_blocking(const struct http_call_options *options, struct arena *arena)
{
	struct blocking_call call = { .arena = arena };
	struct http_call_options request = *options;
	struct http_client *client;
	struct diag diag = { 0 };

	request.fn = on_reply;
	request.owner = &call;
	MUST(uv_loop_init(&call.loop) == 0);
	client = http_client_new(&call.loop);
	call.reply.e = http_call(client, &request, NULL, &diag);
	call.reply.text = arena_strdup(arena, diag.text);
	if (call.reply.e == OK)
		(void)uv_run(&call.loop, UV_RUN_DEFAULT);
	http_client_free(client);
	(void)uv_run(&call.loop, UV_RUN_DEFAULT);
	MUST(uv_loop_close(&call.loop) == 0);
	return call.reply;
}
