/* regent exec: evaluates one decision for a batch of input files, like `opa exec`. */
#include <errno.h>
#include <fts.h>
#include <stdio.h>

#include "cli/rego/bundle_source.h"
#include "cli/rego/loader.h"

enum {
	DECISION_MAX = 4096, /* maximum length of --decision */
	UUID_SIZE = 37,
};

#define UNDEFINED "opa_undefined_error"

struct exec_options {
	struct policy_options policy;
	struct option_list data, bundles;
	const char *decision;
	bool fail, fail_defined, fail_non_empty, stdin_input;
	unsigned format;
	int64_t timeout;
	struct opa_config_options config;
	struct policy_unused unused;
};

enum { EXEC_JSON, EXEC_PRETTY };
static const char *const exec_formats[] = { "json", "pretty", NULL };

#define AT(field) offsetof(struct exec_options, field)
static const struct option exec_table[] = {
	{ "bundle", 'b', OPTION_LIST, AT(bundles), "PATH",
	    "Load a bundle from a directory or .tar.gz file (repeatable)", NULL },
	{ "data", 'd', OPTION_LIST, AT(data), "PATH",
	    "Load policies and data from a file or directory (repeatable)", NULL },
	{ "decision", 0, OPTION_TEXT, AT(decision), "PATH",
	    "Evaluate the rule or package at this path (default system/main)", NULL },
	{ "format", 'f', OPTION_CHOICE, AT(format), "FORMAT", "Set the output format",
	    exec_formats },
	{ "fail", 0, OPTION_FLAG, AT(fail), NULL, "Exit with status 1 if any result is undefined",
	    NULL },
	{ "fail-defined", 0, OPTION_FLAG, AT(fail_defined), NULL,
	    "Exit with status 1 if any result is defined", NULL },
	{ "fail-non-empty", 0, OPTION_FLAG, AT(fail_non_empty), NULL,
	    "Exit with status 1 if any result is defined and is not an empty set or array", NULL },
	{ "stdin-input", 'I', OPTION_FLAG, AT(stdin_input), NULL,
	    "Read an input document from standard input, up to the first empty line", NULL },
	{ "timeout", 0, OPTION_DURATION, AT(timeout), "DURATION",
	    "Cancel all evaluations after this duration", NULL },
	POLICY_OPTIONS(struct exec_options, policy),
	POLICY_CAPABILITIES(struct exec_options, policy),
	POLICY_VERIFY(struct exec_options, policy),
	OPA_CONFIG_OPTIONS(struct exec_options, config,
	    "bundles, the default decision and the decision log", "default_decision=authz/allow"),
	POLICY_UNUSED_LOG(struct exec_options, unused),
	{ 0 },
};
#undef AT

struct executor {
	const struct call *call;
	const struct exec_options *options;
	struct opa_settings config;
	/* Parallel arrays with one entry per bundle; see struct policy_paths. */
	VEC(const char *) names;
	VEC(const char *) paths;
	VEC(struct str) archives;
	const char *decision;
	struct opa *opa; /* logs decisions; NULL if logging is off */
	uv_loop_t loop; /* for the decision logger; runs only at shutdown */
	struct arena *arena; /* reset for each input */
	struct rego_policy *policy;
	struct rego_query *query;
	struct rego_batch *batch; /* shared by all inputs */
	struct value data;
	const atomic_bool *cancel;
	const struct rego_host *host;
	struct buf out; /* output so far: unterminated compact JSON, or pretty text */
	size_t n_failures, n_errors;
};

/* -- Results -------------------------------------------------------------- */

static void
add_string(const char *text, struct buf *out)
{
	value_to_json(value_string_c(text), JSON_HTML_ESCAPE, out);
}

/* Generates a random UUID (RFC 9562, version 4). */
static void
generate_uuid(char out[UUID_SIZE])
{
	uint64_t a = rng_os_u64(), b = rng_os_u64();

	snprintf(out, UUID_SIZE, "%08x-%04x-4%03x-%04x-%012llx", (unsigned)(a >> 32),
	    (unsigned)(a >> 16 & 0xffff), (unsigned)(a & 0xfff),
	    (unsigned)(b >> 48 & 0x3fff) | 0x8000, (unsigned long long)(b & 0xffffffffffff));
}

