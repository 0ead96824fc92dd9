/* The state machine of the circuit breaker.
 *
 * Everything here is a pure function: the caller passes the tick's time, and
 * nothing does I/O. The functions are thread-safe as long as their arguments
 * are not shared.
 *
 * The policy decides whether the dependency is unhealthy, and a quorum of agents
 * must agree. That opens the circuit, unless its strategy is adaptive. Then it
 * rejects calls only while that helps, and the response depends on the calls:
 *
 * - Almost no call gets a response. The circuit opens, then admits a few probes
 *   (half-open) until they succeed. Settings give the duration and the number.
 * - Fewer calls fail, or some probes succeed. A trial (half-open) admits all
 *   calls, while each agent limits those in flight if they queue up
 *   (breaker/limiter.h). If the failure rate stays the same, shedding is
 *   ineffective, and the next trial waits for ten minutes, then longer. The
 *   circuit closes, or stays half-open while at least half of the calls fail.
 *
 * A trial cannot evaluate conditions other than failed and slow calls, such as
 * a percentile or the time of day. Those always open the circuit.
 *
 * Each source of a verdict has its own strategy (breaker_strategy()). A `trip` rule thus opens
 * the circuit as written, while the default verdict beside it stays adaptive.
 *
 * Invariants (tested in tests/unit/decision/breaker):
 * 1. Without evidence, no circuit changes state, except by a rule that reads no metric.
 * 2. One agent cannot open a circuit for the others: a quorum must see the
 *    failures, also with the worst agent excluded.
 * 3. Under the adaptive strategy, the failures of some processes open no circuit
 *    while another process succeeds.
 * 4. The permits of one generation never exceed the setting. During a ramp they
 *    never exceed the step's share of the traffic before the circuit opened. */
#pragma once

#include "decision/decision_evidence.h"
#include "decision/settings/settings.h"
#include "metrics/window/window.h"

enum breaker_mode {
	BREAKER_AUTO,
	BREAKER_FORCED_OPEN,
	BREAKER_FORCED_CLOSED,
	BREAKER_OBSERVE, /* Decisions are recorded but not enforced. */
};
enum breaker_stage { /* Substates of ROW_HALF_OPEN. */
	BREAKER_PROBES, /* Probes and their ramp use counted permits. */
	BREAKER_TRIAL, /* A trial tests whether the agents' concurrency limits help. */
	BREAKER_POLICY_SHARE, /* The policy set the admitted share. */
	BREAKER_INEFFECTIVE, /* All calls pass, because shedding did not help. */
};
enum verdict_source {
	VERDICT_DEFAULT, /* The built-in thresholds, or the spec's `error_percent`. */
	VERDICT_POLICY, /* The bundle's package for circuits. It replaces the default. */
	VERDICT_RULE, /* A `trip` rule. It applies beside either of those. */
};
enum {
	BREAKER_VOTERS_MAX = 256, /* Larger fleets are sampled. */
	BREAKER_LEVEL_MAX = 20, /* Doublings of the open duration. */
	BREAKER_RAMP_MAX = 1000000, /* Calls in one step of the ramp. */
	/* A dependency is down if it answers fewer calls than one in this. */
	BREAKER_DOWN_DIVISOR = 20,
	/* A policy that accepts so many consecutive failures is taken to accept any number. */
	BREAKER_LONG_RUN = 1000,
	BREAKER_SUDDEN_S = 3, /* Window for detecting a sudden outage. */
	/* Calls that the agreeing agents must have made, unless min_volume is lower. Among 20, one
	 * failure stays below the usual threshold of 10%. */
	BREAKER_QUORUM_VOLUME = 20,
	/* Time in the closed state that undoes one doubling: the default maximum open duration. */
	BREAKER_DECAY_S = 60,
};

/* Returns the state that callers experience, given the mode. A circuit in
 * observe mode is always closed for callers. */
enum row_state breaker_effective(enum breaker_mode mode, enum row_state state);
/* Returns the circuit's mode. A stop takes precedence over an override, and that over
 * observe mode. */
enum breaker_mode circuit_mode(const struct row_circuit *row);
/* Returns the worst computed state of the circuit and its zones. */
enum row_state circuit_worst_state(const struct row_circuit *row);
/* Returns the state that agents enforce; for a per-zone circuit, the worst one. */
enum row_state circuit_effective_state(const struct row_circuit *row);

