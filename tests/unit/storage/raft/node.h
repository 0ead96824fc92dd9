/* Test fixture for test_cluster.c: a Raft member process with a file-backed store
 * and a load generator. */
#pragma once

#include "storage/raft/cluster.h"

enum {
	NODES_MAX = 3,
	NODE_LOST_STATUS = 76, /* exit status: restart it to resynchronize */
};

/* Settings that the test makes before it forks. */
extern char node_base[64]; /* parent directory of all nodes */
extern struct cluster_peer node_peers[NODES_MAX];
extern unsigned node_count;
extern struct node_load {
	unsigned snapshot_entries, snapshot_trailing;
	size_t padding; /* bytes per command, to lengthen the log */
	unsigned extra_outstanding; /* commands beyond the usual few */
} node_load;

/* Formats "BASE/ID/NAME". A node writes `acks` (acknowledged commands), `notes`
 * (its log), `state` and `status`. Creating `hang` stalls its store, `twist`
 * falsifies its digest, and BASE/pause stops the load. */
void node_path(uint64_t id, const char *name, char out[256]);
/* Runs the node and never returns. */
[[noreturn]] void node_main(uint64_t id);
/* Starts a node in BASE/`sub` with this applied index, writes any error to the
 * file `error`, and returns the result. */
enum err node_try(uint64_t id, const char *sub, uint64_t applied);
