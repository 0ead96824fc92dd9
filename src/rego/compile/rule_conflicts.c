/* Detects conflicts between rule definitions, and between rules and packages or
 * base documents. */
#include <assert.h>

#include "rego/compile/internal.h"

enum { MIXED_RULES_MAX = 5000 }; /* Bounds the pairwise check at one node. */

struct conflict {
	struct compiler *c;
	VEC(struct ast_rule *) found;
	bool functions_only;
};

static int
path_cmp(const struct ast_list *a, const struct ast_list *b)
{
	for (size_t i = 0; i < a->n && i < b->n; i++) {
		const struct ast_term *x = a->items[i], *y = b->items[i];
		int order;

		if (x->kind != TERM_SCALAR || y->kind != TERM_SCALAR)
			order = (x->kind == TERM_VAR) - (y->kind == TERM_VAR);
		else
			order = value_cmp(x->scalar, y->scalar);
		if (order != 0)
			return order;
	}
	return a->n < b->n ? -1 : a->n > b->n;
}

static bool
is_prefix(const struct ast_list *a, const struct ast_list *b)
{
	for (size_t i = 0; i < a->n; i++) {
		if (i >= b->n || !term_eq(a->items[i], b->items[i]))
			return false;
	}
	return true;
}

/* Adds a rule to the sorted conflict list, keeping only rules whose path does
 * not extend another's. */
static void
add_conflict(struct conflict *conflict, struct ast_rule *rule)
{
	struct compiler *c = conflict->c;
	struct ast_list path = rule_path(c->scratch, rule);
	size_t at = 0, n = 0;

	for (size_t i = 0; i < conflict->found.n; i++) {
		struct ast_list other_path = rule_path(c->scratch, conflict->found.items[i]);

		if (is_prefix(&other_path, &path))
			return;
	}
	for (size_t i = 0; i < conflict->found.n; i++) {
		struct ast_list other_path = rule_path(c->scratch, conflict->found.items[i]);

		if (!is_prefix(&path, &other_path))
			conflict->found.items[n++] = conflict->found.items[i];
	}
	conflict->found.n = n;
	avec_push(c->scratch, &conflict->found, rule);
	for (at = conflict->found.n - 1; at > 0; at--) {
		struct ast_list other_path = rule_path(c->scratch, conflict->found.items[at - 1]);

		if (path_cmp(&other_path, &path) <= 0)
			break;
		conflict->found.items[at] = conflict->found.items[at - 1];
	}
	conflict->found.items[at] = rule;
}

static void
rules_below(struct conflict *conflict, const struct rule_node *node)
{
	for (size_t i = 0; i < node->n_children; i++) {
		const struct rule_node *child = node->children[i];

		for (size_t r = 0; r < child->n_rules; r++) {
			if (!conflict->functions_only || child->rules[r]->head.args.n > 0)
				add_conflict(conflict, child->rules[r]);
		}
		rules_below(conflict, child);
	}
}

static const char *
path_text(struct compiler *c, const struct ast_rule *rule)
{
	struct ast_list path = rule_path(c->scratch, rule);

	return list_text(c, &path, path.n);
}

static void
report_conflict(struct compiler *c, const struct rule_node *node, const struct conflict *conflict,
    const char *name)
{
	struct buf text = { 0 };

	for (size_t i = 0; i < conflict->found.n; i++) {
		const struct ast_rule *rule = conflict->found.items[i];

		buf_printf(&text, "\n  rule %s at %s:%u", path_text(c, rule), rule->loc.file,
		    rule->loc.row);
	}
	compile_error(c, REGO_TYPE, &node->rules[0]->loc, "rule %s conflicts with:%s", name,
	    buf_cstr(&text));
	buf_fini(&text);
}

static void
report_defaults(struct compiler *c, const struct rule_node *node, const char *name)
{
	struct buf text = { 0 };
	const struct ast_rule *first = NULL;

	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *rule = node->rules[i];

		if (!rule->is_default)
			continue;
		buf_printf(&text, "%s%s:%u", first == NULL ? "" : ", ", rule->loc.file,
		    rule->loc.row);
		if (first == NULL)
			first = rule;
	}
	assert(first != NULL);
	compile_error(c, REGO_TYPE, &first->module->package_loc,
	    "multiple default rules %s found at %s", name, buf_cstr(&text));
	buf_fini(&text);
}

/* A summary of the rules at one node. */
struct rule_summary {
	size_t complete, partial, defaults;
	bool single, multi, sets, objects_of_sets;
	bool arities_differ, any_ground, any_open;
};

static struct rule_summary
summarize_rules(const struct rule_node *node)
{
	struct rule_summary summary = { 0 };

	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *rule = node->rules[i];
		const struct ast_list *ref = &rule->head.ref->list;
		bool ground = ground_prefix(ref) == ref->n;
		bool multi = rule_kind(rule) == RULE_MULTI_VALUE;

		summary.defaults += rule->is_default;
		summary.any_ground |= ground;
		summary.any_open |= !ground;
		summary.multi |= multi;
		summary.single |= !multi;
		if (!multi && ground)
			summary.complete++;
		else
			summary.partial++;
		if (multi && ground)
			summary.sets = true;
		if (multi && !ground)
			summary.objects_of_sets = true;
		if (rule->head.args.n != node->rules[0]->head.args.n)
			summary.arities_differ = true;
	}
	return summary;
}

/* Returns true if two refs can denote the same document, that is, no part has
 * different constants. */
