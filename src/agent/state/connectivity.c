/* Heartbeat-based failure detection for the controller connection, with
 * diagnosis of outages.
 *
 * nng redials silently and reports no errors. After a few seconds without
 * heartbeats, this file therefore opens a plain connection to each controller
 * in turn, only to learn what is wrong. The results appear in /health and in
 * the log: early, then at long intervals, and once more on recovery. */
#include <stdio.h>

#include "agent/state/connectivity.h"
#include "api/wire/wire.h"

enum {
	PROBE_AFTER_S = 4, /* Silence before the first diagnostic connection. */
	LOG_AFTER_S = 12, /* Silence before the outage is logged. */
	LOG_REPEAT_S = 600, /* Interval at which the log message repeats. */
	PROBE_TIMEOUT_MS = 3000,
	ERROR_MAX = 96,
	PROBE_FRAME_MAX = 64, /* A diagnostic connection reads no frames. */
	DISCONNECT_FACTOR = 2, /* Multiple of controller-timeout that counts as disconnected. */
};

struct connectivity {
	const struct agent_runtime *runtime;
	/* Monotonic. `logged_ns` is 0 unless an outage was logged. */
	int64_t heartbeat_ns, logged_ns;
	int64_t leader_seen_ns; /* The last time at which a leader certainly existed (monotonic). */
	int64_t leader_ms; /* From the last heartbeat; -1 if unknown. */
	int64_t id_lease_until_ns; /* End of the lease on the agent ID (clock_boot_ns). */
	bool ever_connected; /* A controller has sent a message to this process. */
	bool id_taken; /* The leader reported that another process holds the ID. */
	char errors[AGENT_CONTROLLERS_MAX][ERROR_MAX];
	/* The controller accepted a diagnostic connection. */
	bool reachable[AGENT_CONTROLLERS_MAX];
	size_t next; /* Index of the controller to diagnose next. */
	struct probe *probe;
};

/* A diagnostic connection, closed as soon as it opens. It may outlive the
 * tracker; `connectivity` is then NULL. */
struct probe {
	struct connectivity *connectivity;
	struct net_stream *stream;
	size_t controller;
	bool opened;
};

static void
set_error(struct connectivity *connectivity, size_t controller, const char *error)
{
	IGNORE_RESULT(snprintf(connectivity->errors[controller], ERROR_MAX,
	    "%.*s", ERROR_MAX - 1, error));
}

/* Returns the most likely cause for a reachable but silent controller. nng does
 * not report TLS errors. */
static const char *
silence_hint(const struct connectivity *connectivity)
{
	return connectivity->runtime->pki == NULL ?
	    "reachable but silent; it may require a certificate (--pki-dir)" :
	    "reachable but silent; its certificate may be from another CA";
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
probe_closed(struct net_stream *stream, enum err e, const struct diag *diag,
    void *data)
{
	struct probe *probe = data;
	struct connectivity *connectivity = probe->connectivity;

	UNUSED(stream);
	if (connectivity != NULL) {
		connectivity->reachable[probe->controller] = probe->opened;
		set_error(connectivity, probe->controller, probe->opened ?
		    silence_hint(connectivity) : e == ERR_TIMEOUT ?
		    "no response" : diag->text);
		connectivity->probe = NULL;
	}
	mem_free(probe);
}

/* Strips the scheme from "tcp://HOST:PORT" or "ipc://PATH". */
static const char *
plain_address(const char *url)
{
	const char *at = strstr(url, "://");

	return at == NULL ? url : at + 3;
}

static void
start_probe(struct connectivity *connectivity)
{
	static const struct net_stream_ops ops = { .on_open = probe_opened,
		.on_frame = probe_frame, .on_close = probe_closed };
	static const struct net_stream_config config = {
		.frame_max = PROBE_FRAME_MAX, .send_max = PROBE_FRAME_MAX,
		.connect_timeout_ms = PROBE_TIMEOUT_MS };
	size_t controller = connectivity->next;
	struct net_address address;
	struct diag diag = { 0 };

	if (connectivity->probe != NULL)
		return;
	connectivity->next = (controller + 1) % connectivity->runtime->n_urls;
	/* Host names are not resolved for a diagnostic connection. */
	if (net_address_parse(plain_address(connectivity->runtime
						->urls[controller]
						.feed),
		&address, &diag) != OK) {
		set_error(connectivity, controller, "no response");
		return;
	}
	connectivity->probe = mem_zalloc(sizeof(*connectivity->probe));
	connectivity->probe->connectivity = connectivity;
	connectivity->probe->controller = controller;
	if (net_connect(connectivity->runtime->loop, &address, &config, &ops,
		connectivity->probe, &connectivity->probe->stream,
		&diag) != OK) {
		set_error(connectivity, controller, diag.text);
		mem_free(connectivity->probe);
		connectivity->probe = NULL;
	}
}

static void
log_outage(struct connectivity *connectivity, int64_t silent_s)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < connectivity->runtime->n_urls; i++)
		buf_printf(&text, "%s%s (%s)", i == 0 ? "" : ", ",
		    connectivity->runtime->urls[i].feed,
		    connectivity->errors[i][0] == '\0' ? "not tried yet" :
						      connectivity->errors[i]);
	log_error("no controller is responding, so the cached state is aging: "
	    "silence=%llds controllers=%s", (long long)silent_s, buf_cstr(&text));
	buf_fini(&text);
}

