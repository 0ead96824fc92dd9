/* Collects Rego errors and formats them as OPA does. */
#include "rego/syntax/error.h"

#include <assert.h>
#include <stdarg.h>

#include "base/ascii.h"

const char *
rego_code_text(enum rego_code code)
{
	static const char *const texts[] = { [REGO_OK] = "ok",
#define X(name, code) [REGO_##name] = code,
		REGO_CODES(X)
#undef X
	};

	assert((size_t)code < ARRAY_LEN(texts));
	return texts[code];
}

static size_t
error_limit(const struct rego_errors *errors, enum rego_code code)
{
	if (code == REGO_PARSE || code == REGO_OK)
		return errors->parse_limit != 0 ? errors->parse_limit : REGO_PARSE_ERRORS_MAX;
	return errors->limit != 0 ? errors->limit : REGO_ERRORS_MAX;
}

void
rego_error_add(struct rego_errors *errors, enum rego_code code, const struct ast_loc *loc,
    const char *fmt, ...)
{
	size_t limit = error_limit(errors, code);
	struct rego_error error = { .code = code };
	struct buf text = { 0 };
	va_list ap;

	if (errors->limit_reached)
		return;
	if (errors->list.n >= limit) {
		errors->limit_reached = true;
		error.code = REGO_COMPILE;
		error.text = "error limit reached";
		avec_push(errors->arena, &errors->list, error);
		return;
	}
	if (loc != NULL)
		error.loc = *loc;
	va_start(ap, fmt);
	buf_vprintf(&text, fmt, ap);
	va_end(ap);
	error.text = buf_move(errors->arena, &text).p;
	avec_push(errors->arena, &errors->list, error);
}

void
rego_error_details(struct rego_errors *errors, const char *details, const char *json)
{
	if (errors->list.n == 0 || errors->limit_reached)
		return;
	vec_last(&errors->list).details = arena_strdup(errors->arena, details);
	if (json != NULL)
		vec_last(&errors->list).details_json = arena_strdup(errors->arena, json);
}

void
rego_error_hint(struct rego_errors *errors, const char *hint)
{
	if (errors->list.n > 0 && !errors->limit_reached)
		vec_last(&errors->list).hint = arena_strdup(errors->arena, hint);
}

static bool
is_newline(char c)
{
	return c == '\r' || c == '\n';
}

void
rego_error_set_source_line(struct rego_errors *errors, struct str source, size_t offset)
{
	size_t begin, end;

	if (errors->list.n == 0 || errors->limit_reached || source.len == 0)
		return;
	offset = MIN(offset, source.len - 1);
	while (offset > 0 && ascii_is_space(source.p[offset]))
		offset--;
	begin = end = offset;
	while (begin > 0 && !is_newline(source.p[begin]))
		begin--;
	if (is_newline(source.p[begin]))
		begin++;
	while (end < source.len && !is_newline(source.p[end]))
		end++;
	begin = MIN(begin, end);
	vec_last(&errors->list).line = str_from(arena_strndup(errors->arena, source.p + begin,
						    end - begin),
	    end - begin);
	vec_last(&errors->list).line_offset = offset > begin ? offset - begin : 0;
}

/* Appends the source line without leading tabs, and a caret under the error. */
static void
format_line(const struct rego_error *error, struct buf *out)
{
	struct str line = error->line;
	size_t tabs = 0;

	while (tabs < line.len && line.p[tabs] == '\t')
		tabs++;
	buf_add_c(out, "\n\t");
	buf_add(out, line.p + tabs, line.len - tabs);
	buf_add_c(out, "\n\t");
	for (size_t i = tabs; i < error->line_offset; i++)
		buf_add_byte(out, ' ');
	buf_add_byte(out, '^');
}

static void
format_loc(const struct ast_loc *loc, struct buf *out)
{
	if (loc->file != NULL && loc->file[0] != '\0')
		buf_printf(out, "%s:%u", loc->file, loc->row);
	else
		buf_printf(out, "%u:%u", loc->row, loc->col);
}

void
rego_frame_format(const struct rego_frame *frame, struct buf *out)
{
	if (frame->loc.file == NULL) {
		buf_add_c(out, "<unknown>");
		return;
	}
	format_loc(&frame->loc, out);
	if (frame->text.len > 0)
		buf_printf(out, ": " STR_FMT, STR_ARG(frame->text));
}

static void
format_one(const struct rego_error *error, struct buf *out)
{
	if (error->loc.row > 0 || error->loc.file != NULL) {
		/* For a query, OPA's evaluator prints the expression instead of a
		 * location. */
		if (error->code >= REGO_EVAL_INTERNAL && error->loc.file != NULL &&
		    error->loc.file[0] == '\0' && error->loc.text.len > 0)
			buf_add_str(out, error->loc.text);
		else
			format_loc(&error->loc, out);
		buf_add_c(out, ": ");
	}
	if (error->code != REGO_OK)
		buf_printf(out, "%s: ", rego_code_text(error->code));
	buf_add_c(out, error->text);
	if (error->line.p != NULL)
		format_line(error, out);
	for (const char *at = error->details; at != NULL;) {
		const char *end = strchr(at, '\n');
		size_t len = end == NULL ? strlen(at) : (size_t)(end - at);

		buf_add_c(out, "\n\t");
		buf_add(out, at, len);
		at = end == NULL ? NULL : end + 1;
	}
	if (error->hint != NULL)
		buf_printf(out, "\n\thint: %s", error->hint);
	buf_add_c(out, error->n_stack > 0 ? "\n\nTraceback:" : "");
	for (size_t i = 0; i < error->n_stack; i++) {
		buf_add_c(out, "\n  ");
		rego_frame_format(&error->stack[i], out);
	}
}

void
rego_errors_format(const struct rego_errors *errors, struct buf *out)
{
	size_t n = errors->list.n;

	if (n > 1)
		buf_printf(out, "%zu errors occurred:\n", n);
	for (size_t i = 0; i < n; i++) {
		if (i > 0)
			buf_add_byte(out, '\n');
		format_one(&errors->list.items[i], out);
	}
}
