/* Pipelining admin client for benchmarks: length-prefixed framing, response
 * decoding and latency percentiles. */
#include "bench/common/admin_client.h"

#include <stdlib.h>

enum { CONNECT_S = 5 };

bool
bench_fail(const char *context, const char *reason)
{
	fprintf(stderr, "bench: %s: %s\n", context, reason);
	return false;
}

bool
bench_conn_open(struct bench_conn *conn, const char *address, struct pki *pki)
{
	struct diag diag = { 0 };

	*conn = (struct bench_conn){ .link = { .fd = -1 } };
	if ((pki == NULL ? admin_conn_open_local(address, &conn->link, &diag) :
			   admin_conn_open_remote(address, pki,
			       clock_mono_ns() + CONNECT_S * NS_PER_S, &conn->link, &diag)) != OK)
		return bench_fail(address, diag.text);
	return bench_conn_queue(conn, WIRE_HELLO,
	    FIELDS({ "protocol", value_int(WIRE_PROTOCOL) },
		{ "program", value_string_c("bench") }));
}

void
bench_conn_fini(struct bench_conn *conn)
{
	admin_conn_close(&conn->link);
	buf_fini(&conn->in);
	buf_fini(&conn->out);
}

bool
bench_conn_queue(struct bench_conn *conn, enum wire_type type, const struct wire_field fields[])
{
	struct buf *out = &conn->out;
	struct diag diag = { 0 };
	size_t at = out->len, len;

	buf_add(out, "\0\0\0", BENCH_HEADER);
	if (wire_encode_fields(type, fields, str_from("", 0), out, &diag) != OK)
		return bench_fail("cannot encode request", diag.text);
	len = out->len - at - BENCH_HEADER;
	for (int i = 0; i < BENCH_HEADER; i++)
		out->data[at + i] = (char)(len >> (8 * (BENCH_HEADER - 1 - i)));
	return true;
}

bool
bench_conn_flush(struct bench_conn *conn)
{
	struct diag diag = { 0 };
	enum err e = admin_conn_send(&conn->link, conn->out.data, conn->out.len, &diag);

	buf_clear(&conn->out);
	return e == OK || bench_fail("cannot send", diag.text);
}

bool
bench_conn_read(struct bench_conn *conn)
{
	struct diag diag = { 0 };

	return admin_conn_read(&conn->link, 0, &conn->in, &diag) == OK ||
	    bench_fail("cannot read", diag.text);
}

bool
bench_conn_frame(const struct bench_conn *conn, size_t at, struct str *ret)
{
	const unsigned char *p = (const unsigned char *)conn->in.data + at;
	size_t available = conn->in.len - at, len;

	if (available < BENCH_HEADER)
		return false;
	len = (size_t)p[0] << 24 | (size_t)p[1] << 16 | (size_t)p[2] << 8 | p[3];
	if (available - BENCH_HEADER < len)
		return false;
	*ret = str_from((const char *)p + BENCH_HEADER, len);
	return true;
}

void
bench_conn_consume(struct bench_conn *conn, size_t len)
{
	conn->in.len -= len;
	memmove(conn->in.data, conn->in.data + len, conn->in.len);
}

bool
bench_parse_response(struct arena *arena, struct str frame, uint64_t *ret_id)
{
	struct wire_message message;
	struct diag diag = { 0 };
	struct str text;

	if (wire_decode(arena, frame, WIRE_CHANNEL_ADMIN, &message, &diag) != OK)
		return bench_fail("bad response", diag.text);
	*ret_id = 0;
	if (message.type == WIRE_WELCOME)
		return true;
	if (message.type != WIRE_RESPONSE)
		return bench_fail("bad response", wire_type_name(message.type));
	*ret_id = wire_u64_or(message.fields, "id", 0);
	if (str_eq_c(wire_str_or(message.fields, "code", STR("")), "OK"))
		return true;
	text = wire_str_or(message.fields, "text", STR("refused"));
	return bench_fail("bad response", arena_strndup(arena, text.p, text.len));
}

static int
compare_int64(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return (x > y) - (x < y);
}

void
bench_print_percentiles(const char *prefix, int64_t *ns, size_t n)
{
	static const size_t percents[] = { 50, 95, 99 };

	qsort(ns, n, sizeof(*ns), compare_int64);
	for (size_t i = 0; i < ARRAY_LEN(percents); i++)
		printf("%sp%zu %.3f\n", prefix, percents[i],
		    (double)ns[(n - 1) * percents[i] / 100] / NS_PER_MS);
}
