/* Emergency stops (api/row/stop.h). The override commands write them when their key is
 * that of a stop.
 *
 * 1. Starting or ending a stop writes one row, and leaves the objects' overrides alone.
 * 2. Stops are independent of each other. An object is stopped while any covers it.
 * 3. A decision applies only under the stop under which it was computed (decisions.c).
 * 4. A stop is in effect as long as its row exists. The first decide command after its end
 *    time deletes it, so no reader needs a clock. */
#include "api/row/stop.h"
#include "base/fair_share.h"
#include "storage/state/args.h"
#include "storage/state/internal.h"

struct store_key
key_from_stop(struct str key)
{
	return key_from_pair(state_path_scope(key).region, key);
}

enum err
stop_key_check(struct str key, struct diag *diag)
{
	const struct state_key scope = state_path_scope(key);
	struct buf expected = { 0 };
	enum err e = state_name_check(scope.region, "region", true, diag);

	if (e == OK)
		e = state_name_check(scope.space, "namespace", true, diag);
	if (e != OK)
		return e;
	stop_write_key(stop_kind(key), scope.region, scope.space, &expected);
	if (!str_eq(key, buf_str(&expected)))
		e = err_set(diag, ERR_INVAL, "the key of this emergency stop must be %s",
		    buf_cstr(&expected));
	buf_fini(&expected);
	return e;
}

enum err
command_key_check(const struct state_command *c, enum row_object kind, struct diag *diag)
{
	struct args_override_circuit force;
	struct args_override_target pin; /* The other commands share its key and if_revision. */
	struct state_key parts;

	args_override_target_read(c->args, &pin);
	if (!stop_is_key(pin.key) || stop_kind(pin.key) != kind ||
	    (c->kind != STATE_OVERRIDE_TARGET && c->kind != STATE_RELEASE_TARGET &&
		c->kind != STATE_OVERRIDE_CIRCUIT && c->kind != STATE_RELEASE_CIRCUIT))
		return state_object_key(pin.key, kind, &parts, diag);
	args_override_circuit_read(c->args, &force);
	if (pin.replicas != UINT64_MAX || str_eq_c(force.state, "open"))
		return err_set(diag, ERR_INVAL,
		    "an emergency stop can only pause targets or force circuits closed: name one "
		    "object");
	if (pin.if_revision != UINT64_MAX)
		return err_set(diag, ERR_INVAL, "if_revision applies only to one object");
	return stop_key_check(pin.key, diag);
}

/* Reading */

enum err
stop_get(struct store_txn *txn, struct str key, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	const struct store_key stored = key_from_stop(key);

	return row_get(txn, STORE_STOP, &stored, arena, ret, diag);
}

/* Gets the widest stop that covers an object or a stop, or undefined. */
static enum err
find_covering(struct store_txn *txn, struct str key, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct buf candidate = { 0 };
	uint64_t n = 0;
	enum err e = store_count(txn, STORE_STOP, &n, diag);

	*ret = VALUE_UNDEF;
	for (unsigned i = 0; e == OK && n != 0 && i < STOP_SCOPES && !value_defined(*ret); i++) {
		buf_clear(&candidate);
		stop_write_covering_key(key, i, &candidate);
		e = stop_get(txn, buf_str(&candidate), arena, ret, diag);
		e = e == ERR_NOTFOUND ? OK : e;
	}
	buf_fini(&candidate);
	return e;
}

enum err
stop_add_to_object(struct store_txn *txn, struct arena *arena, struct value *row, struct diag *diag)
{
	struct value stop;
	enum err e = find_covering(txn, wire_str_or(*row, "key", STR("")), arena, &stop, diag);

	if (e == OK && value_defined(stop))
		*row = ROW_REWRITE(arena, *row, object_common, .stop = stop);
	return e;
}

enum err
stop_list(struct store_txn *txn, struct str region, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct state_view view = { .txn = txn };

	return state_list(&view, STATE_TABLE_STOP, &(struct state_list_query){ .region = region },
	    arena, ret, diag);
}

/* Commands */

/* Gets a sentence about the stop that covers `key`, or "" if there is none. */
static enum err
describe_covering(struct apply *a, struct str key, const char **ret)
{
	struct row_override stop;
	struct value row;
	enum err e = find_covering(a->txn, key, a->arena, &row, a->diag);

	row_override_read(row, &stop);
	*ret = !stop.known ?
	    "" :
	    arena_printf(a->arena,
		"the emergency stop of %s by " STR_FMT " takes precedence until it ends (`%s`)",
		stop_scope_text(a->arena, stop.key), STR_ARG(stop.user),
		stop_end_command(a->arena, stop.key));
	return e;
}

