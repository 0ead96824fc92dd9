/* Rule inlining for partial evaluation: replaces a reference to rules with
 * their bodies.
 *
 * This is sound if the ref reaches the value or a member of each rule, since a
 * collection built from several rules exists even if none holds. The reference
 * must also need one of the bodies to hold, which excludes `default` and
 * `else`.
 *
 * Two rules with different values are a conflict, but become two branches when
 * inlined. As in OPA, this is accepted for queries. Rules inline only those
 * that cannot conflict. */
#include "rego/partial/internal.h"

/* A ref or a call that refers to rules. */
struct rule_use {
	const struct ast_expr *expr;
	const struct partial_side *side; /* NULL for a call. */
	const struct ast_list *ref;
	struct ast_list args; /* The arguments of a call. */
	/* The term that the value must equal; NULL if it is a condition. */
	struct ast_term *result;
	struct partial_rules rules;
};

/* Selecting rules */

/* Returns true if the default value could satisfy the reference. */
static bool
default_counts(struct partial *p, const struct rule_use *m, const struct ast_rule *rule)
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

/* Adds a rule to the candidates. Returns false if it prevents inlining. */
static bool
add_rule(struct partial *p, struct rule_use *m, struct ast_rule *rule)
{
	bool is_function = rule->head.args.n > 0;

	if (is_function && m->side != NULL)
		/* A function has no value, but its package does. */
		return m->ref->n >= rule->path.n;
	if (rule->else_rule != NULL ||
	    m->ref->n < rule->path.n + (rule_kind(rule) == RULE_MULTI_VALUE))
		return false;
	if (rule->is_default)
		return !default_counts(p, m, rule);
	avec_push(p->arena, &m->rules, rule);
	return true;
}

/* Adds the rules at and below the node that the first `i` parts of the ref lead
 * to. The longest rule path bounds the recursion. */
static bool
add_rules(struct partial *p, struct rule_use *m, const struct rule_node *node, size_t i)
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
		can = node->children[k]->hidden || add_rules(p, m, node->children[k], i + 1);
	return can;
}

static bool
cannot_conflict(const struct partial_rules *rules)
{
	for (size_t i = 0; i < rules->n; i++) {
		const struct ast_term *value = rules->items[i]->head.value;
		const struct ast_term *first = rules->items[0]->head.value;

		if (rules->items[i]->path.n != rules->items[0]->path.n ||
		    (value == NULL) != (first == NULL) ||
		    (value != NULL && (value->kind != TERM_SCALAR || !term_eq(value, first))))
			return false;
	}
	return true;
}

/* Substituting bodies */

/* The equations between the reference and a rule's head. Those that do not
 * depend on the body go before it, where they prune branches. */
struct matches {
	struct ast_body before, after;
};

static void
match(struct partial *p, const struct rule_use *m, struct ast_term *requested, struct ast_term *own,
    struct matches *ret)
{
	/* The VM binds a requested key before the body, which then looks it up. */
	bool bound = requested->kind == TERM_SCALAR ||
	    (partial_is_exact(p) && !partial_has_free(p, requested));
	bool early = bound &&
	    (own->kind == TERM_VAR || own->kind == TERM_SCALAR || partial_is_exact(p));

	partial_add(early ? &ret->before : &ret->after,
	    partial_equation(p, m->expr, requested, own));
}

static void
inline_rule(struct partial *p, const struct rule_use *m, const struct ast_rule *rule,
    struct partial_branches *ret)
{
	size_t at = rule->path.n, room = at + m->args.n + 2;
	struct matches all = { { arena_array(p->arena, room, sizeof(struct ast_expr *)), 0 },
		{ arena_array(p->arena, room, sizeof(struct ast_expr *)), 0 } };
	struct ast_term *value = rule->head.value;
	struct ast_body *branch = partial_add_branch(p, ret, room + rule->body.n);

	for (size_t i = 0; i < m->args.n; i++)
		partial_add(&all.before,
		    partial_equation(p, m->expr, rule->head.args.items[i], m->args.items[i]));
	for (size_t i = 1; i < at; i++)
		if (rule->path.items[i]->kind != TERM_SCALAR ||
		    !term_eq(rule->path.items[i], m->ref->items[i]))
			match(p, m, m->ref->items[i], rule->path.items[i], &all);
	if (rule_kind(rule) == RULE_MULTI_VALUE) {
		value = rule->head.key;
		match(p, m, m->ref->items[at++], value, &all);
	}
	value = partial_ref(p, value, m->ref, at);
	partial_add_all(branch, &all.before);
	partial_add_all(branch, &rule->body);
	partial_add_all(branch, &all.after);
	partial_add(branch,
	    m->side != NULL	  ? partial_replace_side(p, m->side, value) :
		m->result != NULL ? partial_equation(p, m->expr, m->result, value) :
				    partial_term_expr(p, m->expr, value));
}

static bool
inline_rules(struct partial *p, struct rule_use *m, struct partial_branches *ret)
{
	if (!p->options->inlines || p->kept.n > PARTIAL_EXPRS_MAX ||
	    arena_bytes(p->arena) - p->bytes_before > PARTIAL_INLINED_MAX ||
	    !ast_is_var(m->ref->items[0], "data") || partial_is_preserved(p, m->ref) ||
	    !partial_is_virtual(p, m->ref) || !add_rules(p, m, p->plan->compiled->root, 1) ||
	    (partial_is_exact(p) && !cannot_conflict(&m->rules)) || m->rules.n > ret->max)
		return false;
	for (size_t i = 0; i < m->rules.n; i++)
		inline_rule(p, m, partial_fresh_rule(p, m->rules.items[i]), ret);
	p->folded = true;
	return true;
}

bool
partial_inline_ref(struct partial *p, const struct partial_side *side, struct partial_branches *ret)
{
	struct rule_use m = {
		.expr = side->expr, .side = side, .ref = &side->term->list, .result = side->other
	};

	return inline_rules(p, &m, ret);
}

bool
partial_inline_call(struct partial *p, const struct ast_expr *expr, struct partial_branches *ret)
{
	const struct ast_list *call = &expr->call;
	struct rule_use m = {
		.expr = expr, .ref = &call->items[0]->list, .args = { call->items + 1, call->n - 1 }
	};

	if (partial_has_output(p, expr))
		m.result = m.args.items[--m.args.n];
	return inline_rules(p, &m, ret);
}
