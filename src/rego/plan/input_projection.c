/* Which parts of the input a query can read: where its paths flow.
 *
 * First all functions that the query may reach are read, once each, and make a graph:
 * what a statement writes, an argument and a result are holders, and an edge leads to one
 * that gets the same value, a member of it, or any of its members. Then the paths of the
 * input go along the edges, and make a tree on their way.
 *
 * A statement that is not known here to need less needs all of its operands: these
 * escape, and a path that comes there is wanted as a whole. So is one that meets a limit.
 * Callers of a function are not told apart, which can only make the tree larger. */
#include "rego/plan/input_projection.h"

#include <assert.h>

enum {
	PATH_DEPTH_MAX = 32,
	PATHS_MAX = 20000, /* in all */
	HELD_MAX = 32, /* paths that one holder passes on */
};
_Static_assert((int)PATHS_MAX <= (int)VALUE_PARTS_MAX,
    "all paths may be members of one");

struct path {
	struct str key;
	struct path *members, *next; /* those with a key, as a list */
	struct path *any; /* every member or element, or NULL */
	unsigned depth;
	uint8_t slot; /* known when its parts are made */
	bool whole;
};

enum way { SAME, MEMBER, ANY };

struct edge {
	enum way way;
	struct str key; /* of MEMBER */
	struct holder *to; /* NULL = nobody: it only has to be there */
	struct edge *next;
};

struct holder {
	struct edge *edges;
	VEC(struct path *) held;
	bool escapes;
};

/* A path on its way. */
struct arrival {
	struct holder *at;
	struct path *path;
};

struct local {
	struct holder all; /* whatever is written to it anywhere */
	/* What was written last, and in which block, at which depth. */
	struct holder *last;
	size_t block;
	unsigned depth;
};

struct search {
	struct arena *arena; /* of the search */
	const struct ir_program *program;
	/* By function, NULL until it is reached: its result, then its arguments. */
	struct holder **ends;
	bool *documents; /* by node of the rule tree: all rules there were reached */
	VEC(const struct ir_func *) unread;
	VEC(struct arrival) arrivals;
	struct map paths; /* by the one above and the key */
	size_t n_paths;
	struct path input;
	/* Of the function that is being read: */
	const struct ir_func *func;
	struct holder *result;
	struct local *locals;
	VEC(size_t) open; /* blocks, by their numbers */
	size_t n_blocks;
};

/* -- paths ------------------------------------------------------------------ */

/* A path one step further; `key` counts for MEMBER. Below what is wanted as a whole
 * nothing is told apart. */
