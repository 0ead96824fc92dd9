/* regent policy replay --exact: deterministic replay. Re-evaluates recorded decisions
 * from their recorded inputs and verifies that the results are identical, or
 * reports the first step that differs. This file also defines the `replay`
 * command. */
#include <inttypes.h>
#include <stdio.h>

#include "cli/backtest/replay.h"
#include "api/row/row.h"

enum {
	POLICIES_MAX = 32, /* size of the LRU cache of compiled policies */
	MISMATCHES_MAX = 20, /* mismatches that are listed */
};

static const char *const replay_outputs[] = { "text", "html", NULL };

#define AT(field) offsetof(struct replay_options, field)
static const struct option replay_table[] = {
	{ "exact", 0, OPTION_FLAG, AT(exact), NULL,
	    "Re-evaluate each recorded decision and verify that the result is identical", NULL },
	{ "v0-compatible", 0, OPTION_FLAG, AT(v0), NULL, "Also accept policies in Rego v0", NULL },
	{ "fail-if", 0, OPTION_TEXT, AT(fail_if), "CONDITION",
	    "Exit with status 3 if the condition is true, such as 'reversals > 5 or replica_hours "
	    "> 1.2 * baseline'",
	    NULL },
	{ "output", 'o', OPTION_CHOICE, AT(output), "FORMAT", "Set the output format",
	    replay_outputs },
	{ "since", 0, OPTION_DURATION, AT(since_ns), "DURATION",
	    "Replay this period, such as 30m or 7d (default 24h)", NULL },
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION", "Select this region", NULL },
	{ "target", 0, OPTION_TEXT, AT(target), "KEY", "Select only this target or circuit", NULL },
	CLIENT_OPTIONS,
	CLIENT_OPTION_STALE,
	{ 0 },
};
#undef AT

static const struct replay_options defaults = {
	.client = { .timeout_ns = REPLAY_TIMEOUT_S * NS_PER_S },
	.since_ns = 24 * 3600 * NS_PER_S,
};

/* Cache entry: a bundle compiled with one data.external snapshot. */
struct cached_policy {
	char name[2 * SHA256_HEX_SIZE]; /* both digests */
	struct policy *policy; /* NULL if there was no bundle or it failed to load */
	struct diag error; /* cause of a load failure */
	uint64_t used; /* LRU stamp; higher is more recent */
};

struct replay {
	const struct call *call;
	struct client *client;
	struct cached_policy policies[POLICIES_MAX];
	uint64_t n, differ, other_versions, unknown; /* decision counts */
	VEC(struct value) mismatches; /* the first mismatches */
	char last_error[DIAG_TEXT_MAX]; /* the last reason why a decision could not be replayed */
};

/* -- Policies ------------------------------------------------------------- */

enum exit_code
replay_download(struct client *client, struct arena *arena, struct str region, struct str digest,
    uint64_t version, struct buf *ret, struct diag *error)
{
	struct client_response response = { .body = STR("") };
	int64_t size = 0;
	enum exit_code code;

	do {
		code = client_send_request(client, "history blob",
		    OBJECT(arena, { "region", value_string(region) },
			{ "digest", row_text(digest) },
			{ "version", version == 0 ? VALUE_UNDEF : wire_u64(arena, version) },
			{ "offset", wire_u64(arena, ret->len) }),
		    STR(""));
		if (code == EXIT_OK)
			code = client_receive_response(client, false, &response);
		if (code != EXIT_OK)
			return code;
		if (response.code != OK) {
			err_set(error, response.code, "cannot fetch the bundle or data: %s",
			    response.text);
			return EXIT_NOTFOUND;
		}
		buf_add_str(ret, response.body);
		if (!value_to_int64(response.result, &size))
			size = 0;
	} while (response.body.len != 0 && (int64_t)ret->len < size);
	return EXIT_OK;
}

enum err
replay_compile(struct arena *arena, struct str archive, struct str documents, struct policy **ret,
    struct diag *diag)
{
	struct rego_errors errors = { .arena = arena };
	struct value external = VALUE_UNDEF;
	struct bundle bundle;
	enum err e = bundle_read_archive(arena, archive, &bundle, diag);

	if (e == OK && documents.len != 0)
		e = value_from_json(arena, documents, &json_limits_default, &external, diag);
	if (e != OK)
		return e;
	if (value_defined(external))
		bundle = bundle_with_external(arena, &bundle, external);
	e = policy_new(&bundle, ret, &errors, diag);
	if (e == ERR_SYNTAX && errors.list.n != 0)
		return err_at(diag, e, errors.list.items[0].loc.file, errors.list.items[0].loc.row,
		    0, "%s", errors.list.items[0].text);
	return e;
}

