/* Tests of the decision logger with files, stalled pipes and an HTTP collector. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "opa/decision_log/logger.h"
#include "unit/harness.h"

enum { ALL = 8 << 20 };

struct fixture {
	uv_loop_t loop;
	char dir[64], url[64];
	struct metrics *metrics;
	struct http_server *server;
	struct decision_logger *logger;
	unsigned n_failures; /* Uploads to fail before accepting one. */
	unsigned n_uploads; /* Accepted uploads. */
	size_t largest; /* Largest compressed upload. */
	char token[64]; /* The last Authorization header. */
	struct buf got; /* The accepted events. */
};

static void
collect(void *owner, const struct http_request *request, struct http_response *response)
{
	struct fixture *f = owner;
	struct buf text = { 0 };
	struct diag diag = { 0 };

	(void)snprintf(f->token, sizeof(f->token), "%s", http_header(request, "Authorization"));
	if (f->n_failures > 0) {
		f->n_failures--;
		response->status = 503;
		return;
	}
	assert_string_equal(http_header(request, "Content-Encoding"), "gzip");
	assert_int_equal(gzip_decompress(request->body, ALL, &text, &diag), OK);
	assert_int_equal(text.data[0], '[');
	assert_int_equal(text.data[text.len - 1], ']');
	buf_add(&f->got, text.data + 1, text.len - 2);
	buf_add_byte(&f->got, ',');
	f->n_uploads++;
	f->largest = MAX(f->largest, request->body.len);
	buf_fini(&text);
}

static const struct http_route routes[] = {
	{ "POST", "/c/logs", HTTP_PUBLIC, collect, "" },
};

static int
setup(void **state)
{
	struct fixture *f = mem_zalloc(sizeof(*f));
	const struct http_config config = { .listener.address = "127.0.0.1:0",
		.routes = routes,
		.n_routes = ARRAY_LEN(routes),
		.listener.owner = f };
	struct diag diag = { 0 };

	assert_true(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
	assert_int_equal(uv_loop_init(&f->loop), 0);
	strcpy(f->dir, "/tmp/regent-ledger-XXXXXX");
	assert_non_null(mkdtemp(f->dir));
	f->metrics = metrics_new();
	assert_int_equal(http_server_new(&f->loop, &config, &f->server, &diag), OK);
	(void)snprintf(f->url, sizeof(f->url), "http://127.0.0.1:%u/c/logs",
	    http_server_port(f->server));
	*state = f;
	return 0;
}

static int
teardown(void **state)
{
	struct fixture *f = *state;
	struct diag diag = { 0 };

	decision_log_free(f->logger);
	http_server_free(f->server);
	assert_int_equal(uv_run(&f->loop, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&f->loop), 0);
	metrics_free(f->metrics);
	assert_int_equal(file_remove_tree(f->dir, &diag), OK);
	buf_fini(&f->got);
	mem_free(f);
	return 0;
}

TEST_FIXTURE(setup, teardown);

static void
open_logger(struct fixture *f, const char *to, int stream)
{
	const struct decision_log_config config = { .to = to,
		.stream = stream,
		.directory = f->dir,
		.upload_max = 4096,
		.delay_min_ms = 1,
		.delay_max_ms = 2,
		.metrics = f->metrics };
	struct diag diag = { 0 };

	assert_int_equal(decision_log_new(&f->loop, &config, &f->logger, &diag), OK);
}

static void
close_logger(struct fixture *f)
{
	decision_log_free(f->logger);
	f->logger = NULL;
}

static double
events(const struct fixture *f, const char *result)
{
	return metric_value(f->metrics, METRIC_DECISION_EVENTS, result, NULL);
}

/* Adds `n` poorly compressible events. */
static void
add(struct fixture *f, unsigned from, unsigned n)
{
	struct buf event = { 0 };
	struct rng rng;

	rng_seed(&rng, from);
	for (unsigned i = from; i < from + n; i++) {
		buf_clear(&event);
		buf_printf(&event, "{\"n\":%u,\"x\":\"", i);
		for (unsigned k = 0; k < 8; k++)
			buf_printf(&event, "%016llx", (unsigned long long)rng_u64(&rng));
		buf_add_c(&event, "\"}");
		decision_log_add(f->logger, buf_str(&event));
	}
	buf_fini(&event);
}

/* Asserts that each event arrived once, in order. */
static void
expect_all(const struct fixture *f, unsigned n)
{
	size_t at = 0;

	for (unsigned i = 0; i < n; i++) {
		char expected[32];
		ptrdiff_t found;

		(void)snprintf(expected, sizeof(expected), "{\"n\":%u,", i);
		found = str_find(buf_str(&f->got), str_from_c(expected), at);
		assert_true(found >= (ptrdiff_t)at);
		at = (size_t)found + 1;
	}
	assert_int_equal(str_find(buf_str(&f->got), STR("{\"n\""), at), -1);
}

TEST(file_gets_json_lines_and_can_be_rotated)
{
	struct fixture *f = *state;
	struct buf path = { 0 }, old = { 0 }, text = { 0 };
	struct diag diag = { 0 };

	buf_printf(&path, "%s/log", f->dir);
	buf_printf(&old, "%s/log.1", f->dir);
	open_logger(f, buf_cstr(&path), -1);
	decision_log_add(f->logger, STR("{1}"));
	while (events(f, "written") < 1)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_int_equal(rename(buf_cstr(&path), buf_cstr(&old)), 0);
	decision_log_add(f->logger, STR("{2}"));
	decision_log_add(f->logger, STR("{3}"));
	close_logger(f); /* Flushes the queue. */
	assert_int_equal(file_read(buf_cstr(&path), ALL, &text, &diag), OK);
	assert_string_equal(buf_cstr(&text), "{2}\n{3}\n");
	assert_int_equal(events(f, "written"), 3);
	buf_fini(&path);
	buf_fini(&old);
	buf_fini(&text);
}

TEST(stalled_pipe_does_not_block)
{
	struct fixture *f = *state;
	int ends[2];

	assert_int_equal(pipe(ends), 0);
	open_logger(f, "-", ends[1]);
	for (unsigned i = 0; i < 10; i++)
		add(f, i * 10000, 10000); /* 14 MB in total. */
	close_logger(f);
	assert_true(events(f, "lost") > 0);
	assert_int_equal(close(ends[0]), 0);
	assert_int_equal(close(ends[1]), 0);
}

TEST(fifo_without_reader_does_not_block)
{
	struct fixture *f = *state;
	struct buf path = { 0 };

	buf_printf(&path, "%s/pipe", f->dir);
	assert_int_equal(mkfifo(buf_cstr(&path), 0600), 0);
	open_logger(f, buf_cstr(&path), -1);
	decision_log_add(f->logger, STR("{}"));
	close_logger(f);
	assert_int_equal(events(f, "lost"), 1);
	buf_fini(&path);
}

TEST(uploads_respect_the_size_limit)
{
	struct fixture *f = *state;
	struct buf path = { 0 };
	struct diag diag = { 0 };

	buf_printf(&path, "%s/token", f->dir);
	assert_int_equal(file_write(buf_cstr(&path), "abc\n", 4, &diag), OK);
	buf_clear(&path);
	buf_printf(&path, "%s token=%s/token", f->url, f->dir);
	open_logger(f, buf_cstr(&path), -1);
	add(f, 0, 1000);
	while (events(f, "written") < 1000)
		uv_run(&f->loop, UV_RUN_ONCE);
	expect_all(f, 1000);
	assert_true(f->largest <= 4096);
	assert_true(f->n_uploads < 1000 * 140 / 2048);
	assert_string_equal(f->token, "Bearer abc");
	assert_int_equal(events(f, "lost"), 0);
	buf_fini(&path);
}

TEST(failed_upload_is_retried_after_restart)
{
	struct fixture *f = *state;

	f->n_failures = 1;
	open_logger(f, f->url, -1);
	add(f, 0, 10);
	while (f->n_failures > 0)
		uv_run(&f->loop, UV_RUN_ONCE);
	add(f, 10, 10);
	close_logger(f);
	assert_int_equal(f->n_uploads, 0);
	open_logger(f, f->url, -1);
	while (events(f, "written") < 20)
		uv_run(&f->loop, UV_RUN_ONCE);
	expect_all(f, 20);
}

/* Otherwise a disk that the spool filled would stay full. */
TEST(spool_is_uploaded_while_the_disk_is_full)
{
	struct fixture *f = *state;
	struct rlimit before, none;

	open_logger(f, f->url, -1);
	add(f, 0, 10);
	while (metric_value(f->metrics, METRIC_DECISION_BYTES, NULL, NULL) <= 0)
		uv_run(&f->loop, UV_RUN_ONCE);
	assert_true(signal(SIGXFSZ, SIG_IGN) != SIG_ERR);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &before), 0);
	none = before;
	none.rlim_cur = 0;
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &none), 0);
	while (events(f, "written") < 10 && events(f, "lost") < 100) {
		add(f, 10, 1); /* New events keep arriving. */
		uv_run(&f->loop, UV_RUN_ONCE);
	}
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &before), 0);
	expect_all(f, 10);
}

