/* The meter of one replica, and the load of a target. cpu_meter.h has an example. */
#include "metrics/replica/cpu_meter.h"

#include <math.h>
#include <stdlib.h>

enum {
	SURGE_READINGS = 2,
	/* A shorter period could be the idle time before a balancer finds a new replica. */
	USUAL_MIN_S = 30,
	/* The usual values outlast a surge for this long, so that they still serve a second
	 * doubling after a start-up of four minutes. */
	USUAL_AGE_MAX_S = 360,
	INTERVAL_MAX_S = 5, /* A longer interval does not describe the last seconds. */
	/* About one packet. If an idle replica's CPU were divided by fewer bytes, the DNS query of
	 * a job would explain any use. */
	USUAL_BYTES_PER_S_MIN = 100,
};
/* The scheduler grants a quota every 100 ms, so a shorter interval has an error of over a fifth. */
#define INTERVAL_MIN_S 0.5
#define FULL_SHARE 0.9 /* Of the request. Two seconds at the limit measure at least 95%. */
/* Of the request. A meter does not know the containers, and the sidecars of a full one may request
 * twice as much as it does. */
#define BUSY_SHARE (FULL_SHARE / 3)
#define EXPLAINED_SHARE 0.9 /* Of the CPU in use. Overload itself costs some. */
#define RISE_FACTOR 1.25 /* Of the usual traffic. A smaller rise would count as ended at once. */
#define FULL_REPLICAS_SHARE 0.75 /* With fewer, the load is uneven rather than too high. */
/* Of the ready replicas. After one doubling, those from before the surge are half, less any that
 * have failed. After a second one they are too few, so a surge cannot feed itself. */
#define WITNESSES_SHARE 0.4
#define AMOUNT_MAX 1e15 /* Of an encoded number. */

/* Quantiles */

