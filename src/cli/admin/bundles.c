/* regent bundle: push, activate, roll back and delete policy bundle
 * versions, and configure a bundle source for polling. */
#include <inttypes.h>

#include "api/row/row.h"
#include "cli/admin/resource.h"
#include "cli/client/scope_options.h"
#include "opa/bundle/bundle.h"

/* clang-format off */
#define OPTION_VERSION \
	{ "version", 0, OPTION_ORDINAL, AT(version), "N", \
	    "Select this bundle version", NULL }
#define OPTIONS_SCOPE \
	SCOPE_OPTIONS(struct resource_options, "Select this region, or * for all regions")
/* clang-format on */

static const struct option list_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE, OPTION_LIMIT,
	CLIENT_OPTION_STALE, { 0 } };

static const struct option push_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE,
	{ "dry-run", 0, OPTION_FLAG, AT(confirm.dry_run), NULL,
	    "Validate the bundle and evaluate it on live input, but do not store it", NULL },
	{ "v0-compatible", 0, OPTION_FLAG, AT(v0), NULL, "Also accept policies in Rego v0", NULL },
	{ "no-activate", 0, OPTION_FLAG, AT(no_activate), NULL,
	    "Store the bundle as a new version without activating it", NULL },
	OPTION_NEW_REGION(AT(new_region)), CONFIRM_OPTIONS(struct resource_options, confirm),
	ROLLOUT_OPTIONS(struct resource_options, confirm.rollout),
	SIGNING_ALG(struct resource_options, signing),
	SIGNING_VERIFY_OPTIONS(struct resource_options, signing), { 0 } };

static const struct option pull_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_NEW_REGION(AT(new_region)), OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE,
	{ "interval", 0, OPTION_DURATION, AT(every_ns), "DURATION",
	    "Poll at this interval, such as 30s, 5m or 1h (default 1m)", NULL },
	{ "folder", 0, OPTION_TEXT, AT(folder), "PATTERN",
	    "Use this folder of the archive as the bundle, such as '*/policies'", NULL },
	{ 0 } };

static const struct option source_delete_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, { 0 } };

static const struct option version_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, OPTION_VERSION, { 0 } };

static const struct option delete_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, OPTION_VERSION,
	OPTION_APPROVE(AT(confirm.rollout.approve)), { 0 } };

static const struct option activate_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, OPTION_VERSION,
	CONFIRM_OPTIONS(struct resource_options, confirm),
	ROLLOUT_OPTIONS(struct resource_options, confirm.rollout), { 0 } };

static const struct option one_version_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE, OPTION_VERSION,
	CLIENT_OPTION_STALE, { 0 } };

static struct scope
selected_scope(const struct call *call)
{
	const struct resource_options *options = call->options;

	return scope_from_options(options->region, options->space);
}

static enum exit_code
require_scope(const struct call *call)
{
	const struct resource_options *options = call->options;

	return scope_options_require(call->command, options->region, options->space);
}

/* Appends a sentence about the active bundle of the selected scope. */
static void
describe_active(const struct call *call, const struct row_active *active, struct buf *out)
{
	const char *scope = scope_describe(call->arena, selected_scope(call));

	if (active->version != 0) /* A first rollout has a row without a version. */
		buf_printf(out, "Version %" PRIu64 " is active in %s.\n", active->version, scope);
	else
		buf_printf(out, "No bundle is active in %s. Those of other scopes still apply.\n",
		    scope);
}

/* Reads the active bundle of the selected scope. Returns false, without a message, on a failure. */
static bool
read_active(const struct call *call, struct row_active *ret)
{
	const struct resource_options *options = call->options;
	struct value row = VALUE_UNDEF;
	struct buf ignored = { 0 };
	enum exit_code code;

	client_capture_errors(&ignored);
	code = client_call(&options->client, call->arena, "bundle show",
	    scope_args(call->arena, selected_scope(call)), STR(""), &row);
	client_capture_errors(NULL);
	buf_fini(&ignored);
	row_active_read(row, ret);
	return code == EXIT_OK || code == EXIT_NOTFOUND;
}

/* Returns false if a command was not sent, or if a second request would only wait again. */
static bool
is_answer(enum exit_code code)
{
	return code != EXIT_USAGE && code != EXIT_UNREACHABLE && code != EXIT_UNKNOWN &&
	    code != EXIT_NOLEADER;
}

