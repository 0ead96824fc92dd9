/* Compiled rules: what they call, and how they begin. See <regent/compiled.h>.
 *
 * They run only where nobody sees how often a function is evaluated, and nothing is
 * replaced. What they leave to the library is done as the fast evaluator does it. */
#include <assert.h>
#include <regent/compiled.h>

#include "rego/bytecode/index.h"
#include "rego/vm/internal.h"

/* -- one memory, two names ------------------------------------------------ */

#define SAME(type, member, of, other) \
	_Static_assert(offsetof(struct type, member) == \
		offsetof(struct of, other), \
	    "laid out alike")
SAME(value, i, regent_cell, of);
SAME(arena, at, regent_room, at);
SAME(arena, end, regent_room, end);
SAME(arena, bytes, regent_room, bytes);
SAME(arena, budget, regent_room, budget);
SAME(memo_page, values, regent_page, values);
_Static_assert(sizeof(struct value) == sizeof(struct regent_cell) &&
	sizeof(struct memo_page) == sizeof(struct regent_page) &&
	sizeof(struct index_lists) == sizeof(struct regent_lists),
    "of one size");
_Static_assert((int)VALUE_FALSE == REGENT_CELL_FALSE &&
	(int)VALUE_TRUE == REGENT_CELL_TRUE &&
	(int)VALUE_INT == REGENT_CELL_INT &&
	(int)VALUE_NUM == REGENT_CELL_DIGITS &&
	(int)VALUE_STRING == REGENT_CELL_STRING &&
	(int)VALUE_ARRAY == REGENT_CELL_ARRAY &&
	(int)VALUE_OBJECT == REGENT_CELL_OBJECT &&
	(int)VALUE_SET == REGENT_CELL_SET &&
	(int)VALUE_FLAT == REGENT_CELL_FLAT &&
	VALUE_FLAT_MAX == REGENT_CELL_SMALL - 1 &&
	(int)VM_TEXT_FREE == REGENT_CELL_SMALL,
    "the same tags and limits");

static struct value
value_in(struct regent_cell cell)
{
	struct value v;

	memcpy(&v, &cell, sizeof(v));
	return v;
}

static struct regent_cell
value_out(struct value v)
{
	struct regent_cell cell;

	memcpy(&cell, &v, sizeof(cell));
	return cell;
}

static struct regent_cell
result(bool ok, struct value v)
{
	return ok ? value_out(v) : REGENT_TAG(REGENT_CELL_HALT);
}

static const struct value *
values_in(const struct regent_cell *args)
{
	return (const struct value *)(const void *)args;
}

/* -- what rules call ------------------------------------------------------ */

static bool
refuel(struct regent_run *run)
{
	return vm_refuel(run->vm);
}

static struct regent_cell
get(struct regent_run *run, struct regent_cell of, struct regent_cell key,
    unsigned place)
{
	struct vm *vm = run->vm;

	return value_out(member_search(value_in(of), value_in(key),
	    &vm->places[place]));
}

static int
order(struct regent_cell a, struct regent_cell b)
{
	return value_cmp(value_in(a), value_in(b));
}

static const struct ir_func *
func_of(const struct vm *vm, unsigned rule)
{
	assert(rule < vm->program->n_funcs);
	return vm->program->funcs[rule];
}

static struct regent_cell
call(struct regent_run *run, unsigned rule, const struct regent_cell *args)
{
	const struct ir_func *func = func_of(run->vm, rule);
	struct value v = VALUE_UNDEF;

	return result(func->n_args == 0 ?
		vm_rule(run->vm, func, &v) :
		vm_call_function(run->vm, func, values_in(args), &v),
	    v);
}

static struct regent_cell
again(struct regent_run *run, unsigned rule, const struct regent_cell *args)
{
	struct value v = VALUE_UNDEF;

	return result(vm_enter_code(run->vm, func_of(run->vm, rule),
			  values_in(args), &v),
	    v);
}

static void
remember(struct regent_run *run, unsigned rule, struct regent_cell v)
{
	world_remember(run->vm, rule, value_in(v));
}

/* An array, or an object whose keys are in order. */
static struct regent_cell
make(struct regent_run *run, bool object, const struct regent_cell *args,
    unsigned n)
{
	struct vm *vm = run->vm;
	struct value *items = build_room(vm, n), v;
	uint64_t bulk = n;

	if (items == NULL)
		return REGENT_TAG(REGENT_CELL_HALT);
	for (unsigned i = 0; i < n; i++) {
		items[i] = value_in(args[i]);
		bulk += build_bulk(&items[i]);
	}
	return result(build_sorted(vm, object, items, n, bulk, &v), v);
}

