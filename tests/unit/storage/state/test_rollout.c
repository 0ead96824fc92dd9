/* Tests the steps, phase transitions and canary selection of rollouts. */
#include "common.h"

TEST_FIXTURE(setup, teardown);

#define WEB "eu/shop/deployment/web"
#define API "eu/shop/deployment/api"
#define NO_REPLAY "\"replay\":0"
#define PASSED "\"to\":\"in_progress\",\"verdict\":\"passed\""
#define FAILED "\"to\":\"stopped\",\"verdict\":\"failed\",\"text\":\"errors\""
#define INCONCLUSIVE "\"to\":\"waiting\",\"verdict\":\"inconclusive\",\"text\":\"idle\""

static struct row_active
active(struct fixture *f)
{
	struct row_active row;

	row_active_read(row_of(f, STATE_TABLE_ACTIVE, "eu"), &row);
	return row;
}

static void
restart_rollout(struct fixture *f, const char *release)
{
	does(f, STATE_START_ROLLOUT,
	    json(f,
		"{\"region\":\"eu\",\"version\":2,"
		"\"rules\":%s,\"note\":\"faster\"}",
		release));
}

/* Activates version 1 and starts a rollout of version 2 with these rules. */
static void
begin_test_rollout(struct fixture *f, const char *release)
{
	push(f, "eu", 'a', true);
	push(f, "eu", 'b', false);
	restart_rollout(f, release);
}

/* Runs a user's command. `more` holds further arguments, each after a comma. */
static const struct state_result *
act(struct fixture *f, enum state_command_kind kind, const char *more)
{
	return apply(f, kind, json(f, "{\"region\":\"eu\"%s}", more));
}

/* Runs a command of the leader, which names the expected step. */
static enum err
record(struct fixture *f, enum state_command_kind kind, const char *step, const char *more)
{
	return act(f, kind,
	    arena_printf(f->arena, ",\"activation\":%llu,\"step\":\"%s\",%s",
		(unsigned long long)active(f).rollout.activation, step, more))
	    ->code;
}

static enum err
leader_set_phase(struct fixture *f, const char *step, const char *verdict)
{
	return record(f, STATE_RECORD_VERDICT, step, verdict);
}

static void
expect_phase(struct fixture *f, uint64_t version, enum row_step step, enum row_phase course)
{
	struct row_active row = active(f);

	assert_int_equal(row.version, version);
	assert_int_equal(row.rollout.version, 2);
	assert_int_equal(row.rollout.step, step);
	assert_int_equal(row.rollout.phase, course);
}

/* Returns the `layers` of a decision by this version. */
static const char *
layers_of(struct fixture *f, uint64_t version)
{
	struct value row = row_of(f, STATE_TABLE_VERSION,
	    arena_printf(f->arena, "eu/%llu", (unsigned long long)version));

	return arena_printf(f->arena, "[{\"scope\":\"eu\",\"sha256\":\"" STR_FMT "\"}]",
	    STR_ARG(wire_str_or(row, "sha256", STR(""))));
}

/* Returns true if a decision on the object with this activation is applied. */
static bool
decision_applies(struct fixture *f, const char *key, uint64_t version, uint64_t activation)
{
	const struct state_result *r;

	f->now += 10 * NS_PER_S;
	r = apply(f, STATE_DECIDE,
	    json(f,
		"{\"rows\":[{\"kind\":\"target\","
		"\"key\":\"%s\",\"revision\":%llu,\"activation\":%llu,\"version\":"
		"%llu,\"tick\":%lld,\"desired\":%d,\"layers\":%s}]}",
		key, (unsigned long long)number_of(f, STATE_TABLE_TARGET, key, "revision"),
		(unsigned long long)activation, (unsigned long long)version, (long long)f->now,
		2 + (int)version, layers_of(f, version)));
	assert_int_equal(r->code, OK);
	return wire_u64_or(r->value, "applied", 0) == 1;
}

