/* Tests logfmt and JSON log lines: field splitting, escaping and truncation. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/base.h"
#include "base/log.h"
#include "base/redact.h"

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

static void log_through_record(size_t size, const char *fmt, ...)
    PRINTF_LIKE(2, 3);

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

static void
fields_are_split_in_both_formats(void **state)
{
	UNUSED(state);
	capture(LOG_TEXT);
	log_warn("cannot load: path=%.*s/%d note=%s error=%s", 2, "eux", 7, "",
	    "no file");
	assert_string_equal(captured(), "level=warn msg=\"cannot load\" "
	    "path=eu/7 note=\"\" error=\"no file\"\n");
	capture(LOG_JSON);
	log_info("started: member=%d", 3);
	assert_string_equal(captured(), "level\":\"info\",\"program\":\"test\","
	    "\"msg\":\"started\",\"member\":\"3\"}\n");
}

static void
value_cannot_forge_a_field_or_line(void **state)
{
	static const char evil[] = "x: a=\"b\"\n\x1b\xc2\x9b\xe2\x80\xae\xff";

	UNUSED(state);
	capture(LOG_TEXT);
	log_warn("denied: agent=%s", evil);
	assert_string_equal(captured(), "level=warn msg=denied "
	    "agent=\"x: a=\\\"b\\\"\\n\\u001b\\u009b\\u202e?\"\n");
	capture(LOG_TEXT);
	log_through_record(100, "%s", "denied: user=root");
	assert_string_equal(captured(),
	    "level=warn msg=\"denied: user=root\"\n");
}

static void
credentials_in_urls_are_redacted(void **state)
{
	UNUSED(state);
	capture(LOG_TEXT);
	log_warn("failed: url=%s user=%s", "http://a:p@w@h/a@b?x=1&X-Sig=ab#cd", "root@1");
	assert_string_equal(captured(), "level=warn msg=failed "
	    "url=\"http://*****@h/a@b?x=1&X-Sig=**#**\" user=root@1\n");
}

static void
secret_arguments_are_redacted_but_copied(void **state)
{
	char words[][32] = { "regent", "--signing-key", "ab", "--set=a.token=c=d",
		"--token-file", "path", "s.a.headers.Cookie=e" };
	char *argv[] = { words[0], words[1], words[2], words[3], words[4], words[5],
		words[6] };
	struct arena *arena = arena_new();
	char **copy = redact_arguments(arena, ARRAY_LEN(argv), argv);

	UNUSED(state);
	assert_string_equal(argv[2], "**");
	assert_string_equal(argv[3], "--set=a.token=***");
	assert_string_equal(argv[5], "path");
	assert_string_equal(argv[6], "s.a.headers.Cookie=*");
	assert_string_equal(copy[2], "ab");
	assert_null(copy[ARRAY_LEN(argv)]);
	arena_free(arena);
}

static void
malformed_record_is_logged_as_a_message(void **state)
{
	UNUSED(state);
	capture(LOG_TEXT);
	log_record(LOG_WARN, "failed: a=b c\n");
	assert_string_equal(captured(),
	    "level=warn msg=\"failed: a=b c\\n\"\n");
}

static void
truncated_record_stays_well_formed(void **state)
{
	char value[3000] = "";

	UNUSED(state);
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

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(fields_are_split_in_both_formats),
		cmocka_unit_test(value_cannot_forge_a_field_or_line),
		cmocka_unit_test(credentials_in_urls_are_redacted),
		cmocka_unit_test(secret_arguments_are_redacted_but_copied),
		cmocka_unit_test(malformed_record_is_logged_as_a_message),
		cmocka_unit_test(truncated_record_stays_well_formed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
