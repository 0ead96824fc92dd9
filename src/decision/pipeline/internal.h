/* What pipeline's files share. */
#pragma once

#include "decision/pipeline/pipeline.h"

/* X(ident, entry, rule, type): what the policy of a region is asked; a NOTE decides
 * nothing. */
#define PIPELINE_QUERIES(X) \
	BUNDLE_DECIDING_RULES(X) \
	X(REASONS, scaling, "reasons", NOTE) \
	X(SETTINGS, circuit, "settings", NOTE) \
	X(RELEASE, PIPELINE_RELEASE, "deny", NOTE)
#define PIPELINE_RELEASE "data.regent.release"

enum query {
#define X(ident, entry, rule, type) QUERY_##ident,
	PIPELINE_QUERIES(X)
#undef X
};
enum {
	QUERY__COUNT = 0
#define X(ident, entry, rule, type) +1
	PIPELINE_QUERIES(X)
#undef X
};

struct pipeline_policy {
	struct arena *arena; /* of `data` */
	const char *scaling, *circuit; /* the packages that decide */
	struct rego_policy *rego;
	struct rego_query *queries[QUERY__COUNT];
	struct value data;
	struct rego_steady *steady; /* what depends on it alone; NULL in tests */
	/* Key -> struct setting_layer: data.regent.targets and .circuits. */
	struct map targets, circuits;
	bool judges; /* it has a rule `decision` or `open` */
	bool has_circuits; /* or one that they can be judged by otherwise */
	bool admits; /* it has a rule `admit` */
	bool has_settings; /* that applications are to know */
	bool has_release; /* it has rules on versions that are on their way */
};

/* -- values --------------------------------------------------------------- */

struct field {
	const char *name;
	struct value value; /* undefined = left out */
};
struct value object_of(struct arena *arena, const struct field *fields,
    size_t n);
#define OBJECT(arena, ...) \
	object_of(arena, (const struct field[]){ __VA_ARGS__ }, \
	    ARRAY_LEN(((const struct field[]){ __VA_ARGS__ })))

struct value time_value(struct arena *arena, int64_t ns);
struct value texts_value(struct arena *arena, const char *const *texts,
    size_t n);
/* The input as it is recorded: whole, or not at all. */
struct value recorded(struct value input);
/* One line, cut to PIPELINE_REASON_MAX bytes; in the arena. */
const char *one_line(struct arena *arena, struct str text);

/* -- one object at one tick ----------------------------------------------- */

struct object {
	const struct pipeline_tick *tick;
	struct arena *arena; /* of the result */
	struct arena *scratch; /* of one evaluation */
	/* Its row is one of these, the other one is NULL. */
	const struct row_target *target;
	const struct row_circuit *circuit;
	/* What both say: */
	struct str key, region, space, kind, name;
	struct value spec, settings, labels, status;
	struct str service;
	uint64_t revision, version;
	const struct row_change *changed;
	const struct row_last_decision *decided;
	const struct row_override *hold; /* an operator's that is on; NULL = none */
	const char *ended; /* one that ended at this tick, else NULL */
	/* Of a circuit that is decided by zone: the zone in hand ("" = that of
	 * agents without), and what is seen of all. */
	struct str zone;
	struct value zones;
	struct str instance; /* "" = the whole service */
	struct setting_layer *own; /* the operator's settings */
	/* Of the last evaluation. */
	enum pipeline_failure failure;
	const char *text;
};

/* False for a row that cannot be decided at this tick: its key is none, or it
 * was decided at this one or a later one. Ends with object_fini. The row must live
 * as long. */
bool object_init_target(struct object *object, const struct pipeline_tick *tick,
    const struct row_target *row, struct arena *arena);
bool object_init_circuit(struct object *object,
    const struct pipeline_tick *tick, const struct row_circuit *row,
    struct arena *arena);
void object_fini(struct object *object);
int64_t object_tick_s(const struct object *object);

/* Has an operator taken hold of it since the last decision? */
bool object_is_seized(const struct object *object);
/* Who holds the object, until when, and why: for people. */
const char *object_hold_text(const struct object *object);

