/* Handles agent requests (register, catch up, fetch, lease, certificate
 * renewal, admin commands) and publishes a heartbeat every second.
 *
 * A PUB socket drops messages silently. Each publication therefore names the
 * previous revision and the heartbeat names the latest, so an agent can detect
 * a gap and catch up. */
#include "controller/agents/server.h"

#include <stdio.h>

#include "base/name_validation.h"
#include "controller/agents/cert_issuer.h"
#include "controller/agents/gc.h"
#include "controller/agents/losses.h"
#include "controller/agents/server_internal.h"
#include "controller/replica/eval_inputs.h"
#include "controller/rpc/http_bridge.h"
#include "net/http/gzip.h"
#include "net/pki/node_identity.h"

enum {
	HEARTBEAT_INTERVAL_MS = 1000,
	BUNDLE_WAIT_MS = 120000, /* for the validation of a bundle from an agent */
	/* For the leader to answer. Slower renewals would leave gaps between the leases. */
	LEASE_WAIT_MS = WIRE_LEASE_GIVE_UP_MS / 2,
	/* A larger message is probably a report, so it goes to ingestion without being decoded
	 * twice. That answers a check-in too, unless there is a backlog. */
	PLAIN_CHECK_IN_BYTES = 640,
};

bool
agent_server_has_cluster_id(struct agent_server *server)
{
	static const unsigned char none[CLUSTER_ID_SIZE];
	struct cluster_status status;

	if (server->cluster_id[0] != '\0')
		return true;
	cluster_status(replica_cluster(server->replica), &status);
	/* An empty member derives an id from its peers' addresses, until a peer corrects it. An
	 * agent that took that id would refuse the real cluster. */
	if (memcmp(status.cluster_id, none, CLUSTER_ID_SIZE) == 0 ||
	    (status.members[0].rejoining && status.last_index <= 1))
		return false;
	hex_encode(status.cluster_id, CLUSTER_ID_SIZE, server->cluster_id);
	return true;
}

/* A restore records an ancestor, and a recovery skips revisions. */
bool
agent_server_is_on_first_timeline(struct state_view *view, struct arena *arena)
{
	struct state_status status;
	struct value ancestors;

	return state_status(view, &status, NULL) == OK &&
	    status.revision < STATE_RECOVERY_REVISIONS &&
	    state_ancestor_clusters(view, arena, &ancestors, NULL) == OK && ancestors.len == 0;
}

/* Heartbeat */

/* Returns the age of the last contact with a leader, or that of the state if this member has
 * fallen behind. A follower whose disk hangs stays in contact, and would keep its agents. */
static int64_t
leader_age_ms(const struct replica *replica)
{
	struct cluster *cluster = replica_cluster(replica);

	return replica_is_behind(replica) ? cluster_staleness_ms(cluster) :
					    cluster_leader_contact_ms(cluster);
}

struct lineage { /* Fields of every heartbeat. */
	struct value ancestors;
	bool is_first_timeline;
};

/* Publishes the revision of `stream` to `feed`. */
static enum err
publish_heartbeat(struct agent_server *server, struct arena *arena, struct state_view *view,
    struct str feed, struct str stream, const struct lineage *lineage, struct diag *diag)
{
	const struct state_feed_digest *digest = digests_get(server, feed);
	uint64_t revision = 0;
	enum err e = state_stream_revision(view, stream, &revision, diag);

	if (e != OK)
		return e;
	publisher_send(server, feed, WIRE_TICK,
	    WIRE_FIELDS(tick, .cluster = value_string_c(server->cluster_id),
		.timeline = wire_u64(arena, replica_timeline(server->replica)),
		.region = value_string(stream), .revision = wire_u64(arena, revision),
		.member = wire_u64(arena, server->rt->config->id),
		.leader_ms = value_int(leader_age_ms(server->replica)),
		.time = value_int(clock_wall_ns()),
		.ancestors = lineage->ancestors.len == 0 ? VALUE_UNDEF : lineage->ancestors,
		.first_timeline = lineage->is_first_timeline ? value_bool(true) : VALUE_UNDEF,
		.digest = digest == NULL ? VALUE_UNDEF : wire_u64(arena, digest->digest),
		.digest_revision = digest == NULL ? VALUE_UNDEF : wire_u64(arena, digest->revision),
		.summary = sp_feed_is_summary(feed) ? value_bool(true) : VALUE_UNDEF));
	return OK;
}

