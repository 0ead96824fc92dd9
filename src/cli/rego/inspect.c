/* regent inspect: prints a bundle's manifest, namespaces and annotations, like
 * `opa inspect`. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <errno.h>

#include "opa/bundle/bundle.h"
#include "cli/rego/loader.h"
#include "api/row/row.h"

enum { CELL_MAX = 50 }; /* maximum bytes in a table cell */

struct inspect_options {
	bool annotations, compatible[COMPATIBLE_MAX];
	unsigned format;
};

enum { INSPECT_PRETTY, INSPECT_JSON };
static const char *const inspect_formats[] = { "pretty", "json", NULL };

#define AT(field) offsetof(struct inspect_options, field)
static const struct option inspect_table[] = {
	{ "annotations", 'a', OPTION_FLAG, AT(annotations), NULL, "List annotations", NULL },
	{ "format", 'f', OPTION_CHOICE, AT(format), "FORMAT", "Set the output format",
	    inspect_formats },
	COMPATIBLE_OPTIONS(struct inspect_options, compatible),
	{ 0 },
};
#undef AT

/* A file and the namespace under `data` that it defines. */
struct namespace_file {
	const char *namespace;
	const char *file;
	size_t order;
};

struct inspect {
	struct arena *arena;
	const struct inspect_options *options;
	struct rego_source *sources;
	size_t n_sources;
	bool is_bundle;
	struct bundle bundle;
	VEC(struct namespace_file) files;
	struct tool_modules *modules;
	struct buf required;
};

/* -- Reading -------------------------------------------------------------- */

static int
source_cmp(const void *a, const void *b)
{
	return strcmp(((const struct rego_source *)a)->file, ((const struct rego_source *)b)->file);
}

/* Returns the prefix of a bundle's file names: its directory, or "/" for an archive. */
static const char *
file_prefix(struct inspect *in, const char *path)
{
	struct stat st;

	if (stat(path, &st) != 0 || !S_ISDIR(st.st_mode))
		return "/";
	path = load_clean_path(in->arena,
	    arena_printf(in->arena, "%s/%s", path, in->bundle.folder));
	return strcmp(path, ".") == 0 ? "" : arena_printf(in->arena, "%s/", path);
}

static enum err
read_bundle(struct inspect *in, const char *path, struct rego_errors *errors)
{
	const char *prefix;
	const struct bundle_options opts = { .unverified = true, .delta = true, .empty = true };
	struct diag diag = { 0 };
	struct stat st;

	if (stat(path, &st) != 0) {
		rego_error_add(errors, REGO_OK, NULL, "error reading \"%s\": stat %s: %s", path,
		    path, load_errno_text(in->arena, errno));
		return ERR_SYNTAX;
	}
	if (bundle_read_with(in->arena, path, &opts, &in->bundle, &diag) != OK) {
		rego_error_add(errors, REGO_OK, NULL, "bundle %s: %s%s%s", path, diag.file,
		    diag.file[0] != '\0' ? ": " : "", diag.text);
		return ERR_SYNTAX;
	}
	prefix = file_prefix(in, path);
	in->is_bundle = true;
	in->n_sources = in->bundle.n_sources;
	in->sources = arena_array(in->arena, in->n_sources, sizeof(*in->sources));
	for (size_t i = 0; i < in->n_sources; i++) {
		struct rego_source source = in->bundle.sources[i];

		source.file = arena_printf(in->arena, "%s%s", prefix, source.file);
		if (!in->bundle.version_stated[i])
			source.version = compatible_version(in->options->compatible);
		in->sources[i] = source;
	}
	if (in->n_sources > 1)
		qsort(in->sources, in->n_sources, sizeof(*in->sources), source_cmp);
	return policy_check_bundle(in->arena, "", path, &in->bundle, in->sources, in->n_sources,
	    NULL, errors);
}

static enum err
read_file(struct inspect *in, const char *path, struct rego_errors *errors)
{
	struct policy_options options = { 0 };
	const struct policy_paths paths = {
		.options = &options, .data = &path, .n_data = 1, .only_rego = true
	};
	struct load load;
	enum err e;

	memcpy(options.compatible, in->options->compatible, sizeof(options.compatible));
	e = policy_read(in->arena, &paths, &load, errors);
	if (e != OK)
		return e;
	in->sources = load.sources.items;
	in->n_sources = load.sources.n;
	return OK;
}

static void
add_file(struct inspect *in, const char *namespace, const char *file)
{
	struct namespace_file entry = { namespace, file, in->files.n };

	avec_push(in->arena, &in->files, entry);
}

/* Adds a data file. Its directory determines its namespace. */
static void
add_data_file(struct inspect *in, const char *prefix, const char *file)
{
	const char *slash = strrchr(file, '/');
	char *namespace = arena_printf(in->arena, "data%s%.*s", slash != NULL ? "." : "",
	    slash != NULL ? (int)(slash - file) : 0, file);

	for (char *c = namespace; *c != '\0'; c++)
		if (*c == '/')
			*c = '.';
	add_file(in, namespace, arena_printf(in->arena, "%s%s", prefix, file));
}

