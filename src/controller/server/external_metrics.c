/* How many replicas a target is to have, for the scalers of others.
 *
 * They act on what they are told: on 0 they end everything, and of an old number they
 * do not see that it is old. So there is a number only where this member knows what
 * was decided last, as every read does (reads.c); all else is an error, upon which
 * they leave things as they are, and whose text they show to people: it says what to
 * mend.
 *
 * An autoscaler adds up all items that it gets. So there is exactly one. */
#include "controller/server/external_metrics.h"

#include <stdio.h>

#include "controller/server/internal.h"
#include "decision/pipeline/pipeline.h"

#define GROUP "external.metrics.k8s.io"
#define METRIC "regent_desired_replicas"

/* -- which target ------------------------------------------------------------ */

const char *
desired_pattern(struct arena *arena, const struct state_key *said)
{
	const struct str *parts[] = { &said->region, &said->space, &said->kind };
	struct str any[3];

	for (int i = 0; i < 3; i++)
		any[i] = parts[i]->len == 0 ? STR("*") : *parts[i];
	return arena_printf(arena, STR_FMT "/" STR_FMT "/" STR_FMT "/" STR_FMT,
	    STR_ARG(any[0]), STR_ARG(any[1]), STR_ARG(any[2]),
	    STR_ARG(said->name));
}

const char *
desired_path(struct arena *arena, const char *said)
{
	static const char *const any[] = { "*/*/*/", "*/*/", "*/" };
	size_t n = 0;

	for (const char *p = said; *p != '\0'; p++)
		n += *p == '/';
	return arena_printf(arena, "%s%s", n < ARRAY_LEN(any) ? any[n] : "",
	    said);
}

static struct str
take_until(struct str *text, char end)
{
	const char *at = text->len == 0 ? NULL : memchr(text->p, end, text->len);
	size_t len = at == NULL ? text->len : (size_t)(at - text->p);
	struct str part = str_from(text->p, len);

	*text = at == NULL ? STR("") : str_from(at + 1, text->len - len - 1);
	return part;
}

enum err
desired_selector(struct str selector, struct state_key *ret, struct diag *diag)
{
	struct state_key said = { .space = ret->space };

	for (int n = 0; selector.len != 0; n++) {
		struct str value = take_until(&selector, ',');
		struct str name = take_until(&value, '=');

		if (str_starts_with(value, STR("="))) /* a==b is a=b */
			value = str_from(value.p + 1, value.len - 1);
		if (n == DESIRED_LABELS_MAX)
			return err_set(diag, ERR_INVAL, "the metric's selector "
			    "has more than %d labels", DESIRED_LABELS_MAX);
		if (str_eq_c(name, "region"))
			said.region = value;
		else if (str_eq_c(name, "kind"))
			said.kind = value;
		else if (str_eq_c(name, "target"))
			said.name = value;
		else
			return err_set(diag, ERR_INVAL, "the metric's selector "
			    "takes matchLabels region, kind and target, not "
			    "%.*s", (int)MIN(name.len, (size_t)NAME_ID_BYTES),
			    name.p);
	}
	if (said.name.len == 0)
		return err_set(diag, ERR_INVAL, "the metric's selector lacks "
		    "the label target: the name of a target of Regent");
	*ret = said;
	return OK;
}

/* -- its number ---------------------------------------------------------------- */

/* Is there no policy, or did it fail? Who has no opinion wants no change. */
static bool
is_failed(const struct row_target *target)
{
	struct row_status status;
	struct str failure;

	row_status_read(target->status, &status);
	failure = value_str(status.failure);
	return failure.len != 0 && !str_eq_c(failure,
	    pipeline_failure_name(PIPELINE_UNDEFINED));
}

enum err
desired_read(struct value row, uint64_t *ret, struct diag *diag)
{
	struct row_target target;

	row_target_read(row, &target);
	if (target.spec.mode == ROW_OBSERVE)
		return err_set(diag, ERR_REFUSED, STR_FMT " is in mode observe, "
		    "where nobody is to follow what is decided: mode enforce "
		    "ends that", STR_ARG(target.key));
	/* What it began with, or had before its policy failed, is no decision. */
	if (!target.hold.known &&
	    (target.tick == INT64_MIN || is_failed(&target)))
		return err_set(diag, ERR_NOLEADER, "no policy decides on "
		    STR_FMT " now: regent explain target " STR_FMT " says why",
		    STR_ARG(target.key), STR_ARG(target.key));
	*ret = target.desired;
	return OK;
}

unsigned
desired_judge(enum err code, const char *text, struct value row, uint64_t *ret,
    struct diag *diag)
{
	if (code == OK)
		code = desired_read(row, ret, diag);
	else if (code == ERR_NOLEADER || code == ERR_TIMEOUT)
		IGNORE_RESULT(err_set(diag, code, "no majority of Regent's controllers "
		    "confirms what is decided: regent cluster status says which "
		    "are away"));
	else
		IGNORE_RESULT(err_set(diag, code, "%s", text));
	switch (code) {
	case OK:
		return 200;
	case ERR_INVAL:
		return 400;
	case ERR_DENIED:
		return 403;
	case ERR_NOTFOUND:
		return 404;
	case ERR_CONFLICT:
	case ERR_REFUSED:
		return 409;
	default:
		return 503;
	}
}

struct value
desired_args(struct arena *arena, const char *pattern)
{
	return wire_object(arena, (struct wire_field[]){
	    { "key", value_string_c(arena_strdup(arena, pattern)) },
	    { NULL, VALUE_UNDEF } });
}

