/* Writes statuses and Events with server-side apply, at a limited rate. Events are best
 * effort, as everywhere in Kubernetes: one that fails is logged and not sent again.
 *
 * A status in which only the details have changed (status_change.h) waits for the resource's pace,
 * and then in a second queue with a lower rate. It therefore never delays a size or an error. */
#include "agent/operator/status_writer.h"

#include "agent/operator/authority.h"
#include "agent/operator/health.h"
#include "agent/operator/retry.h"
#include "agent/operator/status.h"
#include "agent/operator/stored_json.h"
#include "base/limit_events.h"
#include "base/resource_limits.h"

enum {
	WRITES_PER_S = 100,
	WRITES_MAX = 4, /* In flight. */
};

struct resource_event {
	char *reason, *message;
	bool warning, unsent;
	int64_t count, first_ns, last_ns;
	uint64_t suffix; /* Makes the name unique. */
};

static void
event_free(struct resource_event *event)
{
	mem_free(event->reason);
	mem_free(event->message);
	mem_free(event);
}

static struct resource_event *
event_take(struct resource *r, size_t i)
{
	struct resource_event *event = r->events.items[i];

	r->events.n--;
	memmove(r->events.items + i, r->events.items + i + 1, (r->events.n - i) * sizeof(event));
	return event;
}

void
status_writer_add_event(struct resource *r, bool warning, struct str reason, struct str message)
{
	struct resource_event *event = NULL;

	message.len = MIN(message.len, (size_t)RESOURCE_MESSAGE_MAX);
	for (size_t i = 0; event == NULL && i < r->events.n; i++)
		if (str_eq_c(reason, r->events.items[i]->reason) &&
		    str_eq_c(message, r->events.items[i]->message))
			event = event_take(r, i);
	if (r->events.n == RESOURCE_EVENTS_MAX) {
		if (r->events.items[0]->unsent)
			log_warn_ratelimited(&r->type->op->write_warning,
			    "dropped an Event because too many are waiting: resource=%s", r->id);
		event_free(event_take(r, 0));
	}
	if (event == NULL) {
		event = mem_alloc(sizeof(*event));
		*event = (struct resource_event){ .reason = mem_memdup0(reason.p, reason.len),
			.message = mem_memdup0(message.p, message.len),
			.warning = warning,
			.first_ns = clock_wall_ns(),
			.suffix = r->type->op->next_event++ };
		utf8_sanitize(event->message);
	}
	event->count++;
	event->last_ns = clock_wall_ns();
	event->unsent = true;
	vec_push(&r->events, event);
}

static struct resource_event *
next_event(const struct resource *r)
{
	for (size_t i = 0; i < r->events.n; i++)
		if (r->events.items[i]->unsent)
			return r->events.items[i];
	return NULL;
}

/* Records an Event for each problem that has begun. */
static void
add_new_problems(struct resource *r, struct value old, struct value status, struct arena *arena)
{
	struct value before = k8s_array(old, "problems"), now = k8s_array(status, "problems");

	for (uint32_t i = 0; i < now.len && problem_needs_attention(now.items[i]); i++) {
		bool is_new = true;

		for (uint32_t k = 0; is_new && k < before.len; k++)
			is_new = !status_problem_is_same(arena, before.items[k], now.items[i]);
		if (is_new)
			status_writer_add_event(r, true,
			    str_from_c(problem_reason(now.items[i], arena)),
			    str_from_c(problem_message(now.items[i], arena)));
	}
}

/* Returns true if a condition other than Ready needs no Event for its new reason. Ready has one for
 * an outage, and so has each problem. */
static bool
is_uneventful(struct value before, struct value now, bool is_normal)
{
	if (is_normal)
		return !value_defined(before) || str_eq_c(k8s_string(before, "status"), "Unknown");
	return str_eq_c(k8s_string(now, "status"), "Unknown") ||
	    str_eq_c(k8s_string(now, "type"), "Healthy");
}

