/* What an expression reads, through rules too. */
#include "rego/compile/capabilities.h"
#include "rego/partial/inner.h"
#include "rego/syntax/print.h"

/* -- refs --------------------------------------------------------------------- */

/* Could one be the other, or a part of it? */
static bool
refs_meet(const struct ast_list *a, const struct ast_list *b)
{
	if (!str_eq(a->items[0]->var, b->items[0]->var))
		return false;
	for (size_t i = 1; i < a->n && i < b->n; i++)
		if (a->items[i]->kind == TERM_SCALAR &&
		    b->items[i]->kind == TERM_SCALAR &&
		    !value_eq(a->items[i]->scalar, b->items[i]->scalar))
			return false;
	return true;
}

static bool
each_of_node(struct partial *p, const struct rule_node *node, bool below,
    partial_rule_fn *fn, void *ctx)
{
	for (size_t i = 0; i < node->n_rules; i++)
		if (!fn(p, node->rules[i], ctx))
			return false;
	for (size_t i = 0; below && i < node->n_children; i++)
		if (!each_of_node(p, node->children[i], true, fn, ctx))
			return false;
	return true;
}

bool
partial_each_rule(struct partial *p, const struct ast_list *ref,
    partial_rule_fn *fn, void *ctx)
{
	const struct rule_node *node = p->plan->compiled->root;

	for (size_t i = 1; i < ref->n; i++) {
		if (ref->items[i]->kind != TERM_SCALAR)
			break;
		if (!each_of_node(p, node, false, fn, ctx))
			return false;
		node = rule_node_child(node, ref->items[i]->scalar);
		if (node == NULL)
			return true;
	}
	return each_of_node(p, node, true, fn, ctx);
}

/* Is it the root's document, or below it? */
static bool
is_below(const struct ast_list *ref, struct str root)
{
	for (size_t i = 1; root.len > 0; i++) {
		ptrdiff_t slash = str_find(root, STR("/"), 0);
		size_t len = slash < 0 ? root.len : (size_t)slash;

		if (i >= ref->n || ref->items[i]->kind != TERM_SCALAR ||
		    !value_eq(ref->items[i]->scalar,
			value_string(str_from(root.p, len))))
			return false;
		len += slash >= 0;
		root = str_from(root.p + len, root.len - len);
	}
	return true;
}

/* Is all of the document here? */
static bool
is_whole(const struct partial *p, const struct ast_list *ref)
{
	struct value roots = p->how->roots, key;
	bool below = false;

	if (!value_defined(roots))
		return true;
	for (size_t i = 0; i < roots.len && !below; i++)
		below = is_below(ref, value_str(roots.items[i]));
	if (!below || ref->n < 2 || ref->items[1]->kind != TERM_SCALAR)
		return false;
	key = ref->items[1]->scalar;
	return value_defined(value_get(p->how->data, key)) ||
	    rule_node_child(p->plan->compiled->root, key) != NULL;
}

/* -- rules -------------------------------------------------------------------- */

struct reader {
	struct partial *p;
	const struct var_set *open;
	bool unknown, reads;
};

static struct ast_visitor reading(struct reader *reader);

static bool
rule_is_known(struct partial *p, struct ast_rule *rule, void *ctx)
{
	uint8_t *state = &p->rules[p->in_world][rule->number];
	struct reader reader = { .p = p };
	struct ast_visitor visitor = reading(&reader);

	UNUSED(ctx);
	if (*state == PARTIAL_UNSEEN && p->depth < PARTIAL_DEPTH_MAX) {
		*state = PARTIAL_WITHIN;
		p->depth++;
		for (struct ast_rule *r = rule; r != NULL; r = r->else_rule)
			ast_walk_rule(&visitor, r);
		p->depth--;
		*state = reader.unknown ? PARTIAL_UNKNOWN : PARTIAL_KNOWN;
	}
	return *state == PARTIAL_KNOWN;
}

/* -- expressions --------------------------------------------------------------- */

bool
partial_is_unknown(const struct partial *p, const struct ast_list *ref)
{
	size_t n = p->in_world ? p->unknowns.n : p->how->n_unknowns;

	for (size_t i = 0; i < n; i++)
		if (refs_meet(&p->unknowns.items[i], ref))
			return true;
	return false;
}

bool
partial_is_whole(const struct partial *p, const struct ast_list *ref)
{
	for (size_t i = 0; i < p->how->n_whole; i++)
		if (refs_meet(&p->how->whole[i], ref))
			return true;
	return false;
}

static bool
document_is_known(struct partial *p, const struct ast_list *ref)
{
	if (partial_is_unknown(p, ref))
		return false;
	if (str_eq(ref->items[0]->var, STR("input")))
		return true;
	return is_whole(p, ref) &&
	    partial_each_rule(p, ref, rule_is_known, NULL);
}

/* Other machines, and the functions of an application, are never asked. */
static bool
result_is_known(const struct partial *p, const struct builtin *builtin)
{
	unsigned flags = builtin->flags & (BUILTIN_NONDET | BUILTIN_HOST);

	return builtin_is_steady(builtin) ||
	    (p->how->now_ns != 0 && flags == BUILTIN_NONDET &&
		builtin->fn != NULL && builtin->own == NULL);
}

