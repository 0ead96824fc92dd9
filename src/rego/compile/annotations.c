/* Indexes METADATA annotations and folds calls of rego.metadata into constants:
 *
 *   x := rego.metadata.rule()  becomes  __local0__ = {...}; x = __local0__ */
#include "rego/compile/annotations.h"

#include <stdlib.h>

#include "rego/compile/internal.h"
#include "rego/syntax/print.h"

/* Annotation index */

/* Returns the lookup key for the first `n` parts of a path. */
static struct str
path_key(struct arena *arena, const struct ast_list *path, size_t n)
{
	struct buf key = { 0 };

	print_key(&(struct ast_list){ path->items, n }, &key);
	return buf_move(arena, &key);
}

static int
entry_cmp(const void *a, const void *b)
{
	const struct annotation_entry *x = a, *y = b;

	return str_cmp(x->path, y->path);
}

static void
map_to_sorted_list(struct arena *arena, struct map *map, struct annotation_list *ret)
{
	const struct map_entry *entry;
	size_t at = 0;

	ret->items = arena_array(arena, map->n, sizeof(*ret->items));
	while ((entry = map_next(map, &at)) != NULL)
		ret->items[ret->n++] = (struct annotation_entry){ entry->key, entry->data };
	if (ret->n > 0)
		qsort(ret->items, ret->n, sizeof(*ret->items), entry_cmp);
	map_fini(map);
}

static void
add_to_maps(struct arena *arena, struct map *packages, struct map *paths, struct ast_annotation *a,
    struct rego_errors *errors)
{
	struct map *map = a->scope == SCOPE_PACKAGE ? packages : paths;
	const struct ast_annotation *other;
	struct str path;

	if (a->scope == SCOPE_RULE)
		return;
	path = path_key(arena, &a->path, a->path.n);
	other = map_get(map, path);
	if (other == NULL)
		map_put(map, path, a);
	else
		rego_error_add(errors, REGO_TYPE, &a->loc, "%s annotation redeclared: %s:%u",
		    ast_scope_name(a->scope), other->loc.file, other->loc.row);
}

/* Indexes the parsed annotations of the modules in `arena`. Reports an error
 * for two annotations of the same scope on one path. */
static void
annotation_set_build(struct arena *arena, struct ast_module *const *modules, size_t n,
    struct annotation_set *ret, struct rego_errors *errors)
{
	struct map packages = { 0 }, paths = { 0 };

	*ret = (struct annotation_set){ 0 };
	for (size_t m = 0; m < n; m++)
		for (size_t i = 0; i < modules[m]->annotations.n; i++)
			add_to_maps(arena, &packages, &paths, modules[m]->annotations.items[i],
			    errors);
	map_to_sorted_list(arena, &packages, &ret->packages);
	map_to_sorted_list(arena, &paths, &ret->paths);
}

/* Returns the annotation at the first `n` parts of the path, or NULL. */
static struct ast_annotation *
find(const struct annotation_list *list, const struct ast_list *path, size_t n)
{
	struct annotation_entry key, *found;
	struct buf text = { 0 };

	if (list->n == 0)
		return NULL;
	print_key(&(struct ast_list){ path->items, n }, &text);
	key.path = buf_str(&text);
	found = bsearch(&key, list->items, list->n, sizeof(key), entry_cmp);
	buf_fini(&text);
	return found == NULL ? NULL : found->annotation;
}

const struct ast_annotation *
annotation_find_package(const struct annotation_set *set, const struct ast_list *path)
{
	return find(&set->packages, path, path->n);
}

const struct ast_annotation *
annotation_find_document(const struct annotation_set *set, const struct ast_list *path)
{
	return find(&set->paths, path, path->n);
}