/* Records an Event for each difference between two statuses that users follow. */
static void
add_transitions(struct resource *r, struct value old, struct value status, struct arena *arena)
{
	static const char *const normal[][2] = { { "Ready", "True" }, { "Paused", "False" },
		{ "Limited", "False" }, { "Healthy", "True" } };
	struct str state = k8s_string(status, "state"), old_state = k8s_string(old, "state");

	for (size_t i = 0; i < ARRAY_LEN(normal); i++) {
		struct value before = status_find_condition(old, str_from_c(normal[i][0]));
		struct value now = status_find_condition(status, str_from_c(normal[i][0]));
		struct str reason = k8s_string(now, "reason");
		bool is_normal = str_eq_c(k8s_string(now, "status"), normal[i][1]);
		/* Each version of a bundle, step of its rollout and error in its files counts. */
		const char *compared = r->type->is_bundle && i == 0 ? "message" : "reason";

		if (reason.len == 0 || (i != 0 && is_uneventful(before, now, is_normal)) ||
		    str_eq(k8s_string(now, compared), k8s_string(before, compared)))
			continue;
		status_writer_add_event(r,
		    !is_normal && strcmp(normal[i][0], "Paused") != 0 &&
			!str_eq_c(reason, "RollingOut"),
		    reason, k8s_string(now, "message"));
	}
	add_new_problems(r, old, status, arena);
	if (state.len != 0 && old_state.len != 0 && !str_eq(state, old_state))
		status_writer_add_event(r, str_eq_c(state, "open"), STR("StateChanged"),
		    str_from_c(arena_printf(arena, "the circuit is " STR_FMT, STR_ARG(state))));
}

/* -- Requests --------------------------------------------------------------- */

static void send_writes(struct kube_operator *op);

static void
on_written(void *owner, const struct k8s_response *response)
{
	struct resource *r = owner;
	struct kube_operator *op = r->type->op;

	r->call = NULL;
	op->n_writes--;
	if (response->e != OK && response->e != ERR_NOTFOUND)
		log_warn_ratelimited(&op->write_warning,
		    "cannot write to Kubernetes: resource=%s error=%s", r->id, response->error);
	if (next_event(r) != NULL)
		fair_queue_push(&op->writes, str_from_c(r->namespace), &r->item);
	send_writes(op);
}

static void
on_status_written(void *owner, const struct k8s_response *response)
{
	struct resource *r = owner;

	retry_schedule(&r->status_retry, response->e != OK);
	if (response->e == OK) {
		struct arena *arena = arena_new();
		struct value status = k8s_field(response->object, "status");

		add_transitions(r, stored_json_get(arena, r->replaced), status, arena);
		stored_json_set(&r->status, status, RESOURCE_STATUS_MAX);
		arena_free(arena);
	} else {
		r->compared = 0;
	}
	stored_json_set(&r->replaced, VALUE_UNDEF, 0);
	on_written(r, response);
}

static void
apply(struct resource *r, struct k8s_request request, struct value object)
{
	struct kube_operator *op = r->type->op;
	struct diag diag = { 0 };
	struct buf body = { 0 };

	value_to_json(object, JSON_COMPACT, &body);
	request.verb = K8S_APPLY;
	request.priority = K8S_BACKGROUND;
	request.body = buf_str(&body);
	request.owner = r;
	op->write_budget--;
	if (k8s_call(op->client, &request, &r->call, &diag) == OK) {
		op->n_writes++;
	} else {
		r->compared = 0;
		retry_schedule(&r->status_retry, true);
		log_warn_ratelimited(&op->write_warning,
		    "cannot write to Kubernetes: resource=%s error=%s", r->id, diag.text);
	}
	buf_fini(&body);
}

/* Returns the identity of the resource. The uid keeps a write from reaching a successor. */
static struct value
identity(const struct resource *r, struct arena *arena)
{
	return OBJECT(arena, { "namespace", row_text(str_from_c(r->namespace)) },
	    { "name", value_string_c(r->name) }, { "uid", value_string_c(r->uid) });
}

static struct value
with_type(const struct resource *r, struct arena *arena, struct value object)
{
	return value_merge(arena, object,
	    OBJECT(arena, { "kind", value_string_c(r->type->name) },
		{ "apiVersion", value_string_c(CUSTOM_RESOURCE_API_VERSION) }));
}

static void
send_event(struct resource *r, struct resource_event *event, struct arena *arena)
{
	const char *name = arena_printf(arena, "%.200s.%016llx", r->name,
	    (unsigned long long)event->suffix);

	event->unsent = false;
	/* Kubernetes keeps the Events of cluster-scoped objects in "default". */
	apply(r,
	    (struct k8s_request){ .api_version = "v1",
		.resource = "events",
		.name = name,
		.namespace = r->namespace[0] == '\0' ? "default" : r->namespace,
		.fn = on_written },
	    OBJECT(arena, { "apiVersion", value_string_c("v1") },
		{ "kind", value_string_c("Event") },
		{ "metadata", OBJECT(arena, { "name", value_string_c(name) }) },
		{ "involvedObject", with_type(r, arena, identity(r, arena)) },
		{ "source", OBJECT(arena, { "component", value_string_c("regent-agent") }) },
		{ "type", value_string_c(event->warning ? "Warning" : "Normal") },
		{ "reason", value_string_c(event->reason) },
		{ "message", value_string_c(event->message) }, { "count", value_int(event->count) },
		{ "firstTimestamp", status_time(arena, event->first_ns) },
		{ "lastTimestamp", status_time(arena, event->last_ns) }));
}

