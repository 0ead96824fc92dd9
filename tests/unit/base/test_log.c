/* Tests logfmt and JSON log lines: field splitting, escaping and truncation. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/base.h"
#include "base/log.h"
#include "base/log_fields.h"
#include "base/log_output.h"
#include "base/redact.h"
#include "unit/harness.h"

static int saved_stderr, pipe_fds[2];

static void
capture(enum log_format format)
{
	log_init("test", format, LOG_INFO);
	saved_stderr = dup(STDERR_FILENO);
	assert_int_equal(pipe(pipe_fds), 0);
	assert_true(dup2(pipe_fds[1], STDERR_FILENO) >= 0);
	close(pipe_fds[1]);
}

/* Ends the capture and returns the line from the word "level" on. */
static const char *
captured(void)
{
	static char line[8192];
	ssize_t len;

	assert_true(dup2(saved_stderr, STDERR_FILENO) >= 0);
	close(saved_stderr);
	len = read(pipe_fds[0], line, sizeof(line) - 1);
	close(pipe_fds[0]);
	assert_in_range(len, 1, 4096);
	line[len] = '\0';
	return strstr(line, "level");
}

static void log_through_record(size_t size, const char *fmt, ...) PRINTF_LIKE(2, 3);

static void
log_through_record(size_t size, const char *fmt, ...)
{
	char *record = mem_zalloc(size);
	va_list ap;

	va_start(ap, fmt);
	log_vformat(record, size, fmt, ap);
	va_end(ap);
	log_record(LOG_WARN, record);
	mem_free(record);
}

TEST(fields_are_split_in_both_formats)
{
	capture(LOG_TEXT);
	log_warn("cannot load: path=%.*s/%d note=%s error=%s", 2, "eux", 7, "", "no file");
	assert_string_equal(captured(),
	    "level=warn msg=\"cannot load\" path=eu/7 note=\"\" error=\"no file\"\n");
	capture(LOG_JSON);
	log_info("started: member=%d", 3);
	assert_string_equal(captured(),
	    "level\":\"info\",\"program\":\"test\","
	    "\"msg\":\"started\",\"member\":\"3\"}\n");
}

TEST(value_cannot_forge_a_field_or_line)
{
	static const char evil[] = "x: a=\"b\"\n\x1b\xc2\x9b\xe2\x80\xae\xff";

	capture(LOG_TEXT);
	log_warn("denied: agent=%s", evil);
	assert_string_equal(captured(),
	    "level=warn msg=denied agent=\"x: a=\\\"b\\\"\\n\\u001b\\u009b\\u202e?\"\n");
	capture(LOG_TEXT);
	log_through_record(100, "%s", "denied: user=root");
	assert_string_equal(captured(), "level=warn msg=\"denied: user=root\"\n");
}

TEST(credentials_in_urls_are_redacted)
{
	capture(LOG_TEXT);
	log_warn("failed: url=%s user=%s", "http://a:p@w@h/a@b?x=1&X-Sig=ab#cd", "root@1");
	assert_string_equal(captured(),
	    "level=warn msg=failed url=\"http://*****@h/a@b?x=1&X-Sig=**#**\" user=root@1\n");
}

TEST(secret_arguments_are_redacted_but_copied)
{
	char words[][32] = { "regent", "--signing-key", "ab", "--set=a.token=c=d", "--token-file",
		"path", "s.a.headers.Cookie=e" };
	char *argv[] = { words[0], words[1], words[2], words[3], words[4], words[5], words[6] };
	struct arena *arena = arena_new();
	char **copy = redact_arguments(arena, ARRAY_LEN(argv), argv);

	assert_string_equal(argv[2], "**");
	assert_string_equal(argv[3], "--set=a.token=***");
	assert_string_equal(argv[5], "path");
	assert_string_equal(argv[6], "s.a.headers.Cookie=*");
	assert_string_equal(copy[2], "ab");
	assert_null(copy[ARRAY_LEN(argv)]);
	arena_free(arena);
}

