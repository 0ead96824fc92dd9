/* Number parsing, formatting, exact comparison and conversion.
 *
 * Comparison never rounds. Numbers in text form are normalized to digits and a
 * decimal exponent, and digits are compared only if the exponents are equal, so
 * comparing 1e30000 with 1 is cheap. */
#include "value/number.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/ascii.h"

enum {
	INT64_DIGITS = 19, /* digits in INT64_MAX */
	EXP_SATURATED = 1 << 30, /* exponents can have any number of digits */
	DOUBLE_BITS = 53, /* mantissa bits */
};
#define DOUBLE_EXACT (UINT64_C(1) << DOUBLE_BITS)

_Static_assert((int)NUMBER_DECIMAL == VALUE_FLAG_DECIMAL,
    "the public and the private flag must be equal");

const uint64_t powers_of_ten[PLACES_MAX + 1] = { UINT64_C(1), UINT64_C(10), UINT64_C(100),
	UINT64_C(1000), UINT64_C(10000), UINT64_C(100000), UINT64_C(1000000), UINT64_C(10000000),
	UINT64_C(100000000), UINT64_C(1000000000), UINT64_C(10000000000), UINT64_C(100000000000),
	UINT64_C(1000000000000), UINT64_C(10000000000000), UINT64_C(100000000000000),
	UINT64_C(1000000000000000), UINT64_C(10000000000000000), UINT64_C(100000000000000000),
	UINT64_C(1000000000000000000), UINT64_C(10000000000000000000) };

static const char two_digits[] = "00010203040506070809101112131415161718192021222324"
				 "25262728293031323334353637383940414243444546474849"
				 "50515253545556575859606162636465666768697071727374"
				 "75767778798081828384858687888990919293949596979899";

/* Writes `u` backwards from `end`, zero-padded to `min_digits`, and returns the
 * start. */
static char *
digits_before(char *end, uint64_t u, unsigned min_digits)
{
	char *p = end;

	for (; u >= 10; u /= 100) {
		p -= 2;
		memcpy(p, two_digits + u % 100 * 2, 2);
	}
	if (u != 0)
		*--p = (char)('0' + u);
	while (end - p < (ptrdiff_t)min_digits)
		*--p = '0';
	return p;
}

static uint64_t
magnitude(int64_t i)
{
	return i < 0 ? 0 - (uint64_t)i : (uint64_t)i;
}

/* Returns the number of decimal digits; 1 for zero. */
static unsigned
count_digits(uint64_t u)
{
	unsigned bits = 64 - (unsigned)__builtin_clzll(u | 1);
	unsigned n = bits * 1233 >> 12; /* 1233 / 4096 is just below log10(2). */

	return n + ((u | 1) >= powers_of_ten[n]);
}

size_t
int64_format(int64_t i, char out[])
{
	char *p = out;

	if (i < 0)
		*p++ = '-';
	p += count_digits(magnitude(i));
	digits_before(p, magnitude(i), 1);
	return (size_t)(p - out);
}

size_t
number_format(struct value v, char out[VALUE_NUMBER_TEXT])
{
	uint64_t size = magnitude(v.i), whole;
	char *p = out;

	assert(value_is_number(v) && v.len == 0);
	if ((v.flags & NUMBER_REAL) != 0)
		return real_format(v, out);
	if (v.extent == 0)
		return int64_format(v.i, out);
	whole = size / powers_of_ten[v.extent];
	if (v.i < 0)
		*p++ = '-';
	p += count_digits(whole);
	digits_before(p, whole, 1);
	*p = '.';
	p += 1 + v.extent;
	digits_before(p, size - whole * powers_of_ten[v.extent], v.extent);
	return (size_t)(p - out);
}

struct str
value_number_text(struct value v, char scratch[VALUE_NUMBER_TEXT])
{
	assert(value_is_number(v));
	return v.len != 0 ? str_from(v.text, v.len) : str_from(scratch, number_format(v, scratch));
}

