/* Reads and writes bundle archives (.tar.gz) in memory, using libarchive.
 *
 * Only tar and gzip are enabled, to minimize the attack surface. Every
 * decompressed byte counts against the limits, including those of discarded
 * files. */
#include <archive.h>
#include <archive_entry.h>
#include <stdlib.h>

#include "base/str_split.h"
#include "opa/bundle/files.h"

enum { CHUNK = 64 << 10 };

#define GZIP_MARK "\x1f\x8b" /* The gzip magic number. */

static enum err
fail(struct archive *a, const char *path, struct diag *diag)
{
	const char *text = archive_error_string(a);

	return err_at(diag, ERR_SYNTAX, path, 0, 0, "not a .tar.gz: %s",
	    text == NULL ? "damaged" : text);
}

/* Reads the current entry into `content`, or discards it if that is NULL. */
[[nodiscard]] static enum err
read_content(struct archive *a, struct bundle_files *files, const char *path, struct buf *content,
    struct diag *diag)
{
	for (;;) {
		char chunk[CHUNK];
		la_ssize_t n = archive_read_data(a, chunk, sizeof(chunk));
		enum err e;

		if (n < 0)
			return fail(a, path, diag);
		if (n == 0)
			return OK;
		e = bundle_files_grow(files, path, content == NULL ? 0 : content->len, (size_t)n,
		    diag);
		if (e != OK)
			return e;
		if (content != NULL)
			buf_add(content, chunk, (size_t)n);
	}
}

/* Matches one component of a path, where * stands for any text but a leading dot. This takes linear
 * time. With fnmatch(), a hostile pattern and archive would occupy a worker for a minute. */
static bool
component_matches(struct str pattern, struct str name)
{
	struct str literal;

	if (str_find(pattern, STR("*"), 0) < 0)
		return str_eq(pattern, name);
	literal = str_take_until(&pattern, "*");
	if (literal.len == 0 ? str_starts_with(name, STR(".")) : !str_starts_with(name, literal))
		return false;
	for (;;) {
		ptrdiff_t at = str_find(name, literal, 0);

		if (at < 0)
			return false;
		name = str_from(name.p + at + literal.len, name.len - (size_t)at - literal.len);
		if (str_find(pattern, STR("*"), 0) < 0)
			return str_ends_with(name, pattern);
		literal = str_take_until(&pattern, "*");
	}
}

/* Makes `*name` relative to the folder that matches `files->folder`, or sets it to NULL if the
 * entry is in no such folder. */
[[nodiscard]] static enum err
strip_folder(struct bundle_files *files, const char **name, struct diag *diag)
{
	const char *path = *name + (strncmp(*name, "./", 2) == 0 ? 2 : 0);
	struct str pattern = str_from_c(files->folder), rest = str_from_c(path), folder;

	*name = NULL;
	do {
		if (str_find(rest, STR("/"), 0) < 0 ||
		    !component_matches(str_take_until(&pattern, "/"), str_take_until(&rest, "/")))
			return OK;
	} while (pattern.len != 0);
	folder = str_from(path, (size_t)(rest.p - path) - 1);
	if (files->root == NULL)
		files->root = arena_strndup(files->arena, folder.p, folder.len);
	if (!str_eq_c(folder, files->root))
		return err_set(diag, ERR_REFUSED,
		    "the folder '%s' matches both %s and " STR_FMT ": state one of them",
		    files->folder, files->root, STR_ARG(folder));
	*name = rest.p;
	return OK;
}

[[nodiscard]] static enum err
read_entry(struct archive *a, struct archive_entry *entry, struct bundle_files *files,
    struct buf *content, struct diag *diag)
{
	const char *name = archive_entry_pathname(entry), *path;
	enum err e;

	if (name == NULL)
		return err_set(diag, ERR_REFUSED, "the archive has an entry without a name");
	if (archive_entry_filetype(entry) == AE_IFDIR && archive_entry_hardlink(entry) == NULL)
		return OK;
	if (name[0] == '/') /* `opa build` writes paths with a leading slash. */
		name++;
	e = files->folder == NULL ? OK : strip_folder(files, &name, diag);
	if (e != OK)
		return e;
	if (name == NULL)
		return read_content(a, files, NULL, NULL, diag);
	if (archive_entry_filetype(entry) != AE_IFREG || archive_entry_hardlink(entry) != NULL)
		return err_at(diag, ERR_REFUSED, name, 0, 0,
		    "not a regular file or directory: links and devices are not allowed");
	e = bundle_files_begin(files, name, &path, diag);
	if (e != OK)
		return e;
	buf_clear(content);
	e = read_content(a, files, path, content, diag);
	if (e == OK)
		bundle_files_add(files, path, buf_str(content));
	return e;
}

