/* Content-addressed download, storage and compilation of the region's bundle
 * and its data.external documents.
 *
 * Each file is identified by its SHA-256 digest. It is read from the data
 * directory, or else downloaded in chunks from the controller. A worker
 * verifies the files and compiles them together. The last known good bundle
 * stays active until a new set is complete and compiles. The set is stored only
 * then, so that a stalled disk delays no change of policy.
 *
 * Documents above POLICY_EXTERNAL_MAX bytes are not downloaded. The policy
 * could return anything without them, so it is then not evaluated at all and
 * the circuits decide alone. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>

#include "agent/state/bundle_cache.h"
#include "agent/state/unknown_parts.h"

enum {
	POLICY_QUEUE = 4,
	POLICY_FILES_MAX = 1 + 256, /* One bundle and its documents. */
	ERROR_MAX = 512, /* Bytes of an error message. */
	EVAL_MEMORY_MAX = 16 << 20, /* Bytes per evaluation. */
};
#define EVAL_FUEL UINT64_C(1000000)

/* A bundle archive or a document. */
struct file {
	char sha256[SHA256_HEX_SIZE];
	char *path; /* A document's path below data.external; NULL for the bundle. */
	uint64_t size; /* Expected size of a document. */
	struct buf bytes; /* The content received so far. */
	bool missing; /* The file must be downloaded. */
	bool fetched; /* The file was downloaded and must be stored. */
	bool stored; /* The data directory should have the file. */
};

/* The files that are compiled together. */
struct file_set {
	char id[SHA256_HEX_SIZE]; /* Hash of all digests and paths. */
	struct file *files; /* The bundle, then the documents sorted by path. */
	size_t n;
	uint64_t external; /* Total size of the documents in bytes. */
};

struct bundle_cache {
	const struct agent_runtime *runtime;
	const struct state_cache *state_cache;
	bundle_fetch_fn *fetch; /* NULL while there is no subscription. */
	void *fetch_arg;
	struct net_pool *pool; /* One thread that reads, verifies and compiles. */
	struct file_writer *writer; /* NULL without a data directory. */
	struct map stored; /* Owns the paths of the files that are stored or queued. */
	struct compiled_bundle *current; /* The last known good bundle, or NULL. */
	/* ID of the file set to load; "" if there is no bundle. */
	char wanted[SHA256_HEX_SIZE];
	char tried[SHA256_HEX_SIZE]; /* ID of the last file set that was loaded or rejected. */
	struct file_set *files; /* The wanted files, unless a job owns them. */
	bool busy; /* A job is running. */
	char error[ERROR_MAX]; /* Why the last file set was rejected, or "". */
	char bundle[SHA256_HEX_SIZE]; /* Digest of the current bundle. */
	uint64_t external; /* Bytes of its documents. */
	size_t documents;
};

/* -- File sets -------------------------------------------------------------- */

static void
file_set_free(struct file_set *set)
{
	size_t i;

	if (set == NULL)
		return;
	for (i = 0; i < set->n; i++) {
		mem_free(set->files[i].path);
		buf_fini(&set->files[i].bytes);
	}
	mem_free(set->files);
	mem_free(set);
}

static int
compare_paths(const void *a, const void *b)
{
	return strcmp(((const struct file *)a)->path, ((const struct file *)b)->path);
}

static void
file_set_add(struct file_set *set, struct str path, struct value row)
{
	struct file *file = &set->files[set->n];
	struct row_document document; /* A bundle row has the same fields. */
	struct str sha256;
	size_t i;

	row_document_read(row, &document);
	sha256 = document.sha256;
	for (i = 0; i < sha256.len; i++)
		if (strchr("0123456789abcdef", sha256.p[i]) == NULL)
			return; /* The digest becomes part of a file name. */
	if (sha256.len != SHA256_HEX_SIZE - 1 || set->n == POLICY_FILES_MAX)
		return;
	memcpy(file->sha256, sha256.p, sha256.len);
	if (path.len != 0) {
		file->path = mem_memdup0(path.p, path.len);
		file->size = document.size;
		set->external += MIN(file->size, UINT64_MAX - set->external);
	}
	set->n++;
}

