/* Sends http.send requests with libcurl, with redirects and with retries under
 * exponential backoff with jitter.
 *
 * This file follows redirects itself, because every target must pass the host
 * allowlist and the expected certificate name must not change. */
#include "rego/host/http_client.h"

#include <arpa/inet.h>
#include <pthread.h>
#include <signal.h>
#include <strings.h>
#include <time.h>

#include "rego/host/host.h"
#include "regent/version.h"

enum {
	WAIT_MS = 50, /* cancellation polling interval */
	RETRY_MIN_MS = 100,
	RETRY_MAX_MS = 60000,
};

/* One HTTP request and its response. */
struct exchange {
	const struct send_context *send_ctx;
	CURLU *url;
	const char *socket; /* a Unix socket, or NULL */
	const char *method;
	bool cross_host; /* redirected to another host; omit credentials */
	int64_t deadline_ns; /* deadline in clock_mono_ns() time; 0 = none */
	CURL *easy;
	struct curl_slist *headers;
	struct arena *arena;
	struct str reason;
	VEC(struct rego_header) list; /* in the arena */
	size_t head_bytes;
	struct buf body;
	bool too_long, accepts_gzip;
	char text[CURL_ERROR_SIZE];
};

/* -- connections ------------------------------------------------------------ */

struct curl_pool {
	pthread_mutex_t lock;
	CURLM *idle; /* NULL while borrowed or not yet created */
};

struct curl_pool *
curl_pool_new(void)
{
	struct curl_pool *pool = mem_zalloc(sizeof(*pool));

	MUST(pthread_mutex_init(&pool->lock, NULL) == 0);
	return pool;
}

void
curl_pool_free(struct curl_pool *pool)
{
	if (pool->idle != NULL)
		(void)curl_multi_cleanup(pool->idle);
	(void)pthread_mutex_destroy(&pool->lock);
	mem_free(pool);
}

/* Stores `with` as the pool's idle handle and returns the previous one. */
static CURLM *
pool_swap(struct curl_pool *pool, CURLM *with)
{
	CURLM *previous;

	(void)pthread_mutex_lock(&pool->lock);
	previous = pool->idle;
	pool->idle = with;
	(void)pthread_mutex_unlock(&pool->lock);
	return previous;
}

/* -- URLs -- */

enum err
send_check_host(struct value hosts, struct str host, struct diag *diag)
{
	bool known = hosts.tag != VALUE_ARRAY;

	for (size_t i = 0; !known && i < hosts.len; i++)
		known = hosts.items[i].tag == VALUE_STRING &&
		    str_eq(value_str(hosts.items[i]), host);
	return known ? OK : err_set(diag, ERR_EVAL, "disallowed host: " STR_FMT, STR_ARG(host));
}

/* Returns a URL component in the arena, or "" if it is absent. */
static const char *
url_part(const struct exchange *x, CURLUPart part)
{
	const char *ret = "";
	char *text;

	if (curl_url_get(x->url, part, &text, 0) != CURLUE_OK)
		return ret;
	ret = arena_strdup(x->arena, text);
	curl_free(text);
	return ret;
}

/* Converts unix://localhost/path?socket=%2Frun%2Fx.sock to HTTP over that Unix
 * socket. */
static void
extract_unix_socket(struct exchange *x)
{
	struct str rest = str_from_c(url_part(x, CURLUPART_QUERY));
	struct buf query = { 0 };
	char *socket;
	int len;

	while (rest.len > 0) {
		const char *end = memchr(rest.p, '&', rest.len);
		struct str one = str_from(rest.p, end == NULL ? rest.len : (size_t)(end - rest.p));
		size_t used = one.len + (end != NULL);

		rest = str_from(rest.p + used, rest.len - used);
		if (!str_starts_with(one, STR("socket="))) {
			buf_printf(&query, "%s" STR_FMT, query.len > 0 ? "&" : "", STR_ARG(one));
			continue;
		}
		socket = curl_easy_unescape(NULL, one.p + 7, (int)one.len - 7, &len);
		if (x->socket == NULL && socket != NULL)
			x->socket = arena_strdup(x->arena, socket);
		curl_free(socket);
	}
	MUST(curl_url_set(x->url, CURLUPART_SCHEME, "http", 0) == CURLUE_OK);
	MUST(curl_url_set(x->url, CURLUPART_QUERY, query.len > 0 ? buf_cstr(&query) : NULL, 0) ==
	    CURLUE_OK);
	buf_fini(&query);
}