TEST(malformed_record_is_logged_as_a_message)
{
	capture(LOG_TEXT);
	log_record(LOG_WARN, "failed: a=b c\n");
	assert_string_equal(captured(), "level=warn msg=\"failed: a=b c\\n\"\n");
}

TEST(truncated_record_stays_well_formed)
{
	char value[3000] = "";

	memset(value, '\x01', sizeof(value) - 1);
	for (size_t size = 16; size < 5000; size += size < 60 ? 1 : 499) {
		const char *line;

		capture(LOG_JSON);
		log_through_record(size, "long: a=%s b=%d", value, 1);
		line = captured();
		assert_non_null(strstr(line, "\"msg\":\"long\",\"a\":\""));
		assert_true(str_ends_with(str_from_c(line), STR("\"}\n")));
	}
}

TEST(listed_fields_are_escaped_redacted_and_truncated)
{
	char value[3000];
	struct log_field fields[] = { { "a", STR("x b=\"\n\xff") }, { "url", STR("http://p@h/") },
		{ "empty", { NULL, 0 } } };

	capture(LOG_TEXT);
	log_fields("audit", fields, ARRAY_LEN(fields));
	assert_string_equal(captured(),
	    "level=info msg=audit a=\"x b=\\\"\\n?\" url=http://*@h/ empty=\"\"\n");
	memset(value, '\x01', sizeof(value));
	for (size_t len = 570; len < sizeof(value); len += len < 600 ? 1 : 599) {
		fields[0].value = fields[1].value = str_from(value, len);
		capture(LOG_JSON);
		log_fields("audit", fields, ARRAY_LEN(fields));
		assert_true(str_ends_with(str_from_c(captured()), STR("\"}\n")));
	}
}

/* Overflows the queue, tells the `peer`, and aborts once the reader has caught up. */
[[noreturn]] static void
overflow_and_abort(int peer)
{
	char byte;

	MUST(setrlimit(RLIMIT_CORE, &(struct rlimit){ 0 }) == 0);
	MUST(signal(SIGABRT, SIG_DFL) != SIG_ERR);
	alarm(120);
	log_init("test", LOG_TEXT, LOG_DEBUG);
	log_output_start();
	while (log_output_dropped() == 0)
		log_info("filler: text=%01000d", 0);
	log_error("important: text=%01000d", 0);
	MUST(shutdown(peer, SHUT_WR) == 0);
	MUST(read(peer, &byte, 1) == 0);
	fprintf(stderr, "last words\n");
	abort();
}

TEST(stalled_reader_loses_neither_errors_nor_last_lines)
{
	struct buf text = { 0 };
	int full[2], status;
	char chunk[65536];
	ssize_t n;
	pid_t pid;

	assert_true(socketpair(AF_UNIX, SOCK_STREAM, 0, full) == 0 && pipe(pipe_fds) == 0);
	if ((pid = fork()) == 0) {
		MUST(dup2(pipe_fds[1], STDERR_FILENO) >= 0);
		overflow_and_abort(full[1]);
	}
	close(full[1]);
	close(pipe_fds[1]);
	assert_int_equal(read(full[0], chunk, 1), 0);
	while ((n = read(pipe_fds[0], chunk, sizeof(chunk))) > 0) {
		buf_add(&text, chunk, (size_t)n);
		if (memmem(chunk, (size_t)n, "dropped_lines", 13) != NULL)
			(void)shutdown(full[0], SHUT_WR);
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
	assert_non_null(strstr(buf_cstr(&text), "msg=important"));
	assert_non_null(strstr(buf_cstr(&text), "dropped_lines=1\n"));
	assert_non_null(strstr(buf_cstr(&text), "last words\n"));
	close(full[0]);
	close(pipe_fds[0]);
	buf_fini(&text);
}
