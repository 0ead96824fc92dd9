/* "Did you mean" suggestions for typos: picks the candidate with the smallest
 * edit distance. */
#include "base/typo_suggest.h"

enum { SHOWN_MAX = 40 }; /* bytes of the unknown name shown in the message */

void
nearest_init(struct nearest *nearest, struct str name)
{
	*nearest = (struct nearest){ .name = name, .distance = UINT32_MAX };
}

void
nearest_try(struct nearest *nearest, struct str known)
{
	unsigned d = str_distance(nearest->name, known);

	if (d >= nearest->distance)
		return;
	nearest->distance = d;
	nearest->best = known;
}

enum err
nearest_fail(const struct nearest *nearest, const char *kind, struct diag *diag)
{
	struct str shown = nearest->name;

	shown.len = MIN(shown.len, (size_t)SHOWN_MAX);
	return err_set(diag, ERR_INVAL,
	    "unknown %s \"" STR_FMT "\"; did you mean \"" STR_FMT "\"?",
	    kind, STR_ARG(shown), STR_ARG(nearest->best));
}
