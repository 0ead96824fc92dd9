/* Evaluation setup and teardown, and the enforcement of resource limits: fuel
 * (gas metering), memory, value size, time and cancellation. */
#include "rego/vm/vm.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#include "rego/vm/internal.h"

bool
vm_fail(struct vm *vm, enum rego_code code, const struct ast_loc *loc, const char *fmt, ...)
{
	va_list ap;
	char *text;

	assert(vm->failure == OK);
	vm->failure = ERR_EVAL;
	text = arena_alloc(vm->errors->arena, DIAG_TEXT_MAX);
	va_start(ap, fmt);
	vsnprintf(text, DIAG_TEXT_MAX, fmt, ap);
	va_end(ap);
	rego_error_add(vm->errors, code, loc, "%s", text);
	traceback_attach(vm, vm->errors);
	return false;
}

bool
vm_fail_limit(struct vm *vm, const char *fmt, ...)
{
	char text[DIAG_TEXT_MAX];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	vm_fail(vm, REGO_EVAL_CANCEL, NULL, "%s", text);
	vm->failure = ERR_LIMIT;
	return false;
}

static bool
fail_fuel(struct vm *vm)
{
	return vm_fail_limit(vm, "evaluation stopped: more than %llu steps",
	    (unsigned long long)vm_fuel_limit(vm->eval));
}

static size_t
memory_limit(const struct rego_eval *eval)
{
	return eval->limits.memory != 0 ? eval->limits.memory : REGO_MEMORY_DEFAULT;
}

static bool
fail_memory(struct vm *vm)
{
	return vm_fail_limit(vm, "evaluation stopped: more than %zu bytes of memory",
	    memory_limit(vm->eval));
}

static bool
fail_cancelled(struct vm *vm)
{
	vm_fail(vm, REGO_EVAL_CANCEL, NULL, "caller cancelled query execution");
	vm->failure = ERR_CANCELLED;
	return false;
}

/* Reading the thread's CPU time is a system call. The monotonic clock is cheap and never slower, so
 * it decides when to make that call. The first millisecond is not counted, and needs none. */
static bool
check_timer(struct vm *vm)
{
	struct rego_timer *timer = vm->eval->timer;
	const int64_t now_ns = clock_mono_ns();
	int64_t thread_ns, left_ns;

	if (timer->due_ns == 0)
		timer->due_ns = now_ns + NS_PER_MS;
	if (now_ns < timer->due_ns)
		return true;
	thread_ns = clock_thread_ns();
	if (timer->start_ns == 0)
		timer->start_ns = thread_ns;
	left_ns = timer->limit_ms * NS_PER_MS - (thread_ns - timer->start_ns);
	timer->due_ns = now_ns + MAX(left_ns, 0);
	return left_ns > 0 ||
	    vm_fail_limit(vm, "evaluation stopped: more than %u ms of CPU time", timer->limit_ms);
}

inline bool
vm_refuel(struct vm *vm)
{
	uint64_t slice = VM_SLICE;

	if (vm_is_cancelled(vm->eval))
		return fail_cancelled(vm);
	if (arena_over(vm->arena))
		return fail_memory(vm);
	if (vm->fuel == 0)
		return fail_fuel(vm);
	if (vm->eval->timer != NULL) {
		if (!check_timer(vm))
			return false;
		slice = VM_TIMED_SLICE;
	}
	vm->slice = (uint32_t)MIN(vm->fuel, slice);
	vm->fuel -= vm->slice;
	return true;
}

bool
vm_reserve(struct vm *vm, size_t bytes)
{
	return arena_room(vm->arena, bytes) || fail_memory(vm);
}

/* Charges fuel on behalf of a builtin. */
static bool
spend(struct builtin_ctx *ctx, uint64_t n)
{
	struct vm *vm = CONTAINER_OF(ctx, struct vm, ctx);

	if (vm->failure != OK)
		return false;
	if (vm_is_cancelled(vm->eval))
		return fail_cancelled(vm);
	if (arena_over(vm->arena))
		return fail_memory(vm);
	/* The slice may hold all the steps of a small limit. It keeps one, for its check. */
	if (vm->fuel < n && n - vm->fuel < vm->slice) {
		vm->slice -= (uint32_t)(n - vm->fuel);
		n = vm->fuel;
	}
	if (vm->fuel < n) {
		vm->fuel = 0;
		return fail_fuel(vm);
	}
	vm->fuel -= n;
	return vm->eval->timer == NULL || check_timer(vm);
}

