/* Parses rules: heads, bodies, else chains and defaults. Also converts bodiless
 * statements such as `p := 1` into rules. */
#include <stdio.h>

#include "rego/syntax/parser.h"

#include "rego/builtin/builtin.h"
#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"

/* -- heads ---------------------------------------------------------------- */

/* Fills in the head's ref, name and arguments from the parsed head term. */
static bool
head_from_term(struct parser *p, struct ast_head *head, struct ast_term *term)
{
	struct ast_term *ref = term;

	if (term->kind == TERM_CALL) {
		head->has_args = true;
		head->args.items = term->list.items + 1;
		head->args.n = term->list.n - 1;
		ref = term->list.items[0];
	}
	if (ref->kind == TERM_VAR) {
		head->ref = term_new(p, TERM_REF, *ref->loc);
		head->ref->list.items = arena_memdup(p->arena, &ref, sizeof(ref));
		head->ref->list.n = 1;
	} else if (ref->kind == TERM_REF && ref->list.items[0]->kind == TERM_VAR) {
		head->ref = ref;
	} else {
		return false;
	}
	if (head->ref->list.n == 1)
		head->name = head->ref->list.items[0]->var;
	return true;
}

/* Parses a head's variable and any ref operands or arguments. Unlike in other
 * terms, a space may precede the bracket. */
static struct ast_term *
parse_head_term(struct parser *p)
{
	struct ast_term *head = parse_var(p);
	size_t offset = p->tok.offset;

	parser_scan(p);
	if (!p->tok.space_before && p->tok.kind >= TOKEN_ADD && p->tok.kind <= TOKEN_LTE &&
	    p->tok.kind != TOKEN_UNIFY && p->tok.kind != TOKEN_ASSIGN)
		parser_illegal_token(p);
	if (p->tok.kind == TOKEN_LPAREN || p->tok.kind == TOKEN_DOT || p->tok.kind == TOKEN_LBRACK)
		return parse_ref(p, head, offset);
	return head;
}

static const char *
head_name(struct parser *p, const struct ast_head *head)
{
	return print_term_to_arena(p->arena, head->ref);
}

static void
parse_head_key(struct parser *p, struct ast_head *head)
{
	if (head->has_args)
		parser_illegal(p,
		    "the contains keyword can only be used with multi-value rule definitions "
		    "(e.g., %s contains <VALUE> { ... })",
		    head_name(p, head));
	parser_scan(p);
	head->contains = head->has_contains_keyword = true;
	head->key = parse_infix(p);
	if (head->key == NULL)
		parser_illegal(p, "expected rule key term (e.g., %s contains <VALUE> { ... })",
		    head_name(p, head));
}

static void
parse_head_value(struct parser *p, struct ast_head *head, bool is_default)
{
	const char *name;

	head->assign = p->tok.kind == TOKEN_ASSIGN;
	parser_scan(p);
	head->value = parse_infix(p);
	if (head->value != NULL)
		return;
	name = head_name(p, head);
	if (head->assign && head->args.n > 0)
		parser_illegal(p,
		    "expected function value term (e.g., %s(...)"
		    " := <VALUE> { ... })",
		    name);
	else if (head->assign && is_default)
		parser_illegal(p, "expected default rule value term (e.g., default %s := <VALUE>)",
		    name);
	else
		parser_illegal(p, "expected rule value term (e.g., %s%s <VALUE> { ... })", name,
		    head->assign ? " :=" : "[<nil>] =");
}

