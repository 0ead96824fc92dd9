/* Serializes the AST as JSON, in the layout of OPA. The parser's nesting limit bounds the
 * recursion. */
#include "rego/syntax/annotations.h"
#include "rego/syntax/ast_dump.h"

struct writer {
	struct buf *out;
	size_t max; /* 0 = unlimited */
};

static void write_term(struct writer *w, const struct ast_term *term);
static void write_body(struct writer *w, const struct ast_body *body);
static void write_expr(struct writer *w, const struct ast_expr *expr);

static bool
is_full(const struct writer *w)
{
	return w->max != 0 && w->out->len > w->max;
}

static inline void
write_c(struct writer *w, const char *s)
{
	buf_add_str(w->out, str_from_c(s));
}

static void
write_value(struct writer *w, struct value v)
{
	value_to_json(v, JSON_HTML_ESCAPE, w->out);
}

static void
write_str(struct writer *w, struct str s)
{
	write_value(w, value_string(s));
}

static void
write_base64(struct buf *out, struct str s)
{
	static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
				     "abcdefghijklmnopqrstuvwxyz0123456789+/";

	for (size_t i = 0; i < s.len; i += 3) {
		uint32_t bits = (uint32_t)(unsigned char)s.p[i] << 16;

		if (i + 1 < s.len)
			bits |= (uint32_t)(unsigned char)s.p[i + 1] << 8;
		if (i + 2 < s.len)
			bits |= (unsigned char)s.p[i + 2];
		buf_add_byte(out, digits[bits >> 18]);
		buf_add_byte(out, digits[bits >> 12 & 63]);
		buf_add_byte(out, i + 1 < s.len ? digits[bits >> 6 & 63] : '=');
		buf_add_byte(out, i + 2 < s.len ? digits[bits & 63] : '=');
	}
}

/* -- terms ---------------------------------------------------------------- */

static const char *
type_name(const struct ast_term *term)
{
	static const char *const names[] = {
		[TERM_SCALAR] = "",
		[TERM_VAR] = "var",
		[TERM_REF] = "ref",
		[TERM_ARRAY] = "array",
		[TERM_SET] = "set",
		[TERM_OBJECT] = "object",
		[TERM_ARRAY_COMP] = "arraycomprehension",
		[TERM_SET_COMP] = "setcomprehension",
		[TERM_OBJECT_COMP] = "objectcomprehension",
		[TERM_CALL] = "call",
		[TERM_TEMPLATE] = "templatestring",
	};

	if (term->kind == TERM_SCALAR)
		return value_type_name(term->scalar);
	return names[term->kind];
}

static void
write_list(struct writer *w, const struct ast_list *list)
{
	write_c(w, "[");
	for (size_t i = 0; i < list->n && !is_full(w); i++) {
		if (i > 0)
			write_c(w, ",");
		write_term(w, list->items[i]);
	}
	write_c(w, "]");
}

static void
write_pairs(struct writer *w, const struct ast_term *term)
{
	write_c(w, "[");
	for (size_t i = 0; i < term->object.n && !is_full(w); i++) {
		write_c(w, i > 0 ? ",[" : "[");
		write_term(w, term->object.pairs[i].key);
		write_c(w, ",");
		write_term(w, term->object.pairs[i].val);
		write_c(w, "]");
	}
	write_c(w, "]");
}

static void
write_comp(struct writer *w, const struct ast_comp *comp)
{
	if (comp->key != NULL) {
		write_c(w, "{\"key\":");
		write_term(w, comp->key);
		write_c(w, ",\"value\":");
	} else {
		write_c(w, "{\"term\":");
	}
	write_term(w, comp->term);
	write_c(w, ",\"body\":");
	write_body(w, &comp->body);
	write_c(w, "}");
}

