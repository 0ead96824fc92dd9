/* What people see of how all stands: by what ticks came to, by rows, and by what they
 * may see. */
#include "unit/controller/fixture.h"

#include "controller/evaluator/status_cache.h"
#include "controller/dashboard/internal.h"

#define WEB "eu/shop/deployment/web"
#define PAY "eu/shop/circuit/pay"
#define FAR "us/mail/deployment/far"

/* -- in place of the cluster, and of what explains -------------------------------------- */

static int64_t contact_ms; /* of member 2 */

static void
get_status(struct cluster_status *ret)
{
	*ret = (struct cluster_status){ .id = 1, .leader_id = m.leader,
		.n_members = 2, .members = { { .id = 1 },
		{ .id = 2, .connected = true, .contact_ms = contact_ms } } };
}

/* -- a member whose ticks saw something ------------------------------------------------- */

static int64_t tick_s; /* the newest */

static void
tick_target(const char *key, uint32_t desired, const char *guard, bool stuck)
{
	const char *const trace[] = { "raw 6", arena_printf(m.f->arena,
		"%s %u (41 %% of the agents report)", guard, desired), "final" };
	const struct seen_object *object = seen_find(m.seen,
	    str_from_c(key));
	const struct pipeline_result result = { .proposed = 6,
		.desired = desired, .guard = guard, .stuck = stuck,
		.before = object == NULL ? 0 : vec_last(&object->steps).desired,
		.evidence.warm = true, .trace = trace, .n_trace = 3,
		.failure = guard[0] == '?' ? PIPELINE_ERROR : PIPELINE_GOOD,
		.text = "division by zero",
		.input = json(m.f, "{\"metrics\":{\"queue\":5}}") };

	seen_target(m.seen, str_from_c(key), tick_s, &result,
	    &(struct pipeline_observed){ .known = true, .replicas = 2 });
}

static void
tick_circuit(const char *key, enum row_state state)
{
	const struct signal_sums sums = { .requests = 100, .errors = 31 };

	seen_circuit(m.seen, str_from_c(key), tick_s,
	    &(struct pipeline_result){ .state = state }, &sums);
}

static int
open_all(void **state)
{
	int rv = member_open_with_commands(state);

	/* Marks are of the last hours, by the clock of now. */
	m.f->now = clock_wall_ns() - 60 * NS_PER_S;
	m.get_status = get_status;
	contact_ms = 10;
	tick_s = clock_wall_ns() / NS_PER_S - 30;
	does(m.f, STATE_PUT_TARGET, json(m.f, "{\"key\":\"" WEB
	    "\",\"spec\":{\"min\":2,\"max\":9}}"));
	does(m.f, STATE_PUT_TARGET, json(m.f, "{\"key\":\"" FAR
	    "\",\"spec\":{\"min\":1}}"));
	does(m.f, STATE_PUT_CIRCUIT, json(m.f, "{\"key\":\"" PAY
	    "\",\"spec\":{\"service\":\"pay\"}}"));
	tick_target(WEB, 4, "", false);
	tick_target(FAR, 1, "", false);
	tick_circuit(PAY, ROW_CLOSED);
	tick_s += 10;
	return rv;
}

static int
close_all(void **state)
{
	response_cache_clear(m.dashboard);
	return member_close(state);
}

/* Asks; the answers before are too old to be given again. */
static struct value
ask(const char *cmd, const char *args)
{
	response_cache_clear(m.dashboard);
	asks(arena_printf(m.f->arena, "{\"cmd\":\"%s\",\"args\":%s}", cmd,
	    args), STR(""));
	return m.answer.result;
}

/* What stands at a path of names and, for arrays, numbers: "needs/0/word". */
static struct value
at(struct value v, const char *path)
{
	char *copy = arena_strdup(m.f->arena, path), *rest = NULL;

	for (char *part = strtok_r(copy, "/", &rest); part != NULL;
	    part = strtok_r(NULL, "/", &rest))
		v = value_get(v, v.tag == VALUE_ARRAY ? value_int(atoi(part)) :
		    value_string_c(part));
	return v;
}

static void
is(struct value v, const char *path, const char *expected)
{
	struct buf text = { 0 };

	v = at(v, path);
	if (value_defined(v))
		value_to_json(v, JSON_COMPACT, &text);
	if (strcmp(buf_cstr(&text), expected) != 0)
		fail_msg("%s is %s, not %s", path, buf_cstr(&text), expected);
	buf_fini(&text);
}

static void
says(struct value v, const char *path, const char *part)
{
	struct str text = value_str(at(v, path));

	if (str_find(text, str_from_c(part), 0) < 0)
		fail_msg("%s: \"" STR_FMT "\" does not say \"%s\"", path,
		    STR_ARG(text), part);
}

