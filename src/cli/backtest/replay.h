/* Backtesting for `regent policy replay` and `regent bundle diff`: fetches recorded
 * history from a controller, evaluates it locally and reports the results.
 * `regent policy simulate` shares the --fail-if conditions. */
#pragma once

#include "cli/client/client.h"
#include "decision/backtest/backtest.h"

enum { REPLAY_TEXT, REPLAY_HTML }; /* output formats */

enum { REPLAY_TIMEOUT_S = 60 }; /* a history page can be slow to read */

struct replay_options {
	struct client_options client;
	const char *region, *target, *fail_if;
	int64_t since_ns;
	unsigned output;
	bool exact, v0;
};

/* Downloads a bundle archive or data snapshot of `region` into `ret`, which
 * must be empty. It is selected by `digest`, or by `version` if that is not 0.
 * If the controller rejects the request, returns EXIT_NOTFOUND and stores the
 * cause in `error` without printing it. */
MUST_CHECK enum exit_code replay_download(struct client *client, struct arena *arena,
    struct str region, struct str digest, uint64_t version, struct buf *ret, struct diag *error);

/* Handles one page, which may be an error response. Anything but EXIT_OK stops
 * the iteration. */
typedef enum exit_code replay_page_fn(void *data, const struct client_response *response);
/* Calls `on_page` for each page of the request `command`. Each page is freed
 * after its callback. Later responses of `client` are allocated in
 * `next_arena`. */
MUST_CHECK enum exit_code replay_pages(struct client *client, struct arena *next_arena,
    const char *command, struct value args, replay_page_fn *on_page, void *data);
/* Compiles a bundle archive with the JSON in `documents` ("" for none) as
 * data.external. The caller frees `*ret` with policy_free. */
MUST_CHECK enum err replay_compile(struct arena *arena, struct str archive, struct str documents,
    struct policy **ret, struct diag *diag);

/* Prints `value` as JSON. */
void replay_show(const struct replay_options *options, struct value value);

/* Runs `regent policy replay` without --exact: backtests the given policy against the
 * recorded metrics. */
enum exit_code replay_policy(const struct call *call);

/* Backtests two stored bundle versions on the last 24 hours. Appends the
 * report to `text` and returns it as a value in `arena`. Returns VALUE_UNDEF if
 * the backtest cannot run. */
struct value replay_version(const struct client_options *client, struct arena *arena,
    const char *region, uint64_t baseline, const char *version, struct buf *text);

/* -- Reports -------------------------------------------------------------- */

#define REPLAY_TOTALS(X) \
	BACKTEST_STATS(X) \
	X(circuits_opened, "times a circuit started to deny calls")

struct replay_totals {
#define X(name, help) double name; /* NAN if unknown */
	REPLAY_TOTALS(X)
#undef X
};

struct replay_report {
	const char *policy, *region; /* as given on the command line */
	const struct backtest_target *targets;
	size_t n_targets;
	struct backtest_coverage known;
	struct replay_totals actual, baseline, candidate;
	int64_t from_s, to_s; /* the requested period */
	unsigned period_s;
};

/* Returns the report for JSON output, allocated in `arena`. */
struct value replay_value(struct arena *arena, const struct replay_report *report);

/* Appends the report as text tables. */
void replay_text(struct arena *arena, const struct replay_report *report, struct buf *out);
/* Appends the report as a self-contained HTML page with charts. */
void replay_html(struct arena *arena, const struct replay_report *report, struct buf *out);

struct replay_figure {
	const char *name;
	double candidate, baseline;
};

/* Evaluates a --fail-if condition and stores the result in `*ret`. The
 * condition consists of comparisons joined by `and` and `or`. A name is a
 * figure's candidate value, and `baseline` is the baseline value of the comparison's
 * first figure. Returns ERR_INVAL if the condition is invalid. */
MUST_CHECK enum err fail_if_evaluate(const char *condition, const struct replay_figure figures[],
    size_t n, bool *ret, struct diag *diag);
/* Evaluates a --fail-if condition over the totals of a report; see fail_if_evaluate. */
MUST_CHECK enum err fail_if_evaluate_report(const char *condition,
    const struct replay_report *report, bool *ret, struct diag *diag);
