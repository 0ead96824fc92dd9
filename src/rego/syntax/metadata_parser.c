/* Parses the YAML of a METADATA block into an annotation.
 *
 * As in OPA, the block is first decoded into typed fields, and all type
 * mismatches form one error. Then the structured fields (resources, schemas,
 * authors) are parsed, stopping at the first invalid one. */
#include "rego/builtin/uri.h"
#include "rego/syntax/annotations.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/visit.h"
#include "value/yaml/node.h"

enum { TERROR_TEXT_MAX = 10 }; /* bytes of a scalar quoted in an error */

/* The Go type names that appear in error messages. */
static const char type_string[] = "string";
static const char type_strings[] = "[]string";
static const char type_list[] = "[]interface {}";
static const char type_maps[] = "[]map[string]interface {}";
static const char type_map[] = "map[string]interface {}";

struct reader {
	struct arena *arena;
	const struct ast_comment *rest;
	size_t n_rest;
	struct ast_annotation *a;
	struct buf errors; /* type errors, each "\n  line 1: ..." */
	const char *error; /* the first error of any other kind */
	/* Parsed after all types have been checked. */
	const struct yaml_node *resources, *authors, *schemas, *compile;
};

/* -- types ---------------------------------------------------------------- */

static void
type_error(struct reader *r, const struct yaml_node *node, const char *type)
{
	bool scalar = node->kind == YAML_KIND_SCALAR;
	bool cut = node->text.len > TERROR_TEXT_MAX;
	struct str text = node->text;

	if (cut)
		text.len = TERROR_TEXT_MAX - 3;
	buf_printf(&r->errors, "\n  line %u: cannot unmarshal %s", node->line, node->tag);
	if (scalar)
		buf_printf(&r->errors, " `" STR_FMT "%s`", STR_ARG(text), cut ? "..." : "");
	buf_printf(&r->errors, " into %s", type);
}

static bool
is_null(const struct yaml_node *node)
{
	return node->kind == YAML_KIND_SCALAR && node->value.tag == VALUE_NULL;
}

static bool
decode_string(struct reader *r, const struct yaml_node *node, struct str *ret)
{
	if (is_null(node))
		return false;
	if (node->kind != YAML_KIND_SCALAR) {
		type_error(r, node, type_string);
		return false;
	}
	*ret = node->text;
	return true;
}

static void
decode_bool(struct reader *r, const struct yaml_node *node, bool *ret)
{
	static const char *const yes[] = { "y", "Y", "yes", "Yes", "YES", "on", "On", "ON" };
	static const char *const no[] = { "n", "N", "no", "No", "NO", "off", "Off", "OFF" };

	if (node->kind == YAML_KIND_SCALAR) {
		if (value_is_bool(node->value)) {
			*ret = node->value.tag == VALUE_TRUE;
			return;
		}
		for (size_t i = 0; i < ARRAY_LEN(yes); i++) {
			if (str_eq_c(node->text, yes[i]) || str_eq_c(node->text, no[i])) {
				*ret = str_eq_c(node->text, yes[i]);
				return;
			}
		}
		if (is_null(node))
			return;
	}
	type_error(r, node, "bool");
}

/* Returns true if the node has this kind. Records a type error for any other
 * node except null. */
static bool
has_kind(struct reader *r, const struct yaml_node *node, enum yaml_kind kind, const char *type)
{
	if (is_null(node))
		return false;
	if (node->kind == kind)
		return true;
	type_error(r, node, type);
	return false;
}

static void
decode_organizations(struct reader *r, const struct yaml_node *node)
{
	struct ast_annotation *a = r->a;

	if (!has_kind(r, node, YAML_KIND_SEQUENCE, type_strings))
		return;
	a->organizations = arena_array(r->arena, node->n, sizeof(*a->organizations));
	for (size_t i = 0; i < node->n; i++)
		if (decode_string(r, node->items[i], &a->organizations[a->n_organizations]))
			a->n_organizations++;
}

