/* Input projection (projection pushdown) by flow-insensitive, interprocedural
 * data-flow analysis of the IR.
 *
 * The first phase visits each reachable function once and builds a flow graph.
 * Statement targets, arguments and results are nodes, and an edge passes on a
 * value, one of its members, or any member. The second phase propagates input
 * paths along the edges and collects them in a tree.
 *
 * The operands of a statement without a specific rule here escape, and a path
 * that escapes or hits a limit is needed as a whole. The analysis is
 * context-insensitive, which can only make the tree larger. */
#include "rego/plan/input_projection.h"

#include <assert.h>

enum {
	PATH_DEPTH_MAX = 32,
	PATHS_MAX = 20000, /* Paths in total. */
	HELD_MAX = 32, /* Paths that one node propagates. */
};
_Static_assert((int)PATHS_MAX <= (int)PROJECTION_MEMBERS_MAX,
    "all paths must fit into one object projection");

struct path {
	struct str key;
	struct path *members, *next; /* A linked list of the keyed members. */
	struct path *any; /* Stands for every member or element; may be NULL. */
	unsigned depth;
	uint8_t slot; /* Assigned when the projection is built. */
	bool whole;
};

enum edge_kind { SAME, MEMBER, ANY };

struct edge {
	enum edge_kind edge_kind;
	struct str key; /* Only for MEMBER. */
	struct flow_node *to; /* NULL if the value only has to exist. */
	struct edge *next;
};

struct flow_node {
	struct edge *edges;
	VEC(struct path *) paths;
	bool escapes;
};

/* A worklist entry: a path that has reached a node. */
struct work_item {
	struct flow_node *at;
	struct path *path;
};

struct local {
	struct flow_node all; /* Receives every write to the local. */
	/* The most recent write, with its block and nesting depth. */
	struct flow_node *last;
	size_t block;
	unsigned depth;
};

struct search {
	struct arena *arena; /* Working memory. */
	const struct ir_program *program;
	/* Per function, NULL until it is reached: the nodes of its result and
	 * its arguments. */
	struct flow_node **ends;
	bool *documents; /* Per rule tree node: all its rules were reached. */
	VEC(const struct ir_func *) unread;
	VEC(struct work_item) arrivals;
	struct map paths; /* Keyed by parent path and key. */
	size_t n_paths;
	struct path input;
	/* State of the current function. */
	const struct ir_func *func;
	struct flow_node *result;
	struct local *locals;
	VEC(size_t) open; /* The numbers of the open blocks. */
	size_t n_blocks;
};

/* Paths */

/* Extends a path by one step; `key` is used for MEMBER. A path that is needed
 * as a whole is not extended. */
static struct path *
path_below(struct search *s, struct path *path, enum edge_kind kind, struct str key)
{
	struct path *below = path->any;
	struct str name = { 0 };

	if (kind == SAME || path->whole)
		return path;
	if (kind == MEMBER) {
		char *bytes = arena_alloc(s->arena, sizeof(path) + key.len);

		memcpy(bytes, &path, sizeof(path));
		if (key.len > 0)
			memcpy(bytes + sizeof(path), key.p, key.len);
		name = str_from(bytes, sizeof(path) + key.len);
		below = map_get(&s->paths, name);
	}
	if (below != NULL)
		return below;
	if (path->depth == PATH_DEPTH_MAX || s->n_paths == PATHS_MAX) {
		path->whole = true;
		return path;
	}
	s->n_paths++;
	below = arena_alloc(s->arena, sizeof(*below));
	*below = (struct path){ .key = key, .depth = path->depth + 1 };
	if (kind == ANY)
		return path->any = below;
	map_put(&s->paths, name, below);
	below->next = path->members;
	return path->members = below;
}

/* Adds a path to a node and queues it for the node's successors. */
static void
propagate(struct search *s, struct flow_node *at, struct path *path)
{
	if (path->whole || (at->edges == NULL && !at->escapes))
		return;
	for (size_t i = 0; i < at->paths.n; i++)
		if (at->paths.items[i] == path)
			return;
	if (at->escapes || at->paths.n == HELD_MAX) {
		path->whole = true;
		return;
	}
	avec_push(s->arena, &at->paths, path);
	for (const struct edge *e = at->edges; e != NULL; e = e->next) {
		struct work_item next = { e->to, path_below(s, path, e->edge_kind, e->key) };

		if (next.at != NULL)
			avec_push(s->arena, &s->arrivals, next);
	}
}

