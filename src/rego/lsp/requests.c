/* LSP request handlers: completion, hover, go to definition, find references,
 * rename and formatting. */
#include "rego/builtin/builtin.h"
#include "rego/format/format.h"
#include "rego/syntax/print.h"
#include "rego/lsp/internal.h"

enum {
	HOVER_LINES = 12, /* lines of a rule shown on hover */
	/* Values of the protocol's CompletionItemKind. */
	KIND_FUNCTION = 3,
	KIND_VARIABLE = 6,
	KIND_MODULE = 9,
	KIND_PROPERTY = 10,
};

/* Returns the open file that the request refers to, or NULL, and sets
 * `*ret_offset` to the position's byte offset. */
static const struct lsp_file *
find_file(struct lsp *lsp, struct value params, size_t *ret_offset)
{
	static const char *const keys[] = { "textDocument", "uri", NULL };
	struct value uri = value_path_c(params, keys);
	const struct value *position = value_object_find(params, "position");
	const char *path = uri.tag != VALUE_STRING ? NULL :
						     load_url_path(lsp->arena, value_str(uri));
	const struct lsp_file *file = path == NULL ? NULL : lsp_file(lsp, path);

	if (file != NULL)
		*ret_offset = lsp_offset(lsp, buf_str(&file->text),
		    position != NULL ? *position : VALUE_UNDEF);
	return file;
}

/* Returns the symbol at the request's position, or NULL. A file that does not
 * currently parse has no symbols, because the indexed offsets are stale. */
static const struct symbol_occurrence *
find_symbol(struct lsp *lsp, struct value params)
{
	size_t offset;
	const struct lsp_file *file = find_file(lsp, params, &offset);
	const struct symbol_index *names = lsp_symbols(lsp);

	if (file == NULL || !str_eq(buf_str(&file->text), buf_str(&file->last_valid)))
		return NULL;
	return symbol_at(names, file->path, offset);
}

static struct value
symbol_range(struct lsp *lsp, const struct symbol_occurrence *symbol)
{
	return lsp_range(lsp, lsp->arena, lsp_text(lsp, symbol->file), symbol->row, symbol->offset,
	    symbol->len);
}

static struct value
location(struct lsp *lsp, const struct symbol_occurrence *symbol)
{
	return LSP_OBJECT(lsp->arena,
	    LSP_FIELD("uri", value_string_c(lsp_editor_uri(lsp, lsp->arena, symbol->file))),
	    LSP_FIELD("range", symbol_range(lsp, symbol)));
}

/* -- completion ------------------------------------------------------------- */

struct value
lsp_complete(struct lsp *lsp, struct value params, const char **error)
{
	static const int kinds[] = { [SYMBOL_LOCAL] = KIND_VARIABLE,
		[SYMBOL_PATH] = KIND_PROPERTY,
		[SYMBOL_ALIAS] = KIND_MODULE,
		[SYMBOL_BUILTIN] = KIND_FUNCTION };
	size_t offset, prefix_len;
	const struct lsp_file *file = find_file(lsp, params, &offset);
	struct completion_list completions;
	struct value *list;

	UNUSED(error);
	if (file == NULL)
		return VALUE_NIL;
	symbol_complete(lsp_symbols(lsp), file->path, str_from(buf_str(&file->text).p, offset),
	    &completions, &prefix_len);
	list = arena_array(lsp->arena, completions.list.n, sizeof(*list));
	for (size_t i = 0; i < completions.list.n; i++) {
		const struct completion_item *item = &completions.list.items[i];

		list[i] = LSP_OBJECT(lsp->arena, LSP_FIELD("label", value_string(item->name)),
		    LSP_FIELD("kind", value_int(kinds[item->kind])),
		    LSP_FIELD("detail", value_string_c(item->detail)));
	}
	return value_array(list, completions.list.n);
}

/* -- hover ------------------------------------------------------------------ */

/* Appends a Markdown code block with the first lines of a rule, or with the
 * line that declares a variable. */
static void
show_source(struct lsp *lsp, const struct symbol_occurrence *symbol, struct buf *out)
{
	struct str text = symbol->rule;
	unsigned max = HOVER_LINES;

	if (symbol->kind == SYMBOL_LOCAL || text.p == NULL) {
		size_t from;

		text = lsp_text(lsp, symbol->file);
		from = MIN(symbol->offset, text.len);
		while (from > 0 && text.p[from - 1] != '\n')
			from--;
		text = str_from(text.p + from, text.len - from);
		max = 1;
	}
	while (text.len > 0 && (text.p[0] == '\t' || text.p[0] == ' '))
		text = str_from(text.p + 1, text.len - 1);
	buf_add_c(out, "```rego\n");
	for (unsigned i = 0; i < max && text.len > 0; i++) {
		const char *end = memchr(text.p, '\n', text.len);
		size_t len = end == NULL ? text.len : (size_t)(end - text.p);

		buf_add(out, text.p, len);
		buf_add_byte(out, '\n');
		len += end != NULL;
		text = str_from(text.p + len, text.len - len);
	}
	buf_add_c(out, "```\n");
}

