/* Lowers rules to IR, with one function for all rules of a path.
 *
 * A complete rule or function runs each body in its own block and assigns one
 * result local; different results are a conflict. A partial rule adds to a set
 * or an object. Rules with variables in their refs build a nested object
 * together with the rules below them. */
#include <assert.h>

#include "rego/plan/internal.h"

/* Rule tree nodes */

static size_t
node_depth(const struct rule_node *node)
{
	size_t depth = 0;

	for (; node->parent != NULL; node = node->parent)
		depth++;
	return depth;
}

/* Returns the index of the first head ref part below a node at `depth`. */
static size_t
tail_start(const struct ast_rule *rule, size_t depth)
{
	size_t package = rule->module->package->list.n;

	assert(depth + 1 >= package);
	return depth + 1 - package;
}

static size_t
tail_length(const struct ast_rule *rule, size_t depth)
{
	return rule->head.ref->list.n - tail_start(rule, depth);
}

bool
node_covers_subtree(const struct rule_node *node)
{
	size_t depth = node_depth(node);

	for (size_t i = 0; i < node->n_rules; i++)
		if (tail_length(node->rules[i], depth) > 0)
			return true;
	return false;
}

enum ir_func_kind
node_kind(const struct rule_node *node)
{
	const struct ast_rule *rule = node->rules[0];

	if (rule->head.args.n > 0)
		return IR_FUNCTION;
	if (node_covers_subtree(node) || rule_kind(rule) == RULE_MULTI_VALUE)
		return IR_PARTIAL;
	return IR_COMPLETE;
}

unsigned
node_n_args(const struct rule_node *node)
{
	return (unsigned)node->rules[0]->head.args.n;
}

/* Returns the constant name `i` parts after the first key below a node at
 * `depth`, or VALUE_UNDEF. */
static struct value
name_after_key(const struct ast_rule *rule, size_t depth, size_t i)
{
	const struct ast_term *part;

	if (i >= tail_length(rule, depth))
		return VALUE_UNDEF;
	part = rule->head.ref->list.items[tail_start(rule, depth) + i];
	return part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING ? part->scalar :
									       VALUE_UNDEF;
}

/* The longest rule path bounds the recursion. */
static unsigned
names_below(struct arena *arena, const struct rule_node *node, size_t depth, struct names *names)
{
	unsigned last = 0;

	for (size_t i = 0; i < node->n_rules; i++) {
		for (unsigned k = 1; k <= IR_NAMES_MAX; k++) {
			struct value name = name_after_key(node->rules[i], depth, k);

			if (!value_defined(name))
				continue;
			avec_push(arena, &names->list, name);
			last = MAX(last, k);
		}
	}
	for (size_t i = 0; i < node->n_children; i++)
		last = MAX(last, names_below(arena, node->children[i], depth, names));
	return last;
}

unsigned
node_names(struct arena *arena, const struct rule_node *node, struct names *names)
{
	return node_covers_subtree(node) ? names_below(arena, node, node_depth(node), names) : 0;
}

/* Complete rules and functions */

/* Returns true if all rules of the node have the same constant value, which
 * allows an early exit after the first solution. */
static bool
common_value(struct planner *p, const struct rule_node *node, struct value *ret)
{
	struct value common = VALUE_UNDEF;

	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *rule = node->rules[i];

		if (rule->is_default)
			continue;
		for (; rule != NULL; rule = rule->else_rule) {
			struct value v;

			if (!term_constant(p, rule->head.value, &v))
				return false;
			if (value_defined(common) && !value_eq(common, v))
				return false;
			common = v;
		}
	}
	*ret = common;
	return value_defined(common);
}

/* Emits the argument patterns and the body. Later statements run once per solution. */
static void
plan_rule_body(struct planner *p, const struct ast_rule *rule)
{
	p->loc = &rule->head.loc;
	if (p->func->kind != IR_KEYED)
		trace_rule_begin(p, rule);
	for (size_t i = 0; i < rule->head.args.n; i++)
		plan_match(p, (ir_operand)i, rule->head.args.items[i]);
	plan_body(p, &rule->body);
}