static void
write_template(struct writer *w, const struct ast_term *term)
{
	write_c(w, term->parts.n > 0 ? "{\"parts\":[" : "{\"parts\":null");
	for (size_t i = 0; i < term->parts.n && !is_full(w); i++) {
		const struct ast_expr *part = term->parts.exprs[i];

		if (i > 0)
			write_c(w, ",");
		if (part->kind == EXPR_TERM && part->n_with == 0 &&
		    part->term->kind == TERM_SCALAR && !part->commented)
			write_term(w, part->term);
		else
			write_expr(w, part);
	}
	write_c(w, term->parts.n > 0 ? "]" : "");
	write_c(w, ",\"multi_line\":");
	write_c(w, term->is_raw ? "true}" : "false}");
}

static void
write_term(struct writer *w, const struct ast_term *term)
{
	write_c(w, "{\"type\":\"");
	write_c(w, type_name(term));
	write_c(w, "\",\"value\":");
	switch (term->kind) {
	case TERM_SCALAR:
		if (term->scalar.tag == VALUE_NULL) /* Go's empty struct */
			write_c(w, "{}");
		else
			write_value(w, term->scalar);
		break;
	case TERM_VAR:
		write_str(w, term->var);
		break;
	case TERM_REF:
	case TERM_ARRAY:
	case TERM_SET:
	case TERM_CALL:
		write_list(w, &term->list);
		break;
	case TERM_OBJECT:
		write_pairs(w, term);
		break;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		write_comp(w, term->comp);
		break;
	case TERM_TEMPLATE:
		write_template(w, term);
		break;
	}
	write_c(w, "}");
}

/* -- expressions ---------------------------------------------------------- */

static void
write_some(struct writer *w, const struct ast_expr *expr)
{
	write_c(w, "{\"symbols\":");
	write_list(w, &expr->symbols);
	write_c(w, "}");
}

static void
write_every(struct writer *w, const struct ast_expr *expr)
{
	const struct ast_every *every = expr->every;

	write_c(w, "{\"body\":");
	write_body(w, &every->body);
	write_c(w, ",\"domain\":");
	write_term(w, every->domain);
	write_c(w, ",\"key\":");
	if (every->key != NULL)
		write_term(w, every->key);
	else
		write_c(w, "null");
	write_c(w, ",\"value\":");
	write_term(w, every->value);
	write_c(w, "}");
}

/* Writes the first `n` operands as left-nested pairs, because OPA's logical
 * operators are binary. */
static void
write_logic(struct writer *w, const struct ast_expr *expr, size_t n)
{
	const struct ast_operand *right = &expr->logic.operands[n - 1];
	const struct ast_operand *left = &expr->logic.operands[n - 2];

	write_c(w, "{");
	if (n == 2 && left->braces)
		write_c(w, "\"explicit_lhs\":true,");
	if (right->braces)
		write_c(w, "\"explicit_rhs\":true,");
	write_c(w, "\"lhs\":");
	if (n == 2) {
		write_body(w, &left->body);
	} else {
		write_c(w, "[{\"index\":0,\"terms\":");
		write_logic(w, expr, n - 1);
		write_c(w, "}]");
	}
	write_c(w, ",\"rhs\":");
	write_body(w, &right->body);
	buf_printf(w->out, ",\"type\":\"%s\"}", expr->kind == EXPR_AND ? "and" : "or");
}

static void
write_terms(struct writer *w, const struct ast_expr *expr)
{
	switch (expr->kind) {
	case EXPR_TERM:
		write_term(w, expr->term);
		break;
	case EXPR_CALL:
		write_list(w, &expr->call);
		break;
	case EXPR_SOME:
		write_some(w, expr);
		break;
	case EXPR_EVERY:
		write_every(w, expr);
		break;
	case EXPR_NOT_BODY:
		write_c(w, "{\"body\":");
		write_body(w, &expr->body);
		buf_printf(w->out, ",\"explicit_body\":%s,\"type\":\"not\"}",
		    expr->explicit_body ? "true" : "false");
		break;
	case EXPR_AND:
	case EXPR_OR:
		write_logic(w, expr, expr->logic.n);
		break;
	}
}

