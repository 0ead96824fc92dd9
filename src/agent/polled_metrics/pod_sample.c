/* Classification of pods as measured, unready or missing, by the rules of the HPA. */
#include "agent/polled_metrics/pod_sample.h"

#include "kubernetes/client/client.h"
#include "value/quantity.h"

enum { /* The defaults of kube-controller-manager's flags of the same names. */
	CPU_INITIALIZATION_PERIOD_MS = 300000,
	INITIAL_READINESS_DELAY_MS = 30000,
};

void
sample_amount_add(uint64_t *sum, double amount)
{
	*sum = (uint64_t)MIN((double)*sum + amount, 0x1p62);
}

static const char *
text_copy(struct arena *arena, struct str text)
{
	return arena_strndup(arena, text.p, text.len);
}

static struct pod_reading *
reading_add(struct map *readings, struct arena *arena, struct str pod)
{
	struct pod_reading *reading = arena_zalloc(arena, sizeof(*reading));

	map_put(readings, str_from_c(text_copy(arena, pod)), reading);
	return reading;
}

void
pod_readings_add_value(struct map *readings, struct arena *arena, struct str pod, double value,
    int64_t measured_ms)
{
	*reading_add(readings, arena, pod) = (struct pod_reading){ value, measured_ms };
}

int64_t
metrics_item_time_ms(struct value item)
{
	int64_t ns;

	return clock_parse_rfc3339(k8s_string(item, "timestamp"), &ns) ? MAX(ns / NS_PER_MS, 0) : 0;
}

uint64_t
sample_age_s(int64_t measured_ms, int64_t now_ms)
{
	return measured_ms == 0 ? 0 : (uint64_t)MAX(now_ms - measured_ms, 0) / 1000;
}

void
pod_readings_add_usage(struct map *readings, struct arena *arena, struct value object)
{
	struct pod_reading *reading = reading_add(readings, arena,
	    k8s_string(object, "metadata.name"));
	struct value containers = k8s_array(object, "containers");
	int64_t ns;

	reading->measured_ms = reading->window_start_ms = metrics_item_time_ms(object);
	if (clock_parse_duration(text_copy(arena, k8s_string(object, "window")), &ns))
		reading->window_start_ms -= ns / NS_PER_MS;
	for (uint32_t i = 0; i < containers.len; i++) {
		struct value amounts = k8s_field(containers.items[i], "usage");
		struct container_usage usage = { text_copy(arena,
		    k8s_string(containers.items[i], "name")) };

		for (unsigned k = 0; k < POD_RESOURCES; k++)
			if (!kube_quantity_parse_milli(k8s_field(amounts, pod_resource_name(k)),
				&usage.amounts[k]))
				usage.amounts[k] = -1;
		avec_push(arena, &reading->containers, usage);
	}
}

static bool
is_selected(const struct resource_query *query, const char *container)
{
	return query->container[0] == '\0' || strcmp(query->container, container) == 0;
}

/* Finds a pod's usage, which is negative if that of any container is unknown. */
static enum err
usage_get(const struct pod *pod, const struct pod_reading *reading,
    const struct resource_query *query, double *ret, struct diag *diag)
{
	bool found = false, complete = true;
	double sum = 0;

	for (size_t i = 0; i < reading->containers.n; i++) {
		const struct container_usage *usage = &reading->containers.items[i];

		if (!is_selected(query, usage->name))
			continue;
		found = true;
		complete &= usage->amounts[query->resource] >= 0;
		sum += usage->amounts[query->resource];
	}
	if (!found && query->container[0] != '\0')
		return err_set(diag, ERR_NOTFOUND, "the metrics of pod %s have no container %s",
		    pod->name, query->container);
	*ret = found && complete ? sum : -1;
	return OK;
}

static enum err
request_get(const struct pod *pod, const struct resource_query *query, double *ret,
    struct diag *diag)
{
	const char *resource = pod_resource_name(query->resource);

	if (query->container[0] == '\0' && pod->requests[query->resource] >= 0) {
		*ret = pod->requests[query->resource];
		return OK;
	}
	for (uint32_t i = 0; i < pod->n_containers; i++) {
		const struct pod_container *container = &pod->containers[i];

		if (is_selected(query, container->name) && container->requests[query->resource] < 0)
			return err_set(diag, ERR_NOTFOUND,
			    "missing request for %s in container %s of pod %s; set "
			    "resources.requests.%s, or use an `average` target",
			    resource, container->name, pod->name, resource);
		if (strcmp(query->container, container->name) == 0) {
			*ret = container->requests[query->resource];
			return OK;
		}
	}
	return err_set(diag, ERR_NOTFOUND, "pod %s has no container %s", pod->name,
	    query->container);
}

/* Returns true if the pod's CPU usage may include its startup. An older pod that was
 * once ready counts even while it is not, since an overload may be the cause. */
