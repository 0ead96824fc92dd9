/* The need of a target: the replicas that its load asks for, before guards and limits. */
#pragma once

#include "decision/target_context.h"

/* The need (need.c) */

/* Stores the results of all rules, which get input.need if one of them reads it. */
void target_evaluate_rules(struct target_ctx *target);
/* Returns the need, and stores its sources. Records a failure if there is none. */
struct scale_proposal target_find_need(struct target_ctx *target);
/* Returns the need that the same sources give for another input. */
struct scale_proposal target_need_for(const struct target_ctx *target, struct value input);

/* The size that rules read as input.need (goals.c) */

/* Initializes target->goals, apart from its size. */
void target_begin_goals(struct target_ctx *target);
/* Returns the size that the spec's goals call for with `input`, or undefined. */
struct value target_size_for_goals(const struct target_ctx *target, struct value input);
/* Returns the size that the desired_replicas of `policy` calls for with the load of `input`.
 * Returns undefined if it has none, or if that depends on the current size. */
struct value target_size_for_formula(const struct target_ctx *target, const struct policy *policy,
    struct value input);

/* Surges (surge.c) */

/* Returns the change of the spec or the settings without which a surge of the calls, or of a gauge,
 * must wait for the tick. Returns NULL if none is needed. */
const char *target_surge_obstacle(const struct target_ctx *target, bool is_gauge);
/* Prepares the windows and the guards' input for an event. Returns false if there is no surge, or
 * if the target must wait for its tick. */
bool target_apply_surge(struct target_ctx *target);
/* Returns `input` with input.arrivals, where that applies. A `rate` of 0 is left out. Call it once
 * `input` has its capacity. */
struct value target_with_arrivals(const struct target_ctx *target, struct value input, double rate);
/* Forgets a rise of the arrivals or of the CPU unless it raises the need. Call it after
 * target_find_need(). */
void target_confirm_surge(struct target_ctx *target);
/* Returns true if a surge has added replicas to a size that Regent controls. */
bool target_surge_scales_out(const struct target_ctx *target,
    const struct scale_decision *decision);

/* Surges of CPU (cpu_surge.c) */

/* Takes the actuator's `load` of the time `at_ns`, if that is recent. Call it at every evaluation,
 * so that the guards see the end of a burst. */
void target_read_cpu_load(struct target_ctx *target, const struct wire_cpu_load *load,
    int64_t at_ns);
/* Marks the guards' input if that load is a surge. */
void target_apply_cpu_surge(struct target_ctx *target);
/* Returns true if the median of the last ten seconds shows the surge too, which takes six. */
bool target_cpu_surge_has_lasted(const struct target_ctx *target);
/* Returns `input` with the surge `load` as input.cpu_surge. */
struct value target_with_cpu_surge(const struct target_ctx *target, struct value input,
    const struct wire_cpu_load *load);

/* The HPA's formula as an input of the policy (hpa_input.c) */

/* Returns `input` with `hpa_replicas`. `means_only` keeps only the counts that would be
 * the same at any size of the target. */
struct value target_with_hpa_replicas(const struct target_ctx *target, struct value input,
    bool means_only);
/* Returns `input` with the members of `hpa_replicas` computed for `headroom` times the load. */
struct value target_hpa_with_headroom(const struct target_ctx *target, struct value input,
    double headroom);

/* Emulation of the HPA (hpa_emulation.c) */

/* Returns the setting `emulate`, or SCALE_EMULATE_OFF unless the spec has only goals for the
 * HPA's formula. */
enum scale_emulation target_emulation(const struct target_ctx *target);
/* Returns `replicas` with the HPA's result for each query among the spec's `metrics`, at
 * `headroom` times its value. */
struct value target_with_query_replicas(const struct target_ctx *target, struct value replicas,
    double headroom);
/* Restricts the guards' input to what the HPA would use. */
void target_emulate_hpa(struct target_ctx *target);

/* The need for hypothetical inputs (variants.c, signals.c) */

/* Implements scale_input.propose; `ctx` is a struct target_ctx. */
struct scale_proposal target_propose(void *ctx, const struct scale_variant *variant);
/* Returns `metrics` rescaled to a backtest's replica count. */
struct value target_with_load(struct target_ctx *target, struct value metrics);
/* Implements scale_input.signal; `ctx` is a struct target_ctx. */
bool target_signal(void *ctx, size_t i, struct str *ret_name);
/* Returns `input` with the target's first `n` signals at zero in both windows. */
struct value target_zero_signals(struct target_ctx *target, struct value input, size_t n);
