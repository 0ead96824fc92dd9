/* Prints AST nodes as Rego text, like OPA's String() methods. */
#include "rego/syntax/print.h"

#include "rego/builtin/builtin.h"
#include "rego/syntax/lexer.h"

/* Appends the items from index `from` on, separated by commas. */
static void
print_list(const struct ast_list *list, size_t from, struct buf *out)
{
	for (size_t i = from; i < list->n; i++) {
		if (i > from)
			buf_add_c(out, ", ");
		print_term(list->items[i], out);
	}
}

bool
print_is_name(struct str s)
{
	return str_is_identifier(s) && lexer_keyword(s, LEX_ALL) == TOKEN_IDENT;
}

static void
print_ref(const struct ast_list *ref, struct buf *out)
{
	size_t i;

	print_term(ref->items[0], out);
	for (i = 1; i < ref->n; i++) {
		const struct ast_term *part = ref->items[i];

		if (part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING &&
		    print_is_name(value_str(part->scalar))) {
			buf_add_byte(out, '.');
			buf_add_str(out, value_str(part->scalar));
			continue;
		}
		buf_add_byte(out, '[');
		print_term(part, out);
		buf_add_byte(out, ']');
	}
}

/* Each element starts with a byte that cannot occur in UTF-8. */
void
print_key(const struct ast_list *path, struct buf *out)
{
	for (size_t i = 0; i < path->n; i++) {
		const struct ast_term *part = path->items[i];
		bool text = part->kind == TERM_SCALAR && part->scalar.tag == VALUE_STRING;

		buf_add_byte(out, text ? '\xff' : '\xfe');
		if (text)
			buf_add_str(out, value_str(part->scalar));
		else
			print_term(part, out);
	}
}

static void
print_object(const struct ast_term *term, struct buf *out)
{
	size_t i;

	buf_add_byte(out, '{');
	for (i = 0; i < term->object.n; i++) {
		if (i != 0)
			buf_add_c(out, ", ");
		print_term(term->object.pairs[i].key, out);
		buf_add_c(out, ": ");
		print_term(term->object.pairs[i].val, out);
	}
	buf_add_byte(out, '}');
}

static void
print_comp(const struct ast_term *term, struct buf *out)
{
	bool array = term->kind == TERM_ARRAY_COMP;

	buf_add_byte(out, array ? '[' : '{');
	if (term->comp->key != NULL) {
		print_term(term->comp->key, out);
		buf_add_c(out, ": ");
	}
	print_term(term->comp->term, out);
	buf_add_c(out, " | ");
	print_body(&term->comp->body, out);
	buf_add_byte(out, array ? ']' : '}');
}

static void
print_set(const struct ast_term *term, struct buf *out)
{
	if (term->list.n == 0) {
		buf_add_c(out, "set()");
		return;
	}
	buf_add_byte(out, '{');
	print_list(&term->list, 0, out);
	buf_add_byte(out, '}');
}

/* Appends template text, escaped but without the surrounding quotes. */
static void
print_text(struct value text, struct buf *out)
{
	struct buf quoted = { 0 };

	value_to_rego(text, &quoted);
	for (size_t i = 1; i + 1 < quoted.len; i++) {
		if (quoted.data[i] == '{')
			buf_add_byte(out, '\\');
		buf_add_byte(out, quoted.data[i]);
	}
	buf_fini(&quoted);
}

static void
print_template(const struct ast_body *parts, struct buf *out)
{
	buf_add_c(out, "$\"");
	for (size_t i = 0; i < parts->n; i++) {
		const struct ast_expr *part = parts->exprs[i];

		if (part->kind == EXPR_TERM && part->n_with == 0 &&
		    part->term->kind == TERM_SCALAR && part->term->scalar.tag == VALUE_STRING) {
			print_text(part->term->scalar, out);
			continue;
		}
		buf_add_byte(out, '{');
		print_expr(part, out);
		buf_add_byte(out, '}');
	}
	buf_add_byte(out, '"');
}

