/* Tests the safety checks for membership changes. */
#include <stdio.h>
#include <string.h>

#include "storage/raft/membership_rules.h"
#include "unit/harness.h"

static struct cluster_status group;
static struct diag diag;

/* Creates three connected members, led by member 1. */
static int
setup(void **state)
{
	UNUSED(state);
	diag = (struct diag){ 0 };
	group = (struct cluster_status){
		.id = 1, .leader_id = 1, .last_index = 9000, .commit_index = 9000, .n_members = 3
	};
	for (unsigned i = 0; i < group.n_members; i++) {
		group.members[i] = (struct cluster_member){
			.id = i + 1, .connected = true, .last_index = 9000
		};
		snprintf(group.members[i].address, sizeof(group.members[i].address), "127.0.0.1:%u",
		    7001 + i);
	}
	return 0;
}

TEST_FIXTURE(setup, NULL);

static void
newcomer(enum cluster_suffrage part, uint64_t last_index)
{
	group.members[group.n_members++] = (struct cluster_member){ .id = 4,
		.address = "127.0.0.1:7004",
		.connected = true,
		.suffrage = part,
		.last_index = last_index };
}

static enum err
add(uint64_t id, const char *address, bool local)
{
	struct cluster_peer peer = { .id = id };

	snprintf(peer.address, sizeof(peer.address), "%s", address);
	return membership_check_add(&group, &peer, local, &diag);
}

TEST(id_and_address_must_be_unique)
{
	assert_int_equal(add(4, "127.0.0.1:7004", true), OK);
	assert_int_equal(add(4, "10.0.0.4:7414", false), OK);
	assert_int_equal(add(4, "10.0.0.4:7414", true), ERR_INVAL);
	assert_non_null(strstr(diag.text, "--pki-dir"));
	assert_int_equal(add(0, "127.0.0.1:7004", true), ERR_INVAL);
	assert_int_equal(add(3, "127.0.0.1:7004", true), ERR_EXISTS);
	assert_int_equal(add(4, "127.0.0.1:7002", true), ERR_EXISTS);
	assert_non_null(strstr(diag.text, "member 2 already has the address"));
	assert_int_not_equal(add(4, "nowhere", true), OK);
	group.n_members = CLUSTER_MEMBERS_MAX;
	assert_int_equal(add(99, "127.0.0.1:7099", true), ERR_LIMIT);
}

TEST(removal_that_breaks_quorum_is_refused)
{
	assert_int_equal(membership_check_remove(&group, 3, &diag), OK);
	assert_int_equal(membership_check_remove(&group, 9, &diag), ERR_NOTFOUND);
	group.members[1].connected = false;
	assert_int_equal(membership_check_remove(&group, 3, &diag), ERR_REFUSED);
	assert_non_null(strstr(diag.text, "only 1 of 2"));
	assert_non_null(strstr(diag.text, "member 2"));
	/* The unavailable member can be removed. */
	assert_int_equal(membership_check_remove(&group, 2, &diag), OK);
	/* A non-voter can always be removed. */
	newcomer(CLUSTER_LEARNER, 0);
	assert_int_equal(membership_check_remove(&group, 4, &diag), OK);
	group.n_members = 1;
	assert_int_equal(membership_check_remove(&group, 1, &diag), ERR_REFUSED);
	assert_non_null(strstr(diag.text, "the last voter"));
}

TEST(diverged_or_rejoining_member_is_unavailable)
{
	group.members[1].rejoining = true;
	assert_int_equal(membership_check_remove(&group, 3, &diag), ERR_REFUSED);
	assert_int_equal(membership_check_leader(&group, 2, &diag), ERR_REFUSED);
	group.members[1].rejoining = false;
	group.members[1].differs_at = 7;
	assert_int_equal(membership_check_remove(&group, 3, &diag), ERR_REFUSED);
	assert_int_equal(membership_best_successor(&group), 3);
}

TEST(member_with_a_stuck_log_is_unavailable)
{
	group.members[1].is_log_stuck = true;
	assert_int_equal(membership_check_remove(&group, 3, &diag), ERR_REFUSED);
	assert_int_equal(membership_check_leader(&group, 2, &diag), ERR_REFUSED);
	assert_int_equal(membership_check_remove(&group, 2, &diag), OK);
}

TEST(successor_has_longest_log)
{
	group.members[1].last_index = 8000;
	assert_int_equal(membership_best_successor(&group), 3);
	group.members[2].connected = false;
	assert_int_equal(membership_best_successor(&group), 2);
	assert_int_equal(membership_check_leader(&group, 3, &diag), ERR_REFUSED);
	group.members[1].connected = false;
	newcomer(CLUSTER_LEARNER, 9000);
	assert_int_equal(membership_best_successor(&group), 0);
	assert_int_equal(membership_check_leader(&group, 4, &diag), ERR_REFUSED);
	assert_int_equal(membership_check_leader(&group, 5, &diag), ERR_NOTFOUND);
}

TEST(successor_among_equal_logs_has_applied_the_most)
{
	group.members[2].last_index = group.members[1].last_index;
	group.members[2].applied_index = group.members[1].applied_index + 1;
	assert_int_equal(membership_best_successor(&group), 3);
}

TEST(new_member_becomes_learner_then_voter)
{
	enum cluster_suffrage part;
	uint64_t id;

	assert_false(membership_next_promotion(&group, &id, &part));
	newcomer(CLUSTER_SPARE, 0);
	group.members[3].connected = false;
	assert_false(membership_next_promotion(&group, &id, &part));
	group.members[3].connected = true;
	assert_true(membership_next_promotion(&group, &id, &part));
	assert_int_equal(id, 4);
	assert_int_equal(part, CLUSTER_LEARNER);
	group.members[3].suffrage = CLUSTER_LEARNER;
	assert_false(membership_next_promotion(&group, &id, &part));
	group.members[3].last_index = 9000 - PROMOTION_LAG_MAX;
	assert_true(membership_next_promotion(&group, &id, &part));
	assert_int_equal(part, CLUSTER_VOTER);
	group.members[3].rejoining = true;
	assert_false(membership_next_promotion(&group, &id, &part));
}

TEST(promotion_that_breaks_quorum_is_refused)
{
	enum cluster_suffrage part;
	uint64_t id;

	newcomer(CLUSTER_LEARNER, 9000);
	group.members[1].connected = false;
	assert_true(membership_next_promotion(&group, &id, &part)); /* 3 of 4 */
	group.members[2].connected = false;
	assert_false(membership_next_promotion(&group, &id, &part)); /* 2 of 4 */
}

/* Member 2 was promoted without its own acknowledgment, and member 3 is to be
 * removed. */
TEST(change_waits_for_configuration_to_replicate)
{
	group.members[1].last_index = 8999;
	assert_true(membership_config_replicated(&group, 0, 9000));
	assert_false(membership_config_replicated(&group, 3, 9000));
	group.members[1].last_index = 9000;
	assert_true(membership_config_replicated(&group, 3, 9000));
}
