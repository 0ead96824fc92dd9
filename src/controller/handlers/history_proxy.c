/* Proxies a history query to the member with the most complete data, when this
 * member is new or was down. Later pages go to the same member. */
#include <inttypes.h>

#include "controller/handlers/internal.h"
#include "controller/replica/history_writer.h"

enum {
	PROBE_TIMEOUT_MS = 1500,
	MIN_GAIN_S = 60, /* a smaller gain is not worth proxying */
};

struct search {
	struct request *request;
	int64_t missing_s; /* the smallest gap so far */
	uint64_t member; /* that has it; 0 for this member */
	size_t waiting;
	net_fn *local;
	void *data;
};

struct probe {
	struct search *search;
	uint64_t member;
};

static void
search_end(struct search *search)
{
	struct request *request = search->request;

	if (search->member == 0)
		search->local(search->data);
	else
		request_proxy(request, search->member, request->args);
}

static void
on_probe_response(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	const struct probe *probe = data;
	struct search *search = probe->search;
	struct arena *arena = search->request->arena;
	struct wire_forwarded msg = { .result = VALUE_UNDEF };
	struct wire_message message;
	int64_t missing_s;

	if (e == OK)
		e = wire_decode(arena, str_from(arena_memdup(arena, bytes, len), len),
		    WIRE_CHANNEL_PEER, &message, NULL);
	if (e == OK && message.type == WIRE_FORWARDED)
		wire_forwarded_read(message.fields, &msg);
	if (value_is_number(msg.result) && value_to_int64(msg.result, &missing_s) &&
	    missing_s >= 0 && missing_s < search->missing_s - MIN_GAIN_S) {
		search->missing_s = missing_s;
		search->member = probe->member;
	}
	if (--search->waiting == 0)
		search_end(search);
}

static void
send_probe(struct search *search, uint64_t member, struct str encoded)
{
	struct probe *probe = arena_alloc(search->request->arena, sizeof(*probe));

	*probe = (struct probe){ search, member };
	search->waiting += cluster_request(replica_cluster(search->request->replica), member,
			       encoded.p, encoded.len, PROBE_TIMEOUT_MS, on_probe_response,
			       probe) == OK;
}

void
history_proxy_search(struct request *request, int64_t missing_s, net_fn *local, void *data)
{
	struct search *search = arena_zalloc(request->arena, sizeof(*search));
	struct cluster_status status;
	struct buf encoded = { 0 };

	*search = (struct search){ .request = request,
		.missing_s = missing_s,
		.waiting = 1, /* held until all requests are sent */
		.local = local,
		.data = data };
	if (missing_s > MIN_GAIN_S && !request->forwarding.forwarded && !request->routing.stale &&
	    request_encode(request,
		value_object_with(request->arena, request->args, value_string_c("missing_only"),
		    value_bool(true)),
		&encoded, NULL) == OK) {
		cluster_status(replica_cluster(request->replica), &status);
		for (size_t i = 1; i < status.n_members; i++)
			send_probe(search, status.members[i].id, buf_str(&encoded));
	}
	buf_fini(&encoded);
	if (--search->waiting == 0)
		search_end(search);
}

bool
history_proxy_continue(struct request *request)
{
	struct str cursor = request->routing.cursor;
	ptrdiff_t colon = str_find(cursor, STR(":"), 0);
	uint64_t member;

	if (colon < 0 || request->forwarding.forwarded ||
	    !str_to_u64(str_from(cursor.p, (size_t)colon), &member))
		return false;
	cursor = str_from(cursor.p + colon + 1, cursor.len - (size_t)colon - 1);
	request_proxy(request, member,
	    value_object_with(request->arena, request->args, value_string_c("cursor"),
		value_string(cursor)));
	return true;
}
