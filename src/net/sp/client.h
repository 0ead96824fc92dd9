/* Messaging over nng's Scalability Protocols (SP): publish/subscribe,
 * request/reply and push/pull.
 *
 * Regent implements the listening sockets (PUB, REP, PULL) and SUB itself,
 * so that its resource limits apply. REQ and PUSH use nng, whose threads
 * hand responses to the loop. Call every function on the loop's thread; all
 * callbacks run there. Messages are opaque and at most BUS_MESSAGE_MAX
 * bytes.
 *
 * To avoid bugs in nng 1.5, sockets are opened once and closed only at
 * shutdown, and requests are never canceled; nng resends them after a
 * reconnect. Every socket has a receive limit. PUB silently drops messages
 * for a slow subscriber, so callers that need every message must number them
 * and request the missing ones. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "net/pki/pki.h"

enum bus_kind { BUS_PUB, BUS_SUB, BUS_REQ, BUS_REP, BUS_PUSH, BUS_PULL };

enum {
	BUS_MESSAGE_MAX = (1 << 20) + 1024, /* bytes of one message, sealed */
	BUS_BUFFER = 256, /* messages nng keeps per connection */
	BUS_REQUESTS_MAX = 5, /* a REQ's requests in flight */
};

struct bus;

/* A message arrived: SUB, PULL, or a request at a REP (then `reply` is not 0
 * and goes to bus_reply). `bytes` lives until the callback returns. */
typedef void bus_message_fn(void *owner, struct str bytes, uint64_t reply);
/* The answer to a request. */
typedef void bus_answer_fn(void *arg, struct str bytes);

/* Opens a socket of this kind on the loop. `on_message` may be NULL for PUB,
 * REQ and PUSH. */
MUST_CHECK enum err bus_open(uv_loop_t *loop, enum bus_kind kind,
    bus_message_fn *on_message, void *owner, struct bus **ret,
    struct diag *diag);
/* Closes; `bus` is freed when the loop has run once more. No callback comes
 * after this returns. Should nng hang, which it may (bus.c), that takes a
 * second, once in a process, and the memory is lost. NULL is fine. */
void bus_close(struct bus *bus);

/* What listens or dials from now on shows the certificate of these credentials,
 * and demands one of the same authorities (TLS 1.2, which is nng's): on
 * "tcp://..." only. nng does not tell whose it was: seal.h does. `pki` is
 * borrowed. */
void bus_secure(struct bus *bus, struct pki *pki);
/* Listens on "tcp://127.0.0.1:0", "ipc:///path" and the like; other than
 * loopback addresses are refused unless `insecure`, or with credentials. */
MUST_CHECK enum err bus_listen(struct bus *bus, const char *url, bool insecure,
    struct diag *diag);
/* The credentials have changed: whoever is connected to this listener is sent
 * away, and comes back by himself. Who dials takes them with bus_dial(). */
void bus_renew(struct bus *bus);
/* The port a TCP listener got. */
unsigned bus_port(const struct bus *bus);
/* Connects, and goes on trying for ever; the connection dialled before, if
 * any, is given up. nng now and then leaks some 4 KiB when that one was just
 * connecting: move seldom. */
MUST_CHECK enum err bus_dial(struct bus *bus, const char *url,
    struct diag *diag);

/* PUSH: sends or drops, never blocks. ERR_BUSY: there was no room or no
 * connection, the message was not taken. */
MUST_CHECK enum err bus_send(struct bus *bus, struct str bytes);
/* PUB: the same, to all whose certificate is of that region, or who need none;
 * "" = to everybody. */
void bus_publish(struct bus *bus, struct str region, struct str bytes);
bool bus_is_heard(const struct bus *bus); /* by anybody */
/* SUB: whose certificate the controller's connection shows; NULL = nobody knows. */
const struct pki_identity *bus_speaker(const struct bus *bus);
/* REQ: `on_answer` is called once, when an answer comes, from whichever
 * controller it may be; or never. ERR_BUSY when BUS_REQUESTS_MAX wait. */
MUST_CHECK enum err bus_ask(struct bus *bus, struct str bytes,
    bus_answer_fn *on_answer, void *arg);
/* REP: answers the request; once for each. */
void bus_reply(struct bus *bus, uint64_t reply, struct str bytes);

struct bus_stats {
	uint64_t sent, received, dropped; /* dropped: inbox full, or no room */
	unsigned in_flight; /* REQ */
};
struct bus_stats bus_stats(const struct bus *bus);

/* May it be dialled, if there is such a host? "tcp://HOST:PORT", "ipc://PATH". */
bool bus_url_is_good(const char *url);
/* Is the host of "scheme://host:port" a loopback address, or the scheme one
 * that never leaves the machine? */
bool bus_url_is_local(const char *url);
