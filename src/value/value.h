/* The JSON and Rego value: a 16-byte immutable tagged union whose contents live
 * in an arena.
 *
 * Values are passed by copy and can be read from any thread. Objects and sets
 * are arrays sorted by the total order
 *
 *   null < false < true < numbers < strings < arrays < objects < sets
 *
 * so iteration is deterministic, lookup is a binary search, and there is no
 * hash table to attack. A number keeps its text: 1.0 prints as "1.0" and equals
 * 1. Canonical integers that fit are stored as int64 (VALUE_INT). The
 * representation of other numbers (VALUE_NUM) is private; use
 * value_number_text(), value_cmp() and value_arith(). */
#pragma once

#include <stdint.h>

#include "base/base.h"

enum value_tag {
	VALUE_UNDEFINED, /* never occurs inside a collection */
	VALUE_NULL,
	VALUE_FALSE,
	VALUE_TRUE,
	VALUE_INT, /* canonical int64 */
	VALUE_NUM, /* any other number */
	VALUE_STRING, /* UTF-8; may contain NUL */
	VALUE_ARRAY,
	VALUE_OBJECT,
	VALUE_SET,
};

struct value {
	uint8_t tag; /* enum value_tag */
	uint8_t flags; /* for collections, the high bits of `extent` */
	uint16_t extent; /* cached size and depth of a collection */
	uint32_t len; /* bytes of text, elements, or object pairs */
	union {
		int64_t i;
		const char *text; /* STRING; not NUL-terminated */
		const struct value *items; /* ARRAY and SET */
		const struct value_pair *pairs; /* OBJECT; sorted by key */
	};
};
_Static_assert(sizeof(struct value) == 16, "a value is 16 bytes");

/* Set in the `flags` of a VALUE_NUM that is stored as i / 10^extent. */
enum { VALUE_FLAG_DECIMAL = 2 };

struct value_pair {
	struct value key, val;
};

enum {
	JSON_DEPTH_MAX = 10000, /* nesting limit of the JSON parser, as in Go */
	VALUE_DEPTH_MAX = 1000, /* nesting limit for stored and sent values */
	VALUE_NESTED_MAX = 10239, /* largest result of value_depth() */
	VALUE_DIGITS_MAX = 100000, /* decimal digits in an exact integer */
	VALUE_EXP_MAX = 30103, /* largest |decimal exponent|, about 1e5 bits */
	VALUE_NUMBER_TEXT = 32, /* scratch size for value_number_text() */
};

#define VALUE_SIZE_MAX (UINT64_C(511) << 30)
#define VALUE_UNDEF ((struct value){ .tag = VALUE_UNDEFINED })
#define VALUE_NIL ((struct value){ .tag = VALUE_NULL })

/* Returns true unless `v` is undefined. */
static inline bool
value_defined(struct value v)
{
	return v.tag != VALUE_UNDEFINED;
}

/* Creates a boolean. */
static inline struct value
value_bool(bool b)
{
	return (struct value){ .tag = b ? VALUE_TRUE : VALUE_FALSE };
}

/* Creates an integer. */
static inline struct value
value_int(int64_t i)
{
	return (struct value){ .tag = VALUE_INT, .i = i };
}

/* Creates a string that borrows `s`, which must be valid UTF-8 and outlive the
 * value. */
static inline struct value
value_string(struct str s)
{
	return (struct value){ .tag = VALUE_STRING, .len = (uint32_t)s.len, .text = s.p };
}

/* Creates a string that borrows a C string. */
static inline struct value
value_string_c(const char *s)
{
	return value_string(str_from_c(s));
}

/* Returns true for a number in any representation. */
static inline bool
value_is_number(struct value v)
{
	return v.tag == VALUE_INT || v.tag == VALUE_NUM;
}

/* Returns true for a boolean. */
static inline bool
value_is_bool(struct value v)
{
	return v.tag == VALUE_TRUE || v.tag == VALUE_FALSE;
}

