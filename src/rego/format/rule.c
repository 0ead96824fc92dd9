/* Formats rules: heads, bodies and else branches. */
#include "rego/format/writer.h"

#include "rego/syntax/print.h"

static bool
is_true(const struct ast_term *term)
{
	return term->kind == TERM_SCALAR && term->scalar.tag == VALUE_TRUE;
}

/* Returns true if the rule has no else branch and its body is absent or `true`. */
static bool
is_constant(const struct ast_rule *rule)
{
	const struct ast_expr *expr = rule->body.exprs[0];

	return rule->else_rule == NULL && rule->body.n == 1 && expr->kind == EXPR_TERM &&
	    !expr->negated && expr->n_with == 0 && is_true(expr->term);
}

static bool
is_set(const struct ast_expr *expr)
{
	return !expr->negated && expr->kind == EXPR_TERM && expr->term->kind == TERM_SET;
}

static bool
uses_if(const struct writer *w, const struct ast_rule *rule)
{
	return (w->style.v1 || w->style.ifs) && (w->style.contains || rule->head.value != NULL);
}

/* -- heads ---------------------------------------------------------------- */

/* Returns true if the head's value is an implicit `true` that can be omitted,
 * as in f(x) or p.q.r. This is detected from the value's location, as in OPA. */
static bool
value_implied(const struct ast_rule *rule)
{
	const struct ast_head *head = &rule->head;

	if (!is_true(head->value) || !same_location(&head->loc, head->value->loc))
		return false;
	if (!head->generated_value)
		return true;
	return !rule->is_default &&
	    (rule->generated_body || same_location(&head->loc, &rule->loc) ||
		(head->ref->list.n == 2 && !head->has_args));
}

static enum write_status
write_value(struct writer *w, const struct ast_rule *rule, bool is_else, bool constant)
{
	const struct ast_head *head = &rule->head;
	bool required = w->style.v1 && constant && head->key == NULL && head->args.n == 0;

	if (head->value == NULL ||
	    (head->key == NULL && is_true(head->value) && !constant && !rule->is_default))
		return WRITE_OK;
	if (!is_else && !required && value_implied(rule))
		return WRITE_OK;
	write_c(w, head->assign || w->style.v1 ? " := " : " = ");
	return write_term(w, head->value);
}

static enum write_status
write_key(struct writer *w, const struct ast_head *head)
{
	enum write_status status;

	if (head->key == NULL || head->value != NULL)
		return WRITE_OK;
	write_c(w, w->style.contains ? " contains " : "[");
	status = write_term(w, head->key);
	if (status == WRITE_OK && !w->style.contains)
		write_c(w, "]");
	return status;
}

static enum write_status
write_args(struct writer *w, const struct ast_head *head)
{
	struct entries entries;
	enum write_status status;

	if (head->args.n == 0)
		return WRITE_OK;
	write_c(w, "(");
	entries = entries_from_list(w, &head->args, 0, false);
	status = write_entries(w, &entries, &head->loc, closing_row(&head->loc, NULL, "()"));
	write_c(w, ")");
	return status;
}

/* Writes a head as `p[x]`, the form that predates ref heads. */
static void
write_short_ref(struct writer *w, const struct ast_list *ref)
{
	print_term(ref->items[0], w->out);
	write_c(w, "[");
	print_term(ref->items[1], w->out);
	write_c(w, "]");
}

static enum write_status
write_head(struct writer *w, const struct ast_rule *rule, bool is_else, bool constant)
{
	const struct ast_head *head = &rule->head;
	const struct ast_list *ref = &head->ref->list;
	enum write_status status = WRITE_OK;

	if (w->style.long_heads || ref->n == 1) {
		status = write_ref(w, ref);
		if (status != WRITE_OK)
			return discard_comments(w, status);
	} else if (w->pending.n > 0 && ref->items[1]->loc->row == w->pending.items[0]->loc.row) {
		return write_raw(w, &head->loc);
	} else {
		write_short_ref(w, ref);
	}
	status = write_args(w, head);
	if (status == WRITE_OK)
		status = write_key(w, head);
	if (status == WRITE_OK)
		status = write_value(w, rule, is_else, constant);
	return status;
}

/* -- bodies --------------------------------------------------------------- */

static unsigned
rule_close_row(const struct ast_rule *rule)
{
	if (rule->head.args.n > 0)
		return closing_row(&rule->loc, "()", "{}");
	if (rule->head.key != NULL)
		return closing_row(&rule->loc, "[]", "{}");
	return closing_row(&rule->loc, NULL, "{}");
}

/* Returns true if the body is one expression that starts on the head's last
 * line. After `else`, a leading brace needs parentheses, in which `=` and `:=`
 * are invalid. A logical expression keeps its braces too. */
static bool
fits_line(const struct ast_rule *rule, bool is_else)
{
	const struct ast_expr *expr = rule->body.exprs[0];
	struct str name = expr->kind == EXPR_CALL ? term_name(expr->call.items[0]) : STR("");

	if (is_else && !expr->negated && expr_leads_brace(expr) &&
	    (ast_is_logic(expr) || str_eq_c(name, "eq") || str_eq_c(name, "assign")))
		return false;
	return rule->body.n == 1 && !is_set(expr) && expr->loc->row == end_row(&rule->head.loc);
}

