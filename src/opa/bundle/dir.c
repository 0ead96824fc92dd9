/* Reads a bundle from a directory tree. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "opa/bundle/files.h"
#include "rego/tool.h"

[[nodiscard]] static enum err walk(struct bundle_files *files, const char *dir, const char *prefix,
    unsigned depth, struct diag *diag);

[[nodiscard]] static enum err
read_one(struct bundle_files *files, const char *full, const char *relative, struct diag *diag)
{
	struct buf content = { 0 };
	const char *path;
	enum err e;

	if (bundle_file_kind(relative) == BUNDLE_OTHER && !files->all)
		return OK;
	e = bundle_files_begin(files, relative, &path, diag);
	if (e == OK)
		e = file_read(full, BUNDLE_FILE_BYTES_MAX, &content, diag);
	if (e == OK)
		e = bundle_files_grow(files, path, 0, content.len, diag);
	if (e == OK)
		bundle_files_add(files, path, buf_str(&content));
	buf_fini(&content);
	return e;
}

/* Returns true if a special file has the name of a bundle file or links to a
 * directory. */
static bool
affects_bundle(const struct bundle_files *files, const char *full, const char *relative)
{
	struct stat st;

	return files->all || bundle_file_kind(relative) != BUNDLE_OTHER ||
	    (stat(full, &st) == 0 && S_ISDIR(st.st_mode));
}

static bool
leads_to_file(const char *link)
{
	struct stat st;

	return stat(link, &st) == 0 && S_ISREG(st.st_mode);
}

/* Works like lstat() on the entry `full` of `dir`, but follows a link to a file inside
 * the bundle, and the kubelet's link to a directory. Other directory links could form
 * cycles, and links to hidden files could publish secrets. */
static int
entry_stat(const struct bundle_files *files, const char *dir, const char *full, struct stat *ret)
{
	char target[PATH_MAX], top[PATH_MAX];
	struct stat st;
	const char *inner;

	if (lstat(full, ret) != 0)
		return -1;
	if (!S_ISLNK(ret->st_mode) || realpath(full, target) == NULL || stat(target, &st) != 0)
		return 0;
	if (realpath(dir, top) != NULL && str_is_below(str_from_c(target), str_from_c(top))) {
		inner = target + strlen(top) + 1;
		if (file_is_volume_internal(inner) &&
		    strcmp(inner + strcspn(inner, "/"), strrchr(full, '/')) == 0)
			*ret = st;
	}
	if (S_ISREG(st.st_mode) && realpath(files->directory, top) != NULL &&
	    str_is_below(str_from_c(target), str_from_c(top)) &&
	    strstr(target + strlen(top), "/.") == NULL)
		*ret = st;
	return 0;
}

static enum err
visit(void *arg, const char *dir, const char *prefix, const char *name, unsigned depth,
    struct diag *diag)
{
	struct bundle_files *files = arg;
	const char *full = arena_printf(files->arena, "%s/%s", dir, name);
	const char *relative = prefix[0] == '\0' ?
	    arena_strdup(files->arena, name) :
	    arena_printf(files->arena, "%s/%s", prefix, name);
	struct stat st;

	if (entry_stat(files, dir, full, &st) != 0)
		return err_errno(diag, full);
	if (S_ISLNK(st.st_mode) && files->links && leads_to_file(full))
		return read_one(files, full, relative, diag);
	if (S_ISDIR(st.st_mode))
		return walk(files, full, relative, depth + 1, diag);
	if (!S_ISREG(st.st_mode) && !affects_bundle(files, full, relative))
		return OK;
	if (!S_ISREG(st.st_mode))
		return err_at(diag, ERR_REFUSED, relative, 0, 0,
		    "not a regular file or directory: links and devices are not allowed");
	return read_one(files, full, relative, diag);
}

static bool
is_ignored(const struct bundle_files *files, const char *name)
{
	if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || file_is_volume_internal(name))
		return true;
	for (size_t i = 0; i < files->n_ignore; i++)
		if (fnmatch(files->ignore[i], name, FNM_PATHNAME) == 0)
			return true;
	return !files->all && bundle_is_hidden(name);
}

typedef enum err entry_fn(void *arg, const char *dir, const char *prefix, const char *name,
    unsigned depth, struct diag *diag);

/* Calls `fn` for each entry that is not ignored, stopping at the first error. */
[[nodiscard]] static enum err
each_entry(const struct bundle_files *files, const char *path, const char *prefix, unsigned depth,
    entry_fn *fn, void *arg, struct diag *diag)
{
	struct dirent *entry;
	enum err e = OK;
	DIR *dir;

	if (depth > BUNDLE_PATH_DEPTH_MAX)
		return err_at(diag, ERR_LIMIT, prefix, 0, 0, "directories nest too deeply");
	dir = opendir(path);
	if (dir == NULL)
		return err_errno(diag, path);
	while (e == OK && (entry = readdir(dir)) != NULL)
		if (!is_ignored(files, entry->d_name))
			e = fn(arg, path, prefix, entry->d_name, depth, diag);
	closedir(dir);
	return e;
}