/* -- Normalized decimals --------------------------------------------------- */

static int64_t
parse_exponent(const char *p, const char *end)
{
	int64_t exp = 0;
	bool negative = false;

	if (p < end && (*p == '+' || *p == '-'))
		negative = *p++ == '-';
	for (; p < end; p++)
		if (exp < EXP_SATURATED)
			exp = exp * 10 + (*p - '0');
	return negative ? -exp : exp;
}

/* Strips leading and trailing zeros and adjusts `point`. */
static void
decimal_trim(struct decimal *d)
{
	while (d->whole.len > 0 && d->whole.p[0] == '0') {
		d->whole.p++;
		d->whole.len--;
		d->point--;
	}
	if (d->whole.len == 0)
		while (d->fraction.len > 0 && d->fraction.p[0] == '0') {
			d->fraction.p++;
			d->fraction.len--;
			d->point--;
		}
	while (d->fraction.len > 0 && d->fraction.p[d->fraction.len - 1] == '0')
		d->fraction.len--;
	if (d->fraction.len == 0)
		while (d->whole.len > 0 && d->whole.p[d->whole.len - 1] == '0')
			d->whole.len--;
	d->n = d->whole.len + d->fraction.len;
	if (d->n == 0) {
		d->negative = false; /* -0 is 0 */
		d->point = 0;
	}
}

static struct decimal
decimal_normalize(struct str text)
{
	const char *p = text.p, *end = text.p + text.len;
	struct decimal d = { 0 };

	if (p < end && *p == '-') {
		d.negative = true;
		p++;
	}
	d.whole.p = p;
	while (p < end && ascii_is_digit(*p))
		p++;
	d.whole.len = (size_t)(p - d.whole.p);
	d.point = (int64_t)d.whole.len;
	d.fraction.p = p;
	if (p < end && *p == '.') {
		d.fraction.p = ++p;
		while (p < end && ascii_is_digit(*p))
			p++;
		d.fraction.len = (size_t)(p - d.fraction.p);
	}
	if (p < end)
		d.point += parse_exponent(p + 1, end);
	decimal_trim(&d);
	return d;
}

struct decimal
decimal_from_value(struct value v, char scratch[VALUE_NUMBER_TEXT])
{
	return decimal_normalize(value_number_text(v, scratch));
}

bool
decimal_is_integral(const struct decimal *d)
{
	return d->n == 0 || d->point >= (int64_t)d->n;
}

/* Compares absolute values. */
static int
decimal_cmp_abs(const struct decimal *a, const struct decimal *b)
{
	size_t n = MIN(a->n, b->n);

	if (a->point != b->point)
		return a->point < b->point ? -1 : 1;
	for (size_t i = 0; i < n; i++) {
		char x = decimal_digit(a, i), y = decimal_digit(b, i);

		if (x != y)
			return x < y ? -1 : 1;
	}
	return (a->n > b->n) - (a->n < b->n);
}

static int
decimal_sign(const struct decimal *d)
{
	return d->n == 0 ? 0 : d->negative ? -1 : 1;
}

int
decimal_cmp(const struct decimal *a, const struct decimal *b)
{
	int x = decimal_sign(a), y = decimal_sign(b);

	if (x != y)
		return x < y ? -1 : 1;
	return x == 0 ? 0 : x * decimal_cmp_abs(a, b);
}

/* Returns true for an int64 or a fixed-point decimal. */
static inline bool
is_fixed_point(struct value v)
{
	return v.tag == VALUE_INT || (v.flags & NUMBER_DECIMAL) != 0;
}

static int
fixed_point_cmp(struct value a, struct value b)
{
	__int128 x = a.i, y = b.i;

	if (a.extent < b.extent)
		x *= powers_of_ten[b.extent - a.extent];
	else if (a.extent > b.extent)
		y *= powers_of_ten[a.extent - b.extent];
	return (x > y) - (x < y);
}

