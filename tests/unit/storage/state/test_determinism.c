/* Randomized determinism tests: the same entries give the same state despite
 * restarts, crashes, replays and snapshot restores. */
#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>

#include "random.h"
#include "regent/version.h"

TEST_FIXTURE(setup, teardown);

enum { ENTRIES = 400 };

struct history {
	struct str entries[ENTRIES + 1]; /* by index, from 1 */
	struct state_status after[ENTRIES + 1];
};

/* Generates a random history on `f`. */
static struct history *
make_history(struct fixture *f, struct rng *rng)
{
	struct history *history = arena_zalloc(f->arena, sizeof(*history));

	for (uint64_t i = 1; i <= ENTRIES; i++) {
		history->entries[i] = random_entry(f, rng);
		apply_entry(f, history->entries[i]);
		history->after[i] = status_of(f);
	}
	return history;
}

static void
dump_of(struct fixture *f, struct buf *out)
{
	struct state_view *view = view_of(f);

	buf_clear(out);
	if (state_dump(view, out, &f->diag) != OK)
		fail_msg("dump: %s", f->diag.text);
	state_view_close(view);
}

/* Applies entries `from` to `to` on a member, repeating the first ones. */
static void
replay(struct fixture *member, const struct history *history, uint64_t from, uint64_t to)
{
	for (uint64_t i = from; i <= to; i++) {
		struct state_results *results;
		struct state_status status;
		bool again = i <= status_of(member).index;

		if (apply_and_commit(member->state, i, 1, history->entries[i], &results,
			&member->diag) != OK)
			fail_msg("entry %llu: %s", (unsigned long long)i, member->diag.text);
		assert_int_equal(results->skipped, again);
		state_results_free(results);
		status = status_of(member);
		if (!again)
			assert_same_status(&status, &history->after[i]);
	}
}

TEST(replicas_converge_despite_restarts_and_restores)
{
	struct fixture *f = *state, *member = fixture_new();
	struct history *history;
	struct buf dump = { 0 }, other = { 0 };
	struct rng rng;

	rng_seed(&rng, 2025);
	history = make_history(f, &rng);
	/* Some of the histories must include a backup restore. */
	assert_true(history->after[ENTRIES].timeline > history->after[1].timeline);
	for (uint64_t i = 1; i <= ENTRIES;) {
		uint64_t ahead = rng_below(&rng, 40);
		uint64_t back = rng_below(&rng, MIN(i, (uint64_t)10));
		uint64_t to = MIN(i + ahead, (uint64_t)ENTRIES);

		replay(member, history, i - back, to);
		i = to + 1;
		switch (rng_below(&rng, 3)) {
		case 0:
			state_close(member->state);
			fixture_open(member);
			break;
		case 1: /* onto a new disk */
			dump_of(member, &dump);
			fixture_free(member);
			member = fixture_new();
			assert_int_equal(state_restore(member->state, buf_str(&dump), NULL), OK);
			break;
		default:
			break;
		}
	}
	dump_of(f, &dump);
	dump_of(member, &other);
	assert_true(str_eq(buf_str(&dump), buf_str(&other)));
	buf_fini(&dump);
	buf_fini(&other);
	fixture_free(member);
}

/* A recorded log has the state's hash in hexadecimal, and then each entry after its length in four
 * big-endian bytes. It is stored because a seed gives other entries once random.h changes. */
enum { RECORDED_LOG_MAX = 1 << 20, LENGTH_SIZE = 4, HASH_LENGTH = SHA256_HEX_SIZE - 1 };

static void
record_log(const char *path)
{
	struct fixture *f = fixture_new();
	struct history *history;
	struct rng rng;
	FILE *file = fopen(path, "w");

	assert_non_null(file);
	rng_seed(&rng, REGENT_FORMAT_CLUSTER);
	history = make_history(f, &rng);
	assert_int_equal(fwrite(history->after[ENTRIES].hash, HASH_LENGTH, 1, file), 1);
	for (size_t i = 1; i <= ENTRIES; i++) {
		uint32_t length = htonl((uint32_t)history->entries[i].len);

		assert_int_equal(fwrite(&length, LENGTH_SIZE, 1, file), 1);
		assert_int_equal(fwrite(history->entries[i].p, history->entries[i].len, 1, file),
		    1);
	}
	assert_int_equal(fclose(file), 0);
	fixture_free(f);
}

static void
check_log(const char *path)
{
	struct fixture *f = fixture_new();
	struct buf log = { 0 };
	struct state_status status;

	assert_int_equal(file_read(path, RECORDED_LOG_MAX, &log, NULL), OK);
	for (size_t at = HASH_LENGTH; at < log.len;) {
		uint32_t length;

		memcpy(&length, log.data + at, LENGTH_SIZE);
		apply_entry(f, str_from(log.data + at + LENGTH_SIZE, ntohl(length)));
		at += LENGTH_SIZE + ntohl(length);
	}
	status = status_of(f);
	assert_int_equal(status.index, ENTRIES);
	assert_memory_equal(status.hash, log.data, HASH_LENGTH);
	buf_fini(&log);
	fixture_free(f);
}

