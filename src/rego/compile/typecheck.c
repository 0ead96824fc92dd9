/* The type checker: infers rule types and rejects expressions that are certain
 * to fail.
 *
 * Rules are checked in dependency order, so the types of referenced rules are
 * known. Typing is gradual: an unknown value may have any type. The checks are
 * OPA's, so in the bodies of `every` and `not` only refs are checked. */
#include "rego/compile/typecheck.h"

#include "rego/compile/dependency_graph.h"

void
typing_init(struct typing *t, struct compiler *c)
{
	*t = (struct typing){ .c = c, .arena = arena_new() };
}

void
typing_fini(struct typing *t)
{
	map_fini(&t->relaxed);
	arena_free(t->arena);
}

/* Errors */

static int
type_error_cmp(const struct type_error *a, const struct type_error *b)
{
	int order = 0;

	if (a->loc->file != NULL && b->loc->file != NULL)
		order = strcmp(a->loc->file, b->loc->file);
	if (order == 0 && a->loc->row != b->loc->row)
		order = a->loc->row < b->loc->row ? -1 : 1;
	if (order == 0 && a->loc->col != b->loc->col)
		order = a->loc->col < b->loc->col ? -1 : 1;
	if (order == 0)
		order = strcmp(a->text, b->text);
	if (order != 0 || a->details == NULL || b->details == NULL)
		return order;
	return strcmp(a->details, b->details);
}

/* Merges errors into the sorted list, keeping only as many as are reported. */
static void
keep_first(struct typing *t, struct type_errors *all, const struct type_errors *found)
{
	size_t limit = t->c->errors->limit != 0 ? t->c->errors->limit : REGO_ERRORS_MAX;

	for (size_t i = 0; i < found->list.n; i++) {
		struct type_error error = found->list.items[i];
		size_t at;

		if (all->list.n < limit)
			avec_push(t->arena, &all->list, error);
		else if (type_error_cmp(&vec_last(&all->list), &error) <= 0)
			continue;
		at = all->list.n - 1;
		for (; at > 0 && type_error_cmp(&all->list.items[at - 1], &error) > 0; at--)
			all->list.items[at] = all->list.items[at - 1];
		all->list.items[at] = error;
	}
}

static void
report(struct typing *t, const struct type_errors *errors)
{
	for (size_t i = 0; i < errors->list.n; i++) {
		const struct type_error *error = &errors->list.items[i];

		compile_error_details(t->c, REGO_TYPE, error->loc,
		    (struct error_details){ error->details, error->json }, "%s", error->text);
	}
}

/* Rules */

static bool
default_var(struct ast_visitor *visitor, struct ast_term *term)
{
	void *const *ctx = visitor->ctx;
	struct typing *t = ctx[0];
	const struct type_env *env = ctx[1];

	if (term->kind == TERM_VAR && type_of_term(t, env, term) == NULL)
		type_env_put_var(t, env, term, &type_any);
	return false;
}

static const struct type *
function_type(struct typing *t, const struct type_env *env, const struct ast_head *head)
{
	struct type_arg *args = arena_zalloc(t->arena, head->args.n * sizeof(*args));
	void *ctx[2] = { t, (void *)env };
	struct ast_visitor visitor = { .term = default_var, .ctx = ctx };
	const struct type *result;

	/* An argument that the body does not constrain has type any. */
	ast_walk_list(&visitor, &head->args);
	for (size_t i = 0; i < head->args.n; i++)
		args[i].type = type_of_term(t, env, head->args.items[i]);
	result = type_of_term(t, env, head->value);
	/* The value comes from a function in a module that is not being compiled. */
	if (result == NULL && t->c->options->partial)
		result = &type_any;
	return type_function(t->arena, args, head->args.n, (struct type_arg){ .type = result });
}

/* Wraps `type` in one object type for each path part from `from` on. */
static const struct type *
nested_objects(struct typing *t, const struct type_env *env, const struct ast_list *path,
    size_t from, const struct type *type)
{
	for (size_t i = path->n; i > from && type != NULL; i--) {
		const struct type *key = type_of_term(t, env, path->items[i - 1]);

		type = key == NULL ? NULL : type_object_open(t->arena, NULL, 0, key, type);
	}
	return type;
}

static const struct type *
rule_type(struct typing *t, const struct type_env *env, const struct ast_rule *rule)
{
	const struct ast_head *head = &rule->head;
	const struct type *type;

	if (head->args.n > 0)
		return function_type(t, env, head);
	if (rule_kind(rule) == RULE_MULTI_VALUE) {
		type = type_of_term(t, env, head->key);
		if (type != NULL)
			type = type_set(t->arena, type);
	} else {
		type = type_of_term(t, env, head->value);
	}
	return nested_objects(t, env, &rule->path, ground_prefix(&rule->path), type);
}

