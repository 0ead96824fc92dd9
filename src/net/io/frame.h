/* Frames on their way out, for stream.c; front door: net/io/stream.h. */
#pragma once

#include "net/io/stream.h"

extern const struct net_framing net_frames; /* ours */

struct net_packet {
	unsigned refs; /* the loop's thread alone counts them */
	size_t size;
	char bytes[]; /* header and frame */
};
