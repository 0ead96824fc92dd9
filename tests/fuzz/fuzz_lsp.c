/* Fuzzes the language server. Each line of the input is sent as a message, and
 * then the whole input as raw bytes. The output must be correctly framed JSON. */
#include <stdlib.h>

#include "rego/tool.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

/* Checks that the output consists only of framed JSON messages. */
static void
check(struct str output)
{
	struct arena *arena = arena_new();

	while (output.len > 0) {
		struct diag diag = { 0 };
		ptrdiff_t end = str_find(output, STR("\r\n\r\n"), 0);
		struct value v;
		size_t len;

		must(str_starts_with(output, STR("Content-Length: ")) && end > 0);
		len = strtoul(output.p + strlen("Content-Length: "), NULL, 10);
		end += 4;
		must(len <= output.len - (size_t)end);
		must(value_from_json(arena, str_from(output.p + end, len), &json_limits_default, &v,
			 &diag) == OK);
		output = str_from(output.p + end + len, output.len - (size_t)end - len);
	}
	arena_free(arena);
}

/* Sends one framed message. Returns false once the server has exited. */
static bool
send(struct lsp *lsp, struct str message, struct buf *out)
{
	struct buf framed = { 0 };
	bool more;

	buf_printf(&framed, "Content-Length: %zu\r\n\r\n", message.len);
	buf_add_str(&framed, message);
	more = lsp_handle_input(lsp, buf_str(&framed), out);
	buf_fini(&framed);
	return more;
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct rego_options options = { .print = true };
	struct str rest = str_from((const char *)data, size);
	struct lsp *lsp = lsp_new(&options, REGO_V1);
	struct buf out = { 0 };
	bool more = true;

	/* Initialize without a workspace first, so that the input cannot open a
	 * directory. */
	must(send(lsp, STR("{\"id\":0,\"method\":\"initialize\",\"params\":{}}"), &out));
	while (more && rest.len > 0) {
		const char *end = memchr(rest.p, '\n', rest.len);
		size_t len = end == NULL ? rest.len : (size_t)(end - rest.p);

		more = send(lsp, str_from(rest.p, len), &out);
		len += end != NULL;
		rest = str_from(rest.p + len, rest.len - len);
	}
	lsp_check(lsp, &out);
	if (more)
		IGNORE_RESULT(lsp_handle_input(lsp, str_from((const char *)data, size), &out));
	check(buf_str(&out));
	buf_fini(&out);
	lsp_free(lsp);
	return 0;
}
