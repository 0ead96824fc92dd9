/* Parses request bodies for input.parsed_body: JSON, URL-encoded forms and
 * multipart/form-data (RFC 7578).
 *
 * The upstream service parses the body again, and any difference hides data from the
 * policy. The parser therefore rejects the constructs on which common parsers disagree. */
#include <strings.h>

#include "opa/envoy/internal.h"
#include "value/json_count.h"
#include "base/str_split.h"

enum {
	BOUNDARY_MAX = 70, /* Bytes, from RFC 2046. */
	HEADER_MAX = 4 << 10, /* Bytes of a Content-Type or Content-Disposition. */
};

enum format { OPAQUE, JSON, FORM, MULTIPART };

/* As in the OPA-Envoy plugin, a media type matches if it contains the name. */
static const struct {
	const char *name;
	enum format format;
} formats[] = {
	{ "application/x-www-form-urlencoded", FORM },
	{ "multipart/form-data", MULTIPART },
	{ "/json", JSON },
	{ "/x-json", JSON },
	{ "+json", JSON },
};

/* These character sets and encodings leave ASCII text unchanged. */
static const char *const charsets[] = { "", "utf-8", "utf8", "us-ascii", "iso-8859-1",
	"windows-1252", NULL };
static const char *const encodings[] = { "", "identity", "binary", "8bit", "7bit", NULL };

struct parser {
	struct arena *arena;
	size_t json_elements; /* The total of all parts. */
	struct diag *diag;
};

/* A Content-Type or Content-Disposition. An absent parameter has a NULL pointer. */
struct header {
	struct str type, boundary, charset, name;
	bool has_other_parameters;
};

static enum err
invalid(const struct parser *parser, const char *reason)
{
	return err_set(parser->diag, ERR_SYNTAX, "cannot parse the request body: %s", reason);
}

/* -- Headers -- */

static struct str
skip(struct str text, size_t n)
{
	return str_from(text.p + n, text.len - n);
}

static bool
equals_nocase(struct str text, const char *name)
{
	return text.len == strlen(name) &&
	    (text.len == 0 || strncasecmp(text.p, name, text.len) == 0);
}

static bool
is_listed(struct str text, const char *const *names)
{
	while (*names != NULL && !equals_nocase(text, *names))
		names++;
	return *names != NULL;
}

static bool
has_any(struct str text, const char *characters)
{
	for (size_t i = 0; i < text.len; i++)
		if (strchr(characters, text.p[i]) != NULL)
			return true;
	return false;
}

/* Removes a token or a quoted string, and the next semicolon, from `*rest`. */
static bool
cut_value(struct str *rest, struct str *ret)
{
	if (!str_starts_with(*rest, STR("\""))) {
		*ret = str_trim(opa_cut(rest, ';'));
		return !has_any(*ret, "\", \t") && !str_starts_with(*ret, STR("'"));
	}
	*rest = skip(*rest, 1);
	if (!envoy_contains(*rest, "\""))
		return false;
	*ret = opa_cut(rest, '"');
	return !str_ends_with(*ret, STR("\\")) && str_trim(opa_cut(rest, ';')).len == 0;
}

/* Parses `type; name=value; ...`. An unquoted comma indicates a repeated header. */
static bool
parse_header(struct arena *arena, struct str text, struct header *header)
{
	*header = (struct header){ .type = STR("") };
	if (text.len == 0 || text.len > HEADER_MAX || envoy_has_control(text))
		return text.len == 0;
	header->type = str_trim(opa_cut(&text, ';'));
	while ((text = str_trim(text)).len > 0) {
		struct str name = opa_cut(&text, '='), rest = name, value;
		struct str base = opa_cut(&rest, '*'); /* RFC 2231 adds "name*" and "name*0". */
		struct str *known = equals_nocase(base, "boundary") ? &header->boundary :
		    equals_nocase(base, "charset")		    ? &header->charset :
		    equals_nocase(base, "name")			    ? &header->name :
								      NULL;

		if (has_any(name, "\",; \t") || !cut_value(&text, &value))
			return false;
		/* Parsers that ignore quotes would find another parameter in the value. */
		if (has_any(value, ";") && envoy_contains(envoy_lowercase(arena, value), "name="))
			return false;
		if (known == NULL)
			header->has_other_parameters = true;
		else if (known->p != NULL || base.len != name.len || has_any(value, "\\"))
			return false;
		else
			*known = value;
	}
	return !has_any(header->type, "\", \t");
}

