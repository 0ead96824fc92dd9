/* What the policy says of one request, where the circuit denies.
 *
 * The policy runs on a worker, and the answer is the machine's if it has not
 * come within `policy-timeout`. Then the evaluation is cancelled, so that a
 * policy without an end holds the worker no longer than that. All deadlines
 * are equally long, so that those who wait stand in the order of theirs; a
 * timer of the kernel's rings for the first one, since the loop's own timers
 * are no finer than this deadline.
 *
 * An operator's hold is not up for discussion: then nothing is asked. */
#include <sys/timerfd.h>
#include <unistd.h>

#include "agent/api/internal.h"

enum {
	ASK_REQUEST_MAX = 64 << 10, /* Bytes of the request body. */
	ASK_DEPTH_MAX = 32, /* of the request's JSON */
	ASK_QUEUE_MAX = 64, /* requests that wait for the worker */
	ASK_REASON_MAX = 480, /* bytes of the policy's reason */
};

struct ask { /* one request */
	struct check_queue *asker;
	struct http_later *later; /* NULL: it was answered */
	struct ask *next; /* in the order of deadlines */
	struct arena *arena;
	struct compiled_bundle *policy;
	struct value input;
	struct admission_result gate; /* the machine's */
	int64_t now_ns, deadline_ns; /* wall; monotonic */
	atomic_bool cancel;
	/* The policy's. */
	enum err e;
	bool allow;
	struct str reason;
};

struct check_queue {
	struct agent_api *api;
	struct net_pool *pool;
	struct ask *first, **last; /* that wait */
	int fd; /* of the kernel's timer */
	uv_poll_t poll;
	struct arena *arena; /* of one answer */
};

/* -- on the worker -------------------------------------------------------- */

static enum err
ask_query(struct ask *ask, enum policy_query query, struct value *ret)
{
	const struct policy_eval_options question = { ask->input, ask->now_ns,
		&ask->cancel };

	return compiled_bundle_eval(ask->policy, query, &question, ask->arena, ret,
	    NULL);
}

static void
ask_run(void *data)
{
	struct ask *ask = data;
	struct value allow = VALUE_UNDEF, deny = VALUE_UNDEF;
	struct value reason = VALUE_UNDEF;

	ask->e = ask_query(ask, POLICY_ALLOW, &allow);
	if (ask->e == OK)
		ask->e = ask_query(ask, POLICY_DENY, &deny);
	if (ask->e == OK)
		ask->e = ask_query(ask, POLICY_REASON, &reason);
	if (ask->e != OK)
		return;
	ask->allow = allow.tag == VALUE_TRUE && deny.tag != VALUE_TRUE;
	if (reason.tag == VALUE_STRING && reason.len <= ASK_REASON_MAX)
		ask->reason = value_str(reason);
}

/* -- answering ------------------------------------------------------------ */

/* `result` is why the policy's answer does not count, or NULL. The question's
 * arena is the worker's until that is done. */
static void
ask_answer(struct ask *ask, const char *result)
{
	struct agent_api *api = ask->asker->api;
	struct arena *arena = ask->asker->arena;
	struct admission_result gate = ask->gate;
	struct http_answer answer;

	if (result == NULL) {
		gate.allow = ask->allow;
		gate.reason = ask->reason.len != 0 ? arena_strndup(arena,
		    ask->reason.p, ask->reason.len) : ask->allow ?
		    "the policy lets this request through" : gate.reason;
		if (gate.allow)
			gate.retry_after_ms = 0;
		result = gate.allow ? "allow" : "deny";
	}
	metric_add(api->runtime->metrics, METRIC_REQUEST_CHECKS, result, NULL, 1);
	http_answer_init(&answer);
	agent_response_write_admission(api->runtime->metrics, api->breakers,
	    arena, &gate, &answer);
	http_later_end(ask->later, &answer);
	ask->later = NULL;
	arena_reset(arena);
}

static void
ask_free(struct ask *ask)
{
	compiled_bundle_unref(ask->policy);
	arena_free(ask->arena);
	mem_free(ask);
}

static void
asker_set_timer(struct check_queue *asker)
{
	struct itimerspec when = { 0 };

	if (asker->first != NULL) {
		when.it_value.tv_sec = asker->first->deadline_ns / NS_PER_S;
		when.it_value.tv_nsec = asker->first->deadline_ns % NS_PER_S;
	}
	MUST(timerfd_settime(asker->fd, TFD_TIMER_ABSTIME, &when, NULL) == 0);
}

