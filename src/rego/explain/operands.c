/* Explains the operands of an expression: their values, missing fields and
 * likely misspellings. */
#include "rego/compile/compile.h"
#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"
#include "rego/explain/internal.h"

enum { PARTS_MAX = 6 }; /* Operands shown per expression. */

static bool
is_variable(const struct ast_term *term, struct str name)
{
	return term->kind == TERM_VAR && str_eq(term->var, name);
}

/* Returns true for `a = b`. A generated operator is a plain name. */
static bool
is_equation(const struct ast_expr *expr)
{
	const struct ast_term *operator = expr->call.items[0];

	return expr->call.n == 3 && operator->kind == TERM_REF && operator->list.n == 1 &&
	    str_eq_c(operator->list.items[0]->var, "eq");
}

bool
expr_binds_var(const struct ast_expr *expr, struct str var)
{
	const struct ast_list *call = &expr->call;

	if (expr->kind != EXPR_CALL || call->n < 2)
		return false;
	if (is_equation(expr) && is_variable(call->items[1], var))
		return expr->generated || expr->from_assignment;
	return expr->generated && is_variable(call->items[call->n - 1], var);
}

/* The operands of an expression that appear in the source. */
struct parts {
	struct arena *arena;
	const struct prefix *prefix;
	const struct var_set *bound; /* The variables bound at that point. */
	struct str whole; /* The expression's own text, which is excluded. */
	const struct ast_term *items[PARTS_MAX];
	size_t n;
};

/* Returns an operand's source text, or prints it if its location is a whole `else`. */
static struct str
part_text(struct arena *arena, const struct ast_term *term)
{
	struct buf text = { 0 };
	struct str ret = term->loc->text;

	if (!source_is_else(ret))
		return ret;
	print_term(term, &text);
	ret = buf_move(arena, &text);
	return ret;
}

static void
parts_add(struct parts *parts, const struct ast_term *term)
{
	struct str text = part_text(parts->arena, term);

	if (text.len == 0 || str_eq_c(text, "_") || parts->n == PARTS_MAX)
		return;
	for (size_t i = 0; i < parts->n; i++)
		if (str_eq(part_text(parts->arena, parts->items[i]), text))
			return;
	parts->items[parts->n++] = term;
}

/* Adds the ref bound to a variable whose location is a whole `else`. */
static void
add_else_part(struct parts *parts, struct str var)
{
	for (size_t i = 0; i < parts->prefix->n; i++) {
		const struct ast_expr *expr = parts->prefix->body->exprs[i];

		if (expr_binds_var(expr, var) && is_equation(expr) &&
		    expr->call.items[2]->kind == TERM_REF)
			parts_add(parts, expr->call.items[2]);
	}
}

/* Collects operands, without descending into refs, calls or closures. */
static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct parts *parts = visitor->ctx;

	switch (term->kind) {
	case TERM_SCALAR:
	case TERM_CALL:
		return true;
	case TERM_VAR:
		if (source_is_else(term->loc->text))
			add_else_part(parts, term->var);
		else if (var_set_has(parts->bound, term->var) &&
		    !str_eq(term->loc->text, parts->whole))
			parts_add(parts, term);
		return true;
	case TERM_REF:
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		parts_add(parts, term);
		return true;
	default:
		return false;
	}
}

static void
find_bound(struct explainer *ex, const struct prefix *prefix, struct var_set *ret)
{
	struct ast_body done = { prefix->body->exprs, prefix->n };

	vars_collect_body(ex->arena, ret, VARS_SAFETY, (struct ast_body *)&prefix->context->before);
	vars_collect_body(ex->arena, ret, VARS_SAFETY, &done);
}

static bool
is_bound(const struct var_set *bound, const struct ast_term *term)
{
	return term->kind == TERM_VAR && var_set_has(bound, term->var);
}

/* Returns the first `n` parts of a ref. */
static struct ast_term *
ref_head(struct explainer *ex, const struct ast_term *ref, size_t n)
{
	struct ast_term *head = arena_memdup(ex->arena, ref, sizeof(*ref));

	head->list.n = n;
	return head;
}