TEST(rollout_advances_through_steps)
{
	struct fixture *f = *state;

	begin_test_rollout(f, "{}");
	expect_phase(f, 1, ROW_STEP_REPLAY, ROW_IN_PROGRESS);
	assert_int_equal(leader_set_phase(f, "replay", PASSED), OK);
	expect_phase(f, 1, ROW_STEP_SHADOW, ROW_IN_PROGRESS);
	assert_int_equal(leader_set_phase(f, "shadow", PASSED), OK);
	expect_phase(f, 1, ROW_STEP_CANARY, ROW_IN_PROGRESS);
	/* Results for the previous step are rejected. */
	assert_int_equal(leader_set_phase(f, "shadow", FAILED), ERR_CONFLICT);
	assert_int_equal(leader_set_phase(f, "canary", PASSED), OK);
	expect_phase(f, 2, ROW_STEP_ALL, ROW_DONE);
	does(f, STATE_ROLLBACK_BUNDLE, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(active(f).version, 1);
}

TEST(zero_duration_steps_are_skipped)
{
	struct fixture *f = *state;

	begin_test_rollout(f, "{" NO_REPLAY "}");
	expect_phase(f, 1, ROW_STEP_SHADOW, ROW_IN_PROGRESS);
	restart_rollout(f, "{" NO_REPLAY ",\"shadow\":0}");
	expect_phase(f, 1, ROW_STEP_CANARY, ROW_IN_PROGRESS);
	restart_rollout(f, "{" NO_REPLAY ",\"shadow\":0,\"canary\":0}");
	expect_phase(f, 2, ROW_STEP_ALL, ROW_DONE);
}

TEST(candidate_controls_only_the_canary)
{
	struct fixture *f = *state;
	struct row_active row;

	put_target(f, WEB, 1, 9);
	put_target(f, API, 1, 9);
	begin_test_rollout(f, "{" NO_REPLAY ",\"canary_objects\":[\"shop/deployment/web\"]}");
	row = active(f);
	assert_false(decision_applies(f, WEB, 2, row.rollout.activation));
	assert_true(decision_applies(f, WEB, 1, row.activation));
	assert_int_equal(act(f, STATE_RESUME_ROLLOUT, ",\"next\":true,\"note\":\"n\"")->code, OK);
	assert_false(decision_applies(f, WEB, 1, row.activation));
	assert_true(decision_applies(f, WEB, 2, row.rollout.activation));
	assert_false(decision_applies(f, API, 2, row.rollout.activation));
	assert_true(decision_applies(f, API, 1, row.activation));
	/* A rollback aborts the rollout and keeps the active version. */
	does(f, STATE_ROLLBACK_BUNDLE, json(f, "{\"region\":\"eu\",\"note\":\"bad\"}"));
	expect_phase(f, 1, ROW_STEP_CANARY, ROW_STOPPED);
	assert_false(decision_applies(f, WEB, 2, row.rollout.activation));
	assert_true(decision_applies(f, WEB, 1, row.activation));
}

TEST(canary_can_be_selected_by_zone)
{
	struct fixture *f = *state;
	static const struct {
		const char *spec;
		bool has;
	} cases[] = {
		{ "{\"labels\":{\"zone\":\"a\",\"team\":\"x\"}}", true },
		{ "{\"actuator\":{\"labels\":{\"zone\":\"a\"}}}", true },
		{ "{\"labels\":{\"zone\":\"b\"}}", false },
		{ "{}", false },
	};
	struct row_rollout rollout;

	begin_test_rollout(f,
	    "{" NO_REPLAY ",\"shadow\":0,\"canary_objects\":[\"shop/deployment/api\"],"
	    "\"canary_labels\":{\"zone\":\"a\"}}");
	rollout = active(f).rollout;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct value row = json(f, "{\"spec\":%s}", cases[i].spec);

		assert_int_equal(state_rollout_controls(&rollout, STR(WEB), row), cases[i].has);
		assert_true(state_rollout_controls(&rollout, STR(API), row));
	}
}

TEST(failed_step_needs_note_to_advance)
{
	struct fixture *f = *state;
	struct row_rollout_step passed;

	begin_test_rollout(f, "{" NO_REPLAY "}");
	assert_int_equal(leader_set_phase(f, "shadow", FAILED), OK);
	expect_phase(f, 1, ROW_STEP_SHADOW, ROW_STOPPED);
	assert_non_null(strstr(act(f, STATE_RESUME_ROLLOUT, "")->text, "errors"));
	assert_false(active(f).rollout.aborted);
	assert_int_equal(act(f, STATE_RESUME_ROLLOUT, ",\"next\":true")->code, ERR_INVAL);
	assert_int_equal(act(f, STATE_RESUME_ROLLOUT, ",\"next\":true,\"note\":\"it is meant\"")
			     ->code,
	    OK);
	expect_phase(f, 1, ROW_STEP_CANARY, ROW_IN_PROGRESS);
	assert_int_equal(active(f).rollout.reason.len, 0);
	/* The completed step records the user and note. */
	assert_int_equal(active(f).rollout.completed_steps.len, 1);
	row_rollout_step_read(active(f).rollout.completed_steps.items[0], &passed);
	assert_int_equal(passed.step, ROW_STEP_SHADOW);
	assert_true(str_eq_c(passed.reason, "errors"));
	assert_true(str_eq_c(passed.note, "it is meant"));
}

