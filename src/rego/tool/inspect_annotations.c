/* Formats the annotations of a set of modules like `opa inspect -a`. */
#include "rego/tool/inspect_annotations.h"

#include <stdlib.h>

#include "rego/compile/annotations.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/ast_dump.h"
#include "rego/syntax/visit.h"

enum { TEXT_LINE_MAX = 80 }; /* bytes per line of a list */

struct tool_modules {
	struct ast_module **modules;
	const char **packages;
	size_t n;
	struct ast_annotations annotations; /* of all modules, sorted by path and location */
};

static int
annotation_cmp(const void *a, const void *b)
{
	const struct ast_annotation *x = *(struct ast_annotation *const *)a;
	const struct ast_annotation *y = *(struct ast_annotation *const *)b;
	int order = ast_list_cmp(&x->path, &y->path);

	if (order == 0)
		order = strcmp(x->loc.file, y->loc.file);
	if (order == 0)
		order = x->loc.row < y->loc.row ? -1 : x->loc.row > y->loc.row;
	return order;
}

static void
collect_annotations(struct arena *arena, struct tool_modules *m)
{
	VEC(struct ast_annotation *) list = { 0 };

	for (size_t i = 0; i < m->n; i++)
		for (size_t k = 0; k < m->modules[i]->annotations.n; k++)
			avec_push(arena, &list, m->modules[i]->annotations.items[k]);
	if (list.n > 1)
		qsort(list.items, list.n, sizeof(*list.items), annotation_cmp);
	m->annotations = (struct ast_annotations){ list.items, list.n };
}

static const char *
ref_text(struct arena *arena, const struct ast_list *ref)
{
	const struct ast_term term = ast_ref_from_list(*ref);
	struct buf text = { 0 };

	print_term(&term, &text);
	return buf_move(arena, &text).p;
}

enum err
tool_modules_read(const struct rego_source *sources, size_t n, struct tool_modules **ret,
    struct rego_errors *errors)
{
	struct arena *arena = errors->arena;
	struct tool_modules *m = arena_zalloc(arena, sizeof(*m));
	size_t before = errors->list.n;
	struct annotation_set set;
	enum err e = OK;

	m->n = n;
	m->modules = arena_array(arena, n, sizeof(*m->modules));
	m->packages = arena_array(arena, n, sizeof(*m->packages));
	for (size_t i = 0; i < n; i++) {
		if (parse_annotated(arena, sources[i].file, sources[i].text, sources[i].version,
			&m->modules[i], errors) != OK)
			e = ERR_SYNTAX;
		else
			m->packages[i] = ref_text(arena, &m->modules[i]->package->list);
	}
	if (e != OK)
		return e;
	annotation_set_build(arena, m->modules, n, &set, errors);
	if (errors->list.n > before)
		return ERR_SYNTAX;
	collect_annotations(arena, m);
	*ret = m;
	return OK;
}

const char *
tool_modules_package(const struct tool_modules *modules, size_t i)
{
	return modules->packages[i];
}

static struct ast_loc
target_location(const struct ast_annotation *a)
{
	return a->rule != NULL ? a->rule->loc : a->module->package_loc;
}

void
tool_annotations_json(const struct tool_modules *modules, struct buf *out)
{
	for (size_t i = 0; i < modules->annotations.n; i++) {
		const struct ast_annotation *a = modules->annotations.items[i];
		struct ast_loc loc = target_location(a);

		buf_add_c(out, i == 0 ? "[{\"annotations\":" : ",{\"annotations\":");
		ast_dump_json_annotation(a, false, out);
		buf_add_c(out, ",\"location\":");
		ast_dump_json_location(&loc, false, out);
		buf_add_c(out, ",\"path\":");
		ast_dump_json_ref(&a->path, false, out);
		buf_add_byte(out, '}');
	}
	if (modules->annotations.n > 0)
		buf_add_byte(out, ']');
}

/* -- text output -- */

/* A list of keys and values that is printed in two aligned columns. */
struct listing {
	struct arena *arena;
	VEC(struct str) keys;
	VEC(struct str) values;
};

static struct str
one_line(struct arena *arena, struct str s)
{
	char *copy = arena_strndup(arena, s.p, s.len);

	for (size_t i = 0; i < s.len; i++)
		if (copy[i] == '\n')
			copy[i] = ' ';
	return str_from(copy, s.len);
}

static void
list_add(struct listing *l, struct str key, struct str value)
{
	avec_push(l->arena, &l->keys, key);
	avec_push(l->arena, &l->values, value);
}

static void
list_json(struct listing *l, struct str key, struct value v)
{
	struct buf json = { 0 };

	value_to_json(v, JSON_HTML_ESCAPE, &json);
	list_add(l, key, buf_move(l->arena, &json));
}

