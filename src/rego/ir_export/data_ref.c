/* Exports references into data to OPA's IR: base documents, virtual documents,
 * and the trees that rules with ref heads build.
 *
 * A cursor consists of two locals, either of which may be undefined. The first
 * holds a base document or a rule's value, and the second the number of a
 * package node. A key that is unknown until run time gets one block per
 * possible name. The code for a ref thus grows with the rules that it may
 * select, and the code after it is emitted only once. */
#include "rego/ir_export/internal.h"

void
export_base(struct exporter *x, int32_t node, uint32_t target)
{
	const struct ir_node *at = &x->program->nodes[node];

	if (at->parent < 0) {
		export_assign(x, EXPORT_DATA, target);
		return;
	}
	export_base(x, at->parent, target); /* The rule tree bounds the recursion. */
	export_dot(x, target, export_value(x, at->key), target);
}

/* -- extents ---------------------------------------------------------------- */

/* Merges the base document at a node into the values of its rules. The base
 * document wins a conflict. */
static void
add_base(struct exporter *x, int32_t node, uint32_t whole)
{
	uint32_t base = export_new_local(x);
	struct export_capture block;

	export_begin(x, &block);
	export_base(x, node, base);
	export_stmt(x, "IsObjectStmt", "\"source\":%s", export_local(x, base));
	export_stmt(x, "ObjectMergeStmt", "\"a\":%u,\"b\":%u,\"target\":%u",
	    base, whole, whole);
	export_end_block(x, &block);
}

/* The depth of the rule tree bounds the recursion. */
uint32_t
export_extent(struct exporter *x, int32_t node)
{
	const struct ir_node *n = &x->program->nodes[node];
	uint32_t whole = export_value_to_local(x, value_object_from(NULL, 0));

	for (uint32_t i = 0; i < n->n_children; i++) {
		const struct ir_node *child = &x->program->nodes[n->children[i]];
		struct export_capture block;
		uint32_t value;

		if (child->hidden || export_is_replaced(x, n->children[i]) ||
		    (child->func != NULL && child->func->kind == IR_FUNCTION))
			continue;
		export_begin(x, &block);
		if (child->func != NULL)
			export_rule(x, child->func, value = export_new_local(x));
		else
			value = export_extent(x, n->children[i]);
		export_insert(x, export_value(x, child->key), value, whole);
		export_end_block(x, &block);
	}
	add_base(x, node, whole);
	return whole;
}

/* -- cursors ---------------------------------------------------------------- */

static struct export_cursor *
new_cursor(struct exporter *x, int32_t pair)
{
	x->cursors[pair] = (struct export_cursor){ .base = export_map_local(x,
						       pair),
		.node = export_map_local(x, pair + 1) };
	return &x->cursors[pair];
}

/* Loads the base document at a node, or leaves the local undefined. A fixed
 * cursor does this only when it is stepped from. */
static void
find_base(struct exporter *x, int32_t node, uint32_t base)
{
	uint32_t found = export_new_local(x);
	struct export_capture block;

	export_reset(x, base);
	export_begin(x, &block);
	export_base(x, node, found);
	export_assign(x, found, base);
	export_end_block(x, &block);
}

/* Looks up `key` in the cursor's base document. Leaves `target` undefined if it
 * is missing. */
static void
find_member(struct exporter *x, const struct export_cursor *at, const char *key,
    uint32_t target)
{
	struct export_capture block;

	export_reset(x, target);
	export_begin(x, &block);
	export_defined(x, at->base);
	export_dot(x, at->base, key, target);
	export_end_block(x, &block);
}

/* Begins a block that runs only if the cursor is at `node`. */
static void
begin_at(struct exporter *x, const struct export_cursor *at, int32_t node,
    struct export_capture *block)
{
	export_begin(x, block);
	if (at->fixed)
		return;
	export_defined(x, at->node);
	export_equal(x, export_local(x, at->node),
	    export_value(x, value_int(node)));
}

/* Moves the cursor to `node`. A rule hides the base document at its path, and a
 * function has no value. */
