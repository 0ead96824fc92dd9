/* Hand-written lexer (tokenizer, scanner) for Rego.
 *
 * Scanning finds the end of a token from its bytes alone.
 * lexer_update_position() then updates the row and column and checks for
 * illegal characters. For ASCII tokens that is a single addition. */
#include "rego/syntax/lexer.h"

#include <endian.h>
#include <limits.h>

#include "base/ascii.h"

/* The characters allowed after a backslash. */
#define ESCAPES "\\\"/bfnrtu"

static const char *const token_texts[TOKEN__COUNT] = {
#define X(id, text) [TOKEN_##id] = text,
#include "rego/syntax/token.def"
#undef X
};

const char *
token_text(enum token token)
{
	return token_texts[token];
}

/* Returns true for ASCII other than NUL, which is always legal and one column wide. */
static inline bool
is_plain_ascii(unsigned char c)
{
	return c != 0 && c < 0x80;
}

/* Validates the next code point. An illegal one makes the current token
 * illegal, because OPA's scanner reads one character ahead. */
static void
lexer_check_rune(struct lexer *lexer)
{
	const char *p = lexer->text.p + lexer->at;
	size_t left = lexer->text.len - lexer->at;
	uint32_t rune;
	unsigned n;

	if (left == 0 || lexer->at < lexer->checked_end || is_plain_ascii((unsigned char)*p))
		return;
	n = utf8_decode(p, left, &rune);
	lexer->checked_end = lexer->at + n;
	if (rune == 0)
		lexer->pending_error = "illegal null character";
	else if (n == 1)
		lexer->pending_error = "illegal utf-8 character";
	else if (rune == 0xfeff && lexer->at > 0)
		lexer->pending_error = "illegal byte-order mark";
}

void
lexer_init(struct lexer *lexer, struct str text, unsigned keywords)
{
	*lexer = (struct lexer){ .text = text, .row = 1, .col = 1, .keywords = keywords };
	if (str_starts_with(text, STR("\xef\xbb\xbf")))
		lexer->at = 3;
	lexer_check_rune(lexer);
}

/* Returns the byte `ahead` positions after the current one, or 0 past the end. */
static unsigned char
lexer_peek(const struct lexer *lexer, size_t ahead)
{
	size_t at = lexer->at + ahead;

	return at < lexer->text.len ? (unsigned char)lexer->text.p[at] : 0;
}

static bool
lexer_at_end(const struct lexer *lexer)
{
	return lexer->at >= lexer->text.len;
}

static inline void
lexer_advance(struct lexer *lexer)
{
	lexer->at++;
}

/* Slow path: rescans the bytes from `from` on. Columns count code points, as in OPA. */
static void
lexer_update_position_slow(struct lexer *lexer, size_t from)
{
	size_t to = lexer->at;

	for (lexer->at = from; lexer->at < to;) {
		unsigned char c = lexer_peek(lexer, 0), next = lexer_peek(lexer, 1);

		lexer->at++;
		if (!is_plain_ascii(next))
			lexer_check_rune(lexer);
		if (c == '\n') {
			lexer->row++;
			lexer->col = 1;
		} else if ((next & 0xc0) != 0x80) {
			lexer->col++;
		}
	}
}

/* Extends the range that is known to be ASCII. It looks only a little ahead,
 * because the parser may backtrack and repeat the work. */
static void
lexer_extend_ascii(struct lexer *lexer, size_t from)
{
	enum { AHEAD = 256 };
	const uint64_t ones = UINT64_MAX / 0xff;
	size_t at = from, end = MIN(lexer->at + AHEAD, lexer->text.len);
	uint64_t word;

	for (; end - at >= sizeof(word); at += sizeof(word)) {
		memcpy(&word, lexer->text.p + at, sizeof(word));
		if (((word | (word - ones)) & 0x80 * ones) != 0)
			break;
	}
	while (at < end && is_plain_ascii((unsigned char)lexer->text.p[at]))
		at++;
	lexer->ascii_end = at;
}

