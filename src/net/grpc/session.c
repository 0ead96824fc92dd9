/* gRPC over HTTP/2, using nghttp2: message framing, flow control, deadlines and
 * status trailers.
 *
 * A message is a compression flag byte, a 4-byte length and the payload.
 * Response trailers carry the status.
 *
 * Cross-site requests are impossible: browsers use HTTP/2 only over TLS, where
 * the certificate does not match a foreign site, and any call with an Origin
 * header is rejected. So :authority is not checked, and proxies may set it
 * freely.
 *
 * A call lives as long as its nghttp2 stream. After the handler ends it, it
 * remains until its output is sent or the client resets the stream. */
#include "net/grpc/session.h"

#include <assert.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>

#include "base/limit_events.h"
#include "base/resource_limits.h"
#include "base/protobuf.h"

enum {
	PREFIX = 5, /* message header size */
	WINDOW = 1 << 20, /* flow-control window in bytes */
	WRITE_BYTES = 64 << 10, /* approximate output per write */
	HEADERS_INITIAL = 128, /* initial size of the header buffer */
	TEXT_MAX = 512, /* status message size */
};

/* Request headers that the server uses. */
#define HEADERS(X) \
	X(METHOD, ":method") \
	X(PATH, ":path") \
	X(ORIGIN, "origin") \
	X(AUTHORIZATION, "authorization") \
	X(CONTENT_TYPE, "content-type") \
	X(TIMEOUT, "grpc-timeout") \
	X(ENCODING, "grpc-encoding")

enum header {
#define X(ident, name) HEADER_##ident,
	HEADERS(X)
#undef X
	    HEADER__COUNT
};

static const struct str header_names[] = {
#define X(ident, name) { name, sizeof(name) - 1 },
	HEADERS(X)
#undef X
};

struct call {
	struct grpc_call base; /* the handler's view; must be the first field */
	struct grpc_session *session;
	int32_t stream;
	const struct grpc_method *method; /* NULL until the call is authorized */
	struct quota_holder *quota_holder; /* quota slot; NULL until the call is authorized */
	const struct grpc_method *waiting; /* set until an identity provider has answered */
	struct http_grant grant;
	struct buf headers; /* concatenated values; freed after dispatch */
	struct {
		size_t at, len;
	} header[HEADER__COUNT];
	struct buf in, out; /* received and pending message bytes */
	size_t out_at; /* bytes of `out` already sent */
	int64_t since_ns; /* start of the incomplete headers or message, or 0 */
	bool throttled; /* flow-control credit is being withheld */
	size_t withheld; /* withheld credit in bytes */
	bool delivered; /* the handler has received a message */
	bool half_closed; /* the client has half-closed */
	bool too_long; /* the headers exceed GRPC_HEADERS_MAX */
	bool responded; /* the response headers are submitted */
	bool ended; /* ended from the handler's point of view */
	enum grpc_status status;
	char *text; /* status message on the heap, or NULL */
	struct call *next, **link;
};

struct grpc_session {
	struct grpc_session_owner owner;
	nghttp2_session *h2;
	struct call *calls;
	size_t n_calls, n_waiting, partial, unread;
	int64_t progress_ns; /* time of the last output progress */
	bool busy; /* inside a session function, whose caller will flush */
	bool established;
};

static struct call *
call_from_base(struct grpc_call *base)
{
	return (struct call *)base;
}

/* -- Responses ------------------------------------------------------------- */

static nghttp2_nv
header(const char *name, const char *value)
{
	return (nghttp2_nv){ (uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value),
		NGHTTP2_NV_FLAG_NONE };
}

#define RESPONSE_HEADERS header(":status", "200"), header("content-type", "application/grpc")

/* Percent-encodes a status message for the grpc-message header. */
static void
write_text(const char *text, struct buf *out)
{
	for (; *text != '\0'; text++)
		if (*text < ' ' || *text > '~' || *text == '%')
			buf_printf(out, "%%%02X", (unsigned char)*text);
		else
			buf_add_byte(out, *text);
}

