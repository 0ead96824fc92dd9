/* Both forms are made of the source that partial evaluation writes: what is shown
 * can be read again. */
#include "rego/tool/residual.h"

#include "rego/compile/compile.h"
#include "rego/format/format.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/ast_dump.h"
#include "rego/syntax/visit.h"
#include "rego/tool/table.h"

/* A query is laid out, and read, as the body of a rule. */
#define BODY_BEGIN "package rest\n\nrest if {\n"

static struct str
keep(struct arena *arena, struct buf *text)
{
	struct str ret = str_from(arena_strndup(arena, text->data, text->len),
	    text->len);

	buf_fini(text);
	return ret;
}

static MUST_CHECK enum err
layout(struct arena *arena, struct str text, struct buf *out,
    struct ast_module **ret_module, struct rego_errors *errors)
{
	const struct format_options how = { .oldest = REGO_V1,
		.newest = REGO_V1 };
	struct rego_errors unsaid = { .arena = arena };
	enum err e = parse_module(arena, "rest.rego", text, REGO_V1, ret_module, errors);

	/* Builtins that only version 0 has are left as they are. */
	if (format_source(arena, "rest.rego", text, REGO_V1, &how, out, &unsaid) != OK)
		buf_add_str(out, text);
	if (e == OK)
		ast_sort_module(arena, *ret_module);
	return e;
}

/* The lines of the body without what is around it. */
static struct str
unwrap(struct arena *arena, struct str text)
{
	struct buf out = { 0 };
	const char *at = text.p + strlen(BODY_BEGIN);
	const char *end = text.p + text.len - strlen("}\n");

	while (at < end) {
		const char *line = at + (*at == '\t');
		const char *next = memchr(line, '\n', (size_t)(end - line));

		next = next == NULL ? end : next + 1;
		buf_add(&out, line, (size_t)(next - line));
		at = next;
	}
	if (out.len > 0)
		out.len--;
	return keep(arena, &out);
}

/* Nobody has the text that was read: expressions and their operators are where they were
 * before it was written. */
static void
put_back(struct ast_body *body, const struct ast_body *was)
{
	for (size_t i = 0; i < body->n; i++) {
		struct ast_expr *expr = body->exprs[i];
		const struct ast_expr *old = was->n == body->n ? was->exprs[i] :
								 NULL;

		expr->loc = old != NULL ? old->loc : &ast_nowhere;
		if (expr->kind == EXPR_CALL)
			expr->call.items[0]->loc =
			    old != NULL && old->kind == EXPR_CALL ?
			    old->call.items[0]->loc :
			    expr->loc;
	}
}

static MUST_CHECK enum err
read_query(struct arena *arena, struct str query, const struct ast_body *was,
    struct rest_parts *ret, struct rego_errors *errors)
{
	struct rest_part part = { .json = STR("[]") };
	struct buf text = { 0 }, laid = { 0 }, json = { 0 };
	struct ast_module *module;
	enum err e = OK;

	buf_printf(&text, BODY_BEGIN STR_FMT "}\n", STR_ARG(query));
	if (query.len > 0)
		e = layout(arena, keep(arena, &text), &laid, &module, errors);
	if (e == OK && query.len > 0) {
		part.text = unwrap(arena, buf_str(&laid));
		part.body = module->rules[0]->body;
		show_json_body(&part.body, &json);
		part.json = keep(arena, &json);
		put_back(&part.body, was);
	}
	buf_fini(&text);
	buf_fini(&laid);
	if (e == OK)
		avec_push(arena, &ret->list, part);
	return e;
}

static MUST_CHECK enum err
read_module(struct arena *arena, struct str source, struct rest_parts *ret,
    struct rego_errors *errors)
{
	const struct show_options plain = { .no_comments = true };
	struct rest_part part;
	struct buf laid = { 0 }, json = { 0 };
	struct ast_module *module;
	enum err e = layout(arena, source, &laid, &module, errors);

	if (e == OK) {
		IGNORE_RESULT(show_json(module, &plain, &json));
		part.text = keep(arena, &laid);
		part.json = keep(arena, &json);
		avec_push(arena, &ret->list, part);
	}
	buf_fini(&laid);
	return e;
}

static MUST_CHECK enum err
read_refs(struct arena *arena, const char *const *texts, size_t n,
    const struct ast_list **ret, struct rego_errors *errors)
{
	struct ast_list *refs = arena_array(arena, n, sizeof(*refs));

	for (size_t i = 0; i < n; i++) {
		struct ast_term *term;
		enum err e = parse_term_text(arena, str_from_c(texts[i]), &term,
		    errors);

		if (e != OK)
			return e;
		refs[i] = (struct ast_list){ 0 };
		if (term->kind == TERM_VAR)
			refs[i] = (struct ast_list){
				arena_memdup(arena, &term, sizeof(term)), 1
			};
		else if (term->kind == TERM_REF)
			refs[i] = term->list;
		if (refs[i].n > 0 &&
		    (ast_is_var(refs[i].items[0], "input") ||
			ast_is_var(refs[i].items[0], "data")))
			continue;
		rego_error_add(errors, REGO_PARSE, NULL,
		    "%s is no path of input or data, such as input.user",
		    texts[i]);
		return ERR_INVAL;
	}
	*ret = refs;
	return OK;
}

