/* Tests that operator overrides take precedence over decisions and expire. */
#include "api/row/stop.h"
#include "base/fair_share.h"
#include "common.h"

TEST_FIXTURE(setup, teardown);

enum { SOON_S = 100 };

static struct value
target(struct fixture *f)
{
	return row_of(f, STATE_TABLE_TARGET, CHECKOUT);
}

static uint64_t
desired(struct fixture *f)
{
	return wire_u64_or(target(f), "desired", 99);
}

static void
pin(struct fixture *f, const char *more)
{
	does(f, STATE_OVERRIDE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"%s}", more));
}

static size_t
n_overridden(struct fixture *f)
{
	struct state_view *view = view_of(f);
	struct value rows;

	assert_int_equal(state_list(view, STATE_TABLE_OVERRIDE, NULL, f->arena, &rows, &f->diag),
	    OK);
	state_view_close(view);
	return rows.len;
}

/* Applies a current decision and returns the reason why it was dropped, or "". */
static const char *
decide(struct fixture *f, struct value object, int64_t tick, const char *more)
{
	bool circuit = value_defined(wire_get(object, "mode"));
	struct value stale;
	struct str reason;

	does(f, STATE_DECIDE,
	    json(f,
		"{\"rows\":[{\"kind\":\"%s\","
		"\"key\":\"%s\",\"revision\":%llu,\"activation\":0,"
		"\"version\":0,\"tick\":%lld,\"reason\":\"r\"%s}]}",
		circuit ? "circuit" : "target", circuit ? PAYMENTS : CHECKOUT,
		(unsigned long long)wire_u64_or(object, "revision", 0), (long long)tick, more));
	stale = wire_get(f->results->items[0].value, "dropped");
	if (stale.len == 0)
		return "";
	reason = wire_str_or(stale.items[0], "reason", STR("?"));
	return arena_strndup(f->arena, reason.p, reason.len);
}

TEST(override_takes_effect_immediately)
{
	struct fixture *f = *state;
	struct value row;

	put_target(f, CHECKOUT, 1, 10);
	pin(f, ",\"replicas\":7,\"note\":\"load test\"");
	row = target(f);
	assert_int_equal(desired(f), 7);
	assert_text(wire_get(row, "override"), "kind", "set");
	assert_text(wire_get(row, "override"), "user", "1000@1");
	assert_text(wire_get(row, "override"), "note", "load test");
	assert_false(value_defined(wire_get(wire_get(row, "override"), "until")));
	assert_int_equal(n_overridden(f), 1);
	does(f, STATE_RELEASE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"}"));
	assert_false(value_defined(wire_get(target(f), "override")));
	assert_int_equal(desired(f), 7);
	assert_int_equal(n_overridden(f), 0);
	assert_int_equal(apply(f, STATE_RELEASE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"}"))
			     ->code,
	    ERR_REFUSED);
}

TEST(override_below_min_is_refused_and_new_bounds_apply)
{
	struct fixture *f = *state;
	const struct state_result *r;

	assert_int_equal(apply(f, STATE_OVERRIDE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"}"))
			     ->code,
	    ERR_NOTFOUND);
	put_target(f, CHECKOUT, 2, 10);
	r = apply(f, STATE_OVERRIDE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\",\"replicas\":1}"));
	assert_int_equal(r->code, ERR_REFUSED);
	assert_int_equal(desired(f), 2);
	/* New bounds also apply to an overridden target. */
	pin(f, ",\"replicas\":9");
	put_target(f, CHECKOUT, 2, 5);
	assert_int_equal(desired(f), 5);
	assert_true(value_defined(wire_get(target(f), "override")));
	put_target(f, CHECKOUT, 2, 10);
	assert_int_equal(desired(f), 9);
}

TEST(override_above_max_outlasts_edits)
{
	struct fixture *f = *state;

	put_target(f, CHECKOUT, 2, 10);
	pin(f, ",\"replicas\":16");
	assert_int_equal(desired(f), 16);
	put_target(f, CHECKOUT, 2, 5);
	assert_int_equal(desired(f), 16);
}

