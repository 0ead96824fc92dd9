/* The applications' side: check and report.
 *
 * A check of a closed circuit is one load of the circuit's word. Everything else
 * is off that way: every CLIENT_CHECKS checks a thread looks at the clock,
 * whether it is time to look for new files. */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "api/shm/shm.h"
#include "libregent/circuit/client.h"

enum {
	CLIENT_CHECKS = 128, /* of a thread, between two looks at the clock */
	READ_TRIES = 1000, /* of a slot that changes meanwhile */
	CLAIM_TRIES = 1000, /* of a permit that others take meanwhile */
	OWN_AFTER = 16, /* calls in a tick: then a thread takes its own word */
};

/* The model makes it one instruction; libregent needs little of it. */
static __thread unsigned checks_left __attribute__((tls_model("initial-exec")));

int64_t
client_now_ns(void)
{
	struct timespec ts = { 0 };

	IGNORE_RESULT(clock_gettime(CLOCK_MONOTONIC_COARSE, &ts));
	return (int64_t)ts.tv_sec * NS_PER_S + ts.tv_nsec;
}

/* -- reading -------------------------------------------------------------- */

bool
client_read_slot(struct regent_circuit *circuit, unsigned *ret_slot,
    struct client_slot *ret, char *settings)
{
	uint64_t where = atomic_load_explicit(&circuit->where,
	    memory_order_relaxed);
	const struct circuit_slot *slot = &circuit->table->slots[where >> 16];
	uint64_t word = atomic_load_explicit(&slot->word,
	    memory_order_acquire), again;
	unsigned tries;

	for (tries = 0; tries < READ_TRIES; tries++) {
		const struct circuit_copy *copy;

		ret->mark = mark_unpack(word);
		if (!ret->mark.used ||
		    ret->mark.incarnation != (where & 0xffff))
			return false;
		copy = &slot->copies[ret->mark.copy];
		words_load(copy->numbers, CIRCUIT__NUMBERS, ret->numbers);
		if (settings != NULL)
			words_load(copy->settings, CIRCUIT_SETTINGS_SIZE / 8,
			    settings);
		again = atomic_load_explicit(&slot->word, memory_order_acquire);
		if (again == word)
			break;
		word = again;
	}
	/* So many changes at once: the state is right, its details are of no
	 * state in particular. */
	*ret_slot = (unsigned)(where >> 16);
	return true;
}

/* Does a state hold that is not confirmed by anybody? */
static bool
has_lapsed(const struct regent_circuit *circuit, const struct client_slot *slot,
    int64_t now_ns)
{
	int64_t alive = (int64_t)atomic_load_explicit(
	    &circuit->table->head.alive_ns, memory_order_relaxed);

	return now_ns > alive &&
	    now_ns > (int64_t)slot->numbers[CIRCUIT_UNTIL_NS];
}

static int64_t
retry_ms(const struct client_slot *slot, int64_t now_ns)
{
	int64_t retry = (int64_t)slot->numbers[CIRCUIT_RETRY_NS];

	return retry > now_ns ? (retry - now_ns - 1) / NS_PER_MS + 1 : 0;
}

/* -- writing ---------------------------------------------------------------- */

static unsigned
cpu_here(void)
{
	int cpu = sched_getcpu();

	return cpu < 0 ? 0 : (unsigned)cpu;
}

/* Adds one to the word of this kind, or takes a free one. */
static bool
lane_add(struct circuit_lane *lane, uint64_t key)
{
	unsigned at = report_place(key), tries;
	circuit_word *word = &lane->words[at];
	uint64_t old = atomic_load_explicit(word, memory_order_relaxed);

	for (tries = 0; tries < RING_TRIES; tries++) {
		bool mine = old == 0 || (old ^ key) >> RING_COUNT_BITS == 0;

		if (mine && (old & RING_COUNT_MAX) != RING_COUNT_MAX) {
			/* Where it fails `old` is what stands there now. */
			if (atomic_compare_exchange_strong_explicit(word, &old,
			    (old == 0 ? key : old) + 1, memory_order_acq_rel,
			    memory_order_relaxed))
				return true;
			continue;
		}
		at = (at + 1) & (RING_WORDS - 1);
		word = &lane->words[at];
		old = atomic_load_explicit(word, memory_order_relaxed);
	}
	return false;
}

