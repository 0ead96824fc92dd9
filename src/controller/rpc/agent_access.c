/* An agent writes the objects of ScalingTargets and Circuits, the region's bundle and source for a
 * PolicyBundle, and the bundle of a namespace for its RuleSets. It deletes and approves only what
 * it has delivered itself, and never the region's bundle, which may authorize requests. */
#include "controller/rpc/agent_access.h"

#include "api/bundle_delivery.h"
#include "base/region_key.h"
#include "storage/state/args.h"

/* Returns true if `manager` names the caller or its failover group. */
static bool
is_own_manager(const struct request *request, struct str manager)
{
	struct str id = region_key_name(request->principal);

	return manager.len != 0 && (str_eq(manager, id) || row_agent_fits_group(id, manager));
}

/* A user may give any `from`, so the principal must be an agent, too. */
static bool
is_own_version(const struct request *request, const struct row_version *version)
{
	return str_starts_with(version->user, STR(AGENT_PREFIX)) &&
	    is_own_manager(request, delivery_manager(version->from));
}

bool
agent_access_owns_bundle(const struct request *request, struct state_view *view)
{
	const struct scope scope = SCOPE_OF(request->routing);
	const struct state_list_query query = { .region = scope.region, .space = scope.namespace };
	struct value versions, row = VALUE_UNDEF;
	struct row_document source;
	enum err e = state_get_in_scope(view, STATE_TABLE_PULL, scope, STR(""), request->arena,
	    &row, NULL);

	row_document_read(row, &source);
	if ((e != OK && e != ERR_NOTFOUND) || source.source.known ||
	    state_list(view, STATE_TABLE_VERSION, &query, request->arena, &versions, NULL) != OK)
		return false;
	for (uint32_t i = 0; i < versions.len; i++) {
		struct row_version version;

		row_version_read(versions.items[i], &version);
		if (!is_own_version(request, &version))
			return false;
	}
	return true;
}

static enum err
check_object(struct request *request, struct diag *diag)
{
	struct row_manager manager;
	struct args_common args;

	args_common_read(request->args, &args);
	row_manager_read(args.managed_by, &manager);
	if (is_own_manager(request, manager.agent))
		return OK;
	return err_set(diag, ERR_DENIED,
	    "managed_by must name agent " STR_FMT " or its failover group",
	    STR_ARG(region_key_name(request->principal)));
}

static enum err
check_push(struct request *request, struct diag *diag)
{
	struct str from = wire_str_or(request->args, "from", STR(""));

	if (request->routing.namespace.len == 0 || is_own_manager(request, delivery_manager(from)))
		return OK;
	return err_set(diag, ERR_DENIED, "from must name agent " STR_FMT " or its failover group",
	    STR_ARG(region_key_name(request->principal)));
}

/* The precondition keeps the deletion from a bundle that a user activates after this check. */
static enum err
check_delete(struct request *request, struct diag *diag)
{
	struct args_delete_bundle args;
	struct state_view *view;
	bool is_own;

	args_delete_bundle_read(request->args, &args);
	if (args.if_revision == UINT64_MAX)
		return err_set(diag, ERR_DENIED, "an agent's deletion needs if_revision");
	if (replica_open_view(request->replica, &view, diag) != OK)
		return ERR_DENIED;
	is_own = agent_access_owns_bundle(request, view);
	state_view_close(view);
	return is_own ?
	    OK :
	    err_set(diag, ERR_DENIED,
		"an agent may delete only a bundle whose versions it has all delivered");
}

/* The state machine refuses the approval unless that version is the candidate. */
static enum err
check_approval(struct request *request, struct diag *diag)
{
	struct row_version version;
	struct state_view *view;
	enum err e;

	if (replica_open_view(request->replica, &view, diag) != OK)
		return ERR_DENIED;
	e = state_get_version(view, SCOPE_OF(request->routing),
	    wire_u64_or(request->args, "version", 0), request->arena, &version, diag);
	state_view_close(view);
	if (e == OK && is_own_version(request, &version))
		return OK;
	return err_set(diag, ERR_DENIED,
	    "an agent may approve only a version that it has delivered");
}

enum err
agent_access_check(struct request *request, struct diag *diag)
{
	enum { REGION = 1, NAMESPACE = 2 }; /* A request without or with `namespace`. */
	static const struct {
		const char *name;
		unsigned scopes;
		enum err (*check)(struct request *request, struct diag *diag);
	} commands[] = {
		{ "target put", REGION, check_object },
		{ "target delete", REGION, check_object },
		{ "circuit put", REGION, check_object },
		{ "circuit delete", REGION, check_object },
		{ "bundle push", REGION | NAMESPACE, check_push },
		{ "bundle delete", NAMESPACE, check_delete },
		{ "bundle source set", REGION, NULL },
		{ "bundle source delete", REGION, NULL },
		{ "rollout approve", NAMESPACE, check_approval },
		{ "resource status", REGION | NAMESPACE, NULL },
	};
	unsigned scope = request->routing.namespace.len == 0 ? REGION : NAMESPACE;

	for (size_t i = 0; i < ARRAY_LEN(commands); i++)
		if (strcmp(request->command->name, commands[i].name) == 0 &&
		    (commands[i].scopes & scope) != 0)
			return commands[i].check == NULL ? OK : commands[i].check(request, diag);
	return err_set(diag, ERR_DENIED, "agents may not run %s for a %s", request->command->name,
	    scope == REGION ? "region" : "namespace");
}