/* Submits the status as trailers, or as a Trailers-Only response. */
static void
submit_status(struct call *call)
{
	nghttp2_session *h2 = call->session->h2;
	struct buf text = { 0 };
	const char status[] = { (char)('0' + call->status / 10), (char)('0' + call->status % 10),
		'\0' };
	nghttp2_nv all[4] = { RESPONSE_HEADERS };
	size_t n = 2;

	write_text(call->text != NULL ? call->text : "", &text);
	all[n++] = header("grpc-status", status + (status[0] == '0'));
	if (text.len != 0)
		all[n++] = header("grpc-message", buf_cstr(&text));
	/* These fail only if the stream has already closed. */
	if (call->responded)
		(void)nghttp2_submit_trailer(h2, call->stream, all + 2, n - 2);
	else
		(void)nghttp2_submit_response(h2, call->stream, all, n, NULL);
	call->responded = true;
	buf_fini(&text);
}

/* Supplies up to `size` bytes of the response to nghttp2. */
static ssize_t
read_response(nghttp2_session *h2, int32_t stream, uint8_t *to, size_t size, uint32_t *flags,
    nghttp2_data_source *source, void *data)
{
	struct call *call = source->ptr;
	struct grpc_session *session = data;
	size_t n = MIN(size, call->out.len - call->out_at);

	UNUSED(h2);
	UNUSED(stream);
	if (n == 0 && !call->ended)
		return NGHTTP2_ERR_DEFERRED;
	if (n != 0) {
		memcpy(to, call->out.data + call->out_at, n);
		call->out_at += n;
		session->unread -= n;
		session->progress_ns = clock_mono_ns();
	}
	if (call->out_at == call->out.len) {
		buf_clear(&call->out);
		call->out_at = 0;
		if (call->ended) {
			*flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
			submit_status(call);
		}
	}
	return (ssize_t)n;
}

/* Starts or resumes the response. */
static void
call_resume(struct call *call)
{
	struct grpc_session *session = call->session;
	const nghttp2_nv headers[] = { RESPONSE_HEADERS };
	const nghttp2_data_provider provider = { .source.ptr = call,
		.read_callback = read_response };

	if (call->responded)
		(void)nghttp2_session_resume_data(session->h2, call->stream);
	else
		(void)nghttp2_submit_response(session->h2, call->stream, headers,
		    ARRAY_LEN(headers), &provider);
	call->responded = true;
}

static void
session_wake(struct grpc_session *session)
{
	if (!session->busy)
		session->owner.wake(session->owner.data);
}

static enum err
call_send(struct call *call, struct str message)
{
	struct grpc_session *session = call->session;
	size_t len = message.len;
	const char prefix[PREFIX] = { 0, (char)(len >> 24), (char)(len >> 16), (char)(len >> 8),
		(char)len };

	assert(!call->ended && len <= INT32_MAX);
	if (session->unread + PREFIX + len > LIMIT_UNREAD_BYTES) {
		limit_reached(LIMIT_ID_UNREAD_BYTES);
		return ERR_LIMIT;
	}
	if (session->unread == 0)
		session->progress_ns = clock_mono_ns();
	session->unread += PREFIX + len;
	buf_reserve(&call->out, PREFIX + len);
	buf_add(&call->out, prefix, PREFIX);
	buf_add_str(&call->out, message);
	return OK;
}

/* Ends the call without waking the connection. */
static void
call_end(struct call *call, enum grpc_status status, const char *text)
{
	assert(!call->ended);
	call->ended = true;
	call->status = status;
	if (*text != '\0')
		call->text = mem_memdup0(text, strnlen(text, TEXT_MAX - 1));
	call->session->partial -= call->in.len;
	buf_fini(&call->in);
	call->since_ns = 0;
	if (call->responded || call->out.len != 0)
		call_resume(call);
	else
		submit_status(call);
}

enum err
grpc_send(struct grpc_call *base, struct str message)
{
	struct call *call = call_from_base(base);
	enum err e = call_send(call, message);

	if (e == OK) {
		call_resume(call);
		session_wake(call->session);
	}
	return e;
}

void
grpc_throttle(struct grpc_call *base)
{
	call_from_base(base)->throttled = true;
}

/* Returns flow-control credit for `len` bytes, unless the call is throttled. */
static void
call_consume(struct call *call, size_t len)
{
	call->withheld += len;
	if (call->throttled || call->waiting != NULL || call->withheld == 0)
		return;
	/* This fails if the stream has just closed. */
	(void)nghttp2_session_consume_stream(call->session->h2, call->stream, call->withheld);
	call->withheld = 0;
}

