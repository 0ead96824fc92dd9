/* regent run: the interactive Rego REPL, with libedit line editing. With
 * --server it starts serve.c instead. */
#include <histedit.h>
#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/rego/loader.h"
#include "cli/rego/serve.h"
#include "cli/rego/file_watch.h"
#include "regent/version.h"

enum {
	HISTORY_LINES = 1000,
	CANDIDATES_MAX = 200, /* completion candidates */
};

struct run_options {
	struct policy_options policy;
	struct serve_options serve;
	bool bundle, watch, skip_verify;
	const char *history;
	unsigned format;
	uint64_t max_errors;
	struct policy_unused unused;
};

enum { RUN_PRETTY, RUN_JSON };
static const char *const run_formats[] = { "pretty", "json", NULL };

#define AT(field) offsetof(struct run_options, field)
static const struct option run_table[] = {
	{ "bundle", 'b', OPTION_FLAG, AT(bundle), NULL, "Load the paths as bundles", NULL },
	{ "format", 'f', OPTION_CHOICE, AT(format), "FORMAT", "Set the output format",
	    run_formats },
	{ "history", 'H', OPTION_TEXT, AT(history), "FILE",
	    "Store the REPL history in this file (default ~/.regent_history)", NULL },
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

struct shell {
	const struct call *call;
	struct watch *watch; /* NULL without --watch */
	struct arena *loaded; /* holds the reloaded files; NULL before the first reload */
	struct repl *session;
	EditLine *editor;
	History *history;
	const char *prompt;
	struct arena *arena; /* reset for each completion */
	bool canceled; /* the line was canceled with Ctrl-C */
};

/* -- Files ---------------------------------------------------------------- */

static MUST_CHECK enum err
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

/* Recreate the watch to include new directories. */
static void
rewatch(struct shell *shell)
{
	const struct call *call = shell->call;
	struct diag diag = { 0 };
	struct watch *watch;

	if (watch_new(call->args, call->n_args, &watch, &diag) != OK)
		return; /* keep the old watch */
	watch_free(shell->watch);
	shell->watch = watch;
}

/* Reloads the files if they changed since the last statement. */
static void
reload(struct shell *shell)
{
	const struct run_options *options = shell->call->options;
	struct rego_errors errors = { .limit = options->max_errors };
	struct buf out = { 0 };
	struct arena *arena;
	struct load *load;
	int64_t start;
	enum err e;

	if (shell->watch == NULL || !watch_has_changed(shell->watch))
		return;
	start = clock_mono_ns();
	rewatch(shell);
	errors.arena = arena = arena_new();
	load = arena_zalloc(arena, sizeof(*load));
	e = read_files(shell->call, arena, NULL, load, &errors);
	if (e == OK)
		e = repl_reload(shell->session, load, &errors);
	buf_printf(&out, "# %s (took ", e == OK ? "reloaded files" : "reload error");
	report_duration((uint64_t)(clock_mono_ns() - start), &out);
	buf_add_c(&out, e == OK ? ")\n" : "): ");
	if (e != OK)
		policy_format_errors(&errors, options->bundle, &out);
	command_print(&out);
	buf_fini(&out);
	if (e == OK) {
		arena_free(shell->loaded);
		shell->loaded = arena;
	} else {
		arena_free(arena);
	}
}

/* -- Evaluation ----------------------------------------------------------- */

/* Evaluates one line. Returns false if the REPL should exit. */
static bool
handle_line(struct shell *shell, struct str line, bool complete)
{
	struct repl_output result = { 0 };
	bool leave;

	reload(shell);
	repl_handle_line(shell->session, line, complete, &result);
	/* Output of print() calls precedes the result. */
	command_print(&result.err);
	command_print(&result.out);
	leave = result.exit_requested;
	buf_fini(&result.out);
	buf_fini(&result.err);
	return !leave;
}

static void
print_banner(void)
{
	struct buf out = { 0 };

	buf_printf(&out,
	    "Regent %s\n\nRun 'help' to see a list of commands."
	    "\n\n",
	    REGENT_VERSION);
	command_print(&out);
	buf_fini(&out);
}

/* -- Non-interactive input ------------------------------------------------ */

static enum exit_code
run_plain(struct shell *shell)
{
	struct buf line = { 0 };
	bool running = true;
	int c = 0;

	while (running && c != EOF) {
		buf_clear(&line);
		while ((c = getchar()) != EOF && c != '\n' && line.len <= REPL_STATEMENT_MAX)
			buf_add_byte(&line, (char)c);
		if (c != EOF || line.len > 0)
			running = handle_line(shell, buf_str(&line), false);
	}
	buf_fini(&line);
	return EXIT_OK;
}

/* -- Interactive input ---------------------------------------------------- */

/* Set by Ctrl-C to cancel the running evaluation. */
static atomic_bool interrupted;

static void
on_interrupt(int number)
{
	UNUSED(number);
	atomic_store(&interrupted, true);
}

static void
new_line(void)
{
	putchar('\n');
	fflush(stdout);
}

static char *
prompt(EditLine *editor)
{
	struct shell *shell;

	el_get(editor, EL_CLIENTDATA, &shell);
	return (char *)(uintptr_t)shell->prompt;
}

/* Returns the length of the candidates' longest common prefix. */
static size_t
common_prefix_len(const char *const *names, size_t n)
{
	size_t len = strlen(names[0]);

	for (size_t i = 1; i < n; i++) {
		size_t k = 0;

		while (k < len && names[i][k] == names[0][k])
			k++;
		len = k;
	}
	return len;
}

static bool
is_name_byte(char c)
{
	return c == '_' || c == '.' || (c >= '0' && c <= '9') ||
	    ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

/* Handles Ctrl-C. While a line is being edited, Ctrl-C and Ctrl-Z are keys
 * instead of signals. */
static unsigned char
cancel_line(EditLine *editor, int key)
{
	struct shell *shell;

	UNUSED(key);
	el_get(editor, EL_CLIENTDATA, &shell);
	shell->canceled = true;
	return CC_EOF;
}

static unsigned char
suspend(EditLine *editor, int key)
{
	UNUSED(editor);
	UNUSED(key);
	return raise(SIGTSTP) == 0 ? CC_REDISPLAY : CC_ERROR;
}

/* Completes the name before the cursor, or lists the candidates. Inserts a tab
 * if there is no name. */
static unsigned char
complete(EditLine *editor, int key)
{
	const LineInfo *line = el_line(editor);
	const char *begin = line->cursor, *names[CANDIDATES_MAX];
	struct shell *shell;
	struct str word;
	size_t n, len;

	UNUSED(key);
	el_get(editor, EL_CLIENTDATA, &shell);
	while (begin > line->buffer && is_name_byte(begin[-1]))
		begin--;
	word = str_from(begin, (size_t)(line->cursor - begin));
	/* Pasted code is indented with tabs. */
	if (word.len == 0)
		return el_insertstr(editor, "\t") == 0 ? CC_REFRESH : CC_ERROR;
	arena_reset(shell->arena);
	n = repl_complete(shell->session, word, begin == line->buffer, shell->arena, names,
	    ARRAY_LEN(names));
	len = n == 0 ? 0 : common_prefix_len(names, n);
	if (len > word.len) {
		const char *more = arena_strndup(shell->arena, names[0] + word.len, len - word.len);

		return el_insertstr(editor, more) == 0 ? CC_REFRESH : CC_ERROR;
	}
	if (n < 2)
		return CC_ERROR;
	putchar('\n');
	for (size_t i = 0; i < n; i++)
		printf("%s%s", i > 0 ? "  " : "", names[i]);
	new_line();
	return CC_REDISPLAY;
}

/* Reads one line. Returns NULL at the end of input or after Ctrl-C. */
static const char *
read_line(struct shell *shell, const char *prompt_text, int *ret_n)
{
	const char *line;

	shell->prompt = prompt_text;
	shell->canceled = false;
	line = el_gets(shell->editor, ret_n);
	if (shell->canceled)
		new_line();
	return line != NULL && *ret_n > 0 && !shell->canceled ? line : NULL;
}

/* Reads lines until the statement is complete or a line is empty. Returns false
 * at the end of input. */
static bool
read_statement(struct shell *shell, struct buf *text)
{
	buf_clear(text);
	for (;;) {
		int n;
		const char *line = read_line(shell, text->len == 0 ? "> " : "| ", &n);

		if (shell->canceled) {
			buf_clear(text);
			continue;
		}
		if (line == NULL)
			return false;
		buf_add(text, line, (size_t)n);
		if (text->len > 0 && text->data[text->len - 1] == '\n')
			text->len--;
		if (text->len > REPL_STATEMENT_MAX || n <= 1 ||
		    repl_is_complete(shell->session, buf_str(text)))
			return true;
		buf_add_byte(text, '\n');
	}
}

static bool
confirm_exit(struct shell *shell)
{
	int n;
	const char *line;

	new_line();
	line = read_line(shell, "Do you want to exit ([y]/n)? ", &n);
	return !shell->canceled && (line == NULL || (line[0] != 'n' && line[0] != 'N'));
}

static void
add_to_history(struct shell *shell, const char *path, struct buf *text)
{
	HistEvent event;

	if (text->len == 0 || strcmp(buf_cstr(text), "exit") == 0)
		return;
	history(shell->history, &event, H_ENTER, buf_cstr(text));
	if (path != NULL)
		history(shell->history, &event, H_SAVE, path);
}

/* Installs the SIGINT handler and selects UTF-8, even if no locale is configured. */
static void
set_terminal(struct shell *shell)
{
	const struct sigaction action = { .sa_handler = on_interrupt };

	if (setlocale(LC_CTYPE, "") == NULL || MB_CUR_MAX == 1)
		IGNORE_RESULT(setlocale(LC_CTYPE, "C.UTF-8"));
	IGNORE_RESULT(sigaction(SIGINT, &action, NULL));
	repl_set_cancel(shell->session, &interrupted);
}

static enum exit_code
run_terminal(struct shell *shell, const char *path)
{
	struct buf text = { 0 };
	HistEvent event;
	bool running = true;

	set_terminal(shell);
	shell->editor = el_init("regent", stdin, stdout, stderr);
	shell->history = history_init();
	if (shell->editor == NULL || shell->history == NULL)
		abort();
	history(shell->history, &event, H_SETSIZE, HISTORY_LINES);
	history(shell->history, &event, H_SETUNIQUE, 1);
	if (path != NULL)
		history(shell->history, &event, H_LOAD, path);
	el_set(shell->editor, EL_CLIENTDATA, shell);
	el_set(shell->editor, EL_PROMPT, prompt);
	el_set(shell->editor, EL_EDITOR, "emacs");
	el_set(shell->editor, EL_SIGNAL, 1);
	el_set(shell->editor, EL_HIST, history, shell->history);
	el_set(shell->editor, EL_ADDFN, "regent-complete", "Complete a name", complete);
	el_set(shell->editor, EL_BIND, "^I", "regent-complete", NULL);
	el_set(shell->editor, EL_ADDFN, "regent-drop", "Cancel the line", cancel_line);
	el_set(shell->editor, EL_BIND, "^C", "regent-drop", NULL);
	el_set(shell->editor, EL_ADDFN, "regent-stop", "Suspend the REPL", suspend);
	el_set(shell->editor, EL_BIND, "^Z", "regent-stop", NULL);
	el_set(shell->editor, EL_SETTY, "-d", "-isig", NULL);
	el_source(shell->editor, NULL);
	while (running) {
		atomic_store(&interrupted, false);
		if (!read_statement(shell, &text)) {
			running = !confirm_exit(shell);
			continue;
		}
		add_to_history(shell, path, &text);
		running = handle_line(shell, buf_str(&text), true);
	}
	history_end(shell->history);
	el_end(shell->editor);
	buf_fini(&text);
	return EXIT_OK;
}

/* -- Command -------------------------------------------------------------- */

static enum exit_code
print_errors(const char *prefix, const struct rego_errors *errors, bool bundle)
{
	struct buf out = { 0 };

	buf_printf(&out, "error: %s", prefix);
	policy_format_errors(errors, bundle, &out);
	command_print(&out);
	buf_fini(&out);
	return EXIT_FAILED;
}

static const char *
history_path(const struct call *call)
{
	const struct run_options *options = call->options;
	const char *home = getenv("HOME");

	if (options->history != NULL)
		return options->history[0] == '\0' ? NULL : options->history;
	return home == NULL ? NULL : arena_printf(call->arena, "%s/.regent_history", home);
}

static enum exit_code
run_repl(struct shell *shell)
{
	const struct call *call = shell->call;
	const struct run_options *options = call->options;
	struct rego_errors errors = { .arena = call->arena, .limit = options->max_errors };
	struct load load = { 0 };
	enum exit_code code;
	enum err e;

	e = read_files(call, call->arena, NULL, &load, &errors);
	if (e != OK)
		return print_errors(e == ERR_REFUSED ? "initialization error: " : "load error: ",
		    &errors, options->bundle);
	shell->session = repl_new(&load, compatible_version(options->policy.compatible));
	repl_set_json(shell->session, options->format == RUN_JSON);
	repl_set_host(shell->session, policy_host(NULL, NULL));
	if (repl_check(shell->session, &errors) != OK) {
		repl_free(shell->session);
		return print_errors("initialization error: ", &errors, false);
	}
	shell->arena = arena_new();
	print_banner();
	code = isatty(STDIN_FILENO) ? run_terminal(shell, history_path(call)) : run_plain(shell);
	arena_free(shell->arena);
	repl_free(shell->session);
	arena_free(shell->loaded);
	return code;
}

static enum exit_code
run_run(const struct call *call)
{
	const struct run_options *options = call->options;
	struct shell shell = { .call = call };
	struct diag diag = { 0 };
	enum exit_code code;

	if (options->watch && watch_new(call->args, call->n_args, &shell.watch, &diag) != OK)
		return command_usage(&command_policy_run, "%s", diag.text);
	code = options->serve.on ?
	    serve_run(call, &options->serve, &options->policy, read_files, &shell.watch) :
	    run_repl(&shell);
	watch_free(shell.watch);
	return code;
}

const struct command command_policy_run = {
	.name = "policy run",
	.arguments = "[PATH...]",
	.args_max = SIZE_MAX,
	.summary = "Start a Rego REPL or an OPA-compatible server",
	.about =
	    "The REPL loads the policies and data in the paths, then evaluates queries and stores "
	    "rules: x := 1 defines a rule and x queries it. repl.input:FILE loads a file as the "
	    "input document. On a terminal, line editing, history and Tab completion are "
	    "available. Type help to list the REPL commands.\n\nWith "
	    "--server, the paths are served as by `opa run --server`. Clients of OPA's REST API "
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
