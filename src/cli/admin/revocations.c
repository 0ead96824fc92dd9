/* regent pki revoke, revocations and forget: manage the certificate deny list. */
#include "cli/admin/resource.h"
#include "net/pki/deny_list.h"

struct revoke_options {
	struct resource_options resource; /* first, for the shared helpers */
	const char *serial, *identity;
	bool force;
};

static const struct revoke_options revoke_defaults = {
	.resource = { .if_revision = UINT64_MAX },
};

static const struct option revoke_table[] = { CLIENT_OPTIONS,
	{ "serial", 0, OPTION_TEXT, offsetof(struct revoke_options, serial), "HEX",
	    "Revoke the certificate with this serial number", NULL },
	{ "identity", 0, OPTION_TEXT, offsetof(struct revoke_options, identity), "NAME",
	    "Revoke all existing certificates of member/NUMBER, agent/REGION/ID "
	    "or operator/NAME", NULL },
	{ "force", 0, OPTION_FLAG, offsetof(struct revoke_options, force), NULL,
	    "Revoke a certificate even if a member depends on it", NULL },
	OPTION_NOTE, { 0 } };

static const struct option forget_table[] = { CLIENT_OPTIONS, OPTION_NOTE, { 0 } };

static enum exit_code
run_pki_revoke(const struct call *call)
{
	const struct revoke_options *options = call->options;
	const char *subject = options->identity, *description = NULL;
	char serial[PKI_SUBJECT_MAX];
	struct diag diag = { 0 };

	if ((call->n_args != 0) + (options->serial != NULL) + (subject != NULL) != 1)
		return command_usage(call->command,
		    "expected exactly one of FILE, --serial and --identity");
	if (options->serial != NULL) {
		if (pki_subject_from_serial(options->serial, serial, &diag) != OK)
			return command_usage(call->command, "%s", diag.text);
		subject = serial;
	}
	if (call->n_args != 0 && pki_subject_from_file(call->args[0], call->arena,
	    &subject, &description, &diag) != OK)
		return client_error_diag(EXIT_REFUSED, &diag);
	return resource_call_and_print(call, "pki revoke", (struct wire_field[]){
	    { "subject", value_string_c(subject) },
	    { "text", wire_text_c(description) },
	    { "force", value_bool(options->force) }, { NULL, VALUE_UNDEF } });
}

static enum exit_code
run_pki_revocations(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "SUBJECT", "subject", false },
		{ "TIME", "time", true },
		{ "REVOKED_BY", "by", false },
		{ "CERTIFICATE", "text", false },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};

	return resource_list(call, "pki revocations", columns);
}

static enum exit_code
run_pki_forget(const struct call *call)
{
	return resource_call_and_print(call, "pki forget", (struct wire_field[]){
	    { "subject", value_string_c(call->args[0]) }, { NULL, VALUE_UNDEF } });
}

const struct command command_pki_revoke = {
	.name = "pki revoke",
	.arguments = "[FILE]",
	.args_max = 1,
	.summary = "Revoke a certificate in the whole cluster",
	.about = "FILE is a PEM certificate, such as cert.pem or issuer.pem. It is "
	    "revoked together with all other certificates for the same key, and "
	    "all that it has issued. Controllers and agents refuse them and close "
	    "their connections within 15 seconds. A new certificate for the same "
	    "identity keeps its roles.",
	.options = revoke_table,
	.defaults = &revoke_defaults,
	.options_size = sizeof(struct revoke_options),
	.run = run_pki_revoke,
};

RESOURCE_COMMAND(pki_revocations, "pki revocations", "", 0,
    "List revoked certificates", resource_scoped_list_table);
RESOURCE_COMMAND_ABOUT(pki_forget, "pki forget", "SUBJECT", 1,
    "Remove an entry from the deny list", forget_table,
    "SUBJECT is shown by regent pki revocations. Use this command to make room "
    "once the certificates have expired: controllers accept unexpired ones again. "
    "Agents keep the entry, so issue a new certificate to undo a revocation.");
