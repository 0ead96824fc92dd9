/* Rego for applications: compile policies, prepare what is asked, evaluate.
 *
 *	struct regent_module module = { "authz.rego", text, strlen(text) };
 *	struct regent_policy *policy;
 *	struct regent_query *query;
 *	struct regent_eval *eval;
 *	struct regent_errors *errors;
 *
 *	if (regent_policy_new(&module, 1, NULL, &policy, &errors) != 0)
 *		...regent_errors_text(errors)...
 *	if (regent_query_new(policy, "data.authz.allow", &query, &errors) != 0)
 *		...
 *	eval = regent_eval_new();
 *	regent_eval_set_input_json(eval, json, json_len);
 *	if (regent_eval_run(eval, query) == REGENT_OK &&
 *	    regent_value_is_true(regent_eval_result(eval)))
 *		...
 *
 * Policies and queries never change once they are made: any number of threads
 * may use one at once. An evaluation (struct regent_eval) and a memory belong to
 * one thread at a time; regent_eval_cancel() alone may be called by any.
 *
 * Nothing here waits, opens a file (regent_policy_open() does), or keeps state
 * between two evaluations (regent_eval_set_batch() lets it). What a policy may use
 * is limited: see struct regent_limits. Only where malloc() itself fails the
 * process is stopped. A thread that compiles or evaluates needs 8 MiB of stack,
 * which is the default on Linux with glibc.
 *
 * Strings that are given are copied. Sizes are in bytes, texts are UTF-8. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* How a call ended. */
enum regent_status {
	REGENT_OK = 0,
	REGENT_INVALID, /* an argument cannot be used: see the function */
	REGENT_SYNTAX, /* a text does not parse or compile: see the errors */
	REGENT_FAILED, /* the evaluation ended with an error of the policy */
	REGENT_LIMIT, /* ...because it exceeded a limit */
	REGENT_CANCELLED, /* ...because it was cancelled */
	REGENT_IO /* a file cannot be read */
};
/* "the evaluation exceeded a limit"; for a number that is none, "unknown". */
const char *regent_status_text(enum regent_status status);

/* -- errors --------------------------------------------------------------- */

/* What is wrong with a policy, a query, an input; or why an evaluation ended.
 * The strings live as long as the struct regent_errors. */
struct regent_error {
	const char *code; /* "rego_parse_error"; "" where there is none */
	const char *text; /* "var x is unsafe"; of some several lines */
	const char *file; /* as named by the caller; "" where there is none */
	unsigned row, col; /* from 1, col in bytes; 0 = not known */
	const char *hint; /* how to mend it, or NULL */
};
struct regent_errors; /* one or more */

size_t regent_errors_count(const struct regent_errors *errors);
/* The i-th; NULL past the last. */
const struct regent_error *regent_errors_get(const struct regent_errors *errors,
    size_t i);
/* All of them as `regent` prints them, lines without a newline at the end. */
const char *regent_errors_text(const struct regent_errors *errors);
void regent_errors_free(struct regent_errors *errors); /* NULL is fine */

/* -- values --------------------------------------------------------------- */

/* Where values live: all that is made in it is freed with it. */
struct regent_memory;
struct regent_memory *regent_memory_new(void);
/* Frees it and every value in it. NULL is fine. */
void regent_memory_free(struct regent_memory *memory);
/* Forgets every value in it, and keeps the room for new ones. */
void regent_memory_reset(struct regent_memory *memory);

/* A value of JSON or Rego: passed by copy, never changed; what it refers to
 * stands in a memory, which must outlive it. May be read by any number of
 * threads. Zeroed it is undefined, which is no value at all. */
struct regent_value {
	uint64_t words[2]; /* the library's own */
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
	REGENT_VALUE_TEXT_MAX = 1 << 30, /* bytes of a string */
	REGENT_VALUE_ITEMS_MAX = 1 << 27 /* of a collection */
};

struct regent_value regent_value_undefined(void);
struct regent_value regent_value_null(void);
struct regent_value regent_value_bool(bool b);
struct regent_value regent_value_int(int64_t i);
/* REGENT_INVALID where `d` is not finite. */
enum regent_status regent_value_double(struct regent_memory *memory, double d,
    struct regent_value *ret);
/* A number from its text as in JSON, of any size and precision.
 * REGENT_INVALID where it is none. */
enum regent_status regent_value_number(struct regent_memory *memory,
    const char *text, size_t len, struct regent_value *ret);
/* Copies the text; a NUL in it is data. REGENT_INVALID where it is not UTF-8 or
 * too long. */