/* Returns the files that the state cache names, or NULL if there is no bundle. */
static struct file_set *
file_set_from_state(const struct bundle_cache *cache)
{
	struct file_set *set = mem_zalloc(sizeof(*set));
	struct value row = state_cache_get(cache->state_cache, "bundle",
	    str_from_c(cache->runtime->config->region));
	struct buf text = { 0 };
	struct str path;
	size_t i;

	set->files = mem_calloc(POLICY_FILES_MAX, sizeof(*set->files));
	file_set_add(set, STR(""), row);
	if (set->n == 0) {
		file_set_free(set);
		return NULL;
	}
	for (i = 0; state_cache_next(cache->state_cache, "data", &i, &path, &row);)
		file_set_add(set, path, row);
	qsort(set->files + 1, set->n - 1, sizeof(*set->files), compare_paths);
	for (i = 0; i < set->n; i++)
		buf_printf(&text, "%s %s\n", set->files[i].sha256,
		    i == 0 ? "" : set->files[i].path);
	sha256_hex(text.data, text.len, set->id);
	buf_fini(&text);
	return set;
}

/* Moves content from an old file set to a new one, so that unchanged files are
 * not downloaded again. */
static void
file_set_inherit(struct file_set *set, struct file_set *old)
{
	size_t i, k;

	if (set == NULL || old == NULL)
		return;
	for (i = 0; i < set->n; i++)
		for (k = 0; k < old->n && set->files[i].bytes.len == 0; k++) {
			struct file *file = &set->files[i];
			struct file *from = &old->files[k];

			if (strcmp(from->sha256, file->sha256) != 0)
				continue;
			file->bytes = from->bytes;
			file->missing = from->missing;
			file->fetched = from->fetched;
			from->bytes = (struct buf){ 0 };
		}
}

/* Returns the next file to download, or NULL. */
static struct file *
file_set_next_missing(const struct file_set *set)
{
	size_t i;

	for (i = 0; i < set->n; i++)
		if (set->files[i].missing)
			return &set->files[i];
	return NULL;
}

/* Appends DIRECTORY/bundle-DIGEST or DIRECTORY/data-DIGEST. Returns false if
 * there is no data directory. */
static bool
stored_path(const char *directory, const struct file *file, struct buf *path)
{
	if (directory[0] == '\0')
		return false;
	buf_printf(path, "%s/%s-%s", directory, file->path == NULL ? "bundle" : "data",
	    file->sha256);
	return true;
}

/* -- Compilation ------------------------------------------------------------ */

struct compiled_bundle *
compiled_bundle_ref(struct compiled_bundle *compiled)
{
	if (compiled != NULL)
		atomic_fetch_add(&compiled->refs, 1);
	return compiled;
}

void
compiled_bundle_unref(struct compiled_bundle *compiled)
{
	size_t i;

	if (compiled == NULL || atomic_fetch_sub(&compiled->refs, 1) != 1)
		return;
	for (i = 0; i < POLICY_QUERY__COUNT; i++)
		rego_query_free(compiled->queries[i]);
	policy_free(compiled->policy);
	arena_free(compiled->arena);
	mem_free(compiled);
}

struct rego_eval
compiled_bundle_eval_options(const struct compiled_bundle *compiled,
    const struct policy_eval_options *options)
{
	return (struct rego_eval){ .input = options->input,
		.data = policy_data(compiled->policy),
		.precomputed = policy_precomputed(compiled->policy),
		.now_ns = options->now_ns,
		.seed = (uint64_t)options->now_ns,
		.limits = { .fuel = options->quick ? OPA_FAST_FUEL : EVAL_FUEL,
		    .memory = options->quick ? OPA_FAST_MEMORY : EVAL_MEMORY_MAX },
		.cancel = options->cancel };
}

enum err
compiled_bundle_eval(const struct compiled_bundle *compiled, enum policy_query query,
    const struct policy_eval_options *options, struct arena *arena, struct value *ret,
    struct diag *diag)
{
	const struct rego_eval eval = compiled_bundle_eval_options(compiled, options);
	struct rego_errors errors = { .arena = arena };
	enum err e = rego_eval_value(compiled->queries[query], &eval, arena, ret, &errors);
	struct buf text = { 0 };

