/* Shared memory for applications: the table of circuits is told what the gate
 * would answer, and the rings of their users are emptied into the reports.
 *
 * Permits of a half-open circuit are the gate's. An application takes them
 * without asking, so they are set aside for its ring beforehand: when the circuit
 * becomes half open, evenly for the rings that used it in the last ten minutes,
 * and later for those that turn calls away. What was set aside and not taken is
 * recalled when another ring, or an application that asks over HTTP, wants it.
 * The deadline of a permit begins when it is seen that it was taken. */
#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/breaker/internal.h"
#include "regent/circuit.h"

enum {
	RINGS_MAX = 16, /* Users whose applications report through a ring. */
	DRAIN_INTERVAL_MS = 50,
	RING_IDLE_S = 600, /* a ring that did not use a circuit for so long */
	SOCKET_PATH_MAX = 512,
};

/* What this agent knows of a ring's circuit. */
struct use {
	unsigned stamp, seen; /* permits that were seen taken, with the stamp */
	int64_t last_s; /* reported last; 0 = never */
};

struct ring {
	struct breakers *breakers;
	unsigned uid;
	struct circuit_ring *ring; /* NULL: it was damaged */
	struct use uses[CIRCUIT_SLOTS_MAX];
	/* While it is emptied. */
	int64_t now_ns;
	uint64_t accepted, stale, dropped;
};

struct shm_publisher {
	struct circuit_table *table;
	struct ring *rings[RINGS_MAX];
	size_t n_rings;
	struct net_timer *timer;
	/* The stamp of which permits were set aside at once, + 1. */
	unsigned offered[CIRCUIT_SLOTS_MAX];
	bool told_full, told_damage;
};

/* -- permits -------------------------------------------------------------- */

/* Starts the deadlines of what was taken since the last time; returns how many
 * are still there to take. */
static uint32_t
ring_notice(struct ring *ring, const struct circuit_place *place)
{
	struct use *use = &ring->uses[place->slot];
	unsigned given, taken = circuit_ring_taken(ring->ring, place->slot,
	    place->stamp, &given);

	if (use->stamp != place->stamp) {
		use->stamp = place->stamp;
		use->seen = 0;
	}
	if (taken > use->seen) {
		admission_start_reserved(ring->breakers, place->name,
		    place->generation, taken - use->seen, ring->now_ns);
		use->seen = taken;
	}
	return given > taken ? given - taken : 0;
}

/* Takes one back from a ring other than `except`. */
static bool
recall(struct shm_publisher *shared, const struct circuit_place *place,
    const struct ring *except)
{
	size_t i;

	for (i = 0; i < shared->n_rings; i++) {
		struct ring *ring = shared->rings[i];

		if (ring != except && ring->ring != NULL &&
		    circuit_ring_recall(ring->ring, place->slot, place->stamp))
			return true;
	}
	return false;
}

static bool
shared_recall(struct breakers *breakers, struct str key)
{
	struct circuit_place place;

	return circuit_table_find(breakers->shm->table, key, &place) &&
	    recall(breakers->shm, &place, NULL);
}

/* One for a ring that turned calls away and has none. */
static void
ring_offer(struct ring *ring, const struct circuit_place *place)
{
	struct breakers *breakers = ring->breakers;

	if (ring_notice(ring, place) != 0)
		return;
	if (admission_reserve(breakers, place->name, 1, ring->now_ns) != 0 ||
	    recall(breakers->shm, place, ring))
		circuit_ring_give(ring->ring, place->slot, place->stamp, 1);
}

/* All there are, evenly, to the rings that may have calls to make. */
static void
offer_all(struct breakers *breakers, const struct circuit_place *place,
    int64_t now_ns)
{
	struct shm_publisher *shared = breakers->shm;
	bool any = true;
	size_t i;

	if (shared->offered[place->slot] == place->stamp + 1)
		return;
	shared->offered[place->slot] = place->stamp + 1;
	while (any) {
		any = false;
		for (i = 0; i < shared->n_rings; i++) {
			struct ring *ring = shared->rings[i];
			const struct use *use = &ring->uses[place->slot];

			if (ring->ring == NULL || use->last_s == 0 ||
			    use->last_s + RING_IDLE_S < now_ns / NS_PER_S ||
			    admission_reserve(breakers, place->name, 1,
				now_ns) == 0)
				continue;
			circuit_ring_give(ring->ring, place->slot, place->stamp,
			    1);
			any = true;
		}
	}
}

/* -- the table ------------------------------------------------------------ */

