/* The front door of state: what is replicated, and how it changes.
 *
 * Every member applies the same entries in the same order, and apply reads
 * nothing but the entry and the rows: no clock, no randomness, no local
 * setting. One entry is one batch of commands; it goes into one transaction,
 * which also moves the applied index, and which entries that waited with it may
 * share: so an entry is applied once, whole, or not at all.
 * What a command cannot do is a *result* of it (not found, stale, a limit) and
 * leaves no trace; only a failing disk is an error of apply, and ends the
 * process.
 *
 * Revision: one number for the whole state. It grows by one with each entry
 * that changes an object; each object keeps the revision of its last change.
 * A region's stream is the chain of revisions that changed something there.
 *
 * Invariants (tests/unit/state):
 *  1. The same entries give the same set hash on every member.
 *  2. An entry whose index is not above the applied one changes nothing.
 *  3. A decision changes an object only if no command touched the object, and
 *     no activation its region's policy, since what it was computed from; and
 *     while an operator holds the object it changes neither size nor state. A
 *     version that is on its way decides for its canary, and for nothing else.
 *  4. A new version of a bundle never takes the place of the active one of its
 *     region, of the one that a rollback goes to, or of one of the two newest.
 *  5. Rows of history (decisions, audit, feed, answers) never outgrow their
 *     budgets.
 *
 * state_apply, state_commit, state_settle and state_restore are called on one
 * thread; views on any. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/name_validation.h"
#include "regent/version.h"
#include "api/row/row.h"
#include "storage/kv/store.h"
#include "api/wire/wire.h"

enum {
	/* Of entries: the commands and their effect. */
	STATE_ENTRY_FORMAT = REGENT_FORMAT_ENTRY,
	STATE_ENTRY_COMMON = 12, /* of what needs nothing newer */
	STATE_ENTRY_RESTORE = 13, /* that knows how to restore */
	STATE_ENTRY_TOKEN = 14, /* that knows tokens of agents */
	STATE_ENTRY_PULL = 15, /* that knows bundles that are pulled */
	STATE_ENTRY_TAPE = 16, /* that knows tapes of decisions */
	STATE_ENTRY_ROLLOUT = 17, /* that knows bundles that go out in steps */
	STATE_ENTRY_USUAL = 18, /* that keeps what targets had by the hour */
	STATE_ENTRY_OLDEST = 7, /* that a log of before may still hold */
	STATE_ROW_FORMAT = REGENT_FORMAT_ROW, /* first byte of each row */
	STATE_ENTRY_MAX = 256 << 10, /* bytes of an entry, padding included */
	STATE_ENTRY_HEADER = 25,
	STATE_COMMAND_MAX = STATE_ENTRY_MAX - 64,
	STATE_ENTRY_COMMANDS_MAX = 4096,
	STATE_CHUNK_SIZE = 64 << 10,
	STATE_BUNDLE_MAX = 16 << 20, /* bytes of a packed bundle */
	STATE_UPLOADS_MAX = 16, /* bundles of which pieces wait */
	STATE_UPLOAD_S = 3600, /* how long, where there are not too many */
	STATE_VERSIONS_MAX = 32, /* kept of a region */
	STATE_REGIONS_MAX = 64,
	STATE_TARGETS_MAX = 20000,
	STATE_CIRCUITS_MAX = 20000,
	STATE_AGENTS_MAX = 20000,
	STATE_DECISIONS_MAX = 20000,
	STATE_DECISION_BYTES_MAX = 16 << 20, /* and a quarter of the quota */
	STATE_AUDIT_MAX = 10000,
	STATE_DEDUP_MAX = 10000, /* answers that are kept */
	STATE_DEDUP_S = 600, /* an older number is known for as long: */
	STATE_DEDUP_MARKS_MAX = 40000, /* those of so many clients at most */
	STATE_FEED_REVISIONS_MAX = 10000,
	STATE_DROP_ROWS = 64, /* of audit, answers, feed: when one is full */
	STATE_HISTORY_MIN = 256, /* rows of each that stay when room is short */
	STATE_ROWS_MAX = 4096, /* of one decide command */
	STATE_NAME_MAX = NAME_ID_BYTES, /* bytes of a part of a key */
	STATE_KEY_TEXT_MAX = 4 * (STATE_NAME_MAX + 1),
	STATE_LIST_MAX = 10000, /* rows of one list */
	STATE_ROW_MAX = 64 << 10, /* bytes of a row other than a chunk */
	STATE_ARGS_MAX = 24 << 10, /* of a command other than decide */
	STATE_OBJECT_MAX = 36 << 10, /* of an object's row after a decision */
	STATE_HOLD_MIN_S = 1, /* how long an operator may hold an object */
	STATE_HOLD_MAX_S = 30 * 24 * 3600,
	STATE_LEASE_MS_MAX = 3600 * 1000, /* that a holder may act unheard */
	STATE_DATA_MAX = 1 << 20, /* bytes of a document */
	STATE_DATA_DOCS_MAX = 256, /* documents of all regions */
	STATE_DATA_PATH_MAX = 255, /* bytes of a document's path */
	STATE_DATA_PARTS_MAX = 8, /* parts of it */
	STATE_DATA_DEPTH_MAX = 32, /* nesting of a document */
	STATE_GRANTS_MAX = 4096, /* roles of people in regions */
	STATE_KEYS_MAX = 256, /* that sign bundles */
	STATE_TOKENS_MAX = 4096, /* by which agents enrol */
	STATE_TOKEN_MAX_S = 30 * 24 * 3600, /* how long one may hold */
	STATE_PEM_MAX = 8 << 10, /* bytes of one */
	STATE_WHO_MAX = 80, /* bytes of a person, NUL included */
	STATE_NOTHING = -1, /* no role */
	STATE_URL_MAX = 2048, /* bytes of the URL of a pull */
	STATE_PULL_MIN_S = 5, /* from one pull to the next */
	STATE_PULL_MAX_S = 30 * 24 * 3600,
	STATE_PLACES = 1 << 16, /* of objects, in line for a canary */
	STATE_NOTE_MAX = 1024, /* bytes of a note or another text */
	STATE_QUOTA_MAX = 256 << 20, /* bytes of all rows */
	STATE_BACKUP_MAX = STATE_QUOTA_MAX, /* bytes of a backup */
	STATE_DEPTH_MAX = 64, /* nesting of arguments and rows */
};

