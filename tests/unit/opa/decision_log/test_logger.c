/* A ledger on a loop: to files, to pipes that nobody reads, and to a collector. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "opa/decision_log/logger.h"

enum { ALL = 8 << 20 };

struct world {
	uv_loop_t loop;
	char dir[64], url[64];
	struct metrics *metrics;
	struct http_server *server;
	struct ledger *ledger;
	unsigned refuses; /* so many arrays, before it takes one */
	unsigned arrays; /* that it took */
	size_t largest; /* of these, packed */
	char token[64]; /* of the last */
	struct buf got; /* their events */
};

static void
collect(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct world *world = owner;
	struct buf text = { 0 };
	struct diag diag = { 0 };

	IGNORE_RESULT(snprintf(world->token, sizeof(world->token), "%s",
	    http_header(request, "Authorization")));
	if (world->refuses > 0) {
		world->refuses--;
		answer->status = 503;
		return;
	}
	assert_string_equal(http_header(request, "Content-Encoding"), "gzip");
	assert_int_equal(gzip_unpack(request->body, ALL, &text, &diag), OK);
	assert_int_equal(text.data[0], '[');
	assert_int_equal(text.data[text.len - 1], ']');
	buf_add(&world->got, text.data + 1, text.len - 2);
	buf_add_byte(&world->got, ',');
	world->arrays++;
	world->largest = MAX(world->largest, request->body.len);
	buf_fini(&text);
}

static const struct http_route routes[] = {
	{ "POST", "/c/logs", HTTP_ANYBODY, collect, "" },
};