bool
vm_check_value(struct vm *vm, struct value v)
{
	uint64_t total_size;

	if (v.tag < VALUE_ARRAY)
		return true;
	if (value_depth(v) > VM_NESTED_MAX)
		return vm_fail_limit(vm, "evaluation stopped: a value nested more than %d deep",
		    VM_NESTED_MAX);
	total_size = value_total_size(v);
	if (total_size <= VM_SIZE_UNMETERED)
		return true;
	if (total_size > vm->total_size_limit)
		return vm_fail_limit(vm,
		    "evaluation stopped: a value has more than %llu elements in total",
		    (unsigned long long)vm->total_size_limit);
	return v.tag == VALUE_ARRAY ||
	    spend(&vm->ctx, total_size / VM_SIZE_UNMETERED); /* Sorting compared the elements. */
}

inline bool
vm_check_result(struct vm *vm, struct value v)
{
	uint64_t max_size = vm->total_size_limit / VM_SHARED_MAX;

	return (value_is_flat(v) && max_size > VALUE_FLAT_MAX) || value_total_size(v) <= max_size ||
	    fail_memory(vm);
}

bool
vm_charge_compare(struct vm *vm, struct value a, struct value b)
{
	return a.tag != b.tag || a.tag < VALUE_ARRAY || a.items == b.items ||
	    spend(&vm->ctx, MIN(value_total_size(a), value_total_size(b)) / VM_SIZE_UNMETERED);
}

/* Sets the fields individually, because zeroing the whole diag would cost as
 * much as a small evaluation. */
struct builtin_ctx *
vm_ctx(struct vm *vm)
{
	const struct rego_eval *eval = vm->eval;
	const struct map *patterns = &vm->program->patterns;
	struct builtin_ctx *ctx = &vm->ctx;

	ctx->arena = vm->arena;
	ctx->now_ns = eval->now_ns;
	ctx->seed = eval->seed;
	ctx->strict = eval->strict_errors;
	ctx->host = eval->host;
	ctx->cancel = eval->cancel;
	ctx->cache = NULL;
	ctx->patterns = patterns->n > 0 ? patterns : NULL;
	ctx->diag.code = OK;
	ctx->diag.text[0] = '\0';
	return ctx;
}

/* Clears the zero-initialized fields in three parts, because compilers turn one
 * long memset() into a loop with a slow start. */
static inline void
zero(struct vm *vm)
{
	enum { SIZE = offsetof(struct vm, program), CHUNK = 64 };

	_Static_assert(SIZE > 2 * CHUNK && SIZE <= 3 * CHUNK,
	    "the zeroed fields must span three chunks");
	memset(vm, 0, CHUNK);
	memset((char *)vm + CHUNK, 0, CHUNK);
	memset((char *)vm + 2 * CHUNK, 0, SIZE - 2 * CHUNK);
}

static ALWAYS_INLINE void
vm_init(struct vm *vm, const struct ir_program *program, const struct rego_eval *eval,
    struct arena *arena)
{
	const struct value *data = value_defined(eval->data) ? &eval->data : &program->empty;
	size_t memory = memory_limit(eval);

	zero(vm);
	vm->program = program;
	vm->eval = eval;
	vm->arena = arena;
	vm->fuel = vm_fuel_limit(eval);
	vm->slice = 1;
	vm->use_bytecode = !eval->plain;
	vm->may_reevaluate = eval->builtin_errors == NULL;
	vm->depth_limit = eval->limits.depth != 0 ? eval->limits.depth : REGO_DEPTH_DEFAULT;
	arena_set_budget(arena, memory);
	vm->total_size_limit = memory / sizeof(struct value) * VM_SHARED_MAX;
	vm->ctx.arena = NULL;
	vm->ctx.spend = spend;
	vm->ctx.print = eval->print;
	vm->stored = vm->outermost.data = *data;
	vm->outermost.input = eval->input;
	vm->scope = &vm->outermost;
	/* The inline caches are the only state that survives an evaluation. */
	_Static_assert(CODE_KEY_CACHE_SIZE + IR_PATH_MAX <= ARENA_HINT_BYTES,
	    "the inline caches must fit in the arena's hints");
	vm->key_cache = arena_hints(arena, ARENA_HINTS_EVAL);
	if (eval->batch != NULL) {
		vm->outermost.memo = batch_begin(eval->batch, memory);
	} else if (program->n_slots <= VM_MEMO_PAGE) {
		vm->first_page.known = 0;
		vm->first_memo = &vm->first_page;
		vm->outermost.memo = &vm->first_memo;
	}
}

