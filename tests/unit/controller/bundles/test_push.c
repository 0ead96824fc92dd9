/* A push: vetted, in pieces through the log, and last a version. */
#include "unit/controller/bundle_helpers.h"

#define PUSH "{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\",\"note\":\"n\"}," \
	"\"client\":\"c\",\"seq\":3}"

static void
pushes(const char *replicas, const char *more)
{
	asks(arena_printf(m.f->arena, "{\"cmd\":\"bundle push\",\"args\":{"
	    "\"region\":\"eu\"%s}}", more), bundle_of(replicas, 0));
	work();
	log_apply_all();
	answered(OK, NULL);
}

static void
a_bundle_becomes_a_version_and_decides(void **state)
{
	UNUSED(state);
	asks(PUSH, bundle_of("3", 0));
	assert_int_equal(m.n_log, 0); /* first it is checked */
	work();
	assert_int_equal(m.n_log, 1);
	log_apply();
	assert_int_equal(active(), 0); /* its bytes alone decide nothing */
	log_apply();
	answered(OK, NULL);
	assert_true(active() != 0);
	assert_int_equal(m.answer.revision, status_of(m.f).revision);
}

static void
without_activation_the_version_before_decides_on(void **state)
{
	uint64_t before;

	UNUSED(state);
	asks(PUSH, bundle_of("3", 0));
	work();
	log_apply_all();
	before = active();
	asks("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\","
	    "\"activate\":false}}", bundle_of("4", 0));
	work();
	log_apply_all();
	answered(OK, NULL);
	assert_int_equal(active(), before);
}

static void
a_large_one_goes_piece_after_piece(void **state)
{
	struct str archive;
	size_t pieces;

	UNUSED(state);
	archive = bundle_of("3", 5 * STATE_CHUNK_SIZE);
	pieces = (archive.len + STATE_CHUNK_SIZE - 1) / STATE_CHUNK_SIZE;
	assert_true(pieces >= 3);
	asks(PUSH, archive);
	work();
	for (size_t i = 0; i < pieces; i++) {
		assert_int_equal(m.n_log, i + 1); /* one on its way */
		log_apply();
	}
	log_apply();
	answered(OK, NULL);
	assert_int_equal(m.n_log, pieces + 1);
	assert_true(active() != 0);
}

/* What nests deep has long lines, since each is indented. */
static void
files_are_shown_unless_they_are_too_long(void **state)
{
	struct buf deep = { 0 };

	UNUSED(state);
	for (unsigned i = 0; i < 900; i++)
		buf_add_byte(&deep, '[');
	for (unsigned i = 0; i < 10000; i++)
		buf_add_c(&deep, "0,");
	buf_add_byte(&deep, '0');
	for (unsigned i = 0; i < 900; i++)
		buf_add_byte(&deep, ']');
	asks(PUSH, bundle_of("3", 0));
	work();
	log_apply_all();
	asks("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\"}}",
	    bundle_with("3", json(m.f, "{\"deep\":%s}", buf_cstr(&deep))));
	buf_fini(&deep);
	work();
	log_apply_all();
	answered(OK, NULL);
	asks(
	    "{\"cmd\":\"board files\",\"args\":{\"region\":\"eu\",\"version\":1}}",
	    STR(""));
	work();
	answered(OK, NULL);
	asks(
	    "{\"cmd\":\"board files\",\"args\":{\"region\":\"eu\",\"version\":2}}",
	    STR(""));
	work();
	answered(ERR_LIMIT, "too long to be shown");
}

/* "europe" was written for "eu", maybe. */
static void
a_region_that_has_nothing_is_refused_where_others_have(void **state)
{
	UNUSED(state);
	put_target(m.f, "us/shop/deployment/web", 1, 9);
	asks(PUSH, bundle_of("3", 0));
	answered(ERR_REFUSED, "did you mean us? --create-region begins it");
	assert_int_equal(m.n_jobs, 0);
	pushes("3", ",\"new_region\":true");
	assert_int_equal(m.answer.text.len, 0);
	pushes("4", "");
	answered(OK, "region eu has no target, circuit or agent yet");
	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	asks("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\"}}",
	    bundle_of("4", 0));
	work();
	log_apply();
	log_apply();
	answered(OK, NULL);
	assert_int_equal(m.answer.text.len, 0);
}

