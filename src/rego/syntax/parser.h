/* What the parser's files share: its state, and the productions. */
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
	bool also_v1; /* see struct parse_how */
	bool not_keyword; /* future.keywords.not */
	const struct features *features; /* NULL = all */
	struct lexer lexer;
	struct lex_token tok; /* the current token */
	size_t last_end; /* where the token before it ended */
	unsigned wildcards; /* names given to `_` so far */
	unsigned depth; /* of productions that are being read */
	/* By depth: how many operators stand above each other at most in what
	 * this production has read. */
	unsigned *chained;
	uint64_t steps_left;
	bool exhausted; /* a limit ended it: no further errors */
	bool trying; /* what is read now is thrown away: see parser_try */
	struct arena *trials; /* for that; modules only */
	const char *hint; /* told with the next error, or NULL */
	bool template_failed; /* its error is told, and no consequence of it */
	struct rego_errors errors; /* n goes back with parser_back */
	struct rego_errors faults; /* of statements that can be read: told
				    * where all of them can be */
	unsigned faulty_row; /* where the statement before is that has the
			      * last of these, or 0 */
	VEC(struct ast_comment) comments; /* in order, each once; on the heap */
	struct ast_loc *last_loc; /* that was made, or NULL */
	struct ast_term *spare; /* one that nothing refers to any more, or NULL */
};

/* Room for `chained`, of which little is ever touched: it needs no zeros. */
struct parser_depths {
	unsigned at[PARSE_DEPTH_MAX + 1];
};

/* Where the parser stood, to go back to. */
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

/* LEX_*: the keywords of the version. */
unsigned parser_words(enum rego_version version);
void parser_init(struct parser *p, struct parser_depths *chained,
    struct arena *arena, const char *file, struct str text,
    enum rego_version version);
/* Is it allowed by the features? */
bool parser_may(const struct parser *p, enum feature feature);
void parser_scan(struct parser *p);
/* Behind the '}' of an expression in a template string. */
void parser_scan_template(struct parser *p, bool raw);
static inline struct parser_mark
parser_mark(const struct parser *p)
{
	return (struct parser_mark){ p->lexer, p->tok, p->last_end,
		p->wildcards, p->errors.list.n, p->hint, p->template_failed,
		p->chained[p->depth] };
}

void parser_back(struct parser *p, const struct parser_mark *mark);
/* What `reads` says of the text that comes next, or true if it meets a limit, which
 * the caller will meet again. Nothing is left of it but the steps of a vain try. */
bool parser_try(struct parser *p, bool (*reads)(struct parser *p));
/* Tells which limit has ended it. */
void parser_exhaust(struct parser *p);

/* False (and an error) when nested too deeply or too much work. */
static inline MUST_CHECK bool
parser_enter(struct parser *p)
{
	if (p->exhausted || p->depth >= PARSE_DEPTH_MAX || p->steps_left == 0) {
		parser_exhaust(p);
		return false;
	}
	p->chained[++p->depth] = 0;
	return true;
}

static inline void
parser_leave(struct parser *p)
{
	unsigned inside = p->chained[p->depth--];

	p->chained[p->depth] = MAX(p->chained[p->depth], inside);
}

/* What has been read becomes an operand, `a + b` in `a + b + c`. False (and an
 * error) where too many operators stand above each other. */
MUST_CHECK bool parser_chain(struct parser *p);

/* The current token's place. */
static inline struct ast_loc
parser_loc(const struct parser *p)
{
	/* The end of the text has the column of the byte before it. */
	unsigned col = p->tok.col - (p->tok.kind == TOKEN_EOF);

	return (struct ast_loc){ p->file, p->tok.row, col, p->tok.offset,
		p->tok.lit };
}

/* `loc` with the text from its offset to where the last token ended. */
static inline struct ast_loc
parser_span(const struct parser *p, struct ast_loc loc, size_t from, size_t to)
{
	assert(from <= to && to <= p->text.len);
	loc.text = str_from(p->text.p + from, to - from);
	return loc;
}

void parser_error(struct parser *p, const struct ast_loc *loc,
    const char *fmt, ...) PRINTF_LIKE(3, 4);
void parser_fault(struct parser *p, const struct ast_loc *loc,
    const char *fmt, ...) PRINTF_LIKE(3, 4);
/* "unexpected X token: note" at the current token. */
void parser_illegal(struct parser *p, const char *fmt, ...) PRINTF_LIKE(2, 3);
void parser_illegal_token(struct parser *p);

static inline bool
loc_eq(const struct ast_loc *a, const struct ast_loc *b)
{
	return a->offset == b->offset && a->text.p == b->text.p &&
	    a->text.len == b->text.len && a->row == b->row && a->col == b->col;
}

/* The place of a node. Neighbours that have the same one share it. Inline, as are the next
 * ones: a place that is passed to a function is written in parts and read as a whole, for
 * which processors stall. */
static ALWAYS_INLINE const struct ast_loc *
loc_new(struct parser *p, struct ast_loc loc)
{
	if (p->last_loc != NULL && loc_eq(p->last_loc, &loc))
		return p->last_loc;
	p->last_loc = arena_alloc_aside(p->arena, sizeof(loc));
	*p->last_loc = loc;
	return p->last_loc;
}

static ALWAYS_INLINE struct ast_term *
term_new(struct parser *p, enum ast_term_kind kind, struct ast_loc loc)
{
	struct ast_term *term = p->spare != NULL ? p->spare :
	    arena_alloc(p->arena, sizeof(*term));

	p->spare = NULL;
	*term = (struct ast_term){ .kind = kind, .loc = loc_new(p, loc) };
	return term;
}

static ALWAYS_INLINE struct ast_term *
term_var(struct parser *p, struct str name, struct ast_loc loc)
{
	struct ast_term *term = term_new(p, TERM_VAR, loc);

	term->var = name;
	return term;
}

