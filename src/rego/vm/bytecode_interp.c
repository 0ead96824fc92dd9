/* The bytecode interpreter: a threaded dispatch loop (computed goto) for the
 * code that bytecode/bytecode.h describes. Key lookups use inline caches.
 *
 * It handles small operands inline. Anything that is unusual, raises an error
 * or costs fuel goes through the same functions as the IR interpreter, so both
 * give the same results. */
#include "rego/bytecode/rule_index.h"
#include "rego/vm/fast_paths.h"

/* The state of a loop, stored after the locals. */
struct loop {
	struct value source;
	struct scan scan;
	uint32_t i;
};
_Static_assert(sizeof(struct loop) <= CODE_LOOP_LOCALS * sizeof(struct value),
    "the loop state must fit in its locals");

_Static_assert(sizeof(struct index_lists) <= CODE_LISTS_LOCALS * sizeof(struct value),
    "the candidate lists must fit in their locals");

/* The caller's saved state, stored below the callee's locals. */
struct caller {
	const struct code_instr *in;
	const struct ir_func *func;
	struct value *locals;
	const struct value *constants; /* Of the caller's bytecode. */
};
_Static_assert(sizeof(struct caller) <= CODE_CALL_LOCALS * sizeof(struct value),
    "the caller's state must fit in its locals");

/* Fast paths */

static inline bool
is_equal(struct value a, struct value b)
{
	if (a.tag == VALUE_STRING && b.tag == VALUE_STRING)
		return a.len == b.len && text_eq(a.text, b.text, a.len);
	return compare(a, b) == 0;
}

static bool
find_extreme(struct value v, bool greatest, struct value *ret)
{
	if (!value_is_collection(v) || v.tag == VALUE_OBJECT || v.len == 0 || v.len > CODE_FEW ||
	    !is_small_scalar(v.items[0]))
		return false;
	*ret = v.items[0];
	for (uint32_t i = 1; i < v.len; i++) {
		if (!is_small_scalar(v.items[i]))
			return false;
		if (is_extreme(v.items[i], *ret, greatest))
			*ret = v.items[i];
	}
	return true;
}

static inline bool
find_extreme_of(const struct frame *frame, const struct code_instr *in, struct value *ret)
{
	const ir_operand *args = in->stmt->args;
	uint16_t n = in->stmt->n_args;
	struct value best;

	best = frame_get(frame, args[0]);
	if (!is_small_scalar(best))
		return false;
	for (unsigned i = 1; i < n; i++) {
		struct value v = frame_get(frame, args[i]);

		if (!is_small_scalar(v))
			return false;
		if (is_extreme(v, best, in->mode))
			best = v;
	}
	*ret = best;
	return true;
}

/* Compares a value with a string key of `size` to 2 * `size` bytes. */
static ALWAYS_INLINE bool
is_key(const struct value *v, const struct value *key, size_t size)
{
	size_t last = key->len - size;

	return memcmp(v, key, offsetof(struct value, text)) == 0 &&
	    memcmp(v->text, key->text, size) == 0 &&
	    memcmp(v->text + last, key->text + last, size) == 0;
}

struct value
member_search(struct value v, struct value key, uint8_t *place)
{
	if (v.tag == VALUE_ARRAY && key.tag == VALUE_INT)
		return (uint64_t)key.i < v.len ? v.items[key.i] : VALUE_UNDEF;
	if (v.tag != VALUE_OBJECT || v.len > VM_FEW_KEYS)
		return value_get(v, key);
	for (uint32_t i = 0; i < v.len; i++) {
		if (has_key(&v.pairs[i], &key)) {
			*place = (uint8_t)i;
			return v.pairs[i].val;
		}
	}
	return key.tag == VALUE_STRING ? VALUE_UNDEF : value_get(v, key);
}

/* Documents */

/* Reads a path, and memoizes the result if the path has a slot. */
static struct value
read_path(struct vm *vm, const struct frame *frame, const struct code_instr *in)
{
	const struct ir_stmt *stmt = in->stmt;
	bool input = stmt->op == IR_INPUT;
	struct value v = input ? vm->scope->input : vm->scope->data;

	for (unsigned i = 0; i < stmt->n_args; i++) {
		struct value key = frame_get(frame, stmt->args[i]);

		v = input ? member(&v, &key, &vm->key_cache[in->a + (int)i]) :
			    doc_base_dot(vm, v, key);
	}
	if (in->n != CODE_NO_SLOT)
		memo_put(vm, (uint32_t)in->n, v);
	return v;
}

