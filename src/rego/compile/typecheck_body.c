/* Type-checks the expressions of a body: calls, equalities, `in` and `with`. */
#include "rego/compile/dependency_graph.h"
#include "rego/compile/typecheck.h"

static void
add_error(struct typing *t, struct type_errors *errors, struct type_error error)
{
	avec_push(t->arena, &errors->list, error);
}

static char *
buf_to_arena(struct typing *t, struct buf *text)
{
	char *copy = arena_strndup(t->arena, buf_str(text).p, text->len);

	buf_fini(text);
	return copy;
}

static struct type_error
match_error(struct typing *t, const struct ast_loc *loc, const struct type *left,
    const struct type *right)
{
	struct buf details = { 0 }, json = { 0 };

	type_print_match(left, right, &details);
	type_match_to_json(left, right, &json);
	return (struct type_error){
		.json = buf_to_arena(t, &json),
		.loc = loc,
		.text = "match error",
		.details = buf_to_arena(t, &details),
		.unknown = type_is_unknown(left) || type_is_unknown(right),
	};
}

static const struct type **
operand_types(struct typing *t, const struct type_env *env, const struct ast_list *call)
{
	const struct type **types = arena_array(t->c->scratch, call->n, sizeof(*types));

	for (size_t i = 1; i < call->n; i++)
		types[i - 1] = type_of_term(t, env, call->items[i]);
	return types;
}

/* Builds a call error. `have` holds the operand types. */
static struct type_error
call_error(struct typing *t, const struct ast_loc *loc, const struct ast_list *call,
    const struct type *const *have, const char *text, const struct type *function, bool with_result)
{
	struct type_error error = { .loc = loc };
	struct buf details = { 0 }, json = { 0 };

	for (size_t i = 0; i + 1 < call->n; i++)
		error.unknown |= type_is_unknown(have[i]);
	type_print_call(have, call->n - 1, function, with_result, &details);
	type_call_to_json(have, call->n - 1, function, with_result, &json);
	error.json = buf_to_arena(t, &json);
	error.details = buf_to_arena(t, &details);
	error.text = arena_printf(t->arena, "%s: %s", ref_text(t->c, call->items[0]), text);
	return error;
}

struct type_error
typing_call_error(struct typing *t, const struct type_env *env, const struct ast_loc *loc,
    const struct ast_list *call, const char *text, const struct type *function, bool with_result)
{
	return call_error(t, loc, call, operand_types(t, env, call), text, function, with_result);
}

/* Calls */

/* Returns the declared type of operand `i`. The result counts as the last operand. */
static const struct type *
operand_type(const struct type *function, size_t i)
{
	if (i < function->function.n)
		return function->function.args[i].type;
	return i == function->function.n && function->function.result.type != NULL ?
	    function->function.result.type :
	    function->function.variadic;
}

static bool
check_operands(struct typing *t, const struct type_env *env, const struct ast_expr *expr,
    const struct type *function, struct type_error *ret)
{
	const struct ast_list *call = &expr->call;
	const struct type *const *have = operand_types(t, env, call);

	for (size_t i = 0; i + 1 < call->n; i++) {
		const struct type *want = operand_type(function, i);

		if (type_is_unknown(have[i]) || type_unifies(have[i], want)) {
			if (typing_unify_term(t, env, call->items[i + 1], want, false))
				continue;
			/* Show the types that unification has inferred so far. */
			have = operand_types(t, env, call);
		}
		*ret = call_error(t, expr->loc, call, have, "invalid argument(s)", function, true);
		return false;
	}
	return true;
}

static bool
check_function(struct typing *t, const struct type_env *env, const struct ast_expr *expr,
    struct type_error *ret)
{
	const struct ast_list *call = &expr->call;
	const struct ast_term *operator = call->items[0];
	const struct type *type = type_of_term(t, env, operator);
	size_t max_operands;

	if (type_is_any(type) || (type == NULL && t->c->options->partial))
		return true;
	if (type == NULL || type->kind != TYPE_FUNCTION) {
		*ret = (struct type_error){ .loc = expr->loc,
			.text = arena_printf(t->arena, "undefined function %s",
			    ref_text(t->c, operator)) };
		return false;
	}
	max_operands = type->function.n + (type->function.result.type != NULL);
	if (call->n - 1 > max_operands && type->function.variadic == NULL) {
		*ret = typing_call_error(t, env, expr->loc, call, "too many arguments", type, true);
		return false;
	}
	if (call->n - 1 < type->function.n) {
		*ret = typing_call_error(t, env, expr->loc, call, "too few arguments", type, true);
		return false;
	}
	return check_operands(t, env, expr, type, ret);
}

static bool
check_eq(struct typing *t, const struct type_env *env, const struct ast_expr *expr,
    struct type_error *ret)
{
	const struct ast_term *a = expr->call.items[1];
	const struct ast_term *b = expr->call.items[2];
	const struct type *left = type_of_term(t, env, a);
	const struct type *right = type_of_term(t, env, b);

