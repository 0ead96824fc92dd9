/* Documents of operators: read, held against bundles, and committed. */
#include "unit/controller/fixture.h"

#include "controller/bundles/validate.h"
#include "controller/bundles/internal.h"

static void
put_in(const char *region, const char *text)
{
	asks(arena_printf(m.f->arena, "{\"cmd\":\"data put\",\"args\":{\"region\":"
	    "\"%s\",\"path\":\"limits/web\",\"from\":\"web.yaml\"}}", region),
	    str_from_c(text));
	work();
	log_apply_all();
}

static void
put(const char *text)
{
	put_in("eu", text);
}

/* The document as it is shown. */
static struct value
shown(const char *region)
{
	asks(arena_printf(m.f->arena, "{\"cmd\":\"data show\",\"args\":{\"region\":"
	    "\"%s\",\"path\":\"limits/web\"}}", region), STR(""));
	answered(OK, NULL);
	return wire_get(m.answer.result, "document");
}

/* A bundle whose own test demands that data.external.limits.web.most is a
 * number, if it is there. */
static void
push_demanding(const char *region)
{
	const struct rego_source sources[] = {
		{ .file = "scaling.rego", .text = STR("package scaling\n\n"
		    "default desired_replicas := 1\n\n"
		    "desired_replicas := data.external.limits.web.most\n") },
		{ .file = "scaling_test.rego", .text = STR(
		    "package scaling_test\n\n"
		    "test_number if is_number(data.scaling.desired_replicas)\n") },
	};
	const struct bundle_parts parts = { .sources = sources,
		.n_sources = ARRAY_LEN(sources), .data = json(m.f, "{}"),
		.manifest = json(m.f, "{}") };
	struct buf archive = { 0 };

	assert_int_equal(bundle_write(&parts, &archive, &m.f->diag), OK);
	asks(arena_printf(m.f->arena, "{\"cmd\":\"bundle push\",\"args\":{\"region\":"
	    "\"%s\"}}", region), buf_str(&archive));
	work();
	log_apply_all();
	answered(OK, NULL);
	buf_fini(&archive);
}

static void
yaml_and_json_give_the_same_document(void **state)
{
	UNUSED(state);
	put("most: 5\nzones: [a, b]\n");
	answered(OK, NULL);
	assert_true(value_eq(shown("eu"),
	    json(m.f, "{\"most\":5,\"zones\":[\"a\",\"b\"]}")));
	put("{\"most\":5,\"zones\":[\"a\",\"b\"]}");
	answered(OK, NULL);
	assert_true(value_eq(shown("eu"),
	    json(m.f, "{\"most\":5,\"zones\":[\"a\",\"b\"]}")));
}

/* What a broken server sends must not take the place of the last good one. */
static void
what_is_no_document_leaves_the_last_good_one(void **state)
{
	static const struct {
		const char *text, *says;
	} rows[] = {
		{ "", "it is empty" },
		{ " \n", "it is empty" },
		{ "<html><body>Bad gateway</body></html>", "a page of HTML" },
		{ "upstream timed out", "text, not JSON" },
		{ "{\"most\": 5", "web.yaml" },
		{ "a: [1\nb: 2", "web.yaml" },
	};

	UNUSED(state);
	put("most: 5");
	answered(OK, NULL);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		size_t before = m.n_log;

		put(rows[i].text);
		assert_int_not_equal(m.answer.code, OK);
		answered(m.answer.code, rows[i].says);
		assert_int_equal(m.n_log, before);
	}
	assert_true(value_eq(shown("eu"), json(m.f, "{\"most\":5}")));
}

static void
null_and_one_text_are_documents_if_they_say_so(void **state)
{
	UNUSED(state);
	put("null");
	answered(OK, NULL);
	put("\"one text\"");
	answered(OK, NULL);
	assert_true(value_eq(shown("eu"), value_string_c("one text")));
}

static void
a_document_that_is_too_deep_or_too_large_is_refused(void **state)
{
	struct buf deep = { 0 };
	char *large = arena_zalloc(m.f->arena, STATE_DATA_MAX + 4);

	UNUSED(state);
	for (int i = 0; i <= STATE_DATA_DEPTH_MAX; i++)
		buf_add_c(&deep, "[");
	for (int i = 0; i <= STATE_DATA_DEPTH_MAX; i++)
		buf_add_c(&deep, "]");
	put(buf_cstr(&deep));
	assert_int_not_equal(m.answer.code, OK);
	buf_fini(&deep);
	memset(large, ' ', STATE_DATA_MAX + 2);
	large[0] = '1';
	put(large);
	answered(ERR_LIMIT, "larger than");
	assert_int_equal(m.n_log, 0);
}

