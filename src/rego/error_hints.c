/* Attaches hints to Rego errors by glob-matching them against error_hints.def. */
#include "rego/error_hints.h"

enum hint {
#define X(name, code, message, source, hint) HINT_##name,
#include "rego/error_hints.def"
#undef X
};

static const struct hint_row {
	enum rego_code code;
	const char *message, *source, *hint;
} rows[] = {
#define X(name, code, message, source, hint) { code, message, source, hint },
#include "rego/error_hints.def"
#undef X
};

/* Matches each segment between two stars at its first occurrence, and the last
 * segment at the end. This finds a match whenever one exists. */
bool
hint_matches(const char *pattern, struct str text, struct str *ret_first)
{
	size_t n = strcspn(pattern, "*"), at = n;
	bool first = true;

	if (!str_starts_with(text, str_from(pattern, n)))
		return false;
	for (pattern += n; *pattern == '*'; pattern += n) {
		struct str segment;
		ptrdiff_t found;

		n = strcspn(++pattern, "*");
		segment = str_from(pattern, n);
		if (pattern[n] != '\0')
			found = str_find(text, segment, at);
		else if (str_ends_with(text, segment))
			found = (ptrdiff_t)(text.len - n);
		else
			found = -1;
		if (found < (ptrdiff_t)at)
			return false;
		if (first)
			*ret_first = str_from(text.p + at, (size_t)found - at);
		first = false;
		at = (size_t)found + n;
	}
	return at == text.len;
}

/* Returns "input" or "data" if the name looks like a misspelling of it, or else
 * the empty string. */
static struct str
suggest_root_document(struct str name)
{
	if (str_distance(name, STR("input")) <= 2 && name.len >= 3)
		return STR("input");
	return str_distance(name, STR("data")) <= 1 && name.len >= 3 ? STR("data") :
								       str_from("", 0);
}

/* Returns true if the table row applies to the error, and stores the value of
 * $1 in `ret`. `text` is the error message followed by its detail lines. */
static bool
row_matches(size_t row, const struct rego_error *error, const char *text, struct str *ret)
{
	struct str ignored = str_from("", 0);
	struct str source = error->line.p != NULL ? error->line : error->loc.text;

	*ret = ignored;
	if (rows[row].code != error->code ||
	    !hint_matches(rows[row].message, str_from_c(text), ret))
		return false;
	if (rows[row].source != NULL && !hint_matches(rows[row].source, source, &ignored))
		return false;
	if (row == HINT_UNSAFE_INPUT)
		*ret = suggest_root_document(*ret);
	return row != HINT_UNSAFE_INPUT || ret->len > 0;
}

static const char *
expand_hint(struct arena *arena, const char *hint, struct str replacement)
{
	struct buf out = { 0 };

	for (; *hint != '\0'; hint++) {
		if (hint[0] == '$' && hint[1] == '1') {
			buf_add_str(&out, replacement);
			hint++;
		} else {
			buf_add_byte(&out, *hint);
		}
	}
	return buf_move(arena, &out).p;
}

void
hints_add(struct rego_errors *errors, size_t from)
{
	for (size_t i = from; i < errors->list.n; i++) {
		struct rego_error *error = &errors->list.items[i];
		const char *text = error->details == NULL ?
		    error->text :
		    arena_printf(errors->arena, "%s\n%s", error->text, error->details);
		struct str capture;

		for (size_t row = 0; row < ARRAY_LEN(rows) && error->hint == NULL; row++)
			if (row_matches(row, error, text, &capture))
				error->hint = expand_hint(errors->arena, rows[row].hint, capture);
	}
}
