/* Chunked upload of a bundle, document or backup through the Raft log. */
#pragma once

#include "controller/replica/replica.h"

/* A whole blob, or a part of it that starts at a chunk boundary. */
struct blob_range {
	const char *sha256; /* of the whole blob */
	struct str bytes; /* not empty */
	uint64_t first; /* index of the first chunk in `bytes` */
	struct str region; /* whose quota the bytes count toward; may be empty */
	struct str namespace; /* likewise, within that region */
};

/* Proposes the chunks one at a time. Calls `done` once, with the result of the
 * last chunk or of the first one that failed. `arena`, `principal` and the
 * bytes must stay valid until then. Call on the event loop thread. */
void blob_upload_start(struct replica *replica, struct arena *arena, struct str principal,
    const struct blob_range *bytes, replica_done_fn *done, void *data);