enum regent_status regent_value_string(struct regent_memory *memory,
    const char *text, size_t len, struct regent_value *ret);
/* Collections of `n` values, which must live as long: REGENT_INVALID where one
 * is undefined, or there are too many. Sets drop what is there twice; of equal
 * keys of an object the last one counts. */
enum regent_status regent_value_array(struct regent_memory *memory,
    const struct regent_value *items, size_t n, struct regent_value *ret);
enum regent_status regent_value_set(struct regent_memory *memory,
    const struct regent_value *items, size_t n, struct regent_value *ret);
enum regent_status regent_value_object(struct regent_memory *memory,
    const struct regent_value *keys, const struct regent_value *values,
    size_t n, struct regent_value *ret);
/* A copy that shares nothing with the memory of `value`. */
struct regent_value regent_value_copy(struct regent_memory *memory,
    struct regent_value value);

/* One JSON text, as OPA reads it: numbers keep their digits, the last of equal
 * keys counts; at most 256 MiB, nested 1,000 deep. REGENT_SYNTAX, with `errors`
 * (unless NULL) for the caller to free. */
enum regent_status regent_value_from_json(struct regent_memory *memory,
    const char *text, size_t len, struct regent_value *ret,
    struct regent_errors **errors);
/* One value of MessagePack: nil, bool, int, finite float, str, array, map; sets
 * are ext type 1 around an array, numbers that fit no int64 ext type 2 around
 * their text. As regent_value_from_json(). */
enum regent_status regent_value_from_msgpack(struct regent_memory *memory,
    const void *bytes, size_t len, struct regent_value *ret,
    struct regent_errors **errors);
/* The value as compact JSON, with a NUL behind its `*ret_len` bytes (unless
 * NULL): sets are arrays, keys that are no strings their JSON text. NULL for
 * undefined. */
const char *regent_value_to_json(struct regent_memory *memory,
    struct regent_value value, size_t *ret_len);
/* The same as MessagePack; equal values give equal bytes but for the spelling
 * of numbers. */
const void *regent_value_to_msgpack(struct regent_memory *memory,
    struct regent_value value, size_t *ret_len);

enum regent_type regent_value_type(struct regent_value value);
/* Is it `true`? Anything else, undefined too, is not. */
bool regent_value_is_true(struct regent_value value);
/* False, and *ret as it was, where it is no whole number (1.0 is one) or does
 * not fit. */
bool regent_value_to_int(struct regent_value value, int64_t *ret);
/* The nearest double; infinite where it does not fit. False where it is no
 * number. */
bool regent_value_to_double(struct regent_value value, double *ret);
/* The bytes of a string, NULL of what is none. There is no NUL behind them. */
const char *regent_value_text(struct regent_value value, size_t *ret_len);
/* Elements of an array or set, pairs of an object; 0 of anything else. */
size_t regent_value_count(struct regent_value value);
/* The i-th element, of an object the i-th value; sets and objects are in Rego's
 * order. Undefined past the last. */
struct regent_value regent_value_item(struct regent_value value, size_t i);
/* The i-th key of an object; else undefined. */
struct regent_value regent_value_key(struct regent_value value, size_t i);
/* What an object has under a key; undefined where it has nothing. */
struct regent_value regent_value_get(struct regent_value value,
    const char *key);
/* Rego's total order: negative, 0, positive. */
int regent_value_compare(struct regent_value a, struct regent_value b);

/* -- builtins of your own ------------------------------------------------- */

struct regent_builtin_call; /* a call of a builtin that is going on */

/* Results of the call are made here. */
struct regent_memory *regent_builtin_memory(struct regent_builtin_call *call);
/* Why the call fails; the text is copied, 1,000 bytes of it at most. Returns
 * REGENT_FAILED, so that one can write `return regent_builtin_fail(call, "...")`. */
enum regent_status regent_builtin_fail(struct regent_builtin_call *call,
    const char *text);
/* For long loops: spends `n` steps of the evaluation's fuel. False = stop and
 * return REGENT_LIMIT: the fuel is spent, or the evaluation was cancelled. */
bool regent_builtin_spend(struct regent_builtin_call *call, uint64_t n);

enum {
	REGENT_BUILTIN_ARGS_MAX = 8,
	REGENT_BUILTINS_MAX = 256 /* of a policy */
};

