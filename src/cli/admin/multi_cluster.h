/* --context all: one command for each cluster that has a name here. */
#pragma once

#include "cli/core/command.h"

/* Runs the command: once, or for each cluster where that is meant and the command
 * can. */
enum exit_code span_run(const struct call *call);
