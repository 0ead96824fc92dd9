/* Formats arrays, sets, objects, argument lists, comprehensions and template
 * strings.
 *
 * A multi-line list keeps its line breaks. Its brackets go on separate lines
 * and it gets a trailing comma. */
#include <stdlib.h>

#include "rego/format/writer.h"

/* -- entries -------------------------------------------------------------- */

struct entries
entries_from_list(struct writer *w, const struct ast_list *list, size_t from, bool group_unions)
{
	struct entries entries = { .n = list->n - from, .group_unions = group_unions };

	entries.items = arena_array(w->arena, entries.n, sizeof(*entries.items));
	for (size_t i = 0; i < entries.n; i++)
		entries.items[i] = (struct ast_pair){ list->items[from + i], NULL };
	return entries;
}

/* Detects terms without a meaningful location: generated variables and, as in
 * OPA, the operator of `-x`. */
static bool
find_unlocated_term(struct ast_visitor *visitor, struct ast_term *term)
{
	bool *found = visitor->ctx;

	if (term->kind == TERM_VAR && str_starts_with(term->var, STR("__local")))
		*found = true;
	if (term->kind == TERM_CALL && term->list.n == 3 &&
	    same_location(term->list.items[0]->loc, term->list.items[1]->loc))
		*found = true;
	return *found;
}

/* Returns true if an entry lacks a location. As in OPA, object entries are not
 * checked. */
static bool
has_unlocated(const struct entries *entries)
{
	bool found = false;
	struct ast_visitor visitor = { .term = find_unlocated_term, .ctx = &found };

	for (size_t i = 0; i < entries->n && !found; i++)
		if (entries->items[i].val == NULL)
			ast_walk_term(&visitor, entries->items[i].key);
	return found;
}

struct indexed_pair {
	struct ast_pair pair;
	size_t at;
};

static int
indexed_pair_cmp(const void *a, const void *b)
{
	const struct indexed_pair *x = a, *y = b;
	int c = loc_cmp(x->pair.key->loc, y->pair.key->loc);

	return c != 0 ? c : (x->at > y->at) - (x->at < y->at);
}

/* Restores the source order of the entries. */
static void
sort_by_location(struct writer *w, struct entries *entries)
{
	struct indexed_pair *items = arena_array(w->arena, entries->n, sizeof(*items));

	for (size_t i = 0; i < entries->n; i++)
		items[i] = (struct indexed_pair){ entries->items[i], i };
	if (entries->n > 1)
		qsort(items, entries->n, sizeof(*items), indexed_pair_cmp);
	for (size_t i = 0; i < entries->n; i++)
		entries->items[i] = items[i].pair;
}

static bool
begins_line(const struct entries *entries, size_t i)
{
	return i > 0 && entries->items[i].key->loc->row > entries->items[i - 1].key->loc->row;
}

static bool
comment_between(const struct writer *w, unsigned above, unsigned below)
{
	for (size_t i = 0; i < w->pending.n; i++) {
		unsigned row = w->pending.items[i]->loc.row;

		if (row >= below)
			break;
		if (row > above)
			return true;
	}
	return false;
}

/* Returns true if a newline precedes the first entry. */
static bool
newline_first(const struct entries *entries, const struct ast_loc *loc)
{
	ptrdiff_t at;
	const char *newline;

	if (entries->n == 0)
		return false;
	at = str_find(loc->text, entries->items[0].key->loc->text, 0);
	if (at <= 0)
		return false;
	newline = memchr(loc->text.p, '\n', (size_t)at);
	return newline != NULL && newline > loc->text.p;
}

/* Writes a list element. With `group`, parenthesizes a union, which would
 * otherwise parse as a comprehension. */
static enum write_status
write_member(struct writer *w, const struct ast_term *term, bool group)
{
	enum write_status status;

	group = group && is_union(term);
	if (group)
		write_c(w, "(");
	status = write_term(w, term);
	if (group)
		write_c(w, ")");
	return status;
}

static enum write_status
write_entry(struct writer *w, const struct entries *entries, size_t i)
{
	const struct ast_pair *pair = &entries->items[i];
	enum write_status status;

	if (pair->val == NULL)
		return write_member(w, pair->key,
		    entries->group_unions || loc_begins(pair->key->loc, '('));
	status = write_member(w, pair->key, true);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	write_c(w, ": ");
	return write_member(w, pair->val, true);
}

