/* What the files of the evaluator share.
 *
 * How a block ends is a number: 0 = it ended or failed, and what follows it
 * goes on; n > 0 = a break: the block around it is left too, with n - 1;
 * VM_RETURN = the function has its result; VM_HALT = an error was recorded.
 *
 * Functions that may end the evaluation return bool: false = VM_HALT. */
#pragma once

#include "rego/bytecode/bytecode.h"
#include "rego/vm/vm.h"
#include "value/projection.h"

enum {
	VM_HALT = -1,
	VM_NEXT = -2, /* of a statement: what follows it goes on */
	VM_RETURN = 1 << 20, /* more than any break */

	VM_SLICE = 1024, /* steps between two looks at the limits */
	VM_C_STACK_MAX = 3 << 20, /* bytes of C stack below vm_run */
	VM_STACK_FIRST = 256, /* locals that need no allocation */
	VM_STACK_CHUNK = 16384, /* locals of a further chunk, at least */
	VM_MEMO_PAGE = 64, /* remembered rules that are allocated at once */
	VM_FEW_KEYS = 24, /* of an object: looked at one by one */
	VM_NESTED_MAX = JSON_DEPTH_MAX + 200, /* collections in collections */
	VM_SHARED_MAX = 4, /* the memory limit, with nothing shared */
	VM_BULK_FREE = 4096, /* values that one step pays for */
	VM_TEXT_FREE = 256, /* bytes of text, likewise */
	VM_DIGITS_FREE = 64, /* of a number, likewise */
	VM_SIFT_FREE = 1024, /* blocks in a sieve, likewise */
	VM_JOIN_MIN = 16, /* elements for which an index pays */

	/* A local that is being built; never seen outside of the evaluator. */
	VM_BUILDER_TAG = 128,
};

struct mock {
	const struct mock *next;
	const struct ir_with_target *target;
	struct value value;
};

/* A replaced document that `data` has merged with the stored one: merged it is
 * seen from above only. */
struct merge {
	const struct merge *next;
	const struct value_pair *merged;
	struct value by;
};

/* What rules and paths came to in one world. */
struct memo_page {
	uint64_t known; /* a bit for each */
	struct value values[VM_MEMO_PAGE];
};

/* A part of data that is replaced, rules included. */
struct shadow {
	const struct shadow *next;
	const struct ir_with_target *target;
};

/* What an expression sees: `with` makes a new one for its expression. What
 * was computed in one world is remembered for that world only. */
struct world {
	struct world *parent;
	struct world *bare; /* this one without mocks, made when needed */
	struct value input;
	const struct value *slots; /* of it, or vm_no_slots */
	struct value data; /* what replaces it merged over what is stored */
	struct value replaced; /* what replaces data, or undefined */
	const struct merge *merges; /* where the two are really merged */
	const struct mock *mocks; /* the newest first */
	const struct shadow *shadows; /* what is replaced in data */
	struct memo_page **memo; /* by slot, made when needed */
};

struct stack_chunk {
	struct stack_chunk *below;
	struct value *end;
	struct value locals[];
};

/* A query of a traced policy that is being evaluated. */
struct traced_query {
	struct traced_query *up; /* the one that asks */
	uint64_t number;
	const struct frame *frame;
	const struct ir_place *at; /* its expression; NULL = before the first */
	bool early; /* it has a solution, and one is enough */
	const struct ast_rule *rule; /* whose body it is, or NULL */
};

/* A scan that its join may shorten. */
struct scan {
	const struct join_entry *entries; /* NULL = each element has its turn */
	uint32_t next; /* the entry to look at */
	uint64_t hash; /* of the keys that are wanted */
};

struct index_lists;
struct joins;
struct join_notes;

struct vm {
	/* What begins as nothing stands first, to be zeroed in one piece. */
	enum err failure; /* set together with VM_HALT */
	unsigned depth;
	struct value value; /* the first of the first row */
	struct stack_chunk *chunks;
	size_t chunk_bytes;
	struct call_memo *calls;
	struct joins *joins; /* indexes of collections */
	struct join_notes *notes; /* set while one is made */
	const struct frame *conflict; /* whose results contradict each other */
	struct nondet *nondet; /* see nondet.c */
	struct traced_query *traced; /* the innermost */
	struct world outermost;

	const struct ir_program *program;
	const struct rego_eval *eval;
	struct arena *arena;
	struct rego_errors *errors;
	struct vm_rows *rows; /* NULL = only `value` is wanted */
	struct value stored; /* data, whatever `with` replaces */
	struct world *world;

