/* JSON text to values, in one pass.
 *
 * The whole text is copied into the arena once, and strings are slices of that
 * copy: a string with escapes is unescaped in place, since an escape is never
 * shorter than what it stands for. The exception are bytes that are no UTF-8,
 * which grow into U+FFFD: such a string gets its own memory. Elements wait on one
 * stack until their container closes, above a note of the one around it: so there is
 * one loop and no recursion. Keys are expected to come as they did before, and are then
 * neither searched nor sorted: see json_shape.h.
 *
 * Where only parts are wanted, the others are left to json_skip(); if that does not say
 * yes, all is read again from the beginning. So there is one source of errors.
 *
 * Each function that reads takes the place where it begins and returns the one where
 * it ends, or NULL after fail(). */
#include <assert.h>
#include <stdio.h>

#include "base/ascii.h"
#include "value/extent.h"
#include "value/json_shape.h"
#include "value/json_skip.h"
#include "value/number.h"
#include "value/projection.h"

const struct json_limits json_limits_default = {
	.bytes = (size_t)256 << 20,
	.depth = JSON_DEPTH_MAX,
};

enum {
	STACK_FIRST = 128, /* elements that most texts do not exceed */
	DEEP = 100, /* levels from which on extents are looked after */
	INT64_DIGITS = 19,
	BYTE_ROOM = 64, /* more than any byte of a text takes of the arena */
	KEY_BYTES = 8, /* can be read of each key, whatever its length */
};

/* A collection that is open. It stands on the stack where its value will, and its
 * elements follow. */
struct level {
	/* Of the one around it, as in struct place; `outer` is how far below that is. */
	struct shape_step *step;
	uint64_t bulk;
	size_t outer;
	const struct value_parts *parts; /* that are wanted of this one */
	size_t begin; /* in the text */
	unsigned depth; /* of the deepest of its elements */
};
enum { LEVEL_VALUES = 3 };
_Static_assert(sizeof(struct level) <= LEVEL_VALUES * sizeof(struct value),
    "a level has room on the stack");

struct reader {
	struct arena *arena;
	struct str text; /* as given: unescaping changes the copy */
	char *begin, *end; /* the copy; JSON_PAD zeros stand at `end` */
	unsigned depth, depth_max;
	bool any_number;
	bool learns; /* shapes */
	bool roomy; /* the arena's budget is enough for any text so long */
	/* The stack. Below `limit` there is room for a key and a level. */
	struct value *bottom, *limit;
	struct value *heap; /* NULL, or the bottom since the stack has grown */
	struct level *level; /* the innermost */
	struct shapes *shapes;
	struct shape_step *step; /* of the key that read_new_key() has read */
	/* Stands for keys that have no step, and leads nowhere. */
	struct shape_step loose;
	enum err error; /* OK where json_skip() has given up */
	struct diag *diag;
};

/* What changes with each value. It is apart to stay in registers: only functions that
 * are inlined get its address. */
struct place {
	/* Of the stack. Values are read right to there, since a copy of what was just
	 * written would have to wait for it. */
	struct value *top;
	struct shape_step *step; /* of the last key; NULL in an array */
	uint64_t bulk; /* of the elements so far, less one for each */
};

static __attribute__((cold)) char *
fail(struct reader *r, const char *p, enum err e, const char *what)
{
	unsigned row = 1, col = 1;
	size_t len = MIN((size_t)(p - r->begin), r->text.len);

	for (size_t i = 0; i < len; i++) {
		col++;
		if (r->text.p[i] == '\n') {
			row++;
			col = 1;
		}
	}
	r->error = err_at(r->diag, e, NULL, row, col, "%s", what);
	return NULL;
}

static __attribute__((cold, noinline)) char *
fail_depth(struct reader *r, const char *p)
{
	char what[64];

	IGNORE_RESULT(snprintf(what, sizeof(what), "nested more than %u deep",
	    r->depth_max));
	return fail(r, p, ERR_LIMIT, what);
}

static char *
fail_memory(struct reader *r, const char *p)
{
	return fail(r, p, ERR_LIMIT, "the value needs too much memory");
}

