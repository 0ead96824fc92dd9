/* Embedded Rego engine: compile policies, prepare queries and evaluate them.
 *
 *   struct regent_module module = { "authz.rego", text, strlen(text) };
 *   struct regent_policy *policy;
 *   struct regent_query *query;
 *   struct regent_eval *eval;
 *   struct regent_errors *errors;
 *
 *   if (regent_policy_new(&module, 1, NULL, &policy, &errors) != 0)
 *           ...regent_errors_text(errors)...
 *   if (regent_query_new(policy, "data.authz.allow", &query, &errors) != 0)
 *           ...
 *   eval = regent_eval_new();
 *   regent_eval_set_input_json(eval, json, json_len);
 *   if (regent_eval_run(eval, query) == REGENT_OK &&
 *       regent_value_is_true(regent_eval_result(eval)))
 *           ...
 *
 * Policies and queries are immutable, so any number of threads may share them.
 * A regent_eval or regent_memory must be used by one thread at a time, except
 * that any thread may call regent_eval_cancel().
 *
 * Only regent_policy_open() reads files, only regent_eval_set_net() enables
 * network access, and only regent_eval_set_batch() keeps state between
 * evaluations. struct regent_limits bounds a policy's resources. The process
 * aborts only if malloc() fails. A thread that compiles or evaluates needs 8
 * MiB of stack, the default on Linux with glibc.
 *
 * String arguments are copied. Sizes are in bytes, and text is UTF-8. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The result of a function call. */
enum regent_status {
	REGENT_OK = 0,
	REGENT_INVALID, /* An argument is invalid. */
	REGENT_SYNTAX, /* A parse or compile error. */
	REGENT_FAILED, /* The evaluation failed. */
	REGENT_LIMIT, /* The evaluation exceeded a limit. */
	REGENT_CANCELLED, /* The evaluation was canceled. */
	REGENT_IO /* A file cannot be read. */
};
/* Returns a static description of a status, or "unknown". */
const char *regent_status_text(enum regent_status status);

/* -- Errors -- */

/* An error in a policy, query, input or evaluation. The strings are owned by
 * the struct regent_errors. */
struct regent_error {
	const char *code; /* Such as "rego_parse_error", or "". */
	const char *text; /* The message; may have several lines. */
	const char *file; /* The caller's file name, or "". */
	unsigned row, col; /* 1-based, col in bytes; 0 if unknown. */
	const char *hint; /* A suggested fix, or NULL. */
};
struct regent_errors; /* A nonempty list of errors. */

/* Returns the number of errors. */
size_t regent_errors_count(const struct regent_errors *errors);
/* Returns the i-th error, or NULL if `i` is out of range. */
const struct regent_error *regent_errors_get(const struct regent_errors *errors, size_t i);
/* Returns all errors as `regent` prints them, without a final newline. */
const char *regent_errors_text(const struct regent_errors *errors);

/* Frees the errors. Accepts NULL. */
void regent_errors_free(struct regent_errors *errors);

/* -- Values -- */

/* An arena that owns all values created in it. */
struct regent_memory;

/* Creates an empty arena. */
struct regent_memory *regent_memory_new(void);
/* Frees the arena and all its values. Accepts NULL. */
void regent_memory_free(struct regent_memory *memory);
/* Discards all values in the arena but keeps its memory for reuse. */
void regent_memory_reset(struct regent_memory *memory);

/* An immutable JSON or Rego value, passed by copy. Its contents live in a
 * regent_memory, which must outlive it. Any number of threads may read it. A
 * zeroed value is undefined. */
struct regent_value {
	uint64_t words[2]; /* Private. */
};

enum regent_type {
	REGENT_UNDEFINED,
	REGENT_NULL,
	REGENT_BOOLEAN,
	REGENT_NUMBER,
	REGENT_STRING,
	REGENT_ARRAY,
	REGENT_OBJECT,
	REGENT_SET
};

enum {
	REGENT_VALUE_TEXT_MAX = 1 << 30, /* Bytes of a string. */
	REGENT_VALUE_ITEMS_MAX = 1 << 27 /* Elements of a collection. */
};

/* Returns the undefined value. */
struct regent_value regent_value_undefined(void);

/* Returns null. */
struct regent_value regent_value_null(void);

/* Returns a boolean value. */
struct regent_value regent_value_bool(bool b);

