/* A request, its retries and redirects, as libcurl sends them.
 *
 * Redirects are followed here, not by libcurl: each place must be one that may be asked,
 * and what the certificate must say does not change with it. */
#include "rego/host/send.h"

#include <pthread.h>
#include <signal.h>
#include <strings.h>
#include <time.h>

#include "rego/host/host.h"
#include "regent/version.h"

enum {
	WAIT_MS = 50, /* until a cancellation is seen */
	RETRY_MIN_MS = 100,
	RETRY_MAX_MS = 60000,
};

/* One exchange with a server. */
struct exchange {
	const struct sending *sending;
	CURLU *url;
	const char *socket; /* a Unix socket, or NULL */
	const char *method;
	bool moved; /* to another host: no secrets for it */
	int64_t until_ns; /* clock_mono_ns; 0 = no limit */
	CURL *easy;
	struct curl_slist *headers;
	struct arena *arena;
	struct str reason;
	VEC(struct rego_header) list; /* in the arena */
	size_t head_bytes;
	struct buf body;
	bool too_long, packed;
	char text[CURL_ERROR_SIZE];
};

/* -- connections ------------------------------------------------------------ */

struct lines {
	pthread_mutex_t lock;
	CURLM *idle; /* NULL = in use, or not yet made */
};

struct lines *
lines_new(void)
{
	struct lines *lines = mem_zalloc(sizeof(*lines));

	MUST(pthread_mutex_init(&lines->lock, NULL) == 0);
	return lines;
}

void
lines_free(struct lines *lines)
{
	if (lines->idle != NULL)
		IGNORE_RESULT(curl_multi_cleanup(lines->idle));
	IGNORE_RESULT(pthread_mutex_destroy(&lines->lock));
	mem_free(lines);
}

/* The one in `lines`, with `with` in its place. */
static CURLM *
lines_swap(struct lines *lines, CURLM *with)
{
	CURLM *there;

	IGNORE_RESULT(pthread_mutex_lock(&lines->lock));
	there = lines->idle;
	lines->idle = with;
	IGNORE_RESULT(pthread_mutex_unlock(&lines->lock));
	return there;
}

/* -- where to --------------------------------------------------------------- */

enum err
send_check_host(struct value hosts, struct str host, struct diag *diag)
{
	bool known = hosts.tag != VALUE_ARRAY;

	for (size_t i = 0; !known && i < hosts.len; i++)
		known = hosts.items[i].tag == VALUE_STRING &&
		    str_eq(value_str(hosts.items[i]), host);
	return known ?
	    OK :
	    err_set(diag, ERR_EVAL, "disallowed host: " STR_FMT, STR_ARG(host));
}

/* A part of the URL, in the arena; "" where it has none. */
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

/* unix://localhost/path?socket=%2Frun%2Fx.sock is http over that socket. */
static void
take_socket(struct exchange *x)
{
	struct str rest = str_from_c(url_part(x, CURLUPART_QUERY));
	struct buf query = { 0 };
	char *socket;
	int len;

	while (rest.len > 0) {
		const char *end = memchr(rest.p, '&', rest.len);
		struct str one = str_from(rest.p,
		    end == NULL ? rest.len : (size_t)(end - rest.p));
		size_t used = one.len + (end != NULL);

		rest = str_from(rest.p + used, rest.len - used);
		if (!str_starts_with(one, STR("socket="))) {
			buf_printf(&query, "%s" STR_FMT,
			    query.len > 0 ? "&" : "", STR_ARG(one));
			continue;
		}
		socket = curl_easy_unescape(NULL, one.p + 7,
		    (int)one.len - 7, &len);
		if (x->socket == NULL && socket != NULL)
			x->socket = arena_strdup(x->arena, socket);
		curl_free(socket);
	}
	MUST(curl_url_set(x->url, CURLUPART_SCHEME, "http", 0) ==
	    CURLUE_OK);
	MUST(curl_url_set(x->url, CURLUPART_QUERY,
		 query.len > 0 ? buf_cstr(&query) : NULL, 0) == CURLUE_OK);
	buf_fini(&query);
}