/* Decodes a mapping. Leaves `*ret` unchanged if it is empty or invalid. */
static void
decode_map(struct reader *r, const struct yaml_node *node, struct value *ret)
{
	struct value v = VALUE_UNDEF;
	const char *error;

	if (!has_kind(r, node, YAML_KIND_MAPPING, type_map))
		return;
	if (yaml_node_value(r->arena, node, true, &v, &r->errors, &error) != OK) {
		if (r->error == NULL)
			r->error = error;
		return;
	}
	if (v.tag == VALUE_OBJECT && v.len > 0)
		*ret = v;
}

static void
decode_map_list(struct reader *r, const struct yaml_node *node, const struct yaml_node **ret)
{
	if (!has_kind(r, node, YAML_KIND_SEQUENCE, type_maps))
		return;
	*ret = node;
	for (size_t i = 0; i < node->n; i++)
		if (has_kind(r, node->items[i], YAML_KIND_MAPPING, type_map))
			(void)yaml_node_report_duplicates(node->items[i], &r->errors);
}

static void
decode_field(struct reader *r, struct str name, const struct yaml_node *node)
{
	struct ast_annotation *a = r->a;

	if (str_eq_c(name, "scope"))
		(void)decode_string(r, node, &a->scope_text);
	else if (str_eq_c(name, "title"))
		(void)decode_string(r, node, &a->title);
	else if (str_eq_c(name, "entrypoint"))
		decode_bool(r, node, &a->entrypoint);
	else if (str_eq_c(name, "description"))
		(void)decode_string(r, node, &a->description);
	else if (str_eq_c(name, "organizations"))
		decode_organizations(r, node);
	else if (str_eq_c(name, "related_resources")) {
		if (has_kind(r, node, YAML_KIND_SEQUENCE, type_list))
			r->resources = node;
	} else if (str_eq_c(name, "authors")) {
		if (has_kind(r, node, YAML_KIND_SEQUENCE, type_list))
			r->authors = node;
	} else if (str_eq_c(name, "schemas"))
		decode_map_list(r, node, &r->schemas);
	else if (str_eq_c(name, "compile")) {
		if (has_kind(r, node, YAML_KIND_MAPPING, type_map))
			r->compile = node;
	}
}

static void
decode_fields(struct reader *r, const struct yaml_node *root)
{
	static const char *const maps[] = { "custom", "labels" };
	const struct yaml_node *found[2] = { NULL, NULL };

	if (!has_kind(r, root, YAML_KIND_MAPPING, "ast.rawAnnotation") ||
	    yaml_node_report_duplicates(root, &r->errors))
		return;
	for (size_t i = 0; i < root->n; i += 2) {
		struct str name;

		if (!decode_string(r, root->items[i], &name))
			continue;
		decode_field(r, name, root->items[i + 1]);
		for (size_t k = 0; k < ARRAY_LEN(maps); k++)
			if (str_eq_c(name, maps[k]))
				found[k] = root->items[i + 1];
	}
	if (found[0] != NULL)
		decode_map(r, found[0], &r->a->custom);
	if (found[1] != NULL)
		decode_map(r, found[1], &r->a->labels);
}

/* -- structured fields -- */

/* Appends a value as Go's %s prints an interface{}. */
static void
go_print(struct value v, struct buf *out)
{
	switch (v.tag) {
	case VALUE_STRING:
		buf_add_str(out, value_str(v));
		return;
	case VALUE_ARRAY:
		buf_add_byte(out, '[');
		for (size_t i = 0; i < v.len; i++) {
			if (i > 0)
				buf_add_byte(out, ' ');
			go_print(v.items[i], out);
		}
		buf_add_byte(out, ']');
		return;
	case VALUE_OBJECT:
		buf_add_c(out, "map[");
		for (size_t i = 0; i < v.len; i++) {
			if (i > 0)
				buf_add_byte(out, ' ');
			go_print(v.pairs[i].key, out);
			buf_add_byte(out, ':');
			go_print(v.pairs[i].val, out);
		}
		buf_add_byte(out, ']');
		return;
	case VALUE_NULL:
		buf_add_c(out, "%!s(<nil>)");
		return;
	default:
		buf_add_c(out,
		    value_is_bool(v)	   ? "%!s(bool=" :
			v.tag == VALUE_INT ? "%!s(int=" :
					     "%!s(float64=");
		value_to_json(v, JSON_COMPACT, out);
		buf_add_byte(out, ')');
	}
}

