/* Request queues of the Kubernetes API client, with pagination.
 *
 * Each queue has a congestion window: a 429 shrinks it to one request, and other
 * responses widen it again. Requests are sent only from a timer, which keeps
 * callbacks out of k8s_call(). */
#include "kubernetes/client/client.h"

#include <assert.h>
#include <regent/version.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "kubernetes/client/filter.h"
#include "kubernetes/client/protocol.h"
#include "net/http/client.h"
#include "net/net.h"

enum {
	QUEUE_WATCH = K8S_PRIORITIES,
	QUEUES,
	RETRY_AFTER_MAX_S = 60,
	PAGE_ITEMS_MIN = K8S_PAGE_MAX / K8S_OBJECT_MAX, /* fit whatever their size */
	WINDOW_STEP = 16, /* responses that widen a window by one request */
};

static const char *const queue_names[QUEUES] = { [K8S_NORMAL] = "normal",
	[K8S_URGENT] = "urgent",
	[K8S_BACKGROUND] = "background",
	[QUEUE_WATCH] = "watch" };

struct call_list {
	struct k8s_call *first, *last;
	size_t n;
};

struct queue {
	struct call_list waiting, running;
	unsigned penalty; /* responses until the window is fully open */
	uint64_t paused_until_ms; /* loop time */
};

struct k8s_client {
	uv_loop_t *loop;
	struct http_client *http;
	struct net_timer *timer;
	bool awake; /* The timer is about to fire. */
	struct metrics *metrics;
	struct arena *arena; /* owns the strings */
	struct http_service service;
	const char *url, *ca_file, *program, *user_agent;
	struct queue queues[QUEUES];
};

struct k8s_call {
	struct k8s_client *client;
	struct queue *queue;
	struct call_list *list; /* NULL once the call has ended */
	struct k8s_call *prev, *next;
	struct http_call *http;
	enum k8s_verb verb;
	struct buf url, accept, body;
	size_t first_url_len; /* without the continue token */
	struct k8s_filter *filter; /* NULL unless it is a list or a watch */
	size_t received; /* bytes of the current response */
	char *description, *rbac_advice;
	int64_t until_ns, sent_ns;
	unsigned timeout_ms, retries, pages, page_items;
	bool in_use; /* A function on the stack frees the call if it has ended. */
	k8s_item_fn *item;
	k8s_response_fn *fn;
	void *owner;
};

/* -- Life cycle of a call -------------------------------------------------- */

/* Moves the call to `to`, or only unlinks it for NULL. A call that was already
 * sent goes to the front. */
static void
call_move(struct k8s_call *call, struct call_list *to)
{
	struct call_list *from = call->list;

	if (from != NULL) {
		*(call->prev != NULL ? &call->prev->next : &from->first) = call->next;
		*(call->next != NULL ? &call->next->prev : &from->last) = call->prev;
		from->n--;
	}
	call->list = to;
	if (to != NULL) {
		call->prev = from != NULL ? NULL : to->last;
		call->next = from != NULL ? to->first : NULL;
		*(call->prev != NULL ? &call->prev->next : &to->first) = call;
		*(call->next != NULL ? &call->next->prev : &to->last) = call;
		to->n++;
	}
	/* With 0, libuv 1.44 would run a restarted timer again without polling. */
	if (!call->client->awake)
		net_timer_start(call->client->timer, 1, 0);
	call->client->awake = true;
}

/* Ends the use of a call, and frees it if it has ended. */
static void
call_release(struct k8s_call *call)
{
	call->in_use = false;
	if (call->list != NULL)
		return;
	buf_fini(&call->url);
	buf_fini(&call->accept);
	buf_fini(&call->body);
	if (call->filter != NULL)
		k8s_filter_fini(call->filter);
	mem_free(call->filter);
	mem_free(call->description);
	mem_free(call->rbac_advice);
	mem_free(call);
}

void
k8s_call_cancel(struct k8s_call *call)
{
	if (call == NULL)
		return;
	if (call->http != NULL)
		http_call_cancel(call->http);
	call->http = NULL;
	call_move(call, NULL);
	if (!call->in_use)
		call_release(call);
}

/* Ends a call that is in use, and reports its result. */
static void
call_finish(struct k8s_call *call, unsigned status, struct value object, const struct diag *diag)
{
	struct k8s_response response = {
		.e = diag->code, .status = status, .error = diag->text, .object = object
	};

	assert(call->in_use);
	k8s_call_cancel(call);
	if (call->fn != NULL)
		call->fn(call->owner, &response);
}

