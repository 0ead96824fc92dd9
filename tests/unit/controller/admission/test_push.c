/* Tests bundle push: validation, dry run, chunked upload and leader changes. */
#include "unit/controller/bundle_helpers.h"

TEST_FIXTURE(member_open_with_commands, member_close);

#define PUSH \
	"{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\",\"note\":\"n\"}," \
	"\"client\":\"c\",\"seq\":3}"

#define APPROVED ",\"approve\":\"intended\""

static void
push_replicas(const char *replicas, const char *more)
{
	send_command(arena_printf(m.f->arena,
			 "{\"cmd\":\"bundle push\",\"args\":{"
			 "\"region\":\"eu\"%s},\"timeout_ms\":600000}",
			 more),
	    bundle_with_padding(replicas, 0));
	run_jobs();
	log_apply_all();
	expect_outcome(OK, NULL);
}

/* Dry run */

static struct value
without_finding(struct value difference)
{
	static const char *const names[] = { "key", "current", "candidate" };

	return wire_select_fields(m.f->arena, difference, names, ARRAY_LEN(names));
}

/* Checks the dry run's only difference. */
static void
expect_difference(const char *now, const char *then)
{
	struct value dry_run = value_get(m.response.result, value_string_c("dry_run"));
	struct value differs = value_get(dry_run, value_string_c("differences"));

	assert_int_equal(differs.len, 1);
	assert_true(value_eq(without_finding(differs.items[0]),
	    json(m.f,
		"{\"key\":\"eu/shop/deployment/web\",\"current\":\"%s\","
		"\"candidate\":\"%s\"}",
		now, then)));
}

TEST(approved_differences_are_reported)
{
	uint64_t before;

	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	push_replicas("4", "");
	assert_false(value_defined(value_get(m.response.result, value_string_c("dry_run"))));
	before = active();
	push_replicas("6", "");
	assert_false(value_defined(value_get(m.response.result, value_string_c("dry_run"))));
	push_replicas("2", APPROVED);
	expect_difference("6", "2");
	push_replicas("{\"web\": \"x\", \"pay\": 1}[input.deployment]", APPROVED);
	expect_difference("2", "desired_replicas has type string; expected a number");
	assert_int_equal(active(), before + 3);
}

TEST(newly_undefined_result_is_reported)
{
	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	push_replicas("input.metrics.load", "");
	push_replicas("2 * input.metrics.load", "");
	assert_false(value_defined(value_get(m.response.result, value_string_c("dry_run"))));
	push_replicas("3", "");
	push_replicas("input.metrics.load", APPROVED);
	expect_difference("3", "the policy returned no result");
}

TEST(careful_push_stops_at_a_difference)
{
	uint64_t before;

	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	push_replicas("3", ",\"stop_on_difference\":true");
	before = active();
	assert_true(before != 0);
	push_replicas("9", ",\"stop_on_difference\":true");
	expect_difference("3", "9");
	assert_int_equal(active(), before);
	push_replicas("9", ",\"activate\":false");
	assert_false(value_defined(value_get(m.response.result, value_string_c("dry_run"))));
	send_command("{\"cmd\":\"bundle activate\",\"args\":{\"region\":\"eu\","
		     "\"version\":2,\"stop_on_difference\":true}}",
	    STR(""));
	run_jobs();
	log_apply_all();
	expect_difference("3", "9");
	assert_int_equal(active(), before);
	send_command("{\"cmd\":\"bundle activate\",\"args\":{\"region\":\"eu\","
		     "\"version\":2}}",
	    STR(""));
	run_jobs();
	log_apply_all();
	expect_difference("3", "9");
	assert_int_equal(active(), 2);
	send_command("{\"cmd\":\"bundle activate\",\"args\":{\"region\":\"eu\","
		     "\"version\":7}}",
	    STR(""));
	run_jobs();
	log_apply_all();
	expect_outcome(ERR_NOTFOUND, "no bundle version 7");
}

static struct value
dry_run_field(const char *name)
{
	return value_get(value_get(m.response.result, value_string_c("dry_run")),
	    value_string_c(name));
}

