/* The front door of circuit: the agent's side of the table of circuits that
 * applications read, and of the rings that they write.
 *
 * The applications' side is include/regent/circuit.h; both are in libregent's
 * folder because they share the bytes of layout.h.
 *
 * Invariants (tests/unit/circuit):
 *  1. An application reads a circuit as it was before a change or after it.
 *  2. A process that was killed, on either side and between any two
 *     instructions, holds nobody up and spoils no more than its own report.
 *  3. Of the permits that a ring was given no more are taken, by any number of
 *     threads and processes.
 *  4. Whatever an application does to its ring, or to the ring's file, costs the
 *     agent a bounded time and touches no other ring. */
#pragma once

#include "base/base.h"

/* -- a share of the calls -------------------------------------------------- */

/* Which calls pass where a circuit lets a share of them through: each has a
 * place below CIRCUIT_ALL, and passes where that is below the share. So those
 * who pass still do when the share has grown. Pure, and the same everywhere. */
#define CIRCUIT_ALL (UINT64_C(1) << 32)

/* Of so many percent, which may have a fraction; what is no number is 0. */
uint64_t circuit_share(double percent);
/* What makes the places of one circuit's callers others than those of another. */
uint64_t circuit_seed(struct str circuit);
/* The place of all calls of one caller: a session, a user ... */
uint64_t circuit_place_of(uint64_t seed, struct str caller);
/* The place of the `n`-th call of those whose callers are not known. Those that
 * pass are evenly spaced, and so are those among every second or third call. */
uint64_t circuit_place_at(uint64_t n);

/* -- the table ------------------------------------------------------------ */

struct circuit_table;

/* What applications are told of a circuit. Times are monotonic. */
struct circuit_entry {
	unsigned state; /* 0 closed, 1 open, 2 half open */
	unsigned mode; /* 0 auto, 1 forced open, 2 forced closed */
	uint64_t generation;
	uint32_t permits; /* probes of this agent; 0 = none may be taken */
	uint64_t share; /* of the calls that pass; 0 = only probes do */
	int64_t until_ns; /* holds without an agent until then */
	int64_t retry_ns; /* come again; 0 = not known */
	struct str settings; /* JSON; one that is too long is left out */
};

/* Opens the table in `dir`, which is made where it is missing, or goes on with
 * the one that is there, so that applications need not open it again. `socket`
 * is the path that applications ask, "" = none. ERR_BUSY: another agent has it;
 * ERR_IO, ERR_DENIED, ERR_LIMIT (a path). */
MUST_CHECK enum err circuit_table_open(const char *dir, const char *socket,
    struct circuit_table **ret, struct diag *diag);
/* Applications keep what they see. NULL is fine. */
void circuit_table_close(struct circuit_table *table);
unsigned circuit_table_lanes(const struct circuit_table *table);
/* Makes the file anew where somebody removed or truncated it: then true, and all
 * circuits must be told again. As long as that fails nobody finds the table, and
 * `diag` has why. */
bool circuit_table_mend(struct circuit_table *table, struct diag *diag);

/* The agent lives: as of now, for a few seconds. */
void circuit_table_beat(struct circuit_table *table, int64_t mono_ns);
/* Begins to tell all circuits; those not told until the end are taken out. */
void circuit_table_begin(struct circuit_table *table);
/* False where the table is full, or the name is too long for it. */
bool circuit_table_put(struct circuit_table *table, struct str name,
    const struct circuit_entry *entry);
void circuit_table_end(struct circuit_table *table);

/* What is in a slot now: false where nothing is. The name lives until
 * circuit_table_end(). */
struct circuit_place {
	struct str name;
	unsigned slot, stamp;
	uint64_t generation;
};
bool circuit_table_at(const struct circuit_table *table, unsigned slot,
    struct circuit_place *ret);
/* The generation that the slot's circuit had with an older stamp; false where it
 * is not remembered. */
bool circuit_table_before(const struct circuit_table *table, unsigned slot,
    unsigned stamp, uint64_t *ret_generation);
/* The same by name. */
bool circuit_table_find(const struct circuit_table *table, struct str name,
    struct circuit_place *ret);

/* -- rings ---------------------------------------------------------------- */

struct circuit_ring;

enum { CIRCUIT_SLOTS_MAX = 4096 };

/* The reason of an answer of the agent's that lets a probe through. */
#define CIRCUIT_PROBE_REASON "a probe"
/* Why a call is denied that is not of the share. */
#define CIRCUIT_SHARE_REASON "only a share of the calls is let through"

/* Makes the ring of a user id, or goes on with the one that is there. `lanes`
 * is the table's. ERR_DENIED: it cannot be given to that user. */
MUST_CHECK enum err circuit_ring_open(const char *dir, unsigned uid,
    unsigned lanes, struct circuit_ring **ret, struct diag *diag);
void circuit_ring_close(struct circuit_ring *ring); /* NULL is fine */

/* Outcomes that are alike. Nothing in it is true but the ranges. */
struct circuit_record {
	unsigned slot; /* below CIRCUIT_SLOTS_MAX */
	unsigned stamp;
	unsigned tick; /* in which the calls began: circuit_tick() */
	bool probe, failed, slow, health;
	bool began; /* they were let through, and no more is known yet */
	bool denied; /* by the circuit */
	bool rejected; /* by the caller, though they were let through */
	bool neutral; /* they were given up, or never made */
	int latency; /* bucket of metrics/window/hist.h; -1 = not known */
	uint32_t count; /* at least 1 */
};
typedef void circuit_record_fn(void *owner,
    const struct circuit_record *record);

/* The tick of a moment, which is monotonic: a quarter of a second or so. An
 * application reads the agent's beat instead of a clock, and may be one late. */
unsigned circuit_tick(int64_t now_ns);
/* How many ticks ago that one was; after CIRCUIT_TICKS_MAX nobody knows. */
unsigned circuit_ticks_since(unsigned tick, int64_t now_ns);
enum { CIRCUIT_TICK_MS = 268, CIRCUIT_TICKS_MAX = 400 };

/* Takes everything out that is in; returns how many reports were dropped since
 * the last time, as far as the application tells. False where the file was
 * truncated or removed: close the ring and open a new one. */
MUST_CHECK bool circuit_ring_drain(struct circuit_ring *ring,
    circuit_record_fn *fn, void *owner, uint64_t *ret_dropped);

/* Permits of a circuit for this ring, as long as its stamp is this one. */

/* Gives `n` more than were given; with another stamp than before, `n`. */
void circuit_ring_give(struct circuit_ring *ring, unsigned slot, unsigned stamp,
    unsigned n);
/* Takes one back that nobody has taken. */
bool circuit_ring_recall(struct circuit_ring *ring, unsigned slot,
    unsigned stamp);
/* How many were taken of those given with this stamp, and how many were given.
 * Neither falls while the stamp is the same, except by recall. */
unsigned circuit_ring_taken(struct circuit_ring *ring, unsigned slot,
    unsigned stamp, unsigned *ret_given);
