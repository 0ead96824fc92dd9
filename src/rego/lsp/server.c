/* The language server's JSON-RPC layer: message framing, dispatch, lifecycle,
 * document synchronization and diagnostics. */
#include <stdlib.h>
#include <strings.h>

#include "regent/version.h"
#include "rego/lsp/internal.h"

enum { /* JSON-RPC and LSP error codes */
	RPC_PARSE_ERROR = -32700,
	RPC_METHOD_NOT_FOUND = -32601,
	RPC_NOT_INITIALIZED = -32002,
	RPC_REQUEST_FAILED = -32803,
};

#define HEADER_END "\r\n\r\n"
#define HEADER_LENGTH "content-length:"

struct lsp *
lsp_new(const struct rego_options *options, enum rego_version version)
{
	struct lsp *lsp = mem_zalloc(sizeof(*lsp));

	lsp->options = options;
	lsp->version = version;
	lsp->arena = arena_new();
	return lsp;
}

void
lsp_free(struct lsp *lsp)
{
	if (lsp == NULL)
		return;
	for (size_t i = 0; i < lsp->files.n; i++)
		lsp_file_fini(&lsp->files.items[i]);
	vec_fini(&lsp->files);
	for (size_t i = 0; i < lsp->published.n; i++)
		mem_free(lsp->published.items[i]);
	vec_fini(&lsp->published);
	mem_free(lsp->root);
	arena_free(lsp->disk_arena);
	arena_free(lsp->symbols_arena);
	arena_free(lsp->arena);
	buf_fini(&lsp->in);
	mem_free(lsp);
}

bool
lsp_exited_cleanly(const struct lsp *lsp)
{
	return lsp->exited && lsp->shutdown_requested;
}

/* -- outgoing messages -- */

static void
send_message(struct value message, struct buf *out)
{
	struct buf text = { 0 };

	value_to_json(message, 0, &text);
	buf_printf(out, "Content-Length: %zu" HEADER_END, text.len);
	buf_add_str(out, buf_str(&text));
	buf_fini(&text);
}

static void
send_result(struct lsp *lsp, struct value id, struct value result, struct buf *out)
{
	send_message(LSP_OBJECT(lsp->arena, LSP_FIELD("jsonrpc", value_string_c("2.0")),
			 LSP_FIELD("id", id), LSP_FIELD("result", result)),
	    out);
}

static void
send_error(struct lsp *lsp, struct value id, int code, const char *text, struct buf *out)
{
	send_message(LSP_OBJECT(lsp->arena, LSP_FIELD("jsonrpc", value_string_c("2.0")),
			 LSP_FIELD("id", id),
			 LSP_FIELD("error",
			     LSP_OBJECT(lsp->arena, LSP_FIELD("code", value_int(code)),
				 LSP_FIELD("message", value_string_c(text))))),
	    out);
}

static void
publish_diagnostics(struct lsp *lsp, const char *path, const struct value *list, size_t n,
    struct buf *out)
{
	send_message(LSP_OBJECT(lsp->arena, LSP_FIELD("jsonrpc", value_string_c("2.0")),
			 LSP_FIELD("method", value_string_c("textDocument/publishDiagnostics")),
			 LSP_FIELD("params",
			     LSP_OBJECT(lsp->arena,
				 LSP_FIELD("uri",
				     value_string_c(lsp_editor_uri(lsp, lsp->arena, path))),
				 LSP_FIELD("diagnostics", value_array(list, n))))),
	    out);
}

/* -- diagnostics -- */

static struct value
diagnostic(struct lsp *lsp, const struct rego_error *error)
{
	const char *end = memchr(error->loc.text.p, '\n', error->loc.text.len);
	size_t len = end == NULL ? error->loc.text.len : (size_t)(end - error->loc.text.p);
	const char *text = error->text;

	if (error->details != NULL)
		text = arena_printf(lsp->arena, "%s\n%s", text, error->details);
	if (error->hint != NULL)
		text = arena_printf(lsp->arena, "%s\nhint: %s", text, error->hint);
	return LSP_OBJECT(lsp->arena,
	    LSP_FIELD("range",
		lsp_range(lsp, lsp->arena, lsp_text(lsp, error->loc.file), error->loc.row,
		    error->loc.offset, MAX(len, (size_t)1))),
	    LSP_FIELD("severity", value_int(1)),
	    LSP_FIELD("code", value_string_c(rego_code_text(error->code))),
	    LSP_FIELD("source", value_string_c("regent")),
	    LSP_FIELD("message", value_string(utf8_to_valid(lsp->arena, str_from_c(text)))));
}

