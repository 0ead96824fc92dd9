/* Tracks in-flight calls to detect a service that hangs. Such a service ends no
 * calls, so counting outcomes alone shows nothing. A call therefore counts as
 * slow, once, as soon as it exceeds the time limit.
 *
 * Calls are grouped into cohorts by start tick and generation. When a cohort
 * reaches the limit, its open calls either hang or will never be reported, for
 * example by a client that only polls or was killed. The usual share of
 * unreported calls is learned while the service is healthy, and only an excess
 * above three standard deviations of the binomial distribution counts as hung.
 * Detection is off for a circuit with few samples or with more than half of its
 * calls unreported. Learning pauses at the start of a total hang, which would
 * otherwise outweigh a short history before the circuit can open.
 *
 * A proxy can be silent about a call that the service has answered: Envoy logs it
 * only once its client has taken the response. Each hung call of a proxy's cohort
 * therefore needs a recent report that a call of its age waits for the service.
 *
 * New clients may have appeared while a circuit was open. If a probe succeeds,
 * the unreported probes of its generation therefore update the learned share
 * instead of counting as hung. A late outcome corrects the statistics.
 *
 * The time limit is the circuit's `slow_call_duration`. Without that setting it is twice
 * the longest recent successful call, and at least SLOW_MIN_MS. A call that
 * succeeds after it counted as hung raises the limit only briefly: that suffices
 * if the service stays slow, and a single stall does not hide the next one. */
#include <math.h>
#include <stdlib.h>

#include "agent/breaker/internal.h"
#include "base/limit_events.h"
#include "base/scoped_name.h"

enum {
	COHORTS_MAX = 2048, /* Per circuit. */
	SLOW_MIN_MS = 5000, /* Lower bound of the adaptive time limit. */
	SAMPLES_MIN = 20, /* Samples needed before any call counts as hung. */
	SAMPLES_MAX = 4000, /* The long-term counts are halved above this many samples. */
	RECENT_MAX = 60, /* The recent counts are halved above this many calls. */
	SIGMAS = 3,
	HUNG_COHORT_DIVISOR =
	    8, /* Down-weights unreported calls in a cohort that has hung calls. */
	MAXIMUM_PERIOD_S = 300, /* The duration maxima cover this period and the previous one. */
	LATE_SUCCESS_S = 10, /* A hung call's success applies this much longer than it took. */
	RELIABLE_DIVISOR = 500, /* Reliable callers lose at most one outcome in this many. */
	LEARNING_PAUSE_S = 15, /* Exceeds the controllers' wait for late answers. */
	TRACKER_IDLE_S = 600,
	/* Envoy reports a waiting call every second, and may buffer the report for one more. */
	WAITING_VALID_S = 2,
};

/* The calls that began in one tick under one generation. */
struct cohort {
	unsigned tick;
	uint64_t generation;
	uint32_t began, ended;
	uint32_t hung; /* Open calls that were counted as slow. */
	uint32_t unreported; /* Open calls that were counted as unreported. */
	uint32_t admitted; /* Open calls that were counted as admitted. */
	uint32_t notice_ms; /* The longest of inflight_expect_notice(). */
	uint32_t waiting; /* Open calls that inflight_mark_waiting() has vouched for. */
	bool classified;
};

struct call_tracker { /* The in-flight calls of one circuit. */
	char *key;
	VEC(struct cohort) cohorts;
	uint64_t samples, unreported; /* Long-term counts. */
	/* The recent calls, those of them that were still open at the time
	 * limit, and those counted as hung. */
	uint64_t recent, open, hung;
	bool has_outcomes; /* A caller has reported an outcome. */
	bool last_failed; /* The last outcome was not a success. */
	bool hanging; /* Calls hang, and none has ended since the last success. */
	bool collected; /* A collector counts the calls, including their admission. */
	uint64_t probe_generation; /* The newest generation that admitted only probes. */
	bool probe_succeeded; /* One of those probes succeeded. */
	/* Longest successful call in this period and the previous one. */
	int64_t longest_ns[2];
	int64_t worst_ns[2]; /* Longest reported call with any result, per period. */
	int64_t late_ns, late_until_ns; /* Longest hung call that succeeded, and its expiry. */
	int64_t pause_until_ns; /* End of the learning pause; 0 once a call ends. */
	int64_t longest_since_s, used_s;
	int64_t slow_ms; /* The circuit's setting, or 0. */
};

