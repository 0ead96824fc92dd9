/* Requests and responses for the Kubernetes scale subresource, using JSON Patch
 * (RFC 6902) for optimistic concurrency. */
#include "agent/actuator/kubernetes_scale.h"

#include <ctype.h>
#include <inttypes.h>

#include "api/wire/wire.h"

enum {
	WORKLOAD_NAME_MAX = 253, /* Kubernetes' limit in bytes. */
	KEY_PARTS = 4,
};

/* The scalable kinds of the API group apps. */
static const struct {
	const char *kind, *resource;
} resources[] = {
	{ "deployment", "deployments" },
	{ "statefulset", "statefulsets" },
	{ "replicaset", "replicasets" },
};

/* Accepts lowercase letters and digits, with '-' and '.' only inside, so that a
 * name cannot alter the URL. */
static enum err
check_part(struct str part, const char *label, struct diag *diag)
{
	bool valid = part.len != 0 && part.len <= WORKLOAD_NAME_MAX &&
	    isalnum((unsigned char)part.p[0]) &&
	    isalnum((unsigned char)part.p[part.len - 1]);

	for (size_t i = 0; valid && i < part.len; i++)
		valid = islower((unsigned char)part.p[i]) ||
		    isdigit((unsigned char)part.p[i]) || part.p[i] == '-' ||
		    part.p[i] == '.';
	return valid ? OK : err_set(diag, ERR_INVAL, STR_FMT " is not a valid "
	    "Kubernetes %s", STR_ARG(part), label);
}

enum err
workload_init(struct workload *workload, enum workload_job job, struct str key,
    uint64_t desired, struct diag *diag)
{
	struct workload parsed = { .job = job, .desired = desired };
	struct str parts[KEY_PARTS] = { { "", 0 } };
	size_t n = 0, from = 0;
	enum err e;

	for (size_t i = 0; i <= key.len && n < KEY_PARTS; i++) {
		if (i < key.len && (key.p[i] != '/' || n == KEY_PARTS - 1))
			continue;
		parts[n++] = str_from(key.p + from, i - from);
		from = i + 1;
	}
	for (size_t i = 0; i < ARRAY_LEN(resources); i++)
		if (str_eq_c(parts[2], resources[i].kind))
			parsed.resource = resources[i].resource;
	if (parsed.resource == NULL)
		return err_set(diag, ERR_INVAL,
		    "cannot scale the kind " STR_FMT " in "
		    "Kubernetes: the key must be REGION/NAMESPACE/KIND/NAME, "
		    "with KIND deployment, statefulset or replicaset",
		    STR_ARG(parts[2]));
	parsed.namespace = parts[1];
	parsed.name = parts[3];
	e = check_part(parsed.namespace, "namespace", diag);
	if (e == OK)
		e = check_part(parsed.name, "name", diag);
	if (e == OK)
		*workload = parsed;
	return e;
}

/* Returns the subresource suffix, as used in URLs and RBAC rules. */
static const char *
subresource(const struct workload *workload)
{
	return workload->job == WORKLOAD_OBSERVE ? "" : "/scale";
}

/* A Scale object omits a count of 0. The test therefore compares with null, and
 * the patch uses `add`, which also sets a missing member. */
static void
write_patch(const struct workload *workload, struct buf *out)
{
	buf_add_c(out, "[{\"op\":\"test\",\"path\":\"/spec/replicas\","
	    "\"value\":");
	if (workload->replicas == 0)
		buf_add_c(out, "null");
	else
		buf_printf(out, "%" PRIu64, workload->replicas);
	buf_printf(out, "},{\"op\":\"add\",\"path\":\"/spec/replicas\","
	    "\"value\":%" PRIu64 "}]", workload->job == WORKLOAD_SET ?
	    workload->desired : workload->replicas);
}

const char *
workload_next_request(const struct workload *workload, struct buf *path,
    struct buf *patch)
{
	buf_printf(path, "/apis/apps/v1/namespaces/" STR_FMT "/%s/" STR_FMT
	    "%s", STR_ARG(workload->namespace), workload->resource,
	    STR_ARG(workload->name), subresource(workload));
	if (!workload->patching)
		return "GET";
	buf_add_c(path, "?fieldManager=regent-agent");
	if (workload->job == WORKLOAD_DRY_RUN)
		buf_add_c(path, "&dryRun=All");
	write_patch(workload, patch);
	return "PATCH";
}

/* -- Responses -------------------------------------------------------------- */

/* Fields of a Scale object or a workload. Both omit counts of 0. */
#define OBJECT(FIELD) \
	FIELD(spec, MAP, REQUIRED, "desired state") \
	FIELD(status, MAP, OPTIONAL, "observed state")
