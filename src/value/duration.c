/* Validation and exact formatting of the durations that people write. */
#include "value/duration.h"

#include <stdio.h>

enum { INPUT_MAX = 40 }; /* Enough for every unit, as in 1d23h59m59s999ms999us999ns. */

static const struct {
	const char *name;
	int64_t ns;
} units[] = { { "d", 86400 * NS_PER_S }, { "h", 3600 * NS_PER_S }, { "m", 60 * NS_PER_S },
	{ "s", NS_PER_S }, { "ms", NS_PER_MS }, { "us", NS_PER_US }, { "ns", 1 } };

/* Returns the index of the largest unit that divides `ns`. */
static size_t
unit_index(int64_t ns)
{
	size_t i = 0;

	while (ns % units[i].ns != 0)
		i++;
	return i;
}

const char *
duration_format(int64_t ns, char out[DURATION_TEXT_MAX])
{
	size_t i = unit_index(ns == 0 ? NS_PER_S : ns);

	snprintf(out, DURATION_TEXT_MAX, "%lld%s", (long long)(ns / units[i].ns), units[i].name);
	return out;
}

struct value
duration_value(struct arena *arena, int64_t ns)
{
	return value_string_c(arena_strdup(arena, DURATION_TEXT(ns)));
}

static bool
parse_text(struct str text, int64_t *ret_ns)
{
	char copy[INPUT_MAX + 1] = "";

	if (text.len == 0 || text.len > INPUT_MAX)
		return false;
	memcpy(copy, text.p, text.len);
	return strlen(copy) == text.len &&
	    clock_parse_duration(str_eq_c(text, "0") ? "0s" : copy, ret_ns);
}

enum err
duration_read_ns(struct value v, const char *name, int64_t min_ns, int64_t max_ns, int64_t *ret_ns,
    struct diag *diag)
{
	int64_t ns = 0;

	/* The message proposes no unit, because a wrong guess would be copied. */
	if (value_is_number(v) && value_to_double(v) != 0)
		return err_set(diag, ERR_INVAL, "%s: %.10g needs a unit: ms, s, m, h or d", name,
		    value_to_double(v));
	if (!value_is_number(v) && v.tag != VALUE_STRING)
		return err_set(diag, ERR_INVAL,
		    "%s: expected a duration such as 500ms, 30s or 5m, got %s", name,
		    value_type_name(v));
	if (v.tag == VALUE_STRING && !parse_text(value_str(v), &ns))
		return err_set(diag, ERR_INVAL, "%s: expected a duration such as 500ms, 30s or 5m",
		    name);
	if (ns < min_ns || ns > max_ns)
		return err_set(diag, ERR_INVAL, "%s: %s is not between %s and %s", name,
		    DURATION_TEXT(ns), DURATION_TEXT(min_ns), DURATION_TEXT(max_ns));
	*ret_ns = ns;
	return OK;
}

enum err
duration_read(struct value v, const char *name, int64_t unit_ns, int64_t min, int64_t max,
    int64_t *ret, struct diag *diag)
{
	int64_t ns;
	enum err e;

	if (v.tag == VALUE_STRING && parse_text(value_str(v), &ns) && ns % unit_ns != 0)
		return err_set(diag, ERR_INVAL, "%s: %s is not a multiple of %s", name,
		    DURATION_TEXT(ns), DURATION_TEXT(unit_ns));
	e = duration_read_ns(v, name, min * unit_ns, max * unit_ns, &ns, diag);
	if (e == OK)
		*ret = ns / unit_ns;
	return e;
}
