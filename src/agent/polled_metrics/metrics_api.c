/* Clients of metrics.k8s.io, custom.metrics.k8s.io and external.metrics.k8s.io. Every
 * request names the target's own namespace. */
#include "agent/polled_metrics/internal.h"
#include "kubernetes/client/discovery.h"
#include "value/quantity.h"

enum {
	LIST_COST = 50, /* A request costs the server about as much as this many pods. */
	READINGS_BYTES_MAX = 64 << 20, /* Per namespace. */
	/* The APIs do not state their delay. metrics-server scrapes once a minute by default, and
	 * adapters serve the metrics of cloud providers, which take up to four minutes. */
	RESOURCE_DELAY_S = 60,
	ADAPTER_DELAY_S = 240,
};

static enum err
poll_send(struct poll *poll, struct k8s_request *request, struct diag *diag)
{
	request->timeout_ms = POLL_TIMEOUT_MS;
	request->owner = poll;
	return k8s_call(agent_kubernetes_client(poll->metrics->kubernetes), request, &poll->call,
	    diag);
}

/* Converts a failed response to an error, which suggests checking `server`. */
static enum err
response_check(const struct k8s_response *response, const char *server, struct diag *diag)
{
	if (response->status == 404 || response->status == 503)
		return err_set(diag, ERR_IO, "%.300s; check that %s is installed and serves it",
		    response->error, server);
	return response->e == OK ? OK : err_set(diag, ERR_IO, "%s", response->error);
}

/* Resource metrics */

/* Updates the resource sources of a target, given the result `e` of the list. */
static enum err
resources_update(struct polled_target *target, enum err e, struct diag *diag)
{
	const struct poll *poll = &target->namespace->poll;
	struct pod_list pods;

	if (e == OK)
		e = polled_target_pods(target, poll->arena, &pods, diag);
	if (e == OK && target->has_cpu_goal)
		target->busiest = pod_sample_busiest(&pods, &poll->readings,
		    clock_wall_ns() / NS_PER_MS);
	for (size_t i = 0; i < target->n_sources; i++) {
		struct source *source = &target->sources[i];
		struct wire_sample sample = { 0 };
		enum err result = e;

		if (source->poll.from != METRIC_FROM_RESOURCE)
			continue;
		if (result == OK)
			result = pod_sample_build(&pods, &poll->readings, &source->query,
			    clock_wall_ns() / NS_PER_MS, &sample, diag);
		sample.delay_s = RESOURCE_DELAY_S;
		source_set(source, result, &sample, diag);
	}
	return e;
}

static void
resources_finish(struct poll *poll, enum err e, struct diag *diag)
{
	struct polled_target *target;
	bool loading = false;

	LIST_FOREACH (target, &CONTAINER_OF(poll, struct polled_namespace, poll)->targets, link)
		loading |= resources_update(target, e, diag) == ERR_BUSY;
	poll_finish(poll, loading ? ERR_BUSY : e, LIST_COST + poll->readings.n);
}

static void
on_usage(void *owner, const struct k8s_item *item)
{
	struct poll *poll = owner;

	/* A pod without a reading counts as missing. */
	if (!item->too_large && arena_bytes(poll->arena) <= READINGS_BYTES_MAX)
		pod_readings_add_usage(&poll->readings, poll->arena, item->object);
}

static void
on_usage_listed(void *owner, const struct k8s_response *response)
{
	struct poll *poll = owner;
	struct diag diag = { 0 };
	enum err e = response_check(response, "metrics-server", &diag);

	if (e == OK && arena_bytes(poll->arena) > READINGS_BYTES_MAX)
		e = err_set(&diag, ERR_LIMIT, "the pod metrics of the namespace exceed %d MiB",
		    READINGS_BYTES_MAX >> 20);
	resources_finish(poll, e, &diag);
}

void
resource_poll_start(struct poll *poll)
{
	static const char *const fields[] = { "timestamp", "window", "containers", NULL };
	struct diag diag = { 0 };
	enum err e = poll_send(poll,
	    &(struct k8s_request){ .verb = K8S_LIST,
		.api_version = "metrics.k8s.io/v1beta1",
		.resource = "pods",
		.namespace = CONTAINER_OF(poll, struct polled_namespace, poll)->name,
		.fields = fields,
		.item = on_usage,
		.fn = on_usage_listed },
	    &diag);

	if (e != OK)
		resources_finish(poll, e, &diag);
}

/* Custom and external metrics */

/* Returns the value of a list item in thousandths, or a negative number. */
static double
item_value(struct value item)
{
	double value;

	return kube_quantity_parse_milli(k8s_field(item, "value"), &value) ? value : -1;
}

static enum err
adapter_sample(struct source *source, struct value items, struct wire_sample *sample,
    struct diag *diag)
{
	struct poll *poll = &source->poll;
	struct pod_list pods = { 0 };
	int64_t now_ms = clock_wall_ns() / NS_PER_MS;
	enum err e = source->needs_pods ?
	    polled_target_pods(source->target, poll->arena, &pods, diag) :
	    OK;

