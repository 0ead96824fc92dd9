/* Sums the ticks of targets in observe mode into rollups, on the leader's tick worker.
 *
 * An interval lasts one second per target, up to five minutes. A small installation
 * therefore has a current report, and a large one a compact history. The open interval
 * is lost with the leader, and becomes a gap. */
#include <stdlib.h>

#include "base/jws.h"
#include "controller/evaluator/internal.h"
#include "controller/replica/history_writer.h"
#include "decision/report/report.h"

enum {
	INTERVAL_MAX_S = 300,
	/* The history compresses the records of one key together. With few targets in
	 * each, their names and reasons repeat within a compression frame. */
	RECORD_TARGETS_MAX = 64,
};

struct entry {
	struct report_comparison comparison;
	struct own_size own_size;
	char key[];
};

static void
entry_free(struct entry *entry)
{
	report_comparison_fini(&entry->comparison);
	mem_free(entry);
}

static struct report_comparison *
get_comparison(struct rollup_recorder *recorder, struct str key)
{
	struct entry *entry = map_get(&recorder->targets, key);

	if (entry == NULL) {
		entry = mem_zalloc(sizeof(*entry) + key.len + 1);
		memcpy(entry->key, key.p, key.len);
		entry->comparison.rollup.key = str_from(entry->key, key.len);
		report_comparison_begin(&entry->comparison, recorder->from_s);
		(void)map_put(&recorder->targets, entry->comparison.rollup.key, entry);
	}
	return &entry->comparison;
}

struct own_size *
rollup_recorder_own_size(const struct rollup_recorder *recorder, struct str key)
{
	struct entry *entry = map_get(&recorder->targets, key);

	return entry == NULL ? NULL : &entry->own_size;
}

void
rollup_recorder_reset(struct rollup_recorder *recorder)
{
	struct map_entry *slot;

	for (size_t i = 0; (slot = map_next(&recorder->targets, &i)) != NULL;)
		entry_free(slot->data);
	map_fini(&recorder->targets);
	*recorder = (struct rollup_recorder){ 0 };
}

static void
restore_startup(void *data, const struct rollup *rollup)
{
	int64_t *startup = &get_comparison(data, rollup->key)->rollup.n[ROLLUP_STARTUP_S];

	if (*startup == 0)
		*startup = rollup->n[ROLLUP_STARTUP_S];
}

/* Takes over the start-up times that the previous leader measured. */
static void
restore(struct rollup_recorder *recorder, struct history *history)
{
	const struct history_query query = { .kinds = 1u << HISTORY_ROLLUP, .newest_first = true };
	struct history_reader *reader = history_read(history, &query);
	struct history_record record;
	int64_t oldest_ns = 0;

	while (history_next(reader, &record) && record.time_ns > oldest_ns) {
		oldest_ns = MAX(oldest_ns, record.time_ns - INTERVAL_MAX_S * NS_PER_S);
		(void)rollup_decode(record.body, restore_startup, recorder);
	}
	history_reader_free(reader);
}

static int
by_key(const void *a, const void *b)
{
	return str_cmp(((const struct rollup *)a)->key, ((const struct rollup *)b)->key);
}

/* Adds one record, with the leading rollups of one region, and returns their number. */
static size_t
add_record(struct tick_job *job, const struct rollup *rollups, size_t max)
{
	struct str region = state_path_scope(rollups[0].key).region;
	struct buf record = { 0 }, text = { 0 };
	struct value pair[2];
	size_t n = 0;

	do
		rollup_encode(&rollups[n++], &record);
	while (n < max && n < RECORD_TARGETS_MAX && str_is_below(rollups[n].key, region));
	jws_encode(buf_str(&record), &text);
	pair[0] = value_string(rollups[0].key);
	pair[1] = value_string(buf_str(&text));
	avec_push(job->arena, &job->rollups, value_copy(job->arena, value_array(pair, 2)));
	buf_fini(&record);
	buf_fini(&text);
	return n;
}

/* Moves the open interval to the job, frees the targets that it did not have, and
 * starts the next one at `next_s`. */
static void
close_interval(struct rollup_recorder *recorder, struct tick_job *job, int64_t next_s)
{
	struct rollup *rollups = arena_array(job->arena, recorder->targets.n, sizeof(*rollups));
	struct map_entry *slot;
	size_t n = 0;

	for (size_t i = 0; (slot = map_next(&recorder->targets, &i)) != NULL;) {
		struct entry *entry = slot->data;

		if (entry->comparison.rollup.to_s != recorder->from_s) {
			rollups[n] = entry->comparison.rollup;
			rollups[n++].to_s = recorder->to_s;
		} else if (recorder->to_s != recorder->from_s) {
			(void)map_delete(&recorder->targets, slot->key);
			entry_free(entry);
		}
	}
	if (n != 0)
		qsort(rollups, n, sizeof(*rollups), by_key);
	for (size_t i = 0; i < n;)
		i += add_record(job, rollups + i, n - i);
	for (size_t i = 0; (slot = map_next(&recorder->targets, &i)) != NULL;)
		report_comparison_begin(&((struct entry *)slot->data)->comparison, next_s);
	recorder->from_s = recorder->to_s = next_s;
}

void
rollup_recorder_add(struct rollup_recorder *recorder, struct tick_job *job, int64_t period_s)
{
	struct history *history = history_writer_rollups(replica_history(job->evaluator->replica));
	int64_t tick_s = job->tick_ns / NS_PER_S, skipped_s = tick_s - period_s - recorder->to_s;
	int64_t n_targets = 0;

	if (recorder->to_s == 0 && history != NULL)
		restore(recorder, history);
	if (skipped_s < 0 || skipped_s > INTERVAL_MAX_S)
		close_interval(recorder, job, tick_s - period_s);
	recorder->to_s = tick_s;
	for (size_t i = 0; i < job->outcomes.n; i++) {
		const struct tick_outcome *outcome = &job->outcomes.items[i];

		if (!outcome->result.sample.known)
			continue;
		report_comparison_add(get_comparison(recorder, outcome->key),
		    &outcome->result.sample, tick_s, period_s);
		n_targets++;
	}
	if (tick_s - recorder->from_s >= MIN(n_targets, (int64_t)INTERVAL_MAX_S))
		close_interval(recorder, job, tick_s);
}