/* Sends each feed its own heartbeat, which reveals nothing about other regions. A
 * region that does not exist yet follows the stream "*". */
static enum err
publish_heartbeats(struct agent_server *server, struct arena *arena, struct state_view *view,
    struct diag *diag)
{
	struct lineage lineage = { .is_first_timeline = agent_server_is_on_first_timeline(view,
				       arena) };
	struct value regions;
	struct map existing = { 0 };
	const char *feed;
	enum err e = state_regions(view, arena, &regions, diag);

	if (e == OK)
		e = state_ancestor_clusters(view, arena, &lineage.ancestors, diag);
	for (uint32_t i = 0; e == OK && i < regions.len; i++) {
		struct str region = value_str(regions.items[i]);
		char name[SP_FEED_NAME_SIZE];

		(void)map_put(&existing, region, server);
		if (!name_is_valid(NAME_ID, region))
			continue;
		e = sp_server_open_feed(server->sockets, region, diag);
		if (e == OK)
			e = sp_server_open_feed(server->sockets, sp_feed_name(name, region, true),
			    diag);
	}
	for (size_t i = 0; e == OK && (feed = sp_server_next_feed(server->sockets, &i)) != NULL;) {
		struct str region = sp_feed_region(str_from_c(feed));

		e = publish_heartbeat(server, arena, view, str_from_c(feed),
		    map_has(&existing, region) ? region : STR("*"), &lineage, diag);
	}
	map_fini(&existing);
	return e;
}

void
agent_server_reload_credentials(struct agent_server *server)
{
	if (server->sockets != NULL)
		sp_server_reload(server->sockets, server->rt->pki);
}

static void
on_timer(void *data)
{
	struct agent_server *server = data;
	struct arena *arena = arena_new();
	struct state_view *view;
	struct diag diag = { 0 };
	int64_t now_ns = clock_mono_ns();

	map_fini(&server->fetchable);
	arena_reset(server->fetchable_keys);
	agent_losses_poll(server->losses);
	agent_registry_expire(server->registry, now_ns);
	publisher_flush_all(server);
	if (replica_open_view(server->replica, &view, &diag) != OK) {
		arena_free(arena);
		return;
	}
	if (agent_server_has_cluster_id(server) &&
	    publish_heartbeats(server, arena, view, &diag) != OK)
		log_error("cannot publish heartbeat: error=%s", diag.text);
	state_view_close(view);
	arena_free(arena);
	digests_poll(server);
	windows_poll(server->windows);
}

/* Requests */

struct agent_request {
	struct agent_server *server;
	struct arena *arena;
	struct wire_message message;
	struct agent_peer peer;
	struct str agent; /* the sender's key, REGION/ID */
	const struct pki_identity *identity; /* valid until the handler returns */
	struct sp_request *request;
};

/* Sends the response and frees the request. */
static void
finish_request(struct agent_request *call, struct str bytes)
{
	if (call->server->sockets != NULL)
		sp_respond(call->request, bytes);
	arena_free(call->arena);
}

static void
respond(struct agent_request *call, enum wire_type type, const struct wire_field fields[],
    struct str body)
{
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (wire_encode_fields(type, fields, body, &bytes, &diag) != OK)
		log_error("cannot encode response to an agent: error=%s", diag.text);
	finish_request(call, buf_str(&bytes));
	buf_fini(&bytes);
}

static void
respond_registered(struct agent_request *call, enum err code, const char *text)
{
	respond(call, WIRE_ENROLLED,
	    WIRE_FIELDS(enrolled, .code = value_string_c(err_name(code)), .text = wire_text_c(text),
		.cluster = value_string_c(call->server->cluster_id),
		.member = wire_u64(call->arena, call->server->rt->config->id),
		.timeline = wire_u64(call->arena, replica_timeline(call->server->replica))),
	    str_from("", 0));
}

