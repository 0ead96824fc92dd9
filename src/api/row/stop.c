/* Builds and describes the keys of emergency stops. */
#include "api/row/stop.h"

enum { PART_REGION, PART_NAMESPACE, PART_KIND };

/* Returns "" if the key has too few parts. */
static struct str
key_part(struct str key, unsigned index)
{
	ptrdiff_t slash;

	for (; (slash = str_find(key, STR("/"), 0)) >= 0; index--) {
		if (index == 0)
			return str_from(key.p, (size_t)slash);
		key = str_from(key.p + slash + 1, key.len - (size_t)slash - 1);
	}
	return STR("");
}

bool
stop_is_key(struct str key)
{
	return str_ends_with(key, STR("/*"));
}

enum row_object
stop_kind(struct str key)
{
	return str_eq_c(key_part(key, PART_KIND), "circuit") ? ROW_CIRCUIT : ROW_TARGET;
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
	stop_write_key(stop_kind(key), i % 2 != 0 ? key_part(key, PART_REGION) : STR("*"),
	    i / 2 != 0 ? key_part(key, PART_NAMESPACE) : STR("*"), out);
}

/* Returns `prefix` and a part of the key, or "" if that part is "*". */
static const char *
part_text(struct arena *arena, const char *prefix, struct str key, unsigned index)
{
	struct str part = key_part(key, index);

	return str_eq_c(part, "*") ? "" : arena_printf(arena, "%s" STR_FMT, prefix, STR_ARG(part));
}

const char *
stop_scope_text(struct arena *arena, struct str key)
{
	return arena_printf(arena, "all %ss%s%s", row_enum_name(ROW_ENUM_object,
	    (int)stop_kind(key)), part_text(arena, " of namespace ", key, PART_NAMESPACE),
	    part_text(arena, " in region ", key, PART_REGION));
}

const char *
stop_end_command(struct arena *arena, struct str key)
{
	return arena_printf(arena, "regent %s%s%s%s",
	    stop_kind(key) == ROW_CIRCUIT ? "circuit release" : "target resume",
	    str_starts_with(key, STR("*/*/")) ? " --all" : "",
	    part_text(arena, " --region ", key, PART_REGION),
	    part_text(arena, " --namespace ", key, PART_NAMESPACE));
}
