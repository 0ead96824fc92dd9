/* Delta bundles: operations on data, listed in patch.json.
 *
 *   {"data": [{"op": "upsert", "path": "/a/b", "value": 1}, ...]}
 *
 * `upsert` sets a value and creates missing parents, `replace` requires an
 * existing value, and `remove` deletes one. Values are immutable, so each
 * operation copies the collections along its path. BUNDLE_PATCH_COPY_MAX limits
 * the total. */
#include "opa/bundle/files.h"

#define PATCH "patch.json"

/* -- Parsing -- */

[[nodiscard]] static enum err
refuse(struct diag *diag, uint32_t i, const char *reason)
{
	return err_at(diag, ERR_REFUSED, PATCH, 0, 0, "operation %u: %s", (unsigned)i + 1, reason);
}

/* Returns the operation's path without leading and trailing slashes. */
static struct str
operation_path(struct value operation)
{
	const struct value *path = value_object_get_c(operation, "path");
	struct str s = value_str(*path);

	while (s.len > 0 && s.p[0] == '/') {
		s.p++;
		s.len--;
	}
	while (s.len > 0 && s.p[s.len - 1] == '/')
		s.len--;
	return s;
}

[[nodiscard]] static enum err
check(struct arena *arena, const struct bundle *bundle, uint32_t i, struct diag *diag)
{
	struct value operation = bundle->patch.items[i];
	const struct value *op, *path;
	struct str s;
	size_t depth = 1;

	if (operation.tag != VALUE_OBJECT)
		return refuse(diag, i, "not an object");
	op = value_object_get_c(operation, "op");
	path = value_object_get_c(operation, "path");
	if (op == NULL || op->tag != VALUE_STRING)
		return refuse(diag, i, "field \"op\" is missing");
	if (!str_eq_c(value_str(*op), "upsert") && !str_eq_c(value_str(*op), "replace") &&
	    !str_eq_c(value_str(*op), "remove"))
		return refuse(diag, i, "op is not upsert, replace or remove");
	if (path == NULL || path->tag != VALUE_STRING)
		return refuse(diag, i, "field \"path\" is missing");
	s = operation_path(operation);
	for (size_t k = 0; k < s.len; k++)
		depth += s.p[k] == '/';
	if (s.len == 0)
		return refuse(diag, i, "the path must not be the root of data");
	if (s.len > BUNDLE_PATH_MAX || depth > BUNDLE_PATH_DEPTH_MAX)
		return refuse(diag, i, "the path is too long");
	if (memchr(s.p, '\0', s.len) != NULL)
		return refuse(diag, i, "the path has a forbidden character");
	if (!bundle_covers(bundle, arena_strndup(arena, s.p, s.len)))
		return refuse(diag, i, "the manifest's roots do not permit its path");
	return OK;
}

enum err
bundle_patch_read(const struct bundle_files *files, struct bundle *bundle, struct diag *diag)
{
	/* Leave depth for the documents that will enclose a value. */
	const struct json_limits limits = {
		.bytes = BUNDLE_FILE_BYTES_MAX,
		.depth = VALUE_DEPTH_MAX - BUNDLE_PATH_DEPTH_MAX,
	};
	const struct value *list;
	struct diag inner = { 0 };
	struct value root = VALUE_UNDEF;
	enum err e = OK;

	bundle->patch = VALUE_UNDEF;
	for (size_t i = 0; i < files->list.n; i++)
		if (files->list.items[i].kind == BUNDLE_PATCH &&
		    value_from_json(files->arena, files->list.items[i].content, &limits, &root,
			&inner) != OK)
			return err_at(diag, ERR_SYNTAX, PATCH, inner.row, inner.col, "%s",
			    inner.text);
	list = value_object_get_c(root.tag == VALUE_OBJECT ? root : value_object_from(NULL, 0),
	    "data");
	/* A bundle without operations is a snapshot bundle. */
	if (list == NULL || list->tag != VALUE_ARRAY || list->len == 0)
		return OK;
	if (list->len > BUNDLE_PATCHES_MAX)
		return err_at(diag, ERR_LIMIT, PATCH, 0, 0, "the patch has more than %d operations",
		    BUNDLE_PATCHES_MAX);
	bundle->patch = *list;
	for (uint32_t i = 0; i < list->len && e == OK; i++)
		e = check(files->arena, bundle, i, diag);
	for (size_t i = 0; i < files->list.n && e == OK; i++)
		if (files->list.items[i].kind == BUNDLE_REGO ||
		    files->list.items[i].kind == BUNDLE_JSON ||
		    files->list.items[i].kind == BUNDLE_YAML)
			e = err_at(diag, ERR_REFUSED, files->list.items[i].path, 0, 0,
			    "delta bundle expected to contain only a patch file");
	return e;
}

/* -- Applying -- */

enum op { OP_UPSERT, OP_REPLACE, OP_REMOVE };

struct patcher {
	struct arena *arena;
	enum op op;
	struct str path; /* The remaining components. */
	struct value value;
	size_t copied;
	struct diag *diag;
};

[[nodiscard]] static enum err
not_found(const struct patcher *p)
{
	return err_set(p->diag, ERR_NOTFOUND, "document does not exist");
}

