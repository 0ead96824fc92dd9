/* Tests how commands and decisions change the state, and its deduplication,
 * audit log and quota. */
#include "common.h"

#include "storage/state/region_quota.h"

TEST_FIXTURE(setup, teardown);

/* Builds a decision on CHECKOUT from the current state. */
static struct value
decision(struct fixture *f, uint64_t revision, uint64_t activation, int64_t tick, int desired)
{
	return json(f,
	    "{\"rows\":[{\"kind\":\"target\",\"key\":\"" CHECKOUT
	    "\",\"revision\":%llu,\"activation\":%llu,\"version\":1,"
	    "\"tick\":%lld,\"proposed\":%d,\"desired\":%d,\"reason\":"
	    "\"load\",\"trace\":[\"raw %d\"],\"input\":{\"cpu\":0.9},"
	    "\"memory\":{\"up\":[1]}}]}",
	    (unsigned long long)revision, (unsigned long long)activation, (long long)tick, desired,
	    desired, desired);
}

static uint64_t
revision_of(struct fixture *f)
{
	return number_of(f, STATE_TABLE_TARGET, CHECKOUT, "revision");
}

static uint64_t
desired_of(struct fixture *f)
{
	return number_of(f, STATE_TABLE_TARGET, CHECKOUT, "desired");
}

/* Applies a decision and returns the reason why it was dropped, or "". */
static const char *
decide(struct fixture *f, struct value args)
{
	struct value result, stale;
	struct str reason;

	does(f, STATE_DECIDE, args);
	result = f->results->items[0].value;
	stale = wire_get(result, "dropped");
	assert_int_equal(wire_u64_or(result, "applied", 9) + stale.len, 1);
	if (stale.len == 0)
		return "";
	reason = wire_str_or(stale.items[0], "reason", STR("?"));
	return arena_strndup(f->arena, reason.p, reason.len);
}

TEST(desired_is_clamped_to_bounds)
{
	struct fixture *f = *state;
	struct value row;

	does(f, STATE_PUT_TARGET,
	    json(f,
		"{\"key\":\"" CHECKOUT "\",\"spec\":"
		"{\"min\":1,\"max\":10,\"replicas\":6}}"));
	assert_int_equal(desired_of(f), 6);
	assert_int_equal(revision_of(f), 1);
	put_target(f, CHECKOUT, 1, 4);
	assert_int_equal(desired_of(f), 4);
	assert_int_equal(revision_of(f), 2);
	put_target(f, CHECKOUT, 5, 9);
	assert_int_equal(desired_of(f), 5);
	row = row_of(f, STATE_TABLE_TARGET, CHECKOUT);
	assert_text(wire_get(row, "changed"), "user", "1000@1");
	does(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"}"));
	assert_false(value_defined(row_of(f, STATE_TABLE_TARGET, CHECKOUT)));
	assert_int_equal(apply(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"}"))->code,
	    ERR_NOTFOUND);
	assert_string_equal(f->results->items[0].text, "there is no target " CHECKOUT);
	assert_int_equal(f->results->revision, 4);
}

TEST(spec_replicas_apply_until_first_decision)
{
	struct fixture *f = *state;
	struct value later = json(f,
	    "{\"key\":\"" CHECKOUT "\",\"spec\":"
	    "{\"min\":1,\"max\":10,\"replicas\":6}}");

	put_target(f, CHECKOUT, 1, 10);
	assert_int_equal(desired_of(f), 1);
	does(f, STATE_PUT_TARGET, later);
	assert_int_equal(desired_of(f), 6);
	/* A decision without a bundle does not count. */
	assert_string_equal(decide(f,
				json(f,
				    "{\"rows\":[{\"kind\":\"target\","
				    "\"key\":\"" CHECKOUT "\",\"revision\":%llu,\"activation\":0,"
				    "\"version\":0,\"tick\":5,\"desired\":6}]}",
				    (unsigned long long)revision_of(f))),
	    "");
	does(f, STATE_PUT_TARGET,
	    json(f,
		"{\"key\":\"" CHECKOUT "\",\"spec\":"
		"{\"min\":1,\"max\":10,\"replicas\":8}}"));
	assert_int_equal(desired_of(f), 8);
	assert_string_equal(decide(f, decision(f, revision_of(f), 0, 10, 7)), "");
	does(f, STATE_PUT_TARGET, later);
	assert_int_equal(desired_of(f), 7);
}

TEST(put_with_wrong_revision_conflicts)
{
	struct fixture *f = *state;
	const struct state_result *r;

	put_target(f, CHECKOUT, 1, 10);
	r = apply(f, STATE_PUT_TARGET,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"spec\":{\"min\":1,\"max\":5},\"if_revision\":0}"));
	assert_int_equal(r->code, ERR_CONFLICT);
	r = apply(f, STATE_PUT_TARGET,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"spec\":{\"min\":1,\"max\":5},\"if_revision\":1}"));
	assert_int_equal(r->code, OK);
}