struct value
result_with_warning(struct apply *a, struct value result, const char *warning)
{
	VEC(struct value) all = { 0 };
	struct row_result old;

	if (warning[0] == '\0')
		return result;
	row_result_read(result, &old);
	for (uint32_t i = 0; old.warnings.tag == VALUE_ARRAY && i < old.warnings.len; i++)
		avec_push(a->arena, &all, old.warnings.items[i]);
	avec_push(a->arena, &all, value_string_c(warning));
	return ROW_REWRITE(a->arena, result, result, .warnings = value_array(all.items, all.n));
}

enum err
override_result(struct apply *a, struct str key, struct value *ret)
{
	const char *covering;
	enum err e = describe_covering(a, key, &covering);

	*ret = result_with_warning(a,
	    ROW_WRITE(a->arena, result, .key = value_string(key),
		.revision = wire_u64(a->arena, a->revision)),
	    covering);
	return e;
}

/* Returns `code`, or ERR_REFUSED if a wider stop covers `key`. */
static enum err
refuse_as(struct apply *a, enum err code, struct str key, const char *reason)
{
	const char *covering;
	enum err e = describe_covering(a, key, &covering);

	return e != OK ? e :
			 err_set(a->diag, covering[0] == '\0' ? code : ERR_REFUSED, "%s%s%s",
			     reason, covering[0] == '\0' ? "" : "; ", covering);
}

enum err
override_refuse(struct apply *a, struct str key, const char *reason)
{
	return refuse_as(a, ERR_REFUSED, key, reason);
}

static void
publish(struct apply *a, struct str key)
{
	feed_record_change(a, state_path_scope(key).region, "stop", key);
}

/* Only the stops of namespaces are limited, so that they cannot prevent a wider one. */
static enum err
check_share(struct apply *a, struct str region)
{
	struct value own;
	uint64_t n = 0;
	enum err e = store_count(a->txn, STORE_STOP, &n, a->diag);

	if (e == OK)
		e = stop_list(a->txn, region, a->arena, &own, a->diag);
	if (e == OK &&
	    own.len >= fair_share(STATE_NAMESPACE_STOPS_MAX, n - own.len, FAIR_ANY_NUMBER))
		return err_set(a->diag, ERR_LIMIT,
		    "region " STR_FMT
		    " has used its share of the %d emergency stops: end one, or stop the whole "
		    "region",
		    STR_ARG(region), STATE_NAMESPACE_STOPS_MAX);
	return e;
}

/* The end of a stop reaches agents only through a stream. If there is no room for one, there
 * is none for the region's objects either. */
static enum err
ensure_stream(struct apply *a, struct str region)
{
	enum err e = stream_ensure(a, region);

	return e == ERR_LIMIT ? OK : e;
}

enum err
stops_ensure_streams(struct apply *a)
{
	struct value rows;
	enum err e = stop_list(a->txn, STR(""), a->arena, &rows, a->diag);

	for (uint32_t i = 0; e == OK && i < rows.len; i++) {
		struct row_override stop;

		row_override_read(rows.items[i], &stop);
		e = ensure_stream(a, state_path_scope(stop.key).region);
	}
	return e;
}

/* Checks that there is room for a new stop, and that it would stop something. Otherwise an
 * operator who has mistyped a name would rely on it. */
static enum err
admit(struct apply *a, struct str key, uint64_t n_objects)
{
	const struct state_key scope = state_path_scope(key);
	bool all_spaces = str_eq_c(scope.space, "*"), all_regions = str_eq_c(scope.region, "*");
	enum err e;

	if (n_objects == 0 && !(all_spaces && all_regions))
		return err_set(a->diag, ERR_NOTFOUND,
		    "cannot stop %s: there are none; see `regent %s list`",
		    stop_scope_text(a->arena, key),
		    row_enum_name(ROW_ENUM_object, (int)stop_kind(key)));
	e = all_spaces ? OK : check_share(a, scope.region);
	/* The stream "*" serves regions that have none yet. */
	return e == OK && all_regions ? ensure_stream(a, scope.region) : e;
}

/* Returns a struct stop_result without warnings. `stop` is undefined if it has ended. */
static struct value
build_result(struct apply *a, struct str key, uint64_t n_objects, struct value stop)
{
	return OBJECT(a->arena, { "key", value_string(key) },
	    { "revision", wire_u64(a->arena, a->revision) },
	    { "objects", wire_u64(a->arena, n_objects) }, { "stop", stop });
}