TEST(pause_keeps_the_size_when_the_minimum_falls_again)
{
	struct fixture *f = *state;

	put_target(f, CHECKOUT, 2, 10);
	pin(f, "");
	put_target(f, CHECKOUT, 8, 10);
	put_target(f, CHECKOUT, 2, 10);
	assert_int_equal(desired(f), 8);
}

TEST(decision_cannot_contradict_override)
{
	struct fixture *f = *state;
	struct value before;

	put_target(f, CHECKOUT, 1, 10);
	before = target(f);
	pin(f, ",\"replicas\":6,\"for_ns\":100000000000");
	/* Try a decision computed before the override, and a wrong one computed
	 * after it. */
	assert_string_equal(decide(f, before, 10, ",\"desired\":3"),
	    "the object changed after the evaluation");
	assert_string_equal(decide(f, target(f), 10, ",\"desired\":3"),
	    "an override sets a different replica count");
	assert_int_equal(desired(f), 6);
	assert_string_equal(decide(f, target(f), 11, ",\"desired\":6"), "");
	assert_true(value_defined(wire_get(target(f), "override")));
}

TEST(pause_keeps_current_replicas)
{
	struct fixture *f = *state;

	put_target(f, CHECKOUT, 1, 10);
	assert_string_equal(decide(f, target(f), 10, ",\"desired\":4"), "");
	pin(f, "");
	assert_text(wire_get(target(f), "override"), "kind", "pause");
	assert_int_equal(wire_u64_or(wire_get(target(f), "override"), "replicas", 0), 4);
	assert_string_equal(decide(f, target(f), 11, ",\"desired\":5"),
	    "an override sets a different replica count");
	assert_int_equal(desired(f), 4);
}

TEST(override_ends_by_decision_after_expiry)
{
	struct fixture *f = *state;
	int64_t until;

	put_target(f, CHECKOUT, 1, 10);
	assert_string_equal(decide(f, target(f), 1, ",\"override_expired\":true"),
	    "there is no override");
	pin(f, ",\"for_ns\":100000000000");
	until = wire_i64_or(wire_get(target(f), "override"), "until", 0);
	assert_int_equal(until, f->results->time + SOON_S * NS_PER_S);
	assert_string_equal(decide(f, target(f), until - 1,
				",\"desired\":5,\"override_expired\":true"),
	    "the override has not expired yet");
	assert_int_equal(desired(f), 1);
	assert_string_equal(decide(f, target(f), until, ",\"desired\":5,\"override_expired\":true"),
	    "");
	assert_int_equal(desired(f), 5);
	assert_false(value_defined(wire_get(target(f), "override")));
	assert_int_equal(n_overridden(f), 0);
}

TEST(old_expiry_does_not_end_new_override)
{
	struct fixture *f = *state;
	struct value before;
	int64_t until;

	put_target(f, CHECKOUT, 1, 10);
	pin(f, ",\"for_ns\":1000000000");
	before = target(f);
	until = wire_i64_or(wire_get(before, "override"), "until", 0);
	pin(f, ",\"for_ns\":100000000000");
	assert_string_equal(decide(f, before, until, ",\"override_expired\":true"),
	    "the object changed after the evaluation");
	assert_true(value_defined(wire_get(target(f), "override")));
}

TEST(circuit_override_expires)
{
	struct fixture *f = *state;
	struct value row;
	int64_t until;

	put_circuit(f, PAYMENTS);
	does(f, STATE_OVERRIDE_CIRCUIT,
	    json(f,
		"{\"key\":\"" PAYMENTS "\","
		"\"state\":\"open\",\"for_ns\":100000000000}"));
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	until = wire_i64_or(wire_get(row, "override"), "until", 0);
	assert_int_equal(n_overridden(f), 1);
	assert_string_equal(decide(f, row, 10, ",\"circuit\":{\"state\":\"open\"}"),
	    "an override is in effect");
	assert_string_equal(decide(f, row, 11, ""), "");
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_string_equal(decide(f, row, until, ",\"override_expired\":true"), "");
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_text(row, "mode", "auto");
	assert_false(value_defined(wire_get(row, "override")));
	assert_int_equal(n_overridden(f), 0);
}

