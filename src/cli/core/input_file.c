/* Reads a file argument, or standard input for "-", into an arena. */
#include "cli/core/input_file.h"

#include <errno.h>
#include <unistd.h>

#include "rego/tool.h"

static enum err
read_stdin(struct buf *text, struct diag *diag)
{
	char block[1 << 16];
	ssize_t got;

	while ((got = read(STDIN_FILENO, block, sizeof(block))) > 0) {
		if (text->len + (size_t)got > LOAD_BYTES_MAX)
			return err_set(diag, ERR_LIMIT,
			    "more than %d bytes on standard input",
			    LOAD_BYTES_MAX);
		buf_add(text, block, (size_t)got);
	}
	return got < 0 ? err_errno(diag, "standard input") : OK;
}

static enum err
read_file(const char *path, struct buf *text, struct diag *diag)
{
	struct diag cause = { 0 };
	enum err e = file_read(path, LOAD_BYTES_MAX, text, &cause);

	if (e == OK)
		return OK;
	cause.text[0] |= 0x20; /* lowercase, as in Go's error texts */
	return err_set(diag, e, "read %s: %s", path, cause.text);
}

enum err
input_file_read(struct arena *arena, const char *path, struct str *ret,
    struct diag *diag)
{
	struct buf text = { 0 };
	enum err e;

	if (strcmp(path, "-") == 0)
		e = read_stdin(&text, diag);
	else if (access(path, R_OK) != 0)
		e = err_set(diag, ERR_IO, "open %s: %s", path,
		    load_errno_text(arena, errno));
	else
		e = read_file(path, &text, diag);
	if (e == OK)
		*ret = str_from(arena_strndup(arena, text.data, text.len),
		    text.len);
	buf_fini(&text);
	return e;
}
