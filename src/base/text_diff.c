/* Myers diff algorithm.
 *
 * This follows Myers, "An O(ND) Difference Algorithm and Its Variations"
 * (1986), with the linear-space refinement of section 4b: search from both ends
 * for the middle snake, then recurse into both halves. To match OPA's output,
 * it also applies the heuristics of diff-match-patch: strip the common prefix
 * and suffix, split at a common substring that covers half of the longer text,
 * and merge edits afterwards.
 *
 * An edit is a slice of one of the texts. Adjacent edits are adjacent in the
 * text, so merging only moves bounds and never copies. */
#include "base/text_diff.h"

enum {
	DIFF_DEPTH_MAX = 200, /* recursion depth */
	DIFF_STEPS_MAX = 1 << 28, /* comparisons; about one second */
};

enum edit_kind { EDIT_EQUAL, EDIT_DELETE, EDIT_INSERT };

struct runes {
	const uint32_t *p;
	size_t n;
};

struct edit {
	enum edit_kind kind;
	struct runes text; /* for EDIT_EQUAL, a slice of the old text */
};

struct edits {
	struct edit *items;
	size_t n, cap;
};

struct differ {
	struct arena *arena;
	unsigned depth;
	uint64_t steps;
};

static struct runes
part(struct runes text, size_t from, size_t to)
{
	return (struct runes){ text.p + from, to - from };
}

static bool
runes_equal(struct runes a, struct runes b)
{
	return a.n == b.n && (a.n == 0 || memcmp(a.p, b.p, a.n * sizeof(*a.p)) == 0);
}

static size_t
common_prefix(struct runes a, struct runes b)
{
	size_t n = 0;

	while (n < MIN(a.n, b.n) && a.p[n] == b.p[n])
		n++;
	return n;
}

static size_t
common_suffix(struct runes a, struct runes b)
{
	size_t n = 0;

	while (n < MIN(a.n, b.n) && a.p[a.n - n - 1] == b.p[b.n - n - 1])
		n++;
	return n;
}

/* Returns the index of `needle` in `text` at or after `from`, or text.n. */
static size_t
find(struct differ *d, struct runes text, struct runes needle, size_t from)
{
	for (size_t i = from; i + needle.n <= text.n; i++) {
		d->steps++;
		if (runes_equal(part(text, i, i + needle.n), needle))
			return i;
	}
	return text.n;
}

static void
push(struct differ *d, struct edits *edits, enum edit_kind kind, struct runes text)
{
	avec_push(d->arena, edits, ((struct edit){ kind, text }));
}

static void
append(struct differ *d, struct edits *edits, const struct edits *more)
{
	for (size_t i = 0; i < more->n; i++)
		avec_push(d->arena, edits, more->items[i]);
}

/* -- Merging edits --------------------------------------------------------- */

static void
remove_at(struct edits *edits, size_t i)
{
	edits->n--;
	memmove(edits->items + i, edits->items + i + 1, (edits->n - i) * sizeof(*edits->items));
}

/* Appends one deletion and one insertion, moving their common prefix and suffix
 * into the neighboring equalities. */
static void
join_run(struct differ *d, struct edits *out, struct edit *deleted, struct edit *inserted,
    struct edit *next)
{
	size_t n;

	if (deleted->text.p != NULL && inserted->text.p != NULL) {
		n = common_prefix(inserted->text, deleted->text);
		if (n > 0 && out->n > 0)
			out->items[out->n - 1].text.n += n;
		else if (n > 0)
			push(d, out, EDIT_EQUAL, part(deleted->text, 0, n));
		deleted->text = part(deleted->text, n, deleted->text.n);
		inserted->text = part(inserted->text, n, inserted->text.n);
		n = common_suffix(inserted->text, deleted->text);
		if (n > 0 && next->text.n == 0)
			next->text.p = deleted->text.p + deleted->text.n;
		deleted->text.n -= n;
		inserted->text.n -= n;
		next->text.p -= n;
		next->text.n += n;
	}
	if (deleted->text.p != NULL)
		push(d, out, EDIT_DELETE, deleted->text);
	if (inserted->text.p != NULL)
		push(d, out, EDIT_INSERT, inserted->text);
}