struct regent_builtin {
	const char *name; /* "acme.lookup": names and dots */
	unsigned arity; /* operands that it takes */
	const char *type; /* as OPA declares it: "(string) number"; NULL = any */
	/* Puts the result into *ret, or leaves it undefined. REGENT_FAILED is an
	 * error of the builtin: undefined, or the evaluation's end where builtin
	 * errors are strict. Any other failure ends the evaluation. Any thread
	 * that evaluates calls it, several at once; equal operands may be
	 * answered without a call. */
	enum regent_status (*call)(void *ctx, struct regent_builtin_call *call,
	    const struct regent_value *args, struct regent_value *ret);
	void *ctx; /* handed to `call`; lives as long as the policy */
};

/* -- policies ------------------------------------------------------------- */

struct regent_policy; /* compiled */

struct regent_module {
	const char *file; /* its name in errors */
	const char *text;
	size_t len;
};

/* Zeroed but for `size`, they are the defaults. */
struct regent_policy_options {
	size_t size; /* sizeof(struct regent_policy_options): it may grow */
	bool v0; /* modules that do not say otherwise are Rego v0, not v1 */
	bool strict; /* the compiler's strict mode */
	bool print; /* keep print(); without it such calls are left out */
	size_t errors_max; /* that are told; 0 = 10 */
	struct regent_value data; /* base documents, an object; copied */
	const struct regent_builtin *builtins;
	size_t n_builtins;
};

/* Compiles modules together. `options` may be NULL. Any failure comes with
 * `errors` (unless NULL), which the caller frees: REGENT_SYNTAX, and REGENT_INVALID
 * for options that cannot be used: a builtin without a name, with one of the
 * language's, with too many operands or a type that does not fit them; data that is
 * no object; a wrong size. */
enum regent_status regent_policy_new(const struct regent_module *modules,
    size_t n, const struct regent_policy_options *options,
    struct regent_policy **ret, struct regent_errors **errors);
/* The same from a bundle in memory, a .tar.gz of `len` bytes; its data comes
 * beside that of the options, and wins. */
enum regent_status regent_policy_from_bundle(const void *bytes, size_t len,
    const struct regent_policy_options *options, struct regent_policy **ret,
    struct regent_errors **errors);
/* The same from a bundle's directory or .tar.gz. REGENT_IO, with `errors`, where
 * it cannot be read. */
enum regent_status regent_policy_open(const char *path,
    const struct regent_policy_options *options, struct regent_policy **ret,
    struct regent_errors **errors);
/* One more owner; each calls regent_policy_free(). */
struct regent_policy *regent_policy_ref(struct regent_policy *policy);
void regent_policy_free(struct regent_policy *policy); /* NULL is fine */

/* -- queries -------------------------------------------------------------- */

struct regent_query; /* what is asked of a policy, prepared */

/* Prepares a query such as "data.authz.allow" or "x := data.limits[_]; x > 3",
 * and keeps the policy alive. REGENT_SYNTAX with `errors` (unless NULL), which
 * the caller frees. */
enum regent_status regent_query_new(struct regent_policy *policy,
    const char *text, struct regent_query **ret, struct regent_errors **errors);
void regent_query_free(struct regent_query *query); /* NULL is fine */

/* -- slots ---------------------------------------------------------------- */

/* Where an input is always of the same shape, its paths are said once, and each
 * evaluation gets an array of values for them: no text is parsed and no key is
 * looked up. */
struct regent_slots;

enum { REGENT_SLOTS_MAX = 1000 };

struct regent_slot {
	const char *path; /* "input.request.user": names and dots */
	enum regent_type type; /* of its values; REGENT_UNDEFINED = any */
};

/* Prepares slots, whose paths are copied. REGENT_INVALID for a path that is
 * none, or is another one or begins with it; without any slot, or with too many.
 * May be used by any number of threads. */
enum regent_status regent_slots_new(const struct regent_slot *slots, size_t n,
    struct regent_slots **ret);
void regent_slots_free(struct regent_slots *slots); /* NULL is fine */

/* -- evaluation ----------------------------------------------------------- */

/* What one evaluation may use. 0 = the default. */
struct regent_limits {
	size_t size; /* sizeof(struct regent_limits): it may grow */
	uint64_t fuel; /* steps; 2e9 */
	size_t memory; /* bytes, those of the input not counted; 1 GiB */
	unsigned depth; /* rules and functions that call each other; 10000 */
};

struct regent_eval; /* evaluations, one after the other */

struct regent_eval *regent_eval_new(void);
void regent_eval_free(struct regent_eval *eval); /* NULL is fine */
/* As new: forgets input, results, settings and cancellation, keeps memory for
 * the next run. */
void regent_eval_reset(struct regent_eval *eval);

