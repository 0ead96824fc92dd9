/* LMDB environment, transactions and row operations.
 *
 * DIR/lock excludes other processes, DIR/db is the environment, and DIR/db.new
 * exists only while the first start or a restore builds one.
 *
 * DUPSORT and WRITEMAP are avoided, because the bugs of LMDB 0.9 are in its
 * less used features. A commit syncs its data pages but not its meta page
 * (MDB_NOMETASYNC); store_sync() does that later, since the Raft log already
 * holds the entry. A power failure can undo the last commit but never tear it.
 * The map is preallocated, so a full disk is detected at startup rather than in
 * a commit. A growable store maps more address space than it allocates, so that
 * growing needs no remapping, and a write beyond the allocation extends the file. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/limit_events.h"
#include "storage/kv/internal.h"

/* The address space of a growable store. The restore of a backup holds the old state, the
 * upload and the new state at once, which is nearly the default map. Fragmentation adds to
 * that, and a full map would stop every member. */
#define ADDRESS_SPACE ((uint64_t)STORE_MAP_DEFAULT * (sizeof(size_t) > 4 ? 8 : 1))

static const char *const table_names[STORE__COUNT] = {
#define X(ident, name, key, action) [STORE_##ident] = name,
#include "storage/kv/table.def"
#undef X
};

const char *
store_table_name(enum store_table table)
{
	assert((unsigned)table < STORE__COUNT);
	return table_names[table];
}

enum err
store_failed(struct diag *diag, const char *action, int rc)
{
	bool damaged = rc == MDB_INVALID || rc == MDB_CORRUPTED || rc == MDB_PAGE_NOTFOUND;

	return err_set(diag, damaged ? ERR_CORRUPT : ERR_IO, "store: cannot %s: %s", action,
	    mdb_strerror(rc));
}

enum err
store_read_failed(const struct store *store, enum store_table table, int rc, struct diag *diag)
{
	struct diag damage = { 0 };

	if (store_failed(diag, "read", rc) != ERR_CORRUPT)
		return ERR_IO;
	err_set(&damage, ERR_CORRUPT, "table %s has a damaged row or page", table_names[table]);
	if (store->options.on_damage != NULL)
		store->options.on_damage(damage.text, store->options.data);
	return err_set(diag, ERR_CORRUPT, "%s", damage.text);
}

/* Environment */

/* Adds all rows of a table to `sum`. Returns an LMDB result code. */
static int
sum_table(MDB_txn *txn, const struct store_env *env, enum store_table table,
    struct store_stamp *sum)
{
	struct buf scratch = { 0 };
	MDB_cursor *cursor;
	MDB_val key, value;
	int rc = mdb_cursor_open(txn, env->tables[table], &cursor);

	if (rc != 0)
		return rc;
	while ((rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) == 0 &&
	    (rc = stored_row_verify(table, &key, &value)) == 0)
		stamp_add(sum, table, str_from(key.mv_data, key.mv_size),
		    str_from(value.mv_data, value.mv_size), &scratch);
	mdb_cursor_close(cursor);
	buf_fini(&scratch);
	return rc == MDB_NOTFOUND ? 0 : rc;
}

/* Validates the stamp, or writes the first one. */
static enum err
env_stamp(MDB_txn *txn, const struct store_env *env, struct diag *diag)
{
	MDB_val key = { 5, (void *)(uintptr_t)"stamp" }, value;
	struct store_stamp stamp = { 0 };
	int rc = mdb_get(txn, env->tables[STORE_META], &key, &value);

	if (rc == MDB_NOTFOUND)
		return stamp_write(txn, env, &stamp, diag);
	if (rc == 0)
		rc = stored_row_verify(STORE_META, &key, &value);
	if (rc != 0)
		return store_failed(diag, "read the stamp", rc);
	return stamp_decode(str_from(value.mv_data, value.mv_size), &stamp, diag);
}