/* -- now ---------------------------------------------------------------------------------- */

static void
where_all_is_well_nothing_needs_a_look(void **state)
{
	struct value now = ask("board now", "{}");

	UNUSED(state);
	answered(OK, NULL);
	is(now, "needs", "[]");
	is(now, "leader", "1");
	assert_int_equal(at(now, "well_since").i, tick_s - 10);
	is(now, "groups", "[{\"circuits\":1,\"name\":\"eu/shop\",\"needs\":0,"
	    "\"targets\":1},{\"circuits\":0,\"name\":\"us/mail\",\"needs\":0,"
	    "\"targets\":1}]");
}

static void
the_worst_is_told_first_with_what_to_do(void **state)
{
	struct value now;

	UNUSED(state);
	tick_target(WEB, 4, "", true);
	tick_target(FAR, 1, "freshness", false);
	tick_circuit(PAY, ROW_OPEN);
	contact_ms = 90000;
	now = ask("board now", "{}");
	assert_int_equal(at(now, "needs").len, 4);
	is(now, "needs/0/word", "\"open\"");
	says(now, "needs/0/title", "Calls to pay are cut off in eu");
	says(now, "needs/0/cmd", "regent explain circuit " PAY);
	assert_int_equal(at(now, "needs/0/since").i, tick_s);
	is(now, "needs/1/word", "\"stuck\"");
	says(now, "needs/1/title", "web has 2 of 4 replicas");
	is(now, "needs/2/word", "\"missing\"");
	says(now, "needs/2/title", "Controller 2 is silent");
	is(now, "needs/3/word", "\"no metrics\"");
	is(now, "needs/3/level", "1");
	says(now, "needs/3/title", "Too little is known of far");
	is(now, "needs/3/text", "\"41 % of the agents report\"");
	is(now, "well_since", "");
}

static void
a_policy_without_a_number_says_why(void **state)
{
	struct value now;

	UNUSED(state);
	tick_target(WEB, 4, "?", false);
	now = ask("board now", "{}");
	is(now, "needs/0/word", "\"no result\"");
	is(now, "needs/0/text", "\"division by zero\"");
}

static void
an_unusual_target_can_wait(void **state)
{
	struct value now;

	UNUSED(state);
	seen_target(m.seen, STR(WEB), tick_s,
	    &(struct pipeline_result){ .desired = 40,
		.unusual = "about 4 to 6 at this hour of the last 7 days" },
	    &(struct pipeline_observed){ .known = false });
	now = ask("board now", "{}");
	is(now, "needs/0/word", "\"anomaly\"");
	is(now, "needs/0/level", "1");
	says(now, "needs/0/title",
	    "web is to have 40 replicas, which is unusual");
	is(now, "needs/0/text",
	    "\"It had about 4 to 6 at this hour of the last 7 days.\"");
	assert_int_equal(at(now, "well_since").i, tick_s - 10);
}

static void
what_operators_hold_is_on_purpose(void **state)
{
	struct value now;

	UNUSED(state);
	does(m.f, STATE_PIN_TARGET, json(m.f, "{\"key\":\"" WEB "\","
	    "\"replicas\":7,\"for_ns\":60000000000,\"note\":\"a sale\"}"));
	does(m.f, STATE_PIN_TARGET, json(m.f, "{\"key\":\"" FAR "\"}"));
	does(m.f, STATE_FORCE_CIRCUIT, json(m.f, "{\"key\":\"" PAY "\","
	    "\"state\":\"open\",\"note\":\"drill\"}"));
	now = ask("board now", "{}");
	assert_int_equal(at(now, "needs").len, 3);
	is(now, "needs/0/level", "2");
	says(now, "needs/0/title", "pay is forced open");
	says(now, "needs/0/cmd", "regent circuit release " PAY);
	is(now, "needs/0/until", "");
	says(now, "needs/1/title", "web is set to 7");
	says(now, "needs/1/text", "By 1000@1: a sale");
	assert_int_equal(at(now, "needs/1/until").i -
	    at(now, "needs/1/since").i, 60);
	says(now, "needs/2/title", "far is paused at 1");
	is(now, "groups/0/needs", "2");
}

