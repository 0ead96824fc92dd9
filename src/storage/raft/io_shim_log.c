/* Read-only access to libraft's in-memory log and snapshot state. */
#include "storage/raft/io_shim.h"

const struct raft_entry *
shim_entry_at(const struct raft *raft, raft_index index)
{
	const struct raft_log *log = libraft_log(raft);
	size_t n;

	if (index <= log->offset || log->size == 0)
		return NULL;
	n = log->front <= log->back ? log->back - log->front : log->size - log->front + log->back;
	if (index - log->offset > n)
		return NULL;
	return &log->entries[(log->front + (index - log->offset - 1)) % log->size];
}

raft_term
shim_term_at(const struct raft *raft, raft_index index)
{
	const struct raft_entry *entry;

	if (index == 0)
		return 0;
	if (index == libraft_log(raft)->snapshot.last_index)
		return libraft_log(raft)->snapshot.last_term;
	entry = shim_entry_at(raft, index);
	return entry == NULL ? 0 : entry->term;
}

raft_index
shim_first_conflict(const struct raft *raft, const struct raft_append_entries *append)
{
	for (unsigned i = 0; i <= append->n_entries; i++) {
		raft_index index = append->prev_log_index + i;
		raft_term term = shim_term_at(raft, index);

		if (term == 0 && index != 0)
			return 0;
		if (term != (i == 0 ? append->prev_log_term : append->entries[i - 1].term))
			return index;
	}
	return 0;
}
