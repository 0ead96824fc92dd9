/* Subscription to one controller's change feed, with gap detection, catch-up
 * and failover. It also sends the agent's other requests: registration,
 * acknowledgments, leases, downloads and certificate renewal.
 *
 *   dial --> SYNCING --caught up--> READY --gap--> SYNCING
 *
 * If the controller is silent or has lost the leader, the agent dials the next
 * one, at most once per second. Publications and heartbeats (ticks) are only
 * hints: (timeline, revision) is authoritative, and missing changes are
 * requested.
 *
 * Requests never time out. nng resends them to whichever controller is dialed,
 * and they are idempotent. At most one request of each kind is pending, so that
 * those that need a leader cannot crowd out the others.
 *
 * The agent follows the summary feed until it needs decisions (feed_choice.c). It then
 * stays on the full feed, because each change of feeds costs a snapshot.
 *
 * Messages from another cluster or an older timeline are ignored and do not
 * count as contact. A cache that has left the cluster's history is reloaded
 * (divergence.c). */
#include "agent/sync/internal.h"
#include "regent/version.h"

enum {
	ACK_INTERVAL_S = 5, /* Interval of acknowledgments while nothing changes. */
	/* The agent registers again after one to two times this interval. */
	REGISTER_INTERVAL_S = 6 * 3600,
	FAILOVER_MIN_MS = 1000, /* Minimum time between failovers. */
	FAILOVER_JITTER_MS = 500,
	TIMEOUT_FACTOR_MAX = 4, /* Multiple of controller-timeout. */
	BACKOFF_ROUNDS_MAX = 3, /* Rounds after which the timeout stops growing. */
	DUPLICATE_LOG_INTERVAL_S = 600, /* Interval for logging a duplicate agent ID. */
};

enum subscription_state { STATE_SYNCING, STATE_READY };

/* Kinds of request. At most one of each is pending. */
enum request_kind {
	REQUEST_CATCH_UP,
	REQUEST_REGISTER,
	REQUEST_ACK,
	REQUEST_GOODBYE,
	REQUEST_FETCH,
	REQUEST_LEASE,
	REQUEST_CERTIFICATE,
	REQUEST__COUNT
};
_Static_assert((int)REQUEST__COUNT <= (int)SP_REQUESTS_MAX,
    "every kind of request can be pending at once");

struct request_slot { /* The pending request of one kind. */
	struct subscription *subscription;
	void (*on_response)(struct subscription *sub, struct str bytes);
	bool pending;
};

struct subscription {
	struct agent_sync *sync;
	struct sp_client *feed, *rpc;
	enum subscription_state state;
	size_t controller; /* Index into the runtime's `controllers`. */
	int64_t dialed_ns, heartbeat_ns; /* Both are monotonic. */
	bool has_region_stream; /* The last heartbeat was for this region's own stream. */
	struct request_slot requests[REQUEST__COUNT];
	bool registered, foreign_logged;
	int64_t registered_ns; /* Time of the last registration request. */
	uint64_t rejected_revision; /* The revision that failed validation, or 0. */
	char rejection[DIAG_TEXT_MAX];
	int64_t lease_requested_ns; /* When the pending lease request was sent (clock_boot_ns). */
	bool renewal_is_due; /* A poll has passed since the leases were last renewed. */
	bool duplicate_id; /* A controller sees two agents with this ID. */
	bool awaits_old_lease; /* The previous process's lease on the ID has not expired yet. */
	int64_t duplicate_logged_ns; /* Monotonic; 0 if never logged. */
	agent_sync_fn *on_goodbye;
	void *goodbye_arg;
	int64_t acked_ns;
	uint64_t acked; /* The last acknowledged revision. */
	/* The pages of a catch-up response, collected until the last one arrives. */
	struct arena *pages_arena;
	VEC(struct value) changes;
	size_t pages_bytes;
	struct value cursor; /* Continuation token for the next page. */
	bool pages_are_summary; /* The feed for which the last page was requested. */
	bool reloading; /* The catch-up requests a snapshot, whatever the cache has. */
	uint64_t reload_revision; /* The cache's revision when that started. */
	struct divergence divergence;
	unsigned failovers; /* Failovers since the last contact with a leader. */
};

/* -- Requests and catch-up -------------------------------------------------- */