/* Relays the leader's verdict on a registration. */
static void
on_registered(struct request *request, enum err code, const char *text, struct value result,
    uint64_t revision, bool more)
{
	struct agent_request *call = request->owner;

	UNUSED(result);
	UNUSED(revision);
	UNUSED(more);
	respond_registered(call, code, text);
	request_free(request);
}

static void
handle_register(struct agent_request *call)
{
	struct request *request = request_new(call->server->rpc);
	struct wire_message message = { .type = WIRE_FORWARD };
	struct wire_enroll msg;

	wire_enroll_read(call->message.fields, &msg);
	/* A node agent is no candidate for a lease, whatever it claims. */
	if (node_identity_is_reserved(msg.agent))
		msg.actuates = VALUE_UNDEF;
	(void)liveness_touch(call->server->registry, call->agent, clock_mono_ns());
	message.fields = wire_object(call->arena,
	    WIRE_FIELDS(request, .cmd = value_string_c("agent register"),
		.args = wire_object(call->arena,
		    ARGS_FIELDS(register_agent, .agent = value_string(msg.agent),
			.region = value_string(msg.region), .program = value_string(msg.program),
			.format = msg.format == 0 ? VALUE_UNDEF : wire_u64(call->arena, msg.format),
			.labels = msg.labels, .actuates = msg.actuates))));
	request->owner = call;
	request->respond = on_registered;
	request->principal = str_from_c(arena_printf(request->arena, "agent@%llu",
	    (unsigned long long)call->server->rt->config->id));
	request_start(request, &message);
}

static size_t
part_bytes(uint64_t preferred)
{
	return MIN(MAX(preferred, (uint64_t)WIRE_PART_BYTES_MIN), (uint64_t)WIRE_PART_BYTES_MAX);
}

/* A catch-up request. A region can have megabytes of state, so a worker reads
 * it in pages. */
struct catch_up_job {
	struct agent_request *call;
	struct wire_catch_up msg;
	bool is_first_timeline;
	struct buf response;
};

static void
encode_catch_up(struct catch_up_job *job, enum err e, const struct state_feed *feed,
    const struct diag *diag)
{
	struct agent_request *call = job->call;
	struct value changes = feed->changes;
	struct diag error = { 0 };
	struct buf body = { 0 };

	/* Rows resemble each other, so compression lets a catch-up outrun the changes that
	 * fill a link. */
	if (job->msg.gzip) {
		value_to_msgpack(changes, &body);
		gzip_compress(&body);
		changes = value_array(NULL, 0);
	}
	if (wire_encode_fields(WIRE_CAUGHT_UP,
		WIRE_FIELDS(caught_up, .code = value_string_c(err_name(e)),
		    .text = e == OK ? VALUE_UNDEF : value_string_c(diag->text),
		    .cluster = value_string_c(call->server->cluster_id),
		    .timeline = wire_u64(call->arena, feed->timeline),
		    .region = value_string(job->msg.region),
		    .revision = wire_u64(call->arena, feed->revision),
		    .snapshot = value_bool(feed->snapshot), .changes = changes,
		    .cursor = feed->cursor,
		    .first_timeline = job->is_first_timeline ? value_bool(true) : VALUE_UNDEF),
		buf_str(&body), &job->response, &error) != OK)
		log_error("cannot encode response to an agent: error=%s", error.text);
	buf_fini(&body);
}

/* Reads one page, on a worker. */
static void
catch_up_read(void *data)
{
	struct catch_up_job *job = data;
	const struct wire_catch_up *msg = &job->msg;
	const struct state_feed_query query = {
		.region = msg->region,
		.timeline = msg->timeline,
		.revision = msg->revision,
		.cursor = msg->cursor,
		.bytes = part_bytes(msg->bytes),
		.summary = msg->summary,
	};
	struct state_feed feed = { .cursor = VALUE_UNDEF, .changes = value_array(NULL, 0) };
	struct state_view *view;
	struct diag diag = { 0 };
	enum err e = replica_open_view(job->call->server->replica, &view, &diag);

	if (e == OK) {
		e = state_feed(view, &query, job->call->arena, &feed, &diag);
		job->is_first_timeline = agent_server_is_on_first_timeline(view, job->call->arena);
		state_view_close(view);
	}
	encode_catch_up(job, e, &feed, &diag);
}

