/* Formats the residual of partial evaluation. Both the text and the JSON AST
 * are derived from the source that the partial evaluator generates, which
 * guarantees that the output parses. */
#include "rego/tool/partial_residual.h"

#include "rego/compile/compile.h"
#include "rego/format/format.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/ast_dump.h"
#include "rego/syntax/visit.h"
#include "rego/tool/text_table.h"

/* A query is wrapped in a rule for parsing and formatting. */
#define BODY_BEGIN "package rest\n\nrest if {\n"

[[nodiscard]] static enum err
parse_and_format(struct arena *arena, struct str text, struct buf *out,
    struct ast_module **ret_module, struct rego_errors *errors)
{
	const struct format_options options = { .oldest = REGO_V1, .newest = REGO_V1 };
	struct rego_errors internal_errors = { .arena = arena };
	enum err e = parse_module(arena, "rest.rego", text, REGO_V1, ret_module, errors);

	/* The formatter rejects builtins that exist only in Rego v0. Keep such
	 * text unformatted. */
	if (format_source(arena, "rest.rego", text, REGO_V1, &options, out, &internal_errors) != OK)
		buf_add_str(out, text);
	if (e == OK)
		ast_sort_module(arena, *ret_module);
	return e;
}

/* Strips the wrapper rule and one level of indentation from a formatted query. */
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
	return buf_move(arena, &out);
}

[[nodiscard]] static enum err
read_query(struct arena *arena, struct str query, struct residual_parts *ret,
    struct rego_errors *errors)
{
	struct residual_part part = { .json = STR("[]") };
	struct buf text = { 0 }, formatted = { 0 }, json = { 0 };
	struct ast_module *module;
	enum err e = OK;

	buf_printf(&text, BODY_BEGIN STR_FMT "}\n", STR_ARG(query));
	if (query.len > 0)
		e = parse_and_format(arena, buf_move(arena, &text), &formatted, &module, errors);
	if (e == OK && query.len > 0) {
		part.text = unwrap(arena, buf_str(&formatted));
		ast_dump_json_body(&module->rules[0]->body, &json);
		part.json = buf_move(arena, &json);
	}
	buf_fini(&text);
	buf_fini(&formatted);
	if (e == OK)
		avec_push(arena, &ret->list, part);
	return e;
}

[[nodiscard]] static enum err
read_module(struct arena *arena, struct str source, struct residual_parts *ret,
    struct rego_errors *errors)
{
	const struct ast_dump_options plain = { .no_comments = true };
	struct residual_part part;
	struct buf formatted = { 0 }, json = { 0 };
	struct ast_module *module;
	enum err e = parse_and_format(arena, source, &formatted, &module, errors);

	if (e == OK) {
		(void)ast_dump_json(module, &plain, &json);
		part.text = buf_move(arena, &formatted);
		part.json = buf_move(arena, &json);
		avec_push(arena, &ret->list, part);
	}
	buf_fini(&formatted);
	return e;
}

[[nodiscard]] static enum err
read_refs(struct arena *arena, const char *const *texts, size_t n, const struct ast_list **ret,
    struct rego_errors *errors)
{
	struct ast_list *refs = arena_array(arena, n, sizeof(*refs));

	for (size_t i = 0; i < n; i++) {
		struct ast_term *term;
		enum err e = parse_term_text(arena, str_from_c(texts[i]), &term, errors);

		if (e != OK)
			return e;
		refs[i] = (struct ast_list){ 0 };
		if (term->kind == TERM_VAR)
			refs[i] = (struct ast_list){ arena_memdup(arena, &term, sizeof(term)), 1 };
		else if (term->kind == TERM_REF)
			refs[i] = term->list;
		if (refs[i].n > 0 &&
		    (ast_is_var(refs[i].items[0], "input") || ast_is_var(refs[i].items[0], "data")))
			continue;
		rego_error_add(errors, REGO_PARSE, NULL,
		    "%s is not a ref into input or data, such as input.user", texts[i]);
		return ERR_INVAL;
	}
	*ret = refs;
	return OK;
}

/* Compiles the residual. The file names sort the queries after the support modules. */
[[nodiscard]] static enum err
compile_residual(const struct partial_result *result, struct rego_errors *errors)
{
	static const struct rego_options options = { .partial = true };
	struct arena *arena = errors->arena;
	size_t n = result->modules.n + 1;
	struct ast_module **modules = arena_array(arena, n, sizeof(*modules));
	struct compiled *compiled;
	struct buf queries = { 0 };
	enum err e = OK;

	for (size_t i = 0; i < result->modules.n && e == OK; i++)
		e = parse_module(arena, arena_printf(arena, "module%09zu.rego", i),
		    buf_str(&result->modules.items[i].text), REGO_V1, &modules[i], errors);
	buf_add_c(&queries, "package rest\n");
	for (size_t i = 0; i < result->queries.n; i++)
		if (result->queries.items[i].len > 0)
			buf_printf(&queries, "rest if {\n" STR_FMT "}\n",
			    STR_ARG(result->queries.items[i]));
	if (e == OK)
		e = parse_module(arena, "queries.rego", buf_move(arena, &queries), REGO_V1,
		    &modules[n - 1], errors);
	buf_fini(&queries);
	return e == OK ? compile_modules(arena, modules, n, &options, &compiled, errors) : e;
}