static void
extend(struct edit *edit, struct runes text)
{
	if (edit->text.p == NULL)
		edit->text.p = text.p;
	edit->text.n += text.n;
}

/* Merges each run of edits into at most one deletion and one insertion. */
static struct edits
join(struct differ *d, const struct edits *edits)
{
	static const uint32_t nothing[1];
	struct edits out = { 0 };
	struct edit deleted = { 0 }, inserted = { 0 }, next;

	for (size_t i = 0; i <= edits->n; i++) {
		if (i < edits->n && edits->items[i].kind == EDIT_DELETE) {
			extend(&deleted, edits->items[i].text);
			continue;
		}
		if (i < edits->n && edits->items[i].kind == EDIT_INSERT) {
			extend(&inserted, edits->items[i].text);
			continue;
		}
		next = (struct edit){ EDIT_EQUAL, { nothing, 0 } };
		if (i < edits->n)
			next = edits->items[i];
		join_run(d, &out, &deleted, &inserted, &next);
		if (out.n > 0 && out.items[out.n - 1].kind == EDIT_EQUAL)
			out.items[out.n - 1].text.n += next.text.n;
		else if (i < edits->n || next.text.n > 0)
			push(d, &out, EDIT_EQUAL, next.text);
		deleted = inserted = (struct edit){ 0 };
	}
	return out;
}

static bool
ends_with(struct runes text, struct runes end)
{
	return text.n >= end.n && runes_equal(part(text, text.n - end.n, text.n), end);
}

static bool
begins_with(struct runes text, struct runes begin)
{
	return text.n >= begin.n && runes_equal(part(text, 0, begin.n), begin);
}

/* Shifts edits sideways where that eliminates an equality: A<BA>C becomes
 * <AB>AC. Returns true if anything changed. */
static bool
shift(struct edits *edits)
{
	bool changed = false;

	for (size_t i = 1; i + 1 < edits->n; i++) {
		struct edit *edit = &edits->items[i];
		struct edit *before = edit - 1, *after = edit + 1;

		if (before->kind != EDIT_EQUAL || after->kind != EDIT_EQUAL)
			continue;
		if (ends_with(edit->text, before->text)) {
			edit->text.p -= before->text.n;
			after->text.p -= before->text.n;
			after->text.n += before->text.n;
			remove_at(edits, i - 1);
			changed = true;
		} else if (begins_with(edit->text, after->text)) {
			before->text.n += after->text.n;
			edit->text.p += after->text.n;
			remove_at(edits, i + 1);
			changed = true;
		}
	}
	return changed;
}

static struct edits
merge_edits(struct differ *d, const struct edits *edits)
{
	struct edits out = join(d, edits);

	/* The loop terminates because each shift removes an edit. */
	while (shift(&out))
		out = join(d, &out);
	return out;
}

/* -- Comparison ------------------------------------------------------------ */

static struct edits compare(struct differ *d, struct runes a, struct runes b);

static struct edits
replaced(struct differ *d, struct runes a, struct runes b)
{
	struct edits edits = { 0 };

	push(d, &edits, EDIT_DELETE, a);
	push(d, &edits, EDIT_INSERT, b);
	return edits;
}

/* A common substring and its offsets in both texts. */
struct middle {
	size_t in_long, in_short, n;
};

/* Finds the longest common substring that contains the quarter of `l` starting
 * at `at`. Its length is 0 unless it covers at least half of `l`. */
static struct middle
middle_at(struct differ *d, struct runes l, struct runes s, size_t at)
{
	struct runes seed = part(l, at, at + l.n / 4);
	struct middle best = { 0 };
	size_t j = find(d, s, seed, 0);

	for (; j < s.n; j = find(d, s, seed, j + 1)) {
		size_t ahead = common_prefix(part(l, at, l.n), part(s, j, s.n));
		size_t back = common_suffix(part(l, 0, at), part(s, 0, j));

		d->steps += ahead + back;
		if (ahead + back > best.n)
			best = (struct middle){ at - back, j - back, ahead + back };
	}
	if (best.n * 2 < l.n)
		best.n = 0;
	return best;
}

