/* An equation, or a term that must hold, of which only a part is unknown: it is taken
 * apart into those that are known, and those that are not. */
#include "rego/partial/internal.h"

/* -- collections that are written ------------------------------------------------- */

static bool
has_shape(const struct ast_term *term)
{
	return partial_shape(term) != VALUE_UNDEF.tag;
}

/* What an object has under a constant; NULL where it has nothing. */
static struct ast_term *
value_under(struct partial *p, const struct ast_term *object, struct value key)
{
	struct value v;

	if (object->kind == TERM_SCALAR) {
		v = value_get(object->scalar, key);
		return value_defined(v) ? partial_constant(p, v) : NULL;
	}
	for (size_t i = 0; i < object->object.n; i++)
		if (partial_value(p, object->object.pairs[i].key, &v) &&
		    value_eq(v, key))
			return object->object.pairs[i].val;
	return NULL;
}

/* `[x, 1] = [a, b]` is `x = a; 1 = b`. */
static bool
match_members(struct partial *p, const struct partial_side *side,
    struct partial_ways *ret)
{
	const struct ast_term *a = side->term, *b = side->other;
	enum value_tag shape = partial_shape(a);
	size_t n = partial_n_members(a);
	struct ast_body way = { 0 };

	if (!partial_is_plain(a) || !partial_is_plain(b))
		return false;
	if (shape != partial_shape(b))
		return true; /* one is a collection, or it would be known */
	if (shape == VALUE_SET || (a->kind == TERM_OBJECT &&
	    b->kind == TERM_OBJECT && !partial_spend(p, n * n)))
		return false;
	if (n != partial_n_members(b))
		return shape == VALUE_ARRAY || a->kind == TERM_SCALAR ||
		    b->kind == TERM_SCALAR;
	way.exprs = arena_array(p->arena, n, sizeof(*way.exprs));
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
		/* It would have to wait for another one. */
		if (partial_has_free(p, own.val) && partial_has_free(p, other))
			return false;
		partial_add(&way, partial_equation(p, side->expr, own.val, other));
	}
	avec_push(p->arena, &ret->list, way);
	return true;
}

/* `[a, b][i]` is `i = 0; a`, or `i = 1; b`. */
static bool
select_member(struct partial *p, const struct partial_side *side,
    struct partial_ways *ret)
{
	const struct ast_list *ref = &side->term->list;
	size_t n = partial_n_members(ref->items[0]);

	if (!partial_ways_fit(p, ret, n))
		return false;
	for (size_t i = 0; i < n; i++) {
		struct ast_pair member = partial_member(p, ref->items[0], i);
		struct ast_body *way = partial_way(p, ret, 2);

		partial_add(way, partial_equation(p, side->expr, ref->items[1],
		    member.key));
		partial_add(way, partial_instead(p, side,
		    partial_ref(p, member.val, ref, 2)));
	}
	return true;
}

/* -- documents that are known ------------------------------------------------------- */

/* Of `input.x = data.y` the known side is a question of its own. And `data.roles[x]`
 * with an unknown x is asked for each x that there is, so that nobody needs the data
 * for what is left. */
static bool
ask_side(struct partial *p, const struct partial_side *side, struct partial_ways *ret)
{
	const struct ast_list *was = &side->term->list;
	struct ast_term *term = side->term, *value;
	struct ast_body keys = { 0 }, *way;

	if (term->kind == TERM_REF && p->how->enumerates) {
		term = ast_copy_term(p->arena, term);
		keys.exprs = arena_array(p->arena, was->n, sizeof(*keys.exprs));
		for (size_t i = 1; i < was->n; i++) {
			if (partial_term_is_known(p, was->items[i]))
				continue;
			term->list.items[i] = partial_new_var(p);
			partial_add(&keys, partial_equation(p, side->expr,
			    was->items[i], term->list.items[i]));
		}
	}
	if (!partial_term_is_known(p, term))
		return false;
	value = partial_new_var(p);
	way = partial_way(p, ret, keys.n + 2);
	partial_add(way, partial_equation(p, side->expr, value, term));
	partial_add_all(way, &keys);
	partial_add(way, partial_instead(p, side, value));
	return true;
}

static bool
side_apart(struct partial *p, const struct partial_side *side,
    struct partial_ways *ret)
{
	const struct ast_term *term = side->term;

	if (ast_is_comp(term))
		return ask_side(p, side, ret);
	if (term->kind != TERM_REF)
		return false;
	if (ask_side(p, side, ret))
		return true;
	if (term->list.items[0]->kind == TERM_SCALAR)
		return !value_is_collection(term->list.items[0]->scalar);
	if (has_shape(term->list.items[0]))
		return partial_is_plain(term->list.items[0]) && select_member(p, side, ret);
	return partial_inline_ref(p, side, ret);
}

bool
partial_apart(struct partial *p, const struct ast_expr *expr,
    struct partial_ways *ret)
{
	struct partial_side side;

	for (size_t i = 0; partial_side(expr, i, &side); i++)
		if (side_apart(p, &side, ret))
			return true;
	if (!partial_side(expr, 0, &side) || !has_shape(side.term))
		return false;
	if (side.other == NULL) /* a collection is not false */
		return partial_is_plain(side.term) && partial_way(p, ret, 0) != NULL;
	return has_shape(side.other) && match_members(p, &side, ret);
}
