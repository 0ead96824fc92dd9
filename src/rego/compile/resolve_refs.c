/* Name resolution: expands imports and rule names to absolute refs, and rejects
 * shadowing. */
#include "rego/compile/internal.h"

/* Declared variables */

/* Adds the variables that an expression declares. Declarations inside terms
 * stay local to those terms. */
static void
declared_by(struct arena *arena, const struct ast_expr *expr, struct var_set *set)
{
	switch (expr->kind) {
	case EXPR_CALL:
		if (expr_is_assign(expr))
			vars_collect_term(arena, set, 0, expr->call.items[1]);
		break;
	case EXPR_SOME:
		for (size_t i = 0; i < expr->symbols.n; i++) {
			const struct ast_term *symbol = expr->symbols.items[i];

			if (symbol->kind == TERM_VAR) {
				vars_collect_term(arena, set, 0, symbol);
				continue;
			}
			for (size_t a = 1; a + 1 < symbol->list.n; a++)
				vars_collect_term(arena, set, 0, symbol->list.items[a]);
		}
		break;
	case EXPR_EVERY:
		declared_vars(arena, &expr->every->body, set);
		break;
	case EXPR_NOT_BODY:
		declared_vars(arena, &expr->body, set);
		break;
	case EXPR_AND:
	case EXPR_OR:
		for (size_t i = 0; i < expr->logic.n; i++)
			declared_vars(arena, &expr->logic.operands[i].body, set);
		break;
	case EXPR_TERM:
		break;
	}
}

void
declared_vars(struct arena *arena, const struct ast_body *body, struct var_set *set)
{
	for (size_t i = 0; i < body->n; i++)
		declared_by(arena, body->exprs[i], set);
}

/* Resolution */

struct global {
	const struct ast_list *ref; /* An import's path, or NULL for a rule. */
	struct str rule; /* The name of a rule in this package. */
	bool used;
};

struct resolve {
	struct compiler *c;
	const struct var_set *names; /* The names of the package's rules. */
	struct var_set imports; /* Import names, parallel to `list`. */
	struct global *list;
	struct global own; /* The most recently found rule. */
	struct local_scope *ignore; /* The innermost scope. */
	const struct ast_rule *rule;
};

/* A scope of local declarations, which shadow imports and rules. */
struct local_scope {
	struct var_set vars;
	struct local_scope *outer;
};

static void resolve_term(struct resolve *r, struct ast_term *term);
static void resolve_body(struct resolve *r, struct ast_body *body);

static struct global *
find_name(struct resolve *r, struct str var)
{
	const struct var_entry *e = var_set_get(&r->imports, var);

	if (e == NULL && !var_set_has(r->names, var))
		return NULL;
	for (struct local_scope *i = r->ignore; i != NULL; i = i->outer) {
		if (var_set_has(&i->vars, var))
			return NULL;
	}
	if (e != NULL)
		return &r->list[e - r->imports.entries];
	r->own = (struct global){ .rule = var };
	return &r->own;
}

/* Returns the global's path followed by `tail`. All refs to a package or an
 * import share its terms, so those terms carry the location of the last use.
 * OPA reports errors in such refs at that location. */
static struct ast_list
global_path(struct resolve *r, const struct global *global, const struct ast_loc *loc,
    struct ast_term *const *tail, size_t n_tail)
{
	struct compiler *c = r->c;
	const struct ast_list *base = global->ref;
	bool is_rule = base == NULL;
	struct ast_list path;
	size_t n;

	if (is_rule)
		base = &c->module->package->list;
	n = base->n + is_rule;
	path.n = n + n_tail;
	path.items = arena_array(c->arena, path.n, sizeof(path.items[0]));
	for (size_t i = 0; i < base->n; i++) {
		path.items[i] = base->items[i];
		path.items[i]->loc = loc;
	}
	if (is_rule)
		path.items[base->n] = make_string(c, global->rule, loc);
	for (size_t i = 0; i < n_tail; i++)
		path.items[n + i] = tail[i];
	return path;
}

static void
resolve_var(struct resolve *r, struct ast_term *term)
{
	struct global *global = find_name(r, term->var);

	if (global == NULL)
		return;
	global->used = true;
	term->list = global_path(r, global, term->loc, NULL, 0);
	term->kind = TERM_REF;
}

