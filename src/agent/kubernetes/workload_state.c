/* Derives the state of a workload from the cached objects: its counts, whether Regent
 * may scale it, and its most important problem. */
#include "agent/kubernetes/workload_state.h"

#include <inttypes.h>
#include <stdarg.h>

#include "agent/kubernetes/autoscalers.h"
#include "agent/kubernetes/create_failures.h"
#include "agent/kubernetes/deletion_cost.h"
#include "agent/kubernetes/pods.h"
#include "agent/kubernetes/resource_watch.h"
#include "agent/kubernetes/scale.h"
#include "kubernetes/resources/keda.h"

/* The fields of struct workload. */
#define STRINGS(X) \
	X(key) \
	X(namespace) \
	X(name) X(api_version) X(kind) X(uid) X(selector) X(autoscaler) X(reason) X(message)
#define SCALARS(X) \
	X(observed) \
	X(requested) X(existing) X(ready) X(stopping) X(updated) X(follows) X(yielded) X(writable)

enum { STALL_S = 3 }; /* An Event outlives its cause, so it counts only during a stall. */

struct evaluation {
	struct workload_entry *entry;
	struct workload state; /* Borrows its strings. */
	struct buf message;
	struct pod_summary pods; /* Zero unless they are needed and known. */
};

static void report(struct evaluation *ev, const char *reason, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* Records a problem, unless there is one already. */
static void
report(struct evaluation *ev, const char *reason, const char *format, ...)
{
	va_list args;

	if (ev->state.reason[0] != '\0')
		return;
	va_start(args, format);
	buf_vprintf(&ev->message, format, args);
	va_end(args);
	ev->state.reason = reason;
	ev->state.message = buf_cstr(&ev->message);
	utf8_sanitize(ev->message.data);
}

static const char *
api_reason(enum err e)
{
	return e == ERR_DENIED ? "Forbidden" : "APIError";
}

/* Returns the workload's object, or NULL if it cannot be observed. */
static const struct workload_object *
find_object(struct evaluation *ev)
{
	struct workload_entry *entry = ev->entry;
	const struct workload_object *object = NULL;
	struct diag diag = { 0 };
	enum err e = resource_watch_get(entry, &object, &diag);

	if (entry->watch != NULL) {
		ev->state.api_version = entry->watch->api_version;
		ev->state.kind = entry->watch->kind;
		if (object != NULL && !entry->watch->built_in)
			e = scale_refresh(entry, object->uid, &diag);
	}
	entry->polled = e != OK;
	if (e == OK && object == NULL)
		report(ev, "WorkloadNotFound",
		    "%s %s does not exist in namespace %s: create it, or delete the target",
		    ev->state.kind, ev->state.name, ev->state.namespace);
	else if (e == ERR_INVAL || e == ERR_CONFLICT)
		report(ev, "InvalidTarget", "%s", diag.text);
	else if (e != OK && e != ERR_BUSY)
		report(ev, e == ERR_NOTFOUND ? "UnknownKind" : api_reason(e), "%s", diag.text);
	return e == OK ? object : NULL;
}

/* Corrects the counts of the workload's status for its terminating pods. */
static void
count_stopping(struct evaluation *ev, const struct pod_summary *pods)
{
	struct workload_entry *entry = ev->entry;
	struct workload *state = &ev->state;
	const struct status_counts status = { .requested = state->requested,
		.existing = state->existing,
		.departed = entry->departures.n,
		.omits_terminating = entry->watch->built_in &&
		    strcmp(state->kind, "StatefulSet") != 0 };

	state->stopping = stopping_pods_count(&status, pods);
	state->existing -= stopping_pods_lost(&status, pods);
	entry->polled |= status.departed != 0 || pods->stopping != 0 || pods->overdue != 0;
}

static void
read_counts(struct evaluation *ev, const struct workload_object *object)
{
	struct workload_entry *entry = ev->entry;
	const struct workload_object *scale = entry->watch->built_in ? object : &entry->scale;
	bool has_ready = entry->watch->built_in || object->has_ready;
	struct workload *state = &ev->state;
	struct pod_summary pods;

	state->uid = object->uid;
	state->selector = scale->selector[0] != '\0' ? scale->selector : object->selector;
	state->requested = scale->requested;
	state->existing = scale->existing;
	state->updated = object->updated;
	state->ready = has_ready ? object->ready : WORKLOAD_READY_UNKNOWN;
	state->stopping = 0;
	departures_update(&entry->departures, state->existing, clock_mono_ns());
	if (state->selector[0] == '\0')
		return;
	if (pod_cache_summarize(entry->workloads->pods, state->namespace, state->selector, &pods,
		NULL) != OK) {
		entry->polled = true;
		return;
	}
	count_stopping(ev, &pods);
	if (has_ready && state->ready >= state->existing)
		return;
	entry->polled = true;
	ev->pods = pods;
	if (has_ready)
		return;
	state->ready = (uint64_t)ev->pods.ready;
	state->existing = MAX(state->existing, state->ready);
}

/* Returns another enforced key of the same workload, as with and without its group. */
static const char *
find_alias(const struct workload_entry *entry)
{
	const struct workload_entry *other = map_get(&entry->workloads->by_reference,
	    str_from_c(entry->reference));

	for (; other != NULL; other = other->next_alias)
		if (other != entry && other->enforce)
			return other->public.key;
	return NULL;
}

/* Determines who sets the size of the workload. */
static void
check_ownership(struct evaluation *ev)
{
	struct workload_entry *entry = ev->entry;
	const struct autoscalers *autoscalers = entry->workloads->autoscalers;
	struct workload *state = &ev->state;
	const char *alias = find_alias(entry);
	struct diag diag = { 0 };
	enum err e;

	if (state->requested != 0)
		entry->parked = entry->may_wake;
	state->autoscaler = autoscalers_find(autoscalers, entry->reference, &state->follows);
	if (entry->enforce && state->autoscaler[0] != '\0' && !state->follows)
		report(ev, "Conflict",
		    "%s also scales this workload, so Regent does not: %s, or set the target's "
		    "mode to observe",
		    state->autoscaler,
		    str_starts_with(str_from_c(state->autoscaler), STR("ScaledObject ")) ?
			"annotate it with " KEDA_HANDOVER " and without paused-replicas" :
			"delete it");
	if (entry->enforce && alias != NULL)
		report(ev, "Conflict",
		    "the target %s names the same workload, so neither scales it: delete one of "
		    "them",
		    alias);
	if (entry->enforce && entry->shares_pods_with != NULL)
		report(ev, "AmbiguousSelector",
		    "the workload of %s selects some of the same pods, so Regent scales neither: "
		    "give them distinct selectors",
		    entry->shares_pods_with);
	if (entry->enforce && state->requested == 0 && !entry->parked)
		report(ev, "ScalingDisabled",
		    "the workload was scaled to 0, which disables autoscaling: scale it up to "
		    "resume, or set the target's min to 0");
	state->yielded = state->reason[0] != '\0';
	if (!entry->enforce || state->yielded || state->follows) {
		entry->write_failure.e = OK;
		return;
	}
	e = autoscalers_status(autoscalers, state->namespace, &diag);
	state->writable = e == OK;
	entry->polled |= e != OK;
	if (e != OK && e != ERR_BUSY)
		report(ev, api_reason(e),
		    "cannot check for other autoscalers, so the workload is not scaled: %s",
		    diag.text);
	if (entry->write_failure.e != OK)
		report(ev, api_reason(entry->write_failure.e), "%s", entry->write_failure.message);
}

/* Returns why the workload's controller cannot create or delete pods, or NULL. */
static const char *
replica_failure(struct evaluation *ev, const struct workload_object *object)
{
	struct workload_entry *entry = ev->entry;
	const struct workload *state = &ev->state;

	if (object->replica_failure != NULL || strcmp(state->kind, "StatefulSet") != 0 ||
	    state->existing >= state->requested || state->ready < state->existing) {
		entry->stalled_ns = 0;
		return object->replica_failure;
	}
	entry->polled = true;
	if (entry->stalled_ns == 0)
		entry->stalled_ns = clock_mono_ns();
	return clock_mono_ns() - entry->stalled_ns < STALL_S * NS_PER_S ?
	    NULL :
	    create_failures_find(entry->workloads, state->namespace, state->uid);
}

static void
check_progress(struct evaluation *ev, const struct workload_object *object)
{
	const char *failure = replica_failure(ev, object);

	if (failure != NULL)
		report(ev, "ReplicaFailure", "cannot create or delete pods: %s", failure);
	if (ev->pods.unschedulable != 0)
		report(ev, "Unschedulable",
		    "cannot schedule %" PRId64 " of %" PRId64 " pods: %.600s",
		    ev->pods.unschedulable, ev->pods.total, ev->pods.unschedulable_cause);
	if (object->deadline_exceeded != NULL)
		report(ev, "ProgressDeadlineExceeded", "the rollout has stalled: %s",
		    object->deadline_exceeded);
}

static void
check_deletion_costs(struct evaluation *ev)
{
	const char *problem = deletion_costs_problem(&ev->entry->costs);

	if (problem == NULL || !ev->state.writable)
		return;
	ev->entry->polled = true; /* The problem expires. */
	report(ev, "FailedPodDeletionCost", "%s", problem);
}

static void
check_unmanaged(struct evaluation *ev)
{
	const struct workload_entry *entry = ev->entry;
	const struct workload *state = &ev->state;

	if (!entry->enforce && state->autoscaler[0] == '\0' && state->requested != 0 &&
	    find_alias(entry) == NULL &&
	    autoscalers_status(entry->workloads->autoscalers, state->namespace, NULL) == OK)
		report(ev, "NoAutoscaler",
		    "Regent only observes this workload, and no HPA or ScaledObject scales it: set "
		    "the target's mode to enforce, or create or unpause one");
}

/* Replaces an owned string, or NULL, with a copy of `text`. Returns true if it differs. */
static bool
assign(const char **field, struct str text)
{
	if (*field != NULL && str_eq_c(text, *field))
		return false;
	mem_free((void *)(uintptr_t)*field);
	*field = mem_memdup0(text.p, text.len);
	return true;
}

bool
workload_state_update(struct workload_entry *entry)
{
	struct workload *state = &entry->public;
	struct evaluation ev = { .entry = entry, .state = *state };
	const struct workload_object *object;
	bool changed = false;

	ev.state.reason = ev.state.message = "";
	ev.state.writable = false;
	object = find_object(&ev);
	ev.state.observed = object != NULL;
	if (object != NULL) {
		read_counts(&ev, object);
		check_ownership(&ev);
		check_progress(&ev, object);
		check_deletion_costs(&ev);
		check_unmanaged(&ev);
	}
#define X(field) changed |= assign(&state->field, str_from_c(ev.state.field));
	STRINGS(X)
#undef X
#define X(field) \
	changed |= state->field != ev.state.field; \
	state->field = ev.state.field;
	SCALARS(X)
#undef X
	buf_fini(&ev.message);
	return changed;
}

void
workload_state_init(struct workload *state, struct str key)
{
	struct workload_key parts;

	*state = (struct workload){ .ready = WORKLOAD_READY_UNKNOWN };
#define X(field) assign(&state->field, STR(""));
	STRINGS(X)
#undef X
	assign(&state->key, key);
	if (workload_key_parse(key, &parts, NULL) != OK)
		return;
	assign(&state->namespace, parts.namespace);
	assign(&state->name, parts.name);
}

void
workload_state_fini(struct workload *state)
{
#define X(field) mem_free((void *)(uintptr_t)state->field);
	STRINGS(X)
#undef X
}
