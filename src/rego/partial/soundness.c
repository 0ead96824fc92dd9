/* Conservative analyses that keep bundle optimization from changing an answer:
 * which expressions can raise a conflict error, and which lookups convert
 * between numbers and strings. */
#include "base/ascii.h"
#include "rego/partial/internal.h"

/* Conflicts */

struct finder {
	struct partial *p;
	bool found;
	struct var_set bound; /* The variables that earlier expressions bind. */
};

/* Finds walk(), or a ref with a key that is not bound yet. */
static bool
find_iteration(struct ast_visitor *visitor, struct ast_term *term)
{
	struct finder *f = visitor->ctx;

	f->found |= ast_is_var(term, "walk");
	for (size_t i = 1; term->kind == TERM_REF && i < term->list.n; i++) {
		const struct ast_term *key = term->list.items[i];

		f->found |= key->kind == TERM_VAR ? !var_set_has(&f->bound, key->var) :
						    !term_is_ground(key);
	}
	return f->found || ast_is_comp(term);
}

/* Returns true if the rule's body can have several solutions. */
static bool
iterates(struct partial *p, const struct ast_rule *rule)
{
	struct finder f = { p };
	struct ast_visitor visitor = { .term = find_iteration, .ctx = &f };

	vars_collect_list(p->arena, &f.bound, 0, &rule->head.args, 0);
	for (size_t i = 0; i < rule->body.n && !f.found; i++) {
		struct ast_expr *expr = rule->body.exprs[i];

		if (expr->negated || (expr->kind != EXPR_TERM && expr->kind != EXPR_CALL))
			continue;
		ast_walk_expr(&visitor, expr);
		vars_collect_expr(p->arena, &f.bound, VARS_SAFETY, expr);
	}
	return f.found;
}

/* Returns true if the rules of a node can give one document different values. */
static bool
values_may_differ(struct partial *p, const struct rule_node *node)
{
	const struct ast_rule *first = NULL;
	bool same = true, several = false;

	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *rule = node->rules[i];

		if (rule->is_default)
			continue;
		several |= first != NULL;
		first = first != NULL ? first : rule;
		same &= rule->path.n == first->path.n;
		for (; rule != NULL; rule = rule->else_rule) {
			const struct ast_term *a = first->head.value, *b = rule->head.value;

			same &= a == NULL || b == NULL ? a == b :
							 term_is_ground(b) && term_eq(a, b);
			several = several || iterates(p, rule);
		}
	}
	return node->n_children > 0 || (several && !same);
}

/* PARTIAL_DEPTH_MAX bounds the recursion through partial_may_conflict(). */
static bool
node_is_safe(const struct rule_node *node, void *ctx)
{
	struct partial *p = ctx;
	uint8_t *state;
	bool safe;

	if (node->n_rules == 0)
		return true;
	state = &p->conflict_free[node->rules[0]->number];
	if (*state == PARTIAL_UNSEEN && p->depth < PARTIAL_DEPTH_MAX) {
		*state = PARTIAL_IN_PROGRESS;
		p->depth++;
		safe = !values_may_differ(p, node) && !partial_bodies_may_conflict(p, node);
		p->depth--;
		*state = safe ? PARTIAL_KNOWN : PARTIAL_UNKNOWN;
	}
	return *state == PARTIAL_KNOWN;
}

static bool
find_conflict(struct ast_visitor *visitor, struct ast_term *term)
{
	struct finder *f = visitor->ctx;

	if (term->kind == TERM_OBJECT_COMP)
		f->found = true;
	else if (!f->found && term->kind == TERM_REF && ast_is_var(term->list.items[0], "data"))
		f->found = !partial_each_node(f->p, &term->list, node_is_safe, f->p);
	return f->found;
}

bool
partial_may_conflict(struct partial *p, struct ast_expr *expr)
{
	struct finder f = { p };

	ast_walk_expr(&(struct ast_visitor){ .term = find_conflict, .ctx = &f }, expr);
	return f.found;
}

bool
partial_bodies_may_conflict(struct partial *p, const struct rule_node *node)
{
	struct finder f = { p };

	for (size_t i = 0; i < node->n_rules; i++)
		for (struct ast_rule *rule = node->rules[i]; rule != NULL; rule = rule->else_rule)
			ast_walk_rule(&(struct ast_visitor){ .term = find_conflict, .ctx = &f },
			    rule);
	return f.found;
}

/* Numeric keys */

bool
partial_key_is_numeric(struct value key)
{
	bool digits = false;

	if (key.tag != VALUE_STRING)
		return value_is_number(key);
	for (uint32_t i = 0; i < key.len; i++) {
		if (ascii_is_digit(key.text[i]))
			digits = true;
		else if (strchr("+-.eE", key.text[i]) == NULL)
			return false;
	}
	return digits;
}

/* Returns true if a collection `depth` levels below `v` has a numeric key. The
 * length of a ref bounds the recursion. */
static bool
has_numeric_key(struct partial *p, struct value v, size_t depth)
{
	if (!value_is_collection(v))
		return false;
	if (!partial_spend(p, v.len))
		return true;
	for (uint32_t i = 0; i < v.len; i++) {
		struct value member = v.tag == VALUE_OBJECT ? v.pairs[i].val : v.items[i];
		struct value key = v.tag == VALUE_OBJECT ? v.pairs[i].key :
		    v.tag == VALUE_SET			 ? member :
							   value_int(i);

		if (depth > 0 ? has_numeric_key(p, member, depth - 1) : partial_key_is_numeric(key))
			return true;
	}
	return false;
}

bool
partial_lookup_converts(struct partial *p, const struct ast_list *ref, size_t at)
{
	struct ast_term prefix = ast_ref_from_list((struct ast_list){ ref->items, 1 });
	bool only_small = p->only_small, known;
	struct value v = VALUE_UNDEF;

	if (!ast_is_var(ref->items[0], "data"))
		return false;
	while (prefix.list.n < at && ref->items[prefix.list.n]->kind == TERM_SCALAR)
		prefix.list.n++;
	p->only_small = false;
	known = partial_term_is_known(p, &prefix) && partial_eval_ref(p, &prefix, &v);
	p->only_small = only_small;
	return !known || has_numeric_key(p, v, at - prefix.list.n);
}
