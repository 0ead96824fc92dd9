/* The commands of versions that go out in steps: rollout start, status ... */
#include <inttypes.h>

#include "cli/admin/confirm.h"
#include "api/row/row.h"

struct rollout_options {
	struct client_options client;
	const char *region, *note;
	uint64_t if_revision; /* UINT64_MAX = not said */
	bool force;
	struct careful_options careful;
};

static const struct rollout_options defaults = { .if_revision = UINT64_MAX,
	.careful = { .change = UINT64_MAX } };

#define AT(field) offsetof(struct rollout_options, field)
#define OPTIONS_TURN \
	CLIENT_OPTIONS, \
	    { "region", 'r', OPTION_TEXT, AT(region), "REGION", \
		    "Select this region", NULL }, \
	    OPTION_IF_REVISION(AT(if_revision)), \
	{ \
		"note", 'n', OPTION_TEXT, AT(note), "TEXT", \
		    "Record a reason in the audit log", NULL \
	}

static const struct option start_table[] = { OPTIONS_TURN,
	CAREFUL_OPTIONS(struct rollout_options, careful), { 0 } };
static const struct option turn_table[] = { OPTIONS_TURN, { 0 } };
static const struct option resume_table[] = { OPTIONS_TURN,
	{ "force", 0, OPTION_FLAG, AT(force), NULL,
	    "Advance to the next step regardless of the analysis (requires --note)",
	    NULL },
	{ 0 } };
static const struct option status_table[] = { CLIENT_OPTIONS,
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION",
	    "Limit to this region (default: all regions)", NULL },
	CLIENT_OPTION_STALE, { 0 } };

static struct value
arguments(const struct call *call, uint64_t version)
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
	uint64_t version = client_version(text);

	if (options->region == NULL)
		return command_usage(call->command, "--region is missing");
	if (*text == '0' || version == 0 || version > INT32_MAX)
		return command_usage(call->command,
		    "%s is no version: bundle list "
		    "has their numbers",
		    text);
	return careful_call(&options->careful, &options->client, call->arena,
	    "rollout start", arguments(call, version), STR(""));
}

/* "rollout pause" and the like, as controllers call them, too. */
static enum exit_code
run_turn(const struct call *call)
{
	const struct rollout_options *options = call->options;
	struct value result;
	enum exit_code code;

	if (options->region == NULL)
		return command_usage(call->command, "--region is missing");
	if (options->force && options->note == NULL)
		return command_usage(call->command, "--force needs a --note");
	code = client_call(&options->client, call->arena, call->command->name,
	    arguments(call, 0), STR(""), &result);
	if (code == EXIT_OK)
		show_value(&options->client, result);
	return code;
}

/* -- how they stand ------------------------------------------------------------- */

#define SHOWN(FIELD) \
	FIELD(region, STR, REQUIRED, "where") \
	FIELD(active, U64, REQUIRED, "the version that decides there")
WIRE_STRUCT(shown, SHOWN)
#define EXAMPLE(FIELD) \
	FIELD(key, STR, REQUIRED, "of a target") \
	FIELD(now, ANY, REQUIRED, "replicas that are asked for") \
	FIELD(then, ANY, REQUIRED, \
	    "the same by the new version, or its failure")
WIRE_STRUCT(example, EXAMPLE)

static void
add_course(const struct row_rollout *r, uint64_t active, struct buf *out)
{
	const char *step = row_word(ROW_WORDS_step, (int)r->step);

	switch (r->course) {
	case ROW_DONE:
		buf_add_c(out, "decides for all since ");
		show_time(value_int(r->since), out);
		buf_add_byte(out, '\n');
		return;
	case ROW_STOPPED:
		buf_printf(out, "stopped at %s: " STR_FMT, step,
		    STR_ARG(r->reason));
		break;
	case ROW_GOING:
	case ROW_WAITING:
		buf_printf(out, "%s, %s", step,
		    row_word(ROW_WORDS_course, (int)r->course));
		if (r->step != ROW_STEP_REPLAY)
			buf_printf(out, ", %" PRIu64 " of %" PRIu64 " s",
			    r->compared.seconds,
			    r->step == ROW_STEP_SHADOW ? r->release.shadow_s :
							 r->release.canary_s);
		break;
	}
	buf_printf(out, "; version %" PRIu64 " decides\n", active);
}

