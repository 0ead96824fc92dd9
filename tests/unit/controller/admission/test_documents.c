/* Tests the parsing, validation and commit of data documents. */
#include "unit/controller/fixture.h"

#include "controller/admission/document_readers.h"
#include "controller/admission/validate.h"
#include "controller/admission/internal.h"

TEST_FIXTURE(member_open_with_commands, member_close);

static void
put_in(const char *region, const char *text)
{
	send_command(arena_printf(m.f->arena,
			 "{\"cmd\":\"data put\",\"args\":{\"region\":"
			 "\"%s\",\"path\":\"limits/web\",\"from\":\"web.yaml\"}}",
			 region),
	    str_from_c(text));
	run_jobs();
	log_apply_all();
}

static void
put(const char *text)
{
	put_in("eu", text);
}

/* Returns the document from "data show". */
static struct value
get_document(const char *region)
{
	send_command(arena_printf(m.f->arena,
			 "{\"cmd\":\"data show\",\"args\":{\"region\":"
			 "\"%s\",\"path\":\"limits/web\"}}",
			 region),
	    STR(""));
	expect_outcome(OK, NULL);
	return wire_get(m.response.result, "document");
}

/* Pushes a bundle whose test requires data.external.limits.web.most to be a
 * number, if it exists. */
static void
push_bundle_with_test(const char *region)
{
	const struct rego_source sources[] = {
		{ .file = "scaling.rego",
		    .text = STR("package scaling\n\n"
				"default desired_replicas := 1\n\n"
				"desired_replicas := data.external.limits.web.most\n") },
		{ .file = "scaling_test.rego",
		    .text = STR("package scaling_test\n\n"
				"test_number if is_number(data.scaling.desired_replicas)\n") },
	};
	const struct bundle_parts parts = { .sources = sources,
		.n_sources = ARRAY_LEN(sources),
		.data = json(m.f, "{}"),
		.manifest = json(m.f, "{}") };
	struct buf archive = { 0 };

	assert_int_equal(bundle_write(&parts, &archive, &m.f->diag), OK);
	send_command(arena_printf(m.f->arena,
			 "{\"cmd\":\"bundle push\",\"args\":{\"region\":"
			 "\"%s\"}}",
			 region),
	    buf_str(&archive));
	run_jobs();
	log_apply_all();
	expect_outcome(OK, NULL);
	buf_fini(&archive);
}

TEST(yaml_and_json_give_the_same_document)
{
	put("most: 5\nzones: [a, b]\n");
	expect_outcome(OK, NULL);
	assert_true(value_eq(get_document("eu"),
	    json(m.f, "{\"most\":5,\"zones\":[\"a\",\"b\"]}")));
	put("{\"most\":5,\"zones\":[\"a\",\"b\"]}");
	expect_outcome(OK, NULL);
	assert_true(value_eq(get_document("eu"),
	    json(m.f, "{\"most\":5,\"zones\":[\"a\",\"b\"]}")));
}

/* A broken server's response must not replace the last good document. */
TEST(invalid_text_keeps_the_previous_document)
{
	static const struct {
		const char *text, *expected;
	} rows[] = {
		{ "", "is empty" },
		{ " \n", "is empty" },
		{ "<html><body>Bad gateway</body></html>", "HTML or XML" },
		{ "upstream timed out", "text, not JSON" },
		{ "{\"most\": 5", "web.yaml" },
		{ "a: [1\nb: 2", "web.yaml" },
	};

	put("most: 5");
	expect_outcome(OK, NULL);
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		size_t before = m.n_log;

		put(rows[i].text);
		assert_int_not_equal(m.response.code, OK);
		expect_outcome(m.response.code, rows[i].expected);
		assert_int_equal(m.n_log, before);
	}
	assert_true(value_eq(get_document("eu"), json(m.f, "{\"most\":5}")));
}

TEST(explicit_null_and_quoted_string_are_accepted)
{
	put("null");
	expect_outcome(OK, NULL);
	put("\"one text\"");
	expect_outcome(OK, NULL);
	assert_true(value_eq(get_document("eu"), value_string_c("one text")));
}

