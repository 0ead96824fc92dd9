/* The region's policy on this agent, for what is asked per request.
 *
 * The active bundle is named by its digest, and so are the documents that it
 * sees as data.external. They are read from the directory, or else fetched in
 * pieces from the controller, checked against their digests, kept beside the
 * last good state, and compiled as one; all of that but the fetching on a
 * worker. Until the new ones are all there, and when they are of no use, the
 * last good ones answer together. Documents of more than POLICY_EXTERNAL_MAX
 * bytes are not fetched: without them the policy could say anything, so it is
 * not asked at all, and the circuits' own answers stand. */
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "agent/state/bundle_cache.h"

enum {
	POLICY_QUEUE = 4,
	POLICY_FILES_MAX = 1 + 256, /* the bundle, and documents */
	POLICY_WHY_MAX = 512, /* bytes */
	ASK_MEMORY_MAX = 16 << 20, /* bytes of one evaluation */
};
#define ASK_FUEL UINT64_C(1000000)

/* The bundle, or a document. */
struct file {
	char sha256[SHA256_HEX_SIZE];
	char *at; /* a document's path below data.external; NULL = bundle */
	uint64_t size; /* of a document; of a bundle as it is fetched */
	struct buf bytes; /* so far */
	bool missing; /* neither kept here nor fetched yet */
	bool fetched; /* and to be kept */
};

/* What is compiled together. */
struct parts {
	char id[SHA256_HEX_SIZE]; /* of all their digests and places */
	struct file *files; /* the bundle first, then documents by path */
	size_t n;
	uint64_t external; /* bytes of the documents */
};

struct bundle_cache {
	const struct agent_runtime *runtime;
	const struct state_cache *state_cache;
	bundle_fetch_fn *fetch; /* NULL while there is no subscription. */
	void *fetch_arg;
	struct net_pool *pool; /* one thread: reads, checks, compiles */
	struct compiled_bundle *now; /* the last good one, or NULL */
	char wanted[SHA256_HEX_SIZE]; /* id of the parts; "" = no bundle */
	char tried[SHA256_HEX_SIZE]; /* what was of no use, or is `now` */
	struct parts *parts; /* of the wanted ones, unless a job has them */
	bool busy; /* a job runs */
	char why[POLICY_WHY_MAX]; /* the wanted ones are of no use; or "" */
	char bundle[SHA256_HEX_SIZE]; /* of `now` */
	uint64_t external; /* bytes that `now` sees */
	size_t documents;
};

/* -- parts ----------------------------------------------------------------- */

static void
parts_free(struct parts *parts)
{
	size_t i;

	if (parts == NULL)
		return;
	for (i = 0; i < parts->n; i++) {
		mem_free(parts->files[i].at);
		buf_fini(&parts->files[i].bytes);
	}
	mem_free(parts->files);
	mem_free(parts);
}

static int
by_place(const void *a, const void *b)
{
	return strcmp(((const struct file *)a)->at,
	    ((const struct file *)b)->at);
}

static void
parts_add(struct parts *parts, struct str at, struct value row)
{
	struct file *file = &parts->files[parts->n];
	struct row_document document; /* a bundle's row says the same */
	struct str sha256;
	size_t i;

	row_document_read(row, &document);
	sha256 = document.sha256;
	for (i = 0; i < sha256.len; i++)
		if (strchr("0123456789abcdef", sha256.p[i]) == NULL)
			return; /* it becomes a file's name */
	if (sha256.len != SHA256_HEX_SIZE - 1 || parts->n == POLICY_FILES_MAX)
		return;
	memcpy(file->sha256, sha256.p, sha256.len);
	if (at.len != 0) {
		file->at = mem_memdup0(at.p, at.len);
		file->size = document.size;
		parts->external += MIN(file->size,
		    UINT64_MAX - parts->external);
	}
	parts->n++;
}

