/* OPA capabilities files, which restrict the builtins and language features
 * that policies may use. */
#pragma once

#include "rego/builtin/builtin.h"
#include "rego/syntax/features.h"
#include "value/value.h"

struct rego_capabilities {
	struct features features;
	/* Sorted by name. A call of a builtin that the engine does not
	 * implement compiles, but fails the evaluation. */
	const struct builtin *builtins;
	size_t n_builtins;
	/* The allow_net list: an array of host names, or VALUE_UNDEF to allow
	 * any host. */
	struct value hosts;
};

/* Returns the builtin with that name in the capabilities, or NULL. */
const struct builtin *capabilities_builtin(const struct rego_capabilities *capabilities,
    struct str name);

/* The custom builtins of a policy, in addition to the standard ones or those of
 * its capabilities. */
struct builtin_set {
	const struct builtin *rows;
	size_t n;
	const struct rego_capabilities *capabilities; /* NULL allows all builtins. */
};

/* Finds a builtin in the set, then in its capabilities or the standard table.
 * Returns NULL if there is none. */
const struct builtin *builtin_find_in(const struct builtin_set *set, struct str name);

/* Parses a capabilities file into `arena`. Returns ERR_SYNTAX if it is invalid,
 * or ERR_LIMIT if it exceeds the JSON limits. */
[[nodiscard]] enum err capabilities_read(struct arena *arena, struct str text,
    const struct rego_capabilities **ret, struct diag *diag);
