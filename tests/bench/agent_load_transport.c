/* Lightweight implementation of net/sp/client.h for agent_load_generator,
 * linked in place of src/net/sp/client.c. A TLS handshake through nng costs 10
 * ms of CPU time, which would distort the measurement with a thousand agents on
 * one machine.
 *
 * It supports only numeric addresses and the operations that agents use. */
#include "net/sp/client.h"

#include <assert.h>

#include "net/sp/server.h"
#include "net/io/framed_stream.h"
#include "net/sp/subscriber.h"
#include "net/io/worker_pool.h"

enum {
	REDIAL_MS = 500, /* minimum; jitter adds up to the same again */
	HANDSHAKE_TIMEOUT_MS = 30000,
	REQUEST_ID_SIZE = 4, /* request ID that precedes each request and reply */
	SEND_MAX = 4 << 20, /* limit of queued bytes */
};

struct pending_request {
	struct buf bytes; /* including the request ID */
	bus_answer_fn *on_answer; /* NULL if the slot is free */
	void *arg;
};

struct bus {
	struct subscriber *subscriber; /* a SUB socket uses only this field */
	uv_loop_t *loop;
	struct net_framing framing;
	struct pki *pki;
	struct net_address address;
	struct net_timer *timer;
	struct net_stream *stream; /* NULL if disconnected */
	struct pending_request requests[BUS_REQUESTS_MAX];
	uint32_t last_id; /* last request ID */
};

static void
redial(struct bus *bus)
{
	net_timer_start(bus->timer, REDIAL_MS + rng_os_u64() % REDIAL_MS, 0);
}

static void
on_open(struct net_stream *stream, void *data)
{
	struct bus *bus = data;

	for (size_t i = 0; stream == bus->stream && i < BUS_REQUESTS_MAX; i++)
		if (bus->requests[i].on_answer != NULL)
			IGNORE_RESULT(bus_send(bus,
				    buf_str(&bus->requests[i].bytes)));
}

static void
on_frame(struct net_stream *stream, const unsigned char *bytes, size_t len,
    void *data)
{
	struct bus *bus = data;

	for (size_t i = 0; stream == bus->stream && i < BUS_REQUESTS_MAX; i++) {
		struct pending_request *request = &bus->requests[i],
				       copy = *request;

		if (copy.on_answer == NULL || len < REQUEST_ID_SIZE ||
		    memcmp(bytes, copy.bytes.data, REQUEST_ID_SIZE) != 0)
			continue;
		request->on_answer = NULL; /* The callback may reuse the slot. */
		copy.on_answer(copy.arg,
		    str_from((const char *)bytes + REQUEST_ID_SIZE,
			len - REQUEST_ID_SIZE));
		return;
	}
}

static void
on_close(struct net_stream *stream, enum err reason, const struct diag *diag,
    void *data)
{
	struct bus *bus = data;

	UNUSED(reason);
	UNUSED(diag);
	if (stream != bus->stream)
		return;
	bus->stream = NULL;
	redial(bus);
}

static void
dial(void *data)
{
	static const struct net_stream_ops ops = { .on_open = on_open,
		.on_frame = on_frame,
		.on_close = on_close };
	struct bus *bus = data;
	const struct net_stream_config config = { .framing = &bus->framing,
		.pki = bus->pki,
		.frame_max = BUS_MESSAGE_MAX + REQUEST_ID_SIZE,
		.send_max = SEND_MAX,
		.connect_timeout_ms = HANDSHAKE_TIMEOUT_MS };

	if (net_connect(bus->loop, &bus->address, &config, &ops, bus,
		&bus->stream, NULL) != OK)
		redial(bus);
}

enum err
bus_open(uv_loop_t *loop, enum bus_kind kind, bus_message_fn *on_message,
    void *owner, struct bus **ret, struct diag *diag)
{
	struct bus *bus = mem_zalloc(sizeof(*bus));

	UNUSED(diag);
	*ret = bus;
	if (kind == BUS_SUB) {
		bus->subscriber = subscriber_new(loop, on_message, owner);
		return OK;
	}
	bus->loop = loop;
	bus->timer = net_timer_new(loop, dial, bus);
	bus->framing = *server_hears(false);
	bus->framing.greeting = str_from(
	    kind == BUS_REQ ? "\0SP\0\0\x30\0\0" : "\0SP\0\0\x50\0\0", 8);
	bus->framing.expected = str_from(
	    kind == BUS_REQ ? "\0SP\0\0\x31\0\0" : "\0SP\0\0\x51\0\0", 8);
	return OK;
}

/* Does nothing, because the process exits without stopping its agents. */
void
bus_close(struct bus *bus)
{
	UNUSED(bus);
}

void
bus_secure(struct bus *bus, struct pki *pki)
{
	bus->pki = pki;
}

enum err
bus_dial(struct bus *bus, const char *url, struct diag *diag)
{
	struct net_stream *stream = bus->stream;

	if (bus->subscriber != NULL)
		return subscriber_dial(bus->subscriber, url, bus->pki, diag);
	bus->stream = NULL;
	if (stream != NULL)
		net_stream_close(stream);
	net_timer_start(bus->timer, 0, 0);
	return net_address_parse(url + strlen("tcp://"), &bus->address, diag);
}

enum err
bus_send(struct bus *bus, struct str bytes)
{
	return bus->stream == NULL ? ERR_BUSY :
				     net_stream_sendv(bus->stream, &bytes, 1);
}

const struct pki_identity *
bus_speaker(const struct bus *bus)
{
	return subscriber_speaker(bus->subscriber);
}

enum err
bus_ask(struct bus *bus, struct str bytes, bus_answer_fn *on_answer, void *arg)
{
	struct pending_request *request = bus->requests;

	while (request->on_answer != NULL)
		if (++request == bus->requests + BUS_REQUESTS_MAX)
			return ERR_BUSY;
	buf_clear(&request->bytes);
	/* The high bit marks the last ID in the header. */
	buf_add_u32(&request->bytes, ++bus->last_id | UINT32_C(1) << 31);
	buf_add_str(&request->bytes, bytes);
	request->on_answer = on_answer;
	request->arg = arg;
	IGNORE_RESULT(bus_send(bus, buf_str(&request->bytes)));
	return OK;
}

bool
bus_url_is_good(const char *url)
{
	return str_starts_with(str_from_c(url), STR("tcp://"));
}

bool
bus_url_is_local(const char *url)
{
	return bus_url_is_good(url);
}
