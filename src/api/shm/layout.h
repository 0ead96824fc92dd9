/* The bytes that agent and applications share: a table that applications read,
 * and a ring of each user id that both write.
 *
 * Everything that one side may change while the other looks at it is an atomic
 * word of 64 bits, so that a process which is killed between two instructions
 * leaves either the old word or the new one.
 *
 * The table has a slot for each circuit. Its word holds all that a check of a
 * closed circuit needs; the rest stands in two copies, of which the word names
 * the good one. The agent fills the other copy and then changes the word:
 *
 *	word   | used | state | mode | copy | version | stamp | incarnation |
 *
 * `incarnation` tells whose slot it is, and changes when another circuit gets
 * it; `stamp` changes with the circuit's generation, so that what belongs to an
 * older one is known by its stamp; `version` changes with each change.
 *
 * A ring is no queue. A queue needs a place reserved before it is filled: a
 * writer that is killed in between stops it, and its reader must take calls as
 * fast as they are made. Here each processor has a lane, a circle of words, and
 * a word counts outcomes that are all alike:
 *
 *	word   | latency | kind | tick | probe | stamp | slot | count |
 *
 * A call is counted when it is let through, and when it ended; both times with
 * the tick in which it began, a quarter of a second or so that the table's head
 * tells. So the agent knows how many are under way, and since when, though their
 * process does nothing but wait.
 *
 * A report goes to the word where its hash points, or to one of the next
 * RING_TRIES; it adds one to the word of its kind, or takes a free one, by one
 * compare-and-swap. The agent takes words away by exchanging them for 0. Full is
 * a lane not when many calls were made but when very many different ones were.
 *
 * A thread that makes many calls takes a word of its own for those that it lets
 * through in a tick, and adds to it without any compare-and-swap. Such a word only
 * grows, and the agent only reads it until its tick is long over. These words stand
 * apart: a thread that was stopped for long may write to one that is no longer its
 * own, and must not wipe out how calls ended.
 *
 * Before the lanes stand permits, one word a slot, given by the agent and
 * taken by applications:
 *
 *	word   | 0 | given | taken | stamp |
 *
 * The agent trusts nothing that it reads from a ring, applications trust the
 * table. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
	CIRCUIT_SLOTS = 4096,
	CIRCUIT_NAME_SIZE = 256, /* bytes of a name, NUL included */
	CIRCUIT_SETTINGS_SIZE = 960, /* bytes of settings, NUL included */
	CIRCUIT_SOCKET_SIZE = 128, /* bytes of the socket's path, NUL included */
	CIRCUIT_LANES_MAX = 64, /* processors beyond share them */
	RING_WORDS = 4096, /* of a lane */
	RING_TRIES = 16, /* words that one report looks at */
	RING_OWNS = 256, /* of a lane: words that one thread has for itself */
	RING_COUNT_BITS = 19,
	RING_COUNT_MAX = (1 << RING_COUNT_BITS) - 1,
	RING_LATENCIES = 1024, /* the buckets of metrics/window/hist.h */
	CIRCUIT_LEASE_MS = 3000, /* an agent silent for longer is gone */
	CIRCUIT_PATH_MAX = 512,
	CIRCUIT_STAMPS = 256, /* after so many changes the first is back */
	CIRCUIT_TICKS = 512, /* after so many the first is back */
	CIRCUIT_TICK_SHIFT = 28, /* of nanoseconds: 268 ms */
};

#define CIRCUIT_TABLE_MAGIC UINT64_C(0x31454c4254474552) /* "REGTBLE1" */
#define CIRCUIT_TABLE_FILE "table"
#define CIRCUIT_RING_FILE "ring.%u" /* of a user id */

typedef _Atomic uint64_t circuit_word;

/* -- the table ------------------------------------------------------------ */

enum circuit_state { CIRCUIT_CLOSED, CIRCUIT_OPEN, CIRCUIT_HALF_OPEN };

/* What a slot's word says. */
struct circuit_mark {
	bool used;
	unsigned state, mode; /* enum circuit_state; as regent/circuit.h */
	unsigned copy; /* 0 or 1 */
	unsigned version; /* 10 bits */
	unsigned stamp; /* below CIRCUIT_STAMPS */
	unsigned incarnation; /* 16 bits, not 0 */
};

#define MARK_INCARNATION(word) ((unsigned)((word) >> 48))
#define MARK_STAMP(word) ((unsigned)((word) >> 32) & (CIRCUIT_STAMPS - 1))
#define MARK_MODE(word) ((unsigned)((word) >> 3) & 3)

static inline uint64_t
mark_pack(const struct circuit_mark *m)
{
	return (uint64_t)m->used | (uint64_t)(m->state & 3) << 1 |
	    (uint64_t)(m->mode & 3) << 3 | (uint64_t)(m->copy & 1) << 5 |
	    (uint64_t)(m->version & 0x3ff) << 6 |
	    (uint64_t)(m->stamp & (CIRCUIT_STAMPS - 1)) << 32 |
	    (uint64_t)(m->incarnation & 0xffff) << 48;
}

static inline struct circuit_mark
mark_unpack(uint64_t word)
{
	return (struct circuit_mark){ .used = word & 1,
		.state = (unsigned)(word >> 1) & 3, .mode = MARK_MODE(word),
		.copy = (unsigned)(word >> 5) & 1,
		.version = (unsigned)(word >> 6) & 0x3ff,
		.stamp = MARK_STAMP(word),
		.incarnation = MARK_INCARNATION(word) };
}

