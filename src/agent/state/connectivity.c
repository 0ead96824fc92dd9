/* Contact with controllers: how long ago one was there that hears the leader, and
 * whose this agent's id is, as the leader said last. What others may do depends
 * on it; feed.c, which listens, tells it here.
 *
 * An agent that reaches no controller says so: whom it tried, and why it came to
 * nothing.
 *
 * nng dials again and again and tells nobody. So once controllers are silent,
 * one after the other is connected to by hand, only to learn what is wrong:
 * that is what the log and /health tell, soon, then at long intervals, and when
 * somebody is back. */
#include <stdio.h>

#include "agent/state/connectivity.h"
#include "api/wire/wire.h"

enum {
	CONTACT_PROBE_S = 4, /* of silence, before it is looked into */
	CONTACT_TELL_S = 12, /* and before it is told */
	CONTACT_AGAIN_S = 600, /* told again */
	CONTACT_CONNECT_MS = 3000,
	CONTACT_WHY_MAX = 96,
	CONTACT_FRAME_MAX = 64, /* nothing is read */
	CONTACT_LOST = 2, /* times the configured silence: nobody is there */
};

struct connectivity {
	const struct agent_runtime *runtime;
	int64_t heard_ns, told_ns; /* monotonic; told: 0 = not told */
	int64_t fresh_ns; /* monotonic: a leader was surely there */
	int64_t leader_ms; /* as the controller said last; -1 = never */
	int64_t sole_ns; /* clock_boot_ns: until then the id is surely ours */
	bool met; /* a controller spoke to this process */
	bool taken; /* another process has the id, as the leader said last */
	char why[AGENT_CONTROLLERS_MAX][CONTACT_WHY_MAX];
	/* It took a connection, and was silent. */
	bool there[AGENT_CONTROLLERS_MAX];
	size_t next; /* controller to be looked at */
	struct probe *probe;
};

/* A connection that is closed as soon as it is open; it may outlive `contact`,
 * which is NULL then. */
struct probe {
	struct connectivity *connectivity;
	struct net_stream *stream;
	size_t controller;
	bool opened;
};

static void
contact_learn(struct connectivity *connectivity, size_t controller, const char *why)
{
	IGNORE_RESULT(snprintf(connectivity->why[controller], CONTACT_WHY_MAX,
	    "%.*s", CONTACT_WHY_MAX - 1, why));
}

/* nng does not tell how TLS ended: these are the mistakes made most. */
static const char *
contact_silent(const struct connectivity *connectivity)
{
	return connectivity->runtime->pki == NULL ?
	    "it is there, and says nothing: does it ask for certificates "
	    "(--pki-dir)?" :
	    "it is there, and says nothing: has it a certificate of our "
	    "authority?";
}

static void
probe_opened(struct net_stream *stream, void *data)
{
	struct probe *probe = data;

	probe->opened = true;
	net_stream_close(stream);
}

static void
probe_frame(struct net_stream *stream, const unsigned char *bytes, size_t len,
    void *data)
{
	UNUSED(stream);
	UNUSED(bytes);
	UNUSED(len);
	UNUSED(data);
}

static void
probe_closed(struct net_stream *stream, enum err why, const struct diag *diag,
    void *data)
{
	struct probe *probe = data;
	struct connectivity *connectivity = probe->connectivity;

	UNUSED(stream);
	if (connectivity != NULL) {
		connectivity->there[probe->controller] = probe->opened;
		contact_learn(connectivity, probe->controller, probe->opened ?
		    contact_silent(connectivity) : why == ERR_TIMEOUT ?
		    "no answer" : diag->text);
		connectivity->probe = NULL;
	}
	mem_free(probe);
}

/* "tcp://HOST:PORT" or "ipc://PATH", as the network part reads them. */
static const char *
plain_address(const char *url)
{
	const char *at = strstr(url, "://");

	return at == NULL ? url : at + 3;
}

static void
contact_probe(struct connectivity *connectivity)
{
	static const struct net_stream_ops ops = { .on_open = probe_opened,
		.on_frame = probe_frame, .on_close = probe_closed };
	static const struct net_stream_config config = {
		.frame_max = CONTACT_FRAME_MAX, .send_max = CONTACT_FRAME_MAX,
		.connect_timeout_ms = CONTACT_CONNECT_MS };
	size_t controller = connectivity->next;
	struct net_address address;
	struct diag diag = { 0 };

	if (connectivity->probe != NULL)
		return;
	connectivity->next = (controller + 1) % connectivity->runtime->n_urls;
	/* Names are found by those who stay connected. */
	if (net_address_parse(plain_address(connectivity->runtime
						->urls[controller]
						.feed),
		&address, &diag) != OK) {
		contact_learn(connectivity, controller, "no answer");
		return;
	}
	connectivity->probe = mem_zalloc(sizeof(*connectivity->probe));
	connectivity->probe->connectivity = connectivity;
	connectivity->probe->controller = controller;
	if (net_connect(connectivity->runtime->loop, &address, &config, &ops,
		connectivity->probe, &connectivity->probe->stream,
		&diag) != OK) {
		contact_learn(connectivity, controller, diag.text);
		mem_free(connectivity->probe);
		connectivity->probe = NULL;
	}
}

