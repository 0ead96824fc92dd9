/* Layout of the lock-free shared memory between the agent and applications: one
 * circuit table that applications read, and one report ring per user id that
 * both sides write.
 *
 * All concurrently modified data is in 64-bit atomic words, so a process that
 * is killed at any instruction leaves either the old or the new word.
 *
 * The table has one slot per circuit. The slot's status word is enough to check
 * a closed circuit. The remaining data is double-buffered and read like a
 * seqlock: the agent fills the inactive copy, then switches the word.
 *
 *   word   | used | state | mode | copy | version | qualified | observe | stamp | incarnation |
 *
 * `incarnation` changes when the slot is reused for another circuit. `stamp`
 * changes with the circuit's generation and identifies outdated reports and
 * permits. `version` changes with every update.
 *
 * A ring is a set of counters, not a queue. A queue would stall if a writer
 * were killed between reserving and filling an entry, and its reader would have
 * to keep up with the call rate. Instead each CPU has a lane, an
 * open-addressing hash table in which one word counts identical outcomes:
 *
 *   word   | latency | kind | tick | own breaker | probe | stamp | slot | count |
 *
 * A call is counted when it is admitted and again when it ends, both times
 * under the tick (about 268 ms) in which it began. The agent can therefore
 * compute the number and age of in-flight calls, even if the application is
 * blocked.
 *
 * A process with its own breaker also reports its state, once per tick and at each change. In
 * such a word, the latency and the tick are replaced by the state and an ID of the process.
 *
 * A report probes up to RING_PROBES_MAX words from its hash position, and increments
 * a matching word or claims a free one with a single compare-and-swap. The
 * agent drains words by exchanging them with 0. A lane fills up with many
 * distinct outcomes, not with many calls.
 *
 * A busy thread claims a private word for the calls that it admits in one tick,
 * and increments it without compare-and-swap. The agent only reads such a word
 * until its tick is well in the past. Private words are in a separate array,
 * because a long-suspended thread may write to a word that it no longer owns
 * and must not overwrite outcomes.
 *
 * The lanes are preceded by one permit word per slot. The agent grants permits
 * and applications consume them:
 *
 *   word   | 0 | given | taken | stamp |
 *
 * The agent treats ring contents as untrusted. Applications trust the table. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	CIRCUIT_SLOT_BITS = 15,
	/* The table's file is sparse, so unused slots take no memory. */
	CIRCUIT_SLOTS = 1 << CIRCUIT_SLOT_BITS,
	CIRCUIT_NAME_SIZE = 256, /* bytes of a name, NUL included */
	CIRCUIT_SETTINGS_SIZE = 960, /* bytes of settings, NUL included */
	CIRCUIT_SOCKET_SIZE = 128, /* bytes of the socket's path, NUL included */
	CIRCUIT_LANES_MAX = 64, /* additional CPUs share lanes */
	RING_WORDS = 4096, /* shared words per lane */
	RING_PROBES_MAX = 16, /* maximum probe length of a report */
	RING_PRIVATE_WORDS = 256, /* thread-private words per lane */
	RING_COUNT_BITS = 17,
	RING_COUNT_MAX = (1 << RING_COUNT_BITS) - 1,
	RING_LATENCIES = 1023, /* the buckets of metrics/window/hist.h, but the last */
	CIRCUIT_LEASE_MS = 3000, /* heartbeat timeout of the agent */
	CIRCUIT_PATH_MAX = 512,
	CIRCUIT_STAMPS = 128, /* stamps wrap around at this value */
	CIRCUIT_TICKS = 512, /* ticks wrap around at this value */
	CIRCUIT_TICK_SHIFT = 28, /* a tick is 2^28 ns, or 268 ms */
};

#define CIRCUIT_TABLE_MAGIC UINT64_C(0x31454c4254474552) /* "REGTBLE1" */
#define CIRCUIT_TABLE_FILE "table"
#define CIRCUIT_RING_FILE "ring.%u" /* %u is the user id */

typedef _Atomic uint64_t circuit_word;

/* Circuit table */

enum circuit_state { CIRCUIT_CLOSED, CIRCUIT_OPEN, CIRCUIT_HALF_OPEN };

/* Unpacked status word of a slot. */
struct circuit_slot_status {
	bool used;
	bool qualified; /* only names that include the namespace match */
	bool observe; /* local breakers of applications must reject nothing */
	unsigned state, mode; /* enum circuit_state; mode as in regent/circuit.h */
	unsigned copy; /* 0 or 1 */
	unsigned version; /* 10 bits */
	unsigned stamp; /* below CIRCUIT_STAMPS */
	unsigned incarnation; /* 16 bits, not 0 */
};

