/* net/sp/client.h for bench_agents, instead of src/net/sp/client.c: a crowd in one process measures the
 * controllers, so its own part has to cost little. nng takes 10 ms of processor time to
 * greet by TLS, which is nothing on a thousand machines and too much on one.
 *
 * It dials addresses only, and knows no more than agents need. */
#include "net/sp/client.h"

#include <assert.h>

#include "net/sp/server.h"
#include "net/io/framed_stream.h"
#include "net/sp/subscriber.h"
#include "net/io/worker_pool.h"

enum {
	REDIAL_MS = 500, /* and up to twice as long */
	GREET_MS = 30000,
	NUMBER_SIZE = 4, /* before each question and its answer */
	SEND_MAX = 4 << 20, /* bytes that wait */
};

struct question {
	struct buf bytes; /* with its number */
	bus_answer_fn *on_answer; /* NULL = there is none */
	void *arg;
};

struct bus {
	struct subscriber *subscriber; /* of a SUB; of others all else */
	uv_loop_t *loop;
	struct net_framing framing;
	struct pki *pki;
	struct net_address address;
	struct net_timer *timer;
	struct net_stream *stream; /* NULL = none */
	struct question questions[BUS_REQUESTS_MAX];
	uint32_t number; /* of the last one */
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
		if (bus->questions[i].on_answer != NULL)
			IGNORE_RESULT(bus_send(bus,
				    buf_str(&bus->questions[i].bytes)));
}

static void
on_frame(struct net_stream *stream, const unsigned char *bytes, size_t len,
    void *data)
{
	struct bus *bus = data;

	for (size_t i = 0; stream == bus->stream && i < BUS_REQUESTS_MAX; i++) {
		struct question *question = &bus->questions[i], was = *question;

		if (was.on_answer == NULL || len < NUMBER_SIZE ||
		    memcmp(bytes, was.bytes.data, NUMBER_SIZE) != 0)
			continue;
		question->on_answer = NULL; /* who is answered may ask again */
		was.on_answer(was.arg,
		    str_from((const char *)bytes + NUMBER_SIZE,
			len - NUMBER_SIZE));
		return;
	}
}

static void
on_close(struct net_stream *stream, enum err why, const struct diag *diag,
    void *data)
{
	struct bus *bus = data;

	UNUSED(why);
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
		.frame_max = BUS_MESSAGE_MAX + NUMBER_SIZE,
		.send_max = SEND_MAX,
		.connect_timeout_ms = GREET_MS };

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

/* The process ends with its agents. */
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
	struct question *question = bus->questions;

	while (question->on_answer != NULL)
		if (++question == bus->questions + BUS_REQUESTS_MAX)
			return ERR_BUSY;
	buf_clear(&question->bytes);
	/* The first bit says that no other number follows. */
	buf_add_u32(&question->bytes, ++bus->number | UINT32_C(1) << 31);
	buf_add_str(&question->bytes, bytes);
	question->on_answer = on_answer;
	question->arg = arg;
	IGNORE_RESULT(bus_send(bus, buf_str(&question->bytes)));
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