/* Records an "invalid ... definition" error and returns ERR_SYNTAX. */
[[nodiscard]] static enum err
invalid_definition(struct reader *r, const char *field, struct value v, const char *reason)
{
	struct buf text = { 0 };

	buf_printf(&text, "invalid %s definition ", field);
	go_print(v, &text);
	buf_printf(&text, ": %s", reason);
	r->error = buf_move(r->arena, &text).p;
	return ERR_SYNTAX;
}

static struct str
trim(struct str s)
{
	while (s.len > 0 && strchr(" \t\n\v\f\r", s.p[0]) != NULL)
		s.p++, s.len--;
	while (s.len > 0 && strchr(" \t\n\v\f\r", s.p[s.len - 1]) != NULL)
		s.len--;
	return s;
}

/* Returns the trimmed string at `key`, or an empty string. */
static struct str
get_trimmed_string(struct value object, const char *key)
{
	const struct value *v = value_object_get_c(object, key);

	return v != NULL && v->tag == VALUE_STRING ? trim(value_str(*v)) : STR("");
}

static const char *
read_resource(struct reader *r, struct value v, struct ast_resource *ret)
{
	struct builtin_ctx ctx = { .arena = r->arena };
	struct buf text = { 0 };
	struct str ref;
	bool ok;

	if (v.tag == VALUE_STRING)
		ref = value_str(v);
	else if (v.tag == VALUE_OBJECT)
		ref = get_trimmed_string(v, "ref");
	else
		return "invalid value type, must be string or map";
	if (ref.len == 0)
		return v.tag == VALUE_STRING ? "ref URL may not be empty string" :
					       "'ref' value required in object";
	ok = uri_text(&ctx, ref, &text);
	if (ok)
		ret->ref = str_from(arena_strndup(r->arena, text.data, text.len), text.len);
	buf_fini(&text);
	if (!ok)
		return arena_strdup(r->arena, ctx.diag.text);
	ret->description = v.tag == VALUE_OBJECT ? get_trimmed_string(v, "description") : STR("");
	return NULL;
}

/* Parses "First Last <mail>", where the address is optional. */
static const char *
read_author_text(struct reader *r, struct str s, struct ast_author *ret)
{
	struct buf name = { 0 };
	struct str word = STR("");

	for (s = trim(s); s.len > 0; s = trim(s)) {
		size_t n = 0;

		while (n < s.len && strchr(" \t\n\v\f\r", s.p[n]) == NULL)
			n++;
		if (word.len > 0)
			buf_printf(&name, STR_FMT " ", STR_ARG(word));
		word = str_from(s.p, n);
		s = str_from(s.p + n, s.len - n);
	}
	if (word.len == 0)
		return "author is an empty string";
	if (word.len >= 2 && word.p[0] == '<' && word.p[word.len - 1] == '>')
		ret->email = str_from(word.p + 1, word.len - 2);
	else
		buf_printf(&name, STR_FMT " ", STR_ARG(word));
	if (name.len > 0)
		ret->name = str_from(arena_strndup(r->arena, name.data, name.len - 1),
		    name.len - 1);
	buf_fini(&name);
	return NULL;
}

static const char *
read_author(struct reader *r, struct value v, struct ast_author *ret)
{
	if (v.tag == VALUE_STRING)
		return read_author_text(r, value_str(v), ret);
	if (v.tag != VALUE_OBJECT)
		return "invalid value type, must be string or map";
	ret->name = get_trimmed_string(v, "name");
	ret->email = get_trimmed_string(v, "email");
	return ret->name.len > 0 || ret->email.len > 0 ?
	    NULL :
	    "'name' and/or 'email' values required in object";
}

[[nodiscard]] static enum err
read_resources(struct reader *r)
{
	const struct yaml_node *list = r->resources;
	struct ast_annotation *a = r->a;

	a->resources = arena_array(r->arena, list->n, sizeof(*a->resources));
	for (size_t i = 0; i < list->n; i++) {
		const char *error = NULL;
		struct value v = VALUE_NIL;

		a->resources[i] = (struct ast_resource){ { 0 }, { 0 } };
		if (yaml_node_value(r->arena, list->items[i], false, &v, &r->errors, &error) == OK)
			error = read_resource(r, v, &a->resources[i]);
		if (error != NULL)
			return invalid_definition(r, "related-resource", v, error);
	}
	a->n_resources = list->n;
	return OK;
}

