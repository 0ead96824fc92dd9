/* Tests SP messaging over loopback TCP and IPC sockets. */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include <nng/nng.h>

#include "net/sp/client.h"

enum { WAIT_MS = 10000, FINI_S = 5 };

struct fixture {
	uv_loop_t loop;
	uv_timer_t timer;
	struct bus *server; /* replies with the request repeated twice */
	unsigned got, wanted;
	char last[64];
	bool timed_out;
};

static void
on_timeout(uv_timer_t *timer)
{
	struct fixture *f = timer->data;

	f->timed_out = true;
	uv_stop(&f->loop);
}

static void
fixture_init(struct fixture *f)
{
	*f = (struct fixture){ 0 };
	assert_int_equal(uv_loop_init(&f->loop), 0);
	assert_int_equal(uv_timer_init(&f->loop, &f->timer), 0);
	f->timer.data = f;
}

/* Runs the loop until `wanted` messages have arrived. */
static void
fixture_run(struct fixture *f, unsigned wanted)
{
	f->wanted = wanted;
	uv_timer_start(&f->timer, on_timeout, WAIT_MS, 0);
	if (f->got < wanted)
		uv_run(&f->loop, UV_RUN_DEFAULT);
	uv_timer_stop(&f->timer);
	assert_false(f->timed_out);
}

static void
fixture_fini(struct fixture *f)
{
	uv_close((uv_handle_t *)&f->timer, NULL);
	uv_run(&f->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&f->loop), 0);
}

static void
record_message(struct fixture *f, struct str bytes)
{
	IGNORE_RESULT(snprintf(f->last, sizeof(f->last), STR_FMT,
	    STR_ARG(bytes)));
	if (++f->got >= f->wanted)
		uv_stop(&f->loop);
}

static void
on_message(void *owner, struct str bytes, uint64_t reply)
{
	assert_int_equal(reply, 0);
	record_message(owner, bytes);
}

static void
on_request(void *owner, struct str bytes, uint64_t reply)
{
	struct fixture *f = owner;
	struct buf twice = { 0 };

	buf_add_str(&twice, bytes);
	buf_add_str(&twice, bytes);
	bus_reply(f->server, reply, buf_str(&twice));
	buf_fini(&twice);
}

static void
on_response(void *arg, struct str bytes)
{
	record_message(arg, bytes);
}

static const char *
get_url(struct bus *bus)
{
	static char url[64];

	IGNORE_RESULT(snprintf(url, sizeof(url), "tcp://127.0.0.1:%u",
	    bus_port(bus)));
	return url;
}

static struct bus *
open_bus(struct fixture *f, enum bus_kind kind, bus_message_fn *fn)
{
	struct diag diag;
	struct bus *bus;

	assert_int_equal(bus_open(&f->loop, kind, fn, f, &bus, &diag), OK);
	return bus;
}

static struct bus *
open_listener(struct fixture *f, enum bus_kind kind, bus_message_fn *fn)
{
	struct bus *bus = open_bus(f, kind, fn);
	struct diag diag;

	assert_int_equal(bus_listen(bus, "tcp://127.0.0.1:0", false, &diag),
	    OK);
	return bus;
}

/* Publishes until the subscriber receives the message. */
static void
publish_to(struct fixture *f, struct bus *pub, const char *message)
{
	int64_t end_ns = clock_mono_ns() + WAIT_MS * NS_PER_MS;

	while (strcmp(f->last, message) != 0) {
		assert_true(clock_mono_ns() < end_ns);
		bus_publish(pub, STR(""), str_from_c(message));
		uv_run(&f->loop, UV_RUN_NOWAIT);
	}
}

static void
subscriber_reconnects_to_new_publisher(void **state)
{
	struct fixture f;
	struct bus *pub, *sub;
	struct diag diag;
	char url[64];

	UNUSED(state);
	fixture_init(&f);
	snprintf(url, sizeof(url), "ipc:///tmp/regent-bus-%d", (int)getpid());
	sub = open_bus(&f, BUS_SUB, on_message);
	assert_int_equal(bus_dial(sub, url, &diag), OK);
	pub = open_bus(&f, BUS_PUB, NULL);
	assert_int_equal(bus_listen(pub, url, false, &diag), OK);
	publish_to(&f, pub, "first");
	bus_close(pub);
	pub = open_bus(&f, BUS_PUB, NULL);
	assert_int_equal(bus_listen(pub, url, false, &diag), OK);
	publish_to(&f, pub, "again");
	assert_null(bus_speaker(sub));
	bus_close(pub);
	/* This host name resolves without DNS. */
	pub = open_listener(&f, BUS_PUB, NULL);
	snprintf(url, sizeof(url), "tcp://127.1:%u", bus_port(pub));
	assert_int_equal(bus_dial(sub, url, &diag), OK);
	publish_to(&f, pub, "named");
	bus_close(sub);
	bus_close(pub);
	fixture_fini(&f);
}

