/* What the files of loop share. */
#pragma once

#include "decision/sim/sim.h"

enum {
	LOOP_BEGIN_S = 1700000040, /* a run's first second, for who needs a date */
	LOOP_SLOT_MS = 10, /* what happens in one has one time */
};

struct call {
	uint32_t id;
	uint32_t session; /* of the caller */
	uint32_t born_s; /* when it was first made */
	uint32_t let_ms; /* when this try was let through */
	/* The rule's: under which of its words it was let through, and when. */
	uint64_t word;
	uint32_t age;
	uint16_t agent, instance;
	uint8_t tries;
	bool elsewhere; /* denied for this instance alone: others may do */
	bool late; /* it has lasted for slow_s */
};

struct loop {
	const struct loop_scenario *scenario;
	const struct loop_options *options;
	struct arena *arena; /* of the whole run */
	int64_t now_ms;
	struct rng dice; /* of the rule */
	unsigned busy; /* instances that work, as the second began */
	struct value circuit; /* its row as it was decided last, or undefined */
};

/* -- service.c: instances with queues -------------------------------------- */

struct service;

struct service *service_new(const struct loop_scenario *scenario);
void service_free(struct service *service);
/* Time goes on to that slot: events begin and end, instances become ready. */
void service_advance(struct service *service, int64_t now_ms);
/* Says which instance the call is for: the one whose turn it is, or where so many
 * did not want it, the next. */
void service_pick(const struct service *service, struct call *call,
    unsigned asked);
/* How the call ends, and after how many milliseconds, if nobody gives up. */
bool service_serve(struct service *service, struct call *call, struct rng *rng,
    int64_t *ret_ms);
/* Now there should be so many. */
void service_want(struct service *service, unsigned replicas);
/* Instances that are there; those that serve; calls a second that they do. */
unsigned service_replicas(const struct service *service);
unsigned service_ready(const struct service *service);
/* Of those that serve, how many have work to do now. */
unsigned service_busy(const struct service *service);
double service_capacity(const struct service *service);

/* -- rules ----------------------------------------------------------------- */

/* What lets calls through; any of the functions but `admits` may be NULL. */
struct loop_rule {
	const char *name;
	void *(*begin)(struct loop *loop);
	void (*end)(void *rule);
	bool (*admits)(void *rule, struct call *call);
	/* A call that was let through has lasted for slow_s, and ended. */
	void (*late)(void *rule, const struct call *call);
	void (*ended)(void *rule, const struct call *call, bool well);
	/* A second is over: `at_s` begins. Returns what there is to say, or
	 * NULL. */
	enum err (*second)(void *rule, int64_t at_s, const char **ret_says,
	    struct diag *diag);
	unsigned (*opened)(void *rule);
};

extern const struct loop_rule rule_gobreaker, rule_resilience4j, rule_envoy,
    rule_google; /* client.c */
extern const struct loop_rule rule_regent; /* regent.c */

/* What scales: it is told of calls, and asked each second. */
struct loop_scaler {
	const char *name;
	void *(*begin)(struct loop *loop);
	void (*end)(void *scaler);
	void (*denied)(void *scaler, const struct call *call); /* or NULL */
	void (*ended)(void *scaler, const struct call *call, bool well);
	/* There are `replicas`, of which `ready` serve; `*desired` are wanted,
	 * which it changes. */
	enum err (*second)(void *scaler, int64_t at_s, unsigned replicas,
	    unsigned ready, unsigned *desired, struct diag *diag);
};

extern const struct loop_scaler scaler_hpa, scaler_regent; /* scaler.c */

/* -- kept.c: one object that is decided, without a cluster -------------------- */

struct kept {
	struct loop *loop;
	enum row_object kind;
	const char *key; /* in the loop's arena */
	struct reporter *reporter; /* of its calls */
	struct pipeline_tick tick; /* of the policy in hand, and those windows */
	struct arena *tick_arena; /* of one tick */
	struct value row; /* as the state would have it, until the next commit */
	struct arena *now, *next; /* of the row */
};
/* `members` is the JSON object of what its row has beside key and spec. Calls of so
 * many instances are told apart. */
void kept_init(struct kept *kept, struct loop *loop, enum row_object kind,
    const char *members, size_t n_instances);
void kept_fini(struct kept *kept);
/* Begins the tick of that second, at which everything of the last one is gone. False
 * where the controllers have no leader: nothing is decided. */
bool kept_tick(struct kept *kept, int64_t at_s);
/* ERR_EVAL where the policy failed, which its author is to know. A cluster goes on with
 * what stands. */
MUST_CHECK enum err kept_check(const struct kept *kept,
    const struct pipeline_result *result, struct diag *diag);
/* What committing a decide command's row makes of it; false where that is
 * undefined. */
bool kept_commit(struct kept *kept, struct value decided);
/* Says what changed, to who wants to know. */
void kept_tell(const struct kept *kept, int64_t at_s, const char *object,
    struct value was, struct value is);

/* -- report.c: what agents report of one key -------------------------------- */

struct reporter;

/* Borrows `key`. Calls of so many instances are told apart; 0 = none are. */
struct reporter *reporter_new(struct str key, size_t n_agents,
    size_t n_instances);
/* Watches what the object of this row is decided by, as controllers do. */
void reporter_watch(struct reporter *reporter,
    const struct pipeline_policy *policy, enum row_object kind,
    struct value row);
void reporter_free(struct reporter *reporter);
const struct fleet *reporter_fleet(const struct reporter *reporter);
/* A call asked, was found to be late, and ended; `word` says under which word of
 * the circuit it was let through. One that was late has been counted by then. */
void reporter_asked(struct reporter *reporter, const struct call *call,
    bool let);
void reporter_late(struct reporter *reporter, const struct call *call);
void reporter_ended(struct reporter *reporter, const struct call *call,
    bool well, int64_t lasted_ms);
/* One more of the probes of the call's word went so. */
void reporter_probe(struct reporter *reporter, const struct call *call,
    bool well);
/* The processors of `ready` instances, of which `busy` work. */
void reporter_load(struct reporter *reporter, unsigned busy, unsigned ready);
/* Sends all that was seen, in the second that began then. */
void reporter_send(struct reporter *reporter, int64_t start_s);
enum { LOOP_NAME_SIZE = 24 }; /* of an agent or an instance, with the NUL */
/* The id of an agent, and the name of an instance, which are in `name`. */
const char *agent_name(char name[LOOP_NAME_SIZE], size_t i);
const char *instance_name(char name[LOOP_NAME_SIZE], size_t i);
