/* Input slots: builds an input document from an array of values for predeclared
 * paths.
 *
 * The paths form a trie whose leaves are the slots. Nodes are stored in one
 * array, parents before children and siblings sorted by name. That is the key
 * order of an object, so building an input needs no lookups. */
#include <stdlib.h>

#include "libregent/internal.h"

enum {
	SLOT_PATH_MAX = 1024, /* Bytes. */
	SLOT_DEPTH_MAX = 32, /* Components per path. */
};

struct node {
	struct str name;
	size_t first, n; /* The children; a node without any is a slot. */
	size_t slot;
};

struct regent_slots {
	struct arena *arena;
	size_t n; /* Number of slots. */
	enum regent_type *types; /* Per slot; REGENT_UNDEFINED accepts any. */
	struct node *nodes; /* The first is the root. */
	size_t n_nodes;
};

struct path {
	struct str names[SLOT_DEPTH_MAX];
	size_t n;
	size_t slot;
};

/* Splits "input.a.b" into the components after "input". Returns false if it is
 * invalid. */
static bool
read_path(struct arena *arena, const char *text, struct path *ret)
{
	struct str left = str_from_c(text);

	if (left.len > SLOT_PATH_MAX || !utf8_valid(left) || !str_starts_with(left, STR("input.")))
		return false;
	left = str_from(arena_strndup(arena, left.p, left.len), left.len);
	for (size_t at = sizeof("input"); at <= left.len;) {
		struct str name = str_from(left.p + at, strcspn(left.p + at, "."));

		if (name.len == 0 || ret->n == SLOT_DEPTH_MAX ||
		    strpbrk(arena_strndup(arena, name.p, name.len), "[]\"") != NULL)
			return false;
		ret->names[ret->n++] = name;
		at += name.len + 1;
	}
	return ret->n > 0;
}

static int
by_names(const void *a, const void *b)
{
	const struct path *x = a, *y = b;

	for (size_t i = 0; i < x->n && i < y->n; i++) {
		int order = str_cmp(x->names[i], y->names[i]);

		if (order != 0)
			return order;
	}
	return (x->n > y->n) - (x->n < y->n);
}

/* Returns true if a path equals or is a prefix of another. In sorted order they
 * are adjacent. */
static bool
has_overlap(const struct path *paths, size_t n)
{
	for (size_t i = 1; i < n; i++) {
		size_t k = 0;

		while (k < paths[i - 1].n && k < paths[i].n &&
		    str_eq(paths[i - 1].names[k], paths[i].names[k]))
			k++;
		if (k == paths[i - 1].n)
			return true;
	}
	return false;
}

/* Adds the children of `node` from paths that share their first `depth` components. */
static void
add_nodes(struct regent_slots *slots, size_t node, const struct path *paths, size_t n, size_t depth)
{
	size_t first = slots->n_nodes, begin[2] = { 0, 0 }, count = 0;

	for (size_t i = 0; i < n; i++)
		if (i == 0 || !str_eq(paths[i - 1].names[depth], paths[i].names[depth]))
			slots->nodes[first + count++] = (struct node){
				.name = paths[i].names[depth]
			};
	slots->nodes[node].first = first;
	slots->nodes[node].n = count;
	slots->n_nodes += count;
	for (size_t k = 0; k < count; k++, begin[0] = begin[1]) {
		while (begin[1] < n &&
		    str_eq(paths[begin[1]].names[depth], slots->nodes[first + k].name))
			begin[1]++;
		if (paths[begin[0]].n == depth + 1)
			slots->nodes[first + k].slot = paths[begin[0]].slot;
		else
			add_nodes(slots, first + k, paths + begin[0], begin[1] - begin[0],
			    depth + 1);
	}
}

static bool
fill_slots(struct regent_slots *result, const struct regent_slot *slots, size_t n)
{
	struct path *paths = arena_zalloc(result->arena, (n + 1) * sizeof(*paths));
	size_t n_names = 1;

	result->n = n;
	result->types = arena_array(result->arena, n + 1, sizeof(*result->types));
	for (size_t i = 0; i < n; i++) {
		if (slots[i].path == NULL || slots[i].type > REGENT_SET ||
		    !read_path(result->arena, slots[i].path, &paths[i]))
			return false;
		paths[i].slot = i;
		n_names += paths[i].n;
		result->types[i] = slots[i].type;
	}
	qsort(paths, n, sizeof(*paths), by_names);
	if (has_overlap(paths, n))
		return false;
	result->nodes = arena_zalloc(result->arena, n_names * sizeof(struct node));
	result->n_nodes = 1;
	add_nodes(result, 0, paths, n, 0);
	return true;
}

enum regent_status
regent_slots_new(const struct regent_slot *slots, size_t n, struct regent_slots **ret)
{
	struct regent_slots *result;

	if (n == 0 || n > REGENT_SLOTS_MAX)
		return REGENT_INVALID;
	result = mem_zalloc(sizeof(*result));
	result->arena = arena_new();
	if (!fill_slots(result, slots, n)) {
		regent_slots_free(result);
		return REGENT_INVALID;
	}
	*ret = result;
	return REGENT_OK;
}

void
regent_slots_free(struct regent_slots *slots)
{
	if (slots == NULL)
		return;
	arena_free(slots->arena);
	mem_free(slots);
}

bool
slots_fit(const struct regent_slots *slots, const struct regent_value *values, size_t n)
{
	if (n != slots->n)
		return false;
	for (size_t i = 0; i < n; i++) {
		enum regent_type type = regent_value_type(values[i]);

		if (type != REGENT_UNDEFINED && slots->types[i] != REGENT_UNDEFINED &&
		    type != slots->types[i])
			return false;
	}
	return true;
}

/* Returns undefined if no slot below the node has a value. */
static struct value
build_node(struct arena *arena, const struct regent_slots *slots, const struct node *node,
    const struct regent_value *values)
{
	struct value_pair *pairs;
	size_t n = 0;

	if (node->n == 0)
		return value_in(values[node->slot]);
	pairs = arena_array(arena, node->n, sizeof(*pairs));
	for (size_t i = 0; i < node->n; i++) {
		const struct node *child = &slots->nodes[node->first + i];
		struct value v = build_node(arena, slots, child, values);

		if (value_defined(v))
			pairs[n++] = (struct value_pair){ value_string(child->name), v };
	}
	return n == 0 ? VALUE_UNDEF : value_object_from(pairs, n);
}

struct value
slots_value(struct arena *arena, const struct regent_slots *slots,
    const struct regent_value *values)
{
	struct value v = build_node(arena, slots, &slots->nodes[0], values);

	return value_defined(v) ? v : value_object_from(NULL, 0);
}
