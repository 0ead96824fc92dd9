/* The Data API's write endpoints: PUT, PATCH and DELETE on /v1/data.
 *
 * Each write is applied as a delta bundle operation (bundle_patch). Validation
 * and error messages follow OPA. */
#include "opa/server/internal.h"

#include "opa/bundle/bundle.h"

enum { PATCHES_MAX = 10000 }; /* Operations per request. */

enum op { OP_ADD, OP_REPLACE, OP_REMOVE };
/* The delta bundle operation for each. An add creates missing parents. */
static const char *const op_names[] = {
	[OP_ADD] = "upsert", [OP_REPLACE] = "replace", [OP_REMOVE] = "remove"
};

/* -- Errors -- */

static struct str
join_path(struct exchange *x, const struct str *parts, size_t n)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < n; i++) {
		buf_add_byte(&text, '/');
		buf_add_percent_encoded(&text, parts[i], "!$&'()*+-.:=@_~");
	}
	if (n == 0)
		buf_add_byte(&text, '/');
	return buf_move(x->arena, &text);
}

static bool
fail_missing(struct exchange *x, const struct path_segments *path, const char *reason)
{
	struct str at = join_path(x, path->list.items, path->list.n);

	if (reason == NULL)
		reply_fail(x, 404, "resource_not_found", NULL,
		    "storage_not_found_error: document does not exist");
	else
		reply_fail(x, 404, "resource_not_found", NULL,
		    "storage_not_found_error: " STR_FMT ": %s", STR_ARG(at), reason);
	return false;
}

static bool
fail_patch(struct exchange *x, const char *reason)
{
	reply_fail(x, 400, "invalid_parameter", NULL, "storage_invalid_patch_error: %s", reason);
	return false;
}

static bool
is_below(const struct path_segments *path, const char *root)
{
	struct str rest = str_from_c(root);

	for (size_t i = 0; i < path->list.n && rest.len > 0; i++) {
		ptrdiff_t slash = str_find(rest, STR("/"), 0);
		size_t len = slash < 0 ? rest.len : (size_t)slash;

		if (!str_eq(path->list.items[i], str_from(rest.p, len)))
			return false;
		len += slash >= 0;
		rest = str_from(rest.p + len, rest.len - len);
	}
	return true;
}

bool
write_is_owned(struct exchange *x, const struct path_segments *path)
{
	const struct opa_snapshot *snapshot = x->snapshot;
	struct str at = join_path(x, path->list.items, path->list.n);

	if (path->list.n == 0 && snapshot->n_bundles > 0) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "can't write to document root with bundle roots configured");
		return true;
	}
	for (size_t i = 0; i < snapshot->n_bundles; i++) {
		const struct opa_bundle *bundle = &snapshot->bundles[i];

		for (size_t k = 0; k < bundle->n_roots; k++) {
			if (!is_below(path, bundle->roots[k]))
				continue;
			if (bundle->roots[k][0] == '\0')
				reply_fail(x, 400, "invalid_parameter", NULL,
				    "all paths owned by bundle \"%s\"", bundle->name);
			else
				reply_fail(x, 400, "invalid_parameter", NULL,
				    "path %s is owned by bundle \"%s\"", at.p + 1, bundle->name);
			return true;
		}
	}
	return false;
}

/* A document under data.system could stand in for a rule that is not defined,
 * such as system.log.drop, or hold the tokens that system.authz accepts. */
static bool
fail_protected(struct exchange *x)
{
	reply_fail(x, 400, "invalid_parameter", NULL,
	    "the data API cannot change the protected document data.system: load it from a file or "
	    "a bundle");
	return false;
}

/* Returns true if the path may be written. Otherwise responds with an error. */
static bool
check_writable(struct exchange *x, const struct path_segments *path)
{
	if (write_is_owned(x, path))
		return false;
	return path->list.n == 0 || !is_below(path, "system") || fail_protected(x);
}

/* Checks that new data leaves data.system unchanged, which a write to the root
 * might not. On failure, responds with an error and returns false. */