/* The replicated state of one circuit. */
struct breaker {
	enum row_state state;
	enum breaker_mode mode;
	int64_t since_ns; /* When the current state began. */
	/* The end of the open state. In the half-open state, the first probe
	 * deadline or the end of the ramp step. */
	int64_t open_until_ns;
	uint64_t opens; /* Total number of openings. */
	uint64_t generation; /* Counts the admission updates sent to agents. */
	/* The remaining fields are stored by breaker_memory_value(). */
	unsigned level; /* Doublings of the open duration, less the decay. */
	uint64_t carried; /* Successful probes of earlier generations. */
	int64_t demand_ns; /* PROBES: when demand was first seen, or 0. */
	unsigned step; /* PROBES: the ramp step, or 0. */
	uint64_t rate_before; /* Calls per 1,000 s before the circuit opened. */
	int64_t down_ns; /* OPEN and PROBES: start of the outage. */
	int64_t scheduled_ns; /* OPEN: when agents were given turns to probe, or 0. */
	enum breaker_stage stage;
	enum verdict_source source; /* Unless CLOSED: the verdict that has caused the state. */
	/* Load-shedding state. Ratios are 0 to 1. All are rounded to thousandths,
	 * so that they survive encoding unchanged. */
	double share; /* Percentage of calls admitted. */
	double failures_before; /* Failure ratio before shedding began. */
	double failure_floor; /* Failure ratio that shedding does not reduce. */
	int64_t next_trial_ns; /* No trial starts before this time at that ratio. */
	unsigned trials; /* Consecutive ineffective trials. */
	int64_t stage_ns; /* Start of the current stage, other than PROBES. */
	unsigned failed_rounds; /* PROBES: failed rounds of this outage. */
	/* When an override forced a non-closed circuit closed, or 0. */
	int64_t forced_closed_ns;
};

/* Returns true if a `trip` rule has opened the breaker, and it has not closed since. */
bool breaker_is_held_by_rule(const struct breaker *breaker);

/* Returns the strategy by which a verdict of `source` applies. */
enum row_strategy breaker_strategy(const struct breaker_settings *settings,
    enum verdict_source source);

/* Encodes the breaker's internal state as a value in `arena`. */
struct value breaker_memory_value(struct arena *arena, const struct breaker *breaker);
/* Decodes the internal state into `breaker`, keeping its public fields.
 * Undefined or damaged fields read as zero. Returns ERR_VERSION for an unknown
 * format. */
[[nodiscard]] enum err breaker_memory_read(struct value value, struct breaker *breaker,
    struct diag *diag);

struct breaker_permit { /* The probes that one agent may admit. */
	struct str agent;
	uint32_t n;
};

struct probe_tally { /* One agent's calls in one generation of a circuit. */
	int64_t ended, failed; /* A collector may count an error before its call. */
	uint64_t reported_ok, reported_failed;
};

/* Takes the probe results that have not been reported yet, and returns false if
 * there are none. If more than `max` calls ended, `max` probes get the failure
 * ratio of all calls, rounded up. */
bool probe_tally_take(struct probe_tally *tally, uint64_t max, uint64_t *ret_ok,
    uint64_t *ret_failed);

/* Per-second call counts for the last minute, oldest first: all calls, and the
 * calls admitted under the newest generation. */
struct breaker_flows {
	struct metric_flow all[WINDOW_EXACT_S], current[WINDOW_EXACT_S];
};

struct breaker_verdict { /* The policy's result for a circuit. */
	bool open;
	bool has_admit; /* The policy returned a share to admit. */
	double admit; /* 0 to 1. */
	enum verdict_source source;
};

/* Returns true if `verdict` supports an opening by `source`. The default verdict does not support
 * that of a policy, which would then reject calls as written without holding. */
bool breaker_verdict_opens(const struct breaker_verdict *verdict, enum verdict_source source);

struct breaker_rule_input { /* The `trip` rules at one tick (circuit/breaker_rules.h). */
	bool exists; /* The bundle has one. */
	bool matches; /* One matches the calls in the window. */
	/* The rule reads no metric, so it needs no evidence, and no probe can change its result. */
	bool ignores_calls;
	/* The result of breaker_confirm_rule() if the calls confirm a rule, and otherwise NULL. */
	const struct breaker_decision *vote;
	/* While a rule holds the breaker: */
	bool has_ended; /* No rule matches the calls that have opened it any more. */
	bool is_replaced; /* The matching rule has another reason than callers get. */
};

