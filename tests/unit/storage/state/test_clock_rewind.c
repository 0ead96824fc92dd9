/* Tests recovery after the leader's clock ran ahead. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

#define SEARCH "eu/production/deployment/search"
#define NOW INT64_C(1700000000000000000)
#define HOUR INT64_C(3600000000000)

static const char *
decide(struct fixture *f, enum state_table table, const char *key, int64_t tick, const char *more)
{
	struct value object = row_of(f, table, key), stale;
	struct str reason;

	does(f, STATE_DECIDE,
	    json(f,
		"{\"rows\":[{\"kind\":\"%s\","
		"\"key\":\"%s\",\"revision\":%llu,\"activation\":0,"
		"\"version\":0,\"tick\":%lld%s}]}",
		table == STATE_TABLE_CIRCUIT ? "circuit" : "target", key,
		(unsigned long long)wire_u64_or(object, "revision", 0), (long long)tick, more));
	stale = wire_get(f->results->items[0].value, "dropped");
	if (stale.len == 0)
		return "";
	reason = wire_str_or(stale.items[0], "reason", STR("?"));
	return arena_strndup(f->arena, reason.p, reason.len);
}

static void
rewind_by(struct fixture *f, int64_t by_ns)
{
	f->now -= by_ns;
	does(f, STATE_REWIND_CLOCK,
	    json(f, "{\"to\":%lld,\"by_ns\":%lld}", (long long)f->now, (long long)by_ns));
}

static int64_t
time_in(struct value object, const char *field)
{
	return wire_i64_or(object, field, 0);
}

TEST(decisions_resume_after_rewind)
{
	struct fixture *f = *state;
	struct value row;

	f->now = NOW;
	put_target(f, CHECKOUT, 1, 10);
	f->now += HOUR;
	assert_string_equal(decide(f, STATE_TABLE_TARGET, CHECKOUT, f->now,
				",\"desired\":4,\"memory\":{\"slots\":[[1700003600000000007,3]],"
				"\"scaled\":1699999999000000000}"),
	    "");
	rewind_by(f, HOUR);
	row = row_of(f, STATE_TABLE_TARGET, CHECKOUT);
	assert_int_equal(wire_u64_or(row, "desired", 0), 4);
	assert_in_range(time_in(row, "tick"), NOW, NOW + 9 * NS_PER_S);
	row = wire_get(row, "memory");
	assert_int_equal(time_in(row, "scaled"), NOW - NS_PER_S);
	row = wire_get(row, "slots").items[0];
	assert_true(value_eq(row, json(f, "[1700000000000000007,3]")));
	assert_string_equal(decide(f, STATE_TABLE_TARGET, CHECKOUT, f->now + 10 * NS_PER_S,
				",\"desired\":5"),
	    "");
	/* The commit time follows the correct clock again. */
	assert_in_range(f->results->time, NOW, NOW + 9 * NS_PER_S);
}

TEST(open_circuit_expiry_is_shifted)
{
	struct fixture *f = *state;
	struct value row;
	uint64_t before;

	f->now = NOW;
	put_circuit(f, PAYMENTS);
	f->now += HOUR;
	assert_string_equal(decide(f, STATE_TABLE_CIRCUIT, PAYMENTS, f->now,
				",\"circuit\":{\"state\":\"open\",\"since\":1700003600000000000,"
				"\"open_until\":1700003630000000000}"),
	    "");
	before = number_of(f, STATE_TABLE_CIRCUIT, PAYMENTS, "revision");
	rewind_by(f, HOUR);
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_int_equal(time_in(row, "open_until"), NOW + 30 * NS_PER_S);
	/* The change is published to agents. */
	assert_true(wire_u64_or(row, "revision", 0) > before);
	assert_int_equal(f->results->n_streams, 1);
}

TEST(earlier_override_keeps_its_expiry)
{
	struct fixture *f = *state;
	int64_t until, later;

	f->now = NOW;
	put_target(f, CHECKOUT, 1, 10);
	put_target(f, SEARCH, 1, 10);
	does(f, STATE_OVERRIDE_TARGET,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"for_ns\":7200000000000}"));
	until = time_in(wire_get(row_of(f, STATE_TABLE_TARGET, CHECKOUT), "override"), "until");
	f->now += HOUR;
	does(f, STATE_OVERRIDE_TARGET, json(f, "{\"key\":\"" SEARCH "\",\"for_ns\":60000000000}"));
	later = time_in(wire_get(row_of(f, STATE_TABLE_TARGET, SEARCH), "override"), "until");
	rewind_by(f, HOUR);
	assert_int_equal(time_in(wire_get(row_of(f, STATE_TABLE_TARGET, CHECKOUT), "override"),
			     "until"),
	    until);
	assert_int_equal(time_in(wire_get(row_of(f, STATE_TABLE_TARGET, SEARCH), "override"),
			     "until"),
	    later - HOUR);
}
