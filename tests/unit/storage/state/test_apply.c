/* What commands do to objects, and when they do nothing. */
#include "common.h"

/* A decision on CHECKOUT, computed from what is committed now. */
static struct value
decision(struct fixture *f, uint64_t revision, uint64_t activation,
    int64_t tick, int desired)
{
	return json(f, "{\"rows\":[{\"kind\":\"target\",\"key\":\"" CHECKOUT
	    "\",\"revision\":%llu,\"activation\":%llu,\"version\":1,"
	    "\"tick\":%lld,\"proposed\":%d,\"desired\":%d,\"reason\":"
	    "\"load\",\"trace\":[\"raw %d\"],\"input\":{\"cpu\":0.9},"
	    "\"memory\":{\"up\":[1]}}]}",
	    (unsigned long long)revision, (unsigned long long)activation,
	    (long long)tick, desired, desired, desired);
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

/* Applies it and gives why it was dropped, "" if it was not. */
static const char *
decide(struct fixture *f, struct value args)
{
	struct value result, stale;
	struct str reason;

	does(f, STATE_DECIDE, args);
	result = f->results->items[0].value;
	stale = wire_get(result, "stale");
	assert_int_equal(wire_u64_or(result, "applied", 9) + stale.len, 1);
	if (stale.len == 0)
		return "";
	reason = wire_str_or(stale.items[0], "reason", STR("?"));
	return arena_strndup(f->arena, reason.p, reason.len);
}

static void
a_target_keeps_what_is_desired_within_its_bounds(void **state)
{
	struct fixture *f = *state;
	struct value row;

	does(f, STATE_PUT_TARGET, json(f, "{\"key\":\"" CHECKOUT "\",\"spec\":"
	    "{\"min\":1,\"max\":10,\"replicas\":6}}"));
	assert_int_equal(desired_of(f), 6);
	assert_int_equal(revision_of(f), 1);
	put_target(f, CHECKOUT, 1, 4);
	assert_int_equal(desired_of(f), 4);
	assert_int_equal(revision_of(f), 2);
	put_target(f, CHECKOUT, 5, 9);
	assert_int_equal(desired_of(f), 5);
	row = row_of(f, STATE_TABLE_TARGET, CHECKOUT);
	assert_text(wire_get(row, "changed"), "by", "1000@1");
	does(f, STATE_DELETE_TARGET, json(f, "{\"key\":\"" CHECKOUT "\"}"));
	assert_false(value_defined(row_of(f, STATE_TABLE_TARGET, CHECKOUT)));
	assert_int_equal(apply(f, STATE_DELETE_TARGET,
	    json(f, "{\"key\":\"" CHECKOUT "\"}"))->code, ERR_NOTFOUND);
	assert_string_equal(f->results->items[0].text,
	    "there is no target " CHECKOUT);
	assert_int_equal(f->results->revision, 4);
}

static void
replicas_count_until_the_first_decision(void **state)
{
	struct fixture *f = *state;
	struct value later = json(f,
	    "{\"key\":\"" CHECKOUT "\",\"spec\":"
	    "{\"min\":1,\"max\":10,\"replicas\":6}}");

	put_target(f, CHECKOUT, 1, 10);
	assert_int_equal(desired_of(f), 1);
	does(f, STATE_PUT_TARGET, later);
	assert_int_equal(desired_of(f), 6);
	/* No bundle is there, and that is all that is said. */
	assert_string_equal(decide(f,
				json(f,
				    "{\"rows\":[{\"kind\":\"target\","
				    "\"key\":\"" CHECKOUT
				    "\",\"revision\":%llu,\"activation\":0,"
				    "\"version\":0,\"tick\":5,\"desired\":6}]}",
				    (unsigned long long)revision_of(f))),
	    "");
	does(f, STATE_PUT_TARGET,
	    json(f,
		"{\"key\":\"" CHECKOUT "\",\"spec\":"
		"{\"min\":1,\"max\":10,\"replicas\":8}}"));
	assert_int_equal(desired_of(f), 8);
	assert_string_equal(decide(f, decision(f, revision_of(f), 0, 10, 7)),
	    "");
	does(f, STATE_PUT_TARGET, later);
	assert_int_equal(desired_of(f), 7);
}

static void
a_put_for_another_revision_is_a_conflict(void **state)
{
	struct fixture *f = *state;
	const struct state_result *r;

	put_target(f, CHECKOUT, 1, 10);
	r = apply(f, STATE_PUT_TARGET, json(f, "{\"key\":\"" CHECKOUT
	    "\",\"spec\":{\"min\":1,\"max\":5},\"if_revision\":0}"));
	assert_int_equal(r->code, ERR_CONFLICT);
	r = apply(f, STATE_PUT_TARGET, json(f, "{\"key\":\"" CHECKOUT
	    "\",\"spec\":{\"min\":1,\"max\":5},\"if_revision\":1}"));
	assert_int_equal(r->code, OK);
}

static void
a_decision_changes_its_target_and_leaves_a_row(void **state)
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
	assert_int_equal(state_decisions(view, &query, f->arena, &rows, NULL),
	    OK);
	state_view_close(view);
	assert_int_equal(rows.len, 1);
	row = rows.items[0];
	assert_int_equal(wire_u64_or(row, "before", 9), 1);
	assert_int_equal(wire_u64_or(row, "desired", 9), 7);
	assert_int_equal(wire_u64_or(row, "revision", 9), 2);
	assert_true(value_eq(wire_get(row, "input"), json(f, "{\"cpu\":0.9}")));
	assert_false(value_defined(wire_get(row, "memory")));
}

