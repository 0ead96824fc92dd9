/* Generates OPA capabilities documents: builtin declarations, future keywords
 * and features.
 *
 * A document is first built as a value. It is then serialized with OPA's key
 * order wherever OPA does not sort the keys. */
#include "rego/tool/capabilities.h"

#include <stdlib.h>

#include "rego/builtin/builtin.h"
#include "rego/syntax/parse.h"
#include "rego/tool/result_format.h"
#include "rego/types/types.h"

/* -- type declarations -- */

enum { FIELDS_MAX = 6 };

struct fields {
	struct value_pair pairs[FIELDS_MAX];
	size_t n;
};

static void
add(struct fields *f, const char *name, struct value v)
{
	f->pairs[f->n++] = (struct value_pair){ value_string_c(name), v };
}

static struct value
object(struct arena *arena, const struct fields *f)
{
	return value_object_from(arena_memdup(arena, f->pairs, f->n * sizeof(f->pairs[0])), f->n);
}

static struct value type_value(struct arena *arena, const struct type *t);

static struct value
list_value(struct arena *arena, const struct type_list *list)
{
	struct value *items = arena_array(arena, list->n, sizeof(*items));

	for (size_t i = 0; i < list->n; i++)
		items[i] = type_value(arena, list->items[i]);
	return value_array(items, list->n);
}

static void
add_object(struct arena *arena, const struct type *t, struct fields *f)
{
	struct value *items = arena_array(arena, t->object.n, sizeof(*items));

	for (size_t i = 0; i < t->object.n; i++) {
		struct fields prop = { .n = 0 };

		add(&prop, "key", t->object.props[i].key);
		add(&prop, "value", type_value(arena, t->object.props[i].type));
		items[i] = object(arena, &prop);
	}
	if (t->object.n > 0)
		add(f, "static", value_array(items, t->object.n));
	if (t->object.open) {
		struct fields rest = { .n = 0 };

		add(&rest, "key", type_value(arena, t->object.key));
		add(&rest, "value", type_value(arena, t->object.val));
		add(f, "dynamic", object(arena, &rest));
	}
}

/* Returns the argument's type, including its declared name if `names` is set. */
static struct value
arg_value(struct arena *arena, const struct type_arg *arg, bool names)
{
	struct value v = type_value(arena, arg->type);

	if (!names || arg->name.len == 0)
		return v;
	return value_object_with(arena, v, value_string_c("name"), value_string(arg->name));
}

static struct value
function_value(struct arena *arena, const struct type *t, bool names)
{
	size_t n = t->function.n;
	struct value *args = arena_array(arena, n, sizeof(*args));
	struct fields f = { .n = 0 };

	for (size_t i = 0; i < n; i++)
		args[i] = arg_value(arena, &t->function.args[i], names);
	if (n > 0)
		add(&f, "args", value_array(args, n));
	if (t->function.result.type != NULL)
		add(&f, "result", arg_value(arena, &t->function.result, names));
	add(&f, "type", value_string_c("function"));
	if (t->function.variadic != NULL)
		add(&f, "variadic", type_value(arena, t->function.variadic));
	return object(arena, &f);
}

/* Converts a type to its JSON form. The nesting limit for types bounds the
 * recursion. */
static struct value
type_value(struct arena *arena, const struct type *t)
{
	static const char *const names[] = { "null", "boolean", "number", "string", "array",
		"object", "set", "any", "function", "any" };
	struct fields f = { .n = 0 };

	if (t == NULL)
		t = &type_any;
	if (t->kind == TYPE_FUNCTION)
		return function_value(arena, t, false);
	add(&f, "type", value_string_c(names[t->kind]));
	switch (t->kind) {
	case TYPE_ARRAY:
		if (t->array.list.n > 0)
			add(&f, "static", list_value(arena, &t->array.list));
		if (t->array.rest != NULL)
			add(&f, "dynamic", type_value(arena, t->array.rest));
		break;
	case TYPE_OBJECT:
		add_object(arena, t, &f);
		break;
	case TYPE_SET:
		add(&f, "of", type_value(arena, t->of));
		break;
	case TYPE_UNION:
		if (t->members.n > 0)
			add(&f, "of", list_value(arena, &t->members));
		break;
	default:
		break;
	}
	return object(arena, &f);
}

/* -- builtins ------------------------------------------------------------- */

