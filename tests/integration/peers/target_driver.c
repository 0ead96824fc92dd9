/* Runs the decision pipeline for one target on a simulated clock, for
 * test_hpa_trajectories.py. Each line of standard input is one tick, and is answered
 * with the desired count and the trace. A line with a row starts a new target. */
#include <stdio.h>
#include <stdlib.h>

#include "unit/decision/pipeline/fixture.h"

static void
observe(struct fixture *w, struct value tick, struct buf *samples)
{
	uint32_t existing = (uint32_t)fixture_int(tick, "existing");
	int64_t now_ns = fixture_int(tick, "time") * NS_PER_S;

	buf_clear(samples);
	value_to_msgpack(fixture_get(tick, "samples"), samples);
	w->tick.tick_ns = now_ns;
	w->tick.period_ns = fixture_int(tick, "period") * NS_PER_S;
	w->tick.queried = fixture_get(tick, "queries");
	w->observed = (struct pipeline_observed){ .known = true,
		.replicas = existing,
		.since_ns = existing == w->observed.replicas ? w->observed.since_ns : now_ns,
		.ready_known = true,
		.ready = (uint32_t)fixture_int(tick, "ready"),
		.requested_known = true,
		.requested = (uint32_t)fixture_int(tick, "replicas"),
		.at_ns = now_ns,
		.samples = buf_str(samples),
		.samples_ns = now_ns };
	if (value_defined(fixture_get(tick, "calls")))
		fixture_report(w, "a1",
		    &(struct metric_bucket){ .key = value_str(fixture_get(w->row, "key")),
			.start_s = fixture_now(w) - 1,
			.sums = { .requests = (uint64_t)fixture_int(tick, "calls"),
			    .cpu_n = 1,
			    .cpu_sum = 0.3 } });
}

int
main(void)
{
	struct buf samples = { 0 };
	struct fixture w;
	char *line = NULL;
	size_t size = 0;

	fixture_init(&w, NULL, NULL, "{}");
	while (getline(&line, &size, stdin) > 0) {
		if (value_defined(fixture_get(fixture_json(&w, line), "row"))) {
			fixture_fini(&w);
			fixture_init(&w, NULL, NULL, line);
			w.row = fixture_get(w.row, "row");
		}
		observe(&w, fixture_json(&w, line), &samples);
		fixture_target(&w);
		printf("%u", w.result.desired);
		for (size_t i = 0; i < w.result.n_trace; i++)
			printf("\t%s", w.result.trace[i]);
		printf("\n");
		fflush(stdout);
	}
	fixture_fini(&w);
	buf_fini(&samples);
	free(line);
	return 0;
}
