/* Agent side of a report ring: drains call counters and grants probe permits.
 * An application can write anything at any time, so each word is read once,
 * atomically, and range-checked. */
#include <assert.h>
#include <sys/mman.h>

#include "api/shm/shm.h"
#include "api/shm/internal.h"

enum {
	RING_MODE = 0600,
	PRIVATE_WORD_TICKS = 2, /* ticks after which a thread has abandoned its private word */
	/* Cap on the dropped count accepted from one lane per drain. */
	DROPPED_MAX = 1000000000,
	/* Bound on compare-and-swap retries. An application that keeps
	 * modifying the word only loses its own permits. */
	PERMIT_TRIES = 1000,
};

struct circuit_ring {
	struct circuit_file file;
	struct circuit_ring_map *map;
	unsigned lanes, guard;
	/* Last value read from each thread-private word. */
	uint64_t private_last[CIRCUIT_LANES_MAX][RING_PRIVATE_WORDS];
	/* The agent's trusted copy of the permits granted per slot. */
	struct circuit_permit granted[CIRCUIT_SLOTS];
};

/* Reports */

/* Reverses process_key(), given the record that its word would be as an outcome. */
static struct circuit_record
process_read(const struct circuit_record *fields, unsigned latency)
{
	unsigned last_call = latency % RING_PROCESS_TRIPPED;

	return (struct circuit_record){ .slot = fields->slot,
		.process = 1 + (latency >> RING_PROCESS_BITS << TICK_BITS | fields->tick),
		.failed = last_call == RING_PROCESS_FAILED || last_call == RING_PROCESS_OVERLOAD,
		.overload = last_call == RING_PROCESS_OVERLOAD,
		.denied = last_call == RING_PROCESS_REJECTED,
		.tripped = (latency & RING_PROCESS_TRIPPED) != 0,
		.latency = -1,
		.count = fields->count };
}

/* Decodes a report word. Returns false if the client library cannot have written it. */
static bool
record_read(uint64_t word, struct circuit_record *ret)
{
	uint64_t key = word >> RING_COUNT_BITS;
	unsigned kind = (unsigned)(key >> (TICKET_BITS + TICK_BITS)) & ((1 << KIND_BITS) - 1);
	unsigned latency = (unsigned)(key >> (TICKET_BITS + TICK_BITS + KIND_BITS));
	bool retry = kind >= RING_RETRY_OK;
	bool overload = kind == RING_OVERLOAD || kind == RING_RETRY_OVERLOAD;
	unsigned result = overload ? RING_FAILED : retry ? kind - RING_RETRY_OK : kind;

	*ret = (struct circuit_record){
		.slot = (unsigned)key & (CIRCUIT_SLOTS - 1),
		.stamp = (unsigned)(key >> CIRCUIT_SLOT_BITS) & (CIRCUIT_STAMPS - 1),
		.tick = (unsigned)(key >> TICKET_BITS) & (CIRCUIT_TICKS - 1),
		.probe = (key & TICKET_PROBE) != 0,
		.has_own_breaker = (key & TICKET_OWN_BREAKER) != 0,
		.failed = result == RING_FAILED || result == RING_FAILED_SLOW,
		.slow = result == RING_SLOW || result == RING_FAILED_SLOW,
		.retry = retry,
		.overload = overload,
		.denied = kind == RING_DENIED,
		.rejected = kind == RING_REJECTED,
		.neutral = kind == RING_NEUTRAL,
		.health = kind == RING_HEALTH,
		.began = kind == RING_BEGAN,
		.latency = (int)latency - 1,
		.count = (uint32_t)(word & RING_COUNT_MAX),
	};
	if (kind == RING_PROCESS)
		*ret = process_read(ret, latency);
	return ret->count != 0 && latency <= RING_LATENCIES;
}

/* Returns a private word with its count replaced by the increase since the last
 * read. A thread that was suspended between reading the tick and writing may
 * write to a word that has since been reclaimed; such writes are too old and
 * are ignored. */
static uint64_t
private_word_read(circuit_word *word, uint64_t *last, int64_t now_ns)
{
	uint64_t now = atomic_load(word), added;
	unsigned tick = (unsigned)(now >> (RING_COUNT_BITS + TICKET_BITS)) & (CIRCUIT_TICKS - 1);
	bool expired = circuit_ticks_since(tick, now_ns) > PRIVATE_WORD_TICKS, same_key;

	if (expired)
		now = atomic_exchange(word, 0);
	same_key = (now ^ *last) >> RING_COUNT_BITS == 0;
	if (same_key)
		added = now > *last ? now - *last : 0;
	else
		added = expired ? 0 : now & RING_COUNT_MAX;
	if (same_key || !expired)
		*last = expired ? 0 : now;
	return (now & ~(uint64_t)RING_COUNT_MAX) | added;
}

static void
lane_drain(struct circuit_lane *lane, uint64_t private_last[RING_PRIVATE_WORDS],
    circuit_record_fn *fn, void *owner)
{
	int64_t now_ns = clock_mono_ns();
	struct circuit_record record;
	unsigned i;

	/* Most words are zero, and a load is cheaper than an exchange. */
	for (i = 0; i < RING_WORDS; i++)
		if (atomic_load_explicit(&lane->words[i], memory_order_relaxed) != 0 &&
		    record_read(atomic_exchange_explicit(&lane->words[i], 0, memory_order_acq_rel),
			&record))
			fn(owner, &record);
	for (i = 0; i < RING_PRIVATE_WORDS; i++)
		if (atomic_load_explicit(&lane->private_words[i], memory_order_relaxed) != 0 &&
		    record_read(private_word_read(&lane->private_words[i], &private_last[i],
				    now_ns),
			&record))
			fn(owner, &record);
}

