/* Tests of the collector set, over real sockets. */
#include "fixture.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { WAIT_MS = 20000, STEP_MS = 20 };

struct fixture {
	uv_loop_t loop;
	struct arena *arena;
	struct recorder recorder;
	struct collector_set *collectors;
	char dir[32];
	uv_timer_t step;
	uint64_t requests; /* Requests of target "a" to wait for. */
	int64_t deadline_ns;
};

static enum err
try_open(struct fixture *f, const char *yaml, struct diag *diag)
{
	return collector_set_open(&f->loop, fixture_yaml(f->arena, yaml), false, &f->recorder.owner,
	    &f->collectors, diag);
}

static struct fixture *
fixture_new(void)
{
	struct fixture *f = mem_zalloc(sizeof(*f));

	f->arena = arena_new();
	recorder_init(&f->recorder);
	log_init("test", LOG_TEXT, LOG_ERROR);
	assert_int_equal(uv_loop_init(&f->loop), 0);
	assert_int_equal(uv_timer_init(&f->loop, &f->step), 0);
	f->step.data = f;
	memcpy(f->dir, "/tmp/regent-source-XXXXXX", 26);
	assert_non_null(mkdtemp(f->dir));
	return f;
}

static void
fixture_free(struct fixture *f)
{
	struct diag diag = { 0 };

	collector_set_close(f->collectors);
	uv_close((uv_handle_t *)&f->step, NULL);
	(void)uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&f->loop), 0);
	assert_int_equal(file_remove_tree(f->dir, &diag), OK);
	arena_free(f->arena);
	mem_free(f);
}

static void
on_step(uv_timer_t *timer)
{
	struct fixture *f = timer->data;

	assert_true(clock_mono_ns() < f->deadline_ns);
	if (recorder_get(&f->recorder, "a")->sums.requests >= f->requests)
		uv_stop(&f->loop);
}

static void
wait_requests(struct fixture *f, uint64_t n)
{
	f->requests = n;
	f->deadline_ns = clock_mono_ns() + WAIT_MS * NS_PER_MS;
	uv_timer_start(&f->step, on_step, STEP_MS, STEP_MS);
	(void)uv_run(&f->loop, UV_RUN_DEFAULT);
	uv_timer_stop(&f->step);
	assert_int_equal(recorder_get(&f->recorder, "a")->sums.requests, n);
}

TEST(statsd_listens_on_udp_and_unix_sockets)
{
	struct fixture *f = fixture_new();
	struct sockaddr_in udp = { .sin_family = AF_INET,
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	struct sockaddr_un local = { .sun_family = AF_UNIX };
	struct diag diag = { 0 };
	int fd_udp = socket(AF_INET, SOCK_DGRAM, 0);
	int fd_local = socket(AF_UNIX, SOCK_DGRAM, 0), i;

	if (try_open(f,
		arena_printf(f->arena,
		    "statsd: {address: '127.0.0.1:0', socket: '%s/statsd', rules: [{match: '*.ok', "
		    "target: $1, signal: requests}]}",
		    f->dir),
		&diag) != OK)
		fail_msg("%s", diag.text);
	udp.sin_port = htons((uint16_t)collector_set_statsd_port(f->collectors));
	(void)snprintf(local.sun_path, sizeof(local.sun_path), "%s/statsd", f->dir);
	for (i = 0; i < 100; i++) { /* More than one read batch. */
		assert_int_equal(sendto(fd_udp, "a.ok:1|c\nb.ok:1|c", 17, 0,
				     (struct sockaddr *)&udp, sizeof(udp)),
		    17);
		(void)uv_run(&f->loop, UV_RUN_NOWAIT);
	}
	wait_requests(f, 100);
	assert_int_equal(sendto(fd_local, "a.ok:5|c", 8, 0, (struct sockaddr *)&local,
			     sizeof(local)),
	    8);
	wait_requests(f, 105);
	close(fd_udp);
	close(fd_local);
	fixture_free(f);
}

TEST(stale_socket_file_is_replaced_and_removed)
{
	struct fixture *f = fixture_new();
	const char *path = arena_printf(f->arena, "%s/statsd", f->dir);
	const char *yaml = arena_printf(f->arena,
	    "statsd: {socket: '%s', rules: [{match: m, target: t, signal: requests}]}", path);
	struct sockaddr_un local = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_DGRAM, 0);
	struct diag diag = { 0 };

	/* A killed process leaves its socket file behind. */
	(void)snprintf(local.sun_path, sizeof(local.sun_path), "%s", path);
	assert_int_equal(bind(fd, (struct sockaddr *)&local, sizeof(local)), 0);
	assert_int_equal(try_open(f, yaml, &diag), ERR_EXISTS);
	close(fd);
	assert_int_equal(try_open(f, yaml, &diag), OK);
	assert_int_equal(access(path, F_OK), 0);
	collector_set_close(f->collectors);
	f->collectors = NULL;
	(void)uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_not_equal(access(path, F_OK), 0);
	fixture_free(f);
}

