/* The targets, sources and polls of the polled metrics. */
#pragma once

#include <sys/queue.h>

#include "agent/kubernetes/workloads.h"
#include "agent/plugin/batcher.h"
#include "agent/polled_metrics/polled_metrics.h"
#include "agent/polled_metrics/pod_sample.h"
#include "api/row/metric_entry.h"
#include "base/fair_queue.h"
#include "kubernetes/client/client.h"
#include "metrics/replica/cpu_meter.h"

enum { POLL_TIMEOUT_MS = 10000 };

struct metric_update;

/* A periodic read: of the resource usage in a namespace, or of one other source. */
struct poll {
	struct polled_metrics *metrics;
	enum metric_from from;
	struct fair_item turn;
	int64_t due_ns, started_ns; /* Monotonic. */
	size_t cost; /* Pods or requests of the last run. */
	/* These exist while it runs. */
	struct arena *arena;
	struct map readings;
	struct k8s_call *call;
	int64_t min_interval_ns; /* Before the next run, if the source asks for one. */
};

/* One metric of a target. Its strings are owned, and never NULL. */
struct source {
	struct poll poll; /* A resource uses that of its namespace instead. */
	struct polled_target *target;
	char *name;
	bool only_counts_calls; /* It is a scrape of request_rate without a goal. */
	bool counts_jobs; /* It is a scrape with `running`. */
	bool is_plugin_cpu; /* It is the `resource` cpu, which the actuator's plugin measures. */
	bool needs_pods; /* It is per pod, or is multiplied by the ready pods. */
	char *container, *metric, *selector, *api_version, *kind, *path;
	char *object; /* The name of the Kubernetes object, or of the plugin. */
	struct resource_query query;
	unsigned port;
	double per_replica; /* 0 if the entry has none. */
	struct pod_scraper *scraper; /* NULL before the first scrape. */
	struct plugin_read plugin_read;

	int64_t added_ns; /* Monotonic. */
	int64_t read_ns; /* Monotonic; 0 before the first result. */
	struct wire_sample sample;
	char *error; /* NULL if `sample` is valid. */
};

struct polled_namespace {
	struct poll poll;
	char *name;
	LIST_HEAD(, polled_target) targets;
	size_t n_sources[METRIC_FROM__COUNT];
};

struct polled_target {
	char *key;
	struct polled_namespace *namespace;
	LIST_ENTRY(polled_target) link;
	TAILQ_ENTRY(polled_target) unsent_link;
	bool unsent;
	bool has_workload; /* Kubernetes runs it. */
	bool has_cpu_goal; /* Its spec has a goal for CPU that counters can show. */
	char *cpu_container; /* That goal's container, or "". */
	struct busiest_container busiest; /* As of the last poll of the resources. */
	int64_t cpu_followed_until_ns; /* Monotonic. Until then, its load is reported. */
	struct plugin_counters *counters; /* NULL unless its plugin has been asked for them. */
	struct ingress_target *ingress; /* NULL unless it has ingress_backends. */
	uint64_t spec_hash;
	size_t n_sources;
	struct source sources[];
};

struct poll_kind { /* The last columns of metric_sources.def. */
	void (*start)(struct poll *poll);
	unsigned concurrency;
	size_t cost_per_s; /* Polling slows down to stay below this rate. */
};

/* The polls of one kind of source. A slow kind does not delay the others. */
struct poll_queue {
	struct poll_kind kind;
	struct fair_queue turns; /* It has a lane per namespace. */
	size_t n_namespaces; /* That have a source of this kind. */
	unsigned running;
	size_t cost; /* Of all its polls. */
	bool starting; /* Prevents recursion when a poll ends at once. */
};

struct polled_metrics {
	const struct agent_runtime *runtime;
	struct agent_state *state;
	struct agent_kubernetes *kubernetes; /* NULL without Kubernetes. */
	struct plugins *plugins;
	struct plugin_batcher *plugin_batcher, *cpu_batcher; /* For `metrics` and `cpu`. */
	struct plugin_batcher *counters_batcher; /* For `cpu_counters`. */
	struct http_client *http; /* For scrapes; it has no credentials. */
	struct ingress_scraper *ingress; /* NULL without Kubernetes. */
	struct net_timer *timer;
	struct map targets, namespaces;
	bool synced; /* `targets` reflects the state cache. */
	TAILQ_HEAD(, polled_target) unsent;
	struct poll_queue queues[METRIC_FROM__COUNT];
	struct arena *cpu_arena; /* It holds `cpu_loads`. */
	VEC(struct value_pair) cpu_loads; /* Those that are not sent yet. */
};

