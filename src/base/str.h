/* Length-delimited byte strings: a borrowed slice (`struct str`) and a growable
 * buffer (`struct buf`). Both may contain NUL bytes. */
#pragma once

#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/macros.h"

struct arena;

/* A slice that borrows its bytes. `{ NULL, 0 }` is a valid empty slice. */
struct str {
	const char *p;
	size_t len;
};

#define STR(literal) ((struct str){ "" literal, sizeof(literal) - 1 })
#define STR_FMT "%.*s"
#define STR_ARG(s) (int)(s).len, (s).p

/* Returns a slice of `len` bytes at `p`. */
static inline struct str
str_from(const char *p, size_t len)
{
	return (struct str){ p, len };
}

/* Returns a slice of a C string, without the NUL. */
static inline struct str
str_from_c(const char *s)
{
	return (struct str){ s, strlen(s) };
}

/* Returns true if both slices have equal contents. */
static inline bool
str_eq(struct str a, struct str b)
{
	return a.len == b.len && (a.len == 0 || memcmp(a.p, b.p, a.len) == 0);
}

/* Returns true if the slice equals the C string. */
static inline bool
str_eq_c(struct str a, const char *b)
{
	return str_eq(a, str_from_c(b));
}

/* Compares bytewise like memcmp(). A prefix sorts before the longer string. */
int str_cmp(struct str a, struct str b);
/* Compares two `const char *` elements for qsort(). */
int str_sort_c(const void *a, const void *b);

/* Returns true if `s` starts with `prefix`. */
bool str_starts_with(struct str s, struct str prefix);

/* Returns true if `s` ends with `suffix`. */
bool str_ends_with(struct str s, struct str suffix);
/* Returns true if `path` starts with `folder` and a slash, as the keys of a
 * region do. */
bool str_is_below(struct str path, struct str folder);
/* Returns true if `s` matches [A-Za-z_][A-Za-z0-9_]*. */
bool str_is_identifier(struct str s);
/* Parses decimal digits, allowing leading zeros. Returns false for empty input,
 * other characters or overflow. */
bool str_to_u64(struct str digits, uint64_t *ret);
/* Returns the offset of the first `needle` at or after `from`, or -1. */
ptrdiff_t str_find(struct str s, struct str needle, size_t from);

/* Returns a NUL-terminated copy in `arena`. */
struct str str_copy(struct arena *arena, struct str s);

/* Decodes "~0" and "~1" in a component of a JSON Pointer (RFC 6901), into `arena`. */
struct str str_unescape_pointer(struct arena *arena, struct str part);

enum { STR_DISTANCE_MAX = 64 }; /* bytes compared by str_distance() */
/* Returns the Damerau-Levenshtein edit distance (optimal string alignment) of
 * the first STR_DISTANCE_MAX bytes. */
unsigned str_distance(struct str a, struct str b);

/* A growable heap buffer. A zeroed buf is empty. */
struct buf {
	char *data; /* NULL until the first write */
	size_t len, cap;
};

/* Frees the memory and leaves the buffer empty. */
void buf_fini(struct buf *buf);

/* Empties the buffer but keeps its memory. */
void buf_clear(struct buf *buf);

/* Ensures capacity for `more` additional bytes. May move the data. */
void buf_reserve(struct buf *buf, size_t more);

/* Appends a C string, without the NUL. */
void buf_add_c(struct buf *buf, const char *s);

/* Appends formatted text. */
void buf_printf(struct buf *buf, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Appends formatted text from a va_list. */
void buf_vprintf(struct buf *buf, const char *fmt, va_list ap) PRINTF_LIKE(2, 0);
/* Returns the contents as a C string, valid until the buffer changes. */
const char *buf_cstr(struct buf *buf);
/* Returns the NUL-terminated contents and empties the buffer. The caller frees
 * them with mem_free(). */
char *buf_take(struct buf *buf);
/* Returns the NUL-terminated contents in `arena`, and frees the buffer as buf_fini() does. */
struct str buf_move(struct arena *arena, struct buf *buf);
/* Appends `text` percent-encoded (RFC 3986), except ASCII letters, digits and the bytes in
 * `keep`. */
void buf_add_percent_encoded(struct buf *buf, struct str text, const char *keep);

/* Appends `len` bytes. */
static inline void
buf_add(struct buf *buf, const void *p, size_t len)
{
	if (len == 0)
		return;
	if (buf->cap - buf->len < len)
		buf_reserve(buf, len);
	memcpy(buf->data + buf->len, p, len);
	buf->len += len;
}

/* Appends a slice. */
static inline void
buf_add_str(struct buf *buf, struct str s)
{
	buf_add(buf, s.p, s.len);
}

/* Appends one byte. */
static inline void
buf_add_byte(struct buf *buf, char c)
{
	if (buf->len == buf->cap)
		buf_reserve(buf, 1);
	buf->data[buf->len++] = c;
}

/* Returns a slice of the contents, valid until the buffer changes. */
static inline struct str
buf_str(const struct buf *buf)
{
	return (struct str){ buf->data == NULL ? "" : buf->data, buf->len };
}
