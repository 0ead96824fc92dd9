/* String slice operations, Damerau-Levenshtein edit distance and the growable
 * byte buffer. */
#include "base/str.h"

#include <assert.h>
#include <stdint.h>
#include <stdio.h>

#include "base/arena.h"
#include "base/ascii.h"
#include "base/mem.h"

int
str_cmp(struct str a, struct str b)
{
	size_t n = MIN(a.len, b.len);
	int c = n == 0 ? 0 : memcmp(a.p, b.p, n);

	if (c != 0)
		return c;
	return (a.len > b.len) - (a.len < b.len);
}

int
str_sort_c(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

bool
str_starts_with(struct str s, struct str prefix)
{
	return s.len >= prefix.len && str_eq(str_from(s.p, prefix.len), prefix);
}

bool
str_ends_with(struct str s, struct str suffix)
{
	return s.len >= suffix.len &&
	    str_eq(str_from(s.p + s.len - suffix.len, suffix.len), suffix);
}

bool
str_is_below(struct str path, struct str folder)
{
	return path.len > folder.len && path.p[folder.len] == '/' && str_starts_with(path, folder);
}

bool
str_is_identifier(struct str s)
{
	/* Bitmap of identifier characters: digits, letters and the underscore. */
	static const uint64_t identifier_chars[4] = { 0x03ff000000000000, 0x07fffffe87fffffe };
	uint64_t all = 1;

	for (size_t i = 0; i < s.len; i++) {
		unsigned char c = (unsigned char)s.p[i];

		all &= identifier_chars[c / 64] >> c % 64;
	}
	return all != 0 && s.len > 0 && !ascii_is_digit(s.p[0]);
}

bool
str_to_u64(struct str digits, uint64_t *ret)
{
	uint64_t u = 0;

	for (size_t i = 0; i < digits.len; i++) {
		uint64_t digit = (uint64_t)(digits.p[i] - '0');

		if (digit > 9 || u > (UINT64_MAX - digit) / 10)
			return false;
		u = u * 10 + digit;
	}
	if (digits.len == 0)
		return false;
	*ret = u;
	return true;
}

ptrdiff_t
str_find(struct str s, struct str needle, size_t from)
{
	const char *hit;

	if (from > s.len)
		return -1;
	if (needle.len == 0)
		return (ptrdiff_t)from;
	if (needle.len > s.len - from)
		return -1; /* An empty slice may have a NULL pointer. */
	/* Prefer memchr(): sanitizers check the whole remainder on every
	 * memmem() call. */
	hit = needle.len == 1 ? memchr(s.p + from, needle.p[0], s.len - from) :
				memmem(s.p + from, s.len - from, needle.p, needle.len);
	return hit == NULL ? -1 : hit - s.p;
}

unsigned
str_distance(struct str a, struct str b)
{
	unsigned rows[3][STR_DISTANCE_MAX + 1];
	unsigned *older = rows[0], *last = rows[1], *row = rows[2], *next;

	a.len = MIN(a.len, (size_t)STR_DISTANCE_MAX);
	b.len = MIN(b.len, (size_t)STR_DISTANCE_MAX);
	for (size_t k = 0; k <= b.len; k++)
		last[k] = (unsigned)k;
	for (size_t i = 1; i <= a.len; i++) {
		row[0] = (unsigned)i;
		for (size_t k = 1; k <= b.len; k++) {
			row[k] = MIN(MIN(last[k], row[k - 1]) + 1,
			    last[k - 1] + (a.p[i - 1] != b.p[k - 1]));
			if (i > 1 && k > 1 && a.p[i - 1] == b.p[k - 2] && a.p[i - 2] == b.p[k - 1])
				row[k] = MIN(row[k], older[k - 2] + 1);
		}
		next = older;
		older = last;
		last = row;
		row = next;
	}
	return last[b.len];
}

void
buf_fini(struct buf *buf)
{
	mem_free(buf->data);
	*buf = (struct buf){ 0 };
}

void
buf_clear(struct buf *buf)
{
	buf->len = 0;
}

void
buf_reserve(struct buf *buf, size_t more)
{
	size_t cap = buf->cap;

	assert(more <= SIZE_MAX / 4 && buf->len <= SIZE_MAX / 4);
	if (buf->cap - buf->len >= more)
		return;
	if (cap < 64)
		cap = 64;
	while (cap - buf->len < more)
		cap *= 2;
	buf->data = mem_realloc(buf->data, cap);
	buf->cap = cap;
}

void
buf_add_c(struct buf *buf, const char *s)
{
	buf_add(buf, s, strlen(s));
}

void
buf_vprintf(struct buf *buf, const char *fmt, va_list ap)
{
	va_list again;
	size_t room = buf->cap - buf->len;
	int len;

	va_copy(again, ap);
	len = vsnprintf(room == 0 ? NULL : buf->data + buf->len, room, fmt, ap);
	assert(len >= 0);
	if ((size_t)len >= room) {
		buf_reserve(buf, (size_t)len + 1);
		(void)vsnprintf(buf->data + buf->len, (size_t)len + 1, fmt, again);
	}
	buf->len += (size_t)len;
	va_end(again);
}

void
buf_printf(struct buf *buf, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(buf, fmt, ap);
	va_end(ap);
}

const char *
buf_cstr(struct buf *buf)
{
	buf_reserve(buf, 1);
	buf->data[buf->len] = '\0';
	return buf->data;
}

char *
buf_take(struct buf *buf)
{
	char *data;

	(void)buf_cstr(buf);
	data = buf->data;
	*buf = (struct buf){ 0 };
	return data;
}

struct str
str_copy(struct arena *arena, struct str s)
{
	return str_from(arena_strndup(arena, s.p, s.len), s.len);
}

struct str
str_unescape_pointer(struct arena *arena, struct str part)
{
	char *out = arena_alloc(arena, part.len + 1);
	size_t n = 0;

	for (size_t i = 0; i < part.len; i++) {
		char c = part.p[i];

		if (c == '~' && i + 1 < part.len && (part.p[i + 1] == '0' || part.p[i + 1] == '1'))
			c = part.p[++i] == '0' ? '~' : '/';
		out[n++] = c;
	}
	return str_from(out, n);
}

struct str
buf_move(struct arena *arena, struct buf *buf)
{
	struct str text = str_copy(arena, buf_str(buf));

	buf_fini(buf);
	return text;
}

void
buf_add_percent_encoded(struct buf *buf, struct str text, const char *keep)
{
	for (size_t i = 0; i < text.len; i++) {
		unsigned char c = (unsigned char)text.p[i];

		if (ascii_is_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
		    (c != '\0' && strchr(keep, c) != NULL))
			buf_add_byte(buf, (char)c);
		else
			buf_printf(buf, "%%%02X", c);
	}
}
