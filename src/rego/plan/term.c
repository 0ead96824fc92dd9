/* Lowers terms to IR, with constant folding: variables, collection literals and
 * comprehensions. */
#include <assert.h>

#include "rego/plan/internal.h"

static bool list_constant(struct planner *p, const struct ast_list *list, struct value **ret);

static bool
object_constant(struct planner *p, const struct ast_term *term, struct value *ret)
{
	size_t n = term->object.n;
	struct value_pair *pairs = arena_array(p->arena, n, sizeof(*pairs));

	for (size_t i = 0; i < n; i++)
		if (!term_constant(p, term->object.pairs[i].key, &pairs[i].key) ||
		    !term_constant(p, term->object.pairs[i].val, &pairs[i].val))
			return false;
	*ret = value_object_from(pairs, n);
	return true;
}

bool
term_constant(struct planner *p, const struct ast_term *term, struct value *ret)
{
	struct value *items;

	switch (term->kind) {
	case TERM_SCALAR:
		*ret = term->scalar;
		return true;
	case TERM_VAR: {
		ir_operand operand;

		if (!var_get(p, term->var, &operand) || !ir_is_constant(operand))
			return false;
		*ret = p->constants.items[~operand];
		return true;
	}
	case TERM_ARRAY:
		if (!list_constant(p, &term->list, &items))
			return false;
		*ret = value_array(items, term->list.n);
		return true;
	case TERM_SET:
		if (!list_constant(p, &term->list, &items))
			return false;
		*ret = value_set_from(items, term->list.n);
		return true;
	case TERM_OBJECT:
		return object_constant(p, term, ret);
	default:
		return false;
	}
}

static bool
list_constant(struct planner *p, const struct ast_list *list, struct value **ret)
{
	struct value *items = arena_array(p->arena, list->n, sizeof(*items));

	for (size_t i = 0; i < list->n; i++)
		if (!term_constant(p, list->items[i], &items[i]))
			return false;
	*ret = items;
	return true;
}

static bool
term_open(struct planner *p, const struct ast_term *term, bool in_refs)
{
	ir_operand operand;

	if (term->is_constant)
		return false;
	switch (term->kind) {
	case TERM_VAR:
		return !str_eq_c(term->var, "input") && !str_eq_c(term->var, "data") &&
		    !var_get(p, term->var, &operand);
	case TERM_REF:
		if (term_open(p, term->list.items[0], in_refs))
			return true;
		for (size_t i = 1; in_refs && i < term->list.n; i++)
			if (term_open(p, term->list.items[i], in_refs))
				return true;
		return false;
	case TERM_ARRAY:
	case TERM_SET:
		for (size_t i = 0; i < term->list.n; i++)
			if (term_open(p, term->list.items[i], in_refs))
				return true;
		return false;
	case TERM_CALL:
		for (size_t i = 1; i < term->list.n; i++)
			if (term_open(p, term->list.items[i], in_refs))
				return true;
		return false;
	case TERM_OBJECT:
		for (size_t i = 0; i < term->object.n; i++)
			if (term_open(p, term->object.pairs[i].key, in_refs) ||
			    term_open(p, term->object.pairs[i].val, in_refs))
				return true;
		return false;
	default:
		return false;
	}
}

bool
term_needs_vars(struct planner *p, const struct ast_term *term)
{
	return term_open(p, term, false);
}

bool
term_has_unbound(struct planner *p, const struct ast_term *term)
{
	return term_open(p, term, true);
}

bool
term_dotted(struct planner *p, const struct ast_term *term, struct str *ret)
{
	*ret = operator_name(p->scratch, term);
	return ret->len > 0;
}

static ir_operand
plan_var(struct planner *p, const struct ast_term *term)
{
	ir_operand operand;

	if (str_eq_c(term->var, "input"))
		return emit_to(p, IR_INPUT, 0, 0);
	if (var_get(p, term->var, &operand))
		return operand;
	return var_unbound(p, term->var);
}