static void
a_stale_decision_is_dropped_with_the_reason(void **state)
{
	struct fixture *f = *state;

	assert_string_equal(decide(f, decision(f, 1, 0, 10, 7)),
	    "the object was deleted");
	put_target(f, CHECKOUT, 1, 10);
	assert_string_equal(decide(f, decision(f, 1, 0, 10, 11)),
	    "the count is outside of the target's min and max");
	assert_string_equal(decide(f, decision(f, 1, 0, 10, 7)), "");
	/* Computed before the decision that was just made. */
	assert_string_equal(decide(f, decision(f, 1, 0, 20, 8)),
	    "the object changed in between");
	assert_string_equal(decide(f, decision(f, 2, 0, 10, 8)),
	    "a later tick was decided already");
	put_target(f, CHECKOUT, 1, 10);
	assert_string_equal(decide(f, decision(f, 2, 0, 20, 8)),
	    "the object changed in between");
	push(f, "eu", 'a', true);
	assert_string_equal(decide(f, decision(f, revision_of(f), 0, 20, 8)),
	    "another bundle version was activated in between");
	assert_int_equal(desired_of(f), 7);
}

/* An operator's command in the same entry, before the decision, wins too. */
static void
a_rollback_wins_over_a_decision_in_flight(void **state)
{
	struct fixture *f = *state;
	struct str two[2];
	uint64_t activation;
	struct value stale;

	push(f, "*", 'a', true);
	push(f, "*", 'b', true);
	put_target(f, CHECKOUT, 1, 10);
	activation = number_of(f, STATE_TABLE_ACTIVE, "*", "activation");
	two[0] = command(f, STATE_ROLLBACK, json(f, "{\"region\":\"*\"}"),
	    STR(""), "", 0);
	two[1] = command(f, STATE_DECIDE,
	    decision(f, revision_of(f), activation, 10, 8), STR(""), "", 0);
	apply_entry(f, entry(f, two, 2));
	assert_int_equal(f->results->items[0].code, OK);
	stale = wire_get(f->results->items[1].value, "stale");
	assert_int_equal(stale.len, 1);
	assert_int_equal(desired_of(f), 1);
	/* A decision of the version that is active now goes through. */
	activation = number_of(f, STATE_TABLE_ACTIVE, "*", "activation");
	assert_string_equal(decide(f, decision(f, revision_of(f), activation,
	    10, 8)), "");
}

static void
a_quiet_row_only_moves_the_memory(void **state)
{
	struct state_decision_query query = { .key = STR(CHECKOUT) };
	struct fixture *f = *state;
	struct state_status before, after;
	struct state_view *view;
	struct value rows;

	put_target(f, CHECKOUT, 1, 10);
	before = status_of(f);
	assert_string_equal(decide(f, json(f, "{\"rows\":[{\"kind\":"
	    "\"target\",\"key\":\"" CHECKOUT "\",\"revision\":1,"
	    "\"activation\":0,\"version\":0,\"tick\":5,\"quiet\":true,"
	    "\"desired\":9,\"memory\":{\"n\":1},\"status\":{\"observed\":3}}"
	    "]}")), "");
	after = status_of(f);
	assert_int_equal(after.revision, before.revision);
	assert_string_not_equal(after.hash, before.hash);
	assert_int_equal(f->results->n_streams, 0);
	assert_int_equal(desired_of(f), 1);
	assert_int_equal(revision_of(f), 1);
	assert_int_equal(number_of(f, STATE_TABLE_TARGET, CHECKOUT, "tick"), 5);
	view = view_of(f);
	assert_int_equal(state_decisions(view, &query, f->arena, &rows, NULL),
	    OK);
	assert_int_equal(rows.len, 0);
	state_view_close(view);
}

