/* Collects a target's CPU and memory utilization from a cgroup, a process or
 * the whole machine.
 *
 * The first reading of a cumulative counter is only a baseline. So is a reading
 * after the counter decreased or the process was replaced. */
#include "metrics/collect/procfs.h"

#include "metrics/collect/internal.h"
#include "api/wire/wire.h"
#include "value/duration.h"

enum {
	GROUP_INTERVAL_S = 5, /* Default. */
	GROUP_INTERVAL_MAX_S = 60,
};

enum group_kind { GROUP_CGROUP, GROUP_PROCESS, GROUP_MACHINE };
enum group_use { GROUP_USAGE, GROUP_THROTTLED, GROUP_PRESSURE, GROUP_NONE };

static const char *const kinds[] = {
	[GROUP_CGROUP] = "cgroup",
	[GROUP_PROCESS] = "process",
	[GROUP_MACHINE] = "machine",
};

static const char *const uses[] = {
	[GROUP_USAGE] = "usage",
	[GROUP_THROTTLED] = "throttled",
	[GROUP_PRESSURE] = "pressure",
	[GROUP_NONE] = "none",
};

struct group {
	enum group_kind kind;
	const char *path; /* Path, PID file, or "machine". */
	struct str target;
	enum group_use cpu, memory; /* The measure reported for each. */
	double cpus, memory_max; /* Configured limits; 0 uses the kernel's. */
	unsigned interval_s, wait_s;
	int up; /* 1, 0, or -1 before the first poll. */
	bool known; /* `last` is valid. */
	struct resource_usage last;
	int64_t last_ns;
};

struct groups {
	const struct collector_sink *owner;
	struct group *items;
	size_t n;
};

static enum err
group_read(const struct group *group, struct resource_usage *ret, struct diag *diag)
{
	switch (group->kind) {
	case GROUP_CGROUP:
		return group_read_cgroup(group->path, ret, diag);
	case GROUP_PROCESS:
		return group_read_process(group->path, ret, diag);
	case GROUP_MACHINE:
		break;
	}
	return group_read_machine(ret, diag);
}

/* Returns a counter's increase since the last reading, or -1 if unknown. */
static double
increase(const struct group *group, double now, double last)
{
	return group->known && now >= 0 && last >= 0 && now >= last ? now - last : -1;
}

static double
throttled_share(const struct group *group, const struct resource_usage *usage)
{
	double periods = increase(group, usage->periods, group->last.periods);
	double throttled = increase(group, usage->throttled, group->last.throttled);

	if (periods < 0 || throttled < 0)
		return -1;
	return periods == 0 ? 0 : throttled / periods;
}

static double
cpu_share(const struct group *group, const struct resource_usage *usage, double seconds)
{
	double cpus = group->cpus > 0 ? group->cpus : usage->cpus;
	double used = increase(group, usage->cpu_s, group->last.cpu_s);

	switch (group->cpu) {
	case GROUP_THROTTLED:
		return throttled_share(group, usage);
	case GROUP_PRESSURE:
		return usage->cpu_pressure;
	case GROUP_NONE:
		return -1;
	case GROUP_USAGE:
		break;
	}
	if (usage->cpu_share >= 0)
		return usage->cpu_share;
	return used < 0 || cpus <= 0 || seconds <= 0 ? -1 : used / seconds / cpus;
}

static double
memory_share(const struct group *group, const struct resource_usage *usage)
{
	double limit = group->memory_max > 0 ? group->memory_max : usage->memory_max;

	if (group->memory == GROUP_PRESSURE)
		return usage->memory_pressure;
	if (group->memory != GROUP_USAGE || usage->memory < 0 || limit <= 0)
		return -1;
	return usage->memory / limit;
}

static void
report_metric(const struct groups *groups, const struct group *group, const char *name,
    double share)
{
	if (share >= 0)
		groups->owner->set_metric(groups->owner->arg, group->path, name, share);
}

static void
group_emit(const struct groups *groups, struct group *group, const struct resource_usage *usage)
{
	struct metric_update update = { .name = group->target,
		.source = group->kind == GROUP_CGROUP ? METRIC_SOURCE_CGROUP :
							METRIC_SOURCE_PROCFS };
	double seconds = (double)(clock_mono_ns() - group->last_ns) / (double)NS_PER_S;
	double cpu = cpu_share(group, usage, seconds);
	double memory = memory_share(group, usage);

	if (cpu >= 0 && cpu <= METRIC_GAUGE_MAX) {
		update.sums.cpu_sum = cpu;
		update.sums.cpu_n = 1;
	}
	if (memory >= 0 && memory <= METRIC_GAUGE_MAX) {
		update.sums.memory_sum = memory;
		update.sums.memory_n = 1;
	}
	report_metric(groups, group, "throttled", throttled_share(group, usage));
	report_metric(groups, group, "cpu_pressure", usage->cpu_pressure);
	report_metric(groups, group, "memory_pressure", usage->memory_pressure);
	if (update.sums.cpu_n + update.sums.memory_n != 0)
		collector_emit(groups->owner, group->path, &update);
}

static void
group_poll(const struct groups *groups, struct group *group)
{
	struct resource_usage usage;
	struct diag diag = { 0 };
	bool up = group_read(group, &usage, &diag) == OK;
	char text[DIAG_TEXT_MAX];

	if (!up && group->up != 0) {
		diag_format(&diag, text, sizeof(text));
		log_warn("cannot read resource usage: type=%s path=%s error=%s", kinds[group->kind],
		    group->path, text);
	} else if (up && group->up == 0) {
		log_info("collector recovered: type=%s path=%s", kinds[group->kind], group->path);
	}
	group->up = up;
	groups->owner->polled(groups->owner->arg, group->path, up ? NULL : diag.text);
	if (!up || usage.start_time != group->last.start_time)
		group->known = false;
	if (!up)
		return;
	group_emit(groups, group, &usage);
	group->last = usage;
	group->last_ns = clock_mono_ns();
	group->known = true;
}