/* Consumes the next JSON Pointer component (RFC 6901), decoding ~1 and ~0. */
static struct str
next_token(struct patcher *p)
{
	ptrdiff_t slash = str_find(p->path, STR("/"), 0);
	struct str part = str_from(p->path.p, slash < 0 ? p->path.len : (size_t)slash);
	size_t used = part.len + (slash >= 0);

	p->path = str_from(p->path.p + used, p->path.len - used);
	return str_unescape_pointer(p->arena, part);
}

[[nodiscard]] static enum err
count(struct patcher *p, size_t bytes)
{
	p->copied += bytes;
	return p->copied <= BUNDLE_PATCH_COPY_MAX ?
	    OK :
	    err_set(p->diag, ERR_LIMIT, "the operations copy more than %d bytes",
		BUNDLE_PATCH_COPY_MAX);
}

[[nodiscard]] static enum err apply(struct patcher *p, struct value *v);

[[nodiscard]] static enum err
apply_object(struct patcher *p, struct str token, struct value *v)
{
	const struct value key = value_string(token), *found;
	struct value child;
	bool last = p->path.len == 0, removes_key = last && p->op == OP_REMOVE;
	struct value_pair *pairs;
	size_t at, n = 0;
	enum err e;

	found = value_object_get(*v, key);
	if (found == NULL && p->op != OP_UPSERT)
		return not_found(p);
	e = count(p, (v->len + 1) * sizeof(*pairs));
	if (e != OK)
		return e;
	if (!last) {
		child = found != NULL ? *found : value_object_from(NULL, 0);
		e = apply(p, &child);
		if (e != OK)
			return e;
	} else {
		child = p->value;
	}
	if (!removes_key) {
		*v = value_object_with(p->arena, *v, key, child);
		return OK;
	}
	at = (size_t)((const struct value_pair *)(const void *)((const char *)found -
			  offsetof(struct value_pair, val)) -
	    v->pairs);
	pairs = arena_array(p->arena, v->len, sizeof(*pairs));
	for (size_t i = 0; i < v->len; i++)
		if (i != at)
			pairs[n++] = v->pairs[i];
	*v = value_object_from(pairs, n);
	return OK;
}

/* Parses an array index. For an upsert, "-" means the end. */
static bool
parse_index(const struct patcher *p, struct str token, uint32_t len, uint32_t *ret)
{
	bool add = p->op == OP_UPSERT && p->path.len == 0;
	uint64_t i = 0;

	if (add && str_eq_c(token, "-")) {
		*ret = len;
		return true;
	}
	if (token.len == 0 || token.len > 9)
		return false;
	for (size_t k = 0; k < token.len; k++) {
		if (token.p[k] < '0' || token.p[k] > '9')
			return false;
		i = i * 10 + (uint64_t)(token.p[k] - '0');
	}
	if (i > len || (i == len && !add))
		return false;
	*ret = (uint32_t)i;
	return true;
}

[[nodiscard]] static enum err
apply_array(struct patcher *p, struct str token, struct value *v)
{
	struct value *items, child;
	bool last = p->path.len == 0;
	uint32_t at, n = 0;
	enum err e;

	if (!parse_index(p, token, v->len, &at))
		return not_found(p);
	e = count(p, (v->len + 1) * sizeof(*items));
	if (e != OK)
		return e;
	child = p->value;
	if (!last) {
		child = v->items[at];
		e = apply(p, &child);
		if (e != OK)
			return e;
	}
	items = arena_array(p->arena, v->len + 1, sizeof(*items));
	for (uint32_t i = 0; i <= v->len; i++) {
		if (i == at && (!last || p->op != OP_REMOVE))
			items[n++] = child;
		if (i < v->len && (i != at || (last && p->op == OP_UPSERT)))
			items[n++] = v->items[i];
	}
	*v = value_array(items, n);
	return OK;
}

/* Applies the operation at the remaining path within `v`. The path depth bounds
 * the recursion. */
static enum err
apply(struct patcher *p, struct value *v)
{
	struct str token = next_token(p);

	if (v->tag == VALUE_OBJECT)
		return apply_object(p, token, v);
	if (v->tag == VALUE_ARRAY)
		return apply_array(p, token, v);
	return not_found(p);
}

enum err
bundle_patch(struct arena *arena, struct value patch, struct value *data, struct diag *diag)
{
	struct patcher p = { .arena = arena, .diag = diag };
	struct value result = *data;
	enum err e = OK;

	for (uint32_t i = 0; i < patch.len && e == OK; i++) {
		struct value operation = patch.items[i];
		const struct value *op = value_object_get_c(operation, "op");
		const struct value *v = value_object_get_c(operation, "value");

		p.op = str_eq_c(value_str(*op), "upsert") ? OP_UPSERT :
		    str_eq_c(value_str(*op), "remove")	  ? OP_REMOVE :
							    OP_REPLACE;
		p.path = operation_path(operation);
		p.value = v == NULL ? VALUE_NIL : *v;
		e = apply(&p, &result);
	}
	if (e == OK)
		*data = result;
	return e;
}
