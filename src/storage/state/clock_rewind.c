/* The rewind command: the clock that decisions came from was ahead of the one
 * that leads now. What was decided then lies in the future: no tick would be
 * newer, no open circuit would be tried, until the clock gets there. So all
 * times behind now are moved back by as much as it was ahead, and the committed
 * time with them, which otherwise only grows. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

/* Times are nanoseconds since 1970; nothing else in a row is a number as large
 * as now. */
static struct value
moved(struct apply *a, const struct args_rewind *r, struct value v)
{
	struct value_pair *pairs;
	struct value *items;
	int64_t at;
	uint32_t i;

	switch (v.tag) {
	case VALUE_OBJECT:
		pairs = arena_array(a->arena, v.len, sizeof(*pairs));
		for (i = 0; i < v.len; i++)
			pairs[i] = (struct value_pair){ v.pairs[i].key,
				moved(a, r, v.pairs[i].val) };
		return value_object_from(pairs, v.len);
	case VALUE_ARRAY:
		items = arena_array(a->arena, v.len, sizeof(*items));
		for (i = 0; i < v.len; i++)
			items[i] = moved(a, r, v.items[i]);
		return value_array(items, v.len);
	default:
		return value_is_number(v) && value_to_int64(v, &at) &&
		    at > r->to ? value_int(at - r->by_ns) : v;
	}
}

/* An operator's hold that was set before keeps its end. */
static struct value
hold_moved(struct apply *a, const struct args_rewind *r,
    const struct row_override *hold)
{
	return hold->time > r->to ? moved(a, r, hold->raw) : VALUE_UNDEF;
}

/* Undefined, which leaves it as it is, for one that is not behind now. */
static struct value
time_moved(const struct args_rewind *r, int64_t at)
{
	return at > r->to ? value_int(at - r->by_ns) : VALUE_UNDEF;
}

static struct value
target_moved(struct apply *a, const struct args_rewind *r, struct value row)
{
	struct row_target target;

	row_target_read(row, &target);
	return ROW_REWRITE(a->arena, row, target,
	    .tick = time_moved(r, target.tick),
	    .memory = moved(a, r, target.memory),
	    .status = moved(a, r, target.status),
	    .hold = hold_moved(a, r, &target.hold));
}

static struct value
circuit_moved(struct apply *a, const struct args_rewind *r, struct value row)
{
	struct row_circuit circuit;

	row_circuit_read(row, &circuit);
	return ROW_REWRITE(a->arena, row, circuit,
	    .tick = time_moved(r, circuit.tick),
	    .memory = moved(a, r, circuit.memory),
	    .status = moved(a, r, circuit.status),
	    .since = time_moved(r, circuit.since),
	    .open_until = time_moved(r, circuit.open_until),
	    .permits = moved(a, r, circuit.permits.raw),
	    .zones = moved(a, r, circuit.zones),
	    .instances = moved(a, r, circuit.instances),
	    .hold = hold_moved(a, r, &circuit.hold));
}

struct kept {
	struct store_key key;
	struct value row;
};

/* Writes the row. Agents act by a circuit's times, and by no target's. */
static enum err
kept_put(struct apply *a, enum store_table table, const struct kept *kept)
{
	struct value row = kept->row;
	struct row_object_ref named;
	struct state_key parts;
	enum err e;

	row_object_ref_read(row, &named);
	e = state_key_parse(named.key, &parts, a->diag);
	if (e != OK)
		return ERR_CORRUPT;
	if (table == STORE_CIRCUIT) {
		row = ROW_REWRITE(a->arena, row, circuit,
		    .revision = wire_u64(a->arena, a->revision));
		apply_change(a, parts.region, "circuit", named.key);
	}
	return row_put(a->txn, table, &kept->key, row, a->diag);
}

static enum err
table_rewind(struct apply *a, enum store_table table, const struct args_rewind *r)
{
	VEC(struct kept) rows = { 0 };
	struct store_cursor *cursor;
	struct str key, bytes;
	enum err e = store_cursor_open(a->txn, table, NULL, NULL, false,
	    &cursor, a->diag);

	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &key, &bytes, a->diag)) == OK) {
		struct kept kept = { .row = VALUE_UNDEF };
		struct value row;

		e = row_decode(a->arena, bytes, &row, a->diag);
		if (e != OK)
			break;
		kept.row = table == STORE_CIRCUIT ? circuit_moved(a, r, row) :
		    target_moved(a, r, row);
		store_key_add_bytes(&kept.key, key.p, key.len);
		if (!value_eq(kept.row, row))
			avec_push(a->arena, &rows, kept);
	}
	store_cursor_close(cursor);
	if (e != ERR_NOTFOUND)
		return e;
	e = OK;
	for (size_t i = 0; e == OK && i < rows.n; i++)
		e = kept_put(a, table, &rows.items[i]);
	return e;
}

enum err
apply_rewind(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_rewind r;
	enum err e;

	UNUSED(ret);
	args_rewind_read(c->args, &r);
	e = table_rewind(a, STORE_TARGET, &r);
	if (e == OK)
		e = table_rewind(a, STORE_CIRCUIT, &r);
	if (e != OK)
		return e;
	a->time = r.to;
	a->changed = true;
	return OK;
}