/* Parses a head. A missing key or value records an error but still returns true. */
static bool
parse_head(struct parser *p, struct ast_head *head, bool is_default)
{
	struct ast_loc loc = parser_loc(p);
	size_t offset = p->tok.offset;
	struct ast_term *term = parse_head_term(p);

	*head = (struct ast_head){ .loc = loc };
	if (term == NULL) {
		parser_illegal(p, "expected rule head name");
		return false;
	}
	if (!head_from_term(p, head, term)) {
		if (term->kind == TERM_CALL)
			parser_illegal(p, "rule head ref %s invalid",
			    print_term_to_arena(p->arena, term->list.items[0]));
		return false;
	}
	if (p->tok.kind == TOKEN_CONTAINS)
		parse_head_key(p, head);
	else if (p->tok.kind == TOKEN_UNIFY || p->tok.kind == TOKEN_ASSIGN)
		parse_head_value(p, head, is_default);
	head->loc = parser_span(p, loc, offset, p->last_end);
	if (head->value == NULL && !head->has_contains_keyword &&
	    (head->ref->list.n != 2 || head->has_args)) {
		head->generated_value = true;
		head->value = term_true(p, head->loc);
	}
	return true;
}

/* -- defaults ------------------------------------------------------------- */

/* Adds an error for each ref, variable or call outside a comprehension. */
static bool
check_default_value(struct parser *p, const struct ast_rule *rule, const struct ast_term *term)
{
	bool ok = true;
	size_t i;

	switch (term->kind) {
	case TERM_REF:
	case TERM_VAR:
	case TERM_CALL:
		parser_error(p, &rule->loc, "illegal default rule (value cannot contain %s)",
		    term_kind_name(term));
		return false;
	case TERM_ARRAY:
	case TERM_SET:
		for (i = 0; i < term->list.n; i++)
			ok &= check_default_value(p, rule, term->list.items[i]);
		return ok;
	case TERM_OBJECT:
		for (i = 0; i < term->object.n; i++) {
			ok &= check_default_value(p, rule, term->object.pairs[i].key);
			ok &= check_default_value(p, rule, term->object.pairs[i].val);
		}
		return ok;
	case TERM_TEMPLATE:
		for (i = 0; i < term->parts.n; i++) {
			const struct ast_expr *part = term->parts.exprs[i];

			if (part->kind == EXPR_TERM)
				ok &= check_default_value(p, rule, part->term);
			else if (part->kind == EXPR_CALL)
				ok &= check_default_value(p, rule, part->call.items[0]);
		}
		return ok;
	default:
		return true;
	}
}

static bool
check_default_args(struct parser *p, const struct ast_rule *rule)
{
	const struct ast_list *args = &rule->head.args;
	bool ok = true;
	size_t i, k;

	for (i = 0; i < args->n; i++) {
		const struct ast_term *arg = args->items[i];

		if (arg->kind != TERM_VAR) {
			parser_error(p, &rule->loc,
			    "illegal default rule (arguments cannot contain %s)",
			    term_kind_name(arg));
			ok = false;
			continue;
		}
		for (k = 0; k < i; k++) {
			if (args->items[k]->kind == TERM_VAR &&
			    str_eq(args->items[k]->var, arg->var)) {
				parser_error(p, &rule->loc,
				    "illegal default rule (arguments cannot be repeated " STR_FMT
				    ")",
				    STR_ARG(arg->var));
				ok = false;
			}
		}
	}
	return ok;
}

static const char *
default_hint(struct parser *p, const struct ast_head *head)
{
	struct buf name = { 0 };
	const char *hint;

	print_term(head->ref, &name);
	hint = arena_printf(p->arena,
	    "a default must be a constant, such as `default " STR_FMT
	    " := 0`; to compute the value, drop this line, chain its rules with `else`, and "
	    "end them with `else := " STR_FMT "`",
	    STR_ARG(buf_str(&name)), STR_ARG(head->value->loc->text));
	buf_fini(&name);
	return hint;
}

static bool
finish_default(struct parser *p, struct ast_rule *rule)
{
	if (rule->head.value == NULL) {
		parser_error(p, &rule->loc, "illegal default rule (must have a value)");
		return false;
	}
	if (!check_default_value(p, rule, rule->head.value)) {
		rego_error_hint(&p->errors, default_hint(p, &rule->head));
		return false;
	}
	if (!check_default_args(p, rule))
		return false;
	rule->loc = parser_span(p, rule->loc, rule->loc.offset, p->last_end);
	rule->body = body_true(p, rule->loc);
	rule->generated_body = true;
	return true;
}