static bool
refs_overlap(const struct ast_list *a, const struct ast_list *b)
{
	for (size_t i = 0; i < a->n && i < b->n; i++) {
		if (term_is_ground(a->items[i]) && term_is_ground(b->items[i]) &&
		    !term_eq(a->items[i], b->items[i]))
			return false;
	}
	return true;
}

/* Returns true if a multi-value rule and a single-value rule can define the
 * same document. The check is quadratic, so it assumes a conflict above
 * MIXED_RULES_MAX rules. */
static bool
kinds_overlap(const struct rule_node *node)
{
	if (node->n_rules > MIXED_RULES_MAX)
		return true;
	for (size_t i = 0; i < node->n_rules; i++) {
		const struct ast_rule *a = node->rules[i];

		for (size_t k = i + 1; k < node->n_rules; k++) {
			const struct ast_rule *b = node->rules[k];

			if (rule_kind(a) != rule_kind(b) &&
			    refs_overlap(&a->head.ref->list, &b->head.ref->list))
				return true;
		}
	}
	return false;
}

static void
check_node(struct compiler *c, const struct rule_node *node)
{
	struct rule_summary summary = summarize_rules(node);
	struct conflict conflict = { .c = c };
	const struct ast_rule *last = node->rules[node->n_rules - 1];

	if (summary.any_ground && node->n_children > 0)
		rules_below(&conflict, node);
	if (conflict.found.n == 0 && node->n_children > 0 && summary.any_open) {
		conflict.functions_only = true;
		rules_below(&conflict, node);
	}
	if (conflict.found.n > 0)
		report_conflict(c, node, &conflict, path_text(c, last));
	else if ((summary.single && summary.multi && kinds_overlap(node)) ||
	    summary.arities_differ || (summary.complete > 0 && summary.partial > 0) ||
	    (summary.sets && summary.objects_of_sets))
		compile_error(c, REGO_TYPE, &node->rules[0]->loc, "conflicting rules %s found",
		    path_text(c, last));
	else if (summary.defaults > 1)
		report_defaults(c, node, path_text(c, last));
}

static void
check_tree(struct compiler *c, const struct rule_node *node)
{
	if (node->n_rules > 0)
		check_node(c, node);
	arena_reset(c->scratch);
	for (size_t i = 0; i < node->n_children; i++)
		check_tree(c, node->children[i]);
}

static void
report_data_conflict(struct compiler *c, const struct rule_node *node)
{
	const struct rule_node *nodes[COMPILE_PATH_MAX];
	struct buf path = { 0 };
	size_t n = 0;

	for (const struct rule_node *at = node; at->parent != NULL; at = at->parent)
		nodes[n++] = at;
	while (n > 0) {
		if (path.len > 0)
			buf_add_byte(&path, '/');
		buf_add_str(&path, value_str(nodes[--n]->key));
	}
	compile_error(c, REGO_COMPILE, &node->rules[0]->loc,
	    "conflicting rule for data path %s found", buf_cstr(&path));
	buf_fini(&path);
}

/* Reports rules that overlap `at`, the base document at the node's path. A
 * value other than an object conflicts with all rules below it. The longest
 * rule path bounds the recursion. */
static void
check_data(struct compiler *c, const struct rule_node *node, struct value at)
{
	if (!value_defined(at) || (node->parent != NULL && node->key.tag != VALUE_STRING))
		return;
	if (node->n_rules > 0)
		report_data_conflict(c, node);
	for (size_t i = 0; i < node->n_children; i++)
		check_data(c, node->children[i],
		    at.tag == VALUE_OBJECT ? value_get(at, node->children[i]->key) : at);
}

/* The modules whose package path equals a rule's path, sorted by file name. */
struct hidden_packages {
	VEC(const struct ast_module *) found;
};

static void
check_packages(struct compiler *c, const struct ast_module *module,
    const struct hidden_packages *packages)
{
	for (size_t i = 0; i < module->n_rules; i++) {
		const struct ast_rule *rule = module->rules[i];
		struct ast_list path = rule_path(c->scratch, rule);

		if (ground_prefix(&path) < path.n)
			continue;
		for (size_t m = 0; m < packages->found.n; m++) {
			const struct ast_module *other = packages->found.items[m];
			const struct ast_list *package = &other->package->list;

			if (package->n != path.n || other == module || !is_prefix(package, &path))
				continue;
			compile_error(c, REGO_TYPE, &module->package_loc,
			    "package %s conflicts with rule %s defined at %s:%u",
			    list_text(c, package, package->n) + strlen("data."),
			    ref_text(c, rule->head.ref), rule->loc.file, rule->loc.row);
		}
	}
}

void
stage_data_conflicts(struct compiler *c)
{
	if (c->options->data_last && c->errors->list.n == c->n_errors)
		check_data(c, c->compiled->root, c->options->data);
}

void
stage_rule_conflicts(struct compiler *c)
{
	const struct compiled *compiled = c->compiled;
	struct hidden_packages packages = { 0 };

	check_tree(c, compiled->root);
	if (!c->options->data_last)
		check_data(c, compiled->root, c->options->data);
	for (size_t m = 0; m < compiled->n_modules; m++) {
		const struct ast_module *module = compiled->modules[m];

		if (compile_rules_exact(c, module->package) != NULL)
			avec_push(c->arena, &packages.found, module);
	}
	for (size_t m = 0; packages.found.n > 0 && m < compiled->n_modules; m++)
		check_packages(c, compiled->modules[m], &packages);
}
