/* Versions of data documents, and changes that wait for approval.
 *
 * The history of a document is a row of its own, so it outlives a deletion and is not
 * decoded at every tick. Each version holds a reference to its blob. */
#pragma once

#include "storage/state/state.h"

enum {
	DATA_VERSIONS_MAX = 10, /* per document */
	DATA_HISTORY_SHARE = 128, /* Old versions may use the quota divided by this. */
	DATA_DELETED_MAX = 8, /* deleted documents per scope that keep their history */
	DATA_HISTORIES_MAX = STATE_DATA_DOCS_MAX + (STATE_REGIONS_MAX + 1) * DATA_DELETED_MAX,
};

#define DATA_HISTORY(FIELD) \
	FIELD(versions, LIST, REQUIRED, "data_version items, oldest first") \
	FIELD(version, U64, REQUIRED, "active version; 0 = none") \
	FIELD(newest, U64, REQUIRED, "highest version that was assigned") \
	FIELD(time, I64, REQUIRED, "time of the last activation") \
	FIELD(dropped, I64, OPTIONAL, "when a held version was last dropped") \
	FIELD(peaks, LIST, OPTIONAL, "from the review of the active version")
WIRE_STRUCT(data_history, DATA_HISTORY)

#define DATA_VERSION(FIELD) \
	FIELD(version, U64, REQUIRED, "number") \
	FIELD(sha256, STR, OPTIONAL, "of the content; absent for a deletion") \
	FIELD(size, U64, OPTIONAL, "bytes") \
	FIELD(status, STR, REQUIRED, "applied, held, rejected or superseded") \
	FIELD(previous, U64, OPTIONAL, "version that it replaced") \
	FIELD(until, U64, OPTIONAL, "revision at which it was last replaced") \
	FIELD(polled, BOOL, OPTIONAL, "it came from the document's source") \
	FIELD(user, STR, REQUIRED, "author") \
	FIELD(time, I64, REQUIRED, "commit time") \
	FIELD(note, STR, OPTIONAL, "note from the author") \
	FIELD(from, STR, OPTIONAL, "origin of the content") \
	FIELD(approved_by, STR, OPTIONAL, "user who approved it") \
	FIELD(approval, STR, OPTIONAL, "that user's reason")
WIRE_STRUCT(data_version, DATA_VERSION)

/* The argument `review` of put_data and delete_data. */
#define DATA_REVIEW(FIELD) \
	FIELD(held, STR, OPTIONAL, "why the change must wait for approval") \
	FIELD(inconclusive, BOOL, OPTIONAL, "it waits only for lack of evidence") \
	FIELD(approval, STR, OPTIONAL, "the author's reason to apply it anyway") \
	FIELD(peaks, LIST, OPTIONAL, "earlier sizes of the targets that it shrinks") \
	FIELD(purge, BOOL, OPTIONAL, "a deletion also removes the versions")
WIRE_STRUCT(data_review, DATA_REVIEW)

/* The field `held` of a document or a bundle source. */
#define HELD_CHANGE(FIELD) \
	FIELD(version, U64, REQUIRED, "version that waits") \
	FIELD(reason, STR, REQUIRED, "finding of the dry run") \
	FIELD(retry, BOOL, OPTIONAL, "each poll repeats the inconclusive dry run") \
	FIELD(time, I64, REQUIRED, "commit time") \
	FIELD(revision, U64, REQUIRED, "revision of that commit")
WIRE_STRUCT(held_change, HELD_CHANGE)

/* Reads the versions of a history row, which they borrow from, and returns their number. */
size_t data_versions_read(struct value history, struct data_version ret[DATA_VERSIONS_MAX]);

/* Returns the digest of the content that a document's source served last. It differs from
 * the document's own after a rollback, and while that content is held or rejected. */
struct str data_fetched_sha256(const struct row_document *document);

/* Lists the rows of the documents and bundle sources that have a held version. */
[[nodiscard]] enum err state_held_changes(struct state_view *view, struct arena *arena,
    struct value *ret, struct diag *diag);

/* Gets the history row of a document. It is empty before a source has
 * delivered. Returns ERR_NOTFOUND if the path is unknown. */
[[nodiscard]] enum err state_data_history(struct state_view *view, struct scope scope,
    struct str path, struct arena *arena, struct value *ret, struct diag *diag);