/* Returns an integer value. */
struct regent_value regent_value_int(int64_t i);
/* Creates a number. Returns REGENT_INVALID if `d` is not finite. */
enum regent_status regent_value_double(struct regent_memory *memory, double d,
    struct regent_value *ret);
/* Creates an arbitrary-precision number from JSON text. Returns REGENT_INVALID
 * if it is malformed. */
enum regent_status regent_value_number(struct regent_memory *memory, const char *text, size_t len,
    struct regent_value *ret);
/* Creates a string from a copy of the text, which may contain NUL. Returns
 * REGENT_INVALID if it is too long or not UTF-8. */
enum regent_status regent_value_string(struct regent_memory *memory, const char *text, size_t len,
    struct regent_value *ret);
/* Creates an array of `n` values, whose contents must outlive it. Returns
 * REGENT_INVALID if one is undefined or there are too many. */
enum regent_status regent_value_array(struct regent_memory *memory,
    const struct regent_value *items, size_t n, struct regent_value *ret);

/* Like regent_value_array(), but creates a set and drops duplicates. */
enum regent_status regent_value_set(struct regent_memory *memory, const struct regent_value *items,
    size_t n, struct regent_value *ret);

/* Like regent_value_array(), but creates an object. The last duplicate key wins. */
enum regent_status regent_value_object(struct regent_memory *memory,
    const struct regent_value *keys, const struct regent_value *values, size_t n,
    struct regent_value *ret);
/* Returns a deep copy of `value` in `memory`. */
struct regent_value regent_value_copy(struct regent_memory *memory, struct regent_value value);

/* Parses JSON as OPA does: numbers keep their digits, and the last duplicate
 * key wins. The limits are 256 MiB and 1,000 levels. Returns REGENT_SYNTAX and
 * sets `*errors` (optional), which the caller frees. */
enum regent_status regent_value_from_json(struct regent_memory *memory, const char *text,
    size_t len, struct regent_value *ret, struct regent_errors **errors);
/* Like regent_value_from_json(), for MessagePack: nil, bool, int, finite float,
 * str, array and map. A set is ext type 1 around an array, and a number that
 * does not fit int64 is ext type 2 around its text. */
enum regent_status regent_value_from_msgpack(struct regent_memory *memory, const void *bytes,
    size_t len, struct regent_value *ret, struct regent_errors **errors);
/* Encodes a value as compact, NUL-terminated JSON in `memory`. `ret_len` is
 * optional. Sets become arrays, and non-string keys become their JSON text.
 * Returns NULL for undefined. */
const char *regent_value_to_json(struct regent_memory *memory, struct regent_value value,
    size_t *ret_len);
/* Like regent_value_to_json(), for MessagePack. Equal values give equal bytes,
 * except for numbers that are written differently. */
const void *regent_value_to_msgpack(struct regent_memory *memory, struct regent_value value,
    size_t *ret_len);

/* Returns the type of a value. */
enum regent_type regent_value_type(struct regent_value value);
/* Returns true only for the boolean `true`. */
bool regent_value_is_true(struct regent_value value);
/* Converts an integral number, such as 1 or 1.0. Returns false, leaving `*ret`
 * unchanged, for other values or on overflow. */
bool regent_value_to_int(struct regent_value value, int64_t *ret);
/* Converts a number to the nearest double, or infinity on overflow. Returns
 * false for other types. */
bool regent_value_to_double(struct regent_value value, double *ret);
/* Returns a string's bytes, which are not NUL-terminated, or NULL for other types. */
const char *regent_value_text(struct regent_value value, size_t *ret_len);
/* Returns the number of elements or pairs in a collection, or 0 for other types. */
size_t regent_value_count(struct regent_value value);
/* Returns the i-th element, or an object's i-th value, or undefined if `i` is
 * out of range. Sets and objects are in Rego's sort order. */
struct regent_value regent_value_item(struct regent_value value, size_t i);
/* Returns an object's i-th key, or undefined. */
struct regent_value regent_value_key(struct regent_value value, size_t i);
/* Returns an object's value for a string key, or undefined. */
struct regent_value regent_value_get(struct regent_value value, const char *key);
/* Compares values in Rego's total order. Returns a negative number, 0 or a
 * positive number. */
int regent_value_compare(struct regent_value a, struct regent_value b);

/* -- Custom builtins -- */

struct regent_builtin_call; /* A builtin call in progress. */