bool
client_push(struct regent_circuit *circuit, uint64_t key)
{
	unsigned lanes = atomic_load_explicit(&circuit->lanes,
	    memory_order_relaxed);
	struct circuit_lane *lane;

	if (lanes != 0) {
		/* One that moves to another processor now still has one. */
		lane = &circuit->ring->lanes[cpu_here() % lanes];
		if (lane_add(lane, key))
			return true;
		atomic_fetch_add_explicit(&lane->dropped, 1,
		    memory_order_relaxed);
	}
	atomic_fetch_add_explicit(&circuit->dropped, 1, memory_order_relaxed);
	return false;
}

/* The word that this thread has for calls that it lets through; its child after a
 * fork takes another one. */
static __thread struct {
	const struct regent_circuit *circuit;
	uint64_t value; /* as it was written last */
	unsigned lane, word;
	unsigned tick, n; /* calls that this thread let through in this tick */
} own __attribute__((tls_model("initial-exec")));
static pthread_once_t own_once = PTHREAD_ONCE_INIT;

static void
own_forget(void)
{
	own.circuit = NULL;
	own.n = 0;
}

static void
own_watch(void)
{
	IGNORE_RESULT(pthread_atfork(NULL, NULL, own_forget));
}

/* Takes a free word; false where none is near. */
static bool
own_take(struct regent_circuit *circuit, unsigned lane, uint64_t key)
{
	unsigned at = report_place(key) & (RING_OWNS - 1), tries;

	for (tries = 0; tries < RING_TRIES; tries++) {
		uint64_t none = 0;

		if (atomic_compare_exchange_strong(
		    &circuit->ring->lanes[lane].owns[at], &none, key | 1)) {
			own.circuit = circuit;
			own.value = key | 1;
			own.lane = lane;
			own.word = at;
			return true;
		}
		at = (at + 1) & (RING_OWNS - 1);
	}
	return false;
}

/* Where it is dropped only its end is known. */
static __attribute__((noinline)) void
let_slowly(struct regent_circuit *circuit,
    const struct regent_circuit_answer *answer)
{
	unsigned lanes = atomic_load(&circuit->lanes), lane;

	if (lanes == 0)
		return;
	if (own.tick != answer->began)
		own.n = 0;
	own.tick = answer->began;
	lane = cpu_here() % lanes;
	if (++own.n == OWN_AFTER && own_take(circuit, lane, report_key(
	    answer->ticket, answer->began, RING_BEGAN, 0)))
		return;
	IGNORE_RESULT(lane_add(&circuit->ring->lanes[lane],
	    report_key(answer->ticket, answer->began, RING_BEGAN, 0)));
}

static inline void
let_through(struct regent_circuit *circuit,
    struct regent_circuit_answer *answer)
{
	uint64_t key;

	answer->began = (uint16_t)(atomic_load_explicit(
	    &circuit->table->head.alive_ns, memory_order_relaxed) >>
	    CIRCUIT_TICK_SHIFT & (CIRCUIT_TICKS - 1));
	key = report_key(answer->ticket, answer->began, RING_BEGAN, 0);
	if (own.circuit != circuit || (own.value ^ key) >= RING_COUNT_MAX) {
		let_slowly(circuit, answer);
		return;
	}
	own.value++;
	atomic_store_explicit(&circuit->ring->lanes[own.lane].owns[own.word],
	    own.value, memory_order_release);
}

/* -- may I call? ---------------------------------------------------------- */

/* One of the permits that this user was given. */
static bool
claim(struct regent_circuit *circuit, unsigned at, unsigned stamp)
{
	circuit_word *word = &circuit->ring->permits[at];
	uint64_t old;
	unsigned tries;

	if (atomic_load(&circuit->lanes) == 0)
		return false;
	old = atomic_load(word);
	for (tries = 0; tries < CLAIM_TRIES; tries++) {
		struct circuit_permit permit = permit_unpack(old);

		if (permit.stamp != stamp || permit.taken >= permit.given)
			return false;
		permit.taken++;
		if (atomic_compare_exchange_weak(word, &old,
		    permit_pack(permit)))
			return true;
	}
	return false;
}