/* -- tried before they decide ------------------------------------------------------- */

/* What its trial found of the only target. */
static void
found(const char *now, const char *then)
{
	struct value trial = value_get(m.answer.result,
	    value_string_c("trial"));
	struct value differs = value_get(trial,
	    value_string_c("differs"));

	assert_int_equal(differs.len, 1);
	assert_true(value_eq(differs.items[0], json(m.f,
	    "{\"key\":\"eu/shop/deployment/web\",\"now\":\"%s\","
	    "\"then\":\"%s\"}", now, then)));
}

static void
another_answer_is_told_and_decides_all_the_same(void **state)
{
	uint64_t before;

	UNUSED(state);
	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	pushes("4", "");
	assert_false(value_defined(value_get(m.answer.result,
	    value_string_c("trial"))));
	before = active();
	pushes("6", "");
	assert_false(value_defined(value_get(m.answer.result,
	    value_string_c("trial"))));
	pushes("3", ",\"change\":40");
	found("6", "3");
	pushes("{\"web\": \"x\", \"pay\": 1}[input.deployment]", "");
	found("3", "desired_replicas is of type string, not a number");
	assert_int_equal(active(), before + 3);
}

static void
an_answer_that_is_missing_is_told_where_there_was_one(void **state)
{
	UNUSED(state);
	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	pushes("input.metrics.load", "");
	pushes("2 * input.metrics.load", "");
	assert_false(value_defined(value_get(m.answer.result,
	    value_string_c("trial"))));
	pushes("3", "");
	pushes("input.metrics.load", "");
	found("3", "the policy returned no result");
}

static void
who_is_careful_hears_of_it_before_anything_is_done(void **state)
{
	uint64_t before;

	UNUSED(state);
	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	pushes("3", ",\"careful\":true");
	before = active();
	assert_true(before != 0);
	pushes("9", ",\"careful\":true");
	found("3", "9");
	assert_int_equal(active(), before);
	pushes("9", ",\"activate\":false");
	assert_false(value_defined(value_get(m.answer.result,
	    value_string_c("trial"))));
	asks("{\"cmd\":\"bundle activate\",\"args\":{\"region\":\"eu\","
	    "\"version\":2,\"careful\":true}}", STR(""));
	work();
	log_apply_all();
	found("3", "9");
	assert_int_equal(active(), before);
	asks("{\"cmd\":\"bundle activate\",\"args\":{\"region\":\"eu\","
	    "\"version\":2}}", STR(""));
	work();
	log_apply_all();
	found("3", "9");
	assert_int_equal(active(), 2);
	asks("{\"cmd\":\"bundle activate\",\"args\":{\"region\":\"eu\","
	    "\"version\":7}}", STR(""));
	work();
	log_apply_all();
	answered(ERR_NOTFOUND, "no bundle version 7");
}

static struct value
told(const char *name)
{
	return value_get(value_get(m.answer.result, value_string_c("trial")),
	    value_string_c(name));
}

static void
the_worst_is_named_first_and_what_is_too_much_is_counted(void **state)
{
	struct value first;

	UNUSED(state);
	for (int i = 0; i < 25; i++)
		put_target(m.f, arena_printf(m.f->arena,
		    "eu/shop/deployment/t%d", i), 1, 9);
	pushes("3", "");
	pushes("object.get({\"t7\": \"x\"}, input.deployment, 9)", "");
	assert_int_equal(told("differs").len, 20);
	first = value_get(told("differs").items[0], value_string_c("key"));
	assert_true(str_eq_c(value_str(first), "eu/shop/deployment/t7"));
	assert_true(value_eq(told("more"), value_int(5)));
	assert_true(value_eq(told("tried"), value_int(25)));
	assert_true(value_eq(told("left"), value_int(0)));
}

