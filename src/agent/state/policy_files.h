/* The bundle archives and documents that an agent's layers consist of, by their SHA-256 digests.
 *
 * A file is downloaded once, however many layers use it. Its bytes stay in memory only until it is
 * compiled. It is stored only then, so that a stalled disk delays no change of policy. Call the
 * functions on the event loop thread, unless noted otherwise. */
#pragma once

#include "agent/runtime/file_writer.h"
#include "api/wire/wire.h"
#include "base/sha256.h"

enum policy_file_kind { POLICY_FILE_BUNDLE, POLICY_FILE_DOCUMENT };

struct policy_file {
	enum policy_file_kind kind;
	char sha256[SHA256_HEX_SIZE];
	uint64_t size; /* Of a document. */
	/* The caller counts the versions of layers that consist of the file, and those of them that
	 * are compiled. */
	unsigned n_users, n_compiled;
	/* The remaining members are private. */
	char *path; /* DIRECTORY/bundle-DIGEST or DIRECTORY/data-DIGEST. */
	struct buf bytes; /* What has been downloaded. */
	bool is_complete; /* `bytes` is the whole file. */
	bool is_stored; /* The data directory has it, or the writer is about to store it. */
	unsigned n_failures; /* Consecutive failed downloads. */
	char *error; /* Of the last one, or NULL. */
	unsigned pause_s; /* Until the next attempt. */
	unsigned unused_s;
};

struct policy_files {
	const char *directory;
	struct file_writer *writer; /* NULL without a data directory. */
	struct map by_path; /* Owns each struct policy_file. */
};

/* Finds the files in `directory`. Borrows the arguments. */
void policy_files_init(struct policy_files *files, const char *directory,
    struct file_writer *writer);

/* Frees the memory. The writer still completes its requests. */
void policy_files_fini(struct policy_files *files);

/* Returns true if `sha256` is a hexadecimal digest, and thus safe in a file name. */
bool policy_file_digest_is_valid(struct str sha256);

/* Returns the file with a valid digest. It exists at least as long as it has users. */
struct policy_file *policy_files_get(struct policy_files *files, enum policy_file_kind kind,
    struct str sha256);

/* Returns true if a layer can be compiled without downloading the file. */
bool policy_files_has(const struct policy_files *files, const struct policy_file *file);

/* Returns true if the file is missing, and its download is not pausing after a failure. */
bool policy_files_should_fetch(const struct policy_files *files, const struct policy_file *file);

/* Returns the offset at which the download continues. */
uint64_t policy_file_offset(const struct policy_file *file);

/* Appends a downloaded chunk, or records a failure. Returns the file, or NULL if none needs it. */
struct policy_file *policy_files_add_chunk(struct policy_files *files,
    const struct wire_message *message);

/* Returns why the download keeps failing, or NULL. */
const char *policy_file_error(const struct policy_file *file);

/* Where a worker finds a file. It stays valid until the file is discarded or stored, or until
 * policy_files_poll(). */
struct policy_file_source {
	struct policy_file *file;
	struct str bytes; /* Empty if they must be read from the data directory. */
	bool is_stored;
};

struct policy_file_source policy_file_locate(struct policy_file *file);

/* Appends the file's bytes to `out`, and verifies them. Any thread may call it. */
[[nodiscard]] enum err policy_file_read(const struct policy_file_source *source, struct buf *out,
    struct diag *diag);

/* Makes a file that could not be read count as missing. */
void policy_file_discard(struct policy_file *file, const char *error);

/* Stores a file that has been compiled, and frees its bytes unless another layer needs them. */
void policy_files_store(struct policy_files *files, struct policy_file *file);

/* Ends pauses, and deletes the files that have been unused for a while. Call once per second. */
void policy_files_poll(struct policy_files *files);
