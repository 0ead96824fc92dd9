/* Inside of the language server: its files, and how places are told. */
#pragma once

#include "rego/tool/load.h"
#include "rego/lsp/server.h"
#include "rego/lsp/symbols.h"

/* A file that is open in the editor. All texts are on the heap. */
struct lsp_file {
	char *uri, *path;
	struct buf text;
	struct buf good; /* the last text that was a module */
};

struct lsp {
	const struct rego_options *how;
	enum rego_version version;
	struct buf in; /* the message that has begun */
	struct arena *arena; /* of one message */
	bool utf8; /* columns are bytes, not units of UTF-16 */
	bool ready, ending, ended;
	bool changed; /* since lsp_check() */
	VEC(struct lsp_file) files;
	VEC(char *) told; /* paths of files with errors that the editor shows */
	char *root; /* the folder; NULL = none */
	struct arena *disk; /* of what was read of it */
	struct load load;
	struct arena *names_arena; /* NULL = names are to be read again */
	struct names names;
};

/* -- lsp_text.c ------------------------------------------------------------- */

struct value lsp_object(struct arena *arena, size_t n,
    const struct value_pair *pairs);
/* LSP_OBJECT(arena, LSP_FIELD("line", v), ...) */
#define LSP_FIELD(name, v) \
	{ \
		value_string_c(name), v \
	}
#define LSP_OBJECT(arena, ...) \
	lsp_object(arena, \
	    sizeof((struct value_pair[]){ __VA_ARGS__ }) / \
		sizeof(struct value_pair), \
	    (struct value_pair[]){ __VA_ARGS__ })

/* The byte of the text at a position; its end where there is no such. */
size_t lsp_offset(const struct lsp *lsp, struct str text,
    struct value position);
/* `len` bytes of the text in line `row` (from 1), from byte `offset` of all of it on. */
struct value lsp_range(const struct lsp *lsp, struct arena *arena,
    struct str text, unsigned row, size_t offset, size_t len);
const char *lsp_uri(struct arena *arena, const char *path);

/* -- lsp_files.c ------------------------------------------------------------ */

struct lsp_file *lsp_file(struct lsp *lsp, const char *path);
/* Gives it another text. Names are looked up in the last that was a module. */
void lsp_file_set(struct lsp *lsp, struct lsp_file *file, struct str text);
void lsp_file_fini(struct lsp_file *file);
/* Reads the folder again. */
void lsp_read(struct lsp *lsp);
/* All modules as they are, or as they last parsed. In the arena, as their texts are
 * where they are open. */
struct rego_source *lsp_sources(struct lsp *lsp, struct arena *arena, bool good,
    size_t *ret_n);
/* The names in them, read again where something has changed. */
const struct names *lsp_names(struct lsp *lsp);
/* A module's text, as `good` has it; "" where there is none. */
struct str lsp_text(struct lsp *lsp, const char *path);
/* As the editor knows it. */
const char *lsp_uri_of(struct lsp *lsp, struct arena *arena, const char *path);

/* -- lsp_ask.c -------------------------------------------------------------- */

/* An answer to a request; *error where there is none. */
typedef struct value lsp_fn(struct lsp *lsp, struct value params,
    const char **error);
lsp_fn lsp_complete, lsp_hover, lsp_define, lsp_refer, lsp_rename_range,
    lsp_rename, lsp_format;
