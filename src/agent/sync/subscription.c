/* The feed: publications of one controller, applied in order.
 *
 *	dial --> SYNCING --caught up--> READY --gap--> SYNCING
 *
 * One controller is listened to. When it falls silent, or does not hear the
 * leader, the next one is dialled, at most one a second. Publications and
 * ticks are hints: what counts is (timeline, revision), and whatever is
 * missing is asked for.
 *
 * A question is never given up: nng sends it again to whichever controller is
 * dialled, and answers are idempotent. So of each kind at most one is open:
 * otherwise those that only a leader can answer would leave no room for those
 * that every controller can.
 *
 * What is of another cluster, or of an older timeline than ours, is not
 * listened to at all, and does not count as contact. */
#include "agent/sync/internal.h"
#include "regent/version.h"

enum {
	FEED_ACK_S = 5, /* the newest revision is acknowledged so often */
	FEED_ENROL_S = 6 * 3600, /* and up to twice as long: it enrols again */
	FEED_MOVE_MS = 1000, /* at least between two moves */
	FEED_JITTER_MS = 500,
	FEED_PATIENCE_MAX = 4, /* times the configured silence */
	FEED_ROUNDS_MAX = 3, /* after which it grows no more */
	FEED_ALONE_S = 20, /* the only controller is dialled again so late, */
	FEED_ALONE_MAX = 4, /* and up to so many times later */
	FEED_TWIN_S = 600, /* another agent with our id is told so often */
};

enum feed_state { FEED_SYNCING, FEED_READY };

/* Questions, each open at most once. */
enum question { ASK_CATCH_UP, ASK_ENROL, ASK_ACK, ASK_BYE, ASK_FETCH,
	ASK_LEASE, ASK_CERTIFY, ASK__COUNT };

struct asking { /* of one question */
	struct subscription *feed;
	void (*on_answer)(struct subscription *feed, struct str bytes);
	bool open;
};

struct subscription {
	struct agent_sync *sync;
	struct bus *sub;
	struct rpc_client *link;
	enum feed_state state;
	size_t controller; /* which of agent->urls */
	int64_t dialled_ns, heard_ns; /* monotonic; heard: the last tick */
	bool own; /* that one said that our region has a stream of its own */
	struct asking asking[ASK__COUNT];
	bool enrolled, told_foreign;
	int64_t enrolled_ns; /* asked last */
	uint64_t refused; /* a revision that made no sense here; 0 = none */
	char why[DIAG_TEXT_MAX];
	int64_t leasing_ns; /* clock_boot_ns: when ASK_LEASE was asked */
	bool sole; /* as of the last tick */
	bool twin; /* a controller hears two of that id */
	bool waits; /* the id is its last start's for some seconds */
	int64_t twin_ns; /* monotonic: told last; 0 = not told */
	agent_sync_fn *bye_heard;
	void *goodbye_arg;
	int64_t acked_ns;
	uint64_t acked; /* the revision */
	/* Parts of a long answer, until the last one is there. */
	struct arena *parts_arena;
	VEC(struct value) parts;
	size_t parts_bytes;
	struct value place; /* of the next one */
	unsigned moves; /* in vain */
};

/* -- asking --------------------------------------------------------------- */

static void feed_ask(struct subscription *feed);

static void
parts_forget(struct subscription *feed)
{
	arena_free(feed->parts_arena);
	feed->parts_arena = NULL;
	feed->parts.items = NULL;
	feed->parts.n = feed->parts.cap = 0;
	feed->parts_bytes = 0;
	feed->place = VALUE_UNDEF;
}

/* A question that was lost is asked again at the next tick. */
static void
on_answer(void *arg, bool heard, struct str bytes)
{
	struct asking *asking = arg;
	struct subscription *feed = asking->feed;

	asking->open = false;
	if (heard)
		asking->on_answer(feed, bytes);
	else if (asking == &feed->asking[ASK_CATCH_UP])
		parts_forget(feed);
}

