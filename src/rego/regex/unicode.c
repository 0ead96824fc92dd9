/* Unicode support for regular expressions: general categories, scripts and
 * simple case folding. */
#include <assert.h>
#include <stdio.h>

#include "rego/regex/case_mapping.h"
#include "rego/regex/internal.h"

/* -- categories ------------------------------------------------------------ */

/* clang-format off */
#define CATEGORIES(X) \
	X(Cc) X(Cf) X(Cn) X(Co) X(Cs) X(Ll) X(Lm) X(Lo) X(Lt) X(Lu) X(Mc) \
	X(Me) X(Mn) X(Nd) X(Nl) X(No) X(Pc) X(Pd) X(Pe) X(Pf) X(Pi) X(Po) \
	X(Ps) X(Sc) X(Sk) X(Sm) X(So) X(Zl) X(Zp) X(Zs)
/* clang-format on */

enum category {
#define X(name) CATEGORY_##name,
	CATEGORIES(X)
#undef X
};

static const char category_names[][3] = {
#define X(name) #name,
	CATEGORIES(X)
#undef X
};

/* The runes from `lo` up to the next entry. */
struct run {
	uint32_t lo : 24;
	uint32_t property : 8; /* a category or PAIRS, or a script */
};
enum { PAIRS = 255 }; /* alternating Lu and Ll */

static const struct run category_runs[] = {
#define RUN(lo, name) { lo, CATEGORY_##name },
#define PAIRS(lo, n) { lo, PAIRS },
#include "rego/regex/category.def"
#undef RUN
#undef PAIRS
};

/* Unicode's long names for categories, in lower case without separators. */
static const struct {
	const char *name, *category;
} category_aliases[] = {
	{ "casedletter", "LC" },
	{ "closepunctuation", "Pe" },
	{ "cntrl", "Cc" },
	{ "combiningmark", "M" },
	{ "connectorpunctuation", "Pc" },
	{ "control", "Cc" },
	{ "currencysymbol", "Sc" },
	{ "dashpunctuation", "Pd" },
	{ "decimalnumber", "Nd" },
	{ "digit", "Nd" },
	{ "enclosingmark", "Me" },
	{ "finalpunctuation", "Pf" },
	{ "format", "Cf" },
	{ "initialpunctuation", "Pi" },
	{ "lc", "LC" },
	{ "letter", "L" },
	{ "letternumber", "Nl" },
	{ "lineseparator", "Zl" },
	{ "lowercaseletter", "Ll" },
	{ "mark", "M" },
	{ "mathsymbol", "Sm" },
	{ "modifierletter", "Lm" },
	{ "modifiersymbol", "Sk" },
	{ "nonspacingmark", "Mn" },
	{ "number", "N" },
	{ "openpunctuation", "Ps" },
	{ "other", "C" },
	{ "otherletter", "Lo" },
	{ "othernumber", "No" },
	{ "otherpunctuation", "Po" },
	{ "othersymbol", "So" },
	{ "paragraphseparator", "Zp" },
	{ "privateuse", "Co" },
	{ "punct", "P" },
	{ "punctuation", "P" },
	{ "separator", "Z" },
	{ "spaceseparator", "Zs" },
	{ "spacingmark", "Mc" },
	{ "surrogate", "Cs" },
	{ "symbol", "S" },
	{ "titlecaseletter", "Lt" },
	{ "unassigned", "Cn" },
	{ "uppercaseletter", "Lu" },
};

static bool
in_category(unsigned category, const char *wanted)
{
	const char *name = category_names[category];

	if (strcmp(wanted, "LC") == 0)
		return category == CATEGORY_Lu || category == CATEGORY_Ll ||
		    category == CATEGORY_Lt;
	return name[0] == wanted[0] && (wanted[1] == '\0' || name[1] == wanted[1]);
}

