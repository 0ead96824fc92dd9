/* Agents' side of the controller, for feed.c and ticks.c. */
#pragma once

#include <pthread.h>

#include "base/name_validation.h"
#include "controller/internal.h"
#include "decision/pipeline/pipeline.h"

enum {
	FEED_POLL_MS = 1000,
	HEARD_MAX = 20000, /* agents of which something is remembered */
	OBSERVED_MAX = 20000, /* targets of which replicas were seen */
	OBSERVED_GONE_S = 3600, /* no setting counts what is so old */
	PART_BYTES = 256 << 10, /* of a long answer */
	LEASE_WAIT_MS = 1500, /* for the leader, when an agent asks */
	LATE_POLL_MS = 2, /* reports that wait are taken so often, */
	LATE_TURN_MS = 5, /* and for so long */
};

/* What an actuator saw last. */
struct observed {
	char *key;
	char agent[NAME_ID_BYTES + 1]; /* who says so */
	int64_t sure_ns; /* that it sets the target */
	uint64_t replicas, revision;
	uint64_t ready; /* of these; UINT64_MAX = nobody says */
	uint64_t token; /* of the lease; 0 = the actuator is named */
	int64_t at_ns;
	int64_t since_ns; /* that there are so many; 0 = since the first word */
};

/* Who sent a message: as a certificate says, or nobody can tell. */
struct speaker {
	char agent[NAME_ID_BYTES + 1], region[NAME_ID_BYTES + 1];
	uint64_t session, number; /* 0 = everybody is who he says */
	uint64_t reply; /* of the bus */
};

struct late { /* a report that waits */
	struct late *next;
	struct speaker who;
	size_t len;
	char bytes[];
};

struct feed {
	struct controller *c;
	char cluster_id[2 * CLUSTER_ID_SIZE + 1]; /* "" = not known yet */
	struct bus *pub, *rep;
	struct bus *pull; /* with credentials a REP: reports are answered */
	struct net_timer *timer;
	unsigned char secret[SEAL_KEY_SIZE]; /* of publications */
	uint64_t published; /* how many */
	struct gathered *gathered; /* what waits to be published; publish.c */
	struct net_timer *gather_timer;
	int64_t told_ns; /* when something was, last */
	struct map sessions; /* id -> struct session */
	unsigned hellos; /* in this second */
	struct ratelimited_warning strangers; /* who were not let in */
	unsigned n_strangers;
	struct buf said; /* the message in hand */
	struct map heard; /* agent -> what we know of it */
	struct state_view *view; /* while reports are taken; reports.c */
	struct late *late, **late_end; /* in their order */
	size_t late_bytes;
	struct net_timer *late_timer; /* runs while there are any */
	struct map hooked; /* targets of which a hook ran; hooks.c */
	struct map owned; /* agent -> circuits it opened alone; owns.c */
	size_t told_bytes; /* of both */
	struct map skewed; /* agents whose clock is off; reports.c */
	struct signal_counts counts; /* a second ago, or less */
	struct slots *slots; /* NULL = none are kept */
	/* Below: read by the worker that evaluates ticks, under the mutex. */
	pthread_mutex_t mutex;
	struct fleet *fleet;
	struct map observed; /* target -> struct observed */
};

/* Agents keep to one cluster. A member that joins one learns from the others which it
 * is, and says nothing to agents before. */
bool feed_knows_cluster(struct feed *feed);

/* -- publish.c: what agents hear ------------------------------------------------ */

/* To the agents of a region; "*" = of all. */
void feed_publish(struct feed *feed, struct str region, enum wire_type type,
    const struct wire_field fields[]);
void feed_tell(void *feed); /* what waits */
void publish_close(struct feed *feed);

/* -- heard.c: when agents spoke last, and what they said; monotonic times --- */

struct heard {
	char *agent;
	int64_t last_ns; /* monotonic */
	bool left; /* it said goodbye, and nothing since */
	uint64_t revision, refused;
	char why[160];
	uint64_t epoch, other; /* starts: of the last report, and before it */
	unsigned turns; /* from one to the other and back */
	int64_t turned_ns;
	int64_t twin_ns; /* two processes have this id; 0 = one */
	int64_t due_ns; /* when its reports so far are within the limit */
};

/* Of an agent that speaks now. */
struct heard *heard_of(struct feed *feed, struct str agent, int64_t now_ns);
/* It reports; false where it does so too often. */
bool heard_report(struct feed *feed, struct str agent, uint64_t epoch,
    int64_t now_ns);
/* Two processes have its id, as somebody found out now. */
void heard_twin(struct feed *feed, struct heard *heard);
void heard_expire(struct feed *feed, int64_t now_ns); /* each second */

/* -- sessions.c: whose is a message? ----------------------------------------- */

void sessions_open(struct feed *feed);
void sessions_close(struct feed *feed); /* ends them all; more may come */
void sessions_expire(struct feed *feed, int64_t now_ns); /* each second */
/* What somebody said, and who. False: it was answered already, as a hello is.
 * `*ret_said` lives until the next call. */
