/* regent replay --exact: decisions of the last days are made again, here, from what a
 * controller kept of them: they come to the same, byte for byte, or the first step that
 * does not is named. */
#include <inttypes.h>
#include <stdio.h>

#include "cli/backtest/replay.h"
#include "api/row/row.h"

enum {
	POLICIES_MAX = 32, /* that are compiled at a time */
	TOLD_MAX = 20, /* differences, for people */
};

static const char *const replay_outputs[] = { "table", "json", "html", NULL };

#define AT(field) offsetof(struct replay_options, field)
static const struct option replay_table[] = {
	{ "exact", 0, OPTION_FLAG, AT(exact), NULL,
	    "Re-evaluate each recorded decision and verify that the result is "
	    "identical", NULL },
	{ "fail-if", 0, OPTION_TEXT, AT(fail_if), "CONDITION",
	    "Exit with status 3 if the condition is true, such as 'reversals > "
	    "5 or replica_hours > 1.2 * now'",
	    NULL },
	{ "output", 'o', OPTION_CHOICE, AT(output), "FORM",
	    "Set the output format",
	    replay_outputs },
	{ "since", 0, OPTION_DURATION, AT(since_ns), "TIME",
	    "Replay this period, such as 30m or 7d (default 24h)", NULL },
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION", "Select this region",
	    NULL },
	{ "target", 0, OPTION_TEXT, AT(target), "KEY",
	    "Select only this target or circuit", NULL },
	CLIENT_OPTIONS,
	CLIENT_OPTION_STALE,
	{ 0 },
};
#undef AT

static const struct replay_options defaults = {
	.client = { .timeout_ns = REPLAY_TIMEOUT_S * NS_PER_S },
	.since_ns = 24 * 3600 * NS_PER_S,
};

/* What a bundle and documents are together. */
struct policy {
	char name[2 * SHA256_HEX_SIZE]; /* their digests */
	struct pipeline_policy
	    *policy; /* NULL = there was none, or it is gone: */
	struct diag why; /* it is */
	uint64_t used; /* the higher, the later */
};

struct replay {
	const struct call *call;
	struct client *client;
	struct policy policies[POLICIES_MAX];
	uint64_t n, differ, others, unknown; /* decisions */
	VEC(struct value) told; /* those that differ */
	char why[DIAG_TEXT_MAX]; /* the last one is not known */
};

/* -- policies ----------------------------------------------------------------------- */

enum exit_code
replay_named(struct client *client, struct arena *arena, struct str region,
    struct str digest, uint64_t version, struct buf *ret, struct diag *why)
{
	struct client_answer answer = { .body = STR("") };
	int64_t size = 0;
	enum exit_code code;

	do {
		code = client_ask(client, "history named",
		    wire_object(arena,
			(struct wire_field[]){
			    { "region", value_string(region) },
			    { "digest", row_text(digest) },
			    { "version",
				version == 0 ? VALUE_UNDEF :
					       wire_u64(arena, version) },
			    { "offset", wire_u64(arena, ret->len) },
			    { NULL, VALUE_UNDEF } }),
		    STR(""));
		if (code == EXIT_OK)
			code = client_hear(client, false, &answer);
		if (code != EXIT_OK)
			return code;
		if (answer.code != OK) {
			err_set(why, answer.code, "its bundle or documents: %s",
			    answer.text);
			return EXIT_NOTFOUND;
		}
		buf_add_str(ret, answer.body);
		if (!value_to_int64(answer.result, &size))
			size = 0;
	} while (answer.body.len != 0 && (int64_t)ret->len < size);
	return EXIT_OK;
}

enum err
replay_compile(struct arena *arena, struct str archive, struct str documents,
    struct pipeline_policy **ret, struct diag *diag)
{
	struct rego_errors errors = { .arena = arena };
	struct value external = VALUE_UNDEF;
	struct bundle bundle;
	enum err e = bundle_read_archive(arena, archive, &bundle, diag);

	if (e == OK && documents.len != 0)
		e = value_from_json(arena, documents, &json_limits_default,
		    &external, diag);
	if (e != OK)
		return e;
	if (value_defined(external))
		bundle = bundle_with_external(arena, &bundle, external);
	e = pipeline_policy_new(&bundle, ret, &errors, diag);
	if (e == ERR_SYNTAX && errors.list.n != 0)
		return err_at(diag, e, errors.list.items[0].loc.file,
		    errors.list.items[0].loc.row, 0, "%s",
		    errors.list.items[0].text);
	return e;
}