/* Emits the assignment of a rule's result. If this is the only rule, `only` is
 * the nesting depth of its block; still being at that depth means that there is
 * no loop, so the result is returned directly. */
static void
assign_result(struct planner *p, const struct ast_rule *rule, int32_t target, bool early,
    unsigned only)
{
	ir_operand result;

	p->loc = &rule->loc;
	trace_rule_exit(p, rule, target);
	result = plan_term(p, rule->head.value);
	if ((early || p->nest == only) && !is_traced(p))
		emit_a(p, IR_RETURN, result);
	else
		emit_a(p, IR_ASSIGN_ONCE, result)->target = target;
}

/* Emits a rule with its `else` branches. Each runs only if the earlier ones are
 * undefined. */
static void
plan_chain(struct planner *p, const struct ast_rule *rule, int32_t result, bool early, bool only)
{
	int32_t chain_result = new_local(p);
	struct ir_stmt *stmt;

	emit(p, IR_RESET)->target = chain_result;
	for (const struct ast_rule *r = rule; r != NULL; r = r->else_rule) {
		struct scope scope = scope_begin(p);

		emit(p, IR_BLOCK);
		open_block(p);
		if (r != rule)
			emit_a(p, IR_IS_UNDEFINED, chain_result);
		plan_rule_body(p, r);
		assign_result(p, r, chain_result, early, only ? scope.nest + 1 : 0);
		scope_end(p, scope);
	}
	p->loc = &rule->loc;
	emit_a(p, IR_IS_DEFINED, chain_result);
	stmt = emit_a(p, IR_ASSIGN_ONCE, chain_result);
	stmt->target = result;
	stmt->forwards_result = true;
}

static bool
node_has_default(const struct rule_node *node)
{
	for (size_t i = 0; i < node->n_rules; i++)
		if (node->rules[i]->is_default)
			return true;
	return false;
}

static void
plan_complete(struct planner *p, const struct rule_node *node)
{
	const struct ast_rule *fallback = NULL;
	int32_t result = new_local(p);
	struct value common;
	bool early = common_value(p, node, &common);
	bool only = node->n_rules == 1 || (node->n_rules == 2 && node_has_default(node));

	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *rule = node->rules[i];
		struct scope scope = scope_begin(p);

		if (rule->is_default) {
			fallback = rule;
			continue;
		}
		emit(p, IR_BLOCK);
		open_block(p);
		if (rule->else_rule != NULL) {
			plan_chain(p, rule, result, early, only);
		} else {
			plan_rule_body(p, rule);
			assign_result(p, rule, result, early, only ? scope.nest + 1 : 0);
		}
		scope_end(p, scope);
	}
	if (fallback != NULL) {
		struct scope scope = scope_begin(p);

		emit(p, IR_BLOCK);
		open_block(p);
		emit_a(p, IR_IS_UNDEFINED, result);
		plan_rule_body(p, fallback);
		assign_result(p, fallback, result, false, scope.nest + 1);
		scope_end(p, scope);
	}
	emit_a(p, IR_RETURN, result);
}

/* Partial rules */

enum partial { PARTIAL_SET, PARTIAL_OBJECT, PARTIAL_TREE };

/* Chooses the builder. Only a tree records which of several rules caused a
 * conflict, and a single rule does not need that. */
static enum partial
partial_kind(const struct rule_node *node, size_t depth)
{
	const struct ast_rule *rule = node->rules[0];

	if (!node_covers_subtree(node))
		return PARTIAL_SET;
	if (node->n_rules == 1 && node->n_children == 0 && rule_kind(rule) == RULE_SINGLE_VALUE &&
	    tail_length(rule, depth) == 1)
		return PARTIAL_OBJECT;
	return PARTIAL_TREE;
}