static void
asker_unlink(struct check_queue *asker, struct ask *ask)
{
	struct ask **at = &asker->first;

	while (*at != ask)
		at = &(*at)->next;
	*at = ask->next;
	if (asker->last == &ask->next)
		asker->last = at;
}

/* The worker is done with it, in time or not. */
static void
ask_done(void *data)
{
	struct ask *ask = data;
	struct check_queue *asker = ask->asker;

	if (ask->later != NULL) {
		asker_unlink(asker, ask);
		ask_answer(ask, ask->e == OK ? NULL : "failed");
		asker_set_timer(asker);
	}
	ask_free(ask);
}

static void
asker_rings(uv_poll_t *poll, int status, int events)
{
	struct check_queue *asker = poll->data;
	int64_t now = clock_mono_ns();
	uint64_t rings;

	UNUSED(status);
	UNUSED(events);
	IGNORE_RESULT(read(asker->fd, &rings, sizeof(rings)));
	while (asker->first != NULL && asker->first->deadline_ns <= now) {
		struct ask *ask = asker->first;

		asker_unlink(asker, ask);
		atomic_store(&ask->cancel, true);
		ask_answer(ask, "late"); /* freed when the worker is done */
	}
	asker_set_timer(asker);
}

/* -- asking --------------------------------------------------------------- */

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

/* What the policy saw when the circuit opened, and the request. */
static struct value
ask_input(const struct agent_api *api, struct arena *arena, struct str key,
    const struct row_circuit *row, struct value request, int64_t now_ns)
{
	const struct row_circuit_spec *spec = &row->spec;
	struct local_breaker_state own = local_breaker_get(api->breakers, key);
	const char *zone = agent_zone(api->runtime->config);
	struct str parts[4] = { { 0 } }, rest = key;
	struct row_input frozen;
	struct value circuit;
	size_t i;

	for (i = 0; i < ARRAY_LEN(parts); i++) {
		ptrdiff_t end = i + 1 == ARRAY_LEN(parts) ? -1 :
		    str_find(rest, STR("/"), 0);
		size_t len = end < 0 ? rest.len : (size_t)end;

		parts[i] = str_from(rest.p, len);
		rest = str_from(rest.p + MIN(len + 1, rest.len),
		    rest.len - MIN(len + 1, rest.len));
	}
	if (own.state == ROW_CLOSED)
		own = (struct local_breaker_state){ .frozen = row->frozen,
			.since_ns = row->since, .opens = row->opens,
			.state = row->state };
	row_input_read(own.frozen, &frozen);
	circuit = wire_object(arena, (struct wire_field[]){
	    { "state", row_word_value(ROW_WORDS_state, (int)own.state) },
	    { "since", time_text(arena, own.since_ns) },
	    { "opens", wire_u64(arena, own.opens) },
	    { NULL, VALUE_UNDEF } });
	return value_copy(arena, wire_object(arena, (struct wire_field[]){
	    { "region", value_string_c(api->runtime->config->region) },
	    { "namespace", value_string(parts[1]) },
	    { "name", value_string(parts[3]) },
	    { "service", value_string(spec->service.len != 0 ?
		spec->service : parts[3]) },
	    { "zone", zone != NULL && spec->scope == ROW_ZONE ?
		value_string_c(zone) : row_text(spec->zone) },
	    { "labels", map_or_empty(spec->labels) },
	    { "circuit", circuit },
	    { "metrics", map_or_empty(frozen.metrics) },
	    { "window", frozen.window.raw },
	    { "time", time_text(arena, now_ns) },
	    { "request", request },
	    { NULL, VALUE_UNDEF } }));
}

/* Hands it to the worker; false when that has too much to do. */
static bool
ask_start(struct agent_api *api, struct arena *arena,
    const struct http_request *request, const struct admission_result *gate,
    struct value input, int64_t now_ns)
{
	struct check_queue *asker = api->checks;
	struct ask *ask = mem_zalloc(sizeof(*ask));

	ask->asker = asker;
	ask->arena = arena;
	ask->policy = compiled_bundle_ref(bundle_cache_current(api->bundles));
	ask->input = input;
	ask->gate = *gate;
	ask->gate.key = str_from(arena_strndup(arena, gate->key.p,
	    gate->key.len), gate->key.len);
	ask->gate.settings = value_copy(arena, gate->settings);
	ask->now_ns = now_ns;
	ask->deadline_ns = clock_mono_ns() +
	    (int64_t)api->runtime->config->ask_us * NS_PER_US;
	if (net_pool_submit(asker->pool, ask_run, ask_done, ask) != OK) {
		compiled_bundle_unref(ask->policy);
		mem_free(ask);
		metric_add(api->runtime->metrics, METRIC_REQUEST_CHECKS, "busy",
		    NULL, 1);
		return false;
	}
	ask->later = http_later(request);
	*asker->last = ask;
	asker->last = &ask->next;
	if (asker->first == ask)
		asker_set_timer(asker);
	return true;
}