static int
namespace_file_cmp(const void *a, const void *b)
{
	const struct namespace_file *x = a, *y = b;
	int order = strcmp(x->namespace, y->namespace);

	return order != 0 ? order : x->order < y->order ? -1 : x->order > y->order;
}

static void
list_namespaces(struct inspect *in, const char *path)
{
	const char *prefix = file_prefix(in, path);

	for (size_t i = 0; i < in->n_sources; i++)
		add_file(in, tool_modules_package(in->modules, i), in->sources[i].file);
	for (size_t i = 0; i < in->bundle.n_data_files; i++)
		add_data_file(in, prefix, in->bundle.data_files[i]);
	if (in->files.n > 1)
		qsort(in->files.items, in->files.n, sizeof(*in->files.items), namespace_file_cmp);
}

/* -- JSON ----------------------------------------------------------------- */

static void
add_json(struct buf *out, const char *key, struct value v)
{
	buf_printf(out, "%s\"%s\":", out->data[out->len - 1] == '{' ? "" : ",", key);
	value_to_json(v, JSON_HTML_ESCAPE, out);
}

static void
json_manifest(const struct inspect *in, struct buf *out)
{
	static const char *const keys[] = { "rego_version", "file_rego_versions", "generated",
		"metadata" };
	struct value *roots = arena_array(in->arena, in->bundle.n_roots, sizeof(*roots));

	buf_add_c(out, "\"manifest\":{");
	add_json(out, "revision", value_string_c(in->bundle.revision));
	for (size_t i = 0; i < in->bundle.n_roots; i++)
		roots[i] = value_string_c(in->bundle.roots[i]);
	add_json(out, "roots", value_array(roots, in->bundle.n_roots));
	for (size_t i = 0; i < ARRAY_LEN(keys); i++) {
		const struct value *v = value_object_get_c(in->bundle.manifest, keys[i]);

		if (v != NULL && !(v->tag == VALUE_OBJECT && v->len == 0) &&
		    !value_eq(*v, value_bool(false)))
			add_json(out, keys[i], *v);
	}
	buf_add_c(out, "},");
}

static void
json_namespaces(const struct inspect *in, struct buf *out)
{
	const char *last = NULL;

	for (size_t i = 0; i < in->files.n; i++) {
		const struct namespace_file *entry = &in->files.items[i];
		bool same = last != NULL && strcmp(last, entry->namespace) == 0;

		if (!same) {
			buf_add_c(out, i == 0 ? ",\"namespaces\":{" : "],");
			value_to_json(value_string_c(entry->namespace), JSON_HTML_ESCAPE, out);
			buf_add_c(out, ":[");
		} else {
			buf_add_byte(out, ',');
		}
		value_to_json(value_string_c(entry->file), JSON_HTML_ESCAPE, out);
		last = entry->namespace;
	}
	if (in->files.n > 0)
		buf_add_c(out, "]}");
}

static void
write_json(const struct inspect *in, struct buf *out)
{
	struct buf json = { 0 }, list = { 0 };
	struct value signatures = in->bundle.signatures;

	buf_add_byte(&json, '{');
	if (in->is_bundle)
		json_manifest(in, &json);
	buf_add_c(&json, "\"signatures_config\":");
	value_to_json(value_defined(signatures) ? signatures : value_object_from(NULL, 0),
	    JSON_HTML_ESCAPE, &json);
	json_namespaces(in, &json);
	if (in->options->annotations)
		tool_annotations_json(in->modules, &list);
	if (list.len > 0)
		buf_printf(&json, ",\"annotations\":%s", buf_cstr(&list));
	buf_add_c(&json, ",\"capabilities\":");
	buf_add_str(&json, buf_str(&in->required));
	buf_add_byte(&json, '}');
	report_indent(buf_str(&json), out);
	buf_add_byte(out, '\n');
	buf_fini(&json);
	buf_fini(&list);
}

/* -- Tables --------------------------------------------------------------- */

struct rows {
	struct arena *arena;
	VEC(const char *) keys;
	VEC(const char *) values;
};

static const char *
cut_text(struct arena *arena, const char *text)
{
	return strlen(text) < CELL_MAX ? text : arena_printf(arena, "%.*s...", CELL_MAX - 3, text);
}

static const char *
cut_path(struct arena *arena, const char *path)
{
	if (strlen(path) >= CELL_MAX)
		path_shorten(arena, &path, 1, CELL_MAX, strlen(path));
	return path;
}

static void
add_row(struct rows *rows, const char *key, const char *value)
{
	avec_push(rows->arena, &rows->keys, key);
	avec_push(rows->arena, &rows->values, value);
}