static void
load_policy(struct replay *replay, const struct row_decision *decision, struct cached_policy *ret)
{
	struct buf archive = { 0 }, documents = { 0 };
	struct arena *arena = arena_new();
	struct str region = decision->key;
	struct diag diag = { 0 };
	enum exit_code code = EXIT_OK;

	region.len = (size_t)MAX(str_find(region, STR("/"), 0), (ptrdiff_t)0);
	client_set_arena(replay->client, arena);
	if (decision->sha256.len != 0)
		code = replay_download(replay->client, arena, region, decision->sha256, 0, &archive,
		    &ret->error);
	if (code == EXIT_OK && decision->external.len != 0)
		code = replay_download(replay->client, arena, region, decision->external, 0,
		    &documents, &ret->error);
	if (code == EXIT_OK && archive.len != 0 &&
	    replay_compile(arena, buf_str(&archive), buf_str(&documents), &ret->policy, &diag) !=
		OK)
		err_set(&ret->error, diag.code, "cannot compile the bundle: %s", diag.text);
	buf_fini(&archive);
	buf_fini(&documents);
	arena_free(arena);
}

static const struct cached_policy *
get_policy(struct replay *replay, const struct row_decision *decision)
{
	struct cached_policy *found = &replay->policies[0];
	char name[2 * SHA256_HEX_SIZE];

	IGNORE_RESULT(snprintf(name, sizeof(name), STR_FMT "/" STR_FMT,
	    (int)MIN(decision->sha256.len, (size_t)SHA256_HEX_SIZE - 1), decision->sha256.p,
	    (int)MIN(decision->external.len, (size_t)SHA256_HEX_SIZE - 1), decision->external.p));
	for (size_t i = 0; i < POLICIES_MAX; i++) {
		struct cached_policy *policy = &replay->policies[i];

		if (policy->used != 0 && strcmp(policy->name, name) == 0) {
			policy->used = replay->n + 1;
			return policy;
		}
		if (policy->used < found->used)
			found = policy;
	}
	policy_free(found->policy);
	*found = (struct cached_policy){ .used = replay->n + 1 };
	memcpy(found->name, name, sizeof(name));
	load_policy(replay, decision, found);
	return found;
}

/* -- Decisions ------------------------------------------------------------ */

static void
record_mismatch(struct replay *replay, const struct row_decision *decision,
    const struct pipeline_replay_result *result)
{
	struct arena *arena = replay->call->arena;
	bool other = !str_eq_c(result->program, REGENT_VERSION);

	replay->other_versions += other;
	replay->differ += !other;
	if (replay->mismatches.n >= MISMATCHES_MAX)
		return;
	avec_push(arena, &replay->mismatches,
	    value_copy(arena,
		OBJECT(arena, { "key", value_string(decision->key) },
		    { "revision", wire_u64(arena, decision->revision) },
		    { "time", value_int(decision->time) },
		    { "difference", value_string_c(result->difference) },
		    { "decided_by", value_string(result->program) },
		    { "replayed_by", value_string_c(REGENT_VERSION) })));
}

static void
replay_one(struct replay *replay, struct value row)
{
	struct arena *arena = arena_new();
	struct row_decision decision;
	const struct cached_policy *policy;
	struct pipeline_replay_result result;
	struct row_history_entry entry;
	struct diag diag = { 0 };

	row_history_entry_read(row, &entry);
	row_decision_read(entry.decision, &decision);
	policy = get_policy(replay, &decision);
	replay->n++;
	if (policy->error.code != OK)
		diag = policy->error;
	else if (pipeline_replay(policy->policy, row, arena, &result, &diag) == OK &&
	    result.difference != NULL)
		record_mismatch(replay, &decision, &result);
	if (diag.code != OK) {
		replay->unknown++;
		memcpy(replay->last_error, diag.text, sizeof(replay->last_error));
	}
	arena_free(arena);
}

enum exit_code
replay_pages(struct client *client, struct arena *next_arena, const char *command,
    struct value args, replay_page_fn *on_page, void *data)
{
	struct client_response response = { .next = STR("") };
	struct buf cursor = { 0 };
	enum exit_code code;

