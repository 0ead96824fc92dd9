/* What a compilation is told. */
#pragma once

#include "rego/builtin/host.h"
#include "value/value.h"

/* Tells a caller which part of the work is done. The engine reads no clock. */
enum rego_phase {
	REGO_MODULE_PARSE,
	REGO_MODULE_COMPILE,
	REGO_QUERY_PARSE,
	REGO_QUERY_COMPILE,
};
struct rego_watch {
	void (*done)(void *ctx, enum rego_phase phase);
	void *ctx;
};

/* A JSON Schema that policies may name in annotations. */
struct rego_schema {
	/* The parts behind `schema`, an array of strings: schema.a.b is
	 * ["a", "b"]. The one at [] is the input's. */
	struct value path;
	struct value schema;
};

/* What the input is of rules in a package, by a JSON Schema. Where that leaves names
 * open, one that is nearly a name that it has is an error: it was misspelt. */
struct rego_input {
	const char *package; /* "data.scaling" */
	struct value schema;
};

struct rego_capabilities;

struct rego_options {
	bool strict; /* compiler strict mode (-S) */
	bool not_keyword; /* force future.keywords.not semantics */
	bool tests; /* prepare test rules, see cases.h */
	bool test_values; /* keep what test rules compare apart, to be shown */
	bool trace; /* evaluations can tell what they do, see rego/plan/trace.h */
	bool print; /* keep print() calls; without it they are erased */
	/* Only errors are of interest: the policy tells of its rules, but keeps no
	 * plan, and no query may be prepared against it. */
	bool only_check;
	bool borrow; /* the sources outlive the policy, which need not copy them */
	bool host; /* let policies call what only a host can do */
	/* Unless NULL, a call of what asks other machines is an error, and this its
	 * text, with the builtin's name behind it. */
	const char *offline;
	size_t errors_max; /* 0 = REGO_ERRORS_MAX */
	const struct rego_watch *watch; /* used while compiling; may be NULL */
	/* Of queries: what names mean in them, as in a module of that package
	 * ("a.b") with those imports ("data.x as y"). */
	const char *package; /* NULL = none */
	const char *const *imports;
	size_t n_imports;
	/* Base documents (an object, or UNDEF), borrowed while compiling: one
	 * where a rule stands is an error, "conflicting rule for data path". */
	struct value data;
	bool data_last; /* it is looked at when there is no other error */
	const struct rego_schema *schemas; /* borrowed while compiling */
	size_t n_schemas;
	const struct rego_input *inputs; /* the same, for where no schema is at [] */
	size_t n_inputs;
	const struct rego_builtin *builtins; /* copied; for all of the policy */
	size_t n_builtins; /* REGO_BUILTINS_MAX at most */
	/* What policies and queries may use, see capabilities.h: lives as long
	 * as the policy. NULL = all. */
	const struct rego_capabilities *capabilities;
	bool query_v0; /* a query is of version 0, even without modules */
	bool query_v2; /* the same of version 2 */
	/* A query is for rego_query_rest: its expressions must hold, and nobody
	 * asks for their values. */
	bool partial_query;
	/* Functions may stand in modules that are not here: calls of them are
	 * not checked. Of compile_modules, whose result has no plan then. */
	bool partial;
};
