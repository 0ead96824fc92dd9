/* Finds out why a query has no result, with further queries about its series selectors.
 * The caller sends them. The functions do no I/O. */
#pragma once

#include "base/base.h"

enum { DIAGNOSIS_SELECTORS_MAX = 8 }; /* Further metrics of a query are not examined. */

struct promql_diagnosis {
	struct arena *arena;
	struct promql_selector {
		struct str name, text;
	} selectors[DIAGNOSIS_SELECTORS_MAX]; /* the shortest one of each metric */
	size_t n_selectors, selector, step;
	const char *finding; /* NULL if the cause is unknown */
};

/* Starts a diagnosis in `arena`. It borrows `query`. */
struct promql_diagnosis *promql_diagnosis_new(struct arena *arena, struct str query);

/* Returns the next query to send, or NULL at the end. */
const char *promql_diagnosis_query(const struct promql_diagnosis *d);

/* Takes the response to that query. An error ends the diagnosis without a finding. */
void promql_diagnosis_read(struct promql_diagnosis *d, struct str body);
