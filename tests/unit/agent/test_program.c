/* The program as a process of its own, with controllers of ours. */
#include "fixture.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define CIRCUIT "eu/shop/circuit/payments"

static const char *const rows = "["
    "{\"kind\":\"circuit\",\"key\":\"" CIRCUIT "\",\"value\":{\"state\":"
    "\"open\",\"mode\":\"forced_open\",\"generation\":3}},"
    "{\"kind\":\"target\",\"key\":\"eu/shop/deployment/web\",\"value\":{"
    "\"desired\":4,\"revision\":5,\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}"
    "]";

struct program {
	struct world world;
	const char *dir, *config, *socket;
	pid_t pid;
	int status;
};

/* The configuration file, with a hook that keeps its input. */
static void
write_config(struct program *p)
{
	struct buf text = { 0 };
	size_t i;

	p->config = arena_printf(p->world.arena, "%s/agent.yaml", p->dir);
	p->socket = arena_printf(p->world.arena, "%s/http", p->dir);
	buf_printf(&text, "id: a1\nregion: eu\ndata-dir: %s/state\n"
	    "http-address: ''\nsocket: %s\nshm-dir: %s/circuits\n"
	    "controller-timeout: 1s\ncontrollers:\n", p->dir, p->socket, p->dir);
	for (i = 0; i < p->world.config.controllers.n; i++)
		buf_printf(&text, "  - %s\n",
		    p->world.config.controllers.items[i]);
	buf_printf(&text, "scale-command: [sh, -c, 'cat >> %s/runs']\n", p->dir);
	assert_int_equal(file_write_atomic(p->config, text.data, text.len,
	    NULL), OK);
	buf_fini(&text);
}

static void
start(struct program *p)
{
	const char *builddir = getenv("builddir");
	const char *path = arena_printf(p->world.arena, "%s/regent-agent",
	    builddir == NULL ? "." : builddir);

	fflush(stdout);
	p->pid = fork();
	assert_true(p->pid >= 0);
	if (p->pid == 0) {
		int log = open(arena_printf(p->world.arena, "%s/log", p->dir),
		    O_WRONLY | O_CREAT | O_APPEND, 0600);

		dup2(log, STDERR_FILENO);
		execl(path, path, "--config", p->config, (char *)NULL);
		_exit(127);
	}
}

static void
begin(struct program *p)
{
	*p = (struct program){ 0 };
	world_start(&p->world, 1);
	p->dir = world_directory(&p->world);
	p->world.revision = 5;
	p->world.rows = rows;
	write_config(p);
	start(p);
}

static void
end(struct program *p)
{
	/* The world's own agent was never opened. */
	world_end(&p->world);
}

/* One request; the answer without its head. */
static struct value
ask(struct program *p, const char *request)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	struct timeval patience = { .tv_sec = 10 };
	struct buf answer = { 0 };
	char piece[4096];
	struct value v = VALUE_UNDEF;
	ptrdiff_t body;
	ssize_t n;
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);

	IGNORE_RESULT(snprintf(address.sun_path, sizeof(address.sun_path), "%s",
	    p->socket));
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience,
	    sizeof(patience)), 0);
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
	    file_write_all(fd, request, strlen(request), NULL) == OK)
		while ((n = read(fd, piece, sizeof(piece))) > 0)
			buf_add(&answer, piece, (size_t)n);
	close(fd);
	body = str_find(buf_str(&answer), STR("\r\n\r\n"), 0);
	if (body >= 0)
		v = world_json(&p->world, arena_strndup(p->world.arena,
		    answer.data + body + 4, answer.len - (size_t)body - 4));
	buf_fini(&answer);
	return v;
}

#define GET(path) "GET " path " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"

static bool
has_ended(struct world *world)
{
	struct program *p = CONTAINER_OF(world, struct program, world);

	if (p->pid > 0 && waitpid(p->pid, &p->status, WNOHANG) == p->pid)
		p->pid = 0;
	return p->pid == 0;
}

static bool
is_in_sync(struct world *world)
{
	return world->acked == world->revision;
}

static size_t
count_runs(struct program *p)
{
	struct buf text = { 0 };
	size_t i, n = 0;

	if (file_read(arena_printf(p->world.arena, "%s/runs", p->dir),
	    1 << 16, &text, NULL) == OK)
		for (i = 0; i < text.len; i++)
			n += text.data[i] == '\n';
	buf_fini(&text);
	return n;
}

static bool
hook_ran(struct world *world)
{
	return count_runs(CONTAINER_OF(world, struct program, world)) > 0;
}

