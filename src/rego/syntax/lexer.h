/* The Rego lexer (scanner): produces one token at a time.
 *
 * The lexer is a small value, which the parser copies to look ahead and to
 * backtrack. White space is not a token; each token records whether space or a
 * newline precedes it. */
#pragma once

#include "base/base.h"

enum token {
#define X(id, text) TOKEN_##id,
#include "rego/syntax/token.def"
#undef X
	TOKEN__COUNT
};

/* Keywords that are ordinary identifiers until they are enabled. */
enum {
	LEX_CONTAINS = 1,
	LEX_EVERY = 2,
	LEX_IF = 4,
	LEX_IN = 8,
	LEX_ALL = 15, /* the keywords of v1 */
	LEX_AND = 16,
	LEX_OR = 32,
	LEX_NOT = 64, /* `not { ... }`; the lexer always treats `not` as a keyword */
};

struct lex_token {
	enum token kind;
	size_t offset, end;
	unsigned row, col;
	struct str lit; /* the token's source text */
	bool space_before, newline_before;
	const char *error; /* TOKEN_ILLEGAL: the error message */
	const char *earlier_errors[2]; /* further messages, reported before `error`, or NULL */
};

struct lexer {
	struct str text;
	size_t at;
	unsigned row, col;
	unsigned keywords; /* enabled LEX_* bits */
	size_t ascii_end; /* end of the range known to be ASCII without NUL */
	size_t checked_end; /* end of the range checked for illegal characters */
	const char *pending_error; /* pending error about an illegal character, or NULL */
};

/* Initializes the lexer with the LEX_* bits in `keywords` enabled. Borrows
 * `text` and skips a leading byte-order mark. */
void lexer_init(struct lexer *lexer, struct str text, unsigned keywords);
/* Scans the next token. Skips comments and passes each to `on_comment`, which
 * may be NULL. */
void lexer_next(struct lexer *lexer, struct lex_token *ret,
    void (*on_comment)(void *arg, const struct lex_token *comment), void *arg);
/* Scans the token that continues a template string after the '}' of an embedded
 * expression. */
void lexer_next_template(struct lexer *lexer, bool raw, struct lex_token *ret);
/* Returns the keyword token for `word`, or TOKEN_IDENT if it is not a keyword
 * under the LEX_* bits in `keywords`. */
enum token lexer_keyword(struct str word, unsigned keywords);
/* Returns the token's name in OPA's error messages. */
const char *token_text(enum token token);

/* Returns true if the token is a keyword. */
static inline bool
token_is_keyword(enum token token)
{
	return token >= TOKEN_PACKAGE;
}
