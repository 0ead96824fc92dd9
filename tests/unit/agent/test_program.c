/* End-to-end tests of the regent-agent process against fake controllers. */
#include "fixture.h"

#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define CIRCUIT "eu/shop/circuit/payments"

static const char *const rows =
    "["
    "{\"kind\":\"circuit\",\"key\":\"" CIRCUIT "\",\"value\":{\"state\":"
    "\"open\",\"mode\":\"forced_open\",\"generation\":3}},"
    "{\"kind\":\"target\",\"key\":\"eu/shop/deployment/web\",\"value\":{"
    "\"desired\":4,\"revision\":5,\"spec\":{\"actuator\":{\"agent\":\"a1\"}}}}"
    "]";

struct program {
	struct fixture fixture;
	const char *dir, *config, *socket;
	pid_t pid;
	int status;
};

/* Writes a configuration whose scale-command logs its input. */
static void
write_config(struct program *p)
{
	struct buf text = { 0 };
	size_t i;

	p->config = arena_printf(p->fixture.arena, "%s/agent.yaml", p->dir);
	p->socket = arena_printf(p->fixture.arena, "%s/http", p->dir);
	buf_printf(&text,
	    "id: a1\nregion: eu\ndata-dir: %s/state\n"
	    "http-address: ''\nsocket: %s\n"
	    "controller-timeout: 1s\ncontrollers:\n",
	    p->dir, p->socket);
	for (i = 0; i < p->fixture.config.controllers.n; i++)
		buf_printf(&text, "  - %s\n", p->fixture.config.controllers.items[i]);
	buf_printf(&text, "scale-command: [sh, -c, 'cat >> %s/runs']\n", p->dir);
	assert_int_equal(file_write_atomic(p->config, text.data, text.len, NULL), OK);
	buf_fini(&text);
}

static void
start(struct program *p)
{
	const char *builddir = getenv("builddir");
	const char *path = arena_printf(p->fixture.arena, "%s/regent-agent",
	    builddir == NULL ? "." : builddir);

	fflush(stdout);
	p->pid = fork();
	assert_true(p->pid >= 0);
	if (p->pid == 0) {
		int log = open(arena_printf(p->fixture.arena, "%s/log", p->dir),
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
	fixture_start(&p->fixture, 1);
	p->dir = fixture_directory(&p->fixture);
	p->fixture.revision = 5;
	p->fixture.rows = rows;
	write_config(p);
	start(p);
}

static void
end(struct program *p)
{
	fixture_stop(&p->fixture);
}

/* Sends one HTTP request over the Unix socket and returns the JSON body. */
static struct value
http_request_json(struct program *p, const char *request)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	struct timeval timeout = { .tv_sec = 10 };
	struct buf response = { 0 };
	char chunk[4096];
	struct value v = VALUE_UNDEF;
	ptrdiff_t body;
	ssize_t n;
	int fd = socket(AF_UNIX, SOCK_STREAM, 0);

	(void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", p->socket);
	assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)), 0);
	if (connect(fd, (struct sockaddr *)&address, sizeof(address)) == 0 &&
	    file_write_all(fd, request, strlen(request), NULL) == OK)
		while ((n = read(fd, chunk, sizeof(chunk))) > 0)
			buf_add(&response, chunk, (size_t)n);
	close(fd);
	body = str_find(buf_str(&response), STR("\r\n\r\n"), 0);
	if (body >= 0)
		v = fixture_json(&p->fixture,
		    arena_strndup(p->fixture.arena, response.data + body + 4,
			response.len - (size_t)body - 4));
	buf_fini(&response);
	return v;
}

#define GET(path) "GET " path " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"

static bool
has_ended(struct fixture *fixture)
{
	struct program *p = CONTAINER_OF(fixture, struct program, fixture);

	if (p->pid > 0 && waitpid(p->pid, &p->status, WNOHANG) == p->pid)
		p->pid = 0;
	return p->pid == 0;
}

static bool
is_in_sync(struct fixture *fixture)
{
	return fixture->acked == fixture->revision;
}

static size_t
count_runs(struct program *p)
{
	struct buf text = { 0 };
	size_t i, n = 0;

	if (file_read(arena_printf(p->fixture.arena, "%s/runs", p->dir), 1 << 16, &text, NULL) ==
	    OK)
		for (i = 0; i < text.len; i++)
			n += text.data[i] == '\n';
	buf_fini(&text);
	return n;
}

static bool
hook_ran(struct fixture *fixture)
{
	return count_runs(CONTAINER_OF(fixture, struct program, fixture)) > 0;
}

