/* The commands of a session: a table, and what each does. */
#include <errno.h>
#include <stdlib.h>
#include <strings.h>

#include "rego/format/format.h"
#include "rego/syntax/print.h"
#include "rego/tool/report.h"
#include "rego/tool/repl_internal.h"

enum { ARGS_MAX = 2 }; /* that are looked at */

struct words {
	struct str name, args[ARGS_MAX];
	size_t n; /* of arguments, also those past ARGS_MAX */
};

struct session_command {
	const char *name, *args, *help;
	void (*run)(struct session *session, const struct words *words);
};

static void
say(struct session *session, const char *text)
{
	buf_printf(&session->answer->out, "%s\n", text);
}

/* -- showing -------------------------------------------------------------- */

static void
show_rules(struct session *session)
{
	const struct session_package *package = session->current;
	struct rego_errors errors = { .arena = session->scratch };
	const struct format_options how = { session->version, session->version,
		false, false };
	struct buf text = { 0 };

	if (package == NULL) {
		say(session, "no rules defined");
		return;
	}
	session_header(package, &text);
	for (size_t i = 0; i < package->rules.n; i++) {
		buf_add_byte(&text, '\n');
		buf_add_str(&text, package->rules.items[i].text);
		buf_add_byte(&text, '\n');
	}
	if (format_source(session->scratch, "", buf_str(&text),
	    session->version, &how, &session->answer->out, &errors) != OK)
		session_tell(session, &errors);
	buf_fini(&text);
}

/* In the order of enum trace_mode. */
static const char *const explain_modes[] = { "off", "notes", "fails", "full",
	"debug" };

static const char *
truth(bool yes)
{
	return yes ? "true" : "false";
}

static void
show_debug(struct session *session)
{
	buf_printf(&session->answer->out, "{\n\t\"explain\": \"%s\","
	    "\n\t\"metrics\": %s,\n\t\"instrument\": false,"
	    "\n\t\"profile\": %s,\n\t\"strict-builtin-errors\": %s,"
	    "\n\t\"traceback\": %s\n}\n", explain_modes[session->explain],
	    truth(session->metrics), truth(session->profile),
	    truth(session->strict_errors), truth(session->traceback));
}

static void
run_show(struct session *session, const struct words *words)
{
	if (words->n == 0) {
		show_rules(session);
	} else if (str_eq_c(words->args[0], "debug")) {
		show_debug(session);
	} else {
		buf_printf(&session->answer->out,
		    "unknown option '" STR_FMT "'\n", STR_ARG(words->args[0]));
	}
}

static void
run_dump(struct session *session, const struct words *words)
{
	struct value data = session->load->data;
	struct diag diag = { 0 };
	struct buf text = { 0 };

	value_to_json(value_defined(data) ? data : value_object_from(NULL, 0),
	    JSON_HTML_ESCAPE, &text);
	buf_add_byte(&text, '\n');
	if (words->n == 0)
		buf_add_str(&session->answer->out, buf_str(&text));
	else if (file_write(arena_strndup(session->scratch,
	    words->args[0].p, words->args[0].len), text.data, text.len,
	    &diag) != OK)
		buf_printf(&session->answer->out, STR_FMT ": %s\n",
		    STR_ARG(words->args[0]), diag.text);
	buf_fini(&text);
}

/* -- settings ------------------------------------------------------------- */

static void
run_json(struct session *session, const struct words *words)
{
	UNUSED(words);
	session->json = true;
}

static void
run_pretty(struct session *session, const struct words *words)
{
	UNUSED(words);
	session->json = false;
}

static void
run_strict(struct session *session, const struct words *words)
{
	UNUSED(words);
	session->strict_errors = !session->strict_errors;
}

static void
run_metrics(struct session *session, const struct words *words)
{
	UNUSED(words);
	session->metrics = !session->metrics;
}

static void
run_profile(struct session *session, const struct words *words)
{
	UNUSED(words);
	session->profile = !session->profile;
}

static void
run_traceback(struct session *session, const struct words *words)
{
	UNUSED(words);
	session->traceback = !session->traceback;
}

static void
toggle_explain(struct session *session, enum trace_mode mode)
{
	session->explain = session->explain == mode ? TRACE_OFF : mode;
}

static void
run_notes(struct session *session, const struct words *words)
{
	UNUSED(words);
	toggle_explain(session, TRACE_NOTES);
}

static void
run_fails(struct session *session, const struct words *words)
{
	UNUSED(words);
	toggle_explain(session, TRACE_FAILS);
}

static void
run_trace(struct session *session, const struct words *words)
{
	if (words->n != 1) {
		toggle_explain(session, TRACE_FULL);
		return;
	}
	for (size_t i = 0; i < ARRAY_LEN(explain_modes); i++) {
		if (!str_eq_c(words->args[0], explain_modes[i]))
			continue;
		toggle_explain(session, (enum trace_mode)i);
		return;
	}
	say(session, "invalid explain mode, expected one of: off, full, "
	    "notes, fails, debug");
}