static int
compare_doubles(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

/* Sorts the `n` values, of which there must be one, and returns the one at the rank `share`. */
static double
quantile(double *values, size_t n, double share)
{
	qsort(values, n, sizeof(*values), compare_doubles);
	return values[(size_t)(share * (double)(n - 1))];
}

/* One replica */

static bool
is_full(const struct replica_cpu *r)
{
	return r->cores >= FULL_SHARE * (r->request - r->unused);
}

static bool
has_usual_load(const struct replica_cpu *r)
{
	return r->usual_age_s > 0;
}

static double
traffic_factor(const struct replica_cpu *r, double bytes_per_s)
{
	return bytes_per_s / fmax(r->usual_bytes_per_s, USUAL_BYTES_PER_S_MIN);
}

static double
mean_cores(const struct cpu_interval *intervals, unsigned n)
{
	double used_s = 0, length_s = 0;

	for (unsigned i = 0; i < n; i++) {
		used_s += (double)intervals[i].cores * intervals[i].length_s;
		length_s += intervals[i].length_s;
	}
	return n == 0 ? 0 : used_s / length_s;
}

static double
usual_age_s(const struct cpu_meter *m)
{
	return m->n_usual == 0 ? 0 : m->last.time_s - m->usual[m->n_usual - 1].start_s;
}

/* Returns the median CPU and the median bytes of `n` intervals, of which there must be one. A job
 * or a download of a few seconds does not move a median. */
static struct cpu_interval
median_interval(const struct cpu_interval *intervals, unsigned n)
{
	double cores[CPU_USUAL_READINGS], bytes[CPU_USUAL_READINGS];

	for (unsigned i = 0; i < n; i++) {
		cores[i] = intervals[i].cores;
		bytes[i] = intervals[i].bytes_per_s;
	}
	return (struct cpu_interval){ .cores = (float)quantile(cores, n, 0.5),
		.bytes_per_s = (float)quantile(bytes, n, 0.5) };
}

static bool
knows_usual_load(const struct cpu_meter *m)
{
	double length_s = 0;

	for (unsigned i = 0; i < m->n_usual; i++)
		length_s += m->usual[i].length_s;
	return length_s >= USUAL_MIN_S;
}

static struct replica_cpu
read_replica(const struct cpu_meter *m)
{
	struct replica_cpu r = { .cores = 0 };
	struct cpu_interval usual, recent;

	if (m->n_recent < SURGE_READINGS)
		return r;
	r.cores = mean_cores(m->recent, SURGE_READINGS);
	r.bytes_per_s = ((double)m->recent[0].bytes_per_s + m->recent[1].bytes_per_s) / 2;
	if (!knows_usual_load(m))
		return r;
	usual = median_interval(m->usual, m->n_usual);
	r.usual_cores = usual.cores;
	r.usual_bytes_per_s = usual.bytes_per_s;
	r.usual_age_s = usual_age_s(m);
	/* A doubling also doubles the CPU that replicas use when idle. After a burst, that would
	 * look like more load, but the traffic does not explain it. */
	recent = median_interval(m->recent, m->n_recent);
	r.recent_cores = fmin(recent.cores, traffic_factor(&r, recent.bytes_per_s) * r.usual_cores);
	return r;
}

/* Returns true if the traffic of each of the last two seconds has risen beyond chance. Only the
 * start of a surge must pass this test: after a doubling, the rise per replica is half as large. */
static bool
has_traffic_risen(const struct cpu_meter *m, const struct replica_cpu *r)
{
	double now = fmin(m->recent[0].bytes_per_s, m->recent[1].bytes_per_s);
	double usual[CPU_USUAL_READINGS], spread;

	for (unsigned i = 0; i < m->n_usual; i++)
		usual[i] = m->usual[i].bytes_per_s;
	/* The interquartile range ignores a poll that comes every five seconds. Twice that range is
	 * 2.7 standard deviations, which a few calls per second sustain about once an hour. */
	spread = quantile(usual, m->n_usual, 0.75) - quantile(usual, m->n_usual, 0.25);
	return traffic_factor(r, now) >= RISE_FACTOR && now > r->usual_bytes_per_s + 2 * spread;
}

/* Follows a full replica if its traffic has risen. A new one has no usual traffic, but the second
 * doubling needs to know that it is full too. */
static void
follow_full_replica(struct cpu_meter *m)
{
	struct replica_cpu r = read_replica(m);

	if (has_usual_load(&r) && !has_traffic_risen(m, &r))
		return;
	m->follow_until_s = m->last.time_s + CPU_FOLLOW_S;
	m->has_risen = has_usual_load(&r);
}

/* Follows a replica below its request, whose busiest container may be full. Its rise may also be
 * ordinary growth or chance, so it keeps learning its usual load, and must pass the test again once
 * it is full. */
static void
follow_busy_replica(struct cpu_meter *m, double request)
{
	struct replica_cpu r = read_replica(m);

	if (r.cores >= BUSY_SHARE * request && has_usual_load(&r) && has_traffic_risen(m, &r))
		m->busy_until_s = m->last.time_s + CPU_FOLLOW_S;
}

static bool
is_busy(const struct cpu_meter *m)
{
	return !m->is_full && m->last.time_s < m->busy_until_s;
}

static void
push_interval(struct cpu_interval *list, unsigned *n, unsigned n_max, struct cpu_interval newest)
{
	*n = MIN(*n + 1, n_max);
	memmove(list + 1, list, (*n - 1) * sizeof(*list));
	list[0] = newest;
}

void
cpu_meter_add(struct cpu_meter *m, const struct cpu_counters *now, double request)
{
	double length_s = now->time_s - m->last.time_s, used_s = now->used_s - m->last.used_s;
	double bytes = now->received_bytes - m->last.received_bytes;
	struct cpu_interval interval;
	bool can_surge;

	if (!m->has_reading || length_s < 0 || used_s < 0 || bytes < 0) {
		*m = (struct cpu_meter){ .has_reading = true,
			.last = *now,
			.follow_until_s = now->time_s,
			.busy_until_s = now->time_s };
		return;
	}
	if (length_s < INTERVAL_MIN_S)
		return;
	interval = (struct cpu_interval){ m->last.time_s, (float)length_s,
		(float)fmin(used_s / length_s, AMOUNT_MAX),
		(float)fmin(bytes / length_s, AMOUNT_MAX) };
	m->last = *now;
	if (length_s > INTERVAL_MAX_S) {
		m->n_recent = 0;
		m->is_full = false;
		return;
	}
	push_interval(m->recent, &m->n_recent, CPU_RECENT_READINGS, interval);
	m->is_full = m->n_recent >= SURGE_READINGS &&
	    mean_cores(m->recent, SURGE_READINGS) >= FULL_SHARE * request;
	can_surge = m->is_full && usual_age_s(m) <= USUAL_AGE_MAX_S;
	m->has_risen &= now->time_s < m->follow_until_s;
	if (can_surge)
		follow_full_replica(m);
	else if (!m->is_full)
		follow_busy_replica(m, request);
	if (!can_surge || !m->has_risen)
		push_interval(m->usual, &m->n_usual, CPU_USUAL_READINGS, interval);
}

bool
cpu_meter_is_followed(const struct cpu_meter *m)
{
	return m->n_recent >= SURGE_READINGS && (m->last.time_s < m->follow_until_s || is_busy(m));
}

struct replica_cpu
cpu_meter_read(const struct cpu_meter *m)
{
	struct replica_cpu r = read_replica(m);

	/* A replica that is followed only for being new has not passed the test against chance. */
	return m->has_risen || is_busy(m) ?
	    r :
	    (struct replica_cpu){ .cores = r.cores, .bytes_per_s = r.bytes_per_s };
}

bool
cpu_meter_is_urgent(const struct cpu_meter *m)
{
	struct replica_cpu r = cpu_meter_read(m);

	return (m->is_full || is_busy(m)) && has_usual_load(&r) &&
	    traffic_factor(&r, r.bytes_per_s) >= RISE_FACTOR;
}

void
replica_cpu_note_sidecars(struct replica_cpu *r, struct sidecar_cpu sidecars, bool only_busiest)
{
	if (!only_busiest) {
		r->unused = fmax(sidecars.request - sidecars.cores, 0);
		return;
	}
	r->request -= sidecars.request;
	r->cores = fmax(r->cores - sidecars.cores, 0);
	r->recent_cores = fmax(r->recent_cores - sidecars.cores, 0);
	r->usual_cores = fmax(r->usual_cores - sidecars.cores, 0);
}

/* Encoding */

/* The members of the encoded array, in whole units. */
static const struct {
	size_t offset;
	double unit;
} encoded[] = {
	{ offsetof(struct replica_cpu, cores), 1 / CPU_LOAD_PER_CORE },
	{ offsetof(struct replica_cpu, bytes_per_s), 1 },
	{ offsetof(struct replica_cpu, recent_cores), 1 / CPU_LOAD_PER_CORE },
	{ offsetof(struct replica_cpu, usual_cores), 1 / CPU_LOAD_PER_CORE },
	{ offsetof(struct replica_cpu, usual_bytes_per_s), 1 },
	{ offsetof(struct replica_cpu, usual_age_s), 1 },
};

static double
member(const struct replica_cpu *r, size_t offset)
{
	return *(const double *)(const void *)((const char *)r + offset);
}

static uint64_t
whole(double amount)
{
	return (uint64_t)fmin(fmax(round(amount), 0), AMOUNT_MAX);
}

struct value
replica_cpu_to_value(struct arena *arena, const struct replica_cpu *r)
{
	struct value *items = arena_array(arena, ARRAY_LEN(encoded), sizeof(*items));

	for (size_t i = 0; i < ARRAY_LEN(encoded); i++)
		items[i] = wire_u64(arena, whole(member(r, encoded[i].offset) / encoded[i].unit));
	return value_array(items, ARRAY_LEN(encoded));
}

bool
replica_cpu_from_value(struct value from, struct replica_cpu *ret)
{
	struct replica_cpu r = { .request = 0 };

	if (from.tag != VALUE_ARRAY || from.len < ARRAY_LEN(encoded))
		return false;
	for (size_t i = 0; i < ARRAY_LEN(encoded); i++) {
		double amount = value_is_number(from.items[i]) ? value_to_double(from.items[i]) :
								 -1;

		if (!(amount >= 0 && amount <= AMOUNT_MAX))
			return false;
		*(double *)(void *)((char *)&r + encoded[i].offset) = amount * encoded[i].unit;
	}
	*ret = r;
	return true;
}

/* The replicas of a target */

typedef VEC(const struct replica_cpu *) replica_list;

/* Of two middle values, a median takes the one that argues against a change of the size. */
enum middle { LOWER, UPPER };

static double
median_at(const replica_list *list, size_t offset, enum middle middle)
{
	double *values = mem_calloc(list->n, sizeof(*values)), sign = middle == UPPER ? -1 : 1;
	double result;

	for (size_t i = 0; i < list->n; i++)
		values[i] = sign * member(list->items[i], offset);
	result = sign * quantile(values, list->n, 0.5);
	mem_free(values);
	return result;
}
#define MEDIAN(list, name, middle) median_at(list, offsetof(struct replica_cpu, name), middle)

/* Compares the `witnesses` with their usual load. `ready_share` is the part of the ordered replicas
 * that is ready. */
static void
examine_witnesses(const replica_list *witnesses, double ready_share, struct wire_cpu_load *load)
{
	const struct replica_cpu typical = { .cores = MEDIAN(witnesses, cores, LOWER),
		.bytes_per_s = MEDIAN(witnesses, bytes_per_s, LOWER),
		.request = MEDIAN(witnesses, request, UPPER),
		.usual_cores = MEDIAN(witnesses, usual_cores, LOWER),
		.usual_bytes_per_s = MEDIAN(witnesses, usual_bytes_per_s, UPPER) };
	double factor = traffic_factor(&typical, typical.bytes_per_s);
	bool is_explained = factor * typical.usual_cores >= EXPLAINED_SHARE * typical.cores;
	/* By default, a rolling update takes a quarter of the pods away, and the others get a third
	 * more. The replacements end that, so the traffic must have risen for them too. */
	bool exceeds_order = factor * ready_share >= RISE_FACTOR;

	load->is_surge = is_explained && exceeds_order;
	load->usage = whole(typical.cores * CPU_LOAD_PER_CORE);
	load->request = whole(typical.request * CPU_LOAD_PER_CORE);
	load->traffic_percent = whole(factor * 100);
}

struct wire_cpu_load
cpu_load_from_replicas(const struct replica_cpu *replicas, size_t n, size_t n_ready,
    size_t n_ordered)
{
	struct wire_cpu_load load = { .ready = 0 };
	/* A witness is full and knows its usual load. A new replica's traffic is no evidence,
	 * because it may be filling a cache, and would then cause the next doubling itself. */
	replica_list known = { 0 }, witnesses = { 0 };
	size_t n_full = 0;

	for (const struct replica_cpu *r = replicas; r < replicas + n; r++) {
		n_full += is_full(r);
		if (has_usual_load(r))
			vec_push(&known, r);
		if (has_usual_load(r) && is_full(r))
			vec_push(&witnesses, r);
	}
	if (known.n != 0) {
		load.ready = n_ready;
		load.full = (double)n_full >= FULL_REPLICAS_SHARE * (double)n_ready ? n_full : 0;
		load.recent_usage = whole(MEDIAN(&known, recent_cores, UPPER) * CPU_LOAD_PER_CORE);
		load.usual_usage = whole(MEDIAN(&known, usual_cores, LOWER) * CPU_LOAD_PER_CORE);
	}
	if (load.full != 0 && (double)witnesses.n >= WITNESSES_SHARE * (double)n_ready)
		examine_witnesses(&witnesses, (double)n_ready / (double)MAX(n_ready, n_ordered),
		    &load);
	vec_fini(&known);
	vec_fini(&witnesses);
	return load;
}
