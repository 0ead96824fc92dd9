/* Tests the serialization of Raft messages. */
#include <string.h>

#include "storage/raft/codec.h"
#include "storage/raft/io_shim.h"
#include "unit/harness.h"

static int
setup(void **state)
{
	UNUSED(state);
	shim_heap_install(); /* snapshot buffers move between allocators */
	return 0;
}

TEST_GROUP_FIXTURE(setup, NULL);

/* Encodes and decodes a message, and checks that every truncation is refused. */
static struct raft_message
round_trip(const struct raft_message *message, const char *snapshot)
{
	struct buf buf = { 0 }, data = { 0 };
	struct raft_message read;

	codec_write(message, SIZE_MAX, &buf);
	if (snapshot != NULL)
		buf_add_c(&data, snapshot);
	for (size_t len = 0; len < buf.len; len++)
		assert_int_equal(codec_read((unsigned char *)buf.data, len, &data, &read, NULL),
		    ERR_INVAL);
	assert_int_equal(codec_read((unsigned char *)buf.data, buf.len, &data, &read, NULL), OK);
	buf_add_byte(&buf, 0);
	if (snapshot != NULL)
		buf_add_c(&data, snapshot);
	assert_int_equal(codec_read((unsigned char *)buf.data, buf.len, &data,
			     &(struct raft_message){ .type = 0 }, NULL),
	    ERR_INVAL);
	buf_fini(&buf);
	buf_fini(&data);
	assert_int_equal(read.type, message->type);
	return read;
}

TEST(fixed_length_messages_round_trip)
{
	struct raft_message message = { .type = RAFT_REQUEST_VOTE };
	struct raft_message read;

	message.request_vote = (struct raft_request_vote){
		.term = 1, 2, UINT64_C(1) << 60, 4, true, false
	};
	read = round_trip(&message, NULL);
	assert_int_equal(read.request_vote.last_log_index, UINT64_C(1) << 60);
	assert_true(read.request_vote.disrupt_leader);
	assert_false(read.request_vote.pre_vote);
	message.type = RAFT_REQUEST_VOTE_RESULT;
	message.request_vote_result = (struct raft_request_vote_result){ .term = 7, true };
	libraft_set_pre_vote(&message.request_vote_result, true);
	read = round_trip(&message, NULL);
	assert_true(libraft_is_pre_vote(&read.request_vote_result));
	libraft_set_pre_vote(&message.request_vote_result, false);
	read = round_trip(&message, NULL);
	assert_false(libraft_is_pre_vote(&read.request_vote_result));
	message.type = RAFT_APPEND_ENTRIES_RESULT;
	message.append_entries_result = (struct raft_append_entries_result){ .term = 1, 2, 3 };
	read = round_trip(&message, NULL);
	assert_int_equal(read.append_entries_result.last_log_index, 3);
	message.type = RAFT_TIMEOUT_NOW;
	message.timeout_now = (struct raft_timeout_now){ .term = 4, 5, 6 };
	read = round_trip(&message, NULL);
	assert_int_equal(read.timeout_now.last_log_term, 6);
}

TEST(entries_decode_as_one_batch)
{
	char first[] = "first---", second[] = "second----------";
	struct raft_entry entries[] = {
		{ 3, RAFT_COMMAND, { first, 8 }, NULL },
		{ 4, RAFT_BARRIER, { second, 16 }, NULL },
	};
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES };
	struct raft_message read;

	message.append_entries = (struct raft_append_entries){ .term = 4, 10, 3, 9, entries, 2 };
	read = round_trip(&message, NULL);
	assert_int_equal(read.append_entries.prev_log_index, 10);
	assert_int_equal(read.append_entries.n_entries, 2);
	assert_memory_equal(read.append_entries.entries[1].buf.base, second, 16);
	assert_ptr_equal(read.append_entries.entries[0].batch,
	    read.append_entries.entries[1].batch);
	codec_free(&read);
	message.append_entries.n_entries = 0;
	read = round_trip(&message, NULL);
	assert_null(read.append_entries.entries);
}

TEST(append_entries_is_truncated_to_fit)
{
	static char bytes[1024];
	struct raft_entry entries[100];
	struct raft_message message = { .type = RAFT_APPEND_ENTRIES };
	struct raft_message read;
	struct buf buf = { 0 }, data = { 0 };

	for (size_t i = 0; i < ARRAY_LEN(entries); i++)
		entries[i] = (struct raft_entry){ 1, RAFT_COMMAND, { bytes, sizeof(bytes) }, NULL };
	message.append_entries = (struct raft_append_entries){ .term = 1, 0, 0, 0, entries, 100 };
	codec_write(&message, 10 * 1024, &buf);
	assert_true(buf.len <= 10 * 1024);
	assert_int_equal(codec_read((unsigned char *)buf.data, buf.len, &data, &read, NULL), OK);
	assert_int_equal(read.append_entries.n_entries, 9);
	codec_free(&read);
	buf_clear(&buf);
	codec_write(&message, 10, &buf); /* at least one, to guarantee progress */
	assert_int_equal(codec_read((unsigned char *)buf.data, buf.len, &data, &read, NULL), OK);
	assert_int_equal(read.append_entries.n_entries, 1);
	codec_free(&read);
	buf_fini(&buf);
}

