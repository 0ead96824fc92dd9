/* Internal interfaces of the state machine, shared by the command handlers.
 * Unless noted, functions run on the apply thread inside the entry's
 * transaction, and may also return the fatal errors ERR_IO and ERR_CORRUPT. */
#pragma once

#include "storage/state/scopes.h"
#include "storage/state/state.h"

enum {
	CHUNKS_MAX = STATE_BACKUP_MAX / STATE_CHUNK_SIZE,
	DIGEST_HEX = SHA256_HEX_SIZE - 1, /* hexadecimal digits of a SHA-256 digest */
};

/* Names */

/* Parses like state_key_parse(), but allows "*" for every part except the name. */
[[nodiscard]] enum err state_pattern_parse(struct str text, struct state_key *ret_key,
    struct diag *diag);

/* Entries */

struct entry { /* an entry being parsed */
	unsigned initial_format; /* as in struct state_batch */
	int64_t now; /* the leader's clock */
	uint64_t quota;
	uint32_t n; /* number of commands */
	struct str rest; /* unread commands */
};

/* Returns true if the command frees space and may run when the database is full. */
bool command_frees_space(enum state_command_kind kind);
/* Returns true if an operator needs the command in an incident, so that it always runs. */
bool command_is_override(enum state_command_kind kind);
/* Parses an entry's header. Returns ERR_VERSION or ERR_CORRUPT. */
[[nodiscard]] enum err entry_read(struct str bytes, struct entry *ret, struct diag *diag);

/* Returns the entry's next command, which borrows from the entry. */
[[nodiscard]] enum err entry_next(struct entry *entry, struct str *ret_command, struct diag *diag);

/* Counters */

/* Counters are stored in one row that every entry updates. */
enum counter {
	COUNTER_REVISION,
	COUNTER_TIMELINE,
	COUNTER_TIME,
	COUNTER_AUDIT_NEXT, /* number of the next audit entry */
	COUNTER_DEDUP_FIRST,
	COUNTER_DEDUP_NEXT,
	COUNTER_DECISIONS,
	COUNTER_DECISION_BYTES,
	COUNTER_WATERMARK_FIRST, /* deduplication watermarks (audit_and_dedup.c) */
	COUNTER_WATERMARK_NEXT,
	COUNTER__COUNT
};

struct counters {
	uint64_t n[COUNTER__COUNT];
	unsigned char audit_hash[SHA256_SIZE]; /* hash of the last audit entry */
};

/* Reads the counters, or their initial values in an empty state. */
[[nodiscard]] enum err counters_read(struct store_txn *txn, struct counters *ret,
    struct diag *diag);

/* Writes the counters. */
[[nodiscard]] enum err counters_write(struct store_txn *txn, const struct counters *counters,
    struct diag *diag);

/* Rows */

/* Builds a store key that has one text part. */
struct store_key key_from_text(struct str text);

/* Builds the store key of a target or circuit. */
struct store_key key_from_object(const struct state_key *key);

/* Builds the store key of a scope's bundle version. */
struct store_key key_from_version(struct scope scope, uint64_t version);

/* Builds a store key that has two text parts. */
struct store_key key_from_pair(struct str region, struct str path);

/* Returns the key of a role binding. `space` is empty for a whole region. */
struct store_key key_from_grant(struct str user, struct str region, struct str space);
/* Builds a chunk's key. `sha256` must be valid hexadecimal. */
struct store_key key_from_chunk(struct str sha256, uint32_t chunk);

/* Returns the table that stores objects of this kind. */
static inline enum store_table
object_table(enum row_object kind)
{
	return kind == ROW_CIRCUIT ? STORE_CIRCUIT : STORE_TARGET;
}

/* Reads and decodes a row into `arena`. Returns ERR_NOTFOUND if it does not exist. */
[[nodiscard]] enum err row_get(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct arena *arena, struct value *ret, struct diag *diag);

/* Decodes a row's bytes into `arena`. */
[[nodiscard]] enum err row_decode(struct arena *arena, struct str bytes, struct value *ret,
    struct diag *diag);
/* Appends the encoded row to `out`. */
void row_encode(struct value row, struct buf *out);
/* Encodes and stores a row. Returns ERR_LIMIT, writing nothing, above STATE_ROW_MAX. */
[[nodiscard]] enum err row_put(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct value row, struct diag *diag);

