/* Internal interface of the formatter: the writer, location helpers and the
 * write functions for each node type.
 *
 * Comments are not part of the AST. The writer keeps the pending comments in
 * source order. Before each node it writes those above the node's row and holds
 * the one on that row for the end of the line. If two comments would end one
 * line, or joining lines would lose one, the smallest enclosing term is copied
 * verbatim from the source. */
#pragma once

#include "rego/builtin/builtin.h"
#include "rego/format/format.h"
#include "rego/syntax/parser.h"
#include "rego/syntax/visit.h"

/* The result of writing a node. */
enum write_status {
	WRITE_OK,
	WRITE_VERBATIM, /* a comment cannot be placed; the enclosing term is copied verbatim */
	WRITE_FAILED, /* failed; the error is recorded */
};

struct comments {
	const struct ast_comment **items; /* sorted by row */
	size_t n;
};

/* The output syntax, derived from the module's imports and the options. */
struct style {
	bool contains; /* partial sets are written with `contains` */
	bool ifs; /* bodies are written with `if` */
	bool long_heads; /* some head needs the dotted ref form */
	bool v1, v2; /* the output must be valid in this version */
	bool quote_keywords;
	unsigned keywords; /* LEX_* bits of the enabled keywords */
};

struct writer {
	struct arena *arena;
	struct buf *out;
	struct rego_errors *errors;
	struct style style;
	struct comments all, pending; /* `pending` holds those not yet written */
	const struct ast_comment *line_end; /* comment to end the current line with */
	bool keep_line_end; /* defer that comment to the next line */
	bool in_line; /* the line's indentation has been written */
	bool raw_with_comment; /* verbatim text includes its trailing comment */
	bool incomplete; /* a node was abandoned, and nothing has replaced it yet */
	unsigned level; /* indentation level */
	const struct ast_expr *group_expr; /* this expression and term get parentheses */
	const struct ast_term *group_term;
};

/* -- lines ---------------------------------------------------------------- */

/* Appends a C string. */
void write_c(struct writer *w, const char *text);

/* Appends a string. */
void write_str(struct writer *w, struct str text);

/* Starts a line by writing its indentation. */
void line_start(struct writer *w);

/* Ends the line, after its trailing comment if there is one. */
void line_end(struct writer *w);

/* Ends the current line if one is open, and writes a blank line. */
void line_blank(struct writer *w);

/* Increases the indentation. */
void level_up(struct writer *w);

/* Decreases the indentation. Fails if it is already zero. */
[[nodiscard]] enum write_status level_down(struct writer *w);
/* Discards the pending comments, as OPA does when a node cannot be written
 * around one. Returns `status`. */
enum write_status discard_comments(struct writer *w, enum write_status status);

/* Returns true if the comment starts a METADATA block. */
bool comment_is_metadata(const struct ast_comment *comment);
/* Writes each comment on its own line and preserves gaps as single blank lines. */
void write_comments(struct writer *w, const struct comments *comments);
/* Removes and returns the pending comments above `row`. */
struct comments pop_comments_above(struct writer *w, unsigned row);
/* Writes the pending comments above `row` and holds the one on `row` for the
 * end of the line. Returns WRITE_VERBATIM if the line already has a trailing
 * comment. */
[[nodiscard]] enum write_status flush_comments(struct writer *w, unsigned row);
/* Copies the source text of `loc` and drops the pending comments inside it. */
[[nodiscard]] enum write_status write_raw(struct writer *w, const struct ast_loc *loc);

/* Undoes everything since the writer was `before` and had `len` bytes of output,
 * and copies the source text of `loc` instead. */
[[nodiscard]] enum write_status rewrite_verbatim(struct writer *w, const struct writer *before,
    size_t len, const struct ast_loc *loc);

/* -- locations -- */

/* Returns the number of newlines in the text. */
unsigned count_lines(struct str text);

/* Returns the last row of a location. */
unsigned end_row(const struct ast_loc *loc);
/* Returns the row of the bracket that closes the first `brackets[0]` in the
 * location's text, or 0. If `skip` is not NULL, first skips one pair of those
 * brackets. As in OPA, brackets in strings and comments count too. */
unsigned closing_row(const struct ast_loc *loc, const char *skip, const char *brackets);
/* Returns the last row of an expression, excluding its `with` modifiers. */
unsigned terms_end_row(const struct ast_expr *expr);

/* Returns the last row of a body's last expression. */
unsigned body_end_row(const struct ast_body *body);
/* Compares locations by row, then by column. */
int loc_cmp(const struct ast_loc *a, const struct ast_loc *b);
/* Returns true if both locations cover the same source range. */
bool same_location(const struct ast_loc *a, const struct ast_loc *b);
/* Returns true if the location's text starts with `c`. */
bool loc_begins(const struct ast_loc *loc, char c);

/* -- nodes -- */

/* Returns the name of a variable or one-element ref, otherwise an empty string. */
struct str term_name(const struct ast_term *term);
/* Returns the operator's builtin if it has an infix form, otherwise NULL. */
const struct builtin *infix_builtin(const struct ast_term *operator);

/* Returns true if the term is a set union, `a | b`. */
bool is_union(const struct ast_term *term);

