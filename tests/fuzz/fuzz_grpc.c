/* A connection's bytes, as they come from a client: first all at once, then the same in
 * small pieces, behind the greeting that HTTP/2 begins with. No bytes may do harm, and
 * whatever a method keeps is answered, or taken back. */
#include <stdlib.h>

#include "net/grpc/session.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { KEPT_MAX = 64 };

static struct grpc_call *kept[KEPT_MAX];

static void
must(bool holds)
{
	if (!holds)
		abort();
}

static void
echo(struct grpc_call *call, struct str message)
{
	grpc_answer(call, message);
}

static void
keep(struct grpc_call *call, struct str message)
{
	unsigned i = 0;

	if (call->data != NULL) {
		IGNORE_RESULT(grpc_send(call, message));
		return;
	}
	while (i < KEPT_MAX && kept[i] != NULL)
		i++;
	if (i == KEPT_MAX) {
		grpc_end(call, GRPC_RESOURCE_EXHAUSTED, "no room");
		return;
	}
	kept[i] = call;
	call->data = &kept[i];
}

static void
gone(struct grpc_call *call)
{
	struct grpc_call **at = call->data;

	must(*at == call);
	*at = NULL;
}

static const struct grpc_method methods[] = {
	{ "/E", HTTP_CALLER, false, echo, NULL, NULL, "" },
	{ "/K", HTTP_CALLER, false, keep, NULL, gone, "" },
	{ "/S", HTTP_CALLER, true, keep, NULL, gone, "" },
};

static void
wake(void *data)
{
	UNUSED(data);
}

static void
who(void *data, struct str authorization, struct http_who *ret)
{
	UNUSED(data);
	UNUSED(authorization);
	*ret = (struct http_who){ .here = true };
}

static void
play(const uint8_t *data, size_t size, size_t piece)
{
	static const char greeting[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	    "\0\0\0\4\0\0\0\0";
	const struct grpc_config config = { .methods = methods,
		.n_methods = ARRAY_LEN(methods) };
	const struct http_door door = { .loopback = true };
	struct client_quota calls = { .resource = "calls", .max = 4 };
	const struct grpc_session_owner owner = { .config = &config, .door = &door,
		.calls = &calls, .wake = wake, .who = who };
	struct grpc_session *session = grpc_session_new(&owner);
	struct buf out = { 0 };
	bool good = grpc_session_read(session, greeting, sizeof(greeting));
	size_t at, n;

	for (at = 0; good && at < size; at += n) {
		n = MIN(piece, size - at);
		good = grpc_session_read(session, data + at, n);
		grpc_session_write(session, &out);
		buf_clear(&out);
	}
	if (kept[0] != NULL) {
		struct grpc_call *call = kept[0];

		kept[0] = NULL;
		grpc_answer(call, STR("later"));
	}
	IGNORE_RESULT(grpc_session_poll(session, clock_mono_ns() + 3600 * NS_PER_S));
	grpc_session_stop(session);
	grpc_session_write(session, &out);
	grpc_session_free(session);
	buf_fini(&out);
	for (unsigned i = 0; i < KEPT_MAX; i++)
		must(kept[i] == NULL);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	play(data, size, size + 1);
	play(data, size, 7);
	return 0;
}