/* Updates the column for the bytes consumed since `from`, which contain no newline. */
static inline void
lexer_update_position(struct lexer *lexer, size_t from)
{
	if (lexer->at >= lexer->ascii_end)
		lexer_extend_ascii(lexer, from);
	if (lexer->at < lexer->ascii_end)
		lexer->col += (unsigned)(lexer->at - from);
	else
		lexer_update_position_slow(lexer, from);
}

/* Updates the row and column for consumed bytes that may contain newlines. */
static void
lexer_update_rows(struct lexer *lexer, size_t from)
{
	size_t to = lexer->at;
	const char *newline;

	while ((newline = memchr(lexer->text.p + from, '\n', to - from)) != NULL) {
		lexer->at = (size_t)(newline - lexer->text.p);
		lexer_update_position(lexer, from);
		from = ++lexer->at;
		lexer_update_position_slow(lexer, from - 1);
	}
	lexer->at = to;
	lexer_update_position(lexer, from);
}

/* Character classes for scanning runs of bytes. No class contains the newline. */
enum {
	CLASS_STRING = 1, /* has no special meaning in either kind of string */
	CLASS_WORD = 2,
};

#define IS_LETTER(c) ((((c) | 0x20) >= 'a' && ((c) | 0x20) <= 'z') || (c) == '_')
#define RUNS_OF(c) \
	((c) == '\n' || (c) == '"' || (c) == '\\' || (c) == '`' ? 0 : \
		IS_LETTER(c) || ((c) >= '0' && (c) <= '9')	? CLASS_STRING | CLASS_WORD : \
								  CLASS_STRING)
#define RUNS_4(c) RUNS_OF(c), RUNS_OF(c + 1), RUNS_OF(c + 2), RUNS_OF(c + 3)
#define RUNS_16(c) RUNS_4(c), RUNS_4(c + 4), RUNS_4(c + 8), RUNS_4(c + 12)
#define RUNS_64(c) RUNS_16(c), RUNS_16(c + 16), RUNS_16(c + 32), RUNS_16(c + 48)

static const unsigned char runs[UCHAR_MAX + 1] = { RUNS_64(0), RUNS_64(64) };

/* Skips the bytes of the class `run` (CLASS_*). */
static ALWAYS_INLINE void
lexer_advance_over(struct lexer *lexer, unsigned run)
{
	const unsigned char *p = (const unsigned char *)lexer->text.p;
	size_t at = lexer->at, len = lexer->text.len;

	while (at < len && (runs[p[at]] & run) != 0)
		at++;
	lexer->at = at;
}

static inline bool
is_letter(unsigned char c)
{
	return IS_LETTER(c);
}

static void
scan_digits(struct lexer *lexer)
{
	while (ascii_is_digit(lexer_peek(lexer, 0)))
		lexer_advance(lexer);
}

static void
scan_number(struct lexer *lexer, struct lex_token *token)
{
	unsigned char c;

	token->kind = TOKEN_NUMBER;
	scan_digits(lexer);
	if (lexer_peek(lexer, 0) == '.') {
		lexer_advance(lexer);
		if (!ascii_is_digit(lexer_peek(lexer, 0)))
			token->error = "expected fraction";
		scan_digits(lexer);
	}
	c = lexer_peek(lexer, 0);
	if (c == 'e' || c == 'E') {
		lexer_advance(lexer);
		c = lexer_peek(lexer, 0);
		if (c == '+' || c == '-')
			lexer_advance(lexer);
		if (!ascii_is_digit(lexer_peek(lexer, 0))) {
			token->earlier_errors[0] = token->error;
			token->error = "expected exponent";
		}
		scan_digits(lexer);
	}
	if (is_letter(lexer_peek(lexer, 0))) {
		token->earlier_errors[1] = token->error;
		token->error = "illegal number format";
		lexer_advance_over(lexer, CLASS_WORD);
	}
	if (token->error != NULL)
		token->kind = TOKEN_ILLEGAL;
}

