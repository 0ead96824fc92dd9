/* The front door of loop: a service that can be overrun, in a closed loop with
 * what protects and what scales it.
 *
 * Callers on many nodes call a service of several instances. Each call asks a
 * rule first, and is really denied; those that are let through load the service,
 * which answers later, refuses, or does in vain what nobody waits for any more.
 * A scaler sees what was reported and says how many instances there should be;
 * new ones serve after their start-up time. Regent's own part is the real one: a
 * fleet with reports as agents send them, the whole pipeline with real policies,
 * and agents that obey a second later. Beside it stand the rules of others.
 *
 * Nothing is read but the scenario: a seed gives the same calls on every machine,
 * so only + - * / and comparisons of numbers are used on the way. Calls, their
 * luck and the rules' dice are drawn apart: all rules meet the same callers.
 *
 * To try a change of the circuit's machine or policy, from the build folder (all
 * options are in tests/bench/bench_loop.c):
 *
 *	make tests/bench/bench_loop && tests/bench/bench_loop ../../policies \
 *	    ../../tests/bench/scenarios/circuits.yaml --rule regent --seeds 5
 *
 * with --only NAME for one scenario, --rule google for a peer beside it, and
 * --seconds to see each second of the first seed. A scaler's:
 *
 *	tests/bench/bench_loop ../../policies \
 *	    ../../tests/bench/scenarios/scaling.yaml --scaling data.tracking \
 *	    --data ../../tests/bench/loop.json --scaler regent --scaler hpa */
#pragma once

#include "decision/pipeline/pipeline.h"

/* -- scenarios ------------------------------------------------------------ */

enum {
	LOOP_FILE_MAX = 1 << 20, /* bytes of a file of scenarios */
	LOOP_SCENARIOS_MAX = 1000, /* of a file */
	LOOP_EVENTS_MAX = 16, /* of a scenario */
	LOOP_INSTANCES_MAX = 1000,
};

/* From `from_s` to `to_s` something is not as it was. */
struct loop_event {
#define EVENT(name, unit, initial, least, most, help) double name;
#include "decision/sim/scenario.def"
};

struct loop_scenario {
	struct str name, about;
#define SCENARIO(name, unit, initial, least, most, help) double name;
#include "decision/sim/scenario.def"
	/* Specs as an operator puts them, or undefined. */
	struct value circuit, target;
	struct loop_event events[LOOP_EVENTS_MAX];
	size_t n_events;
};

struct loop_scenarios {
	const struct loop_scenario *items; /* by name */
	size_t n;
};

/* Reads {"all": {...}, "scenarios": {NAME: {...}}} from YAML or JSON. What `all`
 * says holds for each scenario that does not say it itself; the keys are those of
 * scenario.def, `about` (a text), `events` (an array), and `circuit` and `target`:
 * what an operator would put. All of it lives in `arena`. ERR_INVAL names the key,
 * and for an unknown one the nearest there is. */
MUST_CHECK enum err loop_scenarios_read(struct arena *arena, struct str text,
    const char *file, struct loop_scenarios *ret, struct diag *diag);
/* One of them, of an object that has those keys; its name is "test". */
MUST_CHECK enum err loop_scenario_read(struct arena *arena, struct value v,
    struct loop_scenario *ret, struct diag *diag);

/* -- rules ---------------------------------------------------------------- */

struct loop_rule; /* that lets calls through, or not */
struct loop_scaler;

/* NULL where there is none of that name. */
const struct loop_rule *loop_rule_find(const char *name);
const struct loop_scaler *loop_scaler_find(const char *name);
/* The `i`-th name; NULL after the last. */
const char *loop_rule_name(size_t i);
const char *loop_scaler_name(size_t i);

/* -- the Kubernetes HPA ---------------------------------------------------- */

/* By its default behaviour, for a rate of calls that each replica should carry
 * (type AverageValue): what Regent's scaling is compared with. */
struct loop_hpa;

enum {
	LOOP_HPA_S = 15, /* from one decision to the next */
	LOOP_HPA_RATE_S = 30, /* of which it sees the mean rate */
};

struct loop_hpa *loop_hpa_new(unsigned replicas, unsigned most,
    int64_t down_window_s);
void loop_hpa_free(struct loop_hpa *hpa); /* NULL is fine */
/* Where there are `replicas`, how many should there be? */
unsigned loop_hpa_decide(struct loop_hpa *hpa, int64_t now_s, unsigned replicas,
    double rate, double target);

/* -- one run -------------------------------------------------------------- */

