/* RBAC role bindings: one role per user and region.
 *
 * Roles are hierarchical. A user's effective role in a region is the higher of
 * the bindings for that region and for "*". Members authorize a request before
 * proposing it; applying an entry performs no authorization. */
#include "storage/state/args.h"
#include "storage/state/internal.h"

enum err
state_principal_check(struct str principal, struct diag *diag)
{
	const char *at = principal.len == 0 ?
	    NULL :
	    memchr(principal.p, '@', principal.len);
	size_t user = at == NULL ? principal.len : (size_t)(at - principal.p);
	bool valid = name_is_valid(NAME_ID, str_from(principal.p, user));

	if (at != NULL) {
		valid = valid && user + 1 < principal.len &&
		    principal.len < STATE_PRINCIPAL_MAX;
		for (size_t i = user + 1; valid && i < principal.len; i++)
			valid = principal.p[i] >= '0' && principal.p[i] <= '9';
	}
	return valid ? OK : err_set(diag, ERR_INVAL, "a user must be a "
	    "certificate name (ann) or USER@MEMBER (root@1)");
}

/* Commands */

enum err
apply_grant(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_grant args;
	struct store_key key;
	struct value row;
	enum err e;

	args_grant_read(c->args, &args);
	key = key_from_pair(args.user, args.region);
	e = row_get(a->txn, STORE_GRANT, &key, a->arena, &row, a->diag);
	if (e == ERR_NOTFOUND)
		e = quota_check_insert(a, STORE_GRANT, STATE_GRANTS_MAX,
		    "granted roles");
	if (e != OK)
		return e;
	row = ROW_WRITE(a->arena, grant, .principal = value_string(args.user),
	    .region = value_string(args.region),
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

/* Revokes the user's role in one region, or in all if none is given. */
enum err
apply_revoke(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct store_key prefix = { 0 };
	struct args_revoke args;
	size_t n;
	enum err e;

	args_revoke_read(c->args, &args);
	store_key_add_str(&prefix, args.user);
	if (args.region.p != NULL)
		store_key_add_str(&prefix, args.region);
	e = rows_delete(a, STORE_GRANT, &prefix, NULL, NULL, &n);
	if (e != OK)
		return e;
	if (n == 0)
		return err_set(a->diag, ERR_NOTFOUND, STR_FMT " has no role%s",
		    STR_ARG(args.user), args.region.p == NULL ? "" : " in that "
		    "region");
	a->changed = true;
	*ret = ROW_WRITE(a->arena, result, .user = value_string(args.user),
	    .revoked = wire_u64(a->arena, n));
	return OK;
}

/* Queries */

enum err
state_get_role(struct state_view *view, struct str principal, struct str region,
    int *ret_role, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct store_key prefix = { 0 };
	struct store_cursor *cursor;
	struct str key, bytes;
	int highest = STATE_NO_ROLE;
	enum err e;

	store_key_add_str(&prefix, principal);
	e = store_cursor_open(view->txn, STORE_GRANT, &prefix, NULL, false,
	    &cursor, diag);
	if (e != OK)
		goto out;
	while ((e = store_cursor_next(cursor, &key, &bytes, diag)) == OK) {
		struct row_grant grant;
		struct value row;

		e = row_decode(arena, bytes, &row, diag);
		if (e != OK)
			break;
		row_grant_read(row, &grant);
		if (region.len == 0 || str_eq_c(grant.region, "*") ||
		    str_eq(grant.region, region))
			highest = MAX(highest, (int)grant.role);
	}
	store_cursor_close(cursor);
	if (e == ERR_NOTFOUND)
		e = OK;
	if (e == OK)
		*ret_role = highest;
out:
	arena_free(arena);
	return e;
}