/* Prints a two-column table and omits repeated keys. */
static void
print_rows(const struct rows *rows, const char *title, const char *key, const char *value,
    struct buf *out)
{
	struct table table = { .arena = rows->arena };

	if (rows->keys.n == 0)
		return;
	buf_printf(out, "%s:\n", title);
	table_column(&table, str_from_c(key));
	for (size_t i = 0; i < rows->keys.n; i++) {
		bool same = i > 0 && strcmp(rows->keys.items[i], rows->keys.items[i - 1]) == 0;

		table_cell(&table, same ? STR("") : str_from_c(rows->keys.items[i]));
	}
	table_column(&table, str_from_c(value));
	for (size_t i = 0; i < rows->values.n; i++)
		table_cell(&table, str_from_c(rows->values.items[i]));
	table_print(&table, out);
}

static const char *
json_text(struct arena *arena, struct value v)
{
	struct buf json = { 0 };

	value_to_json(v, JSON_HTML_ESCAPE, &json);
	return buf_move(arena, &json).p;
}

static void
add_manifest_rows(const struct inspect *in, struct rows *rows)
{
	const struct bundle *bundle = &in->bundle;
	struct row_manifest manifest;
	const char **roots = arena_memdup(in->arena, bundle->roots,
	    bundle->n_roots * sizeof(*roots));

	row_manifest_read(bundle->manifest, &manifest);
	if (value_defined(manifest.rego_version))
		add_row(rows, "Rego Version",
		    cut_text(in->arena, json_text(in->arena, manifest.rego_version)));
	if (bundle->revision[0] != '\0')
		add_row(rows, "Revision", cut_text(in->arena, bundle->revision));
	qsort(roots, bundle->n_roots, sizeof(*roots), str_sort_c);
	for (size_t i = 0; i < bundle->n_roots; i++)
		if (bundle->n_roots > 1 || roots[i][0] != '\0')
			add_row(rows, "Roots", cut_path(in->arena, roots[i]));
	if (manifest.metadata.len > 0)
		add_row(rows, "Metadata",
		    cut_text(in->arena, json_text(in->arena, manifest.metadata)));
}

static void
write_pretty(const struct inspect *in, struct buf *out)
{
	struct rows manifest = { .arena = in->arena };
	struct rows namespaces = { .arena = in->arena };

	if (in->is_bundle)
		add_manifest_rows(in, &manifest);
	print_rows(&manifest, "MANIFEST", "FIELD", "VALUE", out);
	for (size_t i = 0; i < in->files.n; i++)
		add_row(&namespaces, in->files.items[i].namespace,
		    cut_path(in->arena, in->files.items[i].file));
	print_rows(&namespaces, "NAMESPACES", "NAMESPACE", "FILE", out);
	if (in->options->annotations)
		tool_annotations_text(in->modules, out);
}

/* -- Command -------------------------------------------------------------- */

static void
print_errors(const struct rego_errors *errors, bool loading)
{
	struct buf out = { 0 };

	buf_add_c(&out, "error: ");
	if (!loading && errors->list.n == 1 && errors->list.items[0].code == REGO_OK)
		buf_printf(&out, "%s\n", errors->list.items[0].text);
	else
		report_errors(errors, loading, &out);
	command_print_error(&out);
	buf_fini(&out);
}

static enum exit_code
inspect_run(const struct call *call)
{
	const char *path = call->args[0];
	bool is_file = str_ends_with(str_from_c(path), STR(".rego"));
	struct inspect in = { .arena = call->arena, .options = call->options };
	struct rego_errors errors = { .arena = call->arena };
	bool loading = is_file;
	struct buf out = { 0 };
	enum err e;

	in.bundle.signatures = VALUE_UNDEF;
	e = is_file ? read_file(&in, path, &errors) : read_bundle(&in, path, &errors);
	if (e == OK)
		e = tool_modules_read(in.sources, in.n_sources, &in.modules, &errors);
	if (e == OK) {
		list_namespaces(&in, path);
		loading = false;
		e = tool_required_capabilities(in.sources, in.n_sources, &in.required, &errors);
	}
	if (e != OK)
		print_errors(&errors, loading);
	else if (in.options->format == INSPECT_JSON)
		write_json(&in, &out);
	else
		write_pretty(&in, &out);
	command_print(&out);
	buf_fini(&out);
	buf_fini(&in.required);
	return e == OK ? EXIT_OK : EXIT_FAILED;
}

const struct command command_policy_inspect = {
	.name = "policy inspect",
	.arguments = "PATH",
	.args_min = 1,
	.args_max = 1,
	.summary = "Show the contents of a bundle or Rego file",
	.about = "PATH is a bundle archive, a bundle directory or a .rego file.",
	.options = inspect_table,
	.options_size = sizeof(struct inspect_options),
	.run = inspect_run,
};
