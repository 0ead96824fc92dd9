/* regent build: compiles, optimizes, signs and packs policies and data into a
 * bundle, like `opa build`. */
#include <stdlib.h>
#include <unistd.h>

#include "cli/rego/loader.h"
#include "opa/bundle/roots.h"
#include "cli/rego/signing_options.h"
#include "decision/check/check.h"
#include "api/row/row.h"

struct build_options {
	struct policy_options policy;
	struct signing_options signing;
	struct option_list entrypoints;
	bool bundle, prune, links;
	const char *revision, *output;
	uint64_t optimize;
	unsigned target, format;
	struct policy_unused unused;
};

/* Only the first target is supported. The others get an error that refers to opa. */
static const char *const targets[] = { "rego", "wasm", "plan", NULL };
static const char *const plan_formats[] = { "json", NULL };

#define AT(field) offsetof(struct build_options, field)
static const struct option build_table[] = {
	{ "bundle", 'b', OPTION_FLAG, AT(bundle), NULL, "Load the paths as bundles", NULL },
	{ "output", 'o', OPTION_TEXT, AT(output), "FILE",
	    "Write the bundle to this file, or - for standard output (default bundle.tar.gz)",
	    NULL },
	{ "revision", 'r', OPTION_TEXT, AT(revision), "TEXT", "Set the revision in the manifest",
	    NULL },
	{ "entrypoint", 'e', OPTION_LIST, AT(entrypoints), "PATH",
	    "Declare a rule or package as an entrypoint, such as authz/allow (repeatable)", NULL },
	{ "prune-unused", 0, OPTION_FLAG, AT(prune), NULL,
	    "Accept this flag for OPA compatibility; it has no effect", NULL },
	{ "follow-symlinks", 0, OPTION_FLAG, AT(links), NULL,
	    "Follow symbolic links in bundle directories", NULL },
	{ "optimize", 'O', OPTION_NUMBER, AT(optimize), "LEVEL",
	    "Set the optimization level: 1 inlines the data that the entrypoints read; 2 also "
	    "inlines rules and specializes them for each data key that the input can select",
	    NULL },
	{ "target", 't', OPTION_CHOICE, AT(target), "TARGET",
	    "Set the build target; only rego is supported", targets },
	SIGNING_SIGN_OPTIONS(struct build_options, signing),
	SIGNING_ALG(struct build_options, signing),
	SIGNING_VERIFY_OPTIONS(struct build_options, signing),
	POLICY_OPTIONS(struct build_options, policy),
	POLICY_CAPABILITIES(struct build_options, policy),
	POLICY_UNUSED_FLAG("debug", struct build_options, unused),
	POLICY_UNUSED_FLAG("wasm-include-print", struct build_options, unused),
	POLICY_UNUSED("partial-namespace", 0, struct build_options, unused),
	{ "format", 0, OPTION_CHOICE, AT(format), "FORMAT", NULL, plan_formats },
	POLICY_UNSUPPORTED("plan-addons", 0, "not supported; use opa build"),
	{ 0 },
};
#undef AT

static const struct build_options build_defaults;

struct builder {
	const struct call *call;
	const struct build_options *options;
	const struct rego_capabilities *capabilities;
	struct arena *arena;
	struct rego_errors errors; /* Rego errors */
	const char *error_prefix; /* prefix for load errors */
	struct diag diag; /* any other error */
	VEC(struct rego_source) sources; /* `file` is the name shown in errors */
	VEC(const char *) bundle_paths; /* path of each source in the bundle */
	struct bundle_prefixes places;
	VEC(struct bundle) bundles;
	struct value data, manifest;
};

static void
set_manifest(struct builder *b, const char *key, struct value v)
{
	b->manifest = value_object_with(b->arena, b->manifest, value_string_c(key), v);
}

static enum rego_version
default_version(const struct builder *b)
{
	return compatible_version(b->options->policy.compatible);
}

/* -- Reading -------------------------------------------------------------- */

/* Returns a module's path in the bundle: its file path without ".", ".." and
 * empty segments. */
