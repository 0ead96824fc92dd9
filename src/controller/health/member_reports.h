/* Makes what only one member knows visible on all: each member polls the others for
 * their node status, the problems of health_check_self() and the agents that report to them.
 * A leader that receives reports from too few of those transfers its leadership (handover.h). */
#pragma once

#include "controller/health/health.h"

struct health_scan;
struct member_reports;

/* Starts polling, and registers the command that answers the polls. Borrows `sources`.
 * The result lives until the process exits. */
struct member_reports *member_reports_start(const struct health_sources *sources, struct rpc *rpc);

/* Stops polling. */
void member_reports_stop(struct member_reports *reports);

/* Adds the problems that the other members have recently reported. */
void member_reports_add_problems(struct health_scan *scan);

/* Returns false while the first poll of a connected member is outstanding. */
bool member_reports_are_complete(const struct health_scan *scan);

/* Returns the last node status of another member, however old, or undefined. It is valid
 * until the event loop runs again. */
struct value member_reports_status(const struct member_reports *reports, uint64_t id);

/* Likewise returns the version that another member last reported, which is empty if it has not. */
struct str member_reports_version(const struct member_reports *reports, uint64_t id);

/* Likewise returns another member's key node-name, which is empty if it is unknown. */
struct str member_reports_node_name(const struct member_reports *reports, uint64_t id);

/* Returns an index that this member had applied long enough ago for all to have it. */
uint64_t member_reports_due_index(const struct member_reports *reports);