/* Returns true for an array, object or set. */
static inline bool
value_is_collection(struct value v)
{
	return v.tag >= VALUE_ARRAY;
}

/* Returns an upper bound on the size of `v` in 16-byte units, counting shared
 * children once per occurrence. Takes constant time, rounds up slightly at each
 * level and saturates at VALUE_SIZE_MAX. Sharing can make a value exponentially
 * larger than its memory, so check this before a traversal. */
uint64_t value_total_size(struct value v);
/* Returns the nesting depth, 0 for a scalar. Very large depths are rounded up
 * and saturate at VALUE_NESTED_MAX. */
unsigned value_depth(struct value v);

/* Returns the text of a string value. */
static inline struct str
value_str(struct value v)
{
	return (struct str){ v.text, v.len };
}

/* Returns the type as Rego's type_name() does, or "undefined". */
const char *value_type_name(struct value v);

/* -- Comparison ------------------------------------------------------------ */

/* Compares in OPA's total order, like strcmp(). Numbers compare exactly by value. */
int value_cmp(struct value a, struct value b);

/* Returns true if the values are equal. */
static inline bool
value_eq(struct value a, struct value b)
{
	return value_cmp(a, b) == 0;
}

/* Works like value_cmp(), with an inline path for strings that differ in the
 * first byte. */
static inline int
value_key_cmp(struct value a, struct value b)
{
	if (a.tag == VALUE_STRING && b.tag == VALUE_STRING && a.len != 0 && b.len != 0 &&
	    a.text[0] != b.text[0])
		return (unsigned char)a.text[0] - (unsigned char)b.text[0];
	return value_cmp(a, b);
}

/* Returns a hash, seeded per process. Equal values, such as 1 and 1.0, have
 * equal hashes. */
uint64_t value_hash(struct value v);

/* -- Collections ----------------------------------------------------------- */

/* Returns the collection `v` with its cached depth and size lowered to bounds
 * known to the caller. */
struct value value_bounded(struct value v, unsigned depth, uint64_t size);
/* Limit and extent encoding for small flat collections. */
enum { VALUE_FLAT_MAX = 255, VALUE_FLAT = 1 << 13 };

/* Creates a collection that borrows `len` scalars or scalar pairs, sorted
 * unless it is an array. `size` is their total size and must be below
 * VALUE_FLAT_MAX. */
static inline struct value
value_flat(enum value_tag tag, const struct value *items, uint32_t len, unsigned size)
{
	return (struct value){ .tag = (uint8_t)tag,
		.len = len,
		.items = items,
		.extent = (uint16_t)(VALUE_FLAT + size + 1) };
}
/* Returns true for a small flat collection or a comparably small scalar. */
static inline bool
value_is_flat(struct value v)
{
	return v.tag < VALUE_ARRAY ? v.len < VALUE_FLAT_MAX :
				     v.flags == 0 && v.extent <= VALUE_FLAT + VALUE_FLAT_MAX;
}
/* Creates an array that borrows `items`, which must not change afterwards. */
struct value value_array(const struct value *items, size_t n);
/* Creates an array from `items`, which holds the elements of `array` plus one
 * more. Usually examines only the new element. */
struct value value_array_extend(struct value array, const struct value *items);
/* Creates a set that borrows `items`. Sorts them in place and keeps the first
 * of any duplicates. */
struct value value_set_from(struct value *items, size_t n);
/* Creates a set that borrows sorted, distinct `items`. */
struct value value_set_sorted(const struct value *items, size_t n);
/* Creates an object that borrows `pairs` and sorts them in place. For duplicate
 * keys, it keeps the first key and the last value. */
struct value value_object_from(struct value_pair *pairs, size_t n);
/* Creates an object that borrows `pairs` with sorted, distinct keys. */
struct value value_object_sorted(const struct value_pair *pairs, size_t n);
/* Works like value_object_from(), but returns ERR_CONFLICT if a key has two
 * different values. */