static void
plan_tree_insert(struct planner *p, const struct ast_rule *rule, size_t depth, int32_t builder)
{
	bool member = rule_kind(rule) == RULE_MULTI_VALUE;
	size_t start = tail_start(rule, depth);
	size_t n = tail_length(rule, depth);
	ir_operand *path = arena_array(p->arena, n, sizeof(*path));
	ir_operand value = plan_term(p, member ? rule->head.key : rule->head.value);
	struct ir_stmt *stmt;

	for (size_t i = 0; i < n; i++)
		path[i] = plan_term(p, rule->head.ref->list.items[start + i]);
	stmt = emit_a(p, member ? IR_INSERT_SET : IR_INSERT_PATH, value);
	stmt->target = builder;
	emit_args(p, stmt, path, n);
}

/* Binds the head's key to the requested one, so that the body runs only for
 * that key. It also keeps p[x].a from running the rules of p[x].b, which may
 * depend on it. */
static void
plan_key(struct planner *p, const struct ast_rule *rule, size_t depth)
{
	const struct ast_term *key = tail_length(rule, depth) > 0 ?
	    rule->head.ref->list.items[tail_start(rule, depth)] :
	    rule->head.key;

	p->loc = &rule->head.loc;
	trace_rule_begin(p, rule);
	trace_head_begin(p, rule);
	plan_match(p, 0, key);
	for (unsigned i = 1; i < p->func->n_args; i++) {
		struct value name = name_after_key(rule, depth, i);

		if (value_defined(name))
			emit_a(p, IR_IS_NAME, (ir_operand)i)->b = new_constant(p, name);
	}
	trace_head_next(p, rule);
}

static void
plan_partial_rule(struct planner *p, const struct ast_rule *rule, size_t depth,
    enum partial partial, int32_t builder)
{
	struct scope scope = scope_begin(p);
	ir_operand key, value;
	struct ir_stmt *stmt;

	emit(p, IR_BLOCK);
	open_block(p);
	if (p->func->kind == IR_KEYED)
		plan_key(p, rule, depth);
	plan_rule_body(p, rule);
	p->loc = &rule->head.loc;
	trace_rule_exit(p, rule, 0);
	switch (partial) {
	case PARTIAL_SET:
		key = plan_term(p, rule->head.key);
		emit_a(p, IR_APPEND, key)->target = builder;
		break;
	case PARTIAL_OBJECT:
		key = plan_term(p, rule->head.ref->list.items[tail_start(rule, depth)]);
		value = plan_term(p, rule->head.value);
		stmt = emit_a(p, IR_INSERT, key);
		stmt->b = value;
		stmt->target = builder;
		break;
	case PARTIAL_TREE:
		plan_tree_insert(p, rule, depth, builder);
		break;
	}
	scope_end(p, scope);
}

static void
plan_partial_rules(struct planner *p, const struct rule_node *node, size_t depth, bool below,
    enum partial partial, int32_t builder)
{
	for (size_t i = 0; i < node->n_rules; i++)
		if (node->rules[i]->head.args.n == 0)
			plan_partial_rule(p, node->rules[i], depth, partial, builder);
	for (size_t i = 0; below && i < node->n_children; i++)
		plan_partial_rules(p, node->children[i], depth, true, partial, builder);
}

static void
plan_partial(struct planner *p, const struct rule_node *node)
{
	static const enum ir_op begin[] = {
		[PARTIAL_SET] = IR_BEGIN_SET,
		[PARTIAL_OBJECT] = IR_BEGIN_OBJECT,
		[PARTIAL_TREE] = IR_BEGIN_TREE,
	};
	size_t depth = node_depth(node);
	bool below = node_covers_subtree(node);
	enum partial partial = partial_kind(node, depth);
	int32_t builder = emit_to(p, begin[partial], 0, 0);
	const struct ast_loc *loc = p->loc;

	plan_partial_rules(p, node, depth, below, partial, builder);
	p->loc = loc;
	emit_a(p, IR_RETURN, emit_to(p, IR_FINISH, builder, 0));
}

void
plan_rules(struct planner *p, struct ir_func *func)
{
	const struct rule_node *node = p->plan->tree[func->node];

	func_begin(p, func);
	if (is_traced(p))
		plan_index(p, func, node);
	if (func->kind == IR_PARTIAL || func->kind == IR_KEYED)
		plan_partial(p, node);
	else
		plan_complete(p, node);
	func_end(p);
}