static void
move_to(struct exporter *x, int32_t node, struct export_cursor *to)
{
	const struct ir_func *func = x->program->nodes[node].func;

	if (func == NULL) {
		export_assign(x, export_value_to_local(x, value_int(node)),
		    to->node);
		avec_push(x->arena, &to->nodes, node);
		return;
	}
	export_reset(x, to->base);
	if (func->kind != IR_FUNCTION)
		export_rule(x, func, to->base);
}

/* Moves to the child of `node` with the given key, unless `with` has replaced
 * that child. */
static void
step_from(struct exporter *x, int32_t node, ir_operand key,
    struct export_cursor *to)
{
	const struct ir_node *from = &x->program->nodes[node];

	for (uint32_t i = 0; i < from->n_children; i++) {
		int32_t child = from->children[i];
		struct value name = x->program->nodes[child].key;
		struct export_capture block;

		if (export_is_replaced(x, child) || (ir_is_constant(key) &&
		    !value_eq(x->func->constants[~key], name)))
			continue;
		export_begin(x, &block);
		if (!ir_is_constant(key))
			export_equal(x, export_operand(x, key),
			    export_value(x, name));
		move_to(x, child, to);
		export_end_block(x, &block);
	}
}

void
export_cursor_begin(struct exporter *x, const struct ir_stmt *s)
{
	struct export_cursor *at = new_cursor(x, s->target);

	if (export_is_replaced(x, s->node)) {
		find_base(x, s->node, at->base);
		export_reset(x, at->node);
		return;
	}
	at->fixed = true;
	avec_push(x->arena, &at->nodes, s->node);
}

void
export_cursor_step(struct exporter *x, int32_t from, ir_operand key, int32_t to)
{
	const struct export_cursor *at = &x->cursors[from];
	struct export_cursor *next = new_cursor(x, to);

	if (at->fixed)
		find_base(x, at->nodes.items[0], at->base);
	find_member(x, at, export_operand(x, key), next->base);
	export_reset(x, next->node);
	for (size_t i = 0; i < at->nodes.n; i++) {
		struct export_capture block;

		begin_at(x, at, at->nodes.items[i], &block);
		step_from(x, at->nodes.items[i], key, next);
		export_end_block(x, &block);
	}
}

/* Appends the keys of the cursor's base document. Iteration over all of data
 * skips `system`. */
static void
add_base_keys(struct exporter *x, const struct export_cursor *at, uint32_t keys)
{
	uint32_t key = export_new_local(x);
	struct export_capture block, loop;
	const char *body;

	export_begin(x, &block);
	export_defined(x, at->base);
	export_begin(x, &loop);
	if (at->fixed && at->nodes.items[0] == 0)
		export_stmt(x, "NotEqualStmt", "\"a\":%s,\"b\":%s",
		    export_local(x, key), export_value(x, value_string_c("system")));
	export_append(x, export_local(x, key), keys);
	body = export_end(x, &loop);
	export_scan(x, at->base, key, export_new_local(x), body);
	export_end_block(x, &block);
}

/* Appends the names of the node's children, except those that the base document
 * also has. */
static void
add_names(struct exporter *x, const struct export_cursor *at, int32_t node,
    uint32_t keys)
{
	const struct ir_node *from = &x->program->nodes[node];
	uint32_t member = export_new_local(x);

	for (uint32_t i = 0; i < from->n_children; i++) {
		struct export_capture block;
		const char *name;

		begin_at(x, at, node, &block);
		name = export_value(x, x->program->nodes[from->children[i]].key);
		find_member(x, at, name, member);
		export_undefined(x, member);
		export_append(x, name, keys);
		export_end_block(x, &block);
	}
}

uint32_t
export_cursor_keys(struct exporter *x, int32_t cursor)
{
	const struct export_cursor *at = &x->cursors[cursor];
	uint32_t keys = export_value_to_local(x, value_array(NULL, 0));

	if (at->fixed)
		find_base(x, at->nodes.items[0], at->base);
	add_base_keys(x, at, keys);
	for (size_t i = 0; i < at->nodes.n; i++)
		add_names(x, at, at->nodes.items[i], keys);
	return keys;
}