/* -- bodies and else ------------------------------------------------------ */

static bool
parse_braced(struct parser *p, struct ast_body *ret)
{
	parser_scan(p);
	if (!parse_body(p, TOKEN_RBRACE, ret))
		return false;
	parser_scan(p);
	return true;
}

static struct ast_body
single_expr_body(struct parser *p, struct ast_expr *expr)
{
	struct ast_body body = { .n = 1 };

	body.exprs = arena_memdup(p->arena, &expr, sizeof(expr));
	return body;
}

static bool
parses_as_non_set(struct parser *p)
{
	const struct ast_expr *expr = parse_literal(p);

	return expr != NULL && !(expr->kind == EXPR_TERM && expr->term->kind == TERM_SET);
}

/* Fast path: returns true for `{ some x` and `{ x :=`, which cannot start a
 * braced term. It does not apply when `and` or `or` is enabled, since an
 * operand can start that way. */
static bool
begins_a_body(const struct parser *p)
{
	struct lexer ahead = p->lexer;
	struct lex_token first, second;

	if (parser_has_logic(p))
		return false;
	lexer_next(&ahead, &first, NULL, NULL);
	lexer_next(&ahead, &second, NULL, NULL);
	return first.kind == TOKEN_IDENT ? second.kind == TOKEN_ASSIGN :
					   first.kind == TOKEN_SOME && second.kind == TOKEN_IDENT;
}

/* Parses one expression or a braced body after `if`. A set literal is never
 * false, so `if { x }` is a body. */
static bool
parse_if_body(struct parser *p, struct ast_body *ret)
{
	struct ast_expr *expr;

	if (p->tok.kind == TOKEN_LBRACE && (begins_a_body(p) || !parser_try(p, parses_as_non_set)))
		return parse_braced(p, ret);
	expr = parse_literal(p);
	if (expr != NULL)
		*ret = single_expr_body(p, expr);
	return expr != NULL;
}

/* Copies a head and gives its wildcard arguments fresh names. */
static struct ast_head
copy_head(struct parser *p, const struct ast_head *head, struct ast_loc loc)
{
	struct ast_head copy = *head;
	size_t i;

	copy.loc = loc;
	copy.args.items = arena_array(p->arena, head->args.n, sizeof(*copy.args.items));
	for (i = 0; i < head->args.n; i++) {
		struct ast_term *arg = arena_memdup(p->arena, head->args.items[i], sizeof(*arg));

		if (arg->kind == TERM_VAR && arg->var.p[0] == '$')
			arg->var = ast_numbered_name(p->arena, STR("$"), p->wildcards++, STR(""));
		copy.args.items[i] = arg;
	}
	return copy;
}

static bool
parse_else_value(struct parser *p, struct ast_rule *rule)
{
	switch (p->tok.kind) {
	case TOKEN_LBRACE:
	case TOKEN_IF:
		rule->head.generated_value = true;
		rule->head.value = term_true(p, rule->loc);
		return true;
	case TOKEN_ASSIGN:
	case TOKEN_UNIFY:
		rule->head.assign = p->tok.kind == TOKEN_ASSIGN;
		parser_scan(p);
		rule->head.value = parse_infix(p);
		rule->head.loc = parser_span(p, rule->head.loc, rule->head.loc.offset, p->last_end);
		return rule->head.value != NULL;
	default:
		parser_illegal(p, "expected else value term or rule body");
		return false;
	}
}

