/* Help, the manual page and completion, all from the table of commands. */
#include "cli/core/command.h"
#include "cli/manual/topics.h"

enum { HELP_COLUMN = 34 /* where an option's explanation begins */ };

static bool
is_shown(const struct option *option)
{
	return option->kind != OPTION_REFUSED && option->help != NULL;
}

static void
add_choices(const struct option *option, const char *separator, struct buf *out)
{
	for (size_t i = 0; option->choices[i] != NULL; i++)
		buf_printf(out, "%s%s", i > 0 ? separator : "",
		    option->choices[i]);
}

static void
add_option(const struct option *option, struct buf *out)
{
	size_t from = out->len;

	if (!is_shown(option))
		return;
	if (option->letter != 0)
		buf_printf(out, "  -%c, --%s", option->letter, option->name);
	else
		buf_printf(out, "      --%s", option->name);
	if (option->value != NULL)
		buf_printf(out, " %s", option->value);
	buf_printf(out, "%*s %s",
	    (int)(HELP_COLUMN - MIN(out->len - from, HELP_COLUMN)), "",
	    option->help);
	if (option->choices != NULL) {
		buf_add_c(out, ": ");
		add_choices(option, ", ", out);
	}
	buf_add_byte(out, '\n');
}

static void
add_paragraph(const char *text, struct buf *out)
{
	while (*text != '\0') {
		size_t len = strcspn(text, "\n");

		markup_wrap(str_from(text, len), 0, out);
		text += len + (text[len] != '\0');
	}
}