static enum write_status
write_all(struct writer *w, const struct entries *entries, bool unlocated)
{
	enum write_status status = WRITE_OK;

	for (size_t i = 0; i < entries->n && status == WRITE_OK; i++) {
		if (!unlocated && begins_line(entries, i)) {
			write_c(w, ",");
			line_end(w);
			line_start(w);
		} else if (i > 0) {
			write_c(w, ", ");
		}
		status = write_entry(w, entries, i);
	}
	return status;
}

enum write_status
write_entries(struct writer *w, struct entries *entries, const struct ast_loc *loc,
    unsigned close_row)
{
	bool unlocated = has_unlocated(entries);
	bool lines = false;
	enum write_status status;

	if (!unlocated)
		sort_by_location(w, entries);
	for (size_t i = 0; i < entries->n && !unlocated; i++)
		lines = lines || begins_line(entries, i);
	if (!lines && comment_between(w, loc->row, close_row))
		return WRITE_VERBATIM;
	lines = lines || newline_first(entries, loc);
	if (lines) {
		w->keep_line_end = true;
		line_end(w);
		level_up(w);
		line_start(w);
	}
	status = write_all(w, entries, unlocated);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	if (!lines)
		return WRITE_OK;
	write_c(w, ",");
	line_end(w);
	status = flush_comments(w, close_row);
	if (status == WRITE_OK)
		status = level_down(w);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	line_start(w);
	return WRITE_OK;
}

/* -- comprehensions ------------------------------------------------------- */

/* Returns true if the body's expressions start on more than one line. */
static bool
body_is_multiline(const struct ast_body *body)
{
	bool unlocated = false;
	struct ast_visitor visitor = { .term = find_unlocated_term, .ctx = &unlocated };
	struct ast_body copy = *body;
	size_t i = 1;

	while (i < body->n && body->exprs[i]->loc->row <= body->exprs[i - 1]->loc->row)
		i++;
	if (i >= body->n)
		return false;
	ast_walk_body(&visitor, &copy);
	return !unlocated;
}

static enum write_status
write_closure_lines(struct writer *w, const struct ast_body *body, unsigned close_row)
{
	enum write_status status, down;

	line_end(w);
	level_up(w);
	status = write_body(w, body);
	if (status == WRITE_OK) {
		status = flush_comments(w, close_row);
		if (status != WRITE_OK)
			discard_comments(w, status);
	}
	down = level_down(w);
	line_start(w);
	return status == WRITE_OK ? down : status;
}

enum write_status
write_closure(struct writer *w, const struct ast_body *body, const char *brackets,
    unsigned head_row, const struct ast_loc *open)
{
	unsigned close_row = closing_row(open, NULL, brackets);
	enum write_status status;

	if (body->exprs[0]->loc->row > head_row || body_is_multiline(body))
		return write_closure_lines(w, body, close_row);
	write_c(w, " ");
	for (size_t i = 0; i < body->n; i++) {
		if (i > 0)
			write_c(w, "; ");
		status = write_expr(w, body->exprs[i]);
		if (status != WRITE_OK)
			return status;
	}
	status = flush_comments(w, close_row);
	return status == WRITE_OK ? status : discard_comments(w, status);
}

/* Writes a comprehension from its element or object value on. */
static enum write_status
write_comp_rest(struct writer *w, const struct ast_term *comp, unsigned head_row,
    const char *brackets)
{
	const struct ast_term *term = comp->comp->term;
	bool group = term->kind == TERM_CALL && (is_union(term) || loc_begins(term->loc, '('));
	enum write_status status;

	if (head_row > comp->loc->row) {
		line_end(w);
		line_start(w);
	}
	status = write_term_group(w, term, group);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	write_c(w, " |");
	return write_closure(w, &comp->comp->body, brackets, head_row, comp->loc);
}

static enum write_status
write_comp(struct writer *w, const struct ast_term *comp)
{
	const char *brackets = comp->kind == TERM_ARRAY_COMP ? "[]" : "{}";
	struct ast_term *term = comp->comp->term;
	enum write_status status = WRITE_OK;

	if (comp->comp->key != NULL) {
		/* Keep the value on the key's line. */
		struct ast_loc *loc = arena_memdup(w->arena, term->loc, sizeof(*loc));

		loc->row = comp->loc->row;
		term->loc = loc;
		status = write_member(w, comp->comp->key, true);
		if (status != WRITE_OK)
			return discard_comments(w, status);
		write_c(w, ": ");
	}
	return write_comp_rest(w, comp, term->loc->row, brackets);
}

/* -- collections ---------------------------------------------------------- */

