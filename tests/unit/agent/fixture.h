/* An agent and its controllers on one loop: real sockets, and controllers that
 * say what the test wants. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "agent/breaker/internal.h"
#include "agent/ingest/push_api.h"
#include "agent/server/listeners.h"

enum {
	WORLD_FAKES_MAX = 3,
	WORLD_STEP_MS = 50, /* ticks are sent so often */
	WORLD_WAIT_MS = 20000,
	WORLD_REPORTS_MAX = 256,
	WORLD_PIECE = 100, /* bytes of a bundle */
};

struct world;

struct fake { /* one controller */
	struct world *world;
	struct bus *pub, *rep, *pull;
	bool mute; /* no ticks */
	int64_t leader_ms;
	unsigned asked[WIRE__COUNT]; /* by type */
	unsigned reports;
};

struct world {
	uv_loop_t loop;
	/* The components under test. They are NULL until world_open(). */
	struct agent_runtime *runtime;
	struct agent_state *state;
	struct breakers *breakers;
	struct actuator *actuator;
	struct agent_ingest *ingest;
	struct agent_api *api;
	struct envoy *envoy;
	struct agent_sync *sync;
	struct agent_listeners *listeners;
	struct net_timer *poll_timer;
	/* Shortcuts to the parts of `state`. */
	struct state_cache *cache;
	struct bundle_cache *bundles;
	struct connectivity *connectivity;
	struct buckets *buckets;

	struct agent_config config;
	struct fake fakes[WORLD_FAKES_MAX];
	size_t n_fakes;
	struct arena *arena;
	/* What the controllers have. */
	const char *cluster, *rows; /* rows: changes as JSON */
	const char *stream; /* of ticks; the agent's region by default */
	uint64_t generation, revision;
	struct str bundle; /* what is fetched, in pieces of WORLD_PIECE */
	/* Documents, which are fetched by their own digests. */
	struct { const char *sha256; struct str text; } documents[4];
	size_t n_documents;
	bool parts; /* answers have one change each */
	bool no_leader; /* enrolling is not answered */
	bool deleted; /* the agent, until it enrols again */
	bool id_taken, id_waits; /* what the leader says of the agent's id */
	/* The last acknowledgement. */
	uint64_t acked, refused;
	char why[256];
	bool bye;
	struct value reports[WORLD_REPORTS_MAX]; /* of the first one */
	size_t n_reports;
	uv_timer_t step;
	bool (*until)(struct world *world);
	int64_t deadline_ns;
};

/* Starts `n_fakes` controllers; none = the agent's go nowhere. */
void world_start(struct world *world, size_t n_fakes);
/* Opens the agent; the config may be changed before. */
void world_open(struct world *world);
/* Works like world_open(), but returns an error instead of failing the test. */
enum err world_try_open(struct world *world, struct diag *diag);
/* Closes the agent only. */
void world_close(struct world *world);
void world_end(struct world *world);
/* Runs the loop until it is true, or fails. */
void world_run(struct world *world, bool (*until)(struct world *world));
/* Runs the loop for this long. */
void world_pause(struct world *world, unsigned ms);

/* The first `n` controllers publish these changes as revision. */
void world_publish(struct world *world, uint64_t previous, uint64_t revision,
    const char *changes);
/* Takes reports again, at this place. */
void world_reopen_pull(struct fake *fake, const char *url);
/* Puts rows into the copy, as if caught up. */
void world_put(struct world *world, uint64_t revision, const char *changes);

/* Makes a bundle of this policy, to be fetched; its digest. */
const char *world_bundle(struct world *world, const char *policy);

/* Another document to be fetched; its digest. */
const char *world_document(struct world *world, const char *text);

/* For world_run. */
bool world_has_policy(struct world *world);
bool world_caught_up(struct world *world);
bool world_acked(struct world *world);

struct value world_json(struct world *world, const char *text);
/* A directory of its own; removed by world_end. */
const char *world_directory(struct world *world);
