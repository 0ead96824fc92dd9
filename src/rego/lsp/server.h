/* Language server for Rego, implementing the Language Server Protocol (LSP)
 * 3.17.
 *
 * The caller provides the transport. The server's only I/O is to read the
 * workspace directory, and the text of an open file takes precedence over the
 * file on disk. A server is not thread-safe. */
#pragma once

#include "rego/rego.h"

enum {
	LSP_MESSAGE_MAX = 32 << 20, /* bytes per message body */
	LSP_HEADER_MAX = 4096, /* bytes per message header */
	LSP_FILES_MAX = 1000, /* open files */
	LSP_ERRORS_MAX = 100, /* diagnostics per check */
};

struct lsp;

/* Creates a server. Borrows the compiler `options`. `version` is the default
 * Rego version of modules. */
struct lsp *lsp_new(const struct rego_options *options, enum rego_version version);
void lsp_free(struct lsp *lsp); /* Accepts NULL. */
/* Consumes bytes from the client, which may end in a partial message, and
 * appends the responses to `out`. Returns false after the exit notification or
 * a framing error. */
bool lsp_handle_input(struct lsp *lsp, struct str bytes, struct buf *out);
/* Compiles the workspace and appends diagnostics if a module has changed. Call
 * it when no input is pending, because edits can arrive faster than the
 * workspace compiles. */
void lsp_check(struct lsp *lsp, struct buf *out);
/* Returns true if the client sent both shutdown and exit. */
bool lsp_exited_cleanly(const struct lsp *lsp);
