/* Keys, scans and limits of the rows that belong to a scope, and the registry of namespaces.
 *
 * A namespace is registered with its first bundle, document, key or source. The registration
 * limits the number of such namespaces in a region. It also holds the highest deleted bundle
 * version, as the stream does for a region, so it outlives the namespace's rows.
 *
 * When a region is full, an unused namespace gives up its registration. Its number moves to the
 * row REGION/ALL_NAMESPACES, from which later namespaces start. So no number is reused,
 * however many namespaces come and go.
 *
 * The registry shares STORE_REGION with the settings of regions. */
#include "storage/state/scopes.h"

#include "storage/state/internal.h"

/* Keys */

struct store_key
key_from_scope(struct scope scope)
{
	struct store_key key = { 0 };

	if (scope.namespace.len == 0)
		return key_from_text(scope.region);
	store_key_add_bytes(&key, scope.region.p, scope.region.len);
	store_key_add_bytes(&key, "/", 1);
	store_key_add_str(&key, scope.namespace);
	return key;
}

struct store_key
key_in_scope(struct scope scope, struct str name)
{
	struct store_key key = key_from_scope(scope);

	if (name.len != 0)
		store_key_add_str(&key, name);
	return key;
}

struct scope
key_scope(struct str key)
{
	struct str text = STR("");

	(void)store_key_read_str(&key, &text);
	return scope_parse(text);
}

struct str
key_name(struct str key)
{
	struct str first, name = STR("");

	if (store_key_read_str(&key, &first))
		(void)store_key_read_str(&key, &name);
	return name;
}

const char *
scope_row_name(struct arena *arena, struct scope scope, struct str name)
{
	if (name.len == 0)
		return scope_text(arena, scope);
	return arena_printf(arena, SCOPE_FMT "%c" STR_FMT, SCOPE_ARG(scope),
	    scope_level(scope) == LEVEL_NAMESPACE ? ':' : '/', STR_ARG(name));
}

/* Scans */

/* Returns the prefix of the keys of all namespaces in a region. */
static struct store_key
namespaces_prefix(struct str region)
{
	struct store_key prefix = { 0 };

	store_key_add_bytes(&prefix, region.p, region.len);
	store_key_add_bytes(&prefix, "/", 1);
	return prefix;
}

/* Outer scopes have smaller keys, because "*" sorts before all names. */
void
scope_cursor_init(struct scope_cursor *cursor, struct store_txn *txn, enum store_table table,
    struct scope scope, enum scope_scan scan)
{
	enum scope_level own = scope_level(scope);
	size_t n = 0;

	*cursor = (struct scope_cursor){ .txn = txn, .table = table, .n_prefixes = 1 };
	if (own == LEVEL_GLOBAL && scan != SCAN_OWN)
		return; /* The empty prefix selects all rows. */
	for (enum scope_level level = LEVEL_GLOBAL; scan == SCAN_OVERLAPPING && level > own;
	    level--)
		cursor->prefixes[n++] = key_from_scope(scope_outer(scope, level));
	cursor->prefixes[n++] = key_from_scope(scope);
	if (own == LEVEL_REGION && scan != SCAN_OWN)
		cursor->prefixes[n++] = namespaces_prefix(scope.region);
	cursor->n_prefixes = n;
}

static struct str
key_bytes(const struct store_key *key)
{
	return str_from((const char *)key->bytes, key->len);
}

enum err
scope_cursor_next(struct scope_cursor *cursor, struct str *ret_key, struct str *ret_value,
    struct diag *diag)
{
	for (; cursor->at < cursor->n_prefixes; cursor->at++) {
		const struct store_key *prefix = &cursor->prefixes[cursor->at];
		enum err e = OK;

		if (cursor->cursor == NULL)
			e = store_cursor_open(cursor->txn, cursor->table, prefix,
			    str_cmp(key_bytes(&cursor->from), key_bytes(prefix)) > 0 ?
				&cursor->from :
				NULL,
			    false, &cursor->cursor, diag);
		if (e == OK)
			e = store_cursor_next(cursor->cursor, ret_key, ret_value, diag);
		if (e != ERR_NOTFOUND)
			return e;
		scope_cursor_close(cursor);
	}
	return ERR_NOTFOUND;
}

void
scope_cursor_close(struct scope_cursor *cursor)
{
	store_cursor_close(cursor->cursor);
	cursor->cursor = NULL;
}

/* Limits */