[[nodiscard]] static enum err
read_authors(struct reader *r)
{
	const struct yaml_node *list = r->authors;
	struct ast_annotation *a = r->a;

	a->authors = arena_array(r->arena, list->n, sizeof(*a->authors));
	for (size_t i = 0; i < list->n; i++) {
		const char *error = NULL;
		struct value v = VALUE_NIL;

		a->authors[i] = (struct ast_author){ { 0 }, { 0 } };
		if (yaml_node_value(r->arena, list->items[i], false, &v, &r->errors, &error) == OK)
			error = read_author(r, v, &a->authors[i]);
		if (error != NULL)
			return invalid_definition(r, "author", v, error);
	}
	a->n_authors = list->n;
	return OK;
}

static struct ast_term *
wrap_in_ref(struct reader *r, struct ast_term *term)
{
	struct ast_term *ref = ast_new_term(r->arena, TERM_REF);

	ref->loc = term->loc;
	ref->list.items = arena_memdup(r->arena, &term, sizeof(term));
	ref->list.n = 1;
	return ref;
}

/* Parses the whole text as a term. Returns NULL and OPA's message on failure. */
static struct ast_term *
read_term(struct reader *r, struct str text, const char **ret_error)
{
	struct rego_errors errors = { .arena = r->arena };
	struct ast_term *term;
	struct buf out = { 0 };

	if (parse_term_text(r->arena, text, &term, &errors) == OK)
		return term;
	rego_errors_format(&errors, &out);
	*ret_error = buf_move(r->arena, &out).p;
	return NULL;
}

/* Parses a ref. A bare variable becomes a ref with one element. */
static struct ast_term *
read_path(struct reader *r, struct str text, const char **ret_error)
{
	struct ast_term *term = read_term(r, text, ret_error);

	if (term != NULL && term->kind == TERM_VAR)
		return wrap_in_ref(r, term);
	if (term != NULL && term->kind == TERM_REF)
		return term;
	if (term != NULL)
		*ret_error = "expected ref";
	return NULL;
}

static bool
is_schema_var(const struct ast_term *term)
{
	return term->kind == TERM_VAR && str_eq_c(term->var, "schema");
}

[[nodiscard]] static enum err
read_schema(struct reader *r, const struct yaml_node *pair, struct ast_schema *ret)
{
	const struct yaml_node *v = pair->n > 1 ? pair->items[1] : NULL;
	struct str path = pair->n > 1 ? pair->items[0]->text : STR("");
	const char *error = NULL;
	struct ast_term *term;

	ret->path = read_path(r, path, &error);
	r->error = "invalid document reference";
	if (v == NULL || ret->path == NULL)
		return ERR_SYNTAX;
	if (v->kind == YAML_KIND_SCALAR && v->value.tag == VALUE_STRING) {
		term = read_term(r, v->text, &error);
		r->error = "invalid schema reference";
		if (term == NULL)
			return ERR_SYNTAX;
		if (is_schema_var(term))
			ret->schema = wrap_in_ref(r, term);
		else if (term->kind == TERM_REF && is_schema_var(term->list.items[0]))
			ret->schema = term;
		else
			return ERR_SYNTAX;
	} else if (v->kind == YAML_KIND_MAPPING) {
		if (yaml_node_value(r->arena, v, false, &ret->definition, &r->errors, &error) !=
		    OK) {
			r->error = arena_printf(r->arena, "invalid schema definition: %s", error);
			return ERR_SYNTAX;
		}
	} else {
		r->error = arena_printf(r->arena,
		    "invalid schema declaration for path \"" STR_FMT "\"", STR_ARG(path));
		return ERR_SYNTAX;
	}
	r->error = NULL;
	return OK;
}

[[nodiscard]] static enum err
read_schemas(struct reader *r)
{
	const struct yaml_node *list = r->schemas;
	struct ast_annotation *a = r->a;
	enum err e = OK;

	a->schemas = arena_array(r->arena, list->n, sizeof(*a->schemas));
	for (size_t i = 0; i < list->n && e == OK; i++) {
		a->schemas[i] = (struct ast_schema){ NULL, NULL, VALUE_UNDEF };
		e = read_schema(r, list->items[i], &a->schemas[i]);
	}
	a->n_schemas = list->n;
	return e;
}