static struct middle
half_match(struct differ *d, struct runes l, struct runes s)
{
	struct middle second, third;

	if (l.n < 4 || s.n * 2 < l.n)
		return (struct middle){ 0 };
	second = middle_at(d, l, s, (l.n + 3) / 4);
	third = middle_at(d, l, s, (l.n + 1) / 2);
	return second.n > third.n ? second : third;
}

/* Diffs the parts before and after a common substring of `n` runes at offsets
 * `n_a` and `n_b`. */
static struct edits
split_compare(struct differ *d, struct runes a, size_t n_a, struct runes b, size_t n_b, size_t n)
{
	struct edits edits = compare(d, part(a, 0, n_a), part(b, 0, n_b));
	struct edits rest = compare(d, part(a, n_a + n, a.n), part(b, n_b + n, b.n));

	if (n > 0)
		push(d, &edits, EDIT_EQUAL, part(a, n_a, n_a + n));
	append(d, &edits, &rest);
	return edits;
}

/* The forward or reverse search frontier. v[k] is the furthest x reached on
 * diagonal k. */
struct front {
	ptrdiff_t *v;
	ptrdiff_t from, to; /* out-of-bounds diagonals skipped at each end */
	bool reverse;
};

struct search {
	struct runes a, b;
	ptrdiff_t n_a, n_b, offset, length, delta;
	struct front fronts[2];
	ptrdiff_t x, y; /* where the frontiers met */
};

static uint32_t
rune_at(struct runes text, ptrdiff_t i, bool reverse)
{
	return text.p[reverse ? (ptrdiff_t)text.n - i - 1 : i];
}

/* Returns the furthest x on diagonal `k` with `d` edits. */
static ptrdiff_t
advance(const struct search *s, const struct front *front, ptrdiff_t d, ptrdiff_t k)
{
	const ptrdiff_t *at = front->v + s->offset + k;
	ptrdiff_t x = k == -d || (k != d && at[-1] < at[1]) ? at[1] : at[-1] + 1;
	ptrdiff_t y = x - k;

	while (x < s->n_a && y < s->n_b &&
	    rune_at(s->a, x, front->reverse) == rune_at(s->b, y, front->reverse))
		x++, y++;
	return x;
}

/* Returns true if the frontier, at `x` on diagonal `k`, overlaps the other one. */
static bool
meets(struct search *s, const struct front *front, ptrdiff_t k, ptrdiff_t x)
{
	const struct front *other = &s->fronts[front->reverse ? 0 : 1];
	ptrdiff_t at = s->offset + s->delta - k;

	if (at < 0 || at >= s->length || other->v[at] == -1 || x + other->v[at] < s->n_a)
		return false;
	s->x = front->reverse ? other->v[at] : x;
	s->y = front->reverse ? s->offset + s->x - at : x - k;
	return true;
}

/* Advances a frontier by one edit and returns true if it meets the other. The
 * forward search detects this when the lengths differ by an odd number, and the
 * reverse search otherwise. */
static bool
step(struct differ *differ, struct search *s, struct front *front, ptrdiff_t d)
{
	bool finds = (s->delta % 2 != 0) != front->reverse;
	ptrdiff_t k;

	for (k = -d + front->from; k <= d - front->to; k += 2) {
		ptrdiff_t x = advance(s, front, d, k);

		differ->steps++;
		front->v[s->offset + k] = x;
		if (x > s->n_a)
			front->to += 2;
		else if (x - k > s->n_b)
			front->from += 2;
		else if (finds && meets(s, front, k, x))
			return true;
	}
	return false;
}