/* Goes to `url`, which may be relative to where it was. No server leads to a socket. */
static MUST_CHECK enum err
set_url(struct exchange *x, const char *url, struct diag *diag)
{
	const char *scheme;

	if (curl_url_set(x->url, CURLUPART_URL, url,
		CURLU_URLENCODE | CURLU_PATH_AS_IS |
		    CURLU_NON_SUPPORT_SCHEME) != CURLUE_OK)
		return err_set(diag, ERR_EVAL, "not a URL: \"%.200s\"", url);
	scheme = url_part(x, CURLUPART_SCHEME);
	if (strcmp(scheme, "unix") == 0 && url == x->sending->request->url)
		take_socket(x);
	else if (strcmp(scheme, "http") != 0 && strcmp(scheme, "https") != 0)
		return err_set(diag, ERR_EVAL,
		    "unsupported protocol scheme \"%.40s\"", scheme);
	return send_check_host(x->sending->hosts,
	    str_from_c(url_part(x, CURLUPART_HOST)), diag);
}

/* What is told of the URL: no password. */
static const char *
shown_url(struct exchange *x)
{
	if (url_part(x, CURLUPART_PASSWORD)[0] != '\0')
		IGNORE_RESULT(curl_url_set(x->url, CURLUPART_PASSWORD, "***",
			    0));
	return url_part(x, CURLUPART_URL);
}

/* -- the answer ------------------------------------------------------------- */

struct str
reply_header(const struct rego_reply *reply, const char *name)
{
	for (size_t i = 0; i < reply->n_headers; i++)
		if (reply->headers[i].name.len == strlen(name) &&
		    strncasecmp(reply->headers[i].name.p, name, strlen(name)) ==
			0)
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
	/* Some of it may be sent back, where a line must stay one. */
	for (size_t i = 0; i < n; i++)
		if ((unsigned char)text[i] < ' ')
			text[i] = ' ';
	while (line.len > 0 && line.p[line.len - 1] == ' ')
		line.len--;
	colon = memchr(line.p, ':', line.len);
	if (str_starts_with(line, STR("HTTP/"))) {
		/* "HTTP/1.1 200 OK"; one before it was no final answer. */
		const char *blank = memchr(line.p, ' ', line.len);

		x->list.n = 0;
		x->reason = blank == NULL ?
		    STR("") :
		    str_from(blank + 1,
			line.len - (size_t)(blank + 1 - line.p));
	} else if (colon != NULL && x->body.len == 0) {
		header.name = str_from(line.p, (size_t)(colon - line.p));
		colon++;
		while (colon < line.p + line.len && *colon == ' ')
			colon++;
		header.value = str_from(colon,
		    line.len - (size_t)(colon - line.p));
		avec_push(x->arena, &x->list, header);
	}
	return n;
}

static size_t
on_body(char *p, size_t size, size_t n, void *owner)
{
	struct exchange *x = owner;

	UNUSED(size);
	if (n > FETCH_REPLY_MAX - x->body.len ||
	    !arena_room(x->arena, x->body.len + n)) {
		x->too_long = true;
		return 0;
	}
	buf_add(&x->body, p, n);
	return n;
}

/* What was unpacked has neither its old length nor its encoding, and how it was cut into
 * pieces is nobody's business. */
static void
drop_headers(struct exchange *x)
{
	struct rego_reply all = { .headers = x->list.items,
		.n_headers = x->list.n };
	bool packed = x->packed &&
	    str_eq_c(reply_header(&all, "content-encoding"), "gzip");
	size_t kept = 0;

	for (size_t i = 0; i < x->list.n; i++) {
		struct rego_reply one = { .headers = &x->list.items[i],
			.n_headers = 1 };

		if (reply_header(&one, "transfer-encoding").len > 0 ||
		    (packed &&
			(reply_header(&one, "content-encoding").len > 0 ||
			    reply_header(&one, "content-length").len > 0)))
			continue;
		x->list.items[kept++] = x->list.items[i];
	}
	x->list.n = kept;
}

/* -- what libcurl is told --------------------------------------------------- */

/* An option that it knows; no memory stops the process. */
#define SET(x, option, value) \
	MUST(curl_easy_setopt((x)->easy, option, value) == CURLE_OK)

