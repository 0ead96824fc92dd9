/* regex.globs_match: tests whether two glob-style patterns can match a common
 * string.
 *
 * A pattern consists of runes, '.' and bracketed sets, each optionally followed
 * by '+' or '*'. OPA uses a backtracking search that is not an exact
 * intersection: it rejects "a*" and "b*" although both match the empty string.
 * This file reproduces its results with dynamic programming over pairs of
 * positions, from the ends of the patterns backward. */
#include <stdlib.h>

#include "rego/builtin/helpers.h"

struct span {
	uint32_t lo, hi;
};

enum element_kind { ELEMENT_RUNE, ELEMENT_DOT, ELEMENT_SET };

struct element {
	enum element_kind kind;
	char flag; /* 0, '+' or '*' */
	struct span *spans; /* sorted and disjoint; a rune has one */
	size_t n;
};

struct glob {
	struct builtin_ctx *ctx;
	struct value source;
	size_t at; /* bytes */
	size_t pos; /* runes, for errors */
	VEC(struct element) list;
	enum builtin_status status; /* the parse error */
};

/* -- parsing -- */

static bool
invalid(struct glob *g, size_t pos, const char *reason)
{
	g->status = builtin_fail(g->ctx,
	    "input:" STR_FMT ", pos:%zu, %s: the input provided is invalid",
	    STR_ARG(value_str(g->source)), pos, reason);
	return false;
}

static bool
at_end(const struct glob *g)
{
	return g->at >= g->source.len;
}

/* Reads the next rune and removes an escaping backslash. */
static bool
next_rune(struct glob *g, uint32_t *ret, bool *ret_escaped)
{
	const char *s = g->source.text;

	*ret_escaped = s[g->at] == '\\';
	if (*ret_escaped) {
		if (g->at + 1 == g->source.len)
			return invalid(g, g->pos, "input ends with a \\ (escape) character");
		g->at++;
		g->pos++;
	}
	g->at += utf8_decode(s + g->at, g->source.len - g->at, ret);
	g->pos++;
	return true;
}

static bool
add_span(struct glob *g, struct element *set, size_t *cap, uint32_t lo, uint32_t hi)
{
	if (set->n == *cap && !arena_room(g->ctx->arena, (*cap * 2 + 8) * sizeof(*set->spans))) {
		g->status = builtin_memory_exceeded(g->ctx);
		return false;
	}
	if (set->n == *cap)
		set->spans = avec_grow(g->ctx->arena, set->spans, cap, sizeof(*set->spans));
	set->spans[set->n++] = (struct span){ lo, hi };
	return true;
}

static int
compare_spans(const void *a, const void *b)
{
	const struct span *x = a, *y = b;

	return (x->lo > y->lo) - (x->lo < y->lo);
}

static void
sort_spans(struct element *set)
{
	size_t i, n = 0;

	if (set->n < 2)
		return;
	qsort(set->spans, set->n, sizeof(*set->spans), compare_spans);
	for (i = 1; i < set->n; i++) {
		if (set->spans[i].lo <= set->spans[n].hi + 1)
			set->spans[n].hi = MAX(set->spans[n].hi, set->spans[i].hi);
		else
			set->spans[++n] = set->spans[i];
	}
	set->n = n + 1;
}

/* Parses the rest of a range after `lo` and the '-'. */
static bool
read_range(struct glob *g, bool has_lo, uint32_t lo, uint32_t *ret)
{
	char text[160];
	struct str from, to;
	char a[UTF8_MAX], b[UTF8_MAX];
	bool escaped;

	if (!has_lo)
		return invalid(g, g->pos,
		    "range character '-' must be preceded by a Unicode character");
	if (utf8_count(str_from(g->source.text + g->at, g->source.len - g->at)) < 2)
		return invalid(g, g->pos,
		    "range character '-' must be followed by a Unicode character");
	if (!next_rune(g, ret, &escaped))
		return false;
	if (!escaped && (*ret == ']' || *ret == '-'))
		return invalid(g, g->pos,
		    "range character '-' cannot be followed by a special symbol");
	if (*ret >= lo)
		return true;
	to = str_from(a, utf8_encode(*ret, a));
	from = str_from(b, utf8_encode(lo, b));
	(void)snprintf(text, sizeof(text),
	    "range is out of order: '" STR_FMT "' comes before '" STR_FMT "' in Unicode",
	    STR_ARG(to), STR_ARG(from));
	return invalid(g, g->pos, text);
}

