/* The REPL's commands (show, unset, trace, help and so on) and its help text. */
#include <errno.h>
#include <stdlib.h>
#include <strings.h>

#include "rego/format/format.h"
#include "rego/syntax/print.h"
#include "rego/tool/result_format.h"
#include "rego/tool/repl_internal.h"

enum { ARGS_MAX = 2 }; /* arguments that are stored */

struct command_line {
	struct str name, args[ARGS_MAX];
	size_t n; /* number of arguments, including those beyond ARGS_MAX */
};

struct repl_command {
	const char *name, *args, *help;
	void (*run)(struct repl *repl, const struct command_line *cmd);
};

static void
print_line(struct repl *repl, const char *text)
{
	buf_printf(&repl->output->out, "%s\n", text);
}

/* -- show and dump -- */

static void
show_rules(struct repl *repl)
{
	const struct repl_package *package = repl->current;
	struct rego_errors errors = { .arena = repl->scratch };
	const struct format_options options = { repl->version, repl->version, false, false };
	struct buf text = { 0 };

	if (package == NULL) {
		print_line(repl, "no rules defined");
		return;
	}
	repl_write_header(package, &text);
	for (size_t i = 0; i < package->rules.n; i++) {
		buf_add_byte(&text, '\n');
		buf_add_str(&text, package->rules.items[i].text);
		buf_add_byte(&text, '\n');
	}
	if (format_source(repl->scratch, "", buf_str(&text), repl->version, &options,
		&repl->output->out, &errors) != OK)
		repl_print_errors(repl, &errors);
	buf_fini(&text);
}

/* Indexed by enum trace_mode. */
static const char *const explain_modes[] = { "off", "notes", "fails", "full", "debug" };

static const char *
bool_text(bool value)
{
	return value ? "true" : "false";
}

static void
show_debug(struct repl *repl)
{
	buf_printf(&repl->output->out,
	    "{\n\t\"explain\": \"%s\","
	    "\n\t\"metrics\": %s,\n\t\"instrument\": false,"
	    "\n\t\"profile\": %s,\n\t\"strict-builtin-errors\": %s,"
	    "\n\t\"traceback\": %s\n}\n",
	    explain_modes[repl->explain], bool_text(repl->metrics), bool_text(repl->profile),
	    bool_text(repl->strict_errors), bool_text(repl->traceback));
}

static void
run_show(struct repl *repl, const struct command_line *cmd)
{
	if (cmd->n == 0) {
		show_rules(repl);
	} else if (str_eq_c(cmd->args[0], "debug")) {
		show_debug(repl);
	} else {
		buf_printf(&repl->output->out, "unknown option '" STR_FMT "'\n",
		    STR_ARG(cmd->args[0]));
	}
}

static void
run_dump(struct repl *repl, const struct command_line *cmd)
{
	struct value data = repl->load->data;
	struct diag diag = { 0 };
	struct buf text = { 0 };

	value_to_json(value_defined(data) ? data : value_object_from(NULL, 0), JSON_HTML_ESCAPE,
	    &text);
	buf_add_byte(&text, '\n');
	if (cmd->n == 0)
		buf_add_str(&repl->output->out, buf_str(&text));
	else if (file_write(arena_strndup(repl->scratch, cmd->args[0].p, cmd->args[0].len),
		     text.data, text.len, &diag) != OK)
		buf_printf(&repl->output->out, STR_FMT ": %s\n", STR_ARG(cmd->args[0]), diag.text);
	buf_fini(&text);
}

/* -- settings ------------------------------------------------------------- */

static void
run_json(struct repl *repl, const struct command_line *cmd)
{
	UNUSED(cmd);
	repl->json = true;
}

static void
run_pretty(struct repl *repl, const struct command_line *cmd)
{
	UNUSED(cmd);
	repl->json = false;
}

static void
run_strict(struct repl *repl, const struct command_line *cmd)
{
	UNUSED(cmd);
	repl->strict_errors = !repl->strict_errors;
}

static void
run_metrics(struct repl *repl, const struct command_line *cmd)
{
	UNUSED(cmd);
	repl->metrics = !repl->metrics;
}

static void
run_profile(struct repl *repl, const struct command_line *cmd)
{
	UNUSED(cmd);
	repl->profile = !repl->profile;
}

static void
run_traceback(struct repl *repl, const struct command_line *cmd)
{
	UNUSED(cmd);
	repl->traceback = !repl->traceback;
}

static void
toggle_explain(struct repl *repl, enum trace_mode mode)
{
	repl->explain = repl->explain == mode ? TRACE_OFF : mode;
}

static void
run_notes(struct repl *repl, const struct command_line *cmd)
{
	UNUSED(cmd);
	toggle_explain(repl, TRACE_NOTES);
}

static void
run_fails(struct repl *repl, const struct command_line *cmd)
{
	UNUSED(cmd);
	toggle_explain(repl, TRACE_FAILS);
}

