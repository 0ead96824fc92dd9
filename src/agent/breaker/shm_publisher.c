/* The agent's side of the shared-memory protocol with libregent: publishes
 * admission results in the circuit table, and drains the per-user ring buffers
 * of outcomes into the metric buckets.
 *
 * Applications acquire probe permits without calling the agent, so permits are
 * reserved for a ring in advance. When a circuit becomes half-open, they are
 * spread evenly over the rings that used it in the last ten minutes. Later they
 * go to rings that report denied calls. An unused reservation is reclaimed when
 * another ring or an HTTP caller needs it. A permit's deadline starts when the
 * agent sees that it was acquired. */
#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/breaker/internal.h"
#include "api/shm/layout.h"
#include "base/scoped_name.h"
#include "regent/circuit.h"

enum {
	RINGS_MAX = 16, /* Users whose applications report through a ring. */
	DRAIN_INTERVAL_MS = 50,
	RING_IDLE_S = 600, /* A ring idle for longer gets no initial permits. */
	SOCKET_PATH_MAX = 512,
};

/* One ring's use of one circuit. */
struct ring_usage {
	unsigned stamp, acquired; /* `acquired` counts the permits seen acquired under `stamp`. */
	int64_t last_s; /* Time of the last record, or 0. */
};

struct ring {
	struct breakers *breakers;
	unsigned uid;
	struct circuit_ring *ring; /* NULL while the file is damaged. */
	struct ring_usage uses[CIRCUIT_SLOTS_MAX];
	/* State of the current drain. */
	int64_t now_ns;
	uint64_t accepted, stale, dropped;
};

struct shm_publisher {
	struct circuit_table *table;
	struct ring *rings[RINGS_MAX];
	size_t n_rings;
	struct net_timer *timer;
	/* Per slot, one more than the stamp whose initial permits were distributed. */
	unsigned offered[CIRCUIT_SLOTS_MAX];
	bool damage_logged;
};

/* -- Permits ---------------------------------------------------------------- */

/* Starts the deadlines of newly acquired permits, and returns how many reserved
 * ones remain. */
static uint32_t
observe_permits(struct ring *ring, const struct circuit_slot_info *location)
{
	struct ring_usage *usage = &ring->uses[location->slot];
	unsigned given,
	    taken = circuit_ring_taken(ring->ring, location->slot, location->stamp, &given);

	if (usage->stamp != location->stamp) {
		usage->stamp = location->stamp;
		usage->acquired = 0;
	}
	if (taken > usage->acquired) {
		admission_start_reserved(ring->breakers, location->name, location->generation,
		    taken - usage->acquired, ring->now_ns);
		usage->acquired = taken;
	}
	return given > taken ? given - taken : 0;
}

/* Reclaims one reserved permit from any ring but `except`. Returns false if
 * there is none. */
static bool
reclaim_from_rings(struct shm_publisher *shm, const struct circuit_slot_info *location,
    const struct ring *except)
{
	size_t i;

	for (i = 0; i < shm->n_rings; i++) {
		struct ring *ring = shm->rings[i];

		if (ring != except && ring->ring != NULL &&
		    circuit_ring_revoke(ring->ring, location->slot, location->stamp))
			return true;
	}
	return false;
}

static bool
reclaim_permit(struct breakers *breakers, struct str key)
{
	struct circuit_slot_info location;

	return circuit_table_find(breakers->shm->table, key, &location) &&
	    reclaim_from_rings(breakers->shm, &location, NULL);
}

/* Reserves one permit for a ring that has denied calls, if it has none left. */
static void
ring_offer(struct ring *ring, const struct circuit_slot_info *location)
{
	struct breakers *breakers = ring->breakers;
	const struct row_circuit *row = state_cache_circuit(breakers->cache, location->name);

	if (observe_permits(ring, location) != 0)
		return;
	/* The table can lag behind a transition. A permit under its old stamp would be lost. */
	if (admission_peek(breakers, location->name, row, ring->now_ns).generation !=
	    location->generation)
		return;
	if (admission_reserve(breakers, location->name, 1, ring->now_ns) != 0 ||
	    reclaim_from_rings(breakers->shm, location, ring))
		circuit_ring_grant(ring->ring, location->slot, location->stamp, 1);
}

/* Distributes all available permits round-robin over the active rings, once per
 * stamp. */