/* Returns true if the residual passes the type checker. Constants have replaced
 * documents of any type, so the checker may reject an expression that can never
 * be true. Functions that the residual calls need not be defined in it. */
static bool
is_well_typed(const struct partial_result *result)
{
	struct rego_errors errors = { .arena = arena_new() };
	enum err e = compile_residual(result, &errors);

	arena_free(errors.arena);
	return e == OK;
}

/* Hides the type of a constant or call C from the type checker by rewriting it
 * to object.get({"": C}, "", null). */
static void
erase_type(struct arena *arena, struct ast_term *term)
{
	struct rego_errors errors = { .arena = arena };
	struct ast_term *call;
	struct value v;

	if (term->kind != TERM_CALL && term_to_value(arena, term, &v) != OK)
		return;
	MUST(parse_term_text(arena, STR("object.get({\"\": 0}, \"\", null)"), &call, &errors) ==
	    OK);
	*call->list.items[1]->object.pairs[0].val = *term;
	*term = *call;
}

static void
erase_operand_types(struct ast_visitor *visitor, const struct ast_list *call)
{
	for (size_t i = 1; i < call->n; i++) {
		ast_walk_term(visitor, call->items[i]);
		erase_type(visitor->ctx, call->items[i]);
	}
}

static bool
erase_term_types(struct ast_visitor *visitor, struct ast_term *term)
{
	if (term->kind == TERM_CALL) {
		erase_operand_types(visitor, &term->list);
	} else if (term->kind == TERM_REF) {
		ast_walk_children(visitor, term);
		erase_type(visitor->ctx, term->list.items[0]);
	}
	return term->kind == TERM_CALL || term->kind == TERM_REF;
}

static bool
erase_expr_types(struct ast_visitor *visitor, struct ast_expr *expr)
{
	if (expr->kind == EXPR_CALL)
		erase_operand_types(visitor, &expr->call);
	return expr->kind == EXPR_CALL;
}

/* Parses a module and erases the types of its operands and rule values. Returns
 * NULL if it does not parse. */
static struct ast_module *
erase_module_types(struct arena *arena, struct str text)
{
	struct ast_visitor visitor = {
		.term = erase_term_types, .expr = erase_expr_types, .ctx = arena
	};
	struct rego_errors errors = { .arena = arena };
	struct ast_module *module;

	if (parse_module(arena, "rest.rego", text, REGO_V1, &module, &errors) != OK)
		return NULL;
	for (size_t i = 0; i < module->n_rules; i++)
		for (struct ast_rule *rule = module->rules[i]; rule != NULL && !rule->is_default;
		    rule = rule->else_rule) {
			struct ast_term **output = rule->head.contains ? &rule->head.key :
									 &rule->head.value;

			ast_walk_body(&visitor, &rule->body);
			*output = ast_copy_term(arena, *output);
			ast_walk_term(&visitor, *output);
			erase_type(arena, *output);
		}
	return module;
}

static void
erase_residual_types(struct arena *arena, struct partial_result *result)
{
	struct ast_module *module;
	struct buf text = { 0 };

	for (size_t i = 0; i < result->queries.n; i++) {
		struct str *query = &result->queries.items[i];

		module = query->len == 0 ?
		    NULL :
		    erase_module_types(arena,
			str_from_c(arena_printf(arena, BODY_BEGIN STR_FMT "}\n", STR_ARG(*query))));
		if (module == NULL)
			continue;
		partial_write_body(&module->rules[0]->body, "", &text);
		partial_fix_escapes(&text);
		*query = buf_move(arena, &text);
	}
	for (size_t i = 0; i < result->modules.n; i++) {
		struct buf *source = &result->modules.items[i].text;

		module = erase_module_types(arena, buf_move(arena, source));
		if (module != NULL)
			print_module(module, source);
		partial_fix_escapes(source);
	}
}

[[nodiscard]] static enum err
read_residual(struct arena *arena, const struct partial_result *result, struct tool_residual *ret,
    struct rego_errors *errors)
{
	enum err e = OK;

