/* All sources together, over real sockets. */
#include "fixture.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { WAIT_MS = 20000, STEP_MS = 20 };

struct world {
	uv_loop_t loop;
	struct arena *arena;
	struct gather gather;
	struct sources *sources;
	char dir[32];
	uv_timer_t step;
	uint64_t requests; /* of "a", that are waited for */
	int64_t deadline_ns;
};

static enum err
try_open(struct world *world, const char *yaml, struct diag *diag)
{
	return sources_open(&world->loop, gather_yaml(world->arena, yaml),
	    false, &world->gather.owner, &world->sources, diag);
}

static struct world *
world_new(void)
{
	struct world *world = mem_zalloc(sizeof(*world));

	world->arena = arena_new();
	gather_init(&world->gather);
	log_init("test", LOG_TEXT, LOG_ERROR);
	assert_int_equal(uv_loop_init(&world->loop), 0);
	assert_int_equal(uv_timer_init(&world->loop, &world->step), 0);
	world->step.data = world;
	memcpy(world->dir, "/tmp/regent-source-XXXXXX", 26);
	assert_non_null(mkdtemp(world->dir));
	return world;
}

static void
world_free(struct world *world)
{
	struct diag diag = { 0 };

	sources_close(world->sources);
	uv_close((uv_handle_t *)&world->step, NULL);
	IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
	assert_int_equal(uv_loop_close(&world->loop), 0);
	assert_int_equal(file_remove_tree(world->dir, &diag), OK);
	arena_free(world->arena);
	mem_free(world);
}

static void
world_step(uv_timer_t *timer)
{
	struct world *world = timer->data;

	assert_true(clock_mono_ns() < world->deadline_ns);
	if (gather_get(&world->gather, "a")->sums.requests >= world->requests)
		uv_stop(&world->loop);
}

static void
wait_requests(struct world *world, uint64_t n)
{
	world->requests = n;
	world->deadline_ns = clock_mono_ns() + WAIT_MS * NS_PER_MS;
	uv_timer_start(&world->step, world_step, STEP_MS, STEP_MS);
	IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
	uv_timer_stop(&world->step);
	assert_int_equal(gather_get(&world->gather, "a")->sums.requests, n);
}

static void
datagrams_come_by_udp_and_by_a_path(void **state)
{
	struct world *world = world_new();
	struct sockaddr_in udp = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	struct sockaddr_un local = { .sun_family = AF_UNIX };
	struct diag diag = { 0 };
	int fd_udp = socket(AF_INET, SOCK_DGRAM, 0);
	int fd_local = socket(AF_UNIX, SOCK_DGRAM, 0), i;

	UNUSED(state);
	if (try_open(world, arena_printf(world->arena,
	    "statsd: {address: '127.0.0.1:0', socket: '%s/statsd', rules: "
	    "[{match: '*.ok', target: $1, signal: requests}]}", world->dir),
	    &diag) != OK)
		fail_msg("%s", diag.text);
	udp.sin_port = htons((uint16_t)sources_statsd_port(world->sources));
	IGNORE_RESULT(snprintf(local.sun_path, sizeof(local.sun_path), "%s/statsd",
	    world->dir));
	for (i = 0; i < 100; i++) { /* more than one batch */
		assert_int_equal(sendto(fd_udp, "a.ok:1|c\nb.ok:1|c", 17, 0,
		    (struct sockaddr *)&udp, sizeof(udp)), 17);
		IGNORE_RESULT(uv_run(&world->loop, UV_RUN_NOWAIT));
	}
	wait_requests(world, 100);
	assert_int_equal(sendto(fd_local, "a.ok:5|c", 8, 0,
	    (struct sockaddr *)&local, sizeof(local)), 8);
	wait_requests(world, 105);
	close(fd_udp);
	close(fd_local);
	world_free(world);
}

static void
a_path_of_a_start_before_is_taken_over_and_removed(void **state)
{
	struct world *world = world_new();
	const char *path = arena_printf(world->arena, "%s/statsd", world->dir);
	const char *yaml = arena_printf(world->arena, "statsd: {socket: '%s', "
	    "rules: [{match: m, target: t, signal: requests}]}", path);
	struct sockaddr_un local = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
	struct diag diag = { 0 };

	UNUSED(state);
	/* One that was killed leaves its socket's file. */
	IGNORE_RESULT(snprintf(local.sun_path, sizeof(local.sun_path), "%s", path));
	assert_int_equal(bind(fd, (struct sockaddr *)&local, sizeof(local)), 0);
	assert_int_equal(try_open(world, yaml, &diag), ERR_EXISTS);
	close(fd);
	assert_int_equal(try_open(world, yaml, &diag), OK);
	assert_int_equal(access(path, F_OK), 0);
	sources_close(world->sources);
	world->sources = NULL;
	IGNORE_RESULT(uv_run(&world->loop, UV_RUN_DEFAULT));
	assert_int_not_equal(access(path, F_OK), 0);
	world_free(world);
}