static bool
parse_else_body(struct parser *p, struct ast_rule *rule)
{
	struct ast_expr *expr;

	rule->has_if = p->tok.kind == TOKEN_IF;
	if (!rule->has_if && p->tok.kind != TOKEN_LBRACE) {
		rule->body = body_true(p, rule->loc);
		rule->generated_body = true;
		return true;
	}
	if (rule->has_if)
		parser_scan(p);
	if (p->tok.kind == TOKEN_LBRACE)
		return parse_braced(p, &rule->body);
	if (p->tok.kind == TOKEN_EOF) {
		parser_illegal(p, "rule body expected");
		return false;
	}
	expr = parse_literal(p);
	if (expr == NULL)
		return false;
	expr->loc = loc_new(p, rule->loc);
	rule->body = single_expr_body(p, expr);
	return true;
}

/* Visitor callbacks that set every node's location. */
static bool
relocate_term(struct ast_visitor *visitor, struct ast_term *term)
{
	const struct ast_loc **loc = visitor->ctx;

	term->loc = *loc;
	return false;
}

static bool
relocate_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	const struct ast_loc **loc = visitor->ctx;

	expr->loc = *loc;
	return false;
}

static bool
relocate_with(struct ast_visitor *visitor, struct ast_with *with)
{
	const struct ast_loc **loc = visitor->ctx;

	with->loc = **loc;
	return false;
}

static struct ast_visitor
relocation_visitor(const struct ast_loc **loc)
{
	return (struct ast_visitor){
		.term = relocate_term, .expr = relocate_expr, .with = relocate_with, .ctx = loc
	};
}

/* Extends each branch's location to the end of the chain. As in OPA, a body
 * without braces gets its branch's location. */
static void
set_else_locations(struct parser *p, struct ast_rule *rule)
{
	struct ast_visitor visitor;
	const struct ast_loc *loc;

	for (; rule != NULL; rule = rule->else_rule) {
		rule->loc = parser_span(p, rule->loc, rule->loc.offset, p->last_end);
		loc = loc_new(p, rule->loc);
		visitor = relocation_visitor(&loc);
		if (rule->body.exprs[0]->loc->offset == rule->loc.offset)
			ast_walk_body(&visitor, &rule->body);
	}
}

/* Parses else branches iteratively, so that a long chain cannot overflow the stack. */
static bool
parse_else_chain(struct parser *p, struct ast_rule *first)
{
	struct ast_rule *last = first;

	while (p->tok.kind == TOKEN_ELSE) {
		struct ast_rule *rule = arena_zalloc(p->arena, sizeof(*rule));

		rule->loc = parser_loc(p);
		rule->module = first->module;
		rule->head = copy_head(p, &first->head, rule->loc);
		rule->head.generated_value = false;
		parser_scan(p);
		if (!parse_else_value(p, rule))
			return false;
		if (!parse_else_body(p, rule))
			return false;
		last->else_rule = rule;
		last = rule;
		if (rule->generated_body)
			break;
	}
	set_else_locations(p, first->else_rule);
	return true;
}

static bool
check_else(struct parser *p, const struct ast_rule *rule)
{
	struct ast_loc loc = parser_loc(p);

	if (rule->head.ref->list.n > 1 && !term_is_ground(rule->head.ref)) {
		parser_error(p, &loc,
		    "else keyword cannot be used on rules with variables in head");
		return false;
	}
	if (rule->head.key != NULL) {
		parser_error(p, &loc, "else keyword cannot be used on multi-value rules");
		return false;
	}
	return true;
}

/* -- rules ---------------------------------------------------------------- */

/* Resolves the meaning of `p[x]`: a partial object if `if` follows, otherwise
 * (v0) a partial set. */
static void
resolve_head(struct parser *p, struct ast_rule *rule)
{
	struct ast_head *head = &rule->head;
	struct ast_list *ref = &head->ref->list;
	struct ast_term *last;

	rule->has_if = p->tok.kind == TOKEN_IF;
	head->shows_name = ref->n == 2 && !head->contains && head->value != NULL &&
	    (rule->has_if || !head->has_args);
	if (head->contains || head->has_args || ref->n != 2)
		return;
	last = ref->items[1];
	if (rule->has_if) {
		if (!term_is_ground(last) || last->kind == TERM_REF)
			head->key = last;
		if (head->value == NULL) {
			head->generated_value = true;
			head->value = term_true(p, head->loc);
		}
		return;
	}
	head->key = last;
	if (head->value == NULL) {
		struct ast_term *short_ref = term_new(p, TERM_REF, *head->ref->loc);

		short_ref->list = (struct ast_list){ ref->items, 1 };
		head->ref = short_ref;
		head->name = ref->items[0]->var;
		head->contains = true;
	}
}

