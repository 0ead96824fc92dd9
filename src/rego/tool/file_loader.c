/* Recursive loader for policy and data files.
 *
 * Directory entries are read in bytewise order, so that errors and rules have
 * the same order on every system. */
#include "rego/tool/file_loader.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/ascii.h"
#include "rego/compile/var_set.h"
#include "value/yaml/yaml.h"

/* The state for loading one command-line path. */
struct loader {
	struct arena *arena;
	enum rego_version version;
	struct load *load;
	struct rego_errors *errors;
	const char *dirs[LOAD_DEPTH_MAX + 1]; /* directory names, outermost first */
	size_t n_dirs;
	struct str prefix; /* "a.b" of "a.b:path" */
};

static bool
has_suffix(const char *path, const char *suffix)
{
	return str_ends_with(str_from_c(path), str_from_c(suffix));
}

static void
add_diag(struct rego_errors *errors, const char *file, const struct diag *diag)
{
	if (diag->row != 0)
		rego_error_add(errors, REGO_OK, NULL, "%s:%u:%u: %s", file, diag->row, diag->col,
		    diag->text);
	else
		rego_error_add(errors, REGO_OK, NULL, "%s: %s", file, diag->text);
}

/* -- data ----------------------------------------------------------------- */

/* Returns true if the objects conflict: both have a key whose values are not
 * both objects. Appends the first such key to `path`. JSON_DEPTH_MAX bounds the
 * recursion. */
static bool
find_conflict(struct value a, struct value b, struct buf *path)
{
	size_t len = path->len;

	for (uint32_t i = 0; i < b.len; i++) {
		struct value key = b.pairs[i].key, val = b.pairs[i].val;
		const struct value *other = value_object_get(a, key);

		if (other == NULL)
			continue;
		buf_printf(path, "." STR_FMT, STR_ARG(value_str(key)));
		if (other->tag != VALUE_OBJECT || val.tag != VALUE_OBJECT ||
		    find_conflict(*other, val, path))
			return true;
		path->len = len;
	}
	return false;
}

enum err
load_add_data(struct arena *arena, const char *file, struct value doc, struct load *load,
    struct rego_errors *errors)
{
	struct load_data item = { file, doc };
	struct buf path = { 0 };
	enum err e = OK;

	if (doc.tag != VALUE_OBJECT) {
		rego_error_add(errors, REGO_OK, NULL, "%s: document must be of type object", file);
		return ERR_SYNTAX;
	}
	for (size_t i = 0; i < load->docs.n && e == OK; i++) {
		buf_clear(&path);
		buf_add_c(&path, "data");
		if (!find_conflict(load->docs.items[i].doc, doc, &path))
			continue;
		rego_error_add(errors, REGO_OK, NULL,
		    "%s: merge error: conflicting values at %s, also defined in %s", file,
		    buf_cstr(&path), load->docs.items[i].file);
		e = ERR_SYNTAX;
	}
	buf_fini(&path);
	if (e != OK)
		return e;
	avec_push(arena, &load->docs, item);
	load->data = load->data.tag == VALUE_OBJECT ? value_merge(arena, load->data, doc) : doc;
	return OK;
}

enum err
load_value(struct arena *arena, const char *file, struct str text, struct value *ret,
    struct diag *diag)
{
	struct diag inner = { 0 };
	enum err e;

	if (has_suffix(file, ".yaml") || has_suffix(file, ".yml")) {
		e = yaml_to_data(arena, text, ret, &inner);
		return e == OK ? OK :
				 err_set(diag, e, "error converting YAML to JSON: %s", inner.text);
	}
	return value_from_json(arena, text, &json_limits_default, ret, diag);
}

enum err
load_input(struct arena *arena, struct str text, struct value *ret, struct diag *diag)
{
	struct diag json = { 0 };
	enum err e = value_from_json(arena, text, &json_limits_default, ret, &json);

	if (e == OK)
		return OK;
	/* JSON that exceeds a limit would exceed it as YAML too. */
	if (e == ERR_LIMIT)
		return err_set(diag, e, "%s", json.text);
	return yaml_to_data(arena, text, ret, diag);
}

const char *
load_errno_text(struct arena *arena, int number)
{
	char *text = arena_strdup(arena, strerror(number));

	if (text[0] >= 'A' && text[0] <= 'Z')
		text[0] += 'a' - 'A';
	return text;
}

static struct value
wrap(struct arena *arena, struct str key, struct value doc)
{
	struct value_pair *pair = arena_alloc(arena, sizeof(*pair));

	*pair = (struct value_pair){ value_string(key), doc };
	return value_object_from(pair, 1);
}

