/* Documents that are written over HTTP: `regent data put` and `data delete`, by those
 * who may do that.
 *
 * Roles are people's. So whoever writes shows an operator's certificate, or is root or
 * the controller's user at a Unix socket; on loopback nobody knows who asks, and
 * nothing is written. */
#include "controller/server/opa_api_write.h"

#include "controller/rpc/http_bridge.h"
#include "opa/server/opa.h"

#define PREFIX "/v1/data/external/"

static void
fail(struct http_answer *answer, enum err code, const char *text)
{
	bool wrong = code == ERR_INVAL || code == ERR_SYNTAX ||
	    code == ERR_LIMIT || code == ERR_REFUSED;

	if (code == ERR_DENIED)
		opa_serve_refusal(answer, 401, "unauthorized", "%s", text);
	else if (code == ERR_NOTFOUND)
		opa_serve_refusal(answer, 404, "resource_not_found", "%s",
		    text);
	else
		opa_serve_refusal(answer, wrong ? 400 : 503,
		    wrong ? "invalid_parameter" : "internal_error", "%s", text);
}

static void
written(void *data, enum err code, const char *text, struct value result,
    struct http_answer *answer)
{
	UNUSED(data);
	UNUSED(result);
	if (code != OK) {
		fail(answer, code, text);
		return;
	}
	answer->status = 204;
	answer->content_type = NULL;
}

/* There was to be no such document. */
static void
written_once(void *data, enum err code, const char *text, struct value result,
    struct http_answer *answer)
{
	written(data, code == ERR_CONFLICT ? OK : code, text, result, answer);
	if (code == ERR_CONFLICT)
		answer->status = 304;
}

bool
opa_api_handle_write(const struct runtime *rt, struct rpc *rpc,
    const struct http_request *request, struct http_answer *answer)
{
	bool put = strcmp(request->method, "PUT") == 0;
	const char *region = http_query(request, "region");
	struct http_who who;
	struct rpc_principal person;
	struct arena *arena;
	struct http_bridge *ask;
	bool once;

	if ((!put && strcmp(request->method, "DELETE") != 0) ||
	    strncmp(request->path, PREFIX, strlen(PREFIX)) != 0)
		return false;
	http_who(request, &who);
	if (!principal_from_http(rt, &who, &person)) {
		fail(answer, ERR_DENIED, "documents are written by who shows "
		    "an operator's certificate, or by `regent data put`");
		return true;
	}
	once = strcmp(http_header(request, "If-None-Match"), "*") == 0;
	ask = http_bridge_new(rpc, request, &person,
	    once ? written_once : written, NULL);
	arena = http_bridge_arena(ask);
	http_bridge_start(ask, put ? "data put" : "data delete",
	    wire_object(arena,
		(struct wire_field[]){
		    { "region",
			value_string_c(arena_strdup(arena,
			    region == NULL ? "*" : region)) },
		    { "path",
			value_string_c(arena_strdup(arena,
			    request->path + strlen(PREFIX))) },
		    { "if_revision", put && once ? value_int(0) : VALUE_UNDEF },
		    { "from", put ? value_string(STR("(HTTP)")) : VALUE_UNDEF },
		    { NULL, VALUE_UNDEF } }),
	    request->body, 0);
	return true;
}