/* A builtin where its operands are small; false leaves it to the builtin itself. */
static bool
compute(struct vm *vm, const struct code_instr *in, const struct value *args,
    struct value *ret)
{
	switch ((enum code_op)in->op) {
	case CODE_ARITH:
		return is_small_number(args[0]) && is_small_number(args[1]) &&
		    value_arith(vm->arena, (enum value_arith)in->how, args[0],
			args[1], ret, NULL) == OK;
	case CODE_ROUND:
		return is_small_number(args[0]) &&
		    value_round(vm->arena, (enum value_rounding)in->how,
			args[0], ret, NULL) == OK;
	case CODE_COUNT:
		*ret = value_int(args[0].len);
		return value_is_collection(args[0]);
	default:
		return false;
	}
}

static struct regent_cell
step(struct regent_run *run, unsigned rule, unsigned at,
    const struct regent_cell *cells)
{
	struct vm *vm = run->vm;
	const struct ir_func *func = func_of(vm, rule);
	const struct code_instr *in = &func->code->spliced->instrs[at];
	const struct value *args = values_in(cells);
	struct value v = VALUE_NIL;

	switch ((enum code_op)in->op) {
	case CODE_EQUAL:
		return result(vm_compare(vm, args[0], args[1]),
		    value_bool(value_eq(args[0], args[1])));
	case CODE_DATA:
		return value_out(vm_document(vm, func, in));
	case CODE_DATA_DOT:
		return value_out(doc_base_dot(vm, args[0], args[1]));
	case CODE_BEGIN:
		return result(build_begin(vm, (enum ir_op)in->stmt->op, &v), v);
	case CODE_APPEND:
		return result(build_append(vm, args[0], args[1]), v);
	case CODE_INSERT:
		return result(build_insert(vm, args[0], args[1], args[2],
				  in->stmt->loc),
		    v);
	case CODE_FINISH:
		return result(build_finish(vm, args[0], in->stmt->loc, &v), v);
	default:
		if (compute(vm, in, args, &v))
			return value_out(v);
		return result(vm_run_builtin(vm, in->stmt->builtin, args,
				  in->stmt->loc, &v),
		    v);
	}
}

static void
choose(struct regent_run *run, unsigned rule, unsigned at,
    struct regent_cell cell, struct regent_lists *ret)
{
	struct vm *vm = run->vm;
	const struct ir_func *func = func_of(vm, rule);
	const struct code_instr *in = &func->code->spliced->instrs[at];
	struct index_lists *lists = (void *)ret;

	index_find(func->code->index,
	    in->how ? value_in(cell) : vm_document(vm, func, in),
	    lists);
	if (func->code->index->n_sieves > 0)
		vm_sift(vm, func, lists);
}

static unsigned
next(struct regent_lists *lists)
{
	return index_next((struct index_lists *)(void *)lists);
}

/* -- how they begin ------------------------------------------------------- */

static const struct regent_calls calls = { refuel, get, order, step, make,
	call, again, remember, choose, next };

bool
native_enter(struct vm *vm, const struct ir_func *func,
    const struct value *args, struct value *ret)
{
	const struct value *input = &vm->world->input;
	struct regent_run run = {
		.calls = &calls,
		.vm = vm,
		.steps = &vm->slice,
		.depth = &vm->depth,
		.depth_max = vm->depth_limit - CODE_SPLICE_DEPTH,
		.stack_end = (uintptr_t)vm->c_stack - VM_NATIVE_STACK,
		.input = (const void *)input,
		.slots = (const void *)vm->world->slots,
		.fields = (const void *)input->pairs,
		.n_fields = input->tag == VALUE_OBJECT ? input->len : 0,
		.room = native_room(vm->arena),
		.places = vm->places,
		.memo = (const void *)&vm->world->memo,
	};
	struct regent_cell v;

	v = func->code->native(&run, (const void *)args);
	if (regent_tag(v) == REGENT_CELL_AGAIN)
		v = again(&run, func->id, (const void *)args);
	put(ret, value_in(v));
	return regent_tag(v) != REGENT_CELL_HALT;
}