void
export_cursor_value(struct exporter *x, const struct ir_stmt *s)
{
	const struct export_cursor *at = &x->cursors[s->a];
	uint32_t target = export_map_local(x, s->target);

	if (at->fixed) {
		export_assign(x, export_extent(x, at->nodes.items[0]), target);
		return;
	}
	export_copy(x, at->base, target);
	for (size_t i = 0; i < at->nodes.n; i++) {
		struct export_capture block;

		begin_at(x, at, at->nodes.items[i], &block);
		export_assign(x, export_extent(x, at->nodes.items[i]), target);
		export_end_block(x, &block);
	}
	export_defined(x, target);
}

/* -- trees ------------------------------------------------------------------ */

void
export_tree_begin(struct exporter *x, const struct ir_stmt *s)
{
	export_stmt(x, "MakeObjectStmt", "\"target\":%u",
	    export_map_local(x, s->target));
	x->branches = export_value_to_local(x, value_object_from(NULL, 0));
}

/* Builds the path of a branch from the statement's first `n` keys. */
static const char *
branch_path(struct exporter *x, const struct ir_stmt *s, uint32_t n)
{
	uint32_t path = export_value_to_local(x, value_array(NULL, 0));

	for (uint32_t i = 0; i < n; i++)
		export_append(x, export_operand(x, s->args[i]), path);
	return export_local(x, path);
}

/* Returns the object or set that `parent` has under the key at `depth`, or a
 * new one. Any other value there is a conflict, even an object that is a rule's
 * value. The conflict is raised by assigning two different values with
 * AssignVarOnceStmt. */
static uint32_t
open_branch(struct exporter *x, const struct ir_stmt *s, uint32_t depth,
    uint32_t parent)
{
	bool is_set = depth + 1 == s->n_args;
	const char *path = branch_path(x, s, depth + 1);
	uint32_t kind = export_value_to_local(x,
	    value_string_c(is_set ? "set" : "object"));
	uint32_t branch = export_new_local(x), found = export_new_local(x),
		 previous_kind;
	struct export_capture exists, known;

	export_stmt(x, is_set ? "MakeSetStmt" : "MakeObjectStmt", "\"target\":%u",
	    branch);
	export_begin(x, &exists);
	export_dot(x, parent, export_operand(x, s->args[depth]), found);
	export_assign(x, found, branch);
	previous_kind = export_value_to_local(x, value_string_c("value"));
	export_begin(x, &known);
	export_dot(x, x->branches, path, found);
	export_assign(x, found, previous_kind);
	export_end_block(x, &known);
	export_stmt(x, "AssignVarOnceStmt", "\"source\":%s,\"target\":%u",
	    export_local(x, kind), previous_kind);
	export_end_block(x, &exists);
	export_insert(x, path, kind, x->branches);
	return branch;
}

/* Engines may copy a value on lookup, so each branch is inserted into its
 * parent again. */
void
export_tree_insert(struct exporter *x, const struct ir_stmt *s)
{
	uint32_t n = s->n_args - (s->op == IR_INSERT_PATH);
	uint32_t *branches = arena_array(x->arena, n + 1, sizeof(*branches));
	const char *value = export_operand(x, s->a);

	branches[0] = export_map_local(x, s->target);
	for (uint32_t i = 0; i < n; i++)
		branches[i + 1] = open_branch(x, s, i, branches[i]);
	if (s->op == IR_INSERT_SET)
		export_stmt(x, "SetAddStmt", "\"value\":%s,\"set\":%u", value,
		    branches[n]);
	else
		export_stmt(x, "ObjectInsertOnceStmt",
		    "\"key\":%s,\"value\":%s,\"object\":%u",
		    export_operand(x, s->args[n]), value, branches[n]);
	for (uint32_t i = n; i > 0; i--)
		export_insert(x, export_operand(x, s->args[i - 1]), branches[i],
		    branches[i - 1]);
}