static void
what_people_did_is_marked(void **state)
{
	struct value now;

	UNUSED(state);
	does(m.f, STATE_PIN_TARGET, json(m.f, "{\"key\":\"" WEB "\","
	    "\"replicas\":7,\"note\":\"a sale\"}"));
	does(m.f, STATE_GRANT, json(m.f, "{\"who\":\"ann\",\"region\":\"eu\","
	    "\"role\":\"viewer\"}")); /* nothing that changes a target */
	does(m.f, STATE_FORCE_CIRCUIT, json(m.f, "{\"key\":\"" PAY "\","
	    "\"state\":\"closed\"}"));
	now = ask("board now", "{}");
	assert_int_equal(at(now, "marks").len, 5);
	is(now, "marks/0/short", "\"pay forced closed\"");
	is(now, "marks/1/short", "\"web held at 7\"");
	is(now, "marks/1/text", "\"a sale\"");
	is(now, "marks/1/by", "\"1000@1\"");
	is(now, "marks/1/region", "\"eu\"");
	is(now, "marks/4/short", "\"web put\"");
}

/* More than there is room for are counted, and not read one by one. */
static void
many_needs_are_counted(void **state)
{
	struct value now;

	UNUSED(state);
	for (int i = 0; i < DASHBOARD_ALERTS_MAX + 20; i++)
		tick_target(arena_printf(m.f->arena, "eu/n/deployment/d%d", i),
		    3, "", true);
	now = ask("board now", "{}");
	assert_int_equal(at(now, "needs").len, DASHBOARD_ALERTS_MAX);
	is(now, "more", "20");
}

static void
a_member_without_a_leader_says_that(void **state)
{
	struct value now;

	UNUSED(state);
	m.leads = false;
	m.leader = 0;
	seen_clear(m.seen);
	now = ask("board alone", "{}");
	answered(OK, NULL);
	says(now, "needs/0/title", "No controller leads");
	is(now, "groups", "[]");
}

/* -- who sees what --------------------------------------------------------------------------- */

static void
a_person_sees_the_own_regions(void **state)
{
	struct value v;

	UNUSED(state);
	tick_target(WEB, 4, "", true);
	tick_target(FAR, 4, "", true);
	does(m.f, STATE_PIN_TARGET, json(m.f, "{\"key\":\"" WEB "\"}"));
	m.rbac_enforced = true;
	IGNORE_RESULT(ask("board now", "{}").len);
	answered(ERR_DENIED, "has none");
	assert_int_equal(m.n_log, 0); /* who only looks is not in the audit */
	does(m.f, STATE_GRANT, json(m.f, "{\"who\":\"1000@1\","
	    "\"region\":\"us\",\"role\":\"viewer\"}"));
	v = ask("board now", "{}");
	answered(OK, NULL);
	assert_int_equal(at(v, "needs").len, 1);
	is(v, "needs/0/key", "\"" FAR "\"");
	assert_int_equal(at(v, "groups").len, 1);
	assert_int_equal(at(v, "marks").len, 1);
	v = ask("board objects", "{}");
	assert_int_equal(at(v, "objects").len, 1);
	IGNORE_RESULT(ask("board history", "{\"key\":\"" WEB "\"}").len);
	answered(ERR_DENIED, "region eu");
	IGNORE_RESULT(ask("board history", "{\"key\":\"" FAR "\"}").len);
	answered(OK, NULL);
}

/* Sixteen who ask for the same get the same, made once; another one's roles do not
 * count for them. */
static void
an_answer_is_given_again_to_who_may_see_as_much(void **state)
{
	static const char now[] = "{\"cmd\":\"board now\"}";

	UNUSED(state);
	is(ask("board now", "{}"), "needs", "[]");
	tick_target(WEB, 4, "", true);
	asks(now, STR(""));
	is(m.answer.result, "needs", "[]");
	m.rbac_enforced = true;
	does(m.f, STATE_GRANT, json(m.f, "{\"who\":\"1000@1\","
	    "\"region\":\"eu\",\"role\":\"viewer\"}"));
	asks(now, STR(""));
	is(m.answer.result, "needs/0/word", "\"stuck\"");
	assert_int_equal(at(m.answer.result, "groups").len, 1);
	does(m.f, STATE_GRANT, json(m.f, "{\"who\":\"1000@1\","
	    "\"region\":\"us\",\"role\":\"viewer\"}"));
	asks(now, STR("")); /* now there is more to see */
	assert_int_equal(at(m.answer.result, "groups").len, 2);
}

/* -- objects ------------------------------------------------------------------------------------ */