[[nodiscard]] static enum err
read_unknowns(struct reader *r, const struct yaml_node *list)
{
	struct ast_compile *compile = r->a->compile;
	const char *error;

	if (list->kind != YAML_KIND_SEQUENCE)
		return OK;
	compile->unknowns.n = list->n;
	compile->unknowns.items = arena_zalloc(r->arena,
	    (list->n + 1) * sizeof(*compile->unknowns.items));
	for (size_t i = 0; i < list->n; i++) {
		const struct yaml_node *item = list->items[i];
		struct ast_term *ref;

		if (item->kind != YAML_KIND_SCALAR || item->value.tag != VALUE_STRING)
			continue;
		ref = read_path(r, item->text, &error);
		if (ref == NULL) {
			r->error = arena_printf(r->arena,
			    "invalid unknowns element \"" STR_FMT "\": %s", STR_ARG(item->text),
			    error);
			return ERR_SYNTAX;
		}
		compile->unknowns.items[i] = ref;
	}
	return OK;
}

[[nodiscard]] static enum err
read_mask(struct reader *r, const struct yaml_node *mask)
{
	struct ast_term *term;
	const char *error;

	if (mask->kind != YAML_KIND_SCALAR || mask->value.tag != VALUE_STRING)
		return OK;
	term = read_term(r, mask->text, &error);
	if (term == NULL) {
		r->error = arena_printf(r->arena,
		    "invalid mask_rule annotation \"" STR_FMT "\": %s", STR_ARG(mask->text), error);
		return ERR_SYNTAX;
	}
	if (term->kind == TERM_REF)
		r->a->compile->mask_rule = term;
	else if (term->kind == TERM_VAR ||
	    (term->kind == TERM_SCALAR && term->scalar.tag == VALUE_STRING))
		r->a->compile->mask_rule = wrap_in_ref(r, term);
	else
		r->error = arena_printf(r->arena,
		    "invalid mask_rule annotation type \"" STR_FMT "\": string",
		    STR_ARG(mask->text));
	return r->error == NULL ? OK : ERR_SYNTAX;
}

[[nodiscard]] static enum err
read_compile(struct reader *r)
{
	static const char *const names[] = { "unknowns", "mask_rule" };
	const struct yaml_node *map = r->compile, *found[2] = { NULL, NULL };
	enum err e = OK;

	r->a->compile = arena_zalloc(r->arena, sizeof(*r->a->compile));
	for (size_t i = 0; i < map->n; i += 2)
		for (size_t k = 0; k < ARRAY_LEN(names); k++)
			if (str_eq_c(map->items[i]->text, names[k]))
				found[k] = map->items[i + 1];
	if (found[0] != NULL)
		e = read_unknowns(r, found[0]);
	if (e == OK && found[1] != NULL)
		e = read_mask(r, found[1]);
	return e;
}

/* -- errors --------------------------------------------------------------- */

/* Appends a hint if the line has a colon without a following space, as in
 * `key:value`. */
static void
add_hint(const struct ast_comment *comment, struct buf *error)
{
	struct buf symbols = { 0 };
	struct str s = comment->text;
	ptrdiff_t colon = str_find(s, STR(":"), 0);

	while (colon >= 0 && (size_t)colon + 1 < s.len) {
		const char *at = s.p + colon + 1;
		uint32_t rune = 0xfffd;

		if (*at != ':')
			(void)utf8_decode(at, s.len - (size_t)colon - 1, &rune);
		if (rune == ' ' || rune == '\t')
			break;
		if (symbols.len > 0)
			buf_add_byte(&symbols, ' ');
		if (rune == '\'' || rune == '\\')
			buf_printf(&symbols, "'\\%c'", (int)rune);
		else if (rune < 0x7f)
			buf_printf(&symbols, "'%c'", (int)rune);
		else
			buf_printf(&symbols, rune > 0xffff ? "'\\U%08x'" : "'\\u%04x'", rune);
		colon = str_find(s, STR(":"), (size_t)colon + 1);
	}
	if (symbols.len > 0)
		buf_printf(error,
		    "\n  Hint: on line %u, symbol(s) [%s] "
		    "immediately following a key/value separator ':' is not a legal yaml space "
		    "character",
		    comment->loc.row, buf_cstr(&symbols));
	buf_fini(&symbols);
}