static void
run_limit(struct session *session, const struct words *words)
{
	char *end;
	const char *text;
	long long limit;

	if (words->n != 1) {
		say(session, "usage: pretty-limit <n>");
		return;
	}
	text = arena_strndup(session->scratch, words->args[0].p,
	    words->args[0].len);
	errno = 0;
	limit = strtoll(text, &end, 10);
	if (*end != '\0' || end == text || errno != 0)
		buf_printf(&session->answer->out, "strconv.ParseInt: parsing "
		    "\"%s\": %s\n", text, errno != 0 ?
		    "value out of range" : "invalid syntax");
	else
		session->limit = limit > 0 ? (size_t)limit : 0;
}

static void
run_target(struct session *session, const struct words *words)
{
	struct str target = words->args[0];

	if (words->n != 1)
		buf_printf(&session->answer->out, "code bad arguments: target "
		    "<mode>: expects exactly one argument, got %zu\n",
		    words->n);
	else if (str_eq_c(target, "wasm"))
		say(session, "target wasm: not supported");
	else if (!str_eq_c(target, "rego"))
		buf_printf(&session->answer->out, "invalid target \"" STR_FMT
		    "\":must be one of {rego,wasm}\n", STR_ARG(target));
}

static void
run_exit(struct session *session, const struct words *words)
{
	UNUSED(words);
	session->answer->leave = true;
}

/* -- taking away ---------------------------------------------------------- */

static void
run_unset(struct session *session, const struct words *words)
{
	struct rego_errors errors = { .arena = session->scratch };
	struct ast_list path = { 0 };
	struct ast_term *term;
	bool found;

	if (words->n != 1) {
		say(session, "code bad arguments: unset <ref>: expects "
		    "exactly one argument");
		return;
	}
	if (parse_term_text(session->scratch, words->args[0], &term, &errors)
	    != OK) {
		say(session, "code bad arguments: argument must identify a "
		    "rule");
		return;
	}
	if (term->kind == TERM_VAR)
		path = (struct ast_list){ &term, 1 };
	else if (term->kind == TERM_REF &&
	    term->list.items[0]->kind == TERM_VAR)
		path = term->list;
	/* Of a root document it is always all that is meant. */
	if (path.n > 1 && (str_eq_c(path.items[0]->var, "input") ||
	    str_eq_c(path.items[0]->var, "data")))
		path.n = 1;
	for (size_t i = 1; i < path.n; i++)
		if (path.items[i]->kind != TERM_SCALAR) {
			path.n = 0;
			break;
		}
	if (path.n == 0)
		say(session, "code bad arguments: arguments must identify a "
		    "rule");
	else if (session_unset(session, &path, &found) == OK && !found)
		say(session, "warning: no matching rules in current module");
}

static void
run_unset_package(struct session *session, const struct words *words)
{
	struct rego_errors errors = { .arena = session->scratch };
	struct session_package *package, *last;
	struct ast_module *module;
	struct buf path = { 0 };
	const char *current;

	if (words->n != 1) {
		say(session, "code bad arguments: unset-package <var>: "
		    "expects exactly one argument");
		return;
	}
	if (parse_module(session->scratch, "", value_str(value_string_c(
	    arena_printf(session->scratch, "package " STR_FMT,
	    STR_ARG(words->args[0])))), session->version, &module, &errors)
	    != OK) {
		say(session, "code bad arguments: argument must identify a "
		    "package");
		return;
	}
	print_term(module->package, &path);
	package = session_package(session, buf_cstr(&path) + strlen("data."));
	buf_fini(&path);
	if (package == NULL) {
		say(session, "warning: no matching package");
		return;
	}
	/* The last one takes its place. */
	current = session->current == NULL || session->current == package ?
	    NULL : session->current->path;
	last = &session->packages.items[session->packages.n - 1];
	session->n_rules -= package->rules.n;
	*package = *last;
	session->packages.n--;
	session->current = current == NULL ? NULL :
	    session_package(session, current);
}

/* -- help ----------------------------------------------------------------- */

static const char help_input[] =
    "\nInput\n=====\n\n"
    "What queries and rules see as `input` is what the package repl.input\n"
    "says. Rules of that package make it:\n\n"
    "\t> package repl.input\n"
    "\t> params = {\"method\": \"POST\", \"path\": \"/some/path\"}\n"
    "\t> package example\n"
    "\t> import input.params\n"
    "\t> is_post if params.method == \"POST\"\n"
    "\t> is_post\n"
    "\ttrue\n\n"
    "So does a file, where the shell is started with it:\n\n"
    "\tregent run repl.input:input.json\n\n";