static void
an_object_comes_with_its_last_hours(void **state)
{
	struct value v;

	UNUSED(state);
	tick_target(WEB, 6, "rates", false);
	v = ask("board objects", "{\"group\":\"eu/shop\"}");
	assert_int_equal(at(v, "objects").len, 2);
	is(v, "next", "");
	is(v, "objects/0/key", "\"" PAY "\"");
	is(v, "objects/0/state", "\"closed\"");
	assert_int_equal(at(v, "objects/0/signals/error_rate").len,
	    DASHBOARD_SPARKLINE_POINTS);
	is(v, "objects/1/desired", "6");
	is(v, "objects/1/observed", "2");
	is(v, "objects/1/guard", "\"rates\"");
	assert_int_equal(at(v, "objects/1/decided/0").i, tick_s);
	is(v, "objects/1/decided/1", "4");
	is(v, "objects/1/decided/2", "6");
	assert_int_equal(at(v, "objects/1/steps").len, 2);
	assert_int_equal(at(v, "objects/1/steps/1/0").i + at(v, "from").i,
	    tick_s);
}

static void
objects_come_in_pages(void **state)
{
	struct value v = ask("board objects", "{\"limit\":2}");
	const char *next;

	UNUSED(state);
	assert_int_equal(at(v, "objects").len, 2);
	next = arena_printf(m.f->arena, "{\"after\":\"" STR_FMT "\"}",
	    STR_ARG(value_str(at(v, "next"))));
	v = ask("board objects", next);
	assert_int_equal(at(v, "objects").len, 1);
	is(v, "objects/0/key", "\"" FAR "\"");
	v = ask("board objects", "{\"filter\":\"TARGET us\",\"limit\":0}");
	assert_int_equal(at(v, "objects").len, 1);
}

static void
a_history_has_as_many_points_as_are_asked_for(void **state)
{
	struct value v;

	UNUSED(state);
	v = ask("board history", "{\"key\":\"" WEB "\",\"points\":7}");
	assert_int_equal(at(v, "signals/queue").len, 7);
	is(v, "signals/queue/6", "5");
	is(v, "signals/queue/0", "null");
	is(v, "limits", "{\"max\":9,\"min\":2}");
	assert_int_equal(at(v, "known").i, tick_s - 10);
	v = ask("board history", "{\"key\":\"" FAR "\"}");
	is(v, "limits", "{\"min\":1}");
	IGNORE_RESULT(ask("board history", "{\"key\":\"" WEB "\",\"begin\":9,"
	    "\"end\":8}").len);
	answered(ERR_INVAL, "ends before");
	IGNORE_RESULT(ask("board history", "{\"key\":\"eu/a/b/c\"}").len);
	answered(ERR_NOTFOUND, "there is no target or circuit eu/a/b/c");
	IGNORE_RESULT(ask("board history", "{}").len);
	answered(ERR_INVAL, "key");
}

/* Another member led until now: what it decided is in the state. */
static void
what_was_before_is_told_by_decisions(void **state)
{
	int64_t then_s = tick_s - 600;
	struct value v;

	UNUSED(state);
	push(m.f, "eu", 'a', true);
	does(m.f, STATE_DECIDE, json(m.f, "{\"rows\":[{\"kind\":\"target\","
	    "\"key\":\"" WEB "\",\"revision\":1,\"activation\":%llu,"
	    "\"version\":1,\"tick\":%lld,\"proposed\":9,\"desired\":8,"
	    "\"reason\":\"busy\",\"trace\":[\"raw 9\",\"rates 8 (so many)\","
	    "\"final 8\"],\"status\":{\"observed\":3}}]}",
	    (unsigned long long)m.f->results->revision,
	    (long long)then_s * NS_PER_S));
	v = ask("board history", "{\"key\":\"" WEB "\"}");
	assert_int_equal(at(v, "steps").len, 2);
	assert_int_equal(at(v, "steps/0/0").i + at(v, "from").i, then_s);
	is(v, "steps/0/1", "9");
	is(v, "steps/0/2", "8");
	is(v, "steps/0/3", "3");
	is(v, "steps/0/4", "\"rates\"");
	is(v, "steps/1/2", "4");
	v = ask("board objects", "{\"filter\":\"web\"}");
	is(v, "objects/0/decided/1", "8");
	is(v, "objects/0/reason", "\"busy\"");
}

/* As many as there may be in a fleet of some size, all of them as long as keys are. */
static void
ten_thousand_targets_have_short_answers(void **state)
{
	struct buf text = { 0 };

	UNUSED(state);
	for (int i = 0; i < 10000; i++) {
		const char *key = arena_printf(m.f->arena, "eu-central-%d/team-"
		    "%02d/deployment/some-service-%05d", i % 3, i % 40, i);

		for (uint32_t k = 0; k < (i < 200 ? 60 : 1); k++) {
			tick_target(key, k % 7, "stabilization", i % 50 == 0);
			tick_s -= i < 200 ? 100 : 0;
		}
		tick_s += i < 200 ? 6000 : 0;
	}
	value_to_json(ask("board now", "{}"), JSON_COMPACT, &text);
	assert_in_range(text.len, 10000, 40000);
	buf_clear(&text);
	value_to_json(ask("board objects", "{}"), JSON_COMPACT, &text);
	assert_in_range(text.len, 10000, 150000);
	buf_fini(&text);
}

