/* Confines a name by its syntax alone, so that the result reveals nothing about the objects of
 * other namespaces. */
#include "base/scoped_name.h"

struct str
scoped_name(struct arena *arena, struct str namespace, struct str name)
{
	size_t n_slashes = 0, start = 0;

	if (namespace.len == 0 || name.len == 0)
		return name;
	for (size_t i = 0; i < name.len && name.p[i] != '@'; i++)
		if (name.p[i] == '/' && ++n_slashes == 1)
			start = i + 1;
	if (n_slashes < 2)
		return str_from_c(arena_printf(arena, STR_FMT "/%s" STR_FMT, STR_ARG(namespace),
		    n_slashes == 0 ? "*/" : "", STR_ARG(name)));
	if (n_slashes == 2) /* The name has no region. */
		start = 0;
	return n_slashes <= 3 && str_is_below(str_from(name.p + start, name.len - start),
	    namespace) ? name : STR("");
}
