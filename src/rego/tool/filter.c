/* From expressions to UCAST. */
#include "rego/tool/filter.h"

#include <assert.h>

#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"

const struct filter_kind filter_kinds[FILTER__COUNT] = {
#define X(name, target, dialect, shown, abilities) \
	[FILTER_##name] = { target, dialect, shown, \
		"application/vnd.opa." target "." dialect "+json", \
		abilities },
#include "rego/tool/filter.def"
#undef X
};

/* Builtins that can be said: the first is the policy's, the second UCAST's. */
static const struct operation {
	const char *name, *says;
	const char
	    *mirrored; /* with its operands exchanged; NULL = it may not be */
	unsigned needs; /* ability */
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
operation_of(const struct ast_expr *expr)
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

/* -- variables that are columns --------------------------------------------- */

struct column {
	struct str var;
	struct ast_term *ref;
	size_t n; /* its places */
};

static bool
put_column(struct ast_visitor *visitor, struct ast_term *term)
{
	struct column *column = visitor->ctx;

	if (term->kind != TERM_VAR || !str_eq(term->var, column->var))
		return false;
	column->n++;
	*term = *column->ref;
	return true;
}

/* `x = input.a.b` as a column; false where it says something else. */
static bool
is_column(const struct ast_expr *expr, struct column *ret)
{
	struct ast_term *const *sides = expr->call.items + 1;

	const struct operation *operation;

	if (expr->kind != EXPR_CALL || expr->negated || expr->n_with > 0 ||
	    expr->call.n != 3)
		return false;
	operation = operation_of(expr);
	if (operation == NULL || strcmp(operation->says, "eq") != 0)
		return false;
	for (size_t i = 0; i < 2; i++) {
		if (sides[i]->kind != TERM_VAR || !is_input(sides[1 - i]))
			continue;
		*ret = (struct column){ sides[i]->var, sides[1 - i], 0 };
		return true;
	}
	return false;
}

/* `x = input.a.b; not x in [1]` says that there is a b: so does a condition for rows, of
 * which none holds for a column that is NULL. */
static void
put_columns(struct ast_body *body)
{
	for (size_t i = 0; i < body->n; i++) {
		struct column column;
		struct ast_visitor visitor = { .term = put_column,
			.ctx = &column };

		if (!is_column(body->exprs[i], &column))
			continue;
		for (size_t k = 0; k < body->n; k++)
			if (k != i)
				ast_walk_expr(&visitor, body->exprs[k]);
		if (column.n == 0)
			continue;
		body->n--;
		memmove(&body->exprs[i], &body->exprs[i + 1],
		    (body->n - i) * sizeof(body->exprs[0]));
		i--;
	}
}

/* -- can it be said? -------------------------------------------------------- */

struct checking {
	const enum filter_target *targets;
	size_t n;
	struct value mappings;
	const struct tool_rest *rest;
	struct rego_errors *errors;
	const struct ast_expr *expr; /* that is looked at */
};

static void refuse_at(struct checking *c, const struct ast_loc *loc,
    const char *fmt, ...) PRINTF_LIKE(3, 4);
#define refuse(c, ...) refuse_at(c, (c)->expr->loc, __VA_ARGS__)

static void
refuse_at(struct checking *c, const struct ast_loc *loc, const char *fmt, ...)
{
	struct buf text = { 0 };
	va_list ap;

	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	rego_error_add(c->errors, REGO_FRAGMENT, loc, "%s", buf_cstr(&text));
	buf_fini(&text);
}

/* What may mend the error that was added last. */
static void
advise(struct checking *c, const char *before, const char *what,
    const char *behind)
{
	struct buf json = { 0 };
	const char *text = arena_printf(c->errors->arena, "%s%s%s", before,
	    what, behind);

	buf_add_c(&json, "{\"details\":");
	value_to_json(value_string_c(text), 0, &json);
	buf_add_byte(&json, '}');
	rego_error_details(c->errors, text, buf_cstr(&json));
	buf_fini(&json);
}

/* Refuses it for each target that has not this ability: "WHAT: unsupported ...". */
static bool
is_able(struct checking *c, const struct ast_loc *loc, unsigned ability,
    const char *what, const char *feature)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < c->n; i++) {
		const struct filter_kind *kind = &filter_kinds[c->targets[i]];

		if ((kind->abilities & ability) == ability)
			continue;
		buf_add_c(&text, text.len > 0 ? "\n" : "");
		if (feature != NULL)
			buf_printf(&text, "unsupported feature \"%s\" for %s",
			    feature, kind->shown);
		else
			buf_printf(&text, "unsupported for %s", kind->shown);
	}
	if (text.len == 0)
		return true;
	refuse_at(c, loc, "%s: %s", what, buf_cstr(&text));
	buf_fini(&text);
	return false;
}