void
grpc_end(struct grpc_call *base, enum grpc_status status, const char *fmt, ...)
{
	struct grpc_session *session = call_from_base(base)->session;
	char text[TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	(void)vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	call_end(call_from_base(base), status, text);
	session_wake(session);
}

void
grpc_respond(struct grpc_call *base, struct str message)
{
	struct call *call = call_from_base(base);
	struct grpc_session *session = call->session;

	if (call_send(call, message) == OK)
		call_end(call, GRPC_OK, "");
	else
		call_end(call, GRPC_RESOURCE_EXHAUSTED,
		    "the client has not read earlier responses");
	session_wake(session);
}

void
grpc_respond_health(struct grpc_call *call, bool healthy)
{
	enum { SERVING = 1, NOT_SERVING = 2 };
	const char response[] = { PROTO_NUMBER(1), healthy ? SERVING : NOT_SERVING };

	grpc_respond(call, str_from(response, sizeof(response)));
}

/* Notifies the handler of the cancellation and ends the call. */
static void
call_cancel(struct call *call, enum grpc_status status, const char *text)
{
	if (call->method != NULL && call->delivered && call->method->on_cancel != NULL)
		call->method->on_cancel(&call->base);
	call_end(call, status, text);
}

/* -- Requests -------------------------------------------------------------- */

static struct str
get_header(const struct call *call, enum header which)
{
	return str_from(buf_str(&call->headers).p + call->header[which].at,
	    call->header[which].len);
}

/* Parses grpc-timeout, such as "200m", into nanoseconds. Returns INT64_MAX if
 * it is absent or invalid. */
static int64_t
read_timeout(struct str text)
{
	static const struct {
		char unit;
		int64_t ns;
	} units[] = { { 'n', 1 }, { 'u', NS_PER_US }, { 'm', NS_PER_MS }, { 'S', NS_PER_S },
		{ 'M', 60 * NS_PER_S }, { 'H', 3600 * NS_PER_S } };
	int64_t n = 0;
	size_t i;

	if (text.len < 2 || text.len > 9)
		return INT64_MAX;
	for (i = 0; i + 1 < text.len; i++) {
		if (text.p[i] < '0' || text.p[i] > '9')
			return INT64_MAX;
		n = n * 10 + (text.p[i] - '0');
	}
	for (i = 0; i < ARRAY_LEN(units); i++)
		if (units[i].unit == text.p[text.len - 1])
			return n > INT64_MAX / 2 / units[i].ns ? INT64_MAX : n * units[i].ns;
	return INT64_MAX;
}

static const struct grpc_method *
find_method(const struct grpc_session *session, struct str path)
{
	const struct grpc_config *config = session->owner.config;

	for (size_t i = 0; i < config->n_methods; i++)
		if (str_eq_c(path, config->methods[i].path))
			return &config->methods[i];
	return NULL;
}

void
grpc_get_principal(const struct grpc_call *base, struct http_principal *ret)
{
	*ret = ((const struct call *)base)->grant.principal;
}

/* Returns true if the connection counts for the call's namespace only because of this call. */
static bool
holds_connection(const struct call *call)
{
	const char *namespace = call->grant.principal.namespace;

	if (namespace[0] == '\0' || call->session->owner.connections == NULL)
		return false;
	for (const struct call *other = call->session->calls; other != NULL; other = other->next)
		if (other != call && other->quota_holder != NULL &&
		    strcmp(other->grant.principal.namespace, namespace) == 0)
			return false;
	return true;
}

/* Returns ERR_LIMIT if the client has too many calls, or its namespace too many connections. */
static enum err
acquire_slot(struct call *call, struct diag *diag)
{
	const struct grpc_session_owner *owner = &call->session->owner;
	struct str namespace = str_from_c(call->grant.principal.namespace);
	size_t n_connections = holds_connection(call);

	if (n_connections != 0 &&
	    namespace_share_check(owner->connections, namespace, n_connections, diag) != OK)
		return ERR_LIMIT;
	call->quota_holder = quota_acquire(owner->calls, &call->grant.principal);
	if (call->quota_holder == NULL)
		return err_set(diag, ERR_LIMIT, "too many concurrent calls");
	if (n_connections != 0)
		namespace_share_add(owner->connections, namespace, n_connections);
	return OK;
}

/* Authorizes the call and acquires a quota slot. Sets `method` or `waiting`, or ends the call. */
static void
authorize_call(struct call *call, const struct grpc_method *method, struct str authorization)
{
	struct grpc_session *session = call->session;
	const struct grpc_session_owner *owner = &session->owner;
	struct http_principal peer;
	struct diag diag = { 0 };
	enum err e;

	owner->get_peer(owner->data, &peer);
	e = http_authorize(owner->listener, &peer, authorization, method->permission, &call->grant,
	    &diag);
	if (e == ERR_BUSY && session->n_waiting < GRPC_WAITING_MAX) {
		call->waiting = method;
		session->n_waiting++;
		return;
	}
	if (e == OK)
		e = acquire_slot(call, &diag);
	if (e != OK) {
		http_grant_fini(&call->grant);
		call_end(call,
		    e == ERR_LIMIT		     ? GRPC_RESOURCE_EXHAUSTED :
			e == ERR_BUSY || e == ERR_IO ? GRPC_UNAVAILABLE :
			e == ERR_REFUSED	     ? GRPC_PERMISSION_DENIED :
						       GRPC_UNAUTHENTICATED,
		    diag.text);
		return;
	}
	call->method = method;
	call->base.namespace = str_from_c(call->grant.principal.namespace);
	if (method->client_streaming)
		call->since_ns = 0; /* A unary call stays on the clock until its message. */
}

/* Validates and routes a call after its headers have arrived. */
static void
call_begin(struct call *call)
{
	struct str encoding = get_header(call, HEADER_ENCODING);
	int64_t timeout_ns = read_timeout(get_header(call, HEADER_TIMEOUT));
	const struct grpc_method *method = find_method(call->session,
	    get_header(call, HEADER_PATH));

	if (get_header(call, HEADER_ORIGIN).len != 0)
		call_end(call, GRPC_PERMISSION_DENIED, "requests from browsers are not allowed");
	else if (call->too_long)
		call_end(call, GRPC_RESOURCE_EXHAUSTED, "request headers are too large");
	else if (!str_eq_c(get_header(call, HEADER_METHOD), "POST") ||
	    !str_starts_with(get_header(call, HEADER_CONTENT_TYPE), STR("application/grpc")))
		call_end(call, GRPC_INTERNAL, "not a gRPC request");
	else if (method == NULL)
		call_end(call, GRPC_UNIMPLEMENTED, "unknown method");
	else if (encoding.len != 0 && !str_eq_c(encoding, "identity") &&
	    !str_eq_c(encoding, "gzip"))
		call_end(call, GRPC_UNIMPLEMENTED,
		    "unsupported message encoding: use gzip or identity");
	if (call->ended)
		return;
	if (timeout_ns != INT64_MAX)
		call->base.deadline_ns = clock_mono_ns() + timeout_ns;
	authorize_call(call, method, get_header(call, HEADER_AUTHORIZATION));
}

/* -- Messages -------------------------------------------------------------- */

/* Extracts the next complete message from `in`. Ends the call if the message is
 * too long. */
static bool
next_message(struct call *call, struct str *in, bool *ret_compressed, struct str *ret)
{
	const unsigned char *p = (const unsigned char *)in->p;
	size_t len;

	if (call->ended || in->len < PREFIX)
		return false;
	len = (size_t)p[1] << 24 | (size_t)p[2] << 16 | (size_t)p[3] << 8 | p[4];
	if (len > GRPC_MESSAGE_MAX) {
		call_cancel(call, GRPC_RESOURCE_EXHAUSTED, "the message is too long");
		return false;
	}
	if (len > in->len - PREFIX)
		return false;
	*ret_compressed = p[0] != 0;
	*ret = str_from(in->p + PREFIX, len);
	*in = str_from(ret->p + len, in->len - PREFIX - len);
	return true;
}

static void
deliver_message(struct call *call, struct str message, bool compressed)
{
	struct buf plain = { 0 };
	struct diag diag = { 0 };
	enum err e = !compressed ? OK : gzip_decompress(message, GRPC_MESSAGE_MAX, &plain, &diag);

	if (e == ERR_LIMIT && call->method->on_oversized != NULL) {
		call->method->on_oversized(&call->base);
	} else if (e != OK) {
		call_cancel(call, GRPC_INVALID_ARGUMENT, diag.text);
	} else {
		call->delivered = true;
		call->method->on_message(&call->base, compressed ? buf_str(&plain) : message);
	}
	buf_fini(&plain);
}

/* Delivers all complete messages. The buffer is detached meanwhile, because the
 * handler may end the call. */
static void
call_deliver(struct call *call)
{
	struct grpc_session *session = call->session;
	struct buf in = call->in;
	struct str rest = buf_str(&in), message;
	bool compressed;

	call->in = (struct buf){ 0 };
	session->partial -= in.len;
	while (next_message(call, &rest, &compressed, &message)) {
		if (!call->method->client_streaming && rest.len != 0)
			call_end(call, GRPC_INTERNAL, "more than one message");
		else
			deliver_message(call, message, compressed);
		call->since_ns = 0;
	}
	if (!call->ended && rest.len != 0) {
		memmove(in.data, rest.p, rest.len);
		in.len = rest.len;
		call->in = in;
		session->partial += in.len;
		if (call->since_ns == 0)
			call->since_ns = clock_mono_ns();
	} else {
		buf_fini(&in);
	}
}

static void
call_receive(struct call *call, const void *bytes, size_t len)
{
	if (call->ended || (call->method == NULL && call->waiting == NULL))
		return;
	buf_add(&call->in, bytes, len);
	call->session->partial += len;
	if (call->waiting != NULL)
		return; /* It gets no further flow-control credit. */
	if (call->method->client_streaming)
		call_deliver(call);
	else if (call->in.len <= PREFIX + GRPC_MESSAGE_MAX)
		return;
	else if (call->method->on_oversized != NULL)
		call->method->on_oversized(&call->base);
	else
		call_end(call, GRPC_RESOURCE_EXHAUSTED, "the message is too long");
}

/* Handles the end of the request stream. */
static void
call_half_close(struct call *call)
{
	call->half_closed = true;
	if (call->ended || call->method == NULL)
		return;
	if (!call->method->client_streaming)
		call_deliver(call);
	if (call->ended)
		return;
	if (call->in.len != 0 || (!call->method->client_streaming && !call->delivered))
		call_cancel(call, GRPC_INTERNAL, "incomplete message");
	else if (call->method->client_streaming && call->method->on_half_close != NULL)
		call->method->on_half_close(&call->base);
	else if (call->method->client_streaming)
		call_cancel(call, GRPC_OK, "");
}

/* -- nghttp2 callbacks ----------------------------------------------------- */

static int
on_begin(nghttp2_session *h2, const nghttp2_frame *frame, void *data)
{
	struct grpc_session *session = data;
	struct call *call;

	if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
		return 0;
	/* Avoid calloc(), which bypasses the allocator's fast path. */
	call = mem_alloc(sizeof(*call));
	*call = (struct call){ .session = session };
	buf_reserve(&call->headers, HEADERS_INITIAL);
	call->stream = frame->hd.stream_id;
	call->base.owner = session->owner.listener->config.owner;
	call->base.deadline_ns = INT64_MAX;
	call->since_ns = clock_mono_ns();
	call->next = session->calls;
	call->link = &session->calls;
	if (call->next != NULL)
		call->next->link = &call->next;
	session->calls = call;
	session->n_calls++;
	MUST(nghttp2_session_set_stream_user_data(h2, call->stream, call) == 0);
	return 0;
}

static int
on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name, size_t name_len,
    const uint8_t *value, size_t len, uint8_t flags, void *data)
{
	struct call *call = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);
	struct str key = str_from((const char *)name, name_len);

	UNUSED(flags);
	UNUSED(data);
	if (call == NULL || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
		return 0;
	for (size_t i = 0; i < HEADER__COUNT; i++) {
		if (!str_eq(key, header_names[i]))
			continue;
		call->too_long |= call->headers.len + len > GRPC_HEADERS_MAX;
		if (call->too_long)
			return 0;
		call->header[i].at = call->headers.len;
		call->header[i].len = len;
		buf_add(&call->headers, value, len);
	}
	return 0;
}

