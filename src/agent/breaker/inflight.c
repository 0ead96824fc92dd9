/* Calls under way. A service that hangs ends no call, and who counts only those
 * that ended sees nothing: so a call counts as slow as soon as it has lasted too
 * long, once, and not when it ends.
 *
 * Calls are counted by the tick in which they were let through and by the word of
 * the circuit then. When a tick is as old as a call may last, what has not ended
 * of it hangs; or else nobody ever says how it ended: an application that does
 * not report, a program that only looks at the circuit, one that was killed. How
 * many of a circuit's calls are of that kind is seen while all is well, and as
 * many are expected. A circuit of which more than half end unheard is not judged
 * by this at all, nor one of which little is known. While a circuit was open other
 * callers may have come: where a probe went well the silent ones do not hang, and say
 * how many of now are of that kind. Whoever speaks after all is taken back.
 *
 * How long a call may last is the circuit's `slow_ms`; where it has none, twice as
 * long as any lasted that went well lately, and never under SLOW_MIN_MS. */
#include <math.h>
#include <stdlib.h>

#include "agent/breaker/internal.h"

enum {
	CELLS_MAX = 2048, /* ticks and words, of one circuit and way */
	SLOW_MIN_MS = 5000, /* where nobody says what is slow */
	KNOWN_MIN = 20, /* calls, before anything hangs */
	KNOWN_MAX = 4000, /* calls that the past is remembered by */
	RECENT = 60, /* calls; of more the older half is forgotten */
	SIGMAS = 3,
	DOUBT = 8, /* silent calls of a tick that hangs count so much less in it */
	LONGEST_S = 300, /* the longest call of this time and the one before */
	FLIGHT_IDLE_S = 600,
};

/* Calls of one tick and word. */
struct cell {
	unsigned tick;
	uint64_t generation;
	uint32_t began, ended;
	uint32_t late; /* counted as slow, and not ended yet */
	uint32_t silent; /* counted as unheard, and not ended yet */
	bool judged;
};

struct flight { /* the calls of one circuit */
	char *key;
	VEC(struct cell) cells;
	uint64_t known, unheard; /* of the past */
	/* The newest calls, how many of them have not ended, and of these those
	 * that were counted as late. */
	uint64_t recent, open, late;
	bool heard; /* somebody said how such a call ended */
	uint64_t probes; /* the newest word that let only probes through */
	bool probed; /* one of them went well */
	int64_t longest_ns[2]; /* that went well; [1] is of the time before */
	int64_t worst_ns[2]; /* however it ended, as its caller said */
	int64_t longest_since_s, used_s;
	int64_t slow_ms; /* as set; 0 = it is not */
};

static void
flight_free(struct flight *flight)
{
	vec_fini(&flight->cells);
	mem_free(flight->key);
	mem_free(flight);
}

/* Newest first: most calls are short. */
static struct cell *
find_cell(struct flight *flight, uint64_t generation, unsigned tick)
{
	for (size_t i = flight->cells.n; i-- > 0;) {
		struct cell *cell = &flight->cells.items[i];

		if (cell->tick == tick && cell->generation == generation)
			return cell;
	}
	return NULL;
}

static struct cell *
cell_of(struct flight *flight, uint64_t generation, unsigned tick)
{
	struct cell *cell = find_cell(flight, generation, tick);

	if (cell != NULL || flight->cells.n == CELLS_MAX)
		return cell;
	vec_push(&flight->cells,
	    ((struct cell){ .tick = tick, .generation = generation }));
	return &vec_last(&flight->cells);
}

/* Made where it is missing; NULL where there is no room. */
static struct flight *
flight_of(struct breakers *breakers, struct str key, enum inflight_source way)
{
	struct flight *flight = map_get(&breakers->trackers[way], key);

	if (flight != NULL || breakers->trackers[way].n >= BUCKETS_KEYS_MAX)
		return flight;
	flight = mem_zalloc(sizeof(*flight));
	flight->key = mem_memdup0(key.p, key.len);
	IGNORE_RESULT(map_put(&breakers->trackers[way],
	    str_from(flight->key, key.len), flight));
	return flight;
}

void
inflight_begin(struct breakers *breakers, struct str key, enum inflight_source way,
    uint64_t generation, unsigned tick, uint32_t n)
{
	struct flight *flight = flight_of(breakers, key, way);
	struct cell *cell = flight == NULL ? NULL :
	    cell_of(flight, generation, tick);

	if (cell != NULL)
		cell->began += n;
}

void
inflight_mark_probing(struct breakers *breakers, struct str key,
    uint64_t generation)
{
	struct flight *flight = flight_of(breakers, key, INFLIGHT_API);

	if (flight == NULL || flight->probes == generation)
		return;
	flight->probes = generation;
	flight->probed = false;
}