static void
load_policy(struct replay *replay, const struct row_decision *decision,
    struct policy *ret)
{
	struct buf archive = { 0 }, documents = { 0 };
	struct arena *arena = arena_new();
	struct str region = decision->key;
	struct diag diag = { 0 };
	enum exit_code code = EXIT_OK;

	region.len = (size_t)MAX(str_find(region, STR("/"), 0), (ptrdiff_t)0);
	client_use(replay->client, arena);
	if (decision->sha256.len != 0)
		code = replay_named(replay->client, arena, region,
		    decision->sha256, 0, &archive, &ret->why);
	if (code == EXIT_OK && decision->external.len != 0)
		code = replay_named(replay->client, arena, region,
		    decision->external, 0, &documents, &ret->why);
	if (code == EXIT_OK && archive.len != 0 &&
	    replay_compile(arena, buf_str(&archive), buf_str(&documents),
		&ret->policy, &diag) != OK)
		err_set(&ret->why, diag.code, "its bundle: %s", diag.text);
	buf_fini(&archive);
	buf_fini(&documents);
	arena_free(arena);
}

static const struct policy *
policy_of(struct replay *replay, const struct row_decision *decision)
{
	struct policy *found = &replay->policies[0];
	char name[2 * SHA256_HEX_SIZE];

	IGNORE_RESULT(snprintf(name, sizeof(name), STR_FMT "/" STR_FMT,
	    (int)MIN(decision->sha256.len, (size_t)SHA256_HEX_SIZE - 1),
	    decision->sha256.p,
	    (int)MIN(decision->external.len, (size_t)SHA256_HEX_SIZE - 1),
	    decision->external.p));
	for (size_t i = 0; i < POLICIES_MAX; i++) {
		struct policy *policy = &replay->policies[i];

		if (policy->used != 0 && strcmp(policy->name, name) == 0) {
			policy->used = replay->n + 1;
			return policy;
		}
		if (policy->used < found->used)
			found = policy;
	}
	pipeline_policy_free(found->policy);
	*found = (struct policy){ .used = replay->n + 1 };
	memcpy(found->name, name, sizeof(name));
	load_policy(replay, decision, found);
	return found;
}

/* -- decisions ------------------------------------------------------------------------ */

static void
tell(struct replay *replay, const struct row_decision *decision,
    const struct pipeline_again *again)
{
	struct arena *arena = replay->call->arena;
	bool other = !str_eq_c(again->program, REGENT_VERSION);

	replay->others += other;
	replay->differ += !other;
	if (replay->told.n >= TOLD_MAX)
		return;
	avec_push(arena, &replay->told,
	    value_copy(arena,
		wire_object(arena,
		    (struct wire_field[]){
			{ "key", value_string(decision->key) },
			{ "revision", wire_u64(arena, decision->revision) },
			{ "time", value_int(decision->time) },
			{ "differs", value_string_c(again->differs) },
			{ "decided_by", value_string(again->program) },
			{ "made_again_by", value_string_c(REGENT_VERSION) },
			{ NULL, VALUE_UNDEF } })));
}

static void
replay_one(struct replay *replay, struct value row)
{
	struct arena *arena = arena_new();
	struct row_decision decision;
	const struct policy *policy;
	struct pipeline_again again;
	struct row_history_entry past;
	struct diag diag = { 0 };

	row_history_entry_read(row, &past);
	row_decision_read(past.decision, &decision);
	policy = policy_of(replay, &decision);
	replay->n++;
	if (policy->why.code != OK)
		diag = policy->why;
	else if (pipeline_again(policy->policy, row, arena, &again, &diag) ==
		OK &&
	    again.differs != NULL)
		tell(replay, &decision, &again);
	if (diag.code != OK) {
		replay->unknown++;
		memcpy(replay->why, diag.text, sizeof(replay->why));
	}
	arena_free(arena);
}

enum exit_code
replay_pages(struct client *client, struct arena *kept, const char *command,
    struct value args, replay_take_fn *take, void *data)
{
	struct client_answer answer = { .next = STR("") };
	struct buf cursor = { 0 };
	enum exit_code code;

