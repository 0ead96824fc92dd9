/* Commands for notification receivers and their incidents. No result or audit record
 * contains a webhook URL, and the change feed does not cover these tables. */
#include "storage/state/notify/receivers.h"

#include "storage/state/args.h"
#include "storage/state/internal.h"

/* Incidents are stored even in a full database, which is itself an incident. In
 * return, they take at most this fraction of the quota. */
enum { INCIDENT_QUOTA_DIVISOR = 8 };

static enum err
receiver_get(struct apply *a, struct str region, struct str name, struct value *ret)
{
	const struct store_key key = key_from_pair(region, name);
	enum err e = row_get(a->txn, STORE_RECEIVER, &key, a->arena, ret, a->diag);

	return e != ERR_NOTFOUND ?
	    e :
	    err_set(a->diag, e,
		"there is no receiver " STR_FMT " in region " STR_FMT ": see `regent notify list`",
		STR_ARG(name), STR_ARG(region));
}

static struct value
receiver_result(struct apply *a, struct value row)
{
	static const char *const names[] = { "region", "name", "format", "on", "revision" };

	return wire_select_fields(a->arena, row, names, ARRAY_LEN(names));
}

/* A replaced receiver keeps its incidents, so that rotating a URL repeats no message. */
enum err
apply_add_receiver(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct value row = VALUE_UNDEF;
	struct args_add_receiver args;
	struct receiver_row old;
	struct store_key key;
	enum err e;

	args_add_receiver_read(c->args, &args);
	key = key_from_pair(args.region, args.name);
	e = receiver_get(a, args.region, args.name, &row);
	if (e == ERR_NOTFOUND)
		e = quota_check_insert(a, STORE_RECEIVER, RECEIVERS_MAX, "receivers");
	if (e != OK)
		return e;
	receiver_row_read(row, &old);
	row = value_merge(a->arena, c->args,
	    OBJECT(a->arena,
		{ "created", wire_u64(a->arena, old.created != 0 ? old.created : a->revision) },
		{ "revision", wire_u64(a->arena, a->revision) },
		{ "user", value_string(a->principal) }, { "time", value_int(a->time) }));
	e = row_put(a->txn, STORE_RECEIVER, &key, row, a->diag);
	a->changed = e == OK;
	*ret = receiver_result(a, row);
	return e;
}

enum err
apply_delete_receiver(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_delete_receiver args;
	struct store_key key;
	struct value row;
	size_t n;
	enum err e;

	args_delete_receiver_read(c->args, &args);
	key = key_from_pair(args.region, args.name);
	e = receiver_get(a, args.region, args.name, &row);
	if (e != OK)
		return e;
	a->changed = true;
	*ret = receiver_result(a, row);
	e = store_delete(a->txn, STORE_RECEIVER, &key, a->diag);
	return e == OK ? rows_delete(a, STORE_INCIDENT, &key, NULL, NULL, &n) : e;
}

/* Replaces or deletes an incident below `key`. Returns ERR_LIMIT if it does not fit. */
static enum err
incident_write(struct apply *a, struct store_key key, struct value row)
{
	struct incident_row incident;
	struct buf bytes = { 0 };
	uint64_t n = 0;
	enum err e;

	incident_row_read(row, &incident);
	store_key_add_u64(&key, incident.number);
	e = store_delete(a->txn, STORE_INCIDENT, &key, a->diag);
	if (e == ERR_NOTFOUND)
		e = store_count(a->txn, STORE_INCIDENT, &n, a->diag);
	if (e != OK || !value_defined(incident.problem))
		return e;
	row_encode(row, &bytes);
	if (bytes.len > INCIDENT_BYTES_MAX ||
	    n >= a->quota / INCIDENT_QUOTA_DIVISOR / INCIDENT_BYTES_MAX)
		e = ERR_LIMIT;
	else
		e = store_put(a->txn, STORE_INCIDENT, &key, buf_str(&bytes), a->diag);
	buf_fini(&bytes);
	return e;
}