/* Returns the arena in which to create the call's result. */
struct regent_memory *regent_builtin_memory(struct regent_builtin_call *call);
/* Sets the call's error message, copying up to 1,000 bytes. Returns
 * REGENT_FAILED, for use in `return regent_builtin_fail(call, "...")`. */
enum regent_status regent_builtin_fail(struct regent_builtin_call *call, const char *text);
/* Charges `n` steps of fuel; call it in long loops. If it returns false, the
 * fuel is exhausted or the evaluation was canceled, and the builtin should
 * return REGENT_LIMIT. */
bool regent_builtin_spend(struct regent_builtin_call *call, uint64_t n);

enum {
	REGENT_BUILTIN_ARGS_MAX = 8,
	REGENT_BUILTINS_MAX = 256 /* Per policy. */
};

struct regent_builtin {
	const char *name; /* A dotted name, such as "acme.lookup". */
	unsigned arity; /* Number of operands. */
	const char *type; /* Such as "(string) number"; NULL accepts any. */
	/* Stores the result in `*ret`, or leaves it undefined. REGENT_FAILED is
	 * a builtin error, which yields undefined, or aborts the evaluation in
	 * strict mode. Any other failure always aborts it. The function may be
	 * called from several threads at once, and its results may be memoized. */
	enum regent_status (*call)(void *ctx, struct regent_builtin_call *call,
	    const struct regent_value *args, struct regent_value *ret);
	void *ctx; /* Passed to `call`; must outlive the policy. */
};

/* -- Policies -- */

struct regent_policy; /* A compiled set of modules. */

struct regent_module {
	const char *file; /* The name used in errors. */
	const char *text;
	size_t len;
};

/* Zero-initialize and set `size` to get the defaults. */
struct regent_policy_options {
	size_t size; /* sizeof(struct regent_policy_options). */
	bool v0; /* Default to Rego v0 instead of v1. */
	bool strict; /* Enable the compiler's strict mode. */
	bool print; /* Keep print() calls instead of removing them. */
	size_t errors_max; /* Errors to report; 0 means 10. */
	struct regent_value data; /* Base documents, an object; copied. */
	const struct regent_builtin *builtins;
	size_t n_builtins;
};

/* Compiles modules into a policy. `options` may be NULL. On failure, sets
 * `*errors` (optional), which the caller frees. Returns REGENT_SYNTAX for
 * invalid modules. Returns REGENT_INVALID for a wrong `size`, data that is not
 * an object, or a builtin with an invalid or reserved name, too many operands
 * or a mismatched type. */
enum regent_status regent_policy_new(const struct regent_module *modules, size_t n,
    const struct regent_policy_options *options, struct regent_policy **ret,
    struct regent_errors **errors);
/* Like regent_policy_new(), for a .tar.gz bundle in memory. Its data is merged
 * with that of the options and takes precedence. */
enum regent_status regent_policy_from_bundle(const void *bytes, size_t len,
    const struct regent_policy_options *options, struct regent_policy **ret,
    struct regent_errors **errors);
/* Like regent_policy_from_bundle(), for a bundle directory or .tar.gz file.
 * Returns REGENT_IO if it cannot be read. */
enum regent_status regent_policy_open(const char *path, const struct regent_policy_options *options,
    struct regent_policy **ret, struct regent_errors **errors);
/* Adds a reference and returns `policy`. */
struct regent_policy *regent_policy_ref(struct regent_policy *policy);

/* Drops a reference; the last one frees the policy. Accepts NULL. */
void regent_policy_free(struct regent_policy *policy);

/* -- Queries -- */

struct regent_query; /* A prepared query. */

/* Prepares a query such as "data.authz.allow" or "x := data.limits[_]; x > 3".
 * The query holds a reference to the policy. Returns REGENT_SYNTAX and sets
 * `*errors` (optional), which the caller frees. */
enum regent_status regent_query_new(struct regent_policy *policy, const char *text,
    struct regent_query **ret, struct regent_errors **errors);

/* Frees the query. Accepts NULL. */
void regent_query_free(struct regent_query *query);

/* -- Evaluation -- */

/* Resource limits of one evaluation. 0 selects the default. */
struct regent_limits {
	size_t size; /* sizeof(struct regent_limits). */
	uint64_t fuel; /* Steps; default 2e9. */
	size_t memory; /* Bytes, excluding the input; default 1 GiB. */
	unsigned depth; /* Call depth; default 10000. */
};

struct regent_eval; /* A reusable evaluation context. */

/* Creates an evaluation context with default settings. */
struct regent_eval *regent_eval_new(void);