/* Parses a set after its '['. */
static bool
read_set(struct glob *g, struct element *set)
{
	bool escaped, has_before = false;
	uint32_t rune, before = 0;
	size_t cap = 0;

	while (!at_end(g)) {
		if (!next_rune(g, &rune, &escaped))
			return false;
		if (!escaped && rune == ']') {
			sort_spans(set);
			return true;
		}
		if (!escaped && rune == '-') {
			if (!read_range(g, has_before, before, &rune) ||
			    !add_span(g, set, &cap, before, rune))
				return false;
			has_before = false;
			continue;
		}
		if (!add_span(g, set, &cap, rune, rune))
			return false;
		before = rune;
		has_before = true;
	}
	return invalid(g, g->pos, "found [ without matching ]");
}

static bool
read_element(struct glob *g, struct element *element)
{
	bool escaped;
	uint32_t rune;
	size_t cap = 0;
	char text[64];

	if (!next_rune(g, &rune, &escaped))
		return false;
	if (!escaped && rune == ']')
		return invalid(g, g->pos, "set-close ']' with no preceding '['");
	if (!escaped && (rune == '+' || rune == '*')) {
		(void)snprintf(text, sizeof(text), "flag '%c' must be preceded by a non-flag",
		    (char)rune);
		return invalid(g, g->pos, text);
	}
	if (!escaped && rune == '.') {
		element->kind = ELEMENT_DOT;
	} else if (!escaped && rune == '[') {
		element->kind = ELEMENT_SET;
		if (!read_set(g, element))
			return false;
	} else if (!add_span(g, element, &cap, rune, rune)) {
		return false;
	}
	if (!at_end(g) && (g->source.text[g->at] == '+' || g->source.text[g->at] == '*')) {
		element->flag = g->source.text[g->at++];
		g->pos++;
	} else if (g->at + 1 == g->source.len && g->source.text[g->at] == '\\') {
		return invalid(g, g->pos, "input ends with a \\ (escape) character");
	}
	return true;
}

static bool
elements_equal(const struct element *a, const struct element *b)
{
	return a->kind == b->kind && a->n == b->n &&
	    (a->n == 0 || memcmp(a->spans, b->spans, a->n * sizeof(*a->spans)) == 0);
}

/* Adds an element, merging consecutive equal repeated elements. */
static void
add_element(struct glob *g, struct element element)
{
	if (g->list.n > 0) {
		struct element *last = &vec_last(&g->list);

		if (last->flag != 0 && element.flag != 0 && elements_equal(last, &element)) {
			if (element.flag == '+')
				last->flag = '+';
			return;
		}
	}
	avec_push(g->ctx->arena, &g->list, element);
}

static enum builtin_status
read_glob(struct builtin_ctx *ctx, struct value source, struct glob *ret)
{
	struct glob g = { .ctx = ctx, .source = source };
	struct element element;

	if (!arena_room(ctx->arena,
		2 * (source.len + 8) * (sizeof(element) + sizeof(struct span) * 8)))
		return builtin_memory_exceeded(ctx);
	if (!builtin_charge_steps(ctx, (uint64_t)source.len * 8))
		return BUILTIN_HALT;
	while (!at_end(&g)) {
		element = (struct element){ 0 };
		if (!read_element(&g, &element))
			return g.status;
		add_element(&g, element);
	}
	*ret = g;
	return BUILTIN_OK;
}

/* -- intersection -- */

/* Returns true if some rune matches both elements. A dot overlaps every set,
 * even an empty one. */
static bool
elements_overlap(const struct element *a, const struct element *b)
{
	size_t i = 0, k = 0;

	if (a->kind == ELEMENT_DOT || b->kind == ELEMENT_DOT)
		return true;
	while (i < a->n && k < b->n) {
		if (a->spans[i].hi < b->spans[k].lo)
			i++;
		else if (b->spans[k].hi < a->spans[i].lo)
			k++;
		else
			return true;
	}
	return false;
}

/* A slice of a pattern's elements. */
struct part {
	const struct element *items;
	size_t n;
};

/* Strips the common unrepeated prefix and suffix, keeping one pair at each end.
 * Returns false if they do not overlap. */
static bool
trim(struct part *a, struct part *b)
{
	size_t head = 0, tail = 0, left;

	if (a->n == 0 || b->n == 0)
		return true;
	while (head < a->n && head < b->n && a->items[head].flag == 0 && b->items[head].flag == 0) {
		if (!elements_overlap(&a->items[head], &b->items[head]))
			return false;
		head++;
	}
	if (head > 0)
		head--;
	left = MIN(a->n, b->n) - head;
	while (tail < left && a->items[a->n - 1 - tail].flag == 0 &&
	    b->items[b->n - 1 - tail].flag == 0) {
		if (!elements_overlap(&a->items[a->n - 1 - tail], &b->items[b->n - 1 - tail]))
			return false;
		tail++;
	}
	if (tail > 0)
		tail--;
	*a = (struct part){ a->items + head, a->n - head - tail };
	*b = (struct part){ b->items + head, b->n - head - tail };
	return true;
}