static void
add_compared(const struct row_rollout_comparison *c, const char *indent, struct buf *out)
{
	uint64_t ticks = MAX(c->ticks, (uint64_t)1);

	if (c->targets != 0)
		buf_printf(out,
		    "%stargets: decides otherwise in %.3g %%, asks for %" PRIu64
		    " replicas, and what decides for %" PRIu64 "\n",
		    indent, 100.0 * (double)c->differ / (double)c->targets,
		    c->then / ticks, c->now / ticks);
	if (c->circuits != 0)
		buf_printf(out,
		    "%scircuits: opens %.3g %% that stay closed now\n", indent,
		    100.0 * (double)c->opened / (double)c->circuits);
	if (c->failed != 0)
		buf_printf(out, "%sfailed: %.3g %%\n", indent,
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
		buf_printf(out, "  " STR_FMT ": ", STR_ARG(example.key));
		show_text(example.now, out);
		buf_add_c(out, " now, then ");
		show_text(example.then, out);
		buf_add_byte(out, '\n');
	}
}

static void
add_by(const char *what, int64_t time, struct str by, struct str note,
    struct buf *out)
{
	buf_printf(out, "  %s ", what);
	show_time(value_int(time), out);
	if (by.len != 0)
		buf_printf(out, " by " STR_FMT, STR_ARG(by));
	if (note.len != 0)
		buf_printf(out, ": " STR_FMT, STR_ARG(note));
	buf_add_byte(out, '\n');
}

/* Who began it, and what became of each step. */
static void
add_story(const struct row_rollout *r, struct buf *out)
{
	struct value steps = r->passed;

	add_by("begun", r->time, r->by, r->note, out);
	for (uint32_t i = 0; steps.tag == VALUE_ARRAY && i < steps.len; i++) {
		struct row_rollout_step passed;

		row_rollout_step_read(steps.items[i], &passed);
		buf_printf(out, "  %s of %" PRIu64 " s",
		    row_word(ROW_WORDS_step, (int)passed.step),
		    passed.compared.seconds);
		if (passed.compared.ticks == 0)
			buf_add_c(out, ": there was nothing to compare");
		if (passed.reason.len != 0)
			buf_printf(out, " stopped: " STR_FMT,
			    STR_ARG(passed.reason));
		buf_add_byte(out, '\n');
		add_compared(&passed.compared, "    ", out);
		if (passed.by.len != 0)
			add_by("  let go on", passed.until, passed.by,
			    passed.note, out);
	}
	if (r->course == ROW_STOPPED)
		add_by("stopped", r->turned, STR(""), STR(""), out);
}

static enum exit_code
run_status(const struct call *call)
{
	const struct rollout_options *options = call->options;
	struct value rows;
	struct buf out = { 0 };
	enum exit_code code = client_call(&options->client, call->arena,
	    "rollout list", arguments(call, 0), STR(""), &rows);

	if (code != EXIT_OK)
		return code;
	if (options->client.json) {
		show_value(&options->client, rows);
		return EXIT_OK;
	}
	for (uint32_t i = 0; i < rows.len; i++) {
		struct row_rollout rollout;
		struct shown shown;

		row_rollout_read(rows.items[i], &rollout);
		shown_read(rows.items[i], &shown);
		buf_printf(&out, STR_FMT ": version %" PRIu64 ": ",
		    STR_ARG(shown.region), rollout.version);
		add_course(&rollout, shown.active, &out);
		add_compared(&rollout.compared, "  ", &out);
		add_examples(rollout.compared.examples, &out);
		add_story(&rollout, &out);
	}
	if (rows.len == 0)
		buf_add_c(&out, "no version is on its way\n");
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}

/* -- the commands --------------------------------------------------------------- */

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
    "rollout for the settings. " CAREFUL_ABOUT,
    start_table, run_start);
ROLLOUT(status, "", 0, "Show the progress and analysis of rollouts", NULL,
    status_table, run_status);
ROLLOUT(pause, "", 0, "Pause a rollout at its current step",
    "The analysis continues while the rollout is paused and can still stop it.",
    turn_table, run_turn);
ROLLOUT(resume, "", 0, "Resume a paused rollout, or force it to the next step",
    NULL, resume_table, run_turn);
ROLLOUT(abort, "", 0, "Abort a rollout and revert to the active version", NULL,
    turn_table, run_turn);
