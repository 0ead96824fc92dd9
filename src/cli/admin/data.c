/* regent data: manage the external data documents that policies read as
 * data.external. */
#include <stdio.h>

#include "cli/admin/confirm.h"
#include "cli/client/scope_options.h"

enum { DOCUMENT_BYTES_MAX = 1 << 20 };

struct data_options {
	struct client_options client;
	struct confirm_options confirm;
	const char *region, *space, *note, *approve;
	uint64_t limit, version;
	uint64_t if_revision; /* UINT64_MAX if unset */
	int64_t every_ns;
	bool new_region, purge;
};

#define AT(field) offsetof(struct data_options, field)
/* clang-format off */
#define OPTIONS_SCOPE \
	SCOPE_OPTIONS(struct data_options, "Select this region (default: *, for all regions)")
#define OPTION_NOTE \
	{ "note", 0, OPTION_TEXT, AT(note), "TEXT", \
	    "Record a reason in the audit log", NULL }
#define OPTION_VERSION(help) { "version", 0, OPTION_NUMBER, AT(version), "N", help, NULL }
#define CHANGE_OPTIONS \
	CLIENT_OPTIONS, OPTIONS_SCOPE, OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, \
	CONFIRM_OPTION_STRICT(struct data_options, confirm), \
	{ "dry-run", 0, OPTION_FLAG, AT(confirm.dry_run), NULL, \
	    "Show the effect on decisions, and change nothing", NULL }, \
	{ "approve", 0, OPTION_TEXT, AT(approve), "REASON", \
	    "Apply the change even if it would be held", NULL }
/* clang-format on */

static const struct option list_table[] = { CLIENT_OPTIONS,
	SCOPE_OPTIONS(struct data_options, "Select this region, or * (default: all scopes)"),
	{ "limit", 'l', OPTION_NUMBER, AT(limit), "N", "Show at most N rows (default all)", NULL },
	CLIENT_OPTION_STALE, { 0 } };
static const struct option history_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE, CLIENT_OPTION_STALE,
	{ 0 } };
static const struct option show_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_VERSION("Show this version (default: the active one)"), CLIENT_OPTION_STALE, { 0 } };
static const struct option rollback_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_VERSION("Return to this version (default: the previous one)"),
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, { 0 } };
static const struct option approve_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_VERSION("Fail unless this version is the held one"),
	OPTION_IF_REVISION(AT(if_revision)),
	{ "note", 0, OPTION_TEXT, AT(note), "TEXT", "Record a reason in the audit log (required)",
	    NULL },
	{ 0 } };
static const struct option reject_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_VERSION("Fail unless this version is the held one"),
	OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE, { 0 } };
static const struct option delete_table[] = { CHANGE_OPTIONS,
	{ "purge", 0, OPTION_FLAG, AT(purge), NULL,
	    "Also remove all versions, which cannot be undone", NULL },
	{ 0 } };
static const struct option put_table[] = { CHANGE_OPTIONS, OPTION_NEW_REGION(AT(new_region)),
	{ 0 } };
static const struct option pull_table[] = { CLIENT_OPTIONS, OPTIONS_SCOPE,
	OPTION_NEW_REGION(AT(new_region)), OPTION_IF_REVISION(AT(if_revision)), OPTION_NOTE,
	{ "interval", 0, OPTION_DURATION, AT(every_ns), "DURATION",
	    "Poll at this interval, such as 30s, 5m or 1h (default 5m)", NULL },
	{ 0 } };

static const struct data_options defaults = {
	.every_ns = 300 * NS_PER_S,
	.if_revision = UINT64_MAX,
};

/* Returns the request arguments from the flags and PATH, merged with `extra`. */
static struct value
request_args(const struct call *call, struct value extra)
{
	const struct data_options *options = call->options;
	struct value args = OBJECT(call->arena, { "region", wire_text_c(options->region) },
	    { "namespace", wire_text_c(options->space) }, { "note", wire_text_c(options->note) },
	    { "approve", wire_text_c(options->approve) },
	    { "purge", options->purge ? value_bool(true) : VALUE_UNDEF },
	    { "version",
		options->version == 0 ? VALUE_UNDEF : wire_u64(call->arena, options->version) },
	    { "create_region", options->new_region ? value_bool(true) : VALUE_UNDEF },
	    { "if_revision",
		options->if_revision == UINT64_MAX ? VALUE_UNDEF :
						     wire_u64(call->arena, options->if_revision) },
	    { "path", wire_text_c(call->n_args == 0 ? NULL : call->args[0]) });

	return value_merge(call->arena, args, extra);
}

