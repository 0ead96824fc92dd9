/* Error codes, and diagnostics that carry an error's message and source location. */
#pragma once

#include <stdarg.h>
#include <stddef.h>

#include "base/macros.h"

enum err {
	OK = 0,
#define X(name, text, remedy) ERR_##name,
#include "base/err.def"
#undef X
};
enum { /* This is a separate enum so that an exhaustive switch needs no default. */
	ERR__COUNT = 1
#define X(name, text, remedy) +1
#include "base/err.def"
#undef X
};

enum {
	DIAG_FILE_MAX = 256, /* buffer size for the file name */
	DIAG_TEXT_MAX = 1024, /* buffer size for the message */
};

/* Details of an error. The function that detects the error fills it once, and
 * its callers pass it along. A zeroed diag is empty. */
struct diag {
	enum err code;
	unsigned row, col; /* 1-based; 0 if unknown */
	char file[DIAG_FILE_MAX]; /* empty if unknown */
	char text[DIAG_TEXT_MAX];
};

/* Returns the name of `e` without its prefix ("NOTLEADER", "OK"). */
const char *err_name(enum err e);
/* Returns a static, human-readable description of `e`. */
const char *err_text(enum err e);
/* Returns the code with this name, or ERR_INVAL if the name is unknown. */
enum err err_from_name(const char *name);

/* Fills `diag` (which may be NULL) and returns `e`, so that one can write
 * `return err_set(diag, ERR_LIMIT, "...")`. */
enum err err_set(struct diag *diag, enum err e, const char *fmt, ...) PRINTF_LIKE(3, 4);
/* Works like err_set() and also records a location. `file` may be NULL; `row`
 * and `col` may be 0. */
enum err err_at(struct diag *diag, enum err e, const char *file, unsigned row, unsigned col,
    const char *fmt, ...) PRINTF_LIKE(6, 7);
/* Sets the message "<context>: <strerror(errno)>" and returns ERR_IO. */
enum err err_errno(struct diag *diag, const char *context);

/* Writes "file:row:col: text" to `out`, omitting unknown parts and truncating
 * to `size`. */
void diag_format(const struct diag *diag, char *out, size_t size);