/* Publishes all diagnostics of one file. Each notification replaces the
 * previous one. */
static void
publish_file(struct lsp *lsp, const struct rego_errors *errors, const char *path, struct buf *out)
{
	struct value *list = arena_array(lsp->arena, errors->list.n, sizeof(*list));
	size_t n = 0;

	for (size_t i = 0; i < errors->list.n; i++)
		if (errors->list.items[i].loc.file != NULL &&
		    strcmp(errors->list.items[i].loc.file, path) == 0)
			list[n++] = diagnostic(lsp, &errors->list.items[i]);
	publish_diagnostics(lsp, path, list, n, out);
}

void
lsp_check(struct lsp *lsp, struct buf *out)
{
	struct rego_options options = *lsp->options;
	struct rego_errors errors = { .limit = LSP_ERRORS_MAX, .parse_limit = LSP_ERRORS_MAX };
	struct rego_policy *policy = NULL;
	struct rego_source *sources;
	size_t n;

	if (!lsp->changed || !lsp->initialized)
		return;
	lsp->changed = false;
	arena_reset(lsp->arena);
	errors.arena = lsp->arena;
	options.errors_max = LSP_ERRORS_MAX;
	sources = lsp_sources(lsp, lsp->arena, false, &n);
	IGNORE_RESULT(rego_compile(sources, n, &options, &policy, &errors));
	rego_policy_unref(policy);
	/* Also publish for files that had errors earlier, to clear their
	 * diagnostics. */
	for (size_t i = 0; i < errors.list.n; i++) {
		const char *path = errors.list.items[i].loc.file;
		size_t k = 0;

		if (path == NULL)
			continue;
		while (k < lsp->published.n && strcmp(lsp->published.items[k], path) != 0)
			k++;
		if (k == lsp->published.n)
			vec_push(&lsp->published, mem_memdup0(path, strlen(path)));
	}
	for (size_t i = 0; i < lsp->published.n; i++)
		publish_file(lsp, &errors, lsp->published.items[i], out);
}

/* -- lifecycle and document synchronization -- */

static struct value
initialize(struct lsp *lsp, struct value params, const char **error)
{
	static const char *const encodings[] = { "capabilities", "general", "positionEncodings",
		NULL };
	static const char *const folders[] = { "workspaceFolders", NULL };
	struct value offered = value_path_c(params, encodings);
	struct value all = value_path_c(params, folders);
	const struct value *root = value_object_find(params, "rootUri");
	const char *path = NULL;
	struct arena *arena = lsp->arena;
	struct value yes = value_bool(true), *dot = arena_alloc(arena, sizeof(*dot));

	if (lsp->initialized) {
		*error = "the server is already initialized";
		return VALUE_NIL;
	}
	*dot = value_string_c(".");
	for (size_t i = 0; offered.tag == VALUE_ARRAY && i < offered.len; i++)
		lsp->utf8 |= value_eq(offered.items[i], value_string_c("utf-8"));
	if (all.tag == VALUE_ARRAY && all.len > 0)
		root = value_object_find(all.items[0], "uri");
	if (root != NULL && root->tag == VALUE_STRING)
		path = load_url_path(arena, value_str(*root));
	lsp->root = path == NULL ? NULL : mem_memdup0(path, strlen(path));
	lsp->initialized = true;
	lsp_reload_workspace(lsp);
	return LSP_OBJECT(arena,
	    LSP_FIELD("serverInfo",
		LSP_OBJECT(arena, LSP_FIELD("name", value_string_c("regent")),
		    LSP_FIELD("version", value_string_c(REGENT_VERSION)))),
	    LSP_FIELD("capabilities",
		LSP_OBJECT(arena,
		    LSP_FIELD("positionEncoding", value_string_c(lsp->utf8 ? "utf-8" : "utf-16")),
		    LSP_FIELD("textDocumentSync",
			LSP_OBJECT(arena, LSP_FIELD("openClose", yes),
			    LSP_FIELD("change", value_int(1)), /* full text synchronization */
			    LSP_FIELD("save", yes))),
		    LSP_FIELD("completionProvider",
			LSP_OBJECT(arena, LSP_FIELD("triggerCharacters", value_array(dot, 1)))),
		    LSP_FIELD("hoverProvider", yes), LSP_FIELD("definitionProvider", yes),
		    LSP_FIELD("referencesProvider", yes),
		    LSP_FIELD("renameProvider",
			LSP_OBJECT(arena, LSP_FIELD("prepareProvider", yes))),
		    LSP_FIELD("documentFormattingProvider", yes))));
}

