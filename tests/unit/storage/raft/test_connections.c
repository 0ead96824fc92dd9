/* Tests the peer transport with two endpoints in one process, and with invalid
 * clients. */
#include "unit/net/pki/fixture.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "storage/raft/codec.h"
#include "storage/raft/conn.h"
#include "storage/raft/io_shim.h"
#include "storage/raft/connections.h"
#include "unit/storage/raft/reserved_port.h"

static const unsigned char cluster_id[CLUSTER_ID_SIZE] = "some cluster id";
static uv_loop_t loop;
static char base[64];

static struct side {
	uint64_t id;
	char dir[80];
	struct cluster_peer address;
	struct member member;
	struct member_writer *writer;
	struct peers *peers;
	struct pki *pki; /* NULL = plaintext */
	uint64_t last_index, conf_index;
	/* received events */
	unsigned n_messages, n_requests, n_sent;
	int sent_status;
	struct raft_message message;
	struct cluster_reply *reply; /* saved if `keep` is set */
	bool keep, lost, removed;
	int64_t clock_ns; /* clock offset */
	struct peer_status last_status;
	char notes[4096];
} sides[3]; /* indexed by id; 0 is unused */

static struct {
	unsigned n;
	enum err e;
	size_t len;
	uint64_t sum;
} answer;

static uint64_t
sum_of(const unsigned char *bytes, size_t len)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < len; i++)
		sum = sum * 31 + bytes[i];
	return sum;
}

static void
on_message(struct raft_message *message, void *data)
{
	struct side *side = data;

	side->n_messages++;
	codec_free(&side->message);
	side->message = *message;
}

/* Echoes the request, immediately or when the test says so. */
static void
on_request(uint64_t from, const unsigned char *bytes, size_t len, struct cluster_reply *reply,
    void *data)
{
	struct side *side = data;

	assert_int_equal(from, 3 - side->id);
	side->n_requests++;
	if (side->keep)
		side->reply = reply;
	else
		cluster_reply(reply, bytes, len);
}

static void
on_log(enum log_level level, const char *text, void *data)
{
	struct side *side = data;
	size_t len = strlen(side->notes);

	UNUSED(level);
	snprintf(side->notes + len, sizeof(side->notes) - len, "%s\n", text);
}

static void
vitals(struct peer_status *ret_vitals, void *data)
{
	const struct side *side = data;

	*ret_vitals = (struct peer_status){ .role = CLUSTER_LEADER,
		.term = 7,
		.applied_index = side->last_index,
		.digest = 99,
		.last_index = side->last_index,
		.conf_index = side->conf_index,
		.clock_ns = clock_system_ns() + side->clock_ns,
		.rejoining = side->member.phase != MEMBER_HEALTHY };
}

static void
on_status(uint64_t from, const struct peer_status *vitals, void *data)
{
	struct side *side = data;

	assert_int_equal(from, 3 - side->id);
	if (vitals->has_clock)
		side->last_status = *vitals;
}

static void
on_lost(const char *why, void *data)
{
	on_log(LOG_ERROR, why, data);
	((struct side *)data)->lost = true;
}

static void
on_removed(const char *why, void *data)
{
	on_log(LOG_ERROR, why, data);
	((struct side *)data)->removed = true;
}

static bool
applies_to_nobody(uint64_t, void *)
{
	return false;
}

static const struct peers_events events = {
	.on_message = on_message,
	.on_request = on_request,
	.on_log = on_log,
	.get_status = vitals,
	.leads_non_voter = applies_to_nobody,
	.on_status = on_status,
	.on_lost = on_lost,
	.outranks = applies_to_nobody,
	.on_removed = on_removed,
};

static void
on_written(const char *error, void *data)
{
	struct side *side = data;

	assert_null(error);
	peers_resume_handshakes(side->peers);
}

