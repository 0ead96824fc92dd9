/* Scrapes, against a real HTTP server on the same loop. */
#include "fixture.h"

#include <math.h>

#include "net/http/http.h"

enum { WAIT_MS = 20000, STEP_MS = 20 };

struct world {
	uv_loop_t loop;
	struct arena *arena;
	struct gather gather;
	struct http_server *server;
	struct scrapes *scrapes;
	const char *text; /* what the endpoint says */
	const char *type;
	unsigned status, asked;
	bool answers_late;
	uv_timer_t step;
	uint64_t good; /* answers that are waited for */
	int64_t deadline_ns;
};

static void
serve(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct world *world = owner;

	UNUSED(request);
	world->asked++;
	answer->status = world->status;
	answer->content_type = world->type;
	buf_add_c(&answer->body, world->text);
}

static const struct http_route routes[] = {
	{ "GET", "/metrics", HTTP_ANYBODY, serve, "" },
};

static struct world *
world_new(const char *rules)
{
	struct world *world = mem_zalloc(sizeof(*world));
	struct http_config config = { .door.address = "127.0.0.1:0",
		.routes = routes, .n_routes = ARRAY_LEN(routes),
		.door.owner = world };
	struct diag diag = { 0 };
	const char *yaml;

	world->arena = arena_new();
	world->status = 200;
	world->type = "text/plain; version=0.0.4";
	gather_init(&world->gather);
	log_init("test", LOG_TEXT, LOG_ERROR);
	assert_int_equal(uv_loop_init(&world->loop), 0);
	assert_int_equal(http_server_new(&world->loop, &config,
	    &world->server, &diag), OK);
	yaml = arena_printf(world->arena, "- url: http://127.0.0.1:%u/metrics\n"
	    "  interval_s: 2s\n  bytes_max: 4096\n  rules:\n%s",
	    http_server_port(world->server), rules);
	if (scrapes_open(&world->loop, world->arena,
	    gather_yaml(world->arena, yaml), false, &world->gather.owner,
	    &world->scrapes, &diag) != OK)
		fail_msg("%s", diag.text);
	assert_int_equal(uv_timer_init(&world->loop, &world->step), 0);
	world->step.data = world;
	return world;
}

static void
world_free(struct world *world)
{
	scrapes_close(world->scrapes);
	http_server_free(world->server);
	uv_close((uv_handle_t *)&world->step, NULL);
	IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
	assert_int_equal(uv_loop_close(&world->loop), 0);
	arena_free(world->arena);
	mem_free(world);
}

/* "up" is told when an answer was taken, so it is unset before. */
static void
world_step(uv_timer_t *timer)
{
	struct world *world = timer->data;

	assert_true(clock_mono_ns() < world->deadline_ns);
	if (gather_fact(&world->gather, "up") >= 0)
		uv_stop(&world->loop);
}

/* One scrape with this text, and the seconds until the next one. */
static void
scrape(struct world *world, const char *text)
{
	world->text = text;
	world->gather.n_facts = 0;
	scrapes_poll(world->scrapes); /* asks */
	world->deadline_ns = clock_mono_ns() + WAIT_MS * NS_PER_MS;
	uv_timer_start(&world->step, world_step, STEP_MS, STEP_MS);
	IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
	uv_timer_stop(&world->step);
	scrapes_poll(world->scrapes);
}

static const struct signal_sums *
sums(const struct world *world, const char *name)
{
	return &gather_get(&world->gather, name)->sums;
}

static const char *const counting =
    "  - {match: r_total, target: a, signal: requests}\n"
    "  - {match: r_total, tags: {code: '5*'}, target: a, signal: errors}\n";

