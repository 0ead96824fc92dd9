/* Blocks scale-in around an open circuit.
 *
 * An open circuit hides load, which returns all at once, with retries, when it
 * closes. Neither the protected target nor its callers scale in until some time
 * after the circuit has closed. For a shorter time, the circuit is a
 * callee in trouble (decision/graph), which explains the failed calls of its callers. */
#include <stdlib.h>

#include "decision/limits/limits.h"

/* Returns when the circuit or its last zone closed again, or INT64_MIN if it
 * never opened. */
static int64_t
closed_since(const struct row_circuit *row)
{
	int64_t since = row->opens == 0 ? INT64_MIN : row->since;

	for (uint32_t i = 0; row->zones.tag == VALUE_OBJECT && i < row->zones.len; i++) {
		struct row_breaker_state zone;

		row_breaker_state_read(row->zones.pairs[i].val, &zone);
		if (zone.opens != 0)
			since = MAX(since, zone.since);
	}
	return since;
}

/* Returns the end of the freeze: INT64_MAX while the circuit is not closed, and
 * INT64_MIN if it never opened. */
static int64_t
frozen_until(const struct row_circuit *row, int64_t freeze_ns)
{
	int64_t since;

	if (circuit_effective_state(row) != ROW_CLOSED)
		return INT64_MAX;
	since = closed_since(row);
	return since == INT64_MIN || circuit_mode(row) != BREAKER_AUTO ? INT64_MIN :
									 since + freeze_ns;
}

/* Index by protected service */

enum { FREEZE_MAX_S = 3600 }; /* Maximum of the setting freeze_duration. */

struct index_entry {
	struct str circuit;
	struct value key, row;
	int64_t until;
};

static int
by_until(const void *a, const void *b)
{
	const struct index_entry *x = a, *y = b;

	if (x->until != y->until)
		return x->until < y->until ? -1 : 1;
	return str_cmp(x->circuit, y->circuit);
}

/* Builds REGION/NAMESPACE/SERVICE from the circuit's service, or from its name. */
static bool
service_key(struct arena *arena, const struct row_circuit *row, struct value *ret)
{
	struct str key = row->key, name = key, service = row->spec.service;
	ptrdiff_t slash = str_find(key, STR("/"), 0), last;

	if (slash >= 0)
		slash = str_find(key, STR("/"), (size_t)slash + 1);
	if (slash < 0)
		return false;
	while ((last = str_find(name, STR("/"), 0)) >= 0)
		name = str_from(name.p + last + 1, name.len - (size_t)last - 1);
	*ret = value_string_c(arena_printf(arena, STR_FMT "/" STR_FMT, (int)slash, key.p,
	    STR_ARG(service.len != 0 ? service : name)));
	return true;
}

/* Builds a map from REGION/NAMESPACE/SERVICE to the circuit's row, once per
 * tick for all targets. */
static struct value
index_by_service(struct arena *arena, struct value rows, int64_t tick_ns)
{
	struct index_entry *entries = arena_array(arena, rows.len, sizeof(*entries));
	struct value_pair *pairs;
	uint32_t i, n = 0;

	for (i = 0; i < rows.len; i++) {
		struct index_entry *v = &entries[n];
		struct row_circuit row;

		row_circuit_read(rows.items[i], &row);
		v->circuit = row.key;
		v->row = rows.items[i];
		v->until = frozen_until(&row, FREEZE_MAX_S * NS_PER_S);
		if (v->until > tick_ns && service_key(arena, &row, &v->key))
			n++;
	}
	if (n == 0)
		return VALUE_UNDEF;
	/* If several circuits protect a service, the one whose freeze ends last
	 * wins. */
	qsort(entries, n, sizeof(*entries), by_until);
	pairs = arena_array(arena, n, sizeof(*pairs));
	for (i = 0; i < n; i++)
		pairs[i] = (struct value_pair){ entries[i].key, entries[i].row };
	return value_object_from(pairs, n);
}