/* Reads an input path through the inline caches. Returns NULL on a cache miss. */
static ALWAYS_INLINE const struct value *
find_input(const struct vm *vm, const struct code_instr *in, const struct value *constants)
{
	const ir_operand *key = in->stmt->args, *end = key + in->stmt->n_args;
	const struct value *v = &vm->scope->input;
	const uint8_t *place = &vm->key_cache[in->a];

	for (; v != NULL && key < end; key++, place++)
		v = constants[*key].tag == VALUE_STRING ? member_at(v, &constants[*key], *place) :
							  NULL;
	return v;
}

static inline struct value
read_document(struct vm *vm, const struct frame *frame, const struct code_instr *in)
{
	const struct value *known = in->n == CODE_NO_SLOT ? NULL :
							    memo_get(vm->scope, (uint32_t)in->n);

	return known != NULL ? *known : read_path(vm, frame, in);
}

static struct value
vm_document(struct vm *vm, const struct ir_func *func, const struct code_instr *in)
{
	const struct frame frame = { .constants = func->constants };

	return read_document(vm, &frame, in);
}

/* Rules */

static void
intersect_indexes(struct vm *vm, const struct ir_func *func, struct index_lists *lists)
{
	const struct code_index *index = func->code->index;
	uint32_t steps = index->n_secondary * (1 + index->n / VM_INTERSECT_FREE);
	struct value values[INDEX_SECONDARY_MAX];

	if (!multi_index_is_worthwhile(lists))
		return;
	for (uint32_t i = 0; i < index->n_secondary; i++)
		values[i] = vm_document(vm, func,
		    &(struct code_instr){ .a = (int32_t)(CODE_KEY_CACHE_SIZE / 2 + i * IR_PATH_MAX),
			.n = CODE_NO_SLOT,
			.stmt = index->secondary[i].path });
	multi_index_intersect(index, values, lists);
	vm->slice -= MIN(steps, vm->slice - 1); /* The next step checks the limits. */
}

/* Returns true if the function can run in the current dispatch loop instead of
 * through a C call. */
static inline bool
can_enter(const struct vm *vm, const struct ir_func *func)
{
	return func->code != NULL && vm->scope->shadows == NULL &&
	    vm->depth + CODE_INLINE_DEPTH < vm->depth_limit &&
	    func->code->inlined->n_locals + CODE_CALL_LOCALS <=
	    (size_t)(vm->stack_end - vm->stack_at);
}

/* Loops */

/* Starts a loop, which is over when `i` passes the last element. Returns false
 * to halt. */
static bool
begin_loop(struct vm *vm, struct frame *frame, const struct ir_stmt *stmt, struct value source,
    struct loop *loop)
{
	loop->source = source;
	loop->scan = (struct scan){ 0 };
	loop->i = 0;
	if (!value_is_collection(source)) {
		loop->source.len = 0;
		return true;
	}
	if (stmt->join == NULL || source.len < VM_JOIN_MIN)
		return true;
	if (!join_begin(vm, frame, stmt, source, &loop->scan))
		return false;
	if (loop->scan.entries != NULL)
		loop->i = join_next(&loop->scan);
	return true;
}

/* Loads the current element. The key may be left out unless `with_key` is set. */
static inline void
set_element(struct value *key, struct value *val, const struct loop *loop, bool with_key)
{
	const struct value *source = &loop->source;
	uint32_t i = loop->i;

	if (source->tag == VALUE_OBJECT) {
		*key = source->pairs[i].key;
		*val = source->pairs[i].val;
		return;
	}
	*val = source->items[i];
	if (with_key)
		*key = source->tag == VALUE_ARRAY ? value_int(i) : *val;
}

/* Literals */

static ALWAYS_INLINE bool
make_sorted(struct vm *vm, const struct ir_stmt *stmt, const struct value *locals,
    const struct value *constants, bool object, struct value *ret)
{
	const ir_operand *args = stmt->args;
	uint32_t n = stmt->n_args;
	struct value *items = build_alloc_items(vm, n);
	uint64_t total_size = n;

	if (items == NULL)
		return false;
	for (uint32_t i = 0; i < n; i++) {
		const struct value *from;

		if (object) {
			from = &constants[args[i]];
			total_size += build_item_size(from);
			items[i++] = *from;
		}
		from = (ir_is_constant(args[i]) ? constants : locals) + args[i];
		total_size += build_item_size(from);
		items[i] = *from;
	}
	return build_sorted(vm, object, items, n, total_size, ret);
}

/* Dispatch loop */

