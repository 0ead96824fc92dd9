/* Value-set analysis: computes the possible values of variables that are bound
 * to constants or to members of constant collections. */
#include "rego/compile/value_set_analysis.h"
#include "rego/syntax/parse.h"

struct values {
	struct value *items;
	size_t n;
};

const struct known_var *
known_vars_get(const struct known_vars *known, const struct ast_term *term)
{
	if (term->kind != TERM_VAR)
		return NULL;
	for (size_t i = 0; i < known->list.n; i++) {
		if (str_eq(known->list.items[i].var, term->var))
			return &known->list.items[i];
	}
	return NULL;
}

bool
known_vars_allow(const struct known_vars *known, const struct ast_term *term, struct value value)
{
	const struct known_var *var = known_vars_get(known, term);

	if (term->kind == TERM_SCALAR)
		return value_eq(term->scalar, value);
	if (var == NULL) /* A constant collection cannot equal a scalar. */
		return !term_is_constant(term) || value_is_collection(value);
	for (size_t i = 0; i < var->n; i++) {
		if (value_eq(var->values[i], value))
			return true;
	}
	return false;
}

static bool possible_values(struct compiler *c, const struct known_vars *known,
    const struct ast_term *term, struct values *ret);

/* Adds the elements of a collection, or the values of an object. */
static bool
add_members(struct values *to, struct value v)
{
	if (!value_is_collection(v) || to->n + v.len > NARROW_VALUES_MAX)
		return false;
	for (uint32_t i = 0; i < v.len; i++)
		to->items[to->n++] = v.tag == VALUE_OBJECT ? v.pairs[i].val : v.items[i];
	return true;
}

/* Computes the possible values of a ref such as `xs[i].name`. A constant part
 * selects one member, and any other part selects all. */
static bool
possible_ref_values(struct compiler *c, const struct known_vars *known, const struct ast_list *ref,
    struct values *ret)
{
	struct values current;

	if (!possible_values(c, known, ref->items[0], &current))
		return false;
	for (size_t i = 1; i < ref->n; i++) {
		const struct ast_term *part = ref->items[i];
		struct values next = {
			.items = arena_array(c->scratch, NARROW_VALUES_MAX, sizeof(struct value)),
		};

		for (size_t k = 0; k < current.n; k++) {
			struct value member;

			if (part->kind != TERM_SCALAR) {
				if (!add_members(&next, current.items[k]))
					return false;
				continue;
			}
			member = value_get(current.items[k], part->scalar);
			if (value_defined(member))
				next.items[next.n++] = member;
		}
		current = next;
	}
	*ret = current;
	return true;
}

static bool
possible_values(struct compiler *c, const struct known_vars *known, const struct ast_term *term,
    struct values *ret)
{
	const struct known_var *var;
	struct value value;

	if (term->kind == TERM_VAR) {
		var = known_vars_get(known, term);
		if (var == NULL)
			return false;
		*ret = (struct values){ var->values, var->n };
		return true;
	}
	if (term->kind == TERM_REF)
		return possible_ref_values(c, known, &term->list, ret);
	if (!term_is_constant(term) || term_to_value(c->scratch, term, &value) != OK)
		return false;
	ret->items = arena_memdup(c->scratch, &value, sizeof(value));
	ret->n = 1;
	return true;
}

void
known_vars_add(struct compiler *c, struct known_vars *known, const struct ast_expr *expr)
{
	if (!expr_is_eq(expr) || expr->negated || expr->n_with > 0)
		return;
	for (size_t side = 1; side <= 2; side++) {
		const struct ast_term *term = expr->call.items[side];
		struct known_var var;
		struct values values;

		if (term->kind != TERM_VAR ||
		    !possible_values(c, known, expr->call.items[3 - side], &values))
			continue;
		/* An empty set means that the body fails, but its dependencies must still
		 * count. */
		var = (struct known_var){ term->var, values.items, values.n };
		if (values.n > 0 && known_vars_get(known, term) == NULL)
			avec_push(c->scratch, &known->list, var);
		return;
	}
}
