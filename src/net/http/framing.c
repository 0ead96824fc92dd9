/* Strict validation of the fields that libmicrohttpd has parsed leniently.
 *
 * Before version 1.0, the library also hides some faults: it cuts a line at a NUL, appends a folded
 * line to the field's name, accepts a bare LF, and takes a field without a name for the end of the
 * head. It parses in place, so these show in the addresses: the fields of a valid head follow each
 * other with exactly one CRLF in between. */
#include "net/http/framing.h"

#include <microhttpd.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/base.h"

enum { CRLF_BYTES = 2 };

#define DIGITS "0123456789"
/* RFC 9110, section 5.6.2 */
#define TOKEN_CHARACTERS \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ!#$%&'*+-.^_`|~" DIGITS

struct field_scan {
	const char *error;
	unsigned n_lengths, n_encodings, n_hosts;
	uintptr_t next_line; /* the address at which the next line should start */
	bool has_gap; /* a line or the version started elsewhere */
};

static bool
consists_of(const char *text, const char *characters)
{
	return text[0] != '\0' && text[strspn(text, characters)] == '\0';
}

/* Returns the address of the line after the one that ends with `text`. */
static uintptr_t
line_after(const char *text)
{
	return (uintptr_t)text + strlen(text) + CRLF_BYTES;
}

static enum MHD_Result
scan_field(void *data, enum MHD_ValueKind kind, const char *name, const char *value)
{
	struct field_scan *scan = data;

	UNUSED(kind);
	if (!consists_of(name, TOKEN_CHARACTERS) || value == NULL || strchr(value, '\r') != NULL) {
		scan->error = "a field has an invalid character in its name or value";
		return MHD_NO;
	}
	if (strcasecmp(name, MHD_HTTP_HEADER_CONTENT_LENGTH) == 0) {
		scan->n_lengths++;
		if (!consists_of(value, DIGITS))
			scan->error = "Content-Length must be one decimal number";
		else if (strtoull(value, NULL, 10) == MHD_SIZE_UNKNOWN)
			scan->error = "Content-Length is too large"; /* The body would never end. */
	} else if (strcasecmp(name, MHD_HTTP_HEADER_TRANSFER_ENCODING) == 0) {
		scan->n_encodings++;
		if (strcasecmp(value, "chunked") != 0)
			scan->error = "Transfer-Encoding must be chunked";
	} else if (strcasecmp(name, MHD_HTTP_HEADER_HOST) == 0) {
		scan->n_hosts++;
	}
	scan->has_gap |= (uintptr_t)name != scan->next_line;
	scan->next_line = line_after(value);
	return MHD_YES;
}

/* Returns true if an old library has dropped or moved bytes of the head that begins at `start`. */
static bool
has_hidden_bytes(struct MHD_Connection *connection, const char *start,
    const struct field_scan *scan)
{
	const union MHD_ConnectionInfo *info;

	if (strncmp(MHD_get_version(), "0.", 2) != 0)
		return false;
	info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE);
	return info == NULL || scan->has_gap ||
	    scan->next_line + CRLF_BYTES != (uintptr_t)start + info->header_size;
}

const char *
framing_check_head(struct MHD_Connection *connection, const char *method, const char *target,
    const char *version)
{
	/* One space follows the method, and one the target. */
	uintptr_t version_start = (uintptr_t)method + strlen(method) + 1 + strlen(target) + 1;
	struct field_scan scan = { .next_line = line_after(version),
		.has_gap = (uintptr_t)version != version_start };

	if (!consists_of(method, TOKEN_CHARACTERS) || strpbrk(target, " \t\v\f\r") != NULL)
		return "the request line has an invalid character";
	(void)MHD_get_connection_values(connection, MHD_HEADER_KIND, scan_field, &scan);
	if (scan.error != NULL)
		return scan.error;
	if (scan.n_lengths + scan.n_encodings > 1)
		return "send only one Content-Length or Transfer-Encoding";
	if (scan.n_encodings != 0 && strcmp(version, MHD_HTTP_VERSION_1_0) == 0)
		return "Transfer-Encoding needs HTTP/1.1";
	if (scan.n_hosts > 1)
		return "send only one Host";
	if (has_hidden_bytes(connection, method, &scan))
		return "the head has a NUL, a stray space, a header without a name, or a line "
		       "without CRLF";
	return NULL;
}

const char *
framing_check_trailers(struct MHD_Connection *connection)
{
	struct field_scan scan = { 0 };

	(void)MHD_get_connection_values(connection, MHD_FOOTER_KIND, scan_field, &scan);
	/* Every valid header must pass here: if the final CRLF arrives in two parts, version 0.9
	 * repeats the last header as a trailer. */
	return scan.n_lengths != 0 ? "Content-Length must not be a trailer" : scan.error;
}
