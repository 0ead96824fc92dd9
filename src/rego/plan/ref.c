/* Lowers refs to IR. The constant prefix of a `data` ref selects the strategy:
 * call a rule, read a base document, or move a cursor through the rule tree at
 * run time. */
#include <assert.h>

#include "rego/plan/internal.h"
#include "rego/syntax/visit.h"

/* Follows the constant keys of a `data` ref down the rule tree, until a
 * function or the end of the tree, and returns the last node. `ret_used`
 * receives the number of parts used. `ret_key` is set if the next part is a
 * constant that no node has. */
static int32_t
walk(struct planner *p, const struct ast_term *ref, size_t *ret_used, bool *ret_key)
{
	const struct ir_program *program = &p->plan->program;
	int32_t node = 0;
	size_t i;

	*ret_key = false;
	for (i = 1; i < ref->list.n; i++) {
		struct value key;
		int32_t child;

		if (program->nodes[node].func != NULL)
			break;
		if (!term_constant(p, ref->list.items[i], &key))
			break;
		child = ir_node_child(program, node, key);
		if (child < 0) {
			*ret_key = true;
			break;
		}
		node = child;
	}
	*ret_used = i;
	return node;
}

int32_t
ref_node(struct planner *p, const struct ast_term *ref)
{
	size_t used;
	bool key;
	int32_t node;

	if (ref->kind != TERM_REF || !ast_is_var(ref->list.items[0], "data"))
		return -1;
	node = walk(p, ref, &used, &key);
	return used == ref->list.n ? node : -1;
}

const struct ir_func *
ref_func(struct planner *p, const struct ast_term *ref)
{
	int32_t node = ref_node(p, ref);

	return node < 0 ? NULL : p->plan->program.nodes[node].func;
}

/* Emits the lookups and loops for the parts of a ref from `i` on, starting at
 * an operand. */
static ir_operand
plan_parts(struct planner *p, const struct ast_term *ref, size_t i, ir_operand at, enum ir_op dot)
{
	for (; i < ref->list.n; i++) {
		const struct ast_term *part = ref->list.items[i];
		int32_t key, member;
		struct ir_stmt *stmt;

		if (!term_has_unbound(p, part)) {
			ir_operand operand = plan_term(p, part);

			at = emit_to(p, dot, at, operand);
			continue;
		}
		key = new_local(p);
		member = new_local(p);
		stmt = emit_a(p, IR_SCAN, at);
		stmt->target = key;
		stmt->b = member;
		open_block(p);
		plan_match(p, key, part);
		/* Look the key up again, because under `with` a member read by its own
		 * path can differ from the member of the merged parent. */
		at = dot == IR_DATA_DOT ? emit_to(p, dot, at, key) : member;
	}
	return at;
}

/* Lowers a ref into the input or base documents. Its leading constant keys
 * become one statement. */
static ir_operand
plan_path(struct planner *p, const struct ast_term *ref, enum ir_op document, enum ir_op dot)
{
	ir_operand keys[IR_PATH_MAX];
	int32_t target = new_local(p);
	struct ir_stmt *stmt;
	struct value key;
	size_t n = 0;

	while (n < IR_PATH_MAX && n + 1 < ref->list.n &&
	    term_constant(p, ref->list.items[n + 1], &key))
		keys[n++] = new_constant(p, key);
	stmt = emit(p, document);
	stmt->target = target;
	emit_args(p, stmt, keys, n);
	return plan_parts(p, ref, n + 1, target, dot);
}

static int32_t
new_pair(struct planner *p)
{
	int32_t first = new_local(p);

	new_local(p);
	return first;
}

/* Lowers the parts of a ref from `i` on to cursor statements, starting at a
 * rule tree node. */
static ir_operand
plan_cursor(struct planner *p, const struct ast_term *ref, size_t i, int32_t node)
{
	int32_t at = new_pair(p), next, key;
	struct ir_stmt *stmt = emit(p, IR_DOC);

	stmt->node = node;
	stmt->target = at;
	for (; i < ref->list.n; i++) {
		const struct ast_term *part = ref->list.items[i];

		next = new_pair(p);
		if (!term_has_unbound(p, part)) {
			ir_operand operand = plan_term(p, part);

			stmt = emit_a(p, IR_DOC_DOT, at);
			stmt->b = operand;
			stmt->target = next;
		} else {
			key = new_local(p);
			stmt = emit_a(p, IR_DOC_SCAN, at);
			stmt->target = key;
			stmt->b = next;
			open_block(p);
			plan_match(p, key, part);
		}
		at = next;
	}
	return emit_to(p, IR_DOC_VALUE, at, 0);
}

/* Returns the name argument of a keyed call for part `i`: null if the part is
 * not a constant string, or false if no rule head has it. */
static struct value
keyed_name_arg(struct planner *p, const struct ast_term *ref, size_t i)
{
	struct value name;

	if (i >= ref->list.n || !term_constant(p, ref->list.items[i], &name) ||
	    name.tag != VALUE_STRING)
		return VALUE_NIL;
	name = value_get(p->plan->names, name);
	return value_defined(name) ? name : value_bool(false);
}

/* Lowers a ref into a partial rule whose first key is known. */
static ir_operand
plan_keyed(struct planner *p, const struct ast_term *ref, size_t i, const struct ir_func *func)
{
	ir_operand key = plan_term(p, ref->list.items[i]);
	ir_operand args[1 + IR_NAMES_MAX] = { key };
	int32_t target = new_local(p);
	struct ir_stmt *stmt = emit(p, IR_CALL);

	for (size_t k = 1; k < func->n_args; k++)
		args[k] = new_constant(p, keyed_name_arg(p, ref, i + k));
	stmt->func = func;
	stmt->target = target;
	emit_args(p, stmt, args, func->n_args);
	return plan_parts(p, ref, i + 1, emit_to(p, IR_DOT, target, key), IR_DOT);
}

static ir_operand
plan_ref_data(struct planner *p, const struct ast_term *ref)
{
	const struct ir_func *func;
	size_t used;
	bool key;
	int32_t node = walk(p, ref, &used, &key), target;
	struct ir_stmt *stmt;

	func = p->plan->program.nodes[node].func;
	if (func != NULL && func->kind == IR_PARTIAL && used < ref->list.n &&
	    !term_has_unbound(p, ref->list.items[used]))
		return plan_keyed(p, ref, used, func->keyed);
	if (func != NULL && func->kind == IR_FUNCTION) {
		/* A function has no value unless it is called. */
		emit_fail(p);
		return new_constant(p, VALUE_NIL);
	}
	if (func != NULL) {
		target = new_local(p);
		stmt = emit(p, IR_CALL);
		stmt->func = func;
		stmt->target = target;
		return plan_parts(p, ref, used, target, IR_DOT);
	}
	if (key)
		return plan_path(p, ref, IR_DATA, IR_DATA_DOT);
	return plan_cursor(p, ref, used, node);
}

ir_operand
plan_ref(struct planner *p, const struct ast_term *ref)
{
	const struct ast_term *head = ref->list.items[0];

	assert(ref->list.n > 0);
	if (ast_is_var(head, "data"))
		return plan_ref_data(p, ref);
	if (ast_is_var(head, "input"))
		return plan_path(p, ref, IR_INPUT, IR_DOT);
	return plan_parts(p, ref, 1, plan_term(p, head), IR_DOT);
}
