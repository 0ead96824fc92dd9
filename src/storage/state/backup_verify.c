/* Is a file a backup that can be restored as a whole? Restoring changes a state in
 * one entry, at all members: what is found wrong in the middle of it would end them
 * all. So everything that it relies on is looked at before, here, with nothing
 * but the file's bytes: the order of rows, their keys, what they name, and their
 * number. */
#include "storage/state/internal.h"

struct blob_seen {
	unsigned char digest[SHA256_SIZE];
	uint64_t size;
};

struct judge {
	struct arena *arena; /* of all that is noted */
	struct arena *row_arena; /* of the row in hand */
	struct diag *diag;
	struct backup_row row;
	VEC(struct str) regions;
	VEC(struct blob_seen) blobs; /* by digest */
	struct sha256 *sha; /* of the last of them, until it is whole */
	uint64_t n[STORE__COUNT];
};

/* -- reading -------------------------------------------------------------- */

bool
backup_next(struct str *rows, struct backup_row *ret)
{
	struct str rest = *rows, head;
	uint32_t value_len;
	size_t key_len;

	if (rest.len < 7)
		return false;
	head = str_from(rest.p + 3, 4);
	(void)store_key_take_u32(&head, &value_len);
	key_len = (size_t)((unsigned char)rest.p[1] << 8 |
	    (unsigned char)rest.p[2]);
	if (rest.len - 7 < key_len || rest.len - 7 - key_len < value_len)
		return false;
	*ret = (struct backup_row){ (enum store_table)(unsigned char)rest.p[0],
		str_from(rest.p + 7, key_len),
		str_from(rest.p + 7 + key_len, value_len) };
	*rows = str_from(rest.p + 7 + key_len + value_len,
	    rest.len - 7 - key_len - value_len);
	return true;
}

/* -- blobs ---------------------------------------------------------------- */

/* The last blob has no more pieces. */
static enum err
blob_end(struct judge *j)
{
	unsigned char digest[SHA256_SIZE];

	if (j->sha == NULL)
		return OK;
	sha256_finish(j->sha, digest);
	j->sha = NULL;
	if (memcmp(digest, vec_last(&j->blobs).digest, SHA256_SIZE) == 0)
		return OK;
	return err_set(j->diag, ERR_INVAL,
	    "its pieces are not those of a bundle or document");
}

static enum err
judge_piece(struct judge *j)
{
	struct str rest = j->row.key, piece = j->row.value;
	struct blob_seen next = { .size = 0 }, *last;
	uint32_t chunk;
	enum err e = OK;

	if (rest.len != SHA256_SIZE + 4 || piece.len == 0 ||
	    piece.len > STATE_CHUNK_SIZE)
		return err_set(j->diag, ERR_INVAL, "a piece has no name");
	memcpy(next.digest, rest.p, SHA256_SIZE);
	rest = str_from(rest.p + SHA256_SIZE, 4);
	(void)store_key_take_u32(&rest, &chunk);
	if (chunk == 0) {
		e = blob_end(j);
		if (e != OK)
			return e;
		avec_push(j->arena, &j->blobs, next);
		j->sha = sha256_new();
	}
	last = j->blobs.n == 0 ? NULL : &vec_last(&j->blobs);
	if (last == NULL || j->sha == NULL ||
	    memcmp(last->digest, next.digest, SHA256_SIZE) != 0 ||
	    last->size != (uint64_t)chunk * STATE_CHUNK_SIZE)
		return err_set(j->diag, ERR_INVAL, "a piece is missing");
	last->size += piece.len;
	sha256_add(j->sha, piece.p, piece.len);
	return OK;
}

static enum err
need_blob(struct judge *j, struct str sha256, uint64_t size)
{
	unsigned char digest[SHA256_SIZE] = { 0 };
	size_t from = 0, to = j->blobs.n;
	char name[SHA256_HEX_SIZE];

	IGNORE_RESULT(hex_decode(sha256, digest, sizeof(digest)));
	hex_encode(digest, sizeof(digest), name);
	if (!str_eq_c(sha256, name))
		return err_set(j->diag, ERR_INVAL, "a digest is none");
	while (from < to) {
		size_t middle = from + (to - from) / 2;
		const struct blob_seen *blob = &j->blobs.items[middle];
		int c = memcmp(blob->digest, digest, SHA256_SIZE);

		if (c == 0 && blob->size == size && size <= STATE_BUNDLE_MAX)
			return OK;
		if (c < 0)
			from = middle + 1;
		else
			to = middle;
	}
	return err_set(j->diag, ERR_INVAL,
	    "the bytes of " STR_FMT " are missing", STR_ARG(sha256));
}

/* -- rows ----------------------------------------------------------------- */