static void
a_counter_counts_from_its_first_value_on(void **state)
{
	struct world *world = world_new(counting);

	UNUSED(state);
	scrape(world, "r_total{code=\"200\"} 1000\nr_total{code=\"503\"} 50\n");
	assert_int_equal(sums(world, "a")->requests, 0);
	scrape(world, "r_total{code=\"200\"} 1010\nr_total{code=\"503\"} 54\n");
	scrape(world, "r_total{code=\"200\"} 1010\nr_total{code=\"503\"} 54\n");
	assert_int_equal(sums(world, "a")->requests, 14);
	assert_int_equal(sums(world, "a")->errors, 4);
	assert_true(gather_fact(&world->gather, "up") == 1);
	world_free(world);
}

static void
counts_are_spread_over_the_seconds(void **state)
{
	struct world *world = world_new(counting);

	UNUSED(state);
	scrape(world, "r_total{code=\"500\"} 0\n");
	scrape(world, "r_total{code=\"500\"} 7\n");
	/* One of its two seconds is over. */
	assert_int_equal(sums(world, "a")->requests, 4);
	assert_int_equal(sums(world, "a")->errors, 4);
	scrapes_poll(world->scrapes);
	assert_int_equal(sums(world, "a")->requests, 7);
	world_free(world);
}

static void
a_counter_that_was_reset_counts_from_zero(void **state)
{
	struct world *world = world_new(counting);

	UNUSED(state);
	scrape(world, "r_total{code=\"200\"} 1000\n");
	scrape(world, "r_total{code=\"200\"} 5\n");
	scrape(world, "r_total{code=\"200\"} 5\n");
	assert_int_equal(sums(world, "a")->requests, 5);
	world_free(world);
}

static void
a_new_series_starts_where_it_is_seen(void **state)
{
	struct world *world = world_new(counting);

	UNUSED(state);
	scrape(world, "r_total{code=\"200\"} 1\n");
	scrape(world, "r_total{code=\"200\"} 1\nr_total{code=\"500\"} 900\n");
	scrape(world, "r_total{code=\"200\"} 1\nr_total{code=\"500\"} 901\n");
	scrape(world, "");
	assert_int_equal(sums(world, "a")->requests, 1);
	assert_int_equal(sums(world, "a")->errors, 1);
	world_free(world);
}

static void
gauges_are_averaged_and_replicas_summed(void **state)
{
	struct world *world = world_new(
	    "  - {match: cpu, target: a, signal: cpu, scale: 0.01}\n"
	    "  - {match: up, target: a, signal: replicas}\n"
	    "  - {match: ready, target: a, signal: ready}\n");
	const struct gather_name *a;

	UNUSED(state);
	scrape(world, "# TYPE cpu gauge\ncpu{pod=\"1\"} 20\ncpu{pod=\"2\"} 60\n"
	    "up{pod=\"1\"} 1\nup{pod=\"2\"} 1\ncpu{pod=\"3\"} NaN\n"
	    "ready{pod=\"1\"} 1\nready{pod=\"2\"} 0\n");
	a = gather_get(&world->gather, "a");
	assert_int_equal(a->sums.cpu_n, 2);
	assert_true(fabs(a->sums.cpu_sum - 0.8) < 1e-9);
	assert_int_equal(a->replicas, 2);
	assert_int_equal(a->ready, 1);
	world_free(world);
}

static void
a_gauge_by_name_is_summed_and_told_each_second(void **state)
{
	struct world *world = world_new(
	    "  - {match: waiting, target: a, signal: gauge, name: depth,\n"
	    "     scale: 2}\n");
	const struct gather_name *a;

	UNUSED(state);
	scrape(world, "# TYPE waiting gauge\nwaiting{queue=\"1\"} 20\n"
	    "waiting{queue=\"2\"} 60\nwaiting{queue=\"3\"} NaN\n");
	a = gather_get(&world->gather, "a");
	assert_true(a->gauge == 160);
	assert_true(a->n_gauges >= 1);
	scrape(world, "# TYPE waiting gauge\nwaiting{queue=\"1\"} -3\n");
	assert_true(gather_get(&world->gather, "a")->gauge == -6);
	/* With a part that is not known the whole is not. */
	scrape(world, "# TYPE waiting gauge\nwaiting{queue=\"1\"} 50\n"
	    "waiting{queue=\"2\"} -1\nwaiting{queue=\"3\"} 50\n");
	assert_true(gather_get(&world->gather, "a")->gauge == -2);
	/* Not there, not known. */
	scrape(world, "");
	scrape(world, "");
	a = gather_get(&world->gather, "a");
	scrape(world, "");
	assert_int_equal(gather_get(&world->gather, "a")->n_gauges,
	    a->n_gauges);
	world_free(world);
}