static enum exit_code
call_and_print(const struct call *call, const char *cmd, struct value extra, struct str body)
{
	const struct data_options *options = call->options;
	struct value result;
	enum exit_code code = client_call(&options->client, call->arena, cmd,
	    request_args(call, extra), body, &result);

	if (code == EXIT_OK)
		show_value(&options->client, result);
	return code;
}

/* Sends a put or deletion. The hold takes the place of a prompt. */
static enum exit_code
call_change(const struct call *call, const char *cmd, struct value extra, struct str body)
{
	const struct data_options *options = call->options;
	struct confirm_options confirm = options->confirm;
	struct client_options client = options->client;

	if (options->approve != NULL && options->approve[0] == '\0')
		return command_usage(call->command, "--approve needs a reason");
	confirm.yes = true;
	if (client.timeout_ns == 0)
		client.timeout_ns = CONFIRM_TIMEOUT_S * NS_PER_S;
	return confirm_and_call(&confirm, &client, call->arena, cmd,
	    value_object_with(call->arena, request_args(call, extra), value_string_c("dry_run"),
		value_bool(confirm.dry_run)),
	    body);
}

/* Detects a Rego reference given as PATH. It would be stored as a single path
 * segment that no policy reads. */
static bool
is_reference(const struct call *call)
{
	return str_starts_with(str_from_c(call->args[0]), STR("data."));
}

static enum exit_code
reject_reference(const struct call *call)
{
	return command_usage(call->command,
	    "invalid PATH %s: use a slash-separated path below data.external, such as "
	    "services/degraded",
	    call->args[0]);
}

static enum exit_code
run_data_put(const struct call *call)
{
	const char *file = call->args[1];
	bool is_stdin = strcmp(file, "-") == 0;
	struct str text;
	enum exit_code code;

	if (is_reference(call))
		return reject_reference(call);
	code = client_read_file(call->arena, file, DOCUMENT_BYTES_MAX, &text);
	if (code != EXIT_OK)
		return code;
	return call_change(call, "data put",
	    OBJECT(call->arena, { "from", value_string_c(is_stdin ? "(standard input)" : file) }),
	    text);
}

static enum exit_code
run_data_source_set(const struct call *call)
{
	const struct data_options *options = call->options;

	if (is_reference(call))
		return reject_reference(call);
	return call_and_print(call, "data source set",
	    OBJECT(call->arena, { "url", value_string_c(call->args[1]) },
		{ "every_ns", value_int(options->every_ns) }),
	    STR(""));
}

static enum exit_code
run_data_show(const struct call *call)
{
	return call_and_print(call, "data show", VALUE_UNDEF, STR(""));
}

static enum exit_code
run_data_delete(const struct call *call)
{
	return call_change(call, "data delete", value_object_from(NULL, 0), STR(""));
}

static enum exit_code
run_data_rollback(const struct call *call)
{
	return call_and_print(call, "data rollback", VALUE_UNDEF, STR(""));
}

static enum exit_code
run_data_approve(const struct call *call)
{
	const struct data_options *options = call->options;

	if (options->note == NULL || options->note[0] == '\0')
		return command_usage(call->command, "--note is required");
	return call_and_print(call, "data approve", VALUE_UNDEF, STR(""));
}

static enum exit_code
run_data_reject(const struct call *call)
{
	return call_and_print(call, "data reject", VALUE_UNDEF, STR(""));
}

static enum exit_code
run_data_history(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "VERSION", "version", false },
		{ "STATUS", "status", false },
		{ "CHANGE", "change", false },
		{ "BYTES", "size", false },
		{ "USER", "user", false },
		{ "TIME", "time", true },
		{ "NOTE", "note", false },
		{ "APPROVAL", "approval", false },
		{ NULL, NULL, false },
	};
	const struct data_options *options = call->options;
	struct value rows;
	enum exit_code code = client_call(&options->client, call->arena, "data history",
	    request_args(call, VALUE_UNDEF), STR(""), &rows);

	if (code == EXIT_OK)
		show_rows(&options->client, rows, columns);
	return code;
}

