/* Crash-recovery journal of the actuator: one small file per target that records the
 * last applied decision, so that a restart does not apply it again.
 *
 * The file holds one line: the format version 1, then timeline, revision, desired
 * replicas, the dirty flag, the fencing token and the converged flag. */
#include "agent/actuator/internal.h"

#include <inttypes.h>
#include <stdio.h>

enum { JOURNAL_BYTES_MAX = 256 };

void
journal_load(struct managed_target *target, const char *directory)
{
	struct buf path = { 0 }, text = { 0 };
	struct replica_decision applied;
	char hex[SHA256_HEX_SIZE];
	/* Older files lack the last two fields. */
	uint64_t token = 0;
	int dirty, converged = 0;

	if (directory[0] != '\0') {
		sha256_hex(target->key, strlen(target->key), hex);
		buf_printf(&path, "%s/done-%.32s", directory, hex);
		target->journal_path = buf_take(&path);
	}
	if (target->journal_path != NULL &&
	    file_read(target->journal_path, JOURNAL_BYTES_MAX, &text, NULL) == OK &&
	    sscanf(buf_cstr(&text),
		"1 %" SCNu64 " %" SCNu64 " %" SCNu64 " %d %" SCNu64 " %d",
		&applied.timeline, &applied.revision, &applied.desired, &dirty,
		&token, &converged) >= 4) {
		target->applied = applied;
		target->token = token;
		target->dirty = dirty != 0;
		target->applied_here = true;
	}
	drift_reset(&target->drift, converged != 0, clock_mono_ns());
	buf_fini(&text);
}

void
journal_save(const struct managed_target *target)
{
	struct buf text = { 0 };
	struct diag diag = { 0 };

	if (target->journal_path == NULL)
		return;
	buf_printf(&text, "1 %" PRIu64 " %" PRIu64 " %" PRIu64 " %d %" PRIu64 " %d\n",
	    target->applied.timeline, target->applied.revision,
	    target->applied.desired, target->dirty, target->token,
	    target->drift.converged);
	if (file_write_atomic(target->journal_path, text.data, text.len, &diag) != OK)
		log_warn("cannot write the journal, so a restart may repeat the last "
		    "decision: target=%s path=%s error=%s", target->key, diag.file,
		    diag.text);
	buf_fini(&text);
}