static void
feed_send(struct subscription *feed, enum question question, enum wire_type type,
    const struct wire_field fields[],
    void (*on_said)(struct subscription *feed, struct str bytes))
{
	struct asking *asking = &feed->asking[question];
	struct buf bytes = { 0 };
	struct diag diag = { 0 };

	if (asking->open)
		return;
	asking->feed = feed;
	asking->on_answer = on_said;
	if (wire_encode_fields(type, fields, str_from("", 0), &bytes, &diag) !=
	    OK)
		log_error("question: %s", diag.text);
	else
		asking->open = rpc_client_send(feed->link, buf_str(&bytes),
		    on_answer, asking) == OK;
	buf_fini(&bytes);
}

static void
feed_refuse(struct subscription *feed, uint64_t revision, const struct diag *diag)
{
	feed->refused = revision;
	IGNORE_RESULT(snprintf(feed->why, sizeof(feed->why), "%s", diag->text));
	feed->acked_ns = 0; /* tell it at the next tick */
	log_warn("revision %llu refused, the last good state stays: %s",
	    (unsigned long long)revision, diag->text);
}

static void
feed_ready(struct subscription *feed)
{
	struct agent_sync *sync = feed->sync;

	feed->state = FEED_READY;
	metric_set(sync->runtime->metrics, METRIC_FEED_REVISION, NULL, NULL,
	    (double)state_cache_revision(sync->cache));
	admission_on_synced(sync->breakers);
}

/* The answer is whole: `parts` are its changes. */
static void
caught_up_whole(struct subscription *feed, const struct wire_caught_up *said)
{
	struct agent_sync *sync = feed->sync;
	struct diag diag = { 0 };

	switch (state_cache_apply_catch_up(sync->cache, said->cluster,
	    said->timeline, said->revision, said->whole,
	    value_array(feed->parts.items, feed->parts.n), &diag)) {
	case STATE_CACHE_APPLIED:
		feed->refused = 0;
		feed_ready(feed);
		sync->on_change(sync->on_change_arg);
		break;
	case STATE_CACHE_STALE: /* a publication was quicker */
		feed_ready(feed);
		break;
	case STATE_CACHE_GAP:
	case STATE_CACHE_REJECTED:
		feed_refuse(feed, said->revision, &diag);
		break;
	}
	parts_forget(feed);
}

static struct str
reason_of(struct str text)
{
	return text.p != NULL ? text : STR("no reason given");
}

/* One part of an answer: false when it is of no use. */
static bool
take_part(struct subscription *feed, struct str bytes, struct wire_caught_up *said)
{
	struct wire_message message;
	struct diag diag = { 0 };
	struct str copy;
	uint32_t i;

	if (feed->parts_arena == NULL)
		feed->parts_arena = arena_new();
	copy = str_from(arena_memdup(feed->parts_arena, bytes.p, bytes.len),
	    bytes.len);
	if (wire_decode(feed->parts_arena, copy, WIRE_CHANNEL_AGENT, &message,
	    &diag) != OK || message.type != WIRE_CAUGHT_UP) {
		log_warn("an answer that makes no sense: %s", diag.text);
		return false;
	}
	wire_caught_up_read(message.fields, said);
	if (!str_eq_c(said->code, "OK")) {
		log_info("not caught up: " STR_FMT,
		    STR_ARG(reason_of(said->text)));
		return false;
	}
	if (state_cache_is_foreign(feed->sync->cache, said->cluster))
		return false;
	feed->parts_bytes += bytes.len;
	if (feed->parts_bytes > STATE_CACHE_BYTES_MAX) {
		err_set(&diag, ERR_LIMIT, "the state has more than %d bytes",
		    STATE_CACHE_BYTES_MAX);
		feed_refuse(feed, said->revision, &diag);
		return false;
	}
	for (i = 0; i < said->changes.len; i++)
		avec_push(feed->parts_arena, &feed->parts,
		    said->changes.items[i]);
	feed->place = said->place;
	return true;
}

static void
on_caught_up(struct subscription *feed, struct str bytes)
{
	struct wire_caught_up said = { .code = STR("") };

	connectivity_on_message(feed->sync->connectivity);
	if (!take_part(feed, bytes, &said)) {
		/* At the next tick: from the start, or where many join at once
		 * with what is here. */
		if (!str_eq_c(said.code, err_name(ERR_BUSY)))
			parts_forget(feed);
	} else if (value_defined(said.place)) {
		feed_ask(feed);
	} else {
		caught_up_whole(feed, &said);
	}
}