static void
begin_result(struct executor *x, const char *id, const char *path)
{
	if (x->options->format == EXEC_PRETTY) {
		buf_printf(&x->out, "%s\n", path);
		return;
	}
	buf_add_c(&x->out, x->out.len == 0 ? "{\"result\":[{" : ",{");
	if (id != NULL)
		buf_printf(&x->out, "\"decision_id\":\"%s\",", id);
	buf_add_c(&x->out, "\"path\":");
	add_string(path, &x->out);
}

static void
end_result(struct executor *x)
{
	buf_add_c(&x->out, x->options->format == EXEC_PRETTY ? "\n" : "}");
}

static void
add_error(struct executor *x, const char *path, const char *code, const char *text,
    const struct ast_loc *loc)
{
	begin_result(x, NULL, path);
	if (x->options->format == EXEC_PRETTY) {
		buf_printf(&x->out, "%s%s%s", code != NULL ? code : "", code != NULL ? ": " : "",
		    text);
		end_result(x);
		return;
	}
	buf_add_c(&x->out, ",\"error\":{");
	if (code != NULL)
		buf_printf(&x->out, "\"code\":\"%s\",", code);
	buf_add_c(&x->out, "\"message\":");
	add_string(text, &x->out);
	if (loc != NULL && loc->file != NULL) {
		buf_add_c(&x->out, ",\"location\":{\"file\":");
		add_string(loc->file, &x->out);
		buf_printf(&x->out, ",\"row\":%u,\"col\":%u}", loc->row, loc->col);
	}
	buf_add_byte(&x->out, '}');
	end_result(x);
}

static void
add_value(struct executor *x, const char *id, const char *path, struct value v)
{
	struct value json = value_to_json_value(x->arena, v);
	struct buf text = { 0 };

	begin_result(x, id, path);
	value_to_json(json, JSON_HTML_ESCAPE, &text);
	if (x->options->format == EXEC_PRETTY) {
		report_indent(buf_str(&text), &x->out);
	} else {
		buf_add_c(&x->out, ",\"result\":");
		buf_add_str(&x->out, buf_str(&text));
	}
	end_result(x);
	buf_fini(&text);
	x->n_failures += x->options->fail_defined && json.tag != VALUE_NULL;
	x->n_failures += x->options->fail && json.tag == VALUE_NULL;
	x->n_failures += x->options->fail_non_empty && json.tag != VALUE_NULL &&
	    (json.tag != VALUE_ARRAY || json.len > 0);
}

static void
decide(struct executor *x, const char *path, struct value input)
{
	const struct exec_options *options = x->options;
	struct rego_errors errors = { .arena = x->arena };
	const struct rego_eval eval = { .input = input,
		.data = x->data,
		.now_ns = clock_wall_ns(),
		.seed = rng_os_u64(),
		.cancel = x->cancel,
		.host = x->host,
		.batch = x->batch };
	char id[UUID_SIZE];
	struct opa_decision decision = {
		.path = str_from_c(x->decision), .input = input, .id = id
	};

	generate_uuid(id);
	if (rego_eval_value(x->query, &eval, x->arena, &decision.result, &errors) != OK) {
		const struct rego_error *error = &errors.list.items[0];

		add_error(x, path, rego_code_text(error->code), error->text, &error->loc);
		decision.error = arena_printf(x->arena, "%s: %s", rego_code_text(error->code),
		    error->text);
		x->n_errors += options->fail_defined || options->fail_non_empty;
	} else if (value_defined(decision.result)) {
		add_value(x, id, path, decision.result);
	} else {
		const char *text = arena_printf(x->arena, "%s decision was undefined", x->decision);

		add_error(x, path, UNDEFINED, text, NULL);
		decision.error = arena_printf(x->arena, UNDEFINED ": %s", text);
		x->n_errors += options->fail;
	}
	if (x->opa != NULL) {
		opa_log_decision(x->opa, &decision);
		decision_log_flush(x->config.log.logger);
	}
}

/* -- Inputs --------------------------------------------------------------- */

static enum exit_code
fail(const char *message)
{
	struct buf out = { 0 };

	buf_printf(&out, "error: %s\n", message);
	command_print_error(&out);
	buf_fini(&out);
	return EXIT_FAILED;
}

/* Returns the text before the first empty line. */
static struct str
first_block(struct str text)
{
	size_t begin = 0;

	for (size_t i = 0; i < text.len; i++) {
		if (text.p[i] != '\n')
			continue;
		if (i == begin || (i == begin + 1 && text.p[begin] == '\r'))
			return str_from(text.p, begin);
		begin = i + 1;
	}
	return text;
}

