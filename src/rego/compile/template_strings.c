/* Desugars template strings (string interpolation) into calls:
 *
 *   $"a {x} {input.y}"
 *   internal.template_string(["a ", {x}, " ", {l | l = input.y}])
 *
 * An undefined expression yields an empty set, which prints as <undefined>. Its
 * variables must be bound by the enclosing body; otherwise it could have
 * several results. */
#include "rego/compile/internal.h"

struct templates {
	struct compiler *c;
	const struct var_set *safe; /* Variables that the enclosing body binds. */
};

static void templates_in_body(struct compiler *c, struct ast_body *body,
    const struct var_set *outer, struct var_set *ret_safe);
static struct ast_visitor templates_visitor(struct templates *t);

/* Returns the term that a part interpolates, or NULL after reporting an error. */
static struct ast_term *
part_term(struct compiler *c, struct ast_expr *part)
{
	const struct builtin *builtin = NULL;
	struct ast_term *call;
	struct str name;

	if (part->kind == EXPR_TERM)
		return part->term;
	if (part->kind != EXPR_CALL) {
		compile_error(c, REGO_COMPILE, part->loc,
		    "unexpected template-string expression: it has no value");
		return NULL;
	}
	name = operator_name(c->scratch, part->call.items[0]);
	if (name.len > 0)
		builtin = builtin_find(name);
	if (builtin != NULL && (builtin->flags & BUILTIN_RELATION)) {
		compile_error(c, REGO_COMPILE, part->loc,
		    "illegal call to relation built-in '%s' that may cause multiple outputs",
		    builtin->name);
		return NULL;
	}
	call = make_true(c, part->loc);
	call->kind = TERM_CALL;
	call->list = part->call;
	return call;
}

static void
check_bound(struct templates *t, struct ast_term *term)
{
	struct compiler *c = t->c;
	struct var_set vars = { 0 };

	vars_collect_term(c->scratch, &vars, VARS_SAFETY, term);
	VAR_SET_EACH (e, &vars) {
		struct str name = var_text(c, e->var);

		if (!var_set_has(t->safe, e->var))
			compile_error(c, REGO_COMPILE, term->loc, "var " STR_FMT " is undeclared",
			    STR_ARG(var_is_wildcard(name) ? STR("_") : name));
	}
}

static bool
is_constant_rule(const struct ast_rule *rule)
{
	const struct ast_term *first = rule->body.n == 1 && rule->body.exprs[0]->kind == EXPR_TERM ?
	    rule->body.exprs[0]->term :
	    NULL;

	return first != NULL && first->kind == TERM_SCALAR && first->scalar.tag == VALUE_TRUE &&
	    term_is_constant(rule->head.value);
}

/* Returns true if the ref names a rule that is defined for every input. */
static bool
is_always_defined(struct compiler *c, const struct ast_term *ref)
{
	const struct rule_node *node = ref->kind == TERM_REF ? compile_rules_exact(c, ref) : NULL;
	const struct ast_rule *first = node != NULL ? node->rules[0] : NULL;

	if (first == NULL || first->head.args.n > 0)
		return false;
	if (first->is_default || rule_kind(first) == RULE_MULTI_VALUE)
		return true;
	for (size_t i = 1; i < node->n_rules; i++)
		if (node->rules[i]->is_default)
			return true;
	return node->n_rules == 1 && is_constant_rule(first);
}

/* Returns a set term that holds the part's value if it is defined. */
static struct ast_term *
part_set(struct templates *t, struct ast_expr *part)
{
	struct compiler *c = t->c;
	struct ast_term *term = part_term(c, part), *var, *set;
	struct ast_expr *capture;

	if (term == NULL)
		return NULL;
	set = make_true(c, term->loc);
	/* A `with` modifier cannot change a variable. */
	if (term->kind == TERM_VAR || (part->n_with == 0 && is_always_defined(c, term))) {
		set->kind = TERM_SET;
		set->list = make_list(c, &term, 1);
		return set;
	}
	check_bound(t, term);
	var = make_var(c, var_gen_new(&c->gen), term->loc);
	capture = expr_eq(c, var, term, term->loc);
	capture->with = part->with;
	capture->n_with = part->n_with;
	set->kind = TERM_SET_COMP;
	set->comp = arena_zalloc(c->arena, sizeof(*set->comp));
	set->comp->body = body_of_expr(c, capture);
	set->comp->term = make_var(c, var->var, term->loc);
	return set;
}