enum state_command_kind {
#define COMMAND(ident, name, audited, what) STATE_##ident,
#define ARG(name, type, need, what)
#define END
#include "storage/state/command.def"
#undef COMMAND
#undef ARG
#undef END
};
enum {
	STATE__COMMAND_COUNT = 0
#define COMMAND(ident, name, audited, what) +1
#define ARG(name, type, need, what)
#define END
#include "storage/state/command.def"
#undef COMMAND
#undef ARG
#undef END
};

/* -- names ---------------------------------------------------------------- */

/* A key's parts, borrowed from its text. */
struct state_key {
	struct str region, space, kind, name;
};

/* REGION/NAMESPACE/KIND/NAME; each part is 1 to 63 letters, digits, `-`, `_`
 * and `.`. Circuits, and nothing else, are of kind "circuit". ERR_INVAL says
 * which part is wrong. */
MUST_CHECK enum err state_key_parse(struct str text, struct state_key *ret_key,
    struct diag *diag);
/* The key of such an object: a circuit's says so, and no other. */
MUST_CHECK enum err state_object_key(struct str text, enum row_object kind,
    struct state_key *ret_key, struct diag *diag);
/* One such part; where `star`, "*" too. `what` is for the error. */
MUST_CHECK enum err state_name_check(struct str name, const char *what,
    bool star, struct diag *diag);

/* A document's path: 1 to STATE_DATA_PARTS_MAX names with slashes between. */
MUST_CHECK enum err state_path_check(struct str path, struct diag *diag);

/* A person, as `by` names one: "ann", by a certificate, or "root@1", a user of a
 * member's machine. */
MUST_CHECK enum err state_who_check(struct str who, struct diag *diag);

/* Checks what an operator says of an object against spec.def, and that it
 * makes sense as a whole. The error names the field, and for an unknown one
 * the nearest that there is. Done before a command is proposed. */
MUST_CHECK enum err state_check_target(struct value spec, struct diag *diag);
MUST_CHECK enum err state_check_circuit(struct value spec, struct diag *diag);

/* Did anybody decide yet how many replicas it has? Until then its spec's `replicas`
 * says so. */
bool state_is_decided(const struct row_target *target);

