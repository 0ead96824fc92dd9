/* Decision log masking (redaction): erases or replaces sensitive fields of an
 * event. */
#include "opa/server/internal.h"

enum { MASK_PARTS_MAX = 64 };

struct mask {
	bool upsert;
	struct value value;
	struct str display_path; /* The path as listed in the event. */
	struct path_segments path; /* URL-escaped segments, which is how OPA matches them. */
};

/* -- Parsing -- */

/* Escapes a URL path segment: "a b" becomes "a%20b". */
static struct str
escaped(struct arena *arena, struct str part)
{
	struct buf out = { 0 };

	buf_add_percent_encoded(&out, part, "-_.~$&+=:@");
	return buf_move(arena, &out);
}

static enum err
read_path(struct arena *arena, struct str path, struct mask *mask, struct diag *diag)
{
	struct buf display_path = { 0 };
	struct str rest = path;

	while (rest.len > 0 && rest.p[0] == '/' && mask->path.list.n < MASK_PARTS_MAX) {
		ptrdiff_t slash = str_find(rest, STR("/"), 1);
		size_t len = slash < 0 ? rest.len : (size_t)slash;
		struct str part = str_from(rest.p + 1, len - 1), plain;

		if (!opa_url_decode(arena, part, false, &plain))
			break;
		part = escaped(arena, part);
		avec_push(arena, &mask->path.list, part);
		buf_printf(&display_path, "/" STR_FMT, STR_ARG(part));
		rest = str_from(rest.p + len, rest.len - len);
	}
	mask->display_path = buf_move(arena, &display_path);
	if (path.len == 0 || rest.len > 0)
		return err_set(diag, ERR_INVAL,
		    "\"" STR_FMT "\" is not a path such as /input/password", STR_ARG(path));
	if (!str_eq_c(mask->path.list.items[0], "input") &&
	    !str_eq_c(mask->path.list.items[0], "result") &&
	    !str_eq_c(mask->path.list.items[0], "nd_builtin_cache"))
		return err_set(diag, ERR_INVAL,
		    STR_FMT ": only /input, /result and /nd_builtin_cache can be masked",
		    STR_ARG(path));
	return OK;
}

static struct str
get_string(struct value rule, const char *name)
{
	const struct value *found = value_object_find(rule, name);

	return found != NULL && found->tag == VALUE_STRING ? value_str(*found) : STR("");
}

static enum err
read_mask(struct arena *arena, struct value rule, struct mask *ret, struct diag *diag)
{
	const struct value *found = value_object_find(rule, "value");
	struct str op = get_string(rule, "op");

	*ret = (struct mask){ .value = found != NULL ? *found : VALUE_NIL };
	if (rule.tag == VALUE_STRING)
		return read_path(arena, value_str(rule), ret, diag);
	if (rule.tag != VALUE_OBJECT)
		return err_set(diag, ERR_INVAL, "a mask must be a path or an object, not %s",
		    value_type_name(rule));
	ret->upsert = str_eq_c(op, "upsert");
	if (!ret->upsert && !str_eq_c(op, "remove"))
		return err_set(diag, ERR_INVAL, "op: \"" STR_FMT "\" is neither remove nor upsert",
		    STR_ARG(op));
	return read_path(arena, get_string(rule, "path"), ret, diag);
}

/* -- Applying -- */

/* Finds the index of a segment in an object or array. Returns false if it is absent. */
static bool
find(struct value v, struct str part, uint32_t *ret)
{
	uint64_t n = 0;
	size_t i = part.len > 1 && part.p[0] == '+' ? 1 : 0;

	if (v.tag == VALUE_OBJECT) {
		const struct value *found = value_object_get(v, value_string(part));

		if (found != NULL)
			*ret = (uint32_t)(CONTAINER_OF(found, const struct value_pair, val) -
			    v.pairs);
		return found != NULL;
	}
	if (v.tag != VALUE_ARRAY || part.len == 0 || part.len > 9)
		return false;
	for (; i < part.len; i++) {
		if (part.p[i] < '0' || part.p[i] > '9')
			return false;
		n = n * 10 + (uint64_t)(part.p[i] - '0');
	}
	*ret = (uint32_t)n;
	return n < v.len;
}

static struct value
remove_at(struct arena *arena, struct value v, uint32_t at)
{
	size_t size = v.tag == VALUE_OBJECT ? sizeof(*v.pairs) : sizeof(*v.items);
	char *rest = arena_array(arena, v.len, size);
	const char *all = v.tag == VALUE_OBJECT ? (const void *)v.pairs : (const void *)v.items;

	memcpy(rest, all, at * size);
	memcpy(rest + at * size, all + (at + 1) * size, (v.len - at - 1) * size);
	return v.tag == VALUE_OBJECT ? value_object_sorted((void *)rest, v.len - 1) :
				       value_array((void *)rest, v.len - 1);
}

static struct value
replace_at(struct arena *arena, struct value v, struct str part, uint32_t at, struct value item)
{
	struct value *items;

	if (v.tag == VALUE_OBJECT)
		return value_object_with(arena, v, value_string(part), item);
	items = arena_memdup(arena, v.items, v.len * sizeof(*items));
	items[at] = item;
	return value_array(items, v.len);
}

/* Applies the mask below `v`. Returns false, leaving `v` unchanged, if the path
 * does not exist. */
static bool
change_at(struct arena *arena, const struct mask *mask, size_t depth, struct value *v)
{
	struct str part = mask->path.list.items[depth];
	bool last = depth + 1 == mask->path.list.n;
	struct value inner = value_object_from(NULL, 0);
	uint32_t at = 0;
	bool found = find(*v, part, &at);

	/* An upsert creates missing object keys. */
	if (!found && (!mask->upsert || v->tag != VALUE_OBJECT))
		return false;
	if (last && !mask->upsert) {
		*v = remove_at(arena, *v, at);
		return true;
	}
	if (found)
		inner = v->tag == VALUE_OBJECT ? v->pairs[at].val : v->items[at];
	if (last)
		inner = mask->value;
	else if (!change_at(arena, mask, depth + 1, &inner))
		return false;
	*v = replace_at(arena, *v, part, at, inner);
	return true;
}

static void
add_text(struct arena *arena, struct value *event, const char *name, struct str text)
{
	const struct value *old = value_object_find(*event, name);
	size_t n = old == NULL ? 0 : old->len;
	struct value *items = arena_array(arena, n + 1, sizeof(*items));

	if (n > 0)
		memcpy(items, old->items, n * sizeof(*items));
	items[n] = value_string(text);
	*event = value_object_with(arena, *event, value_string_c(name), value_array(items, n + 1));
}

enum err
mask_event(struct arena *arena, struct value rules, struct value *event, struct diag *diag)
{
	struct mask *masks = arena_array(arena, rules.len, sizeof(*masks));
	enum err e = OK;

	if (rules.tag != VALUE_ARRAY && rules.tag != VALUE_SET)
		return err_set(diag, ERR_INVAL, "masks must be a set, not %s",
		    value_type_name(rules));
	for (uint32_t i = 0; i < rules.len && e == OK; i++)
		e = read_mask(arena, rules.items[i], &masks[i], diag);
	for (uint32_t i = 0; i < rules.len && e == OK; i++) {
		uint32_t at;

		/* A mask does not apply if its top-level field is absent. */
		if (find(*event, masks[i].path.list.items[0], &at) &&
		    change_at(arena, &masks[i], 0, event))
			add_text(arena, event, masks[i].upsert ? "masked" : "erased",
			    masks[i].display_path);
	}
	return e;
}
