/* The restore command, which atomically replaces the configuration with a
 * backup in one log entry. The backup is uploaded beforehand as
 * STATE_RESTORE_BLOB, and the leader has verified it.
 *
 * 1. Bundles, activations, documents, roles, keys, specs and overrides become
 *    exactly those of the backup.
 * 2. Runtime state of objects that still exist (replica counts, leases, breaker
 *    states) is kept. An old count could remove replicas that serve the current
 *    load. A new cluster has decided without the backup's rules, however, and the
 *    agents may not have applied that. It recreates the targets, which then
 *    continue from their observed size.
 * 3. Agent registrations are merged. History tables are not restored.
 * 4. Revisions, the timeline, permit generations and bundle versions only
 *    increase. The new timeline makes agents fetch a snapshot. Another cluster
 *    skips the revisions that followed the backup, as a recovery does.
 * 5. The deny list is merged. A role that this cluster has
 *    since revoked or lowered stays so, as an exception to rule 1.
 * 6. Emergency stops are merged, because a restore is often part of an incident.
 * 7. The cluster format stays. It is at least that of the backup. */
#include "api/row/stop.h"
#include "storage/state/args.h"
#include "storage/state/data_history.h"
#include "storage/state/internal.h"

enum { ANCESTORS_MAX = 16 /* ancestor cluster ids kept */ };

enum { WARNINGS_MAX = 50 /* listed in the result; the others are counted */ };

struct newest { /* highest bundle version that a scope had */
	struct scope scope;
	uint64_t version;
};

struct restore {
	struct apply *a;
	struct arena *arena; /* lives for the whole restore */
	struct backup backup;
	bool descends; /* the current state descends from the backup's */
	bool recreates_targets;
	uint64_t revision; /* revision of the restored rows */
	uint64_t n_agents;
	VEC(struct newest) newest;
	VEC(struct str) blobs; /* referenced by deleted rows */
	struct map kept_roles; /* by key: the current row, undefined if revoked */
	VEC(struct value) warnings; /* in `results` */
	size_t n_warnings;
	struct arena *results;
	struct str room_region; /* region whose deny list entries are being merged */
	uint64_t room;
};

/* Revoked roles and certificates */

static void
add_warning(struct restore *r, const char *text)
{
	if (r->n_warnings++ < WARNINGS_MAX)
		avec_push(r->results, &r->warnings, value_string_c(arena_strdup(r->results, text)));
}

