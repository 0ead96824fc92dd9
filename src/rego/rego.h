/* The front door of the engine: compile modules, prepare a query, evaluate.
 *
 * A `rego_policy` is immutable once compiled and may be shared by any number
 * of threads; each evaluation has its own arena and leaves nothing behind.
 * There is no global state but what is made once: time zones, and the builtins by
 * their names.
 *
 * The folders have an order, which a house test (tests/lint/lint.py) keeps;
 * each may include those before it:
 *
 *	yaml regex types	text to values, patterns, types: know no policy
 *	builtin		the table of builtins, and what they do
 *	schema template	those of them that are languages of their own
 *	syntax		modules to trees, and back to text
 *	compile		trees that are checked and rewritten
 *	plan code vm	trees to statements; these to byte code; both run
 *	why		what a result is due to
 *	partial		what is left of policies when a part of the data is known
 *	rego.h		all of it together
 *	tool		what authors use, with `format`, which needs `syntax` only
 */
#pragma once

#include "rego/builtin/globs.h"
#include "rego/builtin/host.h"
#include "rego/compile/options.h"
#include "rego/partial/partial.h"
#include "rego/plan/trace.h"
#include "rego/syntax/ast.h"
#include "rego/syntax/error.h"
#include "rego/vm/eval.h"
#include "value/projection.h"
#include "value/value.h"

struct rego_source {
	const char *file; /* as it appears in errors */
	struct str text;
	enum rego_version version;
	bool also_v1; /* of version 0: has to be version 1, too */
};

/* Can it be brought: is its name made of names and dots, and not the language's
 * own, its arity small enough, and its type one with as many operands? */
bool rego_builtin_fits(const struct rego_builtin *builtin);

struct rego_policy;
struct rego_query;

/* Parses and compiles all modules together. On failure ERR_SYNTAX, and
 * `errors` (whose arena the caller made) says why. */
MUST_CHECK enum err rego_compile(const struct rego_source *sources, size_t n,
    const struct rego_options *options, struct rego_policy **ret,
    struct rego_errors *errors);
/* Only whether they parse. */
MUST_CHECK enum err rego_check_syntax(const struct rego_source *sources,
    size_t n, const struct rego_capabilities *capabilities,
    struct rego_errors *errors);
/* Whether one does, and its package, in the errors' arena: "data.a.b". */
MUST_CHECK enum err rego_read_package(const struct rego_source *source,
    const struct rego_capabilities *capabilities, const char **ret,
    struct rego_errors *errors);
void rego_policy_ref(struct rego_policy *policy);
void rego_policy_unref(struct rego_policy *policy); /* NULL is fine */

/* Rules in it, for callers that look for tests or entry points. */
struct rego_rule_info {
	const char *path; /* "data.pkg.test_x" */
	const char *package; /* "data.pkg" */
	const char *name; /* "test_x" */
	const char *file;
	unsigned row, col;
	bool keyed; /* its ref goes on with variables: test_x[note] */
};
size_t rego_policy_n_rules(const struct rego_policy *policy);
struct rego_rule_info rego_policy_rule(const struct rego_policy *policy,
    size_t i);
/* What annotations say of the rule at `path`, "data.a.b", as a filter for rows: texts in
 * the arena, all refs that are unknown, and the rule that masks columns (NULL = none). */
struct rego_filter_info {
	const char *const *unknowns;
	size_t n_unknowns;
	const char *mask;
};
struct rego_filter_info rego_policy_filter(const struct rego_policy *policy,
    const char *path, struct arena *arena);
bool rego_policy_has_path(const struct rego_policy *policy, const char *path);
/* The plan of its rules as text, for people and tests. */
void rego_policy_print(const struct rego_policy *policy, struct buf *out);

/* What can be said shorter of the documents at `entries`, slash separated paths, of
 * those that annotations name, and of all that these depend on; see partial.h. The
 * result lives in `arena` and borrows from the policy. ERR_NOTFOUND with the path
 * of an entry that is not there, in `arena`; ERR_INVAL where there is no entry. */
MUST_CHECK enum err rego_policy_fold(const struct rego_policy *policy,
    const struct partial_how *how, const char *const *entries, size_t n_entries,
    struct arena *arena, struct partial_edits *ret, const char **ret_missing);

