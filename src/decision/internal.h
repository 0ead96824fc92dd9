/* Internal interfaces of the scaling guards, the settings and the circuit breaker. */
#pragma once

#include "base/typo_suggest.h"
#include "decision/breaker/breaker.h"
#include "decision/scaling/scaling.h"

#define S_TO_NS(s) ((s)*NS_PER_S)

/* Guards */

/* The context that passes through the guard chain for one target. A guard that
 * changes `n` sets `reason`. */
struct guard_ctx {
	struct arena *arena;
	const struct scale_input *input;
	struct scale_memory *memory;
	uint32_t n;
	const char *reason;
	int64_t until_ns; /* End of the delay that the guard imposes; 0 if unknown. */
	bool is_partial_hold; /* `freshness` has kept the count because of partial data. */
	bool always_trace; /* Trace this guard even if it changed nothing. */
};
typedef void guard_function(struct guard_ctx *g);
/* Keeps the current desired count, for the given reason. */
void guard_keep(struct guard_ctx *g, const char *reason);
/* Returns the replica count that the policy sees. */
uint32_t current_replicas(const struct scale_input *in);
/* Returns the number of replicas that carry the load. */
uint32_t serving_replicas(const struct scale_input *in);
/* Returns the count that the platform is trying to run. */
uint32_t wanted_replicas(const struct scale_input *in);
/* Keeps the stabilization window from holding more than `most` replicas. */
void lower_recommendations(struct scale_memory *memory, uint32_t most);
/* Returns why the target needs a replica, or NULL. */
const char *why_not_zero(const struct guard_ctx *g);
/* Returns true if the target has been idle for less than scale_to_zero_delay. */
bool awaits_zero_delay(const struct guard_ctx *g);
/* Returns true if the policy's result `proposed` for the given window depends
 * on `current_replicas`. Such a step compounds if it is repeated before the
 * previous one has had its effect; an absolute proposal does not. */
bool is_relative_step(const struct scale_input *in, bool short_window, uint32_t proposed);

#define GUARD(name, description) guard_function guard_##name;
#include "decision/scaling/guard.def"

/* Records a scaling event of `n` replicas at `now_ns`, in slots that divide
 * `period_ns`. Drops events older than the period. */
void events_add(struct scale_event *events, unsigned *n_events, uint32_t n, int64_t now_ns,
    int64_t period_ns);
/* Returns the replicas of all events in (now - period, now]. */
uint64_t events_sum(const struct scale_event *events, unsigned n_events, int64_t now_ns,
    int64_t period_ns);

/* Limits (scaling/limits.c) */

struct scale_limit {
	enum scale_limit_source source;
	struct size_range range; /* The counts that it allows. */
	const char *reason;
	const struct scale_rule *rule; /* NULL unless it comes from the input's `rules`. */
};
/* Beside the rules, a schedule gives up to three limits, the bounds two, and five sources one. */
enum { SCALE_LIMITS_MAX = SCALE_RULES_MAX + 3 + 2 + 5 };
struct scale_limits {
	struct scale_limit items[SCALE_LIMITS_MAX];
	size_t n;
};

/* Returns the count in `range` that is nearest to `n`. */
static inline uint32_t
size_range_clamp(struct size_range range, uint32_t n)
{
	return MIN(MAX(n, range.low), range.high);
}

/* Lists the limits in the order of limit.def. Call it once, after the guards. */
void limits_collect(const struct guard_ctx *g, struct scale_limits *limits);
/* Returns the highest count that the rules and the bounds allow. */
uint32_t limits_highest_count(const struct scale_input *in);
/* Returns the floor of the rules or of a rollback, as far as no ceiling overrules it, or 0. */
uint32_t limits_stated_floor(const struct scale_input *in);
/* Returns false if someone else has raised the current count above a ceiling. */
bool limits_is_own_count(const struct scale_input *in, const struct scale_memory *m);
/* Records up to which count the replicas are Regent's own, after it has `decided` a count. */
void limits_record_own_count(const struct scale_input *in, struct scale_memory *m,
    uint32_t decided);

/* Settings */

struct setting_set { /* One scalar setting of a layer. */
	const struct setting_info *info;
	int64_t n;
};
struct setting_layer {
	struct arena *arena;
	VEC(struct setting_set) sets;
	VEC(struct tz *) zones; /* Owned by the layer. */
#define TARGET_LIST(field, name, level, help) \
	bool has_##field; \
	struct setting_##field field;
#include "decision/settings/settings.def"
};

