/* What the files of decide share. */
#pragma once

#include "base/suggest.h"
#include "decision/decision.h"

#define S_TO_NS(s) ((s)*NS_PER_S)

/* -- guards --------------------------------------------------------------- */

/* One target in hand: what a guard may look at, and the number it may change.
 * A guard that changes `n` says why in `why`. */
struct guarded {
	struct arena *arena;
	const struct scale_input *input;
	struct scale_memory *memory;
	uint32_t n;
	const char *why;
	/* What is remembered as asked for: a vote that is lost does not begin
	 * the time of stabilisation anew. */
	bool outvoted;
	uint32_t wanted;
	bool always; /* its line is for the trace though it changed nothing */
};
typedef void guard_function(struct guarded *g);
/* What stands stays. */
void guard_keep(struct guarded *g, const char *why);

#define GUARD(name, what) guard_function guard_##name;
#include "decision/scaling/guard.def"

/* Adds `n` to the events as of `now_ns`, in slots of a share of `period_ns`;
 * drops those that are older than the period. */
void events_add(struct scale_event *events, unsigned *n_events, uint32_t n,
    int64_t now_ns, int64_t period_ns);
/* How many within (now - period, now]. */
uint64_t events_sum(const struct scale_event *events, unsigned n_events,
    int64_t now_ns, int64_t period_ns);

/* Remembers a change of the number; `direction` is 1 or -1. */
void flaps_add(struct scale_memory *memory, int direction, int64_t now_ns,
    int64_t period_ns);

/* -- settings ------------------------------------------------------------- */

struct setting_set { /* one number that a layer sets */
	size_t offset;
	int64_t n;
};
struct setting_layer {
	struct arena *arena;
	VEC(struct setting_set) sets;
	VEC(struct tz *) zones; /* to be freed */
#define TARGET_LIST(name, help) \
	bool has_##name; \
	struct setting_##name name;
#include "decision/settings/settings.def"
};
/* Reads the list `name` into the layer. A text of `diag` begins with the place
 * in the list. */
MUST_CHECK enum err setting_list_read(struct setting_layer *layer,
    const char *name, struct value v, struct diag *diag);


/* -- circuits ------------------------------------------------------------- */

/* One circuit at one tick. */
struct machine {
	struct arena *arena;
	const struct breaker_input *input;
	struct breaker *breaker;
	struct breaker_decision *ret;
	VEC(const char *) trace;
	const struct breaker_flows *flows; /* once asked for */
	double was; /* share that fails, if that is why something is done */
};
#define TRACE(m, ...) \
	avec_push((m)->arena, &(m)->trace, \
	    (const char *)arena_printf((m)->arena, __VA_ARGS__))

/* To another state, with the reason for people. */
void machine_close(struct machine *m, const char *why);
/* None pass for a while: how long that is follows from what happened so far. */
void machine_open(struct machine *m, const char *why);

/* Do enough agents see for themselves what the policy saw in the sum? */
bool quorum_agrees(struct machine *m, const char **ret_why);

/* Open, and then probes (probe.c). */
void probe_begin(struct machine *m, const char *why);
void probe_tick(struct machine *m);

/* A share of the calls (throttle.c). */
enum throttle_way {
	THROTTLE_WAIT, /* the newest calls go well again */
	THROTTLE_OPEN, /* most are not answered: there is little to lose */
	THROTTLE_TRY,
	THROTTLE_IN_VAIN, /* as many failed before, however few passed */
};
/* What is to be done against that which the policy sees. */
enum throttle_way throttle_choose(struct machine *m, bool sudden);
/* Did most calls fail in the last seconds, in which there were enough? */
bool throttle_sudden(struct machine *m);
/* How much was answered, before anything is denied. */
void throttle_remember(struct machine *m);
/* Half open, with a share of the calls: a trial, after which all pass or a
 * limit; the limit at once, since probes went well; what the policy said. */
void throttle_try(struct machine *m, const char *why);
void throttle_limit(struct machine *m, const char *why);
/* Too many probes failed, though few pass. If some of them went well it may not be
 * the load: all pass, or a trial looks. Else nothing happens, and it is false. */
bool throttle_doubt(struct machine *m, uint64_t ok, uint64_t failed);
void throttle_tell(struct machine *m, double share, const char *why);
void throttle_tick(struct machine *m);

/* -- hashes --------------------------------------------------------------- */

/* The same on every machine, unlike hash_bytes. */
uint64_t decide_hash(struct str text, uint64_t seed);