static void
feed_ask(struct subscription *feed)
{
	struct agent_sync *sync = feed->sync;
	struct arena *arena = arena_new();
	const struct wire_field *fields = WIRE_FIELDS(catch_up,
	    .agent = value_string_c(sync->runtime->config->id),
	    .region = value_string_c(sync->runtime->config->region),
	    .timeline = wire_u64(arena, state_cache_timeline(sync->cache)),
	    .revision = wire_u64(arena, state_cache_revision(sync->cache)),
	    .place = feed->place);

	feed->state = FEED_SYNCING;
	feed_send(feed, ASK_CATCH_UP, WIRE_CATCH_UP, fields, on_caught_up);
	arena_free(arena);
}

/* -- enrolling and acknowledging ------------------------------------------ */

static void
on_enrolled(struct subscription *feed, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct wire_enrolled said;
	struct diag diag = { 0 };

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message,
	    &diag) == OK && message.type == WIRE_ENROLLED) {
		wire_enrolled_read(message.fields, &said);
		feed->enrolled = str_eq_c(said.code, "OK");
		if (!feed->enrolled)
			log_info("not enrolled yet: " STR_FMT,
			    STR_ARG(reason_of(said.text)));
	}
	arena_free(arena);
}

static struct value
labels_value(const struct agent_sync *sync, struct arena *arena)
{
	const struct config_texts *labels = &sync->runtime->config->labels;
	struct value_pair *pairs = arena_array(arena, labels->n,
	    sizeof(*pairs));

	for (size_t i = 0; i < labels->n; i++) {
		const char *text = labels->items[i];
		const char *equals = strchr(text, '=');

		pairs[i] = (struct value_pair){
			value_string(str_from(text, (size_t)(equals - text))),
			value_string_c(equals + 1) };
	}
	return labels->n == 0 ? VALUE_UNDEF :
	    value_object_from(pairs, labels->n);
}

static void
feed_enrol(struct subscription *feed)
{
	struct agent_sync *sync = feed->sync;
	struct arena *arena = arena_new();
	const struct value any = value_string_c("*");
	const struct wire_field *fields = WIRE_FIELDS(enrol,
	    .agent = value_string_c(sync->runtime->config->id),
	    .region = value_string_c(sync->runtime->config->region),
	    .epoch = wire_u64(arena, sync->runtime->epoch),
	    .program = value_string_c("regent-agent " REGENT_VERSION),
	    .labels = labels_value(sync, arena),
	    .actuates = actuator_can_scale(sync->actuator) ? value_array(&any, 1) :
		VALUE_UNDEF);

	feed->enrolled_ns = clock_mono_ns();
	feed_send(feed, ASK_ENROL, WIRE_ENROL, fields, on_enrolled);
	arena_free(arena);
}

static void
take_twin(struct subscription *feed, bool twin)
{
	int64_t now_ns = clock_mono_ns();

	feed->twin = twin;
	if (!twin || (feed->twin_ns != 0 &&
	    now_ns - feed->twin_ns < FEED_TWIN_S * NS_PER_S))
		return;
	feed->twin_ns = now_ns;
	log_error("another agent has the id %s, too: give each its own --id%s",
	    feed->sync->runtime->config->id,
	    !connectivity_id_is_taken(feed->sync->connectivity) ?
		"" :
		"; that one sets the targets, this one does not");
}

static void
on_acked(struct subscription *feed, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct wire_acked said;

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, NULL) ==
	    OK && message.type == WIRE_ACKED) {
		wire_acked_read(message.fields, &said);
		take_twin(feed, said.twin);
		/* Somebody deleted it while it runs. An answer from before it
		 * enrolled says nothing. */
		if (feed->enrolled &&
		    str_eq_c(said.code, err_name(ERR_NOTFOUND)))
			feed_enrol(feed);
	}
	arena_free(arena);
}

static void
on_bye(struct subscription *feed, struct str bytes)
{

	UNUSED(bytes);
	feed->bye_heard(feed->goodbye_arg);
}