/* Sets the URL, which may be relative to the previous one, and checks the
 * allowlist. A redirect cannot lead to a Unix socket. */
[[nodiscard]] static enum err
set_url(struct exchange *x, const char *url, struct diag *diag)
{
	const char *scheme;

	if (curl_url_set(x->url, CURLUPART_URL, url,
		CURLU_URLENCODE | CURLU_PATH_AS_IS | CURLU_NON_SUPPORT_SCHEME) != CURLUE_OK)
		return err_set(diag, ERR_EVAL, "not a URL: \"%.200s\"", url);
	scheme = url_part(x, CURLUPART_SCHEME);
	if (strcmp(scheme, "unix") == 0 && url == x->send_ctx->request->url)
		extract_unix_socket(x);
	else if (strcmp(scheme, "http") != 0 && strcmp(scheme, "https") != 0)
		return err_set(diag, ERR_EVAL, "unsupported protocol scheme \"%.40s\"", scheme);
	return send_check_host(x->send_ctx->hosts, str_from_c(url_part(x, CURLUPART_HOST)), diag);
}

/* Returns the URL with its password masked, for error messages. */
static const char *
redacted_url(struct exchange *x)
{
	if (url_part(x, CURLUPART_PASSWORD)[0] != '\0')
		(void)curl_url_set(x->url, CURLUPART_PASSWORD, "***", 0);
	return url_part(x, CURLUPART_URL);
}

/* -- response -- */

struct str
reply_header(const struct rego_reply *reply, const char *name)
{
	for (size_t i = 0; i < reply->n_headers; i++)
		if (reply->headers[i].name.len == strlen(name) &&
		    strncasecmp(reply->headers[i].name.p, name, strlen(name)) == 0)
			return reply->headers[i].value;
	return STR("");
}

static size_t
on_header(char *p, size_t size, size_t n, void *owner)
{
	struct exchange *x = owner;
	char *text = arena_strndup(x->arena, p, n);
	struct str line = str_from(text, n);
	const char *colon;
	struct rego_header header;

	UNUSED(size);
	x->head_bytes += n;
	if (x->head_bytes > FETCH_HEAD_MAX) {
		x->too_long = true;
		return 0;
	}
	/* Replace control characters, because a value may be sent back in a
	 * later request header. */
	for (size_t i = 0; i < n; i++)
		if ((unsigned char)text[i] < ' ')
			text[i] = ' ';
	while (line.len > 0 && line.p[line.len - 1] == ' ')
		line.len--;
	colon = memchr(line.p, ':', line.len);
	if (str_starts_with(line, STR("HTTP/"))) {
		/* A status line such as "HTTP/1.1 200 OK". Any earlier headers belonged
		 * to an interim response. */
		const char *blank = memchr(line.p, ' ', line.len);

		x->list.n = 0;
		x->reason = blank == NULL ?
		    STR("") :
		    str_from(blank + 1, line.len - (size_t)(blank + 1 - line.p));
	} else if (colon != NULL && x->body.len == 0) {
		header.name = str_from(line.p, (size_t)(colon - line.p));
		colon++;
		while (colon < line.p + line.len && *colon == ' ')
			colon++;
		header.value = str_from(colon, line.len - (size_t)(colon - line.p));
		avec_push(x->arena, &x->list, header);
	}
	return n;
}

static size_t
on_body(char *p, size_t size, size_t n, void *owner)
{
	struct exchange *x = owner;

	UNUSED(size);
	if (n > FETCH_REPLY_MAX - x->body.len || !arena_room(x->arena, x->body.len + n)) {
		x->too_long = true;
		return 0;
	}
	buf_add(&x->body, p, n);
	return n;
}

