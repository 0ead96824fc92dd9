/* The sources of a target's metrics, and the parsed form of an entry of its `metrics`.
 * All functions are thread-safe. */
#pragma once

#include "api/row/spec_fields.h"
#include "value/value.h"

enum metric_from {
#define SOURCE(id, ...) METRIC_FROM_##id,
#include "api/row/metric_sources.def"
	METRIC_FROM__COUNT,
};

/* Who reads a source, which determines how its values reach the policy's input. */
enum metric_reader {
	METRIC_READER_WINDOWS, /* Any agent, whose reports fill the windows. */
	METRIC_READER_CONTROLLER, /* The leader, at each tick. */
	/* The target's actuator, which reports samples (api/wire/sample.h): */
	METRIC_READER_KUBERNETES, /* Only of a Kubernetes workload, and with its pods. */
	METRIC_READER_ACTUATOR, /* With any back end, and without pods. */
};

struct metric_traits {
	enum metric_reader reader;
	enum {
		METRIC_SHAPE_TOTAL, /* One value, which also exists at zero replicas. */
		METRIC_SHAPE_PER_POD,
	} shape;
	const char *label; /* The `source` in input.metric_status. */
};
/* The rows of metric_sources.def. */
extern const struct metric_traits metric_traits[METRIC_FROM__COUNT];

/* Returns true if the source's values arrive as samples. */
bool metric_is_sampled(enum metric_from from);

/* Absent strings are { NULL, 0 }, and absent values are undefined. */
struct metric_entry {
	enum metric_from from;
	struct value source; /* The field that selects the source, such as `pods`. */
	SPEC_METRIC_FIELDS(SPEC_MEMBER)
};

/* Parses an entry without validating it. The result borrows from `entry`. */
void metric_entry_read(struct value entry, struct metric_entry *ret);

/* Parses entry `i` of `list`. Returns false if there is none, or `list` is not an array. */
bool metric_entry_at(struct value list, uint32_t i, struct metric_entry *ret);

/* Returns true if the entry has a goal for the HPA's formula, which is any but `drain`. */
bool metric_entry_has_target(const struct metric_entry *entry);

/* Returns that goal in the unit of the metric, such as 0.7 for a utilization of 70, or 0. */
double metric_entry_goal(const struct metric_entry *entry);

/* Returns true for a goal for the CPU of replicas or of a container, which a surge of CPU needs. */
bool metric_entry_is_cpu_goal(const struct metric_entry *entry);

/* Returns true for a scrape of request_rate without a goal. It supplies the target's calls. */
bool metric_entry_only_counts_calls(const struct metric_entry *entry);

/* Returns true for any other entry without a goal. It only adds a value to input.metrics. */
bool metric_entry_is_input_only(const struct metric_entry *entry);

/* Returns true if the metric is a mean over the pods, and not a total. */
bool metric_entry_is_mean(const struct metric_entry *entry);

/* Returns the name of a valid entry's metric in input.metrics. For a resource, it
 * is RESOURCE_usage with `average` and otherwise RESOURCE_avg, followed by
 * .CONTAINER if there is one. It is in `arena` or borrows from the entry. */
struct str metric_entry_name(struct arena *arena, const struct metric_entry *entry);
