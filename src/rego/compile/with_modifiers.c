/* Validates the targets of `with` modifiers. Values that need evaluation are
 * bound to variables before the expression, outside the modifier's scope. */
#include "rego/compile/internal.h"

enum with_value { WITH_INVALID, WITH_AS_IS, WITH_EVALUATE };

static bool
begins_with(const struct ast_term *term, const char *root)
{
	return term->kind == TERM_REF && term->list.items[0]->kind == TERM_VAR &&
	    str_eq_c(term->list.items[0]->var, root);
}

/* Converts a builtin name that is a single variable to a ref, like other
 * builtin names. */
static void
builtin_to_ref(struct compiler *c, struct ast_term *term)
{
	if (term->kind == TERM_VAR &&
	    builtin_find_in(&c->compiled->custom_builtins, term->var) != NULL)
		*term = *make_operator(c, term->var, term->loc);
}

static bool
is_function_value(struct compiler *c, const struct ast_term *value)
{
	return compiled_find(c->compiled, value) != NULL || compile_builtin(c, value) != NULL;
}

static bool
has_functions(const struct rule_node *node)
{
	for (size_t i = 0; node != NULL && i < node->n_rules; i++) {
		if (node->rules[i]->head.args.n > 0)
			return true;
	}
	return false;
}

static enum with_value
with_data(struct compiler *c, const struct ast_with *with)
{
	const struct ast_list *ref = &with->target->list;
	const struct rule_node *node = c->compiled->root;

	for (size_t i = 1; i < ref->n && node != NULL; i++) {
		bool last = i + 1 == ref->n;

		node = term_is_scalar(ref->items[i]) ?
		    rule_node_child(node, ref->items[i]->scalar) :
		    NULL;
		if (!last && node != NULL && node->n_rules > 0) {
			compile_error(c, REGO_COMPILE, with->target->loc,
			    "with keyword cannot partially replace virtual document(s)");
			return WITH_INVALID;
		}
	}
	if (has_functions(node) && is_function_value(c, with->value))
		return WITH_AS_IS;
	if (has_functions(compiled_find(c->compiled, with->value)))
		return WITH_AS_IS;
	return term_has_eval(with->value) ? WITH_EVALUATE : WITH_AS_IS;
}

static enum with_value
with_builtin(struct compiler *c, const struct builtin *builtin, const struct ast_with *with)
{
	static const char prefix[] = "with keyword replacing built-in function: ";
	const struct ast_loc *loc = with->target->loc;

	if (strcmp(builtin->name, "eq") == 0 || strcmp(builtin->name, "rego.metadata.chain") == 0 ||
	    strcmp(builtin->name, "rego.metadata.rule") == 0)
		compile_error(c, REGO_COMPILE, loc, "%sreplacement of \"%s\" invalid", prefix,
		    builtin->name);
	else if (strncmp(builtin->name, "internal.", 9) == 0)
		compile_error(c, REGO_COMPILE, loc,
		    "%sreplacement of internal function \"%s\" invalid", prefix, builtin->name);
	else if (builtin->flags & BUILTIN_RELATION)
		compile_error(c, REGO_COMPILE, loc, "%starget must not be a relation", prefix);
	else if (builtin->flags & BUILTIN_VOID)
		compile_error(c, REGO_COMPILE, loc, "%starget must not be a void function", prefix);
	else if (is_function_value(c, with->value))
		return WITH_AS_IS;
	else
		return term_has_eval(with->value) ? WITH_EVALUATE : WITH_AS_IS;
	return WITH_INVALID;
}

static enum with_value
check_with(struct compiler *c, struct ast_with *with)
{
	const struct builtin *builtin;

	builtin_to_ref(c, with->value);
	builtin = compile_builtin(c, with->target);
	if (begins_with(with->target, "data"))
		return with_data(c, with);
	if (begins_with(with->target, "input") || (builtin == NULL && c->options->partial))
		return term_has_eval(with->value) ? WITH_EVALUATE : WITH_AS_IS;
	if (builtin != NULL) {
		builtin_to_ref(c, with->target);
		return with_builtin(c, builtin, with);
	}
	compile_error(c, REGO_TYPE, with->target->loc,
	    "with keyword target must reference existing input, data, or a function");
	return WITH_INVALID;
}

static bool
with_body(struct ast_visitor *visitor, struct ast_body *body)
{
	struct compiler *c = visitor->ctx;
	struct exprs out = { 0 };
	bool any = false;

	for (size_t i = 0; i < body->n; i++)
		any |= body->exprs[i]->n_with > 0;
	for (size_t i = 0; any && i < body->n; i++) {
		struct ast_expr *expr = body->exprs[i];

		for (size_t w = 0; w < expr->n_with; w++) {
			struct ast_with *with = &expr->with[w];
			struct ast_expr *capture;
			enum with_value kind = check_with(c, with);

			if (kind == WITH_INVALID)
				return true;
			if (kind != WITH_EVALUATE)
				continue;
			capture = expr_capture(c, with->value);
			with->value = make_var(c, capture->call.items[1]->var, with->value->loc);
			exprs_add(c, &out, capture);
		}
		exprs_add(c, &out, expr);
	}
	if (any)
		body_set(c, body, &out);
	return false;
}

void
with_values_body(struct compiler *c, struct ast_body *body)
{
	struct ast_visitor visitor = { .body = with_body, .ctx = c };

	ast_walk_body(&visitor, body);
}

static void
with_values_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_visitor visitor = {
		.body = with_body, .ctx = c, .no_terms = !compile_has(c, HAS_ANY_COMPS)
	};

	ast_walk_rule(&visitor, rule);
}

void
stage_with_values(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, with_values_rule);
}
