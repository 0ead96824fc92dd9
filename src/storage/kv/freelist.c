/* Defragments LMDB's free list, so that commits write contiguous pages.
 *
 * LMDB is copy-on-write and reuses pages from its oldest free-list record, so
 * over time each commit scatters its writes across the file. It merges and
 * sorts those records only when a value needs many contiguous pages. This file
 * therefore periodically reserves such a value and deletes it in the same
 * transaction, which sorts the list without writing the value.
 *
 * If no free run is long enough, the file grows. Once it exceeds a quarter of
 * the map, each growth halves the request, and nothing is requested beyond half
 * of the map. */
#include "storage/kv/internal.h"

enum {
	DEFRAG_COMMITS = 256, /* commits between defragmentations */
	RUN_MAX = 1024, /* largest run requested, in pages */
	RUN_MIN = 16,
	RUN_FOUND = 16, /* successes before the request doubles */
	PAGE_HEAD = 16, /* LMDB page header, in bytes */
};

/* Returns the number of pages to request, or 0 to skip this round. */
static unsigned
run_next(struct store_pages *pages, size_t n_used, size_t n_map)
{
	if (pages->run == 0)
		pages->run = RUN_MAX;
	if (n_used > n_map / 4 && n_used > pages->n_used) {
		pages->run = MAX(pages->run / 2, RUN_MIN);
		pages->n_found = 0;
	} else if (++pages->n_found == RUN_FOUND) {
		pages->run = MIN(pages->run * 2, RUN_MAX);
		pages->n_found = 0;
	}
	pages->n_used = n_used;
	return n_used + pages->run < n_map / 2 ? pages->run : 0;
}

enum err
freelist_defragment(struct store_txn *txn, struct diag *diag)
{
	struct store *store = txn->store;
	MDB_val key = { 3, (void *)(uintptr_t)"run" }, value = { 0 };
	MDB_dbi table = store->env.tables[STORE_META];
	MDB_envinfo info;
	MDB_stat stat;
	unsigned run;
	int rc;

	if (++store->pages.n_commits < DEFRAG_COMMITS)
		return OK;
	store->pages.n_commits = 0;
	mdb_env_info(store->env.env, &info);
	mdb_env_stat(store->env.env, &stat);
	run = run_next(&store->pages, info.me_last_pgno + 1, store->map_bytes / stat.ms_psize);
	if (run == 0)
		return OK;
	value.mv_size = (size_t)run * stat.ms_psize - PAGE_HEAD;
	rc = mdb_put(txn->txn, table, &key, &value, MDB_RESERVE);
	if (rc == 0)
		rc = mdb_del(txn->txn, table, &key, NULL);
	return rc == 0 ? OK : store_failed(diag, "defragment the free list", rc);
}