static void
add_header(struct exchange *x, const char *line)
{
	x->headers = curl_slist_append(x->headers, line);
	MUST(x->headers != NULL);
}

/* Who is another host has no right to these. */
static bool
is_secret(struct str name)
{
	static const char *const secrets[] = { "authorization", "cookie",
		"cookie2", "www-authenticate" };

	for (size_t i = 0; i < ARRAY_LEN(secrets); i++)
		if (name.len == strlen(secrets[i]) &&
		    strncasecmp(name.p, secrets[i], name.len) == 0)
			return true;
	return false;
}

static void
set_headers(struct exchange *x)
{
	const struct sending *sending = x->sending;
	const struct request *request = sending->request;
	const struct rego_reply own = { .headers = request->headers,
		.n_headers = request->n_headers };

	/* libcurl's own, which Go does not send. */
	add_header(x, "Accept:");
	add_header(x, "Content-Type:");
	add_header(x, "Expect:");
	for (size_t i = 0; i < request->n_headers; i++) {
		const struct rego_header *h = &request->headers[i];

		if (x->moved &&
		    (is_secret(h->name) ||
			(h->name.len == 4 &&
			    strncasecmp(h->name.p, "host", 4) == 0)))
			continue;
		add_header(x,
		    arena_printf(x->arena, STR_FMT "%s" STR_FMT,
			STR_ARG(h->name), h->value.len == 0 ? ";" : ": ",
			STR_ARG(h->value)));
	}
	if (reply_header(&own, "user-agent").len == 0)
		SET(x, CURLOPT_USERAGENT, "Regent/" REGENT_VERSION);
	x->packed = reply_header(&own, "accept-encoding").len == 0 &&
	    strcmp(x->method, "HEAD") != 0;
	if (x->packed)
		SET(x, CURLOPT_ACCEPT_ENCODING, "gzip");
	if (sending->if_none_match != NULL)
		add_header(x,
		    arena_printf(x->arena, "If-None-Match: %s",
			sending->if_none_match));
	if (sending->if_modified_since != NULL)
		add_header(x,
		    arena_printf(x->arena, "If-Modified-Since: %s",
			sending->if_modified_since));
}

static void
set_body(struct exchange *x)
{
	struct str body = x->sending->request->body;
	bool posts = strcmp(x->method, "POST") == 0 ||
	    strcmp(x->method, "PUT") == 0 || strcmp(x->method, "PATCH") == 0;

	if (strcmp(x->method, "HEAD") == 0) {
		SET(x, CURLOPT_NOBODY, 1L);
		return;
	}
	/* A redirect may have made a GET of it, which brings nothing. */
	if (strcmp(x->method, x->sending->request->method) != 0)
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
	struct curl_blob blob = { .data = (void *)(uintptr_t)pem.p,
		.len = pem.len,
		.flags = CURL_BLOB_NOCOPY };

	SET(x, option, &blob);
}

