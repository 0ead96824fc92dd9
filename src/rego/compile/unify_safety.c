/* Static unification: propagates safety between the variables on both sides of
 * `a = b`. */
#include "rego/compile/unify_safety.h"

#include "rego/compile/compile.h"

/* A variable that becomes safe when all of `needs` are safe. */
struct unknown {
	struct str var;
	struct var_set needs;
};

struct unifier {
	struct arena *arena;
	const struct var_set *safe;
	struct var_set *unified;
	VEC(struct unknown) unknown;
};

enum {
	MARK_SKIP = VARS_SKIP_REF_HEAD | VARS_SKIP_OBJECT_KEYS | VARS_SKIP_CLOSURES,
};

static bool
is_safe(const struct unifier *u, struct str var)
{
	return var_set_has(u->safe, var) || var_set_has(u->unified, var);
}

static struct unknown *
find_unknown(struct unifier *u, struct str var)
{
	for (size_t i = 0; i < u->unknown.n; i++) {
		if (str_eq(u->unknown.items[i].var, var))
			return &u->unknown.items[i];
	}
	return NULL;
}

/* Marks a variable safe, then transitively the variables that waited only for
 * it and those that it is composed of. */
static void
mark_safe(struct unifier *u, struct str var)
{
	VEC(struct str) work = { 0 };

	avec_push(u->arena, &work, var);
	while (work.n > 0) {
		struct str next = vec_pop(&work);
		struct unknown *own = find_unknown(u, next);

		(void)var_set_add(u->arena, u->unified, next);
		if (own != NULL) {
			struct var_set needs = own->needs;

			*own = (struct unknown){ .var = { NULL, 0 } };
			VAR_SET_EACH (e, &needs)
				avec_push(u->arena, &work, e->var);
		}
		for (size_t i = 0; i < u->unknown.n; i++) {
			struct unknown *other = &u->unknown.items[i];

			if (other->var.len == 0 || !var_set_has(&other->needs, next))
				continue;
			var_set_remove(&other->needs, next);
			if (other->needs.n_live == 0) {
				avec_push(u->arena, &work, other->var);
				other->var = (struct str){ NULL, 0 };
			}
		}
	}
}

static void
mark_unknown(struct unifier *u, struct str var, struct str need)
{
	struct unknown *own = find_unknown(u, var);

	if (own == NULL) {
		avec_push(u->arena, &u->unknown, (struct unknown){ .var = var });
		own = &vec_last(&u->unknown);
	}
	(void)var_set_add(u->arena, &own->needs, need);
}

static void
mark_all_safe(struct unifier *u, struct ast_term *term)
{
	struct var_set vars = { 0 };

	vars_collect_term(u->arena, &vars, MARK_SKIP, term);
	VAR_SET_EACH (e, &vars)
		mark_safe(u, e->var);
}

/* Unifies a variable with a collection. If either is safe, so is the other. */
static void
unify_collection(struct unifier *u, struct str var, struct ast_term *term)
{
	struct var_set vars = { 0 };
	bool open = false;

	if (is_safe(u, var)) {
		mark_all_safe(u, term);
		return;
	}
	vars_collect_term(u->arena, &vars, MARK_SKIP, term);
	VAR_SET_EACH (e, &vars) {
		if (!is_safe(u, e->var)) {
			mark_unknown(u, var, e->var);
			open = true;
		}
	}
	if (!open)
		mark_safe(u, var);
}

static bool
call_is_safe(const struct unifier *u, struct ast_term *term)
{
	struct var_set vars = { 0 };

	vars_collect_term(u->arena, &vars, VARS_SAFETY, term);
	return var_set_is_subset(&vars, u->safe);
}

static bool
is_collection(const struct ast_term *term)
{
	return term->kind == TERM_ARRAY || term->kind == TERM_OBJECT;
}

static void
unify_var(struct unifier *u, struct str var, struct ast_term *b)
{
	switch (b->kind) {
	case TERM_VAR:
		if (is_safe(u, b->var)) {
			mark_safe(u, var);
		} else if (is_safe(u, var)) {
			mark_safe(u, b->var);
		} else {
			mark_unknown(u, var, b->var);
			mark_unknown(u, b->var, var);
		}
		break;
	case TERM_ARRAY:
	case TERM_OBJECT:
		unify_collection(u, var, b);
		break;
	case TERM_REF:
		if (ref_is_safe(u->arena, b, u->safe))
			mark_safe(u, var);
		break;
	case TERM_CALL:
		if (call_is_safe(u, b))
			mark_safe(u, var);
		break;
	case TERM_SCALAR:
	case TERM_SET:
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
	case TERM_TEMPLATE:
		mark_safe(u, var);
		break;
	}
}

/* Marks all variables of a pattern safe if the value that it is matched against
 * is safe. */
static void
unify_source(struct unifier *u, struct ast_term *source, struct ast_term *b)
{
	bool known = true;

	if (source->kind == TERM_REF)
		known = ref_is_safe(u->arena, source, u->safe);
	else if (source->kind == TERM_CALL)
		known = call_is_safe(u, source);
	if (known && b->kind == TERM_VAR)
		mark_safe(u, b->var);
	else if (known && is_collection(b))
		mark_all_safe(u, b);
}

static void
unify(struct unifier *u, struct ast_term *a, struct ast_term *b)
{
	if (a->kind == TERM_VAR) {
		unify_var(u, a->var, b);
	} else if (b->kind == TERM_VAR) {
		unify_var(u, b->var, a);
	} else if (a->kind == TERM_ARRAY && b->kind == TERM_ARRAY) {
		for (size_t i = 0; a->list.n == b->list.n && i < a->list.n; i++)
			unify(u, a->list.items[i], b->list.items[i]);
	} else if (a->kind == TERM_OBJECT && b->kind == TERM_OBJECT) {
		struct ast_pair *x = a->object.pairs, *y = b->object.pairs;

		if (a->object.n != b->object.n)
			return;
		for (size_t i = 0; i < a->object.n; i++) {
			for (size_t j = 0; j < b->object.n; j++) {
				if (term_eq(x[i].key, y[j].key))
					unify(u, x[i].val, y[j].val);
			}
		}
	} else if (is_collection(a)) {
		if (b->kind == TERM_REF || b->kind == TERM_CALL || ast_is_comp(b))
			unify_source(u, b, a);
	} else {
		unify_source(u, a, b);
	}
}

void
unify_outputs(struct arena *arena, const struct var_set *safe, struct ast_term *a,
    struct ast_term *b, struct var_set *ret)
{
	struct unifier u = { .arena = arena, .safe = safe, .unified = ret };

	unify(&u, a, b);
}
