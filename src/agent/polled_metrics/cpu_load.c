/* Combines the replicas of a target into its load of CPU (metrics/replica/cpu_meter.h).
 *
 * The controllers get a load from the moment at which it is a surge, and for as long as they may
 * have to see its end. A calm target sends nothing. */
#include "agent/polled_metrics/internal.h"
#include "base/limit_events.h"
#include "net/pki/node_identity.h"

enum {
	LOADS_MAX = 2000, /* Per report. They take a quarter of its size. */
	STARTUP_MAX_S = 300, /* The HPA's CPU initialization period. */
};

void
polled_target_set_cpu(struct polled_target *target, const struct replica_cpu *replicas, size_t n,
    size_t n_ready)
{
	struct polled_metrics *metrics = target->namespace->poll.metrics;
	struct wire_cpu_load load = cpu_load_from_replicas(replicas, n, n_ready,
	    polled_target_ordered(target));
	struct arena *arena = metrics->cpu_arena;
	int64_t now_ns = clock_mono_ns();

	if (load.is_surge)
		target->cpu_followed_until_ns = now_ns + CPU_FOLLOW_S * NS_PER_S;
	if (now_ns >= target->cpu_followed_until_ns)
		return;
	if (metrics->cpu_loads.n == LOADS_MAX) {
		limit_reached(LIMIT_ID_POD_CPU_BYTES);
		return;
	}
	avec_push(arena, &metrics->cpu_loads,
	    ((struct value_pair){ value_string_c(arena_strdup(arena, target->key)),
		wire_cpu_load_value(arena, &load) }));
}

struct value
polled_metrics_collect_cpu_loads(struct polled_metrics *metrics, struct arena *arena)
{
	struct value loads;

	if (metrics->cpu_loads.n == 0)
		return VALUE_UNDEF;
	loads = value_copy(arena,
	    value_object_from(metrics->cpu_loads.items, metrics->cpu_loads.n));
	arena_reset(metrics->cpu_arena);
	memset(&metrics->cpu_loads, 0, sizeof(metrics->cpu_loads));
	return loads;
}

/* Pods */

/* Looks a pod up in the report of its own node, so that no node can speak for another's pods. */
static bool
find_pod_cpu(struct value nodes, const struct pod *pod, struct replica_cpu *ret)
{
	/* Overload can fail a readiness probe, so a later change is not the end of the start-up. */
	int64_t started_up_ms = MIN(pod->ready_change_ms, pod->start_ms + STARTUP_MAX_S * 1000);
	double ready_s = (double)(clock_wall_ns() / NS_PER_MS - started_up_ms) / 1000;
	char agent[NAME_ID_BYTES + 1];

	/* A pod on the host's network has no traffic of its own. */
	if (pod->host_network || !node_identity_from_node(str_from_c(pod->node), agent) ||
	    !replica_cpu_from_value(wire_get(wire_get(nodes, agent), pod->uid), ret))
		return false;
	/* The node does not know when the pod became ready. Its start-up is not its usual load. */
	if (ret->usual_age_s > ready_s)
		ret->usual_age_s = 0;
	return true;
}

static void
add_target_pods(struct polled_target *target, struct value nodes, struct arena *arena)
{
	struct diag diag = { 0 };
	struct pod_list pods;
	struct replica_cpu *replicas;
	size_t n = 0, n_ready = 0;

	/* The poll of the target's metrics reports an error. */
	if (polled_target_pods(target, arena, &pods, &diag) != OK)
		return;
	replicas = arena_array(arena, pods.n, sizeof(*replicas));
	for (size_t i = 0; i < pods.n; i++) {
		const struct pod *pod = pods.items[i];

		if (!pod_is_active(pod) || pod->readiness != POD_READY_TRUE)
			continue;
		n_ready++;
		n += find_pod_cpu(nodes, pod, &replicas[n]) &&
		    pod_sample_describe_cpu(pod, &target->busiest,
			str_from_c(target->cpu_container), &replicas[n]);
	}
	polled_target_set_cpu(target, replicas, n, n_ready);
}

void
polled_metrics_add_pod_cpu(struct polled_metrics *metrics, struct value nodes)
{
	struct arena *arena = arena_new();
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&metrics->targets, &i)) != NULL;) {
		struct polled_target *target = entry->data;

		if (target->has_workload && target->has_cpu_goal)
			add_target_pods(target, nodes, arena);
		arena_reset(arena);
	}
	arena_free(arena);
}
