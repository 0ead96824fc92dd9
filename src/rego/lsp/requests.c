/* What an editor asks about a place in a text. */
#include "rego/builtin/builtin.h"
#include "rego/format/format.h"
#include "rego/syntax/print.h"
#include "rego/lsp/internal.h"

enum {
	HOVER_LINES = 12, /* of a rule */
	/* As the protocol numbers them. */
	KIND_FUNCTION = 3,
	KIND_VARIABLE = 6,
	KIND_MODULE = 9,
	KIND_PROPERTY = 10,
};

/* The open file that is asked about, and the byte of its text; NULL where there is none. */
static const struct lsp_file *
find_file(struct lsp *lsp, struct value params, size_t *ret_offset)
{
	static const char *const keys[] = { "textDocument", "uri", NULL };
	struct value uri = value_path_c(params, keys);
	const struct value *position = value_object_find(params, "position");
	const char *path = uri.tag != VALUE_STRING ?
	    NULL :
	    load_url_path(lsp->arena, value_str(uri));
	const struct lsp_file *file = path == NULL ? NULL : lsp_file(lsp, path);

	if (file != NULL)
		*ret_offset = lsp_offset(lsp, buf_str(&file->text),
		    position != NULL ? *position : VALUE_UNDEF);
	return file;
}

/* The name that is asked about. A text that is no module just now has none: its places
 * have moved. */
static const struct name_place *
find_place(struct lsp *lsp, struct value params)
{
	size_t offset;
	const struct lsp_file *file = find_file(lsp, params, &offset);
	const struct names *names = lsp_names(lsp);

	if (file == NULL || !str_eq(buf_str(&file->text), buf_str(&file->good)))
		return NULL;
	return names_at(names, file->path, offset);
}

static struct value
range_of(struct lsp *lsp, const struct name_place *place)
{
	return lsp_range(lsp, lsp->arena, lsp_text(lsp, place->file),
	    place->row, place->offset, place->len);
}

static struct value
location(struct lsp *lsp, const struct name_place *place)
{
	return LSP_OBJECT(lsp->arena,
	    LSP_FIELD("uri",
		value_string_c(lsp_uri_of(lsp, lsp->arena, place->file))),
	    LSP_FIELD("range", range_of(lsp, place)));
}

/* -- completion ------------------------------------------------------------- */

struct value
lsp_complete(struct lsp *lsp, struct value params, const char **error)
{
	static const int kinds[] = { [NAMES_LOCAL] = KIND_VARIABLE,
		[NAMES_PATH] = KIND_PROPERTY,
		[NAMES_ALIAS] = KIND_MODULE,
		[NAMES_BUILTIN] = KIND_FUNCTION };
	size_t offset, word;
	const struct lsp_file *file = find_file(lsp, params, &offset);
	struct name_offers offers;
	struct value *list;

	UNUSED(error);
	if (file == NULL)
		return VALUE_NIL;
	names_offer(lsp_names(lsp), file->path,
	    str_from(buf_str(&file->text).p, offset), &offers, &word);
	list = arena_array(lsp->arena, offers.list.n, sizeof(*list));
	for (size_t i = 0; i < offers.list.n; i++) {
		const struct name_offer *offer = &offers.list.items[i];

		list[i] = LSP_OBJECT(lsp->arena,
		    LSP_FIELD("label", value_string(offer->name)),
		    LSP_FIELD("kind", value_int(kinds[offer->kind])),
		    LSP_FIELD("detail", value_string_c(offer->about)));
	}
	return value_array(list, offers.list.n);
}

/* -- hover ------------------------------------------------------------------ */

