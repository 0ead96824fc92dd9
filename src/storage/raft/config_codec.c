/* Raft configuration entries in libraft's encoding: { 1, n, n * { id, address,
 * role } }. The version and roles are one byte, other numbers are 8 bytes
 * little-endian, and addresses end with a NUL. */
#include "storage/raft/config_codec.h"

#include <string.h>

#include "storage/raft/io_shim.h"

enum { CONF_FORMAT = 1, CONF_SERVERS_MAX = 32 };

struct cursor {
	const unsigned char *p;
	size_t left;
	bool bad;
};

static uint64_t
get(struct cursor *cursor, size_t len)
{
	uint64_t value = 0;

	if (cursor->left < len) {
		cursor->bad = true;
		return 0;
	}
	for (size_t i = 0; i < len; i++)
		value |= (uint64_t)cursor->p[i] << 8 * i;
	cursor->p += len;
	cursor->left -= len;
	return value;
}

static const char *
get_text(struct cursor *cursor)
{
	const char *text = (const char *)cursor->p;
	const void *end = memchr(text, 0, cursor->left);
	size_t len;

	if (end == NULL) {
		cursor->bad = true;
		return "";
	}
	len = (size_t)((const char *)end - text) + 1;
	cursor->p += len;
	cursor->left -= len;
	return text;
}

bool
conf_decode(const void *bytes, size_t len, struct raft_configuration *ret)
{
	struct cursor cursor = { bytes, len, false };
	struct raft_configuration conf;
	uint64_t n;

	raft_configuration_init(&conf);
	cursor.bad = get(&cursor, 1) != CONF_FORMAT;
	n = get(&cursor, 8);
	cursor.bad |= n > CONF_SERVERS_MAX;
	for (uint64_t i = 0; !cursor.bad && i < n; i++) {
		uint64_t id = get(&cursor, 8);
		const char *address = get_text(&cursor);
		int role = (int)get(&cursor, 1);

		cursor.bad |= raft_configuration_add(&conf, id, address,
		    role) != 0;
	}
	if (cursor.bad) {
		raft_configuration_close(&conf);
		return false;
	}
	*ret = conf;
	return true;
}

void
conf_fini(struct conf *conf)
{
	buf_fini(&conf->snapshot);
}

void
conf_save_snapshot(struct conf *conf, const struct raft_snapshot *snapshot)
{
	struct raft_buffer bytes;

	if (snapshot == NULL ||
	    raft_configuration_encode(&snapshot->configuration, &bytes) != 0)
		return;
	buf_clear(&conf->snapshot);
	buf_add(&conf->snapshot, bytes.base, bytes.len);
	conf->index = snapshot->configuration_index;
	raft_free(bytes.base);
}

/* Returns the index of the latest configuration entry before `end`, or 0. */
static raft_index
newest_below(const struct raft *raft, raft_index end)
{
	raft_index i = end;

	while (--i > raft->log.offset) {
		const struct raft_entry *entry = shim_entry_at(raft, i);

		if (entry != NULL && entry->type == RAFT_CHANGE)
			return i;
	}
	return 0;
}

/* Sets libraft's configuration indexes for the configuration at index `at`, or
 * in the snapshot if 0. */
static void
set_config_index(const struct conf *conf, struct raft *raft, raft_index at)
{
	raft->configuration_uncommitted_index = 0;
	if (at > raft->last_applied) {
		raft->configuration_uncommitted_index = at;
		at = newest_below(raft, raft->last_applied + 1);
	}
	raft->configuration_index = at != 0 ? at : conf->index;
}

void
conf_start(const struct conf *conf, struct raft *raft)
{
	raft_index at = newest_below(raft, raft_last_index(raft) + 1);

	if (at > conf->index)
		set_config_index(conf, raft, at);
}

raft_index
conf_truncation_index(const struct raft *raft,
    const struct raft_append_entries *append)
{
	raft_index newest = raft->configuration_uncommitted_index;

	if (newest == 0 || append->term < raft->current_term ||
	    shim_is_installing(raft) || (append->prev_log_index != 0 &&
	    shim_term_at(raft, append->prev_log_index) !=
	    append->prev_log_term))
		return 0;
	for (unsigned i = 0; i < append->n_entries; i++) {
		raft_index index = append->prev_log_index + 1 + i;
		raft_term term = shim_term_at(raft, index);

		if (term == 0 || index > newest)
			return 0;
		if (term != append->entries[i].term)
			return index <= raft->commit_index ? 0 : index;
	}
	return 0;
}

void
conf_rollback(const struct conf *conf, struct raft *raft, raft_index truncate_at)
{
	struct str bytes = buf_str(&conf->snapshot);
	raft_index at = newest_below(raft, truncate_at);
	struct raft_configuration previous;
	const struct raft_entry *entry;

	if (at != 0) {
		entry = shim_entry_at(raft, at);
		bytes = str_from(entry->buf.base, entry->buf.len);
	}
	if (!conf_decode(bytes.p, bytes.len, &previous))
		return; /* libraft will abort */
	raft_configuration_close(&raft->configuration);
	raft->configuration = previous;
	set_config_index(conf, raft, at);
}

bool
conf_is_stuck(const struct raft *raft)
{
	return raft->configuration_uncommitted_index != 0 &&
	    raft->configuration_uncommitted_index <= raft->last_applied;
}
