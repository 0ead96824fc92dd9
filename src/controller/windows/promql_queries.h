/* Runs the PromQL queries of targets before each scaling tick. Call all
 * functions on the event loop thread. */
#pragma once

#include "controller/replica/replica.h"

struct prometheus;

/* Creates the query runner. It lives until the process exits. */
struct prometheus *prometheus_new(const struct runtime *rt, struct replica *replica);

/* Cancels the deadline of the current round, at shutdown. */
void prometheus_stop(struct prometheus *prometheus);

/* Returns true if the results for the tick are complete or no server is
 * configured. Starts the tick's queries if no round is running. */
bool prometheus_poll(struct prometheus *prometheus, int64_t tick_ns);

/* Returns true if the tick's queries are still running, but further namespaces have all their
 * results. The others then get less than one scaling interval more. */
bool prometheus_release(struct prometheus *prometheus, int64_t tick_ns);

/* Returns an object in `arena` whose keys are each REGION/NAMESPACE that still waits for
 * results, or undefined if no queries are running. */
struct value prometheus_waiting(const struct prometheus *prometheus, struct arena *arena);

/* Returns the results for the tick in `arena`, in the format of tick.queried, or
 * undefined if there are none. Those of a waiting namespace are incomplete. */
struct value prometheus_results(struct prometheus *prometheus, int64_t tick_ns,
    struct arena *arena);

/* Stores the latest results in `*ret`. Returns false if they are unknown,
 * because a round is running or this member is not the leader. */
bool prometheus_latest(struct prometheus *prometheus, struct arena *arena, struct value *ret);

/* Queries the targets at zero that count running jobs, if that is due. Call it often, on the
 * leader. Returns true if one of them has a result above 0. */
bool prometheus_poll_idle(struct prometheus *prometheus);

/* Returns the results that prometheus_poll_idle() has announced, in `arena` and in the format of
 * tick.queried, and forgets them. The object is empty if there are none. */
struct value prometheus_take_idle(struct prometheus *prometheus, struct arena *arena);

/* Receives {name: a number, an error text, {why: text} for an empty result with a known
 * cause, or null}, valid during the call. */
typedef void prometheus_tried_fn(void *arg, struct value results);

/* Runs the queries of a valid target spec once, with the servers that `key` may use. Calls
 * `done`, possibly before it returns, unless it returns ERR_BUSY. Ticks are not affected. */
[[nodiscard]] enum err prometheus_try(struct prometheus *prometheus, struct str key,
    struct value spec, prometheus_tried_fn *done, void *arg);
/* Returns the time that the results of prometheus_latest() describe, or 0. */
int64_t prometheus_latest_ns(const struct prometheus *prometheus);
