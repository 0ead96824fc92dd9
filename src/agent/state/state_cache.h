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
	COPY_ROWS_MAX = 50000,
	COPY_BYTES_MAX = 64 << 20, /* of the file, and of an answer */
	COPY_CLUSTER_MAX = 64, /* bytes of the cluster's id */
	COPY_INSTANCES_MAX = 1000, /* of all circuits */
	COPY_INSTANCE_IDLE = 600, /* ticks after which one is forgotten */
};

struct copy;

enum copy_taken {
	COPY_TAKEN, /* it is in */
	COPY_OLD, /* not newer than what is there */
	COPY_GAP, /* something before it is missing: ask */
	COPY_REFUSED, /* it does not make sense: the diag says why */
};

/* `dir` is where it is kept, "" = nowhere; the region's name is part of it.
 * What is on disk is loaded. A damaged file is as good as none: the copy is
 * empty then, and `diag` (which must not be NULL) holds ERR_CORRUPT although
 * the result is OK. */
MUST_CHECK enum err copy_open(const char *dir, const char *region,
    struct copy **ret, struct diag *diag);
void copy_close(struct copy *copy); /* NULL is fine; does not save */

/* The agent's zone, once, after copy_open; NULL = none. Circuits with `scope:
 * zone` are read with its state in their own place. */
void copy_set_zone(struct copy *copy, const char *zone);

uint64_t copy_timeline(const struct copy *copy);
uint64_t copy_revision(const struct copy *copy);

/* Is it another cluster than the one whose state this is? Nothing is foreign to
 * an empty copy. */
bool copy_is_foreign(const struct copy *copy, struct str cluster);
/* The cluster has the state of others, `was`, from a backup. If this copy is of one
 * of them, the cluster is foreign no more. */
void copy_take_heir(struct copy *copy, struct str cluster, struct value was);

/* One publication: [{kind, key, value}], value null = gone. */
enum copy_taken copy_publish(struct copy *copy, uint64_t timeline,
    uint64_t previous, uint64_t revision, struct value changes,
    struct diag *diag);
/* The answer to a question: a difference, or with `whole` everything. An empty
 * copy becomes one of `cluster`. */
enum copy_taken copy_catch_up(struct copy *copy, struct str cluster,
    uint64_t timeline, uint64_t revision, bool whole, struct value changes,
    struct diag *diag);

/* A circuit or target; one that is not `known` where there is none. Lives until the
 * next change. */
const struct row_circuit *copy_circuit(const struct copy *copy, struct str key);
const struct row_target *copy_target(const struct copy *copy, struct str key);
/* A row of any kind as it stands there, or UNDEF: "target", "circuit", "bundle" or
 * "data" (key: a document's path). */
struct value copy_get(const struct copy *copy, const char *kind,
    struct str key);
/* The circuit or target whose key is NAME or ends with "/NAME", where that is
 * one; for people who do not write whole keys. As quick as copy_get().
 *
 * Of a circuit with `each: instance`, "NAME@INSTANCE" is a row of its own from the
 * first time that it is asked for: that of the instance, or while the service's own
 * circuit limits calls that one, with {"owner": its key}. Of other circuits it is
 * NAME's. */
const struct row_circuit *copy_find_circuit(struct copy *copy, struct str name,
    struct str *ret_key);
const struct row_target *copy_find_target(struct copy *copy, struct str name,
    struct str *ret_key);
/* Each second: instances that nobody asked for, and that are not `used`, are
 * forgotten in the end. */
void copy_instances_poll(struct copy *copy,
    bool (*used)(void *arg, struct str key), void *arg);
/* for (size_t i = 0; copy_next_circuit(copy, &i, &key, &row);) */
bool copy_next_circuit(const struct copy *copy, size_t *i, struct str *ret_key,
    const struct row_circuit **ret_row);
bool copy_next_target(const struct copy *copy, size_t *i, struct str *ret_key,
    const struct row_target **ret_row);
/* The same of any kind, as copy_get(). */
bool copy_next(const struct copy *copy, const char *kind, size_t *i,
    struct str *ret_key, struct value *ret_row);

/* Writes what changed since the last time, if anything did. */
MUST_CHECK enum err copy_save(struct copy *copy, struct diag *diag);
