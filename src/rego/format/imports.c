/* Formats imports: adds and removes keyword imports for the target Rego
 * versions, and sorts each group. */
#include <stdlib.h>

#include "rego/format/writer.h"
#include "rego/syntax/ast_compare.h"

static struct str
path_part(const struct ast_import *import, size_t i)
{
	const struct ast_list *path = &import->path->list;

	if (i >= path->n)
		return STR("");
	if (path->items[i]->kind == TERM_VAR)
		return path->items[i]->var;
	return value_str(path->items[i]->scalar);
}

bool
import_is(const struct ast_import *import, const char *root, const char *name)
{
	return import->path->list.n == 2 && str_eq_c(path_part(import, 0), root) &&
	    str_eq_c(path_part(import, 1), name);
}

static bool
is_future(const struct ast_import *import)
{
	return str_eq_c(path_part(import, 0), "future");
}

static bool
is_v1(const struct ast_import *import)
{
	return import_is(import, "rego", "v1");
}

static bool
is_v2(const struct ast_import *import)
{
	return import_is(import, "rego", "v2");
}

static bool
is_v1_or_v2(const struct ast_import *import)
{
	return is_v1(import) || is_v2(import);
}

static struct str
future_keyword(const struct ast_import *import)
{
	if (import->path->list.n != 3 || !is_future(import) ||
	    !str_eq_c(path_part(import, 1), "keywords"))
		return STR("");
	return path_part(import, 2);
}

struct str
import_keyword(const struct ast_import *import)
{
	return import->alias.len == 0 ? future_keyword(import) : STR("");
}

/* -- adding and dropping -------------------------------------------------- */

static bool
contains(const struct import_lines *lines, bool (*is)(const struct ast_import *import))
{
	for (size_t i = 0; i < lines->n; i++)
		if (is(lines->items[i].import))
			return true;
	return false;
}

static void
drop(struct import_lines *lines, bool (*is)(const struct ast_import *import))
{
	size_t kept = 0;

	for (size_t i = 0; i < lines->n; i++)
		if (!is(lines->items[i].import))
			lines->items[kept++] = lines->items[i];
	lines->n = kept;
}

static struct ast_term *
new_part(struct writer *w, enum ast_term_kind kind, const char *name)
{
	struct ast_term *term = ast_new_term(w->arena, kind);

	if (kind == TERM_VAR)
		term->var = str_from_c(name);
	else
		term->scalar = value_string(str_from_c(name));
	return term;
}

/* Adds an import after the last future or rego.v1 import. `third` may be NULL. */
static void
add(struct writer *w, struct import_lines *lines, const char *root, const char *second,
    const char *third)
{
	struct ast_import *import = arena_zalloc(w->arena, sizeof(*import));
	struct ast_list path = { .n = third == NULL ? 2 : 3 };
	unsigned row = 0;

	for (size_t i = 0; i < lines->n; i++) {
		const struct ast_import *other = lines->items[i].import;

		if (is_future(other) || is_v1(other))
			row = MAX(row, other->loc.row);
	}
	path.items = arena_array(w->arena, 3, sizeof(*path.items));
	path.items[0] = new_part(w, TERM_VAR, root);
	path.items[1] = new_part(w, TERM_SCALAR, second);
	if (third != NULL)
		path.items[2] = new_part(w, TERM_SCALAR, third);
	import->path = new_part(w, TERM_SCALAR, "");
	import->path->kind = TERM_REF;
	import->path->list = path;
	import->loc = (struct ast_loc){ .row = row + 1, .col = 1 };
	avec_push(w->arena, lines, ((struct import_line){ .import = import, .is_new = true }));
}

/* Adds a future keyword import unless an existing one covers it. `every`
 * implies `in`. */
static void
ensure_keyword(struct writer *w, struct import_lines *lines, const char *keyword)
{
	for (size_t i = 0; i < lines->n; i++) {
		const struct ast_import *import = lines->items[i].import;
		struct str word = future_keyword(import);

		if (import_is(import, "future", "keywords") || str_eq_c(word, keyword) ||
		    (str_eq_c(word, "every") && strcmp(keyword, "in") == 0))
			return;
	}
	add(w, lines, "future", "keywords", keyword);
}

static const struct {
	const char *word;
	enum needs need;
	bool in_v1; /* already a keyword in v1 */
} required_keywords[] = {
	{ "and", NEEDS_AND, false },
	{ "every", NEEDS_EVERY, true },
	{ "in", NEEDS_IN, true },
	{ "not", NEEDS_NOT, false },
	{ "or", NEEDS_OR, false },
};

static void
ensure_keywords(struct writer *w, struct import_lines *lines, unsigned needs, bool v1)
{
	for (size_t i = 0; i < ARRAY_LEN(required_keywords); i++)
		if ((needs & required_keywords[i].need) != 0 && !(v1 && required_keywords[i].in_v1))
			ensure_keyword(w, lines, required_keywords[i].word);
}

