/* Detects a surge of CPU from two of the kernel's counters: the CPU time of each replica, and the
 * bytes that it has received.
 *
 * Suppose that three replicas use 60% of their request, and receive 3 kB/s each. Then all use 100%.
 *
 *   They receive 9 kB/s.   At the usual CPU per byte, that takes 180%. This is a surge.
 *   They receive 3 kB/s.   That takes 60%, so a job or the garbage collector uses the rest.
 *
 * The kernel counts the bytes even if the server has no time to read them. They show that the load
 * has risen, but not by how much: under HTTP/2, a threefold load brings 1.5 times the bytes.
 *
 * A meter follows one replica, where its counters are read. The target's actuator then combines the
 * replicas, because it knows which are ready. The functions do no I/O and read no clock. */
#pragma once

#include "api/wire/cpu_load.h"

enum {
	CPU_RECENT_READINGS = 10, /* As many seconds as the recent rate of calls has. */
	CPU_USUAL_READINGS = 60,
	/* A meter reports for this long after its last surge. It covers the minute in which a surge
	 * can turn out to be a burst (decision/guards/burst.h), and the delay of a tick. */
	CPU_FOLLOW_S = 75,
};

/* One reading of a replica. The counters only grow, and the clock may have any origin. */
struct cpu_counters {
	double time_s, used_s, received_bytes;
};

struct cpu_interval { /* The rates between two readings. */
	double start_s;
	float length_s, cores, bytes_per_s;
};

/* The history of one replica. All zeros is a meter without readings. */
struct cpu_meter {
	bool has_reading;
	struct cpu_counters last;
	struct cpu_interval recent[CPU_RECENT_READINGS]; /* Newest first. */
	struct cpu_interval usual[CPU_USUAL_READINGS]; /* The same, but without those of a surge. */
	unsigned n_recent, n_usual;
	bool is_full; /* The replica is out of CPU. */
	double follow_until_s;
	bool has_risen; /* It is followed for a rise of its traffic, and not for being new. */
	double busy_until_s; /* Until then, it is followed for such a rise below its request. */
};

/* What a meter knows about its replica. All but the first two values are 0 for a new one. */
struct replica_cpu {
	double cores, bytes_per_s; /* In the last two seconds. */
	double recent_cores; /* In the last ten seconds, as far as the traffic explains it. */
	double usual_cores, usual_bytes_per_s;
	double usual_age_s; /* The time since the start of the period of the usual values. */
	double request; /* The cores that count as 100%. A node does not report it. */
	double unused; /* The part of `request` that sidecars leave, which its server cannot use. */
};

/* What the containers beside a replica's busiest one request and use, in cores. */
struct sidecar_cpu {
	double request, cores;
};

/* Adds a reading, which should come about once a second. `request` is in cores, and may be an
 * underestimate. If a counter has fallen, the history starts anew. */
void cpu_meter_add(struct cpu_meter *meter, const struct cpu_counters *counters, double request);

/* Returns true if the replica may have had a surge within CPU_FOLLOW_S, or is out of CPU and has
 * no usual load yet. Only such a replica is worth reporting. */
bool cpu_meter_is_followed(const struct cpu_meter *meter);

/* Returns true if a followed replica may be out of CPU, with more than its usual traffic. Only then
 * does a delay of its report delay a doubling. */
bool cpu_meter_is_urgent(const struct cpu_meter *meter);

/* Returns the state of a followed replica, without its `request`. */
struct replica_cpu cpu_meter_read(const struct cpu_meter *meter);

/* Lets a replica with a `request` count as full when its busiest container is. With
 * `only_busiest`, its amounts and its request then describe that container alone. */
void replica_cpu_note_sidecars(struct replica_cpu *replica, struct sidecar_cpu sidecars,
    bool only_busiest);

/* Encodes a replica as a member of a report's `pod_cpu`, in `arena`. */
struct value replica_cpu_to_value(struct arena *arena, const struct replica_cpu *replica);

/* Decodes the result of replica_cpu_to_value(). Returns false if it is malformed. */
bool replica_cpu_from_value(struct value from, struct replica_cpu *ret);

/* Combines the `n` followed replicas among a target's `n_ready` ready ones. Each needs a positive
 * `request`. `n_ordered` is the size that the platform was asked for. The result's `ready` is 0 if
 * no replica knows its usual load.
 *
 * A replica that is not listed counts as calm, and all amounts are medians. A minority of the
 * replicas can therefore not make the others count as full, whatever their meters report. Nor can
 * it forge the traffic or the size, unless it is most of those that know their usual load. */
struct wire_cpu_load cpu_load_from_replicas(const struct replica_cpu *replicas, size_t n,
    size_t n_ready, size_t n_ordered);