static void request_catch_up(struct subscription *sub);

static void
discard_pages(struct subscription *sub)
{
	arena_free(sub->pages_arena);
	sub->pages_arena = NULL;
	sub->changes.items = NULL;
	sub->changes.n = sub->changes.cap = 0;
	sub->pages_bytes = 0;
	sub->cursor = VALUE_UNDEF;
	sub->reloading = false;
}

static void
dispatch_response(void *arg, struct str bytes)
{
	struct request_slot *slot = arg;

	slot->pending = false;
	slot->on_response(slot->subscription, bytes);
}

static void
send_request(struct subscription *sub, enum request_kind kind, enum wire_type type,
    const struct wire_field fields[],
    void (*on_response)(struct subscription *sub, struct str bytes))
{
	struct request_slot *slot = &sub->requests[kind];
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (slot->pending)
		return;
	slot->subscription = sub;
	slot->on_response = on_response;
	if (wire_encode_fields(type, fields, str_from("", 0), &bytes, &diag) != OK)
		log_error("cannot encode a request: error=%s", diag.text);
	else
		slot->pending = sp_client_request(sub->rpc, buf_str(&bytes), dispatch_response,
				    slot) == OK;
	buf_fini(&bytes);
}

static void
reject_revision(struct subscription *sub, uint64_t revision, const struct diag *diag)
{
	sub->rejected_revision = revision;
	IGNORE_RESULT(snprintf(sub->rejection, sizeof(sub->rejection), "%s", diag->text));
	sub->acked_ns = 0; /* Report the rejection at the next poll. */
	log_warn("rejected an update, keeping the last good state: revision=%llu error=%s",
	    (unsigned long long)revision, diag->text);
}

static void
mark_ready(struct subscription *sub)
{
	struct agent_sync *sync = sub->sync;

	if (state_cache_needs_snapshot(sync->cache))
		return;
	sub->state = STATE_READY;
	metric_set(sync->runtime->metrics, METRIC_FEED_REVISION, NULL, NULL,
	    (double)state_cache_revision(sync->cache));
	admission_on_synced(sync->breakers);
}

static void
select_feed(struct subscription *sub, bool summary)
{
	char name[SP_FEED_NAME_SIZE];

	state_cache_set_feed(sub->sync->cache, summary);
	sp_feed_name(name, str_from_c(sub->sync->runtime->config->region), summary);
	sp_subscriber_set_feed(sub->feed, name);
}

/* Changes to the full feed if an update has made that necessary. */
static void
upgrade_feed(struct subscription *sub)
{
	const struct agent_runtime *runtime = sub->sync->runtime;

	if (!state_cache_is_summary(sub->sync->cache) ||
	    !feed_needs_decisions(runtime->config, sub->sync->cache))
		return;
	select_feed(sub, false);
	sp_client_dial(sub->feed, runtime->controllers[sub->controller]);
	discard_pages(sub);
	request_catch_up(sub);
}

/* The snapshot must reach the disk before the need for it is forgotten there. The writer
 * keeps that order. */
static void
finish_reload(struct agent_sync *sync)
{
	agent_state_save(sync->state);
	actuator_refresh(sync->actuator); /* `on_change` may have deferred it. */
	actuator_rewind(sync->actuator);
	divergence_on_snapshot(&sync->subscription->divergence, clock_mono_ns());
}

/* Applies the collected pages of a complete catch-up response. */
static void
apply_catch_up(struct subscription *sub, const struct wire_caught_up *decoded)
{
	struct agent_sync *sync = sub->sync;
	struct diag diag = { 0 };
	uint64_t revision = state_cache_revision(sync->cache);
	/* A snapshot that a publication has overtaken is requested again. */
	bool revoked = sub->reloading && decoded->snapshot &&
	    check_in_needs_snapshot(sync, sub->controller) &&
	    (revision == sub->reload_revision || revision <= decoded->revision);
	bool rewind = revoked ||
	    (decoded->snapshot &&
		divergence_accepts(&sub->divergence, sync->cache,
		    (struct feed_position){ decoded->timeline, decoded->revision }));

	if (rewind)
		state_cache_rewind(sync->cache);
	switch (state_cache_apply_catch_up(sync->cache, decoded->cluster, decoded->timeline,
	    decoded->revision, decoded->snapshot, value_array(sub->changes.items, sub->changes.n),
	    &diag)) {
	case STATE_CACHE_APPLIED:
		sub->rejected_revision = 0;
		mark_ready(sub);
		upgrade_feed(sub);
		waker_refresh(sync);
		sync->on_change(sync->on_change_arg);
		if (rewind)
			finish_reload(sync);
		if (revoked)
			check_in_on_snapshot(sync);
		break;
	case STATE_CACHE_STALE: /* A publication arrived first. */
		mark_ready(sub);
		break;
	case STATE_CACHE_GAP:
	case STATE_CACHE_REJECTED:
		reject_revision(sub, decoded->revision, &diag);
		break;
	}
	discard_pages(sub);
}

