/* JSON encoder whose output is byte-identical to Go's encoding/json.
 *
 * Each write function takes its start position in the buffer and returns its
 * end position. The buffer's length is updated only before calling code that
 * needs it. */
#include <assert.h>

#include "value/json_scan.h"
#include "value/number.h"

/* Extra bytes reserved for an inline number, punctuation and over-reads by
 * json_text_end(). */
enum { SLACK = 8 + MAX((int)JSON_PAD, (int)VALUE_NUMBER_TEXT) };

/* Classes of the non-control bytes in a string. */
enum { PLAIN, ESCAPED, HTML, SEPARATOR /* may start U+2028 or U+2029 */ };
static const unsigned char class[256] = {
	['"'] = ESCAPED,
	['\\'] = ESCAPED,
	['<'] = HTML,
	['>'] = HTML,
	['&'] = HTML,
	[0xe2] = SEPARATOR,
};

/* Returns true if U+2028 or U+2029 is at offset `i`. */
static bool
is_separator(struct str s, size_t i)
{
	return s.len - i >= 3 && (unsigned char)s.p[i + 1] == 0x80 &&
	    ((unsigned char)s.p[i + 2] & 0xfe) == 0xa8;
}

static void
write_escape(unsigned char c, struct buf *out)
{
	static const char letters[0x20] = {
		['\b'] = 'b',
		['\f'] = 'f',
		['\n'] = 'n',
		['\r'] = 'r',
		['\t'] = 't',
	};

	if (c == '"' || c == '\\') {
		char text[2] = { '\\', (char)c };

		buf_add(out, text, 2);
	} else if (c < 0x20 && letters[c] != 0) {
		char text[2] = { '\\', letters[c] };

		buf_add(out, text, 2);
	} else {
		buf_printf(out, "\\u%04x", c);
	}
}

/* Writes the string from offset `i` on, with escaping. */
static void
write_rest(struct str s, size_t i, unsigned flags, struct buf *out)
{
	bool html = (flags & JSON_HTML_ESCAPE) != 0;
	size_t done = i;

	while (i < s.len) {
		unsigned char c = (unsigned char)s.p[i];
		bool wide = class[c] == SEPARATOR && is_separator(s, i);

		if (c >= 0x20 && !wide && class[c] != ESCAPED && !(class[c] == HTML && html)) {
			i++;
			continue;
		}
		buf_add(out, s.p + done, i - done);
		if (wide)
			buf_printf(out, "\\u202%c", '8' + ((unsigned char)s.p[i + 2] & 1));
		else
			write_escape(c, out);
		i += wide ? 3 : 1;
		done = i;
	}
	buf_add(out, s.p + done, s.len - done);
}

/* Copies a string and returns true if it has no special bytes. Bytes are
 * checked while in registers, because reloading them would stall. The last
 * chunk overlaps the previous one so that nothing outside the string is read. */
static ALWAYS_INLINE bool
copy_plain(char *to, const char *from, size_t n)
{
	uint64_t a, b;
	uint32_t first, last;

	if (n >= sizeof(a)) {
		for (; n > 2 * sizeof(a); n -= sizeof(a)) {
			memcpy(&a, from, sizeof(a));
			memcpy(to, &a, sizeof(a));
			if (json_has_specials(a, a))
				return false;
			from += sizeof(a);
			to += sizeof(a);
		}
		memcpy(&a, from, sizeof(a));
		memcpy(&b, from + n - sizeof(b), sizeof(b));
		memcpy(to, &a, sizeof(a));
		memcpy(to + n - sizeof(b), &b, sizeof(b));
		return !json_has_specials(a, b);
	}
	if (n >= sizeof(first)) {
		memcpy(&first, from, sizeof(first));
		memcpy(&last, from + n - sizeof(last), sizeof(last));
		memcpy(to, &first, sizeof(first));
		memcpy(to + n - sizeof(last), &last, sizeof(last));
	} else if (n > 0) {
		unsigned char x = (unsigned char)from[0];
		unsigned char y = (unsigned char)from[n / 2];
		unsigned char z = (unsigned char)from[n - 1];

		to[0] = (char)x;
		to[n / 2] = (char)y;
		to[n - 1] = (char)z;
		first = last = x * 0x01010000u | (uint32_t)y << 8 | z;
	} else {
		return true;
	}
	a = (uint64_t)last << 32 | first;
	return !json_has_specials(a, a);
}

struct writer {
	struct buf *out;
	char *end; /* end of the buffer's capacity */
	unsigned flags, depth;
};

/* Sets the buffer's length to `p`, so that buf functions can append. */
static inline struct buf *
sync_length(struct writer *w, char *p)
{
	w->out->len = (size_t)(p - w->out->data);
	return w->out;
}

/* Reserves `more` bytes and returns the write position. */
static char *
resume(struct writer *w, size_t more)
{
	buf_reserve(w->out, more + SLACK);
	w->end = w->out->data + w->out->cap;
	return w->out->data + w->out->len;
}

