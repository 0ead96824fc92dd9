/* Validates residual queries for data filtering and translates them to UCAST. */
#include "rego/tool/data_filter.h"

#include <assert.h>

#include "rego/compile/compile.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"

const struct filter_kind filter_kinds[FILTER__COUNT] = {
#define X(name, target, dialect, display_name, features) \
	[FILTER_##name] = { target, dialect, display_name, \
		"application/vnd.opa." target "." dialect "+json", \
		features },
#include "rego/tool/data_filter_targets.def"
#undef X
};

/* The builtins that a filter can express, with their Rego and UCAST names. */
static const struct operation {
	const char *name, *ucast_name;
	const char
	    *mirrored; /* the operator for swapped operands; NULL if they cannot be swapped */
	unsigned feature; /* the required FILTER_* feature */
} operations[] = {
	{ "equal", "eq", "eq", 0 },
	{ "eq", "eq", "eq", 0 },
	{ "neq", "ne", "ne", 0 },
	{ "lt", "lt", "gt", 0 },
	{ "lte", "lte", "gte", 0 },
	{ "gt", "gt", "lt", 0 },
	{ "gte", "gte", "lte", 0 },
	{ "internal.member_2", "in", NULL, FILTER_IN },
	{ "startswith", "startswith", NULL, FILTER_LIKE },
	{ "endswith", "endswith", NULL, FILTER_LIKE },
	{ "contains", "contains", NULL, FILTER_LIKE },
};

static const struct operation *
find_operation(const struct ast_expr *expr)
{
	struct buf name = { 0 };
	const struct operation *ret = NULL;

	print_term(expr->call.items[0], &name);
	for (size_t i = 0; i < ARRAY_LEN(operations) && ret == NULL; i++)
		if (str_eq_c(buf_str(&name), operations[i].name))
			ret = &operations[i];
	buf_fini(&name);
	return ret;
}

static bool
is_input(const struct ast_term *term)
{
	return term->kind == TERM_REF &&
	    ast_is_var(term->list.items[0], "input");
}

/* -- variables bound to columns -- */

struct column {
	struct str var;
	struct ast_term *ref;
	size_t n; /* number of occurrences replaced */
};

static bool
substitute_column(struct ast_visitor *visitor, struct ast_term *term)
{
	struct column *column = visitor->ctx;

	if (term->kind != TERM_VAR || !str_eq(term->var, column->var))
		return false;
	column->n++;
	*term = *column->ref;
	return true;
}

/* Returns true, and fills `ret`, if the expression has the form `x = input.a.b`. */
static bool
is_column(const struct ast_expr *expr, struct column *ret)
{
	struct ast_term *const *sides = expr->call.items + 1;

	const struct operation *operation;

	if (expr->kind != EXPR_CALL || expr->negated || expr->n_with > 0 ||
	    expr->call.n != 3)
		return false;
	operation = find_operation(expr);
	if (operation == NULL || strcmp(operation->ucast_name, "eq") != 0)
		return false;
	for (size_t i = 0; i < 2; i++) {
		if (sides[i]->kind != TERM_VAR || !is_input(sides[1 - i]))
			continue;
		*ret = (struct column){ sides[i]->var, sides[1 - i], 0 };
		return true;
	}
	return false;
}

/* Returns true if the column is an operand of a condition that is not negated. */
static bool
requires_column(const struct ast_body *body, const struct ast_term *column)
{
	for (size_t i = 0; i < body->n; i++) {
		const struct ast_expr *expr = body->exprs[i];

		if (expr->kind != EXPR_CALL || expr->negated)
			continue;
		for (size_t k = 1; k < expr->call.n; k++)
			if (term_eq(expr->call.items[k], column))
				return true;
	}
	return false;
}

/* Replaces variables with the columns that they are bound to, and drops the
 * bindings. In `x = input.a.b; not x in [1]` only the binding requires b to
 * exist, so it moves to the end as an existence check. */
static void
substitute_columns(struct ast_body *body)
{
	for (size_t i = 0; i < body->n; i++) {
		struct ast_expr *binding = body->exprs[i];
		struct column column;
		struct ast_visitor visitor = { .term = substitute_column,
			.ctx = &column };

		if (!is_column(binding, &column))
			continue;
		for (size_t k = 0; k < body->n; k++)
			if (k != i)
				ast_walk_expr(&visitor, body->exprs[k]);
		if (column.n == 0)
			continue;
		body->n--;
		memmove(&body->exprs[i], &body->exprs[i + 1],
		    (body->n - i) * sizeof(body->exprs[0]));
		if (!requires_column(body, column.ref))
			body->exprs[body->n++] = binding;
		i--;
	}
}