#define AT(x) ((const struct value *)((const char *)((x) < 0 ? constants : locals) + (x)))
#define TO(x) ((struct value *)((char *)locals + (x)))
#define CONSTANT(x) ((const struct value *)((const char *)constants + (x)))
#define OPERAND(x) (ir_is_constant(x) ? &constants[x] : &locals[x])
#define GO goto *labels[in->op]
#define NEXT \
	do { \
		in++; \
		GO; \
	} while (0)
#define FAIL \
	do { \
		in = (const struct code_instr *)((const char *)in + in->fail); \
		GO; \
	} while (0)
#define NEXT_IF(holds) \
	do { \
		if (!(holds)) \
			FAIL; \
		NEXT; \
	} while (0)
/* Continues if the target is defined and passes a fused test. */
#define DONE NEXT_IF(value_defined(*to) && (!in->test || to->tag != VALUE_FALSE))
/* Stores a boolean result, or fails on false if the test is fused. */
#define SET_BOOL(holds) \
	do { \
		if (holds) { \
			value_store(TO(in->target), value_bool(true)); \
			NEXT; \
		} \
		if (in->test) \
			FAIL; \
		value_store(TO(in->target), value_bool(false)); \
		NEXT; \
	} while (0)
#define SKIP \
	do { \
		in += in->n; \
		GO; \
	} while (0)
/* Reads an input field through the inline cache. */
#define FIELD(size) \
	do { \
		next = places[in->n]; \
		if (next >= n_fields || !is_key(&fields[next].key, CONSTANT(in->a), size)) \
			goto search_field; \
		*TO(in->target) = fields[next].val; \
		NEXT; \
	} while (0)
#define CHECK(ok) \
	do { \
		if (!(ok)) \
			return VM_HALT; \
	} while (0)

