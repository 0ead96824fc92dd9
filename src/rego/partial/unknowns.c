/* Binding-time analysis: decides whether an expression depends on an unknown,
 * directly or through rules. */
#include "rego/compile/capabilities.h"
#include "rego/partial/internal.h"
#include "rego/syntax/print.h"

/* Refs */

/* In base documents, 42 and "42" can name the same member. */
static bool
may_be_same_key(struct value a, struct value b)
{
	return value_eq(a, b) ||
	    (value_is_number(a) != value_is_number(b) && partial_key_is_numeric(a) &&
		partial_key_is_numeric(b));
}

/* Returns true if the two documents can be equal, or one can contain the other. */
static bool
refs_overlap(const struct ast_list *a, const struct ast_list *b)
{
	if (!str_eq(a->items[0]->var, b->items[0]->var))
		return false;
	for (size_t i = 1; i < a->n && i < b->n; i++)
		if (a->items[i]->kind == TERM_SCALAR && b->items[i]->kind == TERM_SCALAR &&
		    !may_be_same_key(a->items[i]->scalar, b->items[i]->scalar))
			return false;
	return true;
}

/* Returns true if `ref` is `above` or a descendant of it. A variable in `above`
 * matches any key. */
static bool
is_below_ref(const struct ast_list *ref, const struct ast_list *above)
{
	bool below = ref->n >= above->n;

	for (size_t i = 0; below && i < above->n; i++)
		below = (i > 0 && above->items[i]->kind == TERM_VAR) ||
		    term_eq(ref->items[i], above->items[i]);
	return below;
}

/* The longest rule path bounds the recursion. */
static bool
each_below(const struct rule_node *node, partial_node_fn *fn, void *ctx)
{
	bool more = fn(node, ctx);

	for (size_t i = 0; more && i < node->n_children; i++)
		more = each_below(node->children[i], fn, ctx);
	return more;
}

bool
partial_each_node(const struct partial *p, const struct ast_list *ref, partial_node_fn *fn,
    void *ctx)
{
	const struct rule_node *node = p->plan->compiled->root;

	for (size_t i = 1; i < ref->n && ref->items[i]->kind == TERM_SCALAR; i++) {
		if (node->n_rules > 0 && !fn(node, ctx))
			return false;
		node = rule_node_child(node, ref->items[i]->scalar);
		if (node == NULL)
			return true;
	}
	return each_below(node, fn, ctx);
}

struct reach {
	const struct partial *p;
	struct partial_rules found;
	bool *seen; /* Indexed by rule number. */
};

static bool
reach_node(const struct rule_node *node, void *ctx)
{
	struct reach *r = ctx;

	for (size_t i = 0; i < node->n_rules; i++) {
		if (r->seen[node->rules[i]->number])
			break;
		r->seen[node->rules[i]->number] = true;
		avec_push(r->p->arena, &r->found, node->rules[i]);
	}
	return true;
}

static bool
reach_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct reach *r = visitor->ctx;

	if (term->kind == TERM_REF && ast_is_var(term->list.items[0], "data"))
		(void)partial_each_node(r->p, &term->list, reach_node, r);
	return false;
}

struct partial_rules
partial_reachable_rules(const struct partial *p, const struct ast_list *refs, size_t n,
    struct ast_body *body)
{
	struct reach r = { .p = p, .seen = arena_zalloc(p->arena, p->n_rules) };
	struct ast_visitor visitor = { .term = reach_term, .ctx = &r, .no_constants = true };

	for (size_t i = 0; i < n; i++)
		(void)partial_each_node(p, &refs[i], reach_node, &r);
	if (body != NULL)
		ast_walk_body(&visitor, body);
	for (size_t i = 0; i < r.found.n; i++)
		for (struct ast_rule *rule = r.found.items[i]; rule != NULL; rule = rule->else_rule)
			ast_walk_rule(&visitor, rule);
	return r.found;
}

/* Returns true if the ref is at or below a slash-separated bundle root. */
static bool
is_below(const struct ast_list *ref, struct str root)
{
	for (size_t i = 1; root.len > 0; i++) {
		ptrdiff_t slash = str_find(root, STR("/"), 0);
		size_t len = slash < 0 ? root.len : (size_t)slash;

		if (i >= ref->n || ref->items[i]->kind != TERM_SCALAR ||
		    !value_eq(ref->items[i]->scalar, value_string(str_from(root.p, len))))
			return false;
		len += slash >= 0;
		root = str_from(root.p + len, root.len - len);
	}
	return true;
}

