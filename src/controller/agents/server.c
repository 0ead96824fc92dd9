/* Agents: what they ask is answered, and a tick each second says how far the state
 * is.
 *
 * PUB drops silently, so each publication (publish.c) names the stream's revision
 * before it, the tick names the newest, and whoever misses something asks. */
#include "controller/agents/server.h"

#include <stdio.h>

#include "base/name_validation.h"
#include "controller/agents/cert_issuer.h"
#include "controller/agents/gc.h"
#include "controller/agents/server_internal.h"

enum {
	HEARTBEAT_INTERVAL_MS = 1000,
	PART_BYTES = 256 << 10, /* per response of a catch-up or download */
	LEASE_WAIT_MS = 1500, /* for the leader to answer a lease request */
};

bool
agent_server_has_cluster_id(struct agent_server *server)
{
	static const unsigned char none[CLUSTER_ID_SIZE];
	struct cluster_status status;

	if (server->cluster_id[0] != '\0')
		return true;
	cluster_status(replica_cluster(server->replica), &status);
	if (memcmp(status.cluster_id, none, CLUSTER_ID_SIZE) == 0)
		return false;
	hex_encode(status.cluster_id, CLUSTER_ID_SIZE, server->cluster_id);
	return true;
}

/* -- ticks ----------------------------------------------------------------------- */

/* One message for all: an agent finds its region's stream in it, or else follows
 * that of "*". */
static enum err
tick(struct agent_server *server, struct arena *arena, struct state_view *view,
    struct diag *diag)
{
	struct value regions, was;
	struct value_pair *pairs;
	uint64_t revision = 0;
	enum err e = state_regions(view, arena, &regions, diag);

	if (e == OK)
		e = state_was(view, arena, &was, diag);
	if (e != OK)
		return e;
	pairs = arena_array(arena, regions.len, sizeof(*pairs));
	for (uint32_t i = 0; e == OK && i < regions.len; i++) {
		e = state_stream_revision(view, value_str(regions.items[i]),
		    &revision, diag);
		pairs[i] = (struct value_pair){ regions.items[i],
			wire_u64(arena, revision) };
	}
	if (e == OK)
		e = state_stream_revision(view, STR("*"), &revision, diag);
	if (e != OK)
		return e;
	publisher_send(server, STR("*"), WIRE_TICK,
	    WIRE_FIELDS(tick, .cluster = value_string_c(server->cluster_id),
		.timeline = wire_u64(arena, replica_timeline(server->replica)),
		.region = value_string(STR("*")),
		.revision = wire_u64(arena, revision),
		.streams = value_object_from(pairs, regions.len),
		.member = wire_u64(arena, server->rt->config->id),
		.leader_ms = value_int(cluster_leader_contact_ms(
		    replica_cluster(server->replica))),
		.time = value_int(clock_wall_ns()),
		.was = was.len == 0 ? VALUE_UNDEF : was));
	return OK;
}

/* Whoever showed a certificate to the old credentials comes back. */
void
agent_server_reload_credentials(struct agent_server *server)
{
	agent_sessions_close(server);
	bus_renew(server->pub);
	bus_renew(server->rep);
	bus_renew(server->pull);
}

static void
feed_poll(void *data)
{
	struct agent_server *server = data;
	struct arena *arena = arena_new();
	struct state_view *view;
	struct diag diag = { 0 };
	int64_t now_ns = clock_mono_ns();

	agent_sessions_expire(server, now_ns);
	agent_registry_expire(server->registry, now_ns);
	if (replica_open_view(server->replica, &view, &diag) != OK) {
		arena_free(arena);
		return;
	}
	if (agent_server_has_cluster_id(server) &&
	    tick(server, arena, view, &diag) != OK)
		log_error("tick: %s", diag.text);
	state_view_close(view);
	arena_free(arena);
	ingest_poll(server);
}

/* -- answering ------------------------------------------------------------------- */

struct question {
	struct agent_server *server;
	struct arena *arena;
	struct wire_message message;
	struct agent_peer who;
};

