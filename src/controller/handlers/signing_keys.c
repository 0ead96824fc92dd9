/* Admin commands for the public keys that verify bundle signatures. */
#include "controller/admission/signature.h"
#include "controller/handlers/internal.h"
#include "storage/state/args.h"

/* Checks one entry of `exempt`. One of the wrong form would silently exempt nothing. */
static enum err
check_exemption(struct scope scope, struct value entry, struct diag *diag)
{
	struct str text = entry.tag == VALUE_STRING ? value_str(entry) : STR("");
	struct scope exempt = scope_parse(text);

	if (scope_level(scope) == LEVEL_NAMESPACE)
		return err_set(diag, ERR_INVAL,
		    "the key of a namespace cannot exempt any: only one of a region or of * can");
	if (scope_level(scope) == LEVEL_REGION &&
	    state_name_check(text, "namespace", false, NULL) != OK)
		return err_set(diag, ERR_INVAL,
		    "the key of a region exempts namespaces by their names, such as --exempt shop");
	if (scope_level(scope) == LEVEL_GLOBAL &&
	    (scope_level(exempt) != LEVEL_NAMESPACE || state_scope_check(exempt, NULL) != OK))
		return err_set(diag, ERR_INVAL,
		    "a key of * exempts namespaces with their regions, such as --exempt eu/shop");
	return OK;
}

/* Tells the admin of an inner scope that the keys of an outer one decide instead of the new key. */
static void
note_outer_keys(struct request *request, struct scope scope)
{
	struct state_view *view;
	struct scope signer;

	if (state_scope_check(scope, NULL) != OK ||
	    replica_open_view(request->replica, &view, NULL) != OK)
		return;
	if (signature_is_required(view, scope, &signer) && !scope_eq(signer, scope))
		request_add_note(request,
		    "the keys of %s bind %s, so its bundles still need the signature of one of "
		    "those: this key counts only for a namespace that they exempt",
		    scope_describe(request->arena, signer), scope_describe(request->arena, scope));
	state_view_close(view);
}

static void
run_key_put(struct request *request)
{
	struct scope scope = SCOPE_OF(request->routing);
	struct args_add_signing_key args;
	struct diag diag = { 0 };

	if (scope.region.len == 0)
		scope.region = STR("*");
	args_add_signing_key_read(request->args, &args);
	for (uint32_t i = 0; args.exempt.tag == VALUE_ARRAY && i < args.exempt.len; i++) {
		if (check_exemption(scope, args.exempt.items[i], &diag) != OK) {
			request_fail_diag(request, &diag);
			return;
		}
	}
	note_outer_keys(request, scope);
	propose_in_known_region(request, STATE_ADD_SIGNING_KEY);
}

static void
run_key_delete(struct request *request)
{
	propose_with_default_region(request, STATE_DELETE_SIGNING_KEY);
}

static void
run_key_list(struct request *request)
{
	list_table(request, STATE_TABLE_KEY, NULL);
}

const struct rpc_command signing_key_commands[] = {
	{ "signing-key add", ROW_ADMIN, SCOPE_NAMESPACE, ROUTE_LEADER, run_key_put,
	    create_args_specs },
	{ "signing-key delete", ROW_ADMIN, SCOPE_NAMESPACE, ROUTE_LEADER, run_key_delete, NULL },
	{ "signing-key list", ROW_VIEWER, SCOPE_NAMESPACE, ROUTE_READ, run_key_list,
	    list_args_specs },
	{ NULL },
};