TEST(abort_keeps_stop_reason)
{
	struct fixture *f = *state;

	begin_test_rollout(f, "{}");
	assert_int_equal(leader_set_phase(f, "replay", FAILED), OK);
	assert_int_equal(act(f, STATE_ABORT_ROLLOUT, ",\"note\":\"so it does\"")->code, OK);
	assert_true(active(f).rollout.aborted);
	assert_true(str_starts_with(active(f).rollout.reason, STR("errors; ")));
	assert_true(str_ends_with(active(f).rollout.reason, STR(" stopped it: so it does")));
	assert_int_equal(act(f, STATE_ABORT_ROLLOUT, "")->code, ERR_REFUSED);
}

TEST(pause_keeps_step)
{
	struct fixture *f = *state;

	begin_test_rollout(f, "{" NO_REPLAY "}");
	assert_int_equal(act(f, STATE_PAUSE_ROLLOUT, "")->code, OK);
	assert_int_equal(leader_set_phase(f, "shadow", PASSED), ERR_CONFLICT);
	expect_phase(f, 1, ROW_STEP_SHADOW, ROW_WAITING);
	assert_int_equal(act(f, STATE_PAUSE_ROLLOUT, "")->code, ERR_REFUSED);
	assert_int_equal(act(f, STATE_RESUME_ROLLOUT, "")->code, OK);
	expect_phase(f, 1, ROW_STEP_SHADOW, ROW_IN_PROGRESS);
}

TEST(comparison_is_saved_with_its_step)
{
	struct fixture *f = *state;
	struct value found;
	uint64_t revision;

	begin_test_rollout(f, "{" NO_REPLAY "}");
	revision = status_of(f).revision;
	found = json(f,
	    "{\"region\":\"eu\",\"activation\":%llu,\"step\":"
	    "\"shadow\",\"comparison\":{\"seconds\":10}}",
	    (unsigned long long)active(f).rollout.activation);
	does(f, STATE_RECORD_COMPARISON, found);
	assert_int_equal(active(f).rollout.comparison.seconds, 10);
	assert_int_equal(status_of(f).revision, revision);
	assert_int_equal(leader_set_phase(f, "shadow", PASSED), OK);
	assert_int_equal(active(f).rollout.comparison.seconds, 0);
	assert_int_equal(apply(f, STATE_RECORD_COMPARISON, found)->code, ERR_CONFLICT);
}

static void
push_by_rules(struct fixture *f, char c)
{
	does(f, STATE_PUSH_BUNDLE,
	    json(f,
		"{\"region\":\"eu\",\"sha256\":"
		"\"%s\",\"size\":1000,\"activate\":true,\"rules\":{}}",
		upload(f, c, 1000)));
}

TEST(push_with_rules_starts_rollout)
{
	struct fixture *f = *state;

	/* The first version is compared with having none. */
	push_by_rules(f, 'a');
	assert_int_equal(active(f).version, 0);
	assert_int_equal(act(f, STATE_PROMOTE_ROLLOUT, ",\"note\":\"n\"")->code, OK);
	push_by_rules(f, 'b');
	expect_phase(f, 1, ROW_STEP_REPLAY, ROW_IN_PROGRESS);
	assert_int_equal(apply(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu\",\"version\":2}"))
			     ->code,
	    ERR_REFUSED);
	/* Any activation ends the rollout. */
	push(f, "eu", 'c', true);
	assert_int_equal(active(f).version, 3);
	assert_false(active(f).rollout.known);
}

/* Brings version 2 to a canary step on WEB, which it shrinks from 9 to 4. */
static void
begin_canary(struct fixture *f)
{
	for (int i = 0; i < 2; i++)
		does(f, STATE_PUT_TARGET,
		    json(f,
			"{\"key\":\"%s\",\"spec\":"
			"{\"min\":1,\"max\":20,\"replicas\":9}}",
			i == 0 ? WEB : API));
	begin_test_rollout(f, "{" NO_REPLAY "}");
	assert_int_equal(record(f, STATE_RECORD_COMPARISON, "shadow",
			     "\"comparison\":{},\"canary\":[\"" WEB "\"]"),
	    OK);
	assert_int_equal(leader_set_phase(f, "shadow", PASSED), OK);
	assert_true(decision_applies(f, WEB, 2, active(f).rollout.activation));
	assert_false(decision_applies(f, API, 2, active(f).rollout.activation));
}

static uint64_t
restored_size(struct fixture *f, const char *key)
{
	return wire_u64_or(wire_get(row_of(f, STATE_TABLE_TARGET, key), "restore"), "replicas", 0);
}