TEST(differences_are_ranked_and_truncated)
{
	struct value first;

	for (int i = 0; i < 25; i++)
		put_target(m.f, arena_printf(m.f->arena, "eu/shop/deployment/t%d", i), 1, 9);
	push_replicas("3", "");
	push_replicas("object.get({\"t7\": \"x\"}, input.deployment, 9)", APPROVED);
	assert_int_equal(dry_run_field("differences").len, 20);
	first = value_get(dry_run_field("differences").items[0], value_string_c("key"));
	assert_true(str_eq_c(value_str(first), "eu/shop/deployment/t7"));
	assert_true(value_eq(dry_run_field("more"), value_int(5)));
	assert_true(value_eq(dry_run_field("evaluated"), value_int(25)));
	assert_true(value_eq(dry_run_field("skipped"), value_int(0)));
}

/* Pushes a bundle with one circuit rule. */
static void
push_circuit_rule(const char *rule)
{
	const struct rego_source source = { .file = "circuit.rego",
		.text = str_from_c(arena_printf(m.f->arena, "package circuit_breaker\n\n%s\n",
		    rule)) };
	const struct bundle_parts parts = { .sources = &source,
		.n_sources = 1,
		.manifest = json(m.f, "{}"),
		.data = json(m.f, "{}") };
	struct buf archive = { 0 };

	assert_int_equal(bundle_write(&parts, &archive, &m.f->diag), OK);
	send_command("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\"" APPROVED "}}",
	    keep(archive.data, archive.len));
	buf_fini(&archive);
	run_jobs();
	log_apply_all();
	expect_outcome(OK, NULL);
}

TEST(dry_run_treats_circuits_as_closed)
{
	static const struct {
		const char *rule, *now, *then;
	} rows[] = {
		{ "open := false", NULL, NULL },
		{ "admit := 0.3", "closed", "30% admitted" },
		{ "decision := \"deny\"", "30% admitted", "open" },
		{ "decision := lower(\"DNEY\")", "open",
		    "decision has the unsupported value \\\"dney\\\"" },
		{ "open := false # again", NULL, NULL },
	};

	put_circuit(m.f, "eu/shop/circuit/pay");
	for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
		push_circuit_rule(rows[i].rule);
		assert_int_equal(value_defined(dry_run_field("differences")), rows[i].now != NULL);
		if (rows[i].now != NULL)
			assert_true(value_eq(without_finding(dry_run_field("differences").items[0]),
			    json(m.f,
				"{\"key\":\"eu/shop/circuit/pay\","
				"\"current\":\"%s\",\"candidate\":\"%s\"}",
				rows[i].now, rows[i].then)));
	}
}

/* A region with its own bundle is not affected by a push to "*". */
TEST(global_bundle_is_compared_only_where_it_applies)
{
	static const char push[] = "{\"cmd\":\"bundle push\",\"args\":{"
				   "\"region\":\"*\"}}";

	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	put_target(m.f, "us/shop/deployment/web", 1, 9);
	push_replicas("3", "");
	send_command(push, bundle_with_padding("4", 0));
	run_jobs();
	log_apply_all();
	send_command(push, bundle_with_padding("9", 0));
	run_jobs();
	log_apply_all();
	expect_outcome(OK, NULL);
	assert_int_equal(dry_run_field("differences").len, 1);
	assert_true(value_eq(dry_run_field("differences").items[0],
	    json(m.f,
		"{\"key\":\"us/shop/deployment/web\",\"current\":\"4\","
		"\"candidate\":\"9\"}")));
}

TEST(pushed_bundle_becomes_active)
{
	send_command(PUSH, bundle_with_padding("3", 0));
	assert_int_equal(m.n_log, 0); /* validation comes first */
	run_jobs();
	assert_int_equal(m.n_log, 1);
	log_apply();
	assert_int_equal(active(), 0); /* the chunks alone activate nothing */
	log_apply();
	expect_outcome(OK, NULL);
	assert_true(active() != 0);
	assert_int_equal(m.response.revision, status_of(m.f).revision);
}

