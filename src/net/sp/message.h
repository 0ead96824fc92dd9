/* nng messages, and a workaround for their leak. Private to net/sp.
 *
 * nng's WebSocket transport never frees a message whose write fails. A peer could
 * therefore leak a large message with each connection that it aborts. To tell such a
 * message from one that nng has freed, we keep a reference of our own. */
#pragma once

#include <nng/nng.h>

#include "base/base.h"

/* Returns a new message with a copy of `bytes`, at most SP_MESSAGE_MAX of them. */
nng_msg *sp_message_new(struct str bytes);

/* Returns true if the loaded nng keeps a message's reference count where `struct sent_messages`
 * expects it. Otherwise its functions would corrupt memory, so sp_check_library() fails. */
bool sp_message_layout_is_known(void);

/* The messages that were sent, and that nng may still hold.
 * Zero-initialize it. Not thread-safe. */
struct sent_messages {
	VEC(nng_msg *) held;
};

/* Tracks a message that is about to be sent. */
void sent_messages_add(struct sent_messages *sent, nng_msg *msg);

/* Frees the messages that nng has released. */
void sent_messages_prune(struct sent_messages *sent);

/* Moves all messages of `from` to `to`. */
void sent_messages_move(struct sent_messages *to, struct sent_messages *from);

/* Frees all messages, including leaked ones. The pipes that had them must be gone. */
void sent_messages_fini(struct sent_messages *sent);
