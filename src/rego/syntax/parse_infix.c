/* Parses infix operators by precedence climbing, and the membership operator `in`. */
#include <limits.h>

#include "rego/syntax/parser.h"

/* Precedence levels, lowest first. `in` is lower still and is handled separately. */
enum { PREC_RELATION, PREC_OR, PREC_AND, PREC_ARITH, PREC_FACTOR, PREC_TERM };

static const unsigned char precedence[TOKEN__COUNT] = {
	/* Each entry is the level plus one, so that 0 means "not an operator". */
	[TOKEN_EQUAL] = PREC_RELATION + 1,
	[TOKEN_NEQ] = PREC_RELATION + 1,
	[TOKEN_LT] = PREC_RELATION + 1,
	[TOKEN_GT] = PREC_RELATION + 1,
	[TOKEN_LTE] = PREC_RELATION + 1,
	[TOKEN_GTE] = PREC_RELATION + 1,
	[TOKEN_OR] = PREC_OR + 1,
	[TOKEN_AND] = PREC_AND + 1,
	[TOKEN_ADD] = PREC_ARITH + 1,
	[TOKEN_SUB] = PREC_ARITH + 1,
	[TOKEN_MUL] = PREC_FACTOR + 1,
	[TOKEN_QUO] = PREC_FACTOR + 1,
	[TOKEN_REM] = PREC_FACTOR + 1,
};

struct ast_term *
operator_term(struct parser *p, const char *name, const char *second)
{
	struct ast_loc loc = parser_loc(p);
	struct ast_term *ref = term_new(p, TERM_REF, loc);

	ref->list.items = arena_array(p->arena, 2, sizeof(*ref->list.items));
	ref->list.items[ref->list.n++] = term_var(p, str_from_c(name), loc);
	if (second != NULL)
		ref->list.items[ref->list.n++] = term_string(p, str_from_c(second), loc);
	return ref;
}

struct ast_term *
call_term(struct parser *p, struct ast_loc loc, size_t offset, struct ast_term *const *terms,
    size_t n)
{
	struct ast_term *call = term_new(p, TERM_CALL, parser_span(p, loc, offset, p->last_end));

	call->list.items = arena_memdup(p->arena, terms, n * sizeof(*terms));
	call->list.n = n;
	return call;
}

/* Parses operators of level `min` or higher, starting with `lhs`. Parses the
 * left operand first if `lhs` is NULL. */
static struct ast_term *
parse_binary(struct parser *p, struct ast_term *lhs, unsigned min, size_t offset)
{
	unsigned below = UINT_MAX;

	if (!parser_enter(p))
		return NULL;
	if (lhs == NULL)
		lhs = parse_term(p);
	while (lhs != NULL && precedence[p->tok.kind] > min && precedence[p->tok.kind] < below) {
		unsigned level = precedence[p->tok.kind];
		struct ast_term *op, *rhs;
		size_t rhs_offset;

		op = operator_term(p, token_text(p->tok.kind), NULL);
		parser_scan(p);
		rhs_offset = p->tok.offset;
		rhs = parse_binary(p, NULL, level, rhs_offset);
		if (rhs == NULL)
			below = level; /* lower levels may report more errors */
		else
			lhs = !parser_chain(p) ? NULL :
						 call_term(p, *lhs->loc, offset,
						     (struct ast_term *[]){ op, lhs, rhs }, 3);
	}
	parser_leave(p);
	return lhs;
}

/* Parses `k, v in xs`. Backtracks and returns NULL if the text does not match. */
static struct ast_term *
parse_key_value_in(struct parser *p, struct ast_term *key, size_t offset)
{
	struct parser_mark mark = parser_mark(p);
	struct ast_term *op, *val, *domain;

	parser_scan(p);
	val = parse_binary(p, NULL, PREC_RELATION, offset);
	if (val != NULL && p->tok.kind == TOKEN_IN) {
		op = operator_term(p, "internal", "member_3");
		parser_scan(p);
		domain = parse_binary(p, NULL, PREC_RELATION, p->tok.offset);
		if (domain != NULL)
			return call_term(p, *key->loc, offset,
			    (struct ast_term *[]){ op, key, val, domain }, 4);
	}
	parser_backtrack(p, &mark);
	return NULL;
}

struct ast_term *
parse_in(struct parser *p, struct ast_term *lhs, bool key_value, size_t offset)
{
	bool more = true;

	if (!parser_enter(p))
		return NULL;
	lhs = parse_binary(p, lhs, PREC_RELATION, offset);
	if (lhs != NULL && key_value && p->tok.kind == TOKEN_COMMA) {
		struct ast_term *call = parse_key_value_in(p, lhs, offset);

		more = call != NULL && p->tok.kind == TOKEN_IN;
		if (call != NULL)
			lhs = call;
	}
	while (lhs != NULL && more) {
		struct ast_term *op, *rhs;

		(void)parse_keyword_as_ref(p);
		if (p->tok.kind != TOKEN_IN)
			break;
		op = operator_term(p, "internal", "member_2");
		parser_scan(p);
		rhs = parse_binary(p, NULL, PREC_RELATION, p->tok.offset);
		if (rhs == NULL)
			break; /* the error is already recorded */
		if (!parser_chain(p)) {
			lhs = NULL;
			break;
		}
		lhs = call_term(p, *lhs->loc, offset, (struct ast_term *[]){ op, lhs, rhs }, 3);
		more = p->tok.kind == TOKEN_IN;
	}
	parser_leave(p);
	return lhs;
}

struct ast_term *
parse_infix(struct parser *p)
{
	return parse_in(p, NULL, true, p->tok.offset);
}

struct ast_term *
parse_infix_in_list(struct parser *p)
{
	return parse_in(p, NULL, false, p->tok.offset);
}
