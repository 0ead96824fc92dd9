/* Tests the polling of document and bundle sources: schedule, caching, backoff
 * and failures. */
#include "unit/controller/bundle_helpers.h"
#include "unit/controller/fake_http_client.h"
#include "controller/admission/poller.h"

static int64_t wall_ns;
static struct source_poller *poller;

/* The linker substitutes this for clock_wall_ns() (see module.mk). */
int64_t __wrap_clock_wall_ns(void);

int64_t
__wrap_clock_wall_ns(void)
{
	return wall_ns;
}

static struct controller_config config = { .id = 1, .scale_ms = 10000, .prometheus_url = "" };

static int
begin(void **state)
{
	member_open(state);
	m.rt.config = &config;
	start_bundle_service();
	calls.n = 0;
	calls.busy = false;
	wall_ns = 1000003 * NS_PER_S;
	poller = keep_alive(source_poller_start(m.bundles));
	return 0;
}

static int
end(void **state)
{
	source_poller_stop(poller);
	return member_close(state);
}

TEST_FIXTURE(begin, end);

/* Adds a document source. */
static void
add_source(const char *path, const char *host, int every_s)
{
	does(m.f, STATE_SET_DATA_SOURCE,
	    json(m.f,
		"{\"region\":\"eu\",\"path\":"
		"\"%s\",\"url\":\"http://%s/doc\",\"every_ns\":%lld}",
		path, host, (long long)every_s * NS_PER_S));
}

/* Advances the clock and fires the poll timer. */
static void
advance(int s)
{
	wall_ns += s * NS_PER_S;
	fire_timer();
}

/* Validates and commits all downloads. */
static void
commit_all(void)
{
	while (m.n_jobs != 0 || m.n_done < m.n_log) {
		run_jobs();
		log_apply_all();
	}
}

static struct value
row(const char *path)
{
	return row_of(m.f, STATE_TABLE_DATA, arena_printf(m.f->arena, "eu/%s", path));
}

/* Returns true if the stored document equals `text`. */
static bool
document_equals(const char *path, const char *text)
{
	char hex[SHA256_HEX_SIZE];

	sha256_hex(text, strlen(text), hex);
	return str_eq_c(wire_str_or(row(path), "sha256", STR("")), hex);
}

/* Returns the source's stored error, or "". */
static struct str
error(const char *path)
{
	return wire_str_or(wire_get(row(path), "error"), "text", STR(""));
}

TEST(downloads_are_aligned_to_the_interval)
{
	add_source("prices", "shop", 60);
	advance(1);
	respond_to("shop", 200, "{\"a\":1}");
	commit_all();
	assert_true(document_equals("prices", "{\"a\":1}"));
	/* The schedule is aligned to the interval: 1000020, 1000080 and so on. */
	advance(15);
	assert_null(call_to("shop"));
	advance(1);
	respond_to("shop", 200, "{\"a\":2}");
	commit_all();
	assert_true(document_equals("prices", "{\"a\":2}"));
	advance(59);
	assert_null(call_to("shop"));
	advance(1);
	assert_non_null(call_to("shop"));
}

TEST(busy_region_does_not_delay_another)
{
	for (int i = 0; i < 20; i++)
		add_source(arena_printf(m.f->arena, "a%02d", i), "hangs", 5);
	advance(1);
	respond_to("hangs", 200, "{}");
	does(m.f, STATE_SET_DATA_SOURCE,
	    json(m.f,
		"{\"region\":\"us\",\"path\":\"b\","
		"\"url\":\"http://shop/\",\"every_ns\":5000000000}"));
	fire_timer();
	respond_to("shop", 200, "{}");
	assert_int_equal(m.n_jobs, 2);
	commit_all();
}

static void
add_team_source(const char *namespace, const char *path, const char *host)
{
	does(m.f, STATE_SET_DATA_SOURCE,
	    json(m.f,
		"{\"region\":\"eu\",\"namespace\":\"%s\",\"path\":\"%s\","
		"\"url\":\"http://%s/doc\",\"every_ns\":5000000000}",
		namespace, path, host));
}

