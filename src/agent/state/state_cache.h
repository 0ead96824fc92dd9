/* The agent's copy of its region's state: what was applied last, in memory and
 * on disk.
 *
 * A change is taken only if it continues what is there: (timeline, revision)
 * never goes back, and a publication's `previous` must be our revision. What
 * does not continue is a gap, and is asked for. On disk stands the last good
 * state, written whole beside the old one, so that an agent starts without any
 * controller. */
#pragma once

#include "api/row/row.h"

enum {
	STATE_CACHE_ROWS_MAX = 50000,
	STATE_CACHE_BYTES_MAX = 64 << 20, /* of the file, and of an answer */
	STATE_CACHE_CLUSTER_MAX = 64, /* bytes of the cluster's id */
	STATE_CACHE_INSTANCES_MAX = 1000, /* of all circuits */
	STATE_CACHE_INSTANCE_IDLE_S = 600, /* ticks after which one is forgotten */
};

struct state_cache;

enum state_cache_result {
	STATE_CACHE_APPLIED, /* it is in */
	STATE_CACHE_STALE, /* not newer than what is there */
	STATE_CACHE_GAP, /* something before it is missing: ask */
	STATE_CACHE_REJECTED, /* it does not make sense: the diag says why */
};

/* `dir` is where it is kept, "" = nowhere; the region's name is part of it.
 * What is on disk is loaded. A damaged file is as good as none: the copy is
 * empty then, and `diag` (which must not be NULL) holds ERR_CORRUPT although
 * the result is OK. */
MUST_CHECK enum err state_cache_open(const char *dir, const char *region,
    struct state_cache **ret, struct diag *diag);
void state_cache_close(struct state_cache *cache); /* NULL is fine; does not save */

/* The agent's zone, once, after copy_open; NULL = none. Circuits with `scope:
 * zone` are read with its state in their own place. */
void state_cache_set_zone(struct state_cache *cache, const char *zone);

uint64_t state_cache_timeline(const struct state_cache *cache);
uint64_t state_cache_revision(const struct state_cache *cache);

/* Is it another cluster than the one whose state this is? Nothing is foreign to
 * an empty copy. */
bool state_cache_is_foreign(const struct state_cache *cache, struct str cluster);
/* The cluster has the state of others, `was`, from a backup. If this copy is of one
 * of them, the cluster is foreign no more. */
void state_cache_accept_successor(struct state_cache *cache, struct str cluster,
    struct value was);

/* One publication: [{kind, key, value}], value null = gone. */
enum state_cache_result state_cache_apply_changes(struct state_cache *cache,
    uint64_t timeline, uint64_t previous, uint64_t revision,
    struct value changes, struct diag *diag);
/* The answer to a question: a difference, or with `whole` everything. An empty
 * copy becomes one of `cluster`. */
enum state_cache_result state_cache_apply_catch_up(struct state_cache *cache,
    struct str cluster, uint64_t timeline, uint64_t revision, bool whole,
    struct value changes, struct diag *diag);

/* A circuit or target; one that is not `known` where there is none. Lives until the
 * next change. */
const struct row_circuit *state_cache_circuit(const struct state_cache *cache,
    struct str key);
const struct row_target *state_cache_target(const struct state_cache *cache,
    struct str key);
/* A row of any kind as it stands there, or UNDEF: "target", "circuit", "bundle" or
 * "data" (key: a document's path). */
struct value state_cache_get(const struct state_cache *cache, const char *kind,
    struct str key);
/* The circuit or target whose key is NAME or ends with "/NAME", where that is
 * one; for people who do not write whole keys. As quick as copy_get().
 *
 * Of a circuit with `each: instance`, "NAME@INSTANCE" is a row of its own from the
 * first time that it is asked for: that of the instance, or while the service's own
 * circuit limits calls that one, with {"owner": its key}. Of other circuits it is
 * NAME's. */
const struct row_circuit *state_cache_find_circuit(struct state_cache *cache,
    struct str name, struct str *ret_key);
const struct row_target *state_cache_find_target(struct state_cache *cache,
    struct str name, struct str *ret_key);

/* Returns "NAME@INSTANCE" in `arena`, or `name` itself if `instance` is empty. */
struct str state_cache_instance_name(struct arena *arena, struct str name,
    struct str instance);
/* Each second: instances that nobody asked for, and that are not `used`, are
 * forgotten in the end. */
void state_cache_expire_instances(struct state_cache *cache,
    bool (*used)(void *arg, struct str key), void *arg);
/* for (size_t i = 0; copy_next_circuit(copy, &i, &key, &row);) */
bool state_cache_next_circuit(const struct state_cache *cache, size_t *i,
    struct str *ret_key, const struct row_circuit **ret_row);
bool state_cache_next_target(const struct state_cache *cache, size_t *i,
    struct str *ret_key, const struct row_target **ret_row);
/* The same of any kind, as copy_get(). */
bool state_cache_next(const struct state_cache *cache, const char *kind, size_t *i,
    struct str *ret_key, struct value *ret_row);

/* Writes what changed since the last time, if anything did. */
MUST_CHECK enum err state_cache_save(struct state_cache *cache, struct diag *diag);
