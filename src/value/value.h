/* The JSON and Rego value: 16 bytes, immutable, owned by an arena.
 *
 * A value is passed by copy; what it points at lives in the arena it was made
 * in and never changes. Objects and sets are sorted arrays by the total order
 *
 *	null < false < true < numbers < strings < arrays < objects < sets
 *
 * so iteration is deterministic, lookup is a binary search, and there is no
 * hash to attack. A number is its text: 1.0 stays "1.0", and compares equal
 * to 1. Integers that fit int64 and are spelt canonically are kept as int64
 * (VALUE_INT); how every other one is kept (VALUE_NUM) only this folder knows:
 * value_number_text() has its text, value_cmp() and value_arith() are fast. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/base.h"

enum value_tag {
	VALUE_UNDEFINED, /* no value at all; never inside of another value */
	VALUE_NULL,
	VALUE_FALSE,
	VALUE_TRUE,
	VALUE_INT, /* an int64, canonical */
	VALUE_NUM, /* any other number */
	VALUE_STRING, /* UTF-8, NUL is data */
	VALUE_ARRAY,
	VALUE_OBJECT,
	VALUE_SET,
};

struct value {
	uint8_t tag; /* enum value_tag */
	uint8_t flags; /* of a collection part of `extent` */
	uint16_t extent; /* a collection's bulk and depth: value_bulk() */
	uint32_t len; /* bytes of text, or elements (pairs of an object) */
	union {
		int64_t i;
		const char *text; /* STRING: `len` bytes, no NUL */
		const struct value *items; /* ARRAY, SET: `len` of them */
		const struct value_pair *pairs; /* OBJECT: `len`, by key */
	};
};
_Static_assert(sizeof(struct value) == 16, "a value is 16 bytes");

/* Set in the `flags` of a VALUE_NUM that is stored as i / 10^extent. */
enum { VALUE_FLAG_DECIMAL = 2 };

struct value_pair {
	struct value key, val;
};

enum {
	JSON_DEPTH_MAX = 10000, /* nesting that its reader accepts, as Go's */
	VALUE_DEPTH_MAX = 1000, /* the same of what is stored and sent */
	VALUE_NESTED_MAX = 10239, /* depth that can be told */
	VALUE_DIGITS_MAX = 100000, /* decimal digits of an exact integer */
	VALUE_EXP_MAX = 30103, /* |decimal exponent| of a number: 1e5 bits */
	VALUE_NUMBER_TEXT = 32, /* bytes that value_number_text() may need */
};

#define VALUE_BULK_MAX (UINT64_C(511) << 30)
#define VALUE_UNDEF ((struct value){ .tag = VALUE_UNDEFINED })
#define VALUE_NIL ((struct value){ .tag = VALUE_NULL })

static inline bool
value_defined(struct value v)
{
	return v.tag != VALUE_UNDEFINED;
}

static inline struct value
value_bool(bool b)
{
	return (struct value){ .tag = b ? VALUE_TRUE : VALUE_FALSE };
}

static inline struct value
value_int(int64_t i)
{
	return (struct value){ .tag = VALUE_INT, .i = i };
}

/* Borrows `s`, which must be valid UTF-8 and live as long as the value. */
static inline struct value
value_string(struct str s)
{
	return (struct value){ .tag = VALUE_STRING, .len = (uint32_t)s.len,
	    .text = s.p };
}

static inline struct value
value_string_c(const char *s)
{
	return value_string(str_from_c(s));
}

static inline bool
value_is_number(struct value v)
{
	return v.tag == VALUE_INT || v.tag == VALUE_NUM;
}

static inline bool
value_is_bool(struct value v)
{
	return v.tag == VALUE_TRUE || v.tag == VALUE_FALSE;
}

static inline bool
value_is_collection(struct value v)
{
	return v.tag >= VALUE_ARRAY;
}

/* What the value takes where nothing is shared, in units of its own 16 bytes,
 * each part counted as often as it occurs: at least that much, and a little
 * more at each level of nesting, for it is kept as a short float; VALUE_BULK_MAX
 * stands for all that is more. Few values can stand for very many, so who
 * walks one asks first. */
uint64_t value_bulk(struct value v);
/* Levels of collections: 0 for a scalar; of very deep ones a few more are told
 * than there are, and VALUE_NESTED_MAX at most. */
unsigned value_depth(struct value v);

/* The text of a STRING. */
static inline struct str
value_str(struct value v)
{
	return (struct str){ v.text, v.len };
}

/* "undefined", "null", "boolean", "number", "string", "array", "object",
 * "set": what Rego's type_name says. */
const char *value_type_name(struct value v);

/* -- order ---------------------------------------------------------------- */

/* OPA's total order: < 0, 0, > 0. Numbers compare exactly by value. */
int value_cmp(struct value a, struct value b);
static inline bool
value_eq(struct value a, struct value b)
{
	return value_cmp(a, b) == 0;
}