static void
offer_all(struct breakers *breakers, const struct circuit_slot_info *location, int64_t now_ns)
{
	struct shm_publisher *shm = breakers->shm;
	bool any = true;
	size_t i;

	if (shm->offered[location->slot] == location->stamp + 1)
		return;
	shm->offered[location->slot] = location->stamp + 1;
	while (any) {
		any = false;
		for (i = 0; i < shm->n_rings; i++) {
			struct ring *ring = shm->rings[i];
			const struct ring_usage *usage = &ring->uses[location->slot];

			if (ring->ring == NULL || usage->last_s == 0 ||
			    usage->last_s + RING_IDLE_S < now_ns / NS_PER_S ||
			    admission_reserve(breakers, location->name, 1, now_ns) == 0)
				continue;
			circuit_ring_grant(ring->ring, location->slot, location->stamp, 1);
			any = true;
		}
	}
}

/* -- Circuit table ---------------------------------------------------------- */

/* Converts wall-clock time to the monotonic clock that applications read. */
static int64_t
to_mono(int64_t wall_ns, int64_t now_ns)
{
	if (wall_ns == 0 || wall_ns == INT64_MAX)
		return wall_ns;
	return MAX(clock_mono_ns() + (wall_ns - now_ns), 1);
}

/* Encodings of states and modes in shared memory. */
static const unsigned state_numbers[] = {
	[ROW_CLOSED] = 0,
	[ROW_OPEN] = 1,
	[ROW_HALF_OPEN] = 2,
};
static const unsigned mode_numbers[] = {
	[ROW_AUTO] = REGENT_CIRCUIT_AUTO,
	[ROW_FORCED_OPEN] = REGENT_CIRCUIT_FORCED_OPEN,
	[ROW_FORCED_CLOSED] = REGENT_CIRCUIT_FORCED_CLOSED,
};

/* Sets the fields for processes with a breaker of their own. A circuit without `settings` gets
 * those of its policy with its first call, because most agents never call most circuits. */
static void
set_own_breaker(struct breakers *breakers, const struct row_circuit *row,
    const struct admission_result *result, struct circuit_entry *entry)
{
	struct client_breaker_settings settings = client_breaker_defaults;

	if (value_object_find(row->spec.raw, "settings") != NULL ||
	    map_has(&breakers->local_breakers, scoped_name_without_instance(result->key)))
		settings = local_trip_settings(breakers, result->key);
	entry->trip_failures = settings.failures;
	entry->trip_wait_ms = settings.wait_ms;
	entry->trip_max_wait_ms = settings.max_wait_ms;
	if (result->is_outage)
		entry->audience = CIRCUIT_FOR_FAILING;
	else if (local_breaker_get(breakers, result->key).cause == TRIP_RUN)
		entry->audience = CIRCUIT_FOR_NONE;
}

static bool
publish_circuit(struct breakers *breakers, struct str key, const struct row_circuit *row,
    int64_t now_ns)
{
	struct admission_result result = admission_peek(breakers, key, row, now_ns);
	struct circuit_entry entry = {
		.state = state_numbers[result.state],
		.mode = mode_numbers[row->mode],
		.observe = mode_is_observe(row),
		.qualified = state_cache_needs_namespace(breakers->cache, key),
		.generation = result.generation,
		.limit = result.limit,
		.permits = result.limited ? admission_permits(breakers, key, row) : 0,
		.share = result.limited ? admission_share(breakers, key, row) : 0,
		.until_ns = to_mono(MAX(mode_expiry_ns(breakers, row),
					local_breaker_get(breakers, key).until_ns),
		    now_ns),
		.retry_ns = result.retry_after_ms == 0 ?
		    0 :
		    to_mono(now_ns + result.retry_after_ms * NS_PER_MS, now_ns),
	};
	struct circuit_slot_info location;
	struct buf text = { 0 };
	bool published;

	if (value_defined(result.settings))
		value_to_json(result.settings, JSON_COMPACT, &text);
	entry.settings = buf_str(&text);
	set_own_breaker(breakers, row, &result, &entry);
	published = circuit_table_put(breakers->shm->table, key, &entry);
	buf_fini(&text);
	if (published && entry.permits != 0 &&
	    circuit_table_find(breakers->shm->table, key, &location))
		offer_all(breakers, &location, now_ns);
	return published;
}

static void
repair_rings(struct shm_publisher *shm, const char *dir)
{
	struct diag diag = { 0 };
	size_t i;

	for (i = 0; i < shm->n_rings; i++)
		if (shm->rings[i]->ring == NULL &&
		    circuit_ring_open(dir, shm->rings[i]->uid, circuit_table_lanes(shm->table),
			&shm->rings[i]->ring, &diag) != OK)
			log_error("cannot recreate a shared-memory ring: uid=%u error=%s",
			    shm->rings[i]->uid, diag.text);
}

