/* What the files of source share. */
#pragma once

#include "metrics/collect/mapping.h"

/* Hands a draft to the owner and counts how it fared. */
void source_give(const struct source_owner *owner, const char *source,
    const struct source_take *take);
static inline void
source_count(const struct source_owner *owner, const char *source,
    enum source_fate fate)
{
	owner->count(owner->arg, source, fate, 1);
}

/* -- listen.c: datagrams -------------------------------------------------- */

struct listener;
typedef void listener_fn(void *owner, struct str packet);

/* `address` is HOST:PORT, UDP, or "unix:PATH". */
MUST_CHECK enum err listener_open(uv_loop_t *loop, const char *address,
    bool insecure, listener_fn *fn, void *owner, struct listener **ret,
    struct diag *diag);
void listener_close(struct listener *listener); /* NULL is fine */
unsigned listener_port(const struct listener *listener); /* 0: a path */

/* -- tally.c: what a scrape counted, second by second ---------------------- */

struct tally;

struct tally *tally_new(const struct source_owner *owner, const char *source);
void tally_free(struct tally *tally); /* NULL is fine */
/* Counts are given out from the next second on, over `seconds`; gauges in the
 * next one, as the mean of what is added, and replicas as the sum; gauges by
 * name as the sum, in each of the seconds; latencies at once. */
void tally_add(struct tally *tally, const struct source_take *take,
    unsigned seconds);
/* The same, and counts nothing: what was said before is said again. False where
 * there are too many names. */
bool tally_put(struct tally *tally, const struct source_take *take,
    unsigned seconds);
/* Each second. */
void tally_poll(struct tally *tally);
struct source_place { /* where a scrape reads */
	const char *url;
	double started; /* its process, as it says; 0 = not known */
	struct source_rules rules;
	struct value list; /* the same, as it was written */
};
/* All that is given out from now on was scraped there; borrowed. */
void tally_from(struct tally *tally, const struct source_place *place);

/* -- place.c: which endpoint is it? ---------------------------------------- */

/* Names the endpoint that speaks of a target or circuit, the same at each agent
 * that reaches it, and reads that from it by the same rules: addresses of this
 * machine are told from those of others by its boot and network namespace, all
 * others by when their process started (else: SIGNAL_UNSURE). */
void source_endpoint(const struct source_place *place, enum row_object object,
    struct str name, struct buf *ret);

/* -- what is looked at again and again ------------------------------------ */

struct scrapes; /* scrape.c: HTTP endpoints */

MUST_CHECK enum err scrapes_open(uv_loop_t *loop, struct arena *arena,
    struct value list, bool insecure, const struct source_owner *owner,
    struct scrapes **ret, struct diag *diag);
void scrapes_close(struct scrapes *scrapes); /* NULL is fine */
/* Each second. */
void scrapes_poll(struct scrapes *scrapes);

/* As if the endpoint of the first one had answered so. */
void scrapes_feed(struct scrapes *scrapes, struct str text);

struct groups; /* group.c: cgroups, processes, the machine */

MUST_CHECK enum err groups_open(struct arena *arena, struct value config,
    const struct source_owner *owner, struct groups **ret, struct diag *diag);
void groups_close(struct groups *groups); /* NULL is fine */
/* Each second. */
void groups_poll(struct groups *groups);

/* -- sources.c: for their configuration ----------------------------------- */

/* A whole number from `min` to `max`; UINT64_MAX, it was not said: `fallback`. */
MUST_CHECK enum err source_get_number(uint64_t said, const char *name,
    uint64_t fallback, uint64_t min, uint64_t max, uint64_t *ret,
    struct diag *diag);