/* -- validation -- */

struct checker {
	const enum filter_target *targets;
	size_t n;
	struct value mappings;
	const struct tool_residual *rest;
	struct rego_errors *errors;
	const struct ast_expr *expr; /* the expression being checked */
};

static void reject_at(struct checker *c, const struct ast_loc *loc,
    const char *fmt, ...) PRINTF_LIKE(3, 4);
#define reject(c, ...) reject_at(c, (c)->expr->loc, __VA_ARGS__)

static void
reject_at(struct checker *c, const struct ast_loc *loc, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	rego_error_add(c->errors, REGO_FRAGMENT, loc, "%s", buf_cstr(&text));
	buf_fini(&text);
}

/* Attaches a hint to the most recent error. */
static void
add_hint(struct checker *c, const char *prefix, const char *subject,
    const char *suffix)
{
	struct buf json = { 0 };
	const char *text = arena_printf(c->errors->arena, "%s%s%s", prefix,
	    subject, suffix);

	buf_add_c(&json, "{\"details\":");
	value_to_json(value_string_c(text), 0, &json);
	buf_add_byte(&json, '}');
	rego_error_details(c->errors, text, buf_cstr(&json));
	buf_fini(&json);
}

/* Returns true if every target has the feature. Otherwise adds the error
 * "SUBJECT: unsupported ...". */
static bool
require_feature(struct checker *c, const struct ast_loc *loc, unsigned required,
    const char *subject, const char *feature_name)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < c->n; i++) {
		const struct filter_kind *kind = &filter_kinds[c->targets[i]];

		if ((kind->features & required) == required)
			continue;
		buf_add_c(&text, text.len > 0 ? "\n" : "");
		if (feature_name != NULL)
			buf_printf(&text, "unsupported feature \"%s\" for %s",
			    feature_name, kind->display_name);
		else
			buf_printf(&text, "unsupported for %s", kind->display_name);
	}
	if (text.len == 0)
		return true;
	reject_at(c, loc, "%s: %s", subject, buf_cstr(&text));
	buf_fini(&text);
	return false;
}

static const char *
expr_text(struct checker *c, const struct ast_expr *expr)
{
	struct buf text = { 0 };
	const char *ret;

	print_expr(expr, &text);
	ret = arena_strndup(c->errors->arena, text.data, text.len);
	buf_fini(&text);
	return ret;
}

/* Returns true if `name` is a column whose table the mappings specify with "$table". */
static bool
is_short_column(struct value mappings, const struct ast_term *name)
{
	if (name->kind != TERM_SCALAR || mappings.tag != VALUE_OBJECT)
		return false;
	for (size_t i = 0; i < mappings.len; i++) {
		struct value mapped = mappings.pairs[i].val;
		const struct value *column = mapped.tag != VALUE_OBJECT ?
		    NULL :
		    value_object_get(mapped, name->scalar);

		if (column != NULL && column->tag == VALUE_OBJECT &&
		    value_object_get_c(*column, "$table") != NULL)
			return true;
	}
	return false;
}

/* Returns true if the term is a constant path below an unknown part of the
 * input. No other ref can be a column. */
static bool
is_path(const struct checker *c, const struct ast_term *term)
{
	bool unknown = false;

	for (size_t i = 0; i < c->rest->n_unknowns; i++)
		unknown |= partial_ref_is_below(&term->list, &c->rest->unknowns[i]);
	for (size_t i = 1; i < term->list.n; i++)
		if (term->list.items[i]->kind != TERM_SCALAR ||
		    term->list.items[i]->scalar.tag != VALUE_STRING)
			return false;
	return unknown && is_input(term);
}

static bool
check_operand(struct checker *c, const char *name, const struct ast_term *term)
{
	size_t n = term->list.n;

	if (term->kind == TERM_CALL) {
		reject(c, "%s: nested call operand: %s", name,
		    print_term_to_arena(c->errors->arena, term));
		return false;
	}
	if (term->kind != TERM_REF ||
	    (is_path(c, term) &&
		(n == 3 ||
		    (n == 2 && is_short_column(c->mappings, term->list.items[1])))))
		return true;
	reject(c, "%s: invalid ref operand: %s", name,
	    print_term_to_arena(c->errors->arena, term));
	return false;
}