/* Removes Transfer-Encoding, and also Content-Encoding and Content-Length if
 * the body was decompressed. */
static void
drop_headers(struct exchange *x)
{
	struct rego_reply all = { .headers = x->list.items, .n_headers = x->list.n };
	bool decompressed = x->accepts_gzip &&
	    str_eq_c(reply_header(&all, "content-encoding"), "gzip");
	size_t kept = 0;

	for (size_t i = 0; i < x->list.n; i++) {
		struct rego_reply one = { .headers = &x->list.items[i], .n_headers = 1 };

		if (reply_header(&one, "transfer-encoding").len > 0 ||
		    (decompressed &&
			(reply_header(&one, "content-encoding").len > 0 ||
			    reply_header(&one, "content-length").len > 0)))
			continue;
		x->list.items[kept++] = x->list.items[i];
	}
	x->list.n = kept;
}

/* -- libcurl options -- */

/* Sets a supported option. It can fail only for lack of memory, which aborts
 * the process. */
#define SET(x, option, value) MUST(curl_easy_setopt((x)->easy, option, value) == CURLE_OK)

static void
add_header(struct exchange *x, const char *line)
{
	x->headers = curl_slist_append(x->headers, line);
	MUST(x->headers != NULL);
}

/* Returns true for a header that must not be forwarded to another host. */
static bool
is_secret(struct str name)
{
	static const char *const secrets[] = { "authorization", "cookie", "cookie2",
		"www-authenticate" };

	for (size_t i = 0; i < ARRAY_LEN(secrets); i++)
		if (name.len == strlen(secrets[i]) &&
		    strncasecmp(name.p, secrets[i], name.len) == 0)
			return true;
	return false;
}

static void
set_headers(struct exchange *x)
{
	const struct send_context *send_ctx = x->send_ctx;
	const struct request *request = send_ctx->request;
	const struct rego_reply own = { .headers = request->headers,
		.n_headers = request->n_headers };

	/* Suppress libcurl's default headers, which Go does not send. */
	add_header(x, "Accept:");
	add_header(x, "Content-Type:");
	add_header(x, "Expect:");
	for (size_t i = 0; i < request->n_headers; i++) {
		const struct rego_header *h = &request->headers[i];

		if (x->cross_host &&
		    (is_secret(h->name) ||
			(h->name.len == 4 && strncasecmp(h->name.p, "host", 4) == 0)))
			continue;
		add_header(x,
		    arena_printf(x->arena, STR_FMT "%s" STR_FMT, STR_ARG(h->name),
			h->value.len == 0 ? ";" : ": ", STR_ARG(h->value)));
	}
	if (reply_header(&own, "user-agent").len == 0)
		SET(x, CURLOPT_USERAGENT, "Regent/" REGENT_VERSION);
	x->accepts_gzip = reply_header(&own, "accept-encoding").len == 0 &&
	    strcmp(x->method, "HEAD") != 0;
	if (x->accepts_gzip)
		SET(x, CURLOPT_ACCEPT_ENCODING, "gzip");
	if (send_ctx->if_none_match != NULL)
		add_header(x, arena_printf(x->arena, "If-None-Match: %s", send_ctx->if_none_match));
	if (send_ctx->if_modified_since != NULL)
		add_header(x,
		    arena_printf(x->arena, "If-Modified-Since: %s", send_ctx->if_modified_since));
}

static void
set_body(struct exchange *x)
{
	struct str body = x->send_ctx->request->body;
	bool posts = strcmp(x->method, "POST") == 0 || strcmp(x->method, "PUT") == 0 ||
	    strcmp(x->method, "PATCH") == 0;

	if (strcmp(x->method, "HEAD") == 0) {
		SET(x, CURLOPT_NOBODY, 1L);
		return;
	}
	/* A redirect that changed the method to GET drops the body. */
	if (strcmp(x->method, x->send_ctx->request->method) != 0)
		body = STR("");
	if (body.len > 0 || posts) {
		SET(x, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)body.len);
		SET(x, CURLOPT_POSTFIELDS, body.len > 0 ? body.p : "");
	}
	SET(x, CURLOPT_CUSTOMREQUEST, x->method);
}

