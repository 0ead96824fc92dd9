/* What the ways of `regent replay` share. */
#pragma once

#include "cli/client/client.h"
#include "decision/backtest/backtest.h"

enum { REPLAY_TABLE, REPLAY_JSON, REPLAY_HTML }; /* forms of output */

enum { REPLAY_TIMEOUT_S = 60 }; /* a controller may read much for a page */

struct replay_options {
	struct client_options client;
	const char *region, *target, *fail_if;
	int64_t since_ns;
	unsigned output;
	bool exact;
};

/* Reads what decisions of the region name, a piece after the other; or, with a version
 * that is not 0, the archive of that. Where it is gone `why` says so. */
MUST_CHECK enum exit_code replay_named(struct client *client,
    struct arena *arena, struct str region, struct str digest, uint64_t version,
    struct buf *ret, struct diag *why);
typedef enum exit_code replay_take_fn(void *data,
    const struct client_answer *answer);
/* Asks for page after page, of which none is kept, until one is the last or is not
 * taken. An answer may be a refusal. What the client is told afterwards lives in `kept`. */
MUST_CHECK enum exit_code replay_pages(struct client *client,
    struct arena *kept, const char *command, struct value args,
    replay_take_fn *take, void *data);
/* The policy of an archive that sees these documents ("" = none). */
MUST_CHECK enum err replay_compile(struct arena *arena, struct str archive,
    struct str documents, struct pipeline_policy **ret, struct diag *diag);

/* Is JSON asked for, by either option? */
bool replay_is_json(const struct replay_options *options);
void replay_show(const struct replay_options *options, struct value value);

/* Without --exact: another policy, over the signals of then. */
enum exit_code replay_policy(const struct call *call);

/* What a version would have decided in the last day, and appends it as text; undefined
 * where nobody can say. */
struct value replay_version(const struct client_options *client,
    struct arena *arena, const char *region, const char *version,
    struct buf *text);

/* -- what came of it ---------------------------------------------------------------- */

#define REPLAY_TOTALS(X) \
	CANDIDATE_FIGURES(X) \
	X(circuits_opened, "how often some calls of a circuit were denied")

struct replay_totals {
#define X(name, what) double name; /* NAN if unknown */
	REPLAY_TOTALS(X)
#undef X
};

struct replay_report {
	const char *policy, *region; /* as they were asked for */
	const struct candidate_target *targets;
	size_t n_targets;
	struct candidate_known known;
	struct replay_totals was, would;
	int64_t from_s, to_s; /* as it was asked for */
	unsigned period_s;
};

struct value replay_value(struct arena *arena,
    const struct replay_report *report);
void replay_text(struct arena *arena, const struct replay_report *report,
    struct buf *out);
/* A page that needs nothing else. */
void replay_html(struct arena *arena, const struct replay_report *report,
    struct buf *out);

struct replay_figure {
	const char *name;
	double would, was;
};

/* Does the condition hold? Its names are those of the figures, and `now`: the same
 * figure as it was. Conditions are joined by `and` and `or`. ERR_INVAL. */
MUST_CHECK enum err replay_holds(const char *condition,
    const struct replay_figure figures[], size_t n, bool *ret,
    struct diag *diag);
/* The same of the totals of a replay. */
MUST_CHECK enum err replay_report_holds(const char *condition,
    const struct replay_report *report, bool *ret, struct diag *diag);
