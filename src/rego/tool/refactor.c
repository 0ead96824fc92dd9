/* Renames packages and refs. Each module is parsed twice, because the compiler
 * rewrites the tree that it checks and the formatter needs the original. */
#include "rego/tool/refactor.h"

#include "rego/compile/compile.h"
#include "rego/format/format.h"
#include "rego/syntax/ast_compare.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"

struct mover {
	struct arena *arena;
	const struct tool_mapping *mappings;
	size_t n_mappings;
	struct rego_errors *errors;
	bool failed;
};

/* -- mappings ------------------------------------------------------------- */

static const struct ast_term *
root_var_to_ref(struct arena *arena, struct ast_term *term)
{
	struct ast_term *ref;

	if (term->kind != TERM_VAR ||
	    (!str_eq_c(term->var, "data") && !str_eq_c(term->var, "input")))
		return term;
	ref = ast_new_term(arena, TERM_REF);
	ref->list.items = arena_memdup(arena, &term, sizeof(term));
	ref->list.n = 1;
	return ref;
}

enum err
tool_mapping_read(struct arena *arena, const char *text,
    struct tool_mapping *ret, const char **ret_error)
{
	struct rego_errors errors = { .arena = arena };
	struct str object = str_from_c(arena_printf(arena, "{%s}", text));
	struct ast_term *term;
	struct buf out = { 0 };

	if (parse_term_text(arena, object, &term, &errors) != OK) {
		buf_printf(&out, "failed to parse mapping: failed to parse "
		    "term: %s", errors.list.n == 1 ? "1 error occurred: " : "");
		rego_errors_format(&errors, &out);
		while (out.len > 0 && out.data[out.len - 1] == '\n')
			out.len--;
		*ret_error = arena_printf(arena, STR_FMT " (2)",
		    STR_ARG(buf_str(&out)));
		buf_fini(&out);
		return ERR_INVAL;
	}
	*ret_error = "expected mapping of the form <from>:<to> (2)";
	if (term->kind != TERM_OBJECT || term->object.n != 1)
		return ERR_INVAL;
	ret->from = root_var_to_ref(arena, term->object.pairs[0].key);
	ret->to = root_var_to_ref(arena, term->object.pairs[0].val);
	return OK;
}

/* -- refs ----------------------------------------------------------------- */

static bool
begins_with(const struct ast_list *ref, const struct ast_list *prefix)
{
	for (size_t i = 0; i < prefix->n; i++)
		if (i >= ref->n ||
		    ast_term_cmp(ref->items[i], prefix->items[i]) != 0)
			return false;
	return true;
}

/* Returns the parts before the first one that is not constant. */
static struct ast_list
constant_prefix(const struct ast_list *ref)
{
	struct ast_list prefix = { ref->items, 1 };

	while (prefix.n < ref->n && ref->items[prefix.n]->kind == TERM_SCALAR)
		prefix.n++;
	return prefix;
}

static void
replace(struct mover *m, struct ast_list *ref, size_t n,
    const struct ast_list *by)
{
	struct ast_list new = { .n = by->n + ref->n - n };

	new.items = arena_array(m->arena, new.n, sizeof(*new.items));
	for (size_t i = 0; i < by->n; i++) {
		new.items[i] = ast_copy_term(m->arena, by->items[i]);
		new.items[i]->loc = ref->items[0]->loc;
	}
	for (size_t i = n; i < ref->n; i++)
		new.items[by->n + i - n] = ref->items[i];
	*ref = new;
}

static void
report_short_prefix(struct mover *m, const struct ast_term *ref,
    const struct ast_list *prefix)
{
	const struct ast_term short_ref = ast_ref_from_list(*prefix);
	struct buf whole = { 0 }, part = { 0 };

	print_term(ref, &whole);
	print_term(&short_ref, &part);
	rego_error_add(m->errors, REGO_OK,
	    ref->list.items[ref->list.n - 1]->loc, "cannot rewrite `%s`: "
	    "constant prefix `%s` of `%s` is too short", buf_cstr(&whole),
	    buf_cstr(&part), buf_cstr(&whole));
	buf_fini(&whole);
	buf_fini(&part);
	m->failed = true;
}