/* Queries come behind the modules, by their files' names. */
static MUST_CHECK enum err
compile_answer(const struct partial_answer *answer, struct rego_errors *errors)
{
	static const struct rego_options how = { .partial = true };
	struct arena *arena = errors->arena;
	size_t n = answer->modules.n + 1;
	struct ast_module **modules = arena_array(arena, n, sizeof(*modules));
	struct compiled *compiled;
	struct buf queries = { 0 };
	enum err e = OK;

	for (size_t i = 0; i < answer->modules.n && e == OK; i++)
		e = parse_module(arena, arena_printf(arena, "module%09zu.rego", i),
		    buf_str(&answer->modules.items[i].text), REGO_V1, &modules[i], errors);
	buf_add_c(&queries, "package rest\n");
	for (size_t i = 0; i < answer->queries.n; i++)
		if (answer->queries.items[i].len > 0)
			buf_printf(&queries, "rest if {\n" STR_FMT "}\n",
			    STR_ARG(answer->queries.items[i]));
	if (e == OK)
		e = parse_module(arena, "queries.rego", keep(arena, &queries), REGO_V1,
		    &modules[n - 1], errors);
	buf_fini(&queries);
	return e == OK ? compile_modules(arena, modules, n, &how, &compiled, errors) : e;
}

/* Constants are where documents of any type were, and the type checker may refuse what can
 * never hold. Functions that it names need not be part of it. */
static bool
is_well_typed(const struct partial_answer *answer)
{
	struct rego_errors errors = { .arena = arena_new() };
	enum err e = compile_answer(answer, &errors);

	arena_free(errors.arena);
	return e == OK;
}

/* A constant or a call C becomes object.get({"": C}, "", null), which may be anything for
 * the type checker. */
static void
loosen(struct arena *arena, struct ast_term *term)
{
	struct rego_errors errors = { .arena = arena };
	struct ast_term *call;
	struct value v;

	if (term->kind != TERM_CALL && term_to_value(arena, term, &v) != OK)
		return;
	MUST(parse_term_text(arena, STR("object.get({\"\": 0}, \"\", null)"), &call,
	    &errors) == OK);
	*call->list.items[1]->object.pairs[0].val = *term;
	*term = *call;
}

static void
loosen_operands(struct ast_visitor *visitor, const struct ast_list *call)
{
	for (size_t i = 1; i < call->n; i++) {
		ast_walk_term(visitor, call->items[i]);
		loosen(visitor->ctx, call->items[i]);
	}
}

static bool
loosen_term(struct ast_visitor *visitor, struct ast_term *term)
{
	if (term->kind == TERM_CALL) {
		loosen_operands(visitor, &term->list);
	} else if (term->kind == TERM_REF) {
		ast_walk_inside(visitor, term);
		loosen(visitor->ctx, term->list.items[0]);
	}
	return term->kind == TERM_CALL || term->kind == TERM_REF;
}

static bool
loosen_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	if (expr->kind == EXPR_CALL)
		loosen_operands(visitor, &expr->call);
	return expr->kind == EXPR_CALL;
}

/* NULL where it cannot be read. */
static struct ast_module *
loosen_module(struct arena *arena, struct str text)
{
	struct ast_visitor visitor = { .term = loosen_term, .expr = loosen_expr,
		.ctx = arena };
	struct rego_errors errors = { .arena = arena };
	struct ast_module *module;

	if (parse_module(arena, "rest.rego", text, REGO_V1, &module, &errors) != OK)
		return NULL;
	for (size_t i = 0; i < module->n_rules; i++)
		for (struct ast_rule *rule = module->rules[i];
		    rule != NULL && !rule->is_default; rule = rule->else_rule) {
			struct ast_term **given = rule->head.contains ?
			    &rule->head.key : &rule->head.value;

			ast_walk_body(&visitor, &rule->body);
			*given = ast_copy_term(arena, *given);
			ast_walk_term(&visitor, *given);
			loosen(arena, *given);
		}
	return module;
}

static void
loosen_answer(struct arena *arena, struct partial_answer *answer)
{
	struct ast_module *module;
	struct buf text = { 0 };

	for (size_t i = 0; i < answer->queries.n; i++) {
		struct str *query = &answer->queries.items[i];

		module = query->len == 0 ? NULL : loosen_module(arena, str_from_c(
		    arena_printf(arena, BODY_BEGIN STR_FMT "}\n", STR_ARG(*query))));
		if (module == NULL)
			continue;
		partial_write_body(&module->rules[0]->body, "", &text);
		partial_mend_escapes(&text);
		*query = keep(arena, &text);
	}
	for (size_t i = 0; i < answer->modules.n; i++) {
		struct buf *own = &answer->modules.items[i].text;

		module = loosen_module(arena, keep(arena, own));
		if (module != NULL)
			print_module(module, own);
		partial_mend_escapes(own);
	}
}