static enum exit_code
exec_stdin(struct executor *x)
{
	struct diag diag = { 0 };
	struct value input = VALUE_NIL;
	struct str text;

	if (input_file_read(x->arena, "-", &text, &diag) != OK)
		return fail(diag.text);
	text = first_block(text);
	if (text.len > 0 && load_input(x->arena, text, &input, &diag) != OK)
		return fail(diag.text);
	if (input.tag == VALUE_NULL)
		return fail(
		    "cannot execute on empty input; please enter valid json or yaml when using the "
		    "--stdin-input flag");
	decide(x, "--stdin-input", input);
	return EXIT_OK;
}

static void
exec_file(struct executor *x, const char *path)
{
	struct str name = str_from_c(path), text;
	struct diag diag = { 0 };
	struct value input;

	if (!str_ends_with(name, STR(".json")) && !str_ends_with(name, STR(".yaml")) &&
	    !str_ends_with(name, STR(".yml")))
		return;
	arena_reset(x->arena);
	if (input_file_read(x->arena, path, &text, &diag) == OK &&
	    load_input(x->arena, text, &input, &diag) == OK) {
		decide(x, path, input);
		return;
	}
	add_error(x, path, NULL, diag.text, NULL);
	x->n_errors += x->options->fail || x->options->fail_defined || x->options->fail_non_empty;
}

static int
by_name(const FTSENT **a, const FTSENT **b)
{
	return strcmp((*a)->fts_name, (*b)->fts_name);
}

/* Evaluates the file `root`, or the files below it in name order. */
static enum exit_code
exec_path(struct executor *x, const char *root)
{
	char *roots[] = { arena_strdup(x->call->arena, root), NULL };
	enum exit_code code = EXIT_OK;
	const FTSENT *entry;
	size_t n = 0;
	FTS *fts;

	for (size_t len = strlen(root); len > 1 && root[len - 1] == '/';)
		roots[0][--len] = '\0';
	fts = fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, by_name);
	if (fts == NULL)
		return fail(load_errno_text(x->call->arena, errno));
	while (code == EXIT_OK && (entry = fts_read(fts)) != NULL) {
		const char *path = entry->fts_path;

		if (entry->fts_info == FTS_ERR || entry->fts_info == FTS_NS ||
		    entry->fts_info == FTS_DNR)
			code = fail(arena_printf(x->call->arena, "exec error: lstat %s: %s", path,
			    load_errno_text(x->call->arena, entry->fts_errno)));
		else if (entry->fts_level > LOAD_DEPTH_MAX || ++n > LOAD_FILES_MAX)
			code = fail(arena_printf(x->call->arena,
			    "%s: too many files or directories", root));
		else if (entry->fts_info != FTS_D && entry->fts_info != FTS_DP)
			exec_file(x,
			    strncmp(path, "./", 2) == 0 && entry->fts_level > 0 ? path + 2 : path);
	}
	IGNORE_RESULT(fts_close(fts));
	return code;
}

/* -- Policies ------------------------------------------------------------- */

static void
add_bundle(struct executor *x, const char *name, const char *path, struct str archive)
{
	avec_push(x->call->arena, &x->names, name);
	avec_push(x->call->arena, &x->paths, path);
	avec_push(x->call->arena, &x->archives, archive);
}

static enum err
fetch_bundle(struct executor *x, const struct bundle_source *source, struct diag *diag)
{
	struct arena *arena = x->call->arena;
	const char *path = arena_printf(arena, "bundles/%s", source->name);
	unsigned timeout_ms = x->options->timeout <= 0 ?
	    BUNDLE_DOWNLOAD_MS :
	    (unsigned)MIN(x->options->timeout / NS_PER_MS + 1, INT32_MAX);
	struct str archive = { 0 };
	struct diag cause = { 0 };
	struct bundle verified;
	enum err e = OK;

	if (source->path == NULL)
		e = bundle_source_download(arena, source, timeout_ms, &archive, &cause);
	if (e == OK && source->keys.n > 0)
		e = bundle_source_read(arena, source, &x->options->policy.signing, archive,
		    &verified, &cause);
	if (e != OK)
		return err_set(diag, e, "%s: %s", path, cause.text);
	add_bundle(x, source->name, source->path != NULL ? source->path : path, archive);
	return OK;
}