TEST(invalid_config_is_rejected)
{
	static const struct {
		const char *yaml, *text;
	} cases[] = {
		{ "statsd: {rules: [{match: m, target: t, signal: slow}]}",
		    "\"address\" or \"socket\"" },
		{ "statsd: {address: '0.0.0.0:8125', rules: [{match: m, target: t, signal: slow}]}",
		    "--insecure" },
		{ "statsd: {address: nonsense, rules: [{match: m, target: t, signal: slow}]}",
		    "nonsense" },
		{ "statsd: {socket: /nonexistent/x, rules: [{match: m, target: t, signal: slow}]}",
		    "/nonexistent/x" },
		{ "statsd: [1]", "\"statsd\" is not a map" },
		{ "statsf: {}", "unknown field \"statsf\"" },
		{ "scrape: [1]", "scrape[0]" },
		{ "[]", "expected a map" },
	};
	struct fixture *f = fixture_new();
	size_t i;

	for (i = 0; i < ARRAY_LEN(cases); i++) {
		struct diag diag = { 0 };

		assert_int_not_equal(try_open(f, cases[i].yaml, &diag), OK);
		if (strstr(diag.text, cases[i].text) == NULL)
			fail_msg("%s: %s", cases[i].yaml, diag.text);
	}
	fixture_free(f);
}

/* The documented example must be valid. */
TEST(example_config_is_valid)
{
	struct fixture *f = fixture_new();
	struct buf yaml = { 0 };
	const char *c;
	struct diag diag = { 0 };
	bool start = true;

	for (c = collectors_example; *c != '\0'; c++) {
		if (strncmp(c, "/run/regent-agent/", 18) == 0) {
			buf_printf(&yaml, "%s/", f->dir);
			c += 17;
		} else if (strncmp(c, ":8125", 5) == 0) {
			buf_add_c(&yaml, ":0");
			c += 4;
		} else if (!start || *c != '#') {
			buf_add_byte(&yaml, *c);
		}
		start = *c == '\n';
	}
	if (try_open(f, buf_cstr(&yaml), &diag) != OK)
		fail_msg("%s", diag.text);
	buf_fini(&yaml);
	fixture_free(f);
}

TEST(empty_config_is_valid)
{
	struct fixture *f = fixture_new();
	struct diag diag = { 0 };

	assert_int_equal(collector_set_open(&f->loop, VALUE_UNDEF, false, &f->recorder.owner,
			     &f->collectors, &diag),
	    OK);
	assert_int_equal(collector_set_statsd_port(f->collectors), 0);
	fixture_free(f);
}

/* On any machine, back-to-back requests use all of the time and so exceed their
 * 50% share. */
TEST(continuous_pushes_are_throttled)
{
	struct fixture *f = fixture_new();
	char *text = mem_alloc(1 << 20);
	const struct push_body body = { str_from(text, 1 << 20), "", true };
	struct buf response = { 0 };
	struct diag diag = { 0 };
	enum err e;

	assert_int_equal(try_open(f, "otlp: {rules: [{match: m, target: t, signal: requests}]}",
			     &diag),
	    OK);
	memset(text, ' ', 1 << 20);
	memcpy(text, "{\"a\":[0", 7);
	for (size_t i = 7; i < (1 << 20) - 3; i += 2)
		memcpy(text + i, ",0", 2);
	memcpy(text + (1 << 20) - 2, "]}", 2);
	while ((e = collector_set_otlp(f->collectors, &body, &response, &diag)) == OK)
		;
	assert_int_equal(e, ERR_BUSY);
	buf_clear(&response);
	while ((e = collector_set_otlp(f->collectors, &body, &response, &diag)) == ERR_BUSY)
		uv_sleep(STEP_MS);
	assert_int_equal(e, OK);
	assert_string_equal(buf_cstr(&response), "{}");
	buf_fini(&response);
	assert_int_equal(collector_set_remote_write(f->collectors, STR(""), STR(""), &diag),
	    ERR_NOTFOUND);
	mem_free(text);
	fixture_free(f);
}