static void
scan_string(struct lexer *lexer, struct lex_token *token)
{
	token->kind = TOKEN_STRING;
	for (;;) {
		unsigned char c;

		lexer_advance_over(lexer, CLASS_STRING);
		c = lexer_peek(lexer, 0);
		if (lexer_at_end(lexer) || c == '\n') {
			token->kind = TOKEN_ILLEGAL;
			token->error = "non-terminated string";
			return;
		}
		lexer_advance(lexer);
		if (c == '"')
			return;
		if (c == '\\') {
			c = lexer_peek(lexer, 0);
			if (c == 0 || strchr(ESCAPES, c) == NULL) {
				token->kind = TOKEN_ILLEGAL;
				token->error = "illegal escape sequence";
			} else {
				lexer_advance(lexer);
			}
		}
	}
}

static void
scan_raw_string(struct lexer *lexer, struct lex_token *token)
{
	token->kind = TOKEN_STRING;
	for (;;) {
		unsigned char c;

		lexer_advance_over(lexer, CLASS_STRING);
		c = lexer_peek(lexer, 0);
		if (lexer_at_end(lexer)) {
			token->kind = TOKEN_ILLEGAL;
			token->error = "non-terminated string";
			return;
		}
		lexer_advance(lexer);
		if (c == '`')
			return;
	}
}

/* Scans template string text up to the closing quote or the '{' of an expression. */
static void
scan_template(struct lexer *lexer, bool raw, struct lex_token *token)
{
	unsigned char c, end = raw ? '`' : '"';

	token->kind = TOKEN_ILLEGAL;
	for (;;) {
		c = lexer_peek(lexer, 0);
		if (lexer_at_end(lexer) || (c == '\n' && !raw)) {
			token->error = "non-terminated string";
			return;
		}
		lexer_advance(lexer);
		if (c == end || c == '{')
			break;
		if (c != '\\')
			continue;
		c = lexer_peek(lexer, 0);
		if (raw ? c == '{' : c != 0 && strchr(ESCAPES "{", c) != NULL)
			lexer_advance(lexer);
		else if (!raw)
			token->error = "illegal escape sequence";
	}
	if (token->error != NULL)
		return;
	if (raw)
		token->kind = c == '{' ? TOKEN_RAW_TEMPLATE_PART : TOKEN_RAW_TEMPLATE_END;
	else
		token->kind = c == '{' ? TOKEN_TEMPLATE_PART : TOKEN_TEMPLATE_END;
}

static void
scan_template_start(struct lexer *lexer, struct lex_token *token)
{
	bool raw = lexer_peek(lexer, 1) == '`';

	lexer_advance(lexer);
	lexer_advance(lexer);
	scan_template(lexer, raw, token);
}

static unsigned
keyword_bit(enum token token)
{
	switch (token) {
	case TOKEN_CONTAINS:
		return LEX_CONTAINS;
	case TOKEN_EVERY:
		return LEX_EVERY;
	case TOKEN_IF:
		return LEX_IF;
	case TOKEN_IN:
		return LEX_IN;
	case TOKEN_LOGICAL_AND:
		return LEX_AND;
	case TOKEN_LOGICAL_OR:
		return LEX_OR;
	default:
		return 0;
	}
}

/* The keywords are compile-time constants, so each comparison compiles to
 * integer compares. */