/* Shows `xs` instead of `xs[i]`, which `some x in xs` was rewritten to. */
static void
domains_only(struct explainer *ex, struct parts *parts)
{
	for (size_t i = 0; i < parts->n; i++) {
		const struct ast_term *term = parts->items[i];
		const struct ast_term *last;

		if (term->kind != TERM_REF || term->list.n < 2)
			continue;
		last = term->list.items[term->list.n - 1];
		if (last->kind == TERM_VAR)
			parts->items[i] = ref_head(ex, term, term->list.n - 1);
	}
}

/* Collects the operands of an expression, excluding the operator. */
static void
find_parts(struct explainer *ex, const struct prefix *prefix, const struct ast_expr *expr,
    const struct var_set *bound, struct parts *ret)
{
	struct ast_visitor visitor = { .term = visit_term, .ctx = ret };

	*ret = (struct parts){
		.arena = ex->arena, .prefix = prefix, .bound = bound, .whole = expr->loc->text
	};
	/* A lone variable is its own operand. */
	if (expr->kind == EXPR_TERM && expr->term->kind == TERM_VAR)
		ret->whole = (struct str){ 0 };
	if (expr->kind == EXPR_TERM)
		ast_walk_term(&visitor, expr->term);
	else if (expr->kind == EXPR_EVERY)
		ast_walk_term(&visitor, expr->every->domain);
	if (expr->kind != EXPR_CALL)
		return;
	/* After an assignment, show only the variable. */
	for (size_t i = 1; i < expr->call.n; i++)
		if (i == 1 || !expr->from_assignment || !is_bound(bound, expr->call.items[1]))
			ast_walk_term(&visitor, expr->call.items[i]);
	if (str_starts_with(expr->loc->text, STR("some ")))
		domains_only(ex, ret);
}

void
explain_add_operands(struct explainer *ex, const struct prefix *prefix, const struct ast_expr *expr)
{
	struct var_set bound = { 0 };
	struct parts parts;

	find_bound(ex, prefix, &bound);
	find_parts(ex, prefix, expr, &bound, &parts);
	for (size_t i = 0; i < parts.n; i++) {
		struct vm_rows rows = { 0 };

		(void)subquery_term(ex, prefix, expr, parts.items[i], &rows);
		buf_add_c(ex->out, i == 0 ? ", where " : ", ");
		explain_add_source(ex, part_text(ex->arena, parts.items[i]));
		buf_add_c(ex->out, " is ");
		explain_add_values(ex, &rows, 0);
	}
}

/* Missing fields */

/* Returns the object's key with the smallest edit distance to `key`, or NULL if
 * none is close. */
static const struct value *
find_similar_key(struct value object, struct value key)
{
	unsigned best = MAX(key.len / 3, 1);
	const struct value *found = NULL;

	for (uint32_t i = 0; i < object.len; i++) {
		const struct value *other = &object.pairs[i].key;
		unsigned distance;

		if (other->tag != VALUE_STRING)
			continue;
		distance = str_distance(value_str(*other), value_str(key));
		if (distance <= best && (found == NULL || distance < best)) {
			best = distance;
			found = other;
		}
	}
	return found;
}

static void
record_near_miss(struct explainer *ex, struct str path, struct value key, struct value near)
{
	if (ex->near == NULL && str_starts_with(path, STR("input")))
		ex->near = arena_printf(ex->arena,
		    STR_FMT " has no \"" STR_FMT "\": did you mean \"" STR_FMT "\"?", STR_ARG(path),
		    STR_ARG(value_str(key)), STR_ARG(value_str(near)));
}

static void
explain_absent(struct explainer *ex, unsigned indent, const struct ast_term *ref, size_t n,
    struct value at)
{
	struct value key = ref->list.items[n]->scalar;
	const struct value *near = NULL;
	struct buf path = { 0 };
	struct ast_list head = { ref->list.items, n };

