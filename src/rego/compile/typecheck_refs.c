/* Type-checks refs: the target must exist, and the keys must have the right
 * types.
 *
 * A ref is followed through the environment trees as far as possible, and then
 * through types. Its unbound variables get the types of the possible keys. */
#include "rego/compile/typecheck.h"

#include <inttypes.h>

struct ref_check {
	struct typing *t;
	const struct type_env *env; /* The innermost environment. */
	struct type_errors *errors;
	const struct ast_list *ref;
};

static void check_terms(struct ref_check *r, struct ast_expr *expr);

/* Errors */

static const char *
part_text(struct compiler *c, const struct ast_list *ref, size_t n)
{
	bool shown = c->show_source_terms;
	const char *text;

	c->show_source_terms = true;
	text = list_text(c, ref, n);
	c->show_source_terms = shown;
	return text;
}

static void add_term(struct compiler *c, const struct ast_term *term, struct buf *out);

static void
add_terms(struct compiler *c, const struct ast_list *list, struct buf *out)
{
	buf_add_byte(out, '[');
	for (size_t i = 0; i < list->n; i++) {
		if (i > 0)
			buf_add_byte(out, ',');
		add_term(c, list->items[i], out);
	}
	buf_add_byte(out, ']');
}

/* Appends a term in OPA's JSON form. Objects, comprehensions and templates are
 * written as text. */
static void
add_term(struct compiler *c, const struct ast_term *term, struct buf *out)
{
	const struct ast_term *subject = term->kind == TERM_VAR ? source_term_get(c, term->var) :
								  NULL;
	const struct ast_list one = { (struct ast_term **)&term, 1 };

	if (subject != NULL) {
		add_term(c, subject, out);
	} else if (term->kind == TERM_SCALAR) {
		buf_printf(out, "{\"type\":\"%s\",\"value\":", value_type_name(term->scalar));
		value_to_json(term->scalar, JSON_COMPACT, out);
		buf_add_byte(out, '}');
	} else if (term->kind == TERM_REF || term->kind == TERM_ARRAY || term->kind == TERM_SET ||
	    term->kind == TERM_CALL) {
		buf_printf(out, "{\"type\":\"%s\",\"value\":",
		    term->kind == TERM_REF	? "ref" :
			term->kind == TERM_CALL ? "call" :
			term->kind == TERM_SET	? "set" :
						  "array");
		add_terms(c, &term->list, out);
		buf_add_byte(out, '}');
	} else {
		buf_add_c(out, "{\"type\":\"var\",\"value\":");
		value_to_json(value_string_c(part_text(c, &one, 1)), JSON_COMPACT, out);
		buf_add_byte(out, '}');
	}
}

/* Starts the JSON details with the ref and the position of the error. */
static void
begin_json(struct ref_check *r, size_t i, struct buf *json)
{
	buf_add_c(json, "{\"ref\":");
	r->t->c->show_source_terms = true;
	add_terms(r->t->c, r->ref, json);
	r->t->c->show_source_terms = false;
	buf_printf(json, ",\"pos\":%zu", i);
}

static void
invalid_json(struct ref_check *r, size_t i, const struct type *have, const struct type *want,
    const struct value *one_of, struct buf *json)
{
	begin_json(r, i, json);
	if (have != NULL) {
		buf_add_c(json, ",\"have\":");
		type_to_json(have, json);
	}
	buf_add_c(json, ",\"want\":");
	type_to_json(want, json);
	buf_add_c(json, ",\"oneOf\":");
	if (one_of != NULL && one_of->len > 0)
		value_to_json(*one_of, JSON_COMPACT, json);
	else
		buf_add_c(json, "null");
	buf_add_byte(json, '}');
}

static void
add_ref_error(struct ref_check *r, const char *text, struct buf *details, struct buf *json)
{
	struct type_error error = {
		.loc = r->ref->items[0]->loc,
		.text = text,
		.details = arena_strndup(r->t->arena, details->data, details->len),
		.json = arena_strndup(r->t->arena, json->data, json->len),
	};

	buf_fini(details);
	buf_fini(json);
	avec_push(r->t->arena, &r->errors->list, error);
}