/* Flags of a table cell, which describes a suffix of `a` and a suffix of `b`. */
enum {
	INTERSECT_AB = 1, /* they intersect; `a` leads if both are repeated */
	INTERSECT_BA = 2, /* they intersect; `b` leads if both are repeated */
	STAR_A = 4, /* they intersect if a's first element consumes from b */
	STAR_B = 8, /* they intersect if b's first element consumes from a */
};

struct table {
	struct part a, b;
	uint8_t *below, *row; /* rows i + 1 and i, indexed by position in b */
};

/* Returns true if the repeated element at `at` can consume `other` from
 * `other_at` on. `whole` is set if the suffix after it intersects here, and
 * `more` if it can consume from the next position on. */
static bool
star_consumes(const struct part *pattern, size_t at, const struct part *other, size_t other_at,
    bool whole, bool more)
{
	const struct element *star = &pattern->items[at];
	const struct element *t;

	if (other_at == other->n)
		return at + 1 == pattern->n;
	t = &other->items[other_at];
	if (at + 1 < pattern->n && elements_overlap(t, star + 1) && whole)
		return true;
	return elements_overlap(t, star) && more;
}

/* Evaluates a cell whose element `e` is repeated. `star` and `star_after` say
 * whether it can consume from here and from the next position. `rest` says
 * whether the suffix without it intersects. */
static bool
repeated_intersects(const struct element *e, const struct element *other, bool star,
    bool star_after, bool rest)
{
	if (e->flag == '*')
		return star;
	return elements_overlap(e, other) && (star_after || (other->flag != 0 && rest));
}

static void
fill_cell(struct table *t, size_t i, size_t j)
{
	const struct element *x = i < t->a.n ? &t->a.items[i] : NULL;
	const struct element *y = j < t->b.n ? &t->b.items[j] : NULL;
	bool star_a = false, star_b = false, by_a, by_b, plain;
	unsigned right = j < t->b.n ? t->row[j + 1] : 0;
	unsigned under = i < t->a.n ? t->below[j] : 0;

	if (x != NULL)
		star_a = star_consumes(&t->a, i, &t->b, j, (under & INTERSECT_AB) != 0,
		    (right & STAR_A) != 0);
	if (y != NULL)
		star_b = star_consumes(&t->b, j, &t->a, i, (right & INTERSECT_BA) != 0,
		    (under & STAR_B) != 0);
	by_a = by_b = x == NULL && y == NULL;
	if (x != NULL && y != NULL) {
		plain = x->flag == 0 && y->flag == 0 && elements_overlap(x, y);
		by_a = plain && (t->below[j + 1] & INTERSECT_AB) != 0;
		by_b = plain && (t->below[j + 1] & INTERSECT_BA) != 0;
		if (x->flag != 0)
			by_a = repeated_intersects(x, y, star_a, (right & STAR_A) != 0,
			    (under & INTERSECT_AB) != 0);
		if (y->flag != 0)
			by_b = repeated_intersects(y, x, star_b, (under & STAR_B) != 0,
			    (right & INTERSECT_BA) != 0);
		if (x->flag == 0 && y->flag != 0)
			by_a = by_b;
		if (y->flag == 0 && x->flag != 0)
			by_b = by_a;
	}
	t->row[j] = (uint8_t)((by_a ? INTERSECT_AB : 0) | (by_b ? INTERSECT_BA : 0) |
	    (star_a ? STAR_A : 0) | (star_b ? STAR_B : 0));
}

static enum builtin_status
intersect(struct builtin_ctx *ctx, struct part a, struct part b, struct value *ret)
{
	struct table t = { .a = a, .b = b };
	uint8_t *swap;
	size_t i, j;

	if (!arena_room(ctx->arena, 2 * (b.n + 1)))
		return builtin_memory_exceeded(ctx);
	t.row = arena_zalloc(ctx->arena, b.n + 1);
	t.below = arena_zalloc(ctx->arena, b.n + 1);
	for (i = a.n + 1; i-- > 0;) {
		if (!builtin_charge_steps(ctx, (b.n + 1) * 8))
			return BUILTIN_HALT;
		for (j = b.n + 1; j-- > 0;)
			fill_cell(&t, i, j);
		swap = t.below;
		t.below = t.row;
		t.row = swap;
	}
	return builtin_bool((t.below[0] & INTERSECT_AB) != 0, ret);
}

enum builtin_status
builtin_regex_globs_match(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct glob globs[2];
	struct part a, b;
	enum builtin_status status;
	int i;

	for (i = 0; i < 2; i++) {
		status = read_glob(ctx, args[i], &globs[i]);
		if (status != BUILTIN_OK)
			return status;
	}
	a = (struct part){ globs[0].list.items, globs[0].list.n };
	b = (struct part){ globs[1].list.items, globs[1].list.n };
	if (!trim(&a, &b))
		return builtin_bool(false, ret);
	return intersect(ctx, a, b, ret);
}
