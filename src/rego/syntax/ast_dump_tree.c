/* Prints the AST as an indented tree (`opa parse --format pretty`). */
#include "rego/syntax/ast_dump.h"

#include "rego/syntax/ast_compare.h"

struct tree_printer {
	struct buf *out;
	int depth; /* depth of the current node */
};

static void line_term(struct tree_printer *l, const struct ast_term *term);
static void line_body(struct tree_printer *l, const struct ast_body *body);

static void
begin(struct tree_printer *l, const char *name)
{
	buf_printf(l->out, "%*s%s\n", l->depth, "", name);
	l->depth++;
}

static void
end(struct tree_printer *l)
{
	l->depth--;
}

/* -- Go format verbs without arguments -- */

enum { FORMAT_NUMBER_MAX = 1000000 }; /* Go's maximum field width */

/* A cursor in the text after a percent sign. */
struct verb {
	struct str s;
	size_t i;
	bool bad_index; /* the verb has an explicit argument index */
};

static char
verb_next(const struct verb *v)
{
	return v->i < v->s.len ? v->s.p[v->i] : '\0';
}

/* Skips a number. As in Go, a number that is too large consumes the rest of the
 * text. */
static void
verb_number(struct verb *v)
{
	unsigned long number = 0;

	for (; verb_next(v) >= '0' && verb_next(v) <= '9'; v->i++) {
		number = number * 10 + (unsigned long)(verb_next(v) - '0');
		if (number > FORMAT_NUMBER_MAX) {
			v->i = v->s.len;
			return;
		}
	}
}

/* Skips an argument index such as `[2]`. Returns false if there is no
 * well-formed index. */
static bool
verb_index(struct verb *v)
{
	struct verb number = *v;
	ptrdiff_t end;

	if (verb_next(v) != '[')
		return false;
	v->bad_index = true;
	end = v->s.len - v->i < 3 ? -1 : str_find(v->s, STR("]"), v->i);
	if (end < 0) {
		v->i++;
		return false;
	}
	number.i++;
	verb_number(&number);
	v->i = (size_t)end + 1;
	return number.i == (size_t)end && end > 1 && v->s.p[end - 1] != '[';
}

static void
verb_star_or_number(struct verb *v, const char *missing, struct buf *out)
{
	if (verb_next(v) != '*') {
		verb_number(v);
		return;
	}
	v->i++;
	buf_add_c(out, missing);
}

/* Appends Go's output for a verb without an argument. Returns the offset after
 * the verb. */
static size_t
add_verb(struct str s, size_t from, struct buf *out)
{
	struct verb v = { s, from, false };
	bool indexed;
	uint32_t rune;
	unsigned n;

	while (verb_next(&v) != '\0' && strchr("+-# 0", verb_next(&v)) != NULL)
		v.i++;
	indexed = verb_index(&v);
	if (verb_next(&v) == '*')
		indexed = false;
	verb_star_or_number(&v, "%!(BADWIDTH)", out);
	if (verb_next(&v) == '.' && v.i + 1 < s.len) {
		v.i++;
		indexed = verb_index(&v);
		if (verb_next(&v) == '*')
			indexed = false;
		verb_star_or_number(&v, "%!(BADPREC)", out);
	}
	if (!indexed)
		IGNORE_RESULT(verb_index(&v));
	if (v.i >= s.len) {
		buf_add_c(out, "%!(NOVERB)");
		return s.len;
	}
	n = utf8_decode(s.p + v.i, s.len - v.i, &rune);
	if (rune == '%')
		buf_add_byte(out, '%');
	else
		buf_printf(out, "%%!%.*s(%s)", (int)n, s.p + v.i,
		    v.bad_index ? "BADINDEX" : "MISSING");
	return v.i + n;
}

/* -- lines ---------------------------------------------------------------- */

/* Appends a line. OPA passes it to Printf as the format string, so percent
 * signs are expanded here too. */
static void
line_text(struct tree_printer *l, struct str text)
{
	struct buf line = { 0 };
	size_t i = 0;

	buf_printf(&line, "%*s" STR_FMT "\n", l->depth, "", STR_ARG(text));
	while (i < line.len) {
		if (line.data[i] == '%')
			i = add_verb(buf_str(&line), i + 1, l->out);
		else
			buf_add_byte(l->out, line.data[i++]);
	}
	buf_fini(&line);
}

static void
line_var(struct tree_printer *l, struct str var)
{
	line_text(l, var.len > 0 && var.p[0] == '$' ? STR("_") : var);
}

static void
line_scalar(struct tree_printer *l, struct value v)
{
	struct buf text = { 0 };

	value_to_rego(v, &text);
	line_text(l, buf_str(&text));
	buf_fini(&text);
}

static void
line_list(struct tree_printer *l, const char *name, const struct ast_list *list)
{
	begin(l, name);
	for (size_t i = 0; i < list->n; i++)
		line_term(l, list->items[i]);
	end(l);
}

static void
line_object(struct tree_printer *l, const struct ast_term *term)
{
	begin(l, "object");
	for (size_t i = 0; i < term->object.n; i++) {
		line_term(l, term->object.pairs[i].key);
		line_term(l, term->object.pairs[i].val);
	}
	end(l);
}