/* -- strings -------------------------------------------------------------- */

static bool
read_hex4(const char *p, const char *end, uint32_t *ret)
{
	uint32_t u = 0;

	if (end - p < 4)
		return false;
	for (unsigned i = 0; i < 4; i++) {
		int digit = ascii_hex(p[i]);

		if (digit < 0)
			return false;
		u = u * 16 + (uint32_t)digit;
	}
	*ret = u;
	return true;
}

/* At the 'u' of an escape; a pair of surrogates is one rune, a lone one
 * becomes U+FFFD. */
static char *
read_unicode(struct reader *r, char *p, char **out)
{
	uint32_t u, low;

	if (!read_hex4(p + 1, r->end, &u))
		return fail(r, p, ERR_SYNTAX,
		    "\\u needs four hexadecimal digits");
	p += 5;
	if (u >= 0xd800 && u < 0xdc00 && r->end - p >= 6 && p[0] == '\\' &&
	    p[1] == 'u' && read_hex4(p + 2, r->end, &low) && low >= 0xdc00 &&
	    low < 0xe000) {
		p += 6;
		u = 0x10000 + ((u - 0xd800) << 10) + (low - 0xdc00);
	}
	*out += utf8_encode(u, *out);
	return p;
}

static char *
read_escape(struct reader *r, char *p, char **out)
{
	static const char names[] = "\"\\/bfnrt";
	static const char meant[] = "\"\\/\b\f\n\r\t";
	const char *found;

	p++;
	if (*p == 'u')
		return read_unicode(r, p, out);
	found = *p == '\0' ? NULL : strchr(names, *p);
	if (found == NULL)
		return fail(r, p, ERR_SYNTAX, "unknown escape in a string");
	*(*out)++ = meant[found - names];
	return p + 1;
}

/* Reads to the quote that ends a string, and writes to `out`, which may be the text
 * itself. */
static char *
unescape(struct reader *r, char *p, char **out)
{
	while (p != NULL) {
		char *end = json_text_end(p);
		uint32_t rune;

		memmove(*out, p, (size_t)(end - p));
		*out += end - p;
		p = end;
		if (*p == '"')
			break;
		if (*p == '\\') {
			p = read_escape(r, p, out);
			continue;
		}
		if (p == r->end)
			return fail(r, p, ERR_SYNTAX, "a string does not end");
		if ((unsigned char)*p < 0x20)
			return fail(r, p, ERR_SYNTAX,
			    "a control character in a string");
		p += utf8_decode(p, (size_t)(r->end - p), &rune);
		*out += utf8_encode(rune, *out);
	}
	return p;
}

/* Any string, from `begin` behind its quote on. */
static char *
read_string(struct reader *r, char *begin, struct value *ret)
{
	char *p = json_text_end(begin), *text = begin, *out;
	bool escapes = false;

	for (; *p == '\\' || (unsigned char)*p >= 0x80; p = json_text_end(p)) {
		if (*p == '\\') {
			escapes = true;
			p += r->end - p >= 2 ? 2 : 1;
		}
		while ((unsigned char)*p >= 0x80)
			p++;
	}
	if (!utf8_valid(str_from(begin, (size_t)(p - begin)))) {
		if ((size_t)(p - begin) > UINT32_MAX / 3 ||
		    !arena_room(r->arena, (size_t)(p - begin) * 3))
			return fail(r, begin, ERR_LIMIT,
			    "a string is too long");
		text = arena_alloc(r->arena,
		    (size_t)(p - begin) * 3 + KEY_BYTES);
	} else if (!escapes && *p == '"') {
		*ret = value_string(str_from(begin, (size_t)(p - begin)));
		return p + 1;
	}
	out = text;
	p = unescape(r, begin, &out);
	if (p == NULL)
		return NULL;
	*ret = value_string(str_from(text, (size_t)(out - text)));
	return p + 1;
}

/* -- other scalars -------------------------------------------------------- */

/* Digits that can be counted, with or without a point, which nearly all numbers are;
 * NULL for others. */