struct value
lsp_hover(struct lsp *lsp, struct value params, const char **error)
{
	const struct symbol_occurrence *symbol = find_symbol(lsp, params);
	const struct symbol_occurrence *defined;
	const struct builtin *builtin;
	struct buf text = { 0 };
	struct value ret;

	UNUSED(error);
	if (symbol == NULL)
		return VALUE_NIL;
	defined = symbol_definition(&lsp->symbols, symbol);
	builtin = symbol->kind == SYMBOL_BUILTIN ? builtin_find(symbol->key) : NULL;
	if (builtin != NULL)
		buf_printf(&text, "`%s`: `%s`\n\n%s\n", builtin->name, builtin->type,
		    builtin->help);
	else if (symbol->kind == SYMBOL_PATH)
		buf_printf(&text, "`" STR_FMT "`\n\n", STR_ARG(symbol->key));
	if (defined != NULL)
		show_source(lsp, defined, &text);
	if (text.len == 0)
		return VALUE_NIL;
	ret = value_string(buf_move(lsp->arena, &text));
	return LSP_OBJECT(lsp->arena,
	    LSP_FIELD("contents",
		LSP_OBJECT(lsp->arena, LSP_FIELD("kind", value_string_c("markdown")),
		    LSP_FIELD("value", ret))),
	    LSP_FIELD("range", symbol_range(lsp, symbol)));
}

/* -- definition, references and rename -- */

struct value
lsp_define(struct lsp *lsp, struct value params, const char **error)
{
	const struct symbol_occurrence *symbol = find_symbol(lsp, params);
	const struct symbol_occurrence *defined = symbol == NULL ?
	    NULL :
	    symbol_definition(&lsp->symbols, symbol);

	UNUSED(error);
	return defined == NULL ? VALUE_NIL : location(lsp, defined);
}

struct value
lsp_refer(struct lsp *lsp, struct value params, const char **error)
{
	const struct symbol_occurrence *symbol = find_symbol(lsp, params);
	const struct symbol_index *names = &lsp->symbols;
	struct value *list;
	size_t n = 0;

	UNUSED(error);
	if (symbol == NULL)
		return VALUE_NIL;
	list = arena_array(lsp->arena, names->list.n, sizeof(*list));
	for (size_t i = 0; i < names->list.n; i++)
		if (str_eq(names->list.items[i].key, symbol->key))
			list[n++] = location(lsp, &names->list.items[i]);
	return value_array(list, n);
}

/* Returns the symbol to rename, or sets `*error`. Only symbols that the
 * workspace defines can be renamed. */
static const struct symbol_occurrence *
find_rename_target(struct lsp *lsp, struct value params, const char **error)
{
	const struct symbol_occurrence *symbol = find_symbol(lsp, params);
	const struct symbol_occurrence *defined = symbol == NULL ?
	    NULL :
	    symbol_definition(&lsp->symbols, symbol);

	if (defined != NULL && str_eq(defined->key, symbol->key))
		return symbol;
	*error = symbol == NULL ?
	    "cannot rename: there is no symbol at this position, or the file has syntax errors" :
	    "cannot rename a symbol that no rule defines";
	return NULL;
}

struct value
lsp_rename_range(struct lsp *lsp, struct value params, const char **error)
{
	const struct symbol_occurrence *symbol = find_rename_target(lsp, params, error);

	return symbol == NULL ? VALUE_NIL : symbol_range(lsp, symbol);
}

/* Returns the new name, quoted if this occurrence is quoted. */
static struct str
quote_like(struct lsp *lsp, const struct symbol_occurrence *at, struct str name)
{
	return str_from_c(arena_printf(lsp->arena, at->quoted ? "\"" STR_FMT "\"" : STR_FMT,
	    STR_ARG(name)));
}

static struct str
apply_rename(struct lsp *lsp, const struct rego_source *source, struct str key, struct str name)
{
	struct buf text = { 0 };
	size_t from = 0;

	for (size_t i = 0; i < lsp->symbols.list.n; i++) {
		const struct symbol_occurrence *at = &lsp->symbols.list.items[i];

		if (!str_eq(at->key, key) || strcmp(at->file, source->file) != 0 ||
		    at->offset < from)
			continue;
		buf_add(&text, source->text.p + from, at->offset - from);
		buf_add_str(&text, quote_like(lsp, at, name));
		from = at->offset + at->len;
	}
	buf_add(&text, source->text.p + from, source->text.len - from);
	return buf_move(lsp->arena, &text);
}

/* Returns true if the new name would collide with or be shadowed by another
 * symbol. Applies the rename and rebuilds the index: exactly the same
 * occurrences must refer to the symbol afterwards. */