static struct str
reason_or_default(struct str text)
{
	return text.p != NULL ? text : STR("no reason given");
}

/* Collects one page of a catch-up response. Returns false if it is unusable. */
static bool
collect_page(struct subscription *sub, struct str bytes, struct wire_caught_up *decoded)
{
	struct wire_message message;
	struct diag diag = { 0 };
	struct str copy;
	uint32_t i;

	if (sub->pages_arena == NULL)
		sub->pages_arena = arena_new();
	copy = str_from(arena_memdup(sub->pages_arena, bytes.p, bytes.len), bytes.len);
	if (wire_decode(sub->pages_arena, copy, WIRE_CHANNEL_AGENT, &message, &diag) != OK ||
	    message.type != WIRE_CAUGHT_UP) {
		log_warn("invalid catch-up response: error=%s", diag.text);
		return false;
	}
	wire_caught_up_read(message.fields, decoded);
	if (!str_eq_c(decoded->code, "OK")) {
		log_info("cannot catch up yet: error=" STR_FMT,
		    STR_ARG(reason_or_default(decoded->text)));
		return false;
	}
	if (state_cache_is_foreign(sub->sync->cache, decoded->cluster))
		return false;
	sub->pages_bytes += bytes.len;
	if (sub->pages_bytes > STATE_CACHE_BYTES_MAX) {
		err_set(&diag, ERR_LIMIT, "the region's state exceeds %d bytes",
		    STATE_CACHE_BYTES_MAX);
		reject_revision(sub, decoded->revision, &diag);
		return false;
	}
	for (i = 0; i < decoded->changes.len; i++)
		avec_push(sub->pages_arena, &sub->changes, decoded->changes.items[i]);
	sub->cursor = decoded->cursor;
	return true;
}

static void
on_caught_up(struct subscription *sub, struct str bytes)
{
	struct wire_caught_up decoded = { .code = STR("") };

	if (sub->pages_are_summary != state_cache_is_summary(sub->sync->cache)) {
		request_catch_up(sub);
	} else if (!collect_page(sub, bytes, &decoded)) {
		/* The next heartbeat triggers a retry. It resumes if the controller was
		 * only busy, and restarts otherwise. */
		if (!str_eq_c(decoded.code, err_name(ERR_BUSY)))
			discard_pages(sub);
	} else if (value_defined(decoded.cursor)) {
		request_catch_up(sub);
	} else {
		apply_catch_up(sub, &decoded);
	}
}

static void
request_catch_up(struct subscription *sub)
{
	struct agent_sync *sync = sub->sync;
	struct arena *arena = arena_new();
	bool whole = sub->reloading || state_cache_needs_snapshot(sync->cache);
	bool summary = state_cache_is_summary(sync->cache);
	const struct wire_field *fields = WIRE_FIELDS(catch_up,
	    .agent = value_string_c(sync->runtime->config->id),
	    .region = value_string_c(sync->runtime->config->region),
	    .timeline = wire_u64(arena, whole ? 0 : state_cache_timeline(sync->cache)),
	    .revision = wire_u64(arena, whole ? 0 : state_cache_revision(sync->cache)),
	    .cursor = sub->cursor, .summary = value_bool(summary));

	if (!sub->requests[REQUEST_CATCH_UP].pending)
		sub->pages_are_summary = summary;
	sub->state = STATE_SYNCING;
	send_request(sub, REQUEST_CATCH_UP, WIRE_CATCH_UP, fields, on_caught_up);
	arena_free(arena);
}

/* Starts or resumes replacing a state that has diverged, or that a revoked member may
 * have sent. */