/* Nests the document under the current directories and the prefix. */
static struct value
nest_document(const struct loader *l, struct value doc)
{
	struct str prefix = l->prefix;

	for (size_t i = l->n_dirs; i > 0; i--)
		doc = wrap(l->arena, str_from_c(l->dirs[i - 1]), doc);
	while (prefix.len > 0) {
		size_t from = prefix.len;

		while (from > 0 && prefix.p[from - 1] != '.')
			from--;
		doc = wrap(l->arena, str_from(prefix.p + from, prefix.len - from), doc);
		prefix.len = from > 0 ? from - 1 : 0;
	}
	return doc;
}

/* -- files ---------------------------------------------------------------- */

static void
read_data(struct loader *l, const char *path, struct str text)
{
	int64_t start = clock_mono_ns();
	struct diag diag = { 0 };
	struct value doc;
	enum err e = load_value(l->arena, path, text, &doc, &diag);

	l->load->data_ns += clock_mono_ns() - start;
	if (e != OK)
		add_diag(l->errors, path, &diag);
	else
		(void)load_add_data(l->arena, path, nest_document(l, doc), l->load, l->errors);
}

static void
read_text(struct loader *l, const char *path)
{
	struct diag diag = { 0 };
	struct buf text = { 0 };

	if (file_read(path, LOAD_BYTES_MAX, &text, &diag) != OK) {
		add_diag(l->errors, path, &diag);
	} else if (has_suffix(path, ".rego")) {
		struct rego_source source = { path,
			str_from(arena_strndup(l->arena, text.data, text.len), text.len),
			l->version };

		avec_push(l->arena, &l->load->sources, source);
	} else {
		read_data(l, path, buf_str(&text));
	}
	buf_fini(&text);
}

static bool
has_known_extension(const char *path)
{
	return has_suffix(path, ".rego") || has_suffix(path, ".json") ||
	    has_suffix(path, ".yaml") || has_suffix(path, ".yml");
}

const char *
load_clean_path(struct arena *arena, const char *path)
{
	size_t n = 0, root = path[0] == '/', kept = root, len;
	char *out = arena_alloc(arena, strlen(path) + 2);

	if (root > 0)
		out[n++] = '/';
	for (; *path != '\0'; path += len + (path[len] == '/')) {
		struct str part = str_from(path, strcspn(path, "/"));

		len = part.len;
		if (len == 0 || str_eq_c(part, "."))
			continue;
		if (str_eq_c(part, "..") && n > kept) {
			while (--n > kept && out[n] != '/')
				;
			continue;
		}
		if (str_eq_c(part, "..") && root > 0)
			continue;
		if (n > root)
			out[n++] = '/';
		memcpy(out + n, path, len);
		n += len;
		if (str_eq_c(part, ".."))
			kept = n;
	}
	if (n == 0)
		out[n++] = '.';
	out[n] = '\0';
	return out;
}

/* Returns the deduplication key: the file name and, for a data file, its data
 * path. One file can thus be loaded at two data paths. */
static const char *
file_key(const struct loader *l, const char *path)
{
	struct buf key = { 0 };

	buf_add_c(&key, load_clean_path(l->arena, path));
	if (!has_suffix(path, ".rego")) {
		buf_printf(&key, ":" STR_FMT, STR_ARG(l->prefix));
		for (size_t i = 0; i < l->n_dirs; i++)
			buf_printf(&key, "/%s", l->dirs[i]);
	}
	return buf_move(l->arena, &key).p;
}

static void
read_file(struct loader *l, const char *path, size_t depth)
{
	struct load *load = l->load;
	struct str key;

	if (!has_known_extension(path)) {
		if (depth == 0)
			rego_error_add(l->errors, REGO_OK, NULL,
			    "%s: unrecognized file: expected a policy (.rego) or data (.json, "
			    ".yaml or .yml)",
			    path);
		return;
	}
	key = str_from_c(file_key(l, path));
	if (load->files == NULL)
		load->files = arena_zalloc(l->arena, sizeof(*load->files));
	if (var_set_has(load->files, key))
		return;
	(void)var_set_add(l->arena, load->files, key);
	if (load->files->n <= LOAD_FILES_MAX)
		read_text(l, path);
	else if (load->files->n == LOAD_FILES_MAX + 1)
		rego_error_add(l->errors, REGO_OK, NULL, "%s: more than %d files", path,
		    LOAD_FILES_MAX);
}

static bool
is_ignored(const struct loader *l, const char *path, bool is_dir, size_t depth)
{
	const char *slash = strrchr(path, '/');
	const char *name = slash != NULL ? slash + 1 : path;

	for (size_t i = 0; i < l->load->n_ignore && depth > 0; i++)
		if (fnmatch(l->load->ignore[i], name, FNM_PATHNAME) == 0)
			return true;
	return l->load->only_rego && !is_dir && !has_suffix(name, ".rego");
}

struct entry {
	const char *name;
	unsigned char type; /* DT_* */
};

