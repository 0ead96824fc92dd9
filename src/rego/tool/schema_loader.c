/* Loads JSON Schemas from a file or, recursively, from a directory. */
#include "rego/tool/schema_loader.h"

#include <dirent.h>
#include <errno.h>
#include <sys/stat.h>

#include "rego/tool/file_loader.h"

struct reader {
	struct arena *arena;
	struct rego_errors *errors;
	struct schemas *out;
	struct value dirs[SCHEMAS_DEPTH_MAX + 1]; /* directory names, outermost first */
	uint32_t depth;
};

static enum err
fail(struct reader *r, const char *path, const char *text)
{
	rego_error_add(r->errors, REGO_OK, NULL, "%s: %s", path, text);
	return ERR_SYNTAX;
}

static enum err
fail_errno(struct reader *r, const char *operation, const char *path)
{
	rego_error_add(r->errors, REGO_OK, NULL, "%s %s: %s", operation, path,
	    load_errno_text(r->arena, errno));
	return ERR_SYNTAX;
}

/* Returns the file's base name without its extension. */
static struct value
schema_name(struct arena *arena, const char *path)
{
	const char *slash = strrchr(path, '/');
	const char *name = slash == NULL ? path : slash + 1;
	const char *dot = strrchr(name, '.');
	size_t len = dot == NULL ? strlen(name) : (size_t)(dot - name);

	return value_string(str_from(arena_strndup(arena, name, len), len));
}

static enum err
read_file(struct reader *r, const char *path, bool is_input)
{
	struct rego_schema schema = { .path = value_array(NULL, 0) };
	struct buf text = { 0 };
	struct diag diag = { 0 };
	struct str copy;
	enum err e = file_read(path, SCHEMAS_BYTES_MAX, &text, &diag);

	copy = buf_move(r->arena, &text);
	if (e == OK)
		e = load_input(r->arena, copy, &schema.schema, &diag);
	if (e != OK)
		return fail(r, path, diag.text);
	if (r->out->list.n >= SCHEMAS_FILES_MAX)
		return fail(r, path, "too many schemas");
	if (!is_input) {
		r->dirs[r->depth] = schema_name(r->arena, path);
		schema.path = value_array(arena_memdup(r->arena, r->dirs,
					      (r->depth + 1) * sizeof(r->dirs[0])),
		    r->depth + 1);
	}
	avec_push(r->arena, &r->out->list, schema);
	return OK;
}

static enum err read_directory(struct reader *r, const char *path);

static enum err
read_entry(struct reader *r, const char *parent, const char *name)
{
	const char *path = arena_printf(r->arena, "%s/%s", parent, name);
	struct stat info;
	enum err e;

	if (stat(path, &info) != 0 && lstat(path, &info) != 0)
		return fail_errno(r, "lstat", path);
	if (!S_ISDIR(info.st_mode))
		return read_file(r, path, false);
	if (r->depth >= SCHEMAS_DEPTH_MAX)
		return fail(r, path, "directories are nested too deeply");
	r->dirs[r->depth++] = value_string_c(arena_strdup(r->arena, name));
	e = read_directory(r, path);
	r->depth--;
	return e;
}

static enum err
read_directory(struct reader *r, const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;
	enum err e = OK;

	if (dir == NULL)
		return fail_errno(r, "open", path);
	while (e == OK && (entry = readdir(dir)) != NULL) {
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
		    !file_is_volume_internal(entry->d_name))
			e = read_entry(r, path, entry->d_name);
	}
	(void)closedir(dir);
	return e;
}

enum err
schemas_read(struct arena *arena, const char *path, struct schemas *ret, struct rego_errors *errors)
{
	struct reader r = { .arena = arena, .errors = errors, .out = ret };
	struct stat info;

	if (stat(path, &info) != 0)
		return fail_errno(&r, "stat", path);
	return S_ISDIR(info.st_mode) ? read_directory(&r, path) : read_file(&r, path, true);
}