static struct edits
bisect(struct differ *differ, struct runes a, struct runes b)
{
	ptrdiff_t max = (ptrdiff_t)(a.n + b.n + 1) / 2;
	struct search s = { .a = a,
		.b = b,
		.n_a = (ptrdiff_t)a.n,
		.n_b = (ptrdiff_t)b.n,
		.offset = max,
		.length = 2 * max };

	s.delta = s.n_a - s.n_b;
	for (size_t i = 0; i < 2; i++) {
		struct front *front = &s.fronts[i];

		front->reverse = i == 1;
		front->v = arena_array(differ->arena, (size_t)s.length + 2, sizeof(*front->v));
		for (ptrdiff_t k = 0; k < s.length + 2; k++)
			front->v[k] = -1;
		front->v[s.offset + 1] = 0;
	}
	for (ptrdiff_t d = 0; d < max; d++) {
		if (differ->steps > DIFF_STEPS_MAX)
			break;
		if (step(differ, &s, &s.fronts[0], d) || step(differ, &s, &s.fronts[1], d))
			return split_compare(differ, a, (size_t)s.x, b, (size_t)s.y, 0);
	}
	return replaced(differ, a, b);
}

/* Diffs texts that have no common prefix or suffix. */
static struct edits
compare_middle(struct differ *d, struct runes a, struct runes b)
{
	bool shrinks = a.n > b.n;
	struct runes l = shrinks ? a : b, s = shrinks ? b : a;
	enum edit_kind kind = shrinks ? EDIT_DELETE : EDIT_INSERT;
	struct edits edits = { 0 };
	struct middle middle;
	size_t at;

	if (s.n == 0) {
		push(d, &edits, kind, l);
		return edits;
	}
	at = find(d, l, s, 0);
	if (at < l.n) {
		push(d, &edits, kind, part(l, 0, at));
		push(d, &edits, EDIT_EQUAL, shrinks ? part(a, at, at + s.n) : a);
		push(d, &edits, kind, part(l, at + s.n, l.n));
		return edits;
	}
	if (s.n == 1)
		return replaced(d, a, b);
	middle = half_match(d, l, s);
	if (middle.n == 0)
		return bisect(d, a, b);
	return shrinks ? split_compare(d, a, middle.in_long, b, middle.in_short, middle.n) :
			 split_compare(d, a, middle.in_short, b, middle.in_long, middle.n);
}

static struct edits
compare(struct differ *d, struct runes a, struct runes b)
{
	struct edits edits = { 0 }, inner;
	size_t before = common_prefix(a, b), suffix;

	if (a.n == 0 && b.n == 0)
		return edits;
	if (before > 0)
		push(d, &edits, EDIT_EQUAL, part(a, 0, before));
	if (before == a.n && before == b.n)
		return edits;
	suffix = common_suffix(part(a, before, a.n), part(b, before, b.n));
	d->depth++;
	inner = d->depth > DIFF_DEPTH_MAX || d->steps > DIFF_STEPS_MAX ?
	    replaced(d, part(a, before, a.n - suffix), part(b, before, b.n - suffix)) :
	    compare_middle(d, part(a, before, a.n - suffix), part(b, before, b.n - suffix));
	d->depth--;
	append(d, &edits, &inner);
	if (suffix > 0)
		push(d, &edits, EDIT_EQUAL, part(a, a.n - suffix, a.n));
	return merge_edits(d, &edits);
}

/* -- Character diff -------------------------------------------------------- */

static struct runes
decode_runes(struct arena *arena, struct str text)
{
	uint32_t *p = arena_array(arena, text.len + 1, sizeof(*p));
	size_t n = 0;

	for (size_t i = 0; i < text.len; n++)
		i += utf8_decode(text.p + i, text.len - i, &p[n]);
	return (struct runes){ p, n };
}

static void
add_edit(const struct edit *edit, struct buf *out)
{
	const char *color = edit->kind == EDIT_INSERT ? "\x1b[32m" : "\x1b[31m";
	char utf8[UTF8_MAX];

	if (edit->kind != EDIT_EQUAL)
		buf_add_c(out, color);
	for (size_t i = 0; i < edit->text.n; i++) {
		uint32_t rune = edit->text.p[i];

		if (rune == '\n' && edit->kind != EDIT_EQUAL)
			buf_printf(out, "\x1b[0m\n%s", color);
		else
			buf_add(out, utf8, utf8_encode(rune, utf8));
	}
	if (edit->kind != EDIT_EQUAL)
		buf_add_c(out, "\x1b[0m");
}