/* The input document, copied out of the text, in the place of the one before:
 * as regent_value_from_json() and _from_msgpack(). What is wrong with it is in
 * regent_eval_errors(). All of it is validated; but where an evaluation runs one
 * query again and again, values are made only of what that can read. */
enum regent_status regent_eval_set_input_json(struct regent_eval *eval,
    const char *text, size_t len);
enum regent_status regent_eval_set_input_msgpack(struct regent_eval *eval,
    const void *bytes, size_t len);
/* The same as a value, which is borrowed: nothing is read or copied. Undefined =
 * no input. */
void regent_eval_set_input(struct regent_eval *eval, struct regent_value input);
/* The same from `n` values, one for each slot in their order; the array is not
 * kept, but what the values refer to is borrowed, as are the slots. What is
 * undefined is no field of the input, and an object without fields is none either.
 * REGENT_INVALID, and the input as it was, for a value of another type than its
 * slot's or another number of them. */
enum regent_status regent_eval_set_input_slots(struct regent_eval *eval,
    const struct regent_slots *slots, const struct regent_value *values,
    size_t n);
/* Base documents in the place of the policy's, borrowed; undefined = the
 * policy's again. REGENT_INVALID where they are no object. */
enum regent_status regent_eval_set_data(struct regent_eval *eval,
    struct regent_value data);
/* REGENT_INVALID for a wrong size. */
enum regent_status regent_eval_set_limits(struct regent_eval *eval,
    const struct regent_limits *limits);
/* Errors of builtins end an evaluation, instead of being undefined. */
void regent_eval_set_strict(struct regent_eval *eval, bool strict);
/* What time.now_ns() says, and what rand and uuid draw from: with both set an
 * evaluation repeats exactly. By default the clock says both. */
void regent_eval_set_time(struct regent_eval *eval, int64_t now_ns);
void regent_eval_set_seed(struct regent_eval *eval, uint64_t seed);

/* For many inputs, one after the other: rules that read no input, and call nothing that may
 * answer otherwise another time, are evaluated by the first run that needs them, and known
 * to the next ones, as long as these have the same policy, data and strictness. Indexes of
 * the data are kept likewise. What the inputs come to is the same; only the first run
 * spends steps and memory on such a rule. What is kept takes no more than the memory that
 * one run may. */
void regent_eval_set_batch(struct regent_eval *eval, bool batch);

/* What lets policies ask other machines, by http.send and net.lookup_ip_addr: without one
 * such a call ends the evaluation. It keeps connections, and answers that servers or
 * policies allow to be kept; any number of evaluations may use one at once. */
struct regent_net;
/* `hosts` are all that may be asked, `n` names without ports, copied; NULL = any. */
struct regent_net *regent_net_new(const char *const *hosts, size_t n);
/* When no evaluation uses it any more. NULL is fine. */
void regent_net_free(struct regent_net *net);
/* Borrows it until the reset; NULL = nobody may be asked. An evaluation waits for what it
 * asks, and regent_eval_cancel() ends that. */
void regent_eval_set_net(struct regent_eval *eval,
    const struct regent_net *net);

/* Evaluates. REGENT_FAILED, REGENT_LIMIT or REGENT_CANCELLED with
 * regent_eval_errors(). An undefined result is no failure. Results live until
 * the next run, reset or free. */
enum regent_status regent_eval_run(struct regent_eval *eval,
    const struct regent_query *query);
/* Makes a run that is going on end soon, and later ones at once, until the
 * reset. Any thread may call it. */
void regent_eval_cancel(struct regent_eval *eval);

/* The value that the query's first expression has in the first result;
 * undefined where there is none. */
struct regent_value regent_eval_result(const struct regent_eval *eval);
/* How many results there are: ways to make all of the query true. */
size_t regent_eval_count(const struct regent_eval *eval);
/* Of the i-th result: the value of expression `expr`, and its variables as an
 * object. Undefined past the last. */
struct regent_value regent_eval_value(const struct regent_eval *eval, size_t i,
    size_t expr);
struct regent_value regent_eval_bindings(const struct regent_eval *eval,
    size_t i);
/* Of the last call that failed; NULL where it did not. */
const struct regent_errors *regent_eval_errors(const struct regent_eval *eval);
/* What print() wrote in the last run, lines; "" without any. */
const char *regent_eval_printed(const struct regent_eval *eval);
/* Steps that the last run has made. */
uint64_t regent_eval_fuel(const struct regent_eval *eval);
/* Where its results live, for what shall live as long. */
struct regent_memory *regent_eval_memory(struct regent_eval *eval);

#ifdef __cplusplus
}
#endif
