/* Polls every controller for the deny list and the member list, and keeps both in the
 * file "trust.json". The request names the state that the agent follows.
 *
 * The lists do not travel on the feed, because the followed controller could then
 * withhold its own revocation. The deny list is a grow-only set, so neither a restore
 * nor a stale controller can make the agent accept a revoked certificate again.
 *
 * When a member is revoked, the cached state may have come from it, at any revision. The
 * agent then replaces it with a snapshot from a controller that knows the revocation. */
#include "agent/sync/internal.h"
#include "net/pki/deny_list.h"

enum {
	CHECK_IN_INTERVAL_MS = 3500, /* The next poll after this time sends a request. */
	DISCONNECT_MS = 3000, /* By then a revoked peer has lost its connections. */
	REVOKED_MAX = 16384, /* A controller sends at most a quarter of this. */
	MEMBERS_MAX = 64,
	FILE_BYTES_MAX = 8 << 20,
	REFUSAL_BYTES_MAX = 256,
};

#define TRUST_FILE(FIELD) \
	FIELD(members, LIST, REQUIRED, "IDs of the cluster's members") \
	FIELD(suspect, STR, OPTIONAL, "revoked member that may have sent the state") \
	FIELD(revoked, MAP, REQUIRED, "the deny list")
WIRE_STRUCT(trust_file, TRUST_FILE)

struct check_in_peer { /* One controller. */
	struct agent_sync *sync;
	bool pending;
	bool lists_suspect; /* Its deny list has the revocation of `suspect`. */
	int64_t due_ns, responded_ns; /* Both are monotonic. */
	uint64_t version, member; /* These and `cluster` are from its last response. */
	char cluster[STATE_CACHE_CLUSTER_MAX + 1];
};

struct check_in {
	struct check_in_peer peers[AGENT_CONTROLLERS_MAX];
	struct value members[MEMBERS_MAX];
	size_t n_members;
	struct buf path; /* Empty without credentials or a data directory. */
	char suspect[PKI_SUBJECT_MAX]; /* Empty unless a snapshot is needed. */
	int64_t suspected_ns; /* Monotonic. */
	bool unsaved;
	struct ratelimited_warning save_warning;
};

/* -- The lists -------------------------------------------------------------- */

struct value
check_in_members(const struct agent_sync *sync)
{
	return value_array(sync->check_in->members, sync->check_in->n_members);
}

static void
set_members(struct agent_sync *sync, struct value members)
{
	struct check_in *self = sync->check_in;
	int64_t id;

	if (members.len == 0 || value_eq(members, check_in_members(sync)))
		return;
	self->unsaved = true;
	self->n_members = 0;
	for (uint32_t i = 0; i < members.len && i < MEMBERS_MAX; i++)
		if (value_is_number(members.items[i]) && value_to_int64(members.items[i], &id))
			self->members[self->n_members++] = value_int(id);
}

/* Returns true if the member list is known and lacks `id`. */
static bool
is_outsider(const struct check_in *self, uint64_t id)
{
	for (size_t i = 0; i < self->n_members; i++)
		if (value_eq(self->members[i], value_int((int64_t)id)))
			return false;
	return id != 0 && self->n_members != 0;
}

static void
set_suspect(struct check_in *self, struct str subject)
{
	(void)snprintf(self->suspect, sizeof(self->suspect), STR_FMT, STR_ARG(subject));
	self->suspected_ns = clock_mono_ns();
	self->unsaved = true;
	for (size_t i = 0; i < AGENT_CONTROLLERS_MAX; i++)
		self->peers[i].lists_suspect = false;
}

/* Merges a valid deny list into the current one. Above REVOKED_MAX, entries that the
 * controller no longer has are dropped, starting with agents, which sort first. */
static void
merge_revoked(struct agent_sync *sync, struct arena *arena, struct value received)
{
	struct value known = pki_deny_list_get(sync->runtime->pki), merged;
	VEC(struct value_pair) all = { 0 };
	size_t n_dropped = 0;

	for (uint32_t i = 0; i < received.len; i++) {
		struct value_pair entry = received.pairs[i];
		struct value time = value_get(known, entry.key);

		if (value_defined(time) && value_cmp(time, entry.val) >= 0)
			entry.val = time;
		else if (str_starts_with(value_str(entry.key), STR("member/")) &&
		    state_cache_timeline(sync->cache) != 0)
			set_suspect(sync->check_in, value_str(entry.key));
		avec_push(arena, &all, entry);
	}
	for (uint32_t i = known.len; i-- > 0;) {
		if (value_defined(value_get(received, known.pairs[i].key)))
			continue;
		if (all.n < REVOKED_MAX)
			avec_push(arena, &all, known.pairs[i]);
		else
			n_dropped++;
	}
	merged = value_object_from(all.items, all.n);
	if (value_eq(merged, known))
		return;
	log_line(n_dropped == 0 ? LOG_INFO : LOG_WARN,
	    "updated the deny list: entries=%zu dropped=%zu", all.n, n_dropped);
	pki_deny_list_set(sync->runtime->pki, merged);
	sync->check_in->unsaved = true;
}