/* Adjusts the imports when the newest target version is v2. */
static void
adjust_for_v2(struct writer *w, struct import_lines *lines, const struct format_options *options)
{
	if (options->oldest == REGO_V2) {
		if (!options->drop_imports)
			return;
		drop(lines, is_v1_or_v2);
	} else {
		if (!contains(lines, is_v2))
			add(w, lines, "rego", "v2", NULL);
		drop(lines, is_v1);
	}
	drop(lines, is_future);
}

void
import_lines_adjust(struct writer *w, struct import_lines *lines,
    const struct format_options *options, unsigned needs)
{
	bool v2 = contains(lines, is_v2), v1;

	if (options->newest == REGO_V2) {
		adjust_for_v2(w, lines, options);
		return;
	}
	if (v2 || (options->oldest == REGO_V1 && options->drop_imports))
		drop(lines, is_v1);
	else if (options->oldest != options->newest && !contains(lines, is_v1))
		add(w, lines, "rego", "v1", NULL);
	v1 = v2 || contains(lines, is_v1);
	if (options->newest == REGO_V0 && !v1) {
		ensure_keywords(w, lines, needs, false);
		return;
	}
	if (options->drop_imports || v1)
		drop(lines, is_future);
	if (!v2)
		ensure_keywords(w, lines, needs, true);
}

/* -- writing -------------------------------------------------------------- */

static enum write_status
write_import(struct writer *w, const struct ast_import *import)
{
	bool quote = w->style.quote_keywords;
	unsigned keywords = w->style.keywords;
	struct comments left = w->pending;
	enum write_status status;

	w->pending.n = 0;
	if (import_keyword(import).len != 0) {
		w->style.quote_keywords = false;
		w->style.keywords = 0;
	}
	write_c(w, "import ");
	status = write_ref(w, &import->path->list);
	if (import->alias.len > 0) {
		write_c(w, " as ");
		write_str(w, import->alias);
	}
	w->style.quote_keywords = quote;
	w->style.keywords = keywords;
	w->pending = left;
	return status;
}

/* An import and its trailing comment, or NULL. */
struct commented_import {
	const struct ast_import *import;
	const struct ast_comment *comment;
};

static int
commented_import_cmp(const void *a, const void *b)
{
	const struct commented_import *x = a, *y = b;
	int c = ast_term_cmp(x->import->path, y->import->path);

	if (c == 0)
		c = str_cmp(x->import->alias, y->import->alias);
	return c != 0 ? c : loc_cmp(&x->import->loc, &y->import->loc);
}

/* Removes the imports' trailing comments from the pending comments and pairs
 * them with the imports. Both lists are sorted by row. */
static struct commented_import *
pair_with_comments(struct writer *w, const struct import_line *lines, size_t n)
{
	struct commented_import *all = arena_array(w->arena, n, sizeof(*all));
	struct comments left = { arena_array(w->arena, w->pending.n, sizeof(*left.items)), 0 };
	size_t k = 0;

	for (size_t i = 0; i < n; i++)
		all[i] = (struct commented_import){ lines[i].import, NULL };
	for (size_t i = 0; i < w->pending.n; i++) {
		const struct ast_comment *comment = w->pending.items[i];

		while (k < n && all[k].import->loc.row < comment->loc.row)
			k++;
		if (k < n && all[k].import->loc.row == comment->loc.row)
			all[k].comment = comment;
		else
			left.items[left.n++] = comment;
	}
	w->pending = left;
	return all;
}

static enum write_status
write_group(struct writer *w, struct commented_import *group, size_t n)
{
	enum write_status status = flush_comments(w, group[0].import->loc.row);

	if (status != WRITE_OK)
		return discard_comments(w, status);
	qsort(group, n, sizeof(*group), commented_import_cmp);
	for (size_t i = 0; i < n; i++) {
		line_start(w);
		status = write_import(w, group[i].import);
		if (status != WRITE_OK)
			return discard_comments(w, status);
		if (group[i].comment != NULL) {
			write_c(w, " #");
			write_str(w, group[i].comment->text);
		}
		line_end(w);
	}
	line_blank(w);
	return WRITE_OK;
}

enum write_status
write_imports(struct writer *w, const struct import_line *lines, size_t n)
{
	struct commented_import *all = pair_with_comments(w, lines, n);
	enum write_status status = WRITE_OK;

	for (size_t i = 0, end; i < n && status == WRITE_OK; i = end) {
		end = i + 1;
		while (end < n && all[end].import->loc.row <= all[end - 1].import->loc.row + 1)
			end++;
		status = write_group(w, all + i, end - i);
	}
	return status;
}
