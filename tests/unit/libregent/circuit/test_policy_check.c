/* Tests of per-request policy checks against a fake agent on a Unix socket. */
#include "unit/api/shm/fixture.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

enum { OPEN = 1, HALF_OPEN = 2, SECOND_US = 1000000, LONG_US = 20 * SECOND_US };

struct fake {
	struct shm_env env;
	char path[128];
	int listener;
	pthread_t thread;
	const char *response; /* NULL never responds. */
	bool hang_up; /* Close after each response. */
	atomic_bool stop;
	atomic_uint connections, requests;
	char request[4096]; /* The last request. */
	struct regent_circuit *circuit;
};

/* Serves one request. Returns false if the connection should close. */
static bool
fake_serve(struct fake *fake, int fd)
{
	static char text[128 << 10];
	const char *body = NULL, *length;
	size_t len = 0, expected = 0;

	text[0] = '\0';
	while (body == NULL || strlen(body) < expected) {
		ssize_t n = read(fd, text + len, MIN(sizeof(text) - 1 - len, (size_t)4096));

		if (n <= 0)
			return false;
		len += (size_t)n;
		text[len] = '\0';
		body = strstr(text, "\r\n\r\n");
		length = strstr(text, "Content-Length: ");
		if (body != NULL && length != NULL) {
			body += 4;
			expected = strtoul(length + 16, NULL, 10);
		}
	}
	memcpy(fake->request, text, sizeof(fake->request) - 1);
	atomic_fetch_add(&fake->requests, 1);
	if (fake->response != NULL)
		IGNORE_RESULT(file_write_all(fd, fake->response, strlen(fake->response), NULL));
	return !fake->hang_up;
}

/* Serves one connection at a time. */
static void *
fake_run(void *data)
{
	struct fake *fake = data;
	struct pollfd ready[2] = { { .fd = fake->listener, .events = POLLIN },
		{ .fd = -1, .events = POLLIN } };

	while (!atomic_load(&fake->stop)) {
		if (poll(ready, 2, 20) <= 0)
			continue;
		if (ready[0].revents != 0) {
			if (ready[1].fd >= 0)
				IGNORE_RESULT(close(ready[1].fd));
			ready[1].fd = accept(fake->listener, NULL, NULL);
			atomic_fetch_add(&fake->connections, 1);
		} else if (!fake_serve(fake, ready[1].fd)) {
			IGNORE_RESULT(close(ready[1].fd));
			ready[1].fd = -1;
		}
	}
	if (ready[1].fd >= 0)
		IGNORE_RESULT(close(ready[1].fd));
	return NULL;
}

static void
begin(struct fake *fake, const char *response)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };

	*fake = (struct fake){ .response = response };
	shm_env_init(&fake->env, "");
	IGNORE_RESULT(snprintf(fake->path, sizeof(fake->path), "%s/http", fake->env.dir));
	shm_env_restart(&fake->env, fake->path);
	shm_env_publish(&fake->env, OPEN, 1);
	IGNORE_RESULT(snprintf(address.sun_path, sizeof(address.sun_path), "%.100s", fake->path));
	fake->listener = socket(AF_UNIX, SOCK_STREAM, 0);
	assert_int_equal(bind(fake->listener, (struct sockaddr *)&address, sizeof(address)), 0);
	assert_int_equal(listen(fake->listener, 8), 0);
	assert_int_equal(pthread_create(&fake->thread, NULL, fake_run, fake), 0);
	fake->circuit = shm_env_open(&fake->env, "payments");
}

static void
end(struct fake *fake)
{
	atomic_store(&fake->stop, true);
	assert_int_equal(pthread_join(fake->thread, NULL), 0);
	assert_int_equal(close(fake->listener), 0);
	regent_circuit_close(fake->circuit);
	shm_env_fini(&fake->env);
}

static struct regent_circuit_decision
check_request(struct fake *fake, uint32_t timeout_us)
{
	static const char request[] = "{\"user\":\"root\"}";
	struct regent_circuit_decision decision;
	bool allow = regent_circuit_check_request(fake->circuit, request, strlen(request),
	    timeout_us, &decision);

	assert_int_equal(allow, decision.allow);
	return decision;
}