static void
set_blob(struct exchange *x, CURLoption option, struct str pem)
{
	struct curl_blob blob = {
		.data = (void *)(uintptr_t)pem.p, .len = pem.len, .flags = CURL_BLOB_NOCOPY
	};

	SET(x, option, &blob);
}

static void
set_trust(struct exchange *x)
{
	const struct request *request = x->send_ctx->request;

	libcurl_apply_ssl_cert_file(x->easy);
	if (request->authorities.len > 0) {
		SET(x, CURLOPT_CAINFO, NULL);
		set_blob(x, CURLOPT_CAINFO_BLOB, request->authorities);
		if (!request->system_authorities)
			SET(x, CURLOPT_CAPATH, NULL);
	}
	if (request->key.len > 0) {
		set_blob(x, CURLOPT_SSLCERT_BLOB, request->certificate);
		set_blob(x, CURLOPT_SSLKEY_BLOB, request->key);
	}
	if (request->insecure) {
		SET(x, CURLOPT_SSL_VERIFYPEER, 0L);
		SET(x, CURLOPT_SSL_VERIFYHOST, 0L);
	}
}

/* Overrides the TLS server name. libcurl verifies the certificate against the
 * URL's host, so the URL gets the expected name and CURLOPT_CONNECT_TO keeps
 * the original destination. */
static void
set_server_name(struct exchange *x, struct curl_slist **ret)
{
	const struct request *request = x->send_ctx->request;
	const char *host = url_part(x, CURLUPART_HOST);
	const char *port = url_part(x, CURLUPART_PORT);
	const char *name = request->server_name;

	*ret = NULL;
	if (name == NULL && request->host != NULL)
		name = arena_strndup(x->arena, request->host, strcspn(request->host, ":"));
	if (name == NULL || name[0] == '\0' || strcmp(name, host) == 0 ||
	    strcmp(url_part(x, CURLUPART_SCHEME), "https") != 0)
		return;
	if (curl_url_set(x->url, CURLUPART_HOST, name, 0) != CURLUE_OK)
		return;
	*ret = curl_slist_append(NULL, arena_printf(x->arena, "::%s:%s", host, port));
	MUST(*ret != NULL);
	SET(x, CURLOPT_CONNECT_TO, *ret);
	if (request->host == NULL || x->cross_host)
		add_header(x,
		    arena_printf(x->arena, "Host: %s%s%s", host, port[0] != '\0' ? ":" : "", port));
}

