/* What targets ask of monitoring: which questions are asked, for which time, and
 * what a tick gets of the answers. */
#include "unit/controller/fake_http_client.h"
#include "controller/windows/prometheus.h"

enum { TICK_S = 1700000010 };

static struct controller_config config = { .id = 1,
	.prometheus_url = "http://prom" };

static int
begin(void **state)
{
	member_open(state);
	m.rt.config = &config;
	calls.n = 0;
	calls.busy = false;
	m.prometheus = keep_alive(prometheus_new(&m.rt, &m.replica));
	return 0;
}

static int
end(void **state)
{
	prometheus_stop(m.prometheus);
	return member_close(state);
}

static void
target(const char *name, const char *queries)
{
	does(m.f, STATE_PUT_TARGET, json(m.f, "{\"key\":"
	    "\"eu/shop/deployment/%s\",\"spec\":{\"min\":1,\"max\":9,"
	    "\"queries\":%s}}", name, queries));
}

static bool
ready(int64_t tick_s)
{
	return prometheus_poll(m.prometheus, tick_s * NS_PER_S);
}

static const char *
number(const char *n)
{
	return arena_printf(m.f->arena, "{\"status\":\"success\",\"data\":{"
	    "\"resultType\":\"vector\",\"result\":[{\"metric\":{},\"value\":"
	    "[1,\"%s\"]}]}}", n);
}

/* What the tick gets. */
static void
gets(int64_t tick_s, const char *want)
{
	struct value is = prometheus_results(m.prometheus, tick_s * NS_PER_S,
	    m.f->arena);
	struct buf text = { 0 };

	if (want != NULL && value_eq(is, json(m.f, "%s", want)))
		return;
	if (want == NULL && !value_defined(is))
		return;
	value_to_json(is, JSON_COMPACT, &text);
	fail_msg("%s, want %s", buf_cstr(&text),
	    want == NULL ? "nothing" : want);
}

static void
a_tick_waits_for_its_answers(void **state)
{
	UNUSED(state);
	target("web", "{\"jobs\":\"sum(jobs)\",\"lag\":\"max(lag)\"}");
	assert_false(ready(TICK_S));
	assert_false(ready(TICK_S)); /* nor is it asked again */
	work();
	assert_int_equal(calls_open(), 2);
	assert_non_null(strstr(call_to("jobs")->url, "time=1700000010"));
	answers("jobs", 200, number("7"));
	assert_false(ready(TICK_S));
	gets(TICK_S, NULL);
	answers("lag", 200, number("0.5"));
	assert_true(ready(TICK_S));
	gets(TICK_S, "{\"eu/shop/deployment/web\":{\"jobs\":7,\"lag\":0.5}}");
	/* They are of that time, and of no other. */
	gets(TICK_S + 10, NULL);
	assert_false(ready(TICK_S + 10));
	gets(TICK_S, NULL);
}

static void
the_same_question_is_asked_once(void **state)
{
	UNUSED(state);
	target("api", "{\"jobs\":\"sum(jobs)\"}");
	target("web", "{\"todo\":\"sum(jobs)\",\"lag\":\"max(lag)\"}");
	assert_false(ready(TICK_S));
	work();
	assert_int_equal(calls.n, 2);
	answers("jobs", 200, number("7"));
	answers("lag", 200, number("1"));
	gets(TICK_S, "{\"eu/shop/deployment/api\":{\"jobs\":7},"
	    "\"eu/shop/deployment/web\":{\"todo\":7,\"lag\":1}}");
}

/* Who looks for a sudden drop of the calls need not remember how many there were.
 * What everybody waits for is asked first. */
static void
how_many_called_a_minute_before_is_asked_too(void **state)
{
	UNUSED(state);
	target("api", "{\"request_rate\":\"calls\",\"jobs\":\"jobs\"}");
	target("web", "{\"request_rate\":\"calls\"}");
	assert_false(ready(TICK_S));
	work();
	assert_int_equal(calls.n, 3);
	assert_non_null(strstr(calls.items[2].url,
	    "calls&time=1699999950.000"));
	answers("calls&time=1700000010", 200, number("5"));
	answers("calls&time=1699999950", 200, number("90"));
	answers("jobs", 200, number("1"));
	gets(TICK_S, "{\"eu/shop/deployment/api\":{\"jobs\":1,\"request_rate\":"
	    "5,\"request_rate a minute before\":90},"
	    "\"eu/shop/deployment/web\":{\"request_rate\":5,"
	    "\"request_rate a minute before\":90}}");
}

