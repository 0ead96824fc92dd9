/* The walk builtin, graph.reachable (breadth-first search) and
 * graph.reachable_paths (depth-first search). */
#include "rego/builtin/helpers.h"

#include <assert.h>

/* -- walk ------------------------------------------------------------------ */

enum {
	WALK_DEEP = 16, /* paths this long get spare capacity */
	WALK_FIRST = 1024, /* maximum initial capacity for results */
};

struct walker {
	struct builtin_ctx *ctx;
	/* The keys of the current path. Result paths share this array; entries
	 * past `written` are not yet in use. */
	struct value *path;
	size_t written, capacity;
	VEC(struct value) results; /* pairs of path and value */
};

static bool walk(struct walker *w, struct value path, struct value v);

/* Visits the child `v` at `key` below the path `before`. */
static bool
walk_into(struct walker *w, struct value before, struct value key, struct value v)
{
	size_t n = before.len;
	struct value *path;

	if (w->written != n || w->capacity == n) {
		w->capacity = n < WALK_DEEP ? n + 1 : 2 * n;
		path = builtin_items(w->ctx, w->capacity);
		if (path == NULL)
			return false;
		if (n > 0)
			memcpy(path, w->path, n * sizeof(*path));
		w->path = path;
	}
	w->path[n] = key;
	w->written = n + 1;
	return walk(w, value_array_extend(before, w->path), v);
}

/* Adds [path, v] and then visits v's children. Returns false at a limit. */
static bool
walk(struct walker *w, struct value path, struct value v)
{
	struct value *items = builtin_items(w->ctx, 2);
	bool ok = true;
	size_t i;

	if (items == NULL)
		return false;
	items[0] = path;
	items[1] = v;
	vec_push(&w->results, value_array(items, 2));
	for (i = 0; ok && v.tag == VALUE_ARRAY && i < v.len; i++)
		ok = walk_into(w, path, value_int((int64_t)i), v.items[i]);
	for (i = 0; ok && v.tag == VALUE_OBJECT && i < v.len; i++)
		ok = walk_into(w, path, v.pairs[i].key, v.pairs[i].val);
	for (i = 0; ok && v.tag == VALUE_SET && i < v.len; i++)
		ok = walk_into(w, path, v.items[i], v.items[i]);
	return ok;
}

enum builtin_status
builtin_walk(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct walker w = { .ctx = ctx };
	enum builtin_status status = BUILTIN_HALT;
	struct value *items;

	w.results.cap = (size_t)MIN(value_total_size(args[0]), (uint64_t)WALK_FIRST);
	w.results.items = mem_alloc(w.results.cap * sizeof(*items));
	if (walk(&w, value_array(NULL, 0), args[0])) {
		items = builtin_items(ctx, w.results.n);
		if (items != NULL) {
			memcpy(items, w.results.items, w.results.n * sizeof(*items));
			*ret = value_array(items, w.results.n);
			status = BUILTIN_OK;
		}
	}
	vec_fini(&w.results);
	return status;
}

/* -- reachable ------------------------------------------------------------- */

/* Finds a node's index, which is the position of its key in the graph object. */
static bool
find_node(struct value graph, struct value key, size_t *ret)
{
	const struct value *val = value_object_get(graph, key);
	const struct value_pair *pair;

	if (val == NULL)
		return false;
	pair = CONTAINER_OF(val, struct value_pair, val);
	*ret = (size_t)(pair - graph.pairs);
	return true;
}

/* Returns the number of edges. Anything but an array or set has none. */
static size_t
edge_count(struct value edges)
{
	return edges.tag == VALUE_ARRAY || edges.tag == VALUE_SET ? edges.len : 0;
}

struct bfs {
	struct value graph;
	bool *seen;
	size_t *queue; /* holds each node once */
	size_t n;
};

static void
enqueue_all(struct bfs *r, struct value nodes)
{
	size_t i, node;

	for (i = 0; i < edge_count(nodes); i++) {
		if (!find_node(r->graph, nodes.items[i], &node) || r->seen[node])
			continue;
		r->seen[node] = true;
		r->queue[r->n++] = node;
	}
}

