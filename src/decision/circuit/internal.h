/* Internal interfaces of a circuit's decision. Unless stated otherwise, results are
 * allocated in the object's arena. */
#pragma once

#include "decision/circuit/breaker_rules.h"
#include "decision/circuit/circuit.h"
#include "decision/policy/internal.h"

/* Circuits (circuit.c) */

/* The context of one breaker at one tick. */
struct circuit_ctx {
	struct object object;
	/* The metric key and stored state: those of the circuit, or of one zone
	 * or instance. */
	struct str metric_key, zone;
	struct row_breaker_state state;
	struct value memory;
	struct breaker previous;
	struct breaker_decision decision;
	struct breaker_settings settings;
	struct breaker breaker;
	struct window_stats stats;
	unsigned window_s; /* Length of the window in `stats`. */
	/* The metrics of the last evaluation: `stats`, or the last few seconds. */
	const struct window_stats *evaluated;
	const struct window_stats *probe_stats; /* Half-open: the calls of this generation. */
	const char *settings_error; /* As in struct tick_result. */
	uint64_t streak; /* Consecutive failures. */
	struct window_streak *streaks; /* Consecutive failures per agent, loaded on first use. */
	size_t n_streaks;
	/* For an instance: it is ejected or about to be; or it would be, but
	 * the ejection limit is reached. */
	bool ejected, ejection_limited;
	struct metric_sums last; /* An instance's most recent seconds. */
	bool ejection_deferred; /* Not ejected, because the service's circuit limits calls. */
	bool removed; /* The instance is no longer called. */
	const struct breaker_set *set;
	struct breaker_input in;
	struct breaker_rules rules;
};

struct breaker_set { /* All breakers of one circuit; the first is the main one. */
	struct row_circuit row;
	struct circuit_ctx *items;
	size_t n;
	bool by_zone, by_instance;
	/* The entry point's part of the row's call settings, if other packages have added to it;
	 * otherwise undefined. It is stored because it outlasts an undefined result. */
	struct value entry_settings;
	/* Set by incident_update(). */
	struct row_incident incident;
	enum row_state effective;
};

/* The state machine's input (breaker_input.c) */

/* Reads the breaker's metrics into `d->in`, and sets its callbacks. */
void circuit_init_breaker_input(struct circuit_ctx *d);
/* Evaluates the composable rules of all breakers. Call it after outliers_detect(). */
void circuit_evaluate_rules(struct breaker_set *set);

/* Transitions and incidents (circuit_incident.c), after the breakers have decided */

/* Begins, continues or ends the incident. Callers now see the state `effective`. */
void incident_update(struct breaker_set *set, const struct circuit_ctx *primary,
    enum row_state effective);
/* Returns the decision's reason: `note` unless it is NULL, each breaker's change,
 * and a summary of the incident. */
const char *circuit_reason(const struct breaker_set *set, const char *note);
/* Returns `text`, preceded by the breaker's zone or instance. */
const char *circuit_scoped_text(const struct circuit_ctx *d, const char *text);
/* Returns true if rounds of probes began or failed, and no breaker did anything else. */
bool circuit_only_probes(const struct breaker_set *set);
/* Returns the most significant transition of any breaker. */
enum tick_transition circuit_transition(const struct breaker_set *set);

/* Outlier detection (outlier.c) */

/* Marks the instances to eject, and removes all outliers' calls from the
 * service's metrics. */
void outliers_detect(struct breaker_set *set);
/* Subtracts the outliers' calls from the service's `stats`. */
void outliers_subtract(const struct circuit_ctx *main_ctx, unsigned window_s,
    struct window_stats *stats);
/* Subtracts the outliers' calls from the per-second counts, while the service's
 * circuit is closed. */
void outliers_subtract_flows(const struct circuit_ctx *main_ctx,
    struct metric_flow seconds[WINDOW_EXACT_S]);
/* Returns true if the instance's breaker must run at this tick. `service` is
 * the service's breaker after its own decision. */
bool outlier_should_decide(struct circuit_ctx *d, const struct breaker *service);

/* Returns a one-line explanation of the state. Call it after the breaker has
 * decided. */
const char *circuit_explain(const struct circuit_ctx *d);
/* Returns the strategy in effect, and the reason for it. */
const char *circuit_explain_strategy(const struct circuit_ctx *d);

/* Circuit windows (circuit_window.c) */

/* Returns an upper bound for the number of agents in the circuit's windows. */
size_t circuit_agents_max(const struct circuit_ctx *d);
/* Reads the circuit's window into `stats`. A closed circuit uses only the calls
 * since it closed, so that the failures that opened it cannot open it again. */
void circuit_window_read(struct circuit_ctx *d);
/* Reads the consecutive failures of the whole fleet. */
void circuit_read_streak(struct circuit_ctx *d);
/* Reads the states of the calling processes into `d->in`. */
void circuit_read_processes(struct circuit_ctx *d);

/* Returns the consecutive failures of one agent. */
uint64_t circuit_agent_streak(struct circuit_ctx *d, struct str agent);

/* Schedules (circuit_window.c) */

/* Returns true if the client settings must be evaluated at this tick. They can depend on
 * documents, time or traffic, so they are evaluated at each change and every ten seconds. */
bool circuit_settings_due(const struct circuit_ctx *main_ctx);

/* Returns the time until which only calls or a change can alter `result`, or 0. */
int64_t circuit_quiet_until_s(const struct breaker_set *set, const struct tick_result *result);