static void
resolve_ref(struct resolve *r, struct ast_term *term)
{
	struct ast_term *head = term->list.items[0];
	struct global *global;

	for (size_t i = 1; i < term->list.n; i++)
		resolve_term(r, term->list.items[i]);
	if (head->kind != TERM_VAR) {
		resolve_term(r, head);
		return;
	}
	global = find_name(r, head->var);
	if (global == NULL)
		return;
	global->used = true;
	term->list = global_path(r, global, head->loc, term->list.items + 1, term->list.n - 1);
}

static void
resolve_list(struct resolve *r, const struct ast_list *list)
{
	for (size_t i = 0; i < list->n; i++)
		resolve_term(r, list->items[i]);
}

static void
resolve_comp(struct resolve *r, struct ast_comp *comp)
{
	struct local_scope scope = { .outer = r->ignore };

	declared_vars(r->c->scratch, &comp->body, &scope.vars);
	r->ignore = &scope;
	if (comp->key != NULL)
		resolve_term(r, comp->key);
	resolve_term(r, comp->term);
	resolve_body(r, &comp->body);
	r->ignore = scope.outer;
}

static void
flag_void_call(struct compiler *c, const struct ast_term *operator)
{
	const struct builtin *builtin = compile_builtin(c, operator);

	if (builtin != NULL && (builtin->flags & BUILTIN_VOID))
		compile_set_flags(c, HAS_VOID);
}

static void
resolve_term(struct resolve *r, struct ast_term *term)
{
	if (term->is_constant)
		return;
	switch (term->kind) {
	case TERM_SCALAR:
		break;
	case TERM_VAR:
		resolve_var(r, term);
		break;
	case TERM_REF:
		resolve_ref(r, term);
		break;
	case TERM_ARRAY:
	case TERM_SET:
		resolve_list(r, &term->list);
		break;
	case TERM_CALL:
		resolve_list(r, &term->list);
		flag_void_call(r->c, term->list.items[0]);
		break;
	case TERM_OBJECT:
		for (size_t i = 0; i < term->object.n; i++) {
			resolve_term(r, term->object.pairs[i].key);
			resolve_term(r, term->object.pairs[i].val);
		}
		break;
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		resolve_comp(r, term->comp);
		break;
	case TERM_TEMPLATE:
		resolve_body(r, &term->parts);
		break;
	}
}

static void
resolve_every(struct resolve *r, struct ast_every *every)
{
	struct local_scope scope = { .outer = r->ignore };

	if (every->key != NULL)
		vars_collect_term(r->c->scratch, &scope.vars, 0, every->key);
	vars_collect_term(r->c->scratch, &scope.vars, 0, every->value);
	r->ignore = &scope;
	resolve_term(r, every->domain);
	resolve_body(r, &every->body);
	r->ignore = scope.outer;
}

static void
resolve_expr(struct resolve *r, struct ast_expr *expr)
{
	switch (expr->kind) {
	case EXPR_TERM:
		resolve_term(r, expr->term);
		break;
	case EXPR_CALL:
		resolve_list(r, &expr->call);
		if (expr_is_assign(expr) && term_is_root_doc(expr->call.items[1]))
			compile_set_flags(r->c, HAS_OVERRIDE);
		break;
	case EXPR_SOME:
		if (expr->symbols.items[0]->kind == TERM_CALL)
			resolve_list(r, &expr->symbols.items[0]->list);
		break;
	case EXPR_EVERY:
		resolve_every(r, expr->every);
		break;
	case EXPR_NOT_BODY:
		resolve_body(r, &expr->body);
		break;
	case EXPR_AND:
	case EXPR_OR:
		for (size_t i = 0; i < expr->logic.n; i++)
			resolve_body(r, &expr->logic.operands[i].body);
		break;
	}
	for (size_t i = 0; i < expr->n_with; i++) {
		resolve_term(r, expr->with[i].target);
		resolve_term(r, expr->with[i].value);
	}
}

static void
resolve_body(struct resolve *r, struct ast_body *body)
{
	for (size_t i = 0; i < body->n; i++)
		resolve_expr(r, body->exprs[i]);
}