void
diff_colored(struct str before, struct str after, struct buf *out)
{
	struct differ d = { .arena = arena_new() };
	struct edits edits = compare(&d, decode_runes(d.arena, before),
	    decode_runes(d.arena, after));

	for (size_t i = 0; i < edits.n; i++)
		add_edit(&edits.items[i], out);
	arena_free(d.arena);
}

/* -- Unified diff ---------------------------------------------------------- */

struct output_line {
	char sign; /* ' ', '-' or '+' */
	bool shown; /* changed, or context of a change */
	struct str text;
};

/* Interns each distinct line as one rune, so that the character algorithm can
 * diff lines. */
struct lines {
	struct arena *arena;
	VEC(struct str) all;
	struct map indexes; /* line -> index + 1 */
	VEC(struct output_line) output;
};

static struct runes
intern_lines(struct lines *lines, struct str text)
{
	VEC(uint32_t) runes = { 0 };

	while (text.len != 0) {
		ptrdiff_t end = str_find(text, STR("\n"), 0);
		size_t len = end < 0 ? text.len : (size_t)end + 1;
		struct str line = str_from(text.p, len);
		size_t index = (size_t)(uintptr_t)map_get(&lines->indexes, line);

		if (index == 0) {
			avec_push(lines->arena, &lines->all, line);
			index = lines->all.n;
			(void)map_put(&lines->indexes, line, (void *)(uintptr_t)index);
		}
		avec_push(lines->arena, &runes, (uint32_t)index - 1);
		text = str_from(text.p + len, text.len - len);
	}
	return (struct runes){ runes.items, runes.n };
}

static void
add_lines(struct lines *lines, const struct edit *edit)
{
	static const char signs[] = {
		[EDIT_EQUAL] = ' ', [EDIT_DELETE] = '-', [EDIT_INSERT] = '+'
	};

	for (size_t i = 0; i < edit->text.n; i++)
		avec_push(lines->arena, &lines->output,
		    ((struct output_line){ signs[edit->kind], edit->kind != EDIT_EQUAL,
			lines->all.items[edit->text.p[i]] }));
}

static void
mark_context(struct lines *lines)
{
	enum { CONTEXT = 3 };
	size_t n = lines->output.n;

	for (size_t i = 0; i < n; i++) {
		if (lines->output.items[i].sign == ' ')
			continue;
		for (size_t k = i - MIN(i, (size_t)CONTEXT); k < MIN(i + CONTEXT + 1, n); k++)
			lines->output.items[k].shown = true;
	}
}

/* Appends the hunk that starts at line `i` and returns its end. */
static size_t
add_hunk(const struct lines *lines, size_t i, size_t before, size_t after, struct buf *out)
{
	const struct output_line *output = lines->output.items;
	size_t n_before = 0, n_after = 0, end = i;

	for (; end < lines->output.n && output[end].shown; end++) {
		n_before += output[end].sign != '+';
		n_after += output[end].sign != '-';
	}
	buf_printf(out, "@@ -%zu,%zu +%zu,%zu @@\n", before + (n_before != 0), n_before,
	    after + (n_after != 0), n_after);
	for (; i < end; i++) {
		struct str text = output[i].text;

		buf_add_byte(out, output[i].sign);
		buf_add_str(out, text);
		if (!str_ends_with(text, STR("\n")))
			buf_add_c(out, "\n\\ No newline at end of file\n");
	}
	return end;
}

void
diff_lines(struct str before, struct str after, struct buf *out)
{
	struct differ d = { .arena = arena_new() };
	struct lines lines = { .arena = d.arena };
	struct runes a = intern_lines(&lines, before);
	struct runes b = intern_lines(&lines, after);
	struct edits edits = compare(&d, a, b);
	size_t n_before = 0, n_after = 0, i = 0;

	for (size_t k = 0; k < edits.n; k++)
		add_lines(&lines, &edits.items[k]);
	mark_context(&lines);
	while (i < lines.output.n) {
		const struct output_line *output = lines.output.items;
		size_t end = output[i].shown ? add_hunk(&lines, i, n_before, n_after, out) : i + 1;

		for (; i < end; i++) {
			n_before += output[i].sign != '+';
			n_after += output[i].sign != '-';
		}
	}
	map_fini(&lines.indexes);
	arena_free(d.arena);
}
