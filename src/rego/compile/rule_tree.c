/* The rule tree: a trie that maps `data` paths to rules, with lookups of
 * functions and builtins. */
#include "rego/compile/internal.h"

struct ast_list
rule_path(struct arena *arena, const struct ast_rule *rule)
{
	const struct ast_list *package = &rule->module->package->list;
	const struct ast_list *ref = &rule->head.ref->list;
	struct ast_list path = { .n = package->n + ref->n };

	path.items = arena_alloc_back(arena, path.n * sizeof(path.items[0]));
	for (size_t i = 0; i < package->n; i++)
		path.items[i] = package->items[i];
	for (size_t i = 0; i < ref->n; i++)
		path.items[package->n + i] = ref->items[i];
	if (ref->items[0]->kind == TERM_VAR) {
		struct ast_term *name = ast_new_term(arena, TERM_SCALAR);

		name->scalar = value_string(ref->items[0]->var);
		name->loc = ref->items[0]->loc;
		path.items[package->n] = name;
	}
	return path;
}

size_t
ground_prefix(const struct ast_list *ref)
{
	size_t n = 1;

	while (n < ref->n && term_is_scalar(ref->items[n]))
		n++;
	return n;
}

/* Returns the index of `key` among the children, or its insertion point. */
static size_t
child_position(const struct rule_node *node, struct value key, bool *found)
{
	size_t low = 0, high = node->n_children;

	*found = false;
	for (size_t mid = search_hint_index(node->hints, key, high); low < high;
	    mid = low + (high - low) / 2) {
		int order = value_key_cmp(node->children[mid]->key, key);

		if (order == 0) {
			*found = true;
			return mid;
		}
		if (order < 0)
			low = mid + 1;
		else
			high = mid;
	}
	return low;
}

const struct rule_node *
rule_node_child(const struct rule_node *node, struct value key)
{
	bool found;
	size_t at = child_position(node, key, &found);

	return found ? node->children[at] : NULL;
}

static struct rule_node *
get_or_add_child(struct compiler *c, struct rule_node *node, struct value key)
{
	bool found;
	size_t at = child_position(node, key, &found);
	struct rule_node *child, **children = node->children;

	if (found)
		return node->children[at];
	child = arena_zalloc(c->arena, sizeof(*child));
	child->key = key;
	/* Copy the key for cache locality, since every ref lookup compares it. */
	if (key.tag == VALUE_STRING && key.len > 0)
		child->key = value_string(str_from(memcpy(arena_alloc_back(c->arena, key.len),
						       key.text, key.len),
		    key.len));
	child->parent = node;
	if ((node->n_children & (node->n_children - 1)) == 0) {
		children = arena_array(c->arena, MAX(node->n_children * 2, (size_t)1),
		    sizeof(*children));
		for (size_t i = 0; i < node->n_children; i++)
			children[i] = node->children[i];
	}
	memmove(children + at + 1, children + at, (node->n_children - at) * sizeof(*children));
	children[at] = child;
	node->children = children;
	node->n_children++;
	return child;
}

static struct rule_node *
get_or_add_path(struct compiler *c, struct rule_node *node, const struct ast_list *path,
    size_t from, size_t to)
{
	for (size_t i = from; i < to; i++)
		node = get_or_add_child(c, node, path->items[i]->scalar);
	return node;
}

static void
node_add_rule(struct compiler *c, struct rule_node *node, struct ast_rule *rule)
{
	struct ast_rule **rules = node->rules;

	if ((node->n_rules & (node->n_rules - 1)) == 0) {
		rules = arena_array(c->arena, MAX(node->n_rules * 2, (size_t)1), sizeof(*rules));
		for (size_t i = 0; i < node->n_rules; i++)
			rules[i] = node->rules[i];
		node->rules = rules;
	}
	rules[node->n_rules++] = rule;
}

