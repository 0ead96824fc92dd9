/* Versions that go out in steps: which one decides for whom, and what may follow. */
#include "common.h"

#define WEB "eu/shop/deployment/web"
#define API "eu/shop/deployment/api"
#define NO_REPLAY "\"replay_s\":0"

static struct row_active
active(struct fixture *f)
{
	struct row_active row;

	row_active_read(row_of(f, STATE_TABLE_ACTIVE, "eu"), &row);
	return row;
}

static void
starts_again(struct fixture *f, const char *release)
{
	does(f, STATE_START_ROLLOUT,
	    json(f,
		"{\"region\":\"eu\",\"version\":2,"
		"\"release\":%s,\"note\":\"faster\"}",
		release));
}

/* Version 1 decides, and 2 is on its way, by these rules. */
static void
starts(struct fixture *f, const char *release)
{
	push(f, "eu", 'a', true);
	push(f, "eu", 'b', false);
	starts_again(f, release);
}

static const struct state_result *
turns(struct fixture *f, const char *more)
{
	return apply(f, STATE_TURN_ROLLOUT,
	    json(f, "{\"region\":\"eu\",%s}", more));
}

/* The leader says so, of what is on its way at this step. */
static enum err
leader_turns(struct fixture *f, const char *step, const char *more)
{
	return turns(f,
	    arena_printf(f->arena,
		"\"activation\":%llu,"
		"\"step\":\"%s\",%s",
		(unsigned long long)active(f).rollout.activation, step, more))
	    ->code;
}

static void
stands(struct fixture *f, uint64_t version, enum row_step step,
    enum row_course course)
{
	struct row_active row = active(f);

	assert_int_equal(row.version, version);
	assert_int_equal(row.rollout.version, 2);
	assert_int_equal(row.rollout.step, step);
	assert_int_equal(row.rollout.course, course);
}

/* Does apply take a decision about the object from who decides by this activation? */
static bool
takes(struct fixture *f, const char *key, uint64_t version, uint64_t activation)
{
	const struct state_result *r;

	f->now += 10 * NS_PER_S;
	r = apply(f, STATE_DECIDE,
	    json(f,
		"{\"rows\":[{\"kind\":\"target\","
		"\"key\":\"%s\",\"revision\":%llu,\"activation\":%llu,\"version\":"
		"%llu,\"tick\":%lld,\"desired\":%d}]}",
		key,
		(unsigned long long)number_of(f, STATE_TABLE_TARGET, key,
		    "revision"),
		(unsigned long long)activation, (unsigned long long)version,
		(long long)f->now, 2 + (int)version));
	assert_int_equal(r->code, OK);
	return wire_u64_or(r->value, "applied", 0) == 1;
}

static void
a_version_goes_from_step_to_step(void **state)
{
	struct fixture *f = *state;

	starts(f, "{}");
	stands(f, 1, ROW_STEP_REPLAY, ROW_GOING);
	assert_int_equal(leader_turns(f, "replay",
			     "\"to\":\"going\","
			     "\"next\":true"),
	    OK);
	stands(f, 1, ROW_STEP_SHADOW, ROW_GOING);
	assert_int_equal(leader_turns(f, "shadow",
			     "\"to\":\"going\","
			     "\"next\":true"),
	    OK);
	stands(f, 1, ROW_STEP_CANARY, ROW_GOING);
	/* What the leader found in the step before comes too late. */
	assert_int_equal(leader_turns(f, "shadow",
			     "\"to\":\"stopped\","
			     "\"text\":\"t\""),
	    ERR_CONFLICT);
	assert_int_equal(leader_turns(f, "canary",
			     "\"to\":\"going\","
			     "\"next\":true"),
	    OK);
	stands(f, 2, ROW_STEP_ALL, ROW_DONE);
	assert_int_equal(turns(f, "\"to\":\"stopped\"")->code, ERR_NOTFOUND);
	does(f, STATE_ROLLBACK, json(f, "{\"region\":\"eu\"}"));
	assert_int_equal(active(f).version, 1);
}

static void
steps_without_time_are_left_out(void **state)
{
	struct fixture *f = *state;

	starts(f, "{" NO_REPLAY "}");
	stands(f, 1, ROW_STEP_SHADOW, ROW_GOING);
	starts_again(f, "{" NO_REPLAY ",\"shadow_s\":0}");
	stands(f, 1, ROW_STEP_CANARY, ROW_GOING);
	starts_again(f, "{" NO_REPLAY ",\"shadow_s\":0,\"canary_s\":0}");
	stands(f, 2, ROW_STEP_ALL, ROW_DONE);
}

