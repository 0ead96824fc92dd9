/* Persistent identity of a member and its record of each peer, which detect a
 * wiped, restored or cloned data directory. */
#pragma once

#include <stdint.h>

#include "storage/raft/cluster.h"

enum {
	MEMBER_RANDOM_SIZE = 16,
	MEMBER_RECENT_RUNS = 8, /* recent runs remembered */
	MEMBER_RUN_PREFIX_SIZE = 8, /* bytes of each run id kept */
};

/* Advice appended to errors about damaged files. */
#define MEMBER_REJOIN_HINT \
	"Run `regentd rejoin` with the usual options to resynchronize this " \
	"member from its peers"

/* Record of a peer, used to detect that its disk was wiped or rolled back. */
struct member_peer {
	uint64_t id;
	unsigned char incarnation[MEMBER_RANDOM_SIZE];
	uint64_t starts; /* its start count at the last handshake */
	unsigned char run[MEMBER_RANDOM_SIZE]; /* its run id then; 0 = none */
	uint64_t acked; /* a committed index that it acknowledged */
};

/* Validity of a member's data directory. */
enum member_phase {
	MEMBER_HEALTHY,
	MEMBER_LOST, /* lost data; resynchronizes at the next start */
	MEMBER_REJOINING, /* resynchronizing (rejoin.h) */
	MEMBER_LOST_AGAIN, /* lost data while rejoining; the backup copy is kept */
	MEMBER_REMOVED, /* removed from the cluster */
	MEMBER_DIVERGED, /* its state differs from the majority's; see cluster_must_rejoin() */
	MEMBER_JOINING, /* new, and has not yet caught up (rejoin.h) */
};

struct member {
	char dir[512];
	unsigned char cluster_id[CLUSTER_ID_SIZE]; /* zero while joining */
	uint64_t id;
	char address[NET_ADDRESS_TEXT_MAX]; /* advertised address; not persisted */
	unsigned char incarnation[MEMBER_RANDOM_SIZE]; /* random id of this data directory */
	uint64_t starts; /* start count, including this run */
	unsigned char run[MEMBER_RANDOM_SIZE]; /* random id of this process */
	/* Prefixes of recent run ids, newest first. They expose a cloned disk
	 * whose start count has caught up. */
	unsigned char recent_runs[MEMBER_RECENT_RUNS][MEMBER_RUN_PREFIX_SIZE];
	enum member_phase phase;
	bool sole_survivor; /* sole survivor of a forced recovery */
	bool recovery_pending; /* the recovery is not yet in the log */
	struct member_peer peers[CLUSTER_MEMBERS_MAX];
	size_t n_peers;
	int lock_fd; /* -1 = not locked */
};

/* Initializes a new identity in memory. */
void member_create(struct member *member, const char *dir,
    const unsigned char cluster_id[CLUSTER_ID_SIZE], uint64_t id);
/* Writes the member file durably. */
[[nodiscard]] enum err member_save(const struct member *member, struct diag *diag);

/* Returns true if `dir` has a member file. */
bool member_exists(const char *dir);
/* Reads the member file. Returns ERR_REFUSED if the directory is uninitialized,
 * ERR_VERSION or ERR_CORRUPT. */
[[nodiscard]] enum err member_load(struct member *member, const char *dir, struct diag *diag);
/* Writes the peers' acknowledged indexes to the file `acked`. Any thread may
 * call it, one at a time. */
[[nodiscard]] enum err member_save_acked(const struct member *member, struct diag *diag);
/* Writes the member list, including this member, to the file `members` for a
 * future rejoin. */
[[nodiscard]] enum err member_save_group(const char *dir, const struct cluster_peer members[],
    size_t n, struct diag *diag);
/* Reads the member list and returns its length, or 0 if the file is missing or
 * corrupt. */
size_t member_load_group(const char *dir, struct cluster_peer out[CLUSTER_MEMBERS_MAX]);
/* Locks the data directory. Returns ERR_BUSY if another process holds it. */
[[nodiscard]] enum err member_lock(struct member *member, struct diag *diag);
/* Counts a start and generates a run id, in memory. */
void member_new_run(struct member *member);
/* Locks the directory, counts the start and saves the file. Returns ERR_BUSY if
 * it is locked. */
[[nodiscard]] enum err member_start(struct member *member, struct diag *diag);

/* Releases the directory lock. */
void member_fini(struct member *member);
/* Returns true if the member has not yet learned its cluster id. */
bool member_is_joining(const struct member *member);
/* Marks the member as sole survivor and invalidates its peers' incarnations, so
 * that they must resynchronize. */
void member_mark_sole_survivor(struct member *member);
/* Removes a peer's record. Returns true if there was one. */
bool member_remove_peer(struct member *member, uint64_t id);

/* Contents of a peer's hello message. */
struct member_hello {
	unsigned char cluster_id[CLUSTER_ID_SIZE];
	uint64_t from, to;
	unsigned char incarnation[MEMBER_RANDOM_SIZE];
	unsigned char run[MEMBER_RANDOM_SIZE];
	uint64_t starts;
	unsigned char recent_runs[MEMBER_RECENT_RUNS][MEMBER_RUN_PREFIX_SIZE];
	uint64_t last_index; /* last log index */
	bool rejoining; /* it is resynchronizing */
	uint64_t conf_index; /* its configuration index */
	bool newer; /* set by the receiver if that index is above its own */
	char address[NET_ADDRESS_TEXT_MAX]; /* its advertised address */
	struct cluster_peer members[CLUSTER_MEMBERS_MAX]; /* those that it knows */
	size_t n_members;
};

/* Validates a peer's hello. `connected` means that the previously accepted
 * process is still connected. If `*ret_changed` is set, save `member` before
 * accepting the peer. Returns ERR_REFUSED; ERR_STALE if the peer lost data and
 * must resynchronize; or ERR_CONFLICT if either it did or this member's disk
 * predates the peer's rejoin, which only the peer can determine. */
[[nodiscard]] enum err member_check(struct member *member, const struct member_hello *hello,
    bool connected, bool *ret_changed, struct diag *diag);
/* Records that peer `id` acknowledged a committed index. Returns true if the
 * record advanced. */
bool member_record_acked(struct member *member, uint64_t id, uint64_t index);
