/* Internal interface of the VM. A struct vm belongs to one evaluation on one
 * thread, and values live in that evaluation's arena.
 *
 * Running a block yields a status:
 *   0          it ended or failed, and execution continues after it
 *   n > 0      a break: the enclosing block ends with status n - 1
 *   VM_RETURN  the function has its result
 *   VM_HALT    an error was recorded
 *
 * Functions that can end the evaluation return false instead of VM_HALT. */
#pragma once

#include "rego/bytecode/bytecode.h"
#include "rego/vm/vm.h"

enum {
	VM_HALT = -1,
	VM_NEXT = -2, /* A statement succeeded. */
	VM_RETURN = 1 << 20, /* Greater than any break. */

	VM_SLICE = 1024, /* Steps between checks of the limits. */
	/* The same with a timer. It is small, because one step can compare 256 MiB. */
	VM_TIMED_SLICE = 16,
	VM_C_STACK_MAX = 3 << 20, /* Bytes of C stack below vm_run(). */
	VM_STACK_FIRST = 256, /* Locals that need no allocation. */
	VM_STACK_CHUNK = 16384, /* Minimum locals in a stack chunk. */
	VM_MEMO_PAGE = 64, /* Memo slots per page. */
	VM_FEW_KEYS = 24, /* Objects up to this size are searched linearly. */
	VM_NESTED_MAX = JSON_DEPTH_MAX + 200, /* Maximum nesting of a value. */
	VM_SHARED_MAX = 4, /* A value's unshared size, as a multiple of the memory limit. */
	VM_SIZE_UNMETERED = 4096, /* Values per unit of fuel. */
	VM_TEXT_FREE = 256, /* Bytes of text per unit of fuel. */
	VM_DIGITS_FREE = 64, /* Digits of a number that cost no fuel. */
	VM_INTERSECT_FREE = 1024, /* Bitmap bits per unit of fuel. */
	VM_JOIN_MIN = 16, /* Elements from which a hash join pays off. */

	/* The tag of a collection builder. It never leaves the VM. */
	VM_BUILDER_TAG = 128,
};

struct mock {
	const struct mock *next;
	const struct ir_with_target *target;
	struct value value;
};

/* A replacement that is merged with the stored document. The merged form is
 * visible only through a parent path. */
struct merge {
	const struct merge *next;
	const struct value_pair *merged;
	struct value by;
};

/* Memoized results of rules and paths in one scope. */
struct memo_page {
	uint64_t known; /* One bit per value. */
	struct value values[VM_MEMO_PAGE];
};

/* A path of `data` that `with` replaces, including its rules. */
struct shadow {
	const struct shadow *next;
	const struct ir_with_target *target;
};

/* The input, data and mocks that an expression sees. Each `with` creates a new
 * scope, and memoized results are valid only within their scope. */
struct with_scope {
	struct with_scope *parent;
	struct with_scope *bare; /* This scope without mocks; created on demand. */
	struct value input;
	struct value data; /* The replacements merged over the stored data. */
	struct value replaced; /* The replacements alone, or VALUE_UNDEF. */
	const struct merge *merges; /* The objects that mix both. */
	const struct mock *mocks; /* Newest first. */
	const struct shadow *shadows; /* The replaced paths of `data`. */
	struct memo_page **memo; /* Indexed by slot; created on demand. */
};

struct stack_chunk {
	struct stack_chunk *below;
	struct value *end;
	struct value locals[];
};

/* A query on the stack of a traced evaluation. */
struct traced_query {
	struct traced_query *up; /* The parent query. */
	uint64_t number;
	const struct frame *frame;
	const struct ir_source_map *at; /* The current expression, or NULL. */
	bool early; /* It has a solution and exits early. */
	const struct ast_rule *rule; /* The rule that it belongs to, or NULL. */
};

/* The state of a scan that may use a hash join. */
struct scan {
	const struct join_entry *entries; /* NULL visits every element. */
	uint32_t next; /* The next entry to examine. */
	uint64_t hash; /* The hash of the probe keys. */
};

struct index_lists;
struct joins;
struct join_build;

