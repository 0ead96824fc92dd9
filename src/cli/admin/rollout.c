/* regent rollout: start, pause, resume, abort and inspect progressive rollouts
 * (replay, shadow, canary) of a bundle version. */
#include <inttypes.h>

#include "cli/admin/confirm.h"
#include "api/row/row.h"

struct rollout_options {
	struct client_options client;
	const char *region, *note;
	uint64_t if_revision; /* UINT64_MAX if unset */
	bool force;
	struct confirm_options confirm;
};

static const struct rollout_options defaults = { .if_revision = UINT64_MAX,
	.confirm = { .change = UINT64_MAX } };

#define AT(field) offsetof(struct rollout_options, field)
#define OPTIONS_CONTROL \
	CLIENT_OPTIONS, \
	    { "region", 'r', OPTION_TEXT, AT(region), "REGION", \
		    "Select this region", NULL }, \
	    OPTION_IF_REVISION(AT(if_revision)), \
	{ \
		"note", 'n', OPTION_TEXT, AT(note), "TEXT", \
		    "Record a reason in the audit log", NULL \
	}

static const struct option start_table[] = { OPTIONS_CONTROL,
	CONFIRM_OPTIONS(struct rollout_options, confirm), { 0 } };
static const struct option control_table[] = { OPTIONS_CONTROL, { 0 } };
static const struct option resume_table[] = { OPTIONS_CONTROL,
	{ "force", 0, OPTION_FLAG, AT(force), NULL,
	    "Advance to the next step regardless of the analysis (requires --note)",
	    NULL },
	{ 0 } };
static const struct option status_table[] = { CLIENT_OPTIONS,
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION",
	    "Limit to this region (default: all regions)", NULL },
	CLIENT_OPTION_STALE, { 0 } };

static struct value
request_args(const struct call *call, uint64_t version)
{
	const struct rollout_options *options = call->options;
	struct arena *arena = call->arena;

	return wire_object(arena,
	    (struct wire_field[]){ { "region", wire_text_c(options->region) },
		{ "note", wire_text_c(options->note) },
		{ "next", options->force ? value_bool(true) : VALUE_UNDEF },
		{ "version",
		    version == 0 ? VALUE_UNDEF : wire_u64(arena, version) },
		{ "if_revision",
		    options->if_revision == UINT64_MAX ?
			VALUE_UNDEF :
			wire_u64(arena, options->if_revision) },
		{ NULL, VALUE_UNDEF } });
}

static enum exit_code
run_start(const struct call *call)
{
	const struct rollout_options *options = call->options;
	const char *text = call->args[0];
	uint64_t version = client_parse_version(text);

	if (options->region == NULL)
		return command_usage(call->command, "--region is required");
	if (*text == '0' || version == 0 || version > INT32_MAX)
		return command_usage(call->command,
		    "invalid version %s; see regent bundle list",
		    text);
	return confirm_and_call(&options->confirm, &options->client, call->arena,
	    "rollout start", request_args(call, version), STR(""));
}

/* Runs pause, resume or abort. The request has the same name as the command. */
static enum exit_code
run_control(const struct call *call)
{
	const struct rollout_options *options = call->options;
	struct value result;
	enum exit_code code;

	if (options->region == NULL)
		return command_usage(call->command, "--region is required");
	if (options->force && options->note == NULL)
		return command_usage(call->command, "--force requires --note");
	code = client_call(&options->client, call->arena, call->command->name,
	    request_args(call, 0), STR(""), &result);
	if (code == EXIT_OK)
		show_value(&options->client, result);
	return code;
}

/* -- Status --------------------------------------------------------------- */

#define REGION_STATUS(FIELD) \
	FIELD(region, STR, REQUIRED, "region name") \
	FIELD(active, U64, REQUIRED, "the region's active version")
WIRE_STRUCT(region_status, REGION_STATUS)
#define EXAMPLE(FIELD) \
	FIELD(key, STR, REQUIRED, "targets only") \
	FIELD##_AS(active, "now", ANY, REQUIRED, \
	    "replicas from the active version") \
	FIELD##_AS(candidate, "then", ANY, REQUIRED, \
	    "replicas from the candidate, or its error")
WIRE_STRUCT(example, EXAMPLE)

static void
add_phase(const struct row_rollout *r, uint64_t active, struct buf *out)
{
	const char *step = row_enum_name(ROW_ENUM_step, (int)r->step);

	switch (r->phase) {
	case ROW_DONE:
		buf_add_c(out, "active since ");
		show_time(value_int(r->since), out);
		buf_add_byte(out, '\n');
		return;
	case ROW_STOPPED:
		buf_printf(out, "stopped at %s: " STR_FMT, step,
		    STR_ARG(r->reason));
		break;
	case ROW_IN_PROGRESS:
	case ROW_WAITING:
		buf_printf(out, "%s, %s", step,
		    r->phase == ROW_IN_PROGRESS ? "in progress" : "paused");
		if (r->step != ROW_STEP_REPLAY)
			buf_printf(out, ", %" PRIu64 " of %" PRIu64 " s",
			    r->comparison.seconds,
			    r->step == ROW_STEP_SHADOW ? r->rules.shadow_s :
							 r->rules.canary_s);
		break;
	}
	buf_printf(out, "; version %" PRIu64 " is active\n", active);
}

