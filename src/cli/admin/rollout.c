/* regent rollout: start, inspect and control progressive rollouts (replay,
 * shadow, canary) of a bundle version. */
#include "cli/admin/confirm.h"
#include "cli/client/scope_options.h"
#include "cli/rollout/summary.h"
#include "cli/rollout/wait.h"
#include "cli/core/unknown_value.h"

struct rollout_options {
	struct client_options client;
	const char *region, *space, *note;
	uint64_t if_revision; /* UINT64_MAX if unset */
	uint64_t version; /* 0 if unset */
	bool force;
	struct confirm_options confirm;
};

static const struct rollout_options defaults = { .if_revision = UINT64_MAX };

#define AT(field) offsetof(struct rollout_options, field)
/* clang-format off */
#define OPTIONS_WRITE \
	CLIENT_OPTIONS, \
	SCOPE_OPTIONS(struct rollout_options, "Select this region, or * for the bundle of all"), \
	OPTION_IF_REVISION(AT(if_revision))
#define OPTION_NOTE(help) { "note", 0, OPTION_TEXT, AT(note), "TEXT", help, NULL }
/* clang-format on */
#define OPTIONS_CONTROL OPTIONS_WRITE, OPTION_NOTE("Record a reason in the audit log")
/* clang-format off */
#define OPTION_VERSION \
	{ "version", 0, OPTION_ORDINAL, AT(version), "N", \
	    "Fail unless this version is being rolled out", NULL }
/* clang-format on */
#define OPTION_WAIT ROLLOUT_OPTION_WAIT(struct rollout_options, confirm.rollout)
#define OPTIONS_OVERRULE \
	OPTIONS_WRITE, OPTION_VERSION, OPTION_NOTE("Record a reason in the audit log (required)")

static const struct option start_table[] = { OPTIONS_CONTROL,
	CONFIRM_OPTIONS(struct rollout_options, confirm),
	ROLLOUT_OPTIONS(struct rollout_options, confirm.rollout), { 0 } };
static const struct option control_table[] = { OPTIONS_CONTROL, OPTION_VERSION, { 0 } };
static const struct option approve_table[] = { OPTIONS_OVERRULE, OPTION_WAIT, { 0 } };
static const struct option promote_table[] = { OPTIONS_OVERRULE, { 0 } };
static const struct option resume_table[] = { OPTIONS_CONTROL, OPTION_VERSION, OPTION_WAIT,
	{ "force", 0, OPTION_FLAG, AT(force), NULL,
	    "Advance to the next step regardless of the analysis (requires --note)", NULL },
	{ 0 } };
static const struct option status_table[] = { CLIENT_OPTIONS,
	SCOPE_OPTIONS(struct rollout_options,
	    "Limit to this region and its namespaces (default: all that you may see)"),
	OPTION_WAIT, CLIENT_OPTION_STALE, { 0 } };

static struct value
request_args(const struct call *call, uint64_t version)
{
	const struct rollout_options *options = call->options;
	struct arena *arena = call->arena;

	return OBJECT(arena, { "region", wire_text_c(options->region) },
	    { "namespace", wire_text_c(options->space) }, { "note", wire_text_c(options->note) },
	    { "next", options->force ? value_bool(true) : VALUE_UNDEF },
	    { "version", version == 0 ? VALUE_UNDEF : wire_u64(arena, version) },
	    { "if_revision",
		options->if_revision == UINT64_MAX ? VALUE_UNDEF :
						     wire_u64(arena, options->if_revision) });
}

static enum exit_code
run_start(const struct call *call)
{
	const struct rollout_options *options = call->options;
	const char *text = call->args[0];
	uint64_t version = client_parse_version(text);

	if (scope_options_require(call->command, options->region, options->space) != EXIT_OK)
		return EXIT_USAGE;
	if (*text == '0' || version == 0 || version > INT32_MAX)
		return command_usage(call->command, "invalid version %s; see regent bundle list",
		    text);
	return confirm_and_call(&options->confirm, &options->client, call->arena, "rollout start",
	    request_args(call, version), STR(""));
}

/* Sends the request that has the same name as the command. */
static enum exit_code
run_control(const struct call *call)
{
	const struct rollout_options *options = call->options;
	struct value result;
	enum exit_code code;

	if (scope_options_require(call->command, options->region, options->space) != EXIT_OK)
		return EXIT_USAGE;
	if (options->force && options->note == NULL)
		return command_usage(call->command, "--force requires --note");
	code = client_call(&options->client, call->arena, call->command->name,
	    request_args(call, options->version), STR(""), &result);
	if (code != EXIT_OK)
		return code;
	if (options->confirm.rollout.wait) /* A result that promotes has no step. */
		return rollout_wait(&options->client, call->arena,
		    value_object_with(call->arena, result, value_string_c("step"),
			row_enum_value(ROW_ENUM_step, ROW_STEP_ALL)));
	show_value(&options->client, result);
	return EXIT_OK;
}