static enum exit_code
run_data_list(const struct call *call)
{
	static const struct show_column columns[] = {
		{ "REGION", "region", false },
		{ "NAMESPACE", "namespace", false },
		{ "PATH", "path", false },
		{ "VERSION", "version", false },
		{ "HELD", "held.version", false },
		{ "REVISION", "revision", false },
		{ "BYTES", "size", false },
		{ "USER", "user", false },
		{ "TIME", "time", true },
		{ "SOURCE", "source.url", false },
		{ "ERROR", "error.text", false },
		{ "NOTE", "note", false },
		{ NULL, NULL, false },
	};
	const struct data_options *options = call->options;
	struct client_rows rows;
	enum exit_code code = client_list(&options->client, call->arena, "data list",
	    request_args(call, VALUE_UNDEF), options->limit, &rows);

	if (code == EXIT_OK)
		show_rows(&options->client, rows.all, columns);
	return code;
}

/* -- Command definitions -------------------------------------------------- */

static enum exit_code
check_scope(const struct call *call)
{
	const struct data_options *options = call->options;

	return scope_options_check(call->command, options->region, options->space);
}

#define ABOUT_DATA \
	"Data documents hold slowly changing external data, such as calendars " \
	"or lists of degraded services. Policies read the document at PATH " \
	"a/b as data.external.a.b. A bundle reads the documents of its own " \
	"scope, and then those of outer scopes; a namespace's bundle reads outer " \
	"ones only under shared/. The tests of the scope's active bundle run " \
	"against a document before it is stored. If a test fails or the " \
	"document conflicts with a rule, the document is rejected and the " \
	"previous one is kept. " ABOUT_HOLD
#define ABOUT_HOLD \
	"A dry run compares the decisions before and after the change. A change that would " \
	"collapse a target, open a circuit or break an evaluation is held: " \
	"it is stored without effect until data approve, and the command fails. " \
	"The default timeout is 1m."

#define DATA(ident, words, arguments_, n, summary_, about_, table) \
	static enum exit_code check_and_run_##ident(const struct call *call) \
	{ \
		return check_scope(call) == EXIT_OK ? run_##ident(call) : EXIT_USAGE; \
	} \
	const struct command command_##ident = { \
		.name = words, \
		.arguments = arguments_, \
		.args_min = n, \
		.args_max = n, \
		.summary = summary_, \
		.about = about_, \
		.options = table, \
		.defaults = &defaults, \
		.options_size = sizeof(struct data_options), \
		.run = check_and_run_##ident, \
	}

DATA(data_put, "data put", "PATH FILE", 2, "Create or replace a data document from JSON or YAML",
    ABOUT_DATA, put_table);
DATA(data_source_set, "data source set", "PATH URL", 2, "Poll a URL for a data document",
    "The leader polls the URL, then validates and stores the response as data put does. If a fetch "
    "fails or the document is too large or rejected, the last good document is kept and data list "
    "shows the error. data put or data delete on the same path stops the polling.",
    pull_table);
DATA(data_list, "data list", "", 0, "List data documents",
    "Lists the documents of a region and of its namespaces, or without --region those of all "
    "scopes. With --namespace, it also lists the documents of outer scopes under shared/, "
    "which the namespace's bundle can read.",
    list_table);
DATA(data_show, "data show", "PATH", 1, "Show a data document", NULL, show_table);
DATA(data_delete, "data delete", "PATH", 1, "Delete a data document",
    "The path becomes undefined for policies. If a policy's result is then undefined, the previous "
    "decision stays in effect. data rollback undoes a deletion. " ABOUT_HOLD,
    delete_table);
DATA(data_history, "data history", "PATH", 1, "List the versions of a data document", NULL,
    history_table);
DATA(data_rollback, "data rollback", "PATH", 1, "Return to an earlier version of a data document",
    "A rollback takes effect at once, without tests or a dry run, and also undoes a deletion. It "
    "restores the capacity that was removed since the last change. For a polled document, it stays "
    "in force until the URL serves new content.",
    rollback_table);
DATA(data_approve, "data approve", "PATH", 1, "Activate the held version of a data document",
    "--version is required if another held version was dropped in the last day, unless you "
    "submitted this one yourself.",
    approve_table);
DATA(data_reject, "data reject", "PATH", 1, "Drop the held version of a data document",
    "Polled content is not submitted again until it changes.", reject_table);