struct loop_second { /* what happened in it */
	unsigned made, again; /* calls of callers, and tries after the first */
	unsigned denied, sent; /* tries */
	unsigned good; /* of the calls that were made in it, sooner or later */
	unsigned failed; /* tries that ended so in it */
	unsigned ready, replicas, desired; /* instances */
	double load, capacity; /* calls a second; of what is ready */
};

/* A question to a rule that lives in a client, and its answer; or an outcome. */
struct loop_step {
	int64_t at_ms;
	unsigned agent, id; /* of the call, as long as it lasts */
	enum loop_did { LOOP_LET, LOOP_DENIED, LOOP_WELL, LOOP_FAILED } did;
	int64_t lasted_ms;
};

/* That changed the number of a target, or the state of a circuit. */
struct loop_decision {
	int64_t at_s;
	const char *object; /* "target", "circuit", or "circuit of i-2" */
	struct value was, is; /* numbers, or "closed", "open", "half_open" */
	struct str reason;
};

struct loop_options {
	const struct loop_rule *rule;
	const struct loop_scaler *scaler;
	uint64_t seed;
	/* Whose policy the rule and the scaler `regent` ask. The target has this
	 * whole key (NULL = eu/loop/deployment/NAME), and the circuit is its
	 * neighbour of the same name; what is said of them here (objects, or
	 * undefined) comes before the scenario. */
	const struct pipeline_policy *policy;
	const char *key;
	struct value circuit, target;
	/* NULL, or told of each second when all is over, with what the rule had to
	 * say in it, "" = nothing ... */
	void (*second)(void *ctx, int64_t at_s,
	    const struct loop_second *second, const char *says);
	/* ... and of each step, in order. */
	void (*step)(void *ctx, const struct loop_step *step);
	/* ... and, as soon as they are made, of the decisions of the rule and the
	 * scaler `regent`; what it is told of is gone afterwards. */
	void (*decided)(void *ctx, const struct loop_decision *decision);
	/* NULL, or asked after each second; where it fails the run does. */
	enum err (*go_on)(void *ctx, const struct loop_second *second,
	    struct diag *diag);
	void *ctx;
	/* As those of struct pipeline_tick. */
	const atomic_bool *cancel;
	uint64_t *fuel_used;
};

struct loop_result {
	/* Of the calls made from from_s to to_s. */
	double good; /* that went well, of those that were possible */
	double sent; /* tries that reached the service, of those calls */
	double settled; /* the same from settle_s later on */
	/* Seconds from the end of the last trouble until nine of ten calls go
	 * well for three seconds; until the end where they never do. */
	double again_s;
	/* Of the whole run. */
	double short_s; /* in which more was asked for than can be done */
	double made, denied; /* calls, and tries */
	double replica_hours;
	unsigned changes; /* of the number that is wanted */
	unsigned reversals; /* of these: up after down, or down after up */
	unsigned opened; /* how often the circuit opened */
};

/* Plays the scenario. ERR_EVAL where a policy fails. */
MUST_CHECK enum err loop_run(const struct loop_scenario *scenario,
    const struct loop_options *options, struct loop_result *ret,
    struct diag *diag);

/* -- what is told of a run ------------------------------------------------- */

/* X(name, label, decimals, unit, times, value): of the result `r`. People are shown
 * `times` as much. */
#define LOOP_FIGURES(X) \
	X("calls", "calls made", 0, "", 1, r->made) \
	X("good", "went well", 1, " %", 100, r->good) \
	X("denied", "were denied", 1, " %", 100, r->denied / MAX(r->made, 1)) \
	X("opened", "circuits opened", 0, "", 1, r->opened) \
	X("short_minutes", "minutes short of replicas", 1, "", 1, \
	    r->short_s / 60) \
	X("replica_hours", "replica-hours", 2, "", 1, r->replica_hours) \
	X("changes", "changes of the number", 0, "", 1, r->changes) \
	X("reversals", "of these back again", 0, "", 1, r->reversals)

struct loop_told {
	struct arena *arena;
	VEC(struct loop_decision) decisions;
};
/* Keeps a copy. */
void loop_told_add(struct loop_told *told,
    const struct loop_decision *decision);
/* {the figures, "decisions": [{at_s, object, was, is, reason}]}, in the arena. */
struct value loop_told_value(const struct loop_told *told,
    const struct loop_result *result);

/* What regent.simulate(scenario) does in tests of policies: plays the scenario under
 * the policies that are tested, always with the same luck. `target` and `circuit`
 * of the scenario may say "entry", and the first "key", as for regent.pipeline. The
 * answer is that of loop_told_value with "minutes", the same of each, and is within
 * the limits of the test.
 *
 * This is pipeline_tester_host() with that beside it. */
struct rego_host loop_tester_host(const struct pipeline_tester *tester);
