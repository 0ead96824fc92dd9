/* Bundle optimization: partially evaluates the rules that the entry points
 * reach, and produces source edits. */
#include <stdlib.h>

#include "base/ascii.h"
#include "rego/partial/internal.h"
#include "rego/syntax/annotations.h"
#include "rego/syntax/print.h"

/* Entry points */

static bool
is_entry(const struct ast_annotations *annotations)
{
	for (size_t i = 0; i < annotations->n; i++)
		if (annotations->items[i]->entrypoint)
			return true;
	return false;
}

struct ast_list *
partial_entries(const struct plan *plan, struct arena *arena, size_t *ret_n)
{
	const struct compiled *compiled = plan->compiled;
	VEC(struct ast_list) found = { 0 };

	for (size_t i = 0; i < compiled->n_rules; i++)
		if (is_entry(&compiled->rules[i]->annotations))
			avec_push(arena, &found, compiled->rules[i]->path);
	for (size_t i = 0; i < compiled->n_modules; i++)
		if (is_entry(&compiled->modules[i]->annotations))
			avec_push(arena, &found, compiled->modules[i]->package->list);
	*ret_n = found.n;
	return found.items;
}

/* Printing */

void
partial_fix_escapes(struct buf *text)
{
	struct buf out = { 0 };

	for (const char *at = buf_cstr(text); *at != '\0'; at++) {
		int digits = at[0] != '\\' ? -1 : at[1] == 'x' ? 2 : at[1] == 'U' ? 8 : 0;
		uint32_t rune = at[1] == 'a' ? '\a' : at[1] == 'v' ? '\v' : 0;
		char bytes[UTF8_MAX];

		if (digits < 0) {
			buf_add_byte(&out, *at);
			continue;
		}
		for (int i = 0; i < digits; i++)
			rune = rune << 4 | (uint32_t)ascii_hex(at[2 + i]);
		if (digits == 0 && rune == 0)
			buf_add(&out, at, 2);
		else if (rune <= UINT16_MAX)
			buf_printf(&out, "\\u%04x", rune);
		else
			buf_add(&out, bytes, utf8_encode(rune, bytes));
		at += 1 + digits;
	}
	buf_fini(text);
	*text = out;
}

static bool
is_union(const struct ast_expr *expr)
{
	return expr->kind == EXPR_CALL && ast_is_var(expr->call.items[0]->list.items[0], "or");
}

void
partial_write_body(const struct ast_body *body, const char *indent, struct buf *out)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < body->n; i++) {
		buf_clear(&text);
		print_expr(body->exprs[i], &text);
		/* A leading minus sign would continue the previous line. */
		if (i > 0)
			buf_add_c(out, text.data[0] == '-' ? ";\n" : "\n");
		buf_add_c(out, indent);
		/* `a | b` after a brace would parse as a comprehension. */
		if (i == 0 && is_union(body->exprs[0]))
			buf_add_c(out, "true; ");
		buf_add_str(out, buf_str(&text));
	}
	buf_add_c(out, body->n > 0 ? "\n" : "");
	buf_fini(&text);
}

static void
write_case(const struct partial_case *one, struct buf *out)
{
	struct ast_head head = one->head;
	const struct ast_term *value = head.value;

	/* `p if { ... }` implies the value true. */
	if (value != NULL && value->kind == TERM_SCALAR && value->scalar.tag == VALUE_TRUE &&
	    one->body.n > 0)
		head.value = NULL;
	head.assign = true;
	print_head(&head, out);
	if (one->body.n == 0)
		return;
	if (one->body.n == 1) {
		size_t at = out->len + strlen(" if ");

		buf_add_c(out, " if ");
		print_expr(one->body.exprs[0], out);
		if (out->data[at] != '{')
			return;
		/* A brace after `if` would parse as a body. */
		out->len = at - strlen(" if ");
	}
	buf_add_c(out, " if {\n");
	partial_write_body(&one->body, "\t", out);
	buf_add_byte(out, '}');
}