const struct rpc_principal *
desired_who(const struct runtime *rt, const struct http_who *who,
    struct rpc_principal *person)
{
	return who->certified && who->token < HTTP_VIEWER &&
	    principal_from_http(rt, who, person) ? person : NULL;
}

static void
ask_target(struct api_server *server, const struct http_request *http,
    const char *pattern, http_bridge_done_fn *end)
{
	struct http_who who;
	struct rpc_principal person;
	struct http_bridge *ask;

	http_who(http, &who);
	ask = http_bridge_new(server->rpc, http,
	    desired_who(server->rt, &who, &person), end, NULL);
	http_bridge_start(ask, DESIRED_FIND,
	    desired_args(http_bridge_arena(ask), pattern), STR(""),
	    DESIRED_ANSWER_MS);
}

/* -- KEDA ------------------------------------------------------------------------ */

void
desired_tell_keda(void *data, enum err code, const char *text, struct value row,
    struct http_answer *answer)
{
	struct diag diag = { 0 };
	uint64_t desired = 0;
	unsigned status = desired_judge(code, text, row, &desired, &diag);

	UNUSED(data);
	if (status == 200)
		buf_printf(&answer->body, "{\"desired\":%llu}\n",
		    (unsigned long long)desired);
	else
		http_fail(answer, status, "%s", diag.text);
}

void
desired_serve_keda(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	struct arena *arena = arena_new();

	UNUSED(answer);
	ask_target(owner, request, desired_path(arena, request->rest),
	    desired_tell_keda);
	arena_free(arena);
}

/* -- Kubernetes ------------------------------------------------------------------- */

/* An error as Kubernetes' clients read it. */
static void
kube_fail(struct http_answer *answer, unsigned status, const char *text)
{
	static const struct {
		unsigned status;
		const char *reason;
	} reasons[] = {
		{ 400, "BadRequest" }, { 403, "Forbidden" }, { 404, "NotFound" },
		{ 409, "Conflict" }, { 503, "ServiceUnavailable" },
	};
	const char *reason = "";

	for (size_t i = 0; i < ARRAY_LEN(reasons); i++)
		if (reasons[i].status == status)
			reason = reasons[i].reason;
	answer->status = status;
	buf_add_c(&answer->body, "{\"kind\":\"Status\",\"apiVersion\":\"v1\","
	    "\"metadata\":{},\"status\":\"Failure\",\"message\":");
	value_to_json(value_string_c(text), 0, &answer->body);
	buf_printf(&answer->body, ",\"reason\":\"%s\",\"code\":%u}\n", reason,
	    status);
}

void
desired_tell_kube(void *data, enum err code, const char *text, struct value row,
    struct http_answer *answer)
{
	struct diag diag = { 0 };
	uint64_t desired = 0;
	unsigned status = desired_judge(code, text, row, &desired, &diag);
	char time[RFC3339_MAX];

	UNUSED(data);
	if (status != 200) {
		kube_fail(answer, status, diag.text);
		return;
	}
	clock_format_rfc3339(clock_wall_ns() / NS_PER_S * NS_PER_S, time);
	buf_printf(&answer->body, "{\"kind\":\"ExternalMetricValueList\","
	    "\"apiVersion\":\"" GROUP "/v1beta1\",\"metadata\":{},\"items\":[{"
	    "\"metricName\":\"" METRIC "\",\"metricLabels\":{},"
	    "\"timestamp\":\"%s\",\"value\":\"%llu\"}]}\n", time,
	    (unsigned long long)desired);
}

/* NAMESPACE/METRIC */
void
desired_serve_metric(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	const char *selector = http_query(request, "labelSelector");
	const char *slash = strchr(request->rest, '/');
	struct arena *arena = arena_new();
	struct state_key said = { .space = str_from(request->rest,
	    slash == NULL ? 0 : (size_t)(slash - request->rest)) };
	struct diag diag = { 0 };

	if (slash == NULL || strcmp(slash + 1, METRIC) != 0)
		kube_fail(answer, 404, "Regent has one metric, " METRIC);
	else if (desired_selector(str_from_c(selector == NULL ? "" : selector),
	    &said, &diag) != OK)
		kube_fail(answer, 400, diag.text);
	else
		ask_target(owner, request, desired_pattern(arena, &said),
		    desired_tell_kube);
	arena_free(arena);
}

void
desired_serve_group(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	UNUSED(request);
	buf_add_c(&answer->body, "{\"kind\":\"APIGroup\",\"apiVersion\":\"v1\","
	    "\"name\":\"" GROUP "\",\"versions\":[{\"groupVersion\":\"" GROUP
	    "/v1beta1\",\"version\":\"v1beta1\"}],\"preferredVersion\":{"
	    "\"groupVersion\":\"" GROUP "/v1beta1\",\"version\":\"v1beta1\"}}\n");
}

void
desired_serve_resources(void *owner, const struct http_request *request,
    struct http_answer *answer)
{
	UNUSED(owner);
	UNUSED(request);
	buf_add_c(&answer->body, "{\"kind\":\"APIResourceList\",\"apiVersion\":"
	    "\"v1\",\"groupVersion\":\"" GROUP "/v1beta1\",\"resources\":[{"
	    "\"name\":\"" METRIC "\",\"singularName\":\"\",\"namespaced\":true,"
	    "\"kind\":\"ExternalMetricValueList\",\"verbs\":[\"get\"]}]}\n");
}
