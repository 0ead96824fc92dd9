/* The language server's workspace: the modules on disk, overlaid with the files
 * that are open in the editor. */
#include "rego/lsp/internal.h"

struct lsp_file *
lsp_file(struct lsp *lsp, const char *path)
{
	for (size_t i = 0; i < lsp->files.n; i++)
		if (strcmp(lsp->files.items[i].path, path) == 0)
			return &lsp->files.items[i];
	return NULL;
}

void
lsp_file_fini(struct lsp_file *file)
{
	mem_free(file->uri);
	mem_free(file->path);
	buf_fini(&file->text);
	buf_fini(&file->last_valid);
}

/* Files that cannot be read are skipped. */
void
lsp_reload_workspace(struct lsp *lsp)
{
	static const char *const hidden[] = { ".*" };
	struct rego_errors errors = { 0 };

	arena_free(lsp->disk_arena);
	lsp->disk_arena = errors.arena = arena_new();
	lsp->load = (struct load){
		.only_rego = true, .ignore = hidden, .n_ignore = ARRAY_LEN(hidden)
	};
	if (lsp->root != NULL)
		IGNORE_RESULT(load_path(lsp->disk_arena, lsp->root, lsp->version, &lsp->load,
		    &errors));
	lsp->changed = true;
}

void
lsp_file_set(struct lsp *lsp, struct lsp_file *file, struct str text)
{
	struct rego_errors errors = { .arena = arena_new() };
	const struct rego_source source = { file->path, text, lsp->version, false };

	buf_clear(&file->text);
	buf_add_str(&file->text, text);
	if (rego_check_syntax(&source, 1, NULL, &errors) == OK) {
		buf_clear(&file->last_valid);
		buf_add_str(&file->last_valid, text);
	}
	arena_free(errors.arena);
}

struct rego_source *
lsp_sources(struct lsp *lsp, struct arena *arena, bool last_valid, size_t *ret_n)
{
	size_t n = 0;
	struct rego_source *all = arena_array(arena, lsp->load.sources.n + lsp->files.n,
	    sizeof(*all));

	for (size_t i = 0; i < lsp->load.sources.n; i++)
		if (lsp_file(lsp, lsp->load.sources.items[i].file) == NULL)
			all[n++] = lsp->load.sources.items[i];
	for (size_t i = 0; i < lsp->files.n; i++) {
		const struct lsp_file *file = &lsp->files.items[i];

		all[n++] = (struct rego_source){ .file = file->path,
			.text = buf_str(last_valid ? &file->last_valid : &file->text),
			.version = lsp->version };
	}
	*ret_n = n;
	return all;
}

const struct symbol_index *
lsp_symbols(struct lsp *lsp)
{
	struct rego_source *sources;
	size_t n;

	if (lsp->symbols_arena != NULL)
		return &lsp->symbols;
	lsp->symbols_arena = arena_new();
	sources = lsp_sources(lsp, lsp->symbols_arena, true, &n);
	symbol_index_build(lsp->symbols_arena, sources, n, &lsp->symbols);
	return &lsp->symbols;
}

struct str
lsp_text(struct lsp *lsp, const char *path)
{
	const struct lsp_file *file = lsp_file(lsp, path);

	if (file != NULL)
		return buf_str(&file->text);
	for (size_t i = 0; i < lsp->load.sources.n; i++)
		if (strcmp(lsp->load.sources.items[i].file, path) == 0)
			return lsp->load.sources.items[i].text;
	return STR("");
}

const char *
lsp_editor_uri(struct lsp *lsp, struct arena *arena, const char *path)
{
	const struct lsp_file *file = lsp_file(lsp, path);

	return file != NULL ? file->uri : lsp_uri(arena, path);
}