#define SPEC(FIELD) FIELD(replicas, U64, OPTIONAL, "desired replicas")
#define STATUS(FIELD) \
	FIELD(replicas, U64, OPTIONAL, "current replicas") \
	FIELD##_AS(ready, "readyReplicas", U64, OPTIONAL, "ready replicas")
/* Fields of the Status object in an error response. */
#define FAILURE(FIELD) FIELD(message, STR, OPTIONAL, "error message")
WIRE_STRUCT(object, OBJECT)
WIRE_STRUCT(spec, SPEC)
WIRE_STRUCT(status, STATUS)
WIRE_STRUCT(failure, FAILURE)

static const struct json_limits limits = {
	.bytes = WORKLOAD_REPLY_MAX,
	.depth = WORKLOAD_DEPTH_MAX,
	.any_number = true,
};

static enum err
read_replicas(struct workload *workload, struct value v, struct diag *diag)
{
	static const struct wire_spec object_fields[] = { OBJECT(WIRE_SPEC) };
	static const struct wire_spec spec_fields[] = { SPEC(WIRE_SPEC) };
	static const struct wire_spec status_fields[] = { STATUS(WIRE_SPEC) };
	struct object object;
	struct spec spec;
	struct status status;
	enum err e = wire_check_types(v, object_fields,
	    ARRAY_LEN(object_fields), NULL, diag);

	if (e != OK)
		return e;
	object_read(v, &object);
	e = wire_check_types(object.spec, spec_fields, ARRAY_LEN(spec_fields),
	    "spec", diag);
	if (e == OK && value_defined(object.status))
		e = wire_check_types(object.status, status_fields,
		    ARRAY_LEN(status_fields), "status", diag);
	if (e != OK)
		return e;
	spec_read(object.spec, &spec);
	status_read(object.status, &status);
	workload->replicas = workload->job == WORKLOAD_OBSERVE ?
	    status.replicas : spec.replicas;
	workload->requested = spec.replicas;
	workload->ready = status.ready;
	return OK;
}

static enum err
parse_response(struct workload *workload, struct str body, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct value v;
	enum err e = value_from_json(arena, body, &limits, &v, diag);

	if (e == OK && v.tag != VALUE_OBJECT)
		e = err_set(diag, ERR_INVAL, "expected an object, got %s",
		    value_type_name(v));
	if (e == OK)
		e = read_replicas(workload, v, diag);
	arena_free(arena);
	return e;
}

/* Describes a failed request and its remedy, for `regent explain target`. */
static void
describe_failure(const struct workload *workload, unsigned status, struct str body,
    struct diag *error)
{
	const char *verb = workload->patching ? "patch" : "get";
	struct arena *arena = arena_new();
	struct failure failure = { .message = STR("") };
	struct buf text = { 0 };
	struct value v;

	if (value_from_json(arena, body, &limits, &v, NULL) == OK)
		failure_read(v, &failure);
	buf_printf(&text, "the API server returned %u for %s %s%s", status, verb,
	    workload->resource, subresource(workload));
	if (status == 403)
		buf_printf(&text, ": in namespace " STR_FMT ", grant the "
		    "agent's service account the RBAC rule {apiGroups: "
		    "[apps], resources: [%s%s], verbs: [%s]}",
		    STR_ARG(workload->namespace), workload->resource,
		    subresource(workload), verb);
	if (failure.message.len != 0)
		buf_printf(&text, ": " STR_FMT, (int)MIN(failure.message.len,
		    (size_t)WORKLOAD_MESSAGE_MAX), failure.message.p);
	IGNORE_RESULT(err_set(error, ERR_DENIED, "%s", buf_cstr(&text)));
	buf_fini(&text);
	arena_free(arena);
}

/* Returns true for a concurrent modification or a server error. */
static bool
is_transient(unsigned status)
{
	return status == 409 || status == 422 || status >= 500;
}

enum workload_step
workload_handle_response(struct workload *workload, unsigned status,
    struct str body, struct diag *error)
{
	struct diag diag = { 0 };

	if (status != 200) {
		if (is_transient(status) && !workload->retried) {
			workload->retried = true;
			workload->patching = false;
			return WORKLOAD_CONTINUE;
		}
		describe_failure(workload, status, body, error);
		return WORKLOAD_FAILED;
	}
	if (workload->patching)
		return WORKLOAD_DONE;
	if (parse_response(workload, body, &diag) != OK) {
		IGNORE_RESULT(err_set(error, ERR_INVAL, "invalid response from "
		    "the API server for %s%s: %s", workload->resource,
		    subresource(workload), diag.text));
		return WORKLOAD_FAILED;
	}
	if (workload->job == WORKLOAD_OBSERVE || (workload->job ==
	    WORKLOAD_SET && workload->replicas == workload->desired))
		return WORKLOAD_DONE;
	workload->patching = true;
	return WORKLOAD_CONTINUE;
}
