/* Circuit breaker client for applications: check before a call, report after
 * it.
 *
 * The local agent publishes a table of circuits in shared memory and reads
 * outcomes from one ring buffer per user ID. A check is a few loads and a
 * report is one compare-and-swap. Their fast paths make no system call, and a
 * stopped or killed process, including the agent, cannot block them.
 *
 *   struct regent_circuit_decision decision;
 *
 *   if (!regent_circuit_check(payments, &decision))
 *           return unavailable(decision.retry_after_ms);
 *   begin = now();
 *   failed = call();
 *   regent_circuit_report(payments, &decision,
 *       failed ? REGENT_CALL_FAILED : REGENT_CALL_OK, now() - begin);
 *
 * A check fails open: without an agent, or for an unknown circuit, calls are
 * allowed. regent_circuit_call() still runs its local breaker. An agent or circuit
 * that appears later is detected within about a second, without reopening.
 *
 * All functions except regent_circuit_close() are thread-safe. After fork(),
 * both parent and child may use a handle. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The agent's default directory for the table and rings. */
#define REGENT_CIRCUIT_DIR "/run/regent-agent/circuits"

enum {
	REGENT_CIRCUIT_NAME_MAX = 255, /* Bytes of a name. */
	REGENT_CIRCUIT_SETTINGS_MAX = 959, /* Bytes of settings JSON. */
	REGENT_CIRCUIT_REASON_MAX = 128, /* Including the NUL. */
	REGENT_CIRCUIT_REQUEST_MAX = 65536, /* Bytes of request JSON. */
};

struct regent_circuit; /* An opaque handle. */

enum regent_circuit_state {
	REGENT_CIRCUIT_UNKNOWN, /* No agent, or an unknown circuit. */
	REGENT_CIRCUIT_CLOSED,
	REGENT_CIRCUIT_OPEN,
	REGENT_CIRCUIT_HALF_OPEN /* Probes or a fraction of calls pass. */
};

enum regent_circuit_mode {
	REGENT_CIRCUIT_AUTO,
	REGENT_CIRCUIT_FORCED_OPEN, /* Overridden by an operator. */
	REGENT_CIRCUIT_FORCED_CLOSED
};

/* The outcome of a call: REGENT_CALL_OK or a combination of the other flags. */
enum regent_call {
	REGENT_CALL_OK = 0,
	REGENT_CALL_FAILED = 1,
	REGENT_CALL_SLOW = 2, /* Slower than the caller's threshold. */
	REGENT_CALL_REJECTED = 4, /* Rejected by the caller; not a failure. */
	REGENT_CALL_HEALTH = 8, /* A health check; counted separately. */
	/* Canceled or never sent, so it is neither a success nor a failure. */
	REGENT_CALL_NEUTRAL = 16,
	REGENT_CALL_RETRY = 32, /* Not the first attempt of its request. */
	REGENT_CALL_OVERLOAD = 64 /* Failed with a request for less load, such as 429. */
};

struct regent_circuit_decision {
	bool allow;
	bool probe; /* A half-open probe; its report tests recovery. */
	uint16_t began; /* Private; used by the report. */
	enum regent_circuit_state state;
	enum regent_circuit_mode mode;
	int64_t retry_after_ms; /* For a denial; 0 if unknown. */
	uint32_t ticket; /* Private; used by the report. */
	char reason[REGENT_CIRCUIT_REASON_MAX]; /* For a denial; otherwise "". */
};

/* A circuit's status, for display and diagnostics. */
struct regent_circuit_status {
	enum regent_circuit_state state;
	enum regent_circuit_mode mode;
	uint64_t generation; /* Identifies the current probe permits. */
	uint32_t permits; /* Probes that this agent may admit. */
	int64_t retry_after_ms;
	bool agent_alive; /* The agent's heartbeat is current. */
	char name[REGENT_CIRCUIT_NAME_MAX + 1]; /* The full key. */
	/* The call settings, including `custom`: JSON, or "". */
	char settings[REGENT_CIRCUIT_SETTINGS_MAX + 1];
};