/* Copies a head and sets the location of its arguments, key and value to `loc`. */
static struct ast_head
chained_head(struct parser *p, const struct ast_head *head, struct ast_loc loc)
{
	struct ast_head copy = copy_head(p, head, loc);
	const struct ast_loc *place = loc_new(p, loc);
	struct ast_visitor visitor = relocation_visitor(&place);

	for (size_t i = 0; i < copy.args.n; i++)
		copy.args.items[i] = ast_copy_term(p->arena, copy.args.items[i]);
	if (head->key != NULL)
		copy.key = ast_copy_term(p->arena, head->key);
	if (head->value != NULL)
		copy.value = ast_copy_term(p->arena, head->value);
	ast_walk_list(&visitor, &copy.args);
	if (copy.key != NULL)
		ast_walk_term(&visitor, copy.key);
	if (copy.value != NULL)
		ast_walk_term(&visitor, copy.value);
	return copy;
}

/* Parses further braced bodies after a rule as rules with the same head (v0). */
static bool
parse_chained(struct parser *p, struct ast_module *module, const struct ast_rule *first)
{
	while (p->tok.kind == TOKEN_LBRACE) {
		struct ast_rule *rule = arena_zalloc(p->arena, sizeof(*rule));
		struct ast_loc loc = parser_loc(p);

		rule->has_if = first->has_if;
		if (first->else_rule != NULL) {
			parser_error(p, &loc, "expected else keyword");
			return false;
		}
		if (!parse_braced(p, &rule->body))
			return false;
		rule->loc = parser_span(p, loc, loc.offset, p->last_end);
		rule->head = chained_head(p, &first->head, rule->loc);
		module_add_rule(p, module, rule);
	}
	return true;
}

/* Parses the body after a head. Returns false without an error if there is no body. */
static bool
parse_rule_body(struct parser *p, struct ast_rule *rule)
{
	if (rule->has_if) {
		parser_scan(p);
		return parse_if_body(p, &rule->body);
	}
	if (p->tok.kind == TOKEN_LBRACE)
		return parse_braced(p, &rule->body);
	if (rule->head.has_contains_keyword) {
		rule->generated_body = true;
		rule->body = body_true(p, rule->loc);
		rule->loc = rule->head.loc;
		return true;
	}
	return false;
}

/* The following tokens that show that a keyword is being used as a rule name.
 * `not (` may start a negation, and a package or import path may start with any
 * keyword. */
static const struct {
	enum token word;
	bool takes_group, takes_word;
} rule_keywords[] = {
	{ TOKEN_EVERY, true, true },
	{ TOKEN_IF, true, true },
	{ TOKEN_IN, true, true },
	{ TOKEN_SOME, true, true },
	{ TOKEN_AS, true, true },
	{ TOKEN_PACKAGE, true, false },
	{ TOKEN_IMPORT, true, false },
	{ TOKEN_NOT, false, true },
	{ TOKEN_LOGICAL_AND, false, true },
	{ TOKEN_LOGICAL_OR, false, true },
	{ TOKEN_CONTAINS, false, true },
};

static bool
names_rule(struct parser *p, size_t i)
{
	struct parser_mark mark = parser_mark(p);
	enum token next;

	parser_scan(p);
	next = p->tok.kind;
	parser_backtrack(p, &mark);
	if (next == TOKEN_ASSIGN || next == TOKEN_UNIFY)
		return rule_keywords[i].word != TOKEN_CONTAINS;
	if (next == TOKEN_LPAREN)
		return rule_keywords[i].takes_group;
	return rule_keywords[i].takes_word && (next == TOKEN_IF || next == TOKEN_CONTAINS);
}