static int
on_frame(nghttp2_session *h2, const nghttp2_frame *frame, void *data)
{
	struct grpc_session *session = data;
	struct call *call = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);

	session->established |= frame->hd.type == NGHTTP2_SETTINGS;
	if (call == NULL || (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA))
		return 0;
	if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
		call_begin(call);
		buf_fini(&call->headers);
	}
	if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0)
		call_half_close(call);
	return 0;
}

static int
on_data(nghttp2_session *h2, uint8_t flags, int32_t stream, const uint8_t *bytes, size_t len,
    void *data)
{
	struct call *call = nghttp2_session_get_stream_user_data(h2, stream);

	UNUSED(flags);
	UNUSED(data);
	MUST(nghttp2_session_consume_connection(h2, len) == 0);
	if (call != NULL) {
		call_receive(call, bytes, len);
		call_consume(call, len);
	}
	return 0;
}

/* Resets the stream if the response ended before the request did. */
static int
on_sent(nghttp2_session *h2, const nghttp2_frame *frame, void *data)
{
	const struct call *call = nghttp2_session_get_stream_user_data(h2, frame->hd.stream_id);

	UNUSED(data);
	if (call != NULL && !call->half_closed && frame->hd.type == NGHTTP2_HEADERS &&
	    (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0)
		(void)nghttp2_submit_rst_stream(h2, NGHTTP2_FLAG_NONE, call->stream,
		    NGHTTP2_NO_ERROR);
	return 0;
}

static void
call_free(struct call *call)
{
	struct grpc_session *session = call->session;

	if (!call->ended && call->delivered && call->method->on_cancel != NULL)
		call->method->on_cancel(&call->base);
	*call->link = call->next;
	if (call->next != NULL)
		call->next->link = call->link;
	if (call->quota_holder != NULL && holds_connection(call))
		namespace_share_release(session->owner.connections,
		    str_from_c(call->grant.principal.namespace), 1);
	quota_release(session->owner.calls, call->quota_holder);
	http_grant_fini(&call->grant);
	session->n_calls--;
	session->n_waiting -= call->waiting != NULL;
	session->partial -= call->in.len;
	session->unread -= call->out.len - call->out_at;
	buf_fini(&call->headers);
	buf_fini(&call->in);
	buf_fini(&call->out);
	mem_free(call->text);
	mem_free(call);
}

static int
on_close(nghttp2_session *h2, int32_t stream, uint32_t code, void *data)
{
	struct call *call = nghttp2_session_get_stream_user_data(h2, stream);

	UNUSED(code);
	UNUSED(data);
	if (call != NULL)
		call_free(call);
	return 0;
}

/* -- Sessions -------------------------------------------------------------- */

static nghttp2_session *
h2_new(struct grpc_session *session)
{
	const nghttp2_settings_entry settings[] = {
		{ NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, GRPC_CALLS_MAX },
		{ NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW },
	};
	nghttp2_session_callbacks *on;
	nghttp2_option *option;
	nghttp2_session *h2;

	MUST(nghttp2_session_callbacks_new(&on) == 0 && nghttp2_option_new(&option) == 0);
	nghttp2_session_callbacks_set_on_begin_headers_callback(on, on_begin);
	nghttp2_session_callbacks_set_on_header_callback(on, on_header);
	nghttp2_session_callbacks_set_on_frame_recv_callback(on, on_frame);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(on, on_data);
	nghttp2_session_callbacks_set_on_frame_send_callback(on, on_sent);
	nghttp2_session_callbacks_set_on_stream_close_callback(on, on_close);
	nghttp2_option_set_no_closed_streams(option, 1);
	nghttp2_option_set_no_auto_window_update(option, 1);
	MUST(nghttp2_session_server_new2(&h2, on, session, option) == 0);
	nghttp2_option_del(option);
	nghttp2_session_callbacks_del(on);
	MUST(nghttp2_submit_settings(h2, NGHTTP2_FLAG_NONE, settings, ARRAY_LEN(settings)) == 0 &&
	    nghttp2_session_set_local_window_size(h2, NGHTTP2_FLAG_NONE, 0, WINDOW) == 0);
	return h2;
}

struct grpc_session *
grpc_session_new(const struct grpc_session_owner *owner)
{
	struct grpc_session *session = mem_zalloc(sizeof(*session));

	session->owner = *owner;
	session->h2 = h2_new(session);
	return session;
}

void
grpc_session_free(struct grpc_session *session)
{
	if (session == NULL)
		return;
	session->busy = true;
	while (session->calls != NULL)
		call_free(session->calls);
	nghttp2_session_del(session->h2);
	mem_free(session);
}

bool
grpc_session_read(struct grpc_session *session, const void *bytes, size_t len)
{
	ssize_t n;

	session->busy = true;
	n = nghttp2_session_mem_recv(session->h2, bytes, len);
	session->busy = false;
	return n >= 0;
}

void
grpc_session_write(struct grpc_session *session, struct buf *out)
{
	size_t before = out->len;
	const uint8_t *bytes;
	ssize_t n;

	session->busy = true;
	while (out->len - before < WRITE_BYTES &&
	    (n = nghttp2_session_mem_send(session->h2, &bytes)) > 0)
		buf_add(out, bytes, (size_t)n);
	session->busy = false;
}

/* Authorizes a waiting call, and catches up with what it has received since. */
static void
call_retry(struct call *call)
{
	const struct grpc_method *method = call->waiting;
	struct http_grant first = call->grant;

	call->waiting = NULL;
	call->session->n_waiting--;
	authorize_call(call, method, buf_str(&first.authorization));
	http_grant_fini(&first);
	if (call->method == NULL)
		return;
	call_consume(call, 0);
	if (method->client_streaming)
		call_deliver(call);
	if (call->half_closed)
		call_half_close(call);
}

void
grpc_session_resume(struct grpc_session *session)
{
	if (session->n_waiting == 0)
		return;
	session->busy = true;
	for (struct call *call = session->calls; call != NULL; call = call->next)
		if (call->waiting != NULL && !call->ended)
			call_retry(call);
	session->busy = false;
	session_wake(session);
}

static bool
call_is_permitted(struct call *call, int64_t now_ns)
{
	const struct grpc_session_owner *owner = &call->session->owner;
	struct http_principal peer;

	if (call->ended || call->method == NULL || !http_grant_is_due(&call->grant, now_ns))
		return true;
	owner->get_peer(owner->data, &peer);
	return http_grant_renew(owner->listener, &peer, &call->grant);
}

/* Returns the reason why the call has timed out, or NULL. */
static const char *
call_timeout_reason(const struct call *call, int64_t now_ns)
{
	if (call->base.deadline_ns <= now_ns)
		return "deadline exceeded";
	if (call->since_ns != 0 && now_ns - call->since_ns > LIMIT_MESSAGE_MS * NS_PER_MS) {
		limit_reached(LIMIT_ID_MESSAGE_MS);
		return "timed out receiving the request";
	}
	return NULL;
}

bool
grpc_session_poll(struct grpc_session *session, int64_t now_ns)
{
	session->busy = true;
	for (struct call *call = session->calls; call != NULL; call = call->next) {
		const char *reason = call->ended ? NULL : call_timeout_reason(call, now_ns);

		if (reason != NULL)
			call_cancel(call, GRPC_DEADLINE_EXCEEDED, reason);
		else if (!call_is_permitted(call, now_ns))
			call_cancel(call, GRPC_PERMISSION_DENIED,
			    "the client's credentials no longer permit this call");
		call->throttled = false;
		call_consume(call, 0);
	}
	session->busy = false;
	return session->unread == 0 || now_ns - session->progress_ns <= LIMIT_WRITE_MS * NS_PER_MS;
}

void
grpc_session_stop(struct grpc_session *session)
{
	session->busy = true;
	for (struct call *call = session->calls; call != NULL; call = call->next)
		if (!call->ended)
			call_cancel(call, GRPC_UNAVAILABLE, "stopping");
	(void)nghttp2_submit_goaway(session->h2, NGHTTP2_FLAG_NONE,
	    nghttp2_session_get_last_proc_stream_id(session->h2), NGHTTP2_NO_ERROR, NULL, 0);
	session->busy = false;
}

bool
grpc_session_is_finished(const struct grpc_session *session)
{
	return !nghttp2_session_want_read(session->h2) && !nghttp2_session_want_write(session->h2);
}

bool
grpc_session_is_established(const struct grpc_session *session)
{
	return session->established;
}

size_t
grpc_session_n_calls(const struct grpc_session *session)
{
	return session->n_calls;
}

bool
grpc_session_is_in_use(const struct grpc_session *session)
{
	for (const struct call *call = session->calls; call != NULL; call = call->next)
		if (call->quota_holder != NULL && call->grant.principal.role != HTTP_ANONYMOUS)
			return true;
	return false;
}

size_t
grpc_session_partial(const struct grpc_session *session)
{
	return session->partial;
}