static void
a_gauge_that_is_gone_is_not_told_beside_a_counter(void **state)
{
	struct world *world = world_new(
	    "  - {match: waiting, target: a, signal: gauge, name: depth}\n"
	    "  - {match: r_total, target: a, signal: requests}\n");
	size_t n;

	UNUSED(state);
	scrape(world, "r_total 1\nwaiting 5\n");
	scrape(world, "r_total 2\nwaiting 5\n");
	scrape(world, "r_total 3\n");
	n = gather_get(&world->gather, "a")->n_gauges;
	scrape(world, "r_total 4\n");
	scrape(world, "r_total 5\n");
	assert_int_equal(gather_get(&world->gather, "a")->n_gauges, n);
	assert_true(gather_get(&world->gather, "a")->sums.requests >= 3);
	world_free(world);
}

static void
a_gauge_may_be_how_fast_a_counter_grows(void **state)
{
	struct world *world = world_new(
	    "  - {match: cpu_seconds_total, target: a, signal: cpu}\n"
	    "  - {match: raw, target: b, signal: cpu, counter: true}\n");
	const struct gather_name *a;

	UNUSED(state);
	scrape(world, "# TYPE cpu_seconds_total counter\n"
	    "cpu_seconds_total 100\nraw 5\n");
	assert_int_equal(sums(world, "a")->cpu_n, 0);
	scrape(world, "# TYPE cpu_seconds_total counter\n"
	    "cpu_seconds_total 101\nraw 5\n");
	a = gather_get(&world->gather, "a");
	assert_int_equal(a->sums.cpu_n, 1);
	assert_true(a->sums.cpu_sum > 0 && isfinite(a->sums.cpu_sum));
	assert_true(sums(world, "b")->cpu_n == 1 &&
	    sums(world, "b")->cpu_sum == 0);
	world_free(world);
}

static const char *const timing =
    "  - {match: d, target: '${job}', signal: calls, unit: s,"
    " slow_ms: 500}\n"
    "  - {match: d_count, target: n, signal: requests}\n";

#define HISTOGRAM(a, b, c) \
	"# TYPE d histogram\nd_bucket{job=\"x\",le=\"0.1\"} " #a "\n" \
	"d_bucket{job=\"x\",le=\"1\"} " #b "\n" \
	"d_bucket{job=\"x\",le=\"+Inf\"} " #c "\n" \
	"d_sum{job=\"x\"} 12\nd_count{job=\"x\"} " #c "\n"

static void
a_histogram_becomes_ours(void **state)
{
	struct world *world = world_new(timing);
	const struct gather_name *x;

	UNUSED(state);
	scrape(world, HISTOGRAM(100, 100, 100));
	assert_int_equal(gather_get(&world->gather, "x")->latency.total, 0);
	scrape(world, HISTOGRAM(150, 190, 200));
	scrape(world, HISTOGRAM(150, 190, 200));
	x = gather_get(&world->gather, "x");
	assert_int_equal(x->latency.total, 100);
	assert_int_equal(x->sums.requests, 100);
	/* Of the forty between 0.1 s and 1 s those above 0.5 s, and the ten
	 * beyond. */
	assert_int_equal(x->sums.slow, 40 - 18 + 10);
	assert_true(hist_quantile(&x->latency, 0.25) < 60e3);
	/* What is beyond the last bound is taken for that. */
	assert_true(fabs(hist_quantile(&x->latency, 0.999) / 1e6 - 1) < 0.02);
	assert_int_equal(sums(world, "n")->requests, 100);
	world_free(world);
}