/* Is there anything that a policy may say? */
static bool
may_ask(const struct agent_api *api, const struct admission_result *gate,
    const struct row_circuit *row)
{
	return !gate->allow && bundle_cache_current(api->bundles) != NULL &&
	    row->mode == ROW_AUTO;
}

#define QUESTION(FIELD) \
	FIELD(request, ANY, OPTIONAL, "what the policy sees as input.request") \
	FIELD(key, STR, OPTIONAL, "of the session or user who calls") \
	FIELD(instance, STR, OPTIONAL, "which one of the service is called") \
	FIELD(counted, BOOL, OPTIONAL, "what comes of it is told in shared " \
	    "memory")
WIRE_STRUCT(question, QUESTION)

static enum err
read_question(struct arena *arena, struct str body, struct question *ret,
    struct diag *diag)
{
	static const struct wire_spec fields[] = { QUESTION(WIRE_SPEC) };
	const struct json_limits limits = { ASK_REQUEST_MAX, ASK_DEPTH_MAX };
	struct value v = value_object_from(NULL, 0);
	enum err e = body.len == 0 ? OK : value_from_json(arena, body,
	    &limits, &v, diag);

	if (e == OK)
		e = wire_check(v, fields, ARRAY_LEN(fields), "body", diag);
	if (e == OK)
		question_read(v, ret);
	return e;
}

bool
request_policy_handle_check(struct agent_api *api, struct str name,
    const struct http_request *request, struct http_answer *answer)
{
	struct arena *arena = arena_new();
	int64_t now_ns = clock_wall_ns();
	struct admission_result gate;
	struct question question;
	const struct row_circuit *row;
	struct diag diag = { 0 };
	char text[512];
	bool later = false;

	if (read_question(arena, request->body, &question, &diag) != OK) {
		diag_format(&diag, text, sizeof(text));
		http_fail(answer, 400, "%s", text);
	} else if (!admission_check(api->breakers,
		       state_cache_instance_name(arena, name,
			   question.instance),
		       question.key, now_ns, &gate)) {
		http_fail(answer, 404, "there is no circuit " STR_FMT ", or "
		    "more than one ends so", STR_ARG(name));
	} else {
		gate.counted = question.counted;
		row = state_cache_circuit(api->cache, gate.key);
		later = may_ask(api, &gate, row) && ask_start(api, arena,
		    request, &gate, ask_input(api, arena, gate.key, row,
		    question.request, now_ns), now_ns);
		if (!later)
			agent_response_write_admission(api->runtime->metrics,
			    api->breakers, arena, &gate, answer);
	}
	if (!later)
		arena_free(arena);
	return later;
}

/* -- all of them ---------------------------------------------------------- */

enum err
request_policy_open(struct agent_api *api, struct diag *diag)
{
	struct check_queue *asker = mem_zalloc(sizeof(*asker));

	asker->api = api;
	asker->last = &asker->first;
	asker->fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
	if (asker->fd < 0) {
		mem_free(asker);
		return err_errno(diag, "timerfd");
	}
	MUST(uv_poll_init(api->runtime->loop, &asker->poll, asker->fd) == 0);
	asker->poll.data = asker;
	MUST(uv_poll_start(&asker->poll, UV_READABLE, asker_rings) == 0);
	asker->pool = net_pool_new(api->runtime->loop, 1, ASK_QUEUE_MAX);
	asker->arena = arena_new();
	api->checks = asker;
	return OK;
}

static void
asker_closed(uv_handle_t *handle)
{
	struct check_queue *asker = handle->data;

	close(asker->fd);
	arena_free(asker->arena);
	mem_free(asker);
}

void
request_policy_close(struct agent_api *api)
{
	struct check_queue *asker = api->checks;
	struct ask *ask;

	if (asker == NULL)
		return;
	for (ask = asker->first; ask != NULL; ask = ask->next)
		atomic_store(&ask->cancel, true);
	net_pool_close(asker->pool); /* those who wait get their answers */
	uv_close((uv_handle_t *)&asker->poll, asker_closed);
	api->checks = NULL;
}