/* Stores the text of an opened or changed file. Ignores URIs that are not local
 * files, and files beyond LSP_FILES_MAX. */
static void
update_text(struct lsp *lsp, struct value params, struct value text)
{
	static const char *const keys[] = { "textDocument", "uri", NULL };
	struct value uri = value_path_c(params, keys);
	const char *path = uri.tag != VALUE_STRING ? NULL :
						     load_url_path(lsp->arena, value_str(uri));
	struct lsp_file *file, new = { 0 };

	if (path == NULL || text.tag != VALUE_STRING)
		return;
	file = lsp_file(lsp, path);
	if (file == NULL && lsp->files.n < LSP_FILES_MAX) {
		new.uri = mem_memdup0(uri.text, uri.len);
		new.path = mem_memdup0(path, strlen(path));
		vec_push(&lsp->files, new);
		file = &vec_last(&lsp->files);
	}
	if (file != NULL)
		lsp_file_set(lsp, file, value_str(text));
}

static struct value
did_open(struct lsp *lsp, struct value params, const char **error)
{
	static const char *const keys[] = { "textDocument", "text", NULL };

	UNUSED(error);
	update_text(lsp, params, value_path_c(params, keys));
	return VALUE_UNDEF;
}

static struct value
did_change(struct lsp *lsp, struct value params, const char **error)
{
	const struct value *changes = value_object_find(params, "contentChanges");
	const struct value *text;

	UNUSED(error);
	if (changes == NULL || changes->tag != VALUE_ARRAY || changes->len == 0)
		return VALUE_UNDEF;
	text = value_object_find(changes->items[changes->len - 1], "text");
	if (text != NULL)
		update_text(lsp, params, *text);
	return VALUE_UNDEF;
}

/* Reloads the workspace, because files on disk may have changed. */
static struct value
did_save(struct lsp *lsp, struct value params, const char **error)
{
	UNUSED(params);
	UNUSED(error);
	lsp_reload_workspace(lsp);
	return VALUE_UNDEF;
}

static struct value
did_close(struct lsp *lsp, struct value params, const char **error)
{
	static const char *const keys[] = { "textDocument", "uri", NULL };
	struct value uri = value_path_c(params, keys);

	for (size_t i = 0; i < lsp->files.n; i++) {
		if (uri.tag != VALUE_STRING || !str_eq_c(value_str(uri), lsp->files.items[i].uri))
			continue;
		lsp_file_fini(&lsp->files.items[i]);
		lsp->files.items[i] = vec_last(&lsp->files);
		lsp->files.n--;
		break;
	}
	return did_save(lsp, params, error);
}

static struct value
on_shutdown(struct lsp *lsp, struct value params, const char **error)
{
	UNUSED(params);
	UNUSED(error);
	lsp->shutdown_requested = true;
	return VALUE_NIL;
}

static struct value
on_exit_notification(struct lsp *lsp, struct value params, const char **error)
{
	UNUSED(params);
	UNUSED(error);
	lsp->exited = true;
	return VALUE_UNDEF;
}

/* -- dispatch -- */

static const struct method {
	const char *name;
	lsp_fn *fn;
	bool changes; /* invalidates the symbol index */
} methods[] = {
	{ "initialize", initialize, true },
	{ "shutdown", on_shutdown, false },
	{ "exit", on_exit_notification, false },
	{ "textDocument/didOpen", did_open, true },
	{ "textDocument/didChange", did_change, true },
	{ "textDocument/didSave", did_save, true },
	{ "textDocument/didClose", did_close, true },
	{ "workspace/didChangeWatchedFiles", did_save, true },
	{ "textDocument/completion", lsp_complete, false },
	{ "textDocument/hover", lsp_hover, false },
	{ "textDocument/definition", lsp_define, false },
	{ "textDocument/references", lsp_refer, false },
	{ "textDocument/prepareRename", lsp_rename_range, false },
	{ "textDocument/rename", lsp_rename, false },
	{ "textDocument/formatting", lsp_format, false },
};

