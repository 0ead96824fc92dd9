/* Fuzzes the OPA-compatible REST API. The input is "METHOD TARGET", one line
 * per header, an empty line and the body. Every request must get a valid
 * status, and a JSON response must parse. */
#include <stdlib.h>

#include "opa/server/opa.h"

enum { HEADERS_MAX = 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static struct str
cut(struct str *rest, const char *at)
{
	ptrdiff_t found = str_find(*rest, str_from_c(at), 0);
	size_t len = found < 0 ? rest->len : (size_t)found;
	struct str ret = str_from(rest->p, len);

	len += found < 0 ? 0 : strlen(at);
	*rest = str_from(rest->p + len, rest->len - len);
	return ret;
}

static void
send_request(struct opa *opa, const struct opa_request *request)
{
	struct opa_response response = { 0 };
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	struct value v;

	opa_handle(opa, request, NULL, &response);
	must(response.status >= 200 && response.status < 600);
	must((response.content_type == NULL) == (response.body.len == 0));
	if (response.content_type != NULL && !response.gzipped &&
	    strcmp(response.content_type, "application/json") == 0)
		must(value_from_json(arena, buf_str(&response.body), &json_limits_default, &v,
			 &diag) != ERR_SYNTAX);
	buf_fini(&response.body);
	buf_fini(&response.printed);
	arena_free(arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct opa_request policy = { .method = STR("PUT"),
		.target = STR("/v1/policies/p"),
		.body = STR("package p\n\n"
			    "x := input.a\n\ny[k] := v if some k, v in data.d\n") };
	static const struct opa_request document = {
		.method = STR("PUT"), .target = STR("/v1/data/d"), .body = STR("{\"a\":[1,{}]}")
	};
	const struct opa_config config = { .version = REGO_V1,
		.limits = { .fuel = 100000, .memory = 16 << 20 },
		.body_max = 1 << 20 };
	struct str rest = str_from((const char *)data, size);
	struct opa_header headers[HEADERS_MAX];
	struct opa_request request = { .headers = headers };
	struct opa *opa = opa_new(&config);
	struct str line = cut(&rest, "\n");

	request.method = cut(&line, " ");
	request.target = line;
	while (request.n_headers < HEADERS_MAX && (line = cut(&rest, "\n")).len > 0) {
		headers[request.n_headers].name = cut(&line, ": ");
		headers[request.n_headers++].value = line;
	}
	request.body = rest;
	send_request(opa, &policy);
	send_request(opa, &document);
	send_request(opa, &request);
	send_request(opa, &request);
	opa_free(opa);
	return 0;
}
