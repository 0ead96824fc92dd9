/* The first compiler stage: normalizes syntax variants, enforces the size
 * limits that later stages rely on, and sets each rule's HAS_* flags. */
#include "rego/compile/internal.h"
#include "rego/syntax/ast_compare.h"

struct normalizer {
	struct compiler *c;
	bool not_keyword;
};

/* Records a variable name. In modules, names that look generated are reserved,
 * so that the generators skip them. */
static void
record_var(struct compiler *c, struct str var)
{
	if (var_is_generated(var) && !c->is_query) {
		(void)var_set_add(c->arena, &c->gen.used, var);
		c->other_gen.used = c->gen.used;
	} else if (str_eq(var, STR("print"))) {
		compile_set_flags(c, HAS_PRINT);
	} else if (str_eq(var, STR("rego"))) {
		compile_set_flags(c, HAS_METADATA);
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
normalize_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct compiler *c = ((struct normalizer *)visitor->ctx)->c;

	switch (term->kind) {
	case TERM_VAR:
		record_var(c, term->var);
		if (var_is_root(term->var))
			root_var_to_ref(c, term);
		return true;
	case TERM_REF:
		if (term->list.items[0]->kind != TERM_VAR)
			return false;
		record_var(c, term->list.items[0]->var);
		ast_walk_list(visitor,
		    &(struct ast_list){ term->list.items + 1, term->list.n - 1 });
		return true;
	case TERM_ARRAY:
	case TERM_SET:
	case TERM_OBJECT:
		ast_walk_children(visitor, term);
		ast_term_sort(c->scratch, term);
		term->is_constant = holds_constants(term);
		return true;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		compile_set_flags(c, HAS_COMPS);
		return false;
	case TERM_TEMPLATE:
		compile_set_flags(c, HAS_TEMPLATES);
		return false;
	case TERM_SCALAR:
	case TERM_CALL:
		break;
	}
	return false;
}

/* Rewrites `not x` as a body. With future.keywords.not, the negation covers
 * everything that x expands to. */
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
normalize_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct normalizer *n = visitor->ctx;

	if (expr->n_with > 0)
		compile_set_flags(n->c, HAS_WITH);
	if (expr->negated && n->not_keyword)
		negation_to_body(n->c, expr);
	if (expr->kind == EXPR_EVERY || expr->kind == EXPR_NOT_BODY || ast_is_logic(expr))
		compile_set_flags(n->c, HAS_BODIES);
	if (expr->kind != EXPR_SOME || expr->symbols.items[0]->kind != TERM_VAR)
		return false;
	for (size_t i = 0; i < expr->symbols.n; i++)
		record_var(n->c, expr->symbols.items[i]->var);
	ast_walk_withs(visitor, expr);
	return true;
}

static bool
check_body(struct ast_visitor *visitor, struct ast_body *body)
{
	return !compile_check_body_size(((struct normalizer *)visitor->ctx)->c, body);
}

static struct ast_visitor
normalize_visitor(struct normalizer *n)
{
	return (struct ast_visitor){
		.term = normalize_term, .expr = normalize_expr, .ctx = n, .no_constants = true
	};
}

void
normalize_body(struct compiler *c, struct ast_body *body, bool not_keyword)
{
	struct normalizer n = { c, not_keyword || c->options->not_keyword };
	struct ast_visitor visitor = normalize_visitor(&n);

	ast_walk_body(&visitor, body);
}

/* Rules */

/* Copies the head terms that the parser shares, because the stages modify terms
 * in place. An `else` branch or an extra body shares the ref and the arguments
 * of its rule, and a key is shared with the ref's last part. */
static void
unshare_head(struct compiler *c, struct ast_head *head)
{
	if (head->ref->list.n > 1) /* No stage modifies a plain name. */
		head->ref = ast_copy_term(c->arena, head->ref);
	head->args = make_list(c, head->args.items, head->args.n);
	for (size_t i = 0; i < head->args.n; i++)
		head->args.items[i] = ast_copy_term(c->arena, head->args.items[i]);
}

static void
set_head_flags(struct compiler *c, const struct ast_head *head)
{
	if (head->ref->list.n > 1)
		compile_set_flags(c, HAS_HEAD_REF);
	if (head->args.n > 0 || head->key != NULL ||
	    (head->value != NULL && !ast_is_constant(head->value)))
		compile_set_flags(c, HAS_HEAD_TERMS);
}

static void
normalize_rule(struct compiler *c, struct ast_rule *rule)
{
	struct normalizer n = { c, c->module->not_keyword || c->options->not_keyword };
	struct ast_visitor visitor = normalize_visitor(&n);

	rule->module = c->module;
	if (rule->module->package->list.n + rule->head.ref->list.n > COMPILE_PATH_MAX)
		compile_error(c, REGO_COMPILE, &rule->head.loc, "path has more than %d parts",
		    COMPILE_PATH_MAX);
	unshare_head(c, &rule->head);
	visitor.body = check_body;
	ast_walk_rule(&visitor, rule);
	set_head_flags(c, &rule->head);
}

void
stage_normalize(struct compiler *c, struct ast_module *module)
{
	if (module->package->list.n > COMPILE_PATH_MAX)
		compile_error(c, REGO_COMPILE, module->package->loc, "path has more than %d parts",
		    COMPILE_PATH_MAX);
	else
		compile_each_rule(c, module, normalize_rule);
}