TEST(a_document_that_is_too_deep_or_too_large_is_refused)
{
	struct buf deep = { 0 };
	char *large = arena_zalloc(m.f->arena, STATE_DATA_MAX + 4);

	for (int i = 0; i <= STATE_DATA_DEPTH_MAX; i++)
		buf_add_c(&deep, "[");
	for (int i = 0; i <= STATE_DATA_DEPTH_MAX; i++)
		buf_add_c(&deep, "]");
	put(buf_cstr(&deep));
	assert_int_not_equal(m.response.code, OK);
	buf_fini(&deep);
	memset(large, ' ', STATE_DATA_MAX + 2);
	large[0] = '1';
	put(large);
	expect_outcome(ERR_LIMIT, "larger than");
	assert_int_equal(m.n_log, 0);
}

TEST(invalid_path_or_region_is_rejected_early)
{
	send_command("{\"cmd\":\"data put\",\"args\":{\"region\":\"a/b\",\"path\":\"x\"}}",
	    STR("1"));
	expect_outcome(ERR_INVAL, "region");
	send_command("{\"cmd\":\"data put\",\"args\":{\"path\":\"a//b\"}}", STR("1"));
	expect_outcome(ERR_INVAL, NULL);
	send_command("{\"cmd\":\"data put\",\"args\":{}}", STR("1"));
	expect_outcome(ERR_INVAL, NULL);
	assert_int_equal(m.n_jobs, 0);
}

/* Validation against bundles */

TEST(a_document_that_fails_the_bundles_tests_is_refused)
{
	push_bundle_with_test("eu");
	put("most: 5");
	expect_outcome(OK, NULL);
	put("most: five");
	expect_outcome(ERR_REFUSED, "active in region eu, with this document");
	assert_true(value_eq(get_document("eu"), json(m.f, "{\"most\":5}")));
}

TEST(bundle_of_another_region_is_not_consulted)
{
	push_bundle_with_test("us");
	put("most: five");
	expect_outcome(OK, NULL);
}

TEST(test_of_an_inner_scope_does_not_block_a_document)
{
	push_bundle_with_test("us");
	put_in("*", "most: five");
	expect_outcome(OK, NULL);
}

/* An upgrade can make a stored bundle's test fail, too. */
TEST(test_that_already_fails_does_not_block_a_document)
{
	push_bundle_with_test("us");
	put_in("*", "most: five");
	send_command("{\"cmd\":\"data put\",\"args\":{\"region\":\"us\",\"path\":\"other\"}}",
	    STR("1"));
	run_jobs();
	log_apply_all();
	expect_outcome(OK, NULL);
}

TEST(test_of_an_outer_scope_does_not_see_an_inner_document)
{
	push_bundle_with_test("*");
	put_in("us", "most: five");
	expect_outcome(OK, NULL);
	put_in("*", "most: five");
	expect_outcome(ERR_REFUSED, "active in region *");
}

/* Readers */

