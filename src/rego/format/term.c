/* Formats terms: scalars, refs, calls and infix operators with their parentheses. */
#include "rego/format/writer.h"

#include "rego/syntax/print.h"

struct str
term_name(const struct ast_term *term)
{
	if (term->kind == TERM_REF && term->list.n == 1)
		term = term->list.items[0];
	return term->kind == TERM_VAR ? term->var : STR("");
}

const struct builtin *
infix_builtin(const struct ast_term *operator)
{
	const struct builtin *builtin;
	struct buf name = { 0 };

	if (operator->kind == TERM_REF && operator->list.n > 2)
		return NULL;
	print_term(operator, &name);
	builtin = builtin_find(buf_str(&name));
	buf_fini(&name);
	return builtin != NULL && builtin->infix != NULL ? builtin : NULL;
}

static bool
is_in(const struct builtin *builtin)
{
	return strcmp(builtin->infix, "in") == 0;
}

bool
is_union(const struct ast_term *term)
{
	return term->kind == TERM_CALL && str_eq_c(term_name(term->list.items[0]), "or");
}

bool
is_union_expr(const struct ast_expr *expr)
{
	return expr->kind == EXPR_CALL && expr->call.n == 3 &&
	    str_eq_c(term_name(expr->call.items[0]), "or");
}

/* -- leading braces ------------------------------------------------------- */

static bool leads_brace(const struct ast_term *term);

/* Returns the term that is written first in an infix call: the output operand
 * if there is one, otherwise the left operand. Returns NULL for other calls. */
static const struct ast_term *
leading_operand(const struct ast_list *call)
{
	const struct builtin *builtin = infix_builtin(call->items[0]);

	if (builtin != NULL && call->n == builtin->arity + 1)
		return call->items[1];
	if (builtin != NULL && call->n == builtin->arity + 2)
		return call->items[call->n - 1];
	return NULL;
}

static bool
leads_brace(const struct ast_term *term)
{
	const struct builtin *builtin;

	switch (term->kind) {
	case TERM_SET:
		return term->list.n > 0;
	case TERM_OBJECT:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		return true;
	case TERM_REF:
		return leads_brace(term->list.items[0]);
	case TERM_CALL:
		builtin = infix_builtin(term->list.items[0]);
		return builtin != NULL && term->list.n == builtin->arity + 1 &&
		    leads_brace(term->list.items[1]);
	default:
		return false;
	}
}

bool
expr_leads_brace(const struct ast_expr *expr)
{
	const struct ast_term *lead;

	if (expr->kind == EXPR_TERM)
		return leads_brace(expr->term);
	if (ast_is_logic(expr))
		return logic_leads_brace(expr);
	if (expr->kind != EXPR_CALL)
		return false;
	lead = leading_operand(&expr->call);
	return lead != NULL && leads_brace(lead);
}

void
group_leading_union(struct writer *w, const struct ast_expr *expr)
{
	const struct ast_term *lead;

	expr = expr->negated ? NULL : leading_expr(expr);
	if (expr == NULL || expr->kind != EXPR_CALL || expr->negated)
		return;
	if (is_union_expr(expr)) {
		w->group_expr = expr;
		return;
	}
	lead = leading_operand(&expr->call);
	if (lead != NULL && is_union(lead))
		w->group_term = lead;
}

void
group_leading_minus(struct writer *w, const struct ast_expr *expr)
{
	const struct ast_term *lead = NULL;
	char text[VALUE_NUMBER_TEXT];

	expr = expr->negated ? NULL : leading_expr(expr);
	if (expr == NULL || expr->negated)
		return;
	if (expr->kind == EXPR_TERM)
		lead = expr->term;
	else if (expr->kind == EXPR_CALL)
		lead = leading_operand(&expr->call);
	while (lead != NULL && lead->kind == TERM_CALL)
		lead = leading_operand(&lead->list);
	if (lead != NULL && lead->kind == TERM_SCALAR && value_is_number(lead->scalar) &&
	    value_number_text(lead->scalar, text).p[0] == '-') /* includes -0 */
		w->group_term = lead;
}

/* -- scalars -------------------------------------------------------------- */

void
add_quoted(struct str text, struct buf *out)
{
	size_t at = out->len;

	value_to_rego(value_string(text), out);
	for (size_t i = at; i < out->len; i++) {
		if (out->data[i] != '\\')
			continue;
		/* Rego does not support Go's \x, \a, \v and \U escapes. */
		if (strchr("xavU", out->data[++i]) != NULL) {
			out->len = at;
			value_to_json(value_string(text), 0, out);
			return;
		}
	}
}