static void
contact_tell(struct connectivity *connectivity, int64_t silent_s)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < connectivity->runtime->n_urls; i++)
		buf_printf(&text, "%s%s (%s)", i == 0 ? "" : ", ",
		    connectivity->runtime->urls[i].feed,
		    connectivity->why[i][0] == '\0' ? "not tried yet" :
						      connectivity->why[i]);
	log_error("no controller speaks to this agent since %lld s, and what it "
	    "knows grows old: tried %s", (long long)silent_s, buf_cstr(&text));
	buf_fini(&text);
}

/* -- is a leader there? --------------------------------------------------- */

static int64_t
fresh_ms(const struct connectivity *connectivity)
{
	return (clock_mono_ns() - connectivity->fresh_ns) / NS_PER_MS;
}

bool
connectivity_has_leader(const struct connectivity *connectivity)
{
	return connectivity->leader_ms >= 0 &&
	    fresh_ms(connectivity) <
	    (int64_t)connectivity->runtime->config->silence_ms;
}

/* Before it listens nobody is missed yet: what is on disk holds. */
bool
connectivity_is_disconnected(const struct connectivity *connectivity)
{
	return fresh_ms(connectivity) >
	    CONTACT_LOST * (int64_t)connectivity->runtime->config->silence_ms;
}

int64_t
connectivity_leader_ms(const struct connectivity *connectivity)
{
	return connectivity->leader_ms;
}

void
connectivity_on_dial(struct connectivity *connectivity)
{
	connectivity->leader_ms = -1;
}

bool
connectivity_is_reachable(const struct connectivity *connectivity,
    size_t controller)
{
	return connectivity->there[controller];
}

/* -- whose is the id? ----------------------------------------------------- */

void
connectivity_on_message(struct connectivity *connectivity)
{
	connectivity->met = true;
}

void
connectivity_on_id_lease(struct connectivity *connectivity, bool taken,
    int64_t asked_ns)
{
	connectivity->taken = taken;
	connectivity->sole_ns = taken ? 0 : asked_ns +
	    WIRE_LEASE_GIVE_UP_MS * NS_PER_MS;
}

bool
connectivity_id_is_taken(const struct connectivity *connectivity)
{
	return connectivity->taken;
}

int64_t
connectivity_id_lease_until(const struct connectivity *connectivity)
{
	return clock_boot_ns() >= connectivity->sole_ns ? 0 :
	    connectivity->sole_ns;
}

bool
connectivity_owns_id(const struct connectivity *connectivity)
{
	return clock_boot_ns() < connectivity->sole_ns ||
	    (!connectivity->taken &&
		(!connectivity->met ||
		    connectivity_is_disconnected(connectivity)));
}

/* -- silence -------------------------------------------------------------- */

void
connectivity_on_heartbeat(struct connectivity *connectivity, int64_t leader_ms)
{
	int64_t now_ns = clock_mono_ns();

	if (connectivity->told_ns != 0)
		log_info("a controller speaks to this agent again, after "
		    "%lld s", (long long)((now_ns - connectivity->heard_ns) /
		    NS_PER_S));
	connectivity->told_ns = 0;
	connectivity->heard_ns = now_ns;
	connectivity->leader_ms = leader_ms;
	if (leader_ms >= 0)
		connectivity->fresh_ns = MAX(connectivity->fresh_ns,
		    now_ns - MIN(leader_ms, INT32_MAX) * NS_PER_MS);
	memset(connectivity->why, 0, sizeof(connectivity->why));
	memset(connectivity->there, 0, sizeof(connectivity->there));
}

void
connectivity_poll(struct connectivity *connectivity)
{
	int64_t now_ns = clock_mono_ns();
	int64_t silent_s = (now_ns - connectivity->heard_ns) / NS_PER_S;

	if (silent_s >= CONTACT_PROBE_S)
		contact_probe(connectivity);
	if (silent_s < CONTACT_TELL_S || (connectivity->told_ns != 0 &&
	    now_ns - connectivity->told_ns < CONTACT_AGAIN_S * NS_PER_S))
		return;
	contact_tell(connectivity, silent_s);
	connectivity->told_ns = now_ns;
}

struct value
connectivity_status(const struct connectivity *connectivity, struct arena *arena)
{
	struct value *rows = arena_array(arena, connectivity->runtime->n_urls,
	    sizeof(*rows));

	if ((clock_mono_ns() - connectivity->heard_ns) / NS_PER_S < CONTACT_PROBE_S)
		return VALUE_UNDEF;
	for (size_t i = 0; i < connectivity->runtime->n_urls; i++)
		rows[i] = wire_object(arena,
		    (struct wire_field[]){
			{ "controller",
			    value_string_c(connectivity->runtime->urls[i]
					       .feed) },
			{ "why",
			    value_string_c(arena_strdup(arena,
				connectivity->why[i])) },
			{ NULL, VALUE_UNDEF } });
	return value_array(rows, (uint32_t)connectivity->runtime->n_urls);
}

struct connectivity *
connectivity_new(const struct agent_runtime *runtime)
{
	struct connectivity *connectivity = mem_zalloc(sizeof(*connectivity));

	connectivity->runtime = runtime;
	connectivity->heard_ns = clock_mono_ns();
	connectivity->leader_ms = -1;
	/* The cached state stays valid while the agent looks for a controller. */
	connectivity->fresh_ns = connectivity->heard_ns;
	return connectivity;
}

void
connectivity_free(struct connectivity *connectivity)
{
	if (connectivity == NULL)
		return;
	if (connectivity->probe != NULL) {
		connectivity->probe->connectivity = NULL;
		net_stream_close(connectivity->probe->stream);
	}
	mem_free(connectivity);
}