/* Reads the configuration and downloads its bundles. */
static enum err
configure(struct executor *x, struct diag *diag)
{
	const struct option_list *local = &x->options->bundles;
	struct opa_settings *config = &x->config;
	enum err e = opa_settings_read(x->call->arena, &x->options->config, config, diag);

	if (e != OK)
		return e;
	if (config->upload.to != NULL)
		return err_set(diag, ERR_INVAL,
		    "decision_logs: exec cannot upload to a service; set "
		    "decision_logs.console=true");
	if (config->status.console || config->status.service != NULL ||
	    config->envoy.address != NULL)
		return err_set(diag, ERR_INVAL, "%s: unsupported key; it needs regent run --server",
		    config->envoy.address != NULL ? "plugins" : "status");
	for (size_t i = 0; i < config->bundles.n && e == OK; i++)
		e = fetch_bundle(x, &config->bundles.items[i], diag);
	for (size_t i = 0; i < local->n; i++)
		add_bundle(x, local->items[i], local->items[i], (struct str){ 0 });
	return e;
}

/* Renames bundle modules to their paths within the bundle. */
static void
name_modules(const struct executor *x, struct load *load)
{
	const char *const *bundles = x->paths.items;

	for (size_t i = 0; i < load->sources.n; i++)
		for (size_t k = 0; k < x->paths.n; k++) {
			size_t len = strlen(bundles[k]);
			const char *file = load->sources.items[i].file;

			if (strncmp(file, bundles[k], len) == 0 && file[len] == '/')
				load->sources.items[i].file = file + len;
		}
}

/* Starts the decision logger. The mask and drop policies apply as in a server. */
static void
open_log(struct executor *x, const struct load *load, const struct policy_bundles *read)
{
	struct opa_settings *config = &x->config;
	struct rego_errors errors = { .arena = x->call->arena };
	VEC(struct opa_bundle) bundles = { 0 };
	struct diag diag = { 0 };

	/* A path that is listed twice was loaded only once. */
	for (size_t i = 0; i < x->paths.n; i++) {
		size_t k = 0;

		while (strcmp(x->paths.items[k], x->paths.items[i]) != 0)
			k++;
		if (k == i && bundles.n < read->list.n) {
			struct opa_bundle one = { .name = x->names.items[i],
				.revision = read->list.items[bundles.n].revision };

			avec_push(x->call->arena, &bundles, one);
		}
	}
	log_init("regent", LOG_TEXT, LOG_INFO);
	config->console.metrics = metrics_new();
	MUST(uv_loop_init(&x->loop) == 0);
	MUST(decision_log_new(&x->loop, &config->console, &config->log.logger, &diag) == OK);
	x->opa = opa_new(&(struct opa_config){
	    .net = x->host->net, .runtime = x->host->runtime, .log = config->log });
	MUST(opa_load(x->opa,
		 &(struct opa_parts){ .data = load->data,
		     .sources = load->sources.items,
		     .n_sources = load->sources.n,
		     .bundles = bundles.items,
		     .n_bundles = bundles.n,
		     .policy = x->policy },
		 &errors) == OK);
}

static void
close_log(struct executor *x)
{
	if (x->opa == NULL)
		return;
	opa_free(x->opa);
	decision_log_free(x->config.log.logger);
	IGNORE_RESULT(uv_run(&x->loop, UV_RUN_DEFAULT));
	MUST(uv_loop_close(&x->loop) == 0);
	metrics_free(x->config.console.metrics);
}

static MUST_CHECK enum err
prepare(struct executor *x, struct rego_errors *errors)
{
	const struct exec_options *options = x->options;
	struct policy_bundles read = { 0 };
	struct policy_paths paths = { .data = options->data.items,
		.n_data = options->data.n,
		.bundles = x->paths.items,
		.n_bundles = x->paths.n,
		.archives = x->archives.items,
		.loaded_bundles = &read,
		.options = &options->policy };
	struct rego_options opts = { .host = true };
	struct diag diag = { 0 };
	struct load load;
	enum err e;

	if (policy_capabilities(x->call->arena, &options->policy, &opts.capabilities, &diag) !=
	    OK) {
		rego_error_add(errors, REGO_OK, NULL, "%s", diag.text);
		return ERR_INVAL;
	}
	x->host = policy_host(opts.capabilities, &x->config);
	paths.capabilities = opts.capabilities;
	e = policy_read(x->call->arena, &paths, &load, errors);
	if (e != OK)
		return e;
	name_modules(x, &load);
	x->data = load.data;
	load_set_conflict_check(&load, &opts);
	e = rego_compile(load.sources.items, load.sources.n, &opts, &x->policy, errors);
	if (e == OK)
		e = rego_prepare(x->policy,
		    str_from_c(opa_config_query(x->call->arena, str_from_c(x->decision))), &opts,
		    &x->query, errors);
	if (e == OK)
		x->batch = rego_batch_new(x->policy);
	if (e == OK && x->config.log.console)
		open_log(x, &load, &read);
	return e;
}