bool
keyword_names_rule(struct parser *p, bool is_default)
{
	struct ast_loc loc = parser_loc(p);

	for (size_t i = 0; i < ARRAY_LEN(rule_keywords); i++) {
		if (p->tok.kind != rule_keywords[i].word || (!is_default && !names_rule(p, i)))
			continue;
		parser_error(p, &loc, "%s keyword cannot be used for rule name",
		    token_text(p->tok.kind));
		return true;
	}
	return false;
}

bool
parse_rules(struct parser *p, struct ast_module *module)
{
	struct ast_rule *rule = arena_zalloc(p->arena, sizeof(*rule));
	size_t offset = p->tok.offset;

	rule->loc = parser_loc(p);
	rule->module = module;
	(void)parse_keyword_as_ref(p);
	if (p->tok.kind == TOKEN_DEFAULT) {
		parser_scan(p);
		rule->is_default = true;
		(void)parse_keyword_as_ref(p);
	}
	if (p->tok.kind != TOKEN_IDENT) {
		if (rule->is_default)
			(void)keyword_names_rule(p, true);
		return false;
	}
	if (!parse_head(p, &rule->head, rule->is_default))
		return false;
	if (rule->is_default) {
		if (!finish_default(p, rule))
			return false;
		module_add_rule(p, module, rule);
		return true;
	}
	resolve_head(p, rule);
	if (!parse_rule_body(p, rule))
		return false;
	if (!rule->generated_body && p->tok.kind == TOKEN_ELSE && !parse_keyword_as_ref(p) &&
	    (!check_else(p, rule) || !parse_else_chain(p, rule)))
		return false;
	if (!rule->generated_body)
		rule->loc = parser_span(p, rule->loc, offset, p->last_end);
	module_add_rule(p, module, rule);
	return rule->generated_body || parse_chained(p, module, rule);
}

/* -- statements without a body -------------------------------------------- */

static bool
reject_statement(struct parser *p, const struct ast_body *body, const char *fmt,
    const char *subject)
{
	char text[160];

	(void)snprintf(text, sizeof(text), "%s%s", subject, fmt);
	parser_statement_error(p, body->exprs[0]->loc, "%s", text);
	return false;
}

/* Reports a head whose ref or call does not start with a variable. */
static bool
reject_head(struct parser *p, const struct ast_body *body, const struct ast_term *term)
{
	struct buf text = { 0 };

	if (term->kind == TERM_CALL)
		term = term->list.items[0];
	print_term(term, &text);
	parser_statement_error(p, body->exprs[0]->loc, "invalid rule head: " STR_FMT,
	    STR_ARG(buf_str(&text)));
	buf_fini(&text);
	return false;
}

/* Converts a lone term to a rule. `p` is invalid, `p.q.r` has the value true,
 * and v0's `p[x]` is a partial set. */
static bool
rule_from_term(struct parser *p, const struct ast_body *body, struct ast_rule *rule,
    struct ast_term *term)
{
	struct ast_list ref;

	if (term->kind != TERM_REF)
		return reject_statement(p, body, " cannot be used for rule name",
		    term_kind_name(term));
	ref = term->list;
	if (ref.n == 1)
		return reject_statement(p, body, "refs cannot be used for rule head", "");
	if (!head_from_term(p, &rule->head, term))
		return reject_head(p, body, term);
	rule->loc = rule->head.loc = *term->loc;
	rule->body = body_true(p, *term->loc);
	if (ref.n > 2) {
		rule->head.generated_value = true;
		rule->head.value = term_true(p, *term->loc);
		return true;
	}
	rule->head.ref = term_new(p, TERM_REF, *term->loc);
	rule->head.ref->list = (struct ast_list){ ref.items, 1 };
	rule->head.name = ref.items[0]->var;
	rule->head.key = ref.items[1];
	rule->head.contains = true;
	return true;
}

