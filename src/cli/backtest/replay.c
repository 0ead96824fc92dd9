/* regent replay DIR|VERSION: what a controller kept of the last days is read, and another
 * policy decides by it, here. */
#include <inttypes.h>
#include <math.h>
#include <pthread.h>
#include <unistd.h>

#include "cli/backtest/replay.h"

enum {
	ASIDE_TARGETS_MAX = 10, /* of more targets minutes will do */
	PROGRESS_S = 1,
	PARTS = 2, /* of the targets, each on a thread of its own */
};

struct part {
	struct candidate *candidate;
	struct str records; /* that it is to play next */
	enum err e;
	struct diag diag;
};

struct trial {
	struct arena *arena;
	const struct replay_options *options;
	const char *asked; /* the policy: a path, or a version */
	/* It goes with something else: where it cannot be done nobody is told, and
	 * it does not take long. */
	bool aside;
	struct client *client;
	struct part parts[PARTS]; /* the first has the circuits, too */
	size_t n_parts;
	struct pipeline_policy *policy;
	unsigned width_s; /* of slots */
	int64_t from_s, to_s, told_ns;
	uint64_t rows;
	struct diag diag;
};

static enum exit_code
fail(const struct trial *trial, enum exit_code code)
{
	return trial->aside ? code : client_complain_diag(code, &trial->diag);
}

/* -- reading -------------------------------------------------------------------------- */

/* For who waits at a terminal. */
static void
tell_progress(struct trial *trial, bool last)
{
	struct buf line = { 0 };
	int64_t now_ns = clock_mono_ns();

	if (isatty(STDERR_FILENO) != 1 ||
	    (!last && now_ns - trial->told_ns < PROGRESS_S * NS_PER_S))
		return;
	trial->told_ns = now_ns;
	buf_printf(&line, "\r\x1b[K");
	if (!last) {
		int64_t until_s =
		    candidate_known(trial->parts[0].candidate).to_s;

		buf_printf(&line, "%" PRIu64 " decisions", trial->rows);
		if (until_s != 0)
			buf_printf(&line, ", replayed: %" PRId64 " %%",
			    100 * (until_s - trial->from_s) /
				MAX(trial->to_s - trial->from_s, (int64_t)1));
	}
	command_complain(&line);
	buf_fini(&line);
}

/* False where the answer is a refusal; `*ret` is what follows then. */
static bool
is_page(const struct trial *trial, const struct client_answer *answer,
    enum exit_code *ret)
{
	if (answer->code != OK)
		*ret = trial->aside ? EXIT_REFUSED : client_refused(answer);
	return answer->code == OK;
}

static enum exit_code
take_history(void *data, const struct client_answer *answer)
{
	struct trial *trial = data;
	enum exit_code code = EXIT_OK;
	enum err e = OK;

	if (!is_page(trial, answer, &code))
		return code;
	for (uint32_t i = 0; e == OK && i < answer->result.len; i++)
		for (size_t k = 0; e == OK && k < trial->n_parts; k++)
			e = candidate_take(trial->parts[k].candidate,
			    answer->result.items[i], &trial->diag);
	trial->rows += answer->result.len;
	tell_progress(trial, false);
	return e == OK ? EXIT_OK : fail(trial, EXIT_ERROR);
}

static void *
part_play(void *data)
{
	struct part *part = data;

	part->e = candidate_signals(part->candidate, part->records,
	    &part->diag);
	return NULL;
}

/* All parts at the same time, this thread the first one. */
static enum err
play_signals(struct trial *trial, struct str records)
{
	pthread_t threads[PARTS];
	bool started[PARTS] = { false };
	enum err e = OK;

	for (size_t i = 0; i < trial->n_parts; i++)
		trial->parts[i].records = records;
	for (size_t i = 1; i < trial->n_parts; i++)
		started[i] = pthread_create(&threads[i], NULL, part_play,
				 &trial->parts[i]) == 0;
	for (size_t i = 0; i < trial->n_parts; i++) {
		struct part *part = &trial->parts[i];

		if (started[i])
			IGNORE_RESULT(pthread_join(threads[i], NULL));
		else
			IGNORE_RESULT(part_play(part));
		if (e == OK && part->e != OK) {
			e = part->e;
			trial->diag = part->diag;
		}
	}
	return e;
}

static enum exit_code
take_signals(void *data, const struct client_answer *answer)
{
	struct trial *trial = data;
	enum exit_code code = EXIT_OK;

	if (!is_page(trial, answer, &code))
		return code;
	if (play_signals(trial, answer->body) != OK)
		return fail(trial, EXIT_ERROR);
	tell_progress(trial, false);
	return EXIT_OK;
}

static enum exit_code
read_history(struct trial *trial)
{
	struct arena *arena = trial->arena;

	return replay_pages(trial->client, arena, "history",
	    wire_object(arena,
		(struct wire_field[]){
		    { "region", value_string_c(trial->options->region) },
		    { "begin", value_int(trial->from_s - CANDIDATE_BEFORE_S) },
		    { "minutes", value_bool(true) }, { NULL, VALUE_UNDEF } }),
	    take_history, trial);
}