struct vm {
	/* The fields that start as zero come first, so that they can be cleared
	 * together. */
	enum err failure; /* Set together with VM_HALT. */
	unsigned depth;
	struct value value; /* The first value of the first row. */
	struct stack_chunk *chunks;
	size_t chunk_bytes;
	struct call_memo *calls;
	struct joins *joins; /* Hash join indexes. */
	struct join_build *join_build; /* Set while a join index is built. */
	const struct frame *conflict; /* The frame with conflicting results. */
	struct nondet *nondet; /* Recorded non-deterministic results. */
	struct traced_query *traced; /* The innermost query. */
	struct with_scope outermost;

	const struct ir_program *program;
	const struct rego_eval *eval;
	struct arena *arena;
	struct rego_errors *errors;
	struct vm_rows *rows; /* NULL if only `value` is needed. */
	struct value stored; /* The data without `with` replacements. */
	struct with_scope *scope;

	uint32_t slice; /* Steps until the next check of the limits. */
	uint64_t fuel; /* Steps left after this slice. */
	uint64_t total_size_limit; /* The maximum total size of one value. */
	bool use_bytecode; /* Runs bytecode if it is available. */
	bool may_reevaluate; /* Repeated evaluation is unobservable. */
	unsigned depth_limit;
	const char *c_stack; /* The C stack position of vm_run(). */
	struct value *stack_at, *stack_end;
	uint8_t *key_cache; /* Inline caches of key positions. */

	/* State of tracing. */
	uint64_t n_queries, query, query_parent;
	struct traced_expr *expr;
	const struct ast_loc *expr_loc;
	struct traced_call **traced_calls; /* A hash table. */

	struct value conflicting; /* The result that caused the conflict. */
	struct memo_page *first_memo, first_page; /* Inline memo storage for small policies. */
	struct builtin_ctx ctx; /* Initialized by vm_ctx(). */
};

struct conflicts;

struct frame {
	struct value *locals;
	const struct value *constants;
	const struct ir_func *func;
	struct value result; /* Valid after VM_RETURN. */
	struct conflicts *conflicts; /* Set while conflicts are listed. */
	const bool *matched; /* When tracing, the candidate rules; NULL selects all. */
	bool early, held, is_test;
};

/* Returns the value of an operand. */
static inline struct value
frame_get(const struct frame *frame, ir_operand operand)
{
	return ir_is_constant(operand) ? frame->constants[~operand] : frame->locals[operand];
}

/* Stores a value with one 16-byte write. Two halves would stall store
 * forwarding on the next read. */
static inline void
value_store(struct value *to, struct value v)
{
	uint64_t __attribute__((vector_size(16))) whole;
	uint64_t head;

	memcpy(&head, &v, sizeof(head));
	whole = (__typeof__(whole)){ head, (uint64_t)v.i };
	memcpy(to, &whole, sizeof(whole));
}

/* Returns true if two values are bitwise identical. This is constant-time. */
static inline bool
value_is_identical(struct value a, struct value b)
{
	return memcmp(&a, &b, sizeof(a)) == 0;
}

/* Compares `n` bytes inline with few branches. The last read may overlap the
 * one before it. */
static inline bool
text_eq(const char *a, const char *b, uint32_t n)
{
	uint64_t x, y, last_x, last_y;
	uint32_t v, w, last_v, last_w;

	if (n >= sizeof(x)) {
		for (uint32_t i = 0; i + sizeof(x) < n; i += sizeof(x)) {
			memcpy(&x, a + i, sizeof(x));
			memcpy(&y, b + i, sizeof(y));
			if (x != y)
				return false;
		}
		memcpy(&last_x, a + n - sizeof(x), sizeof(x));
		memcpy(&last_y, b + n - sizeof(y), sizeof(y));
		return last_x == last_y;
	}
	if (n >= sizeof(v)) {
		memcpy(&v, a, sizeof(v));
		memcpy(&w, b, sizeof(w));
		memcpy(&last_v, a + n - sizeof(v), sizeof(v));
		memcpy(&last_w, b + n - sizeof(w), sizeof(w));
		return ((v ^ w) | (last_v ^ last_w)) == 0;
	}
	return n == 0 || ((a[0] ^ b[0]) | (a[n / 2] ^ b[n / 2]) | (a[n - 1] ^ b[n - 1])) == 0;
}

/* Returns true if `v` equals the string `text`. The first word holds the tag
 * and the length. */