/* Returns the first string literal in the text with its quotes, or an empty string. */
static struct str
first_literal(struct str text)
{
	size_t from = 0, i;

	while (from < text.len && text.p[from] != '"' && text.p[from] != '`')
		from++;
	for (i = from + 1; i < text.len && text.p[i] != text.p[from]; i++)
		i += text.p[from] == '"' && text.p[i] == '\\';
	return i < text.len ? str_from(text.p + from, i + 1 - from) : STR("");
}

static bool
is_literal_of(struct writer *w, struct str literal, struct value v)
{
	struct value read;

	if (literal.len > 0 && literal.p[0] == '`')
		return str_eq(str_from(literal.p + 1, literal.len - 2), value_str(v));
	return literal.len > 0 && value_from_json(w->arena, literal, NULL, &read, NULL) == OK &&
	    value_eq(read, v);
}

/* Writes a string with its original escapes if its location still contains the
 * literal. The location may start earlier (`else := `) or extend over the
 * operator whose first operand it is. */
static void
write_string(struct writer *w, const struct ast_term *term)
{
	struct str text = term->loc->text, literal = first_literal(text);

	if (text.len > 0 && text.p[0] == '`' && literal.len == text.len)
		write_str(w, text);
	else if (text.len > 0 && (text.p[text.len - 1] == '"' || text.p[text.len - 1] == '`') &&
	    is_literal_of(w, literal, term->scalar))
		write_str(w, literal);
	else
		add_quoted(value_str(term->scalar), w->out);
}

static void
write_scalar(struct writer *w, const struct ast_term *term)
{
	struct buf text = { 0 };
	const char *zero;

	if (term->scalar.tag == VALUE_STRING) {
		write_string(w, term);
		return;
	}
	value_to_rego(term->scalar, &text);
	/* A number written as .5 keeps that form. */
	zero = term->is_raw ? memchr(text.data, '0', text.len) : NULL;
	for (size_t i = 0; i < text.len; i++)
		if (zero == NULL || text.data + i != zero)
			buf_add_byte(w->out, text.data[i]);
	buf_fini(&text);
}

/* -- references ----------------------------------------------------------- */

static bool
needs_brackets(const struct writer *w, const struct ast_term *part)
{
	struct str name = value_str(part->scalar);

	if (!str_is_identifier(name))
		return true;
	if (lexer_keyword(name, w->style.keywords) == TOKEN_IDENT)
		return false;
	return w->style.quote_keywords || loc_begins(part->loc, '"');
}

static enum write_status
write_part(struct writer *w, const struct ast_term *part)
{
	enum write_status status;

	if (part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING &&
	    !needs_brackets(w, part)) {
		write_c(w, ".");
		write_str(w, value_str(part->scalar));
		return WRITE_OK;
	}
	write_c(w, "[");
	if (part->kind == TERM_VAR) {
		print_term(part, w->out);
	} else if (part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING) {
		add_quoted(value_str(part->scalar), w->out);
	} else {
		status = write_term(w, part);
		if (status == WRITE_FAILED)
			return discard_comments(w, status);
		/* Verbatim text may end with a comment. */
		if (status == WRITE_VERBATIM)
			write_c(w, "\n");
	}
	write_c(w, "]");
	return WRITE_OK;
}

enum write_status
write_ref(struct writer *w, const struct ast_list *ref)
{
	const struct ast_term *head = ref->items[0];
	enum write_status status = write_term_group(w, head,
	    head->kind == TERM_CALL && loc_begins(head->loc, '('));

	if (status != WRITE_OK)
		return discard_comments(w, status);
	for (size_t i = 1; i < ref->n && status == WRITE_OK; i++)
		status = write_part(w, ref->items[i]);
	return status;
}

/* Writes a term, or its original source text if a comment in it cannot be placed. */
static enum write_status write_term_or_raw(struct writer *w, const struct ast_term *term,
    bool group);

/* -- calls ---------------------------------------------------------------- */

/* Appends the operand types of an infix builtin. The declaration "(x: number,
 * y: any<number, set[any]>) number" yields "number,any<number, set[any]>". */
static void
add_operand_types(const char *type, struct buf *out)
{
	size_t operand = out->len;
	unsigned depth = 0;

	for (type++; *type != '\0' && *type != ')'; type++) {
		depth += *type == '<' || *type == '[';
		depth -= *type == '>' || *type == ']';
		if (depth == 0 && *type == ':')
			out->len = operand;
		else if (depth > 0 || *type != ' ')
			buf_add_byte(out, *type);
		if (depth == 0 && *type == ',')
			operand = out->len;
	}
}