static void
check_operands(struct checker *c, const struct operation *operation,
    const struct ast_term *left, const struct ast_term *right)
{
	bool both = is_input(left) && is_input(right);
	bool any = is_input(left) || is_input(right);

	if (!check_operand(c, operation->name, left) ||
	    !check_operand(c, operation->name, right) ||
	    (both &&
		!require_feature(c, c->expr->call.items[0]->loc, FILTER_FIELDS,
		    "reference to field", "field-ref")))
		return;
	if (operation->mirrored == NULL) {
		if (!is_input(left) || right->kind == TERM_VAR)
			reject(c, "rhs of %s must be known", operation->name);
	} else if (any &&
	    (left->kind == TERM_SCALAR || right->kind == TERM_SCALAR || both)) {
		return;
	} else if ((left->kind == TERM_VAR || right->kind == TERM_VAR) &&
	    strcmp(operation->ucast_name, "eq") == 0) {
		if (require_feature(c, NULL, FILTER_EXISTS, "existence of field",
			"existence-ref") &&
		    !any)
			reject(c, "both rhs and lhs non-scalar/non-ground");
	} else {
		reject(c, "both rhs and lhs non-scalar/non-ground");
	}
}

static void
check_call(struct checker *c, const struct ast_expr *expr)
{
	const struct operation *operation = find_operation(expr);
	const struct ast_term *called = expr->call.items[0];
	const char *name = print_term_to_arena(c->errors->arena, called);

	if (operation != NULL && expr->call.n == 3) {
		if (require_feature(c, called->loc, operation->feature,
			arena_printf(c->errors->arena, "invalid builtin `%s`",
			    operation->feature == FILTER_IN ? "in" : name),
			NULL))
			check_operands(c, operation, expr->call.items[1],
			    expr->call.items[2]);
	} else if (strcmp(name, "internal.member_3") == 0) {
		reject_at(c, called->loc, "invalid use of \"... in ...\"");
	} else if (called->kind == TERM_REF &&
	    ast_is_var(called->list.items[0], "data")) {
		reject(c, "invalid data reference \"%s\"", expr_text(c, expr));
		add_hint(c, "has function \"", name, "(...)\" an `else`?");
	} else {
		reject_at(c, called->loc, "invalid builtin `%s`", name);
	}
}

static void
check_expr(struct checker *c, const struct ast_expr *expr)
{
	const char *text;

	c->expr = expr;
	if (expr->negated && expr->kind != EXPR_CALL) {
		reject(c, "\"not\" not permitted");
	} else if (expr->n_with > 0) {
		reject(c, "\"with\" not permitted");
	} else if (expr->kind == EXPR_EVERY) {
		reject(c, "\"every\" not permitted");
	} else if (expr->kind == EXPR_CALL) {
		if (expr->negated)
			IGNORE_RESULT(require_feature(c, expr->loc, FILTER_NOT,
			    "\"not\" not permitted", "not"));
		check_call(c, expr);
	} else {
		text = expr_text(c, expr);
		if (expr->kind == EXPR_TERM && expr->term->kind == TERM_REF &&
		    ast_is_var(expr->term->list.items[0], "data")) {
			reject(c, "invalid data reference \"%s\"", text);
			add_hint(c, "has rule \"", text, "\" an `else`?");
		} else {
			reject(c, "invalid statement \"%s\"", text);
			add_hint(c, "try `", text, " != false`");
		}
	}
}

enum err
filter_check(struct tool_residual *rest, const enum filter_target *targets,
    size_t n, struct value mappings, struct rego_errors *errors)
{
	struct checker c = { targets, n, mappings, rest, errors, NULL };
	size_t before = errors->list.n;

	for (size_t i = 0; i < rest->queries.list.n; i++) {
		struct ast_body *body = &rest->queries.list.items[i].body;

		substitute_columns(body);
		for (size_t k = 0; k < body->n; k++)
			check_expr(&c, body->exprs[k]);
	}
	if (errors->list.n > before && rest->too_many_queries) {
		errors->list.n = before;
		errors->limit_reached = false;
		reject_at(&c, NULL, "the filter has more than %d alternatives: "
		    "use `column in list` instead of iterating over the list "
		    "with `some`",
		    PARTIAL_QUERIES_MAX);
	}
	return errors->list.n == before ? OK : ERR_INVAL;
}