static void
run_trace(struct repl *repl, const struct command_line *cmd)
{
	if (cmd->n != 1) {
		toggle_explain(repl, TRACE_FULL);
		return;
	}
	for (size_t i = 0; i < ARRAY_LEN(explain_modes); i++) {
		if (!str_eq_c(cmd->args[0], explain_modes[i]))
			continue;
		toggle_explain(repl, (enum trace_mode)i);
		return;
	}
	print_line(repl, "invalid explain mode, expected one of: off, full, notes, fails, debug");
}

static void
run_limit(struct repl *repl, const struct command_line *cmd)
{
	char *end;
	const char *text;
	long long limit;

	if (cmd->n != 1) {
		print_line(repl, "usage: pretty-limit <n>");
		return;
	}
	text = arena_strndup(repl->scratch, cmd->args[0].p, cmd->args[0].len);
	errno = 0;
	limit = strtoll(text, &end, 10);
	if (*end != '\0' || end == text || errno != 0)
		buf_printf(&repl->output->out, "strconv.ParseInt: parsing \"%s\": %s\n", text,
		    errno != 0 ? "value out of range" : "invalid syntax");
	else
		repl->limit = limit > 0 ? (size_t)limit : 0;
}

static void
run_target(struct repl *repl, const struct command_line *cmd)
{
	struct str target = cmd->args[0];

	if (cmd->n != 1)
		buf_printf(&repl->output->out,
		    "code bad arguments: target <mode>: expects exactly one argument, got %zu\n",
		    cmd->n);
	else if (str_eq_c(target, "wasm"))
		print_line(repl, "target wasm: not supported");
	else if (!str_eq_c(target, "rego"))
		buf_printf(&repl->output->out,
		    "invalid target \"" STR_FMT "\":must be one of {rego,wasm}\n", STR_ARG(target));
}

static void
run_exit(struct repl *repl, const struct command_line *cmd)
{
	UNUSED(cmd);
	repl->output->exit_requested = true;
}

/* -- unset -- */

static void
run_unset(struct repl *repl, const struct command_line *cmd)
{
	struct rego_errors errors = { .arena = repl->scratch };
	struct ast_list path = { 0 };
	struct ast_term *term;
	bool found;

	if (cmd->n != 1) {
		print_line(repl, "code bad arguments: unset <ref>: expects exactly one argument");
		return;
	}
	if (parse_term_text(repl->scratch, cmd->args[0], &term, &errors) != OK) {
		print_line(repl, "code bad arguments: argument must identify a rule");
		return;
	}
	if (term->kind == TERM_VAR)
		path = (struct ast_list){ &term, 1 };
	else if (term->kind == TERM_REF && term->list.items[0]->kind == TERM_VAR)
		path = term->list;
	/* A ref into input or data always unsets the whole root document. */
	if (path.n > 1 &&
	    (str_eq_c(path.items[0]->var, "input") || str_eq_c(path.items[0]->var, "data")))
		path.n = 1;
	for (size_t i = 1; i < path.n; i++)
		if (path.items[i]->kind != TERM_SCALAR) {
			path.n = 0;
			break;
		}
	if (path.n == 0)
		print_line(repl, "code bad arguments: arguments must identify a rule");
	else if (repl_unset(repl, &path, &found) == OK && !found)
		print_line(repl, "warning: no matching rules in current module");
}

static void
run_unset_package(struct repl *repl, const struct command_line *cmd)
{
	struct rego_errors errors = { .arena = repl->scratch };
	struct repl_package *package, *last;
	struct ast_module *module;
	struct buf path = { 0 };
	const char *current;

	if (cmd->n != 1) {
		print_line(repl,
		    "code bad arguments: unset-package <var>: expects exactly one argument");
		return;
	}
	if (parse_module(repl->scratch, "",
		value_str(value_string_c(arena_printf(repl->scratch, "package " STR_FMT,
		    STR_ARG(cmd->args[0])))),
		repl->version, &module, &errors) != OK) {
		print_line(repl, "code bad arguments: argument must identify a package");
		return;
	}
	print_term(module->package, &path);
	package = repl_find_package(repl, buf_cstr(&path) + strlen("data."));
	buf_fini(&path);
	if (package == NULL) {
		print_line(repl, "warning: no matching package");
		return;
	}
	/* Move the last package into the freed slot. */
	current = repl->current == NULL || repl->current == package ? NULL : repl->current->path;
	last = &repl->packages.items[repl->packages.n - 1];
	repl->n_rules -= package->rules.n;
	*package = *last;
	repl->packages.n--;
	repl->current = current == NULL ? NULL : repl_find_package(repl, current);
}

/* -- help ----------------------------------------------------------------- */

static const char help_input[] =
    "\nInput\n=====\n\nQueries and rules read `input` from the package "
    "repl.input. To set\nthe input document, define rules in that "
    "package:\n\n\t> package repl.input\n\t> params = {\"method\": \"POST\", "
    "\"path\": \"/some/path\"}\n\t> package example\n\t> import "
    "input.params\n\t> is_post if params.method == \"POST\"\n\t> "
    "is_post\n\ttrue\n\nYou can also load it from a file when you start the "
    "shell:\n\n\tregent run repl.input:input.json\n\n";

