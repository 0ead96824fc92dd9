/* Output helpers for all commands: usage errors, exit code texts, standard
 * output and standard error, and color detection (NO_COLOR). */
#include "cli/core/command.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/control_chars.h"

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
	buf_printf(&text, "\nRun 'regent%s%s --help' for usage.\n", space, name);
	command_print_error(&text);
	buf_fini(&text);
	return EXIT_USAGE;
}

static void
escape_in_place(struct buf *text)
{
	struct buf escaped = { 0 };

	control_chars_escape(buf_str(text), &escaped);
	buf_clear(text);
	buf_add_str(text, buf_str(&escaped));
	buf_fini(&escaped);
}

void
command_print(struct buf *text)
{
	escape_in_place(text);
	command_print_raw(text);
}

void
command_print_data(struct buf *text)
{
	if (isatty(STDOUT_FILENO) == 1)
		escape_in_place(text);
	command_print_raw(text);
}

void
command_print_raw(struct buf *text)
{
	struct diag diag = { 0 };

	if (file_write_all(STDOUT_FILENO, text->data, text->len, &diag) != OK) {
		fprintf(stderr, "regent: cannot write to standard output: %s\n", diag.text);
		exit(EXIT_FAILED);
	}
	buf_clear(text);
}

void
command_print_error(struct buf *text)
{
	struct diag diag = { 0 };

	escape_in_place(text);
	(void)file_write_all(STDERR_FILENO, text->data, text->len, &diag);
	buf_clear(text);
}

bool
command_use_color(void)
{
	const char *term = getenv("TERM"), *no_color = getenv("NO_COLOR");

	return isatty(STDOUT_FILENO) == 1 && (no_color == NULL || *no_color == '\0') &&
	    term != NULL && strcmp(term, "dumb") != 0;
}
