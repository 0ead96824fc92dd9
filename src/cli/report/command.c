/* regent report: compares Regent with the autoscalers that it observes. */
#include "cli/client/key_match.h"
#include "cli/report/render.h"

enum { REPORT_TIMEOUT_S = 60 };

struct report_options {
	struct client_options client;
	int64_t since_ns;
	const char *region, *namespace;
	unsigned output;
};

enum { OUTPUT_TEXT, OUTPUT_HTML };
static const char *const outputs[] = { "text", "html", NULL };

#define AT(field) offsetof(struct report_options, field)
static const struct option report_table[] = {
	{ "since", 0, OPTION_DURATION, AT(since_ns), "DURATION",
	    "Report on this period, such as 30m or 24h (default 7d)", NULL },
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION",
	    "Include only the targets of this region", NULL },
	{ "namespace", 'n', OPTION_TEXT, AT(namespace), "NAME",
	    "Include only the targets of this namespace", NULL },
	{ "output", 'o', OPTION_CHOICE, AT(output), "FORMAT", "Set the output format", outputs },
	CLIENT_OPTIONS,
	CLIENT_OPTION_STALE,
	{ 0 },
};
#undef AT

static const struct report_options defaults = {
	.client.timeout_ns = REPORT_TIMEOUT_S * NS_PER_S,
	.since_ns = 7 * 24 * 3600 * NS_PER_S,
};

static enum exit_code
run_report(const struct call *call)
{
	const struct report_options *options = call->options;
	struct client_options client = options->client;
	struct value report = VALUE_UNDEF;
	const char *key = NULL;
	struct buf out = { 0 };
	enum exit_code code;

	if (options->since_ns < NS_PER_S)
		return command_usage(call->command, "--since must be at least 1s");
	code = client_discover(&client, call->arena);
	if (code == EXIT_OK && call->n_args != 0)
		code = key_expand(&client, call->arena, call->args[0], "target list", &key);
	if (code == EXIT_OK)
		code = client_call(&client, call->arena, "report",
		    OBJECT(call->arena, { "target", wire_text_c(key) },
			{ "region", wire_text_c(options->region) },
			{ "namespace", wire_text_c(options->namespace) },
			{ "period_s", value_int(options->since_ns / NS_PER_S) }),
		    STR(""), &report);
	if (code != EXIT_OK)
		return code;
	if (key != NULL && value_to_double(show_value_at(report, "totals.targets")) == 0) {
		code = client_error(EXIT_NOTFOUND,
		    "no target %s was in observe mode in that period", key);
		key_print_suggestions(&client, call->arena, key, "target list");
	} else if (client.json) {
		show_value(&client, report);
	} else {
		report_render(call->arena, report, options->output == OUTPUT_HTML, &out);
		command_print(&out);
		buf_fini(&out);
	}
	return code;
}

const struct command command_report = {
	.name = "report",
	.arguments = "[KEY]",
	.args_max = 1,
	.summary = "Compare Regent with the autoscalers that it observes",
	.about =
	    "For targets in observe mode, shows what ran beside an estimate of what Regent would "
	    "have run: replica-hours, minutes below the needed capacity, and the largest "
	    "differences. Without a configured or local controller, it uses the installation in "
	    "kubectl's current context. It waits up to 60s by default.",
	.options = report_table,
	.defaults = &defaults,
	.options_size = sizeof(struct report_options),
	.run = run_report,
};