/* Returns true if the expression is a set union. */
bool is_union_expr(const struct ast_expr *expr);
/* Returns true if the formatted expression starts with '{'. */
bool expr_leads_brace(const struct ast_expr *expr);
/* Returns true if the formatted `and` or `or` expression starts with a braced operand. */
bool logic_leads_brace(const struct ast_expr *expr);
/* Returns the leftmost operand of nested `and` and `or` expressions, or NULL if
 * a brace or parenthesis comes first. */
const struct ast_expr *leading_expr(const struct ast_expr *expr);
/* Marks a union at the start of the expression for parentheses. After a `{` it
 * would parse as a comprehension. */
void group_leading_union(struct writer *w, const struct ast_expr *expr);
/* Marks a negative number at the start of the expression for parentheses. It
 * would parse as a subtraction from the previous line. */
void group_leading_minus(struct writer *w, const struct ast_expr *expr);

/* Appends the text as a quoted Rego string literal. */
void add_quoted(struct str text, struct buf *out);

/* Writes a term, verbatim if a comment in it cannot be placed. */
enum write_status write_term(struct writer *w, const struct ast_term *term);
/* Writes the domain of `every`, where `a in b` needs parentheses. */
enum write_status write_term_before_brace(struct writer *w, const struct ast_term *term);
/* Writes a term without the verbatim fallback. With `group`, parenthesizes an
 * infix call. */
enum write_status write_term_group(struct writer *w, const struct ast_term *term, bool group);

/* Writes a ref, with dots where possible. */
enum write_status write_ref(struct writer *w, const struct ast_list *ref);

/* Writes a template string. */
enum write_status write_template(struct writer *w, const struct ast_term *term);

/* Writes a call expression, in infix form if the operator has one. */
enum write_status write_call(struct writer *w, const struct ast_list *call);
/* Writes an `in` expression. `list` holds the operator and its operands. */
enum write_status write_in(struct writer *w, const struct ast_list *list, bool group,
    const struct ast_loc *loc);

/* Records OPA's "arity mismatch" error for a call of `builtin`. */
void arity_error(struct writer *w, const struct ast_list *call, const struct ast_loc *loc,
    const struct builtin *builtin);

struct entries {
	struct ast_pair *items; /* val is NULL in arrays, sets and calls */
	size_t n;
	bool group_unions;
};

/* Returns the list's terms from index `from` on as entries in the writer's arena. */
struct entries entries_from_list(struct writer *w, const struct ast_list *list, size_t from,
    bool group_unions);

/* Writes comma-separated entries with their original line breaks. `close_row`
 * is the row of the closing bracket. */
enum write_status write_entries(struct writer *w, struct entries *entries,
    const struct ast_loc *loc, unsigned close_row);

/* Writes an array, set, object or comprehension. */
enum write_status write_collection(struct writer *w, const struct ast_term *term);

/* Writes a body, one expression per line. */
enum write_status write_body(struct writer *w, const struct ast_body *body);
/* Writes a nested body whose brackets open at `open`. It stays inline if all of
 * it starts on `head_row`. */
enum write_status write_closure(struct writer *w, const struct ast_body *body, const char *brackets,
    unsigned head_row, const struct ast_loc *open);

/* Writes an expression with its negation and `with` modifiers. */
enum write_status write_expr(struct writer *w, const struct ast_expr *expr);

/* Writes an `and` or `or` chain. */
enum write_status write_logic(struct writer *w, const struct ast_expr *expr);

/* Writes an EXPR_NOT_BODY. */
enum write_status write_not_body(struct writer *w, const struct ast_expr *expr);

/* Writes consecutive rules and the blank lines between them. */
enum write_status write_rules(struct writer *w, struct ast_rule *const *rules, size_t n);

/* An import from the source, or one that the formatter added. */
struct import_line {
	const struct ast_import *import;
	bool is_new;
};
struct import_lines {
	struct import_line *items;
	size_t n, cap;
};
enum needs { /* keywords that the module uses */
	NEEDS_IN = 1,
	NEEDS_EVERY = 2,
	NEEDS_NOT = 4,
	NEEDS_AND = 8,
	NEEDS_OR = 16,
};
/* Returns true if the import's path is exactly `root.name`. */
bool import_is(const struct ast_import *import, const char *root, const char *name);
/* Returns x for `import future.keywords.x`, otherwise an empty string. */
struct str import_keyword(const struct ast_import *import);

/* Adds and removes keyword imports to suit the target versions and the NEEDS_*
 * bits in `needs`. */
void import_lines_adjust(struct writer *w, struct import_lines *lines,
    const struct format_options *options, unsigned needs);

/* Writes imports, sorting each group of adjacent lines. */
enum write_status write_imports(struct writer *w, const struct import_line *lines, size_t n);

/* Returns ERR_INVAL and records an error if `formatted` parses to a different
 * meaning than the module. Returns OK if it does not parse at all. Modifies the
 * module. */
[[nodiscard]] enum err format_check_equivalence(struct arena *arena, struct ast_module *module,
    struct str formatted, const struct format_options *options, struct rego_errors *errors);
/* Records an error for each construct that the Rego version `newest` rejects. */
void format_check_version(struct arena *arena, const struct ast_module *module,
    enum rego_version newest, struct rego_errors *errors);
