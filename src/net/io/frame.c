/* Length-prefixed framing. A frame is encoded once and can be sent to many streams. */
#include "net/io/frame.h"

#include <arpa/inet.h>
#include <assert.h>
#include <string.h>

static bool
read_length(const unsigned char *header, uint64_t *ret_len)
{
	uint32_t be;

	memcpy(&be, header, sizeof(be));
	*ret_len = ntohl(be);
	return true;
}

static void
write_length(unsigned char *header, uint64_t len)
{
	uint32_t be = htonl((uint32_t)len);

	assert(len <= NET_FRAME_LIMIT);
	memcpy(header, &be, sizeof(be));
}

const struct net_framing net_frames = {
	.header = NET_FRAME_HEADER, .read = read_length, .write = write_length,
};

struct net_packet *
net_packet_new(const struct net_framing *framing, const struct str parts[],
    size_t n_parts)
{
	struct net_packet *packet;
	size_t len = 0, at;

	if (framing == NULL)
		framing = &net_frames;
	at = framing->header;
	assert(at <= NET_HEADER_MAX);
	for (size_t i = 0; i < n_parts; i++)
		len += parts[i].len;
	packet = mem_alloc(sizeof(*packet) + at + len);
	packet->refs = 1;
	packet->size = at + len;
	framing->write((unsigned char *)packet->bytes, len);
	for (size_t i = 0; i < n_parts; i++) {
		if (parts[i].len != 0)
			memcpy(packet->bytes + at, parts[i].p, parts[i].len);
		at += parts[i].len;
	}
	return packet;
}

struct net_packet *
net_packet_ref(struct net_packet *packet)
{
	packet->refs++;
	return packet;
}

void
net_packet_unref(struct net_packet *packet)
{
	if (packet != NULL && --packet->refs == 0)
		mem_free(packet);
}

size_t
net_packet_size(const struct net_packet *packet)
{
	return packet->size;
}