/* Members of two versions apply the same log, so a command must keep what it writes. With
 * RECORD_LOG set, the test first records the log of the current format. */
TEST(recorded_logs_give_the_recorded_states)
{
	struct fixture *f = *state;
	const char *top = getenv("srcdir");

	for (unsigned format = 1; format <= REGENT_FORMAT_CLUSTER; format++) {
		const char *path = arena_printf(f->arena, "%s/tests/lib/data/format-%u-log.bin",
		    top == NULL ? "." : top, format);

		if (format == REGENT_FORMAT_CLUSTER && getenv("RECORD_LOG") != NULL)
			record_log(path);
		check_log(path);
	}
}

/* A member that is killed while applying has the state after some entry, and
 * continues from it. */
TEST(killed_member_has_only_complete_entries)
{
	struct fixture *f = *state, *member = fixture_new();
	struct history *history;
	struct rng rng;
	uint64_t index = 0;

	rng_seed(&rng, 77);
	history = make_history(f, &rng);
	state_close(member->state);
	for (int round = 0; index < ENTRIES && round < 500; round++) {
		struct state_status status;
		pid_t pid = fork();

		assert_true(pid >= 0);
		if (pid == 0) {
			member->state = NULL;
			fixture_open(member);
			for (uint64_t i = index + 1; i <= ENTRIES; i++) {
				struct state_results *results;

				if (apply_and_commit(member->state, i, 1, history->entries[i],
					&results, NULL) != OK)
					_exit(1);
				state_results_free(results);
			}
			_exit(0);
		}
		/* Increase the delay, for slow disks. */
		usleep((useconds_t)(2000 + rng_below(&rng, 15000 * (1 + (uint64_t)round / 20))));
		kill(pid, SIGKILL);
		waitpid(pid, NULL, 0);
		fixture_open(member);
		status = status_of(member);
		assert_true(status.index >= index);
		index = status.index;
		if (index > 0)
			assert_same_status(&status, &history->after[index]);
		state_close(member->state);
	}
	assert_int_equal(index, ENTRIES);
	fixture_open(member);
	fixture_free(member);
}

/* Reference model of a target. */
struct model {
	bool exists;
	uint64_t min, max, lowered_from, desired, revision;
	int64_t tick;
};

static void
model_decide(struct model *m, uint64_t revision, int64_t tick, uint64_t desired, uint64_t now)
{
	if (!m->exists || m->revision != revision || tick <= m->tick)
		return;
	m->desired = desired;
	m->revision = now;
	m->tick = tick;
}

TEST(target_matches_reference_model)
{
	struct fixture *f = *state;
	struct model m = { .tick = INT64_MIN };
	struct rng rng;
	int applied = 0;

	rng_seed(&rng, 99);
	for (int i = 0; i < 1500; i++) {
		uint64_t next = status_of(f).revision + 1;
		uint64_t from = m.revision - (rng_below(&rng, 4) == 0);
		uint64_t desired = rng_below(&rng, 14), old_max = m.max;
		int64_t tick = i - (int64_t)rng_below(&rng, 3);
		struct value row;

		switch (rng_below(&rng, 8)) {
		case 0:
			m.min = rng_below(&rng, 4);
			m.max = m.min + rng_below(&rng, 9);
			if (m.exists && m.max < old_max)
				m.lowered_from = MAX(m.lowered_from, m.desired);
			put_target(f, CHECKOUT, (int)m.min, (int)m.max);
			if (!m.exists) {
				m.desired = MIN(MAX(m.min, 1), m.max);
				m.tick = INT64_MIN;
				m.lowered_from = 0;
			}
			m.exists = true;
			if (m.desired <= m.lowered_from)
				m.desired = MIN(m.desired, m.max);
			m.desired = MAX(m.desired, m.min);
			m.revision = next;
			break;
		case 1:
			if (rng_below(&rng, 3) > 0)
				break;
			(void)apply(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"}"));
			m.exists = false;
			break;
		default:
			from &= INT64_MAX;
			does(f, STATE_DECIDE,
			    json(f,
				"{\"rows\":[{\"kind\":"
				"\"target\",\"key\":\"" CHECKOUT "\","
				"\"revision\":%llu,\"activation\":0,"
				"\"version\":0,\"tick\":%lld,\"desired\":%llu}]}",
				(unsigned long long)from, (long long)tick,
				(unsigned long long)desired));
			model_decide(&m, from, tick, desired, next);
			applied += m.revision == next;
			break;
		}
		row = row_of(f, STATE_TABLE_TARGET, CHECKOUT);
		assert_int_equal(value_defined(row), m.exists);
		if (!m.exists)
			continue;
		assert_int_equal(wire_u64_or(row, "desired", 99), m.desired);
		assert_int_equal(wire_u64_or(row, "revision", 0), m.revision);
	}
	assert_true(applied > 50);
}