static const char *
path_inside(struct arena *arena, const char *file)
{
	char *out = arena_alloc(arena, strlen(file) + 1);
	size_t len = 0;

	while (*file != '\0') {
		size_t n = strcspn(file, "/");

		if (n > 0 && !(n <= 2 && strncmp(file, "..", n) == 0)) {
			if (len > 0)
				out[len++] = '/';
			memcpy(out + len, file, n);
			len += n;
		}
		file += n + (file[n] == '/');
	}
	out[len] = '\0';
	return out;
}

static void
warn_ignored_manifests(const struct builder *b)
{
	struct buf out = { 0 };

	for (size_t i = 0; i < b->call->n_args; i++) {
		const char *path = b->call->args[i];

		if (access(arena_printf(b->arena, "%s/.manifest", path), F_OK) != 0)
			continue;
		buf_printf(&out,
		    "Warning: .manifest file found in \"%s\" but -b flag not specified. Manifest "
		    "will be ignored.\n",
		    path);
	}
	command_print_error(&out);
	buf_fini(&out);
}

[[nodiscard]] static enum err
read_files(struct builder *b)
{
	const struct policy_paths paths = { .data = b->call->args,
		.n_data = b->call->n_args,
		.options = &b->options->policy,
		.capabilities = b->capabilities };
	struct value root = value_string_c("");
	struct load load;
	enum err e;

	warn_ignored_manifests(b);
	b->error_prefix = "load error: ";
	e = policy_read(b->arena, &paths, &load, &b->errors);
	if (e == OK)
		e = rego_check_syntax(load.sources.items, load.sources.n, b->capabilities,
		    &b->errors);
	if (e != OK)
		return e;
	for (size_t i = 0; i < load.sources.n; i++) {
		avec_push(b->arena, &b->sources, load.sources.items[i]);
		avec_push(b->arena, &b->bundle_paths,
		    path_inside(b->arena, load.sources.items[i].file));
	}
	if (value_defined(load.data))
		b->data = load.data;
	set_manifest(b, "revision", value_string_c(""));
	set_manifest(b, "roots", value_array(arena_memdup(b->arena, &root, sizeof(root)), 1));
	set_manifest(b, "rego_version", value_int(default_version(b)));
	return OK;
}

/* Reads one bundle. A single bundle keeps its paths; with several, each gets
 * its own prefix. */
[[nodiscard]] static enum err
read_bundle(struct builder *b, const char *path, bool standalone, const struct bundle_options *opts)
{
	const char *prefix = "";
	struct bundle bundle;
	struct diag inner = { 0 };
	size_t first = b->sources.n;
	char text[DIAG_TEXT_MAX];

	if (access(path, F_OK) != 0)
		return err_set(&b->diag, ERR_NOTFOUND,
		    "load error: error reading \"%s\": stat %s: no such file or directory", path,
		    path);
	if (bundle_read_with(b->arena, path, opts, &bundle, &inner) != OK) {
		diag_format(&inner, text, sizeof(text));
		return err_set(&b->diag, ERR_REFUSED, "load error: bundle %s: %s", path, text);
	}
	if (!standalone &&
	    bundle_assign_prefix(b->arena, &b->places, path, &prefix, &b->diag) != OK)
		return ERR_REFUSED;
	for (size_t i = 0; i < bundle.n_sources; i++) {
		struct rego_source source = bundle.sources[i];

		avec_push(b->arena, &b->bundle_paths,
		    bundle_path_in(b->arena, prefix, source.file));
		source.file = load_clean_path(b->arena,
		    arena_printf(b->arena, "%s/%s/%s", path, bundle.folder, source.file));
		if (!bundle.version_stated[i])
			source.version = default_version(b);
		avec_push(b->arena, &b->sources, source);
	}
	avec_push(b->arena, &b->bundles, bundle);
	b->error_prefix = "";
	return policy_check_bundle(b->arena, "load error: ", path, &bundle,
	    b->sources.items + first, b->sources.n - first, b->capabilities, &b->errors);
}

/* -- Merging bundles ------------------------------------------------------ */

