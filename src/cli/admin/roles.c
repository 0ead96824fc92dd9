/* regent auth role: grant, revoke and list RBAC role bindings. */
#include "cli/admin/resource.h"

/* clang-format off */
#define OPTION_NAMESPACE \
	{ "namespace", 'n', OPTION_TEXT, AT(space), "NAMESPACE", \
	    "Limit to this namespace (default: all namespaces)", NULL }
/* clang-format on */

static const struct option grant_table[] = { CLIENT_OPTIONS, OPTION_REGION_OR_ALL, OPTION_NAMESPACE,
	OPTION_NEW_REGION(AT(new_region)), OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE,
	{ 0 } };

static const struct option revoke_table[] = { CLIENT_OPTIONS, OPTION_REGION_OR_ALL,
	OPTION_NAMESPACE, OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, { 0 } };

static const struct option list_table[] = { CLIENT_OPTIONS, OPTION_REGION_OR_ALL, OPTION_NAMESPACE,
	OPTION_LIMIT, CLIENT_OPTION_STALE, { 0 } };

static enum exit_code
run_auth_role_grant(const struct call *call)
{
	return resource_call_and_print(call, "role grant",
	    FIELDS({ "principal", value_string_c(call->args[0]) },
		{ "role", value_string_c(call->args[1]) }));
}

static enum exit_code
run_auth_role_revoke(const struct call *call)
{
	return resource_call_and_print(call, "role revoke",
	    FIELDS({ "principal", value_string_c(call->args[0]) }));
}

static enum exit_code
run_auth_role_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "USER", "principal", false },
		{ "REGION", "region", false },
		{ "NAMESPACE", "namespace", false },
		{ "ROLE", "role", false },
		{ "REVISION", "revision", false },
		{ "GRANTED_BY", "user", false },
		{ "TIME", "time", true },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};

	return resource_list(call, "role list", columns);
}

RESOURCE_COMMAND_ABOUT(auth_role_grant, "auth role grant", "USER ROLE", 2,
    "Grant a role in a namespace, a region or all regions", grant_table,
    "USER is the name in a client certificate (ann for operator/ann), or NAME@MEMBER for a local "
    "user on a controller's host (bob@1). oidc:NAME and group:NAME name a user and a group of the "
    "OIDC provider. ROLE is viewer, operator, author or admin. A viewer has read access. An "
    "operator can also override targets and circuits and roll back bundles. An author can also "
    "change bundles, data documents, targets and circuits. An admin can also grant roles. Root and "
    "the controller's own user always have full access through the admin socket. With --namespace, "
    "the role covers only the targets, circuits and roles of that namespace. The highest role that "
    "covers an object applies.");
RESOURCE_COMMAND(auth_role_revoke, "auth role revoke", "USER", 1,
    "Revoke a role in a namespace, a region or all regions", revoke_table);
RESOURCE_COMMAND(auth_role_list, "auth role list", "", 0, "List RBAC role bindings", list_table);