/* Moves scalars before computed elements. A set keeps the first of equal
 * elements such as 2 and 2.0, and OPA orders them this way. */
static void
scalars_first(const struct ast_term *set, ir_operand *args)
{
	size_t n = set->list.n, at = 0;
	ir_operand *sorted = mem_calloc(n, sizeof(*sorted));

	for (int pass = 0; pass < 2; pass++)
		for (size_t i = 0; i < n; i++)
			if ((set->list.items[i]->kind == TERM_SCALAR) == (pass == 0))
				sorted[at++] = args[i];
	memcpy(args, sorted, n * sizeof(*args));
	mem_free(sorted);
}

/* Lowers a collection literal with non-constant elements. */
static ir_operand
plan_literal(struct planner *p, const struct ast_term *term)
{
	bool object = term->kind == TERM_OBJECT;
	size_t n = object ? 2 * term->object.n : term->list.n;
	ir_operand *args = mem_calloc(n, sizeof(*args));
	enum ir_op op = object	   ? IR_MAKE_OBJECT :
	    term->kind == TERM_SET ? IR_MAKE_SET :
				     IR_MAKE_ARRAY;
	int32_t target;
	struct ir_stmt *stmt;

	for (size_t i = 0; i < n; i++) {
		const struct ast_term *part;

		if (!object)
			part = term->list.items[i];
		else if (i % 2 == 0)
			part = term->object.pairs[i / 2].key;
		else
			part = term->object.pairs[i / 2].val;
		args[i] = plan_term(p, part);
	}
	if (term->kind == TERM_SET)
		scalars_first(term, args);
	target = new_local(p);
	stmt = emit(p, op);
	stmt->target = target;
	emit_args(p, stmt, args, n);
	mem_free(args);
	return target;
}

static ir_operand
plan_comprehension(struct planner *p, const struct ast_term *term)
{
	const struct ast_comp *comp = term->comp;
	const struct ast_loc *loc = p->loc;
	enum ir_op op = term->kind == TERM_ARRAY_COMP ? IR_BEGIN_ARRAY :
	    term->kind == TERM_SET_COMP		      ? IR_BEGIN_SET :
							IR_BEGIN_OBJECT;
	int32_t builder;
	struct scope scope;
	struct ir_stmt *stmt;
	ir_operand key = 0, element;

	p->loc = term->loc;
	builder = emit_to(p, op, 0, 0);
	scope = scope_begin(p);
	emit(p, IR_BLOCK);
	open_block(p);
	trace_body_begin(p, &comp->body);
	plan_body(p, &comp->body);
	trace_body_exit(p, &comp->body, false);
	if (term->kind == TERM_OBJECT_COMP)
		key = plan_term(p, comp->key);
	element = plan_term(p, comp->term);
	p->loc = comp->key != NULL ? comp->key->loc : term->loc;
	stmt = emit(p, comp->key != NULL ? IR_INSERT : IR_APPEND);
	stmt->target = builder;
	stmt->a = comp->key != NULL ? key : element;
	stmt->b = comp->key != NULL ? element : 0;
	scope_end(p, scope);
	element = emit_to(p, IR_FINISH, builder, 0);
	p->loc = loc;
	return element;
}

ir_operand
plan_term(struct planner *p, const struct ast_term *term)
{
	struct value v;

	if (p->failed)
		return 0;
	switch (term->kind) {
	case TERM_SCALAR:
		return new_constant(p, term->scalar);
	case TERM_VAR:
		return plan_var(p, term);
	case TERM_REF:
		return plan_ref(p, term);
	case TERM_ARRAY:
	case TERM_SET:
	case TERM_OBJECT:
		if (term_constant(p, term, &v))
			return new_constant(p, v);
		return plan_literal(p, term);
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		return plan_comprehension(p, term);
	case TERM_CALL:
		return plan_call_term(p, term);
	case TERM_TEMPLATE: /* The compiler has rewritten it as a call. */
		break;
	}
	planner_fail(p, "internal error: template string in a compiled body");
	return 0;
}