static void run_help(struct session *session, const struct words *words);

static void
run_missing(struct session *session, const struct words *words)
{
	buf_printf(&session->answer->out, STR_FMT ": not supported\n",
	    STR_ARG(words->name));
}

static const struct session_command commands[] = {
	{ "show", "", "show active module definition", run_show },
	{ "show debug", "", "show settings", NULL },
	{ "unset", "<ref>", "take rules out of the active module", run_unset },
	{ "unset-package", "<var>", "take a package away", run_unset_package },
	{ "json", "", "answer in JSON", run_json },
	{ "pretty", "", "answer for people", run_pretty },
	{ "strict-builtin-errors", "",
	    "toggle whether an error of a builtin is one", run_strict },
	{ "pretty-limit", "<n>", "cut values in tables at so many bytes",
	    run_limit },
	{ "trace", "[mode]", "toggle: tell what evaluations do (full; off, "
	    "notes, fails, debug)", run_trace },
	{ "notes", "", "toggle: tell what trace() says", run_notes },
	{ "fails", "", "toggle: tell what fails", run_fails },
	{ "metrics", "", "toggle: tell how long it took", run_metrics },
	{ "profile", "", "toggle: tell how often expressions ran, and how "
	    "long", run_profile },
	{ "traceback", "", "toggle: tell where errors come from",
	    run_traceback },
	{ "dump", "[path]", "write the data that was loaded", run_dump },
	{ "help", "[topic]", "print this text", run_help },
	{ "exit", "", "leave (or ctrl+d)", run_exit },
	/* Of opa's shell, and refused. */
	{ "target", NULL, NULL, run_target },
	{ "instrument", NULL, NULL, run_missing },
	{ "types", NULL, NULL, run_missing },
	{ "unknown", NULL, NULL, run_missing },
};

static void
add_help(struct buf *out, const char *name, const char *args, const char *help)
{
	buf_printf(out, "%*s%s%s : %s\n",
	    (int)(24 - strlen(args) - (args[0] != '\0')), name,
	    args[0] != '\0' ? " " : "", args, help);
}

static void
run_help(struct session *session, const struct words *words)
{
	struct buf *out = &session->answer->out;

	if (words->n > 0 && str_eq_c(words->args[0], "input")) {
		buf_add_c(out, help_input);
		return;
	}
	if (words->n > 0) {
		buf_printf(out, "unknown topic '" STR_FMT "'\n",
		    STR_ARG(words->args[0]));
		return;
	}
	buf_add_c(out, "\nExamples\n========\n\n"
	    "> data         # show all documents\n"
	    "> data[x] = _  # show all top level keys\n"
	    "> x := 1       # define a rule\n\n"
	    "Commands\n========\n\n");
	add_help(out, "<stmt>", "", "evaluate the statement");
	add_help(out, "package", "<term>", "change active package");
	add_help(out, "import", "<term>", "add import to active module");
	for (size_t i = 0; i < ARRAY_LEN(commands); i++)
		if (commands[i].help != NULL)
			add_help(out, commands[i].name, commands[i].args,
			    commands[i].help);
	buf_add_c(out, "\nAdditional Topics\n=================\n\n");
	add_help(out, "help input", "", "how to set the input document");
	buf_add_byte(out, '\n');
}

/* -- finding -------------------------------------------------------------- */

static struct words
split(struct str line)
{
	struct words words = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < line.len;) {
		size_t begin;

		while (i < line.len && strchr(" \t\r\n", line.p[i]) != NULL)
			i++;
		begin = i;
		while (i < line.len &&
		    (line.p[i] == '\0' || strchr(" \t\r\n", line.p[i]) == NULL))
			i++;
		if (i == begin)
			break;
		if (n == 0)
			words.name = str_from(line.p + begin, i - begin);
		else if (n <= ARGS_MAX)
			words.args[n - 1] = str_from(line.p + begin, i - begin);
		n++;
	}
	words.n = n > 0 ? n - 1 : 0;
	return words;
}

static const struct session_command *
find(const struct words *words)
{
	for (size_t i = 0; i < ARRAY_LEN(commands); i++)
		if (commands[i].run != NULL &&
		    strlen(commands[i].name) == words->name.len &&
		    strncasecmp(commands[i].name, words->name.p,
		    words->name.len) == 0)
			return &commands[i];
	return NULL;
}

bool
session_is_command(struct str line)
{
	struct words words = split(line);

	return find(&words) != NULL;
}

const char *
session_command_name(size_t i)
{
	return i < ARRAY_LEN(commands) && commands[i].help != NULL ?
	    commands[i].name : NULL;
}

bool
session_command(struct session *session, struct str line)
{
	struct words words = split(line);
	const struct session_command *command = find(&words);

	if (command == NULL)
		return false;
	command->run(session, &words);
	return true;
}