/* Is this call one of the share that passes? */
static bool
is_in_share(struct regent_circuit *circuit, unsigned at,
    const struct client_slot *slot, struct str caller)
{
	uint64_t place = caller.len != 0 ?
	    circuit_place_of(slot->numbers[CIRCUIT_SEED], caller) :
	    circuit_place_at(atomic_fetch_add_explicit(
	    &circuit->ring->turns[at], 1, memory_order_relaxed));

	return place < slot->numbers[CIRCUIT_SHARE];
}

static enum regent_circuit_state
state_of(const struct circuit_mark *mark)
{
	switch (mark->state) {
	case CIRCUIT_OPEN:
		return REGENT_CIRCUIT_OPEN;
	case CIRCUIT_HALF_OPEN:
		return REGENT_CIRCUIT_HALF_OPEN;
	default:
		return REGENT_CIRCUIT_CLOSED;
	}
}

static void
deny(struct regent_circuit_answer *answer, const char *reason)
{
	answer->allow = false;
	IGNORE_RESULT(snprintf(answer->reason, sizeof(answer->reason), "%s", reason));
}

/* One that is neither closed nor lapsed. */
static void
check_denying(struct regent_circuit *circuit, unsigned at,
    const struct client_slot *slot, struct str caller,
    struct regent_circuit_answer *answer)
{
	if (answer->mode == REGENT_CIRCUIT_FORCED_OPEN) {
		deny(answer, "forced open");
	} else if (slot->numbers[CIRCUIT_SHARE] != 0) {
		if (!is_in_share(circuit, at, slot, caller))
			deny(answer, CIRCUIT_SHARE_REASON);
	} else if (slot->numbers[CIRCUIT_PERMITS] != 0 &&
	    claim(circuit, at, slot->mark.stamp)) {
		answer->probe = true;
		answer->ticket |= TICKET_PROBE;
	} else {
		deny(answer, answer->state == REGENT_CIRCUIT_OPEN ?
		    "the circuit is open" : "only probes are let through");
	}
}

/* Of a circuit that is not simply closed, or where it is time to look. */
bool
client_check(struct regent_circuit *circuit, struct str caller,
    struct regent_circuit_answer *answer)
{
	int64_t now_ns = client_now_ns();
	struct client_slot slot;
	unsigned at;

	checks_left = CLIENT_CHECKS;
	client_renew(circuit, now_ns);
	*answer = (struct regent_circuit_answer){ .allow = true };
	if (!client_read_slot(circuit, &at, &slot, NULL))
		return true;
	answer->state = state_of(&slot.mark);
	answer->mode = (enum regent_circuit_mode)slot.mark.mode;
	answer->ticket = ticket_pack(at, slot.mark.stamp, false);
	if (answer->state == REGENT_CIRCUIT_CLOSED)
		return true;
	if (has_lapsed(circuit, &slot, now_ns)) {
		answer->state = REGENT_CIRCUIT_CLOSED;
		return true;
	}
	check_denying(circuit, at, &slot, caller, answer);
	if (!answer->allow)
		answer->retry_after_ms = retry_ms(&slot, now_ns);
	return answer->allow;
}

void
client_tell(struct regent_circuit *circuit,
    struct regent_circuit_answer *answer)
{
	if ((answer->ticket & TICKET_VALID) == 0)
		return; /* nobody knows the circuit */
	if (answer->allow)
		let_through(circuit, answer);
	else
		IGNORE_RESULT(client_push(circuit,
		    report_key(answer->ticket, 0, RING_DENIED, 0)));
}

static __attribute__((noinline)) bool
check_slowly(struct regent_circuit *circuit, struct str caller,
    struct regent_circuit_answer *answer)
{
	IGNORE_RESULT(client_check(circuit, caller, answer));
	client_tell(circuit, answer);
	return answer->allow;
}

static inline bool
check(struct regent_circuit *circuit, struct str caller,
    struct regent_circuit_answer *answer)
{
	uint64_t where = atomic_load_explicit(&circuit->where,
	    memory_order_relaxed);
	uint64_t word = atomic_load_explicit(
	    &circuit->table->slots[where >> 16].word, memory_order_relaxed);

	if (__builtin_expect((word & MARK_IS_MASK) !=
	    MARK_IS_CLOSED(where & 0xffff) || checks_left == 0, 0))
		return check_slowly(circuit, caller, answer);
	checks_left--;
	answer->allow = true;
	answer->probe = false;
	answer->state = REGENT_CIRCUIT_CLOSED;
	answer->mode = (enum regent_circuit_mode)MARK_MODE(word);
	answer->retry_after_ms = 0;
	answer->ticket = ticket_pack((unsigned)(where >> 16), MARK_STAMP(word),
	    false);
	answer->reason[0] = '\0';
	let_through(circuit, answer);
	return true;
}