static bool
move_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct mover *m = visitor->ctx;

	if (term->kind != TERM_REF || m->failed)
		return m->failed;
	for (size_t i = 0; i < m->n_mappings; i++) {
		const struct ast_list *from = &m->mappings[i].from->list;
		struct ast_list prefix = constant_prefix(&term->list);

		if (begins_with(&term->list, from)) {
			replace(m, &term->list, from->n,
			    &m->mappings[i].to->list);
			return false;
		}
		if (begins_with(from, &prefix)) {
			report_short_prefix(m, term, &prefix);
			return true;
		}
	}
	return false;
}

static void
move_module(struct mover *m, struct ast_module *module)
{
	struct ast_visitor visitor = { .term = move_term, .ctx = m };

	ast_walk_term(&visitor, module->package);
	for (size_t i = 0; i < module->n_imports; i++)
		ast_walk_term(&visitor, module->imports[i].path);
	for (size_t i = 0; i < module->n_rules; i++) {
		struct ast_rule *rule = module->rules[i];

		for (; rule != NULL; rule = rule->else_rule)
			ast_walk_rule(&visitor, rule);
	}
}

/* -- modules -------------------------------------------------------------- */

static enum err
read_modules(struct mover *m, const struct rego_source *sources, size_t n,
    struct ast_module **modules)
{
	enum err result = OK;

	for (size_t i = 0; i < n; i++)
		if (parse_module(m->arena, sources[i].file, sources[i].text,
		    sources[i].version, &modules[i], m->errors) != OK)
			result = ERR_SYNTAX;
	return result;
}

static enum err
check_mappings(struct mover *m)
{
	for (size_t i = 0; i < m->n_mappings; i++) {
		const struct ast_term *ends[] = { m->mappings[i].from,
			m->mappings[i].to };

		for (size_t k = 0; k < ARRAY_LEN(ends); k++) {
			struct buf text = { 0 };

			if (ends[k]->kind == TERM_REF)
				continue;
			print_term(ends[k], &text);
			rego_error_add(m->errors, REGO_OK, NULL,
			    "expected ref but got %s", buf_cstr(&text));
			buf_fini(&text);
			return ERR_SYNTAX;
		}
	}
	return OK;
}

static enum err
format_modules(struct mover *m, const struct rego_source *sources, size_t n,
    struct ast_module **modules, struct str *ret_texts)
{
	enum err e = read_modules(m, sources, n, modules);

	for (size_t i = 0; i < n && e == OK; i++) {
		const struct format_options options = {
			.oldest = sources[i].version,
			.newest = sources[i].version,
		};
		struct buf text = { 0 };

		move_module(m, modules[i]);
		e = format_module(m->arena, modules[i], &options, &text,
		    m->errors);
		ret_texts[i] = str_from(arena_strndup(m->arena, text.data,
					    text.len), text.len);
		buf_fini(&text);
	}
	return e;
}

enum err
tool_move(const struct rego_source *sources, size_t n,
    const struct tool_mapping *mappings, size_t n_mappings,
    struct str *ret_texts, bool *ret_loading, struct rego_errors *errors)
{
	static const struct rego_options options = { .print = true,
		.host = true };
	struct mover m = { errors->arena, mappings, n_mappings, errors, false };
	struct ast_module **modules = arena_array(m.arena, n, sizeof(*modules));
	struct compiled *compiled;
	enum err e = read_modules(&m, sources, n, modules);

	*ret_loading = e != OK;
	if (e == OK && n > 0)
		e = check_mappings(&m);
	for (size_t i = 0; i < n && e == OK && !m.failed; i++)
		move_module(&m, modules[i]);
	if (m.failed)
		e = ERR_SYNTAX;
	if (e == OK)
		e = compile_modules(m.arena, modules, n, &options, &compiled,
		    errors);
	if (e == OK)
		e = format_modules(&m, sources, n, modules, ret_texts);
	return e;
}
