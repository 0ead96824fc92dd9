/* Implements the AST visitor, node constructors and deep copies. */
#include "rego/syntax/visit.h"

/* Inlined so that a leaf, the most common term, costs only the callback. */
static inline void
walk_term(struct ast_visitor *visitor, struct ast_term *term)
{
	if (visitor->term == NULL) {
		if (visitor->no_terms || ast_is_constant(term))
			return;
	} else if ((visitor->no_constants && ast_is_constant(term)) ||
	    visitor->term(visitor, term)) {
		return;
	}
	if (term->kind != TERM_SCALAR && term->kind != TERM_VAR)
		ast_walk_children(visitor, term);
}

static inline void
walk_list(struct ast_visitor *visitor, const struct ast_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		walk_term(visitor, list->items[i]);
}

void
ast_walk_list(struct ast_visitor *visitor, const struct ast_list *list)
{
	walk_list(visitor, list);
}

void
ast_walk_children(struct ast_visitor *visitor, struct ast_term *term)
{
	switch (term->kind) {
	case TERM_SCALAR:
	case TERM_VAR:
		break;
	case TERM_REF:
	case TERM_ARRAY:
	case TERM_SET:
	case TERM_CALL:
		walk_list(visitor, &term->list);
		break;
	case TERM_OBJECT:
		for (size_t i = 0; i < term->object.n; i++) {
			walk_term(visitor, term->object.pairs[i].key);
			walk_term(visitor, term->object.pairs[i].val);
		}
		break;
	case TERM_OBJECT_COMP:
		ast_walk_term(visitor, term->comp->key);
		/* fall through */
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
		ast_walk_term(visitor, term->comp->term);
		ast_walk_body(visitor, &term->comp->body);
		break;
	case TERM_TEMPLATE:
		for (size_t i = 0; i < term->parts.n; i++)
			ast_walk_expr(visitor, term->parts.exprs[i]);
		break;
	}
}

void
ast_walk_term(struct ast_visitor *visitor, struct ast_term *term)
{
	walk_term(visitor, term);
}

void
ast_walk_expr_terms(struct ast_visitor *visitor, struct ast_expr *expr)
{
	switch (expr->kind) {
	case EXPR_TERM:
		ast_walk_term(visitor, expr->term);
		break;
	case EXPR_CALL:
		if (!visitor->no_terms)
			walk_list(visitor, &expr->call);
		break;
	case EXPR_SOME:
		ast_walk_list(visitor, &expr->symbols);
		break;
	case EXPR_EVERY:
		if (expr->every->key != NULL)
			ast_walk_term(visitor, expr->every->key);
		ast_walk_term(visitor, expr->every->value);
		ast_walk_term(visitor, expr->every->domain);
		ast_walk_body(visitor, &expr->every->body);
		break;
	case EXPR_NOT_BODY:
		ast_walk_body(visitor, &expr->body);
		break;
	case EXPR_AND:
	case EXPR_OR:
		for (size_t i = 0; i < expr->logic.n; i++)
			ast_walk_body(visitor, &expr->logic.operands[i].body);
		break;
	}
}

void
ast_walk_withs(struct ast_visitor *visitor, struct ast_expr *expr)
{
	for (size_t i = 0; i < expr->n_with; i++) {
		struct ast_with *with = &expr->with[i];

		if (visitor->with != NULL && visitor->with(visitor, with))
			continue;
		ast_walk_term(visitor, with->target);
		ast_walk_term(visitor, with->value);
	}
}

void
ast_walk_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	if (visitor->expr != NULL && visitor->expr(visitor, expr))
		return;
	ast_walk_expr_terms(visitor, expr);
	if (expr->n_with > 0)
		ast_walk_withs(visitor, expr);
}

void
ast_walk_body(struct ast_visitor *visitor, struct ast_body *body)
{
	if (visitor->body != NULL && visitor->body(visitor, body))
		return;
	for (size_t i = 0; i < body->n; i++)
		ast_walk_expr(visitor, body->exprs[i]);
}

void
ast_walk_head(struct ast_visitor *visitor, struct ast_head *head)
{
	if (visitor->no_terms)
		return;
	ast_walk_term(visitor, head->ref);
	ast_walk_list(visitor, &head->args);
	if (head->key != NULL)
		ast_walk_term(visitor, head->key);
	if (head->value != NULL)
		ast_walk_term(visitor, head->value);
}

void
ast_walk_rule(struct ast_visitor *visitor, struct ast_rule *rule)
{
	ast_walk_head(visitor, &rule->head);
	ast_walk_body(visitor, &rule->body);
}

static void
prefetch(const char *p, size_t len)
{
	for (size_t at = 0; at < len; at += ARENA_LINE)
		__builtin_prefetch(p + at);
}

void
ast_prefetch_rule(const struct ast_rule *rule)
{
	prefetch((const char *)rule, rule->extent);
	prefetch(rule->loc.text.p, MIN(rule->loc.text.len, rule->extent));
}

const struct ast_loc ast_no_location;