[[nodiscard]] static enum err
read_entries(struct archive *a, struct bundle_files *files, struct diag *diag)
{
	struct buf content = { 0 };
	enum err e = OK;

	for (unsigned n = 0; e == OK; n++) {
		struct archive_entry *entry;
		int status = archive_read_next_header(a, &entry);

		if (status == ARCHIVE_EOF)
			break;
		if (status != ARCHIVE_OK && status != ARCHIVE_WARN)
			e = fail(a, NULL, diag);
		else if (n >= BUNDLE_ENTRIES_MAX)
			e = err_set(diag, ERR_LIMIT, "the archive has more than %d entries",
			    BUNDLE_ENTRIES_MAX);
		else
			e = read_entry(a, entry, files, &content, diag);
	}
	buf_fini(&content);
	return e;
}

enum err
bundle_unpack(struct bundle_files *files, struct str bytes, struct diag *diag)
{
	struct archive *a;
	enum err e;

	if (bytes.len > BUNDLE_ARCHIVE_BYTES_MAX)
		return err_set(diag, ERR_LIMIT, "the archive is larger than %d bytes",
		    BUNDLE_ARCHIVE_BYTES_MAX);
	a = archive_read_new();
	if (a == NULL)
		abort();
	/* Append exactly one gzip filter. A filter that is merely enabled would
	 * be applied recursively to nested streams. */
	if ((str_starts_with(bytes, STR(GZIP_MARK)) &&
		archive_read_append_filter(a, ARCHIVE_FILTER_GZIP) != ARCHIVE_OK) ||
	    archive_read_support_format_tar(a) != ARCHIVE_OK ||
	    /* Also read past the end-of-archive marker, so that no entry escapes
	     * validation. */
	    archive_read_set_format_option(a, "tar", "read_concatenated_archives", "1") !=
		ARCHIVE_OK ||
	    archive_read_open_memory(a, bytes.p, bytes.len) != ARCHIVE_OK)
		e = fail(a, NULL, diag);
	else
		e = read_entries(a, files, diag);
	archive_read_free(a);
	return e;
}

/* -- Writing -- */

static la_ssize_t
append(struct archive *a, void *data, const void *p, size_t len)
{
	UNUSED(a);
	buf_add(data, p, len);
	return (la_ssize_t)len;
}

static bool
write_file(struct archive *a, const struct bundle_file *file)
{
	struct archive_entry *entry = archive_entry_new();
	bool ok;

	if (entry == NULL)
		abort();
	archive_entry_set_pathname(entry, file->path);
	archive_entry_set_filetype(entry, AE_IFREG);
	archive_entry_set_perm(entry, 0644);
	archive_entry_set_size(entry, (la_int64_t)file->content.len);
	archive_entry_set_mtime(entry, 0, 0);
	/* In the C locale, libarchive warns about a non-ASCII name and stores its
	 * bytes unchanged. */
	ok = archive_write_header(a, entry) >= ARCHIVE_WARN &&
	    archive_write_data(a, file->content.p, file->content.len) ==
		(la_ssize_t)file->content.len;
	archive_entry_free(entry);
	return ok;
}

/* The output is reproducible: the files are already sorted, and no timestamp,
 * owner or host name is written. */
enum err
bundle_pack(const struct bundle_files *files, struct buf *out, struct diag *diag)
{
	struct archive *a;
	enum err e = OK;
	bool ok;

	a = archive_write_new();
	if (a == NULL)
		abort();
	ok = archive_write_add_filter_gzip(a) == ARCHIVE_OK &&
	    archive_write_set_format_pax_restricted(a) == ARCHIVE_OK &&
	    archive_write_set_filter_option(a, "gzip", "timestamp", NULL) == ARCHIVE_OK &&
	    archive_write_set_filter_option(a, "gzip", "compression-level", "9") == ARCHIVE_OK &&
	    /* Do not pad the last block with zeros after the gzip stream. */
	    archive_write_set_bytes_in_last_block(a, 1) == ARCHIVE_OK &&
	    archive_write_open(a, out, NULL, append, NULL) == ARCHIVE_OK;
	for (size_t i = 0; ok && i < files->list.n; i++)
		ok = write_file(a, &files->list.items[i]);
	ok = ok && archive_write_close(a) == ARCHIVE_OK;
	if (!ok)
		e = err_set(diag, ERR_IO, "cannot pack the bundle: %s",
		    archive_error_string(a) == NULL ? "unknown" : archive_error_string(a));
	archive_write_free(a);
	return e;
}