static void
call_fail(struct k8s_call *call, unsigned status, enum err e, const char *cause)
{
	struct diag diag = { 0 };

	err_set(&diag, e, "request to the API server at %s failed: %s: %s", call->client->url,
	    call->description, cause);
	call_finish(call, status, VALUE_UNDEF, &diag);
}

static void
call_count(const struct k8s_call *call, unsigned status)
{
	struct metrics *metrics = call->client->metrics;
	const char *verb = k8s_verbs[call->verb].name;
	char code[16];

	if (metrics == NULL)
		return;
	(void)snprintf(code, sizeof(code), "%u", status);
	metric_add(metrics, METRIC_K8S_REQUESTS, verb, code, 1);
	if (call->verb != K8S_WATCH)
		metric_time(metrics, METRIC_K8S_TIME, verb, NULL, clock_mono_ns() - call->sent_ns);
}

/* -- Responses ------------------------------------------------------------- */

/* Pauses the queues after a 429, with up to 25% of jitter. A metrics adapter or
 * the cache of one resource can answer 429 indefinitely while the server is
 * healthy, so those do not pause scaling. */
static void
call_throttle(struct k8s_call *call, unsigned retry_after_s, struct value status)
{
	struct k8s_client *client = call->client;
	uint64_t ms = UINT64_C(1000) *
	    MIN(retry_after_s > 0 ? retry_after_s : 1u << call->retries,
		(unsigned)RETRY_AFTER_MAX_S);
	uint64_t until_ms = uv_now(client->loop) + backoff_jitter(ms, ms + ms / 4);
	bool local = strstr(buf_cstr(&call->url), "metrics.k8s.io/") != NULL ||
	    str_find(k8s_string(status, "message"), STR("initializing"), 0) >= 0;

	for (size_t i = 0; i < QUEUES; i++) {
		struct queue *queue = &client->queues[i];

		if (local && i == K8S_URGENT && queue != call->queue)
			continue;
		queue->paused_until_ms = MAX(queue->paused_until_ms, until_ms);
		queue->penalty = K8S_IN_FLIGHT_MAX * WINDOW_STEP - 1;
	}
}

static void
call_refused(struct k8s_call *call, unsigned status, struct value object)
{
	struct diag diag = { 0 };

	k8s_status_error(status, object, call->description, call->rbac_advice, &diag);
	call_finish(call, status, object, &diag);
}

static void
handle_item(struct k8s_call *call, struct arena *arena, struct str json)
{
	struct k8s_item item = { .bytes = json.len, .too_large = call->filter->too_large };
	struct diag diag = { 0 };

	if (k8s_object_parse(arena, json, &item.object, &diag) != OK) {
		call_fail(call, 200, diag.code, diag.text);
	} else if (str_eq_c(k8s_string(item.object, "type"), "ERROR") && call->verb == K8S_WATCH) {
		unsigned status = (unsigned)MIN(k8s_u64(item.object, "object.code"), 999u);

		call_count(call, status);
		call_refused(call, status, k8s_field(item.object, "object"));
	} else {
		call->item(call->owner, &item);
	}
}

/* Queues the list's next request, for a page of `n` items. */
static void
request_page(struct k8s_call *call, unsigned n)
{
	char limit[sizeof("?limit=000")];

	static_assert(K8S_PAGE_ITEMS >= 100 && K8S_PAGE_ITEMS <= 999, "is replaced in place");
	call->page_items = MIN(n, (unsigned)K8S_PAGE_ITEMS);
	(void)snprintf(limit, sizeof(limit), "?limit=%03u", call->page_items % 1000);
	memcpy(strchr(buf_cstr(&call->url), '?'), limit, sizeof(limit) - 1);
	call_move(call, &call->queue->waiting);
}

/* A page of large objects can take longer than any timeout. Requests the page again with
 * few items, or returns false if it has those already. */
static bool
shrink_page(struct k8s_call *call)
{
	if (call->verb != K8S_LIST || call->page_items == PAGE_ITEMS_MIN)
		return false;
	if (call->http != NULL)
		http_call_cancel(call->http);
	call->http = NULL;
	request_page(call, PAGE_ITEMS_MIN);
	return true;
}