static bool
check_system_kept(struct exchange *x, struct value data)
{
	const struct value *before = value_object_find(x->snapshot->data, "system");
	const struct value *after = value_object_find(data, "system");

	return before == after || (before != NULL && after != NULL && value_eq(*before, *after)) ||
	    fail_protected(x);
}

/* -- Lookup -- */

/* Parses a segment as an index of `array`. Returns an error message, or NULL on
 * success. */
static const char *
parse_index(struct value array, struct str part, uint32_t *ret)
{
	uint64_t i = 0;

	if (part.len == 0 || part.len > 9)
		return "array index must be integer";
	for (size_t k = 0; k < part.len; k++) {
		if (part.p[k] < '0' || part.p[k] > '9')
			return "array index must be integer";
		i = i * 10 + (uint64_t)(part.p[k] - '0');
	}
	*ret = (uint32_t)i;
	return i < array.len ? NULL : "array index out of range";
}

/* Returns the value at the first `n` segments, or undefined. `*ret_reason`
 * describes an invalid array index. */
static struct value
find(struct value data, const struct path_segments *path, size_t n, const char **ret_reason)
{
	*ret_reason = NULL;
	for (size_t i = 0; i < n; i++) {
		struct str part = path->list.items[i];
		const struct value *found = NULL;
		uint32_t at;

		if (data.tag == VALUE_OBJECT)
			found = value_object_get(data, value_string(part));
		else if (data.tag == VALUE_ARRAY &&
		    (*ret_reason = parse_index(data, part, &at)) == NULL)
			found = &data.items[at];
		if (found == NULL)
			return VALUE_UNDEF;
		data = *found;
	}
	return data;
}

/* Checks the operation against the parent document. On failure, responds with
 * an error and returns false. */
static bool
check_operation(struct exchange *x, struct value data, const struct path_segments *path, enum op op)
{
	size_t n = path->list.n;
	const char *reason;
	struct value parent = find(data, path, n - 1, &reason);
	struct str last = path->list.items[n - 1];
	uint32_t at;

	if (parent.tag == VALUE_OBJECT)
		return op == OP_ADD || value_object_get(parent, value_string(last)) != NULL ?
		    true :
		    fail_missing(x, path, NULL);
	if (parent.tag != VALUE_ARRAY)
		return fail_missing(x, path, reason);
	reason = parse_index(parent, last, &at);
	if (reason == NULL)
		return true;
	if (str_eq_c(last, "-") || str_eq_c(last, arena_printf(x->arena, "%u", parent.len)))
		return op == OP_ADD ? true :
				      fail_patch(x,
					  arena_printf(x->arena, "%s: invalid patch path",
					      join_path(x, path->list.items, n).p));
	return fail_missing(x, path, reason);
}

/* -- Writing -- */

static bool
apply(struct exchange *x, struct arena *arena, enum op op, const struct path_segments *path,
    struct value v, struct value *data)
{
	struct value_pair pairs[] = {
		{ value_string(STR("op")), value_string_c(op_names[op]) },
		{ value_string(STR("path")), VALUE_NIL },
		{ value_string(STR("value")), v },
	};
	struct buf at = { 0 };
	struct diag diag = { 0 };
	struct value operation;
	enum err e;

	for (size_t i = 0; i < path->list.n; i++) {
		struct str part = path->list.items[i];

		buf_add_byte(&at, '/');
		for (size_t k = 0; k < part.len; k++)
			if (part.p[k] == '~' || part.p[k] == '/')
				buf_add_c(&at, part.p[k] == '~' ? "~0" : "~1");
			else
				buf_add_byte(&at, part.p[k]);
	}
	pairs[1].val = value_string(buf_str(&at));
	operation = value_object_from(pairs, ARRAY_LEN(pairs));
	e = bundle_patch(arena, value_array(&operation, 1), data, &diag);
	buf_fini(&at);
	if (e != OK)
		reply_fail(x, 500, "internal_error", NULL, "%s", diag.text);
	return e == OK;
}

/* Returns true if a rule may conflict with the data. Paths with bracketed
 * components are left to the compiler. */
