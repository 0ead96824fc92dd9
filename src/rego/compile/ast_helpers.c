/* Helpers that construct, compare and print AST nodes for the compiler stages. */
#include "rego/compile/internal.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/print.h"

static struct ast_term *
term_new(struct compiler *c, enum ast_term_kind kind, const struct ast_loc *loc)
{
	struct ast_term *term = ast_new_term(c->arena, kind);

	if (loc != NULL)
		term->loc = loc;
	return term;
}

struct ast_term *
make_var(struct compiler *c, struct str var, const struct ast_loc *loc)
{
	struct ast_term *term = term_new(c, TERM_VAR, loc);

	term->var = var;
	return term;
}

struct ast_term *
make_string(struct compiler *c, struct str s, const struct ast_loc *loc)
{
	struct ast_term *term = term_new(c, TERM_SCALAR, loc);

	term->scalar = value_string(s);
	return term;
}

struct ast_term *
make_true(struct compiler *c, const struct ast_loc *loc)
{
	struct ast_term *term = term_new(c, TERM_SCALAR, loc);

	term->scalar = value_bool(true);
	return term;
}

struct ast_term *
make_operator(struct compiler *c, struct str name, const struct ast_loc *loc)
{
	struct ast_term *ref = term_new(c, TERM_REF, loc);
	struct ast_term *var = make_var(c, name, loc);

	ref->list = make_list(c, &var, 1);
	return ref;
}

/* Allocates from the arena's side block, which avoids alignment padding. */
static struct ast_term **
list_new(struct compiler *c, size_t n)
{
	return arena_alloc_back(c->arena, n * sizeof(struct ast_term *));
}

struct ast_list
make_list(struct compiler *c, struct ast_term *const *items, size_t n)
{
	struct ast_list list = { .n = n };

	list.items = list_new(c, n);
	for (size_t i = 0; i < n; i++)
		list.items[i] = items[i];
	return list;
}

void
list_append(struct compiler *c, struct ast_list *list, struct ast_term *item)
{
	struct ast_term **items = list_new(c, list->n + 1);

	for (size_t i = 0; i < list->n; i++)
		items[i] = list->items[i];
	items[list->n] = item;
	list->items = items;
	list->n++;
}

static struct ast_expr *
expr_new(struct compiler *c, enum ast_expr_kind kind, const struct ast_loc *loc)
{
	struct ast_expr *expr = ast_new_expr(c->arena, kind);

	expr->loc = loc;
	return expr;
}

struct ast_expr *
expr_of_term(struct compiler *c, struct ast_term *term)
{
	struct ast_expr *expr = expr_new(c, EXPR_TERM, term->loc);

	expr->term = term;
	return expr;
}

struct ast_expr *
expr_eq(struct compiler *c, struct ast_term *left, struct ast_term *right,
    const struct ast_loc *loc)
{
	struct ast_expr *expr = expr_new(c, EXPR_CALL, loc);

	if (c->eq == NULL)
		c->eq = make_operator(c, STR("eq"), NULL);
	expr->call = make_list(c, (struct ast_term *[]){ c->eq, left, right }, 3);
	return expr;
}

struct ast_expr *
expr_capture(struct compiler *c, struct ast_term *term)
{
	struct ast_term *var = make_var(c, var_gen_new(&c->gen), term->loc);
	struct ast_expr *expr = expr_eq(c, var, term, term->loc);

	expr->generated = true;
	return expr;
}

void
body_set(struct compiler *c, struct ast_body *body, const struct exprs *exprs)
{
	size_t n = exprs->list.n;

	if (n > body->n)
		body->exprs = arena_alloc_back(c->arena, n * sizeof(*body->exprs));
	body->n = n;
	for (size_t i = 0; i < n; i++) {
		body->exprs[i] = exprs->list.items[i];
		body->exprs[i]->index = (unsigned)i;
	}
}

struct ast_body
body_of_expr(struct compiler *c, struct ast_expr *expr)
{
	expr->index = 0;
	return (struct ast_body){ arena_memdup(c->arena, &expr, sizeof(expr)), 1 };
}

static bool
is_lone_true(const struct ast_body *body)
{
	return body->n == 1 && body->exprs[0]->kind == EXPR_TERM &&
	    body->exprs[0]->term->kind == TERM_SCALAR &&
	    body->exprs[0]->term->scalar.tag == VALUE_TRUE;
}