	if (e != OK && diag != NULL) {
		rego_errors_format(&errors, &text);
		IGNORE_RESULT(err_set(diag, e, "%.900s", buf_cstr(&text)));
		buf_fini(&text);
	}
	return e;
}

static const char *const query_names[] = {
	[POLICY_ALLOW] = "allow",
	[POLICY_DENY] = "deny",
	[POLICY_REASON] = "reason",
};

/* Converts a path such as "envoy/authz/allow" to data["envoy"]["authz"]["allow"]. */
static void
path_to_query(const char *path, struct buf *out)
{
	buf_add_c(out, "data");
	while (*path != '\0') {
		size_t len = strcspn(path, "/");

		buf_add_byte(out, '[');
		value_to_json(value_string(str_from(path, len)), JSON_COMPACT, out);
		buf_add_byte(out, ']');
		path += len + (path[len] == '/');
	}
}

static enum err
prepare(struct compiled_bundle *compiled, const struct bundle *bundle, const char *decision,
    struct rego_errors *errors, struct diag *diag)
{
	const struct rego_options options = { 0 };
	size_t i;
	enum err e = policy_new(bundle, &compiled->policy, errors, diag);

	for (i = 0; e == OK && i < POLICY_QUERY__COUNT; i++) {
		struct buf text = { 0 };

		if (i != POLICY_AUTHZ)
			buf_printf(&text, "%s.%s", bundle->request, query_names[i]);
		else if (decision != NULL && decision[0] != '\0')
			path_to_query(decision, &text);
		else
			continue;
		e = rego_prepare(policy_rego(compiled->policy), buf_str(&text), &options,
		    &compiled->queries[i], errors);
		buf_fini(&text);
	}
	return e;
}

/* Adds the documents to the bundle as data.external. */
static enum err
add_external_documents(struct arena *arena, const struct file_set *set, struct bundle *bundle,
    struct diag *diag)
{
	struct value all = value_object_from(NULL, 0), value;
	enum err e = OK;
	size_t i;

	for (i = 1; e == OK && i < set->n; i++) {
		const struct file *file = &set->files[i];

		e = value_from_json(arena, buf_str(&file->bytes), NULL, &value, diag);
		if (e == OK)
			all = value_merge(arena, all,
			    value_nest(arena, str_from_c(file->path), value));
		else
			err_at(diag, e, file->path, 0, 0, "invalid JSON");
	}
	if (e == OK)
		*bundle = bundle_with_external(arena, bundle, all);
	return e;
}

static enum err
compile(const struct agent_config *config, const struct file_set *set, struct compiled_bundle **ret,
    struct diag *diag)
{
	struct compiled_bundle *compiled = mem_zalloc(sizeof(*compiled));
	struct arena *arena = arena_new(); /* Backs the parsed bundle. */
	struct rego_errors errors = { .arena = arena };
	struct bundle bundle = { 0 };
	struct buf text = { 0 };
	enum err e = bundle_read_archive(arena, buf_str(&set->files[0].bytes), &bundle, diag);

	atomic_init(&compiled->refs, 1);
	compiled->arena = arena_new();
	if (e == OK) {
		bundle.data = unknown_bundle_settings_drop(bundle.data, arena);
		e = add_external_documents(arena, set, &bundle, diag);
	}
	if (e == OK)
		e = prepare(compiled, &bundle, config->authz_decision, &errors, diag);
	if (errors.list.n != 0) {
		rego_errors_format(&errors, &text);
		IGNORE_RESULT(err_set(diag, e, "%.900s", buf_cstr(&text)));
	}
	if (e == OK) {
		compiled->opa_parts = opa_bundle_parts(compiled->arena, config->region, &bundle);
		compiled->opa_parts.policy = policy_rego(compiled->policy);
		compiled->opa_parts.precomputed = policy_precomputed(compiled->policy);
		compiled->opa_parts.data = policy_data(compiled->policy);
		*ret = compiled;
	} else {
		compiled_bundle_unref(compiled);
	}
	buf_fini(&text);
	arena_free(arena);
	return e;
}

/* -- Load jobs -------------------------------------------------------------- */

struct load_job {
	struct bundle_cache *cache;
	const char *directory;
	struct file_set *files;
	enum err e; /* ERR_NOTFOUND if files must be downloaded. */
	struct compiled_bundle *compiled;
	struct diag diag;
};

