/* Entry point of the `regent` CLI: holds the command table, finds the
 * subcommand, parses its flags and dispatches to it. */
#include <stdio.h>

#include "base/deprecated.h"
#include "base/redact.h"
#include "cli/client/client.h"
#include "cli/core/command.h"
#include "cli/admin/multi_cluster.h"
#include "cli/demo/shop.h"

const struct command *const commands[] = {
#define X(name) &command_##name,
#include "cli/command.def"
#undef X
	NULL,
};

/* Returns the number of leading arguments that spell the command `name`, or 0
 * if they do not match. */
static size_t
match_name(const char *name, const char *const *words, size_t n)
{
	size_t used = 0;

	while (used < n) {
		size_t len = strcspn(name, " ");

		if (strlen(words[used]) != len ||
		    strncmp(words[used], name, len) != 0)
			return 0;
		used++;
		if (name[len] == '\0')
			return used;
		name += len + 1;
	}
	return 0;
}

/* Returns the deprecated command name that the words start with, or NULL. */
static const struct deprecated_name *
find_alias(const char *const *words, size_t n)
{
	const struct deprecated_name *alias;

	for (alias = deprecated_names; alias->old_name != NULL; alias++)
		if (alias->kind == DEPRECATED_COMMAND &&
		    match_name(alias->old_name, words, n) > 0)
			return alias;
	return NULL;
}

const struct command *
command_find(const char *const *words, size_t n, size_t *ret_used)
{
	const struct deprecated_name *alias = find_alias(words, n);

	for (size_t i = 0; commands[i] != NULL; i++) {
		const char *name = commands[i]->name;
		size_t used;

		if (alias != NULL && strcmp(name, alias->new_name) == 0)
			name = alias->old_name;
		used = match_name(name, words, n);

		if (used > 0) {
			*ret_used = used;
			return commands[i];
		}
	}
	return NULL;
}

/* Returns the closest top-level command name within an edit distance of 2, or
 * an empty string. */
static struct str
closest_command(const char *word)
{
	struct str found = { 0 };
	unsigned best = 3;

	for (size_t i = 0; commands[i] != NULL; i++) {
		struct str name = str_from(commands[i]->name,
		    strcspn(commands[i]->name, " "));
		unsigned distance = str_distance(name, str_from_c(word));

		if (distance < best && distance < name.len)
			best = distance, found = name;
	}
	return found;
}

enum exit_code
command_unknown(const struct command *parent, const char *word)
{
	struct str suggestion = closest_command(word);

	if (strcmp(word, "oracle") == 0 || strcmp(word, "refactor") == 0)
		return command_usage(parent, "%s is not supported; use opa %s", word, word);
	return suggestion.len == 0 ?
	    command_usage(parent, "unknown command %s", word) :
	    command_usage(parent, "unknown command %s; did you mean " STR_FMT
		"?", word, STR_ARG(suggestion));
}

static enum exit_code
print_help(const struct command *command)
{
	struct buf text = { 0 };

	help_command(command, &text);
	command_print(&text);
	buf_fini(&text);
	return EXIT_OK;
}

static enum exit_code
run_command(struct arena *arena, const struct command *command,
    const char *const *words, size_t n)
{
	void *values = arena_zalloc(arena, command->options_size);
	struct parsed_args line;
	struct diag diag = { 0 };
	struct call call;

	if (command->defaults != NULL)
		memcpy(values, command->defaults, command->options_size);
	if (options_parse(arena, command->options, words, n, values, &line,
	    &diag) != OK)
		return command_usage(command, "%s", diag.text);
	if (line.help)
		return print_help(command);
	if (line.n_args < command->args_min)
		return command_usage(command, "missing arguments: expected %s",
		    command->arguments);
	if (line.n_args > command->args_max)
		return command_usage(command, "too many arguments: %s",
		    line.args[command->args_max]);
	call = (struct call){ command, arena, values, line.args, line.n_args };
	return multi_cluster_run(&call);
}

/* The connection flags may also precede the command name. */
static const struct option global_options[] = { CLIENT_OPTIONS, { 0 } };

/* Reorders the arguments so that the command name precedes any leading global flags. */
static const char *const *
move_command_first(struct arena *arena, const char *const *words, size_t n)
{
	size_t leading = options_leading(global_options, words, n), used = 0, i;
	const char **sorted;

	if (leading == 0 ||
	    command_find(words + leading, n - leading, &used) == NULL)
		return words;
	sorted = arena_array(arena, n, sizeof(*sorted));
	for (i = 0; i < n; i++)
		sorted[i] = i < used ? words[leading + i] :
		    i < used + leading ? words[i - used] : words[i];
	return sorted;
}

static bool
is_help(const char *word)
{
	return strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0;
}

/* Handles arguments that match no command. If the first one names a command
 * group, such as `bundle`, lists its subcommands. */
static enum exit_code
handle_unknown_command(const char *const *words, size_t n)
{
	struct buf text = { 0 }, family = { 0 };
	enum exit_code code = EXIT_USAGE;

	if (!help_family(words[0], &family))
		return command_unknown(NULL, words[0]);
	if (n > 1 && is_help(words[1])) {
		command_print(&family);
		code = EXIT_OK;
	} else {
		if (n > 1 && words[1][0] != '-')
			buf_printf(&text, "regent: unknown command %s %s\n",
			    words[0], words[1]);
		else
			buf_printf(&text, "regent %s: missing subcommand\n",
			    words[0]);
		buf_add_str(&text, buf_str(&family));
		command_print_error(&text);
	}
	buf_fini(&family);
	buf_fini(&text);
	return code;
}

int
main(int argc, char **argv)
{
	size_t n = argc > 0 ? (size_t)argc - 1 : 0, used = 0;
	struct arena *arena = arena_new();
	const char *const *words = move_command_first(arena,
	    (const char *const *)redact_arguments(arena, argc, argv) + 1, n);
	const struct command *command = command_find(words, n, &used);
	const struct deprecated_name *alias = find_alias(words, n);
	enum exit_code code;

	file_open_standard();
	shop_serve_hook(argv[0]);
	mem_tune_for_daemon();
	if (alias != NULL)
		fprintf(stderr, "regent: warning: \"%s\" is deprecated; use \"%s\"\n",
		    alias->old_name, alias->new_name);
	if (n > 0 && strcmp(words[0], "--version") == 0)
		command = command_find((const char *[]){ "version" }, 1, &used);
	if (n == 0 || is_help(words[0]))
		code = print_help(NULL);
	else if (command == NULL)
		code = handle_unknown_command(words, n);
	else
		code = run_command(arena, command, words + used, n - used);
	arena_free(arena);
	return (int)code;
}