static bool
has_name_conflict(struct lsp *lsp, const struct symbol_occurrence *symbol, struct str name)
{
	const struct symbol_occurrence *before = lsp->symbols.list.items;
	size_t n;
	struct rego_source *sources = lsp_sources(lsp, lsp->arena, true, &n);
	const struct symbol_occurrence *now;
	struct symbol_index after;

	for (size_t i = 0; i < n; i++)
		sources[i].text = apply_rename(lsp, &sources[i], symbol->key, name);
	symbol_index_build(lsp->arena, sources, n, &after);
	if (after.list.n != lsp->symbols.list.n)
		return true;
	now = &after.list.items[symbol - before];
	for (size_t i = 0; i < after.list.n; i++)
		if (after.list.items[i].kind != before[i].kind ||
		    str_eq(after.list.items[i].key, now->key) != str_eq(before[i].key, symbol->key))
			return true;
	return false;
}

/* Returns the path of a file that uses the symbol but does not currently parse,
 * so that its offsets are stale. Returns NULL if there is none. */
static const char *
find_stale_file(struct lsp *lsp, const struct symbol_occurrence *symbol)
{
	for (size_t i = 0; i < lsp->symbols.list.n; i++) {
		const struct symbol_occurrence *at = &lsp->symbols.list.items[i];
		const struct lsp_file *file = str_eq(at->key, symbol->key) ?
		    lsp_file(lsp, at->file) :
		    NULL;

		if (file != NULL && !str_eq(buf_str(&file->text), buf_str(&file->last_valid)))
			return file->path;
	}
	return NULL;
}

struct value
lsp_rename(struct lsp *lsp, struct value params, const char **error)
{
	const struct symbol_occurrence *symbol = find_rename_target(lsp, params, error);
	const struct value *given = value_object_find(params, "newName");
	const struct symbol_index *names = &lsp->symbols;
	VEC(struct value_pair) files = { 0 };
	VEC(struct value) edits = { 0 };
	const char *stale;
	struct str name;

	if (symbol == NULL)
		return VALUE_NIL;
	stale = find_stale_file(lsp, symbol);
	if (stale != NULL) {
		*error = arena_printf(lsp->arena,
		    "cannot rename: %s uses this symbol and has syntax errors", stale);
		return VALUE_NIL;
	}
	name = given != NULL && given->tag == VALUE_STRING ? value_str(*given) : STR("");
	if (!print_is_name(name) || has_name_conflict(lsp, symbol, name)) {
		*error = print_is_name(name) ?
		    "cannot rename: the new name is already in use" :
		    "cannot rename: a name consists of letters, digits and _, and must not be a "
		    "keyword";
		return VALUE_NIL;
	}
	for (size_t i = 0; i < names->list.n; i++) {
		const struct symbol_occurrence *at = &names->list.items[i];

		if (str_eq(at->key, symbol->key))
			avec_push(lsp->arena, &edits,
			    LSP_OBJECT(lsp->arena, LSP_FIELD("range", symbol_range(lsp, at)),
				LSP_FIELD("newText", value_string(quote_like(lsp, at, name)))));
		/* Emit the edits after the last occurrence in each file. */
		if (edits.n > 0 &&
		    (i + 1 == names->list.n ||
			strcmp(names->list.items[i + 1].file, at->file) != 0)) {
			struct value_pair file = {
				value_string_c(lsp_editor_uri(lsp, lsp->arena, at->file)),
				value_array(edits.items, edits.n)
			};

			avec_push(lsp->arena, &files, file);
			memset(&edits, 0, sizeof(edits));
		}
	}
	return LSP_OBJECT(lsp->arena,
	    LSP_FIELD("changes", value_object_from(files.items, files.n)));
}

/* -- formatting -- */

struct value
lsp_format(struct lsp *lsp, struct value params, const char **error)
{
	const struct format_options options = { .oldest = lsp->version, .newest = lsp->version };
	struct rego_errors errors = { .arena = lsp->arena };
	size_t offset;
	const struct lsp_file *file = find_file(lsp, params, &offset);
	struct buf out = { 0 };
	struct value *edit;
	struct str text;

	if (file == NULL)
		return VALUE_NIL;
	text = buf_str(&file->text);
	if (format_source(lsp->arena, file->path, text, lsp->version, &options, &out, &errors) !=
	    OK) {
		buf_fini(&out);
		*error = "cannot format the file: fix its errors first";
		return VALUE_NIL;
	}
	edit = arena_alloc(lsp->arena, sizeof(*edit));
	*edit = LSP_OBJECT(lsp->arena,
	    LSP_FIELD("newText",
		value_string(str_from(arena_strndup(lsp->arena, buf_str(&out).p, out.len),
		    out.len))),
	    LSP_FIELD("range",
		LSP_OBJECT(lsp->arena,
		    LSP_FIELD("start",
			LSP_OBJECT(lsp->arena, LSP_FIELD("line", value_int(0)),
			    LSP_FIELD("character", value_int(0)))),
		    LSP_FIELD("end",
			LSP_OBJECT(lsp->arena, LSP_FIELD("line", value_int((int64_t)text.len + 1)),
			    LSP_FIELD("character", value_int(0)))))));
	offset = str_eq(buf_str(&out), text) ? 0 : 1;
	buf_fini(&out);
	return value_array(edit, offset);
}