static enum write_status
write_braces(struct writer *w, const struct ast_rule *rule, bool is_else)
{
	enum write_status status;

	/* A union at the start of a body would parse as a comprehension. */
	if (uses_if(w, rule) && !is_else)
		group_leading_union(w, rule->body.exprs[0]);
	level_up(w);
	status = write_body(w, &rule->body);
	if (status == WRITE_FAILED)
		return status;
	status = flush_comments(w, rule_close_row(rule));
	if (status == WRITE_OK)
		status = level_down(w);
	if (status != WRITE_OK)
		return status;
	line_start(w);
	write_c(w, "}");
	return WRITE_OK;
}

/* Writes one rule or else branch, without the branches after it. */
static enum write_status
write_branch(struct writer *w, const struct ast_rule *rule, bool is_else)
{
	bool constant = is_constant(rule);
	enum write_status head, status;

	if (!is_else)
		line_start(w);
	if (rule->is_default)
		write_c(w, "default ");
	w->raw_with_comment = constant;
	head = write_head(w, rule, is_else, constant);
	if (head == WRITE_FAILED)
		return discard_comments(w, head);
	if (constant) {
		line_end(w);
		return WRITE_OK;
	}
	w->raw_with_comment = true;
	if (uses_if(w, rule))
		write_c(w, " if");
	if (uses_if(w, rule) && fits_line(rule, is_else)) {
		write_c(w, " ");
		/* In an else branch, a leading brace would start a body. */
		if (is_else && !rule->body.exprs[0]->negated &&
		    expr_leads_brace(rule->body.exprs[0]))
			w->group_expr = rule->body.exprs[0];
		status = write_expr(w, rule->body.exprs[0]);
		if (status != WRITE_FAILED)
			line_end(w);
		return status == WRITE_FAILED ? discard_comments(w, status) : WRITE_OK;
	}
	if (head == WRITE_VERBATIM && w->pending.n > 0) {
		write_c(w, " { ");
	} else {
		write_c(w, " {");
		line_end(w);
	}
	status = write_braces(w, rule, is_else);
	return status == WRITE_OK ? status : discard_comments(w, status);
}

/* -- else ----------------------------------------------------------------- */

/* Returns true if other text precedes the next `else` on its line. */
static bool
else_is_inline(const struct ast_rule *rule)
{
	struct str text = rule->loc.text;
	unsigned down = rule->else_rule->loc.row - rule->loc.row;
	const char *newline;

	if (rule->else_rule->loc.row <= rule->loc.row)
		return false;
	for (; down > 0; down--) {
		newline = memchr(text.p, '\n', text.len);
		if (newline == NULL)
			return false;
		text.len -= (size_t)(newline + 1 - text.p);
		text.p = newline + 1;
	}
	while (text.len > 0 && strchr(" \t\r\n\v\f", text.p[0]) != NULL)
		text.p++, text.len--;
	return !str_starts_with(text, STR("else"));
}

/* Writes the separator between a branch and the next `else`. */
static enum write_status
write_else_lead(struct writer *w, const struct ast_rule *rule)
{
	struct ast_head *head = &rule->else_rule->head;
	bool is_inline = else_is_inline(rule);
	bool comment_above = w->line_end != NULL ||
	    (w->pending.n > 0 && w->pending.items[0]->loc.row < head->loc.row);
	struct ast_term *name = ast_new_term(w->arena, TERM_VAR);
	enum write_status status;

	if (!comment_above && is_inline) {
		write_c(w, " ");
	} else {
		line_blank(w);
		line_start(w);
	}
	name->loc = &head->loc;
	name->var = STR("else");
	head->ref = ast_new_term(w->arena, TERM_REF);
	head->ref->loc = &head->loc;
	head->ref->list.items = arena_memdup(w->arena, &name, sizeof(name));
	head->ref->list.n = 1;
	head->args.n = 0;
	status = flush_comments(w, head->loc.row);
	if (status != WRITE_OK)
		return status;
	if (comment_above && !is_inline)
		line_start(w);
	if (head->value != NULL)
		head->value->loc = &head->loc;
	return WRITE_OK;
}

static enum write_status
write_rule(struct writer *w, const struct ast_rule *rule)
{
	const struct writer before = *w;
	const struct ast_loc *loc = &rule->loc;
	size_t len = w->out->len;
	enum write_status status = write_branch(w, rule, false);

	while (status == WRITE_OK && rule->else_rule != NULL) {
		status = write_else_lead(w, rule);
		rule = rule->else_rule;
		if (status == WRITE_OK)
			status = write_branch(w, rule, true);
	}
	if (status != WRITE_FAILED && (status == WRITE_VERBATIM || w->incomplete)) {
		status = rewrite_verbatim(w, &before, len, loc);
		line_end(w);
	}
	return status == WRITE_OK ? status : discard_comments(w, status);
}

/* -- rules ---------------------------------------------------------------- */

/* Returns true for a rule that needs no blank line next to another such rule. */
static bool
is_one_liner(const struct writer *w, const struct ast_rule *rule)
{
	return rule->body.n <= 1 && !rule->is_default && rule->else_rule == NULL &&
	    !is_set(rule->body.exprs[0]) && uses_if(w, rule);
}

enum write_status
write_rules(struct writer *w, struct ast_rule *const *rules, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (flush_comments(w, rules[i]->loc.row) == WRITE_FAILED ||
		    write_rule(w, rules[i]) == WRITE_FAILED)
			return WRITE_FAILED;
		if (i + 1 < n && is_one_liner(w, rules[i]) && is_one_liner(w, rules[i + 1]) &&
		    rules[i + 1]->loc.row == rules[i]->loc.row + 1)
			continue;
		line_blank(w);
	}
	return WRITE_OK;
}
