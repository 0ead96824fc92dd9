/* Agent side of the shared-memory protocol: the circuit table that applications
 * read and the report rings that they write.
 *
 * The application side is include/regent/circuit.h, and layout.h defines the
 * shared bytes. A table or ring object must be used by one thread at a time.
 *
 * Invariants (tests/unit/api/shm):
 * 1. An application sees a circuit either before or after an update, never in
 *    between.
 * 2. A process that is killed at any instruction blocks no other process and
 *    loses at most its own report.
 * 3. Applications never take more permits than their ring was granted, with any
 *    number of threads and processes.
 * 4. Whatever an application does to its ring or the ring's file costs the
 *    agent bounded time and affects no other ring. */
#pragma once

#include "base/base.h"

/* Call sampling */

/* Each call has a position below CIRCUIT_ALL and is admitted if the position is
 * below the circuit's share. Admitted callers therefore stay admitted as the
 * share grows. The sampling functions are pure and give identical results on
 * every host. */
#define CIRCUIT_ALL (UINT64_C(1) << 32)

/* Converts a percentage to a share of CIRCUIT_ALL. NaN yields 0. */
uint64_t circuit_share(double percent);
/* Returns the hash seed of a circuit, so that each circuit samples different
 * callers. */
uint64_t circuit_seed(struct str circuit);
/* Returns the position of all calls with one caller key, such as a session or
 * user id. */
uint64_t circuit_sample_by_caller(uint64_t seed, struct str caller);
/* Returns the position of the `n`-th call without a caller key. Admitted calls
 * are evenly spaced, even among every second or third call. */
uint64_t circuit_sample_by_sequence(uint64_t n);

/* Circuit table */

struct circuit_table;

/* State of a circuit as published to applications. Times are monotonic. */
struct circuit_entry {
	unsigned state; /* 0 closed, 1 open, 2 half open */
	unsigned mode; /* 0 auto, 1 forced open, 2 forced closed */
	bool qualified; /* only names that include the namespace match */
	bool observe; /* the circuit is in observe mode */
	uint64_t generation;
	uint32_t permits; /* probe permits of this agent */
	uint64_t share; /* admitted share of calls; 0 = probes only */
	uint32_t limit; /* most calls in flight under overload; 0 = no limit */
	unsigned audience; /* enum circuit_audience */
	uint32_t trip_failures, trip_wait_ms, trip_max_wait_ms; /* for a process's own breaker */
	int64_t until_ns; /* the state stays valid without an agent until then */
	int64_t retry_ns; /* suggested retry time; 0 = unknown */
	struct str settings; /* JSON; omitted if too long */
};

/* Opens the table in `dir`, creating the directory if needed. An existing table
 * is reused, so that applications keep their mappings. `socket` is the path of
 * the agent's socket for applications, or "". Returns ERR_BUSY if another agent
 * holds the table, ERR_LIMIT if a path is too long, ERR_DENIED or ERR_IO. */
MUST_CHECK enum err circuit_table_open(const char *dir, const char *socket,
    struct circuit_table **ret, struct diag *diag);
/* Closes the table. Applications keep its last contents. Accepts NULL. */
void circuit_table_close(struct circuit_table *table);

/* Returns the number of lanes per ring. */
unsigned circuit_table_lanes(const struct circuit_table *table);
/* Recreates the file if it was removed or truncated. Returns true if it did;
 * the caller must then publish all circuits again. If recreating fails, returns
 * false and sets `diag`. */
bool circuit_table_repair(struct circuit_table *table, struct diag *diag);

/* Publishes a heartbeat that is valid for CIRCUIT_LEASE_MS. */
void circuit_table_heartbeat(struct circuit_table *table, int64_t mono_ns);
/* Starts a full update. circuit_table_end() removes the circuits that were not
 * put in between. */
void circuit_table_begin(struct circuit_table *table);
/* Adds or updates a circuit. Returns false if the table is full or the name is
 * invalid or too long. */
bool circuit_table_put(struct circuit_table *table, struct str name,
    const struct circuit_entry *entry);

/* Ends a full update and removes the circuits that it did not put. */
void circuit_table_end(struct circuit_table *table);