static const char *
undefined_text(struct ref_check *r)
{
	return arena_printf(r->t->arena, "undefined ref: %s",
	    part_text(r->t->c, r->ref, r->ref->n));
}

/* Reports that part `i` is not a valid key. `one_of` lists the valid keys if
 * they are known; otherwise `want` is their type. */
static void
invalid_part(struct ref_check *r, size_t i, const struct type *have, const struct type *want,
    const struct value *one_of)
{
	struct compiler *c = r->t->c;
	struct buf out = { 0 }, json = { 0 };
	struct ast_list part = { r->ref->items + i, 1 };
	int pad = (int)strlen(part_text(c, r->ref, i)) + 1;

	buf_printf(&out, "%s\n%*s^\n%*s", part_text(c, r->ref, r->ref->n), pad, "", pad, "");
	if (have != NULL) {
		buf_add_c(&out, "have (type): ");
		type_print(have, &out);
	} else {
		buf_printf(&out, "have: %s", part_text(c, &part, 1));
	}
	buf_printf(&out, "\n%*s", pad, "");
	if (one_of != NULL && one_of->len > 0) {
		buf_add_c(&out, "want (one of): ");
		for (uint32_t k = 0; k < one_of->len; k++) {
			buf_add_byte(&out, k == 0 ? '[' : ' ');
			value_to_rego(one_of->items[k], &out);
		}
		buf_add_byte(&out, ']');
	} else if (want == NULL) {
		buf_add_c(&out, "want (one of): []");
	} else {
		buf_add_c(&out, "want (type): ");
		type_print(want, &out);
	}
	invalid_json(r, i, have, want, one_of, &json);
	add_ref_error(r, undefined_text(r), &out, &json);
}

/* Reports an error and returns true if part `i` is out of bounds for an array
 * of known length. */
static bool
outside_of_array(struct ref_check *r, size_t i, const struct type *array)
{
	struct value index = r->ref->items[i]->scalar;
	struct buf out = { 0 }, json = { 0 };
	size_t length;
	int pad;

	array = type_unwrap(array);
	if (array->kind != TYPE_ARRAY || array->array.rest != NULL || index.tag != VALUE_INT)
		return false;
	length = array->array.list.n;
	if (index.i >= 0 && (uint64_t)index.i < length)
		return false;
	pad = (int)strlen(part_text(r->t->c, r->ref, i)) + 1;
	buf_printf(&out, "%s\n%*s^\n%*sindex %" PRId64 " out of bounds for array of length %zu",
	    part_text(r->t->c, r->ref, r->ref->n), pad, "", pad, "", index.i, length);
	begin_json(r, i, &json);
	buf_printf(&json, ",\"index\":%" PRId64 ",\"length\":%zu}", index.i, length);
	add_ref_error(r, undefined_text(r), &out, &json);
	return true;
}

/* Returns true if part `i` is a generated variable, which error messages omit. */
static bool
is_generated_part(struct ref_check *r, size_t i)
{
	struct ast_list part = { r->ref->items + i, 1 };

	return var_is_generated(str_from_c(part_text(r->t->c, &part, 1)));
}

/* Reports that the value at part `i` cannot be indexed. */
static void
unsupported_part(struct ref_check *r, size_t i, const struct type *have)
{
	struct compiler *c = r->t->c;
	size_t n = r->ref->n;
	const char *all = part_text(c, r->ref, n);
	const char *text = undefined_text(r);
	struct buf out = { 0 }, json = { 0 };

	if (have != NULL && have->kind == TYPE_FUNCTION) {
		n -= is_generated_part(r, n - 1);
		text = arena_printf(r->t->arena, "function %s used as reference, not called",
		    part_text(c, r->ref, n));
	}
	buf_printf(&out, "%s\n", all);
	for (size_t k = strlen(part_text(c, r->ref, i + 1)); k > 0; k--)
		buf_add_byte(&out, '^');
	buf_add_c(&out, "\nhave: ");
	type_print(have, &out);
	begin_json(r, i, &json);
	buf_add_c(&json, ",\"have\":");
	type_to_json(have, &json);
	buf_add_byte(&json, '}');
	add_ref_error(r, text, &out, &json);
}

