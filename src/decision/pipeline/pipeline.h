/* The front door of pipeline: one tick without any I/O.
 *
 * From windows, the rows of the state and the compiled policy of a region to
 * the rows of a decide command. Used wherever decisions are made or made again,
 * so that all of them come to the same ones: a decision is a function of
 * (policy, data, row, windows, tick). No clock is read: `time.now_ns()` is the
 * tick's time and randomness is seeded by the tick and the object's key.
 *
 * What a policy may answer for a target (E is the bundle's entry point), the
 * first that is defined:
 *	E.desired_replicas	a number, rounded up: asked for outright
 *	E.proposals		{name: number}: the highest, or with prefer cost
 *				the lowest; while one of them is no number, or
 *				one that is expected is not there, the others
 *				can only add
 *	E.ratio			times what is observed; near 1 it changes nothing
 * and E.reasons, a set of texts. For a circuit:
 *	E.admit			from 0 to 1: so many of the calls pass, and a few
 *				of 0; asked again while it is below 1
 *	E.decision		"allow", or "deny" or "open_circuit" to open
 *	E.open			a boolean
 *	E.allow			false opens, as does undefined with E.deny true;
 *				only where there is no rule E.decision or E.open
 * and E.settings, an object that agents get as it is, asked for with each change
 * and every ten seconds. Undefined, an error, and what is not of these keep what
 * stands, and say so; settings of another version of the policy go with it.
 * input.current_replicas is absent while nobody observes replicas.
 *
 * To open, agents must agree each for itself: the policy is asked again with
 * what one agent saw, where latency percentiles are absent (slow_rate is not).
 *
 * Settings of an object, each layer over the one before:
 *	the defaults (decision/settings/settings.def)
 *	the bundle's data.regent.targets["*"] (or .circuits["*"])
 *	... [NAMESPACE/KIND/NAME], ... [REGION/NAMESPACE/KIND/NAME]
 *	the operator's spec.settings, and spec.window_s, open_ms ... of circuits
 * The operator's spec.min and spec.max hold whatever else is said: `min` and
 * `max` among the settings can only narrow them. A list (metrics, schedule,
 * expects) is replaced as a whole. Settings of a bundle that cannot be read
 * are refused by pipeline_policy_new.
 *
 * An open circuit freezes scale-in at both of its ends: of the target that it
 * protects (its service, or by its name), and of those that depend on it. */
#pragma once

#include "opa/bundle/bundle.h"
#include "decision/decision.h"

enum {
	PIPELINE_LATE_S = 2, /* ticks are evaluated so late */
	PIPELINE_MISSED_S = 30, /* older ones are not made up for */
	PIPELINE_SCALE_S = 10, /* default period of scaling */
	PIPELINE_CIRCUIT_S = 1, /* and of circuits */
	PIPELINE_REASON_MAX = 480, /* bytes of a reason */
	PIPELINE_REASONS_MAX = 16, /* of the policy's reasons that are kept */
	PIPELINE_INPUT_MAX = 8 << 10, /* bytes of an input that is recorded */
	PIPELINE_MEMORY_MAX = 64 << 20, /* bytes of one evaluation */
};
#define PIPELINE_FUEL UINT64_C(20000000) /* steps of one evaluation */

/* -- the policy of a region ----------------------------------------------- */

/* Compiled and prepared; immutable, shared by threads, and needs the bundle no
 * more. */
struct pipeline_policy;

/* ERR_SYNTAX with `errors` (whose arena the caller made) for what does not
 * compile; ERR_INVAL with `diag` for settings that cannot be read. */
MUST_CHECK enum err pipeline_policy_new(const struct bundle *bundle,
    struct pipeline_policy **ret, struct rego_errors *errors,
    struct diag *diag);
void pipeline_policy_free(struct pipeline_policy *policy); /* NULL is fine */
/* Does each of these packages that is there have a rule that decides, and can those
 * have the types that are due? Else all would stay as it is, and nobody know why. */
MUST_CHECK enum err pipeline_check_rules(struct rego_policy *rego,
    const char *scaling, const char *circuit, struct diag *diag);
