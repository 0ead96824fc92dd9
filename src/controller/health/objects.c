/* Health checks of targets and circuits, from the facts of their latest tick. */
#include "controller/health/internal.h"

struct subject {
	struct health_scan *scan;
	struct arena *arena;
	const struct status_object *object;
	const struct tick_facts *facts;
	const struct status_step *step; /* the latest */
	const char *name; /* the last part of the key */
};

static void
add(const struct subject *s, struct problem problem)
{
	problem.key = str_from_c(s->object->key);
	if (problem.command == NULL)
		problem.command = arena_printf(s->arena, "regent explain %s %s",
		    row_enum_name(ROW_ENUM_object, (int)s->object->kind), s->object->key);
	problem_add(s->scan, &problem);
}

/* Targets */

#define ACTUATION(FIELD) \
	FIELD(agent, STR, OPTIONAL, "agent that ran the scale command") \
	FIELD(result, STR, OPTIONAL, "ok, exit, killed, timeout or failed") \
	FIELD(reason, STR, OPTIONAL, "name of the workload's problem") \
	FIELD(message, STR, OPTIONAL, "its cause") \
	FIELD(status, U64, OPTIONAL, "exit status")
WIRE_STRUCT(actuation, ACTUATION)

static const char *
actuation_text(const struct subject *s)
{
	struct actuation hook;

	actuation_read(actuation_status_get(s->scan->sources->registry, s->arena,
	    str_from_c(s->object->key)), &hook);
	if (hook.reason.len != 0)
		return arena_printf(s->arena, STR_FMT ": " STR_FMT, STR_ARG(hook.reason),
		    STR_ARG(hook.message));
	if (hook.result.len == 0)
		return "No agent has reported scaling it recently.";
	if (str_eq_c(hook.result, "ok"))
		return "The scale command succeeded, but the replicas are not coming up.";
	if (str_eq_c(hook.result, "exit"))
		return arena_printf(s->arena, STR_FMT ": the scale command fails with exit "
		    "status %llu.", STR_ARG(hook.agent), (unsigned long long)hook.status);
	return arena_printf(s->arena, STR_FMT ": the scale command fails (" STR_FMT ").",
	    STR_ARG(hook.agent), STR_ARG(hook.result));
}

static void
check_actuation(const struct subject *s)
{
	if (s->facts->stuck)
		add(s, (struct problem){ .type = PROBLEM_TARGET_STUCK,
		    .summary = s->step->observed == UINT32_MAX ?
			arena_printf(s->arena, "%s should have %u replicas", s->name,
			    s->step->desired) :
			arena_printf(s->arena, "%s has %u of %u replicas", s->name,
			    s->step->observed, s->step->desired),
		    .cause = actuation_text(s),
		    .remedy = "Check the actuator, and the platform's capacity and quotas." });
	else if (actuation_status_has_problem(s->scan->sources->registry,
	    str_from_c(s->object->key)))
		add(s, (struct problem){ .type = PROBLEM_WORKLOAD_PROBLEM,
		    .summary = arena_printf(s->arena, "The workload %s has a problem", s->name),
		    .cause = actuation_text(s),
		    .remedy = "Fix the workload on its platform." });
}

static void
check_input(const struct subject *s)
{
	char *const *texts = s->facts->texts;
	bool missing = s->facts->warm && texts[FACT_MISSING_METRICS] != NULL;

	if (missing || texts[FACT_LOW_COVERAGE] != NULL)
		add(s, (struct problem){ .type = PROBLEM_METRICS_LOST,
		    .summary = arena_printf(s->arena, missing ? "Metrics of %s are missing or "
			"stale" : "Too few metrics for %s to scale in", s->name),
		    .cause = missing ? arena_printf(s->arena, "Scale-in is blocked: %s.",
			texts[FACT_MISSING_METRICS]) : texts[FACT_LOW_COVERAGE],
		    .remedy = "Check the metric source and its agent." });
	if (texts[FACT_POLICY_ERROR] != NULL &&
	    !(missing && s->facts->failure == PIPELINE_UNDEFINED))
		add(s, (struct problem){ .type = PROBLEM_POLICY_FAILING,
		    .summary = arena_printf(s->arena, "The policy has no result for %s", s->name),
		    .cause = texts[FACT_POLICY_ERROR],
		    .remedy = "Correct the policy, or return to the last bundle with regent "
			"bundle rollback." });
}

