/* A member's identity, and whom it refuses. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "storage/raft/member_file.h"

static const unsigned char cluster_id[CLUSTER_ID_SIZE] = "the cluster's id";
static char dir[64];
static struct member member;
static struct member_claim claim;
static bool connected;

static int
setup(void **state)
{
	UNUSED(state);
	strcpy(dir, "/tmp/member_XXXXXX");
	assert_non_null(mkdtemp(dir));
	member_make(&member, dir, cluster_id, 1);
	claim = (struct member_claim){ .from = 2, .to = 1, .starts = 5,
		.last_index = 100 };
	memcpy(claim.cluster_id, cluster_id, sizeof(cluster_id));
	memset(claim.incarnation, 7, sizeof(claim.incarnation));
	memset(claim.run, 8, sizeof(claim.run));
	connected = false;
	return 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	member_fini(&member);
	return file_remove_tree(dir, NULL) == OK ? 0 : -1;
}

static enum err
check(bool *ret_changed, struct diag *diag)
{
	return member_check(&member, &claim, connected, ret_changed, diag);
}

static void
meet(void)
{
	bool changed;

	assert_int_equal(check(&changed, NULL), OK);
	assert_true(changed);
}

static void
expect(enum err e, const char *why)
{
	struct diag diag = { 0 };
	bool changed;

	assert_int_equal(check(&changed, &diag), e);
	assert_non_null(strstr(diag.text, why));
}

static void
expect_refused(const char *why)
{
	expect(ERR_REFUSED, why);
}

/* It is told to begin anew. */
static void
expect_lost(const char *why)
{
	expect(ERR_STALE, why);
}

static void
what_is_saved_is_loaded(void **state)
{
	struct member loaded;

	UNUSED(state);
	meet();
	assert_true(member_note_acked(&member, 2, 77));
	assert_false(member_note_acked(&member, 2, 76));
	member.phase = MEMBER_REJOINS;
	assert_int_equal(member_save(&member, NULL), OK);
	assert_int_equal(member_load(&loaded, dir, NULL), OK);
	assert_int_equal(loaded.id, 1);
	assert_memory_equal(loaded.cluster_id, cluster_id, CLUSTER_ID_SIZE);
	assert_memory_equal(loaded.incarnation, member.incarnation,
	    MEMBER_RANDOM_SIZE);
	assert_int_equal(loaded.n_peers, 1);
	assert_int_equal(loaded.peers[0].acked, 77);
	assert_int_equal(loaded.peers[0].starts, 5);
	assert_memory_equal(loaded.peers[0].run, claim.run, MEMBER_RANDOM_SIZE);
	assert_int_equal(loaded.phase, MEMBER_REJOINS);
}

static void
what_others_acknowledged_is_kept_beside(void **state)
{
	struct member loaded;

	UNUSED(state);
	meet();
	assert_int_equal(member_save(&member, NULL), OK);
	assert_true(member_note_acked(&member, 2, 77));
	assert_int_equal(member_save_acked(&member, NULL), OK);
	assert_int_equal(member_load(&loaded, dir, NULL), OK);
	assert_int_equal(loaded.peers[0].acked, 77);
	/* Of another life it says nothing. */
	member.peers[0].incarnation[0] ^= 1;
	member.peers[0].acked = 0;
	assert_int_equal(member_save(&member, NULL), OK);
	assert_int_equal(member_load(&loaded, dir, NULL), OK);
	assert_int_equal(loaded.peers[0].acked, 0);
}

static void
a_file_of_the_version_before_is_read(void **state)
{
	static const char text[] = "regent-member 1\n"
	    "cluster 00112233445566778899aabbccddeeff\nid 3\n"
	    "incarnation 00112233445566778899aabbccddeeff\nstarts 4\n"
	    "peer 2 07070707070707070707070707070707 5 77\n";
	struct member loaded;
	char path[80];

	UNUSED(state);
	snprintf(path, sizeof(path), "%s/member", dir);
	assert_int_equal(file_write_atomic(path, text, strlen(text), NULL), OK);
	assert_int_equal(member_load(&loaded, dir, NULL), OK);
	assert_true(loaded.old);
	assert_int_equal(loaded.phase, MEMBER_WHOLE);
	assert_int_equal(loaded.peers[0].acked, 77);
	assert_int_equal(loaded.peers[0].starts, 5);
	/* What its process was is not known: it is welcome. */
	member = loaded;
	memcpy(claim.cluster_id, loaded.cluster_id, CLUSTER_ID_SIZE);
	claim.to = 3;
	assert_int_equal(check(&(bool){ false }, NULL), OK);
}