/* The first lines of a rule; of a variable the line that gives it a value. */
static void
show_source(struct lsp *lsp, const struct name_place *place, struct buf *out)
{
	struct str text = place->rule;
	unsigned max = HOVER_LINES;

	if (place->kind == NAMES_LOCAL || text.p == NULL) {
		size_t from;

		text = lsp_text(lsp, place->file);
		from = MIN(place->offset, text.len);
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
	const struct name_place *place = find_place(lsp, params);
	const struct name_place *defined;
	const struct builtin *builtin;
	struct buf text = { 0 };
	struct value ret;

	UNUSED(error);
	if (place == NULL)
		return VALUE_NIL;
	defined = names_definition(&lsp->names, place);
	builtin = place->kind == NAMES_BUILTIN ? builtin_find(place->key) :
						 NULL;
	if (builtin != NULL)
		buf_printf(&text, "`%s`: `%s`\n\n%s\n", builtin->name,
		    builtin->type, builtin->help);
	else if (place->kind == NAMES_PATH)
		buf_printf(&text, "`" STR_FMT "`\n\n", STR_ARG(place->key));
	if (defined != NULL)
		show_source(lsp, defined, &text);
	if (text.len == 0)
		return VALUE_NIL;
	ret = value_string(str_from(arena_strndup(lsp->arena, text.data,
					text.len),
	    text.len));
	buf_fini(&text);
	return LSP_OBJECT(lsp->arena,
	    LSP_FIELD("contents",
		LSP_OBJECT(lsp->arena,
		    LSP_FIELD("kind", value_string_c("markdown")),
		    LSP_FIELD("value", ret))),
	    LSP_FIELD("range", range_of(lsp, place)));
}

/* -- definitions, uses, other names ------------------------------------------ */

struct value
lsp_define(struct lsp *lsp, struct value params, const char **error)
{
	const struct name_place *place = find_place(lsp, params);
	const struct name_place *defined = place == NULL ?
	    NULL :
	    names_definition(&lsp->names, place);

	UNUSED(error);
	return defined == NULL ? VALUE_NIL : location(lsp, defined);
}

struct value
lsp_refer(struct lsp *lsp, struct value params, const char **error)
{
	const struct name_place *place = find_place(lsp, params);
	const struct names *names = &lsp->names;
	struct value *list;
	size_t n = 0;

	UNUSED(error);
	if (place == NULL)
		return VALUE_NIL;
	list = arena_array(lsp->arena, names->list.n, sizeof(*list));
	for (size_t i = 0; i < names->list.n; i++)
		if (str_eq(names->list.items[i].key, place->key))
			list[n++] = location(lsp, &names->list.items[i]);
	return value_array(list, n);
}

/* What others define, or nobody, keeps its name. */
static const struct name_place *
find_renamed(struct lsp *lsp, struct value params, const char **error)
{
	const struct name_place *place = find_place(lsp, params);
	const struct name_place *defined = place == NULL ?
	    NULL :
	    names_definition(&lsp->names, place);

	if (defined != NULL && str_eq(defined->key, place->key))
		return place;
	*error = place == NULL ? "there is no name here, or the text is no "
				 "module" :
				 "what no rule defines cannot be renamed";
	return NULL;
}

struct value
lsp_rename_range(struct lsp *lsp, struct value params, const char **error)
{
	const struct name_place *place = find_renamed(lsp, params, error);

	return place == NULL ? VALUE_NIL : range_of(lsp, place);
}

/* As it stands at that place. */
static struct str
name_there(struct lsp *lsp, const struct name_place *at, struct str name)
{
	return str_from_c(arena_printf(lsp->arena,
	    at->quoted ? "\"" STR_FMT "\"" : STR_FMT, STR_ARG(name)));
}

static struct str
renamed(struct lsp *lsp, const struct rego_source *source, struct str key,
    struct str name)
{
	struct buf text = { 0 };
	struct str ret;
	size_t from = 0;

	for (size_t i = 0; i < lsp->names.list.n; i++) {
		const struct name_place *at = &lsp->names.list.items[i];

		if (!str_eq(at->key, key) || strcmp(at->file, source->file) != 0 ||
		    at->offset < from)
			continue;
		buf_add(&text, source->text.p + from, at->offset - from);
		buf_add_str(&text, name_there(lsp, at, name));
		from = at->offset + at->len;
	}
	buf_add(&text, source->text.p + from, source->text.len - from);
	ret = str_from(arena_strndup(lsp->arena, text.data, text.len), text.len);
	buf_fini(&text);
	return ret;
}

/* Would it then be the name of something else, too, or hidden by one? The names are read
 * again: the same places as before must stand for it, and no others. */
static bool
is_taken(struct lsp *lsp, const struct name_place *place, struct str name)
{
	const struct name_place *before = lsp->names.list.items;
	size_t n;
	struct rego_source *sources = lsp_sources(lsp, lsp->arena, true, &n);
	const struct name_place *now;
	struct names after;

	for (size_t i = 0; i < n; i++)
		sources[i].text = renamed(lsp, &sources[i], place->key, name);
	names_read(lsp->arena, sources, n, &after);
	if (after.list.n != lsp->names.list.n)
		return true;
	now = &after.list.items[place - before];
	for (size_t i = 0; i < after.list.n; i++)
		if (after.list.items[i].kind != before[i].kind ||
		    str_eq(after.list.items[i].key, now->key) !=
		    str_eq(before[i].key, place->key))
			return true;
	return false;
}

/* A file with the name in it that is no module just now: where the name is there has
 * moved. NULL where there is none. */
static const char *
find_moved(struct lsp *lsp, const struct name_place *place)
{
	for (size_t i = 0; i < lsp->names.list.n; i++) {
		const struct name_place *at = &lsp->names.list.items[i];
		const struct lsp_file *file = str_eq(at->key, place->key) ?
		    lsp_file(lsp, at->file) :
		    NULL;

		if (file != NULL &&
		    !str_eq(buf_str(&file->text), buf_str(&file->good)))
			return file->path;
	}
	return NULL;
}

struct value
lsp_rename(struct lsp *lsp, struct value params, const char **error)
{
	const struct name_place *place = find_renamed(lsp, params, error);
	const struct value *given = value_object_find(params, "newName");
	const struct names *names = &lsp->names;
	VEC(struct value_pair) files = { 0 };
	VEC(struct value) edits = { 0 };
	const char *moved;
	struct str name;

	if (place == NULL)
		return VALUE_NIL;
	moved = find_moved(lsp, place);
	if (moved != NULL) {
		*error = arena_printf(lsp->arena,
		    "%s has this name, too, and is no module just now", moved);
		return VALUE_NIL;
	}
	name = given != NULL && given->tag == VALUE_STRING ? value_str(*given) :
							     STR("");
	if (!print_is_name(name) || is_taken(lsp, place, name)) {
		*error = print_is_name(name) ?
		    "something else has this name already" :
		    "a name has letters, digits and _, and is no word of Rego";
		return VALUE_NIL;
	}
	for (size_t i = 0; i < names->list.n; i++) {
		const struct name_place *at = &names->list.items[i];

		if (str_eq(at->key, place->key))
			avec_push(lsp->arena, &edits,
			    LSP_OBJECT(lsp->arena,
				LSP_FIELD("range", range_of(lsp, at)),
				LSP_FIELD("newText",
				    value_string(name_there(lsp, at, name)))));
		/* The last of its file? */
		if (edits.n > 0 &&
		    (i + 1 == names->list.n ||
			strcmp(names->list.items[i + 1].file, at->file) != 0)) {
			struct value_pair file = {
				value_string_c(lsp_uri_of(lsp, lsp->arena,
				    at->file)),
				value_array(edits.items, edits.n)
			};

			avec_push(lsp->arena, &files, file);
			memset(&edits, 0, sizeof(edits));
		}
	}
	return LSP_OBJECT(lsp->arena,
	    LSP_FIELD("changes", value_object_from(files.items, files.n)));
}

/* -- layout ----------------------------------------------------------------- */

struct value
lsp_format(struct lsp *lsp, struct value params, const char **error)
{
	const struct format_options how = { .oldest = lsp->version,
		.newest = lsp->version };
	struct rego_errors errors = { .arena = lsp->arena };
	size_t offset;
	const struct lsp_file *file = find_file(lsp, params, &offset);
	struct buf out = { 0 };
	struct value *edit;
	struct str text;

	if (file == NULL)
		return VALUE_NIL;
	text = buf_str(&file->text);
	if (format_source(lsp->arena, file->path, text, lsp->version, &how,
		&out, &errors) != OK) {
		buf_fini(&out);
		*error = "the text cannot be laid out: see what is wrong in it";
		return VALUE_NIL;
	}
	edit = arena_alloc(lsp->arena, sizeof(*edit));
	*edit = LSP_OBJECT(lsp->arena,
	    LSP_FIELD("newText",
		value_string(str_from(arena_strndup(lsp->arena, buf_str(&out).p,
					  out.len),
		    out.len))),
	    LSP_FIELD("range",
		LSP_OBJECT(lsp->arena,
		    LSP_FIELD("start",
			LSP_OBJECT(lsp->arena, LSP_FIELD("line", value_int(0)),
			    LSP_FIELD("character", value_int(0)))),
		    LSP_FIELD("end",
			LSP_OBJECT(lsp->arena,
			    LSP_FIELD("line", value_int((int64_t)text.len + 1)),
			    LSP_FIELD("character", value_int(0)))))));
	offset = str_eq(buf_str(&out), text) ? 0 : 1;
	buf_fini(&out);
	return value_array(edit, offset);
}
