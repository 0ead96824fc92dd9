/* Encoding of the peer handshake: the hello message and the member list. */
#include <string.h>

#include "storage/raft/conn.h"

void
peer_hello_encode(const struct peers *peers, uint64_t to, unsigned char out[PEER_HELLO_SIZE])
{
	const struct member *member = peers->member;
	struct peer_status status;
	unsigned char *p = out;

	peers->events.get_status(&status, peers->data);
	memcpy(p, member->cluster_id, CLUSTER_ID_SIZE);
	p += CLUSTER_ID_SIZE;
	bytes_put_u64(p, member->id);
	bytes_put_u64(p + 8, to);
	p += 16;
	memcpy(p, member->incarnation, MEMBER_RANDOM_SIZE);
	memcpy(p + MEMBER_RANDOM_SIZE, member->run, MEMBER_RANDOM_SIZE);
	p += 2 * MEMBER_RANDOM_SIZE;
	bytes_put_u64(p, member->starts);
	bytes_put_u64(p + 8, status.last_index);
	p[16] = status.rejoining;
	memcpy(p + 17, member->recent_runs, sizeof(member->recent_runs));
	bytes_put_u64(p + 17 + sizeof(member->recent_runs), status.conf_index);
}

/* Accepts only printable text without spaces, because addresses are displayed
 * and stored in a space-separated file. */
static bool
is_address(const char *text)
{
	const char *at = text;

	while (*at > ' ' && *at <= '~')
		at++;
	return at != text && *at == 0;
}

bool
peer_hello_decode(const unsigned char *in, size_t len, struct member_hello *hello)
{
	const unsigned char *p = in;
	size_t address_len, list_at;

	if (len < PEER_HELLO_SIZE)
		return false;
	address_len = strnlen((const char *)in + PEER_HELLO_SIZE, len - PEER_HELLO_SIZE);
	if (address_len >= sizeof(hello->address))
		return false;
	memcpy(hello->address, in + PEER_HELLO_SIZE, address_len);
	hello->address[address_len] = 0;
	if (!is_address(hello->address))
		return false;
	/* An earlier version sends no member list. */
	list_at = MIN(PEER_HELLO_SIZE + address_len + 1, len);
	hello->n_members = 0;
	(void)member_list_decode(in + list_at, len - list_at, hello->members, &hello->n_members);

	memcpy(hello->cluster_id, p, CLUSTER_ID_SIZE);
	p += CLUSTER_ID_SIZE;
	hello->from = bytes_get_u64(p);
	hello->to = bytes_get_u64(p + 8);
	p += 16;
	memcpy(hello->incarnation, p, MEMBER_RANDOM_SIZE);
	memcpy(hello->run, p + MEMBER_RANDOM_SIZE, MEMBER_RANDOM_SIZE);
	p += 2 * MEMBER_RANDOM_SIZE;
	hello->starts = bytes_get_u64(p);
	hello->last_index = bytes_get_u64(p + 8);
	hello->rejoining = p[16] != 0;
	memcpy(hello->recent_runs, p + 17, sizeof(hello->recent_runs));
	hello->conf_index = bytes_get_u64(p + 17 + sizeof(hello->recent_runs));
	return true;
}

/* The list is a count, then each member's id and NUL-terminated address. */
void
member_list_encode(const struct peers *peers, struct buf *out)
{
	unsigned char id[8];

	buf_add_byte(out, (char)(peers->n + 1));
	bytes_put_u64(id, peers->member->id);
	buf_add(out, id, sizeof(id));
	buf_add(out, peers->member->address, strlen(peers->member->address) + 1);
	for (size_t i = 0; i < peers->n; i++) {
		const struct cluster_peer *peer = &peers->peers[i]->address;

		bytes_put_u64(id, peer->id);
		buf_add(out, id, sizeof(id));
		buf_add(out, peer->address, strlen(peer->address) + 1);
	}
}

size_t
member_list_decode(const unsigned char *bytes, size_t len,
    struct cluster_peer out[CLUSTER_MEMBERS_MAX], size_t *ret_n)
{
	size_t at = 1, n = len == 0 ? 0 : bytes[0];

	if (n == 0 || n > CLUSTER_MEMBERS_MAX)
		return 0;
	for (size_t i = 0; i < n; i++) {
		const unsigned char *end = len - at <= 8 ? NULL :
							   memchr(bytes + at + 8, 0, len - at - 8);
		size_t size = end == NULL ? 0 : (size_t)(end - (bytes + at + 8)) + 1;

		if (size == 0 || size > sizeof(out[i].address))
			return 0;
		out[i].id = bytes_get_u64(bytes + at);
		memcpy(out[i].address, bytes + at + 8, size);
		if (!is_address(out[i].address))
			return 0;
		at += 8 + size;
	}
	*ret_n = n;
	return at;
}