static void
collect_keys(struct arena *arena, const struct type *type, struct value **keys, size_t *n,
    size_t *cap)
{
	type = type_unwrap(type);
	if (type != NULL && type->kind == TYPE_UNION) {
		for (size_t i = 0; i < type->members.n; i++)
			collect_keys(arena, type->members.items[i], keys, n, cap);
		return;
	}
	if (type == NULL || type->kind != TYPE_OBJECT)
		return;
	for (size_t i = 0; i < type->object.n; i++) {
		if (*n == *cap)
			*keys = avec_grow(arena, *keys, cap, sizeof(**keys));
		(*keys)[(*n)++] = type->object.props[i].key;
	}
}

/* Returns the set of static keys of an object type. */
static struct value
keys_of_type(struct arena *arena, const struct type *type)
{
	struct value *keys = NULL;
	size_t n = 0, cap = 0;

	collect_keys(arena, type, &keys, &n, &cap);
	return value_set_from(keys, n);
}

static struct value
keys_of_node(struct arena *arena, const struct type_node *node)
{
	struct value *keys = arena_array(arena, node->children.n, sizeof(*keys));
	size_t n = 0;

	VAR_SET_EACH (e, &node->children) {
		const struct type_node *child = e->data;

		if (value_defined(child->key))
			keys[n++] = child->key;
	}
	return value_set_from(keys, n);
}

/* Following types */

static const struct type *
type_of_part(struct ref_check *r, size_t i)
{
	return type_of_term(r->t, r->env, r->ref->items[i]);
}

/* Checks part `i` against an empty collection type, in which no constant key exists. */
static void
check_empty(struct ref_check *r, const struct type *type, size_t i)
{
	const struct ast_term *part = r->ref->items[i];
	const struct type *have, *keys;

	if (part->kind == TERM_SCALAR) {
		invalid_part(r, i, NULL, NULL, NULL);
		return;
	}
	if (part->kind != TERM_VAR)
		return;
	have = type_of_part(r, i);
	keys = type_keys(r->t->arena, type);
	if (have == NULL)
		type_env_put_var(r->t, r->env, part, &type_any);
	else if (keys != NULL && !type_unifies(have, keys))
		invalid_part(r, i, have, keys, NULL);
}

/* Checks the parts from `i` on, which index a value of `type`. */
static void
check_parts(struct ref_check *r, const struct type *type, size_t i)
{
	struct arena *arena = r->t->arena;

	for (; i < r->ref->n; i++) {
		const struct ast_term *part = r->ref->items[i];
		const struct type *keys, *have;
		struct value one_of, key;

		if (type_is_empty(type)) {
			check_empty(r, type, i);
			return;
		}
		keys = type_keys(arena, type);
		if (keys == NULL) {
			unsupported_part(r, i - 1, type);
			return;
		}
		if (part->kind == TERM_SCALAR) {
			const struct type *next;

			(void)type_key_from_term(r->t, part, &key);
			next = type_select(arena, type, key);
			if (next == NULL && outside_of_array(r, i, type))
				return;
			if (next == NULL) {
				one_of = keys_of_type(arena, type);
				invalid_part(r, i, NULL, keys, &one_of);
				return;
			}
			type = next;
			continue;
		}
		have = type_of_part(r, i);
		if (part->kind == TERM_VAR && have == NULL) {
			type_env_put_var(r->t, r->env, part, keys);
		} else if (part->kind == TERM_VAR || part->kind == TERM_REF) {
			if (have != NULL && !type_unifies(have, keys)) {
				one_of = keys_of_type(arena, type);
				invalid_part(r, i, have, keys, &one_of);
				return;
			}
		} else if (!typing_unify_term(r->t, r->env, part, keys, false)) {
			invalid_part(r, i, type_of_part(r, i), keys, NULL);
			return;
		}
		type = type_values(arena, type);
	}
}

