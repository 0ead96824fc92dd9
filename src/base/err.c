/* Error code names and descriptions, and formatting of diagnostics. */
#include "base/err.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/utf8.h"

static const char *const err_names[ERR__COUNT] = {
	[OK] = "OK",
#define X(name, text, remedy) [ERR_##name] = #name,
#include "base/err.def"
#undef X
};

static const char *const err_texts[ERR__COUNT] = {
	[OK] = "ok",
#define X(name, text, remedy) [ERR_##name] = text,
#include "base/err.def"
#undef X
};

const char *
err_name(enum err e)
{
	return (unsigned)e < ERR__COUNT ? err_names[e] : "?";
}

const char *
err_text(enum err e)
{
	return (unsigned)e < ERR__COUNT ? err_texts[e] : "unknown error";
}

enum err
err_from_name(const char *name)
{
	unsigned i;

	for (i = 0; i < ERR__COUNT; i++)
		if (strcmp(name, err_names[i]) == 0)
			return (enum err)i;
	return ERR_INVAL;
}

static PRINTF_LIKE(6, 0) void diag_fill(struct diag *diag, enum err e, const char *file,
    unsigned row, unsigned col, const char *fmt, va_list ap)
{
	if (diag == NULL)
		return;
	diag->code = e;
	diag->row = row;
	diag->col = col;
	(void)snprintf(diag->file, sizeof(diag->file), "%s", file == NULL ? "" : file);
	(void)vsnprintf(diag->text, sizeof(diag->text), fmt, ap);
	/* Names can contain arbitrary bytes and truncation can split a
	 * character, but consumers rely on valid UTF-8. */
	utf8_sanitize(diag->file);
	utf8_sanitize(diag->text);
}

enum err
err_set(struct diag *diag, enum err e, const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	diag_fill(diag, e, NULL, 0, 0, fmt, ap);
	va_end(ap);
	return e;
}

enum err
err_at(struct diag *diag, enum err e, const char *file, unsigned row, unsigned col, const char *fmt,
    ...)
{
	va_list ap;

	va_start(ap, fmt);
	diag_fill(diag, e, file, row, col, fmt, ap);
	va_end(ap);
	return e;
}

enum err
err_errno(struct diag *diag, const char *context)
{
	int saved = errno;

	return err_set(diag, ERR_IO, "%s: %s", context, strerror(saved));
}

void
diag_format(const struct diag *diag, char *out, size_t size)
{
	if (diag->file[0] != '\0' && diag->row != 0 && diag->col == 0)
		(void)snprintf(out, size, "%s:%u: %s", diag->file, diag->row, diag->text);
	else if (diag->file[0] != '\0' && diag->row != 0)
		(void)snprintf(out, size, "%s:%u:%u: %s", diag->file, diag->row, diag->col,
		    diag->text);
	else if (diag->file[0] != '\0')
		(void)snprintf(out, size, "%s: %s", diag->file, diag->text);
	else if (diag->row != 0)
		(void)snprintf(out, size, "%u:%u: %s", diag->row, diag->col, diag->text);
	else
		(void)snprintf(out, size, "%s", diag->text);
}
