/* Lookup in the table of deprecated aliases. */
#include "base/deprecated.h"

#include <stdatomic.h>

#include "base/log.h"

const struct deprecated_name deprecated_names[] = {
#define DEPRECATED(kind, old_name, new_name) \
	{ DEPRECATED_##kind, old_name, new_name },
#include "base/deprecated.def"
#undef DEPRECATED
	{ 0 },
};

const struct deprecated_name *
deprecated_find(enum deprecated_kind kind, struct str name)
{
	const struct deprecated_name *row;

	for (row = deprecated_names; row->old_name != NULL; row++)
		if (row->kind == kind && str_eq_c(name, row->old_name))
			return row;
	return NULL;
}

struct str
deprecated_resolve(enum deprecated_kind kind, struct str name)
{
	const struct deprecated_name *row = deprecated_find(kind, name);

	return row != NULL ? str_from_c(row->new_name) : name;
}

struct str
deprecated_use(enum deprecated_kind kind, struct str name)
{
	static atomic_bool warned[ARRAY_LEN(deprecated_names)];
	const struct deprecated_name *row = deprecated_find(kind, name);

	if (row == NULL)
		return name;
	if (!atomic_exchange(&warned[row - deprecated_names], true))
		log_warn("name is deprecated: name=%s replacement=%s",
		    row->old_name, row->new_name);
	return str_from_c(row->new_name);
}