#define SLOT_INCARNATION(word) ((unsigned)((word) >> 48))
#define SLOT_STAMP(word) ((unsigned)((word) >> 32) & (CIRCUIT_STAMPS - 1))
#define SLOT_MODE(word) ((unsigned)((word) >> 3) & 3)

/* Packs the fields into a status word. */
static inline uint64_t
slot_status_pack(const struct circuit_slot_status *m)
{
	return (uint64_t)m->used | (uint64_t)(m->state & 3) << 1 | (uint64_t)(m->mode & 3) << 3 |
	    (uint64_t)(m->copy & 1) << 5 | (uint64_t)(m->version & 0x3ff) << 6 |
	    (uint64_t)m->qualified << 16 | (uint64_t)m->observe << 17 |
	    (uint64_t)(m->stamp & (CIRCUIT_STAMPS - 1)) << 32 |
	    (uint64_t)(m->incarnation & 0xffff) << 48;
}

/* Unpacks a status word. */
static inline struct circuit_slot_status
slot_status_unpack(uint64_t word)
{
	return (struct circuit_slot_status){ .used = word & 1,
		.qualified = word >> 16 & 1,
		.state = (unsigned)(word >> 1) & 3,
		.mode = SLOT_MODE(word),
		.observe = word >> 17 & 1,
		.copy = (unsigned)(word >> 5) & 1,
		.version = (unsigned)(word >> 6) & 0x3ff,
		.stamp = SLOT_STAMP(word),
		.incarnation = SLOT_INCARNATION(word) };
}

/* Fast path: a slot is closed and has not been reused if its masked word equals
 * SLOT_CLOSED_WORD(incarnation). The mask also excludes the unassigned mode 3. */
#define SLOT_CLOSED_MASK (UINT64_C(0xffff) << 48 | 15)
#define SLOT_CLOSED_WORD(incarnation) ((uint64_t)(incarnation) << 48 | 1)

/* Which processes with a breaker of their own obey the state. A bare check always does. */
enum circuit_audience {
	CIRCUIT_FOR_ALL,
	CIRCUIT_FOR_FAILING, /* an outage: those that have tripped */
	CIRCUIT_FOR_NONE, /* the agent has tripped for callers without a breaker */
};

enum circuit_number {
	CIRCUIT_GENERATION,
	CIRCUIT_PERMITS, /* probe permits of this agent */
	/* Monotonic time after which the state is valid only while the agent is
	 * alive. INT64_MAX means that it never expires. */
	CIRCUIT_UNTIL_NS,
	CIRCUIT_RETRY_NS, /* monotonic time; 0 = unknown */
	CIRCUIT_SHARE, /* admitted fraction of CIRCUIT_ALL; 0 = probes only */
	CIRCUIT_SEED, /* hash seed for caller sampling */
	CIRCUIT_LIMIT, /* most calls in flight under overload; 0 = no limit */
	CIRCUIT_AUDIENCE, /* enum circuit_audience */
	/* The fields of struct client_breaker_settings. */
	CIRCUIT_TRIP_FAILURES,
	CIRCUIT_TRIP_WAIT_MS,
	CIRCUIT_TRIP_MAX_WAIT_MS,
	CIRCUIT__NUMBERS,
};

struct circuit_copy {
	circuit_word numbers[CIRCUIT__NUMBERS];
	circuit_word settings[CIRCUIT_SETTINGS_SIZE / 8];
};

struct circuit_slot {
	circuit_word word;
	uint64_t pad[7]; /* gives the hot word its own cache line */
	circuit_word name[CIRCUIT_NAME_SIZE / 8]; /* constant while the slot is in use */
	struct circuit_copy copies[2];
	uint64_t pad2[2]; /* aligns slots to cache lines */
};

struct circuit_table_header {
	uint64_t magic; /* constant, like `version` */
	uint32_t version; /* REGENT_FORMAT_CIRCUIT */
	_Atomic uint32_t lanes; /* lanes per ring, 1 to CIRCUIT_LANES_MAX */
	char socket[CIRCUIT_SOCKET_SIZE]; /* "" = none */
	uint64_t pad[6];
	circuit_word n_slots; /* high-water mark of used slots */
	circuit_word alive_ns; /* monotonic expiry of the agent's heartbeat */
	uint64_t pad2[6]; /* aligns slots to cache lines */
};

struct circuit_table_map {
	struct circuit_table_header head;
	struct circuit_slot slots[CIRCUIT_SLOTS];
};

/* Report rings */

struct circuit_lane {
	circuit_word dropped;
	uint64_t pad[7];
	circuit_word words[RING_WORDS];
	circuit_word private_words[RING_PRIVATE_WORDS];
};

/* The ring file always has this size. Lanes beyond the table's lane count are a
 * sparse hole. */
