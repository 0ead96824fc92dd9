/* Instant queries of a Prometheus server: the question as a URL, and what the
 * answer says. No I/O here. */
#pragma once

#include "base/base.h"

enum { PROMQL_WHY_MAX = 200 };

enum promql_answer {
	PROMQL_NUMBER,
	PROMQL_NOTHING, /* no series, or none that is a finite number */
	PROMQL_MANY, /* several series: the query must aggregate them */
	PROMQL_FAILED, /* an error, or no answer of such a server */
};
/* "number", "nothing", "many", "failed". */
const char *promql_answer_name(enum promql_answer answer);

/* Appends the URL of the query as of `time_ns`. `base` is the server's,
 * without a slash at its end. */
void promql_url(const char *base, struct str query, int64_t time_ns,
    struct buf *out);
/* Reads what came with `status`. `*ret` is written with PROMQL_NUMBER only;
 * `why` says what is wrong with PROMQL_MANY and PROMQL_FAILED, else "". */
enum promql_answer promql_read(unsigned status, struct str body, double *ret,
    char why[PROMQL_WHY_MAX]);
