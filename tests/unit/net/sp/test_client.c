/* The bus over real sockets: loopback TCP and ipc. */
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

struct box {
	uv_loop_t loop;
	uv_timer_t timer;
	struct bus *server; /* replies with what it got, doubled */
	unsigned got, wanted;
	char last[64];
	bool late;
};

static void
box_late(uv_timer_t *timer)
{
	struct box *box = timer->data;

	box->late = true;
	uv_stop(&box->loop);
}

static void
box_init(struct box *box)
{
	*box = (struct box){ 0 };
	assert_int_equal(uv_loop_init(&box->loop), 0);
	assert_int_equal(uv_timer_init(&box->loop, &box->timer), 0);
	box->timer.data = box;
}

/* Runs the loop until `wanted` messages came. */
static void
box_run(struct box *box, unsigned wanted)
{
	box->wanted = wanted;
	uv_timer_start(&box->timer, box_late, WAIT_MS, 0);
	if (box->got < wanted)
		uv_run(&box->loop, UV_RUN_DEFAULT);
	uv_timer_stop(&box->timer);
	assert_false(box->late);
}

static void
box_fini(struct box *box)
{
	uv_close((uv_handle_t *)&box->timer, NULL);
	uv_run(&box->loop, UV_RUN_DEFAULT);
	assert_int_equal(uv_loop_close(&box->loop), 0);
}

static void
box_got(struct box *box, struct str bytes)
{
	IGNORE_RESULT(snprintf(box->last, sizeof(box->last), STR_FMT,
	    STR_ARG(bytes)));
	if (++box->got >= box->wanted)
		uv_stop(&box->loop);
}

static void
on_message(void *owner, struct str bytes, uint64_t reply)
{
	assert_int_equal(reply, 0);
	box_got(owner, bytes);
}

static void
on_request(void *owner, struct str bytes, uint64_t reply)
{
	struct box *box = owner;
	struct buf twice = { 0 };

	buf_add_str(&twice, bytes);
	buf_add_str(&twice, bytes);
	bus_reply(box->server, reply, buf_str(&twice));
	buf_fini(&twice);
}

static void
on_answer(void *arg, struct str bytes)
{
	box_got(arg, bytes);
}

static const char *
url_of(struct bus *bus)
{
	static char url[64];

	IGNORE_RESULT(snprintf(url, sizeof(url), "tcp://127.0.0.1:%u",
	    bus_port(bus)));
	return url;
}

static struct bus *
opened(struct box *box, enum bus_kind kind, bus_message_fn *fn)
{
	struct diag diag;
	struct bus *bus;

	assert_int_equal(bus_open(&box->loop, kind, fn, box, &bus, &diag), OK);
	return bus;
}

static struct bus *
listening(struct box *box, enum bus_kind kind, bus_message_fn *fn)
{
	struct bus *bus = opened(box, kind, fn);
	struct diag diag;

	assert_int_equal(bus_listen(bus, "tcp://127.0.0.1:0", false, &diag),
	    OK);
	return bus;
}

/* Publishes until something is heard. */
static void
publish_to(struct box *box, struct bus *pub, const char *news)
{
	int64_t end_ns = clock_mono_ns() + WAIT_MS * NS_PER_MS;

	while (strcmp(box->last, news) != 0) {
		assert_true(clock_mono_ns() < end_ns);
		bus_publish(pub, STR(""), str_from_c(news));
		uv_run(&box->loop, UV_RUN_NOWAIT);
	}
}

static void
a_subscriber_hears_whoever_is_there(void **state)
{
	struct box box;
	struct bus *pub, *sub;
	struct diag diag;
	char url[64];

	UNUSED(state);
	box_init(&box);
	snprintf(url, sizeof(url), "ipc:///tmp/regent-bus-%d", (int)getpid());
	sub = opened(&box, BUS_SUB, on_message);
	assert_int_equal(bus_dial(sub, url, &diag), OK);
	pub = opened(&box, BUS_PUB, NULL);
	assert_int_equal(bus_listen(pub, url, false, &diag), OK);
	publish_to(&box, pub, "first");
	bus_close(pub);
	pub = opened(&box, BUS_PUB, NULL);
	assert_int_equal(bus_listen(pub, url, false, &diag), OK);
	publish_to(&box, pub, "again");
	assert_null(bus_speaker(sub));
	bus_close(pub);
	/* A name that nobody has to be asked for. */
	pub = listening(&box, BUS_PUB, NULL);
	snprintf(url, sizeof(url), "tcp://127.1:%u", bus_port(pub));
	assert_int_equal(bus_dial(sub, url, &diag), OK);
	publish_to(&box, pub, "named");
	bus_close(sub);
	bus_close(pub);
	box_fini(&box);
}

