/* Crash-recovery journal of the actuator: one small file per target that records the
 * last applied decision, so that a restart does not apply it again.
 *
 * The file holds one line: the format version 1, then timeline, revision, desired
 * replicas, the dirty flag, the lease's token, the converged flag and the fencing token.
 *
 * With Kubernetes the file only has to survive a crash of the process. Scaling is
 * idempotent and always observed there, so thousands of fsyncs would buy nothing. */
#include "agent/actuator/internal.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

enum { JOURNAL_BYTES_MAX = 256 };

void
journal_load(struct managed_target *target, const char *directory)
{
	struct buf path = { 0 }, text = { 0 };
	struct replica_decision applied;
	char hex[SHA256_HEX_SIZE];
	/* Older files lack the last fields. */
	uint64_t token = 0, fence = 0;
	int dirty, converged = 0;

	target->journal_durable = !target->actuator->runtime->config->kubernetes;
	if (directory[0] != '\0') {
		sha256_hex(target->key, strlen(target->key), hex);
		buf_printf(&path, "%s/done-%.32s", directory, hex);
		target->journal_path = buf_take(&path);
	}
	if (target->journal_path != NULL &&
	    file_read(target->journal_path, JOURNAL_BYTES_MAX, &text, NULL) == OK &&
	    sscanf(buf_cstr(&text),
		"1 %" SCNu64 " %" SCNu64 " %" SCNu64 " %d %" SCNu64 " %d %" SCNu64,
		&applied.timeline, &applied.revision, &applied.desired, &dirty,
		&token, &converged, &fence) >= 4) {
		target->applied = applied;
		target->token = token;
		target->fence = fence;
		target->dirty = dirty != 0;
		target->applied_here = true;
	}
	drift_reset(&target->drift, converged != 0, clock_mono_ns());
	buf_fini(&text);
}

/* Replaces the first line with one write. What follows that line is never read. */
static enum err
write_unsynced(const char *path, struct str line, struct diag *diag)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
	enum err e;

	if (fd < 0)
		return err_errno(diag, "open");
	e = file_write_all(fd, line.p, line.len, diag);
	IGNORE_RESULT(close(fd));
	return e;
}

void
journal_remove(const struct managed_target *target)
{
	if (target->journal_path != NULL && !target->journal_durable)
		IGNORE_RESULT(unlink(target->journal_path));
}

void
journal_save(const struct managed_target *target)
{
	struct buf text = { 0 };
	struct diag diag = { 0 };

	if (target->journal_path == NULL)
		return;
	buf_printf(&text,
	    "1 %" PRIu64 " %" PRIu64 " %" PRIu64 " %d %" PRIu64 " %d %" PRIu64 "\n",
	    target->applied.timeline, target->applied.revision,
	    target->applied.desired, target->dirty, target->token,
	    target->drift.converged, target->fence);
	if ((target->journal_durable ?
	    file_write_atomic(target->journal_path, text.data, text.len, &diag) :
	    write_unsynced(target->journal_path, buf_str(&text), &diag)) != OK)
		log_warn("cannot write the journal, so a restart may repeat the last "
		    "decision: target=%s path=%s error=%s", target->key,
		    target->journal_path, diag.text);
	buf_fini(&text);
}
