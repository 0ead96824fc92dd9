/* regent cluster agent token: creates a single-use join token (bootstrap token) for
 * agent enrollment.
 *
 * The secret is generated locally. The request carries only a proof derived
 * from it. */
#include "cli/client/client.h"
#include "net/pki/pki.h"

#define TOKEN_RESPONSE(FIELD) \
	FIELD(url, STR, OPTIONAL, "URL of the responding controller") \
	FIELD(authority, STR, OPTIONAL, "CA fingerprint in hexadecimal")
WIRE_STRUCT(token_response, TOKEN_RESPONSE)

struct token_options {
	struct client_options client;
	const char *note;
	int64_t for_ns;
};

static const struct option token_table[] = { CLIENT_OPTIONS,
	{ "valid", 0, OPTION_DURATION, offsetof(struct token_options, for_ns), "DURATION",
	    "Set the token's lifetime (default 1h, at most 30d)", NULL },
	{ "note", 0, OPTION_TEXT, offsetof(struct token_options, note), "TEXT",
	    "Record a reason in the audit log", NULL },
	{ 0 } };

static const struct token_options token_defaults = {
	.for_ns = 3600 * NS_PER_S,
};

static enum exit_code
print_token(const struct token_options *options, struct arena *arena, struct pki_token *token,
    struct value result)
{
	char hex[PKI_TOKEN_HEX];
	struct buf out = { 0 };
	struct token_response response;

	token_response_read(result, &response);
	if (hex_decode(response.authority, token->fingerprint, sizeof(token->fingerprint)) != OK)
		return client_error(EXIT_FAILED, "invalid response: malformed CA fingerprint");
	pki_token_write(token, hex);
	buf_printf(&out, STR_FMT "#%s", STR_ARG(response.url), hex);
	if (options->client.json) {
		show_value(&options->client,
		    value_object_with(arena, result, value_string_c("token"),
			value_string(buf_str(&out))));
	} else {
		buf_add_byte(&out, '\n');
		command_print(&out);
	}
	buf_fini(&out);
	return EXIT_OK;
}

static enum exit_code
token_run(const struct call *call)
{
	const struct token_options *options = call->options;
	struct str name = str_from_c(call->args[0]);
	ptrdiff_t slash = str_find(name, STR("/"), 0);
	struct value result = VALUE_UNDEF;
	char proof[PKI_PROOF_HEX];
	struct pki_token token;
	enum exit_code code;

	if (slash < 0)
		return client_error(EXIT_USAGE, "invalid agent name %s: expected REGION/ID",
		    call->args[0]);
	pki_token_new(&token, proof);
	code = client_call(&options->client, call->arena, "agent token",
	    OBJECT(call->arena, { "region", value_string(str_from(name.p, (size_t)slash)) },
		{ "agent",
		    value_string(str_from(name.p + slash + 1, name.len - (size_t)slash - 1)) },
		{ "proof", value_string_c(proof) }, { "for_ns", value_int(options->for_ns) },
		{ "note", wire_text_c(options->note) }),
	    STR(""), &result);
	return code != EXIT_OK ? code : print_token(options, call->arena, &token, result);
}

const struct command command_cluster_agent_token = {
	.name = "cluster agent token",
	.arguments = "REGION/ID",
	.args_min = 1,
	.args_max = 1,
	.summary = "Create a single-use join token for agent enrollment",
	.about = "Prints a token for regent-agent --join-token-file. The agent generates a private "
		 "key, exchanges the token for a certificate, and renews the certificate "
		 "automatically. The token starts with the URL of the controller that created it; "
		 "you can substitute another controller's URL. The controllers need an issuer "
		 "(regent cluster bootstrap) in their PKI directory, and agents must be able to "
		 "reach their http-address.",
	.options = token_table,
	.defaults = &token_defaults,
	.options_size = sizeof(struct token_options),
	.run = token_run,
};
