/* The bundle service: admission control for policy bundles, data documents and specs.
 *
 * Nothing reaches the Raft log before it has been compiled and tested in a
 * sandbox, and a failure leaves the previous version active. Call all functions
 * on the event loop thread. */
#pragma once

#include "controller/rpc/rpc.h"
#include "controller/windows/promql_queries.h"
#include "controller/windows/windows.h"

struct bundle_service;

/* Creates the service and registers the commands that push and activate bundles
 * and that put and show documents. It lives until the process exits. */
struct bundle_service *bundle_service_new(const struct runtime *rt, struct replica *replica,
    struct rpc *rpc, struct windows *windows, struct prometheus *prometheus);

/* Handles a request to roll out a stored version in steps, even if the region
 * has no rollout rules. */
void bundle_start_rollout(struct bundle_service *service, struct request *request);

/* Proposes STATE_ROLLBACK_BUNDLE, STATE_DELETE_BUNDLE or a command that resumes
 * or aborts a rollout, if the stored version that it puts in control is allowed in
 * the scope, and responds. `args` must live as long as the request. */
void bundle_reactivate(struct bundle_service *service, struct request *request,
    enum state_command_kind kind, struct value args);

/* Calls bundle_reactivate() for a rollback, which skips the versions that have the active files.
 * Fails the request if it would change nothing. `args` must live as long as the request. */
void bundle_roll_back(struct bundle_service *service, struct request *request, struct value args);

/* Proposes STATE_OVERRIDE_TARGET, and responds. An override above `max` that takes replicas from
 * other members of a budget needs an approval, and one above a ceiling or budget of an outer
 * scope needs a role for that scope. `args` must live as long as the request. */
void override_admit(struct bundle_service *service, struct request *request, struct value args);

/* Proposes STATE_PUT_TARGET or STATE_PUT_CIRCUIT if the valid `spec` in `args` is a rollback,
 * passes its dry run or is approved, and responds. With `dry_run` in `args`, it only responds.
 * `args` must live as long as the request. */
void spec_admit(struct bundle_service *service, struct request *request,
    enum state_command_kind kind, struct value args);

/* Adds a note to the response if the scope polls a bundle source, because the
 * next new bundle there replaces the operator's choice. */
void bundle_note_source(struct request *request);

/* The arguments of "bundle push", "bundle activate" and "rollout start". */
#define PUSH_ARGS(FIELD) \
	FIELD(version, U64, OPTIONAL, "bundle version") \
	FIELD(activate, ANY, OPTIONAL, "false stores without activating") \
	FIELD(stop_on_difference, BOOL, OPTIONAL, "stop if the dry run differs") \
	FIELD(dry_run, BOOL, OPTIONAL, "validate only; change nothing") \
	FIELD(create_region, BOOL, OPTIONAL, "allow an unknown region") \
	FIELD(rules, MAP, OPTIONAL, "overrides of the rollout rules") \
	FIELD(approve, STR, OPTIONAL, "reason for approving a large change") \
	FIELD(planned, BOOL, OPTIONAL, "a step of a change whose plan has passed") \
	FIELD(if_revision, ANY, OPTIONAL, "required current revision") \
	FIELD(applied, MAP, OPTIONAL, "record of a repository's push (api/applied.h)") \
	FIELD(note, STR, OPTIONAL, "reason, for the audit log") \
	FIELD(from, STR, OPTIONAL, "origin of the content")
RPC_ARGS(push_args, PUSH_ARGS)
