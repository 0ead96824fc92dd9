/* Evaluation with tracing, profiling, coverage or instrumentation.
 *
 * A trace imitates OPA's, including the rules that OPA's index skips, its early
 * exits and its function cache. Each of those can hide an error or change a
 * value, so the traced run supplies only events and stack traces. The result,
 * the errors and the printed output come from an ordinary run. Both runs see the
 * same time, random seed and network responses. */
#pragma once

#include "rego/rego.h"

/* Runs a query once, in its traced or its ordinary form. Stores a hash of the
 * result, which is used only to compare runs. */
typedef enum err traced_run_fn(void *ctx, bool traced, const struct rego_eval *eval,
    uint64_t *ret_hash, struct rego_errors *errors);

/* Calls `run` for the events and then for the result, and returns the status of
 * the latter. If the runs disagree, the trace gets a note at `query` and, unless
 * it hit a limit, is recorded again with every rule. */
[[nodiscard]] enum err traced_eval(traced_run_fn *run, void *ctx, const struct ast_body *query,
    const struct rego_eval *eval, struct arena *arena, struct rego_errors *errors);
