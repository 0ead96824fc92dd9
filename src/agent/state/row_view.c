/* Applies zones, instances and emergency stops to published rows. */
#include "agent/state/row_view.h"

#include "api/wire/wire.h"
#include "metrics/window/window.h"

/* The highest valid max_concurrency. Without any, Envoy would apply its default of 1,024. */
enum { CONCURRENCY_UNLIMITED = 1000000 };

/* Returns `row` with the breaker state of a zone or instance. An undefined
 * `part` is closed. */
static struct value
with_state(struct value row, struct value part, struct arena *arena)
{
	const struct value none = value_object_from(NULL, 0);
	struct row_breaker_state breaker;

	row_breaker_state_read(part, &breaker);
	return ROW_REWRITE(arena, row, breaker_state,
	    .state = row_enum_value(ROW_ENUM_state, (int)breaker.state),
	    .since = value_int(breaker.since), .opens = wire_u64(arena, breaker.opens),
	    .open_until = value_int(breaker.open_until),
	    .generation = wire_u64(arena, breaker.generation),
	    .permits = breaker.permits.known ? breaker.permits.raw : none,
	    .frozen = value_defined(breaker.frozen) ? breaker.frozen : none);
}

struct value
row_view_zone(struct value row, const char *zone, struct arena *arena)
{
	struct row_breaker_state breaker;
	struct row_circuit circuit;
	struct value state;

	if (zone == NULL)
		return row;
	row_circuit_read(row, &circuit);
	if (circuit.spec.scope != ROW_ZONE)
		return row;
	state = value_get(circuit.zones, value_string_c(zone));
	row_breaker_state_read(state, &breaker);
	/* The controllers know no zone without calls, so a rule can open all zones at once. */
	if (breaker.state == ROW_CLOSED && value_defined(wire_get(circuit.frozen, "all_zones")))
		return row;
	return with_state(row, state, arena);
}

struct value
row_view_stopped(struct value row, enum row_object kind, struct value stop, struct arena *arena)
{
	row = ROW_REWRITE(arena, row, object_common, .stop = stop);
	return kind == ROW_TARGET ? row :
				    ROW_REWRITE(arena, row, circuit, .override = stop,
					.mode = row_enum_value(ROW_ENUM_mode, ROW_FORCED_CLOSED));
}

struct value
row_view_unlimited(struct value settings, struct arena *arena)
{
	const struct value name = value_string_c("max_concurrency");

	return !value_defined(value_get(settings, name)) ?
	    settings :
	    value_object_with(arena, settings, name, value_int(CONCURRENCY_UNLIMITED));
}

struct value
row_view_instance(struct value row, struct str key, struct str name, struct arena *arena)
{
	struct row_circuit parent;
	struct row_breaker_state instance;
	struct value part;

	row_circuit_read(row, &parent);
	part = value_get(parent.instances, value_string(name));
	row_breaker_state_read(part, &instance);
	if (parent.mode != ROW_AUTO || (parent.state != ROW_CLOSED && instance.state == ROW_CLOSED))
		return value_object_with(arena, row, value_string_c("owner"), value_string(key));
	return value_object_with(arena, with_state(row, part, arena), value_string_c("generation"),
	    value_int((int64_t)(METRIC_INSTANCE_GEN_MIN + instance.generation)));
}
