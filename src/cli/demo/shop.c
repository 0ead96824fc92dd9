/* An open-loop load generator and two HTTP services on one event loop. Checkout is a bounded
 * FIFO queue in front of its replicas, and uses the agent's HTTP API like any application. Like a
 * client library's middleware, it also reports the requests in flight, so that Regent counts them
 * when they arrive. */
#include "cli/demo/shop.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "api/wire/wire.h"
#include "net/http/http.h"

#define SHOP_DESIRED_FILE "desired.json"
#define SHOP_OBSERVED_FILE "observed.json"

enum {
	TICK_MS = 20,
	REPORT_MS = 250,
	CATCH_UP_MS = 1000, /* load that is still sent after a stall */
	REQUESTS_MAX = 160, /* in flight, in the generator and in checkout */
	HOOK_INPUT_MAX = 64 << 10,
};

/* A request of the load generator. */
struct shop_request {
	struct shop *shop; /* NULL if the slot is free */
	uint64_t started_ms;
};

/* A request inside checkout. */
struct shop_order {
	struct shop *shop; /* NULL if the slot is free */
	struct http_deferred *response;
	uint64_t started_ms; /* of the wait in the queue, and then of the call to payments */
	uint64_t generation; /* of the circuit that admitted the call */
};

struct shop_replica {
	struct shop_order *order; /* NULL while idle */
	uint64_t done_ms;
};

struct shop {
	uv_thread_t thread;
	atomic_uint rate;
	atomic_bool is_down, is_stopping;
	uv_mutex_t lock;
	struct shop_stats published; /* protected by `lock` */

	/* The rest belongs to the thread while it runs. */
	uv_loop_t loop;
	uv_timer_t timer;
	struct arena *scratch; /* reset at each tick */
	struct http_client *client;
	struct http_server *checkout, *payments;
	unsigned agent_port;
	uint64_t ticked_ms, reported_ms;
	uint64_t due; /* thousandths of a request */
	struct shop_request requests[REQUESTS_MAX];
	struct shop_order orders[REQUESTS_MAX], *queue[SHOP_QUEUE_MAX];
	unsigned queue_head;
	struct shop_replica replicas[SHOP_REPLICAS_MAX];
	struct buf outcomes; /* JSON objects, each followed by a comma */
	struct shop_stats stats;
};

/* Sends a request on loopback. `fn` is called exactly once, even if it cannot be sent. */
static void
send_request(struct shop *shop, unsigned port, const char *path, const char *body,
    http_reply_fn *fn, void *owner)
{
	const struct http_call_options options = { .url = arena_printf(shop->scratch,
						       "http://127.0.0.1:%u%s", port, path),
		.body = str_from_c(body),
		.exclusive = true,
		.fn = fn,
		.owner = owner };
	struct diag diag = { 0 };

	if (http_call(shop->client, &options, NULL, &diag) != OK)
		fn(owner,
		    &(struct http_reply){ .e = diag.code, .text = diag.text, .body = STR("") });
}

/* Returns the JSON object in `text`, or an empty one. */
static struct value
parse_object(struct shop *shop, struct str text)
{
	struct diag diag = { 0 };
	struct value value;

	return value_from_json(shop->scratch, text, NULL, &value, &diag) == OK &&
		value.tag == VALUE_OBJECT ?
	    value :
	    value_object_sorted(NULL, 0);
}

/* Queues an outcome for the next report. `fields` names the target or circuit. */
static void
add_outcome(struct shop *shop, const char *fields, bool ok, uint64_t started_ms)
{
	buf_printf(&shop->outcomes, "{%s,\"ok\":%s,\"duration_ms\":%" PRIu64 "},", fields,
	    ok ? "true" : "false", uv_now(&shop->loop) - started_ms);
}

/* -- Services ------------------------------------------------------------- */

static void
handle_payment(void *owner, const struct http_request *request, struct http_response *response)
{
	struct shop *shop = owner;

	(void)request;
	if (atomic_load(&shop->is_down))
		http_fail(response, 503, "payments is down");
}

/* Without payments, checkout still accepts the order, to be charged later. */
static void
finish_order(struct shop_order *order, bool is_paid)
{
	struct http_response response;

	http_response_init(&response);
	response.status = is_paid ? 200 : 202;
	order->shop = NULL;
	http_deferred_complete(order->response, &response);
}

static void
on_payment(void *owner, const struct http_reply *reply)
{
	struct shop_order *order = owner;
	struct shop *shop = order->shop;
	bool ok = reply->status == 200;

	shop->stats.payments_failed += !ok;
	add_outcome(shop,
	    arena_printf(shop->scratch, "\"circuit\":\"payments\",\"generation\":%" PRIu64,
		order->generation),
	    ok, order->started_ms);
	finish_order(order, ok);
}

static void
on_circuit_check(void *owner, const struct http_reply *reply)
{
	struct shop_order *order = owner;
	struct shop *shop = order->shop;
	struct value check = parse_object(shop, reply->body);

	if (!wire_bool_or(check, "allow", true)) {
		shop->stats.payments_rejected++;
		finish_order(order, false);
		return;
	}
	order->generation = wire_u64_or(check, "generation", 0);
	order->started_ms = uv_now(&shop->loop);
	send_request(shop, http_server_port(shop->payments), "/", "", on_payment, order);
}