	do {
		struct arena *arena = arena_new();
		struct value from = cursor.len == 0 ? VALUE_UNDEF : value_string(buf_str(&cursor));

		client_set_arena(client, arena);
		code = client_send_request(client, command,
		    value_merge(arena, args, OBJECT(arena, { "cursor", from })), STR(""));
		if (code == EXIT_OK)
			code = client_receive_response(client, false, &response);
		buf_clear(&cursor);
		if (code == EXIT_OK) {
			buf_add_str(&cursor, response.next);
			code = on_page(data, &response); /* may send further requests */
		}
		arena_free(arena);
	} while (code == EXIT_OK && cursor.len != 0);
	client_set_arena(client, next_arena);
	buf_fini(&cursor);
	return code;
}

/* Consecutive decisions without input recordings. The member received them in a
 * snapshot after downtime; a member that was up has the recordings. */
struct unrecorded {
	struct replay *replay;
	const struct value *rows;
	size_t n;
	bool *found; /* per row: a recording was found */
};

/* Reads a history entry's decision. Returns true if the entry has an input
 * recording. */
static bool
read_decision(struct value row, struct row_decision *ret)
{
	struct row_history_entry entry;

	row_history_entry_read(row, &entry);
	row_decision_read(entry.decision, ret);
	return value_defined(entry.recorded_inputs);
}

/* Replays the decisions for which another member returned a recording. Error
 * responses are ignored. */
static enum exit_code
on_recordings_page(void *data, const struct client_response *response)
{
	struct unrecorded *batch = data;

	for (uint32_t i = 0; response->code == OK && i < response->result.len; i++) {
		struct row_history_entry recorded, wanted;

		row_history_entry_read(response->result.items[i], &recorded);
		for (size_t k = 0; value_defined(recorded.recorded_inputs) && k < batch->n; k++) {
			if (batch->found[k])
				continue;
			row_history_entry_read(batch->rows[k], &wanted);
			if (!value_eq(wanted.decision, recorded.decision))
				continue;
			batch->found[k] = true;
			replay_one(batch->replay, response->result.items[i]);
			break;
		}
	}
	return EXIT_OK;
}

static enum exit_code
replay_unrecorded(struct replay *replay, const struct value *rows, size_t n)
{
	const struct replay_options *options = replay->call->options;
	struct arena *arena = arena_new();
	struct unrecorded batch = { replay, rows, n, arena_zalloc(arena, n) };
	struct row_decision first, last;
	enum exit_code code;

	IGNORE_RESULT(read_decision(rows[0], &first));
	IGNORE_RESULT(read_decision(rows[n - 1], &last));
	code = replay_pages(replay->client, replay->call->arena, "history",
	    OBJECT(arena, { "region", wire_text_c(options->region) },
		{ "target", wire_text_c(options->target) },
		{ "begin", value_int(first.time / NS_PER_S) },
		{ "end", value_int(last.time / NS_PER_S + 1) }, { "with_inputs", value_bool(true) },
		{ "prefer_recorded", value_bool(true) }),
	    on_recordings_page, &batch);
	for (size_t i = 0; code == EXIT_OK && i < n; i++)
		if (!batch.found[i])
			replay_one(replay, rows[i]);
	arena_free(arena);
	return code;
}

static enum exit_code
on_decisions_page(void *data, const struct client_response *response)
{
	struct replay *replay = data;
	struct value rows = response->result;
	enum exit_code code = EXIT_OK;

	if (response->code != OK)
		return client_print_rejection(response);
	for (size_t i = 0, n; code == EXIT_OK && i < rows.len; i += MAX(n, (size_t)1)) {
		struct row_decision decision;

		n = 0;
		while (i + n < rows.len && !read_decision(rows.items[i + n], &decision))
			n++;
		if (n == 0)
			replay_one(replay, rows.items[i]);
		else
			code = replay_unrecorded(replay, rows.items + i, n);
	}
	return code;
}

static enum exit_code
replay_all(struct replay *replay)
{
	const struct replay_options *options = replay->call->options;
	struct arena *arena = replay->call->arena;
	int64_t begin_s = (clock_wall_ns() - options->since_ns) / NS_PER_S;

	return replay_pages(replay->client, arena, "history",
	    OBJECT(arena, { "region", wire_text_c(options->region) },
		{ "target", wire_text_c(options->target) }, { "begin", value_int(begin_s) },
		{ "with_inputs", value_bool(true) }),
	    on_decisions_page, replay);
}

void
replay_show(const struct replay_options *options, struct value value)
{
	struct client_options opts = options->client;

	opts.json = true;
	show_value(&opts, value);
}