/* Collects argument variables. Object keys and sets in patterns declare none. */
static bool
argument_vars(struct ast_visitor *visitor, struct ast_term *term)
{
	struct resolve *r = visitor->ctx;

	switch (term->kind) {
	case TERM_VAR:
		(void)var_set_add(r->c->scratch, &r->ignore->vars, term->var);
		return true;
	case TERM_OBJECT:
		for (size_t i = 0; i < term->object.n; i++)
			ast_walk_term(visitor, term->object.pairs[i].val);
		return true;
	case TERM_SET:
	case TERM_CALL:
	case TERM_ARRAY_COMP:
	case TERM_SET_COMP:
	case TERM_OBJECT_COMP:
		return true;
	case TERM_REF:
		if (!term_is_root_doc(term) || r->c->fatal)
			return false;
		compile_error(r->c, REGO_COMPILE, &r->rule->loc,
		    "args must not shadow " STR_FMT " (use a different variable name)",
		    STR_ARG(term->list.items[0]->var));
		return true;
	case TERM_SCALAR:
	case TERM_ARRAY:
	case TERM_TEMPLATE:
		break;
	}
	return false;
}

static void
resolve_rule(struct resolve *r, struct ast_rule *rule)
{
	struct ast_head *head = &rule->head;
	struct local_scope scope = { 0 };
	struct ast_visitor visitor = { .term = argument_vars, .ctx = r };

	r->ignore = &scope;
	r->rule = rule;
	ast_walk_list(&visitor, &head->args);
	declared_vars(r->c->scratch, &rule->body, &scope.vars);
	for (size_t i = 1; i < head->ref->list.n; i++)
		resolve_term(r, head->ref->list.items[i]);
	if (head->key != NULL)
		resolve_term(r, head->key);
	if (head->value != NULL)
		resolve_term(r, head->value);
	resolve_body(r, &rule->body);
	r->ignore = NULL;
}

static struct str
import_name(const struct ast_import *import)
{
	const struct ast_list *path = &import->path->list;
	const struct ast_term *last;

	if (import->alias.len > 0)
		return import->alias;
	if (import->path->kind == TERM_VAR)
		return import->path->var;
	last = path->items[path->n - 1];
	if (last->kind == TERM_VAR)
		return last->var;
	return last->scalar.tag == VALUE_STRING ? value_str(last->scalar) : (struct str){ 0 };
}

static bool
import_is_language(const struct ast_import *import)
{
	struct str root;

	if (import->path->kind != TERM_REF)
		return false;
	root = import->path->list.items[0]->var;
	return str_eq(root, STR("future")) || str_eq(root, STR("rego"));
}

static void
add_names(struct arena *arena, const struct ast_module *module, struct var_set *names)
{
	for (size_t i = 0; i < module->n_rules; i++)
		(void)var_set_add(arena, names, module->rules[i]->head.ref->list.items[0]->var);
}

/* Returns, for each module, the rule names of its package across all modules. */
static const struct var_set **
collect_packages(struct compiler *c, struct arena *arena)
{
	const struct compiled *compiled = c->compiled;
	struct var_set packages = { 0 }; /* Keyed by package path. */
	const struct var_set **names = arena_array(arena, compiled->n_modules, sizeof(*names));

	for (size_t m = 0; m < compiled->n_modules; m++) {
		const struct ast_module *module = compiled->modules[m];
		struct var_entry *package = var_set_add(arena, &packages,
		    str_from_c(ref_text(c, module->package)));

		if (package->data == NULL)
			package->data = arena_zalloc(arena, sizeof(struct var_set));
		add_names(arena, module, package->data);
		names[m] = package->data;
	}
	return names;
}

static void
collect_imports(struct resolve *r, struct ast_module *module)
{
	r->list = arena_array(r->c->arena, module->n_imports, sizeof(r->list[0]));
	for (size_t i = 0; i < module->n_imports; i++) {
		struct ast_import *import = &module->imports[i];
		size_t at;

		if (import_is_language(import))
			continue;
		if (import->path->kind == TERM_VAR)
			root_var_to_ref(r->c, import->path);
		at = (size_t)(var_set_add(r->c->arena, &r->imports, import_name(import)) -
		    r->imports.entries);
		r->list[at] = (struct global){ .ref = &import->path->list };
	}
}

static const char *
import_text(struct compiler *c, const struct ast_import *import)
{
	return arena_printf(c->arena, "import %s%s" STR_FMT, ref_text(c, import->path),
	    import->alias.len > 0 ? " as " : "", STR_ARG(import->alias));
}