static void
a_flood_is_pulled_without_loss(void **state)
{
	enum { FLOOD = 5000 };
	struct box box;
	struct bus *push, *pull;
	struct diag diag;
	unsigned sent = 0;

	UNUSED(state);
	box_init(&box);
	box.wanted = FLOOD;
	pull = listening(&box, BUS_PULL, on_message);
	push = opened(&box, BUS_PUSH, NULL);
	assert_int_equal(bus_dial(push, url_of(pull), &diag), OK);
	while (sent < FLOOD) {
		if (bus_send(push, STR("report")) == OK)
			sent++;
		else
			uv_run(&box.loop, UV_RUN_NOWAIT);
	}
	box_run(&box, FLOOD);
	assert_int_equal(box.got, FLOOD);
	assert_int_equal(bus_stats(pull).received, FLOOD);
	bus_close(push);
	bus_close(pull);
	box_fini(&box);
}

static void
a_request_is_answered(void **state)
{
	struct box box;
	struct bus *req;
	struct diag diag;

	UNUSED(state);
	box_init(&box);
	box.server = listening(&box, BUS_REP, on_request);
	req = opened(&box, BUS_REQ, NULL);
	assert_int_equal(bus_dial(req, url_of(box.server), &diag), OK);
	assert_int_equal(bus_ask(req, STR("ab"), on_answer, &box), OK);
	box_run(&box, 1);
	assert_string_equal(box.last, "abab");
	bus_close(req);
	bus_close(box.server);
	box_fini(&box);
}

static void
no_more_requests_are_taken_than_fit(void **state)
{
	struct box box;
	struct bus *req;
	struct diag diag;
	int i;

	UNUSED(state);
	box_init(&box);
	req = opened(&box, BUS_REQ, NULL);
	for (i = 0; i < BUS_REQUESTS_MAX; i++)
		assert_int_equal(bus_ask(req, STR("x"), on_answer, &box), OK);
	assert_int_equal(bus_ask(req, STR("x"), on_answer, &box), ERR_BUSY);
	box.server = listening(&box, BUS_REP, on_request);
	assert_int_equal(bus_dial(req, url_of(box.server), &diag), OK);
	box_run(&box, BUS_REQUESTS_MAX);
	assert_int_equal(bus_stats(req).in_flight, 0);
	bus_close(req);
	bus_close(box.server);
	box_fini(&box);
}

/* An agent that changes its controller keeps its sockets and its requests. */
static void
a_thousand_moves_lose_no_request(void **state)
{
	enum { MOVES = 1000 };
	struct box box;
	struct bus *req, *reps[2];
	struct diag diag;
	char urls[2][64];
	unsigned asked = 0, i;

	UNUSED(state);
	box_init(&box);
	for (i = 0; i < 2; i++) {
		/* Both answer through box.server: lanes are per bus. */
		reps[i] = listening(&box, BUS_REP, on_request);
		IGNORE_RESULT(snprintf(urls[i], sizeof(urls[i]), "%s",
		    url_of(reps[i])));
	}
	req = opened(&box, BUS_REQ, NULL);
	bus_close(reps[1]);
	box.server = reps[0];
	box.wanted = UINT32_MAX;
	for (i = 0; i < MOVES; i++) {
		assert_int_equal(bus_dial(req, urls[i % 2], &diag), OK);
		if (bus_ask(req, STR("m"), on_answer, &box) == OK)
			asked++;
		uv_run(&box.loop, UV_RUN_NOWAIT);
	}
	assert_int_equal(bus_dial(req, urls[0], &diag), OK);
	box_run(&box, asked);
	assert_int_equal(box.got, asked);
	assert_true(asked >= BUS_REQUESTS_MAX);
	bus_close(req);
	bus_close(reps[0]);
	box_fini(&box);
}

static void
only_loopback_is_bound_without_a_word(void **state)
{
	struct box box;
	struct bus *pub;
	struct diag diag = { 0 };

	UNUSED(state);
	box_init(&box);
	pub = opened(&box, BUS_PUB, NULL);
	assert_int_equal(bus_listen(pub, "tcp://0.0.0.0:0", false, &diag),
	    ERR_DENIED);
	assert_non_null(strstr(diag.text, "--insecure"));
	assert_true(bus_url_is_local("tcp://[::1]:5"));
	assert_true(bus_url_is_local("ipc:///tmp/x"));
	assert_false(bus_url_is_local("tcp://12.0.0.1:5"));
	assert_false(bus_url_is_local("tcp://*:5"));
	bus_close(pub);
	box_fini(&box);
}

static int failed; /* tests */

static void
leave(int number)
{
	UNUSED(number);
	_exit(failed);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_subscriber_hears_whoever_is_there),
		cmocka_unit_test(a_flood_is_pulled_without_loss),
		cmocka_unit_test(a_request_is_answered),
		cmocka_unit_test(no_more_requests_are_taken_than_fit),
		cmocka_unit_test(a_thousand_moves_lose_no_request),
		cmocka_unit_test(only_loopback_is_bound_without_a_word),
	};

	failed = cmocka_run_group_tests(tests, NULL, NULL);
	/* A close that hangs in nng hangs here as well, as in the daemons. */
	IGNORE_RESULT(signal(SIGALRM, leave));
	IGNORE_RESULT(alarm(FINI_S));
	nng_fini();
	return failed;
}