/* Adds everything that is needed of `from` to `to`. PATH_DEPTH_MAX bounds the
 * recursion. */
static void
path_merge(struct search *s, struct path *to, const struct path *from)
{
	to->whole = to->whole || from->whole;
	for (const struct path *m = from->members; m != NULL && !to->whole; m = m->next)
		path_merge(s, path_below(s, to, MEMBER, m->key), m);
	if (from->any != NULL && !to->whole)
		path_merge(s, path_below(s, to, ANY, from->key), from->any);
}

/* Converts a path tree to a projection. PATH_DEPTH_MAX bounds the recursion. */
static const struct projection *
path_parts(struct search *s, struct path *path, struct arena *arena)
{
	VEC(struct projection_member) members = { 0 };
	struct projection_member others = { 0 };

	if (path->whole || (path->any != NULL && path->any->whole))
		return NULL;
	for (struct path *m = path->members; m != NULL; m = m->next) {
		struct projection_member member = { .key = m->key };

		if (path->any != NULL)
			path_merge(s, m, path->any);
		if (path == &s->input || path->slot != VALUE_NO_SLOT)
			m->slot = ir_input_find(s->program, path->slot, m->key);
		member.slot = m->slot;
		member.parts = path_parts(s, m, arena);
		avec_push(s->arena, &members, member);
	}
	if (path->any != NULL)
		others.parts = path_parts(s, path->any, arena);
	return projection_new(arena, members.items, members.n, path->any != NULL ? &others : NULL);
}

/* Flow graph */

/* Adds an edge. `from` is NULL for a constant. */
static void
add_edge(struct search *s, struct flow_node *from, enum edge_kind kind, struct str key,
    struct flow_node *to)
{
	struct edge *edge;

	if (from == NULL)
		return;
	edge = arena_alloc(s->arena, sizeof(*edge));
	*edge = (struct edge){ kind, key, to, from->edges };
	from->edges = edge;
}

static void
add_same(struct search *s, struct flow_node *from, struct flow_node *to)
{
	add_edge(s, from, SAME, (struct str){ 0 }, to);
}

/* Returns true if the last write is in a block that is still open, and so
 * dominates this point. */
static bool
is_open(const struct search *s, const struct local *local)
{
	return local->last != NULL && local->depth < s->open.n &&
	    s->open.items[local->depth] == local->block;
}

static struct flow_node *
node_for_read(struct search *s, ir_operand operand)
{
	struct local *local;

	if (ir_is_constant(operand))
		return NULL;
	assert((uint32_t)operand < s->func->n_locals);
	local = &s->locals[operand];
	return is_open(s, local) ? local->last : &local->all;
}

/* Returns the node for a write. Locals are reused, so each write gets its own
 * node. A write in a nested block shares the outer node, because it may be
 * visible after that block or in its next iteration. */
static struct flow_node *
node_for_write(struct search *s, int32_t target)
{
	struct local *local;

	assert((uint32_t)target < s->func->n_locals);
	local = &s->locals[target];
	if (is_open(s, local) && local->depth + 1 < s->open.n)
		return local->last;
	local->last = arena_zalloc(s->arena, sizeof(*local->last));
	local->depth = (unsigned)s->open.n - 1;
	local->block = vec_last(&s->open);
	add_same(s, local->last, &local->all);
	return local->last;
}

static void
escape(struct search *s, ir_operand operand)
{
	if (!ir_is_constant(operand))
		node_for_read(s, operand)->escapes = true;
}

/* Functions */

/* Marks a function reachable, and returns the nodes of its result and
 * arguments. The keyed and the whole form of a partial rule can substitute for
 * each other. */
static struct flow_node *
reach(struct search *s, const struct ir_func *func)
{
	struct flow_node **ends = &s->ends[func->id];

	if (*ends != NULL)
		return *ends;
	*ends = arena_zalloc(s->arena, (1 + func->n_args) * sizeof(**ends));
	avec_push(s->arena, &s->unread, func);
	if (func->keyed != NULL)
		reach(s, func->keyed)->escapes = true;
	if (func->whole != NULL)
		reach(s, func->whole)->escapes = true;
	return *ends;
}