static void
it_obeys_answers_and_ends_in_time(void **state)
{
	struct program p;
	struct value answer;
	int64_t began;

	UNUSED(state);
	begin(&p);
	world_run(&p.world, is_in_sync);
	world_run(&p.world, hook_ran);
	answer = ask(&p, GET("/v1/circuits/payments"));
	assert_true(str_eq_c(wire_str_or(answer, "circuit", STR("")), CIRCUIT));
	assert_true(str_eq_c(wire_str_or(answer, "state", STR("")), "open"));
	assert_false(wire_bool_or(answer, "allow", true));
	answer = ask(&p, GET("/health"));
	assert_true(wire_bool_or(answer, "healthy", false));
	answer = ask(&p, "POST /v1/outcomes HTTP/1.1\r\nHost: x\r\n"
	    "Connection: close\r\nContent-Length: 53\r\n\r\n"
	    "{\"outcomes\":[{\"circuit\":\"payments\",\"error\":true}]}\r\n\r\n");
	assert_int_equal(wire_u64_or(answer, "accepted", 0), 1);
	began = clock_mono_ns();
	assert_int_equal(kill(p.pid, SIGTERM), 0);
	world_run(&p.world, has_ended);
	assert_true(clock_mono_ns() - began < 5 * NS_PER_S);
	assert_true(WIFEXITED(p.status) && WEXITSTATUS(p.status) == 0);
	assert_true(p.world.bye);
	/* The outcome was in the last report. */
	assert_true(p.world.n_reports >= 1);
	answer = wire_get(p.world.reports[p.world.n_reports - 1], "buckets");
	assert_true(answer.len >= 1);
	end(&p);
}

static bool
answers(struct world *world)
{
	struct program *p = CONTAINER_OF(world, struct program, world);

	return value_defined(ask(p, GET("/health")));
}

static void
killed_it_starts_again_without_any_controller(void **state)
{
	struct program p;
	struct value answer;

	UNUSED(state);
	begin(&p);
	world_run(&p.world, is_in_sync);
	world_run(&p.world, hook_ran);
	world_pause(&p.world, 1200); /* it is written within a second */
	assert_int_equal(kill(p.pid, SIGKILL), 0);
	world_run(&p.world, has_ended);
	p.world.fakes[0].mute = true;
	bus_close(p.world.fakes[0].rep);
	p.world.fakes[0].rep = NULL;
	start(&p);
	world_run(&p.world, answers);
	answer = ask(&p, GET("/v1/circuits"));
	answer = wire_get(answer, "circuits");
	assert_int_equal(answer.len, 1);
	assert_false(wire_bool_or(answer.items[0], "allow", true));
	/* What its hook did is not done again. */
	world_pause(&p.world, 500);
	assert_int_equal(count_runs(&p), 1);
	assert_int_equal(kill(p.pid, SIGTERM), 0);
	world_run(&p.world, has_ended);
	assert_true(WIFEXITED(p.status) && WEXITSTATUS(p.status) == 0);
	end(&p);
}

static void
what_it_cannot_be_told_ends_it_at_once(void **state)
{
	struct program p;

	UNUSED(state);
	begin(&p);
	assert_int_equal(kill(p.pid, SIGKILL), 0);
	world_run(&p.world, has_ended);
	assert_int_equal(file_write_atomic(p.config, "regoin: eu\n", 11, NULL),
	    OK);
	start(&p);
	world_run(&p.world, has_ended);
	assert_true(WIFEXITED(p.status) && WEXITSTATUS(p.status) == 2);
	end(&p);
}

/* contrib/examples/agent.yaml is what --example prints. */
static void
the_example_in_the_tree_is_the_table(void **state)
{
	const char *top = getenv("srcdir");
	struct buf path = { 0 }, kept = { 0 }, made = { 0 };

	UNUSED(state);
	buf_printf(&path, "%s/contrib/examples/agent.yaml",
	    top == NULL ? "." : top);
	assert_int_equal(file_read(buf_cstr(&path), 1 << 20, &kept, NULL), OK);
	config_example(&agent_program, &made);
	assert_string_equal(buf_cstr(&kept), buf_cstr(&made));
	buf_fini(&path);
	buf_fini(&kept);
	buf_fini(&made);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(it_obeys_answers_and_ends_in_time),
		cmocka_unit_test(killed_it_starts_again_without_any_controller),
		cmocka_unit_test(what_it_cannot_be_told_ends_it_at_once),
		cmocka_unit_test(the_example_in_the_tree_is_the_table),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