static void
who_is_in_the_canary_obeys_the_new_version_and_no_other_does(void **state)
{
	struct fixture *f = *state;
	struct row_active row;

	put_target(f, WEB, 1, 9);
	put_target(f, API, 1, 9);
	starts(f, "{" NO_REPLAY ",\"canary\":[\"shop/deployment/web\"]}");
	row = active(f);
	assert_false(takes(f, WEB, 2, row.rollout.activation));
	assert_true(takes(f, WEB, 1, row.activation));
	assert_int_equal(turns(f,
			     "\"to\":\"going\",\"next\":true,"
			     "\"note\":\"n\"")
			     ->code,
	    OK);
	assert_false(takes(f, WEB, 1, row.activation));
	assert_true(takes(f, WEB, 2, row.rollout.activation));
	assert_false(takes(f, API, 2, row.rollout.activation));
	assert_true(takes(f, API, 1, row.activation));
	/* A rollback takes the new one back, and leaves what decided before. */
	does(f, STATE_ROLLBACK,
	    json(f, "{\"region\":\"eu\",\"note\":\"bad\"}"));
	stands(f, 1, ROW_STEP_CANARY, ROW_STOPPED);
	assert_false(takes(f, WEB, 2, row.rollout.activation));
	assert_true(takes(f, WEB, 1, row.activation));
}

static void
a_share_is_always_the_same_and_never_nobody(void **state)
{
	struct row_rollout rollout = { .known = true,
		.step = ROW_STEP_CANARY,
		.release = { .canary_percent = 10 } };
	struct str first = STR("");
	unsigned n = 0;
	char key[64];

	UNUSED(state);
	for (int i = 0; i < 1000; i++) {
		snprintf(key, sizeof(key), "eu/shop/deployment/t%d", i);
		n += state_rollout_has(&rollout, str_from_c(key), VALUE_UNDEF);
	}
	assert_in_range(n, 70, 130);
	first = STR(WEB);
	rollout.release.canary_percent = 0;
	assert_false(state_rollout_has(&rollout, first, VALUE_UNDEF));
	rollout.compared.first = state_rollout_place(first) + 1;
	assert_true(state_rollout_has(&rollout, first, VALUE_UNDEF));
}

static void
a_zone_can_be_the_canary(void **state)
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

	starts(f,
	    "{" NO_REPLAY
	    ",\"shadow_s\":0,\"canary\":[\"shop/deployment/api\"],"
	    "\"canary_labels\":{\"zone\":\"a\"}}");
	rollout = active(f).rollout;
	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		struct value row = json(f, "{\"spec\":%s}", cases[i].spec);

		assert_int_equal(state_rollout_has(&rollout, STR(WEB), row),
		    cases[i].has);
		assert_true(state_rollout_has(&rollout, STR(API), row));
	}
}

static void
a_step_that_failed_is_followed_by_none_unless_somebody_says_why(void **state)
{
	struct fixture *f = *state;
	struct row_rollout_step passed;

	starts(f, "{" NO_REPLAY "}");
	assert_int_equal(leader_turns(f, "shadow",
			     "\"to\":\"stopped\","
			     "\"text\":\"it halves all\""),
	    OK);
	stands(f, 1, ROW_STEP_SHADOW, ROW_STOPPED);
	assert_non_null(strstr(turns(f, "\"to\":\"going\"")->text,
	    "it halves all"));
	assert_false(active(f).rollout.taken_back);
	assert_int_equal(turns(f, "\"to\":\"going\",\"next\":true")->code,
	    ERR_INVAL);
	assert_int_equal(turns(f,
			     "\"to\":\"going\",\"next\":true,"
			     "\"note\":\"it is meant\"")
			     ->code,
	    OK);
	stands(f, 1, ROW_STEP_CANARY, ROW_GOING);
	assert_int_equal(active(f).rollout.reason.len, 0);
	/* Who reads of it later sees that. */
	assert_int_equal(active(f).rollout.passed.len, 1);
	row_rollout_step_read(active(f).rollout.passed.items[0], &passed);
	assert_int_equal(passed.step, ROW_STEP_SHADOW);
	assert_true(str_eq_c(passed.reason, "it halves all"));
	assert_true(str_eq_c(passed.note, "it is meant"));
}

