/* Collects code coverage from trace events, as ranges of source text. A line
 * counts as covered, or as not covered, if such a range touches it. */
#include "rego/tool/coverage.h"

#include <stdio.h>
#include <stdlib.h>

#include "rego/syntax/parse.h"
#include "rego/syntax/visit.h"

struct range {
	unsigned row, col, end_row, end_col;
	unsigned kinds; /* bit set of the extra passes that covered the range */
};

struct cover_ranges {
	const char *file;
	VEC(struct range) list;
	struct map seen; /* deduplicates the list; the keys are in the arena */
};

static const char *const kind_names[COVER__PASSES] = { "", "index_excluded", "early_exit" };

/* -- ranges --------------------------------------------------------------- */

static struct range
range_from_loc(const struct ast_loc *loc)
{
	struct range range = { loc->row, loc->col, loc->row, loc->col, 0 };

	for (size_t i = 0; i < loc->text.len; i++) {
		unsigned char c = (unsigned char)loc->text.p[i];

		if (c == '\n') {
			range.end_row++;
			range.end_col = 1;
		} else if ((c & 0xc0) != 0x80) {
			range.end_col++;
		}
	}
	return range;
}

static int
range_cmp(const void *a, const void *b)
{
	const struct range *x = a, *y = b;

	if (x->row != y->row)
		return x->row < y->row ? -1 : 1;
	if (x->col != y->col)
		return x->col < y->col ? -1 : 1;
	if (x->end_row != y->end_row)
		return x->end_row < y->end_row ? -1 : 1;
	return x->end_col < y->end_col ? -1 : x->end_col > y->end_col;
}

static bool
contains(const struct range *a, const struct range *b)
{
	return (a->row < b->row || (a->row == b->row && a->col <= b->col)) &&
	    (a->end_row > b->end_row || (a->end_row == b->end_row && a->end_col >= b->end_col));
}

static bool
is_covered(const struct cover_ranges *ranges, const struct range *range)
{
	for (size_t i = 0; ranges != NULL && i < ranges->list.n; i++)
		if (contains(&ranges->list.items[i], range))
			return true;
	return false;
}

static void
add_range(struct arena *arena, struct cover_ranges *ranges, const struct range *range)
{
	struct str key = str_from((const char *)range, 4 * sizeof(unsigned));

	if (map_has(&ranges->seen, key))
		return;
	key.p = arena_strndup(arena, key.p, key.len);
	(void)map_put(&ranges->seen, key, ranges);
	avec_push(arena, &ranges->list, *range);
}

static struct cover_ranges *
get_file_ranges(struct cover *cover, struct map *files, const char *file)
{
	struct cover_ranges *ranges = map_get(files, str_from_c(file));

	if (ranges != NULL)
		return ranges;
	ranges = arena_zalloc(cover->arena, sizeof(*ranges));
	ranges->file = arena_strdup(cover->arena, file);
	(void)map_put(files, str_from_c(ranges->file), ranges);
	return ranges;
}

/* -- evaluated code -- */

static void
on_event(void *ctx, const struct trace_event *event)
{
	struct cover_set *set = ctx;
	const struct ast_loc *loc = NULL;
	struct range range;

	if (event->op == TRACE_EXIT && event->node == TRACE_NODE_RULE)
		loc = &event->rule->head.loc;
	else if (event->op == TRACE_EVAL)
		loc = event->loc;
	if (loc == NULL || loc->file == NULL || loc->file[0] == '\0')
		return;
	range = range_from_loc(loc);
	add_range(set->cover->arena, get_file_ranges(set->cover, &set->files, loc->file), &range);
}

void
cover_init(struct cover *cover, struct arena *arena)
{
	*cover = (struct cover){ .arena = arena };
	for (size_t i = 0; i < COVER__PASSES; i++) {
		struct cover_set *set = &cover->sets[i];

		cover->enabled[i] = true;
		set->cover = cover;
		set->sink = (struct rego_trace){ .event = on_event,
			.ctx = set,
			.no_index = i == COVER_NO_INDEX,
			.no_early_exit = i == COVER_NO_EARLY_EXIT };
	}
}

static void
files_fini(struct map *files)
{
	const struct map_entry *e;

	for (size_t i = 0; (e = map_next(files, &i)) != NULL;)
		map_fini(&((struct cover_ranges *)e->data)->seen);
	map_fini(files);
}