const struct scope_limits *
scope_limits(struct scope scope)
{
	static const struct scope_limits of_region = {
		.bundle_bytes = STATE_BUNDLE_MAX,
		.document_bytes = STATE_DATA_MAX,
		.versions = STATE_VERSIONS_MAX,
		.documents = STATE_DATA_DOCS_MAX,
		.keys = STATE_KEYS_MAX,
		.sources = STATE_REGIONS_MAX,
	};
	static const struct scope_limits of_namespace = {
		.bundle_bytes = STATE_NAMESPACE_BUNDLE_MAX,
		.document_bytes = STATE_NAMESPACE_DATA_MAX,
		.versions = STATE_NAMESPACE_VERSIONS_MAX,
		.documents = STATE_NAMESPACE_DOCS_MAX,
		.keys = STATE_NAMESPACE_KEYS_MAX,
		.sources = 1,
	};

	return scope_level(scope) == LEVEL_NAMESPACE ? &of_namespace : &of_region;
}

enum err
scope_count_rows(struct store_txn *txn, enum store_table table, struct scope scope, uint64_t *ret,
    struct diag *diag)
{
	bool is_namespace = scope_level(scope) == LEVEL_NAMESPACE;
	struct scope_cursor cursor;
	struct str key, bytes;
	uint64_t n = 0;
	enum err e;

