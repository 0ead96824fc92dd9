/* Recovery from clock skew: the rewind command. If a previous leader's clock
 * ran ahead, stored times lie in the future, so no tick is accepted and no open
 * circuit is probed until the clock catches up. This command shifts all future
 * times back by the skew, including the commit time, which is otherwise
 * monotonic. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

/* Shifts every future time in `v`. Times are Unix nanoseconds, and no other
 * number in a row is that large. */
static struct value
shift_times(struct apply *a, const struct args_rewind_clock *r, struct value v)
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
				shift_times(a, r, v.pairs[i].val) };
		return value_object_from(pairs, v.len);
	case VALUE_ARRAY:
		items = arena_array(a->arena, v.len, sizeof(*items));
		for (i = 0; i < v.len; i++)
			items[i] = shift_times(a, r, v.items[i]);
		return value_array(items, v.len);
	default:
		return value_is_number(v) && value_to_int64(v, &at) && at > r->to ?
		    value_int(at - r->by_ns) :
		    v;
	}
}

/* Shifts an override only if it was set while the clock was ahead. */
static struct value
shift_override(struct apply *a, const struct args_rewind_clock *r,
    const struct row_override *override)
{
	return override->time > r->to ? shift_times(a, r, override->raw) : VALUE_UNDEF;
}

/* Returns the shifted time, or undefined (no change) if it is not in the future. */
static struct value
shift_time(const struct args_rewind_clock *r, int64_t at)
{
	return at > r->to ? value_int(at - r->by_ns) : VALUE_UNDEF;
}

static struct value
shift_target(struct apply *a, const struct args_rewind_clock *r, struct value row)
{
	struct row_target target;

	row_target_read(row, &target);
	return ROW_REWRITE(a->arena, row, target, .tick = shift_time(r, target.tick),
	    .memory = shift_times(a, r, target.memory), .status = shift_times(a, r, target.status),
	    .override = shift_override(a, r, &target.override));
}

static struct value
shift_circuit(struct apply *a, const struct args_rewind_clock *r, struct value row)
{
	struct row_circuit circuit;

	row_circuit_read(row, &circuit);
	return ROW_REWRITE(a->arena, row, circuit, .tick = shift_time(r, circuit.tick),
	    .memory = shift_times(a, r, circuit.memory),
	    .status = shift_times(a, r, circuit.status), .since = shift_time(r, circuit.since),
	    .open_until = shift_time(r, circuit.open_until),
	    .permits = shift_times(a, r, circuit.permits.raw),
	    .zones = shift_times(a, r, circuit.zones),
	    .instances = shift_times(a, r, circuit.instances),
	    .override = shift_override(a, r, &circuit.override));
}

struct row_update {
	struct store_key key;
	struct value row;
};

/* Writes a shifted row. Only circuits are published, because agents use no
 * times of targets. */
static enum err
update_put(struct apply *a, enum store_table table, const struct row_update *update)
{
	struct value row = update->row;
	struct row_object_ref ref;
	struct state_key parts;
	enum err e;

	row_object_ref_read(row, &ref);
	e = state_key_parse(ref.key, &parts, a->diag);
	if (e != OK)
		return ERR_CORRUPT;
	if (table == STORE_CIRCUIT) {
		row = ROW_REWRITE(a->arena, row, circuit,
		    .revision = wire_u64(a->arena, a->revision));
		feed_record_change(a, parts.region, "circuit", ref.key);
	}
	return row_put(a->txn, table, &update->key, row, a->diag);
}

static enum err
table_rewind(struct apply *a, enum store_table table, const struct args_rewind_clock *r)
{
	VEC(struct row_update) rows = { 0 };
	struct store_cursor *cursor;
	struct str key, bytes;
	enum err e = store_cursor_open(a->txn, table, NULL, NULL, false, &cursor, a->diag);

	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &key, &bytes, a->diag)) == OK) {
		struct row_update update = { .row = VALUE_UNDEF };
		struct value row;

		e = row_decode(a->arena, bytes, &row, a->diag);
		if (e != OK)
			break;
		update.row = table == STORE_CIRCUIT ? shift_circuit(a, r, row) :
						      shift_target(a, r, row);
		store_key_add_bytes(&update.key, key.p, key.len);
		if (!value_eq(update.row, row))
			avec_push(a->arena, &rows, update);
	}
	store_cursor_close(cursor);
	if (e != ERR_NOTFOUND)
		return e;
	e = OK;
	for (size_t i = 0; e == OK && i < rows.n; i++)
		e = update_put(a, table, &rows.items[i]);
	return e;
}

static enum err
stops_rewind(struct apply *a, const struct args_rewind_clock *r)
{
	struct value rows, result;
	enum err e = stop_list(a->txn, STR(""), a->arena, &rows, a->diag);

	for (uint32_t i = 0; e == OK && i < rows.len; i++) {
		struct row_override stop;

		row_override_read(rows.items[i], &stop);
		if (stop.time > r->to)
			e = stop_put(a, stop.key, shift_times(a, r, stop.raw), true, &result);
	}
	return e;
}

enum err
apply_rewind_clock(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_rewind_clock r;
	enum err e;

	UNUSED(ret);
	args_rewind_clock_read(c->args, &r);
	e = table_rewind(a, STORE_TARGET, &r);
	if (e == OK)
		e = table_rewind(a, STORE_CIRCUIT, &r);
	if (e == OK)
		e = stops_rewind(a, &r);
	if (e != OK)
		return e;
	a->time = r.to;
	a->changed = true;
	return OK;
}