TEST(push_without_activation_keeps_the_active_version)
{
	uint64_t before;

	send_command(PUSH, bundle_with_padding("3", 0));
	run_jobs();
	log_apply_all();
	before = active();
	send_command("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\","
		     "\"activate\":false}}",
	    bundle_with_padding("4", 0));
	run_jobs();
	log_apply_all();
	expect_outcome(OK, NULL);
	assert_int_equal(active(), before);
}

TEST(large_bundle_is_uploaded_in_chunks)
{
	struct str archive;
	size_t chunks;

	archive = bundle_with_padding("3", 5 * STATE_CHUNK_SIZE);
	chunks = (archive.len + STATE_CHUNK_SIZE - 1) / STATE_CHUNK_SIZE;
	assert_true(chunks >= 3);
	send_command(PUSH, archive);
	run_jobs();
	for (size_t i = 0; i < chunks; i++) {
		assert_int_equal(m.n_log, i + 1); /* one chunk in flight */
		log_apply();
	}
	log_apply();
	expect_outcome(OK, NULL);
	assert_int_equal(m.n_log, chunks + 1);
	assert_true(active() != 0);
}

/* Deep nesting makes the indented JSON large. */
TEST(files_are_shown_unless_they_are_too_long)
{
	struct buf deep = { 0 };

	for (unsigned i = 0; i < 900; i++)
		buf_add_byte(&deep, '[');
	for (unsigned i = 0; i < 10000; i++)
		buf_add_c(&deep, "0,");
	buf_add_byte(&deep, '0');
	for (unsigned i = 0; i < 900; i++)
		buf_add_byte(&deep, ']');
	send_command(PUSH, bundle_with_padding("3", 0));
	run_jobs();
	log_apply_all();
	send_command("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\"}}",
	    bundle_with("3", json(m.f, "{\"deep\":%s}", buf_cstr(&deep))));
	buf_fini(&deep);
	run_jobs();
	log_apply_all();
	expect_outcome(OK, NULL);
	send_command("{\"cmd\":\"dashboard files\",\"args\":{\"region\":\"eu\",\"version\":1}}",
	    STR(""));
	run_jobs();
	expect_outcome(OK, NULL);
	send_command("{\"cmd\":\"dashboard files\",\"args\":{\"region\":\"eu\",\"version\":2}}",
	    STR(""));
	run_jobs();
	expect_outcome(ERR_LIMIT, "too large to display");
}

/* The region name may be a typo. */
TEST(unknown_region_is_rejected)
{
	put_target(m.f, "us/shop/deployment/web", 1, 9);
	send_command(PUSH, bundle_with_padding("3", 0));
	expect_outcome(ERR_REFUSED, "did you mean us? Use --create-region");
	assert_int_equal(m.n_jobs, 0);
	push_replicas("3", ",\"create_region\":true");
	assert_int_equal(m.response.text.len, 0);
	push_replicas("4", "");
	expect_outcome(OK, "region eu has no target, circuit or agent yet");
	put_target(m.f, "eu/shop/deployment/web", 1, 9);
	send_command("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\"}}",
	    bundle_with_padding("5", 0));
	run_jobs();
	log_apply();
	log_apply();
	expect_outcome(OK, NULL);
	assert_int_equal(m.response.text.len, 0);
}

/* Notes and rejections */

/* Without a policy, circuits would stay closed however many calls fail. */
TEST(objects_without_a_policy_produce_a_note)
{
	put_circuit(m.f, "eu/shop/circuit/pay");
	send_command(PUSH, bundle_with_padding("3", 0));
	run_jobs();
	log_apply_all();
	expect_outcome(OK, "region eu has circuits, but the bundle has no data.circuit_breaker");
}

TEST(rejected_bundle_is_not_proposed)
{
	send_command(PUSH, bundle_with_padding("nothing", 0));
	run_jobs();
	expect_outcome(ERR_REFUSED, "does not compile");
	send_command(PUSH, STR("no archive"));
	run_jobs();
	assert_int_equal(m.response.n, 1);
	assert_int_not_equal(m.response.code, OK);
	assert_int_equal(m.n_log, 0);
}

