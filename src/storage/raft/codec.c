/* Binary encoding of Raft RPC messages: a type byte, then big-endian fields in
 * the order of raft.h. AppendEntries has n * { term, type, length } followed by
 * the entry data, which becomes one batch. */
#include "storage/raft/codec.h"

#include <stdint.h>
#include <string.h>

enum { ENTRY_HEADER = 8 + 1 + 4 };
enum { RESULT_OF_PRE_VOTE = 1, RESULT_OF_VOTE = 2 };

static void
put_u8(struct buf *buf, unsigned value)
{
	buf_add_byte(buf, (char)value);
}

static void
put_u16(struct buf *buf, unsigned value)
{
	put_u8(buf, value >> 8);
	put_u8(buf, value & 0xff);
}

/* Cursor over received bytes. Reading past the end sets `bad` and yields zero. */
struct cursor {
	const unsigned char *p;
	size_t left;
	bool bad;
};

static const unsigned char *
consume(struct cursor *cursor, size_t len)
{
	const unsigned char *p = cursor->p;

	if (cursor->bad || cursor->left < len) {
		cursor->bad = true;
		return NULL;
	}
	cursor->p += len;
	cursor->left -= len;
	return p;
}

static uint64_t
get(struct cursor *cursor, size_t len)
{
	const unsigned char *p = consume(cursor, len);
	uint64_t value = 0;

	if (p == NULL)
		return 0;
	while (len-- != 0)
		value = value << 8 | *p++;
	return value;
}

#define get_u8(cursor) ((uint8_t)get(cursor, 1))
#define get_u16(cursor) ((uint16_t)get(cursor, 2))
#define get_u32(cursor) ((uint32_t)get(cursor, 4))
#define get_u64(cursor) get(cursor, 8)

static void
put_append_entries(const struct raft_append_entries *append, size_t max, struct buf *buf)
{
	size_t size = 4 * 8 + 4;
	unsigned n;

	for (n = 0; n < append->n_entries && n < CODEC_ENTRIES_MAX; n++) {
		size += ENTRY_HEADER + append->entries[n].buf.len;
		if (n != 0 && size > max)
			break;
	}
	buf_add_u64(buf, append->term);
	buf_add_u64(buf, append->prev_log_index);
	buf_add_u64(buf, append->prev_log_term);
	buf_add_u64(buf, append->leader_commit);
	buf_add_u32(buf, n);
	for (unsigned i = 0; i < n; i++) {
		buf_add_u64(buf, append->entries[i].term);
		put_u8(buf, append->entries[i].type);
		buf_add_u32(buf, (uint32_t)append->entries[i].buf.len);
	}
	for (unsigned i = 0; i < n; i++)
		buf_add(buf, append->entries[i].buf.base, append->entries[i].buf.len);
}

static void
get_append_entries(struct cursor *cursor, struct raft_append_entries *append)
{
	struct cursor data;
	uint64_t size = 0;
	unsigned char *batch;

	append->term = get_u64(cursor);
	append->prev_log_index = get_u64(cursor);
	append->prev_log_term = get_u64(cursor);
	append->leader_commit = get_u64(cursor);
	append->n_entries = get_u32(cursor);
	append->entries = NULL;
	if (append->n_entries > CODEC_ENTRIES_MAX ||
	    cursor->left / ENTRY_HEADER < append->n_entries)
		cursor->bad = true;
	if (cursor->bad || append->n_entries == 0)
		return;
	data = (struct cursor){ cursor->p + append->n_entries * ENTRY_HEADER,
		cursor->left - append->n_entries * ENTRY_HEADER, false };
	batch = raft_malloc(MAX(data.left, 1));
	append->entries = raft_calloc(append->n_entries, sizeof(*append->entries));
	memcpy(batch, data.p, data.left);
	for (unsigned i = 0; i < append->n_entries; i++) {
		struct raft_entry *entry = &append->entries[i];

		entry->term = get_u64(cursor);
		entry->type = get_u8(cursor);
		entry->buf.len = get_u32(cursor);
		entry->buf.base = batch + size;
		entry->batch = batch;
		size += entry->buf.len;
		/* libraft would write such entries but could not read them back. */
		if (entry->type < RAFT_COMMAND || entry->type > RAFT_CHANGE ||
		    entry->buf.len == 0 || entry->buf.len % 8 != 0 ||
		    entry->buf.len > CODEC_ENTRY_MAX || size > data.left)
			cursor->bad = true;
	}
	(void)consume(cursor, size);
}