/* Splits a page or a watch stream into objects, which do not align with its chunks. */
static void
on_data(void *owner, struct str data)
{
	struct k8s_call *call = owner;
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	struct str json;

	call->in_use = true;
	call->received += data.len;
	while (data.len > 0 && call->list != NULL) {
		if (k8s_filter_next(call->filter, &data, &json, &diag) != OK)
			call_fail(call, 200, diag.code,
			    arena_printf(arena, "invalid response: %s", diag.text));
		else if (json.len > 0)
			handle_item(call, arena, json);
		arena_reset(arena);
	}
	if (call->list != NULL && call->received > K8S_PAGE_MAX)
		shrink_page(call);
	arena_free(arena);
	call_release(call);
}

static void
handle_page(struct k8s_call *call, struct value page)
{
	struct value items = k8s_field(page, "items");
	struct str token = k8s_string(page, "metadata.continue");

	/* Taking any other object for an empty list would delete everything. */
	if ((items.tag != VALUE_ARRAY || items.len != 0) && items.tag != VALUE_NULL) {
		call_fail(call, 200, ERR_SYNTAX, "the response is not a list of objects");
	} else if (token.len == 0) {
		call_finish(call, 200, page, &(struct diag){ 0 });
	} else if (++call->pages == K8S_PAGES_MAX) {
		call_fail(call, 200, ERR_LIMIT, "the list has too many pages");
	} else {
		call->url.len = call->first_url_len;
		k8s_url_add_parameter(&call->url, "continue", token);
		call->retries = 0;
		request_page(call, call->page_items * (call->received < K8S_PAGE_MAX / 2 ? 2 : 1));
	}
}

static void
handle_response(struct k8s_call *call, const struct http_reply *reply)
{
	struct arena *arena = arena_new();
	struct value object = VALUE_UNDEF;
	struct diag diag = { 0 };
	enum err e;

	arena_use_small_blocks(arena);
	e = k8s_object_parse(arena,
	    call->verb == K8S_LIST && reply->status / 100 == 2 ? buf_str(&call->filter->out) :
								 reply->body,
	    &object, &diag);
	if (reply->status == 429)
		call_throttle(call, reply->retry_after_s, object);
	else if (call->queue->penalty > 0)
		call->queue->penalty--;

	if (reply->status == 429 && call->retries++ < K8S_RETRIES_MAX)
		call_move(call, &call->queue->waiting);
	else if (reply->status / 100 != 2)
		call_refused(call, reply->status, object);
	else if (e != OK && call->verb != K8S_WATCH)
		call_fail(call, reply->status, e,
		    arena_printf(arena, "invalid response: %s", diag.text));
	else if (call->verb == K8S_LIST)
		handle_page(call, object);
	else
		call_finish(call, reply->status, object, &(struct diag){ 0 });
	arena_free(arena);
}

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct k8s_call *call = owner;
	/* A caller that sets a timeout wants no second attempt. */
	bool is_slow = (reply->e == ERR_TIMEOUT || reply->status == 504) && call->timeout_ms == 0;

	call->http = NULL;
	call->in_use = true;
	call_count(call, reply->status);
	if (is_slow && shrink_page(call)) {
		call_release(call);
		return;
	}
	if (reply->e == OK)
		handle_response(call, reply);
	else
		call_fail(call, reply->status, reply->e, reply->text);
	call_release(call);
}

/* -- Requests -------------------------------------------------------------- */

static enum err
call_send(struct k8s_call *call, struct diag *diag)
{
	const struct k8s_client *client = call->client;
	const char *headers[] = { client->user_agent, buf_cstr(&call->accept),
		k8s_verbs[call->verb].content_type, NULL };
	struct http_access access = { 0 };
	const struct http_call_options options = {
		.url = buf_cstr(&call->url),
		.method = k8s_verbs[call->verb].method,
		.body = buf_str(&call->body),
		.headers = headers,
		.reply_max = call->verb == K8S_GET ? K8S_PAGE_MAX : K8S_OBJECT_MAX,
		.timeout_ms = call->timeout_ms != 0 ? call->timeout_ms : K8S_TIMEOUT_MS,
		.access = &access,
		.until_ns = call->until_ns,
		.exclusive = true,
		.data = call->filter != NULL ? on_data : NULL,
		.fn = on_reply,
		.owner = call,
	};
	struct arena *arena;
	enum err e;

	if (call->until_ns != 0 && clock_boot_ns() >= call->until_ns)
		return err_set(diag, ERR_CANCELLED,
		    "the deadline passed before the request was sent");
	arena = arena_new();
	e = http_service_load(&client->service, arena, &access, diag);
	if (access.ca_file == NULL && client->ca_file[0] != '\0')
		access.ca_file = client->ca_file;
	access.silence_s = call->verb == K8S_WATCH ? K8S_WATCH_SILENCE_S : 0;
	call->sent_ns = clock_mono_ns();
	call->received = 0;
	if (call->filter != NULL)
		k8s_filter_reset(call->filter);
	if (e == OK)
		e = http_call(client->http, &options, &call->http, diag);
	arena_free(arena);
	return e;
}