static ALWAYS_INLINE struct ast_term *
term_string(struct parser *p, struct str text, struct ast_loc loc)
{
	struct ast_term *term = term_new(p, TERM_SCALAR, loc);

	term->scalar = value_string(text);
	return term;
}

struct ast_term *term_true(struct parser *p, struct ast_loc loc);
/* `_` becomes "$0", "$1"... */
struct ast_term *parse_var(struct parser *p);

struct term_vec {
	struct ast_term **items;
	size_t n, cap;
};

static inline struct ast_list
term_vec_list(const struct term_vec *terms)
{
	return (struct ast_list){ terms->items, terms->n };
}

/* An array, set or call of the terms; it has no place yet. */
struct ast_term *list_term(struct parser *p, enum ast_term_kind kind,
    const struct term_vec *terms);
/* The ref that an operator is: `plus`, or `internal.member_2`. */
struct ast_term *operator_term(struct parser *p, const char *name,
    const char *second);
/* A call that ends where the last token did. */
struct ast_term *call_term(struct parser *p, struct ast_loc loc, size_t offset,
    struct ast_term *const *terms, size_t n);
/* Is it the variable `input` or `data`? */
static inline bool
term_is_root(const struct ast_term *term)
{
	return ast_is_var(term, "input") || ast_is_var(term, "data");
}

/* Productions: NULL (or an empty body) with an error on failure. */
struct ast_term *parse_term(struct parser *p);
struct ast_term *parse_infix(struct parser *p); /* `k, v in xs` too */
struct ast_term *parse_infix_in_list(struct parser *p);
/* The same, going on from `lhs` (NULL: reads it first). */
struct ast_term *parse_in(struct parser *p, struct ast_term *lhs,
    bool key_value, size_t offset);
struct ast_term *parse_number(struct parser *p);
struct ast_term *parse_string(struct parser *p);
/* The text inside of a string, without its escapes; with `braces` \{ is one
 * of them. False where one is wrong. */
MUST_CHECK bool parse_escapes(struct parser *p, struct str inner, bool braces,
    struct str *ret);
/* Bytes that are not UTF-8 become U+FFFD, as in Go's strings of JSON. */
struct str parse_utf8(struct parser *p, struct str s);
/* A template string; its last token is current afterwards. */
struct ast_term *parse_template(struct parser *p);
/* Terms up to `end`, added to `terms`; a comma may stand before the end. */
MUST_CHECK bool parse_term_list(struct parser *p, enum token end,
    struct term_vec *terms);
/* A reference or call that begins with `head`, where one follows. */
struct ast_term *parse_ref(struct parser *p, struct ast_term *head,
    size_t offset);
struct ast_expr *parse_literal(struct parser *p);
/* One expression without `not` and `with`. */
struct ast_expr *parse_single(struct parser *p);
MUST_CHECK bool parse_with(struct parser *p, struct ast_expr *expr);
/* Is one of `and`, `or` a keyword here? */
bool parser_has_logic(const struct parser *p);
/* Is the current token one of them? */
bool parser_at_logic(const struct parser *p);
/* All of the expression that has `first` as its first operand, `and` or `or`
 * being the current token. */
struct ast_expr *parse_logic(struct parser *p, struct ast_expr *first);
/* A statement that begins with a body in braces or with a group. With
 * `*ret_found` false it is something else, and the parser stands where it
 * did. */
struct ast_expr *parse_logic_first(struct parser *p, bool *ret_found);

struct logic_operand {
	struct ast_operand part;
	struct ast_loc loc;
};

enum logic_group {
	GROUP_NOT, /* none: the parser stands where it did */
	GROUP_IS,
	GROUP_BROKEN, /* one with an error */
};

/* Conditions in parentheses. With `is_operand` they are one already; `prefix`
 * is what stands before them, for errors. */
enum logic_group parse_logic_group(struct parser *p, bool is_operand,
    const char *prefix, struct logic_operand *ret);
/* The same behind `not`, which is at `loc`, as a negation. */
struct ast_expr *parse_not_group(struct parser *p, struct ast_loc loc,
    enum logic_group *found);
/* `{ body }` behind `not`, which is at `loc`; or a term in braces of which
 * something is taken, as in `not {1}[x]`, which is no group. */
struct ast_expr *parse_not_braces(struct parser *p, struct ast_loc loc,
    enum logic_group *found);
bool parse_body(struct parser *p, enum token end, struct ast_body *ret);
bool parse_exprs(struct parser *p, bool single, enum token end,
    struct ast_body *ret);
/* Is the current token a keyword that may be a part of a reference? */
bool parser_at_ref_word(const struct parser *p);
/* Is a keyword here the first word of a reference, as in `input.x` or
 * `default.y`? Then the token becomes an identifier. */
bool parse_word_as_ref(struct parser *p);

struct ast_expr *expr_new(struct parser *p, enum ast_expr_kind kind,
    struct ast_loc loc);
struct ast_body body_true(struct parser *p, struct ast_loc loc);

/* Rules from a head on. False: there is an error; or it is none, and the caller
 * reads it as a body. */
bool parse_rules(struct parser *p, struct ast_module *module);
/* Does a keyword stand where a rule's name should? Then that is an error. */
bool keyword_names_rule(struct parser *p, bool is_default);
/* A statement without a body, such as `p := 1`, as a rule; else a fault. */
void rule_from_body(struct parser *p, struct ast_module *module,
    const struct ast_body *body);
void module_add_rule(struct parser *p, struct ast_module *module,
    struct ast_rule *rule);
/* "var", "ref", "array"...: OPA's names of what a term is. */
const char *term_kind_name(const struct ast_term *term);