/* Recreates a damaged or removed table, which new applications could not open
 * otherwise. */
static void
repair_table(struct shm_publisher *shm)
{
	struct diag diag = { 0 };
	bool repaired = circuit_table_repair(shm->table, &diag);

	if (repaired) {
		log_warn("recreated the shared-memory circuit table, which was damaged or removed");
		memset(shm->offered, 0, sizeof(shm->offered));
	} else if (diag.code != OK && !shm->damage_logged) {
		log_error("cannot recreate the shared-memory circuit table: error=%s", diag.text);
	}
	shm->damage_logged = !repaired && diag.code != OK;
}

void
shm_publisher_refresh(struct breakers *breakers)
{
	struct shm_publisher *shm = breakers->shm;
	int64_t now_ns = clock_wall_ns();
	bool full = false;
	const struct row_circuit *row;
	struct str key;
	size_t i = 0;

	/* An agent without any state leaves its predecessor's table alone. Those
	 * entries expire by themselves and must be neither confirmed nor removed. */
	if (shm == NULL || !agent_state_is_ready(breakers->state))
		return;
	repair_table(shm);
	repair_rings(shm, breakers->runtime->config->shm_dir);
	circuit_table_heartbeat(shm->table, clock_mono_ns());
	circuit_table_begin(shm->table);
	while (state_cache_next_circuit(breakers->cache, &i, &key, &row))
		full |= !publish_circuit(breakers, key, row, now_ns);
	circuit_table_end(shm->table);
	if (full)
		input_status_add_refusal(agent_state_inputs(breakers->state), STR(""),
		    "the circuit table in shm-dir is full or a key exceeds 255 bytes, so libregent "
		    "allows all calls of some circuits");
}

/* -- Outcome rings ---------------------------------------------------------- */

/* Finds the circuit and generation that admitted or denied a record's calls.
 * Returns false if the table no longer has them. */
static bool
find_generation(const struct ring *ring, const struct circuit_record *record,
    struct circuit_slot_info *location, bool *ret_stale)
{
	const struct circuit_table *table = ring->breakers->shm->table;

	if (!circuit_table_at(table, record->slot, location))
		return false;
	*ret_stale = location->stamp != record->stamp;
	return !*ret_stale ||
	    circuit_table_generation_at(table, record->slot, record->stamp, &location->generation);
}

/* Settles a probe's permit, or releases it if the call was not made. */
static void
end_probe(struct ring *ring, const struct circuit_record *record,
    const struct circuit_slot_info *location)
{
	bool stale;

	/* Account for the acquisition first, because it preceded the outcome. */
	IGNORE_RESULT(observe_permits(ring, location));
	if (record->rejected || record->health || record->neutral)
		IGNORE_RESULT(admission_release(ring->breakers, location->name,
		    location->generation, record->count, ring->now_ns));
	else
		IGNORE_RESULT(admission_settle(ring->breakers, location->name, location->generation,
		    record->count, record->failed, ring->now_ns, &stale));
}

/* Accounts for calls that have ended. */
static void
on_end(struct ring *ring, const struct circuit_record *record,
    const struct circuit_slot_info *location, struct outcome *outcome)
{
	struct breakers *breakers = ring->breakers;
	int64_t mono_ns = clock_mono_ns();
	bool stale, has_result = !record->rejected && !record->health && !record->neutral;

	outcome->hung = inflight_end(breakers, location->name, location->generation, record->tick,
	    record->count, has_result && !record->failed, mono_ns);
	outcome->slow |= has_result &&
	    outcome->duration_ms * NS_PER_MS >= (double)inflight_slow_ns(breakers, location->name);
	if (outcome->stale)
		return;
	if (record->probe)
		end_probe(ring, record, location);
	else if (has_result)
		IGNORE_RESULT(admission_settle(breakers, location->name, location->generation,
		    record->count, record->failed, ring->now_ns, &stale));
}

static void
on_process(const struct ring *ring, const struct circuit_record *record)
{
	struct trip_calls calls = { .is_tripped = record->tripped };
	struct circuit_slot_info location;

	if (!circuit_table_at(ring->breakers->shm->table, record->slot, &location))
		return;
	if (record->denied)
		calls.rejected = 1;
	else if (!record->failed)
		calls.ok = 1;
	else if (record->overload || concurrency_limit(ring->breakers, location.name) != 0)
		calls.overloaded = 1;
	else
		calls.failed = 1;
	local_trip_record(ring->breakers, location.name,
	    (uint64_t)ring->uid << 32 | record->process, &calls, ring->now_ns);
}