TEST(decision_updates_target_and_is_logged)
{
	struct state_decision_query query = { .key = STR(CHECKOUT) };
	struct fixture *f = *state;
	struct state_view *view;
	struct value row, rows;

	put_target(f, CHECKOUT, 1, 10);
	assert_string_equal(decide(f, decision(f, 1, 0, 10, 7)), "");
	row = row_of(f, STATE_TABLE_TARGET, CHECKOUT);
	assert_int_equal(wire_u64_or(row, "desired", 0), 7);
	assert_int_equal(wire_u64_or(row, "revision", 0), 2);
	assert_true(value_eq(wire_get(row, "memory"), json(f, "{\"up\":[1]}")));
	view = view_of(f);
	assert_int_equal(state_decisions(view, &query, f->arena, &rows, NULL), OK);
	state_view_close(view);
	assert_int_equal(rows.len, 1);
	row = rows.items[0];
	assert_int_equal(wire_u64_or(row, "before", 9), 1);
	assert_int_equal(wire_u64_or(row, "desired", 9), 7);
	assert_int_equal(wire_u64_or(row, "revision", 9), 2);
	assert_true(value_eq(wire_get(row, "input"), json(f, "{\"cpu\":0.9}")));
	assert_false(value_defined(wire_get(row, "memory")));
}

TEST(stale_decision_is_dropped_with_reason)
{
	struct fixture *f = *state;

	assert_string_equal(decide(f, decision(f, 1, 0, 10, 7)), "the object was deleted");
	put_target(f, CHECKOUT, 1, 10);
	assert_string_equal(decide(f, decision(f, 1, 0, 10, 7)), "");
	/* This decision was computed before the previous one. */
	assert_string_equal(decide(f, decision(f, 1, 0, 20, 8)),
	    "the object changed after the evaluation");
	assert_string_equal(decide(f, decision(f, 2, 0, 10, 8)),
	    "a later tick was already decided");
	put_target(f, CHECKOUT, 1, 10);
	assert_string_equal(decide(f, decision(f, 2, 0, 20, 8)),
	    "the object changed after the evaluation");
	push(f, "eu", 'a', true);
	assert_string_equal(decide(f, decision(f, revision_of(f), 0, 20, 8)),
	    "another bundle version was activated after the evaluation");
	assert_int_equal(desired_of(f), 7);
}

/* An earlier command in the same entry also makes the decision stale. */
TEST(rollback_invalidates_pending_decision)
{
	struct fixture *f = *state;
	struct str two[2];
	uint64_t activation;
	struct value stale;

	push(f, "*", 'a', true);
	push(f, "*", 'b', true);
	put_target(f, CHECKOUT, 1, 10);
	activation = number_of(f, STATE_TABLE_ACTIVE, "*", "activation");
	two[0] = command(f, STATE_ROLLBACK_BUNDLE, json(f, "{\"region\":\"*\"}"), STR(""), "", 0);
	two[1] = command(f, STATE_DECIDE, decision(f, revision_of(f), activation, 10, 8), STR(""),
	    "", 0);
	apply_entry(f, entry(f, two, 2));
	assert_int_equal(f->results->items[0].code, OK);
	stale = wire_get(f->results->items[1].value, "dropped");
	assert_int_equal(stale.len, 1);
	assert_int_equal(desired_of(f), 1);
	/* A decision of the active version is applied. */
	activation = number_of(f, STATE_TABLE_ACTIVE, "*", "activation");
	assert_string_equal(decide(f, decision(f, revision_of(f), activation, 10, 8)), "");
}

