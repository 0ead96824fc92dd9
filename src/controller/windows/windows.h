/* This member's metric windows and observed replica counts, behind one mutex.
 *
 * Both are soft state: every agent reports to every member, and nothing is
 * replicated. Workers lock the windows for one object at a time. The event loop
 * never blocks on the mutex; it uses windows_trylock(). Open a state view
 * before taking the mutex, because opening one can wait for a worker that needs
 * the mutex. */
#pragma once

#include "controller/replica/replica.h"
#include "controller/windows/forecasters.h"
#include "controller/windows/observed_replicas.h"
#include "metrics/window/window.h"

struct block_store;
struct windows;

/* Creates the windows and warms them from the blocks on disk. */
struct windows *windows_new(const struct runtime *rt, struct replica *replica);

/* Frees the windows. No job may be using them. */
void windows_free(struct windows *windows);

/* Expires old data, updates the metrics and starts persistence and backfill.
 * Call every second on the event loop thread. Does nothing while a worker holds
 * the mutex. */
void windows_poll(struct windows *windows);

/* Writes the open blocks to disk, at shutdown. */
void windows_flush(struct windows *windows);

/* Takes the mutex. For worker threads. */
void windows_lock(struct windows *windows);

/* Takes the mutex to evaluate a policy for a user. It first waits for as long as the previous such
 * request has held it, so that ticks and reports keep half of the time under any flood. */
void windows_lock_for_request(struct windows *windows);

/* Releases what windows_lock_for_request() has taken. */
void windows_unlock_for_request(struct windows *windows);

/* Takes the mutex and returns true if it is free. */
bool windows_trylock(struct windows *windows);

/* Releases the mutex. */
void windows_unlock(struct windows *windows);

/* Returns the window store, which may be accessed only with the mutex held. */
struct window_store *windows_store(const struct windows *windows);

/* Calls observed_replicas_update() on the windows' map. Needs the mutex. */
void windows_update_observed(struct windows *windows, struct str agent, struct value list,
    int64_t wall_ns, observed_is_actuator_fn *is_actuator, void *arg);

/* Calls observed_replicas_set_runs() on the windows' map. Needs the mutex. */
void windows_set_scale_runs(struct windows *windows, struct value hooks, int64_t wall_ns);

/* Calls observed_replicas_set_samples() on the windows' map. Needs the mutex. */
void windows_set_samples(struct windows *windows, struct str agent, struct value samples,
    int64_t wall_ns);

/* Records the `cpu_loads` of an agent's report, and raises an event for each surge among them.
 * Needs the mutex. */
void windows_set_cpu_loads(struct windows *windows, struct str agent, struct value loads,
    int64_t wall_ns);

/* Returns the forecasters, which may be accessed only with the mutex held. */
struct forecasters *windows_forecasters(struct windows *windows);

/* Returns the call graph, which may be accessed only with the mutex held. */
struct call_graph *windows_call_graph(const struct windows *windows);

/* Replaces the call graph, and takes ownership of `graph`. Needs the mutex. */
void windows_set_call_graph(struct windows *windows, struct call_graph *graph);

/* Returns the replica count that the target's actuator last reported, and the target's
 * forecaster, samples and input from the call graph, which are valid only until the mutex is
 * released. Needs the mutex. */
struct pipeline_observed windows_get_observed(const struct windows *windows, struct str key);

/* Receives the key of a target at zero replicas that has just had a request. */
typedef void windows_wake_fn(void *arg, struct str key);

/* Registers the one callback for windows_wake(); NULL removes it. */
void windows_on_wake(struct windows *windows, windows_wake_fn *fn, void *arg);

/* Passes the key to that callback. Call on the event loop thread. */
void windows_wake(const struct windows *windows, struct str key);

/* Returns the persisted blocks, or NULL if persistence is disabled.
 * Thread-safe. */
const struct block_store *windows_blocks(const struct windows *windows);

/* Returns the numbers of agents, keys and covered seconds as of the last poll,
 * as an object in `arena`. */
struct value windows_status(const struct windows *windows, struct arena *arena);

/* Answers a peer's WIRE_GET_BLOCKS request for persisted blocks. `data` is the
 * struct target_windows. */
void windows_serve_backfill(void *data, const struct wire_message *message,
    struct cluster_reply *reply);