/* The same moment on the clock that applications read. */
static int64_t
to_mono(int64_t wall_ns, int64_t now_ns)
{
	if (wall_ns == 0 || wall_ns == INT64_MAX)
		return wall_ns;
	return MAX(clock_mono_ns() + (wall_ns - now_ns), 1);
}

/* As the shared memory has them. */
static const unsigned state_numbers[] = {
	[ROW_CLOSED] = 0,
	[ROW_OPEN] = 1,
	[ROW_HALF_OPEN] = 2,
};
static const unsigned mode_numbers[] = {
	[ROW_AUTO] = REGENT_CIRCUIT_AUTO,
	[ROW_HELD_OPEN] = REGENT_CIRCUIT_FORCED_OPEN,
	[ROW_HELD_CLOSED] = REGENT_CIRCUIT_FORCED_CLOSED,
};

static bool
tell_circuit(struct breakers *breakers, struct str key,
    const struct row_circuit *row, int64_t now_ns)
{
	struct admission_result gate = admission_peek(breakers, key, row, now_ns);
	struct circuit_entry entry = {
		.state = state_numbers[gate.state],
		.mode = mode_numbers[row->mode],
		.generation = gate.generation,
		.permits = gate.limited ? admission_permits(breakers, key, row) : 0,
		.share = gate.limited ? admission_share(breakers, key, row) : 0,
		.until_ns = to_mono(MAX(mode_expiry_ns(breakers, row),
		    local_breaker_get(breakers, key).until_ns), now_ns),
		.retry_ns = gate.retry_after_ms == 0 ? 0 : to_mono(now_ns +
		    gate.retry_after_ms * NS_PER_MS, now_ns),
	};
	struct circuit_place place;
	struct buf text = { 0 };
	bool told;

	if (value_defined(gate.settings))
		value_to_json(gate.settings, JSON_COMPACT, &text);
	entry.settings = buf_str(&text);
	told = circuit_table_put(breakers->shm->table, key, &entry);
	buf_fini(&text);
	if (told && entry.permits != 0 &&
	    circuit_table_find(breakers->shm->table, key, &place))
		offer_all(breakers, &place, now_ns);
	return told;
}

static void
rings_mend(struct shm_publisher *shared, const char *dir)
{
	struct diag diag = { 0 };
	size_t i;

	for (i = 0; i < shared->n_rings; i++)
		if (shared->rings[i]->ring == NULL && circuit_ring_open(dir,
		    shared->rings[i]->uid, circuit_table_lanes(shared->table),
		    &shared->rings[i]->ring, &diag) != OK)
			log_error("the ring of user %u: %s",
			    shared->rings[i]->uid, diag.text);
}

/* Applications that begin now find nothing where a table was removed. */
static void
table_mend(struct shm_publisher *shared)
{
	struct diag diag = { 0 };
	bool mended = circuit_table_mend(shared->table, &diag);

	if (mended) {
		log_warn("the table of circuits was damaged or removed; there "
		    "is a new one");
		memset(shared->offered, 0, sizeof(shared->offered));
	} else if (diag.code != OK && !shared->told_damage) {
		log_error("the table of circuits is gone: %s", diag.text);
	}
	shared->told_damage = !mended && diag.code != OK;
}

void
shm_publisher_refresh(struct breakers *breakers)
{
	struct shm_publisher *shared = breakers->shm;
	int64_t now_ns = clock_wall_ns();
	bool full = false;
	const struct row_circuit *row;
	struct str key;
	size_t i = 0;

	/* An agent without any state leaves its predecessor's table alone. Those
	 * entries expire by themselves and must be neither confirmed nor removed. */
	if (shared == NULL || !agent_state_is_ready(breakers->state))
		return;
	table_mend(shared);
	rings_mend(shared, breakers->runtime->config->circuit_dir);
	circuit_table_beat(shared->table, clock_mono_ns());
	circuit_table_begin(shared->table);
	while (state_cache_next_circuit(breakers->cache, &i, &key, &row))
		full |= !tell_circuit(breakers, key, row, now_ns);
	circuit_table_end(shared->table);
	if (full && !shared->told_full)
		log_warn("there are more circuits than the %d that "
		    "applications can be told in shared memory",
		    CIRCUIT_SLOTS_MAX);
	shared->told_full = full;
}

/* -- rings ---------------------------------------------------------------- */

/* The word under which these calls were let through, or denied; false where
 * nobody remembers it. */
static bool
find_word(const struct ring *ring, const struct circuit_record *record,
    struct circuit_place *place, bool *ret_stale)
{
	const struct circuit_table *table = ring->breakers->shm->table;

	if (!circuit_table_at(table, record->slot, place))
		return false;
	*ret_stale = place->stamp != record->stamp;
	return !*ret_stale || circuit_table_before(table, record->slot,
	    record->stamp, &place->generation);
}