#define HTTP(length, body) \
	"HTTP/1.1 200 OK\r\nContent-Type: " \
	"application/json\r\nContent-Length: " length "\r\n\r\n" body
#define ALLOW HTTP("14", "{\"allow\":true}")

TEST(the_policy_may_allow_what_the_table_denies)
{
	struct regent_circuit_decision decision;
	struct fake fake;

	begin(&fake, ALLOW);
	decision = check_request(&fake, LONG_US);
	assert_true(decision.allow);
	assert_int_equal(decision.state, REGENT_CIRCUIT_OPEN);
	assert_string_equal(decision.reason, "");
	assert_non_null(strstr(fake.request,
	    "POST /v1/circuits/"
	    "eu/shop/circuit/payments/check HTTP/1.1\r\n"));
	assert_non_null(strstr(fake.request, "Content-Length: 42\r\n"));
	assert_non_null(strstr(fake.request,
	    "\r\n\r\n{\"counted\":true,\"request\":{\"user\":\"root\"}}"));
	/* The call counts as completed, not as rejected. */
	assert_true(regent_circuit_report(fake.circuit, &decision, 0, 5));
	assert_true(shm_env_drain(&fake.env));
	assert_int_equal(fake.env.calls, 1);
	assert_int_equal(fake.env.by_call[0], 1);
	end(&fake);
}

TEST(a_denial_has_the_policys_reason)
{
	struct regent_circuit_decision decision;
	struct fake fake;

	begin(&fake,
	    HTTP("62",
		"{\"allow\":false,\"reason\":"
		"\"for admins only\",\"retry_after_ms\":77}"));
	decision = check_request(&fake, LONG_US);
	assert_false(decision.allow);
	assert_string_equal(decision.reason, "for admins only");
	assert_int_equal(decision.retry_after_ms, 77);
	assert_true(shm_env_drain(&fake.env));
	assert_int_equal(fake.env.by_call[REGENT_CALL_REJECTED], 1);
	end(&fake);
}

/* The agent has permits that are not assigned to this user. */
TEST(the_agent_may_let_a_probe_through)
{
	struct regent_circuit_decision decision;
	struct fake fake;

	begin(&fake, HTTP("33", "{\"allow\":true,\"reason\":\"a probe\"}"));
	shm_env_publish(&fake.env, HALF_OPEN, 2);
	decision = check_request(&fake, LONG_US);
	assert_true(decision.allow && decision.probe);
	assert_true(regent_circuit_report(fake.circuit, &decision, 0, 5));
	assert_true(shm_env_drain(&fake.env));
	assert_int_equal(fake.env.probes, 1);
	/* A call that the policy allows is not a probe. */
	fake.response = ALLOW;
	decision = check_request(&fake, LONG_US);
	assert_true(decision.allow && !decision.probe);
	end(&fake);
}

TEST(closed_circuit_sends_no_request)
{
	struct fake fake;

	begin(&fake, ALLOW);
	shm_env_publish(&fake.env, 0, 1);
	assert_true(check_request(&fake, LONG_US).allow);
	assert_int_equal(atomic_load(&fake.connections), 0);
	end(&fake);
}

TEST(connections_are_reused)
{
	struct fake fake;
	unsigned i;

	begin(&fake, ALLOW);
	for (i = 0; i < 50; i++)
		assert_true(check_request(&fake, LONG_US).allow);
	assert_int_equal(atomic_load(&fake.requests), 50);
	assert_int_equal(atomic_load(&fake.connections), 1);
	end(&fake);
}

/* The agent may close idle connections or restart. */
TEST(a_connection_that_was_closed_is_opened_again)
{
	struct fake fake;
	unsigned i;

	begin(&fake, ALLOW);
	fake.hang_up = true;
	for (i = 0; i < 20; i++)
		assert_true(check_request(&fake, LONG_US).allow);
	assert_int_equal(atomic_load(&fake.requests), 20);
	end(&fake);
}

