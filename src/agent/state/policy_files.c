/* Assembles bundles and documents from downloaded chunks, and keeps them in the data directory. */
#include "agent/state/policy_files.h"

#include <dirent.h>

#include "opa/bundle/bundle.h"

enum {
	/* A controller that lags may lack a new file for a moment, which is not worth a report. */
	FAILURES_REPORTED = 3,
	PAUSE_MAX_S = 10, /* Between two attempts to download a file. */
	/* The saved state can be ten seconds old, and a restart needs the files that it names. */
	UNUSED_KEEP_S = 15,
};

static const char *const prefixes[] = {
	[POLICY_FILE_BUNDLE] = "bundle-",
	[POLICY_FILE_DOCUMENT] = "data-",
};

bool
policy_file_digest_is_valid(struct str sha256)
{
	for (size_t i = 0; i < sha256.len; i++)
		if (sha256.p[i] == '\0' || strchr("0123456789abcdef", sha256.p[i]) == NULL)
			return false;
	return sha256.len == SHA256_HEX_SIZE - 1;
}

static void
write_path(const struct policy_files *files, enum policy_file_kind kind, struct str name,
    struct buf *out)
{
	buf_printf(out, "%s/%s" STR_FMT, files->directory, prefixes[kind], STR_ARG(name));
}

static struct policy_file *
find(const struct policy_files *files, enum policy_file_kind kind, struct str sha256)
{
	struct buf path = { 0 };
	struct policy_file *file;

	write_path(files, kind, sha256, &path);
	file = map_get(&files->by_path, buf_str(&path));
	buf_fini(&path);
	return file;
}

struct policy_file *
policy_files_get(struct policy_files *files, enum policy_file_kind kind, struct str sha256)
{
	struct policy_file *file = find(files, kind, sha256);
	struct buf path = { 0 };

	if (file != NULL)
		return file;
	file = mem_zalloc(sizeof(*file));
	file->kind = kind;
	memcpy(file->sha256, sha256.p, MIN(sha256.len, sizeof(file->sha256) - 1));
	write_path(files, kind, sha256, &path);
	file->path = buf_take(&path);
	(void)map_put(&files->by_path, str_from_c(file->path), file);
	return file;
}

/* A temporary file that a crash has left is found too. It has no user, so it is deleted. */
static void
add_stored(struct policy_files *files, enum policy_file_kind kind, const char *name)
{
	size_t len = strlen(prefixes[kind]);

	if (strncmp(name, prefixes[kind], len) == 0)
		policy_files_get(files, kind, str_from_c(name + len))->is_stored = true;
}

void
policy_files_init(struct policy_files *files, const char *directory, struct file_writer *writer)
{
	DIR *dir = writer == NULL ? NULL : opendir(directory);
	const struct dirent *entry;

	*files = (struct policy_files){ .directory = directory, .writer = writer };
	if (dir == NULL)
		return;
	while ((entry = readdir(dir)) != NULL) {
		add_stored(files, POLICY_FILE_BUNDLE, entry->d_name);
		add_stored(files, POLICY_FILE_DOCUMENT, entry->d_name);
	}
	closedir(dir);
}

static void
drop_bytes(struct policy_file *file)
{
	buf_fini(&file->bytes);
	file->is_complete = false;
}

static void
file_free(struct policy_files *files, struct policy_file *file)
{
	if (files->writer != NULL)
		file_writer_detach(files->writer, file->path);
	drop_bytes(file);
	mem_free(file->error);
	mem_free(file->path);
	mem_free(file);
}

void
policy_files_fini(struct policy_files *files)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&files->by_path, &i)) != NULL;)
		file_free(files, entry->data);
	map_fini(&files->by_path);
}

/* -- Downloads -------------------------------------------------------------- */

/* A compiled layer keeps its documents in the policy cache, but not its archive. */
static bool
is_in_policy_cache(const struct policy_file *file)
{
	return file->kind == POLICY_FILE_DOCUMENT && file->n_compiled != 0;
}

bool
policy_files_has(const struct policy_files *files, const struct policy_file *file)
{
	if (file->is_complete)
		return true;
	/* A document that could not be stored is downloaded again, for another attempt. */
	if (is_in_policy_cache(file))
		return file->is_stored || files->writer == NULL;
	return file->is_stored && !file_writer_is_pending(files->writer, file->path);
}

bool
policy_files_should_fetch(const struct policy_files *files, const struct policy_file *file)
{
	return file->pause_s == 0 && !policy_files_has(files, file);
}

uint64_t
policy_file_offset(const struct policy_file *file)
{
	return file->bytes.len;
}