static int
entry_cmp(const void *a, const void *b)
{
	return strcmp(((const struct entry *)a)->name, ((const struct entry *)b)->name);
}

/* Returns a directory's entries in sorted order. Adds an error and returns NULL
 * if it cannot be read. */
static const struct entry *
list_directory(struct loader *l, const char *path, size_t *ret_n)
{
	VEC(struct entry) names = { 0 };
	DIR *dir = opendir(path);
	const struct dirent *entry;

	if (dir == NULL) {
		rego_error_add(l->errors, REGO_OK, NULL, "open %s: %s", path,
		    load_errno_text(l->arena, errno));
		return NULL;
	}
	while (names.n <= LOAD_FILES_MAX && (entry = readdir(dir)) != NULL)
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
		    !file_is_volume_internal(entry->d_name))
			avec_push(l->arena, &names,
			    ((struct entry){
				arena_strdup(l->arena, entry->d_name), entry->d_type }));
	(void)closedir(dir);
	if (names.n > 0)
		qsort(names.items, names.n, sizeof(*names.items), entry_cmp);
	*ret_n = names.n;
	return names.items;
}

/* Records the position, among the sources, of the errors added since the last call. */
static void
record_error_positions(struct loader *l)
{
	while (l->load->error_positions.n < l->errors->list.n)
		avec_push(l->arena, &l->load->error_positions, l->load->sources.n);
}

/* Loads a file or directory. `type` is the entry's d_type, which usually saves
 * a stat() call. */
static void
read_path(struct loader *l, const char *path, unsigned char type, size_t depth)
{
	bool is_dir = type == DT_DIR;
	const struct entry *names;
	struct stat info;
	size_t n;

	if (type != DT_DIR && type != DT_REG) {
		if (stat(path, &info) != 0) {
			rego_error_add(l->errors, REGO_OK, NULL, "stat %s: %s", path,
			    load_errno_text(l->arena, errno));
			return;
		}
		is_dir = S_ISDIR(info.st_mode);
	}
	if (is_ignored(l, path, is_dir, depth))
		return;
	if (!is_dir) {
		read_file(l, path, depth);
		record_error_positions(l);
		return;
	}
	if (depth > LOAD_DEPTH_MAX) {
		rego_error_add(l->errors, REGO_OK, NULL,
		    "%s: directories are nested more than %d levels deep", path, LOAD_DEPTH_MAX);
		return;
	}
	if (depth > 0)
		l->dirs[l->n_dirs++] = strrchr(path, '/') != NULL ? strrchr(path, '/') + 1 : path;
	names = list_directory(l, path, &n);
	for (size_t i = 0; names != NULL && i < n; i++)
		read_path(l,
		    load_clean_path(l->arena, arena_printf(l->arena, "%s/%s", path, names[i].name)),
		    names[i].type, depth + 1);
	if (depth > 0)
		l->n_dirs--;
}

void
load_set_conflict_check(const struct load *load, struct rego_options *options)
{
	options->data = load->data;
	options->data_last = load->has_bundle_data;
}

const char *
load_url_path(struct arena *arena, struct str uri)
{
	char *path;
	size_t n = 0;

	if (!str_starts_with(uri, STR("file:///")) &&
	    !str_starts_with(uri, STR("file://localhost/")))
		return NULL;
	path = arena_alloc(arena, uri.len);
	for (size_t i = (size_t)str_find(uri, STR("/"), strlen("file://")); i < uri.len; i++) {
		char c = uri.p[i];

		if (c == '%' && i + 2 < uri.len && ascii_hex(uri.p[i + 1]) >= 0 &&
		    ascii_hex(uri.p[i + 2]) >= 0) {
			c = (char)(ascii_hex(uri.p[i + 1]) * 16 + ascii_hex(uri.p[i + 2]));
			i += 2;
		}
		if (c == '\0')
			return NULL;
		path[n++] = c;
	}
	path[n] = '\0';
	return path;
}

const char *
load_split(const char *path, struct str *ret_prefix)
{
	const char *colon;

	if (strncmp(path, "file://", 7) == 0)
		path += 7;
	colon = strchr(path, ':');
	*ret_prefix = (struct str){ 0 };
	if (colon == NULL || colon == path)
		return path;
	*ret_prefix = str_from(path, (size_t)(colon - path));
	return colon + 1;
}

enum err
load_path(struct arena *arena, const char *path, enum rego_version version, struct load *load,
    struct rego_errors *errors)
{
	struct loader l = { .arena = arena, .version = version, .load = load, .errors = errors };
	size_t n_errors = errors->list.n;

	path = load_split(path, &l.prefix);
	l.prefix.p = arena_strndup(arena, l.prefix.p, l.prefix.len);
	read_path(&l, path, DT_UNKNOWN, 0);
	record_error_positions(&l);
	return errors->list.n == n_errors ? OK : ERR_SYNTAX;
}
