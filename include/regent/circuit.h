/* Circuits for applications: may I call, and how did it end?
 *
 * The agent of this machine keeps a table of circuits in shared memory, which
 * applications read, and for each user id a ring, into which they write how
 * calls ended. Nothing here waits: a check is a few loads, a report is one
 * compare-and-swap, neither makes a system call on its way, and neither can be
 * held up by a process that was stopped or killed, be it the agent.
 *
 *	struct regent_circuit_answer answer;
 *
 *	if (!regent_circuit_check(payments, &answer))
 *		return unavailable(answer.retry_after_ms);
 *	begin = now();
 *	failed = call();
 *	regent_circuit_report(payments, &answer,
 *	    failed ? REGENT_CALL_FAILED : REGENT_CALL_OK, now() - begin);
 *
 * Where there is no agent, or it does not know the circuit, calls are allowed.
 * An agent or a circuit that comes later, or comes back, is noticed about a
 * second after, without opening again.
 *
 * A circuit may be used by any number of threads at once, and after fork() by
 * parent and child. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Where the agent keeps table and rings, unless it was told otherwise. */
#define REGENT_CIRCUIT_DIR "/run/regent-agent/circuits"

enum {
	REGENT_CIRCUIT_NAME_MAX = 255, /* bytes of a name */
	REGENT_CIRCUIT_SETTINGS_MAX = 959, /* bytes of settings as JSON */
	REGENT_CIRCUIT_REASON_MAX = 128, /* with the NUL; more is cut */
	REGENT_CIRCUIT_REQUEST_MAX = 65536, /* bytes of a request as JSON */
};

struct regent_circuit; /* a circuit of one agent; opaque */

enum regent_circuit_state {
	REGENT_CIRCUIT_UNKNOWN, /* no agent, or it does not know the name */
	REGENT_CIRCUIT_CLOSED,
	REGENT_CIRCUIT_OPEN,
	REGENT_CIRCUIT_HALF_OPEN /* probes are let through, or a share */
};

enum regent_circuit_mode {
	REGENT_CIRCUIT_AUTO,
	REGENT_CIRCUIT_FORCED_OPEN, /* by an operator */
	REGENT_CIRCUIT_FORCED_CLOSED
};

/* How a call ended: 0, or several of the others. */
enum regent_call {
	REGENT_CALL_OK = 0,
	REGENT_CALL_FAILED = 1,
	REGENT_CALL_SLOW = 2, /* slower than the caller wanted */
	REGENT_CALL_REJECTED = 4, /* turned away by the caller: not a failure */
	REGENT_CALL_HEALTH = 8, /* a health check: counted apart */
	/* The caller gave up, or never called: says nothing of the service. */
	REGENT_CALL_NEUTRAL = 16
};

struct regent_circuit_answer {
	bool allow;
	bool probe; /* allowed to find out: its report decides */
	uint16_t began; /* for the report */
	enum regent_circuit_state state;
	enum regent_circuit_mode mode;
	int64_t retry_after_ms; /* of a denial; 0 = not known */
	uint32_t ticket; /* for the report */
	char reason[REGENT_CIRCUIT_REASON_MAX]; /* of a denial; else "" */
};

/* What the table says, for people. */
struct regent_circuit_status {
	enum regent_circuit_state state;
	enum regent_circuit_mode mode;
	uint64_t generation; /* of probes */
	uint32_t permits; /* probes that this agent may let through */
	int64_t retry_after_ms;
	bool agent_lives; /* it wrote within the last seconds */
	char name[REGENT_CIRCUIT_NAME_MAX + 1]; /* the whole key */
	/* What the policy hands to applications: JSON, or "". */
	char settings[REGENT_CIRCUIT_SETTINGS_MAX + 1];
};

/* Opens a circuit by its key, or by the end of one behind a '/' where no other
 * ends so ("payments" for "eu/shop/circuit/payments"). `dir` is the agent's
 * --shm-dir, NULL for REGENT_CIRCUIT_DIR. 0, or an error number: EINVAL for
 * a name that is empty or too long, ENAMETOOLONG for the directory, ENOMEM. No
 * agent and no such circuit are not errors. */
int regent_circuit_open(const char *dir, const char *name,
    struct regent_circuit **ret);

/* Closes; nobody may use it any more. NULL is fine. */
void regent_circuit_close(struct regent_circuit *circuit);

/* May I call? Fills `answer` and returns its `allow`. A denial is reported as a
 * rejection by this function itself. A probe that is never reported comes back
 * at its deadline. */
bool regent_circuit_check(struct regent_circuit *circuit,
    struct regent_circuit_answer *answer);

/* The same of a call for `caller`, which is any `len` bytes: the key of a session,
 * a user, a request. Where the circuit lets a share of the calls through, all of
 * one caller pass or none do, and who passes still does when the share grows. */
bool regent_circuit_check_for(struct regent_circuit *circuit,
    const char *caller, size_t len, struct regent_circuit_answer *answer);

/* How the call that `answer` allowed ended: `call` is one or more of enum
 * regent_call, `latency_ns` negative where it is not known. False where it was
 * dropped because the ring is full or the agent gave this user none; it is
 * counted, and there is nothing to do about it. */
bool regent_circuit_report(struct regent_circuit *circuit,
    const struct regent_circuit_answer *answer, unsigned call,
    int64_t latency_ns);

/* As regent_circuit_check(); but where the table denies, the policy is asked
 * about this request (JSON, `len` bytes) over the agent's socket, and may allow
 * it. Without an answer within `timeout_us` the table's stands. This one makes
 * system calls and waits for as long. */
bool regent_circuit_ask(struct regent_circuit *circuit, const char *request,
    size_t len, uint32_t timeout_us, struct regent_circuit_answer *answer);

/* What the table says; takes no probe. */
void regent_circuit_look(struct regent_circuit *circuit,
    struct regent_circuit_status *ret);

/* Reports that were dropped, of this handle. */
uint64_t regent_circuit_dropped(const struct regent_circuit *circuit);

#ifdef __cplusplus
}
#endif
