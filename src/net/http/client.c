/* HTTP client built on libcurl's multi socket interface, with sockets and
 * timers driven by libuv.
 *
 * User callbacks run only from client_deliver(), when libcurl is not on the
 * stack, so they may do anything with the client, including freeing it. */
#include <arpa/inet.h>
#include <assert.h>
#include <stdio.h>
#include <strings.h>
#include <unistd.h>

#include "net/http/client.h"
#include "base/libcurl_init.h"
#include "net/http/origin_check.h"
#include "net/io/fd_budget.h"
#include "net/pki/pki.h"

enum {
	CLIENT_IDLE_MAX = 32, /* idle connections in the pool */
	CLIENT_TYPE_MAX = 256, /* bytes kept of a header value */
	CLIENT_TOKEN_MAX = 16 << 10, /* size of a token file */
	CLIENT_REDIRECTS_MAX = 10,
	CLIENT_PENDING_MAX = 64 << 20, /* streamed bytes read in one loop iteration */
	/* With Linux's nine probes, a dead peer is detected after 37 s. */
	CLIENT_KEEPALIVE_IDLE_S = 10,
	CLIENT_KEEPALIVE_INTERVAL_S = 3,
};

struct http_client {
	uv_loop_t *loop;
	CURLM *multi;
	uv_timer_t timer;
	struct http_call *calls; /* in flight */
	size_t n_calls, n_streams;
	unsigned handles; /* open libuv handles */
	bool delivering, closing;
};

struct http_call {
	struct http_client *client;
	struct http_call *prev, *next;
	CURL *easy;
	struct curl_slist *headers;
	struct curl_slist *public_headers; /* the tail of `headers` without credentials */
	unsigned redirects_left;
	http_reply_fn *fn;
	http_data_fn *data;
	struct buf pending; /* bytes for `data` */
	void *owner;
	size_t reply_max, head_bytes;
	int64_t until_ns; /* 0 for no deadline */
	bool too_long, too_late;
	const struct egress_allowlist *allowlist; /* NULL allows all addresses */
	char refused[CURL_ERROR_SIZE]; /* why the allowlist rejected the last address */
	struct buf body, content_type, etag;
	char text[CURL_ERROR_SIZE];
};

/* A socket polled on behalf of libcurl. */
struct watch {
	struct http_client *client;
	uv_poll_t poll;
	curl_socket_t fd;
};

/* -- Client teardown ------------------------------------------------------- */

/* Frees the client after its last handle has closed. */
static void
client_closed(struct http_client *client)
{
	assert(client->handles > 0);
	if (--client->handles == 0)
		mem_free(client);
}

static void
timer_closed(uv_handle_t *handle)
{
	client_closed(handle->data);
}

static void
watch_closed(uv_handle_t *handle)
{
	struct watch *watch = handle->data;
	struct http_client *client = watch->client;

	mem_free(watch);
	client_closed(client);
}

/* -- Call completion ------------------------------------------------------- */

/* libcurl counts busy connections toward the pool's size, so streams would
 * displace the idle ones. It queues the calls that exceed the descriptor budget. */
static void
client_set_streams(struct http_client *client, size_t n)
{
	client->n_streams = n;
	MUST(curl_multi_setopt(client->multi, CURLMOPT_MAXCONNECTS, (long)(CLIENT_IDLE_MAX + n)) ==
	    CURLM_OK);
	MUST(curl_multi_setopt(client->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS,
		 (long)(n + fd_budget_share(FD_HTTP_CLIENT, HTTP_CALLS_MAX + CLIENT_IDLE_MAX))) ==
	    CURLM_OK);
}

/* Removes the call from the client and from libcurl. */
static void
call_detach(struct http_call *call)
{
	struct http_client *client = call->client;

	if (call->next != NULL)
		call->next->prev = call->prev;
	if (call->prev != NULL)
		call->prev->next = call->next;
	else
		client->calls = call->next;
	if (call->data != NULL)
		client_set_streams(client, client->n_streams - 1);
	else
		client->n_calls--;
	IGNORE_RESULT(curl_multi_remove_handle(client->multi, call->easy));
}

static void
call_free(struct http_call *call)
{
	curl_easy_cleanup(call->easy);
	curl_slist_free_all(call->headers);
	buf_fini(&call->body);
	buf_fini(&call->pending);
	buf_fini(&call->content_type);
	buf_fini(&call->etag);
	mem_free(call);
}

