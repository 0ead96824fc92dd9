/* Tests that the leader eagerly sends the commit index to up-to-date followers only. */
#include "fake_log.h"
#include "storage/raft/commit_notify.h"
#include "unit/harness.h"

enum { TERM = 3 };

static struct {
	struct commit_notifier committed;
	struct raft raft;
	struct raft_io io;
	struct raft_server servers[3];
	struct raft_message sent[4];
	unsigned n_sent;
	int status; /* result of the next send */
} w;

static int
io_send(struct raft_io *io, struct raft_io_send *req, const struct raft_message *message,
    raft_io_send_cb cb)
{
	UNUSED(io);
	assert_true(w.n_sent < ARRAY_LEN(w.sent));
	w.sent[w.n_sent++] = *message;
	if (w.status == 0)
		cb(req, 0);
	return w.status;
}

/* Makes member 1 the leader of two followers, with commit index `index`. */
static void
commit(raft_index index)
{
	w.raft.commit_index = index;
	*fake_log(&w.raft) = (struct raft_log){ .snapshot = { index, TERM } };
}

static int
setup(void **state)
{
	UNUSED(state);
	memset(&w, 0, sizeof(w));
	w.io.send = io_send;
	w.raft.id = 1;
	w.raft.state = RAFT_LEADER;
	w.raft.current_term = TERM;
	w.raft.configuration.servers = w.servers;
	w.raft.configuration.n = ARRAY_LEN(w.servers);
	for (unsigned i = 0; i < ARRAY_LEN(w.servers); i++)
		w.servers[i].id = i + 1;
	commit(10);
	return 0;
}

TEST_FIXTURE(setup, NULL);

static void
acknowledge(raft_id id, raft_term term, raft_index index)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES_RESULT, .server_id = id };

	message.append_entries_result.term = term;
	message.append_entries_result.last_log_index = index;
	commit_notify_on_receive(&w.committed, &w.raft, &message);
}

static unsigned
count_notifications(void)
{
	w.n_sent = 0;
	commit_notify_flush(&w.committed, &w.raft, &w.io);
	return w.n_sent;
}

TEST(up_to_date_follower_is_notified_once)
{
	const struct raft_append_entries *append = &w.sent[0].append_entries;

	assert_int_equal(count_notifications(), 0); /* no follower has acknowledged yet */
	acknowledge(2, TERM, 10);
	acknowledge(3, TERM, 9);
	assert_int_equal(count_notifications(), 1);
	assert_int_equal(w.sent[0].server_id, 2);
	assert_int_equal(append->term, TERM);
	assert_int_equal(append->n_entries, 0);
	assert_int_equal(append->prev_log_index, 10);
	assert_int_equal(append->prev_log_term, TERM);
	assert_int_equal(append->leader_commit, 10);
	assert_int_equal(count_notifications(), 0);
	acknowledge(3, TERM, 10);
	assert_int_equal(count_notifications(), 1);
	assert_int_equal(w.sent[0].server_id, 3);
	commit(11);
	assert_int_equal(count_notifications(), 0);
}

TEST(append_entries_replaces_notification)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES, .server_id = 2 };

	message.append_entries.leader_commit = 10;
	commit_notify_on_send(&w.committed, &w.raft, &message);
	acknowledge(2, TERM, 11);
	assert_int_equal(count_notifications(), 0);
	commit(11);
	assert_int_equal(count_notifications(), 1);
}

TEST(only_current_leader_notifies)
{
	acknowledge(2, TERM - 1, 10); /* a result from another term */
	assert_int_equal(count_notifications(), 0);
	acknowledge(2, TERM, 10);
	w.raft.state = RAFT_FOLLOWER;
	assert_int_equal(count_notifications(), 0);
	w.raft.state = RAFT_LEADER;
	w.raft.current_term = TERM + 1;
	assert_int_equal(count_notifications(), 0);
}

/* The next heartbeat carries the index. */
TEST(failed_notification_is_not_retried)
{
	w.status = RAFT_NOCONNECTION;
	acknowledge(2, TERM, 10);
	assert_int_equal(count_notifications(), 1);
	assert_int_equal(count_notifications(), 0);
}