/* Runs approve or promote. */
static enum exit_code
run_overrule(const struct call *call)
{
	const struct rollout_options *options = call->options;

	if (options->note == NULL || options->note[0] == '\0')
		return command_usage(call->command, "--note is required");
	return run_control(call);
}

static void
print_status(const struct client_options *client, struct arena *arena, struct value rows)
{
	struct value *items = arena_array(arena, rows.len, sizeof(*items));
	struct buf out = { 0 };

	for (uint32_t i = 0; i < rows.len; i++) {
		struct rollout_view view;

		rollout_view_read(rows.items[i], &view);
		buf_add_c(&out, i == 0 ? "" : "\n");
		if (unknown_values_write(&row_rollout_table, rows.items[i], NULL)) {
			items[i] = rows.items[i];
			buf_printf(&out, SCOPE_FMT ": ", SCOPE_ARG(view.scope));
			unknown_values_write(&row_rollout_table, rows.items[i], &out);
			continue;
		}
		items[i] = rollout_for_display(arena, &view.row);
		rollout_write_status(arena, &view, &out);
	}
	if (rows.len == 0)
		buf_add_c(&out, "no rollouts\n");
	if (client->json)
		show_value(client, value_array(items, rows.len));
	else
		command_print(&out);
	buf_fini(&out);
}

/* Waits for the rollout of the scope that the flags select, or else for the only one. */
static enum exit_code
wait_for_listed(const struct call *call, struct value rows)
{
	const struct rollout_options *options = call->options;

	for (uint32_t i = 0; i < rows.len; i++) {
		struct rollout_view view;

		rollout_view_read(rows.items[i], &view);
		if (options->region == NULL ?
			rows.len == 1 :
			scope_eq(view.scope, scope_from_options(options->region, options->space)))
			return rollout_wait(&options->client, call->arena, rows.items[i]);
	}
	if (rows.len == 0)
		return client_error(EXIT_NOTFOUND,
		    "there is no rollout to wait for; see `regent bundle list`");
	return command_usage(call->command,
	    options->region == NULL ?
		"several scopes have rollouts, so --wait requires --region" :
		"only namespaces of this region have rollouts, so --wait requires --namespace");
}

static enum exit_code
run_status(const struct call *call)
{
	const struct rollout_options *options = call->options;
	bool wait = options->confirm.rollout.wait;
	struct value rows;
	enum exit_code code;

	if (scope_options_check(call->command, options->region, options->space) != EXIT_OK)
		return EXIT_USAGE;
	if (wait && options->client.stale)
		return command_usage(call->command, "--wait cannot be combined with --stale");
	code = client_call(&options->client, call->arena, "rollout list", request_args(call, 0),
	    STR(""), &rows);
	if (code != EXIT_OK)
		return code;
	if (wait)
		return wait_for_listed(call, rows);
	print_status(&options->client, call->arena, rows);
	return EXIT_OK;
}

/* -- Command definitions -------------------------------------------------- */

#define ROLLOUT(ident, arguments_, n, summary_, about_, table, function) \
	const struct command command_rollout_##ident = { \
		.name = "rollout " #ident, \
		.arguments = arguments_, \
		.args_min = n, \
		.args_max = n, \
		.summary = summary_, \
		.about = about_, \
		.options = table, \
		.defaults = &defaults, \
		.options_size = sizeof(struct rollout_options), \
		.run = function, \
	}

ROLLOUT(start, "VERSION", 1, "Roll out a bundle version progressively",
    "A rollout has three steps. In replay, the leader backtests the version against the last 24 "
    "hours. In shadow, it evaluates the version alongside the active one without acting on the "
    "results. In canary, the version controls a subset of the objects. It is then activated for "
    "its whole scope. The rollout advances automatically, and stops and reverts to the active "
    "version if its decisions differ too much or the canary's outcomes get worse. See regent help "
    "rollout for the settings. " CONFIRM_ABOUT,
    start_table, run_start);
ROLLOUT(status, "", 0, "Show the progress and analysis of rollouts", NULL, status_table,
    run_status);
ROLLOUT(approve, "", 0, "Approve an intended large change, or one that lacks evidence",
    "The rollout resumes. The limits on differences and the stress tests no longer stop it, and an "
    "inconclusive step advances. Worse error rates, latency or rejections still roll the version "
    "back.",
    approve_table, run_overrule);
ROLLOUT(promote, "", 0, "Skip a rollout's remaining steps and activate its version",
    "The version is still watched, and a regression rolls it back.", promote_table, run_overrule);
ROLLOUT(pause, "", 0, "Pause a rollout at its current step",
    "The analysis continues while the rollout is paused and can still stop it.", control_table,
    run_control);
ROLLOUT(resume, "", 0, "Resume a paused rollout, or force it to the next step", NULL, resume_table,
    run_control);
ROLLOUT(abort, "", 0, "Abort a rollout and revert to the active version",
    "For a rollout that has failed or was rolled back, this dismisses the alert.", control_table,
    run_control);
