/* Who this member is, as its directory says, and whom it has met. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "storage/raft/node.h"

enum {
	MEMBER_RANDOM_SIZE = 16,
	MEMBER_LIVES = 8, /* processes that a member remembers of itself */
	MEMBER_LIFE_SIZE = 8, /* bytes of each one's random id */
};

/* What to do with a member whose files are damaged. */
#define MEMBER_ANEW \
	"`regentd rejoin`, with the options of the start, lets this member " \
	"begin anew from the others"

/* What is remembered of another member, so that one whose disk was emptied
 * or copied back is not taken for it. */
struct member_peer {
	uint64_t id;
	unsigned char incarnation[MEMBER_RANDOM_SIZE];
	uint64_t starts; /* how often it had started when it came last */
	unsigned char run[MEMBER_RANDOM_SIZE]; /* its process then; 0 = none */
	uint64_t acked; /* a committed index that its log held */
};

/* What a member may do with its disk. */
enum member_phase {
	MEMBER_WHOLE,
	MEMBER_LOST, /* it is not what it was: begins anew at the next start */
	MEMBER_REJOINS, /* it learns everything again, see rejoin.h */
	MEMBER_LOST_AGAIN, /* while it did: what was put aside stays there */
	MEMBER_REMOVED, /* it is in no cluster any more */
};

struct member {
	char dir[512];
	unsigned char cluster_id[CLUSTER_ID_SIZE]; /* 0 = it joins one */
	uint64_t id;
	char address[NET_ADDRESS_TEXT_MAX]; /* for others; not in its file */
	unsigned char incarnation[MEMBER_RANDOM_SIZE]; /* made by init */
	uint64_t starts; /* this one included */
	unsigned char run[MEMBER_RANDOM_SIZE]; /* of this process */
	/* How the runs of the last starts began, this one first: a copy of the
	 * disk that was started often has the right number, but other lives. */
	unsigned char lives[MEMBER_LIVES][MEMBER_LIFE_SIZE];
	bool old; /* its file is of a version that knew less */
	enum member_phase phase;
	bool alone; /* an operator said that it is all that is left, */
	bool takes_over; /* and the log does not say so yet */
	struct member_peer peers[CLUSTER_MEMBERS_MAX];
	size_t n_peers;
	int lock_fd; /* -1 = not locked */
};

/* A new identity, in memory. */
void member_make(struct member *member, const char *dir,
    const unsigned char cluster_id[CLUSTER_ID_SIZE], uint64_t id);
/* Writes it, durably. */
MUST_CHECK enum err member_save(const struct member *member, struct diag *diag);
bool member_exists(const char *dir);
/* Reads it. ERR_REFUSED where the directory was never initialised. */
MUST_CHECK enum err member_load(struct member *member, const char *dir,
    struct diag *diag);
/* Writes what the others acknowledged, beside. On any thread, but on one at a
 * time. */
MUST_CHECK enum err member_save_acked(const struct member *member,
    struct diag *diag);
/* Who the members are, this one too, for the day when it begins anew: beside, as
 * the file `members`. */
MUST_CHECK enum err member_save_group(const char *dir,
    const struct cluster_peer members[], size_t n, struct diag *diag);
/* How many; 0 where nothing is known, or the file is damaged. */
size_t member_load_group(const char *dir,
    struct cluster_peer out[CLUSTER_MEMBERS_MAX]);
/* Locks the directory for this process. ERR_BUSY where another has it. */
MUST_CHECK enum err member_lock(struct member *member, struct diag *diag);
/* A process begins: counts the start, and makes its random id. In memory. */
void member_begin(struct member *member);
/* Locks the directory for this process, which begins, and writes that. ERR_BUSY
 * where another process has the lock. */
MUST_CHECK enum err member_start(struct member *member, struct diag *diag);
void member_fini(struct member *member);
/* Is it to learn yet which cluster it is in? */
bool member_joins(const struct member *member);
/* An operator said that it is all that is left. What it knew of the others does
 * not count any more: they begin anew. */
void member_survive(struct member *member);
/* That one is no member any more; true where this is news. */
bool member_forget(struct member *member, uint64_t id);

/* What a member says of itself when it comes. */
struct member_claim {
	unsigned char cluster_id[CLUSTER_ID_SIZE];
	uint64_t from, to;
	unsigned char incarnation[MEMBER_RANDOM_SIZE];
	unsigned char run[MEMBER_RANDOM_SIZE];
	uint64_t starts;
	unsigned char lives[MEMBER_LIVES][MEMBER_LIFE_SIZE];
	uint64_t last_index; /* of its log */
	bool rejoins; /* it knows that it lost what it had */
	uint64_t conf_index; /* who the members are, it knows from there */
	bool newer; /* that is more than we know; whoever reads it says so */
	char address[NET_ADDRESS_TEXT_MAX]; /* where it is reached */
};

/* Decides whether to talk to who claims this; `connected` tells that the
 * process that was accepted last is still there, `ret_changed` that `member`
 * must be saved before this one is accepted. ERR_REFUSED with the reason;
 * ERR_STALE where its disk is not what it was: it must begin anew. ERR_CONFLICT
 * where either that is so, or `member` itself has an old disk, from before the
 * other one began anew: which can tell. */
MUST_CHECK enum err member_check(struct member *member,
    const struct member_claim *claim, bool connected, bool *ret_changed,
    struct diag *diag);
/* Notes that the log of `id` held a committed index; true where that is
 * news. */
bool member_note_acked(struct member *member, uint64_t id, uint64_t index);
