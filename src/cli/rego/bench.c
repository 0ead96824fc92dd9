/* regent bench: benchmarks a Rego query in process or end to end over HTTP,
 * like `opa bench`. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "cli/rego/bench_loop.h"
#include "cli/rego/loader.h"
#include "cli/rego/serve.h"

enum {
	START_MAX_S = 60, /* timeout for the --e2e server to start */
	START_POLL_MS = 20, /* interval of polling for its socket */
};

struct bench_options {
	struct policy_options policy;
	struct option_list data, bundles, imports, unknowns;
	const char *input, *package;
	bool stdin_input, stdin_query, fail, memory, metrics, e2e, partial;
	unsigned format, target;
	uint64_t count;
	const char *schema;
	struct policy_unused unused;
};

static const char *const bench_formats[] = { "pretty", "json", "gobench", NULL };
static const char *const bench_targets[] = { "rego", NULL };

#define NO_CONFIG "not supported: the --e2e server uses no configuration file"

#define AT(field) offsetof(struct bench_options, field)
static const struct option bench_table[] = {
	{ "data", 'd', OPTION_LIST, AT(data), "PATH",
	    "Load policies and data from a file or directory (repeatable)", NULL },
	{ "bundle", 'b', OPTION_LIST, AT(bundles), "PATH",
	    "Load a bundle from a directory or .tar.gz file (repeatable)", NULL },
	{ "input", 'i', OPTION_TEXT, AT(input), "FILE",
	    "Read the input document from a JSON or YAML file", NULL },
	{ "stdin-input", 'I', OPTION_FLAG, AT(stdin_input), NULL,
	    "Read the input document from standard input", NULL },
	{ "stdin", 0, OPTION_FLAG, AT(stdin_query), NULL, "Read the query from standard input",
	    NULL },
	{ "package", 0, OPTION_TEXT, AT(package), "PACKAGE", "Evaluate the query in this package",
	    NULL },
	{ "import", 0, OPTION_LIST, AT(imports), "REF", "Add an import to the query (repeatable)",
	    NULL },
	{ "format", 'f', OPTION_CHOICE, AT(format), "FORMAT", "Set the output format",
	    bench_formats },
	{ "count", 0, OPTION_NUMBER, AT(count), "N", "Repeat the benchmark N times (default 1)",
	    NULL },
	{ "benchmem", 0, OPTION_FLAG, AT(memory), NULL,
	    "Report memory use: arena bytes and heap allocations per evaluation (default true)",
	    NULL },
	{ "metrics", 0, OPTION_FLAG, AT(metrics), NULL,
	    "Report the distribution of evaluation times (default true)", NULL },
	{ "fail", 0, OPTION_FLAG, AT(fail), NULL,
	    "Treat an undefined result as an error (default true)", NULL },
	{ "target", 't', OPTION_CHOICE, AT(target), "NAME", NULL, bench_targets },
	{ "partial", 'p', OPTION_FLAG, AT(partial), NULL, "Benchmark partial evaluation", NULL },
	{ "unknowns", 'u', OPTION_LIST, AT(unknowns), "REF",
	    "Treat this reference as unknown in partial evaluation (repeatable, default input)",
	    NULL },
	{ "e2e", 0, OPTION_FLAG, AT(e2e), NULL, "Benchmark end to end against a local HTTP server",
	    NULL },
	POLICY_UNSUPPORTED("config-file", 'c', NO_CONFIG),
	POLICY_UNUSED("shutdown-grace-period", 0, struct bench_options, unused),
	POLICY_UNUSED("shutdown-wait-period", 0, struct bench_options, unused),
	POLICY_UNUSED_FLAG("optimize-store-for-read-speed", struct bench_options, unused),
	POLICY_SCHEMA(struct bench_options, schema),
	POLICY_OPTIONS(struct bench_options, policy),
	POLICY_CAPABILITIES(struct bench_options, policy),
	POLICY_VERIFY(struct bench_options, policy),
	{ 0 },
};
#undef AT

static const struct bench_options bench_defaults = {
	.fail = true,
	.memory = true,
	.metrics = true,
	.count = 1,
};

struct bench {
	const struct call *call;
	const struct bench_options *options;
	const struct rego_capabilities *capabilities;
	struct rego_errors errors;
	struct rego_policy *policy;
	struct rego_query *query;
	struct str text; /* query text */
	struct rego_eval eval;
	struct arena *arena; /* reset for each evaluation */
	struct value request; /* --e2e request, in the format of http.send */
	struct buf socket; /* path of the --e2e server's socket */
};