static void
what_a_target_had_by_the_hour_stays_until_it_is_new(void **state)
{
	struct state_decision_query query = { .key = STR(CHECKOUT) };
	struct value usual = value_string_c("472221 (("), args, row, rows;
	struct fixture *f = *state;
	struct state_view *view;

	put_target(f, CHECKOUT, 1, 10);
	args = decision(f, 1, 0, 10, 7);
	row = ROW_REWRITE(f->arena, wire_get(args, "rows").items[0], proposed_decision,
	    .usual = usual);
	args = value_object_with(f->arena, args, value_string_c("rows"),
	    value_array(&row, 1));
	assert_string_equal(decide(f, args), "");
	assert_string_equal(decide(f, decision(f, 2, 0, 20, 8)), "");
	row = row_of(f, STATE_TABLE_TARGET, CHECKOUT);
	assert_true(value_eq(wire_get(row, "usual"), usual));
	/* It is long, and of no decision. */
	view = view_of(f);
	assert_int_equal(state_decisions(view, &query, f->arena, &rows, NULL),
	    OK);
	assert_int_equal(rows.len, 2);
	for (uint32_t i = 0; i < rows.len; i++)
		assert_false(value_defined(wire_get(rows.items[i], "usual")));
	state_view_close(view);
}

static struct value
circuit_row(struct fixture *f, uint64_t revision, int tick, const char *machine)
{
	return json(f, "{\"rows\":[{\"kind\":\"circuit\",\"key\":\"" PAYMENTS
	    "\",\"revision\":%llu,\"activation\":0,\"version\":0,"
	    "\"tick\":%d,\"circuit\":%s}]}",
	    (unsigned long long)revision, tick, machine);
}

static void
a_forced_circuit_is_not_opened_by_an_older_decision(void **state)
{
	struct fixture *f = *state;
	struct value row;

	put_circuit(f, PAYMENTS);
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_text(row, "state", "closed");
	assert_text(row, "mode", "auto");
	assert_string_equal(decide(f, circuit_row(f, 1, 1, "{\"state\":"
	    "\"open\",\"opens\":1,\"open_until\":99,\"frozen\":{\"e\":1}}")),
	    "");
	does(f, STATE_FORCE_CIRCUIT, json(f, "{\"key\":\"" PAYMENTS "\","
	    "\"state\":\"closed\",\"note\":\"deploy\"}"));
	assert_string_equal(decide(f, circuit_row(f, 2, 2,
	    "{\"state\":\"half_open\",\"generation\":1}")),
	    "the object changed in between");
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_text(row, "state", "open");
	assert_text(row, "mode", "forced_closed");
	assert_text(wire_get(row, "forced"), "note", "deploy");
	assert_int_equal(wire_u64_or(row, "open_until", 0), 99);
	does(f, STATE_RELEASE_CIRCUIT, json(f, "{\"key\":\"" PAYMENTS "\"}"));
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_text(row, "mode", "auto");
	assert_false(value_defined(wire_get(row, "forced")));
	assert_int_equal(apply(f, STATE_RELEASE_CIRCUIT,
	    json(f, "{\"key\":\"" PAYMENTS "\"}"))->code, ERR_REFUSED);
	assert_string_equal(decide(f, circuit_row(f, 4, 3,
	    "{\"state\":\"ajar\"}")),
	    "the circuit has an unknown state");
	assert_string_equal(decide(f, circuit_row(f, 4, 3,
	    "{\"mode\":\"auto\"}")),
	    "the circuit has unknown fields");
}

