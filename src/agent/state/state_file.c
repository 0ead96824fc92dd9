/* File format of the state cache's snapshot.
 *
 * The file holds the line "regent-agent state VERSION", a line with the hexadecimal
 * SHA-256 checksum of the body, and the body: one MessagePack map with the fields in
 * SNAPSHOT. */
#include "agent/state/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <unistd.h>

#include "regent/version.h"

enum { HEADER_MAX = 128 };

#define SNAPSHOT(FIELD) \
	FIELD(cluster, STR, REQUIRED, "cluster ID in hexadecimal") \
	FIELD##_AS(timeline, "generation", U64, REQUIRED, "timeline of the state") \
	FIELD(revision, U64, REQUIRED, "last applied revision") \
	FIELD(rows, LIST, REQUIRED, "rows, encoded as changes")
WIRE_STRUCT(snapshot_body, SNAPSHOT)

/* Returns the length of the header, which does not depend on `body`. */
static size_t
format_header(struct str body, char header[HEADER_MAX])
{
	char hex[SHA256_HEX_SIZE];

	sha256_hex(body.p, body.len, hex);
	return (size_t)snprintf(header, HEADER_MAX, "regent-agent state %d\n%s\n",
	    REGENT_FORMAT_AGENT_STATE, hex);
}

void
state_file_encode(const struct state_snapshot *snapshot, struct buf *file)
{
	struct arena *arena = arena_new();
	struct buf body = { 0 };
	char header[HEADER_MAX];

	value_to_msgpack(wire_object(arena, (struct wire_field[]){
	    { "cluster", value_string(snapshot->cluster) },
	    { "generation", wire_u64(arena, snapshot->timeline) },
	    { "revision", wire_u64(arena, snapshot->revision) },
	    { "rows", snapshot->rows },
	    { NULL, VALUE_UNDEF } }), &body);
	buf_add(file, header, format_header(buf_str(&body), header));
	buf_add_str(file, buf_str(&body));
	buf_fini(&body);
	arena_free(arena);
}

static bool
decode_file(struct str file, struct arena *arena, struct state_snapshot *ret)
{
	static const struct wire_spec fields[] = { SNAPSHOT(WIRE_SPEC) };
	char header[HEADER_MAX];
	size_t len = format_header(STR(""), header);
	struct snapshot_body decoded;
	struct value value;
	struct str body;

	if (file.len < len)
		return false;
	body = str_from(arena_strndup(arena, file.p + len, file.len - len),
	    file.len - len);
	IGNORE_RESULT(format_header(body, header));
	if (memcmp(file.p, header, len) != 0 ||
	    value_from_msgpack(arena, body, NULL, &value, NULL) != OK ||
	    wire_check(value, fields, ARRAY_LEN(fields), "state", NULL) != OK)
		return false;
	snapshot_body_read(value, &decoded);
	*ret = (struct state_snapshot){ decoded.cluster, decoded.timeline,
		decoded.revision, decoded.rows };
	return true;
}

enum err
state_file_read(const char *path, size_t bytes_max, struct arena *arena,
    struct state_snapshot *ret, struct diag *diag)
{
	struct buf file = { 0 };
	enum err e = file_read(path, bytes_max, &file, diag);

	if (e == OK && !decode_file(buf_str(&file), arena, ret))
		e = err_at(diag, ERR_CORRUPT, path, 0, 0, "invalid state file");
	buf_fini(&file);
	return e;
}

enum err
state_file_lock(const char *dir, int *ret_fd, struct diag *diag)
{
	struct buf path = { 0 };
	enum err e = OK;
	int fd;

	buf_printf(&path, "%s/lock", dir);
	fd = open(buf_cstr(&path), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (fd < 0)
		e = err_errno(diag, buf_cstr(&path));
	else if (flock(fd, LOCK_EX | LOCK_NB) != 0)
		e = errno != EWOULDBLOCK ? err_errno(diag, buf_cstr(&path)) :
		    err_set(diag, ERR_BUSY, "cannot lock %s: another agent uses it; "
			"give each agent its own --data-dir", dir);
	if (e == OK)
		*ret_fd = fd;
	else if (fd >= 0)
		IGNORE_RESULT(close(fd));
	buf_fini(&path);
	return e;
}