void
cover_fini(struct cover *cover)
{
	for (size_t i = 0; i < COVER__PASSES; i++)
		files_fini(&cover->sets[i].files);
}

enum err
cover_select_passes(struct cover *cover, const char *const *names, size_t n, struct diag *diag)
{
	bool wanted[COVER__PASSES] = { true };

	for (size_t i = 0; i < n; i++) {
		size_t k = 1;

		while (k < COVER__PASSES && strcmp(kind_names[k], names[i]) != 0)
			k++;
		if (k == COVER__PASSES)
			return err_set(diag, ERR_INVAL,
			    "invalid --coverage-runs value \"%s\" (expected \"%s\" or \"%s\")",
			    names[i], kind_names[1], kind_names[2]);
		wanted[k] = true;
	}
	memcpy(cover->enabled, wanted, sizeof(wanted));
	return OK;
}

/* -- code that was not evaluated -- */

struct walk {
	struct cover *cover;
	const struct cover_ranges *covered;
	struct cover_ranges *missing;
};

static void
add_missing(struct walk *walk, const struct ast_loc *loc)
{
	struct range range;

	if (loc->file == NULL || loc->row == 0)
		return;
	range = range_from_loc(loc);
	if (is_covered(walk->covered, &range))
		return;
	for (size_t i = 1; i < COVER__PASSES; i++)
		if (walk->cover->enabled[i] &&
		    is_covered(map_get(&walk->cover->sets[i].files, str_from_c(loc->file)), &range))
			range.kinds |= 1u << i;
	add_range(walk->cover->arena, walk->missing, &range);
}

static bool
walk_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	bool declares = expr->kind == EXPR_SOME && expr->symbols.n > 0 &&
	    expr->symbols.items[0]->kind == TERM_VAR;

	if (!declares && expr->kind != EXPR_SOME)
		add_missing(visitor->ctx, expr->loc);
	return false;
}

/* Skips the literal text of a template string, which is not an expression. */
static bool
walk_term(struct ast_visitor *visitor, struct ast_term *term)
{
	if (term->kind != TERM_TEMPLATE)
		return false;
	for (size_t i = 0; i < term->parts.n; i++)
		if (!ast_is_constant_part(term->parts.exprs[i]))
			ast_walk_expr(visitor, term->parts.exprs[i]);
	return true;
}

/* Sorts the ranges and appends them as a JSON member. Returns the number of
 * lines that they touch. */
static size_t
add_ranges(struct cover_ranges *ranges, const char *name, struct buf *out)
{
	size_t lines = 0;
	unsigned last = 0;

	if (ranges->list.n == 0)
		return 0;
	qsort(ranges->list.items, ranges->list.n, sizeof(*ranges->list.items), range_cmp);
	buf_printf(out, "%s\"%s\":[", out->data[out->len - 1] == '{' ? "" : ",", name);
	for (size_t i = 0; i < ranges->list.n; i++) {
		const struct range *r = &ranges->list.items[i];
		unsigned from = MAX(r->row, last + 1);

		buf_printf(out,
		    "%s{\"start\":{\"row\":%u,\"col\":%u},"
		    "\"end\":{\"row\":%u,\"col\":%u}",
		    i > 0 ? "," : "", r->row, r->col, r->end_row, r->end_col);
		if (r->kinds != 0)
			buf_printf(out, ",\"kinds\":[%s%s%s]",
			    r->kinds & 2 ? "\"index_excluded\"" : "", r->kinds == 6 ? "," : "",
			    r->kinds & 4 ? "\"early_exit\"" : "");
		buf_add_byte(out, '}');
		if (r->end_row >= from)
			lines += r->end_row - from + 1;
		last = MAX(last, r->end_row);
	}
	buf_add_byte(out, ']');
	return lines;
}

/* Appends the uncovered lines, merging adjacent lines into one range. */
static void
add_lines(const struct cover_ranges *missing, struct buf *out)
{
	unsigned from = 0, to = 0;

	for (size_t i = 0; i <= missing->list.n; i++) {
		const struct range *r = i < missing->list.n ? &missing->list.items[i] : NULL;

		if (r != NULL && from != 0 && r->row <= to + 1) {
			to = MAX(to, r->end_row);
			continue;
		}
		if (from != 0 && from == to)
			buf_printf(out, "\n\t%s:%u", missing->file, from);
		else if (from != 0)
			buf_printf(out, "\n\t%s:%u-%u", missing->file, from, to);
		if (r != NULL)
			from = r->row, to = r->end_row;
	}
}