static void
handle_order(void *owner, const struct http_request *request, struct http_response *response)
{
	struct shop *shop = owner;

	for (size_t i = 0; i < REQUESTS_MAX && shop->stats.queued < SHOP_QUEUE_MAX; i++) {
		struct shop_order *order = &shop->orders[i];

		if (order->shop == NULL) {
			*order = (struct shop_order){ .shop = shop,
				.response = http_defer(request),
				.started_ms = uv_now(&shop->loop) };
			shop->queue[(shop->queue_head + shop->stats.queued++) % SHOP_QUEUE_MAX] =
			    order;
			return;
		}
	}
	http_fail(response, 503, "checkout is overloaded");
}

/* Work is timed from when it could start, so that late ticks do not reduce the capacity. A
 * removed replica finishes its request. */
static void
run_replica(struct shop *shop, struct shop_replica *replica, bool is_removed, uint64_t now_ms)
{
	while (replica->done_ms <= now_ms) {
		if (replica->order != NULL)
			send_request(shop, shop->agent_port, "/v1/circuits/payments", "",
			    on_circuit_check, replica->order);
		replica->order = NULL;
		if (is_removed || shop->stats.queued == 0) {
			replica->done_ms = now_ms;
			return;
		}
		replica->order = shop->queue[shop->queue_head];
		shop->queue_head = (shop->queue_head + 1) % SHOP_QUEUE_MAX;
		shop->stats.queued--;
		replica->done_ms = MAX(replica->done_ms, replica->order->started_ms) +
		    1000 / SHOP_REPLICA_RATE;
	}
}

static enum err
set_replicas(struct shop *shop, unsigned n, struct diag *diag)
{
	const char *text = arena_printf(shop->scratch, "{\"replicas\": %u}\n", n);

	if (file_write_atomic(SHOP_OBSERVED_FILE, text, strlen(text), diag) != OK)
		return diag->code;
	shop->stats.replicas = n;
	return OK;
}

static void
apply_desired_replicas(struct shop *shop)
{
	struct buf text = { 0 };
	uint64_t n;

	/* The file is missing until the hook has run. */
	(void)file_read(SHOP_DESIRED_FILE, HOOK_INPUT_MAX, &text, NULL);
	n = wire_u64_or(parse_object(shop, buf_str(&text)), "desired", shop->stats.replicas);
	n = MIN(n, (uint64_t)SHOP_REPLICAS_MAX);
	if (n != shop->stats.replicas)
		(void)set_replicas(shop, (unsigned)n, &shop->stats.error);
	buf_fini(&text);
}

void
shop_serve_hook(const char *program)
{
	static char input[HOOK_INPUT_MAX];
	bool scales = strcmp(basename(program), SHOP_SCALE_HOOK) == 0;
	struct buf text = { 0 };
	enum err e;

	if (!scales && strcmp(basename(program), SHOP_OBSERVE_HOOK) != 0)
		return;
	if (fgets(input, sizeof(input), stdin) == NULL || strstr(input, "/checkout") == NULL)
		e = ERR_NOTFOUND;
	else if (scales)
		e = file_write_atomic(SHOP_DESIRED_FILE, input, strlen(input), NULL);
	else if ((e = file_read(SHOP_OBSERVED_FILE, HOOK_INPUT_MAX, &text, NULL)) == OK)
		e = file_write_all(STDOUT_FILENO, text.data, text.len, NULL);
	_exit(e == OK ? EXIT_SUCCESS : EXIT_FAILURE);
}

/* -- Load and reports ----------------------------------------------------- */

static void
record_request(struct shop *shop, bool ok, uint64_t started_ms)
{
	if (ok)
		shop->stats.latency_ms = (unsigned)(uv_now(&shop->loop) - started_ms);
	add_outcome(shop, "\"target\":\"checkout\"", ok, started_ms);
}

static void
on_response(void *owner, const struct http_reply *reply)
{
	struct shop_request *request = owner;

	record_request(request->shop, reply->status / 100 == 2, request->started_ms);
	request->shop = NULL;
}

static void
generate_request(struct shop *shop, uint64_t now_ms)
{
	for (size_t i = 0; i < REQUESTS_MAX; i++)
		if (shop->requests[i].shop == NULL) {
			shop->requests[i] = (struct shop_request){ shop, now_ms };
			send_request(shop, http_server_port(shop->checkout), "/", "", on_response,
			    &shop->requests[i]);
			return;
		}
	record_request(shop, false, now_ms);
}

static void
on_report(void *owner, const struct http_reply *reply)
{
	struct shop *shop = owner;

	shop->stats.error = (struct diag){ 0 };
	if (reply->status / 100 != 2)
		err_set(&shop->stats.error, ERR_IO, "cannot report to the agent: %s" STR_FMT,
		    reply->text, STR_ARG(reply->body));
}