static char *
read_decimal(char *p, struct value *ret)
{
	char *first = p + (*p == '-'), *end, *fraction;
	uint64_t u = 0;
	size_t digits, places = 0;

	end = json_digits_end(first, &u);
	digits = (size_t)(end - first);
	if (digits == 0 || (*first == '0' && digits > 1))
		return NULL;
	if (*end == '.') {
		fraction = end + 1;
		end = json_digits_end(fraction, &u);
		places = (size_t)(end - fraction);
		if (places == 0)
			return NULL;
	}
	if ((*end | 0x20) == 'e' || u > INT64_MAX || (first != p && u == 0) ||
	    digits + places > (places == 0 ? INT64_DIGITS : DIGITS_KEPT))
		return NULL;
	*ret = number_counted(first != p ? -(int64_t)u : (int64_t)u,
	    (unsigned)places);
	return end;
}

/* Others are what the other readers of numbers see there. */
static char *
read_number(struct reader *r, char *p, struct value *ret)
{
	struct str text = str_from(p, (size_t)(r->end - p));
	char *end = read_decimal(p, ret);
	const char *wrong;
	struct diag diag;
	enum err e;

	if (end != NULL)
		return end;
	wrong = number_scan(text, &text.len);
	if (wrong != NULL)
		return fail(r, p, ERR_SYNTAX, wrong);
	e = number_from_text(text, ret, &diag);
	if (e != OK && r->any_number)
		*ret = value_int(0);
	else if (e == ERR_LIMIT && text.len <= VALUE_DIGITS_MAX)
		/* OPA refuses such exponents; digits have a limit of ours. */
		return fail(r, p, ERR_SYNTAX, "invalid number: number too big");
	else if (e != OK)
		return fail(r, p, e, diag.text);
	return p + text.len;
}

static inline char *
read_word(struct reader *r, char *p, const char *word, struct value v,
    struct value *ret)
{
	size_t len = strlen(word);

	if (memcmp(p, word, len) != 0)
		return fail(r, p, ERR_SYNTAX, "expected a JSON value");
	*ret = v;
	return p + len;
}

static __attribute__((noinline)) char *
read_scalar(struct reader *r, char *p, struct value *ret)
{
	switch (*p) {
	case '"':
		return read_string(r, p + 1, ret);
	case 't':
		return read_word(r, p, "true", value_bool(true), ret);
	case 'f':
		return read_word(r, p, "false", value_bool(false), ret);
	case 'n':
		return read_word(r, p, "null", VALUE_NIL, ret);
	default:
		if (*p == '-' || ascii_is_digit(*p))
			return read_number(r, p, ret);
		return fail(r, p, ERR_SYNTAX,
		    p == r->end ? "unexpected end of JSON text" :
				  "expected a JSON value");
	}
}

/* A string of plain text, or a short number without a sign and an exponent, which most
 * values are; NULL for others. */
static ALWAYS_INLINE char *
read_plain(char *p, struct place *at)
{
	uint64_t u = (uint64_t)(unsigned char)*p - '0';
	char *end = p + 1, *fraction;

	if (*p == '"') {
		end = json_text_end(end);
		if (!LIKELY(*end == '"'))
			return NULL;
		u = (uint32_t)(end - p - 1);
		*at->top = value_string(str_from(p + 1, u));
		at->bulk += u / EXTENT_UNIT;
		return end + 1;
	}
	if (u > 9)
		return NULL;
	if (u != 0)
		end = json_digits_end(end, &u);
	else if (ascii_is_digit(*end))
		return NULL;
	if (*end == '.') {
		fraction = end + 1;
		end = json_digits_end(fraction, &u);
		if (!LIKELY(end != fraction && end - p <= DIGITS_KEPT + 1))
			return NULL;
		*at->top = number_counted((int64_t)u,
		    (unsigned)(end - fraction));
	} else {
		if (!LIKELY(end - p <= INT64_DIGITS && u <= INT64_MAX))
			return NULL;
		*at->top = value_int((int64_t)u);
	}
	return LIKELY((*end | 0x20) != 'e') ? end : NULL;
}

/* -- the stack ------------------------------------------------------------ */

static inline struct level *
level_around(struct level *level)
{
	return (struct level *)(void *)((char *)level - level->outer);
}