static void
a_path_or_a_region_that_is_none_is_refused_at_once(void **state)
{
	UNUSED(state);
	asks(
	    "{\"cmd\":\"data put\",\"args\":{\"region\":\"a/b\",\"path\":\"x\"}}",
	    STR("1"));
	answered(ERR_INVAL, "region");
	asks("{\"cmd\":\"data put\",\"args\":{\"path\":\"a//b\"}}", STR("1"));
	answered(ERR_INVAL, NULL);
	asks("{\"cmd\":\"data put\",\"args\":{}}", STR("1"));
	answered(ERR_INVAL, NULL);
	assert_int_equal(m.n_jobs, 0);
}

/* -- with bundles ------------------------------------------------------------------ */

static void
a_document_that_fails_the_bundles_tests_is_refused(void **state)
{
	UNUSED(state);
	push_demanding("eu");
	put("most: 5");
	answered(OK, NULL);
	put("most: five");
	answered(ERR_REFUSED, "active in region eu, with this document");
	assert_true(value_eq(shown("eu"), json(m.f, "{\"most\":5}")));
}

static void
the_bundle_of_another_region_has_no_say(void **state)
{
	UNUSED(state);
	push_demanding("us");
	put("most: five");
	answered(OK, NULL);
}

static void
a_document_for_all_regions_is_held_against_each_of_them(void **state)
{
	UNUSED(state);
	push_demanding("us");
	put_in("*", "most: five");
	answered(ERR_REFUSED, "active in region us");
}

static void
a_region_with_a_document_of_its_own_does_not_see_that_of_all(void **state)
{
	UNUSED(state);
	push_demanding("us");
	put_in("us", "most: 5");
	answered(OK, NULL);
	put_in("*", "most: five");
	answered(OK, NULL);
}

/* -- on its way ---------------------------------------------------------------------- */

static unsigned ended;
static enum err ended_with;

static void
document_done(enum err code, const char *text, struct value result,
    uint64_t revision, void *data)
{
	UNUSED(text);
	UNUSED(result);
	UNUSED(revision);
	assert_ptr_equal(data, &ended);
	ended++;
	ended_with = code;
}

static void
what_is_there_already_is_not_committed_again(void **state)
{
	struct document document = { .region = STR("eu"), .path = STR("a"),
		.principal = STR("regentd@1"), .text = STR("{\"x\": 1}"),
		.note = VALUE_UNDEF, .from = "a" };
	char hex[SHA256_HEX_SIZE];

	UNUSED(state);
	ended = 0;
	sha256_hex("{\"x\":1}", 7, hex); /* as it is kept */
	document.sha256 = hex;
	assert_int_equal(document_submit(m.bundles, &document, document_done,
			     &ended),
	    OK);
	work();
	assert_int_equal(ended, 1);
	assert_int_equal(ended_with, OK);
	assert_int_equal(m.n_log, 0);
	document.text = STR("{\"x\": 2}");
	assert_int_equal(document_submit(m.bundles, &document, document_done,
			     &ended),
	    OK);
	work();
	log_apply_all();
	assert_int_equal(ended, 2);
	assert_int_equal(m.n_log, 2);
}

static void
a_lost_leader_ends_it_once(void **state)
{
	const struct document document = { .region = STR("eu"),
		.path = STR("a"), .principal = STR("regentd@1"),
		.text = STR("1"), .note = VALUE_UNDEF, .from = "a" };

	UNUSED(state);
	for (unsigned lost_at = 0; lost_at < 3; lost_at++) {
		ended = 0;
		m.leads = lost_at != 0;
		assert_int_equal(document_submit(m.bundles, &document,
				     document_done, &ended),
		    OK);
		work();
		if (lost_at == 2)
			log_apply();
		if (lost_at != 0)
			log_lose(ERR_NOTLEADER, false);
		assert_int_equal(ended, 1);
		assert_int_equal(ended_with, ERR_NOTLEADER);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_COMMANDS(yaml_and_json_give_the_same_document),
		WITH_COMMANDS(what_is_no_document_leaves_the_last_good_one),
		WITH_COMMANDS(null_and_one_text_are_documents_if_they_say_so),
		WITH_COMMANDS(
		    a_document_that_is_too_deep_or_too_large_is_refused),
		WITH_COMMANDS(
		    a_path_or_a_region_that_is_none_is_refused_at_once),
		WITH_COMMANDS(
		    a_document_that_fails_the_bundles_tests_is_refused),
		WITH_COMMANDS(the_bundle_of_another_region_has_no_say),
		WITH_COMMANDS(
		    a_document_for_all_regions_is_held_against_each_of_them),
		WITH_COMMANDS(
		    a_region_with_a_document_of_its_own_does_not_see_that_of_all),
		WITH_COMMANDS(what_is_there_already_is_not_committed_again),
		WITH_COMMANDS(a_lost_leader_ends_it_once),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
