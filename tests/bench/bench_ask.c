/* How long an application waits for the policy's word on one request.
 *
 *	bench_ask DIR CIRCUIT REQUEST RATE SECONDS
 *
 * First calls are reported as failed until the circuit opens. Then threads ask
 * about REQUEST, together RATE times a second, and wait for 1.5 ms at most, after
 * which the circuit's own answer stands. Behind each question the same thread asks
 * one that does a calibration loop and answers: what another thread's word takes
 * here and now. Lines come out: rate N, p50 MS, p99 MS, allowed PERCENT, and
 * bare.p50 MS, bare.p99 MS of the others. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/base.h"
#include "calibrate.h"
#include "regent/circuit.h"

enum {
	THREADS = 4,
	RATE_MAX = 100000,
	SECONDS_MAX = 60,
	TIMEOUT_US = 1500, /* the application waits no longer */
	OPEN_S = 60, /* for the circuit to open */
	OPEN_STEP_MS = 1,
};

struct worker {
	struct regent_circuit *circuit;
	const char *request;
	int64_t begin_ns, step_ns, end_ns;
	int64_t *took_ns, *bare_ns;
	size_t n, most, allowed;
	pthread_t thread;
};

static void
sleep_until(int64_t at_ns)
{
	struct timespec at = { at_ns / NS_PER_S, at_ns % NS_PER_S };

	IGNORE_RESULT(clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL));
}

static void *
work(void *data)
{
	struct worker *w = data;
	struct calibrate_partner *partner = calibrate_partner_new();
	struct regent_circuit_decision answer;
	int64_t at = w->begin_ns;

	for (; at < w->end_ns && w->n < w->most; at += w->step_ns) {
		int64_t begin;

		sleep_until(at);
		begin = clock_mono_ns();
		w->allowed += regent_circuit_check_request(w->circuit, w->request,
		    strlen(w->request), TIMEOUT_US, &answer);
		w->took_ns[w->n] = clock_mono_ns() - begin;
		begin = clock_mono_ns();
		calibrate_ask(partner);
		w->bare_ns[w->n++] = clock_mono_ns() - begin;
	}
	calibrate_partner_free(partner);
	return NULL;
}

static bool
fail_until_open(struct regent_circuit *circuit)
{
	struct regent_circuit_decision answer;
	int64_t at = clock_mono_ns(), end = at + OPEN_S * NS_PER_S;

	for (; at < end; at += OPEN_STEP_MS * NS_PER_MS) {
		sleep_until(at);
		if (!regent_circuit_check(circuit, &answer))
			return true;
		IGNORE_RESULT(regent_circuit_report(circuit, &answer,
		    REGENT_CALL_FAILED, NS_PER_MS));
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
measure(struct regent_circuit *circuit, const char *request, unsigned rate,
    unsigned seconds)
{
	size_t most = (size_t)rate * seconds / THREADS + 1, n = 0, allowed = 0;
	int64_t *took = mem_calloc(THREADS * most, sizeof(*took));
	int64_t *bare = mem_calloc(THREADS * most, sizeof(*bare));
	int64_t begin = clock_mono_ns() + 10 * NS_PER_MS;
	int64_t step = THREADS * NS_PER_S / rate;
	struct worker workers[THREADS];
	unsigned i;

	for (i = 0; i < THREADS; i++) {
		workers[i] = (struct worker){ .circuit = circuit,
			.request = request, .most = most, .step_ns = step,
			.begin_ns = begin + i * step / THREADS,
			.end_ns = begin + seconds * NS_PER_S,
			.took_ns = took + i * most,
			.bare_ns = bare + i * most };
		if (pthread_create(&workers[i].thread, NULL, work,
		    &workers[i]) != 0)
			abort();
	}
	for (i = 0; i < THREADS; i++) {
		if (pthread_join(workers[i].thread, NULL) != 0)
			abort();
		memmove(took + n, workers[i].took_ns,
		    workers[i].n * sizeof(*took));
		memmove(bare + n, workers[i].bare_ns,
		    workers[i].n * sizeof(*bare));
		n += workers[i].n;
		allowed += workers[i].allowed;
	}
	qsort(took, n, sizeof(*took), compare);
	printf("rate %.0f\np50 %.3f\np99 %.3f\nallowed %.1f\n",
	    (double)n * 1e9 / (double)(clock_mono_ns() - begin),
	    (double)took[n / 2] / 1e6, (double)took[n * 99 / 100] / 1e6,
	    (double)allowed * 100 / (double)n);
	qsort(bare, n, sizeof(*bare), compare);
	printf("bare.p50 %.3f\nbare.p99 %.3f\n", (double)bare[n / 2] / 1e6,
	    (double)bare[n * 99 / 100] / 1e6);
	mem_free(took);
	mem_free(bare);
}

int
main(int argc, char **argv)
{
	struct regent_circuit *circuit;
	unsigned long rate = argc == 6 ? strtoul(argv[4], NULL, 10) : 0;
	unsigned long seconds = argc == 6 ? strtoul(argv[5], NULL, 10) : 0;

	if (rate < THREADS || rate > RATE_MAX || seconds < 1 ||
	    seconds > SECONDS_MAX ||
	    regent_circuit_open(argv[1], argv[2], &circuit) != 0) {
		fputs("usage: bench_ask DIR CIRCUIT REQUEST RATE SECONDS\n",
		    stderr);
		return 2;
	}
	if (!fail_until_open(circuit)) {
		fprintf(stderr, "bench_ask: %s does not open\n", argv[2]);
		return 1;
	}
	measure(circuit, argv[3], (unsigned)rate, (unsigned)seconds);
	regent_circuit_close(circuit);
	return 0;
}