static void
write_with(struct writer *w, const struct ast_with *with)
{
	write_c(w, "{\"target\":");
	write_term(w, with->target);
	write_c(w, ",\"value\":");
	write_term(w, with->value);
	write_c(w, "}");
}

static void
write_expr(struct writer *w, const struct ast_expr *expr)
{
	write_c(w, "{");
	if (expr->generated)
		write_c(w, "\"generated\":true,");
	write_c(w, "\"index\":");
	write_value(w, value_int(expr->index));
	write_c(w, ",");
	if (expr->negated)
		write_c(w, "\"negated\":true,");
	write_c(w, "\"terms\":");
	write_terms(w, expr);
	for (size_t i = 0; i < expr->n_with; i++) {
		write_c(w, i == 0 ? ",\"with\":[" : ",");
		write_with(w, &expr->with[i]);
	}
	write_c(w, expr->n_with > 0 ? "]}" : "}");
}

static void
write_body(struct writer *w, const struct ast_body *body)
{
	write_c(w, "[");
	for (size_t i = 0; i < body->n && !is_full(w); i++) {
		if (i > 0)
			write_c(w, ",");
		write_expr(w, body->exprs[i]);
	}
	write_c(w, "]");
}

/* -- annotations ---------------------------------------------------------- */

static void
write_strings(struct writer *w, const struct str *texts, size_t n)
{
	write_c(w, "[");
	for (size_t i = 0; i < n; i++) {
		if (i > 0)
			write_c(w, ",");
		write_str(w, texts[i]);
	}
	write_c(w, "]");
}

static void
write_authors(struct writer *w, const struct ast_annotation *a)
{
	write_c(w, "\"authors\":[");
	for (size_t i = 0; i < a->n_authors; i++) {
		write_c(w, i > 0 ? ",{\"name\":" : "{\"name\":");
		write_str(w, a->authors[i].name);
		if (a->authors[i].email.len > 0) {
			write_c(w, ",\"email\":");
			write_str(w, a->authors[i].email);
		}
		write_c(w, "}");
	}
	write_c(w, "],");
}

static void
write_resources(struct writer *w, const struct ast_annotation *a)
{
	write_c(w, "\"related_resources\":[");
	for (size_t i = 0; i < a->n_resources; i++) {
		write_c(w, i > 0 ? ",{" : "{");
		if (a->resources[i].description.len > 0) {
			write_c(w, "\"description\":");
			write_str(w, a->resources[i].description);
			write_c(w, ",");
		}
		write_c(w, "\"ref\":");
		write_str(w, a->resources[i].ref);
		write_c(w, "}");
	}
	write_c(w, "],");
}

static void
write_schemas(struct writer *w, const struct ast_annotation *a)
{
	write_c(w, "\"schemas\":[");
	for (size_t i = 0; i < a->n_schemas; i++) {
		const struct ast_schema *schema = &a->schemas[i];

		write_c(w, i > 0 ? ",{\"path\":" : "{\"path\":");
		write_list(w, &schema->path->list);
		if (schema->schema != NULL) {
			write_c(w, ",\"schema\":");
			write_list(w, &schema->schema->list);
		} else {
			write_c(w, ",\"definition\":");
			write_value(w, schema->definition);
		}
		write_c(w, "}");
	}
	write_c(w, "],");
}

static void
write_compile(struct writer *w, const struct ast_compile *compile)
{
	write_c(w, "\"compile\":{");
	for (size_t i = 0; i < compile->unknowns.n; i++) {
		write_c(w, i > 0 ? "," : "\"unknowns\":[");
		if (compile->unknowns.items[i] != NULL)
			write_list(w, &compile->unknowns.items[i]->list);
		else
			write_c(w, "null");
	}
	if (compile->unknowns.n > 0)
		write_c(w, compile->mask_rule != NULL ? "]," : "]");
	if (compile->mask_rule != NULL) {
		write_c(w, "\"mask_rule\":");
		write_list(w, &compile->mask_rule->list);
	}
	write_c(w, "},");
}

