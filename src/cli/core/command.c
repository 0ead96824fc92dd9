/* What commands share: their table, and how they print and complain. */
#include "cli/core/command.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

const struct command *const commands[] = {
#define X(name) &command_##name,
#include "cli/command.def"
#undef X
	NULL,
};

const char *
exit_text(enum exit_code code)
{
	switch (code) {
#define X(name, status, text) \
	case EXIT_##name: \
		return text;
#include "cli/core/exit.def"
#undef X
	}
	return "";
}

/* How many of the words the name is, or 0. */
static size_t
matches(const char *name, const char *const *words, size_t n)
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

const struct command *
command_find(const char *const *words, size_t n, size_t *ret_used)
{
	for (size_t i = 0; commands[i] != NULL; i++) {
		size_t used = matches(commands[i]->name, words, n);

		if (used > 0) {
			*ret_used = used;
			return commands[i];
		}
	}
	return NULL;
}

enum exit_code
command_usage(const struct command *command, const char *fmt, ...)
{
	const char *name = command != NULL ? command->name : "";
	const char *space = command != NULL ? " " : "";
	struct buf text = { 0 };
	va_list ap;

	buf_printf(&text, "regent%s%s: ", space, name);
	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	buf_printf(&text, "\nTry: regent%s%s --help\n", space, name);
	command_complain(&text);
	buf_fini(&text);
	return EXIT_USAGE;
}

/* The first word of a command that `word` may have missed by a letter or two. */
static struct str
nearest(const char *word)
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
command_unknown(const struct command *asker, const char *word)
{
	struct str meant = nearest(word);

	return meant.len == 0 ?
	    command_usage(asker, "unknown command %s", word) :
	    command_usage(asker, "unknown command %s: did you mean " STR_FMT
		"?", word, STR_ARG(meant));
}

void
command_print(struct buf *text)
{
	struct diag diag = { 0 };

	if (file_write_all(STDOUT_FILENO, text->data, text->len, &diag) != OK) {
		fprintf(stderr, "regent: standard output: %s\n", diag.text);
		exit(EXIT_FAILED);
	}
	buf_clear(text);
}

void
command_complain(struct buf *text)
{
	struct diag diag = { 0 };

	IGNORE_RESULT(file_write_all(STDERR_FILENO, text->data, text->len, &diag));
	buf_clear(text);
}

bool
command_has_colours(void)
{
	const char *term = getenv("TERM"), *plain = getenv("NO_COLOR");

	return isatty(STDOUT_FILENO) == 1 &&
	    (plain == NULL || *plain == '\0') && term != NULL &&
	    strcmp(term, "dumb") != 0;
}