static enum err
env_tables(struct store_env *env, struct diag *diag)
{
	MDB_txn *txn;
	enum err e;
	int rc;

	rc = mdb_txn_begin(env->env, NULL, 0, &txn);
	if (rc != 0)
		return store_failed(diag, "begin", rc);
	for (int i = 0; rc == 0 && i < STORE__COUNT; i++)
		rc = mdb_dbi_open(txn, table_names[i], MDB_CREATE, &env->tables[i]);
	e = rc == 0 ? env_stamp(txn, env, diag) : OK;
	if (rc == 0 && e == OK)
		rc = sum_table(txn, env, STORE_DEDUP, &env->dedup.committed);
	if (rc != 0)
		e = store_failed(diag, "open the tables", rc);
	if (e != OK) {
		mdb_txn_abort(txn);
		return e;
	}
	rc = mdb_txn_commit(txn);
	return rc == 0 ? OK : store_failed(diag, "create the tables", rc);
}

/* Preallocates the whole map, so that writes cannot run out of disk space. */
static enum err
env_allocate(MDB_env *env, uint64_t map_bytes, struct diag *diag)
{
	mdb_filehandle_t fd;
	int rc;

	rc = mdb_env_get_fd(env, &fd);
	if (rc != 0)
		return store_failed(diag, "get the database file descriptor", rc);
	do
		rc = posix_fallocate(fd, 0, (off_t)map_bytes);
	while (rc == EINTR);
	if (rc == 0 && fsync(fd) != 0)
		rc = errno;
	if (rc != 0)
		return err_set(diag, ERR_IO, "store: cannot allocate %llu bytes for the map: %s",
		    (unsigned long long)map_bytes, strerror(rc));
	return OK;
}

enum err
env_open(const char *path, const struct store_options *options, struct store_env *ret_env,
    struct diag *diag)
{
	/* Readahead fills the page cache with large folios, which the kernel marks
	 * dirty as a whole when one of their pages is written. LMDB 0.9 ignores
	 * MDB_NOMETASYNC as a flag of a transaction. */
	unsigned flags = MDB_NOTLS | MDB_NORDAHEAD | MDB_NOMETASYNC |
	    (options->no_sync ? MDB_NOSYNC : 0);
	struct store_env env = { 0 };
	enum err e = OK;
	int rc;

	if (mkdir(path, 0700) != 0 && errno != EEXIST)
		return err_errno(diag, path);
	rc = mdb_env_create(&env.env);
	if (rc != 0)
		return store_failed(diag, "begin", rc);
	rc = mdb_env_set_maxdbs(env.env, STORE__COUNT);
	if (rc == 0)
		rc = mdb_env_set_mapsize(env.env,
		    MAX(options->map_bytes, options->growable ? ADDRESS_SPACE : 0));
	if (rc == 0)
		rc = mdb_env_open(env.env, path, flags, 0600);
	if (rc != 0)
		e = store_failed(diag, "open", rc);
	if (e == OK && !options->sparse)
		e = env_allocate(env.env, options->map_bytes, diag);
	if (e == OK)
		e = env_tables(&env, diag);
	if (e != OK) {
		env_close(&env);
		return e;
	}
	*ret_env = env;
	return OK;
}

enum err
env_sync(const struct store_env *env, const struct store_options *options, struct diag *diag)
{
	int rc = options->no_sync ? 0 : mdb_env_sync(env->env, 1);

	return rc == 0 ? OK : store_failed(diag, "sync", rc);
}

void
env_close(struct store_env *env)
{
	if (env->env != NULL)
		mdb_env_close(env->env);
	env->env = NULL;
}

/* Store */

static char *
path_join(const char *dir, const char *name)
{
	struct buf path = { 0 };

	buf_printf(&path, "%s/%s", dir, name);
	return buf_take(&path);
}

/* Locks the directory. flock() also stops this process from opening the
 * environment twice, which LMDB does not support. */
static enum err
acquire_lock(struct store *store, struct diag *diag)
{
	char *path = path_join(store->dir, "lock");
	enum err e = OK;

	store->lock_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	if (store->lock_fd < 0)
		e = err_errno(diag, path);
	else if (flock(store->lock_fd, LOCK_EX | LOCK_NB) != 0)
		e = err_set(diag, ERR_EXISTS, "%s is in use by another process", store->dir);
	mem_free(path);
	return e;
}