void
partial_write(struct partial *p, const struct partial_cases *cases, struct buf *out)
{
	struct buf text = { 0 };
	struct var_set written = { 0 };

	for (size_t i = 0; i < cases->n; i++) {
		struct str one;

		buf_clear(&text);
		write_case(&cases->items[i], &text);
		one = str_from(arena_strndup(p->arena, text.data, text.len), text.len);
		if (var_set_has(&written, one))
			continue;
		var_set_add(p->arena, &written, one);
		buf_add_c(out, i > 0 ? "\n\n" : "");
		buf_add_str(out, one);
	}
	buf_fini(&text);
}

/* Rules */

/* Returns true if the rule is one of several bodies that share a head in the source. */
static bool
shares_head(const struct ast_rule *rule)
{
	const struct ast_module *module = rule->module;

	if (rule->loc.text.len == 0 || rule->loc.text.p[0] == '{')
		return true;
	for (size_t i = 0; i + 1 < module->n_rules; i++)
		if (module->rules[i] == rule)
			return module->rules[i + 1]->loc.text.len > 0 &&
			    module->rules[i + 1]->loc.text.p[0] == '{';
	return false;
}

/* Reasons why a residual cannot be written into a module. */
struct obstacles {
	const struct compiled *compiled;
	const struct ast_module *module;
	bool large; /* A value is too large. */
	bool name_clash; /* A name or keyword has another meaning there. */
	/* A literal has computed members or keys. Renaming variables can change
	 * which of two equal ones, such as 1 and 1.0, remains. */
	bool may_merge;
	bool number_key; /* The key became 1, where p[1.0] ran the body with 1.0. */
};

/* Returns true if a rule or an import of the module shadows the name. */
static bool
is_shadowed(const struct obstacles *o, struct str name)
{
	const struct rule_node *package = compiled_find(o->compiled, o->module->package);

	for (size_t i = 0; i < o->module->n_imports; i++) {
		const struct ast_import *import = &o->module->imports[i];
		const struct ast_list *path = &import->path->list;

		if (import->alias.len > 0 ? str_eq(import->alias, name) :
					    import->path->kind == TERM_REF && path->n > 1 &&
			    !ast_is_var(path->items[0], "future") &&
			    value_eq(path->items[path->n - 1]->scalar, value_string(name)))
			return true;
	}
	return package != NULL && rule_node_child(package, value_string(name)) != NULL;
}

static bool
find_in_term(struct ast_visitor *visitor, struct ast_term *term)
{
	struct obstacles *o = visitor->ctx;

	o->large = o->large ||
	    (term->kind == TERM_SCALAR && term->loc == &ast_no_location &&
		partial_is_large(term->scalar));
	o->may_merge |= term->kind == TERM_SET && term->list.n > 1 &&
	    (!term_is_ground(term) || !partial_is_plain(term));
	for (size_t i = 0; term->kind == TERM_OBJECT && i < term->object.n; i++)
		o->may_merge |= term->object.n > 1 &&
		    term->object.pairs[i].key->kind != TERM_SCALAR;
	o->name_clash |= term->kind == TERM_VAR && !var_is_root(term->var) &&
	    is_shadowed(o, term->var);
	return false;
}

static bool
find_in_expr(struct ast_visitor *visitor, struct ast_expr *expr)
{
	struct obstacles *o = visitor->ctx;

	o->name_clash |= expr->kind == EXPR_NOT_BODY && !o->module->not_keyword;
	return false;
}

/* Solves a rule. It may use more intermediate branches than final bodies. */
static struct obstacles
solve_rule(struct partial *p, const struct ast_rule *rule, struct partial_cases *ret)
{
	struct obstacles o = { p->plan->compiled, rule->module };
	struct ast_visitor visitor = { .term = find_in_term, .expr = find_in_expr, .ctx = &o };

	p->folded = false;
	*ret = partial_solve(p, &rule->head, &rule->body, PARTIAL_BRANCHES_MAX);
	if (ret->n > PARTIAL_BODIES_MAX) {
		p->folded = false;
		*ret = partial_solve(p, &rule->head, &rule->body, PARTIAL_BODIES_MAX);
	}
	for (size_t i = 0; i < ret->n; i++) {
		const struct ast_head *head = &ret->items[i].head;

		o.number_key |= head->key != NULL && head->key->kind == TERM_SCALAR &&
		    value_is_number(head->key->scalar) && rule->head.key->kind == TERM_VAR;
		ast_walk_term(&visitor, head->value != NULL ? head->value : head->key);
		ast_walk_body(&visitor, &ret->items[i].body);
	}
	return o;
}

