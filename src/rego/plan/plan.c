/* Entry points of the planner: flattens the rule tree, creates the functions of
 * a policy, and plans queries. */
#include "rego/plan/plan.h"

#include <assert.h>

#include "rego/compile/test_rules.h"
#include "rego/plan/internal.h"
#include "rego/syntax/print.h"

/* Rule tree */

/* Returns the number of children that become separate nodes in the plan. */
static size_t
n_children(const struct rule_node *node)
{
	return node->n_rules > 0 && node_covers_subtree(node) ? 0 : node->n_children;
}

static size_t
count_nodes(const struct rule_node *node)
{
	size_t n = 1;

	for (size_t i = 0; i < n_children(node); i++)
		n += count_nodes(node->children[i]);
	return n;
}

/* Numbers a subtree in preorder, starting at `*next`. The longest rule path
 * bounds the recursion. */
static void
number_nodes(struct plan *plan, struct ir_node *nodes, const struct rule_node *from, int32_t parent,
    int32_t *next)
{
	int32_t id = (*next)++;
	struct ir_node *node = &nodes[id];
	size_t n = n_children(from);
	int32_t *children = arena_array(plan->arena, n, sizeof(*children));

	plan->tree[id] = from;
	*node = (struct ir_node){
		.key = from->key,
		.parent = parent,
		.hidden = from->hidden,
		.children = children,
		.hints = from->hints,
		.n_children = (uint32_t)n,
	};
	for (size_t i = 0; i < n; i++) {
		children[i] = *next;
		number_nodes(plan, nodes, from->children[i], id, next);
	}
	node->end = *next;
}

/* Functions */

static void
print_part(struct value key, size_t n_before, struct buf *out)
{
	if (key.tag == VALUE_STRING && print_is_name(value_str(key))) {
		if (n_before > 0)
			buf_add_byte(out, '.');
		buf_add_str(out, value_str(key));
		return;
	}
	buf_add_byte(out, '[');
	value_to_rego(key, out);
	buf_add_byte(out, ']');
}

void
plan_print_path(const struct ast_list *ref, size_t n_before, struct buf *out)
{
	for (size_t i = 0; i < ref->n; i++) {
		const struct ast_term *part = ref->items[i];

		if (i == 0 && part->kind == TERM_VAR)
			print_part(value_string(part->var), n_before, out);
		else if (part->kind == TERM_SCALAR)
			print_part(part->scalar, n_before + i, out);
		else
			return;
	}
}

/* Appends a node's path. The longest rule path bounds the recursion. */
static void
print_path(const struct rule_node *node, struct buf *out)
{
	if (node->parent == NULL) {
		buf_add_c(out, "data");
		return;
	}
	print_path(node->parent, out);
	print_part(node->key, 1, out);
}

/* Caches the path of the last parent, which consecutive nodes usually share. */
struct path_cache {
	const struct rule_node *parent;
	struct buf path;
};

/* Returns a node's path in OPA's format, such as "data.a.b". */
static const char *
node_name(struct plan *plan, const struct rule_node *node, struct path_cache *last)
{
	const char *copy;
	size_t len;

	if (last->parent != node->parent) {
		buf_clear(&last->path);
		print_path(last->parent = node->parent, &last->path);
	}
	len = last->path.len;
	print_part(node->key, 1, &last->path);
	copy = arena_strndup(plan->arena, last->path.data, last->path.len);
	last->path.len = len;
	return copy;
}

static struct ir_func *
func_new(struct plan *plan, int32_t id, enum ir_func_kind kind)
{
	const struct rule_node *node = plan->tree[id];
	struct ir_func *func = arena_zalloc(plan->arena, sizeof(*func));

	func->kind = kind;
	func->node = id;
	if (kind == IR_FUNCTION)
		func->n_args = node_n_args(node);
	func->loc = &node->rules[0]->head.loc;
	/* The function is cold until a call of it, or a loop in the test, is
	 * planned. */
	func->cold = plan->compiled->options.tests &&
	    (kind == IR_KEYED ||
		(node->key.tag == VALUE_STRING && test_rules_is_test(value_str(node->key))));
	return func;
}

/* Creates the functions of a node and returns their number. */
static size_t
create_node_funcs(struct plan *plan, int32_t id, struct ir_func **funcs, struct names *names,
    struct path_cache *cache)
{
	const struct rule_node *node = plan->tree[id];