/* Returns the first 8 bytes of the state hash, never 0. */
uint64_t state_digest(const struct store_txn *txn);

/* Applying an entry */

struct change { /* a changed object, for the change feed */
	struct str region;
	const char *kind; /* "bundle", "target", "circuit" */
	struct str key;
	bool same_summary; /* the summary feed omits the change */
};

/* The audit log's accounting while one entry is applied (audit/retention.c). Each row of it
 * is read at most once, and audit_flush() writes it back. Nothing is carried to the next
 * entry, so the state does not depend on which entries share a transaction. */
struct audit_ledger {
	bool loaded;
	uint64_t retention_s; /* from the current command; not stored */
	uint64_t uptime_ms;
	uint64_t bytes; /* of all accounts */
	unsigned char sum[SHA256_SIZE]; /* of the hashes of all stored records */
	uint64_t oldest_ms; /* No stored record has a lower uptime. */
	struct map usage; /* by name of an account, a namespace or a region */
};

/* Context of the entry being applied. A command must be a deterministic
 * function of this and its arguments. It validates before it writes, so a
 * non-fatal error leaves the state unchanged. */
struct apply {
	struct store_txn *txn;
	struct arena *arena; /* holds the results */
	struct counters counters;
	uint64_t index, term;
	uint64_t revision; /* the entry's revision, if it changes anything */
	int64_t time;
	uint64_t quota;
	bool changed;
	bool deny_list_changed;
	unsigned raised_format; /* 0 unless this entry has raised the cluster format */
	struct str principal; /* principal of the current command */
	uint32_t n_decisions; /* logged by this entry */
	VEC(struct change) changes; /* allocated in `arena`, like the next two */
	VEC(struct state_decision) decided;
	VEC(struct value) checkpoints, rollups;
	struct diag *diag;
	struct audit_ledger audit;
};

/* Returns true for errors that stop the process rather than fail the command. */
static inline bool
err_is_fatal(enum err e)
{
	return e == ERR_IO || e == ERR_CORRUPT;
}

/* Sets `*ret_delete` to select a row for deletion. */
typedef enum err row_filter_fn(void *data, struct str key, struct str bytes, bool *ret_delete);
/* Deletes the rows that match `prefix` and `filter`, either of which may be
 * NULL, and stores their number. */
[[nodiscard]] enum err rows_delete(struct apply *a, enum store_table table,
    const struct store_key *prefix, row_filter_fn *filter, void *data, size_t *ret_n);

/* Records a change for the change feed. Copies `region` and `key`. */
void feed_record_change(struct apply *a, struct str region, const char *kind, struct str key);
/* Records a change of a scope's active bundle, with the key "SCOPE". */
void feed_record_bundle(struct apply *a, struct scope scope);
/* Records a change of a document, with the key "SCOPE:PATH". */
void feed_record_document(struct apply *a, struct scope scope, struct str path);
/* Returns the scope of such a key, from which it borrows. */
struct scope feed_key_scope(struct str key);
/* Builds the store key of the active row or the document that such a key names. */
struct store_key key_from_feed(struct str key);
/* Records that a target's row was replaced, like feed_record_change(). */
void feed_record_target(struct apply *a, struct str region, struct str key, struct value before,
    struct value after);
/* Creates the region's stream if needed, or returns ERR_LIMIT. It writes, so it
 * must be a command's last check. */
[[nodiscard]] enum err stream_ensure(struct apply *a, struct str region);
/* Gets the region's highest deleted bundle version, or 0. */
[[nodiscard]] enum err stream_version(struct apply *a, struct str region, uint64_t *ret);

/* Raises the region's highest deleted bundle version. */
[[nodiscard]] enum err stream_set_version(struct apply *a, struct str region, uint64_t version);

/* Deletes a region's stream, or returns ERR_NOTFOUND. */
[[nodiscard]] enum err stream_delete(struct apply *a, struct str region);
/* Returns the highest deleted bundle version from an encoded stream row. */
uint64_t stream_deleted_version(struct str bytes);

