/* Per-request policy evaluation, which can admit a single request that its
 * circuit denies.
 *
 * The policy runs on a worker. If it has not finished within `policy-timeout`,
 * it is canceled and the circuit's result is sent. All requests have the same
 * timeout, so a FIFO queue is ordered by deadline. A timerfd fires for the
 * first one, because libuv's millisecond timers are too coarse.
 *
 * The policy is not consulted while an operator's override is in effect. */
#include <sys/timerfd.h>
#include <unistd.h>

#include "agent/api/internal.h"
#include "base/scoped_name.h"

enum {
	BODY_BYTES_MAX = 64 << 10, /* Bytes of the request body. */
	BODY_DEPTH_MAX = 32, /* JSON nesting depth of the request. */
	WORKER_THREADS = 2, /* A namespace gets one at a time, which leaves one to the rest. */
	QUEUE_MAX = 64, /* Requests waiting for a worker. */
	REASON_MAX = 480, /* Bytes of the policy's reason. */
};

struct check { /* One request being evaluated. */
	struct check_queue *queue;
	struct http_deferred *deferred; /* NULL once the response has been sent. */
	struct check *next; /* In deadline order. */
	struct arena *arena;
	struct compiled_bundle *policy;
	struct value input;
	struct admission_result admission; /* The circuit's result. */
	int64_t now_ns, deadline_ns; /* Wall-clock and monotonic time, respectively. */
	atomic_bool cancel;
	/* The policy's result. */
	enum err e;
	bool allow;
	struct str reason;
};

struct check_queue {
	struct agent_api *api;
	struct net_pool *pool;
	struct check *first, **last; /* The checks that have no response yet. */
	int fd; /* The timerfd. */
	uv_poll_t poll;
	struct arena *arena; /* Scratch space for one response. */
};

/* -- Worker thread ---------------------------------------------------------- */

static enum err
eval_query(struct check *check, enum policy_query query, struct value *ret)
{
	const struct policy_eval_options options = { check->input, check->now_ns, &check->cancel };

	return compiled_bundle_eval(check->policy, query, &options, check->arena, ret, NULL);
}

static void
check_run(void *data)
{
	struct check *check = data;
	struct value allow = VALUE_UNDEF, deny = VALUE_UNDEF;
	struct value reason = VALUE_UNDEF;

	check->e = eval_query(check, POLICY_ALLOW, &allow);
	if (check->e == OK)
		check->e = eval_query(check, POLICY_DENY, &deny);
	if (check->e == OK)
		check->e = eval_query(check, POLICY_REASON, &reason);
	if (check->e != OK)
		return;
	check->allow = allow.tag == VALUE_TRUE && deny.tag != VALUE_TRUE;
	if (reason.tag == VALUE_STRING && reason.len <= REASON_MAX)
		check->reason = value_str(reason);
}

/* -- Responses -------------------------------------------------------------- */

/* Sends the response. `result` is NULL to use the policy's result, or else the
 * metric label for ignoring it. The check's own arena is not used, because the
 * worker may still own it. */
static void
check_respond(struct check *check, const char *result)
{
	struct agent_api *api = check->queue->api;
	struct arena *arena = check->queue->arena;
	struct admission_result admission = check->admission;
	struct http_response response;

	if (result == NULL) {
		admission.allow = check->allow;
		admission.reason = check->reason.len != 0 ?
		    arena_strndup(arena, check->reason.p, check->reason.len) :
		    check->allow ? "the policy admits this request" :
				   admission.reason;
		if (admission.allow)
			admission.retry_after_ms = 0;
		result = admission.allow ? "allow" : "deny";
	}
	metric_add(api->runtime->metrics, METRIC_REQUEST_CHECKS, result, NULL, 1);
	http_response_init(&response);
	agent_response_write_admission(api->runtime->metrics, api->breakers, arena, &admission,
	    &response);
	http_deferred_complete(check->deferred, &response);
	check->deferred = NULL;
	arena_reset(arena);
}

static void
check_free(struct check *check)
{
	compiled_bundle_unref(check->policy);
	arena_free(check->arena);
	mem_free(check);
}

static void
queue_arm_timer(struct check_queue *queue)
{
	struct itimerspec when = { 0 };

	if (queue->first != NULL) {
		when.it_value.tv_sec = queue->first->deadline_ns / NS_PER_S;
		when.it_value.tv_nsec = queue->first->deadline_ns % NS_PER_S;
	}
	MUST(timerfd_settime(queue->fd, TFD_TIMER_ABSTIME, &when, NULL) == 0);
}

static void
queue_remove(struct check_queue *queue, struct check *check)
{
	struct check **at = &queue->first;

	while (*at != check)
		at = &(*at)->next;
	*at = check->next;
	if (queue->last == &check->next)
		queue->last = at;
}