static void
write_field(struct writer *w, const char *name, struct str s)
{
	if (s.len == 0)
		return;
	write_c(w, "\"");
	write_c(w, name);
	write_c(w, "\":");
	write_str(w, s);
	write_c(w, ",");
}

static void
write_annotation(struct writer *w, const struct ast_annotation *a)
{
	write_c(w, "{");
	if (a->n_authors > 0)
		write_authors(w, a);
	if (a->compile != NULL)
		write_compile(w, a->compile);
	if (value_defined(a->custom)) {
		write_c(w, "\"custom\":");
		write_value(w, a->custom);
		write_c(w, ",");
	}
	write_field(w, "description", a->description);
	if (a->entrypoint)
		write_c(w, "\"entrypoint\":true,");
	if (value_defined(a->labels)) {
		write_c(w, "\"labels\":");
		write_value(w, a->labels);
		write_c(w, ",");
	}
	if (a->n_organizations > 0) {
		write_c(w, "\"organizations\":");
		write_strings(w, a->organizations, a->n_organizations);
		write_c(w, ",");
	}
	if (a->n_resources > 0)
		write_resources(w, a);
	if (a->n_schemas > 0)
		write_schemas(w, a);
	write_c(w, "\"scope\":");
	write_str(w, a->scope_text);
	if (a->title.len > 0) {
		write_c(w, ",\"title\":");
		write_str(w, a->title);
	}
	write_c(w, "}");
}

/* Writes the "annotations" member unless the list is empty. */
static void
write_annotations(struct writer *w, const struct ast_annotations *list)
{
	for (size_t i = 0; i < list->n && !is_full(w); i++) {
		write_c(w, i == 0 ? "\"annotations\":[" : ",");
		write_annotation(w, list->items[i]);
	}
	if (list->n > 0)
		write_c(w, "],");
}

/* -- modules -------------------------------------------------------------- */

static void
write_head(struct writer *w, const struct ast_rule *rule)
{
	const struct ast_head *head = &rule->head;
	const struct ast_list *ref = &head->ref->list;

	write_c(w, "{");
	write_field(w, "name", head->shows_name ? ref->items[0]->var : head->name);
	if (head->args.n > 0) {
		write_c(w, "\"args\":");
		write_list(w, &head->args);
		write_c(w, ",");
	}
	if (head->key != NULL) {
		write_c(w, "\"key\":");
		write_term(w, head->key);
		write_c(w, ",");
	}
	if (head->value != NULL) {
		write_c(w, "\"value\":");
		write_term(w, head->value);
		write_c(w, ",");
	}
	if (head->assign)
		write_c(w, "\"assign\":true,");
	write_c(w, "\"ref\":");
	write_list(w, ref);
	write_c(w, "}");
}

/* Writes the members that precede "else". */
static void
write_rule_start(struct writer *w, const struct ast_rule *rule)
{
	write_c(w, "{");
	write_annotations(w, &rule->annotations);
	write_c(w, "\"body\":");
	write_body(w, &rule->body);
	write_c(w, ",");
	if (rule->is_default)
		write_c(w, "\"default\":true,");
}

/* Writes a rule with its nested else branches. It uses an explicit stack,
 * because a chain may be too long for recursion. */
static void
write_rule(struct writer *w, const struct ast_rule *rule)
{
	VEC(const struct ast_rule *) open = { 0 };

	for (; rule != NULL; rule = rule->else_rule) {
		write_rule_start(w, rule);
		vec_push(&open, rule);
		if (rule->else_rule != NULL)
			write_c(w, "\"else\":");
		if (is_full(w))
			break;
	}
	while (open.n > 0) {
		rule = vec_pop(&open);
		if (rule->else_rule != NULL)
			write_c(w, ",");
		write_c(w, "\"head\":");
		write_head(w, rule);
		write_c(w, "}");
	}
	vec_fini(&open);
}