void
print_term(const struct ast_term *term, struct buf *out)
{
	switch (term->kind) {
	case TERM_SCALAR:
		value_to_rego(term->scalar, out);
		break;
	case TERM_VAR:
		if (term->var.len > 0 && term->var.p[0] == '$')
			buf_add_byte(out, '_');
		else
			buf_add_str(out, term->var);
		break;
	case TERM_REF:
		print_ref(&term->list, out);
		break;
	case TERM_ARRAY:
		buf_add_byte(out, '[');
		print_list(&term->list, 0, out);
		buf_add_byte(out, ']');
		break;
	case TERM_SET:
		print_set(term, out);
		break;
	case TERM_OBJECT:
		print_object(term, out);
		break;
	case TERM_CALL:
		print_term(term->list.items[0], out);
		buf_add_byte(out, '(');
		print_list(&term->list, 1, out);
		buf_add_byte(out, ')');
		break;
	case TERM_TEMPLATE:
		print_template(&term->parts, out);
		break;
	default:
		print_comp(term, out);
	}
}

/* Returns the infix operator of a call with two operands, or NULL. */
static const char *
infix_operator(const struct ast_list *call)
{
	const struct ast_term *op = call->items[0];
	struct buf name = { 0 };
	const struct builtin *builtin;

	if (call->n != 3 || op->kind != TERM_REF)
		return NULL;
	print_ref(&op->list, &name);
	builtin = builtin_find(buf_str(&name));
	buf_fini(&name);
	return builtin == NULL ? NULL : builtin->infix;
}

static void
print_call_expr(const struct ast_list *call, struct buf *out)
{
	const char *infix = infix_operator(call);

	if (infix != NULL) {
		print_term(call->items[1], out);
		buf_printf(out, " %s ", infix);
		print_term(call->items[2], out);
		return;
	}
	print_term(call->items[0], out);
	buf_add_byte(out, '(');
	print_list(call, 1, out);
	buf_add_byte(out, ')');
}

static void
print_some(const struct ast_list *symbols, struct buf *out)
{
	const struct ast_term *first = symbols->items[0];

	buf_add_c(out, "some ");
	if (first->kind != TERM_CALL) {
		print_list(symbols, 0, out);
		return;
	}
	print_list(&(struct ast_list){ first->list.items, first->list.n - 1 }, 1, out);
	buf_add_c(out, " in ");
	print_term(first->list.items[first->list.n - 1], out);
}

static void
print_every(const struct ast_every *every, struct buf *out)
{
	buf_add_c(out, "every ");
	if (every->key != NULL) {
		print_term(every->key, out);
		buf_add_c(out, ", ");
	}
	print_term(every->value, out);
	buf_add_c(out, " in ");
	print_term(every->domain, out);
	buf_add_c(out, " { ");
	print_body(&every->body, out);
	buf_add_c(out, " }");
}

/* Returns true if the term's text starts with a brace. */
static bool
is_braced(const struct ast_term *term)
{
	if (term->kind == TERM_REF)
		term = term->list.items[0];
	return term->kind == TERM_OBJECT || term->kind == TERM_OBJECT_COMP ||
	    term->kind == TERM_SET_COMP || (term->kind == TERM_SET && term->list.n > 0);
}

/* Returns true if the expression needs parentheses to parse back unchanged: it
 * has a `with`, starts with a brace, or is a logical expression inside another
 * (`joined`). */
static bool
needs_group(const struct ast_expr *expr, bool joined)
{
	return expr->n_with > 0 || (joined && (expr->kind == EXPR_AND || expr->kind == EXPR_OR)) ||
	    (expr->kind == EXPR_TERM && is_braced(expr->term));
}

/* Appends `{ body }` or a single expression. */
static void
print_operand(const struct ast_operand *operand, bool joined, struct buf *out)
{
	bool braces = operand->braces || operand->body.n != 1;
	bool group = !braces && needs_group(operand->body.exprs[0], joined);

	buf_add_c(out, braces ? "{ " : group ? "(" : "");
	print_body(&operand->body, out);
	buf_add_c(out, braces ? " }" : group ? ")" : "");
}

static void
print_not(const struct ast_expr *expr, struct buf *out)
{
	const struct ast_expr *first = expr->body.exprs[0];
	bool braces = expr->explicit_body || expr->body.n != 1;
	bool group = !braces && (needs_group(first, true) || first->kind == EXPR_NOT_BODY);

	buf_add_c(out, braces ? "not {" : group ? "not (" : "not ");
	print_body(&expr->body, out);
	buf_add_c(out, braces ? "}" : group ? ")" : "");
}

static void
print_logic(const struct ast_expr *expr, struct buf *out)
{
	for (size_t i = 0; i < expr->logic.n; i++) {
		const struct ast_operand *operand = &expr->logic.operands[i];
		bool tighter = operand->body.exprs[0]->kind == EXPR_AND && expr->kind == EXPR_OR;

		if (i > 0)
			buf_add_c(out, expr->kind == EXPR_AND ? " and " : " or ");
		print_operand(operand, !tighter, out);
	}
}

