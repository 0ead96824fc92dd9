/* Commands for single-use join tokens, with which agents obtain their first
 * certificate.
 *
 * The state stores only a verifier of the token's secret
 * (net/pki/enrollment.c), so reading the state does not allow using it. The
 * first use binds the token to the agent's key. That key may retry until the
 * token expires, in case the response was lost; other keys are denied. */
#include "net/pki/node_identity.h"
#include "storage/state/args.h"
#include "storage/state/internal.h"

static enum err
is_expired(void *data, struct str key, struct str bytes, bool *ret_delete)
{
	const struct apply *a = data;
	struct row_token token;
	struct value row;
	enum err e = row_decode(a->arena, bytes, &row, a->diag);

	UNUSED(key);
	if (e == OK) {
		row_token_read(row, &token);
		*ret_delete = token.until <= a->time;
	}
	return e;
}

/* Deletes expired tokens if the table is full. */
static enum err
reserve_token(struct apply *a)
{
	enum err e = quota_check(a);
	size_t n = 0;

	if (e != OK)
		return e;
	e = quota_check_insert(a, STORE_TOKEN, STATE_TOKENS_MAX, "tokens");
	if (e != ERR_LIMIT)
		return e;
	e = rows_delete(a, STORE_TOKEN, NULL, is_expired, a, &n);
	return e != OK || n != 0 ?
	    e :
	    err_set(a->diag, ERR_LIMIT, "limit of %d unexpired tokens reached", STATE_TOKENS_MAX);
}

enum err
apply_create_join_token(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_create_join_token args;
	struct store_key key;
	struct value row = VALUE_UNDEF;
	enum err e;

	args_create_join_token_read(c->args, &args);
	e = node_identity_refuse(args.agent, a->diag);
	if (e != OK)
		return e;
	key = key_from_pair(args.agent, args.region);
	e = row_get(a->txn, STORE_TOKEN, &key, a->arena, &row, a->diag);
	if (e == ERR_NOTFOUND)
		e = reserve_token(a);
	if (e != OK)
		return e;
	row = ROW_WRITE(a->arena, token, .agent = value_string(args.agent),
	    .region = value_string(args.region), .proof = value_string(args.proof),
	    .until = value_int(a->time + (int64_t)args.for_ns), .user = value_string(a->principal),
	    .time = value_int(a->time), .note = wire_text(args.note),
	    .revision = wire_u64(a->arena, a->revision));
	e = row_put(a->txn, STORE_TOKEN, &key, row, a->diag);
	if (e == OK) {
		a->changed = true;
		*ret = row;
	}
	return e;
}

enum err
apply_use_join_token(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_use_join_token args;
	struct row_token token;
	struct store_key key;
	struct value row;
	enum err e;

	args_use_join_token_read(c->args, &args);
	key = key_from_pair(args.agent, args.region);
	e = row_get(a->txn, STORE_TOKEN, &key, a->arena, &row, a->diag);
	if (e != OK && e != ERR_NOTFOUND)
		return e;
	row_token_read(e == OK ? row : VALUE_UNDEF, &token);
	if (!str_eq(token.proof, args.proof))
		return err_set(a->diag, ERR_DENIED, "there is no such token");
	/* A token created while the clock was ahead would otherwise outlive its
	 * lifetime. */
	if (token.until <= a->time || token.time > a->time)
		return err_set(a->diag, ERR_DENIED, "the token has expired");
	if (token.used.len != 0 && !str_eq(token.used, args.used))
		return err_set(a->diag, ERR_DENIED, "the token was already used by another key");
	*ret = row;
	if (token.used.len != 0)
		return OK;
	row = ROW_REWRITE(a->arena, row, token, .used = value_string(args.used),
	    .revision = wire_u64(a->arena, a->revision));
	e = row_put(a->txn, STORE_TOKEN, &key, row, a->diag);
	a->changed = e == OK;
	return e;
}