static void
add_double(double x, struct buf *out)
{
	char text[32];

	for (int digits = 3; digits <= 17; digits++) {
		(void)snprintf(text, sizeof(text), "%.*g", digits, x);
		if (strtod(text, NULL) == x)
			break;
	}
	buf_add_c(out, text);
}

struct counts {
	size_t covered, missing;
};

static double
percent(struct counts counts)
{
	size_t all = counts.covered + counts.missing;

	return all == 0 ? 0 : 100.0 * (double)counts.covered / (double)all;
}

static void
add_counts(struct counts counts, bool zeroes, struct buf *out)
{
	if (zeroes || counts.covered > 0)
		buf_printf(out, ",\"covered_lines\":%zu", counts.covered);
	if (zeroes || counts.missing > 0)
		buf_printf(out, ",\"not_covered_lines\":%zu", counts.missing);
	if (zeroes || counts.covered > 0) {
		buf_add_c(out, ",\"coverage\":");
		add_double(percent(counts), out);
	}
}

static struct counts
report_file(struct cover *cover, const struct rego_source *source, struct buf *json,
    struct buf *missing)
{
	struct map *files = &cover->sets[COVER_PLAIN].files;
	struct walk walk = { .cover = cover,
		.covered = get_file_ranges(cover, files, source->file),
		.missing = arena_zalloc(cover->arena, sizeof(struct cover_ranges)) };
	struct ast_visitor visitor = { .term = walk_term, .expr = walk_expr, .ctx = &walk };
	struct rego_errors errors = { .arena = cover->arena };
	struct ast_module *module;
	struct counts counts;

	walk.missing->file = source->file;
	if (parse_module(cover->arena, source->file, source->text, source->version, &module,
		&errors) == OK)
		for (size_t i = 0; i < module->n_rules; i++)
			for (struct ast_rule *rule = module->rules[i]; rule != NULL;
			    rule = rule->else_rule) {
				add_missing(&walk, &rule->head.loc);
				ast_walk_rule(&visitor, rule);
			}
	value_to_json(value_string_c(source->file), JSON_HTML_ESCAPE, json);
	buf_add_c(json, ":{");
	counts.covered = add_ranges(map_get(files, str_from_c(source->file)), "covered", json);
	counts.missing = add_ranges(walk.missing, "not_covered", json);
	if (counts.covered + counts.missing > 0)
		add_counts(counts, false, json);
	buf_add_byte(json, '}');
	add_lines(walk.missing, missing);
	map_fini(&walk.missing->seen);
	return counts;
}

static int
source_cmp(const void *a, const void *b)
{
	return strcmp((*(const struct rego_source *const *)a)->file,
	    (*(const struct rego_source *const *)b)->file);
}

struct cover_report
cover_report(struct cover *cover, const struct rego_source *sources, size_t n)
{
	const struct rego_source **sorted = arena_array(cover->arena, n, sizeof(*sorted));
	struct buf json = { 0 }, missing = { 0 };
	struct cover_report report;
	struct counts all = { 0 };

	for (size_t i = 0; i < n; i++)
		sorted[i] = &sources[i];
	if (n > 0)
		qsort(sorted, n, sizeof(*sorted), source_cmp);
	buf_add_c(&json, "{\"files\":{");
	for (size_t i = 0; i < n; i++) {
		struct counts counts;

		/* A file can be loaded twice: directly and as part of a bundle. */
		if (i > 0 && strcmp(sorted[i - 1]->file, sorted[i]->file) == 0)
			continue;
		if (i > 0)
			buf_add_byte(&json, ',');
		counts = report_file(cover, sorted[i], &json, &missing);
		all.covered += counts.covered;
		all.missing += counts.missing;
	}
	buf_add_byte(&json, '}');
	add_counts(all, true, &json);
	buf_add_byte(&json, '}');
	report.percent = percent(all);
	report.json = str_from(arena_strndup(cover->arena, json.data, json.len), json.len);
	report.missing = str_from(arena_strndup(cover->arena, missing.data, missing.len),
	    missing.len);
	buf_fini(&json);
	buf_fini(&missing);
	return report;
}