static void
catch_up_done(void *data)
{
	struct catch_up_job *job = data;
	struct buf response = job->response;

	finish_request(job->call, buf_str(&response)); /* also frees `job` */
	buf_fini(&response);
}

static void
handle_catch_up(struct agent_request *call)
{
	struct catch_up_job *job = arena_zalloc(call->arena, sizeof(*job));
	const struct state_feed nothing = { .cursor = VALUE_UNDEF,
		.changes = value_array(NULL, 0) };
	struct diag diag = { 0 };
	enum err e;

	job->call = call;
	wire_catch_up_read(call->message.fields, &job->msg);
	(void)liveness_touch(call->server->registry, call->agent, clock_mono_ns());
	if (!agent_server_has_cluster_id(call->server))
		e = err_set(&diag, ERR_NOLEADER,
		    "this controller is joining a cluster and has no state yet");
	else if (net_pool_submit_for(call->server->rt->catch_up_pool,
		     region_key_region(call->agent), catch_up_read, catch_up_done, job) == OK)
		return;
	else
		e = err_set(&diag, ERR_BUSY, "too many agents are catching up: try again later");
	encode_catch_up(job, e, &nothing, &diag);
	catch_up_done(job);
}

static void
on_lease_response(struct request *request, enum err code, const char *text, struct value result,
    uint64_t revision, bool more)
{
	struct agent_request *call = request->owner;
	struct wire_leased msg; /* the lease service returns these fields */

	UNUSED(revision);
	UNUSED(more);
	wire_leased_read(code == OK ? result : VALUE_UNDEF, &msg);
	respond(call, WIRE_LEASED,
	    WIRE_FIELDS(leased, .code = value_string_c(err_name(code)), .text = wire_text_c(text),
		.leases = msg.leases, .revision = wire_u64(call->arena, msg.revision),
		.revoked = msg.revoked, .pod_cpu = msg.pod_cpu,
		.active = msg.active ? value_bool(true) : VALUE_UNDEF,
		.held_by_duplicate = msg.held_by_duplicate ? value_bool(true) : VALUE_UNDEF,
		.holder_is_stale = msg.holder_is_stale ? value_bool(true) : VALUE_UNDEF),
	    str_from("", 0));
	request_free(request);
}

/* Forwards a lease request to the leader, with a short timeout because a late
 * confirmation is useless. */
static void
handle_lease(struct agent_request *call)
{
	struct request *request = request_new(call->server->rpc);
	struct wire_message message = { .type = WIRE_FORWARD };
	struct value region = value_string(region_key_region(call->agent));
	struct wire_lease msg;

	wire_lease_read(call->message.fields, &msg);
	if (region.len != 0) /* A release follows the goodbye, and must not undo it. */
		liveness_touch(call->server->registry, call->agent, clock_mono_ns())->left =
		    msg.stopping;
	message.fields = wire_object(call->arena,
	    WIRE_FIELDS(request, .cmd = value_string_c("agent lease"),
		.args = value_object_with(call->arena, call->message.fields,
		    value_string_c("region"), region),
		.timeout_ms = value_int(LEASE_WAIT_MS)));
	request->owner = call;
	request->respond = on_lease_response;
	if (node_identity_is_reserved(region_key_name(call->agent))) {
		on_lease_response(request, ERR_DENIED, "a node agent cannot scale targets",
		    VALUE_UNDEF, 0, false);
		return;
	}
	request->principal = str_from_c(arena_printf(request->arena, "agent@%llu",
	    (unsigned long long)call->server->rt->config->id));
	request_start(request, &message);
}

static void
on_command_response(struct request *request, enum err code, const char *text, struct value result,
    uint64_t revision, bool more)
{
	UNUSED(revision);
	MUST(!more); /* No agent is authorized for a watch. */
	respond(request->owner, WIRE_COMMAND_RESULT,
	    WIRE_FIELDS(command_result, .code = value_string_c(err_name(code)),
		.text = wire_text_c(text), .result = result),
	    STR(""));
	request_free(request);
}