static inline struct value *
level_items(struct level *level)
{
	return (struct value *)(void *)level + LEVEL_VALUES;
}

/* Returns where the top is then. */
static __attribute__((noinline)) struct value *
grow(struct reader *r, struct value *top)
{
	size_t n = (size_t)(top - r->bottom);
	size_t level = (size_t)((char *)r->level - (char *)r->bottom);
	struct value *items = mem_realloc(r->heap, 2 * n * sizeof(*items));

	if (r->heap == NULL)
		memcpy(items, r->bottom, n * sizeof(*items));
	r->heap = r->bottom = items;
	r->limit = items + 2 * n - LEVEL_VALUES;
	r->level = (struct level *)(void *)((char *)items + level);
	return items + n;
}

static ALWAYS_INLINE void
make_room(struct reader *r, struct place *at)
{
	if (!LIKELY(at->top < r->limit))
		at->top = grow(r, at->top);
}

/* -- keys ----------------------------------------------------------------- */

static inline uint64_t
stamp_of(const struct value_parts *parts)
{
	return parts != NULL ? parts->stamp : 0;
}

/* The step for the key that `loose` stands for, of `key_len` bytes, and from `p` to
 * `end` in the text. */
static struct shape_step *
learn_key(struct reader *r, const char *p, const char *end, size_t key_len,
    struct shape_step **link)
{
	size_t len = (size_t)(end - p);
	struct shape_step *step;

	if (link == &r->loose.next || len > SHAPE_TEXT || !r->learns)
		return &r->loose;
	step = shapes_add(r->shapes);
	if (step != NULL) {
		memcpy(step->text, p, SHAPE_TEXT);
		step->next = NULL;
		step->other = *link;
		step->end = NULL;
		step->stamp = stamp_of(r->level->parts);
		step->bits = UINT32_MAX >> (SHAPE_TEXT - len);
		step->len = (uint8_t)len;
		step->key_len = (uint8_t)key_len;
		step->part = r->loose.part;
		step->unwanted = r->loose.unwanted;
		return *link = step;
	}
	if (!shapes_expire(r->shapes))
		return &r->loose;
	/* The steps of the objects around this one are gone, too. */
	for (struct level *l = r->level; l->outer != 0; l = level_around(l))
		if (l->step != NULL)
			l->step = &r->loose;
	return &r->loose;
}

/* A key that is not the one expected at `link`, with its colon. */
static __attribute__((noinline)) char *
read_new_key(struct reader *r, char *p, struct shape_step **link,
    struct value *ret)
{
	const struct value_parts *parts = r->level->parts;
	bool plain;
	char *end;

	p = json_past_space(p);
	r->step = shape_step_find(link, p, stamp_of(parts));
	if (r->step != NULL) {
		*ret = value_string(str_from(p + 1, r->step->key_len));
		return p + r->step->len;
	}
	if (*p != '"')
		return fail(r, p, ERR_SYNTAX, "expected a string as key");
	end = json_text_end(p + 1);
	plain = *end == '"';
	if (plain)
		*ret = value_string(str_from(p + 1, (size_t)(end++ - p - 1)));
	else if ((end = read_string(r, p + 1, ret)) == NULL)
		return NULL;
	end = json_past_space(end);
	if (*end != ':')
		return fail(r, end, ERR_SYNTAX, "expected : after a key");
	end += end[1] == ' ' ? 2 : 1;
	r->loose.part = 0;
	r->loose.unwanted = false;
	if (parts != NULL) {
		r->loose.part = (uint16_t)value_parts_find(parts,
		    value_str(*ret));
		r->loose.unwanted = r->loose.part == parts->n && !parts->others;
	}
	r->step = plain ? learn_key(r, p, end, ret->len, link) : &r->loose;
	return end;
}