/* Prepares a query text ("data.scaling", "x = data.p; x > 1", ...) against a
 * policy, which it keeps alive. Immutable and shareable like the policy. */
MUST_CHECK enum err rego_prepare(struct rego_policy *policy, struct str query,
    const struct rego_options *options, struct rego_query **ret,
    struct rego_errors *errors);
/* The same for the path of rego_policy_rule(), in a third of the time. */
MUST_CHECK enum err rego_prepare_rule(struct rego_policy *policy, size_t i,
    struct rego_query **ret, struct rego_errors *errors);
void rego_query_free(struct rego_query *query); /* NULL is fine */
/* The expressions that its results have values for: place and text. */
size_t rego_query_n_exprs(const struct rego_query *query);
struct ast_loc rego_query_expr(const struct rego_query *query, size_t i);
/* The labels that annotations give a rule of its policy, as a trace names it: an object,
 * where those nearer to the rule win, or UNDEF. */
struct value rego_query_labels(const struct rego_query *query,
    const struct ast_rule *rule, struct arena *arena);
/* The parts of an input that it can read, for value_parts_from_json(): with these alone
 * rego_eval() and rego_eval_value() say what they say with all. NULL = all, as of a policy
 * that is traced; else in `arena`. It takes about as long as to plan the rules that the
 * query needs, so it pays for those who ask often. */
const struct value_parts *rego_query_reads(const struct rego_query *query,
    struct arena *arena);
/* How many `slots` an evaluation of it has; VALUE_SLOTS are enough for any. */
size_t rego_query_n_slots(const struct rego_query *query);
/* Its plan and that of all rules as text, with the source beside it. */
void rego_query_print(const struct rego_query *query, struct buf *out);
/* The byte code of both, likewise. */
void rego_query_print_code(const struct rego_query *query, struct buf *out);

/* What is left of a query that was prepared with `partial_query`. Fails as rego_eval(). */
MUST_CHECK enum err rego_query_rest(const struct rego_query *query,
    const struct partial_how *how, struct arena *arena,
    struct partial_answer *ret, struct rego_errors *errors);

/* One solution: the values of the query's expressions and its bindings. */
struct rego_result {
	const struct value *exprs;
	size_t n_exprs;
	struct value bindings; /* an object; wildcards and generated vars out */
};
struct rego_results {
	const struct rego_result *list; /* none = undefined */
	size_t n;
};

/* Evaluates. The result lives in `arena` and borrows from the policy, the
 * input and the data: value_copy what must outlive these. ERR_EVAL, ERR_LIMIT or
 * ERR_CANCELLED with `errors` filled (one error); meanwhile the arena's budget
 * is set from the limits. */
MUST_CHECK enum err rego_eval(const struct rego_query *query,
    const struct rego_eval *eval, struct arena *arena, struct rego_results *ret,
    struct rego_errors *errors);

/* For evaluations of queries of the policy, which outlives it: see struct rego_eval. */
struct rego_batch *rego_batch_new(const struct rego_policy *policy);
/* Computes what depends on the data alone, which outlives it too. That may take a second. */
struct rego_steady *rego_steady_new(const struct rego_policy *policy,
    struct value data);

/* The query's single value: for queries that are one ref or term. UNDEF where
 * undefined. */
MUST_CHECK enum err rego_eval_value(const struct rego_query *query,
    const struct rego_eval *eval, struct arena *arena, struct value *ret,
    struct rego_errors *errors);

/* Appends why the query has its value, in at most 20 lines: of a rule which of
 * its conditions hold or fail, with their values. Evaluates again and again,
 * within the limits of `eval` for all of it; what it finds wrong it says. */
void rego_why(const struct rego_query *query, const struct rego_eval *eval,
    struct buf *out);

/* Of a query that is undefined: is a field of the input missing while there is
 * one that has nearly its name? Then appends a hint. */
bool rego_why_hint(const struct rego_query *query, const struct rego_eval *eval,
    struct buf *out);

/* Parses one ground Rego term (sets and any keys allowed): input_term. */
MUST_CHECK enum err rego_parse_value(struct arena *arena, struct str text,
    struct value *ret, struct rego_errors *errors);
