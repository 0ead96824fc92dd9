/* Internal interface of the recursive descent parser: its state and its productions. */
#pragma once

#include <assert.h>

#include "rego/syntax/features.h"
#include "rego/syntax/lexer.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/visit.h"

struct parser {
	struct arena *arena;
	const char *file;
	struct str text;
	enum rego_version version;
	bool also_v1; /* a v0 module must also be valid v1 */
	bool not_keyword; /* future.keywords.not */
	const struct features *features; /* NULL = all */
	struct lexer lexer;
	struct lex_token tok; /* the current token */
	size_t last_end; /* end offset of the previous token */
	unsigned wildcards; /* number of `_` named so far */
	unsigned depth; /* current nesting of productions */
	/* For each depth, the height of the tallest operator tree parsed so far. */
	unsigned *chained;
	uint64_t steps_left;
	bool exhausted; /* a limit was hit; suppresses further errors */
	bool speculating; /* inside parser_try(); results are discarded */
	struct arena *scratch_arena; /* scratch arena for parser_try(); modules only */
	const char *hint; /* appended to the next error, or NULL */
	bool template_failed; /* suppresses follow-up errors after a template error */
	struct rego_errors errors; /* syntax errors; truncated on backtracking */
	/* errors in parsable statements; reported only if `errors` is empty */
	struct rego_errors statement_errors;
	/* row of the previous statement if it caused the last statement error, or 0 */
	unsigned statement_error_row;
	VEC(struct ast_comment) comments; /* in source order, without duplicates; on the heap */
	struct ast_loc *last_loc; /* the most recently allocated location, or NULL */
	struct ast_term *spare; /* an unreferenced term for reuse, or NULL */
};

/* Storage for parser.chained. It is left uninitialized, because little of it is
 * ever used. */
struct parser_depths {
	unsigned at[PARSE_DEPTH_MAX + 1];
};

/* A saved parser state for backtracking. */
/* Saves the parser state for parser_backtrack(). */
struct parser_mark {
	struct lexer lexer;
	struct lex_token tok;
	size_t last_end;
	unsigned wildcards;
	size_t n_errors;
	const char *hint;
	bool template_failed;
	unsigned chained;
};

/* Returns the LEX_* bits of the keywords that a Rego version enables. */
unsigned parser_keywords(enum rego_version version);

/* Initializes the parser and scans the first token. Borrows all arguments. */
void parser_init(struct parser *p, struct parser_depths *chained, struct arena *arena,
    const char *file, struct str text, enum rego_version version);
/* Returns true if the language feature is enabled. */
bool parser_has_feature(const struct parser *p, enum feature feature);

/* Advances to the next token and records any lexer error. */
void parser_scan(struct parser *p);
/* Advances past the '}' of an expression in a template string. */
void parser_scan_template(struct parser *p, bool raw);
static inline struct parser_mark
parser_mark(const struct parser *p)
{
	return (struct parser_mark){ p->lexer, p->tok, p->last_end, p->wildcards, p->errors.list.n,
		p->hint, p->template_failed, p->chained[p->depth] };
}

/* Restores a saved state and discards later errors, unless a limit was hit. */
void parser_backtrack(struct parser *p, const struct parser_mark *mark);
/* Runs `reads` speculatively and restores the parser. Returns its result, or
 * true if it hit a limit, which the caller will hit again. Only an unsuccessful
 * attempt consumes the step budget. */
bool parser_try(struct parser *p, bool (*reads)(struct parser *p));
/* Reports that the depth limit or the step budget is exhausted. */
void parser_exhaust(struct parser *p);

/* Enters a production. Returns false and records an error if the depth limit or
 * the step budget is exhausted. */
[[nodiscard]] static inline bool
parser_enter(struct parser *p)
{
	if (p->exhausted || p->depth >= PARSE_DEPTH_MAX || p->steps_left == 0) {
		parser_exhaust(p);
		return false;
	}
	p->chained[++p->depth] = 0;
	return true;
}

/* Leaves a production after a successful parser_enter(). */
static inline void
parser_leave(struct parser *p)
{
	unsigned inside = p->chained[p->depth--];

	p->chained[p->depth] = MAX(p->chained[p->depth], inside);
}

/* Counts one more level of the operator tree, as when `a + b` becomes an
 * operand in `a + b + c`. Returns false and records an error above
 * PARSE_CHAINED_MAX. */
[[nodiscard]] bool parser_chain(struct parser *p);

/* Returns the current token's location. */
static inline struct ast_loc
parser_loc(const struct parser *p)
{
	/* EOF has the column of the preceding byte. */
	unsigned col = p->tok.col - (p->tok.kind == TOKEN_EOF);

	return (struct ast_loc){ p->file, p->tok.row, col, p->tok.offset, p->tok.lit };
}