TEST(only_the_oversized_event_is_lost)
{
	struct fixture *f = *state;
	struct buf event = { 0 };

	open_logger(f, f->url, -1);
	add(f, 0, 1);
	for (unsigned i = 0; i < 10000; i++)
		buf_printf(&event, "%016llx", (unsigned long long)rng_os_u64());
	decision_log_add(f->logger, buf_str(&event));
	add(f, 1, 1);
	while (events(f, "written") < 2)
		uv_run(&f->loop, UV_RUN_ONCE);
	expect_all(f, 2);
	assert_int_equal(events(f, "lost"), 1);
	buf_fini(&event);
}

TEST(lost_events_are_counted)
{
	struct fixture *f = *state;
	struct buf large = { 0 };

	open_logger(f, "/dev/full", -1);
	decision_log_count_lost(f->logger, "%s", "no mask");
	buf_reserve(&large, DECISION_LOG_EVENT_MAX + 1);
	memset(large.data, 'x', DECISION_LOG_EVENT_MAX + 1);
	decision_log_add(f->logger, str_from(large.data, DECISION_LOG_EVENT_MAX + 1));
	decision_log_add(f->logger, STR("{}")); /* Fails with ENOSPC. */
	close_logger(f);
	assert_int_equal(events(f, "lost"), 3);
	assert_int_equal(events(f, "written"), 0);
	buf_fini(&large);
}

TEST(non_http_url_is_rejected)
{
	struct fixture *f = *state;
	const struct decision_log_config config = { .to = "ftp://127.0.0.1/", .directory = f->dir };
	struct diag diag = { 0 };

	assert_int_equal(decision_log_new(&f->loop, &config, &f->logger, &diag), ERR_INVAL);
	assert_null(f->logger);
}
