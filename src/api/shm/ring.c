/* The agent's side of a ring. An application may write anything at any time:
 * each word is read once, by the exchange that takes it away, and what it says
 * is believed only as far as it cannot do harm. */
#include <assert.h>
#include <sys/mman.h>

#include "api/shm/shm.h"
#include "api/shm/internal.h"

enum {
	RING_MODE = 0600,
	OWN_TICKS = 2, /* and the thread has gone on to another word */
	/* What an application may say at once that it dropped. */
	DROPPED_MAX = 1000000000,
	/* An application that takes one meanwhile makes us try again; one that
	 * does nothing else harms itself alone, and only for so long. */
	PERMIT_TRIES = 1000,
};

struct circuit_ring {
	struct circuit_file file;
	struct circuit_ring_map *map;
	unsigned lanes, guard;
	/* Words that one thread adds to, as they were last. */
	uint64_t own[CIRCUIT_LANES_MAX][RING_OWNS];
	/* What was given, and the stamp that it was given with. */
	struct circuit_permit given[CIRCUIT_SLOTS];
};

/* -- what was reported ---------------------------------------------------- */

/* False for what no library wrote. */
static bool
record_read(uint64_t word, struct circuit_record *ret)
{
	uint64_t key = word >> RING_COUNT_BITS;
	unsigned kind = (unsigned)(key >> (TICKET_BITS + TICK_BITS)) &
	    ((1 << KIND_BITS) - 1);
	unsigned latency = (unsigned)(key >>
	    (TICKET_BITS + TICK_BITS + KIND_BITS));

	*ret = (struct circuit_record){
		.slot = (unsigned)key & (CIRCUIT_SLOTS - 1),
		.stamp = (unsigned)(key >> 12) & (CIRCUIT_STAMPS - 1),
		.tick = (unsigned)(key >> TICKET_BITS) & (CIRCUIT_TICKS - 1),
		.probe = (key & TICKET_PROBE) != 0,
		.failed = kind == RING_FAILED || kind == RING_FAILED_SLOW,
		.slow = kind == RING_SLOW || kind == RING_FAILED_SLOW,
		.denied = kind == RING_DENIED,
		.rejected = kind == RING_REJECTED,
		.neutral = kind == RING_NEUTRAL,
		.health = kind == RING_HEALTH,
		.began = kind == RING_BEGAN,
		.latency = (int)latency - 1,
		.count = (uint32_t)(word & RING_COUNT_MAX),
	};
	return ret->count != 0 && latency <= RING_LATENCIES &&
	    kind < RING__KINDS;
}

/* What was added since the last time. A thread that was stopped between reading
 * the tick and writing may write to a word that was taken away, and that may be
 * another's by now, who writes there again: what it wrote is too old to count. */
static uint64_t
own_read(circuit_word *word, uint64_t *last, int64_t now_ns)
{
	uint64_t now = atomic_load(word), added;
	unsigned tick = (unsigned)(now >> (RING_COUNT_BITS + TICKET_BITS)) &
	    (CIRCUIT_TICKS - 1);
	bool over = circuit_ticks_since(tick, now_ns) > OWN_TICKS, known;

	if (over)
		now = atomic_exchange(word, 0);
	known = (now ^ *last) >> RING_COUNT_BITS == 0;
	if (known)
		added = now > *last ? now - *last : 0;
	else
		added = over ? 0 : now & RING_COUNT_MAX;
	if (known || !over)
		*last = over ? 0 : now;
	return (now & ~(uint64_t)RING_COUNT_MAX) | added;
}

static void
lane_drain(struct circuit_lane *lane, uint64_t own[RING_OWNS],
    circuit_record_fn *fn, void *owner)
{
	int64_t now_ns = clock_mono_ns();
	struct circuit_record record;
	unsigned i;

	/* Most are free: a look costs less than an exchange. */
	for (i = 0; i < RING_WORDS; i++)
		if (atomic_load_explicit(&lane->words[i],
		    memory_order_relaxed) != 0 && record_read(
		    atomic_exchange_explicit(&lane->words[i], 0,
		    memory_order_acq_rel), &record))
			fn(owner, &record);
	for (i = 0; i < RING_OWNS; i++)
		if (atomic_load_explicit(&lane->owns[i],
		    memory_order_relaxed) != 0 && record_read(
		    own_read(&lane->owns[i], &own[i], now_ns), &record))
			fn(owner, &record);
}

bool
circuit_ring_drain(struct circuit_ring *ring, circuit_record_fn *fn,
    void *owner, uint64_t *ret_dropped)
{
	uint64_t dropped = 0;
	unsigned i;

	for (i = 0; i < ring->lanes; i++) {
		struct circuit_lane *lane = &ring->map->lanes[i];
		uint64_t n;

		lane_drain(lane, ring->own[i], fn, owner);
		n = atomic_exchange(&lane->dropped, 0);
		dropped += MIN(n, (uint64_t)DROPPED_MAX);
	}
	*ret_dropped = dropped;
	return !guard_was_hit(ring->guard) &&
	    circuit_file_is_whole(&ring->file);
}