static enum err
walk(struct bundle_files *files, const char *path, const char *prefix, unsigned depth,
    struct diag *diag)
{
	return each_entry(files, path, prefix, depth, visit, files, diag);
}

/* -- Finding the bundle root -- */

struct manifests {
	const struct bundle_files *files;
	VEC(const char *) folders; /* Directories with a manifest. */
	VEC(const char *) sources; /* All policy and data files. */
};

static bool
is_source(const char *name)
{
	static const char *const ends[] = { ".rego", ".json", ".yaml", ".yml" };

	for (size_t i = 0; i < ARRAY_LEN(ends); i++)
		if (str_ends_with(str_from_c(name), str_from_c(ends[i])))
			return true;
	return false;
}

[[nodiscard]] static enum err find_manifests(struct manifests *found, const char *path,
    const char *prefix, unsigned depth, struct diag *diag);

/* Examines only names, because files outside the bundle root must not be read. */
static enum err
scan_entry(void *arg, const char *dir, const char *prefix, const char *name, unsigned depth,
    struct diag *diag)
{
	struct manifests *found = arg;
	struct arena *arena = found->files->arena;
	const char *full = arena_printf(arena, "%s/%s", dir, name);
	const char *relative = bundle_path_in(arena, prefix, name);
	struct stat st;

	if (entry_stat(found->files, dir, full, &st) != 0)
		return err_errno(diag, full);
	if (S_ISDIR(st.st_mode))
		return find_manifests(found, full, relative, depth + 1, diag);
	if (strcmp(name, ".manifest") == 0)
		avec_push(arena, &found->folders, prefix);
	else if (is_source(name))
		avec_push(arena, &found->sources, relative);
	return OK;
}

static enum err
find_manifests(struct manifests *found, const char *path, const char *prefix, unsigned depth,
    struct diag *diag)
{
	return each_entry(found->files, path, prefix, depth, scan_entry, found, diag);
}

static int
compare_names(const void *a, const void *b)
{
	return bundle_walk_cmp(*(const char *const *)a, *(const char *const *)b);
}

static const char *
manifest_in(struct arena *arena, const char *path, const char *folder)
{
	return load_clean_path(arena, arena_printf(arena, "%s/%s/.manifest", path, folder));
}

/* Finds the directory under `path` that contains the manifest. */
[[nodiscard]] static enum err
find_root(const struct bundle_files *files, const char *path, const char **ret, struct diag *diag)
{
	struct manifests found = { .files = files };
	const char **folders;
	enum err e = find_manifests(&found, path, "", 0, diag);

	if (e != OK)
		return e;
	folders = found.folders.items;
	if (found.folders.n > 1) {
		qsort(folders, found.folders.n, sizeof(*folders), compare_names);
		return err_set(diag, ERR_REFUSED,
		    "bundle read failed: bundle contains manifest files in multiple directories: "
		    "\"%s\" and \"%s\"",
		    manifest_in(files->arena, path, folders[0]),
		    manifest_in(files->arena, path, folders[1]));
	}
	*ret = found.folders.n == 0 ? "" : folders[0];
	return OK;
}

size_t
bundle_list_outside_root(struct arena *arena, const char *path,
    const struct bundle_options *options, const char **ret_root, const char *const **ret)
{
	const struct bundle_files files = { .arena = arena,
		.directory = path,
		.ignore = options->ignore,
		.n_ignore = options->n_ignore };
	struct manifests found = { .files = &files };
	const char *root;
	size_t n = 0, len;

	if (find_manifests(&found, path, "", 0, NULL) != OK || found.folders.n != 1 ||
	    found.folders.items[0][0] == '\0')
		return 0; /* Reading the bundle reports any error. */
	root = found.folders.items[0];
	len = strlen(root);
	for (size_t i = 0; i < found.sources.n; i++) {
		const char *file = found.sources.items[i];

		if (strncmp(file, root, len) != 0 || file[len] != '/')
			found.sources.items[n++] = load_clean_path(arena,
			    arena_printf(arena, "%s/%s", path, file));
	}
	if (n > 0)
		qsort(found.sources.items, n, sizeof(*found.sources.items), compare_names);
	*ret_root = load_clean_path(arena, arena_printf(arena, "%s/%s", path, root));
	*ret = found.sources.items;
	return n;
}

enum err
bundle_walk(struct bundle_files *files, const char *path, struct diag *diag)
{
	const char *volume = arena_printf(files->arena, "%s/..data", path), *root;
	uint64_t stamp = file_stamp(volume, 0);
	enum err e;

	files->directory = path;
	e = find_root(files, path, &root, diag);
	if (e != OK)
		return e;
	files->root = root;
	e = walk(files, root[0] == '\0' ? path : arena_printf(files->arena, "%s/%s", path, root),
	    "", 0, diag);
	/* The files could be from two versions of a ConfigMap. */
	if (e == OK && file_stamp(volume, 0) != stamp)
		return err_set(diag, ERR_BUSY, "%s was updated while it was read: try again", path);
	return e;
}
