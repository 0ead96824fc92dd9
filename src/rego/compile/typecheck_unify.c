/* Type unification: infers the types of the variables in terms. */
#include "rego/compile/typecheck.h"

static bool
unify_any(struct typing *t, const struct type_env *env, const struct ast_term *term)
{
	if (term->kind == TERM_OBJECT) {
		for (size_t i = 0; i < term->object.n; i++) {
			const struct ast_pair *pair = &term->object.pairs[i];

			(void)typing_unify_term(t, env, pair->key, &type_any, true);
			(void)typing_unify_term(t, env, pair->val, &type_any, true);
		}
		return true;
	}
	for (size_t i = 0; i < term->list.n; i++)
		(void)typing_unify_term(t, env, term->list.items[i], &type_any, true);
	return true;
}

/* Unifies a collection term with any member of a union type. */
static bool
unify_members(struct typing *t, const struct type_env *env, const struct ast_term *term,
    const struct type *type)
{
	bool found = false;

	if (type_is_any(type))
		return unify_any(t, env, term);
	for (size_t i = 0; i < type->members.n; i++)
		found |= typing_unify_term(t, env, term, type->members.items[i], true);
	return found;
}

static bool
unify_array(struct typing *t, const struct type_env *env, const struct ast_list *list,
    const struct type *type, bool add)
{
	if (list->n != type->array.list.n && type->array.rest == NULL)
		return false;
	for (size_t i = 0; i < list->n; i++) {
		if (!typing_unify_term(t, env, list->items[i], type_element(type, i), add))
			return false;
	}
	return true;
}

static bool
unify_object(struct typing *t, const struct type_env *env, const struct ast_term *term,
    const struct type *type, bool add)
{
	if (term->object.n != type->object.n && type->object.val == NULL)
		return false;
	for (size_t i = 0; i < term->object.n; i++) {
		const struct ast_pair *pair = &term->object.pairs[i];
		const struct type *val;
		struct value key;

		if (!type_key_from_term(t, pair->key, &key)) {
			(void)typing_unify_term(t, env, pair->val, &type_any, add);
			continue;
		}
		val = type_select(t->arena, type, key);
		if (val == NULL || !typing_unify_term(t, env, pair->val, val, add))
			return false;
	}
	return true;
}

static bool
unify_set(struct typing *t, const struct type_env *env, const struct ast_list *list,
    const struct type *type, bool add)
{
	for (size_t i = 0; i < list->n; i++) {
		if (!typing_unify_term(t, env, list->items[i], type->of, add))
			return false;
	}
	return true;
}

static bool
unify_collection(struct typing *t, const struct type_env *env, const struct ast_term *term,
    const struct type *type, bool add)
{
	if (term->kind != TERM_SET)
		type = type_unwrap(type);
	if (type == NULL)
		return false;
	if (type->kind == TYPE_UNION)
		return unify_members(t, env, term, type);
	if (term->kind == TERM_ARRAY && type->kind == TYPE_ARRAY)
		return unify_array(t, env, &term->list, type, add);
	if (term->kind == TERM_OBJECT && type->kind == TYPE_OBJECT)
		return unify_object(t, env, term, type, add);
	if (term->kind == TERM_SET && type->kind == TYPE_SET)
		return unify_set(t, env, &term->list, type, add);
	return false;
}

bool
typing_unify_term(struct typing *t, const struct type_env *env, const struct ast_term *term,
    const struct type *type, bool add)
{
	const struct type *known;

	switch (term->kind) {
	case TERM_ARRAY:
	case TERM_OBJECT:
	case TERM_SET:
		return unify_collection(t, env, term, type, add);
	case TERM_VAR:
		known = type_of_term(t, env, term);
		if (add)
			type = type_or(t->arena, known, type);
		else if (known != NULL)
			return type_unifies(known, type);
		type_env_put_var(t, env, term, type);
		return true;
	case TERM_SCALAR:
	case TERM_REF:
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
	case TERM_CALL:
	case TERM_TEMPLATE:
		break;
	}
	return type_unifies(type_of_term(t, env, term), type);
}

