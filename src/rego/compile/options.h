/* Options for compiling Rego modules and queries. */
#pragma once

#include "rego/builtin/host_interface.h"
#include "value/value.h"

/* The phases whose completion is reported to the caller, which can time them.
 * The engine itself reads no clock. */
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

/* A JSON Schema that annotations can refer to by name. */
struct rego_schema {
	/* The path after `schema`, as an array of strings: schema.a.b is ["a",
	 * "b"]. The schema at [] describes the input. */
	struct value path;
	struct value schema;
};

struct rego_capabilities;

struct rego_options {
	bool strict; /* Strict mode (-S). */
	bool not_keyword; /* Forces future.keywords.not semantics. */
	bool tests; /* Rewrites test rules as test_rules.h describes. */
	bool test_values; /* Keeps the operands of test comparisons for reports. */
	bool trace; /* Enables trace events (rego/plan/trace.h). */
	bool print; /* Keeps print() calls instead of erasing them. */
	/* Only checks for errors. The policy lists its rules but has no plan,
	 * so no query may be prepared against it. */
	bool only_check;
	bool borrow; /* The sources outlive the policy and are not copied. */
	bool host; /* Allows builtins that need host functions. */
	/* If not NULL, calling a builtin that uses the network is an error with
	 * this text, followed by the builtin's name. */
	const char *offline;
	size_t errors_max; /* 0 selects REGO_ERRORS_MAX. */
	const struct rego_watch *watch; /* Borrowed while compiling; may be NULL. */
	/* The package ("a.b") and the imports ("data.x as y") in which the
	 * names of a query are resolved. */
	const char *package; /* May be NULL. */
	const char *const *imports;
	size_t n_imports;
	/* The base documents (an object or VALUE_UNDEF), borrowed while
	 * compiling. A document at a rule's path causes the error "conflicting
	 * rule for data path". */
	struct value data;
	bool data_last; /* Checks `data` only if there is no other error. */
	const struct rego_schema *schemas; /* Borrowed while compiling. */
	size_t n_schemas;
	const struct rego_builtin *builtins; /* Custom builtins; copied. */
	size_t n_builtins; /* At most REGO_BUILTINS_MAX. */
	/* Restricts builtins and features; NULL allows all. It must outlive the
	 * policy. */
	const struct rego_capabilities *capabilities;
	bool query_v0; /* Parses queries as Rego v0. */
	bool query_v2; /* Parses queries as Rego v2. */
	/* Prepares the query for partial evaluation: its expressions are
	 * conditions, and their values are not captured. */
	bool partial_query;
	/* Allows calls of functions from modules that are not being compiled.
	 * Only for compile_modules(); the result cannot be planned. */
	bool partial;
};