static void
poll_reload(struct subscription *sub)
{
	if (sub->requests[REQUEST_CATCH_UP].pending || sub->rejected_revision != 0 ||
	    (!check_in_needs_snapshot(sub->sync, sub->controller) &&
		!divergence_needs_snapshot(&sub->divergence, sub->sync->cache)))
		return;
	if (!sub->reloading) {
		discard_pages(sub);
		sub->reloading = true;
		sub->reload_revision = state_cache_revision(sub->sync->cache);
	}
	request_catch_up(sub);
}

/* -- Registration and acknowledgments --------------------------------------- */

static void
on_registered(struct subscription *sub, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct wire_enrolled decoded;
	struct diag diag = { 0 };

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, &diag) == OK &&
	    message.type == WIRE_ENROLLED) {
		wire_enrolled_read(message.fields, &decoded);
		sub->registered = str_eq_c(decoded.code, "OK");
		if (!sub->registered)
			log_info("cannot register yet: error=" STR_FMT,
			    STR_ARG(reason_or_default(decoded.text)));
	}
	arena_free(arena);
	agent_sync_claim_leases(sub->sync);
}

static void
request_registration(struct subscription *sub)
{
	struct agent_sync *sync = sub->sync;
	struct arena *arena = arena_new();
	const struct wire_field *fields = WIRE_FIELDS(enroll,
	    .agent = value_string_c(sync->runtime->config->id),
	    .region = value_string_c(sync->runtime->config->region),
	    .epoch = wire_u64(arena, sync->runtime->epoch),
	    .program = value_string_c("regent-agent " REGENT_VERSION),
	    .labels = agent_labels(sync->runtime->config, arena),
	    .actuates = actuator_can_scale(sync->actuator) ? actuator_scope(sync->actuator, arena) :
							     VALUE_UNDEF);

	sub->registered_ns = clock_mono_ns();
	send_request(sub, REQUEST_REGISTER, WIRE_ENROLL, fields, on_registered);
	arena_free(arena);
}

static void
set_duplicate_id(struct subscription *sub, bool duplicate)
{
	int64_t now_ns = clock_mono_ns();

	sub->duplicate_id = duplicate;
	if (!duplicate ||
	    (sub->duplicate_logged_ns != 0 &&
		now_ns - sub->duplicate_logged_ns < DUPLICATE_LOG_INTERVAL_S * NS_PER_S))
		return;
	sub->duplicate_logged_ns = now_ns;
	log_error("another agent has the same ID; give each its own --id: agent=%s scaling=%s",
	    sub->sync->runtime->config->id,
	    !connectivity_id_is_taken(sub->sync->connectivity) ? "enabled" : "disabled");
}

static void
on_acked(struct subscription *sub, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct wire_acked decoded;

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, NULL) == OK &&
	    message.type == WIRE_ACKED) {
		wire_acked_read(message.fields, &decoded);
		set_duplicate_id(sub, decoded.duplicate_id);
		/* The agent was deleted while running. A response from before its
		 * registration proves nothing. */
		if (sub->registered && str_eq_c(decoded.code, err_name(ERR_NOTFOUND)))
			request_registration(sub);
	}
	arena_free(arena);
}

static void
on_goodbye_response(struct subscription *sub, struct str bytes)
{
	UNUSED(bytes);
	sub->on_goodbye(sub->goodbye_arg);
}

static void
send_ack(struct subscription *sub)
{
	struct agent_sync *sync = sub->sync;
	struct arena *arena = arena_new();
	const struct wire_field *fields = WIRE_FIELDS(ack,
	    .agent = value_string_c(sync->runtime->config->id),
	    .region = value_string_c(sync->runtime->config->region),
	    .timeline = wire_u64(arena, state_cache_timeline(sync->cache)),
	    .revision = wire_u64(arena, state_cache_revision(sync->cache)),
	    .rejected_revision = sub->rejected_revision == 0 ?
		VALUE_UNDEF :
		wire_u64(arena, sub->rejected_revision),
	    .reason = sub->rejected_revision == 0 ? VALUE_UNDEF : value_string_c(sub->rejection));

	send_request(sub, REQUEST_ACK, WIRE_ACK, fields, on_acked);
	sub->acked_ns = clock_mono_ns();
	sub->acked = state_cache_revision(sync->cache);
	arena_free(arena);
}

