/* The description of a decision that commands, plugins and scale-dir receive. */
#include "agent/actuator/internal.h"

enum { REASON_MAX = 1000 }; /* Bytes of the decision's reason. */

struct value
scale_input(const struct managed_target *target, uint64_t desired, struct arena *arena)
{
	struct str reason = target_row(target)->reason;
	char *time = arena_alloc(arena, RFC3339_MAX);

	reason.len = MIN(reason.len, (size_t)REASON_MAX);
	reason.len = utf8_invalid_at(reason); /* Truncation may have split a UTF-8 sequence. */
	clock_format_rfc3339(clock_wall_ns(), time);
	return wire_object(arena,
	    WIRE_FIELDS(scale, .target = value_string_c(target->key),
		.desired = wire_u64(arena, desired),
		.previous = target->applied.revision != 0 ?
		    wire_u64(arena, target->applied.desired) :
		    VALUE_UNDEF,
		.observed = target_has_count(target) ? wire_u64(arena, target->observed) :
						       VALUE_UNDEF,
		.ready = target_ready_value(target, arena),
		.revision = wire_u64(arena, target->latest.revision),
		.timeline = wire_u64(arena, target->latest.timeline),
		.token = wire_u64(arena, target->fence), .reason = row_text(reason),
		.time = value_string_c(time)));
}

/* Appends DIRECTORY/REGION/NAMESPACE/KIND/NAME.json. Returns false if the key
 * would escape the directory. */
static bool
file_path(const struct managed_target *target, struct buf *path)
{
	const char *directory = target->actuator->runtime->config->scale_directory;

	buf_printf(path, "%s/%s.json", directory, target->key);
	return strstr(buf_cstr(path) + strlen(directory), "/.") == NULL;
}

enum err
scale_input_write(struct managed_target *target, file_written_fn *on_done, struct diag *diag)
{
	struct buf path = { 0 }, text = { 0 };
	struct arena *arena;

	if (!file_path(target, &path)) {
		buf_fini(&path);
		return err_set(diag, ERR_INVAL, "the target's key is not a valid file name");
	}
	target->file_path = buf_take(&path);
	arena = arena_new();
	value_to_json(scale_input(target, target->latest.desired, arena), JSON_COMPACT, &text);
	buf_add_byte(&text, '\n');
	arena_free(arena);
	file_writer_submit(target->actuator->directory_writer,
	    (struct file_write){ .path = target->file_path,
		.mode = FILE_WRITE_WITH_PARENTS,
		.content = text,
		.until_ns = target->lease_until_ns,
		.done = on_done,
		.owner = target });
	return OK;
}
