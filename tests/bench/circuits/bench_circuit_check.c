/* Measures the overhead of libregent's circuit check and outcome report, with
 * an agent that ingests the outcomes.
 *
 *   bench_circuit_check DIR CIRCUIT SECONDS
 *
 * The circuit must be closed. Runs with one and two threads alternate in slices
 * of 100 ms. Reported latencies range from 1 to 50 ms, and one call in 128
 * fails. Output:
 *
 *   check.THREADS NS         CPU time per check, in the best slice
 *   check.THREADS.loops N    that time in thousandths of a calibration loop
 *   check_report.THREADS NS  wall time per check and report, median slice
 *   reported N, dropped N    outcome counts */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/base.h"
#include "bench/common/calibration_loop.h"
#include "regent/circuit.h"

enum {
	THREADS_MAX = 2,
	SLICE_MS = 100,
	SLICES_MAX = 1000,
	BATCH = 1024, /* calls per clock read */
	FAIL_EVERY = 128,
	SECONDS_MAX = 100,
};

struct bench {
	struct regent_circuit *circuit;
	int64_t latencies[BATCH];
	bool report;
	int64_t end_ns;
};

struct worker {
	const struct bench *bench;
	uint64_t n;
	int64_t cpu_ns;
	bool denied;
	pthread_t thread;
};

static void *
run_worker(void *data)
{
	struct worker *worker = data;
	const struct bench *b = worker->bench;
	struct regent_circuit_decision decision;
	struct timespec cpu;
	unsigned i;

	while (clock_mono_ns() < b->end_ns) {
		for (i = 0; i < BATCH; i++) {
			if (!regent_circuit_check(b->circuit, &decision) ||
			    decision.state != REGENT_CIRCUIT_CLOSED)
				worker->denied = true;
			if (b->report)
				IGNORE_RESULT(regent_circuit_report(b->circuit, &decision,
				    i % FAIL_EVERY == 0 ? REGENT_CALL_FAILED : REGENT_CALL_OK,
				    b->latencies[i]));
		}
		worker->n += BATCH;
	}
	if (clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu) != 0)
		abort();
	worker->cpu_ns = (int64_t)cpu.tv_sec * NS_PER_S + cpu.tv_nsec;
	return NULL;
}

/* Runs one slice. Returns the nanoseconds per call and thread, or 0 if a call
 * was rejected. */
static double
run_slice(struct bench *b, unsigned threads, uint64_t *ret_reported)
{
	struct worker workers[THREADS_MAX];
	int64_t begin = clock_mono_ns(), cpu_ns = 0;
	uint64_t n = 0;
	bool denied = false;
	unsigned i;

	b->end_ns = begin + SLICE_MS * NS_PER_MS;
	for (i = 0; i < threads; i++) {
		workers[i] = (struct worker){ .bench = b };
		if (pthread_create(&workers[i].thread, NULL, run_worker, &workers[i]) != 0)
			abort();
	}
	for (i = 0; i < threads; i++) {
		if (pthread_join(workers[i].thread, NULL) != 0)
			abort();
		n += workers[i].n;
		cpu_ns += workers[i].cpu_ns;
		denied |= workers[i].denied;
	}
	*ret_reported += b->report ? n : 0;
	if (denied)
		return 0;
	return (b->report ? (double)(clock_mono_ns() - begin) * threads : (double)cpu_ns) /
	    (double)n;
}

static int
compare(const void *a, const void *b)
{
	double x = *(const double *)a, y = *(const double *)b;

	return x < y ? -1 : x > y;
}

static bool
measure(struct bench *b, const char *name, unsigned slices, uint64_t *ret_reported)
{
	static double ns[THREADS_MAX][SLICES_MAX], loop_ns[SLICES_MAX];
	unsigned i, k;

	for (i = 0; i < slices; i++) {
		for (k = 0; k < THREADS_MAX; k++)
			ns[k][i] = run_slice(b, k + 1, ret_reported);
		loop_ns[i] = calibrate_ns();
	}
	qsort(loop_ns, slices, sizeof(loop_ns[0]), compare);
	for (k = 0; k < THREADS_MAX; k++) {
		qsort(ns[k], slices, sizeof(ns[k][0]), compare);
		if (ns[k][0] == 0)
			return false;
		printf("%s.%u %.2f\n", name, k + 1, ns[k][b->report ? slices / 2 : 0]);
		if (!b->report) /* Divides the two minimums. */
			printf("%s.%u.loops %.3f\n", name, k + 1, 1000 * ns[k][0] / loop_ns[0]);
	}
	return true;
}

int
main(int argc, char **argv)
{
	struct bench b = { 0 };
	uint64_t reported = 0;
	struct rng rng;
	unsigned i, slices;
	double seconds = argc == 4 ? strtod(argv[3], NULL) : 0;

	if (!(seconds > 0) || seconds > SECONDS_MAX ||
	    regent_circuit_open(argv[1], argv[2], &b.circuit) != 0) {
		fprintf(stderr, "usage: bench_circuit_check DIR CIRCUIT SECONDS\n");
		return 2;
	}
	rng_seed(&rng, 1);
	for (i = 0; i < BATCH; i++)
		b.latencies[i] = (int64_t)(1000000 +
		    rng_below(&rng, 1 + rng_below(&rng, 49000000)));
	slices = (unsigned)MAX(seconds * 1000 / SLICE_MS, 1.0);
	b.report = false;
	if (!measure(&b, "check", slices, &reported)) {
		fprintf(stderr, "bench_circuit_check: circuit %s is not closed\n", argv[2]);
		return 1;
	}
	b.report = true;
	if (!measure(&b, "check_report", slices, &reported))
		return 1;
	printf("reported %llu\ndropped %llu\n", (unsigned long long)reported,
	    (unsigned long long)regent_circuit_dropped(b.circuit));
	regent_circuit_close(b.circuit);
	return 0;
}