/* A bundle that has one rule for circuits is pushed. */
static void
judges(const char *rule)
{
	const struct rego_source source = { .file = "circuit.rego",
		.text = str_from_c(arena_printf(m.f->arena,
		"package circuit_breaker\n\n%s\n", rule)) };
	const struct bundle_parts parts = { .sources = &source, .n_sources = 1,
		.manifest = json(m.f, "{}"), .data = json(m.f, "{}") };
	struct buf archive = { 0 };

	assert_int_equal(bundle_write(&parts, &archive, &m.f->diag), OK);
	asks("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\"}}",
	    keep(archive.data, archive.len));
	buf_fini(&archive);
	work();
	log_apply_all();
	answered(OK, NULL);
}

static void
circuits_are_tried_as_if_they_were_closed(void **state)
{
	static const struct {
		const char *rule, *now, *then;
	} rows[] = {
		{ "open := false", NULL, NULL },
		{ "admit := 0.3", "closed", "30 % pass" },
		{ "decision := \"deny\"", "30 % pass", "open" },
		{ "decision := \"dney\"", "open", "decision is \\\"dney\\\"" },
		{ "open := false # again", NULL, NULL },
	};

	UNUSED(state);
	put_circuit(m.f, "eu/shop/circuit/pay");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		judges(rows[i].rule);
		assert_int_equal(value_defined(told("differs")),
		    rows[i].now != NULL);
		if (rows[i].now != NULL)
			assert_true(value_eq(told("differs").items[0],
			    json(m.f, "{\"key\":\"eu/shop/circuit/pay\","
			    "\"now\":\"%s\",\"then\":\"%s\"}", rows[i].now,
			    rows[i].then)));
	}
}

/* A region's own bundle decides there whatever is pushed for all. */
static void
what_is_for_all_regions_is_tried_where_it_will_decide(void **state)
{
	static const char push[] = "{\"cmd\":\"bundle push\",\"args\":{"
	    "\"region\":\"*\"}}";

	UNUSED(state);
	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	put_target(m.f, "us/shop/deployment/web", 1, 9);
	pushes("3", "");
	asks(push, bundle_of("4", 0));
	work();
	log_apply_all();
	asks(push, bundle_of("9", 0));
	work();
	log_apply_all();
	answered(OK, NULL);
	assert_int_equal(told("differs").len, 1);
	assert_true(value_eq(told("differs").items[0], json(m.f,
	    "{\"key\":\"us/shop/deployment/web\",\"now\":\"4\","
	    "\"then\":\"9\"}")));
}

/* -- what may be a mistake ---------------------------------------------------------- */

/* Circuits that nobody judges stay closed, however much fails. */
static void
what_nothing_decides_any_more_is_mentioned(void **state)
{
	UNUSED(state);
	put_circuit(m.f, "eu/shop/circuit/pay");
	asks(PUSH, bundle_of("3", 0));
	work();
	log_apply_all();
	answered(OK, "region eu has circuits, and the bundle no "
	    "data.circuit_breaker");
}

static void
what_is_refused_never_reaches_the_log(void **state)
{
	UNUSED(state);
	asks(PUSH, bundle_of("nothing", 0));
	work();
	answered(ERR_REFUSED, "does not compile");
	asks(PUSH, STR("no archive"));
	work();
	assert_int_equal(m.answer.n, 1);
	assert_int_not_equal(m.answer.code, OK);
	assert_int_equal(m.n_log, 0);
}

static void
a_push_without_a_region_or_a_bundle_is_refused_at_once(void **state)
{
	struct str too_much = str_from(arena_zalloc(m.f->arena,
	    STATE_BUNDLE_MAX + 1), STATE_BUNDLE_MAX + 1);

	UNUSED(state);
	asks("{\"cmd\":\"bundle push\",\"args\":{}}", STR("x"));
	answered(ERR_INVAL, "region");
	asks("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"a/b\"}}",
	    STR("x"));
	answered(ERR_INVAL, "region");
	asks(PUSH, STR(""));
	answered(ERR_INVAL, "no bundle came with it");
	asks(PUSH, too_much);
	answered(ERR_LIMIT, "larger than");
	assert_int_equal(m.n_jobs, 0);
}