TEST(deleted_object_leaves_override_index)
{
	struct fixture *f = *state;

	put_target(f, CHECKOUT, 1, 10);
	pin(f, "");
	assert_int_equal(n_overridden(f), 1);
	does(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"}"));
	assert_int_equal(n_overridden(f), 0);
}

TEST(duration_is_one_second_to_thirty_days)
{
	static const struct {
		const char *ns;
		enum err code;
	} cases[] = {
		{ "999999999", ERR_INVAL },
		{ "1000000000", OK },
		{ "2592000000000000", OK },
		{ "2592000000000001", ERR_INVAL },
		{ "0", ERR_INVAL },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct state_command c = { .kind = STATE_OVERRIDE_TARGET };
		struct buf bytes = { 0 };

		c.args = json(f, "{\"key\":\"" CHECKOUT "\",\"for_ns\":%s}", cases[i].ns);
		assert_int_equal(state_command_encode(&c, &bytes, &f->diag), cases[i].code);
		buf_fini(&bytes);
	}
}

/* Emergency stops */

#define ALL_TARGETS "*/*/*/*"
#define SHOP_TARGETS "eu/production/*/*"

static struct value
key_args(struct fixture *f, const char *key, const char *more)
{
	return json(f, "{\"key\":\"%s\"%s}", key, more);
}

static struct value
stop_of(struct fixture *f, const char *key)
{
	return wire_get(row_of(f, STATE_TABLE_TARGET, key), "stop");
}

/* Returns the fields by which a decision names the stop that covers the target. */
static const char *
under_stop(struct fixture *f, const char *more)
{
	return arena_printf(f->arena, ",\"stop\":%llu%s",
	    (unsigned long long)wire_u64_or(stop_of(f, CHECKOUT), "time", 0), more);
}

TEST(stop_covers_its_scope_and_writes_no_object)
{
	struct fixture *f = *state;
	struct value before;

	put_target(f, CHECKOUT, 1, 10);
	put_circuit(f, PAYMENTS);
	pin(f, ",\"replicas\":7");
	before = target(f);
	does(f, STATE_OVERRIDE_TARGET, key_args(f, SHOP_TARGETS, ""));
	assert_int_equal(f->results->n_streams, 1);
	assert_int_equal(f->results->streams[0].changes.len, 1);
	put_target(f, "eu/production/job/later", 1, 10);
	put_target(f, "eu/staging/job/later", 1, 10);
	put_target(f, "us/production/job/later", 1, 10);
	assert_text(stop_of(f, "eu/production/job/later"), "key", SHOP_TARGETS);
	assert_false(value_defined(stop_of(f, "eu/staging/job/later")));
	assert_false(value_defined(stop_of(f, "us/production/job/later")));
	assert_false(value_defined(wire_get(row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS), "stop")));

	does(f, STATE_OVERRIDE_TARGET, key_args(f, ALL_TARGETS, ""));
	does(f, STATE_RELEASE_TARGET, key_args(f, SHOP_TARGETS, ""));
	assert_int_equal(wire_get(f->results->items[0].value, "warnings").len, 1);
	assert_int_equal(apply(f, STATE_RELEASE_TARGET, key_args(f, SHOP_TARGETS, ""))->code,
	    ERR_REFUSED);
	assert_text(stop_of(f, CHECKOUT), "key", ALL_TARGETS);
	does(f, STATE_RELEASE_TARGET, key_args(f, ALL_TARGETS, ""));
	assert_true(value_eq(target(f), before));
}

/* Starts a stop of all targets, and returns the duration of the one that is then in force, or 0. */
static int64_t
stop_for_s(struct fixture *f, const char *args)
{
	struct row_override stop;

	does(f, STATE_OVERRIDE_TARGET, key_args(f, ALL_TARGETS, args));
	row_override_read(stop_of(f, CHECKOUT), &stop);
	return stop.until == INT64_MAX ? 0 : (stop.until - stop.time) / NS_PER_S;
}

