/* Code completion for Rego. Candidates come from the symbol index, the keywords
 * and the builtins; types are not considered. */
#include "rego/builtin/builtin.h"
#include "rego/lsp/symbols.h"

struct completer {
	const struct symbol_index *names;
	const struct symbol_file *file; /* NULL if the file is not indexed */
	struct str prefix; /* the prefix typed so far */
	size_t end; /* byte offset of the cursor */
	struct completion_list *ret;
	struct map seen;
};

static void
suggest(struct completer *o, struct str name, enum symbol_kind kind, const char *detail)
{
	struct completion_item item = { name, kind, detail };

	if (!str_starts_with(name, o->prefix) || map_has(&o->seen, name) ||
	    o->ret->list.n >= COMPLETIONS_MAX)
		return;
	(void)map_put(&o->seen, name, o);
	avec_push(o->names->arena, &o->ret->list, item);
}

/* Returns true if this occurrence is the name being typed, which must not
 * suggest itself. */
static bool
is_at_cursor(const struct completer *o, const struct symbol_occurrence *occurrence)
{
	return o->file != NULL && occurrence->offset + occurrence->len == o->end &&
	    strcmp(occurrence->file, o->file->file) == 0;
}

/* Returns the part of `key` directly below `path`, such as "authz" for
 * data.authz.allow and data. Returns "" if `key` is not below `path`. */
static struct str
part_below(struct str key, struct str path)
{
	size_t from = path.len + 1, end = from;

	if (key.len <= from || !str_starts_with(key, path) || key.p[path.len] != '.')
		return STR("");
	while (end < key.len && key.p[end] != '.' && key.p[end] != '[')
		end++;
	return str_from(key.p + from, end - from);
}

static void
suggest_children(struct completer *o, struct str path)
{
	for (size_t i = 0; i < o->names->list.n; i++) {
		const struct symbol_occurrence *occurrence = &o->names->list.items[i];
		struct str part = STR("");

		if (occurrence->kind == SYMBOL_PATH && !is_at_cursor(o, occurrence))
			part = part_below(occurrence->key, path);
		if (part.len > 0)
			suggest(o, part, SYMBOL_PATH,
			    path.len + 1 + part.len < occurrence->key.len ? "namespace" :
				occurrence->defines			  ? "defined in workspace" :
						      "referenced in workspace");
	}
}

/* Suggests the builtins whose names start with `before`, such as "object.",
 * without that prefix. */
static void
suggest_builtins(struct completer *o, struct str before)
{
	size_t n;
	const struct builtin *all = builtin_all(&n);

	for (size_t i = 0; i < n; i++) {
		struct str name = str_from_c(all[i].name);

		if ((all[i].flags & (BUILTIN_INTERNAL | BUILTIN_DEPRECATED)) == 0 &&
		    all[i].infix == NULL && str_starts_with(name, before))
			suggest(o, str_from(name.p + before.len, name.len - before.len),
			    SYMBOL_BUILTIN, all[i].type);
	}
}

/* Suggests the variables of the last rule that starts before the cursor. */
static void
suggest_locals(struct completer *o)
{
	const char *rule = NULL;

	if (o->file == NULL)
		return;
	for (int pass = 0; pass < 2; pass++)
		for (size_t i = 0; i < o->names->list.n; i++) {
			const struct symbol_occurrence *occurrence = &o->names->list.items[i];
			struct str name = occurrence->key;

			if (strcmp(occurrence->file, o->file->file) != 0)
				continue;
			if (pass == 0 && occurrence->offset < o->end && occurrence->rule.p != NULL)
				rule = occurrence->rule.p;
			if (pass == 0 || occurrence->rule.p != rule ||
			    occurrence->kind != SYMBOL_LOCAL || is_at_cursor(o, occurrence))
				continue;
			while (memchr(name.p, ':', name.len) != NULL)
				name = str_from(name.p + 1, name.len - 1);
			suggest(o, name, SYMBOL_LOCAL, "variable");
		}
}

static void
suggest_keywords(struct completer *o)
{
	static const char *const keywords[] = { "contains", "data", "default", "else", "every",
		"false", "if", "import", "in", "input", "not", "null", "package", "some", "true",
		"with" };

	for (size_t i = 0; i < ARRAY_LEN(keywords); i++)
		suggest(o, str_from_c(keywords[i]), SYMBOL_PATH, "keyword");
}

/* Resolves the text before the last dot to a path in data or input. Returns ""
 * if it cannot be resolved. */
static struct str
resolve(struct completer *o, struct str before)
{
	const char *dot = memchr(before.p, '.', before.len);
	struct str head = str_from(before.p, dot == NULL ? before.len : (size_t)(dot - before.p));
	struct str rest = str_from(before.p + head.len, before.len - head.len);
	struct str path = head;

	if (!str_eq_c(head, "data") && !str_eq_c(head, "input")) {
		if (o->file == NULL)
			return STR("");
		path = str_from_c(arena_printf(o->names->arena, STR_FMT "." STR_FMT,
		    STR_ARG(o->file->package), STR_ARG(head)));
		for (size_t i = 0; i < o->file->aliases.n; i++)
			if (str_eq(o->file->aliases.items[i].name, head))
				path = o->file->aliases.items[i].path;
	}
	return str_from_c(arena_printf(o->names->arena, STR_FMT STR_FMT, STR_ARG(path),
	    STR_ARG(rest)));
}

static bool
is_word_byte(char c)
{
	return c == '_' || (c >= '0' && c <= '9') || ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

void
symbol_complete(const struct symbol_index *names, const char *file, struct str before,
    struct completion_list *ret, size_t *ret_prefix_len)
{
	struct completer o = { .names = names, .ret = ret, .end = before.len };
	size_t word = before.len, path;

	*ret = (struct completion_list){ 0 };
	while (word > 0 && is_word_byte(before.p[word - 1]))
		word--;
	path = word;
	while (path > 0 && (is_word_byte(before.p[path - 1]) || before.p[path - 1] == '.'))
		path--;
	*ret_prefix_len = before.len - word;
	o.prefix = str_from(before.p + word, before.len - word);
	for (size_t i = 0; i < names->files.n; i++)
		if (strcmp(names->files.items[i].file, file) == 0)
			o.file = &names->files.items[i];
	if (path < word) {
		suggest_children(&o, resolve(&o, str_from(before.p + path, word - path - 1)));
		suggest_builtins(&o, str_from(before.p + path, word - path));
	} else {
		suggest_locals(&o);
		if (o.file != NULL)
			suggest_children(&o, o.file->package);
		for (size_t i = 0; o.file != NULL && i < o.file->aliases.n; i++)
			suggest(&o, o.file->aliases.items[i].name, SYMBOL_ALIAS, "imported");
		suggest_keywords(&o);
		suggest_builtins(&o, STR(""));
	}
	map_fini(&o.seen);
}