static struct value
builtin_value(struct arena *arena, const struct builtin *b, bool names)
{
	const struct type *decl = type_from_decl(arena, b->type);
	struct value_pair *pairs = arena_array(arena, 8, sizeof(*pairs));
	size_t n = 0;

#define ADD(name, v) (pairs[n++] = (struct value_pair){ value_string_c(name), (v) })
	ADD("name", value_string_c(b->name));
	if (names && (b->flags & BUILTIN_DEPRECATED) == 0)
		ADD("description", value_string_c(b->help));
	ADD("decl", function_value(arena, decl, names));
	if (b->infix != NULL)
		ADD("infix", value_string_c(b->infix));
	if (b->flags & BUILTIN_RELATION)
		ADD("relation", value_bool(true));
	if (b->flags & BUILTIN_DEPRECATED)
		ADD("deprecated", value_bool(true));
	if (b->flags & BUILTIN_NONDET)
		ADD("nondeterministic", value_bool(true));
#undef ADD
	return value_object_from(pairs, n);
}

/* -- serialization -- */

static void write_list(struct value list, const char *const *keys, struct buf *out);

/* Writes the listed keys of an object, in the order of the list. Any other
 * value is written unchanged. */
static void
write_ordered(struct value v, const char *const *keys, struct buf *out)
{
	static const char *const abi_keys[] = { "version", "minor_version", NULL };
	bool has_members = false;

	if (v.tag != VALUE_OBJECT) {
		value_to_json(v, JSON_HTML_ESCAPE, out);
		return;
	}
	buf_add_byte(out, '{');
	for (; *keys != NULL; keys++) {
		const struct value *field = value_object_get_c(v, *keys);

		if (field == NULL || field->tag == VALUE_NULL)
			continue;
		buf_printf(out, "%s\"%s\":", has_members ? "," : "", *keys);
		if (strcmp(*keys, "wasm_abi_versions") == 0 && field->tag == VALUE_ARRAY)
			write_list(*field, abi_keys, out);
		else
			value_to_json(*field, JSON_HTML_ESCAPE, out);
		has_members = true;
	}
	buf_add_byte(out, '}');
}

static void
write_list(struct value list, const char *const *keys, struct buf *out)
{
	buf_add_byte(out, '[');
	for (size_t i = 0; i < list.len; i++) {
		if (i > 0)
			buf_add_byte(out, ',');
		write_ordered(list.items[i], keys, out);
	}
	buf_add_byte(out, ']');
}

/* Writes a complete capabilities document as compact JSON. */
static void
write_capabilities(struct value v, struct buf *out)
{
	static const char *const builtin_keys[] = { "name", "description", "categories", "decl",
		"infix", "relation", "deprecated", "nondeterministic", NULL };
	static const char *const keys[] = { "future_keywords", "wasm_abi_versions", "features",
		"allow_net", NULL };
	const struct value *builtins = value_object_get_c(v, "builtins");
	bool has_builtins = builtins != NULL && builtins->tag == VALUE_ARRAY && builtins->len > 0;
	struct buf rest = { 0 };

	buf_add_byte(out, '{');
	if (has_builtins) {
		buf_add_c(out, "\"builtins\":");
		write_list(*builtins, builtin_keys, out);
	}
	write_ordered(v, keys, &rest);
	if (has_builtins && rest.len > 2)
		buf_add_byte(out, ',');
	buf_add(out, rest.data + 1, rest.len - 1);
	buf_fini(&rest);
}

static void
write_indented(struct value v, struct buf *out)
{
	struct buf json = { 0 };

	write_capabilities(v, &json);
	report_indent(buf_str(&json), out);
	buf_add_byte(out, '\n');
	buf_fini(&json);
}

static struct value
string_array(struct arena *arena, const char *const *list)
{
	struct value *items;
	size_t n = 0;

	while (list[n] != NULL)
		n++;
	items = arena_array(arena, n, sizeof(*items));
	for (size_t i = 0; i < n; i++)
		items[i] = value_string_c(list[i]);
	return value_array(items, n);
}

void
tool_capabilities(enum rego_version version, struct buf *out)
{
	static const char *const v0_keywords[] = { "and", "contains", "every", "if", "in", "not",
		"or", NULL };
	static const char *const words[] = { "and", "not", "or", NULL };
	static const char *const v0_features[] = { "keywords_in_refs", "rego_v1", "rego_v1_import",
		"rego_v2", "rego_v2_import", "rule_head_ref_string_prefixes", "rule_head_refs",
		NULL };
	static const char *const features[] = { "keywords_in_refs", "rego_v1", "rego_v2",
		"rego_v2_import", "template_strings", NULL };
	struct arena *arena = arena_new();
	struct fields f = { .n = 0 };
	struct value *items;
	size_t n;
	const struct builtin *all = builtin_all(&n);

	items = arena_array(arena, n, sizeof(*items));
	for (size_t i = 0; i < n; i++)
		items[i] = builtin_value(arena, &all[i], true);
	add(&f, "builtins", value_array(items, n));
	add(&f, "future_keywords", string_array(arena, version == REGO_V0 ? v0_keywords : words));
	add(&f, "features", string_array(arena, version == REGO_V0 ? v0_features : features));
	write_indented(object(arena, &f), out);
	arena_free(arena);
}