/* Builds the search hints. The longest rule path bounds the recursion. */
static void
build_search_hints(struct arena *arena, struct rule_node *node)
{
	enum { SLOTS_PER_CHILD = 4, HASH_BITS = 32 };
	size_t n = node->n_children;
	unsigned bits = 0;
	uint16_t *indexes;

	for (size_t i = 0; i < n; i++)
		build_search_hints(arena, node->children[i]);
	if (n < SEARCH_HINT_MIN || n > SEARCH_HINT_MAX)
		return;
	while ((size_t)1 << bits < n * SLOTS_PER_CHILD)
		bits++;
	indexes = arena_array(arena, (size_t)1 << bits, sizeof(*indexes));
	for (size_t i = 0; i < (size_t)1 << bits; i++)
		indexes[i] = (uint16_t)(n / 2);
	node->hints = (struct search_hints){ indexes, HASH_BITS - bits };
	for (size_t i = 0; i < n; i++)
		if (node->children[i]->key.tag == VALUE_STRING)
			indexes[search_hint_hash(value_str(node->children[i]->key)) >>
			    node->hints.shift] = (uint16_t)i;
}

void
stage_rule_tree(struct compiler *c)
{
	struct compiled *compiled = c->compiled;
	struct rule_node *system;
	bool found;
	size_t at;

	compiled->root = arena_zalloc(c->arena, sizeof(*compiled->root));
	compiled->root->key = value_string_c("data");
	for (size_t m = 0; m < compiled->n_modules; m++) {
		struct ast_module *module = compiled->modules[m];
		const struct ast_list *names = &module->package->list;
		struct rule_node *package = get_or_add_path(c, compiled->root, names, 1, names->n);

		for (size_t i = 0; i < module->n_rules; i++) {
			struct ast_rule *rule = module->rules[i];
			struct ast_list path = rule_path(c->scratch, rule);

			node_add_rule(c,
			    get_or_add_path(c, package, &path, names->n, ground_prefix(&path)),
			    rule);
		}
		arena_reset(c->scratch);
	}
	build_search_hints(c->arena, compiled->root);
	at = child_position(compiled->root, value_string_c("system"), &found);
	if (found) {
		system = compiled->root->children[at];
		system->hidden = true;
	}
}

const struct rule_node *
compiled_walk(const struct compiled *compiled, const struct ast_term *ref, size_t *ret_used)
{
	const struct rule_node *node = compiled->root;
	size_t i = 1;

	if (ref->kind != TERM_REF || ref->list.items[0]->kind != TERM_VAR ||
	    !str_eq(ref->list.items[0]->var, STR("data")))
		return NULL;
	for (; i < ref->list.n; i++) {
		const struct ast_term *part = ref->list.items[i];
		const struct rule_node *child;

		if (!term_is_scalar(part))
			break;
		child = rule_node_child(node, part->scalar);
		if (child == NULL)
			break;
		node = child;
	}
	*ret_used = i;
	return node;
}

const struct rule_node *
compiled_find(const struct compiled *compiled, const struct ast_term *ref)
{
	size_t used;
	const struct rule_node *node = compiled_walk(compiled, ref, &used);

	return node != NULL && used == ref->list.n ? node : NULL;
}

const struct rule_node *
compile_rules_exact(struct compiler *c, const struct ast_term *ref)
{
	const struct rule_node *node = compiled_find(c->compiled, ref);

	return node != NULL && node->n_rules > 0 ? node : NULL;
}

const struct builtin *
compile_builtin(struct compiler *c, const struct ast_term *operator)
{
	const struct builtin_set *own = &c->compiled->custom_builtins;
	struct str name;

	/* Skip building the name if no built-in function can match it. */
	if (own->n == 0 && own->capabilities == NULL && operator->kind == TERM_REF &&
	    ast_is_var(operator->list.items[0], "data"))
		return NULL;
	name = operator_name(c->scratch, operator);
	return name.len == 0 ? NULL : builtin_find_in(own, name);
}

int
compile_arity(struct compiler *c, const struct ast_term *operator)
{
	return compile_arity_resolved(c, operator, compile_builtin(c, operator));
}

int
compile_arity_resolved(struct compiler *c, const struct ast_term *operator,
    const struct builtin *builtin)
{
	const struct rule_node *node;

	if (builtin != NULL && (builtin->flags & BUILTIN_HOST) != 0 && !c->compiled->options.host)
		return -1;
	if (builtin != NULL)
		return (int)builtin->arity;
	node = compile_rules_exact(c, operator);
	return node == NULL ? -1 : (int)node->rules[0]->head.args.n;
}