	if (typing_unify_typed(t, env, a, left, b, right))
		return true;
	*ret = match_error(t, expr->loc, left, right);
	return false;
}

/* The `in` operator */

static bool
check_member(struct typing *t, const struct type_env *env, const struct ast_expr *expr,
    const struct ast_term *term, const struct type *type, struct type_error *ret)
{
	const struct type *have = type_of_term(t, env, term);

	if (type_is_unknown(type))
		return true;
	if ((type_is_unknown(have) || type_unifies(have, type)) &&
	    typing_unify_term(t, env, term, type, false))
		return true;
	*ret = match_error(t, expr->loc, have, type);
	return false;
}

/* Checks `in`, whose operand types depend on the collection and cannot be declared. */
static bool
check_in(struct typing *t, const struct type_env *env, const struct ast_expr *expr, bool keyed,
    struct type_error *ret)
{
	struct ast_term *const *operands = expr->call.items + 1;
	size_t arity = keyed ? 3 : 2;
	const struct type *collection, *values;

	if (expr->call.n - 1 < arity)
		return true;
	collection = type_of_term(t, env, operands[arity - 1]);
	values = type_values(t->arena, collection);
	if (values == NULL)
		return true;
	if (keyed && !check_member(t, env, expr, operands[0], type_keys(t->arena, collection), ret))
		return false;
	return check_member(t, env, expr, operands[arity - 2], values, ret);
}

static bool
is_internal(const struct ast_expr *expr, const char *name)
{
	const struct ast_term *ref = expr->call.items[0];

	return ref->kind == TERM_REF && ref->list.n == 2 && ref->list.items[0]->kind == TERM_VAR &&
	    str_eq(ref->list.items[0]->var, STR("internal")) &&
	    ref->list.items[1]->kind == TERM_SCALAR &&
	    ref->list.items[1]->scalar.tag == VALUE_STRING &&
	    str_eq_c(value_str(ref->list.items[1]->scalar), name);
}

/* The `with` modifier */

/* Checks that each replaced function has the arity of its replacement. */
static bool
check_withs(struct typing *t, const struct type_env *env, const struct ast_expr *expr,
    struct type_error *ret)
{
	for (size_t i = 0; i < expr->n_with; i++) {
		const struct ast_with *with = &expr->with[i];
		const struct type *target = type_of_term(t, env, with->target);
		const struct type *value, **have;
		struct buf details = { 0 }, json = { 0 };

		if (target == NULL || target->kind != TYPE_FUNCTION)
			continue;
		value = type_of_term(t, env, with->value);
		if (value == NULL || value->kind != TYPE_FUNCTION || type_unifies(target, value))
			continue;
		have = arena_array(t->arena, value->function.n, sizeof(*have));
		*ret = (struct type_error){ .loc = &with->loc };
		for (size_t k = 0; k < value->function.n; k++) {
			have[k] = value->function.args[k].type;
			ret->unknown |= type_is_unknown(have[k]);
		}
		type_print_call(have, value->function.n, target, false, &details);
		type_call_to_json(have, value->function.n, target, false, &json);
		ret->details = buf_to_arena(t, &details);
		ret->json = buf_to_arena(t, &json);
		ret->text = arena_printf(t->arena, "%s: arity mismatch",
		    ref_text(t->c, with->target));
		return false;
	}
	return true;
}

/* Gives the rules type any, except for the function `replaced`. */
static void
relax(struct typing *t, struct type_node *tree, const uint32_t *rules, size_t n,
    const struct ast_term *replaced)
{
	const struct ast_module *module = NULL;
	struct type_node *package = NULL, *node;

	for (size_t i = 0; i < n; i++) {
		const struct ast_rule *rule = t->c->compiled->graph->nodes[rules[i]].rule;
		struct ast_term ref = ast_ref_from_list(rule->path);
		size_t in_package = rule->module->package->list.n;

		if (replaced != NULL && term_eq(&ref, replaced))
			continue;
		if (rule->module != module) /* Consecutive rules usually share a module. */
			package = type_node_make(t->arena, tree, &rule->path, 0, in_package);
		module = rule->module;
		node = type_node_make(t->arena, package, &rule->path, in_package,
		    ground_prefix(&rule->path));
		if (node != NULL)
			node->type = &type_any;
	}
}

/* Returns a tree in which the rules affected by replacing `target` have type
 * any, or NULL if there are none. The tree is cached per target. */
