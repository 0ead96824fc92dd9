/* Runs a command in the cluster of its region, or in several clusters. */
#pragma once

#include "cli/admin/manifests.h"
#include "cli/client/context_file.h"
#include "cli/core/command.h"

/* Runs a command in several contexts if it supports that, and either --context all is set
 * or it names no region while several contexts list regions. Otherwise runs it once, and
 * the client connects to the context of the command's region. */
enum exit_code multi_cluster_run(const struct call *call);

/* Applies those of `objects` that `context` serves. Sets `*changed` if it has changed any,
 * also on failure. */
typedef enum exit_code multi_cluster_apply_fn(const struct call *call,
    const struct manifest_set *objects, const struct context *context, bool *changed);

/* Calls `fn` for the selected cluster, or for each one that lists a region of `objects`.
 * Returns EXIT_USAGE, without any call, if an object has no such cluster. */
enum exit_code multi_cluster_apply(const struct call *call, const struct manifest_set *objects,
    bool dry_run, multi_cluster_apply_fn *fn);

/* Returns the region of a key, or of an agent's name. It points into `key`. */
struct str multi_cluster_key_region(struct str key);