static enum err
judge_region(struct judge *j)
{
	struct str key = j->row.key, region = STR("");
	size_t len = j->row.value.len;

	if (!store_key_take_str(&key, &region) || key.len != 0 ||
	    (len != 9 && len != 17) || j->row.value.p[0] != STATE_ROW_FORMAT)
		return err_set(j->diag, ERR_INVAL, "it has no name");
	avec_push(j->arena, &j->regions, region);
	return state_name_check(region, "region", true, j->diag);
}

static enum err
need_region(struct judge *j, struct str region)
{
	for (size_t i = 0; i < j->regions.n; i++)
		if (str_eq(j->regions.items[i], region))
			return OK;
	return err_set(j->diag, ERR_INVAL, "its region is not there");
}

static enum err
judge_version(struct judge *j, struct value value, struct store_key *ret)
{
	struct row_version row;
	enum err e;

	row_version_read(value, &row);
	*ret = key_of_version(row.region, row.version);
	e = need_region(j, row.region);
	return e == OK ? need_blob(j, row.sha256, row.size) : e;
}

static enum err
judge_active(struct judge *j, struct value value, struct store_key *ret)
{
	struct row_active row;
	enum err e;

	row_active_read(value, &row);
	*ret = key_of_text(row.region);
	e = need_region(j, row.region);
	return e == OK ? need_blob(j, row.sha256, row.size) : e;
}

static enum err
judge_document(struct judge *j, struct value value, struct store_key *ret)
{
	struct row_document row;
	enum err e;

	row_document_read(value, &row);
	*ret = key_of_data(row.region, row.path);
	e = state_name_check(row.region, "region", true, j->diag);
	if (e == OK)
		e = state_path_check(row.path, j->diag);
	return e != OK || row.sha256.len == 0 ? e :
	    need_blob(j, row.sha256, row.size);
}

static enum err
judge_grant(struct judge *j, struct value value, struct store_key *ret)
{
	struct row_grant row;

	row_grant_read(value, &row);
	*ret = key_of_data(row.who, row.region);
	return state_who_check(row.who, j->diag);
}

static enum err
judge_key(struct judge *j, struct value value, struct store_key *ret)
{
	struct row_key row;

	row_key_read(value, &row);
	*ret = key_of_data(row.region, row.name);
	return state_name_check(row.region, "region", true, j->diag);
}

static enum err
judge_pull(struct judge *j, struct value value, struct store_key *ret)
{
	struct row_document row;

	row_document_read(value, &row);
	*ret = key_of_text(row.region);
	return state_name_check(row.region, "region", true, j->diag);
}

static enum err
judge_agent(struct judge *j, struct value value, struct store_key *ret)
{
	struct row_agent row;

	row_agent_read(value, &row);
	*ret = key_of_text(row.agent);
	return state_name_check(row.agent, "agent's id", false, j->diag);
}

/* What is put together with the row that there may be now must fit a row. */
static enum err
judge_size(struct judge *j, struct value spec, const struct row_override *hold,
    const struct row_change *changed)
{
	enum { HOLD_MAX = 2048 };
	struct buf bytes = { 0 };
	size_t spec_len, len;

	value_to_msgpack(spec, &bytes);
	spec_len = bytes.len;
	if (hold->known)
		value_to_msgpack(hold->raw, &bytes);
	if (changed->known)
		value_to_msgpack(changed->raw, &bytes);
	len = bytes.len - spec_len;
	buf_fini(&bytes);
	if (spec_len <= STATE_ARGS_MAX && len <= HOLD_MAX &&
	    j->row.value.len <= STATE_ROW_MAX - HOLD_MAX)
		return OK;
	return err_set(j->diag, ERR_INVAL, "it is too long");
}

static enum err
judge_target(struct judge *j, struct value value, struct store_key *ret)
{
	struct row_target row;
	struct state_key key;
	enum err e;

	row_target_read(value, &row);
	e = state_object_key(row.key, ROW_TARGET, &key, j->diag);
	if (e == OK)
		e = need_region(j, key.region);
	if (e == OK)
		e = state_check_target(row.spec.raw, j->diag);
	if (e != OK)
		return e;
	*ret = key_of_object(&key);
	return judge_size(j, row.spec.raw, &row.hold, &row.changed);
}

static enum err
judge_circuit(struct judge *j, struct value value, struct store_key *ret)
{
	struct row_circuit row;
	struct state_key key;
	enum err e;

	row_circuit_read(value, &row);
	e = state_object_key(row.key, ROW_CIRCUIT, &key, j->diag);
	if (e == OK)
		e = need_region(j, key.region);
	if (e == OK)
		e = state_check_circuit(row.spec.raw, j->diag);
	if (e != OK)
		return e;
	*ret = key_of_object(&key);
	return judge_size(j, row.spec.raw, &row.hold, &row.changed);
}

/* -- all ------------------------------------------------------------------ */

