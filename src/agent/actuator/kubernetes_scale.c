#include "agent/actuator/kubernetes_scale.h"

#include <ctype.h>
#include <inttypes.h>

#include "api/wire/wire.h"

enum {
	WORKLOAD_NAME_MAX = 253, /* bytes, as Kubernetes has it */
	KEY_PARTS = 4,
};

/* What can be scaled of the API group apps. */
static const struct {
	const char *kind, *resource;
} resources[] = {
	{ "deployment", "deployments" },
	{ "statefulset", "statefulsets" },
	{ "replicaset", "replicasets" },
};

/* Small letters, digits, '-' and '.', of which the last two are inside: so no name
 * leads elsewhere in a URL. */
static enum err
check_part(struct str part, const char *what, struct diag *diag)
{
	bool good = part.len != 0 && part.len <= WORKLOAD_NAME_MAX &&
	    isalnum((unsigned char)part.p[0]) &&
	    isalnum((unsigned char)part.p[part.len - 1]);

	for (size_t i = 0; good && i < part.len; i++)
		good = islower((unsigned char)part.p[i]) ||
		    isdigit((unsigned char)part.p[i]) || part.p[i] == '-' ||
		    part.p[i] == '.';
	return good ? OK : err_set(diag, ERR_INVAL, STR_FMT " is no %s of "
	    "Kubernetes", STR_ARG(part), what);
}

enum err
workload_init(struct workload *workload, enum workload_job job, struct str key,
    uint64_t desired, struct diag *diag)
{
	struct workload made = { .job = job, .desired = desired };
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
			made.resource = resources[i].resource;
	if (made.resource == NULL)
		return err_set(diag, ERR_INVAL, "the kind " STR_FMT " cannot "
		    "be scaled in Kubernetes: a key is REGION/NAMESPACE/KIND/"
		    "NAME, and KIND deployment, statefulset or replicaset",
		    STR_ARG(parts[2]));
	made.namespace = parts[1];
	made.name = parts[3];
	e = check_part(made.namespace, "namespace", diag);
	if (e == OK)
		e = check_part(made.name, "name", diag);
	if (e == OK)
		*workload = made;
	return e;
}

/* The resource that a rule names. */
static const char *
subresource(const struct workload *workload)
{
	return workload->job == WORKLOAD_OBSERVE ? "" : "/scale";
}

/* Scale leaves a 0 out: it is `null` for the test, and only `add` sets a member that
 * may be missing. */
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

/* -- answers --------------------------------------------------------------- */

/* Of a Scale, or of the workload itself; both leave out what is 0. */
#define OBJECT(FIELD) \
	FIELD(spec, MAP, REQUIRED, "what is wanted") \
	FIELD(status, MAP, OPTIONAL, "what there is")
#define SPEC(FIELD) FIELD(replicas, U64, OPTIONAL, "how many")
#define STATUS(FIELD) \
	FIELD(replicas, U64, OPTIONAL, "how many") \
	FIELD##_AS(ready, "readyReplicas", U64, OPTIONAL, "of these")
/* What is said instead where something went wrong. */
#define FAILURE(FIELD) FIELD(message, STR, OPTIONAL, "for people")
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
take_object(struct workload *workload, struct value v, struct diag *diag)
{
	static const struct wire_spec of_object[] = { OBJECT(WIRE_SPEC) };
	static const struct wire_spec of_spec[] = { SPEC(WIRE_SPEC) };
	static const struct wire_spec of_status[] = { STATUS(WIRE_SPEC) };
	struct object object;
	struct spec spec;
	struct status status;
	enum err e = wire_check_types(v, of_object, ARRAY_LEN(of_object), NULL,
	    diag);

	if (e != OK)
		return e;
	object_read(v, &object);
	e = wire_check_types(object.spec, of_spec, ARRAY_LEN(of_spec), "spec",
	    diag);
	if (e == OK && value_defined(object.status))
		e = wire_check_types(object.status, of_status,
		    ARRAY_LEN(of_status), "status", diag);
	if (e != OK)
		return e;
	spec_read(object.spec, &spec);
	status_read(object.status, &status);
	workload->replicas = workload->job == WORKLOAD_OBSERVE ?
	    status.replicas : spec.replicas;
	workload->ready = status.ready;
	return OK;
}

static enum err
take_found(struct workload *workload, struct str body, struct diag *diag)
{
	struct arena *arena = arena_new();
	struct value v;
	enum err e = value_from_json(arena, body, &limits, &v, diag);

	if (e == OK && v.tag != VALUE_OBJECT)
		e = err_set(diag, ERR_INVAL, "it is %s", value_type_name(v));
	if (e == OK)
		e = take_object(workload, v, diag);
	arena_free(arena);
	return e;
}

/* For who reads `regent explain target`: what was asked, what came, and what to do
 * about it. */
static void
explain(const struct workload *workload, unsigned status, struct str body,
    struct diag *why)
{
	const char *verb = workload->patching ? "patch" : "get";
	struct arena *arena = arena_new();
	struct failure failure = { .message = STR("") };
	struct buf text = { 0 };
	struct value v;

	if (value_from_json(arena, body, &limits, &v, NULL) == OK)
		failure_read(v, &failure);
	buf_printf(&text, "the API server answers %u to %s %s%s", status, verb,
	    workload->resource, subresource(workload));
	if (status == 403)
		buf_printf(&text, ": in the namespace " STR_FMT " a role of "
		    "this agent's service account needs the rule {apiGroups: "
		    "[apps], resources: [%s%s], verbs: [%s]}",
		    STR_ARG(workload->namespace), workload->resource,
		    subresource(workload), verb);
	if (failure.message.len != 0)
		buf_printf(&text, ": " STR_FMT, (int)MIN(failure.message.len,
		    (size_t)WORKLOAD_MESSAGE_MAX), failure.message.p);
	IGNORE_RESULT(err_set(why, ERR_DENIED, "%s", buf_cstr(&text)));
	buf_fini(&text);
	arena_free(arena);
}

/* Somebody else scaled or changed it in between, or the server has a bad moment. */
static bool
is_passing(unsigned status)
{
	return status == 409 || status == 422 || status >= 500;
}

enum workload_step
workload_handle_response(struct workload *workload, unsigned status,
    struct str body, struct diag *why)
{
	struct diag diag = { 0 };

	if (status != 200) {
		if (is_passing(status) && !workload->retried) {
			workload->retried = true;
			workload->patching = false;
			return WORKLOAD_CONTINUE;
		}
		explain(workload, status, body, why);
		return WORKLOAD_FAILED;
	}
	if (workload->patching)
		return WORKLOAD_DONE;
	if (take_found(workload, body, &diag) != OK) {
		IGNORE_RESULT(err_set(why, ERR_INVAL, "the API server's answer is "
		    "none about %s%s: %s", workload->resource,
		    subresource(workload), diag.text));
		return WORKLOAD_FAILED;
	}
	if (workload->job == WORKLOAD_OBSERVE || (workload->job ==
	    WORKLOAD_SET && workload->replicas == workload->desired))
		return WORKLOAD_DONE;
	workload->patching = true;
	return WORKLOAD_CONTINUE;
}