void
http_call_cancel(struct http_call *call)
{
	call_detach(call);
	call_free(call);
}

static enum err
call_error(const struct http_call *call, CURLcode code)
{
	if (call->too_long || code == CURLE_FILESIZE_EXCEEDED)
		return ERR_LIMIT;
	if (call->too_late)
		return ERR_CANCELLED;
	if (code == CURLE_OPERATION_TIMEDOUT)
		return ERR_TIMEOUT;
	if (code != CURLE_OK && call->refused[0] != '\0')
		return ERR_DENIED;
	return code == CURLE_OK ? OK : ERR_IO;
}

static unsigned
call_status(const struct http_call *call)
{
	long status = 0;

	IGNORE_RESULT(curl_easy_getinfo(call->easy, CURLINFO_RESPONSE_CODE, &status));
	return (unsigned)status;
}

static void
call_report(struct http_call *call, CURLcode code)
{
	struct http_reply reply = {
		.e = call_error(call, code),
		.status = call_status(call),
		.content_type = buf_str(&call->content_type),
		.etag = buf_str(&call->etag),
		.body = buf_str(&call->body),
		.text = "",
	};
	curl_off_t wait_s = 0;

	IGNORE_RESULT(curl_easy_getinfo(call->easy, CURLINFO_RETRY_AFTER, &wait_s));
	reply.retry_after_s = wait_s < 0 ? 0 : (unsigned)MIN(wait_s, (curl_off_t)INT32_MAX);
	if (reply.e == ERR_LIMIT)
		reply.text = "the response is too large";
	else if (reply.e == ERR_CANCELLED)
		reply.text = "the deadline passed before the request was sent";
	else if (reply.e == ERR_DENIED)
		reply.text = call->refused;
	if (reply.text[0] == '\0' && reply.e != OK)
		reply.text = call->text[0] != '\0' ? call->text : curl_easy_strerror(code);
	call->fn(call->owner, &reply);
}

static bool call_follow_redirect(struct http_call *call);

/* Delivers the pending bytes of one stream, or returns false if there are none.
 * The callback may remove any call, so each search starts over. */
static bool
client_deliver_data(struct http_client *client)
{
	struct http_call *call = client->n_streams > 0 ? client->calls : NULL;
	struct buf data;

	while (call != NULL && call->pending.len == 0)
		call = call->next;
	if (call == NULL)
		return false;
	data = call->pending;
	call->pending = (struct buf){ 0 };
	call->data(call->owner, buf_str(&data));
	buf_fini(&data);
	return true;
}

/* Invokes the callbacks of streams, and then those of finished calls. */
static void
client_deliver(struct http_client *client)
{
	CURLMsg *message;
	int left;

	assert(!client->delivering);
	client->delivering = true;
	while (client_deliver_data(client))
		;
	while (!client->closing && (message = curl_multi_info_read(client->multi, &left)) != NULL) {
		CURLcode code = message->data.result;
		struct http_call *call = NULL;

		assert(message->msg == CURLMSG_DONE);
		IGNORE_RESULT(curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &call));
		assert(call != NULL);
		if (code == CURLE_OK && call_follow_redirect(call))
			continue;
		call_detach(call); /* The callback may free the client. */
		call_report(call, code);
		call_free(call);
	}
	client->delivering = false;
}

/* -- Event loop integration ------------------------------------------------ */

static void
client_act(struct http_client *client, curl_socket_t fd, int flags)
{
	int running;

	MUST(curl_multi_socket_action(client->multi, fd, flags, &running) == CURLM_OK);
	client_deliver(client);
}

static void
watch_ready(uv_poll_t *poll, int status, int events)
{
	struct watch *watch = poll->data;
	int flags = status < 0 ? CURL_CSELECT_ERR : 0;

	if ((events & UV_READABLE) != 0)
		flags |= CURL_CSELECT_IN;
	if ((events & UV_WRITABLE) != 0)
		flags |= CURL_CSELECT_OUT;
	client_act(watch->client, watch->fd, flags);
}

static void
watch_close(struct watch *watch)
{
	if (!uv_is_closing((uv_handle_t *)&watch->poll))
		uv_close((uv_handle_t *)&watch->poll, watch_closed);
}