TEST(busy_namespace_does_not_delay_another)
{
	for (int i = 0; i < STATE_NAMESPACE_DOCS_MAX; i++)
		add_team_source("shop", arena_printf(m.f->arena, "a%02d", i), "hangs");
	advance(1);
	assert_int_equal(calls.n, 2);
	add_team_source("search", "a", "search");
	advance(1);
	assert_non_null(call_to("search"));
}

TEST(busy_namespaces_do_not_delay_their_region)
{
	for (int i = 0; i < 40; i++)
		add_team_source(arena_printf(m.f->arena, "team%d", i), "a", "hangs");
	advance(1);
	assert_int_equal(calls.n, 32);
	add_source("prices", "region", 5);
	advance(1);
	assert_non_null(call_to("region"));
}

TEST(failure_keeps_the_previous_document)
{
	size_t n_log;

	add_source("prices", "shop", 60);
	advance(1);
	respond_to("shop", 200, "{\"a\":1}");
	commit_all();
	advance(60);
	respond_to("shop", 503, "{\"a\":2}");
	commit_all();
	assert_true(document_equals("prices", "{\"a\":1}"));
	assert_true(str_eq_c(error("prices"), "the server returned HTTP status 503"));
	/* A repeated error costs no log entry. */
	n_log = m.n_log;
	advance(60);
	respond_to("shop", 503, "");
	assert_int_equal(m.n_log, n_log);
	advance(60);
	fail_call("shop", ERR_TIMEOUT, "no answer in 10 s");
	commit_all();
	assert_true(str_eq_c(error("prices"), "no answer in 10 s"));
	advance(60);
	respond_to("shop", 200, "<html>");
	commit_all();
	assert_true(document_equals("prices", "{\"a\":1}"));
	assert_true(str_find(error("prices"), STR("the document is"), 0) >= 0);
	/* The old content is back, so only the error is cleared. */
	n_log = m.n_log;
	advance(60);
	respond_to("shop", 200, "{\"a\":1}");
	commit_all();
	assert_int_equal(m.n_log, n_log + 1);
	assert_int_equal(error("prices").len, 0);
	assert_true(document_equals("prices", "{\"a\":1}"));
}

/* The source is replaced or deleted during a download. */
TEST(download_of_a_removed_source_is_discarded)
{
	add_source("prices", "old", 60);
	advance(1);
	add_source("prices", "new", 60);
	advance(1);
	assert_null(call_to("new")); /* one download per source at a time */
	respond_to("old", 200, "{\"a\":1}");
	commit_all();
	assert_int_equal(error("prices").len, 0);
	assert_false(document_equals("prices", "{\"a\":1}"));
	advance(1); /* without waiting for the interval */
	respond_to("new", 200, "{\"a\":2}");
	commit_all();
	assert_true(document_equals("prices", "{\"a\":2}"));
	advance(60);
	does(m.f, STATE_DELETE_DATA,
	    json(m.f,
		"{\"region\":\"eu\","
		"\"path\":\"prices\"}"));
	respond_to("new", 200, "{\"a\":3}");
	commit_all();
	assert_false(value_defined(row("prices")));
	advance(60);
	advance(60);
	assert_int_equal(calls_open(), 0);
}

TEST(only_the_leader_polls_and_records_status)
{
	add_source("prices", "shop", 60);
	m.is_leader = false;
	advance(1);
	assert_int_equal(calls.n, 0);
	m.is_leader = true;
	advance(1);
	m.is_leader = false;
	respond_to("shop", 500, "");
	commit_all();
	assert_int_equal(m.n_log, 0);
	m.is_leader = true;
	m.rt.stopping = true;
	advance(60);
	assert_int_equal(calls_open(), 0);
}

/* Validation is slow, so only one document is submitted at a time. */
TEST(downloads_are_submitted_one_at_a_time)
{
	add_source("a", "one", 60);
	add_source("b", "two", 60);
	add_source("c", "three", 60);
	advance(1);
	respond_to("three", 200, "{\"c\":1}");
	respond_to("one", 200, "{\"a\":1}");
	respond_to("two", 200, "{\"b\":1}");
	assert_int_equal(m.n_jobs, 1);
	commit_all();
	assert_true(document_equals("a", "{\"a\":1}") && document_equals("b", "{\"b\":1}") &&
	    document_equals("c", "{\"c\":1}"));
	/* A full job queue is recorded as an error, and the next poll retries. */
	advance(60);
	m.n_jobs = ARRAY_LEN(m.jobs);
	respond_to("one", 200, "{\"a\":2}");
	m.n_jobs = 0;
	commit_all();
	assert_true(str_eq_c(error("a"), "the validation queue is full"));
	advance(60);
	respond_to("two", 200, "{\"b\":1}");
	respond_to("one", 200, "{\"a\":2}");
	commit_all();
	assert_true(document_equals("a", "{\"a\":2}"));
	assert_int_equal(error("a").len, 0);
}