	uint32_t slice; /* steps until the next look at the limits */
	uint64_t fuel; /* steps after that */
	uint64_t bulk_limit; /* of one value, by value_bulk() */
	bool fast; /* run byte code where there is some */
	bool quiet; /* nobody sees how often what prints nothing is evaluated */
	unsigned depth_limit;
	const char *c_stack; /* where vm_run stood */
	struct value *stack_at, *stack_end;
	uint8_t *places; /* of keys: see code_instr */

	/* What policies without byte code tell, where they are traced. */
	uint64_t n_queries, query, query_parent;
	struct traced_expr *expr;
	const struct ast_loc *expr_loc;
	struct traced_call **traced_calls; /* by hash */

	struct value conflicting; /* the result that was too much */
	struct memo_page *first_memo, first_page; /* of small policies */
	struct builtin_ctx ctx; /* see vm_ctx() */
};

struct conflicts;

struct frame {
	struct value *locals;
	const struct value *constants;
	const struct ir_func *func;
	struct value result; /* after VM_RETURN */
	struct conflicts *conflicts; /* set while they are listed */
	const bool *matched; /* traced: by number of the rule; NULL = all */
	bool early, held, is_test;
};

static inline struct value
frame_get(const struct frame *frame, ir_operand operand)
{
	return ir_is_constant(operand) ? frame->constants[~operand] :
					 frame->locals[operand];
}

/* In one piece, as it will be read: a processor waits for two halves to arrive. */
static inline void
put(struct value *to, struct value v)
{
	uint64_t __attribute__((vector_size(16))) whole;
	uint64_t head;

	memcpy(&head, &v, sizeof(head));
	whole = (__typeof__(whole)){ head, (uint64_t)v.i };
	memcpy(to, &whole, sizeof(whole));
}

/* The same value in memory, which costs nothing to see for large ones. */
static inline bool
is_same(struct value a, struct value b)
{
	return memcmp(&a, &b, sizeof(a)) == 0;
}

/* memcmp() == 0 of short texts, without a call, and with few branches: the last step
 * may see again what those before have seen. */
static inline bool
is_same_text(const char *a, const char *b, uint32_t n)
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
	return n == 0 ||
	    ((a[0] ^ b[0]) | (a[n / 2] ^ b[n / 2]) | (a[n - 1] ^ b[n - 1])) ==
	    0;
}

/* Is it the same as a string? Of those the first half is the tag and the length. */
static inline bool
is_text(const struct value *v, const struct value *text)
{
	uint64_t x, y;

	memcpy(&x, v, sizeof(x));
	memcpy(&y, text, sizeof(y));
	return x == y && is_same_text(v->text, text->text, text->len);
}

static inline bool
has_key(const struct value_pair *pair, const struct value *key)
{
	return key->tag == VALUE_STRING && is_text(&pair->key, key);
}

static inline bool
is_small_number(struct value v)
{
	return v.tag == VALUE_INT ||
	    (v.tag == VALUE_NUM && v.len <= VM_DIGITS_FREE);
}

/* value_get() where it has to search, and then notes the place. */
struct value member_search(struct value v, struct value key, uint8_t *place);

/* What an object has under a string, if that is its key in this place; else NULL. */
static inline const struct value *
member_at(const struct value *v, const struct value *key, uint32_t place)
{
	return v->tag == VALUE_OBJECT && place < v->len &&
	    is_text(&v->pairs[place].key, key) ? &v->pairs[place].val : NULL;
}

/* value_get(), quick for what most refs ask for: objects that have the same few keys
 * every time. `*place` is where the key stood the last time. */
static inline struct value
member(const struct value *v, const struct value *key, uint8_t *place)
{
	const struct value *found = key->tag == VALUE_STRING ?
	    member_at(v, key, *place) : NULL;

	return found != NULL ? *found : member_search(*v, *key, place);
}

/* -- vm.c ------------------------------------------------------------------ */

static inline uint64_t
vm_fuel_limit(const struct rego_eval *eval)
{
	return eval->limits.fuel != 0 ? eval->limits.fuel : REGO_FUEL_DEFAULT;
}

static inline bool
vm_is_cancelled(const struct rego_eval *eval)
{
	return eval->cancel != NULL &&
	    atomic_load_explicit(eval->cancel, memory_order_relaxed);
}

/* Records an error; always false. */
bool vm_fail(struct vm *vm, enum rego_code code, const struct ast_loc *loc,
    const char *fmt, ...) PRINTF_LIKE(4, 5);