/* What a probe's end means for its permit. */
static void
end_probe(struct ring *ring, const struct circuit_record *record,
    const struct circuit_place *place)
{
	bool stale;

	/* It was taken before it was reported: see that first. */
	IGNORE_RESULT(ring_notice(ring, place));
	if (record->rejected || record->health || record->neutral)
		IGNORE_RESULT(admission_release(ring->breakers, place->name,
		    place->generation, record->count, ring->now_ns));
	else
		IGNORE_RESULT(admission_settle(ring->breakers, place->name,
		    place->generation, record->count, record->failed,
		    ring->now_ns, &stale));
}

/* Calls that ended. */
static void
on_end(struct ring *ring, const struct circuit_record *record,
    const struct circuit_place *place, struct outcome *outcome)
{
	struct breakers *breakers = ring->breakers;
	int64_t mono_ns = clock_mono_ns();
	bool stale,
	    judged = !record->rejected && !record->health && !record->neutral;

	outcome->late = inflight_end(breakers, place->name, place->generation,
	    record->tick, record->count, judged && !record->failed, mono_ns);
	outcome->slow |= judged && outcome->duration_ms * NS_PER_MS >=
	    (double)inflight_slow_ns(breakers, place->name);
	if (outcome->stale)
		return;
	if (record->probe)
		end_probe(ring, record, place);
	else if (judged)
		IGNORE_RESULT(admission_settle(breakers, place->name,
		    place->generation, record->count, record->failed,
		    ring->now_ns, &stale));
}

static void
on_record(void *owner, const struct circuit_record *record)
{
	struct ring *ring = owner;
	struct breakers *breakers = ring->breakers;
	struct circuit_place place;
	struct outcome outcome = { .error = record->failed,
		.slow = record->slow, .rejected = record->rejected ||
		    record->denied,
		.health = record->health, .neutral = record->neutral,
		.count = record->count, .told = !record->denied,
		.duration_ms = record->latency < 0 ? -1 :
		    hist_middle((unsigned)record->latency) / 1000 };

	if (!find_word(ring, record, &place, &outcome.stale)) {
		ring->stale += record->began ? 0 : record->count;
		return;
	}
	outcome.generation = place.generation;
	ring->uses[place.slot].last_s = ring->now_ns / NS_PER_S;
	if (record->began) {
		inflight_begin(breakers, place.name, INFLIGHT_SHM, place.generation,
		    record->tick, record->count);
		buckets_add_admitted(breakers->buckets, place.name,
		    place.generation, record->count, ring->now_ns / NS_PER_S);
		return;
	}
	if (!record->denied)
		on_end(ring, record, &place, &outcome);
	else if (!outcome.stale)
		ring_offer(ring, &place);
	if (!buckets_add_outcome(breakers->buckets, place.name, &outcome,
	    ring->now_ns / NS_PER_S))
		ring->dropped += record->count;
	else if (outcome.stale)
		ring->stale += record->count;
	else
		ring->accepted += record->count;
}

/* All permits whose taking nobody has seen yet. */
static void
notice_all(struct ring *ring)
{
	struct circuit_place place;
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&ring->breakers->permit_pools, &i)) != NULL)
		if (circuit_table_find(ring->breakers->shm->table, e->key,
		    &place))
			IGNORE_RESULT(ring_notice(ring, &place));
}

static void
ring_drain(struct ring *ring, int64_t now_ns)
{
	struct metrics *metrics = ring->breakers->runtime->metrics;
	uint64_t lost;
	bool whole;

	if (ring->ring == NULL)
		return;
	ring->now_ns = now_ns;
	ring->accepted = ring->stale = ring->dropped = 0;
	notice_all(ring);
	whole = circuit_ring_drain(ring->ring, on_record, ring, &lost);
	metric_add(metrics, METRIC_OUTCOMES, "accepted", NULL,
	    (double)ring->accepted);
	metric_add(metrics, METRIC_OUTCOMES, "stale", NULL,
	    (double)ring->stale);
	metric_add(metrics, METRIC_OUTCOMES_DROPPED, NULL, NULL,
	    (double)(ring->dropped + lost));
	if (whole)
		return;
	log_warn("the ring of user %u was damaged or removed; it gets a "
	    "new one", ring->uid);
	notice_all(ring); /* what it was given may all be out */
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
}

static void
shared_poll(void *data)
{
	struct breakers *breakers = data;

	if (agent_state_is_ready(breakers->state))
		circuit_table_beat(breakers->shm->table, clock_mono_ns());
	shm_publisher_drain(breakers);
}

/* -- start and end -------------------------------------------------------- */

