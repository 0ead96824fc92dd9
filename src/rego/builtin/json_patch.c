/* json.patch: JSON Patch (RFC 6902), extended to sets, where each member is its
 * own key.
 *
 * Values are immutable, so each operation copies the collections along its path
 * and shares the rest (path copying). */
#include "rego/builtin/helpers.h"

#include <assert.h>
#include <inttypes.h>

enum edit { EDIT_INSERT, EDIT_REMOVE };

/* Returns OPA's Go type name for a scalar. */
static const char *
scalar_type(struct value v)
{
	return v.tag == VALUE_STRING ? "ast.String" :
	    value_is_number(v)	     ? "ast.Number" :
	    v.tag == VALUE_NULL	     ? "ast.Null" :
				       "ast.Boolean";
}

/* Converts a path segment to an index in [0, max], or returns false. "-" stands
 * for `len`. */
static bool
array_index(struct value key, size_t len, size_t max, size_t *ret)
{
	int64_t n = 0;
	size_t i;

	if (key.tag == VALUE_STRING && str_eq(value_str(key), STR("-"))) {
		*ret = len;
		return len <= max;
	}
	if (key.tag != VALUE_STRING) {
		if (!value_plain_int(key, &n))
			return false;
	} else {
		if (key.len == 0 || key.len > 9 || (key.len > 1 && key.text[0] == '0'))
			return false;
		for (i = 0; i < key.len; i++) {
			if (key.text[i] < '0' || key.text[i] > '9')
				return false;
			n = n * 10 + (key.text[i] - '0');
		}
	}
	if (n < 0 || (uint64_t)n > max)
		return false;
	*ret = (size_t)n;
	return true;
}

static bool
index_number(struct str text, int64_t *ret)
{
	size_t i = text.len > 1 && text.p[0] == '-';

	*ret = 0;
	if (text.len == 0 || text.len > 18)
		return false;
	for (; i < text.len; i++) {
		if (text.p[i] < '0' || text.p[i] > '9')
			return false;
		*ret = *ret * 10 + (text.p[i] - '0');
	}
	if (text.p[0] == '-')
		*ret = -*ret;
	return true;
}

/* Returns the error message if a segment is not a valid array index, otherwise NULL. */
static const char *
index_error(struct value key)
{
	int64_t n;

	if (value_is_number(key))
		return value_plain_int(key, &n) ? NULL : "invalid number type for indexing";
	if (key.tag != VALUE_STRING)
		return "invalid type for indexing";
	if (str_eq(value_str(key), STR("-")))
		return NULL;
	if (!index_number(value_str(key), &n))
		return "invalid string for indexing";
	return key.len > 1 && key.text[0] == '0' ? "leading zeros are not allowed in JSON paths" :
						   NULL;
}

/* Returns the child at one path segment, or undefined. */
static struct value
child(struct value v, struct value key)
{
	size_t i;

	if (v.tag != VALUE_ARRAY)
		return value_is_collection(v) ? value_get(v, key) : VALUE_UNDEF;
	if (v.len == 0 || !array_index(key, v.len, v.len - 1, &i))
		return VALUE_UNDEF;
	return v.items[i];
}

/* Returns a segment's numeric index. "-" stands for `len`. */
static int64_t
segment_index(struct value key, size_t len)
{
	int64_t index = (int64_t)len;

	if (key.tag != VALUE_STRING)
		(void)value_plain_int(key, &index);
	else if (!str_eq(value_str(key), STR("-")))
		(void)index_number(value_str(key), &index);
	return index;
}

/* Reports that a segment to be traversed or read does not exist. */
static enum builtin_status
no_such_path(struct builtin_ctx *ctx, struct value v, struct value key)
{
	const char *fault = v.tag == VALUE_ARRAY ? index_error(key) : NULL;
	bool scalar = !value_is_collection(v);
	struct buf text = { 0 };

	if (fault != NULL)
		return builtin_fail(ctx, "%s", fault);
	if (!builtin_charge_value(ctx, key) || !builtin_charge_value(ctx, v))
		return builtin_memory_exceeded(ctx);
	buf_add_c(&text, scalar ? "expected composite type for path " : "path ");
	if (v.tag == VALUE_ARRAY)
		buf_printf(&text, "%" PRId64, segment_index(key, v.len));
	else if (v.tag == VALUE_SET && key.tag == VALUE_STRING)
		buf_add_str(&text, value_str(key));
	else
		value_to_rego(key, &text);
	if (scalar)
		buf_add_c(&text, ", found value: ");
	else
		buf_printf(&text, " does not exist in %s term ", value_type_name(v));
	value_to_rego(v, &text);
	if (scalar)
		buf_printf(&text, " (type: %s)", scalar_type(v));
	(void)builtin_fail(ctx, "%s", buf_cstr(&text));
	buf_fini(&text);
	return BUILTIN_ERROR;
}