/* For other questions to it; all stay the policy's. */
struct rego_policy *pipeline_policy_rego(const struct pipeline_policy *policy);
struct value pipeline_policy_data(const struct pipeline_policy *policy);
const struct rego_steady *
pipeline_policy_steady(const struct pipeline_policy *policy);
/* The package that decides targets: "data.scaling"; and circuits: "data.circuit". */
const char *pipeline_policy_scaling(const struct pipeline_policy *policy);
const char *pipeline_policy_circuit(const struct pipeline_policy *policy);

/* Checks `settings` and the numbers of an operator's spec (min, max, window_s
 * ...), before it is committed. ERR_INVAL names the key, and for an unknown one
 * the nearest there is. */
MUST_CHECK enum err pipeline_check_spec(enum row_object kind, struct value spec,
    struct diag *diag);

/* The seed of an object's evaluation at a tick. */
uint64_t pipeline_seed(struct str key, int64_t tick_ns);

/* -- the grid of ticks ---------------------------------------------------- */

/* Ticks are multiples of `period_ns` since 1970. Gives the next one to evaluate
 * after `last_ns` (0 = none was yet: only the newest counts then), which is due
 * PIPELINE_LATE_S after its time; those missed by more than PIPELINE_MISSED_S
 * are passed over. False when none is due at `now_ns`. */
bool pipeline_due(int64_t period_ns, int64_t last_ns, int64_t now_ns,
    int64_t *ret_tick_ns);

/* -- one tick ------------------------------------------------------------- */

/* What decides in a region. */
struct pipeline_active {
	const struct pipeline_policy *policy; /* NULL = there is none */
	uint64_t version, activation; /* of the active row; 0 = none */
	const char *external; /* digest of data.external; NULL, "" = none */
};

/* The metric, and so the query, that says how many call in a second. */
#define PIPELINE_RATE "request_rate"
#define PIPELINE_RATE_BEFORE PIPELINE_RATE " a minute before"

/* What all objects of a region share at one tick: made by pipeline_tick_of, which
 * knows nothing but its arguments. Borrowed. */
struct pipeline_tick {
	int64_t tick_ns; /* nominal, on the grid */
	int64_t period_ns;
	/* Until its windows are whole (signal_whole) nothing is taken away and
	 * no circuit opens. */
	const struct fleet *fleet;
	struct pipeline_active active;
	/* Of pipeline_tick_circuits: an object from key to the circuit's row, and
	 * those that are open, or were up to an hour ago, by what they protect.
	 * Undefined = nothing is known of circuits. */
	struct value circuits, victims;
	/* What monitoring answered, as of the tick, to the queries of targets:
	 * {target's key: {name: number, or null where it has none}}. Undefined
	 * where nothing is asked. Beside PIPELINE_RATE stands what that query
	 * gave a minute before: no query can have such a name. */
	struct value queried;
	const atomic_bool *cancel; /* NULL, or set to stop evaluations */
	/* NULL, or kept from object to object, which spares making one. */
	struct arena *scratch;
	uint64_t *fuel_used; /* NULL, or what evaluations spend is added */
	uint64_t fuel; /* of one evaluation; 0 = PIPELINE_FUEL */
	bool look; /* somebody asks why a circuit is as it is */
	struct pipeline_beside *beside; /* of a target; NULL = nobody is */
	/* What targets had by the hour is kept: all members know of it. */
	bool keeps_usual;
};

/* `active` NULL: nothing decides. */
struct pipeline_tick pipeline_tick_of(const struct fleet *fleet,
    int64_t tick_ns, int64_t period_ns, const struct pipeline_active *active);
/* Tells targets of the circuits around them: an array of rows, which must live as
 * long as the tick. */
void pipeline_tick_circuits(struct pipeline_tick *tick, struct arena *arena,
    struct value rows);

struct pipeline_observed { /* the newest that the actuator reported */
	bool known;
	uint32_t replicas;
	int64_t at_ns; /* by the reporter's clock */
	int64_t since_ns; /* that there are so many; 0 = not known */
	bool ready_known;
	uint32_t ready; /* of these */
	/* 0, or how many there were when the signals were measured: a replay has
	 * `replicas` that never were, and what is inverse to size is as it would be
	 * with them. */
	uint32_t measured;
};