static inline char *
reserve(struct writer *w, char *p, size_t more)
{
	if (LIKELY((size_t)(w->end - p) >= more + SLACK))
		return p;
	sync_length(w, p);
	return resume(w, more);
}

static __attribute__((noinline)) char *
write_escaped(struct writer *w, char *p, struct str s)
{
	size_t plain = 0;

	if ((w->flags & JSON_HTML_ESCAPE) == 0 && s.len > 0) {
		memcpy(p, s.p, s.len);
		memset(p + s.len, '"', JSON_PAD);
		plain = (size_t)(json_text_end(p) - p);
	}
	write_rest(s, plain, w->flags, sync_length(w, p + plain));
	return resume(w, 0);
}

static ALWAYS_INLINE char *
write_string(struct writer *w, char *p, struct str s)
{
	p = reserve(w, p, s.len);
	*p++ = '"';
	if (LIKELY((w->flags & JSON_HTML_ESCAPE) == 0 && copy_plain(p, s.p, s.len)))
		p += s.len;
	else
		p = write_escaped(w, p, s);
	*p = '"';
	return p + 1;
}

static __attribute__((noinline)) char *
write_line(struct writer *w, char *p, unsigned depth)
{
	p = reserve(w, p, 2 * (size_t)depth);
	*p++ = '\n';
	return (char *)memset(p, ' ', 2 * (size_t)depth) + 2 * (size_t)depth;
}

static char *write_items(struct writer *w, char *p, const struct value *v);
static char *write_object(struct writer *w, char *p, const struct value *v);

static ALWAYS_INLINE char *
write_value(struct writer *w, char *p, const struct value *v)
{
	static const struct {
		char text[7];
		uint8_t len;
	} literals[] = { [VALUE_NULL] = { "null", 4 },
		[VALUE_FALSE] = { "false", 5 },
		[VALUE_TRUE] = { "true", 4 } };

	if (v->tag == VALUE_STRING)
		return write_string(w, p, value_str(*v));
	if (v->tag == VALUE_OBJECT)
		return write_object(w, p, v);
	if (v->tag >= VALUE_ARRAY)
		return write_items(w, p, v);
	p = reserve(w, p, v->len);
	if (v->tag == VALUE_INT)
		return p + int64_format(v->i, p);
	if (v->tag == VALUE_NUM && v->len == 0)
		return p + number_format(*v, p);
	if (v->tag == VALUE_NUM)
		return (char *)memcpy(p, v->text, v->len) + v->len;
	assert(v->tag != VALUE_UNDEFINED);
	memcpy(p, &literals[v->tag], sizeof(literals[0]));
	return p + literals[v->tag].len;
}

/* Closes a collection, overwriting the comma after its last element. */
static inline char *
write_end(struct writer *w, char *p, uint32_t n, char bracket)
{
	w->depth--;
	p -= n > 0;
	if ((w->flags & JSON_INDENT) != 0 && n > 0)
		p = write_line(w, p, w->depth);
	p = reserve(w, p, 0);
	*p = bracket;
	return p + 1;
}

static char *
write_items(struct writer *w, char *p, const struct value *v)
{
	p = reserve(w, p, 0);
	*p++ = '[';
	w->depth++;
	for (uint32_t i = 0; i < v->len; i++) {
		if ((w->flags & JSON_INDENT) != 0)
			p = write_line(w, p, w->depth);
		p = write_value(w, p, &v->items[i]);
		*p++ = ',';
	}
	return write_end(w, p, v->len, ']');
}

/* Writes an object that has non-string keys. */
static __attribute__((noinline)) char *
write_converted(struct writer *w, char *p, const struct value *v)
{
	struct arena *arena = arena_new();
	struct value converted = value_to_json_value(arena, *v);

	p = write_object(w, p, &converted);
	arena_free(arena);
	return p;
}

static char *
write_object(struct writer *w, char *p, const struct value *v)
{
	const struct value_pair *pair = v->pairs;

	/* Keys are sorted by type, so checking the first and last covers all of
	 * them. */
	if (v->len > 0 &&
	    (pair[0].key.tag != VALUE_STRING || pair[v->len - 1].key.tag != VALUE_STRING))
		return write_converted(w, p, v);
	p = reserve(w, p, 0);
	*p++ = '{';
	w->depth++;
	for (uint32_t left = v->len; left > 0; left--, pair++) {
		if ((w->flags & JSON_INDENT) != 0)
			p = write_line(w, p, w->depth);
		p = write_string(w, p, value_str(pair->key));
		*p++ = ':';
		if ((w->flags & JSON_INDENT) != 0)
			*p++ = ' ';
		p = write_value(w, p, &pair->val);
		*p++ = ',';
	}
	return write_end(w, p, v->len, '}');
}

void
value_to_json(struct value v, unsigned flags, struct buf *out)
{
	struct writer w = { .out = out, .flags = flags };

	sync_length(&w, write_value(&w, resume(&w, 0), &v));
}