	if (!explain_line_begin(ex, indent))
		return;
	plan_print_path(&head, 0, &path);
	if (at.tag == VALUE_OBJECT && key.tag == VALUE_STRING)
		near = find_similar_key(at, key);
	buf_printf(ex->out, "%s ",
	    path.len > 0 && !var_is_generated(buf_str(&path)) ? buf_cstr(&path) : "it");
	if (!value_is_collection(at)) {
		buf_printf(ex->out, "is %s, which has no ", value_type_name(at));
		explain_add_value(ex, key);
	} else {
		buf_add_c(ex->out, "has no ");
		explain_add_value(ex, key);
	}
	if (near != NULL) {
		buf_add_c(ex->out, "; hint: it has ");
		explain_add_value(ex, *near);
		record_near_miss(ex, buf_str(&path), key, *near);
	}
	explain_line_end(ex);
	buf_fini(&path);
}

/* Reports the first part of a `data` ref that is neither a document, a package
 * nor a rule, without evaluating all of `data`. */
static void
explain_data(struct explainer *ex, unsigned indent, const struct ast_term *ref)
{
	const struct rule_node *node = ex->plan->compiled->root;
	struct value base = ex->eval.data;

	for (size_t i = 1; i < ref->list.n; i++) {
		struct value key = ref->list.items[i]->scalar;

		if (node != NULL && node->n_rules > 0)
			return; /* The rule is explained separately. */
		if (node != NULL)
			node = rule_node_child(node, key);
		base = value_get(base, key);
		if (node != NULL || value_defined(base))
			continue;
		if (explain_line_begin(ex, indent)) {
			struct ast_list head = { ref->list.items, i };

			plan_print_path(&head, 0, ex->out);
			buf_add_c(ex->out, " has no ");
			explain_add_value(ex, key);
			explain_line_end(ex);
		}
		return;
	}
}

/* Reports where a constant ref becomes undefined. Rules on its path are
 * explained separately. */
static void
explain_ref(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr, const struct ast_term *ref)
{
	const struct ast_term *head = ref->list.items[0];
	struct vm_rows rows;
	size_t n = ref->list.n;

	if (n < 2 || subquery_term(ex, prefix, expr, ref, &rows))
		return;
	for (size_t i = 1; i < n; i++)
		if (ref->list.items[i]->kind != TERM_SCALAR)
			return;
	if (head->kind == TERM_VAR && str_eq_c(head->var, "data")) {
		explain_data(ex, indent, ref);
		return;
	}
	while (--n > 0) {
		struct ast_term *part = ref_head(ex, ref, n);

		if (!subquery_term(ex, prefix, expr, part, &rows))
			continue;
		explain_absent(ex, indent, ref, n, rows.list.items[0].values[0]);
		return;
	}
	if (head->kind == TERM_VAR && str_eq_c(head->var, "input"))
		explain_line(ex, indent, "there is no input");
}

void
explain_missing(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr)
{
	struct var_set bound = { 0 };
	struct parts parts;

	find_bound(ex, prefix, &bound);
	find_parts(ex, prefix, expr, &bound, &parts);
	for (size_t i = 0; i < parts.n; i++)
		if (parts.items[i]->kind == TERM_REF)
			explain_ref(ex, indent, prefix, expr, parts.items[i]);
}

/* Type mismatches */

static bool
is_number_text(struct explainer *ex, struct value v)
{
	struct value number;

	return v.tag == VALUE_STRING &&
	    value_number_parse(ex->arena, value_str(v), &number, NULL) == OK;
}

void
explain_types(struct explainer *ex, unsigned indent, const struct prefix *prefix,
    const struct ast_expr *expr)
{
	struct vm_rows rows;
	struct value a, b;

	if (expr->kind != EXPR_CALL || expr->call.n < 3 ||
	    compiled_find(ex->plan->compiled, expr->call.items[0]) != NULL ||
	    !subquery_terms(ex, prefix, expr, expr->call.items + 1, 2, &rows))
		return;
	a = rows.list.items[0].values[0];
	b = rows.list.items[0].values[1];
	if ((value_is_number(a) && is_number_text(ex, b)) ||
	    (value_is_number(b) && is_number_text(ex, a)))
		explain_line(ex, indent,
		    "hint: a number is compared with a string; convert the string with "
		    "to_number()");
}