/* Why an evaluation gave nothing to go by; names of a metric's label. */
enum pipeline_failure {
	PIPELINE_GOOD,
	PIPELINE_ASKED_NOTHING, /* a circuit that is not closed, or idle */
	PIPELINE_NO_POLICY,
	PIPELINE_UNDEFINED,
	PIPELINE_ERROR, /* the policy failed */
	PIPELINE_OUT_OF_FUEL, /* fuel, memory or depth */
	PIPELINE_CANCELLED,
	PIPELINE_UNUSABLE, /* text, a negative number, 1e300 ... */
	PIPELINE_BAD_SPEC, /* the operator's settings cannot be read */
	PIPELINE_BAD_MEMORY, /* its format is not known: nothing is decided */
};
const char *pipeline_failure_name(enum pipeline_failure failure);

/* Another version beside the one that decides: it is asked of the same, and nothing
 * comes of it but the mark of a target for which it would have quite another number. */
struct pipeline_said { /* by one of them */
	enum pipeline_failure failure;
	uint32_t wants; /* replicas, within the target's bounds */
	uint32_t desired; /* and after the guards */
};
struct pipeline_beside {
	struct pipeline_active active;
	/* Of its guards, from tick to tick. Starts zeroed: as if it had asked for what
	 * stands. */
	struct scale_memory memory;
	bool asked; /* at this tick: */
	struct pipeline_said acts, aside; /* who decides, and this one */
};

struct pipeline_result {
	/* One row of a decide command (storage/state/row.def), or undefined where
	 * nothing changed at all. A quiet one only moves memory, status
	 * and what is usual. */
	struct value row;
	bool quiet;
	enum pipeline_failure failure;
	const char *text; /* of the failure, else "" */
	/* For metrics. */
	struct decide_evidence evidence;
	uint32_t proposed, desired; /* targets */
	uint32_t before; /* desired, when the tick began */
	bool stuck;
	bool capped; /* one agent said more than all others */
	const char *guard; /* that held the number, or "" */
	bool frozen; /* an open circuit keeps it from scale-in */
	/* What it had at this hour of the last days, and what another version would
	 * have, while what was decided is far from that; else NULL. */
	const char *unusual, *contested;
	bool compared; /* another scaler was watched: */
	double agreement; /* the share of the time in which it agreed */
	struct value input; /* that the policy of a target saw; else undefined */
	const char *const *trace; /* of a target, whether it is told or not */
	size_t n_trace;
	enum row_state state; /* circuits */
	enum breaker_mode mode;
	uint64_t permits, permits_used; /* while it is half open */
	bool opened; /* just now */
	/* Why a circuit that may be open is not: "evidence", "quorum",
	 * "failed", "no_help" or "". */
	const char *kept;
	/* What was found just now of a circuit that denied calls in vain; NULL */
	const char *in_vain;
	/* With `look`, of a circuit: {state: as agents obey it, why: a line for
	 * each of its zones, input: what the policy would see now}; else
	 * undefined. */
	struct value look;
};

/* Decides one target or circuit from its row as the state has it. All of the
 * result lives in `arena`. The row's own `tick` must be before the tick;
 * otherwise the result is empty. */
void pipeline_target(const struct pipeline_tick *tick, struct value row,
    const struct pipeline_observed *observed, struct arena *arena,
    struct pipeline_result *ret);
void pipeline_circuit(const struct pipeline_tick *tick, struct value row,
    struct arena *arena, struct pipeline_result *ret);

/* Moves a result to another arena, so that the first one can be used again. Who does not
 * need the `whole` input keeps the metrics of it. */
void pipeline_keep(struct pipeline_result *result, bool whole,
    struct arena *arena);

/* A circuit's row as people are shown it: `state` is what callers meet (of zones
 * the worst), `machine` what the machine would do, and `share` how many percent
 * of the calls pass, where it is partly open. */