static ALWAYS_INLINE void
vm_begin(struct vm *vm, struct value first[VM_STACK_FIRST])
{
	vm->c_stack = (const char *)__builtin_frame_address(0);
	vm->stack_at = first;
	vm->stack_end = first + VM_STACK_FIRST;
}

static ALWAYS_INLINE enum err
vm_end(struct vm *vm)
{
	assert(vm->chunks == NULL);
	if (vm->ctx.arena != NULL)
		builtin_cache_free(vm->ctx.cache);
	if (vm->eval->nondet_used != NULL)
		nondet_export(vm);
	if (vm->eval->batch != NULL)
		batch_end(vm->eval->batch);
	arena_set_budget(vm->arena, 0);
	if (vm->eval->fuel_used != NULL)
		*vm->eval->fuel_used += vm_fuel_limit(vm->eval) - vm->fuel;
	return vm->failure;
}

/* Runs the outermost rule like vm_enter(). Its locals must fit in the initial stack. */
static ALWAYS_INLINE bool
enter_first(struct vm *vm, const struct ir_func *rule)
{
	const struct code *code = rule->code->inlined;
	struct frame frame = { vm->stack_at, rule->constants, rule };
	int status;

	vm->depth = 1;
	if (!vm_refuel(vm))
		return false;
	vm->stack_at += code->n_locals;
	status = vm_exec_bytecode(vm, &frame, code);
	if (status == VM_RETURN) /* Otherwise the result may be a callee's. */
		vm->value = frame.result;
	if (status == VM_HALT && vm->conflict == &frame)
		conflicts_list(vm, &frame);
	return status != VM_HALT;
}

/* Runs the query. `vm` must have its limits, `rows` and `errors` set. */
static ALWAYS_INLINE enum err
run(struct vm *vm, const struct ir_func *query)
{
	const struct ir_func *rule = vm->rows == NULL && vm->use_bytecode && query->code != NULL ?
	    query->code->rule :
	    NULL;
	struct value first[VM_STACK_FIRST];
	const struct value *known;
	struct value ignored;

	vm_begin(vm, first);
	if (rule == NULL) {
		vm->n_queries = vm->query = vm->query_parent = 0;
		vm->expr = NULL;
		vm->expr_loc = NULL;
		vm->traced_calls = NULL;
		(void)vm_enter(vm, query, NULL, &ignored);
	} else if (vm->eval->precomputed != NULL && (known = vm_cached_rule(vm, rule)) != NULL) {
		vm->value = *known;
		(void)vm_check_result(vm, vm->value);
	} else if (vm->may_reevaluate && vm->depth_limit > CODE_INLINE_DEPTH &&
		    rule->code->inlined->n_locals <= VM_STACK_FIRST ?
		enter_first(vm, rule) :
		vm_enter(vm, rule, NULL, &vm->value)) {
		(void)vm_check_result(vm, vm->value);
	}
	return vm_end(vm);
}

enum err
vm_run(const struct ir_program *program, const struct ir_func *query, const struct rego_eval *eval,
    struct arena *arena, struct vm_rows *ret, struct rego_errors *errors)
{
	struct vm_rows rows = { 0 };
	struct vm vm;

	vm_init(&vm, program, eval, arena);
	vm.errors = errors;
	vm.rows = &rows;
	if (run(&vm, query) == OK)
		*ret = rows;
	return vm.failure;
}

enum err
vm_run_value(const struct ir_program *program, const struct ir_func *query,
    const struct rego_eval *eval, struct arena *arena, struct value *ret,
    struct rego_errors *errors)
{
	struct vm vm;

	vm_init(&vm, program, eval, arena);
	vm.errors = errors;
	vm.rows = NULL;
	if (run(&vm, query) == OK)
		*ret = vm.value;
	return vm.failure;
}

enum err
vm_run_job(const struct ir_program *program, const struct rego_eval *eval, struct arena *arena,
    struct rego_errors *errors, bool (*job)(struct vm *vm, void *arg), void *arg)
{
	struct value first[VM_STACK_FIRST];
	struct vm vm;

	vm_init(&vm, program, eval, arena);
	vm.errors = errors;
	vm.rows = NULL;
	vm_begin(&vm, first);
	(void)job(&vm, arg);
	return vm_end(&vm);
}