static void
on_record(void *owner, const struct circuit_record *record)
{
	struct ring *ring = owner;
	struct breakers *breakers = ring->breakers;
	struct circuit_slot_info location;
	struct outcome outcome = { .error = record->failed,
		.slow = record->slow,
		.rejected = record->rejected || record->denied,
		.health = record->health,
		.neutral = record->neutral,
		.retry = record->retry,
		.overload = record->overload,
		.count = record->count,
		.admission_counted = !record->denied,
		.duration_ms = record->latency < 0 ?
		    -1 :
		    hist_middle((unsigned)record->latency) / 1000 };

	if (record->process != 0) {
		on_process(ring, record);
		return;
	}
	if (!find_generation(ring, record, &location, &outcome.stale)) {
		ring->stale += record->began ? 0 : record->count;
		return;
	}
	outcome.generation = location.generation;
	ring->uses[location.slot].last_s = ring->now_ns / NS_PER_S;
	if (record->began) {
		inflight_begin(breakers, location.name, INFLIGHT_SHM, location.generation,
		    record->tick, record->count);
		buckets_add_admitted(breakers->buckets, location.name, location.generation,
		    record->count, ring->now_ns / NS_PER_S);
		return;
	}
	concurrency_add_outcome(breakers, location.name, &outcome);
	if (!record->has_own_breaker)
		local_trip_add_outcome(breakers, location.name, &outcome, ring->now_ns);
	if (outcome.rejected && !outcome.neutral && !outcome.health)
		rejected_demand_add(breakers, location.name, record->count);
	if (!record->denied)
		on_end(ring, record, &location, &outcome);
	else if (!outcome.stale)
		ring_offer(ring, &location);
	if (!buckets_add_outcome(breakers->buckets, location.name, &outcome,
		ring->now_ns / NS_PER_S))
		ring->dropped += record->count;
	else if (outcome.stale)
		ring->stale += record->count;
	else
		ring->accepted += record->count;
}

/* Starts the deadlines of the ring's newly acquired permits, for all circuits. */
static void
observe_all_permits(struct ring *ring)
{
	struct circuit_slot_info location;
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&ring->breakers->permit_pools, &i)) != NULL)
		if (circuit_table_find(ring->breakers->shm->table, e->key, &location))
			IGNORE_RESULT(observe_permits(ring, &location));
}

static void
ring_drain(struct ring *ring, int64_t now_ns)
{
	struct metrics *metrics = ring->breakers->runtime->metrics;
	uint64_t lost;
	bool intact;

	if (ring->ring == NULL)
		return;
	ring->now_ns = now_ns;
	ring->accepted = ring->stale = ring->dropped = 0;
	observe_all_permits(ring);
	intact = circuit_ring_drain(ring->ring, on_record, ring, &lost);
	metric_add(metrics, METRIC_OUTCOMES, "accepted", NULL, (double)ring->accepted);
	metric_add(metrics, METRIC_OUTCOMES, "stale", NULL, (double)ring->stale);
	metric_add(metrics, METRIC_OUTCOMES_DROPPED, NULL, NULL, (double)(ring->dropped + lost));
	if (intact)
		return;
	log_warn("replacing a damaged or removed shared-memory ring: uid=%u", ring->uid);
	observe_all_permits(ring); /* Its reserved permits may all be in use. */
	circuit_ring_close(ring->ring);
	ring->ring = NULL;
}

void
shm_publisher_drain(struct breakers *breakers)
{
	int64_t now_ns = clock_wall_ns();
	size_t i;

	for (i = 0; breakers->shm != NULL && i < breakers->shm->n_rings; i++)
		ring_drain(breakers->shm->rings[i], now_ns);
	concurrency_commit(breakers);
	local_trip_commit(breakers, TRIP_NO_PROCESS, now_ns);
}

static void
on_drain_timer(void *data)
{
	struct breakers *breakers = data;

	if (agent_state_is_ready(breakers->state))
		circuit_table_heartbeat(breakers->shm->table, clock_mono_ns());
	shm_publisher_drain(breakers);
}

/* -- Life cycle ------------------------------------------------------------- */

static enum err
find_user(const char *text, unsigned *ret_uid, struct diag *diag)
{
	char *end;
	unsigned long number;
	const struct passwd *user;

	errno = 0;
	number = strtoul(text, &end, 10);
	if (text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0 && number < UINT32_MAX) {
		*ret_uid = (unsigned)number;
		return OK;
	}
	user = getpwnam(text);
	if (user == NULL)
		return err_set(diag, ERR_NOTFOUND, "circuit-users: unknown user %s", text);
	*ret_uid = user->pw_uid;
	return OK;
}