/* Sends waiting calls while the window has room. Calls that a failure's callback
 * adds wait for the next round. */
static void
queue_dispatch(struct queue *queue, size_t window)
{
	for (size_t left = queue->waiting.n;
	    left > 0 && queue->waiting.n > 0 && queue->running.n < window; left--) {
		struct k8s_call *call = queue->waiting.first;
		char cause[DIAG_TEXT_MAX];
		struct diag diag = { 0 };
		enum err e = call_send(call, &diag);

		call_move(call, &queue->running);
		if (e == OK)
			continue;
		diag_format(&diag, cause, sizeof(cause));
		call->in_use = true;
		call_fail(call, 0, e, cause);
		call_release(call);
	}
}

static void
client_dispatch(void *owner)
{
	static const unsigned order[] = { K8S_URGENT, QUEUE_WATCH, K8S_NORMAL, K8S_BACKGROUND };
	struct k8s_client *client = owner;
	uint64_t now_ms = uv_now(client->loop), wait_ms = UINT64_MAX;

	client->awake = false;
	for (size_t i = 0; i < ARRAY_LEN(order); i++) {
		struct queue *queue = &client->queues[order[i]];

		if (queue->paused_until_ms <= now_ms)
			queue_dispatch(queue,
			    order[i] == QUEUE_WATCH ?
				K8S_WATCHES_MAX :
				K8S_IN_FLIGHT_MAX - queue->penalty / WINDOW_STEP);
		else if (queue->waiting.n > 0)
			wait_ms = MIN(wait_ms, queue->paused_until_ms - now_ms);
		if (client->metrics != NULL)
			metric_set(client->metrics, METRIC_K8S_QUEUED, queue_names[order[i]], NULL,
			    (double)queue->waiting.n);
	}
	if (!client->awake && wait_ms != UINT64_MAX)
		net_timer_start(client->timer, wait_ms, 0);
}

enum err
k8s_call(struct k8s_client *client, const struct k8s_request *request, struct k8s_call **ret,
    struct diag *diag)
{
	bool watch = request->verb == K8S_WATCH;
	struct queue *queue = &client->queues[watch ? QUEUE_WATCH : (int)request->priority];
	struct k8s_call *call;
	enum err e;

	assert(request->item != NULL || (!watch && request->verb != K8S_LIST));
	if (watch && queue->waiting.n + queue->running.n >= K8S_WATCHES_MAX)
		return err_set(diag, ERR_LIMIT,
		    "cannot open more than %d watches: name fewer kubernetes-namespaces, or none",
		    K8S_WATCHES_MAX);
	if (queue->waiting.n >= K8S_QUEUE_MAX)
		return err_set(diag, ERR_BUSY, "%d requests are already waiting for the API server",
		    K8S_QUEUE_MAX);
	call = mem_alloc(sizeof(*call));
	*call = (struct k8s_call){ .client = client,
		.queue = queue,
		.verb = request->verb,
		.until_ns = request->until_ns,
		.timeout_ms = request->timeout_ms,
		.page_items = K8S_PAGE_ITEMS,
		.item = request->item,
		.fn = request->fn,
		.owner = request->owner };
	buf_add_c(&call->url, client->url);
	e = k8s_url_build(request, client->program, &call->url, diag);
	if (e != OK) {
		call_release(call);
		return e;
	}
	call->first_url_len = call->url.len;
	if (watch || request->verb == K8S_LIST) {
		call->filter = mem_alloc(sizeof(*call->filter));
		k8s_filter_init(call->filter, request);
	}
	buf_printf(&call->accept, "Accept: %s",
	    k8s_text(request->accept)[0] != '\0' ? request->accept : "application/json");
	buf_add_str(&call->body, request->body);
	call->description = k8s_request_describe(request);
	call->rbac_advice = k8s_request_rbac_advice(request);
	call_move(call, &queue->waiting);
	if (ret != NULL)
		*ret = call;
	return OK;
}