/* Starts an endpoint, which knows its peer if `n` is 1. */
static void
start_with(struct side *side, size_t n)
{
	struct net_address listen;

	strcpy(side->member.address, side->address.address);

	assert_int_equal(net_address_parse(side->address.address, &listen, NULL), OK);
	assert_int_equal(member_start(&side->member, NULL), OK);
	side->writer = member_writer_new(&loop, &side->member, on_written, side);
	assert_int_equal(peers_new(&loop, &side->member, side->writer, &listen, side->pki,
			     &sides[3 - side->id].address, n, &events, side, &side->peers, NULL),
	    OK);
}

static void
start(struct side *side)
{
	start_with(side, 1);
}

/* Closes an endpoint, runs the loop and frees it. */
static void
stop(struct side *side)
{
	if (side->peers != NULL) {
		peers_close(side->peers);
		member_writer_free(side->writer);
		for (int i = 0; i < 10; i++)
			uv_run(&loop, UV_RUN_NOWAIT);
		peers_run_callbacks(side->peers);
		peers_free(side->peers);
		side->peers = NULL;
	}
	member_fini(&side->member);
}

static int
setup(void **state)
{
	UNUSED(state);
	shim_heap_install();
	uv_loop_init(&loop);
	memset(sides, 0, sizeof(sides));
	memset(&answer, 0, sizeof(answer));
	strcpy(base, "/tmp/peers_XXXXXX");
	if (mkdtemp(base) == NULL)
		return -1;
	for (uint64_t id = 1; id <= 2; id++) {
		struct side *side = &sides[id];

		side->id = side->address.id = id;
		snprintf(side->dir, sizeof(side->dir), "%s/%" PRIu64, base, id);
		assert_int_equal(file_make_dirs(side->dir, NULL), OK);
		snprintf(side->address.address, sizeof(side->address.address), "127.0.0.1:%u",
		    reserve_port());
		member_create(&side->member, side->dir, cluster_id, id);
		side->last_index = 10;
	}
	return 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	for (int id = 1; id <= 2; id++) {
		stop(&sides[id]);
		codec_free(&sides[id].message);
	}
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	return file_remove_tree(base, NULL) == OK ? 0 : -1;
}

TEST_FIXTURE(setup, teardown);

#define RUN_UNTIL(condition) \
	do { \
		int64_t end_ = clock_mono_ns() + 20 * NS_PER_S; \
		while (!(condition)) { \
			if (clock_mono_ns() > end_) \
				fail_msg("never: %s", #condition); \
			uv_run(&loop, UV_RUN_ONCE); \
			for (int id_ = 1; id_ <= 2; id_++) \
				if (sides[id_].peers != NULL) \
					peers_run_callbacks(sides[id_].peers); \
		} \
	} while (0)

static struct cluster_member
get_peer_status(uint64_t id)
{
	struct cluster_member members[CLUSTER_MEMBERS_MAX];
	size_t n;

	peers_status(sides[id].peers, members, &n);
	assert_int_equal(n, 1);
	return members[0];
}

static void
connect_both(void)
{
	start(&sides[1]);
	start(&sides[2]);
	RUN_UNTIL(get_peer_status(1).connected && get_peer_status(2).connected);
}

static void
on_sent(struct raft_io_send *req, int status)
{
	struct side *side = req->data;

	side->n_sent++;
	side->sent_status = status;
}

static void
on_response(enum err e, const unsigned char *bytes, size_t len, void *data)
{
	UNUSED(data);
	answer.n++;
	answer.e = e;
	answer.len = len;
	answer.sum = sum_of(bytes, len);
}

TEST(peers_handshake_and_ping)
{
	struct cluster_member member;

	connect_both();
	RUN_UNTIL(get_peer_status(1).term == 7);
	member = get_peer_status(1);
	assert_int_equal(member.id, 2);
	assert_int_equal(member.role, CLUSTER_LEADER);
	assert_int_equal(member.applied_index, 10);
	assert_true(member.contact_ms >= 0);
	assert_string_equal(member.refused, "");
}

/* Simulates an old copy of the member running elsewhere. */
TEST(pong_clears_refusal_of_duplicate)
{
	struct peer *peer;

	connect_both();
	peer = peers_get(sides[1].peers, 2);
	snprintf(peer->refused, sizeof(peer->refused), "another process");
	RUN_UNTIL(get_peer_status(1).refused[0] == 0);
}

TEST(messages_arrive_with_sender_id)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE, .server_id = 2 };
	struct raft_io_send req = { .data = &sides[1] };

	start(&sides[1]);
	assert_int_equal(peers_send(sides[1].peers, &req, &message, on_sent), RAFT_NOCONNECTION);
	stop(&sides[1]);
	connect_both();
	message.request_vote.term = 42;
	assert_int_equal(peers_send(sides[1].peers, &req, &message, on_sent), 0);
	assert_int_equal(sides[1].n_sent, 0); /* never called synchronously */
	RUN_UNTIL(sides[2].n_messages == 1 && sides[1].n_sent == 1);
	assert_int_equal(sides[2].message.server_id, 1);
	assert_int_equal(sides[2].message.request_vote.term, 42);
}

