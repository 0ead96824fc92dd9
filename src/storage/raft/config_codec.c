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

		cursor.bad |= raft_configuration_add(&conf, id, address, role) != 0;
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

	if (snapshot == NULL || raft_configuration_encode(&snapshot->configuration, &bytes) != 0)
		return;
	buf_clear(&conf->snapshot);
	buf_add(&conf->snapshot, bytes.base, bytes.len);
	conf->index = snapshot->configuration_index;
	raft_free(bytes.base);
}

raft_index
conf_newest_below(const struct raft *raft, raft_index end)
{
	raft_index i = end;

	while (--i > libraft_log(raft)->offset) {
		const struct raft_entry *entry = shim_entry_at(raft, i);

		if (entry != NULL && entry->type == RAFT_CHANGE)
			return i;
	}
	return 0;
}

raft_index
conf_load(const struct conf *conf, const struct raft *raft, raft_index end,
    struct raft_configuration *configuration)
{
	struct str bytes = buf_str(&conf->snapshot);
	raft_index at = conf_newest_below(raft, end);
	struct raft_configuration loaded;

	if (at > conf->index) {
		const struct raft_entry *entry = shim_entry_at(raft, at);

		bytes = str_from(entry->buf.base, entry->buf.len);
	}
	if (!conf_decode(bytes.p, bytes.len, &loaded))
		return 0;
	raft_configuration_close(configuration);
	*configuration = loaded;
	return MAX(at, conf->index);
}

const struct raft_server *
conf_find(const struct raft_configuration *configuration, raft_id id)
{
	for (unsigned i = 0; i < configuration->n; i++)
		if (configuration->servers[i].id == id)
			return &configuration->servers[i];
	return NULL;
}

bool
conf_is_sole_voter(const struct raft_configuration *configuration, raft_id id)
{
	for (unsigned i = 0; i < configuration->n; i++)
		if ((configuration->servers[i].role == RAFT_VOTER) !=
		    (configuration->servers[i].id == id))
			return false;
	return conf_find(configuration, id) != NULL;
}
