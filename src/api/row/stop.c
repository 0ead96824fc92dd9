/* Builds and describes the keys of emergency stops. */
#include "api/row/stop.h"

#include "base/region_key.h"

bool
stop_is_key(struct str key)
{
	return str_ends_with(key, STR("/*"));
}

enum row_object
stop_kind(struct str key)
{
	struct str kind = region_key_region(region_key_name(region_key_name(key)));

	return str_eq_c(kind, "circuit") ? ROW_CIRCUIT : ROW_TARGET;
}

void
stop_write_key(enum row_object kind, struct str region, struct str space, struct buf *out)
{
	buf_add_str(out, region);
	buf_add_byte(out, '/');
	buf_add_str(out, space);
	buf_add_c(out, kind == ROW_CIRCUIT ? "/circuit/*" : "/*/*");
}

void
stop_write_covering_key(struct str key, unsigned i, struct buf *out)
{
	stop_write_key(stop_kind(key), i % 2 != 0 ? region_key_region(key) : STR("*"),
	    i / 2 != 0 ? region_key_namespace(key) : STR("*"), out);
}

/* Returns `prefix` and a part of a key, or "" if that part is "*". */
static const char *
part_text(struct arena *arena, const char *prefix, struct str part)
{
	return str_eq_c(part, "*") ? "" : arena_printf(arena, "%s" STR_FMT, prefix, STR_ARG(part));
}

const char *
stop_scope_text(struct arena *arena, struct str key)
{
	return arena_printf(arena, "all %ss%s%s",
	    row_enum_name(ROW_ENUM_object, (int)stop_kind(key)),
	    part_text(arena, " of namespace ", region_key_namespace(key)),
	    part_text(arena, " in region ", region_key_region(key)));
}

const char *
stop_end_command(struct arena *arena, struct str key)
{
	return arena_printf(arena, "regent %s%s%s%s",
	    stop_kind(key) == ROW_CIRCUIT ? "circuit release" : "target release",
	    str_starts_with(key, STR("*/*/")) ? " --all" : "",
	    part_text(arena, " --region ", region_key_region(key)),
	    part_text(arena, " --namespace ", region_key_namespace(key)));
}