/* Otherwise libraft would keep its match index for a log that may be gone. */
TEST(first_append_after_reconnect_fails)
{
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES, .server_id = 2 };
	struct raft_io_send req = { .data = &sides[1] };

	connect_both();
	assert_int_equal(peers_send(sides[1].peers, &req, &message, on_sent), 0);
	RUN_UNTIL(sides[2].n_messages == 1 && sides[1].n_sent == 1);
	assert_int_equal(sides[1].sent_status, 0);
	stop(&sides[2]);
	RUN_UNTIL(!get_peer_status(1).connected);
	start(&sides[2]);
	RUN_UNTIL(get_peer_status(1).connected);
	assert_int_equal(peers_send(sides[1].peers, &req, &message, on_sent), 0);
	RUN_UNTIL(sides[1].n_sent == 2);
	assert_int_equal(sides[1].sent_status, RAFT_NOCONNECTION);
	assert_int_equal(peers_send(sides[1].peers, &req, &message, on_sent), 0);
	RUN_UNTIL(sides[2].n_messages == 2 && sides[1].n_sent == 3);
	assert_int_equal(sides[1].sent_status, 0);
}

TEST(messages_overtake_large_snapshot)
{
	static unsigned char bytes[5 << 20];
	struct raft_message message = { .type = RAFT_INSTALL_SNAPSHOT, .server_id = 2 };
	struct raft_message vote = { .type = RAFT_REQUEST_VOTE, .server_id = 2 };
	struct raft_install_snapshot *install = &message.install_snapshot;
	struct raft_io_send req = { .data = &sides[1] };
	struct raft_io_send vote_req = { .data = &sides[2] };

	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (unsigned char)(i * 7 >> 3);
	connect_both();
	install->term = 1;
	install->last_index = 5;
	install->last_term = 1;
	install->data = (struct raft_buffer){ bytes, sizeof(bytes) };
	raft_configuration_init(&install->conf);
	assert_int_equal(raft_configuration_add(&install->conf, 1, "a", RAFT_VOTER), 0);
	assert_int_equal(peers_send(sides[1].peers, &req, &message, on_sent), 0);
	/* Only one snapshot is sent at a time, and other messages overtake it. */
	assert_int_equal(peers_send(sides[1].peers, &req, &message, on_sent), RAFT_NOCONNECTION);
	assert_int_equal(peers_send(sides[1].peers, &vote_req, &vote, on_sent), 0);
	RUN_UNTIL(sides[2].n_messages == 1);
	assert_int_equal(sides[2].message.type, RAFT_REQUEST_VOTE);
	RUN_UNTIL(sides[2].n_messages == 2);
	assert_int_equal(sides[2].message.type, RAFT_INSTALL_SNAPSHOT);
	assert_int_equal(sides[2].message.install_snapshot.data.len, sizeof(bytes));
	assert_memory_equal(sides[2].message.install_snapshot.data.base, bytes, sizeof(bytes));
	RUN_UNTIL(sides[1].n_sent == 1);
	assert_int_equal(sides[1].sent_status, 0);
	raft_configuration_close(&install->conf);
}

