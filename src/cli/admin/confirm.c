/* Confirmation of bundle activations after a dry run.
 *
 * On a terminal or with --strict, the first request tells the controller to
 * change nothing if the dry run has warnings. If the user confirms, the request
 * is repeated without that condition. */
#include "cli/admin/confirm.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/resource_limits.h"
#include "cli/rego/input_schemas.h"
#include "cli/rollout/wait.h"

#define ACTIVATE_QUESTION "Activate this bundle anyway?"

static void
print_dry_run(struct value value)
{
	static const struct show_column columns[] = {
		{ "OBJECT", "key", false },
		{ "CURRENT", "current", false },
		{ "CANDIDATE", "candidate", false },
		{ "FINDING", "finding", false },
		{ NULL, NULL, false },
	};
	struct buf out = { 0 };
	struct wire_dry_run result;

	wire_dry_run_read(value, &result);
	if (result.differences.tag == VALUE_ARRAY && result.differences.len != 0) {
		buf_add_c(&out,
		    "Dry run: with the current input, this version's results differ from the "
		    "active version's:\n");
		show_table_text(result.differences, columns, &out);
	}
	if (result.more != 0)
		buf_printf(&out, "and %" PRIu64 " more\n", result.more);
	if (result.skipped != 0)
		buf_printf(&out,
		    "%" PRIu64 " targets and circuits evaluated, %" PRIu64
		    " skipped at the step limit\n",
		    result.evaluated, result.skipped);
	if (result.reason.len != 0)
		buf_printf(&out, "Dry run verdict: " STR_FMT "\n", STR_ARG(result.verdict));
	if (result.error.len != 0)
		buf_printf(&out, "Dry run skipped: " STR_FMT "\n", STR_ARG(result.error));
	command_print_error(&out);
	buf_fini(&out);
}

bool
confirm_prompt(const char *question)
{
	struct buf out = { 0 };
	char line[8] = "";

	buf_printf(&out, "%s [y/N] ", question);
	command_print_error(&out);
	buf_fini(&out);
	return fgets(line, sizeof(line), stdin) != NULL && (line[0] == 'y' || line[0] == 'Y');
}

static bool
is_interactive(const struct confirm_options *confirm)
{
	return !confirm->yes && !confirm->dry_run && isatty(STDIN_FILENO) && isatty(STDERR_FILENO);
}

/* Returns true if compiling exceeds the controller's CPU limit. The compiler
 * cannot be interrupted, so it runs in a child process with a timer. */
static bool
compile_exceeds_limit(const struct bundle *bundle)
{
	const struct itimerval limit = { .it_value.tv_sec = LIMIT_COMPILE_CPU_S };
	const struct rego_options opts = { .print = true, .host = true, .only_check = true };
	struct rego_policy *policy;
	int status = 0;
	pid_t pid = fork();

	if (pid == 0) {
		IGNORE_RESULT(setitimer(ITIMER_PROF, &limit, NULL));
		_exit(rego_compile(bundle->sources, bundle->n_policies, &opts, &policy,
			  &(struct rego_errors){ .arena = arena_new() }) != OK);
	}
	return pid > 0 && waitpid(pid, &status, 0) == pid && WIFSIGNALED(status);
}

enum exit_code
confirm_input_fields(const struct confirm_options *confirm, const struct client_options *options,
    struct arena *arena, const char *region, struct str archive)
{
	const struct bundle_options opts = { .unverified = true };
	struct buf warnings = { 0 };
	struct bundle bundle;
	enum exit_code code;

	if (bundle_read_archive_with(arena, archive, &opts, &bundle, NULL) != OK ||
	    compile_exceeds_limit(&bundle))
		return EXIT_OK; /* the controller reports the error */
	code = input_schemas_check_bundle(arena, options, region, &bundle, &warnings);
	if (code == EXIT_OK && warnings.len != 0) {
		command_print_error(&warnings);
		if (confirm->strict ||
		    (is_interactive(confirm) && !confirm_prompt(ACTIVATE_QUESTION)))
			code = client_error(EXIT_REFUSED, "aborted; nothing was changed");
	}
	buf_fini(&warnings);
	return code;
}

/* Removes the dry run result, which has already been printed. */
static struct value
without_dry_run(struct arena *arena, struct value result)
{
	struct value_pair *pairs = arena_array(arena, result.len, sizeof(*pairs));
	size_t n = 0;

	for (uint32_t i = 0; i < result.len; i++)
		if (!str_eq_c(value_str(result.pairs[i].key), "dry_run"))
			pairs[n++] = result.pairs[i];
	return value_object_from(pairs, n);
}

#define RESPONSE(FIELD) FIELD(dry_run, ANY, OPTIONAL, "dry run result")
WIRE_STRUCT(response, RESPONSE)

enum exit_code
confirm_and_call(const struct confirm_options *confirm, const struct client_options *options,
    struct arena *arena, const char *cmd, struct value args, struct str body)
{
	bool interactive = is_interactive(confirm);
	bool stop_on_warning = confirm->strict || interactive;
	struct response response;
	struct value result;
	enum exit_code code = rollout_flags_add_args(&confirm->rollout, arena, &args);

	if (code != EXIT_OK)
		return code;
	code = client_call(options, arena, cmd,
	    !stop_on_warning ? args :
			       value_object_with(arena, args, value_string_c("stop_on_difference"),
				   value_bool(true)),
	    body, &result);
	if (code != EXIT_OK)
		return code;
	response_read(result, &response);
	if (value_defined(response.dry_run)) {
		print_dry_run(response.dry_run);
		if (confirm->strict || (interactive && !confirm_prompt(ACTIVATE_QUESTION)))
			return client_error(EXIT_REFUSED, "aborted; nothing was changed");
		if (interactive)
			code = client_call(options, arena, cmd, args, body, &result);
	}
	if (code == EXIT_OK && confirm->rollout.wait && !confirm->dry_run)
		return rollout_wait(options, arena, result);
	if (code == EXIT_OK)
		show_value(options, options->json ? result : without_dry_run(arena, result));
	return code;
}
