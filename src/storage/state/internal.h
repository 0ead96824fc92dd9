/* Inside of state/: what the commands share while one entry is applied. */
#pragma once

#include "storage/state/state.h"

enum {
	CHUNKS_MAX = STATE_BACKUP_MAX / STATE_CHUNK_SIZE,
	DIGEST_HEX = SHA256_HEX_SIZE - 1, /* digits of a digest */
};

/* -- names ---------------------------------------------------------------- */

/* As state_key_parse, but each part except the name may be "*". */
MUST_CHECK enum err state_pattern_parse(struct str text,
    struct state_key *ret_key, struct diag *diag);

/* -- entries -------------------------------------------------------------- */

struct entry { /* one that is being read */
	int64_t now; /* the leader's clock */
	uint64_t quota;
	uint32_t n; /* commands */
	struct str rest; /* the commands not read yet */
};

bool command_is_audited(enum state_command_kind kind);
/* Is it done where room is so short that nothing else is? */
bool command_frees(enum state_command_kind kind);
/* ERR_VERSION, ERR_CORRUPT. */
MUST_CHECK enum err entry_read(struct str bytes, struct entry *ret,
    struct diag *diag);
MUST_CHECK enum err entry_next(struct entry *entry, struct str *ret_command,
    struct diag *diag);

/* -- counters ------------------------------------------------------------- */

/* One row that every entry changes. New counters come last: a row that was
 * written before them has none, and they begin with 0. */
enum counter {
	COUNTER_REVISION,
	COUNTER_TIMELINE,
	COUNTER_TIME,
	COUNTER_AUDIT_FIRST, /* numbers of the rows there are: [first, next) */
	COUNTER_AUDIT_NEXT,
	COUNTER_DEDUP_FIRST,
	COUNTER_DEDUP_NEXT,
	COUNTER_DECISIONS,
	COUNTER_DECISION_BYTES,
	COUNTER_MARK_FIRST, /* of clients whose answers are gone: record.c */
	COUNTER_MARK_NEXT,
	COUNTER__COUNT
};

struct counters {
	uint64_t n[COUNTER__COUNT];
	unsigned char audit_hash[SHA256_SIZE]; /* of the last audit row */
};

/* Those of a state without any are the first ones. */
MUST_CHECK enum err counters_read(struct store_txn *txn, struct counters *ret,
    struct diag *diag);
MUST_CHECK enum err counters_write(struct store_txn *txn,
    const struct counters *counters, struct diag *diag);

/* -- rows ----------------------------------------------------------------- */

/* Keys of tables. */
struct store_key key_of_text(struct str text);
struct store_key key_of_object(const struct state_key *key);
struct store_key key_of_version(struct str region, uint64_t version);
struct store_key key_of_data(struct str region, struct str path);
/* `sha256` was checked to be hexadecimal. */
struct store_key key_of_chunk(struct str sha256, uint32_t chunk);

static inline enum store_table
object_table(enum row_object kind)
{
	return kind == ROW_CIRCUIT ? STORE_CIRCUIT : STORE_TARGET;
}

/* Reads a row of our format into `arena`. ERR_NOTFOUND; ERR_CORRUPT for one that
 * cannot be read. */
MUST_CHECK enum err row_get(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct arena *arena, struct value *ret,
    struct diag *diag);
MUST_CHECK enum err row_decode(struct arena *arena, struct str bytes,
    struct value *ret, struct diag *diag);
/* Appends a row's bytes. */
void row_encode(struct value row, struct buf *out);
/* ERR_LIMIT above STATE_ROW_MAX; nothing is written then. */
MUST_CHECK enum err row_put(struct store_txn *txn, enum store_table table,
    const struct store_key *key, struct value row, struct diag *diag);

/* The first 8 bytes of the state's hash. */
uint64_t stamp_digest(const struct store_stamp *stamp);

/* -- one entry ------------------------------------------------------------ */

struct change { /* one object in the feed */
	struct str region;
	const char *kind; /* "bundle", "target", "circuit" */
	struct str key;
};

/* What a command may use: everything it does is a function of this and its
 * arguments. A command checks first and writes then: when it returns an error
 * that is not fatal, it has written nothing. */