static void
tracker_free(struct call_tracker *tracker)
{
	vec_fini(&tracker->cohorts);
	mem_free(tracker->key);
	mem_free(tracker);
}

/* Searches from the newest cohort, because most calls are short. */
static struct cohort *
find_cohort(struct call_tracker *tracker, uint64_t generation, unsigned tick)
{
	for (size_t i = tracker->cohorts.n; i-- > 0;) {
		struct cohort *cohort = &tracker->cohorts.items[i];

		if (cohort->tick == tick && cohort->generation == generation)
			return cohort;
	}
	return NULL;
}

static struct cohort *
get_cohort(struct call_tracker *tracker, uint64_t generation, unsigned tick)
{
	struct cohort *cohort = find_cohort(tracker, generation, tick);

	if (cohort != NULL)
		return cohort;
	if (tracker->cohorts.n == COHORTS_MAX) {
		limit_reached(LIMIT_ID_CALL_GROUPS);
		return NULL;
	}
	vec_push(&tracker->cohorts, ((struct cohort){ .tick = tick, .generation = generation }));
	return &vec_last(&tracker->cohorts);
}

/* Returns the circuit's tracker, creating it if necessary, or NULL at the limit. */
static struct call_tracker *
get_tracker(struct breakers *breakers, struct str key)
{
	struct call_tracker *tracker = map_get(&breakers->trackers, key);

	if (tracker != NULL ||
	    namespace_share_acquire(&breakers->tracker_share, scoped_name_namespace(key), 1,
		NULL) != OK)
		return tracker;
	tracker = mem_zalloc(sizeof(*tracker));
	tracker->key = mem_memdup0(key.p, key.len);
	tracker->probe_generation = UINT64_MAX; /* A new circuit is closed in generation 0. */
	(void)map_put(&breakers->trackers, str_from(tracker->key, key.len), tracker);
	return tracker;
}

void
inflight_begin(struct breakers *breakers, struct str key, uint64_t generation, unsigned tick,
    uint32_t n)
{
	struct call_tracker *tracker = get_tracker(breakers, key);
	struct cohort *cohort = tracker == NULL ? NULL : get_cohort(tracker, generation, tick);

	if (cohort != NULL)
		cohort->began += n;
}

void
inflight_count_admitted(struct breakers *breakers, struct str key, uint64_t generation,
    unsigned tick, uint32_t n, int64_t now_s)
{
	struct call_tracker *tracker = map_get(&breakers->trackers, key);
	struct cohort *cohort = tracker == NULL ? NULL : find_cohort(tracker, generation, tick);

	if (cohort == NULL || tracker->collected || tracker->samples < SAMPLES_MIN ||
	    tracker->unreported * RELIABLE_DIVISOR > tracker->samples)
		return;
	cohort->admitted += n;
	concurrency_add_started(breakers, key, n);
	buckets_add_admitted(breakers->buckets, key, generation, n, now_s);
}

void
inflight_expect_notice(struct breakers *breakers, struct str key, uint32_t notice_ms)
{
	struct call_tracker *tracker = map_get(&breakers->trackers, key);
	struct cohort *cohort;

	if (tracker == NULL || tracker->cohorts.n == 0)
		return;
	cohort = &vec_last(&tracker->cohorts);
	cohort->notice_ms = MAX(cohort->notice_ms, notice_ms);
}

/* Returns true if a call of this age can belong to the cohort. */
static bool
has_age(const struct cohort *cohort, int64_t age_ns, int64_t now_ns)
{
	int64_t age = age_ns / (CIRCUIT_TICK_MS * NS_PER_MS);

	return llabs((int64_t)circuit_ticks_since(cohort->tick, now_ns) - age) <= 1;
}

