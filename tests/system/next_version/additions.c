/* Makes the simulated next release accept a spec field, a mode and a setting that this version does
 * not have. The linker's --wrap puts these functions in place of the real ones. */
#include "api/row/spec.h"
#include "api/wire/wire.h"
#include "decision/settings/settings.h"

__typeof__(row_enum_parse) __real_row_enum_parse, __wrap_row_enum_parse;
__typeof__(spec_check) __real_spec_check, __wrap_spec_check;
__typeof__(setting_layer_new) __real_setting_layer_new, __wrap_setting_layer_new;

/* Like observe, the new mode does not enforce. */
bool
__wrap_row_enum_parse(enum row_enum_id list, struct str text, int *ret)
{
	if (list == ROW_ENUM_enforcement && str_eq_c(text, "suggest"))
		text = STR("observe");
	return __real_row_enum_parse(list, text, ret);
}

enum err
__wrap_spec_check(enum row_object kind, struct value spec, struct diag *diag)
{
	struct arena *arena = arena_new();
	enum err e;

	if (kind == ROW_TARGET && spec.tag == VALUE_OBJECT) {
		spec = value_object_without(arena, spec, value_string_c("owner"));
		if (value_eq(wire_get(spec, "mode"), value_string_c("suggest")))
			spec = value_object_without(arena, spec, value_string_c("mode"));
	}
	e = __real_spec_check(kind, spec, diag);
	arena_free(arena);
	return e;
}

enum err
__wrap_setting_layer_new(enum row_object kind, struct value map, struct setting_layer **ret,
    struct diag *diag)
{
	struct arena *arena = arena_new();
	enum err e;

	if (kind == ROW_TARGET && map.tag == VALUE_OBJECT)
		map = value_object_without(arena, map, value_string_c("warm_replicas"));
	e = __real_setting_layer_new(kind, map, ret, diag);
	arena_free(arena);
	return e;
}