/* Reports that the key to remove does not exist. */
static enum builtin_status
no_such_child(struct builtin_ctx *ctx, struct value key)
{
	struct buf text = { 0 };

	if (!builtin_charge_value(ctx, key))
		return builtin_memory_exceeded(ctx);
	value_to_rego(key, &text);
	(void)builtin_fail(ctx, "cannot delete child key %s that does not exist", buf_cstr(&text));
	buf_fini(&text);
	return BUILTIN_ERROR;
}

/* Reports an attempt to edit a scalar. */
static enum builtin_status
not_a_collection(struct builtin_ctx *ctx, struct value v)
{
	struct buf text = { 0 };

	value_to_rego(v, &text);
	(void)builtin_fail(ctx, "expected composite type, found value: %s (type: %s)",
	    buf_cstr(&text), scalar_type(v));
	buf_fini(&text);
	return BUILTIN_ERROR;
}

static enum builtin_status
at_path(struct builtin_ctx *ctx, struct value v, struct value path, struct value *ret)
{
	size_t i;

	for (i = 0; i < path.len; i++) {
		struct value below = child(v, path.items[i]);

		if (!value_defined(below))
			return no_such_path(ctx, v, path.items[i]);
		v = below;
	}
	*ret = v;
	return BUILTIN_OK;
}

/* Copies the items with room for one more. Omits index `skip` and leaves index
 * `gap` unset. */
static struct value *
copy_items(struct builtin_ctx *ctx, struct value v, size_t skip, size_t gap)
{
	struct value *items = builtin_items(ctx, (size_t)v.len + 1);
	size_t i, n = 0;

	for (i = 0; items != NULL && i < v.len; i++) {
		if (i == skip)
			continue;
		n += n == gap;
		items[n++] = v.items[i];
	}
	return items;
}

static enum builtin_status
edit_array(struct builtin_ctx *ctx, struct value v, enum edit edit, struct value key,
    struct value new, struct value *ret)
{
	struct value *items;
	size_t at, none = SIZE_MAX;
	bool insert = edit == EDIT_INSERT;

	if ((!insert && v.len == 0) || !array_index(key, v.len, insert ? v.len : v.len - 1, &at))
		return builtin_fail(ctx, "%s",
		    index_error(key) != NULL ? index_error(key) :
			insert		     ? "index for array insertion out of bounds" :
					       "index for array delete out of bounds");
	items = copy_items(ctx, v, insert ? none : at, insert ? at : none);
	if (items == NULL)
		return BUILTIN_HALT;
	if (insert)
		items[at] = new;
	*ret = value_array(items, insert ? v.len + 1 : v.len - 1);
	return BUILTIN_OK;
}

static enum builtin_status
edit_set(struct builtin_ctx *ctx, struct value v, enum edit edit, struct value key,
    struct value new, struct value *ret)
{
	struct value *items;
	size_t at = SIZE_MAX, i, n = v.len;

	for (i = 0; i < v.len && edit == EDIT_REMOVE; i++)
		if (value_eq(v.items[i], key))
			at = i;
	if (edit == EDIT_REMOVE && at == SIZE_MAX)
		return no_such_child(ctx, key);
	items = copy_items(ctx, v, at, SIZE_MAX);
	if (items == NULL)
		return BUILTIN_HALT;
	n -= edit == EDIT_REMOVE;
	if (edit == EDIT_INSERT)
		items[n++] = new;
	*ret = value_set_from(items, n);
	return BUILTIN_OK;
}

static enum builtin_status
edit_object(struct builtin_ctx *ctx, struct value v, enum edit edit, struct value key,
    struct value new, struct value *ret)
{
	struct value_pair *pairs;
	size_t i, n = 0;

	if (edit == EDIT_REMOVE && value_object_get(v, key) == NULL)
		return no_such_child(ctx, key);
	pairs = builtin_pairs(ctx, (size_t)v.len + 1);
	if (pairs == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < v.len; i++)
		if (edit == EDIT_INSERT || !value_eq(v.pairs[i].key, key))
			pairs[n++] = v.pairs[i];
	if (edit == EDIT_INSERT)
		pairs[n++] = (struct value_pair){ key, new };
	*ret = value_object_from(pairs, n);
	return BUILTIN_OK;
}

