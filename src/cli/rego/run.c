/* regent run --server: the command's options, and the loading of its paths. serve.c runs the
 * server. */
#include "cli/rego/file_watch.h"
#include "cli/rego/loader.h"
#include "cli/rego/serve.h"

struct run_options {
	struct policy_options policy;
	struct serve_options serve;
	bool bundle, watch, skip_verify;
	uint64_t max_errors;
	struct policy_unused unused;
};

#define AT(field) offsetof(struct run_options, field)
static const struct option run_table[] = {
	{ "bundle", 'b', OPTION_FLAG, AT(bundle), NULL, "Load the paths as bundles", NULL },
	{ "watch", 'w', OPTION_FLAG, AT(watch), NULL, "Reload the files when they change", NULL },
	POLICY_MAX_ERRORS(struct run_options, max_errors),
	POLICY_OPTIONS(struct run_options, policy),
	POLICY_VERIFY(struct run_options, policy),
	{ "skip-verify", 0, OPTION_FLAG, AT(skip_verify), NULL,
	    "Skip bundle signature verification", NULL },
	SERVE_OPTIONS(struct run_options, serve),
	POLICY_UNUSED_LOG(struct run_options, unused),
#define UNUSED_FLAG(name) POLICY_UNUSED_FLAG(name, struct run_options, unused)
	UNUSED_FLAG("skip-version-check"),
	UNUSED_FLAG("disable-telemetry"),
	UNUSED_FLAG("skip-known-schema-check"),
	UNUSED_FLAG("optimize-store-for-read-speed"),
	UNUSED_FLAG("pprof"),
#undef UNUSED_FLAG
	POLICY_UNUSED("log-level-request", 0, struct run_options, unused),
	/* Certificates are reloaded whenever their files change. */
	POLICY_UNUSED("tls-cert-refresh-period", 0, struct run_options, unused),
#define NO_FLAG(name, advice) POLICY_UNSUPPORTED(name, 0, "not supported: " advice),
#include "opa/server/config_keys.def"
	{ 0 },
};
#undef AT

[[nodiscard]] static enum err
read_files(const struct call *call, struct arena *arena, struct policy_bundles *bundles,
    struct load *ret, struct rego_errors *errors)
{
	const struct run_options *options = call->options;
	struct policy_options policy = options->policy;
	struct policy_paths paths = { .options = &policy, .loaded_bundles = bundles };
	enum err e;

	if (options->skip_verify)
		policy.signing = (struct signing_options){ 0 };
	if (options->bundle)
		paths.bundles = call->args, paths.n_bundles = call->n_args;
	else
		paths.data = call->args, paths.n_data = call->n_args;
	e = policy_read(arena, &paths, ret, errors);
	return e != OK ? e : rego_check_syntax(ret->sources.items, ret->sources.n, NULL, errors);
}

static enum exit_code
run_run(const struct call *call)
{
	const struct run_options *options = call->options;
	struct watch *watch = NULL;
	struct diag diag = { 0 };
	enum exit_code code;

	if (!options->serve.on)
		return command_usage(&command_policy_run,
		    "an interactive shell is not supported; use opa run, or add --server to serve "
		    "the REST API");
	if (options->watch && watch_new(call->args, call->n_args, &watch, &diag) != OK)
		return command_usage(&command_policy_run, "%s", diag.text);
	code = serve_run(call, &options->serve, &options->policy, read_files, &watch);
	watch_free(watch);
	return code;
}

const struct command command_policy_run = {
	.name = "policy run",
	.arguments = "--server [PATH...]",
	.args_max = SIZE_MAX,
	.summary = "Start an OPA-compatible server",
	.about =
	    "Serves the policies and data in the paths, as `opa run --server` does. "
	    "Clients of OPA's REST API "
	    "can query /v1/data/PATH and modify data and policies; modifications are kept in "
	    "memory only. With --watch, changed files are reloaded and replace the clients' "
	    "modifications. --set decision_logs.console=true logs each decision to standard error "
	    "in OPA's format. --config-file accepts OPA's configuration of bundle services, "
	    "decision logs, status reports and the Envoy plugin; see regent help opa-server.",
	.options = run_table,
	.options_size = sizeof(struct run_options),
	.defaults = &(const struct run_options){ .serve.shutdown_grace_s = SERVE_GRACE_S },
	.run = run_run,
};