void
arity_error(struct writer *w, const struct ast_list *call, const struct ast_loc *loc,
    const struct builtin *builtin)
{
	struct buf have = { 0 }, want = { 0 };

	for (size_t i = 1; i < call->n; i++) {
		if (i > 1)
			buf_add_byte(&have, ',');
		buf_add_c(&have, term_kind_name(call->items[i]));
	}
	add_operand_types(builtin->type, &want);
	rego_error_add(w->errors, REGO_TYPE, loc,
	    "%s: arity mismatch\n"
	    "\thave: (%s)\n\twant: (%s)",
	    builtin->name, buf_cstr(&have), buf_cstr(&want));
	buf_fini(&have);
	buf_fini(&want);
}

enum write_status
write_in(struct writer *w, const struct ast_list *list, bool group, const struct ast_loc *loc)
{
	const struct builtin *builtin = infix_builtin(list->items[0]);
	enum write_status status;

	if (list->n != builtin->arity + 1) {
		arity_error(w, list, loc, builtin);
		return WRITE_OK;
	}
	if (group)
		write_c(w, "(");
	status = write_term_group(w, list->items[1], true);
	if (status == WRITE_OK && list->n == 4) {
		write_c(w, ", ");
		status = write_term_group(w, list->items[2], true);
	}
	if (status == WRITE_OK) {
		write_c(w, " in ");
		status = write_term_group(w, list->items[list->n - 1], true);
	}
	if (group)
		write_c(w, ")");
	return status == WRITE_OK ? status : discard_comments(w, status);
}

static enum write_status
write_plain_call(struct writer *w, const struct ast_list *call)
{
	const struct ast_term *operator = call->items[0];
	struct comments left = w->pending;
	struct entries entries;
	enum write_status status = WRITE_OK;

	if (operator->kind == TERM_REF)
		status = write_ref(w, &operator->list);
	else
		print_term(operator, w->out);
	if (status != WRITE_OK)
		return status;
	w->pending = left; /* OPA restores the comments for the arguments */
	write_c(w, "(");
	entries = entries_from_list(w, call, 1, false);
	status = write_entries(w, &entries, operator->loc, closing_row(operator->loc, NULL, "()"));
	write_c(w, ")");
	return status == WRITE_OK ? status : discard_comments(w, status);
}

/* Returns an infix operator's precedence: 0 for comparisons, -1 for = and :=,
 * and higher for tighter operators. */
static int
precedence(const char *infix)
{
	static const char *const levels[] = { "|", "&", "+-", "*/%" };

	for (size_t i = 0; infix[1] == '\0' && i < ARRAY_LEN(levels); i++)
		if (strchr(levels[i], infix[0]) != NULL)
			return (int)i + 1;
	return strcmp(infix, "=") == 0 || strcmp(infix, ":=") == 0 ? -1 : 0;
}

/* Returns true if an operand of `infix` needs parentheses. Comparisons always
 * get them, except as the value of an assignment. OPA wrongly drops those of (a
 * + b) * c when it is a whole expression; this function keeps them. */
static bool
needs_group(const struct ast_term *operand, const char *infix, bool right)
{
	const struct builtin *builtin = operand->kind == TERM_CALL ?
	    infix_builtin(operand->list.items[0]) :
	    NULL;

	if (builtin == NULL)
		return false;
	if (is_in(builtin) || precedence(builtin->infix) == 0)
		return strcmp(infix, ":=") != 0 && !(right && strcmp(infix, "=") == 0);
	return precedence(builtin->infix) - right < precedence(infix);
}

static enum write_status
write_side(struct writer *w, const struct ast_term *operand, const char *infix, bool right)
{
	return write_term_or_raw(w, operand, needs_group(operand, infix, right));
}

/* Writes `left infix right`. */
static enum write_status
write_sides(struct writer *w, const struct ast_term *left, const char *infix,
    const struct ast_term *right)
{
	enum write_status status = write_side(w, left, infix, false);

	if (status != WRITE_OK)
		return discard_comments(w, status);
	write_c(w, " ");
	write_c(w, infix);
	write_c(w, " ");
	return write_side(w, right, infix, true);
}

/* Writes both operands of a nested operator, and parenthesizes each that is
 * itself an operator. */