TEST(quiet_decision_updates_only_memory)
{
	struct state_decision_query query = { .key = STR(CHECKOUT) };
	struct fixture *f = *state;
	struct state_status before, after;
	struct state_view *view;
	struct value rows;

	put_target(f, CHECKOUT, 1, 10);
	before = status_of(f);
	assert_string_equal(
	    decide(f,
		json(f,
		    "{\"rows\":[{\"kind\":"
		    "\"target\",\"key\":\"" CHECKOUT "\",\"revision\":1,"
		    "\"activation\":0,\"version\":0,\"tick\":5,\"memory_only\":true,"
		    "\"desired\":9,\"memory\":{\"n\":1},\"status\":{\"observed\":3}}"
		    "]}")),
	    "");
	after = status_of(f);
	assert_int_equal(after.revision, before.revision);
	assert_string_not_equal(after.hash, before.hash);
	assert_int_equal(f->results->n_streams, 0);
	assert_int_equal(desired_of(f), 1);
	assert_int_equal(revision_of(f), 1);
	assert_int_equal(number_of(f, STATE_TABLE_TARGET, CHECKOUT, "tick"), 5);
	view = view_of(f);
	assert_int_equal(state_decisions(view, &query, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 0);
	state_view_close(view);
}

TEST(baseline_is_kept_until_replaced)
{
	struct state_decision_query query = { .key = STR(CHECKOUT) };
	struct value usual = value_string_c("472221 (("), args, row, rows;
	struct fixture *f = *state;
	struct state_view *view;

	put_target(f, CHECKOUT, 1, 10);
	args = decision(f, 1, 0, 10, 7);
	row = ROW_REWRITE(f->arena, wire_get(args, "rows").items[0], proposed_decision,
	    .baseline = usual);
	args = value_object_with(f->arena, args, value_string_c("rows"), value_array(&row, 1));
	assert_string_equal(decide(f, args), "");
	assert_string_equal(decide(f, decision(f, 2, 0, 20, 8)), "");
	row = row_of(f, STATE_TABLE_TARGET, CHECKOUT);
	assert_true(value_eq(wire_get(row, "baseline"), usual));
	/* The baseline is large and is not copied into the decision log. */
	view = view_of(f);
	assert_int_equal(state_decisions(view, &query, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 2);
	for (uint32_t i = 0; i < rows.len; i++)
		assert_false(value_defined(wire_get(rows.items[i], "baseline")));
	state_view_close(view);
}

static struct value
circuit_row(struct fixture *f, uint64_t revision, int tick, const char *machine)
{
	return json(f,
	    "{\"rows\":[{\"kind\":\"circuit\",\"key\":\"" PAYMENTS
	    "\",\"revision\":%llu,\"activation\":0,\"version\":0,"
	    "\"tick\":%d,\"circuit\":%s}]}",
	    (unsigned long long)revision, tick, machine);
}

TEST(override_invalidates_older_circuit_decision)
{
	struct fixture *f = *state;
	struct value row;

	put_circuit(f, PAYMENTS);
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_text(row, "state", "closed");
	assert_text(row, "mode", "auto");
	assert_string_equal(
	    decide(f,
		circuit_row(f, 1, 1,
		    "{\"state\":"
		    "\"open\",\"opens\":1,\"open_until\":99,\"frozen\":{\"e\":1}}")),
	    "");
	does(f, STATE_OVERRIDE_CIRCUIT,
	    json(f,
		"{\"key\":\"" PAYMENTS "\","
		"\"state\":\"closed\",\"note\":\"deploy\"}"));
	assert_string_equal(decide(f,
				circuit_row(f, 2, 2, "{\"state\":\"half_open\",\"generation\":1}")),
	    "the object changed after the evaluation");
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_text(row, "state", "open");
	assert_text(row, "mode", "forced_closed");
	assert_text(wire_get(row, "override"), "note", "deploy");
	assert_int_equal(wire_u64_or(row, "open_until", 0), 99);
	does(f, STATE_RELEASE_CIRCUIT, json(f, "{\"key\":\"" PAYMENTS "\"}"));
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_text(row, "mode", "auto");
	assert_false(value_defined(wire_get(row, "override")));
	assert_int_equal(apply(f, STATE_RELEASE_CIRCUIT, json(f, "{\"key\":\"" PAYMENTS "\"}"))
			     ->code,
	    ERR_REFUSED);
	assert_string_equal(decide(f, circuit_row(f, 4, 3, "{\"state\":\"ajar\"}")),
	    "the circuit has an unknown state");
	assert_string_equal(decide(f, circuit_row(f, 4, 3, "{\"mode\":\"auto\"}")),
	    "the circuit has unknown fields");
}

/* Each zone has a breaker, and a decision replaces all of them. */
TEST(zones_have_separate_breakers)
{
	static const struct {
		const char *zones, *reason;
	} bad[] = {
		{ "{\"a\":{\"state\":\"ajar\"}}", "the circuit has an unknown state" },
		{ "{\"a\":{\"state\":\"open\"},\"b\":{\"state\":1}}",
		    "the circuit has unknown fields" },
		{ "{\"a\":{\"mode\":\"auto\"}}", "the circuit has unknown fields" },
		{ "{\"a\":{\"zones\":{}}}", /* zones cannot be nested */
		    "the circuit has unknown fields" },
		{ "{\"a\":{\"settings\":{}}}", /* settings are per circuit */
		    "the circuit has unknown fields" },
		{ "{\"a\":7}", "the circuit has unknown fields" },
		{ "[]", "the circuit has unknown fields" },
	};
	struct fixture *f = *state;
	struct value row, zones;
	uint64_t revision;
	size_t i;

	put_circuit(f, PAYMENTS);
	for (i = 0; i < ARRAY_LEN(bad); i++)
		assert_string_equal(decide(f,
					circuit_row(f, 1, 1,
					    arena_printf(f->arena, "{\"zones\":%s}",
						bad[i].zones))),
		    bad[i].reason);
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_false(value_defined(wire_get(row, "zones")));
	assert_string_equal(decide(f,
				circuit_row(f, 1, 1,
				    "{\"zones\":{"
				    "\"\":{\"state\":\"closed\"},\"a\":{\"state\":\"open\","
				    "\"since\":5,\"opens\":2,\"open_until\":99,\"frozen\":"
				    "{\"e\":1}},\"b\":{\"state\":\"half_open\",\"generation\":3,"
				    "\"permits\":{\"b1\":2}}}}")),
	    "");
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	zones = wire_get(row, "zones");
	assert_text(row, "state", "closed"); /* the fleet's breaker */
	assert_int_equal(zones.len, 3);
	assert_text(wire_get(zones, "a"), "state", "open");
	assert_int_equal(wire_u64_or(wire_get(zones, "a"), "open_until", 0), 99);
	assert_int_equal(wire_u64_or(wire_get(wire_get(zones, "b"), "permits"), "b1", 0), 2);
	/* An omitted zone is removed. */
	assert_string_equal(decide(f,
				circuit_row(f, 2, 2,
				    "{\"zones\":{"
				    "\"a\":{\"state\":\"closed\"}}}")),
	    "");
	zones = wire_get(row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS), "zones");
	assert_int_equal(zones.len, 1);
	/* An override also blocks decisions for zones. */
	does(f, STATE_OVERRIDE_CIRCUIT,
	    json(f,
		"{\"key\":\"" PAYMENTS "\","
		"\"state\":\"closed\"}"));
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	revision = wire_u64_or(row, "revision", 0);
	assert_string_equal(decide(f,
				circuit_row(f, revision, 3,
				    "{\"zones\":{\"a\":{\"state\":\"open\"}}}")),
	    "an override is in effect");
	assert_string_equal(decide(f,
				circuit_row(f, revision, 3,
				    "{\"settings\":{\"timeout\":\"5ms\"}}")),
	    "");
}

TEST(duplicate_command_is_applied_once)
{
	struct fixture *f = *state;
	struct str c = command(f, STATE_PUT_TARGET,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"spec\":{\"min\":1,\"max\":10}}"), STR(""), "c1",
	    1);
	struct str missing = command(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"eu/a/b/c\"}"),
	    STR(""), "c1", 2);

	apply_entry(f, entry(f, &c, 1));
	assert_false(f->results->items[0].duplicate);
	put_target(f, CHECKOUT, 2, 3);
	apply_entry(f, entry(f, &c, 1));
	assert_true(f->results->items[0].duplicate);
	assert_int_equal(f->results->items[0].code, OK);
	assert_int_equal(f->results->items[0].revision, 1);
	assert_int_equal(wire_u64_or(f->results->items[0].value, "revision", 0), 1);
	assert_int_equal(f->results->revision, 2);
	assert_int_equal(desired_of(f), 2);
	for (int i = 0; i < 2; i++) {
		apply_entry(f, entry(f, &missing, 1));
		assert_int_equal(f->results->items[0].code, ERR_NOTFOUND);
		assert_string_equal(f->results->items[0].text, "there is no target eu/a/b/c");
		assert_int_equal(f->results->items[0].duplicate, i == 1);
	}
}