static __attribute__((noinline)) int
other_cmp(struct value a, struct value b)
{
	char a_scratch[VALUE_NUMBER_TEXT], b_scratch[VALUE_NUMBER_TEXT];
	struct decimal x, y;
	struct real p, q;

	/* Equal floats imply equal decimals; see DECIMAL_DIGITS_MAX. */
	if (a.len == 0 && b.len == 0 && real_from_value(a, &p) && real_from_value(b, &q))
		return real_cmp(p, q);
	x = decimal_from_value(a, a_scratch);
	y = decimal_from_value(b, b_scratch);
	return decimal_cmp(&x, &y);
}

int
value_number_cmp(struct value a, struct value b)
{
	return is_fixed_point(a) && is_fixed_point(b) ? fixed_point_cmp(a, b) : other_cmp(a, b);
}

static bool
decimal_to_int64(const struct decimal *d, int64_t *ret)
{
	uint64_t u = 0;

	if (!decimal_is_integral(d) || d->point > INT64_DIGITS)
		return false;
	for (int64_t i = 0; i < d->point; i++)
		u = u * 10 + (uint64_t)((size_t)i < d->n ? decimal_digit(d, (size_t)i) - '0' : 0);
	if (u > (uint64_t)INT64_MAX + d->negative)
		return false;
	*ret = (int64_t)(d->negative ? 0 - u : u);
	return true;
}

uint64_t
value_number_hash(struct value v)
{
	char scratch[VALUE_NUMBER_TEXT];
	struct decimal d;
	uint64_t hash;
	int64_t i;

	if (v.tag == VALUE_INT)
		return hash_bytes(&v.i, sizeof(v.i));
	d = decimal_from_value(v, scratch);
	if (decimal_to_int64(&d, &i))
		return hash_bytes(&i, sizeof(i));
	hash = rng_mix((uint64_t)d.point * 2 + d.negative);
	for (size_t at = 0; at < d.n; at++)
		hash = hash * 31 + (uint64_t)decimal_digit(&d, at);
	return hash_bytes(&hash, sizeof(hash));
}

/* -- Parsing --------------------------------------------------------------- */

const char *
number_scan(struct str text, size_t *ret_len)
{
	const char *p = text.p, *end = text.p + text.len;
	const char *whole;

	if (p < end && *p == '-')
		p++;
	whole = p;
	while (p < end && ascii_is_digit(*p))
		p++;
	if (p == whole)
		return "expected number";
	if (*whole == '0' && p - whole > 1)
		return "expected number without leading zero";
	if (p < end && *p == '.') {
		const char *fraction = ++p;

		while (p < end && ascii_is_digit(*p))
			p++;
		if (p == fraction)
			return "expected fraction";
	}
	if (p < end && (*p == 'e' || *p == 'E')) {
		const char *exponent;

		p++;
		if (p < end && (*p == '+' || *p == '-'))
			p++;
		exponent = p;
		while (p < end && ascii_is_digit(*p))
			p++;
		if (p == exponent)
			return "expected exponent";
	}
	*ret_len = (size_t)(p - text.p);
	return NULL;
}

/* Parses a canonical int64: digits only, and not "-0". */
static bool
int64_from_text(struct str text, int64_t *ret)
{
	bool negative = text.p[0] == '-';
	uint64_t u = 0;

	if (text.len > INT64_DIGITS + (size_t)negative)
		return false;
	for (size_t i = negative; i < text.len; i++) {
		if (!ascii_is_digit(text.p[i]))
			return false;
		u = u * 10 + (uint64_t)(text.p[i] - '0');
	}
	if (u > (uint64_t)INT64_MAX + negative || (negative && u == 0))
		return false;
	*ret = (int64_t)(negative ? 0 - u : u);
	return true;
}