static void
fail_download(struct policy_file *file, struct str error)
{
	drop_bytes(file);
	file->n_failures++;
	file->pause_s = file->n_failures < FAILURES_REPORTED ?
	    1 :
	    MIN(file->n_failures, (unsigned)PAUSE_MAX_S);
	mem_free(file->error);
	file->error = mem_memdup0(error.p, error.len);
}

static bool
has_valid_size(const struct policy_file *file, const struct wire_fetched *chunk, struct str body)
{
	if (file->kind == POLICY_FILE_DOCUMENT && chunk->size != file->size)
		return false;
	return body.len != 0 && chunk->size <= BUNDLE_ARCHIVE_BYTES_MAX &&
	    file->bytes.len + body.len <= chunk->size;
}

static bool
is_awaited(const struct policy_files *files, const struct policy_file *file)
{
	return file != NULL && file->n_users != 0 && !policy_files_has(files, file);
}

struct policy_file *
policy_files_add_chunk(struct policy_files *files, const struct wire_message *message)
{
	struct policy_file *file;
	struct wire_fetched chunk;

	wire_fetched_read(message->fields, &chunk);
	file = find(files, POLICY_FILE_BUNDLE, chunk.sha256);
	if (!is_awaited(files, file))
		file = find(files, POLICY_FILE_DOCUMENT, chunk.sha256);
	if (!is_awaited(files, file))
		return NULL;
	if (!str_eq_c(chunk.code, "OK")) {
		fail_download(file, chunk.text.len != 0 ? chunk.text : chunk.code);
	} else if (chunk.offset != file->bytes.len ||
	    !has_valid_size(file, &chunk, message->body)) {
		fail_download(file, STR("a chunk has the wrong offset or size"));
	} else {
		buf_add_str(&file->bytes, message->body);
		file->is_complete = file->bytes.len == chunk.size;
	}
	return file;
}

const char *
policy_file_error(const struct policy_file *file)
{
	return file->n_failures >= FAILURES_REPORTED ? file->error : NULL;
}

/* -- Reading and storing ---------------------------------------------------- */

struct policy_file_source
policy_file_locate(struct policy_file *file)
{
	return (struct policy_file_source){ file,
		file->is_complete ? buf_str(&file->bytes) : STR(""), file->is_stored };
}

enum err
policy_file_read(const struct policy_file_source *source, struct buf *out, struct diag *diag)
{
	char digest[SHA256_HEX_SIZE];
	size_t start = out->len;
	enum err e = OK;

	if (source->bytes.len != 0)
		buf_add_str(out, source->bytes);
	else if (source->is_stored)
		e = file_read(source->file->path, BUNDLE_ARCHIVE_BYTES_MAX, out, diag);
	if (e != OK)
		return e;
	sha256_hex(buf_cstr(out) + start, out->len - start, digest);
	if (strcmp(digest, source->file->sha256) != 0)
		return err_set(diag, ERR_CORRUPT, "the file does not match its digest");
	return OK;
}

void
policy_file_discard(struct policy_file *file, const char *error)
{
	if (file->is_complete)
		fail_download(file, str_from_c(error));
	file->is_stored = false;
}

static void
on_stored(void *owner, const struct diag *error)
{
	struct policy_file *file = owner;

	if (error == NULL)
		return;
	file->is_stored = false;
	log_warn("cannot store a policy file: path=%s error=%s", error->file, error->text);
}

static void
drop_unneeded_bytes(const struct policy_files *files, struct policy_file *file)
{
	bool awaits_storing = files->writer != NULL && !file->is_stored;

	if (file->n_users == file->n_compiled || (is_in_policy_cache(file) && !awaits_storing))
		drop_bytes(file);
}

void
policy_files_store(struct policy_files *files, struct policy_file *file)
{
	struct file_write request = {
		.path = file->path, .mode = FILE_WRITE_ATOMIC, .done = on_stored, .owner = file
	};

	file->n_failures = 0;
	if (file->is_complete && !file->is_stored && files->writer != NULL) {
		file->is_stored = true;
		buf_add_str(&request.content, buf_str(&file->bytes));
		file_writer_submit(files->writer, request);
	}
	drop_unneeded_bytes(files, file);
}

void
policy_files_poll(struct policy_files *files)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&files->by_path, &i)) != NULL;) {
		struct policy_file *file = entry->data;

		drop_unneeded_bytes(files, file);
		if (file->pause_s != 0)
			file->pause_s--;
		file->unused_s = file->n_users == 0 ? file->unused_s + 1 : 0;
		if (file->unused_s < UNUSED_KEEP_S)
			continue;
		if (files->writer != NULL)
			file_writer_submit(files->writer,
			    (struct file_write){ .path = file->path, .mode = FILE_WRITE_REMOVE });
		(void)map_delete(&files->by_path, entry->key);
		file_free(files, file);
	}
}