TEST(second_stop_shortens_the_first_only_by_force)
{
	struct fixture *f = *state;

	put_target(f, CHECKOUT, 1, 10);
	assert_int_equal(stop_for_s(f, ",\"for_ns\":600000000000"), 600);
	assert_int_equal(stop_for_s(f, ",\"for_ns\":60000000000"), 600);
	assert_int_equal(wire_get(f->results->items[0].value, "warnings").len, 1);
	assert_int_equal(stop_for_s(f, ""), 0);
	assert_int_equal(stop_for_s(f, ",\"for_ns\":60000000000"), 0);
	assert_int_equal(stop_for_s(f, ",\"for_ns\":60000000000,\"force\":true"), 60);
}

TEST(decision_applies_only_under_its_stop)
{
	struct fixture *f = *state;
	const char *during;

	put_target(f, CHECKOUT, 1, 10);
	does(f, STATE_OVERRIDE_TARGET, key_args(f, ALL_TARGETS, ""));
	during = under_stop(f, "");
	assert_string_not_equal(decide(f, target(f), 1, ""), "");
	assert_string_not_equal(decide(f, target(f), 1, under_stop(f, ",\"desired\":5")), "");
	assert_string_equal(decide(f, target(f), 1, during), "");
	assert_true(value_defined(wire_get(f->results->decided[0].object_before, "stop")));
	does(f, STATE_RELEASE_TARGET, key_args(f, ALL_TARGETS, ""));
	assert_false(value_defined(stop_of(f, CHECKOUT)));
	assert_string_not_equal(decide(f, target(f), 2, during), "");
	assert_string_equal(decide(f, target(f), 2, ",\"desired\":5"), "");
}

/* Applies a decision for `size` with this status, and returns the size that it started from. */
static uint64_t
logged_before(struct fixture *f, uint64_t size, const char *status)
{
	const char *more = arena_printf(f->arena, ",\"desired\":%llu,\"status\":{%s}",
	    (unsigned long long)size, status);

	assert_string_equal(decide(f, target(f), wire_i64_or(target(f), "tick", 0) + 1,
				value_defined(stop_of(f, CHECKOUT)) ? under_stop(f, more) : more),
	    "");
	return wire_u64_or(f->results->decided[0].decision, "before", 99);
}

TEST(decision_after_a_command_shows_its_resize)
{
	struct fixture *f = *state;

	put_target(f, CHECKOUT, 1, 10);
	assert_int_equal(logged_before(f, 2, ""), 1);
	put_target(f, CHECKOUT, 2, 10);
	assert_text(target(f), "reason", "r");
	put_target(f, CHECKOUT, 5, 10);
	assert_text(target(f), "reason", "");
	assert_int_equal(logged_before(f, 5, ""), 2);
	assert_int_equal(logged_before(f, 5, ""), 5);
	pin(f, ",\"replicas\":7");
	assert_int_equal(logged_before(f, 7, ""), 5);
}

TEST(decision_after_a_stop_starts_from_the_real_size)
{
	static const struct {
		const char *override, *status;
		uint64_t before;
	} cases[] = {
		{ NULL, "\"observed\":1", 1 },
		{ NULL, "\"observed\":4,\"requested\":3", 3 },
		{ NULL, "", 2 }, /* Nothing counts the replicas. */
		{ ",\"replicas\":5", "\"observed\":5", 9 },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		put_target(f, CHECKOUT, 2, 10);
		assert_int_equal(logged_before(f, 2, ""), 2);
		does(f, STATE_OVERRIDE_TARGET, key_args(f, ALL_TARGETS, ""));
		put_target(f, CHECKOUT, 5, 10);
		if (cases[i].override != NULL)
			pin(f, cases[i].override);
		assert_int_equal(logged_before(f, 5, "\"observed\":9,\"override_time\":1"), 5);
		does(f, STATE_RELEASE_TARGET, key_args(f, ALL_TARGETS, ""));
		assert_int_equal(logged_before(f, 5, cases[i].status), cases[i].before);
		does(f, STATE_DELETE_TARGET, key_args(f, CHECKOUT, ""));
	}
}