/* Unifying two terms */

/* Unifies a partly unknown collection with a variable of unknown type. */
static bool
unify_with_var(struct typing *t, const struct type_env *env, const struct ast_term *term,
    const struct ast_term *var)
{
	return typing_unify_term(t, env, term, &type_any, false) &&
	    typing_unify_term(t, env, var, type_of_term(t, env, term), false);
}

static bool
unify_arrays(struct typing *t, const struct type_env *env, const struct ast_list *a,
    const struct ast_list *b)
{
	if (a->n != b->n)
		return false;
	for (size_t i = 0; i < a->n; i++) {
		if (!typing_unify_terms(t, env, a->items[i], b->items[i]))
			return false;
	}
	return true;
}

static const struct ast_term *
value_at(const struct ast_term *object, const struct ast_term *key)
{
	for (size_t i = 0; i < object->object.n; i++) {
		if (term_eq(object->object.pairs[i].key, key))
			return object->object.pairs[i].val;
	}
	return NULL;
}

static bool
unify_objects(struct typing *t, const struct type_env *env, const struct ast_term *a,
    const struct ast_term *b)
{
	if (a->object.n != b->object.n)
		return false;
	for (size_t i = 0; i < a->object.n; i++) {
		const struct ast_pair *pair = &a->object.pairs[i];
		const struct ast_term *other = value_at(b, pair->key);

		if (other == NULL || !typing_unify_terms(t, env, pair->val, other))
			return false;
	}
	return true;
}

/* Unifies two terms whose types are both partly unknown. */
static bool
unify_unknown(struct typing *t, const struct type_env *env, const struct ast_term *a,
    const struct ast_term *b, bool *ret_known)
{
	*ret_known = true;
	if (a->kind == TERM_ARRAY)
		return b->kind == TERM_ARRAY ? unify_arrays(t, env, &a->list, &b->list) :
					       b->kind == TERM_VAR && unify_with_var(t, env, a, b);
	if (a->kind == TERM_OBJECT)
		return b->kind == TERM_OBJECT ? unify_objects(t, env, a, b) :
						b->kind == TERM_VAR && unify_with_var(t, env, a, b);
	if (a->kind == TERM_VAR &&
	    (b->kind == TERM_VAR || b->kind == TERM_ARRAY || b->kind == TERM_OBJECT))
		return b->kind == TERM_VAR ? unify_with_var(t, env, a, b) :
					     unify_with_var(t, env, b, a);
	if (a->kind == TERM_VAR && b->kind == TERM_REF)
		return typing_unify_term(t, env, a, &type_any, false);
	if (a->kind == TERM_REF && b->kind == TERM_VAR)
		return typing_unify_term(t, env, b, &type_any, false);
	*ret_known = false;
	return false;
}

bool
typing_unify_terms(struct typing *t, const struct type_env *env, const struct ast_term *a,
    const struct ast_term *b)
{
	const struct type *type_a = type_of_term(t, env, a);

	return typing_unify_typed(t, env, a, type_a, b, type_of_term(t, env, b));
}

bool
typing_unify_typed(struct typing *t, const struct type_env *env, const struct ast_term *a,
    const struct type *type_a, const struct ast_term *b, const struct type *type_b)
{
	bool unknown_a = type_is_unknown(type_a);
	bool unknown_b = type_is_unknown(type_b);
	bool known, unifies;

	if (unknown_a && !unknown_b)
		return typing_unify_term(t, env, a, type_b, false);
	if (unknown_b && !unknown_a)
		return typing_unify_term(t, env, b, type_a, false);
	if (!unknown_a)
		return type_unifies(type_a, type_b);
	unifies = unify_unknown(t, env, a, b, &known);
	if (known)
		return unifies;
	/* A comprehension has a known kind even if its element type is unknown. */
	if (a->kind == TERM_VAR && type_a == NULL && type_b != NULL)
		return typing_unify_term(t, env, a, type_b, false);
	if (b->kind == TERM_VAR && type_b == NULL && type_a != NULL)
		return typing_unify_term(t, env, b, type_a, false);
	return false;
}