TEST(disconnect_ends_snapshot_transfer)
{
	static unsigned char bytes[64 << 20];
	struct raft_message message = { .type = RAFT_INSTALL_SNAPSHOT, .server_id = 2 };
	struct raft_install_snapshot *install = &message.install_snapshot;
	struct raft_io_send req = { .data = &sides[1] };

	connect_both();
	install->term = install->last_term = install->last_index = 1;
	install->data = (struct raft_buffer){ bytes, sizeof(bytes) };
	raft_configuration_init(&install->conf);
	assert_int_equal(raft_configuration_add(&install->conf, 1, "a", RAFT_VOTER), 0);
	assert_int_equal(peers_send(sides[1].peers, &req, &message, on_sent), 0);
	peers_close(sides[2].peers);
	RUN_UNTIL(sides[1].n_sent == 1);
	assert_int_equal(sides[1].sent_status, RAFT_NOCONNECTION);
	raft_configuration_close(&install->conf);
}

TEST(requests_of_any_size_get_responses)
{
	static unsigned char bytes[CLUSTER_REQUEST_MAX + 1];
	const size_t sizes[] = { 0, 1, 1 << 20, (1 << 20) - 12, 3 << 20, CLUSTER_REQUEST_MAX };

	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (unsigned char)(i * 5 >> 2);
	connect_both();
	for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
		answer.n = 0;
		assert_int_equal(peers_request(sides[1].peers, 2, bytes, sizes[i], 10000,
				     on_response, NULL),
		    OK);
		RUN_UNTIL(answer.n == 1);
		assert_int_equal(answer.e, OK);
		assert_int_equal(answer.len, sizes[i]);
		assert_true(answer.sum == sum_of(bytes, sizes[i]));
	}
	assert_int_equal(peers_request(sides[1].peers, 2, bytes, sizeof(bytes), 1000, on_response,
			     NULL),
	    ERR_LIMIT);
	assert_int_equal(peers_request(sides[1].peers, 9, bytes, 1, 1000, on_response, NULL),
	    ERR_NOTFOUND);
}

TEST(unanswered_request_times_out)
{
	connect_both();
	sides[2].keep = true;
	assert_int_equal(peers_request(sides[1].peers, 2, "x", 1, 50, on_response, NULL), OK);
	RUN_UNTIL(answer.n == 1);
	assert_int_equal(answer.e, ERR_TIMEOUT);
	/* A late response is ignored. */
	RUN_UNTIL(sides[2].reply != NULL);
	cluster_reply(sides[2].reply, "late", 4);
	assert_int_equal(peers_request(sides[1].peers, 2, "x", 1, 5000, on_response, NULL), OK);
	sides[2].keep = false;
	RUN_UNTIL(answer.n == 2);
	assert_int_equal(answer.e, OK);
}

TEST(disconnect_fails_requests_and_ignores_replies)
{
	connect_both();
	sides[2].keep = true;
	assert_int_equal(peers_request(sides[1].peers, 2, "x", 1, 20000, on_response, NULL), OK);
	RUN_UNTIL(sides[2].reply != NULL);
	peers_close(sides[1].peers);
	RUN_UNTIL(answer.n == 1);
	assert_int_equal(answer.e, ERR_TIMEOUT);
	RUN_UNTIL(!get_peer_status(2).connected);
	for (int i = 0; i < 10; i++)
		uv_run(&loop, UV_RUN_NOWAIT);
	cluster_reply(sides[2].reply, "late", 4);
}

