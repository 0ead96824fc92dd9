/* regent deps: lists the base and virtual documents that a query depends on,
 * like `opa deps`. */
#include "cli/rego/loader.h"

struct deps_options {
	struct policy_options policy;
	struct option_list data, bundles;
	unsigned format;
};

enum { DEPS_PRETTY, DEPS_JSON };
static const char *const deps_formats[] = { "pretty", "json", NULL };

#define AT(field) offsetof(struct deps_options, field)
static const struct option deps_table[] = {
	{ "data", 'd', OPTION_LIST, AT(data), "PATH",
	    "Load policies from a file or directory (repeatable)", NULL },
	{ "bundle", 'b', OPTION_LIST, AT(bundles), "PATH", "Load a bundle (repeatable)", NULL },
	{ "format", 'f', OPTION_CHOICE, AT(format), "FORMAT", "Set the output format",
	    deps_formats },
	POLICY_OPTIONS(struct deps_options, policy),
	{ 0 },
};
#undef AT

static enum exit_code
deps_run(const struct call *call)
{
	const struct deps_options *options = call->options;
	const struct policy_paths paths = { .options = &options->policy,
		.data = options->data.items,
		.n_data = options->data.n,
		.bundles = options->bundles.items,
		.n_bundles = options->bundles.n,
		.roots = POLICY_ROOTS_ANY };
	struct rego_errors errors = { .arena = call->arena };
	bool loading = true;
	struct buf out = { 0 };
	struct tool_deps deps;
	struct load load;
	enum err e;

	e = policy_read(call->arena, &paths, &load, &errors);
	if (e == OK)
		e = tool_deps(load.sources.items, load.sources.n, str_from_c(call->args[0]), &deps,
		    &loading, &errors);
	if (e != OK) {
		if (loading)
			policy_format_errors(&errors, options->bundles.n > 0, &out);
		else
			report_errors(&errors, false, &out);
		command_print_error(&out);
	} else {
		if (options->format == DEPS_JSON)
			tool_deps_json(&deps, &out);
		else
			tool_deps_table(&deps, &out);
		command_print(&out);
	}
	buf_fini(&out);
	return e == OK ? EXIT_OK : EXIT_FAILED;
}

const struct command command_policy_deps = {
	.name = "policy deps",
	.arguments = "QUERY",
	.args_min = 1,
	.args_max = 1,
	.summary = "List the documents that a query depends on",
	.about =
	    "Base documents come from data and input. Virtual documents are computed by rules.",
	.options = deps_table,
	.options_size = sizeof(struct deps_options),
	.run = deps_run,
};
