/* "Did you mean" suggestions: ranks candidates by the kind of match, then by edit distance. */
#include "base/typo_suggest.h"

#include <ctype.h>
#include <strings.h>

enum {
	SHOWN_MAX = 40, /* bytes of the unknown name shown in the message */
	PART_MIN = 3, /* Shorter parts occur by chance. */
	BYTES_PER_TYPO = 4, /* One edit in 3 to 6 bytes, so "reason" is no typo of "region". */
	MATCH_STEP = 2 * STR_DISTANCE_MAX + 1, /* Exceeds every spelling_distance(). */
};

void
nearest_init(struct nearest *nearest, struct str name)
{
	*nearest = (struct nearest){ .name = name, .distance = UINT32_MAX };
}

/* Returns true if `part` occurs at the start of a word of `text`, ignoring case. */
static bool
starts_word(struct str part, struct str text)
{
	for (size_t i = 0; part.len >= PART_MIN && i + part.len <= text.len; i++)
		if ((i == 0 || !isalnum((unsigned char)text.p[i - 1])) &&
		    strncasecmp(text.p + i, part.p, part.len) == 0)
			return true;
	return false;
}

enum name_match
name_match(struct str word, struct str known, const char *description)
{
	unsigned distance = str_distance(word, known);

	if (distance <= (MIN(word.len, known.len) + 1) / BYTES_PER_TYPO)
		return distance == 0 ? MATCH_EXACT : MATCH_TYPO;
	if (starts_word(word, known) || starts_word(known, word))
		return MATCH_PART;
	/* "for" is a likely flag, and occurs in many descriptions. */
	return description != NULL && !str_eq_c(word, "for") &&
		starts_word(word, str_from_c(description)) ?
	    MATCH_DESCRIPTION :
	    MATCH_NONE;
}

/* Returns the edit distance, with a bonus for the common prefix, so that a wrong suffix such as
 * _ms does not make an unrelated short name the nearest. */
static unsigned
spelling_distance(struct str a, struct str b)
{
	unsigned common = 0;

	while (common < STR_DISTANCE_MAX && common < MIN(a.len, b.len) &&
	    a.p[common] == b.p[common])
		common++;
	return str_distance(a, b) + STR_DISTANCE_MAX - common;
}

static struct str
without_group(struct str name)
{
	ptrdiff_t dot = str_find(name, STR("."), 0);

	return dot < 0 ? name : str_from(name.p + dot + 1, name.len - (size_t)dot - 1);
}

void
nearest_try_described(struct nearest *nearest, struct str known, const char *description)
{
	enum name_match whole = name_match(nearest->name, known, description);
	enum name_match member = name_match(without_group(nearest->name), without_group(known),
	    NULL);
	unsigned rank = (unsigned)MATCH_EXACT - MAX(whole, member);
	unsigned distance = rank * MATCH_STEP + spelling_distance(nearest->name, known);

	if (distance >= nearest->distance)
		return;
	nearest->distance = distance;
	nearest->best = known;
}

void
nearest_try(struct nearest *nearest, struct str known)
{
	nearest_try_described(nearest, known, NULL);
}

bool
nearest_is_related(const struct nearest *nearest)
{
	return nearest->distance < (unsigned)MATCH_EXACT * MATCH_STEP;
}

enum err
nearest_fail(const struct nearest *nearest, const char *kind, struct diag *diag)
{
	struct str shown = nearest->name;

	shown.len = MIN(shown.len, (size_t)SHOWN_MAX);
	return err_set(diag, ERR_INVAL, "unknown %s \"" STR_FMT "\"; did you mean \"" STR_FMT "\"?",
	    kind, STR_ARG(shown), STR_ARG(nearest->best));
}