static bool
has_new_version(struct value old, struct value status)
{
	return k8s_u64(old, "version") != k8s_u64(status, "version") ||
	    k8s_u64(old, "bundleVersion") != k8s_u64(status, "bundleVersion");
}

static void
queue_details(struct resource *r)
{
	if (r->has_new_details && details_pace_allows(&r->details_pace, clock_mono_ns()))
		fair_queue_push(&r->type->op->detail_writes, str_from_c(r->namespace),
		    &r->details_item);
}

/* Writes the status if its state has changed, or with `is_turn_of_details` if anything has. */
static void
send_status(struct resource *r, bool is_turn_of_details, struct arena *arena)
{
	struct value old = stored_json_get(arena, r->status);
	struct value status = status_build(r, old, arena);
	enum status_change change = value_defined(status) ? status_change_find(arena, old, status) :
							    STATUS_UNCHANGED;

	/* Until the leader has answered, as after a restart, the old details are the best known. */
	if (change == STATUS_NEW_DETAILS && !r->type->is_bundle && !r->tick.known)
		change = STATUS_UNCHANGED;
	r->compared = status_inputs(r);
	r->has_new_details = change == STATUS_NEW_DETAILS && !is_turn_of_details;
	queue_details(r);
	if (change == STATUS_UNCHANGED || r->has_new_details)
		return;
	if (change == STATUS_NEW_DETAILS) {
		details_pace_charge(&r->details_pace, clock_mono_ns());
		if (--r->type->op->detail_budget == 0)
			limit_reached(LIMIT_ID_STATUS_DETAIL_WRITES);
	} else if (has_new_version(old, status)) { /* Its author is waiting to see the effect. */
		r->details_pace = (struct details_pace){ 0 };
	}
	stored_json_set(&r->replaced, old, RESOURCE_STATUS_MAX);
	apply(r,
	    (struct k8s_request){ .api_version = CUSTOM_RESOURCE_API_VERSION,
		.resource = r->type->plural,
		.namespace = r->namespace,
		.name = r->name,
		.subresource = "status",
		.fn = on_status_written },
	    with_type(r, arena,
		OBJECT(arena, { "metadata", identity(r, arena) }, { "status", status })));
}

static bool
status_is_due(const struct resource *r)
{
	return retry_is_due(&r->status_retry) && r->compared != status_inputs(r);
}

static bool
may_send(const struct kube_operator *op)
{
	return op->n_writes < WRITES_MAX && op->write_budget > 0 && operator_owns_statuses(op);
}

static void
send_writes(struct kube_operator *op)
{
	struct arena *arena = arena_new();
	struct fair_item *item;

	while (may_send(op) && (item = fair_queue_pop(&op->writes)) != NULL) {
		struct resource *r = CONTAINER_OF(item, struct resource, item);
		struct resource_event *event = next_event(r);

		if (status_is_due(r))
			send_status(r, false, arena);
		if (r->call == NULL && event != NULL && op->write_budget > 0)
			send_event(r, event, arena);
		arena_reset(arena);
	}
	while (may_send(op) && op->detail_budget > 0 &&
	    (item = fair_queue_pop(&op->detail_writes)) != NULL) {
		struct resource *r = CONTAINER_OF(item, struct resource, details_item);

		if (r->call == NULL && r->has_new_details && retry_is_due(&r->status_retry))
			send_status(r, true, arena);
		arena_reset(arena);
	}
	arena_free(arena);
}

void
status_writer_run(struct kube_operator *op)
{
	struct map_entry *entry;

	if (!operator_owns_statuses(op))
		return;
	op->write_budget = WRITES_PER_S;
	op->detail_budget = LIMIT_STATUS_DETAIL_WRITES;
	for (size_t i = 0; (entry = map_next(&op->resources, &i)) != NULL;) {
		struct resource *r = entry->data;

		if (r->call == NULL && (next_event(r) != NULL || status_is_due(r)))
			fair_queue_push(&op->writes, str_from_c(r->namespace), &r->item);
		queue_details(r);
	}
	send_writes(op);
}

void
status_writer_remove(struct resource *r)
{
	fair_queue_remove(&r->type->op->writes, &r->item);
	fair_queue_remove(&r->type->op->detail_writes, &r->details_item);
	r->type->op->n_writes -= r->call != NULL;
	k8s_call_cancel(r->call);
	r->call = NULL;
	stored_json_set(&r->replaced, VALUE_UNDEF, 0);
	while (r->events.n > 0)
		event_free(vec_pop(&r->events));
	vec_fini(&r->events);
}