struct ast_term *
ast_new_term(struct arena *arena, enum ast_term_kind kind)
{
	struct ast_term *term = arena_alloc(arena, sizeof(*term));

	*term = (struct ast_term){ .kind = kind, .loc = &ast_no_location };
	return term;
}

struct ast_expr *
ast_new_expr(struct arena *arena, enum ast_expr_kind kind)
{
	struct ast_expr *expr = arena_alloc(arena, sizeof(*expr));

	*expr = (struct ast_expr){ .kind = kind, .loc = &ast_no_location };
	return expr;
}

struct str
ast_numbered_name(struct arena *arena, struct str prefix, unsigned number, struct str suffix)
{
	size_t digits = 1, len;
	char *name;

	for (unsigned rest = number; rest >= 10; rest /= 10)
		digits++;
	len = prefix.len + digits + suffix.len;
	name = arena_alloc(arena, len + 1);
	memcpy(name, prefix.p, prefix.len);
	for (size_t i = digits; i > 0; i--, number /= 10)
		name[prefix.len + i - 1] = (char)('0' + number % 10);
	memcpy(name + prefix.len + digits, suffix.p, suffix.len);
	name[len] = '\0';
	return str_from(name, len);
}

static struct ast_list
copy_list(struct arena *arena, const struct ast_list *list)
{
	struct ast_list copy = { .n = list->n };

	copy.items = arena_array(arena, list->n, sizeof(copy.items[0]));
	for (size_t i = 0; i < list->n; i++)
		copy.items[i] = ast_copy_term(arena, list->items[i]);
	return copy;
}

static struct ast_term *
copy_or_null(struct arena *arena, const struct ast_term *term)
{
	return term == NULL ? NULL : ast_copy_term(arena, term);
}

static struct ast_expr *
copy_expr(struct arena *arena, const struct ast_expr *expr)
{
	struct ast_expr *copy = arena_memdup(arena, expr, sizeof(*expr));

	switch (expr->kind) {
	case EXPR_TERM:
		copy->term = ast_copy_term(arena, expr->term);
		break;
	case EXPR_CALL:
		copy->call = copy_list(arena, &expr->call);
		break;
	case EXPR_SOME:
		copy->symbols = copy_list(arena, &expr->symbols);
		break;
	case EXPR_EVERY:
		copy->every = arena_zalloc(arena, sizeof(*copy->every));
		copy->every->key = copy_or_null(arena, expr->every->key);
		copy->every->value = ast_copy_term(arena, expr->every->value);
		copy->every->domain = ast_copy_term(arena, expr->every->domain);
		copy->every->body = ast_copy_body(arena, &expr->every->body);
		break;
	case EXPR_NOT_BODY:
		copy->body = ast_copy_body(arena, &expr->body);
		break;
	case EXPR_AND:
	case EXPR_OR:
		copy->logic.operands = arena_memdup(arena, expr->logic.operands,
		    expr->logic.n * sizeof(copy->logic.operands[0]));
		for (size_t i = 0; i < expr->logic.n; i++)
			copy->logic.operands[i].body = ast_copy_body(arena,
			    &expr->logic.operands[i].body);
		break;
	}
	copy->with = arena_array(arena, expr->n_with, sizeof(copy->with[0]));
	for (size_t i = 0; i < expr->n_with; i++) {
		copy->with[i] = expr->with[i];
		copy->with[i].target = ast_copy_term(arena, expr->with[i].target);
		copy->with[i].value = ast_copy_term(arena, expr->with[i].value);
	}
	return copy;
}

struct ast_body
ast_copy_body(struct arena *arena, const struct ast_body *body)
{
	struct ast_body copy = { .n = body->n };

	copy.exprs = arena_array(arena, body->n, sizeof(copy.exprs[0]));
	for (size_t i = 0; i < body->n; i++)
		copy.exprs[i] = copy_expr(arena, body->exprs[i]);
	return copy;
}

struct ast_term *
ast_copy_term(struct arena *arena, const struct ast_term *term)
{
	struct ast_term *copy = arena_memdup(arena, term, sizeof(*term));

	switch (term->kind) {
	case TERM_SCALAR:
	case TERM_VAR:
		break;
	case TERM_REF:
	case TERM_ARRAY:
	case TERM_SET:
	case TERM_CALL:
		copy->list = copy_list(arena, &term->list);
		break;
	case TERM_OBJECT:
		copy->object.pairs = arena_array(arena, term->object.n,
		    sizeof(copy->object.pairs[0]));
		for (size_t i = 0; i < term->object.n; i++) {
			const struct ast_pair *pair = &term->object.pairs[i];

			copy->object.pairs[i].key = ast_copy_term(arena, pair->key);
			copy->object.pairs[i].val = ast_copy_term(arena, pair->val);
		}
		break;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		copy->comp = arena_zalloc(arena, sizeof(*copy->comp));
		copy->comp->key = copy_or_null(arena, term->comp->key);
		copy->comp->term = ast_copy_term(arena, term->comp->term);
		copy->comp->body = ast_copy_body(arena, &term->comp->body);
		break;
	case TERM_TEMPLATE:
		copy->parts = ast_copy_body(arena, &term->parts);
		break;
	}
	return copy;
}