TEST(other_cluster_is_refused_with_reason)
{
	sides[2].member.cluster_id[0] ^= 1;
	start(&sides[1]);
	start(&sides[2]);
	RUN_UNTIL(strstr(sides[1].notes, "belongs to another cluster") != NULL);
	RUN_UNTIL(strstr(sides[2].notes, "refused the connection") != NULL);
	assert_false(get_peer_status(1).connected);
	assert_true(get_peer_status(1).refused[0] != 0);
}

TEST(shortened_log_requires_resync)
{
	struct cluster_peer group[CLUSTER_MEMBERS_MAX];

	connect_both();
	member_record_acked(&sides[1].member, 2, 10);
	stop(&sides[2]);
	sides[2].last_index = 9;
	start(&sides[2]);
	RUN_UNTIL(strstr(sides[1].notes, "it acknowledged 10") != NULL);
	assert_false(get_peer_status(1).connected);
	RUN_UNTIL(sides[2].lost);
	/* The member's last write includes the peers to resynchronize from. */
	assert_int_equal(member_writer_save_final(sides[2].writer, NULL), OK);
	assert_int_equal(member_load_group(sides[2].dir, group), 2);
	assert_int_equal(group[0].id, 1);
	assert_string_equal(group[0].address, sides[1].address.address);
	assert_string_equal(group[1].address, sides[2].address.address);
}

/* Member 1's disk predates member 2's rejoin. Ordering member 2 to
 * resynchronize would leave no complete log. */
TEST(old_disk_cannot_order_resync)
{
	struct side *old = &sides[1], *other = &sides[2];
	char right[NET_ADDRESS_TEXT_MAX];
	struct member copy;

	connect_both();
	stop(old);
	copy = old->member;
	stop(other);
	member_create(&other->member, other->dir, cluster_id, 2);
	other->member.phase = MEMBER_REJOINING;
	connect_both();
	stop(old);
	stop(other);
	other->member.phase = MEMBER_HEALTHY;
	old->member = copy;
	/* Only member 2 dials, so member 1 validates first. */
	strcpy(right, other->address.address);
	snprintf(other->address.address, sizeof(right), "127.0.0.1:%u", reserve_port());
	start(old);
	strcpy(other->address.address, right);
	start(other);
	RUN_UNTIL(strstr(other->notes, "older copy") != NULL);
	for (int i = 0; i < 20; i++)
		uv_run(&loop, UV_RUN_ONCE);
	assert_false(other->lost);
}

/* Member 2 knows a newer configuration, which includes itself. */
TEST(peer_with_newer_configuration_is_accepted)
{
	sides[1].conf_index = 5;
	sides[2].conf_index = 9;
	start_with(&sides[1], 0);
	start(&sides[2]);
	RUN_UNTIL(get_peer_status(2).connected);
	RUN_UNTIL(get_peer_status(1).connected);
	/* An intermediate configuration does not include it yet. */
	sides[1].conf_index = 7;
	peers_set(sides[1].peers, NULL, 0, 7, true);
	assert_true(peers_has(sides[1].peers, 2));
	peers_set(sides[1].peers, NULL, 0, 9, true);
	assert_false(peers_has(sides[1].peers, 2));
}

/* Member 2 is not at its configured address, and only it knows the new one. */
TEST(moved_peer_is_found)
{
	char before[NET_ADDRESS_TEXT_MAX];

	connect_both();
	strcpy(before, sides[2].address.address);
	stop(&sides[2]);
	RUN_UNTIL(!get_peer_status(1).connected);
	snprintf(sides[2].address.address, sizeof(before), "127.0.0.1:%u", reserve_port());
	start(&sides[2]);
	RUN_UNTIL(get_peer_status(1).connected && get_peer_status(2).connected);
	assert_string_equal(get_peer_status(1).address, sides[2].address.address);
	/* The configured address does not override the working one. */
	strcpy(sides[2].address.address, before);
	peers_set(sides[1].peers, &sides[2].address, 1, 9, true);
	assert_true(get_peer_status(1).connected);
	/* The configured address is still tried later. */
	stop(&sides[2]);
	start(&sides[2]);
	RUN_UNTIL(get_peer_status(1).connected && get_peer_status(2).connected);
	assert_string_equal(get_peer_status(1).address, before);
}

