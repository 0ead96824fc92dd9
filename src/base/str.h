/* Byte strings with a length: a borrowed slice, and a growing buffer.
 *
 * A NUL byte is data like any other. */
#pragma once

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/macros.h"

/* A slice that borrows its bytes. `{ NULL, 0 }` is the empty one. */
struct str {
	const char *p;
	size_t len;
};

#define STR(literal) ((struct str){ "" literal, sizeof(literal) - 1 })
#define STR_FMT "%.*s"
#define STR_ARG(s) (int)(s).len, (s).p

static inline struct str
str_from(const char *p, size_t len)
{
	return (struct str){ p, len };
}

static inline struct str
str_from_c(const char *s)
{
	return (struct str){ s, strlen(s) };
}

static inline bool
str_eq(struct str a, struct str b)
{
	return a.len == b.len && (a.len == 0 || memcmp(a.p, b.p, a.len) == 0);
}

static inline bool
str_eq_c(struct str a, const char *b)
{
	return str_eq(a, str_from_c(b));
}

/* Bytewise, the shorter first: < 0, 0, > 0. */
int str_cmp(struct str a, struct str b);
/* Of two `const char *`, for qsort. */
int str_sort_c(const void *a, const void *b);
bool str_starts_with(struct str s, struct str prefix);
bool str_ends_with(struct str s, struct str suffix);
/* Is it something in the folder, FOLDER/...? So keys of a region begin. */
bool str_is_below(struct str path, struct str folder);
/* Letters, digits and _, of which no digit is the first? */
bool str_is_word(struct str s);
/* A number of digits only, which may begin with zeros. False where there are none, or
 * other bytes, or it does not fit. */
bool str_to_u64(struct str digits, uint64_t *ret);
/* The offset of the first `needle` at or after `from`, or -1. */
ptrdiff_t str_find(struct str s, struct str needle, size_t from);

enum { STR_DISTANCE_MAX = 64 }; /* bytes of a name that are compared */
/* How many bytes of one must be changed, added, left out or exchanged with their
 * neighbour to give the other (Damerau 1964); of longer names only the beginnings
 * count. For "did you mean". */
unsigned str_distance(struct str a, struct str b);

/* A growing buffer on the heap. Starts zeroed. */
struct buf {
	char *data; /* NULL while empty */
	size_t len, cap;
};

void buf_fini(struct buf *buf);
void buf_clear(struct buf *buf); /* keeps the memory */
void buf_reserve(struct buf *buf, size_t more);
void buf_add_c(struct buf *buf, const char *s);
void buf_printf(struct buf *buf, const char *fmt, ...) PRINTF_LIKE(2, 3);
void buf_vprintf(struct buf *buf, const char *fmt, va_list ap)
    PRINTF_LIKE(2, 0);
/* The content with a NUL behind it; the buffer keeps it. */
const char *buf_cstr(struct buf *buf);
/* Gives the bytes (NUL behind them) to the caller, who frees them with
 * mem_free; the buffer is empty afterwards. */
char *buf_take(struct buf *buf);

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

static inline void
buf_add_str(struct buf *buf, struct str s)
{
	buf_add(buf, s.p, s.len);
}

static inline void
buf_add_byte(struct buf *buf, char c)
{
	if (buf->len == buf->cap)
		buf_reserve(buf, 1);
	buf->data[buf->len++] = c;
}

static inline struct str
buf_str(const struct buf *buf)
{
	return (struct str){ buf->data == NULL ? "" : buf->data, buf->len };
}