TEST(a_push_without_a_region_or_a_bundle_is_refused_at_once)
{
	struct str too_much = str_from(arena_zalloc(m.f->arena, STATE_BUNDLE_MAX + 1),
	    STATE_BUNDLE_MAX + 1);

	send_command("{\"cmd\":\"bundle push\",\"args\":{}}", STR("x"));
	expect_outcome(ERR_INVAL, "region");
	send_command("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"a/b\"}}", STR("x"));
	expect_outcome(ERR_INVAL, "region");
	send_command(PUSH, STR(""));
	expect_outcome(ERR_INVAL, "contains no bundle");
	send_command(PUSH, too_much);
	expect_outcome(ERR_LIMIT, "larger than");
	assert_int_equal(m.n_jobs, 0);
}

TEST(namespace_does_not_occupy_the_workers_of_regions)
{
	static const char *const namespaces[] = { "", ",\"namespace\":\"shop\"" };

	m.rt.background_pool = (struct net_pool *)&m; /* The fake only compares it. */
	for (size_t i = 0; i < ARRAY_LEN(namespaces); i++) {
		send_command(arena_printf(m.f->arena,
				 "{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\"%s}}",
				 namespaces[i]),
		    STR("not an archive"));
		assert_int_equal(m.n_jobs, 1);
		assert_int_equal(m.jobs[0].pool == m.rt.background_pool, i == 0);
		run_jobs();
	}
}

TEST(full_job_queue_returns_busy)
{
	for (size_t i = 0; i < ARRAY_LEN(m.jobs); i++)
		send_command(PUSH, bundle_with_padding("3", 0));
	assert_int_equal(m.response.n, 0);
	send_command(PUSH, bundle_with_padding("3", 0));
	expect_outcome(ERR_BUSY, NULL);
	run_jobs();
	log_apply_all();
}

/* Leader changes */

TEST(leader_loss_during_upload_restarts_the_push)
{
	send_command(PUSH, bundle_with_padding("3", 3 * STATE_CHUNK_SIZE));
	run_jobs();
	log_apply();
	log_fail(ERR_NOTLEADER, false);
	assert_int_equal(m.response.n, 0);
	fire_timer();
	run_jobs(); /* the retry validates again */
	log_apply_all();
	expect_outcome(OK, NULL);
	assert_true(active() != 0);
}

TEST(retry_after_timeout_creates_one_version)
{
	uint64_t version;

	send_command(PUSH, bundle_with_padding("3", 0));
	run_jobs();
	log_apply();
	log_fail(ERR_TIMEOUT, true);
	version = active();
	assert_true(version != 0);
	fire_timer();
	run_jobs();
	log_apply_all();
	expect_outcome(OK, NULL);
	assert_int_equal(active(), version);
	assert_int_equal(wire_u64_or(m.response.result, "version", 0), version);
}

TEST(deposed_leader_forwards_the_push)
{
	send_command(PUSH, bundle_with_padding("3", 0));
	m.is_leader = false;
	m.leader = 2;
	run_jobs();
	assert_int_equal(m.response.n, 0);
	assert_int_equal(m.n_log, 0);
	fire_timer();
	assert_true(m.sent.len != 0);
	m.sent_done(ERR_REFUSED, NULL, 0, m.sent_data);
	expect_outcome(ERR_REFUSED, NULL);
}

TEST(staged_push_waits_while_the_watch_suspects_harm)
{
	put_target(m.f, "eu/shop/deployment/web", 1, 40);
	push_replicas("4", "");
	push_replicas("3", ",\"rules\":{\"replay\":0,\"shadow\":0,\"canary\":0}");
	does(m.f, STATE_RECORD_COMPARISON,
	    json(m.f,
		"{\"region\":\"eu\",\"activation\":%llu,"
		"\"step\":\"all\",\"comparison\":{\"outcomes\":[{\"key\":\"web\","
		"\"metric\":\"error_rate\",\"verdict\":\"pending\"}]}}",
		(unsigned long long)m.response.revision));
	send_command("{\"cmd\":\"bundle push\",\"args\":{\"region\":\"eu\",\"rules\":{}}}",
	    bundle_with_padding("5", 0));
	run_jobs();
	expect_outcome(ERR_REFUSED, "error_rate of web");
	push_replicas("4", ",\"rules\":{},\"approve\":\"the fix\"");
}
