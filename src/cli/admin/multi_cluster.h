/* Multi-cluster fan-out for --context all. */
#pragma once

#include "cli/core/command.h"

/* Runs a command in every context if --context all is set and the command
 * supports it. Otherwise runs it once. */
enum exit_code multi_cluster_run(const struct call *call);
