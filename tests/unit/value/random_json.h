/* Generates random JSON texts together with their expected values. */
#pragma once

#include "value/value.h"

enum { RANDOM_DEPTH = 5, RANDOM_MANY = 50 };

struct json_generator {
	struct rng rng;
	struct arena *arena; /* holds the values */
	struct buf text;
	unsigned names; /* number of distinct plain keys; few make shapes repeat */
	bool spaces;
};

static inline void
random_space(struct json_generator *d)
{
	static const char *const spaces[] = { "", "", " ", " ", "\n  ", "\t\r" };

	if (d->spaces)
		buf_add_c(&d->text, spaces[rng_below(&d->rng, ARRAY_LEN(spaces))]);
}

static inline struct value
random_string(struct json_generator *d)
{
	static const char *const odd[][2] = { { "", "" }, { "\\u006b0", "k0" },
		{ "\\\"\\\\\\/\\n", "\"\\/\n" }, { "\xc3\xa4", "\xc3\xa4" },
		{ "\xff", "\xef\xbf\xbd" }, { "k0\\\":", "k0\":" },
		{ "a key of twenty-nine bytes ..", "a key of twenty-nine bytes .." },
		{ "a key of twenty-nine bytes .!", "a key of twenty-nine bytes .!" },
		{ "a key of twenty-nine bytes ...", "a key of twenty-nine bytes ..." } };
	size_t i = rng_below(&d->rng, 8 * ARRAY_LEN(odd));
	const char *name = arena_printf(d->arena, "k%u", (unsigned)rng_below(&d->rng, d->names));

	buf_printf(&d->text, "\"%s\"", i < ARRAY_LEN(odd) ? odd[i][0] : name);
	return value_string_c(i < ARRAY_LEN(odd) ? odd[i][1] : name);
}

static inline struct value
random_number(struct json_generator *d)
{
	static const char *const ends[] = { "", "", "", ".5", ".000", ".123456789012", "e2",
		".25E-3", "00", "e+1000" };
	const char *sign = rng_below(&d->rng, 8) == 0 ? "-" : "";
	const char *end = ends[rng_below(&d->rng, ARRAY_LEN(ends))];
	uint64_t u = rng_below(&d->rng, UINT64_MAX);
	const char *text;
	struct value v;

	u >>= rng_below(&d->rng, 64);
	text = arena_printf(d->arena, "%s%llu%s", sign, (unsigned long long)u,
	    u == 0 && end[0] == '0' ? "" : end);
	buf_add_c(&d->text, text);
	MUST(value_number_parse(d->arena, str_from_c(text), &v, NULL) == OK);
	return v;
}

static struct value random_value(struct json_generator *d, unsigned depth);

static inline struct value
random_collection(struct json_generator *d, unsigned depth, bool object)
{
	size_t n = rng_below(&d->rng, rng_below(&d->rng, 40) == 0 ? RANDOM_MANY : 5);
	struct value *items = arena_array(d->arena, 2 * n, sizeof(*items));

	buf_add_byte(&d->text, object ? '{' : '[');
	random_space(d);
	for (size_t i = 0, at = 0; i < n; i++) {
		buf_add_c(&d->text, i > 0 ? "," : "");
		if (object) {
			random_space(d);
			items[at++] = random_string(d);
			random_space(d);
			buf_add_byte(&d->text, ':');
		}
		items[at++] = random_value(d, depth + 1);
	}
	buf_add_byte(&d->text, object ? '}' : ']');
	return object ? value_object_from((void *)items, n) : value_array(items, n);
}

/* Generates a value and appends its JSON text. */
static struct value
random_value(struct json_generator *d, unsigned depth)
{
	uint64_t kind = rng_below(&d->rng, depth < RANDOM_DEPTH ? 10 : 6);
	struct value v = { .tag = (uint8_t)(VALUE_NULL + rng_below(&d->rng, 3)) };

	random_space(d);
	if (kind >= 6 || (depth == 0 && kind > 0))
		v = random_collection(d, depth, kind != 6);
	else if (kind >= 3)
		v = random_number(d);
	else if (kind >= 1)
		v = random_string(d);
	else
		value_to_rego(v, &d->text);
	random_space(d);
	return v;
}

/* Generates the next document, replacing the previous one. */
static inline struct value
random_text(struct json_generator *d)
{
	arena_reset(d->arena);
	buf_clear(&d->text);
	d->spaces = rng_below(&d->rng, 4) == 0;
	return random_value(d, 0);
}