	scope_cursor_init(&cursor, txn, table, is_namespace ? scope : GLOBAL_SCOPE, SCAN_INNER);
	while ((e = scope_cursor_next(&cursor, &key, &bytes, diag)) == OK)
		n += is_namespace || scope_level(key_scope(key)) != LEVEL_NAMESPACE;
	scope_cursor_close(&cursor);
	*ret = n;
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
scope_check_insert(struct apply *a, enum store_table table, struct scope scope, uint64_t max,
    const char *label)
{
	uint64_t n;
	enum err e = scope_count_rows(a->txn, table, scope, &n, a->diag);

	if (e != OK || n < max)
		return e == OK ? quota_check(a) : e;
	if (scope_level(scope) != LEVEL_NAMESPACE)
		return err_set(a->diag, ERR_LIMIT, "limit of %llu %s reached",
		    (unsigned long long)max, label);
	return err_set(a->diag, ERR_LIMIT,
	    "%s has reached its limit of %llu %s: delete unused ones",
	    scope_describe(a->arena, scope), (unsigned long long)max, label);
}

/* Registry of namespaces */

/* Gets the number in a row of the registry. Returns ERR_NOTFOUND, with 0, if there is no row. */
static enum err
registry_get(struct apply *a, struct scope scope, uint64_t *ret_version)
{
	struct store_key key = key_from_scope(scope);
	struct value row = VALUE_UNDEF;
	enum err e = row_get(a->txn, STORE_REGION, &key, a->arena, &row, a->diag);

	*ret_version = wire_u64_or(row, "version", 0);
	return e;
}

/* Creates a row of the registry, or raises its number. */
static enum err
registry_raise(struct apply *a, struct scope scope, uint64_t version)
{
	struct store_key key = key_from_scope(scope);
	uint64_t stored;
	enum err e = registry_get(a, scope, &stored);

	if (e != OK && e != ERR_NOTFOUND)
		return e;
	return row_put(a->txn, STORE_REGION, &key,
	    ROW_WRITE(a->arena, version, SCOPE_FIELDS(scope),
		.version = wire_u64(a->arena, MAX(stored, version))),
	    a->diag);
}

struct namespaces {
	VEC(struct scope) scopes;
};

static enum err
namespaces_list(struct apply *a, struct str region, struct namespaces *ret)
{
	struct scope_cursor cursor;
	struct str key, bytes;
	enum err e;

	*ret = (struct namespaces){ 0 };
	scope_cursor_init(&cursor, a->txn, STORE_REGION, REGION_SCOPE(region), SCAN_INNER);
	cursor.from = key_from_scope(ALL_NAMESPACES(region));
	store_key_add_bytes(&cursor.from, "", 1); /* smallest greater key */
	while ((e = scope_cursor_next(&cursor, &key, &bytes, a->diag)) == OK)
		avec_push(a->arena, &ret->scopes, scope_copy(a->arena, key_scope(key)));
	scope_cursor_close(&cursor);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Determines whether the namespace has a bundle, a document, a key or a polled source. */
static enum err
namespace_is_used(struct apply *a, struct scope scope, bool *ret)
{
	static const enum store_table tables[] = { STORE_VERSION, STORE_DATA, STORE_KEY };
	struct store_key key = key_from_scope(scope);
	struct value source = VALUE_UNDEF;
	uint64_t n = 0;
	enum err e = OK;

	for (size_t i = 0; e == OK && n == 0 && i < ARRAY_LEN(tables); i++)
		e = scope_count_rows(a->txn, tables[i], scope, &n, a->diag);
	if (e == OK && n == 0)
		e = row_get(a->txn, STORE_SOURCE, &key, a->arena, &source, a->diag);
	*ret = n != 0 || value_defined(wire_get(source, "source"));
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
scope_delete_remains(struct apply *a, struct scope scope)
{
	enum err e = data_history_trim(a, scope, 0);

	return e == OK ? bundle_source_delete(a, scope) : e;
}

static enum err
namespace_delete(struct apply *a, struct scope scope)
{
	struct store_key key = key_from_scope(scope);
	enum err e = scope_delete_remains(a, scope);

	return e == OK ? store_delete(a->txn, STORE_REGION, &key, a->diag) : e;
}

/* Makes room for one more namespace in the region, or returns ERR_LIMIT without writing. */
static enum err
make_room(struct apply *a, struct str region)
{
	struct namespaces all;
	enum err e = namespaces_list(a, region, &all);

	if (e != OK || all.scopes.n < STATE_NAMESPACES_MAX)
		return e;
	for (size_t i = 0; i < all.scopes.n; i++) {
		struct scope scope = all.scopes.items[i];
		uint64_t version;
		bool is_used;

		e = namespace_is_used(a, scope, &is_used);
		if (e != OK)
			return e;
		if (is_used)
			continue;
		e = registry_get(a, scope, &version);
		if (e == OK)
			e = registry_raise(a, ALL_NAMESPACES(region), version);
		return e == OK ? namespace_delete(a, scope) : e;
	}
	return err_set(a->diag, ERR_LIMIT,
	    "region " STR_FMT " has reached its limit of %d namespaces with bundles, documents or "
	    "signing keys: delete those of a namespace that is no longer used",
	    STR_ARG(region), STATE_NAMESPACES_MAX);
}

enum err
namespace_ensure(struct apply *a, struct scope scope)
{
	uint64_t version;
	enum err e;

	if (scope_level(scope) != LEVEL_NAMESPACE)
		return OK;
	e = registry_get(a, scope, &version);
	if (e != ERR_NOTFOUND)
		return e;
	e = scope_deleted_version(a, scope, &version);
	if (e == OK)
		e = stream_ensure(a, scope.region);
	if (e == OK)
		e = make_room(a, scope.region);
	return e == OK ? registry_raise(a, scope, version) : e;
}

enum err
scope_ensure(struct apply *a, struct scope scope)
{
	return scope_level(scope) == LEVEL_NAMESPACE ? namespace_ensure(a, scope) :
						       stream_ensure(a, scope.region);
}

enum err
namespace_restore_version(struct apply *a, struct scope scope, uint64_t version)
{
	struct store_key key = key_from_text(scope.region);
	struct str stream;
	enum err e = store_get(a->txn, STORE_STREAM, &key, &stream, a->diag);

	if (e != OK || version == 0)
		return e == ERR_NOTFOUND ? OK : e;
	if (!scope_eq(scope, ALL_NAMESPACES(scope.region)))
		e = namespace_ensure(a, scope);
	if (e == ERR_LIMIT)
		return registry_raise(a, ALL_NAMESPACES(scope.region), version);
	return e == OK ? registry_raise(a, scope, version) : e;
}

enum err
namespaces_delete(struct apply *a, struct str region)
{
	struct store_key key = key_from_scope(ALL_NAMESPACES(region));
	struct namespaces all;
	enum err e = namespaces_list(a, region, &all);

	for (size_t i = 0; e == OK && i < all.scopes.n; i++)
		e = namespace_delete(a, all.scopes.items[i]);
	if (e == OK)
		e = store_delete(a->txn, STORE_REGION, &key, a->diag);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Version numbers */

enum err
scope_deleted_version(struct apply *a, struct scope scope, uint64_t *ret)
{
	enum err e;

	if (scope_level(scope) != LEVEL_NAMESPACE)
		return stream_version(a, scope.region, ret);
	e = registry_get(a, scope, ret);
	if (e == ERR_NOTFOUND)
		e = registry_get(a, ALL_NAMESPACES(scope.region), ret);
	return e == ERR_NOTFOUND ? OK : e;
}

enum err
scope_raise_deleted_version(struct apply *a, struct scope scope, uint64_t version)
{
	return scope_level(scope) == LEVEL_NAMESPACE ? registry_raise(a, scope, version) :
						       stream_set_version(a, scope.region, version);
}