static void
feed_ack(struct subscription *feed)
{
	struct agent_sync *sync = feed->sync;
	struct arena *arena = arena_new();
	const struct wire_field *fields = WIRE_FIELDS(ack,
	    .agent = value_string_c(sync->runtime->config->id),
	    .region = value_string_c(sync->runtime->config->region),
	    .timeline = wire_u64(arena, state_cache_timeline(sync->cache)),
	    .revision = wire_u64(arena, state_cache_revision(sync->cache)),
	    .refused = feed->refused == 0 ? VALUE_UNDEF :
		wire_u64(arena, feed->refused),
	    .why = feed->refused == 0 ? VALUE_UNDEF :
		value_string_c(feed->why));

	feed_send(feed, ASK_ACK, WIRE_ACK, fields, on_acked);
	feed->acked_ns = clock_mono_ns();
	feed->acked = state_cache_revision(sync->cache);
	arena_free(arena);
}

void
agent_sync_goodbye(struct agent_sync *sync, agent_sync_fn *heard, void *arg)
{
	struct arena *arena = arena_new();
	const struct wire_field *fields = WIRE_FIELDS(bye,
	    .agent = value_string_c(sync->runtime->config->id),
	    .epoch = wire_u64(arena, sync->runtime->epoch));

	sync->subscription->bye_heard = heard;
	sync->subscription->goodbye_arg = arg;
	feed_send(sync->subscription, ASK_BYE, WIRE_BYE, fields, on_bye);
	arena_free(arena);
}

/* -- leases --------------------------------------------------------------- */

/* The leader said whose the id is. It cannot know at once that the start before
 * has ended, if that did not say goodbye. */
static void
take_id(struct subscription *feed, bool taken, bool waits)
{
	connectivity_on_id_lease(feed->sync->connectivity, taken, feed->leasing_ns);
	if (waits && !feed->waits)
		log_info("this agent was started again: it sets targets when the "
		    "lease of its last start has run out, in some seconds");
	feed->waits = waits;
	if (taken && !waits)
		take_twin(feed, true);
}

/* What waited for it goes on. */
static void
sole_renew(struct subscription *feed)
{
	bool sole = connectivity_owns_id(feed->sync->connectivity);

	if (sole && !feed->sole)
		actuator_refresh(feed->sync->actuator);
	feed->sole = sole;
}

static void
on_leased(struct subscription *feed, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct wire_leased said = { .taken = false };
	struct diag diag = { 0 };

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message,
	    &diag) != OK || message.type != WIRE_LEASED)
		log_warn("an answer about leases that makes no sense: %s",
		    diag.text);
	else
		wire_leased_read(message.fields, &said);
	if (str_eq_c(said.code, "OK")) {
		take_id(feed, said.taken, said.waits);
		actuator_confirm_leases(feed->sync->actuator, said.leases,
		    feed->leasing_ns);
		sole_renew(feed);
	}
	arena_free(arena);
}

/* Who has a hook asks each second: so it keeps its id and what it holds, and is
 * known to be there for what nobody holds. */
static void
feed_lease(struct subscription *feed)
{
	struct agent_sync *sync = feed->sync;
	struct arena *arena = arena_new();
	const struct wire_field *fields = WIRE_FIELDS(lease,
	    .agent = value_string_c(sync->runtime->config->id),
	    .timeline = wire_u64(arena, state_cache_timeline(sync->cache)),
	    .hook_ms = wire_u64(arena, sync->runtime->config->hook_ms),
	    .leases = actuator_lease_claims(sync->actuator, arena),
	    .epoch = wire_u64(arena, sync->runtime->epoch),
	    .sole =
		value_bool(connectivity_id_lease_until(sync->connectivity) !=
		    0));

	/* An answer counts from its own question's time. */
	if (!feed->asking[ASK_LEASE].open)
		feed->leasing_ns = clock_boot_ns();
	feed_send(feed, ASK_LEASE, WIRE_LEASE, fields, on_leased);
	arena_free(arena);
}

/* -- the certificate ------------------------------------------------------- */

static void
on_certified(struct subscription *feed, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct wire_certified said;

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, NULL) ==
	    OK && message.type == WIRE_CERTIFIED) {
		wire_certified_read(message.fields, &said);
		certificate_renewal_finish(feed->sync, &said);
	}
	arena_free(arena);
}

