/* One entry of a target's `metrics`: its fields (metric_fields.def), their
 * validation and their parsed form. All functions are thread-safe. */
#pragma once

#include "value/value.h"

enum {
	SPEC_QUERY_MAX = 4096, /* Bytes of a PromQL query. */
	SPEC_TEXT_MAX = 1024, /* Bytes of another text, such as a label selector. */
	SPEC_DRAIN_MAX_S = 86400,
	SPEC_UTILIZATION_MAX = 10000, /* Percent; usage may far exceed a request. */
};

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
	const char *hpa_reason; /* Of the condition that reports a failed poll. */
};
/* The rows of metric_sources.def. */
extern const struct metric_traits metric_traits[METRIC_FROM__COUNT];

/* Returns true if the source's values arrive as samples. */
bool metric_is_sampled(enum metric_from from);

struct metric_field {
	const char *parent, *name;
	enum {
		METRIC_FIELD_NAME, /* A NAME_ID. */
		METRIC_FIELD_TEXT,
		METRIC_FIELD_QUERY,
		METRIC_FIELD_CHOICE,
		METRIC_FIELD_PORT,
		METRIC_FIELD_PERCENT,
		METRIC_FIELD_POSITIVE,
		METRIC_FIELD_AMOUNT, /* A number that is not negative. */
		METRIC_FIELD_DURATION, /* Whole seconds with a unit, such as 5m. */
		METRIC_FIELD_BOOLEAN,
		METRIC_FIELD_MAP, /* Holds the fields that have it as their parent. */
	} type;
	enum {
		METRIC_ROLE_OPTIONAL,
		METRIC_ROLE_REQUIRED,
		METRIC_ROLE_SOURCE, /* Selects the source. */
		METRIC_ROLE_TARGET, /* An entry has exactly one of these. */
	} role;
	unsigned sources; /* Bit set of the sources that allow the field. */
	const char *choices; /* Allowed values, separated by |. */
	const char *description;
};
/* The rows of metric_fields.def, followed by one whose name is NULL. */
extern const struct metric_field metric_fields[];

/* Absent strings are { NULL, 0 }, and absent values are undefined. */
struct metric_entry {
	enum metric_from from;
	struct value source; /* The field that selects the source, such as `pods`. */
	struct str name, resource, container, query, server;
	struct value utilization, average, per_replica, value, if_empty, activation;
	int64_t drain_s; /* 0 if it is absent. */
	bool forecast, running;
};

/* Parses an entry without validating it. The result borrows from `entry`. */
void metric_entry_read(struct value entry, struct metric_entry *ret);

/* Returns false for an entry without a target value, which only feeds the forecast. */
bool metric_entry_has_target(const struct metric_entry *entry);

/* Validates an entry. Returns ERR_INVAL with a message that starts with `at`. */
MUST_CHECK enum err metric_entry_check(struct value entry, const char *at,
    struct diag *diag);

/* Returns the name of a valid entry's metric in input.metrics. For a resource, it
 * is RESOURCE_avg with `utilization` and RESOURCE_usage with `average`, followed by
 * .CONTAINER if there is one. It is in `arena` or borrows from the entry. */
struct str metric_entry_name(struct arena *arena, const struct metric_entry *entry);

/* Checks that `v` is one of `choices`, which are separated by |. Returns ERR_INVAL
 * with a message that starts with `at` and lists them. */
MUST_CHECK enum err spec_check_choice(const char *choices, struct value v,
    const char *at, struct diag *diag);
