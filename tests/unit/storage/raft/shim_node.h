/* One Raft member for the tests of the I/O shim: a real libraft core with a
 * scripted disk and network. */
#pragma once

#include <string.h>

#include "storage/raft/io_shim.h"
#include "unit/harness.h"

enum { SENT_MAX = 64, APPENDS_MAX = 8, VOTES_MAX = 8, LOG_MAX = 8 };

/* An entry of the initial log or of a message. */
struct test_entry {
	raft_term term;
	unsigned n_voters; /* 0 for a command; otherwise a configuration of the voters 1 to n */
};

/* An append that is not yet durable. */
struct pending_append {
	struct raft_io_append *req;
	raft_io_append_cb cb;
	const struct raft_entry *entries;
	unsigned n_entries;
};

/* A term and a vote that are not yet durable. */
struct pending_vote {
	raft_term term;
	raft_id voted_for;
	libraft_vote_cb *cb;
	void *data;
};

extern struct node {
	struct raft_io io;
	struct raft_fsm fsm;
	struct raft raft;
	struct raft_shim *guard;
	struct shim_options options;
	raft_io_tick_cb tick;
	raft_io_recv_cb recv;
	raft_time now;
	/* initial disk contents */
	raft_term disk_term;
	struct test_entry log[LOG_MAX]; /* the entries after the first */
	unsigned n_log;
	bool is_learner; /* in every configuration */
	bool delays_votes; /* until votes_done(); otherwise they are durable after each event */
	/* recorded events */
	struct raft_message sent[SENT_MAX];
	unsigned n_sent;
	struct raft_io_send *sends[SENT_MAX]; /* not called back yet */
	raft_io_send_cb send_cbs[SENT_MAX];
	unsigned n_sends;
	struct pending_append appends[APPENDS_MAX];
	unsigned n_appends;
	raft_index last_appended;
	struct raft_io_snapshot_put *put;
	raft_io_snapshot_put_cb put_cb;
	unsigned put_n_voters; /* in the configuration of the last snapshot */
	raft_id disk_vote;
	struct pending_vote votes[VOTES_MAX];
	unsigned n_votes, n_stored_votes;
	unsigned n_votes_before_append; /* `n_votes` when the last append was submitted */
	int send_status;
	unsigned n_applied, n_noops, n_truncations, n_snapshot_reads;
} node;

extern struct proposed {
	unsigned n;
	enum err e;
	raft_index index;
} proposed;

/* Starts member 1 of 3, with `node.options`. */
void start(void);
/* Delivers a message from member `from`. */
void receive(struct raft_message *message, raft_id from);
/* Runs one tick at time `node.now`. */
void tick(void);
/* Completes the oldest append. Fails the test if libraft has already freed its entries, which
 * the log store does not copy. */
void append_done(void);
/* Completes all appends. */
void all_appends_done(void);
/* Completes all writes of the term and the vote. */
void votes_done(void);
/* Completes the write of a snapshot. */
void snapshot_done(void);
/* Completes sends later, because libraft uses a request after send() returns. */
void end_sends(void);
/* Delivers a granted vote. */
void vote_from(raft_id from);
/* Lets the election timeout pass. */
void let_election_start(void);
/* Makes the member the leader. */
void win_election(void);
/* Makes the member a leader whose whole log is committed and on members 2 and 3. */
void lead(void);
/* Delivers an acknowledgment of `index` from follower `from`. */
void acknowledge(raft_id from, raft_index index);
/* Delivers a rejection of the entries after `rejected`, from a log that ends at `last_index`. */
void reject(raft_id from, raft_index rejected, raft_index last_index);
/* Delivers a vote request of `from`, whose log is complete, that overrides a live leader. */
void request_vote(raft_id from, raft_term term);
/* Delivers TimeoutNow from member 2, the leader of term 2, whose log ends at `last_index`. */
void send_timeout_now(raft_index last_index);
/* Delivers an AppendEntries without entries from leader `from`. */
void heartbeat(raft_id from, raft_term term, raft_index prev, raft_term prev_term,
    raft_index commit);
/* Delivers `n` entries after (prev, prev_term) from leader `from`. */
void send_log(raft_id from, raft_term term, raft_index prev, raft_term prev_term, unsigned n,
    const struct test_entry entries[]);
/* Delivers `n` commands of the leader's term, like send_log(). */
void send_entries(raft_id from, raft_term term, raft_index prev, raft_term prev_term, unsigned n);
/* Delivers a configuration of the voters 1 to `n_voters`, like send_log(). */
void send_configuration(raft_id from, raft_term term, raft_index prev, raft_term prev_term,
    unsigned n_voters);
/* Delivers a snapshot from leader `from`. */
void send_snapshot(raft_id from, raft_term term, raft_index last_index, raft_term last_term);
/* Returns the last message of a type that the member sent, or NULL. */
const struct raft_message *last_sent(unsigned short type);
/* Returns the index that the last AppendEntries result acknowledged, or 0. */
raft_index last_acknowledged(void);
/* Returns true if the last vote result granted the vote. */
bool has_granted_vote(void);
/* Returns how many messages of a type the member sent. */
unsigned count_sent(unsigned short type);
/* Returns the number of blocks that libraft has allocated. */
unsigned count_blocks(void);
/* Resets the member, before each test. */
int setup(void **state);
/* Closes the member, after each test. */
int teardown(void **state);
/* Records a result in `proposed`. */
void on_proposed(enum err e, raft_index index, void *data);
/* Proposes an entry of `len` zeros. */
enum err propose(size_t len);