bool sessions_hear(struct feed *feed, struct bus *bus, struct str bytes,
    uint64_t reply, struct speaker *ret_who, struct str *ret_said);
void sessions_answer(struct feed *feed, struct bus *bus,
    const struct speaker *who, struct str bytes);
/* Instead of an answer: let him say it again later. */
void sessions_defer(struct bus *bus, const struct speaker *who);
/* Was it found that the speaker may fetch this, for the piece before? */
bool sessions_fetches(const struct feed *feed, const struct speaker *who,
    struct str sha256);
void sessions_may_fetch(struct feed *feed, const struct speaker *who,
    struct str sha256);
/* Does a message claim to be of its speaker? ERR_DENIED. */
MUST_CHECK enum err speaker_check(const struct speaker *who,
    struct value fields, struct diag *diag);
/* To the agents of a region; "*" = of all. */
void sessions_publish(struct feed *feed, struct str region, struct str bytes);

/* -- reports.c ------------------------------------------------------------- */

void reports_open(struct feed *feed);
void reports_close(struct feed *feed);
void reports_take(void *feed, struct str bytes, uint64_t reply);
void reports_poll(struct controller *c); /* each second */
/* By how many seconds the agent's clock is ahead; 0 = it is right. */
int64_t reports_skew(struct controller *c, struct str agent);

/* Is it an object of the region that the report is from? */
static inline bool
report_reaches(const struct wire_report *report, struct str key)
{
	struct str region = report->region;

	return region.len == 0 || str_is_below(key, region);
}

/* -- hooks.c: how actuators' hooks went -------------------------------------- */

void hooks_take(struct feed *feed, const struct wire_report *report,
    int64_t now_ns);
void hooks_expire(struct feed *feed, int64_t now_ns); /* each second */

/* -- owns.c: what agents opened for themselves -------------------------------- */

void owns_take(struct feed *feed, const struct wire_report *report,
    int64_t now_ns);
void owns_expire(struct feed *feed, int64_t now_ns); /* each second */

/* -- observed.c: how many replicas targets have; the fleet is locked --------- */

/* Does this agent set the target, under this token of a lease (0 = the target
 * names its agent)? */
typedef bool observed_holds_fn(void *arg, struct str key, struct str agent,
    uint64_t token);
/* A report's list. Only who sets a target is believed; `holds` is asked about
 * each agent again after some seconds. */
void observed_take(struct map *map, struct str agent, struct value list,
    int64_t wall_ns, observed_holds_fn *holds, void *arg);
/* Forgets targets of which nobody tells any more. */
void observed_expire(struct map *map, int64_t wall_ns);
/* What the target's actuator saw last. */
struct pipeline_observed observed_get(const struct map *map, struct str key);

/* -- slots.c: closed slots on this member's disk --------------------------- */

/* Reads back what the windows held, before anything is heard. What cannot be
 * read is told and left out. */
void slots_open(struct controller *c);
void slots_poll(struct controller *c, int64_t now_s); /* each second */

/* -- ticks_decide.c, ticks_read.c ---------------------------------------------------- */

/* Gives `fn` all rows of a table, in the order of their keys; for workers. A row and
 * the arena, which has room for what is made of it, are gone soon after. */
typedef void ticks_row_fn(void *data, struct value row, struct arena *arena);
MUST_CHECK enum err ticks_each(struct state_view *view, enum state_table table,
    ticks_row_fn *fn, void *data, struct diag *diag);
/* The same, of a region ("" = of all), all at once: for who needs them beside each
 * other. */
MUST_CHECK enum err ticks_rows(struct state_view *view, enum state_table table,
    struct str region, struct arena *arena, struct value *ret,
    struct diag *diag);
/* Why the circuit of this row is as it is now (pipeline_result's `look`), by this
 * member's own windows; for workers. Undefined where that is not known. */
struct value ticks_look(struct controller *c, struct state_view *view,
    struct value row, struct arena *arena);
/* The newest tick that an object can have which was decided at `decided_ns`. */
int64_t ticks_now(int64_t decided_ns);
/* Compiles the bundle of an active row (state_active) with these documents, as
 * pipeline_policy_new does; for workers. */
MUST_CHECK enum err ticks_policy(struct state_view *view,
    const struct row_active *active, struct value external,
    struct pipeline_policy **ret, struct rego_errors *errors,
    struct diag *diag);

static inline void
fleet_lock(struct controller *c)
{
	pthread_mutex_lock(&c->feed->mutex);
}

/* For the loop, which waits for nobody. */
static inline bool
fleet_trylock(struct controller *c)
{
	return pthread_mutex_trylock(&c->feed->mutex) == 0;
}

static inline void
fleet_unlock(struct controller *c)
{
	pthread_mutex_unlock(&c->feed->mutex);
}