static bool
add_category(struct parser *p, struct class *class, const char *wanted)
{
	bool upper = in_category(CATEGORY_Lu, wanted);
	bool lower = in_category(CATEGORY_Ll, wanted);
	uint32_t hi, rune;
	size_t i;

	for (i = 0; i < ARRAY_LEN(category_runs); i++) {
		const struct run *run = &category_runs[i];

		hi = i + 1 < ARRAY_LEN(category_runs) ? category_runs[i + 1].lo - 1 : RUNE_MAX;
		if (run->property == PAIRS && upper != lower) {
			for (rune = run->lo + lower; rune <= hi; rune += 2)
				if (!class_add(p, class, rune, rune))
					return false;
		} else if (run->property == PAIRS ? upper : in_category(run->property, wanted)) {
			if (!class_add(p, class, run->lo, hi))
				return false;
		}
	}
	return true;
}

static const struct run *
find_run(const struct run *runs, size_t n, uint32_t rune)
{
	size_t lo = 0, hi = n, mid;

	while (hi - lo > 1) {
		mid = lo + (hi - lo) / 2;
		*(runs[mid].lo <= rune ? &lo : &hi) = mid;
	}
	return &runs[lo];
}

static unsigned
rune_category(uint32_t rune)
{
	const struct run *run = find_run(category_runs, ARRAY_LEN(category_runs), rune);

	if (run->property == PAIRS)
		return (rune - run->lo) % 2 == 0 ? CATEGORY_Lu : CATEGORY_Ll;
	return run->property;
}

bool
regex_is_letter(uint32_t rune)
{
	return rune <= RUNE_MAX && in_category(rune_category(rune), "L");
}

bool
regex_is_digit(uint32_t rune)
{
	return rune <= RUNE_MAX && rune_category(rune) == CATEGORY_Nd;
}

/* -- scripts --------------------------------------------------------------- */

enum script {
#define SCRIPT(name) SCRIPT_##name,
#include "rego/regex/script_name.def"
#undef SCRIPT
	SCRIPT_None,
};
_Static_assert(SCRIPT_None < 256, "a script number must fit in struct run");

static const char *const script_names[] = {
#define SCRIPT(name) #name,
#include "rego/regex/script_name.def"
#undef SCRIPT
};

static const struct run script_runs[] = {
#define RUN(lo, name) { lo, SCRIPT_##name },
#include "rego/regex/script.def"
#undef RUN
};

static bool
add_script(struct parser *p, struct class *class, unsigned script)
{
	uint32_t hi;
	size_t i;

	for (i = 0; i < ARRAY_LEN(script_runs); i++) {
		hi = i + 1 < ARRAY_LEN(script_runs) ? script_runs[i + 1].lo - 1 : RUNE_MAX;
		if (script_runs[i].property == script &&
		    !class_add(p, class, script_runs[i].lo, hi))
			return false;
	}
	return true;
}

/* -- names ----------------------------------------------------------------- */

enum { NAME_MAX_BYTES = 64 };

/* Canonicalizes a name as Go does: capitalized, without separators. Returns
 * false if it is too long. */
static bool
canonicalize(struct str name, char out[NAME_MAX_BYTES])
{
	size_t i, n = 0;

	for (i = 0; i < name.len; i++) {
		char c = name.p[i];

		if (c == '_' || c == '-' || c == ' ')
			continue;
		if (n + 1 >= NAME_MAX_BYTES)
			return false;
		if (n == 0 && c >= 'a' && c <= 'z')
			c = (char)(c - 'a' + 'A');
		else if (n > 0 && c >= 'A' && c <= 'Z')
			c = (char)(c - 'A' + 'a');
		out[n++] = c;
	}
	out[n] = '\0';
	return true;
}

static bool
is_category(const char *name)
{
	size_t i;

	if (name[0] == '\0' || strlen(name) > 2)
		return false;
	for (i = 0; i < ARRAY_LEN(category_names); i++)
		if (in_category((unsigned)i, name))
			return true;
	return false;
}

/* Finds a script by its canonical name. As in Go, scripts with two-word names
 * therefore never match. */
static int
find_script(const char *name)
{
	size_t i;

	for (i = 0; i < ARRAY_LEN(script_names); i++)
		if (strcmp(name, script_names[i]) == 0)
			return (int)i;
	return -1;
}

