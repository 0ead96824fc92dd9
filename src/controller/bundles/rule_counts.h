/* Counts the objects that each rule matches before and after a change. No static check knows the
 * labels, parameters and documents, so a misspelled one shows only in these counts. */
#pragma once

#include "api/row/row.h"
#include "decision/pipeline/pipeline.h"

enum { RULE_COUNTS_LISTED_MAX = 1000 }; /* It keeps a response within the size of a message. */

enum { BEFORE, AFTER, SIDES }; /* of a change */

struct rule_side {
	const struct policy *policy; /* NULL for the built-in one */
	struct value input;
	struct rule_results results;
};

struct rule_comparison { /* The rules of one object on both sides of a change. */
	enum rule_objects kind;
	struct str key, namespace;
	struct rule_side sides[SIDES];
};

/* Returns true if a tick evaluates `rule` for the object. */
bool rule_runs_for(const struct rule *rule, const struct rule_comparison *object);

/* Returns true if two definitions, perhaps of different bundles, agree in their package, kind and
 * reason. */
bool rule_is_same(const struct rule *a, const struct rule *b);

struct rule_counts;

/* Returns counts of zero in `arena`. They borrow the policies. With `is_document`, both are of the
 * same bundle. */
struct rule_counts *rule_counts_new(struct arena *arena, const struct policy_active versions[SIDES],
    bool is_document);

/* Adds an object's results. They may come from any compilation of the same bundles. */
void rule_counts_add(struct rule_counts *counts, const struct rule_comparison *object);

struct rule_rows {
	VEC(struct value) list;
};

/* Appends rows in `arena`, with the fields of RULE_COUNT in cli/admin/confirm.c. For a bundle,
 * they list the removed rules that match now, and then all of its own. For a document, they list
 * the rules that start or stop matching an object. */
void rule_counts_list(const struct rule_counts *counts, struct arena *arena,
    struct rule_rows *rows);