struct apply {
	struct store_txn *txn;
	struct arena *arena; /* of the results */
	struct counters counters;
	uint64_t index, term;
	uint64_t revision; /* that this entry makes, if it changes something */
	int64_t time;
	uint64_t quota;
	bool changed;
	struct str by; /* of the command in hand */
	uint32_t n_decisions; /* in this entry */
	VEC(struct change) changes; /* in the arena */
	VEC(struct state_decided) decided; /* the same, as are these */
	VEC(struct value) minutes;
	struct diag *diag;
};

/* Errors that end the process, not the command. */
static inline bool
err_is_fatal(enum err e)
{
	return e == ERR_IO || e == ERR_CORRUPT;
}

/* Does the row go? */
typedef enum err row_judge_fn(void *data, struct str key, struct str bytes,
    bool *ret_goes);
/* Removes the rows whose keys begin with `prefix` (NULL = all) and that `judge`
 * (NULL = all) says go. */
MUST_CHECK enum err rows_delete(struct apply *a, enum store_table table,
    const struct store_key *prefix, row_judge_fn *judge, void *data,
    size_t *ret_n);

/* Notes a change of an object for the feed; the texts are copied. */
void apply_change(struct apply *a, struct str region, const char *kind,
    struct str key);
/* Gives a region its stream. ERR_LIMIT when there are too many regions. The
 * last of a command's checks. */
MUST_CHECK enum err apply_stream(struct apply *a, struct str region);
/* The newest number of a version in the region that was removed; 0 = none. */
MUST_CHECK enum err stream_version(struct apply *a, struct str region,
    uint64_t *ret);
MUST_CHECK enum err stream_set_version(struct apply *a, struct str region,
    uint64_t version);
MUST_CHECK enum err stream_delete(struct apply *a, struct str region);
/* The same number, of a stream's row; and its row, of a backup. */
uint64_t stream_removed(struct str bytes);
MUST_CHECK enum err stream_restore(struct apply *a, struct str region,
    uint64_t version);
/* The region's own active row; an empty one where there is none. */
MUST_CHECK enum err own_active(struct apply *a, struct str region,
    struct row_active *ret);
/* Its list's row. ERR_NOTFOUND. */
MUST_CHECK enum err version_get(struct apply *a, struct str region,
    uint64_t version, struct row_version *ret);
/* Has the version decide in place of `old`, from now on, or again (`back`). */
MUST_CHECK enum err make_active(struct apply *a,
    const struct row_version *version, const struct row_active *old, bool back,
    struct str note, struct value *ret);
/* Has the version take the place of `old` in steps, by these rules. */
MUST_CHECK enum err make_rollout(struct apply *a,
    const struct row_version *version, const struct row_active *old,
    struct value release, struct str note, struct value *ret);
/* Ends it: what is active decides for all. */
MUST_CHECK enum err stop_rollout(struct apply *a,
    const struct row_active *active, struct str why, struct value *ret);
/* The row of the pull that began at that revision. ERR_CONFLICT where there is none,
 * or another. */
MUST_CHECK enum err pull_get(struct apply *a, struct str region,
    uint64_t revision, struct row_document *ret);
/* The bundle that it found is taken. */
MUST_CHECK enum err pull_taken(struct apply *a, const struct row_document *pull,
    struct str sha256);
/* Ends it, where there is one. */
MUST_CHECK enum err pull_delete(struct apply *a, struct str region);
/* The document {sha256, size} that the region sees at the path, or NULL. */
MUST_CHECK enum err data_public(struct store_txn *txn, struct str region,
    struct str path, struct arena *arena, struct value *ret, struct diag *diag);
/* ERR_LIMIT when the state holds more than its quota. */
MUST_CHECK enum err apply_room(struct apply *a);
/* The same, or when the table has `max` rows, which are called `what`. */
MUST_CHECK enum err apply_room_for_one(struct apply *a, enum store_table table,
    uint64_t max, const char *what);
/* Is room so short that the oldest rows of histories go? */
bool apply_is_short(const struct apply *a);

/* Is what the command changes at the revision that it names, if it does name one?
 * ERR_CONFLICT tells which it has. */
MUST_CHECK enum err revision_check(struct apply *a,
    const struct state_command *c);

/* The commands: each sets `*ret` (undefined before) when it succeeds. */
typedef enum err command_fn(struct apply *a, const struct state_command *c,
    struct value *ret);
