/* Internals of the shared-memory circuit breaker client. It is linked into
 * applications, so it neither logs nor starts threads. All client_ functions
 * except client_map() and client_unmap() are thread-safe. */
#pragma once

#include <sys/types.h>

#include "base/base.h"
#include "api/shm/layout.h"
#include "api/client_breaker.h"
#include "regent/circuit.h"

#define CLIENT_EXPORT __attribute__((visibility("default")))

enum {
	CLIENT_REFRESH_MS = 1000, /* Interval between checks for new files. */
	CLIENT_IDLE_MAX = 8, /* Pooled idle connections. */
	BUDGET_WINDOW_S = 10,
	CLIENT_EVENTS_MAX = 16, /* Undelivered state changes; further ones are merged. */
};

struct client_file { /* The mapped file; zero if none. */
	dev_t dev;
	ino_t ino;
};

struct retry_budget {
	int64_t now_s;
	struct budget_second {
		uint32_t requests, retries;
	} seconds[BUDGET_WINDOW_S + 1]; /* A ring, with the current second. */
};

/* Counts a request. */
void retry_budget_deposit(struct retry_budget *budget, int64_t now_ns);

/* Counts a retry and returns true if the budget allows one. */
bool retry_budget_withdraw(struct retry_budget *budget, const struct regent_call_settings *settings,
    int64_t now_ns);

struct client_view { /* What the table says about the circuit. */
	enum regent_circuit_state state; /* Closed if it is unknown or has expired. */
	bool from_agent; /* A live agent knows it. */
	uint32_t limit; /* On calls in flight, under overload; 0 if there is none. */
	bool admits_all;
	bool is_outage; /* Only the trips of processes opened it. */
	struct client_breaker_settings breaker;
	uint32_t ticket; /* For a call that the process decides itself; 0 if unknown. */
	enum regent_circuit_mode mode;
	bool passive; /* It is forced closed or in observe mode. */
};

struct client_events {
	regent_state_fn *fn;
	void *arg;
	bool is_delivering; /* A thread is calling `fn`. */
	size_t n; /* Undelivered changes. */
	/* The last delivered state, followed by the undelivered ones. */
	enum regent_circuit_state states[CLIENT_EVENTS_MAX + 1];
};

struct client_calls { /* The state of regent_circuit_call(), under its lock. */
	unsigned fork_depth; /* Of the process to which the counts belong. */
	struct regent_circuit_metrics metrics;
	struct retry_budget budget;
	struct regent_call_settings settings;
	bool has_retries; /* The agent's settings have that field, which may be 0. */
	uint64_t slot_word; /* When the settings were read. */
	int64_t settings_until_ns;
	struct client_view view; /* As of the last locking. */
	struct client_breaker breaker;
	/* The random ID of the process, and the state that it last reported to the agent. */
	uint16_t id;
	unsigned reported_state;
	int64_t reported_tick; /* 0 before the first report. */
	struct client_instances *instances; /* NULL until a call has some. */
	struct client_events events;
};

struct regent_circuit {
	/* These addresses never change. A new file is mapped over the old one,
	 * so readers need no lock. Without a file they hold zero pages. */
	const struct circuit_table_map *table;
	struct circuit_ring_map *ring;
	circuit_word location; /* slot << 16 | incarnation; 0 if not found. */
	_Atomic unsigned lanes; /* Ring lanes; 0 without a ring. */
	char pad[64]; /* Prevents false sharing with the fields below. */
	circuit_word dropped;
	_Atomic int64_t refresh_ns; /* Monotonic time of the next refresh. */
	_Atomic pid_t refresher; /* The refreshing process, or 0. */
	struct client_file table_file, ring_file;
	char *dir, *name;
	_Atomic int idle[CLIENT_IDLE_MAX]; /* Descriptor + 1; 0 if empty. */
	_Atomic pid_t idle_owner; /* The process that owns the connections. */
	regent_clock_fn *clock; /* NULL for the real clock. */
	void *clock_arg;
	struct client_calls calls;
};

/* Returns the coarse monotonic clock, which is cheap but a few milliseconds late. */
int64_t client_now_ns(void);

/* Returns true if the agent's heartbeat is current. */
bool client_agent_is_alive(const struct regent_circuit *circuit, int64_t now_ns);

/* Remaps the table and ring and finds the circuit's slot, if a refresh is due
 * and no other thread is doing one. Preserves errno. */
void client_refresh(struct regent_circuit *circuit, int64_t now_ns);
/* Reserves the address ranges. Returns 0 or an errno value. */
int client_map(struct regent_circuit *circuit);

/* Releases the address ranges. */
void client_unmap(struct regent_circuit *circuit);

/* A consistent copy of a table slot. */
struct client_slot {
	struct circuit_slot_status mark;
	uint64_t numbers[CIRCUIT__NUMBERS];
};
/* Reads the circuit's slot with a seqlock-style retry. Returns false if it is
 * not in the table, or has an unknown value. `settings` may be NULL. */
bool client_read_slot(struct regent_circuit *circuit, unsigned *ret_slot, struct client_slot *ret,
    char *settings);

/* Counts one outcome in the ring. Returns false if it was dropped. */
bool client_push(struct regent_circuit *circuit, uint64_t key);

/* Requests a per-instance circuit that is not in the table yet, without waiting
 * for the agent's response. */
void client_announce(struct regent_circuit *circuit);

/* Counts the admission or rejection in `decision`. */
void client_count_decision(struct regent_circuit *circuit,
    struct regent_circuit_decision *decision);

/* Reads the circuit's state. Consumes no permit. */
struct client_view client_read_view(struct regent_circuit *circuit);

/* Asks the agent's policy for an exception from the denial in `decision`, and applies its answer.
 * `is_tripped` says that the process's own breaker made the denial. Preserves errno. */
void client_ask_policy(struct regent_circuit *circuit, struct str request, bool is_tripped,
    uint32_t timeout_us, struct regent_circuit_decision *decision);

/* Turns `decision` into a denial. */
void client_deny(struct regent_circuit_decision *decision, const char *reason);

/* Performs a full check without counting it. `caller` may be empty. */
bool client_check(struct regent_circuit *circuit, struct str caller,
    struct regent_circuit_decision *decision);