/* As value_cmp() has it. Most keys are texts, and most of those differ at once. */
static inline int
value_key_cmp(struct value a, struct value b)
{
	if (a.tag == VALUE_STRING && b.tag == VALUE_STRING && a.len != 0 &&
	    b.len != 0 && a.text[0] != b.text[0])
		return (unsigned char)a.text[0] - (unsigned char)b.text[0];
	return value_cmp(a, b);
}

/* Equal values have equal hashes (1, 1.0 and 1e0 too). Seeded per process. */
uint64_t value_hash(struct value v);

/* -- collections ---------------------------------------------------------- */

/* The collection `v` of which more is known than its parts tell: how deep and
 * large it is at most. */
struct value value_bounded(struct value v, unsigned depth, uint64_t bulk);
/* The collection of `len` scalars that are in order, or pairs of them, whose value_bulk()
 * comes to less than VALUE_FLAT_MAX. Borrows `items`. */
enum { VALUE_FLAT_MAX = 255, VALUE_FLAT = 1 << 13 };
static inline struct value
value_flat(enum value_tag tag, const struct value *items, uint32_t len,
    unsigned bulk)
{
	return (struct value){ .tag = (uint8_t)tag, .len = len, .items = items,
		.extent = (uint16_t)(VALUE_FLAT + bulk + 1) };
}
/* Is it such a one, or a scalar that is no larger? */
static inline bool
value_is_flat(struct value v)
{
	return v.tag < VALUE_ARRAY ? v.len < VALUE_FLAT_MAX :
				     v.flags == 0 && v.extent <= VALUE_FLAT + VALUE_FLAT_MAX;
}
/* Borrows `items` (in an arena, never changed afterwards). */
struct value value_array(const struct value *items, size_t n);
/* The same for `items` that are those of `array` and one more, of which only that one is
 * looked at. */
struct value value_array_longer(struct value array, const struct value *items);
/* Sorts and dedupes `items` in place (the first of equal ones stays) and
 * borrows them. */
struct value value_set_from(struct value *items, size_t n);
/* The same of items that are in order and differ. */
struct value value_set_sorted(const struct value *items, size_t n);
/* Sorts by key in place; of equal keys the *last* value wins, and the first
 * spelling of the key stays. Borrows `pairs`. */
struct value value_object_from(struct value_pair *pairs, size_t n);
/* The same of pairs whose keys are in order and differ. */
struct value value_object_sorted(const struct value_pair *pairs, size_t n);
/* As value_object_from, but two different values for one key are ERR_CONFLICT. */
MUST_CHECK enum err value_object_from_once(struct value_pair *pairs, size_t n,
    struct value *ret);

/* NULL where the key is absent. */
const struct value *value_object_get(struct value object, struct value key);
const struct value *value_object_get_c(struct value object, const char *key);
/* The same for few keys, whose first letters tell most of them apart. NULL for what is
 * no object, too. */
static inline const struct value *
value_object_find(struct value object, const char *name)
{
	for (uint32_t i = 0; object.tag == VALUE_OBJECT && i < object.len;
	    i++) {
		struct value key = object.pairs[i].key;

		if (key.tag == VALUE_STRING && key.len != 0 &&
		    key.text[0] == name[0] && key.len == strlen(name) &&
		    memcmp(key.text, name, key.len) == 0)
			return &object.pairs[i].val;
	}
	return NULL;
}
bool value_set_has(struct value set, struct value item);
/* Rego's `v[key]`: array by integral index, object by key, set by member;
 * VALUE_UNDEF otherwise. */
struct value value_get(struct value v, struct value key);
/* Follows string keys; the path ends with NULL. VALUE_UNDEF where absent. */
struct value value_path_c(struct value v, const char *const *keys);

/* The objects' union, recursive; on a clash of non-objects `a` wins. */
struct value value_merge(struct arena *arena, struct value a, struct value b);
/* A copy of `object` (or of the empty object if it is none) with `key` set. */
struct value value_object_with(struct arena *arena, struct value object,
    struct value key, struct value val);
/* {"a": {"b": v}} for the path a/b; `v` itself for "". Keys are borrowed. */
struct value value_nest(struct arena *arena, struct str path, struct value v);
/* A deep copy into `arena`: nothing of the old arena is referenced. */
struct value value_copy(struct arena *arena, struct value v);
/* Sets become sorted arrays, keys that are not strings become their JSON text:
 * what OPA prints as JSON. */
struct value value_to_json_value(struct arena *arena, struct value v);

/* -- numbers -------------------------------------------------------------- */

enum value_arith { VALUE_ADD, VALUE_SUB, VALUE_MUL, VALUE_DIV, VALUE_REM };

/* A number from JSON number text (copied if it must be kept). Refuses what
 * OPA's parser refuses: leading zeros, |exponent| > VALUE_EXP_MAX. ERR_LIMIT
 * past VALUE_DIGITS_MAX digits. */
