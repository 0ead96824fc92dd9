/* Decomposes a partly unknown equation or term into its known and unknown parts. */
#include "rego/partial/internal.h"

/* Collection literals */

static bool
has_shape(const struct ast_term *term)
{
	return partial_shape(term) != VALUE_UNDEF.tag;
}

/* Returns the term for a constant key in an object, or NULL. */
static struct ast_term *
value_under(struct partial *p, const struct ast_term *object, struct value key)
{
	struct value v;

	if (object->kind == TERM_SCALAR) {
		v = value_get(object->scalar, key);
		return value_defined(v) ? partial_constant(p, v) : NULL;
	}
	for (size_t i = 0; i < object->object.n; i++)
		if (partial_value(p, object->object.pairs[i].key, &v) && value_eq(v, key))
			return object->object.pairs[i].val;
	return NULL;
}

/* Expands `[x, 1] = [a, b]` to `x = a; 1 = b`. */
static bool
match_members(struct partial *p, const struct partial_side *side, struct partial_branches *ret)
{
	const struct ast_term *a = side->term, *b = side->other;
	enum value_tag shape = partial_shape(a);
	size_t n = partial_n_members(a);
	struct ast_body branch = { 0 };

	if (!partial_is_plain(a) || !partial_is_plain(b))
		return false;
	if (shape != partial_shape(b))
		return true; /* The shapes differ, so there is no solution. */
	if (shape == VALUE_SET ||
	    (a->kind == TERM_OBJECT && b->kind == TERM_OBJECT && !partial_spend(p, n * n)))
		return false;
	if (n != partial_n_members(b))
		return shape == VALUE_ARRAY || a->kind == TERM_SCALAR || b->kind == TERM_SCALAR;
	branch.exprs = arena_array(p->arena, n, sizeof(*branch.exprs));
	for (size_t i = 0; i < n; i++) {
		struct ast_pair own = partial_member(p, a, i);
		struct ast_term *other = NULL;
		struct value key;

		if (shape == VALUE_ARRAY)
			other = partial_member(p, b, i).val;
		else if (partial_value(p, own.key, &key))
			other = value_under(p, b, key);
		if (other == NULL)
			return true;
		/* This pair would depend on another one. */
		if (partial_has_free(p, own.val) && partial_has_free(p, other))
			return false;
		partial_add(&branch, partial_equation(p, side->expr, own.val, other));
	}
	avec_push(p->arena, &ret->list, branch);
	return true;
}

/* Expands `[a, b][i]` to the branches `i = 0; a` and `i = 1; b`. */
static bool
select_member(struct partial *p, const struct partial_side *side, struct partial_branches *ret)
{
	const struct ast_list *ref = &side->term->list;
	size_t n = partial_n_members(ref->items[0]);

	/* Members of a set, such as 1 and 1.0, may merge at run time. */
	if ((ref->items[0]->kind == TERM_SET && partial_is_exact(p)) || n > ret->max)
		return false;
	for (size_t i = 0; i < n; i++) {
		struct ast_pair member = partial_member(p, ref->items[0], i);
		struct ast_body *branch = partial_add_branch(p, ret, 2);

		partial_add(branch, partial_equation(p, side->expr, ref->items[1], member.key));
		partial_add(branch,
		    partial_replace_side(p, side, partial_ref(p, member.val, ref, 2)));
	}
	return true;
}

/* Known documents */

/* Moves the known side of `input.x = data.y` into its own expression. It also
 * enumerates `data.roles[x]` for an unknown x, so that the residual does not
 * need the data. */
static bool
split_known_side(struct partial *p, const struct partial_side *side, struct partial_branches *ret)
{
	const struct ast_list *original = &side->term->list;
	struct ast_term *term = side->term, *value;
	struct ast_body keys = { 0 }, *branch;

	if (term->kind == TERM_REF && p->options->enumerates) {
		term = ast_copy_term(p->arena, term);
		keys.exprs = arena_array(p->arena, original->n, sizeof(*keys.exprs));
		for (size_t i = 1; i < original->n; i++) {
			if (partial_term_is_known(p, original->items[i]))
				continue;
			if (partial_is_exact(p) && partial_lookup_converts(p, original, i))
				return false;
			term->list.items[i] = partial_new_var(p);
			partial_add(&keys,
			    partial_equation(p, side->expr, original->items[i],
				term->list.items[i]));
		}
	}
	if (!partial_term_is_known(p, term))
		return false;
	value = partial_new_var(p);
	branch = partial_add_branch(p, ret, keys.n + 2);
	partial_add(branch, partial_equation(p, side->expr, value, term));
	partial_add_all(branch, &keys);
	partial_add(branch, partial_replace_side(p, side, value));
	return true;
}

static bool
decompose_side(struct partial *p, const struct partial_side *side, struct partial_branches *ret)
{
	const struct ast_term *term = side->term;

	if (ast_is_comp(term))
		return split_known_side(p, side, ret);
	if (term->kind != TERM_REF)
		return false;
	if (split_known_side(p, side, ret))
		return true;
	if (term->list.items[0]->kind == TERM_SCALAR)
		return !value_is_collection(term->list.items[0]->scalar);
	if (has_shape(term->list.items[0]))
		return partial_is_plain(term->list.items[0]) && select_member(p, side, ret);
	return partial_inline_ref(p, side, ret);
}

bool
partial_decompose(struct partial *p, const struct ast_expr *expr, struct partial_branches *ret)
{
	struct partial_side side;

	for (size_t i = 0; partial_side(expr, i, &side); i++)
		if (decompose_side(p, &side, ret))
			return true;
	if (!partial_side(expr, 0, &side) || !has_shape(side.term))
		return false;
	if (side.other == NULL) /* A collection is never false. */
		return partial_is_plain(side.term) && partial_add_branch(p, ret, 0) != NULL;
	return has_shape(side.other) && match_members(p, &side, ret);
}
