/* regent bundle diff: what one version of a bundle says that another does not. */
#include <inttypes.h>

#include "base/text_diff.h"
#include "cli/backtest/replay.h"
#include "api/row/row.h"

struct diff_options {
	struct client_options client;
	const char *region;
	bool text;
};

static const struct option diff_table[] = {
	{ "region", 'r', OPTION_TEXT, offsetof(struct diff_options, region),
	    "REGION", "Compare bundles of this region", NULL },
	{ "text", 0, OPTION_FLAG, offsetof(struct diff_options, text), NULL,
	    "Show only the file differences and skip the backtest", NULL },
	CLIENT_OPTIONS,
	CLIENT_OPTION_STALE,
	{ 0 },
};

static const struct diff_options defaults = { .region = NULL };

/* -- the versions --------------------------------------------------------------- */

/* The one that decides. */
static enum exit_code
active_version(const struct call *call, uint64_t *ret)
{
	const struct diff_options *options = call->options;
	struct row_active active;
	struct value result;
	enum exit_code code = client_call(&options->client, call->arena,
	    "bundle show",
	    wire_object(call->arena,
		(struct wire_field[]){
		    { "region", value_string_c(options->region) },
		    { NULL, VALUE_UNDEF } }),
	    STR(""), &result);

	row_active_read(code == EXIT_OK ? result : VALUE_UNDEF, &active);
	*ret = active.version;
	return code;
}

/* Its files: an object of texts. */
static enum exit_code
read_files(const struct call *call, uint64_t version, struct value *ret)
{
	const struct diff_options *options = call->options;

	return client_call(&options->client, call->arena, "board files",
	    wire_object(call->arena,
		(struct wire_field[]){
		    { "region", value_string_c(options->region) },
		    { "version", wire_u64(call->arena, version) },
		    { NULL, VALUE_UNDEF } }),
	    STR(""), ret);
}

/* -- what differs ------------------------------------------------------------------ */

static struct str
text_of(struct value files, struct value name)
{
	struct value text = value_get(files, name);

	return text.tag == VALUE_STRING ? value_str(text) : STR("");
}

/* The file as `diff -u` shows it; nothing where it is the same. */
static void
write_file(struct value name, struct value was, uint64_t from, struct value is,
    uint64_t to, struct buf *out)
{
	struct buf hunks = { 0 };

	diff_lines(text_of(was, name), text_of(is, name), &hunks);
	if (hunks.len != 0) {
		if (value_defined(value_get(was, name)))
			buf_printf(out, "--- %" PRIu64 "/" STR_FMT "\n", from,
			    STR_ARG(value_str(name)));
		else
			buf_add_c(out, "--- /dev/null\n");
		if (value_defined(value_get(is, name)))
			buf_printf(out, "+++ %" PRIu64 "/" STR_FMT "\n", to,
			    STR_ARG(value_str(name)));
		else
			buf_add_c(out, "+++ /dev/null\n");
		buf_add_str(out, buf_str(&hunks));
	}
	buf_fini(&hunks);
}

static void
write_all(const struct call *call, struct value was, uint64_t from,
    struct value is, uint64_t to, struct buf *out)
{
	struct value names = value_merge(call->arena, was, is);

	for (uint32_t i = 0; names.tag == VALUE_OBJECT && i < names.len; i++)
		write_file(names.pairs[i].key, was, from, is, to, out);
}

static enum exit_code
run_bundle_diff(const struct call *call)
{
	const struct diff_options *options = call->options;
	struct value was, is, replayed = VALUE_UNDEF;
	uint64_t from = client_version(call->args[0]);
	uint64_t to = call->n_args > 1 ? client_version(call->args[1]) : 0;
	struct buf out = { 0 }, effects = { 0 };
	enum exit_code code = EXIT_OK;

	if (options->region == NULL)
		return command_usage(call->command, "--region is missing");
	if (from == 0 || (call->n_args > 1 && to == 0))
		return command_usage(call->command, "a version is a number");
	if (to == 0)
		code = active_version(call, &to);
	if (code == EXIT_OK)
		code = read_files(call, from, &was);
	if (code == EXIT_OK)
		code = read_files(call, to, &is);
	if (code != EXIT_OK)
		return code;
	write_all(call, was, from, is, to, &out);
	if (out.len != 0 && !options->text)
		replayed = replay_version(&options->client, call->arena,
		    options->region, arena_printf(call->arena, "%" PRIu64, to),
		    &effects);
	if (options->client.json)
		show_value(&options->client,
		    wire_object(call->arena,
			(struct wire_field[]){
			    { "from", wire_u64(call->arena, from) },
			    { "to", wire_u64(call->arena, to) },
			    { "diff", value_string(buf_str(&out)) },
			    { "last_day", replayed }, { NULL, VALUE_UNDEF } }));
	else if (out.len == 0)
		IGNORE_RESULT(client_complain(EXIT_OK,
		    "versions %" PRIu64 " and %" PRIu64 " say the same", from,
		    to));
	else
		command_print(&out);
	if (!options->client.json && effects.len != 0) {
		buf_printf(&out,
		    "\nWith %" PRIu64 " in the last day, beside what was "
		    "decided:\n\n",
		    to);
		buf_add_str(&out, buf_str(&effects));
		command_print(&out);
	}
	buf_fini(&effects);
	buf_fini(&out);
	return EXIT_OK;
}

const struct command command_bundle_diff = {
	.name = "bundle diff",
	.arguments = "VERSION [VERSION]",
	.args_min = 1,
	.args_max = 2,
	.summary = "Compare two bundle versions",
	.about =
	    "Prints a unified diff of the bundles' files. With one VERSION, "
	    "compares it with the active version. If metrics are available, "
	    "also backtests the second version against the last 24 hours.",
	.options = diff_table,
	.defaults = &defaults,
	.options_size = sizeof(struct diff_options),
	.run = run_bundle_diff,
};
