/* regent check: parses, compiles and type-checks Rego files, like `opa check`. */
#include "cli/rego/input_schemas.h"
#include "decision/pipeline/pipeline.h"

struct check_options {
	struct policy_options policy;
	bool bundle, strict, both;
	unsigned format;
	uint64_t max_errors;
	const char *schema, *region;
};

enum { CHECK_PRETTY, CHECK_JSON };
static const char *const check_formats[] = { "pretty", "json", NULL };

#define AT(field) offsetof(struct check_options, field)
static const struct option check_table[] = {
	{ "bundle", 'b', OPTION_FLAG, AT(bundle), NULL, "Load the paths as bundles", NULL },
	{ "format", 'f', OPTION_CHOICE, AT(format), "FORMAT", "Set the error output format",
	    check_formats },
	POLICY_MAX_ERRORS(struct check_options, max_errors),
	{ "v0-v1", 0, OPTION_FLAG, AT(both), NULL,
	    "Check that the policies are valid in both Rego v0 and v1", NULL },
	{ "rego-v1", 0, OPTION_FLAG, AT(both), NULL, NULL, NULL },
	{ "strict", 'S', OPTION_FLAG, AT(strict), NULL, "Enable strict mode", NULL },
	POLICY_SCHEMA(struct check_options, schema),
	{ "region", 'r', OPTION_TEXT, AT(region), "REGION",
	    "Check metric names against the gauges and queries of this region's targets (needs a "
	    "controller: REGENT_SOCKET, REGENT_SERVER or the context)",
	    NULL },
	POLICY_OPTIONS(struct check_options, policy),
	POLICY_CAPABILITIES(struct check_options, policy),
	POLICY_VERIFY(struct check_options, policy),
	{ 0 },
};
#undef AT

/* Checks that the modules also parse as Rego v0. A bundle's declared version
 * takes precedence. */
static enum err
check_v0(struct arena *arena, const struct policy_paths *paths, struct rego_errors *errors)
{
	struct policy_options options = *paths->options;
	struct policy_paths old = *paths;
	struct load load;
	enum err e;

	options.compatible[REGO_V0] = true;
	old.options = &options;
	e = policy_read(arena, &old, &load, errors);
	for (size_t i = 0; e == OK && paths->n_bundles == 0 && i < load.sources.n; i++)
		load.sources.items[i].also_v1 = true;
	return e != OK ?
	    e :
	    rego_check_syntax(load.sources.items, load.sources.n, paths->capabilities, errors);
}

/* Checks the bundles' entry points, and the call settings of policies for Regent. */
static enum err
check_entry_points(struct rego_policy *policy, const struct policy_bundles *bundles,
    const struct rego_options *opts, struct rego_errors *errors)
{
	const char *circuit = "data.circuit_breaker";
	struct diag diag = { 0 };

	for (size_t i = 0; i < bundles->list.n; i++) {
		if (bundle_check_entries(&bundles->list.items[i], policy, &diag) != OK) {
			rego_error_add(errors, REGO_OK, NULL, "%s: %s", diag.file, diag.text);
			return ERR_REFUSED;
		}
		if (rego_policy_has_path(policy, bundles->list.items[i].circuit))
			circuit = bundles->list.items[i].circuit;
	}
	if (opts->n_inputs == 0 ||
	    policy_check_call_settings(policy, circuit, opts->data, &diag) == OK)
		return OK;
	rego_error_add(errors, REGO_OK, NULL, "%s:%u: %s", diag.file, diag.row, diag.text);
	return ERR_REFUSED;
}

static enum exit_code
check_run(const struct call *call)
{
	const struct check_options *options = call->options;
	struct policy_options policy_options = options->policy;
	struct policy_bundles bundles = { 0 };
	struct policy_paths paths = { .options = &policy_options,
		.loaded_bundles = &bundles,
		.only_rego = !options->bundle,
		.roots = POLICY_ROOTS_MERGED };
	struct rego_options opts = { .strict = options->strict,
		.only_check = true,
		.borrow = true,
		.print = true,
		.host = true,
		.errors_max = options->max_errors };
	struct rego_errors errors = { .arena = call->arena, .limit = options->max_errors };
	struct rego_policy *policy = NULL;
	struct buf out = { 0 };
	struct diag diag = { 0 };
	struct load load = { 0 };
	enum exit_code code;
	enum err e;

	if (policy_capabilities(call->arena, &options->policy, &opts.capabilities, &diag) != OK)
		return command_usage(&command_policy_check, "%s", diag.text);
	arena_use_small_blocks(call->arena);
	paths.capabilities = opts.capabilities;
	policy_options.compatible[REGO_V0] &= !options->both;
	if (options->bundle)
		paths.bundles = call->args, paths.n_bundles = call->n_args;
	else
		paths.data = call->args, paths.n_data = call->n_args;
	e = policy_schemas(call->arena, options->schema, &opts, &errors);
	if (e == OK && options->both)
		e = check_v0(call->arena, &paths, &errors);
	if (e == OK)
		e = policy_read(call->arena, &paths, &load, &errors);
	if (options->bundle)
		opts.data = load.data;
	/* Explicit schemas or capabilities mean that the policies do not take
	 * Regent's inputs. */
	if (e == OK && options->schema == NULL && opts.capabilities == NULL) {
		code = input_schemas_add(call->arena, &paths, options->region, &opts);
		if (code != EXIT_OK)
			return code;
	}
	if (e == OK)
		e = rego_compile(load.sources.items, load.sources.n, &opts, &policy, &errors);
	if (e == OK)
		e = check_entry_points(policy, &bundles, &opts, &errors);
	rego_policy_unref(policy);
	if (e == OK)
		return EXIT_OK;
	if (options->format == CHECK_JSON)
		report_errors_json(&errors, &out);
	else
		policy_format_errors(&errors, options->bundle, &out);
	command_print_error(&out);
	buf_fini(&out);
	return EXIT_FAILED;
}

const struct command command_policy_check = {
	.name = "policy check",
	.arguments = "PATH...",
	.args_min = 1,
	.args_max = SIZE_MAX,
	.summary = "Check Rego files for syntax and compile errors",
	.about =
	    "The packages that decide targets and circuits (scaling and circuit_breaker, or those "
	    "named in .manifest) are type-checked against Regent's input schemas; see regent help "
	    "input. --schema replaces those schemas.",
	.options = check_table,
	.options_size = sizeof(struct check_options),
	.run = check_run,
};