/* Runs when the worker has finished, even after the deadline. */
static void
check_done(void *data)
{
	struct check *check = data;
	struct check_queue *queue = check->queue;

	if (check->deferred != NULL) {
		queue_remove(queue, check);
		check_respond(check, check->e == OK ? NULL : "failed");
		queue_arm_timer(queue);
	}
	check_free(check);
}

static void
on_deadline(uv_poll_t *poll, int status, int events)
{
	struct check_queue *queue = poll->data;
	int64_t now = clock_mono_ns();
	uint64_t expirations;

	UNUSED(status);
	UNUSED(events);
	IGNORE_RESULT(read(queue->fd, &expirations, sizeof(expirations)));
	while (queue->first != NULL && queue->first->deadline_ns <= now) {
		struct check *check = queue->first;

		queue_remove(queue, check);
		atomic_store(&check->cancel, true);
		check_respond(check, "late"); /* The check is freed when the worker finishes. */
	}
	queue_arm_timer(queue);
}

/* -- Requests --------------------------------------------------------------- */

static struct value
map_or_empty(struct value v)
{
	return v.tag == VALUE_OBJECT ? v : value_object_from(NULL, 0);
}

static struct value
time_text(struct arena *arena, int64_t ns)
{
	char text[RFC3339_MAX];

	clock_format_rfc3339(ns, text);
	return value_string_c(arena_strdup(arena, text));
}

/* Builds the input document from the request and the metrics that opened the
 * circuit. */
static struct value
build_input(const struct agent_api *api, struct arena *arena, struct str key,
    const struct row_circuit *row, struct value request, bool is_tripped, int64_t now_ns)
{
	const struct row_circuit_spec *spec = &row->spec;
	struct local_breaker_state local = local_breaker_get(api->breakers, key);
	const char *zone = agent_zone(api->runtime->config);
	struct str parts[4] = { { 0 } }, rest = key;
	struct row_input frozen;
	struct value circuit;
	size_t i;

	for (i = 0; i < ARRAY_LEN(parts); i++) {
		ptrdiff_t end = i + 1 == ARRAY_LEN(parts) ? -1 : str_find(rest, STR("/"), 0);
		size_t len = end < 0 ? rest.len : (size_t)end;

		parts[i] = str_from(rest.p, len);
		rest = str_from(rest.p + MIN(len + 1, rest.len), rest.len - MIN(len + 1, rest.len));
	}
	if (local.state == ROW_CLOSED)
		local = (struct local_breaker_state){ .frozen = row->frozen,
			.since_ns = row->since,
			.opens = row->opens,
			.state = row->state };
	/* A trip rests on a run of failures, which the window's metrics need not show. */
	if (is_tripped || local.cause == TRIP_RUN || local.cause == TRIP_OUTAGE) {
		local.frozen = local_trip_input(api->breakers, arena, key);
		local.state = local.state == ROW_CLOSED ? ROW_OPEN : local.state;
	}
	row_input_read(local.frozen, &frozen);
	circuit = OBJECT(arena, { "state", row_enum_value(ROW_ENUM_state, (int)local.state) },
	    { "since", time_text(arena, local.since_ns) },
	    { "opens", wire_u64(arena, local.opens) });
	return value_copy(arena,
	    OBJECT(arena, { "region", value_string_c(api->runtime->config->region) },
		{ "namespace", value_string(parts[1]) }, { "name", value_string(parts[3]) },
		{ "service", value_string(spec->service.len != 0 ? spec->service : parts[3]) },
		{ "zone",
		    zone != NULL && spec->scope == ROW_ZONE ? value_string_c(zone) :
							      row_text(spec->zone) },
		{ "labels", map_or_empty(spec->labels) }, { "circuit", circuit },
		{ "metrics", map_or_empty(frozen.metrics) }, { "window", frozen.window.raw },
		{ "time", time_text(arena, now_ns) }, { "request", request }));
}

/* Submits the check to the worker, where the circuits' namespaces take turns. Returns false
 * if the namespace has filled its share of the queue. */
static bool
check_submit(struct agent_api *api, struct arena *arena, const struct http_request *request,
    const struct admission_result *admission, struct value input, int64_t now_ns)
{
	struct check_queue *queue = api->checks;
	struct check *check = mem_zalloc(sizeof(*check));
	struct str namespace = scoped_name_namespace(admission->key);
	const struct namespace_share share = { "queued policy checks", QUEUE_MAX, api->shares };

	check->queue = queue;
	check->arena = arena;
	check->policy = compiled_bundle_ref(bundle_cache_current(api->bundles));
	check->input = input;
	check->admission = *admission;
	check->admission.key = str_from(arena_strndup(arena, admission->key.p, admission->key.len),
	    admission->key.len);
	check->admission.settings = value_copy(arena, admission->settings);
	check->now_ns = now_ns;
	check->deadline_ns = clock_mono_ns() +
	    (int64_t)api->runtime->config->policy_timeout_us * NS_PER_US;
	if (net_pool_submit_for(queue->pool, namespace, check_run, check_done, check) != OK) {
		namespace_share_refuse(&share, namespace, NULL);
		compiled_bundle_unref(check->policy);
		mem_free(check);
		metric_add(api->runtime->metrics, METRIC_REQUEST_CHECKS, "busy", NULL, 1);
		return false;
	}
	check->deferred = http_defer(request);
	*queue->last = check;
	queue->last = &check->next;
	if (queue->first == check)
		queue_arm_timer(queue);
	return true;
}