static void
report_unused_imports(struct resolve *r, struct ast_module *module)
{
	for (size_t i = 0; i < module->n_imports; i++) {
		const struct ast_import *import = &module->imports[i];
		const struct var_entry *e;

		if (import_is_language(import))
			continue;
		e = var_set_get(&r->imports, import_name(import));
		if (e != NULL && !r->list[e - r->imports.entries].used)
			compile_error_nonfatal(r->c, REGO_COMPILE, &import->loc, "%s unused",
			    import_text(r->c, import));
	}
}

static void
resolve_chain(struct compiler *c, struct ast_rule *rule, void *ctx)
{
	UNUSED(c);
	for (; rule != NULL; rule = rule->else_rule)
		resolve_rule(ctx, rule);
}

static void
resolve_module(struct compiler *c, struct ast_module *module, const struct var_set *names)
{
	struct resolve r = { .c = c, .names = names };

	collect_imports(&r, module);
	compile_each_chain(c, module, resolve_chain, &r);
	if (c->options->strict)
		report_unused_imports(&r, module);
}

void
stage_resolve_refs(struct compiler *c)
{
	struct arena *arena = arena_new();
	const struct var_set **names = collect_packages(c, arena);

	for (size_t m = 0; m < c->compiled->n_modules; m++) {
		c->module = c->compiled->modules[m];
		resolve_module(c, c->module, names[m]);
	}
	c->module = NULL;
	arena_free(arena);
}

void
resolve_query(struct compiler *c, struct ast_body *body)
{
	const struct compiled *compiled = c->compiled;
	struct var_set names = { 0 };
	struct resolve r = { .c = c, .names = &names };
	struct local_scope scope = { 0 };

	for (size_t m = 0; m < compiled->n_modules; m++)
		if (term_eq(compiled->modules[m]->package, c->module->package))
			add_names(c->scratch, compiled->modules[m], &names);
	collect_imports(&r, c->module);
	declared_vars(c->scratch, body, &scope.vars);
	r.ignore = &scope;
	resolve_body(&r, body);
}

/* Shadowing checks */

static bool
is_strict(const struct compiler *c, const struct ast_module *module)
{
	return c->options->strict || module->version != REGO_V0;
}

void
stage_imports(struct compiler *c, struct ast_module *module)
{
	if (!is_strict(c, module))
		return;
	for (size_t i = 1; i < module->n_imports; i++) {
		struct ast_import *import = &module->imports[i];

		for (size_t j = 0; j < i; j++) {
			struct ast_import *other = &module->imports[j];

			if (!str_eq(import_name(import), import_name(other)))
				continue;
			compile_error_nonfatal(c, REGO_COMPILE, &import->loc,
			    "import must not shadow %s", import_text(c, other));
			break;
		}
	}
}

static bool
override_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct compiler *c = visitor->ctx;
	const struct ast_term *target;

	if (!expr_is_assign(expr))
		return false;
	target = expr->call.items[1];
	if (term_is_root_doc(target))
		compile_error_nonfatal(c, REGO_COMPILE, expr->loc,
		    "variables must not shadow " STR_FMT " (use a different variable name)",
		    STR_ARG(target->list.items[0]->var));
	return false;
}

void
root_overrides_body(struct compiler *c, struct ast_body *body)
{
	struct ast_visitor visitor = { .expr = override_expr, .ctx = c };

	if (c->options->strict)
		ast_walk_body(&visitor, body);
}

static void
override_rule(struct compiler *c, struct ast_rule *rule)
{
	struct ast_visitor visitor = { .expr = override_expr, .ctx = c };

	if (compile_has(c, HAS_OVERRIDE))
		ast_walk_rule(&visitor, rule);
}

void
stage_root_overrides(struct compiler *c, struct ast_module *module)
{
	if (!is_strict(c, module))
		return;
	for (size_t i = 0; i < module->n_rules; i++) {
		const struct ast_rule *rule = module->rules[i];
		const struct ast_term *name = rule->head.ref->list.items[0];

		if (name->kind == TERM_VAR && var_is_root(name->var))
			compile_error_nonfatal(c, REGO_COMPILE, &rule->loc,
			    "rules must not shadow " STR_FMT " (use a different rule name)",
			    STR_ARG(name->var));
	}
	compile_each_rule(c, module, override_rule);
}