static enum token
keyword_token(struct str word)
{
#define X(id, text) \
	if (token_is_keyword(TOKEN_##id) && str_eq(word, STR(text))) \
		return TOKEN_##id;
#include "rego/syntax/token.def"
#undef X
	return TOKEN_IDENT;
}

enum token
lexer_keyword(struct str word, unsigned keywords)
{
	enum token token = keyword_token(word);
	unsigned bit = keyword_bit(token);

	return bit == 0 || (bit & keywords) != 0 ? token : TOKEN_IDENT;
}

/* SWAR range check: sets the high bit of each of eight ASCII bytes that lies in
 * [low, high]. */
static inline uint64_t
bytes_between(uint64_t word, unsigned char low, unsigned char high)
{
	const uint64_t ones = UINT64_MAX / 0xff;

	return (word + (0x80u - low) * ones) & ~(word + (0x7fu - high) * ones) & 0x80 * ones;
}

/* Skips most of an identifier eight bytes at a time (SWAR). This avoids the
 * branch misprediction at the end of a per-byte loop. */
static inline void
skip_identifier_swar(struct lexer *lexer)
{
	const uint64_t ones = UINT64_MAX / 0xff;
	uint64_t word, others = 0;

	while (others == 0 && lexer->at + sizeof(word) <= lexer->ascii_end) {
		memcpy(&word, lexer->text.p + lexer->at, sizeof(word));
		word = le64toh(word);
		others = 0x80 * ones ^
		    (bytes_between(word | 0x20 * ones, 'a', 'z') | bytes_between(word, '0', '9') |
			bytes_between(word, '_', '_'));
		lexer->at += others == 0 ? sizeof(word) :
					   (size_t)__builtin_ctzll(others) / CHAR_BIT;
	}
}

static void
scan_word(struct lexer *lexer, struct lex_token *token)
{
	skip_identifier_swar(lexer);
	lexer_advance_over(lexer, CLASS_WORD);
	token->kind = lexer_keyword(str_from(lexer->text.p + token->offset,
					lexer->at - token->offset),
	    lexer->keywords);
}

/* Operator tokens by first character: alone, and followed by `=`. */
static const struct {
	enum token plain, with_equals;
} operators[UCHAR_MAX + 1] = {
	['['] = { TOKEN_LBRACK },
	[']'] = { TOKEN_RBRACK },
	['{'] = { TOKEN_LBRACE },
	['}'] = { TOKEN_RBRACE },
	['('] = { TOKEN_LPAREN },
	[')'] = { TOKEN_RPAREN },
	[','] = { TOKEN_COMMA },
	[':'] = { TOKEN_COLON, TOKEN_ASSIGN },
	[';'] = { TOKEN_SEMICOLON },
	['.'] = { TOKEN_DOT },
	['+'] = { TOKEN_ADD },
	['-'] = { TOKEN_SUB },
	['*'] = { TOKEN_MUL },
	['/'] = { TOKEN_QUO },
	['%'] = { TOKEN_REM },
	['&'] = { TOKEN_AND },
	['|'] = { TOKEN_OR },
	['='] = { TOKEN_UNIFY, TOKEN_EQUAL },
	['<'] = { TOKEN_LT, TOKEN_LTE },
	['>'] = { TOKEN_GT, TOKEN_GTE },
	['!'] = { TOKEN_ILLEGAL, TOKEN_NEQ },
};
_Static_assert(TOKEN_ILLEGAL == 0, "characters missing from the table must be illegal");

static void
scan_operator(struct lexer *lexer, struct lex_token *token)
{
	unsigned char c = lexer_peek(lexer, 0);

	token->kind = operators[c].plain;
	lexer_advance(lexer);
	if (operators[c].with_equals != TOKEN_ILLEGAL && lexer_peek(lexer, 0) == '=') {
		token->kind = operators[c].with_equals;
		lexer_advance(lexer);
	}
	if (token->kind != TOKEN_ILLEGAL)
		return;
	if (c == '!')
		token->error = "illegal ! character";
	else if (c == '$')
		token->error = "illegal $ character";
	else if (c == 0xc2 && lexer_peek(lexer, 0) == 0xa0)
		token->error = "illegal non-breaking space character, use a regular space instead";
}

static void
lexer_begin(const struct lexer *lexer, struct lex_token *token)
{
	token->offset = lexer->at;
	token->row = lexer->row;
	token->col = lexer->col;
}

/* Finishes a token. It becomes illegal if it contained an illegal character. */
static inline void
lexer_end(struct lexer *lexer, struct lex_token *token)
{
	token->end = lexer->at;
	token->lit = str_from(lexer->text.p + token->offset, token->end - token->offset);
	if (lexer->pending_error != NULL) {
		token->kind = TOKEN_ILLEGAL;
		token->earlier_errors[0] = token->error == NULL ? NULL : lexer->pending_error;
		token->error = token->error == NULL ? lexer->pending_error : token->error;
		lexer->pending_error = NULL;
	}
}

static void
skip_comment(struct lexer *lexer, void (*on_comment)(void *arg, const struct lex_token *comment),
    void *arg)
{
	struct lex_token comment = { .offset = lexer->at, .row = lexer->row, .col = lexer->col };
	const char *newline = memchr(lexer->text.p + lexer->at, '\n', lexer->text.len - lexer->at);

	lexer->at = newline != NULL ? (size_t)(newline - lexer->text.p) : lexer->text.len;
	lexer_update_position(lexer, comment.offset);
	comment.end = lexer->at;
	comment.lit = str_from(lexer->text.p + comment.offset, comment.end - comment.offset);
	if (on_comment != NULL)
		on_comment(arg, &comment);
}

static inline bool
is_blank(unsigned char c)
{
	return c == ' ' || c == '\t' || c == '\r';
}

/* Skips white space within the range that is known to be ASCII. */
static inline void
skip_plain_space(struct lexer *lexer, struct lex_token *token)
{
	size_t at = lexer->at, from = at;

	for (; at + 1 < lexer->ascii_end; at++) {
		unsigned char c = (unsigned char)lexer->text.p[at];

		if (c > ' ' || (c != '\n' && !is_blank(c)))
			break;
		if (c == '\n') {
			token->newline_before = true;
			lexer->row++;
			lexer->col = 1;
			from = at + 1;
		}
	}
	token->space_before |= at != lexer->at;
	lexer->col += (unsigned)(at - from);
	lexer->at = at;
}

/* Advances to the next token. Returns false if an illegal character follows
 * white space or occurs in a comment; it then becomes the token. */
static bool
skip_space(struct lexer *lexer, struct lex_token *token,
    void (*on_comment)(void *arg, const struct lex_token *comment), void *arg)
{
	while (!lexer_at_end(lexer)) {
		unsigned char c;

		if (lexer->pending_error != NULL)
			return false;
		skip_plain_space(lexer, token);
		c = (unsigned char)lexer->text.p[lexer->at];
		if (c > '#' || (!is_blank(c) && c != '\n' && c != '#'))
			break;
		lexer_begin(lexer, token);
		token->space_before = true;
		token->newline_before |= c == '\n';
		if (c == '#') {
			skip_comment(lexer, on_comment, arg);
		} else {
			lexer_advance(lexer);
			lexer_update_rows(lexer, token->offset);
		}
	}
	return true;
}

static void
scan_token(struct lexer *lexer, struct lex_token *token)
{
	unsigned char c = lexer_peek(lexer, 0);

	lexer_begin(lexer, token);
	if (lexer_at_end(lexer)) {
		token->kind = TOKEN_EOF;
	} else if (is_letter(c)) {
		scan_word(lexer, token);
	} else if (ascii_is_digit(c)) {
		scan_number(lexer, token);
	} else if (c == '"') {
		lexer_advance(lexer);
		scan_string(lexer, token);
	} else if (c == '`') {
		lexer_advance(lexer);
		scan_raw_string(lexer, token);
	} else if (c == '$' && (lexer_peek(lexer, 1) == '"' || lexer_peek(lexer, 1) == '`')) {
		scan_template_start(lexer, token);
	} else {
		scan_operator(lexer, token);
	}
	if (c == '`' || c == '$')
		lexer_update_rows(lexer, token->offset);
	else
		lexer_update_position(lexer, token->offset);
}

void
lexer_next(struct lexer *lexer, struct lex_token *ret,
    void (*on_comment)(void *arg, const struct lex_token *comment), void *arg)
{
	*ret = (struct lex_token){ 0 };
	if (skip_space(lexer, ret, on_comment, arg))
		scan_token(lexer, ret);
	lexer_end(lexer, ret);
}

void
lexer_next_template(struct lexer *lexer, bool raw, struct lex_token *ret)
{
	*ret = (struct lex_token){ 0 };
	lexer_begin(lexer, ret);
	scan_template(lexer, raw, ret);
	lexer_update_rows(lexer, ret->offset);
	lexer_end(lexer, ret);
}
