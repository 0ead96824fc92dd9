/* Generates random JSON texts together with their expected values. */
#pragma once

#include "value/value.h"

enum { DRAW_DEPTH = 5, DRAW_MANY = 50 };

struct drawing {
	struct rng rng;
	struct arena *arena; /* holds the values */
	struct buf text;
	unsigned names; /* number of distinct plain keys; few make shapes repeat */
	bool spaces;
};

static inline void
draw_space(struct drawing *d)
{
	static const char *const spaces[] = { "", "", " ", " ", "\n  ", "\t\r" };

	if (d->spaces)
		buf_add_c(&d->text, spaces[rng_below(&d->rng, ARRAY_LEN(spaces))]);
}

static inline struct value
draw_string(struct drawing *d)
{
	static const char *const odd[][2] = { { "", "" }, { "\\u006b0", "k0" },
		{ "\\\"\\\\\\/\\n", "\"\\/\n" }, { "\xc3\xa4", "\xc3\xa4" },
		{ "\xff", "\xef\xbf\xbd" }, { "k0\\\":", "k0\":" },
		{ "a key of twenty-nine bytes ..", "a key of twenty-nine bytes .." },
		{ "a key of twenty-nine bytes .!", "a key of twenty-nine bytes .!" },
		{ "a key of twenty-nine bytes ...", "a key of twenty-nine bytes ..." } };
	size_t i = rng_below(&d->rng, 8 * ARRAY_LEN(odd));
	const char *name = arena_printf(d->arena, "k%u",
	    (unsigned)rng_below(&d->rng, d->names));

	buf_printf(&d->text, "\"%s\"", i < ARRAY_LEN(odd) ? odd[i][0] : name);
	return value_string_c(i < ARRAY_LEN(odd) ? odd[i][1] : name);
}

static inline struct value
draw_number(struct drawing *d)
{
	static const char *const ends[] = { "", "", "", ".5", ".000", ".123456789012",
		"e2", ".25E-3", "00", "e+1000" };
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

static struct value draw_value(struct drawing *d, unsigned depth);

static inline struct value
draw_collection(struct drawing *d, unsigned depth, bool object)
{
	size_t n = rng_below(&d->rng, rng_below(&d->rng, 40) == 0 ? DRAW_MANY : 5);
	struct value *items = arena_array(d->arena, 2 * n, sizeof(*items));

	buf_add_byte(&d->text, object ? '{' : '[');
	draw_space(d);
	for (size_t i = 0, at = 0; i < n; i++) {
		buf_add_c(&d->text, i > 0 ? "," : "");
		if (object) {
			draw_space(d);
			items[at++] = draw_string(d);
			draw_space(d);
			buf_add_byte(&d->text, ':');
		}
		items[at++] = draw_value(d, depth + 1);
	}
	buf_add_byte(&d->text, object ? '}' : ']');
	return object ? value_object_from((void *)items, n) :
			value_array(items, n);
}

/* Generates a value and appends its JSON text. */
static struct value
draw_value(struct drawing *d, unsigned depth)
{
	uint64_t kind = rng_below(&d->rng, depth < DRAW_DEPTH ? 10 : 6);
	struct value v = { .tag = (uint8_t)(VALUE_NULL + rng_below(&d->rng, 3)) };

	draw_space(d);
	if (kind >= 6 || (depth == 0 && kind > 0))
		v = draw_collection(d, depth, kind != 6);
	else if (kind >= 3)
		v = draw_number(d);
	else if (kind >= 1)
		v = draw_string(d);
	else
		value_to_rego(v, &d->text);
	draw_space(d);
	return v;
}

/* Generates the next document, replacing the previous one. */
static inline struct value
draw_text(struct drawing *d)
{
	arena_reset(d->arena);
	buf_clear(&d->text);
	d->spaces = rng_below(&d->rng, 4) == 0;
	return draw_value(d, 0);
}