/* Returns `loc` with its text set to the source range [from, to). */
static inline struct ast_loc
parser_span(const struct parser *p, struct ast_loc loc, size_t from, size_t to)
{
	assert(from <= to && to <= p->text.len);
	loc.text = str_from(p->text.p + from, to - from);
	return loc;
}

/* Records a syntax error, with the pending hint and the source line. */
void parser_error(struct parser *p, const struct ast_loc *loc, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* Records an error in a statement that parsed but is invalid. */
void parser_statement_error(struct parser *p, const struct ast_loc *loc, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
/* Records "unexpected X token: <message>" at the current token. */
void parser_illegal(struct parser *p, const char *fmt, ...) PRINTF_LIKE(2, 3);

/* Records "unexpected X token" at the current token. */
void parser_illegal_token(struct parser *p);

/* Returns true if two locations in one file are identical. */
static inline bool
loc_eq(const struct ast_loc *a, const struct ast_loc *b)
{
	return a->offset == b->offset && a->text.p == b->text.p && a->text.len == b->text.len &&
	    a->row == b->row && a->col == b->col;
}

/* Allocates a node's location. Consecutive equal locations share one
 * allocation. This and the following constructors are inlined, because passing
 * a location by value causes a store-forwarding stall. */
static ALWAYS_INLINE const struct ast_loc *
loc_new(struct parser *p, struct ast_loc loc)
{
	if (p->last_loc != NULL && loc_eq(p->last_loc, &loc))
		return p->last_loc;
	p->last_loc = arena_alloc_back(p->arena, sizeof(loc));
	*p->last_loc = loc;
	return p->last_loc;
}

/* Allocates a term, or reuses the spare one. */
static ALWAYS_INLINE struct ast_term *
term_new(struct parser *p, enum ast_term_kind kind, struct ast_loc loc)
{
	struct ast_term *term = p->spare != NULL ? p->spare : arena_alloc(p->arena, sizeof(*term));

	p->spare = NULL;
	*term = (struct ast_term){ .kind = kind, .loc = loc_new(p, loc) };
	return term;
}

/* Creates a variable term. */
static ALWAYS_INLINE struct ast_term *
term_var(struct parser *p, struct str name, struct ast_loc loc)
{
	struct ast_term *term = term_new(p, TERM_VAR, loc);

	term->var = name;
	return term;
}

/* Creates a string term that borrows `text`. */
static ALWAYS_INLINE struct ast_term *
term_string(struct parser *p, struct str text, struct ast_loc loc)
{
	struct ast_term *term = term_new(p, TERM_SCALAR, loc);

	term->scalar = value_string(text);
	return term;
}

/* Creates the term `true`. */
struct ast_term *term_true(struct parser *p, struct ast_loc loc);
/* Creates a variable from the current token. `_` becomes "$0", "$1" and so on. */
struct ast_term *parse_var(struct parser *p);

struct term_vec {
	struct ast_term **items;
	size_t n, cap;
};

/* Returns the vector's terms as a list, without copying. */
static inline struct ast_list
term_vec_list(const struct term_vec *terms)
{
	return (struct ast_list){ terms->items, terms->n };
}

/* Creates an array, set or call from the terms, without a location. */
struct ast_term *list_term(struct parser *p, enum ast_term_kind kind, const struct term_vec *terms);
/* Creates the ref of an operator, such as `plus` or `internal.member_2`.
 * `second` may be NULL. */
struct ast_term *operator_term(struct parser *p, const char *name, const char *second);
/* Creates a call that spans from `offset` to the end of the previous token. */
struct ast_term *call_term(struct parser *p, struct ast_loc loc, size_t offset,
    struct ast_term *const *terms, size_t n);
/* Returns true for the variables `input` and `data`. */
static inline bool
term_is_root(const struct ast_term *term)
{
	return ast_is_var(term, "input") || ast_is_var(term, "data");
}

/* Parses a term without infix operators. Like all productions below, it returns
 * NULL or false and records an error on failure. */
struct ast_term *parse_term(struct parser *p);

/* Parses a term with infix operators, including `k, v in xs`. */
struct ast_term *parse_infix(struct parser *p);

/* Parses a term with infix operators in a context where a comma ends the term. */
struct ast_term *parse_infix_in_list(struct parser *p);
/* Parses infix operators starting with `lhs`, or with a new term if `lhs` is
 * NULL. `key_value` allows `k, v in xs`. */
struct ast_term *parse_in(struct parser *p, struct ast_term *lhs, bool key_value, size_t offset);

/* Parses a number with an optional leading sign or dot. */
struct ast_term *parse_number(struct parser *p);

/* Parses a quoted or raw string literal. */
struct ast_term *parse_string(struct parser *p);
/* Decodes the escapes in a string's contents, including \{ if `braces` is set.
 * Returns false for an invalid escape. */
[[nodiscard]] bool parse_escapes(struct parser *p, struct str inner, bool braces, struct str *ret);
/* Parses a template string and leaves its last token as the current token. */
struct ast_term *parse_template(struct parser *p);
/* Appends comma-separated terms to `terms` until `end`. Allows a trailing comma. */
[[nodiscard]] bool parse_term_list(struct parser *p, enum token end, struct term_vec *terms);
/* Parses the ref operands or call arguments that follow `head`. */
struct ast_term *parse_ref(struct parser *p, struct ast_term *head, size_t offset);

/* Parses a literal: an expression with optional `not`, `with`, `and` and `or`. */
struct ast_expr *parse_literal(struct parser *p);
/* Parses one expression without `not` and `with`. */
struct ast_expr *parse_single(struct parser *p);

/* Parses any number of `with target as value` modifiers into `expr`. */
[[nodiscard]] bool parse_with(struct parser *p, struct ast_expr *expr);
/* Returns true if `and` or `or` is enabled as a keyword. */
bool parser_has_logic(const struct parser *p);
/* Returns true if the current token is `and` or `or`. */
bool parser_at_logic(const struct parser *p);
/* Parses the logical expression whose first operand is `first`. The current
 * token must be `and` or `or`. */
struct ast_expr *parse_logic(struct parser *p, struct ast_expr *first);
/* Parses a logical expression that starts with a braced body or a group. For
 * any other text, clears `*ret_found` and consumes nothing. */
struct ast_expr *parse_logic_first(struct parser *p, bool *ret_found);

struct logic_operand {
	struct ast_operand part;
	struct ast_loc loc;
};

enum logic_group {
	GROUP_ABSENT, /* not a group; nothing was consumed */
	GROUP_PARSED,
	GROUP_INVALID, /* a group with an error */
};

/* Parses a parenthesized group of conditions. `is_operand` is set if the group
 * is known to be an operand. `prefix` is the preceding text, for error
 * messages. */
enum logic_group parse_logic_group(struct parser *p, bool is_operand, const char *prefix,
    struct logic_operand *ret);
/* Parses a parenthesized group after the `not` at `loc` and returns its negation. */
struct ast_expr *parse_not_group(struct parser *p, struct ast_loc loc, enum logic_group *found);
/* Parses `{ body }` after the `not` at `loc`. Reports GROUP_ABSENT if the braces
 * are the head of a ref, as in `not {1}[x]`. */
struct ast_expr *parse_not_braces(struct parser *p, struct ast_loc loc, enum logic_group *found);

/* Parses a non-empty body and leaves `end` as the current token. */
bool parse_body(struct parser *p, enum token end, struct ast_body *ret);

/* Parses expressions up to `end`, which is not consumed. If `single` is set,
 * stops after the first expression that no ';' follows. */
bool parse_exprs(struct parser *p, bool single, enum token end, struct ast_body *ret);
/* Returns true if the current token is a keyword that is allowed in a ref. */
bool parser_at_ref_keyword(const struct parser *p);
/* Turns the current keyword into an identifier if it starts a ref, as in
 * `default.y`. Returns true if it did. */
bool parse_keyword_as_ref(struct parser *p);

/* Creates an expression at `loc`. */
struct ast_expr *expr_new(struct parser *p, enum ast_expr_kind kind, struct ast_loc loc);

/* Creates the implicit body `true`. */
struct ast_body body_true(struct parser *p, struct ast_loc loc);

/* Parses a rule and its chained bodies into the module. Returns false on an
 * error, or without one if the statement is not a rule; the caller then parses
 * it as a body. */
bool parse_rules(struct parser *p, struct ast_module *module);
/* Records an error and returns true if a keyword is used as a rule name. */
bool keyword_names_rule(struct parser *p, bool is_default);
/* Adds a bodiless statement such as `p := 1` to the module as a rule, or
 * records a statement error. */
void rule_from_body(struct parser *p, struct ast_module *module, const struct ast_body *body);

/* Appends a completely parsed rule to the module. */
void module_add_rule(struct parser *p, struct ast_module *module, struct ast_rule *rule);
/* Returns OPA's name for the term's type, such as "var", "ref" or "array". */
const char *term_kind_name(const struct ast_term *term);
