/* A fake HTTP client whose requests the test completes. Include it in one file
 * per test program. */
#pragma once

#include "fixture.h"

enum { CALLS_MAX = 256 };

struct http_call {
	char *url;
	const char *headers; /* each ends with a newline */
	struct http_call_options ask;
	bool open; /* neither completed nor canceled */
};

static struct {
	struct http_call items[CALLS_MAX];
	size_t n;
	bool busy; /* reject new requests */
} calls;

/* The Kubernetes client refers to these two, which would otherwise link the real client too. */
struct http_client *
http_client_new(uv_loop_t *loop)
{
	UNUSED(loop);
	return NULL;
}

void
http_client_free(struct http_client *client)
{
	assert_null(client);
}

enum err
http_call(struct http_client *client, const struct http_call_options *ask, struct http_call **ret,
    struct diag *diag)
{
	struct http_call *call = &calls.items[calls.n];

	UNUSED(client);
	if (calls.busy)
		return err_set(diag, ERR_BUSY, "too many calls");
	assert_true(calls.n++ < CALLS_MAX);
	*call = (struct http_call){
		.url = arena_strdup(m.f->arena, ask->url), .ask = *ask, .open = true, .headers = ""
	};
	for (size_t i = 0; ask->access != NULL && i < ask->access->n_headers; i++)
		call->headers = arena_printf(m.f->arena, "%s%s\n", call->headers,
		    ask->access->headers[i]);
	for (size_t i = 0; ask->headers != NULL && ask->headers[i] != NULL; i++)
		call->headers = arena_printf(m.f->arena, "%s%s\n", call->headers, ask->headers[i]);
	if (ret != NULL)
		*ret = call;
	return OK;
}

void
http_call_cancel(struct http_call *call)
{
	assert_true(call->open);
	call->open = false;
}

/* Returns the oldest pending request whose URL contains `part`, or NULL. */
static inline struct http_call *
call_to(const char *part)
{
	for (size_t i = 0; i < calls.n; i++)
		if (calls.items[i].open && strstr(calls.items[i].url, part) != NULL)
			return &calls.items[i];
	return NULL;
}

static inline size_t
calls_open(void)
{
	size_t n = 0;

	for (size_t i = 0; i < calls.n; i++)
		n += calls.items[i].open;
	return n;
}

/* Completes the pending request whose URL contains `part`. */
static inline void
respond_with_etag(const char *part, unsigned status, struct str body, const char *etag)
{
	struct http_call *call = call_to(part);

	if (call == NULL)
		fail_msg("no pending request for %s", part);
	call->open = false;
	call->ask.fn(call->ask.owner,
	    &(struct http_reply){
		.status = status, .text = "", .body = body, .etag = str_from_c(etag) });
}

static inline void
respond_to(const char *part, unsigned status, const char *body)
{
	respond_with_etag(part, status, str_from_c(body), "");
}

/* Fails the pending request whose URL contains `part`. */
static inline void
fail_call(const char *part, enum err e, const char *text)
{
	struct http_call *call = call_to(part);

	if (call == NULL)
		fail_msg("no pending request for %s", part);
	call->open = false;
	call->ask.fn(call->ask.owner, &(struct http_reply){ .e = e, .text = text });
}