void
inflight_exempt(struct breakers *breakers, struct str key, int64_t age_ns)
{
	struct call_tracker *tracker = map_get(&breakers->trackers, key);
	int64_t now_ns = clock_mono_ns();

	for (size_t i = 0; tracker != NULL && i < tracker->cohorts.n; i++) {
		struct cohort *cohort = &tracker->cohorts.items[i];

		if (has_age(cohort, age_ns, now_ns))
			cohort->notice_ms = INFLIGHT_NO_NOTICE;
	}
}

void
inflight_mark_probing(struct breakers *breakers, struct str key, uint64_t generation)
{
	struct call_tracker *tracker = get_tracker(breakers, key);

	if (tracker == NULL || tracker->probe_generation == generation)
		return;
	tracker->probe_generation = generation;
	tracker->probe_succeeded = false;
}

/* Ends `n` calls of a cohort and returns how many had been counted as hung. */
static uint32_t
cohort_end(struct call_tracker *tracker, struct cohort *cohort, uint32_t n)
{
	uint32_t hung = MIN(n, cohort->hung);
	uint32_t unreported = MIN(n, cohort->unreported);

	tracker->pause_until_ns = 0;
	cohort->ended += n;
	cohort->hung -= hung;
	cohort->unreported -= unreported;
	tracker->unreported -= MIN(tracker->unreported, (uint64_t)unreported);
	return hung;
}

static void
remember_success(struct call_tracker *tracker, int64_t duration_ns, bool hung, int64_t now_ns)
{
	if (!hung) {
		tracker->longest_ns[0] = MAX(tracker->longest_ns[0], duration_ns);
	} else if (duration_ns >= tracker->late_ns) {
		tracker->late_ns = MIN(duration_ns,
		    CIRCUIT_TICKS_MAX * CIRCUIT_TICK_MS * NS_PER_MS);
		tracker->late_until_ns = now_ns + tracker->late_ns + LATE_SUCCESS_S * NS_PER_S;
	}
}

/* Returns the cohort's open calls if it matches `generation`, where 0 matches any. */
static uint32_t
cohort_open_calls(const struct cohort *cohort, uint64_t generation)
{
	return cohort->began > cohort->ended &&
		(generation == 0 || cohort->generation == generation) ?
	    cohort->began - cohort->ended :
	    0;
}

uint64_t
inflight_count(const struct breakers *breakers, struct str key, int64_t age_ns)
{
	const struct call_tracker *tracker = map_get(&breakers->trackers, key);
	int64_t now_ns = clock_mono_ns();
	uint64_t n = 0;

	for (size_t i = 0; tracker != NULL && i < tracker->cohorts.n; i++)
		if (circuit_ticks_since(tracker->cohorts.items[i].tick, now_ns) <=
		    age_ns / (CIRCUIT_TICK_MS * NS_PER_MS))
			n += cohort_open_calls(&tracker->cohorts.items[i], 0);
	return n;
}

/* The order in which an outcome is matched with cohorts. Taking the oldest first
 * would let each outcome stand in for a lost one, so that the losses add up and
 * all seem to hang when the traffic pauses. */
enum match { MATCH_SAME_AGE, MATCH_NEXT_OLDER, MATCH_NEXT_YOUNGER, MATCH__COUNT };

struct matched {
	uint32_t hung;
	uint32_t admitted; /* Other calls that were counted as admitted. */
};