void
agent_sync_goodbye(struct agent_sync *sync, agent_sync_fn *on_ack, void *arg)
{
	struct arena *arena = arena_new();
	const struct wire_field *fields = WIRE_FIELDS(bye,
	    .agent = value_string_c(sync->runtime->config->id),
	    .epoch = wire_u64(arena, sync->runtime->epoch));

	sync->subscription->on_goodbye = on_ack;
	sync->subscription->goodbye_arg = arg;
	send_request(sync->subscription, REQUEST_GOODBYE, WIRE_BYE, fields, on_goodbye_response);
	arena_free(arena);
}

/* -- Leases ----------------------------------------------------------------- */

/* Records the ID's holder. After a crash the leader must wait for the
 * previous process's lease to expire, which is not a duplicate. */
static void
handle_id_lease(struct subscription *sub, bool taken, bool awaits_old_lease)
{
	connectivity_on_id_lease(sub->sync->connectivity, taken, sub->lease_requested_ns);
	if (awaits_old_lease && !sub->awaits_old_lease)
		log_info("scaling resumes in a few seconds, when the lease of the agent's previous "
			 "process has expired");
	sub->awaits_old_lease = awaits_old_lease;
	if (taken && !awaits_old_lease)
		set_duplicate_id(sub, true);
}

static void
on_leased(struct subscription *sub, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct wire_leased decoded = { .held_by_duplicate = false };
	struct diag diag = { 0 };

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, &diag) != OK ||
	    message.type != WIRE_LEASED)
		log_warn("invalid lease response: error=%s", diag.text);
	else
		wire_leased_read(message.fields, &decoded);
	if (str_eq_c(decoded.code, "OK")) {
		handle_id_lease(sub, decoded.held_by_duplicate, decoded.holder_is_stale);
		connectivity_set_active(sub->sync->connectivity, decoded.active);
		actuator_confirm_leases(sub->sync->actuator, decoded.leases,
		    sub->lease_requested_ns);
	}
	arena_free(arena);
	agent_sync_claim_leases(sub->sync);
}

bool
subscription_is_stale(const struct agent_sync *sync)
{
	return sync->subscription->state != STATE_READY ||
	    sync->subscription->rejected_revision != 0 ||
	    connectivity_is_disconnected(sync->connectivity);
}

/* Also renews the leases on the agent ID and on targets, if that is due. An agent that can
 * scale does so every second, which makes it a candidate for unassigned targets too. With a
 * stale state it claims nothing, because it may have missed a decision or an emergency stop. */
void
agent_sync_claim_leases(struct agent_sync *sync)
{
	struct subscription *sub = sync->subscription;
	struct arena *arena;

	if (!sub->registered || sub->requests[REQUEST_LEASE].pending ||
	    !actuator_can_scale(sync->actuator) || subscription_is_stale(sync) ||
	    (!sub->renewal_is_due && !actuator_has_new_claims(sync->actuator)))
		return;
	arena = arena_new();
	sub->lease_requested_ns = clock_boot_ns();
	send_request(sub, REQUEST_LEASE, WIRE_LEASE,
	    WIRE_FIELDS(lease, .agent = value_string_c(sync->runtime->config->id),
		.timeline = wire_u64(arena, state_cache_timeline(sync->cache)),
		.hook_ms = wire_u64(arena, sync->runtime->config->hook_ms),
		.leases = actuator_lease_claims(sync->actuator, !sub->renewal_is_due, arena),
		.settled = wire_u64(arena, actuator_settled_revision(sync->actuator)),
		.epoch = wire_u64(arena, sync->runtime->epoch),
		.active = connectivity_is_active(sync->connectivity) ? value_bool(true) :
								       VALUE_UNDEF,
		.exclusive = value_bool(connectivity_owns_id(sync->connectivity))),
	    on_leased);
	sub->renewal_is_due = false;
	arena_free(arena);
}

/* -- Certificate renewal ---------------------------------------------------- */

static void
on_certified(struct subscription *sub, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct wire_certified decoded;

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, NULL) == OK &&
	    message.type == WIRE_CERTIFIED) {
		wire_certified_read(message.fields, &decoded);
		certificate_renewal_finish(sub->sync, &decoded);
	}
	arena_free(arena);
}

