/* In-memory gRPC test client, built on nghttp2, that records responses. */
#pragma once

#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>

#include "net/grpc/grpc.h"
#include "unit/harness.h"

enum { CLIENT_CALLS_MAX = 64 };

struct client_call {
	int32_t stream;
	struct buf request; /* request bytes still to send */
	bool keep_open; /* the request stream stays open */
	struct buf response; /* response body */
	int status; /* -1 until received */
	struct buf text;
	bool closed;
	uint32_t code; /* HTTP/2 error code of the close */
};

struct client {
	nghttp2_session *h2;
	struct client_call calls[CLIENT_CALLS_MAX];
	size_t n_calls;
	bool got_goaway; /* GOAWAY was received */
	bool stalled; /* simulates a client that does not read */
};

static inline struct client_call *
client_find(struct client *client, int32_t stream)
{
	for (size_t i = 0; i < client->n_calls; i++)
		if (client->calls[i].stream == stream)
			return &client->calls[i];
	return NULL;
}

static inline int
client_on_header(nghttp2_session *h2, const nghttp2_frame *frame, const uint8_t *name,
    size_t name_len, const uint8_t *value, size_t len, uint8_t flags, void *data)
{
	struct client_call *call = client_find(data, frame->hd.stream_id);
	struct str key = str_from((const char *)name, name_len);

	UNUSED(h2);
	UNUSED(flags);
	if (str_eq_c(key, "grpc-status"))
		call->status = atoi((const char *)value);
	if (str_eq_c(key, "grpc-message"))
		buf_add(&call->text, value, len);
	return 0;
}

static inline int
client_on_data(nghttp2_session *h2, uint8_t flags, int32_t stream, const uint8_t *bytes, size_t len,
    void *data)
{
	UNUSED(h2);
	UNUSED(flags);
	buf_add(&client_find(data, stream)->response, bytes, len);
	return 0;
}

static inline int
client_on_frame(nghttp2_session *h2, const nghttp2_frame *frame, void *data)
{
	struct client *client = data;

	UNUSED(h2);
	client->got_goaway |= frame->hd.type == NGHTTP2_GOAWAY;
	return 0;
}

static inline int
client_on_close(nghttp2_session *h2, int32_t stream, uint32_t code, void *data)
{
	struct client_call *call = client_find(data, stream);

	UNUSED(h2);
	call->closed = true;
	call->code = code;
	return 0;
}

static inline void
client_init(struct client *client)
{
	nghttp2_session_callbacks *on;
	nghttp2_option *option;

	*client = (struct client){ 0 };
	assert_int_equal(nghttp2_session_callbacks_new(&on), 0);
	assert_int_equal(nghttp2_option_new(&option), 0);
	nghttp2_session_callbacks_set_on_header_callback(on, client_on_header);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(on, client_on_data);
	nghttp2_session_callbacks_set_on_frame_recv_callback(on, client_on_frame);
	nghttp2_session_callbacks_set_on_stream_close_callback(on, client_on_close);
	assert_int_equal(nghttp2_session_client_new2(&client->h2, on, client, option), 0);
	nghttp2_option_del(option);
	nghttp2_session_callbacks_del(on);
	assert_int_equal(nghttp2_submit_settings(client->h2, NGHTTP2_FLAG_NONE, NULL, 0), 0);
}

static inline void
client_fini(struct client *client)
{
	nghttp2_session_del(client->h2);
	for (size_t i = 0; i < client->n_calls; i++) {
		buf_fini(&client->calls[i].request);
		buf_fini(&client->calls[i].response);
		buf_fini(&client->calls[i].text);
	}
}

static inline ssize_t
client_read_request(nghttp2_session *h2, int32_t stream, uint8_t *to, size_t size, uint32_t *flags,
    nghttp2_data_source *source, void *data)
{
	struct client_call *call = source->ptr;
	size_t n = MIN(size, call->request.len);

	UNUSED(h2);
	UNUSED(stream);
	UNUSED(data);
	if (n == 0 && call->keep_open)
		return NGHTTP2_ERR_DEFERRED;
	if (n != 0) {
		memcpy(to, call->request.data, n);
		memmove(call->request.data, call->request.data + n, call->request.len - n);
		call->request.len -= n;
	}
	if (call->request.len == 0 && !call->keep_open)
		*flags |= NGHTTP2_DATA_FLAG_EOF;
	return (ssize_t)n;
}