/* Sends the answer, and frees the question. */
static void
question_end(struct question *q, struct str bytes)
{
	if (q->server->rep != NULL)
		agent_session_respond(q->server, q->server->rep, &q->who,
		    bytes);
	arena_free(q->arena);
}

static void
question_answer(struct question *q, enum wire_type type,
    const struct wire_field fields[], struct str body)
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode_fields(type, fields, body, &bytes, &diag) != OK)
		log_error("answer to an agent: %s", diag.text);
	question_end(q, buf_str(&bytes));
	buf_fini(&bytes);
}

static void
enrolled(struct question *q, enum err code, const char *text)
{
	question_answer(q, WIRE_ENROLLED,
	    WIRE_FIELDS(enrolled, .code = value_string_c(err_name(code)),
		.text = wire_text_c(text),
		.cluster = value_string_c(q->server->cluster_id),
		.member = wire_u64(q->arena, q->server->rt->config->id),
		.timeline = wire_u64(q->arena,
		    replica_timeline(q->server->replica))),
	    str_from("", 0));
}

/* The leader has, or has not, written the agent's row. */
static void
registered(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	struct question *q = request->owner;

	UNUSED(result);
	UNUSED(revision);
	UNUSED(more);
	enrolled(q, code, text);
	request_free(request);
}

static void
answer_enrol(struct question *q)
{
	struct request *request = request_new(q->server->rpc);
	struct wire_message message = { .type = WIRE_FORWARD };
	struct wire_enrol said;

	wire_enrol_read(q->message.fields, &said);
	IGNORE_RESULT(liveness_touch(q->server->registry, said.agent,
	    clock_mono_ns()));
	message.fields = wire_object(q->arena, WIRE_FIELDS(request,
	    .cmd = value_string_c("agent register"),
	    .args = wire_object(q->arena, ARGS_FIELDS(register_agent,
		.agent = value_string(said.agent),
		.region = value_string(said.region),
		.program = value_string(said.program),
		.labels = said.labels,
		.actuates = said.actuates))));
	request->owner = q;
	request->respond = registered;
	request->principal = str_from_c(arena_printf(request->arena,
	    "agent@%llu", (unsigned long long)q->server->rt->config->id));
	request_start(request, &message);
}

/* An agent that catches up: its region may have megabytes, so they are read
 * part by part, beside the loop. */
struct catching {
	struct question *q;
	struct wire_catch_up said;
	struct buf answer;
};

static void
caught_up(struct catching *catching, enum err e, const struct state_feed *feed,
    const struct diag *diag)
{
	struct question *q = catching->q;
	struct diag why = { 0 };

	if (wire_encode_fields(WIRE_CAUGHT_UP, WIRE_FIELDS(caught_up,
	    .code = value_string_c(err_name(e)),
	    .text = e == OK ? VALUE_UNDEF : value_string_c(diag->text),
	    .cluster = value_string_c(q->server->cluster_id),
	    .timeline = wire_u64(q->arena, feed->timeline),
	    .region = value_string(catching->said.region),
	    .revision = wire_u64(q->arena, feed->revision),
	    .whole = value_bool(feed->whole),
	    .changes = feed->changes,
	    .place = feed->place), str_from("", 0), &catching->answer,
	    &why) != OK)
		log_error("answer to an agent: %s", why.text);
}

/* Runs on a worker. */
static void
catch_up_read(void *data)
{
	struct catching *catching = data;
	const struct wire_catch_up *said = &catching->said;
	const struct state_feed_query query = {
		.region = said->region,
		.timeline = said->timeline,
		.revision = said->revision,
		.place = said->place,
		.bytes = PART_BYTES,
	};
	struct state_feed feed = { .place = VALUE_UNDEF,
		.changes = value_array(NULL, 0) };
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e = replica_open_view(catching->q->server->replica, &view,
	    &diag);

	if (e == OK) {
		e = state_feed(view, &query, catching->q->arena, &feed, &diag);
		state_view_close(view);
	}
	caught_up(catching, e, &feed, &diag);
}