static enum err
overrule(struct fixture *f, enum state_command_kind kind, int version)
{
	return apply(f, kind,
	    json(f, "{\"region\":\"eu\",\"version\":%d,\"note\":\"sale\"}", version))
	    ->code;
}

TEST(failed_canary_restores_only_its_targets)
{
	struct fixture *f = *state;

	begin_canary(f);
	assert_true(decision_applies(f, API, 1, active(f).activation));
	assert_int_equal(leader_set_phase(f, "canary", FAILED), OK);
	assert_int_equal(restored_size(f, WEB), 9);
	assert_int_equal(restored_size(f, API), 0);
	assert_int_equal(wire_u64_or(active(f).rollout.restored, WEB, 0), 9);
}

TEST(restore_respects_an_override)
{
	struct fixture *f = *state;

	begin_canary(f);
	does(f, STATE_OVERRIDE_TARGET, json(f, "{\"key\":\"" WEB "\",\"replicas\":2}"));
	assert_int_equal(leader_set_phase(f, "canary", FAILED), OK);
	assert_int_equal(restored_size(f, WEB), 0);
}

TEST(failed_watch_reactivates_the_baseline)
{
	struct fixture *f = *state;

	begin_canary(f);
	assert_int_equal(leader_set_phase(f, "canary", PASSED), OK);
	assert_true(decision_applies(f, API, 2, active(f).activation));
	for (int i = 0; i < STATE_VERSIONS_MAX + 2; i++)
		push(f, "eu", 'c', false);
	assert_int_equal(overrule(f, STATE_DELETE_BUNDLE, 1), ERR_REFUSED);
	assert_int_equal(leader_set_phase(f, "all", FAILED), OK);
	expect_phase(f, 1, ROW_STEP_ALL, ROW_STOPPED);
	assert_true(active(f).rollout.rolled_back);
	assert_int_equal(restored_size(f, WEB), 9);
	assert_int_equal(restored_size(f, API), 9);
	assert_int_equal(leader_set_phase(f, "all", FAILED), ERR_CONFLICT);
	assert_int_equal(overrule(f, STATE_PROMOTE_ROLLOUT, 2), ERR_REFUSED);
	/* An abort only acknowledges the rollback. */
	assert_false(active(f).rollout.aborted);
	assert_int_equal(act(f, STATE_ABORT_ROLLOUT, "")->code, OK);
	assert_true(active(f).rollout.aborted);
	expect_phase(f, 1, ROW_STEP_ALL, ROW_STOPPED);
}

TEST(passed_watch_ends)
{
	struct fixture *f = *state;

	begin_canary(f);
	assert_int_equal(overrule(f, STATE_PROMOTE_ROLLOUT, 2), OK);
	assert_int_equal(leader_set_phase(f, "all", PASSED), OK);
	expect_phase(f, 2, ROW_STEP_ALL, ROW_DONE);
	assert_int_equal(act(f, STATE_ABORT_ROLLOUT, "")->code, ERR_NOTFOUND);
}

TEST(approval_repeats_a_failed_step_and_skips_an_inconclusive_one)
{
	struct fixture *f = *state;

	begin_canary(f);
	assert_int_equal(leader_set_phase(f, "canary", FAILED), OK);
	assert_int_equal(overrule(f, STATE_APPROVE_ROLLOUT, 1), ERR_CONFLICT);
	assert_int_equal(overrule(f, STATE_APPROVE_ROLLOUT, 2), OK);
	expect_phase(f, 1, ROW_STEP_CANARY, ROW_IN_PROGRESS);
	assert_int_equal(leader_set_phase(f, "canary", INCONCLUSIVE), OK);
	assert_int_equal(overrule(f, STATE_APPROVE_ROLLOUT, 2), OK);
	expect_phase(f, 2, ROW_STEP_ALL, ROW_DONE);
}

TEST(large_evidence_does_not_block_a_rollback)
{
	struct fixture *f = *state;

	begin_test_rollout(f, "{}");
	for (int i = ROW_STEP_REPLAY; i <= ROW_STEP_ALL; i++) {
		const char *step = row_enum_name(ROW_ENUM_step, i);
		struct value args = json(f,
		    "{\"region\":\"eu\",\"activation\":%llu,"
		    "\"step\":\"%s\"}",
		    (unsigned long long)active(f).rollout.activation, step);

		does(f, STATE_RECORD_COMPARISON,
		    value_object_with(f->arena, args, value_string_c("comparison"),
			ROW_WRITE(f->arena, rollout_comparison,
			    .summary = value_string_c(arena_printf(f->arena, "%23000d", i)))));
		assert_int_equal(leader_set_phase(f, step, i == ROW_STEP_ALL ? FAILED : PASSED),
		    OK);
	}
	expect_phase(f, 1, ROW_STEP_ALL, ROW_STOPPED);
}