	do {
		struct arena *arena = arena_new();
		struct value from = cursor.len == 0 ?
		    VALUE_UNDEF :
		    value_string(buf_str(&cursor));

		client_use(client, arena);
		code = client_ask(client, command,
		    value_merge(arena, args,
			wire_object(arena,
			    (struct wire_field[]){
				{ "cursor", from }, { NULL, VALUE_UNDEF } })),
		    STR(""));
		if (code == EXIT_OK)
			code = client_hear(client, false, &answer);
		buf_clear(&cursor);
		if (code == EXIT_OK) {
			buf_add_str(&cursor, answer.next);
			code = take(data, &answer); /* which may ask for more */
		}
		arena_free(arena);
	} while (code == EXIT_OK && cursor.len != 0);
	client_use(client, kept);
	buf_fini(&cursor);
	return code;
}

/* Decisions in a row that a member took over with the state, for it was away: without
 * their tapes, which one that was there has. */
struct bare {
	struct replay *replay;
	const struct value *rows;
	size_t n;
	bool *found; /* of each */
};

/* Gives whether it has a tape. */
static bool
read_decision(struct value row, struct row_decision *ret)
{
	struct row_history_entry past;

	row_history_entry_read(row, &past);
	row_decision_read(past.decision, ret);
	return value_defined(past.tape);
}

/* Where nobody can be asked, they stay as they are. */
static enum exit_code
take_taped(void *data, const struct client_answer *answer)
{
	struct bare *bare = data;

	for (uint32_t i = 0; answer->code == OK && i < answer->result.len; i++) {
		struct row_history_entry taped, sought;

		row_history_entry_read(answer->result.items[i], &taped);
		for (size_t k = 0; value_defined(taped.tape) && k < bare->n; k++) {
			if (bare->found[k])
				continue;
			row_history_entry_read(bare->rows[k], &sought);
			if (!value_eq(sought.decision, taped.decision))
				continue;
			bare->found[k] = true;
			replay_one(bare->replay, answer->result.items[i]);
			break;
		}
	}
	return EXIT_OK;
}

static enum exit_code
replay_bare(struct replay *replay, const struct value *rows, size_t n)
{
	const struct replay_options *options = replay->call->options;
	struct arena *arena = arena_new();
	struct bare bare = { replay, rows, n, arena_zalloc(arena, n) };
	struct row_decision first, last;
	enum exit_code code;

	IGNORE_RESULT(read_decision(rows[0], &first));
	IGNORE_RESULT(read_decision(rows[n - 1], &last));
	code = replay_pages(replay->client, replay->call->arena, "history",
	    wire_object(arena,
		(struct wire_field[]){
		    { "region", wire_text_c(options->region) },
		    { "target", wire_text_c(options->target) },
		    { "begin", value_int(first.time / NS_PER_S) },
		    { "end", value_int(last.time / NS_PER_S + 1) },
		    { "whole", value_bool(true) },
		    { "taped", value_bool(true) }, { NULL, VALUE_UNDEF } }),
	    take_taped, &bare);
	for (size_t i = 0; code == EXIT_OK && i < n; i++)
		if (!bare.found[i])
			replay_one(replay, rows[i]);
	arena_free(arena);
	return code;
}

static enum exit_code
take_decisions(void *data, const struct client_answer *answer)
{
	struct replay *replay = data;
	struct value rows = answer->result;
	enum exit_code code = EXIT_OK;

	if (answer->code != OK)
		return client_refused(answer);
	for (size_t i = 0, n; code == EXIT_OK && i < rows.len;
	     i += MAX(n, (size_t)1)) {
		struct row_decision decision;

		n = 0;
		while (i + n < rows.len &&
		    !read_decision(rows.items[i + n], &decision))
			n++;
		if (n == 0)
			replay_one(replay, rows.items[i]);
		else
			code = replay_bare(replay, rows.items + i, n);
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
	    wire_object(arena,
		(struct wire_field[]){
		    { "region", wire_text_c(options->region) },
		    { "target", wire_text_c(options->target) },
		    { "begin", value_int(begin_s) },
		    { "whole", value_bool(true) }, { NULL, VALUE_UNDEF } }),
	    take_decisions, replay);
}

bool
replay_is_json(const struct replay_options *options)
{
	return options->client.json || options->output == REPLAY_JSON;
}