static enum format
find_format(struct arena *arena, struct str type)
{
	type = envoy_lowercase(arena, type);
	for (size_t i = 0; i < ARRAY_LEN(formats); i++)
		if (envoy_contains(type, formats[i].name))
			return formats[i].format;
	return OPAQUE;
}

/* -- JSON -- */

/* The recursion is bounded by ENVOY_JSON_DEPTH_MAX. */
static size_t
count_keys(struct value v)
{
	size_t n = 0;

	for (size_t i = 0; v.tag == VALUE_OBJECT && i < v.len; i++)
		n += 1 + count_keys(v.pairs[i].val);
	for (size_t i = 0; v.tag == VALUE_ARRAY && i < v.len; i++)
		n += count_keys(v.items[i]);
	return n;
}

static enum err
parse_json(struct parser *parser, struct str text, struct value *ret)
{
	const struct json_limits limits = { GRPC_MESSAGE_MAX, ENVOY_JSON_DEPTH_MAX };
	struct json_count count = json_count(text);
	enum err e;

	parser->json_elements += count.elements;
	if (parser->json_elements > ENVOY_JSON_ELEMENTS_MAX)
		return err_set(parser->diag, ERR_LIMIT,
		    "request body has more than %d JSON elements", ENVOY_JSON_ELEMENTS_MAX);
	if (!utf8_valid(text))
		return invalid(parser, "JSON is not valid UTF-8");
	e = value_from_json(parser->arena, text, &limits, ret, parser->diag);
	if (e == OK && count_keys(*ret) != count.keys)
		return invalid(parser, "a JSON object repeats a key");
	return e;
}

/* -- Multipart forms -- */

/* Removes the text up to and including `separator` from `*rest`, and stores the part
 * before it. Returns false if there is no separator. */
static bool
cut_at(struct str *rest, struct str separator, struct str *ret)
{
	ptrdiff_t at = str_find(*rest, separator, 0);

	if (at < 0)
		return false;
	*ret = str_from(rest->p, (size_t)at);
	*rest = skip(*rest, (size_t)at + separator.len);
	return true;
}

/* Removes a part's headers from `*part`, and fills in the zeroed `disposition` and `type`. */
static bool
cut_part_headers(struct arena *arena, struct str *part, struct header *disposition,
    struct header *type)
{
	struct str line, name;

	while (cut_at(part, STR("\r\n"), &line)) {
		struct header *known;

		if (line.len == 0)
			return true;
		if (envoy_has_control(line) || !cut_at(&line, STR(":"), &name) ||
		    has_any(name, " \t"))
			return false;
		known = equals_nocase(name, "content-disposition") ? disposition :
		    equals_nocase(name, "content-type")		   ? type :
								     NULL;
		if (known != NULL && (known->type.p != NULL || !parse_header(arena, line, known)))
			return false;
		if (equals_nocase(name, "content-transfer-encoding") &&
		    !is_listed(str_trim(line), encodings))
			return false;
	}
	return false;
}

static enum err
parse_part(struct parser *parser, struct str part, struct value_pair *field)
{
	struct header disposition = { 0 }, type = { 0 };

	if (!cut_part_headers(parser->arena, &part, &disposition, &type))
		return invalid(parser, "a part has a malformed, repeated or unsupported header");
	if (!equals_nocase(disposition.type, "form-data") || disposition.name.len == 0)
		return invalid(parser, "a part is not a named form field");
	if (!is_listed(type.charset, charsets) || type.boundary.p != NULL ||
	    (str_eq_c(disposition.name, "_charset_") && !is_listed(part, charsets)))
		return invalid(parser, "a part is nested or has an unsupported charset");
	field->key = value_string(utf8_to_valid(parser->arena, disposition.name));
	if (find_format(parser->arena, type.type) == JSON)
		return parse_json(parser, part, &field->val);
	field->val = value_string(utf8_to_valid(parser->arena, part));
	return OK;
}

/* Every occurrence of the boundary must be a well-formed delimiter, because lenient
 * parsers also accept one after a bare line feed or after the closing delimiter. */
static enum err
parse_multipart(struct parser *parser, const struct header *type, struct str body,
    struct value *ret)
{
	struct envoy_fields fields = { 0 };
	struct str delimiter, part;