void
pipeline_tick_circuits(struct tick *tick, struct arena *arena, struct value rows)
{
	struct value_pair *pairs = arena_array(arena, rows.len, sizeof(*pairs));

	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_object_ref row;

		row_object_ref_read(rows.items[i], &row);
		pairs[i] = (struct value_pair){ value_string(row.key), rows.items[i] };
	}
	tick->circuits = value_object_from(pairs, rows.len);
	tick->by_service = index_by_service(arena, rows, tick->tick_ns);
}

/* Checking one target */

struct freeze {
	const struct object *object;
	int64_t freeze_ns;
	const char *reason;
	struct str dependency;
};

static void
check_circuit(struct freeze *f, const struct value *value, bool is_dependency)
{
	struct arena *arena = f->object->arena;
	struct row_circuit row;
	int64_t until;

	if (value == NULL)
		return;
	row_circuit_read(*value, &row);
	until = frozen_until(&row, f->freeze_ns);
	if (until <= f->object->tick->tick_ns)
		return;
	if (f->reason == NULL)
		f->reason = arena_printf(arena, "circuit " STR_FMT " %s", STR_ARG(row.key),
		    until == INT64_MAX ? "is open" : "has just closed");
	if (is_dependency && f->dependency.len == 0 &&
	    frozen_until(&row, TROUBLE_READINGS_S * NS_PER_S) > f->object->tick->tick_ns)
		f->dependency = row.key;
}

/* Returns the circuit that protects the service `name`, if it can still cause a
 * freeze. */
static const struct value *
find_protecting_circuit(const struct object *object, struct str name)
{
	struct value entries = object->tick->by_service, key;

	if (entries.tag != VALUE_OBJECT || name.len == 0)
		return NULL;
	key = value_string_c(arena_printf(object->arena, STR_FMT "/" STR_FMT "/" STR_FMT,
	    STR_ARG(object->region), STR_ARG(object->namespace), STR_ARG(name)));
	return value_object_get(entries, key);
}

const char *
freeze_find(const struct object *object, const struct scale_settings *settings,
    struct str *ret_dependency)
{
	struct freeze f = { .object = object, .freeze_ns = settings->freeze_s * NS_PER_S };
	struct value keys = object->target->spec.depends_on;
	struct value all = object->tick->circuits;
	uint32_t i;

	for (i = 0; keys.tag == VALUE_ARRAY && all.tag == VALUE_OBJECT && i < keys.len; i++)
		check_circuit(&f, value_object_get(all, keys.items[i]), true);
	check_circuit(&f, find_protecting_circuit(object, object->name), false);
	check_circuit(&f, find_protecting_circuit(object, object->service), false);
	*ret_dependency = f.dependency;
	return f.reason;
}

/* Recording */

/* Returns the fields of a circuit row that targets read. */
static struct value
project_circuit(struct arena *arena, struct value value)
{
	struct row_circuit row;

	row_circuit_read(value, &row);
	return ROW_WRITE(arena, circuit, .key = value_string(row.key),
	    .mode = row_enum_value(ROW_ENUM_mode, (int)row.mode),
	    .state = row_enum_value(ROW_ENUM_state, (int)row.state), .since = value_int(row.since),
	    .opens = value_number_from_u64(arena, row.opens), .zones = row.zones,
	    .spec = ROW_WRITE(arena, circuit_spec,
		.mode = row_enum_value(ROW_ENUM_enforcement, (int)row.spec.mode),
		.service = row_text(row.spec.service)));
}

struct value
related_circuits(const struct object *object)
{
	struct value keys = object->target->spec.depends_on;
	uint32_t n_keys = keys.tag == VALUE_ARRAY ? keys.len : 0, n = 0;
	struct value *rows = arena_array(object->arena, (size_t)n_keys + 2, sizeof(*rows));
	const struct value *found;

	for (uint32_t i = 0; i < n_keys; i++) {
		found = value_object_get(object->tick->circuits, keys.items[i]);
		if (found != NULL)
			rows[n++] = project_circuit(object->arena, *found);
	}
	found = find_protecting_circuit(object, object->name);
	if (found != NULL)
		rows[n++] = project_circuit(object->arena, *found);
	found = find_protecting_circuit(object, object->service);
	if (found != NULL)
		rows[n++] = project_circuit(object->arena, *found);
	return value_array(rows, n);
}
