/* Connects a target's decision to its forecaster (forecast.h). */
#pragma once

#include "decision/target_context.h"

/* Adds input.forecast and input.capacity to `input`. `forecaster` may be NULL. */
void target_add_forecast(struct target_ctx *target, struct forecaster *forecaster);
/* Reads input.capacity for the guards. */
struct scale_capacity target_read_capacity(const struct target_ctx *target);
/* Returns `input` without input.capacity.step_replicas. */
struct value target_without_step(struct arena *arena, struct value input);
