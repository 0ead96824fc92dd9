/* The bodies of rules in the place of what names these rules.
 *
 * That says the same where the ref goes as far as each rule's value or member: what is
 * put together of several rules is there even without any. And what names them must need
 * one of them: `default` and `else` hold where others do not.
 *
 * Two rules that have different values at once are an error, and in their place two
 * ways. Of a query that is accepted, as in OPA; rules take in only those that cannot be
 * such. */
#include "rego/partial/internal.h"

/* What names rules. */
struct mention {
	const struct ast_expr *expr;
	const struct partial_side *side; /* NULL for a call */
	const struct ast_list *ref;
	struct ast_list args; /* of a call */
	struct ast_term *result; /* what the value equals; NULL = it holds */
	struct partial_rules rules;
};

/* -- which rules ------------------------------------------------------------------ */

/* Can the default's value be what is asked for? */
static bool
default_counts(struct partial *p, const struct mention *m,
    const struct ast_rule *rule)
{
	struct value v, other;

	if (!partial_value(p, rule->head.value, &v))
		return true;
	for (size_t i = rule->path.n; i < m->ref->n && value_defined(v); i++) {
		if (partial_value(p, m->ref->items[i], &other))
			v = value_get(v, other);
		else if (value_is_collection(v) && v.len > 0)
			return true;
		else
			return false;
	}
	if (m->result == NULL || !value_defined(v))
		return value_defined(v) && v.tag != VALUE_FALSE;
	return !partial_value(p, m->result, &other) || value_eq(v, other);
}

/* False where the rule cannot be taken in. */
static bool
add_rule(struct partial *p, struct mention *m, struct ast_rule *rule)
{
	bool is_function = rule->head.args.n > 0;

	if (is_function && m->side != NULL)
		return m->ref->n >= rule->path.n; /* it has no value, but its package */
	if (rule->else_rule != NULL ||
	    m->ref->n < rule->path.n + (rule_kind(rule) == RULE_MULTI_VALUE))
		return false;
	if (rule->is_default)
		return !default_counts(p, m, rule);
	avec_push(p->arena, &m->rules, rule);
	return true;
}

/* Of the node that the first `i` parts of the ref lead to, and of those below it.
 * Recursion is as deep as the longest path of a rule. */
static bool
add_rules(struct partial *p, struct mention *m, const struct rule_node *node,
    size_t i)
{
	bool can = partial_spend(p, node->n_rules + 1);
	struct value key;

	for (size_t k = 0; can && k < node->n_rules; k++)
		can = add_rule(p, m, node->rules[k]);
	if (!can || i == m->ref->n)
		return can && node->n_children == 0 && node->n_rules > 0;
	if (partial_value(p, m->ref->items[i], &key)) {
		node = rule_node_child(node, key);
		return node == NULL || add_rules(p, m, node, i + 1);
	}
	for (size_t k = 0; can && k < node->n_children; k++)
		can = node->children[k]->hidden ||
		    add_rules(p, m, node->children[k], i + 1);
	return can;
}

static bool
cannot_conflict(const struct partial_rules *rules)
{
	for (size_t i = 0; i < rules->n; i++) {
		const struct ast_term *value = rules->items[i]->head.value;
		const struct ast_term *first = rules->items[0]->head.value;

		if (rules->items[i]->path.n != rules->items[0]->path.n ||
		    (value == NULL) != (first == NULL) || (value != NULL &&
		    (value->kind != TERM_SCALAR || !term_eq(value, first))))
			return false;
	}
	return true;
}

/* -- their bodies ----------------------------------------------------------------- */

/* The equations between what is asked for and a rule's head: those that are sure to
 * need nothing of the body go before it, where they spare most of its ways. */
struct matches {
	struct ast_body before, behind;
};

static void
match(struct partial *p, const struct mention *m, struct ast_term *asked,
    struct ast_term *own, struct matches *ret)
{
	bool early = asked->kind == TERM_SCALAR &&
	    (own->kind == TERM_VAR || own->kind == TERM_SCALAR);

	partial_add(early ? &ret->before : &ret->behind,
	    partial_equation(p, m->expr, asked, own));
}

static void
put_in(struct partial *p, const struct mention *m, const struct ast_rule *rule,
    struct partial_ways *ret)
{
	size_t at = rule->path.n, room = at + m->args.n + 2;
	struct matches all = {
		{ arena_array(p->arena, room, sizeof(struct ast_expr *)), 0 },
		{ arena_array(p->arena, room, sizeof(struct ast_expr *)), 0 } };
	struct ast_term *value = rule->head.value;
	struct ast_body *way = partial_way(p, ret, room + rule->body.n);

	for (size_t i = 0; i < m->args.n; i++)
		partial_add(&all.before, partial_equation(p, m->expr,
		    rule->head.args.items[i], m->args.items[i]));
	for (size_t i = 1; i < at; i++)
		if (rule->path.items[i]->kind != TERM_SCALAR ||
		    !term_eq(rule->path.items[i], m->ref->items[i]))
			match(p, m, m->ref->items[i], rule->path.items[i], &all);
	if (rule_kind(rule) == RULE_MULTI_VALUE) {
		value = rule->head.key;
		match(p, m, m->ref->items[at++], value, &all);
	}
	value = partial_ref(p, value, m->ref, at);
	partial_add_all(way, &all.before);
	partial_add_all(way, &rule->body);
	partial_add_all(way, &all.behind);
	partial_add(way, m->side != NULL ? partial_instead(p, m->side, value) :
	    m->result != NULL ? partial_equation(p, m->expr, m->result, value) :
				partial_holds(p, m->expr, value));
}

static bool
inline_rules(struct partial *p, struct mention *m, struct partial_ways *ret)
{
	if (!p->how->inlines || p->kept.n > PARTIAL_EXPRS_MAX ||
	    arena_bytes(p->arena) - p->bytes_before > PARTIAL_INLINED_MAX ||
	    !ast_is_var(m->ref->items[0], "data") || partial_is_whole(p, m->ref) ||
	    !partial_is_virtual(p, m->ref) ||
	    !add_rules(p, m, p->plan->compiled->root, 1) ||
	    (p->errors == NULL && !cannot_conflict(&m->rules)) ||
	    !partial_ways_fit(p, ret, m->rules.n))
		return false;
	for (size_t i = 0; i < m->rules.n; i++)
		put_in(p, m, partial_fresh_rule(p, m->rules.items[i]), ret);
	p->folded = true;
	return true;
}

bool
partial_inline_ref(struct partial *p, const struct partial_side *side,
    struct partial_ways *ret)
{
	struct mention m = { .expr = side->expr, .side = side,
		.ref = &side->term->list, .result = side->other };

	return inline_rules(p, &m, ret);
}

bool
partial_inline_call(struct partial *p, const struct ast_expr *expr,
    struct partial_ways *ret)
{
	const struct ast_list *call = &expr->call;
	struct mention m = { .expr = expr, .ref = &call->items[0]->list,
		.args = { call->items + 1, call->n - 1 } };

	if (partial_has_output(p, expr))
		m.result = m.args.items[--m.args.n];
	return inline_rules(p, &m, ret);
}
