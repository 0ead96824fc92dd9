/* Documents and bundles that are fetched: when, what becomes of what comes, and of
 * what does not. */
#include "unit/controller/bundle_helpers.h"
#include "unit/controller/fake_http_client.h"
#include "controller/bundles/poller.h"

static int64_t wall_ns;
static struct source_poller *poller;

/* The linker puts it in place of clock_wall_ns (module.mk). */
int64_t __wrap_clock_wall_ns(void);

int64_t
__wrap_clock_wall_ns(void)
{
	return wall_ns;
}

static struct controller_config config = { .id = 1, .scale_ms = 10000,
	.prometheus_url = "" };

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

/* An operator has a document pulled. */
static void
pull(const char *path, const char *host, int every_s)
{
	does(m.f, STATE_PULL_DATA, json(m.f, "{\"region\":\"eu\",\"path\":"
	    "\"%s\",\"url\":\"http://%s/doc\",\"every_ns\":%lld}", path, host,
	    (long long)every_s * NS_PER_S));
}

/* Time goes by, and the timer rings. */
static void
after(int s)
{
	wall_ns += s * NS_PER_S;
	ring();
}

/* What came is checked and committed. */
static void
put_all(void)
{
	while (m.n_jobs != 0 || m.n_done < m.n_log) {
		work();
		log_apply_all();
	}
}

static struct value
row(const char *path)
{
	return row_of(m.f, STATE_TABLE_DATA,
	    arena_printf(m.f->arena, "eu/%s", path));
}

/* Has the document these bytes? */
static bool
is_there(const char *path, const char *text)
{
	char hex[SHA256_HEX_SIZE];

	sha256_hex(text, strlen(text), hex);
	return str_eq_c(wire_str_or(row(path), "sha256", STR("")), hex);
}

/* What the row says went wrong; "" = nothing. */
static struct str
error(const char *path)
{
	return wire_str_or(wire_get(row(path), "error"), "text", STR(""));
}

static void
a_document_is_fetched_on_the_grid_of_its_interval(void **state)
{
	UNUSED(state);
	pull("prices", "shop", 60);
	after(1);
	answers("shop", 200, "{\"a\":1}");
	put_all();
	assert_true(is_there("prices", "{\"a\":1}"));
	/* Whoever leads next fetches it at the same times: 1000020, ...80. */
	after(15);
	assert_null(call_to("shop"));
	after(1);
	answers("shop", 200, "{\"a\":2}");
	put_all();
	assert_true(is_there("prices", "{\"a\":2}"));
	after(59);
	assert_null(call_to("shop"));
	after(1);
	assert_non_null(call_to("shop"));
}

static void
what_goes_wrong_leaves_the_last_good_one(void **state)
{
	size_t noted;

	UNUSED(state);
	pull("prices", "shop", 60);
	after(1);
	answers("shop", 200, "{\"a\":1}");
	put_all();
	after(60);
	answers("shop", 503, "{\"a\":2}");
	put_all();
	assert_true(is_there("prices", "{\"a\":1}"));
	assert_true(str_eq_c(error("prices"), "the server answered 503"));
	/* The same again is no news, and costs no entry of the log. */
	noted = m.n_log;
	after(60);
	answers("shop", 503, "");
	assert_int_equal(m.n_log, noted);
	after(60);
	fails("shop", ERR_TIMEOUT, "no answer in 10 s");
	put_all();
	assert_true(str_eq_c(error("prices"), "no answer in 10 s"));
	after(60);
	answers("shop", 200, "<html>");
	put_all();
	assert_true(is_there("prices", "{\"a\":1}"));
	assert_true(str_find(error("prices"), STR("it is"), 0) >= 0);
	/* It comes back as it was: there is nothing to commit but that. */
	noted = m.n_log;
	after(60);
	answers("shop", 200, "{\"a\":1}");
	put_all();
	assert_int_equal(m.n_log, noted + 1);
	assert_int_equal(error("prices").len, 0);
	assert_true(is_there("prices", "{\"a\":1}"));
}