static void
on_saved(void *owner, const struct diag *error)
{
	struct check_in *self = owner;

	if (error == NULL)
		return;
	self->unsaved = true;
	log_warn_ratelimited(&self->save_warning, "cannot save the deny list: path=%s error=%s",
	    buf_cstr(&self->path), error->text);
}

static void
save(struct agent_sync *sync, struct arena *arena)
{
	struct check_in *self = sync->check_in;
	struct buf text = { 0 };

	if (!self->unsaved || self->path.len == 0)
		return;
	value_to_json(OBJECT(arena, { "members", check_in_members(sync) },
			  { "suspect", value_string_c(self->suspect) },
			  { "revoked", pki_deny_list_get(sync->runtime->pki) }),
	    JSON_COMPACT, &text);
	self->unsaved = false;
	file_writer_submit(agent_state_writer(sync->state),
	    (struct file_write){ .path = buf_cstr(&self->path),
		.mode = FILE_WRITE_ATOMIC,
		.content = text,
		.done = on_saved,
		.owner = self });
}

/* A damaged file does not stop the agent, because applications depend on it. */
static void
load(struct agent_sync *sync)
{
	const char *path = buf_cstr(&sync->check_in->path);
	struct arena *arena = arena_new();
	struct value value = VALUE_UNDEF;
	struct diag diag = { 0 };
	struct buf text = { 0 };
	struct trust_file file;
	enum err e = file_read_regular(path, FILE_BYTES_MAX, &text, &diag);

	if (e == OK)
		e = value_from_json(arena, buf_str(&text), NULL, &value, &diag);
	trust_file_read(value, &file);
	if (e == OK && !pki_deny_list_is_valid(file.revoked))
		e = err_set(&diag, ERR_CORRUPT, "invalid deny list");
	if (e == OK) {
		pki_deny_list_set(sync->runtime->pki, file.revoked);
		set_members(sync, file.members);
		if (file.suspect.len != 0)
			set_suspect(sync->check_in, file.suspect);
	} else if (e != ERR_NOTFOUND) {
		log_error("cannot load the deny list, so revoked certificates are accepted until a "
			  "controller sends it: path=%s error=%s",
		    path, diag.text);
	}
	buf_fini(&text);
	arena_free(arena);
}

/* -- Requests --------------------------------------------------------------- */

static bool
is_foreign(const struct check_in_peer *peer)
{
	return peer->cluster[0] != '\0' &&
	    state_cache_is_foreign(peer->sync->cache, str_from_c(peer->cluster));
}

bool
check_in_needs_snapshot(const struct agent_sync *sync, size_t controller)
{
	const struct check_in *self = sync->check_in;
	const struct check_in_peer *peer = &self->peers[controller];

	return peer->lists_suspect && !is_foreign(peer) &&
	    peer->responded_ns - self->suspected_ns > DISCONNECT_MS * NS_PER_MS;
}

void
check_in_on_snapshot(struct agent_sync *sync)
{
	log_info("reloaded the state after a member was revoked: identity=%s",
	    sync->check_in->suspect);
	set_suspect(sync->check_in, STR(""));
}

static bool
lists_suspect(const struct agent_sync *sync, struct value received)
{
	struct value subject = value_string_c(sync->check_in->suspect);
	struct value time = value_get(pki_deny_list_get(sync->runtime->pki), subject);
	struct value listed = value_get(received, subject);

	return value_defined(time) && value_defined(listed) && value_eq(listed, time);
}

static void
handle_response(struct check_in_peer *peer, struct arena *arena, const struct wire_checked_in *msg)
{
	struct agent_sync *sync = peer->sync;

	peer->responded_ns = clock_mono_ns();
	peer->member = msg->member;
	peer->version = msg->version;
	(void)snprintf(peer->cluster, sizeof(peer->cluster), STR_FMT, STR_ARG(msg->cluster));
	if (!is_foreign(peer))
		set_members(sync, msg->members);
	if (!is_foreign(peer) && msg->revision != UINT64_MAX)
		subscription_on_leader_revision(sync, (size_t)(peer - sync->check_in->peers),
		    msg->revision);
	if (sync->runtime->pki != NULL && value_defined(msg->revoked)) {
		if (msg->revoked.len <= REVOKED_MAX / 2 && pki_deny_list_is_valid(msg->revoked))
			merge_revoked(sync, arena, msg->revoked);
		else
			log_warn("ignoring an invalid deny list: member=%llu",
			    (unsigned long long)msg->member);
		peer->lists_suspect = lists_suspect(sync, msg->revoked);
	}
	save(sync, arena);
}