	for (size_t i = 0; i < result->queries.n && e == OK; i++)
		e = read_query(arena, result->queries.items[i], &ret->queries, errors);
	for (size_t i = 0; i < result->modules.n && e == OK; i++)
		e = read_module(arena, buf_str(&result->modules.items[i].text), &ret->modules,
		    errors);
	return e;
}

enum err
tool_partial_eval(const struct rego_query *query, const struct tool_unknowns *options,
    const struct rego_eval *eval, struct arena *arena, struct tool_residual *ret,
    struct rego_errors *errors)
{
	static const char *const input = "input";
	struct partial_options partial = { .eval = *eval,
		.n_unknowns = options->refs != NULL ? options->n_refs : 1,
		.n_preserved = options->n_no_inline,
		.eval_nondeterministic = options->nondeterministic,
		.inlines = !options->shallow,
		.enumerates = true };
	struct rego_errors internal_errors = { .arena = arena };
	struct partial_result result;
	enum err e = read_refs(arena, options->refs != NULL ? options->refs : &input,
	    partial.n_unknowns, &partial.unknowns, errors);

	if (e == OK)
		e = read_refs(arena, options->no_inline, options->n_no_inline, &partial.preserved,
		    errors);
	if (e == OK)
		e = rego_query_partial_eval(query, &partial, arena, &result, errors);
	if (e != OK)
		return e;
	*ret = (struct tool_residual){ 0 };
	if (!is_well_typed(&result))
		erase_residual_types(arena, &result);
	e = read_residual(arena, &result, ret, &internal_errors);
	partial_result_fini(&result);
	if (e == OK)
		return OK;
	rego_error_add(errors, REGO_EVAL_INTERNAL, NULL, "cannot write the residual query: %s",
	    internal_errors.list.items[0].text);
	return ERR_UNSUPPORTED;
}

/* -- output -- */

static void
write_parts(const struct residual_parts *parts, const char *name, struct buf *out)
{
	if (parts->list.n == 0)
		return;
	buf_printf(out, "%s\"%s\":[", out->data[out->len - 1] == '{' ? "" : ",", name);
	for (size_t i = 0; i < parts->list.n; i++) {
		buf_add_c(out, i > 0 ? "," : "");
		buf_add_str(out, parts->list.items[i].json);
	}
	buf_add_byte(out, ']');
}

void
tool_residual_json(const struct tool_residual *residual, const char *modules, struct buf *out)
{
	buf_add_byte(out, '{');
	write_parts(&residual->queries, "queries", out);
	write_parts(&residual->modules, modules, out);
	buf_add_byte(out, '}');
}

void
tool_residual_source(const struct tool_residual *residual, struct buf *out)
{
	for (size_t i = 0; i < residual->queries.list.n; i++)
		buf_printf(out, "# Query %zu\n" STR_FMT "%s\n", i + 1,
		    STR_ARG(residual->queries.list.items[i].text),
		    residual->queries.list.items[i].text.len > 0 ? "\n" : "");
	for (size_t i = 0; i < residual->modules.list.n; i++)
		buf_printf(out, "# Module %zu\n" STR_FMT, i + 1,
		    STR_ARG(residual->modules.list.items[i].text));
}

/* Adds one table row per source line, expanding leading tabs. */
static void
add_rows(struct table *table, const char *kind, const struct residual_parts *parts)
{
	struct table_column *columns = table->columns.items;

	for (size_t i = 0; i < parts->list.n; i++) {
		struct str name = str_from_c(arena_printf(table->arena, "%s %zu", kind, i + 1));
		struct str rest = parts->list.items[i].text;

		do {
			ptrdiff_t end = str_find(rest, STR("\n"), 0);
			size_t len = end < 0 ? rest.len : (size_t)end;
			size_t tabs = 0;

			while (tabs < len && rest.p[tabs] == '\t')
				tabs++;
			table_cell_in(table, &columns[0], name);
			table_cell_in(table, &columns[1],
			    str_from_c(arena_printf(table->arena, "%*s%.*s", (int)(4 * tabs), "",
				(int)(len - tabs), len > 0 ? rest.p + tabs : "")));
			len += end >= 0;
			rest = str_from(rest.p + len, rest.len - len);
			name = (struct str){ 0 };
		} while (rest.len > 0);
	}
}

void
tool_residual_table(const struct tool_residual *residual, struct arena *arena, struct buf *out)
{
	struct table table = { .arena = arena, .row_separators = true };

	if (residual->queries.list.n == 0) {
		buf_add_c(out, "undefined\n");
		return;
	}
	table_column(&table, (struct str){ 0 });
	table_column(&table, (struct str){ 0 });
	add_rows(&table, "Query", &residual->queries);
	add_rows(&table, "Support", &residual->modules);
	table_print(&table, out);
}