/* The URL was changed, or the document is the operator's own again, while the
 * server still thought. */
static void
what_nobody_wants_any_more_is_not_put(void **state)
{
	UNUSED(state);
	pull("prices", "old", 60);
	after(1);
	pull("prices", "new", 60);
	after(1);
	assert_null(call_to("new")); /* one fetch of a document at a time */
	answers("old", 200, "{\"a\":1}");
	put_all();
	assert_int_equal(error("prices").len, 0);
	assert_false(is_there("prices", "{\"a\":1}"));
	after(1); /* and not at the end of the interval */
	answers("new", 200, "{\"a\":2}");
	put_all();
	assert_true(is_there("prices", "{\"a\":2}"));
	after(60);
	does(m.f, STATE_DELETE_DATA, json(m.f, "{\"region\":\"eu\","
	    "\"path\":\"prices\"}"));
	answers("new", 200, "{\"a\":3}");
	put_all();
	assert_false(value_defined(row("prices")));
	after(60);
	after(60);
	assert_int_equal(calls_open(), 0);
}

static void
only_the_leader_fetches_and_says_how_it_went(void **state)
{
	UNUSED(state);
	pull("prices", "shop", 60);
	m.leads = false;
	after(1);
	assert_int_equal(calls.n, 0);
	m.leads = true;
	after(1);
	m.leads = false;
	answers("shop", 500, "");
	put_all();
	assert_int_equal(m.n_log, 0);
	m.leads = true;
	m.rt.stopping = true;
	after(60);
	assert_int_equal(calls_open(), 0);
}

/* Vetting takes a worker for long: the others are for ticks. */
static void
what_came_is_put_one_after_the_other(void **state)
{
	UNUSED(state);
	pull("a", "one", 60);
	pull("b", "two", 60);
	pull("c", "three", 60);
	after(1);
	answers("three", 200, "{\"c\":1}");
	answers("one", 200, "{\"a\":1}");
	answers("two", 200, "{\"b\":1}");
	assert_int_equal(m.n_jobs, 1);
	put_all();
	assert_true(is_there("a", "{\"a\":1}") && is_there("b", "{\"b\":1}") &&
	    is_there("c", "{\"c\":1}"));
	/* Nobody has time: that is said, and it comes again. */
	after(60);
	m.n_jobs = ARRAY_LEN(m.jobs);
	answers("one", 200, "{\"a\":2}");
	m.n_jobs = 0;
	put_all();
	assert_true(str_eq_c(error("a"), "too much to do"));
	after(60);
	answers("two", 200, "{\"b\":1}");
	answers("one", 200, "{\"a\":2}");
	put_all();
	assert_true(is_there("a", "{\"a\":2}"));
	assert_int_equal(error("a").len, 0);
}

/* Servers that never answer keep all places: those that wait for one come first
 * when one is free, or a document behind them would never be fetched. */
static void
many_that_hang_keep_nobody_out(void **state)
{
	enum { HANGING = 20, AT_ONCE = 16 };

	UNUSED(state);
	for (int i = 0; i < HANGING; i++)
		pull(arena_printf(m.f->arena, "a%02d", i), "hangs", 5);
	pull("last", "shop", 5);
	after(1);
	assert_int_equal(calls_open(), AT_ONCE);
	for (int round = 0; call_to("shop") == NULL; round++) {
		assert_true(round < 3);
		wall_ns += 10 * NS_PER_S;
		while (call_to("hangs") != NULL)
			fails("hangs", ERR_TIMEOUT, "no answer in 10 s");
		after(0);
		assert_true(calls_open() <= AT_ONCE);
	}
	answers("shop", 200, "{\"a\":1}");
	put_all();
	assert_true(is_there("last", "{\"a\":1}"));
}