/* Creates an empty environment, unless there is one. LMDB does not sync the first pages of a new
 * file, so after a power loss it could be too damaged to open. It therefore gets its name last. */
static enum err
create_env(struct store *store, struct diag *diag)
{
	struct store_options options = store->options;
	char *path = path_join(store->db, "data.mdb");
	bool exists = access(path, F_OK) == 0 || errno != ENOENT;
	struct store_env env = { 0 };
	enum err e;

	mem_free(path);
	if (exists)
		return OK;
	options.sparse = true; /* It is allocated when it is opened. */
	e = env_open(store->next, &options, &env, diag);
	if (e == OK)
		e = env_sync(&env, &options, diag);
	env_close(&env);
	if (e == OK)
		e = file_make_dirs(store->db, diag);
	return e == OK ? env_adopt_next(store, diag) : e;
}

enum err
env_adopt_next(const struct store *store, struct diag *diag)
{
	char *from = path_join(store->next, "data.mdb"), *to = path_join(store->db, "data.mdb");
	enum err e = rename(from, to) == 0 ? OK : err_errno(diag, from);

	mem_free(from);
	mem_free(to);
	if (e == OK)
		e = file_sync_dir(store->db, diag);
	return e == OK ? file_remove_tree(store->next, diag) : e;
}

enum err
store_open(const char *dir, const struct store_options *options, struct store **ret_store,
    struct diag *diag)
{
	struct store *store = mem_zalloc(sizeof(*store));
	MDB_envinfo info;
	enum err e;

	store->options = options == NULL ? (struct store_options){ 0 } : *options;
	if (store->options.map_bytes == 0)
		store->options.map_bytes = STORE_MAP_DEFAULT;
	store->options.map_bytes = MAX(store->options.map_bytes, (uint64_t)STORE_MAP_MIN);
	store->lock_fd = -1;
	store->dir = mem_strdup(dir);
	store->db = path_join(dir, "db");
	store->next = path_join(dir, "db.new");
	pthread_mutex_init(&store->mutex, NULL);
	pthread_cond_init(&store->changed, NULL);

	e = file_make_dirs(dir, diag);
	if (e == OK)
		e = acquire_lock(store, diag);
	/* A leftover environment was never renamed and may be incomplete. */
	if (e == OK)
		e = file_remove_tree(store->next, diag);
	if (e == OK)
		e = create_env(store, diag);
	if (e == OK)
		e = env_open(store->db, &store->options, &store->env, diag);
	if (e == OK)
		e = file_sync_dir(store->db, diag);
	if (e == OK)
		e = file_sync_dir(dir, diag);
	if (e != OK) {
		store_close(store);
		return e;
	}
	/* LMDB enlarges the map if the existing data does not fit. */
	mdb_env_info(store->env.env, &info);
	if (!store->options.growable)
		store->options.map_bytes = info.me_mapsize;
	store->map_bytes = store->options.map_bytes;
	*ret_store = store;
	return OK;
}

void
store_close(struct store *store)
{
	if (store == NULL)
		return;
	assert(store->n_views == 0);
	env_close(&store->env);
	if (store->lock_fd >= 0)
		close(store->lock_fd);
	pthread_cond_destroy(&store->changed);
	pthread_mutex_destroy(&store->mutex);
	mem_free(store->dir);
	mem_free(store->db);
	mem_free(store->next);
	mem_free(store);
}

enum err
store_set_aside(const char *dir, struct diag *diag)
{
	char *from = path_join(dir, "db/data.mdb"), *to = path_join(dir, "damaged.mdb");
	enum err e = rename(from, to) == 0 ? OK : err_errno(diag, from);

	mem_free(from);
	mem_free(to);
	return e;
}

/* Transactions */

/* Begins the LMDB transaction and selects the dedup sum of the state that it
 * sees. Returns an LMDB result code. */
