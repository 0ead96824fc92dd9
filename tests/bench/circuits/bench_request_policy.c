/* Measures the latency of a per-request policy check through libregent.
 *
 *   bench_request_policy DIR CIRCUIT REQUEST RATE SECONDS
 *
 * The program first reports failed calls until the circuit opens. Its threads
 * then check REQUEST at a total of RATE per second, with a timeout of 1.5 ms
 * after which the circuit's state decides. As a baseline, each check is
 * followed by a round trip to a thread that runs one calibration loop.
 *
 * Output: rate N, p50 MS, p99 MS, allowed PERCENT, baseline.p50 MS and
 * baseline.p99 MS. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/base.h"
#include "bench/common/calibration_loop.h"
#include "regent/circuit.h"

enum {
	THREADS = 4,
	RATE_MAX = 100000,
	SECONDS_MAX = 60,
	TIMEOUT_US = 1500, /* timeout of one check */
	OPEN_S = 60, /* time limit for opening the circuit */
	OPEN_STEP_MS = 1,
};

struct worker {
	struct regent_circuit *circuit;
	const char *request;
	int64_t begin_ns, step_ns, end_ns;
	int64_t *latency_ns, *baseline_ns;
	size_t n, max, allowed;
	pthread_t thread;
};

static void
sleep_until(int64_t at_ns)
{
	struct timespec at = { at_ns / NS_PER_S, at_ns % NS_PER_S };

	IGNORE_RESULT(clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL));
}

static void *
run_worker(void *data)
{
	struct worker *w = data;
	struct calibrate_echo *partner = calibrate_echo_new();
	struct regent_circuit_decision decision;
	int64_t at = w->begin_ns;

	for (; at < w->end_ns && w->n < w->max; at += w->step_ns) {
		int64_t begin;

		sleep_until(at);
		begin = clock_mono_ns();
		w->allowed += regent_circuit_check_request(w->circuit, w->request,
		    strlen(w->request), TIMEOUT_US, &decision);
		w->latency_ns[w->n] = clock_mono_ns() - begin;
		begin = clock_mono_ns();
		calibrate_round_trip(partner);
		w->baseline_ns[w->n++] = clock_mono_ns() - begin;
	}
	calibrate_echo_free(partner);
	return NULL;
}

static bool
fail_until_open(struct regent_circuit *circuit)
{
	struct regent_circuit_decision decision;
	int64_t at = clock_mono_ns(), end = at + OPEN_S * NS_PER_S;

	for (; at < end; at += OPEN_STEP_MS * NS_PER_MS) {
		sleep_until(at);
		if (!regent_circuit_check(circuit, &decision))
			return true;
		IGNORE_RESULT(regent_circuit_report(circuit, &decision, REGENT_CALL_FAILED,
		    NS_PER_MS));
	}
	return false;
}

static int
compare(const void *a, const void *b)
{
	int64_t x = *(const int64_t *)a, y = *(const int64_t *)b;

	return x < y ? -1 : x > y;
}

static void
measure(struct regent_circuit *circuit, const char *request, unsigned rate, unsigned seconds)
{
	size_t max = (size_t)rate * seconds / THREADS + 1, n = 0, allowed = 0;
	int64_t *latencies = mem_calloc(THREADS * max, sizeof(*latencies));
	int64_t *baseline = mem_calloc(THREADS * max, sizeof(*baseline));
	int64_t begin = clock_mono_ns() + 10 * NS_PER_MS;
	int64_t step = THREADS * NS_PER_S / rate;
	struct worker workers[THREADS];
	unsigned i;

	for (i = 0; i < THREADS; i++) {
		workers[i] = (struct worker){ .circuit = circuit,
			.request = request,
			.max = max,
			.step_ns = step,
			.begin_ns = begin + i * step / THREADS,
			.end_ns = begin + seconds * NS_PER_S,
			.latency_ns = latencies + i * max,
			.baseline_ns = baseline + i * max };
		if (pthread_create(&workers[i].thread, NULL, run_worker, &workers[i]) != 0)
			abort();
	}
	for (i = 0; i < THREADS; i++) {
		if (pthread_join(workers[i].thread, NULL) != 0)
			abort();
		memmove(latencies + n, workers[i].latency_ns, workers[i].n * sizeof(*latencies));
		memmove(baseline + n, workers[i].baseline_ns, workers[i].n * sizeof(*baseline));
		n += workers[i].n;
		allowed += workers[i].allowed;
	}
	qsort(latencies, n, sizeof(*latencies), compare);
	printf("rate %.0f\np50 %.3f\np99 %.3f\nallowed %.1f\n",
	    (double)n * 1e9 / (double)(clock_mono_ns() - begin), (double)latencies[n / 2] / 1e6,
	    (double)latencies[n * 99 / 100] / 1e6, (double)allowed * 100 / (double)n);
	qsort(baseline, n, sizeof(*baseline), compare);
	printf("baseline.p50 %.3f\nbaseline.p99 %.3f\n", (double)baseline[n / 2] / 1e6,
	    (double)baseline[n * 99 / 100] / 1e6);
	mem_free(latencies);
	mem_free(baseline);
}

int
main(int argc, char **argv)
{
	struct regent_circuit *circuit;
	unsigned long rate = argc == 6 ? strtoul(argv[4], NULL, 10) : 0;
	unsigned long seconds = argc == 6 ? strtoul(argv[5], NULL, 10) : 0;

	if (rate < THREADS || rate > RATE_MAX || seconds < 1 || seconds > SECONDS_MAX ||
	    regent_circuit_open(argv[1], argv[2], &circuit) != 0) {
		fputs("usage: bench_request_policy DIR CIRCUIT REQUEST RATE SECONDS\n", stderr);
		return 2;
	}
	if (!fail_until_open(circuit)) {
		fprintf(stderr, "bench_request_policy: circuit %s did not open\n", argv[2]);
		return 1;
	}
	measure(circuit, argv[3], (unsigned)rate, (unsigned)seconds);
	regent_circuit_close(circuit);
	return 0;
}
