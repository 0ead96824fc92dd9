/* Makes a controller extend the frames of the Raft transport as a later version may: hellos and
 * statuses are longer, and a frame of an unknown kind precedes each status. */
#include "storage/raft/conn.h"

enum err __real_conn_send(struct conn *conn, enum frame_kind kind, unsigned flags, struct str head,
    struct str body);
enum err __wrap_conn_send(struct conn *conn, enum frame_kind kind, unsigned flags, struct str head,
    struct str body);

enum err
__wrap_conn_send(struct conn *conn, enum frame_kind kind, unsigned flags, struct str head,
    struct str body)
{
	const struct str added = STR("\0added later"); /* The NUL ends the address of a hello. */
	bool is_status = kind == KIND_PING || kind == KIND_PONG;
	struct buf longer = { 0 };
	enum err e;

	if (!is_status && kind != KIND_HELLO && kind != KIND_WELCOME)
		return __real_conn_send(conn, kind, flags, head, body);
	if (is_status)
		(void)__real_conn_send(conn, KIND__COUNT, 0, STR(""), added);
	buf_add_str(&longer, body);
	buf_add_str(&longer, added);
	e = __real_conn_send(conn, kind, flags, head, buf_str(&longer));
	buf_fini(&longer);
	return e;
}
