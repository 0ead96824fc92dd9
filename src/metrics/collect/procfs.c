/* Parses cgroup and /proc files. They are small and never wait for a disk,
 * so they are read on the event loop. Only regular files are opened, so that a
 * FIFO in their place cannot block it. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "metrics/collect/procfs.h"

enum {
	PROC_FILE_MAX = 64 << 10,
	PROC_PATH_MAX = 1024,
};

static const struct resource_usage unknown_usage = { -1, -1, -1, -1, -1, -1, -1, -1, -1, -1 };

enum err
procfs_read_text(const char *dir, const char *name, struct buf *ret, struct diag *diag)
{
	char path[PROC_PATH_MAX];

	buf_clear(ret);
	if (snprintf(path, sizeof(path), "%s/%s", dir, name) >= (int)sizeof(path))
		return err_set(diag, ERR_LIMIT, "%.200s: path too long", dir);
	return file_read_regular(path, PROC_FILE_MAX, ret, diag);
}

/* Parses a non-negative number, or returns -1. */
static double
number_at(const char *text)
{
	char *end;
	double d = strtod(text, &end);

	return end != text && isfinite(d) && d >= 0 ? d : -1;
}

/* Returns the number after `prefix` at the start of a line, or -1. */
static double
number_after(struct buf *text, const char *prefix)
{
	const char *line = buf_cstr(text);
	size_t len = strlen(prefix);

	while (line != NULL) {
		if (strncmp(line, prefix, len) == 0)
			return number_at(line + len);
		line = strchr(line, '\n');
		line = line == NULL ? NULL : line + 1;
	}
	return -1;
}

enum err
procfs_read_number(const char *dir, const char *name, const char *prefix, double *ret,
    struct diag *diag)
{
	struct buf text = { 0 };
	enum err e = procfs_read_text(dir, name, &text, diag);
	double number = number_after(&text, prefix);

	buf_fini(&text);
	if (e != OK)
		return e;
	if (number < 0)
		return err_set(diag, ERR_SYNTAX, "%s/%s: a number is missing", dir, name);
	*ret = number;
	return OK;
}

/* Reads pressure stall information ("some avg10=1.23 ...") as a fraction. */
static double
read_pressure(const char *dir, const char *name, struct buf *text)
{
	double percent = procfs_read_text(dir, name, text, NULL) == OK ?
	    number_after(text, "some avg10=") :
	    -1;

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
	double kib = procfs_read_text("/proc", "meminfo", text, NULL) == OK ?
	    number_after(text, "MemTotal:") :
	    -1;

	return kib < 0 ? -1 : kib * 1024;
}

/* -- cgroup v2 -- */

/* Returns the CPU limit from cpu.max, which holds "QUOTA PERIOD" or "max PERIOD". */
static double
read_cpu_max(const char *dir, struct buf *text)
{
	double quota, period;

	if (procfs_read_text(dir, "cpu.max", text, NULL) == OK &&
	    sscanf(buf_cstr(text), "%lf %lf", &quota, &period) == 2 && quota > 0 && period > 0)
		return quota / period;
	return cpus_online();
}

enum err
group_read_cgroup(const char *path, struct resource_usage *ret, struct diag *diag)
{
	struct resource_usage usage = unknown_usage;
	struct buf text = { 0 };
	double us;
	enum err e = procfs_read_text(path, "cpu.stat", &text, diag);

	if (e != OK)
		goto out;
	us = number_after(&text, "usage_usec ");
	if (us < 0) {
		e = err_set(diag, ERR_SYNTAX, "%s/cpu.stat: no usage_usec", path);
		goto out;
	}
	usage.cpu_s = us / 1e6;
	usage.periods = number_after(&text, "nr_periods ");
	usage.throttled = number_after(&text, "nr_throttled ");
	usage.cpus = read_cpu_max(path, &text);
	if (procfs_read_text(path, "memory.current", &text, NULL) == OK)
		usage.memory = number_at(buf_cstr(&text));
	if (procfs_read_text(path, "memory.max", &text, NULL) == OK)
		usage.memory_max = number_at(buf_cstr(&text)); /* "max" yields -1. */
	if (usage.memory_max <= 0)
		usage.memory_max = memory_total(&text);
	usage.cpu_pressure = read_pressure(path, "cpu.pressure", &text);
	usage.memory_pressure = read_pressure(path, "memory.pressure", &text);
	*ret = usage;
out:
	buf_fini(&text);
	return e;
}