static int
setup(void **state)
{
	struct world *world = mem_zalloc(sizeof(*world));
	const struct http_config config = { .door.address = "127.0.0.1:0",
		.routes = routes, .n_routes = ARRAY_LEN(routes),
		.door.owner = world };
	struct diag diag = { 0 };

	assert_true(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
	assert_int_equal(uv_loop_init(&world->loop), 0);
	strcpy(world->dir, "/tmp/regent-ledger-XXXXXX");
	assert_non_null(mkdtemp(world->dir));
	world->metrics = metrics_new();
	assert_int_equal(http_server_new(&world->loop, &config, &world->server,
	    &diag), OK);
	IGNORE_RESULT(snprintf(world->url, sizeof(world->url), "http://127.0.0.1:%u/c",
	    http_server_port(world->server)));
	*state = world;
	return 0;
}

static int
teardown(void **state)
{
	struct world *world = *state;
	struct diag diag = { 0 };

	ledger_free(world->ledger);
	http_server_free(world->server);
	assert_int_equal(uv_run(&world->loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&world->loop), 0);
	metrics_free(world->metrics);
	assert_int_equal(file_remove_tree(world->dir, &diag), OK);
	buf_fini(&world->got);
	mem_free(world);
	return 0;
}

static void
open_ledger(struct world *world, const char *to, int stream, const char *token)
{
	const struct ledger_config config = { .to = to, .stream = stream,
		.directory = world->dir, .upload_max = 4096, .delay_min_ms = 1,
		.delay_max_ms = 2, .token = token, .metrics = world->metrics };
	struct diag diag = { 0 };

	assert_int_equal(ledger_new(&world->loop, &config, &world->ledger,
	    &diag), OK);
}

static void
close_ledger(struct world *world)
{
	ledger_free(world->ledger);
	world->ledger = NULL;
}

static double
events(const struct world *world, const char *result)
{
	return metric_value(world->metrics, METRIC_DECISION_EVENTS, result,
	    NULL);
}

/* Events of which few bytes can be spared. */
static void
add(struct world *world, unsigned from, unsigned n)
{
	struct buf event = { 0 };
	struct rng rng;

	rng_seed(&rng, from);
	for (unsigned i = from; i < from + n; i++) {
		buf_clear(&event);
		buf_printf(&event, "{\"n\":%u,\"x\":\"", i);
		for (unsigned k = 0; k < 8; k++)
			buf_printf(&event, "%016llx",
			    (unsigned long long)rng_u64(&rng));
		buf_add_c(&event, "\"}");
		ledger_add(world->ledger, buf_str(&event));
	}
	buf_fini(&event);
}

/* Each event once, in their order. */
static void
expect_all(const struct world *world, unsigned n)
{
	size_t at = 0;

	for (unsigned i = 0; i < n; i++) {
		char due[32];
		ptrdiff_t found;

		IGNORE_RESULT(snprintf(due, sizeof(due), "{\"n\":%u,", i));
		found = str_find(buf_str(&world->got), str_from_c(due), at);
		assert_true(found >= (ptrdiff_t)at);
		at = (size_t)found + 1;
	}
	assert_int_equal(str_find(buf_str(&world->got), STR("{\"n\""), at), -1);
}

static void
a_file_gets_a_line_each_and_may_be_rotated(void **state)
{
	struct world *world = *state;
	struct buf path = { 0 }, old = { 0 }, text = { 0 };
	struct diag diag = { 0 };

	buf_printf(&path, "%s/log", world->dir);
	buf_printf(&old, "%s/log.1", world->dir);
	open_ledger(world, buf_cstr(&path), -1, NULL);
	ledger_add(world->ledger, STR("{1}"));
	while (events(world, "written") < 1)
		uv_run(&world->loop, UV_RUN_ONCE);
	assert_int_equal(rename(buf_cstr(&path), buf_cstr(&old)), 0);
	ledger_add(world->ledger, STR("{2}"));
	ledger_add(world->ledger, STR("{3}"));
	close_ledger(world); /* writes what there is */
	assert_int_equal(file_read(buf_cstr(&path), ALL, &text, &diag), OK);
	assert_string_equal(buf_cstr(&text), "{2}\n{3}\n");
	assert_int_equal(events(world, "written"), 3);
	buf_fini(&path);
	buf_fini(&old);
	buf_fini(&text);
}

static void
a_pipe_that_nobody_reads_stops_nobody(void **state)
{
	struct world *world = *state;
	int ends[2];

	assert_int_equal(pipe(ends), 0);
	open_ledger(world, "-", ends[1], NULL);
	for (unsigned i = 0; i < 10; i++)
		add(world, i * 10000, 10000); /* 14 MB in all */
	close_ledger(world);
	assert_true(events(world, "lost") > 0);
	assert_int_equal(close(ends[0]), 0);
	assert_int_equal(close(ends[1]), 0);
}

static void
a_named_pipe_that_nobody_opens_stops_nobody(void **state)
{
	struct world *world = *state;
	struct buf path = { 0 };

	buf_printf(&path, "%s/pipe", world->dir);
	assert_int_equal(mkfifo(buf_cstr(&path), 0600), 0);
	open_ledger(world, buf_cstr(&path), -1, NULL);
	ledger_add(world->ledger, STR("{}"));
	close_ledger(world);
	assert_int_equal(events(world, "lost"), 1);
	buf_fini(&path);
}

static void
a_collector_gets_arrays_of_limited_size(void **state)
{
	struct world *world = *state;
	struct buf path = { 0 };
	struct diag diag = { 0 };

	buf_printf(&path, "%s/token", world->dir);
	assert_int_equal(file_write(buf_cstr(&path), "abc\n", 4, &diag), OK);
	open_ledger(world, world->url, -1, buf_cstr(&path));
	add(world, 0, 1000);
	while (events(world, "written") < 1000)
		uv_run(&world->loop, UV_RUN_ONCE);
	expect_all(world, 1000);
	assert_true(world->largest <= 4096);
	assert_true(world->arrays < 1000 * 140 / 2048);
	assert_string_equal(world->token, "Bearer abc");
	assert_int_equal(events(world, "lost"), 0);
	buf_fini(&path);
}

static void
what_a_collector_refuses_comes_again_after_a_restart_too(void **state)
{
	struct world *world = *state;

	world->refuses = 1;
	open_ledger(world, world->url, -1, NULL);
	add(world, 0, 10);
	while (world->refuses > 0)
		uv_run(&world->loop, UV_RUN_ONCE);
	add(world, 10, 10);
	close_ledger(world);
	assert_int_equal(world->arrays, 0);
	open_ledger(world, world->url, -1, NULL);
	while (events(world, "written") < 20)
		uv_run(&world->loop, UV_RUN_ONCE);
	expect_all(world, 20);
}

/* Or a disk that they filled themselves would stay full. */
static void
what_is_kept_is_sent_while_the_disk_is_full(void **state)
{
	struct world *world = *state;
	struct rlimit before, none;

	open_ledger(world, world->url, -1, NULL);
	add(world, 0, 10);
	while (metric_value(world->metrics, METRIC_DECISION_BYTES, NULL,
	    NULL) <= 0)
		uv_run(&world->loop, UV_RUN_ONCE);
	assert_true(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
	none = before;
	none.rlim_cur = 0;
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &none), 0);
	while (events(world, "written") < 10 && events(world, "lost") < 100) {
		add(world, 10, 1); /* there are new ones all the time */
		uv_run(&world->loop, UV_RUN_ONCE);
	}
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
	expect_all(world, 10);
}