enum builtin_status
builtin_graph_reachable(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct bfs r = { .graph = args[0] };
	enum builtin_status status = BUILTIN_HALT;
	struct value *items;
	struct value edges;
	size_t i;

	if (args[1].tag != VALUE_ARRAY && args[1].tag != VALUE_SET)
		return builtin_operand_fail(ctx, 2, "{array, set}", args[1]);
	r.seen = mem_calloc(r.graph.len, sizeof(*r.seen));
	r.queue = mem_calloc(r.graph.len, sizeof(*r.queue));
	enqueue_all(&r, args[1]);
	for (i = 0; i < r.n; i++) {
		edges = r.graph.pairs[r.queue[i]].val;
		if (!builtin_charge_steps(ctx, edge_count(edges)))
			goto out;
		enqueue_all(&r, edges);
	}
	items = builtin_items(ctx, r.n);
	if (items == NULL)
		goto out;
	for (i = 0; i < r.n; i++)
		items[i] = r.graph.pairs[r.queue[i]].key;
	*ret = value_set_from(items, r.n);
	status = BUILTIN_OK;
out:
	mem_free(r.seen);
	mem_free(r.queue);
	return status;
}

/* -- reachable_paths ------------------------------------------------------- */

/* An iterative depth-first search, because a path may be as long as the graph.
 * `path` holds the current nodes and `next[i]` the next edge to follow from the
 * i-th. */
struct path_search {
	struct builtin_ctx *ctx;
	struct value graph;
	VEC(size_t) path;
	VEC(size_t) next;
	unsigned char *on_path; /* occurrences; only the start can have 2 */
	VEC(struct value) found;
};

static void
enter(struct path_search *s, size_t node)
{
	vec_push(&s->path, node);
	vec_push(&s->next, 0);
	s->on_path[node]++;
}

static void
leave(struct path_search *s)
{
	s->on_path[vec_pop(&s->path)]--;
	(void)vec_pop(&s->next);
}

/* Adds the current path to the result. */
static bool
commit_path(struct path_search *s)
{
	struct value *items = builtin_items(s->ctx, s->path.n);
	size_t i;

	if (items == NULL)
		return false;
	for (i = 0; i < s->path.n; i++)
		items[i] = s->graph.pairs[s->path.items[i]].key;
	vec_push(&s->found, value_array(items, s->path.n));
	return true;
}

/* Adds all paths from `start`. A path ends at a node without edges, or before a
 * node that is missing or already on the path. */
static bool
paths_from(struct path_search *s, size_t start)
{
	struct value edges;
	size_t i, node;

	enter(s, start);
	while (s->path.n > 0) {
		edges = s->graph.pairs[vec_last(&s->path)].val;
		i = vec_last(&s->next)++;
		if (i >= edge_count(edges)) {
			if (i == 0 && !commit_path(s))
				return false;
			leave(s);
			continue;
		}
		/* OPA follows a self-edge of the start node once. */
		if (find_node(s->graph, edges.items[i], &node) &&
		    (s->path.n == 1 || s->on_path[node] == 0))
			enter(s, node);
		else if (!commit_path(s))
			return false;
	}
	return true;
}

enum builtin_status
builtin_graph_reachable_paths(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	struct path_search s = { .ctx = ctx, .graph = args[0] };
	enum builtin_status status = BUILTIN_HALT;
	struct value *items;
	size_t i, node;
	bool ok = true;

	if (args[1].tag != VALUE_ARRAY && args[1].tag != VALUE_SET)
		return builtin_operand_fail(ctx, 2, "{array, set}", args[1]);
	s.on_path = mem_calloc(s.graph.len, sizeof(*s.on_path));
	for (i = 0; ok && i < args[1].len; i++)
		if (find_node(s.graph, args[1].items[i], &node))
			ok = paths_from(&s, node);
	items = ok ? builtin_items(ctx, s.found.n) : NULL;
	if (items != NULL) {
		if (s.found.n > 0)
			memcpy(items, s.found.items, s.found.n * sizeof(*items));
		*ret = value_set_from(items, s.found.n);
		status = BUILTIN_OK;
	}
	mem_free(s.on_path);
	vec_fini(&s.path);
	vec_fini(&s.next);
	vec_fini(&s.found);
	return status;
}