/* -- Process -- */

/* Parses /proc/PID/stat from the last ')', because the program name before it
 * may contain anything. */
static enum err
parse_stat(struct buf *text, struct resource_usage *usage, struct diag *diag)
{
	const char *p = strrchr(buf_cstr(text), ')');
	double ticks = (double)sysconf(_SC_CLK_TCK);
	unsigned long long user, kernel, start_time;
	long long pages;

	if (p == NULL ||
	    sscanf(p + 1,
		" %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %llu %llu %*d %*d %*d %*d %*d %*d "
		"%llu %*u %lld",
		&user, &kernel, &start_time, &pages) != 4)
		return err_set(diag, ERR_SYNTAX, "cannot parse /proc/PID/stat");
	usage->cpu_s = ((double)user + (double)kernel) / ticks;
	usage->memory = (double)pages * (double)sysconf(_SC_PAGESIZE);
	usage->start_time = (double)start_time;
	return OK;
}

enum err
group_read_process(const char *pid_file, struct resource_usage *ret, struct diag *diag)
{
	struct resource_usage usage = unknown_usage;
	struct buf text = { 0 };
	char dir[32];
	long pid;
	enum err e = file_read_regular(pid_file, PROC_FILE_MAX, &text, diag);

	if (e != OK)
		goto out;
	pid = strtol(buf_cstr(&text), NULL, 10);
	if (pid <= 0) {
		e = err_set(diag, ERR_SYNTAX, "%s: no process id in the file", pid_file);
		goto out;
	}
	(void)snprintf(dir, sizeof(dir), "/proc/%ld", pid);
	e = procfs_read_text(dir, "stat", &text, diag);
	if (e == OK)
		e = parse_stat(&text, &usage, diag);
	if (e != OK)
		goto out;
	usage.cpus = cpus_online();
	usage.memory_max = memory_total(&text);
	*ret = usage;
out:
	buf_fini(&text);
	return e;
}

/* An interface has the line "NAME: BYTES ...". Its name has neither a colon nor a space. */
enum err
procfs_read_received_bytes(const char *process, double *ret, struct diag *diag)
{
	struct buf text = { 0 };
	enum err e = procfs_read_text(process, "net/dev", &text, diag);
	double sum = 0;

	for (const char *line = buf_cstr(&text); *line != '\0'; line += strcspn(line, "\n")) {
		size_t len;

		line += strspn(line, " \n");
		len = strcspn(line, ":\n");
		if (line[len] == ':' && !str_eq_c(str_from(line, len), "lo"))
			sum += (double)strtoull(line + len + 1, NULL, 10);
	}
	buf_fini(&text);
	if (e == OK)
		*ret = sum;
	return e;
}

/* The start time in `stat` would serve too, but reading that file waits while the process is in
 * execve(), which a pod can prolong. */
bool
procfs_is_container_init(const char *process)
{
	struct buf text = { 0 };
	const char *ids = procfs_read_text(process, "status", &text, NULL) == OK ?
	    strstr(buf_cstr(&text), "\nNSpid:\t") :
	    NULL;
	bool is_init = false;

	if (ids != NULL) {
		ids += strlen("\nNSpid:\t");
		is_init = str_starts_with(str_from_c(ids + strspn(ids, "0123456789")),
		    STR("\t1\n"));
	}
	buf_fini(&text);
	return is_init;
}

/* -- Machine -- */

enum err
group_read_machine(struct resource_usage *ret, struct diag *diag)
{
	struct resource_usage usage = unknown_usage;
	struct buf text = { 0 };
	double load, free_kib;
	enum err e = procfs_read_text("/proc", "loadavg", &text, diag);

	if (e != OK)
		goto out;
	load = number_at(buf_cstr(&text));
	usage.cpus = cpus_online();
	usage.cpu_share = load < 0 ? -1 : load / usage.cpus;
	usage.memory_max = memory_total(&text);
	free_kib = number_after(&text, "MemAvailable:");
	if (usage.memory_max > 0 && free_kib >= 0)
		usage.memory = usage.memory_max - free_kib * 1024;
	usage.cpu_pressure = read_pressure("/proc/pressure", "cpu", &text);
	usage.memory_pressure = read_pressure("/proc/pressure", "memory", &text);
	*ret = usage;
out:
	buf_fini(&text);
	return e;
}
