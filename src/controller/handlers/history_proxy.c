/* History that this member lacks, for it is new or was away: the one that lacks least of it
 * answers instead, and the next pages come from there, too. */
#include <inttypes.h>

#include "controller/handlers/internal.h"
#include "controller/replica/history_writer.h"

enum {
	ASK_MS = 1500,
	LESS_S = 60, /* for less nobody is asked */
};

struct search {
	struct request *request;
	int64_t lacks_s; /* the least so far, */
	uint64_t member; /* and who says so; 0 = this one */
	size_t waiting;
	net_fn *here;
	void *data;
};

struct asking {
	struct search *search;
	uint64_t member;
};

static void
search_end(struct search *search)
{
	struct request *request = search->request;

	if (search->member == 0)
		search->here(search->data);
	else
		request_proxy(request, search->member, request->args);
}

static void
search_hear(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	const struct asking *asking = data;
	struct search *search = asking->search;
	struct arena *arena = search->request->arena;
	struct wire_forwarded said = { .result = VALUE_UNDEF };
	struct wire_message message;
	int64_t lacks_s;

	if (e == OK)
		e = wire_decode(arena,
		    str_from(arena_memdup(arena, bytes, len), len),
		    WIRE_CHANNEL_PEER, &message, NULL);
	if (e == OK && message.type == WIRE_FORWARDED)
		wire_forwarded_read(message.fields, &said);
	if (value_is_number(said.result) &&
	    value_to_int64(said.result, &lacks_s) && lacks_s >= 0 &&
	    lacks_s < search->lacks_s - LESS_S) {
		search->lacks_s = lacks_s;
		search->member = asking->member;
	}
	if (--search->waiting == 0)
		search_end(search);
}

static void
search_ask(struct search *search, uint64_t member, struct str question)
{
	struct asking *asking = arena_alloc(search->request->arena,
	    sizeof(*asking));

	*asking = (struct asking){ search, member };
	search->waiting +=
	    cluster_request(replica_cluster(search->request->replica), member,
		question.p, question.len, ASK_MS, search_hear, asking) == OK;
}

void
history_proxy_search(struct request *request, int64_t lacks_s, net_fn *here,
    void *data)
{
	struct search *search = arena_zalloc(request->arena, sizeof(*search));
	struct cluster_status status;
	struct buf question = { 0 };

	*search = (struct search){ .request = request,
		.lacks_s = lacks_s,
		.waiting = 1, /* until all are asked */
		.here = here,
		.data = data };
	if (lacks_s > LESS_S && !request->forwarding.forwarded &&
	    !request->routing.stale &&
	    request_encode(request,
		value_object_with(request->arena, request->args,
		    value_string_c("lacks"), value_bool(true)),
		&question, NULL) == OK) {
		cluster_status(replica_cluster(request->replica), &status);
		for (size_t i = 1; i < status.n_members; i++)
			search_ask(search, status.members[i].id,
			    buf_str(&question));
	}
	buf_fini(&question);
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
	    value_object_with(request->arena, request->args,
		value_string_c("cursor"), value_string(cursor)));
	return true;
}