/* Returns true if the whole document is available in this bundle. */
static bool
is_available(const struct partial *p, const struct ast_list *ref)
{
	struct value roots = p->options->roots, key;
	bool below = false;

	if (!value_defined(roots))
		return true;
	for (size_t i = 0; i < roots.len && !below; i++)
		below = is_below(ref, value_str(roots.items[i]));
	if (!below || ref->n < 2 || ref->items[1]->kind != TERM_SCALAR)
		return false;
	key = ref->items[1]->scalar;
	return value_defined(value_get(p->eval.data, key)) ||
	    rule_node_child(p->plan->compiled->root, key) != NULL;
}

/* Rules */

struct reader {
	struct partial *p;
	bool uses_bindings; /* The variables belong to the current branch. */
	bool unknown, reads;
};

static struct ast_visitor reader_visitor(struct reader *reader);

static bool
rule_is_known(struct partial *p, struct ast_rule *rule)
{
	uint8_t *state = &p->rules[p->under_with][rule->number];
	struct reader reader = { .p = p };
	struct ast_visitor visitor = reader_visitor(&reader);

	if (*state == PARTIAL_UNSEEN && p->depth < PARTIAL_DEPTH_MAX) {
		*state = PARTIAL_IN_PROGRESS;
		p->depth++;
		for (struct ast_rule *r = rule; r != NULL; r = r->else_rule)
			ast_walk_rule(&visitor, r);
		p->depth--;
		*state = reader.unknown ? PARTIAL_UNKNOWN : PARTIAL_KNOWN;
	}
	return *state == PARTIAL_KNOWN;
}

static bool
node_is_known(const struct rule_node *node, void *ctx)
{
	bool known = true;

	for (size_t i = 0; known && i < node->n_rules; i++)
		known = rule_is_known(ctx, node->rules[i]);
	return known;
}

/* Expressions */

bool
partial_is_unknown(const struct partial *p, const struct ast_list *ref)
{
	size_t n = p->under_with ? p->unknowns.n : p->options->n_unknowns;

	for (size_t i = 0; i < n; i++)
		if (refs_overlap(&p->unknowns.items[i], ref))
			return true;
	return false;
}

bool
partial_is_within_unknown(const struct partial *p, const struct ast_list *ref)
{
	for (size_t i = 0; i < p->options->n_unknowns; i++)
		if (is_below_ref(ref, &p->options->unknowns[i]))
			return true;
	return false;
}

bool
partial_is_preserved(const struct partial *p, const struct ast_list *ref)
{
	for (size_t i = 0; i < p->options->n_preserved; i++)
		if (refs_overlap(&p->options->preserved[i], ref))
			return true;
	return false;
}

/* Stops at a package without rules, which is still an object. */
static bool
has_rules(const struct rule_node *node, void *ctx)
{
	*(bool *)ctx |= node->n_rules > 0;
	return node->n_rules > 0 || node->n_children > 0;
}

bool
partial_is_virtual(const struct partial *p, const struct ast_list *ref)
{
	struct value base = p->eval.data;
	bool any = false;

	for (size_t i = 1; i < ref->n && ref->items[i]->kind == TERM_SCALAR; i++)
		base = value_get(base, ref->items[i]->scalar);
	return !value_defined(base) && !partial_is_unknown(p, ref) && is_available(p, ref) &&
	    partial_each_node(p, ref, has_rules, &any) && any;
}

static bool
document_is_known(struct partial *p, const struct ast_list *ref)
{
	if (partial_is_unknown(p, ref) || partial_is_preserved(p, ref))
		return false;
	if (str_eq(ref->items[0]->var, STR("input")))
		return true;
	return is_available(p, ref) && partial_each_node(p, ref, node_is_known, p);
}

/* Returns true if a builtin may be called now. Custom builtins never are, and
 * void ones such as print() only for a query, which drops their output. */
static bool
result_is_known(const struct partial *p, const struct builtin *builtin)
{
	if ((builtin->flags & BUILTIN_VOID) != 0)
		return p->errors != NULL;
	return builtin_is_pure(builtin) ||
	    (p->options->eval_nondeterministic && (builtin->flags & BUILTIN_HOST) == 0 &&
		builtin->fn != NULL && builtin->custom == NULL);
}

/* Returns false only if the ref names a builtin whose result is unknown. */
static bool
call_is_known(struct partial *p, const struct ast_term *ref)
{
	const struct builtin *builtin;
	struct buf name = { 0 };
	bool known;

	print_term(ref, &name);
	builtin = builtin_find_in(&p->plan->compiled->custom_builtins, buf_str(&name));
	known = builtin == NULL ||
	    (result_is_known(p, builtin) &&
		!(p->under_with && var_set_has(&p->replaced, buf_str(&name))));
	buf_fini(&name);
	return known;
}