/* Runs an admin command, which the dispatcher authorizes like that of a user. */
static void
handle_command(struct agent_request *call)
{
	struct request *request = request_new(call->server->rpc);
	struct wire_message message = call->message; /* It has the fields of a request. */
	struct rpc_principal principal;

	principal_from_agent(call->agent, &principal);
	request_set_principal(request, &principal);
	request->owner = call;
	request->respond = on_command_response;
	if (message.body.len != 0)
		message.fields = value_object_with(call->arena, message.fields,
		    value_string_c("timeout_ms"), value_int(BUNDLE_WAIT_MS));
	request_start(request, &message);
}

struct blob_scan {
	struct agent_server *server;
	const char *region; /* of the agent */
};

static struct str
fetchable_key(struct arena *arena, const char *region, struct str sha256)
{
	return str_from_c(arena_printf(arena, "%s " STR_FMT, region, STR_ARG(sha256)));
}

static void
add_fetchable(void *data, struct value row, struct arena *arena)
{
	const struct blob_scan *scan = data;
	struct agent_server *server = scan->server;
	struct row_document document; /* version rows have the same sha256 field */

	row_document_read(row, &document);
	if (!map_has(&server->fetchable, fetchable_key(arena, scan->region, document.sha256)))
		(void)map_put(&server->fetchable,
		    fetchable_key(server->fetchable_keys, scan->region, document.sha256), NULL);
}

/* Authorizes a download: the blob must be a bundle or document of "*", of the agent's region, or of
 * one of its namespaces. All of those are remembered, since an agent that starts needs many. */
static enum err
authorize_fetch(struct agent_request *call, struct state_view *view, struct str sha256,
    struct diag *diag)
{
	static const enum state_table tables[] = { STATE_TABLE_VERSION, STATE_TABLE_DATA };
	const struct str regions[] = { str_from_c(call->peer.region), STR("*") };
	const struct str key = fetchable_key(call->arena, call->peer.region, sha256);
	struct blob_scan scan = { call->server, call->peer.region };
	enum err e = OK;

	if (!call->peer.authenticated || map_has(&call->server->fetchable, key))
		return OK;
	for (size_t r = 0; r < ARRAY_LEN(regions); r++)
		for (size_t t = 0; e == OK && t < ARRAY_LEN(tables); t++)
			e = table_scan_part(view, tables[t],
			    (struct state_list_query){
				.region = regions[r], .with_namespaces = true },
			    NULL, add_fetchable, &scan, diag);
	if (e != OK || map_has(&call->server->fetchable, key))
		return e;
	return err_set(diag, ERR_NOTFOUND, "region %s has no bundle or document with this digest",
	    call->peer.region);
}

static void
handle_fetch(struct agent_request *call)
{
	struct wire_fetch msg;
	uint64_t size = 0;
	struct state_view *view;
	struct buf chunk = { 0 };
	struct diag diag = { 0 };
	enum err e = replica_open_view(call->server->replica, &view, &diag);

	wire_fetch_read(call->message.fields, &msg);
	if (e == OK) {
		e = authorize_fetch(call, view, msg.sha256, &diag);
		if (e == OK)
			e = state_bundle_read(view, msg.sha256, msg.offset, part_bytes(msg.bytes),
			    &chunk, &size, &diag);
		state_view_close(view);
	}
	respond(call, WIRE_FETCHED,
	    WIRE_FIELDS(fetched, .code = value_string_c(err_name(e)),
		.text = e == OK ? VALUE_UNDEF : value_string_c(diag.text),
		.sha256 = value_string(msg.sha256), .offset = wire_u64(call->arena, msg.offset),
		.size = wire_u64(call->arena, size)),
	    buf_str(&chunk));
	buf_fini(&chunk);
}

/* Renews the certificate of an authenticated agent, for the same identity. */
static void
handle_renew_certificate(struct agent_request *call)
{
	struct value certificate = VALUE_UNDEF, authorities = VALUE_UNDEF;
	struct cert_order order = {
		.region = call->peer.region, .agent = call->peer.agent, .renewed = call->identity
	};
	struct wire_certify msg;
	struct diag diag = { 0 };
	enum err e;

	wire_certify_read(call->message.fields, &msg);
	order.request = msg.request;
	e = !call->peer.authenticated ?
	    err_set(&diag, ERR_DENIED, "certificate renewal requires a client certificate") :
	    cert_issuer_sign(call->server->rt, call->arena, &order, &certificate, &authorities,
		&diag);
	respond(call, WIRE_CERTIFIED,
	    WIRE_FIELDS(certified, .code = value_string_c(err_name(e)),
		.text = e == OK ? VALUE_UNDEF : value_string_c(diag.text),
		.certificate = certificate, .authorities = authorities),
	    str_from("", 0));
}

