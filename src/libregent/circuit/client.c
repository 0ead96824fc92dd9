/* Lock-free circuit breaker client: checks calls against the agent's
 * shared-memory table and reports outcomes to its ring.
 *
 * The fast path for a closed circuit reads one table word. Every CLIENT_CHECKS
 * checks, a thread takes the slow path and reads the clock to see whether a
 * refresh is due. */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "api/shm/shm.h"
#include "libregent/circuit/client.h"

enum {
	CLIENT_CHECKS = 128, /* Fast checks between clock reads, per thread. */
	READ_TRIES = 1000, /* Retries while a slot is being written. */
	CLAIM_TRIES = 1000, /* Retries when contending for a permit. */
	OWN_AFTER = 16, /* Calls per tick before a thread claims a counter. */
};

/* The initial-exec TLS model makes an access one instruction. Static TLS space
 * is scarce, so keep these variables small. */
static __thread unsigned checks_left __attribute__((tls_model("initial-exec")));

int64_t
client_now_ns(void)
{
	struct timespec ts = { 0 };

	IGNORE_RESULT(clock_gettime(CLOCK_MONOTONIC_COARSE, &ts));
	return (int64_t)ts.tv_sec * NS_PER_S + ts.tv_nsec;
}

/* -- Reading the table -- */

/* Returns true unless the slot has a value that only a later version knows. */
static bool
is_understood(const struct client_slot *slot)
{
	return slot->mark.state <= CIRCUIT_HALF_OPEN &&
	    slot->mark.mode <= REGENT_CIRCUIT_FORCED_CLOSED &&
	    slot->numbers[CIRCUIT_AUDIENCE] <= CIRCUIT_FOR_NONE;
}

bool
client_read_slot(struct regent_circuit *circuit, unsigned *ret_slot, struct client_slot *ret,
    char *settings)
{
	uint64_t location = atomic_load_explicit(&circuit->location, memory_order_relaxed);
	const struct circuit_slot *slot = &circuit->table->slots[location >> 16];
	uint64_t word = atomic_load_explicit(&slot->word, memory_order_acquire), again;
	unsigned tries;

	for (tries = 0; tries < READ_TRIES; tries++) {
		const struct circuit_copy *copy;

		ret->mark = slot_status_unpack(word);
		if (!ret->mark.used || ret->mark.incarnation != (location & 0xffff))
			return false;
		copy = &slot->copies[ret->mark.copy];
		words_load(copy->numbers, CIRCUIT__NUMBERS, ret->numbers);
		if (settings != NULL)
			words_load(copy->settings, CIRCUIT_SETTINGS_SIZE / 8, settings);
		again = atomic_load_explicit(&slot->word, memory_order_acquire);
		if (again == word)
			break;
		word = again;
	}
	if (!is_understood(ret))
		return false;
	/* If the retries ran out, the state is valid but its details may be torn. */
	*ret_slot = (unsigned)(location >> 16);
	return true;
}

bool
client_agent_is_alive(const struct regent_circuit *circuit, int64_t now_ns)
{
	return now_ns <=
	    (int64_t)atomic_load_explicit(&circuit->table->head.alive_ns, memory_order_relaxed);
}

/* Returns true if the agent's heartbeat and the state have both expired. The
 * circuit then fails open. */
static bool
has_expired(const struct regent_circuit *circuit, const struct client_slot *slot, int64_t now_ns)
{
	return !client_agent_is_alive(circuit, now_ns) &&
	    now_ns > (int64_t)slot->numbers[CIRCUIT_UNTIL_NS];
}

static int64_t
retry_ms(const struct client_slot *slot, int64_t now_ns)
{
	int64_t retry = (int64_t)slot->numbers[CIRCUIT_RETRY_NS];

	return retry > now_ns ? (retry - now_ns - 1) / NS_PER_MS + 1 : 0;
}

/* -- Writing to the ring -- */

static unsigned
current_cpu(void)
{
	int cpu = sched_getcpu();

	return cpu < 0 ? 0 : (unsigned)cpu;
}