static enum exit_code
read_signals(struct trial *trial)
{
	struct arena *arena = trial->arena;
	enum exit_code code = replay_pages(trial->client, arena,
	    "history signals",
	    wire_object(arena,
		(struct wire_field[]){
		    { "region", value_string_c(trial->options->region) },
		    { "width", value_int(trial->width_s) },
		    { "begin", value_int(trial->from_s - CANDIDATE_BEFORE_S) },
		    { NULL, VALUE_UNDEF } }),
	    take_signals, trial);

	for (size_t i = 0; code == EXIT_OK && i < trial->n_parts; i++)
		candidate_end(trial->parts[i].candidate);
	return code;
}

/* -- the policy ----------------------------------------------------------------------- */

/* With the documents that policies see there now. */
static enum exit_code
load_policy(struct trial *trial)
{
	const char *path = trial->asked;
	const struct bundle_how how = { .unverified = true };
	struct str region = str_from_c(trial->options->region);
	struct str external =
	    str_from_c(candidate_external(trial->parts[0].candidate));
	struct buf archive = { 0 }, documents = { 0 };
	struct arena *arena = trial->arena;
	uint64_t version = client_version(path); /* 0 = it is a path */
	enum exit_code code = EXIT_OK;

	if (version != 0)
		code = replay_named(trial->client, arena, region, STR(""),
		    version, &archive, &trial->diag);
	else if (bundle_pack_path(path, &how, &archive, &trial->diag) != OK)
		code = EXIT_ERROR;
	if (code == EXIT_OK && external.len != 0)
		code = replay_named(trial->client, arena, region, external, 0,
		    &documents, &trial->diag);
	if (code == EXIT_OK &&
	    replay_compile(arena, buf_str(&archive), buf_str(&documents),
		&trial->policy, &trial->diag) != OK)
		code = EXIT_ERROR;
	buf_fini(&archive);
	buf_fini(&documents);
	if (code != EXIT_OK && trial->diag.code != OK)
		return fail(trial, code);
	return code;
}

/* -- all of it ------------------------------------------------------------------------ */

/* With --target only that one. */
static struct value
asked_targets(const struct trial *trial, struct value rows)
{
	for (uint32_t i = 0; trial->options->target != NULL && i < rows.len;
	     i++) {
		struct row_object_ref row;

		row_object_ref_read(rows.items[i], &row);
		if (str_eq_c(row.key, trial->options->target))
			return value_array(&rows.items[i], 1);
	}
	return trial->options->target == NULL ? rows : value_array(NULL, 0);
}

/* The targets in parts. */
static enum err
divide(struct trial *trial, const struct candidate_options *how,
    struct value targets)
{
	size_t n = MIN(targets.len, (uint32_t)PARTS);
	enum err e = OK;

	for (size_t i = 0; e == OK && i < n; i++) {
		size_t from = targets.len * i / n;

		e = candidate_new(how,
		    value_array(targets.items + from,
			targets.len * (i + 1) / n - from),
		    &trial->parts[i].candidate, &trial->diag);
		trial->n_parts += e == OK;
	}
	return e;
}

/* Of a minute nobody can say when a circuit would have opened. */
static bool
judges_circuits(const struct trial *trial)
{
	return trial->width_s == SIGNAL_TEN_S && trial->options->target == NULL;
}

static enum exit_code
play(struct trial *trial)
{
	const struct replay_options *options = trial->options;
	struct candidate_options how = { .from_s = trial->from_s,
		.to_s = trial->to_s };
	struct arena *arena = trial->arena;
	struct value args = wire_object(arena,
	    (struct wire_field[]){
		{ "region", value_string_c(options->region) },
		{ NULL, VALUE_UNDEF } });
	struct client_rows targets, circuits;
	enum exit_code code = client_list(&options->client, arena,
	    "target list", args, 0, &targets);

	if (code == EXIT_OK)
		code = client_list(&options->client, arena, "circuit list",
		    args, 0, &circuits);
	if (code != EXIT_OK)
		return code;
	targets.all = asked_targets(trial, targets.all);
	if (targets.all.len == 0) {
		err_set(&trial->diag, ERR_NOTFOUND,
		    "region %s has no such target", options->region);
		return fail(trial, EXIT_NOTFOUND);
	}
	trial->width_s = trial->to_s - trial->from_s > SLOT_TENS_KEPT_S ||
		(trial->aside && targets.all.len > ASIDE_TARGETS_MAX) ?
	    SLOT_MINUTE_S :
	    SIGNAL_TEN_S;
	how.period_s = trial->width_s;
	if (divide(trial, &how, targets.all) != OK ||
	    (judges_circuits(trial) &&
		candidate_circuits(trial->parts[0].candidate, circuits.all,
		    &trial->diag) != OK))
		return fail(trial, EXIT_ERROR);
	code = read_history(trial);
	if (code == EXIT_OK)
		code = load_policy(trial);
	if (code != EXIT_OK)
		return code;
	for (size_t i = 0; i < trial->n_parts; i++)
		candidate_begin(trial->parts[i].candidate, trial->policy);
	code = read_signals(trial);
	tell_progress(trial, true);
	if (code != EXIT_OK ||
	    candidate_known(trial->parts[0].candidate).to_s != 0)
		return code;
	err_set(&trial->diag, ERR_NOTFOUND, "no signals are kept of that time");
	return fail(trial, EXIT_NOTFOUND);
}