/* Runs a command that may change the active bundle, and ends by saying which one that is. JSON has
 * it as `active_bundle`. */
static enum exit_code
run_and_report_active(const struct call *call, enum exit_code (*run)(const struct call *))
{
	const struct resource_options *options = call->options;
	struct resource_options capturing = *options;
	struct value result = VALUE_UNDEF, summary = VALUE_NIL;
	struct call inner = *call;
	struct row_active active;
	struct buf text = { 0 };
	enum exit_code code = require_scope(call);

	if (code != EXIT_OK)
		return code;
	capturing.client.json_out = &result;
	inner.options = &capturing;
	code = run(&inner);
	if (options->confirm.is_precheck || !is_answer(code) || !read_active(call, &active)) {
		show_value(&options->client, result);
		return code;
	}
	if (active.known)
		summary = OBJECT(call->arena, { "region", value_string(active.region) },
		    { "namespace", row_text(active.namespace) },
		    { "version", wire_u64(call->arena, active.version) });
	if (result.tag == VALUE_OBJECT) {
		show_value(&options->client,
		    value_object_with(call->arena, result, value_string_c("active_bundle"),
			summary));
		return code;
	}
	describe_active(call, &active, &text);
	(code == EXIT_OK ? command_print : command_print_error)(&text);
	buf_fini(&text);
	return code;
}

/* Packs and verifies the bundle. The archive in `out` holds exactly the bytes
 * that were verified. */
[[nodiscard]] static enum err
pack_bundle(const struct call *call, const char *path, struct buf *out, struct diag *diag)
{
	const struct resource_options *options = call->options;
	struct bundle_options opts = { .clean = true, .v0 = options->v0 };
	enum err e;

	e = signing_verifier(call->arena, &options->signing, &opts.verifier, diag);
	if (e == OK && opts.verifier == NULL &&
	    (options->signing.alg != NULL || options->signing.scope != NULL ||
		options->signing.verification_key_id != NULL || options->signing.exclude.n > 0))
		return err_set(diag, ERR_INVAL,
		    "the signature verification flags require --verification-key");
	opts.unverified = opts.verifier == NULL;
	return e == OK ? bundle_pack_path(path, &opts, out, diag) : e;
}

static enum exit_code
push_bundle(const struct call *call)
{
	const struct resource_options *options = call->options;
	struct client_options client = options->client;
	const char *path = call->args[0];
	struct buf archive = { 0 };
	struct diag diag = { 0 };
	enum exit_code code = EXIT_OK;

	if (options->no_activate && rollout_flags_given(&options->confirm.rollout))
		return command_usage(call->command,
		    "--no-activate starts no rollout; pass the rollout flags to `regent bundle "
		    "activate` instead");
	if (client.timeout_ns == 0)
		client.timeout_ns = CONFIRM_TIMEOUT_S * NS_PER_S;
	if (pack_bundle(call, path, &archive, &diag) != OK) {
		buf_fini(&archive);
		return client_error_diag(EXIT_REFUSED, &diag);
	}
	confirm_print_ignored(call->arena, path);
	if (!options->no_activate)
		code = confirm_check_warnings(&options->confirm, &client, call->arena,
		    selected_scope(call), buf_str(&archive));
	if (code == EXIT_OK)
		code = confirm_and_call(&options->confirm, &client, call->arena, "bundle push",
		    resource_args(call,
			FIELDS({ "activate", value_bool(!options->no_activate) },
			    { "from", value_string_c(path) },
			    { "dry_run", value_bool(options->confirm.dry_run) })),
		    buf_str(&archive));
	buf_fini(&archive);
	return code;
}

static enum exit_code
run_bundle_source_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "REGION", "region", false },
		{ "NAMESPACE", "namespace", false },
		{ "URL", "source.url", false },
		{ "FOLDER", "source.folder", false },
		{ "REVISION", "revision", false },
		{ "SHA256", "sha256", false },
		{ "USER", "source.user", false },
		{ "TIME", "source.time", true },
		{ "ERROR", "error.text", false },
		{ "NOTE", "source.note", false },
		{ NULL, NULL, false },
	};
	const struct resource_options *options = call->options;
	enum exit_code code = scope_options_check(call->command, options->region, options->space);

	return code == EXIT_OK ? resource_list(call, "bundle source list", columns) : code;
}

