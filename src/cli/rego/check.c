/* regent check: parses, compiles and type-checks Rego files, like `opa check`. */
#include <unistd.h>

#include "cli/rego/loader.h"
#include "cli/rego/static_check.h"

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

static enum err
check_manifests(const struct rego_policy *policy, const struct policy_bundles *bundles,
    struct rego_errors *errors)
{
	struct diag diag = { 0 };

	for (size_t i = 0; i < bundles->list.n; i++)
		if (bundle_check_entries(&bundles->list.items[i], policy, &diag) != OK) {
			rego_error_add(errors, REGO_OK, NULL, "%s: %s", diag.file, diag.text);
			return ERR_REFUSED;
		}
	return OK;
}

/* Reads directories as bundles even without --bundle, because a push would see their manifests
 * and their data. A directory that is no valid bundle has neither. */
static void
add_directories(struct arena *arena, const struct rego_policy *policy,
    const struct policy_paths *paths)
{
	/* The check explains why the rules of a package under `teams` have no effect. */
	static const char *const packages[] = { "data.rules", "data.teams", "data.scaling",
		"data.circuit_breaker" };
	const struct bundle_options opts = { .unverified = true,
		.empty = true,
		.links = true,
		.ignore = paths->options->ignore.items,
		.n_ignore = paths->options->ignore.n };
	bool is_for_regent = false;

	for (size_t i = 0; i < ARRAY_LEN(packages); i++)
		is_for_regent |= rego_policy_has_path(policy, packages[i]);
	for (size_t i = 0; i < paths->n_data; i++) {
		const char *manifest = arena_printf(arena, "%s/.manifest", paths->data[i]);
		struct bundle bundle;

		if ((is_for_regent || access(manifest, R_OK) == 0) &&
		    bundle_read_with(arena, paths->data[i], &opts, &bundle, NULL) == OK)
			avec_push(arena, &paths->loaded_bundles->list, bundle);
	}
}

/* Runs the check of a push on all paths together. */
static enum err
check_for_regent(struct arena *arena, const struct rego_policy *policy,
    const struct policy_bundles *bundles, const struct policy_check *check)
{
	struct bundle all = { .scaling = "data.scaling",
		.circuit = "data.circuit_breaker",
		.data = value_object_from(NULL, 0) };

	for (size_t i = 0; i < bundles->list.n; i++) {
		const struct bundle *bundle = &bundles->list.items[i];

		all.data = value_merge(arena, all.data, bundle->data);
		if (rego_policy_has_path(policy, bundle->scaling))
			all.scaling = bundle->scaling;
		if (rego_policy_has_path(policy, bundle->circuit))
			all.circuit = bundle->circuit;
		if (rego_policy_has_path(policy, bundle->request))
			all.request = bundle->request;
	}
	return policy_check_compiled(policy, &all, check);
}

static enum exit_code
print_errors(const struct check_options *options, const struct rego_errors *errors)
{
	struct buf out = { 0 };

	if (options->format == CHECK_JSON)
		report_errors_json(errors, &out);
	else
		policy_format_errors(errors, options->bundle, &out);
	command_print_error(&out);
	buf_fini(&out);
	return EXIT_FAILED;
}

static enum exit_code
check_compiled(const struct call *call, const struct rego_policy *policy,
    const struct policy_paths *paths, struct rego_errors *errors)
{
	const struct check_options *options = call->options;
	const struct client_options client = { .region = options->region };
	struct rego_errors warnings = { .arena = call->arena };
	struct policy_check check = {
		.may_be_foreign = true, .errors = errors, .warnings = &warnings
	};
	/* Explicit schemas or capabilities mean that the policies do not take Regent's inputs. */
	bool is_foreign = options->schema != NULL || paths->capabilities != NULL;
	enum exit_code code = EXIT_OK;

	if (!is_foreign)
		add_directories(call->arena, policy, paths);
	if (check_manifests(policy, paths->loaded_bundles, errors) != OK)
		return print_errors(options, errors);
	if (is_foreign)
		return EXIT_OK;
	if (options->region != NULL)
		code = static_check_fetch_metrics(call->arena, &client,
		    REGION_SCOPE(str_from_c(options->region)), &check.custom_metrics);
	if (code != EXIT_OK)
		return code;
	if (check_for_regent(call->arena, policy, paths->loaded_bundles, &check) != OK)
		return print_errors(options, errors);
	code = warnings.list.n != 0 && (options->strict || options->region != NULL) ? EXIT_FAILED :
										      EXIT_OK;
	if (options->format != CHECK_JSON)
		static_check_print_warnings(&warnings);
	else if (code != EXIT_OK)
		return print_errors(options, &warnings);
	return code;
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
	if (e == OK)
		e = rego_compile(load.sources.items, load.sources.n, &opts, &policy, &errors);
	code = e == OK ? check_compiled(call, policy, &paths, &errors) :
			 print_errors(options, &errors);
	rego_policy_unref(policy);
	return code;
}

const struct command command_policy_check = {
	.name = "policy check",
	.arguments = "PATH...",
	.args_min = 1,
	.args_max = SIZE_MAX,
	.summary = "Check Rego files for syntax and compile errors",
	.about =
	    "The packages that Regent evaluates (rules.*, scaling and circuit_breaker) "
	    "get the same check as in regent bundle push; see regent help input. With --strict "
	    "or --region, its warnings are failures too. --schema and --capabilities turn it off.",
	.options = check_table,
	.options_size = sizeof(struct check_options),
	.run = check_run,
};