unsigned
circuit_tick(int64_t now_ns)
{
	return (unsigned)((uint64_t)(now_ns + CIRCUIT_LEASE_MS * NS_PER_MS) >>
	    CIRCUIT_TICK_SHIFT) & (CIRCUIT_TICKS - 1);
}

unsigned
circuit_ticks_since(unsigned tick, int64_t now_ns)
{
	unsigned since = (circuit_tick(now_ns) - tick) & (CIRCUIT_TICKS - 1);

	return since <= CIRCUIT_TICKS_MAX ? since : 0;
}

/* -- permits -------------------------------------------------------------- */

void
circuit_ring_give(struct circuit_ring *ring, unsigned slot, unsigned stamp,
    unsigned n)
{
	struct circuit_permit *given = &ring->given[slot];
	circuit_word *word = &ring->map->permits[slot];
	uint64_t old = atomic_load(word), new;
	struct circuit_permit now;

	assert(slot < CIRCUIT_SLOTS && n <= CIRCUIT_SLOTS);
	if (given->stamp != stamp || given->given == 0)
		*given = (struct circuit_permit){ .stamp = stamp };
	given->given += n;
	for (unsigned i = 0; i < PERMIT_TRIES; i++) {
		now = permit_unpack(old);
		if (given->given == n || now.stamp != stamp)
			now.taken = 0;
		now.stamp = stamp;
		now.given = given->given;
		new = permit_pack(now);
		if (atomic_compare_exchange_strong(word, &old, new))
			return;
	}
}

bool
circuit_ring_recall(struct circuit_ring *ring, unsigned slot, unsigned stamp)
{
	struct circuit_permit *given = &ring->given[slot];
	circuit_word *word = &ring->map->permits[slot];
	uint64_t old = atomic_load(word);
	struct circuit_permit now;

	assert(slot < CIRCUIT_SLOTS);
	if (given->stamp != stamp || given->given <= given->taken)
		return false;
	for (unsigned i = 0; i < PERMIT_TRIES; i++) {
		now = permit_unpack(old);
		/* Not what we wrote: then all of them may be taken. */
		if (now.stamp != stamp || now.given != given->given ||
		    now.taken >= now.given)
			return false;
		now.given--;
		if (atomic_compare_exchange_strong(word, &old,
		    permit_pack(now))) {
			given->given--;
			return true;
		}
	}
	return false;
}

unsigned
circuit_ring_taken(struct circuit_ring *ring, unsigned slot, unsigned stamp,
    unsigned *ret_given)
{
	struct circuit_permit *given = &ring->given[slot];
	struct circuit_permit now;

	assert(slot < CIRCUIT_SLOTS);
	if (given->stamp != stamp || given->given == 0) {
		*ret_given = 0;
		return 0;
	}
	now = permit_unpack(atomic_load(&ring->map->permits[slot]));
	/* What is not ours says nothing about how many were taken: all. */
	if (now.stamp != stamp || now.given != given->given)
		now.taken = given->given;
	given->taken = MAX(given->taken, MIN(now.taken, given->given));
	*ret_given = given->given;
	return given->taken;
}

/* -- the file ------------------------------------------------------------- */

enum err
circuit_ring_open(const char *dir, unsigned uid, unsigned lanes,
    struct circuit_ring **ret, struct diag *diag)
{
	size_t size = sizeof(struct circuit_ring_map);
	struct circuit_ring *ring = mem_zalloc(sizeof(*ring));
	uint64_t first = rng_os_u64();
	char path[CIRCUIT_PATH_MAX];
	enum err e;
	unsigned i;

	assert(lanes >= 1 && lanes <= CIRCUIT_LANES_MAX);
	if (!circuit_path(path, dir, CIRCUIT_RING_FILE, uid))
		e = err_set(diag, ERR_LIMIT, "%s: too long", dir);
	else
		e = circuit_file_open(path, uid, RING_MODE, size,
		    offsetof(struct circuit_ring_map, lanes) +
		    lanes * sizeof(struct circuit_lane), &ring->file, diag);
	if (e == OK)
		e = guard_open(ring->file.map, size, &ring->guard, diag);
	if (e != OK) {
		circuit_file_close(&ring->file);
		mem_free(ring);
		return e;
	}
	ring->map = ring->file.map;
	ring->lanes = lanes;
	/* What an agent before this one gave is no longer worth anything. And
	 * the first calls of many machines are not all turned away. */
	for (i = 0; i < CIRCUIT_SLOTS; i++) {
		atomic_store(&ring->map->permits[i], 0);
		atomic_store(&ring->map->turns[i], rng_mix(first + i));
	}
	*ret = ring;
	return OK;
}

void
circuit_ring_close(struct circuit_ring *ring)
{
	if (ring == NULL)
		return;
	guard_close(ring->guard);
	circuit_file_close(&ring->file);
	mem_free(ring);
}