/* Returns the comment for the line number in a YAML error. It reproduces OPA's
 * off-by-one. */
static const struct ast_comment *
comment_for_error(const struct reader *r, const char *error)
{
	const char *line = strstr(error, "line ");
	unsigned row = 0;

	if (line == NULL || sscanf(line, "line %u:", &row) != 1)
		return &r->rest[0];
	return &r->rest[row >= r->n_rest ? r->n_rest - 1 : row];
}

static void
yaml_error(struct reader *r, const char *error, const char **ret_error, struct ast_loc *ret_loc)
{
	struct buf text = { 0 };

	*ret_loc = comment_for_error(r, error)->loc;
	buf_add_c(&text, error);
	for (size_t i = 0; i < r->n_rest; i++)
		add_hint(&r->rest[i], &text);
	*ret_error = buf_move(r->arena, &text).p;
}

static enum err
read_structured_fields(struct reader *r)
{
	const char *maps = r->error; /* detected earlier, reported last */
	enum err e = OK;

	r->error = NULL;
	if (r->resources != NULL)
		e = read_resources(r);
	if (e == OK && r->compile != NULL)
		e = read_compile(r);
	if (e == OK && r->schemas != NULL)
		e = read_schemas(r);
	if (e == OK && r->authors != NULL)
		e = read_authors(r);
	if (e == OK && maps != NULL) {
		r->error = maps;
		e = ERR_SYNTAX;
	}
	return e;
}

static void
resolve_scope(struct ast_annotation *a)
{
	if (a->scope_text.len == 0)
		return;
	a->scope = SCOPE_OTHER;
	for (enum ast_scope s = SCOPE_RULE; s < SCOPE_OTHER; s++)
		if (str_eq_c(a->scope_text, ast_scope_name(s)))
			a->scope = s;
}

enum err
annotation_parse(struct arena *arena, const struct ast_comment *first,
    const struct ast_comment *rest, size_t n, struct ast_annotation **ret, const char **ret_error,
    struct ast_loc *ret_loc)
{
	struct reader r = { .arena = arena, .rest = rest, .n_rest = n };
	struct arena *scratch = arena_new();
	struct yaml_node *root = NULL;
	struct buf text = { 0 }, whole = { 0 };
	const char *error = NULL;
	enum err e = OK;

	*ret_loc = first->loc;
	r.a = arena_zalloc(arena, sizeof(*r.a));
	buf_add_c(&whole, "# METADATA");
	for (size_t i = 0; i < n; i++) {
		struct str s = rest[i].text;

		if (s.len > 0 && s.p[0] == ' ')
			s.p++, s.len--;
		/* The lexer has already reported any NUL byte. */
		s.len = strnlen(s.p, s.len);
		buf_add_str(&text, s);
		buf_add_byte(&text, '\n');
		buf_add_c(&whole, "\n# ");
		buf_add_str(&whole, s);
	}
	r.a->loc = first->loc;
	r.a->loc.text = str_from(arena_strndup(arena, whole.data, whole.len), whole.len);
	if (trim(buf_str(&text)).len == 0) {
		*ret_error = "expected METADATA block, found whitespace";
		e = ERR_SYNTAX;
		goto out;
	}
	e = yaml_node_read(arena, scratch, buf_str(&text), &root, &error);
	if (e == OK && root != NULL)
		decode_fields(&r, root);
	if (e == OK && r.errors.len > 0) {
		error = arena_printf(arena, "yaml: unmarshal errors:%s", buf_cstr(&r.errors));
		e = ERR_SYNTAX;
	}
	if (e != OK) {
		yaml_error(&r, error, ret_error, ret_loc);
		goto out;
	}
	e = read_structured_fields(&r);
	if (e != OK)
		*ret_error = r.error;
	resolve_scope(r.a);
	if (e == OK)
		*ret = r.a;
out:
	buf_fini(&r.errors);
	buf_fini(&text);
	buf_fini(&whole);
	arena_free(scratch);
	return e;
}