[[nodiscard]] enum err value_object_from_strict(struct value_pair *pairs, size_t n,
    struct value *ret);

/* Returns the value for `key`, or NULL if it is absent or `object` is not an object. */
const struct value *value_object_get(struct value object, struct value key);

/* Works like value_object_get() with a C string key. */
const struct value *value_object_get_c(struct value object, const char *key);
/* Works like value_object_get_c() with a linear scan, which is faster for small
 * objects. `name` must not be empty. */
static inline const struct value *
value_object_find(struct value object, const char *name)
{
	for (uint32_t i = 0; object.tag == VALUE_OBJECT && i < object.len; i++) {
		struct value key = object.pairs[i].key;

		if (key.tag == VALUE_STRING && key.len != 0 && key.text[0] == name[0] &&
		    key.len == strlen(name) && memcmp(key.text, name, key.len) == 0)
			return &object.pairs[i].val;
	}
	return NULL;
}
/* Returns true if `set` is a set that contains `item`. */
bool value_set_has(struct value set, struct value item);
/* Evaluates Rego's `v[key]` on an array, object or set. Returns VALUE_UNDEF if
 * there is no such element. */
struct value value_get(struct value v, struct value key);
/* Follows a NULL-terminated path of string keys. Returns VALUE_UNDEF if one is
 * absent. */
struct value value_path_c(struct value v, const char *const *keys);

/* Merges two objects recursively. `a` wins unless both values are objects. */
struct value value_merge(struct arena *arena, struct value a, struct value b);
/* Returns a shallow copy of `object` with `key` set. A non-object counts as empty. */
struct value value_object_with(struct arena *arena, struct value object, struct value key,
    struct value val);
/* Returns a shallow copy of `object` without `key`. A non-object counts as empty. */
struct value value_object_without(struct arena *arena, struct value object, struct value key);
/* Returns {"a": {"b": v}} for the path "a/b", or `v` for "". Keys borrow from
 * `path`. */
struct value value_nest(struct arena *arena, struct str path, struct value v);
/* Returns a deep copy that references only `arena`. */
struct value value_copy(struct arena *arena, struct value v);
/* Converts to OPA's JSON form: sets become sorted arrays and non-string keys
 * become their JSON text. */
struct value value_to_json_value(struct arena *arena, struct value v);

/* -- Numbers --------------------------------------------------------------- */

enum value_arith { VALUE_ADD, VALUE_SUB, VALUE_MUL, VALUE_DIV, VALUE_REM };

/* Parses a JSON number, copying the text if needed. Returns ERR_SYNTAX for text
 * that OPA rejects, such as leading zeros, and ERR_LIMIT beyond VALUE_EXP_MAX
 * or VALUE_DIGITS_MAX. */
[[nodiscard]] enum err value_number_parse(struct arena *arena, struct str text, struct value *ret,
    struct diag *diag);
/* Returns the shortest decimal that converts back to `d`, which must be finite. */
struct value value_number_from_double(struct arena *arena, double d);

/* Creates an integer. Allocates only above INT64_MAX. */
struct value value_number_from_u64(struct arena *arena, uint64_t u);
/* Returns units / 10^places, printed with that many places: 410 and 3 give
 * 0.410. Allows at most 18 digits and 19 places. */
struct value value_decimal(int64_t units, unsigned places);
/* Converts an integer written with digits only. Returns false for other values
 * or on overflow. */
bool value_to_u64(struct value v, uint64_t *ret);
/* Computes `a op b` on two numbers as OPA does: exactly for integers, otherwise
 * with a 64-bit mantissa. Returns ERR_EVAL with OPA's message, such as "divide
 * by zero", or ERR_LIMIT beyond VALUE_DIGITS_MAX digits. */