TEST(agent_enforces_state_and_shuts_down_gracefully)
{
	struct program p;
	size_t n_buckets = 0;
	struct value json;

	begin(&p);
	fixture_run_until(&p.fixture, is_in_sync);
	fixture_run_until(&p.fixture, hook_ran);
	json = http_request_json(&p, GET("/v1/circuits/payments"));
	assert_true(str_eq_c(wire_str_or(json, "circuit", STR("")), CIRCUIT));
	assert_true(str_eq_c(wire_str_or(json, "state", STR("")), "open"));
	assert_false(wire_bool_or(json, "allow", true));
	json = http_request_json(&p, GET("/health"));
	assert_true(wire_bool_or(json, "healthy", false));
	json = http_request_json(&p,
	    "POST /v1/outcomes HTTP/1.1\r\nHost: x\r\n"
	    "Connection: close\r\nContent-Length: 53\r\n\r\n"
	    "{\"outcomes\":[{\"circuit\":\"payments\",\"error\":true}]}\r\n\r\n");
	assert_int_equal(wire_u64_or(json, "accepted", 0), 1);
	assert_int_equal(kill(p.pid, SIGTERM), 0);
	fixture_run_until(&p.fixture, has_ended);
	assert_true(WIFEXITED(p.status) && WEXITSTATUS(p.status) == 0);
	assert_true(p.fixture.bye);
	/* The final report contains the outcome, unless a periodic one came in between. */
	for (size_t i = 0; i < p.fixture.n_reports; i++)
		n_buckets += wire_get(p.fixture.reports[i], "buckets").len;
	assert_true(n_buckets >= 1);
	end(&p);
}

static bool
is_responding(struct fixture *fixture)
{
	struct program *p = CONTAINER_OF(fixture, struct program, fixture);

	return value_defined(http_request_json(p, GET("/health")));
}

/* Returns true if a file of the data directory matches `pattern` and contains `text`. */
static bool
has_stored(struct program *p, const char *pattern, struct str text)
{
	struct buf content = { 0 };
	glob_t paths;
	bool found;

	if (glob(arena_printf(p->fixture.arena, "%s/state/%s", p->dir, pattern), 0, NULL, &paths) !=
	    0)
		return false;
	found = file_read(paths.gl_pathv[0], 1 << 16, &content, NULL) == OK &&
	    str_find(buf_str(&content), text, 0) >= 0;
	globfree(&paths);
	buf_fini(&content);
	return found;
}

/* The journal must have format 1, timeline 1, revision 5, 4 replicas, and no dirty flag. */
static bool
is_saved(struct fixture *fixture)
{
	struct program *p = CONTAINER_OF(fixture, struct program, fixture);

	return has_stored(p, "state-eu", STR(CIRCUIT)) &&
	    has_stored(p, "done-*", STR("1 1 5 4 0 "));
}

TEST(killed_agent_restarts_without_controllers)
{
	struct program p;
	struct value json;

	begin(&p);
	fixture_run_until(&p.fixture, is_in_sync);
	fixture_run_until(&p.fixture, hook_ran);
	fixture_run_until(&p.fixture, is_saved);
	assert_int_equal(kill(p.pid, SIGKILL), 0);
	fixture_run_until(&p.fixture, has_ended);
	fake_controller_stop(&p.fixture.fakes[0]);
	start(&p);
	fixture_run_until(&p.fixture, is_responding);
	json = http_request_json(&p, GET("/v1/circuits"));
	json = wire_get(json, "circuits");
	assert_int_equal(json.len, 1);
	assert_false(wire_bool_or(json.items[0], "allow", true));
	/* The applied decision is not applied again. */
	fixture_run_for(&p.fixture, 500);
	assert_int_equal(count_runs(&p), 1);
	assert_int_equal(kill(p.pid, SIGTERM), 0);
	fixture_run_until(&p.fixture, has_ended);
	assert_true(WIFEXITED(p.status) && WEXITSTATUS(p.status) == 0);
	end(&p);
}

TEST(invalid_config_exits_with_usage_error)
{
	struct program p;

	begin(&p);
	assert_int_equal(kill(p.pid, SIGKILL), 0);
	fixture_run_until(&p.fixture, has_ended);
	assert_int_equal(file_write_atomic(p.config, "regoin: eu\n", 11, NULL), OK);
	start(&p);
	fixture_run_until(&p.fixture, has_ended);
	assert_true(WIFEXITED(p.status) && WEXITSTATUS(p.status) == 2);
	end(&p);
}

/* contrib/examples/agent.yaml must equal the output of --example. */
TEST(example_config_matches_key_table)
{
	const char *top = getenv("srcdir");
	struct buf path = { 0 }, actual = { 0 }, expected = { 0 };

	buf_printf(&path, "%s/contrib/examples/agent.yaml", top == NULL ? "." : top);
	assert_int_equal(file_read(buf_cstr(&path), 1 << 20, &actual, NULL), OK);
	config_example(&agent_program, &expected);
	assert_string_equal(buf_cstr(&actual), buf_cstr(&expected));
	buf_fini(&path);
	buf_fini(&actual);
	buf_fini(&expected);
}
