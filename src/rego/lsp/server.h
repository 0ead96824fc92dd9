/* A language server: what an editor wants to know of Rego while it is written.
 *
 * It speaks the Language Server Protocol 3.17, and does no I/O but reading the folder that
 * the editor has opened. What is in an editor counts instead of the file of that name. */
#pragma once

#include "rego/rego.h"

enum {
	LSP_MESSAGE_MAX = 32 << 20, /* bytes of one that a client sends */
	LSP_HEAD_MAX = 4096, /* of what stands before it */
	LSP_FILES_MAX = 1000, /* that are open */
	LSP_ERRORS_MAX = 100, /* that are told at once */
};

struct lsp;

/* `how` is for compiling, and borrowed; `version` of modules that do not say. */
struct lsp *lsp_new(const struct rego_options *how, enum rego_version version);
void lsp_free(struct lsp *lsp); /* NULL is fine */
/* Takes what a client has sent, whole messages or not, and appends what is said to it.
 * False at the end: it said so, or what it sends is no message. */
bool lsp_take(struct lsp *lsp, struct str bytes, struct buf *out);
/* Says what is wrong with the modules, if one has changed: for when there is nothing left
 * to read, as one types faster than all of them compile. */
void lsp_check(struct lsp *lsp, struct buf *out);
/* Did it end as the protocol has it? */
bool lsp_ended_well(const struct lsp *lsp);