/* Remembers why an evaluation gave nothing; the first reason stays. */
void object_fail(struct object *object, enum pipeline_failure failure,
    const char *fmt, ...) PRINTF_LIKE(3, 4);

/* Reads data.regent of the policy's data into its layers. */
MUST_CHECK enum err policy_regent_read(struct pipeline_policy *policy,
    struct diag *diag);
/* The name among the table's that is nearest to the key, or the same. */
const char *key_nearest(const struct row_table *table, struct str key);
/* Does data.regent.release make sense? ERR_INVAL. */
MUST_CHECK enum err release_check(struct value release, struct diag *diag);
void policy_regent_free(struct pipeline_policy *policy);
/* Prepares what the policy of these entry points is asked. */
MUST_CHECK enum err policy_prepare(struct pipeline_policy *policy,
    const char *scaling, const char *circuit, struct rego_errors *errors);
void policy_queries_free(struct pipeline_policy *policy);

/* The settings, layer over layer. Where the operator's cannot be read, that is
 * the failure, and the bundle's count. */
void object_scale_settings(struct object *object, struct scale_settings *ret);
void object_breaker_settings(struct object *object,
    struct breaker_settings *ret);

/* The row of a decide command: `more` beside what every row has. */
struct value object_row(struct object *object, bool quiet,
    const struct row_proposed_decision_values *more);

/* -- asking the policy (answer.c) ----------------------------------------- */

/* What the policy proposes for a target with `current` replicas. Sets failure
 * where it is of no use. */
struct scale_proposal ask_scaling(struct object *object, struct value input,
    const struct scale_settings *settings, uint32_t current);
/* The policy's reasons, joined; "" without any. */
const char *ask_reasons(struct object *object, struct value input);
/* Would the policy open the circuit, or let a share of the calls through? */
enum decide_answer ask_circuit(struct object *object, struct value input,
    struct breaker_verdict *ret);
/* What agents are to know of the circuit beside its state; undefined where the
 * policy does not say. False where it failed. */
bool ask_settings(struct object *object, struct value input, struct value *ret);

/* -- one target (target.c) ------------------------------------------------- */

struct windows {
	struct signal_stats wide, narrow;
};
struct targeting { /* one target in hand */
	struct object object;
	struct scale_settings settings;
	/* Large: nobody clears these first. */
	struct scale_memory *memory;
	struct windows *windows;
	struct value input; /* of the policy */
	struct row_input seen; /* the same, once target_seen() was asked */
	struct scale_input in; /* of the guards */
	bool unsaid; /* nobody said yet how many it should be */
	bool taken_over; /* so it begins with what runs there */
	struct row_status before; /* of the tick before */
	/* Of target_mark: what it had at this hour, while it is far from that; what
	 * another version would have, while that is far; NULL. And what it had by the
	 * hour, where that is new. */
	const char *unusual, *contested;
	struct value usual;
	double load; /* of a replica, times what was measured; 0 = as it was */
};
/* What spec, settings and tick say of `in`. */
void target_begin(struct targeting *target, uint32_t desired);
/* Asks the policy with `input`, and decides. */
void target_decide(struct targeting *target, struct scale_decision *ret);
/* The policy's input, which few ticks ask back for. */
const struct row_input *target_seen(struct targeting *target);
/* Tells the guards what it says of silent agents. */
void target_silence(struct targeting *target);
/* Asks another version of the same; `was` is the memory before the decision. */
void target_beside(const struct targeting *target,
    const struct scale_memory *was, const struct scale_decision *decision,
    struct pipeline_beside *beside);
/* Is what was decided far from what is usual? (unusual.c) */
void target_mark(struct targeting *target, uint32_t desired);
/* A number of replicas, which is never too large. */
uint32_t replicas_of(uint64_t n);

/* -- one circuit (circuit.c) ----------------------------------------------- */