/* Increments the counter for `key` or claims a free one, by linear probing. */
static bool
lane_add(struct circuit_lane *lane, uint64_t key)
{
	unsigned at = report_hash(key), tries;
	circuit_word *word = &lane->words[at];
	uint64_t old = atomic_load_explicit(word, memory_order_relaxed);

	for (tries = 0; tries < RING_PROBES_MAX; tries++) {
		bool matches = old == 0 || (old ^ key) >> RING_COUNT_BITS == 0;

		if (matches && (old & RING_COUNT_MAX) != RING_COUNT_MAX) {
			/* A failed exchange reloads `old`. */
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
	unsigned lanes = atomic_load_explicit(&circuit->lanes, memory_order_relaxed);
	struct circuit_lane *lane;

	if (lanes != 0) {
		/* Migrating to another CPU here is harmless; any lane is correct. */
		lane = &circuit->ring->lanes[current_cpu() % lanes];
		if (lane_add(lane, key))
			return true;
		atomic_fetch_add_explicit(&lane->dropped, 1, memory_order_relaxed);
	}
	atomic_fetch_add_explicit(&circuit->dropped, 1, memory_order_relaxed);
	return false;
}

/* This thread's private counter of admitted calls. A forked child claims a new one. */
static __thread struct {
	const struct regent_circuit *circuit;
	uint64_t value; /* The last value written. */
	unsigned lane, word;
	unsigned tick, n; /* Calls admitted in this tick. */
} own __attribute__((tls_model("initial-exec")));
static pthread_once_t own_once = PTHREAD_ONCE_INIT;

static void
own_reset(void)
{
	own.circuit = NULL;
	own.n = 0;
}

static void
register_fork_handler(void)
{
	IGNORE_RESULT(pthread_atfork(NULL, NULL, own_reset));
}

/* Claims a free private counter. Returns false if probing finds none. */
static bool
own_claim(struct regent_circuit *circuit, unsigned lane, uint64_t key)
{
	unsigned at = report_hash(key) & (RING_PRIVATE_WORDS - 1), tries;

	for (tries = 0; tries < RING_PROBES_MAX; tries++) {
		uint64_t none = 0;

		if (atomic_compare_exchange_strong(&circuit->ring->lanes[lane].private_words[at],
			&none, key | 1)) {
			own.circuit = circuit;
			own.value = key | 1;
			own.lane = lane;
			own.word = at;
			return true;
		}
		at = (at + 1) & (RING_PRIVATE_WORDS - 1);
	}
	return false;
}

/* Counts an admission in the shared lane. If that fails, only the call's end is
 * reported. */
static __attribute__((noinline)) void
count_admitted_slow(struct regent_circuit *circuit, const struct regent_circuit_decision *decision)
{
	unsigned lanes = atomic_load(&circuit->lanes), lane;

	if (lanes == 0)
		return;
	if (own.tick != decision->began)
		own.n = 0;
	own.tick = decision->began;
	lane = current_cpu() % lanes;
	if (++own.n == OWN_AFTER &&
	    own_claim(circuit, lane, report_key(decision->ticket, decision->began, RING_BEGAN, 0)))
		return;
	IGNORE_RESULT(lane_add(&circuit->ring->lanes[lane],
	    report_key(decision->ticket, decision->began, RING_BEGAN, 0)));
}

static inline void
count_admitted(struct regent_circuit *circuit, struct regent_circuit_decision *decision)
{
	uint64_t key;

	decision->began = (uint16_t)(atomic_load_explicit(&circuit->table->head.alive_ns,
					 memory_order_relaxed) >>
		CIRCUIT_TICK_SHIFT &
	    (CIRCUIT_TICKS - 1));
	key = report_key(decision->ticket, decision->began, RING_BEGAN, 0);
	if (own.circuit != circuit || (own.value ^ key) >= RING_COUNT_MAX) {
		count_admitted_slow(circuit, decision);
		return;
	}
	own.value++;
	atomic_store_explicit(&circuit->ring->lanes[own.lane].private_words[own.word], own.value,
	    memory_order_release);
}

/* -- Checking -- */

/* Claims one of this user's probe permits. */
static bool
claim_permit(struct regent_circuit *circuit, unsigned at, unsigned stamp)
{
	circuit_word *word = &circuit->ring->permits[at];
	uint64_t old;
	unsigned tries;

	if (atomic_load(&circuit->lanes) == 0)
		return false;
	old = atomic_load(word);
	for (tries = 0; tries < CLAIM_TRIES; tries++) {
		struct circuit_permit permit = permit_unpack(old);

		if (permit.stamp != stamp || permit.taken >= permit.granted)
			return false;
		permit.taken++;
		if (atomic_compare_exchange_weak(word, &old, permit_pack(permit)))
			return true;
	}
	return false;
}

/* Returns true if the call is in the admitted fraction. */
static bool
is_in_share(struct regent_circuit *circuit, unsigned at, const struct client_slot *slot,
    struct str caller)
{
	uint64_t position = caller.len != 0 ?
	    circuit_sample_by_caller(slot->numbers[CIRCUIT_SEED], caller) :
	    circuit_sample_by_sequence(atomic_fetch_add_explicit(&circuit->ring
								      ->sample_counters[at],
		1, memory_order_relaxed));

	return position < slot->numbers[CIRCUIT_SHARE];
}

static enum regent_circuit_state
public_state(const struct circuit_slot_status *mark)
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

void
client_deny(struct regent_circuit_decision *decision, const char *reason)
{
	decision->allow = false;
	IGNORE_RESULT(snprintf(decision->reason, sizeof(decision->reason), "%s", reason));
}

/* Decides a call for a circuit that is open or half-open. */
static void
check_not_closed(struct regent_circuit *circuit, unsigned at, const struct client_slot *slot,
    struct str caller, struct regent_circuit_decision *decision)
{
	if (decision->mode == REGENT_CIRCUIT_FORCED_OPEN) {
		client_deny(decision, "forced open");
	} else if (slot->numbers[CIRCUIT_SHARE] != 0) {
		if (!is_in_share(circuit, at, slot, caller))
			client_deny(decision, CIRCUIT_SHARE_REASON);
	} else if (slot->numbers[CIRCUIT_PERMITS] != 0 &&
	    claim_permit(circuit, at, slot->mark.stamp)) {
		decision->probe = true;
		decision->ticket |= TICKET_PROBE;
	} else {
		client_deny(decision,
		    decision->state == REGENT_CIRCUIT_OPEN ? "the circuit is open" :
							     "only probes are let through");
	}
}

/* The slow path, for a circuit that is not closed or when a refresh may be due. */
bool
client_check(struct regent_circuit *circuit, struct str caller,
    struct regent_circuit_decision *decision)
{
	int64_t now_ns = client_now_ns();
	struct client_slot slot;
	unsigned at;

	checks_left = CLIENT_CHECKS;
	client_refresh(circuit, now_ns);
	*decision = (struct regent_circuit_decision){ .allow = true };
	if (!client_read_slot(circuit, &at, &slot, NULL))
		return true;
	decision->state = public_state(&slot.mark);
	decision->mode = (enum regent_circuit_mode)slot.mark.mode;
	decision->ticket = ticket_pack(at, slot.mark.stamp, false);
	if (decision->state == REGENT_CIRCUIT_CLOSED)
		return true;
	if (has_expired(circuit, &slot, now_ns)) {
		decision->state = REGENT_CIRCUIT_CLOSED;
		return true;
	}
	check_not_closed(circuit, at, &slot, caller, decision);
	if (!decision->allow)
		decision->retry_after_ms = retry_ms(&slot, now_ns);
	return decision->allow;
}

struct client_view
client_read_view(struct regent_circuit *circuit)
{
	struct client_view view = { .state = REGENT_CIRCUIT_CLOSED,
		.admits_all = true,
		.breaker = client_breaker_defaults };
	int64_t now_ns = client_now_ns();
	struct client_slot slot;
	unsigned at;

	client_refresh(circuit, now_ns);
	if (!client_read_slot(circuit, &at, &slot, NULL))
		return view;
	view.from_agent = client_agent_is_alive(circuit, now_ns);
	view.limit = view.from_agent ? (uint32_t)slot.numbers[CIRCUIT_LIMIT] : 0;
	view.passive = slot.mark.observe || slot.mark.mode == REGENT_CIRCUIT_FORCED_CLOSED;
	view.breaker = (struct client_breaker_settings){
		(uint32_t)slot.numbers[CIRCUIT_TRIP_FAILURES],
		(uint32_t)slot.numbers[CIRCUIT_TRIP_WAIT_MS],
		(uint32_t)slot.numbers[CIRCUIT_TRIP_MAX_WAIT_MS]
	};
	view.ticket = ticket_pack(at, slot.mark.stamp, false) | TICKET_OWN_BREAKER;
	view.mode = (enum regent_circuit_mode)slot.mark.mode;
	view.is_outage = slot.numbers[CIRCUIT_AUDIENCE] == CIRCUIT_FOR_FAILING;
	if (!has_expired(circuit, &slot, now_ns) &&
	    slot.numbers[CIRCUIT_AUDIENCE] != CIRCUIT_FOR_NONE)
		view.state = public_state(&slot.mark);
	view.admits_all = view.state == REGENT_CIRCUIT_CLOSED ||
	    slot.numbers[CIRCUIT_SHARE] == CIRCUIT_ALL;
	return view;
}

void
client_count_decision(struct regent_circuit *circuit, struct regent_circuit_decision *decision)
{
	if ((decision->ticket & TICKET_VALID) == 0)
		return; /* The circuit is unknown. */
	if (decision->allow)
		count_admitted(circuit, decision);
	else
		IGNORE_RESULT(client_push(circuit,
		    report_key(decision->ticket, 0, RING_DENIED, 0)));
}

static __attribute__((noinline)) bool
check_slow(struct regent_circuit *circuit, struct str caller,
    struct regent_circuit_decision *decision)
{
	IGNORE_RESULT(client_check(circuit, caller, decision));
	client_count_decision(circuit, decision);
	return decision->allow;
}

static inline bool
check(struct regent_circuit *circuit, struct str caller, struct regent_circuit_decision *decision)
{
	uint64_t location = atomic_load_explicit(&circuit->location, memory_order_relaxed);
	uint64_t word = atomic_load_explicit(&circuit->table->slots[location >> 16].word,
	    memory_order_relaxed);

	if (__builtin_expect((word & SLOT_CLOSED_MASK) != SLOT_CLOSED_WORD(location & 0xffff) ||
		    checks_left == 0,
		0))
		return check_slow(circuit, caller, decision);
	checks_left--;
	decision->allow = true;
	decision->probe = false;
	decision->state = REGENT_CIRCUIT_CLOSED;
	decision->mode = (enum regent_circuit_mode)SLOT_MODE(word);
	decision->retry_after_ms = 0;
	decision->ticket = ticket_pack((unsigned)(location >> 16), SLOT_STAMP(word), false);
	decision->reason[0] = '\0';
	count_admitted(circuit, decision);
	return true;
}

CLIENT_EXPORT bool
regent_circuit_check(struct regent_circuit *circuit, struct regent_circuit_decision *decision)
{
	return check(circuit, str_from("", 0), decision);
}

CLIENT_EXPORT bool
regent_circuit_check_for(struct regent_circuit *circuit, const char *caller, size_t len,
    struct regent_circuit_decision *decision)
{
	return check(circuit, str_from(caller, len), decision);
}

/* -- Reporting -- */

static enum ring_kind
outcome_kind(unsigned call)
{
	if ((call & REGENT_CALL_NEUTRAL) != 0)
		return RING_NEUTRAL;
	if ((call & REGENT_CALL_REJECTED) != 0)
		return RING_REJECTED;
	if ((call & REGENT_CALL_HEALTH) != 0)
		return RING_HEALTH;
	if ((call & REGENT_CALL_OVERLOAD) != 0)
		return (call & REGENT_CALL_RETRY) != 0 ? RING_RETRY_OVERLOAD : RING_OVERLOAD;
	return (enum ring_kind)(((call & REGENT_CALL_RETRY) != 0 ? RING_RETRY_OK : RING_OK) +
	    (call & (REGENT_CALL_FAILED | REGENT_CALL_SLOW)));
}

CLIENT_EXPORT bool
regent_circuit_report(struct regent_circuit *circuit,
    const struct regent_circuit_decision *decision, unsigned call, int64_t latency_ns)
{
	unsigned latency = latency_ns < 0 ? 0 : latency_bucket((uint64_t)latency_ns) + 1;

	if ((decision->ticket & TICKET_VALID) == 0)
		return false; /* The circuit is unknown. */
	return client_push(circuit,
	    report_key(decision->ticket, decision->began, outcome_kind(call), latency));
}

/* -- Status and lifecycle -- */

CLIENT_EXPORT void
regent_circuit_get_status(struct regent_circuit *circuit, struct regent_circuit_status *ret)
{
	struct regent_circuit_status status = { 0 };
	int64_t now_ns = client_now_ns();
	struct client_slot slot;
	unsigned at;

	client_refresh(circuit, now_ns);
	status.agent_alive = client_agent_is_alive(circuit, now_ns);
	if (client_read_slot(circuit, &at, &slot, status.settings)) {
		status.state = public_state(&slot.mark);
		status.mode = (enum regent_circuit_mode)slot.mark.mode;
		status.generation = slot.numbers[CIRCUIT_GENERATION];
		status.permits = (uint32_t)slot.numbers[CIRCUIT_PERMITS];
		status.retry_after_ms = retry_ms(&slot, now_ns);
		words_load(circuit->table->slots[at].name, CIRCUIT_NAME_SIZE / 8, status.name);
		if (status.state != REGENT_CIRCUIT_CLOSED && has_expired(circuit, &slot, now_ns))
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
regent_circuit_open_local(regent_clock_fn *clock, void *arg, struct regent_circuit **ret)
{
	struct regent_circuit *circuit = mem_zalloc(sizeof(*circuit));
	int e = client_map(circuit);

	if (e != 0) {
		mem_free(circuit);
		return e;
	}
	circuit->clock = clock;
	circuit->clock_arg = arg;
	atomic_store(&circuit->refresh_ns, INT64_MAX); /* It never looks for a table. */
	*ret = circuit;
	return 0;
}

CLIENT_EXPORT int
regent_circuit_open(const char *dir, const char *name, struct regent_circuit **ret)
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
	e = regent_circuit_open_local(NULL, NULL, &circuit);
	if (e != 0)
		return e;
	IGNORE_RESULT(pthread_once(&own_once, register_fork_handler));
	circuit->dir = mem_strdup(dir);
	circuit->name = mem_memdup0(name, len);
	atomic_store(&circuit->refresh_ns, 0);
	client_refresh(circuit, client_now_ns());
	*ret = circuit;
	return 0;
}
