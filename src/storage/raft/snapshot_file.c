/* The snapshot file. Its numbers are big-endian:
 *
 *   u64 index, u64 term, u64 index of the configuration, u32 length of the configuration,
 *   the configuration in libraft's encoding, the state as one zstd frame,
 *   u32 CRC-32 of all preceding bytes */
#include "storage/raft/snapshot_file.h"

#include <assert.h>
#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <zlib.h>
#include <zstd.h>

#include "storage/raft/config_codec.h"
#include "storage/raft/member_file.h"

#define NAME_PREFIX "snapshot-"

enum {
	HEADER_SIZE = 3 * 8 + 4,
	CHECKSUM_SIZE = 4,
	ZSTD_LEVEL = 1, /* the fastest regular level, because an install waits for it */
	/* A state that does not compress grows by under 1%, and a configuration is small. */
	FILE_MAX = CLUSTER_SNAPSHOT_MAX + CLUSTER_SNAPSHOT_MAX / 100,
};

static uint32_t
checksum(const char *bytes, size_t len)
{
	return (uint32_t)crc32_z(0, (const unsigned char *)bytes, len);
}

void
snapshot_encode(const struct raft_snapshot *snapshot, struct buf *out)
{
	const struct raft_buffer *state = &snapshot->bufs[0];
	size_t start = out->len, room = ZSTD_compressBound(state->len), len;
	struct raft_buffer conf;

	assert(snapshot->n_bufs == 1);
	MUST(raft_configuration_encode(&snapshot->configuration, &conf) == 0);
	buf_add_u64(out, snapshot->index);
	buf_add_u64(out, snapshot->term);
	buf_add_u64(out, snapshot->configuration_index);
	buf_add_u32(out, (uint32_t)conf.len);
	buf_add(out, conf.base, conf.len);
	raft_free(conf.base);

	buf_reserve(out, room + CHECKSUM_SIZE);
	len = ZSTD_compress(out->data + out->len, room, state->base, state->len, ZSTD_LEVEL);
	MUST(!ZSTD_isError(len));
	out->len += len;
	buf_add_u32(out, checksum(out->data + start, out->len - start));
}

static bool
decompress_state(const unsigned char *frame, size_t len, struct raft_buffer *state)
{
	/* zstd reports an invalid frame as a size near the largest number. */
	unsigned long long size = ZSTD_getFrameContentSize(frame, len);

	if (size == 0 || size > CLUSTER_SNAPSHOT_MAX)
		return false;
	state->len = (size_t)size;
	state->base = raft_malloc(state->len);
	return ZSTD_decompress(state->base, state->len, frame, len) == state->len;
}

struct raft_snapshot *
snapshot_decode(struct str bytes)
{
	const unsigned char *p = (const unsigned char *)bytes.p;
	struct raft_snapshot *snapshot;
	size_t len, conf_len;

	if (bytes.len < HEADER_SIZE + CHECKSUM_SIZE)
		return NULL;
	len = bytes.len - CHECKSUM_SIZE;
	conf_len = bytes_get_u32(p + 24);
	if (bytes_get_u32(p + len) != checksum(bytes.p, len) || conf_len > len - HEADER_SIZE)
		return NULL;

	snapshot = raft_calloc(1, sizeof(*snapshot));
	snapshot->index = bytes_get_u64(p);
	snapshot->term = bytes_get_u64(p + 8);
	snapshot->configuration_index = bytes_get_u64(p + 16);
	snapshot->bufs = raft_calloc(1, sizeof(snapshot->bufs[0]));
	snapshot->n_bufs = 1;
	p += HEADER_SIZE;
	len -= HEADER_SIZE;
	if (conf_decode(p, conf_len, &snapshot->configuration) &&
	    decompress_state(p + conf_len, len - conf_len, &snapshot->bufs[0]))
		return snapshot;
	snapshot_free(snapshot);
	return NULL;
}

void
snapshot_free(struct raft_snapshot *snapshot)
{
	if (snapshot == NULL)
		return;
	raft_configuration_close(&snapshot->configuration);
	raft_free(snapshot->bufs[0].base);
	raft_free(snapshot->bufs);
	raft_free(snapshot);
}

static void
get_path(const char *dir, raft_index index, char out[PATH_MAX])
{
	snprintf(out, PATH_MAX, "%s/" NAME_PREFIX "%llu", dir, index);
}

enum err
snapshot_file_write(const char *dir, const struct raft_snapshot *snapshot, struct diag *diag)
{
	struct buf bytes = { 0 };
	char path[PATH_MAX];
	enum err e;

	get_path(dir, snapshot->index, path);
	snapshot_encode(snapshot, &bytes);
	e = file_write_atomic(path, bytes.data, bytes.len, diag);
	buf_fini(&bytes);
	return e;
}

enum err
snapshot_file_read(const char *dir, raft_index index, struct raft_snapshot **ret_snapshot,
    struct diag *diag)
{
	struct raft_snapshot *snapshot;
	struct buf bytes = { 0 };
	char path[PATH_MAX];
	enum err e;

	get_path(dir, index, path);
	e = file_read(path, FILE_MAX, &bytes, diag);
	snapshot = snapshot_decode(buf_str(&bytes));
	buf_fini(&bytes);
	if (snapshot != NULL && snapshot->index == index) {
		*ret_snapshot = snapshot;
		return OK;
	}
	snapshot_free(snapshot);
	if (e == ERR_IO)
		return e;
	return err_set(diag, ERR_CORRUPT, "the log is damaged: %s %s. " MEMBER_REJOIN_HINT, path,
	    e == ERR_NOTFOUND ? "is missing" : "has a wrong checksum or content");
}

enum err
snapshot_file_remove(const char *dir, raft_index index, struct diag *diag)
{
	char path[PATH_MAX];

	get_path(dir, index, path);
	return file_remove_tree(path, diag);
}

enum err
snapshot_file_remove_others(const char *dir, raft_index index, struct diag *diag)
{
	char kept[PATH_MAX], path[PATH_MAX];
	DIR *handle = opendir(dir);
	struct dirent *entry;
	enum err e = OK;

	if (handle == NULL)
		return err_errno(diag, dir);
	get_path(dir, index, kept);
	while (e == OK && (entry = readdir(handle)) != NULL) {
		snprintf(path, sizeof(path), "%s/%s", dir, entry->d_name);
		if (strncmp(entry->d_name, NAME_PREFIX, strlen(NAME_PREFIX)) == 0 &&
		    strcmp(path, kept) != 0)
			e = file_remove_tree(path, diag);
	}
	closedir(handle);
	return e;
}
