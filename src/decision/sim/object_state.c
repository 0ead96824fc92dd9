/* A simulated target or circuit: its driver, its agents and the schedule of its ticks. */
#include "decision/policy/internal.h"
#include "decision/sim/internal.h"

static struct value
object_or_empty(struct value v)
{
	return v.tag == VALUE_OBJECT ? v : value_object_from(NULL, 0);
}

struct value
sim_object_spec(const struct sim_ctx *loop, enum row_object kind)
{
	bool circuit = kind == ROW_CIRCUIT;
	struct value spec = value_merge(loop->arena,
	    object_or_empty(circuit ? loop->options->circuit : loop->options->target),
	    object_or_empty(circuit ? loop->scenario->circuit : loop->scenario->target));

	if (circuit || loop->scenario->server_metrics == 0)
		return spec;
	/* Real reports would show this by naming their replicas, of which a model has thousands. */
	return value_merge(loop->arena,
	    OBJECT(loop->arena, { "dialect", OBJECT(loop->arena, { "proxy", value_bool(false) }) }),
	    spec);
}

struct str
sim_service_key(struct arena *arena, struct str name)
{
	return str_from_c(arena_printf(arena, "eu/loop/deployment/" STR_FMT, STR_ARG(name)));
}

static const char *
build_key(const struct sim_ctx *loop, enum row_object kind)
{
	const char *key = loop->options->key, *at;

	if (key == NULL)
		key = sim_service_key(loop->arena, loop->scenario->name).p;
	if (kind == ROW_TARGET)
		return key;
	at = strchr(strchr(key, '/') + 1, '/'); /* The slash after the namespace. */
	return arena_printf(loop->arena, "%.*s/circuit%s", (int)(at - key), key, strrchr(key, '/'));
}

bool
sim_same_service(const struct sim_ctx *loop)
{
	struct str name = str_from_c(strrchr(build_key(loop, ROW_TARGET), '/') + 1);
	struct row_target_spec target;
	struct row_circuit_spec circuit;

	row_target_spec_read(sim_object_spec(loop, ROW_TARGET), &target);
	row_circuit_spec_read(sim_object_spec(loop, ROW_CIRCUIT), &circuit);
	return str_eq(target.service.len != 0 ? target.service : name,
	    circuit.service.len != 0 ? circuit.service : name);
}

void
sim_object_init(struct sim_object *sim_object, struct sim_ctx *loop, enum row_object kind,
    size_t n_instances)
{
	const struct policy_active active = { .policy = loop->options->policy,
		.version = kind == ROW_TARGET,
		.activation = kind == ROW_TARGET };

	*sim_object = (struct sim_object){
		.sim = loop, .key = build_key(loop, kind), .tick_arena = arena_new()
	};
	driver_init(&sim_object->driver, kind, str_from_c(sim_object->key),
	    sim_object_spec(loop, kind), (uint32_t)loop->scenario->instances);
	sim_object->reporter = reporter_new(loop, kind, sim_object->driver.row, n_instances);
	sim_object->tick = tick_init(reporter_windows(sim_object->reporter), 0,
	    (kind == ROW_CIRCUIT ? TICK_CIRCUIT_S : TICK_SCALE_S) * NS_PER_S, &active);
}

void
sim_object_fini(struct sim_object *sim_object)
{
	reporter_free(sim_object->reporter);
	arena_free(sim_object->tick_arena);
	driver_fini(&sim_object->driver);
}

static bool
has_leader(const struct sim_scenario *s, int64_t at_s)
{
	for (size_t i = 0; i < s->n_events; i++)
		if (s->events[i].leaderless != 0 && (double)at_s >= s->events[i].from_s &&
		    (double)at_s < s->events[i].to_s)
			return false;
	return true;
}

bool
sim_object_begin_tick(struct sim_object *sim_object, int64_t at_s)
{
	arena_reset(sim_object->tick_arena);
	sim_object->tick.tick_ns = (SIM_BEGIN_S + at_s - TICK_LATE_S) * NS_PER_S;
	return has_leader(sim_object->sim->scenario, at_s);
}

bool
sim_object_event(struct sim_object *sim_object, int64_t at_ms,
    const struct pipeline_observed *observed, struct tick_result *ret)
{
	struct tick tick = sim_object->tick;

	if (!reporter_take_event(sim_object->reporter) ||
	    !has_leader(sim_object->sim->scenario, at_ms / 1000))
		return false;
	tick.tick_ns = SIM_BEGIN_S * NS_PER_S + at_ms * NS_PER_MS;
	tick.is_event = true;
	tick.learn = false;
	tick.queried = VALUE_UNDEF;
	if (observed != NULL && value_defined(sim_object->sim->queried))
		tick.queried = OBJECT(sim_object->tick_arena,
		    { sim_object->key, sim_object->sim->queried });
	if (observed != NULL && value_defined(sim_object->sim->circuit))
		pipeline_tick_circuits(&tick, sim_object->tick_arena,
		    value_array(&sim_object->sim->circuit, 1));
	driver_tick(&sim_object->driver, &tick, observed, sim_object->tick_arena, ret);
	return value_defined(ret->row);
}

enum err
sim_check_result(const char *key, const struct tick_result *result, struct diag *diag)
{
	if (result->rules.failures.n != 0) {
		const struct rule_failure *failure = &result->rules.failures.items[0];

		return err_set(diag, ERR_EVAL, "%s: " ORIGIN_FMT ": %s", key,
		    ORIGIN_ARG(failure->origin), failure->text);
	}
	switch (result->failure) {
	case TICK_ERROR:
	case TICK_OUT_OF_FUEL:
	case TICK_UNUSABLE:
	case TICK_BAD_SPEC:
	case TICK_BAD_MEMORY:
		return err_set(diag, ERR_EVAL, "%s: %s", key, result->text);
	case TICK_OK:
	case TICK_NOT_EVALUATED:
	case TICK_NO_POLICY:
	case TICK_UNDEFINED:
	case TICK_CANCELLED:
		break;
	}
	return OK;
}

enum err
sim_object_tick(struct sim_object *sim_object, const struct pipeline_observed *observed,
    struct tick_result *ret, struct diag *diag)
{
	driver_tick(&sim_object->driver, &sim_object->tick, observed, sim_object->tick_arena, ret);
	return sim_check_result(sim_object->key, ret, diag);
}

void
sim_object_notify(const struct sim_object *sim_object, int64_t at_s, const char *object,
    struct value previous, struct value current)
{
	const struct sim_run_options *o = sim_object->sim->options;
	struct row_object_common row;

	if (o->decided == NULL || value_eq(previous, current))
		return;
	row_object_common_read(sim_object->driver.row, &row);
	o->decided(o->ctx, &(struct sim_decision){ at_s, object, previous, current, row.reason });
}