[[nodiscard]] static enum err
add_diag(struct bench *b, const char *prefix, const struct diag *diag)
{
	rego_error_add(&b->errors, REGO_OK, NULL, "%s%s", prefix, diag->text);
	return ERR_SYNTAX;
}

[[nodiscard]] static enum err
read_texts(struct bench *b, struct str *ret_query)
{
	const struct bench_options *options = b->options;
	const char *input = options->stdin_input ? "-" : options->input;
	struct arena *arena = b->call->arena;
	struct diag diag = { 0 };
	struct str text;

	if (!options->stdin_query)
		*ret_query = str_from_c(b->call->args[0]);
	else if (input_file_read(arena, "-", ret_query, &diag) != OK)
		return add_diag(b, "", &diag);
	if (input == NULL)
		return OK;
	if (input_file_read(arena, input, &text, &diag) != OK)
		return add_diag(b, "", &diag);
	if (load_input(arena, text, &b->eval.input, &diag) != OK)
		return add_diag(b, "unable to parse input: ", &diag);
	return OK;
}

static struct policy_paths
policy_paths_from(const struct bench_options *options)
{
	return (struct policy_paths){ .data = options->data.items,
		.n_data = options->data.n,
		.bundles = options->bundles.items,
		.n_bundles = options->bundles.n,
		.options = &options->policy,
		.bundle_error = "loading error: ",
		.activation_error = "bundle activation failed: " };
}

[[nodiscard]] static enum err
prepare(struct bench *b)
{
	const struct bench_options *options = b->options;
	enum rego_version version = compatible_version(options->policy.compatible);
	struct policy_paths paths = policy_paths_from(options);
	struct rego_options opts = { .host = true,
		.package = options->package,
		.imports = options->imports.items,
		.n_imports = options->imports.n,
		.capabilities = b->capabilities,
		.partial_query = options->partial,
		.query_v0 = version == REGO_V0,
		.query_v2 = version == REGO_V2 };
	struct load load = { 0 };
	enum err e;

	paths.capabilities = b->capabilities;
	e = read_texts(b, &b->text);
	if (e == OK)
		e = policy_schemas(b->call->arena, options->schema, &opts, &b->errors);
	if (e == OK)
		e = policy_read(b->call->arena, &paths, &load, &b->errors);
	load_set_conflict_check(&load, &opts);
	if (e == OK)
		e = rego_compile(load.sources.items, load.sources.n, &opts, &b->policy, &b->errors);
	if (e == OK)
		e = rego_prepare(b->policy, b->text, &opts, &b->query, &b->errors);
	if (e == OK)
		b->eval.data = load.data;
	return e;
}

static enum err
evaluate(void *data, struct measure_stats *stats)
{
	struct bench *b = data;
	const struct tool_unknowns opts = { .refs = b->options->unknowns.items,
		.n_refs = b->options->unknowns.n };
	struct rego_results results = { 0 };
	struct tool_residual rest = { 0 };
	enum err e;

	arena_reset(b->arena);
	b->eval.now_ns = clock_wall_ns();
	e = b->options->partial ?
	    tool_partial_eval(b->query, &opts, &b->eval, b->arena, &rest, &b->errors) :
	    rego_eval(b->query, &b->eval, b->arena, &results, &b->errors);
	stats->bytes += arena_bytes(b->arena);
	if (e == OK && results.n + rest.queries.list.n == 0 && b->options->fail) {
		rego_error_add(&b->errors, REGO_OK, NULL, "undefined result");
		e = ERR_EVAL;
	}
	return e;
}

/* -- End-to-end benchmark ------------------------------------------------- */

static enum err
read_served(const struct call *call, struct arena *arena, struct policy_bundles *bundles,
    struct load *ret, struct rego_errors *errors)
{
	const struct policy_paths paths = policy_paths_from(call->options);

	UNUSED(bundles);
	return policy_read(arena, &paths, ret, errors);
}

/* Forks a server process that exits when this process does. */
static pid_t
start_server(const struct bench *b, const char *socket)
{
	const char *address = arena_printf(b->call->arena, "unix://%s", socket);
	const struct serve_options opts = { .on = true,
		.addresses = { .items = &address, .n = 1 } };
	struct watch *watch = NULL;
	pid_t pid = fork();
	int null_fd;

	if (pid != 0)
		return pid;
	(void)prctl(PR_SET_PDEATHSIG, SIGTERM);
	null_fd = open("/dev/null", O_WRONLY);
	if (null_fd >= 0)
		(void)dup2(null_fd, STDERR_FILENO);
	_exit((int)serve_run(b->call, &opts, &b->options->policy, read_served, &watch));
}