/* Only an exponent can move the decimal point far from the digits. */
static bool
has_exponent(struct str text)
{
	return memchr(text.p, 'e', text.len) != NULL || memchr(text.p, 'E', text.len) != NULL;
}

enum err
number_as_text(struct str text, struct value *ret, struct diag *diag)
{
	struct decimal d;

	if (text.len > VALUE_DIGITS_MAX + 16)
		return err_set(diag, ERR_LIMIT, "number too big: more than %d digits",
		    VALUE_DIGITS_MAX);
	d = decimal_normalize(text);
	if (llabs(d.point) > VALUE_EXP_MAX && has_exponent(text))
		return err_set(diag, ERR_LIMIT, "number too big");
	*ret = (struct value){ .tag = VALUE_NUM,
		.len = (uint32_t)text.len,
		.text = text.p,
		.flags = decimal_is_integral(&d) ? NUMBER_INTEGRAL : 0 };
	return OK;
}

struct value
value_decimal(int64_t units, unsigned places)
{
	assert(places <= PLACES_MAX && magnitude(units) < powers_of_ten[DECIMAL_DIGITS_MAX]);
	return number_fixed_point(units, places);
}

/* Parses a number that fits the fixed-point form. "-0.0" does not, because it
 * would lose its sign. */
static bool
decimal_from_text(struct str text, struct value *ret)
{
	bool negative = text.p[0] == '-';
	size_t i = negative, point = text.len;
	uint64_t u = 0;

	for (; i < text.len; i++) {
		if (text.p[i] == '.')
			point = i + 1;
		else if (ascii_is_digit(text.p[i]) && u < powers_of_ten[DECIMAL_DIGITS_MAX - 1])
			u = u * 10 + (uint64_t)(text.p[i] - '0');
		else
			return false;
	}
	if (point == text.len || text.len - point > PLACES_MAX || (negative && u == 0))
		return false;
	*ret = value_decimal(negative ? -(int64_t)u : (int64_t)u, (unsigned)(text.len - point));
	return true;
}

enum err
number_from_text(struct str text, struct value *ret, struct diag *diag)
{
	int64_t i;

	if (int64_from_text(text, &i)) {
		*ret = value_int(i);
		return OK;
	}
	return decimal_from_text(text, ret) ? OK : number_as_text(text, ret, diag);
}

enum err
value_number_parse(struct arena *arena, struct str text, struct value *ret, struct diag *diag)
{
	const char *error;
	struct value v;
	size_t len;
	enum err e;

	error = number_scan(text, &len);
	if (error != NULL)
		return err_set(diag, ERR_SYNTAX, "%s", error);
	if (len != text.len)
		return err_set(diag, ERR_SYNTAX, "illegal number format");
	e = number_from_text(text, &v, diag);
	if (e != OK)
		return e;
	if (v.tag == VALUE_NUM && v.len != 0)
		v.text = arena_memdup(arena, v.text, v.len);
	*ret = v;
	return OK;
}

/* -- Conversions ----------------------------------------------------------- */

bool
value_is_integral(struct value v)
{
	if (v.tag != VALUE_NUM)
		return v.tag == VALUE_INT;
	if ((v.flags & NUMBER_DECIMAL) == 0)
		return (v.flags & NUMBER_INTEGRAL) != 0;
	return v.i % 10 == 0 && /* cheap test that usually fails */
	    magnitude(v.i) % powers_of_ten[v.extent] == 0;
}

bool
value_to_int64(struct value v, int64_t *ret)
{
	char scratch[VALUE_NUMBER_TEXT];
	struct decimal d;

	if (v.tag == VALUE_INT) {
		*ret = v.i;
		return true;
	}
	if (!value_is_integral(v))
		return false;
	if ((v.flags & NUMBER_DECIMAL) != 0) {
		*ret = v.i == 0 ? 0 : v.i / (int64_t)powers_of_ten[v.extent];
		return true;
	}
	d = decimal_from_value(v, scratch);
	return decimal_to_int64(&d, ret);
}

