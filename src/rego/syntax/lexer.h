/* From source text to tokens, one at a time.
 *
 * The lexer is a small value: copying it is how the parser looks ahead and
 * goes back. White space is no token; each token knows whether some stood
 * before it, and whether a newline did. */
#pragma once

#include "base/base.h"

enum token {
#define X(id, text) TOKEN_##id,
#include "rego/syntax/token.def"
#undef X
	TOKEN__COUNT
};

/* Keywords that are words like any other until they are switched on. */
enum {
	LEX_CONTAINS = 1,
	LEX_EVERY = 2,
	LEX_IF = 4,
	LEX_IN = 8,
	LEX_ALL = 15, /* what v1 has */
	LEX_AND = 16,
	LEX_OR = 32,
	LEX_NOT = 64, /* of a body: always a keyword for the lexer */
};

struct lex_token {
	enum token kind;
	size_t offset, end;
	unsigned row, col;
	struct str lit; /* the source text of it */
	bool space_before, newline_before;
	bool after_comment; /* a comment ended just before it */
	const char *error; /* TOKEN_ILLEGAL: what is wrong with it */
	const char *also[2]; /* what is wrong with it too, told before; or NULL */
};

struct lexer {
	struct str text;
	size_t at;
	unsigned row, col;
	unsigned keywords; /* LEX_* bits that are on */
	size_t plain; /* up to here all is ASCII but NUL, as far as it is known */
	size_t judged; /* up to here it was looked for what is bad */
	const char *bad; /* what no source text may hold was met, or NULL */
};

void lexer_init(struct lexer *lexer, struct str text, unsigned keywords);
/* The next token. Comments are skipped; each is told to `on_comment` (which
 * may be NULL). */
void lexer_next(struct lexer *lexer, struct lex_token *ret,
    void (*on_comment)(void *arg, const struct lex_token *comment), void *arg);
/* The token that goes on with a template string behind the '}' of an
 * expression in it. */
void lexer_next_template(struct lexer *lexer, bool raw, struct lex_token *ret);
/* The token of a word, with LEX_* bits of the keywords that are on. */
enum token lexer_keyword(struct str word, unsigned keywords);
/* How OPA names the token in errors. */
const char *token_text(enum token token);
static inline bool
token_is_word(enum token token)
{
	return token >= TOKEN_PACKAGE;
}