static struct matched
match_calls(struct call_tracker *tracker, uint64_t *generation, uint32_t n, bool succeeded,
    int64_t duration_ns, int64_t body_ns, int64_t now_ns)
{
	int64_t age = (MAX(duration_ns, 0) + body_ns) / (CIRCUIT_TICK_MS * NS_PER_MS);
	uint64_t wanted = *generation;
	struct matched ret = { 0 };

	tracker->worst_ns[0] = MAX(tracker->worst_ns[0], duration_ns);
	tracker->last_failed = !succeeded;
	tracker->hanging = false;
	for (enum match match = duration_ns < 0 ? MATCH_NEXT_OLDER : MATCH_SAME_AGE;
	    match < MATCH__COUNT; match++)
		for (size_t i = 0; i < tracker->cohorts.n && n > 0; i++) {
			struct cohort *cohort =
			    &tracker->cohorts
				 .items[match == MATCH_NEXT_OLDER ? tracker->cohorts.n - 1 - i : i];
			uint32_t open = MIN(cohort_open_calls(cohort, wanted), n);
			uint32_t admitted = MIN(open - MIN(open, cohort->hung), cohort->admitted);
			int64_t older = (int64_t)circuit_ticks_since(cohort->tick, now_ns) - age;

			if (open == 0 || (match == MATCH_SAME_AGE && llabs(older) > 1) ||
			    (match == MATCH_NEXT_OLDER && older < 0))
				continue;
			ret.hung += cohort_end(tracker, cohort, open);
			ret.admitted += admitted;
			cohort->admitted -= admitted;
			tracker->has_outcomes = true;
			tracker->probe_succeeded |= succeeded &&
			    cohort->generation == tracker->probe_generation;
			*generation = cohort->generation;
			n -= open;
		}
	if (succeeded)
		remember_success(tracker, duration_ns, ret.hung != 0, now_ns);
	return ret;
}

uint32_t
inflight_end_by_duration(struct breakers *breakers, struct str key, uint64_t *generation,
    uint32_t n, bool succeeded, int64_t duration_ns, int64_t now_ns)
{
	struct call_tracker *tracker = map_get(&breakers->trackers, key);

	if (tracker == NULL)
		return 0;
	tracker->collected = true;
	return match_calls(tracker, generation, n, succeeded, duration_ns, 0, now_ns).hung;
}

void
inflight_end_outcome(struct breakers *breakers, struct str key, struct outcome *outcome,
    bool succeeded, int64_t duration_ns, int64_t body_ns, int64_t now_ns)
{
	struct call_tracker *tracker = map_get(&breakers->trackers, key);
	struct matched matched;

	if (tracker == NULL)
		return;
	matched = match_calls(tracker, &outcome->generation, outcome->count, succeeded, duration_ns,
	    body_ns, now_ns);
	outcome->hung = matched.hung;
	outcome->admitted = matched.admitted;
}

bool
inflight_callers_report(const struct breakers *breakers, struct str key)
{
	const struct call_tracker *tracker = map_get(&breakers->trackers, key);

	/* In an outage, an agent gets a turn to probe only if it reports demand. Its callers
	 * have no outcomes until then, so only known pollers are left out. */
	if (local_trip_has_schedule(breakers, key))
		return tracker == NULL || tracker->has_outcomes || tracker->samples < SAMPLES_MIN;
	return tracker != NULL && tracker->has_outcomes &&
	    (tracker->samples < SAMPLES_MIN || 2 * tracker->unreported <= tracker->samples);
}

int64_t
inflight_max_duration_ns(const struct breakers *breakers, struct str key)
{
	const struct call_tracker *tracker = map_get(&breakers->trackers, key);

	return tracker == NULL ? 0 : MAX(tracker->worst_ns[0], tracker->worst_ns[1]);
}

bool
inflight_is_hanging(const struct breakers *breakers, struct str key)
{
	const struct call_tracker *tracker = map_get(&breakers->trackers, key);

	return tracker != NULL && tracker->hanging;
}

/* -- Hang detection --------------------------------------------------------- */

static int64_t
time_limit_ns(const struct call_tracker *tracker)
{
	int64_t longest = MAX(tracker->late_ns,
	    MAX(tracker->longest_ns[0], tracker->longest_ns[1]));

	if (tracker->slow_ms != 0)
		return tracker->slow_ms * NS_PER_MS;
	return MAX(2 * longest, SLOW_MIN_MS * NS_PER_MS);
}

/* Returns the age at which a cohort is classified. */
static int64_t
cohort_limit_ns(const struct call_tracker *tracker, const struct cohort *cohort)
{
	if (cohort->notice_ms == INFLIGHT_NO_NOTICE)
		return time_limit_ns(tracker);
	return MAX(time_limit_ns(tracker), cohort->notice_ms * NS_PER_MS);
}

