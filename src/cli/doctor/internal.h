/* The state of one run of regent doctor. Each step adds checks, which are printed at the
 * end. Everything is allocated in the command's arena. */
#pragma once

#include "api/node_status.h"
#include "cli/admin/manifests.h"
#include "cli/client/client.h"

/* X(ID, name, lines shown for each outcome and type), in the order of the output. */
#define DOCTOR_SECTIONS(X) \
	X(MANIFEST, "manifest", 20) \
	X(CONNECTION, "connection", 10) \
	X(CLUSTER, "cluster", 10) \
	X(CERTIFICATE, "certificate", 10) \
	X(CLOCK, "clock", 10) \
	X(DISK, "disk", 10) \
	X(AGENT, "agent", 10) \
	X(SOURCE, "source", 10) \
	X(METRIC, "metric", 30) \
	X(ACTUATOR, "actuator", 10) \
	X(SCALING, "scaling", 20) \
	X(GRAPH, "call graph", 20) \
	X(OTHER, "status", 10)

enum doctor_section {
#define X(id, ...) SECTION_##id,
	DOCTOR_SECTIONS(X)
#undef X
	    SECTION_COUNT
};

enum check_result { CHECK_OK, CHECK_WARN, CHECK_FAIL };

struct doctor_check {
	enum doctor_section section;
	enum check_result result;
	const char *summary, *cause, *remedy, *command; /* all but `summary` may be NULL */
	struct str type; /* of a problem */
};

struct doctor_options {
	struct client_options client;
	struct option_list files;
	const char *region, *agent;
	bool verbose;
};

struct doctor {
	const struct doctor_options *options;
	struct arena *arena;
	struct manifest_set manifests;
	struct client *client; /* NULL without a connection */
	struct buf errors; /* that the client would have printed */
	struct value problems, agents; /* arrays, from the controller */
	struct map queried; /* keys of the targets whose query results have been added */
	int64_t rerun_until_ns; /* monotonic; limits the time spent on repeating queries */
	unsigned n_not_rerun; /* targets that this limit has left out */
	VEC(struct doctor_check) checks;
};

/* Adds a check that has passed. */
void doctor_ok(struct doctor *doctor, enum doctor_section section, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* Adds a warning or a failure. */
void doctor_add(struct doctor *doctor, enum doctor_section section, enum check_result result,
    const char *remedy, const char *fmt, ...) PRINTF_LIKE(5, 6);

/* Adds a problem of the health model as a check. */
void doctor_add_problem(struct doctor *doctor, const struct wire_problem *problem);

/* Returns true if problems of this type appear in SECTION_ACTUATOR. */
bool doctor_is_actuator_problem(struct str type);

/* Returns true if a check has this summary. */
bool doctor_has_summary(const struct doctor *doctor, const char *summary);

/* Returns true if the section has neither a warning nor a failure so far. */
bool doctor_section_is_ok(const struct doctor *doctor, enum doctor_section section);

/* Prints the checks, and returns EXIT_FAILED if one has failed. */
enum exit_code doctor_print(const struct doctor *doctor);

/* Returns true unless --region selects another region. "" and "*" always match. */
bool doctor_covers(const struct doctor *doctor, struct str region);

/* Sends a request. If the connection fails, adds that as a check and closes it. The code
 * of the response is then ERR_CLOSED. */
struct client_response doctor_call(struct doctor *doctor, const char *cmd,
    const struct wire_field args[]);

/* Returns all rows of a list command. After an error, adds a check and returns none. */
struct value doctor_list(struct doctor *doctor, const char *cmd, const char *region);

/* Adds what is in order about the members in `cluster` and about the agents. Call it after
 * the problems have been added. */
void doctor_check_nodes(struct doctor *doctor, struct value cluster);

/* Returns true if the agent in this row of "agent list" is sending reports. */
bool doctor_agent_is_reporting(struct value row);

/* Returns true if a reporting agent of the region reads the CPU counters of its node's pods. */
bool doctor_has_node_counters(const struct doctor *doctor, struct str region);

/* Asks the agent on this host, or the one at --agent, for its own status. */
void doctor_check_local_agent(struct doctor *doctor);

/* Checks a target's histogram, given the `results` of "target check", which may be undefined. */
void doctor_check_histogram(struct doctor *doctor, struct str key,
    const struct row_target_spec *spec, struct value results);

/* Checks the edges to a target's callees, given the response to "explain". */
void doctor_check_edges(struct doctor *doctor, const struct row_target *caller,
    struct value explained);

/* Checks the metrics and actuators of the stored targets. */
void doctor_check_targets(struct doctor *doctor);

/* Lets the controller check the manifests and run their queries. */
void doctor_check_manifests(struct doctor *doctor);