/* The place of an object in line for canaries, below STATE_PLACES; always the same. */
uint64_t state_rollout_place(struct str key);
/* Does the version that is on its way decide for this object now? `row` is its own. */
bool state_rollout_has(const struct row_rollout *rollout, struct str key,
    struct value row);
/* Is it on its way still? */
bool state_rollout_is_on(const struct row_rollout *rollout);

/* May the agent hold the lease of a target? Its region, its labels, and
 * whether it says that it actuates. */
bool state_may_lease(const struct row_agent *agent, struct str key,
    const struct row_actuator *actuator);

/* -- commands and entries ------------------------------------------------- */

struct state_command {
	enum state_command_kind kind;
	struct value args; /* as in command.def */
	struct str body; /* raw bytes, for put_chunk */
	struct str principal; /* who: ann, root@1; empty for the system's own */
	struct str client; /* empty = the command never repeats */
	uint64_t seq;
};

const char *state_command_name(enum state_command_kind kind);
/* False where there is no such command. */
bool state_command_from_name(struct str name, enum state_command_kind *ret);
/* The format of entries that brought it: members which know only older ones do not know
 * the command. */
unsigned state_command_since(enum state_command_kind kind);

/* Appends the command's bytes. Checks the arguments by command.def and keys by
 * their form, so that mistakes are found before anything is proposed:
 * ERR_INVAL, ERR_LIMIT. Does not check specs. */
MUST_CHECK enum err state_command_encode(const struct state_command *command,
    struct buf *out, struct diag *diag);
/* Reads it back; the result borrows from `bytes` and `arena`. */
MUST_CHECK enum err state_command_decode(struct arena *arena, struct str bytes,
    struct state_command *ret, struct diag *diag);

/* The object that a command changes, as a number; 0 = none that has a revision.
 * What an entry changes has one revision. Two commands for the same object belong in
 * two entries, then: who made the first would not see by it that it was changed
 * again, and --if-revision would let him overwrite the second. */
uint64_t state_command_subject(const struct state_command *command);

/* Collects commands for one entry. Starts zeroed. */
struct state_batch {
	struct buf bytes;
	unsigned char format; /* the newest that a command needs */
	uint32_t n;
};

/* False, and nothing is added, when it would not fit. The first one always
 * fits if state_command_encode made it. */
bool state_batch_add(struct state_batch *batch, struct str command);
/* Appends the entry to `entry` and empties the batch. `now_ns` is the leader's
 * clock; `quota_bytes` is how much the state may hold, and travels with the
 * entry so that all members agree (state_quota). */
void state_batch_finish(struct state_batch *batch, int64_t now_ns,
    uint64_t quota_bytes, struct buf *entry);
void state_batch_fini(struct state_batch *batch);

/* -- the state ------------------------------------------------------------ */

struct state;

MUST_CHECK enum err state_open(const char *dir,
    const struct store_options *options, struct state **ret_state,
    struct diag *diag);
void state_close(struct state *state); /* NULL is fine */
/* How much the state may hold in this member's map, for state_batch_finish. */
uint64_t state_quota(struct state *state);

struct state_result { /* of one command */
	enum err code;
	const char *text; /* why, "" with OK */
	uint64_t revision; /* the state's, after the entry that did it */
	bool repeated; /* it was done before: this is the answer of then */
	/* Of bundles {region, version, activation}; of objects {key, revision};
	 * of documents {region, path, revision}; of roles, keys and tokens
	 * their row; decide: {applied, stale: [{key, reason}]}. Others say what
	 * went, or nothing: undefined. */
	struct value value;
};

struct state_stream_change { /* what an entry changed in a region's stream */
	struct str region;
	uint64_t previous; /* the stream's revision before */
	struct value changes; /* [{kind, key, value}], as state_feed gives */
};

struct state_decided { /* a decision that was kept */
	struct value decision; /* its row */
	struct value was; /* the object's row, of which it was made, */
	struct value tape; /* and what else, where somebody wrote that down */
	struct str key; /* of the object */
	uint32_t place; /* among those of the entry */
};

