/* A member as a process, for test_cluster.c: a store that is a file of all
 * entries, and a load of numbered commands. */
#pragma once

#include "storage/raft/node.h"

enum {
	NODES_MAX = 3,
	NODE_LOST_STATUS = 76, /* it must begin anew: start it again */
};

/* What the test sets before it forks. */
extern char node_base[64]; /* the directory of all nodes */
extern struct cluster_peer node_peers[NODES_MAX];
extern unsigned node_count;
extern struct node_load {
	unsigned snapshot_entries, snapshot_trailing;
	size_t padding; /* of each command, to make the log long */
} node_load;

/* "BASE/ID/NAME", or the node's directory where the name is empty. In it:
 * `acks` (a line for each command acknowledged), `notes` (what an operator
 * would read), `state` (all that was applied), `status`; `hang` makes its
 * store hang, `twist` has it say that it holds something else than it does, and
 * BASE/pause stops the load. */
void node_path(uint64_t id, const char *name, char out[256]);
/* Runs the node for ever. */
void node_main(uint64_t id) NORETURN;
/* Starts it in BASE/`sub` with this applied index, says the reason in the
 * file `told`, and returns what it got. */
enum err node_try(uint64_t id, const char *sub, uint64_t applied);