static void
a_flood_is_pulled_without_loss(void **state)
{
	enum { FLOOD = 5000 };
	struct fixture f;
	struct bus *push, *pull;
	struct diag diag;
	unsigned sent = 0;

	UNUSED(state);
	fixture_init(&f);
	f.wanted = FLOOD;
	pull = open_listener(&f, BUS_PULL, on_message);
	push = open_bus(&f, BUS_PUSH, NULL);
	assert_int_equal(bus_dial(push, get_url(pull), &diag), OK);
	while (sent < FLOOD) {
		if (bus_send(push, STR("report")) == OK)
			sent++;
		else
			uv_run(&f.loop, UV_RUN_NOWAIT);
	}
	fixture_run(&f, FLOOD);
	assert_int_equal(f.got, FLOOD);
	assert_int_equal(bus_stats(pull).received, FLOOD);
	bus_close(push);
	bus_close(pull);
	fixture_fini(&f);
}

static void
a_request_is_answered(void **state)
{
	struct fixture f;
	struct bus *req;
	struct diag diag;

	UNUSED(state);
	fixture_init(&f);
	f.server = open_listener(&f, BUS_REP, on_request);
	req = open_bus(&f, BUS_REQ, NULL);
	assert_int_equal(bus_dial(req, get_url(f.server), &diag), OK);
	assert_int_equal(bus_ask(req, STR("ab"), on_response, &f), OK);
	fixture_run(&f, 1);
	assert_string_equal(f.last, "abab");
	bus_close(req);
	bus_close(f.server);
	fixture_fini(&f);
}

static void
too_many_requests_return_busy(void **state)
{
	struct fixture f;
	struct bus *req;
	struct diag diag;
	int i;

	UNUSED(state);
	fixture_init(&f);
	req = open_bus(&f, BUS_REQ, NULL);
	for (i = 0; i < BUS_REQUESTS_MAX; i++)
		assert_int_equal(bus_ask(req, STR("x"), on_response, &f), OK);
	assert_int_equal(bus_ask(req, STR("x"), on_response, &f), ERR_BUSY);
	f.server = open_listener(&f, BUS_REP, on_request);
	assert_int_equal(bus_dial(req, get_url(f.server), &diag), OK);
	fixture_run(&f, BUS_REQUESTS_MAX);
	assert_int_equal(bus_stats(req).in_flight, 0);
	bus_close(req);
	bus_close(f.server);
	fixture_fini(&f);
}

/* An agent keeps its sockets and pending requests when it switches controllers. */
static void
redialing_loses_no_request(void **state)
{
	enum { MOVES = 1000 };
	struct fixture f;
	struct bus *req, *reps[2];
	struct diag diag;
	char urls[2][64];
	unsigned n_requests = 0, i;

	UNUSED(state);
	fixture_init(&f);
	for (i = 0; i < 2; i++) {
		/* Only the first server stays open; the second URL is a dead address. */
		reps[i] = open_listener(&f, BUS_REP, on_request);
		IGNORE_RESULT(snprintf(urls[i], sizeof(urls[i]), "%s",
		    get_url(reps[i])));
	}
	req = open_bus(&f, BUS_REQ, NULL);
	bus_close(reps[1]);
	f.server = reps[0];
	f.wanted = UINT32_MAX;
	for (i = 0; i < MOVES; i++) {
		assert_int_equal(bus_dial(req, urls[i % 2], &diag), OK);
		if (bus_ask(req, STR("m"), on_response, &f) == OK)
			n_requests++;
		uv_run(&f.loop, UV_RUN_NOWAIT);
	}
	assert_int_equal(bus_dial(req, urls[0], &diag), OK);
	fixture_run(&f, n_requests);
	assert_int_equal(f.got, n_requests);
	assert_true(n_requests >= BUS_REQUESTS_MAX);
	bus_close(req);
	bus_close(reps[0]);
	fixture_fini(&f);
}

static void
remote_plaintext_listener_is_denied(void **state)
{
	struct fixture f;
	struct bus *pub;
	struct diag diag = { 0 };

	UNUSED(state);
	fixture_init(&f);
	pub = open_bus(&f, BUS_PUB, NULL);
	assert_int_equal(bus_listen(pub, "tcp://0.0.0.0:0", false, &diag),
	    ERR_DENIED);
	assert_non_null(strstr(diag.text, "--insecure"));
	assert_true(bus_url_is_local("tcp://[::1]:5"));
	assert_true(bus_url_is_local("ipc:///tmp/x"));
	assert_false(bus_url_is_local("tcp://12.0.0.1:5"));
	assert_false(bus_url_is_local("tcp://*:5"));
	bus_close(pub);
	fixture_fini(&f);
}

static int failed; /* number of failed tests */

static void
on_alarm(int number)
{
	UNUSED(number);
	_exit(failed);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(subscriber_reconnects_to_new_publisher),
		cmocka_unit_test(a_flood_is_pulled_without_loss),
		cmocka_unit_test(a_request_is_answered),
		cmocka_unit_test(too_many_requests_return_busy),
		cmocka_unit_test(redialing_loses_no_request),
		cmocka_unit_test(remote_plaintext_listener_is_denied),
	};

	failed = cmocka_run_group_tests(tests, NULL, NULL);
	/* nng_fini() can hang, so exit after a timeout. */
	IGNORE_RESULT(signal(SIGALRM, on_alarm));
	IGNORE_RESULT(alarm(FINI_S));
	nng_fini();
	return failed;
}