/* Each zone of a circuit is a machine; all of them are put at once. */
static void
a_circuits_zones_are_machines_of_their_own(void **state)
{
	static const struct {
		const char *zones, *reason;
	} bad[] = {
		{ "{\"a\":{\"state\":\"ajar\"}}",
		    "the circuit has an unknown state" },
		{ "{\"a\":{\"state\":\"open\"},\"b\":{\"state\":1}}",
		    "the circuit has unknown fields" },
		{ "{\"a\":{\"mode\":\"auto\"}}",
		    "the circuit has unknown fields" },
		{ "{\"a\":{\"zones\":{}}}", /* zones have none */
		    "the circuit has unknown fields" },
		{ "{\"a\":{\"settings\":{}}}", /* those are of all */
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
		assert_string_equal(decide(f, circuit_row(f, 1, 1,
		    arena_printf(f->arena, "{\"zones\":%s}",
		    bad[i].zones))), bad[i].reason);
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	assert_false(value_defined(wire_get(row, "zones")));
	assert_string_equal(decide(f, circuit_row(f, 1, 1, "{\"zones\":{"
	    "\"\":{\"state\":\"closed\"},\"a\":{\"state\":\"open\","
	    "\"since\":5,\"opens\":2,\"open_until\":99,\"frozen\":"
	    "{\"e\":1}},\"b\":{\"state\":\"half_open\",\"generation\":3,"
	    "\"permits\":{\"b1\":2}}}}")), "");
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	zones = wire_get(row, "zones");
	assert_text(row, "state", "closed"); /* that of the fleet */
	assert_int_equal(zones.len, 3);
	assert_text(wire_get(zones, "a"), "state", "open");
	assert_int_equal(wire_u64_or(wire_get(zones, "a"), "open_until", 0),
	    99);
	assert_int_equal(wire_u64_or(wire_get(wire_get(zones, "b"),
	    "permits"), "b1", 0), 2);
	/* A zone that is not said is gone. */
	assert_string_equal(decide(f, circuit_row(f, 2, 2, "{\"zones\":{"
	    "\"a\":{\"state\":\"closed\"}}}")), "");
	zones = wire_get(row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS), "zones");
	assert_int_equal(zones.len, 1);
	/* Nothing is decided against an operator, for no zone either. */
	does(f, STATE_FORCE_CIRCUIT, json(f, "{\"key\":\"" PAYMENTS "\","
	    "\"state\":\"closed\"}"));
	row = row_of(f, STATE_TABLE_CIRCUIT, PAYMENTS);
	revision = wire_u64_or(row, "revision", 0);
	assert_string_equal(decide(f, circuit_row(f, revision, 3,
	    "{\"zones\":{\"a\":{\"state\":\"open\"}}}")),
	    "an override is in effect");
	assert_string_equal(decide(f, circuit_row(f, revision, 3,
	    "{\"settings\":{\"timeout_ms\":5}}")), "");
}

static void
a_command_that_is_sent_twice_is_done_once(void **state)
{
	struct fixture *f = *state;
	struct str c = command(f, STATE_PUT_TARGET, json(f, "{\"key\":\""
	    CHECKOUT "\",\"spec\":{\"min\":1,\"max\":10}}"), STR(""), "c1", 1);
	struct str missing = command(f, STATE_DELETE_TARGET, json(f,
	    "{\"key\":\"eu/a/b/c\"}"), STR(""), "c1", 2);

	apply_entry(f, entry(f, &c, 1));
	assert_false(f->results->items[0].repeated);
	put_target(f, CHECKOUT, 2, 3);
	apply_entry(f, entry(f, &c, 1));
	assert_true(f->results->items[0].repeated);
	assert_int_equal(f->results->items[0].code, OK);
	assert_int_equal(f->results->items[0].revision, 1);
	assert_int_equal(wire_u64_or(f->results->items[0].value, "revision", 0),
	    1);
	assert_int_equal(f->results->revision, 2);
	assert_int_equal(desired_of(f), 2);
	for (int i = 0; i < 2; i++) {
		apply_entry(f, entry(f, &missing, 1));
		assert_int_equal(f->results->items[0].code, ERR_NOTFOUND);
		assert_string_equal(f->results->items[0].text,
		    "there is no target eu/a/b/c");
		assert_int_equal(f->results->items[0].repeated, i == 1);
	}
}

static void
an_index_that_was_applied_changes_nothing(void **state)
{
	struct fixture *f = *state;
	struct state_results *results;
	struct state_status before, after;
	struct str c = command(f, STATE_PUT_TARGET, json(f, "{\"key\":\""
	    CHECKOUT "\",\"spec\":{\"min\":1,\"max\":10}}"), STR(""), "", 0);
	struct str bytes = entry(f, &c, 1);

	apply_entry(f, bytes);
	before = status_of(f);
	assert_int_equal(apply_and_commit(f->state, 1, 1, bytes, &results, NULL),
	    OK);
	assert_true(results->skipped);
	assert_int_equal(results->n, 0);
	state_results_free(results);
	state_close(f->state);
	fixture_open(f);
	assert_int_equal(apply_and_commit(f->state, 1, 2, bytes, &results, NULL),
	    OK);
	assert_true(results->skipped);
	state_results_free(results);
	after = status_of(f);
	assert_same_status(&before, &after);
}

static void
committed_time_never_goes_back(void **state)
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

static void
changes_are_audited_in_a_chain(void **state)
{
	struct fixture *f = *state;
	struct state_view *view;
	struct value rows;
	char previous[SHA256_HEX_SIZE];

	memset(previous, '0', sizeof(previous) - 1);
	previous[sizeof(previous) - 1] = '\0';
	put_target(f, CHECKOUT, 1, 10);
	assert_int_equal(apply(f, STATE_DELETE_TARGET,
	    json(f, "{\"key\":\"eu/a/b/c\"}"))->code, ERR_NOTFOUND);
	does(f, STATE_AUDIT, json(f, "{\"event\":\"refused\",\"text\":"
	    "\"bundle does not compile\"}"));
	put_circuit(f, PAYMENTS);
	view = view_of(f);
	assert_int_equal(state_list(view, STATE_TABLE_AUDIT, NULL, f->arena,
	    &rows, NULL), OK);
	state_view_close(view);
	assert_int_equal(rows.len, 3);
	assert_text(rows.items[0], "command", "put_target");
	assert_text(rows.items[0], "key", CHECKOUT);
	assert_text(rows.items[1], "event", "refused");
	assert_text(rows.items[2], "by", "1000@1");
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

static void
an_agent_that_comes_again_changes_only_its_time(void **state)
{
	struct fixture *f = *state;
	struct value args = json(f, "{\"agent\":\"a1\",\"region\":\"eu\","
	    "\"program\":\"regent-agent 0.1.0\",\"actuates\":[\"" CHECKOUT
	    "\"]}");
	struct value first, second;

	does(f, STATE_REGISTER_AGENT, args);
	first = row_of(f, STATE_TABLE_AGENT, "a1");
	does(f, STATE_REGISTER_AGENT, args);
	second = row_of(f, STATE_TABLE_AGENT, "a1");
	assert_int_equal(wire_u64_or(second, "revision", 0), 1);
	assert_int_equal(status_of(f).revision, 1);
	assert_true(wire_i64_or(second, "last", 0) >
	    wire_i64_or(first, "last", 0));
	assert_int_equal(wire_i64_or(second, "first", 0),
	    wire_i64_or(first, "first", 1));
	does(f, STATE_REGISTER_AGENT,
	    json(f, "{\"agent\":\"a1\",\"region\":\"us\"}"));
	assert_text(row_of(f, STATE_TABLE_AGENT, "a1"), "region", "us");
	assert_int_equal(status_of(f).revision, 2);
}

static void
a_full_state_refuses_more_but_lets_operators_act(void **state)
{
	struct fixture *f = *state;
	struct str c = command(f, STATE_PUT_CIRCUIT, json(f, "{\"key\":\""
	    PAYMENTS "\",\"spec\":{\"service\":\"p\"}}"), STR(""), "", 0);
	struct state_batch batch = { 0 };
	struct buf bytes = { 0 };
	uint64_t full;

	for (int i = 0; i < 50; i++)
		put_circuit(f, arena_printf(f->arena, "eu/a/circuit/c%d", i));
	put_circuit(f, PAYMENTS);
	full = status_of(f).bytes;
	assert_true(state_batch_add(&batch, command(f, STATE_PUT_CIRCUIT,
	    json(f, "{\"key\":\"eu/a/circuit/new\",\"spec\":{}}"), STR(""),
	    "", 0)));
	assert_true(state_batch_add(&batch, c));
	assert_true(state_batch_add(&batch, command(f, STATE_FORCE_CIRCUIT,
	    json(f, "{\"key\":\"" PAYMENTS "\",\"state\":\"open\"}"),
	    STR(""), "", 0)));
	state_batch_finish(&batch, f->now, full, &bytes);
	apply_entry(f, buf_str(&bytes));
	assert_int_equal(f->results->items[0].code, ERR_LIMIT);
	assert_int_equal(f->results->items[1].code, OK);
	assert_int_equal(f->results->items[2].code, OK);
	/* Far beyond it only what frees room is done. */
	buf_clear(&bytes);
	assert_true(state_batch_add(&batch, command(f, STATE_FORCE_CIRCUIT,
	    json(f, "{\"key\":\"" PAYMENTS "\",\"state\":\"closed\"}"),
	    STR(""), "", 0)));
	assert_true(state_batch_add(&batch, command(f, STATE_DELETE_CIRCUIT,
	    json(f, "{\"key\":\"" PAYMENTS "\"}"), STR(""), "", 0)));
	state_batch_finish(&batch, f->now, full / 2, &bytes);
	apply_entry(f, buf_str(&bytes));
	assert_int_equal(f->results->items[0].code, ERR_LIMIT);
	assert_int_equal(f->results->items[1].code, OK);
	state_batch_fini(&batch);
	buf_fini(&bytes);
}

/* So many commands of `make` in one entry, with what the map allows; the first
 * code that is not OK. */
static enum err
apply_many(struct fixture *f, int first, int n,
    struct str (*make)(struct fixture *f, int i))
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

/* A little more than 2 KB: it needs a page of its own. */
static struct str
large_target(struct fixture *f, int i)
{
	return command(f, STATE_PUT_TARGET, json(f, "{\"key\":\"eu/a/d/t%d\","
	    "\"spec\":{\"min\":1,\"max\":9,\"labels\":{\"a\":\"%0700d\","
	    "\"b\":\"%0700d\",\"c\":\"%0700d\"}}}", i, i, i, i), STR(""), "c",
	    (uint64_t)i + 1);
}

static struct str
small_change(struct fixture *f, int i)
{
	return command(f, STATE_FORCE_CIRCUIT, json(f, "{\"key\":\"" PAYMENTS
	    "\",\"state\":\"%s\",\"note\":\"%0100d\"}", i % 2 == 0 ? "open" :
	    "closed", i), STR(""), "d", (uint64_t)i + 1);
}

/* Nor do many commands in one entry, each of which leaves its rows. */
static void
a_full_state_never_fills_the_map(void **state)
{
	struct fixture *f = *state;
	int n = 0;

	put_circuit(f, PAYMENTS);
	while (apply_many(f, n, 50, large_target) == OK) {
		n += 50;
		assert_true(n < 100000);
	}
	assert_true(n > 500);
	for (int i = 0; i < 30; i++)
		assert_int_equal(apply_many(f, i * 700, 700, small_change), OK);
}

static void
decisions_are_listed_by_object_region_and_revision(void **state)
{
	static const char *const keys[] = { "eu/p/d/a", "eu/p/d/b",
		"us/p/d/a" };
	struct fixture *f = *state;
	struct state_view *view;
	struct value rows;

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		put_target(f, keys[i], 1, 10);
	for (int tick = 1; tick <= 4; tick++)
		for (size_t i = 0; i < ARRAY_LEN(keys); i++)
			assert_string_equal(decide(f, json(f, "{\"rows\":[{"
			    "\"kind\":\"target\",\"key\":\"%s\",\"revision\":"
			    "%llu,\"activation\":0,\"version\":0,\"tick\":%d,"
			    "\"desired\":%d}]}", keys[i],
			    (unsigned long long)number_of(f,
			    STATE_TABLE_TARGET, keys[i], "revision"), tick,
			    tick)), "");
	view = view_of(f);
	assert_int_equal(state_decisions(view, &(struct state_decision_query){
	    .key = STR("eu/p/d/a"), .limit = 2 }, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 2);
	assert_int_equal(wire_u64_or(rows.items[0], "desired", 0), 4);
	assert_int_equal(wire_u64_or(rows.items[1], "desired", 0), 3);
	assert_int_equal(state_decisions(view, &(struct state_decision_query){
	    .region = STR("us") }, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 4);
	assert_int_equal(state_decisions(view, &(struct state_decision_query){
	    .after = 10, .oldest_first = true }, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 5);
	assert_int_equal(wire_u64_or(rows.items[0], "revision", 0), 11);
	assert_int_equal(state_decisions(view, &(struct state_decision_query){
	    .before = 7 }, f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 3);
	assert_int_equal(wire_u64_or(rows.items[0], "revision", 0), 6);
	state_view_close(view);
}

/* Decisions have a budget of bytes, answers one of rows: the oldest go. */
static void
history_keeps_its_budgets(void **state)
{
	struct state_decision_query query = { .key = STR(CHECKOUT),
		.limit = STATE_LIST_MAX };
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
		assert_string_equal(decide(f, json(f, "{\"rows\":[{\"kind\":"
		    "\"target\",\"key\":\"" CHECKOUT "\",\"revision\":%d,"
		    "\"activation\":0,\"version\":0,\"tick\":%d,"
		    "\"desired\":%d,\"input\":\"%s\"}]}", i, i, i,
		    long_text)), "");
	/* Each lies in 8 pages of its own. */
	bytes = (uint64_t)TEST_QUOTA / 4 / 30300 * (8 * 4096);
	assert_in_range(status_of(f).bytes, bytes, bytes + 100000);
	view = view_of(f);
	assert_int_equal(state_decisions(view, &query, f->arena, &rows, NULL),
	    OK);
	assert_int_equal(rows.len, TEST_QUOTA / 4 / 30300);
	for (uint32_t i = 0; i < rows.len; i++)
		assert_int_equal(wire_u64_or(rows.items[i], "desired", 0),
		    150 - i);
	assert_int_equal(state_dump(view, &dump, &f->diag), OK);
	state_view_close(view);
	buf_fini(&dump);
}

static void
a_row_that_would_be_too_long_is_dropped(void **state)
{
	struct fixture *f = *state;
	char *long_text = arena_alloc(f->arena, 40001);

	memset(long_text, 'x', 40000);
	long_text[40000] = '\0';
	put_target(f, CHECKOUT, 0, 1000);
	assert_string_equal(decide(f, json(f, "{\"rows\":[{\"kind\":"
	    "\"target\",\"key\":\"" CHECKOUT "\",\"revision\":1,"
	    "\"activation\":0,\"version\":0,\"tick\":1,\"desired\":3,"
	    "\"memory\":\"%s\"}]}", long_text)), "the decision is too large");
	assert_int_equal(desired_of(f), 1);
	assert_int_equal(status_of(f).revision, 1);
}

/* Nobody sees one of them without the others. */
static void
entries_that_share_a_transaction_are_seen_together(void **state)
{
	struct fixture *f = *state, *other = fixture_new();
	struct state_status before, after, apart;
	struct str bytes[3];

	for (unsigned i = 0; i < ARRAY_LEN(bytes); i++) {
		struct str c = command(f, STATE_PUT_TARGET, json(f,
		    "{\"key\":\"eu/a/b/%u\",\"spec\":{\"min\":1,\"max\":9}}",
		    i), STR(""), "c", i);

		bytes[i] = entry(f, &c, 1);
	}
	before = status_of(f);
	for (unsigned i = 0; i < ARRAY_LEN(bytes); i++) {
		struct state_results *results;

		assert_int_equal(state_apply(f->state, i + 1, 1, bytes[i],
		    &results, &f->diag), OK);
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

/* A bad entry takes those with it that share its transaction: the process ends
 * and applies them again. */
static void
an_entry_that_fails_leaves_nothing_of_its_transaction(void **state)
{
	struct fixture *f = *state;
	struct str c = command(f, STATE_PUT_TARGET, json(f, "{\"key\":\""
	    CHECKOUT "\",\"spec\":{\"min\":1,\"max\":10}}"), STR(""), "", 0);
	struct str bytes = entry(f, &c, 1);
	struct state_status before = status_of(f), after;
	struct state_results *results;

	assert_int_equal(state_apply(f->state, 1, 1, bytes, &results, &f->diag),
	    OK);
	state_results_free(results);
	assert_int_equal(state_apply(f->state, 2, 1, STR("\1\2\3"), &results,
	    &f->diag), ERR_VERSION);
	assert_int_equal(state_commit(f->state, &f->diag), OK);
	after = status_of(f);
	assert_same_status(&before, &after);
	apply_entry(f, bytes);
}

static void
answers_are_remembered_up_to_a_number(void **state)
{
	enum { SENT = STATE_DEDUP_MAX + 100 };
	struct fixture *f = *state;
	struct value args = json(f, "{\"key\":\"eu/a/b/c\"}");
	struct str commands[100];
	uint64_t rows = 0;

	for (uint64_t i = 0; i < SENT; i += ARRAY_LEN(commands)) {
		for (uint64_t k = 0; k < ARRAY_LEN(commands); k++)
			commands[k] = command(f, STATE_DELETE_TARGET, args,
			    STR(""), "c", 1 + i + k);
		apply_entry(f, entry(f, commands, ARRAY_LEN(commands)));
		if (i + ARRAY_LEN(commands) == STATE_DEDUP_MAX)
			rows = status_of(f).rows;
	}
	assert_in_range(status_of(f).rows, rows - 2 * STATE_DROP_ROWS,
	    rows + 2);
	commands[0] = command(f, STATE_DELETE_TARGET, args, STR(""), "c", 99);
	commands[1] = command(f, STATE_DELETE_TARGET, args, STR(""), "c",
	    SENT - STATE_DEDUP_MAX + STATE_DROP_ROWS);
	commands[2] = command(f, STATE_DELETE_TARGET, args, STR(""), "c",
	    SENT - 1);
	apply_entry(f, entry(f, commands, 3));
	/* Whether it was done is not known: so it is not done again. */
	assert_int_equal(f->results->items[0].code, ERR_REFUSED);
	assert_true(f->results->items[0].repeated);
	assert_true(f->results->items[1].repeated);
	assert_true(f->results->items[2].repeated);
}

/* So many commands, each of a client of its own, as calls of `regent` are. */
static void
apply_strangers(struct fixture *f, unsigned first, unsigned n)
{
	struct value args = json(f, "{\"key\":\"eu/a/b/c\"}");
	struct str commands[100];

	for (unsigned i = 0; i < n; i += ARRAY_LEN(commands)) {
		for (unsigned k = 0; k < ARRAY_LEN(commands); k++)
			commands[k] = command(f, STATE_DELETE_TARGET, args,
			    STR(""),
			    arena_printf(f->arena, "s%u", first + i + k), 1);
		apply_entry(f, entry(f, commands, ARRAY_LEN(commands)));
	}
}

/* What the client is told when its command comes once more. */
static enum err
again(struct fixture *f, unsigned client)
{
	struct str c = command(f, STATE_DELETE_TARGET,
	    json(f, "{\"key\":\"eu/a/b/c\"}"), STR(""),
	    arena_printf(f->arena, "s%u", client), 1);

	apply_entry(f, entry(f, &c, 1));
	assert_true(f->results->items[0].repeated);
	return f->results->items[0].code;
}

static void
clients_that_come_once_push_out_no_young_answer(void **state)
{
	enum { OLD = 2000, SENT = STATE_DEDUP_MAX + OLD };
	struct fixture *f = *state;
	uint64_t rows;

	apply_strangers(f, 0, SENT);
	/* Answers and marks, and each once more by its age. */
	rows = status_of(f).rows;
	assert_in_range(rows, 2 * (SENT - STATE_DROP_ROWS), 2 * SENT + 10);
	assert_int_equal(again(f, SENT - 1), ERR_NOTFOUND);
	assert_int_equal(again(f, OLD + STATE_DROP_ROWS), ERR_NOTFOUND);
	assert_int_equal(again(f, OLD - STATE_DROP_ROWS), ERR_REFUSED);
	assert_int_equal(again(f, 0), ERR_REFUSED);
	/* Nobody asks again after so long. */
	f->now += (STATE_DEDUP_S + 1) * NS_PER_S;
	apply_strangers(f, SENT, OLD);
	assert_in_range(status_of(f).rows, 2 * (SENT - 2 * STATE_DROP_ROWS),
	    2 * SENT + 10);
	assert_int_equal(again(f, OLD + OLD / 2), ERR_REFUSED);
}

static void
lists_go_on_behind_a_key(void **state)
{
	static const char *const keys[] = { "eu/p/d/a", "eu/p/d/b", "eu/q/d/a",
		"us/p/d/a" };
	struct state_list_query query = { .limit = 2 };
	struct fixture *f = *state;
	struct state_view *view;
	struct value rows;

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		put_target(f, keys[i], 1, 10);
	view = view_of(f);
	assert_int_equal(state_list(view, STATE_TABLE_TARGET, &query,
	    f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 2);
	assert_text(rows.items[1], "key", keys[1]);
	query.after = str_from_c(keys[1]);
	assert_int_equal(state_list(view, STATE_TABLE_TARGET, &query,
	    f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 2);
	assert_text(rows.items[0], "key", keys[2]);
	query = (struct state_list_query){ .region = STR("eu"),
		.newest_first = true, .after = str_from_c(keys[2]) };
	assert_int_equal(state_list(view, STATE_TABLE_TARGET, &query,
	    f->arena, &rows, NULL), OK);
	assert_int_equal(rows.len, 2);
	assert_text(rows.items[0], "key", keys[1]);
	assert_int_equal(state_get(view, STATE_TABLE_TARGET, STR("nonsense"),
	    f->arena, &rows, &f->diag), ERR_INVAL);
	state_view_close(view);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		T(a_target_keeps_what_is_desired_within_its_bounds),
		T(replicas_count_until_the_first_decision),
		T(a_put_for_another_revision_is_a_conflict),
		T(a_decision_changes_its_target_and_leaves_a_row),
		T(a_stale_decision_is_dropped_with_the_reason),
		T(a_rollback_wins_over_a_decision_in_flight),
		T(a_quiet_row_only_moves_the_memory),
		T(what_a_target_had_by_the_hour_stays_until_it_is_new),
		T(a_forced_circuit_is_not_opened_by_an_older_decision),
		T(a_circuits_zones_are_machines_of_their_own),
		T(a_command_that_is_sent_twice_is_done_once),
		T(an_index_that_was_applied_changes_nothing),
		T(committed_time_never_goes_back),
		T(changes_are_audited_in_a_chain),
		T(an_agent_that_comes_again_changes_only_its_time),
		T(a_full_state_refuses_more_but_lets_operators_act),
		T(a_full_state_never_fills_the_map),
		T(decisions_are_listed_by_object_region_and_revision),
		T(history_keeps_its_budgets),
		T(a_row_that_would_be_too_long_is_dropped),
		T(entries_that_share_a_transaction_are_seen_together),
		T(an_entry_that_fails_leaves_nothing_of_its_transaction),
		T(answers_are_remembered_up_to_a_number),
		T(clients_that_come_once_push_out_no_young_answer),
		T(lists_go_on_behind_a_key),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