/* Dispatches one message. A notification has no ID and gets no response. */
static void
handle(struct lsp *lsp, struct value message, struct buf *out)
{
	const struct value *name = value_object_find(message, "method");
	const struct value *id = value_object_find(message, "id");
	const struct value *params = value_object_find(message, "params");
	const struct method *method = NULL;
	const char *error = NULL;
	struct value result;

	if (name == NULL || name->tag != VALUE_STRING)
		return; /* A response; this server sends no requests. */
	for (size_t i = 0; i < ARRAY_LEN(methods); i++)
		if (str_eq_c(value_str(*name), methods[i].name))
			method = &methods[i];
	if (method == NULL ||
	    (!lsp->initialized && method->fn != initialize && method->fn != on_exit_notification)) {
		if (id != NULL)
			send_error(lsp, *id,
			    method == NULL ? RPC_METHOD_NOT_FOUND : RPC_NOT_INITIALIZED,
			    method == NULL ? "method not found" : "the server is not initialized",
			    out);
		return;
	}
	if (method->changes) {
		arena_free(lsp->symbols_arena);
		lsp->symbols_arena = NULL;
		lsp->changed = true;
	}
	result = method->fn(lsp, params == NULL ? VALUE_UNDEF : *params, &error);
	if (id != NULL && error != NULL)
		send_error(lsp, *id, RPC_REQUEST_FAILED, error, out);
	else if (id != NULL)
		send_result(lsp, *id, value_defined(result) ? result : VALUE_NIL, out);
}

/* Returns the Content-Length of a message, or -1 if the header is missing. */
static long long
read_length(struct str head)
{
	while (head.len > 0) {
		const char *end = memchr(head.p, '\n', head.len);
		size_t len = end == NULL ? head.len : (size_t)(end - head.p) + 1;

		if (len > strlen(HEADER_LENGTH) &&
		    strncasecmp(head.p, HEADER_LENGTH, strlen(HEADER_LENGTH)) == 0)
			return strtoll(head.p + strlen(HEADER_LENGTH), NULL, 10);
		head = str_from(head.p + len, head.len - len);
	}
	return -1;
}

/* Handles the first message in `in` if it is complete, and advances `in`.
 * Returns false on a framing error. */
static bool
handle_next(struct lsp *lsp, struct str *in, bool *ret_more, struct buf *out)
{
	ptrdiff_t end = str_find(*in, STR(HEADER_END), 0);
	struct value message;
	struct diag diag;
	long long length;

	*ret_more = false;
	if (end < 0)
		return in->len <= LSP_HEADER_MAX;
	length = read_length(str_from(in->p, (size_t)end + 2));
	if (end > LSP_HEADER_MAX || length < 0 || length > LSP_MESSAGE_MAX)
		return false;
	end += (ptrdiff_t)strlen(HEADER_END);
	if (in->len - (size_t)end < (size_t)length)
		return true;
	arena_reset(lsp->arena);
	if (value_from_json(lsp->arena, str_from(in->p + end, (size_t)length), &json_limits_default,
		&message, &diag) == OK)
		handle(lsp, message, out);
	else
		send_error(lsp, VALUE_NIL, RPC_PARSE_ERROR, "the message is not valid JSON", out);
	end += (ptrdiff_t)length;
	*in = str_from(in->p + end, in->len - (size_t)end);
	*ret_more = !lsp->exited;
	return true;
}

bool
lsp_handle_input(struct lsp *lsp, struct str bytes, struct buf *out)
{
	struct str in;
	bool ok = true, more = true;
	struct buf rest = { 0 };

	buf_add_str(&lsp->in, bytes);
	in = buf_str(&lsp->in);
	while (ok && more)
		ok = handle_next(lsp, &in, &more, out);
	if (in.len < lsp->in.len) {
		buf_add_str(&rest, in);
		buf_fini(&lsp->in);
		lsp->in = rest;
	}
	return ok && !lsp->exited;
}
