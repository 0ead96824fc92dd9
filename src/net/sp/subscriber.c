/* SP subscriber (SUB) with automatic reconnection to one controller.
 *
 * nng's own SUB wakes three threads per message and does not expose the
 * peer's certificate, which would force each agent to verify the signature
 * of every publication.
 *
 * Reconnects use exponential backoff with jitter, because all agents dial a
 * restarted controller at once. The host name is resolved on libuv's thread
 * pool for each connection, and its addresses are tried in turn. */
#include "net/sp/subscriber.h"

#include <assert.h>
#include <stdio.h>

#include "net/sp/server.h"
#include "net/io/framed_stream.h"
#include "net/io/worker_pool.h"

enum {
	REDIAL_MIN_MS = 100,
	REDIAL_MAX_MS = 2000,
	GREET_MS = 30000, /* where many come at once, each waits for its turn */
	URL_MAX = 512,
};

struct subscriber {
	uv_loop_t *loop;
	bus_message_fn *on_message;
	void *owner;
	struct pki *pki;
	bool is_ipc;
	char place[URL_MAX]; /* HOST:PORT or the path */
	struct net_timer *timer;
	unsigned wait_ms, n_dialled;
	struct net_stream *stream; /* NULL = none */
	struct search *search; /* the same */
	unsigned n_left; /* streams and searches that have not ended */
	bool closing;
};

struct search {
	uv_getaddrinfo_t req;
	struct subscriber *subscriber;
};

static void
release(struct subscriber *s)
{
	if (s->closing && s->n_left == 0)
		mem_free(s);
}

static void
dial_later(struct subscriber *s)
{
	if (s->closing)
		return;
	net_timer_start(s->timer, s->wait_ms / 2 + rng_os_u64() % s->wait_ms,
	    0);
	s->wait_ms = MIN(2 * s->wait_ms, (unsigned)REDIAL_MAX_MS);
}

static void
on_frame(struct net_stream *stream, const unsigned char *bytes, size_t len,
    void *data)
{
	struct subscriber *s = data;

	if (stream != s->stream)
		return;
	s->wait_ms = REDIAL_MIN_MS;
	s->on_message(s->owner, str_from((const char *)bytes, len), 0);
}

static void
on_close(struct net_stream *stream, enum err why, const struct diag *diag,
    void *data)
{
	struct subscriber *s = data;

	if (why != OK && why != ERR_CLOSED)
		log_debug("a controller's publications: %s", diag->text);
	s->n_left--;
	if (stream == s->stream) {
		s->stream = NULL;
		dial_later(s);
	}
	release(s);
}

static void
connect_to(struct subscriber *s, const struct net_address *address)
{
	static const struct net_stream_ops ops = { .on_frame = on_frame,
		.on_close = on_close };
	const struct net_stream_config config = {
		.framing = server_hears(s->is_ipc),
		.pki = s->pki,
		.frame_max = BUS_MESSAGE_MAX,
		.send_max = NET_READ_SIZE,
		.connect_timeout_ms = GREET_MS,
	};
	struct diag diag = { 0 };

	if (net_connect(s->loop, address, &config, &ops, s, &s->stream,
		&diag) == OK) {
		s->n_left++;
		return;
	}
	log_debug("%s: %s", s->place, diag.text);
	dial_later(s);
}

static void
on_found(uv_getaddrinfo_t *req, int status, struct addrinfo *found)
{
	struct search *search = CONTAINER_OF(req, struct search, req);
	struct subscriber *s = search->subscriber;
	struct net_address address = { .len = 0 };
	const struct addrinfo *at;
	unsigned n = 0;

	s->n_left--;
	if (search == s->search) {
		s->search = NULL;
		for (at = found; at != NULL; at = at->ai_next)
			n++;
		at = found;
		for (n = n == 0 ? 0 : s->n_dialled++ % n; n > 0; n--)
			at = at->ai_next;
		if (at != NULL && at->ai_addrlen <= sizeof(address.sockaddr)) {
			memcpy(&address.sockaddr, at->ai_addr, at->ai_addrlen);
			address.len = at->ai_addrlen;
			net_address_format(at->ai_addr, address.text);
			connect_to(s, &address);
		} else {
			log_debug("%s: %s", s->place, uv_strerror(status));
			dial_later(s);
		}
	}
	uv_freeaddrinfo(found);
	mem_free(search);
	release(s);
}

static void
find_host(struct subscriber *s)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
	struct search *search = mem_zalloc(sizeof(*search));
	const char *colon = strrchr(s->place, ':');
	char host[URL_MAX];

	IGNORE_RESULT(snprintf(host, sizeof(host), "%.*s", (int)(colon - s->place),
	    s->place));
	search->subscriber = s;
	if (uv_getaddrinfo(s->loop, &search->req, on_found, host, colon + 1,
		&hints) != 0) {
		mem_free(search);
		dial_later(s);
		return;
	}
	s->search = search;
	s->n_left++;
}

static void
dial(void *data)
{
	struct subscriber *s = data;
	struct net_address address;

	assert(s->stream == NULL && s->search == NULL);
	if (net_address_parse(s->place, &address, NULL) == OK)
		connect_to(s, &address);
	else
		find_host(s);
}

/* What is on its way ends by itself, and is not waited for. */
static void
hang_up(struct subscriber *s)
{
	struct net_stream *stream = s->stream;

	s->stream = NULL;
	s->search = NULL;
	if (stream != NULL)
		net_stream_close(stream);
}

struct subscriber *
subscriber_new(uv_loop_t *loop, bus_message_fn *on_message, void *owner)
{
	struct subscriber *s = mem_zalloc(sizeof(*s));

	s->loop = loop;
	s->on_message = on_message;
	s->owner = owner;
	s->timer = net_timer_new(loop, dial, s);
	return s;
}

void
subscriber_free(struct subscriber *s)
{
	s->closing = true;
	net_timer_free(s->timer);
	hang_up(s);
	release(s);
}

enum err
subscriber_dial(struct subscriber *s, const char *url, struct pki *pki,
    struct diag *diag)
{
	const char *at = strstr(url, "://");

	if (!bus_url_is_good(url) || at == NULL)
		return err_set(diag, ERR_INVAL,
		    "%s: tcp://HOST:PORT or ipc://PATH is due", url);
	s->is_ipc = str_starts_with(str_from_c(url), STR("ipc://"));
	s->pki = s->is_ipc ? NULL : pki;
	IGNORE_RESULT(snprintf(s->place, sizeof(s->place), "%s", at + 3));
	s->wait_ms = REDIAL_MIN_MS;
	hang_up(s);
	net_timer_start(s->timer, 0, 0);
	return OK;
}

/* A certificate may end, or its authority, while the connection lasts. */
const struct pki_identity *
subscriber_speaker(const struct subscriber *s)
{
	if (s->stream == NULL || !net_stream_is_open(s->stream) ||
	    net_stream_recheck(s->stream, NULL) != OK)
		return NULL;
	return net_stream_identity(s->stream);
}