/* The result is the number of incidents that did not fit. */
enum err
apply_record_delivery(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_record_delivery args;
	struct receiver_row receiver;
	struct store_key key;
	struct value row;
	int64_t n_skipped = 0;
	enum err e;

	args_record_delivery_read(c->args, &args);
	key = key_from_pair(args.region, args.name);
	e = receiver_get(a, args.region, args.name, &row);
	if (e != OK)
		return e;
	receiver_row_read(row, &receiver);
	if (receiver.created != args.created)
		return err_set(a->diag, ERR_CONFLICT, "the receiver was deleted and added again");
	e = row_put(a->txn, STORE_RECEIVER, &key,
	    value_object_with(a->arena, row, value_string_c("delivery"), args.delivery), a->diag);
	for (uint32_t i = 0; e == OK && i < args.incidents.len; i++) {
		e = incident_write(a, key, args.incidents.items[i]);
		if (e == ERR_LIMIT) {
			n_skipped++;
			e = OK;
		}
	}
	*ret = value_int(n_skipped);
	return e;
}

static enum err
select_orphan(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	struct store_key receiver = { 0 };
	struct apply *a = data;
	enum err e;

	store_key_add_bytes(&receiver, key.p, key.len - sizeof(uint64_t));
	e = store_get(a->txn, STORE_RECEIVER, &receiver, &bytes, a->diag);
	*ret_delete = e == ERR_NOTFOUND;
	return *ret_delete ? OK : e;
}

enum err
incidents_delete_orphans(struct apply *a)
{
	size_t n;

	return rows_delete(a, STORE_INCIDENT, NULL, select_orphan, a, &n);
}

/* The incident has already ended, so only its end is delivered. No other has the number 0. */
enum err
incidents_end_lost(struct apply *a, const struct store_key *receiver)
{
	struct value problem = OBJECT(a->arena, { "id", value_string_c(INCIDENTS_LOST_TYPE) },
	    { "type", value_string_c(INCIDENTS_LOST_TYPE) }, { "severity", value_string_c("info") },
	    { "summary",
		value_string_c(
		    "The cluster was restored or recovered. Earlier incidents that regent status "
		    "does not list are over") },
	    { "command", value_string_c("regent status") });
	enum err e = incident_write(a, *receiver,
	    OBJECT(a->arena, { "number", value_int(0) }, { "problem", problem },
		{ "started", value_int(a->time) }, { "ended", value_int(a->time) },
		{ "announced", value_bool(true) }));

	return e == ERR_LIMIT ? OK : e;
}

enum err
receiver_check(struct value row, struct diag *diag)
{
	struct receiver_row receiver;
	enum err e;

	receiver_row_read(row, &receiver);
	if (receiver.webhook.len > STATE_URL_MAX)
		return err_set(diag, ERR_LIMIT, "webhook: at most %d bytes are allowed",
		    STATE_URL_MAX);
	e = state_name_check(receiver.name, "receiver name", false, diag);
	return e == OK ? state_name_check(receiver.region, "region", true, diag) : e;
}

enum err
state_incidents(struct state_view *view, const struct receiver_row *receiver, struct arena *arena,
    struct value *ret, struct diag *diag)
{
	const struct store_key prefix = key_from_pair(receiver->region, receiver->name);
	struct store_cursor *cursor = NULL;
	VEC(struct value) rows = { 0 };
	struct str key, bytes;
	struct value row;
	enum err e = store_cursor_open(view->txn, STORE_INCIDENT, &prefix, NULL, false, &cursor,
	    diag);

	while (e == OK && (e = store_cursor_next(cursor, &key, &bytes, diag)) == OK &&
	    (e = row_decode(arena, bytes, &row, diag)) == OK)
		avec_push(arena, &rows, row);
	store_cursor_close(cursor);
	if (e != ERR_NOTFOUND)
		return e;
	*ret = value_array(rows.items, rows.n);
	return OK;
}
