/* Internal state of the language server: open files, the workspace and position
 * conversion. */
#pragma once

#include "rego/tool/file_loader.h"
#include "rego/lsp/server.h"
#include "rego/lsp/symbols.h"

/* A file that is open in the editor. It owns its strings and buffers. */
/* Returns the open file with this path, or NULL. */
struct lsp_file {
	char *uri, *path;
	struct buf text;
	struct buf last_valid; /* the last text that parsed */
};

struct lsp {
	const struct rego_options *options;
	enum rego_version version;
	struct buf in; /* incomplete message */
	struct arena *arena; /* reset for each message */
	bool utf8; /* columns count bytes instead of UTF-16 code units */
	bool initialized, shutdown_requested, exited;
	bool changed; /* since the last lsp_check() */
	VEC(struct lsp_file) files;
	VEC(char *) published; /* paths for which diagnostics have been published */
	char *root; /* workspace directory; may be NULL */
	struct arena *disk_arena; /* holds the files loaded from `root` */
	struct load load;
	struct arena *symbols_arena; /* NULL if the symbol index must be rebuilt */
	struct symbol_index symbols;
};

/* -- protocol.c -- */

/* Returns an object with a copy of the pairs, allocated in `arena`. */
struct value lsp_object(struct arena *arena, size_t n, const struct value_pair *pairs);
/* Usage: LSP_OBJECT(arena, LSP_FIELD("line", v), ...) */
#define LSP_FIELD(name, v) \
	{ \
		value_string_c(name), v \
	}
#define LSP_OBJECT(arena, ...) \
	lsp_object(arena, \
	    sizeof((struct value_pair[]){ __VA_ARGS__ }) / sizeof(struct value_pair), \
	    (struct value_pair[]){ __VA_ARGS__ })

/* Converts an LSP position to a byte offset in `text`, clamped to the end of
 * the line or text. */
size_t lsp_offset(const struct lsp *lsp, struct str text, struct value position);
/* Returns the LSP range of `len` bytes at byte `offset` of `text`, clamped to
 * the 1-based line `row`. */
struct value lsp_range(const struct lsp *lsp, struct arena *arena, struct str text, unsigned row,
    size_t offset, size_t len);

/* Returns the percent-encoded file: URI of a path. */
const char *lsp_uri(struct arena *arena, const char *path);

/* -- workspace.c -- */

/* Returns the workspace's file with this path, or NULL. The workspace owns it. */
struct lsp_file *lsp_file(struct lsp *lsp, const char *path);
/* Replaces the file's text. If the text parses, it also becomes the text for
 * the symbol index. */
void lsp_file_set(struct lsp *lsp, struct lsp_file *file, struct str text);

/* Frees the file's strings and buffers. */
void lsp_file_fini(struct lsp_file *file);
/* Reloads the workspace directory from disk. */
void lsp_reload_workspace(struct lsp *lsp);
/* Returns all modules in an array allocated in `arena`. Open files contribute
 * their current text or, with `last_valid`, the last text that parsed. The
 * texts are borrowed. */
struct rego_source *lsp_sources(struct lsp *lsp, struct arena *arena, bool last_valid,
    size_t *ret_n);
/* Returns the symbol index, rebuilding it if a file has changed. */
const struct symbol_index *lsp_symbols(struct lsp *lsp);
/* Returns the current text of a module, or "" if the path is unknown. */
struct str lsp_text(struct lsp *lsp, const char *path);
/* Returns the URI that the editor uses for the path, or derives one if the file
 * is not open. */
const char *lsp_editor_uri(struct lsp *lsp, struct arena *arena, const char *path);

/* -- requests.c -- */

/* Handles a request and returns its result. Sets `*error` to a message on failure. */
typedef struct value lsp_fn(struct lsp *lsp, struct value params, const char **error);
lsp_fn lsp_complete, lsp_hover, lsp_define, lsp_refer, lsp_rename_range, lsp_rename, lsp_format;