static struct type_node *
relaxed_rules(struct typing *t, const struct ast_term *target, bool function)
{
	struct buf key = { 0 };
	struct type_node *tree;
	uint32_t *rules;
	size_t n;

	if (!ast_is_var(target->list.items[0], "data"))
		return NULL;
	buf_add_byte(&key, function ? 'f' : 'v');
	buf_add_c(&key, ref_text(t->c, target));
	tree = map_get(&t->relaxed, buf_str(&key));
	if (tree != NULL) {
		buf_fini(&key);
		return tree->children.n == 0 ? NULL : tree;
	}
	tree = type_tree_new(t->arena);
	rules = graph_affected(t->c, t->c->scratch, &target->list, &n);
	relax(t, tree, rules, n, function ? target : NULL);
	(void)map_put(&t->relaxed, buf_move(t->arena, &key), tree);
	return tree->children.n == 0 ? NULL : tree;
}

static struct type_env *
env_inside(struct typing *t, const struct type_env *next, struct type_node *tree)
{
	const struct type_env env = { tree, next->vars, next };

	return arena_memdup(t->c->scratch, &env, sizeof(env));
}

/* Returns the union of a document's type and the type of its replacement. */
static const struct type *
replaced_type(struct typing *t, const struct type_env *env, const struct ast_with *with,
    const struct type *target)
{
	const struct ast_list *ref = &with->target->list;
	const struct type *value, *type = NULL;

	if (ground_prefix(ref) < ref->n || target == NULL || type_is_any(target))
		return &type_any;
	value = type_of_term(t, env, with->value);
	if (value != NULL)
		type = type_or(t->arena, target, value);
	return type != NULL ? type : &type_any;
}

/* Returns the environment for checking an expression with `with` modifiers. */
static const struct type_env *
env_with(struct typing *t, const struct type_env *env, const struct ast_expr *expr)
{
	const struct type_env *inner = env;
	struct type_node *replaced = NULL;

	for (size_t i = 0; i < expr->n_with; i++) {
		const struct ast_with *with = &expr->with[i];
		const struct type *target;
		struct type_node *relaxed;
		bool function;

		if (with->target->kind != TERM_REF)
			continue;
		target = type_of_term(t, env, with->target);
		function = target != NULL && target->kind == TYPE_FUNCTION;
		relaxed = relaxed_rules(t, with->target, function);
		if (relaxed != NULL)
			inner = env_inside(t, inner, relaxed);
		if (function)
			continue;
		if (replaced == NULL)
			replaced = type_tree_new(t->c->scratch);
		type_node_put(t->c->scratch, replaced, &with->target->list,
		    ground_prefix(&with->target->list), replaced_type(t, env, with, target));
	}
	return replaced == NULL ? inner : env_inside(t, inner, replaced);
}

/* Expressions */

static bool
check_expr(struct typing *t, const struct type_env *env, const struct ast_expr *expr,
    struct type_error *ret)
{
	if (!check_withs(t, env, expr, ret))
		return false;
	if (expr->kind != EXPR_CALL)
		return true;
	if (expr_is_eq(expr))
		return check_eq(t, env, expr, ret);
	if (is_internal(expr, "member_2") && !check_in(t, env, expr, false, ret))
		return false;
	if (is_internal(expr, "member_3") && !check_in(t, env, expr, true, ret))
		return false;
	return check_function(t, env, expr, ret);
}

struct closures {
	struct typing *t;
	const struct type_env *env;
	struct type_errors *errors;
};

static bool
check_closure(struct ast_visitor *visitor, struct ast_term *term)
{
	struct closures *closures = visitor->ctx;
	struct type_errors errors = { 0 };

	if (!ast_is_comp(term))
		return false;
	(void)typing_body(closures->t, closures->env, &term->comp->body, &errors);
	if (errors.list.n == 0)
		return false;
	/* Only the errors of the last failing comprehension are reported. */
	*closures->errors = errors;
	return true;
}

static void
check_in_body(struct typing *t, const struct type_env *env, struct ast_expr *expr,
    struct type_errors *errors)
{
	const struct type_env *inner = expr->n_with > 0 ? env_with(t, env, expr) : env;
	struct type_errors inside = { 0 };
	struct closures closures = { t, inner, &inside };
	struct ast_visitor visitor = {
		.term = check_closure, .ctx = &closures, .no_constants = true
	};
	struct type_error error = { 0 };

	if (compile_has(t->c, HAS_ANY_COMPS))
		ast_walk_expr(&visitor, expr);
	typing_refs(t, inner, expr, &inside);
	for (size_t i = 0; i < inside.list.n; i++)
		add_error(t, errors, inside.list.items[i]);
	if (check_expr(t, inner, expr, &error))
		return;
	/* Suppress an error that follows from a nested one. */
	if (inside.list.n == 0 || !error.unknown)
		add_error(t, errors, error);
}

struct type_env *
typing_body(struct typing *t, const struct type_env *env, const struct ast_body *body,
    struct type_errors *errors)
{
	struct type_env *inner = type_env_new(t, env);

	if (t->work >= TYPING_WORK_MAX)
		return inner;
	t->work++;
	for (size_t i = 0; i < body->n; i++)
		check_in_body(t, inner, body->exprs[i], errors);
	return inner;
}