enum err
stop_put(struct apply *a, struct str key, struct value override, bool may_shorten,
    struct value *ret)
{
	struct value stop = ROW_REWRITE(a->arena, override, override, .key = value_string(key));
	const struct state_key scope = state_path_scope(key);
	const struct store_key stored = key_from_stop(key);
	struct value previous = VALUE_UNDEF;
	struct row_override current, requested;
	const char *warning = "";
	uint64_t n = 0;
	enum err e = scope_count_objects(a, stop_kind(key), &scope, &n);

	if (e == OK)
		e = stop_get(a->txn, key, a->arena, &previous, a->diag);
	if (e == ERR_NOTFOUND)
		e = admit(a, key, n);
	row_override_read(previous, &current);
	row_override_read(stop, &requested);
	if (current.known && current.until > requested.until && !may_shorten) {
		stop = previous; /* It is published again, for the agents to acknowledge. */
		warning = arena_printf(a->arena,
		    "the stop by " STR_FMT " lasts longer, and is kept: add --force to shorten it",
		    STR_ARG(current.user));
	}
	if (e == OK)
		e = row_put(a->txn, STORE_STOP, &stored, stop, a->diag);
	if (e != OK)
		return e;
	publish(a, key);
	/* Results are cached for retries, so they omit the note. */
	*ret = build_result(a, key, n, ROW_REWRITE(a->arena, stop, override, .note = VALUE_NIL));
	*ret = result_with_warning(a, *ret, warning);
	return OK;
}

static enum err
stop_remove(struct apply *a, struct str key)
{
	const struct store_key stored = key_from_stop(key);
	enum err e = store_delete(a->txn, STORE_STOP, &stored, a->diag);

	if (e == OK)
		publish(a, key);
	return e;
}

static bool
parts_overlap(struct str a, struct str b)
{
	return str_eq(a, b) || str_eq_c(a, "*") || str_eq_c(b, "*");
}

/* Gets a sentence about the stops that cover a part of the scope of `key`, or "". */
static enum err
describe_overlapping(struct apply *a, struct str key, const char **ret)
{
	const struct state_key scope = state_path_scope(key);
	struct str first = STR("");
	struct value rows;
	unsigned n = 0;
	enum err e = stop_list(a->txn, STR(""), a->arena, &rows, a->diag);

	for (uint32_t i = 0; e == OK && i < rows.len; i++) {
		struct row_override stop;
		struct state_key other;

		row_override_read(rows.items[i], &stop);
		other = state_path_scope(stop.key);
		if (stop_kind(stop.key) == stop_kind(key) &&
		    parts_overlap(other.region, scope.region) &&
		    parts_overlap(other.space, scope.space) && n++ == 0)
			first = stop.key;
	}
	*ret = n == 0 ? "" :
			arena_printf(a->arena, "the emergency stop of %s remains (`%s`)%s",
			    stop_scope_text(a->arena, first), stop_end_command(a->arena, first),
			    n == 1 ? "" : ", and so do others: see `regent status`");
	return e;
}

enum err
stop_end(struct apply *a, struct str key, struct value *ret)
{
	const struct state_key scope = state_path_scope(key);
	const char *remaining = "";
	uint64_t n = 0;
	enum err e = stop_remove(a, key);

	if (e == ERR_NOTFOUND)
		return refuse_as(a, e, key,
		    arena_printf(a->arena, "there is no emergency stop of %s (see `regent status`)",
			stop_scope_text(a->arena, key)));
	if (e == OK)
		e = describe_covering(a, key, &remaining);
	if (e == OK && remaining[0] == '\0')
		e = describe_overlapping(a, key, &remaining);
	if (e == OK)
		e = scope_count_objects(a, stop_kind(key), &scope, &n);
	if (e == OK)
		*ret = result_with_warning(a, build_result(a, key, n, VALUE_UNDEF), remaining);
	return e;
}

enum err
stops_expire(struct apply *a)
{
	struct value rows;
	enum err e = stop_list(a->txn, STR(""), a->arena, &rows, a->diag);

	for (uint32_t i = 0; e == OK && i < rows.len; i++) {
		struct row_override stop;

		row_override_read(rows.items[i], &stop);
		if (!override_in_effect(&stop, a->time))
			e = stop_remove(a, stop.key);
	}
	return e;
}