static void
who_takes_a_stopped_one_back_leaves_why_it_stopped(void **state)
{
	struct fixture *f = *state;

	starts(f, "{}");
	assert_int_equal(leader_turns(f, "replay",
			     "\"to\":\"stopped\",\"text\":\"it halves all\""),
	    OK);
	assert_int_equal(turns(f, "\"to\":\"stopped\",\"note\":\"so it does\"")
			     ->code,
	    OK);
	assert_true(active(f).rollout.taken_back);
	assert_true(str_starts_with(active(f).rollout.reason,
	    STR("it halves all; ")));
	assert_true(str_ends_with(active(f).rollout.reason,
	    STR(" stopped it: so it does")));
	assert_int_equal(turns(f, "\"to\":\"stopped\"")->code, ERR_REFUSED);
}

static void
a_pause_keeps_the_step(void **state)
{
	struct fixture *f = *state;

	starts(f, "{" NO_REPLAY "}");
	assert_int_equal(turns(f, "\"to\":\"waiting\"")->code, OK);
	assert_int_equal(leader_turns(f, "shadow",
			     "\"to\":\"going\","
			     "\"next\":true"),
	    ERR_CONFLICT);
	stands(f, 1, ROW_STEP_SHADOW, ROW_WAITING);
	assert_int_equal(turns(f, "\"to\":\"waiting\"")->code, ERR_REFUSED);
	assert_int_equal(turns(f, "\"to\":\"going\"")->code, OK);
	stands(f, 1, ROW_STEP_SHADOW, ROW_GOING);
}

static void
what_was_found_is_kept_with_the_step_that_found_it(void **state)
{
	struct fixture *f = *state;
	struct value found;
	uint64_t revision;

	starts(f, "{" NO_REPLAY "}");
	revision = status_of(f).revision;
	found = json(f,
	    "{\"region\":\"eu\",\"activation\":%llu,\"step\":"
	    "\"shadow\",\"compared\":{\"seconds\":10,\"first\":7}}",
	    (unsigned long long)active(f).rollout.activation);
	does(f, STATE_NOTE_ROLLOUT, found);
	assert_int_equal(active(f).rollout.compared.seconds, 10);
	assert_int_equal(status_of(f).revision, revision);
	assert_int_equal(leader_turns(f, "shadow",
			     "\"to\":\"going\","
			     "\"next\":true"),
	    OK);
	assert_int_equal(active(f).rollout.compared.seconds, 0);
	assert_int_equal(active(f).rollout.compared.first, 7);
	assert_int_equal(apply(f, STATE_NOTE_ROLLOUT, found)->code,
	    ERR_CONFLICT);
}

static void
push_by_rules(struct fixture *f, char c)
{
	does(f, STATE_PUT_BUNDLE,
	    json(f,
		"{\"region\":\"eu\",\"sha256\":"
		"\"%s\",\"size\":1000,\"activate\":true,\"release\":{}}",
		upload(f, c, 1000)));
}

static void
a_push_by_rules_begins_with_the_first_step(void **state)
{
	struct fixture *f = *state;

	/* There is nothing yet that it could be compared with. */
	push_by_rules(f, 'a');
	assert_int_equal(active(f).version, 1);
	push_by_rules(f, 'b');
	stands(f, 1, ROW_STEP_REPLAY, ROW_GOING);
	assert_int_equal(apply(f, STATE_DELETE_BUNDLE,
			     json(f, "{\"region\":\"eu\",\"version\":2}"))
			     ->code,
	    ERR_REFUSED);
	/* Whatever is activated ends it. */
	push(f, "eu", 'c', true);
	assert_int_equal(active(f).version, 3);
	assert_false(active(f).rollout.known);
}

int
main(void)
{
#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
	const struct CMUnitTest tests[] = {
		T(a_version_goes_from_step_to_step),
		T(steps_without_time_are_left_out),
		T(who_is_in_the_canary_obeys_the_new_version_and_no_other_does),
		T(a_share_is_always_the_same_and_never_nobody),
		T(a_zone_can_be_the_canary),
		T(a_step_that_failed_is_followed_by_none_unless_somebody_says_why),
		T(who_takes_a_stopped_one_back_leaves_why_it_stopped),
		T(a_pause_keeps_the_step),
		T(what_was_found_is_kept_with_the_step_that_found_it),
		T(a_push_by_rules_begins_with_the_first_step),
	};
#undef T

	return cmocka_run_group_tests(tests, NULL, NULL);
}