static bool
digest_matches(const char *sha256, struct str bytes)
{
	char hex[SHA256_HEX_SIZE];

	sha256_hex(bytes.p, bytes.len, hex);
	return strcmp(hex, sha256) == 0;
}

/* Verifies a downloaded file, or reads a stored one. A stored file that is
 * corrupt counts as missing. */
static enum err
load_file(const char *directory, struct file *file, struct diag *diag)
{
	struct buf path = { 0 };

	if (file->fetched)
		return digest_matches(file->sha256, buf_str(&file->bytes)) ?
		    OK :
		    err_set(diag, ERR_CORRUPT, "a downloaded file does not match its digest");
	file->missing = !file->stored || !stored_path(directory, file, &path) ||
	    file_read(buf_cstr(&path), BUNDLE_ARCHIVE_BYTES_MAX, &file->bytes, diag) != OK ||
	    !digest_matches(file->sha256, buf_str(&file->bytes));
	if (file->missing)
		buf_clear(&file->bytes);
	buf_fini(&path);
	return OK;
}

static void
job_run(void *data)
{
	struct load_job *job = data;
	struct file_set *set = job->files;
	size_t i;

	for (i = 0; job->e == OK && i < set->n; i++)
		if (set->files[i].fetched || set->files[i].bytes.len == 0)
			job->e = load_file(job->directory, &set->files[i], &job->diag);
	if (job->e == OK && file_set_next_missing(set) != NULL)
		job->e = ERR_NOTFOUND;
	if (job->e == OK)
		job->e = compile(job->cache->runtime->config, set, &job->compiled, &job->diag);
}

/* Adds the path to the set, which takes it. */
static void
add_path(struct map *paths, struct buf *path)
{
	char *owned;

	if (map_has(paths, buf_str(path))) {
		buf_fini(path);
		return;
	}
	owned = buf_take(path);
	IGNORE_RESULT(map_put(paths, str_from_c(owned), owned));
}

static void
find_stored_files(struct bundle_cache *cache)
{
	const char *directory = cache->runtime->config->data_dir;
	DIR *dir = cache->writer == NULL ? NULL : opendir(directory);
	const struct dirent *entry;

	while (dir != NULL && (entry = readdir(dir)) != NULL) {
		struct buf path = { 0 };

		if (strncmp(entry->d_name, "bundle-", 7) != 0 &&
		    strncmp(entry->d_name, "data-", 5) != 0)
			continue;
		buf_printf(&path, "%s/%s", directory, entry->d_name);
		add_path(&cache->stored, &path);
	}
	if (dir != NULL)
		closedir(dir);
}

static void
on_stored(void *owner, const struct diag *error)
{
	UNUSED(owner);
	if (error != NULL)
		log_warn("cannot store a policy file: path=%s error=%s", error->file, error->text);
}

/* Stores the downloaded files of `set`, and deletes the stored files that are not in it. */
static void
store_files(struct bundle_cache *cache, const struct file_set *set)
{
	struct map unused = cache->stored;
	struct map_entry *entry;

	cache->stored = (struct map){ 0 };
	for (size_t i = 0; i < set->n; i++) {
		const struct file *file = &set->files[i];
		struct file_write request = { .mode = FILE_WRITE_ATOMIC, .done = on_stored };
		struct buf path = { 0 };

		if (!stored_path(cache->runtime->config->data_dir, file, &path))
			break;
		if (!map_has(&cache->stored, buf_str(&path)) &&
		    (file->fetched || !map_has(&unused, buf_str(&path)))) {
			request.path = buf_cstr(&path);
			buf_add_str(&request.content, buf_str(&file->bytes));
			file_writer_submit(cache->writer, request);
		}
		mem_free(map_delete(&unused, buf_str(&path)));
		add_path(&cache->stored, &path);
	}
	for (size_t i = 0; (entry = map_next(&unused, &i)) != NULL;) {
		file_writer_submit(cache->writer,
		    (struct file_write){ .path = entry->data, .mode = FILE_WRITE_REMOVE });
		mem_free(entry->data);
	}
	map_fini(&unused);
}