static void
feed_certify(struct subscription *feed)
{
	const struct agent_config *config = feed->sync->runtime->config;
	struct buf request = { 0 };
	struct diag diag = { 0 };

	if (pki_request(config->pki, &request, &diag) != OK)
		log_warn("no new certificate: %s", diag.text);
	else
		feed_send(feed, ASK_CERTIFY, WIRE_CERTIFY,
		    WIRE_FIELDS(certify,
		    .agent = value_string_c(config->id),
		    .request = value_string(buf_str(&request))), on_certified);
	buf_fini(&request);
}

/* -- bundles --------------------------------------------------------------- */

static void
on_fetched(struct subscription *feed, struct str bytes)
{
	struct arena *arena = arena_new();
	struct wire_message message;
	struct diag diag = { 0 };

	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message,
	    &diag) == OK && message.type == WIRE_FETCHED)
		bundle_cache_on_chunk(feed->sync->bundles, &message);
	else
		log_warn("a piece that makes no sense: %s", diag.text);
	arena_free(arena);
}

void
subscription_fetch_chunk(void *arg, const char *sha256, uint64_t offset)
{
	struct agent_sync *sync = arg;
	struct arena *arena = arena_new();
	const struct wire_field *fields = WIRE_FIELDS(fetch,
	    .agent = value_string_c(sync->runtime->config->id),
	    .sha256 = value_string_c(sha256),
	    .offset = wire_u64(arena, offset));

	feed_send(sync->subscription, ASK_FETCH, WIRE_FETCH, fields, on_fetched);
	arena_free(arena);
}

/* -- publications --------------------------------------------------------- */

/* Somebody has this revision: is it news? */
static void
take_revision(struct subscription *feed, uint64_t timeline, uint64_t revision)
{
	const struct state_cache *copy = feed->sync->cache;
	bool newer = timeline > state_cache_timeline(copy) ||
	    revision > state_cache_revision(copy);

	if (!newer && feed->state != FEED_READY)
		feed_ready(feed);
	/* What was refused is not asked for again: something newer is. */
	if (newer && (feed->refused == 0 || revision != feed->refused))
		feed_ask(feed);
}

/* What was published of our own stream. */
static void
take_changes(struct subscription *feed, const struct wire_publish *said)
{
	struct agent_sync *sync = feed->sync;
	struct diag diag = { 0 };

	switch (state_cache_apply_changes(sync->cache, said->timeline,
	    said->previous, said->revision, said->changes, &diag)) {
	case STATE_CACHE_APPLIED:
		feed->refused = 0;
		metric_set(sync->runtime->metrics, METRIC_FEED_REVISION, NULL, NULL,
		    (double)said->revision);
		sync->on_change(sync->on_change_arg);
		break;
	case STATE_CACHE_STALE:
		break;
	case STATE_CACHE_GAP:
		metric_add(sync->runtime->metrics, METRIC_FEED_GAPS, NULL, NULL, 1);
		take_revision(feed, said->timeline, said->revision);
		break;
	case STATE_CACHE_REJECTED:
		feed_refuse(feed, said->revision, &diag);
		break;
	}
}

/* Is it worth listening to? */
static bool
is_heard(struct subscription *feed, const struct wire_tick *said)
{
	if (!str_eq_c(said->region, feed->sync->runtime->config->region) &&
	    !str_eq_c(said->region, "*"))
		return false;
	if (said->timeline < state_cache_timeline(feed->sync->cache))
		return false;
	if (!state_cache_is_foreign(feed->sync->cache, said->cluster))
		return true;
	state_cache_accept_successor(feed->sync->cache, said->cluster, said->was);
	if (!state_cache_is_foreign(feed->sync->cache, said->cluster))
		return true;
	if (said->member == 0)
		return false; /* a tick also says whose state it continues */
	if (!feed->told_foreign)
		log_error("the controller is of cluster " STR_FMT ", the "
		    "state here of another: empty %s to follow it",
		    STR_ARG(said->cluster), feed->sync->runtime->config->directory);
	feed->told_foreign = true;
	return false;
}