static struct watch *
watch_new(struct http_client *client, curl_socket_t fd)
{
	struct watch *watch = mem_zalloc(sizeof(*watch));

	watch->client = client;
	watch->fd = fd;
	if (uv_poll_init_socket(client->loop, &watch->poll, fd) != 0) {
		mem_free(watch);
		return NULL;
	}
	watch->poll.data = watch;
	client->handles++;
	IGNORE_RESULT(curl_multi_assign(client->multi, fd, watch));
	return watch;
}

/* If a socket cannot be polled, its call ends by timeout. */
static int
on_socket(CURL *easy, curl_socket_t fd, int action, void *owner, void *assigned)
{
	struct watch *watch = assigned;
	int events = 0;

	UNUSED(easy);
	if (action == CURL_POLL_REMOVE) {
		if (watch != NULL)
			watch_close(watch);
		return 0;
	}
	if (watch == NULL)
		watch = watch_new(owner, fd);
	if (watch == NULL)
		return -1;
	if (action != CURL_POLL_OUT)
		events |= UV_READABLE;
	if (action != CURL_POLL_IN)
		events |= UV_WRITABLE;
	return uv_poll_start(&watch->poll, events, watch_ready) == 0 ? 0 : -1;
}

static void
timer_expired(uv_timer_t *timer)
{
	client_act(timer->data, CURL_SOCKET_TIMEOUT, 0);
}

static int
on_timer(CURLM *multi, long ms, void *owner)
{
	struct http_client *client = owner;

	UNUSED(multi);
	if (client->closing)
		return 0;
	if (ms < 0)
		return uv_timer_stop(&client->timer);
	return uv_timer_start(&client->timer, timer_expired, (uint64_t)ms, 0);
}

/* -- Responses ------------------------------------------------------------- */

static size_t
on_body(char *p, size_t size, size_t n, void *owner)
{
	struct http_call *call = owner;
	bool streamed = call->data != NULL && call_status(call) / 100 == 2;
	struct buf *to = streamed ? &call->pending : &call->body;

	assert(size == 1);
	if (n > (streamed ? CLIENT_PENDING_MAX : call->reply_max) - to->len) {
		call->too_long = true;
		return 0;
	}
	buf_add(to, p, n);
	return n;
}

/* Stores the header's value in `ret` if `line` is the header `name`. */
static void
keep_header(struct str line, const char *name, struct buf *ret)
{
	size_t len = strlen(name);
	const char *p, *end = line.p + line.len;

	if (line.len <= len || line.p[len] != ':' || strncasecmp(line.p, name, len) != 0)
		return;
	for (p = line.p + len + 1; p < end && (*p == ' ' || *p == '\t'); p++)
		;
	while (end > p && (unsigned char)end[-1] <= ' ')
		end--;
	buf_clear(ret);
	buf_add(ret, p, MIN((size_t)(end - p), (size_t)CLIENT_TYPE_MAX));
}

static size_t
on_header(char *p, size_t size, size_t n, void *owner)
{
	struct http_call *call = owner;

	assert(size == 1);
	call->head_bytes += n;
	if (call->head_bytes > HTTP_HEAD_MAX) {
		call->too_long = true;
		return 0;
	}
	keep_header(str_from(p, n), "content-type", &call->content_type);
	keep_header(str_from(p, n), "etag", &call->etag);
	return n;
}

static bool
url_is_http(const char *url)
{
	return strncmp(url, "http://", 7) == 0 || strncmp(url, "https://", 8) == 0;
}

static CURLU *
url_new(void)
{
	CURLU *url;

	MUST(libcurl_init());
	url = curl_url();
	assert(url != NULL);
	return url;
}

void
http_url_normalize(const char *url, struct buf *plain, struct buf *all)
{
	static const CURLUPart names[] = { CURLUPART_SCHEME, CURLUPART_HOST, CURLUPART_PORT,
		CURLUPART_PATH, CURLUPART_QUERY };
	char *parts[ARRAY_LEN(names)] = { NULL };
	CURLU *parsed = url_new();
	bool ok;

	ok = curl_url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK;
	/* Only the query is optional. */
	for (size_t i = 0; ok && i < ARRAY_LEN(names); i++)
		ok = curl_url_get(parsed, names[i], &parts[i], CURLU_DEFAULT_PORT) == CURLUE_OK ||
		    names[i] == CURLUPART_QUERY;
	if (ok)
		buf_printf(plain, "%s://%s:%s%s", parts[0],
		    strcmp(parts[1], "localhost") == 0 ? "127.0.0.1" : parts[1], parts[2],
		    parts[3]);
	buf_add_str(all, ok ? buf_str(plain) : str_from_c(url));
	if (ok && parts[4] != NULL)
		buf_printf(all, "?%s", parts[4]);
	for (size_t i = 0; i < ARRAY_LEN(names); i++)
		curl_free(parts[i]);
	curl_url_cleanup(parsed);
}

