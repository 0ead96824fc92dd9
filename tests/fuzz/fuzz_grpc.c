/* Fuzzes the gRPC server's HTTP/2 session. The input follows a valid connection
 * preface, first in one piece and then in small chunks. Every pending call must
 * end in a response or a cancellation. */
#include <stdlib.h>

#include "net/grpc/session.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PENDING_MAX = 64 };

static struct grpc_call *pending[PENDING_MAX];

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static void
echo(struct grpc_call *call, struct str message)
{
	grpc_respond(call, message);
}

static void
hold_call(struct grpc_call *call, struct str message)
{
	unsigned i = 0;

	if (call->data != NULL) {
		(void)grpc_send(call, message);
		return;
	}
	while (i < PENDING_MAX && pending[i] != NULL)
		i++;
	if (i == PENDING_MAX) {
		grpc_end(call, GRPC_RESOURCE_EXHAUSTED, "too many pending calls");
		return;
	}
	pending[i] = call;
	call->data = &pending[i];
}

static void
on_cancel(struct grpc_call *call)
{
	struct grpc_call **at = call->data;

	must(*at == call);
	*at = NULL;
}

static const struct grpc_method methods[] = {
	{ "/E", HTTP_CALL, false, echo, NULL, NULL, "" },
	{ "/K", HTTP_CALL, false, hold_call, NULL, on_cancel, "" },
	{ "/S", HTTP_CALL, true, hold_call, NULL, on_cancel, "" },
};

static void
wake(void *data)
{
	UNUSED(data);
}

static void
identify(void *data, struct http_principal *ret)
{
	UNUSED(data);
	*ret = (struct http_principal){ .same_host = true };
}

static void
run_session(const uint8_t *data, size_t size, size_t chunk_size)
{
	static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
				      "\0\0\0\4\0\0\0\0";
	const struct grpc_config config = { .methods = methods, .n_methods = ARRAY_LEN(methods) };
	const struct http_listener local_listener = { .loopback = true };
	struct client_quota calls = { .resource = "calls", .max = 4 };
	const struct grpc_session_owner owner = { .config = &config,
		.listener = &local_listener,
		.calls = &calls,
		.wake = wake,
		.get_peer = identify };
	struct grpc_session *session = grpc_session_new(&owner);
	struct buf out = { 0 };
	bool ok = grpc_session_read(session, preface, sizeof(preface));
	size_t at, n;

	for (at = 0; ok && at < size; at += n) {
		n = MIN(chunk_size, size - at);
		ok = grpc_session_read(session, data + at, n);
		grpc_session_write(session, &out);
		buf_clear(&out);
	}
	if (pending[0] != NULL) {
		struct grpc_call *call = pending[0];

		pending[0] = NULL;
		grpc_respond(call, STR("later"));
	}
	(void)grpc_session_poll(session, clock_mono_ns() + 3600 * NS_PER_S);
	grpc_session_stop(session);
	grpc_session_write(session, &out);
	grpc_session_free(session);
	buf_fini(&out);
	for (unsigned i = 0; i < PENDING_MAX; i++)
		must(pending[i] == NULL);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	run_session(data, size, size + 1);
	run_session(data, size, 7);
	return 0;
}
