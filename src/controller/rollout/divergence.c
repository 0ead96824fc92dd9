/* Rollout divergence log: a time series that is downsampled as it grows, and
 * the top-N diverging objects. */
#include "controller/rollout/divergence.h"

#include "api/wire/wire.h"

/* The period lengths. Each is a multiple of the previous one. */
static const uint64_t lengths_s[] = { 60, 300, 1800, 3600 };

struct tally {
	struct row_divergence counts;
	char key[]; /* not NUL-terminated */
};

/* A period is stored as an array of these fields. */
#define AT(field) offsetof(struct divergence_period, field)
static const size_t columns[] = { AT(from_s), AT(to_s), AT(ticks), AT(targets),
	AT(differ), AT(current), AT(candidate) };
#undef AT

static uint64_t *
column(struct divergence_period *period, size_t i)
{
	return (uint64_t *)(void *)((char *)period + columns[i]);
}

/* Objects */

static struct row_divergence *
get_counts(struct divergence_log *log, struct str key)
{
	struct tally *tally = map_get(&log->tallies, key);

	if (tally == NULL) {
		tally = mem_zalloc(sizeof(*tally) + key.len);
		memcpy(tally->key, key.p, key.len);
		tally->counts.key = str_from(tally->key, key.len);
		IGNORE_RESULT(map_put(&log->tallies, tally->counts.key, tally));
	}
	return &tally->counts;
}

static uint64_t
distance(uint64_t a, uint64_t b)
{
	return a > b ? a - b : b - a;
}

void
divergence_log_record(struct divergence_log *log, enum row_object kind,
    struct str key, uint64_t tick_s, uint32_t current, uint32_t candidate)
{
	struct row_divergence *counts;

	if (kind != ROW_CIRCUIT) {
		log->tick.targets++;
		log->tick.differ += current != candidate;
		log->tick.current += current;
		log->tick.candidate += candidate;
	}
	if (current == candidate)
		return;
	counts = get_counts(log, key);
	if (counts->times++ == 0)
		counts->first = tick_s;
	counts->last = tick_s;
	if (distance(current, candidate) <= distance(counts->active, counts->candidate))
		return;
	counts->at = tick_s;
	counts->active = current;
	counts->candidate = candidate;
}

static bool
is_circuit(const struct row_divergence *counts)
{
	return str_find(counts->key, STR("/circuit/"), 0) >= 0;
}

/* Orders circuits first, because they diverge at single ticks and each one matters. */
static bool
ranks_before(const struct row_divergence *a, const struct row_divergence *b)
{
	if (is_circuit(a) != is_circuit(b))
		return is_circuit(a);
	return a->times != b->times ? a->times > b->times :
				      str_cmp(a->key, b->key) < 0;
}

static struct value
top_objects_value(const struct divergence_log *log, struct arena *arena)
{
	const struct row_divergence *best[DIVERGENCE_OBJECTS_MAX + 1];
	struct value *items = arena_array(arena, DIVERGENCE_OBJECTS_MAX,
	    sizeof(*items));
	const struct map_entry *entry;
	size_t n = 0;

	for (size_t i = 0; (entry = map_next(&log->tallies, &i)) != NULL;) {
		const struct tally *tally = entry->data;
		size_t at = n;

		for (; at > 0 && ranks_before(&tally->counts, best[at - 1]); at--)
			best[at] = best[at - 1];
		best[at] = &tally->counts;
		n += n < DIVERGENCE_OBJECTS_MAX;
	}
	for (size_t i = 0; i < n; i++)
		items[i] = ROW_WRITE(arena, divergence,
		    .key = value_copy(arena, value_string(best[i]->key)),
		    .times = wire_u64(arena, best[i]->times),
		    .first = wire_u64(arena, best[i]->first),
		    .last = wire_u64(arena, best[i]->last),
		    .at = wire_u64(arena, best[i]->at),
		    .active = wire_u64(arena, best[i]->active),
		    .candidate = wire_u64(arena, best[i]->candidate));
	return value_array(items, n);
}

/* Periods */

