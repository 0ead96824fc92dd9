/* The first look at a rule: one form for what may be written in several, the limits
 * that the stages rely on, and notes of what they will find. */
#include "rego/compile/compiler.h"
#include "rego/syntax/order.h"

struct normalise {
	struct compiler *c;
	bool not_keyword;
};

/* Names that look generated are taken, in modules. */
static void
note_var(struct compiler *c, struct str var)
{
	if (var_is_generated(var) && !c->is_query) {
		(void)var_set_add(c->arena, &c->gen.used, var);
		c->other_gen.used = c->gen.used;
	} else if (str_eq(var, STR("print"))) {
		compile_note(c, HAS_PRINT);
	} else if (str_eq(var, STR("rego"))) {
		compile_note(c, HAS_METADATA);
	}
}

static bool
holds_constants(const struct ast_term *term)
{
	bool all = true;

	if (term->kind != TERM_OBJECT)
		for (size_t i = 0; all && i < term->list.n; i++)
			all = ast_is_constant(term->list.items[i]);
	else
		for (size_t i = 0; all && i < term->object.n; i++)
			all = ast_is_constant(term->object.pairs[i].key) &&
			    ast_is_constant(term->object.pairs[i].val);
	return all;
}

static bool
normalise_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct compiler *c = ((struct normalise *)visitor->ctx)->c;

	switch (term->kind) {
	case TERM_VAR:
		note_var(c, term->var);
		if (var_is_root(term->var))
			root_var_to_ref(c, term);
		return true;
	case TERM_REF:
		if (term->list.items[0]->kind != TERM_VAR)
			return false;
		note_var(c, term->list.items[0]->var);
		ast_walk_list(visitor, &(struct ast_list){ term->list.items + 1,
		    term->list.n - 1 });
		return true;
	case TERM_ARRAY:
	case TERM_SET:
	case TERM_OBJECT:
		ast_walk_inside(visitor, term);
		ast_term_sort(c->scratch, term);
		term->is_constant = holds_constants(term);
		return true;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		compile_note(c, HAS_COMPS);
		return false;
	case TERM_TEMPLATE:
		compile_note(c, HAS_TEMPLATES);
		return false;
	case TERM_SCALAR:
	case TERM_CALL:
		break;
	}
	return false;
}

/* Where future.keywords.not is imported, `not x` scopes all that x expands
 * to: it becomes a body of its own. */
static void
negation_to_body(struct compiler *c, struct ast_expr *expr)
{
	struct ast_expr *inner = arena_memdup(c->arena, expr, sizeof(*expr));

	inner->negated = false;
	inner->with = NULL;
	inner->n_with = 0;
	expr->negated = false;
	expr->kind = EXPR_NOT_BODY;
	expr->explicit_body = false;
	expr->body = body_of_expr(c, inner);
}

static bool
normalise_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct normalise *n = visitor->ctx;

	if (expr->n_with > 0)
		compile_note(n->c, HAS_WITH);
	if (expr->negated && n->not_keyword)
		negation_to_body(n->c, expr);
	if (expr->kind == EXPR_EVERY || expr->kind == EXPR_NOT_BODY ||
	    ast_is_logic(expr))
		compile_note(n->c, HAS_BODIES);
	if (expr->kind != EXPR_SOME || expr->symbols.items[0]->kind != TERM_VAR)
		return false;
	for (size_t i = 0; i < expr->symbols.n; i++)
		note_var(n->c, expr->symbols.items[i]->var);
	ast_walk_withs(visitor, expr);
	return true;
}

static bool
check_body(struct ast_visitor *visitor, struct ast_body *body)
{
	return !compile_body_fits(((struct normalise *)visitor->ctx)->c, body);
}

static struct ast_visitor
normaliser(struct normalise *n)
{
	return (struct ast_visitor){ .term = normalise_term,
		.expr = normalise_expr, .ctx = n, .no_constants = true };
}

void
normalise_body(struct compiler *c, struct ast_body *body, bool not_keyword)
{
	struct normalise n = { c, not_keyword || c->options->not_keyword };
	struct ast_visitor visitor = normaliser(&n);

	ast_walk_body(&visitor, body);
}

/* -- rules ---------------------------------------------------------------- */

/* The stages change terms in place, and the parser lets heads share some: the ref
 * and arguments of an else or a further body with their rule, a key with the ref's
 * last part. */
static void
unshare_head(struct compiler *c, struct ast_head *head)
{
	if (head->ref->list.n > 1) /* no stage changes a name */
		head->ref = ast_copy_term(c->arena, head->ref);
	head->args = make_list(c, head->args.items, head->args.n);
	for (size_t i = 0; i < head->args.n; i++)
		head->args.items[i] = ast_copy_term(c->arena,
		    head->args.items[i]);
}

static void
note_head(struct compiler *c, const struct ast_head *head)
{
	if (head->ref->list.n > 1)
		compile_note(c, HAS_HEAD_REF);
	if (head->args.n > 0 || head->key != NULL ||
	    (head->value != NULL && !ast_is_constant(head->value)))
		compile_note(c, HAS_HEAD_TERMS);
}

static void
normalise_rule(struct compiler *c, struct ast_rule *rule)
{
	struct normalise n = { c,
		c->module->not_keyword || c->options->not_keyword };
	struct ast_visitor visitor = normaliser(&n);

	rule->module = c->module;
	if (rule->module->package->list.n + rule->head.ref->list.n >
	    COMPILE_PATH_MAX)
		compile_error(c, REGO_COMPILE, &rule->head.loc,
		    "path has more than %d parts", COMPILE_PATH_MAX);
	unshare_head(c, &rule->head);
	visitor.body = check_body;
	ast_walk_rule(&visitor, rule);
	note_head(c, &rule->head);
}

void
stage_normalise(struct compiler *c, struct ast_module *module)
{
	if (module->package->list.n > COMPILE_PATH_MAX)
		compile_error(c, REGO_COMPILE, module->package->loc,
		    "path has more than %d parts", COMPILE_PATH_MAX);
	else
		compile_each_rule(c, module, normalise_rule);
}
