/* Reads and writes the scale subresource.
 *
 * It cannot be watched, so that of a custom resource is read after each change of the
 * object. A write is a compare-and-swap: a JSON Patch (RFC 6902) that tests the cached
 * uid and size. Testing resourceVersion would fail needlessly, because that changes with
 * every pod. After a failed test or a server error, the write reads the size and tries
 * once more. */
#include "agent/kubernetes/scale.h"

#include <inttypes.h>

#include "agent/kubernetes/invalidation.h"
#include "base/backoff.h"

enum { READ_BACKOFF_MAX_S = 32 }; /* It starts at one second. */

static void
set_failure(struct api_failure *failure, enum err e, const char *message)
{
	mem_free(failure->message);
	*failure = (struct api_failure){ e, e == OK ? NULL : mem_strdup(message) };
}

static enum err
send_request(struct workload_entry *entry, struct k8s_request *request, struct k8s_call **ret,
    struct diag *diag)
{
	request->api_version = entry->watch->api_version;
	request->resource = entry->watch->plural;
	request->namespace = entry->public.namespace;
	request->name = entry->public.name;
	request->subresource = "scale";
	request->owner = entry;
	return k8s_call(entry->workloads->client, request, ret, diag);
}

/* -- Reading -------------------------------------------------------------- */

static void
finish_read(struct workload_entry *entry, enum err e, const char *error)
{
	set_failure(&entry->read_failure, e == OK || e == ERR_DENIED ? e : ERR_IO, error);
	entry->read_retry_ns = clock_mono_ns() +
	    (int64_t)backoff_delay(1, READ_BACKOFF_MAX_S, entry->n_read_failures) * NS_PER_S;
	entry->n_read_failures = e == OK ? 0 : entry->n_read_failures + 1;
}

static void
on_read(void *owner, const struct k8s_response *response)
{
	struct workload_entry *entry = owner;

	entry->read_call = NULL;
	if (response->e == OK && !workload_object_read_scale(&entry->scale, response->object))
		finish_read(entry, ERR_IO, "the scale subresource did not return a Scale");
	else
		finish_read(entry, response->e, response->error);
	workload_invalidate(entry);
}

enum err
scale_refresh(struct workload_entry *entry, const char *uid, struct diag *diag)
{
	const struct api_failure *failure = &entry->read_failure;

	if (entry->read_call == NULL &&
	    (!entry->scale_current ||
		(failure->e != OK && clock_mono_ns() >= entry->read_retry_ns))) {
		struct k8s_request request = { .verb = K8S_GET, .fn = on_read };
		struct diag cause = { 0 };

		entry->scale_current = true;
		if (send_request(entry, &request, &entry->read_call, &cause) != OK)
			finish_read(entry, ERR_IO, cause.text);
	}
	if (failure->e != OK)
		return err_set(diag, failure->e, "%s", failure->message);
	return entry->scale.uid != NULL && strcmp(entry->scale.uid, uid) == 0 ? OK : ERR_BUSY;
}

/* -- Writing -------------------------------------------------------------- */

/* The callback may free the entry. */
static void
finish_write(struct workload_entry *entry, enum err e, const char *error)
{
	if (e != ERR_CANCELLED)
		set_failure(&entry->write_failure, e, error);
	workload_invalidate(entry);
	entry->write.done(entry->write.owner, e == OK || e == ERR_CANCELLED ? e : ERR_DENIED,
	    error);
}

static void on_patched(void *owner, const struct k8s_response *response);

/* A write that changes nothing is a dry run. It confirms the cached size, and reveals a
 * missing permission before the workload needs to scale. */
enum err
scale_send_patch(struct workload_entry *entry, struct diag *diag)
{
	bool unchanged = entry->expected.requested == entry->write.replicas;
	struct k8s_request request = {
		.verb = K8S_JSON_PATCH,
		.priority = K8S_URGENT,
		.dry_run = unchanged,
		.until_ns = unchanged ? 0 : entry->write.deadline_ns(entry->write.owner),
		.timeout_ms = entry->write.timeout_ms,
		.fn = on_patched,
	};
	struct buf patch = { 0 };
	enum err e;

	buf_add_c(&patch, "[{\"op\":\"test\",\"path\":\"/metadata/uid\",\"value\":");
	value_to_json(value_string_c(entry->expected.uid), JSON_COMPACT, &patch);
	buf_add_c(&patch, "},{\"op\":\"test\",\"path\":\"/spec/replicas\",\"value\":");
	/* A Scale omits a count of 0. `add` also sets a missing member. */
	if (entry->expected.requested == 0)
		buf_add_c(&patch, "null");
	else
		buf_printf(&patch, "%" PRIu64, entry->expected.requested);
	buf_printf(&patch, "},{\"op\":\"add\",\"path\":\"/spec/replicas\",\"value\":%" PRIu64 "}]",
	    entry->write.replicas);
	request.body = buf_str(&patch);
	e = send_request(entry, &request, &entry->write_call, diag);
	buf_fini(&patch);
	return e;
}

static void
on_reread(void *owner, const struct k8s_response *response)
{
	struct workload_entry *entry = owner;
	struct diag diag = { 0 };

	entry->write_call = NULL;
	if (response->e != OK)
		finish_write(entry, response->e, response->error);
	else if (!str_eq_c(k8s_string(response->object, "metadata.uid"), entry->expected.uid) ||
	    !workload_object_read_scale(&entry->expected, response->object) ||
	    !entry->public.writable || (entry->expected.requested == 0 && !entry->parked))
		finish_write(entry, ERR_CONFLICT, "the workload changed while it was being scaled");
	else if (scale_send_patch(entry, &diag) != OK)
		finish_write(entry, ERR_IO, diag.text);
}

static void
on_patched(void *owner, const struct k8s_response *response)
{
	struct workload_entry *entry = owner;
	struct k8s_request read = { .verb = K8S_GET,
		.priority = K8S_URGENT,
		.timeout_ms = entry->write.timeout_ms,
		.fn = on_reread };
	bool retry = !entry->write_retried &&
	    (response->status == 409 || response->status == 422 || response->status >= 500);

	entry->write_call = NULL;
	entry->write_retried = true;
	if (!retry || send_request(entry, &read, &entry->write_call, NULL) != OK)
		finish_write(entry, response->e, response->error);
}

bool
scale_is_current(const struct workload_entry *entry)
{
	return clock_boot_ns() < entry->write.deadline_ns(entry->write.owner) &&
	    entry->public.writable && strcmp(entry->public.uid, entry->expected.uid) == 0 &&
	    entry->public.requested == entry->expected.requested;
}

void
scale_on_prepared(struct workload_entry *entry, enum err e, const char *error)
{
	struct diag diag = { 0 };

	if (e != OK)
		entry->write.done(entry->write.owner, e, error);
	else if (scale_send_patch(entry, &diag) != OK)
		finish_write(entry, ERR_IO, diag.text);
}

void
scale_init_write(struct workload_entry *entry, const struct workload_write *write)
{
	entry->write = *write;
	entry->write_retried = false;
	workload_object_fini(&entry->expected);
	entry->expected.uid = mem_strdup(entry->public.uid);
	entry->expected.requested = entry->public.requested;
}

void
scale_fini(struct workload_entry *entry)
{
	k8s_call_cancel(entry->read_call);
	k8s_call_cancel(entry->write_call);
	workload_object_fini(&entry->scale);
	workload_object_fini(&entry->expected);
	mem_free(entry->read_failure.message);
	mem_free(entry->write_failure.message);
}