TEST(first_enforced_decision_starts_from_the_real_size)
{
	struct fixture *f = *state;

	put_target(f, CHECKOUT, 3, 10);
	assert_int_equal(logged_before(f, 10, "\"observed\":14,\"agrees\":false"), 14);
	assert_int_equal(logged_before(f, 10, "\"observed\":14"), 14);
	/* Replicas that are still stopping are not another resize. */
	assert_int_equal(logged_before(f, 10, "\"observed\":12"), 10);
}

TEST(released_circuit_counts_only_later_calls)
{
	struct fixture *f = *state;

	put_circuit(f, PAYMENTS);
	does(f, STATE_OVERRIDE_CIRCUIT, key_args(f, PAYMENTS, ",\"state\":\"closed\""));
	does(f, STATE_RELEASE_CIRCUIT, key_args(f, PAYMENTS, ""));
	assert_int_equal(number_of(f, STATE_TABLE_CIRCUIT, PAYMENTS, "since"), f->results->time);
}

TEST(invalid_stop_is_rejected)
{
	static const struct {
		enum state_command_kind kind;
		const char *key, *more;
	} cases[] = {
		{ STATE_OVERRIDE_TARGET, ALL_TARGETS, ",\"replicas\":3" },
		{ STATE_OVERRIDE_TARGET, ALL_TARGETS, ",\"if_revision\":3" },
		{ STATE_OVERRIDE_TARGET, "eu/*", "" },
		{ STATE_OVERRIDE_TARGET, "eu/shop/deployment/*", "" },
		{ STATE_OVERRIDE_TARGET, "*/*/circuit/*", "" },
		{ STATE_DELETE_TARGET, ALL_TARGETS, "" },
		{ STATE_OVERRIDE_CIRCUIT, "*/*/circuit/*", ",\"state\":\"open\"" },
	};
	struct fixture *f = *state;

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct buf bytes = { 0 };

		assert_int_equal(state_command_encode(&(struct state_command){ .kind =
										   cases[i].kind,
							  .args = key_args(f, cases[i].key,
							      cases[i].more) },
				     &bytes, &f->diag),
		    ERR_INVAL);
		buf_fini(&bytes);
	}
}

TEST(stop_of_an_empty_scope_is_refused)
{
	static const char *const keys[] = { "typo/*/*/*", "*/typo/*/*", "eu/typo/*/*",
		"us/production/*/*" };
	struct fixture *f = *state;

	put_target(f, CHECKOUT, 1, 10);
	put_circuit(f, "us/production/circuit/pay");
	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		assert_int_equal(apply(f, STATE_OVERRIDE_TARGET, key_args(f, keys[i], ""))->code,
		    ERR_NOTFOUND);
	assert_int_equal(apply(f, STATE_OVERRIDE_CIRCUIT,
			     key_args(f, "eu/*/circuit/*", ",\"state\":\"closed\""))
			     ->code,
	    ERR_NOTFOUND);
}

TEST(result_of_a_stop_says_what_is_in_force)
{
	struct fixture *f = *state;
	struct stop_result result;

	put_target(f, CHECKOUT, 1, 10);
	put_target(f, "us/production/job/a", 1, 10);
	put_target(f, "us/staging/job/a", 1, 10);
	stop_result_read(apply(f, STATE_OVERRIDE_TARGET, key_args(f, "*/production/*/*", ""))
			     ->value,
	    &result);
	assert_int_equal(result.objects, 2);
	assert_true(value_eq(result.stop, stop_of(f, CHECKOUT)));
	does(f, STATE_OVERRIDE_TARGET, key_args(f, ALL_TARGETS, ""));
	stop_result_read(apply(f, STATE_RELEASE_TARGET, key_args(f, ALL_TARGETS, ""))->value,
	    &result);
	assert_int_equal(result.objects, 3);
	assert_false(value_defined(result.stop));
	assert_int_equal(result.warnings.len, 1);
}

