/* Tests the lookup of Raft configurations, and their rollback for libraft 0.15. */
#include <string.h>

#include "fake_log.h"
#include "storage/raft/config_codec.h"
#include "storage/raft/io_shim.h"
#include "unit/harness.h"
#if LIBRAFT_MINOR == 15
#include "storage/raft/v0_15/config_rollback.h"
#endif

enum { ENTRIES = 16 };

static struct raft raft;
static struct raft_entry entries[ENTRIES];
static struct conf conf;

/* Builds a configuration of members 1 to `n`, all voters except the last. */
static struct raft_configuration
members(unsigned n)
{
	struct raft_configuration ret;
	char address[2] = "a";

	raft_configuration_init(&ret);
	for (unsigned i = 1; i <= n; i++, address[0]++)
		assert_int_equal(raft_configuration_add(&ret, i, address,
				     i == n ? RAFT_STANDBY : RAFT_VOTER),
		    0);
	return ret;
}

static void
change_at(raft_index index, unsigned n)
{
	struct raft_configuration to = members(n);
	struct raft_entry *entry = &entries[index - 1];

	assert_int_equal(raft_configuration_encode(&to, &entry->buf), 0);
	entry->type = RAFT_CHANGE;
	raft_configuration_close(&to);
}

/* Builds a log of ten entries of term 2. */
static int
setup(void **state)
{
	UNUSED(state);
	shim_heap_install();
	memset(&raft, 0, sizeof(raft));
	memset(entries, 0, sizeof(entries));
	conf = (struct conf){ .index = 0 };
	raft.current_term = 2;
	*fake_log(&raft) = (struct raft_log){ .entries = entries, .size = ENTRIES, .back = 10 };
	for (unsigned i = 0; i < 10; i++)
		entries[i] = (struct raft_entry){ .term = 2, .type = RAFT_COMMAND };
	raft_configuration_init(&raft.configuration);
	return 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	for (unsigned i = 0; i < ENTRIES; i++)
		raft_free(entries[i].buf.base);
	raft_configuration_close(&raft.configuration);
	conf_fini(&conf);
	return 0;
}

TEST_FIXTURE(setup, teardown);

TEST(libraft_configuration_is_decoded)
{
	struct raft_configuration before = members(3), after;
	struct raft_buffer bytes;

	assert_int_equal(raft_configuration_encode(&before, &bytes), 0);
	assert_true(conf_decode(bytes.base, bytes.len, &after));
	assert_int_equal(after.n, 3);
	for (unsigned i = 0; i < 3; i++) {
		assert_int_equal(after.servers[i].id, i + 1);
		assert_string_equal(after.servers[i].address, before.servers[i].address);
		assert_int_equal(after.servers[i].role, before.servers[i].role);
	}
	raft_configuration_close(&after);
	for (size_t len = 0; len < 30; len++)
		assert_false(conf_decode(bytes.base, len, &after));
	raft_free(bytes.base);
	raft_configuration_close(&before);
}

TEST(latest_configuration_before_an_index_is_loaded)
{
	struct raft_snapshot snapshot = { .configuration_index = 2 };

	assert_int_equal(conf_load(&conf, &raft, 11, &raft.configuration), 0);
	snapshot.configuration = members(2);
	conf_save_snapshot(&conf, &snapshot);
	raft_configuration_close(&snapshot.configuration);
	change_at(1, 4);
	change_at(7, 3);
	assert_int_equal(conf_load(&conf, &raft, 8, &raft.configuration), 7);
	assert_int_equal(raft.configuration.n, 3);
	assert_int_equal(conf_load(&conf, &raft, 7, &raft.configuration), 2);
	assert_int_equal(raft.configuration.n, 2);
}

#if LIBRAFT_MINOR == 15
/* Simulates a leader of term 3 whose log differs from `index` on. */
static void
receive_conflict(raft_index index)
{
	struct raft_entry entry = { .term = 3, .type = RAFT_COMMAND };
	struct raft_append_entries append = { .term = 3,
		.prev_log_index = index - 1,
		.prev_log_term = 2,
		.entries = &entry,
		.n_entries = 1 };

	raft_index cut = conf_truncation_index(&raft, &append);

	if (cut != 0)
		conf_rollback(&conf, &raft, cut);
}

TEST(loaded_configuration_may_be_uncommitted)
{
	change_at(1, 2);
	change_at(7, 3);
	raft.configuration = members(3);
	raft.configuration_index = 7; /* as libraft loads it */
	raft.last_applied = raft.commit_index = 1;
	conf_start(&conf, &raft);
	assert_int_equal(raft.configuration_index, 1);
	assert_int_equal(raft.configuration_uncommitted_index, 7);
	receive_conflict(8);
	assert_int_equal(raft.configuration.n, 3);
	receive_conflict(6);
	assert_int_equal(raft.configuration.n, 2);
	assert_int_equal(raft.configuration_index, 1);
	assert_int_equal(raft.configuration_uncommitted_index, 0);
}

TEST(truncating_two_configurations_restores_previous)
{
	change_at(1, 2);
	change_at(5, 3);
	change_at(7, 4);
	raft.configuration = members(4);
	raft.last_applied = raft.commit_index = 1;
	raft.configuration_index = 1;
	raft.configuration_uncommitted_index = 7;
	receive_conflict(7);
	assert_int_equal(raft.configuration.n, 3);
	assert_int_equal(raft.configuration_index, 1);
	assert_int_equal(raft.configuration_uncommitted_index, 5);
}

TEST(rollback_falls_back_to_snapshot)
{
	struct raft_snapshot snapshot = { .index = 4, .term = 2, .configuration_index = 2 };

	snapshot.configuration = members(2);
	conf_save_snapshot(&conf, &snapshot);
	raft_configuration_close(&snapshot.configuration);
	raft.log.offset = 4; /* entries 5 to 14 */
	raft.log.snapshot.last_index = 4;
	raft.log.snapshot.last_term = 2;
	change_at(4, 3); /* at index 8 */
	raft.configuration = members(3);
	raft.configuration_index = 8;
	raft.last_applied = raft.commit_index = 4;
	conf_start(&conf, &raft);
	assert_int_equal(raft.configuration_index, 2);
	assert_int_equal(raft.configuration_uncommitted_index, 8);
	receive_conflict(5);
	assert_int_equal(raft.configuration.n, 2);
	assert_int_equal(raft.configuration_index, 2);
	assert_int_equal(raft.configuration_uncommitted_index, 0);
}

/* libraft ignores entries only while it installs a leader's snapshot. */
TEST(rollback_works_during_local_snapshot)
{
	change_at(1, 2);
	change_at(7, 3);
	raft.configuration = members(3);
	raft.configuration_index = raft.last_applied = raft.commit_index = 1;
	raft.configuration_uncommitted_index = 7;
	raft.snapshot.put.data = &raft;
	receive_conflict(6);
	assert_int_equal(raft.configuration.n, 3);
	raft.snapshot.pending.term = 1;
	receive_conflict(6);
	assert_int_equal(raft.configuration.n, 2);
}

TEST(configuration_covered_by_snapshot_is_stuck)
{
	raft.configuration_uncommitted_index = 7;
	raft.last_applied = 6;
	assert_false(conf_is_stuck(&raft));
	raft.last_applied = 7;
	assert_true(conf_is_stuck(&raft));
	raft.configuration_uncommitted_index = 0;
	assert_false(conf_is_stuck(&raft));
}
#endif