void
replay_show(const struct replay_options *options, struct value value)
{
	struct client_options how = options->client;

	how.json = true;
	show_value(&how, value);
}

/* -- the command ------------------------------------------------------------------------ */

#define TOLD(FIELD) \
	FIELD(key, STR, REQUIRED, "the object's key") \
	FIELD(time, ANY, REQUIRED, "committed") \
	FIELD(differs, STR, REQUIRED, "the first step, and how") \
	FIELD(decided_by, STR, REQUIRED, "a version of Regent")
WIRE_STRUCT(told, TOLD)

static void
write_text(const struct replay *replay, struct buf *out)
{
	for (size_t i = 0; i < replay->told.n; i++) {
		struct told told;

		told_read(replay->told.items[i], &told);
		show_time(told.time, out);
		buf_printf(out, "  " STR_FMT "  " STR_FMT, STR_ARG(told.key),
		    STR_ARG(told.differs));
		if (!str_eq_c(told.decided_by, REGENT_VERSION))
			buf_printf(out,
			    " (decided by " STR_FMT
			    ", made again by " REGENT_VERSION ")",
			    STR_ARG(told.decided_by));
		buf_add_byte(out, '\n');
	}
	buf_printf(out, "%" PRIu64 " decisions: %" PRIu64 " come to the same",
	    replay->n,
	    replay->n - replay->differ - replay->others - replay->unknown);
	if (replay->differ != 0)
		buf_printf(out, ", %" PRIu64 " do not", replay->differ);
	if (replay->others != 0)
		buf_printf(out,
		    ", %" PRIu64 " of another version of Regent do not",
		    replay->others);
	if (replay->unknown != 0)
		buf_printf(out, ", %" PRIu64 " cannot be made again (%s)",
		    replay->unknown, replay->why);
	buf_add_byte(out, '\n');
}

static struct value
result_value(const struct replay *replay)
{
	struct arena *arena = replay->call->arena;

	return wire_object(arena,
	    (struct wire_field[]){ { "decisions", wire_u64(arena, replay->n) },
		{ "differ", wire_u64(arena, replay->differ) },
		{ "of_other_versions", wire_u64(arena, replay->others) },
		{ "not_known", wire_u64(arena, replay->unknown) },
		{ "why_not",
		    replay->unknown == 0 ? VALUE_UNDEF :
					   value_string_c(replay->why) },
		{ "first", value_array(replay->told.items, replay->told.n) },
		{ NULL, VALUE_UNDEF } });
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
		    "--exact, or a policy is due: DIR or VERSION");
	if (!options->exact)
		return replay_policy(call);
	if (options->fail_if != NULL || options->output == REPLAY_HTML)
		return command_usage(call->command,
		    "--fail-if and -o html are for another policy, without "
		    "--exact");
	replay->call = call;
	code = client_open(&options->client, call->arena, &replay->client);
	if (code != EXIT_OK)
		return code;
	code = replay_all(replay);
	client_close(replay->client);
	for (size_t i = 0; i < POLICIES_MAX; i++)
		pipeline_policy_free(replay->policies[i].policy);
	if (code != EXIT_OK)
		return code;
	if (replay_is_json(options)) {
		replay_show(options, result_value(replay));
	} else {
		write_text(replay, &out);
		command_print(&out);
	}
	buf_fini(&out);
	return replay->differ == 0 ? EXIT_OK : EXIT_FAILED;
}

const struct command command_replay = {
	.name = "replay",
	.arguments = "[DIR|FILE.tar.gz|VERSION]",
	.args_max = 1,
	.summary = "Backtest a policy against recorded metrics",
	.about =
	    "Runs the policy over the recorded metrics, tick by tick, through "
	    "the production pipeline with its own guard state and replica "
	    "counts, and reports where, when and why the results differ. The "
	    "resolution is 10 seconds for periods of up to one day and one "
	    "minute for longer periods.\nWith --exact, each recorded "
	    "decision is re-evaluated locally from its original bundle, "
	    "data, metrics and guard state. The results must be identical, "
	    "whichever member made the decision. Otherwise the first step "
	    "that differs is reported and the exit status is 1. Differences "
	    "in decisions made by another version of Regent are reported "
	    "with both versions and are not errors.",
	.options = replay_table,
	.defaults = &defaults,
	.options_size = sizeof(struct replay_options),
	.run = run_replay,
};
