/* Insertion-ordered hash map from byte strings to pointers. Not thread-safe.
 *
 * The hash is seeded per process to prevent hash flooding. Iteration follows
 * insertion order, so the seed never affects results. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

struct map_entry {
	struct str key; /* `p` is NULL in a deleted entry */
	void *data;
	uint64_t hash;
};

/* A zeroed map is empty. Keys are borrowed and must outlive their entries. */
struct map {
	struct map_entry *entries; /* in insertion order */
	size_t n_entries; /* including deleted entries */
	size_t n; /* number of live entries */
	uint32_t *slots; /* entry index + 1, or 0 if free */
	size_t n_slots; /* a power of two, or 0 */
};

/* Frees the table, but not the keys or values, and leaves the map empty. */
void map_fini(struct map *map);
/* Returns the value for `key`, or NULL. */
void *map_get(const struct map *map, struct str key);

/* Returns true if `key` is present, even with a NULL value. */
bool map_has(const struct map *map, struct str key);
/* Inserts or replaces an entry. Returns the previous value, or NULL. */
void *map_put(struct map *map, struct str key, void *data);
/* Removes an entry and returns its value, or NULL. Safe during iteration. */
void *map_delete(struct map *map, struct str key);
/* Returns the next entry, or NULL at the end. Start with `*i` set to 0. */
struct map_entry *map_next(const struct map *map, size_t *i);

/* Returns the SipHash-1-3 of the bytes under the per-process key. */
uint64_t hash_bytes(const void *p, size_t len);