/* The same for a limit. */
bool vm_fail_limit(struct vm *vm, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Looks at fuel, memory and cancellation, and begins a new slice. */
bool vm_refuel(struct vm *vm);
/* May `bytes` be allocated? Records the error where not. */
bool vm_room(struct vm *vm, size_t bytes);
/* May the evaluation have this value? It may share its parts, but what it would
 * be without is bounded, and so is its nesting: all who walk it rely on that. */
bool vm_fits(struct vm *vm, struct value v);
/* May it leave the evaluation, to where nothing is shared? */
bool vm_whole(struct vm *vm, struct value v);
/* Pays for a comparison, which may walk both. */
bool vm_compare(struct vm *vm, struct value a, struct value b);

/* An evaluation that does this instead of running a query; errors as of vm_run(). */
MUST_CHECK enum err vm_run_job(const struct ir_program *program,
    const struct rego_eval *eval, struct arena *arena, struct rego_errors *errors,
    bool (*job)(struct vm *vm, void *arg), void *arg);

/* What builtins get. Many evaluations call none: until the first does, only `spend` and
 * `print` of it are set, and its arena is NULL. */
struct builtin_ctx *vm_ctx(struct vm *vm);

/* One step of work. */
static inline bool
vm_step(struct vm *vm)
{
	return --vm->slice != 0 || vm_refuel(vm);
}

/* As many as a slice has, at most. */
static inline bool
vm_steps(struct vm *vm, uint32_t n)
{
	if (n >= vm->slice)
		return vm_refuel(vm);
	vm->slice -= n;
	return true;
}

/* -- fast.c ---------------------------------------------------------------- */

/* Runs a byte code of the frame's function: VM_RETURN, VM_HALT, or 0 where it
 * has no result. */
int vm_fast(struct vm *vm, struct frame *frame, const struct code *code);
/* May the function that was counted last have rules spliced in? */
static inline bool
vm_may_splice(const struct vm *vm)
{
	return vm->quiet && vm->world->shadows == NULL &&
	    vm->depth + CODE_SPLICE_DEPTH <= vm->depth_limit;
}

/* -- exec.c ---------------------------------------------------------------- */

int vm_exec(struct vm *vm, struct frame *frame, const struct ir_block *block);
/* One statement: VM_NEXT, or how its block is left. */
int vm_exec_one(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt);
/* IR_RESULT */
bool vm_add_row(struct vm *vm, const struct frame *frame,
    const struct ir_stmt *stmt);

/* Locals of a scan's block for its i-th element. */
void scan_element(struct frame *frame, const struct ir_stmt *stmt,
    struct value source, uint32_t i);

/* -- join.c ---------------------------------------------------------------- */

/* None yet; they live in the arena. */
struct joins *joins_new(struct arena *arena);
/* Begins a scan that has a join. */
bool join_begin(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt,
    struct value source, struct scan *scan);
/* As vm_run_builtin(), of a call that `is_joined`. */
bool join_source(struct vm *vm, const struct ir_stmt *call, const struct value *args,
    struct value *ret);
/* Makes the index of a scan of the function whose join lasts, for the batch. */
bool join_prepare(struct vm *vm, const struct ir_func *func,
    const struct ir_stmt *scan);
/* The next element that is worth a turn; UINT32_MAX behind the last. */
uint32_t join_next(struct scan *scan);
/* IR_KEYS */
bool join_keys(struct vm *vm, const struct frame *frame,
    const struct ir_stmt *stmt);
/* A builtin has failed: is that of no matter, since all is done once more
 * without an index? */
bool join_excuses(struct vm *vm);

/* -- trace.c --------------------------------------------------------------- */

int vm_trace(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt);
/* Tells what a partial rule has made. */
void trace_value(struct vm *vm, const struct ir_func *func, struct value value);
/* As vm_rule(), of a rule that belongs to a document which is asked for: there
 * functions have no value. */
bool trace_rule_apart(struct vm *vm, const struct ir_func *func,
    struct value *ret);
/* Calls a traced function. */
bool trace_call(struct vm *vm, const struct ir_func *func,
    const struct value *args, struct value *ret);
/* Which rules of a traced function may hold. */
void trace_index(struct vm *vm, struct frame *frame, const struct value *args);
/* The function is left whose result was told. */
void trace_leave(struct vm *vm);

/* -- stack.c --------------------------------------------------------------- */

/* Gives the error added last the queries that are being evaluated. */
void stack_note(const struct vm *vm, struct rego_errors *errors);

/* -- call.c ---------------------------------------------------------------- */

/* The locals of a frame as they are at the begin of its function; NULL = its
 * arguments are there. */
void frame_reset(struct frame *frame, const struct value *args);
/* Runs a function in a frame of its own. */
bool vm_enter(struct vm *vm, const struct ir_func *func,
    const struct value *args, struct value *ret);
/* A rule without arguments: *ret may be undefined. */
bool vm_rule(struct vm *vm, const struct ir_func *func, struct value *ret);
/* What a partial rule has under one key: a set or an object with that, or with
 * more, or undefined. */
bool vm_keyed(struct vm *vm, const struct ir_func *func, struct value key,
    struct value *ret);
/* A function whose operands are known, and a builtin, which nothing replaces: *ret may
 * be undefined. */
bool vm_call_function(struct vm *vm, const struct ir_func *func,
    const struct value *args, struct value *ret);
bool vm_run_builtin(struct vm *vm, const struct builtin *builtin,
    const struct value *args, const struct ast_loc *loc, struct value *ret);
/* IR_CALL and IR_CALL_BUILTIN: *ret may be undefined. */
bool vm_call(struct vm *vm, const struct frame *frame,
    const struct ir_stmt *stmt, struct value *ret);
bool vm_call_builtin(struct vm *vm, const struct frame *frame,
    const struct ir_stmt *stmt, struct value *ret);

/* -- nondet.c ------------------------------------------------------------- */

/* What the caller knows that a nondeterministic builtin answers; false where it
 * does not. */
bool nondet_find(struct vm *vm, const struct builtin *builtin,
    const struct value *args, struct value *ret);
/* Such an answer, for the caller. */
void nondet_note(struct vm *vm, const struct builtin *builtin,
    const struct value *args, struct value result);
/* All of them, where the caller wants them. */
void nondet_export(struct vm *vm);

/* -- conflict.c ------------------------------------------------------------ */

/* After a conflict in a frame's function, of which `vm->conflict` tells: runs
 * it again to name all of the values in the error. */
void conflicts_list(struct vm *vm, struct frame *frame);
void conflicts_add(struct conflicts *conflicts, const struct ast_loc *loc,
    struct value v);

/* -- world.c --------------------------------------------------------------- */

extern const struct value vm_no_slots[VALUE_SLOTS]; /* all are undefined */

struct world *world_new(struct vm *vm, struct world *parent);
/* The current world with the replacements of a `with` in it. */
struct world *world_with(struct vm *vm, const struct frame *frame,
    const struct ir_with *with);
/* Stored data with what this world replaces in its place, as a path at or below
 * it finds it. */
struct value world_own_data(struct vm *vm);
/* A world without its mocks. */
struct world *world_bare(struct vm *vm, struct world *world);
/* What stands for a document of this world when it is read by its own path. */
struct value world_unmerge(const struct vm *vm, struct value v);
bool world_shadows(const struct vm *vm, int32_t node);
const struct mock *world_mock(const struct world *world,
    const struct ir_func *func, const struct builtin *builtin);
/* What the world remembers in a slot: that of a rule is its id, those of paths
 * stand behind them. NULL = nothing yet. */
static inline const struct value *
world_known(const struct world *world, uint32_t slot)
{
	const struct memo_page *page = world->memo == NULL ?
	    NULL :
	    world->memo[slot / VM_MEMO_PAGE];

	return page != NULL && (page->known >> slot % VM_MEMO_PAGE & 1) != 0 ?
	    &page->values[slot % VM_MEMO_PAGE] :
	    NULL;
}
struct memo_page *world_page(struct vm *vm, uint32_t slot);
static inline void
world_remember(struct vm *vm, uint32_t slot, struct value v)
{
	const struct world *world = vm->world;
	struct memo_page *page = world->memo == NULL ?
	    NULL :
	    world->memo[slot / VM_MEMO_PAGE];

	if (page == NULL)
		page = world_page(vm, slot);
	page->known |= UINT64_C(1) << slot % VM_MEMO_PAGE;
	page->values[slot % VM_MEMO_PAGE] = v;
}

/* -- batch.c --------------------------------------------------------------- */

/* The memory of an evaluation that begins: what is kept is known. All that is kept
 * takes so many bytes at most. */
struct memo_page **batch_begin(struct rego_batch *batch, size_t memory);
/* Keeps what the evaluation has found out for the next ones. */
void batch_end(struct rego_batch *batch);
/* Those that all evaluations share. */
struct joins *batch_joins(const struct rego_batch *batch);
struct arena *batch_arena(const struct rego_batch *batch);
/* Would it keep the result of the rule, and has none yet? */
bool batch_wants(const struct rego_batch *batch, uint32_t rule);
/* The one that it has, or NULL. */
const struct value *batch_kept(const struct rego_batch *batch, uint32_t rule);
/* It is to keep none. */
void batch_forgo(struct rego_batch *batch, uint32_t rule);

/* -- steady.c -------------------------------------------------------------- */

/* Of an evaluation that was given one: its batch, where that holds in this world. */
const struct rego_batch *steady_batch(const struct vm *vm);

/* What a rule has come to, in this world or beforehand; NULL = nothing yet. */
static inline const struct value *
vm_known(const struct vm *vm, const struct ir_func *rule)
{
	const struct value *known = world_known(vm->world, rule->id);
	const struct rego_batch *steady =
	    known == NULL && vm->eval->steady != NULL ? steady_batch(vm) : NULL;

	return steady != NULL ? batch_kept(steady, rule->id) : known;
}

/* -- meter.c --------------------------------------------------------------- */

/* As vm_exec_one(), of an evaluation that has a meter. */
int meter_exec_one(struct vm *vm, struct frame *frame,
    const struct ir_stmt *stmt);

/* -- doc.c ----------------------------------------------------------------- */

/* A place in data: a base document (or undefined), and the node of the rule
 * tree there (or IR_NODE_NONE, IR_NODE_VALUE). */
struct cursor {
	struct value base;
	int32_t node;
};

/* A member of a base document, whose keys are a path's: a number finds the key
 * of its text, and the text of a number an element of an array. */
struct value doc_base_get(struct value base, struct value key);
/* The same in this world. */
struct value doc_base_dot(const struct vm *vm, struct value base,
    struct value key);
struct cursor doc_at(struct vm *vm, int32_t node);
/* Evaluates the rule that the cursor is on, if it is on one. */
bool doc_force(struct vm *vm, struct cursor *at);
/* *ret is undefined without a node where there is nothing. */
bool doc_dot(struct vm *vm, struct cursor at, struct value key,
    struct cursor *ret);
/* The cursor's base document, without what iteration does not see:
 * data.system. */
struct value doc_visible(struct vm *vm, struct cursor at);
/* Base document and rules together; *ret may be undefined. */
bool doc_extent(struct vm *vm, struct cursor at, struct value *ret);

static inline bool
cursor_is_nothing(struct cursor at)
{
	return at.node < 0 && !value_defined(at.base);
}

/* -- build.c --------------------------------------------------------------- */

bool build_begin(struct vm *vm, enum ir_op op, struct value *ret);
bool build_append(struct vm *vm, struct value builder, struct value v);
bool build_insert(struct vm *vm, struct value builder, struct value key,
    struct value v, const struct ast_loc *loc);
/* IR_INSERT_PATH and IR_INSERT_SET. */
bool build_insert_path(struct vm *vm, const struct frame *frame,
    const struct ir_stmt *stmt);
bool build_finish(struct vm *vm, struct value builder,
    const struct ast_loc *loc, struct value *ret);
/* IR_MAKE_ARRAY, IR_MAKE_SET, IR_MAKE_OBJECT. */
bool build_whole(struct vm *vm, const struct frame *frame,
    const struct ir_stmt *stmt, struct value *ret);
/* Room for so many values; NULL = VM_HALT. */
static inline struct value *
build_room(struct vm *vm, uint32_t n)
{
	size_t size = n * sizeof(struct value);
	struct value *items = arena_take(vm->arena, size);

	return items != NULL || !vm_room(vm, size) ? items :
						     arena_alloc(vm->arena, size);
}

/* What an item adds to the bulk of a flat collection, besides one; of a collection too
 * much for that. */
static inline uint32_t
build_bulk(const struct value *item)
{
	return item->tag < VALUE_ARRAY ? item->len / sizeof(*item) : VALUE_FLAT_MAX;
}

/* An array of `n` items, or an object: key, value, key..., whose keys are in order and
 * differ. Borrows them. */
bool build_nested(struct vm *vm, bool object, const struct value *items,
    uint32_t n, struct value *ret);
/* The same, at once where it is flat. `bulk`: n, and what each item adds. */
static inline bool
build_sorted(struct vm *vm, bool object, const struct value *items, uint32_t n,
    uint64_t bulk, struct value *ret)
{
	if (bulk >= VALUE_FLAT_MAX)
		return build_nested(vm, object, items, n, ret);
	put(ret, value_flat(object ? VALUE_OBJECT : VALUE_ARRAY, items,
	    n >> object, (unsigned)bulk));
	return true;
}