static enum err
add_ring(struct breakers *breakers, unsigned uid, struct diag *diag)
{
	struct shm_publisher *shm = breakers->shm;
	struct ring *ring;
	size_t i;
	enum err e;

	for (i = 0; i < shm->n_rings; i++)
		if (shm->rings[i]->uid == uid)
			return OK;
	if (shm->n_rings == RINGS_MAX)
		return err_set(diag, ERR_LIMIT, "circuit-users: at most %d users are allowed",
		    RINGS_MAX - 1);
	ring = mem_zalloc(sizeof(*ring));
	ring->breakers = breakers;
	ring->uid = uid;
	e = circuit_ring_open(breakers->runtime->config->shm_dir, uid,
	    circuit_table_lanes(shm->table), &ring->ring, diag);
	if (e == OK)
		shm->rings[shm->n_rings++] = ring;
	else
		mem_free(ring);
	return e;
}

/* Makes the socket path absolute, for applications with another working directory. */
static enum err
socket_path(const char *socket, char path[SOCKET_PATH_MAX], struct diag *diag)
{
	char cwd[SOCKET_PATH_MAX / 2];
	int n;

	if (socket[0] == '/' || socket[0] == '\0')
		n = snprintf(path, SOCKET_PATH_MAX, "%s", socket);
	else if (getcwd(cwd, sizeof(cwd)) == NULL)
		return err_errno(diag, "working directory");
	else
		n = snprintf(path, SOCKET_PATH_MAX, "%s/%s", cwd, socket);
	if (n < 0 || n >= SOCKET_PATH_MAX)
		return err_set(diag, ERR_LIMIT, "socket: path is too long: %s", socket);
	return OK;
}

static enum err
open_all(struct breakers *breakers, struct diag *diag)
{
	const struct config_list *users = &breakers->runtime->config->circuit_users;
	char socket[SOCKET_PATH_MAX];
	unsigned uid;
	size_t i;
	enum err e = socket_path(breakers->runtime->config->socket, socket, diag);

	if (e == OK)
		e = circuit_table_open(breakers->runtime->config->shm_dir, socket,
		    &breakers->shm->table, diag);
	if (e == OK)
		e = add_ring(breakers, geteuid(), diag);
	for (i = 0; i < users->n && e == OK; i++) {
		e = find_user(users->items[i], &uid, diag);
		if (e == OK)
			e = add_ring(breakers, uid, diag);
	}
	return e;
}

enum err
shm_publisher_check(const struct agent_config *config, struct diag *diag)
{
	enum err e = OK;
	unsigned uid;

	for (size_t i = 0; e == OK && i < config->circuit_users.n; i++)
		e = find_user(config->circuit_users.items[i], &uid, diag);
	return e;
}

/* The default directory is optional, so that several agents on one host, or one
 * without permission to write there, can still start. */
enum err
shm_publisher_open(struct breakers *breakers, struct diag *diag)
{
	const char *dir = breakers->runtime->config->shm_dir;
	struct diag error = { 0 };
	enum err e;

	if (dir == NULL || dir[0] == '\0')
		return OK;
	breakers->shm = mem_zalloc(sizeof(*breakers->shm));
	breakers->reclaim_permit = reclaim_permit;
	e = open_all(breakers, &error);
	if (e != OK) {
		shm_publisher_close(breakers);
		if (strcmp(dir, REGENT_CIRCUIT_DIR) != 0 ||
		    breakers->runtime->config->circuit_users.n != 0) {
			*diag = error;
			return e;
		}
		log_warn("shared memory is disabled because shm-dir cannot be set up: error=%s",
		    error.text);
		return OK;
	}
	breakers->shm->timer = net_timer_new(breakers->runtime->loop, on_drain_timer, breakers);
	net_timer_start(breakers->shm->timer, 0, DRAIN_INTERVAL_MS);
	shm_publisher_refresh(breakers); /* Publish the state that was loaded from disk. */
	return OK;
}

void
shm_publisher_close(struct breakers *breakers)
{
	struct shm_publisher *shm = breakers->shm;
	size_t i;

	if (shm == NULL)
		return;
	net_timer_free(shm->timer);
	for (i = 0; i < shm->n_rings; i++) {
		circuit_ring_close(shm->rings[i]->ring);
		mem_free(shm->rings[i]);
	}
	circuit_table_close(shm->table);
	mem_free(shm);
	breakers->shm = NULL;
	breakers->reclaim_permit = NULL;
}
