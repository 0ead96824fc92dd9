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

#include "agent/internal.h"

enum {
	CONTACT_PROBE_S = 4, /* of silence, before it is looked into */
	CONTACT_TELL_S = 12, /* and before it is told */
	CONTACT_AGAIN_S = 600, /* told again */
	CONTACT_CONNECT_MS = 3000,
	CONTACT_WHY_MAX = 96,
	CONTACT_FRAME_MAX = 64, /* nothing is read */
	CONTACT_LOST = 2, /* times the configured silence: nobody is there */
};

struct contact {
	struct agent *agent;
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
	struct contact *contact;
	struct net_stream *stream;
	size_t controller;
	bool opened;
};

static void
contact_learn(struct contact *contact, size_t controller, const char *why)
{
	IGNORE_RESULT(snprintf(contact->why[controller], CONTACT_WHY_MAX, "%.*s",
	    CONTACT_WHY_MAX - 1, why));
}

/* nng does not tell how TLS ended: these are the mistakes made most. */
static const char *
contact_silent(const struct contact *contact)
{
	return contact->agent->pki == NULL ?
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
	struct contact *contact = probe->contact;

	UNUSED(stream);
	if (contact != NULL) {
		contact->there[probe->controller] = probe->opened;
		contact_learn(contact, probe->controller, probe->opened ?
		    contact_silent(contact) : why == ERR_TIMEOUT ?
		    "no answer" : diag->text);
		contact->probe = NULL;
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
contact_probe(struct contact *contact)
{
	static const struct net_stream_ops ops = { .on_open = probe_opened,
		.on_frame = probe_frame, .on_close = probe_closed };
	static const struct net_stream_config config = {
		.frame_max = CONTACT_FRAME_MAX, .send_max = CONTACT_FRAME_MAX,
		.connect_timeout_ms = CONTACT_CONNECT_MS };
	struct agent *agent = contact->agent;
	size_t controller = contact->next;
	struct net_address address;
	struct diag diag = { 0 };

	if (contact->probe != NULL)
		return;
	contact->next = (controller + 1) % agent->n_urls;
	/* Names are found by those who stay connected. */
	if (net_address_parse(plain_address(agent->urls[controller].feed),
	    &address, &diag) != OK) {
		contact_learn(contact, controller, "no answer");
		return;
	}
	contact->probe = mem_zalloc(sizeof(*contact->probe));
	contact->probe->contact = contact;
	contact->probe->controller = controller;
	if (net_connect(&agent->loop, &address, &config, &ops, contact->probe,
	    &contact->probe->stream, &diag) != OK) {
		contact_learn(contact, controller, diag.text);
		mem_free(contact->probe);
		contact->probe = NULL;
	}
}

static void
contact_tell(struct contact *contact, int64_t silent_s)
{
	const struct agent *agent = contact->agent;
	struct buf text = { 0 };

	for (size_t i = 0; i < agent->n_urls; i++)
		buf_printf(&text, "%s%s (%s)", i == 0 ? "" : ", ",
		    agent->urls[i].feed, contact->why[i][0] == '\0' ?
		    "not tried yet" : contact->why[i]);
	log_error("no controller speaks to this agent since %lld s, and what it "
	    "knows grows old: tried %s", (long long)silent_s, buf_cstr(&text));
	buf_fini(&text);
}

/* -- is a leader there? --------------------------------------------------- */

static int64_t
fresh_ms(const struct contact *contact)
{
	return (clock_mono_ns() - contact->fresh_ns) / NS_PER_MS;
}

bool
contact_is_fresh(const struct agent *agent)
{
	return agent->contact->leader_ms >= 0 &&
	    fresh_ms(agent->contact) < (int64_t)agent->config->silence_ms;
}

/* Before it listens nobody is missed yet: what is on disk holds. */
bool
contact_is_lost(const struct agent *agent)
{
	return agent->contact != NULL && fresh_ms(agent->contact) >
	    CONTACT_LOST * (int64_t)agent->config->silence_ms;
}

int64_t
contact_leader_ms(const struct agent *agent)
{
	return agent->contact->leader_ms;
}

void
contact_dialled(struct agent *agent)
{
	agent->contact->leader_ms = -1;
}

bool
contact_is_there(const struct agent *agent, size_t controller)
{
	return agent->contact->there[controller];
}

/* -- whose is the id? ----------------------------------------------------- */

void
contact_met(struct agent *agent)
{
	agent->contact->met = true;
}

void
contact_take_id(struct agent *agent, bool taken, int64_t asked_ns)
{
	agent->contact->taken = taken;
	agent->contact->sole_ns = taken ? 0 : asked_ns +
	    WIRE_LEASE_GIVE_UP_MS * NS_PER_MS;
}

bool
contact_id_is_taken(const struct agent *agent)
{
	return agent->contact->taken;
}

int64_t
contact_sole_until(const struct agent *agent)
{
	const struct contact *contact = agent->contact;

	return contact == NULL || clock_boot_ns() >= contact->sole_ns ? 0 :
	    contact->sole_ns;
}

bool
contact_is_sole(const struct agent *agent)
{
	const struct contact *contact = agent->contact;

	return contact == NULL || clock_boot_ns() < contact->sole_ns ||
	    (!contact->taken && (!contact->met || contact_is_lost(agent)));
}

/* -- silence -------------------------------------------------------------- */

void
contact_heard(struct agent *agent, int64_t leader_ms)
{
	struct contact *contact = agent->contact;
	int64_t now_ns = clock_mono_ns();

	if (contact->told_ns != 0)
		log_info("a controller speaks to this agent again, after "
		    "%lld s", (long long)((now_ns - contact->heard_ns) /
		    NS_PER_S));
	contact->told_ns = 0;
	contact->heard_ns = now_ns;
	contact->leader_ms = leader_ms;
	if (leader_ms >= 0)
		contact->fresh_ns = MAX(contact->fresh_ns,
		    now_ns - MIN(leader_ms, INT32_MAX) * NS_PER_MS);
	memset(contact->why, 0, sizeof(contact->why));
	memset(contact->there, 0, sizeof(contact->there));
}

void
contact_poll(struct agent *agent)
{
	struct contact *contact = agent->contact;
	int64_t now_ns = clock_mono_ns();
	int64_t silent_s = (now_ns - contact->heard_ns) / NS_PER_S;

	if (silent_s >= CONTACT_PROBE_S)
		contact_probe(contact);
	if (silent_s < CONTACT_TELL_S || (contact->told_ns != 0 &&
	    now_ns - contact->told_ns < CONTACT_AGAIN_S * NS_PER_S))
		return;
	contact_tell(contact, silent_s);
	contact->told_ns = now_ns;
}

struct value
contact_status(const struct agent *agent, struct arena *arena)
{
	const struct contact *contact = agent->contact;
	struct value *rows = arena_array(arena, agent->n_urls, sizeof(*rows));

	if ((clock_mono_ns() - contact->heard_ns) / NS_PER_S < CONTACT_PROBE_S)
		return VALUE_UNDEF;
	for (size_t i = 0; i < agent->n_urls; i++)
		rows[i] = wire_object(arena, (struct wire_field[]){
		    { "controller", value_string_c(agent->urls[i].feed) },
		    { "why", value_string_c(arena_strdup(arena,
			contact->why[i])) },
		    { NULL, VALUE_UNDEF } });
	return value_array(rows, (uint32_t)agent->n_urls);
}

void
contact_open(struct agent *agent)
{
	agent->contact = mem_zalloc(sizeof(*agent->contact));
	agent->contact->agent = agent;
	agent->contact->heard_ns = clock_mono_ns();
	agent->contact->leader_ms = -1;
	/* Gives them time to be found. */
	agent->contact->fresh_ns = agent->contact->heard_ns;
}

void
contact_close(struct agent *agent)
{
	struct contact *contact = agent->contact;

	if (contact == NULL)
		return;
	if (contact->probe != NULL) {
		contact->probe->contact = NULL;
		net_stream_close(contact->probe->stream);
	}
	mem_free(contact);
	agent->contact = NULL;
}
