/* Merges a bundle's data files into one document and checks it against the roots. */
#include <stdlib.h>

#include "opa/bundle/files.h"
#include "rego/tool.h"

/* Returns true if `a` and `b` have conflicting values, and appends the path to
 * `out`. The parsers' depth limit bounds the recursion. */
static bool
find_conflict(struct value a, struct value b, struct buf *out)
{
	size_t len = out->len;
	uint32_t i = 0, k = 0;

	if (a.tag != VALUE_OBJECT || b.tag != VALUE_OBJECT)
		return !value_eq(a, b);
	while (i < a.len && k < b.len) {
		int c = value_cmp(a.pairs[i].key, b.pairs[k].key);

		if (c == 0) {
			buf_add_byte(out, '/');
			buf_add_str(out, value_str(a.pairs[i].key));
			if (find_conflict(a.pairs[i].val, b.pairs[k].val, out))
				return true;
			out->len = len;
		}
		i += c <= 0;
		k += c >= 0;
	}
	return false;
}

/* Wraps `v` in the file's directories: {"a": {"b": v}} for a file in a/b. */
static struct value
nest(struct arena *arena, const char *path, struct value v)
{
	size_t end = strlen(path);

	while (end > 0) {
		size_t begin;

		while (end > 0 && path[end] != '/')
			end--;
		if (end == 0)
			break;
		begin = end;
		while (begin > 0 && path[begin - 1] != '/')
			begin--;
		v = value_object_with(arena, VALUE_UNDEF,
		    value_string(str_from(path + begin, end - begin)), v);
		end = begin == 0 ? 0 : begin - 1;
	}
	return v;
}

[[nodiscard]] static enum err
parse(struct arena *arena, const struct bundle_file *file, struct value *ret, struct diag *diag)
{
	/* Leave depth for the enclosing directories. */
	struct json_limits limits = {
		.bytes = BUNDLE_FILE_BYTES_MAX,
		.depth = VALUE_DEPTH_MAX - BUNDLE_PATH_DEPTH_MAX,
	};
	struct diag inner = { 0 };
	struct value v;
	enum err e;

	e = file->kind == BUNDLE_YAML ? yaml_to_data(arena, file->content, &v, &inner) :
					value_from_json(arena, file->content, &limits, &v, &inner);
	if (e != OK)
		return err_at(diag, e, file->path, inner.row, inner.col, "%s", inner.text);
	v = nest(arena, file->path, v);
	if (v.tag != VALUE_OBJECT)
		return err_at(diag, ERR_REFUSED, file->path, 1, 1,
		    "the root of data must be an object, not %s", value_type_name(v));
	*ret = v;
	return OK;
}

static bool
leads_to_root(const struct bundle *bundle, struct str path)
{
	for (size_t i = 0; i < bundle->n_roots; i++) {
		struct str root = str_from_c(bundle->roots[i]);

		if (path.len == 0 || (str_starts_with(root, path) && root.p[path.len] == '/'))
			return true;
	}
	return false;
}

/* Returns true if part of `v` is outside the roots, and leaves its location in
 * `path`. */
static bool
find_outside_roots(const struct bundle *bundle, struct value v, struct buf *path)
{
	size_t len = path->len;

	if (bundle_covers(bundle, buf_cstr(path)))
		return false;
	if (v.tag != VALUE_OBJECT || !leads_to_root(bundle, buf_str(path)))
		return true;
	for (uint32_t i = 0; i < v.len; i++) {
		if (len > 0)
			buf_add_byte(path, '/');
		buf_add_str(path, value_str(v.pairs[i].key));
		if (find_outside_roots(bundle, v.pairs[i].val, path))
			return true;
		path->len = len;
	}
	return false;
}

enum err
bundle_data_read(const struct bundle_files *files, struct bundle *bundle, struct diag *diag)
{
	struct value data = value_object_from(NULL, 0);
	struct buf path = { 0 };
	enum err e = OK;

	for (size_t i = 0; i < files->list.n && e == OK; i++) {
		const struct bundle_file *file = &files->list.items[i];
		struct value v;
		int64_t start;

		if (file->kind != BUNDLE_JSON && file->kind != BUNDLE_YAML)
			continue;
		start = clock_mono_ns();
		e = parse(files->arena, file, &v, diag);
		bundle->data_ns += clock_mono_ns() - start;
		if (e != OK)
			break;
		buf_clear(&path);
		if (find_conflict(data, v, &path))
			e = err_at(diag, ERR_REFUSED, file->path, 0, 0,
			    "data%s has conflicting values", buf_cstr(&path));
		data = value_merge(files->arena, data, v);
		buf_clear(&path);
		if (e == OK && find_outside_roots(bundle, v, &path))
			e = err_at(diag, ERR_REFUSED, file->path, 0, 0,
			    "data/%s is outside the manifest's roots", buf_cstr(&path));
	}
	buf_fini(&path);
	if (e == OK)
		bundle->data = data;
	return e;
}
