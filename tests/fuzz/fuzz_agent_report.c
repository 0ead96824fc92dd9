/* Fuzzes the ingestion of agent reports into metric windows. No window may have
 * more errors than requests, or a metric that is negative or not finite. */
#include <math.h>
#include <stdlib.h>

#include "metrics/window/window.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { NOW = 1000000 };

static void
must(bool condition)
{
	if (!condition)
		abort();
}

static void
check_window(const struct fleet *fleet, struct str key, unsigned window_s)
{
	static struct signal_stats stats;
	struct arena *arena = arena_new();
	struct value metrics;
	uint32_t i;

	fleet_read(fleet, key, window_s, NOW + SIGNAL_TEN_S, &stats);
	must(stats.sums.errors <= stats.sums.requests);
	must(stats.sums.slow <= stats.sums.requests);
	must(stats.coverage >= 0 && stats.coverage <= 1);
	must(stats.agents_now <= stats.agents_seen);
	metrics = signal_metrics(arena, &stats);
	for (i = 0; i < metrics.len; i++) {
		double d = value_to_double(metrics.pairs[i].val);

		must(isfinite(d) && d >= 0);
	}
	arena_free(arena);
}

/* Checks that the total over all generations is at least that of one generation. */
static void
check_flow(const struct fleet *fleet, struct str key)
{
	struct signal_flow all[SIGNAL_SECONDS], one[SIGNAL_SECONDS];
	size_t n_seconds = fleet_flow(fleet, key, 0, NOW - 50, NOW + 10, all);

	must(fleet_flow(fleet, key, 3, NOW - 50, NOW + 10, one) == n_seconds);
	for (size_t i = 0; i < SIGNAL_SECONDS; i++)
		must(one[i].let <= all[i].let && one[i].ended <= all[i].ended);
}

/* Checks that a repeated report is deduplicated, and that the windows can be
 * written to a block and read back. */
static void
check_report(const struct signal_report *report)
{
	struct fleet *fleet = fleet_new(), *restored = fleet_new();
	struct slot_span span = { NOW, SIGNAL_TEN_S, SIGNAL_TEN_S };
	struct signal_report other = *report;
	struct buf disk = { 0 };
	struct diag diag = { 0 };
	size_t i;

	IGNORE_RESULT(fleet_add(fleet, report, NOW));
	must(fleet_add(fleet, report, NOW) == SIGNAL_REPEATED);
	other.epoch++;
	other.sent_s = 0;
	IGNORE_RESULT(fleet_add(fleet, &other, NOW));
	for (i = 0; i < report->n_buckets && i < 20; i++) {
		check_window(fleet, report->buckets[i].key, 10);
		check_window(fleet, report->buckets[i].key, 600);
		check_flow(fleet, report->buckets[i].key);
	}
	IGNORE_RESULT(fleet_slot_write(fleet, &span, false, &disk));
	must(fleet_slot_read(restored, buf_str(&disk), &diag) == OK);
	fleet_slots_done(restored);
	fleet_expire(fleet, NOW + 2 * SIGNAL_SEEN_S);
	must(fleet_counts(fleet, NOW).keys == 0);
	buf_fini(&disk);
	fleet_free(fleet);
	fleet_free(restored);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct arena *arena = arena_new();
	struct signal_report report;
	struct value fields;
	struct diag diag = { 0 };

	if (value_from_json(arena, str_from((const char *)data, size), NULL,
	    &fields, &diag) == OK && fields.tag == VALUE_OBJECT) {
		if (signal_report_parse(arena, fields, &report, &diag) == OK)
			check_report(&report);
		else
			must(diag.text[0] != '\0');
	}
	arena_free(arena);
	return 0;
}