/* -- Command -------------------------------------------------------------- */

#define MISMATCH(FIELD) \
	FIELD(key, STR, REQUIRED, "the object's key") \
	FIELD(time, ANY, REQUIRED, "commit time") \
	FIELD(difference, STR, REQUIRED, "the first step that differs") \
	FIELD(decided_by, STR, REQUIRED, "Regent version that made the decision")
WIRE_STRUCT(mismatch, MISMATCH)

static void
write_text(const struct replay *replay, struct buf *out)
{
	for (size_t i = 0; i < replay->mismatches.n; i++) {
		struct mismatch entry;

		mismatch_read(replay->mismatches.items[i], &entry);
		show_time(entry.time, out);
		buf_printf(out, "  " STR_FMT "  " STR_FMT, STR_ARG(entry.key),
		    STR_ARG(entry.difference));
		if (!str_eq_c(entry.decided_by, REGENT_VERSION))
			buf_printf(out, " (decided by " STR_FMT ", replayed by " REGENT_VERSION ")",
			    STR_ARG(entry.decided_by));
		buf_add_byte(out, '\n');
	}
	buf_printf(out, "%" PRIu64 " decisions: %" PRIu64 " identical", replay->n,
	    replay->n - replay->differ - replay->other_versions - replay->unknown);
	if (replay->differ != 0)
		buf_printf(out, ", %" PRIu64 " differ", replay->differ);
	if (replay->other_versions != 0)
		buf_printf(out, ", %" PRIu64 " differ but were made by another Regent version",
		    replay->other_versions);
	if (replay->unknown != 0)
		buf_printf(out, ", %" PRIu64 " cannot be replayed (%s)", replay->unknown,
		    replay->last_error);
	buf_add_byte(out, '\n');
}

static struct value
result_value(const struct replay *replay)
{
	struct arena *arena = replay->call->arena;

	return OBJECT(arena, { "decisions", wire_u64(arena, replay->n) },
	    { "differing", wire_u64(arena, replay->differ) },
	    { "other_versions", wire_u64(arena, replay->other_versions) },
	    { "unknown", wire_u64(arena, replay->unknown) },
	    { "error", replay->unknown == 0 ? VALUE_UNDEF : value_string_c(replay->last_error) },
	    { "first", value_array(replay->mismatches.items, replay->mismatches.n) });
}

static enum exit_code
run_replay(const struct call *call)
{
	const struct replay_options *options = call->options;
	struct replay *replay = arena_zalloc(call->arena, sizeof(*replay));
	struct buf out = { 0 };
	enum exit_code code;

	if (options->exact != (call->n_args == 0))
		return command_usage(call->command,
		    "specify either a policy (DIR or VERSION) or --exact");
	if (!options->exact)
		return replay_policy(call);
	if (options->fail_if != NULL || options->output == REPLAY_HTML)
		return command_usage(call->command,
		    "--fail-if and -o html cannot be combined with --exact");
	replay->call = call;
	code = client_open(&options->client, call->arena, &replay->client);
	if (code != EXIT_OK)
		return code;
	code = replay_all(replay);
	client_close(replay->client);
	for (size_t i = 0; i < POLICIES_MAX; i++)
		policy_free(replay->policies[i].policy);
	if (code != EXIT_OK)
		return code;
	if (options->client.json) {
		replay_show(options, result_value(replay));
	} else {
		write_text(replay, &out);
		command_print(&out);
	}
	buf_fini(&out);
	return replay->differ == 0 ? EXIT_OK : EXIT_FAILED;
}

const struct command command_policy_replay = {
	.name = "policy replay",
	.arguments = "[DIR|FILE.tar.gz|VERSION]",
	.args_max = 1,
	.summary = "Backtest a policy against recorded metrics",
	.about =
	    "Runs the policy over the recorded metrics, tick by tick, through the production "
	    "pipeline with its own guard state and replica counts, and reports where, when and why "
	    "the results differ from those of the active version in the same model. The resolution "
	    "is 10 seconds for periods of up to one day and one minute for longer periods.\nWith "
	    "--exact, each recorded "
	    "decision is re-evaluated locally from its original bundle, data, metrics and guard "
	    "state. The results must be identical, whichever member made the decision. Otherwise "
	    "the first step that differs is reported and the exit status is 1. Differences in "
	    "decisions made by another version of Regent are reported with both versions and are "
	    "not errors.",
	.options = replay_table,
	.defaults = &defaults,
	.options_size = sizeof(struct replay_options),
	.run = run_replay,
};