	if (node->n_rules == 0)
		return 0;
	funcs[0] = func_new(plan, id, node_kind(node));
	if (!plan->compiled->options.only_check)
		funcs[0]->name = node_name(plan, node, cache);
	if (funcs[0]->kind != IR_PARTIAL)
		return 1;
	funcs[1] = func_new(plan, id, IR_KEYED);
	funcs[1]->name = funcs[0]->name;
	funcs[1]->n_args = 1 + node_names(plan->arena, node, names);
	funcs[0]->keyed = funcs[1];
	funcs[1]->whole = funcs[0];
	return 2;
}

static void
prefetch_rules(const struct plan *plan, const struct ir_func *func)
{
	enum { RULES_MAX = 8 };
	const struct rule_node *node = plan->tree[func->node];

	for (size_t i = 0; i < MIN(node->n_rules, (size_t)RULES_MAX); i++)
		ast_prefetch_rule(node->rules[i]);
}

/* Plans all functions. Planning can fail, so it also runs with `only_check`,
 * but then discards each function immediately. */
static enum err
plan_funcs(struct plan *plan, struct rego_errors *errors)
{
	struct arena *temp = plan->compiled->options.only_check ? arena_new() : NULL;
	struct planner planner;
	bool failed;

	planner_init(&planner, plan, temp != NULL ? temp : plan->arena, errors);
	for (size_t i = 0; i < plan->program.n_funcs && !planner.failed; i++) {
		struct ir_func *func = plan->program.funcs[i], copy = *func;

		if (i + 1 < plan->program.n_funcs)
			prefetch_rules(plan, plan->program.funcs[i + 1]);
		plan_rules(&planner, temp != NULL ? &copy : func);
		if (temp != NULL)
			arena_reset(temp);
	}
	failed = planner.failed;
	planner_fini(&planner);
	arena_free(temp);
	return failed ? ERR_SYNTAX : OK;
}

enum err
plan_init(struct plan *ret, const struct compiled *compiled, struct rego_errors *errors)
{
	struct arena *arena = compiled->arena;
	struct plan plan = { .arena = arena, .compiled = compiled };
	size_t n = count_nodes(compiled->root), n_funcs = 0;
	struct ir_node *nodes = arena_zalloc(arena, n * sizeof(*nodes));
	struct names names = { 0 };
	struct path_cache cache = { 0 };
	struct ir_func **funcs;
	int32_t next = 0;

	plan.tree = arena_zalloc(arena, n * sizeof(const struct rule_node *));
	number_nodes(&plan, nodes, compiled->root, -1, &next);
	funcs = arena_array(arena, 2 * n, sizeof(*funcs));
	for (size_t i = 0; i < n; i++) {
		size_t more = create_node_funcs(&plan, (int32_t)i, funcs + n_funcs, &names, &cache);

		nodes[i].func = more > 0 ? funcs[n_funcs] : NULL;
		for (; more > 0; more--, n_funcs++)
			funcs[n_funcs]->id = (uint32_t)n_funcs;
	}
	buf_fini(&cache.path);
	plan.names = value_set_from(names.list.items, names.list.n);
	plan.program = (struct ir_program){ nodes, n, funcs, n_funcs, n_funcs,
		value_object_from(NULL, 0) };
	*ret = plan;
	return plan_funcs(ret, errors);
}

/* Queries */

static void
emit_row(struct planner *p, const struct compiled_query *query)
{
	size_t n = query->n_exprs + query->n_vars;
	ir_operand *args = mem_calloc(n, sizeof(*args));

	for (size_t i = 0; i < n; i++) {
		struct str var = i < query->n_exprs ? query->exprs[i] :
						      query->vars[i - query->n_exprs].var;

		if (var.len == 0)
			args[i] = new_constant(p, value_bool(true));
		else if (!var_get(p, var, &args[i]))
			args[i] = var_unbound(p, var);
	}
	emit_args(p, emit(p, IR_RESULT), args, n);
	mem_free(args);
}

enum err
plan_query(const struct plan *plan, struct arena *arena, const struct compiled_query *query,
    struct ir_func **ret, struct rego_errors *errors)
{
	struct ir_func *func = arena_zalloc(arena, sizeof(*func));
	struct planner planner;
	bool failed;

	func->kind = IR_QUERY;
	func->node = -1;
	func->name = "query";
	planner_init(&planner, plan, arena, errors);
	func_begin(&planner, func);
	planner.renamed = query->renamed;
	trace_body_begin(&planner, &query->body);
	plan_body(&planner, &query->body);
	trace_body_exit(&planner, &query->body, false);
	emit_row(&planner, query);
	func_end(&planner);
	failed = planner.failed;
	planner_fini(&planner);
	if (failed)
		return ERR_SYNTAX;
	*ret = func;
	return OK;
}
