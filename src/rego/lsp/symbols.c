/* Builds the symbol index from parsed modules. Nothing is compiled, so an error
 * in one module does not affect the others. All variables with one name in a
 * rule count as one symbol, even in different closures. */
#include "rego/lsp/symbols.h"

#include <stdlib.h>

#include "rego/builtin/builtin.h"
#include "rego/syntax/parse.h"
#include "rego/syntax/print.h"
#include "rego/syntax/visit.h"

struct indexer {
	struct symbol_index *names;
	struct arena *arena;
	struct map rules; /* set of rule path prefixes, such as "data.authz.allow" */
	const struct symbol_file *file;
	const struct ast_rule *rule; /* NULL outside of rules */
	struct map declared; /* the rule's variables: name -> declaring term */
	uint32_t n; /* sequence number of the current rule */
};

/* -- paths ------------------------------------------------------------------ */

/* Appends a part to a path: data.a and "b" give data.a.b. */
static struct str
path_with(struct arena *arena, struct str path, struct str part)
{
	struct buf text = { 0 };

	buf_add_str(&text, path);
	if (print_is_name(part)) {
		buf_add_byte(&text, '.');
		buf_add_str(&text, part);
	} else {
		buf_add_byte(&text, '[');
		value_to_rego(value_string(part), &text);
		buf_add_byte(&text, ']');
	}
	return buf_move(arena, &text);
}

static bool
is_name_part(const struct ast_term *term)
{
	return term->kind == TERM_SCALAR && term->scalar.tag == VALUE_STRING;
}

/* Formats the constant prefix of a ref. The head is omitted if it is not a variable. */
static struct str
constant_path(struct arena *arena, const struct ast_list *ref)
{
	struct str path = ref->items[0]->kind == TERM_VAR ? ref->items[0]->var : STR("");

	for (size_t i = 1; i < ref->n && is_name_part(ref->items[i]); i++)
		path = path_with(arena, path, value_str(ref->items[i]->scalar));
	return path;
}

/* -- occurrences -- */

static void
record(struct indexer *r, const struct ast_loc *loc, enum symbol_kind kind, struct str key,
    bool defines)
{
	struct symbol_occurrence occurrence = { .file = r->file->file,
		.offset = loc->offset,
		.len = loc->text.len,
		.row = loc->row,
		.col = loc->col,
		.kind = kind,
		.defines = defines,
		.key = key };

	if (loc->row == 0 || loc->text.len == 0)
		return; /* The parser generated this term. */
	if (loc->text.p[0] == '"' || loc->text.p[0] == '`')
		occurrence.quoted = true;
	if (r->rule != NULL)
		occurrence.rule = r->rule->loc.text;
	avec_push(r->arena, &r->names->list, occurrence);
}

static void
record_local(struct indexer *r, const struct ast_term *var)
{
	struct str key;

	if (var->var.len == 0 || var->var.p[0] == '$')
		return; /* a wildcard */
	key = str_from_c(arena_printf(r->arena, "%s:%u:" STR_FMT, r->file->file, r->n,
	    STR_ARG(var->var)));
	record(r, var->loc, SYMBOL_LOCAL, key, map_get(&r->declared, var->var) == var);
}

/* Resolves a name that is not a local variable to a path. Returns "" if it is
 * unknown. */
static struct str
resolve_name(struct indexer *r, struct str name, bool *ret_alias)
{
	struct str path;

	*ret_alias = false;
	if (str_eq_c(name, "data") || str_eq_c(name, "input"))
		return name;
	for (size_t i = 0; i < r->file->aliases.n; i++)
		if (str_eq(r->file->aliases.items[i].name, name)) {
			*ret_alias = true;
			return r->file->aliases.items[i].path;
		}
	path = path_with(r->arena, r->file->package, name);
	return map_has(&r->rules, path) ? path : STR("");
}

/* Records the head of a ref. In `import data.a as b`, b is a separate symbol. */
static void
record_head(struct indexer *r, const struct ast_term *var, struct str path, bool alias)
{
	struct str end = str_from(path.p + path.len - MIN(path.len, var->var.len),
	    MIN(path.len, var->var.len));

	if (alias && !str_eq(end, var->var))
		record(r, var->loc, SYMBOL_ALIAS,
		    str_from_c(arena_printf(r->arena, "%s:" STR_FMT, r->file->file,
			STR_ARG(var->var))),
		    false);
	else
		record(r, var->loc, SYMBOL_PATH, path, false);
}

/* Returns true if the ref names a builtin, and records it unless it was written
 * as an operator, such as `==` for equal. */
static bool
record_builtin(struct indexer *r, const struct ast_term *ref)
{
	struct str name = constant_path(r->arena, &ref->list);

	if (builtin_find(name) == NULL)
		return false;
	if (str_eq(name, ref->loc->text))
		record(r, ref->loc, SYMBOL_BUILTIN, name, false);
	return true;
}