static void
put_install_snapshot(const struct raft_install_snapshot *install, struct buf *buf)
{
	buf_add_u64(buf, install->term);
	buf_add_u64(buf, install->last_index);
	buf_add_u64(buf, install->last_term);
	buf_add_u64(buf, install->conf_index);
	buf_add_u64(buf, install->data.len);
	put_u16(buf, install->conf.n);
	for (unsigned i = 0; i < install->conf.n; i++) {
		const struct raft_server *server = &install->conf.servers[i];

		buf_add_u64(buf, server->id);
		put_u8(buf, (unsigned)server->role);
		put_u16(buf, (unsigned)strlen(server->address));
		buf_add_c(buf, server->address);
	}
}

static void
get_server(struct cursor *cursor, struct raft_configuration *conf)
{
	uint64_t id = get_u64(cursor);
	int role = get_u8(cursor);
	size_t len = get_u16(cursor);
	const unsigned char *p = consume(cursor, len);
	char address[CODEC_ADDRESS_MAX];

	if (cursor->bad || len == 0 || len >= sizeof(address) || memchr(p, 0, len) != NULL) {
		cursor->bad = true;
		return;
	}
	memcpy(address, p, len);
	address[len] = 0;
	if (id == 0 || raft_configuration_add(conf, id, address, role) != 0)
		cursor->bad = true;
}

static void
get_install_snapshot(struct cursor *cursor, struct buf *data, struct raft_install_snapshot *install)
{
	unsigned n;

	install->term = get_u64(cursor);
	install->last_index = get_u64(cursor);
	install->last_term = get_u64(cursor);
	install->conf_index = get_u64(cursor);
	install->data.len = get_u64(cursor);
	raft_configuration_init(&install->conf);
	n = get_u16(cursor);
	if (n == 0 || n > CODEC_SERVERS_MAX || install->data.len == 0 ||
	    install->data.len != data->len || install->last_index == 0 || install->last_term == 0)
		cursor->bad = true;
	for (unsigned i = 0; !cursor->bad && i < n; i++)
		get_server(cursor, &install->conf);
}

void
codec_write(const struct raft_message *message, size_t max, struct buf *buf)
{
	const struct raft_append_entries_result *result = &message->append_entries_result;
	const struct raft_request_vote *vote = &message->request_vote;
	const struct raft_request_vote_result *voted = &message->request_vote_result;
	const struct raft_timeout_now *now = &message->timeout_now;

	put_u8(buf, message->type);
	switch (message->type) {
	case RAFT_APPEND_ENTRIES:
		put_append_entries(&message->append_entries, max, buf);
		break;
	case RAFT_APPEND_ENTRIES_RESULT:
		buf_add_u64(buf, result->term);
		buf_add_u64(buf, result->rejected);
		buf_add_u64(buf, result->last_log_index);
		break;
	case RAFT_REQUEST_VOTE:
		buf_add_u64(buf, vote->term);
		buf_add_u64(buf, vote->candidate_id);
		buf_add_u64(buf, vote->last_log_index);
		buf_add_u64(buf, vote->last_log_term);
		put_u8(buf, vote->disrupt_leader);
		put_u8(buf, vote->pre_vote);
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		buf_add_u64(buf, voted->term);
		put_u8(buf, voted->vote_granted);
		put_u8(buf, libraft_is_pre_vote(voted) ? RESULT_OF_PRE_VOTE : RESULT_OF_VOTE);
		break;
	case RAFT_INSTALL_SNAPSHOT:
		put_install_snapshot(&message->install_snapshot, buf);
		break;
	case RAFT_TIMEOUT_NOW:
		buf_add_u64(buf, now->term);
		buf_add_u64(buf, now->last_log_index);
		buf_add_u64(buf, now->last_log_term);
		break;
	default:
		break;
	}
}