/* The newest revision tells that a last publication was lost, and how long ago
 * the controller heard a leader tells whether to stay. A region without a stream
 * of its own follows that of "*". */
static void
take_newest(struct subscription *feed, const struct wire_tick *said)
{
	const char *region = feed->sync->runtime->config->region;

	feed->heard_ns = clock_mono_ns();
	connectivity_on_heartbeat(feed->sync->connectivity, said->leader_ms);
	if (connectivity_has_leader(feed->sync->connectivity))
		feed->moves = 0;
	feed->own = str_eq_c(said->region, region) ||
	    value_defined(wire_get(said->streams, region));
	take_revision(feed, said->timeline,
	    wire_u64_or(said->streams, region, said->revision));
}

static void
take_message(struct subscription *feed, const struct wire_message *message)
{
	struct wire_tick said; /* a publication says as much, but for the member */
	struct wire_publish published;

	wire_tick_read(message->fields, &said);
	if (!is_heard(feed, &said))
		return;
	connectivity_on_message(feed->sync->connectivity);
	wire_publish_read(message->fields, &published);
	if (message->type == WIRE_TICK)
		take_newest(feed, &said);
	else if (!str_eq_c(said.region, "*"))
		take_changes(feed, &published);
	else if (!feed->own)
		take_revision(feed, said.timeline, said.revision);
}

/* Is a controller at the other end, by its certificate? */
static bool
is_member(const struct bus *sub)
{
	const struct pki_identity *speaker = bus_speaker(sub);

	return speaker != NULL && speaker->kind == PKI_MEMBER;
}

static void
on_feed(void *owner, struct str bytes, uint64_t reply)
{
	struct subscription *feed = owner;
	struct arena *arena = arena_new();
	struct wire_message message;
	struct buf said = { 0 };
	struct diag diag = { 0 };

	UNUSED(reply);
	if (!rpc_client_verify_publication(feed->link, bytes,
		is_member(feed->sub), &said))
		; /* for others, or by nobody that is known */
	else if (wire_decode(arena, buf_str(&said), WIRE_CHANNEL_FEED,
	    &message, &diag) == OK)
		take_message(feed, &message);
	else
		log_warn("feed: %s", diag.text);
	buf_fini(&said);
	arena_free(arena);
}

/* -- which controller ----------------------------------------------------- */

void
subscription_redial(struct agent_sync *sync)
{
	struct subscription *feed = sync->subscription;
	const struct controller_urls *urls = &sync->runtime->urls[feed->controller];
	struct diag diag = { 0 };

	if (bus_dial(feed->sub, urls->feed, &diag) != OK)
		log_warn("%s", diag.text);
	if (rpc_client_dial(feed->link, urls->request, &diag) != OK)
		log_warn("%s", diag.text);
}

static void
feed_dial(struct subscription *feed)
{
	struct agent_sync *sync = feed->sync;

	subscription_redial(sync);
	feed->dialled_ns = feed->heard_ns = clock_mono_ns();
	connectivity_on_dial(sync->connectivity);
	feed->enrolled = feed->told_foreign = false;
	feed->refused = 0;
	feed->state = FEED_SYNCING;
}

uint64_t
subscription_timeout_factor(uint64_t rounds, bool there)
{
	return there ? (uint64_t)FEED_PATIENCE_MAX
		<< MIN(rounds, (uint64_t)FEED_ROUNDS_MAX) :
		       MIN(rounds, (uint64_t)FEED_PATIENCE_MAX - 1) + 1;
}

/* The silence that is borne differs between agents, so that they do not all
 * move at once. The only controller is left where somebody could hold the connection
 * who is not the controller. */
static int64_t
feed_patience_ns(const struct subscription *feed)
{
	const struct agent_sync *sync = feed->sync;
	uint64_t mixed = rng_mix(sync->runtime->epoch + feed->moves);
	uint64_t times = subscription_timeout_factor(feed->moves /
		sync->runtime->n_urls,
	    connectivity_is_reachable(sync->connectivity, feed->controller));

	if (sync->runtime->n_urls == 1)
		return sync->runtime->pki == NULL ? INT64_MAX :
					    FEED_ALONE_S * NS_PER_S *
			MIN(1 + (int64_t)feed->moves, FEED_ALONE_MAX);
	return (int64_t)(MAX(sync->runtime->config->silence_ms * times,
	    (uint64_t)FEED_MOVE_MS) + mixed % FEED_JITTER_MS) * NS_PER_MS;
}

