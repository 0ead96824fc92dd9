/* Declarations shared by the files of the ext_authz request parser. Functions that can
 * fail return ERR_SYNTAX or ERR_LIMIT, and their results borrow from their arguments. */
#pragma once

#include "api/wire/wire.h"
#include "opa/envoy/envoy.h"
#include "opa/server/opa.h"

enum {
	ENVOY_FIELDS_MAX = 10000, /* Fields of a CheckRequest, a query or a form. */
	ENVOY_HEADERS_MAX = 1000,
	ENVOY_TARGET_MAX = 64 << 10, /* Bytes of the path and query. */
	ENVOY_JSON_ELEMENTS_MAX = 200000, /* Values and keys in a body. */
	ENVOY_JSON_DEPTH_MAX = 100,
};

/* A decoded CheckRequest. */
struct envoy_request {
	struct value attributes; /* The AttributeContext as JSON. */
	struct value headers; /* Has lowercase names; undefined if there are none. */
	struct str target, host, body; /* As sent, so possibly invalid UTF-8. */
};

/* Named values in order of arrival, allocated in an arena. Names may repeat. */
struct envoy_fields {
	struct value_pair *items;
	size_t n, cap;
};

/* Groups fields by name, as in {"a": ["1", "2"]}. */
struct value envoy_fields_group(struct arena *arena, const struct envoy_fields *fields);

/* Returns a copy of `text` with ASCII letters in lowercase. */
struct str envoy_lowercase(struct arena *arena, struct str text);

/* Returns true if `text` contains an ASCII control character other than a tab. */
bool envoy_has_control(struct str text);

/* Returns true if `text` contains `part`. */
static inline bool
envoy_contains(struct str text, const char *part)
{
	return str_find(text, str_from_c(part), 0) >= 0;
}

/* Decodes a CheckRequest. */
[[nodiscard]] enum err envoy_decode_request(struct arena *arena, struct str message,
    struct envoy_request *ret, struct diag *diag);

/* Parses a query or a URL-encoded form: "a=1&a=2&b" is {"a": ["1", "2"], "b": [""]}. */
[[nodiscard]] enum err envoy_parse_form(struct arena *arena, struct str text, struct value *ret,
    struct diag *diag);

/* Parses the body by its media type. `*ret` is null if the body is absent, truncated or
 * of an unknown type. */
[[nodiscard]] enum err envoy_parse_body(struct arena *arena, const struct envoy_request *request,
    struct value *ret, bool *ret_truncated, struct diag *diag);
