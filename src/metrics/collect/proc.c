/* The kernel's files: cgroup v2 and /proc. All of them are small, and reading
 * them waits for no disk; nor for a service that puts a FIFO in their place. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "metrics/collect/proc.h"

enum {
	PROC_FILE_MAX = 64 << 10,
	PROC_PATH_MAX = 1024,
};

static const struct group_seen nothing = { -1, -1, -1, -1, -1, -1, -1, -1, -1,
	-1 };

static enum err
read_text(const char *dir, const char *name, struct buf *ret, struct diag *diag)
{
	char path[PROC_PATH_MAX];

	buf_clear(ret);
	if (snprintf(path, sizeof(path), "%s/%s", dir, name) >=
	    (int)sizeof(path))
		return err_set(diag, ERR_LIMIT, "%.200s: path too long", dir);
	return file_read_regular(path, PROC_FILE_MAX, ret, diag);
}

/* A number at `text`, or -1. */
static double
number_at(const char *text)
{
	char *end;
	double d = strtod(text, &end);

	return end != text && isfinite(d) && d >= 0 ? d : -1;
}

/* The number behind `word` at the beginning of a line, or -1. */
static double
number_of(struct buf *text, const char *word)
{
	const char *line = buf_cstr(text);
	size_t len = strlen(word);

	while (line != NULL) {
		if (strncmp(line, word, len) == 0)
			return number_at(line + len);
		line = strchr(line, '\n');
		line = line == NULL ? NULL : line + 1;
	}
	return -1;
}

/* "some avg10=1.23 ...": percent of ten seconds. */
static double
read_pressure(const char *dir, const char *name, struct buf *text)
{
	double percent = read_text(dir, name, text, NULL) == OK ?
	    number_of(text, "some avg10=") : -1;

	return percent < 0 ? -1 : percent / 100;
}

static double
cpus_online(void)
{
	return (double)MAX(sysconf(_SC_NPROCESSORS_ONLN), 1);
}

static double
memory_total(struct buf *text)
{
	double kib = read_text("/proc", "meminfo", text, NULL) == OK ?
	    number_of(text, "MemTotal:") : -1;

	return kib < 0 ? -1 : kib * 1024;
}

/* -- cgroup v2 ------------------------------------------------------------ */

/* "QUOTA PERIOD", or "max PERIOD". */
static double
read_cpu_max(const char *dir, struct buf *text)
{
	double quota, period;

	if (read_text(dir, "cpu.max", text, NULL) == OK &&
	    sscanf(buf_cstr(text), "%lf %lf", &quota, &period) == 2 &&
	    quota > 0 && period > 0)
		return quota / period;
	return cpus_online();
}

enum err
group_read_cgroup(const char *path, struct group_seen *ret, struct diag *diag)
{
	struct group_seen seen = nothing;
	struct buf text = { 0 };
	double us;
	enum err e = read_text(path, "cpu.stat", &text, diag);

	if (e != OK)
		goto out;
	us = number_of(&text, "usage_usec ");
	if (us < 0) {
		e = err_set(diag, ERR_SYNTAX, "%s/cpu.stat: no usage_usec",
		    path);
		goto out;
	}
	seen.cpu_s = us / 1e6;
	seen.periods = number_of(&text, "nr_periods ");
	seen.throttled = number_of(&text, "nr_throttled ");
	seen.cpus = read_cpu_max(path, &text);
	if (read_text(path, "memory.current", &text, NULL) == OK)
		seen.memory = number_at(buf_cstr(&text));
	if (read_text(path, "memory.max", &text, NULL) == OK)
		seen.memory_max = number_at(buf_cstr(&text)); /* "max": -1 */
	if (seen.memory_max <= 0)
		seen.memory_max = memory_total(&text);
	seen.cpu_pressure = read_pressure(path, "cpu.pressure", &text);
	seen.memory_pressure = read_pressure(path, "memory.pressure", &text);
	*ret = seen;
out:
	buf_fini(&text);
	return e;
}

/* -- a process ------------------------------------------------------------ */

/* /proc/PID/stat from its third field on; the second, the program's name, may
 * hold anything. */
static enum err
parse_stat(struct buf *text, struct group_seen *seen, struct diag *diag)
{
	const char *p = strrchr(buf_cstr(text), ')');
	double ticks = (double)sysconf(_SC_CLK_TCK);
	unsigned long long user, kernel, born;
	long long pages;

	if (p == NULL || sscanf(p + 1, " %*c %*d %*d %*d %*d %*d %*u %*u %*u "
	    "%*u %*u %llu %llu %*d %*d %*d %*d %*d %*d %llu %*u %lld", &user,
	    &kernel, &born, &pages) != 4)
		return err_set(diag, ERR_SYNTAX, "/proc/PID/stat: not as "
		    "expected");
	seen->cpu_s = ((double)user + (double)kernel) / ticks;
	seen->memory = (double)pages * (double)sysconf(_SC_PAGESIZE);
	seen->born = (double)born;
	return OK;
}

enum err
group_read_process(const char *pid_file, struct group_seen *ret,
    struct diag *diag)
{
	struct group_seen seen = nothing;
	struct buf text = { 0 };
	char dir[32];
	long pid;
	enum err e = file_read_regular(pid_file, PROC_FILE_MAX, &text, diag);

	if (e != OK)
		goto out;
	pid = strtol(buf_cstr(&text), NULL, 10);
	if (pid <= 0) {
		e = err_set(diag, ERR_SYNTAX, "%s: no process id in it",
		    pid_file);
		goto out;
	}
	IGNORE_RESULT(snprintf(dir, sizeof(dir), "/proc/%ld", pid));
	e = read_text(dir, "stat", &text, diag);
	if (e == OK)
		e = parse_stat(&text, &seen, diag);
	if (e != OK)
		goto out;
	seen.cpus = cpus_online();
	seen.memory_max = memory_total(&text);
	*ret = seen;
out:
	buf_fini(&text);
	return e;
}

/* -- the machine ---------------------------------------------------------- */

enum err
group_read_machine(struct group_seen *ret, struct diag *diag)
{
	struct group_seen seen = nothing;
	struct buf text = { 0 };
	double load, free_kib;
	enum err e = read_text("/proc", "loadavg", &text, diag);

	if (e != OK)
		goto out;
	load = number_at(buf_cstr(&text));
	seen.cpus = cpus_online();
	seen.cpu_share = load < 0 ? -1 : load / seen.cpus;
	seen.memory_max = memory_total(&text);
	free_kib = number_of(&text, "MemAvailable:");
	if (seen.memory_max > 0 && free_kib >= 0)
		seen.memory = seen.memory_max - free_kib * 1024;
	seen.cpu_pressure = read_pressure("/proc/pressure", "cpu", &text);
	seen.memory_pressure = read_pressure("/proc/pressure", "memory", &text);
	*ret = seen;
out:
	buf_fini(&text);
	return e;
}