/* Member 1 learns the address only from the configuration. */
TEST(new_configured_address_is_dialed)
{
	struct cluster_peer is = sides[2].address;

	snprintf(sides[2].address.address, sizeof(is.address), "127.0.0.1:%u", reserve_port());
	start(&sides[1]);
	sides[2].address = is;
	start_with(&sides[2], 0);
	peers_set(sides[1].peers, &is, 1, 9, true);
	RUN_UNTIL(strstr(sides[1].notes, "refused the connection") != NULL);
}

TEST(removed_member_is_notified)
{
	sides[1].conf_index = sides[2].conf_index = 5;
	connect_both();
	sides[1].conf_index = 9;
	peers_set(sides[1].peers, NULL, 0, 9, false); /* not committed yet */
	assert_true(get_peer_status(1).connected);
	peers_set(sides[1].peers, NULL, 0, 9, true);
	RUN_UNTIL(sides[2].removed);
	/* It is notified again when it reconnects. */
	sides[2].removed = false;
	stop(&sides[2]);
	start(&sides[2]);
	RUN_UNTIL(sides[2].removed);
	assert_non_null(strstr(sides[2].notes, "or was removed"));
}

TEST(joining_member_learns_cluster_id)
{
	struct member loaded;

	memset(sides[2].member.cluster_id, 0, CLUSTER_ID_SIZE);
	sides[2].last_index = 0;
	sides[1].conf_index = 5;
	start_with(&sides[1], 0);
	start(&sides[2]);
	RUN_UNTIL(strstr(sides[2].notes, "regent cluster member add 2 127.0.0.1:") != NULL);
	assert_false(sides[2].removed);
	peers_set(sides[1].peers, &sides[2].address, 1, 9, false);
	RUN_UNTIL(get_peer_status(2).connected && get_peer_status(1).connected);
	assert_memory_equal(sides[2].member.cluster_id, cluster_id, CLUSTER_ID_SIZE);
	assert_int_equal(member_load(&loaded, sides[2].dir, NULL), OK);
	assert_false(member_is_joining(&loaded));
}

TEST(clock_offset_is_estimated)
{
	sides[2].clock_ns = 3600 * NS_PER_S;
	connect_both();
	RUN_UNTIL(sides[1].last_status.has_clock && sides[2].last_status.has_clock);
	assert_true(llabs(sides[1].last_status.clock_ns - 3600 * NS_PER_S) < NS_PER_S);
	assert_true(llabs(sides[2].last_status.clock_ns) < NS_PER_S);
	assert_int_equal(sides[1].last_status.digest, 99);
}

/* Sends invalid bytes, and checks that the endpoint disconnects and survives. */
static void
expect_closed(const void *bytes, size_t len)
{
	struct net_address address;
	char back[1024];
	ssize_t n = 1;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK, 0);
	int64_t end = clock_mono_ns() + 8 * NS_PER_S;

	assert_int_equal(net_address_parse(sides[1].address.address, &address, NULL), OK);
	(void)connect(fd, (struct sockaddr *)&address.sockaddr, address.len);
	for (int i = 0; i < 20; i++)
		uv_run(&loop, UV_RUN_NOWAIT);
	assert_int_equal(write(fd, bytes, len), (ssize_t)len);
	while (n != 0 && clock_mono_ns() < end) {
		uv_run(&loop, UV_RUN_ONCE);
		n = read(fd, back, sizeof(back));
		if (n < 0 && errno == ECONNRESET)
			n = 0;
	}
	assert_int_equal(n, 0);
	close(fd);
}