struct value pipeline_circuit_shown(struct arena *arena, struct value row);

/* -- versions on their way (release.c) --------------------------------------- */

enum {
	RELEASE_TICKS_MIN = 3, /* nothing follows from fewer */
	RELEASE_TICKS_MAX = 60, /* from there on older ones count for less */
	RELEASE_EXAMPLES_MAX = 10,
};

/* Adds what was said of a target, by the version that decides and the one on its way. */
void pipeline_compare(struct row_rollout_comparison *sums, const struct pipeline_said *now,
    const struct pipeline_said *then);
/* The same of a circuit that was closed: would it deny calls now, all or some? */
void pipeline_compare_circuit(struct row_rollout_comparison *sums,
    const struct pipeline_result *now, const struct pipeline_result *then);
/* A tick of targets is over, which lasted so long. */
void pipeline_compare_end(struct row_rollout_comparison *sums, int64_t period_ns);
/* One of row_rollout_comparison.examples: what is asked for now, and then. */
struct value pipeline_example(struct arena *arena, struct str key,
    struct value now, struct value then);
struct value pipeline_compared(struct arena *arena,
    const struct row_rollout_comparison *sums);
/* Why the rollout must stop, by its region's rules and those that `policy` (which
 * decides there; or NULL) has in data.regent.release.deny; NULL = it need not. */
const char *pipeline_release_judge(const struct pipeline_policy *policy,
    const struct row_rollout *rollout, int64_t tick_ns, struct arena *arena);

/* -- decisions, made again -------------------------------------------------- */

enum { PIPELINE_TAPE_MAX = 64 << 10 }; /* bytes of a tape */

/* Makes the decision that was just made of the row once more, and writes down what it
 * rests on beside the row, the policy and its documents: a row of the kind `tape`, or
 * undefined where that is too long. `fleet` is the tick's, and nobody else reads it
 * meanwhile. `observed` is of targets. */
struct value pipeline_tape(const struct pipeline_tick *tick,
    struct fleet *fleet, enum row_object kind, struct value row,
    const struct pipeline_observed *observed, struct arena *arena);

struct pipeline_again {
	/* NULL: it came to the same, byte for byte. Else the first step that is another
	 * one, and how, in one line; in the arena. */
	const char *differs;
	struct str program; /* the version of Regent that decided then */
};
/* Makes a decision of history again, from a row of the kind `past`, by the policy that
 * its bundle and documents are (NULL where there was none). Whatever the row says is
 * safe. ERR_NOTFOUND where it was kept without what it was made of, ERR_INVAL. */
MUST_CHECK enum err pipeline_again(const struct pipeline_policy *policy,
    struct value past, struct arena *arena, struct pipeline_again *ret,
    struct diag *diag);

/* -- one agent's own breaker ---------------------------------------------- */

/* What an agent judges a circuit by that it opens for itself alone: the policy
 * is asked what controllers would ask it, of what this agent saw. */
struct pipeline_own {
	struct str key;
	struct value spec;
	struct str zone; /* that is decided; "" = all */
	struct breaker breaker; /* the agent's, which is closed */
	/* Of pipeline_own_read: the window since it closed, and the document.
	 * Where it is too early to judge there are no requests. */
	uint64_t requests, errors;
	struct value input;
	/* Of pipeline_own_ask. */
	enum decide_answer answer;
	bool open; /* with DECIDE_NUMBER */
	double passes; /* the share of the calls that the policy lets pass */
	enum pipeline_failure failure;
	const char *text; /* of the failure, else "" */
};
/* Settings of a circuit: the bundle's (NULL: none) and the operator's spec,
 * where that can be read. */
void pipeline_breaker_settings(const struct pipeline_policy *policy,
    struct str key, struct value spec, struct breaker_settings *ret);
/* The same of a target. */
void pipeline_scale_settings(const struct pipeline_policy *policy,
    struct str key, struct value spec, struct scale_settings *ret);
/* Has the policy any rule for circuits? */
bool pipeline_policy_has_circuits(const struct pipeline_policy *policy);
/* `tick->fleet` has what the agent saw. Everything lives in `arena`, and in what
 * `own` says of the circuit. */
