/* Decides the state of a circuit at one tick, for the fleet or for one agent.
 *
 * Before a circuit opens, the policy is evaluated again for each agent's own
 * calls. Those inputs have slow_rate but no latency percentiles, except that the
 * strategy as_written gives them the fleet's percentiles and request rate. */
#pragma once

#include "decision/breaker/client_breaker.h"
#include "decision/policy/tick.h"

/* Decides one circuit, like pipeline_target(). */
void pipeline_circuit(const struct tick *tick, struct value row, struct arena *arena,
    struct tick_result *ret);

/* Returns true if the tick may skip a circuit whose last result had this `quiet_until_s`,
 * provided that its row and its policy are unchanged. Its last `rules` then stay valid. */
bool pipeline_circuit_is_quiet(const struct tick *tick, struct str key, int64_t quiet_until_s);

/* Returns a circuit's row for display, in `arena`. `state` is the effective
 * state (the worst of its zones), `computed_state` the computed state, and `share` the
 * admitted percentage while half-open. */
struct value pipeline_circuit_for_display(struct arena *arena, struct value row);

struct pipeline_circuit_preview {
	enum tick_failure failure; /* Of the verdict or of the call settings. */
	const char *text;
	struct rule_results rules; /* As in struct tick_result. */
	struct value input; /* Of the policy, for all zones together. */
	double admit; /* The share of calls that the policy admits. */
	bool opens; /* The breaker would reject calls, in any zone. */
	bool nearly_opens; /* The policy would, with 30% more failed and slow calls. */
	struct value call_settings; /* Normalized, with those of the spec. */
	struct breaker_settings settings;
	struct window_stats stats;
};

/* Evaluates a circuit as if it had always been closed. The result is allocated in `arena`. */
void pipeline_preview_circuit(const struct tick *tick, struct value row, struct arena *arena,
    struct pipeline_circuit_preview *ret);

/* An agent's local breaker */

enum { LOCAL_FAILED_PERCENT = 50 }; /* From this error rate, opening loses no more than it saves. */

/* The evaluation of a circuit that an agent opens only for itself. The policy
 * receives the same kind of input as on a controller, built from this agent's
 * calls. */
struct pipeline_local {
	struct str key;
	struct value spec;
	struct str zone; /* The zone being decided; "" = all. */
	struct breaker breaker; /* The agent's breaker, which is closed. */
	/* Set by pipeline_local_read(): the calls since the breaker closed, and
	 * the input. `requests` is 0 if it is too early to evaluate. */
	uint64_t requests, errors;
	struct value input;
	bool is_run; /* Set by pipeline_local_allows_trip(): a run of failures is the evidence. */
	/* For pipeline_local_allows_trip(): the run of failures ends a busy window in which every
	 * call timed out. */
	bool is_worst_case;
	/* Set by pipeline_local_evaluate(). */
	enum policy_outcome outcome;
	enum verdict_source source;
	const char *rule; /* With VERDICT_RULE: the reason of the `trip`. */
	enum scope_level rule_level; /* Likewise: the outermost level at which one matches. */
	bool ignores_calls; /* Likewise: it reads no metric. */
	bool open; /* Valid with POLICY_DEFINED. */
	double admit; /* The share of calls that the policy admits. */
	const char *cause; /* With `open`: the metric, its value and the threshold. */
	enum tick_failure failure;
	const char *text; /* Describes the failure, or "". */
};
/* Returns true if the calls are enough for a verdict that requires `min_volume` of them. A small
 * sample is weak evidence, so it counts only if LOCAL_FAILED_PERCENT of it have failed. */
bool pipeline_local_has_evidence(const struct pipeline_local *local, int64_t min_volume);
/* Builds the input from the agent's calls in the tick's window store. The input
 * is allocated in `arena` and borrows from `local`. */
void pipeline_local_read(const struct tick *tick, struct pipeline_local *local,
    const struct breaker_settings *settings, struct arena *arena);
/* Evaluates the policy on that input. It does not use the window store, so it
 * may run on another thread. */
void pipeline_local_evaluate(const struct tick *tick, struct pipeline_local *local,
    struct arena *arena);
/* Returns true if `policy` (NULL for the built-in one) rejects all calls, given a window
 * of `local->errors` calls that all failed. Sets the input and the verdict in `local`.
 * The evaluation has so little fuel that it may run on an event loop. */
bool pipeline_local_allows_trip(const struct policy *policy, struct pipeline_local *local,
    const struct breaker_settings *settings, int64_t now_ns, struct arena *arena);

/* Returns the settings of the callers' breakers. They open after `trip_failures`, or later if
 * the policy's verdict waits for more consecutive failures. No verdict switches them off. Usually
 * evaluates the policy once, and at most a dozen times. */
struct client_breaker_settings pipeline_local_trip_settings(const struct policy *policy,
    struct pipeline_local local, const struct breaker_settings *settings, int64_t now_ns);

/* Returns true if an agent may limit the circuit's calls in flight: its strategy is not
 * threshold, and the policy does not ask to admit all calls however they end. */
bool pipeline_local_allows_limit(const struct policy *policy, const struct row_circuit *row,
    const struct breaker_settings *settings, int64_t now_ns);