bool
circuit_ring_drain(struct circuit_ring *ring, circuit_record_fn *fn, void *owner,
    uint64_t *ret_dropped)
{
	uint64_t dropped = 0;
	unsigned i;

	for (i = 0; i < ring->lanes; i++) {
		struct circuit_lane *lane = &ring->map->lanes[i];
		uint64_t n;

		lane_drain(lane, ring->private_last[i], fn, owner);
		n = atomic_exchange(&lane->dropped, 0);
		dropped += MIN(n, (uint64_t)DROPPED_MAX);
	}
	*ret_dropped = dropped;
	return !sigbus_guard_triggered(ring->guard) && circuit_file_is_intact(&ring->file);
}

unsigned
circuit_tick(int64_t now_ns)
{
	return (unsigned)((uint64_t)(now_ns + CIRCUIT_LEASE_MS * NS_PER_MS) >> CIRCUIT_TICK_SHIFT) &
	    (CIRCUIT_TICKS - 1);
}

unsigned
circuit_ticks_since(unsigned tick, int64_t now_ns)
{
	unsigned since = (circuit_tick(now_ns) - tick) & (CIRCUIT_TICKS - 1);

	return since <= CIRCUIT_TICKS_MAX ? since : 0;
}

/* Permits */

void
circuit_ring_grant(struct circuit_ring *ring, unsigned slot, unsigned stamp, unsigned n)
{
	struct circuit_permit *granted = &ring->granted[slot];
	circuit_word *word = &ring->map->permits[slot];
	uint64_t old = atomic_load(word), new;
	struct circuit_permit now;

	assert(slot < CIRCUIT_SLOTS && n <= CIRCUIT_SLOTS);
	if (granted->stamp != stamp || granted->granted == 0)
		*granted = (struct circuit_permit){ .stamp = stamp };
	granted->granted += n;
	for (unsigned i = 0; i < PERMIT_TRIES; i++) {
		now = permit_unpack(old);
		if (granted->granted == n || now.stamp != stamp)
			now.taken = 0;
		now.stamp = stamp;
		now.granted = granted->granted;
		new = permit_pack(now);
		if (atomic_compare_exchange_strong(word, &old, new))
			return;
	}
}

bool
circuit_ring_revoke(struct circuit_ring *ring, unsigned slot, unsigned stamp)
{
	struct circuit_permit *granted = &ring->granted[slot];
	circuit_word *word = &ring->map->permits[slot];
	uint64_t old = atomic_load(word);
	struct circuit_permit now;

	assert(slot < CIRCUIT_SLOTS);
	if (granted->stamp != stamp || granted->granted <= granted->taken)
		return false;
	for (unsigned i = 0; i < PERMIT_TRIES; i++) {
		now = permit_unpack(old);
		/* The word was tampered with, so assume that all permits are taken. */
		if (now.stamp != stamp || now.granted != granted->granted ||
		    now.taken >= now.granted)
			return false;
		now.granted--;
		if (atomic_compare_exchange_strong(word, &old, permit_pack(now))) {
			granted->granted--;
			return true;
		}
	}
	return false;
}

unsigned
circuit_ring_taken(struct circuit_ring *ring, unsigned slot, unsigned stamp, unsigned *ret_given)
{
	struct circuit_permit *granted = &ring->granted[slot];
	struct circuit_permit now;

	assert(slot < CIRCUIT_SLOTS);
	if (granted->stamp != stamp || granted->granted == 0) {
		*ret_given = 0;
		return 0;
	}
	now = permit_unpack(atomic_load(&ring->map->permits[slot]));
	/* The word was tampered with, so count all permits as taken. */
	if (now.stamp != stamp || now.granted != granted->granted)
		now.taken = granted->granted;
	granted->taken = MAX(granted->taken, MIN(now.taken, granted->granted));
	*ret_given = granted->granted;
	return granted->taken;
}

/* Ring file */

enum err
circuit_ring_open(const char *dir, unsigned uid, unsigned lanes, struct circuit_ring **ret,
    struct diag *diag)
{
	size_t size = sizeof(struct circuit_ring_map);
	struct circuit_ring *ring = mem_zalloc(sizeof(*ring));
	uint64_t first = rng_os_u64();
	char path[CIRCUIT_PATH_MAX];
	enum err e;
	unsigned i;

	assert(lanes >= 1 && lanes <= CIRCUIT_LANES_MAX);
	if (!circuit_path(path, dir, CIRCUIT_RING_FILE, uid))
		e = err_set(diag, ERR_LIMIT, "%s: path is too long", dir);
	else
		e = circuit_file_open(path, uid, RING_MODE, size,
		    offsetof(struct circuit_ring_map, lanes) + lanes * sizeof(struct circuit_lane),
		    &ring->file, diag);
	if (e == OK)
		e = sigbus_guard_open(ring->file.map, size, &ring->guard, diag);
	if (e != OK) {
		circuit_file_close(&ring->file);
		mem_free(ring);
		return e;
	}
	ring->map = ring->file.map;
	ring->lanes = lanes;
	/* Invalidate permits granted by a previous agent. Randomize the
	 * sampling counters, so that the first calls on many hosts are not all
	 * denied. */
	for (i = 0; i < CIRCUIT_SLOTS; i++) {
		atomic_store(&ring->map->permits[i], 0);
		atomic_store(&ring->map->sample_counters[i], rng_mix(first + i));
	}
	*ret = ring;
	return OK;
}

void
circuit_ring_close(struct circuit_ring *ring)
{
	if (ring == NULL)
		return;
	sigbus_guard_close(ring->guard);
	circuit_file_close(&ring->file);
	mem_free(ring);
}