/* Recreates a region's stream at the entry's revision. */
[[nodiscard]] enum err stream_restore(struct apply *a, struct str region, uint64_t version);
/* Gets the scope's active row, which is empty if there is none. */
[[nodiscard]] enum err active_get(struct apply *a, struct scope scope, struct row_active *ret);
/* Deletes the scope's active row, if any. */
[[nodiscard]] enum err active_delete(struct apply *a, struct scope scope);
/* Gets a bundle version, or returns ERR_NOTFOUND. */
[[nodiscard]] enum err version_get(struct apply *a, struct scope scope, uint64_t version,
    struct row_version *ret);
/* Activates `version` in place of `old`, as a rollback if `rollback` is set. */
[[nodiscard]] enum err activate_version(struct apply *a, const struct row_version *version,
    const struct row_active *old, bool rollback, struct str note, struct value *ret);
/* Starts a rollout of `version`. `c` is a push_bundle or start_rollout command. */
[[nodiscard]] enum err begin_rollout(struct apply *a, const struct row_version *version,
    const struct row_active *old, const struct state_command *c, struct value *ret);
/* Ends and removes the rollout of a version that is not active, and updates `active`. The watch of
 * the active version continues. */
[[nodiscard]] enum err discard_rollout(struct apply *a, struct row_active *active);
/* A change that is being undone. */
struct undone_change {
	struct scope scope;
	uint64_t revision; /* at which it was made */
	struct str sha256; /* of the bundle; empty for a document */
	const char *reason; /* for the decision history; part of the state hash */
	struct str path; /* of the document; empty for a bundle */
};
/* Makes the next tick return the targets that have shrunk since the change to their
 * earlier size, and probe the open circuits. Stores some of the sizes by key, or null,
 * in `ret_sizes` unless that is NULL. It writes, and returns only fatal errors. */
[[nodiscard]] enum err capacity_restore(struct apply *a, const struct undone_change *change,
    struct value *ret_sizes);
/* Aborts the rollout, or rolls a watched version back. */
[[nodiscard]] enum err stop_rollout(struct apply *a, const struct row_active *active,
    struct str reason, struct value *ret);
struct args_push_bundle;
/* Gets the row that records the scope's deliveries, which may not exist yet. Returns
 * ERR_CONFLICT if the push comes from a replaced source, or repeats an agent's delivery. */
[[nodiscard]] enum err bundle_source_check_delivery(struct apply *a,
    const struct args_push_bundle *push, struct row_document *ret);
/* Records a delivery in that row, and clears its error. If the push has a `review`, it marks
 * `version` as held. */
[[nodiscard]] enum err bundle_source_record_delivery(struct apply *a,
    const struct row_document *row, const struct args_push_bundle *push, uint64_t version);
/* Returns ERR_REFUSED if the region or one of its namespaces polls a source. */
[[nodiscard]] enum err bundle_source_check_absent(struct apply *a, struct str region);
/* Deletes the scope's bundle source and the record of its last delivery, if any. */
[[nodiscard]] enum err bundle_source_delete(struct apply *a, struct scope scope);
/* Deletes them too, but with `keeps_applied` not the record of a repository's last push. */
[[nodiscard]] enum err bundle_source_clear(struct apply *a, struct scope scope, bool keeps_applied);
/* Records that a repository has pushed the content of `version`. */
[[nodiscard]] enum err bundle_source_record_applied(struct apply *a, struct scope scope,
    struct value applied, uint64_t version);
/* Gets {sha256, size} of the document with this key in the change feed, or null. */
[[nodiscard]] enum err data_public(struct store_txn *txn, struct str feed_key, struct arena *arena,
    struct value *ret, struct diag *diag);
/* Returns the bytes that count toward the quota. */
uint64_t quota_used_bytes(struct store_txn *txn);
/* Returns the usage from which only commands that free space run. */
uint64_t quota_hard_limit(const struct apply *a);
/* Returns ERR_LIMIT if the state has reached its quota. */
[[nodiscard]] enum err quota_check(struct apply *a);
/* Returns ERR_LIMIT if the quota is reached or `table` has `max` rows. `label`
 * names the rows in the message. */
[[nodiscard]] enum err quota_check_insert(struct apply *a, enum store_table table, uint64_t max,
    const char *label);

/* The result of a search for a registration or join token. */
struct agent_row {
	struct store_key key;
	struct value row; /* undefined if there is none */
};
/* Searches STORE_AGENT or STORE_TOKEN, and always fills `found`. An empty `region`
 * matches all. Returns ERR_NOTFOUND, or ERR_CONFLICT if several rows match. */