static void
write_import(struct writer *w, const struct ast_import *import)
{
	write_c(w, "{");
	write_field(w, "alias", import->alias);
	write_c(w, "\"path\":");
	write_term(w, import->path);
	write_c(w, "}");
}

static void
write_comment(struct writer *w, const struct ast_comment *comment)
{
	write_c(w, "{\"Text\":\"");
	write_base64(w->out, comment->text);
	write_c(w, "\",\"Location\":{\"file\":");
	write_str(w, str_from_c(comment->loc.file != NULL ? comment->loc.file : ""));
	buf_printf(w->out, ",\"row\":%u,\"col\":%u}}", comment->loc.row, comment->loc.col);
}

static void
write_module(struct writer *w, const struct ast_module *module, bool comments)
{
	write_c(w, "{\"package\":{\"path\":");
	write_list(w, &module->package->list);
	write_c(w, "},");
	for (size_t i = 0; i < module->n_imports; i++) {
		write_c(w, i == 0 ? "\"imports\":[" : ",");
		write_import(w, &module->imports[i]);
	}
	write_c(w, module->n_imports > 0 ? "]," : "");
	write_annotations(w, &module->annotations);
	for (size_t i = 0; i < module->n_rules && !is_full(w); i++) {
		write_c(w, i == 0 ? "\"rules\":[" : ",");
		write_rule(w, module->rules[i]);
	}
	write_c(w, module->n_rules > 0 ? "]," : "");
	for (size_t i = 0; comments && i < module->n_comments && !is_full(w); i++) {
		write_c(w, i == 0 ? "\"comments\":[" : ",");
		write_comment(w, &module->comments[i]);
	}
	if (comments && module->n_comments > 0)
		write_c(w, "],");
	w->out->len--; /* remove the trailing comma */
	write_c(w, "}");
}

bool
ast_dump_json(const struct ast_module *module, const struct ast_dump_options *options,
    struct buf *out)
{
	struct writer w = { out, options->max == 0 ? 0 : out->len + options->max };

	write_module(&w, module, !options->no_comments);
	return !is_full(&w);
}

void
ast_dump_json_annotation(const struct ast_annotation *annotation, struct buf *out)
{
	struct writer w = { out, 0 };

	write_annotation(&w, annotation);
}

void
ast_dump_json_expr(const struct ast_expr *expr, struct buf *out)
{
	struct writer w = { out, 0 };

	write_expr(&w, expr);
}

void
ast_dump_json_body(const struct ast_body *body, struct buf *out)
{
	struct writer w = { out, 0 };

	write_body(&w, body);
}

void
ast_dump_json_rule(const struct ast_rule *rule, struct buf *out)
{
	struct writer w = { out, 0 };

	write_rule(&w, rule);
}

/* The nesting limit of values bounds the recursion. */
void
ast_dump_json_value(struct value v, struct buf *out)
{
	buf_printf(out, "{\"type\":\"%s\",\"value\":", value_type_name(v));
	if (v.tag == VALUE_NULL)
		buf_add_c(out, "{}");
	else if (!value_is_collection(v))
		value_to_json(v, JSON_HTML_ESCAPE, out);
	else
		buf_add_byte(out, '[');
	for (uint32_t i = 0; value_is_collection(v) && i < v.len; i++) {
		if (i > 0)
			buf_add_byte(out, ',');
		if (v.tag != VALUE_OBJECT) {
			ast_dump_json_value(v.items[i], out);
			continue;
		}
		buf_add_byte(out, '[');
		ast_dump_json_value(v.pairs[i].key, out);
		buf_add_byte(out, ',');
		ast_dump_json_value(v.pairs[i].val, out);
		buf_add_byte(out, ']');
	}
	buf_add_c(out, value_is_collection(v) ? "]}" : "}");
}