TEST(invalid_clients_are_disconnected)
{
	static const struct {
		const char *bytes;
		size_t len;
	} texts[] = {
#define TEXT(s) { s, sizeof(s) - 1 }
		TEXT("GET / HTTP/1.0\r\n\r\n"), /* a length of 1.2 GiB */
		TEXT("\0\0\0\0"),
		TEXT("\0\0\0\4\4\1\0\0"), /* another version */
		TEXT("\0\0\0\4\3\1\0\0"), /* an empty hello */
		TEXT("\0\0\0\4\3\2\0\0"), /* an unsolicited welcome */
		TEXT("\0\0\0\4\3\6\0\0"), /* a Raft message before a hello */
		TEXT("\0\0\0\4\3\377\0\0"),
	};

	start(&sides[1]);
	for (size_t i = 0; i < ARRAY_LEN(texts); i++)
		expect_closed(texts[i].bytes, texts[i].len);
	assert_non_null(strstr(sides[1].notes, "version 4 of the protocol"));
	/* Members can still connect. */
	start(&sides[2]);
	RUN_UNTIL(get_peer_status(1).connected && get_peer_status(2).connected);
}

TEST(remote_host_requires_tls)
{
	struct cluster_peer far = { .id = 2, .address = "10.0.0.1:1" };
	struct net_address listen;
	struct diag diag = { 0 };

	assert_int_equal(net_address_parse(sides[1].address.address, &listen, NULL), OK);
	assert_int_equal(peers_new(&loop, &sides[1].member, NULL, &listen, NULL, &far, 1, &events,
			     &sides[1], &sides[1].peers, &diag),
	    ERR_DENIED);
	assert_non_null(strstr(diag.text, "--pki-dir"));
}

/* Starts both with TLS. The second certificate has the identity `name`. */
static void
start_as(struct pki_fixture *certs, const char *name)
{
	certs_issue(certs, "ours", "member/1", CERT_YEAR_NS / 2, "one");
	certs_issue(certs, "ours", name, CERT_YEAR_NS / 2, "two");
	sides[1].pki = certs_open(certs, "one");
	sides[2].pki = certs_open(certs, "two");
	start(&sides[1]);
	start(&sides[2]);
}

static void
free_credentials(void **state)
{
	for (int id = 1; id <= 2; id++) {
		stop(&sides[id]);
		uv_run(&loop, UV_RUN_NOWAIT);
		pki_close(sides[id].pki);
		sides[id].pki = NULL;
	}
	certs_teardown(state);
}

TEST(peers_authenticate_with_certificates)
{
	certs_setup(state);
	start_as(*state, "member/2");
	RUN_UNTIL(get_peer_status(1).connected && get_peer_status(2).connected);
	assert_int_equal(peers_request(sides[1].peers, 2, "x", 1, 10000, on_response, NULL), OK);
	RUN_UNTIL(answer.n == 1);
	assert_int_equal(answer.e, OK);
	free_credentials(state);
}

/* The certificate, not the hello, determines the identity. */
TEST(wrong_certificate_is_refused)
{
	static const char *const names[] = { "member/3", "agent/eu/n2", "operator/ann" };

	for (size_t i = 0; i < ARRAY_LEN(names); i++) {
		certs_setup(state);
		start_as(*state, names[i]);
		RUN_UNTIL(strstr(sides[1].notes, names[i]) != NULL);
		RUN_UNTIL(get_peer_status(1).refused[0] != 0 && get_peer_status(2).refused[0] != 0);
		for (int k = 0; k < 50; k++)
			uv_run(&loop, UV_RUN_ONCE);
		assert_false(get_peer_status(1).connected || get_peer_status(2).connected);
		assert_int_equal(sides[1].member.n_peers, 0);
		free_credentials(state);
		sides[1].notes[0] = sides[2].notes[0] = 0;
	}
}