static void
respond_ack(struct agent_request *call, enum err code, bool duplicate_id)
{
	respond(call, WIRE_ACKED,
	    WIRE_FIELDS(acked, .code = value_string_c(err_name(code)),
		.duplicate_id = duplicate_id ? value_bool(true) : VALUE_UNDEF),
	    str_from("", 0));
}

static void
handle_ack(struct agent_request *call)
{
	struct wire_ack msg;
	struct agent_liveness *liveness;

	wire_ack_read(call->message.fields, &msg);
	liveness = liveness_touch(call->server->registry, call->agent, clock_mono_ns());
	liveness->revision = msg.timeline == replica_timeline(call->server->replica) ?
	    msg.revision :
	    0;
	liveness->refused = msg.rejected_revision;
	(void)snprintf(liveness->reason, sizeof(liveness->reason), STR_FMT, STR_ARG(msg.reason));
	if (liveness->refused != 0)
		log_warn("agent rejected a revision: agent=" STR_FMT " revision=%llu error=%s",
		    STR_ARG(call->agent), (unsigned long long)liveness->refused, liveness->reason);
	respond_ack(call,
	    agent_is_unregistered(call->server->replica, call->agent) ? ERR_NOTFOUND : OK,
	    liveness->duplicate_ns != 0);
}

static void
handle_goodbye(struct agent_request *call)
{
	struct wire_bye msg;

	wire_bye_read(call->message.fields, &msg);
	/* Do not block on the mutex. The next review of the losses finds the agent gone too. */
	if (windows_trylock(call->server->windows)) {
		window_store_agent_left(windows_store(call->server->windows), call->agent,
		    msg.epoch);
		windows_unlock(call->server->windows);
	}
	liveness_touch(call->server->registry, call->agent, clock_mono_ns())->left = true;
	respond_ack(call, OK, false);
}

static const struct {
	enum wire_type type;
	void (*handle)(struct agent_request *call);
} handlers[] = {
	{ WIRE_ENROLL, handle_register },
	{ WIRE_CATCH_UP, handle_catch_up },
	{ WIRE_FETCH, handle_fetch },
	{ WIRE_LEASE, handle_lease },
	{ WIRE_CERTIFY, handle_renew_certificate },
	{ WIRE_COMMAND, handle_command },
	{ WIRE_ACK, handle_ack },
	{ WIRE_BYE, handle_goodbye },
};

/* Returns the region of the only registered agent with this ID, or else the region that
 * the sending process names in its reports. The result is empty if neither is known. */
static struct str
find_region(const struct agent_request *call, struct str id)
{
	struct wire_bye process; /* Lease requests have the same `epoch` field. */
	struct value row = VALUE_UNDEF;
	struct state_view *view;
	struct row_agent agent;

	if (replica_open_view(call->server->replica, &view, NULL) == OK) {
		(void)state_get(view, STATE_TABLE_AGENT, id, call->arena, &row, NULL);
		state_view_close(view);
	}
	row_agent_read(row, &agent);
	wire_bye_read(call->message.fields, &process);
	return agent.known ? agent.region :
			     liveness_find_region(call->server->registry, id, process.epoch);
}

/* Sets the sender's key, or returns false if its ID is invalid. Some requests name no
 * region, which matters without a certificate. */
static bool
identify_sender(struct agent_request *call, struct diag *diag)
{
	struct wire_agent_identity sender;

	wire_agent_identity_read(call->message.fields, &sender);
	if (name_check(NAME_ID, sender.agent, "agent ID", diag) != OK)
		return false;
	if (call->peer.authenticated)
		sender.region = str_from_c(call->peer.region);
	else if (!name_is_valid(NAME_ID, sender.region))
		sender.region = find_region(call, sender.agent);
	call->agent = agent_key_write(arena_alloc(call->arena, AGENT_KEY_BYTES), sender.region,
	    sender.agent);
	return true;
}

