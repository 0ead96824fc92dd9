/* Confines a name by its syntax alone, so that the result reveals nothing about the objects of
 * other namespaces. */
#include "base/scoped_name.h"

#include "base/region_key.h"

struct str
scoped_name_without_instance(struct str name)
{
	ptrdiff_t at = str_find(name, STR("@"), 0);

	return at < 0 ? name : str_from(name.p, (size_t)at);
}

/* Counts the slashes before the instance. */
static size_t
count_slashes(struct str name)
{
	size_t n = 0;

	for (size_t i = 0; i < name.len && name.p[i] != '@'; i++)
		n += name.p[i] == '/';
	return n;
}

struct str
scoped_name_namespace(struct str name)
{
	size_t n_slashes = count_slashes(name);

	return n_slashes < 2 ? STR("") :
	    n_slashes == 2   ? region_key_region(name) :
			       region_key_namespace(name);
}

struct str
scoped_name(struct arena *arena, struct str namespace, struct str name)
{
	size_t n_slashes;

	if (namespace.len == 0 || name.len == 0)
		return name;
	n_slashes = count_slashes(name);
	if (n_slashes < 2)
		return str_from_c(arena_printf(arena, STR_FMT "/%s" STR_FMT, STR_ARG(namespace),
		    n_slashes == 0 ? "*/" : "", STR_ARG(name)));
	return n_slashes <= 3 && str_eq(scoped_name_namespace(name), namespace) ? name : STR("");
}