static const char *
expr_text(struct checking *c, const struct ast_expr *expr)
{
	struct buf text = { 0 };
	const char *ret;

	print_expr(expr, &text);
	ret = arena_strndup(c->errors->arena, text.data, text.len);
	buf_fini(&text);
	return ret;
}

/* Is `name` a column of a table that the mappings name? */
static bool
is_short(struct value mappings, const struct ast_term *name)
{
	if (name->kind != TERM_SCALAR || mappings.tag != VALUE_OBJECT)
		return false;
	for (size_t i = 0; i < mappings.len; i++) {
		struct value own = mappings.pairs[i].val;
		const struct value *column = own.tag != VALUE_OBJECT ?
		    NULL :
		    value_object_get(own, name->scalar);

		if (column != NULL && column->tag == VALUE_OBJECT &&
		    value_object_get_c(*column, "$table") != NULL)
			return true;
	}
	return false;
}

/* Constant names behind `input`, of something unknown? What else is left of the input is
 * no column. */
static bool
is_path(const struct checking *c, const struct ast_term *term)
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
check_operand(struct checking *c, const char *name, const struct ast_term *term)
{
	size_t n = term->list.n;

	if (term->kind == TERM_CALL) {
		refuse(c, "%s: nested call operand: %s", name,
		    print_term_kept(c->errors->arena, term));
		return false;
	}
	if (term->kind != TERM_REF ||
	    (is_path(c, term) &&
		(n == 3 ||
		    (n == 2 && is_short(c->mappings, term->list.items[1])))))
		return true;
	refuse(c, "%s: invalid ref operand: %s", name,
	    print_term_kept(c->errors->arena, term));
	return false;
}

static void
check_operands(struct checking *c, const struct operation *operation,
    const struct ast_term *left, const struct ast_term *right)
{
	bool both = is_input(left) && is_input(right);
	bool any = is_input(left) || is_input(right);

	if (!check_operand(c, operation->name, left) ||
	    !check_operand(c, operation->name, right) ||
	    (both &&
		!is_able(c, c->expr->call.items[0]->loc, FILTER_FIELDS,
		    "reference to field", "field-ref")))
		return;
	if (operation->mirrored == NULL) {
		if (!is_input(left) || right->kind == TERM_VAR)
			refuse(c, "rhs of %s must be known", operation->name);
	} else if (any &&
	    (left->kind == TERM_SCALAR || right->kind == TERM_SCALAR || both)) {
		return;
	} else if ((left->kind == TERM_VAR || right->kind == TERM_VAR) &&
	    strcmp(operation->says, "eq") == 0) {
		if (is_able(c, NULL, FILTER_EXISTS, "existence of field",
			"existence-ref") &&
		    !any)
			refuse(c, "both rhs and lhs non-scalar/non-ground");
	} else {
		refuse(c, "both rhs and lhs non-scalar/non-ground");
	}
}