/* Returns true if the file can be read without waiting for the writer. */
static bool
is_stored(const struct bundle_cache *cache, const struct file *file)
{
	struct buf path = { 0 };
	bool stored = stored_path(cache->runtime->config->data_dir, file, &path) &&
	    map_has(&cache->stored, buf_str(&path)) &&
	    !file_writer_is_pending(cache->writer, buf_cstr(&path));

	buf_fini(&path);
	return stored;
}

static void advance(struct bundle_cache *cache);

static void
update_metrics(struct bundle_cache *cache)
{
	struct metrics *metrics = cache->runtime->metrics;
	bool none = cache->current == NULL;

	metric_set(metrics, METRIC_POLICY_UNSUPPORTED, NULL, NULL, cache->error[0] != '\0');
	metric_set(metrics, METRIC_EXTERNAL, NULL, NULL, none ? 0 : (double)cache->external);
}

/* Records the result of loading a file set. `error` is "" on success. */
static void
record_attempt(struct bundle_cache *cache, const char *id, const char *error)
{
	IGNORE_RESULT(snprintf(cache->tried, sizeof(cache->tried), "%s", id));
	IGNORE_RESULT(snprintf(cache->error, sizeof(cache->error), "%s", error));
	update_metrics(cache);
}

static void
job_done(void *data)
{
	struct load_job *job = data;
	struct bundle_cache *cache = job->cache;
	struct file_set *set = job->files;
	const char *sha256 = set->files[0].sha256;

	bool withdrawn = cache->wanted[0] == '\0' || strcmp(cache->wanted, cache->tried) == 0;

	cache->busy = false;
	if (job->e == OK && withdrawn) {
		/* The policy was withdrawn while the job ran. */
		compiled_bundle_unref(job->compiled);
	} else if (job->e == OK) {
		compiled_bundle_unref(cache->current);
		cache->current = job->compiled;
		memcpy(cache->bundle, sha256, SHA256_HEX_SIZE);
		cache->external = set->external;
		cache->documents = set->n - 1;
		record_attempt(cache, set->id, "");
		log_info("loaded policy: bundle=%.12s documents=%zu", sha256, set->n - 1);
		store_files(cache, set);
	} else if (job->e != ERR_NOTFOUND) {
		record_attempt(cache, set->id, job->diag.text);
		log_warn("cannot load policy, keeping the last good one: bundle=%.12s error=%s",
		    sha256, job->diag.text);
	} else if (strcmp(cache->wanted, set->id) == 0) {
		file_set_free(cache->files);
		cache->files = set; /* Continue with the download. */
		set = NULL;
	}
	file_set_inherit(cache->files, set);
	file_set_free(set);
	mem_free(job);
	advance(cache);
}

/* Passes the wanted files to the worker. */
static void
job_start(struct bundle_cache *cache)
{
	struct load_job *job = mem_zalloc(sizeof(*job));

	job->cache = cache;
	job->directory = cache->runtime->config->data_dir;
	job->files = cache->files;
	for (size_t i = 0; i < job->files->n; i++)
		job->files->files[i].stored = is_stored(cache, &job->files->files[i]);
	cache->files = NULL;
	cache->busy = true;
	MUST(net_pool_submit(cache->pool, job_run, job_done, job) == OK);
}

/* -- Downloads -------------------------------------------------------------- */

void
bundle_cache_on_chunk(struct bundle_cache *cache, const struct wire_message *message)
{
	struct file *file = cache->busy || cache->files == NULL ?
	    NULL :
	    file_set_next_missing(cache->files);
	struct wire_fetched chunk;

	wire_fetched_read(message->fields, &chunk);
	if (file == NULL || !str_eq_c(chunk.sha256, file->sha256))
		return; /* The chunk belongs to a file that is no longer needed. */
	if (!str_eq_c(chunk.code, "OK") || chunk.offset != file->bytes.len ||
	    message->body.len == 0 || chunk.size > BUNDLE_ARCHIVE_BYTES_MAX ||
	    (file->path != NULL && chunk.size != file->size) ||
	    file->bytes.len + message->body.len > chunk.size) {
		buf_clear(&file->bytes); /* The next poll restarts the download. */
		return;
	}
	buf_add_str(&file->bytes, message->body);
	if (file->bytes.len == chunk.size) {
		file->missing = false;
		file->fetched = true;
	}
	advance(cache);
}