TEST(use_of_a_document_follows_from_the_keys_after_external)
{
	static const struct {
		const char *text;
		enum document_use use;
	} cases[] = {
		{ "x := data.external.limits.web", DOCUMENT_NAMED },
		{ "x := data.external.limits.web.most", DOCUMENT_NAMED },
		{ "x := data.external[\"limits\"][input.name]", DOCUMENT_NAMED },
		{ "import data.external.limits as l", DOCUMENT_NAMED },
		{ "x := object.get(data.external, [\"limits\", \"web\"], 0)", DOCUMENT_NAMED },
		{ "x := data.external[input.name]", DOCUMENT_MAY_BE_READ },
		{ "x := data[name].limits", DOCUMENT_MAY_BE_READ },
		{ "x := f(data.external, \"other\")", DOCUMENT_MAY_BE_READ },
		{ "x := data.external[\"\\u006cimits\"]", DOCUMENT_MAY_BE_READ },
		{ "import data.external", DOCUMENT_MAY_BE_READ },
		{ "x := data.external.limits.api", DOCUMENT_UNREAD },
		{ "x := data.external.limit", DOCUMENT_UNREAD },
		{ "x := object.get(data.external, \"other\", 0)", DOCUMENT_UNREAD },
		{ "x := input.limits.web", DOCUMENT_UNREAD },
		{ "x := data[\"external\"].limits", DOCUMENT_NAMED },
		{ "x := $\"{data.external.limits.web}\"", DOCUMENT_NAMED },
		{ "x := $`\n# {data.external.limits.web}`", DOCUMENT_NAMED },
		{ "x := [`\n# a`, data.external.limits]", DOCUMENT_NAMED },
		{ "import data.external\nx := external.limits", DOCUMENT_NAMED },
		{ "import data.external.limits as l\nx := l[k]", DOCUMENT_NAMED },
		{ "import data.external as e\nx := e[k]", DOCUMENT_MAY_BE_READ },
		{ "import data.external\nas e\nx := e.limits", DOCUMENT_MAY_BE_READ },
		{ "import data as d\nx := d.external.limits", DOCUMENT_MAY_BE_READ },
		{ "x := (data).external.limits", DOCUMENT_MAY_BE_READ },
		{ "x := object.get(data.external, [\"a\", \"b\"][i], 0)", DOCUMENT_MAY_BE_READ },
		{ "x := object.get(data.external, \"\", 0)", DOCUMENT_MAY_BE_READ },
		{ "import data.external\nx := external.other", DOCUMENT_UNREAD },
		{ "import data.external.limits\nx := limits.api", DOCUMENT_UNREAD },
		{ "# See `data.external`, and the external data.\nx := 1", DOCUMENT_UNREAD },
		{ "x := input.data[0].external", DOCUMENT_UNREAD },
		{ "x := data.teams[input.namespace].external", DOCUMENT_UNREAD },
	};

	for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
		const struct rego_source source = { .text = str_from_c(cases[i].text) };
		const struct bundle bundle = {
			.sources = &source, .n_sources = 1, .n_policies = 1
		};

		if (document_use_in(&bundle, STR("limits/web")) != cases[i].use)
			fail_msg("wrong use in: %s", cases[i].text);
	}
}

/* document_submit() */

static unsigned ended;
static enum err ended_with;

static void
document_done(enum err code, const char *text, struct value result, uint64_t revision, void *data)
{
	UNUSED(text);
	UNUSED(result);
	UNUSED(revision);
	assert_ptr_equal(data, &ended);
	ended++;
	ended_with = code;
}

TEST(unchanged_document_is_not_committed)
{
	struct document document = { .region = STR("eu"),
		.path = STR("a"),
		.principal = STR("regentd@1"),
		.text = STR("{\"x\": 1}"),
		.note = VALUE_UNDEF,
		.from = "a" };
	char hex[SHA256_HEX_SIZE];

	ended = 0;
	sha256_hex("{\"x\":1}", 7, hex); /* the canonical form */
	document.sha256 = hex;
	assert_int_equal(document_submit(m.bundles, &document, document_done, &ended), OK);
	run_jobs();
	assert_int_equal(ended, 1);
	assert_int_equal(ended_with, OK);
	assert_int_equal(m.n_log, 0);
	document.text = STR("{\"x\": 2}");
	assert_int_equal(document_submit(m.bundles, &document, document_done, &ended), OK);
	run_jobs();
	log_apply_all();
	assert_int_equal(ended, 2);
	assert_int_equal(m.n_log, 2);
}

TEST(lost_leadership_calls_back_once)
{
	const struct document document = { .region = STR("eu"),
		.path = STR("a"),
		.principal = STR("regentd@1"),
		.text = STR("1"),
		.note = VALUE_UNDEF,
		.from = "a" };

	for (unsigned lost_at = 0; lost_at < 3; lost_at++) {
		ended = 0;
		m.is_leader = lost_at != 0;
		assert_int_equal(document_submit(m.bundles, &document, document_done, &ended), OK);
		run_jobs();
		if (lost_at == 2)
			log_apply();
		if (lost_at != 0)
			log_fail(ERR_NOTLEADER, false);
		assert_int_equal(ended, 1);
		assert_int_equal(ended_with, ERR_NOTLEADER);
	}
}
