/* See calibrate.h. Changing the loop changes every bar that is told in loops. */
#include "calibrate.h"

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
	LOOPS = 20, /* of a sample */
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
	int64_t took[SAMPLES];

	for (size_t i = 0; i < SAMPLES; i++) {
		int64_t ns = cpu_ns();
		size_t k = i;

		for (int n = 0; n < LOOPS; n++)
			calibrate_loop();
		ns = cpu_ns() - ns;
		for (; k > 0 && took[k - 1] > ns; k--)
			took[k] = took[k - 1];
		took[k] = ns;
	}
	return (double)took[SAMPLES / 2] / LOOPS;
}

void
calibrated_add(struct calibrated *c, double ns)
{
	if (c->n == ARRAY_LEN(c->ns))
		return;
	c->ns[c->n] = ns;
	c->loops[c->n++] = ns / calibrate_ns();
}

static int
by_double(const void *a, const void *b)
{
	const double *x = a, *y = b;

	return (*x > *y) - (*x < *y);
}

static double
middle(double *values, size_t n)
{
	qsort(values, n, sizeof(*values), by_double);
	return values[n / 2];
}

double
calibrated_ns(struct calibrated *c)
{
	return middle(c->ns, c->n);
}

double
calibrated_loops(struct calibrated *c)
{
	return middle(c->loops, c->n);
}

struct calibrate_partner {
	int fds[2]; /* ours, and its own */
	pthread_t thread;
};

static void *
answer(void *arg)
{
	int fd = ((struct calibrate_partner *)arg)->fds[1];
	char byte;

	while (read(fd, &byte, 1) == 1) {
		calibrate_loop();
		if (write(fd, &byte, 1) != 1)
			break;
	}
	return NULL;
}

struct calibrate_partner *
calibrate_partner_new(void)
{
	struct calibrate_partner *p = mem_zalloc(sizeof(*p));

	if (socketpair(AF_UNIX, SOCK_STREAM, 0, p->fds) != 0 ||
	    pthread_create(&p->thread, NULL, answer, p) != 0)
		abort();
	return p;
}

void
calibrate_partner_free(struct calibrate_partner *partner)
{
	IGNORE_RESULT(close(partner->fds[0])); /* which ends its reading */
	if (pthread_join(partner->thread, NULL) != 0)
		abort();
	IGNORE_RESULT(close(partner->fds[1]));
	mem_free(partner);
}

void
calibrate_ask(struct calibrate_partner *partner)
{
	char byte = 1;

	if (write(partner->fds[0], &byte, 1) != 1 ||
	    read(partner->fds[0], &byte, 1) != 1)
		abort();
}
