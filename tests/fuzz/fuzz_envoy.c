/* Fuzzes the decoders for Envoy's ext_authz and RTDS gRPC requests. */
#include <stdlib.h>

#include "agent/envoy/ext_authz.h"
#include "agent/envoy/rtds.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str message = str_from((const char *)data, size);
	struct arena *arena = arena_new();
	struct opa_authz_result decision;
	struct opa_envoy_route request;
	struct diag diag = { 0 };
	struct buf out = { 0 };
	struct str name, error;
	struct value input;
	struct str path = opa_envoy_normalize_path(arena, message).text;

	must(str_find(path, STR("//"), 0) < 0 && str_find(path, STR("/../"), 0) < 0);
	if (rtds_decode_request(message, &name, &error))
		must(name.len <= size && error.len <= MAX(size, 32));
	if (opa_envoy_decode_route(message, &request, &diag) != OK)
		must(diag.text[0] != '\0');
	diag = (struct diag){ 0 };
	if (opa_envoy_parse_request(arena, message, &input, &diag) != OK) {
		must(diag.text[0] != '\0');
	} else {
		value_to_json(input, JSON_COMPACT, &out);
		must(utf8_valid(buf_str(&out)));
	}
	buf_clear(&out);
	/* Also use the input as a policy result and encode a response from it. */
	if (value_from_json(arena, message, NULL, &input, NULL) == OK &&
	    opa_envoy_parse_result(arena, input, &decision, &diag) == OK) {
		opa_envoy_encode_response(&decision, &out);
		must(out.len != 0);
	}
	buf_fini(&out);
	arena_free(arena);
	return 0;
}