/* -- what any member knows ------------------------------------------------------------------------ */

static void
bundles_are_told_by_region(void **state)
{
	struct value v;

	UNUSED(state);
	push(m.f, "eu", 'a', true);
	push(m.f, "eu", 'b', true);
	push(m.f, "us", 'c', true);
	v = ask("board bundles", "{}");
	is(v, "eu/active", "2");
	is(v, "eu/versions/0/note", "\"b\"");
	is(v, "eu/versions/1/version", "1");
	is(v, "us/versions/0/note", "\"c\"");
	does(m.f, STATE_START_ROLLOUT,
	    json(m.f, "{\"region\":\"eu\",\"version\":1}"));
	is(ask("board bundles", "{}"), "eu/rollout/step", "\"replay\"");
	v = ask("board now", "{}");
	is(v, "marks/0/short", "\"us new bundle\"");
	is(v, "needs", "[]");
	does(m.f, STATE_TURN_ROLLOUT,
	    json(m.f,
		"{\"region\":\"eu\",\"to\":\"stopped\",\"text\":\"it halves all\"}"));
	v = ask("board now", "{}");
	says(v, "needs/0/title", "Version 1 of eu stopped on its way");
	says(v, "needs/0/text", "At replay: it halves all");
	does(m.f, STATE_TURN_ROLLOUT,
	    json(m.f, "{\"region\":\"eu\",\"to\":\"stopped\"}"));
	is(ask("board now", "{}"), "needs", "[]");
	m.rbac_enforced = true;
	does(m.f, STATE_GRANT, json(m.f, "{\"who\":\"1000@1\","
	    "\"region\":\"us\",\"role\":\"viewer\"}"));
	v = ask("board bundles", "{}");
	assert_int_equal(v.len, 1);
}

static void
a_bundle_that_cannot_be_read_is_told(void **state)
{
	UNUSED(state);
	push(m.f, "eu", 'a', true);
	IGNORE_RESULT(ask("board files", "{\"region\":\"eu\",\"version\":1}").len);
	work();
	assert_int_equal(m.answer.n, 1);
	assert_int_not_equal(m.answer.code, OK);
	IGNORE_RESULT(ask("board files", "{\"region\":\"eu\",\"version\":9}").len);
	answered(ERR_NOTFOUND, "eu/9");
}

static void
agents_are_counted_by_version_and_region(void **state)
{
	struct value v;

	UNUSED(state);
	for (int i = 0; i < 3; i++)
		does(m.f, STATE_REGISTER_AGENT, json(m.f, "{\"agent\":\"a%d\","
		    "\"region\":\"%s\",\"program\":\"regent-agent 1\"}", i,
		    i == 2 ? "us" : "eu"));
	IGNORE_RESULT(ask("board agents", "{}").len);
	work();
	answered(OK, NULL);
	v = m.answer.result;
	is(v, "count", "3");
	is(v, "by", "[[\"regent-agent 1\",\"eu\",2],"
	    "[\"regent-agent 1\",\"us\",1]]");
	is(v, "odd/0", "{\"agent\":\"a0\",\"region\":\"eu\","
	    "\"why\":\"silent\"}");
}

int
main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, open_all, close_all)
	const struct CMUnitTest tests[] = {
		TEST(where_all_is_well_nothing_needs_a_look),
		TEST(the_worst_is_told_first_with_what_to_do),
		TEST(a_policy_without_a_number_says_why),
		TEST(an_unusual_target_can_wait),
		TEST(what_operators_hold_is_on_purpose),
		TEST(what_people_did_is_marked),
		TEST(many_needs_are_counted),
		TEST(a_member_without_a_leader_says_that),
		TEST(a_person_sees_the_own_regions),
		TEST(an_answer_is_given_again_to_who_may_see_as_much),
		TEST(an_object_comes_with_its_last_hours),
		TEST(objects_come_in_pages),
		TEST(a_history_has_as_many_points_as_are_asked_for),
		TEST(what_was_before_is_told_by_decisions),
		TEST(ten_thousand_targets_have_short_answers),
		TEST(bundles_are_told_by_region),
		TEST(a_bundle_that_cannot_be_read_is_told),
		TEST(agents_are_counted_by_version_and_region),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