static const struct {
	uint64_t max;
	const char *what;
	/* Gives the key that the row must have; NULL where that is no value. */
	enum err (*row)(struct judge *j, struct value value,
	    struct store_key *ret);
	enum err (*bytes)(struct judge *j);
} tables[STORE__COUNT] = {
	[STORE_STREAM] = { STATE_REGIONS_MAX, "region", NULL, judge_region },
	[STORE_BLOB] = { UINT32_MAX, "bundle", NULL, judge_piece },
	[STORE_VERSION] = { UINT32_MAX, "version", judge_version, NULL },
	[STORE_ACTIVE] = { STATE_REGIONS_MAX, "active version", judge_active,
	    NULL },
	[STORE_DATA] = { STATE_DATA_DOCS_MAX, "document", judge_document,
	    NULL },
	[STORE_GRANT] = { STATE_GRANTS_MAX, "role", judge_grant, NULL },
	[STORE_KEY] = { STATE_KEYS_MAX, "key", judge_key, NULL },
	[STORE_AGENT] = { STATE_AGENTS_MAX, "agent", judge_agent, NULL },
	[STORE_TARGET] = { STATE_TARGETS_MAX, "target", judge_target, NULL },
	[STORE_CIRCUIT] = { STATE_CIRCUITS_MAX, "circuit", judge_circuit,
	    NULL },
	[STORE_PULL] = { STATE_REGIONS_MAX, "pull", judge_pull, NULL },
};

enum { ROW_GROWS = 64 }; /* bytes, when it is restored: another revision */

static enum err
judge_row(struct judge *j)
{
	enum store_table table = j->row.table;
	struct store_key key = { 0 };
	struct value value;
	enum err e;

	if (++j->n[table] > tables[table].max)
		return err_set(j->diag, ERR_INVAL, "there are more than %llu",
		    (unsigned long long)tables[table].max);
	if (tables[table].bytes != NULL)
		return tables[table].bytes(j);
	e = blob_end(j);
	if (e == OK && j->row.value.len > STATE_ROW_MAX - ROW_GROWS)
		e = err_set(j->diag, ERR_INVAL, "it is too long");
	if (e == OK)
		e = row_decode(j->row_arena, j->row.value, &value, j->diag);
	if (e == OK)
		e = tables[table].row(j, value, &key);
	if (e == OK && (key.bad || !str_eq(j->row.key,
	    str_from((const char *)key.bytes, key.len))))
		e = err_set(j->diag, ERR_INVAL, "it has another name");
	return e;
}

/* Where the table stands in a backup; BACKUP_TABLES where it does not. */
static size_t
rank(enum store_table table)
{
	size_t i = 0;

	while (i < BACKUP_TABLES && backup_tables[i] != table)
		i++;
	return i;
}

static enum err
judge_rows(struct judge *j, struct backup *backup)
{
	struct str rest = backup->rows, last = { NULL, 0 };
	size_t at = 0, next;
	enum err e = OK;

	while (e == OK && rest.len != 0) {
		backup->n_rows++;
		if (!backup_next(&rest, &j->row))
			return err_set(j->diag, ERR_INVAL, "it ends early");
		next = rank(j->row.table);
		if (next == BACKUP_TABLES || next < at ||
		    (next == at && str_cmp(last, j->row.key) >= 0))
			return err_set(j->diag, ERR_INVAL,
			    "its rows are not in order");
		e = judge_row(j);
		at = next;
		last = j->row.key;
		backup->room += store_room(last.len, j->row.value.len);
		arena_reset(j->row_arena);
	}
	return e == OK ? blob_end(j) : e;
}

/* This state's own numbers grow from there: none is near the last there is. */
static bool
is_likely(const struct wire_backup *about)
{
	const uint64_t max = UINT64_C(1) << 56;

	return about->revision < max && about->timeline < max &&
	    about->time >= 0 && about->time < INT64_MAX / 2;
}

enum err
backup_judge(struct arena *arena, struct str file, struct backup *ret,
    struct diag *diag)
{
	struct diag why = { 0 };
	struct judge j = { .arena = arena, .row_arena = arena_new(),
		.diag = &why };
	struct backup backup = { .n_rows = 0 };
	enum err e = wire_backup_open(arena, file, &backup.about, &backup.rows,
	    diag);

	if (e == OK && !is_likely(&backup.about))
		e = err_set(diag, ERR_INVAL, "the backup has numbers that no "
		    "state comes to");
	if (e == OK && judge_rows(&j, &backup) != OK)
		e = err_set(diag, ERR_INVAL, "the backup cannot be restored, at "
		    "its row %llu (%s): %s", (unsigned long long)
		    backup.n_rows, rank(j.row.table) == BACKUP_TABLES ?
		    "unknown" : tables[j.row.table].what, why.text);
	sha256_free(j.sha);
	arena_free(j.row_arena);
	if (e == OK)
		*ret = backup;
	return e;
}

enum err
state_judge_backup(struct str file, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct backup backup;
	enum err e = backup_judge(arena, file, &backup, diag);

	arena_free(arena);
	return e;
}