static void
check_size(const struct subject *s)
{
	char *const *texts = s->facts->texts;

	if (texts[FACT_NO_HELP] != NULL)
		add(s, (struct problem){ .type = PROBLEM_SCALE_OUT_INEFFECTIVE,
		    .summary = arena_printf(s->arena, "Scaling out does not help %s", s->name),
		    .cause = arena_printf(s->arena, "Stopped at %u replicas: %s.",
			s->step->desired, texts[FACT_NO_HELP]),
		    .remedy = "Check its dependencies and its last release." });
	if (s->facts->budget_unmet)
		add(s, (struct problem){ .type = PROBLEM_SLO_BUDGET_UNMET,
		    .summary = arena_printf(s->arena, "%s cannot meet its SLO budget", s->name),
		    .cause = "More headroom does not help.",
		    .remedy = "Raise max, fix the cause of the latency, or relax the SLO." });
	if (texts[FACT_ANOMALY] != NULL)
		add(s, (struct problem){ .type = PROBLEM_TARGET_ANOMALY,
		    .summary = arena_printf(s->arena, "%s has an unusual desired count of %u "
			"replicas", s->name, s->step->desired),
		    .cause = arena_printf(s->arena, "The baseline is %s.", texts[FACT_ANOMALY]),
		    .remedy = "Check whether its load, its metrics or the policy changed." });
}

/* Circuits */

static void
add_open_circuit(const struct subject *s)
{
	struct value row = VALUE_UNDEF;
	struct row_circuit circuit;
	struct row_status status;

	IGNORE_RESULT(state_get(s->scan->view, STATE_TABLE_CIRCUIT, str_from_c(s->object->key),
	    s->arena, &row, NULL));
	row_circuit_read(row, &circuit);
	row_status_read(circuit.status, &status);
	/* The start and the summary stay the same across probes and leaders. */
	add(s, (struct problem){ .type = PROBLEM_CIRCUIT_OPEN,
	    .since_s = status.incident.known && status.incident.end == 0 ?
		status.incident.start / NS_PER_S : 0,
	    .summary = arena_printf(s->arena, "Calls to %s are %s in " STR_FMT, s->name,
		s->step->state == ROW_OPEN || status.probing ? "blocked" : "partly blocked",
		STR_ARG(s->object->group->region)),
	    .cause = circuit.reason.len == 0 ? "The policy opened the circuit." :
		arena_strndup(s->arena, circuit.reason.p, circuit.reason.len),
	    .remedy = "Fix the service. The circuit closes when its probes succeed." });
}

static void
check_circuit(const struct subject *s)
{
	if (s->facts->rejects_calls)
		add_open_circuit(s);
	if (s->facts->texts[FACT_SETTINGS_ERROR] != NULL)
		add(s, (struct problem){ .type = PROBLEM_INVALID_CALL_SETTINGS,
		    .summary = arena_printf(s->arena, "The call settings of %s are invalid",
			s->name),
		    .cause = arena_printf(s->arena, "The last valid ones apply. %s",
			s->facts->texts[FACT_SETTINGS_ERROR]),
		    .remedy = "Correct the policy's rule `settings`, or the data that it reads." });
}

/* Overrides come from the state, so that they appear before the next tick. */
static void
add_override(struct health_scan *scan, struct value row)
{
	struct arena *arena = scan->arena;
	struct row_circuit circuit;
	struct row_target target;
	const struct row_override *override;
	const char *key, *name;
	bool forced;

	row_circuit_read(row, &circuit);
	row_target_read(row, &target);
	key = arena_strndup(arena, target.key.p, target.key.len);
	name = strrchr(key, '/') + 1;
	forced = circuit.mode != ROW_AUTO;
	override = forced ? &circuit.override : &target.override;
	problem_add(scan, &(struct problem){ .type = PROBLEM_OVERRIDE, .key = target.key,
	    .since_s = override->time / NS_PER_S,
	    .until_s = override->until == INT64_MAX ? 0 : override->until / NS_PER_S,
	    .summary = forced ? arena_printf(arena, "%s is forced %s", name,
		    circuit.mode == ROW_FORCED_OPEN ? "open" : "closed") :
		arena_printf(arena, "%s is %s %llu", name,
		    override->kind == ROW_OVERRIDE_PAUSE ? "paused at" : "set to",
		    (unsigned long long)target.desired),
	    .cause = arena_printf(arena, "By " STR_FMT "%s" STR_FMT, STR_ARG(override->user),
		override->note.len == 0 ? "" : ": ", STR_ARG(override->note)),
	    .remedy = "End the override when it is no longer needed.",
	    .command = arena_printf(arena, "regent %s %s",
		forced ? "circuit release" : "target resume", key) });
}

void
health_check_objects(struct health_scan *scan)
{
	const struct status_object *object;

	for (size_t i = 0; (object = status_cache_next(scan->sources->status_cache, &i)) != NULL;) {
		const struct subject s = { scan, scan->arena, object, &object->facts,
			&vec_last(&object->steps), strrchr(object->key, '/') + 1 };

		scan->n_objects++;
		if (object->kind == ROW_CIRCUIT) {
			check_circuit(&s);
		} else {
			check_actuation(&s);
			check_input(&s);
			check_size(&s);
		}
	}
	health_check_table(scan, STATE_TABLE_OVERRIDE, add_override);
}