static void
check_rule(struct typing *t, struct type_env *rules, struct ast_rule *rule, struct type_errors *all)
{
	struct type_errors errors = { 0 };
	struct type_env *outer = rules;
	const struct type_env *env;
	const struct type *type;

	t->work = 0;
	if (t->scopes != 0) {
		outer = type_env_new(t, rules);
		typing_annotations(t, outer, rule, &errors);
		keep_first(t, all, &errors);
		errors.list.n = 0;
	}
	env = typing_body(t, outer, &rule->body, &errors);
	if (errors.list.n > 0) {
		/* Give the rule type any, so that its dependents do not fail too. */
		keep_first(t, all, &errors);
		type_node_put(t->rules_arena, rules->tree, &rule->path, rule->path.n, &type_any);
		return;
	}
	type = rule_type(t, env, rule);
	/* `default x := {}` does not constrain the value that a `with` substitutes. */
	if (t->replaced != NULL && t->replaced[rule->number])
		type = type_without_empty(t->arena, type);
	if (type != NULL)
		type_node_insert(t, rules->tree, &rule->path, ground_prefix(&rule->path), type);
}

void
stage_types(struct compiler *c)
{
	enum { POLICY_PER_TYPES = 8 }; /* Policy bytes per byte of types. */
	struct rule_graph *graph = c->compiled->graph;
	struct type_errors errors = { 0 };
	struct type_env rules = { 0 };
	struct ast_rule **order;
	struct typing t;

	typing_init(&t, c);
	t.input = c->compiled->input;
	if (c->has & HAS_WITH)
		t.replaced = graph_replaced(c, t.arena);
	t.scopes = typing_scopes(c);
	t.rules_arena = c->options->only_check ? arena_new() : c->arena;
	if (c->options->only_check) {
		arena_use_small_blocks(t.arena);
		arena_use_small_blocks(t.rules_arena);
	}
	arena_expect(t.arena, arena_bytes(c->arena) / POLICY_PER_TYPES);
	rules.tree = rules.vars = type_tree_new(t.rules_arena);
	order = graph_topological_order(graph, t.arena);
	for (size_t i = 0; i < graph->n; i++) {
		compile_prefetch(c, &order[i], &order[graph->n]);
		c->rule = order[i];
		check_rule(&t, &rules, order[i], &errors);
		arena_reset(c->scratch);
	}
	c->rule = NULL;
	report(&t, &errors);
	if (c->options->only_check) {
		arena_free(t.rules_arena);
	} else { /* Keep the rule types for checking queries. */
		type_tree_persist(c->arena, rules.tree);
		c->compiled->types = rules.tree;
	}
	typing_fini(&t);
}

void
types_body(struct compiler *c, struct ast_body *body)
{
	struct type_env rules = { .tree = c->compiled->types, .vars = c->compiled->types };
	struct type_errors errors = { 0 };
	struct typing t;

	typing_init(&t, c);
	t.input = c->compiled->input;
	(void)typing_body(&t, &rules, body, &errors);
	for (size_t i = 0; i < errors.list.n; i++)
		c->fatal = true;
	report(&t, &errors);
	typing_fini(&t);
}

const struct type *
typing_builtin_type(struct typing *t, const struct builtin *builtin)
{
	return builtin->decl != NULL ? builtin->decl : type_from_decl(t->arena, builtin->type);
}

void
typing_arity_error(struct compiler *c, const struct ast_expr *expr, const struct builtin *builtin)
{
	struct type_error error;
	struct type_env *none;
	struct typing t;

	typing_init(&t, c);
	none = type_env_new(&t, NULL);
	error = typing_call_error(&t, none, expr->loc, &expr->call, "arity mismatch",
	    typing_builtin_type(&t, builtin), false);
	c->fatal = true;
	compile_error_details(c, REGO_TYPE, error.loc,
	    (struct error_details){ error.details, error.json }, "%s", error.text);
	typing_fini(&t);
}

/* Returns the type of the outermost rule on a path, or NULL. */
static const struct type *
type_on_path(const struct type_node *node, const struct ast_list *path)
{
	size_t n = ground_prefix(path);

	for (size_t i = 0; i < n && node != NULL && node->type == NULL; i++)
		node = type_node_child(node, path->items[i]);
	return node != NULL ? node->type : NULL;
}

bool
compiled_same_type(const struct compiled *a, const struct compiled *b, const struct ast_list *path)
{
	return type_cmp(type_on_path(a->types, path), type_on_path(b->types, path)) == 0;
}
