/* json.filter and json.remove, and parsing of JSON Pointer paths (RFC 6901).
 *
 * The paths are merged into a trie of nested objects with null leaves, which is
 * then walked together with the value. A leaf covers everything below it, so a
 * longer path through a leaf has no effect. */
#include "rego/builtin/helpers.h"

#include <assert.h>
#include <stdlib.h>

enum { PATH_SEGMENTS_MAX = JSON_DEPTH_MAX };

/* Splits "/a/b" or "a/b" into segments. An empty string has none. */
static enum builtin_status
split_path(struct builtin_ctx *ctx, struct str s, struct value *ret)
{
	struct value *items;
	size_t n = 1, i, from;

	if (s.len == 0) {
		*ret = value_array(NULL, 0);
		return BUILTIN_OK;
	}
	while (s.len > 0 && s.p[0] == '/') {
		s.p++;
		s.len--;
	}
	for (i = 0; i < s.len; i++)
		n += s.p[i] == '/';
	if (n > PATH_SEGMENTS_MAX)
		return builtin_fail(ctx, "a path has more than %d segments", PATH_SEGMENTS_MAX);
	items = builtin_items(ctx, n);
	if (items == NULL || !arena_room(ctx->arena, s.len + 16 * n))
		return builtin_memory_exceeded(ctx);
	n = 0;
	for (from = 0, i = 0; i <= s.len; i++) {
		if (i < s.len && s.p[i] != '/')
			continue;
		items[n++] = value_string(str_unescape_pointer(ctx->arena,
		    str_from(s.p + from, i - from)));
		from = i + 1;
	}
	*ret = value_array(items, n);
	return BUILTIN_OK;
}

enum builtin_status
builtin_json_path(struct builtin_ctx *ctx, struct value path, struct value *ret)
{
	if (path.tag == VALUE_STRING)
		return split_path(ctx, value_str(path), ret);
	if (path.tag != VALUE_ARRAY)
		return builtin_type_fail(ctx,
		    "operand 2 must be one of {set, array} containing string paths or array of "
		    "path segments but got %s",
		    value_type_name(path));
	if (path.len > PATH_SEGMENTS_MAX)
		return builtin_fail(ctx, "a path has more than %d segments", PATH_SEGMENTS_MAX);
	*ret = path;
	return BUILTIN_OK;
}

/* Builds the trie of `n` sorted paths that share their first `depth` segments
 * and are all longer than that. */
static enum builtin_status
path_tree(struct builtin_ctx *ctx, const struct value *paths, size_t n, size_t depth,
    struct value *ret)
{
	struct value_pair *pairs = builtin_pairs(ctx, n);
	enum builtin_status status;
	size_t i, end, n_pairs = 0;
	struct value key;

	if (pairs == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < n; i = end) {
		key = paths[i].items[depth];
		for (end = i + 1; end < n; end++)
			if (!value_eq(paths[end].items[depth], key))
				break;
		pairs[n_pairs].key = key;
		pairs[n_pairs].val = VALUE_NIL;
		/* The shortest path sorts first. If it ends here, this is a leaf. */
		if (paths[i].len > depth + 1) {
			status = path_tree(ctx, paths + i, end - i, depth + 1, &pairs[n_pairs].val);
			if (status != BUILTIN_OK)
				return status;
		}
		n_pairs++;
	}
	*ret = value_object_from(pairs, n_pairs);
	return BUILTIN_OK;
}

/* Builds the trie of the paths in operand 2, ignoring empty paths. */
static enum builtin_status
read_paths(struct builtin_ctx *ctx, struct value operand, struct value *ret)
{
	struct value *paths;
	struct value sorted;
	enum builtin_status status;
	size_t i, n = 0;

	if (operand.tag != VALUE_ARRAY && operand.tag != VALUE_SET)
		return builtin_operand_fail(ctx, 2, "one of {set, array}", operand);
	paths = builtin_items(ctx, operand.len);
	if (paths == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < operand.len; i++) {
		status = builtin_json_path(ctx, operand.items[i], &paths[n]);
		if (status != BUILTIN_OK)
			return status;
		n += paths[n].len > 0;
	}
	sorted = value_set_from(paths, n);
	return path_tree(ctx, sorted.items, sorted.len, 0, ret);
}

/* Returns the subtree for array element `i`, whose key is the index as a string. */
static const struct value *
tree_at_index(struct value tree, size_t i)
{
	char text[24];

	snprintf(text, sizeof(text), "%zu", i);
	return value_object_get(tree, value_string_c(text));
}

enum { PRUNE_KEEP, PRUNE_DROP }; /* the meaning of a leaf */

static enum builtin_status prune(struct builtin_ctx *ctx, struct value v, const struct value *tree,
    int mode, struct value *ret);

static enum builtin_status
prune_object(struct builtin_ctx *ctx, struct value v, struct value tree, int mode,
    struct value *ret)
{
	struct value_pair *pairs = builtin_pairs(ctx, v.len);
	enum builtin_status status;
	size_t i, n = 0;

	if (pairs == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < v.len; i++) {
		pairs[n].key = v.pairs[i].key;
		status = prune(ctx, v.pairs[i].val, value_object_get(tree, pairs[n].key), mode,
		    &pairs[n].val);
		if (status != BUILTIN_OK)
			return status;
		n += value_defined(pairs[n].val);
	}
	*ret = value_object_from(pairs, n);
	return BUILTIN_OK;
}

static enum builtin_status
prune_list(struct builtin_ctx *ctx, struct value v, struct value tree, int mode, struct value *ret)
{
	struct value *items = builtin_items(ctx, v.len);
	enum builtin_status status;
	const struct value *sub;
	size_t i, n = 0;

	if (items == NULL)
		return BUILTIN_HALT;
	for (i = 0; i < v.len; i++) {
		sub = v.tag == VALUE_SET ? value_object_get(tree, v.items[i]) :
					   tree_at_index(tree, i);
		status = prune(ctx, v.items[i], sub, mode, &items[n]);
		if (status != BUILTIN_OK)
			return status;
		n += value_defined(items[n]);
	}
	*ret = v.tag == VALUE_SET ? value_set_from(items, n) : value_array(items, n);
	return BUILTIN_OK;
}

/* Keeps only (PRUNE_KEEP) or removes (PRUNE_DROP) the parts of `v` that the
 * trie selects. `*ret` is undefined if nothing remains. */
static enum builtin_status
prune(struct builtin_ctx *ctx, struct value v, const struct value *tree, int mode,
    struct value *ret)
{
	if (tree == NULL || tree->tag == VALUE_NULL) {
		*ret = (tree == NULL) == (mode == PRUNE_KEEP) ? VALUE_UNDEF : v;
		return BUILTIN_OK;
	}
	if (v.tag == VALUE_OBJECT)
		return prune_object(ctx, v, *tree, mode, ret);
	if (value_is_collection(v))
		return prune_list(ctx, v, *tree, mode, ret);
	*ret = v;
	return BUILTIN_OK;
}

static enum builtin_status
prune_call(struct builtin_ctx *ctx, const struct value *args, int mode, struct value *ret)
{
	struct value tree;
	enum builtin_status status = read_paths(ctx, args[1], &tree);

	if (status != BUILTIN_OK)
		return status;
	return prune(ctx, args[0], &tree, mode, ret);
}

enum builtin_status
builtin_json_filter(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return prune_call(ctx, args, PRUNE_KEEP, ret);
}

enum builtin_status
builtin_json_remove(struct builtin_ctx *ctx, const struct value *args, struct value *ret)
{
	return prune_call(ctx, args, PRUNE_DROP, ret);
}
