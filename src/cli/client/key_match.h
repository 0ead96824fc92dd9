/* Suffix matching and "did you mean" suggestions for target and circuit keys. */
#pragma once

#include "cli/client/client.h"

/* Returns true if `text` has all parts of REGION/NAMESPACE/KIND/NAME. */
bool key_is_complete(const char *text);
/* Returns the list request for the kind of object that `command` handles:
 * "target list" or "circuit list". */
const char *key_list_request(const struct command *command);
/* Expands an abbreviated key. Sets `*ret` to the only key from the request
 * `list` that ends with `text`, or to `text` if there is no unique match. Fails
 * only if the request fails. */
[[nodiscard]] enum exit_code key_expand(const struct client_options *options, struct arena *arena,
    const char *text, const char *list, const char **ret);
/* Prints keys from the request `list` that resemble `text` to standard error. */
void key_print_suggestions(const struct client_options *options, struct arena *arena,
    const char *text, const char *list);
/* Prints to standard error the region or namespace from the request `list` that is nearest to
 * that of the emergency stop `key`, unless an object has that name. */
void key_print_nearest_scope(const struct client_options *options, struct arena *arena,
    struct str key, const char *list);
