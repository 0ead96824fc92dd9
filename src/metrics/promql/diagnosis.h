/* Finds out why a query has no result, with further queries about its series selectors.
 * The caller sends them. The functions do no I/O. */
#pragma once

#include "metrics/promql/selectors.h"

struct promql_diagnosis {
	struct arena *arena;
	struct promql_selectors selectors;
	size_t selector, step;
	const char *finding; /* NULL if the cause is unknown */
};

/* Starts a diagnosis in `arena`. It borrows `query`. */
struct promql_diagnosis *promql_diagnosis_new(struct arena *arena, struct str query);

/* Returns the next query to send, or NULL at the end. */
const char *promql_diagnosis_query(const struct promql_diagnosis *d);

/* Takes the response to that query. An error ends the diagnosis without a finding. */
void promql_diagnosis_read(struct promql_diagnosis *d, struct str body);
