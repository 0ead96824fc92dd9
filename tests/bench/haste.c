/* Clocks that run faster than they should: loaded by LD_PRELOAD, it stands before all that
 * tells the time or waits for it, so that a day passes in minutes.
 *
 * HASTE is "SPEED SINCE WALL": from SINCE on, nanoseconds of the machine's monotonic clock,
 * a second is SPEED seconds, and at that moment it was WALL nanoseconds after 1970. All
 * processes that are told the same have one time, also those that begin later. Clocks of
 * processor time stay as they are. */
#include <dlfcn.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>

#define NS_PER_S INT64_C(1000000000)
enum { NS_PER_MS = 1000000, NS_PER_US = 1000 };

static int64_t speed, since_ns, wall_ns;

/* The function that stands behind ours of that name. */
#define REAL(name) \
	static __typeof__(name) *_Atomic real; \
	if (real == NULL) \
	real = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)

/* Also before that: other libraries may ask as they are loaded. */
__attribute__((constructor)) static void
haste_init(void)
{
	const char *said = getenv("HASTE");

	if (said == NULL ||
	    sscanf(said, "%" SCNd64 "%" SCNd64 "%" SCNd64, &speed, &since_ns,
		&wall_ns) != 3 ||
	    speed < 1) {
		fputs("HASTE is not SPEED SINCE WALL\n", stderr);
		abort();
	}
}

static int64_t
ns_of(const struct timespec *ts)
{
	return ts->tv_sec * NS_PER_S + ts->tv_nsec;
}

static struct timespec
timespec_of(int64_t ns)
{
	return (struct timespec){ ns / NS_PER_S, ns % NS_PER_S };
}

static bool
is_wall(clockid_t id)
{
	return id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE;
}

static bool
is_monotonic(clockid_t id)
{
	return id == CLOCK_MONOTONIC || id == CLOCK_MONOTONIC_COARSE ||
	    id == CLOCK_BOOTTIME;
}

/* -- telling the time ------------------------------------------------------------ */

int
clock_gettime(clockid_t id, struct timespec *ret)
{
	REAL(clock_gettime);

	if (!is_wall(id) && !is_monotonic(id))
		return real(id, ret);
	if (speed == 0)
		haste_init();
	real(CLOCK_MONOTONIC, ret);
	*ret = timespec_of((is_wall(id) ? wall_ns : since_ns) +
	    (ns_of(ret) - since_ns) * speed);
	return 0;
}

int
gettimeofday(struct timeval *restrict ret, void *restrict zone)
{
	struct timespec now;

	(void)zone;
	clock_gettime(CLOCK_REALTIME, &now);
	*ret = (struct timeval){ now.tv_sec, now.tv_nsec / NS_PER_US };
	return 0;
}

time_t
time(time_t *ret)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	if (ret != NULL)
		*ret = now.tv_sec;
	return now.tv_sec;
}

/* -- waiting ----------------------------------------------------------------------- */

/* When that is by the machine's monotonic clock. The two clocks are decades apart, so a
 * time says itself of which it is. */
static struct timespec
machine_time(const struct timespec *when)
{
	int64_t ns = ns_of(when);
	int64_t passed = ns - (ns >= wall_ns ? wall_ns : since_ns);

	return timespec_of(since_ns + (passed + speed - 1) / speed);
}

int
poll(struct pollfd *fds, nfds_t n, int ms)
{
	struct timespec wait = timespec_of((int64_t)ms * NS_PER_MS / speed);

	return ppoll(fds, n, ms < 0 ? NULL : &wait, NULL);
}

/* Milliseconds are too coarse now. */
int
epoll_wait(int fd, struct epoll_event *events, int n, int ms)
{
	struct timespec wait = timespec_of((int64_t)ms * NS_PER_MS / speed);

	return epoll_pwait2(fd, events, n, ms < 0 ? NULL : &wait, NULL);
}

int
pthread_cond_timedwait(pthread_cond_t *restrict cond,
    pthread_mutex_t *restrict mutex, const struct timespec *restrict when)
{
	struct timespec until = machine_time(when);

	return pthread_cond_clockwait(cond, mutex, CLOCK_MONOTONIC, &until);
}

int
pthread_timedjoin_np(pthread_t thread, void **ret, const struct timespec *when)
{
	struct timespec until = machine_time(when);

	return pthread_clockjoin_np(thread, ret, CLOCK_MONOTONIC, &until);
}

/* Regent's only such timer rings once, at a monotonic time. */
int
timerfd_settime(int fd, int flags, const struct itimerspec *when,
    struct itimerspec *ret_was)
{
	struct itimerspec machine = *when;
	REAL(timerfd_settime);

	if (ns_of(&when->it_value) != 0)
		machine.it_value = machine_time(&when->it_value);
	return real(fd, flags, &machine, ret_was);
}