struct state_results { /* of one entry; free with state_results_free */
	struct arena *arena;
	uint64_t index, term;
	uint64_t revision, timeline; /* after it */
	int64_t time; /* its committed time */
	uint64_t digest; /* the first bytes of the state's hash; never 0 */
	bool skipped; /* was applied before: no results */
	size_t n;
	const struct state_result *items;
	size_t n_streams;
	const struct state_stream_change *streams;
	size_t n_decided;
	const struct state_decided
	    *decided; /* for who keeps them, as are these: */
	struct value minutes; /* an array of rows; or undefined */
};
void state_results_free(struct state_results *results); /* NULL is fine */

/* Applies one committed entry, in a transaction that state_commit ends: several
 * entries may share one, and are seen together. Any error ends the process, and
 * leaves nothing of the transaction: ERR_VERSION for an entry that a newer
 * version wrote, ERR_CORRUPT for one that is damaged, ERR_IO. */
MUST_CHECK enum err state_apply(struct state *state, uint64_t index,
    uint64_t term, struct str entry, struct state_results **ret_results,
    struct diag *diag);
/* Commits the entries applied since the last call, if there were any. */
MUST_CHECK enum err state_commit(struct state *state, struct diag *diag);
/* Makes what was committed durable: see store_settle. */
MUST_CHECK enum err state_settle(struct state *state, struct diag *diag);

/* -- queries -------------------------------------------------------------- */

/* A view is one committed state. What queries give is copied into the caller's
 * arena, so that a view can be closed soon; it must be. */
struct state_view;
MUST_CHECK enum err state_view_open(struct state *state,
    struct state_view **ret_view, struct diag *diag);
void state_view_close(struct state_view *view); /* NULL is fine */

struct state_status {
	uint64_t index, term; /* applied */
	uint64_t revision, timeline;
	int64_t time; /* committed time of the last entry that changed */
	uint64_t rows, bytes;
	char hash[SHA256_HEX_SIZE];
	uint64_t digest; /* its first bytes */
};
MUST_CHECK enum err state_status(struct state_view *view,
    struct state_status *ret, struct diag *diag);

/* Rows are objects; these fields are always there, more come with use:
 *
 * target	key spec desired revision changed{revision time by}; after a
 *		decision: tick reason proposed version status memory
 *		decided{revision time tick}; quiet rows move only tick, status
 *		and memory; of an actuator by labels: lease{agent token since
 *		hold_ms}, done{revision desired agent token time}, see
 *		lease.c; fence, the revision that named another actuator;
 *		while an operator holds it: pin{replicas
 *		kind(pause | set) by time until note}
 * circuit	key spec state mode since opens open_until generation revision
 *		changed; after a decision: tick permits reason version memory
 *		decided frozen status settings, zones and instances with
 *		machines of their own; when forced: forced{by time until note}.
 *		`state` is the machine's; with mode forced_open or forced_closed that
 *		rules instead.
 * version	region version sha256 size files note from by time revision
 * active	region version sha256 size activation(= revision) time by note
 *		previous(version, 0 = none) kind(activate | rollback)
 *		way(versions that decided before, and a rollback may go to)
 *		rollout{version on its way, as api/row/rollout.def has it}
 * agent	agent region program labels actuates first last revision
 * decision	key kind revision time tick version activation sha256
 *		external reason trace proposed status desired before, or
 *		circuit before; input; from, the object's revision before
 * data	region path revision; sha256 size by time note from, once there is
 *		a document; while it is pulled: pull{url every_ns revision by
 *		time note}, error{text time} after one that failed
 * pull		region revision; pull and error as of data; sha256 of the last
 *		bundle that was taken from there
 * key		region name alg pem by time note revision
 * token	agent region proof until by time note revision; used, once the
 *		agent came
 * grant	who region role by time note revision
 * held	the rows of the targets with a pin and of the forced circuits
 * audit	number revision time by command key asked note event text
 *		args_sha256 previous hash
 */
enum state_table {
	STATE_TABLE_TARGET, /* by key */
	STATE_TABLE_CIRCUIT, /* by key */
	STATE_TABLE_VERSION, /* by "region/version" */
	STATE_TABLE_ACTIVE, /* by region */
	STATE_TABLE_AGENT, /* by id */
	STATE_TABLE_DATA, /* by "region/path" */
	STATE_TABLE_HELD, /* by key of the object */
	STATE_TABLE_AUDIT, /* by number */
	STATE_TABLE_GRANT, /* by "who/region" */
	STATE_TABLE_KEY, /* by "region/name" */
	STATE_TABLE_TOKEN, /* by the agent's id */
	STATE_TABLE_PULL, /* by region; rows are read as documents */
};