static void
request_certificate(struct subscription *sub)
{
	const struct agent_config *config = sub->sync->runtime->config;
	struct buf request = { 0 };

	pki_renewal_request(sub->sync->runtime->pki, &request);
	send_request(sub, REQUEST_CERTIFICATE, WIRE_CERTIFY,
	    WIRE_FIELDS(certify, .agent = value_string_c(config->id),
		.request = value_string(buf_str(&request))),
	    on_certified);
	buf_fini(&request);
}

/* -- Bundle downloads ------------------------------------------------------- */

static void
on_fetched(struct subscription *sub, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct diag diag = { 0 };

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, &diag) == OK &&
	    message.type == WIRE_FETCHED)
		bundle_cache_on_chunk(sub->sync->bundles, &message);
	else
		log_warn("invalid download chunk: error=%s", diag.text);
	arena_free(arena);
}

void
subscription_fetch_chunk(void *arg, const char *sha256, uint64_t offset)
{
	struct agent_sync *sync = arg;
	struct arena *arena = arena_new();
	const struct wire_field *fields = WIRE_FIELDS(fetch,
	    .agent = value_string_c(sync->runtime->config->id), .sha256 = value_string_c(sha256),
	    .offset = wire_u64(arena, offset));

	send_request(sync->subscription, REQUEST_FETCH, WIRE_FETCH, fields, on_fetched);
	arena_free(arena);
}

/* -- Publications ----------------------------------------------------------- */

/* Requests a catch-up if the controller has something that the cache lacks. */
static void
handle_revision(struct subscription *sub, uint64_t timeline, uint64_t revision)
{
	const struct state_cache *copy = sub->sync->cache;
	bool newer = timeline > state_cache_timeline(copy) ||
	    revision > state_cache_revision(copy) ||
	    (revision == state_cache_revision(copy) && state_cache_needs_snapshot(copy));

	if (!newer && sub->state != STATE_READY)
		mark_ready(sub);
	/* Do not request a rejected revision again; wait for a newer one. */
	if (newer && (sub->rejected_revision == 0 || revision != sub->rejected_revision))
		request_catch_up(sub);
}

/* Applies a publication from this region's stream. */
static void
handle_changes(struct subscription *sub, const struct wire_publish *decoded)
{
	struct agent_sync *sync = sub->sync;
	struct diag diag = { 0 };

	switch (state_cache_apply_changes(sync->cache, decoded->timeline, decoded->previous,
	    decoded->revision, decoded->changes, &diag)) {
	case STATE_CACHE_APPLIED:
		sub->rejected_revision = 0;
		metric_set(sync->runtime->metrics, METRIC_FEED_REVISION, NULL, NULL,
		    (double)decoded->revision);
		upgrade_feed(sub);
		waker_refresh(sync);
		sync->on_change(sync->on_change_arg);
		break;
	case STATE_CACHE_STALE:
		break;
	case STATE_CACHE_GAP:
		metric_add(sync->runtime->metrics, METRIC_FEED_GAPS, NULL, NULL,
		    !state_cache_needs_snapshot(sync->cache));
		handle_revision(sub, decoded->timeline, decoded->revision);
		break;
	case STATE_CACHE_REJECTED:
		reject_revision(sub, decoded->revision, &diag);
		break;
	}
}

/* Returns true if a message is for this region, cluster and timeline. */
static bool
is_relevant(struct subscription *sub, const struct wire_tick *decoded)
{
	if (!str_eq_c(decoded->region, sub->sync->runtime->config->region) &&
	    !str_eq_c(decoded->region, "*"))
		return false;
	if (decoded->timeline < state_cache_timeline(sub->sync->cache))
		return false;
	if (!state_cache_is_foreign(sub->sync->cache, decoded->cluster))
		return true;
	state_cache_accept_successor(sub->sync->cache, decoded->cluster, decoded->ancestors);
	if (!state_cache_is_foreign(sub->sync->cache, decoded->cluster))
		return true;
	if (decoded->member == 0)
		/* Wait for a heartbeat, which lists the cluster's predecessors. */
		return false;
	if (!sub->foreign_logged)
		log_error(
		    "the saved state is from another cluster; empty the data directory to follow "
		    "this controller: cluster=" STR_FMT " path=%s",
		    STR_ARG(decoded->cluster), sub->sync->runtime->config->data_dir);
	sub->foreign_logged = true;
	return false;
}

