/* Free pages that lie together.
 *
 * A commit writes every page that it touched to a new place. LMDB takes those
 * places from the oldest record of its free list, so that after a while they
 * lie all over the file, and a disk that writes one place after another needs
 * as many turns as there are pages. LMDB joins and sorts the records only when
 * a value needs many pages that lie together. So now and then we put such a
 * value and delete it in the same transaction: nothing of it is written, the
 * list is in order, and the next commits write most of their pages in a few
 * pieces.
 *
 * Where no such run is free the file grows by one. That is welcome while the
 * file is small beside its map; later we ask for less each time that it grew,
 * and never beyond half of the map, where ordinary writes have precedence. */
#include "storage/kv/internal.h"

enum {
	GATHER_COMMITS = 256, /* from one time to the next */
	RUN_MAX = 1024, /* pages asked for */
	RUN_MIN = 16,
	RUN_FOUND = 16, /* times found before more is asked for */
	PAGE_HEAD = 16, /* bytes of a page that are not the value's */
};

/* How many pages to ask for now, 0 for none. */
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
gather_pages(struct store_txn *txn, struct diag *diag)
{
	struct store *store = txn->store;
	MDB_val key = { 3, (void *)(uintptr_t) "run" }, value = { 0 };
	MDB_dbi table = store->env.tables[STORE_META];
	MDB_envinfo info;
	MDB_stat stat;
	unsigned run;
	int rc;

	if (++store->pages.n_commits < GATHER_COMMITS)
		return OK;
	store->pages.n_commits = 0;
	mdb_env_info(store->env.env, &info);
	mdb_env_stat(store->env.env, &stat);
	run = run_next(&store->pages, info.me_last_pgno + 1,
	    info.me_mapsize / stat.ms_psize);
	if (run == 0)
		return OK;
	value.mv_size = (size_t)run * stat.ms_psize - PAGE_HEAD;
	rc = mdb_put(txn->txn, table, &key, &value, MDB_RESERVE);
	if (rc == 0)
		rc = mdb_del(txn->txn, table, &key, NULL);
	return rc == 0 ? OK : store_failed(diag, "gather free pages", rc);
}
