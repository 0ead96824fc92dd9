/* KEDA's external scaler.
 *
 * A question is the command that HTTP asks, too (desired.h), and so is what it means
 * where there is no number: an error, upon which KEDA does what its `fallback` says.
 *
 * Who streams is told at once, for a target that is to have some after none. What this
 * member has applied is good enough for that, as long as it hears the leader: when it
 * does not, the stream ends, and KEDA opens another one, at whichever member. It ends with
 * the role of who asks, too. */
#include "controller/server/keda.h"

#include <stdio.h>

#include "base/protobuf.h"
#include "controller/server/external_metrics.h"
#include "controller/server/internal.h"

#define METRIC "desired"

enum { STREAM_MS = 1000 }; /* between two looks */

struct scaling { /* a question, or a stream */
	struct api_server *server;
	struct grpc_call *call; /* NULL: it is gone */
	struct request *request; /* says who asks, and is there until the end */
	bool asking; /* its answer is still to come */
	void (*tell)(struct grpc_call *call, uint64_t desired); /* NULL: a stream */
	char key[STATE_KEY_TEXT_MAX]; /* that is streamed */
	struct quota_holder *sitter; /* of a stream, whose place it has */
	struct net_timer *timer;
	bool told, active; /* as it was told */
	uint64_t looked; /* the revision that this is of */
};

/* -- messages ----------------------------------------------------------------- */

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
keda_read(struct str message, struct state_key *ret, struct diag *diag)
{
	struct proto in = proto_from(message);
	struct state_key said = { .name = STR("") };
	struct str own = STR("");
	struct proto_field f;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			own = f.bytes;
		else if (f.tag == PROTO_BYTES(2))
			said.space = f.bytes;
		else if (f.tag == PROTO_BYTES(3))
			read_metadata(f.bytes, &said);
	if (said.name.len == 0)
		said.name = own;
	if (in.broken || said.name.len == 0)
		return err_set(diag, ERR_INVAL, "the message is no "
		    "ScaledObjectRef with a name");
	*ret = said;
	return OK;
}

static void
answer(struct grpc_call *call, struct buf *message)
{
	grpc_answer(call, buf_str(message));
	buf_fini(message);
}

void
keda_take_spec(struct grpc_call *call, struct str message)
{
	struct buf out = { 0 };
	size_t spec = proto_begin(&out, 1);

	UNUSED(message);
	proto_add_bytes(&out, 1, STR(METRIC));
	proto_put_number(&out, 2, 1); /* of it, a replica */
	proto_end(&out, spec);
	answer(call, &out);
}

static void
tell_metrics(struct grpc_call *call, uint64_t desired)
{
	struct buf out = { 0 };
	size_t value = proto_begin(&out, 1);

	proto_add_bytes(&out, 1, STR(METRIC));
	proto_put_number(&out, 2, desired);
	proto_end(&out, value);
	answer(call, &out);
}

static void
tell_active(struct grpc_call *call, uint64_t desired)
{
	struct buf out = { 0 };

	proto_put_number(&out, 1, desired != 0);
	answer(call, &out);
}

/* -- how it ends ------------------------------------------------------------------ */

static void
scaling_free(struct scaling *scaling)
{
	net_timer_free(scaling->timer);
	quota_release(&scaling->server->keda_streams, scaling->sitter);
	request_free(scaling->request);
	mem_free(scaling);
}

void
keda_gone(struct grpc_call *call)
{
	struct scaling *scaling = call->data;

	scaling->call = NULL;
	if (scaling->asking)
		scaling->request->forwarding.gone = true; /* found() comes still */
	else
		scaling_free(scaling);
}

static void
scaling_fail(struct scaling *scaling, unsigned http, const char *text)
{
	grpc_end(scaling->call, http == 400 ? GRPC_INVALID_ARGUMENT :
	    http == 403 ? GRPC_PERMISSION_DENIED :
	    http == 404 ? GRPC_NOT_FOUND :
	    http == 429 ? GRPC_RESOURCE_EXHAUSTED : GRPC_UNAVAILABLE, "%s",
	    text);
	scaling_free(scaling);
}

/* -- streams ---------------------------------------------------------------------- */

/* Tells what is news. */
static void
stream_tell(struct scaling *scaling, bool active)
{
	struct buf out = { 0 };
	enum err e = OK;

	if (!scaling->told || active != scaling->active) {
		proto_put_number(&out, 1, active);
		e = grpc_send(scaling->call, buf_str(&out));
		buf_fini(&out);
	}
	scaling->told = true;
	scaling->active = active;
	if (e != OK)
		scaling_fail(scaling, 503, "what was sent is not read");
}