static inline bool
is_string_eq(const struct value *v, const struct value *text)
{
	uint64_t x, y;

	memcpy(&x, v, sizeof(x));
	memcpy(&y, text, sizeof(y));
	return x == y && text_eq(v->text, text->text, text->len);
}

/* Returns true if `key` is a string and equals the pair's key. */
static inline bool
has_key(const struct value_pair *pair, const struct value *key)
{
	return key->tag == VALUE_STRING && is_string_eq(&pair->key, key);
}

/* Returns true for a number that costs no fuel to compute with. */
static inline bool
is_small_number(struct value v)
{
	return v.tag == VALUE_INT || (v.tag == VALUE_NUM && v.len <= VM_DIGITS_FREE);
}

/* Looks up a key like value_get(), and updates the inline cache `place`. */
struct value member_search(struct value v, struct value key, uint8_t *place);

/* Returns the value at position `place` of an object if its key is the string
 * `key`, or else NULL. */
static inline const struct value *
member_at(const struct value *v, const struct value *key, uint32_t place)
{
	return v->tag == VALUE_OBJECT && place < v->len && is_string_eq(&v->pairs[place].key, key) ?
	    &v->pairs[place].val :
	    NULL;
}

/* Looks up a key like value_get(). The inline cache `place` holds the key's
 * last position, since most objects have the same keys each time. */
static inline struct value
member(const struct value *v, const struct value *key, uint8_t *place)
{
	const struct value *found = key->tag == VALUE_STRING ? member_at(v, key, *place) : NULL;

	return found != NULL ? *found : member_search(*v, *key, place);
}

/* vm.c */

/* Returns the effective fuel limit. */
static inline uint64_t
vm_fuel_limit(const struct rego_eval *eval)
{
	return eval->limits.fuel != 0 ? eval->limits.fuel : REGO_FUEL_DEFAULT;
}

/* Returns true if another thread has requested cancellation. */
static inline bool
vm_is_cancelled(const struct rego_eval *eval)
{
	return eval->cancel != NULL && atomic_load_explicit(eval->cancel, memory_order_relaxed);
}

/* Records an evaluation error and returns false. */
bool vm_fail(struct vm *vm, enum rego_code code, const struct ast_loc *loc, const char *fmt, ...)
    PRINTF_LIKE(4, 5);