TEST(replayed_index_changes_nothing)
{
	struct fixture *f = *state;
	struct state_results *results;
	struct state_status before, after;
	struct str c = command(f, STATE_PUT_TARGET,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"spec\":{\"min\":1,\"max\":10}}"), STR(""), "", 0);
	struct str bytes = entry(f, &c, 1);

	apply_entry(f, bytes);
	before = status_of(f);
	assert_int_equal(apply_and_commit(f->state, 1, 1, bytes, &results, NULL), OK);
	assert_true(results->skipped);
	assert_int_equal(results->n, 0);
	state_results_free(results);
	state_close(f->state);
	fixture_open(f);
	assert_int_equal(apply_and_commit(f->state, 1, 2, bytes, &results, NULL), OK);
	assert_true(results->skipped);
	state_results_free(results);
	after = status_of(f);
	assert_same_status(&before, &after);
}

TEST(commit_time_is_monotonic)
{
	struct fixture *f = *state;
	int64_t first;

	put_target(f, CHECKOUT, 1, 10);
	first = f->results->time;
	f->now = 5;
	put_target(f, CHECKOUT, 1, 10);
	assert_int_equal(f->results->time, first + 1);
	assert_int_equal(status_of(f).time, first + 1);
}

TEST(audit_log_is_hash_chained)
{
	struct fixture *f = *state;
	struct state_view *view;
	struct value rows;
	char previous[SHA256_HEX_SIZE];

	memset(previous, '0', sizeof(previous) - 1);
	previous[sizeof(previous) - 1] = '\0';
	put_target(f, CHECKOUT, 1, 10);
	assert_int_equal(apply(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"eu/a/b/c\"}"))->code,
	    ERR_NOTFOUND);
	does(f, STATE_RECORD_EVENT,
	    json(f,
		"{\"event\":\"refused\",\"text\":"
		"\"bundle does not compile\"}"));
	put_circuit(f, PAYMENTS);
	view = view_of(f);
	assert_int_equal(state_list(view, STATE_TABLE_AUDIT, NULL, f->arena, &rows, NULL), OK);
	state_view_close(view);
	assert_int_equal(rows.len, 3);
	assert_text(rows.items[0], "command", "put_target");
	assert_text(rows.items[0], "key", CHECKOUT);
	assert_text(rows.items[1], "event", "refused");
	assert_text(rows.items[2], "user", "1000@1");
	for (uint32_t i = 0; i < rows.len; i++) {
		struct value row = rows.items[i], bare;
		struct value_pair pairs[16];
		struct buf bytes = { 0 };
		size_t n = 0;

		assert_text(row, "previous", previous);
		for (uint32_t k = 0; k < row.len; k++)
			if (!str_eq_c(value_str(row.pairs[k].key), "hash"))
				pairs[n++] = row.pairs[k];
		bare = value_object_from(pairs, n);
		value_to_msgpack(bare, &bytes);
		sha256_hex(bytes.data, bytes.len, previous);
		assert_text(row, "hash", previous);
		buf_fini(&bytes);
	}
}