TEST(stops_of_namespaces_cannot_prevent_a_wider_one)
{
	const int share = STATE_NAMESPACE_STOPS_MAX * LIMIT_REGION_SHARE / 100;
	struct fixture *f = *state;

	put_target(f, CHECKOUT, 1, 10);
	put_target(f, "us/shop/deployment/web", 1, 10);
	for (int i = 0; i <= share; i++) {
		put_target(f, arena_printf(f->arena, "eu/n%d/job/a", i), 1, 10);
		assert_int_equal(apply(f, STATE_OVERRIDE_TARGET,
				     key_args(f, arena_printf(f->arena, "eu/n%d/*/*", i), ""))
				     ->code,
		    i < share ? OK : ERR_LIMIT);
	}
	does(f, STATE_OVERRIDE_TARGET, key_args(f, "us/shop/*/*", ""));
	does(f, STATE_OVERRIDE_TARGET, key_args(f, "eu/*/*/*", ""));
}

TEST(full_state_refuses_objects_but_allows_overrides)
{
	struct fixture *f = *state;
	struct str c = command(f, STATE_PUT_CIRCUIT,
	    json(f, "{\"key\":\"" PAYMENTS "\",\"spec\":{\"service\":\"p\"}}"), STR(""), "", 0);
	struct state_batch batch = { 0 };
	struct buf bytes = { 0 };
	struct row_circuit forced;
	uint64_t full;

	for (int i = 0; i < 50; i++)
		put_circuit(f, arena_printf(f->arena, "eu/a/circuit/c%d", i));
	put_circuit(f, PAYMENTS);
	full = status_of(f).bytes;
	assert_true(state_batch_add(&batch,
	    command(f, STATE_PUT_CIRCUIT, json(f, "{\"key\":\"eu/a/circuit/new\",\"spec\":{}}"),
		STR(""), "", 0)));
	assert_true(state_batch_add(&batch, c));
	assert_true(state_batch_add(&batch,
	    command(f, STATE_OVERRIDE_CIRCUIT,
		json(f, "{\"key\":\"" PAYMENTS "\",\"state\":\"open\"}"), STR(""), "", 0)));
	state_batch_finish(&batch, f->now, full, &bytes);
	apply_entry(f, buf_str(&bytes));
	assert_int_equal(f->results->items[0].code, ERR_LIMIT);
	assert_int_equal(f->results->items[1].code, OK);
	assert_int_equal(f->results->items[2].code, OK);
	/* Far above the quota, only overrides and commands that free space run. */
	buf_clear(&bytes);
	assert_true(state_batch_add(&batch, c));
	assert_true(state_batch_add(&batch,
	    command(f, STATE_OVERRIDE_CIRCUIT,
		json(f, "{\"key\":\"eu/a/circuit/c1\",\"state\":\"open\",\"note\":\"why\"}"),
		STR(""), "", 0)));
	assert_true(state_batch_add(&batch,
	    command(f, STATE_OVERRIDE_TARGET, json(f, "{\"key\":\"*/*/*/*\"}"), STR(""), "", 0)));
	assert_true(state_batch_add(&batch,
	    command(f, STATE_OVERRIDE_CIRCUIT,
		json(f, "{\"key\":\"" PAYMENTS "\",\"state\":\"closed\"}"), STR(""), "", 0)));
	assert_true(state_batch_add(&batch,
	    command(f, STATE_DELETE_CIRCUIT, json(f, "{\"key\":\"" PAYMENTS "\"}"), STR(""), "",
		0)));
	state_batch_finish(&batch, f->now, full / 2, &bytes);
	apply_entry(f, buf_str(&bytes));
	assert_int_equal(f->results->items[0].code, ERR_LIMIT);
	for (size_t i = 1; i < f->results->n; i++)
		assert_int_equal(f->results->items[i].code, OK);
	row_circuit_read(row_of(f, STATE_TABLE_CIRCUIT, "eu/a/circuit/c1"), &forced);
	assert_true(forced.override.known);
	assert_int_equal(forced.override.note.len, 0);
	state_batch_fini(&batch);
	buf_fini(&bytes);
}
