/* The KEDA external scaler, which also supports scaling from and to zero.
 *
 * A call runs the same command as the External Metrics API. Without a valid
 * decision it fails, and KEDA applies its `fallback`.
 *
 * A stream reports activation within a second, from the locally applied state.
 * It ends when this member loses contact with the leader, so that KEDA
 * reconnects elsewhere, or when the caller loses its role. */
#include "controller/server/keda.h"

#include <stdio.h>

#include "base/protobuf.h"
#include "controller/server/external_metrics.h"
#include "controller/server/internal.h"

#define METRIC "desired"

enum { STREAM_MS = 250 }; /* polling interval of a stream */

struct keda_call { /* a unary call or a stream */
	struct api_server *server;
	struct grpc_call *call; /* NULL after the client has canceled */
	struct request *request; /* holds the principal for the whole call */
	bool pending; /* the command has not completed */
	void (*respond)(struct grpc_call *call, uint64_t desired); /* NULL for a stream */
	char key[STATE_KEY_TEXT_MAX]; /* of the streamed target */
	struct quota_holder *quota; /* the stream's quota slot */
	struct net_timer *timer;
	bool sent, active; /* whether a value was sent, and the last one */
	uint64_t checked_revision; /* revision of the last check */
};

/* Messages */

static void
read_metadata(struct str entry, struct state_key *ret)
{
	struct proto in = proto_from(entry);
	struct str name = STR(""), value = STR("");
	struct proto_field f;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			name = f.bytes;
		else if (f.tag == PROTO_BYTES(2))
			value = f.bytes;
	if (str_eq_c(name, "region"))
		ret->region = value;
	else if (str_eq_c(name, "kind"))
		ret->kind = value;
	else if (str_eq_c(name, "target"))
		ret->name = value;
}

enum err
keda_parse_ref(struct str message, struct state_key *ret, struct diag *diag)
{
	struct proto in = proto_from(message);
	struct state_key key = { .name = STR("") };
	struct str object_name = STR("");
	struct proto_field f;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			object_name = f.bytes;
		else if (f.tag == PROTO_BYTES(2))
			key.space = f.bytes;
		else if (f.tag == PROTO_BYTES(3))
			read_metadata(f.bytes, &key);
	if (key.name.len == 0)
		key.name = object_name;
	if (in.malformed || key.name.len == 0)
		return err_set(diag, ERR_INVAL, "the message is not a ScaledObjectRef with a name");
	*ret = key;
	return OK;
}

static void
send_response(struct grpc_call *call, struct buf *message)
{
	grpc_respond(call, buf_str(message));
	buf_fini(message);
}

void
keda_get_metric_spec(struct grpc_call *call, struct str message)
{
	struct buf out = { 0 };
	size_t spec = proto_begin(&out, 1);

	UNUSED(message);
	proto_add_bytes(&out, 1, STR(METRIC));
	proto_put_number(&out, 2, 1); /* targetSize: 1 per replica */
	proto_end(&out, spec);
	send_response(call, &out);
}

static void
respond_metrics(struct grpc_call *call, uint64_t desired)
{
	struct buf out = { 0 };
	size_t value = proto_begin(&out, 1);

	proto_add_bytes(&out, 1, STR(METRIC));
	proto_put_number(&out, 2, desired);
	proto_end(&out, value);
	send_response(call, &out);
}

static void
respond_active(struct grpc_call *call, uint64_t desired)
{
	struct buf out = { 0 };

	proto_put_number(&out, 1, desired != 0);
	send_response(call, &out);
}

/* Ending a call */

static void
call_free(struct keda_call *keda)
{
	net_timer_free(keda->timer);
	quota_release(&keda->server->keda_streams, keda->quota);
	request_free(keda->request);
	mem_free(keda);
}

void
keda_on_cancel(struct grpc_call *call)
{
	struct keda_call *keda = call->data;

	keda->call = NULL;
	if (keda->pending)
		keda->request->forwarding.canceled = true; /* on_target_found() frees the call */
	else
		call_free(keda);
}

static void
call_fail(struct keda_call *keda, unsigned http, const char *text)
{
	grpc_end(keda->call,
	    http == 400	    ? GRPC_INVALID_ARGUMENT :
		http == 403 ? GRPC_PERMISSION_DENIED :
		http == 404 ? GRPC_NOT_FOUND :
		http == 429 ? GRPC_RESOURCE_EXHAUSTED :
			      GRPC_UNAVAILABLE,
	    "%s", text);
	call_free(keda);
}

/* Streams */