void pipeline_own_read(const struct pipeline_tick *tick,
    struct pipeline_own *own, const struct breaker_settings *settings,
    struct arena *arena);
/* Needs no fleet: another thread may do it. */
void pipeline_own_ask(const struct pipeline_tick *tick,
    struct pipeline_own *own, struct arena *arena);

/* -- in tests ------------------------------------------------------------- */

enum { PIPELINE_SERIES_MAX = 10000 }; /* ticks of one series */

/* What regent.pipeline(target, series) of policy tests does: the guards of a
 * target, tick after tick, on inputs that the test gives. `target` is a spec as
 * an operator puts it, with a "key" (REGION/NAMESPACE/KIND/NAME) if settings
 * depend on it, "desired", what stands before the first tick, and "entry", the
 * package that is asked ("tracking"; else that of the tester). `series` is
 * an array of {"time", "input"}: an RFC 3339 text or nanoseconds, and what the
 * policy sees at that tick. What an input leaves out is as it would be if all
 * went well: current_replicas is what was last desired (null: not observed),
 * window.samples and .coverage are plenty; time, history and the parts of the
 * key are filled in. The answer has {"proposed", "desired", "trace"} for each
 * tick.
 *
 * With "kind": "circuit" among the settings it is a circuit, and the answer of a
 * tick has
 *	proposed	does the policy want it open? null: it was not asked, or
 *			had no answer
 *	state		"closed", "open", "half_open" after the tick
 *	held		why it is not open though it may be: "evidence",
 *			"quorum", "failed", "no_help"; absent otherwise
 *	reason		of a change, or of a failure; absent otherwise
 *	opens		how often it opened
 *	open_until	while it is open
 *	permits		while it is half open: how many calls the fleet may let
 *			through; absent where a share of them passes
 *	share		half open: how many percent of the calls pass; absent for
 *			probes
 *	settings	what the policy tells applications, where it changed
 *	trace
 * An item of its series may say more: "agents", {NAME: {"requests", "errors",
 * "slow", "rejected"}}, is what each agent saw in the window, by which each of
 * them votes, and of which the sums are the metrics and samples that the input
 * leaves out (without it one agent saw it all); "probes", {"ok", "failed"}, is
 * how calls ended since the tick before that a half open circuit let through:
 * without it those of a share are as the metrics say.
 * With `scope: zone` it is the circuit of one zone, that of the input.
 *
 * Data and data.regent are those that the test sees, `with` included; of rules
 * `with` replaces nothing. */
struct pipeline_tester;
/* Keeps the policy. `scaling` and `circuit` are what decides: "data.scaling".
 * Immutable, shared by threads. */
MUST_CHECK enum err pipeline_tester_new(struct rego_policy *policy,
    const char *scaling, const char *circuit, struct pipeline_tester **ret,
    struct rego_errors *errors);
void pipeline_tester_free(struct pipeline_tester *tester); /* NULL is fine */
/* For rego_eval; the policy was compiled with rego_options.host. */
const struct rego_host *
pipeline_tester_host(const struct pipeline_tester *tester);
/* What decides in one call of a test, with the data that it sees. The specs are a
 * target's and a circuit's, or undefined, as regent.pipeline has them: "entry" names
 * another package than the tester's. It lives as long as the call, and is freed
 * before that ends. ERR_INVAL. */
MUST_CHECK enum err pipeline_tester_policy(const struct pipeline_tester *tester,
    const struct rego_host_call *call, struct value target,
    struct value circuit, struct pipeline_policy **ret, struct diag *diag);

/* The key under which a target's traffic is reported: its own, or where its
 * spec says `service`, REGION/NAMESPACE/service/SERVICE. */
struct str pipeline_signal_key(struct arena *arena, struct str key,
    struct str service);

/* Which signals the object of this row will be decided by, and whose. What it
 * points to lives in `arena`, and in the row. False for no object. */
bool pipeline_watch(const struct pipeline_policy *policy, enum row_object kind,
    struct value row, struct arena *arena, struct signal_watch *ret);