void
inflight_mark_waiting(struct breakers *breakers, struct str key, int64_t age_ns, int64_t now_ns)
{
	struct call_tracker *tracker = map_get(&breakers->trackers, key);

	for (size_t i = 0; tracker != NULL && i < tracker->cohorts.n; i++) {
		struct cohort *cohort = &tracker->cohorts.items[i];

		if (cohort->classified || !has_age(cohort, age_ns, now_ns))
			continue;
		/* An earlier report says nothing of a call that the service has answered since. */
		if (age_ns + WAITING_VALID_S * NS_PER_S < cohort_limit_ns(tracker, cohort))
			continue;
		/* One report vouches for one call, or a single slow call would make all the unread
		 * responses of its age count as hung. */
		if (cohort->waiting < cohort_open_calls(cohort, 0)) {
			cohort->waiting++;
			return;
		}
	}
}

int64_t
inflight_slow_ns(const struct breakers *breakers, struct str key)
{
	const struct call_tracker *tracker = map_get(&breakers->trackers, key);

	return tracker == NULL || tracker->slow_ms == 0 ? INT64_MAX : tracker->slow_ms * NS_PER_MS;
}

/* Returns how many recent open calls exceed the expected number of unreported
 * ones and have not been counted as hung yet. */
static uint64_t
excess_open_calls(const struct call_tracker *tracker)
{
	double rate = (double)tracker->unreported / (double)tracker->samples;
	double n = (double)tracker->recent,
	       excess = (double)tracker->open - n * rate - SIGMAS * sqrt(n * rate * (1 - rate));

	return excess > (double)tracker->hung ? (uint64_t)excess - tracker->hung : 0;
}

/* Returns true if no call of a later cohort has ended. */
static bool
is_silent_after(const struct call_tracker *tracker, const struct cohort *cohort)
{
	while (++cohort < tracker->cohorts.items + tracker->cohorts.n)
		if (cohort->ended != 0)
			return false;
	return true;
}

/* Returns for how many of a cohort's open calls the silence can be blamed on the service. */
static uint32_t
blamable_calls(const struct call_tracker *tracker, const struct cohort *cohort)
{
	uint32_t open = cohort_open_calls(cohort, 0);
	bool is_proxied = cohort->notice_ms != 0;

	if (cohort->notice_ms == INFLIGHT_NO_NOTICE)
		return 0;
	/* A collector reads only counters, and cannot report that one call waits. */
	if (!is_proxied || tracker->collected)
		return open;
	return MIN(open, cohort->waiting);
}

/* Classifies a cohort's open calls as hung or unreported. */
static void
cohort_classify(struct call_tracker *tracker, struct cohort *cohort, int64_t now_ns)
{
	uint32_t open = cohort_open_calls(cohort, 0), blamable = blamable_calls(tracker, cohort);
	bool from_pollers = tracker->probe_succeeded &&
	    cohort->generation == tracker->probe_generation;
	uint32_t hung = 0, unreported;

	/* Calls that ended are valid samples even if others in the cohort hang. */
	tracker->samples += cohort->began - open;
	tracker->recent += cohort->began;
	tracker->open += open;
	if (!from_pollers && tracker->samples >= SAMPLES_MIN &&
	    2 * tracker->unreported <= tracker->samples)
		hung = (uint32_t)MIN(excess_open_calls(tracker), (uint64_t)blamable);
	tracker->hung += hung;
	if (tracker->recent > RECENT_MAX) {
		tracker->recent /= 2;
		tracker->open /= 2;
		tracker->hung /= 2;
	}

	cohort->classified = true;
	cohort->hung = hung;
	unreported = hung == 0 ? open : open / HUNG_COHORT_DIVISOR;
	if (hung != 0 && tracker->pause_until_ns == 0 && is_silent_after(tracker, cohort)) {
		tracker->pause_until_ns = now_ns + LEARNING_PAUSE_S * NS_PER_S;
		/* After a failure the circuit may be open, with only pollers admitted. */
		tracker->hanging = !tracker->last_failed;
	}
	if (now_ns < tracker->pause_until_ns && !from_pollers)
		unreported = 0;
	cohort->unreported = unreported;
	tracker->samples += unreported;
	tracker->unreported += unreported;
	if (tracker->samples > SAMPLES_MAX) {
		tracker->samples /= 2;
		tracker->unreported /= 2;
	}
}