struct ast_annotations
annotation_find_subpackages(struct arena *arena, const struct annotation_set *set,
    const struct ast_list *path)
{
	struct ast_annotations list = { 0 };

	if (set->paths.n == 0)
		return list;
	list.items = arena_array(arena, path->n, sizeof(*list.items));
	for (size_t n = 1; n <= path->n; n++) {
		struct ast_annotation *a = find(&set->paths, path, n);

		if (a != NULL)
			list.items[list.n++] = a;
	}
	return list;
}

static void
add_link(struct annotation_chain *chain, const struct ast_annotation *a)
{
	if (a != NULL)
		chain->items[chain->n++] = (struct annotation_link){ a->path, a };
}

struct annotation_chain
annotation_chain(struct arena *arena, const struct annotation_set *set, const struct ast_rule *rule)
{
	struct ast_list path = annotation_rule_path(arena, rule);
	const struct ast_list *package = &rule->module->package->list;
	struct ast_annotations enclosing = annotation_find_subpackages(arena, set, package);
	struct annotation_chain chain = { 0 };

	chain.items = arena_array(arena, rule->own_annotations.n + enclosing.n + 3,
	    sizeof(*chain.items));
	for (size_t i = rule->own_annotations.n; i > 0; i--)
		add_link(&chain, rule->own_annotations.items[i - 1]);
	if (chain.n == 0)
		chain.items[chain.n++] = (struct annotation_link){ path, NULL };
	add_link(&chain, annotation_find_document(set, &path));
	add_link(&chain, annotation_find_package(set, package));
	for (size_t i = enclosing.n; i > 0; i--)
		add_link(&chain, enclosing.items[i - 1]);
	return chain;
}

/* Compiler stages */

enum call_kind { CALL_CHAIN, CALL_RULE, CALL__COUNT };
static const char *const call_names[CALL__COUNT] = { "rego.metadata.chain", "rego.metadata.rule" };

/* The metadata calls of a rule and the variables that replace them. */
struct calls {
	struct compiler *c;
	const struct ast_expr *first[CALL__COUNT];
	struct str var[CALL__COUNT];
};

static bool
is_call(struct calls *calls, const struct ast_expr *expr, enum call_kind kind)
{
	const struct ast_list *op;
	struct str name;

	if (expr->kind != EXPR_CALL || expr->call.items[0]->kind != TERM_REF)
		return false;
	op = &expr->call.items[0]->list;
	if (op->n != 3 || op->items[0]->kind != TERM_VAR || !str_eq_c(op->items[0]->var, "rego"))
		return false;
	name = operator_name(calls->c->temp, expr->call.items[0]);
	return str_eq_c(name, call_names[kind]) &&
	    builtin_find_in(&calls->c->compiled->custom_builtins, name) != NULL;
}

static bool
record_call(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct calls *calls = visitor->ctx;

	for (enum call_kind k = 0; k < CALL__COUNT; k++)
		if (calls->first[k] == NULL && is_call(calls, expr, k))
			calls->first[k] = expr;
	return false;
}

static bool
has_calls(const struct calls *calls)
{
	return calls->first[CALL_CHAIN] != NULL || calls->first[CALL_RULE] != NULL;
}

/* Replaces a call with `out = var`, or with `var` if it has no output operand. */
static bool
replace_call(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct calls *calls = visitor->ctx;
	struct compiler *c = calls->c;

	for (enum call_kind k = 0; k < CALL__COUNT; k++) {
		struct ast_term *var;
		const struct ast_loc *loc = expr->loc;

		if (!is_call(calls, expr, k))
			continue;
		var = make_var(c, calls->var[k], loc);
		*expr = expr->call.n > 1 ? *expr_eq(c, expr->call.items[1], var, loc) :
					   *expr_of_term(c, var);
		expr->generated = true;
		return true;
	}
	return false;
}