static void
check_call(struct checking *c, const struct ast_expr *expr)
{
	const struct operation *operation = operation_of(expr);
	const struct ast_term *called = expr->call.items[0];
	const char *name = print_term_kept(c->errors->arena, called);

	if (operation != NULL && expr->call.n == 3) {
		if (is_able(c, called->loc, operation->needs,
			arena_printf(c->errors->arena, "invalid builtin `%s`",
			    operation->needs == FILTER_IN ? "in" : name),
			NULL))
			check_operands(c, operation, expr->call.items[1],
			    expr->call.items[2]);
	} else if (strcmp(name, "internal.member_3") == 0) {
		refuse_at(c, called->loc, "invalid use of \"... in ...\"");
	} else if (called->kind == TERM_REF &&
	    ast_is_var(called->list.items[0], "data")) {
		refuse(c, "invalid data reference \"%s\"", expr_text(c, expr));
		advise(c, "has function \"", name, "(...)\" an `else`?");
	} else {
		refuse_at(c, called->loc, "invalid builtin `%s`", name);
	}
}

static void
check_expr(struct checking *c, const struct ast_expr *expr)
{
	const char *text;

	c->expr = expr;
	if (expr->negated && expr->kind != EXPR_CALL) {
		refuse(c, "\"not\" not permitted");
	} else if (expr->n_with > 0) {
		refuse(c, "\"with\" not permitted");
	} else if (expr->kind == EXPR_EVERY) {
		refuse(c, "\"every\" not permitted");
	} else if (expr->kind == EXPR_CALL) {
		if (expr->negated)
			IGNORE_RESULT(is_able(c, expr->loc, FILTER_NOT,
			    "\"not\" not permitted", "not"));
		check_call(c, expr);
	} else {
		text = expr_text(c, expr);
		if (expr->kind == EXPR_TERM && expr->term->kind == TERM_REF &&
		    ast_is_var(expr->term->list.items[0], "data")) {
			refuse(c, "invalid data reference \"%s\"", text);
			advise(c, "has rule \"", text, "\" an `else`?");
		} else {
			refuse(c, "invalid statement \"%s\"", text);
			advise(c, "try `", text, " != false`");
		}
	}
}

enum err
filter_check(struct tool_rest *rest, const enum filter_target *targets,
    size_t n, struct value mappings, struct rego_errors *errors)
{
	struct checking c = { targets, n, mappings, rest, errors, NULL };
	size_t before = errors->list.n;

	for (size_t i = 0; i < rest->queries.list.n; i++) {
		struct ast_body *body = &rest->queries.list.items[i].body;

		put_columns(body);
		for (size_t k = 0; k < body->n; k++)
			check_expr(&c, body->exprs[k]);
	}
	if (errors->list.n > before && rest->crowded) {
		errors->list.n = before;
		errors->limit_reached = false;
		refuse_at(&c, NULL, "more than %d conditions of which one must "
		    "hold: say `column in list` where `some` runs through one",
		    PARTIAL_QUERIES_MAX);
	}
	return errors->list.n == before ? OK : ERR_INVAL;
}

/* -- names ------------------------------------------------------------------ */

struct writing {
	struct arena *arena;
	struct value mappings; /* of this target */
	struct diag *diag;
};

/* A text that an object has, or what was there before. */
static void
take_name(const struct value *object, struct str key, struct str *name)
{
	const struct value *v = object == NULL ?
	    NULL :
	    value_object_get(*object, value_string(key));

	if (v != NULL && v->tag == VALUE_STRING)
		*name = value_str(*v);
}

static const struct value *
names_of(struct value mappings, struct str table)
{
	const struct value *own = mappings.tag != VALUE_OBJECT ?
	    NULL :
	    value_object_get(mappings, value_string(table));

	return own != NULL && own->tag == VALUE_OBJECT ? own : NULL;
}

/* input.fruits.name as "fruits.name", or as the mappings have it. */
static struct value
field_of(struct writing *w, const struct ast_term *ref)
{
	struct str table, column = STR("");
	struct str own, name;

	table = value_str(ref->list.items[1]->scalar);
	if (ref->list.n == 3) {
		column = value_str(ref->list.items[2]->scalar);
	} else {
		own = STR("");
		take_name(names_of(w->mappings, table), STR("$table"), &own);
		column = table;
		table = own;
	}
	own = table;
	name = column;
	take_name(names_of(w->mappings, table), STR("$self"), &own);
	take_name(names_of(w->mappings, table), column, &name);
	return value_string_c(arena_printf(w->arena, STR_FMT "." STR_FMT,
	    STR_ARG(own), STR_ARG(name)));
}

