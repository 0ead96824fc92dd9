/* Internal interfaces of the circuit breaker. */
#pragma once

#include "decision/breaker/breaker.h"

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