/* -- Leader contact --------------------------------------------------------- */

static int64_t
leader_age_ms(const struct connectivity *connectivity)
{
	return (clock_mono_ns() - connectivity->leader_seen_ns) / NS_PER_MS;
}

bool
connectivity_has_leader(const struct connectivity *connectivity)
{
	return connectivity->leader_ms >= 0 &&
	    leader_age_ms(connectivity) <
	    (int64_t)connectivity->runtime->config->controller_timeout_ms;
}

bool
connectivity_is_disconnected(const struct connectivity *connectivity)
{
	return leader_age_ms(connectivity) > DISCONNECT_FACTOR *
	    (int64_t)connectivity->runtime->config->controller_timeout_ms;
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
	return connectivity->reachable[controller];
}

/* -- Lease on the agent ID -------------------------------------------------- */

void
connectivity_on_message(struct connectivity *connectivity)
{
	connectivity->ever_connected = true;
}

void
connectivity_on_id_lease(struct connectivity *connectivity, bool taken,
    int64_t requested_ns)
{
	connectivity->id_taken = taken;
	connectivity->id_lease_until_ns = taken ? 0 : requested_ns +
	    WIRE_LEASE_GIVE_UP_MS * NS_PER_MS;
}

bool
connectivity_id_is_taken(const struct connectivity *connectivity)
{
	return connectivity->id_taken;
}

int64_t
connectivity_id_lease_until(const struct connectivity *connectivity)
{
	return clock_boot_ns() >= connectivity->id_lease_until_ns ? 0 :
	    connectivity->id_lease_until_ns;
}

bool
connectivity_owns_id(const struct connectivity *connectivity)
{
	return clock_boot_ns() < connectivity->id_lease_until_ns ||
	    (!connectivity->id_taken &&
		(!connectivity->ever_connected ||
		    connectivity_is_disconnected(connectivity)));
}

/* -- Heartbeats ------------------------------------------------------------- */

void
connectivity_on_heartbeat(struct connectivity *connectivity, int64_t leader_ms)
{
	int64_t now_ns = clock_mono_ns();

	if (connectivity->logged_ns != 0)
		log_info("a controller is responding again: silence=%llds",
		    (long long)((now_ns - connectivity->heartbeat_ns) /
			NS_PER_S));
	connectivity->logged_ns = 0;
	connectivity->heartbeat_ns = now_ns;
	connectivity->leader_ms = leader_ms;
	if (leader_ms >= 0)
		connectivity->leader_seen_ns = MAX(connectivity->leader_seen_ns,
		    now_ns - MIN(leader_ms, INT32_MAX) * NS_PER_MS);
	memset(connectivity->errors, 0, sizeof(connectivity->errors));
	memset(connectivity->reachable, 0, sizeof(connectivity->reachable));
}

void
connectivity_poll(struct connectivity *connectivity)
{
	int64_t now_ns = clock_mono_ns();
	int64_t silent_s = (now_ns - connectivity->heartbeat_ns) / NS_PER_S;

	if (silent_s >= PROBE_AFTER_S)
		start_probe(connectivity);
	if (silent_s < LOG_AFTER_S || (connectivity->logged_ns != 0 &&
	    now_ns - connectivity->logged_ns < LOG_REPEAT_S * NS_PER_S))
		return;
	log_outage(connectivity, silent_s);
	connectivity->logged_ns = now_ns;
}

struct value
connectivity_status(const struct connectivity *connectivity, struct arena *arena)
{
	struct value *rows = arena_array(arena, connectivity->runtime->n_urls,
	    sizeof(*rows));

	if ((clock_mono_ns() - connectivity->heartbeat_ns) / NS_PER_S <
	    PROBE_AFTER_S)
		return VALUE_UNDEF;
	for (size_t i = 0; i < connectivity->runtime->n_urls; i++)
		rows[i] = wire_object(arena,
		    (struct wire_field[]){
			{ "controller",
			    value_string_c(connectivity->runtime->urls[i]
					       .feed) },
			{ "why",
			    value_string_c(arena_strdup(arena,
				connectivity->errors[i])) },
			{ NULL, VALUE_UNDEF } });
	return value_array(rows, (uint32_t)connectivity->runtime->n_urls);
}

struct connectivity *
connectivity_new(const struct agent_runtime *runtime)
{
	struct connectivity *connectivity = mem_zalloc(sizeof(*connectivity));

	connectivity->runtime = runtime;
	connectivity->heartbeat_ns = clock_mono_ns();
	connectivity->leader_ms = -1;
	/* The cached state stays valid while the agent looks for a controller. */
	connectivity->leader_seen_ns = connectivity->heartbeat_ns;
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
