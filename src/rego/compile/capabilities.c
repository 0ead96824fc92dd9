/* Parses OPA capabilities files and looks up builtins in them. */
#include "rego/compile/capabilities.h"

#include <stdlib.h>

#include "rego/types/types.h"

static int
compare_name(const void *key, const void *row)
{
	const struct builtin *b = row;

	return str_cmp(*(const struct str *)key, str_from_c(b->name));
}

static int
compare_rows(const void *a, const void *b)
{
	const struct builtin *x = a, *y = b;

	return strcmp(x->name, y->name);
}

const struct builtin *
capabilities_builtin(const struct rego_capabilities *capabilities, struct str name)
{
	return bsearch(&name, capabilities->builtins, capabilities->n_builtins,
	    sizeof(capabilities->builtins[0]), compare_name);
}

const struct builtin *
builtin_find_in(const struct builtin_set *set, struct str name)
{
	for (size_t i = 0; i < set->n; i++)
		if (str_eq_c(name, set->rows[i].name))
			return &set->rows[i];
	return set->capabilities == NULL ? builtin_find(name) :
					   capabilities_builtin(set->capabilities, name);
}

[[nodiscard]] static enum err
invalid_capabilities(struct diag *diag, const char *reason)
{
	return err_set(diag, ERR_SYNTAX, "invalid capabilities: %s", reason);
}

/* Reads an array field of an object. A missing or null field yields an empty array. */
[[nodiscard]] static enum err
get_array_field(struct value v, const char *name, struct value *ret, struct diag *diag)
{
	const struct value *list = value_object_get_c(v, name);

	*ret = value_array(NULL, 0);
	if (list == NULL || list->tag == VALUE_NULL)
		return OK;
	if (list->tag != VALUE_ARRAY)
		return err_set(diag, ERR_SYNTAX, "invalid capabilities: %s must be an array", name);
	*ret = *list;
	return OK;
}

/* Features and keywords */

static unsigned
feature_bit(struct str name)
{
	static const char *const names[] = {
#define X(id, text) text,
		FEATURES(X)
#undef X
	};

	for (unsigned i = 0; i < ARRAY_LEN(names); i++)
		if (str_eq_c(name, names[i]))
			return 1u << i;
	return 0;
}

[[nodiscard]] static enum err
read_features(struct arena *arena, struct value v, struct features *ret, struct diag *diag)
{
	struct value list;
	enum err e = get_array_field(v, "features", &list, diag);

	for (size_t i = 0; i < list.len && e == OK; i++)
		if (list.items[i].tag != VALUE_STRING)
			return invalid_capabilities(diag, "features must be strings");
		else
			ret->list |= feature_bit(value_str(list.items[i]));
	if (e == OK)
		e = get_array_field(v, "future_keywords", &list, diag);
	for (size_t i = 0; i < list.len && e == OK; i++) {
		struct str keyword;

		if (list.items[i].tag != VALUE_STRING)
			return invalid_capabilities(diag, "future_keywords must be strings");
		keyword = value_str(list.items[i]);
		ret->keywords |= future_keyword_bits(keyword);
		if (future_keyword_bits(keyword) == 0 && ret->unknown_keyword == NULL)
			ret->unknown_keyword = arena_strndup(arena, keyword.p, keyword.len);
	}
	return e;
}

/* Builtins */

[[nodiscard]] static enum err
read_builtin(struct arena *arena, struct value v, struct builtin *ret, struct diag *diag)
{
	const struct value *name = value_object_get_c(v, "name");
	const struct value *decl = value_object_get_c(v, "decl");
	const struct value *relation = value_object_get_c(v, "relation");
	const struct builtin *known;
	struct str text;
	enum err e = OK;

	if (name == NULL || name->tag != VALUE_STRING)
		return invalid_capabilities(diag, "a builtin has no name");
	text = value_str(*name);
	known = builtin_find(text);
	*ret = known != NULL ? *known :
			       (struct builtin){ .help = "",
				       .name = arena_strndup(arena, text.p, text.len),
				       .type = "() any" };
	if (decl != NULL)
		e = type_from_json(arena, *decl, &ret->decl, diag);
	if (e != OK || decl == NULL)
		return e;
	if (ret->decl == NULL || ret->decl->kind != TYPE_FUNCTION)
		return invalid_capabilities(diag,
		    "a builtin's declaration must be a function type");
	/* The implementation cannot be called with a different number of operands. */
	if (ret->decl->function.n != ret->arity) {
		ret->arity = (unsigned)ret->decl->function.n;
		ret->fn = NULL;
	}
	if (known == NULL && relation != NULL && relation->tag == VALUE_TRUE)
		ret->flags |= BUILTIN_RELATION;
	if (known == NULL && ret->decl->function.result.type == NULL)
		ret->flags |= BUILTIN_VOID;
	return OK;
}

/* Adds a builtin. The last definition of a name wins. */
static void
add_builtin(struct map *by_name, struct builtin *rows, size_t *n, const struct builtin *row)
{
	struct str name = str_from_c(row->name);
	struct builtin *entry = map_get(by_name, name);

	if (entry == NULL) {
		entry = &rows[(*n)++];
		(void)map_put(by_name, name, entry);
	}
	*entry = *row;
}

[[nodiscard]] static enum err
read_builtins(struct arena *arena, struct value v, struct rego_capabilities *capabilities,
    struct diag *diag)
{
	struct map by_name = { 0 };
	struct builtin *rows, row;
	struct value list;
	size_t n = 0;
	enum err e = get_array_field(v, "builtins", &list, diag);

	if (e != OK)
		return e;
	rows = arena_array(arena, list.len, sizeof(*rows));
	for (size_t i = 0; i < list.len && e == OK; i++) {
		e = list.items[i].tag == VALUE_OBJECT ?
		    read_builtin(arena, list.items[i], &row, diag) :
		    invalid_capabilities(diag, "builtins must be objects");
		if (e == OK)
			add_builtin(&by_name, rows, &n, &row);
	}
	map_fini(&by_name);
	qsort(rows, n, sizeof(*rows), compare_rows);
	capabilities->builtins = rows;
	capabilities->n_builtins = n;
	return e;
}

/* Reads allow_net. Unlike a missing list, an empty list denies all hosts. */
[[nodiscard]] static enum err
read_hosts(struct value v, struct value *ret, struct diag *diag)
{
	const struct value *hosts = value_object_get_c(v, "allow_net");

	if (hosts == NULL || hosts->tag == VALUE_NULL)
		return OK;
	for (size_t i = 0; hosts->tag == VALUE_ARRAY && i < hosts->len; i++)
		if (hosts->items[i].tag != VALUE_STRING)
			return invalid_capabilities(diag, "allow_net hosts must be strings");
	*ret = *hosts;
	return get_array_field(v, "allow_net", ret, diag);
}

enum err
capabilities_read(struct arena *arena, struct str text, const struct rego_capabilities **ret,
    struct diag *diag)
{
	struct rego_capabilities *read = arena_zalloc(arena, sizeof(*read));
	struct value v;
	enum err e = value_from_json(arena, text, &json_limits_default, &v, diag);

	if (e == OK && v.tag != VALUE_OBJECT)
		e = invalid_capabilities(diag, "expected a JSON object");
	if (e == OK)
		e = read_features(arena, v, &read->features, diag);
	if (e == OK)
		e = read_builtins(arena, v, read, diag);
	if (e == OK)
		e = read_hosts(v, &read->hosts, diag);
	if (e == OK)
		*ret = read;
	return e;
}