command_fn apply_put_chunk, apply_put_bundle, apply_activate, apply_rollback;
command_fn apply_put_target, apply_delete_target;
command_fn apply_pin_target, apply_release_target;
command_fn apply_put_circuit, apply_delete_circuit;
command_fn apply_force_circuit, apply_release_circuit;
command_fn apply_put_data, apply_delete_data, apply_pull_data;
command_fn apply_note_pull;
command_fn apply_pull_bundle, apply_stop_bundle, apply_note_bundle;
command_fn apply_start_rollout, apply_turn_rollout, apply_note_rollout;
command_fn apply_decide, apply_register_agent;
command_fn apply_delete_bundle, apply_delete_region, apply_delete_agent;
command_fn apply_lease_target, apply_done_target;
command_fn apply_rewind, apply_restore;
command_fn apply_grant, apply_revoke, apply_put_key, apply_delete_key;
command_fn apply_put_token, apply_use_token;

/* Does an operator hold the object at `tick`? */
bool hold_is_on(const struct row_override *hold, int64_t tick);
/* `object` without what an operator held. */
struct value hold_ended(struct apply *a, struct value object,
    enum row_object kind);
/* Keeps the table of held objects. */
MUST_CHECK enum err hold_index(struct apply *a, const struct store_key *key,
    bool held);

/* The active row of a region: its own, else that of "*". ERR_NOTFOUND. */
MUST_CHECK enum err active_get(struct store_txn *txn, struct str region,
    struct arena *arena, struct value *ret, struct diag *diag);

/* -- the feed ------------------------------------------------------------- */

/* Writes what the entry changed to the streams and drops the oldest rows. */
MUST_CHECK enum err feed_write(struct apply *a,
    const struct state_stream_change **ret_streams, size_t *ret_n);
/* The stream's newest revision; that of "*" where it has none, else 0. */
MUST_CHECK enum err stream_get(struct store_txn *txn, struct str region,
    uint64_t *ret, struct diag *diag);

/* -- blobs ---------------------------------------------------------------- */

/* Are all pieces there, and do they have that SHA-256? ERR_NOTFOUND,
 * ERR_INVAL. */
MUST_CHECK enum err blob_check(struct apply *a, struct str sha256,
    uint64_t size);
/* One row needs the blob (which was checked) more, or less. */
MUST_CHECK enum err blob_ref(struct apply *a, struct str sha256, uint64_t size);
MUST_CHECK enum err blob_unref(struct apply *a, struct str sha256);

/* A piece of a backup, which nothing needs yet; they come in their order. */
MUST_CHECK enum err blob_restore(struct apply *a, struct str key,
    struct str piece);
/* Drops it, if nothing needs it. */
MUST_CHECK enum err blob_forget(struct apply *a, struct str sha256);

/* -- backups -------------------------------------------------------------- */

enum { BACKUP_TABLES = 11 };
extern const enum store_table backup_tables[BACKUP_TABLES];

struct backup_row {
	enum store_table table;
	struct str key, value;
};
struct backup { /* one that is read */
	struct wire_backup about;
	struct str rows;
	uint64_t n_rows, room; /* that they take of the map */
};

/* Reads the file, and whether all of it can be restored; the result borrows from
 * it and from the arena. ERR_INVAL, ERR_VERSION. */
MUST_CHECK enum err backup_judge(struct arena *arena, struct str file,
    struct backup *ret, struct diag *diag);
/* The next row; false at the end. */
bool backup_next(struct str *rows, struct backup_row *ret);
/* The target or circuit, of a row of a backup, with the entry's revision. */
MUST_CHECK enum err object_restore(struct apply *a, enum row_object kind,
    struct value was);

/* -- answers and audit ---------------------------------------------------- */

/* The recorded answer to (client, seq). ERR_NOTFOUND. */
MUST_CHECK enum err dedup_get(struct apply *a, const struct state_command *c,
    struct state_result *ret);
MUST_CHECK enum err dedup_put(struct apply *a, const struct state_command *c,
    const struct state_result *result);
MUST_CHECK enum err audit_put(struct apply *a, const struct state_command *c,
    struct str bytes);

struct state {
	struct store *store;
	struct store_txn *txn; /* of entries that are not committed yet, or NULL */
	uint64_t index, term; /* of the last of them */
};
/* A view is a transaction of the store: it needs no more. */
struct state_view {
	struct store_txn *txn;
	struct counters counters;
};
