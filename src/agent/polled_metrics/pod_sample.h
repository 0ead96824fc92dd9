/* Combines the values of a workload's pods into one sample, and sets aside the pods
 * that the HPA sets aside. The functions do no I/O and read no clock. */
#pragma once

#include "agent/kubernetes/pods.h"
#include "api/wire/sample.h"
#include "metrics/replica/cpu_meter.h"

struct container_usage {
	const char *name;
	double amounts[POD_RESOURCES]; /* thousandths; -1 if not reported */
};

/* One pod's values from a metrics API or a scrape. */
struct pod_reading {
	double value; /* of a metric that is not a resource, in thousandths */
	int64_t measured_ms; /* Unix time; 0 = just now */
	int64_t window_start_ms; /* Unix time at which the averaging of usage began */
	VEC(struct container_usage) containers;
};

/* The resource that a sample describes. */
struct resource_query {
	enum pod_resource resource;
	const char *container; /* "" for the whole pod */
	bool needs_requests;
};

/* Adds a PodMetrics object to `readings`, which maps pod names to readings in `arena`. */
void pod_readings_add_usage(struct map *readings, struct arena *arena, struct value object);

/* Adds a plain value in thousandths, like pod_readings_add_usage(). */
void pod_readings_add_value(struct map *readings, struct arena *arena, struct str pod, double value,
    int64_t measured_ms);

/* Returns the `timestamp` of an item of a metrics API as Unix time, or 0 if it has none. */
int64_t metrics_item_time_ms(struct value item);

/* Returns the age of a measurement, or 0 if its time is 0 or in the future. */
uint64_t sample_age_s(int64_t measured_ms, int64_t now_ms);

/* Builds the sample of a resource, or of plain values if `query` is NULL. Returns
 * ERR_NOTFOUND if no pod was measured, or if a container or a request is missing. */
[[nodiscard]] enum err pod_sample_build(const struct pod_list *pods, const struct map *readings,
    const struct resource_query *query, int64_t now_ms, struct wire_sample *ret, struct diag *diag);

/* The container of a workload that uses the most CPU. All zeros is an unknown one. */
struct busiest_container {
	char name[64]; /* Kubernetes allows 63 characters. */
	double others_cores; /* The mean use of a pod's other containers. */
};

/* Finds the busiest container by the same pods that a sample of CPU measures. */
struct busiest_container pod_sample_busiest(const struct pod_list *pods, const struct map *readings,
    int64_t now_ms);

/* Fills in the request of a pod's `replica`, and takes its sidecars into account. `container` is
 * that of the target's goal, or empty. Returns false if the pod's counters cannot show that goal:
 * only the busiest container's CPU can be told from that of its pod. */
bool pod_sample_describe_cpu(const struct pod *pod, const struct busiest_container *busiest,
    struct str container, struct replica_cpu *replica);

/* Adds an amount that is not negative to a sum of a sample, which saturates. */
void sample_amount_add(uint64_t *sum, double amount);