TEST(repeated_registration_updates_only_time)
{
	struct fixture *f = *state;
	struct value args = json(f,
	    "{\"agent\":\"a1\",\"region\":\"eu\","
	    "\"program\":\"regent-agent 0.1.0\",\"actuates\":[\"" CHECKOUT "\"]}");
	struct value first, second;

	does(f, STATE_REGISTER_AGENT, args);
	first = row_of(f, STATE_TABLE_AGENT, "a1");
	does(f, STATE_REGISTER_AGENT, args);
	second = row_of(f, STATE_TABLE_AGENT, "a1");
	assert_int_equal(wire_u64_or(second, "revision", 0), 1);
	assert_int_equal(status_of(f).revision, 1);
	assert_true(wire_i64_or(second, "last", 0) > wire_i64_or(first, "last", 0));
	assert_int_equal(wire_i64_or(second, "first", 0), wire_i64_or(first, "first", 1));
	does(f, STATE_REGISTER_AGENT,
	    json(f, "{\"agent\":\"a1\",\"region\":\"eu\",\"program\":\"new\"}"));
	assert_text(row_of(f, STATE_TABLE_AGENT, "a1"), "program", "new");
	assert_int_equal(status_of(f).revision, 2);
}

/* Returns the leader's answer to a grant by an admin of `space`, or of the region. */
static enum err
admit_grant(struct fixture *f, const char *space, bool namespaced)
{
	const struct state_command c = { .kind = STATE_GRANT_ROLE,
		.namespaced = namespaced,
		.args = json(f,
		    "{\"principal\":\"ann\",\"region\":\"eu\",\"namespace\":\"%s\","
		    "\"role\":\"viewer\"}",
		    space) };
	struct quota_reservation reservation = { 0 };
	struct state_view *view = view_of(f);
	struct region_quota quota = { 0 };
	enum err e = region_quota_check(&quota, view, &c, TEST_QUOTA, f->arena, &reservation,
	    &f->diag);

	state_view_close(view);
	return e;
}

TEST(namespace_cannot_take_all_rows)
{
	struct fixture *f = *state;

	for (int i = 0; i < STATE_GRANTS_MAX * 3 / 4; i++) {
		if (i == STATE_GRANTS_MAX * 3 / 4 - 1)
			assert_int_equal(admit_grant(f, "blog", true), OK);
		does(f, STATE_GRANT_ROLE,
		    json(f,
			"{\"principal\":\"u%d\",\"region\":\"eu\","
			"\"namespace\":\"blog\",\"role\":\"viewer\"}",
			i));
	}
	assert_int_equal(admit_grant(f, "blog", true), ERR_LIMIT);
	assert_int_equal(admit_grant(f, "blog", false), OK);
	assert_int_equal(admit_grant(f, "shop", true), OK);
}

/* Applies many commands from `make` in one entry and returns the first error. */
static enum err
apply_many(struct fixture *f, int first, int n, struct str (*make)(struct fixture *f, int i))
{
	struct state_batch batch = { 0 };
	struct buf bytes = { 0 };
	enum err e = OK;

	for (int i = 0; i < n; i++)
		assert_true(state_batch_add(&batch, make(f, first + i)));
	state_batch_finish(&batch, f->now, state_quota(f->state), &bytes);
	apply_entry(f, buf_str(&bytes));
	for (int i = 0; e == OK && i < n; i++)
		e = f->results->items[i].code;
	state_batch_fini(&batch);
	buf_fini(&bytes);
	return e;
}

/* At just over 2 KB, the row needs an overflow page. */
static struct str
large_target(struct fixture *f, int i)
{
	return command(f, STATE_PUT_TARGET,
	    json(f,
		"{\"key\":\"eu/a/d/t%d\","
		"\"spec\":{\"min\":1,\"max\":9,\"labels\":{\"a\":\"%0700d\","
		"\"b\":\"%0700d\",\"c\":\"%0700d\"}}}",
		i, i, i, i),
	    STR(""), "c", (uint64_t)i + 1);
}