/* Hanging servers occupy all download slots. A waiting source must get the next
 * free one. */
TEST(hanging_servers_do_not_starve_others)
{
	enum { HANGING = 20, AT_ONCE = 16 };

	for (int i = 0; i < HANGING; i++)
		add_source(arena_printf(m.f->arena, "a%02d", i), "hangs", 5);
	add_source("last", "shop", 5);
	advance(1);
	assert_int_equal(calls_open(), AT_ONCE);
	for (int round = 0; call_to("shop") == NULL; round++) {
		assert_true(round < 3);
		wall_ns += 10 * NS_PER_S;
		while (call_to("hangs") != NULL)
			fail_call("hangs", ERR_TIMEOUT, "no answer in 10 s");
		advance(0);
		assert_true(calls_open() <= AT_ONCE);
	}
	respond_to("shop", 200, "{\"a\":1}");
	commit_all();
	assert_true(document_equals("last", "{\"a\":1}"));
}

TEST(polling_survives_a_backward_clock_step)
{
	add_source("prices", "shop", 60);
	wall_ns += 24 * 3600 * NS_PER_S;
	advance(1);
	respond_to("shop", 200, "{\"a\":1}");
	commit_all();
	wall_ns -= 24 * 3600 * NS_PER_S;
	advance(60);
	respond_to("shop", 200, "{\"a\":2}");
	commit_all();
	assert_true(document_equals("prices", "{\"a\":2}"));
}

TEST(failure_to_send_is_recorded)
{
	add_source("prices", "shop", 60);
	calls.busy = true;
	advance(1);
	commit_all();
	assert_true(str_eq_c(error("prices"), "too many calls"));
	calls.busy = false;
	advance(60);
	respond_to("shop", 200, "{}");
	commit_all();
	assert_true(document_equals("prices", "{}"));
}

/* Bundles */

static void
add_bundle_source(const char *host)
{
	does(m.f, STATE_SET_BUNDLE_SOURCE,
	    json(m.f,
		"{\"region\":\"eu\",\"url\":"
		"\"http://%s/b.tar.gz\",\"every_ns\":60000000000}",
		host));
}

static struct str
bundle_error(void)
{
	return wire_str_or(wire_get(row_of(m.f, STATE_TABLE_PULL, "eu"), "error"), "text", STR(""));
}

/* Checks the headers of the pending request to `host`. */
static void
expect_headers(const char *host, const char *header)
{
	const struct http_call *call = call_to(host);

	assert_non_null(call);
	assert_string_equal(call->headers, header);
}

TEST(only_a_changed_bundle_is_pushed)
{
	struct str first = bundle_with_padding("3", 0), second = bundle_with_padding("4", 0);
	struct value version;

	add_bundle_source("shop");
	advance(1);
	expect_headers("shop", "");
	respond_with_etag("shop", 200, first, "\"1\"");
	commit_all();
	assert_int_equal(active(), 1);
	version = row_of(m.f, STATE_TABLE_VERSION, "eu/1");
	assert_text(version, "user", "regentd@1");
	assert_text(version, "from", "http://shop/b.tar.gz");
	advance(60);
	expect_headers("shop", "If-None-Match: \"1\"\n");
	respond_with_etag("shop", 304, STR(""), "\"1\"");
	/* A server without ETag support sends the same bytes again. */
	advance(60);
	respond_with_etag("shop", 200, first, "");
	assert_int_equal(m.n_jobs, 0);
	advance(60);
	expect_headers("shop", "");
	respond_with_etag("shop", 200, second, "");
	commit_all();
	assert_int_equal(active(), 2);
}

