/* Inside of history: records as bytes, chapters, and what packs them. */
#pragma once

#include <pthread.h>

#include "storage/history/history.h"

enum {
	BATCH_HEADER = 16,
	BATCH_BYTES =
	    1 << 20, /* of records; what is more goes into the next one */
	CHAPTER_BYTES = 8 << 20, /* then the next one begins */
	CHAPTER_S = 6 * 3600, /* the same */
	CHAPTER_MAX = CHAPTER_BYTES + 2 * (BATCH_BYTES + HISTORY_BODY_MAX),
	CHAPTER_NAMES_MAX = 4096, /* digests that one remembers */
	FRAME_BYTES = 512 << 10, /* that are packed together */
	HISTORY_PATH_MAX = 4200,
};

/* -- bytes (record.c) --------------------------------------------------------- */

/* What is left of some bytes. Behind the first piece that is not there all others are
 * empty, and `bad` is set. */
struct piece {
	const char *p, *end;
	bool bad;
};
struct piece piece_of(struct str bytes);
uint32_t piece_u32(struct piece *piece);
uint64_t piece_u64(struct piece *piece);
struct str piece_bytes(struct piece *piece, size_t n);
/* With its length before it. */
struct str piece_text(struct piece *piece, size_t max);
void text_put(struct str text, struct buf *out);

void record_put(const struct history_record *record, struct buf *out);
/* Takes the next one off; false at the end, and where there is none. */
bool record_take(struct str *bytes, struct history_record *ret);

/* Records as they are appended to a file: with a header that tells whether all of them
 * are there. */
void batch_put(struct str records, struct buf *out);
/* Takes the next one off; false where it is not whole. */
bool batch_take(struct str *bytes, struct str *ret_records);

/* -- packing (pack.c) ---------------------------------------------------------- */

void pack_add(struct str bytes, struct buf *out);
/* Appends exactly `size` bytes. ERR_CORRUPT. */
MUST_CHECK enum err pack_undo(struct str packed, size_t size, struct buf *out,
    struct diag *diag);

/* -- chapters (chapter.c) ------------------------------------------------------ */

struct chapter {
	struct history_record first, last; /* without texts */
	uint64_t records;
	unsigned kinds; /* that there are: 1 << kind */
	uint64_t bytes; /* of the file */
	bool packed;
	struct map names; /* digests of its records; the keys are its own */
};

/* Records in memory. */
struct loaded {
	struct buf bytes;
	VEC(struct history_record) records; /* they borrow from it */
};
void loaded_fini(struct loaded *loaded);

/* Counts a record that is written to it. */
void chapter_note(struct chapter *chapter, const struct history_record *record);
/* Moves what the second one counts, which follows it, to the first. */
void chapter_join(struct chapter *chapter, struct chapter *more);
void chapter_fini(struct chapter *chapter);

/* Reads the records of a file as it is appended to, as far as they are whole; the bytes
 * are the caller's. Returns how many bytes that are. */
size_t chapter_scan(struct str file, struct loaded *ret);
/* The packed file of such records, which end up in another order. */
void chapter_pack(const struct chapter *chapter, struct loaded *loaded,
    struct buf *ret_file);
/* What a packed file says of itself. ERR_CORRUPT. */
MUST_CHECK enum err chapter_peek(struct str file, struct chapter *ret,
    struct diag *diag);
/* Those of its records that the query may want, in their order. ERR_CORRUPT. */
MUST_CHECK enum err chapter_unpack(struct str file,
    const struct history_query *query, struct loaded *ret, struct diag *diag);

/* -- all of it (history.c) ------------------------------------------------------ */

struct named {
	uint64_t bytes; /* of the file; 0 = nobody has it any more */
	bool fresh; /* the record that names it may be on its way */
	char digest[SHA256_HEX_SIZE];
};

struct history {
	char *dir;
	struct history_options options;
	/* Of the thread that adds: */
	struct history_record last;
	struct buf waiting;
	struct chapter written; /* what waits */
	int fd; /* the chapter that is written; -1 = none */
	pthread_mutex_t keeping; /* two must not write one file; taken before `lock` */
	pthread_mutex_t lock; /* of what follows */
	VEC(struct chapter *) chapters; /* the oldest first */
	struct map named; /* digest -> struct named */
	uint64_t damaged;
};

void history_path(const struct history *history, uint64_t number, bool packed,
    char path[HISTORY_PATH_MAX]);
void history_named_path(const struct history *history, const char *digest,
    char path[HISTORY_PATH_MAX]);