static void
a_histogram_that_was_reset_counts_from_zero(void **state)
{
	struct world *world = world_new(timing);

	UNUSED(state);
	scrape(world, HISTOGRAM(100, 100, 100));
	scrape(world, HISTOGRAM(3, 200, 210)); /* one went back: all did */
	scrape(world, HISTOGRAM(3, 200, 210));
	assert_int_equal(sums(world, "x")->requests, 210);
	world_free(world);
}

static void
a_histogram_that_makes_no_sense_is_bad(void **state)
{
	struct world *world = world_new(timing);

	UNUSED(state);
	scrape(world, HISTOGRAM(1, 1, 1));
	scrape(world, HISTOGRAM(9, 5, 10)); /* not cumulative */
	assert_int_equal(world->gather.fates[SOURCE_BAD], 1);
	scrape(world, "# TYPE d histogram\nd_bucket{job=\"x\",le=\"7\"} 99\n");
	scrape(world, "d_bucket{job=\"x\",le=\"z\"} 9\nd_bucket{job=\"x\"} 9\n"
	    "d_bucket{job=\"x\",le=\"NaN\"} 9\n");
	assert_int_equal(gather_get(&world->gather, "x")->latency.total, 0);
	world_free(world);
}

static void
a_failing_endpoint_is_down_and_says_nothing(void **state)
{
	struct world *world = world_new(counting);
	char *large = mem_alloc(8192);

	UNUSED(state);
	scrape(world, "r_total{code=\"200\"} 10\n");
	world->status = 500;
	scrape(world, "r_total{code=\"200\"} 20\n");
	assert_true(gather_fact(&world->gather, "up") == 0);
	world->status = 200;
	world->type = "application/openmetrics-text; version=1.0.0";
	scrape(world, "r_total{code=\"200\"} 30\n"); /* no EOF: cut off */
	assert_true(gather_fact(&world->gather, "up") == 0);
	memset(large, '\n', 8191);
	large[8191] = '\0';
	scrape(world, large);
	assert_true(gather_fact(&world->gather, "up") == 0);
	assert_int_equal(sums(world, "a")->requests, 0);
	scrape(world, "r_total{code=\"200\"} 40\n# EOF\n");
	assert_true(gather_fact(&world->gather, "up") == 1);
	scrape(world, "# EOF\n");
	assert_int_equal(sums(world, "a")->requests, 30);
	mem_free(large);
	world_free(world);
}

static void
wrong_scrapes_are_refused_with_their_field(void **state)
{
	static const struct {
		const char *yaml, *text;
	} cases[] = {
		{ "- {url: 'http://10.0.0.1/', rules: [{match: m, target: t, "
		    "signal: cpu}]}", "--insecure" },
		{ "- {url: 'http://127.0.0.1@example.org/', rules: [{match: m, "
		    "target: t, signal: cpu}]}", "--insecure" },
		{ "- {url: 'file:///etc/passwd', rules: [{match: m, target: t, "
		    "signal: cpu}]}", "cannot scrape" },
		{ "- {url: 'http://localhost/', rules: []}", "scrape[0]: rules" },
		{ "- {url: 'http://localhost/', interval_s: 61, rules: []}",
		    "\"interval_s\"" },
		{ "- {rules: []}", "\"url\" is missing" },
	};
	struct arena *arena = arena_new();
	struct gather gather;
	uv_loop_t loop;
	size_t i;

	UNUSED(state);
	gather_init(&gather);
	assert_int_equal(uv_loop_init(&loop), 0);
	for (i = 0; i < ARRAY_LEN(cases); i++) {
		struct scrapes *scrapes;
		struct diag diag = { 0 };

		assert_int_not_equal(scrapes_open(&loop, arena,
		    gather_yaml(arena, cases[i].yaml), false, &gather.owner,
		    &scrapes, &diag), OK);
		if (strstr(diag.text, cases[i].text) == NULL)
			fail_msg("%s: %s", cases[i].yaml, diag.text);
	}
	assert_int_equal(uv_loop_close(&loop), 0);
	arena_free(arena);
}

