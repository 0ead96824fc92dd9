/* This member's own history, for past.c and those who read it. */
#pragma once

#include <pthread.h>

#include "controller/internal.h"
#include "storage/history/history.h"

/* Documents that a tick saw, as JSON. */
struct past_offer {
	char digest[SHA256_HEX_SIZE];
	struct buf json;
	int64_t until_ns; /* monotonic */
};

struct past {
	struct controller *c;
	struct history *history;
	struct net_timer *timer;
	bool busy; /* a worker has it */
	/* The worker's, monotonic: when it packs again, and may look again for what
	 * decisions name. */
	int64_t due_ns, named_ns;
	pthread_mutex_t lock; /* of these two; any thread */
	VEC(struct past_offer) offers; /* the oldest first */
	size_t offered_bytes;
	/* Of the store thread: */
	bool added; /* since it wrote */
	bool told; /* that decisions are lost */
	struct history_record was; /* the last one, when it catches up */
	struct arena *arena;
};

/* A tick decides by these documents, which the state may have no more once a decision names
 * them: they are remembered for a while. Any thread. */
void past_offer(struct past *past, const char *digest, struct value documents);
/* The tick has decided by them: they go to the disk before it says so, for no other member
 * may have seen them, and this one may be killed. On a worker. */
void past_keep(struct past *past, const char *digest);
/* What the state, or that memory, still has of what decisions name: a bundle's archive, or
 * documents as JSON; empty where it has neither. Any thread. */
MUST_CHECK enum err past_find(struct controller *c, const char *digest,
    struct buf *ret, struct diag *diag);

/* -- past_ask.c: what this member lacks ----------------------------------------- */

/* This member lacks so many seconds of what is asked: where another one lacks less, it
 * answers the request, and else `here(data)` does. */
void past_search(struct request *request, int64_t lacks_s, net_fn *here,
    void *data);
/* Was the page before this one another member's? Then that is asked again. */
bool past_went_on(struct request *request);

/* -- past_read.c: what people ask --------------------------------------------- */

/* Members ask the same with `lacks`: how many seconds of that are missing there?
 *
 * {target, region, begin, end, limit, cursor, newest, whole, minutes, taped}: rows of decisions;
 * `whole` ones are of the kind past. With `taped` those of the first page that have no tape
 * count as missing. */
void past_list(struct request *request);
/* {region, width, begin, cursor}: closed slots of signals, as records (metrics/window/block.c). */
void past_signals(struct request *request);
/* {region, digest, offset}: a piece of a bundle, or of documents, that a decision of the
 * region names; or {region, version, offset}: of that version of its bundle. */
void past_named(struct request *request);
