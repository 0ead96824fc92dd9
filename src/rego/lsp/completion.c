/* What may be written next: by the names that there are, not by the types of values. */
#include "rego/builtin/builtin.h"
#include "rego/lsp/symbols.h"

struct offering {
	const struct names *names;
	const struct name_file *file; /* NULL = not read */
	struct str word; /* what is there of the name, */
	size_t end; /* and where it ends */
	struct name_offers *ret;
	struct map seen;
};

static void
offer(struct offering *o, struct str name, enum names_kind kind,
    const char *about)
{
	struct name_offer one = { name, kind, about };

	if (!str_starts_with(name, o->word) || map_has(&o->seen, name) ||
	    o->ret->list.n >= NAMES_OFFERS_MAX)
		return;
	(void)map_put(&o->seen, name, o);
	avec_push(o->names->arena, &o->ret->list, one);
}

/* Is the name the one that is being written? That says nothing. */
static bool
is_written(const struct offering *o, const struct name_place *place)
{
	return o->file != NULL && place->offset + place->len == o->end &&
	    strcmp(place->file, o->file->file) == 0;
}

/* Of data.authz.allow below "data." it is "authz"; "" where it is not below. */
static struct str
part_below(struct str key, struct str path)
{
	size_t from = path.len + 1, end = from;

	if (key.len <= from || !str_starts_with(key, path) ||
	    key.p[path.len] != '.')
		return STR("");
	while (end < key.len && key.p[end] != '.' && key.p[end] != '[')
		end++;
	return str_from(key.p + from, end - from);
}

static void
offer_below(struct offering *o, struct str path)
{
	for (size_t i = 0; i < o->names->list.n; i++) {
		const struct name_place *place = &o->names->list.items[i];
		struct str part = STR("");

		if (place->kind == NAMES_PATH && !is_written(o, place))
			part = part_below(place->key, path);
		if (part.len > 0)
			offer(o, part, NAMES_PATH,
			    path.len + 1 + part.len < place->key.len ?
				"holds others" :
				place->defines ? "defined here" :
						 "named elsewhere");
	}
}

/* Whole names, or what stands behind "object." of them. */
static void
offer_builtins(struct offering *o, struct str before)
{
	size_t n;
	const struct builtin *all = builtin_all(&n);

	for (size_t i = 0; i < n; i++) {
		struct str name = str_from_c(all[i].name);

		if ((all[i].flags & (BUILTIN_INTERNAL | BUILTIN_DEPRECATED)) ==
			0 &&
		    all[i].infix == NULL && str_starts_with(name, before))
			offer(o,
			    str_from(name.p + before.len,
				name.len - before.len),
			    NAMES_BUILTIN, all[i].type);
	}
}

/* The variables of the rule that was the last to begin before this place. */
static void
offer_locals(struct offering *o)
{
	const char *rule = NULL;

	if (o->file == NULL)
		return;
	for (int pass = 0; pass < 2; pass++)
		for (size_t i = 0; i < o->names->list.n; i++) {
			const struct name_place *place =
			    &o->names->list.items[i];
			struct str name = place->key;

			if (strcmp(place->file, o->file->file) != 0)
				continue;
			if (pass == 0 && place->offset < o->end &&
			    place->rule.p != NULL)
				rule = place->rule.p;
			if (pass == 0 || place->rule.p != rule ||
			    place->kind != NAMES_LOCAL || is_written(o, place))
				continue;
			while (memchr(name.p, ':', name.len) != NULL)
				name = str_from(name.p + 1, name.len - 1);
			offer(o, name, NAMES_LOCAL, "a variable");
		}
}

static void
offer_words(struct offering *o)
{
	static const char *const words[] = { "contains", "data", "default",
		"else", "every", "false", "if", "import", "in", "input", "not",
		"null", "package", "some", "true", "with" };

	for (size_t i = 0; i < ARRAY_LEN(words); i++)
		offer(o, str_from_c(words[i]), NAMES_PATH, "a word of Rego");
}

/* What stands before the last dot, as a path of data or input; "" where it is none. */
static struct str
resolve(struct offering *o, struct str before)
{
	const char *dot = memchr(before.p, '.', before.len);
	struct str head = str_from(before.p,
	    dot == NULL ? before.len : (size_t)(dot - before.p));
	struct str rest = str_from(before.p + head.len, before.len - head.len);
	struct str path = head;

	if (!str_eq_c(head, "data") && !str_eq_c(head, "input")) {
		if (o->file == NULL)
			return STR("");
		path = str_from_c(arena_printf(o->names->arena,
		    STR_FMT "." STR_FMT, STR_ARG(o->file->package),
		    STR_ARG(head)));
		for (size_t i = 0; i < o->file->aliases.n; i++)
			if (str_eq(o->file->aliases.items[i].name, head))
				path = o->file->aliases.items[i].path;
	}
	return str_from_c(arena_printf(o->names->arena, STR_FMT STR_FMT,
	    STR_ARG(path), STR_ARG(rest)));
}

static bool
is_word_byte(char c)
{
	return c == '_' || (c >= '0' && c <= '9') ||
	    ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

void
names_offer(const struct names *names, const char *file, struct str before,
    struct name_offers *ret, size_t *ret_word)
{
	struct offering o = { .names = names, .ret = ret, .end = before.len };
	size_t word = before.len, path;

	*ret = (struct name_offers){ 0 };
	while (word > 0 && is_word_byte(before.p[word - 1]))
		word--;
	path = word;
	while (path > 0 &&
	    (is_word_byte(before.p[path - 1]) || before.p[path - 1] == '.'))
		path--;
	*ret_word = before.len - word;
	o.word = str_from(before.p + word, before.len - word);
	for (size_t i = 0; i < names->files.n; i++)
		if (strcmp(names->files.items[i].file, file) == 0)
			o.file = &names->files.items[i];
	if (path < word) {
		offer_below(&o,
		    resolve(&o, str_from(before.p + path, word - path - 1)));
		offer_builtins(&o, str_from(before.p + path, word - path));
	} else {
		offer_locals(&o);
		if (o.file != NULL)
			offer_below(&o, o.file->package);
		for (size_t i = 0; o.file != NULL && i < o.file->aliases.n; i++)
			offer(&o, o.file->aliases.items[i].name, NAMES_ALIAS,
			    "imported");
		offer_words(&o);
		offer_builtins(&o, STR(""));
	}
	map_fini(&o.seen);
}