static const char *
find_alias(const char *name)
{
	char lower[NAME_MAX_BYTES];
	size_t i;

	snprintf(lower, sizeof(lower), "%s", name);
	if (lower[0] >= 'A' && lower[0] <= 'Z')
		lower[0] = (char)(lower[0] - 'A' + 'a');
	for (i = 0; i < ARRAY_LEN(category_aliases); i++)
		if (strcmp(lower, category_aliases[i].name) == 0)
			return category_aliases[i].category;
	return NULL;
}

bool
class_add_unicode(struct parser *p, struct class *class, struct str name, bool *ret_known)
{
	char text[NAME_MAX_BYTES];
	const char *alias;
	int script;

	*ret_known = canonicalize(name, text);
	if (!*ret_known)
		return true;
	if (strcmp(text, "Any") == 0)
		return class_add(p, class, 0, RUNE_MAX);
	if (strcmp(text, "Ascii") == 0)
		return class_add(p, class, 0, 0x7f);
	if (strcmp(text, "Assigned") == 0) {
		if (!add_category(p, class, "Cn"))
			return false;
		class_normalize(class);
		return class_negate(p, class);
	}
	if (is_category(text))
		return add_category(p, class, text);
	script = find_script(text);
	if (script >= 0)
		return add_script(p, class, (unsigned)script);
	alias = find_alias(text);
	*ret_known = alias != NULL;
	return alias == NULL || add_category(p, class, alias);
}

/* -- case ------------------------------------------------------------------ */

static const struct {
	uint32_t rune, next;
} orbits[] = {
#define ORBIT(rune, next) { rune, next },
#include "rego/regex/case_orbit.def"
#undef ORBIT
};

/* Returns the next rune in the cycle of case variants, like Go's unicode.SimpleFold. */
static uint32_t
next_in_orbit(uint32_t rune)
{
	uint32_t lower;
	size_t i;

	for (i = 0; i < ARRAY_LEN(orbits); i++)
		if (orbits[i].rune == rune)
			return orbits[i].next;
	lower = case_map(&case_to_lower, rune);
	return lower != rune ? lower : case_map(&case_to_upper, rune);
}

bool
class_add_folded(struct parser *p, struct class *class, uint32_t rune)
{
	uint32_t other = rune;
	unsigned turns = 0;

	do {
		if (!class_add(p, class, other, other))
			return false;
		other = next_in_orbit(other);
		assert(++turns < 8);
	} while (other != rune);
	return true;
}

/* Adds the case variants of the runes in `range` that the table maps. */
static bool
fold_range(struct parser *p, struct class *class, struct range range,
    const struct case_table *table)
{
	uint32_t rune;
	size_t i;

	for (i = 0; i < table->n; i++) {
		const struct case_range *mapped = &table->ranges[i];

		if (mapped->hi < range.lo || mapped->lo > range.hi)
			continue;
		for (rune = mapped->lo; rune <= mapped->hi; rune += mapped->step)
			if (rune >= range.lo && rune <= range.hi &&
			    !class_add_folded(p, class, rune))
				return false;
	}
	return true;
}

/* Only runes that are in a case table or in an orbit have case variants. */
bool
class_fold(struct parser *p, struct class *class)
{
	size_t i, k, n = class->n;

	for (i = 0; i < n; i++) {
		struct range range = class->items[i];

		if (!p->budget->spend(p->budget->owner, 512))
			return parser_budget_exceeded(p);
		if (range.lo == 0 && range.hi == RUNE_MAX)
			continue;
		if (!fold_range(p, class, range, &case_to_lower) ||
		    !fold_range(p, class, range, &case_to_upper))
			return false;
		for (k = 0; k < ARRAY_LEN(orbits); k++)
			if (orbits[k].rune >= range.lo && orbits[k].rune <= range.hi &&
			    !class_add_folded(p, class, orbits[k].rune))
				return false;
	}
	class_normalize(class);
	return true;
}
