/* Tests the execution of external commands with real processes. */
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "agent/actuator/exec_hook.h"
#include "unit/harness.h"

struct captured {
	unsigned calls;
	enum err e;
	int status, signal;
	struct buf output, errors;
};

static void
capture(void *owner, const struct hook_result *run_result)
{
	struct captured *captured = owner;

	captured->calls++;
	captured->e = run_result->e;
	captured->status = run_result->status;
	captured->signal = run_result->signal;
	buf_add_str(&captured->output, run_result->output);
	buf_add_str(&captured->errors, run_result->errors);
}

/* Runs a shell script until it ends. */
static struct captured
run_until(const char *script, struct str input, unsigned timeout_ms, int64_t until_ns)
{
	char sh[] = "/bin/sh", c[] = "-c", *text = mem_strdup(script);
	char *argv[] = { sh, c, text, NULL };
	struct captured captured = { 0 };
	struct hook_config config = { .argv = argv,
		.input = input,
		.timeout_ms = timeout_ms,
		.until_ns = until_ns,
		.fn = capture,
		.owner = &captured };
	struct hook *hook;
	struct diag diag;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(hook_run(&loop, &config, &hook, &diag), OK);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(captured.calls, 1);
	mem_free(text);
	return captured;
}

static struct captured
run(const char *script, struct str input, unsigned timeout_ms)
{
	return run_until(script, input, timeout_ms, 0);
}

static void
captured_fini(struct captured *captured)
{
	buf_fini(&captured->output);
	buf_fini(&captured->errors);
}

TEST(input_goes_in_and_output_comes_out)
{
	struct captured captured = run("cat; echo bad >&2", STR("{\"replicas\":3}"), 0);

	assert_int_equal(captured.e, OK);
	assert_string_equal(buf_cstr(&captured.output), "{\"replicas\":3}");
	assert_string_equal(buf_cstr(&captured.errors), "bad\n");
	captured_fini(&captured);
}

TEST(an_exit_status_is_reported)
{
	struct captured captured = run("exit 7", STR(""), 0);

	assert_int_equal(captured.e, ERR_REFUSED);
	assert_int_equal(captured.status, 7);
	captured_fini(&captured);
	captured = run("kill -TERM $$", STR(""), 0);
	assert_int_equal(captured.e, ERR_IO);
	assert_int_equal(captured.signal, SIGTERM);
	assert_int_equal(captured.status, -1);
	captured_fini(&captured);
}

TEST(a_program_that_hangs_is_killed_with_its_children)
{
	struct captured captured = run("sleep 60 & sleep 60", STR(""), 100);

	assert_int_equal(captured.e, ERR_TIMEOUT);
	assert_int_equal(captured.signal, SIGKILL);
	captured_fini(&captured);
}

TEST(a_grandchild_does_not_hold_the_run_open)
{
	struct captured captured = run("sleep 5 & echo done", STR(""), 0);

	assert_int_equal(captured.e, OK);
	assert_string_equal(buf_cstr(&captured.output), "done\n");
	captured_fini(&captured);
}

TEST(only_the_end_of_the_errors_is_kept)
{
	struct captured captured =
	    run("i=0; while [ $i -lt 2000 ]; do echo line $i >&2; i=$((i + 1)); done", STR(""), 0);

	assert_int_equal(captured.errors.len, HOOK_ERRORS_MAX);
	assert_non_null(strstr(buf_cstr(&captured.errors), "line 1999\n"));
	captured_fini(&captured);
}

TEST(endless_output_ends_the_run)
{
	struct captured captured = run("while :; do echo aaaaaaaaaaaaaaaaaaaaaaaaaaaa; done",
	    STR(""), 0);

	assert_int_equal(captured.e, ERR_LIMIT);
	assert_true(captured.output.len <= HOOK_OUTPUT_MAX);
	captured_fini(&captured);
}

TEST(unread_input_does_not_block)
{
	struct buf input = { 0 };
	struct captured captured;

	buf_reserve(&input, HOOK_INPUT_MAX);
	memset(input.data, 'x', HOOK_INPUT_MAX);
	input.len = HOOK_INPUT_MAX;
	captured = run("exit 0", buf_str(&input), 0);
	assert_int_equal(captured.e, OK);
	buf_fini(&input);
	captured_fini(&captured);
}

/* The input must be complete at the start, because the agent may die before it
 * could write more. */