struct deciding {
	struct object object;
	/* Where its calls stand among the signals, and what the machine was:
	 * the object's own key and row, or those of one of its zones. */
	struct str signal, zone;
	struct row_breaker_state state;
	struct value memory;
	struct breaker was;
	struct breaker_decision decision;
	struct breaker_settings settings;
	struct breaker breaker;
	struct signal_stats stats;
	unsigned window_s; /* that `stats` holds */
	/* What the policy was asked of last: `stats`, or the last seconds. */
	const struct signal_stats *judged;
	uint64_t run; /* calls that failed one after the other */
	struct signal_run *runs; /* the same by agent; made when asked for */
	size_t n_runs;
	/* Of an instance: is it left out, or to be? And would it be, if not too
	 * many were? Of the service: all of them. */
	bool left_out, too_many;
	struct signal_sums last; /* of an instance: its newest seconds */
	bool waits; /* the service's own limits calls: none is left out */
	bool gone; /* nobody calls the instance any more */
	const struct machines *all;
	struct breaker_input in;
};

struct machines { /* of one circuit; the first is the row's own */
	struct row_circuit row;
	struct deciding *items;
	size_t n;
	bool by_zone, by_instance;
};

/* -- circuits of instances (instance.c) ------------------------------------ */

/* Which instances are worse than the others, and may be left out? The circuit of
 * the whole service is judged without their calls. */
void instances_find_bad(struct machines *all);
/* Takes the calls of those out of what was read of the service. */
void instances_leave_out(const struct deciding *own, unsigned window_s,
    struct signal_stats *stats);
/* The same of each second's calls, while the service's own circuit is closed:
 * then all are let through. */
void instances_flow_out(const struct deciding *own,
    struct signal_flow seconds[SIGNAL_SECONDS]);
/* Is anything to be decided for this one? `own` is the service's, after its own
 * decision. */
bool instance_may_decide(struct deciding *d, const struct breaker *own);

/* Why it is as it is now: one line, after the machine decided (look.c). */
const char *circuit_look(const struct deciding *d);

/* -- what its windows hold (window.c) ------------------------------------- */

/* How many agents there may be in a list. */
size_t circuit_agents_max(const struct deciding *d);
/* What the windows hold. A closed circuit is judged by the calls since it
 * closed: those that opened it must not open it again. */
void circuit_window_read(struct deciding *d);
/* How many calls failed one after the other: of all, and of an agent. */
void circuit_run_read(struct deciding *d);
uint64_t circuit_run_of(struct deciding *d, struct str agent);

/* -- circuits around a target (freeze.c) ---------------------------------- */

/* The decisions before this one, as the policy sees them (input.c). */
struct value history_value(struct arena *arena,
    const struct scale_memory *memory);
/* Who rules it; BREAKER_SHADOW where its spec says so, and no operator else. */
enum breaker_mode circuit_mode(const struct row_circuit *row);
/* As agents obey it; of zones the worst. */
enum row_state circuit_state_seen(const struct row_circuit *row);
/* Why nothing may be taken from the target, and why nothing may be added, in
 * its arena; NULL where nothing speaks against it. */
void freeze_find(const struct object *object,
    const struct scale_settings *settings, const char **ret_in,
    const char **ret_out);

/* The circuits that the target asks for, as far as it does: an array that
 * pipeline_tick_circuits takes. */
struct value circuits_around(const struct object *object);

/* -- what the policy sees (input.c) --------------------------------------- */

/* Metrics of a window, and over them what monitoring was asked for: what has no
 * answer (null) is not known. */
struct value metrics_with(struct arena *arena, struct value metrics,
    struct value queried);
/* The input of a test, with what that does not say as it is in `otherwise`. */
struct value input_or_else(struct arena *arena, struct value input,
    struct value otherwise);
/* `stats` with the object's own fields around them. */
struct value input_target(struct object *object, const struct windows *windows,
    struct value queried, const struct scale_memory *memory,
    const struct scale_input *in);
struct value input_circuit(struct object *object,
    const struct signal_stats *stats, uint64_t failures_in_a_row,
    const struct breaker *breaker);