static void
wrong_sources_are_refused(void **state)
{
	static const struct {
		const char *yaml, *text;
	} cases[] = {
		{ "statsd: {rules: [{match: m, target: t, signal: slow}]}",
		    "\"address\" or \"socket\"" },
		{ "statsd: {address: '0.0.0.0:8125', rules: [{match: m, "
		    "target: t, signal: slow}]}", "--insecure" },
		{ "statsd: {address: nonsense, rules: [{match: m, target: t, "
		    "signal: slow}]}", "nonsense" },
		{ "statsd: {socket: /nonexistent/x, rules: [{match: m, "
		    "target: t, signal: slow}]}", "/nonexistent/x" },
		{ "statsd: [1]", "\"statsd\" is not a map" },
		{ "statsf: {}", "unknown field \"statsf\"" },
		{ "scrape: [1]", "scrape[0]" },
		{ "[]", "expected a map" },
	};
	struct world *world = world_new();
	size_t i;

	UNUSED(state);
	for (i = 0; i < ARRAY_LEN(cases); i++) {
		struct diag diag = { 0 };

		assert_int_not_equal(try_open(world, cases[i].yaml, &diag), OK);
		if (strstr(diag.text, cases[i].text) == NULL)
			fail_msg("%s: %s", cases[i].yaml, diag.text);
	}
	world_free(world);
}

/* What users are shown must work. */
static void
the_example_can_be_used(void **state)
{
	struct world *world = world_new();
	struct buf yaml = { 0 };
	const char *c;
	struct diag diag = { 0 };
	bool start = true;

	UNUSED(state);
	for (c = sources_example; *c != '\0'; c++) {
		if (strncmp(c, "/run/regent-agent/", 18) == 0) {
			buf_printf(&yaml, "%s/", world->dir);
			c += 17;
		} else if (strncmp(c, ":8125", 5) == 0) {
			buf_add_c(&yaml, ":0");
			c += 4;
		} else if (!start || *c != '#') {
			buf_add_byte(&yaml, *c);
		}
		start = *c == '\n';
	}
	if (try_open(world, buf_cstr(&yaml), &diag) != OK)
		fail_msg("%s", diag.text);
	buf_fini(&yaml);
	world_free(world);
}

static void
no_sources_are_fine(void **state)
{
	struct world *world = world_new();
	struct diag diag = { 0 };

	UNUSED(state);
	assert_int_equal(sources_open(&world->loop, VALUE_UNDEF, false,
	    &world->gather.owner, &world->sources, &diag), OK);
	assert_int_equal(sources_statsd_port(world->sources), 0);
	world_free(world);
}

/* Whatever the machine: the requests take all of the time, and may take half. */
static void
who_sends_without_a_pause_must_wait(void **state)
{
	struct world *world = world_new();
	char *text = mem_alloc(1 << 20);
	const struct source_body body = { str_from(text, 1 << 20), "", true };
	struct buf answer = { 0 };
	struct diag diag = { 0 };
	enum err e;

	UNUSED(state);
	assert_int_equal(try_open(world, "otlp: {rules: [{match: m, target: t, "
	    "signal: requests}]}", &diag), OK);
	memset(text, ' ', 1 << 20);
	memcpy(text, "{\"a\":[0", 7);
	for (size_t i = 7; i < (1 << 20) - 3; i += 2)
		memcpy(text + i, ",0", 2);
	memcpy(text + (1 << 20) - 2, "]}", 2);
	while ((e = sources_metrics(world->sources, &body, &answer, &diag)) ==
	    OK)
		;
	assert_int_equal(e, ERR_BUSY);
	buf_clear(&answer);
	while ((e = sources_metrics(world->sources, &body, &answer, &diag)) ==
	    ERR_BUSY)
		uv_sleep(STEP_MS);
	assert_int_equal(e, OK);
	assert_string_equal(buf_cstr(&answer), "{}");
	buf_fini(&answer);
	assert_int_equal(sources_write(world->sources, STR(""), &diag),
	    ERR_NOTFOUND);
	mem_free(text);
	world_free(world);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(datagrams_come_by_udp_and_by_a_path),
		cmocka_unit_test(
		    a_path_of_a_start_before_is_taken_over_and_removed),
		cmocka_unit_test(wrong_sources_are_refused),
		cmocka_unit_test(the_example_can_be_used),
		cmocka_unit_test(no_sources_are_fine),
		cmocka_unit_test(who_sends_without_a_pause_must_wait),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