/* Handles a heartbeat. Its revision reveals a lost final publication, and its
 * leader age drives failover. A region without its own stream follows the
 * stream "*". */
static void
handle_heartbeat(struct subscription *sub, const struct wire_tick *decoded)
{
	const char *region = sub->sync->runtime->config->region;

	sub->heartbeat_ns = clock_mono_ns();
	connectivity_on_heartbeat(sub->sync->connectivity, decoded->leader_ms);
	if (connectivity_has_leader(sub->sync->connectivity))
		sub->failovers = 0;
	sub->has_region_stream = str_eq_c(decoded->region, region);
	handle_revision(sub, decoded->timeline, decoded->revision);
}

static void
handle_message(struct subscription *sub, const struct wire_message *message)
{
	struct wire_tick decoded; /* A publication has the same fields, except for the member. */
	struct wire_publish published;

	wire_tick_read(message->fields, &decoded);
	if (decoded.summary && !state_cache_is_summary(sub->sync->cache))
		return; /* It was queued before the change of feeds. */
	if (message->type == WIRE_TICK &&
	    !state_cache_is_foreign(sub->sync->cache, decoded.cluster))
		divergence_on_heartbeat(&sub->divergence, sub->sync->cache, &decoded,
		    clock_mono_ns());
	if (!is_relevant(sub, &decoded))
		return;
	wire_publish_read(message->fields, &published);
	if (message->type == WIRE_TICK)
		handle_heartbeat(sub, &decoded);
	else if (!str_eq_c(decoded.region, "*"))
		handle_changes(sub, &published);
	else if (!sub->has_region_stream)
		handle_revision(sub, decoded.timeline, decoded.revision);
}

static void
on_publication(void *owner, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct diag diag = { 0 };

	if (wire_decode(arena, bytes, WIRE_CHANNEL_FEED, &message, &diag) == OK)
		handle_message(owner, &message);
	else
		log_warn("invalid publication: error=%s", diag.text);
	arena_free(arena);
}

/* -- Failover --------------------------------------------------------------- */

void
subscription_redial(struct agent_sync *sync)
{
	struct subscription *sub = sync->subscription;
	const char *address = sync->runtime->controllers[sub->controller];

	sp_client_dial(sub->feed, address);
	sp_client_dial(sub->rpc, address);
	commands_dial(sync, address);
}

static void
dial_controller(struct subscription *sub)
{
	struct agent_sync *sync = sub->sync;

	subscription_redial(sync);
	sub->dialed_ns = sub->heartbeat_ns = clock_mono_ns();
	connectivity_on_dial(sync->connectivity);
	sub->registered = sub->foreign_logged = false;
	sub->rejected_revision = 0;
	sub->state = STATE_SYNCING;
}

/* A new connection also discards a registration that is in flight. */
void
agent_sync_register_again(struct agent_sync *sync)
{
	upgrade_feed(sync->subscription); /* The labels may have changed. */
	dial_controller(sync->subscription);
}

uint64_t
subscription_timeout_factor(uint64_t rounds, bool reachable)
{
	return reachable ?
	    (uint64_t)TIMEOUT_FACTOR_MAX << MIN(rounds, (uint64_t)BACKOFF_ROUNDS_MAX) :
	    MIN(rounds, (uint64_t)TIMEOUT_FACTOR_MAX - 1) + 1;
}

/* Returns the failover timeout, with jitter so that agents do not all move at
 * once. */
static int64_t
failover_timeout_ns(const struct subscription *sub)
{
	const struct agent_sync *sync = sub->sync;
	uint64_t mixed = rng_mix(sync->runtime->epoch + sub->failovers);
	uint64_t factor = subscription_timeout_factor(sub->failovers / sync->runtime->n_controllers,
	    connectivity_is_reachable(sync->connectivity, sub->controller));

	if (sync->runtime->n_controllers == 1)
		return INT64_MAX;
	return (int64_t)(MAX(sync->runtime->config->controller_timeout_ms * factor,
			     (uint64_t)FAILOVER_MIN_MS) +
		   mixed % FAILOVER_JITTER_MS) *
	    NS_PER_MS;
}