static struct str
scale_to_seven(struct fixture *f, int i)
{
	UNUSED(i);
	return command(f, STATE_DECIDE, decision(f, revision_of(f), 0, 10, 7), STR(""), "", 0);
}

static struct str
small_change(struct fixture *f, int i)
{
	return command(f, STATE_OVERRIDE_CIRCUIT,
	    json(f, "{\"key\":\"" PAYMENTS "\",\"state\":\"%s\",\"note\":\"%0100d\"}",
		i % 2 == 0 ? "open" : "closed", i),
	    STR(""), "d", (uint64_t)i + 1);
}

/* Many commands in one entry do not fill the map either. */
TEST(full_state_never_fills_the_map)
{
	struct fixture *f = *state;
	int n = 0;

	put_circuit(f, PAYMENTS);
	put_target(f, CHECKOUT, 1, 10);
	while (apply_many(f, n, 50, large_target) == OK) {
		n += 50;
		assert_true(n < 100000);
	}
	assert_true(n > 500);
	for (int i = 0; i < 30; i++)
		assert_int_equal(apply_many(f, i * 700, 700, small_change), OK);
	assert_int_equal(apply_many(f, 0, 1, scale_to_seven), OK);
	assert_int_equal(desired_of(f), 7);
}

static void
reopen_with_small_map(struct fixture *f)
{
	state_close(f->state);
	assert_int_equal(state_open(f->dir,
			     &(struct store_options){
				 .map_bytes = STORE_MAP_MIN, .growable = true, .no_sync = true },
			     &f->state, NULL),
	    OK);
}

TEST(small_map_grows_for_a_snapshot_but_not_for_its_own_entries)
{
	struct fixture *f = *state;
	struct state_view *view;
	struct buf dump = { 0 };
	struct store_stamp stamp;
	uint64_t grown;

	for (int n = 0; n < 300; n += 50)
		assert_int_equal(apply_many(f, n, 50, large_target), OK);
	assert_int_equal(state_view_open(f->state, &view, NULL), OK);
	assert_int_equal(state_dump(view, &dump, NULL), OK);
	state_view_close(view);
	assert_int_equal(file_remove_tree(f->dir, NULL), OK);
	reopen_with_small_map(f);
	assert_int_equal(state_map_bytes(f->state), STORE_MAP_MIN);
	assert_int_equal(state_restore(f->state, buf_str(&dump), NULL), OK);
	assert_int_equal(store_dump_stamp(buf_str(&dump), &stamp, NULL), OK);
	assert_true(state_quota(f->state) < stamp.bytes / 2 * 3);
	buf_fini(&dump);
	grown = state_map_bytes(f->state);
	assert_int_equal(apply_many(f, 300, 50, large_target), OK);
	for (int n = 350; apply_many(f, n, 50, large_target) == OK; n += 50)
		assert_true(n < 5000);
	reopen_with_small_map(f);
	assert_int_equal(state_map_bytes(f->state), grown);
}

TEST(decisions_are_filtered_by_object_region_and_revision)
{
	static const char *const keys[] = { "eu/p/d/a", "eu/p/d/b", "us/p/d/a" };
	struct fixture *f = *state;
	struct state_view *view;
	struct value rows;

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		put_target(f, keys[i], 1, 10);
	for (int tick = 1; tick <= 4; tick++)
		for (size_t i = 0; i < ARRAY_LEN(keys); i++)
			assert_string_equal(
			    decide(f,
				json(f,
				    "{\"rows\":[{"
				    "\"kind\":\"target\",\"key\":\"%s\",\"revision\":"
				    "%llu,\"activation\":0,\"version\":0,\"tick\":%d,"
				    "\"desired\":%d}]}",
				    keys[i],
				    (unsigned long long)number_of(f, STATE_TABLE_TARGET, keys[i],
					"revision"),
				    tick, tick)),
			    "");
	view = view_of(f);
	assert_int_equal(state_decisions(view,
			     &(struct state_decision_query){ .key = STR("eu/p/d/a"), .limit = 2 },
			     f->arena, &rows, NULL),
	    OK);
	assert_int_equal(rows.len, 2);
	assert_int_equal(wire_u64_or(rows.items[0], "desired", 0), 4);
	assert_int_equal(wire_u64_or(rows.items[1], "desired", 0), 3);
	assert_int_equal(state_decisions(view,
			     &(struct state_decision_query){ .region = STR("us") }, f->arena, &rows,
			     NULL),
	    OK);
	assert_int_equal(rows.len, 4);
	assert_int_equal(state_decisions(view,
			     &(struct state_decision_query){ .after = 10, .oldest_first = true },
			     f->arena, &rows, NULL),
	    OK);
	assert_int_equal(rows.len, 5);
	assert_int_equal(wire_u64_or(rows.items[0], "revision", 0), 11);
	assert_int_equal(state_decisions(view, &(struct state_decision_query){ .before = 7 },
			     f->arena, &rows, NULL),
	    OK);
	assert_int_equal(rows.len, 3);
	assert_int_equal(wire_u64_or(rows.items[0], "revision", 0), 6);
	state_view_close(view);
}