/* Calls of a cell ended: how many of them were late? */
static uint32_t
cell_end(struct flight *flight, struct cell *cell, uint32_t n)
{
	uint32_t late = MIN(n, cell->late);
	uint32_t silent = MIN(n - late, cell->silent);

	cell->ended += n;
	cell->late -= late;
	cell->silent -= silent;
	flight->unheard -= MIN(flight->unheard, (uint64_t)silent);
	return late;
}

static void
remember_longest(struct flight *flight, int64_t took_ns)
{
	flight->longest_ns[0] = MAX(flight->longest_ns[0], took_ns);
}

uint32_t
inflight_end(struct breakers *breakers, struct str key, uint64_t generation,
    unsigned tick, uint32_t n, bool well, int64_t now_ns)
{
	/* Its beginning may lie in a word that was looked at before: it comes,
	 * for the very first calls, too. */
	struct flight *flight = flight_of(breakers, key, INFLIGHT_SHM);
	struct cell *cell;
	uint32_t late;

	if (flight == NULL)
		return 0;
	cell = cell_of(flight, generation, tick);
	late = cell == NULL ? 0 : cell_end(flight, cell, n);
	if (well && late == 0)
		remember_longest(flight, circuit_ticks_since(tick, now_ns) *
		    CIRCUIT_TICK_MS * NS_PER_MS);
	return late;
}

/* Calls of this cell that may be those which are reported now. */
static uint32_t
cell_open(const struct cell *cell, uint64_t generation)
{
	return cell->began > cell->ended && (generation == 0 ||
	    cell->generation == generation) ? cell->began - cell->ended : 0;
}

uint32_t
inflight_end_by_duration(struct breakers *breakers, struct str key,
    uint64_t *generation, uint32_t n, bool well, int64_t took_ns,
    int64_t now_ns)
{
	struct flight *flight = map_get(&breakers->trackers[INFLIGHT_API], key);
	int64_t age = MAX(took_ns, 0) / (CIRCUIT_TICK_MS * NS_PER_MS);
	uint64_t wanted = *generation;
	uint32_t late = 0;

	if (flight == NULL)
		return 0;
	flight->worst_ns[0] = MAX(flight->worst_ns[0], took_ns);
	/* First those that began when they should have, then the oldest. */
	for (int any = took_ns < 0; any < 2; any++)
		for (size_t i = 0; i < flight->cells.n && n > 0; i++) {
			struct cell *cell = &flight->cells.items[i];
			uint32_t open = MIN(cell_open(cell, wanted), n);

			if (open == 0 || (!any && llabs(age - (int64_t)
			    circuit_ticks_since(cell->tick, now_ns)) > 1))
				continue;
			late += cell_end(flight, cell, open);
			flight->heard = true;
			flight->probed |= well &&
			    cell->generation == flight->probes;
			*generation = cell->generation;
			n -= open;
		}
	if (well && late == 0)
		remember_longest(flight, took_ns);
	return late;
}

bool
inflight_callers_report(const struct breakers *breakers, struct str key)
{
	const struct flight *flight = map_get(&breakers->trackers[INFLIGHT_API],
	    key);

	return flight != NULL && flight->heard &&
	    (flight->known < KNOWN_MIN || 2 * flight->unheard <= flight->known);
}

int64_t
inflight_max_duration_ns(const struct breakers *breakers, struct str key)
{
	const struct flight *flight = map_get(&breakers->trackers[INFLIGHT_API],
	    key);

	return flight == NULL ? 0 : MAX(flight->worst_ns[0],
	    flight->worst_ns[1]);
}

/* -- what hangs ----------------------------------------------------------- */

static int64_t
slow_ns_of(const struct breakers *breakers, struct str key)
{
	int64_t longest = 0;

	for (size_t way = 0; way < INFLIGHT_SOURCE__COUNT; way++) {
		const struct flight *flight = map_get(&breakers->trackers[way],
		    key);

		if (flight == NULL)
			continue;
		if (flight->slow_ms != 0)
			return flight->slow_ms * NS_PER_MS;
		longest = MAX(longest,
		    MAX(flight->longest_ns[0], flight->longest_ns[1]));
	}
	return MAX(2 * longest, SLOW_MIN_MS * NS_PER_MS);
}

int64_t
inflight_slow_ns(const struct breakers *breakers, struct str key)
{
	const struct flight *told = map_get(&breakers->trackers[INFLIGHT_SHM], key);
	const struct flight *asked = map_get(&breakers->trackers[INFLIGHT_API],
	    key);
	int64_t ms = told != NULL ? told->slow_ms : asked != NULL ?
	    asked->slow_ms : 0;

	return ms == 0 ? INT64_MAX : ms * NS_PER_MS;
}

/* How many of the newest calls hang, more than chance makes of those that are never
 * heard of, and were not counted yet. */
