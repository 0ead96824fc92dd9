/* Tests connection limits and the eviction order. */
#include "net/io/conn_limit.h"
#include "unit/harness.h"

TEST(eviction_prefers_silent_then_oldest)
{
	struct conn_limit places = { .unauthenticated_max = 2 };
	struct conn_slot p[4] = { 0 };

	conn_limit_add(&places, &p[0], STR("a"));
	conn_limit_add(&places, &p[1], STR("a"));
	assert_null(conn_limit_pick_victim(&places, &p[1]));
	p[0].received = true;
	conn_limit_add(&places, &p[2], STR("a"));
	assert_ptr_equal(conn_limit_pick_victim(&places, &p[2]), &p[1]);
	p[1].received = true;
	assert_ptr_equal(conn_limit_pick_victim(&places, &p[2]), &p[0]);
	conn_limit_mark_authenticated(&places, &p[0]); /* now exempt from eviction */
	assert_null(conn_limit_pick_victim(&places, &p[2]));
	for (int i = 0; i < 4; i++)
		conn_limit_remove(&places, &p[i]);
	assert_int_equal(places.n_all + places.n_unauthenticated, 0);
	conn_limit_fini(&places);
}

TEST(new_connection_loses_to_authenticated_ones)
{
	struct conn_limit places = { .unauthenticated_max = 9, .all_max = 2 };
	struct conn_slot p[3] = { 0 };

	for (int i = 0; i < 3; i++) {
		conn_limit_add(&places, &p[i], STR("a"));
		if (i < 2)
			conn_limit_mark_authenticated(&places, &p[i]);
	}
	assert_ptr_equal(conn_limit_pick_victim(&places, &p[2]), &p[2]);
	for (int i = 0; i < 3; i++)
		conn_limit_remove(&places, &p[i]);
	conn_limit_fini(&places);
}

/* A flooding host can only evict its own connections. */
TEST(host_over_its_share_evicts_its_own)
{
	struct conn_limit places = { .unauthenticated_max = 9, .all_max = 9, .host_max = 2 };
	struct conn_slot p[4] = { 0 };

	conn_limit_add(&places, &p[0], STR("b"));
	conn_limit_add(&places, &p[1], STR("a"));
	conn_limit_add(&places, &p[2], STR("a"));
	conn_limit_add(&places, &p[3], STR("a"));
	assert_ptr_equal(conn_limit_pick_victim(&places, &p[3]), &p[1]);
	assert_null(conn_limit_pick_victim(&places, &p[0]));
	for (int i = 0; i < 4; i++)
		conn_limit_remove(&places, &p[i]);
	conn_limit_fini(&places);
}

/* Returns the index of the victim among ten new connections, of which the oldest are answered. */
static ptrdiff_t
choose_among_ten(int n_answered, bool same_host)
{
	struct eviction eviction = { 0 };
	char conns[10];

	for (int i = 0; i < 10; i++)
		eviction_add(&eviction,
		    (struct idle_conn){ .conn = &conns[i], .rank = i, .answered = i < n_answered },
		    same_host);
	return (char *)eviction_choose(&eviction, false, 10) - conns;
}

TEST(answered_handshakes_are_spared_up_to_half)
{
	for (int same_host = 0; same_host <= 1; same_host++) {
		assert_int_equal(choose_among_ten(0, same_host), 0);
		assert_int_equal(choose_among_ten(5, same_host), 5);
		assert_int_equal(choose_among_ten(6, same_host), 0);
	}
}

TEST(partial_bytes_are_summed)
{
	struct conn_limit places = { 0 };
	struct conn_slot p[2] = { 0 };

	conn_limit_add(&places, &p[0], STR("a"));
	conn_limit_add(&places, &p[1], STR("a"));
	conn_limit_set_partial(&places, &p[0], 100);
	conn_limit_set_partial(&places, &p[1], 50);
	conn_limit_set_partial(&places, &p[0], 10);
	assert_int_equal(places.partial, 60);
	conn_limit_remove(&places, &p[1]);
	assert_int_equal(places.partial, 10);
	conn_limit_remove(&places, &p[0]);
	conn_limit_fini(&places);
}