CLIENT_EXPORT bool
regent_circuit_check(struct regent_circuit *circuit,
    struct regent_circuit_answer *answer)
{
	return check(circuit, str_from("", 0), answer);
}

CLIENT_EXPORT bool
regent_circuit_check_for(struct regent_circuit *circuit, const char *caller,
    size_t len, struct regent_circuit_answer *answer)
{
	return check(circuit, str_from(caller, len), answer);
}

/* -- how did it end? ------------------------------------------------------ */

static enum ring_kind
kind_of(unsigned call)
{
	if ((call & REGENT_CALL_NEUTRAL) != 0)
		return RING_NEUTRAL;
	if ((call & REGENT_CALL_REJECTED) != 0)
		return RING_REJECTED;
	if ((call & REGENT_CALL_HEALTH) != 0)
		return RING_HEALTH;
	return (enum ring_kind)(call & (REGENT_CALL_FAILED | REGENT_CALL_SLOW));
}

CLIENT_EXPORT bool
regent_circuit_report(struct regent_circuit *circuit,
    const struct regent_circuit_answer *answer, unsigned call,
    int64_t latency_ns)
{
	unsigned latency = latency_ns < 0 ? 0 :
	    latency_bucket((uint64_t)latency_ns) + 1;

	if ((answer->ticket & TICKET_VALID) == 0)
		return false; /* nobody knows the circuit */
	return client_push(circuit,
	    report_key(answer->ticket, answer->began, kind_of(call), latency));
}

/* -- the rest ------------------------------------------------------------- */

CLIENT_EXPORT void
regent_circuit_look(struct regent_circuit *circuit,
    struct regent_circuit_status *ret)
{
	struct regent_circuit_status status = { 0 };
	int64_t now_ns = client_now_ns();
	struct client_slot slot;
	unsigned at;

	client_renew(circuit, now_ns);
	status.agent_lives = now_ns <=
	    (int64_t)atomic_load(&circuit->table->head.alive_ns);
	if (client_read_slot(circuit, &at, &slot, status.settings)) {
		status.state = state_of(&slot.mark);
		status.mode = (enum regent_circuit_mode)slot.mark.mode;
		status.generation = slot.numbers[CIRCUIT_GENERATION];
		status.permits = (uint32_t)slot.numbers[CIRCUIT_PERMITS];
		status.retry_after_ms = retry_ms(&slot, now_ns);
		words_load(circuit->table->slots[at].name,
		    CIRCUIT_NAME_SIZE / 8, status.name);
		if (status.state != REGENT_CIRCUIT_CLOSED &&
		    has_lapsed(circuit, &slot, now_ns))
			status.state = REGENT_CIRCUIT_CLOSED;
	}
	status.name[REGENT_CIRCUIT_NAME_MAX] = '\0';
	status.settings[REGENT_CIRCUIT_SETTINGS_MAX] = '\0';
	*ret = status;
}

CLIENT_EXPORT uint64_t
regent_circuit_dropped(const struct regent_circuit *circuit)
{
	return atomic_load(&circuit->dropped);
}

CLIENT_EXPORT int
regent_circuit_open(const char *dir, const char *name,
    struct regent_circuit **ret)
{
	struct regent_circuit *circuit;
	size_t len = strlen(name);
	int e;

	if (len == 0 || len > REGENT_CIRCUIT_NAME_MAX)
		return EINVAL;
	if (dir == NULL)
		dir = REGENT_CIRCUIT_DIR;
	if (strlen(dir) + 32 >= CIRCUIT_PATH_MAX)
		return ENAMETOOLONG;
	circuit = mem_zalloc(sizeof(*circuit));
	e = client_map(circuit);
	if (e != 0) {
		mem_free(circuit);
		return e;
	}
	IGNORE_RESULT(pthread_once(&own_once, own_watch));
	circuit->dir = mem_strdup(dir);
	circuit->name = mem_memdup0(name, len);
	client_renew(circuit, client_now_ns());
	*ret = circuit;
	return 0;
}