/* The result of an attempt, or of regent_circuit_call(). */
enum regent_result {
	REGENT_RESULT_OK = 0, /* Includes the caller's own mistakes, such as 404. */
	REGENT_RESULT_CONNECT_FAILURE = 1, /* Nothing was sent. */
	REGENT_RESULT_ERROR = 2, /* A reset, or any failure without a value of its own. */
	REGENT_RESULT_TIMEOUT = 4, /* The attempt reached its deadline. */
	REGENT_RESULT_GATEWAY_ERROR = 8, /* 502, 503 or 504. */
	REGENT_RESULT_5XX = 16, /* Any other 5xx status. */
	REGENT_RESULT_OVERLOAD = 32, /* 429, or a 5xx status with Retry-After. */
	REGENT_RESULT_CANCELED = 256, /* Neither a success nor a failure. */
	REGENT_RESULT_OPEN = 512, /* Not attempted: the circuit denied the call. */
	REGENT_RESULT_LIMIT = 1024 /* Not attempted: the concurrency limit is reached. */
};

/* A circuit's call settings; see regent-retries(7). A timeout or limit of 0 is off. */
struct regent_call_settings {
	uint32_t timeout_ms, max_concurrency;
	uint32_t max_retries, backoff_ms, max_backoff_ms, per_try_timeout_ms;
	uint32_t retry_on; /* A combination of enum regent_result failures. */
	double budget_ratio, budget_min_per_second;
};

/* Which failures are safe to repeat. The settings decide whether they are repeated. */
enum regent_retry {
	REGENT_RETRY_NEVER,
	REGENT_RETRY_UNSENT, /* Only REGENT_RESULT_CONNECT_FAILURE. */
	REGENT_RETRY_SAFE /* All: the call is idempotent. */
};

/* Each default applies unless the circuit has that setting. 0 is off. */
struct regent_call_defaults {
	uint32_t timeout_ms, max_concurrency, retries;
};

/* Options of one call. Zero selects the defaults. */
struct regent_call_options {
	const char *caller; /* As in regent_circuit_check_for(); unused with `request`. */
	size_t caller_len;
	const char *request; /* A C string for regent_circuit_check_request(), or NULL. */
	enum regent_retry retry;
	struct regent_call_defaults defaults;
	int64_t deadline_ns; /* The caller's own, on CLOCK_MONOTONIC; 0 if there is none. */
	const char *const *instances; /* Names from which each attempt gets one. */
	size_t n_instances;
};

struct regent_attempt {
	unsigned number; /* 1 for the first attempt. */
	int64_t deadline_ns; /* On CLOCK_MONOTONIC; INT64_MAX if there is none. */
	const char *instance; /* One of the options' instances, or NULL. */
	uint32_t retry_after_ms; /* The callback may set the service's Retry-After. */
};

/* The calls of regent_circuit_call() with one handle in this process. */
struct regent_circuit_metrics {
	enum regent_circuit_state state; /* Never REGENT_CIRCUIT_UNKNOWN. */
	bool from_agent; /* A live agent knows the circuit. */
	uint32_t in_flight;
	uint64_t successes, failures, neutral; /* Attempts. */
	uint64_t retries; /* Attempts that were not the first of their call. */
	uint64_t rejected; /* Calls that were not made. */
};

/* Makes one attempt. It must give up at the deadline, and must not throw, longjmp or
 * switch to another coroutine. */
typedef enum regent_result regent_attempt_fn(void *arg, struct regent_attempt *attempt);

/* Returns the milliseconds of a monotonic clock. It must not use a circuit. */
typedef int64_t regent_clock_fn(void *arg);

/* Receives a change of the state in struct regent_circuit_metrics. */
typedef void regent_state_fn(void *arg, enum regent_circuit_state from,
    enum regent_circuit_state to);

/* Opens a circuit by its key or by a unique suffix after a '/', such as
 * "payments" for "eu/shop/circuit/payments". `dir` is the agent's --shm-dir, or
 * NULL for REGENT_CIRCUIT_DIR.
 *
 * Returns 0, EINVAL for an empty or overlong name, ENAMETOOLONG for an overlong
 * directory, or ENOMEM. A missing agent or circuit is not an error. */