static void
stream_poll(void *data)
{
	struct scaling *scaling = data;
	uint64_t revision = replica_revision(scaling->server->replica);
	struct arena *arena;
	struct value row = VALUE_UNDEF;
	struct state_view *view = NULL;
	struct diag diag = { 0 }, why = { 0 };
	uint64_t desired = 0;
	unsigned status;
	enum err e = replica_is_healthy(scaling->server->replica) ?
	    OK :
	    ERR_NOLEADER;

	if (e == OK && scaling->looked == revision)
		return; /* neither the target nor a role has changed */
	scaling->looked = revision;
	arena = arena_new();
	if (e == OK)
		e = replica_open_view(scaling->server->replica, &view, &diag);
	if (e == OK)
		e = state_get(view, STATE_TABLE_TARGET,
		    str_from_c(scaling->key), arena, &row, &diag);
	state_view_close(view);
	if (e == OK && !rbac_row_is_visible(scaling->request, row))
		e = err_set(&diag, ERR_DENIED, STR_FMT " has no role there any "
		    "more", STR_ARG(scaling->request->principal));
	status = desired_judge(e, diag.text, row, &desired, &why);
	arena_free(arena);
	if (status == 200)
		stream_tell(scaling, desired != 0);
	else
		scaling_fail(scaling, status, why.text);
}

static void
stream_start(struct scaling *scaling, struct value row, uint64_t desired)
{
	struct row_object_ref named;
	struct http_who who;

	grpc_who(scaling->call, &who);
	scaling->sitter = quota_acquire(&scaling->server->keda_streams, &who);
	if (scaling->sitter == NULL) {
		scaling_fail(scaling, 429, "too many streams at once");
		return;
	}
	row_object_ref_read(row, &named);
	IGNORE_RESULT(snprintf(scaling->key, sizeof(scaling->key), STR_FMT,
	    STR_ARG(named.key)));
	scaling->timer = net_timer_new(scaling->server->rt->loop, stream_poll,
	    scaling);
	net_timer_start(scaling->timer, STREAM_MS, STREAM_MS);
	stream_tell(scaling, desired != 0);
}

/* -- questions ---------------------------------------------------------------------- */

static void
found(struct request *request, enum err code, const char *text,
    struct value row, uint64_t revision, bool more)
{
	struct scaling *scaling = request->owner;
	struct diag diag = { 0 };
	uint64_t desired = 0;
	unsigned status = desired_judge(code, text == NULL ? err_text(code) :
	    text, row, &desired, &diag);

	UNUSED(revision);
	UNUSED(more);
	scaling->asking = false;
	if (scaling->call == NULL) {
		scaling_free(scaling);
	} else if (status != 200) {
		scaling_fail(scaling, status, diag.text);
	} else if (scaling->tell == NULL) {
		stream_start(scaling, row, desired);
	} else {
		scaling->tell(scaling->call, desired);
		scaling_free(scaling);
	}
}

static void
find(struct grpc_call *call, struct str message,
    void (*tell)(struct grpc_call *call, uint64_t desired))
{
	struct api_server *server = call->owner;
	struct scaling *scaling;
	struct wire_message asks;
	struct request *request;
	struct rpc_principal person;
	struct http_who who;
	struct state_key said;
	struct diag diag = { 0 };

	if (keda_read(message, &said, &diag) != OK) {
		grpc_end(call, GRPC_INVALID_ARGUMENT, "%s", diag.text);
		return;
	}
	request = request_new(server->rpc);
	scaling = mem_zalloc(sizeof(*scaling));
	*scaling = (struct scaling){ .server = server, .call = call,
		.request = request, .asking = true, .tell = tell };
	call->data = scaling;
	request->owner = scaling;
	request->respond = found;
	grpc_who(call, &who);
	request_set_principal(request, desired_who(server->rt, &who, &person));
	asks = request_build_message(request->arena, DESIRED_FIND, desired_args(
	    request->arena, desired_pattern(request->arena, &said)),
	    DESIRED_ANSWER_MS);
	request_start(request, &asks);
}

/* {1: the reference, 2: the metric's name, of which there is one} */
void
keda_take_metrics(struct grpc_call *call, struct str message)
{
	struct proto in = proto_from(message);
	struct str reference = STR("");
	struct proto_field f;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			reference = f.bytes;
	find(call, reference, tell_metrics);
}

void
keda_take_active(struct grpc_call *call, struct str message)
{
	find(call, message, tell_active);
}

void
keda_take_stream(struct grpc_call *call, struct str message)
{
	find(call, message, NULL);
}
