/* Compiles unification to pattern matching: in each pair of terms, one side is
 * known and the other is a pattern whose variables it binds. */
#include <assert.h>

#include "rego/plan/internal.h"

static void
match_array(struct planner *p, ir_operand value, const struct ast_term *pattern)
{
	emit_a(p, IR_IS_ARRAY_OF, value)->n = (uint32_t)pattern->list.n;
	for (size_t i = 0; i < pattern->list.n; i++) {
		ir_operand key = new_constant(p, value_int((int64_t)i));

		plan_match(p, emit_to(p, IR_DOT, value, key), pattern->list.items[i]);
	}
}

static void
match_object(struct planner *p, ir_operand value, const struct ast_term *pattern)
{
	emit_a(p, IR_IS_OBJECT_OF, value)->n = (uint32_t)pattern->object.n;
	for (size_t i = 0; i < pattern->object.n; i++) {
		ir_operand key = plan_term(p, pattern->object.pairs[i].key);

		plan_match(p, emit_to(p, IR_DOT, value, key), pattern->object.pairs[i].val);
	}
}

void
plan_match(struct planner *p, ir_operand value, const struct ast_term *pattern)
{
	ir_operand other;

	if (p->failed)
		return;
	if (pattern->kind == TERM_VAR && term_has_unbound(p, pattern)) {
		var_bind(p, pattern->var, value);
		return;
	}
	if (pattern->kind == TERM_ARRAY && term_has_unbound(p, pattern)) {
		match_array(p, value, pattern);
		return;
	}
	if (pattern->kind == TERM_OBJECT && term_has_unbound(p, pattern)) {
		match_object(p, value, pattern);
		return;
	}
	other = plan_term(p, pattern);
	emit_a(p, IR_EQUAL, value)->b = other;
}

/* A pair of terms that remains to be unified. */
struct pair {
	const struct ast_term *a, *b;
};
struct work {
	VEC(struct pair) pairs; /* In the planner's scratch arena. */
};

static bool
is_open_pattern(struct planner *p, const struct ast_term *term)
{
	return (term->kind == TERM_ARRAY || term->kind == TERM_OBJECT) && term_needs_vars(p, term);
}

/* Returns the value term for `key` in an object term, or NULL. Keys with
 * variables are compared syntactically, since the type checker rejects all
 * other cases. */
static const struct ast_term *
object_find(struct planner *p, const struct ast_term *object, const struct ast_term *key)
{
	struct value wanted, v;
	bool constant = term_constant(p, key, &wanted);

	for (size_t i = 0; i < object->object.n; i++) {
		const struct ast_pair *pair = &object->object.pairs[i];

		if (constant && term_constant(p, pair->key, &v) ? value_eq(v, wanted) :
								  term_eq(pair->key, key))
			return pair->val;
	}
	return NULL;
}

/* Replaces two patterns with the pairs of their members. Emits a failure if
 * their shapes differ. */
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
			    ((struct pair){ a->list.items[i], b->list.items[i] }));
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
			avec_push(p->scratch, &work->pairs, ((struct pair){ own->val, other }));
	}
}

/* Unifies a pair with a known side. Returns false if neither side is known. */
static bool
unify_known(struct planner *p, struct pair pair)
{
	bool a = !term_needs_vars(p, pair.a), b = !term_needs_vars(p, pair.b);

	if (!a && !b)
		return false;
	/* Evaluate refs first, left before right, and then terms that bind
	 * variables. */
	if (a && b && pair.a->kind != TERM_REF &&
	    (pair.b->kind == TERM_REF ||
		(term_has_unbound(p, pair.b) && !term_has_unbound(p, pair.a))))
		a = false;
	if (a)
		plan_match(p, plan_term(p, pair.a), pair.b);
	else
		plan_match(p, plan_term(p, pair.b), pair.a);
	return true;
}

/* Processes the first pair that has a known side or consists of two patterns. */
static bool
step(struct planner *p, struct work *work)
{
	for (size_t i = 0; i < work->pairs.n; i++) {
		struct pair pair = work->pairs.items[i];
		bool open = is_open_pattern(p, pair.a) && is_open_pattern(p, pair.b);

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

/* Handles a pair with no known side, as in `[x, 1] = [2, x[0]]`, whose ref the
 * compiler hoists. Emits a failure and binds the variables. */
static void
step_unknown(struct planner *p, struct work *work)
{
	struct pair pair = work->pairs.items[--work->pairs.n];

	emit_fail(p);
	plan_match(p, plan_term(p, pair.a), pair.b);
}

void
plan_unify(struct planner *p, const struct ast_term *a, const struct ast_term *b)
{
	struct work work = { 0 };

	avec_push(p->scratch, &work.pairs, ((struct pair){ a, b }));
	while (!p->failed && work.pairs.n > 0)
		if (!step(p, &work))
			step_unknown(p, &work);
}
