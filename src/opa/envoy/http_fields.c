/* Name-value fields of a request: headers, query parameters and form fields. */
#include "base/ascii.h"
#include "opa/envoy/internal.h"

typedef VEC(struct value) values;

struct value
envoy_fields_group(struct arena *arena, const struct envoy_fields *fields)
{
	struct value_pair *pairs = arena_memdup(arena, fields->items, fields->n * sizeof(*pairs));
	size_t n = value_object_from(pairs, fields->n).len;
	values *lists = arena_zalloc(arena, (n + 1) * sizeof(*lists));
	struct value index;

	for (size_t i = 0; i < n; i++)
		pairs[i].val = value_int((int64_t)i);
	index = value_object_sorted(pairs, n);
	for (size_t i = 0; i < fields->n; i++) {
		int64_t at = 0;

		MUST(value_to_int64(*value_object_get(index, fields->items[i].key), &at));
		avec_push(arena, &lists[at], fields->items[i].val);
	}
	for (size_t i = 0; i < n; i++)
		pairs[i].val = value_array(lists[i].items, lists[i].n);
	return value_object_sorted(pairs, n);
}

struct str
envoy_lowercase(struct arena *arena, struct str text)
{
	char *lower = arena_alloc(arena, text.len + 1);

	for (size_t i = 0; i < text.len; i++)
		lower[i] = (char)(text.p[i] >= 'A' && text.p[i] <= 'Z' ? text.p[i] - 'A' + 'a' :
									 text.p[i]);
	return str_from(lower, text.len);
}

bool
envoy_has_control(struct str text)
{
	for (size_t i = 0; i < text.len; i++)
		if (((unsigned char)text.p[i] < ' ' && text.p[i] != '\t') || text.p[i] == 0x7f)
			return true;
	return false;
}

/* An invalid field is an error. Skipping it would hide it from the policy, although the
 * upstream service may still read it. */
enum err
envoy_parse_form(struct arena *arena, struct str text, struct value *ret, struct diag *diag)
{
	struct envoy_fields fields = { 0 };

	/* Some servers treat a semicolon as a separator. */
	if (envoy_contains(text, ";"))
		return err_set(diag, ERR_SYNTAX, "query or form contains a semicolon");
	while (text.len > 0) {
		struct str value = opa_cut(&text, '&'), name;

		if (value.len == 0)
			continue;
		if (fields.n == ENVOY_FIELDS_MAX)
			return err_set(diag, ERR_LIMIT, "query or form has more than %d fields",
			    ENVOY_FIELDS_MAX);
		name = opa_cut(&value, '=');
		if (!opa_url_decode(arena, name, true, &name) ||
		    !opa_url_decode(arena, value, true, &value) || envoy_has_control(name))
			return err_set(diag, ERR_SYNTAX,
			    "query or form contains an invalid percent escape, or a name with a "
			    "control character");
		avec_push(arena, &fields,
		    ((struct value_pair){ value_string(name), value_string(value) }));
	}
	*ret = envoy_fields_group(arena, &fields);
	return OK;
}
