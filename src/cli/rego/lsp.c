/* regent lsp: runs the Rego language server (LSP) over standard input and output. */
#include <poll.h>
#include <unistd.h>

#include "cli/rego/input_schemas.h"
#include "cli/rego/loader.h"

struct lsp_options {
	bool compatible[COMPATIBLE_MAX];
	bool strict, stdio;
};

#define AT(field) offsetof(struct lsp_options, field)
static const struct option lsp_table[] = {
	{ "strict", 'S', OPTION_FLAG, AT(strict), NULL, "Also report strict mode errors", NULL },
	COMPATIBLE_OPTIONS(struct lsp_options, compatible),
	{ "stdio", 0, OPTION_FLAG, AT(stdio), NULL, NULL, NULL },
	{ 0 },
};
#undef AT

/* Returns true if more input is available without blocking. */
static bool
has_more(void)
{
	struct pollfd in = { .fd = STDIN_FILENO, .events = POLLIN };

	return poll(&in, 1, 0) > 0;
}

static enum exit_code
lsp_run(const struct call *call)
{
	static const char *const here = ".";
	const struct lsp_options *options = call->options;
	struct policy_bundles bundles = { 0 };
	const struct policy_paths paths = {
		.data = &here, .n_data = 1, .loaded_bundles = &bundles
	};
	struct rego_options opts = { .print = true, .host = true, .strict = options->strict };
	struct buf out = { 0 };
	struct lsp *lsp;
	char block[1 << 16];
	enum exit_code code;
	bool running = true;
	ssize_t got;

	IGNORE_RESULT(input_schemas_add(call->arena, &paths, NULL, &opts));
	lsp = lsp_new(&opts, compatible_version(options->compatible));
	while (running && (got = read(STDIN_FILENO, block, sizeof(block))) > 0) {
		running = lsp_handle_input(lsp, str_from(block, (size_t)got), &out);
		if (running && !has_more())
			lsp_check(lsp, &out);
		command_print_data(&out);
	}
	code = lsp_exited_cleanly(lsp) ? EXIT_OK : EXIT_FAILED;
	lsp_free(lsp);
	buf_fini(&out);
	return code;
}

const struct command command_policy_lsp = {
	.name = "policy lsp",
	.arguments = "",
	.summary = "Run the Rego language server (LSP)",
	.about = "Implements the Language Server Protocol over standard input and output for the "
		 "editor's workspace: diagnostics, completion, hover, go to definition, find "
		 "references, rename and formatting. See regent help editors for setup.",
	.options = lsp_table,
	.options_size = sizeof(struct lsp_options),
	.run = lsp_run,
};