static void
a_clock_that_was_ahead_stops_nothing(void **state)
{
	UNUSED(state);
	pull("prices", "shop", 60);
	wall_ns += 24 * 3600 * NS_PER_S;
	after(1);
	answers("shop", 200, "{\"a\":1}");
	put_all();
	wall_ns -= 24 * 3600 * NS_PER_S;
	after(60);
	answers("shop", 200, "{\"a\":2}");
	put_all();
	assert_true(is_there("prices", "{\"a\":2}"));
}

static void
a_call_that_cannot_be_made_is_told(void **state)
{
	UNUSED(state);
	pull("prices", "shop", 60);
	calls.busy = true;
	after(1);
	put_all();
	assert_true(str_eq_c(error("prices"), "too many calls"));
	calls.busy = false;
	after(60);
	answers("shop", 200, "{}");
	put_all();
	assert_true(is_there("prices", "{}"));
}

/* -- bundles ------------------------------------------------------------------- */

static void
pull_bundle(const char *host)
{
	does(m.f, STATE_PULL_BUNDLE, json(m.f, "{\"region\":\"eu\",\"url\":"
	    "\"http://%s/b.tar.gz\",\"every_ns\":60000000000}", host));
}

static struct str
bundle_error(void)
{
	return wire_str_or(wire_get(row_of(m.f, STATE_TABLE_PULL, "eu"),
	    "error"), "text", STR(""));
}

/* The server is asked with this header. */
static void
asked_with(const char *host, const char *header)
{
	const struct http_call *call = call_to(host);

	assert_non_null(call);
	assert_string_equal(call->headers, header);
}

static void
a_bundle_is_pushed_when_it_is_a_new_one(void **state)
{
	struct str first = bundle_of("3", 0), second = bundle_of("4", 0);
	struct value version;

	UNUSED(state);
	pull_bundle("shop");
	after(1);
	asked_with("shop", "");
	answers_as("shop", 200, first, "\"1\"");
	put_all();
	assert_int_equal(active(), 1);
	version = row_of(m.f, STATE_TABLE_VERSION, "eu/1");
	assert_text(version, "by", "regentd@1");
	assert_text(version, "from", "http://shop/b.tar.gz");
	after(60);
	asked_with("shop", "If-None-Match: \"1\"\n");
	answers_as("shop", 304, STR(""), "\"1\"");
	/* A server without such a thing sends the same again. */
	after(60);
	answers_as("shop", 200, first, "");
	assert_int_equal(m.n_jobs, 0);
	after(60);
	asked_with("shop", "");
	answers_as("shop", 200, second, "");
	put_all();
	assert_int_equal(active(), 2);
}

/* Also under a leader that never saw the bundle. */
static void
a_rollback_holds_until_there_is_a_new_bundle(void **state)
{
	struct str first = bundle_of("3", 0), second = bundle_of("4", 0);

	UNUSED(state);
	pull_bundle("shop");
	after(1);
	answers_as("shop", 200, first, "");
	put_all();
	after(60);
	answers_as("shop", 200, second, "\"2\"");
	put_all();
	does(m.f, STATE_ROLLBACK, json(m.f, "{\"region\":\"eu\"}"));
	m.leads = false;
	after(1);
	m.leads = true;
	after(60);
	asked_with("shop", "");
	answers_as("shop", 200, second, "\"2\"");
	put_all();
	assert_int_equal(active(), 1);
	after(60);
	answers_as("shop", 200, bundle_of("5", 0), "\"3\"");
	put_all();
	assert_int_equal(active(), 3);
}