static inline void
client_frame(struct buf *out, struct str message)
{
	const char prefix[] = { 0, (char)(message.len >> 24), (char)(message.len >> 16),
		(char)(message.len >> 8), (char)message.len };

	buf_add(out, prefix, sizeof(prefix));
	buf_add_str(out, message);
}

/* Sends another message on an open call. */
static inline void
client_send(struct client *client, struct client_call *call, struct str message)
{
	client_frame(&call->request, message);
	(void)nghttp2_session_resume_data(client->h2, call->stream);
}

static inline void
client_end(struct client *client, struct client_call *call)
{
	call->keep_open = false;
	(void)nghttp2_session_resume_data(client->h2, call->stream);
}

/* A request header that adds to or replaces the defaults. */
struct client_header {
	const char *name, *value;
};

/* Starts a call that sends `bytes` without message framing. */
static inline struct client_call *
client_call_raw(struct client *client, const char *path, struct str bytes, bool keep_open,
    const struct client_header *more)
{
	struct client_header all[16] = { { ":method", "POST" }, { ":scheme", "http" },
		{ ":path", path }, { ":authority", "localhost" },
		{ "content-type", "application/grpc" }, { "te", "trailers" } };
	struct client_call *call = &client->calls[client->n_calls++];
	const nghttp2_data_provider provider = { .source.ptr = call,
		.read_callback = client_read_request };
	nghttp2_nv headers[16];
	size_t n = 6, i;

	for (; more != NULL && more->name != NULL; more++) {
		for (i = 0; i < n && strcmp(all[i].name, more->name) != 0; i++)
			;
		all[i] = *more;
		n = MAX(n, i + 1);
	}
	for (i = 0; i < n; i++)
		headers[i] = (nghttp2_nv){ (uint8_t *)all[i].name, (uint8_t *)all[i].value,
			strlen(all[i].name), strlen(all[i].value), NGHTTP2_NV_FLAG_NONE };
	*call = (struct client_call){ .status = -1, .keep_open = keep_open };
	buf_add_str(&call->request, bytes);
	call->stream = nghttp2_submit_request(client->h2, NULL, headers, n, &provider, NULL);
	assert_true(call->stream > 0);
	return call;
}

static inline struct client_call *
client_unary_call(struct client *client, const char *path, struct str message,
    const struct client_header *more)
{
	struct buf bytes = { 0 };
	struct client_call *call;

	client_frame(&bytes, message);
	call = client_call_raw(client, path, buf_str(&bytes), false, more);
	buf_fini(&bytes);
	return call;
}

/* Appends all pending output to `out`. */
static inline void
client_write(struct client *client, struct buf *out)
{
	const uint8_t *bytes;
	ssize_t n;

	while ((n = nghttp2_session_mem_send(client->h2, &bytes)) > 0)
		buf_add(out, bytes, (size_t)n);
}

static inline void
client_read(struct client *client, struct str bytes)
{
	assert_int_equal(nghttp2_session_mem_recv(client->h2, (const uint8_t *)bytes.p, bytes.len),
	    bytes.len);
}

/* Checks the status, a substring of its text, and the response message (NULL
 * for none). */
static inline void
client_expect(const struct client_call *call, enum grpc_status status, const char *text,
    const char *message)
{
	struct buf wanted = { 0 };
	struct buf actual = { 0 };

	if (message != NULL)
		client_frame(&wanted, str_from_c(message));
	buf_add_str(&actual, buf_str(&call->text));
	if (strstr(buf_cstr(&actual), text) == NULL)
		fail_msg("'%s' does not contain '%s'", buf_cstr(&actual), text);
	assert_int_equal(call->status, status);
	assert_int_equal(call->response.len, wanted.len);
	if (wanted.len != 0)
		assert_memory_equal(call->response.data, wanted.data, wanted.len);
	buf_fini(&wanted);
	buf_fini(&actual);
}