TEST(a_child_has_its_own_connections)
{
	struct fake fake;
	int status;
	pid_t pid;

	begin(&fake, ALLOW);
	assert_true(check_request(&fake, LONG_US).allow);
	fflush(stdout);
	pid = fork();
	assert_true(pid >= 0);
	if (pid == 0) {
		struct regent_circuit_decision decision;

		_exit(!regent_circuit_check_request(fake.circuit, "{}", 2, LONG_US, &decision));
	}
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_int_equal(status, 0);
	assert_int_equal(atomic_load(&fake.connections), 2);
	end(&fake);
}

/* Sends the maximum request size to an agent that reads in small chunks. */
TEST(a_long_request_arrives_whole)
{
	char request[REGENT_CIRCUIT_REQUEST_MAX + 1];
	struct regent_circuit_decision decision;
	struct fake fake;

	begin(&fake, ALLOW);
	memset(request, ' ', sizeof(request));
	request[0] = '1';
	assert_true(regent_circuit_check_request(fake.circuit, request, REGENT_CIRCUIT_REQUEST_MAX,
	    LONG_US, &decision));
	assert_non_null(strstr(fake.request, "Content-Length: 65563\r\n"));
	/* An oversized request is not sent. */
	assert_false(regent_circuit_check_request(fake.circuit, request,
	    REGENT_CIRCUIT_REQUEST_MAX + 1, LONG_US, &decision));
	assert_int_equal(atomic_load(&fake.requests), 1);
	end(&fake);
}

TEST(timeout_keeps_the_denial)
{
	struct regent_circuit_decision decision;
	struct fake fake;
	int64_t begin_ns;

	begin(&fake, NULL);
	begin_ns = clock_mono_ns();
	decision = check_request(&fake, 2000);
	assert_true(clock_mono_ns() - begin_ns >= 2 * NS_PER_MS);
	assert_false(decision.allow);
	assert_string_equal(decision.reason, "the circuit is open");
	assert_true(shm_env_drain(&fake.env));
	assert_int_equal(fake.env.by_call[REGENT_CALL_REJECTED], 1);
	end(&fake);
}

static const char *const invalid_responses[] = {
	"HTTP/1.1 500 Oops\r\nContent-Length: 14\r\n\r\n{\"allow\":true}",
	"HTTP/1.1 200 OK\r\nContent-Length: 14\r\n\r\n{\"allow\":true}more",
	"HTTP/1.1 200 OK\r\nContent-Length: 99999999\r\n\r\n{\"allow\":true}",
	"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
	"HTTP/1.1 200 OK\r\n\r\n{\"allow\":true}",
	"garbage\r\n\r\n",
	HTTP("15", "{\"allow\":truly}"),
};

TEST(invalid_response_keeps_the_denial)
{
	struct fake fake;
	size_t i;

	begin(&fake, "");
	fake.hang_up = true;
	for (i = 0; i < ARRAY_LEN(invalid_responses); i++) {
		fake.response = invalid_responses[i];
		assert_false(check_request(&fake, LONG_US).allow);
	}
	end(&fake);
}

TEST(missing_socket_keeps_the_denial)
{
	struct regent_circuit_decision decision;
	struct regent_circuit *circuit;
	struct shm_env env;

	shm_env_init(&env, "");
	shm_env_publish(&env, OPEN, 1);
	circuit = shm_env_open(&env, "payments");
	errno = EDOM;
	assert_false(regent_circuit_check_request(circuit, "{}", 2, LONG_US, &decision));
	assert_int_equal(errno, EDOM);
	shm_env_restart(&env, "/tmp/regent-no-such-socket");
	shm_env_publish(&env, OPEN, 1);
	assert_false(regent_circuit_check_request(circuit, "{}", 2, LONG_US, &decision));
	regent_circuit_close(circuit);
	shm_env_fini(&env);
}

int
main(void)
{
	IGNORE_RESULT(signal(SIGPIPE, SIG_IGN));
	return harness_run();
}