/* -- Life cycle of the client ---------------------------------------------- */

static enum err
find_url(const char *configured, struct buf *url, struct diag *diag)
{
	const char *host = getenv("KUBERNETES_SERVICE_HOST");
	const char *port = getenv("KUBERNETES_SERVICE_PORT");

	if (configured[0] != '\0') {
		if (http_service_check("kubernetes-url", str_from_c(configured),
			HTTP_SERVICE_DIRECT, diag) != OK)
			return ERR_INVAL;
		buf_add_str(url, http_service_url(str_from_c(configured)));
		while (url->len > 0 && url->data[url->len - 1] == '/')
			url->len--;
	} else if (host == NULL || port == NULL) {
		return err_set(diag, ERR_INVAL,
		    "kubernetes: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set; "
		    "outside a pod, set kubernetes-url");
	} else {
		buf_printf(url, strchr(host, ':') != NULL ? "https://[%s]:%s" : "https://%s:%s",
		    host, port);
	}
	if (!str_starts_with(buf_str(url), STR("https://")) && !http_url_is_local(buf_cstr(url)))
		return err_set(diag, ERR_INVAL,
		    "kubernetes-url: %s: a remote URL must begin with https://", buf_cstr(url));
	return OK;
}

bool
k8s_url_is_local(const char *configured)
{
	char *url = mem_memdup0(configured, http_service_url(str_from_c(configured)).len);
	bool local = http_url_is_local(url);

	mem_free(url);
	return local;
}

/* Returns the API server's description. find_url() has validated it, and returned `url`. */
static struct http_service
describe_server(const struct k8s_client_config *config, const char *url, struct arena *arena)
{
	struct http_service service = { .url = url };

	if (k8s_text(config->url)[0] != '\0')
		MUST(http_service_parse(str_from_c(config->url), HTTP_SERVICE_DIRECT, arena,
			 &service, NULL) == OK);
	if (service.token_file == NULL && k8s_text(config->token_file)[0] != '\0')
		service.token_file = arena_strdup(arena, config->token_file);
	return service;
}

enum err
k8s_client_check_url(const char *configured, struct diag *diag)
{
	struct buf url = { 0 };
	enum err e = find_url(configured, &url, diag);

	buf_fini(&url);
	return e;
}

enum err
k8s_client_new(uv_loop_t *loop, const struct k8s_client_config *config, struct k8s_client **ret,
    struct diag *diag)
{
	struct buf url = { 0 };
	enum err e = find_url(k8s_text(config->url), &url, diag);

	if (e == OK) {
		struct k8s_client *client = mem_zalloc(sizeof(*client));
		struct arena *arena = arena_new();

		client->loop = loop;
		client->http = http_client_new(loop);
		client->timer = net_timer_new(loop, client_dispatch, client);
		client->metrics = config->metrics;
		client->arena = arena;
		client->url = arena_strdup(arena, buf_cstr(&url));
		client->service = describe_server(config, client->url, arena);
		client->ca_file = arena_strdup(arena, k8s_text(config->ca_file));
		client->program = k8s_text(config->program)[0] != '\0' ?
		    arena_strdup(arena, config->program) :
		    "regent-agent";
		client->user_agent = arena_printf(arena, "User-Agent: %s/" REGENT_VERSION,
		    client->program);
		*ret = client;
	}
	buf_fini(&url);
	return e;
}

void
k8s_client_free(struct k8s_client *client)
{
	if (client == NULL)
		return;
	for (size_t i = 0; i < QUEUES; i++) {
		while (client->queues[i].waiting.n > 0)
			k8s_call_cancel(client->queues[i].waiting.first);
		while (client->queues[i].running.n > 0)
			k8s_call_cancel(client->queues[i].running.first);
	}
	net_timer_free(client->timer);
	http_client_free(client->http);
	arena_free(client->arena);
	mem_free(client);
}

uv_loop_t *
k8s_client_loop(const struct k8s_client *client)
{
	return client->loop;
}