static void
print_with(const struct ast_expr *expr, struct buf *out)
{
	for (size_t i = 0; i < expr->n_with; i++) {
		buf_add_c(out, " with ");
		print_term(expr->with[i].target, out);
		buf_add_c(out, " as ");
		print_term(expr->with[i].value, out);
	}
}

void
print_expr(const struct ast_expr *expr, struct buf *out)
{
	if (expr->negated)
		buf_add_c(out, "not ");
	switch (expr->kind) {
	case EXPR_TERM:
		print_term(expr->term, out);
		break;
	case EXPR_CALL:
		print_call_expr(&expr->call, out);
		break;
	case EXPR_SOME:
		print_some(&expr->symbols, out);
		break;
	case EXPR_EVERY:
		print_every(expr->every, out);
		break;
	case EXPR_NOT_BODY:
		print_not(expr, out);
		break;
	case EXPR_AND:
	case EXPR_OR:
		print_logic(expr, out);
		break;
	}
	print_with(expr, out);
}

void
print_body(const struct ast_body *body, struct buf *out)
{
	size_t i;

	for (i = 0; i < body->n; i++) {
		if (i != 0)
			buf_add_c(out, "; ");
		print_expr(body->exprs[i], out);
	}
}

/* Appends ` if { body }`. A leading `a | b` is parenthesized, because it would
 * parse as a comprehension. */
static void
print_condition(const struct ast_body *body, struct buf *out)
{
	const struct ast_expr *first = body->n > 0 ? body->exprs[0] : NULL;
	const char *infix = first != NULL && first->kind == EXPR_CALL && !first->negated ?
	    infix_operator(&first->call) :
	    NULL;
	struct ast_body rest = *body;

	buf_add_c(out, " if { ");
	if (infix != NULL && strcmp(infix, "|") == 0) {
		buf_add_byte(out, '(');
		print_call_expr(&first->call, out);
		buf_add_byte(out, ')');
		print_with(first, out);
		rest.exprs++;
		rest.n--;
		buf_add_c(out, rest.n > 0 ? "; " : "");
	}
	print_body(&rest, out);
	buf_add_c(out, " }");
}

void
print_head(const struct ast_head *head, struct buf *out)
{
	print_term(head->ref, out);
	if (head->has_args) {
		buf_add_byte(out, '(');
		print_list(&head->args, 0, out);
		buf_add_byte(out, ')');
	}
	if (head->contains && head->key != NULL) {
		buf_add_c(out, " contains ");
		print_term(head->key, out);
	}
	if (head->value != NULL) {
		buf_add_c(out, head->assign ? " := " : " = ");
		print_term(head->value, out);
	}
}

void
print_rule(const struct ast_rule *rule, struct buf *out)
{
	if (rule->is_default)
		buf_add_c(out, "default ");
	print_head(&rule->head, out);
	if (!rule->is_default)
		print_condition(&rule->body, out);
	for (rule = rule->else_rule; rule != NULL; rule = rule->else_rule) {
		buf_add_c(out, " else = ");
		print_term(rule->head.value, out);
		print_condition(&rule->body, out);
	}
}

/* Appends the package path without `data`, such as `a.b["c d"]`. */
static void
print_package(const struct ast_list *path, struct buf *out)
{
	struct buf text = { 0 };

	print_ref(path, &text);
	if (str_starts_with(buf_str(&text), STR("data.")))
		buf_add(out, text.data + 5, text.len - 5);
	else
		buf_add_str(out, buf_str(&text));
	buf_fini(&text);
}

void
print_module(const struct ast_module *module, struct buf *out)
{
	size_t i;

	buf_add_c(out, "package ");
	print_package(&module->package->list, out);
	buf_add_byte(out, '\n');
	for (i = 0; i < module->n_imports; i++) {
		buf_add_c(out, "import ");
		print_term(module->imports[i].path, out);
		if (module->imports[i].alias.len != 0)
			buf_printf(out, " as " STR_FMT, STR_ARG(module->imports[i].alias));
		buf_add_byte(out, '\n');
	}
	for (i = 0; i < module->n_rules; i++) {
		print_rule(module->rules[i], out);
		buf_add_byte(out, '\n');
	}
}

const char *
print_term_to_arena(struct arena *arena, const struct ast_term *term)
{
	struct buf text = { 0 };

	print_term(term, &text);
	return buf_move(arena, &text).p;
}