static bool
may_conflict(const struct opa_snapshot *snapshot, struct value data)
{
	size_t n = rego_policy_n_rules(snapshot->policy);

	for (size_t i = 0; i < n; i++) {
		struct str rest = str_from_c(rego_policy_rule(snapshot->policy, i).path +
		    strlen("data."));
		const struct value *at = &data;

		while (at != NULL && at->tag == VALUE_OBJECT && rest.len > 0) {
			ptrdiff_t dot = str_find(rest, STR("."), 0);
			size_t len = dot < 0 ? rest.len : (size_t)dot;

			if (memchr(rest.p, '[', rest.len) != NULL)
				break;
			at = value_object_get(*at, value_string(str_from(rest.p, len)));
			len += dot >= 0;
			rest = str_from(rest.p + len, rest.len - len);
		}
		if (at != NULL)
			return true;
	}
	return false;
}

static void
commit(struct exchange *x, struct arena *arena, struct value data)
{
	const struct opa_snapshot *snapshot = x->snapshot;
	const struct snapshot_change change = { .arena = arena, .data = data };
	struct rego_options options = opa_compile_options(data);
	struct rego_errors errors = { .arena = x->arena };
	struct rego_policy *policy = NULL;

	if (!check_system_kept(x, data)) {
		arena_free(arena);
		return;
	}
	if (may_conflict(snapshot, data) &&
	    rego_compile(snapshot->sources, snapshot->n_sources, &options, &policy, &errors) !=
		OK) {
		reply_fail_text(x, 400, "invalid_parameter", &errors);
		arena_free(arena);
		return;
	}
	rego_policy_unref(policy);
	opa_snapshot_apply(x->opa, snapshot, &change);
	if (!exchange_flag(x, "metrics")) {
		reply_status(x, 204);
		return;
	}
	reply_metrics(x);
	reply_object(x);
}

static bool
read_json(struct exchange *x, struct arena *arena, struct value *ret)
{
	const struct json_limits limits = { OPA_BODY_MAX, VALUE_DEPTH_MAX - OPA_PATH_MAX };
	struct diag diag = { 0 };
	struct str body;

	stopwatch_start(&x->watch);
	if (exchange_body(x, &body, &diag) == OK && body.len == 0)
		(void)err_set(&diag, ERR_SYNTAX, "EOF");
	else if (diag.code == OK)
		(void)value_from_json(arena, body, &limits, ret, &diag);
	if (diag.code != OK)
		reply_fail(x, 400, "invalid_parameter", NULL, "%s", diag.text);
	stopwatch_lap(&x->watch, "rego_input_parse");
	return diag.code == OK;
}

static bool
read_path(struct exchange *x, struct path_segments *ret)
{
	if (opa_split_path(x->arena, x->path, ret))
		return check_writable(x, ret);
	reply_fail(x, 400, "invalid_parameter", NULL, "bad path: " STR_FMT, STR_ARG(x->path));
	return false;
}

/* Checks that the nearest existing ancestor is an object, so that missing
 * parents can be created. */
static bool
check_parents(struct exchange *x, const struct path_segments *path)
{
	const char *reason;

	for (size_t n = path->list.n; n-- > 0;) {
		struct value parent = find(x->snapshot->data, path, n, &reason);

		if (parent.tag == VALUE_OBJECT)
			return true;
		if (value_defined(parent)) {
			reply_fail(x, 404, "resource_conflict", NULL,
			    "storage_write_conflict_error: %s",
			    join_path(x, path->list.items, n).p);
			return false;
		}
	}
	return true;
}

void
write_put(struct exchange *x)
{
	struct arena *arena = arena_new();
	struct value v = VALUE_UNDEF, data = x->snapshot->data;
	struct path_segments path = { 0 };
	const char *reason;
	bool ok = read_json(x, arena, &v) && read_path(x, &path);

	if (ok && value_defined(find(data, &path, path.list.n, &reason))) {
		if (str_eq_c(opa_request_header(x->request, "If-None-Match"), "*")) {
			reply_status(x, 304);
			ok = false;
		}
	} else if (ok) {
		ok = check_parents(x, &path);
	}
	if (ok && path.list.n == 0) {
		ok = v.tag == VALUE_OBJECT ? true : fail_patch(x, "root must be object");
		data = v;
	} else if (ok) {
		ok = apply(x, arena, OP_ADD, &path, v, &data);
	}
	if (ok)
		commit(x, arena, data);
	else
		arena_free(arena);
}