static enum exit_code
run(struct trial *trial)
{
	const struct replay_options *options = trial->options;
	enum exit_code code;

	trial->to_s = clock_wall_ns() / NS_PER_S;
	trial->from_s = trial->to_s - options->since_ns / NS_PER_S;
	code = client_open(&options->client, trial->arena, &trial->client);
	if (code == EXIT_OK) {
		code = play(trial);
		client_close(trial->client);
	}
	return code;
}

static void
trial_fini(struct trial *trial)
{
	for (size_t i = 0; i < trial->n_parts; i++)
		candidate_free(trial->parts[i].candidate);
	pipeline_policy_free(trial->policy);
}

/* Those of all parts, in their order. */
static const struct candidate_target *
all_targets(const struct trial *trial, size_t *ret_n)
{
	VEC(struct candidate_target) all = { 0 };

	for (size_t i = 0; i < trial->n_parts; i++) {
		size_t n;
		const struct candidate_target *targets =
		    candidate_targets(trial->parts[i].candidate, &n);

		for (size_t k = 0; k < n; k++)
			avec_push(trial->arena, &all, targets[k]);
	}
	*ret_n = all.n;
	return all.items;
}

static struct replay_report
report_of(const struct trial *trial)
{
	struct replay_report report = { .policy = trial->asked,
		.region = trial->options->region,
		.known = candidate_known(trial->parts[0].candidate),
		.period_s = trial->width_s,
		.from_s = trial->from_s,
		.to_s = trial->to_s };

	report.was.circuits_opened = (double)report.known.opened;
	report.would.circuits_opened = judges_circuits(trial) ?
	    (double)report.known.would_open :
	    NAN;
	report.targets = all_targets(trial, &report.n_targets);
	for (size_t i = 0; i < report.n_targets; i++) {
		const struct candidate_target *target = &report.targets[i];

#define X(name, what) \
	report.was.name += target->was.figures.name; \
	report.would.name += target->would.figures.name;
		CANDIDATE_FIGURES(X)
#undef X
	}
	return report;
}

static enum exit_code
tell(const struct trial *trial)
{
	const struct replay_options *options = trial->options;
	const struct replay_report report = report_of(trial);
	struct arena *arena = trial->arena;
	struct diag diag = { 0 };
	struct buf out = { 0 };
	bool holds = false;

	if (replay_is_json(options))
		replay_show(options, replay_value(arena, &report));
	else if (options->output == REPLAY_HTML)
		replay_html(arena, &report, &out);
	else
		replay_text(arena, &report, &out);
	command_print(&out);
	buf_fini(&out);
	if (options->fail_if != NULL &&
	    replay_report_holds(options->fail_if, &report, &holds, &diag) != OK)
		return client_complain_diag(EXIT_USAGE, &diag);
	return holds ?
	    client_complain(EXIT_WORSE, "it holds: %s", options->fail_if) :
	    EXIT_OK;
}

enum exit_code
replay_policy(const struct call *call)
{
	const struct replay_options *options = call->options;
	const struct replay_report nothing = {
		.would.circuits_opened = options->target != NULL ||
			options->since_ns > SLOT_TENS_KEPT_S * NS_PER_S ?
		    NAN :
		    0
	};
	struct trial trial = {
		.arena = call->arena, .options = options, .asked = call->args[0]
	};
	enum exit_code code;
	bool holds;

	if (options->region == NULL)
		return command_usage(call->command, "--region is required");
	/* Before much is read for it. */
	if (options->fail_if != NULL &&
	    replay_report_holds(options->fail_if, &nothing, &holds,
		&trial.diag) != OK)
		return client_complain_diag(EXIT_USAGE, &trial.diag);
	code = run(&trial);
	if (code == EXIT_OK)
		code = tell(&trial);
	trial_fini(&trial);
	return code;
}

struct value
replay_version(const struct client_options *client, struct arena *arena,
    const char *region, const char *version, struct buf *text)
{
	struct replay_options options = { .client = *client,
		.region = region,
		.since_ns = SLOT_TENS_KEPT_S * NS_PER_S };
	struct trial trial = { .arena = arena,
		.options = &options,
		.asked = version,
		.aside = true };
	struct value result = VALUE_UNDEF;

	options.client.timeout_ns = MAX(client->timeout_ns,
	    REPLAY_TIMEOUT_S * NS_PER_S);
	if (run(&trial) == EXIT_OK) {
		const struct replay_report report = report_of(&trial);

		result = value_copy(arena, replay_value(arena, &report));
		replay_text(arena, &report, text);
	}
	trial_fini(&trial);
	return result;
}