void
body_extend_all(struct compiler *c, struct ast_body *body, const struct exprs *extra)
{
	struct exprs all = { 0 };

	if (extra->list.n == 0)
		return;
	for (size_t i = is_lone_true(body); i < body->n; i++)
		exprs_add(c, &all, body->exprs[i]);
	for (size_t i = 0; i < extra->list.n; i++)
		exprs_add(c, &all, extra->list.items[i]);
	body_set(c, body, &all);
}

void
body_extend(struct compiler *c, struct ast_body *body, struct ast_expr *expr)
{
	body_extend_all(c, body, &(struct exprs){ { &expr, 1, 1 } });
}

bool
expr_is_assign(const struct ast_expr *expr)
{
	return expr_is(expr, "assign") && expr->call.n == 3;
}

void
expr_to_eq(struct ast_expr *expr)
{
	struct ast_list *name = &expr->call.items[0]->list;

	name->items[0]->var = STR("eq");
	name->n = 1;
}

void
root_var_to_ref(struct compiler *c, struct ast_term *term)
{
	struct ast_term *var = arena_memdup(c->arena, term, sizeof(*term));

	term->kind = TERM_REF;
	term->list = make_list(c, &var, 1);
}

void
root_vars(struct compiler *c, struct var_set *set)
{
	(void)var_set_add(c->scratch, set, STR("data"));
	(void)var_set_add(c->scratch, set, STR("input"));
}

bool
term_is_root_doc(const struct ast_term *term)
{
	return term->kind == TERM_REF && term->list.n == 1 &&
	    term->list.items[0]->kind == TERM_VAR && var_is_root(term->list.items[0]->var);
}

static bool
find_non_constant(struct ast_visitor *visitor, struct ast_term *term)
{
	bool *found = visitor->ctx;

	if (term->kind == TERM_VAR || term->kind == TERM_REF || term->kind == TERM_CALL ||
	    term->kind == TERM_TEMPLATE || ast_is_comp(term))
		*found = true;
	return *found;
}

bool
term_is_constant(const struct ast_term *term)
{
	bool found = false;
	struct ast_visitor visitor = {
		.term = find_non_constant, .ctx = &found, .no_constants = true
	};

	if (ast_is_constant(term))
		return true;
	ast_walk_term(&visitor, (struct ast_term *)term);
	return !found;
}

static bool
find_eval(struct ast_visitor *visitor, struct ast_term *term)
{
	bool *found = visitor->ctx;

	if (term->kind == TERM_REF || ast_is_comp(term))
		*found = true;
	return *found;
}

bool
term_has_eval(struct ast_term *term)
{
	bool found = false;
	struct ast_visitor visitor = { .term = find_eval, .ctx = &found, .no_constants = true };

	if (term != NULL)
		ast_walk_term(&visitor, term);
	return found;
}

static bool
list_eq(const struct ast_list *a, const struct ast_list *b)
{
	if (a->n != b->n)
		return false;
	for (size_t i = 0; i < a->n; i++) {
		if (!term_eq(a->items[i], b->items[i]))
			return false;
	}
	return true;
}

bool
term_eq(const struct ast_term *a, const struct ast_term *b)
{
	if (a->kind != b->kind)
		return false;
	switch (a->kind) {
	case TERM_SCALAR:
		return value_eq(a->scalar, b->scalar);
	case TERM_VAR:
		return str_eq(a->var, b->var);
	case TERM_REF:
	case TERM_ARRAY:
	case TERM_SET:
	case TERM_CALL:
		return list_eq(&a->list, &b->list);
	case TERM_OBJECT:
		if (a->object.n != b->object.n)
			return false;
		for (size_t i = 0; i < a->object.n; i++) {
			const struct ast_pair *x = &a->object.pairs[i];
			const struct ast_pair *y = &b->object.pairs[i];

			if (!term_eq(x->key, y->key) || !term_eq(x->val, y->val))
				return false;
		}
		return true;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
	case TERM_TEMPLATE:
		break;
	}
	return ast_term_cmp(a, b) == 0;
}

/* Formatting for error messages */

struct str
var_text(struct compiler *c, struct str var)
{
	const struct renamed_vars all = { { c->gen.names, c->other_gen.names } };

	return renamed_var(&all, var);
}