int /* tidy: dispatch loop */
vm_exec_bytecode(struct vm *vm, struct frame *frame, const struct code *code)
{
	static const void *const labels[] = {
#define X(name, text) [CODE_##name] = &&do_##name,
#include "rego/bytecode/opcode.def"
#undef X
	};
	static const struct value nothing = { .tag = VALUE_UNDEFINED };
	const struct code_instr *in = code->instrs;
	const struct value *constants = code->constants, *a, *b;
	struct value *locals = frame->locals, *to;
	const struct value_pair *fields = vm->scope->input.pairs;
	const uint32_t n_fields = vm->scope->input.tag == VALUE_OBJECT ? vm->scope->input.len : 0;
	uint8_t *places = vm->key_cache;
	unsigned depth = 0; /* Calls entered within this loop. */
	const struct ir_func *func;
	struct caller *caller;
	const struct code_index *index;
	const struct index_row *row;
	struct loop *loop;
	double above, below;
	int64_t x, y;
#ifdef __clang__
	/* clang 22 crashes when it widens this counter of the loops in do_NEAR_COMPARE to 64 bits
	 * (the pass indvars), so it gets a counter that is already as wide. */
	size_t next;
#else
	uint32_t next;
#endif
	int status;

	GO;
do_JUMP:
	FAIL;
do_END:
	if (depth == 0)
		return 0;
	a = &nothing;
	goto leave;
do_RETURN:
	a = AT(in->a);
	if (!value_defined(*a))
		FAIL;
give: /* Returns the value at `a`. */
	if (depth == 0) {
		frame->result = *a;
		return VM_RETURN;
	}
leave: /* Returns to the caller with the value at `a`. */
	if (frame->func->n_args == 0)
		memo_put(vm, frame->func->id, *a);
	caller = (struct caller *)(locals - CODE_CALL_LOCALS);
	vm->stack_at = (struct value *)caller;
	vm->depth--;
	depth--;
	in = caller->in;
	locals = frame->locals = caller->locals;
	frame->func = caller->func;
	frame->constants = frame->func->constants;
	constants = caller->constants;
	to = TO(in->target);
	*to = *a;
	DONE;
do_GIVE:
	*TO(in->target) = *AT(in->a);
	FAIL;
do_PLAIN:
	status = vm_exec_one(vm, frame, in->stmt);
	if (status == VM_NEXT && in->op == CODE_PLAIN)
		SKIP;
	if (status == VM_NEXT)
		NEXT;
	if (status == VM_RETURN && depth > 0) {
		a = &frame->result;
		goto leave;
	}
	if (status == VM_HALT || status == VM_RETURN)
		return status;
	if (status == 0)
		FAIL;
	in += status;
	GO;

do_ROW:
	CHECK(vm_add_row(vm, frame, in->stmt));
	NEXT;
do_SCAN:
	loop = (struct loop *)TO(in->n);
	CHECK(begin_loop(vm, frame, in->stmt, *AT(in->a), loop));
	if (loop->i >= loop->source.len)
		FAIL;
	set_element(TO(in->target), TO(in->b), loop, in->mode);
	NEXT;
do_TURN:
	CHECK(vm_steps(vm, in->count));
	loop = (struct loop *)TO(in->n);
	loop->i = loop->scan.entries != NULL ? join_next(&loop->scan) : loop->i + 1;
	if (loop->i >= loop->source.len)
		NEXT;
	set_element(TO(in->target), TO(in->b), loop, in->mode);
	FAIL;

do_CHOOSE:
	index = frame->func->code->index;
	row = index_choose(index, in->mode ? *AT(in->a) : read_document(vm, frame, in),
	    (struct index_lists *)TO(in->b));
	if (row != NULL) {
		CHECK(vm_step(vm));
		a = &row->result;
		if (row->target < 0)
			goto give;
		locals[row->target] = *a;
	}
	if (index->n_secondary > 0)
		intersect_indexes(vm, frame->func, (struct index_lists *)TO(in->b));
do_OTHER:
	CHECK(vm_step(vm));
	index = frame->func->code->index;
	next = index_next((struct index_lists *)TO(in->b));
	in = frame->func->code->instrs + index->offsets[MIN(next, index->n)];
	GO;

do_FIELD_2:
	FIELD(2);
do_FIELD_4:
	FIELD(4);
do_FIELD_8:
	FIELD(8);
search_field:
	to = TO(in->target);
	*to = member_search(vm->scope->input, *CONSTANT(in->a), &places[in->n]);
	DONE;
do_INPUT:
	a = in->n == CODE_NO_SLOT ? find_input(vm, in, constants) : NULL;
	if (a != NULL) {
		to = TO(in->target);
		*to = *a;
		NEXT_IF(value_defined(*to));
	}
do_DATA:
	to = TO(in->target);
	*to = read_document(vm, frame, in);
	DONE;
do_DOT:
	to = TO(in->target);
	*to = member(AT(in->a), AT(in->b), &places[in->n]);
	DONE;
do_DATA_DOT:
	to = TO(in->target);
	*to = doc_base_dot(vm, *AT(in->a), *AT(in->b));
	DONE;

do_RULE:
	func = in->stmt->func;
	to = TO(in->target);
	if (!can_enter(vm, func)) {
		CHECK(vm_rule(vm, func, to));
		DONE;
	}
	a = vm_cached_rule(vm, func);
	if (a != NULL) {
		*to = *a;
		DONE;
	}
enter:
	code = vm->may_reevaluate ? func->code->inlined : func->code;
	CHECK(vm_steps(vm, code->steps));
	caller = (struct caller *)vm->stack_at;
	*caller = (struct caller){ in, frame->func, locals, constants };
	locals = vm->stack_at + CODE_CALL_LOCALS;
	for (uint32_t i = 0; i < func->n_args; i++)
		locals[i] = frame_get(frame, in->stmt->args[i]);
	vm->stack_at = locals + code->n_locals;
	vm->depth++;
	depth++;
	frame->locals = locals;
	frame->func = func;
	frame->constants = func->constants;
	constants = code->constants;
	in = code->instrs;
	GO;
do_CALL:
	func = in->stmt->func;
	if (vm->may_reevaluate && can_enter(vm, func) && func->code->is_short)
		goto enter;
	to = TO(in->target);
	CHECK(vm_call(vm, frame, in->stmt, to));
	DONE;
do_BUILTIN:
	to = TO(in->target);
	CHECK(vm_call_builtin(vm, frame, in->stmt, to));
	DONE;

do_BOUND:
	if (packed_align(packed_load(TO(in->a)), packed_load(CONSTANT(in->b)), &x, &y))
		NEXT_IF(is_in_order(in->mode, x, y));
do_COMPARE:
	a = AT(in->a);
	b = AT(in->b);
	if (packed_align(packed_load(a), packed_load(b), &x, &y))
		SET_BOOL(is_in_order(in->mode, x, y));
	if (!is_small_scalar(*a) || !is_small_scalar(*b))
		goto do_BUILTIN;
	SET_BOOL(is_in_order(in->mode, value_cmp(*a, *b), 0));
do_ARITH:
	a = AT(in->a);
	b = AT(in->b);
	if (a->tag == VALUE_INT && b->tag == VALUE_INT &&
	    checked_int_arith((enum value_arith)in->mode, a->i, b->i, &x))
		value_store(TO(in->target), value_int(x));
	else if (!is_small_number(*a) || !is_small_number(*b) ||
	    value_arith(vm->arena, (enum value_arith)in->mode, *a, *b, TO(in->target), NULL) != OK)
		goto do_BUILTIN;
	NEXT;
do_ROUND:
	a = AT(in->a);
	if (!is_small_number(*a) ||
	    value_round(vm->arena, (enum value_rounding)in->mode, *a, TO(in->target), NULL) != OK)
		goto do_BUILTIN;
	NEXT;
do_EXTREME:
	to = TO(in->target);
	if (!find_extreme(*AT(in->a), in->mode, to))
		goto do_BUILTIN;
	DONE;
do_COUNT:
	a = AT(in->a);
	if (!value_is_collection(*a))
		goto do_BUILTIN;
	value_store(TO(in->target), value_int(a->len));
	NEXT;
do_MEMBER:
	a = AT(in->a);
	b = AT(in->b);
	if (!can_search_inline(a, b))
		goto do_BUILTIN;
	SET_BOOL(is_member(a, b));
do_TYPE:
	SET_BOOL(is_of_type(AT(in->a), in->mode));
do_GET:
	a = AT(in->a);
	b = AT(in->b);
	if (a->tag != VALUE_OBJECT || b->tag != VALUE_STRING || b->len >= VM_TEXT_FREE)
		goto do_BUILTIN;
	to = TO(in->target);
	*to = member(a, b, &places[in->n]);
	if (!value_defined(*to))
		*to = frame_get(frame, in->stmt->args[2]);
	DONE;
do_AFFIX:
	a = AT(in->a);
	b = AT(in->b);
	if (!are_short_strings(a, b))
		goto do_BUILTIN;
	SET_BOOL(has_affix(a, b, in->mode));

do_EITHER:
	a = AT(in->a);
	b = AT(in->b);
	if (packed_align(packed_load(a), packed_load(b), &x, &y)) {
		*TO(in->target) = *((in->mode ? y >= x : y <= x) ? b : a);
		SKIP;
	}
do_EXTREME_OF:
	to = TO(in->target);
	if (!find_extreme_of(frame, in, to))
		NEXT;
	if (in->test && to->tag == VALUE_FALSE)
		FAIL;
	SKIP;
do_NEAR_ROUND:
do_NEAR_COMPARE:
	above = below = 1;
	for (next = 0; next < in->count; next++)
		above *= packed_factor(packed_load(OPERAND(in->stmt->args[next])));
	for (; next < in->stmt->n_args; next++)
		below *= packed_factor(packed_load(OPERAND(in->stmt->args[next])));
	if (in->op == CODE_NEAR_ROUND) {
		if (!approx_round(in->mode, above / below, &x))
			NEXT;
		value_store(TO(in->target), value_int(x));
		SKIP;
	}
	if (!approx_differ(above, below))
		NEXT;
	x = (in->mode & (above < below ? CODE_LESS : CODE_MORE)) != 0;
	if (!x && in->test)
		FAIL;
	value_store(TO(in->target), value_bool(x));
	SKIP;

do_EQUAL:
	a = AT(in->a);
	b = AT(in->b);
	if (a->tag >= VALUE_ARRAY)
		CHECK(vm_charge_compare(vm, *a, *b));
	NEXT_IF(is_equal(*a, *b));
do_IS_TEXT:
	NEXT_IF(is_string_eq(TO(in->a), CONSTANT(in->b)));
do_NOT_FALSE:
	NEXT_IF(AT(in->a)->tag != VALUE_FALSE);
do_IS_DEFINED:
	NEXT_IF(value_defined(*AT(in->a)));
do_IS_UNDEFINED:
	NEXT_IF(!value_defined(*AT(in->a)));

do_RESET:
	*TO(in->target) = VALUE_UNDEF;
	NEXT;
do_ASSIGN:
	*TO(in->target) = *AT(in->a);
	NEXT;
do_ASSIGN_ONCE:
	to = TO(in->target);
	if (value_defined(*to))
		goto do_PLAIN;
	*to = *AT(in->a);
	NEXT;
do_MAKE_ARRAY:
	CHECK(make_sorted(vm, in->stmt, locals, constants, false, TO(in->target)));
	NEXT;
do_MAKE_OBJECT:
	CHECK(make_sorted(vm, in->stmt, locals, constants, true, TO(in->target)));
	NEXT;
do_BEGIN:
	CHECK(build_begin(vm, (enum ir_op)in->stmt->op, TO(in->target)));
	NEXT;
do_APPEND:
	CHECK(build_append(vm, *TO(in->target), *AT(in->a)));
	NEXT;
do_INSERT:
	CHECK(build_insert(vm, *TO(in->target), *AT(in->a), *AT(in->b), in->stmt->loc));
	NEXT;
do_FINISH:
	CHECK(build_finish(vm, *AT(in->a), in->stmt->loc, TO(in->target)));
	NEXT;
}