/* Records an ERR_LIMIT error and returns false. */
bool vm_fail_limit(struct vm *vm, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Checks fuel, memory, time and cancellation, and starts a new slice. */
bool vm_refuel(struct vm *vm);
/* Checks that `bytes` more fit in the memory budget. Records an error if not. */
bool vm_reserve(struct vm *vm, size_t bytes);
/* Checks a new value's nesting depth and its size without sharing. All code
 * that traverses values relies on these bounds. */
bool vm_check_value(struct vm *vm, struct value v);
/* Checks that a result fits in the memory limit once it is copied without sharing. */
bool vm_check_result(struct vm *vm, struct value v);
/* Charges fuel for comparing two values. */
bool vm_charge_compare(struct vm *vm, struct value a, struct value b);

/* Runs `job` in a new evaluation instead of a query. Fails like vm_run(). */
[[nodiscard]] enum err vm_run_job(const struct ir_program *program, const struct rego_eval *eval,
    struct arena *arena, struct rego_errors *errors, bool (*job)(struct vm *vm, void *arg),
    void *arg);

/* Initializes and returns the builtin context. Many evaluations call no
 * builtin, so until then only `spend` and `print` are set, and `arena` is NULL. */
struct builtin_ctx *vm_ctx(struct vm *vm);

/* Charges one step of fuel. */
static inline bool
vm_step(struct vm *vm)
{
	return --vm->slice != 0 || vm_refuel(vm);
}

/* Charges `n` steps of fuel, at most the rest of the slice. */
static inline bool
vm_steps(struct vm *vm, uint32_t n)
{
	if (n >= vm->slice)
		return vm_refuel(vm);
	vm->slice -= n;
	return true;
}

/* bytecode_interp.c */

/* Runs bytecode in a frame. Returns VM_RETURN, VM_HALT, or 0 if the result is
 * undefined. */
int vm_exec_bytecode(struct vm *vm, struct frame *frame, const struct code *code);
/* Returns true if the function just entered may use its inlined code. */
static inline bool
vm_may_inline(const struct vm *vm)
{
	return vm->may_reevaluate && vm->scope->shadows == NULL &&
	    vm->depth + CODE_INLINE_DEPTH <= vm->depth_limit;
}

/* ir_interp.c */

/* Runs an IR block and returns its status. */
int vm_exec(struct vm *vm, struct frame *frame, const struct ir_block *block);
/* Runs one statement. Returns VM_NEXT, or the status with which its block ends. */
int vm_exec_one(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt);
/* Runs IR_RESULT: adds a result row. */
bool vm_add_row(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt);

/* Loads element `i` of `source` into the locals of a scan. */
void scan_element(struct frame *frame, const struct ir_stmt *stmt, struct value source, uint32_t i);

/* hash_join.c */

/* Creates an empty index cache in `arena`. */
struct joins *joins_new(struct arena *arena);
/* Starts a scan that has a join plan, building its index on second use. Leaves
 * `scan->entries` NULL if every element must be visited. */
bool join_begin(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt, struct value source,
    struct scan *scan);
/* Calls a builtin whose result a join scans. Recent results are reused, so that
 * their index stays valid. */
bool join_source(struct vm *vm, const struct ir_stmt *call, const struct value *args,
    struct value *ret);
/* Builds the index of a persistent join in the batch cache. The statement
 * before `scan` must read the collection. */
bool join_prepare(struct vm *vm, const struct ir_func *func, const struct ir_stmt *scan);
/* Returns the index of the next candidate element, or UINT32_MAX. */
uint32_t join_next(struct scan *scan);
/* Runs IR_KEYS: adds the current element to the index being built. */
bool join_keys(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt);
/* Returns true if a builtin error occurred while preparing a join. It is then
 * ignored, because the scan repeats without an index. */
bool join_suppress_error(struct vm *vm);

/* trace.c */

/* Runs an IR_TRACE statement and returns the status of its block. */
int vm_trace(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt);
/* Emits the value of a partial rule. */
void trace_value(struct vm *vm, const struct ir_func *func, struct value value);
/* Evaluates a traced rule as part of an enclosing document. A function leaves
 * `*ret` unchanged. */
bool trace_rule_in_extent(struct vm *vm, const struct ir_func *func, struct value *ret);
/* Calls a traced function, memoizing equal arguments as OPA does. */
bool trace_call(struct vm *vm, const struct ir_func *func, const struct value *args,
    struct value *ret);
/* Selects the candidate rules of a traced function and emits the Index event. */
void trace_index(struct vm *vm, struct frame *frame, const struct value *args);
/* Ends the deferred events of a function that produced a result. */
void trace_leave(struct vm *vm);

/* traceback.c */

/* Attaches the current query stack to the most recent error. Does nothing
 * without tracing. */
void traceback_attach(const struct vm *vm, struct rego_errors *errors);

/* call.c */

/* Clears a frame's locals and copies in `args`. NULL keeps the current arguments. */
void frame_reset(struct frame *frame, const struct value *args);
/* Runs a function in a new frame. `*ret` may be undefined. */
bool vm_enter(struct vm *vm, const struct ir_func *func, const struct value *args,
    struct value *ret);
/* Evaluates a rule without arguments, with memoization. `*ret` may be undefined. */
bool vm_rule(struct vm *vm, const struct ir_func *func, struct value *ret);
/* Evaluates a partial rule for one key. The result contains that key if it is
 * defined, and may contain others. */
bool vm_rule_at_key(struct vm *vm, const struct ir_func *func, struct value key, struct value *ret);
/* Calls a function with memoization, ignoring mocks. `*ret` may be undefined. */
bool vm_call_function(struct vm *vm, const struct ir_func *func, const struct value *args,
    struct value *ret);

/* Calls a builtin, ignoring mocks. `*ret` is undefined after a non-fatal error. */
bool vm_run_builtin(struct vm *vm, const struct builtin *builtin, const struct value *args,
    const struct ast_loc *loc, struct value *ret);
/* Runs IR_CALL, honoring mocks. `*ret` may be undefined. */
bool vm_call(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt,
    struct value *ret);

/* Runs IR_CALL_BUILTIN, honoring mocks. `*ret` may be undefined. */
bool vm_call_builtin(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt,
    struct value *ret);

/* nondet_cache.c */

/* Looks up a non-deterministic call in the caller's cache. Returns false on a miss. */
bool nondet_find(struct vm *vm, const struct builtin *builtin, const struct value *args,
    struct value *ret);
/* Records the result of a non-deterministic call if the caller requested that. */
void nondet_record(struct vm *vm, const struct builtin *builtin, const struct value *args,
    struct value result);
/* Stores the recorded results in `*eval->nondet_used`. */
void nondet_export(struct vm *vm);

/* conflict_error.c */

/* Reruns the function of `vm->conflict` to add all conflicting values to the error. */
void conflicts_list(struct vm *vm, struct frame *frame);

/* Records a result during that rerun. */
void conflicts_add(struct conflicts *conflicts, const struct ast_loc *loc, struct value v);

/* with_scope.c */

/* Creates a child scope with an empty memo cache. */
struct with_scope *with_scope_new(struct vm *vm, struct with_scope *parent);
/* Returns a child of the current scope with the replacements of a `with` applied. */
struct with_scope *with_scope_enter(struct vm *vm, const struct frame *frame,
    const struct ir_with *with);
/* Returns the stored data with this scope's replacements substituted, not merged. */
struct value with_scope_data(struct vm *vm);
/* Returns the scope without its mocks. */
struct with_scope *with_scope_without_mocks(struct vm *vm, struct with_scope *scope);
/* Returns the replacement alone if `v` is a merged document, or else `v`. */
struct value with_scope_unmerge(const struct vm *vm, struct value v);

/* Returns true if the current scope replaces the rule tree node or an ancestor. */
bool with_scope_overrides(const struct vm *vm, int32_t node);

/* Returns the newest mock of a function or a builtin, or NULL. */
const struct mock *with_scope_find_mock(const struct with_scope *scope, const struct ir_func *func,
    const struct builtin *builtin);
/* Returns the memoized value in a slot, or NULL. A rule's slot is its ID, and
 * path slots follow. */
static inline const struct value *
memo_get(const struct with_scope *scope, uint32_t slot)
{
	const struct memo_page *page = scope->memo == NULL ? NULL :
							     scope->memo[slot / VM_MEMO_PAGE];

	return page != NULL && (page->known >> slot % VM_MEMO_PAGE & 1) != 0 ?
	    &page->values[slot % VM_MEMO_PAGE] :
	    NULL;
}
/* Returns the current scope's memo page for a slot, creating it if needed. */
struct memo_page *memo_page_get(struct vm *vm, uint32_t slot);

/* Memoizes a value in the current scope. */
static inline void
memo_put(struct vm *vm, uint32_t slot, struct value v)
{
	const struct with_scope *scope = vm->scope;
	struct memo_page *page = scope->memo == NULL ? NULL : scope->memo[slot / VM_MEMO_PAGE];

	if (page == NULL)
		page = memo_page_get(vm, slot);
	page->known |= UINT64_C(1) << slot % VM_MEMO_PAGE;
	page->values[slot % VM_MEMO_PAGE] = v;
}

/* batch_cache.c */

/* Returns the memo pages for a new evaluation, holding only the cached results.
 * `memory` limits the cache size in bytes. */
struct memo_page **batch_begin(struct rego_batch *batch, size_t memory);
/* Copies the evaluation's input-independent results into the cache. */
void batch_end(struct rego_batch *batch);
/* Returns the hash join indexes that the batch shares. */
struct joins *batch_joins(const struct rego_batch *batch);

/* Returns the arena that holds the cache. */
struct arena *batch_arena(const struct rego_batch *batch);
/* Returns true if the rule is cacheable and not yet cached. */
bool batch_needs_rule(const struct rego_batch *batch, uint32_t rule);
/* Returns the cached result of a rule, or NULL. */
const struct value *batch_get_rule(const struct rego_batch *batch, uint32_t rule);
/* Excludes a rule from caching. */
void batch_exclude_rule(struct rego_batch *batch, uint32_t rule);

/* precompute.c */

/* Returns the evaluation's precomputed results, which must be set, or NULL if
 * they are invalid in the current scope. */
const struct rego_batch *precomputed_batch(const struct vm *vm);

/* Returns the memoized or precomputed value of a rule, or NULL. */
static inline const struct value *
vm_cached_rule(const struct vm *vm, const struct ir_func *rule)
{
	const struct value *known = memo_get(vm->scope, rule->id);
	const struct rego_batch *precomputed = known == NULL && vm->eval->precomputed != NULL ?
	    precomputed_batch(vm) :
	    NULL;

	return precomputed != NULL ? batch_get_rule(precomputed, rule->id) : known;
}

/* instrumentation.c */

/* Runs one statement like vm_exec_one(), and reports it to the meter. */
int meter_exec_one(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt);

/* data_document.c */

/* A position in `data`: a base document, which may be undefined, and a rule
 * tree node, IR_NODE_NONE or IR_NODE_VALUE. */
struct cursor {
	struct value base;
	int32_t node;
};

/* Looks up a key in a base document by storage path rules: a number also
 * matches its text as an object key, and a numeric string indexes an array. */
struct value doc_base_get(struct value base, struct value key);
/* Looks up a key like doc_base_get(), honoring the current scope's replacements. */
struct value doc_base_dot(const struct vm *vm, struct value base, struct value key);

/* Returns a cursor on a rule tree node. */
struct cursor doc_at(struct vm *vm, int32_t node);
/* Evaluates the rule under the cursor, if there is one. */
bool doc_force(struct vm *vm, struct cursor *at);
/* Moves a cursor to a member. If it does not exist, cursor_is_nothing() holds
 * for `*ret`. */
bool doc_dot(struct vm *vm, struct cursor at, struct value key, struct cursor *ret);
/* Returns the cursor's base document without data.system, which iteration skips. */
struct value doc_visible(struct vm *vm, struct cursor at);
/* Evaluates the full extent under a cursor: the base document merged with the
 * rules. `*ret` may be undefined. */
bool doc_extent(struct vm *vm, struct cursor at, struct value *ret);

/* Returns true if no document exists at the cursor. */
static inline bool
cursor_is_nothing(struct cursor at)
{
	return at.node < 0 && !value_defined(at.base);
}

/* collection_builder.c */

/* Creates a builder for an IR_BEGIN_* statement. */
bool build_begin(struct vm *vm, enum ir_op op, struct value *ret);

/* Adds a value to an array or set builder. */
bool build_append(struct vm *vm, struct value builder, struct value v);

/* Adds a pair to an object builder. A conflict is reported at `loc`. */
bool build_insert(struct vm *vm, struct value builder, struct value key, struct value v,
    const struct ast_loc *loc);
/* Runs IR_INSERT_PATH or IR_INSERT_SET. */
bool build_insert_path(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt);

/* Converts a builder to a value. A conflict is reported at `loc`. */
bool build_finish(struct vm *vm, struct value builder, const struct ast_loc *loc,
    struct value *ret);
/* Runs IR_MAKE_ARRAY, IR_MAKE_SET or IR_MAKE_OBJECT. */
bool build_literal(struct vm *vm, const struct frame *frame, const struct ir_stmt *stmt,
    struct value *ret);
/* Allocates `n` values. Returns NULL to halt. */
static inline struct value *
build_alloc_items(struct vm *vm, uint32_t n)
{
	size_t size = n * sizeof(struct value);
	struct value *items = arena_try_alloc(vm->arena, size);

	return items != NULL || !vm_reserve(vm, size) ? items : arena_alloc(vm->arena, size);
}

/* Returns the size that an item adds to a flat collection beyond one unit. A
 * nested collection yields VALUE_FLAT_MAX. */
static inline uint32_t
build_item_size(const struct value *item)
{
	return item->tag < VALUE_ARRAY ? item->len / sizeof(*item) : VALUE_FLAT_MAX;
}

/* Creates an array of `n` items, or an object from alternating sorted, distinct
 * keys and values. Borrows `items`. */
bool build_nested(struct vm *vm, bool object, const struct value *items, uint32_t n,
    struct value *ret);
/* Creates a collection like build_nested(), with a fast path for flat ones.
 * `total_size` is `n` plus build_item_size() of each item. */
static inline bool
build_sorted(struct vm *vm, bool object, const struct value *items, uint32_t n, uint64_t total_size,
    struct value *ret)
{
	if (total_size >= VALUE_FLAT_MAX)
		return build_nested(vm, object, items, n, ret);
	value_store(ret,
	    value_flat(object ? VALUE_OBJECT : VALUE_ARRAY, items, n >> object,
		(unsigned)total_size));
	return true;
}