/* Prints the list below its title and then empties it. */
static void
list_print(struct listing *l, const char *title, const char *separator, struct buf *out)
{
	size_t width = 0;

	if (l->keys.n == 0)
		return;
	buf_printf(out, "%s:\n", title);
	for (size_t i = 0; i < l->keys.n; i++)
		width = MAX(width, l->keys.items[i].len);
	for (size_t i = 0; i < l->keys.n; i++) {
		struct str key = l->keys.items[i], value = l->values.items[i];
		size_t from = out->len;

		buf_printf(out, " " STR_FMT, STR_ARG(key));
		if (value.len > 0)
			buf_printf(out, "%s%*s" STR_FMT, separator, (int)(width - key.len), "",
			    STR_ARG(value));
		if (out->len - from >= TEXT_LINE_MAX) {
			out->len = from + TEXT_LINE_MAX - 3;
			buf_add_c(out, "...");
		}
		buf_add_byte(out, '\n');
	}
	buf_add_byte(out, '\n');
	l->keys.n = l->values.n = 0;
}

static struct str
author_text(struct arena *arena, const struct ast_author *author)
{
	const char *text;

	if (author->email.len == 0)
		return one_line(arena, author->name);
	text = author->name.len == 0 ?
	    arena_printf(arena, "<" STR_FMT ">", STR_ARG(author->email)) :
	    arena_printf(arena, STR_FMT " <" STR_FMT ">", STR_ARG(author->name),
		STR_ARG(author->email));
	return one_line(arena, str_from_c(text));
}

static void
print_lists(struct listing *l, const struct ast_annotation *a, struct buf *out)
{
	static const struct str none = { "", 0 };

	for (size_t i = 0; i < a->n_organizations; i++)
		list_add(l, none, one_line(l->arena, a->organizations[i]));
	list_print(l, "Organizations", "", out);
	for (size_t i = 0; i < a->n_authors; i++)
		list_add(l, none, author_text(l->arena, &a->authors[i]));
	list_print(l, "Authors", "", out);
	for (size_t i = 0; i < a->n_schemas; i++) {
		const struct ast_schema *schema = &a->schemas[i];
		struct str path = str_from_c(ref_text(l->arena, &schema->path->list));

		if (schema->schema != NULL)
			list_add(l, path, str_from_c(ref_text(l->arena, &schema->schema->list)));
		else
			list_json(l, path, schema->definition);
	}
	list_print(l, "Schemas", ": ", out);
	for (size_t i = 0; i < a->n_resources; i++)
		list_add(l, one_line(l->arena, a->resources[i].ref), a->resources[i].description);
	list_print(l, "Related Resources", " ", out);
	for (size_t i = 0; value_defined(a->labels) && i < a->labels.len; i++)
		list_json(l, value_str(a->labels.pairs[i].key), a->labels.pairs[i].val);
	list_print(l, "Labels", ": ", out);
	for (size_t i = 0; value_defined(a->custom) && i < a->custom.len; i++)
		list_json(l, value_str(a->custom.pairs[i].key), a->custom.pairs[i].val);
	list_print(l, "Custom", ": ", out);
}

/* Formats a path without its `data` prefix. */
static const char *
short_path(struct arena *arena, const struct ast_list *path)
{
	struct ast_list rest = { path->items + 1, path->n - 1 };
	struct ast_term head;
	struct ast_term **items;

	if (rest.n == 0)
		return "";
	head = *rest.items[0];
	if (head.kind == TERM_SCALAR && head.scalar.tag == VALUE_STRING) {
		head.kind = TERM_VAR;
		head.var = value_str(rest.items[0]->scalar);
	}
	items = arena_memdup(arena, rest.items, rest.n * sizeof(*items));
	items[0] = &head;
	rest.items = items;
	return ref_text(arena, &rest);
}

static void
print_title(struct arena *arena, const struct ast_annotation *a, struct buf *out)
{
	struct str title = a->title;

	while (title.len > 0 && strchr(" \t\n\r", title.p[0]) != NULL)
		title.p++, title.len--;
	while (title.len > 0 && strchr(" \t\n\r", title.p[title.len - 1]) != NULL)
		title.len--;
	if (title.len == 0)
		title = str_from_c(short_path(arena, &a->path));
	buf_printf(out, STR_FMT "\n", STR_ARG(title));
	for (size_t i = 0; i < title.len && i < TEXT_LINE_MAX; i++)
		buf_add_byte(out, '=');
	buf_add_c(out, "\n\n");
}

void
tool_annotations_text(const struct tool_modules *modules, struct buf *out)
{
	struct arena *arena = arena_new();
	struct listing listing = { .arena = arena };

	if (modules->annotations.n > 0)
		buf_add_c(out, "ANNOTATIONS:\n");
	for (size_t i = 0; i < modules->annotations.n; i++) {
		const struct ast_annotation *a = modules->annotations.items[i];
		struct ast_loc loc = target_location(a);

		print_title(arena, a, out);
		if (a->description.len > 0)
			buf_printf(out, STR_FMT "\n\n", STR_ARG(a->description));
		buf_printf(out, "Package:  %s\n", short_path(arena, &a->module->package->list));
		if (a->rule != NULL)
			buf_printf(out, "Rule:     %s\n",
			    ref_text(arena, &a->rule->head.ref->list));
		buf_printf(out, "Location: %s:%u\nScope: " STR_FMT "\n", loc.file, loc.row,
		    STR_ARG(a->scope_text));
		if (a->entrypoint)
			buf_add_c(out, "Entrypoint: true\n");
		buf_add_byte(out, '\n');
		print_lists(&listing, a, out);
	}
	arena_free(arena);
}
