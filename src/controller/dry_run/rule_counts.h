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
	struct str key;
	struct rule_side sides[SIDES];
};

/* Returns true if a tick evaluates `rule` for the object. */
bool rule_runs_for(const struct rule *rule, const struct rule_comparison *object);

/* Returns true if two definitions, perhaps of different bundles, agree in their scope, package,
 * kind and reason. */
bool rule_is_same(const struct rule *a, const struct rule *b);

struct rule_counts;

/* Returns counts of zero for the rules of `scope`, in `arena`. They borrow the policies, which have
 * no inner layer. With `is_document`, both are of the same bundles. */
struct rule_counts *rule_counts_new(struct arena *arena, struct scope scope,
    const struct policy_active versions[SIDES], bool is_document);

/* Returns the counts for the objects of a region that has its own layer in `versions`. They add to
 * `global`, which are those of "*", and which then also list the region's rules for a document. */
struct rule_counts *rule_counts_add_region(struct rule_counts *global, struct scope region,
    const struct policy_active versions[SIDES]);

/* Adds an object's results under these policies. */
void rule_counts_add(struct rule_counts *counts, const struct rule_comparison *object);

/* Returns rows with the fields of RULE_COUNT in cli/admin/confirm.c. For a bundle, they list the
 * removed rules that match now, and then all of its own. For a document, they list the rules that
 * start or stop matching an object. */
struct value rule_counts_list(const struct rule_counts *counts);

/* Returns one line about the rules that one of an outer scope overrules after the change, or
 * "". It has the reason and the origin of that rule. */
const char *rule_counts_overruled(const struct rule_counts *counts);