/* Decisions are limited by bytes and cached results by count. The oldest are
 * evicted. */
TEST(history_tables_stay_within_limits)
{
	struct state_decision_query query = { .key = STR(CHECKOUT), .limit = STATE_LIST_MAX };
	struct fixture *f = *state;
	char *long_text = arena_alloc(f->arena, 30001);
	struct state_view *view;
	struct value rows;
	struct buf dump = { 0 };
	uint64_t bytes;

	memset(long_text, 'x', 30000);
	long_text[30000] = '\0';
	put_target(f, CHECKOUT, 0, 1000);
	for (int i = 1; i <= 150; i++)
		assert_string_equal(decide(f,
					json(f,
					    "{\"rows\":[{\"kind\":"
					    "\"target\",\"key\":\"" CHECKOUT "\",\"revision\":%d,"
					    "\"activation\":0,\"version\":0,\"tick\":%d,"
					    "\"desired\":%d,\"input\":\"%s\"}]}",
					    i, i, i, long_text)),
		    "");
	/* Each decision takes 8 overflow pages. */
	bytes = (uint64_t)TEST_QUOTA / 4 / 30300 * (8 * 4096);
	assert_in_range(status_of(f).bytes, bytes, bytes + 100000);
	view = view_of(f);
	assert_int_equal(state_decisions(view, &query, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, TEST_QUOTA / 4 / 30300);
	for (uint32_t i = 0; i < rows.len; i++)
		assert_int_equal(wire_u64_or(rows.items[i], "desired", 0), 150 - i);
	assert_int_equal(state_dump(view, &dump, &f->diag), OK);
	state_view_close(view);
	buf_fini(&dump);
}

TEST(oversized_decision_is_dropped)
{
	struct fixture *f = *state;
	char *long_text = arena_alloc(f->arena, 40001);

	memset(long_text, 'x', 40000);
	long_text[40000] = '\0';
	put_target(f, CHECKOUT, 0, 1000);
	assert_string_equal(decide(f,
				json(f,
				    "{\"rows\":[{\"kind\":"
				    "\"target\",\"key\":\"" CHECKOUT "\",\"revision\":1,"
				    "\"activation\":0,\"version\":0,\"tick\":1,\"desired\":3,"
				    "\"memory\":\"%s\"}]}",
				    long_text)),
	    "the decision is too large");
	assert_int_equal(desired_of(f), 1);
	assert_int_equal(status_of(f).revision, 1);
}

/* A view sees all of the entries or none. */
TEST(shared_transaction_is_atomic)
{
	struct fixture *f = *state, *other = fixture_new();
	struct state_status before, after, apart;
	struct str bytes[3];

	for (unsigned i = 0; i < ARRAY_LEN(bytes); i++) {
		struct str c = command(f, STATE_PUT_TARGET,
		    json(f, "{\"key\":\"eu/a/b/%u\",\"spec\":{\"min\":1,\"max\":9}}", i), STR(""),
		    "c", i);

		bytes[i] = entry(f, &c, 1);
	}
	before = status_of(f);
	for (unsigned i = 0; i < ARRAY_LEN(bytes); i++) {
		struct state_results *results;

		assert_int_equal(state_apply(f->state, i + 1, 1, bytes[i], &results, &f->diag), OK);
		assert_int_equal(results->revision, i + 1);
		assert_int_equal(results->items[0].code, OK);
		state_results_free(results);
	}
	after = status_of(f);
	assert_same_status(&before, &after);
	assert_int_equal(state_commit(f->state, &f->diag), OK);
	after = status_of(f);
	assert_int_equal(after.index, ARRAY_LEN(bytes));
	for (unsigned i = 0; i < ARRAY_LEN(bytes); i++)
		apply_entry(other, bytes[i]);
	apart = status_of(other);
	assert_same_status(&apart, &after);
	fixture_free(other);
}

/* A bad entry also discards those in its transaction, which are replayed after
 * the restart. */
TEST(failed_entry_aborts_its_transaction)
{
	struct fixture *f = *state;
	struct str c = command(f, STATE_PUT_TARGET,
	    json(f, "{\"key\":\"" CHECKOUT "\",\"spec\":{\"min\":1,\"max\":10}}"), STR(""), "", 0);
	struct str bytes = entry(f, &c, 1);
	struct state_status before = status_of(f), after;
	struct state_results *results;

	assert_int_equal(state_apply(f->state, 1, 1, bytes, &results, &f->diag), OK);
	state_results_free(results);
	assert_int_equal(state_apply(f->state, 2, 1, STR("\2\2\3"), &results, &f->diag),
	    ERR_CORRUPT);
	assert_int_equal(state_commit(f->state, &f->diag), OK);
	after = status_of(f);
	assert_same_status(&before, &after);
	apply_entry(f, bytes);
}

TEST(late_retry_is_refused)
{
	enum { SENT = STATE_DEDUP_MAX + 100 };
	struct fixture *f = *state;
	struct value args = json(f, "{\"key\":\"eu/a/b/c\"}");
	struct str commands[100];
	uint64_t rows = 0;

	for (uint64_t i = 0; i < SENT; i += ARRAY_LEN(commands)) {
		for (uint64_t k = 0; k < ARRAY_LEN(commands); k++)
			commands[k] = command(f, STATE_DELETE_TARGET, args, STR(""), "c",
			    1 + i + k);
		apply_entry(f, entry(f, commands, ARRAY_LEN(commands)));
		if (i + ARRAY_LEN(commands) == STATE_DEDUP_MAX)
			rows = status_of(f).rows;
	}
	assert_in_range(status_of(f).rows, rows - 2 * STATE_DROP_ROWS, rows + 2);
	commands[0] = command(f, STATE_DELETE_TARGET, args, STR(""), "c", 99);
	commands[1] = command(f, STATE_DELETE_TARGET, args, STR(""), "c",
	    SENT - STATE_DEDUP_MAX + STATE_DROP_ROWS);
	commands[2] = command(f, STATE_DELETE_TARGET, args, STR(""), "c", SENT - 1);
	apply_entry(f, entry(f, commands, 3));
	/* The outcome is unknown, so the command is not applied again. */
	assert_int_equal(f->results->items[0].code, ERR_REFUSED);
	assert_true(f->results->items[0].duplicate);
	assert_true(f->results->items[1].duplicate);
	assert_true(f->results->items[2].duplicate);
}

/* Applies commands that each have their own client, like CLI calls. */
static void
apply_one_shot_clients(struct fixture *f, unsigned first, unsigned n)
{
	struct value args = json(f, "{\"key\":\"eu/a/b/c\"}");
	struct str commands[100];

	for (unsigned i = 0; i < n; i += ARRAY_LEN(commands)) {
		for (unsigned k = 0; k < ARRAY_LEN(commands); k++)
			commands[k] = command(f, STATE_DELETE_TARGET, args, STR(""),
			    arena_printf(f->arena, "s%u", first + i + k), 1);
		apply_entry(f, entry(f, commands, ARRAY_LEN(commands)));
	}
}

/* Retries a command and returns the result. */
static enum err
retry(struct fixture *f, unsigned client)
{
	struct str c = command(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"eu/a/b/c\"}"), STR(""),
	    arena_printf(f->arena, "s%u", client), 1);

	apply_entry(f, entry(f, &c, 1));
	assert_true(f->results->items[0].duplicate);
	return f->results->items[0].code;
}