void
source_term_set(struct compiler *c, struct str var, const struct ast_term *term)
{
	size_t number;

	if (!var_gen_number(&c->gen.names, var, &number) || number >= c->gen.next || c->in_added)
		return;
	while (c->source_terms.n <= number)
		vec_push(&c->source_terms, NULL);
	c->source_terms.items[number] = term;
}

const struct ast_term *
source_term_get(const struct compiler *c, struct str var)
{
	size_t number;

	return c->show_source_terms && var_gen_number(&c->gen.names, var, &number) &&
		number < c->source_terms.n ?
	    c->source_terms.items[number] :
	    NULL;
}

static void write_term(struct compiler *c, struct buf *out, const struct ast_term *term);

static void
write_items(struct compiler *c, struct buf *out, const struct ast_list *list, size_t from)
{
	for (size_t i = from; i < list->n; i++) {
		if (i > from)
			buf_add_c(out, ", ");
		write_term(c, out, list->items[i]);
	}
}

static void
write_ref(struct compiler *c, struct buf *out, const struct ast_list *ref, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		const struct ast_term *part = ref->items[i];

		if (i == 0) {
			write_term(c, out, part);
		} else if (part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING &&
		    print_is_name(value_str(part->scalar))) {
			buf_add_byte(out, '.');
			buf_add_str(out, value_str(part->scalar));
		} else {
			buf_add_byte(out, '[');
			write_term(c, out, part);
			buf_add_byte(out, ']');
		}
	}
}

static void
write_term(struct compiler *c, struct buf *out, const struct ast_term *term)
{
	switch (term->kind) {
	case TERM_SCALAR:
		value_to_rego(term->scalar, out);
		break;
	case TERM_VAR:
		if (source_term_get(c, term->var) != NULL)
			write_term(c, out, source_term_get(c, term->var));
		else if (var_is_wildcard(term->var))
			buf_add_byte(out, '_');
		else
			buf_add_str(out, var_text(c, term->var));
		break;
	case TERM_REF:
		write_ref(c, out, &term->list, term->list.n);
		break;
	case TERM_ARRAY:
		buf_add_byte(out, '[');
		write_items(c, out, &term->list, 0);
		buf_add_byte(out, ']');
		break;
	case TERM_SET:
		if (term->list.n == 0) {
			buf_add_c(out, "set()");
			break;
		}
		buf_add_byte(out, '{');
		write_items(c, out, &term->list, 0);
		buf_add_byte(out, '}');
		break;
	case TERM_CALL:
		write_term(c, out, term->list.items[0]);
		buf_add_byte(out, '(');
		write_items(c, out, &term->list, 1);
		buf_add_byte(out, ')');
		break;
	case TERM_OBJECT:
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
	case TERM_TEMPLATE:
		buf_add_str(out, term->loc->text);
		break;
	}
}

const char *
list_text(struct compiler *c, const struct ast_list *ref, size_t n)
{
	struct buf out = { 0 };

	write_ref(c, &out, ref, n);
	return buf_move(c->arena, &out).p;
}

const char *
ref_text(struct compiler *c, const struct ast_term *term)
{
	struct buf out = { 0 };

	write_term(c, &out, term);
	return buf_move(c->arena, &out).p;
}

struct str
operator_name(struct arena *arena, const struct ast_term *ref)
{
	size_t len = 0;
	char *name;

	if (ref->kind == TERM_VAR)
		return ref->var;
	if (ref->kind != TERM_REF || ref->list.items[0]->kind != TERM_VAR)
		return (struct str){ 0 };
	if (ref->list.n == 1)
		return ref->list.items[0]->var;
	for (size_t i = 0; i < ref->list.n; i++) {
		const struct ast_term *part = ref->list.items[i];

		if (i > 0 && (part->kind != TERM_SCALAR || part->scalar.tag != VALUE_STRING))
			return (struct str){ 0 };
		len += 1 + (i == 0 ? part->var.len : part->scalar.len);
	}
	name = arena_alloc(arena, len);
	len = 0;
	for (size_t i = 0; i < ref->list.n; i++) {
		const struct ast_term *part = ref->list.items[i];
		struct str s = i == 0 ? part->var : value_str(part->scalar);

		if (i > 0)
			name[len++] = '.';
		memcpy(name + len, s.p, s.len);
		len += s.len;
	}
	return str_from(name, len);
}