/* Of a ref that names no builtin: true. */
static bool
call_is_known(struct partial *p, const struct ast_term *ref)
{
	const struct builtin *builtin;
	struct buf name = { 0 };
	bool known;

	print_term(ref, &name);
	builtin = builtin_find_in(&p->plan->compiled->own, buf_str(&name));
	known = builtin == NULL ||
	    (result_is_known(p, builtin) &&
		!(p->in_world && var_set_has(&p->replaced, buf_str(&name))));
	buf_fini(&name);
	return known;
}

bool
partial_is_eq(const struct ast_expr *expr)
{
	return expr->kind == EXPR_CALL && expr->call.n == 3 &&
	    expr->call.items[0]->list.n == 1 &&
	    ast_is_var(expr->call.items[0]->list.items[0], "eq");
}

/* NULL where the call is of a rule. */
static const struct builtin *
called(const struct partial *p, const struct ast_expr *call)
{
	const struct builtin *builtin;
	struct buf name = { 0 };

	print_term(call->call.items[0], &name);
	builtin = builtin_find_in(&p->plan->compiled->own, buf_str(&name));
	buf_fini(&name);
	return builtin;
}

bool
partial_is_relation(const struct partial *p, const struct ast_expr *call)
{
	const struct builtin *builtin = called(p, call);

	return builtin != NULL && (builtin->flags & BUILTIN_RELATION) != 0;
}

bool
partial_has_output(const struct partial *p, const struct ast_expr *call)
{
	const struct ast_term *operator= call->call.items[0];
	const struct rule_node *node =
	    compiled_find(p->plan->compiled, operator);
	const struct builtin *builtin = called(p, call);

	if (node != NULL)
		return node->n_rules > 0 &&
		    call->call.n == node->rules[0]->head.args.n + 2;
	return builtin != NULL && (builtin->flags & BUILTIN_RELATION) == 0 &&
	    call->call.n == builtin->arity + 2;
}

static bool
read_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct reader *r = visitor->ctx;

	if (r->unknown)
		return true;
	if (term->kind == TERM_VAR)
		r->unknown = r->open != NULL && var_set_has(r->open, term->var);
	if (term->kind != TERM_REF || term->list.items[0]->kind != TERM_VAR)
		return false;
	if (var_is_root(term->list.items[0]->var)) {
		r->reads = true;
		r->unknown = !document_is_known(r->p, &term->list);
	} else {
		r->unknown = !call_is_known(r->p, term);
	}
	return r->unknown;
}

/* What is replaced is not read. */
static bool
read_with(struct ast_visitor *visitor, struct ast_with *with)
{
	ast_walk_term(visitor, with->value);
	return true;
}

static struct ast_visitor
reading(struct reader *reader)
{
	return (struct ast_visitor){
		.term = read_term, .with = read_with, .ctx = reader
	};
}

bool
partial_is_known(struct partial *p, struct ast_expr *expr,
    const struct var_set *open, bool *ret_reads)
{
	struct reader reader = { .p = p, .open = open };
	struct ast_visitor visitor = reading(&reader);

	ast_walk_expr(&visitor, expr);
	*ret_reads = reader.reads;
	return !reader.unknown;
}

/* -- what there is in all worlds ------------------------------------------------ */

static bool
note_target(struct ast_visitor *visitor, struct ast_with *with)
{
	struct partial *p = visitor->ctx;
	const struct ast_term *target = with->target;
	struct buf name = { 0 };

	if (target->kind == TERM_REF &&
	    target->list.items[0]->kind == TERM_VAR &&
	    var_is_root(target->list.items[0]->var)) {
		avec_push(p->arena, &p->unknowns, target->list);
		return false;
	}
	print_term(target, &name);
	var_set_add(p->arena, &p->replaced,
	    str_from(arena_strndup(p->arena, name.data, name.len), name.len));
	buf_fini(&name);
	return false;
}

void
partial_init(struct partial *p, const struct plan *plan,
    const struct partial_how *how, struct arena *arena)
{
	const struct compiled *compiled = plan->compiled;
	struct ast_visitor visitor = { .with = note_target, .ctx = p };

	*p = (struct partial){ .plan = plan, .how = how, .arena = arena };
	p->eval.now_ns = how->now_ns;
	p->eval.seed = how->seed;
	p->eval.input = how->input;
	p->eval.data = how->data;
	p->eval.cancel = how->cancel;
	p->eval.limits.fuel = PARTIAL_FUEL_MAX;
	for (size_t i = 0; i < how->n_unknowns; i++)
		avec_push(arena, &p->unknowns, how->unknowns[i]);
	for (size_t i = 0; i < compiled->n_rules; i++)
		for (struct ast_rule *rule = compiled->rules[i]; rule != NULL;
		     rule = rule->else_rule) {
			ast_walk_rule(&visitor, rule);
			p->n_rules++;
		}
	p->in_world = true;
	for (size_t i = 0; i < 2; i++)
		p->rules[i] = arena_zalloc(arena, p->n_rules);
}