static void
feed_move(struct subscription *feed)
{
	struct agent_sync *sync = feed->sync;

	feed->controller = (feed->controller + 1) % sync->runtime->n_urls;
	feed->moves++;
	metric_add(sync->runtime->metrics, METRIC_FEED_MOVES, NULL, NULL, 1);
	if (sync->runtime->n_urls > 1)
		log_info("moving to controller %s",
		    sync->runtime->urls[feed->controller].feed);
	feed_dial(feed);
}

void
agent_sync_poll(struct agent_sync *sync)
{
	struct subscription *feed = sync->subscription;
	int64_t now = clock_mono_ns();

	connectivity_poll(sync->connectivity);
	sole_renew(feed);
	if (!connectivity_has_leader(sync->connectivity) &&
	    now - feed->dialled_ns > feed_patience_ns(feed)) {
		feed_move(feed);
		return;
	}
	/* Again and again: who is gone for long is forgotten. */
	if (!feed->enrolled || now - feed->enrolled_ns > NS_PER_S *
	    (int64_t)(FEED_ENROL_S + sync->runtime->epoch % FEED_ENROL_S))
		feed_enrol(feed);
	else if (actuator_can_scale(sync->actuator))
		feed_lease(feed);
	if (certificate_renewal_is_due(sync))
		feed_certify(feed);
	if (feed->acked != state_cache_revision(sync->cache) ||
	    now - feed->acked_ns > FEED_ACK_S * NS_PER_S)
		feed_ack(feed);
}

bool
agent_sync_is_current(const struct agent_sync *sync)
{
	return sync->subscription->state == FEED_READY;
}

struct value
agent_sync_status(const struct agent_sync *sync, struct arena *arena)
{
	const struct subscription *feed = sync->subscription;

	return wire_object(arena, (struct wire_field[]){
	    { "controller", value_string_c(
		sync->runtime->urls[feed->controller].feed) },
	    { "fresh", value_bool(connectivity_has_leader(sync->connectivity)) },
	    { "in_sync", value_bool(feed->state == FEED_READY) },
	    { "enrolled", value_bool(feed->enrolled) },
	    { "silent_ms", value_int((clock_mono_ns() - feed->heard_ns) /
		NS_PER_MS) },
	    { "leader_ms", value_int(connectivity_leader_ms(sync->connectivity)) },
	    { "timeline", wire_u64(arena, state_cache_timeline(sync->cache)) },
	    { "generation", wire_u64(arena, state_cache_timeline(sync->cache)) },
	    { "revision", wire_u64(arena, state_cache_revision(sync->cache)) },
	    { "twin", feed->twin || (connectivity_id_is_taken(sync->connectivity) &&
		!feed->waits) ? value_bool(true) : VALUE_UNDEF },
	    { "tried", connectivity_status(sync->connectivity, arena) },
	    { NULL, VALUE_UNDEF } });
}

enum err
subscription_open(struct agent_sync *sync, struct diag *diag)
{
	struct subscription *feed = mem_zalloc(sizeof(*feed));
	enum err e;

	sync->subscription = feed;
	feed->sync = sync;
	feed->controller = (size_t)(sync->runtime->epoch % sync->runtime->n_urls);
	e = bus_open(sync->runtime->loop, BUS_SUB, on_feed, feed, &feed->sub, diag);
	if (e == OK && sync->runtime->pki != NULL)
		bus_secure(feed->sub, sync->runtime->pki);
	if (e == OK)
		e = rpc_client_open(sync->runtime, &feed->link, diag);
	if (e != OK)
		return e;
	feed_dial(feed);
	return OK;
}

void
subscription_close(struct agent_sync *sync)
{
	struct subscription *feed = sync->subscription;

	if (feed == NULL)
		return;
	bus_close(feed->sub);
	rpc_client_close(feed->link);
	parts_forget(feed);
	mem_free(feed);
	sync->subscription = NULL;
}