static void
set_trust(struct exchange *x)
{
	const struct request *request = x->sending->request;

	if (request->authorities.len > 0) {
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

/* libcurl asks a certificate for the URL's host. Where it has another name the URL gets
 * that, and the connection goes where it went. */
static void
set_server_name(struct exchange *x, struct curl_slist **ret)
{
	const struct request *request = x->sending->request;
	const char *host = url_part(x, CURLUPART_HOST);
	const char *port = url_part(x, CURLUPART_PORT);
	const char *name = request->server_name;

	*ret = NULL;
	if (name == NULL && request->host != NULL)
		name = arena_strndup(x->arena, request->host,
		    strcspn(request->host, ":"));
	if (name == NULL || name[0] == '\0' || strcmp(name, host) == 0 ||
	    strcmp(url_part(x, CURLUPART_SCHEME), "https") != 0)
		return;
	if (curl_url_set(x->url, CURLUPART_HOST, name, 0) != CURLUE_OK)
		return;
	*ret = curl_slist_append(NULL,
	    arena_printf(x->arena, "::%s:%s", host, port));
	MUST(*ret != NULL);
	SET(x, CURLOPT_CONNECT_TO, *ret);
	if (request->host == NULL || x->moved)
		add_header(x,
		    arena_printf(x->arena, "Host: %s%s%s", host,
			port[0] != '\0' ? ":" : "", port));
}

/* Proxies of the environment are for other machines. */
static bool
is_here(const char *host)
{
	return strcmp(host, "localhost") == 0 || strcmp(host, "[::1]") == 0 ||
	    strncmp(host, "127.", 4) == 0;
}

static void
set_ways(struct exchange *x)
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
	if (is_here(url_part(x, CURLUPART_HOST)))
		SET(x, CURLOPT_PROXY, "");
	if (x->socket != NULL)
		SET(x, CURLOPT_UNIX_SOCKET_PATH, x->socket);
	if (x->until_ns != 0)
		SET(x, CURLOPT_TIMEOUT_MS,
		    (long)MAX((x->until_ns - clock_mono_ns()) / NS_PER_MS, 1));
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
	CURLM *multi = lines_swap(x->sending->lines, NULL);
	CURLcode code = CURLE_ABORTED_BY_CALLBACK;
	int running = 1, left;
	CURLMsg *message;

	if (multi == NULL)
		multi = curl_multi_init();
	MUST(multi != NULL);
	MUST(curl_multi_add_handle(multi, x->easy) == CURLM_OK);
	while (running > 0 && !is_cancelled(x->sending->call)) {
		MUST(curl_multi_perform(multi, &running) == CURLM_OK);
		if (running > 0)
			IGNORE_RESULT(curl_multi_poll(multi, NULL, 0, WAIT_MS,
				    NULL));
	}
	message = curl_multi_info_read(multi, &left);
	if (message != NULL)
		code = message->data.result;
	IGNORE_RESULT(curl_multi_remove_handle(multi, x->easy));
	multi = lines_swap(x->sending->lines, multi);
	if (multi != NULL) /* another thread's came back before */
		IGNORE_RESULT(curl_multi_cleanup(multi));
	return code;
}

/* A server that hangs up while it is written to must not end the process: the signal is
 * held back, and taken where it came of this. */
static CURLcode
perform_quietly(struct exchange *x)
{
	const struct timespec now = { 0 };
	sigset_t pipe, before, waiting;
	CURLcode code;

	sigemptyset(&pipe);
	sigaddset(&pipe, SIGPIPE);
	IGNORE_RESULT(sigpending(&waiting));
	IGNORE_RESULT(pthread_sigmask(SIG_BLOCK, &pipe, &before));
	code = perform(x);
	if (sigismember(&waiting, SIGPIPE) != 1)
		IGNORE_RESULT(sigtimedwait(&pipe, NULL, &now));
	IGNORE_RESULT(pthread_sigmask(SIG_SETMASK, &before, NULL));
	return code;
}

static MUST_CHECK enum err
fail(struct exchange *x, CURLcode code, struct diag *diag)
{
	const char *text = x->text[0] != '\0' ? x->text :
						curl_easy_strerror(code);

	if (is_cancelled(x->sending->call))
		return err_set(diag, ERR_CANCELLED, "cancelled");
	if (x->too_long && !arena_room(x->arena, x->body.len))
		return err_set(diag, ERR_LIMIT, "the answer is too long");
	if (x->too_long)
		return err_set(diag, ERR_EVAL,
		    "%s \"%.500s\": the answer is "
		    "longer than %d MiB, or its headers than %d KiB",
		    x->method, shown_url(x), FETCH_REPLY_MAX >> 20,
		    FETCH_HEAD_MAX >> 10);
	if (code == CURLE_OPERATION_TIMEDOUT)
		return err_set(diag, ERR_TIMEOUT,
		    "%s \"%.500s\": request timed out", x->method,
		    shown_url(x));
	return err_set(diag, ERR_IO, "%s \"%.500s\": %s", x->method,
	    shown_url(x), text);
}

static MUST_CHECK enum err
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
	set_ways(x);
	set_headers(x);
	set_server_name(x, &connect_to);
	set_body(x);
	set_trust(x);
	SET(x, CURLOPT_HTTPHEADER, x->headers);
	SET(x, CURLOPT_CURLU, x->url);
	code = perform_quietly(x);
	if (code != CURLE_OK) {
		e = fail(x, code, diag);
	} else {
		IGNORE_RESULT(curl_easy_getinfo(x->easy, CURLINFO_RESPONSE_CODE,
			    &status));
		drop_headers(x);
		*ret = (struct rego_reply){ .status = (unsigned)status,
			.reason = x->reason,
			.headers = arena_memdup(x->arena, x->list.items,
			    x->list.n * sizeof(*x->list.items)),
			.n_headers = x->list.n,
			.body = str_from(arena_strndup(x->arena,
					     buf_str(&x->body).p, x->body.len),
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

/* -- and what follows ------------------------------------------------------- */

/* Goes where the reply says. False where it says nothing. */
static MUST_CHECK enum err
follow(struct exchange *x, const struct rego_reply *reply, bool *ret_again,
    struct diag *diag)
{
	struct str to = reply_header(reply, "location");
	const char *host = url_part(x, CURLUPART_HOST);
	enum err e;

	*ret_again = x->sending->request->redirects && to.len > 0 &&
	    (reply->status == 301 || reply->status == 302 ||
		reply->status == 303 || reply->status == 307 ||
		reply->status == 308);
	if (!*ret_again)
		return OK;
	if (reply->status < 307 && strcmp(x->method, "HEAD") != 0)
		x->method = "GET";
	e = set_url(x, arena_strndup(x->arena, to.p, to.len), diag);
	x->moved = x->moved || strcmp(host, url_part(x, CURLUPART_HOST)) != 0;
	return e;
}

static MUST_CHECK enum err
try_once(const struct sending *sending, struct rego_reply *ret,
    struct diag *diag)
{
	const struct request *request = sending->request;
	struct exchange x = { .sending = sending,
		.url = curl_url(),
		.method = request->method,
		.arena = sending->call->arena };
	bool again = true;
	enum err e;

	MUST(x.url != NULL);
	if (request->timeout_ms != 0)
		x.until_ns = clock_mono_ns() + request->timeout_ms * NS_PER_MS;
	e = set_url(&x, request->url, diag);
	for (int i = 0; e == OK && again; i++) {
		if (i > FETCH_REDIRECTS_MAX)
			e = err_set(diag, ERR_IO,
			    "%s \"%.500s\": stopped after "
			    "%d redirects",
			    x.method, shown_url(&x), FETCH_REDIRECTS_MAX);
		if (e == OK)
			e = exchange(&x, ret, diag);
		if (e == OK)
			e = follow(&x, ret, &again, diag);
	}
	curl_url_cleanup(x.url);
	return e;
}

/* Longer after each failure, and not the same for all who failed together. */
static void
wait_before(uint64_t retry, const struct rego_host_call *call)
{
	int64_t ms = RETRY_MIN_MS, until;

	for (uint64_t i = 0; i < retry && ms < RETRY_MAX_MS; i++)
		ms = ms * 8 / 5;
	ms = MIN(ms, (int64_t)RETRY_MAX_MS);
	ms += (int64_t)(rng_os_u64() % (uint64_t)ms) / 5;
	until = clock_mono_ns() + ms * NS_PER_MS;
	while (clock_mono_ns() < until && !is_cancelled(call))
		IGNORE_RESULT(nanosleep(&(struct timespec){ .tv_nsec =
							  MIN(ms,
							      (int64_t)
								  WAIT_MS) *
					  NS_PER_MS },
		    NULL));
}

enum err
send_request(const struct sending *sending, struct rego_reply *ret,
    struct diag *diag)
{
	uint64_t retries = MIN(sending->request->retries,
	    (uint64_t)FETCH_RETRIES_MAX);
	enum err e;

	if (!libcurl_init())
		return err_set(diag, ERR_EVAL, "cannot initialize libcurl");
	e = try_once(sending, ret, diag);
	for (uint64_t i = 0; i < retries && (e == ERR_IO || e == ERR_TIMEOUT);
	     i++) {
		wait_before(i, sending->call);
		e = try_once(sending, ret, diag);
	}
	return e;
}
