/* Tells a mistyped string from a new value, for the rules of one layer.
 *
 * "large" -> "Large" is a slip, but "large" -> "xlarge" is a choice if a rule or the data has that
 * name. A string that counts as lost holds a change only if a limit depends on it. */
#pragma once

#include "controller/dry_run/lost_paths.h"
#include "controller/dry_run/rule_probe.h"

struct layer_names { /* Initialize the first three members. */
	struct rule_probe *probe;
	const struct policy *policy;
	enum scope_level level;
	bool is_counted;
	struct map counts; /* a key or a string of the layer's data -> size_t */
};

/* Returns the check of a spec's labels and parameters, which borrows `names`. */
struct string_check mistyped_in_spec(struct layer_names *names);

/* Returns the check of the data that the layer has after a change, which borrows `names`. A new
 * string there may be meant to end a rule, so fewer count than in a spec. With `follows_tables`, it
 * also counts if a table in the data or in a rule has an entry only for the old one. */
struct string_check mistyped_in_data(struct layer_names *names, bool follows_tables);