	if (type->boundary.len == 0 || type->boundary.len > BOUNDARY_MAX ||
	    has_any(type->boundary, ",;") || str_trim(type->boundary).len != type->boundary.len ||
	    type->has_other_parameters || type->name.p != NULL)
		return invalid(parser, "Content-Type has no unambiguous boundary");
	delimiter = str_from_c(arena_printf(parser->arena, "--" STR_FMT, STR_ARG(type->boundary)));
	if (!cut_at(&body, delimiter, &part) ||
	    (part.len != 0 && !str_ends_with(part, STR("\r\n"))))
		return invalid(parser, "the first boundary is missing");
	while (str_starts_with(body, STR("\r\n"))) {
		struct value_pair field = { VALUE_NIL, VALUE_NIL };
		enum err e;

		if (fields.n == ENVOY_FIELDS_MAX)
			return err_set(parser->diag, ERR_LIMIT, "form has more than %d fields",
			    ENVOY_FIELDS_MAX);
		body = skip(body, 2);
		if (!cut_at(&body, delimiter, &part) || !str_ends_with(part, STR("\r\n")))
			return invalid(parser, "a part does not end with CRLF and a boundary");
		e = parse_part(parser, str_from(part.p, part.len - 2), &field);
		if (e != OK)
			return e;
		avec_push(parser->arena, &fields, field);
	}
	if (!str_starts_with(body, STR("--")) || str_trim(skip(body, 2)).len != 0)
		return invalid(parser, "unexpected text follows a boundary");
	*ret = envoy_fields_group(parser->arena, &fields);
	return OK;
}

/* -- Bodies -- */

static struct str
get_header(const struct envoy_request *request, const char *name)
{
	const struct value *v = value_object_find(request->headers, name);

	return v == NULL ? STR("") : value_str(*v);
}

/* Returns true for the length-prefixed messages of gRPC or Connect: a flag byte, four
 * bytes of length, and a compressed or JSON message. No JSON text starts like that, even
 * in UTF-16 or UTF-32, so the media type cannot hide a JSON body from the policy. */
static bool
is_framed(struct str type, struct str body)
{
	enum { PREFIX = 5, COMPRESSED = 1 };
	static const char *const types[] = { "application/grpc+json", "application/grpc-web+json",
		"application/connect+json", NULL };

	return is_listed(type, types) && body.len > PREFIX && body.p[1] == 0 &&
	    (body.p[0] == COMPRESSED || (body.p[0] == 0 && body.p[PREFIX] == '{'));
}

static enum err
parse_complete(struct parser *parser, const struct envoy_request *request, struct value *ret)
{
	struct str text = get_header(request, "content-type");
	struct header type;

	if (find_format(parser->arena, text) == OPAQUE || is_framed(text, request->body))
		return OK;
	if (!parse_header(parser->arena, text, &type))
		return invalid(parser, "Content-Type is malformed or repeated");
	if (!is_listed(type.charset, charsets) ||
	    !is_listed(get_header(request, "content-encoding"), encodings))
		return invalid(parser, "the charset or Content-Encoding is not supported");
	switch (find_format(parser->arena, type.type)) {
	case JSON:
		return parse_json(parser, request->body, ret);
	case FORM:
		return envoy_parse_form(parser->arena, request->body, ret, parser->diag);
	case MULTIPART:
		return parse_multipart(parser, &type, request->body, ret);
	case OPAQUE:
		break;
	}
	return invalid(parser, "a parameter of Content-Type names another media type");
}

enum err
envoy_parse_body(struct arena *arena, const struct envoy_request *request, struct value *ret,
    bool *ret_truncated, struct diag *diag)
{
	struct parser parser = { .arena = arena, .diag = diag };
	struct str length = get_header(request, "content-length");
	struct str partial = get_header(request, "x-envoy-auth-partial-body");
	struct value body = VALUE_NIL;
	uint64_t declared = 0;
	bool truncated;
	enum err e = OK;

	/* A proxy that is not configured to send bodies still sends Content-Length. */
	if (request->body.len != 0 && length.len != 0 && !str_to_u64(length, &declared))
		return invalid(&parser, "Content-Length is malformed or repeated");
	truncated = declared > request->body.len ||
	    (partial.len != 0 && !equals_nocase(partial, "false"));
	if (!truncated && request->body.len != 0)
		e = parse_complete(&parser, request, &body);
	if (e == OK) {
		*ret = body;
		*ret_truncated = truncated;
	}
	return e;
}