int regent_circuit_open(const char *dir, const char *name, struct regent_circuit **ret);

/* Opens a circuit that never uses an agent, such as for a unit test. `clock` drives its
 * local breaker, and may be NULL. Returns 0 or ENOMEM. */
int regent_circuit_open_local(regent_clock_fn *clock, void *arg, struct regent_circuit **ret);

/* Closes the handle, which may be NULL. No other thread may be using it. */
void regent_circuit_close(struct regent_circuit *circuit);

/* Checks whether a call is allowed. Fills `decision` and returns its `allow`. A
 * denial is counted as a rejection automatically. The permit of a probe that is
 * never reported is reclaimed at its deadline. */
bool regent_circuit_check(struct regent_circuit *circuit, struct regent_circuit_decision *decision);

/* Like regent_circuit_check(), with sticky sampling. `caller` is any `len`
 * bytes that identify a session, user or request. When the circuit admits a
 * fraction of calls, all calls of one caller pass or none do, and an admitted
 * caller stays admitted as the fraction grows. */
bool regent_circuit_check_for(struct regent_circuit *circuit, const char *caller, size_t len,
    struct regent_circuit_decision *decision);

/* Reports the outcome of a call that `decision` allowed. `call` is a
 * combination of enum regent_call flags, and `latency_ns` is negative if
 * unknown. Returns false if the report was dropped because the circuit is
 * unknown, the ring is full or this user has no ring. The caller need not
 * handle that. */
bool regent_circuit_report(struct regent_circuit *circuit,
    const struct regent_circuit_decision *decision, unsigned call, int64_t latency_ns);

/* Like regent_circuit_check(), but if the table denies the call, sends
 * `request` (`len` bytes of JSON) to the agent, whose policy may allow it.
 * Without a response within `timeout_us`, the denial applies. This function
 * makes system calls and blocks for up to that long. */
bool regent_circuit_check_request(struct regent_circuit *circuit, const char *request, size_t len,
    uint32_t timeout_us, struct regent_circuit_decision *decision);

/* Checks the circuit, calls `fn` and reports the outcome, with retries as the options and
 * the call settings allow. It sleeps between attempts. Returns the last attempt's result,
 * or REGENT_RESULT_OPEN or REGENT_RESULT_LIMIT with the reason in `decision`. `options`
 * may be NULL. Threads that share a handle share its local breaker, budget and concurrency
 * limit. A call from within `fn` with the same handle is part of the running attempt. */
enum regent_result regent_circuit_call(struct regent_circuit *circuit,
    const struct regent_call_options *options, regent_attempt_fn *fn, void *arg,
    struct regent_circuit_decision *decision);

/* Makes regent_circuit_call() reject or allow all calls, without asking or informing the
 * agent. REGENT_CIRCUIT_AUTO releases the circuit and resets its local breaker. */
void regent_circuit_force(struct regent_circuit *circuit, enum regent_circuit_mode mode);

/* Sets the handle's one listener, or removes it if `fn` is NULL. It runs in order, without
 * locks, in a thread that uses the handle for a call, its settings or its metrics. */
void regent_circuit_on_state_change(struct regent_circuit *circuit, regent_state_fn *fn, void *arg);

/* Reads the handle's metrics. */
void regent_circuit_get_metrics(struct regent_circuit *circuit, struct regent_circuit_metrics *ret);

/* Reads the call settings. Without an agent, they are the last known ones. Under overload,
 * the agent's limit lowers `max_concurrency` and turns retries off. */
void regent_circuit_get_settings(struct regent_circuit *circuit, struct regent_call_settings *ret);

/* Reads the circuit's status without consuming a probe permit. */
void regent_circuit_get_status(struct regent_circuit *circuit, struct regent_circuit_status *ret);

/* Returns the number of reports that this handle has dropped. */
uint64_t regent_circuit_dropped(const struct regent_circuit *circuit);

#ifdef __cplusplus
}
#endif
