/* `regent completion`: generates shell completion scripts for bash, zsh and fish from
 * the command table. */
#include "cli/help.h"

/* The words that stand for `policy WORD`. */
static const char *const opa_words[] = {
#define OPA(name) #name,
#include "cli/command.def"
};

static void
add_option_words(const struct command *command, struct buf *out)
{
	const struct option *option = command->options;

	for (; option != NULL && option->name != NULL; option++)
		if (option_is_shown(option))
			buf_printf(out, "--%s ", option->name);
	buf_add_c(out, "--help");
}

/* Appends a `case` branch for each option that has choices. These branches must precede
 * the command's own, because the shell takes the first pattern that matches. */
static void
add_value_words(const struct command *command, struct buf *out)
{
	const struct option *option = command->options;

	for (; option != NULL && option->name != NULL; option++) {
		if (!option_is_shown(option) || option->choices == NULL)
			continue;
		buf_printf(out, "\t\"%s \"*\"--%s \"", command->name, option->name);
		if (option->letter != 0)
			buf_printf(out, "|\"%s \"*\" -%c \"|\"%s -%c \"", command->name,
			    option->letter, command->name, option->letter);
		buf_add_c(out, ") values='");
		help_add_choices(option, " ", out);
		buf_add_c(out, "' ;;\n");
	}
}

/* Appends a `case` statement that sets $options to the options of the command in $line,
 * or $values to the choices of the option that ends $line. */
static void
add_cases(struct buf *out)
{
	for (size_t i = 0; i < ARRAY_LEN(opa_words); i++)
		buf_printf(out, "%s\"%s \"*", i == 0 ? "\tcase $line in " : "|", opa_words[i]);
	buf_add_c(out, ") line=\"policy $line\" ;; esac\n\tcase $line in\n");
	for (size_t i = 0; commands[i] != NULL; i++) {
		add_value_words(commands[i], out);
		buf_printf(out, "\t\"%s \"*) options='", commands[i]->name);
		add_option_words(commands[i], out);
		buf_add_c(out, "' ;;\n");
	}
	buf_add_c(out, "\tesac\n");
}

/* Appends the bash script. Command names are completed one word at a time. */
static void
complete_bash(struct buf *out)
{
	buf_add_c(out,
	    "_regent()\n{\n"
	    "\tlocal word=${COMP_WORDS[COMP_CWORD]}\n"
	    "\tlocal line=\"${COMP_WORDS[*]:1:COMP_CWORD-1} \"\n"
	    "\tlocal options= values=\n"
	    "\tCOMPREPLY=()\n"
	    "\tline=${line%= }\n" /* bash splits --name=value into three words. */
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
	buf_add_c(out,
	    "EOF\n\telse\n"
	    "\t\tCOMPREPLY=($(compgen -f -- \"$word\"))\n"
	    "\tfi\n}\n"
	    "complete -o filenames -F _regent regent\n");
}

/* Appends the zsh script, which is the body of an autoloaded function. */
static void
complete_zsh(struct buf *out)
{
	buf_add_c(out,
	    "#compdef regent\n"
	    "local word=$words[CURRENT] options= values= name=\n"
	    "local line=\"${(j: :)words[2,CURRENT-1]} \"\n"
	    "line=${line# }\n"
	    "if [[ $word == --*=* ]]; then\n"
	    "\tline+=\"${word%%=*} \"\n"
	    "\tcompset -P '*='\n"
	    "fi\n");
	add_cases(out);
	buf_add_c(out,
	    "if [[ -n $values ]]; then\n"
	    "\tcompadd -- ${=values}\n"
	    "elif [[ $word == -* && $word != *=* ]]; then\n"
	    "\tcompadd -- ${=options}\n"
	    "elif [[ -n $options ]]; then\n"
	    "\t_files\n"
	    "else\n"
	    "\tfor name in");
	for (size_t i = 0; commands[i] != NULL; i++)
		buf_printf(out, " '%s'", commands[i]->name);
	buf_add_c(out,
	    "; do\n"
	    "\t\t[[ \"$name \" == \"$line\"* ]] || continue\n"
	    "\t\tname=${name#\"$line\"}\n"
	    "\t\tcompadd -- \"${name%% *}\"\n"
	    "\tdone\n"
	    "fi\n");
}

/* Appends `text` as a single-quoted fish string. */
static void
add_fish_string(const char *text, struct buf *out)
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
complete_fish_option(const struct command *command, const struct option *option, struct buf *out)
{
	if (!option_is_shown(option))
		return;
	buf_printf(out, "complete -c regent -n '__regent_is %s' -l %s", command->name,
	    option->name);
	if (option->letter != 0)
		buf_printf(out, " -s %c", option->letter);
	if (option->kind != OPTION_FLAG)
		buf_add_c(out, " -r");
	if (option->choices != NULL) {
		buf_add_c(out, " -x -a '");
		help_add_choices(option, " ", out);
		buf_add_byte(out, '\'');
	}
	buf_add_c(out, " -d ");
	add_fish_string(option->help, out);
	buf_add_byte(out, '\n');
}

static void
complete_fish(struct buf *out)
{
	struct first_word word;

	buf_add_c(out,
	    "function __regent_at\n"
	    "\tset -l words (commandline -opc)[2..-1]\n"
	    "\ttest \"$words\" = \"$argv\"\nend\n"
	    "function __regent_is\n"
	    "\tset -l words (commandline -opc)[2..-1]\n"
	    "\tcontains -- \"$words[1]\"");
	for (size_t i = 0; i < ARRAY_LEN(opa_words); i++)
		buf_printf(out, " %s", opa_words[i]);
	buf_add_c(out,
	    "; and set words policy $words\n"
	    "\tset -l n (count $argv)\n"
	    "\ttest (count $words) -ge $n; and test \"$words[1..$n]\" = \"$argv\"\nend\n"
	    "complete -c regent -n __fish_use_subcommand -f -a 'help version completion "
	    "dial-stdio'\n");
	for (size_t i = 0; help_first_word(i, &word); i++) {
		buf_printf(out, "complete -c regent -n __fish_use_subcommand -f -a %s -d ",
		    word.word);
		add_fish_string(word.summary, out);
		buf_add_byte(out, '\n');
	}
	for (size_t i = 0; commands[i] != NULL; i++) {
		const struct command *command = commands[i];
		const struct option *option = command->options;
		size_t first = strcspn(command->name, " ");

		for (size_t end = first, len; command->name[end] != '\0'; end += len + 1) {
			len = strcspn(command->name + end + 1, " ");
			buf_printf(out, "complete -c regent -n '__regent_at %.*s' -f -a %.*s\n",
			    (int)end, command->name, (int)len, command->name + end + 1);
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

static enum err
help_completion(const char *shell, struct buf *out, struct diag *diag)
{
	for (size_t i = 0; i < ARRAY_LEN(shells); i++) {
		if (strcmp(shells[i].shell, shell) == 0) {
			shells[i].add(out);
			return OK;
		}
	}
	return err_set(diag, ERR_NOTFOUND, "unsupported shell %s: use bash, zsh or fish", shell);
}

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
	.summary = "Print a shell completion script",
	.about = "SHELL is bash, zsh or fish. To enable completion in bash, run: source <(regent "
		 "completion bash).",
	.run = completion_run,
};