TEST(rollback_ends_the_open_period)
{
	struct fixture *f = *state;
	const char *key = "eu/shop/circuit/db";
	int64_t later = f->now + 3600 * NS_PER_S;

	does(f, STATE_PUT_CIRCUIT, json(f, "{\"key\":\"%s\",\"spec\":{}}", key));
	push(f, "eu", 'a', true);
	push(f, "eu", 'b', true);
	does(f, STATE_DECIDE,
	    json(f,
		"{\"rows\":[{\"kind\":\"circuit\",\"key\":\"%s\","
		"\"revision\":%llu,\"activation\":%llu,\"version\":2,\"tick\":%lld,"
		"\"circuit\":{\"state\":\"open\",\"open_until\":%lld},\"layers\":%s}]}",
		key, (unsigned long long)number_of(f, STATE_TABLE_CIRCUIT, key, "revision"),
		(unsigned long long)active(f).activation, (long long)f->now, (long long)later,
		layers_of(f, 2)));
	assert_int_equal(number_of(f, STATE_TABLE_CIRCUIT, key, "open_until"), later);
	does(f, STATE_ROLLBACK_BUNDLE, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(number_of(f, STATE_TABLE_CIRCUIT, key, "open_until"), active(f).time);
}

/* Several scopes */

#define ONLY_CANARY NO_REPLAY ",\"shadow\":0,\"canary_objects\":[\"shop/\"]"

static struct row_active
active_in(struct fixture *f, const char *scope)
{
	struct row_active row;

	row_active_read(row_of(f, STATE_TABLE_ACTIVE, scope), &row);
	return row;
}

static void
roll_out_first(struct fixture *f, const char *scope, const char *rules)
{
	push(f, scope, 'a', false);
	does(f, STATE_START_ROLLOUT,
	    json(f, "{\"region\":\"%s\",\"version\":1,\"rules\":{%s}}", scope, rules));
}

static size_t
count_layers(struct fixture *f)
{
	struct state_view *view = view_of(f);
	struct catalog catalog;

	assert_int_equal(state_catalog(view, GLOBAL_SCOPE, f->arena, &catalog, NULL), OK);
	state_view_close(view);
	return catalog.bundles.n;
}

TEST(first_bundle_is_no_layer_until_it_is_promoted)
{
	struct fixture *f = *state;
	struct value scope = json(f, "{\"region\":\"eu/shop\",\"note\":\"n\"}");
	struct state_backup backup;

	put_target(f, WEB, 1, 9);
	roll_out_first(f, "eu/shop", NO_REPLAY);
	must_restore(f, backup_of(f, &backup));
	assert_int_equal(count_layers(f), 0);
	assert_true(decision_applies(f, WEB, 0, 0));
	does(f, STATE_PROMOTE_ROLLOUT, scope);
	assert_int_equal(count_layers(f), 1);
	/* The watch returns to having no bundle, and keeps the rollout for its status. */
	does(f, STATE_ROLLBACK_BUNDLE, scope);
	assert_int_equal(count_layers(f), 0);
	assert_true(active_in(f, "eu/shop").rollout.rolled_back);
	assert_int_equal(apply(f, STATE_ROLLBACK_BUNDLE, scope)->code, ERR_NOTFOUND);
	does(f, STATE_DELETE_BUNDLE, json(f, "{\"region\":\"eu/shop\",\"version\":1}"));
	assert_false(active_in(f, "eu/shop").known);
}

TEST(outer_rollout_takes_the_canary_from_an_inner_one)
{
	struct fixture *f = *state;
	uint64_t inner;

	put_target(f, WEB, 1, 9);
	roll_out_first(f, "eu/shop", ONLY_CANARY);
	inner = active_in(f, "eu/shop").rollout.activation;
	roll_out_first(f, "*", "");
	assert_true(decision_applies(f, WEB, 1, inner)); /* A backtest pauses nothing. */
	does(f, STATE_RESUME_ROLLOUT, json(f, "{\"region\":\"*\",\"next\":true,\"note\":\"n\"}"));
	assert_false(decision_applies(f, WEB, 1, inner));
	assert_true(decision_applies(f, WEB, 0, 0));
	does(f, STATE_ABORT_ROLLOUT, json(f, "{\"region\":\"*\"}"));
	assert_true(decision_applies(f, WEB, 1, inner));
}