/* -- table and column names -- */

struct writer {
	struct arena *arena;
	struct value mappings; /* for the current target */
	struct diag *diag;
};

/* Sets `*name` to the string that `object` has for `key`, if there is one. */
static void
apply_mapping(const struct value *object, struct str key, struct str *name)
{
	const struct value *v = object == NULL ?
	    NULL :
	    value_object_get(*object, value_string(key));

	if (v != NULL && v->tag == VALUE_STRING)
		*name = value_str(*v);
}

static const struct value *
table_mappings(struct value mappings, struct str table)
{
	const struct value *mapped = mappings.tag != VALUE_OBJECT ?
	    NULL :
	    value_object_get(mappings, value_string(table));

	return mapped != NULL && mapped->tag == VALUE_OBJECT ? mapped : NULL;
}

/* Returns the column name for a ref after applying the mappings, for example
 * "fruits.name" for input.fruits.name. */
static struct value
column_name(struct writer *w, const struct ast_term *ref)
{
	struct str table, column = STR("");
	struct str mapped, name;

	table = value_str(ref->list.items[1]->scalar);
	if (ref->list.n == 3) {
		column = value_str(ref->list.items[2]->scalar);
	} else {
		mapped = STR("");
		apply_mapping(table_mappings(w->mappings, table), STR("$table"),
		    &mapped);
		column = table;
		table = mapped;
	}
	mapped = table;
	name = column;
	apply_mapping(table_mappings(w->mappings, table), STR("$self"), &mapped);
	apply_mapping(table_mappings(w->mappings, table), column, &name);
	return value_string_c(arena_printf(w->arena, STR_FMT "." STR_FMT,
	    STR_ARG(mapped), STR_ARG(name)));
}

/* -- UCAST nodes -- */

static struct value
node(struct writer *w, const char *type, const char *operator,
    struct value field, struct value value)
{
	struct value_pair *pairs = arena_array(w->arena, 4, sizeof(*pairs));
	size_t n = 0;

	if (value_defined(field))
		pairs[n++] = (struct value_pair){ value_string_c("field"),
			field };
	pairs[n++] = (struct value_pair){ value_string_c("operator"),
		value_string_c(operator) };
	pairs[n++] = (struct value_pair){ value_string_c("type"),
		value_string_c(type) };
	pairs[n++] = (struct value_pair){ value_string_c("value"), value };
	return value_object_sorted(pairs, n);
}

/* Converts an operand: a constant to JSON, a column to {"field": NAME}. */
static MUST_CHECK enum err
operand(struct writer *w, const struct ast_term *term, struct value *ret)
{
	struct value_pair *pair;
	struct value v;

	if (is_input(term)) {
		pair = arena_alloc(w->arena, sizeof(*pair));
		*pair = (struct value_pair){ value_string_c("field"),
			column_name(w, term) };
		*ret = value_object_sorted(pair, 1);
		return OK;
	}
	if (term_to_value(w->arena, term, &v) != OK)
		return err_set(w->diag, ERR_UNSUPPORTED,
		    "operand is not a constant");
	*ret = value_to_json_value(w->arena, v);
	return OK;
}

static MUST_CHECK enum err
write_expr(struct writer *w, const struct ast_expr *expr, struct value *ret)
{
	const struct operation *operation = find_operation(expr);
	const struct ast_term *left = expr->call.items[1];
	const struct ast_term *right = expr->call.items[2];
	struct value *inner;
	const char *ucast_name;
	enum err e = OK;

	assert(operation != NULL); /* ensured by filter_check() */
	ucast_name = operation->ucast_name;
	if (!is_input(left)) {
		const struct ast_term *other = left;

		left = right;
		right = other;
		ucast_name = operation->mirrored;
	}
	inner = arena_alloc(w->arena, sizeof(*inner));
	*inner = VALUE_NIL;
	if (right->kind == TERM_VAR)
		ucast_name = "ne"; /* the column exists: it is not null */
	else
		e = operand(w, right, inner);
	/* An object operand would be mistaken for a column reference. */
	if (e == OK && operation->feature == FILTER_IN && inner->tag != VALUE_ARRAY)
		return err_set(w->diag, ERR_UNSUPPORTED,
		    "field operator 'in' requires collection argument");
	*inner = node(w, "field", ucast_name, column_name(w, left), *inner);
	*ret = expr->negated ?
	    node(w, "compound", "not", VALUE_UNDEF, value_array(inner, 1)) :
	    *inner;
	return e;
}