struct breaker_input {
	const struct breaker_settings *settings;
	struct str key;
	int64_t tick_ns;
	struct decision_evidence evidence; /* For the window; samples are calls. */
	uint64_t bad; /* Failed or slow calls in the window. */
	uint64_t consecutive_failures; /* Consecutive failed calls. */
	bool is_event; /* Between ticks, only the processes count. */
	struct window_processes processes; /* Newer than the window (breaker/trip.h). */
	unsigned expected_agents; /* Agents that are expected to report this circuit. */
	bool local; /* Each agent runs its own breaker; nothing is decided here. */
	bool stopped; /* An emergency stop covers the circuit. */
	bool per_instance; /* Covers one instance; callers have alternatives. */
	struct breaker_rule_input rule;
	/* Evaluates the policy over the window or, with `sudden`, over the last
	 * BREAKER_SUDDEN_S. Returns POLICY_DEFINED if there is a verdict.
	 * Called while the circuit admits more calls than probes. */
	enum policy_outcome (*evaluate)(void *ctx, bool sudden, struct breaker_verdict *ret);
	/* `voters` returns the agents that made calls. `agrees` evaluates the
	 * policy over one agent's calls, or over a custom sum (agent ""). Both
	 * are called only after an "open" verdict, and use the same window. */
	size_t (*voters)(void *ctx, const struct window_share **ret_shares);
	bool (*agrees)(void *ctx, enum verdict_source source, const struct window_share *share);
	/* Returns why the verdict would open a closed circuit on `total` probes of
	 * which `failed` have failed, or NULL. The callback itself may be NULL. */
	const char *(*judge_probes)(void *ctx, enum verdict_source source, uint64_t failed,
	    uint64_t total);
	/* Returns the metric, value and threshold behind the last verdict, and
	 * the sample size followed by `detail`. Called only for transitions. */
	const char *(*cause)(void *ctx, enum verdict_source source, const char *detail);
	/* Called only if calls fail or are being shed. */
	const struct breaker_flows *(*flows)(void *ctx);
	void *ctx;
	/* HALF_OPEN: probe outcomes of this generation, and whether any call
	 * was made or rejected since it began. */
	uint64_t probes_ok, probes_failed;
	bool demand;
	uint64_t rate; /* Calls per 1,000 s in the window. */
	/* Returns each agent's recent admitted and rejected calls, sorted by
	 * name, and the seconds that they cover. Called for the ramp. */
	size_t (*demands)(void *ctx, const struct window_share **ret_shares, unsigned *ret_seconds);
	/* Returns the agents that can receive permits, those with demand first.
	 * Called only when permits are assigned. */
	size_t (*agents)(void *ctx, const struct str **ret_agents, size_t *ret_n_first);
};

struct breaker_decision {
	bool changed; /* State, permits or share changed. */
	bool evaluated; /* The policy was evaluated. */
	enum policy_outcome outcome; /* Valid if it was evaluated. */
	/* Why the circuit did not open: "", "evidence", "quorum", "failed" or
	 * "no_help". */
	const char *limited_by;
	bool shedding_ineffective; /* Shedding was found ineffective at this tick. */
	const char *reason; /* Empty if nothing changed. */
	const char *const *trace;
	size_t n_trace;
	/* Permits of a new generation. They sum to at most settings->permits
	 * or, during the ramp, to `share` percent of the calls expected in
	 * `over_ms`. */
	const struct breaker_permit *permits;
	size_t n_permits;
	double share; /* Percentage admitted; 0 = only calls with permits. */
	int64_t over_ms; /* Time over which permits are spread; 0 = none. */
};
/* Advances the state machine by one tick and updates `breaker`. The contents of
 * `ret` are allocated in `arena`. */
void breaker_decide(struct arena *arena, const struct breaker_input *input, struct breaker *breaker,
    struct breaker_decision *ret);

/* Returns true if a `trip` on metrics could open the breaker at this tick, or could take over from
 * the rule that has opened it. */
bool breaker_accepts_rule(const struct breaker_input *input, const struct breaker *breaker);

/* Returns NULL if there are enough calls for a `trip` of `level`, and a quorum agrees with it.
 * *ret then has the reason and the trace, in `arena`. Otherwise returns what is lacking. */
const char *breaker_confirm_rule(struct arena *arena, const struct breaker_input *input,
    const struct breaker *breaker, enum scope_level level, struct breaker_decision *ret);

/* Returns the fewest calls on which any verdict or rule may open the circuit. */
int64_t breaker_least_volume(const struct breaker_settings *settings);

/* Distributes `n` permits evenly over the first `n_first` agents, which have
 * demand, or over all agents if none has. Rendezvous hashing of key, generation
 * and agent assigns the remainder. Returns the number of entries in *ret, which
 * is sorted by agent and allocated in `arena`. The permits sum to at most `n`. */
size_t breaker_assign_permits(struct arena *arena, struct str key, uint64_t generation, uint32_t n,
    const struct str *agents, size_t n_agents, size_t n_first, const struct breaker_permit **ret);
/* Distributes `n` permits in proportion to each agent's demand, by the largest
 * remainder method. Returns the number of entries in *ret, which keeps the
 * order of `shares` and is allocated in `arena`. The permits sum to `n`, or to
 * 0 without demand. */
size_t breaker_apportion(struct arena *arena, uint64_t n, const struct window_share *shares,
    size_t n_shares, const struct breaker_permit **ret);
/* Returns the maximum open duration: the setting, or its default. */
int64_t breaker_max_open_ms(const struct breaker_settings *settings);
/* Returns the open duration for the given opening, with exponential backoff by
 * `level` and deterministic jitter. */
int64_t breaker_open_ns(const struct breaker_settings *settings, struct str key, uint64_t opens,
    unsigned level);