static enum err
find_user(const char *text, unsigned *ret_uid, struct diag *diag)
{
	char *end;
	unsigned long number;
	const struct passwd *user;

	errno = 0;
	number = strtoul(text, &end, 10);
	if (text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0 &&
	    number < UINT32_MAX) {
		*ret_uid = (unsigned)number;
		return OK;
	}
	user = getpwnam(text);
	if (user == NULL)
		return err_set(diag, ERR_NOTFOUND,
		    "circuit-users: there is no user %s", text);
	*ret_uid = user->pw_uid;
	return OK;
}

static enum err
add_ring(struct breakers *breakers, unsigned uid, struct diag *diag)
{
	struct shm_publisher *shared = breakers->shm;
	struct ring *ring;
	size_t i;
	enum err e;

	for (i = 0; i < shared->n_rings; i++)
		if (shared->rings[i]->uid == uid)
			return OK;
	if (shared->n_rings == RINGS_MAX)
		return err_set(diag, ERR_LIMIT, "circuit-users: more than %d",
		    RINGS_MAX - 1);
	ring = mem_zalloc(sizeof(*ring));
	ring->breakers = breakers;
	ring->uid = uid;
	e = circuit_ring_open(breakers->runtime->config->circuit_dir, uid,
	    circuit_table_lanes(shared->table), &ring->ring, diag);
	if (e == OK)
		shared->rings[shared->n_rings++] = ring;
	else
		mem_free(ring);
	return e;
}

/* The socket's path as an application in another directory must know it. */
static enum err
socket_path(const char *socket, char path[SOCKET_PATH_MAX], struct diag *diag)
{
	char here[SOCKET_PATH_MAX / 2];
	int n;

	if (socket[0] == '/' || socket[0] == '\0')
		n = snprintf(path, SOCKET_PATH_MAX, "%s", socket);
	else if (getcwd(here, sizeof(here)) == NULL)
		return err_errno(diag, "the working directory");
	else
		n = snprintf(path, SOCKET_PATH_MAX, "%s/%s", here, socket);
	if (n < 0 || n >= SOCKET_PATH_MAX)
		return err_set(diag, ERR_LIMIT, "socket: %s: too long", socket);
	return OK;
}

static enum err
open_all(struct breakers *breakers, struct diag *diag)
{
	const struct config_texts *users =
	    &breakers->runtime->config->circuit_users;
	char socket[SOCKET_PATH_MAX];
	unsigned uid;
	size_t i;
	enum err e = socket_path(breakers->runtime->config->socket, socket, diag);

	if (e == OK)
		e = circuit_table_open(breakers->runtime->config->circuit_dir,
		    socket, &breakers->shm->table, diag);
	if (e == OK)
		e = add_ring(breakers, geteuid(), diag);
	for (i = 0; i < users->n && e == OK; i++) {
		e = find_user(users->items[i], &uid, diag);
		if (e == OK)
			e = add_ring(breakers, uid, diag);
	}
	return e;
}

/* A directory that nobody named need not work: several agents on one machine,
 * or one without rights there, do without. */
enum err
shm_publisher_open(struct breakers *breakers, struct diag *diag)
{
	const char *dir = breakers->runtime->config->circuit_dir;
	struct diag why = { 0 };
	enum err e;

	if (dir == NULL || dir[0] == '\0')
		return OK;
	breakers->shm = mem_zalloc(sizeof(*breakers->shm));
	breakers->reclaim_permit = shared_recall;
	e = open_all(breakers, &why);
	if (e != OK) {
		shm_publisher_close(breakers);
		if (strcmp(dir, REGENT_CIRCUIT_DIR) != 0 ||
		    breakers->runtime->config->circuit_users.n != 0) {
			*diag = why;
			return e;
		}
		log_warn("applications find no circuits in shared memory "
		    "(shm-dir): %s", why.text);
		return OK;
	}
	breakers->shm->timer = net_timer_new(breakers->runtime->loop,
	    shared_poll, breakers);
	net_timer_start(breakers->shm->timer, 0, DRAIN_INTERVAL_MS);
	shm_publisher_refresh(breakers); /* offline start: what is on disk counts */
	return OK;
}

void
shm_publisher_close(struct breakers *breakers)
{
	struct shm_publisher *shared = breakers->shm;
	size_t i;

	if (shared == NULL)
		return;
	net_timer_free(shared->timer);
	for (i = 0; i < shared->n_rings; i++) {
		circuit_ring_close(shared->rings[i]->ring);
		mem_free(shared->rings[i]);
	}
	circuit_table_close(shared->table);
	mem_free(shared);
	breakers->shm = NULL;
	breakers->reclaim_permit = NULL;
}
