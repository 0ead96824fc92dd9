/* Storage quotas of regions, and of the namespaces within a region's quota. Usage is
 * counted by a scan, which runs only when the cluster is full enough for a quota to apply. */
#include "storage/state/region_quota.h"

#include <stdio.h>

#include "base/fair_share.h"
#include "base/region_key.h"
#include "storage/state/args.h"
#include "storage/state/data_history.h"
#include "storage/state/internal.h"
#include "storage/state/notify/receivers.h"

enum {
	CHUNK_S = 10, /* longest time for one chunk of a running upload */
	NAMESPACE_CHUNK_S = 2, /* Namespaces share few slots, so theirs are taken back sooner. */
};

static const struct resource {
	enum state_command_kind kind; /* the command that adds a row */
	enum state_table table;
	enum store_table store;
	bool by_region; /* keys start with the region */
	uint64_t max;
	const char *label;
} resources[] = {
/* clang-format off */
#define RESOURCE(kind, table, by_region, max, label) \
	{ STATE_##kind, STATE_TABLE_##table, STORE_##table, by_region, max, label }
	/* clang-format on */
	RESOURCE(PUT_TARGET, TARGET, true, STATE_TARGETS_MAX, "targets"),
	RESOURCE(PUT_CIRCUIT, CIRCUIT, true, STATE_CIRCUITS_MAX, "circuits"),
	RESOURCE(PUT_DATA, DATA, true, STATE_DATA_DOCS_MAX, "documents"),
	RESOURCE(SET_DATA_SOURCE, DATA, true, STATE_DATA_DOCS_MAX, "documents"),
	RESOURCE(ROLLBACK_DATA, DATA, true, STATE_DATA_DOCS_MAX, "documents"),
	RESOURCE(ADD_SIGNING_KEY, KEY, true, STATE_KEYS_MAX, "signing keys"),
	RESOURCE(ADD_RECEIVER, RECEIVER, true, RECEIVERS_MAX, "receivers"),
	RESOURCE(REGISTER_AGENT, AGENT, false, STATE_AGENTS_MAX, "agents"),
	RESOURCE(CREATE_JOIN_TOKEN, TOKEN, false, STATE_TOKENS_MAX, "join tokens"),
	RESOURCE(GRANT_ROLE, GRANT, false, STATE_GRANTS_MAX, "role bindings"),
#undef RESOURCE
};

struct check {
	struct region_quota *quota;
	struct state_view *view;
	struct str region;
	uint64_t capacity; /* bytes */
	struct arena *arena;
	struct diag *diag;
	struct str space; /* the namespace whose share applies too, or empty */
	struct map *row_counts; /* region -> uint64_t, for a table that is not by region */
	bool is_upload;
};

struct usage {
	uint64_t rows, bytes; /* of the region */
	uint64_t expired; /* join tokens of any region, which are evicted on demand */
};

/* The tables whose rows count toward the bytes of a region or a namespace. */
static const enum store_table byte_tables[] = { STORE_TARGET, STORE_CIRCUIT, STORE_VERSION,
	STORE_DATA, STORE_DATA_HISTORY, STORE_KEY };

static struct scope
checked_scope(const struct check *c)
{
	return (struct scope){ c->region, c->space };
}

/* Returns true if the table's rows belong to scopes. */
static bool
is_by_scope(enum store_table table)
{
	return table == STORE_VERSION || table == STORE_DATA || table == STORE_DATA_HISTORY ||
	    table == STORE_KEY;
}

/* Counts the rows that the regions share. Those of a namespace's scope have their own limits. */
static enum err
count_shared_rows(struct state_view *view, enum store_table table, uint64_t *ret, struct diag *diag)
{
	return is_by_scope(table) ? scope_count_rows(view->txn, table, GLOBAL_SCOPE, ret, diag) :
				    store_count(view->txn, table, ret, diag);
}

/* Returns the size of a history's blobs, except the one that the document's row counts. */
static uint64_t
old_versions_size(struct value row, struct map *blobs)
{
	struct data_version versions[DATA_VERSIONS_MAX];
	struct data_history history;
	uint64_t bytes = 0;

	data_history_read(row, &history);
	for (size_t i = data_versions_read(row, versions); i-- > 0;)
		if (versions[i].version != history.version && versions[i].sha256.len != 0 &&
		    map_put(blobs, versions[i].sha256, blobs) == NULL)
			bytes += versions[i].size;
	return bytes;
}

/* Adds the region's rows in a table, and the blobs that they refer to, to `usage`. Unless
 * `space` is empty, only the rows of that namespace count. The documents and keys of namespaces
 * add to a region's bytes, but not to its rows. */
static enum err
add_usage(const struct check *c, enum store_table table, bool by_region, struct str space,
    struct usage *usage)
{
	bool has_blobs = table == STORE_DATA || table == STORE_VERSION ||
	    table == STORE_DATA_HISTORY;
	struct scope_cursor cursor;
	struct map blobs = { 0 };
	struct str key, bytes;
	enum err e = OK;

	scope_cursor_init(&cursor, c->view->txn, table,
	    by_region ? (struct scope){ c->region, space } : GLOBAL_SCOPE, SCAN_INNER);
	if (by_region && !is_by_scope(table) &&
	    space.len != 0) /* The namespace is the second part. */
		cursor.prefixes[0] = key_from_pair(c->region, space);
	while (e == OK && (e = scope_cursor_next(&cursor, &key, &bytes, c->diag)) == OK) {
		struct value value = VALUE_UNDEF;
		struct row_document row = { .size = 0 }; /* Other rows use the same names. */
		struct row_token token = { .until = INT64_MAX };
		struct row_grant grant = { .namespace = space };

		if (has_blobs || !by_region) {
			e = row_decode(c->arena, bytes, &value, c->diag);
			row_document_read(value, &row);
		}
		if (table == STORE_TOKEN)
			row_token_read(value, &token);
		if (table == STORE_GRANT && space.len != 0)
			row_grant_read(value, &grant);
		if (token.known && token.until <= clock_wall_ns()) {
			usage->expired++;
		} else if (c->row_counts != NULL && map_has(c->row_counts, row.region)) {
			++*(uint64_t *)map_get(c->row_counts, row.region);
		} else if (by_region ||
		    (str_eq(row.region, c->region) && str_eq(grant.namespace, space))) {
			usage->rows += !is_by_scope(table) || key_scope(key).namespace.len == 0;
			usage->bytes += store_row_size(key.len, bytes.len);
		}
		if (row.size != 0 && map_put(&blobs, row.sha256, usage) == NULL)
			usage->bytes += row.size;
		if (table == STORE_DATA_HISTORY)
			usage->bytes += old_versions_size(value, &blobs);
	}
	scope_cursor_close(&cursor);
	map_fini(&blobs);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Counts the regions, including the checked one, which may not exist yet. */
static uint64_t
count_regions(const struct check *c)
{
	struct value regions = value_array(NULL, 0);
	uint64_t n = 1;

	(void)state_regions(c->view, c->arena, &regions, NULL);
	for (uint32_t i = 0; i < regions.len; i++)
		n += !str_eq(value_str(regions.items[i]), c->region);
	return n;
}

/* Returns false if no share can be exceeded while all regions together hold `total`. */
static bool
is_contended(const struct check *c, uint64_t total, uint64_t capacity)
{
	uint64_t share = capacity * LIMIT_REGION_SHARE / 100;

	if (c->space.len != 0)
		return total > share * LIMIT_REGION_SHARE / 100;
	return total > share && count_regions(c) > 1;
}

/* Returns the quota of a namespace that holds `own` of its region's `used`. Part of the
 * region's quota stays free even for namespaces that do not exist yet. */
static uint64_t
namespace_share(uint64_t region_share, uint64_t used, uint64_t own)
{
	return fair_share(region_share, used - MIN(used, own), FAIR_ANY_NUMBER);
}

static void
note_full_namespace(const struct check *c)
{
	(void)snprintf(c->quota->out_of_space, sizeof(c->quota->out_of_space), STR_FMT "/" STR_FMT,
	    STR_ARG(c->region), STR_ARG(c->space));
}

/* Sums the reservations within a scope. Only the rows of `resource` count, which may be NULL. */
static struct usage
sum_reservations(const struct check *c, struct scope scope, const struct resource *resource)
{
	const struct quota_reservation *r;
	struct usage usage = { 0 };

	LIST_FOREACH (r, &c->quota->reservations, link) {
		if (!scope_contains(scope,
			(struct scope){ str_from_c(r->region), str_from_c(r->space) }))
			continue;
		usage.bytes += r->bytes;
		if (resource != NULL && r->table == resource->table)
			usage.rows += r->rows;
	}
	return usage;
}

static enum err
check_new_row(const struct check *c, const struct resource *resource)
{
	struct usage usage, own;
	uint64_t total = 0, share;
	enum err e = count_shared_rows(c->view, resource->store, &total, c->diag);

	total += sum_reservations(c, GLOBAL_SCOPE, resource).rows;
	if (e != OK || !is_contended(c, total + 1, resource->max))
		return e;
	usage = sum_reservations(c, REGION_SCOPE(c->region), resource);
	own = sum_reservations(c, checked_scope(c), resource);
	if (resource->by_region && count_regions(c) == 1)
		usage.rows = total;
	else
		e = add_usage(c, resource->store, resource->by_region, STR(""), &usage);
	share = fair_share(resource->max, total - usage.expired - usage.rows, count_regions(c));
	if (e == OK && usage.rows >= share)
		return err_set(c->diag, ERR_LIMIT,
		    "region " STR_FMT " has reached its quota of %llu %s: delete unused ones",
		    STR_ARG(c->region), (unsigned long long)share, resource->label);
	if (e != OK || c->space.len == 0)
		return e;
	e = add_usage(c, resource->store, resource->by_region, c->space, &own);
	share = namespace_share(share, usage.rows, own.rows);
	if (e != OK || own.rows < MAX(share, (uint64_t)1))
		return e;
	note_full_namespace(c);
	return err_set(c->diag, ERR_LIMIT,
	    "namespace " STR_FMT " has reached its quota of %llu %s: delete unused ones",
	    STR_ARG(c->space), (unsigned long long)share, resource->label);
}

/* Returns true if the first chunk of an upload may not have been applied yet. */
static bool
is_starting(const struct region_quota *quota, const struct pending_upload *upload)
{
	const struct quota_reservation *r;

	if (upload->space[0] == '\0')
		return upload->started_ns >= clock_mono_ns() - CHUNK_S * NS_PER_S;
	/* A namespace that deletes its blobs at once must not fill the list with them. */
	LIST_FOREACH (r, &quota->reservations, link)
		if (r->table == STATE_TABLE_VERSION && strcmp(r->region, upload->region) == 0 &&
		    strcmp(r->space, upload->space) == 0)
			return upload->started_ns != INT64_MIN;
	return false;
}

/* Drops the uploads that are complete or gone, and returns the bytes of the region's other ones. */
static uint64_t
prune_uploads(const struct check *c)
{
	struct region_quota *quota = c->quota;
	uint64_t bytes = 0;
	size_t n = 0;

	for (size_t i = 0; i < quota->n_uploads; i++) {
		struct pending_upload upload = quota->uploads[i];
		const struct store_key key = key_from_text(str_from_c(upload.sha256));
		struct value row = VALUE_UNDEF;
		int64_t chunk_s = upload.space[0] == '\0' ? CHUNK_S : NAMESPACE_CHUNK_S;
		struct row_blob blob;

		(void)row_get(c->view->txn, STORE_UPLOAD, &key, c->arena, &row, NULL);
		row_blob_read(row, &blob);
		if (!blob.known ?
			!is_starting(quota, &upload) :
			(blob.refs != 0 || blob.time < clock_wall_ns() - STATE_UPLOAD_S * NS_PER_S))
			continue;
		if (blob.known) /* From now on, a missing blob was deleted. */
			upload.started_ns = INT64_MIN;
		upload.idle = blob.known && blob.time < clock_wall_ns() - chunk_s * NS_PER_S;
		quota->uploads[n++] = upload;
		if (str_eq_c(c->region, upload.region))
			bytes += upload.size;
	}
	quota->n_uploads = n;
	return bytes;
}

/* Checks the namespace's part of a `region_share` of which `used` bytes are taken. */
static enum err
check_namespace_bytes(const struct check *c, uint64_t added, uint64_t region_share, uint64_t used)
{
	struct usage own = sum_reservations(c, checked_scope(c), NULL);
	uint64_t share;
	enum err e = OK;

	for (size_t i = 0; e == OK && i < ARRAY_LEN(byte_tables); i++)
		e = add_usage(c, byte_tables[i], true, c->space, &own);
	/* However many namespaces upload, they leave room for the region's own bundles. */
	if (c->is_upload)
		region_share = region_share * LIMIT_REGION_SHARE / 100;
	share = namespace_share(region_share, used, own.bytes);
	if (e != OK || own.bytes + added <= share)
		return e;
	note_full_namespace(c);
	return err_set(c->diag, ERR_LIMIT,
	    "namespace " STR_FMT
	    " would exceed its storage quota (%llu KiB used, quota %llu KiB): delete unused "
	    "objects, bundle versions or documents (with --purge)",
	    STR_ARG(c->space), (unsigned long long)own.bytes >> 10,
	    (unsigned long long)share >> 10);
}

static enum err
check_new_bytes(const struct check *c, uint64_t added)
{
	uint64_t total = quota_used_bytes(c->view->txn), share;
	struct usage usage = { .bytes = prune_uploads(c) };
	enum err e = OK;

	total += sum_reservations(c, GLOBAL_SCOPE, NULL).bytes;
	if (!is_contended(c, total + usage.bytes + added, c->capacity))
		return OK;
	if (count_regions(c) == 1)
		return check_namespace_bytes(c, added, c->capacity, total);
	usage.bytes += sum_reservations(c, REGION_SCOPE(c->region), NULL).bytes;
	for (size_t i = 0; e == OK && i < ARRAY_LEN(byte_tables); i++)
		e = add_usage(c, byte_tables[i], true, STR(""), &usage);
	share = fair_share(c->capacity, total - MIN(total, usage.bytes), count_regions(c));
	if (e != OK)
		return e;
	/* History and audit records take space too, and may leave less than the share. */
	if (usage.bytes + added <= share)
		return c->space.len == 0 ?
		    OK :
		    check_namespace_bytes(c, added,
			MIN(share, c->capacity - MIN(c->capacity, total) + usage.bytes),
			usage.bytes);
	(void)snprintf(c->quota->out_of_space, sizeof(c->quota->out_of_space), STR_FMT,
	    STR_ARG(c->region));
	return err_set(c->diag, ERR_LIMIT,
	    "region " STR_FMT
	    " would exceed its storage quota (%llu KiB used, quota %llu KiB): delete unused bundle "
	    "versions, objects or documents (with --purge)",
	    STR_ARG(c->region), (unsigned long long)usage.bytes >> 10,
	    (unsigned long long)share >> 10);
}

/* The state evicts the least recently written of STATE_UPLOADS_MAX uploads. All namespaces
 * together may therefore run only half as many, and so may a region while another one is
 * uploading. The uploads of namespaces never make a region wait. */
static bool
has_too_many_uploads(const struct check *c)
{
	size_t own = 0, own_running = 0, namespaces_running = 0, regions_running = 0;

	for (size_t i = 0; i < c->quota->n_uploads; i++) {
		const struct pending_upload *upload = &c->quota->uploads[i];
		bool is_own = str_eq_c(c->region, upload->region) &&
		    str_eq_c(c->space, upload->space);

		own += is_own;
		if (upload->idle)
			continue;
		own_running += is_own;
		if (upload->space[0] != '\0')
			namespaces_running++;
		else
			regions_running++;
	}
	if (c->quota->n_uploads == ARRAY_LEN(c->quota->uploads))
		return true;
	if (c->space.len != 0)
		return own_running >= STATE_NAMESPACE_UPLOADS_MAX ||
		    namespaces_running >= STATE_UPLOADS_MAX / 2;
	return (regions_running > own_running && own_running >= STATE_UPLOADS_MAX / 2) ||
	    own >= ARRAY_LEN(c->quota->uploads) * LIMIT_REGION_SHARE / 100;
}

static void
reserve(const struct check *c, struct quota_reservation wanted, struct quota_reservation *ret)
{
	*ret = wanted;
	ret->held = true;
	memcpy(ret->region, c->region.p, c->region.len);
	memcpy(ret->space, c->space.p, c->space.len);
	LIST_INSERT_HEAD(&c->quota->reservations, ret, link);
}

/* The chunks of a refused push stay until they expire, so they must count as well. */
static enum err
check_upload(const struct check *c, const struct state_command *command,
    struct quota_reservation *reservation)
{
	struct region_quota *quota = c->quota;
	struct args_put_chunk args;
	struct pending_upload *upload;
	enum err e;

	(void)prune_uploads(c);
	args_put_chunk_read(command->args, &args);
	for (size_t i = 0; i < quota->n_uploads; i++)
		if (str_eq_c(args.sha256, quota->uploads[i].sha256))
			return OK; /* A repeated upload reuses the chunks. */
	e = check_new_bytes(c, command->upload_size);
	if (e != OK)
		return e;
	if (has_too_many_uploads(c))
		return err_set(c->diag, ERR_BUSY,
		    "too many uploads are in progress: try again later");
	upload = &quota->uploads[quota->n_uploads++];
	*upload = (struct pending_upload){ .size = command->upload_size,
		.started_ns = clock_mono_ns() };
	(void)snprintf(upload->space, sizeof(upload->space), STR_FMT, STR_ARG(c->space));
	(void)snprintf(upload->region, sizeof(upload->region), STR_FMT, STR_ARG(c->region));
	(void)snprintf(upload->sha256, sizeof(upload->sha256), STR_FMT, STR_ARG(args.sha256));
	if (c->space.len != 0) /* It adds nothing, and only marks the first chunk as in flight. */
		reserve(c, (struct quota_reservation){ .table = STATE_TABLE_VERSION }, reservation);
	return OK;
}

/* Returns the encoded size of the spec in a row or in a command's arguments, or 0. */
static size_t
spec_size(struct value object)
{
	struct args_put_target args;
	struct buf bytes = { 0 };
	size_t size;

	args_put_target_read(object, &args);
	if (value_defined(args.spec))
		value_to_msgpack(args.spec, &bytes);
	size = bytes.len;
	buf_fini(&bytes);
	return size;
}

/* Returns the row that a command replaces, or undefined. */
static struct value
find_old_row(const struct check *c, const struct resource *resource, const struct args_common *args)
{
	const struct str parts[] = { args->key, args->region, args->path, args->name, args->agent };
	struct value row = VALUE_UNDEF;
	const char *name = "";

	/* A binding has no text key, because a user's name can contain slashes. */
	if (resource->store == STORE_GRANT) {
		const struct store_key key = key_from_grant(args->principal, args->region,
		    args->namespace);

		(void)row_get(c->view->txn, STORE_GRANT, &key, c->arena, &row, NULL);
		return row;
	}
	for (size_t i = 0; i < ARRAY_LEN(parts); i++)
		if (parts[i].len != 0)
			name = arena_printf(c->arena, "%s%s" STR_FMT, name,
			    name[0] == '\0' ? "" : "/", STR_ARG(parts[i]));
	(void)state_get(c->view, resource->table, str_from_c(name), c->arena, &row, NULL);
	return row;
}

enum err
region_quota_check(struct region_quota *quota, struct state_view *view,
    const struct state_command *command, uint64_t capacity, struct arena *arena,
    struct quota_reservation *reservation, struct diag *diag)
{
	struct check c = { quota, view, command->upload_region, capacity, arena, diag };
	const struct resource *resource = NULL;
	struct value old;
	struct args_common args;
	size_t size;
	enum err e = OK;

	args_common_read(command->args, &args);
	for (size_t i = 0; i < ARRAY_LEN(resources); i++)
		if (resources[i].kind == command->kind)
			resource = &resources[i];
	if (resource != NULL)
		c.region = args.key.len != 0 ? region_key_region(args.key) : args.region;
	if (resource == NULL)
		c.space = command->upload_namespace;
	else if (command->namespaced)
		c.space = args.key.len != 0 ? state_path_scope(args.key).space : args.namespace;
	if (!name_is_valid(NAME_ID, c.space))
		c.space = STR("");
	/* Only a user of all regions can write to "*", which therefore has no quota. */
	if (!name_is_valid(NAME_ID, c.region))
		return OK;
	c.is_upload = resource == NULL;
	if (c.is_upload)
		return check_upload(&c, command, reservation);
	if (is_by_scope(resource->store) && args.namespace.len != 0)
		return OK; /* The state machine limits these rows for each namespace. */
	old = find_old_row(&c, resource, &args);
	if (!value_defined(old))
		e = check_new_row(&c, resource);
	size = spec_size(command->args);
	size -= MIN(size, spec_size(old));
	if (e == OK && size != 0)
		e = check_new_bytes(&c, size);
	if (e != OK || (value_defined(old) && size == 0))
		return e;
	reserve(&c,
	    (struct quota_reservation){
		.table = resource->table, .rows = !value_defined(old), .bytes = size },
	    reservation);
	return OK;
}

/* Counts the rows of each region in one pass. Returns the number of expired ones. */
static uint64_t
count_by_region(struct check c, const struct resource *resource, struct value regions,
    uint64_t *counts)
{
	struct usage usage = { 0 };
	struct map by_name = { 0 };

	for (uint32_t i = 0; i < regions.len; i++) {
		c.region = value_str(regions.items[i]);
		usage.rows = 0;
		if (resource->by_region)
			(void)add_usage(&c, resource->store, true, STR(""), &usage);
		counts[i] = usage.rows;
		(void)map_put(&by_name, c.region, &counts[i]);
	}
	c.row_counts = &by_name;
	if (!resource->by_region)
		(void)add_usage(&c, resource->store, false, STR(""), &usage);
	map_fini(&by_name);
	return usage.expired;
}

uint64_t
region_quota_find_reached(struct state_view *view, struct value regions, struct arena *arena,
    quota_reached_fn *fn, void *data)
{
	const struct check c = { .view = view, .region = STR("*"), .arena = arena };
	uint64_t *counts = arena_array(arena, regions.len, sizeof(*counts));
	uint64_t total, n_read = 0;

	for (const struct resource *r = resources; r < resources + ARRAY_LEN(resources); r++) {
		if ((r != resources && r[-1].store == r->store) ||
		    count_shared_rows(view, r->store, &total, NULL) != OK ||
		    total < r->max * LIMIT_REGION_SHARE / 100)
			continue;
		n_read += total;
		total -= count_by_region(c, r, regions, counts);
		if (total >= r->max)
			fn(data, regions.len == 1 ? value_str(regions.items[0]) : STR("*"),
			    r->label, r->max);
		for (uint32_t i = 0; regions.len > 1 && i < regions.len; i++) {
			uint64_t share = fair_share(r->max, total - counts[i], regions.len);

			if (counts[i] >= share)
				fn(data, value_str(regions.items[i]), r->label, share);
		}
	}
	return n_read;
}

void
quota_reservation_release(struct quota_reservation *reservation)
{
	if (reservation->held)
		LIST_REMOVE(reservation, link);
	reservation->held = false;
}