static int
txn_begin_lmdb(struct store_txn *txn)
{
	struct store *store = txn->store;
	const struct dedup_sums *sums = &store->env.dedup;
	int rc;

	if (store->env.env == NULL)
		return MDB_PANIC; /* A restore has failed after closing the old file. */
	if (txn->write) {
		/* Only this thread changes the sums, so it needs no lock. */
		txn->dedup = sums->committed;
		return mdb_txn_begin(store->env.env, NULL, 0, &txn->txn);
	}
	pthread_mutex_lock(&store->mutex);
	rc = mdb_txn_begin(store->env.env, NULL, MDB_RDONLY, &txn->txn);
	if (rc == 0)
		txn->dedup = mdb_txn_id(txn->txn) == sums->pending_id ? sums->pending :
									sums->committed;
	pthread_mutex_unlock(&store->mutex);
	return rc;
}

/* Commits the LMDB transaction and publishes its dedup sum, without blocking
 * views during the disk write. Returns an LMDB result code. */
static int
txn_commit_lmdb(struct store_txn *txn)
{
	struct store *store = txn->store;
	struct dedup_sums *sums = &store->env.dedup;
	int rc;

	pthread_mutex_lock(&store->mutex);
	sums->pending = txn->dedup;
	sums->pending_id = mdb_txn_id(txn->txn);
	pthread_mutex_unlock(&store->mutex);
	rc = mdb_txn_commit(txn->txn);
	pthread_mutex_lock(&store->mutex);
	if (rc == 0)
		sums->committed = sums->pending;
	sums->pending_id = 0;
	pthread_mutex_unlock(&store->mutex);
	return rc;
}

static enum err
txn_begin(struct store *store, bool write, struct store_txn **ret_txn, struct diag *diag)
{
	MDB_val key = { 5, (void *)(uintptr_t)"stamp" }, value;
	struct store_txn *txn = mem_zalloc(sizeof(*txn));
	enum err e;
	int rc;

	txn->store = store;
	txn->write = write;
	rc = txn_begin_lmdb(txn);
	if (rc != 0) {
		mem_free(txn);
		return store_failed(diag, "begin", rc);
	}
	rc = stored_row_get(txn->txn, &store->env, STORE_META, key, &value);
	if (rc != 0)
		e = store_read_failed(store, STORE_META, rc, diag);
	else
		e = stamp_decode(str_from(value.mv_data, value.mv_size), &txn->stamp, diag);
	if (e != OK) {
		mdb_txn_abort(txn->txn);
		mem_free(txn);
		return e;
	}
	*ret_txn = txn;
	return OK;
}

bool
store_is_low_on_space(struct store *store)
{
	uint64_t used, map;

	store_usage(store, &used, &map);
	return used > map / 2;
}

void
views_pause(struct store *store)
{
	pthread_mutex_lock(&store->mutex);
	store->stopped = true;
	while (store->n_views > 0)
		pthread_cond_wait(&store->changed, &store->mutex);
	pthread_mutex_unlock(&store->mutex);
}

void
views_resume(struct store *store)
{
	pthread_mutex_lock(&store->mutex);
	store->stopped = false;
	pthread_cond_broadcast(&store->changed);
	pthread_mutex_unlock(&store->mutex);
}

enum err
store_begin(struct store *store, struct store_txn **ret_txn, struct diag *diag)
{
	enum err e;

	if (!store_is_low_on_space(store))
		return txn_begin(store, true, ret_txn, diag);
	/* LMDB cannot reuse pages that a view may read, nor those freed by the
	 * latest commit. An empty commit with no views open releases both. */
	views_pause(store);
	e = txn_begin(store, true, ret_txn, diag);
	if (e == OK)
		e = store_commit(*ret_txn, (*ret_txn)->stamp.index, (*ret_txn)->stamp.term, diag);
	views_resume(store);
	return e == OK ? txn_begin(store, true, ret_txn, diag) : e;
}

void
progress_set(struct store *store, struct store_progress progress)
{
	pthread_mutex_lock(&store->mutex);
	store->progress = progress;
	pthread_mutex_unlock(&store->mutex);
}

void
store_set_progress(struct store_txn *txn, struct store_progress progress)
{
	assert(txn->write);
	progress_set(txn->store, progress);
}

