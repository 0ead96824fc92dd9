/* RBAC role bindings: one role per user, region and optional namespace.
 *
 * Roles are hierarchical. A user's effective role for an object is the highest
 * of the bindings that cover it. Members authorize a request before
 * proposing it; applying an entry performs no authorization. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

bool
state_oidc_name_is_valid(struct str name)
{
	return name.len <= STATE_OIDC_NAME_MAX && name_is_valid(NAME_TEXT, name);
}

static bool
is_prefixed_name(struct str principal, struct str prefix)
{
	return str_starts_with(principal, prefix) &&
	    state_oidc_name_is_valid(str_from(principal.p + prefix.len,
		principal.len - prefix.len));
}

bool
state_principal_is_oidc(struct str principal)
{
	return is_prefixed_name(principal, STR(STATE_OIDC_PREFIX)) ||
	    is_prefixed_name(principal, STR(STATE_GROUP_PREFIX));
}

enum err
state_principal_check(struct str principal, struct diag *diag)
{
	const char *at = principal.len == 0 ? NULL : memchr(principal.p, '@', principal.len);
	size_t user = at == NULL ? principal.len : (size_t)(at - principal.p);
	bool valid = name_is_valid(NAME_ID, str_from(principal.p, user));

	if (state_principal_is_oidc(principal))
		return OK;
	if (at != NULL) {
		valid = valid && user + 1 < principal.len && principal.len < STATE_PRINCIPAL_MAX;
		for (size_t i = user + 1; valid && i < principal.len; i++)
			valid = principal.p[i] >= '0' && principal.p[i] <= '9';
	}
	return valid ?
	    OK :
	    err_set(diag, ERR_INVAL,
		"a user must be a certificate name (ann), USER@MEMBER (root@1), oidc:NAME or "
		"group:NAME");
}

struct store_key
key_from_grant(struct str user, struct str region, struct str space)
{
	struct store_key key = key_from_pair(user, region);

	if (space.len != 0)
		store_key_add_str(&key, space);
	return key;
}

/* Commands */

enum err
apply_grant_role(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_grant_role args;
	struct store_key key;
	struct value row;
	enum err e;

	args_grant_role_read(c->args, &args);
	key = key_from_grant(args.principal, args.region, args.namespace);
	e = row_get(a->txn, STORE_GRANT, &key, a->arena, &row, a->diag);
	if (e == ERR_NOTFOUND)
		e = quota_check_insert(a, STORE_GRANT, STATE_GRANTS_MAX, "granted roles");
	if (e != OK)
		return e;
	row = ROW_WRITE(a->arena, grant, .principal = value_string(args.principal),
	    .region = value_string(args.region), .namespace = row_text(args.namespace),
	    .role = value_string(args.role), .user = value_string(a->principal),
	    .time = value_int(a->time), .note = wire_text(args.note),
	    .revision = wire_u64(a->arena, a->revision));
	e = row_put(a->txn, STORE_GRANT, &key, row, a->diag);
	if (e == OK) {
		a->changed = true;
		*ret = row;
	}
	return e;
}

static enum err
is_in_namespace(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	const struct str *wanted = data;
	struct str user, region, space;

	UNUSED(bytes);
	*ret_delete = wanted->len == 0 ||
	    (store_key_read_str(&key, &user) && store_key_read_str(&key, &region) &&
		store_key_read_str(&key, &space) && str_eq(space, *wanted));
	return OK;
}

/* Revokes the user's roles. An absent region or namespace matches all. */
enum err
apply_revoke_role(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct store_key prefix = { 0 };
	struct args_revoke_role args;
	size_t n;
	enum err e;

	args_revoke_role_read(c->args, &args);
	store_key_add_str(&prefix, args.principal);
	if (args.region.p != NULL)
		store_key_add_str(&prefix, args.region);
	e = rows_delete(a, STORE_GRANT, &prefix, is_in_namespace, &args.namespace, &n);
	if (e != OK)
		return e;
	if (n == 0)
		return err_set(a->diag, ERR_NOTFOUND, STR_FMT " has no role%s",
		    STR_ARG(args.principal),
		    args.namespace.p != NULL  ? " in that namespace" :
			args.region.p != NULL ? " in that region" :
						"");
	a->changed = true;
	*ret = ROW_WRITE(a->arena, result, .principal = value_string(args.principal),
	    .revoked = wire_u64(a->arena, n));
	return OK;
}

/* Queries */

enum err
state_access_add(struct state_view *view, struct str name, struct arena *arena,
    struct state_access *access, struct diag *diag)
{
	struct store_key prefix = { 0 };
	struct store_cursor *cursor;
	struct str key, bytes;
	enum err e;

	store_key_add_str(&prefix, name);
	e = store_cursor_open(view->txn, STORE_GRANT, &prefix, NULL, false, &cursor, diag);
	if (e != OK)
		return e;
	while ((e = store_cursor_next(cursor, &key, &bytes, diag)) == OK) {
		struct row_grant grant;
		struct value row;

		e = row_decode(arena, bytes, &row, diag);
		if (e != OK)
			break;
		row_grant_read(row, &grant);
		avec_push(arena, &access->grants, grant);
	}
	store_cursor_close(cursor);
	return e == ERR_NOTFOUND ? OK : e;
}

/* Returns the highest role of the matching bindings. NULL matches any. */
static int
highest_role(const struct state_access *access, const struct str *region, const struct str *space)
{
	int highest = STATE_NO_ROLE;

	if (access == NULL)
		return ROW_ADMIN;
	for (size_t i = 0; i < access->grants.n; i++) {
		const struct row_grant *grant = &access->grants.items[i];

		if ((region == NULL || str_eq_c(grant->region, "*") ||
			str_eq(grant->region, *region)) &&
		    (space == NULL || grant->namespace.len == 0 ||
			str_eq(grant->namespace, *space)))
			highest = MAX(highest, (int)grant->role);
	}
	return highest;
}

int
state_access_role(const struct state_access *access, struct str region, struct str space)
{
	return highest_role(access, &region, &space);
}

int
state_access_any_role(const struct state_access *access, struct str region)
{
	return highest_role(access, region.len == 0 ? NULL : &region, NULL);
}

static struct str
take_segment(struct str *path)
{
	struct str all = *path;
	const char *slash = all.len == 0 ? NULL : memchr(all.p, '/', all.len);
	size_t len = slash == NULL ? all.len : (size_t)(slash - all.p);

	*path = slash == NULL ? STR("") : str_from(slash + 1, all.len - len - 1);
	return len == 0 ? STR("") : str_from(all.p, len);
}

struct state_key
state_path_scope(struct str path)
{
	struct state_key scope = { .region = take_segment(&path) };

	scope.space = take_segment(&path);
	return scope;
}

bool
state_access_can_read(const struct state_access *access, struct str path)
{
	const struct state_key scope = state_path_scope(path);

	return state_access_role(access, scope.region, scope.space) != STATE_NO_ROLE;
}

bool
state_access_overlaps(const struct state_access *access, struct str stop_key)
{
	const struct state_key scope = state_path_scope(stop_key);

	return highest_role(access, str_eq_c(scope.region, "*") ? NULL : &scope.region,
		   str_eq_c(scope.space, "*") ? NULL : &scope.space) != STATE_NO_ROLE;
}

void
state_view_restrict(struct state_view *view, const struct state_access *access)
{
	view->access = access;
}