struct setting_list {
	/* Parses `v` into the layer. On ERR_INVAL the message starts with the position in `v`. */
	enum err (*read)(struct setting_layer *layer, struct value v, struct diag *diag);
	const char *schema; /* JSON Schema, without a description. */
};
#define TARGET_LIST(field, name, level, help) extern const struct setting_list setting_list_##field;
#include "decision/settings/settings.def"
extern const struct setting_list setting_list_canary_objects, setting_list_canary_labels;

/* Returns true if the default of a duration is derived, and written `auto`. */
static inline bool
setting_allows_auto(const struct setting_info *s)
{
	return s->initial < s->min;
}

/* Circuit breaker */

/* The context of one circuit at one tick. */
struct breaker_ctx {
	struct arena *arena;
	const struct breaker_input *input;
	struct breaker *breaker;
	struct breaker_decision *ret;
	VEC(const char *) trace;
	const struct breaker_flows *flows; /* Loaded on first use. */
	double failure_ratio; /* The failure ratio that triggered the transition. */
};
#define TRACE(m, ...) \
	avec_push((m)->arena, &(m)->trace, (const char *)arena_printf((m)->arena, __VA_ARGS__))

/* Closes the circuit. `reason` is shown to users and must outlive the arena's use. */
void breaker_close(struct breaker_ctx *m, const char *reason);
/* Opens the circuit, for a duration that follows from earlier failures. */
void breaker_open(struct breaker_ctx *m, const char *reason);

/* Returns true if enough agents individually confirm the verdict of `source` on
 * the fleet's total. Sets *ret_reason to a description of the vote. */
bool quorum_agrees(struct breaker_ctx *m, enum verdict_source source, const char **ret_reason);

/* Returns how many agents must agree if `n_calling` agents make calls. */
size_t quorum_required(const struct breaker_ctx *m, size_t n_calling);

/* Opens a closed circuit, after reducing the backoff for the time that it was closed. */
void breaker_trip(struct breaker_ctx *m, const char *reason);

/* Opens the circuit and returns true if a quorum of processes has tripped. */
bool outage_begin(struct breaker_ctx *m);

/* Advances an open circuit whose agents take turns to probe. */
void outage_tick(struct breaker_ctx *m);

/* Enters the half-open state with a new generation of probe permits. */
void probe_begin(struct breaker_ctx *m, const char *reason);

/* Advances an open circuit, or a half-open circuit that is probing. */
void probe_tick(struct breaker_ctx *m);

/* The possible responses to an "open" verdict (load_shedding.c). */
enum load_shedding_action {
	LOAD_SHEDDING_WAIT, /* The latest calls succeed again, or may yet. */
	LOAD_SHEDDING_OPEN, /* Almost no call gets a response, so little is lost. */
	LOAD_SHEDDING_TRIAL,
	LOAD_SHEDDING_INEFFECTIVE, /* Shedding did not reduce this failure ratio before. */
};
/* Chooses the response to an "open" verdict. */
enum load_shedding_action load_shedding_choose(struct breaker_ctx *m, enum verdict_source source,
    bool sudden);
/* Returns true if there were enough calls in the last BREAKER_SUDDEN_S and most
 * failed. */
bool load_shedding_is_sudden_outage(struct breaker_ctx *m);
/* Starts a trial, which admits all calls and shows whether they keep failing. */
void load_shedding_start_trial(struct breaker_ctx *m, const char *reason);

/* Returns true if the recovery must continue although the calls of this generation have failed,
 * because they were answered. A caller that repeats a bad request takes nearly every permit, and
 * would otherwise keep the circuit open for the others. */
bool load_shedding_accepts_answers(struct breaker_ctx *m);
/* Handles failed probes. If some succeeded, load may not be the cause: the
 * function starts a trial and returns true. Otherwise it
 * changes nothing and returns false. */
bool load_shedding_on_probe_failure(struct breaker_ctx *m, uint64_t ok, uint64_t failed);

/* Admits the share of calls (0 to 1) that the policy returned. */
void load_shedding_apply_policy_share(struct breaker_ctx *m, double share, const char *reason);

/* Advances a half-open circuit that is shedding load. */
void load_shedding_tick(struct breaker_ctx *m);
/* Closes an open or probing circuit if the calls that seemed to hang succeed
 * after all. Returns true if it did. */
bool load_shedding_close_if_only_slow(struct breaker_ctx *m);
/* Opens a circuit that admits all calls if almost all of them fail. Returns true if it did. */
bool load_shedding_open_if_down(struct breaker_ctx *m);

/* Hashing */

/* Returns a hash that is identical on every host, unlike hash_bytes(). */
uint64_t decision_hash(struct str text, uint64_t seed);