[[nodiscard]] enum err agent_row_find(struct store_txn *txn, enum store_table table,
    struct str region, struct str id, struct arena *arena, struct agent_row *found,
    struct diag *diag);
/* Returns true if space is so low that history rows are evicted early. */
bool quota_is_critical(const struct apply *a);

/* Checks the command's if_revision precondition. Returns ERR_CONFLICT with the
 * actual revision. */
[[nodiscard]] enum err revision_check(struct apply *a, const struct state_command *c);

/* A command handler. It may set `*ret`, which is initially undefined, on success. */
typedef enum err command_fn(struct apply *a, const struct state_command *c, struct value *ret);
command_fn apply_put_chunk, apply_push_bundle, apply_activate_bundle, apply_rollback_bundle;
command_fn apply_put_target, apply_delete_target;
command_fn apply_override_target, apply_release_target;
command_fn apply_put_circuit, apply_delete_circuit;
command_fn apply_override_circuit, apply_release_circuit;
command_fn apply_put_data, apply_set_data_source;
command_fn apply_record_data_error, apply_rollback_data, apply_resolve_data;
command_fn apply_set_bundle_source, apply_delete_bundle_source, apply_record_bundle_error;
command_fn apply_start_rollout, apply_record_verdict, apply_record_comparison;
command_fn apply_pause_rollout, apply_abort_rollout;
command_fn apply_approve_rollout, apply_set_region;
command_fn apply_decide, apply_register_agent;
command_fn apply_delete_bundle, apply_delete_region, apply_delete_agent;
command_fn apply_grant_lease, apply_record_actuation;
command_fn apply_rewind_clock, apply_restore_backup, apply_recover_cluster, apply_raise_format;
command_fn apply_grant_role, apply_revoke_role, apply_add_signing_key, apply_delete_signing_key;
command_fn apply_revoke_certificate, apply_delete_revocation;
command_fn apply_create_join_token, apply_use_join_token;
command_fn apply_add_receiver, apply_delete_receiver, apply_record_delivery;

/* Returns true if the override is in effect at `tick`. */
bool override_in_effect(const struct row_override *override, int64_t tick);
/* Returns `object` without its override. */
struct value override_clear(struct apply *a, struct value object, enum row_object kind);
/* Adds the object to the index of overrides, or removes it. */
[[nodiscard]] enum err override_index_update(struct apply *a, const struct store_key *key,
    bool overridden);

/* Emergency stops (stop.c). `key` is that of a stop, unless stated otherwise. */

struct store_key key_from_stop(struct str key);
/* Validates the key of a stop. Returns ERR_INVAL. */
[[nodiscard]] enum err stop_key_check(struct str key, struct diag *diag);
/* Validates the key of a command on a target or circuit, which an override command may
 * replace by that of a stop. Returns ERR_INVAL. */
[[nodiscard]] enum err command_key_check(const struct state_command *c, enum row_object kind,
    struct diag *diag);
/* Gets one stop. Returns ERR_NOTFOUND. */
[[nodiscard]] enum err stop_get(struct store_txn *txn, struct str key, struct arena *arena,
    struct value *ret, struct diag *diag);
/* Lists the stops that are stored under `region`, or all if it is empty. */
[[nodiscard]] enum err stop_list(struct store_txn *txn, struct str region, struct arena *arena,
    struct value *ret, struct diag *diag);
/* Sets the field `stop` of an object's row, if one covers it. Never store the result. */
[[nodiscard]] enum err stop_add_to_object(struct store_txn *txn, struct arena *arena,
    struct value *row, struct diag *diag);
/* Starts or replaces a stop. One that ends later is kept, with a warning, unless `may_shorten`.
 * Returns ERR_NOTFOUND for an unknown region, or ERR_LIMIT. */
[[nodiscard]] enum err stop_put(struct apply *a, struct str key, struct value override,
    bool may_shorten, struct value *ret);
/* Ends a stop. If there is none with this key, returns ERR_NOTFOUND, or ERR_REFUSED while a
 * wider one covers it. */
[[nodiscard]] enum err stop_end(struct apply *a, struct str key, struct value *ret);
/* Ends the stops whose time is up. */
[[nodiscard]] enum err stops_expire(struct apply *a);
/* Creates the missing streams of the regions that have a stop, after a restore. */
[[nodiscard]] enum err stops_ensure_streams(struct apply *a);
/* Builds the result of an override command on an object or a stop, with a warning if a
 * stop covers it. */