/* -- trees ------------------------------------------------------------------ */

static struct value
node(struct writing *w, const char *type, const char *operator,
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

/* A constant as JSON; another column as {"field": NAME}. */
static MUST_CHECK enum err
operand(struct writing *w, const struct ast_term *term, struct value *ret)
{
	struct value_pair *pair;
	struct value v;

	if (is_input(term)) {
		pair = arena_alloc(w->arena, sizeof(*pair));
		*pair = (struct value_pair){ value_string_c("field"),
			field_of(w, term) };
		*ret = value_object_sorted(pair, 1);
		return OK;
	}
	if (term_to_value(w->arena, term, &v) != OK)
		return err_set(w->diag, ERR_UNSUPPORTED,
		    "a value is no constant");
	*ret = value_to_json_value(w->arena, v);
	return OK;
}

static MUST_CHECK enum err
write_expr(struct writing *w, const struct ast_expr *expr, struct value *ret)
{
	const struct operation *operation = operation_of(expr);
	const struct ast_term *left = expr->call.items[1];
	const struct ast_term *right = expr->call.items[2];
	struct value *inner;
	const char *says;
	enum err e = OK;

	assert(operation != NULL); /* filter_check has seen it */
	says = operation->says;
	if (!is_input(left)) {
		const struct ast_term *other = left;

		left = right;
		right = other;
		says = operation->mirrored;
	}
	inner = arena_alloc(w->arena, sizeof(*inner));
	*inner = VALUE_NIL;
	if (right->kind == TERM_VAR)
		says = "ne"; /* than nothing: it is there */
	else
		e = operand(w, right, inner);
	/* An object would be read as the name of a column. */
	if (e == OK && operation->needs == FILTER_IN && inner->tag != VALUE_ARRAY)
		return err_set(w->diag, ERR_UNSUPPORTED,
		    "field operator 'in' requires collection argument");
	*inner = node(w, "field", says, field_of(w, left), *inner);
	*ret = expr->negated ?
	    node(w, "compound", "not", VALUE_UNDEF, value_array(inner, 1)) :
	    *inner;
	return e;
}

static MUST_CHECK enum err
write_body(struct writing *w, const struct ast_body *body, struct value *ret)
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

/* {} where one of the queries always holds. */
static MUST_CHECK enum err
write_all(struct writing *w, const struct rest_parts *queries,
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

/* -- the whole -------------------------------------------------------------- */

/* Every name is a text; where it is an object it may be of another target. */
static MUST_CHECK enum err
check_mappings(struct value mappings, struct diag *diag)
{
	for (size_t i = 0; i < mappings.len; i++) {
		struct value own = mappings.pairs[i].val;

		for (size_t k = 0; own.tag == VALUE_OBJECT && k < own.len;
		     k++) {
			struct value key = own.pairs[k].key;
			struct value name = own.pairs[k].val;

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

/* The dialect's own, else the target's, else all. */
static MUST_CHECK enum err
find_mappings(struct value all, const struct filter_kind *kind,
    struct value *ret, struct diag *diag)
{
	const char *const names[] = { kind->dialect, kind->target };

	*ret = all;
	for (size_t i = 0; all.tag == VALUE_OBJECT && i < ARRAY_LEN(names);
	     i++) {
		const struct value *own = value_object_get_c(all, names[i]);

		if (own == NULL || own->tag == VALUE_NULL)
			continue;
		if (own->tag != VALUE_OBJECT)
			return err_set(diag, ERR_INVAL,
			    "mappings: invalid "
			    "mappings for %s %s",
			    i == 0 ? "dialect" : "target", names[i]);
		*ret = *own;
		break;
	}
	return ret->tag == VALUE_OBJECT ? check_mappings(*ret, diag) : OK;
}

enum err
filter_write(const struct tool_rest *rest, enum filter_target target,
    struct value mappings, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	const struct filter_kind *kind = &filter_kinds[target];
	struct writing w = { .arena = arena, .diag = diag };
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
