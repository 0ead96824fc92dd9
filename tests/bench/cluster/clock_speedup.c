/* LD_PRELOAD library that accelerates time, like libfaketime. It interposes the
 * clock and timed-wait functions, so that a day passes in minutes.
 *
 * CLOCK_SPEEDUP is "SPEED SINCE WALL". From monotonic time SINCE, one real
 * second counts as SPEED seconds, and the wall clock starts at WALL. Both are
 * in nanoseconds. Processes with the same value share one timeline, whenever
 * they start. CPU-time clocks are unaffected.
 *
 * CLOCK_OFFSET_FILE may name a file with an int64_t of nanoseconds, which is added
 * to the wall clock. Changing it steps the clocks of all processes at once. */
#include <dlfcn.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_S INT64_C(1000000000)
enum { NS_PER_MS = 1000000, NS_PER_US = 1000 };

static int64_t speed, since_ns, wall_ns;
static const volatile int64_t *offset_ns = &(int64_t){ 0 };

/* Declares `real`, the next definition of the interposed function. */
#define REAL(name) \
	static __typeof__(name) *_Atomic real; \
	if (real == NULL) \
	real = (__typeof__(name) *)dlsym(RTLD_NEXT, #name)

/* clock_gettime() also calls this, because other libraries may read the clock
 * while they load. */
__attribute__((constructor)) static void
speedup_init(void)
{
	const char *setting = getenv("CLOCK_SPEEDUP");
	const char *path = getenv("CLOCK_OFFSET_FILE");

	if (path != NULL) {
		int fd = open(path, O_RDONLY);

		offset_ns = mmap(NULL, sizeof(*offset_ns), PROT_READ, MAP_SHARED, fd, 0);
		if (offset_ns == MAP_FAILED) {
			perror(path);
			abort();
		}
		close(fd);
	}
	if (setting == NULL ||
	    sscanf(setting, "%" SCNd64 "%" SCNd64 "%" SCNd64, &speed, &since_ns, &wall_ns) != 3 ||
	    speed < 1) {
		fputs("CLOCK_SPEEDUP must be set to SPEED SINCE WALL\n", stderr);
		abort();
	}
}

static int64_t
timespec_to_ns(const struct timespec *ts)
{
	return ts->tv_sec * NS_PER_S + ts->tv_nsec;
}

static struct timespec
timespec_from_ns(int64_t ns)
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
	return id == CLOCK_MONOTONIC || id == CLOCK_MONOTONIC_COARSE || id == CLOCK_BOOTTIME;
}

/* Clocks */

int
clock_gettime(clockid_t id, struct timespec *ret)
{
	REAL(clock_gettime);

	if (!is_wall(id) && !is_monotonic(id))
		return real(id, ret);
	if (speed == 0)
		speedup_init();
	real(CLOCK_MONOTONIC, ret);
	*ret = timespec_from_ns((is_wall(id) ? wall_ns + *offset_ns : since_ns) +
	    (timespec_to_ns(ret) - since_ns) * speed);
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

/* Timed waits */

/* Converts an accelerated deadline to the real monotonic clock. Wall and
 * monotonic times are decades apart, so the value identifies its clock. */
static struct timespec
real_deadline(const struct timespec *when)
{
	int64_t ns = timespec_to_ns(when);
	int64_t elapsed = ns - (ns >= wall_ns ? wall_ns + *offset_ns : since_ns);

	return timespec_from_ns(since_ns + (elapsed + speed - 1) / speed);
}

int
poll(struct pollfd *fds, nfds_t n, int ms)
{
	struct timespec wait = timespec_from_ns((int64_t)ms * NS_PER_MS / speed);

	return ppoll(fds, n, ms < 0 ? NULL : &wait, NULL);
}

/* Uses epoll_pwait2(), because milliseconds are too coarse after scaling. */
int
epoll_wait(int fd, struct epoll_event *events, int n, int ms)
{
	struct timespec wait = timespec_from_ns((int64_t)ms * NS_PER_MS / speed);

	return epoll_pwait2(fd, events, n, ms < 0 ? NULL : &wait, NULL);
}

int
pthread_cond_timedwait(pthread_cond_t *restrict cond, pthread_mutex_t *restrict mutex,
    const struct timespec *restrict when)
{
	struct timespec until = real_deadline(when);

	return pthread_cond_clockwait(cond, mutex, CLOCK_MONOTONIC, &until);
}

int
pthread_timedjoin_np(pthread_t thread, void **ret, const struct timespec *when)
{
	struct timespec until = real_deadline(when);

	return pthread_clockjoin_np(thread, ret, CLOCK_MONOTONIC, &until);
}

/* Supports only one-shot timers with an absolute monotonic time, which is all
 * that Regent uses. */
int
timerfd_settime(int fd, int flags, const struct itimerspec *when, struct itimerspec *ret_old)
{
	struct itimerspec scaled = *when;
	REAL(timerfd_settime);

	if (timespec_to_ns(&when->it_value) != 0)
		scaled.it_value = real_deadline(&when->it_value);
	return real(fd, flags, &scaled, ret_old);
}