void
groups_poll(struct groups *groups)
{
	size_t i;

	for (i = 0; i < groups->n; i++) {
		struct group *group = &groups->items[i];

		if (group->wait_s != 0 && --group->wait_s != 0)
			continue;
		group->wait_s = group->interval_s;
		group_poll(groups, group);
	}
}

/* -- Configuration -- */

WIRE_STRUCT(group_config, COLLECTOR_KEYS_GROUP)
static const struct wire_spec group_fields[] = { COLLECTOR_KEYS_GROUP(WIRE_SPEC) };

static enum err
parse_use(struct str text, const char *name, bool throttled, enum group_use *ret, struct diag *diag)
{
	if (text.p == NULL)
		text = STR("usage");
	for (size_t i = 0; i < ARRAY_LEN(uses); i++)
		if (str_eq_c(text, uses[i]) && (throttled || i != GROUP_THROTTLED)) {
			*ret = (enum group_use)i;
			return OK;
		}
	return err_set(diag, ERR_INVAL, "\"%s\": " STR_FMT " is not one of usage,%s pressure, none",
	    name, STR_ARG(text), throttled ? " throttled," : "");
}

static enum err
parse_limits(const struct group_config *parsed, struct group *group, struct diag *diag)
{
	struct value cpus = parsed->cpus;
	int64_t interval = GROUP_INTERVAL_S;
	uint64_t bytes = 0;
	enum err e;

	if (value_defined(cpus)) {
		group->cpus = value_to_double(cpus);
		if (!value_is_number(cpus) || !(group->cpus > 0) || group->cpus > 1e6)
			return err_set(diag, ERR_INVAL, "\"cpus\" is not a positive number");
	}
	e = collector_config_number(parsed->memory_bytes, "memory_bytes", 0, 1, UINT64_C(1) << 60,
	    &bytes, diag);
	if (e == OK)
		e = duration_read_optional(parsed->interval, "interval", NS_PER_S, 1,
		    GROUP_INTERVAL_MAX_S, &interval, diag);
	group->memory_max = (double)bytes;
	group->interval_s = (unsigned)interval;
	return e;
}

static enum err
group_parse(struct arena *arena, struct value v, struct group *group, struct diag *diag)
{
	static const char *const path_keys[] = {
		[GROUP_CGROUP] = "path",
		[GROUP_PROCESS] = "pid_file",
	};
	struct group_config parsed;
	struct str path_name = STR("machine");
	enum err e = wire_check(v, group_fields, ARRAY_LEN(group_fields), kinds[group->kind], diag);

	group_config_read(v, &parsed);
	for (size_t i = 0; e == OK && i < ARRAY_LEN(path_keys); i++) {
		struct str path = i == GROUP_CGROUP ? parsed.path : parsed.pid_file;

		if ((path.len != 0) != (i == group->kind))
			return err_set(diag, ERR_INVAL, "\"%s\" is %s", path_keys[i],
			    path.len == 0 ? "missing" : "not allowed here");
		if (path.len != 0)
			path_name = path;
	}
	if (e == OK)
		e = parse_use(parsed.cpu, "cpu", group->kind == GROUP_CGROUP, &group->cpu, diag);
	if (e == OK)
		e = parse_use(parsed.memory, "memory", false, &group->memory, diag);
	if (e == OK)
		e = parse_limits(&parsed, group, diag);
	group->path = arena_strndup(arena, path_name.p, path_name.len);
	group->target = parsed.target;
	group->up = -1;
	return e;
}

static enum err
groups_add(struct groups *groups, struct arena *arena, struct value config, enum group_kind kind,
    struct diag *diag)
{
	struct value list = wire_get(config, kinds[kind]);
	struct diag inner = { 0 };
	uint32_t i;
	enum err e;

	if (list.tag != VALUE_ARRAY)
		return OK;
	if (list.len > COLLECTOR_GROUPS_MAX)
		return err_set(diag, ERR_LIMIT, "%s: more than %d", kinds[kind],
		    COLLECTOR_GROUPS_MAX);
	for (i = 0; i < list.len; i++) {
		struct group *group = &groups->items[groups->n++];

		group->kind = kind;
		e = group_parse(arena, list.items[i], group, &inner);
		if (e != OK)
			return err_set(diag, e, "%s[%u]: %.900s", kinds[kind], i, inner.text);
	}
	return OK;
}

enum err
groups_open(struct arena *arena, struct value config, const struct collector_sink *owner,
    struct groups **ret, struct diag *diag)
{
	struct groups *groups = mem_zalloc(sizeof(*groups));
	size_t kind;
	enum err e = OK;

	groups->owner = owner;
	groups->items = mem_calloc(ARRAY_LEN(kinds) * COLLECTOR_GROUPS_MAX, sizeof(*groups->items));
	for (kind = 0; e == OK && kind < ARRAY_LEN(kinds); kind++)
		e = groups_add(groups, arena, config, (enum group_kind)kind, diag);
	if (e == OK)
		*ret = groups;
	else
		groups_close(groups);
	return e;
}

void
groups_close(struct groups *groups)
{
	if (groups == NULL)
		return;
	mem_free(groups->items);
	mem_free(groups);
}
