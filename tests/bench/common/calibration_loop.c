/* The calibration workload, a pseudo-random walk over a 64 KiB table. Changing
 * it invalidates every floor that is expressed in loops. */
#include "bench/common/calibration_loop.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/base.h"

enum {
	STEPS = 620,
	WORDS = 8192, /* 64 KiB */
	SAMPLES = 9,
	LOOPS = 20, /* loops per sample */
};

static _Thread_local uint64_t words[WORDS], last;

void
calibrate_loop(void)
{
	uint64_t x = last;

	for (unsigned i = 0; i < STEPS; i++) {
		uint64_t *word = &words[x % WORDS];

		x = rng_mix(x ^ *word);
		if (x & 1)
			*word += x;
		else
			words[i] ^= x;
	}
	last = x;
}

static int64_t
cpu_ns(void)
{
	struct timespec t;

	if (clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t) != 0)
		abort();
	return (int64_t)t.tv_sec * NS_PER_S + t.tv_nsec;
}

double
calibrate_ns(void)
{
	int64_t samples[SAMPLES];

	for (size_t i = 0; i < SAMPLES; i++) {
		int64_t ns = cpu_ns();
		size_t k = i;

		for (int n = 0; n < LOOPS; n++)
			calibrate_loop();
		ns = cpu_ns() - ns;
		for (; k > 0 && samples[k - 1] > ns; k--)
			samples[k] = samples[k - 1];
		samples[k] = ns;
	}
	return (double)samples[SAMPLES / 2] / LOOPS;
}

void
calibrated_add(struct calibrated_samples *c, double ns)
{
	if (c->n == ARRAY_LEN(c->ns))
		return;
	c->ns[c->n] = ns;
	c->loops[c->n++] = ns / calibrate_ns();
}

static int
compare_doubles(const void *a, const void *b)
{
	const double *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

static double
median(double *values, size_t n)
{
	qsort(values, n, sizeof(*values), compare_doubles);
	return values[n / 2];
}

double
calibrated_ns(struct calibrated_samples *c)
{
	return median(c->ns, c->n);
}

double
calibrated_loops(struct calibrated_samples *c)
{
	return median(c->loops, c->n);
}

struct calibrate_echo {
	int fds[2]; /* the caller's end; the thread's end */
	pthread_t thread;
};

static void *
echo_thread(void *arg)
{
	int fd = ((struct calibrate_echo *)arg)->fds[1];
	char byte;

	while (read(fd, &byte, 1) == 1) {
		calibrate_loop();
		if (write(fd, &byte, 1) != 1)
			break;
	}
	return NULL;
}

struct calibrate_echo *
calibrate_echo_new(void)
{
	struct calibrate_echo *p = mem_zalloc(sizeof(*p));

	if (socketpair(AF_UNIX, SOCK_STREAM, 0, p->fds) != 0 ||
	    pthread_create(&p->thread, NULL, echo_thread, p) != 0)
		abort();
	return p;
}

void
calibrate_echo_free(struct calibrate_echo *echo)
{
	(void)close(echo->fds[0]); /* The thread's read() returns 0. */
	if (pthread_join(echo->thread, NULL) != 0)
		abort();
	(void)close(echo->fds[1]);
	mem_free(echo);
}

void
calibrate_round_trip(struct calibrate_echo *echo)
{
	char byte = 1;

	if (write(echo->fds[0], &byte, 1) != 1 || read(echo->fds[0], &byte, 1) != 1)
		abort();
}