/* -- older OPA releases -- */

enum { OLDEST = 17, LAST_OF_0 = 70 }; /* 0.17 and 0.70, encoded by version_number() */

#define VERSION_NUMBER(major, minor) ((major) * 1000 + (minor))

/* Encodes "v1.12.3" as 1012. Returns -1 if the text is not a version. */
static long
version_number(const char *text)
{
	char *end;
	long major, minor;

	if (text[0] != 'v' || text[1] < '0' || text[1] > '9')
		return -1;
	major = strtol(text + 1, &end, 10);
	if (*end != '.' || major > 1000)
		return -1;
	minor = strtol(end + 1, &end, 10);
	return *end != '.' || minor < 0 || minor >= 1000 ? -1 : VERSION_NUMBER(major, minor);
}

void
tool_capabilities_versions(struct buf *out)
{
	long newest = version_number(TOOL_CAPABILITIES_VERSION);

	for (long number = OLDEST; number <= newest;
	    number = number == LAST_OF_0 ? VERSION_NUMBER(1, 0) : number + 1)
		buf_printf(out, "v%ld.%ld.0\n", number / VERSION_NUMBER(1, 0),
		    number % VERSION_NUMBER(1, 0));
	if (!str_ends_with(STR(TOOL_CAPABILITIES_VERSION), STR(".0")))
		buf_add_c(out, TOOL_CAPABILITIES_VERSION "\n");
}

static bool
builtin_exists_in(const char *builtin, long version)
{
	static const struct {
		const char *name;
		long since;
	} all[] = {
#define BUILTIN(name, major, minor) { name, VERSION_NUMBER(major, minor) },
#define LANGUAGE(major, minor, keywords, features)
#include "rego/tool/opa_releases.def"
#undef BUILTIN
#undef LANGUAGE
	};

	for (size_t i = 0; i < ARRAY_LEN(all); i++)
		if (strcmp(all[i].name, builtin) == 0)
			return version >= all[i].since;
	return true;
}

static struct value
split_words(struct arena *arena, const char *text)
{
	VEC(struct value) list = { 0 };

	for (size_t len; *text != '\0'; text += len + (text[len] != '\0')) {
		len = strcspn(text, " ");
		avec_push(arena, &list, value_string(str_from(text, len)));
	}
	return value_array(list.items, list.n);
}

bool
tool_capabilities_for_release(const char *version, struct buf *out)
{
	static const struct {
		long since;
		const char *keywords, *features;
	} languages[] = {
#define BUILTIN(name, major, minor)
#define LANGUAGE(major, minor, keywords, features) \
	{ VERSION_NUMBER(major, minor), keywords, features },
#include "rego/tool/opa_releases.def"
#undef BUILTIN
#undef LANGUAGE
	};
	long number = version_number(version);
	struct arena *arena;
	struct fields f = { .n = 0 };
	struct value *items;
	size_t n, n_available = 0, language = 0;
	const struct builtin *all = builtin_all(&n);

	if (number < OLDEST || number > version_number(TOOL_CAPABILITIES_VERSION) ||
	    (number > LAST_OF_0 && number < VERSION_NUMBER(1, 0)))
		return false;
	arena = arena_new();
	items = arena_array(arena, n, sizeof(*items));
	for (size_t i = 0; i < n; i++)
		if ((all[i].flags & BUILTIN_HOST) == 0 && builtin_exists_in(all[i].name, number))
			items[n_available++] = builtin_value(arena, &all[i], true);
	while (language + 1 < ARRAY_LEN(languages) && languages[language + 1].since <= number)
		language++;
	add(&f, "builtins", value_array(items, n_available));
	add(&f, "future_keywords", split_words(arena, languages[language].keywords));
	add(&f, "features", split_words(arena, languages[language].features));
	write_indented(object(arena, &f), out);
	arena_free(arena);
	return true;
}

enum err
tool_capabilities_file(struct arena *arena, struct str text, struct buf *out, struct diag *diag)
{
	struct value v;
	enum err e = value_from_json(arena, text, &json_limits_default, &v, diag);

	if (e != OK)
		return e;
	if (v.tag != VALUE_OBJECT)
		return err_set(diag, ERR_SYNTAX, "invalid capabilities: expected a JSON object");
	write_indented(v, out);
	return OK;
}
