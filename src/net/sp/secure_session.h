/* Authenticated encryption for nng sockets, which do not expose the peer's
 * certificate.
 *
 * An agent and a member perform one handshake. Each signs with its
 * certificate's key, and they agree on session keys with X25519. Messages
 * are then numbered and encrypted with AES-256-GCM, which prevents reading,
 * forgery and replay.
 *
 *	agent	hello: certificate, key share, signature
 *	member	welcome: certificate, key share, a signature that covers
 *		the hello, and the keys for its publications
 *	agent	request N
 *	member	response N, or a refusal
 *
 * Publications are numbered, encrypted with a per-region key and signed once
 * for all subscribers. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "net/pki/pki.h"

enum {
	SEAL_MORE = 1024, /* bytes that a sealed message is longer, at most */
	SEAL_WINDOW = 64, /* questions may come so much out of order */
	SEAL_KEY_SIZE = 32,
	SEAL_TAG_SIZE = 8,
};

enum seal_kind {
	SEAL_HELLO = 'H',
	SEAL_WELCOME = 'W',
	SEAL_MESSAGE = 'S',
	SEAL_REFUSAL = 'R',
	SEAL_PUBLICATION = 'P',
};

/* Why a message was not answered. Anybody could have sent a refusal: who gets
 * one may greet again, and no more. */
enum seal_why {
	SEAL_UNKNOWN = 1, /* there is no such session (any more) */
	SEAL_REPEATED, /* it came before, and the answer was lost */
	SEAL_STRANGER, /* the certificate, or what it signed, is not believed */
	SEAL_VERSION, /* it speaks another version of the protocol */
	SEAL_BUSY, /* later */
};

/* What is published to some: a name that tells them theirs, and a key. */
struct seal_stream {
	unsigned char tag[SEAL_TAG_SIZE], key[SEAL_KEY_SIZE];
};
/* What an agent hears: its region's publications, and those to all regions. */
struct seal_tuning {
	struct seal_stream streams[2];
	uint64_t number; /* the last publication that it heard */
};

/* One side of a session; keeps nothing of `pki`. */
struct seal;
void seal_free(struct seal *seal); /* NULL is fine */
uint64_t seal_id(const struct seal *seal); /* chosen by the member */
/* The other side, once it is proved. */
const struct pki_identity *seal_peer(const struct seal *seal);
/* When the other side's certificate ends. */
int64_t seal_until_ns(const struct seal *seal);

/* -- the agent ------------------------------------------------------------- */

/* Appends a hello. */
struct seal *seal_new(const struct pki *pki, struct buf *hello);
/* The member's welcome. ERR_DENIED: it is none, or no answer to this hello;
 * ERR_VERSION. After an error there is no session. */
MUST_CHECK enum err seal_welcomed(struct seal *seal, const struct pki *pki,
    struct str welcome, struct seal_tuning *ret_tuning, struct diag *diag);
/* Appends the question, under a number of its own. */
uint64_t seal_ask(struct seal *seal, struct str plain, struct buf *out);
/* The answer to that question. */
MUST_CHECK enum err seal_answered(const struct seal *seal, uint64_t number,
    struct str bytes, struct buf *plain, struct diag *diag);

/* -- the member -------------------------------------------------------------- */

/* Who says hello? ERR_DENIED: nobody that can prove it; ERR_VERSION. */
MUST_CHECK enum err seal_greeted(const struct pki *pki, struct str hello,
    struct seal **ret_seal, struct diag *diag);
/* Appends the welcome, once. */
void seal_welcome(struct seal *seal, const struct pki *pki,
    const struct seal_tuning *tuning, struct buf *out);
/* A question, which is new. ERR_CONFLICT: it came before; ERR_DENIED. */
MUST_CHECK enum err seal_asked(struct seal *seal, struct str bytes,
    uint64_t *ret_number, struct buf *plain, struct diag *diag);
/* Appends the answer to it; once for each. */
void seal_answer(const struct seal *seal, uint64_t number, struct str plain,
    struct buf *out);

/* -- without a session --------------------------------------------------------- */

/* What a message claims to be; 0 for none of these. */
enum seal_kind seal_kind_of(struct str bytes);
/* The session that a message or refusal names; 0 for none. */
uint64_t seal_id_of(struct str bytes);
void seal_refuse(uint64_t id, enum seal_why why, struct buf *out);
enum seal_why seal_why_of(struct str refusal); /* 0: it makes no sense */

/* -- publications ---------------------------------------------------------------- */

/* The stream of that name, from a secret that lives as long as the process. */
struct seal_stream seal_stream(const unsigned char secret[SEAL_KEY_SIZE],
    struct str name);
/* Appends it, signed. `number` grows with each that has this secret. */
void seal_publish(const struct pki *pki, const struct seal_stream *stream,
    uint64_t number, struct str plain, struct buf *out);
/* Is it meant for this agent? The stream, or NULL. */
const struct seal_stream *seal_stream_of(const struct seal_tuning *tuning,
    struct str publication);
/* Did the session's member publish this, and after what was heard last? Where the
 * connection that it came on is a member's (`proved`) its signature is not looked
 * at: that takes most of the time. Of a stream that is not ours it is ERR_NOTFOUND,
 * an old one is ERR_CONFLICT. */
MUST_CHECK enum err seal_heard(const struct seal *seal,
    struct seal_tuning *tuning, struct str publication, bool proved,
    struct buf *plain, struct diag *diag);