static void
one_that_takes_over_knows_nobody_any_more(void **state)
{
	struct member loaded;
	struct diag diag = { 0 };

	UNUSED(state);
	meet();
	member_survive(&member);
	assert_int_equal(member_save(&member, NULL), OK);
	assert_int_equal(member_load(&loaded, dir, NULL), OK);
	assert_true(loaded.alone && loaded.takes_over);
	/* Who comes back as if nothing had been must begin anew. */
	assert_int_equal(check(&(bool){ false }, &diag), ERR_STALE);
	assert_non_null(strstr(diag.text, "recovered"));
	claim.rejoins = true;
	assert_int_equal(check(&(bool){ false }, NULL), OK);
}

static void
an_id_may_come_back_once_it_is_forgotten(void **state)
{
	UNUSED(state);
	meet();
	claim.incarnation[0] ^= 1;
	assert_int_equal(check(&(bool){ false }, NULL), ERR_CONFLICT);
	assert_true(member_forget(&member, claim.from));
	assert_false(member_forget(&member, claim.from));
	assert_int_equal(check(&(bool){ false }, NULL), OK);
}

static void
who_the_members_are_is_kept_for_a_new_beginning(void **state)
{
	const struct cluster_peer group[] = { { 1, "a:1" }, { 7, "[::1]:2" } };
	struct cluster_peer loaded[CLUSTER_MEMBERS_MAX];
	char path[80];

	UNUSED(state);
	assert_int_equal(member_load_group(dir, loaded), 0);
	assert_int_equal(member_save_group(dir, group, 2, NULL), OK);
	assert_int_equal(member_load_group(dir, loaded), 2);
	assert_int_equal(loaded[1].id, 7);
	assert_string_equal(loaded[1].address, "[::1]:2");
	snprintf(path, sizeof(path), "%s/members", dir);
	assert_int_equal(file_write_atomic(path, "member 1 a:1\n", 13, NULL),
	    OK);
	assert_int_equal(member_load_group(dir, loaded), 0);
}

static void
a_flipped_bit_is_told(void **state)
{
	struct buf bytes = { 0 };
	struct member loaded;
	char path[80];

	UNUSED(state);
	meet();
	assert_int_equal(member_save(&member, NULL), OK);
	snprintf(path, sizeof(path), "%s/member", dir);
	assert_int_equal(file_read(path, 1 << 14, &bytes, NULL), OK);
	for (size_t i = 0; i < bytes.len; i += 7) {
		bytes.data[i] ^= 4;
		assert_int_equal(file_write_atomic(path, bytes.data,
		    bytes.len, NULL), OK);
		assert_int_not_equal(member_load(&loaded, dir, NULL), OK);
		bytes.data[i] ^= 4;
	}
	buf_fini(&bytes);
}

static void
a_directory_without_init_is_no_member(void **state)
{
	struct member loaded;
	struct diag diag = { 0 };
	char path[80];

	UNUSED(state);
	assert_int_equal(member_load(&loaded, dir, &diag), ERR_REFUSED);
	assert_non_null(strstr(diag.text, "not initialized"));
	snprintf(path, sizeof(path), "%s/raft", dir);
	assert_int_equal(file_make_dirs(path, NULL), OK);
	assert_int_equal(member_load(&loaded, dir, &diag), ERR_REFUSED);
	assert_non_null(strstr(diag.text, "/member is gone"));
	assert_int_equal(file_remove_tree(path, NULL), OK);
}

static void
a_damaged_file_is_told(void **state)
{
	static const char *const texts[] = {
		"", "regent-member 1\n", "regent-member 1\ncluster x\nid 1\n",
		"regent-member 1\ncluster 00000000000000000000000000000000\n"
		"id 0\nincarnation 00000000000000000000000000000000\n"
		"starts 1\n",
		"regent-member 1\ncluster 00000000000000000000000000000000\n"
		"id 1\nincarnation 00000000000000000000000000000000\n"
		"starts 1\npeer 2\n",
	};
	struct member loaded;
	char path[80];

	UNUSED(state);
	snprintf(path, sizeof(path), "%s/member", dir);
	for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
		assert_int_equal(file_write_atomic(path, texts[i],
		    strlen(texts[i]), NULL), OK);
		assert_int_equal(member_load(&loaded, dir, NULL), ERR_CORRUPT);
	}
	assert_int_equal(file_write_atomic(path, "regent-member 9\n", 16, NULL),
	    OK);
	assert_int_equal(member_load(&loaded, dir, NULL), ERR_VERSION);
}

static void
each_start_is_counted_and_only_one_process_works(void **state)
{
	struct member second;

	UNUSED(state);
	assert_int_equal(member_start(&member, NULL), OK);
	assert_int_equal(member_load(&second, dir, NULL), OK);
	assert_int_equal(second.starts, 1);
	assert_int_equal(member_start(&second, NULL), ERR_BUSY);
	member_fini(&member);
	assert_int_equal(member_start(&second, NULL), OK);
	assert_int_equal(second.starts, 2);
	member_fini(&second);
}