static void
a_refused_bundle_is_not_compiled_each_time(void **state)
{
	struct str good = bundle_of("3", 0), bad = bundle_of("nothing", 0);
	size_t noted;

	UNUSED(state);
	pull_bundle("shop");
	after(1);
	answers_as("shop", 200, good, "\"1\"");
	put_all();
	after(60);
	answers_as("shop", 200, bad, "\"2\"");
	put_all();
	assert_int_equal(active(), 1);
	assert_true(str_find(bundle_error(), STR("does not compile"), 0) >= 0);
	noted = m.n_log;
	after(60);
	asked_with("shop", "If-None-Match: \"2\"\n");
	answers_as("shop", 304, STR(""), "");
	after(60);
	answers_as("shop", 200, bad, "\"2\"");
	assert_int_equal(m.n_jobs, 0);
	assert_int_equal(m.n_log, noted); /* the same again is no news */
	/* What it was refused for may have changed. */
	after(600);
	asked_with("shop", "");
	answers_as("shop", 200, bad, "\"2\"");
	assert_int_equal(m.n_jobs, 1);
	put_all();
	/* Nor is it refused until a clock that was ahead would say so. */
	after(-86400);
	asked_with("shop", "");
	answers_as("shop", 200, bad, "\"2\"");
	assert_int_equal(m.n_jobs, 1);
	put_all();
	/* The one that decides is there again. */
	after(60);
	answers_as("shop", 200, good, "\"1\"");
	assert_int_equal(m.n_jobs, 0);
	put_all();
	assert_int_equal(bundle_error().len, 0);
	assert_int_equal(active(), 1);
}

static void
a_server_that_fails_is_asked_less_often(void **state)
{
	int waited;

	UNUSED(state);
	pull_bundle("shop");
	after(1);
	for (int i = 0; i < 6; i++) {
		answers("shop", 503, "");
		put_all();
		for (waited = 0; call_to("shop") == NULL; waited++)
			after(1);
		assert_in_range(waited, i == 0 ? 1 : 60, 601);
	}
	assert_true(waited > 300);
	assert_true(str_eq_c(bundle_error(), "the server answered 503"));
	answers_as("shop", 200, bundle_of("3", 0), "");
	put_all();
	assert_int_equal(active(), 1);
	after(60);
	assert_non_null(call_to("shop"));
}

static void
a_token_goes_only_where_it_belongs(void **state)
{
	static const char *const climbing[] = { "http://shop/a/../b",
		"http://shop/a/%2e%2e/b", "http://shop/a/%2E./b" };
	char path[64], row[128];
	const char *rows[] = { row }, *token;
	struct diag diag = { 0 };

	UNUSED(state);
	snprintf(path, sizeof(path), "%s/token", m.f->dir);
	snprintf(row, sizeof(row), "http://shop/ %s", path);
	config.pull_tokens = (struct config_texts){ rows, 1 };
	pull_bundle("shop");
	after(1);
	put_all();
	assert_true(bundle_error().len != 0); /* there is no such file */
	assert_int_equal(file_write(path, "secret\n", 7, &diag), OK);
	after(60);
	asked_with("shop", "Authorization: Bearer secret\n");
	answers("shop", 503, "");
	for (size_t i = 0; i < ARRAY_LEN(climbing); i++)
		assert_int_equal(pull_token(&config, climbing[i], m.f->arena,
		    &token, &diag), ERR_INVAL);
	pull_bundle("shop.example");
	after(1);
	asked_with("shop.example", "");
	config.pull_tokens.n = 0;
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, begin, end)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_document_is_fetched_on_the_grid_of_its_interval),
		CASE(what_goes_wrong_leaves_the_last_good_one),
		CASE(what_nobody_wants_any_more_is_not_put),
		CASE(only_the_leader_fetches_and_says_how_it_went),
		CASE(what_came_is_put_one_after_the_other),
		CASE(many_that_hang_keep_nobody_out),
		CASE(a_clock_that_was_ahead_stops_nothing),
		CASE(a_call_that_cannot_be_made_is_told),
		CASE(a_bundle_is_pushed_when_it_is_a_new_one),
		CASE(a_rollback_holds_until_there_is_a_new_bundle),
		CASE(a_refused_bundle_is_not_compiled_each_time),
		CASE(a_server_that_fails_is_asked_less_often),
		CASE(a_token_goes_only_where_it_belongs),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