/* A policy sees null, not the number of before. */
static void
without_an_answer_there_is_no_number(void **state)
{
	UNUSED(state);
	target("web", "{\"a\":\"a\",\"b\":\"b\",\"c\":\"c\"}");
	assert_false(ready(TICK_S));
	work();
	answers("query=a", 200, number("1"));
	answers("query=b", 500, "");
	fails("query=c", ERR_TIMEOUT, "no answer");
	assert_true(ready(TICK_S));
	gets(TICK_S, "{\"eu/shop/deployment/web\":{\"a\":1,\"b\":null,"
	    "\"c\":null}}");
	assert_false(ready(TICK_S + 10));
	work();
	answers("query=a", 200, number("2"));
	assert_false(ready(TICK_S + 10));
	ring(); /* so long no tick waits */
	assert_true(ready(TICK_S + 10));
	assert_int_equal(calls_open(), 0);
	gets(TICK_S + 10, "{\"eu/shop/deployment/web\":{\"a\":2,\"b\":null,"
	    "\"c\":null}}");
}

static void
so_many_are_asked_at_once_and_no_more(void **state)
{
	enum { TARGETS = 10, AT_ONCE = 32 };
	size_t answered = 0;

	UNUSED(state);
	for (int i = 0; i < TARGETS; i++)
		target(arena_printf(m.f->arena, "t%d", i), arena_printf(
		    m.f->arena, "{\"a\":\"a%d\",\"b\":\"b%d\",\"c\":\"c%d\","
		    "\"d\":\"d%d\"}", i, i, i, i));
	assert_false(ready(TICK_S));
	work();
	while (!ready(TICK_S)) {
		assert_int_equal(calls_open(),
		    MIN(AT_ONCE, 4 * TARGETS - answered));
		answers("query", 200, number("1"));
		answered++;
	}
	assert_int_equal(answered, 4 * TARGETS);
}

static void
nobody_waits_for_what_is_not_asked(void **state)
{
	UNUSED(state);
	target("web", "{}");
	assert_false(ready(TICK_S));
	work();
	assert_true(ready(TICK_S));
	gets(TICK_S, NULL);
	target("web", "{\"a\":\"a\"}");
	/* All workers are busy. */
	m.n_jobs = ARRAY_LEN(m.jobs);
	assert_true(ready(TICK_S + 10));
	m.n_jobs = 0;
	/* No call can be made. */
	calls.busy = true;
	assert_false(ready(TICK_S + 20));
	work();
	assert_true(ready(TICK_S + 20));
	gets(TICK_S + 20, "{\"eu/shop/deployment/web\":{\"a\":null}}");
	/* Nobody named a server. */
	config.prometheus_url = "";
	assert_true(ready(TICK_S + 30));
	config.prometheus_url = "http://prom";
	assert_int_equal(m.n_jobs, 0);
}

/* Who explains a target uses the newest answers; only the leader has any. */
static void
the_newest_answers_are_for_explaining(void **state)
{
	struct value newest;

	UNUSED(state);
	target("web", "{\"a\":\"a\"}");
	assert_false(prometheus_latest(m.prometheus, m.f->arena, &newest));
	assert_false(ready(TICK_S));
	work();
	assert_false(prometheus_latest(m.prometheus, m.f->arena, &newest));
	answers("query=a", 200, number("3"));
	assert_true(prometheus_latest(m.prometheus, m.f->arena, &newest));
	assert_true(value_eq(newest,
	    json(m.f, "{\"eu/shop/deployment/web\":{\"a\":3}}")));
	m.leads = false;
	assert_false(prometheus_latest(m.prometheus, m.f->arena, &newest));
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, begin, end)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		CASE(a_tick_waits_for_its_answers),
		CASE(the_same_question_is_asked_once),
		CASE(how_many_called_a_minute_before_is_asked_too),
		CASE(without_an_answer_there_is_no_number),
		CASE(so_many_are_asked_at_once_and_no_more),
		CASE(nobody_waits_for_what_is_not_asked),
		CASE(the_newest_answers_are_for_explaining),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
