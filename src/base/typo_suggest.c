/* "Did you mean" suggestions for typos: picks the candidate with the smallest
 * edit distance. */
#include "base/typo_suggest.h"

#include <ctype.h>
#include <strings.h>

enum {
	SHOWN_MAX = 40, /* bytes of the unknown name shown in the message */
	PART_MIN = 3, /* Shorter parts occur by chance. */
	BYTES_PER_TYPO = 4, /* One edit in 3 to 6 bytes, so "reason" is no typo of "region". */
	MATCH_STEP = STR_DISTANCE_MAX + 1, /* Exceeds every edit distance. */
};

void
nearest_init(struct nearest *nearest, struct str name)
{
	*nearest = (struct nearest){ .name = name, .distance = UINT32_MAX };
}

static void
keep_closer(struct nearest *nearest, struct str known, unsigned distance)
{
	if (distance >= nearest->distance)
		return;
	nearest->distance = distance;
	nearest->best = known;
}

void
nearest_try(struct nearest *nearest, struct str known)
{
	keep_closer(nearest, known, str_distance(nearest->name, known));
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

void
nearest_try_described(struct nearest *nearest, struct str known, const char *description)
{
	unsigned rank = (unsigned)MATCH_EXACT - name_match(nearest->name, known, description);

	keep_closer(nearest, known, rank * MATCH_STEP + str_distance(nearest->name, known));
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