struct circuit_ring_map {
	circuit_word permits[CIRCUIT_SLOTS];
	/* Per-slot sequence counters that sample calls without a caller key. */
	circuit_word sample_counters[CIRCUIT_SLOTS];
	struct circuit_lane lanes[CIRCUIT_LANES_MAX];
};

/* Kind of event that a lane word counts. */
enum ring_kind {
	RING_OK, /* bit 0: failed, bit 1: slow */
	RING_FAILED,
	RING_SLOW,
	RING_FAILED_SLOW,
	RING_DENIED, /* denied by the circuit */
	RING_REJECTED, /* admitted, then rejected by the caller */
	RING_NEUTRAL,
	RING_HEALTH,
	RING_BEGAN, /* admitted */
	RING_OVERLOAD,
	RING_RETRY_OK, /* in the order of RING_OK and the following kinds */
	RING_RETRY_FAILED,
	RING_RETRY_SLOW,
	RING_RETRY_FAILED_SLOW,
	RING_RETRY_OVERLOAD,
	RING_PROCESS, /* the state of a process */
	RING__KINDS
};

/* A ticket holds the slot, stamp and two flags. It also forms the low bits of
 * a report key. */
#define TICKET_BITS 24
#define TICKET_PROBE (UINT32_C(1) << (TICKET_BITS - 2))
#define TICKET_OWN_BREAKER (UINT32_C(1) << (TICKET_BITS - 1))
#define TICKET_VALID (UINT32_C(1) << TICKET_BITS)
#define TICK_BITS 9
#define KIND_BITS 4

/* Builds a valid ticket. */
static inline uint32_t
ticket_pack(unsigned slot, unsigned stamp, bool probe)
{
	return (uint32_t)(slot & (CIRCUIT_SLOTS - 1)) |
	    (uint32_t)(stamp & (CIRCUIT_STAMPS - 1)) << CIRCUIT_SLOT_BITS |
	    (probe ? TICKET_PROBE : 0) | TICKET_VALID;
}

/* Builds a report word with a count of 0. `latency` is the bucket index + 1, or
 * 0 if unknown. */
static inline uint64_t
report_key(uint32_t ticket, unsigned tick, enum ring_kind kind, unsigned latency)
{
	return ((uint64_t)(ticket & (TICKET_VALID - 1)) |
		   (uint64_t)(tick & (CIRCUIT_TICKS - 1)) << TICKET_BITS |
		   (uint64_t)kind << (TICKET_BITS + TICK_BITS) |
		   (uint64_t)latency << (TICKET_BITS + TICK_BITS + KIND_BITS))
	    << RING_COUNT_BITS;
}

/* The state of a process: its last call, possibly combined with RING_PROCESS_TRIPPED. */
enum {
	RING_PROCESS_OK,
	RING_PROCESS_FAILED,
	RING_PROCESS_OVERLOAD,
	RING_PROCESS_REJECTED,
	RING_PROCESS_TRIPPED,
	RING_PROCESS_BITS = 3,
};

/* Builds the report word for the state of a process. */
static inline uint64_t
process_key(uint32_t ticket, uint16_t id, unsigned state)
{
	return report_key(ticket, id, RING_PROCESS,
	    (unsigned)id >> TICK_BITS << RING_PROCESS_BITS | state);
}

/* Returns the first probe position of a report key (Fibonacci hashing). */
static inline unsigned
report_hash(uint64_t key)
{
	return (unsigned)((key * UINT64_C(0x9e3779b97f4a7c15)) >> 52);
}

struct circuit_permit {
	unsigned granted, taken, stamp;
};

/* Packs a permit word. */
static inline uint64_t
permit_pack(struct circuit_permit p)
{
	return (uint64_t)(p.granted & 0xffff) << 32 | (uint64_t)(p.taken & 0xffff) << 16 |
	    (p.stamp & 0xffff);
}

/* Unpacks a permit word. */
static inline struct circuit_permit
permit_unpack(uint64_t word)
{
	return (struct circuit_permit){ (unsigned)(word >> 32) & 0xffff,
		(unsigned)(word >> 16) & 0xffff, (unsigned)word & 0xffff };
}

/* Returns the histogram bucket of a latency, as in metrics/window/hist.h:
 * bucket i covers (2^(i/32), 2^((i+1)/32)] microseconds. */
unsigned latency_bucket(uint64_t ns);

/* Copies 8 * n bytes into atomic words with release ordering, so that a reader
 * that sees them also sees the preceding status word. */
void words_store(circuit_word *words, size_t n, const void *bytes);

/* Copies n atomic words to `bytes` with acquire ordering, so that the copy
 * completes before the status word is rechecked. */
void words_load(const circuit_word *words, size_t n, void *bytes);