/* Scheduling (poll_queue.c) */

/* Queues a poll of `namespace`, unless it is due after `now_ns`, which is monotonic. */
void poll_enqueue_if_due(struct poll *poll, const struct polled_namespace *namespace,
    int64_t now_ns);

/* Starts the queued polls of one kind for which there is room. */
void poll_queue_run(struct polled_metrics *metrics, enum metric_from from);

/* Cancels a poll, and removes it from its queue. */
void poll_reset(struct poll *poll);

/* Ends a run that had `cost`, and schedules the next. With ERR_BUSY, which means that
 * a cache is still loading, that is in a second. */
void poll_finish(struct poll *poll, enum err e, size_t cost);

/* Targets and results (polled_target.c) */

/* Returns the Kubernetes workload of a target, or NULL unless it is observed. */
const struct workload *polled_workload(const struct polled_metrics *metrics, struct str key);

/* Stores a sample, or for any `e` but OK and ERR_BUSY the error in `diag`. */
void source_set(struct source *source, enum err e, const struct wire_sample *sample,
    const struct diag *diag);

/* Returns a copy of `text` that fits a sample. Free it with mem_free(). */
char *sample_error_new(const char *text);

/* Queues the target's samples for the next report. */
void polled_target_mark_unsent(struct polled_target *target);

/* Adds calls, latencies or arrivals from `endpoint` to the target's metric buckets. Returns false
 * at the limit of the buckets' keys. */
bool polled_target_report(const struct polled_target *target, const char *endpoint,
    const struct metric_update *update);
/* Attributes calls to a scraped pod. polled_target_report() adds them to the target's sums. */
void polled_target_report_pod(const struct polled_target *target, const char *pod,
    const struct replica_counts *counts);

/* Returns the target's current spec. */
const struct row_target_spec *polled_target_spec(const struct polled_target *target);

/* Returns the target's latency SLO, or 0 if it has none. */
double polled_target_slo_ms(const struct polled_target *target);

/* Lists the target's pods, like pod_cache_select(). */
[[nodiscard]] enum err polled_target_pods(const struct polled_target *target, struct arena *arena,
    struct pod_list *ret, struct diag *diag);

/* Returns the size that the target's platform was asked for, or 0 if that is unknown. */
size_t polled_target_ordered(const struct polled_target *target);

/* The metrics APIs (metrics_api.c). Each function leads to one poll_finish(). */

/* Starts to read the resource usage of a namespace. */
void resource_poll_start(struct poll *poll);

/* Starts to read a source from the custom or external metrics API. */
void adapter_poll_start(struct poll *poll);

/* Plugins (plugin_source.c) */

/* Adds a source to the next request to its plugin, and leads to one poll_finish(). */
void plugin_poll_start(struct poll *poll);

/* Returns the batcher of a source's requests to its plugin. */
struct plugin_batcher *plugin_poll_batcher(const struct source *source);

/* Stores the result of a request for the source `owner`. */
void plugin_poll_on_result(void *owner, const struct plugin_response *result);

/* The counters of a plugin's replicas (plugin_counters.c) */

/* Requests the counters of a target, if its plugin has them and has answered the last request. */
void plugin_counters_poll(struct polled_target *target);

/* Adds a result to the meters of the counters `owner`, and calls polled_target_set_cpu(). */
void plugin_counters_on_result(void *owner, const struct plugin_response *result);

/* Cancels the request and frees the meters. Accepts NULL. */
void plugin_counters_free(struct plugin_counters *counters);

/* Surges of CPU (cpu_load.c) */

/* Takes the `n` followed replicas among a target's `n_ready` ready ones, as for
 * cpu_load_from_replicas(). Queues the target's load if the controllers need it. */
void polled_target_set_cpu(struct polled_target *target, const struct replica_cpu *replicas,
    size_t n, size_t n_ready);

/* Scraping (pod_scraper.c) */

/* Starts to scrape the pods of a source, and leads to one poll_finish(). */
void scrape_poll_start(struct poll *poll);

/* Counts one second of calls, if the source is the request rate. Accepts NULL. */
void pod_scraper_count_calls(struct pod_scraper *scraper);

/* Cancels the scrapes and frees the scraper. Accepts NULL. */
void pod_scraper_free(struct pod_scraper *scraper);