/* Returns true if the query is a plain reference such as data.a.b. */
static bool
is_document(struct str query)
{
	bool names = str_starts_with(query, STR("data."));

	for (size_t at = 0; names && at < query.len;) {
		ptrdiff_t dot = str_find(query, STR("."), at);
		size_t end = dot < 0 ? query.len : (size_t)dot;

		names = str_is_identifier(str_from(query.p + at, end - at));
		at = end + 1;
	}
	return names;
}

static struct value
unknowns_value(const struct bench *b)
{
	const struct option_list *list = &b->options->unknowns;
	struct value *items = arena_array(b->call->arena, list->n, sizeof(*items));

	for (size_t i = 0; i < list->n; i++)
		items[i] = value_string_c(list->items[i]);
	return value_array(items, list->n);
}

/* Builds the http.send request. A plain reference uses the Data API; other
 * queries use the Query or Compile API. */
static struct value
build_request(const struct bench *b, const char *socket)
{
	struct arena *arena = b->call->arena;
	bool document = !b->options->partial && is_document(b->text);
	char *path = arena_strndup(arena, b->text.p, b->text.len);
	struct value_pair body[3], request[4];
	struct buf text = { 0 };
	size_t n = 0;

	for (char *p = path; *p != '\0'; p++)
		if (*p == '.')
			*p = '/';
	if (value_defined(b->eval.input))
		body[n++] = (struct value_pair){ value_string_c("input"), b->eval.input };
	if (!document)
		body[n++] = (struct value_pair){ value_string_c("query"), value_string(b->text) };
	if (b->options->unknowns.n > 0)
		body[n++] = (struct value_pair){ value_string_c("unknowns"), unknowns_value(b) };
	value_to_json(value_object_from(body, n), 0, &text);
	request[0] = (struct value_pair){ value_string_c("method"), value_string_c("POST") };
	request[1] = (struct value_pair){ value_string_c("raw_body"),
		value_string(str_from(arena_strndup(arena, text.data, text.len), text.len)) };
	request[2] = (struct value_pair){ value_string_c("timeout"), value_int(0) };
	request[3] = (struct value_pair){ value_string_c("url"),
		value_string_c(arena_printf(arena, "unix://localhost/v1/%s?socket=%s%s",
		    document		    ? path :
			b->options->partial ? "compile" :
					      "query",
		    socket, b->options->metrics ? "&metrics" : "")) };
	buf_fini(&text);
	return value_object_sorted(arena_memdup(arena, request, sizeof(request)),
	    ARRAY_LEN(request));
}

/* Records the server's timers. With --fail, an undefined result is an error. */
static enum err
record_response(struct bench *b, struct str body, struct measure_stats *stats)
{
	struct value response = VALUE_UNDEF, metrics, result;
	int64_t n;

	(void)value_from_json(b->arena, body, &json_limits_default, &response, NULL);
	metrics = value_get(response, value_string_c("metrics"));
	for (size_t i = 0; metrics.tag == VALUE_OBJECT && i < metrics.len; i++)
		if (value_to_int64(metrics.pairs[i].val, &n))
			measure_add(stats, b->call->arena, value_str(metrics.pairs[i].key),
			    (uint64_t)n);
	result = value_get(response, value_string_c("result"));
	if (b->options->partial)
		result = value_get(result, value_string_c("queries"));
	if (value_defined(result) || !b->options->fail)
		return OK;
	rego_error_add(&b->errors, REGO_OK, NULL, "undefined result");
	return ERR_EVAL;
}

static enum err
send_request(void *data, struct measure_stats *stats)
{
	struct bench *b = data;
	const struct rego_net *net = b->eval.host->net;
	struct rego_host_call call = { .args = &b->request, .arena = b->arena };
	struct rego_reply reply;
	struct diag diag = { 0 };

	arena_reset(b->arena);
	if (net->send(net->ctx, &call, &reply, &diag) != OK)
		rego_error_add(&b->errors, REGO_OK, NULL, "%s", diag.text);
	else if (reply.status != 200)
		rego_error_add(&b->errors, REGO_OK, NULL, STR_FMT, STR_ARG(reply.body));
	else
		return record_response(b, reply.body, stats);
	return ERR_EVAL;
}