/* What the copy says; NULL where there is no bundle. */
static struct parts *
parts_of(const struct bundle_cache *cache)
{
	struct parts *parts = mem_zalloc(sizeof(*parts));
	struct value row = state_cache_get(cache->state_cache, "bundle",
	    str_from_c(cache->runtime->config->region));
	struct buf text = { 0 };
	struct str at;
	size_t i;

	parts->files = mem_calloc(POLICY_FILES_MAX, sizeof(*parts->files));
	parts_add(parts, STR(""), row);
	if (parts->n == 0) {
		parts_free(parts);
		return NULL;
	}
	for (i = 0; state_cache_next(cache->state_cache, "data", &i, &at, &row);)
		parts_add(parts, at, row);
	qsort(parts->files + 1, parts->n - 1, sizeof(*parts->files), by_place);
	for (i = 0; i < parts->n; i++)
		buf_printf(&text, "%s %s\n", parts->files[i].sha256,
		    i == 0 ? "" : parts->files[i].at);
	sha256_hex(text.data, text.len, parts->id);
	buf_fini(&text);
	return parts;
}

/* Others are wanted now; what there is of the same is not fetched again. */
static void
parts_inherit(struct parts *parts, struct parts *old)
{
	size_t i, k;

	if (parts == NULL || old == NULL)
		return;
	for (i = 0; i < parts->n; i++)
		for (k = 0; k < old->n && parts->files[i].bytes.len == 0; k++) {
			struct file *file = &parts->files[i];
			struct file *from = &old->files[k];

			if (strcmp(from->sha256, file->sha256) != 0)
				continue;
			file->bytes = from->bytes;
			file->missing = from->missing;
			file->fetched = from->fetched;
			from->bytes = (struct buf){ 0 };
		}
}

/* The next that must be fetched, or NULL. */
static struct file *
parts_missing(const struct parts *parts)
{
	size_t i;

	for (i = 0; i < parts->n; i++)
		if (parts->files[i].missing)
			return &parts->files[i];
	return NULL;
}

/* DIRECTORY/bundle-DIGEST or data-DIGEST; false where nothing is kept. */
static bool
file_place(const char *directory, const struct file *file, struct buf *path)
{
	if (directory[0] == '\0')
		return false;
	buf_printf(path, "%s/%s-%s", directory,
	    file->at == NULL ? "bundle" : "data", file->sha256);
	return true;
}

/* -- compiled bundles ----------------------------------------------------- */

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
	pipeline_policy_free(compiled->policy);
	arena_free(compiled->arena);
	mem_free(compiled);
}

enum err
compiled_bundle_eval(const struct compiled_bundle *compiled,
    enum policy_query query, const struct policy_eval_options *ask,
    struct arena *arena, struct value *ret, struct diag *diag)
{
	const struct rego_eval eval = { .input = ask->input,
		.data = pipeline_policy_data(compiled->policy),
		.steady = pipeline_policy_steady(compiled->policy),
		.now_ns = ask->now_ns,
		.seed = (uint64_t)ask->now_ns,
		.limits = { .fuel = ask->quick ? OPA_QUICK_FUEL : ASK_FUEL,
		    .memory = ask->quick ? OPA_QUICK_MEMORY : ASK_MEMORY_MAX },
		.cancel = ask->cancel };
	struct rego_errors errors = { .arena = arena };
	enum err e = rego_eval_value(compiled->queries[query], &eval, arena,
	    ret, &errors);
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

/* "envoy/authz/allow" is data["envoy"]["authz"]["allow"]. */
static void
decision_text(const char *path, struct buf *out)
{
	buf_add_c(out, "data");
	while (*path != '\0') {
		size_t len = strcspn(path, "/");

		buf_add_byte(out, '[');
		value_to_json(value_string(str_from(path, len)), JSON_COMPACT,
		    out);
		buf_add_byte(out, ']');
		path += len + (path[len] == '/');
	}
}

static enum err
prepare(struct compiled_bundle *compiled, const struct bundle *bundle,
    const char *decision, struct rego_errors *errors, struct diag *diag)
{
	const struct rego_options options = { 0 };
	size_t i;
	enum err e = pipeline_policy_new(bundle, &compiled->policy, errors,
	    diag);

	for (i = 0; e == OK && i < POLICY_QUERY__COUNT; i++) {
		struct buf text = { 0 };

		if (i != POLICY_AUTHZ)
			buf_printf(&text, "%s.%s", bundle->request,
			    query_names[i]);
		else if (decision != NULL && decision[0] != '\0')
			decision_text(decision, &text);
		else
			continue;
		e = rego_prepare(pipeline_policy_rego(compiled->policy),
		    buf_str(&text), &options, &compiled->queries[i], errors);
		buf_fini(&text);
	}
	return e;
}

/* Adds the documents to the bundle. */
static enum err
see_external(struct arena *arena, const struct parts *parts,
    struct bundle *bundle, struct diag *diag)
{
	struct value all = value_object_from(NULL, 0), value;
	enum err e = OK;
	size_t i;