/* Adds sums to the last period, or starts a new one of `length_s`. After a
 * backward clock step they go to the last period. */
static void
period_add(struct divergence_log *log, struct divergence_period sums,
    uint64_t length_s)
{
	struct divergence_period *last = &log->periods[MAX(log->n, (size_t)1) - 1];

	if (log->n == 0 || sums.from_s >= last->to_s) {
		sums.from_s -= sums.from_s % length_s;
		sums.to_s = sums.from_s + length_s;
		log->periods[log->n++] = sums;
		return;
	}
	last->ticks += sums.ticks;
	last->targets += sums.targets;
	last->differ += sums.differ;
	last->current += sums.current;
	last->candidate += sums.candidate;
}

/* Merges or drops periods until the tick fits. Returns the resulting period length. */
static uint64_t
downsample(struct divergence_log *log, uint64_t tick_s)
{
	size_t i = 0;

	while (log->n != 0 && i + 1 < ARRAY_LEN(lengths_s) &&
	    lengths_s[i] < log->periods[0].to_s - log->periods[0].from_s)
		i++;
	while (log->n == DIVERGENCE_PERIODS_MAX &&
	    tick_s >= log->periods[log->n - 1].to_s) {
		size_t from = i + 1 == ARRAY_LEN(lengths_s);

		i += from == 0;
		log->n = 0;
		for (size_t k = from; k < DIVERGENCE_PERIODS_MAX; k++)
			period_add(log, log->periods[k], lengths_s[i]);
	}
	return lengths_s[i];
}

static struct value
periods_value(struct divergence_log *log, struct arena *arena)
{
	struct value *rows = arena_array(arena, log->n, sizeof(*rows));

	for (size_t i = 0; i < log->n; i++) {
		struct value *row = arena_array(arena, ARRAY_LEN(columns),
		    sizeof(*row));

		for (size_t k = 0; k < ARRAY_LEN(columns); k++)
			row[k] = wire_u64(arena, *column(&log->periods[i], k));
		rows[i] = value_array(row, ARRAY_LEN(columns));
	}
	return value_array(rows, log->n);
}

static bool
period_read(struct value row, struct divergence_period *ret)
{
	bool valid = row.tag == VALUE_ARRAY && row.len >= ARRAY_LEN(columns);

	for (size_t k = 0; valid && k < ARRAY_LEN(columns); k++) {
		int64_t n = -1;

		valid = value_is_number(row.items[k]) &&
		    value_to_int64(row.items[k], &n) && n >= 0;
		*column(ret, k) = (uint64_t)n;
	}
	return valid;
}

/* Loading and storing */

void
divergence_log_store(struct divergence_log *log, uint64_t tick_s,
    struct arena *arena, struct row_rollout_comparison *compared)
{
	log->tick.from_s = tick_s;
	log->tick.ticks = 1;
	period_add(log, log->tick, downsample(log, tick_s));
	log->tick = (struct divergence_period){ 0 };
	compared->periods = periods_value(log, arena);
	compared->divergences = top_objects_value(log, arena);
}

void
divergence_log_load(struct divergence_log *log,
    const struct row_rollout_comparison *compared)
{
	struct value periods = compared->periods, list = compared->divergences;

	divergence_log_fini(log);
	for (uint32_t i = 0; periods.tag == VALUE_ARRAY && i < periods.len &&
	     log->n < DIVERGENCE_PERIODS_MAX;
	     i++)
		if (period_read(periods.items[i], &log->periods[log->n]))
			log->n++;
	for (uint32_t i = 0; list.tag == VALUE_ARRAY && i < list.len; i++) {
		struct row_divergence read, *counts;

		row_divergence_read(list.items[i], &read);
		counts = get_counts(log, read.key);
		read.key = counts->key;
		read.raw = VALUE_UNDEF;
		*counts = read;
	}
}

void
divergence_log_fini(struct divergence_log *log)
{
	struct map_entry *entry;

	for (size_t i = 0; (entry = map_next(&log->tallies, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&log->tallies);
	*log = (struct divergence_log){ .n = 0 };
}