static void
on_response(void *arg, struct str bytes)
{
	struct check_in_peer *peer = arg;
	struct arena *arena = arena_new();
	struct wire_checked_in msg;
	struct wire_message message;
	struct diag diag = { 0 };

	peer->pending = false;
	if (wire_decode(arena, bytes, WIRE_CHANNEL_AGENT, &message, &diag) == OK &&
	    message.type == WIRE_CHECKED_IN) {
		wire_checked_in_read(message.fields, &msg);
		reporter_measure_clock(peer->sync, (size_t)(peer - peer->sync->check_in->peers),
		    msg.time);
		handle_response(peer, arena, &msg);
	} else if (diag.code != OK && bytes.len != 0 && bytes.p[0] == WIRE_FORMAT) {
		/* A controller with a backlog responds with a text instead, as to a report. */
		input_status_set_unusable(peer->sync->inputs, "the response \"checked_in\"",
		    diag.text);
	}
	arena_free(arena);
}

/* Describes a rejected update or controller certificate, or returns undefined. It is
 * normal to refuse a controller that has left the member list. */
static struct value
describe_refusal(const struct agent_sync *sync, struct arena *arena, const char *rejection)
{
	char *text = rejection == NULL ? NULL : arena_printf(arena, "an update: %s", rejection);
	size_t len;

	for (size_t i = 0; text == NULL && i < sync->runtime->n_controllers; i++) {
		const char *error = reporter_status(sync, i)->error;

		if (str_starts_with(str_from_c(error), STR(PKI_VERIFY_FAILED)) &&
		    !is_outsider(sync->check_in, sync->check_in->peers[i].member))
			text = arena_printf(arena, "the controller at %s: %s",
			    sync->runtime->controllers[i], error);
	}
	if (text == NULL)
		return VALUE_UNDEF;
	len = strnlen(text, REFUSAL_BYTES_MAX);
	while ((text[len] & 0xc0) == 0x80) /* Do not split a UTF-8 sequence. */
		len--;
	return value_string(str_from(text, len));
}

void
check_in_poll(struct agent_sync *sync, size_t followed, const char *rejection, bool urgent)
{
	struct check_in_peer *peers = sync->check_in->peers;
	struct arena *arena = arena_new();
	int64_t now_ns = clock_mono_ns();

	for (size_t i = 0; i < sync->runtime->n_controllers; i++) {
		struct buf bytes = { 0 };

		if (urgent)
			peers[i].due_ns = now_ns;
		if (peers[i].pending || now_ns < peers[i].due_ns)
			continue;
		peers[i].due_ns = now_ns + CHECK_IN_INTERVAL_MS * NS_PER_MS;
		peers[i].pending =
		    wire_encode_fields(WIRE_CHECK_IN,
			WIRE_FIELDS(check_in, .agent = value_string_c(sync->runtime->config->id),
			    .region = value_string_c(sync->runtime->config->region),
			    .version = wire_u64(arena, peers[i].version),
			    .member = !connectivity_has_leader(sync->connectivity) ?
				VALUE_UNDEF :
				wire_u64(arena, peers[followed].member),
			    .foreign = value_bool(is_foreign(&peers[i])),
			    .timeline = wire_u64(arena, state_cache_timeline(sync->cache)),
			    .revision = wire_u64(arena, state_cache_revision(sync->cache)),
			    .refusal = describe_refusal(sync, arena, rejection)),
			STR(""), &bytes, NULL) == OK;
		if (peers[i].pending)
			reporter_check_in(sync, i, buf_str(&bytes), urgent, on_response, &peers[i]);
		buf_fini(&bytes);
	}
	arena_free(arena);
}

void
check_in_open(struct agent_sync *sync)
{
	const char *dir = sync->runtime->config->data_dir;
	struct check_in *self = mem_zalloc(sizeof(*self));

	sync->check_in = self;
	self->save_warning.log = daemon_log_warning;
	for (size_t i = 0; i < AGENT_CONTROLLERS_MAX; i++)
		self->peers[i].sync = sync;
	if (sync->runtime->pki == NULL || dir == NULL || dir[0] == '\0')
		return;
	buf_printf(&self->path, "%s/trust.json", dir);
	load(sync);
}

void
check_in_close(struct agent_sync *sync)
{
	if (sync->check_in->path.len != 0)
		file_writer_detach(agent_state_writer(sync->state),
		    buf_cstr(&sync->check_in->path));
	buf_fini(&sync->check_in->path);
	mem_free(sync->check_in);
	sync->check_in = NULL;
}