static MUST_CHECK enum err
read_answer(struct arena *arena, const struct partial_answer *answer,
    struct tool_rest *ret, struct rego_errors *errors)
{
	enum err e = OK;

	for (size_t i = 0; i < answer->queries.n && e == OK; i++)
		e = read_query(arena, answer->queries.items[i],
		    &answer->bodies.items[i], &ret->queries, errors);
	for (size_t i = 0; i < answer->modules.n && e == OK; i++)
		e = read_module(arena, buf_str(&answer->modules.items[i].text),
		    &ret->modules, errors);
	return e;
}

enum err
tool_rest(const struct rego_query *query,
    const struct tool_unknowns *how, const struct rego_eval *eval,
    struct arena *arena, struct tool_rest *ret, struct rego_errors *errors)
{
	static const char *const input = "input";
	struct partial_how known = { .eval = *eval,
		.n_unknowns = how->refs != NULL ? how->n_refs : 1,
		.n_whole = how->n_whole,
		.for_now = how->for_now,
		.bare = how->bare,
		.inlines = !how->shallow,
		.enumerates = true };
	struct rego_errors unsaid = { .arena = arena };
	struct partial_answer answer;
	enum err e = read_refs(arena, how->refs != NULL ? how->refs : &input,
	    known.n_unknowns, &known.unknowns, errors);

	if (e == OK)
		e = read_refs(arena, how->whole, how->n_whole, &known.whole,
		    errors);
	if (e == OK)
		e = rego_query_rest(query, &known, arena, &answer, errors);
	if (e != OK)
		return e;
	*ret = (struct tool_rest){ .unknowns = known.unknowns,
		.n_unknowns = known.n_unknowns, .crowded = answer.crowded };
	if (!how->bare && !is_well_typed(&answer))
		loosen_answer(arena, &answer);
	e = read_answer(arena, &answer, ret, &unsaid);
	partial_answer_fini(&answer);
	if (e == OK)
		return OK;
	rego_error_add(errors, REGO_EVAL_INTERNAL, NULL, "what is left of the query "
	    "cannot be written: %s", unsaid.list.items[0].text);
	return ERR_UNSUPPORTED;
}

/* -- writing ---------------------------------------------------------------------- */

static void
write_parts(const struct rest_parts *parts, const char *name, struct buf *out)
{
	if (parts->list.n == 0)
		return;
	buf_printf(out, "%s\"%s\":[", out->data[out->len - 1] == '{' ? "" : ",",
	    name);
	for (size_t i = 0; i < parts->list.n; i++) {
		buf_add_c(out, i > 0 ? "," : "");
		buf_add_str(out, parts->list.items[i].json);
	}
	buf_add_byte(out, ']');
}

void
tool_rest_json(const struct tool_rest *rest, const char *modules,
    struct buf *out)
{
	buf_add_byte(out, '{');
	write_parts(&rest->queries, "queries", out);
	write_parts(&rest->modules, modules, out);
	buf_add_byte(out, '}');
}

void
tool_rest_source(const struct tool_rest *rest, struct buf *out)
{
	for (size_t i = 0; i < rest->queries.list.n; i++)
		buf_printf(out, "# Query %zu\n" STR_FMT "%s\n", i + 1,
		    STR_ARG(rest->queries.list.items[i].text),
		    rest->queries.list.items[i].text.len > 0 ? "\n" : "");
	for (size_t i = 0; i < rest->modules.list.n; i++)
		buf_printf(out, "# Module %zu\n" STR_FMT, i + 1,
		    STR_ARG(rest->modules.list.items[i].text));
}

/* A row for each line, with tabs as blanks. */
static void
add_rows(struct table *table, const char *kind, const struct rest_parts *parts)
{
	struct table_column *columns = table->columns.items;

	for (size_t i = 0; i < parts->list.n; i++) {
		struct str name = str_from_c(arena_printf(table->arena,
		    "%s %zu", kind, i + 1));
		struct str rest = parts->list.items[i].text;

		do {
			ptrdiff_t end = str_find(rest, STR("\n"), 0);
			size_t len = end < 0 ? rest.len : (size_t)end;
			size_t tabs = 0;

			while (tabs < len && rest.p[tabs] == '\t')
				tabs++;
			table_fill(table, &columns[0], name);
			table_fill(table, &columns[1],
			    str_from_c(arena_printf(table->arena, "%*s%.*s",
				(int)(4 * tabs), "", (int)(len - tabs),
				len > 0 ? rest.p + tabs : "")));
			len += end >= 0;
			rest = str_from(rest.p + len, rest.len - len);
			name = (struct str){ 0 };
		} while (rest.len > 0);
	}
}

void
tool_rest_table(const struct tool_rest *rest, struct arena *arena,
    struct buf *out)
{
	struct table table = { .arena = arena, .ruled = true };

	if (rest->queries.list.n == 0) {
		buf_add_c(out, "undefined\n");
		return;
	}
	table_column(&table, (struct str){ 0 });
	table_column(&table, (struct str){ 0 });
	add_rows(&table, "Query", &rest->queries);
	add_rows(&table, "Support", &rest->modules);
	table_print(&table, out);
}