/* Following environment trees */

/* Checks that a package path part is a string: data[1] is invalid. */
static bool
check_package_part(struct ref_check *r, const struct type_node *node, size_t i)
{
	const struct ast_term *part = r->ref->items[i];
	struct value one_of;

	if ((i != 1 && i != 2) || part->kind == TERM_VAR ||
	    (part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING))
		return true;
	one_of = keys_of_node(r->t->arena, node);
	invalid_part(r, i, type_of_part(r, i), &type_string, &one_of);
	return false;
}

static bool
check_variable_part(struct ref_check *r, struct type_node *node, size_t i)
{
	const struct ast_term *part = r->ref->items[i];
	const struct type *keys, *have;
	struct value one_of;

	if (part->kind != TERM_VAR || i == 0)
		return true;
	keys = type_keys(r->t->arena, type_node_extent(r->t, node));
	have = type_of_part(r, i);
	if (have == NULL) {
		type_env_put_var(r->t, r->env, part, keys);
		return true;
	}
	if (type_unifies(keys, have))
		return true;
	one_of = keys_of_node(r->t->arena, node);
	invalid_part(r, i, have, keys, &one_of);
	return false;
}

/* Checks a ref that no environment has. */
static void
check_unknown(struct ref_check *r)
{
	const struct ast_term *head = r->ref->items[0];
	const struct type *type = &type_any;
	bool root = head->kind == TERM_VAR && var_is_root(head->var);

	if (root && r->t->input != NULL && str_eq(head->var, STR("input")))
		type = r->t->input;
	check_parts(r, type, root ? 1 : 0);
}

/* Checks part `i` as a key of `node` in `env`. If the key is missing, restarts
 * the ref in the next environment. */
static void
check_nodes(struct ref_check *r, const struct type_env *env, struct type_node *node, size_t i)
{
	while (i < r->ref->n) {
		struct type_node *child;

		if (!check_package_part(r, node, i) || !check_variable_part(r, node, i))
			return;
		child = type_node_child(node, r->ref->items[i]);
		if (child == NULL) {
			env = env->next;
			if (env == NULL)
				break;
			node = env->tree;
			i = 0;
			continue;
		}
		i++;
		if (child->type != NULL) {
			check_parts(r, child->type, i);
			return;
		}
		node = child;
	}
	if (i < r->ref->n)
		check_unknown(r);
}

static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct ref_check *r = visitor->ctx;
	const struct type *type;

	if (term->kind != TERM_REF)
		return ast_is_comp(term);
	r->ref = &term->list;
	type = type_of_ref(r->t, r->env, r->ref, r->ref->n);
	if (type != NULL && type->kind == TYPE_FUNCTION) {
		unsupported_part(r, r->ref->n - 1, type);
		return true;
	}
	check_nodes(r, r->env, r->env->tree, 0);
	return false;
}

static bool
visit_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	if (expr->kind == EXPR_EVERY)
		return false;
	check_terms(visitor->ctx, expr);
	return true;
}

/* Checks the operands of an expression, but not its operator or its `with`
 * modifiers. */
static void
check_terms(struct ref_check *r, struct ast_expr *expr)
{
	struct ast_visitor visitor = {
		.term = visit_term, .expr = visit_expr, .ctx = r, .no_constants = true
	};

	if (expr->kind != EXPR_CALL) {
		ast_walk_expr_terms(&visitor, expr);
		return;
	}
	for (size_t i = 1; i < expr->call.n; i++)
		ast_walk_term(&visitor, expr->call.items[i]);
}

void
typing_refs(struct typing *t, const struct type_env *env, struct ast_expr *expr,
    struct type_errors *errors)
{
	struct ref_check r = { t, env, errors, NULL };
	struct ast_visitor visitor = {
		.term = visit_term, .expr = visit_expr, .ctx = &r, .no_constants = true
	};

	ast_walk_expr(&visitor, expr);
}