/* One row. ERR_NOTFOUND names the object. */
MUST_CHECK enum err state_get(struct state_view *view, enum state_table table,
    struct str key, struct arena *arena, struct value *ret, struct diag *diag);

/* Another target, or circuit, of the same region whose name is that of `key`.
 * ERR_NOTFOUND where there is none, or none among the first hundreds. */
MUST_CHECK enum err state_namesake(struct state_view *view,
    enum state_table table, struct str key, struct arena *arena,
    struct str *ret_key, struct diag *diag);

/* The one target, or circuit, whose key is like this one, where "*" is any region,
 * namespace or kind. ERR_NOTFOUND names the nearest, ERR_CONFLICT two of several.
 * Whoever names region and namespace has no others looked at. */
MUST_CHECK enum err state_find(struct state_view *view, enum state_table table,
    struct str pattern, struct arena *arena, struct str *ret_key,
    struct diag *diag);

/* Some of the rows that were asked for. */
struct state_page {
	struct value rows; /* an array */
	struct str next; /* the cursor to go on with; empty = these were all */
};

struct state_list_query {
	struct str region; /* empty = all; audit rows are of none */
	struct str after; /* a key: go on behind it; empty = from the start */
	struct str cursor; /* the same, as a page said it */
	size_t limit; /* 0 = STATE_LIST_MAX */
	size_t bytes; /* ends after the row that reaches them; 0 = no bound */
	bool newest_first;
};
/* Rows, in the order of their keys. ERR_INVAL for a cursor that is none. */
MUST_CHECK enum err state_list_page(struct state_view *view,
    enum state_table table, const struct state_list_query *query,
    struct arena *arena, struct state_page *ret, struct diag *diag);
/* The rows of a page, where the caller knows that there is no other, or goes on
 * behind the last key. */
MUST_CHECK enum err state_list(struct state_view *view, enum state_table table,
    const struct state_list_query *query, struct arena *arena,
    struct value *ret, struct diag *diag);

struct state_decision_query {
	struct str key; /* of an object; empty = all */
	struct str region; /* empty = all */
	uint64_t after; /* only above this revision */
	uint64_t before; /* only below this revision; 0 = no bound */
	struct str cursor; /* as a page said it; empty = from the start */
	size_t limit; /* 0 = 100; at most STATE_LIST_MAX */
	size_t bytes; /* ends after the row that reaches them; 0 = no bound */
	bool oldest_first;
};
/* Decisions, newest first unless told otherwise. */
MUST_CHECK enum err state_decisions_page(struct state_view *view,
    const struct state_decision_query *query, struct arena *arena,
    struct state_page *ret, struct diag *diag);
/* The rows of a page, where that is all that the caller wants. */
MUST_CHECK enum err state_decisions(struct state_view *view,
    const struct state_decision_query *query, struct arena *arena,
    struct value *ret, struct diag *diag);

/* The row of what decides in a region: its own, else that of "*".
 * ERR_NOTFOUND where there is neither. */
MUST_CHECK enum err state_active(struct state_view *view, struct str region,
    struct arena *arena, struct value *ret, struct diag *diag);
/* Appends a piece of a bundle that has a version, or of a document. `offset` up to
 * its size; `max` bytes at most. */
MUST_CHECK enum err state_bundle_read(struct state_view *view,
    struct str sha256, uint64_t offset, size_t max, struct buf *out,
    uint64_t *ret_size, struct diag *diag);
/* Appends the document of a row of STATE_TABLE_DATA, as JSON. ERR_NOTFOUND
 * where it has none yet. */
MUST_CHECK enum err state_data_read(struct state_view *view, struct value row,
    struct buf *out, struct diag *diag);
/* What policies of a region see as data.external: the documents of "*" and,
 * over them, its own; an object. The digest names them all, and is the same
 * for the same documents; "" where there are none. ret_value may be NULL. */
MUST_CHECK enum err state_external(struct state_view *view, struct str region,
    struct arena *arena, struct value *ret_value,
    char ret_digest[SHA256_HEX_SIZE], struct diag *diag);
/* The regions that have a stream, without "*": array of text. */
MUST_CHECK enum err state_regions(struct state_view *view, struct arena *arena,
    struct value *ret, struct diag *diag);