TEST(one_shot_clients_do_not_evict_recent_results)
{
	enum { OLD = 2000, SENT = STATE_DEDUP_MAX + OLD };
	struct fixture *f = *state;
	uint64_t rows;

	apply_one_shot_clients(f, 0, SENT);
	/* Results and watermarks each also have a queue row. */
	rows = status_of(f).rows;
	assert_in_range(rows, 2 * (SENT - STATE_DROP_ROWS), 2 * SENT + 10);
	assert_int_equal(retry(f, SENT - 1), ERR_NOTFOUND);
	assert_int_equal(retry(f, OLD + STATE_DROP_ROWS), ERR_NOTFOUND);
	assert_int_equal(retry(f, OLD - STATE_DROP_ROWS), ERR_REFUSED);
	assert_int_equal(retry(f, 0), ERR_REFUSED);
	/* After this time no client retries. */
	f->now += (STATE_DEDUP_S + 1) * NS_PER_S;
	apply_one_shot_clients(f, SENT, OLD);
	assert_in_range(status_of(f).rows, 2 * (SENT - 2 * STATE_DROP_ROWS), 2 * SENT + 10);
	assert_int_equal(retry(f, OLD + OLD / 2), ERR_REFUSED);
}

TEST(list_continues_after_key)
{
	static const char *const keys[] = { "eu/p/d/a", "eu/p/d/b", "eu/q/d/a", "us/p/d/a" };
	struct state_list_query query = { .limit = 2 };
	struct fixture *f = *state;
	struct state_view *view;
	struct value rows;

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		put_target(f, keys[i], 1, 10);
	view = view_of(f);
	assert_int_equal(state_list(view, STATE_TABLE_TARGET, &query, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 2);
	assert_text(rows.items[1], "key", keys[1]);
	query.after = str_from_c(keys[1]);
	assert_int_equal(state_list(view, STATE_TABLE_TARGET, &query, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 2);
	assert_text(rows.items[0], "key", keys[2]);
	query = (struct state_list_query){
		.region = STR("eu"), .newest_first = true, .after = str_from_c(keys[2])
	};
	assert_int_equal(state_list(view, STATE_TABLE_TARGET, &query, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 2);
	assert_text(rows.items[0], "key", keys[1]);
	assert_int_equal(state_get(view, STATE_TABLE_TARGET, STR("nonsense"), f->arena, &rows,
			     &f->diag),
	    ERR_INVAL);
	state_view_close(view);
}