/* Pushes a key; steps that follow the `first` one of an object have its stamp. */
static ALWAYS_INLINE char *
read_key(struct reader *r, char *p, bool first, struct place *at)
{
	uint64_t stamp = first ? stamp_of(r->level->parts) : 0;
	struct shape_step **link = first ? shapes_first(r->shapes, p, stamp) :
					   &at->step->next;
	struct shape_step *step = *link;

	if (LIKELY(step != NULL && shape_step_is_at(step, p) &&
		(!first || step->stamp == stamp))) {
		size_t len = step->key_len;
		char *end = p + step->len;

		at->step = step;
		at->bulk += len / EXTENT_UNIT;
		*at->top++ = value_string(str_from(p + 1, len));
		return end;
	}
	p = read_new_key(r, p, link, at->top);
	if (p == NULL)
		return NULL;
	at->step = r->step;
	at->bulk += at->top++->len / EXTENT_UNIT;
	return p;
}

/* The first bytes of a key as a number: most keys differ in them. */
static inline uint64_t
key_begin(struct value key)
{
	uint64_t u;

	memcpy(&u, key.text, KEY_BYTES);
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
	u = __builtin_bswap64(u);
#endif
	return key.len >= KEY_BYTES ? u : u & ~(UINT64_MAX >> 8 * key.len);
}

/* Makes `order` that of the keys; false where one stands there twice. */
static bool
sort_keys(const struct value_pair *pairs, size_t n, uint8_t order[SHAPE_KEYS])
{
	uint64_t begins[SHAPE_KEYS];

	for (size_t i = 0; i < n; i++) {
		uint64_t begin = key_begin(pairs[i].key);
		size_t at = i;

		for (; at > 0 && begins[at - 1] >= begin; at--) {
			int c = begins[at - 1] > begin ?
			    1 :
			    value_cmp(pairs[order[at - 1]].key, pairs[i].key);

			if (c == 0)
				return false;
			if (c < 0)
				break;
			order[at] = order[at - 1];
			begins[at] = begins[at - 1];
		}
		order[at] = (uint8_t)i;
		begins[at] = begin;
	}
	return true;
}

static inline void
copy_pairs(struct value_pair *to, const struct value_pair *from, size_t n,
    const uint8_t *order)
{
	for (size_t i = 0; i < n; i++)
		to[i] = from[order[i]];
}

/* The same where the order is not known; then the step of the last key learns it.
 * Returns how many are left where keys stand there twice. */
static __attribute__((noinline)) size_t
sort_pairs(struct reader *r, struct value_pair *to,
    const struct value_pair *from, size_t n, struct shape_step *last)
{
	uint8_t order[SHAPE_KEYS] = { 0 };
	struct shape_step *room;

	if (n > SHAPE_KEYS || !sort_keys(from, n, order))
		return value_object_from(memcpy(to, from, n * sizeof(*to)), n)
		    .len;
	if (last != &r->loose && (room = shapes_add(r->shapes)) != NULL)
		last->end = memcpy(room->order, order, sizeof(order));
	copy_pairs(to, from, n, order);
	return n;
}

/* -- collections ---------------------------------------------------------- */

/* What is wanted of the next value. */
static ALWAYS_INLINE const struct value_parts *
parts_next(const struct reader *r, const struct place *at)
{
	const struct value_parts *parts = r->level->parts;

	if (parts == NULL)
		return NULL;
	return parts->members[at->step != NULL ? at->step->part : parts->n]
	    .parts;
}

/* At its bracket. */
static ALWAYS_INLINE char *
open_level(struct reader *r, char *p, const struct value_parts *parts,
    struct place *at)
{
	struct level *level = (struct level *)(void *)at->top;

	if (!LIKELY(r->depth < r->depth_max))
		return fail_depth(r, p);
	r->depth++;
	*level = (struct level){ .step = at->step,
		.bulk = at->bulk,
		.outer = (size_t)((char *)level - (char *)r->level),
		.parts = parts,
		.begin = (size_t)(p - r->begin) };
	r->level = level;
	*at = (struct place){ level_items(level),
		*p == '{' ? &r->loose : NULL };
	make_room(r, at);
	return json_past_space(p + 1);
}