[[nodiscard]] enum err value_arith(struct arena *arena, enum value_arith op, struct value a,
    struct value b, struct value *ret, struct diag *diag);

/* Computes the exact sum or product of `first` and `n` more integers. Returns
 * ERR_LIMIT beyond VALUE_DIGITS_MAX digits. */
[[nodiscard]] enum err value_integer_fold(struct arena *arena, enum value_arith op,
    struct value first, const struct value *numbers, size_t n, struct value *ret,
    struct diag *diag);
/* Computes the floating-point sum or product of `n` numbers, as OPA does if any
 * is a fraction. Products use 53 bits. Returns ERR_LIMIT on overflow. */
[[nodiscard]] enum err value_float_fold(struct arena *arena, enum value_arith op,
    const struct value *numbers, size_t n, struct value *ret, struct diag *diag);

/* As in OPA, VALUE_ROUND rounds ties away from zero. */
enum value_rounding { VALUE_ABS, VALUE_CEIL, VALUE_FLOOR, VALUE_ROUND };

/* Applies `op` to the number `v`. Returns ERR_LIMIT if the result is too large. */
[[nodiscard]] enum err value_round(struct arena *arena, enum value_rounding op, struct value v,
    struct value *ret, struct diag *diag);
/* Returns true for a number with an integer value, including 1.0 and 1e3. */
bool value_is_integral(struct value v);
/* Converts an integer value. Returns false for other values or on overflow. */
bool value_to_int64(struct value v, int64_t *ret);
/* Returns the nearest double, infinity on overflow, or 0 for a non-number. */
double value_to_double(struct value v);
/* Returns a number's text as OPA prints it. The result may point into `scratch`. */
struct str value_number_text(struct value v, char scratch[VALUE_NUMBER_TEXT]);

/* -- Serialization --------------------------------------------------------- */

struct json_limits {
	size_t bytes; /* input size */
	unsigned depth;
	bool any_number; /* parse oversized numbers as 0 instead of failing */
};
extern const struct json_limits json_limits_default; /* 256 MiB, JSON_DEPTH_MAX */

/* Parses strict JSON (RFC 8259) into `arena`. As in Go, the last duplicate key
 * wins, and invalid UTF-8 and lone surrogates become U+FFFD. `limits` may be
 * NULL. Returns ERR_SYNTAX (also for an oversized exponent) or ERR_LIMIT, with
 * the row and column in `diag`. */
[[nodiscard]] enum err value_from_json(struct arena *arena, struct str text,
    const struct json_limits *limits, struct value *ret, struct diag *diag);

enum {
	JSON_COMPACT = 0,
	JSON_INDENT = 1, /* two spaces, as `opa eval` prints */
	JSON_HTML_ESCAPE = 2, /* escape <, > and &, like Go's json.Marshal */
};
/* Appends `v`, which must be defined, as JSON. Sets become arrays and
 * non-string keys become strings. */
void value_to_json(struct value v, unsigned flags, struct buf *out);

/* Appends `v` as a Rego term in OPA's format: {"a": 1}, {1, 2}, set(). */
void value_to_rego(struct value v, struct buf *out);

struct msgpack_limits {
	size_t bytes;
	unsigned depth;
	size_t items; /* total number of values */
};
extern const struct msgpack_limits msgpack_limits_default;

/* Decodes one MessagePack value that spans all of `bytes` into `arena`. Safe
 * for untrusted input. Sets are extension type 1; bin and non-finite floats are
 * rejected. `limits` may be NULL. Returns ERR_SYNTAX or ERR_LIMIT. */
[[nodiscard]] enum err value_from_msgpack(struct arena *arena, struct str bytes,
    const struct msgpack_limits *limits, struct value *ret, struct diag *diag);
/* Appends canonical MessagePack. Equal values give equal bytes, except that
 * numbers other than int64 keep their text (extension type 2). */
void value_to_msgpack(struct value v, struct buf *out);
