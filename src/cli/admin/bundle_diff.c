/* regent bundle diff: prints a unified diff of two bundle versions and a
 * backtest of both. */
#include <inttypes.h>

#include "base/text_diff.h"
#include "cli/client/scope_options.h"
#include "cli/backtest/replay.h"
#include "api/row/row.h"

struct diff_options {
	struct client_options client;
	const char *region, *space;
};

static const struct option diff_table[] = {
	SCOPE_OPTIONS(struct diff_options, "Compare bundles of this region, or of *"),
	CLIENT_OPTIONS,
	CLIENT_OPTION_STALE,
	{ 0 },
};

static const struct diff_options defaults = { .region = NULL };

/* -- Fetching versions ---------------------------------------------------- */

/* Fetches the scope's active version. */
static enum exit_code
active_version(const struct call *call, uint64_t *ret)
{
	const struct diff_options *options = call->options;
	struct row_active active;
	struct value result;
	enum exit_code code = client_call(&options->client, call->arena, "bundle show",
	    scope_args(call->arena, scope_from_options(options->region, options->space)), STR(""),
	    &result);

	row_active_read(code == EXIT_OK ? result : VALUE_UNDEF, &active);
	*ret = active.version;
	return code;
}

/* Fetches a version's files as an object that maps names to contents. */
static enum exit_code
read_files(const struct call *call, uint64_t version, struct value *ret)
{
	const struct diff_options *options = call->options;

	return client_call(&options->client, call->arena, "dashboard files",
	    OBJECT(call->arena, { "region", value_string_c(options->region) },
		{ "namespace", wire_text_c(options->space) },
		{ "version", wire_u64(call->arena, version) }),
	    STR(""), ret);
}

/* -- Diff ----------------------------------------------------------------- */

static struct str
file_text(struct value files, struct value name)
{
	struct value text = value_get(files, name);

	return text.tag == VALUE_STRING ? value_str(text) : STR("");
}

/* Appends one file's differences in the format of `diff -u`, if there are any. */
static void
write_file(struct value name, struct value before, uint64_t from, struct value after, uint64_t to,
    struct buf *out)
{
	struct buf hunks = { 0 };

	diff_lines(file_text(before, name), file_text(after, name), &hunks);
	if (hunks.len != 0) {
		if (value_defined(value_get(before, name)))
			buf_printf(out, "--- %" PRIu64 "/" STR_FMT "\n", from,
			    STR_ARG(value_str(name)));
		else
			buf_add_c(out, "--- /dev/null\n");
		if (value_defined(value_get(after, name)))
			buf_printf(out, "+++ %" PRIu64 "/" STR_FMT "\n", to,
			    STR_ARG(value_str(name)));
		else
			buf_add_c(out, "+++ /dev/null\n");
		buf_add_str(out, buf_str(&hunks));
	}
	buf_fini(&hunks);
}

static void
write_all(const struct call *call, struct value before, uint64_t from, struct value after,
    uint64_t to, struct buf *out)
{
	struct value names = value_merge(call->arena, before, after);

	for (uint32_t i = 0; names.tag == VALUE_OBJECT && i < names.len; i++)
		write_file(names.pairs[i].key, before, from, after, to, out);
}

static enum exit_code
run_bundle_diff(const struct call *call)
{
	const struct diff_options *options = call->options;
	struct value before, after, replayed = VALUE_UNDEF;
	uint64_t from = client_parse_version(call->args[0]);
	uint64_t to = call->n_args > 1 ? client_parse_version(call->args[1]) : 0;
	struct buf out = { 0 }, backtest_text = { 0 };
	enum exit_code code = scope_options_require(call->command, options->region, options->space);

	if (code != EXIT_OK)
		return code;
	if (from == 0 || (call->n_args > 1 && to == 0))
		return command_usage(call->command, "VERSION must be a positive integer");
	if (to == 0)
		code = active_version(call, &to);
	if (code == EXIT_OK)
		code = read_files(call, from, &before);
	if (code == EXIT_OK)
		code = read_files(call, to, &after);
	if (code != EXIT_OK)
		return code;
	write_all(call, before, from, after, to, &out);
	if (out.len != 0)
		replayed = replay_version(&options->client, call->arena, options->region,
		    options->space, from, arena_printf(call->arena, "%" PRIu64, to),
		    &backtest_text);
	if (options->client.json)
		show_value(&options->client,
		    OBJECT(call->arena, { "from", wire_u64(call->arena, from) },
			{ "to", wire_u64(call->arena, to) },
			{ "diff", value_string(buf_str(&out)) }, { "last_day", replayed }));
	else if (out.len == 0)
		(void)client_error(EXIT_OK, "versions %" PRIu64 " and %" PRIu64 " are identical",
		    from, to);
	else
		command_print(&out);
	if (!options->client.json && backtest_text.len != 0) {
		buf_printf(&out,
		    "\nBacktest of version %" PRIu64 " against version %" PRIu64
		    " over the last 24 h:\n\n",
		    to, from);
		buf_add_str(&out, buf_str(&backtest_text));
		command_print(&out);
	}
	buf_fini(&backtest_text);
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
	    "Prints a unified diff of the bundles' files. With one VERSION, compares it with the "
	    "active version. If metrics are available, also backtests both versions on the last 24 "
	    "hours.",
	.options = diff_table,
	.defaults = &defaults,
	.options_size = sizeof(struct diff_options),
	.run = run_bundle_diff,
};