static void
a_member_that_restarted_is_welcome(void **state)
{
	bool changed;

	UNUSED(state);
	meet();
	assert_int_equal(check(&changed, NULL), OK); /* a new connection */
	assert_false(changed);
	claim.starts++;
	memset(claim.run, 9, sizeof(claim.run));
	assert_int_equal(check(&changed, NULL), OK);
	assert_true(changed);
}

/* A copy of the disk that was started again and again has a number that nobody
 * saw, but not the process that the others met. */
static void
a_copy_that_was_started_often_begins_anew(void **state)
{
	UNUSED(state);
	memcpy(claim.lives[0], claim.run, MEMBER_LIFE_SIZE);
	meet();
	claim.starts += 2;
	memset(claim.run, 9, sizeof(claim.run));
	memset(claim.lives, 9, sizeof(claim.lives));
	expect_lost("older copy");
	memset(claim.lives[2], 8, MEMBER_LIFE_SIZE);
	assert_int_equal(check(&(bool){ false }, NULL), OK);
}

/* Its machine was replaced, and has another address. */
static void
a_known_member_with_an_empty_log_of_another_cluster_begins_anew(void **state)
{
	UNUSED(state);
	meet();
	claim.cluster_id[0] ^= 1;
	expect_refused("another cluster");
	claim.last_index = 1;
	expect_lost("reinitialized");
}

static void
another_cluster_is_refused(void **state)
{
	UNUSED(state);
	claim.cluster_id[0] ^= 1;
	expect_refused("another cluster");
}

static void
who_looks_for_somebody_else_is_refused(void **state)
{
	UNUSED(state);
	claim.to = 3;
	expect_refused("looks for member 3");
}

static void
an_emptied_disk_begins_anew(void **state)
{
	UNUSED(state);
	meet();
	claim.incarnation[0] ^= 1;
	claim.starts = 1;
	expect(ERR_CONFLICT, "reinitialized"); /* or we are old */
	claim.rejoins = true;
	meet();
	claim.rejoins = false; /* it has everything again */
	assert_int_equal(check(&(bool){ false }, NULL), OK);
}

/* While this member was away the others removed that one, and let a new machine in
 * under its id. */
static void
who_was_let_in_by_newer_members_is_taken(void **state)
{
	bool changed;

	UNUSED(state);
	meet();
	memset(claim.incarnation, 9, sizeof(claim.incarnation));
	claim.starts = 1;
	expect(ERR_CONFLICT, "reinitialized");
	claim.newer = true;
	assert_int_equal(check(&changed, NULL), OK);
	assert_true(changed);
	/* It is the one that we know now. */
	claim.newer = false;
	assert_int_equal(check(&changed, NULL), OK);
}

static void
a_disk_that_was_copied_back_begins_anew(void **state)
{
	UNUSED(state);
	meet();
	claim.starts = 4;
	expect_lost("older copy");
}

static void
a_second_process_on_a_copy_is_refused(void **state)
{
	UNUSED(state);
	meet();
	memset(claim.run, 9, sizeof(claim.run));
	connected = true;
	expect_refused("two processes");
	/* A copy of the disk comes back with a number that was used. */
	connected = false;
	expect_lost("older copy");
}

static void
a_log_shorter_than_acknowledged_begins_anew(void **state)
{
	UNUSED(state);
	meet();
	member_note_acked(&member, 2, 100);
	claim.last_index = 99;
	/* It said so before it acknowledged that. */
	assert_int_equal(check(&(bool){ false }, NULL), OK);
	claim.starts++;
	memset(claim.run, 9, sizeof(claim.run));
	expect_lost("acknowledged 100");
	claim.last_index = 100;
	claim.starts++;
	assert_int_equal(check(&(bool){ false }, NULL), OK);
}

int
main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(what_is_saved_is_loaded),
		TEST(what_others_acknowledged_is_kept_beside),
		TEST(a_file_of_the_version_before_is_read),
		TEST(one_that_takes_over_knows_nobody_any_more),
		TEST(an_id_may_come_back_once_it_is_forgotten),
		TEST(who_the_members_are_is_kept_for_a_new_beginning),
		TEST(a_flipped_bit_is_told),
		TEST(a_directory_without_init_is_no_member),
		TEST(a_damaged_file_is_told),
		TEST(each_start_is_counted_and_only_one_process_works),
		TEST(a_member_that_restarted_is_welcome),
		TEST(another_cluster_is_refused),
		TEST(who_was_let_in_by_newer_members_is_taken),
		TEST(a_copy_that_was_started_often_begins_anew),
		TEST(a_known_member_with_an_empty_log_of_another_cluster_begins_anew),
		TEST(who_looks_for_somebody_else_is_refused),
		TEST(an_emptied_disk_begins_anew),
		TEST(a_disk_that_was_copied_back_begins_anew),
		TEST(a_second_process_on_a_copy_is_refused),
		TEST(a_log_shorter_than_acknowledged_begins_anew),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
