/* regent decisions: lists recent scaling and circuit decisions, and optionally
 * streams new ones. */
#include "cli/explain/explain.h"
#include "cli/client/client.h"
#include "cli/client/key_match.h"

struct decisions_options {
	struct client_options client;
	const char *region, *target;
	uint64_t limit;
	bool follow, all;
};

#define AT(field) offsetof(struct decisions_options, field)
/* clang-format off */
#define OPTION_REGION \
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION", \
	    "Select this region", NULL }

#define OPTION_LIMIT \
	{ "limit", 'l', OPTION_NUMBER, AT(limit), "N", \
	    "Show at most N rows (default 100)", NULL }
/* clang-format on */

enum { DEFAULT_LIMIT = 100 }; /* rows shown without --limit */

static const struct option decisions_table[] = { CLIENT_OPTIONS, OPTION_REGION,
	{ "target", 0, OPTION_TEXT, AT(target), "KEY", "Select only this target or circuit", NULL },
	OPTION_LIMIT,
	{ "all", 'a', OPTION_FLAG, AT(all), NULL,
	    "Also list unchanged sizes and every round of probes, as --json does", NULL },
	{ "follow", 'f', OPTION_FLAG, AT(follow), NULL, "Stream new decisions as they are made",
	    NULL },
	CLIENT_OPTION_STALE, { 0 } };

static bool
shows_only_changes(const struct decisions_options *options)
{
	return !options->all && !options->client.json;
}

static struct value
request_args(const struct call *call)
{
	const struct decisions_options *options = call->options;

	return OBJECT(call->arena, { "region", wire_text_c(options->region) },
	    { "target", wire_text_c(options->target) },
	    { "only_changes", value_bool(shows_only_changes(options)) });
}

/* Fetches the newest rows. Without --limit, prints a notice if there are more. */
static enum exit_code
read_newest(const struct call *call, const char *cmd, struct value *ret)
{
	const struct decisions_options *options = call->options;
	struct client_rows rows;
	enum exit_code code = client_list(&options->client, call->arena, cmd, request_args(call),
	    options->limit == 0 ? DEFAULT_LIMIT : options->limit, &rows);

	if (code != EXIT_OK)
		return code;
	*ret = rows.all;
	if (rows.all.len == 0 && shows_only_changes(options))
		(void)client_error(EXIT_OK,
		    "no recent changes%s%s; --all also lists the decisions that kept a size",
		    options->target == NULL ? "" : " of ",
		    options->target == NULL ? "" : options->target);
	if (rows.more && options->limit == 0)
		show_truncated(&options->client, DEFAULT_LIMIT);
	return EXIT_OK;
}

static void
show_decisions(const struct decisions_options *options, struct value rows, bool newest_first)
{
	struct arena *arena = arena_new();
	struct buf out = { 0 };
	uint32_t i;

	if (shows_only_changes(options))
		rows = decisions_fold_probes(arena, rows, newest_first);
	for (i = 0; i < rows.len; i++) {
		struct value row = rows.items[newest_first ? rows.len - 1 - i : i];

		if (options->client.json) {
			value_to_json(row, JSON_COMPACT, &out);
			buf_add_byte(&out, '\n');
		} else {
			decision_line(row, &out);
		}
	}
	command_print(&out);
	buf_fini(&out);
	arena_free(arena);
}

static enum exit_code
follow_decisions(const struct call *call)
{
	const struct decisions_options *options = call->options;
	struct client_response response = { .more = false };
	struct client *client;
	bool first = true;
	enum exit_code code = client_open(&options->client, call->arena, &client);

	if (code != EXIT_OK)
		return code;
	code = client_send_request(client, "decisions",
	    value_merge(call->arena, request_args(call),
		OBJECT(call->arena,
		    { "limit",
			wire_u64(call->arena,
			    options->limit == 0 ? DEFAULT_LIMIT : options->limit) },
		    { "follow", value_bool(true) })),
	    STR(""));
	while (code == EXIT_OK && (first || response.more)) {
		struct arena *arena = arena_new();

		client_set_arena(client, arena);
		code = client_wait_response(client, !first, &response);
		if (code == EXIT_OK)
			show_decisions(options, response.result, first);
		first = false;
		arena_free(arena);
	}
	client_close(client);
	return code;
}

static enum exit_code run_decisions(const struct call *call);

/* Runs the command for the target or circuit whose key ends with --target. */
static enum exit_code
run_with_key_suffix(const struct call *call)
{
	static const char *const lists[] = { "target list", "circuit list" };
	struct decisions_options options = *(const struct decisions_options *)call->options;
	const char *suffix = options.target;
	struct call expanded = *call;
	enum exit_code code = EXIT_OK;

	for (size_t i = 0; i < ARRAY_LEN(lists) && code == EXIT_OK && options.target == suffix; i++)
		code = key_expand(&options.client, call->arena, suffix, lists[i], &options.target);
	expanded.options = &options;
	if (code != EXIT_OK || options.target != suffix)
		return code != EXIT_OK ? code : run_decisions(&expanded);
	code = client_error(EXIT_NOTFOUND,
	    "no unique target or circuit matches %s; use a full key such as eu/shop/deployment/web",
	    suffix);
	for (size_t i = 0; i < ARRAY_LEN(lists); i++)
		key_print_suggestions(&options.client, call->arena, suffix, lists[i]);
	return code;
}

/* Prints the oldest decision first, so that the newest is at the bottom of the
 * screen. */
static enum exit_code
run_decisions(const struct call *call)
{
	const struct decisions_options *options = call->options;
	struct value rows;
	enum exit_code code;

	if (options->target != NULL && !key_is_complete(options->target))
		return run_with_key_suffix(call);
	if (options->follow)
		return follow_decisions(call);
	code = read_newest(call, "decisions", &rows);
	if (code == EXIT_OK)
		show_decisions(options, rows, true);
	return code;
}

const struct command command_decisions = {
	.name = "decisions",
	.arguments = "",
	.summary = "List recent decisions that changed something, newest last",
	.options = decisions_table,
	.options_size = sizeof(struct decisions_options),
	.run = run_decisions,
};