/* Marks all rules below a node reachable, since a cursor may visit any of them. */
static void
reach_document(struct search *s, int32_t node)
{
	const struct ir_node *nodes = s->program->nodes;

	for (int32_t i = node; i < nodes[node].end;) {
		if (s->documents[i]) {
			i = nodes[i].end;
			continue;
		}
		s->documents[i] = true;
		if (nodes[i].func != NULL && nodes[i].func->kind != IR_FUNCTION)
			reach(s, nodes[i].func)->escapes = true;
		i++;
	}
}

/* Statements */

/* Returns the edge kind for a lookup by `key`. The key itself escapes. */
static enum edge_kind
edge_kind_for_key(struct search *s, ir_operand key, struct str *ret)
{
	*ret = (struct str){ 0 };
	escape(s, key);
	if (!ir_is_constant(key) || s->func->constants[~key].tag != VALUE_STRING)
		return ANY;
	*ret = value_str(s->func->constants[~key]);
	return MEMBER;
}

static void
read_input(struct search *s, const struct ir_stmt *stmt)
{
	struct work_item first = { .path = &s->input };

	for (unsigned i = 0; i < stmt->n_args; i++) {
		struct str key;
		enum edge_kind kind = edge_kind_for_key(s, stmt->args[i], &key);

		first.path = path_below(s, first.path, kind, key);
	}
	first.at = node_for_write(s, stmt->target);
	avec_push(s->arena, &s->arrivals, first);
}

/* Adds the edge for a member lookup, and returns the target's node. */
static struct flow_node *
read_dot(struct search *s, ir_operand source, ir_operand key_operand, int32_t target)
{
	struct flow_node *from = node_for_read(s, source), *to;
	struct str key;
	enum edge_kind kind = edge_kind_for_key(s, key_operand, &key);

	to = node_for_write(s, target);
	add_edge(s, from, kind, key, to);
	return to;
}

static void
read_call(struct search *s, const struct ir_stmt *stmt)
{
	struct flow_node *ends = reach(s, stmt->func);

	assert(stmt->n_args == stmt->func->n_args);
	for (unsigned i = 0; i < stmt->n_args; i++) {
		if (stmt->func->kind == IR_FUNCTION)
			add_same(s, node_for_read(s, stmt->args[i]), &ends[1 + i]);
		else
			escape(s, stmt->args[i]);
	}
	add_same(s, &ends[0], node_for_write(s, stmt->target));
}

/* Handles builtins that read only part of their operands. Returns false for all
 * others. */
static bool
read_builtin(struct search *s, const struct ir_stmt *stmt)
{
	static const struct {
		const char *name;
		enum edge_kind edge_kind; /* How deep it reads its operand. */
	} shallow_builtins[] = { { "count", ANY }, { "is_array", SAME }, { "is_boolean", SAME },
		{ "is_null", SAME }, { "is_number", SAME }, { "is_object", SAME },
		{ "is_set", SAME }, { "is_string", SAME }, { "type_name", SAME } };
	const char *name = stmt->builtin->name;
	const ir_operand *args = stmt->args;

	if (strcmp(name, "object.get") == 0 && ir_is_constant(args[1]) &&
	    s->func->constants[~args[1]].tag == VALUE_STRING) {
		struct flow_node *otherwise = node_for_read(s, args[2]);

		add_same(s, otherwise, read_dot(s, args[0], args[1], stmt->target));
		return true;
	}
	for (size_t i = 0; i < ARRAY_LEN(shallow_builtins); i++) {
		if (strcmp(name, shallow_builtins[i].name) != 0)
			continue;
		add_edge(s, node_for_read(s, args[0]), shallow_builtins[i].edge_kind,
		    (struct str){ 0 }, NULL);
		node_for_write(s, stmt->target);
		return true;
	}
	return false;
}

/* Handles a `with`. A mock may read more than the function that it replaces. */
static void
read_with(struct search *s, const struct ir_with *with)
{
	for (uint32_t i = 0; i < with->n; i++) {
		if (with->targets[i].kind == IR_WITH_MOCK)
			s->input.whole = true;
		else
			escape(s, with->targets[i].value);
	}
}

/* Lets all operands of a statement escape. Cursors never point into the input,
 * and builders hold only escaped values. */