static enum exit_code
print_errors(const struct rego_errors *errors)
{
	struct buf out = { 0 };

	report_errors(errors, report_is_loading(errors), &out);
	command_print_error(&out);
	buf_fini(&out);
	return EXIT_FAILED;
}

/* -- Command -------------------------------------------------------------- */

static void
print_results(struct executor *x)
{
	struct buf text = { 0 };

	if (x->options->format == EXEC_JSON) {
		buf_add_c(&x->out, x->out.len == 0 ? "{\"result\":[]}" : "]}");
		report_indent(buf_str(&x->out), &text);
		buf_add_byte(&text, '\n');
		buf_clear(&x->out);
		buf_add_str(&x->out, buf_str(&text));
	}
	command_print_data(&x->out);
	buf_fini(&text);
}

static enum exit_code
run_all(struct executor *x)
{
	const struct exec_options *options = x->options;
	enum exit_code code = EXIT_OK;

	x->cancel = policy_deadline(options->timeout);
	if (options->stdin_input)
		code = exec_stdin(x);
	for (size_t i = 0; i < x->call->n_args && code == EXIT_OK; i++)
		code = exec_path(x, x->call->args[i]);
	IGNORE_RESULT(policy_deadline(0));
	if (code != EXIT_OK)
		return code;
	print_results(x);
	if (x->n_failures + x->n_errors == 0)
		return EXIT_OK;
	return fail(arena_printf(x->call->arena,
	    "exec error: there were %zu failures and %zu errors counted in the results list, and "
	    "--fail%s is set",
	    x->n_failures, x->n_errors,
	    options->fail	      ? "" :
		options->fail_defined ? "-defined" :
					"-non-empty"));
}

static enum exit_code
exec_run(const struct call *call)
{
	const struct exec_options *options = call->options;
	struct executor x = { .call = call, .options = options };
	struct rego_errors errors = { .arena = call->arena };
	struct diag diag = { 0 };
	enum exit_code code;

	if (call->n_args == 0 && !options->stdin_input)
		return fail("requires at least 1 path arg, or the --stdin-input flag");
	if (options->fail + options->fail_defined + options->fail_non_empty > 1)
		return fail("exec error: --fail, --fail-defined and --fail-non-empty are mutually "
			    "exclusive");
	if (configure(&x, &diag) != OK)
		return fail(arena_printf(call->arena, "config error: %s", diag.text));
	x.decision = options->decision != NULL ? options->decision :
	    x.config.decision != NULL	       ? x.config.decision :
						 "/system/main";
	if (strlen(x.decision) > DECISION_MAX)
		return command_usage(&command_policy_exec, "--decision is too long");
	x.arena = arena_new();
	if (prepare(&x, &errors) == OK)
		code = run_all(&x);
	else
		code = print_errors(&errors);
	close_log(&x);
	rego_query_free(x.query);
	rego_batch_free(x.batch);
	rego_policy_unref(x.policy);
	arena_free(x.arena);
	buf_fini(&x.out);
	return code;
}

const struct command command_policy_exec = {
	.name = "policy exec",
	.arguments = "[PATH...]",
	.args_max = SIZE_MAX,
	.summary = "Evaluate a decision for each of many input files",
	.about =
	    "Each .json, .yaml and .yml file in the paths is an input document. Directories are "
	    "searched recursively.\n\nThe "
	    "configuration is that of `regent run --server` (see regent help opa-server), without "
	    "status, plugins and decision log uploads. Each bundle is downloaded once.",
	.options = exec_table,
	.options_size = sizeof(struct exec_options),
	.run = exec_run,
};
