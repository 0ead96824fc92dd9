/* What an editor sends to the language server: the bytes as they are, and each line as a
 * message. Whatever comes, what is said has the protocol's form. */
#include <stdlib.h>

#include "rego/tool.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool holds)
{
	if (!holds)
		abort();
}

/* Messages with their lengths, and nothing behind them. */
static void
check(struct str said)
{
	struct arena *arena = arena_new();

	while (said.len > 0) {
		struct diag diag = { 0 };
		ptrdiff_t end = str_find(said, STR("\r\n\r\n"), 0);
		struct value v;
		size_t len;

		must(str_starts_with(said, STR("Content-Length: ")) && end > 0);
		len = strtoul(said.p + strlen("Content-Length: "), NULL, 10);
		end += 4;
		must(len <= said.len - (size_t)end);
		must(value_from_json(arena, str_from(said.p + end, len),
			 &json_limits_default, &v, &diag) == OK);
		said = str_from(said.p + end + len,
		    said.len - (size_t)end - len);
	}
	arena_free(arena);
}

/* False at the end. */
static bool
send(struct lsp *lsp, struct str message, struct buf *out)
{
	struct buf framed = { 0 };
	bool more;

	buf_printf(&framed, "Content-Length: %zu\r\n\r\n", message.len);
	buf_add_str(&framed, message);
	more = lsp_take(lsp, buf_str(&framed), out);
	buf_fini(&framed);
	return more;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct rego_options how = { .print = true };
	struct str rest = str_from((const char *)data, size);
	struct lsp *lsp = lsp_new(&how, REGO_V1);
	struct buf out = { 0 };
	bool more = true;

	/* A folder is opened by this message alone: here it has none. */
	must(send(lsp,
	    STR("{\"id\":0,\"method\":\"initialize\",\"params\":{}}"), &out));
	while (more && rest.len > 0) {
		const char *end = memchr(rest.p, '\n', rest.len);
		size_t len = end == NULL ? rest.len : (size_t)(end - rest.p);

		more = send(lsp, str_from(rest.p, len), &out);
		len += end != NULL;
		rest = str_from(rest.p + len, rest.len - len);
	}
	lsp_check(lsp, &out);
	if (more)
		IGNORE_RESULT(lsp_take(lsp, str_from((const char *)data, size),
		    &out));
	check(buf_str(&out));
	buf_fini(&out);
	lsp_free(lsp);
	return 0;
}
