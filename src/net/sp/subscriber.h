/* SP subscriber (SUB) for a controller's publications. Private to net/sp. */
#pragma once

#include "net/sp/client.h"

struct subscriber;

struct subscriber *subscriber_new(uv_loop_t *loop, bus_message_fn *on_message,
    void *owner);
/* No callback comes after this returns; freed when the loop has run. */
void subscriber_free(struct subscriber *subscriber);
/* Connects to a PUB, and goes on trying for ever; to no other any more. `pki` is
 * borrowed; NULL = in the clear. */
MUST_CHECK enum err subscriber_dial(struct subscriber *subscriber,
    const char *url, struct pki *pki, struct diag *diag);
/* Whose certificate the connection shows; NULL where nobody can tell. */
const struct pki_identity *
subscriber_speaker(const struct subscriber *subscriber);
