/* Requests to OPA's REST API: "METHOD TARGET", a line each header, an empty line and
 * the body. Whatever is asked has an answer with a status, and what is JSON by its type
 * is JSON. */
#include <stdlib.h>

#include "opa/server/opa.h"

enum { HEADERS_MAX = 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool holds)
{
	if (!holds)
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
ask(struct opa *opa, const struct opa_request *request)
{
	struct opa_answer answer = { 0 };
	struct arena *arena = arena_new();
	struct diag diag = { 0 };
	struct value v;

	opa_ask(opa, request, NULL, &answer);
	must(answer.status >= 200 && answer.status < 600);
	must((answer.content_type == NULL) == (answer.body.len == 0));
	if (answer.content_type != NULL && !answer.packed &&
	    strcmp(answer.content_type, "application/json") == 0)
		must(value_from_json(arena, buf_str(&answer.body),
		    &json_limits_default, &v, &diag) != ERR_SYNTAX);
	buf_fini(&answer.body);
	buf_fini(&answer.printed);
	arena_free(arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct opa_request policy = { .method = STR("PUT"),
		.target = STR("/v1/policies/p"), .body = STR("package p\n\n"
		    "x := input.a\n\ny[k] := v if some k, v in data.d\n") };
	static const struct opa_request document = { .method = STR("PUT"),
		.target = STR("/v1/data/d"), .body = STR("{\"a\":[1,{}]}") };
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
	while (request.n_headers < HEADERS_MAX &&
	    (line = cut(&rest, "\n")).len > 0) {
		headers[request.n_headers].name = cut(&line, ": ");
		headers[request.n_headers++].value = line;
	}
	request.body = rest;
	ask(opa, &policy);
	ask(opa, &document);
	ask(opa, &request);
	ask(opa, &request);
	opa_free(opa);
	return 0;
}