/* This also holds for a new leader that has not seen the bundle. */
TEST(a_rollback_holds_until_there_is_a_new_bundle)
{
	struct str first = bundle_with_padding("3", 0), second = bundle_with_padding("4", 0);

	add_bundle_source("shop");
	advance(1);
	respond_with_etag("shop", 200, first, "");
	commit_all();
	advance(60);
	respond_with_etag("shop", 200, second, "\"2\"");
	commit_all();
	does(m.f, STATE_ROLLBACK_BUNDLE, json(m.f, "{\"region\":\"eu\"}"));
	m.is_leader = false;
	advance(1);
	m.is_leader = true;
	advance(60);
	expect_headers("shop", "");
	respond_with_etag("shop", 200, second, "\"2\"");
	commit_all();
	assert_int_equal(active(), 1);
	advance(60);
	respond_with_etag("shop", 200, bundle_with_padding("5", 0), "\"3\"");
	commit_all();
	assert_int_equal(active(), 3);
}

TEST(rejected_bundle_is_cached)
{
	struct str good = bundle_with_padding("3", 0), bad = bundle_with_padding("nothing", 0);
	size_t n_log;

	add_bundle_source("shop");
	advance(1);
	respond_with_etag("shop", 200, good, "\"1\"");
	commit_all();
	advance(60);
	respond_with_etag("shop", 200, bad, "\"2\"");
	commit_all();
	assert_int_equal(active(), 1);
	assert_true(str_find(bundle_error(), STR("does not compile"), 0) >= 0);
	n_log = m.n_log;
	advance(60);
	expect_headers("shop", "If-None-Match: \"2\"\n");
	respond_with_etag("shop", 304, STR(""), "");
	advance(60);
	respond_with_etag("shop", 200, bad, "\"2\"");
	assert_int_equal(m.n_jobs, 0);
	assert_int_equal(m.n_log, n_log); /* the error is unchanged */
	/* The cached rejection expires. */
	advance(600);
	expect_headers("shop", "");
	respond_with_etag("shop", 200, bad, "\"2\"");
	assert_int_equal(m.n_jobs, 1);
	commit_all();
	/* A rejection cached while the clock was ahead is discarded. */
	advance(-86400);
	expect_headers("shop", "");
	respond_with_etag("shop", 200, bad, "\"2\"");
	assert_int_equal(m.n_jobs, 1);
	commit_all();
	/* The source serves the active bundle again. */
	advance(60);
	respond_with_etag("shop", 200, good, "\"1\"");
	assert_int_equal(m.n_jobs, 0);
	commit_all();
	assert_int_equal(bundle_error().len, 0);
	assert_int_equal(active(), 1);
}

TEST(failing_source_backs_off)
{
	int waited;

	add_bundle_source("shop");
	advance(1);
	for (int i = 0; i < 6; i++) {
		respond_to("shop", 503, "");
		commit_all();
		for (waited = 0; call_to("shop") == NULL; waited++)
			advance(1);
		assert_in_range(waited, i == 0 ? 1 : 60, 601);
	}
	assert_true(waited > 300);
	assert_true(str_eq_c(bundle_error(), "the server returned HTTP status 503"));
	respond_with_etag("shop", 200, bundle_with_padding("3", 0), "");
	commit_all();
	assert_int_equal(active(), 1);
	advance(60);
	assert_non_null(call_to("shop"));
}

TEST(token_is_sent_only_to_its_url_prefix)
{
	char path[64], row[128];
	const char *rows[] = { row };
	struct diag diag = { 0 };

	snprintf(path, sizeof(path), "%s/token", m.f->dir);
	snprintf(row, sizeof(row), "http://shop/ token=%s", path);
	config.pull_servers = (struct config_list){ rows, 1 };
	add_bundle_source("shop");
	advance(1);
	commit_all();
	assert_true(bundle_error().len != 0); /* the token file is missing */
	assert_int_equal(file_write(path, "secret\n", 7, &diag), OK);
	advance(60);
	expect_headers("shop", "Authorization: Bearer secret\n");
	respond_to("shop", 503, "");
	add_bundle_source("shop.example");
	advance(1);
	expect_headers("shop.example", "");
	config.pull_servers.n = 0;
}