static bool
is_starting(const struct pod *pod, const struct pod_reading *reading, int64_t now_ms)
{
	bool young = now_ms - pod->start_ms < CPU_INITIALIZATION_PERIOD_MS;

	if (pod->start_ms == 0 || pod->readiness == POD_READY_ABSENT)
		return true;
	if (pod->readiness == POD_READY_FALSE)
		return young || pod->ready_change_ms - pod->start_ms < INITIAL_READINESS_DELAY_MS;
	return young && reading->window_start_ms < pod->ready_change_ms;
}

static enum err
pod_add(struct wire_sample *sample, const struct pod *pod, const struct pod_reading *reading,
    const struct resource_query *query, int64_t now_ms, struct diag *diag)
{
	double value = reading == NULL ? -1 : reading->value, request = 0;
	enum err e = OK;

	if (query != NULL && reading != NULL)
		e = usage_get(pod, reading, query, &value, diag);
	if (e == OK && query != NULL && query->needs_requests)
		e = request_get(pod, query, &request, diag);
	if (e != OK || pod->terminating || pod->phase == POD_FAILED)
		return e;
	if (pod->phase == POD_PENDING ||
	    (value >= 0 && query != NULL && query->resource == POD_CPU &&
		is_starting(pod, reading, now_ms))) {
		sample->unready++;
		sample_amount_add(&sample->unready_requests, request);
	} else if (value >= 0) {
		sample->pods++;
		sample_amount_add(&sample->requests, request);
		sample_amount_add(&sample->sum, value);
	} else {
		sample->missing++;
		sample_amount_add(&sample->missing_requests, request);
	}
	return OK;
}

static uint64_t
newest_age_s(const struct pod_list *pods, const struct map *readings, int64_t now_ms)
{
	int64_t newest_ms = 0;

	for (size_t i = 0; i < pods->n; i++) {
		const struct pod_reading *reading = map_get(readings,
		    str_from_c(pods->items[i]->name));

		if (reading != NULL)
			newest_ms = MAX(newest_ms, reading->measured_ms);
	}
	return sample_age_s(newest_ms, now_ms);
}

enum err
pod_sample_build(const struct pod_list *pods, const struct map *readings,
    const struct resource_query *query, int64_t now_ms, struct wire_sample *ret, struct diag *diag)
{
	struct wire_sample sample = { .age_s = newest_age_s(pods, readings, now_ms) };

	for (size_t i = 0; i < pods->n; i++) {
		const struct pod_reading *reading = map_get(readings,
		    str_from_c(pods->items[i]->name));
		/* One node with old values lowers the coverage, and ages no other value. */
		bool trails = reading != NULL &&
		    sample_age_s(reading->measured_ms, now_ms) > sample.age_s + METRIC_STALE_S;
		enum err e = pod_add(&sample, pods->items[i], trails ? NULL : reading, query,
		    now_ms, diag);

		if (e != OK)
			return e;
	}
	if (sample.pods == 0)
		return err_set(diag, ERR_NOTFOUND, "%s",
		    sample.missing != 0	    ? "no value was returned for any running pod" :
			sample.unready != 0 ? "all pods are Pending or still starting" :
					      "the workload has no running pods");
	if (query != NULL && query->needs_requests && sample.requests == 0)
		return err_set(diag, ERR_NOTFOUND,
		    "the pods request no %s; raise the request, or use an `average` target",
		    pod_resource_name(query->resource));
	*ret = sample;
	return OK;
}

struct busiest_container
pod_sample_busiest(const struct pod_list *pods, const struct map *readings, int64_t now_ms)
{
	struct busiest_container busiest = { .others_cores = 0 };
	double most = 0, total = 0;

	for (uint32_t i = 0; pods->n != 0 && i < pods->items[0]->n_containers; i++) {
		const struct resource_query query = { POD_CPU, pods->items[0]->containers[i].name };
		struct diag diag = { 0 };
		struct wire_sample sample;
		double cores;

		if (strlen(query.container) >= sizeof(busiest.name) ||
		    pod_sample_build(pods, readings, &query, now_ms, &sample, &diag) != OK)
			return (struct busiest_container){ .others_cores = 0 };
		cores = (double)sample.sum / (double)sample.pods / 1000;
		total += cores;
		if (i == 0 || cores > most) {
			most = cores;
			memcpy(busiest.name, query.container, strlen(query.container) + 1);
		}
	}
	busiest.others_cores = total - most;
	return busiest;
}

bool
pod_sample_describe_cpu(const struct pod *pod, const struct busiest_container *busiest,
    struct str container, struct replica_cpu *replica)
{
	const struct resource_query query = { POD_CPU, busiest->name };
	double request = pod->requests[POD_CPU], own_request = 0;
	struct diag diag = { 0 };

	replica->request = request / 1000;
	if (request <= 0 || (container.len != 0 && !str_eq_c(container, busiest->name)))
		return false;
	if (busiest->name[0] == '\0' || request_get(pod, &query, &own_request, &diag) != OK ||
	    own_request <= 0)
		return container.len == 0;
	replica_cpu_note_sidecars(replica,
	    (struct sidecar_cpu){ (request - own_request) / 1000, busiest->others_cores },
	    container.len != 0);
	return true;
}
