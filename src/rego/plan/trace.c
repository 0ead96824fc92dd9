/* Instruments the IR with trace statements. They do not affect results. */
#include "rego/plan/internal.h"
#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"

bool
is_traced(const struct planner *p)
{
	return p->plan->compiled->options.trace;
}

/* Event text */

static struct str
display_name(struct planner *p, struct str var)
{
	struct str name = renamed_var(p->plan->compiled->renamed, var);

	if (name.len > 0 && name.p[0] == '$')
		return STR("_");
	return p->renamed != NULL ? renamed_var(p->renamed, name) : name;
}

static bool
rename_term(struct ast_visitor *visitor, struct ast_term *term)
{
	if (term->kind == TERM_VAR)
		term->var = display_name(visitor->ctx, term->var);
	return false;
}

/* Formats calls in prefix form, such as gt(x, 1), except for `x = 1`. */
static bool
rename_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct planner *p = visitor->ctx;
	struct ast_term *text;
	struct buf out = { 0 };
	struct str name;

	if (expr->kind != EXPR_CALL || !term_dotted(p, expr->call.items[0], &name) ||
	    str_eq_c(name, "eq"))
		return false;
	ast_walk_list(visitor, &expr->call);
	print_term(expr->call.items[0], &out);
	for (size_t i = 1; i < expr->call.n; i++) {
		buf_add_c(&out, i > 1 ? ", " : "(");
		print_term(expr->call.items[i], &out);
	}
	buf_add_c(&out, expr->call.n > 1 ? ")" : "()");
	text = arena_zalloc(p->arena, sizeof(*text));
	text->kind = TERM_VAR;
	text->var = buf_move(p->arena, &out);
	expr->kind = EXPR_TERM;
	expr->term = text;
	ast_walk_withs(visitor, expr);
	return true;
}

/* Formats a copy of a body with source variable names. Modifies the copy. */
static struct str
copy_text(struct planner *p, struct ast_body copy)
{
	struct ast_visitor visitor = { .term = rename_term, .expr = rename_expr, .ctx = p };
	struct buf text = { 0 };

	ast_walk_body(&visitor, &copy);
	print_body(&copy, &text);
	return buf_move(p->arena, &text);
}

static struct str
body_text(struct planner *p, const struct ast_body *body)
{
	return copy_text(p, ast_copy_body(p->arena, body));
}

/* Formats an expression. Like OPA, it omits the generated key of a top-level
 * `every`, but not of a nested one. */
static struct str
expr_text(struct planner *p, const struct ast_expr *expr)
{
	const struct ast_body single = { .exprs = (struct ast_expr **)&expr, .n = 1 };
	struct ast_body copy = ast_copy_body(p->arena, &single);
	struct ast_every *every = copy.exprs[0]->every;

	if (expr->kind == EXPR_EVERY && every->key != NULL && every->key->kind == TERM_VAR &&
	    str_starts_with(display_name(p, every->key->var), STR("__local")))
		every->key = NULL;
	return copy_text(p, copy);
}

/* Trace statements */

static struct ir_mark *
mark_new(struct planner *p, enum ir_mark_kind kind)
{
	struct ir_mark *mark = arena_zalloc(p->arena, sizeof(*mark));

	mark->kind = kind;
	mark->loc = p->loc;
	mark->position = p->position;
	mark->body = p->body;
	return mark;
}

/* Emits a trace statement whose operands are the currently bound variables. */
static struct ir_stmt *
emit_mark(struct planner *p, struct ir_mark *mark)
{
	struct ir_stmt *stmt = emit(p, IR_TRACE);
	size_t n = MIN(p->bound.n, (size_t)IR_TRACE_VARS_MAX);
	struct str *names = arena_array(p->arena, n, sizeof(*names));
	struct str *raw = arena_array(p->arena, n, sizeof(*raw));
	ir_operand *operands = arena_array(p->arena, n, sizeof(*operands));

	for (size_t i = 0; i < n; i++) {
		names[i] = display_name(p, p->bound.items[i].name);
		raw[i] = p->bound.items[i].name;
		operands[i] = p->bound.items[i].operand;
	}
	mark->vars = names;
	mark->raw = raw;
	stmt->mark = mark;
	emit_args(p, stmt, operands, n);
	return stmt;
}

static void
open_mark(struct planner *p, struct ir_mark *mark)
{
	emit_mark(p, mark);
	open_block(p);
}

void
trace_expr_begin(struct planner *p, const struct ast_expr *expr)
{
	struct ir_mark *mark;

	if (!is_traced(p))
		return;
	mark = mark_new(p, IR_MARK_EXPR);
	mark->text = expr_text(p, expr);
	mark->loc = expr->loc;
	mark->expr = expr;
	mark->place = source_map_expr(p, expr, 0, 0);
	open_mark(p, mark);
}

