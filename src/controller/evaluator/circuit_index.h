/* The circuits of the state in key order, and how long each needs no evaluation. While the
 * state does not change, a tick therefore reads only the rows of circuits that are in use.
 * Not thread-safe. */
#pragma once

#include "base/base.h"

struct circuit_entry {
	uint64_t scan; /* number of the last scan that found it */
	uint64_t revision, policy_serial; /* of its row and its policy, at the last evaluation */
	int64_t quiet_until_s; /* as in struct tick_result */
	struct str key;
};

struct circuit_index { /* all zeros is empty */
	struct map by_key;
	VEC(struct circuit_entry *) sorted;
	uint64_t n_scans;
	uint64_t revision, timeline; /* of the state before the last scan */
};

/* Starts a scan and returns true, unless the index describes this state. */
bool circuit_index_begin(struct circuit_index *index, uint64_t revision, uint64_t timeline);

/* Returns the entry of the scan's next circuit, which the index owns. */
struct circuit_entry *circuit_index_add(struct circuit_index *index, struct str key);

/* Ends a scan, and frees the entries that it did not find. */
void circuit_index_end(struct circuit_index *index);

/* Frees all entries, so that the next tick evaluates every circuit. */
void circuit_index_reset(struct circuit_index *index);