/* Sends the value if it has changed. */
static void
stream_send(struct keda_call *keda, bool active)
{
	struct buf out = { 0 };
	enum err e = OK;

	if (!keda->sent || active != keda->active) {
		proto_put_number(&out, 1, active);
		e = grpc_send(keda->call, buf_str(&out));
		buf_fini(&out);
	}
	keda->sent = true;
	keda->active = active;
	if (e != OK)
		call_fail(keda, 503, "the client does not read the stream");
}

static void
stream_poll(void *data)
{
	struct keda_call *keda = data;
	uint64_t revision = replica_revision(keda->server->replica);
	struct arena *arena;
	struct value row = VALUE_UNDEF;
	struct state_view *view = NULL;
	struct diag diag = { 0 }, error = { 0 };
	uint64_t desired = 0;
	unsigned status;
	bool is_current = replica_is_healthy(keda->server->replica) &&
	    !replica_is_behind(keda->server->replica);
	enum err e = is_current ? OK : ERR_NOLEADER;

	if (e == OK && keda->checked_revision == revision)
		return; /* neither the target nor a role has changed */
	keda->checked_revision = revision;
	arena = arena_new();
	if (e == OK)
		e = replica_open_view(keda->server->replica, &view, &diag);
	if (e == OK)
		e = state_get(view, STATE_TABLE_TARGET, str_from_c(keda->key), arena, &row, &diag);
	state_view_close(view);
	if (e == OK)
		e = rbac_authorize(keda->request, &diag);
	status = desired_http_status(e, diag.text, row, &desired, &error);
	arena_free(arena);
	if (status == 200)
		stream_send(keda, desired != 0);
	else
		call_fail(keda, status, error.text);
}

static void
stream_start(struct keda_call *keda, struct value row, uint64_t desired)
{
	struct row_object_ref ref;
	struct http_principal client;

	grpc_get_principal(keda->call, &client);
	keda->quota = quota_acquire(&keda->server->keda_streams, &client);
	if (keda->quota == NULL) {
		call_fail(keda, 429, "too many concurrent streams");
		return;
	}
	row_object_ref_read(row, &ref);
	(void)snprintf(keda->key, sizeof(keda->key), STR_FMT, STR_ARG(ref.key));
	keda->timer = net_timer_new(keda->server->rt->loop, stream_poll, keda);
	net_timer_start(keda->timer, STREAM_MS, STREAM_MS);
	stream_send(keda, desired != 0);
}

/* Calls */

static void
on_target_found(struct request *request, enum err code, const char *text, struct value row,
    uint64_t revision, bool more)
{
	struct keda_call *keda = request->owner;
	struct diag diag = { 0 };
	uint64_t desired = 0;
	unsigned status = desired_http_status(code, text == NULL ? err_text(code) : text, row,
	    &desired, &diag);

	UNUSED(revision);
	UNUSED(more);
	keda->pending = false;
	if (keda->call == NULL) {
		call_free(keda);
	} else if (status != 200) {
		call_fail(keda, status, diag.text);
	} else if (keda->respond == NULL) {
		stream_start(keda, row, desired);
	} else {
		keda->respond(keda->call, desired);
		call_free(keda);
	}
}

static void
find_target(struct grpc_call *call, struct str message,
    void (*respond)(struct grpc_call *call, uint64_t desired))
{
	struct api_server *server = call->owner;
	struct keda_call *keda;
	struct wire_message command;
	struct request *request;
	struct rpc_principal principal;
	struct http_principal client;
	struct state_key key;
	struct diag diag = { 0 };

	if (keda_parse_ref(message, &key, &diag) != OK) {
		grpc_end(call, GRPC_INVALID_ARGUMENT, "%s", diag.text);
		return;
	}
	request = request_new(server->rpc);
	keda = mem_zalloc(sizeof(*keda));
	*keda = (struct keda_call){ .server = server,
		.call = call,
		.request = request,
		.pending = true,
		.respond = respond };
	call->data = keda;
	request->owner = keda;
	request->respond = on_target_found;
	grpc_get_principal(call, &client);
	request_set_principal(request, desired_principal(server->rt, &client, &principal));
	command = request_build_message(request->arena, DESIRED_FIND,
	    desired_args(request->arena, desired_pattern(request->arena, &key)),
	    DESIRED_TIMEOUT_MS);
	request_start(request, &command);
}

/* A GetMetricsRequest has the reference in field 1. Field 2, the metric name,
 * is ignored. */
void
keda_get_metrics(struct grpc_call *call, struct str message)
{
	struct proto in = proto_from(message);
	struct str reference = STR("");
	struct proto_field f;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			reference = f.bytes;
	find_target(call, reference, respond_metrics);
}

void
keda_is_active(struct grpc_call *call, struct str message)
{
	find_target(call, message, respond_active);
}

void
keda_stream_is_active(struct grpc_call *call, struct str message)
{
	find_target(call, message, NULL);
}