/* Frees the context and its results. Accepts NULL. */
void regent_eval_free(struct regent_eval *eval);
/* Clears the input, results, settings and cancellation, but keeps memory for reuse. */
void regent_eval_reset(struct regent_eval *eval);

/* Parses JSON, as regent_value_from_json() does, and makes it the input. On
 * REGENT_SYNTAX, see regent_eval_errors(). */
enum regent_status regent_eval_set_input_json(struct regent_eval *eval, const char *text,
    size_t len);

/* Like regent_eval_set_input_json(), for MessagePack. */
enum regent_status regent_eval_set_input_msgpack(struct regent_eval *eval, const void *bytes,
    size_t len);
/* Sets the input to a borrowed value. Undefined means no input. */
void regent_eval_set_input(struct regent_eval *eval, struct regent_value input);
/* Replaces the policy's base documents with borrowed `data`; undefined restores
 * them. Returns REGENT_INVALID if it is not an object. */
enum regent_status regent_eval_set_data(struct regent_eval *eval, struct regent_value data);
/* Sets the resource limits. Returns REGENT_INVALID for a wrong `size`. */
enum regent_status regent_eval_set_limits(struct regent_eval *eval,
    const struct regent_limits *limits);
/* Makes builtin errors abort the evaluation instead of yielding undefined. */
void regent_eval_set_strict(struct regent_eval *eval, bool strict);
/* Fixes the result of time.now_ns(), which defaults to the wall clock. */
void regent_eval_set_time(struct regent_eval *eval, int64_t now_ns);

/* Fixes the seed of the rand and uuid builtins, which defaults to the wall
 * clock. With time and seed fixed, evaluations are reproducible. */
void regent_eval_set_seed(struct regent_eval *eval, uint64_t seed);

/* Enables caching across runs. Deterministic rules that do not read the input
 * are evaluated once, and indexes of the data are kept, while the policy, data
 * and strictness stay unchanged. Results are not affected. Only the first run
 * is charged for cached work, and the cache is bounded by the memory limit. */
void regent_eval_set_batch(struct regent_eval *eval, bool batch);

/* Network access for http.send and net.lookup_ip_addr. Without it, these
 * builtins abort the evaluation. It pools connections and caches responses, and
 * any number of evaluations may share it. */
struct regent_net;
/* Creates network access that is limited to `n` host names without ports, which
 * are copied. NULL allows all hosts. */
struct regent_net *regent_net_new(const char *const *hosts, size_t n);
/* Frees the object once no evaluation uses it. Accepts NULL. */
void regent_net_free(struct regent_net *net);
/* Borrows `net` until the next reset; NULL disables network access. An
 * evaluation blocks on its requests until they finish or regent_eval_cancel()
 * is called. */
void regent_eval_set_net(struct regent_eval *eval, const struct regent_net *net);

/* Evaluates a query. Returns REGENT_FAILED, REGENT_LIMIT or REGENT_CANCELLED,
 * with details in regent_eval_errors(). An undefined result is not a failure.
 * Results are valid until the next run, reset or free. */
enum regent_status regent_eval_run(struct regent_eval *eval, const struct regent_query *query);
/* Cancels the current run and all later ones until the next reset. Thread-safe. */
void regent_eval_cancel(struct regent_eval *eval);

/* Returns the value of the first expression in the first result, or undefined. */
struct regent_value regent_eval_result(const struct regent_eval *eval);
/* Returns the number of results, one per solution of the query. */
size_t regent_eval_count(const struct regent_eval *eval);
/* Returns the value of expression `expr` in the i-th result, or undefined if
 * either is out of range. */
struct regent_value regent_eval_value(const struct regent_eval *eval, size_t i, size_t expr);

/* Returns the variables of the i-th result as an object, or undefined. */
struct regent_value regent_eval_bindings(const struct regent_eval *eval, size_t i);
/* Returns the errors of the last run or input, or NULL if it succeeded. The
 * context owns them. */
const struct regent_errors *regent_eval_errors(const struct regent_eval *eval);
/* Returns the print() output of the last run, or "". */
const char *regent_eval_printed(const struct regent_eval *eval);
/* Returns the number of steps that the last run used. */
uint64_t regent_eval_fuel(const struct regent_eval *eval);
/* Returns the arena of the results, which the next run resets. */
struct regent_memory *regent_eval_memory(struct regent_eval *eval);

#ifdef __cplusplus
}
#endif
