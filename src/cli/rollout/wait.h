/* --wait: follows a rollout until it has a verdict. */
#pragma once

#include "cli/client/client.h"

/* Follows the rollout that `started` describes: the result of the command that started or
 * resumed it, or a row of `rollout list`. A result without a step was activated at once.
 *
 * Prints the progress and the conclusion. With --json they go to standard error, and the final
 * row, allocated in `arena`, to standard output. Returns EXIT_OK once the version is active,
 * EXIT_WORSE, EXIT_INCONCLUSIVE or EXIT_ABORTED, or EXIT_UNKNOWN after a long outage. */
[[nodiscard]] enum exit_code rollout_wait(const struct client_options *options, struct arena *arena,
    struct value started);