static enum write_status
write_operands(struct writer *w, const struct ast_list *call, const char *infix)
{
	enum write_status status = write_term_group(w, call->items[1], true);

	if (status != WRITE_OK)
		return discard_comments(w, status);
	write_c(w, " ");
	write_c(w, infix);
	write_c(w, " ");
	status = write_term_group(w, call->items[2], true);
	return status == WRITE_OK ? status : discard_comments(w, status);
}

enum write_status
write_call(struct writer *w, const struct ast_list *call)
{
	const struct ast_term *operator = call->items[0];
	const struct builtin *builtin = infix_builtin(operator);
	enum write_status status;

	if (builtin == NULL)
		return write_plain_call(w, call);
	if (is_in(builtin))
		return write_in(w, call, false, operator->loc);
	if (call->n == builtin->arity + 1)
		return write_sides(w, call->items[1], builtin->infix, call->items[2]);
	if (call->n != builtin->arity + 2) {
		arity_error(w, call, operator->loc, builtin);
		return write_plain_call(w, call);
	}
	/* The call has an output operand: z = x + y. */
	status = write_term(w, call->items[3]);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	write_c(w, " = ");
	return write_operands(w, call, builtin->infix);
}

/* Writes a call that is nested in another term. */
static enum write_status
write_inner_call(struct writer *w, const struct ast_term *term, bool group)
{
	const struct ast_list *call = &term->list;
	const struct builtin *builtin = infix_builtin(call->items[0]);
	enum write_status status;

	if (builtin == NULL)
		return write_plain_call(w, call);
	if (is_in(builtin))
		return write_in(w, call, group || call->n == 4, term->loc);
	if (group)
		write_c(w, "(");
	if (call->n != builtin->arity + 1) {
		arity_error(w, call, term->loc, builtin);
		return WRITE_OK;
	}
	status = write_operands(w, call, builtin->infix);
	if (status != WRITE_OK)
		return status;
	if (group)
		write_c(w, ")");
	return WRITE_OK;
}

/* -- terms ---------------------------------------------------------------- */

static enum write_status
write_kind(struct writer *w, const struct ast_term *term, bool group, bool parenthesize)
{
	switch (term->kind) {
	case TERM_SCALAR:
		write_c(w, parenthesize ? "(" : "");
		write_scalar(w, term);
		write_c(w, parenthesize ? ")" : "");
		return WRITE_OK;
	case TERM_VAR:
		print_term(term, w->out);
		return WRITE_OK;
	case TERM_REF:
		return write_ref(w, &term->list);
	case TERM_CALL:
		return write_inner_call(w, term, group);
	case TERM_TEMPLATE:
		return write_template(w, term);
	default:
		return write_collection(w, term);
	}
}

enum write_status
write_term_group(struct writer *w, const struct ast_term *term, bool group)
{
	bool forced = w->group_term == term;
	enum write_status status;

	if (forced)
		w->group_term = NULL;
	status = flush_comments(w, term->loc->row);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	if (!w->in_line)
		line_start(w);
	status = write_kind(w, term, group || forced, forced);
	if (status != WRITE_OK)
		return discard_comments(w, status);
	if (!w->in_line)
		line_start(w);
	return WRITE_OK;
}

static enum write_status
write_term_or_raw(struct writer *w, const struct ast_term *term, bool group)
{
	size_t len = w->out->len;
	unsigned level = w->level;
	bool incomplete = w->incomplete;
	struct comments left = w->pending;
	enum write_status status = write_term_group(w, term, group);

	if (status != WRITE_VERBATIM || left.n == 0)
		return status;
	w->out->len = len;
	w->level = level;
	w->incomplete = incomplete;
	/* The verbatim text already contains this comment. */
	if (w->line_end != NULL && term->loc->text.len > 0 &&
	    w->line_end->loc.row >= term->loc->row && w->line_end->loc.row <= end_row(term->loc))
		w->line_end = NULL;
	w->pending = left;
	status = write_raw(w, term->loc);
	return status == WRITE_OK ? WRITE_VERBATIM : discard_comments(w, status);
}

enum write_status
write_term(struct writer *w, const struct ast_term *term)
{
	return write_term_or_raw(w, term, false);
}

enum write_status
write_term_before_brace(struct writer *w, const struct ast_term *term)
{
	const struct builtin *builtin = term->kind == TERM_CALL ?
	    infix_builtin(term->list.items[0]) :
	    NULL;

	return write_term_or_raw(w, term, builtin != NULL && is_in(builtin));
}