/* Applies an edit at the last path segment. */
static enum builtin_status
edit_here(struct builtin_ctx *ctx, struct value v, enum edit edit, struct value key,
    struct value new, struct value *ret)
{
	switch (v.tag) {
	case VALUE_ARRAY:
		return edit_array(ctx, v, edit, key, new, ret);
	case VALUE_SET:
		return edit_set(ctx, v, edit, key, new, ret);
	case VALUE_OBJECT:
		return edit_object(ctx, v, edit, key, new, ret);
	default:
		return not_a_collection(ctx, v);
	}
}

/* Returns `v` with the child at `key` replaced. */
static enum builtin_status
with_child(struct builtin_ctx *ctx, struct value v, struct value key, struct value new,
    struct value *ret)
{
	enum builtin_status status;

	if (v.tag == VALUE_OBJECT)
		return edit_object(ctx, v, EDIT_INSERT, key, new, ret);
	status = edit_here(ctx, v, EDIT_REMOVE, key, new, ret);
	if (status != BUILTIN_OK)
		return status;
	return edit_here(ctx, *ret, EDIT_INSERT, key, new, ret);
}

static enum builtin_status
no_such_member(struct builtin_ctx *ctx, struct value key, struct value new)
{
	struct buf text = { 0 };

	if (!builtin_charge_value(ctx, key) || !builtin_charge_value(ctx, new))
		return builtin_memory_exceeded(ctx);
	buf_add_c(&text, "set key ");
	value_to_rego(key, &text);
	buf_add_c(&text, " does not equal value to be inserted ");
	value_to_rego(new, &text);
	(void)builtin_fail(ctx, "%s", buf_cstr(&text));
	buf_fini(&text);
	return BUILTIN_ERROR;
}

/* Reports an operation on a document that an earlier operation removed. */
static enum builtin_status
document_removed(struct builtin_ctx *ctx, enum edit edit, bool here)
{
	if (!here)
		return builtin_fail(ctx,
		    "nil value encountered where composite value was expected");
	return builtin_fail(ctx, "deleted node encountered during %s operation",
	    edit == EDIT_INSERT ? "insert" : "delete");
}

/* Applies an edit below `v`, starting at segment `depth` of the path. */
static enum builtin_status
edit_at(struct builtin_ctx *ctx, struct value v, enum edit edit, struct value path, size_t depth,
    struct value new, struct value *ret)
{
	enum builtin_status status;
	struct value key, below;

	if (!value_defined(v) && (path.len > 0 || edit == EDIT_REMOVE))
		return document_removed(ctx, edit, path.len <= 1);
	if (path.len == 0) {
		*ret = new; /* replaces the root; undefined = removed */
		return BUILTIN_OK;
	}
	key = path.items[depth];
	if (depth == path.len - 1 && v.tag == VALUE_SET && edit == EDIT_INSERT &&
	    !value_eq(key, new))
		return no_such_member(ctx, key, new);
	if (depth == path.len - 1)
		return edit_here(ctx, v, edit, key, new, ret);
	below = child(v, key);
	if (!value_defined(below))
		return no_such_path(ctx, v, key);
	status = edit_at(ctx, below, edit, path, depth + 1, new, &below);
	if (status != BUILTIN_OK)
		return status;
	return with_child(ctx, v, key, below, ret);
}

/* -- operations ------------------------------------------------------------ */

/* Gets an operation's attribute. Returns false and records an error if it is
 * missing. */
static bool
attribute(struct builtin_ctx *ctx, struct value op, const char *name, struct value *ret)
{
	const struct value *v = value_object_get_c(op, name);

	if (v == NULL) {
		(void)builtin_fail(ctx, "missing required attribute '%s'", name);
		return false;
	}
	*ret = *v;
	return true;
}

static enum builtin_status
path_attribute(struct builtin_ctx *ctx, struct value op, const char *name, struct value *ret)
{
	struct value v;

	if (!attribute(ctx, op, name, &v))
		return BUILTIN_ERROR;
	return builtin_json_path(ctx, v, ret);
}

/* Implements the "test" operation. */
static enum builtin_status
test(struct builtin_ctx *ctx, struct value doc, struct value path, struct value want)
{
	enum builtin_status status;
	struct buf text = { 0 };
	struct value got;

	if (!value_defined(doc))
		return document_removed(ctx, EDIT_REMOVE, false);
	status = at_path(ctx, doc, path, &got);
	if (status != BUILTIN_OK || value_eq(got, want))
		return status;
	if (!builtin_charge_value(ctx, want) || !builtin_charge_value(ctx, got))
		return builtin_memory_exceeded(ctx);
	buf_add_c(&text, "value from EditTree != patch value.\n\nExpected: ");
	value_to_rego(want, &text);
	buf_add_c(&text, "\n\nFound: ");
	value_to_rego(got, &text);
	(void)builtin_fail(ctx, "%s", buf_cstr(&text));
	buf_fini(&text);
	return BUILTIN_ERROR;
}

