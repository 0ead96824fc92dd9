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
 * The client fails open: without an agent, or for an unknown circuit, calls are
 * allowed. An agent or circuit that appears later is detected within about a
 * second, without reopening.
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
	REGENT_CALL_NEUTRAL = 16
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
	/* Settings that the policy passes to applications: JSON, or "". */
	char settings[REGENT_CIRCUIT_SETTINGS_MAX + 1];
};

/* Opens a circuit by its key or by a unique suffix after a '/', such as
 * "payments" for "eu/shop/circuit/payments". `dir` is the agent's --shm-dir, or
 * NULL for REGENT_CIRCUIT_DIR.
 *
 * Returns 0, EINVAL for an empty or overlong name, ENAMETOOLONG for an overlong
 * directory, or ENOMEM. A missing agent or circuit is not an error. */
int regent_circuit_open(const char *dir, const char *name,
    struct regent_circuit **ret);

/* Closes the handle, which may be NULL. No other thread may be using it. */
void regent_circuit_close(struct regent_circuit *circuit);

/* Checks whether a call is allowed. Fills `decision` and returns its `allow`. A
 * denial is counted as a rejection automatically. The permit of a probe that is
 * never reported is reclaimed at its deadline. */
bool regent_circuit_check(struct regent_circuit *circuit,
    struct regent_circuit_decision *decision);

/* Like regent_circuit_check(), with sticky sampling. `caller` is any `len`
 * bytes that identify a session, user or request. When the circuit admits a
 * fraction of calls, all calls of one caller pass or none do, and an admitted
 * caller stays admitted as the fraction grows. */
bool regent_circuit_check_for(struct regent_circuit *circuit,
    const char *caller, size_t len, struct regent_circuit_decision *decision);

/* Reports the outcome of a call that `decision` allowed. `call` is a
 * combination of enum regent_call flags, and `latency_ns` is negative if
 * unknown. Returns false if the report was dropped because the circuit is
 * unknown, the ring is full or this user has no ring. The caller need not
 * handle that. */
bool regent_circuit_report(struct regent_circuit *circuit,
    const struct regent_circuit_decision *decision, unsigned call,
    int64_t latency_ns);

/* Like regent_circuit_check(), but if the table denies the call, sends
 * `request` (`len` bytes of JSON) to the agent, whose policy may allow it.
 * Without a response within `timeout_us`, the denial applies. This function
 * makes system calls and blocks for up to that long. */
bool regent_circuit_check_request(struct regent_circuit *circuit, const char *request,
    size_t len, uint32_t timeout_us, struct regent_circuit_decision *decision);

/* Reads the circuit's status without consuming a probe permit. */
void regent_circuit_get_status(struct regent_circuit *circuit,
    struct regent_circuit_status *ret);

/* Returns the number of reports that this handle has dropped. */
uint64_t regent_circuit_dropped(const struct regent_circuit *circuit);

#ifdef __cplusplus
}
#endif