static enum exit_code
run_bundle_source_set(const struct call *call)
{
	const struct resource_options *options = call->options;

	if (require_scope(call) != EXIT_OK)
		return EXIT_USAGE;
	return resource_call_and_print(call, "bundle source set",
	    FIELDS({ "url", value_string_c(call->args[0]) },
		{ "folder", wire_text_c(options->folder) },
		{ "every_ns", value_int(options->every_ns) }));
}

static enum exit_code
run_in_scope(const struct call *call, const char *cmd)
{
	const struct resource_options *options = call->options;

	if (require_scope(call) != EXIT_OK)
		return EXIT_USAGE;
	return resource_call_and_print(call, cmd,
	    FIELDS({ "approve", wire_text_c(options->confirm.rollout.approve) }));
}

static enum exit_code
run_bundle_source_delete(const struct call *call)
{
	return run_in_scope(call, "bundle source delete");
}

static enum exit_code
run_bundle_show(const struct call *call)
{
	return run_in_scope(call, "bundle show");
}

static enum exit_code
activate_bundle(const struct call *call)
{
	const struct resource_options *options = call->options;

	if (options->version == 0)
		return command_usage(call->command, "--version is required");
	return confirm_and_call(&options->confirm, &options->client, call->arena, "bundle activate",
	    resource_args(call, NO_FIELDS), STR(""));
}

static enum exit_code
roll_back_bundle(const struct call *call)
{
	return run_in_scope(call, "bundle rollback");
}

static enum exit_code
run_bundle_push(const struct call *call)
{
	return run_and_report_active(call, push_bundle);
}

static enum exit_code
run_bundle_activate(const struct call *call)
{
	return run_and_report_active(call, activate_bundle);
}

static enum exit_code
run_bundle_rollback(const struct call *call)
{
	return run_and_report_active(call, roll_back_bundle);
}

static enum exit_code
run_bundle_delete(const struct call *call)
{
	return run_in_scope(call, "bundle delete");
}

RESOURCE_COMMAND_ABOUT(bundle_push, "bundle push", "DIR|FILE.tar.gz", 1,
    "Validate, store and activate a bundle", push_table,
    "--region and --namespace select the bundle's scope: * for all regions, a region, or one "
    "namespace of a region. Each scope has its own versions, and an object gets the rules of its "
    "three scopes together; see regent help layers.\n\n" CONFIRM_ABOUT
    "\n\nThe controller also runs the bundle's tests, so the default timeout "
    "is 1m.");
const struct command command_bundle_source_set = {
	.name = "bundle source set",
	.arguments = "URL",
	.args_min = 1,
	.args_max = 1,
	.summary = "Poll a URL for the bundle of a scope",
	.about =
	    "The leader polls the URL, then validates, stores and activates each new bundle as "
	    "bundle push does. If a bundle cannot be fetched or is rejected, the active version is "
	    "kept. A version that an operator pushes, activates or rolls back to stays active "
	    "until the URL serves a new bundle. Credentials for the server come from the "
	    "controller's pull-servers setting.",
	.options = pull_table,
	.defaults = &resource_defaults,
	.options_size = sizeof(struct resource_options),
	.run = run_bundle_source_set,
};

RESOURCE_COMMAND(bundle_source_delete, "bundle source delete", "", 0,
    "Stop polling, and keep the active version", source_delete_table);
RESOURCE_COMMAND(bundle_source_list, "bundle source list", "", 0,
    "List bundle sources and their last errors", list_table);
RESOURCE_COMMAND(bundle_show, "bundle show", "", 0,
    "Show the active bundle version, or the one given by --version", one_version_table);
RESOURCE_COMMAND_ABOUT(bundle_activate, "bundle activate", "", 0,
    "Activate a stored bundle version", activate_table, CONFIRM_ABOUT);
RESOURCE_COMMAND(bundle_rollback, "bundle rollback", "", 0,
    "Roll back a scope to the bundle that it had before", version_table);
RESOURCE_COMMAND(bundle_delete, "bundle delete", "", 0,
    "Delete one bundle version, or all versions of a scope", delete_table);