/* The socket's file exists from bind() on, but connections are refused until listen(). */
static bool
is_listening(const char *path)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	bool connected;

	if (fd < 0)
		return false;
	(void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
	connected = connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0;
	(void)close(fd);
	return connected;
}

/* Waits for the server's socket, then sends one warm-up request. */
[[nodiscard]] static enum err
await_server(struct bench *b, pid_t pid)
{
	int64_t until = clock_mono_ns() + START_MAX_S * NS_PER_S;
	struct measure_stats unused = { 0 };
	int status;

	while (!is_listening(buf_cstr(&b->socket))) {
		if (clock_mono_ns() > until || waitpid(pid, &status, WNOHANG) != 0) {
			rego_error_add(&b->errors, REGO_OK, NULL,
			    "the benchmark server did not start");
			return ERR_IO;
		}
		(void)nanosleep(&(struct timespec){ .tv_nsec = START_POLL_MS * NS_PER_MS }, NULL);
	}
	return send_request(b, &unused);
}

[[nodiscard]] static enum err
run_all(struct bench *b)
{
	const struct bench_options *options = b->options;
	const struct measure_options opts = { .memory = options->memory,
		.histogram = !options->metrics ? NULL :
		    options->partial	       ? "timer_rego_partial_eval_ns" :
						 MEASURE_TIMER };
	struct buf out = { 0 };
	struct measure_stats measured;
	enum err e = OK;

	for (uint64_t i = 0; i < options->count && e == OK; i++) {
		e = measure(options->e2e ? send_request : evaluate, b, &measured);
		if (e != OK)
			break;
		measure_print(&measured, &opts, options->format, "BenchmarkRegentEval",
		    b->call->arena, &out);
		command_print(&out);
	}
	buf_fini(&out);
	return e;
}

[[nodiscard]] static enum err
run_served(struct bench *b)
{
	char dir[] = "/tmp/regent-bench.XXXXXX";
	enum err e;
	pid_t pid;

	if (mkdtemp(dir) == NULL) {
		rego_error_add(&b->errors, REGO_OK, NULL,
		    "cannot create a temporary directory in /tmp");
		return ERR_IO;
	}
	buf_printf(&b->socket, "%s/socket", dir);
	b->request = build_request(b, buf_cstr(&b->socket));
	pid = start_server(b, buf_cstr(&b->socket));
	e = pid < 0 ? ERR_IO : await_server(b, pid);
	if (e == OK)
		e = run_all(b);
	if (pid > 0) {
		(void)kill(pid, SIGTERM);
		(void)waitpid(pid, NULL, 0);
	}
	(void)unlink(buf_cstr(&b->socket));
	(void)rmdir(dir);
	buf_fini(&b->socket);
	return e;
}

static enum exit_code
print_errors(struct bench *b)
{
	struct buf out = { 0 };

	if (b->options->format == MEASURE_JSON) {
		report_errors_json(&b->errors, &out);
		command_print(&out);
	} else {
		report_errors(&b->errors, false, &out);
		command_print_error(&out);
	}
	buf_fini(&out);
	return EXIT_FAILED;
}

static enum exit_code
bench_run(const struct call *call)
{
	const struct bench_options *options = call->options;
	struct bench b = { .call = call,
		.options = options,
		.errors = { .arena = call->arena },
		.eval.seed = rng_os_u64() };
	enum exit_code code = EXIT_OK;
	struct diag diag = { 0 };
	enum err e;

	if (policy_capabilities(call->arena, &options->policy, &b.capabilities, &diag) != OK)
		return command_usage(&command_policy_bench, "%s", diag.text);
	b.eval.host = policy_host(b.capabilities, NULL);
	if (options->stdin_query == (call->n_args == 1))
		return command_usage(&command_policy_bench, "specify query argument or --stdin");
	b.arena = arena_new();
	e = prepare(&b);
	if (e == OK)
		e = options->e2e ? run_served(&b) : run_all(&b);
	if (e != OK)
		code = print_errors(&b);
	rego_query_free(b.query);
	rego_policy_unref(b.policy);
	arena_free(b.arena);
	return code;
}

const struct command command_policy_bench = {
	.name = "policy bench",
	.arguments = "QUERY",
	.args_max = 1,
	.summary = "Benchmark a Rego query",
	.about = "The query is prepared once and then evaluated repeatedly for about one second.",
	.options = bench_table,
	.defaults = &bench_defaults,
	.options_size = sizeof(struct bench_options),
	.run = bench_run,
};
