/* Reference-counted outgoing frames with a length prefix. Private to net/io. */
#pragma once

#include "net/io/framed_stream.h"

extern const struct net_framing net_frames; /* ours */

struct net_packet {
	unsigned refs; /* the loop's thread alone counts them */
	size_t size;
	char bytes[]; /* header and frame */
};