static struct path *
path_below(struct search *s, struct path *path, enum way way, struct str key)
{
	struct path *below = path->any;
	struct str name = { 0 };

	if (way == SAME || path->whole)
		return path;
	if (way == MEMBER) {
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
	if (way == ANY)
		return path->any = below;
	map_put(&s->paths, name, below);
	below->next = path->members;
	return path->members = below;
}

/* Lets a path come to a holder, and go on from there. */
static void
arrive(struct search *s, struct holder *at, struct path *path)
{
	if (path->whole || (at->edges == NULL && !at->escapes))
		return;
	for (size_t i = 0; i < at->held.n; i++)
		if (at->held.items[i] == path)
			return;
	if (at->escapes || at->held.n == HELD_MAX) {
		path->whole = true;
		return;
	}
	avec_push(s->arena, &at->held, path);
	for (const struct edge *e = at->edges; e != NULL; e = e->next) {
		struct arrival next = { e->to,
			path_below(s, path, e->way, e->key) };

		if (next.at != NULL)
			avec_push(s->arena, &s->arrivals, next);
	}
}

/* What is wanted of `from` is wanted of `to`. Recursion ends at PATH_DEPTH_MAX. */
static void
path_merge(struct search *s, struct path *to, const struct path *from)
{
	to->whole = to->whole || from->whole;
	for (const struct path *m = from->members; m != NULL && !to->whole;
	     m = m->next)
		path_merge(s, path_below(s, to, MEMBER, m->key), m);
	if (from->any != NULL && !to->whole)
		path_merge(s, path_below(s, to, ANY, from->key), from->any);
}

/* The same of recursion. */
static const struct value_parts *
path_parts(struct search *s, struct path *path, struct arena *arena)
{
	VEC(struct value_part) members = { 0 };
	struct value_part others = { 0 };

	if (path->whole || (path->any != NULL && path->any->whole))
		return NULL;
	for (struct path *m = path->members; m != NULL; m = m->next) {
		struct value_part member = { .key = m->key };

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
	return value_parts_new(arena, members.items, members.n,
	    path->any != NULL ? &others : NULL);
}

/* -- holders ---------------------------------------------------------------- */

/* `from` is NULL for a constant. */
static void
add_edge(struct search *s, struct holder *from, enum way way, struct str key,
    struct holder *to)
{
	struct edge *edge;

	if (from == NULL)
		return;
	edge = arena_alloc(s->arena, sizeof(*edge));
	*edge = (struct edge){ way, key, to, from->edges };
	from->edges = edge;
}

static void
add_same(struct search *s, struct holder *from, struct holder *to)
{
	add_edge(s, from, SAME, (struct str){ 0 }, to);
}

/* Was it written in a block that has not ended? Then that has happened on every way to
 * here. */
static bool
is_open(const struct search *s, const struct local *local)
{
	return local->last != NULL && local->depth < s->open.n &&
	    s->open.items[local->depth] == local->block;
}

static struct holder *
holder_read(struct search *s, ir_operand operand)
{
	struct local *local;

	if (ir_is_constant(operand))
		return NULL;
	assert((uint32_t)operand < s->func->n_locals);
	local = &s->locals[operand];
	return is_open(s, local) ? local->last : &local->all;
}

/* Locals are used again for other things, so each writing has its own holder; but not
 * one in a block below another, which may be seen behind that block, or in its next
 * turn. */
static struct holder *
holder_written(struct search *s, int32_t target)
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
		holder_read(s, operand)->escapes = true;
}

/* -- functions -------------------------------------------------------------- */

/* Its result, then its arguments. Either way to evaluate a partial rule may stand for the
 * other one. */
static struct holder *
reach(struct search *s, const struct ir_func *func)
{
	struct holder **ends = &s->ends[func->id];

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

/* A cursor may come to any rule below its node. */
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

/* -- statements ------------------------------------------------------------- */

/* The way that a key leads, which is needed itself. */
static enum way
way_of(struct search *s, ir_operand key, struct str *ret)
{
	*ret = (struct str){ 0 };
	escape(s, key);
	if (!ir_is_constant(key) ||
	    s->func->constants[~key].tag != VALUE_STRING)
		return ANY;
	*ret = value_str(s->func->constants[~key]);
	return MEMBER;
}

static void
read_input(struct search *s, const struct ir_stmt *stmt)
{
	struct arrival first = { .path = &s->input };

	for (unsigned i = 0; i < stmt->n_args; i++) {
		struct str key;
		enum way way = way_of(s, stmt->args[i], &key);

		first.path = path_below(s, first.path, way, key);
	}
	first.at = holder_written(s, stmt->target);
	avec_push(s->arena, &s->arrivals, first);
}

/* Returns the holder of the target. */
static struct holder *
read_dot(struct search *s, ir_operand source, ir_operand by, int32_t target)
{
	struct holder *from = holder_read(s, source), *to;
	struct str key;
	enum way way = way_of(s, by, &key);

	to = holder_written(s, target);
	add_edge(s, from, way, key, to);
	return to;
}

static void
read_call(struct search *s, const struct ir_stmt *stmt)
{
	struct holder *ends = reach(s, stmt->func);

	assert(stmt->n_args == stmt->func->n_args);
	for (unsigned i = 0; i < stmt->n_args; i++) {
		if (stmt->func->kind == IR_FUNCTION)
			add_same(s, holder_read(s, stmt->args[i]),
			    &ends[1 + i]);
		else
			escape(s, stmt->args[i]);
	}
	add_same(s, &ends[0], holder_written(s, stmt->target));
}

/* False for those that need all of their operands. */
static bool
read_builtin(struct search *s, const struct ir_stmt *stmt)
{
	static const struct {
		const char *name;
		enum way way; /* as far as it looks into its operand */
	} modest[] = { { "count", ANY }, { "is_array", SAME },
		{ "is_boolean", SAME }, { "is_null", SAME },
		{ "is_number", SAME }, { "is_object", SAME },
		{ "is_set", SAME }, { "is_string", SAME },
		{ "type_name", SAME } };
	const char *name = stmt->builtin->name;
	const ir_operand *args = stmt->args;

	if (strcmp(name, "object.get") == 0 && ir_is_constant(args[1]) &&
	    s->func->constants[~args[1]].tag == VALUE_STRING) {
		struct holder *otherwise = holder_read(s, args[2]);

		add_same(s, otherwise,
		    read_dot(s, args[0], args[1], stmt->target));
		return true;
	}
	for (size_t i = 0; i < ARRAY_LEN(modest); i++) {
		if (strcmp(name, modest[i].name) != 0)
			continue;
		add_edge(s, holder_read(s, args[0]), modest[i].way,
		    (struct str){ 0 }, NULL);
		holder_written(s, stmt->target);
		return true;
	}
	return false;
}

/* What replaces a function or a builtin may read more than that. */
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

/* By its fields. Cursors are not of the input, and what is being built has only what
 * has escaped. */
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
	    (stmt->op != IR_CALL_BUILTIN ||
		(stmt->builtin->flags & BUILTIN_VOID) == 0))
		holder_written(s, stmt->target);
}

