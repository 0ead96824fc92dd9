/* regent capabilities: prints the built-ins and features of this engine or of
 * an OPA version. */
#include <stdio.h>

#include "cli/rego/loader.h"

struct capabilities_options {
	bool current, v0;
	const char *version, *file;
};

#define AT(field) offsetof(struct capabilities_options, field)
static const struct option capabilities_table[] = {
	{ "current", 0, OPTION_FLAG, AT(current), NULL, "Print the capabilities of this program",
	    NULL },
	{ "version", 0, OPTION_TEXT, AT(version), "VERSION",
	    "Print the capabilities of this OPA version", NULL },
	{ "file", 0, OPTION_TEXT, AT(file), "FILE", "Print the capabilities in this file", NULL },
	{ "v0-compatible", 0, OPTION_FLAG, AT(v0), NULL, "Print the capabilities for Rego v0",
	    NULL },
	{ 0 },
};
#undef AT

static enum exit_code
capabilities_run(const struct call *call)
{
	const struct capabilities_options *options = call->options;
	struct diag diag = { 0 };
	struct buf out = { 0 };
	struct str text;
	enum err e = OK;

	if (options->version != NULL && !options->v0) {
		if (!tool_capabilities_for_release(options->version, &out))
			e = err_set(&diag, ERR_NOTFOUND,
			    "no capabilities for version %s: known versions are v0.17.0 to %s",
			    options->version, TOOL_CAPABILITIES_VERSION);
	} else if (options->version == NULL && options->file != NULL) {
		e = input_file_read(call->arena, options->file, &text, &diag);
		if (e == OK)
			e = tool_capabilities_file(call->arena, text, &out, &diag);
	} else if (options->version != NULL || options->current)
		tool_capabilities(options->v0 ? REGO_V0 : REGO_V1, &out);
	else
		tool_capabilities_versions(&out);
	if (e == OK)
		command_print(&out);
	else
		fprintf(stderr, "error: %s\n", diag.text);
	buf_fini(&out);
	return e == OK ? EXIT_OK : EXIT_FAILED;
}

const struct command command_policy_capabilities = {
	.name = "policy capabilities",
	.arguments = "",
	.args_min = 0,
	.args_max = 0,
	.summary = "Print the capabilities of the Rego engine",
	.about =
	    "Without options, lists the OPA versions whose capabilities are known, newest last. "
	    "--version also accepts their patch releases.",
	.options = capabilities_table,
	.options_size = sizeof(struct capabilities_options),
	.run = capabilities_run,
};