static const char *
example_of(const struct command *command)
{
#define X(name, line) \
	if (command == &command_##name) \
		return line;
#include "cli/core/example.def"
#undef X
	return NULL;
}

static void
add_summary(const struct command *command, struct buf *out)
{
	buf_printf(out, "  %-24s %s\n", command->name, command->summary);
}

static void
add_all(struct buf *out)
{
	buf_add_c(out, "regent: policies that decide over live signals\n\n"
	    "Usage: regent COMMAND [OPTION...] [ARGUMENT...]\n");
#define GROUP(text) buf_add_c(out, "\n" text ":\n");
#define X(name) add_summary(&command_##name, out);
#include "cli/command.def"
#undef X
	buf_add_c(out, "\nTopics:\n");
	topic_list(out);
	buf_add_c(out, "\nExit status:\n");
#define X(name, status, text) buf_printf(out, "  %-4d %s\n", status, text);
#include "cli/core/exit.def"
#undef X
	buf_add_c(out, "\nregent COMMAND --help says more of each, and regent help "
	    "TOPIC.\n");
}

void
help_command(const struct command *command, struct buf *out)
{
	const char *example = example_of(command);
	const struct option *option;

	if (command == NULL) {
		add_all(out);
		return;
	}
	buf_printf(out, "regent %s: %s\n\nUsage: regent %s%s%s%s\n",
	    command->name, command->summary, command->name,
	    command->options != NULL ? " [OPTION...]" : "",
	    command->arguments[0] != '\0' ? " " : "", command->arguments);
	if (command->about != NULL) {
		buf_add_byte(out, '\n');
		add_paragraph(command->about, out);
	}
	if (example != NULL)
		buf_printf(out, "\nExample: %s\n", example);
	buf_add_c(out, "\nOptions:\n");
	option = command->options;
	for (; option != NULL && option->name != NULL; option++)
		add_option(option, out);
	buf_printf(out, "  -h, --help%*s this text\n", HELP_COLUMN - 12, "");
}

bool
help_family(const char *word, struct buf *out)
{
	size_t len = strlen(word), from = out->len;

	for (size_t i = 0; commands[i] != NULL; i++) {
		const char *name = commands[i]->name;

		if (strncmp(name, word, len) != 0 || name[len] != ' ')
			continue;
		if (out->len == from)
			buf_printf(out, "Usage: regent %s COMMAND [OPTION...] "
			    "[ARGUMENT...]\n\nCommands:\n", word);
		add_summary(commands[i], out);
	}
	return out->len > from;
}

/* -- the manual page ------------------------------------------------------ */

static void
add_roff(const char *text, struct buf *out)
{
	markup_escape(str_from_c(text), MARKUP_MAN, out);
}

static void
add_roff_option(const struct option *option, struct buf *out)
{
	if (!is_shown(option))
		return;
	buf_add_c(out, ".TP\n\\fB");
	if (option->letter != 0)
		buf_printf(out, "\\-%c\\fR, \\fB", option->letter);
	buf_add_c(out, "\\-\\-");
	add_roff(option->name, out);
	buf_add_c(out, "\\fR");
	if (option->value != NULL)
		buf_printf(out, " \\fI%s\\fR", option->value);
	buf_add_byte(out, '\n');
	add_roff(option->help, out);
	if (option->choices != NULL) {
		buf_add_c(out, ": ");
		add_choices(option, ", ", out);
	}
	buf_add_byte(out, '\n');
}

static void
add_roff_command(const struct command *command, struct buf *out)
{
	const struct option *option = command->options;
	const char *example = example_of(command);

	buf_add_c(out, ".SS regent ");
	add_roff(command->name, out);
	if (command->arguments[0] != '\0')
		buf_add_byte(out, ' ');
	add_roff(command->arguments, out);
	buf_add_byte(out, '\n');
	add_roff(command->summary, out);
	buf_add_c(out, ".\n");
	if (command->about != NULL) {
		buf_add_c(out, ".PP\n");
		add_roff(command->about, out);
		buf_add_byte(out, '\n');
	}
	if (example != NULL) {
		buf_add_c(out, ".PP\nExample: \\fB");
		add_roff(example, out);
		buf_add_c(out, "\\fR\n");
	}
	for (; option != NULL && option->name != NULL; option++)
		add_roff_option(option, out);
}

void
help_manual(struct buf *out)
{
	buf_add_c(out, ".TH REGENT 1\n.SH NAME\n"
	    "regent \\- policies that decide over live signals\n"
	    ".SH SYNOPSIS\n.B regent\n.I COMMAND\n"
	    "[\\fIOPTION\\fR...] [\\fIARGUMENT\\fR...]\n"
	    ".SH COMMANDS\n");
	for (size_t i = 0; commands[i] != NULL; i++)
		add_roff_command(commands[i], out);
	buf_add_c(out, ".SH EXIT STATUS\n");
#define X(name, status, text) \
	buf_printf(out, ".TP\n%d\n", status); \
	add_roff(text, out); \
	buf_add_byte(out, '\n');
#include "cli/core/exit.def"
#undef X
}

/* -- completion ----------------------------------------------------------- */

static void
add_option_words(const struct command *command, struct buf *out)
{
	const struct option *option = command->options;

	for (; option != NULL && option->name != NULL; option++)
		if (is_shown(option))
			buf_printf(out, "--%s ", option->name);
	buf_add_c(out, "--help");
}

/* What may stand behind an option that has choices: before the rest, as the first
 * pattern that fits counts. */
static void
add_value_words(const struct command *command, struct buf *out)
{
	const struct option *option = command->options;

	for (; option != NULL && option->name != NULL; option++) {
		if (!is_shown(option) || option->choices == NULL)
			continue;
		buf_printf(out, "\t\"%s \"*\"--%s \"", command->name,
		    option->name);
		if (option->letter != 0)
			buf_printf(out, "|\"%s \"*\" -%c \"|\"%s -%c \"",
			    command->name, option->letter, command->name,
			    option->letter);
		buf_add_c(out, ") values='");
		add_choices(option, " ", out);
		buf_add_c(out, "' ;;\n");
	}
}

/* Sets `options` to the options of the command that $line begins with, or `values`
 * to what may follow the option that it ends with. */
static void
add_cases(struct buf *out)
{
	buf_add_c(out, "\tcase $line in\n");
	for (size_t i = 0; commands[i] != NULL; i++) {
		add_value_words(commands[i], out);
		buf_printf(out, "\t\"%s \"*) options='", commands[i]->name);
		add_option_words(commands[i], out);
		buf_add_c(out, "' ;;\n");
	}
	buf_add_c(out, "\tesac\n");
}

/* Names of one word complete as they are; of two, word by word. */
static void
complete_bash(struct buf *out)
{
	buf_add_c(out, "_regent()\n{\n"
	    "\tlocal word=${COMP_WORDS[COMP_CWORD]}\n"
	    "\tlocal line=\"${COMP_WORDS[*]:1:COMP_CWORD-1} \"\n"
	    "\tlocal options= values=\n"
	    "\tCOMPREPLY=()\n"
	    "\tline=${line%= }\n" /* --name=value are three words */
	    "\t[[ $word == = ]] && word=\n");
	add_cases(out);
	buf_add_c(out,
	    "\tif [[ -n $values ]]; then\n"
	    "\t\tCOMPREPLY=($(compgen -W \"$values\" -- \"$word\"))\n"
	    "\telif [[ $word == -* ]]; then\n"
	    "\t\tCOMPREPLY=($(compgen -W \"$options\" -- \"$word\"))\n"
	    "\telif [[ -z $options ]]; then\n"
	    "\t\tlocal name\n"
	    "\t\twhile read -r name; do\n"
	    "\t\t\t[[ \"$name \" == \"${line# }\"* ]] || continue\n"
	    "\t\t\tname=${name#\"${line# }\"}\n"
	    "\t\t\tCOMPREPLY+=($(compgen -W \"${name%% *}\" -- \"$word\"))\n"
	    "\t\tdone <<'EOF'\n");
	for (size_t i = 0; commands[i] != NULL; i++)
		buf_printf(out, "%s\n", commands[i]->name);
	buf_add_c(out, "EOF\n\telse\n"
	    "\t\tCOMPREPLY=($(compgen -f -- \"$word\"))\n"
	    "\tfi\n}\n"
	    "complete -o filenames -F _regent regent\n");
}

/* The same as the body of a function that zsh loads when it is first needed. */
static void
complete_zsh(struct buf *out)
{
	buf_add_c(out, "#compdef regent\n"
	    "local word=$words[CURRENT] options= values= name=\n"
	    "local line=\"${(j: :)words[2,CURRENT-1]} \"\n"
	    "line=${line# }\n"
	    "if [[ $word == --*=* ]]; then\n"
	    "\tline+=\"${word%%=*} \"\n"
	    "\tcompset -P '*='\n"
	    "fi\n");
	add_cases(out);
	buf_add_c(out, "if [[ -n $values ]]; then\n"
	    "\tcompadd -- ${=values}\n"
	    "elif [[ $word == -* && $word != *=* ]]; then\n"
	    "\tcompadd -- ${=options}\n"
	    "elif [[ -n $options ]]; then\n"
	    "\t_files\n"
	    "else\n"
	    "\tfor name in");
	for (size_t i = 0; commands[i] != NULL; i++)
		buf_printf(out, " '%s'", commands[i]->name);
	buf_add_c(out, "; do\n"
	    "\t\t[[ \"$name \" == \"$line\"* ]] || continue\n"
	    "\t\tname=${name#\"$line\"}\n"
	    "\t\tcompadd -- \"${name%% *}\"\n"
	    "\tdone\n"
	    "fi\n");
}

/* In fish text stands between single quotes. */
static void
add_fish(const char *text, struct buf *out)
{
	buf_add_byte(out, '\'');
	for (; *text != '\0'; text++) {
		if (*text == '\'' || *text == '\\')
			buf_add_byte(out, '\\');
		buf_add_byte(out, *text);
	}
	buf_add_byte(out, '\'');
}

static void
complete_fish_option(const struct command *command, const struct option *option,
    struct buf *out)
{
	if (!is_shown(option))
		return;
	buf_printf(out, "complete -c regent -n '__regent_is %s' -l %s",
	    command->name, option->name);
	if (option->letter != 0)
		buf_printf(out, " -s %c", option->letter);
	if (option->kind != OPTION_FLAG)
		buf_add_c(out, " -r");
	if (option->choices != NULL) {
		buf_add_c(out, " -x -a '");
		add_choices(option, " ", out);
		buf_add_byte(out, '\'');
	}
	buf_add_c(out, " -d ");
	add_fish(option->help, out);
	buf_add_byte(out, '\n');
}

static void
complete_fish(struct buf *out)
{
	buf_add_c(out, "function __regent_is\n"
	    "\tset -l words (commandline -opc)[2..-1]\n"
	    "\tset -l n (count $argv)\n"
	    "\ttest (count $words) -ge $n; "
	    "and test \"$words[1..$n]\" = \"$argv\"\nend\n");
	for (size_t i = 0; commands[i] != NULL; i++) {
		const struct command *command = commands[i];
		const struct option *option = command->options;
		size_t first = strcspn(command->name, " ");

		buf_printf(out, "complete -c regent "
		    "-n __fish_use_subcommand -a %.*s -d ", (int)first,
		    command->name);
		add_fish(command->summary, out);
		buf_add_byte(out, '\n');
		for (size_t end = first, len; command->name[end] != '\0';
		     end += len + 1) {
			len = strcspn(command->name + end + 1, " ");
			buf_printf(out, "complete -c regent -n "
			    "'__regent_is %.*s' -f -a %.*s\n", (int)end,
			    command->name, (int)len, command->name + end + 1);
		}
		for (; option != NULL && option->name != NULL; option++)
			complete_fish_option(command, option, out);
	}
}

static const struct {
	const char *shell;
	void (*add)(struct buf *out);
} shells[] = {
	{ "bash", complete_bash },
	{ "zsh", complete_zsh },
	{ "fish", complete_fish },
};

enum err
help_completion(const char *shell, struct buf *out, struct diag *diag)
{
	for (size_t i = 0; i < ARRAY_LEN(shells); i++) {
		if (strcmp(shells[i].shell, shell) == 0) {
			shells[i].add(out);
			return OK;
		}
	}
	return err_set(diag, ERR_NOTFOUND,
	    "no completion for %s: bash, zsh or fish", shell);
}

/* -- commands ------------------------------------------------------------- */

struct help_options {
	bool manual, html, schema;
};

static const struct option help_table[] = {
	{ "man", 0, OPTION_FLAG, offsetof(struct help_options, manual), NULL,
	    "prints the manual page, for man(1)", NULL },
	{ "html", 0, OPTION_FLAG, offsetof(struct help_options, html), NULL,
	    "prints all topics as one page of HTML", NULL },
	{ "schema", 0, OPTION_FLAG, offsetof(struct help_options, schema), NULL,
	    "prints the JSON Schema of a target or circuit, for editors", NULL },
	{ 0 },
};

static enum exit_code
help_schema(const struct call *call)
{
	struct value schema = spec_schema(call->arena, str_from_c(
	    call->n_args == 0 ? "" : call->args[0]), true);
	struct buf out = { 0 };

	if (!value_defined(schema))
		return command_usage(&command_help,
		    "--schema is of target or circuit");
	value_to_json(schema, JSON_INDENT, &out);
	buf_add_byte(&out, '\n');
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}

/* Of one word: a topic, behind the commands that begin with it, or one of them. */
static bool
help_word(const char *const *words, size_t n, bool manual, struct buf *out)
{
	size_t used = 0;
	const struct command *command = command_find(words, n, &used);
	bool known;

	if (command != NULL) {
		help_command(command, out);
		return true;
	}
	if (manual)
		return topic_add(str_from_c(words[0]), MARKUP_MAN, out);
	known = help_family(words[0], out);
	if (known)
		buf_add_byte(out, '\n');
	if (!topic_add(str_from_c(words[0]), MARKUP_TEXT, out) && known)
		out->len--; /* nothing stands behind the commands */
	return out->len > 0;
}

static enum exit_code
help_run(const struct call *call)
{
	const struct help_options *options = call->options;
	struct buf out = { 0 };

	if (options->schema)
		return help_schema(call);
	if (options->html)
		topic_add_page(&out);
	else if (call->n_args > 0 && !help_word(call->args, call->n_args,
	    options->manual, &out))
		return command_unknown(&command_help, call->args[0]);
	else if (call->n_args == 0 && options->manual)
		help_manual(&out);
	else if (call->n_args == 0)
		help_command(NULL, &out);
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}

const struct command command_help = {
	.name = "help",
	.arguments = "[COMMAND|TOPIC]",
	.args_max = 3,
	.summary = "explains the commands, and all that they are about",
	.options = help_table,
	.options_size = sizeof(struct help_options),
	.run = help_run,
};

static enum exit_code
completion_run(const struct call *call)
{
	struct diag diag = { 0 };
	struct buf out = { 0 };

	if (help_completion(call->args[0], &out, &diag) != OK)
		return command_usage(&command_completion, "%s", diag.text);
	command_print(&out);
	buf_fini(&out);
	return EXIT_OK;
}

const struct command command_completion = {
	.name = "completion",
	.arguments = "SHELL",
	.args_min = 1,
	.args_max = 1,
	.summary = "prints a script that completes commands in a shell",
	.about = "SHELL is bash, zsh or fish; for bash: "
	    "source <(regent completion bash).",
	.run = completion_run,
};