/* The highest role (enum row_role) that somebody has in the region, or "" for any
 * one; "*" asks for all regions at once. STATE_NOTHING: none. */
MUST_CHECK enum err state_may(struct state_view *view, struct str who,
    struct str region, int *ret_role, struct diag *diag);

/* -- the change feed ------------------------------------------------------ */

/* The newest revision of a region's stream. That begins with its first object, bundle
 * or document, and ends when the region is deleted; without one it follows that of
 * "*". */
MUST_CHECK enum err state_stream_revision(struct state_view *view,
    struct str region, uint64_t *ret_revision, struct diag *diag);

struct state_feed_query {
	struct str region;
	uint64_t timeline, revision; /* that one has; 0 = nothing */
	struct value place; /* as the part before gave it; undefined = none */
	size_t bytes; /* of this part; one change more is added at most */
};
struct state_feed {
	uint64_t timeline;
	uint64_t revision; /* what one has after the last part */
	bool whole; /* all parts together are everything there is */
	struct value place; /* of the next part; undefined = this is the last */
	/* [{kind, key, value}]: kind is "bundle" (key: the region), "data"
	 * (key: a document's path; value {sha256, size}: the one that the
	 * region sees), "target" or "circuit"; value null = gone. Without
	 * tick, memory, status and proposed; of changed only the revision. A
	 * later one of the same object counts. */
	struct value changes;
};
/* What changed in the stream since `revision` of `timeline`; everything,
 * where that is no longer known or never was. Each part costs what is in it,
 * and may be of another view: what was written between them comes at the end.
 * ERR_CONFLICT: the parts so far are of no use, begin again. */
MUST_CHECK enum err state_feed(struct state_view *view,
    const struct state_feed_query *query, struct arena *arena,
    struct state_feed *ret, struct diag *diag);

struct state_change_query {
	struct str region; /* empty = all */
	uint64_t after; /* only above this revision */
	size_t limit; /* ends with the revision that reaches it */
};
/* What changed, oldest first and each once: [{revision, region, kind, key, value}], where
 * the value is the object's row as it is now, or null where it is gone (of a document
 * {sha256, size}). All of it up to `ret_revision`, from which the next call goes
 * on. ERR_NOTFOUND where some of it is no longer kept. */
MUST_CHECK enum err state_changes(struct state_view *view,
    const struct state_change_query *query, struct arena *arena,
    struct value *ret, uint64_t *ret_revision, struct diag *diag);

/* -- backups --------------------------------------------------------------- */

/* Takes a piece of a backup, in order. */
typedef enum err state_sink_fn(const void *p, size_t len, void *data,
    struct diag *diag);
struct state_backup { /* that was made */
	uint64_t revision; /* of the state */
	int64_t time; /* of its last change */
	uint64_t rows, bytes;
};
/* Writes what people wrote, and how it stands, as a file that the restore command
 * takes (backup.c); `cluster` is this one's id. Any thread; what the sink returns
 * but OK ends it. */
MUST_CHECK enum err state_backup(struct state_view *view, struct str cluster,
    state_sink_fn *sink, void *data, struct state_backup *ret,
    struct diag *diag);
/* Could the file be restored into an empty state? ERR_INVAL, ERR_VERSION. */
MUST_CHECK enum err state_judge_backup(struct str file, struct diag *diag);
/* The ids of the clusters whose state this one was before: an array of text. */
MUST_CHECK enum err state_was(struct state_view *view, struct arena *arena,
    struct value *ret, struct diag *diag);

/* -- whole states --------------------------------------------------------- */

/* Reads every row and compares them with the set hash: ERR_CORRUPT. */
MUST_CHECK enum err state_verify(struct state_view *view, struct diag *diag);
/* Appends the dump of the view (any thread), which state_check_dump compares
 * with its set hash once the view is closed: ERR_CORRUPT. */
MUST_CHECK enum err state_dump(struct state_view *view, struct buf *out,
    struct diag *diag);
MUST_CHECK enum err state_check_dump(struct str dump, struct diag *diag);
/* Replaces the state by a dump. ERR_CORRUPT or ERR_VERSION leave the old one
 * in use; waits until no view is open. */
MUST_CHECK enum err state_restore(struct state *state, struct str dump,
    struct diag *diag);