static void
rewrite_call(struct templates *t, struct ast_term *term)
{
	struct compiler *c = t->c;
	struct ast_term *array = make_true(c, term->loc);
	struct ast_term *operator = make_operator(c, STR("internal"), term->loc);
	struct ast_list list = { 0 };

	for (size_t i = 0; i < term->parts.n; i++) {
		struct ast_expr *part = term->parts.exprs[i];
		struct ast_term *item = ast_is_constant_part(part) ? part->term : part_set(t, part);

		if (item != NULL)
			list_append(c, &list, item);
	}
	array->kind = TERM_ARRAY;
	array->list = list;
	list_append(c, &operator->list, make_string(c, STR("template_string"), term->loc));
	term->kind = TERM_CALL;
	term->list = make_list(c, (struct ast_term *[]){ operator, array }, 2);
}

/* Folds a template without expressions into a plain string. */
static bool
rewrite_constant(struct compiler *c, struct ast_term *term)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < term->parts.n; i++) {
		if (!ast_is_constant_part(term->parts.exprs[i]))
			return false;
	}
	for (size_t i = 0; i < term->parts.n; i++) {
		struct value v = term->parts.exprs[i]->term->scalar;

		if (v.tag == VALUE_STRING)
			buf_add_str(&text, value_str(v));
		else
			value_to_rego(v, &text);
	}
	term->kind = TERM_SCALAR;
	term->scalar = value_string(buf_move(c->arena, &text));
	return true;
}

static void
templates_in_comp(struct templates *t, struct ast_comp *comp)
{
	struct var_set safe = { 0 };
	struct templates inner = { t->c, &safe };
	struct ast_visitor visitor = templates_visitor(&inner);

	templates_in_body(t->c, &comp->body, t->safe, &safe);
	if (comp->key != NULL)
		ast_walk_term(&visitor, comp->key);
	ast_walk_term(&visitor, comp->term);
}

static bool
template_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct templates *t = visitor->ctx;

	if (ast_is_comp(term)) {
		templates_in_comp(t, term->comp);
		return true;
	}
	if (term->kind != TERM_TEMPLATE)
		return false;
	if (builtin_find_in(&t->c->compiled->custom_builtins, STR("internal.template_string")) ==
	    NULL) {
		compile_error(t->c, REGO_COMPILE, term->loc, "template-strings are not supported");
		return true;
	}
	if (!rewrite_constant(t->c, term))
		rewrite_call(t, term);
	ast_walk_children(visitor, term); /* Rewrite nested templates. */
	return true;
}

static bool
template_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct templates *t = visitor->ctx;
	struct var_set inside = { 0 }, ignored = { 0 };

	if (expr->kind == EXPR_EVERY) {
		ast_walk_term(visitor, expr->every->domain);
		var_set_add_all(t->c->scratch, &inside, t->safe);
		vars_collect_term(t->c->scratch, &inside, 0, expr->every->key);
		vars_collect_term(t->c->scratch, &inside, 0, expr->every->value);
		templates_in_body(t->c, &expr->every->body, &inside, &ignored);
	} else if (expr->kind == EXPR_NOT_BODY) {
		templates_in_body(t->c, &expr->body, t->safe, &ignored);
	} else {
		return false;
	}
	ast_walk_withs(visitor, expr);
	return true;
}

static struct ast_visitor
templates_visitor(struct templates *t)
{
	return (struct ast_visitor){
		.term = template_term, .expr = template_expr, .ctx = t, .no_constants = true
	};
}

/* Rewrites the templates in a body. `ret_safe` receives the variables bound
 * inside and outside it. */
static void
templates_in_body(struct compiler *c, struct ast_body *body, const struct var_set *outer,
    struct var_set *ret_safe)
{
	struct templates t = { c, ret_safe };
	struct ast_visitor visitor = templates_visitor(&t);

	var_set_add_all(c->scratch, ret_safe, outer);
	for (size_t i = 0; i < body->n; i++) {
		struct var_set outputs = { 0 };

		expr_output_vars(c, body->exprs[i], ret_safe, &outputs);
		var_set_add_all(c->scratch, ret_safe, &outputs);
	}
	for (size_t i = 0; i < body->n; i++)
		ast_walk_expr(&visitor, body->exprs[i]);
}

void
templates_body(struct compiler *c, struct ast_body *body)
{
	struct var_set roots = { 0 }, safe = { 0 };

	root_vars(c, &roots);
	templates_in_body(c, body, &roots, &safe);
}

static void
templates_rule(struct compiler *c, struct ast_rule *rule)
{
	struct var_set outer = { 0 }, safe = { 0 };
	struct templates t = { c, &safe };
	struct ast_visitor visitor = templates_visitor(&t);

	root_vars(c, &outer);
	vars_collect_list(c->scratch, &outer, 0, &rule->head.args, 0);
	templates_in_body(c, &rule->body, &outer, &safe);
	ast_walk_head(&visitor, &rule->head);
}

void
stage_templates(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, templates_rule);
}