struct store_progress
store_progress(struct store *store)
{
	struct store_progress progress;

	pthread_mutex_lock(&store->mutex);
	progress = store->progress;
	pthread_mutex_unlock(&store->mutex);
	return progress;
}

static void
txn_free(struct store_txn *txn)
{
	if (txn->write)
		progress_set(txn->store, (struct store_progress){ STORE_JOB_NONE });
	buf_fini(&txn->scratch);
	mem_free(txn);
}

enum err
store_commit(struct store_txn *txn, uint64_t index, uint64_t term, struct diag *diag)
{
	enum err e;
	int rc;

	assert(txn->write);
	txn->stamp.index = index;
	txn->stamp.term = term;
	e = stamp_write(txn->txn, &txn->store->env, &txn->stamp, diag);
	if (e == OK)
		e = freelist_defragment(txn, diag);
	if (e != OK) {
		store_abort(txn);
		return e;
	}
	rc = txn_commit_lmdb(txn);
	txn_free(txn);
	return rc == 0 ? OK : store_failed(diag, "commit", rc);
}

enum err
store_sync(struct store *store, struct diag *diag)
{
	return env_sync(&store->env, &store->options, diag);
}

static void
view_release(struct store *store)
{
	pthread_mutex_lock(&store->mutex);
	store->n_views--;
	pthread_cond_broadcast(&store->changed);
	pthread_mutex_unlock(&store->mutex);
}

enum err
store_view(struct store *store, struct store_txn **ret_view, struct diag *diag)
{
	bool full;
	enum err e;

	pthread_mutex_lock(&store->mutex);
	while (store->stopped)
		pthread_cond_wait(&store->changed, &store->mutex);
	full = store->n_views >= STORE_VIEWS_MAX;
	if (!full)
		store->n_views++;
	pthread_mutex_unlock(&store->mutex);
	if (full) {
		limit_reached(LIMIT_ID_VIEWS);
		return err_set(diag, ERR_BUSY, "store: more than %d concurrent views",
		    STORE_VIEWS_MAX);
	}
	e = txn_begin(store, false, ret_view, diag);
	if (e != OK)
		view_release(store);
	return e;
}

void
store_abort(struct store_txn *txn)
{
	if (txn == NULL)
		return;
	mdb_txn_abort(txn->txn);
	if (!txn->write)
		view_release(txn->store);
	txn_free(txn);
}

const struct store_stamp *
store_stamp(const struct store_txn *txn)
{
	return &txn->stamp;
}

uint64_t
store_map_bytes(const struct store *store)
{
	return store->map_bytes;
}

uint64_t
store_file_bytes(const struct store *store)
{
	mdb_filehandle_t fd;
	struct stat st;

	return mdb_env_get_fd(store->env.env, &fd) == 0 && fstat(fd, &st) == 0 ?
	    (uint64_t)st.st_size :
	    0;
}

/* On a tight disk, the Raft log needs the space more than unused pages do. */
void
store_extend_file(struct store *store)
{
	uint64_t size = store_file_bytes(store), wanted = store->map_bytes;
	mdb_filehandle_t fd;
	struct statvfs disk;

	if (size == 0 || size >= wanted || wanted == store->options.map_bytes ||
	    mdb_env_get_fd(store->env.env, &fd) != 0)
		return;
	if (store->options.sparse || fstatvfs(fd, &disk) != 0 ||
	    (uint64_t)disk.f_bavail * disk.f_frsize / 2 < wanted - size ||
	    env_allocate(store->env.env, wanted, NULL) != OK)
		IGNORE_RESULT(ftruncate(fd, (off_t)wanted));
}

bool
store_grow(struct store *store, uint64_t map_bytes)
{
	map_bytes = MIN(map_bytes, (uint64_t)STORE_MAP_DEFAULT);
	if (!store->options.growable || map_bytes <= store->map_bytes)
		return false;
	store->map_bytes = map_bytes;
	store_extend_file(store);
	return true;
}

