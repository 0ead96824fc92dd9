/* The rows that belong to a scope: bundle versions, active bundles, sources, documents and signing
 * keys. The first part of their store keys is the text of the scope, such as "eu/shop". */
#pragma once

#include "storage/state/state.h"

struct apply;

/* Sets the fields `region` and `namespace` in ROW_WRITE(). */
#define SCOPE_FIELDS(scope) \
	.region = value_string((scope).region), .namespace = row_text((scope).namespace)

/* Keys */

/* Builds the store key of a scope's active row or source. It is the prefix of its other keys. */
struct store_key key_from_scope(struct scope scope);

/* Builds the store key of a document or a signing key. An empty `name` adds nothing. */
struct store_key key_in_scope(struct scope scope, struct str name);

/* Returns the scope of a stored key, from which it borrows. */
struct scope key_scope(struct str key);

/* Returns the second text part of a stored key, such as the path of a document. */
struct str key_name(struct str key);

/* Returns "eu/limits" or "eu/shop:sale" in `arena`, for messages and the audit log. The colon
 * distinguishes a namespace from the first segment of a path. */
const char *scope_row_name(struct arena *arena, struct scope scope, struct str name);

/* Scans */

enum scope_scan {
	SCAN_OWN,
	SCAN_INNER, /* also the scopes within it */
	SCAN_OVERLAPPING, /* also the scopes within it and around it */
};

/* Reads the rows of several scopes in key order, without visiting those of other scopes. */
struct scope_cursor {
	struct store_key from; /* The caller may set it, to skip the smaller keys. */
	struct store_txn *txn;
	enum store_table table;
	struct store_key prefixes[SCOPE_LEVELS];
	size_t n_prefixes, at;
	struct store_cursor *cursor;
};

/* Starts a scan. Close it before writing. */
void scope_cursor_init(struct scope_cursor *cursor, struct store_txn *txn, enum store_table table,
    struct scope scope, enum scope_scan scan);

/* Gets the next row, or returns ERR_NOTFOUND at the end. */
[[nodiscard]] enum err scope_cursor_next(struct scope_cursor *cursor, struct str *ret_key,
    struct str *ret_value, struct diag *diag);

/* Ends a scan. */
void scope_cursor_close(struct scope_cursor *cursor);

/* Limits */

struct scope_limits {
	uint64_t bundle_bytes, document_bytes, versions;
	/* Rows of one namespace, or of "*" and all regions together. */
	uint64_t documents, keys, sources;
};

/* Returns the static limits of a scope. */
const struct scope_limits *scope_limits(struct scope scope);

/* Counts the rows of a namespace. For another scope, it counts those of "*" and all regions. */
[[nodiscard]] enum err scope_count_rows(struct store_txn *txn, enum store_table table,
    struct scope scope, uint64_t *ret, struct diag *diag);

/* Returns ERR_LIMIT if the quota is reached, or if that count is `max`. `label` names the rows. */
[[nodiscard]] enum err scope_check_insert(struct apply *a, enum store_table table,
    struct scope scope, uint64_t max, const char *label);

/* Namespaces and version numbers */

/* The row of the registry that holds the version number from which new namespaces start. */
#define ALL_NAMESPACES(region) ((struct scope){ (region), STR("*") })

/* Registers a namespace and its region, or returns ERR_LIMIT. It does nothing for another scope.
 * It writes, so it must be a command's last check. */
[[nodiscard]] enum err namespace_ensure(struct apply *a, struct scope scope);

/* Does the same, and also creates the stream of a region or of "*". */
[[nodiscard]] enum err scope_ensure(struct apply *a, struct scope scope);

/* Gets a number that is at least that of each bundle version that was deleted in the scope. */
[[nodiscard]] enum err scope_deleted_version(struct apply *a, struct scope scope, uint64_t *ret);

/* Raises that number in a scope that has had a bundle. */
[[nodiscard]] enum err scope_raise_deleted_version(struct apply *a, struct scope scope,
    uint64_t version);

/* Raises the number of a namespace after a restore, if its region still exists. */
[[nodiscard]] enum err namespace_restore_version(struct apply *a, struct scope scope,
    uint64_t version);

/* Deletes the histories of a scope's deleted documents, and the record of its last delivery. */
[[nodiscard]] enum err scope_delete_remains(struct apply *a, struct scope scope);

/* Deletes those remains and the registration of each namespace in an empty region. */
[[nodiscard]] enum err namespaces_delete(struct apply *a, struct str region);