static bool
rule_from_equation(struct parser *p, const struct ast_body *body, struct ast_rule *rule,
    const struct ast_list *call)
{
	struct ast_term *lhs;

	if (call->n < 3)
		return reject_statement(p, body, "assignment requires two operands", "");
	lhs = call->items[1];
	if (!head_from_term(p, &rule->head, lhs))
		return lhs->kind == TERM_REF ?
		    reject_head(p, body, lhs) :
		    reject_statement(p, body, " cannot be used for rule name", term_kind_name(lhs));
	rule->head.value = call->items[2];
	rule->head.shows_name = lhs->kind == TERM_REF && lhs->list.n == 2;
	if (rule->head.shows_name)
		rule->head.key = lhs->list.items[1];
	rule->body = body_true(p, *rule->head.value->loc);
	return true;
}

static bool
is_operator(const struct ast_list *call, const char *name)
{
	const struct ast_term *op = call->items[0];

	return op->kind == TERM_REF && op->list.n == 1 && op->list.items[0]->kind == TERM_VAR &&
	    str_eq_c(op->list.items[0]->var, name);
}

static bool
rule_from_call(struct parser *p, const struct ast_body *body, struct ast_rule *rule)
{
	struct ast_expr *expr = body->exprs[0];
	struct buf name = { 0 };
	struct ast_term *term;
	bool is_builtin;

	rule->head.assign = is_operator(&expr->call, "assign");
	if (rule->head.assign || is_operator(&expr->call, "eq"))
		return rule_from_equation(p, body, rule, &expr->call);
	print_term(expr->call.items[0], &name);
	is_builtin = builtin_find(buf_str(&name)) != NULL;
	buf_fini(&name);
	if (is_builtin)
		return reject_statement(p, body, "rule name conflicts with built-in function", "");
	term = term_new(p, TERM_CALL, *expr->loc);
	term->list = expr->call;
	if (expr->call.n == 1)
		return reject_statement(p, body,
		    "rule argument list must take at least one argument", "");
	if (!head_from_term(p, &rule->head, term))
		return reject_head(p, body, term);
	/* As in OPA, the head's location is that of its name. */
	rule->head.loc = *expr->call.items[0]->loc;
	rule->head.value = term_true(p, rule->head.loc);
	rule->body = body_true(p, rule->head.loc);
	return true;
}

/* Returns the error message if the body cannot be a rule head, otherwise NULL. */
static const char *
invalid_head_reason(const struct ast_body *body)
{
	const struct ast_expr *expr = body->exprs[0];

	if (body->n != 1)
		return "multiple expressions cannot be used for rule head";
	if (expr->n_with != 0)
		return "expressions using with keyword cannot be used for rule head";
	if (expr->negated)
		return "negated expressions cannot be used for rule head";
	if (expr->kind == EXPR_SOME)
		return "'some' declarations cannot be used for rule head";
	if (expr->kind != EXPR_TERM && expr->kind != EXPR_CALL)
		return "expression cannot be used for rule head";
	return NULL;
}

void
rule_from_body(struct parser *p, struct ast_module *module, const struct ast_body *body)
{
	struct ast_rule *rule = arena_zalloc(p->arena, sizeof(*rule));
	struct ast_expr *expr = body->exprs[0];
	const char *fault = invalid_head_reason(body);

	rule->module = module;
	rule->loc = *expr->loc;
	rule->head.loc = *expr->loc;
	if (fault != NULL) {
		parser_statement_error(p, expr->loc, "%s", fault);
		return;
	}
	if (expr->kind == EXPR_TERM ? !rule_from_term(p, body, rule, expr->term) :
				      !rule_from_call(p, body, rule))
		return;
	rule->generated_body = true;
	module_add_rule(p, module, rule);
}