static void
catch_up_done(void *data)
{
	struct catching *catching = data;
	struct buf answer = catching->answer;

	question_end(catching->q, buf_str(&answer)); /* and `catching` */
	buf_fini(&answer);
}

static void
answer_catch_up(struct question *q)
{
	struct catching *catching = arena_zalloc(q->arena, sizeof(*catching));
	const struct state_feed nothing = { .place = VALUE_UNDEF,
		.changes = value_array(NULL, 0) };
	struct diag diag = { 0 };
	enum err e;

	catching->q = q;
	wire_catch_up_read(q->message.fields, &catching->said);
	IGNORE_RESULT(liveness_touch(q->server->registry, catching->said.agent,
	    clock_mono_ns()));
	if (!agent_server_has_cluster_id(q->server))
		e = err_set(&diag, ERR_NOLEADER, "this controller joins a "
		    "cluster, and has nothing yet");
	else if (net_pool_submit(q->server->rt->catch_up_pool, catch_up_read,
	    catch_up_done, catching) == OK)
		return;
	else
		e = err_set(&diag, ERR_BUSY, "too many agents catch up: ask "
		    "again");
	caught_up(catching, e, &nothing, &diag);
	catch_up_done(catching);
}

static void
leased(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	struct question *q = request->owner;
	struct wire_leased said; /* leases_ask answers with its fields */

	UNUSED(revision);
	UNUSED(more);
	wire_leased_read(code == OK ? result : VALUE_UNDEF, &said);
	question_answer(q, WIRE_LEASED, WIRE_FIELDS(leased,
	    .code = value_string_c(err_name(code)),
	    .text = wire_text_c(text),
	    .leases = said.leases,
	    .taken = said.taken ? value_bool(true) : VALUE_UNDEF,
	    .waits = said.waits ? value_bool(true) : VALUE_UNDEF), str_from("", 0));
	request_free(request);
}

/* Only the leader knows; an answer that comes late is worth little. */
static void
answer_lease(struct question *q)
{
	struct request *request = request_new(q->server->rpc);
	struct wire_message message = { .type = WIRE_FORWARD };
	struct wire_lease said;

	wire_lease_read(q->message.fields, &said);
	IGNORE_RESULT(liveness_touch(q->server->registry, said.agent,
	    clock_mono_ns()));
	message.fields = wire_object(q->arena, WIRE_FIELDS(request,
	    .cmd = value_string_c("agent lease"),
	    .args = q->message.fields,
	    .timeout_ms = value_int(LEASE_WAIT_MS)));
	request->owner = q;
	request->respond = leased;
	request->principal = str_from_c(arena_printf(request->arena,
	    "agent@%llu", (unsigned long long)q->server->rt->config->id));
	request_start(request, &message);
}

/* Is it a bundle or a document of the agent's region, or of all regions? Looked up
 * for the first piece. */
static enum err
check_reach(struct question *q, struct state_view *view, struct str sha256,
    struct diag *diag)
{
	static const enum state_table tables[] = { STATE_TABLE_VERSION,
		STATE_TABLE_DATA };
	const struct str regions[] = { str_from_c(q->who.region), STR("*") };

	if (q->who.session == 0 ||
	    agent_session_can_fetch(q->server, &q->who, sha256))
		return OK;
	for (size_t i = 0; i < 4; i++) {
		const struct state_list_query query = {
			.region = regions[i / 2] };
		struct value rows = VALUE_UNDEF;
		enum err e = state_list(view, tables[i % 2], &query, q->arena,
		    &rows, diag);

		if (e != OK)
			return e;
		for (uint32_t k = 0; k < rows.len; k++) {
			struct row_document row; /* a version says it alike */

			row_document_read(rows.items[k], &row);
			if (!str_eq(row.sha256, sha256))
				continue;
			agent_session_allow_fetch(q->server, &q->who, sha256);
			return OK;
		}
	}
	return err_set(diag, ERR_NOTFOUND, "region %s has no bundle or "
	    "document of this digest", q->who.region);
}