[[nodiscard]] enum err override_result(struct apply *a, struct str key, struct value *ret);
/* Returns ERR_REFUSED with `reason`, and names the stop that covers `key`, if any. */
[[nodiscard]] enum err override_refuse(struct apply *a, struct str key, const char *reason);
/* Returns `result` with one more warning, unless that is "". */
struct value result_with_warning(struct apply *a, struct value result, const char *warning);
/* Counts the objects in a region and a namespace, which may be "*". */
[[nodiscard]] enum err scope_count_objects(struct apply *a, enum row_object kind,
    const struct state_key *scope, uint64_t *ret);

/* Documents */

/* Returns ERR_NOTFOUND with a message about the document. */
[[nodiscard]] enum err data_not_found(struct apply *a, struct scope scope, struct str path);
/* Checks that a new document conflicts with no other path and is within the limits. */
[[nodiscard]] enum err data_check_new(struct apply *a, struct scope scope, struct str path);
/* Writes `after` at the scope and path of `before`, and publishes new content. A row
 * without content, source and held version is deleted. */
[[nodiscard]] enum err data_replace(struct apply *a, const struct row_document *before,
    const struct row_document *after);
/* Applies delete_data, and completes put_data. */
command_fn data_add_version;
/* Adds or drops the references of a history row to its blobs. */
[[nodiscard]] enum err data_history_ref(struct apply *a, struct value history, bool add);
/* Keeps the histories of at most `keep` deleted documents of a scope. */
[[nodiscard]] enum err data_history_trim(struct apply *a, struct scope scope, size_t keep);
/* Builds a held_change (data_history.h) that starts at this entry. */
struct value held_change_value(struct apply *a, uint64_t version, struct str reason, bool retry);

/* Receivers */

/* Validates a receiver's row, or the arguments of a command for one. */
[[nodiscard]] enum err receiver_check(struct value row, struct diag *diag);
/* Deletes the incidents whose receiver no longer exists. */
[[nodiscard]] enum err incidents_delete_orphans(struct apply *a);

/* Queues one end for all incidents that the receiver with this key may have been sent, but
 * that the state has lost. */
[[nodiscard]] enum err incidents_end_lost(struct apply *a, const struct store_key *receiver);

/* Revocations */

/* Returns ERR_INVAL unless `subject` is a valid subject of the deny list. */
[[nodiscard]] enum err revocation_check(struct str subject, struct diag *diag);
/* Returns the region of an agent identity, or "*" for any other subject. */
struct str revocation_region(struct str subject);
/* Builds the store key of a deny list entry. */
struct store_key key_from_revocation(struct str subject);
/* Gets the number of entries that can still be added for `region`. */
[[nodiscard]] enum err revocation_room(struct apply *a, struct str region, uint64_t *ret);
/* Revokes an agent's certificates and join token. Returns ERR_LIMIT, writing nothing,
 * if its region's part of the deny list is full. */
[[nodiscard]] enum err revocation_add_agent(struct apply *a, const struct row_agent *agent,
    struct str note);

/* Change feed */

/* Appends the entry's changes to the affected streams and compacts the feed. */
[[nodiscard]] enum err feed_write(struct apply *a, const struct state_stream_change **ret_streams,
    size_t *ret_n);
/* Gets the latest revision of a region's stream, falling back to "*" and then 0. */
[[nodiscard]] enum err stream_get(struct store_txn *txn, struct str region, uint64_t *ret,
    struct diag *diag);

/* Blobs */

/* Verifies an uploaded blob. Returns ERR_NOTFOUND for a missing chunk and
 * ERR_INVAL for a wrong size or digest. */
[[nodiscard]] enum err blob_check(struct apply *a, struct str sha256, uint64_t size);
/* Adds a reference to a verified blob. */
[[nodiscard]] enum err blob_ref(struct apply *a, struct str sha256, uint64_t size);

/* Drops a reference, and deletes the blob with the last one. */
[[nodiscard]] enum err blob_unref(struct apply *a, struct str sha256);

/* Stores a chunk from a backup without referencing it. Chunks must arrive in order. */
[[nodiscard]] enum err blob_restore(struct apply *a, struct str key, struct str data);
/* Deletes the unreferenced blobs that were last written before `time`, and the oldest one
 * if there are too many. */