static void
record_parts(struct indexer *r, const struct ast_list *ref, struct str path, bool defines)
{
	for (size_t i = 1; i < ref->n && is_name_part(ref->items[i]); i++) {
		path = path_with(r->arena, path, value_str(ref->items[i]->scalar));
		record(r, ref->items[i]->loc, SYMBOL_PATH, path, defines);
	}
}

static bool
visit_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct indexer *r = visitor->ctx;
	struct ast_term *head = term;
	struct str path = STR("");
	bool alias = false;

	if (term->kind == TERM_REF)
		head = term->list.items[0];
	if (head->kind != TERM_VAR)
		return false;
	if (!map_has(&r->declared, head->var))
		path = resolve_name(r, head->var, &alias);
	/* A rule or import shadows a builtin of the same name, but not an operator. */
	if (term->kind == TERM_REF && (path.len == 0 || !str_eq(head->loc->text, head->var)) &&
	    record_builtin(r, term))
		return true;
	if (path.len == 0)
		record_local(r, head);
	else
		record_head(r, head, path, alias);
	if (term->kind == TERM_REF) {
		struct ast_list rest = { term->list.items + 1, term->list.n - 1 };

		if (path.len > 0)
			record_parts(r, &term->list, path, false);
		ast_walk_list(visitor, &rest);
	}
	return true;
}

/* -- variable declarations -- */

static bool
declare(struct ast_visitor *visitor, struct ast_term *term)
{
	struct indexer *r = visitor->ctx;

	if (term->kind == TERM_VAR && !map_has(&r->declared, term->var))
		(void)map_put(&r->declared, term->var, term);
	return term->kind == TERM_REF || term->kind == TERM_CALL;
}

static bool
find_declarations(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct ast_visitor inner = { .term = declare, .ctx = visitor->ctx };
	struct buf name = { 0 };

	if (expr->kind == EXPR_SOME) {
		for (size_t i = 0; i < expr->symbols.n; i++) {
			struct ast_term *symbol = expr->symbols.items[i];
			struct ast_list in = { symbol->list.items + 1, symbol->list.n - 2 };

			if (symbol->kind == TERM_CALL && symbol->list.n > 2)
				ast_walk_list(&inner, &in);
			else
				ast_walk_term(&inner, symbol);
		}
	} else if (expr->kind == EXPR_EVERY) {
		if (expr->every->key != NULL)
			ast_walk_term(&inner, expr->every->key);
		ast_walk_term(&inner, expr->every->value);
	} else if (expr->kind == EXPR_CALL && expr->call.n == 3) {
		print_term(expr->call.items[0], &name);
		if (str_eq_c(buf_str(&name), "assign"))
			ast_walk_term(&inner, expr->call.items[1]);
		buf_fini(&name);
	}
	return false;
}

static void
read_rule(struct indexer *r, struct ast_rule *rule)
{
	struct ast_visitor declarations = { .expr = find_declarations, .ctx = r };
	struct ast_visitor args = { .term = declare, .ctx = r };
	struct ast_visitor uses = { .term = visit_term, .ctx = r };
	const struct ast_list *ref = &rule->head.ref->list;
	struct str path;

	r->rule = rule;
	r->n++;
	for (struct ast_rule *at = rule; at != NULL; at = at->else_rule) {
		ast_walk_list(&args, &at->head.args);
		ast_walk_rule(&declarations, at);
	}
	path = path_with(r->arena, r->file->package, ref->items[0]->var);
	record(r, ref->items[0]->loc, SYMBOL_PATH, path, true);
	record_parts(r, ref, path, true);
	for (struct ast_rule *at = rule; at != NULL; at = at->else_rule) {
		for (size_t i = 1; i < at->head.ref->list.n; i++)
			ast_walk_term(&uses, at->head.ref->list.items[i]);
		ast_walk_list(&uses, &at->head.args);
		if (at->head.key != NULL)
			ast_walk_term(&uses, at->head.key);
		if (at->head.value != NULL)
			ast_walk_term(&uses, at->head.value);
		ast_walk_body(&uses, &at->body);
	}
	map_fini(&r->declared);
	r->declared = (struct map){ 0 };
	r->rule = NULL;
}

/* -- modules ---------------------------------------------------------------- */

static void
read_file(struct indexer *r, const struct ast_module *module)
{
	struct symbol_file file = { .file = module->file,
		.package = constant_path(r->arena, &module->package->list) };

	for (size_t i = 0; i < module->n_imports; i++) {
		const struct ast_import *import = &module->imports[i];
		const struct ast_list *ref = &import->path->list;
		struct symbol_alias alias = { import->alias, constant_path(r->arena, ref) };

		if (!ast_is_var(ref->items[0], "data") && !ast_is_var(ref->items[0], "input"))
			continue;
		if (alias.name.len == 0)
			alias.name = ref->n > 1 ? value_str(ref->items[ref->n - 1]->scalar) :
						  ref->items[0]->var;
		avec_push(r->arena, &file.aliases, alias);
	}
	avec_push(r->arena, &r->names->files, file);
	for (size_t i = 0; i < module->n_rules; i++) {
		const struct ast_term *head = module->rules[i]->head.ref->list.items[0];

		(void)map_put(&r->rules, path_with(r->arena, file.package, head->var),
		    module->rules[i]);
	}
}