static void
on_request(void *owner, struct sp_request *request, const struct pki_identity *identity,
    struct str bytes)
{
	struct agent_server *server = owner;
	struct arena *arena = arena_new();
	struct agent_request *call = arena_zalloc(arena, sizeof(*call));
	struct diag diag = { 0 };
	struct str msg = str_from(arena_memdup(arena, bytes.p, bytes.len), bytes.len);
	size_t i;

	*call = (struct agent_request){ .server = server,
		.arena = arena,
		.peer = agent_peer_from(identity),
		.identity = identity,
		.request = request };
	if (wire_decode(arena, msg, WIRE_CHANNEL_AGENT, &call->message, &diag) == OK &&
	    agent_peer_check(&call->peer, call->message.fields, &diag) == OK &&
	    identify_sender(call, &diag)) {
		for (i = 0; i < ARRAY_LEN(handlers); i++) {
			if (handlers[i].type == call->message.type) {
				handlers[i].handle(call);
				return;
			}
		}
		err_set(&diag, ERR_INVAL, "unexpected %s message",
		    wire_type_name(call->message.type));
	}
	log_warn("invalid agent request: error=%s", diag.text);
	respond(call, WIRE_ACKED,
	    WIRE_FIELDS(acked, .code = value_string_c(err_name(diag.code)),
		.text = value_string_c(diag.text)),
	    str_from("", 0));
}

static void
on_report(void *owner, struct sp_request *request, const struct pki_identity *identity,
    struct str bytes)
{
	const struct agent_peer peer = agent_peer_from(identity);

	if (bytes.len > PLAIN_CHECK_IN_BYTES || !check_in_handle(owner, request, &peer, bytes))
		ingest_handle_report(owner, request, identity, bytes);
}

/* Lifecycle */

static void
on_rejected(void *owner, unsigned count, const char *host, const char *error)
{
	struct agent_server *server = owner;
	uint64_t cause = hash_bytes(error, strlen(error));

	check_in_note_failure(server, host, error);
	/* A new cause is logged at once. This runs at most once per second. */
	if (cause != server->rejected_cause)
		server->rejected_warning.last_logged_ns = 0;
	server->rejected_cause = cause;
	server->n_rejected += count;
	log_warn_ratelimited(&server->rejected_warning,
	    "closed a connection on the agent port: total=%u address=%s error=%s",
	    server->n_rejected, host, error);
}

enum err
agent_server_open(const struct runtime *rt, struct replica *replica, struct rpc *rpc,
    struct windows *windows, struct agent_registry *registry, struct agent_server **ret,
    struct diag *diag)
{
	struct agent_server *server = mem_zalloc(sizeof(*server));
	struct diag cause = { 0 };
	enum err e;

	*server = (struct agent_server){
		.rt = rt, .replica = replica, .rpc = rpc, .windows = windows, .registry = registry
	};
	server->rejected_warning.log = daemon_log_warning;
	server->dropped_warning.log = daemon_log_warning;
	e = sp_server_open(rt->loop,
	    &(struct sp_server_config){ .address = rt->config->agent_address,
		.pki = rt->pki,
		.insecure = rt->config->insecure,
		.on_rpc = on_request,
		.on_report = on_report,
		.on_rejected = on_rejected,
		.owner = server },
	    &server->sockets, &cause);
	if (e != OK) {
		mem_free(server);
		return err_set(diag, e, "agent-address: %s", cause.text);
	}
	server->fetchable_keys = arena_new();
	server->losses = agent_losses_new(rt, replica, windows, registry);
	ingest_open(server);
	server->flush_timer = net_timer_new(rt->loop, publisher_flush, server);
	server->timer = net_timer_new(rt->loop, on_timer, server);
	net_timer_start(server->timer, HEARTBEAT_INTERVAL_MS, HEARTBEAT_INTERVAL_MS);
	replica_subscribe(replica,
	    &(struct replica_subscriber){ .on_applied = publisher_on_applied, .data = server });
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
	agent_losses_free(server->losses);
	server->losses = NULL;
	sp_server_close(server->sockets);
	server->sockets = NULL;
	map_fini(&server->fetchable);
	arena_free(server->fetchable_keys);
	server->fetchable_keys = NULL;
}