bool
value_to_u64(struct value v, uint64_t *ret)
{
	char scratch[VALUE_NUMBER_TEXT];

	if (v.tag == VALUE_INT && v.i >= 0) {
		*ret = (uint64_t)v.i;
		return true;
	}
	return v.tag == VALUE_NUM && str_to_u64(value_number_text(v, scratch), ret);
}

/* Converts without strtod(), or returns false. Both operands of the single
 * operation are exact, so the result is correctly rounded. A float exactly
 * halfway between two doubles is excluded, because its text decides the
 * direction. */
static bool
number_to_double(struct value v, double *ret)
{
	uint64_t size = magnitude(v.i);
	double d;

	if ((v.flags & NUMBER_DECIMAL) != 0 && size <= DOUBLE_EXACT) {
		*ret = (double)v.i / (double)powers_of_ten[v.extent];
		return true;
	}
	size = (uint64_t)v.i;
	if ((v.flags & NUMBER_REAL) == 0 || size << DOUBLE_BITS == UINT64_C(1) << 63)
		return false;
	d = ldexp((double)size, -(int)v.extent);
	*ret = (v.flags & NUMBER_NEGATIVE) != 0 ? -d : d;
	return true;
}

double
value_to_double(struct value v)
{
	char scratch[VALUE_NUMBER_TEXT], small[64], *text = small;
	struct str s;
	double d;

	if (v.tag == VALUE_INT)
		return (double)v.i;
	if (v.tag != VALUE_NUM || number_to_double(v, &d))
		return v.tag != VALUE_NUM ? 0 : d;
	s = value_number_text(v, scratch);
	if (s.len >= sizeof(small))
		text = mem_alloc(s.len + 1);
	memcpy(text, s.p, s.len);
	text[s.len] = '\0';
	d = strtod(text, NULL);
	if (text != small)
		mem_free(text);
	return d;
}

/* Finds a decimal of at most 15 digits that converts to `d`. At most one
 * exists, so it is the shortest representation. */
static bool
decimal_from_double(double d, struct value *ret)
{
	double size = fabs(d), scaled = size;

	for (unsigned places = 0; scaled < 1e15; places++) {
		int64_t units = llrint(scaled);

		if ((double)units / (double)powers_of_ten[places] == size) {
			*ret = value_decimal(d < 0 ? -units : units, places);
			return true;
		}
		scaled = size * (double)powers_of_ten[places + 1];
	}
	return false;
}

struct value
value_number_from_double(struct arena *arena, double d)
{
	/* In this range, %g writes no exponent. */
	bool common = fabs(d) >= 1e-4 && fabs(d) < 1e15;
	char text[64];
	struct value v;
	int len = 0;
	enum err e;

	assert(isfinite(d));
	if (common && decimal_from_double(d, &v))
		return v;
	for (int digits = common ? 16 : 1; digits <= 17; digits++) {
		len = snprintf(text, sizeof(text), "%.*g", digits, d);
		if (strtod(text, NULL) == d)
			break;
	}
	/* %g would write a long integer with an exponent. */
	if (d == floor(d) && fabs(d) < 1e17)
		len = snprintf(text, sizeof(text), "%.0f", d + 0.0);
	e = value_number_parse(arena, str_from(text, (size_t)len), &v, NULL);
	assert(e == OK);
	return v;
}

struct value
value_number_from_u64(struct arena *arena, uint64_t u)
{
	char text[VALUE_NUMBER_TEXT];
	int len;

	if (u <= INT64_MAX)
		return value_int((int64_t)u);
	len = snprintf(text, sizeof(text), "%llu", (unsigned long long)u);
	return (struct value){ .tag = VALUE_NUM,
		.flags = NUMBER_INTEGRAL,
		.len = (uint32_t)len,
		.text = arena_memdup(arena, text, (size_t)len) };
}