/* Merges the roots of all bundles. Overlapping roots are an error. */
[[nodiscard]] static enum err
merge_roots(struct builder *b)
{
	VEC(struct value) roots = { 0 };

	for (size_t i = 0; i < b->bundles.n; i++) {
		const struct bundle *bundle = &b->bundles.items[i];

		for (size_t k = 0; k < bundle->n_roots; k++) {
			const char *root = bundle->roots[k], *other = NULL;

			for (size_t m = 0; m < i && other == NULL; m++)
				other = bundle_overlaps(&b->bundles.items[m], root);
			if (other != NULL)
				return err_set(&b->diag, ERR_REFUSED,
				    "bundle merge failed: manifest has overlapped roots: '%s' and "
				    "'%s'",
				    other, root);
			avec_push(b->arena, &roots, value_string_c(root));
		}
	}
	set_manifest(b, "roots", value_array(roots.items, roots.n));
	return OK;
}

/* Lists the files whose Rego version differs from the bundle's in
 * file_rego_versions. */
static void
merge_versions(struct builder *b)
{
	struct value versions = value_object_from(NULL, 0);
	struct row_manifest own;
	int64_t common = default_version(b);

	row_manifest_read(b->manifest, &own);
	if (!value_to_int64(own.rego_version, &common))
		set_manifest(b, "rego_version", value_int(common));
	for (size_t i = 0; i < b->sources.n; i++) {
		const struct rego_source *source = &b->sources.items[i];

		if ((int64_t)source->version != common)
			versions = value_object_with(b->arena, versions,
			    value_string_c(arena_printf(b->arena, "/%s", b->bundle_paths.items[i])),
			    value_int(source->version));
	}
	set_manifest(b, "file_rego_versions", versions);
}

/* Returns true if every manifest marks its policies as generated. */
static bool
all_generated(const struct builder *b)
{
	for (size_t i = 0; i < b->bundles.n; i++) {
		struct row_manifest manifest;

		row_manifest_read(b->bundles.items[i].manifest, &manifest);
		if (manifest.generated.tag != VALUE_TRUE)
			return false;
	}
	return true;
}

[[nodiscard]] static enum err
merge(struct builder *b)
{
	struct row_manifest manifest;
	enum err e;

	for (size_t i = 0; i < b->bundles.n; i++)
		b->data = value_merge(b->arena, b->data, b->bundles.items[i].data);
	if (b->bundles.n == 1)
		b->manifest = b->bundles.items[0].manifest;
	else if (all_generated(b))
		set_manifest(b, "generated", value_bool(true));
	row_manifest_read(b->manifest, &manifest);
	if (!value_defined(manifest.revision))
		set_manifest(b, "revision", value_string_c(""));
	e = merge_roots(b);
	if (e == OK)
		merge_versions(b);
	return e;
}

/* Reads the bundles in path order, without duplicates. */
[[nodiscard]] static enum err
read_bundles(struct builder *b)
{
	struct bundle_options opts = { .empty = true,
		.links = b->options->links,
		.ignore = b->options->policy.ignore.items,
		.n_ignore = b->options->policy.ignore.n };
	size_t n = 0;
	const char **names;
	struct buf warnings = { 0 };
	enum err e;

	roots_warn_above(b->arena, b->call->args, b->call->n_args, &opts, &warnings);
	command_print_error(&warnings);
	buf_fini(&warnings);
	e = signing_verifier(b->arena, &b->options->signing, &opts.verifier, &b->diag);
	names = arena_memdup(b->arena, b->call->args, b->call->n_args * sizeof(*names));
	qsort(names, b->call->n_args, sizeof(*names), str_sort_c);
	for (size_t i = 0; i < b->call->n_args; i++)
		if (i == 0 || strcmp(names[i], names[n - 1]) != 0)
			names[n++] = names[i];
	for (size_t i = 0; i < n && e == OK; i++)
		e = read_bundle(b, names[i], n == 1, &opts);
	return e == OK ? merge(b) : e;
}

/* -- Checking ------------------------------------------------------------- */

static struct rego_options
compile_options(const struct builder *b)
{
	return (struct rego_options){
		.host = true, .capabilities = b->capabilities, .data = b->data, .data_last = true
	};
}

[[nodiscard]] static enum err
check(struct builder *b)
{
	const struct rego_options opts = compile_options(b);
	struct rego_policy *policy = NULL;
	enum err e;

	b->error_prefix = "";
	e = rego_compile(b->sources.items, b->sources.n, &opts, &policy, &b->errors);
	for (size_t i = 0; i < b->bundles.n && e == OK; i++)
		e = bundle_check_entries(&b->bundles.items[i], policy, &b->diag);
	rego_policy_unref(policy);
	return e;
}