TEST(snapshot_round_trips_with_configuration)
{
	struct raft_message message = { .type = RAFT_INSTALL_SNAPSHOT };
	struct raft_install_snapshot *install = &message.install_snapshot;
	struct raft_message read;
	char bytes[] = "the state";

	install->term = 3;
	install->last_index = 10;
	install->last_term = 2;
	install->conf_index = 1;
	install->data = (struct raft_buffer){ bytes, strlen(bytes) };
	raft_configuration_init(&install->conf);
	assert_int_equal(raft_configuration_add(&install->conf, 1, "127.0.0.1:1", RAFT_VOTER), 0);
	assert_int_equal(raft_configuration_add(&install->conf, 2, "127.0.0.1:2", RAFT_SPARE), 0);
	read = round_trip(&message, bytes);
	assert_int_equal(read.install_snapshot.conf.n, 2);
	assert_string_equal(read.install_snapshot.conf.servers[1].address, "127.0.0.1:2");
	assert_int_equal(read.install_snapshot.data.len, strlen(bytes));
	assert_memory_equal(read.install_snapshot.data.base, bytes, strlen(bytes));
	codec_free(&read);
	raft_configuration_close(&install->conf);
}

TEST(unstorable_entries_are_refused)
{
	static const struct {
		unsigned short type;
		size_t len;
	} wrong[] = { { RAFT_COMMAND, 13 }, { RAFT_COMMAND, 0 }, { 0, 8 }, { 4, 8 } };
	static char bytes[16];

	for (size_t i = 0; i < ARRAY_LEN(wrong); i++) {
		struct raft_entry entry = { 1, wrong[i].type, { bytes, wrong[i].len }, NULL };
		struct raft_message message = {
			.type = RAFT_APPEND_ENTRIES,
		};
		struct raft_message read;
		struct buf buf = { 0 }, data = { 0 };

		message.append_entries = (struct raft_append_entries){
			.term = 1, 0, 0, 0, &entry, 1
		};
		codec_write(&message, SIZE_MAX, &buf);
		assert_int_equal(codec_read((unsigned char *)buf.data, buf.len, &data, &read, NULL),
		    ERR_INVAL);
		buf_fini(&buf);
	}
}

TEST(huge_term_or_index_is_implausible)
{
	const uint64_t far = CODEC_TERMS_AHEAD_MAX, last = UINT64_MAX;
	struct raft_entry entry = { .term = 9 };
	struct raft_message m = { .type = RAFT_REQUEST_VOTE };

	m.request_vote = (struct raft_request_vote){ .term = 8 + far, 2, 5, 8, false, false };
	assert_true(codec_is_plausible(&m, 8));
	assert_false(codec_is_plausible(&m, 7));
	assert_true(codec_is_plausible(&m, last)); /* an old term is plausible */
	m.request_vote.last_log_index = UINT64_C(1) << 62;
	assert_false(codec_is_plausible(&m, 8));
	m.request_vote = (struct raft_request_vote){ .term = 8, 2, 5, 9, false, false };
	assert_false(codec_is_plausible(&m, 8));

	m.type = RAFT_APPEND_ENTRIES;
	m.append_entries = (struct raft_append_entries){ .term = 9,
		.prev_log_index = 4,
		.prev_log_term = 2,
		.leader_commit = 4,
		.entries = &entry,
		.n_entries = 1 };
	assert_true(codec_is_plausible(&m, 8));
	entry.term = last;
	assert_false(codec_is_plausible(&m, 8));
	m.type = RAFT_APPEND_ENTRIES_RESULT;
	m.append_entries_result = (struct raft_append_entries_result){ .term = last, 0, 1 };
	assert_false(codec_is_plausible(&m, 8));
	m.type = RAFT_REQUEST_VOTE_RESULT;
	m.request_vote_result.term = last;
	assert_false(codec_is_plausible(&m, 8));
	m.type = RAFT_TIMEOUT_NOW;
	m.timeout_now = (struct raft_timeout_now){ .term = 8, last, 1 };
	assert_false(codec_is_plausible(&m, 8));
	m.type = RAFT_INSTALL_SNAPSHOT;
	m.install_snapshot = (struct raft_install_snapshot){
		.term = 8, .last_index = last, .last_term = 8
	};
	assert_false(codec_is_plausible(&m, 8));
}

TEST(random_bytes_are_harmless)
{
	struct rng rng;

	rng_seed(&rng, 1);
	for (int i = 0; i < 20000; i++) {
		unsigned char bytes[128];
		size_t len = (size_t)rng_below(&rng, sizeof(bytes));
		struct buf data = { 0 };
		struct raft_message read;

		for (size_t k = 0; k < len; k++)
			bytes[k] = (unsigned char)(rng_below(&rng, 3) ? 0 : rng_u64(&rng));
		if (len != 0)
			bytes[0] = (unsigned char)rng_below(&rng, 8);
		if (codec_read(bytes, len, &data, &read, NULL) == OK)
			codec_free(&read);
		buf_fini(&data);
	}
}