static uint64_t
hanging(const struct flight *flight)
{
	double unheard = (double)flight->unheard / (double)flight->known;
	double n = (double)flight->recent, more = (double)flight->open -
	    n * unheard - SIGMAS * sqrt(n * unheard * (1 - unheard));

	return more > (double)flight->late ? (uint64_t)more - flight->late : 0;
}

/* How many of the tick's calls hang; the others that have not ended are those of
 * which nobody will say it. */
static uint32_t
cell_judge(struct flight *flight, struct cell *cell)
{
	uint32_t open = cell->began > cell->ended ? cell->began -
	    cell->ended : 0;
	bool looked = flight->probed && cell->generation == flight->probes;
	uint32_t late = 0, silent;

	/* Who said how a call ended is known, whatever hangs beside it. */
	flight->known += cell->began - open;
	flight->recent += cell->began;
	flight->open += open;
	if (!looked && flight->known >= KNOWN_MIN &&
	    2 * flight->unheard <= flight->known)
		late = (uint32_t)MIN(hanging(flight), (uint64_t)open);
	flight->late += late;
	if (flight->recent > RECENT) {
		flight->recent /= 2;
		flight->open /= 2;
		flight->late /= 2;
	}

	cell->judged = true;
	cell->late = late;
	silent = late == 0 ? open : open / DOUBT;
	cell->silent = silent;
	flight->known += silent;
	flight->unheard += silent;
	if (flight->known > KNOWN_MAX) {
		flight->known /= 2;
		flight->unheard /= 2;
	}
	return late;
}

static void
flight_judge(struct breakers *breakers, struct flight *flight,
    enum inflight_source way, int64_t now_ns, int64_t now_s)
{
	struct str key = str_from_c(flight->key);
	int64_t slow_ns = slow_ns_of(breakers, key);
	bool told = way == INFLIGHT_SHM;
	size_t i, n = 0;

	for (i = 0; i < flight->cells.n; i++) {
		struct cell *cell = &flight->cells.items[i];
		unsigned since = circuit_ticks_since(cell->tick, now_ns);
		bool over = since >= CIRCUIT_TICKS_MAX - 10;
		uint32_t late;

		if (!cell->judged && (over || (int64_t)since *
		    CIRCUIT_TICK_MS * NS_PER_MS > slow_ns)) {
			late = cell_judge(flight, cell);
			if (late != 0)
				buckets_add_hung(breakers->buckets, key,
				    cell->generation, late, told, now_s);
		}
		if (over && cell->began > cell->ended &&
		    (told || cell->late != 0))
			buckets_add_abandoned(breakers->buckets, key,
			    cell->generation,
			    told ? cell->began - cell->ended : cell->late,
			    now_s);
		if (!over && (!cell->judged || cell->began > cell->ended))
			flight->cells.items[n++] = *cell;
	}
	flight->cells.n = n;
}

static void
flight_settings(const struct breakers *breakers, struct flight *flight,
    const struct row_circuit *row)
{
	const struct compiled_bundle *policy =
	    bundle_cache_current(breakers->bundles);
	struct breaker_settings settings;

	pipeline_breaker_settings(policy == NULL ? NULL : policy->policy,
	    str_from_c(flight->key), row->spec.raw, &settings);
	flight->slow_ms = settings.slow_ms;
}

void
inflight_poll(struct breakers *breakers, int64_t now_ns, int64_t now_s)
{
	for (enum inflight_source way = 0; way < INFLIGHT_SOURCE__COUNT; way++) {
		struct map_entry *e;
		size_t i = 0;

		while ((e = map_next(&breakers->trackers[way], &i)) != NULL) {
			struct flight *flight = e->data;
			const struct row_circuit *row =
			    state_cache_circuit(breakers->cache, e->key);

			if (flight->cells.n != 0)
				flight->used_s = now_ns / NS_PER_S;
			if (!row->known || flight->used_s +
			    FLIGHT_IDLE_S < now_ns / NS_PER_S) {
				IGNORE_RESULT(map_delete(&breakers->trackers[way],
				    e->key));
				flight_free(flight);
				continue;
			}
			if (flight->longest_since_s + LONGEST_S <
			    now_ns / NS_PER_S) {
				flight->longest_ns[1] = flight->longest_ns[0];
				flight->longest_ns[0] = 0;
				flight->worst_ns[1] = flight->worst_ns[0];
				flight->worst_ns[0] = 0;
				flight->longest_since_s = now_ns / NS_PER_S;
			}
			flight_settings(breakers, flight, row);
			flight_judge(breakers, flight, way, now_ns, now_s);
		}
	}
}

void
inflight_fini(struct breakers *breakers)
{
	for (size_t way = 0; way < INFLIGHT_SOURCE__COUNT; way++) {
		struct map_entry *e;
		size_t i = 0;

		while ((e = map_next(&breakers->trackers[way], &i)) != NULL)
			flight_free(e->data);
		map_fini(&breakers->trackers[way]);
		breakers->trackers[way] = (struct map){ 0 };
	}
}