static void
when_workers_have_too_much_to_do_it_is_told(void **state)
{
	UNUSED(state);
	for (size_t i = 0; i < ARRAY_LEN(m.jobs); i++)
		asks(PUSH, bundle_of("3", 0));
	assert_int_equal(m.answer.n, 0);
	asks(PUSH, bundle_of("3", 0));
	answered(ERR_BUSY, NULL);
	work();
	log_apply_all();
}

/* -- leaders that are lost ------------------------------------------------------------ */

static void
a_leader_lost_between_two_pieces_begins_again(void **state)
{
	UNUSED(state);
	asks(PUSH, bundle_of("3", 3 * STATE_CHUNK_SIZE));
	work();
	log_apply();
	log_lose(ERR_NOTLEADER, false);
	assert_int_equal(m.answer.n, 0);
	ring();
	work(); /* checked again: another may have been pushed meanwhile */
	log_apply_all();
	answered(OK, NULL);
	assert_true(active() != 0);
}

static void
a_version_whose_answer_was_lost_is_made_once(void **state)
{
	uint64_t version;

	UNUSED(state);
	asks(PUSH, bundle_of("3", 0));
	work();
	log_apply();
	log_lose(ERR_TIMEOUT, true);
	version = active();
	assert_true(version != 0);
	ring();
	work();
	log_apply_all();
	answered(OK, NULL);
	assert_int_equal(active(), version);
	assert_int_equal(wire_u64_or(m.answer.result, "version", 0), version);
}

static void
who_leads_no_more_when_it_is_checked_sends_it_on(void **state)
{
	UNUSED(state);
	asks(PUSH, bundle_of("3", 0));
	m.leads = false;
	m.leader = 2;
	work();
	assert_int_equal(m.answer.n, 0);
	assert_int_equal(m.n_log, 0);
	ring();
	assert_true(m.sent.len != 0);
	m.sent_done(ERR_REFUSED, NULL, 0, m.sent_data);
	answered(ERR_REFUSED, NULL);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_COMMANDS(another_answer_is_told_and_decides_all_the_same),
		WITH_COMMANDS(
		    an_answer_that_is_missing_is_told_where_there_was_one),
		WITH_COMMANDS(
		    who_is_careful_hears_of_it_before_anything_is_done),
		WITH_COMMANDS(
		    the_worst_is_named_first_and_what_is_too_much_is_counted),
		WITH_COMMANDS(circuits_are_tried_as_if_they_were_closed),
		WITH_COMMANDS(
		    what_is_for_all_regions_is_tried_where_it_will_decide),
		WITH_COMMANDS(a_bundle_becomes_a_version_and_decides),
		WITH_COMMANDS(without_activation_the_version_before_decides_on),
		WITH_COMMANDS(a_large_one_goes_piece_after_piece),
		WITH_COMMANDS(files_are_shown_unless_they_are_too_long),
		WITH_COMMANDS(
		    a_region_that_has_nothing_is_refused_where_others_have),
		WITH_COMMANDS(what_nothing_decides_any_more_is_mentioned),
		WITH_COMMANDS(what_is_refused_never_reaches_the_log),
		WITH_COMMANDS(
		    a_push_without_a_region_or_a_bundle_is_refused_at_once),
		WITH_COMMANDS(when_workers_have_too_much_to_do_it_is_told),
		WITH_COMMANDS(a_leader_lost_between_two_pieces_begins_again),
		WITH_COMMANDS(a_version_whose_answer_was_lost_is_made_once),
		WITH_COMMANDS(who_leads_no_more_when_it_is_checked_sends_it_on),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