/* Decodes the fixed-length messages. */
static void
get_fixed_length(struct cursor *cursor, struct raft_message *message)
{
	struct raft_append_entries_result *result = &message->append_entries_result;
	struct raft_request_vote *vote = &message->request_vote;
	struct raft_request_vote_result *voted = &message->request_vote_result;
	struct raft_timeout_now *now = &message->timeout_now;
	unsigned pre_vote;

	switch (message->type) {
	case RAFT_APPEND_ENTRIES_RESULT:
		result->term = get_u64(cursor);
		result->rejected = get_u64(cursor);
		result->last_log_index = get_u64(cursor);
		break;
	case RAFT_REQUEST_VOTE:
		vote->term = get_u64(cursor);
		vote->candidate_id = get_u64(cursor);
		vote->last_log_index = get_u64(cursor);
		vote->last_log_term = get_u64(cursor);
		vote->disrupt_leader = get_u8(cursor) != 0;
		vote->pre_vote = get_u8(cursor) != 0;
		break;
	case RAFT_REQUEST_VOTE_RESULT:
		voted->term = get_u64(cursor);
		voted->vote_granted = get_u8(cursor) != 0;
		pre_vote = get_u8(cursor);
		libraft_set_pre_vote(voted, pre_vote == RESULT_OF_PRE_VOTE);
		if (pre_vote != RESULT_OF_PRE_VOTE && pre_vote != RESULT_OF_VOTE)
			cursor->bad = true;
		break;
	case RAFT_TIMEOUT_NOW:
		now->term = get_u64(cursor);
		now->last_log_index = get_u64(cursor);
		now->last_log_term = get_u64(cursor);
		break;
	default:
		cursor->bad = true;
	}
}

enum err
codec_read(const unsigned char *bytes, size_t len, struct buf *data,
    struct raft_message *ret_message, struct diag *diag)
{
	struct cursor cursor = { bytes, len, false };
	struct raft_message message;

	memset(&message, 0, sizeof(message));
	message.type = get_u8(&cursor);
	if (message.type == RAFT_APPEND_ENTRIES)
		get_append_entries(&cursor, &message.append_entries);
	else if (message.type == RAFT_INSTALL_SNAPSHOT)
		get_install_snapshot(&cursor, data, &message.install_snapshot);
	else
		get_fixed_length(&cursor, &message);
	if (cursor.bad || cursor.left != 0) {
		codec_free(&message);
		return err_set(diag, ERR_INVAL,
		    "a raft message of type %u and %zu bytes is malformed", message.type, len);
	}
	if (message.type == RAFT_INSTALL_SNAPSHOT) {
		/* The buffer can be handed over because libraft uses our allocator
		 * (shim_heap_install()). */
		message.install_snapshot.data.base = buf_take(data);
	}
	*ret_message = message;
	return OK;
}

/* The sender's term, and the highest log term and index that a message mentions. */
struct message_bounds {
	uint64_t term, log_term, index;
};

static struct message_bounds
append_entries_bounds(const struct raft_append_entries *append)
{
	struct message_bounds bounds = { append->term, append->prev_log_term,
		MAX(append->prev_log_index, append->leader_commit) };

	for (unsigned i = 0; i < append->n_entries; i++)
		bounds.log_term = MAX(bounds.log_term, append->entries[i].term);
	return bounds;
}

static struct message_bounds
get_bounds(const struct raft_message *message)
{
	const struct raft_append_entries_result *result = &message->append_entries_result;
	const struct raft_request_vote *vote = &message->request_vote;
	const struct raft_install_snapshot *install = &message->install_snapshot;
	const struct raft_timeout_now *now = &message->timeout_now;

	switch (message->type) {
	case RAFT_APPEND_ENTRIES:
		return append_entries_bounds(&message->append_entries);
	case RAFT_APPEND_ENTRIES_RESULT:
		return (struct message_bounds){ result->term, 0,
			MAX(result->rejected, result->last_log_index) };
	case RAFT_REQUEST_VOTE:
		return (struct message_bounds){ vote->term, vote->last_log_term,
			vote->last_log_index };
	case RAFT_REQUEST_VOTE_RESULT:
		return (struct message_bounds){ message->request_vote_result.term, 0, 0 };
	case RAFT_INSTALL_SNAPSHOT:
		return (struct message_bounds){ install->term, install->last_term,
			MAX(install->last_index, install->conf_index) };
	default:
		return (struct message_bounds){ now->term, now->last_log_term,
			now->last_log_index };
	}
}

bool
codec_is_plausible(const struct raft_message *message, uint64_t term)
{
	struct message_bounds bounds = get_bounds(message);

	return (bounds.term <= term || bounds.term - term <= CODEC_TERMS_AHEAD_MAX) &&
	    bounds.log_term <= bounds.term && bounds.index >> CODEC_INDEX_BITS == 0;
}

void
codec_free(struct raft_message *message)
{
	struct raft_append_entries *append = &message->append_entries;

	if (message->type == RAFT_APPEND_ENTRIES) {
		if (append->entries != NULL)
			raft_free(append->entries[0].batch);
		raft_free(append->entries);
	} else if (message->type == RAFT_INSTALL_SNAPSHOT) {
		raft_configuration_close(&message->install_snapshot.conf);
		raft_free(message->install_snapshot.data.base);
	}
}
