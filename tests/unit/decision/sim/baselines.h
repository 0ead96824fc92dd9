/* Other breakers and autoscalers, with which the simulator compares Regent. */
#pragma once

#include "decision/sim/sim.h"

/* Returns the breaker "regent" or a model of baseline_breakers.c, or NULL. */
const struct sim_breaker *sim_breaker_find(const char *name);

/* Returns the autoscaler "regent" or "hpa", or NULL. */
const struct sim_scaler *sim_scaler_find(const char *name);
