/* Converts the engine's errors and status codes to those of the public API. */
#include "libregent/internal.h"

struct regent_errors {
	struct arena *arena; /* Also holds this struct. */
	struct regent_error *items;
	size_t n;
	const char *text;
};

const char *
regent_status_text(enum regent_status status)
{
	static const char *const texts[] = {
		[REGENT_OK] = "ok",
		[REGENT_INVALID] = "invalid argument",
		[REGENT_SYNTAX] = "the text does not parse or compile",
		[REGENT_FAILED] = "the evaluation failed",
		[REGENT_LIMIT] = "the evaluation exceeded a limit",
		[REGENT_CANCELLED] = "the evaluation was cancelled",
		[REGENT_IO] = "a file cannot be read",
	};
	size_t i = (size_t)status;

	return i < ARRAY_LEN(texts) ? texts[i] : "unknown";
}

enum regent_status
status_from_err(enum err e)
{
	switch (e) {
	case OK:
		return REGENT_OK;
	case ERR_EVAL:
		return REGENT_FAILED;
	case ERR_LIMIT:
		return REGENT_LIMIT;
	case ERR_CANCELLED:
		return REGENT_CANCELLED;
	case ERR_INVAL:
		return REGENT_INVALID;
	case ERR_IO:
		return REGENT_IO;
	default:
		return REGENT_SYNTAX;
	}
}

static const char *
copy(struct arena *arena, const char *s)
{
	return arena_strdup(arena, s != NULL ? s : "");
}

void
errors_export(const struct rego_errors *from, struct regent_errors **ret)
{
	size_t n = from->list.n;
	struct regent_errors *errors;
	struct buf text = { 0 };
	struct arena *arena;

	if (ret == NULL)
		return;
	arena = arena_new();
	errors = arena_zalloc(arena, sizeof(*errors));
	errors->arena = arena;
	errors->n = n;
	errors->items = arena_array(arena, n, sizeof(*errors->items));
	for (size_t i = 0; i < n; i++) {
		const struct rego_error *e = &from->list.items[i];

		errors->items[i] = (struct regent_error){
			.code = e->code == REGO_OK ? "" : rego_code_text(e->code),
			.text = e->details == NULL ?
			    copy(arena, e->text) :
			    arena_printf(arena, "%s\n%s", e->text, e->details),
			.file = copy(arena, e->loc.file),
			.row = e->loc.row,
			.col = e->loc.col,
			.hint = e->hint == NULL ? NULL : copy(arena, e->hint),
		};
	}
	rego_errors_format(from, &text);
	errors->text = buf_move(arena, &text).p;
	*ret = errors;
}

void
errors_export_diag(const struct diag *diag, const char *file, struct regent_errors **ret)
{
	struct arena *arena = arena_new();
	struct rego_errors errors = { .arena = arena };
	struct ast_loc loc = { .row = diag->row,
		.col = diag->col,
		.file = diag->file[0] != '\0' ? diag->file : file };

	rego_error_add(&errors, REGO_OK, &loc, "%s", diag->text);
	errors_export(&errors, ret);
	if (ret != NULL && loc.row == 0 && loc.file != NULL)
		(*ret)->text = arena_printf((*ret)->arena, "%s: %s", loc.file, diag->text);
	arena_free(arena);
}

size_t
regent_errors_count(const struct regent_errors *errors)
{
	return errors->n;
}

const struct regent_error *
regent_errors_get(const struct regent_errors *errors, size_t i)
{
	return i < errors->n ? &errors->items[i] : NULL;
}

const char *
regent_errors_text(const struct regent_errors *errors)
{
	return errors->text;
}

void
regent_errors_free(struct regent_errors *errors)
{
	if (errors != NULL)
		arena_free(errors->arena);
}