static void
answer_fetch(struct question *q)
{
	struct wire_fetch said;
	uint64_t size = 0;
	struct state_view *view;
	struct buf piece = { 0 };
	struct diag diag = { 0 };
	enum err e = replica_open_view(q->server->replica, &view, &diag);

	wire_fetch_read(q->message.fields, &said);
	if (e == OK) {
		e = check_reach(q, view, said.sha256, &diag);
		if (e == OK)
			e = state_bundle_read(view, said.sha256, said.offset,
			    PART_BYTES, &piece, &size, &diag);
		state_view_close(view);
	}
	question_answer(q, WIRE_FETCHED, WIRE_FIELDS(fetched,
	    .code = value_string_c(err_name(e)),
	    .text = e == OK ? VALUE_UNDEF : value_string_c(diag.text),
	    .sha256 = value_string(said.sha256),
	    .offset = wire_u64(q->arena, said.offset),
	    .size = wire_u64(q->arena, size)), buf_str(&piece));
	buf_fini(&piece);
}

/* Whoever has a certificate gets the next one, under the same name. */
static void
answer_certify(struct question *q)
{
	struct value certificate = VALUE_UNDEF, authorities = VALUE_UNDEF;
	struct wire_certify said;
	struct diag diag = { 0 };
	enum err e;

	wire_certify_read(q->message.fields, &said);
	e = q->who.session == 0 ? err_set(&diag, ERR_DENIED,
	    "nobody knows who asks") : cert_issuer_sign(q->server->rt, q->arena,
	    q->who.region, q->who.agent, said.request, &certificate,
	    &authorities, &diag);
	question_answer(q, WIRE_CERTIFIED, WIRE_FIELDS(certified,
	    .code = value_string_c(err_name(e)),
	    .text = e == OK ? VALUE_UNDEF : value_string_c(diag.text),
	    .certificate = certificate,
	    .authorities = authorities), str_from("", 0));
}

static void
acked(struct question *q, enum err code, bool twin)
{
	question_answer(q, WIRE_ACKED, WIRE_FIELDS(acked,
	    .code = value_string_c(err_name(code)),
	    .twin = twin ? value_bool(true) : VALUE_UNDEF), str_from("", 0));
}

static void
answer_ack(struct question *q)
{
	struct wire_ack said;
	struct agent_liveness *heard;

	wire_ack_read(q->message.fields, &said);
	heard = liveness_touch(q->server->registry, said.agent,
	    clock_mono_ns());
	heard->revision = said.revision;
	heard->refused = said.refused;
	IGNORE_RESULT(snprintf(heard->why, sizeof(heard->why), STR_FMT,
	    STR_ARG(said.why)));
	if (heard->refused != 0)
		log_warn("agent " STR_FMT " refused revision %llu: %s",
		    STR_ARG(said.agent), (unsigned long long)heard->refused,
		    heard->why);
	acked(q,
	    agent_is_unregistered(q->server->replica, said.agent) ?
		ERR_NOTFOUND :
		OK,
	    heard->twin_ns != 0);
}

static void
answer_bye(struct question *q)
{
	struct wire_bye said;

	wire_bye_read(q->message.fields, &said);
	/* While a policy runs there is no waiting: a goodbye that is not heard
	 * only means that the agent is expected for ten minutes more. */
	if (windows_trylock(q->server->windows)) {
		fleet_goodbye(windows_store(q->server->windows), said.agent,
		    said.epoch);
		windows_unlock(q->server->windows);
	}
	liveness_touch(q->server->registry, said.agent, clock_mono_ns())->left =
	    true;
	lease_service_release_id(q->server->leases, said.agent, said.epoch);
	acked(q, OK, false);
}

static const struct {
	enum wire_type type;
	void (*answer)(struct question *q);
} questions[] = {
	{ WIRE_ENROL, answer_enrol },
	{ WIRE_CATCH_UP, answer_catch_up },
	{ WIRE_FETCH, answer_fetch },
	{ WIRE_LEASE, answer_lease },
	{ WIRE_CERTIFY, answer_certify },
	{ WIRE_ACK, answer_ack },
	{ WIRE_BYE, answer_bye },
};