/* Returns true if `path` lies below `from`, which must exist in `v`. */
static bool
is_below(struct value v, struct value path, struct value from)
{
	size_t i, at, from_at;

	if (path.len <= from.len)
		return false;
	for (i = 0; i < from.len; v = child(v, from.items[i++])) {
		if (v.tag != VALUE_ARRAY) {
			if (!value_eq(path.items[i], from.items[i]))
				return false;
		} else if (!array_index(path.items[i], v.len, v.len, &at) ||
		    !array_index(from.items[i], v.len, v.len, &from_at) || at != from_at) {
			return false;
		}
	}
	return true;
}

/* Implements the "move" and "copy" operations. */
static enum builtin_status
transfer(struct builtin_ctx *ctx, struct value op, bool move, struct value path, struct value *doc)
{
	enum builtin_status status;
	struct value from, source;

	if (!value_defined(*doc))
		return document_removed(ctx, EDIT_REMOVE, false);
	status = path_attribute(ctx, op, "from", &from);
	if (status == BUILTIN_OK)
		status = at_path(ctx, *doc, from, &source);
	/* RFC 6902, section 4.4. In an array, the next element would receive the value. For the
	 * root, the insertion fails with OPA's message. */
	if (status == BUILTIN_OK && move && from.len > 0 && is_below(*doc, path, from))
		return builtin_fail(ctx, "cannot move a value into one of its children");
	if (status == BUILTIN_OK && move)
		status = edit_at(ctx, *doc, EDIT_REMOVE, from, 0, VALUE_UNDEF, doc);
	if (status != BUILTIN_OK)
		return status;
	return edit_at(ctx, *doc, EDIT_INSERT, path, 0, source, doc);
}

static enum builtin_status
apply(struct builtin_ctx *ctx, struct value op, struct value *doc)
{
	enum builtin_status status;
	struct value path, name, val = VALUE_UNDEF;
	struct str s;

	if (op.tag != VALUE_OBJECT)
		return builtin_fail(ctx,
		    "must be an array of JSON-Patch objects, but at least one element is not an "
		    "object");
	if (!attribute(ctx, op, "path", &path) || !attribute(ctx, op, "op", &name))
		return BUILTIN_ERROR;
	if (name.tag != VALUE_STRING)
		return builtin_fail(ctx, "attribute 'op' must be a string but found: %s",
		    value_type_name(name));
	status = path_attribute(ctx, op, "path", &path);
	if (status != BUILTIN_OK)
		return status;
	s = value_str(name);
	if (str_eq(s, STR("move")) || str_eq(s, STR("copy")))
		return transfer(ctx, op, str_eq(s, STR("move")), path, doc);
	if (!str_eq(s, STR("remove")) && !attribute(ctx, op, "value", &val))
		return BUILTIN_ERROR;
	if (str_eq(s, STR("test")))
		return test(ctx, *doc, path, val);
	if (str_eq(s, STR("remove")) || str_eq(s, STR("replace"))) {
		status = edit_at(ctx, *doc, EDIT_REMOVE, path, 0, VALUE_UNDEF, doc);
		if (status != BUILTIN_OK || str_eq(s, STR("remove")))
			return status;
	} else if (!str_eq(s, STR("add"))) {
		return builtin_fail(ctx, "unrecognized op: '" STR_FMT "'", STR_ARG(s));
	}
	return edit_at(ctx, *doc, EDIT_INSERT, path, 0, val, doc);
}

enum builtin_status
builtin_json_patch(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	enum builtin_status status = BUILTIN_OK;
	struct value doc = args[0];
	size_t i;

	for (i = 0; i < args[1].len && status == BUILTIN_OK; i++)
		status = apply(ctx, args[1].items[i], &doc);
	if (status != BUILTIN_OK)
		return status;
	if (!value_defined(doc))
		return BUILTIN_UNDEFINED;
	*ret = doc;
	return BUILTIN_OK;
}

enum builtin_status
builtin_json_pointer_escape(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct value_pair escapes[] = {
		{ value_string_c("/"), value_string_c("~1") },
		{ value_string_c("~"), value_string_c("~0") },
	};
	struct value operands[] = { value_object_from(escapes, ARRAY_LEN(escapes)), args[0] };

	return builtin_strings_replace_n(ctx, operands, ret);
}
