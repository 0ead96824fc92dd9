/* Locates the layers of an object's settings: the keys in the bundle's
 * data.regent, and the spec, which takes precedence. */
#include "decision/internal.h"

/* Settings that may appear directly in a circuit's spec. */
static const char *const spec_settings[] = { "window", "min_volume",
	"open_duration", "max_open_duration", "probes", "strategy", "error_percent" };

enum err
setting_layer_from_spec(enum row_object kind, struct value spec,
    struct value settings, struct setting_layer **ret, struct diag *diag)
{
	struct value_pair pairs[ARRAY_LEN(spec_settings)];
	struct arena *arena;
	struct value map;
	size_t i, n = 0;
	enum err e;

	for (i = 0; kind == ROW_CIRCUIT && i < ARRAY_LEN(spec_settings); i++) {
		const struct value *found = value_object_find(spec,
		    spec_settings[i]);

		if (found != NULL && found->tag != VALUE_NULL)
			pairs[n++] = (struct value_pair){
				value_string_c(spec_settings[i]), *found };
	}
	*ret = NULL;
	if (n == 0)
		return !value_defined(settings) ? OK :
		    setting_layer_new(kind, settings, ret, diag);
	map = value_object_from(pairs, n);
	if (value_defined(settings) && settings.tag != VALUE_OBJECT)
		return setting_layer_new(kind, settings, ret, diag);
	arena = arena_new();
	if (value_defined(settings))
		map = value_merge(arena, settings, map);
	e = setting_layer_new(kind, map, ret, diag);
	arena_free(arena);
	return e;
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