static void
an_event_that_is_too_large_is_lost_alone(void **state)
{
	struct world *world = *state;
	struct buf event = { 0 };

	open_ledger(world, world->url, -1, NULL);
	add(world, 0, 1);
	for (unsigned i = 0; i < 10000; i++)
		buf_printf(&event, "%016llx",
		    (unsigned long long)rng_os_u64());
	ledger_add(world->ledger, buf_str(&event));
	add(world, 1, 1);
	while (events(world, "written") < 2)
		uv_run(&world->loop, UV_RUN_ONCE);
	expect_all(world, 2);
	assert_int_equal(events(world, "lost"), 1);
	buf_fini(&event);
}

static void
what_could_not_be_made_is_counted(void **state)
{
	struct world *world = *state;
	struct buf large = { 0 };

	open_ledger(world, "/dev/full", -1, NULL);
	ledger_lose(world->ledger, "%s", "no mask");
	buf_reserve(&large, LEDGER_EVENT_MAX + 1);
	memset(large.data, 'x', LEDGER_EVENT_MAX + 1);
	ledger_add(world->ledger, str_from(large.data, LEDGER_EVENT_MAX + 1));
	ledger_add(world->ledger, STR("{}")); /* there is no room */
	close_ledger(world);
	assert_int_equal(events(world, "lost"), 3);
	assert_int_equal(events(world, "written"), 0);
	buf_fini(&large);
}

static void
no_collector_is_asked_by_another_protocol(void **state)
{
	struct world *world = *state;
	const struct ledger_config config = { .to = "ftp://127.0.0.1/",
		.directory = world->dir };
	struct diag diag = { 0 };

	assert_int_equal(ledger_new(&world->loop, &config, &world->ledger,
	    &diag), ERR_INVAL);
	assert_null(world->ledger);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
#define TEST(fn) cmocka_unit_test_setup_teardown(fn, setup, teardown)
		TEST(a_file_gets_a_line_each_and_may_be_rotated),
		TEST(a_pipe_that_nobody_reads_stops_nobody),
		TEST(a_named_pipe_that_nobody_opens_stops_nobody),
		TEST(a_collector_gets_arrays_of_limited_size),
		TEST(what_a_collector_refuses_comes_again_after_a_restart_too),
		TEST(what_is_kept_is_sent_while_the_disk_is_full),
		TEST(an_event_that_is_too_large_is_lost_alone),
		TEST(what_could_not_be_made_is_counted),
		TEST(no_collector_is_asked_by_another_protocol),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