	if (e != OK)
		return e;
	if (poll->from == METRIC_FROM_PODS) {
		for (uint32_t i = 0; i < items.len; i++)
			pod_readings_add_value(&poll->readings, poll->arena,
			    k8s_string(items.items[i], "describedObject.name"),
			    item_value(items.items[i]), metrics_item_time_ms(items.items[i]));
		return pod_sample_build(&pods, &poll->readings, NULL, now_ms, sample, diag);
	}
	if (items.len == 0)
		return err_set(diag, ERR_NOTFOUND,
		    "the metrics adapter has no value of %s; check the name and the selector",
		    source->metric);
	for (uint32_t i = 0; i < items.len; i++) {
		if (item_value(items.items[i]) < 0)
			return err_set(diag, ERR_INVAL,
			    "the metrics adapter returned a negative or invalid value of %s",
			    source->metric);
		sample_amount_add(&sample->sum, item_value(items.items[i]));
		sample->age_s = MAX(sample->age_s,
		    sample_age_s(metrics_item_time_ms(items.items[i]), now_ms));
	}
	for (size_t i = 0; i < pods.n; i++)
		sample->pods += pods.items[i]->phase == POD_RUNNING &&
		    pods.items[i]->readiness == POD_READY_TRUE;
	return OK;
}

static void
on_adapter_response(void *owner, const struct k8s_response *response)
{
	struct source *source = CONTAINER_OF(owner, struct source, poll);
	struct wire_sample sample = { 0 };
	struct diag diag = { 0 };
	enum err e = response_check(response, "a metrics adapter", &diag);

	if (e == OK)
		e = adapter_sample(source, k8s_array(response->object, "items"), &sample, &diag);
	sample.delay_s = ADAPTER_DELAY_S;
	source_set(source, e, &sample, &diag);
	poll_finish(&source->poll, e, 1);
}

/* Fills in what a request for a custom metric describes: pods, or another object. */
static enum err
custom_request(const struct source *source, struct k8s_request *request, struct diag *diag)
{
	const struct agent_kubernetes *kubernetes = source->poll.metrics->kubernetes;
	struct k8s_discovery *discovery = agent_kubernetes_discovery(kubernetes);
	const struct workload *workload = workloads_get(agent_kubernetes_workloads(kubernetes),
	    str_from_c(source->target->key));
	const struct k8s_resource *resource;
	enum err e = k8s_discovery_find_group(discovery, STR("custom.metrics.k8s.io"),
	    &request->api_version, diag);

	if (e != OK || workload == NULL)
		return e != OK ? e : ERR_BUSY;
	request->subresource = source->metric;
	if (source->poll.from == METRIC_FROM_PODS) {
		request->resource = "pods";
		request->name = "*";
		request->label_selector = workload->selector;
	} else if (strcmp(source->kind, "Namespace") == 0 &&
	    strcmp(source->api_version, "v1") == 0) {
		/* As in the HPA, this is the target's namespace, whichever one is named. */
		request->resource = "metrics";
		request->name = source->metric;
		request->subresource = NULL;
	} else {
		e = k8s_discovery_find_kind(discovery, str_from_c(source->api_version),
		    str_from_c(source->kind), &resource, diag);
		if (e != OK)
			return e;
		request->resource = arena_printf(source->poll.arena, "%s%s%s", resource->plural,
		    resource->group[0] == '\0' ? "" : ".", resource->group);
		request->name = source->object;
	}
	return OK;
}

void
adapter_poll_start(struct poll *poll)
{
	struct source *source = CONTAINER_OF(poll, struct source, poll);
	const char *const query[] = { poll->from == METRIC_FROM_EXTERNAL ? "labelSelector" :
									   "metricLabelSelector",
		source->selector, NULL };
	struct k8s_request request = { .verb = K8S_GET,
		.query = query,
		.namespace = source->target->namespace->name,
		.fn = on_adapter_response };
	struct diag diag = { 0 };
	enum err e = OK;

	if (poll->from == METRIC_FROM_EXTERNAL) {
		char *name = arena_strdup(poll->arena, source->metric);

		/* The name is a resource, which client-go and so the HPA send in lowercase. */
		for (char *c = name; *c != '\0'; c++)
			*c = *c >= 'A' && *c <= 'Z' ? (char)(*c - 'A' + 'a') : *c;
		request.api_version = "external.metrics.k8s.io/v1beta1";
		request.resource = name;
	} else {
		e = custom_request(source, &request, &diag);
	}
	if (e == OK)
		e = poll_send(poll, &request, &diag);
	if (e == OK)
		return;
	source_set(source, e, NULL, &diag);
	poll_finish(poll, e, 1);
}
