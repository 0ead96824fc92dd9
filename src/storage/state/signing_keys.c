/* Commands for bundle signing keys. If a scope has keys, the bundles within it must
 * be signed by one of them. The leader verifies that before each
 * activation (controller/admission/signature.c). */
#include "storage/state/args.h"
#include "storage/state/internal.h"

enum err
apply_add_signing_key(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_add_signing_key args;
	struct store_key key;
	struct value row;
	enum err e;

	args_add_signing_key_read(c->args, &args);
	key = key_in_scope(SCOPE_OF(args), args.name);
	e = row_get(a->txn, STORE_KEY, &key, a->arena, &row, a->diag);
	if (e == ERR_NOTFOUND)
		e = scope_check_insert(a, STORE_KEY, SCOPE_OF(args),
		    scope_limits(SCOPE_OF(args))->keys, "signing keys");
	if (e == OK)
		e = namespace_ensure(a, SCOPE_OF(args));
	if (e != OK)
		return e;
	row = ROW_WRITE(a->arena, key, SCOPE_FIELDS(SCOPE_OF(args)),
	    .name = value_string(args.name), .alg = value_string(args.alg),
	    .pem = value_string(args.pem),
	    .exempt = args.exempt.tag == VALUE_ARRAY && args.exempt.len != 0 ? args.exempt :
									       VALUE_UNDEF,
	    .user = value_string(a->principal), .time = value_int(a->time),
	    .note = wire_text(args.note), .revision = wire_u64(a->arena, a->revision));
	e = row_put(a->txn, STORE_KEY, &key, row, a->diag);
	if (e == OK) {
		a->changed = true;
		*ret = row;
	}
	return e;
}

enum err
apply_delete_signing_key(struct apply *a, const struct state_command *c, struct value *ret)
{
	struct args_delete_signing_key args;
	struct store_key key;
	enum err e;

	args_delete_signing_key_read(c->args, &args);
	key = key_in_scope(SCOPE_OF(args), args.name);
	e = row_get(a->txn, STORE_KEY, &key, a->arena, ret, a->diag);
	if (e == ERR_NOTFOUND)
		return err_set(a->diag, ERR_NOTFOUND, "there is no key " STR_FMT " of %s",
		    STR_ARG(args.name), scope_describe(a->arena, SCOPE_OF(args)));
	if (e == OK)
		e = store_delete(a->txn, STORE_KEY, &key, a->diag);
	a->changed = e == OK;
	return e;
}