/* The value of the innermost collection, whose `n` values are to stand at `items`. */
static ALWAYS_INLINE struct value
take_level(struct reader *r, const struct place *at, void *items, size_t n)
{
	const void *from = level_items(r->level);
	struct extent extent = { r->level->depth, at->bulk + n };
	struct value v = {
		.tag = VALUE_OBJECT, .len = (uint32_t)(n / 2), .items = items
	};

	if (at->step == NULL) {
		v.tag = VALUE_ARRAY;
		v.len = (uint32_t)n;
		memcpy(items, from, n * sizeof(v));
	} else if (LIKELY(at->step->end != NULL)) {
		copy_pairs(items, from, n / 2, at->step->end);
	} else if ((n = sort_pairs(r, items, from, n / 2, at->step)) < v.len) {
		v = value_object_sorted(items, n);
		r->level->depth = MIN(extent.depth, value_depth(v) - 1);
		return v;
	}
	return extent_close(v, extent);
}

/* At what has to be its bracket. Its value is left on top. */
static ALWAYS_INLINE char *
close_level(struct reader *r, char *p, struct place *at)
{
	struct level *level = r->level;
	size_t n = (size_t)(at->top - level_items(level));
	unsigned depth;
	struct value v;

	if (!LIKELY(*p == (at->step != NULL ? '}' : ']')))
		return fail(r, p, ERR_SYNTAX,
		    at->step != NULL ? "expected , or } in an object" :
				       "expected , or ] in an array");
	p++;
	if (!LIKELY(r->roomy) && !arena_room(r->arena, n * sizeof(v)))
		return fail_memory(r, p);
	v = take_level(r, at, arena_alloc(r->arena, n * sizeof(v)), n);
	/* Each level rounds the bulk up, which comes to far too much for thousands of
	 * them; but there are no more parts than bytes. */
	depth = level->depth + 1;
	if (!LIKELY(depth <= DEEP))
		v = value_bounded(v, depth,
		    (uint64_t)(p - r->begin) - level->begin);
	r->level = level_around(level);
	r->level->depth = MAX(r->level->depth, depth);
	r->depth--;
	*at = (struct place){ (struct value *)(void *)level, level->step,
		level->bulk + extent_bulk(v) - 1 };
	*at->top = v;
	return p;
}

/* Behind a value on top: closes what ends there, and goes to the next value, or behind
 * the last bracket. */
static ALWAYS_INLINE char *
read_between(struct reader *r, char *p, struct place *at)
{
	for (;;) {
		at->top++;
		if (LIKELY(*p == ',') || *(p = json_past_space(p)) == ',')
			break;
		p = close_level(r, p, at);
		if (p == NULL || r->depth == 0)
			return p;
	}
	make_room(r, at);
	p = json_past_space(p + 1);
	return at->step == NULL ? p : read_key(r, p, false, at);
}

/* Goes into a collection: to its first value, or where there is none to its end, as if
 * that were behind one. `*ret_more` says which. */
static ALWAYS_INLINE char *
read_opening(struct reader *r, char *p, const struct value_parts *parts,
    struct place *at, bool *ret_more)
{
	char *begin = p;

	p = open_level(r, p, parts, at);
	if (p == NULL)
		return NULL;
	if (parts != NULL && !parts->others &&
	    (at->step == NULL || parts->n == 0)) {
		p = json_skip(begin, r->depth_max - r->depth + 1);
		if (p == NULL)
			return NULL;
		p--;
	}
	*ret_more = *p != (at->step != NULL ? '}' : ']');
	if (*ret_more)
		return at->step != NULL ? read_key(r, p, true, at) : p;
	at->top--;
	return p;
}

/* The collection that begins at `p`, to above the bottom of the stack. There is one
 * such loop for those who want `some` parts, and one for all others. */