static void
warn(const char *subject, const char *text)
{
	struct buf out = { 0 };

	buf_printf(&out, "warning: %s: %s\n", subject, text);
	command_print_error(&out);
	buf_fini(&out);
}

/* Returns true if a push would accept the rules in their present form. */
static bool
passes_static_check(const struct builder *b)
{
	struct rego_errors errors = { .arena = b->arena };
	struct bundle bundle = { .scaling = "data.scaling", .circuit = "data.circuit_breaker" };

	if (b->bundles.n != 0)
		bundle = b->bundles.items[0];
	bundle.sources = b->sources.items;
	bundle.n_sources = b->sources.n;
	bundle.data = b->data;
	return policy_check_sources(&bundle, &(struct policy_check){ .errors = &errors }) == OK;
}

/* Undoes the optimization of composable rules, because decisions cite their definitions, and an
 * inlined constant would be left as an unknown rule. If that is not enough, undoes all of it. */
static void
keep_rules(struct builder *b, const struct rego_source *originals)
{
	for (size_t i = 0; i < b->sources.n; i++) {
		struct value root = value_get(rego_package_keys(&originals[i], b->arena),
		    value_int(0));

		if (value_eq(root, value_string_c("rules")))
			b->sources.items[i] = originals[i];
	}
	if (passes_static_check(b))
		return;
	memcpy(b->sources.items, originals, b->sources.n * sizeof(*originals));
	warn("the bundle is not optimized", "a push would refuse the optimized rules");
}

[[nodiscard]] static enum err
optimize(struct builder *b)
{
	const struct rego_options options = compile_options(b);
	struct tool_optimize_options opts = { .options = &options,
		.level = (unsigned)MIN(b->options->optimize, UINT64_C(2)),
		.data = b->data,
		.entries = b->options->entrypoints.items,
		.n_entries = b->options->entrypoints.n };
	struct row_manifest manifest;
	const struct rego_source *originals = NULL;
	enum err e;

	if (b->options->optimize == 0)
		return OK;
	row_manifest_read(b->manifest, &manifest);
	opts.roots = manifest.roots;
	if (passes_static_check(b))
		originals = arena_memdup(b->arena, b->sources.items,
		    b->sources.n * sizeof(*originals));
	e = tool_optimize(b->arena, b->sources.items, b->sources.n, &opts, &b->errors, &b->diag);
	if (e == OK && originals != NULL)
		keep_rules(b, originals);
	return e;
}

/* -- Writing -------------------------------------------------------------- */

/* Formats a module. It stays as it is if the formatted text would not parse or
 * would have another meaning. */
static void
format(struct builder *b, struct rego_source *source)
{
	const struct format_options opts = {
		.oldest = source->version,
		.newest = source->version,
		.quote_keywords = b->capabilities != NULL &&
		    !features_have(&b->capabilities->features, FEATURE_KEYWORDS_IN_REFS,
			source->version == REGO_V2),
	};
	struct rego_errors errors = { .arena = b->arena };
	struct rego_source formatted = *source;
	struct buf text = { 0 };
	enum err e = format_source(b->arena, source->file, source->text, source->version, &opts,
	    &text, &errors);

	formatted.text = str_from(arena_strndup(b->arena, buf_cstr(&text), text.len), text.len);
	if (e == OK && rego_check_syntax(&formatted, 1, b->capabilities, &errors) == OK)
		*source = formatted;
	else
		warn(source->file, "cannot format the module, so it is included unformatted");
	buf_fini(&text);
}

/* Loads and compiles the archive, so that a bundle that no server could
 * activate fails the build. */
[[nodiscard]] static enum err
reload(struct builder *b, struct str archive)
{
	const struct bundle_options read = { .unverified = true, .empty = true };
	struct rego_options opts = compile_options(b);
	struct rego_policy *policy = NULL;
	struct diag inner = { 0 };
	char text[DIAG_TEXT_MAX];
	struct bundle bundle;
	enum err e = bundle_read_archive_with(b->arena, archive, &read, &bundle, &inner);

	b->error_prefix = "the bundle would not load: ";
	if (e != OK) {
		diag_format(&inner, text, sizeof(text));
		if (e != ERR_LIMIT)
			return err_set(&b->diag, e, "%s%s", b->error_prefix, text);
		/* The bundle may be meant for OPA, whose limits are higher. */
		warn("Regent cannot load this bundle", text);
		return OK;
	}
	opts.data = bundle.data;
	opts.only_check = true;
	e = rego_compile(bundle.sources, bundle.n_sources, &opts, &policy, &b->errors);
	rego_policy_unref(policy);
	return e;
}