void
store_usage(struct store *store, uint64_t *ret_used, uint64_t *ret_map)
{
	MDB_envinfo info;
	MDB_stat stat;

	mdb_env_info(store->env.env, &info);
	mdb_env_stat(store->env.env, &stat);
	*ret_used = (uint64_t)(info.me_last_pgno + 1) * stat.ms_psize;
	*ret_map = store->map_bytes;
}

/* Rows */

static enum err
bad_key(enum store_table table, struct diag *diag)
{
	return err_set(diag, ERR_LIMIT,
	    "a key of table %s is longer than %d bytes or contains a NUL", table_names[table],
	    STORE_KEY_MAX);
}

static MDB_val
key_val(const struct store_key *key)
{
	return (MDB_val){ key->len, (void *)(uintptr_t)key->bytes };
}

static struct str
key_str(const struct store_key *key)
{
	return str_from((const char *)key->bytes, key->len);
}

static void
account_add(struct store_txn *txn, enum store_table table, struct str key, struct str value)
{
	stamp_add(&txn->stamp, table, key, value, &txn->scratch);
	if (table == STORE_DEDUP)
		stamp_add(&txn->dedup, table, key, value, &txn->scratch);
}

static void
account_remove(struct store_txn *txn, enum store_table table, struct str key, struct str value)
{
	stamp_remove(&txn->stamp, table, key, value, &txn->scratch);
	if (table == STORE_DEDUP)
		stamp_remove(&txn->dedup, table, key, value, &txn->scratch);
}

enum err
store_get(struct store_txn *txn, enum store_table table, const struct store_key *key,
    struct str *ret_value, struct diag *diag)
{
	MDB_val k = key_val(key), v;
	int rc;

	if (key->bad || key->len == 0)
		return bad_key(table, diag);
	rc = stored_row_get(txn->txn, &txn->store->env, table, k, &v);
	if (rc == MDB_NOTFOUND)
		return err_set(diag, ERR_NOTFOUND, "no such row in table %s", table_names[table]);
	if (rc != 0)
		return store_read_failed(txn->store, table, rc, diag);
	*ret_value = str_from(v.mv_data, v.mv_size);
	return OK;
}

enum err
store_put(struct store_txn *txn, enum store_table table, const struct store_key *key,
    struct str value, struct diag *diag)
{
	MDB_val k = key_val(key), v = { value.len, (void *)(uintptr_t)value.p };
	struct str old;
	enum err e;
	int rc;

	assert(txn->write && table != STORE_META);
	if (value.len > STORE_VALUE_MAX)
		return err_set(diag, ERR_LIMIT, "a row of table %s has %zu bytes; the limit is %d",
		    table_names[table], value.len, STORE_VALUE_MAX);
	e = store_get(txn, table, key, &old, NULL);
	if (e == OK)
		account_remove(txn, table, key_str(key), old);
	else if (e == ERR_LIMIT)
		return bad_key(table, diag);
	else if (e != ERR_NOTFOUND)
		return err_set(diag, e, "store: cannot read before a write");
	rc = stored_row_put(txn->txn, &txn->store->env, table, k, v, 0);
	if (rc != 0)
		return store_failed(diag, "write", rc);
	account_add(txn, table, key_str(key), value);
	return OK;
}

enum err
store_delete(struct store_txn *txn, enum store_table table, const struct store_key *key,
    struct diag *diag)
{
	MDB_val k = key_val(key);
	struct str old;
	enum err e;
	int rc;

	assert(txn->write && table != STORE_META);
	e = store_get(txn, table, key, &old, diag);
	if (e != OK)
		return e;
	account_remove(txn, table, key_str(key), old);
	rc = mdb_del(txn->txn, txn->store->env.tables[table], &k, NULL);
	return rc == 0 ? OK : store_failed(diag, "delete", rc);
}

enum err
store_count(struct store_txn *txn, enum store_table table, uint64_t *ret_rows, struct diag *diag)
{
	MDB_stat stat;
	int rc;

	rc = mdb_stat(txn->txn, txn->store->env.tables[table], &stat);
	if (rc != 0)
		return store_failed(diag, "count", rc);
	*ret_rows = stat.ms_entries;
	return OK;
}