/* Without its block. */
static void
read_stmt(struct search *s, const struct ir_stmt *stmt)
{
	struct holder *from;

	switch ((enum ir_op)stmt->op) {
	case IR_INPUT:
		read_input(s, stmt);
		break;
	case IR_DOT:
		read_dot(s, stmt->a, stmt->b, stmt->target);
		break;
	case IR_ASSIGN:
		from = holder_read(s, stmt->a);
		add_same(s, from, holder_written(s, stmt->target));
		break;
	case IR_ASSIGN_ONCE: /* compares the two */
		escape(s, stmt->target);
		escape(s, stmt->a);
		break;
	case IR_RETURN:
		add_same(s, holder_read(s, stmt->a), s->result);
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
		add_edge(s, holder_read(s, stmt->a), ANY, (struct str){ 0 },
		    NULL);
		break;
	case IR_SCAN:
	case IR_NOT_FALSE:
	case IR_IS_DEFINED:
	case IR_IS_UNDEFINED:
	case IR_IS_COLLECTION:
		break;
	case IR_TRACE: /* shows what it likes */
		s->input.whole = true;
		break;
	default:
		read_other(s, stmt);
		break;
	}
}

/* The block of a statement, or of the function. Recursion ends at IR_NEST_MAX, since
 * nothing is read behind a mark for tracing. */
static void
read_block(struct search *s, const struct ir_block *block,
    const struct ir_stmt *of)
{
	bool scan = of != NULL && of->op == IR_SCAN;
	struct holder *source = scan ? holder_read(s, of->a) : NULL;

	avec_push(s->arena, &s->open, s->n_blocks++);
	if (scan) {
		holder_written(s, of->target);
		add_edge(s, source, ANY, (struct str){ 0 },
		    holder_written(s, of->b));
	}
	for (uint32_t i = 0; i < block->n && !s->input.whole; i++) {
		read_stmt(s, &block->stmts[i]);
		if (block->stmts[i].block != NULL)
			read_block(s, block->stmts[i].block, &block->stmts[i]);
	}
	s->open.n--;
}

static void
read_func(struct search *s, const struct ir_func *func, struct holder *ends)
{
	s->func = func;
	s->result = &ends[0];
	s->locals = arena_zalloc(s->arena, func->n_locals * sizeof(*s->locals));
	avec_push(s->arena, &s->open, s->n_blocks++); /* around its body */
	for (uint32_t i = 0; i < func->n_args; i++)
		add_same(s, &ends[1 + i], holder_written(s, (int32_t)i));
	read_block(s, func->body, NULL);
	s->open.n--;
}

const struct value_parts *
wanted_find(const struct ir_program *program, const struct ir_func *query,
    struct arena *arena)
{
	struct search s = { .arena = arena_new(), .program = program };
	struct holder answer = { .escapes = true };
	const struct value_parts *parts;

	s.ends = arena_zalloc(s.arena, program->n_funcs * sizeof(*s.ends));
	s.documents = arena_zalloc(s.arena, program->n_nodes * sizeof(bool));
	read_func(&s, query, &answer);
	while (s.unread.n > 0 && !s.input.whole) {
		const struct ir_func *func = vec_pop(&s.unread);

		read_func(&s, func, s.ends[func->id]);
	}
	while (s.arrivals.n > 0 && !s.input.whole) {
		struct arrival next = vec_pop(&s.arrivals);

		arrive(&s, next.at, next.path);
	}
	parts = path_parts(&s, &s.input, arena);
	map_fini(&s.paths);
	arena_free(s.arena);
	return parts;
}
