/* The state of the static check: a tree of the bundle's names, the limits, and the findings. */
#include "decision/check/internal.h"
#include "rego/syntax/visit.h"

/* The tree of names */

/* Returns the child `word` of `parent`. A missing one is added if `add` is set, or else NULL. */
static struct name_node *
find_child(struct analysis *a, struct name_node *parent, struct str word, bool add)
{
	struct buf key = { 0 };
	struct name_node *child;

	buf_add(&key, &parent, sizeof(parent));
	buf_add_str(&key, word);
	a->steps += word.len / CHECK_NAME_MAX;
	child = map_get(&a->nodes, buf_str(&key));
	if (child == NULL && add) {
		child = arena_zalloc(a->arena, sizeof(*child));
		child->word = word;
		child->parent = parent;
		avec_push(a->arena, &parent->children, child);
		map_put(&a->nodes, buf_move(a->arena, &key), child);
	}
	buf_fini(&key);
	return child;
}

struct name_node *
analysis_find_name(struct analysis *a, const struct ast_list *ref, size_t *ret_used)
{
	struct name_node *node = &a->root;
	size_t i;

	for (i = 1; i < ref->n; i++) {
		struct name_node *child = find_child(a, node, policy_ref_part(ref, i), false);

		if (child == NULL)
			break;
		node = child;
	}
	*ret_used = i;
	return node;
}

static bool
is_test(const struct ast_rule *rule)
{
	struct str name = policy_ref_part(&rule->head.ref->list, 0);

	return str_starts_with(name, STR("test_")) || str_starts_with(name, STR("todo_test_"));
}

/* Regent evaluates a bundle without these files. */
static bool
is_in_test_file(const struct ast_rule *rule)
{
	return str_ends_with(str_from_c(rule->module->file), STR("_test.rego"));
}

static void
add_rule(struct analysis *a, size_t index)
{
	const struct ast_rule *rule = rego_policy_rule_ast(a->rego, index);
	const struct ast_list *package = &rule->module->package->list;
	struct name_node *node = &a->root;

	if (is_in_test_file(rule))
		return;
	for (size_t i = 1; i < package->n; i++)
		node = find_child(a, node, policy_ref_part(package, i), true);
	node->is_package = true;
	node = find_child(a, node, policy_ref_part(&rule->head.ref->list, 0), true);
	for (const struct ast_rule *branch = rule; branch != NULL; branch = branch->else_rule) {
		struct definition *definition = arena_zalloc(a->arena, sizeof(*definition));

		*definition = (struct definition){ .ast = branch, .name = node };
		avec_push(a->arena, &node->definitions, definition);
		if (is_test(rule))
			continue;
		avec_push(a->arena, &a->definitions, definition);
		if (branch == rule)
			a->by_index[index] = definition;
	}
}

bool
definition_is_built_in(const struct definition *definition)
{
	return strcmp(definition->ast->module->file, REGO_DEFAULT_POLICY_FILE) == 0;
}

void
analysis_init(struct analysis *a, const struct rego_policy *rego)
{
	size_t n = rego_policy_n_rules(rego);

	*a = (struct analysis){ .arena = arena_new(), .rego = rego };
	a->input = input_fact(a->arena);
	a->by_index = arena_zalloc(a->arena, n * sizeof(*a->by_index));
	for (size_t i = 0; i < n; i++)
		add_rule(a, i);
}

void
analysis_fini(struct analysis *a)
{
	map_fini(&a->nodes);
	map_fini(&a->signatures);
	arena_free(a->arena);
}

bool
analysis_step(struct analysis *a)
{
	if (a->steps++ < CHECK_STEPS_MAX && a->depth < CHECK_DEPTH_MAX &&
	    arena_bytes(a->arena) < CHECK_MEMORY_MAX)
		return true;
	a->is_incomplete = true;
	return false;
}

/* References */

struct use_search {
	struct analysis *analysis;
	const struct name_node *package; /* Of the referring rule; NULL in a test. */
};

static bool
mark_use(struct ast_visitor *visitor, struct ast_term *term)
{
	const struct use_search *search = visitor->ctx;
	struct name_node *node, *package;
	size_t used;

	if (term->kind != TERM_REF || !ast_is_var(term->list.items[0], "data"))
		return false;
	node = analysis_find_name(search->analysis, &term->list, &used);
	/* The reference leaves the tree, as data.external.freeze does. */
	if (node->definitions.n == 0 && used < term->list.n &&
	    term->list.items[used]->kind == TERM_SCALAR)
		return false;
	node->uses |= search->package == NULL ? USED_BY_TEST : USED_BY_POLICY;
	package = node->definitions.n == 0 ? node : node->parent;
	package->is_shared |= search->package != NULL && search->package != package;
	return false;
}

void
analysis_find_uses(struct analysis *a)
{
	for (size_t i = 0; i < rego_policy_n_rules(a->rego); i++) {
		const struct ast_rule *rule = rego_policy_rule_ast(a->rego, i);
		struct use_search search = { .analysis = a };
		struct ast_visitor visitor = { .term = mark_use, .ctx = &search };

		if (a->by_index[i] != NULL)
			search.package = a->by_index[i]->name->parent;
		for (; rule != NULL; rule = rule->else_rule)
			ast_walk_rule(&visitor, (struct ast_rule *)rule);
	}
}

unsigned
name_uses(const struct name_node *node)
{
	unsigned uses = 0;

	for (; node != NULL; node = node->parent)
		uses |= node->uses;
	return uses;
}

/* Findings */

static void
report(struct rego_errors *list, enum rego_code code, const struct finding *finding)
{
	struct ast_loc loc = { 0 };

	if (list == NULL || list->limit_reached)
		return;
	if (finding->loc != NULL && finding->loc->file != NULL)
		loc = (struct ast_loc){ finding->loc->file, finding->loc->row, finding->loc->col };
	for (size_t i = 0; i < list->list.n && loc.file != NULL; i++) {
		const struct rego_error *other = &list->list.items[i];

		if (other->loc.file != NULL && other->loc.row == loc.row &&
		    strcmp(other->loc.file, loc.file) == 0 &&
		    strcmp(other->text, finding->text) == 0)
			return;
	}
	if (loc.file != NULL)
		loc.file = arena_strdup(list->arena, loc.file);
	rego_error_add(list, code, &loc, "%s", finding->text);
	if (finding->hint != NULL)
		rego_error_hint(list, finding->hint);
}

void
analysis_refuse(struct analysis *a, struct finding finding)
{
	a->has_error = true;
	report(a->options.errors, finding.loc == NULL ? REGO_COMPILE : REGO_TYPE, &finding);
}

void
analysis_warn(struct analysis *a, struct finding finding)
{
	report(a->options.warnings, REGO_OK, &finding);
}

const char *
analysis_suggest(struct analysis *a, struct str name)
{
	return arena_printf(a->arena, "did you mean `" STR_FMT "`?", STR_ARG(name));
}