/* Counts a classified cohort's hung calls. Only some may have counted as admitted. */
static void
count_hung(struct buckets *buckets, struct str key, struct cohort *cohort, int64_t now_s)
{
	uint32_t counted = MIN(cohort->hung, cohort->admitted);

	if (counted != 0)
		buckets_add_hung(buckets, key, cohort->generation, counted, true, now_s);
	if (cohort->hung > counted)
		buckets_add_hung(buckets, key, cohort->generation, cohort->hung - counted, false,
		    now_s);
	cohort->admitted -= MIN(counted, cohort->admitted);
}

static void
detect_hung_calls(struct breakers *breakers, struct call_tracker *tracker, int64_t now_ns,
    int64_t now_s)
{
	struct str key = str_from_c(tracker->key);
	size_t i, n = 0;

	for (i = 0; i < tracker->cohorts.n; i++) {
		struct cohort *cohort = &tracker->cohorts.items[i];
		unsigned since = circuit_ticks_since(cohort->tick, now_ns);
		bool expired = since >= CIRCUIT_TICKS_MAX - 10;
		int64_t limit_ns = cohort_limit_ns(tracker, cohort);

		if (!cohort->classified &&
		    (expired || (int64_t)since * CIRCUIT_TICK_MS * NS_PER_MS > limit_ns)) {
			cohort_classify(tracker, cohort, now_ns);
			count_hung(breakers->buckets, key, cohort, now_s);
		}
		if (expired && cohort->began > cohort->ended && cohort->hung != 0)
			buckets_add_abandoned(breakers->buckets, key, cohort->generation,
			    cohort->hung, now_s);
		if (!expired && (!cohort->classified || cohort->began > cohort->ended))
			tracker->cohorts.items[n++] = *cohort;
	}
	tracker->cohorts.n = n;
}

void
inflight_poll(struct breakers *breakers, int64_t now_ns, int64_t now_s)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&breakers->trackers, &i)) != NULL) {
		struct call_tracker *tracker = e->data;
		const struct row_circuit *row = state_cache_circuit(breakers->cache, e->key);

		if (tracker->cohorts.n != 0)
			tracker->used_s = now_ns / NS_PER_S;
		if (!row->known || tracker->used_s + TRACKER_IDLE_S < now_ns / NS_PER_S) {
			namespace_share_release(&breakers->tracker_share,
			    scoped_name_namespace(e->key), 1);
			(void)map_delete(&breakers->trackers, e->key);
			tracker_free(tracker);
			continue;
		}
		if (tracker->longest_since_s + MAXIMUM_PERIOD_S < now_ns / NS_PER_S) {
			tracker->longest_ns[1] = tracker->longest_ns[0];
			tracker->longest_ns[0] = 0;
			tracker->worst_ns[1] = tracker->worst_ns[0];
			tracker->worst_ns[0] = 0;
			tracker->longest_since_s = now_ns / NS_PER_S;
		}
		if (now_ns >= tracker->late_until_ns)
			tracker->late_ns = 0;
		tracker->slow_ms = local_slow_ms(breakers, e->key);
		detect_hung_calls(breakers, tracker, now_ns, now_s);
	}
}

void
inflight_init(struct breakers *breakers)
{
	breakers->tracker_share = (struct namespace_share){ "circuits with calls in progress",
		BUCKETS_KEYS_MAX,
		input_status_share_observer(agent_state_inputs(breakers->state)) };
}

void
inflight_fini(struct breakers *breakers)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&breakers->trackers, &i)) != NULL)
		tracker_free(e->data);
	map_fini(&breakers->trackers);
	breakers->trackers = (struct map){ 0 };
	namespace_share_clear(&breakers->tracker_share);
}