	for (i = 1; e == OK && i < parts->n; i++) {
		const struct file *file = &parts->files[i];

		e = value_from_json(arena, buf_str(&file->bytes), NULL, &value,
		    diag);
		if (e == OK)
			all = value_merge(arena, all,
			    value_nest(arena, str_from_c(file->at), value));
		else
			err_at(diag, e, file->at, 0, 0, "no JSON");
	}
	if (e == OK)
		*bundle = bundle_with_external(arena, bundle, all);
	return e;
}

static enum err
compile(const struct agent_config *config, const struct parts *parts,
    struct compiled_bundle **ret, struct diag *diag)
{
	struct compiled_bundle *compiled = mem_zalloc(sizeof(*compiled));
	struct arena *arena = arena_new(); /* of the bundle */
	struct rego_errors errors = { .arena = arena };
	struct bundle bundle = { 0 };
	struct buf text = { 0 };
	enum err e = bundle_read_archive(arena, buf_str(&parts->files[0].bytes),
	    &bundle, diag);

	atomic_init(&compiled->refs, 1);
	compiled->arena = arena_new();
	if (e == OK)
		e = see_external(arena, parts, &bundle, diag);
	if (e == OK)
		e = prepare(compiled, &bundle, config->authz_decision, &errors,
		    diag);
	if (errors.list.n != 0) {
		rego_errors_format(&errors, &text);
		IGNORE_RESULT(err_set(diag, e, "%.900s", buf_cstr(&text)));
	}
	if (e == OK) {
		compiled->opa_parts = opa_bundle_parts(compiled->arena,
		    config->region,
		    &bundle);
		compiled->opa_parts.policy = pipeline_policy_rego(compiled->policy);
		compiled->opa_parts.steady =
		    pipeline_policy_steady(compiled->policy);
		compiled->opa_parts.data = pipeline_policy_data(compiled->policy);
		*ret = compiled;
	} else {
		compiled_bundle_unref(compiled);
	}
	buf_fini(&text);
	arena_free(arena);
	return e;
}

/* -- one bundle and its documents, on the worker --------------------------- */

struct policy_job {
	struct bundle_cache *cache;
	const char *directory;
	struct parts *parts;
	enum err e; /* ERR_NOTFOUND: some are missing */
	struct compiled_bundle *compiled;
	struct diag diag;
};

static bool
is_digest_of(const char *sha256, struct str bytes)
{
	char hex[SHA256_HEX_SIZE];

	sha256_hex(bytes.p, bytes.len, hex);
	return strcmp(hex, sha256) == 0;
}

/* Reads it if it is kept: a damaged one is as good as none. */
static enum err
file_have(const char *directory, struct file *file, struct diag *diag)
{
	struct buf path = { 0 };

	if (file->fetched)
		return is_digest_of(file->sha256, buf_str(&file->bytes)) ? OK :
		    err_set(diag, ERR_CORRUPT,
		    "what was fetched has another digest");
	file->missing = !file_place(directory, file, &path) ||
	    file_read(buf_cstr(&path), BUNDLE_ARCHIVE_BYTES_MAX, &file->bytes,
	    diag) != OK ||
	    !is_digest_of(file->sha256, buf_str(&file->bytes));
	if (file->missing)
		buf_clear(&file->bytes);
	buf_fini(&path);
	return OK;
}

static void
file_keep(const char *directory, const struct file *file)
{
	struct buf path = { 0 };
	struct diag diag = { 0 };

	if (file->fetched && file_place(directory, file, &path) &&
	    file_write_atomic(buf_cstr(&path), file->bytes.data,
	    file->bytes.len, &diag) != OK)
		log_warn("the policy is not kept: %s: %s", diag.file,
		    diag.text);
	buf_fini(&path);
}

static void
job_run(void *data)
{
	struct policy_job *job = data;
	struct parts *parts = job->parts;
	size_t i;

	for (i = 0; job->e == OK && i < parts->n; i++)
		if (parts->files[i].fetched || parts->files[i].bytes.len == 0)
			job->e = file_have(job->directory, &parts->files[i],
			    &job->diag);
	if (job->e == OK && parts_missing(parts) != NULL)
		job->e = ERR_NOTFOUND;
	if (job->e == OK)
		job->e = compile(job->cache->runtime->config, parts,
		    &job->compiled, &job->diag);
	for (i = 0; job->e == OK && i < parts->n; i++)
		file_keep(job->directory, &parts->files[i]);
}

/* Only the newest are kept. */
static void
remove_others(const char *directory, const struct parts *parts)
{
	DIR *dir = directory[0] == '\0' ? NULL : opendir(directory);
	struct dirent *entry;
	size_t i;

	while (dir != NULL && (entry = readdir(dir)) != NULL) {
		const char *name = entry->d_name, *sha256;
		struct buf path = { 0 };

		if (strncmp(name, "bundle-", 7) != 0 &&
		    strncmp(name, "data-", 5) != 0)
			continue;
		sha256 = strchr(name, '-') + 1;
		for (i = 0; i < parts->n; i++)
			if (strcmp(parts->files[i].sha256, sha256) == 0)
				break;
		buf_printf(&path, "%s/%s", directory, name);
		if (i == parts->n)
			IGNORE_RESULT(unlink(buf_cstr(&path)));
		buf_fini(&path);
	}
	if (dir != NULL)
		closedir(dir);
}

static void policy_next(struct bundle_cache *cache);

static void
policy_told(struct bundle_cache *cache)
{
	struct metrics *metrics = cache->runtime->metrics;
	bool none = cache->now == NULL;

	metric_set(metrics, METRIC_POLICY_REFUSED, NULL, NULL,
	    cache->why[0] != '\0');
	metric_set(metrics, METRIC_EXTERNAL, NULL, NULL,
	    none ? 0 : (double)cache->external);
}

/* These were tried; `why` they are of no use, or "". */
static void
policy_tried(struct bundle_cache *cache, const char *id, const char *why)
{
	IGNORE_RESULT(snprintf(cache->tried, sizeof(cache->tried), "%s", id));
	IGNORE_RESULT(snprintf(cache->why, sizeof(cache->why), "%s", why));
	policy_told(cache);
}

static void
job_done(void *data)
{
	struct policy_job *job = data;
	struct bundle_cache *cache = job->cache;
	struct parts *parts = job->parts;
	const char *sha256 = parts->files[0].sha256;

	bool refused = cache->wanted[0] == '\0' ||
	    strcmp(cache->wanted, cache->tried) == 0;

	cache->busy = false;
	if (job->e == OK && refused) {
		compiled_bundle_unref(job->compiled); /* since then: nobody is asked */
	} else if (job->e == OK) {
		compiled_bundle_unref(cache->now);
		cache->now = job->compiled;
		memcpy(cache->bundle, sha256, SHA256_HEX_SIZE);
		cache->external = parts->external;
		cache->documents = parts->n - 1;
		policy_tried(cache, parts->id, "");
		log_info("policy %.12s is ready, with %zu documents", sha256,
		    parts->n - 1);
		remove_others(job->directory, parts);
	} else if (job->e != ERR_NOTFOUND) {
		policy_tried(cache, parts->id, job->diag.text);
		log_warn("policy %.12s is of no use, the last good one "
		    "stays: %s", sha256, job->diag.text);
	} else if (strcmp(cache->wanted, parts->id) == 0) {
		parts_free(cache->parts);
		cache->parts = parts; /* to be gone on with */
		parts = NULL;
	}
	parts_inherit(cache->parts, parts);
	parts_free(parts);
	mem_free(job);
	policy_next(cache);
}

/* Takes what was fetched, or looks for what is kept. */
static void
job_start(struct bundle_cache *cache)
{
	struct policy_job *job = mem_zalloc(sizeof(*job));

	job->cache = cache;
	job->directory = cache->runtime->config->directory;
	job->parts = cache->parts;
	cache->parts = NULL;
	cache->busy = true;
	MUST(net_pool_submit(cache->pool, job_run, job_done, job) == OK);
}

/* -- fetching ------------------------------------------------------------- */

void
bundle_cache_on_chunk(struct bundle_cache *cache,
    const struct wire_message *message)
{
	struct file *file = cache->busy || cache->parts == NULL ? NULL :
	    parts_missing(cache->parts);
	struct wire_fetched said;

	wire_fetched_read(message->fields, &said);
	if (file == NULL || !str_eq_c(said.sha256, file->sha256))
		return; /* another one is wanted by now */
	if (!str_eq_c(said.code, "OK") || said.offset != file->bytes.len ||
	    message->body.len == 0 || said.size > BUNDLE_ARCHIVE_BYTES_MAX ||
	    (file->at != NULL && said.size != file->size) ||
	    file->bytes.len + message->body.len > said.size) {
		buf_clear(&file->bytes); /* from the start, at the tick */
		return;
	}
	buf_add_str(&file->bytes, message->body);
	if (file->bytes.len == said.size) {
		file->missing = false;
		file->fetched = true;
	}
	policy_next(cache);
}

/* What is to be done next, if anything. */
static void
policy_next(struct bundle_cache *cache)
{
	const struct file *file;

	if (cache->busy || cache->parts == NULL ||
	    strcmp(cache->wanted, cache->tried) == 0)
		return;
	file = parts_missing(cache->parts);
	if (file == NULL)
		job_start(cache);
	else if (cache->fetch != NULL)
		cache->fetch(cache->fetch_arg, file->sha256, file->bytes.len);
}

static void
policy_none(struct bundle_cache *cache, const char *id, const char *why)
{
	compiled_bundle_unref(cache->now);
	cache->now = NULL;
	policy_tried(cache, id, why);
}

void
bundle_cache_refresh(struct bundle_cache *cache)
{
	struct parts *parts = parts_of(cache);
	const char *id = parts == NULL ? "" : parts->id;
	char why[POLICY_WHY_MAX];

	if (strcmp(id, cache->wanted) == 0) {
		parts_free(parts);
		return;
	}
	IGNORE_RESULT(snprintf(cache->wanted, sizeof(cache->wanted), "%s", id));
	parts_inherit(parts, cache->parts);
	parts_free(cache->parts);
	cache->parts = parts;
	if (parts == NULL) {
		policy_none(cache, "", "");
	} else if (parts->external > POLICY_EXTERNAL_MAX) {
		IGNORE_RESULT(snprintf(why, sizeof(why), "data.external has %llu "
		    "bytes, more than %d: the policy is not asked",
		    (unsigned long long)parts->external, POLICY_EXTERNAL_MAX));
		log_warn("policy %.12s: %s", parts->files[0].sha256, why);
		policy_none(cache, id, why);
	}
	policy_next(cache);
}

struct value
bundle_cache_status(const struct bundle_cache *cache, struct arena *arena)
{
	bool ready = cache->now != NULL;

	return wire_object(arena, (struct wire_field[]){
	    { "ready", value_bool(ready) },
	    { "current", value_bool(ready && cache->why[0] == '\0' &&
		strcmp(cache->wanted, cache->tried) == 0) },
	    { "bundle", ready ? value_string_c(cache->bundle) :
		VALUE_UNDEF },
	    { "documents", ready ? value_int((int64_t)cache->documents) :
		VALUE_UNDEF },
	    { "external_bytes", ready ? wire_u64(arena, cache->external) :
		VALUE_UNDEF },
	    { "why", row_text(str_from_c(cache->why)) },
	    { NULL, VALUE_UNDEF } });
}

void
bundle_cache_poll(struct bundle_cache *cache)
{
	policy_next(cache);
}

struct compiled_bundle *
bundle_cache_current(const struct bundle_cache *cache)
{
	return cache->now;
}

struct bundle_cache *
bundle_cache_new(const struct agent_runtime *runtime,
    const struct state_cache *state_cache)
{
	struct bundle_cache *cache = mem_zalloc(sizeof(*cache));

	cache->runtime = runtime;
	cache->state_cache = state_cache;
	cache->pool = net_pool_new(runtime->loop, 1, POLICY_QUEUE);
	bundle_cache_refresh(cache);
	return cache;
}

void
bundle_cache_set_fetcher(struct bundle_cache *cache, bundle_fetch_fn *fetch,
    void *arg)
{
	cache->fetch = fetch;
	cache->fetch_arg = arg;
}

void
bundle_cache_free(struct bundle_cache *cache)
{
	if (cache == NULL)
		return;
	cache->busy = true; /* nothing new is begun */
	cache->wanted[0] = '\0';
	parts_free(cache->parts);
	cache->parts = NULL;
	net_pool_close(cache->pool);
	compiled_bundle_unref(cache->now);
	mem_free(cache);
}
