/* Compares and sorts AST terms in OPA's order. */
#include "rego/syntax/ast_compare.h"

#include <stdlib.h>

#include "rego/syntax/visit.h"

static int expr_cmp(const struct ast_expr *a, const struct ast_expr *b);

/* -- comparing ------------------------------------------------------------ */

static int
number_cmp(size_t a, size_t b)
{
	return a < b ? -1 : a > b;
}

static unsigned
kind_order(const struct ast_term *term)
{
	static const unsigned char orders[] = {
		[TERM_TEMPLATE] = 4,
		[TERM_VAR] = 5,
		[TERM_REF] = 6,
		[TERM_ARRAY] = 7,
		[TERM_OBJECT] = 8,
		[TERM_SET] = 9,
		[TERM_ARRAY_COMP] = 10,
		[TERM_OBJECT_COMP] = 11,
		[TERM_SET_COMP] = 12,
		[TERM_CALL] = 13,
	};

	if (term->kind != TERM_SCALAR)
		return orders[term->kind];
	switch (term->scalar.tag) {
	case VALUE_NULL:
		return 0;
	case VALUE_FALSE:
	case VALUE_TRUE:
		return 1;
	case VALUE_STRING:
		return 3;
	default:
		return 2;
	}
}

/* Compares two term lists lexicographically with ast_term_cmp(). */
static int
ast_list_cmp(const struct ast_list *a, const struct ast_list *b)
{
	int order = 0;

	for (size_t i = 0; i < a->n && i < b->n && order == 0; i++)
		order = ast_term_cmp(a->items[i], b->items[i]);
	return order != 0 ? order : number_cmp(a->n, b->n);
}

static int
body_cmp(const struct ast_body *a, const struct ast_body *b)
{
	int order = 0;

	for (size_t i = 0; i < a->n && i < b->n && order == 0; i++)
		order = expr_cmp(a->exprs[i], b->exprs[i]);
	return order != 0 ? order : number_cmp(a->n, b->n);
}

static int
object_cmp(const struct ast_term *a, const struct ast_term *b)
{
	size_t n = a->object.n, m = b->object.n;
	int order = 0;

	for (size_t i = 0; i < n && i < m && order == 0; i++) {
		order = ast_term_cmp(a->object.pairs[i].key, b->object.pairs[i].key);
		if (order == 0)
			order = ast_term_cmp(a->object.pairs[i].val, b->object.pairs[i].val);
	}
	return order != 0 ? order : number_cmp(n, m);
}

/* Compares optional terms. NULL sorts first. */
static int
optional_cmp(const struct ast_term *a, const struct ast_term *b)
{
	if (a == NULL || b == NULL)
		return (a != NULL) - (b != NULL);
	return ast_term_cmp(a, b);
}

static int
comp_cmp(const struct ast_comp *a, const struct ast_comp *b)
{
	int order = optional_cmp(a->key, b->key);

	if (order == 0)
		order = ast_term_cmp(a->term, b->term);
	return order != 0 ? order : body_cmp(&a->body, &b->body);
}

/* Orders templates by rawness (raw last), then by number of parts, then by the
 * parts. */
static int
template_cmp(const struct ast_term *a, const struct ast_term *b)
{
	if (a->is_raw != b->is_raw)
		return a->is_raw ? 1 : -1;
	if (a->parts.n != b->parts.n)
		return number_cmp(a->parts.n, b->parts.n);
	return body_cmp(&a->parts, &b->parts);
}

int
ast_term_cmp(const struct ast_term *a, const struct ast_term *b)
{
	int order = number_cmp(kind_order(a), kind_order(b));

	if (a == b || order != 0)
		return order;
	switch (a->kind) {
	case TERM_SCALAR:
		return value_cmp(a->scalar, b->scalar);
	case TERM_VAR:
		return str_cmp(a->var, b->var);
	case TERM_REF:
	case TERM_ARRAY:
	case TERM_SET:
	case TERM_CALL:
		return ast_list_cmp(&a->list, &b->list);
	case TERM_OBJECT:
		return object_cmp(a, b);
	case TERM_TEMPLATE:
		return template_cmp(a, b);
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		break;
	}
	return comp_cmp(a->comp, b->comp);
}

static unsigned
expr_order(const struct ast_expr *expr)
{
	static const unsigned char orders[] = {
		[EXPR_SOME] = 0,
		[EXPR_TERM] = 1,
		[EXPR_CALL] = 2,
		[EXPR_EVERY] = 3,
		[EXPR_NOT_BODY] = 4,
		[EXPR_AND] = 5,
		[EXPR_OR] = 6,
	};

	return orders[expr->kind];
}

static int
every_cmp(const struct ast_every *a, const struct ast_every *b)
{
	int order = optional_cmp(a->key, b->key);

	if (order == 0)
		order = ast_term_cmp(a->value, b->value);
	if (order == 0)
		order = ast_term_cmp(a->domain, b->domain);
	return order != 0 ? order : body_cmp(&a->body, &b->body);
}