/* What is compared to know that a circuit is closed, and still the same. */
#define MARK_IS_MASK (UINT64_C(0xffff) << 48 | 7)
#define MARK_IS_CLOSED(incarnation) ((uint64_t)(incarnation) << 48 | 1)

enum circuit_number {
	CIRCUIT_GENERATION,
	CIRCUIT_PERMITS, /* of this agent */
	CIRCUIT_UNTIL_NS, /* monotonic: from then on it holds only with an
			   * agent; INT64_MAX: without one, too */
	CIRCUIT_RETRY_NS, /* monotonic; 0 = not known */
	CIRCUIT_SHARE, /* of the calls that pass: circuit.h; 0 = only probes */
	CIRCUIT_SEED, /* of the places of its callers */
	CIRCUIT__NUMBERS,
};

struct circuit_copy {
	circuit_word numbers[CIRCUIT__NUMBERS];
	circuit_word settings[CIRCUIT_SETTINGS_SIZE / 8];
};

struct circuit_slot {
	circuit_word word;
	uint64_t pad[7]; /* what is read often has its line */
	circuit_word name[CIRCUIT_NAME_SIZE / 8]; /* while used: constant */
	struct circuit_copy copies[2];
	uint64_t pad2[4]; /* slots begin a line */
};

struct circuit_head {
	uint64_t magic; /* constant, as `version` */
	uint32_t version; /* REGENT_FORMAT_CIRCUIT */
	_Atomic uint32_t lanes; /* of rings, 1 to CIRCUIT_LANES_MAX */
	char socket[CIRCUIT_SOCKET_SIZE]; /* "" = none */
	uint64_t pad[6];
	circuit_word n_slots; /* those behind were never used */
	circuit_word alive_ns; /* monotonic: the agent lives until then */
	uint64_t pad2[6]; /* slots begin a line */
};

struct circuit_table_map {
	struct circuit_head head;
	struct circuit_slot slots[CIRCUIT_SLOTS];
};

/* -- rings ---------------------------------------------------------------- */

struct circuit_lane {
	circuit_word dropped;
	uint64_t pad[7];
	circuit_word words[RING_WORDS];
	circuit_word owns[RING_OWNS];
};

/* The file is always as long as this; what lies behind the table's number of
 * lanes is a hole. */
struct circuit_ring_map {
	circuit_word permits[CIRCUIT_SLOTS];
	/* Calls of callers that are not known, where a share of them passes. */
	circuit_word turns[CIRCUIT_SLOTS];
	struct circuit_lane lanes[CIRCUIT_LANES_MAX];
};

/* What a word of a lane counts. */
enum ring_kind {
	RING_OK, /* bit 0: failed, bit 1: slow */
	RING_FAILED,
	RING_SLOW,
	RING_FAILED_SLOW,
	RING_DENIED, /* by a check */
	RING_REJECTED, /* by the caller, after a check that allowed it */
	RING_NEUTRAL,
	RING_HEALTH,
	RING_BEGAN, /* let through */
	RING__KINDS
};

/* The low bits of a report's word above its count, and a ticket. */
#define TICKET_PROBE (UINT32_C(1) << 20)
#define TICKET_VALID (UINT32_C(1) << 21)
#define TICKET_BITS 21
#define TICK_BITS 9
#define KIND_BITS 4

static inline uint32_t
ticket_pack(unsigned slot, unsigned stamp, bool probe)
{
	return (uint32_t)(slot & (CIRCUIT_SLOTS - 1)) |
	    (uint32_t)(stamp & (CIRCUIT_STAMPS - 1)) << 12 |
	    (probe ? TICKET_PROBE : 0) | TICKET_VALID;
}

/* All but the count. `latency` is a bucket + 1, 0 = not known. */
static inline uint64_t
report_key(uint32_t ticket, unsigned tick, enum ring_kind kind,
    unsigned latency)
{
	return ((uint64_t)(ticket & (TICKET_VALID - 1)) |
	    (uint64_t)(tick & (CIRCUIT_TICKS - 1)) << TICKET_BITS |
	    (uint64_t)kind << (TICKET_BITS + TICK_BITS) |
	    (uint64_t)latency << (TICKET_BITS + TICK_BITS + KIND_BITS)) <<
	    RING_COUNT_BITS;
}

/* Where a report's word is looked for first. */
static inline unsigned
report_place(uint64_t key)
{
	return (unsigned)((key * UINT64_C(0x9e3779b97f4a7c15)) >> 52);
}

struct circuit_permit {
	unsigned given, taken, stamp;
};

static inline uint64_t
permit_pack(struct circuit_permit p)
{
	return (uint64_t)(p.given & 0xffff) << 32 |
	    (uint64_t)(p.taken & 0xffff) << 16 | (p.stamp & 0xffff);
}

static inline struct circuit_permit
permit_unpack(uint64_t word)
{
	return (struct circuit_permit){ (unsigned)(word >> 32) & 0xffff,
		(unsigned)(word >> 16) & 0xffff, (unsigned)word & 0xffff };
}

/* The bucket of a latency as metrics/window/hist.h has them: bucket i holds
 * (2^(i/32), 2^((i+1)/32)] microseconds. */
unsigned latency_bucket(uint64_t ns);

/* Copies between words and bytes, of which there are 8 * n. The orders are those
 * that the two copies of a slot need: nothing of the next change is seen before
 * this one, and nothing is read after the word was looked at again. */
void words_store(circuit_word *words, size_t n, const void *bytes);
void words_load(const circuit_word *words, size_t n, void *bytes);
