/* File format of the state cache: a sequence of records.
 *
 * A record holds the line "regent-agent state VERSION", a line with the hexadecimal SHA-256
 * checksum and length of the body, and the body: one MessagePack map with the fields in
 * STATE_RECORD. */
#include "agent/state/state_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "regent/version.h"

enum { HEADER_MAX = 128, LENGTH_DIGITS = 8 };

/* Returns the length of the header, which does not depend on `body`. */
static size_t
format_header(struct str body, char header[HEADER_MAX])
{
	char hex[SHA256_HEX_SIZE];

	sha256_hex(body.p, body.len, hex);
	return (size_t)snprintf(header, HEADER_MAX, "regent-agent state %d\n%s %0*x\n",
	    REGENT_FORMAT_AGENT_STATE, hex, LENGTH_DIGITS, (unsigned)body.len);
}

void
state_file_encode(const struct state_record *record, struct buf *file)
{
	struct arena *arena = arena_new();
	struct buf body = { 0 };
	char header[HEADER_MAX];

	value_to_msgpack(OBJECT(arena, { "cluster", value_string(record->cluster) },
			     { "timeline", wire_u64(arena, record->timeline) },
			     { "revision", wire_u64(arena, record->revision) },
			     { "previous", wire_u64(arena, record->previous) },
			     { "summary", value_bool(record->summary) },
			     { "lossy", value_bool(record->lossy) }, { "rows", record->rows }),
	    &body);
	buf_add(file, header, format_header(buf_str(&body), header));
	buf_add_str(file, buf_str(&body));
	buf_fini(&body);
	arena_free(arena);
}

bool
state_file_decode(struct str *rest, struct arena *arena, struct state_record *ret)
{
	static const struct wire_spec fields[] = { STATE_RECORD(WIRE_SPEC) };
	char header[HEADER_MAX], digits[LENGTH_DIGITS + 1] = { 0 };
	size_t len = format_header(STR(""), header);
	struct value value;
	struct str body;

	if (rest->len < len)
		return false;
	memcpy(digits, rest->p + len - sizeof(digits), LENGTH_DIGITS);
	body = str_from(rest->p + len, strtoul(digits, NULL, 16));
	if (body.len > rest->len - len)
		return false;
	(void)format_header(body, header);
	if (memcmp(rest->p, header, len) != 0 ||
	    value_from_msgpack(arena, body, NULL, &value, NULL) != OK ||
	    wire_check_types(value, fields, ARRAY_LEN(fields), "state", NULL) != OK)
		return false;
	state_record_read(value, ret);
	*rest = str_from(body.p + body.len, rest->len - len - body.len);
	return true;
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
		e = errno != EWOULDBLOCK ?
		    err_errno(diag, buf_cstr(&path)) :
		    err_set(diag, ERR_BUSY,
			"cannot lock %s: another agent uses it; give each agent its own --data-dir",
			dir);
	if (e == OK)
		*ret_fd = fd;
	else if (fd >= 0)
		(void)close(fd);
	buf_fini(&path);
	return e;
}
