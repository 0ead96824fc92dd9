/* Tests cluster bootstrap (`regentd init`), rejoin and forced recovery. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "storage/raft/member_file.h"
#include "unit/harness.h"

enum { N = 3 };

static char base[64];
static struct cluster_peer peers[N];

static int
setup(void **state)
{
	UNUSED(state);
	strcpy(base, "/tmp/init_XXXXXX");
	if (mkdtemp(base) == NULL)
		return -1;
	for (unsigned i = 0; i < N; i++) {
		peers[i].id = i + 1;
		snprintf(peers[i].address, sizeof(peers[i].address), "127.0.0.1:%u", 7001 + i);
	}
	return 0;
}

static int
teardown(void **state)
{
	UNUSED(state);
	return file_remove_tree(base, NULL) == OK ? 0 : -1;
}

TEST_FIXTURE(setup, teardown);

static enum err
init(uint64_t id, const char *name, const struct cluster_peer list[], size_t n,
    struct member *ret_member)
{
	struct diag diag = { 0 };
	char dir[128];
	enum err e;

	snprintf(dir, sizeof(dir), "%s/%u", base, (unsigned)id);
	e = cluster_init(dir, id, name, list, n, &diag);
	assert_int_equal(cluster_is_initialized(dir), e == OK);
	if (e == OK && ret_member != NULL)
		assert_int_equal(member_load(ret_member, dir, NULL), OK);
	if (e != OK)
		assert_true(diag.text[0] != 0);
	return e;
}

TEST(members_share_cluster_id_but_not_incarnation)
{
	struct cluster_peer turned[N] = { peers[2], peers[0], peers[1] };
	struct member first, second, other;

	assert_int_equal(init(1, "a", peers, N, &first), OK);
	assert_int_equal(init(2, "a", turned, N, &second), OK);
	assert_int_equal(init(3, "b", peers, N, &other), OK);
	assert_int_equal(first.id, 1);
	assert_memory_equal(first.cluster_id, second.cluster_id, CLUSTER_ID_SIZE);
	assert_memory_not_equal(first.cluster_id, other.cluster_id, CLUSTER_ID_SIZE);
	assert_memory_not_equal(first.incarnation, second.incarnation, MEMBER_RANDOM_SIZE);
}

TEST(second_init_is_refused)
{
	struct diag diag = { 0 };
	char dir[128];

	assert_int_equal(init(1, "a", peers, N, NULL), OK);
	snprintf(dir, sizeof(dir), "%s/1", base);
	assert_int_equal(cluster_init(dir, 1, "a", peers, N, &diag), ERR_EXISTS);
}

TEST(interrupted_init_can_be_repeated)
{
	char path[128];

	assert_int_equal(init(1, "a", peers, N, NULL), OK);
	snprintf(path, sizeof(path), "%s/1/member", base);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(init(1, "a", peers, N, NULL), OK);
}

TEST(single_member_recovery_is_refused)
{
	struct diag diag = { 0 };
	char dir[128];

	assert_int_equal(init(1, "x", peers, N, NULL), OK);
	snprintf(dir, sizeof(dir), "%s/1", base);
	assert_int_equal(member_save_group(dir, peers, 1, NULL), OK);
	assert_int_equal(cluster_force_recovery(dir, &diag), ERR_REFUSED);
	assert_non_null(strstr(diag.text, "the only one"));
	assert_int_equal(member_save_group(dir, peers, N, NULL), OK);
	assert_int_equal(cluster_force_recovery(dir, &diag), OK);
}

TEST(interrupted_rejoin_is_resumed)
{
	char dir[128], path[160];
	struct member member;

	assert_int_equal(init(1, "a", peers, N, NULL), OK);
	snprintf(dir, sizeof(dir), "%s/1", base);
	assert_false(cluster_must_rejoin(dir));
	assert_int_equal(cluster_rejoin(dir, 1, "a", peers, N, "state", NULL), OK);
	assert_false(cluster_must_rejoin(dir));
	/* A missing member file alone does not trigger a rejoin; an operator
	 * must decide. */
	snprintf(path, sizeof(path), "%s/member", dir);
	assert_int_equal(unlink(path), 0);
	assert_false(cluster_must_rejoin(dir));
	snprintf(path, sizeof(path), "%s/renews", dir);
	assert_int_equal(file_write_atomic(path, "", 0, NULL), OK);
	assert_true(cluster_must_rejoin(dir));
	assert_int_equal(cluster_rejoin(dir, 1, "a", peers, N, "state", NULL), OK);
	assert_int_equal(member_load(&member, dir, NULL), OK);
	assert_int_equal(member.phase, MEMBER_REJOINING);
	assert_false(cluster_must_rejoin(dir));
}

TEST(invalid_member_list_is_refused)
{
	struct cluster_peer wrong[N];
	struct cluster_peer many[CLUSTER_MEMBERS_MAX + 1] = { 0 };
	char name[CLUSTER_NAME_MAX + 2];

	assert_int_equal(init(7, "a", peers, N, NULL), ERR_INVAL);
	assert_int_equal(init(1, "a", peers, 0, NULL), ERR_INVAL);
	assert_int_equal(init(1, "a", many, ARRAY_LEN(many), NULL), ERR_INVAL);
	memcpy(wrong, peers, sizeof(wrong));
	wrong[2].id = 1;
	assert_int_equal(init(1, "a", wrong, N, NULL), ERR_INVAL);
	wrong[2].id = 0;
	assert_int_equal(init(1, "a", wrong, N, NULL), ERR_INVAL);
	memcpy(wrong, peers, sizeof(wrong));
	strcpy(wrong[2].address, "nowhere");
	assert_int_equal(init(1, "a", wrong, N, NULL), ERR_INVAL);
	memset(name, 'x', sizeof(name) - 1);
	name[sizeof(name) - 1] = 0;
	assert_int_equal(init(1, name, peers, N, NULL), ERR_INVAL);
	/* Two members cannot have one address. */
	memcpy(wrong, peers, sizeof(wrong));
	strcpy(wrong[2].address, wrong[1].address);
	assert_int_equal(init(1, "a", wrong, N, NULL), ERR_INVAL);
}
