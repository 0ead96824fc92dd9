/* Crash-recovery journal of the actuator: one small file per target that records the
 * last applied decision, so that a restart does not apply it again.
 *
 * The file holds one line: the format version 1, then timeline, revision, desired
 * replicas, the dirty flag, the lease's token, the converged flag and the fencing token.
 * What follows that line is ignored. The files are read at the start and written in the
 * background, and a target that is assigned later gets its line from memory. */
#include "agent/actuator/backend.h"

#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>

#include "base/limit_events.h"

#define PREFIX "done-"

enum {
	JOURNAL_BYTES_MAX = 256,
	NAME_DIGITS = 32,
	LINES_MAX = 2 * STATE_CACHE_ROWS_MAX, /* In memory. The oldest is dropped. */
};

/* Stores the path and the line in one allocation, each with its terminator. */
static void
remember(struct actuator *actuator, const char *path, struct str line)
{
	struct map *lines = &actuator->journal_lines;
	struct buf entry = { 0 };
	char *owned;

	mem_free(map_delete(lines, str_from_c(path)));
	if (lines->n == LINES_MAX) {
		limit_reached(LIMIT_ID_JOURNAL);
		mem_free(map_delete(lines, map_next(lines, &(size_t){ 0 })->key));
	}
	buf_add(&entry, path, strlen(path) + 1);
	buf_add_str(&entry, line);
	owned = mem_memdup0(entry.data, entry.len);
	(void)map_put(lines, str_from_c(owned), owned);
	buf_fini(&entry);
}

void
journal_open(struct actuator *actuator)
{
	const char *directory = actuator->runtime->config->data_dir;
	DIR *dir = directory[0] == '\0' ? NULL : opendir(directory);
	struct buf path = { 0 }, text = { 0 };
	const struct dirent *entry;

	if (dir == NULL)
		return;
	while ((entry = readdir(dir)) != NULL) {
		if (!str_starts_with(str_from_c(entry->d_name), STR(PREFIX)) ||
		    strlen(entry->d_name) != strlen(PREFIX) + NAME_DIGITS)
			continue;
		buf_clear(&path);
		buf_clear(&text);
		buf_printf(&path, "%s/%s", directory, entry->d_name);
		if (file_read_regular(buf_cstr(&path), JOURNAL_BYTES_MAX, &text, NULL) == OK)
			remember(actuator, buf_cstr(&path), buf_str(&text));
	}
	closedir(dir);
	buf_fini(&path);
	buf_fini(&text);
}

void
journal_close(struct actuator *actuator)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&actuator->journal_lines, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&actuator->journal_lines);
}

void
journal_load(struct managed_target *target, const char *directory)
{
	struct buf path = { 0 };
	struct replica_decision applied;
	char hex[SHA256_HEX_SIZE];
	const char *entry = NULL;
	uint64_t token, fence;
	int dirty, converged = 0;

	if (directory[0] != '\0') {
		sha256_hex(target->key, strlen(target->key), hex);
		buf_printf(&path, "%s/" PREFIX "%.*s", directory, NAME_DIGITS, hex);
		entry = map_get(&target->actuator->journal_lines, buf_str(&path));
		target->journal_path = buf_take(&path);
	}
	if (entry != NULL &&
	    sscanf(entry + strlen(entry) + 1,
		"1 %" SCNu64 " %" SCNu64 " %" SCNu64 " %d %" SCNu64 " %d %" SCNu64,
		&applied.timeline, &applied.revision, &applied.desired, &dirty, &token, &converged,
		&fence) == 7) {
		target->applied = applied;
		target->token = token;
		target->fence = fence;
		target->dirty = dirty != 0;
		target->applied_here = true;
	}
	drift_reset(&target->drift, converged != 0, clock_mono_ns());
}

void
journal_remove(const struct managed_target *target)
{
	struct actuator *actuator = target->actuator;

	if (target->journal_path == NULL || !target->backend->volatile_journal)
		return;
	mem_free(map_delete(&actuator->journal_lines, str_from_c(target->journal_path)));
	file_writer_submit(actuator->journal_writer,
	    (struct file_write){ .path = target->journal_path, .mode = FILE_WRITE_REMOVE });
}

static void
on_written(void *owner, const struct diag *error)
{
	struct managed_target *target = owner;

	if (error != NULL)
		log_warn("cannot write the journal, so a restart may repeat the last decision: "
			 "target=%s path=%s error=%s",
		    target->key, target->journal_path, error->text);
	if (target->run == RUN_JOURNALING && !journal_is_pending(target))
		net_timer_start(target->retry, 0, 0);
}

void
journal_save(struct managed_target *target)
{
	struct buf text = { 0 };

	if (target->journal_path == NULL)
		return;
	buf_printf(&text, "1 %" PRIu64 " %" PRIu64 " %" PRIu64 " %d %" PRIu64 " %d %" PRIu64 "\n",
	    target->applied.timeline, target->applied.revision, target->applied.desired,
	    target->dirty, target->token, target->drift.converged, target->fence);
	remember(target->actuator, target->journal_path, buf_str(&text));
	file_writer_submit(target->actuator->journal_writer,
	    (struct file_write){ .path = target->journal_path,
		.content = text,
		.done = on_written,
		.owner = target,
		.mode = target->backend->volatile_journal ? FILE_WRITE_UNSYNCED :
							    FILE_WRITE_ATOMIC });
}

bool
journal_is_pending(const struct managed_target *target)
{
	return target->journal_path != NULL &&
	    file_writer_is_pending(target->actuator->journal_writer, target->journal_path);
}

void
journal_detach(const struct managed_target *target)
{
	if (target->journal_path != NULL)
		file_writer_detach(target->actuator->journal_writer, target->journal_path);
}