static void run_help(struct repl *repl, const struct command_line *cmd);

static void
run_unsupported(struct repl *repl, const struct command_line *cmd)
{
	buf_printf(&repl->output->out, STR_FMT ": not supported\n", STR_ARG(cmd->name));
}

static const struct repl_command commands[] = {
	{ "show", "", "show active module definition", run_show },
	{ "show debug", "", "show REPL settings", NULL },
	{ "unset", "<ref>", "remove rules from the active module", run_unset },
	{ "unset-package", "<var>", "remove a package", run_unset_package },
	{ "json", "", "set output format to JSON", run_json },
	{ "pretty", "", "set output format to pretty", run_pretty },
	{ "strict-builtin-errors", "", "toggle treating builtin errors as fatal", run_strict },
	{ "pretty-limit", "<n>", "truncate values in tables to n bytes", run_limit },
	{ "trace", "[mode]", "toggle tracing (mode: full, off, notes, fails, debug)", run_trace },
	{ "notes", "", "toggle tracing of notes from trace()", run_notes },
	{ "fails", "", "toggle tracing of failed expressions", run_fails },
	{ "metrics", "", "toggle timing metrics", run_metrics },
	{ "profile", "", "toggle the expression profiler", run_profile },
	{ "traceback", "", "toggle stack traces for errors", run_traceback },
	{ "dump", "[path]", "print the loaded data, or write it to a file", run_dump },
	{ "help", "[topic]", "print this text", run_help },
	{ "exit", "", "exit the shell (or ctrl+d)", run_exit },
	/* Commands of OPA's shell that are recognized but not supported. */
	{ "target", NULL, NULL, run_target },
	{ "instrument", NULL, NULL, run_unsupported },
	{ "types", NULL, NULL, run_unsupported },
	{ "unknown", NULL, NULL, run_unsupported },
};

static void
add_help(struct buf *out, const char *name, const char *args, const char *help)
{
	buf_printf(out, "%*s%s%s : %s\n", (int)(24 - strlen(args) - (args[0] != '\0')), name,
	    args[0] != '\0' ? " " : "", args, help);
}

static void
run_help(struct repl *repl, const struct command_line *cmd)
{
	struct buf *out = &repl->output->out;

	if (cmd->n > 0 && str_eq_c(cmd->args[0], "input")) {
		buf_add_c(out, help_input);
		return;
	}
	if (cmd->n > 0) {
		buf_printf(out, "unknown topic '" STR_FMT "'\n", STR_ARG(cmd->args[0]));
		return;
	}
	buf_add_c(out,
	    "\nExamples\n========\n\n"
	    "> data         # show all documents\n"
	    "> data[x] = _  # show all top level keys\n"
	    "> x := 1       # define a rule\n\n"
	    "Commands\n========\n\n");
	add_help(out, "<stmt>", "", "evaluate the statement");
	add_help(out, "package", "<term>", "change active package");
	add_help(out, "import", "<term>", "add import to active module");
	for (size_t i = 0; i < ARRAY_LEN(commands); i++)
		if (commands[i].help != NULL)
			add_help(out, commands[i].name, commands[i].args, commands[i].help);
	buf_add_c(out, "\nAdditional Topics\n=================\n\n");
	add_help(out, "help input", "", "how to set the input document");
	buf_add_byte(out, '\n');
}

/* -- dispatch -- */

static struct command_line
split_line(struct str line)
{
	struct command_line cmd = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < line.len;) {
		size_t begin;

		while (i < line.len && strchr(" \t\r\n", line.p[i]) != NULL)
			i++;
		begin = i;
		while (i < line.len && (line.p[i] == '\0' || strchr(" \t\r\n", line.p[i]) == NULL))
			i++;
		if (i == begin)
			break;
		if (n == 0)
			cmd.name = str_from(line.p + begin, i - begin);
		else if (n <= ARGS_MAX)
			cmd.args[n - 1] = str_from(line.p + begin, i - begin);
		n++;
	}
	cmd.n = n > 0 ? n - 1 : 0;
	return cmd;
}

static const struct repl_command *
find_command(const struct command_line *cmd)
{
	for (size_t i = 0; i < ARRAY_LEN(commands); i++)
		if (commands[i].run != NULL && strlen(commands[i].name) == cmd->name.len &&
		    strncasecmp(commands[i].name, cmd->name.p, cmd->name.len) == 0)
			return &commands[i];
	return NULL;
}

bool
repl_is_command(struct str line)
{
	struct command_line cmd = split_line(line);

	return find_command(&cmd) != NULL;
}

const char *
repl_command_name(size_t i)
{
	return i < ARRAY_LEN(commands) && commands[i].help != NULL ? commands[i].name : NULL;
}

bool
repl_run_command(struct repl *repl, struct str line)
{
	struct command_line cmd = split_line(line);
	const struct repl_command *command = find_command(&cmd);

	if (command == NULL)
		return false;
	command->run(repl, &cmd);
	return true;
}
