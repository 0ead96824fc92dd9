/* Checks the length and character set of names. */
#include "base/name_validation.h"

static const struct {
	size_t bytes;
	const char *extra_chars, *description;
} kinds[] = {
#define NAME(ident, bytes, extra_chars, description) { bytes, extra_chars, description },
#include "base/name_kinds.def"
#undef NAME
};

static bool
is_control(char c)
{
	return (unsigned char)c < ' ' || c == 0x7f;
}

static bool
is_allowed(const char *extra_chars, char c)
{
	if (extra_chars[0] == '\0' || is_control(c))
		return !is_control(c);
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
	    strchr(extra_chars, c) != NULL;
}

/* Returns the offset of the first invalid byte, or the length if there is none. */
static size_t
find_invalid(enum name_kind kind, struct str name)
{
	size_t i = 0;

	while (i < name.len && is_allowed(kinds[kind].extra_chars, name.p[i]))
		i++;
	return i;
}

bool
name_is_valid(enum name_kind kind, struct str name)
{
	return name.len != 0 && name.len <= kinds[kind].bytes &&
	    find_invalid(kind, name) == name.len;
}

enum err
name_check(enum name_kind kind, struct str name, const char *label, struct diag *diag)
{
	size_t invalid;

	if (name.len == 0)
		return err_set(diag, ERR_INVAL, "the %s is empty", label);
	if (name.len > kinds[kind].bytes)
		return err_set(diag, ERR_INVAL, "the %s is too long: %zu bytes, the limit is %zu",
		    label, name.len, kinds[kind].bytes);
	invalid = find_invalid(kind, name);
	if (invalid == name.len)
		return OK;
	if (is_control(name.p[invalid])) /* The byte is not printable. */
		return err_set(diag, ERR_INVAL,
		    "the %s contains the byte 0x%02x: it must contain %s", label,
		    (unsigned char)name.p[invalid], kinds[kind].description);
	return err_set(diag, ERR_INVAL, "the %s \"" STR_FMT "\" must contain %s", label,
	    STR_ARG(name), kinds[kind].description);
}