static void
add_comparison(const struct row_rollout_comparison *c, const char *indent,
    struct buf *out)
{
	uint64_t ticks = MAX(c->ticks, (uint64_t)1);

	if (c->targets != 0)
		buf_printf(out,
		    "%stargets: %.1f%% of decisions differ; candidate %" PRIu64
		    " replicas, current %" PRIu64 "\n",
		    indent, 100.0 * (double)c->differing / (double)c->targets,
		    c->candidate / ticks, c->active / ticks);
	if (c->circuits != 0)
		buf_printf(out,
		    "%scircuits: candidate opens %.1f%% that are currently "
		    "closed\n", indent,
		    100.0 * (double)c->opened / (double)c->circuits);
	if (c->failed != 0)
		buf_printf(out, "%sevaluation errors: %.1f%%\n", indent,
		    100.0 * (double)c->failed /
			(double)(c->targets + c->circuits));
}

static void
add_examples(struct value examples, struct buf *out)
{
	for (uint32_t i = 0; examples.tag == VALUE_ARRAY && i < examples.len;
	     i++) {
		struct example example;

		example_read(examples.items[i], &example);
		buf_printf(out, "  " STR_FMT ": current ", STR_ARG(example.key));
		show_text(example.active, out);
		buf_add_c(out, ", candidate ");
		show_text(example.candidate, out);
		buf_add_byte(out, '\n');
	}
}

static void
add_event(const char *event, int64_t time, struct str by, struct str note,
    struct buf *out)
{
	buf_printf(out, "  %s ", event);
	show_time(value_int(time), out);
	if (by.len != 0)
		buf_printf(out, " by " STR_FMT, STR_ARG(by));
	if (note.len != 0)
		buf_printf(out, ": " STR_FMT, STR_ARG(note));
	buf_add_byte(out, '\n');
}

/* Appends who started the rollout and the result of each step. */
static void
add_history(const struct row_rollout *r, struct buf *out)
{
	struct value steps = r->completed_steps;

	add_event("started", r->time, r->user, r->note, out);
	for (uint32_t i = 0; steps.tag == VALUE_ARRAY && i < steps.len; i++) {
		struct row_rollout_step step;

		row_rollout_step_read(steps.items[i], &step);
		buf_printf(out, "  %s for %" PRIu64 " s",
		    row_enum_name(ROW_ENUM_step, (int)step.step),
		    step.comparison.seconds);
		if (step.comparison.ticks == 0)
			buf_add_c(out, ": no data to compare");
		if (step.reason.len != 0)
			buf_printf(out, " stopped: " STR_FMT,
			    STR_ARG(step.reason));
		buf_add_byte(out, '\n');
		add_comparison(&step.comparison, "    ", out);
		if (step.user.len != 0)
			add_event("  advanced", step.until, step.user,
			    step.note, out);
	}
	if (r->phase == ROW_STOPPED)
		add_event("stopped", r->phase_changed, STR(""), STR(""), out);
}

static enum exit_code
run_status(const struct call *call)
{
	const struct rollout_options *options = call->options;
	struct value rows;
	struct buf out = { 0 };
	enum exit_code code = client_call(&options->client, call->arena,
	    "rollout list", request_args(call, 0), STR(""), &rows);

	if (code != EXIT_OK)
		return code;
	if (options->client.json) {
		show_value(&options->client, rows);
		return EXIT_OK;
	}
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_rollout rollout;
		struct region_status region;

		row_rollout_read(rows.items[i], &rollout);
		region_status_read(rows.items[i], &region);
		buf_printf(&out, STR_FMT ": version %" PRIu64 ": ",
		    STR_ARG(region.region), rollout.version);
		add_phase(&rollout, region.active, &out);
		add_comparison(&rollout.comparison, "  ", &out);
		add_examples(rollout.comparison.examples, &out);
		add_history(&rollout, &out);
	}
	if (rows.len == 0)
		buf_add_c(&out, "no rollouts\n");
	command_print(&out);
	buf_fini(&out);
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
    "A rollout has three steps. In replay, the leader backtests the version "
    "against the last 24 hours. In shadow, it evaluates the version "
    "alongside the active one without acting on the results. In canary, the "
    "version controls a subset of the objects. It is then activated for the "
    "whole region. The rollout advances automatically, and stops and reverts "
    "to the active version if the results diverge too much. See regent help "
    "rollout for the settings. " CONFIRM_ABOUT,
    start_table, run_start);
ROLLOUT(status, "", 0, "Show the progress and analysis of rollouts", NULL,
    status_table, run_status);
ROLLOUT(pause, "", 0, "Pause a rollout at its current step",
    "The analysis continues while the rollout is paused and can still stop it.",
    control_table, run_control);
ROLLOUT(resume, "", 0, "Resume a paused rollout, or force it to the next step",
    NULL, resume_table, run_control);
ROLLOUT(abort, "", 0, "Abort a rollout and revert to the active version", NULL,
    control_table, run_control);
