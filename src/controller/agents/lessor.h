/* Who gets a lease, who keeps it, and whose an agent's id is: what the leader
 * decides of leases, with time and rows handed in. leases.c brings clocks, the
 * state and the log.
 *
 * Invariants:
 *  1. Once a grant was proposed, the holder before is never confirmed again.
 *  2. A new leader does not know what the one before confirmed: it counts from
 *     when it read the state of its own term.
 *  3. Who stood still may have been deposed meanwhile: it confirms nothing for
 *     two election time-outs, in which it would come to know.
 *  4. Of two processes with one id, that of a copied machine, one is answered:
 *     who had it keeps it until it was silent for LESSOR_ID_MS. What a leader
 *     before said of the id is known by the process that still holds it. A start
 *     that came after another ended is no second process: it waits as long, and
 *     nobody is told of two, unless the one before speaks again.
 *  5. All this is soft. What protects the state is that a grant names the token
 *     that it replaces. */
#pragma once

#include "api/row/row.h"
#include "storage/state/state.h"

enum {
	LESSOR_SCAN_MS = 1000, /* at least between two readings; leader */
	LESSOR_SCAN_HERE_MS = 5000, /* and elsewhere, for people who ask */
	LESSOR_LIVE_MS = 3000, /* who was heard so lately may get one */
	LESSOR_GONE_MS = 30000, /* and who was silent so long is forgotten */
	LESSOR_AT_ONCE = 256, /* grants of one poll */
	LESSOR_ID_MS = WIRE_LEASE_GIVE_UP_MS + 1000,
	LESSOR_LATE_MS = 500, /* what an ended start had said comes no later */
	LESSOR_PAUSE_MS = 1000, /* between two polls: it stood still */
	LESSOR_AGENTS_MAX = 20000,
	LESSOR_HOOK_MS = 30000, /* where the operator says nothing */
};

struct lessee { /* an agent that may get leases */
	char *agent;
	int64_t heard_ns; /* monotonic, as all times here but led_wall_ns */
	uint64_t epoch; /* the start that has the id; 0 = none yet */
	uint64_t next; /* the start that would have it; 0 = none */
	int64_t next_ns; /* when that asked first */
	uint64_t hook_ms; /* how long its hook runs at most, as it says */
	unsigned leases; /* that it has, as of the poll in hand */
	struct arena *arena; /* of the row */
	struct row_agent row;
};

struct leased { /* a target with labels */
	char *key, *agent; /* agent: the holder, "" = none */
	uint64_t token, hold_ms, done;
	uint64_t hook_ms; /* how long a hook may run, as the operator says */
	uint64_t lost; /* the newest that was done and did not last */
	struct arena *arena; /* of the actuator */
	struct row_actuator actuator;
	int64_t confirmed_ns;
	uint64_t seen; /* number of the last scan that met it */
	uint64_t granted; /* scans up to this one know less than we do */
	bool busy; /* a grant is on its way */
	bool moving; /* one was proposed since the token was read */
};

/* Is called before a target is forgotten. */
typedef void lessor_gone_fn(const char *key, void *data);

struct lessor { /* starts with lessor_init */
	unsigned election_ms;
	lessor_gone_fn *gone;
	void *data;
	struct map lessees, targets;
	bool leading;
	uint64_t term; /* in which it leads; 0 = it does not */
	int64_t polled_ns, sure_ns; /* the last poll; see 3. */
	int64_t led_ns, led_wall_ns; /* since when this member leads, or not */
	uint64_t epoch; /* changes when this member begins or ends to lead */
	uint64_t scans, scanned; /* the newest begun; the newest that is in */
	int64_t scanned_ns; /* when it began; 0 = none did */
	uint64_t scanned_revision, scanned_timeline;
};

void lessor_init(struct lessor *lessor, unsigned election_ms, int64_t now_ns,
    lessor_gone_fn *gone, void *data);
void lessor_fini(struct lessor *lessor);
/* Twice a second: in which term does this member lead? 0 = it does not. What is
 * known of a term ends with it: who stood still may have been deposed and elected
 * again between two polls, and another confirmed leases meanwhile. */
void lessor_poll(struct lessor *lessor, uint64_t term, int64_t now_ns,
    int64_t wall_ns);
/* Does this member surely lead, and know what is held? */
bool lessor_is_sure(const struct lessor *lessor, int64_t now_ns);

/* -- agents ---------------------------------------------------------------- */

/* The agent that asks; its row is to be read anew, into its arena. NULL where
 * there are too many. */
struct lessee *lessor_agent(struct lessor *lessor, struct str agent);

enum lessor_id {
	LESSOR_OURS,
	LESSOR_TAKEN, /* another process has it, and speaks */
	LESSOR_WAITS, /* the start before has it, and was not heard since */
	LESSOR_UNSURE,
};
/* May the process that asks, the agent's start `epoch`, have the id? `sole`: it
 * had it under the leader before. An agent that is new since this member leads
 * has it from nobody else. */
enum lessor_id lessor_take_id(struct lessor *lessor, struct lessee *lessee,
    uint64_t epoch, bool sole, int64_t now_ns);
/* That start ended on purpose: the next one has the id at once. */
void lessor_bye(struct lessor *lessor, struct str agent, uint64_t epoch);

/* The target, where the agent holds it under this token still, which holds from
 * now on anew; else NULL. */
struct leased *lessor_confirm(struct lessor *lessor,
    const struct lessee *lessee, struct str key, uint64_t token,
    int64_t now_ns);
/* Is it news that the holder did `revision`; or, with `*lost`, that what another
 * did holds no more, so that it would do it again? Clears `*lost` where that is
 * known. */
bool lessor_is_news(const struct leased *leased, uint64_t revision, bool *lost);
/* The news are on their way to the log; or they did not get there, and are to
 * be told again. */
void lessor_told(struct leased *leased, uint64_t revision, bool lost);
void lessor_untold(struct leased *leased);

/* -- grants ---------------------------------------------------------------- */

/* Was the holder confirmed so lately that it works? */
bool lessor_is_confirmed(const struct leased *leased, int64_t now_ns);

struct lessor_grant {
	struct leased *leased;
	const struct lessee *lessee;
	uint64_t hold_ms;
};
/* What is to be granted now; returns how many. Forgets agents that are gone. */
size_t lessor_grants(struct lessor *lessor, int64_t now_ns,
    struct lessor_grant grants[LESSOR_AT_ONCE]);
/* The grant is on its way to the log. */
void lessor_proposed(struct leased *leased);
/* The target, if `epoch` is that of now: answers of another are of no use. */
struct leased *lessor_target(const struct lessor *lessor, uint64_t epoch,
    struct str key);
/* The log's answer to a grant; `agent` NULL: it was not made, or nobody
 * knows. */
void lessor_granted(const struct lessor *lessor, struct leased *leased,
    const char *agent, uint64_t token, uint64_t hold_ms, int64_t now_ns);

/* -- the state --------------------------------------------------------------- */

/* Are the rows to be read again, where the state is at that revision? */
bool lessor_scan_due(const struct lessor *lessor, int64_t now_ns,
    uint64_t revision, uint64_t timeline);
/* Reading begins. */
void lessor_scan_begin(struct lessor *lessor, int64_t now_ns, uint64_t revision,
    uint64_t timeline);
/* What scan `number`, begun in `epoch`, found: all targets with labels. */
void lessor_scan_end(struct lessor *lessor, uint64_t number, uint64_t epoch,
    const struct row_target *rows, size_t n, int64_t now_ns);