static int
logic_cmp(const struct ast_logic *a, const struct ast_logic *b)
{
	int order = 0;

	for (size_t i = 0; i < a->n && i < b->n && order == 0; i++)
		order = body_cmp(&a->operands[i].body, &b->operands[i].body);
	return order != 0 ? order : number_cmp(a->n, b->n);
}

static int
kind_cmp(const struct ast_expr *a, const struct ast_expr *b)
{
	switch (a->kind) {
	case EXPR_TERM:
		return ast_term_cmp(a->term, b->term);
	case EXPR_CALL:
		return ast_list_cmp(&a->call, &b->call);
	case EXPR_SOME:
		return ast_list_cmp(&a->symbols, &b->symbols);
	case EXPR_EVERY:
		return every_cmp(a->every, b->every);
	case EXPR_NOT_BODY:
		return body_cmp(&a->body, &b->body);
	case EXPR_AND:
	case EXPR_OR:
		return logic_cmp(&a->logic, &b->logic);
	}
	return 0;
}

static int
expr_cmp(const struct ast_expr *a, const struct ast_expr *b)
{
	int order = number_cmp(expr_order(a), expr_order(b));

	if (order == 0)
		order = number_cmp(a->index, b->index);
	if (order == 0)
		order = a->negated - b->negated;
	if (order == 0)
		order = kind_cmp(a, b);
	for (size_t i = 0; i < a->n_with && i < b->n_with && order == 0; i++) {
		order = ast_term_cmp(a->with[i].target, b->with[i].target);
		if (order == 0)
			order = ast_term_cmp(a->with[i].value, b->with[i].value);
	}
	return order != 0 ? order : number_cmp(a->n_with, b->n_with);
}

/* -- sorting -------------------------------------------------------------- */

/* An element with its source index, which makes the sort stable. */
struct sort_entry {
	struct ast_pair pair; /* a set element has only a key */
	size_t at;
};

static int
sort_entry_cmp(const void *a, const void *b)
{
	const struct sort_entry *x = a, *y = b;
	int order = ast_term_cmp(x->pair.key, y->pair.key);

	return order != 0 ? order : number_cmp(x->at, y->at);
}

static void
sort_set(struct arena *arena, struct ast_list *list)
{
	struct sort_entry *items = arena_array(arena, list->n, sizeof(*items));
	size_t n = 0;

	for (size_t i = 0; i < list->n; i++)
		items[i] = (struct sort_entry){ { list->items[i], NULL }, i };
	qsort(items, list->n, sizeof(*items), sort_entry_cmp);
	for (size_t i = 0; i < list->n; i++)
		if (n == 0 || ast_term_cmp(list->items[n - 1], items[i].pair.key) != 0)
			list->items[n++] = items[i].pair.key;
	list->n = n;
}

static void
sort_object(struct arena *arena, struct ast_term *term)
{
	size_t n = term->object.n;
	struct sort_entry *items = arena_array(arena, n, sizeof(*items));

	for (size_t i = 0; i < n; i++)
		items[i] = (struct sort_entry){ term->object.pairs[i], i };
	qsort(items, n, sizeof(*items), sort_entry_cmp);
	for (size_t i = 0; i < n; i++)
		term->object.pairs[i] = items[i].pair;
}

static bool
is_sorted(const struct ast_term *term)
{
	bool set = term->kind == TERM_SET;
	size_t n = set ? term->list.n : term->object.n;

	for (size_t i = 1; i < n; i++)
		if (set ?
			ast_term_cmp(term->list.items[i - 1], term->list.items[i]) >= 0 :
			ast_term_cmp(term->object.pairs[i - 1].key, term->object.pairs[i].key) > 0)
			return false;
	return true;
}

void
ast_term_sort(struct arena *arena, struct ast_term *term)
{
	if ((term->kind != TERM_SET && term->kind != TERM_OBJECT) || is_sorted(term))
		return;
	if (term->kind == TERM_SET)
		sort_set(arena, &term->list);
	else
		sort_object(arena, term);
}

static bool
sort_term(struct ast_visitor *visitor, struct ast_term *term)
{
	if (term->kind != TERM_SET && term->kind != TERM_OBJECT)
		return false;
	ast_walk_children(visitor, term);
	ast_term_sort(visitor->ctx, term);
	return true;
}

void
ast_sort_module(struct arena *arena, struct ast_module *module)
{
	struct ast_visitor visitor = { .term = sort_term, .ctx = arena };

	for (size_t i = 0; i < module->n_rules; i++) {
		struct ast_rule *rule = module->rules[i];

		for (; rule != NULL; rule = rule->else_rule)
			ast_walk_rule(&visitor, rule);
	}
}