void
write_delete(struct exchange *x)
{
	struct arena *arena = arena_new();
	struct value data = x->snapshot->data;
	struct path_segments path = { 0 };
	const char *reason;
	bool ok = read_path(x, &path);

	if (ok && !value_defined(find(data, &path, path.list.n, &reason)))
		ok = fail_missing(x, &path, reason);
	else if (ok && path.list.n == 0)
		ok = fail_patch(x, "root cannot be removed");
	if (ok && apply(x, arena, OP_REMOVE, &path, VALUE_NIL, &data))
		commit(x, arena, data);
	else
		arena_free(arena);
}

/* -- JSON Patch -- */

struct operation {
	enum op op;
	struct path_segments path;
	struct value value;
};

static struct str
get_string(const struct exchange *x, struct value operation, const char *name)
{
	const struct value *v = exchange_field(x, operation, name);

	return v == NULL || v->tag != VALUE_STRING ? STR("") : value_str(*v);
}

static bool
read_operation(struct exchange *x, struct value from, struct operation *ret)
{
	const struct value *v = exchange_field(x, from, "value");
	struct str op = get_string(x, from, "op"), path = get_string(x, from, "path");
	size_t i = OP_ADD;

	if (str_eq_c(op, "replace"))
		i = OP_REPLACE;
	else if (str_eq_c(op, "remove"))
		i = OP_REMOVE;
	else if (!str_eq_c(op, "add")) {
		reply_fail(x, 400, "invalid_parameter", NULL, "bad patch operation: " STR_FMT,
		    STR_ARG(op));
		return false;
	}
	*ret = (struct operation){ .op = (enum op)i, .value = v == NULL ? VALUE_NIL : *v };
	if (!opa_split_path(x->arena, x->path, &ret->path) ||
	    !opa_split_path(x->arena, path, &ret->path)) {
		reply_fail(x, 400, "invalid_parameter", NULL, "bad patch path: " STR_FMT,
		    STR_ARG(path));
		return false;
	}
	for (size_t k = 0; k < ret->path.list.n; k++)
		ret->path.list.items[k] = str_unescape_pointer(x->arena, ret->path.list.items[k]);
	return true;
}

static bool
patch(struct exchange *x, struct arena *arena, const struct operation *o, struct value *data)
{
	if (!check_writable(x, &o->path))
		return false;
	if (o->path.list.n > 0)
		return check_operation(x, *data, &o->path, o->op) &&
		    apply(x, arena, o->op, &o->path, o->value, data);
	if (o->op == OP_REMOVE)
		return fail_patch(x, "root cannot be removed");
	if (o->value.tag != VALUE_OBJECT)
		return fail_patch(x, "root must be object");
	*data = o->value;
	return true;
}

void
write_patch(struct exchange *x)
{
	struct arena *arena = arena_new();
	struct value list = VALUE_UNDEF, data = x->snapshot->data;
	struct operation *operations;
	bool ok = read_json(x, arena, &list);

	if (ok && (list.tag != VALUE_ARRAY || list.len > PATCHES_MAX)) {
		reply_fail(x, 400, "invalid_parameter", NULL,
		    "a patch must be a list of at most %d operations", PATCHES_MAX);
		ok = false;
	}
	operations = arena_array(x->arena, ok ? list.len : 0, sizeof(*operations));
	for (uint32_t i = 0; ok && i < list.len; i++)
		ok = read_operation(x, list.items[i], &operations[i]);
	for (uint32_t i = 0; ok && i < list.len; i++)
		ok = patch(x, arena, &operations[i], &data);
	if (ok && list.len > 0) {
		commit(x, arena, data);
		return;
	}
	if (ok) /* An empty patch succeeds even if a bundle owns the data. */
		reply_status(x, 204);
	arena_free(arena);
}