/* Converts a value to a term. The YAML depth limit bounds the recursion. */
static struct ast_term *
value_to_term(struct compiler *c, struct value v, const struct ast_loc *loc)
{
	struct ast_term *term = make_true(c, loc);

	term->scalar = v;
	term->is_constant = v.tag == VALUE_ARRAY || v.tag == VALUE_OBJECT;
	if (v.tag == VALUE_ARRAY) {
		term->kind = TERM_ARRAY;
		term->list.n = v.len;
		term->list.items = arena_array(c->arena, v.len, sizeof(*term->list.items));
		for (size_t i = 0; i < v.len; i++)
			term->list.items[i] = value_to_term(c, v.items[i], loc);
	} else if (v.tag == VALUE_OBJECT) {
		term->kind = TERM_OBJECT;
		term->object.n = v.len;
		term->object.pairs = arena_array(c->arena, v.len, sizeof(*term->object.pairs));
		for (size_t i = 0; i < v.len; i++)
			term->object.pairs[i] = (struct ast_pair){
				value_to_term(c, v.pairs[i].key, loc),
				value_to_term(c, v.pairs[i].val, loc),
			};
	}
	return term;
}

static struct value
chain_value(struct compiler *c, const struct ast_rule *rule)
{
	struct annotation_chain chain = annotation_chain(c->arena, &c->compiled->annotations, rule);
	struct value *items = arena_array(c->arena, chain.n, sizeof(*items));

	for (size_t i = 0; i < chain.n; i++) {
		const struct annotation_link *link = &chain.items[i];
		struct value_pair *pairs = arena_array(c->arena, 2, sizeof(*pairs));
		size_t n = 0;

		pairs[n++] = (struct value_pair){ value_string_c("path"),
			annotation_path(c->arena, &link->path, 1) };
		if (link->annotation != NULL)
			pairs[n++] = (struct value_pair){
				value_string_c("annotations"),
				annotation_value(c->arena, link->annotation),
			};
		items[i] = value_object_from(pairs, n);
	}
	return value_array(items, chain.n);
}

/* Returns the rule's first annotation as a value. */
static struct value
rule_value(struct compiler *c, const struct ast_rule *rule)
{
	if (rule->own_annotations.n == 0)
		return value_object_from(NULL, 0);
	return annotation_value(c->arena, rule->own_annotations.items[0]);
}

static void
rewrite_rule(struct compiler *c, struct ast_rule *rule)
{
	struct calls calls = { .c = c };
	struct ast_visitor find = { .expr = record_call, .ctx = &calls };
	struct ast_visitor replace = { .expr = replace_call, .ctx = &calls };
	struct exprs out = { 0 };

	ast_walk_rule(&find, rule);
	for (enum call_kind k = 0; k < CALL__COUNT; k++) {
		struct ast_expr *eq;

		if (calls.first[k] == NULL)
			continue;
		eq = expr_capture(c,
		    value_to_term(c, k == CALL_CHAIN ? chain_value(c, rule) : rule_value(c, rule),
			calls.first[k]->loc));
		calls.var[k] = eq->call.items[1]->var;
		exprs_add(c, &out, eq);
	}
	if (!has_calls(&calls))
		return;
	ast_walk_rule(&replace, rule);
	for (size_t i = 0; i < rule->body.n; i++)
		exprs_add(c, &out, rule->body.exprs[i]);
	body_set(c, &rule->body, &out);
}

void
stage_annotations(struct compiler *c)
{
	struct compiled *compiled = c->compiled;
	size_t before = c->errors->list.n;

	for (size_t i = 0; i < compiled->n_modules; i++) {
		struct ast_module *module = compiled->modules[i];

		if (!ast_annotations(c->arena, module, c->errors)) {
			c->fatal = true;
			return;
		}
	}
	annotation_set_build(c->arena, compiled->modules, compiled->n_modules,
	    &compiled->annotations, c->errors);
	if (c->errors->list.n > before)
		c->fatal = true;
}

void
stage_metadata_calls(struct compiler *c, struct ast_module *module)
{
	compile_each_rule(c, module, rewrite_rule);
	arena_reset(c->temp);
}