bool
http_url_is_local(const char *url)
{
	CURLU *parts = url_new();
	char *host = NULL;
	bool local;

	local = url_is_http(url) && curl_url_set(parts, CURLUPART_URL, url, 0) == CURLUE_OK &&
	    curl_url_get(parts, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
	    origin_is_loopback(str_from_c(host));
	curl_free(host);
	curl_url_cleanup(parts);
	return local;
}

/* -- Egress allowlist ------------------------------------------------------ */

static void
write_address(const struct sockaddr *to, char ret[INET6_ADDRSTRLEN])
{
	const void *at = to->sa_family == AF_INET6 ?
	    (const void *)&((const struct sockaddr_in6 *)(const void *)to)->sin6_addr :
	    &((const struct sockaddr_in *)(const void *)to)->sin_addr;

	if (inet_ntop(to->sa_family, at, ret, INET6_ADDRSTRLEN) == NULL)
		IGNORE_RESULT(snprintf(ret, INET6_ADDRSTRLEN, "the address"));
}

/* Checks the resolved address just before connecting, which defeats DNS rebinding. */
static curl_socket_t
on_open_socket(void *owner, curlsocktype purpose, struct curl_sockaddr *to)
{
	struct http_call *call = owner;
	char address[INET6_ADDRSTRLEN];
	struct diag diag = { 0 };

	UNUSED(purpose);
	write_address(&to->addr, address);
	if (egress_allowlist_check(call->allowlist, address, &diag) != OK) {
		IGNORE_RESULT(snprintf(call->refused, sizeof(call->refused), "%.*s",
		    (int)sizeof(call->refused) - 1, diag.text));
		return CURL_SOCKET_BAD;
	}
	return socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol);
}

enum err
http_url_check_allowlist(const char *url, const struct egress_allowlist *allowlist,
    struct diag *diag)
{
	struct diag cause = { 0 };
	CURLU *parts = url_new();
	char *host = NULL;
	enum err e = OK;

	if (curl_url_set(parts, CURLUPART_URL, url, 0) == CURLUE_OK &&
	    curl_url_get(parts, CURLUPART_HOST, &host, 0) == CURLUE_OK) {
		host[strcspn(host, "]")] = '\0';
		if (egress_allowlist_check(allowlist,
			strcmp(host, "localhost") == 0 ? "127.0.0.1" : host + (host[0] == '['),
			&cause) == ERR_DENIED)
			e = err_set(diag, ERR_DENIED, "%s", cause.text);
	}
	curl_free(host);
	curl_url_cleanup(parts);
	return e;
}

/* -- Requests -------------------------------------------------------------- */

/* Sets a known option, which can only fail for lack of memory. */
#define SET(call, option, value) MUST(curl_easy_setopt((call)->easy, option, value) == CURLE_OK)

static void
call_set_body(struct http_call *call, const struct http_call_options *options)
{
	if (options->body.len != 0) {
		SET(call, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)options->body.len);
		SET(call, CURLOPT_COPYPOSTFIELDS, options->body.p);
	}
	if (options->method != NULL)
		SET(call, CURLOPT_CUSTOMREQUEST, options->method);
}