static MUST_CHECK enum err
write_body(struct writer *w, const struct ast_body *body, struct value *ret)
{
	struct value *list = arena_array(w->arena, body->n, sizeof(*list));
	enum err e = OK;

	for (size_t i = 0; i < body->n && e == OK; i++)
		e = write_expr(w, body->exprs[i], &list[i]);
	*ret = body->n == 1 ?
	    list[0] :
	    node(w, "compound", "and", VALUE_UNDEF, value_array(list, body->n));
	return e;
}

/* Builds the disjunction of all queries, or {} if one of them is always true. */
static MUST_CHECK enum err
write_all(struct writer *w, const struct residual_parts *queries,
    struct value *ret)
{
	size_t n = queries->list.n;
	struct value *list = arena_array(w->arena, n, sizeof(*list));
	enum err e = OK;

	*ret = value_object_from(NULL, 0);
	for (size_t i = 0; i < n; i++)
		if (queries->list.items[i].body.n == 0)
			return OK;
	for (size_t i = 0; i < n && e == OK; i++)
		e = write_body(w, &queries->list.items[i].body, &list[i]);
	*ret = n == 1 ?
	    list[0] :
	    node(w, "compound", "or", VALUE_UNDEF, value_array(list, n));
	return e;
}

/* -- mappings and entry point -- */

/* Checks that every mapped name is a string. Objects are accepted too, because
 * they may be the mappings of another target. */
static MUST_CHECK enum err
check_mappings(struct value mappings, struct diag *diag)
{
	for (size_t i = 0; i < mappings.len; i++) {
		struct value mapped = mappings.pairs[i].val;

		for (size_t k = 0; mapped.tag == VALUE_OBJECT && k < mapped.len;
		     k++) {
			struct value key = mapped.pairs[k].key;
			struct value name = mapped.pairs[k].val;

			if (name.tag != VALUE_STRING &&
			    (name.tag != VALUE_OBJECT ||
				value_str(key).p[0] == '$'))
				return err_set(diag, ERR_INVAL,
				    "mappings: "
				    "invalid mappings: " STR_FMT "." STR_FMT
				    ": expected string, got %s",
				    STR_ARG(value_str(mappings.pairs[i].key)),
				    STR_ARG(value_str(key)),
				    value_type_name(name));
		}
	}
	return OK;
}

/* Selects the mappings for the dialect, else those for the target, else the
 * top-level ones. */
static MUST_CHECK enum err
find_mappings(struct value all, const struct filter_kind *kind,
    struct value *ret, struct diag *diag)
{
	const char *const names[] = { kind->dialect, kind->target };

	*ret = all;
	for (size_t i = 0; all.tag == VALUE_OBJECT && i < ARRAY_LEN(names);
	     i++) {
		const struct value *mapped = value_object_get_c(all, names[i]);

		if (mapped == NULL || mapped->tag == VALUE_NULL)
			continue;
		if (mapped->tag != VALUE_OBJECT)
			return err_set(diag, ERR_INVAL,
			    "mappings: invalid "
			    "mappings for %s %s",
			    i == 0 ? "dialect" : "target", names[i]);
		*ret = *mapped;
		break;
	}
	return ret->tag == VALUE_OBJECT ? check_mappings(*ret, diag) : OK;
}

enum err
filter_write(const struct tool_residual *rest, enum filter_target target,
    struct value mappings, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	const struct filter_kind *kind = &filter_kinds[target];
	struct writer w = { .arena = arena, .diag = diag };
	struct buf sql = { 0 };
	struct value tree;
	enum err e;

	*ret = VALUE_UNDEF;
	if (rest->queries.list.n == 0)
		return OK;
	e = find_mappings(mappings, kind, &w.mappings, diag);
	if (e == OK)
		e = write_all(&w, &rest->queries, &tree);
	if (e != OK || strcmp(kind->target, "sql") != 0) {
		*ret = tree;
		return e;
	}
	if (tree.len > 0) {
		buf_add_c(&sql, "WHERE ");
		e = filter_sql(tree, target, &sql, diag);
	}
	*ret = value_string(str_from(arena_strndup(arena, buf_str(&sql).p,
					 sql.len),
	    sql.len));
	buf_fini(&sql);
	return e;
}