static void
read_module(struct indexer *r, const struct ast_module *module)
{
	const struct ast_list *package = &module->package->list;
	struct str path = STR("data");

	for (size_t i = 1; i < package->n; i++) {
		path = path_with(r->arena, path, value_str(package->items[i]->scalar));
		record(r, package->items[i]->loc, SYMBOL_PATH, path, i + 1 == package->n);
	}
	for (size_t i = 0; i < module->n_imports; i++) {
		const struct ast_import *import = &module->imports[i];
		const struct ast_list *ref = &import->path->list;

		if (!ast_is_var(ref->items[0], "data") && !ast_is_var(ref->items[0], "input"))
			continue;
		record_parts(r, ref, ref->items[0]->var, false);
		if (import->alias.len > 0)
			record(r, &import->alias_loc, SYMBOL_ALIAS,
			    str_from_c(arena_printf(r->arena, "%s:" STR_FMT, module->file,
				STR_ARG(import->alias))),
			    true);
	}
	for (size_t i = 0; i < module->n_rules; i++)
		read_rule(r, module->rules[i]);
}

static int
occurrence_cmp(const void *a, const void *b)
{
	const struct symbol_occurrence *x = a, *y = b;
	int order = strcmp(x->file, y->file);

	if (order != 0)
		return order;
	if (x->offset != y->offset)
		return x->offset < y->offset ? -1 : 1;
	return (int)y->defines - (int)x->defines;
}

/* Sorts the occurrences and removes duplicates, which arise because some terms
 * appear twice in a parsed head. */
static void
sort_occurrences(struct symbol_index *names)
{
	size_t n = 0;

	if (names->list.n > 1)
		qsort(names->list.items, names->list.n, sizeof(*names->list.items), occurrence_cmp);
	for (size_t i = 0; i < names->list.n; i++) {
		const struct symbol_occurrence *occurrence = &names->list.items[i];

		if (n == 0 || names->list.items[n - 1].offset != occurrence->offset ||
		    strcmp(names->list.items[n - 1].file, occurrence->file) != 0)
			names->list.items[n++] = *occurrence;
	}
	names->list.n = n;
}

void
symbol_index_build(struct arena *arena, const struct rego_source *sources, size_t n,
    struct symbol_index *ret)
{
	struct indexer r = { .names = ret, .arena = arena };
	struct ast_module **modules = arena_array(arena, n, sizeof(*modules));
	struct rego_errors errors = { .arena = arena };
	size_t parsed = 0;

	*ret = (struct symbol_index){ .arena = arena };
	for (size_t i = 0; i < n; i++)
		if (parse_module(arena, sources[i].file, sources[i].text, sources[i].version,
			&modules[parsed], &errors) == OK)
			parsed++;
	for (size_t i = 0; i < parsed; i++)
		read_file(&r, modules[i]);
	for (size_t i = 0; i < parsed; i++) {
		r.file = &ret->files.items[i];
		read_module(&r, modules[i]);
	}
	map_fini(&r.rules);
	sort_occurrences(ret);
}

/* -- lookup -- */

const struct symbol_occurrence *
symbol_at(const struct symbol_index *names, const char *file, size_t offset)
{
	const struct symbol_occurrence *before = NULL;

	for (size_t i = 0; i < names->list.n; i++) {
		const struct symbol_occurrence *occurrence = &names->list.items[i];

		if (strcmp(occurrence->file, file) != 0 || occurrence->offset > offset)
			continue;
		if (offset < occurrence->offset + occurrence->len)
			return occurrence;
		if (offset == occurrence->offset + occurrence->len)
			before = occurrence;
	}
	return before;
}

static const struct symbol_occurrence *
find_key(const struct symbol_index *names, struct str key, bool defines)
{
	for (size_t i = 0; i < names->list.n; i++)
		if (names->list.items[i].defines >= defines &&
		    str_eq(names->list.items[i].key, key))
			return &names->list.items[i];
	return NULL;
}

const struct symbol_occurrence *
symbol_definition(const struct symbol_index *names, const struct symbol_occurrence *occurrence)
{
	const struct symbol_occurrence *found = find_key(names, occurrence->key, true);
	struct str key = occurrence->key;

	if (found != NULL || occurrence->kind == SYMBOL_BUILTIN)
		return found;
	if (occurrence->kind == SYMBOL_LOCAL)
		return find_key(names, key, false);
	while (found == NULL && key.len > 0) {
		while (key.len > 0 && key.p[key.len - 1] != '.' && key.p[key.len - 1] != '[')
			key.len--;
		key.len -= key.len > 0;
		found = find_key(names, key, true);
	}
	return found;
}