/* Identifies the circuit in a slot. `name` is valid until circuit_table_end(). */
struct circuit_slot_info {
	struct str name;
	unsigned slot, stamp;
	uint64_t generation;
};

/* Looks up a circuit by slot. Returns false if the slot is unused. */
bool circuit_table_at(const struct circuit_table *table, unsigned slot,
    struct circuit_slot_info *ret);
/* Looks up the generation that a slot had at an earlier stamp. Returns false if
 * the stamp is too old. */
bool circuit_table_generation_at(const struct circuit_table *table, unsigned slot, unsigned stamp,
    uint64_t *ret_generation);
/* Looks up a circuit by name. Returns false if it is not in the table. */
bool circuit_table_find(const struct circuit_table *table, struct str name,
    struct circuit_slot_info *ret);

/* Report rings */

struct circuit_ring;

enum { CIRCUIT_SLOTS_MAX = 32768 }; /* More than a cluster's circuits and their instances. */

/* Reason in an agent's response that admits a probe. */
#define CIRCUIT_PROBE_REASON "a probe"
/* Reason for denying a call that is outside the admitted share. */
#define CIRCUIT_SHARE_REASON "only a share of the calls is let through"

/* Creates or reuses the ring of a user id. `lanes` must be the table's lane
 * count. Returns ERR_DENIED if the file cannot be assigned to that user. */
MUST_CHECK enum err circuit_ring_open(const char *dir, unsigned uid, unsigned lanes,
    struct circuit_ring **ret, struct diag *diag);

/* Closes the ring. Accepts NULL. */
void circuit_ring_close(struct circuit_ring *ring);

/* A count of identical call outcomes. The fields are range-checked but
 * otherwise untrusted. */
struct circuit_record {
	unsigned slot; /* below CIRCUIT_SLOTS_MAX */
	unsigned stamp;
	unsigned tick; /* circuit_tick() at the start of the calls */
	bool probe, failed, slow, health, retry, overload;
	bool has_own_breaker; /* the process reports its state separately */
	unsigned process; /* if not 0, this is no outcome but the state of that process */
	bool tripped; /* the breaker of `process` is not closed */
	bool began; /* admitted; the outcome is not yet known */
	bool denied; /* denied by the circuit */
	bool rejected; /* admitted, then rejected by the caller */
	bool neutral; /* canceled or never made */
	int latency; /* bucket of metrics/window/hist.h; -1 = unknown */
	uint32_t count; /* at least 1 */
};
typedef void circuit_record_fn(void *owner, const struct circuit_record *record);

/* Returns the tick of a monotonic time. Applications derive the tick from the
 * agent's heartbeat instead of a clock, so theirs may lag by one. */
unsigned circuit_tick(int64_t now_ns);
/* Returns the age of `tick` in ticks, or 0 if it exceeds CIRCUIT_TICKS_MAX. */
unsigned circuit_ticks_since(unsigned tick, int64_t now_ns);
enum { CIRCUIT_TICK_MS = 268, CIRCUIT_TICKS_MAX = 400 };

/* Passes all pending records to `fn` and stores the number of reports that
 * applications dropped since the last drain. Returns false if the file was
 * truncated or removed; the caller must then close and reopen the ring. */
MUST_CHECK bool circuit_ring_drain(struct circuit_ring *ring, circuit_record_fn *fn, void *owner,
    uint64_t *ret_dropped);

/* Probe permits are granted per ring and slot, and are valid for one stamp. */

/* Grants `n` more permits. A new stamp resets the count first. */
void circuit_ring_grant(struct circuit_ring *ring, unsigned slot, unsigned stamp, unsigned n);
/* Revokes one unused permit. Returns false if there is none. */
bool circuit_ring_revoke(struct circuit_ring *ring, unsigned slot, unsigned stamp);
/* Returns the number of permits taken under `stamp` and stores the number
 * granted. Neither decreases while the stamp is unchanged, except through
 * revocation. */
unsigned circuit_ring_taken(struct circuit_ring *ring, unsigned slot, unsigned stamp,
    unsigned *ret_granted);