static void
report_outcomes(struct shop *shop)
{
	if (shop->outcomes.len == 0)
		return;
	shop->outcomes.len--;
	send_request(shop, shop->agent_port, "/v1/outcomes",
	    arena_printf(shop->scratch, "{\"outcomes\":[%s]}", buf_cstr(&shop->outcomes)),
	    on_report, shop);
	buf_clear(&shop->outcomes);
}

static void
report_in_flight(struct shop *shop)
{
	unsigned in_flight = 0;

	for (size_t i = 0; i < REQUESTS_MAX; i++)
		in_flight += shop->requests[i].shop != NULL;
	send_request(shop, shop->agent_port, "/v1/signals",
	    arena_printf(shop->scratch,
		"{\"target\":\"checkout\",\"source\":\"shop\",\"in_flight\":%u}", in_flight),
	    on_report, shop);
}

static void
on_tick(uv_timer_t *timer)
{
	struct shop *shop = timer->data;
	uint64_t now_ms = uv_now(&shop->loop);

	arena_reset(shop->scratch);
	shop->due += MIN(now_ms - shop->ticked_ms, (uint64_t)CATCH_UP_MS) *
	    atomic_load(&shop->rate);
	shop->ticked_ms = now_ms;
	for (; shop->due >= 1000; shop->due -= 1000)
		generate_request(shop, now_ms);
	for (unsigned i = 0; i < SHOP_REPLICAS_MAX; i++)
		run_replica(shop, &shop->replicas[i], i >= shop->stats.replicas, now_ms);
	if (now_ms - shop->reported_ms >= REPORT_MS) {
		shop->reported_ms = now_ms;
		report_outcomes(shop);
		report_in_flight(shop);
		apply_desired_replicas(shop);
	}
	uv_mutex_lock(&shop->lock);
	shop->published = shop->stats;
	uv_mutex_unlock(&shop->lock);
	if (atomic_load(&shop->is_stopping))
		uv_stop(&shop->loop);
}

/* -- Lifecycle ------------------------------------------------------------ */

static void
run_loop(void *loop)
{
	(void)uv_run(loop, UV_RUN_DEFAULT);
}

static enum err
start_server(struct shop *shop, const struct http_route *route, struct http_server **ret,
    struct diag *diag)
{
	const struct http_config config = { .listener = { .address = "127.0.0.1:0", .owner = shop },
		.routes = route,
		.n_routes = 1 };

	return http_server_new(&shop->loop, &config, ret, diag);
}

static enum err
start(struct shop *shop, struct diag *diag)
{
	static const struct http_route order = { "GET", "/", HTTP_PUBLIC, handle_order, "" },
				       payment = { "GET", "/", HTTP_PUBLIC, handle_payment, "" };

	if (set_replicas(shop, SHOP_REPLICAS_INITIAL, diag) != OK ||
	    start_server(shop, &order, &shop->checkout, diag) != OK ||
	    start_server(shop, &payment, &shop->payments, diag) != OK)
		return diag->code;
	MUST(uv_timer_start(&shop->timer, on_tick, 0, TICK_MS) == 0);
	return uv_thread_create(&shop->thread, run_loop, &shop->loop) == 0 ?
	    OK :
	    err_set(diag, ERR_IO, "cannot start a thread for the sample services");
}

static void
release(struct shop *shop)
{
	http_client_free(shop->client);
	http_server_free(shop->checkout);
	http_server_free(shop->payments);
	for (size_t i = 0; i < REQUESTS_MAX; i++)
		if (shop->orders[i].shop != NULL)
			finish_order(&shop->orders[i], false);
	uv_close((uv_handle_t *)&shop->timer, NULL);
	run_loop(&shop->loop);
	MUST(uv_loop_close(&shop->loop) == 0);
	uv_mutex_destroy(&shop->lock);
	buf_fini(&shop->outcomes);
	arena_free(shop->scratch);
	mem_free(shop);
}

enum err
shop_new(unsigned agent_port, struct shop **ret, struct diag *diag)
{
	struct shop *shop = mem_zalloc(sizeof(*shop));
	enum err e;

	MUST(uv_loop_init(&shop->loop) == 0 && uv_mutex_init(&shop->lock) == 0);
	MUST(uv_timer_init(&shop->loop, &shop->timer) == 0);
	shop->timer.data = shop;
	shop->scratch = arena_new();
	shop->client = http_client_new(&shop->loop);
	shop->agent_port = agent_port;
	e = start(shop, diag);
	if (e == OK)
		*ret = shop;
	else
		release(shop);
	return e;
}

void
shop_free(struct shop *shop)
{
	if (shop == NULL)
		return;
	atomic_store(&shop->is_stopping, true);
	MUST(uv_thread_join(&shop->thread) == 0);
	release(shop);
}

void
shop_set_load(struct shop *shop, unsigned rate)
{
	atomic_store(&shop->rate, rate);
}

void
shop_set_outage(struct shop *shop, bool is_down)
{
	atomic_store(&shop->is_down, is_down);
}

struct shop_stats
shop_get_stats(struct shop *shop)
{
	struct shop_stats stats;

	uv_mutex_lock(&shop->lock);
	stats = shop->published;
	uv_mutex_unlock(&shop->lock);
	return stats;
}