static enum write_status
write_empty_set(struct writer *w, const struct ast_term *term)
{
	enum write_status status;

	write_c(w, "set()");
	status = flush_comments(w, closing_row(term->loc, NULL, "()"));
	return status == WRITE_OK ? status : discard_comments(w, status);
}

static enum write_status
write_list(struct writer *w, const struct ast_term *term, const char *brackets)
{
	struct entries entries;

	if (term->kind == TERM_OBJECT)
		entries = (struct entries){ term->object.pairs, term->object.n, true };
	else
		entries = entries_from_list(w, &term->list, 0, true);
	return write_entries(w, &entries, term->loc, closing_row(term->loc, NULL, brackets));
}

enum write_status
write_collection(struct writer *w, const struct ast_term *term)
{
	bool array = term->kind == TERM_ARRAY || term->kind == TERM_ARRAY_COMP;
	const char *brackets = array ? "[]" : "{}";
	enum write_status status;

	if (term->kind == TERM_SET && term->list.n == 0)
		return write_empty_set(w, term);
	write_c(w, array ? "[" : "{");
	if (ast_is_comp(term))
		status = write_comp(w, term);
	else
		status = write_list(w, term, brackets);
	write_c(w, array ? "]" : "}");
	return status;
}

/* -- template strings ----------------------------------------------------- */

/* Writes template text. The parser has decoded the escapes, so they are
 * regenerated, including `\{`. */
static void
write_text(struct writer *w, const struct ast_term *term, bool raw)
{
	struct buf quoted = { 0 };
	struct str text;

	if (term->scalar.tag != VALUE_STRING)
		value_to_rego(term->scalar, &quoted);
	else if (raw)
		buf_add_str(&quoted, value_str(term->scalar));
	else
		add_quoted(value_str(term->scalar), &quoted);
	text = buf_str(&quoted);
	if (!raw && term->scalar.tag == VALUE_STRING)
		text = str_from(text.p + 1, text.len - 2);
	for (size_t i = 0; i < text.len; i++) {
		if (text.p[i] == '{')
			write_c(w, "\\");
		buf_add_byte(w->out, text.p[i]);
	}
	buf_fini(&quoted);
}

/* Returns true if a comment directly precedes the expression. */
static bool
comment_before(const struct writer *w, const struct ast_expr *expr)
{
	const struct ast_comment *last = NULL;
	const char *p;

	for (size_t i = 0; i < w->all.n; i++) {
		if (w->all.items[i]->loc.offset > expr->loc->offset)
			break;
		last = w->all.items[i];
	}
	if (last == NULL)
		return false;
	p = last->loc.text.p + last->loc.text.len;
	while (p < expr->loc->text.p && strchr(" \t\r\n", *p) != NULL)
		p++;
	return p == expr->loc->text.p;
}

/* Returns true if a template part can be written as literal text: it is a
 * constant and no comment would be lost. */
static bool
is_text(const struct writer *w, const struct ast_term *term, const struct ast_expr *part)
{
	return part->kind == EXPR_TERM && part->term->kind == TERM_SCALAR &&
	    (part->loc->offset == term->loc->offset || !comment_before(w, part));
}

static enum write_status
write_template_expr(struct writer *w, const struct ast_expr *expr, const struct ast_expr *next)
{
	struct comments comments;
	enum write_status status;

	write_c(w, "{");
	level_up(w);
	if (w->line_end != NULL) {
		line_end(w);
		line_start(w);
	} else {
		comments = pop_comments_above(w, expr->loc->row);
		if (comments.n > 0) {
			write_c(w, " ");
			w->in_line = true;
			write_comments(w, &comments);
		}
	}
	status = write_expr(w, expr);
	if (status != WRITE_OK)
		return status;
	if (next != NULL) {
		comments = pop_comments_above(w, next->loc->row);
		if (comments.n > 0) {
			line_end(w);
			write_comments(w, &comments);
			line_start(w);
		}
	}
	write_c(w, "}");
	return level_down(w);
}

enum write_status
write_template(struct writer *w, const struct ast_term *term)
{
	const struct ast_body *parts = &term->parts;
	const char *quote = term->is_raw ? "`" : "\"";
	enum write_status status = WRITE_OK;

	write_c(w, "$");
	write_c(w, quote);
	for (size_t i = 0; i < parts->n && status == WRITE_OK; i++) {
		const struct ast_expr *part = parts->exprs[i];

		if (is_text(w, term, part))
			write_text(w, part->term, term->is_raw);
		else
			status = write_template_expr(w, part,
			    i + 1 < parts->n ? parts->exprs[i + 1] : NULL);
	}
	if (status == WRITE_OK)
		write_c(w, quote);
	return status;
}
