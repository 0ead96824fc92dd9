/* Reference counting of nng messages, which nng does not expose. */
#include "net/sp/message.h"

#include <assert.h>
#include <stdatomic.h>

#include "net/sp/websocket.h"

/* The layout of an nng_msg in nng 1.x. The daemons verify it before they start. */
struct message_layout {
	uint32_t header[16];
	size_t header_len;
	size_t capacity, len;
	uint8_t *buffer, *body;
	uint32_t pipe_id;
	atomic_int n_refs;
};

static atomic_int *
ref_count(nng_msg *msg)
{
	return &((struct message_layout *)msg)->n_refs;
}

bool
sp_message_layout_is_known(void)
{
	nng_msg *msg = sp_message_new(STR("abc"));
	const struct message_layout *layout = (struct message_layout *)msg;
	bool matches;

	nng_msg_set_pipe(msg, (nng_pipe){ 42 });
	matches = nng_msg_header(msg) == layout->header && layout->len == 3 &&
	    layout->body == nng_msg_body(msg) && layout->pipe_id == 42 &&
	    atomic_load(ref_count(msg)) == 1;
	nng_msg_free(msg);
	return matches;
}

nng_msg *
sp_message_new(struct str bytes)
{
	nng_msg *msg;

	assert(bytes.len <= SP_MESSAGE_MAX);
	MUST(nng_msg_alloc(&msg, bytes.len) == 0);
	if (bytes.len != 0)
		memcpy(nng_msg_body(msg), bytes.p, bytes.len);
	return msg;
}

void
sent_messages_add(struct sent_messages *sent, nng_msg *msg)
{
	sent_messages_prune(sent);
	atomic_fetch_add(ref_count(msg), 1);
	vec_push(&sent->held, msg);
}

void
sent_messages_prune(struct sent_messages *sent)
{
	for (size_t i = 0; i < sent->held.n;) {
		nng_msg *msg = sent->held.items[i];

		if (atomic_load(ref_count(msg)) > 1) {
			i++;
			continue;
		}
		nng_msg_free(msg);
		sent->held.items[i] = sent->held.items[--sent->held.n];
	}
}

void
sent_messages_move(struct sent_messages *to, struct sent_messages *from)
{
	while (from->held.n != 0) {
		nng_msg *msg = from->held.items[--from->held.n];

		vec_push(&to->held, msg);
	}
}

void
sent_messages_fini(struct sent_messages *sent)
{
	for (size_t i = 0; i < sent->held.n; i++) {
		atomic_store(ref_count(sent->held.items[i]), 1);
		nng_msg_free(sent->held.items[i]);
	}
	vec_fini(&sent->held);
}