/* A search for lookups by the key of a partial rule. */
struct key_lookup {
	struct partial *p;
	struct var_set keys;
	bool converts;
};

static bool
find_key_lookup(struct ast_visitor *visitor, struct ast_term *term)
{
	struct key_lookup *k = visitor->ctx;

	for (size_t i = 1; term->kind == TERM_REF && i < term->list.n; i++)
		k->converts |= term->list.items[i]->kind == TERM_VAR &&
		    var_set_has(&k->keys, term->list.items[i]->var) &&
		    partial_lookup_converts(k->p, &term->list, i);
	return k->converts;
}

/* Returns true if the rule holds for keys that it does not enumerate. With
 * `p contains x if data.a[x]`, p[42] holds if data.a has the key "42". */
static bool
converts_key(struct partial *p, const struct ast_rule *rule)
{
	struct key_lookup k = { p };
	struct ast_body body = rule->body;

	vars_collect_list(p->arena, &k.keys, 0, &rule->head.ref->list, 1);
	if (rule->head.key != NULL)
		vars_collect_term(p->arena, &k.keys, 0, rule->head.key);
	ast_walk_body(&(struct ast_visitor){ .term = find_key_lookup, .ctx = &k }, &body);
	return k.converts;
}

/* Returns true if making the rule's value constant could enable an early exit
 * that skips an error in another rule of the same document. */
static bool
may_hide_conflict(struct partial *p, const struct ast_rule *rule)
{
	const struct ast_term path = ast_ref_from_list(rule->path);
	const struct rule_node *node = compiled_find(p->plan->compiled, &path);

	return rule->head.value != NULL && !term_is_ground(rule->head.value) && node != NULL &&
	    node->n_rules > 1 &&
	    (!partial_spend(p, node->n_rules * PARTIAL_STEP_FUEL) ||
		partial_bodies_may_conflict(p, node));
}

static void
edit_rule(struct partial *p, const struct ast_rule *rule, struct partial_edits *ret)
{
	struct partial_edit edit = { .file = rule->module->file,
		.path = &rule->path,
		.start = rule->loc.offset,
		.end = rule->loc.offset + rule->loc.text.len };
	struct partial_cases cases;
	struct obstacles o;
	struct buf text = { 0 };

	if (rule->is_default || rule->else_rule != NULL || rule->synthetic ||
	    rule->module->version == REGO_V0 || shares_head(rule) || may_hide_conflict(p, rule) ||
	    converts_key(p, rule))
		return;
	p->may_conflict = false;
	rule = partial_fresh_rule(p, rule);
	o = solve_rule(p, rule, &cases);
	if (o.large) {
		p->only_small = true;
		o = solve_rule(p, rule, &cases);
		p->only_small = false;
	}
	/* A rule without solutions must stay, because others refer to it and a
	 * set must be empty, not undefined. */
	if (!p->folded || cases.n == 0 || p->stopped != OK || o.name_clash || o.may_merge ||
	    o.number_key)
		return;
	/* The residual drops and reorders expressions, which could turn an error
	 * into a result. */
	if (p->may_conflict)
		return;
	partial_write(p, &cases, &text);
	partial_fix_escapes(&text);
	edit.text = buf_move(p->arena, &text);
	avec_push(p->arena, &ret->list, edit);
}

static int
edit_cmp(const void *a, const void *b)
{
	const struct partial_edit *x = a, *y = b;
	int order = strcmp(x->file, y->file);

	return order != 0 ? order : (x->start > y->start) - (x->start < y->start);
}

void
partial_rules(const struct plan *plan, const struct partial_options *options,
    const struct ast_list *entries, size_t n_entries, struct arena *arena,
    struct partial_edits *ret)
{
	struct partial p;
	struct partial_rules rules;

	partial_init(&p, plan, options, NULL, arena);
	rules = partial_reachable_rules(&p, entries, n_entries, NULL);
	*ret = (struct partial_edits){ 0 };
	for (size_t i = 0; i < rules.n; i++)
		edit_rule(&p, rules.items[i], ret);
	partial_fini(&p);
	if (ret->list.n > 1)
		qsort(ret->list.items, ret->list.n, sizeof(*ret->list.items), edit_cmp);
}
