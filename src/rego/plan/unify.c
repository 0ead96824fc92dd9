/* Unification, decided at planning time: of each pair one side is known, and
 * the other is a pattern whose variables it binds. */
#include <assert.h>

#include "rego/plan/internal.h"

static void
match_array(struct planner *p, ir_operand value, const struct ast_term *pattern)
{
	emit_a(p, IR_IS_ARRAY_OF, value)->n = (uint32_t)pattern->list.n;
	for (size_t i = 0; i < pattern->list.n; i++) {
		ir_operand key = new_constant(p, value_int((int64_t)i));

		plan_match(p, emit_to(p, IR_DOT, value, key),
		    pattern->list.items[i]);
	}
}

static void
match_object(struct planner *p, ir_operand value,
    const struct ast_term *pattern)
{
	emit_a(p, IR_IS_OBJECT_OF, value)->n = (uint32_t)pattern->object.n;
	for (size_t i = 0; i < pattern->object.n; i++) {
		ir_operand key = plan_term(p, pattern->object.pairs[i].key);

		plan_match(p, emit_to(p, IR_DOT, value, key),
		    pattern->object.pairs[i].val);
	}
}

void
plan_match(struct planner *p, ir_operand value, const struct ast_term *pattern)
{
	ir_operand other;

	if (p->failed)
		return;
	if (pattern->kind == TERM_VAR && term_has_unseen(p, pattern)) {
		var_bind(p, pattern->var, value);
		return;
	}
	if (pattern->kind == TERM_ARRAY && term_has_unseen(p, pattern)) {
		match_array(p, value, pattern);
		return;
	}
	if (pattern->kind == TERM_OBJECT && term_has_unseen(p, pattern)) {
		match_object(p, value, pattern);
		return;
	}
	other = plan_term(p, pattern);
	emit_a(p, IR_EQUAL, value)->b = other;
}

/* Pairs that are still to be unified. */
struct pair {
	const struct ast_term *a, *b;
};
struct work {
	VEC(struct pair) pairs; /* in the planner's scratch */
};

static bool
is_open_pattern(struct planner *p, const struct ast_term *term)
{
	return (term->kind == TERM_ARRAY || term->kind == TERM_OBJECT) &&
	    term_needs_vars(p, term);
}

/* The value that an object term has for `key`, or NULL. Keys with variables
 * are equal where they are written the same: the type checker lets no others
 * get here. */
static const struct ast_term *
object_find(struct planner *p, const struct ast_term *object,
    const struct ast_term *key)
{
	struct value wanted, v;
	bool constant = term_constant(p, key, &wanted);

	for (size_t i = 0; i < object->object.n; i++) {
		const struct ast_pair *pair = &object->object.pairs[i];

		if (constant && term_constant(p, pair->key, &v) ?
			value_eq(v, wanted) : term_eq(pair->key, key))
			return pair->val;
	}
	return NULL;
}

/* Two patterns of one kind: their parts instead. Fails where they differ. */
static void
split(struct planner *p, struct work *work, struct pair pair)
{
	const struct ast_term *a = pair.a, *b = pair.b;

	if (a->kind != b->kind) {
		emit_fail(p);
		return;
	}
	if (a->kind == TERM_ARRAY) {
		if (a->list.n != b->list.n)
			emit_fail(p);
		for (size_t i = 0; i < MIN(a->list.n, b->list.n); i++)
			avec_push(p->scratch, &work->pairs,
			    ((struct pair){
				a->list.items[i], b->list.items[i] }));
		return;
	}
	if (a->object.n != b->object.n)
		emit_fail(p);
	for (size_t i = 0; i < a->object.n; i++) {
		const struct ast_pair *own = &a->object.pairs[i];
		const struct ast_term *other = object_find(p, b, own->key);

		if (other == NULL)
			emit_fail(p);
		else
			avec_push(p->scratch, &work->pairs,
			    ((struct pair){ own->val, other }));
	}
}

/* Unifies a pair of which one side is known; false where none is. */
static bool
unify_known(struct planner *p, struct pair pair)
{
	bool a = !term_needs_vars(p, pair.a), b = !term_needs_vars(p, pair.b);

	if (!a && !b)
		return false;
	/* Refs go first, the left one before the right one, and then what binds
	 * variables while it is evaluated. */
	if (a && b && pair.a->kind != TERM_REF &&
	    (pair.b->kind == TERM_REF ||
		(term_has_unseen(p, pair.b) && !term_has_unseen(p, pair.a))))
		a = false;
	if (a)
		plan_match(p, plan_term(p, pair.a), pair.b);
	else
		plan_match(p, plan_term(p, pair.b), pair.a);
	return true;
}

/* One step: a pair with a known side, or else two patterns. */
static bool
step(struct planner *p, struct work *work)
{
	for (size_t i = 0; i < work->pairs.n; i++) {
		struct pair pair = work->pairs.items[i];
		bool open = is_open_pattern(p, pair.a) &&
		    is_open_pattern(p, pair.b);

		if (!open && !unify_known(p, pair))
			continue;
		memmove(&work->pairs.items[i], &work->pairs.items[i + 1],
		    (work->pairs.n - i - 1) * sizeof(pair));
		work->pairs.n--;
		if (open)
			split(p, work, pair);
		return true;
	}
	return false;
}

/* Nothing is known of any pair, as in `[x, 1] = [2, x[0]]`, whose ref the
 * compiler takes out and puts first. It fails, and its variables are done. */
static void
step_unknown(struct planner *p, struct work *work)
{
	struct pair pair = work->pairs.items[--work->pairs.n];

	emit_fail(p);
	plan_match(p, plan_term(p, pair.a), pair.b);
}

void
plan_unify(struct planner *p, const struct ast_term *a,
    const struct ast_term *b)
{
	struct work work = { 0 };

	avec_push(p->scratch, &work.pairs, ((struct pair){ a, b }));
	while (!p->failed && work.pairs.n > 0)
		if (!step(p, &work))
			step_unknown(p, &work);
}