static void
line_comp(struct tree_printer *l, const char *name, const struct ast_comp *comp)
{
	begin(l, name);
	if (comp->key != NULL)
		line_term(l, comp->key);
	line_term(l, comp->term);
	line_body(l, &comp->body);
	end(l);
}

static void
line_term(struct tree_printer *l, const struct ast_term *term)
{
	switch (term->kind) {
	case TERM_SCALAR:
		line_scalar(l, term->scalar);
		break;
	case TERM_VAR:
		line_var(l, term->var);
		break;
	case TERM_REF:
		line_list(l, "ref", &term->list);
		break;
	case TERM_ARRAY:
		line_list(l, "array", &term->list);
		break;
	case TERM_SET:
		line_list(l, "set", &term->list);
		break;
	case TERM_CALL:
		line_list(l, "call", &term->list);
		break;
	case TERM_OBJECT:
		line_object(l, term);
		break;
	case TERM_ARRAY_COMP:
		line_comp(l, "arraycomprehension", term->comp);
		break;
	case TERM_SET_COMP:
		line_comp(l, "setcomprehension", term->comp);
		break;
	case TERM_OBJECT_COMP:
		line_comp(l, "objectcomprehension", term->comp);
		break;
	case TERM_TEMPLATE: /* OPA does not walk the parts */
		begin(l, "templatestring");
		end(l);
		break;
	}
}

/* -- expressions ---------------------------------------------------------- */

static void
line_every(struct tree_printer *l, const struct ast_every *every)
{
	begin(l, "every");
	if (every->key != NULL)
		line_term(l, every->key);
	line_term(l, every->value);
	line_term(l, every->domain);
	line_body(l, &every->body);
	end(l);
}

/* Prints the first `n` operands as left-nested pairs, because OPA's logical
 * operators are binary. */
static void
line_logic(struct tree_printer *l, const struct ast_expr *expr, size_t n)
{
	const struct ast_operand *operands = expr->logic.operands;

	begin(l, expr->kind == EXPR_AND ? "logicaland" : "logicalor");
	if (n == 2) {
		line_body(l, &operands[0].body);
	} else {
		begin(l, "body");
		begin(l, "expr index=0");
		line_logic(l, expr, n - 1);
		end(l);
		end(l);
	}
	line_body(l, &operands[n - 1].body);
	end(l);
}

static void
line_terms(struct tree_printer *l, const struct ast_expr *expr)
{
	switch (expr->kind) {
	case EXPR_TERM:
		line_term(l, expr->term);
		break;
	case EXPR_CALL:
		for (size_t i = 0; i < expr->call.n; i++)
			line_term(l, expr->call.items[i]);
		break;
	case EXPR_SOME:
		line_list(l, "somedecl", &expr->symbols);
		break;
	case EXPR_EVERY:
		line_every(l, expr->every);
		break;
	case EXPR_NOT_BODY:
		begin(l, "not");
		line_body(l, &expr->body);
		end(l);
		break;
	case EXPR_AND:
	case EXPR_OR:
		line_logic(l, expr, expr->logic.n);
		break;
	}
}

static void
line_expr(struct tree_printer *l, const struct ast_expr *expr)
{
	buf_printf(l->out, "%*sexpr %sindex=%u\n", l->depth, "", expr->negated ? "negated " : "",
	    expr->index);
	l->depth++;
	line_terms(l, expr);
	for (size_t i = 0; i < expr->n_with; i++) {
		begin(l, "with");
		line_term(l, expr->with[i].target);
		line_term(l, expr->with[i].value);
		end(l);
	}
	end(l);
}

static void
line_body(struct tree_printer *l, const struct ast_body *body)
{
	begin(l, "body");
	for (size_t i = 0; i < body->n; i++)
		line_expr(l, body->exprs[i]);
	end(l);
}

/* -- modules -------------------------------------------------------------- */

/* Prints a rule. Each else branch is nested in the preceding one. */
static void
line_rule(struct tree_printer *l, const struct ast_rule *rule)
{
	int depth = l->depth;

	for (; rule != NULL; rule = rule->else_rule) {
		begin(l, "rule");
		begin(l, "head");
		line_list(l, "ref", &rule->head.ref->list);
		if (rule->head.args.n > 0)
			line_list(l, "args", &rule->head.args);
		if (rule->head.value != NULL)
			line_term(l, rule->head.value);
		end(l);
		line_body(l, &rule->body);
	}
	l->depth = depth;
}

void
ast_dump_tree(const struct ast_module *module, const struct ast_dump_options *options,
    struct buf *out)
{
	struct tree_printer l = { out, 0 };

	begin(&l, "module");
	begin(&l, "package");
	line_list(&l, "ref", &module->package->list);
	end(&l);
	for (size_t i = 0; i < module->n_imports; i++) {
		begin(&l, "import");
		line_term(&l, module->imports[i].path);
		line_var(&l, module->imports[i].alias);
		end(&l);
	}
	for (size_t i = 0; i < module->n_rules; i++)
		line_rule(&l, module->rules[i]);
	for (size_t i = 0; i < module->annotations.n; i++) {
		begin(&l, "annotations");
		end(&l);
	}
	for (size_t i = 0; !options->no_comments && i < module->n_comments; i++) {
		begin(&l, "comment");
		end(&l);
	}
}