/* Returns true if the policy could change the circuit's result. */
static bool
policy_applies(const struct agent_api *api, const struct admission_result *admission,
    const struct row_circuit *row)
{
	return !admission->allow && bundle_cache_current(api->bundles) != NULL &&
	    row->mode == ROW_AUTO;
}

#define CHECK_BODY(FIELD) \
	FIELD(request, ANY, OPTIONAL, "passed to the policy as input.request") \
	FIELD(key, STR, OPTIONAL, "identifies the calling session or user") \
	FIELD(instance, STR, OPTIONAL, "instance of the service to call") \
	FIELD(tripped, BOOL, OPTIONAL, "the caller's own breaker rejects the call") \
	FIELD(counted, BOOL, OPTIONAL, "the caller reports through shared memory")
WIRE_STRUCT(check_body, CHECK_BODY)

static enum err
parse_body(struct arena *arena, struct str body, struct check_body *ret, struct diag *diag)
{
	static const struct wire_spec fields[] = { CHECK_BODY(WIRE_SPEC) };
	const struct json_limits limits = { BODY_BYTES_MAX, BODY_DEPTH_MAX };
	struct value v = value_object_from(NULL, 0);
	enum err e = body.len == 0 ? OK : value_from_json(arena, body, &limits, &v, diag);

	if (e == OK)
		e = wire_check(v, fields, ARRAY_LEN(fields), "body", diag);
	if (e == OK)
		check_body_read(v, ret);
	return e;
}

static bool
check_circuit(struct agent_api *api, struct arena *arena, struct str name,
    const struct check_body *body, int64_t now_ns, struct admission_result *ret)
{
	name = state_cache_instance_name(arena, name, body->instance);
	if (body->tripped)
		return admission_check_tripped(api->breakers, name, now_ns, ret);
	return admission_check(api->breakers, name, body->key, now_ns, ret);
}

bool
request_policy_handle_check(struct agent_api *api, struct str name,
    const struct http_request *request, struct http_response *response)
{
	struct arena *arena = arena_new();
	int64_t now_ns = clock_wall_ns();
	struct admission_result admission;
	struct check_body decoded;
	const struct row_circuit *row;
	struct diag diag = { 0 };
	char text[512];
	bool deferred = false;

	if (parse_body(arena, request->body, &decoded, &diag) != OK) {
		diag_format(&diag, text, sizeof(text));
		http_fail(response, 400, "%s", text);
	} else if (!check_circuit(api, arena, scoped_name(arena, request->namespace, name),
		       &decoded, now_ns, &admission)) {
		agent_response_fail_unknown(request, name, response);
	} else {
		admission.counted = decoded.counted;
		row = state_cache_circuit(api->cache, admission.key);
		deferred = policy_applies(api, &admission, row) &&
		    check_submit(api, arena, request, &admission,
			build_input(api, arena, admission.key, row, decoded.request,
			    decoded.tripped, now_ns),
			now_ns);
		if (!deferred)
			agent_response_write_admission(api->runtime->metrics, api->breakers, arena,
			    &admission, response);
	}
	if (!deferred)
		arena_free(arena);
	return deferred;
}

/* -- Life cycle ------------------------------------------------------------- */

enum err
request_policy_open(struct agent_api *api, struct diag *diag)
{
	struct check_queue *queue = mem_zalloc(sizeof(*queue));

	queue->api = api;
	queue->last = &queue->first;
	queue->fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
	if (queue->fd < 0) {
		mem_free(queue);
		return err_errno(diag, "timerfd");
	}
	MUST(uv_poll_init(api->runtime->loop, &queue->poll, queue->fd) == 0);
	queue->poll.data = queue;
	MUST(uv_poll_start(&queue->poll, UV_READABLE, on_deadline) == 0);
	queue->pool = net_pool_new(api->runtime->loop, WORKER_THREADS, QUEUE_MAX);
	queue->arena = arena_new();
	api->checks = queue;
	return OK;
}

static void
on_queue_closed(uv_handle_t *handle)
{
	struct check_queue *queue = handle->data;

	close(queue->fd);
	arena_free(queue->arena);
	mem_free(queue);
}

void
request_policy_close(struct agent_api *api)
{
	struct check_queue *queue = api->checks;
	struct check *check;

	if (queue == NULL)
		return;
	for (check = queue->first; check != NULL; check = check->next)
		atomic_store(&check->cancel, true);
	net_pool_close(queue->pool); /* Responds to the pending requests. */
	uv_close((uv_handle_t *)&queue->poll, on_queue_closed);
	api->checks = NULL;
}