MUST_CHECK enum err value_number_parse(struct arena *arena, struct str text,
    struct value *ret, struct diag *diag);
/* The shortest text that reads back as `d`, which must be finite. */
struct value value_number_from_double(struct arena *arena, double d);
struct value value_number_from_u64(struct arena *arena, uint64_t u);
/* units / 10^places, written with as many places: 410 and 3 are 0.410. At most 18
 * digits and 19 places. */
struct value value_decimal(int64_t units, unsigned places);
/* An integer without a sign, an exponent or a point, which fits; else false. */
bool value_to_u64(struct value v, uint64_t *ret);
/* OPA's arithmetic: exact for integers, a 64-bit mantissa otherwise; sizes are
 * checked before GMP sees them. Both must be numbers. Errors carry OPA's text
 * ("divide by zero", "modulo by zero", "modulo on floating-point number");
 * ERR_LIMIT past VALUE_DIGITS_MAX digits. */
MUST_CHECK enum err value_arith(struct arena *arena, enum value_arith op,
    struct value a, struct value b, struct value *ret, struct diag *diag);

/* The sum or product (VALUE_ADD, VALUE_MUL) of `first` and `n` others, all of
 * them integers by value. ERR_LIMIT past VALUE_DIGITS_MAX digits. */
MUST_CHECK enum err value_integer_fold(struct arena *arena, enum value_arith op,
    struct value first, const struct value *numbers, size_t n,
    struct value *ret, struct diag *diag);
/* The sum or product (VALUE_ADD, VALUE_MUL) of `n` numbers as OPA has it where one
 * of them is a fraction: all in floats, a product's of 53 bits. */
MUST_CHECK enum err value_float_fold(struct arena *arena, enum value_arith op,
    const struct value *numbers, size_t n, struct value *ret,
    struct diag *diag);

/* As OPA rounds: half of a unit away from zero. */
enum value_rounding { VALUE_ABS, VALUE_CEIL, VALUE_FLOOR, VALUE_ROUND };
MUST_CHECK enum err value_round(struct arena *arena, enum value_rounding op,
    struct value v, struct value *ret, struct diag *diag);
/* Is it an integer by value (1.0 and 1e3 are)? */
bool value_is_integral(struct value v);
/* False where it is no integer by value or does not fit. */
bool value_to_int64(struct value v, int64_t *ret);
/* The nearest double; infinite where it does not fit; 0 for non-numbers. */
double value_to_double(struct value v);
/* A number's own text, as OPA prints it: it may stand in `scratch`. */
struct str value_number_text(struct value v, char scratch[VALUE_NUMBER_TEXT]);

/* -- text and bytes ------------------------------------------------------- */

struct json_limits {
	size_t bytes; /* of the text */
	unsigned depth;
	bool any_number; /* one that is too big is 0, not an error */
};
extern const struct json_limits
    json_limits_default; /* 256 MiB, JSON_DEPTH_MAX */

/* Strict RFC 8259; the last of duplicate keys wins; invalid UTF-8 and lone
 * surrogates become U+FFFD as in Go. Everything is copied into `arena`. The
 * diag has row and column. ERR_SYNTAX, for a number that is too big too;
 * ERR_LIMIT. */
MUST_CHECK enum err value_from_json(struct arena *arena, struct str text,
    const struct json_limits *limits, struct value *ret, struct diag *diag);

enum {
	JSON_COMPACT = 0,
	JSON_INDENT = 1, /* two spaces, as `opa eval` prints */
	JSON_HTML_ESCAPE = 2, /* <, >, & as \u003c...: Go's json.Marshal */
};
/* Appends. Sets as arrays, other keys as their text; undefined is a bug. */
void value_to_json(struct value v, unsigned flags, struct buf *out);

/* As OPA prints terms: {"a": 1}, {1, 2}, set(), strings quoted. */
void value_to_rego(struct value v, struct buf *out);

struct msgpack_limits {
	size_t bytes;
	unsigned depth;
	size_t items; /* values in all */
};
extern const struct msgpack_limits msgpack_limits_default;

/* One value that fills `bytes` exactly. Counts are checked against the bytes
 * left before anything is allocated. Sets are ext type 1. A float must be
 * finite; bin is refused. Where `limits` allow few levels, as those of rows,
 * entries and messages do, msgpack-c's unpacker reads; where documents may nest
 * deeper, a reader of our own. Both accept the same. */
MUST_CHECK enum err value_from_msgpack(struct arena *arena, struct str bytes,
    const struct msgpack_limits *limits, struct value *ret, struct diag *diag);
/* Canonical: minimal forms, sorted keys; equal values, equal bytes, except
 * that numbers keep their spelling (ext type 2 where it is not an int64). */
void value_to_msgpack(struct value v, struct buf *out);
