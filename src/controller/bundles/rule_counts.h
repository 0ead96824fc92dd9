/* Counts the objects that each rule of a pushed bundle matches. No static check knows the labels,
 * parameters and documents, so a misspelled one shows only as a count of 0. */
#pragma once

#include "api/row/row.h"
#include "decision/pipeline/pipeline.h"

enum { RULE_COUNTS_LISTED_MAX = 1000 }; /* It keeps a response within the size of a message. */

struct rule_counts;

/* Returns counts of zero in `arena`. They borrow `set`. */
struct rule_counts *rule_counts_new(struct arena *arena, const struct rule_set *set);

/* Adds the results for the object `key`. They may come from any compilation of the same bundle. */
void rule_counts_add(struct rule_counts *counts, enum row_object kind, struct str key,
    const struct rule_results *results);

/* Returns {rule, reason, file, line, matches, evaluated} for each rule, in `arena`. The counts are
 * absent if the rule depends on a request. */
struct value rule_counts_value(const struct rule_counts *counts, struct arena *arena);