static void
fail_over(struct subscription *sub)
{
	struct agent_sync *sync = sub->sync;

	sub->controller = (sub->controller + 1) % sync->runtime->n_controllers;
	sub->failovers++;
	metric_add(sync->runtime->metrics, METRIC_CONTROLLER_CHANGES, NULL, NULL, 1);
	log_info("failing over to the next controller: address=%s",
	    sync->runtime->controllers[sub->controller]);
	dial_controller(sub);
}

void
agent_sync_poll(struct agent_sync *sync)
{
	struct subscription *sub = sync->subscription;
	int64_t now = clock_mono_ns();

	/* The reporter dials every controller, so it knows about the others. */
	for (size_t i = 0; i < sync->runtime->n_controllers; i++)
		connectivity_set_status(sync->connectivity, i,
		    i == sub->controller ? sp_client_status(sub->feed) : reporter_status(sync, i));
	connectivity_poll(sync->connectivity);
	check_in_poll(sync, sub->controller, sub->rejected_revision == 0 ? NULL : sub->rejection);
	metric_set(sync->runtime->metrics, METRIC_LEASES, NULL, NULL,
	    (double)actuator_count_leases(sync->actuator));
	sub->renewal_is_due = true;
	if (!connectivity_has_leader(sync->connectivity) &&
	    now - sub->dialed_ns > failover_timeout_ns(sub)) {
		fail_over(sub);
		return;
	}
	poll_reload(sub);
	/* Register periodically, because the controllers remove agents that
	 * stay away. */
	if (!sub->registered ||
	    now - sub->registered_ns > NS_PER_S *
		    (int64_t)(REGISTER_INTERVAL_S + sync->runtime->epoch % REGISTER_INTERVAL_S))
		request_registration(sub);
	agent_sync_claim_leases(sync);
	if (certificate_renewal_is_due(sync))
		request_certificate(sub);
	if (sub->acked != state_cache_revision(sync->cache) ||
	    now - sub->acked_ns > ACK_INTERVAL_S * NS_PER_S)
		send_ack(sub);
}

bool
agent_sync_is_current(const struct agent_sync *sync)
{
	return sync->subscription->state == STATE_READY;
}

struct value
agent_sync_status(const struct agent_sync *sync, struct arena *arena)
{
	const struct subscription *sub = sync->subscription;

	return OBJECT(arena,
	    { "controller", value_string_c(sync->runtime->controllers[sub->controller]) },
	    { "fresh", value_bool(connectivity_has_leader(sync->connectivity)) },
	    { "in_sync", value_bool(sub->state == STATE_READY) },
	    { "enrolled", value_bool(sub->registered) },
	    { "last_seen_ms", value_int((clock_mono_ns() - sub->heartbeat_ns) / NS_PER_MS) },
	    { "leader_ms", value_int(connectivity_leader_ms(sync->connectivity)) },
	    { "timeline", wire_u64(arena, state_cache_timeline(sync->cache)) },
	    { "revision", wire_u64(arena, state_cache_revision(sync->cache)) },
	    { "duplicate_id",
		sub->duplicate_id ||
			(connectivity_id_is_taken(sync->connectivity) && !sub->awaits_old_lease) ?
		    value_bool(true) :
		    VALUE_UNDEF },
	    { "members", value_copy(arena, check_in_members(sync)) },
	    { "connection_errors", connectivity_status(sync->connectivity, arena) });
}

void
subscription_open(struct agent_sync *sync)
{
	const struct agent_runtime *runtime = sync->runtime;
	struct subscription *sub = mem_zalloc(sizeof(*sub));

	sync->subscription = sub;
	sub->sync = sync;
	sub->controller = (size_t)(runtime->epoch % runtime->n_controllers);
	sub->feed = sp_subscriber_new(runtime->loop, runtime->pki, runtime->config->region,
	    on_publication, sub);
	select_feed(sub, !feed_needs_decisions(runtime->config, sync->cache));
	sub->rpc = sp_requester_new(runtime->loop, runtime->pki, SP_RPC);
	dial_controller(sub);
}

void
subscription_close(struct agent_sync *sync)
{
	struct subscription *sub = sync->subscription;

	sp_client_close(sub->feed);
	sp_client_close(sub->rpc);
	discard_pages(sub);
	mem_free(sub);
	sync->subscription = NULL;
}
