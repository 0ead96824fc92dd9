/* Recursive translation of deprecated JSON keys in API and CLI output. */
#include "api/deprecated_keys.h"

#include "base/deprecated.h"

/* Returns true if users choose the keys below `key`. */
static bool
holds_user_data(struct str key)
{
	static const char *const keys[] = { "args", "data", "document",
		"external", "files", "input", "instances", "labels", "manifest",
		"memory", "metrics", "proposed", "result", "roles", "rules",
		"settings", "signals", "spec", "tape", "value", "why", "zones" };

	for (size_t i = 0; i < ARRAY_LEN(keys); i++)
		if (str_eq_c(key, keys[i]))
			return true;
	return false;
}

/* Returns the public name of `key` below `parent`, or NULL if it has no other
 * name. In user data, only a row that names the parent applies. */
static const char *
find_public_key(struct str parent, struct str key, bool in_user_data)
{
	const struct deprecated_name *row;

	for (row = deprecated_names; row->old_name != NULL; row++) {
		const char *name = row->old_name, *dot;

		if (row->kind != DEPRECATED_JSON_KEY)
			continue;
		dot = strchr(name, '.');
		if (dot == NULL ? !in_user_data && str_eq_c(key, name) :
		    str_eq(parent, str_from(name, (size_t)(dot - name))) &&
			str_eq_c(key, dot + 1))
			return row->new_name;
	}
	return NULL;
}

static struct value
translate(struct arena *arena, struct str parent, struct value value,
    bool keep_old)
{
	bool in_user_data = holds_user_data(parent);
	struct value_pair *pairs;
	size_t n = 0;

	if (value.tag == VALUE_ARRAY && !in_user_data) {
		struct value *items = arena_array(arena, value.len,
		    sizeof(*items));

		for (uint32_t i = 0; i < value.len; i++)
			items[i] = translate(arena, parent, value.items[i],
			    keep_old);
		return value_array(items, value.len);
	}
	if (value.tag != VALUE_OBJECT)
		return value;
	pairs = arena_array(arena, 2 * (size_t)value.len, sizeof(*pairs));
	for (uint32_t i = 0; i < value.len; i++) {
		struct value_pair pair = value.pairs[i];
		struct str key = pair.key.tag == VALUE_STRING ?
		    value_str(pair.key) : STR("");
		const char *name = find_public_key(parent, key, in_user_data);

		/* The keys of "regions" are region names. */
		if (name != NULL && (str_eq_c(parent, "regions") ||
		    value_object_get_c(value, name) != NULL))
			name = NULL;
		if (!in_user_data)
			pair.val = translate(arena, key, pair.val, keep_old);
		if (name == NULL || keep_old)
			pairs[n++] = pair;
		if (name != NULL)
			pairs[n++] = (struct value_pair){ value_string_c(name),
				pair.val };
	}
	return value_object_from(pairs, n);
}

void
output_to_json(const char *parent, struct value value, unsigned flags,
    struct buf *out)
{
	struct arena *arena = arena_new();

	value_to_json(translate(arena, str_from_c(parent), value, true), flags,
	    out);
	arena_free(arena);
}

struct value
output_rename_keys(struct arena *arena, struct value value)
{
	return translate(arena, STR(""), value, false);
}