TEST(input_is_complete_before_start)
{
	struct buf input = { 0 };
	char sh[] = "/bin/sh", c[] = "-c", script[] = "wc -c";
	char *argv[] = { sh, c, script, NULL };
	struct captured captured = { 0 };
	struct hook_config config = { .argv = argv, .fn = capture, .owner = &captured };
	struct hook *hook;
	struct diag diag;
	siginfo_t info;
	uv_loop_t loop;

	buf_reserve(&input, HOOK_INPUT_MAX);
	memset(input.data, 'x', HOOK_INPUT_MAX);
	input.len = HOOK_INPUT_MAX;
	config.input = buf_str(&input);
	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(hook_run(&loop, &config, &hook, &diag), OK);
	/* The command ends although the event loop is not running. */
	assert_int_equal(waitid(P_ALL, 0, &info, WEXITED | WNOWAIT), 0);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(captured.e, OK);
	assert_int_equal(strtol(buf_cstr(&captured.output), NULL, 10), HOOK_INPUT_MAX);
	buf_fini(&input);
	captured_fini(&captured);
}

static void
block_until_exit(uv_async_t *async)
{
	siginfo_t info;

	assert_int_equal(waitid(P_ALL, 0, &info, WEXITED | WNOWAIT), 0);
	uv_close((uv_handle_t *)async, NULL);
}

/* The command prints and exits after the loop has polled. The signal of another process makes the
 * loop notice that exit in the same iteration, whose cached time is long past by then. */
TEST(output_survives_a_stall_of_the_event_loop)
{
	char sh[] = "/bin/sh", c[] = "-c", script[] = "sleep 0.5; echo out; echo error >&2";
	char *argv[] = { sh, c, script, NULL };
	struct captured captured = { 0 };
	struct hook_config config = { .argv = argv, .fn = capture, .owner = &captured };
	struct hook *hook;
	uv_async_t async;
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(uv_async_init(&loop, &async, block_until_exit), 0);
	assert_int_equal(hook_run(&loop, &config, &hook, NULL), OK);
	assert_int_equal(uv_async_send(&async), 0);
	assert_int_equal(raise(SIGCHLD), 0);
	uv_run(&loop, UV_RUN_NOWAIT);
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_string_equal(buf_cstr(&captured.output), "out\n");
	assert_string_equal(buf_cstr(&captured.errors), "error\n");
	captured_fini(&captured);
}

TEST(input_is_read_only)
{
	struct captured captured = run("echo no >&0 || cat", STR("whole\n"), 0);

	assert_string_equal(buf_cstr(&captured.output), "whole\n");
	captured_fini(&captured);
}

TEST(command_does_not_start_after_deadline)
{
	struct captured captured = run_until("echo ran", STR(""), 0, clock_boot_ns() - 1);

	assert_int_equal(captured.e, ERR_CANCELLED);
	assert_int_equal(captured.output.len, 0);
	captured_fini(&captured);
	captured = run_until("echo ran; exit 1", STR(""), 0, clock_boot_ns() + 600 * NS_PER_S);
	assert_int_equal(captured.e, ERR_REFUSED);
	assert_string_equal(buf_cstr(&captured.output), "ran\n");
	captured_fini(&captured);
	/* A run without a deadline does not inherit the previous one. */
	captured = run("echo ran", STR(""), 0);
	assert_int_equal(captured.e, OK);
	captured_fini(&captured);
}

TEST(missing_program_fails_synchronously)
{
	char name[] = "/no/such/program";
	char *argv[] = { name, NULL };
	struct captured captured = { 0 };
	struct hook_config config = { .argv = argv, .fn = capture, .owner = &captured };
	struct hook *hook;
	struct diag diag = { 0 };
	uv_loop_t loop;

	assert_int_equal(uv_loop_init(&loop), 0);
	assert_int_equal(hook_run(&loop, &config, &hook, &diag), ERR_IO);
	assert_non_null(strstr(diag.text, "/no/such/program"));
	uv_run(&loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&loop), 0);
	assert_int_equal(captured.calls, 0);
}

int
main(void)
{
	/* Ignore SIGPIPE, as the agent does. */
	(void)signal(SIGPIPE, SIG_IGN);
	return harness_run();
}

TEST(stopping_replicas_are_optional_and_bounded)
{
	struct arena *arena = arena_new();
	struct wire_counted counts;

	assert_int_equal(hook_parse_counts(arena, STR("{\"replicas\": 1}"), &counts, NULL), OK);
	assert_int_equal(counts.stopping, 0);
	assert_int_equal(hook_parse_counts(arena, STR("{\"replicas\": 1, \"stopping\": 2}"),
			     &counts, NULL),
	    OK);
	assert_int_equal(counts.stopping, 2);
	assert_int_equal(hook_parse_counts(arena, STR("{\"replicas\": 1, \"stopping\": 100001}"),
			     &counts, NULL),
	    ERR_INVAL);
	arena_free(arena);
}