[[nodiscard]] enum err uploads_gc(struct apply *a, int64_t time);

/* Returns the bytes that STATE_RESTORE_BLOB occupies, or 0. */
uint64_t restore_blob_bytes(struct store_txn *txn);
/* Deletes STATE_RESTORE_BLOB if it has not been written for STATE_UPLOAD_S. */
[[nodiscard]] enum err restore_blob_expire(struct apply *a);

/* The cluster format */

/* Reads the cluster format. */
[[nodiscard]] enum err format_read(struct store_txn *txn, unsigned *ret, struct diag *diag);

/* Stores `format` and sets `a->raised_format`, unless the cluster has it already. */
[[nodiscard]] enum err format_raise(struct apply *a, unsigned format);

/* Returns ERR_VERSION if this version does not support a cluster with this format. */
[[nodiscard]] enum err format_check_supported(unsigned format, struct diag *diag);

/* Backups */

enum { BACKUP_TABLES = 16 };
extern const enum store_table backup_tables[BACKUP_TABLES];

struct backup_row {
	enum store_table table;
	struct str key, value;
};
struct backup { /* a parsed backup */
	struct wire_backup header;
	struct str rows;
	uint64_t n_rows, map_bytes; /* row count, and estimated bytes in the LMDB map */
};

/* Parses a backup that state_verify_backup() has accepted. The result borrows from `file` and
 * `arena`. Fails like wire_backup_open(). */
[[nodiscard]] enum err backup_parse(struct arena *arena, struct str file, struct backup *ret,
    struct diag *diag);
/* Parses the next row and advances `rows`. Returns false if no complete row remains. */
bool backup_next(struct str *rows, struct backup_row *ret);
/* Restores a target or circuit from its backup row, at the entry's revision. With `recreates`, a
 * target keeps nothing of its current row. */
[[nodiscard]] enum err object_restore(struct apply *a, enum row_object kind,
    struct value backup_row, bool recreates);

/* Deduplication and audit log */

/* Gets the cached result for the command's client and sequence number, or
 * returns ERR_NOTFOUND. */
[[nodiscard]] enum err dedup_get(struct apply *a, const struct state_command *c,
    struct state_result *ret);

/* Caches a command's result and evicts old ones. */
[[nodiscard]] enum err dedup_put(struct apply *a, const struct state_command *c,
    const struct state_result *result);

/* Appends an audit entry for the command, whose encoding is `bytes`. */
[[nodiscard]] enum err audit_put(struct apply *a, const struct state_command *c, struct str bytes);

/* Computes the hash of an audit record, without its field `hash`. */
void audit_hash(struct value record, unsigned char ret[SHA256_SIZE]);
/* Adds a hexadecimal hash to `sum` (`sign` 1) or subtracts it (-1), modulo 2^256. */
void audit_sum_add(unsigned char sum[SHA256_SIZE], struct str hash, int sign);
/* Advances the audit log's clock before an audited command runs. Returns
 * ERR_LIMIT if there is no space for its record. */
[[nodiscard]] enum err audit_admit(struct apply *a, const struct state_command *c);
/* Links `record` into the hash chain, stores it and deletes expired records. Call it after
 * audit_admit(). */
[[nodiscard]] enum err audit_append(struct apply *a, const struct state_command *c,
    struct value record);
/* Stores the audit log's accounting, after the entry's last command. */
[[nodiscard]] enum err audit_flush(struct apply *a);

struct state {
	struct store *store;
	struct store_txn *txn; /* holds applied but uncommitted entries, or NULL */
	uint64_t index, term; /* last applied entry */
};

/* Doubles the map until its quota has room for a state of `bytes`, or reaches `quota_max`. */
void state_grow(struct state *state, uint64_t bytes, uint64_t quota_max);

/* A view is a read transaction and the counters read in it. */
struct state_view {
	const struct state_access *access; /* NULL if the view is not restricted */
	struct store_txn *txn;
	struct counters counters;
	bool ignores_stops;
};

/* Determines whether the name of `key`, without a namespace, already refers to an
 * object in another namespace of its region. */
[[nodiscard]] enum err short_name_is_taken(struct apply *a, enum row_object kind,
    const struct state_key *key, bool *ret);