void
trace_expr_next(struct planner *p, const struct ast_expr *expr)
{
	struct ir_mark *mark;

	if (!is_traced(p))
		return;
	mark = mark_new(p, IR_MARK_NEXT);
	mark->text = expr_text(p, expr);
	mark->loc = expr->loc;
	mark->expr = expr;
	mark->silent = expr->negated;
	open_mark(p, mark);
}

/* Copies a body, because that of a negation is temporary. */
static const struct ast_body *
copy_body(struct planner *p, const struct ast_body *body)
{
	struct ast_body *copy = arena_memdup(p->arena, body, sizeof(*body));

	copy->exprs = arena_memdup(p->arena, body->exprs, body->n * sizeof(*copy->exprs));
	return copy;
}

void
trace_body_begin(struct planner *p, const struct ast_body *body)
{
	struct ir_mark *mark;

	if (!is_traced(p))
		return;
	mark = mark_new(p, IR_MARK_ENTER);
	mark->text = body_text(p, body);
	mark->node = TRACE_NODE_BODY;
	mark->body = copy_body(p, body);
	if (body->n > 0)
		mark->loc = body->exprs[0]->loc;
	open_mark(p, mark);
}

void
trace_body_exit(struct planner *p, const struct ast_body *body, bool early)
{
	struct ir_mark *mark;

	if (!is_traced(p))
		return;
	mark = mark_new(p, IR_MARK_EXIT);
	mark->text = body_text(p, body);
	mark->node = TRACE_NODE_BODY;
	mark->body = copy_body(p, body);
	mark->early = early;
	if (body->n > 0)
		mark->loc = body->exprs[0]->loc;
	open_mark(p, mark);
}

/* Formats a rule's path up to its first variable. */
static struct str
rule_text(struct planner *p, const struct ast_rule *rule)
{
	struct ast_list path = rule->path;
	struct buf text = { 0 };

	for (size_t i = 1; i < path.n; i++)
		if (path.items[i]->kind != TERM_SCALAR)
			path.n = i;
	plan_print_path(&path, 0, &text);
	return buf_move(p->arena, &text);
}

static struct ir_mark *
rule_mark(struct planner *p, enum ir_mark_kind kind, const struct ast_rule *rule)
{
	struct ir_mark *mark = mark_new(p, kind);

	mark->node = TRACE_NODE_RULE;
	mark->text = rule_text(p, rule);
	mark->loc = &rule->loc;
	mark->is_default = rule->is_default;
	mark->ast_rule = rule;
	return mark;
}

void
trace_rule_begin(struct planner *p, const struct ast_rule *rule)
{
	struct ir_mark *mark;

	if (!is_traced(p))
		return;
	mark = rule_mark(p, IR_MARK_ENTER, rule);
	mark->rule = index_of_rule(p->func->index, rule);
	open_mark(p, mark);
}

void
trace_head_begin(struct planner *p, const struct ast_rule *rule)
{
	if (is_traced(p))
		open_mark(p, rule_mark(p, IR_MARK_HEAD, rule));
}

void
trace_head_next(struct planner *p, const struct ast_rule *rule)
{
	struct ir_mark *mark;

	if (!is_traced(p))
		return;
	mark = rule_mark(p, IR_MARK_NEXT, rule);
	mark->silent = true;
	open_mark(p, mark);
}

void
trace_rule_exit(struct planner *p, const struct ast_rule *rule, int32_t result)
{
	struct ir_mark *mark;

	if (!is_traced(p))
		return;
	mark = rule_mark(p, IR_MARK_EXIT, rule);
	mark->is_result = p->func->kind == IR_COMPLETE || p->func->kind == IR_FUNCTION;
	emit_mark(p, mark)->a = result;
	open_block(p);
}

void
trace_every(struct planner *p, const struct ast_expr *expr, ir_operand domain, int32_t key,
    int32_t member)
{
	struct ir_mark *mark = mark_new(p, IR_MARK_EVERY);
	const struct ast_every *every = expr->every;
	struct buf text = { 0 };
	struct ir_stmt *stmt;

	mark->text = expr_text(p, expr);
	mark->loc = expr->loc;
	mark->node = TRACE_NODE_EXPR;
	mark->expr = expr;
	mark->place = source_map_expr(p, expr, key, member);
	mark->domain = source_map_term(p, every->domain);
	print_term(every->domain, &text);
	buf_add_byte(&text, '[');
	if (every->key != NULL && every->key->kind == TERM_VAR)
		buf_add_str(&text, display_name(p, every->key->var));
	else
		buf_add_byte(&text, '_');
	buf_add_c(&text, "] = ");
	buf_add_str(&text,
	    display_name(p, every->value->kind == TERM_VAR ? every->value->var : STR("_")));
	mark->generator = buf_move(p->arena, &text);
	stmt = emit_mark(p, mark);
	stmt->a = domain;
	stmt->target = key;
	stmt->b = member;
	open_block(p);
}

void
trace_note(struct planner *p, ir_operand text)
{
	struct ir_mark *mark;

	if (!is_traced(p))
		return;
	mark = mark_new(p, IR_MARK_NOTE);
	emit_mark(p, mark)->a = text;
}