static void
call_set_limits(struct http_call *call, const struct http_call_options *options)
{
	long ms = options->timeout_ms != 0 ? (long)options->timeout_ms : HTTP_TIMEOUT_MS;

	call->reply_max = options->reply_max != 0 ? options->reply_max : HTTP_REPLY_MAX;
	SET(call, CURLOPT_TIMEOUT_MS, ms);
	SET(call, CURLOPT_CONNECTTIMEOUT_MS,
	    call->data != NULL ? MIN(ms, (long)HTTP_TIMEOUT_MS) : ms);
	SET(call, CURLOPT_LOW_SPEED_LIMIT, options->silence_s > 0 ? 1L : 0L);
	SET(call, CURLOPT_LOW_SPEED_TIME, (long)options->silence_s);
	if (call->data == NULL)
		SET(call, CURLOPT_MAXFILESIZE_LARGE, (curl_off_t)call->reply_max);
	if (options->exclusive) {
		SET(call, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
		SET(call, CURLOPT_TCP_KEEPALIVE, 1L);
		SET(call, CURLOPT_TCP_KEEPIDLE, (long)CLIENT_KEEPALIVE_IDLE_S);
		SET(call, CURLOPT_TCP_KEEPINTVL, (long)CLIENT_KEEPALIVE_INTERVAL_S);
	}
	SET(call, CURLOPT_PROTOCOLS_STR, "http,https");
	SET(call, CURLOPT_PROXY, ""); /* also disables proxy environment variables */
	SET(call, CURLOPT_SSL_CIPHER_LIST, PKI_TLS12_CIPHERS);
	SET(call, CURLOPT_NOSIGNAL, 1L);
	SET(call, CURLOPT_QUICK_EXIT, 1L); /* do not wait for the resolver */
}

static void
call_set_credentials(struct http_call *call, const struct http_call_options *options)
{
	if (options->certificate != NULL)
		SET(call, CURLOPT_SSLCERT, options->certificate);
	if (options->key != NULL)
		SET(call, CURLOPT_SSLKEY, options->key);
}

/* With an allowlist, connections are not reused, because a pooled one was never
 * checked against it. */
static void
call_set_allowlist(struct http_call *call, const struct http_call_options *options)
{
	if (options->skip_verify) {
		SET(call, CURLOPT_SSL_VERIFYPEER, 0L);
		SET(call, CURLOPT_SSL_VERIFYHOST, 0L);
	}
	if (options->allowlist == NULL)
		return;
	call->allowlist = options->allowlist;
	SET(call, CURLOPT_OPENSOCKETFUNCTION, on_open_socket);
	SET(call, CURLOPT_OPENSOCKETDATA, call);
	SET(call, CURLOPT_FRESH_CONNECT, 1L);
	SET(call, CURLOPT_FORBID_REUSE, 1L);
}

/* Checks the deadline after connecting and before sending. */
static int
on_ready(void *owner, char *to, char *from, int to_port, int from_port)
{
	struct http_call *call = owner;

	UNUSED(to);
	UNUSED(from);
	UNUSED(to_port);
	UNUSED(from_port);
	call->too_late = clock_boot_ns() >= call->until_ns;
	return call->too_late ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

/* The CA file is not cached, because it may be rotated at any time. */
static void
call_set_trust(struct http_call *call, const struct http_call_options *options)
{
	if (options->ca_file != NULL) {
		SET(call, CURLOPT_CAINFO, options->ca_file);
		SET(call, CURLOPT_CAPATH, NULL);
		SET(call, CURLOPT_CA_CACHE_TIMEOUT, 0L);
	}
	call->until_ns = options->until_ns;
	if (call->until_ns != 0) {
		SET(call, CURLOPT_PREREQFUNCTION, on_ready);
		SET(call, CURLOPT_PREREQDATA, call);
	}
}

static void
call_set_callbacks(struct http_call *call)
{
	SET(call, CURLOPT_PRIVATE, call);
	SET(call, CURLOPT_ERRORBUFFER, call->text);
	SET(call, CURLOPT_WRITEFUNCTION, on_body);
	SET(call, CURLOPT_WRITEDATA, call);
	SET(call, CURLOPT_HEADERFUNCTION, on_header);
	SET(call, CURLOPT_HEADERDATA, call);
}

static void
call_set_headers(struct http_call *call, const struct http_call_options *options)
{
	const char *const *header;

	for (header = options->headers; header != NULL && *header != NULL; header++) {
		struct curl_slist *list = curl_slist_append(call->headers, *header);

		assert(list != NULL);
		call->headers = list;
	}
	SET(call, CURLOPT_HTTPHEADER, call->headers);
}

static enum err
check_options(const struct http_client *client, const struct http_call_options *options,
    struct diag *diag)
{
	size_t n = 0;

	if (!url_is_http(options->url))
		return err_set(diag, ERR_INVAL,
		    "%.200s: the URL must start with http:// or https://", options->url);
	if (strlen(options->url) > HTTP_URL_MAX)
		return err_set(diag, ERR_INVAL, "the URL is longer than %d bytes", HTTP_URL_MAX);
	while (options->headers != NULL && options->headers[n] != NULL)
		n++;
	if (n > HTTP_HEADERS_MAX)
		return err_set(diag, ERR_INVAL, "more than %d headers", HTTP_HEADERS_MAX);
	if (options->data == NULL && client->n_calls >= HTTP_CALLS_MAX)
		return err_set(diag, ERR_BUSY, "more than %d requests in flight", HTTP_CALLS_MAX);
	return OK;
}

enum err
http_call(struct http_client *client, const struct http_call_options *options,
    struct http_call **ret, struct diag *diag)
{
	struct http_call *call;
	enum err e = check_options(client, options, diag);

	assert(!client->closing && options->fn != NULL);
	if (e != OK)
		return e;
	call = mem_zalloc(sizeof(*call));
	call->client = client;
	call->fn = options->fn;
	call->data = options->data;
	call->owner = options->owner;
	call->easy = curl_easy_init();
	assert(call->easy != NULL);
	if (curl_easy_setopt(call->easy, CURLOPT_URL, options->url) != CURLE_OK) {
		call_free(call);
		return err_set(diag, ERR_INVAL, "%.200s: not a URL", options->url);
	}
	call_set_limits(call, options);
	call_set_allowlist(call, options);
	call_set_trust(call, options);
	call_set_credentials(call, options);
	call_set_callbacks(call);
	call_set_body(call, options);
	call_set_headers(call, options);
	call->next = client->calls;
	if (call->next != NULL)
		call->next->prev = call;
	client->calls = call;
	if (call->data != NULL)
		client_set_streams(client, client->n_streams + 1);
	else
		client->n_calls++;
	/* libcurl starts the transfer from a timer, so no callback runs here. */
	MUST(curl_multi_add_handle(client->multi, call->easy) == CURLM_OK);
	if (ret != NULL)
		*ret = call;
	return OK;
}

/* -- Redirects ------------------------------------------------------------- */

/* Returns true if both URLs have the same scheme, host and port. */
static bool
is_same_origin(const char *a, const char *b)
{
	struct buf plain_a = { 0 }, plain_b = { 0 }, unused = { 0 };
	ptrdiff_t path;
	bool same;

	http_url_normalize(a, &plain_a, &unused);
	http_url_normalize(b, &plain_b, &unused);
	path = plain_a.len == 0 ? -1 : str_find(buf_str(&plain_a), STR("/"), strlen("https://"));
	same = path >= 0 &&
	    str_starts_with(buf_str(&plain_b), str_from(plain_a.data, (size_t)path + 1));
	buf_fini(&plain_a);
	buf_fini(&plain_b);
	buf_fini(&unused);
	return same;
}

/* Restarts a finished call at its Location, or returns false. With
 * CURLOPT_FOLLOWLOCATION, any host would get the custom headers and the client
 * certificate. */
static bool
call_follow_redirect(struct http_call *call)
{
	char *from = NULL, *to = NULL;

	if (call->redirects_left == 0)
		return false;
	IGNORE_RESULT(curl_easy_getinfo(call->easy, CURLINFO_EFFECTIVE_URL, &from));
	IGNORE_RESULT(curl_easy_getinfo(call->easy, CURLINFO_REDIRECT_URL, &to));
	if (from == NULL || to == NULL || !url_is_http(to) || strlen(to) > HTTP_URL_MAX ||
	    (strncmp(from, "https:", 6) == 0 && strncmp(to, "https:", 6) != 0))
		return false;
	if (!is_same_origin(from, to)) {
		SET(call, CURLOPT_HTTPHEADER, call->public_headers);
		SET(call, CURLOPT_SSLCERT, NULL);
		SET(call, CURLOPT_SSLKEY, NULL);
	}
	SET(call, CURLOPT_URL, to);
	call->redirects_left--;
	buf_clear(&call->body);
	buf_clear(&call->content_type);
	buf_clear(&call->etag);
	IGNORE_RESULT(curl_multi_remove_handle(call->client->multi, call->easy));
	MUST(curl_multi_add_handle(call->client->multi, call->easy) == CURLM_OK);
	return true;
}

/* -- Client lifecycle ------------------------------------------------------ */

#define SET_MULTI(client, option, value) \
	MUST(curl_multi_setopt((client)->multi, option, value) == CURLM_OK)

struct http_client *
http_client_new(uv_loop_t *loop)
{
	struct http_client *client = mem_zalloc(sizeof(*client));

	MUST(libcurl_init());
	client->loop = loop;
	client->multi = curl_multi_init();
	assert(client->multi != NULL);
	SET_MULTI(client, CURLMOPT_SOCKETFUNCTION, on_socket);
	SET_MULTI(client, CURLMOPT_SOCKETDATA, client);
	SET_MULTI(client, CURLMOPT_TIMERFUNCTION, on_timer);
	SET_MULTI(client, CURLMOPT_TIMERDATA, client);
	client_set_streams(client, 0);
	MUST(uv_timer_init(loop, &client->timer) == 0);
	client->timer.data = client;
	client->handles++;
	return client;
}

void
http_client_free(struct http_client *client)
{
	if (client == NULL)
		return;
	assert(!client->closing);
	client->closing = true;
	while (client->calls != NULL)
		http_call_cancel(client->calls);
	/* This closes idle connections and their poll handles. */
	IGNORE_RESULT(curl_multi_cleanup(client->multi));
	uv_close((uv_handle_t *)&client->timer, timer_closed);
}

static enum err
read_token(const char *path, const char *scheme, struct buf *header, struct diag *diag)
{
	size_t before = header->len, begin;
	enum err e;

	buf_printf(header, "Authorization: %s ", scheme);
	begin = header->len;
	e = file_read_regular(path, CLIENT_TOKEN_MAX, header, diag);
	while (header->len > begin && (unsigned char)header->data[header->len - 1] <= ' ')
		header->len--;
	if (e == OK && header->len == begin)
		e = err_at(diag, ERR_INVAL, path, 0, 0, "the token is empty");
	for (size_t i = begin; e == OK && i < header->len; i++)
		if ((unsigned char)header->data[i] <= ' ')
			e = err_at(diag, ERR_INVAL, path, 0, 0, "the token contains white space");
	if (e != OK)
		header->len = before;
	return e;
}

enum err
http_bearer(const char *path, struct buf *header, struct diag *diag)
{
	return read_token(path, "Bearer", header, diag);
}

enum err
http_service_call(struct http_client *client, const struct http_service *service,
    const struct http_call_options *options, struct diag *diag)
{
	struct http_call_options request = *options;
	VEC(const char *) headers = { 0 };
	struct buf authorization = { 0 };
	struct http_call *call = NULL;
	size_t n_private;
	enum err e = OK;

	if (service == NULL)
		return http_call(client, options, NULL, diag);
	for (size_t i = 0; i < service->n_headers; i++)
		vec_push(&headers, service->headers[i]);
	if (service->token_file != NULL) {
		e = read_token(service->token_file, service->scheme, &authorization, diag);
		vec_push(&headers, buf_cstr(&authorization));
	}
	n_private = headers.n;
	for (size_t i = 0; options->headers != NULL && options->headers[i] != NULL; i++)
		vec_push(&headers, options->headers[i]);
	vec_push(&headers, NULL);
	request.headers = headers.items;
	request.ca_file = service->ca_file;
	request.certificate = service->certificate;
	request.key = service->key;
	request.skip_verify = service->skip_verify;
	request.silence_s = service->silence_s == 0 ? 0 : service->silence_s + options->silence_s;
	if (e == OK)
		e = http_call(client, &request, &call, diag);
	if (call != NULL && options->method == NULL && options->body.len == 0) {
		call->redirects_left = CLIENT_REDIRECTS_MAX;
		for (call->public_headers = call->headers; n_private > 0; n_private--)
			call->public_headers = call->public_headers->next;
	}
	buf_fini(&authorization);
	vec_fini(&headers);
	return e;
}

static char *
file_in(const char *folder, const char *name)
{
	struct buf path = { 0 };

	buf_printf(&path, "%s/%s", folder, name);
	if (folder[0] != '\0' && access(buf_cstr(&path), F_OK) == 0)
		return buf_take(&path);
	buf_fini(&path);
	return NULL;
}

void
http_trust_find(struct http_trust *trust, const char *folder)
{
	http_trust_fini(trust);
	trust->ca = file_in(folder, "ca.pem");
	trust->certificate = file_in(folder, "cert.pem");
	trust->key = file_in(folder, "key.pem");
}

void
http_trust_fini(struct http_trust *trust)
{
	mem_free(trust->ca);
	mem_free(trust->certificate);
	mem_free(trust->key);
	*trust = (struct http_trust){ 0 };
}