/* Requests the next chunk, or starts a job if no file is missing. */
static void
advance(struct bundle_cache *cache)
{
	const struct file *file;

	if (cache->busy || cache->files == NULL || strcmp(cache->wanted, cache->tried) == 0)
		return;
	file = file_set_next_missing(cache->files);
	if (file == NULL)
		job_start(cache);
	else if (cache->fetch != NULL)
		cache->fetch(cache->fetch_arg, file->sha256, file->bytes.len);
}

static void
disable_policy(struct bundle_cache *cache, const char *id, const char *error)
{
	compiled_bundle_unref(cache->current);
	cache->current = NULL;
	record_attempt(cache, id, error);
}

void
bundle_cache_refresh(struct bundle_cache *cache)
{
	struct file_set *set = file_set_from_state(cache);
	const char *id = set == NULL ? "" : set->id;
	char error[ERROR_MAX];

	if (strcmp(id, cache->wanted) == 0) {
		file_set_free(set);
		return;
	}
	IGNORE_RESULT(snprintf(cache->wanted, sizeof(cache->wanted), "%s", id));
	file_set_inherit(set, cache->files);
	file_set_free(cache->files);
	cache->files = set;
	if (set == NULL) {
		disable_policy(cache, "", "");
	} else if (set->external > POLICY_EXTERNAL_MAX) {
		IGNORE_RESULT(snprintf(error, sizeof(error),
		    "data.external has %llu bytes, more than %d: the policy is disabled",
		    (unsigned long long)set->external, POLICY_EXTERNAL_MAX));
		log_warn("cannot load policy: bundle=%.12s error=%s", set->files[0].sha256, error);
		disable_policy(cache, id, error);
	}
	advance(cache);
}

bool
bundle_cache_is_expected(const struct bundle_cache *cache)
{
	return cache->wanted[0] != '\0';
}

const char *
bundle_cache_error(const struct bundle_cache *cache)
{
	return cache->error[0] == '\0' ? NULL : cache->error;
}

struct value
bundle_cache_status(const struct bundle_cache *cache, struct arena *arena)
{
	bool ready = cache->current != NULL;

	return OBJECT(arena, { "ready", value_bool(ready) },
	    { "current",
		value_bool(ready && cache->error[0] == '\0' &&
		    strcmp(cache->wanted, cache->tried) == 0) },
	    { "bundle", ready ? value_string_c(cache->bundle) : VALUE_UNDEF },
	    { "documents", ready ? value_int((int64_t)cache->documents) : VALUE_UNDEF },
	    { "external_bytes", ready ? wire_u64(arena, cache->external) : VALUE_UNDEF },
	    { "reason", row_text(str_from_c(cache->error)) });
}

void
bundle_cache_poll(struct bundle_cache *cache)
{
	advance(cache);
}

struct compiled_bundle *
bundle_cache_current(const struct bundle_cache *cache)
{
	return cache->current;
}

struct bundle_cache *
bundle_cache_new(const struct agent_runtime *runtime, const struct state_cache *state_cache,
    struct file_writer *writer)
{
	struct bundle_cache *cache = mem_zalloc(sizeof(*cache));

	cache->runtime = runtime;
	cache->state_cache = state_cache;
	cache->writer = writer;
	find_stored_files(cache);
	cache->pool = net_pool_new(runtime->loop, 1, POLICY_QUEUE);
	bundle_cache_refresh(cache);
	return cache;
}

void
bundle_cache_set_fetcher(struct bundle_cache *cache, bundle_fetch_fn *fetch, void *arg)
{
	cache->fetch = fetch;
	cache->fetch_arg = arg;
}

void
bundle_cache_free(struct bundle_cache *cache)
{
	struct map_entry *entry;

	if (cache == NULL)
		return;
	cache->busy = true; /* Start no further job. */
	cache->wanted[0] = '\0';
	file_set_free(cache->files);
	cache->files = NULL;
	net_pool_close(cache->pool);
	for (size_t i = 0; (entry = map_next(&cache->stored, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&cache->stored);
	compiled_bundle_unref(cache->current);
	mem_free(cache);
}
