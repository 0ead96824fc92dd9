/* Test fixture that constructs the agent's components and scripted fake
 * controllers on one event loop, connected by real sockets. */
#pragma once

#include <stdio.h>

#include "agent/breaker/internal.h"
#include "agent/ingest/push_api.h"
#include "agent/server/listeners.h"
#include "unit/harness.h"

enum {
	FIXTURE_FAKES_MAX = 3,
	FIXTURE_STEP_MS = 50, /* Heartbeat interval of the fake controllers. */
	FIXTURE_WAIT_MS = 120000, /* Only a failing test waits this long. */
	FIXTURE_REPORTS_MAX = 256,
	FIXTURE_CHUNK = 100, /* Bytes per download chunk. */
};

struct fixture;

struct fake_controller { /* A fake controller. */
	struct fixture *fixture;
	struct sp_server *server; /* NULL while it is stopped. */
	bool silent; /* Send no heartbeats. */
	int64_t leader_ms;
	unsigned requests[WIRE__COUNT]; /* Received requests by message type. */
	unsigned reports, attached_check_ins;
};

struct fixture {
	uv_loop_t loop;
	/* The components under test. They are NULL until fixture_open(). */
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
	struct fake_controller fakes[FIXTURE_FAKES_MAX];
	size_t n_fakes;
	struct arena *arena;
	/* The state that the fake controllers serve. */
	const char *cluster, *rows; /* `rows` is a JSON array of changes. */
	const char *stream; /* The stream in heartbeats; the agent's region by default. */
	uint64_t timeline, revision;
	struct str bundle; /* The latest archive, which also answers for an unknown digest. */
	/* Archives and data documents, which the agent downloads by digest. */
	struct {
		const char *sha256;
		struct str text;
	} documents[16];
	size_t n_documents;
	bool paginate; /* Send catch-up responses with one change per page. */
	bool no_leader; /* Do not respond to registration requests. */
	bool deleted; /* Report the agent as deleted until it registers again. */
	uint64_t leader_ahead; /* Revisions by which a lease is ahead of `revision`. */
	bool id_taken, id_waits; /* The leader's response about the agent ID. */
	/* The last acknowledgment. */
	uint64_t acked, refused;
	char rejection[256];
	bool bye;
	struct value reports[FIXTURE_REPORTS_MAX]; /* Received by the first controller. */
	size_t n_reports;
	uv_timer_t step;
	bool (*until)(struct fixture *fixture);
	int64_t deadline_ns;
};

/* Starts `n_fakes` fake controllers. With none, the agent dials an unused address. */
void fixture_start(struct fixture *fixture, size_t n_fakes);
/* Constructs the agent's components. Change `config` before this call. */
void fixture_open(struct fixture *fixture);
/* Works like fixture_open(), but returns an error instead of failing the test. */
enum err fixture_try_open(struct fixture *fixture, struct diag *diag);
/* Closes the agent's components and keeps the controllers running. */
void fixture_close(struct fixture *fixture);

/* Closes everything and removes the temporary directory. */
void fixture_stop(struct fixture *fixture);
/* Runs the loop until `until` returns true. Fails the test after FIXTURE_WAIT_MS. */
void fixture_run_until(struct fixture *fixture, bool (*until)(struct fixture *fixture));
/* Runs the loop for `ms` milliseconds. */
void fixture_run_for(struct fixture *fixture, unsigned ms);

/* Runs until an agent without controllers counts as disconnected. */
void fixture_disconnect(struct fixture *fixture);

/* Makes all controllers publish the JSON `changes` as `revision`. */
void fixture_publish(struct fixture *fixture, uint64_t previous, uint64_t revision,
    const char *changes);
/* Makes a controller listen at `address`. */
void fake_controller_listen(struct fake_controller *fake, const char *address);
/* Closes a controller's port and connections. */
void fake_controller_stop(struct fake_controller *fake);
/* Replaces the state cache with the JSON `changes`, without notifying any component. */
void fixture_set_state(struct fixture *fixture, uint64_t revision, const char *changes);

/* Reports a queue and then timeouts for the circuit `key`, and returns the resulting limit. */
uint32_t fixture_overload(struct fixture *fixture, const char *key);

/* The controllers answer a download of this digest with an error. */
#define FIXTURE_LOST_DIGEST "0000000000000000000000000000000000000000000000000000000000000000"

/* Builds a bundle from `policy`, offers it for download, and returns its digest. */
const char *fixture_bundle(struct fixture *fixture, const char *policy);

/* Offers a document for download and returns its digest. */
const char *fixture_document(struct fixture *fixture, const char *text);

/* Returns true once a bundle is loaded. */
bool fixture_has_policy(struct fixture *fixture);

/* Returns true once the state cache has the controllers' revision. */
bool fixture_caught_up(struct fixture *fixture);

/* Returns true once the agent has acknowledged that revision. */
bool fixture_acked(struct fixture *fixture);

/* Parses JSON into the fixture's arena, or fails the test. */
struct value fixture_json(struct fixture *fixture, const char *text);
/* Creates a temporary data directory, which fixture_stop() removes. */
const char *fixture_directory(struct fixture *fixture);