/* Returns the builtin that a call names, or NULL. */
static const struct builtin *
called_builtin(const struct partial *p, const struct ast_expr *call)
{
	const struct builtin *builtin;
	struct buf name = { 0 };

	print_term(call->call.items[0], &name);
	builtin = builtin_find_in(&p->plan->compiled->custom_builtins, buf_str(&name));
	buf_fini(&name);
	return builtin;
}

bool
partial_is_ill_typed(struct partial *p, const struct ast_expr *call)
{
	const struct builtin *builtin = called_builtin(p, call);
	struct value v;

	if (builtin == NULL ||
	    (p->under_with && var_set_has(&p->replaced, str_from_c(builtin->name))))
		return false;
	for (unsigned i = 0; i < builtin->arity && i + 1 < call->call.n; i++)
		if (partial_value(p, call->call.items[i + 1], &v) &&
		    !builtin_accepts_operand(builtin, i, v))
			return true;
	return false;
}

bool
partial_has_output(const struct partial *p, const struct ast_expr *call)
{
	const struct ast_term *operator = call->call.items[0];
	const struct rule_node *node = compiled_find(p->plan->compiled, operator);
	const struct builtin *builtin = called_builtin(p, call);

	if (node != NULL)
		return node->n_rules > 0 && call->call.n == node->rules[0]->head.args.n + 2;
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
		r->unknown = r->uses_bindings && partial_is_deferred(r->p, term->var);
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

/* Visits only the value, since the target is not read. */
static bool
read_with(struct ast_visitor *visitor, struct ast_with *with)
{
	ast_walk_term(visitor, with->value);
	return true;
}

static struct ast_visitor
reader_visitor(struct reader *reader)
{
	return (struct ast_visitor){ .term = read_term, .with = read_with, .ctx = reader };
}

bool
partial_is_known(struct partial *p, struct ast_expr *expr, bool *ret_reads)
{
	struct reader reader = { .p = p, .uses_bindings = true };
	struct ast_visitor visitor = reader_visitor(&reader);

	ast_walk_expr(&visitor, expr);
	if (ret_reads != NULL)
		*ret_reads = reader.reads;
	return !reader.unknown;
}

bool
partial_term_is_known(struct partial *p, struct ast_term *term)
{
	struct ast_expr expr = { .kind = EXPR_TERM, .loc = &ast_no_location, .term = term };

	return partial_is_known(p, &expr, NULL);
}

/* Targets of `with` */

static bool
record_with_target(struct ast_visitor *visitor, struct ast_with *with)
{
	struct partial *p = visitor->ctx;
	const struct ast_term *target = with->target;
	struct buf name = { 0 };

	if (target->kind == TERM_REF && target->list.items[0]->kind == TERM_VAR &&
	    var_is_root(target->list.items[0]->var)) {
		avec_push(p->arena, &p->unknowns, target->list);
		return false;
	}
	print_term(target, &name);
	var_set_add(p->arena, &p->replaced, buf_move(p->arena, &name));
	return false;
}

void
partial_init(struct partial *p, const struct plan *plan, const struct partial_options *options,
    struct ast_body *query, struct arena *arena)
{
	const struct compiled *compiled = plan->compiled;
	struct ast_visitor visitor = { .with = record_with_target, .ctx = p };
	struct partial_rules rules = { compiled->rules, compiled->n_rules, 0 };

	*p = (struct partial){ .plan = plan,
		.options = options,
		.arena = arena,
		.eval = options->eval,
		.under_with = true,
		.bytes_before = arena_bytes(arena),
		.scratch = arena_new(),
		.subquery_arena = arena_new() };
	p->eval.print = NULL;
	if (p->eval.limits.fuel == 0 || p->eval.limits.fuel > PARTIAL_FUEL_MAX)
		p->eval.limits.fuel = PARTIAL_FUEL_MAX;
	for (size_t i = 0; i < options->n_unknowns; i++)
		avec_push(arena, &p->unknowns, options->unknowns[i]);
	for (size_t i = 0; i < rules.n; i++)
		for (struct ast_rule *r = rules.items[i]; r != NULL; r = r->else_rule)
			p->n_rules++;
	for (size_t i = 0; i < ARRAY_LEN(p->rules); i++)
		p->rules[i] = arena_zalloc(arena, p->n_rules);
	p->conflict_free = arena_zalloc(arena, p->n_rules);
	if (query != NULL) {
		ast_walk_body(&visitor, query);
		rules = partial_reachable_rules(p, NULL, 0, query);
	}
	for (size_t i = 0; i < rules.n; i++)
		for (struct ast_rule *r = rules.items[i]; r != NULL; r = r->else_rule)
			ast_walk_rule(&visitor, r);
}

void
partial_fini(struct partial *p)
{
	map_fini(&p->constants);
	arena_free(p->scratch);
	arena_free(p->subquery_arena);
}
