/* Locates the layers of an object's settings: the keys in the bundle's
 * data.regent, and the spec's `settings`, which takes precedence. */
#include "decision/settings/internal.h"

enum err
setting_check_misplaced(enum row_object kind, struct value spec, struct diag *diag)
{
	const struct setting_table *table = setting_table(kind);

	for (const struct setting_info *s = table->rows; s < table->rows + table->n; s++) {
		struct str group = setting_group(s);
		struct str name = group.len != 0 ? group : str_from_c(s->name);

		if (spec.tag == VALUE_OBJECT && value_object_get(spec, value_string(name)) != NULL)
			return err_set(diag, ERR_INVAL,
			    "\"" STR_FMT "\" is a setting: move it under \"settings\"",
			    STR_ARG(name));
	}
	return OK;
}

void
setting_keys(struct str key, struct str ret[SETTING_LAYERS])
{
	ptrdiff_t slash = str_find(key, STR("/"), 0);
	size_t skip = slash < 0 ? 0 : (size_t)slash + 1;

	ret[0] = STR("*");
	ret[1] = str_from(key.p + skip, key.len - skip);
	ret[2] = key;
}
