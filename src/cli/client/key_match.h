/* Keys of targets and circuits as people write them. */
#pragma once

#include "cli/client/client.h"

/* Is that a whole key, REGION/NAMESPACE/KIND/NAME? */
bool keys_is_whole(const char *text);
/* The command that lists what a command is about: targets or circuits. */
const char *keys_list(const struct command *command);
/* Who is in a hurry writes the end of a key: `*ret` is the whole one, where the command
 * `list` tells only one that ends so, else the text. */
MUST_CHECK enum exit_code keys_whole(const struct client_options *options,
    struct arena *arena, const char *text, const char *list, const char **ret);
/* Says on standard error which keys of the command `list` end so, if it is not. */
void keys_propose(const struct client_options *options, struct arena *arena,
    const char *text, const char *list);
