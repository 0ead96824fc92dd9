/* regent auth signing-key: manage the public keys that controllers use to verify
 * bundle signatures. */
#include "cli/admin/resource.h"

enum { PEM_BYTES_MAX = 8 << 10 };

static const struct option key_table[] = { CLIENT_OPTIONS, OPTION_REGION_OR_ALL,
	OPTION_NEW_REGION(AT(new_region)), OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE,
	SIGNING_ALG(struct resource_options, signing), { 0 } };

static enum exit_code
run_auth_signing_key_add(const struct call *call)
{
	const struct resource_options *options = call->options;
	struct str pem;
	enum exit_code code = client_read_file(call->arena, call->args[1], PEM_BYTES_MAX, &pem);

	if (code != EXIT_OK)
		return code;
	return resource_call_and_print(call, "signing-key add",
	    FIELDS({ "name", value_string_c(call->args[0]) },
		{ "alg", value_string_c(signing_alg(&options->signing)) },
		{ "pem", value_string(pem) }));
}

static enum exit_code
run_auth_signing_key_delete(const struct call *call)
{
	return resource_call_and_print(call, "signing-key delete",
	    FIELDS({ "name", value_string_c(call->args[0]) }));
}

static enum exit_code
run_auth_signing_key_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "KEY", "name", false },
		{ "REGION", "region", false },
		{ "ALG", "alg", false },
		{ "REVISION", "revision", false },
		{ "USER", "user", false },
		{ "TIME", "time", true },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};

	return resource_list(call, "signing-key list", columns);
}

RESOURCE_COMMAND_ABOUT(auth_signing_key_add, "auth signing-key add", "NAME FILE", 2,
    "Add a public key and require signed bundles", key_table,
    "FILE is a public key in PEM format. If a region has any regional or global signing key, "
    "controllers accept only bundles that are signed by one of those keys. Archives can be signed "
    "(regent build --signing-key); directories cannot. The active bundle keeps running. A stored "
    "version is verified again before it is activated or rolled back to.");
RESOURCE_COMMAND(auth_signing_key_delete, "auth signing-key delete", "NAME", 1,
    "Remove a bundle signing key", resource_scoped_change_table);
RESOURCE_COMMAND(auth_signing_key_list, "auth signing-key list", "", 0, "List bundle signing keys",
    resource_scoped_list_table);