static ALWAYS_INLINE char *
read_collection(struct reader *r, char *p, bool some)
{
	struct place at = { .top = level_items(r->level) };

	do {
		bool more = false;
		char *end;

		if (some && at.step != NULL && at.step->unwanted) {
			at.bulk -= at.top[-1].len / EXTENT_UNIT;
			at.top -= 2; /* as if it were behind the one before */
			p = *p == '"' && *(end = json_text_end(p + 1)) == '"' ?
			    end + 1 :
			    json_skip(p, r->depth_max - r->depth);
		} else if (LIKELY((end = read_plain(p, &at)) != NULL)) {
			p = end;
		} else if (*p == '{' || *p == '[') {
			p = read_opening(r, p, some ? parts_next(r, &at) : NULL,
			    &at, &more);
		} else if ((end = json_past_space(p)) != p) {
			p = end;
			more = true;
		} else if ((p = read_scalar(r, p, at.top)) != NULL) {
			at.bulk += at.top->len / EXTENT_UNIT;
		}
		if (!more && p != NULL)
			p = read_between(r, p, &at);
	} while (p != NULL && r->depth != 0);
	return p;
}

static __attribute__((noinline)) char *
read_all(struct reader *r, char *p)
{
	return read_collection(r, p, false);
}

static __attribute__((noinline)) char *
read_some(struct reader *r, char *p)
{
	return read_collection(r, p, true);
}

/* -- texts ---------------------------------------------------------------- */

/* NULL where it has failed, or given up. */
static char *
read_text(struct reader *r, const struct json_limits *limits, bool some)
{
	struct str text = r->text;
	char *p;

	assert(limits->bytes <= UINT32_MAX);
	r->roomy = arena_room(r->arena, (text.len + JSON_PAD) * BYTE_ROOM);
	if (text.len > limits->bytes ||
	    (!r->roomy && !arena_room(r->arena, text.len + 1))) {
		r->error = err_set(r->diag, ERR_LIMIT,
		    "JSON text of %zu bytes is too long", text.len);
		return NULL;
	}
	r->depth_max = MIN(limits->depth, (unsigned)JSON_DEPTH_MAX);
	r->any_number = limits->any_number;
	r->begin = arena_alloc(r->arena, text.len + JSON_PAD);
	r->end = r->begin + text.len;
	memcpy(r->begin, text.len == 0 ? "" : text.p, text.len);
	memset(r->end, 0, JSON_PAD);
	p = json_past_space(r->begin);
	if (*p == '{' || *p == '[')
		p = some ? read_some(r, p) : read_all(r, p);
	else
		p = read_scalar(r, p, level_items(r->level));
	if (p != NULL && p != r->end && (p = json_past_space(p)) != r->end)
		p = fail(r, p, ERR_SYNTAX, "text after the JSON value");
	return p;
}

enum err
value_parts_from_json(struct arena *arena, struct str text,
    const struct json_limits *limits, const struct value_parts *parts,
    struct value *ret, struct value *ret_slots, struct diag *diag)
{
	/* The document is the element of a level around all. */
	const struct value_part document = { .parts = parts };
	const struct value_parts around = { .members = &document,
		.others = true };
	struct value stack[STACK_FIRST];
	struct reader r;
	bool done;

	/* One by one: to zero all of it takes as long as to read a member. */
	r.arena = arena;
	r.text = text;
	r.depth = 0;
	r.bottom = stack;
	r.limit = stack + STACK_FIRST - LEVEL_VALUES;
	r.heap = NULL;
	r.level = (struct level *)(void *)stack;
	*r.level = (struct level){ .parts = &around };
	r.shapes = (void *)arena_hints(arena, ARENA_HINTS_JSON);
	r.learns = r.shapes->used || text.len >= SHAPE_WORTH;
	r.shapes->used = true;
	r.loose.next = NULL;
	r.loose.end = NULL;
	r.error = OK;
	r.diag = diag;
	done = read_text(&r, limits != NULL ? limits : &json_limits_default,
		   parts != NULL) != NULL;
	if (done)
		*ret = *level_items(r.level);
	if (r.heap != NULL)
		mem_free(r.heap);
	if (parts != NULL && ret_slots != NULL)
		value_parts_place(parts, done ? ret : &VALUE_UNDEF, ret_slots);
	if (!done && r.error == OK)
		return value_from_json(arena, text, limits, ret, diag);
	return r.error;
}

enum err
value_from_json(struct arena *arena, struct str text,
    const struct json_limits *limits, struct value *ret, struct diag *diag)
{
	return value_parts_from_json(arena, text, limits, NULL, ret, NULL, diag);
}
