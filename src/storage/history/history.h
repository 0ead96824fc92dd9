/* The front door of history: what was decided, and of what it was made, as each member
 * keeps it for itself.
 *
 * The state has the newest decisions, and only those. Here are all of the last days, in
 * files that this member alone writes: records are appended as entries are applied, and
 * packed together once there are many. The oldest go first, by age and where there is no
 * more room. Nothing is synced before it is packed: what the machine itself loses are
 * some seconds, and a record that was cut off ends its file.
 *
 *	DIRECTORY/NUMBER	a chapter of history, as it is written; the number is that
 *				of its first record
 *	DIRECTORY/NUMBER.pack	the same, packed
 *	DIRECTORY/named/DIGEST	a bundle, or documents, that records name: it stays as long
 *				as they do
 *
 * To read what was decided in a region since yesterday, in order:
 *
 *	const struct history_query query = { .region = STR("eu"), .from_ns = yesterday };
 *	struct history_reader *reader = history_read(history, &query);
 *	struct history_record record;
 *
 *	while (history_next(reader, &record))
 *		...
 *	history_reader_free(reader);
 *
 * and what a record names with history_named(). A body is a row of src/row, see
 * HISTORY_KINDS; the signals of the same days are closed slots (src/signal). Other
 * programs get all of it by the controller's commands `history` (with whole and
 * minutes), `history named` and `history signals`.
 *
 * One thread adds and writes, one packs; any may read. */
#pragma once

#include "base/base.h"

/* X(ident, word, what): the body, an object in MessagePack. */
#define HISTORY_KINDS(X) \
	X(DECISION, "decision", "of an object: a row of the kind past") \
	X(GAP, "gap", \
	    "of the key *: this member was away, and may lack some of what was " \
	    "decided since the record before this one") \
	X(MINUTE, "minute", "of the key REGION/*: a row of the kind minute")

enum history_kind {
#define X(ident, word, what) HISTORY_##ident,
	HISTORY_KINDS(X)
#undef X
};
enum {
	HISTORY__COUNT = 0
#define X(ident, word, what) +1
	HISTORY_KINDS(X)
#undef X
};

enum {
	HISTORY_KEY_MAX = 1024, /* bytes */
	HISTORY_BODY_MAX = 1 << 20, /* the same; longer ones are not kept */
	HISTORY_NAMES = 2, /* of one record: its bundle, and its documents */
	HISTORY_NAMED_MAX = 64 << 20, /* bytes of a bundle, or of documents */
};

struct history_record {
	enum history_kind kind;
	uint64_t number; /* from 1, as this member added them */
	/* Of the state, where all members have the same: the third of several that
	 * one entry made. */
	uint64_t timeline, revision;
	uint32_t place;
	int64_t time_ns; /* committed */
	struct str key; /* of the object; "*" = of none */
	struct str names[HISTORY_NAMES]; /* digests; "" = none */
	struct str body;
};

struct history;

struct history_options {
	uint64_t max_bytes; /* of all files; at least 1 MiB */
	int64_t keep_ns; /* how long */
};

/* Takes over what is in the directory, which is made where there is none. */
MUST_CHECK enum err history_open(const char *dir,
    const struct history_options *options, struct history **ret,
    struct diag *diag);
/* No reader may be left. NULL is fine. */
void history_close(struct history *history);

/* -- writing ----------------------------------------------------------------- */

/* Puts a record behind the others, with the next number. One that is there already, for
 * an entry is applied again, is passed over. */
void history_add(struct history *history, const struct history_record *record);
/* Writes what was added. Where that cannot be done it is lost, and the next records are
 * tried again. */
MUST_CHECK enum err history_write(struct history *history, struct diag *diag);
/* The newest record that was added, without texts; number 0 = there is none. */
struct history_record history_last(const struct history *history);

/* -- on a worker ------------------------------------------------------------- */

/* Packs what is to be packed, and removes what is too old or has no room. */
MUST_CHECK enum err history_work(struct history *history, int64_t now_ns,
    struct diag *diag);
/* Something that records name and that is not here yet; false where there is nothing. */
bool history_lacks(struct history *history, char ret[SHA256_HEX_SIZE]);
/* Is it here? Then it stays as if it were kept now. */
bool history_has(struct history *history, const char *digest);
/* Keeps it; empty bytes = nobody has it any more, and it is not asked for again. What no
 * record names yet outlasts one history_work(), also behind history_open(). */
MUST_CHECK enum err history_keep(struct history *history, const char *digest,
    struct str bytes, struct diag *diag);

/* -- reading ----------------------------------------------------------------- */

struct history_query {
	struct str key; /* only of this object; "" = of all */
	struct str region; /* only of its objects; "" = of all */
	struct str named; /* only those that name this digest; "" = all */
	unsigned kinds; /* only of these, 1 << HISTORY_GAP ...; 0 = all */
	int64_t from_ns, to_ns; /* from <= time < to; to 0 = until now */
	uint64_t after; /* only behind this number */
	bool newest_first; /* then only before it, where it is not 0 */
};

struct history_reader;

/* The query is copied. */
struct history_reader *history_read(struct history *history,
    const struct history_query *query);
/* The next record, which lives until the next call; false at the end. Chapters that are
 * damaged, or were removed meanwhile, are passed over. */
bool history_next(struct history_reader *reader, struct history_record *ret);
void history_reader_free(struct history_reader *reader); /* NULL is fine */

/* Appends a bundle's archive, or documents as JSON. ERR_NOTFOUND where they are not here. */
MUST_CHECK enum err history_named(struct history *history, struct str digest,
    struct buf *ret, struct diag *diag);

struct history_counts {
	uint64_t records, bytes;
	uint64_t named_bytes; /* of these, what records name */
	int64_t from_ns; /* of the oldest record; 0 = there is none */
	uint64_t damaged; /* files that could not be read when it was opened */
};
struct history_counts history_counts(struct history *history);