/* Returns true for a loopback host, which bypasses proxies from the environment. */
static bool
is_loopback(const char *host)
{
	struct in_addr address;

	return strcmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
	    (inet_pton(AF_INET, host, &address) == 1 &&
		ntohl(address.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET);
}

static void
set_transport_options(struct exchange *x)
{
	SET(x, CURLOPT_ERRORBUFFER, x->text);
	SET(x, CURLOPT_WRITEFUNCTION, on_body);
	SET(x, CURLOPT_WRITEDATA, x);
	SET(x, CURLOPT_HEADERFUNCTION, on_header);
	SET(x, CURLOPT_HEADERDATA, x);
	SET(x, CURLOPT_PROTOCOLS_STR, "http,https");
	SET(x, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	SET(x, CURLOPT_PATH_AS_IS, 1L);
	SET(x, CURLOPT_NOSIGNAL, 1L);
	SET(x, CURLOPT_QUICK_EXIT, 1L); /* do not wait for the resolver */
	if (is_loopback(url_part(x, CURLUPART_HOST)))
		SET(x, CURLOPT_PROXY, "");
	if (x->socket != NULL)
		SET(x, CURLOPT_UNIX_SOCKET_PATH, x->socket);
	if (x->deadline_ns != 0)
		SET(x, CURLOPT_TIMEOUT_MS,
		    (long)MAX((x->deadline_ns - clock_mono_ns()) / NS_PER_MS, 1));
}

/* -- one exchange ----------------------------------------------------------- */

static bool
is_cancelled(const struct rego_host_call *call)
{
	return call->cancel != NULL && atomic_load(call->cancel);
}

static CURLcode
perform(struct exchange *x)
{
	CURLM *multi = pool_swap(x->send_ctx->pool, NULL);
	CURLcode code = CURLE_ABORTED_BY_CALLBACK;
	int running = 1, left;
	CURLMsg *message;

	if (multi == NULL)
		multi = curl_multi_init();
	MUST(multi != NULL);
	MUST(curl_multi_add_handle(multi, x->easy) == CURLM_OK);
	while (running > 0 && !is_cancelled(x->send_ctx->call)) {
		MUST(curl_multi_perform(multi, &running) == CURLM_OK);
		if (running > 0)
			(void)curl_multi_poll(multi, NULL, 0, WAIT_MS, NULL);
	}
	message = curl_multi_info_read(multi, &left);
	if (message != NULL)
		code = message->data.result;
	(void)curl_multi_remove_handle(multi, x->easy);
	multi = pool_swap(x->send_ctx->pool, multi);
	if (multi != NULL) /* another thread returned its handle first */
		(void)curl_multi_cleanup(multi);
	return code;
}

/* Runs the transfer with SIGPIPE blocked and consumes any SIGPIPE that it
 * raised, so that a server closing the connection cannot kill the process. */
static CURLcode
perform_without_sigpipe(struct exchange *x)
{
	const struct timespec now = { 0 };
	sigset_t pipe, before, waiting;
	CURLcode code;

	sigemptyset(&pipe);
	sigaddset(&pipe, SIGPIPE);
	(void)sigpending(&waiting);
	(void)pthread_sigmask(SIG_BLOCK, &pipe, &before);
	code = perform(x);
	if (sigismember(&waiting, SIGPIPE) != 1)
		(void)sigtimedwait(&pipe, NULL, &now);
	(void)pthread_sigmask(SIG_SETMASK, &before, NULL);
	return code;
}

[[nodiscard]] static enum err
fail(struct exchange *x, CURLcode code, struct diag *diag)
{
	const char *text = x->text[0] != '\0' ? x->text : curl_easy_strerror(code);

	if (is_cancelled(x->send_ctx->call))
		return err_set(diag, ERR_CANCELLED, "cancelled");
	if (x->too_long && !arena_room(x->arena, x->body.len))
		return err_set(diag, ERR_LIMIT,
		    "the response exceeds the evaluation's memory limit");
	if (x->too_long)
		return err_set(diag, ERR_EVAL,
		    "%s \"%.500s\": the response exceeds %d MiB, or its headers exceed %d KiB",
		    x->method, redacted_url(x), FETCH_REPLY_MAX >> 20, FETCH_HEAD_MAX >> 10);
	if (code == CURLE_OPERATION_TIMEDOUT)
		return err_set(diag, ERR_TIMEOUT, "%s \"%.500s\": request timed out", x->method,
		    redacted_url(x));
	return err_set(diag, ERR_IO, "%s \"%.500s\": %s", x->method, redacted_url(x), text);
}

[[nodiscard]] static enum err
exchange(struct exchange *x, struct rego_reply *ret, struct diag *diag)
{
	CURLU *real = x->url;
	struct curl_slist *connect_to;
	long status = 0;
	CURLcode code;
	enum err e = OK;

	x->list.n = x->head_bytes = 0;
	x->text[0] = '\0';
	x->headers = NULL;
	x->easy = curl_easy_init();
	x->url = curl_url_dup(real);
	MUST(x->easy != NULL && x->url != NULL);
	set_transport_options(x);
	set_headers(x);
	set_server_name(x, &connect_to);
	set_body(x);
	set_trust(x);
	SET(x, CURLOPT_HTTPHEADER, x->headers);
	SET(x, CURLOPT_CURLU, x->url);
	code = perform_without_sigpipe(x);
	if (code != CURLE_OK) {
		e = fail(x, code, diag);
	} else {
		(void)curl_easy_getinfo(x->easy, CURLINFO_RESPONSE_CODE, &status);
		drop_headers(x);
		*ret = (struct rego_reply){ .status = (unsigned)status,
			.reason = x->reason,
			.headers = arena_memdup(x->arena, x->list.items,
			    x->list.n * sizeof(*x->list.items)),
			.n_headers = x->list.n,
			.body = str_from(arena_strndup(x->arena, buf_str(&x->body).p, x->body.len),
			    x->body.len) };
	}
	curl_easy_cleanup(x->easy);
	curl_slist_free_all(x->headers);
	curl_slist_free_all(connect_to);
	curl_url_cleanup(x->url);
	x->url = real;
	buf_fini(&x->body);
	return e;
}

/* -- redirects and retries -- */

/* Applies a redirect. Clears `*ret_again` if the response is final. */
[[nodiscard]] static enum err
follow_redirect(struct exchange *x, const struct rego_reply *reply, bool *ret_again,
    struct diag *diag)
{
	struct str to = reply_header(reply, "location");
	const char *host = url_part(x, CURLUPART_HOST);
	enum err e;

	*ret_again = x->send_ctx->request->redirects && to.len > 0 &&
	    (reply->status == 301 || reply->status == 302 || reply->status == 303 ||
		reply->status == 307 || reply->status == 308);
	if (!*ret_again)
		return OK;
	if (reply->status < 307 && strcmp(x->method, "HEAD") != 0)
		x->method = "GET";
	e = set_url(x, arena_strndup(x->arena, to.p, to.len), diag);
	x->cross_host = x->cross_host || strcmp(host, url_part(x, CURLUPART_HOST)) != 0;
	return e;
}

[[nodiscard]] static enum err
try_once(const struct send_context *send_ctx, struct rego_reply *ret, struct diag *diag)
{
	const struct request *request = send_ctx->request;
	struct exchange x = { .send_ctx = send_ctx,
		.url = curl_url(),
		.method = request->method,
		.arena = send_ctx->call->arena };
	bool again = true;
	enum err e;

	MUST(x.url != NULL);
	if (request->timeout_ms != 0)
		x.deadline_ns = clock_mono_ns() + request->timeout_ms * NS_PER_MS;
	e = set_url(&x, request->url, diag);
	for (int i = 0; e == OK && again; i++) {
		if (i > FETCH_REDIRECTS_MAX)
			e = err_set(diag, ERR_IO, "%s \"%.500s\": stopped after %d redirects",
			    x.method, redacted_url(&x), FETCH_REDIRECTS_MAX);
		if (e == OK)
			e = exchange(&x, ret, diag);
		if (e == OK)
			e = follow_redirect(&x, ret, &again, diag);
	}
	curl_url_cleanup(x.url);
	return e;
}

/* Sleeps before a retry, with exponential backoff (factor 1.6) and up to 20% jitter. */
static void
backoff_sleep(uint64_t retry, const struct rego_host_call *call)
{
	int64_t ms = RETRY_MIN_MS, until;

	for (uint64_t i = 0; i < retry && ms < RETRY_MAX_MS; i++)
		ms = ms * 8 / 5;
	ms = MIN(ms, (int64_t)RETRY_MAX_MS);
	ms += (int64_t)(rng_os_u64() % (uint64_t)ms) / 5;
	until = clock_mono_ns() + ms * NS_PER_MS;
	while (clock_mono_ns() < until && !is_cancelled(call))
		(void)nanosleep(&(struct timespec){ .tv_nsec = MIN(ms, (int64_t)WAIT_MS) *
					NS_PER_MS },
		    NULL);
}

enum err
send_request(const struct send_context *send_ctx, struct rego_reply *ret, struct diag *diag)
{
	uint64_t retries = MIN(send_ctx->request->retries, (uint64_t)FETCH_RETRIES_MAX);
	enum err e;

	if (!libcurl_init())
		return err_set(diag, ERR_EVAL, "cannot initialize libcurl");
	e = try_once(send_ctx, ret, diag);
	for (uint64_t i = 0; i < retries && (e == ERR_IO || e == ERR_TIMEOUT); i++) {
		backoff_sleep(i, send_ctx->call);
		e = try_once(send_ctx, ret, diag);
	}
	return e;
}
