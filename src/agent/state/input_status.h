/* The status of the agent's metric inputs: the last result of each polled source, the
 * unknown objects for which metrics have arrived, and the refusals at limits. It also lists what
 * the agent receives from the controllers and cannot use. Entries expire unless they are set
 * again. Call all functions on the event loop thread. */
#pragma once

#include "agent/state/state_cache.h"

struct input_status;

/* Creates an empty status. Borrows `cache`. */
struct input_status *input_status_new(struct state_cache *cache);

/* Frees the status. */
void input_status_free(struct input_status *inputs);

/* Removes all entries, when the sources are replaced. */
void input_status_clear(struct input_status *inputs);

/* Records the result of polling a source. `error` is NULL after a success. */
void input_status_set_source(struct input_status *inputs, const char *name, const char *error);

/* Records that the agent cannot use something that the controllers send, such as "the feed".
 * A NULL `error` removes the record. */
void input_status_set_unusable(struct input_status *inputs, const char *name, const char *error);

/* Records that metrics were dropped, because the cache has no object with this name. */
void input_status_add_unknown(struct input_status *inputs, enum row_object kind, struct str name);

/* Returns an observer that records and logs refusals. It is valid as long as `inputs`. */
struct share_observer input_status_share_observer(struct input_status *inputs);

/* Removes old entries and the objects that now exist. Call once per second. */
void input_status_poll(struct input_status *inputs);

/* Returns the node status `status` with as many inputs as fit it, in `arena`. Failures
 * take precedence. */
struct value input_status_describe(const struct input_status *inputs, struct value status,
    struct arena *arena);

/* Returns untrusted text, shortened and made valid UTF-8, as a string in `arena`. */
struct value input_status_text(struct arena *arena, struct str text);