[[nodiscard]] static enum err
write_bundle(struct builder *b)
{
	const char *output = b->options->output;
	bool to_stdout = output != NULL && strcmp(output, "-") == 0;
	const char *file = output == NULL || to_stdout ? "bundle.tar.gz" : output;
	struct bundle_parts parts = { .data = b->data };
	const struct bundle_signer *signer;
	struct bundle_signer named;
	struct buf out = { 0 };
	enum err e;

	for (size_t i = 0; i < b->sources.n; i++) {
		format(b, &b->sources.items[i]);
		b->sources.items[i].file = b->bundle_paths.items[i];
	}
	if (b->options->revision != NULL)
		set_manifest(b, "revision", value_string_c(b->options->revision));
	parts.sources = b->sources.items;
	parts.n_sources = b->sources.n;
	parts.manifest = b->manifest;
	e = signing_signer(b->arena, &b->options->signing, &signer, &b->diag);
	if (e == OK && signer != NULL) {
		signing_warn_if_unbound(b->call, signer);
		named = *signer;
		/* As in OPA, a file of claims replaces the default key ID. */
		if (b->options->signing.claims == NULL)
			named.key_id = signing_key_id(&b->options->signing);
		parts.signer = &named;
	}
	if (e == OK)
		e = bundle_write(&parts, &out, &b->diag);
	if (e == OK)
		e = reload(b, buf_str(&out));
	if (e == OK && to_stdout)
		command_print_data(&out);
	else if (e == OK)
		e = file_write(file, out.data, out.len, &b->diag);
	buf_fini(&out);
	return e;
}

static enum exit_code
print_errors(struct builder *b)
{
	struct buf out = { 0 };

	if (b->errors.list.n == 0)
		return signing_failed(&b->diag);
	buf_printf(&out, "error: %s", b->error_prefix);
	policy_format_errors(&b->errors, b->options->bundle, &out);
	command_print(&out);
	buf_fini(&out);
	return EXIT_FAILED;
}

static enum exit_code
build_run(const struct call *call)
{
	const struct build_options *options = call->options;
	struct builder b = { .call = call,
		.options = options,
		.arena = call->arena,
		.errors = { .arena = call->arena } };
	bool keys = options->signing.verification_key != NULL ||
	    options->signing.signing_key != NULL;
	enum err e;

	if (options->target != 0)
		return command_usage(&command_policy_build,
		    "--target %s is not supported; use opa build", targets[options->target]);
	if (policy_capabilities(call->arena, &options->policy, &b.capabilities, &b.diag) != OK)
		return command_usage(&command_policy_build, "%s", b.diag.text);
	b.data = b.manifest = value_object_from(NULL, 0);
	if (keys && !options->bundle)
		e = err_set(&b.diag, ERR_INVAL,
		    "enable bundle mode (ie. --bundle) to verify or sign bundle files or "
		    "directories");
	else if (options->signing.claims != NULL && options->signing.signing_key == NULL)
		e = err_set(&b.diag, ERR_INVAL, SIGNING_KEY_MISSING);
	else
		e = options->bundle ? read_bundles(&b) : read_files(&b);
	if (e == OK)
		e = check(&b);
	if (e == OK)
		e = optimize(&b);
	if (e == OK)
		e = write_bundle(&b);
	return e == OK ? EXIT_OK : print_errors(&b);
}

const struct command command_policy_build = {
	.name = "policy build",
	.arguments = "PATH...",
	.args_min = 1,
	.args_max = SIZE_MAX,
	.summary = "Build a bundle from policies and data",
	.about =
	    "Compiles the policies and data in all paths and writes them as one .tar.gz bundle "
	    "with a manifest. With -b, the paths are bundles, and their manifests are kept and "
	    "merged. Builds are reproducible: the same input gives the same bytes.",
	.options = build_table,
	.defaults = &build_defaults,
	.options_size = sizeof(struct build_options),
	.run = build_run,
};