/* Gets the current row with the key of a backup's row, or undefined. */
static enum err
get_current(struct restore *r, const struct backup_row *row, struct arena *arena, struct value *ret)
{
	struct store_key key = { 0 };
	enum err e;

	*ret = VALUE_UNDEF;
	store_key_add_bytes(&key, row->key.p, row->key.len);
	e = row_get(r->a->txn, row->table, &key, arena, ret, r->a->diag);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Reports a role or signing key of the backup that is no longer in effect. A key is
 * restored anyway, because a region without keys accepts unsigned bundles. */
static enum err
check_revoked_row(struct restore *r, const struct backup_row *row, bool restore_roles)
{
	struct value saved, *current = arena_alloc(r->arena, sizeof(*current));
	struct row_grant grant, current_grant;
	struct row_key key, current_key;
	enum err e = row_decode(r->arena, row->value, &saved, r->a->diag);

	if (e != OK || (e = get_current(r, row, r->arena, current)) != OK)
		return e;
	if (row->table == STORE_KEY) {
		row_key_read(saved, &key);
		row_key_read(*current, &current_key);
		if (!str_eq(key.pem, current_key.pem))
			add_warning(r,
			    arena_printf(r->arena,
				"signing key %s was deleted or replaced after the backup, "
				"and is trusted again",
				scope_row_name(r->arena, SCOPE_OF(key), key.name)));
		else if (!value_eq(key.exempt, current_key.exempt))
			add_warning(r,
			    arena_printf(r->arena,
				"signing key %s exempts other namespaces "
				"than before the restore",
				scope_row_name(r->arena, SCOPE_OF(key), key.name)));
		return OK;
	}
	row_grant_read(saved, &grant);
	row_grant_read(*current, &current_grant);
	if (current_grant.known && current_grant.role >= grant.role)
		return OK;
	add_warning(r,
	    arena_printf(r->arena,
		"role %s of " STR_FMT " in region " STR_FMT "%s" STR_FMT
		" was revoked after the backup, and %s",
		row_enum_name(ROW_ENUM_role, (int)grant.role), STR_ARG(grant.principal),
		STR_ARG(grant.region), grant.namespace.len == 0 ? "" : ", namespace ",
		STR_ARG(grant.namespace),
		restore_roles ? "is granted again" : "stays revoked (see --restore-roles)"));
	if (!restore_roles)
		(void)map_put(&r->kept_roles, row->key, current);
	return OK;
}

/* Reports a deny list entry that is newer than the backup, and deletes nothing. */
static enum err
check_revocation(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	struct restore *r = data;
	struct row_revocation row;
	struct value value;
	enum err e = row_decode(r->arena, bytes, &value, r->a->diag);

	UNUSED(key);
	*ret_delete = false;
	if (e != OK)
		return e;
	row_revocation_read(value, &row);
	if (row.time > r->backup.header.time)
		add_warning(r,
		    arena_printf(r->arena,
			"certificate " STR_FMT " was revoked after the backup, and stays revoked",
			STR_ARG(row.text.len != 0 ? row.text : row.subject)));
	return OK;
}

/* Reports a signing key that is newer than the backup, and deletes nothing. */
static enum err
check_added_key(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	struct restore *r = data;
	struct row_key row;
	struct value value;
	enum err e = row_decode(r->arena, bytes, &value, r->a->diag);

	UNUSED(key);
	*ret_delete = false;
	if (e != OK)
		return e;
	row_key_read(value, &row);
	if (row.time > r->backup.header.time)
		add_warning(r,
		    arena_printf(r->arena,
			"signing key %s was added after the backup, and is lost: "
			"a region without keys accepts unsigned bundles",
			scope_row_name(r->arena, SCOPE_OF(row), row.name)));
	return OK;
}

/* This state descends from the backup's if it has the same timeline, or was restored
 * from the same cluster before. */
static enum err
find_descent(struct restore *r)
{
	struct state_view view = { .txn = r->a->txn };
	struct value ancestors;
	enum err e = state_ancestor_clusters(&view, r->arena, &ancestors, r->a->diag);

	r->descends = r->a->counters.n[COUNTER_TIMELINE] == r->backup.header.timeline;
	for (uint32_t i = 0; e == OK && i < ancestors.len; i++)
		r->descends |= value_eq(ancestors.items[i], value_string(r->backup.header.cluster));
	return e;
}

/* Compares the backup with the current state. A missing role counts as revoked only
 * if this state descends from the backup's. */
static enum err
check_revoked(struct restore *r, bool restore_roles)
{
	struct str rest = r->backup.rows;
	struct backup_row row;
	size_t n;
	enum err e = OK;

	if (!r->descends)
		add_warning(r,
		    "this cluster did not write the backup, and cannot know which roles and "
		    "certificates were revoked after it: review regent auth role list and regent "
		    "auth revocation list");
	while (e == OK && r->descends && backup_next(&rest, &row))
		if (row.table == STORE_GRANT || row.table == STORE_KEY)
			e = check_revoked_row(r, &row, restore_roles);
	if (e == OK)
		e = rows_delete(r->a, STORE_KEY, NULL, check_added_key, r, &n);
	return e != OK ? e : rows_delete(r->a, STORE_REVOCATION, NULL, check_revocation, r, &n);
}

static struct value
warnings_value(struct restore *r)
{
	if (r->n_warnings > WARNINGS_MAX)
		avec_push(r->results, &r->warnings,
		    value_string_c(arena_printf(r->results,
			"%zu more roles, keys or certificates are affected",
			r->n_warnings - WARNINGS_MAX)));
	return r->n_warnings == 0 ? VALUE_UNDEF : value_array(r->warnings.items, r->warnings.n);
}

/* Deleting old rows */

static void
track_newest(struct restore *r, struct scope scope, uint64_t version)
{
	struct newest newest = { .version = version };

	for (size_t i = r->newest.n; i-- > 0;) { /* Rows arrive in the order of their scopes. */
		struct newest *old = &r->newest.items[i];

		if (!scope_eq(old->scope, scope))
			continue;
		old->version = MAX(old->version, version);
		return;
	}
	newest.scope = scope_copy(r->arena, scope);
	avec_push(r->arena, &r->newest, newest);
}

static void
track_blob(struct restore *r, struct str sha256)
{
	if (sha256.len != 0)
		avec_push(r->arena, &r->blobs,
		    str_from(arena_strndup(r->arena, sha256.p, sha256.len), sha256.len));
}

static enum err
old_region(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	struct restore *r = data;
	struct str region = STR("");

	*ret_delete = store_key_read_str(&key, &region);
	track_newest(r, REGION_SCOPE(region), stream_deleted_version(bytes));
	return OK;
}

/* A row of the registry of namespaces has a version number. A region's setting has none. */
static enum err
old_setting(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	struct restore *r = data;
	struct value value = VALUE_UNDEF;
	enum err e = row_decode(r->arena, bytes, &value, r->a->diag);

	*ret_delete = true;
	track_newest(r, key_scope(key), wire_u64_or(value, "version", 0));
	return e;
}

static enum err
old_version(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	struct restore *r = data;
	struct row_version row;
	struct value value;
	enum err e = row_decode(r->arena, bytes, &value, r->a->diag);

	UNUSED(key);
	if (e != OK)
		return e;
	*ret_delete = true;
	row_version_read(value, &row);
	track_newest(r, SCOPE_OF(row), row.version);
	track_blob(r, row.sha256);
	return OK;
}

static enum err
old_document(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	struct restore *r = data;
	struct row_document row;
	struct value value;
	enum err e = row_decode(r->arena, bytes, &value, r->a->diag);

	UNUSED(key);
	if (e != OK)
		return e;
	*ret_delete = true;
	row_document_read(value, &row);
	track_blob(r, row.sha256);
	return OK;
}

static enum err
old_history(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	struct restore *r = data;
	struct data_version versions[DATA_VERSIONS_MAX];
	struct value value = VALUE_UNDEF;
	enum err e = row_decode(r->arena, bytes, &value, r->a->diag);

	UNUSED(key);
	*ret_delete = true;
	for (size_t i = data_versions_read(value, versions); i-- > 0;)
		track_blob(r, versions[i].sha256);
	return e;
}

/* Selects the objects that are not in the backup, which were not rewritten at
 * the restore's revision. */
static enum err
old_object(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	struct restore *r = data;
	struct arena *arena = arena_new();
	struct row_target row; /* also reads a circuit's revision */
	struct value value;
	enum err e = row_decode(arena, bytes, &value, r->a->diag);

	UNUSED(key);
	if (e == OK) {
		row_target_read(value, &row);
		*ret_delete = row.revision != r->revision;
	}
	arena_free(arena);
	return e;
}

/* Inserting the backup's rows */

static enum err
copy_row(struct restore *r, const struct backup_row *row)
{
	struct store_key key = { 0 };

	store_key_add_bytes(&key, row->key.p, row->key.len);
	return store_put(r->a->txn, row->table, &key, row->value, r->a->diag);
}

static enum err
put_region(struct restore *r, const struct backup_row *row)
{
	struct str key = row->key, region = STR("");
	uint64_t removed = stream_deleted_version(row->value);

	(void)store_key_read_str(&key, &region);
	for (size_t i = 0; i < r->newest.n; i++)
		if (scope_eq(r->newest.items[i].scope, REGION_SCOPE(region)))
			removed = MAX(removed, r->newest.items[i].version);
	return stream_restore(r->a, region, removed);
}

static enum err
put_active(struct restore *r, const struct backup_row *row, struct value value)
{
	struct value revision = wire_u64(r->a->arena, r->revision);
	struct store_key key = { 0 };

	store_key_add_bytes(&key, row->key.p, row->key.len);
	value = ROW_REWRITE(r->a->arena, value, active, .activation = revision,
	    .revision = revision);
	return row_put(r->a->txn, row->table, &key, value, r->a->diag);
}

static enum err
put_agent(struct restore *r, const struct backup_row *row)
{
	struct store_key key = { 0 };
	struct str known;
	enum err e;

	store_key_add_bytes(&key, row->key.p, row->key.len);
	e = store_get(r->a->txn, STORE_AGENT, &key, &known, r->a->diag);
	if (e != ERR_NOTFOUND || r->n_agents >= STATE_AGENTS_MAX)
		return e == ERR_NOTFOUND ? OK : e;
	r->n_agents++;
	return copy_row(r, row);
}

static enum err
put_grant(struct restore *r, const struct backup_row *row)
{
	const struct value *kept = map_get(&r->kept_roles, row->key);
	struct store_key key = { 0 };

	if (kept == NULL)
		return copy_row(r, row);
	store_key_add_bytes(&key, row->key.p, row->key.len);
	return !value_defined(*kept) ? OK :
				       row_put(r->a->txn, STORE_GRANT, &key, *kept, r->a->diag);
}

static enum err
put_revocation(struct restore *r, const struct backup_row *row, struct value value)
{
	struct row_revocation saved, current;
	enum err e;

	row_revocation_read(value, &saved);
	e = get_current(r, row, r->a->arena, &value);
	row_revocation_read(value, &current);
	if (e == OK && !str_eq(saved.region, r->room_region)) {
		r->room_region = value_str(value_copy(r->arena, value_string(saved.region)));
		e = revocation_room(r->a, saved.region, &r->room);
	}
	if (e != OK || (current.known && current.before >= saved.before))
		return e;
	if (!current.known && r->room == 0) {
		add_warning(r,
		    arena_printf(r->a->arena,
			"the revocation of " STR_FMT
			" is not restored, because the deny list is full",
			STR_ARG(saved.subject)));
		return OK;
	}
	r->room -= !current.known;
	r->a->deny_list_changed = true;
	return copy_row(r, row);
}

static enum err
put_stop(struct restore *r, const struct backup_row *row, struct value value)
{
	struct row_override saved;
	uint64_t n = 0;
	enum err e;

	row_override_read(value, &saved);
	e = get_current(r, row, r->a->arena, &value);
	if (e == OK)
		e = store_count(r->a->txn, STORE_STOP, &n, r->a->diag);
	if (e != OK || value_defined(value) || !override_in_effect(&saved, r->a->time))
		return e;
	add_warning(r,
	    arena_printf(r->a->arena, "the backup's emergency stop of %s %s",
		stop_scope_text(r->a->arena, saved.key),
		n < STATE_NAMESPACE_STOPS_MAX ? "is in effect again" :
						"is not restored, because there are too many"));
	return n < STATE_NAMESPACE_STOPS_MAX ? copy_row(r, row) : OK;
}

/* Restores one row, whose decoded form is `value`. */
static enum err
put_row(struct restore *r, const struct backup_row *row, struct value value)
{
	struct row_version version;
	struct row_document document;
	enum err e;

	switch (row->table) {
	case STORE_VERSION:
		row_version_read(value, &version);
		e = copy_row(r, row);
		return e == OK ? blob_ref(r->a, version.sha256, version.size) : e;
	case STORE_DATA:
		row_document_read(value, &document);
		e = copy_row(r, row);
		return e != OK || document.sha256.len == 0 ?
		    e :
		    blob_ref(r->a, document.sha256, document.size);
	case STORE_DATA_HISTORY:
		e = copy_row(r, row);
		return e == OK ? data_history_ref(r->a, value, true) : e;
	case STORE_GRANT:
		return put_grant(r, row);
	case STORE_REVOCATION:
		return put_revocation(r, row, value);
	case STORE_STOP:
		return put_stop(r, row, value);
	case STORE_ACTIVE:
		return put_active(r, row, value);
	case STORE_TARGET:
		return object_restore(r->a, ROW_TARGET, value, r->recreates_targets);
	case STORE_CIRCUIT:
		return object_restore(r->a, ROW_CIRCUIT, value, false);
	case STORE_AGENT:
		return put_agent(r, row);
	default:
		return copy_row(r, row);
	}
}

/* Records that `n_left` bytes of the backup's rows remain to be restored. */
static void
report_progress(const struct restore *r, size_t n_left)
{
	store_set_progress(r->a->txn,
	    (struct store_progress){ .job = STORE_JOB_BACKUP,
		.done_bytes = r->backup.rows.len - n_left,
		.total_bytes = r->backup.rows.len });
}

/* Restores all rows, resetting the arena after each because there may be tens
 * of thousands. */
static enum err
put_rows(struct restore *r)
{
	struct arena *arena = arena_new(), *results = r->a->arena;
	struct str rest = r->backup.rows;
	struct backup_row row;
	struct value value;
	enum err e = OK;

	r->a->arena = arena;
	while (e == OK && backup_next(&rest, &row)) {
		if (row.table == STORE_STREAM) {
			e = put_region(r, &row);
		} else if (row.table == STORE_BLOB) {
			e = blob_restore(r->a, row.key, row.value);
		} else {
			e = row_decode(arena, row.value, &value, r->a->diag);
			if (e == OK)
				e = put_row(r, &row, value);
		}
		memset(&r->a->changes, 0, sizeof(r->a->changes));
		arena_reset(arena);
		report_progress(r, rest.len);
	}
	r->a->arena = results;
	arena_free(arena);
	return e;
}

/* Ancestor clusters */

enum err
state_ancestor_clusters(struct state_view *view, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	struct store_key key = key_from_text(STR("ancestors"));
	enum err e = row_get(view->txn, STORE_COUNTER, &key, arena, ret, diag);

	if (e == ERR_NOTFOUND)
		*ret = value_array(NULL, 0);
	return e == ERR_NOTFOUND ? OK : e;
}

static void
ancestor_add(struct value ids[ANCESTORS_MAX], size_t *n, struct value id)
{
	for (size_t i = 0; i < *n; i++)
		if (value_eq(ids[i], id))
			return;
	if (id.tag != VALUE_STRING || id.len > STATE_NAME_MAX)
		return;
	if (*n == ANCESTORS_MAX)
		memmove(ids, ids + 1, --*n * sizeof(*ids));
	ids[(*n)++] = id;
}

/* Records the backup's cluster id, by which its agents recognize this cluster
 * as the successor. */
static enum err
put_ancestors(struct restore *r)
{
	struct store_key key = key_from_text(STR("ancestors"));
	struct state_view view = { .txn = r->a->txn };
	struct value before, ids[ANCESTORS_MAX], inherited = r->backup.header.ancestors;
	size_t n = 0;
	enum err e = state_ancestor_clusters(&view, r->arena, &before, r->a->diag);

	if (e != OK)
		return e;
	for (uint32_t i = 0; i < before.len; i++)
		ancestor_add(ids, &n, before.items[i]);
	for (uint32_t i = 0; value_defined(inherited) && i < inherited.len; i++)
		ancestor_add(ids, &n, inherited.items[i]);
	ancestor_add(ids, &n, value_string(r->backup.header.cluster));
	return row_put(r->a->txn, STORE_COUNTER, &key, value_array(ids, n), r->a->diag);
}

/* Command handler */

/* A receiver that is missing from the current state has lost its incidents. */
static enum err
end_lost_incidents(struct restore *r)
{
	struct str rest = r->backup.rows, current;
	struct backup_row row;
	enum err e = OK;

	while (e == OK && backup_next(&rest, &row)) {
		struct store_key key = { 0 };

		if (row.table != STORE_RECEIVER)
			continue;
		store_key_add_bytes(&key, row.key.p, row.key.len);
		e = store_get(r->a->txn, STORE_RECEIVER, &key, &current, r->a->diag);
		if (e == ERR_NOTFOUND)
			e = incidents_end_lost(r->a, &key);
	}
	return e;
}

static enum err
restore_namespace_versions(struct restore *r)
{
	enum err e = OK;

	for (size_t i = 0; e == OK && i < r->newest.n; i++) {
		const struct newest *newest = &r->newest.items[i];

		if (scope_level(newest->scope) == LEVEL_NAMESPACE)
			e = namespace_restore_version(r->a, newest->scope, newest->version);
	}
	return e;
}

static enum err
replace(struct restore *r)
{
	static const struct {
		enum store_table table;
		row_filter_fn *filter;
	} old[] = {
		{ STORE_STREAM, old_region },
		{ STORE_VERSION, old_version },
		{ STORE_DATA_HISTORY, old_history },
		{ STORE_DATA, old_document },
		{ STORE_ACTIVE, NULL },
		{ STORE_GRANT, NULL },
		{ STORE_KEY, NULL },
		{ STORE_REGION, old_setting },
		{ STORE_OVERRIDE, NULL },
		{ STORE_SOURCE, NULL },
		{ STORE_FORECAST, NULL },
		{ STORE_RECEIVER, NULL },
	};
	struct apply *a = r->a;
	size_t n;
	enum err e = store_count(a->txn, STORE_AGENT, &r->n_agents, a->diag);

	if (e == OK) /* The backup is in memory, and other uploads would take its space. */
		e = uploads_gc(a, INT64_MAX);
	if (e == OK)
		e = end_lost_incidents(r);
	for (size_t i = 0; e == OK && i < ARRAY_LEN(old); i++)
		e = rows_delete(a, old[i].table, NULL, old[i].filter, r, &n);
	if (e == OK)
		e = put_rows(r);
	if (e == OK)
		e = stops_ensure_streams(a);
	if (e == OK)
		e = restore_namespace_versions(r);
	if (e == OK)
		e = incidents_delete_orphans(a);
	if (e == OK)
		e = rows_delete(a, STORE_TARGET, NULL, old_object, r, &n);
	if (e == OK)
		e = rows_delete(a, STORE_CIRCUIT, NULL, old_object, r, &n);
	for (size_t i = 0; e == OK && i < r->blobs.n; i++)
		e = blob_unref(a, r->blobs.items[i]);
	return e == OK ? put_ancestors(r) : e;
}

/* Returns true if a restore keeps the table's current rows. */
static bool
is_kept(enum store_table table)
{
	if (table == STORE_AGENT || table == STORE_REVOCATION)
		return true;
	for (size_t i = 0; i < BACKUP_TABLES; i++)
		if (backup_tables[i] == table)
			return false;
	return table != STORE_META && table != STORE_UPLOAD && table != STORE_OVERRIDE &&
	    table != STORE_FORECAST;
}

/* Adds a row's size to the sum at `data`, and deletes nothing. */
static enum err
count_row(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	*(uint64_t *)data += store_row_size(key.len, bytes.len);
	*ret_delete = false;
	return OK;
}

/* Checks that the backup fits the quota, and that decisions can be committed afterward. */
static enum err
check_restore_space(struct restore *r)
{
	struct apply *a = r->a;
	uint64_t kept = 0, needed = r->backup.map_bytes;
	enum err e = OK;
	size_t n;

	for (enum store_table table = 0; e == OK && (int)table < STORE__COUNT; table++)
		if (is_kept(table))
			e = rows_delete(a, table, NULL, count_row, &kept, &n);
	if (e != OK || (needed <= a->quota && kept + needed < quota_hard_limit(a)))
		return e;
	return err_set(a->diag, ERR_LIMIT,
	    "not enough space to restore: the backup needs %llu KiB, and the audit log and other "
	    "history %llu KiB, with a quota of %llu KiB; raise --db-max-size on all controllers, "
	    "or restore into a new cluster",
	    (unsigned long long)needed >> 10, (unsigned long long)kept >> 10,
	    (unsigned long long)a->quota >> 10);
}

/* Reads the uploaded backup. Its digest shows that it is the one that the command means. */
static enum err
read_upload(struct store_txn *txn, const struct args_restore_backup *args, struct buf *file,
    struct diag *diag)
{
	char found[SHA256_HEX_SIZE];
	enum err e = OK;

	for (uint32_t i = 0; e == OK && file->len < args->size; i++) {
		struct store_key key = key_from_chunk(STR(STATE_RESTORE_BLOB), i);
		struct str chunk_data;

		e = store_get(txn, STORE_BLOB, &key, &chunk_data, diag);
		if (e == OK)
			buf_add_str(file, chunk_data);
	}
	if (e == OK)
		sha256_hex(file->data, file->len, found);
	if (e == ERR_NOTFOUND || (e == OK && !str_eq_c(args->sha256, found)))
		return err_set(diag, e == OK ? ERR_CONFLICT : e,
		    "the upload of the backup is incomplete, or another restore has replaced it: "
		    "try again");
	return e;
}

enum err
state_verify_restore(struct state_view *view, struct value args, struct format_addition *need,
    struct diag *diag)
{
	struct args_restore_backup decoded;
	struct buf file = { 0 };
	enum err e;

	args_restore_backup_read(args, &decoded);
	e = read_upload(view->txn, &decoded, &file, diag);
	if (e == OK)
		e = state_verify_backup(buf_str(&file), need, diag);
	buf_fini(&file);
	return e;
}

static void
advance_counters(struct restore *r)
{
	const struct wire_backup *header = &r->backup.header;
	struct apply *a = r->a;
	uint64_t *n = a->counters.n;

	a->revision = MAX(a->revision,
			  header->revision + (r->descends ? 0 : STATE_RECOVERY_REVISIONS)) +
	    1;
	r->revision = a->revision;
	a->time = MAX(a->time, header->time + 1);
	n[COUNTER_TIMELINE] = MAX(n[COUNTER_TIMELINE], header->timeline) + 1;
	/* Earlier changes of this entry are superseded. */
	memset(&a->changes, 0, sizeof(a->changes));
}

enum err
apply_restore_backup(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct restore r = { .a = a, .arena = arena_new(), .results = a->arena };
	struct args_restore_backup args;
	struct buf file = { 0 };
	enum err e;

	args_restore_backup_read(c->args, &args);
	e = read_upload(a->txn, &args, &file, a->diag);
	if (e == OK)
		e = backup_parse(r.arena, buf_str(&file), &r.backup, a->diag);
	if (e == OK)
		e = check_restore_space(&r);
	if (e == OK)
		e = find_descent(&r);
	if (e == OK)
		e = check_revoked(&r, args.restore_roles);
	if (e != OK)
		goto out;
	r.recreates_targets = args.recreate && !r.descends;
	report_progress(&r, r.backup.rows.len);
	advance_counters(&r);
	e = replace(&r);
	if (e != OK) { /* a partial restore cannot be undone */
		e = a->diag->code = err_is_fatal(e) ? e : ERR_CORRUPT;
		goto out;
	}
	*ret = ROW_WRITE(a->arena, result, .revision = wire_u64(a->arena, r.backup.header.revision),
	    .time = value_int(r.backup.header.time), .warnings = warnings_value(&r),
	    .rows = wire_u64(a->arena, r.backup.n_rows),
	    .timeline = wire_u64(a->arena, a->counters.n[COUNTER_TIMELINE]));
	/* Later commands in this entry get a newer revision than the restored rows. */
	a->revision++;
	a->changed = true;
out:
	buf_fini(&file);
	map_fini(&r.kept_roles);
	arena_free(r.arena);
	return e;
}