/* What is remembered of an agent stands under its name, which each question has. */
static bool
has_name(const struct question *q, struct diag *diag)
{
	struct wire_bye said;

	wire_bye_read(q->message.fields, &said);
	return name_check(NAME_ID, said.agent, "agent's id", diag) == OK;
}

static void
on_question(void *owner, struct str bytes, uint64_t reply)
{
	struct agent_server *server = owner;
	struct arena *arena = arena_new();
	struct question *q = arena_zalloc(arena, sizeof(*q));
	struct diag diag = { 0 };
	struct str said;
	size_t i;

	*q = (struct question){ .server = server, .arena = arena };
	if (!agent_session_receive(server, server->rep, bytes, reply, &q->who,
		&said)) {
		arena_free(arena);
		return;
	}
	said = str_from(arena_memdup(arena, said.p, said.len), said.len);
	if (wire_decode(arena, said, WIRE_CHANNEL_AGENT, &q->message,
	    &diag) == OK && agent_peer_check(&q->who, q->message.fields,
	    &diag) == OK && has_name(q, &diag)) {
		for (i = 0; i < ARRAY_LEN(questions); i++) {
			if (questions[i].type == q->message.type) {
				questions[i].answer(q);
				return;
			}
		}
		err_set(&diag, ERR_INVAL, "a %s is no question",
		    wire_type_name(q->message.type));
	}
	log_warn("an agent asked: %s", diag.text);
	question_answer(q, WIRE_ACKED, WIRE_FIELDS(acked,
	    .code = value_string_c(err_name(diag.code)),
	    .text = value_string_c(diag.text)), str_from("", 0));
}

/* -- opening ------------------------------------------------------------------------- */

static enum err
feed_listen(struct agent_server *server, enum bus_kind kind, bus_message_fn *fn,
    const char *address, struct bus **ret, struct diag *diag)
{
	enum err e = bus_open(server->rt->loop, kind, fn, server, ret, diag);

	if (e == OK && server->rt->pki != NULL)
		bus_secure(*ret, server->rt->pki);
	if (e == OK)
		e = bus_listen(*ret, address, server->rt->config->insecure,
		    diag);
	return e;
}

enum err
agent_server_open(const struct runtime *rt, struct replica *replica,
    struct rpc *rpc, struct windows *windows, struct agent_registry *registry,
    struct lease_service *leases, struct agent_server **ret, struct diag *diag)
{
	struct agent_server *server = mem_zalloc(sizeof(*server));
	enum err e;

	*server = (struct agent_server){ .rt = rt,
		.replica = replica,
		.rpc = rpc,
		.windows = windows,
		.registry = registry,
		.leases = leases };
	server->rejected_warning.log = daemon_crowded_tell;
	agent_sessions_open(server);
	ingest_open(server);
	e = feed_listen(server, BUS_PUB, NULL, rt->config->feed_address,
	    &server->pub, diag);
	if (e == OK)
		e = feed_listen(server, BUS_REP, on_question,
		    rt->config->ask_address, &server->rep, diag);
	if (e == OK)
		e = feed_listen(server, rt->pki == NULL ? BUS_PULL : BUS_REP,
		    ingest_handle_report, rt->config->report_address,
		    &server->pull, diag);
	if (e != OK)
		return e;
	server->flush_timer = net_timer_new(rt->loop, publisher_flush, server);
	server->timer = net_timer_new(rt->loop, feed_poll, server);
	net_timer_start(server->timer, HEARTBEAT_INTERVAL_MS,
	    HEARTBEAT_INTERVAL_MS);
	replica_subscribe(replica,
	    &(struct replica_subscriber){
		.on_applied = publisher_on_applied, .data = server });
	*ret = server;
	return OK;
}

void
agent_server_close(struct agent_server *server)
{
	net_timer_free(server->timer);
	server->timer = NULL;
	publisher_close(server);
	ingest_close(server);
	agent_sessions_close(server);
	bus_close(server->pub);
	bus_close(server->rep);
	bus_close(server->pull);
	server->pub = server->rep = server->pull = NULL;
}
