/* Builds the input document of the OPA-Envoy plugin, so that policies written for it
 * run unchanged. */
#include "opa/envoy/internal.h"

/* Splits a request target such as "/a/b?x=1" into path segments and query parameters. */
static enum err
parse_target(struct arena *arena, struct str target, struct value *ret_path,
    struct value *ret_query, struct diag *diag)
{
	VEC(struct value) segments = { 0 };
	struct opa_envoy_path path;

	if (target.len > ENVOY_TARGET_MAX)
		return err_set(diag, ERR_LIMIT, "request target is longer than %d bytes",
		    ENVOY_TARGET_MAX);
	path = opa_envoy_normalize_path(arena, target);
	if (envoy_has_control(target) || envoy_contains(target, "\t") ||
	    envoy_contains(target, "%00"))
		path.ambiguity = "a control character";
	if (path.ambiguity != NULL)
		return err_set(diag, ERR_SYNTAX, "request target has %s", path.ambiguity);
	if (str_starts_with(path.text, STR("/")))
		(void)opa_cut(&path.text, '/');
	for (bool more = true; more;) {
		more = envoy_contains(path.text, "/");
		avec_push(arena, &segments, value_string(opa_cut(&path.text, '/')));
	}
	*ret_path = value_array(segments.items, segments.n);
	(void)opa_cut(&target, '?');
	return envoy_parse_form(arena, target, ret_query, diag);
}

static enum err
build_input(struct arena *arena, struct str message, bool with_body, struct value *ret,
    struct diag *diag)
{
	struct value version = OBJECT(arena, { "encoding", value_string_c("protojson") },
	    { "ext_authz", value_string_c("v3") });
	struct value path = VALUE_NIL, query = VALUE_NIL, body = VALUE_UNDEF;
	struct envoy_request request;
	bool truncated = false;
	enum err e = envoy_decode_request(arena, message, &request, diag);

	if (e == OK && envoy_contains(request.host, ","))
		e = err_set(diag, ERR_SYNTAX, "request has more than one host");
	if (e == OK)
		e = parse_target(arena, request.target, &path, &query, diag);
	if (e == OK && with_body)
		e = envoy_parse_body(arena, &request, &body, &truncated, diag);
	if (e == OK)
		*ret = OBJECT(arena, { "attributes", request.attributes }, { "parsed_path", path },
		    { "parsed_query", query }, { "parsed_body", body },
		    { "truncated_body", with_body ? value_bool(truncated) : VALUE_UNDEF },
		    { "version", version });
	return e;
}

enum err
opa_envoy_parse_request(struct arena *arena, struct str message, struct value *ret,
    struct diag *diag)
{
	return build_input(arena, message, true, ret, diag);
}

enum err
opa_envoy_parse_head(struct arena *arena, struct str message, struct value *ret, struct diag *diag)
{
	return build_input(arena, message, false, ret, diag);
}