static void
read_other(struct search *s, const struct ir_stmt *stmt)
{
	if (ir_has_field(stmt, 'a'))
		escape(s, stmt->a);
	if (ir_has_field(stmt, 'b'))
		escape(s, stmt->b);
	for (unsigned i = 0; ir_has_field(stmt, 'l') && i < stmt->n_args; i++)
		escape(s, stmt->args[i]);
	if (ir_has_field(stmt, 'w'))
		read_with(s, stmt->with);
	if (ir_has_field(stmt, 'd'))
		reach_document(s, stmt->node);
	if (ir_has_field(stmt, 't') && stmt->block == NULL &&
	    (stmt->op != IR_CALL_BUILTIN || (stmt->builtin->flags & BUILTIN_VOID) == 0))
		node_for_write(s, stmt->target);
}

/* Handles a statement, but not its block. */
static void
read_stmt(struct search *s, const struct ir_stmt *stmt)
{
	struct flow_node *from;

	switch ((enum ir_op)stmt->op) {
	case IR_INPUT:
		read_input(s, stmt);
		break;
	case IR_DOT:
		read_dot(s, stmt->a, stmt->b, stmt->target);
		break;
	case IR_ASSIGN:
		from = node_for_read(s, stmt->a);
		add_same(s, from, node_for_write(s, stmt->target));
		break;
	case IR_ASSIGN_ONCE: /* Compares both values. */
		escape(s, stmt->target);
		escape(s, stmt->a);
		break;
	case IR_RETURN:
		add_same(s, node_for_read(s, stmt->a), s->result);
		break;
	case IR_CALL:
		read_call(s, stmt);
		break;
	case IR_CALL_BUILTIN:
		if (!read_builtin(s, stmt))
			read_other(s, stmt);
		break;
	case IR_IS_ARRAY_OF:
	case IR_IS_OBJECT_OF:
		add_edge(s, node_for_read(s, stmt->a), ANY, (struct str){ 0 }, NULL);
		break;
	case IR_SCAN:
	case IR_NOT_FALSE:
	case IR_IS_DEFINED:
	case IR_IS_UNDEFINED:
	case IR_IS_COLLECTION:
		break;
	case IR_TRACE: /* A trace may show any value. */
		s->input.whole = true;
		break;
	default:
		read_other(s, stmt);
		break;
	}
}

/* Handles the block of a statement or a function. IR_NEST_MAX bounds the
 * recursion, since the walk stops at the first trace statement. */
static void
read_block(struct search *s, const struct ir_block *block, const struct ir_stmt *owner)
{
	bool scan = owner != NULL && owner->op == IR_SCAN;
	struct flow_node *source = scan ? node_for_read(s, owner->a) : NULL;

	avec_push(s->arena, &s->open, s->n_blocks++);
	if (scan) {
		node_for_write(s, owner->target);
		add_edge(s, source, ANY, (struct str){ 0 }, node_for_write(s, owner->b));
	}
	for (uint32_t i = 0; i < block->n && !s->input.whole; i++) {
		read_stmt(s, &block->stmts[i]);
		if (block->stmts[i].block != NULL)
			read_block(s, block->stmts[i].block, &block->stmts[i]);
	}
	s->open.n--;
}

static void
read_func(struct search *s, const struct ir_func *func, struct flow_node *ends)
{
	s->func = func;
	s->result = &ends[0];
	s->locals = arena_zalloc(s->arena, func->n_locals * sizeof(*s->locals));
	avec_push(s->arena, &s->open, s->n_blocks++); /* The scope of the arguments. */
	for (uint32_t i = 0; i < func->n_args; i++)
		add_same(s, &ends[1 + i], node_for_write(s, (int32_t)i));
	read_block(s, func->body, NULL);
	s->open.n--;
}

const struct projection *
input_projection_compute(const struct ir_program *program, const struct ir_func *query,
    struct arena *arena)
{
	struct search s = { .arena = arena_new(), .program = program };
	struct flow_node result = { .escapes = true };
	const struct projection *parts;

	s.ends = arena_zalloc(s.arena, program->n_funcs * sizeof(*s.ends));
	s.documents = arena_zalloc(s.arena, program->n_nodes * sizeof(bool));
	read_func(&s, query, &result);
	while (s.unread.n > 0 && !s.input.whole) {
		const struct ir_func *func = vec_pop(&s.unread);

		read_func(&s, func, s.ends[func->id]);
	}
	while (s.arrivals.n > 0 && !s.input.whole) {
		struct work_item next = vec_pop(&s.arrivals);

		propagate(&s, next.at, next.path);
	}
	parts = path_parts(&s, &s.input, arena);
	map_fini(&s.paths);
	arena_free(s.arena);
	return parts;
}