/* The name of the endpoint that speaks of target b, in the arena. */
static const char *
named(struct arena *arena, const char *url, const char *rules, double started)
{
	struct source_place place = { .url = url, .started = started,
		.list = gather_yaml(arena, rules) };
	struct buf name = { 0 };
	const char *text;

	assert_int_equal(source_rules_parse(arena, place.list, 1, &place.rules,
	    NULL), OK);
	source_endpoint(&place, ROW_TARGET, STR("b"), &name);
	text = arena_strdup(arena, buf_cstr(&name));
	buf_fini(&name);
	return text;
}

static void
an_endpoint_has_one_name_wherever_it_is_scraped(void **state)
{
	static const char rules[] = "[{match: a, target: b, signal: requests}]";
	struct arena *arena = arena_new();
	const char *here = named(arena, "http://127.0.0.1:91/m", rules, 0);

	UNUSED(state);
	assert_memory_equal(here, "http://127.0.0.1:91/m #", 23);
	assert_string_equal(named(arena, "http://me:secret@localhost:91/m",
	    rules, 7), here);
	assert_string_not_equal(named(arena, "http://127.0.0.1:91/m?x=1",
	    rules, 0), here);
	/* What is read for others is of no matter, but what may be for it. */
	assert_string_equal(named(arena, "http://127.0.0.1:91/m",
	    "[{match: x, target: c, signal: errors}, {match: y, circuit: b, "
	    "signal: errors}, {match: a, target: b, signal: requests}]", 0),
	    here);
	assert_string_not_equal(named(arena, "http://127.0.0.1:91/m",
	    "[{match: a, target: b, signal: errors}]", 0), here);
	assert_string_not_equal(named(arena, "http://127.0.0.1:91/m",
	    "[{match: a, target: b, signal: requests}, {match: 'x.*', "
	    "target: $1, signal: errors}]", 0), here);
	/* Every machine may have an `app`: its process tells them apart. */
	here = named(arena, "http://app/m", rules, 7.5);
	assert_memory_equal(here, "http://app:80/m #", 17);
	assert_string_equal(named(arena, "http://app:80/m", rules, 7.5), here);
	assert_string_not_equal(named(arena, "http://app/m", rules, 8), here);
	assert_int_equal(named(arena, "http://app/m", rules, 0)[0],
	    SIGNAL_UNSURE);
	arena_free(arena);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_counter_counts_from_its_first_value_on),
		cmocka_unit_test(counts_are_spread_over_the_seconds),
		cmocka_unit_test(a_counter_that_was_reset_counts_from_zero),
		cmocka_unit_test(a_new_series_starts_where_it_is_seen),
		cmocka_unit_test(gauges_are_averaged_and_replicas_summed),
		cmocka_unit_test(
		    a_gauge_by_name_is_summed_and_told_each_second),
		cmocka_unit_test(
		    a_gauge_that_is_gone_is_not_told_beside_a_counter),
		cmocka_unit_test(a_gauge_may_be_how_fast_a_counter_grows),
		cmocka_unit_test(a_histogram_becomes_ours),
		cmocka_unit_test(a_histogram_that_was_reset_counts_from_zero),
		cmocka_unit_test(a_histogram_that_makes_no_sense_is_bad),
		cmocka_unit_test(a_failing_endpoint_is_down_and_says_nothing),
		cmocka_unit_test(wrong_scrapes_are_refused_with_their_field),
		cmocka_unit_test(an_endpoint_has_one_name_wherever_it_is_scraped),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
