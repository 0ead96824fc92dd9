/* A sorted list of circuits that is rebuilt by mark and sweep. */
#include "controller/evaluator/circuit_index.h"

bool
circuit_index_begin(struct circuit_index *index, uint64_t revision, uint64_t timeline)
{
	if (timeline != index->timeline)
		circuit_index_reset(index); /* A restored row may have the same revision. */
	if (index->n_scans != 0 && revision == index->revision)
		return false;
	index->revision = revision;
	index->timeline = timeline;
	index->n_scans++;
	index->sorted.n = 0;
	return true;
}

struct circuit_entry *
circuit_index_add(struct circuit_index *index, struct str key)
{
	struct circuit_entry *entry = map_get(&index->by_key, key);

	if (entry == NULL) {
		entry = mem_zalloc(sizeof(*entry) + key.len + 1);
		entry->key = str_from(memcpy(entry + 1, key.p, key.len), key.len);
		(void)map_put(&index->by_key, entry->key, entry);
	}
	entry->scan = index->n_scans;
	vec_push(&index->sorted, entry);
	return entry;
}

void
circuit_index_end(struct circuit_index *index)
{
	struct map_entry *slot;

	for (size_t i = 0;
	    index->by_key.n != index->sorted.n && (slot = map_next(&index->by_key, &i)) != NULL;)
		if (((struct circuit_entry *)slot->data)->scan != index->n_scans)
			mem_free(map_delete(&index->by_key, slot->key));
}

void
circuit_index_reset(struct circuit_index *index)
{
	index->n_scans++;
	index->sorted.n = 0;
	circuit_index_end(index);
	map_fini(&index->by_key);
	vec_fini(&index->sorted);
	*index = (struct circuit_index){ 0 };
}
