/* Groups: what the kernel tells of them, as the cpu and memory of a target.
 *
 * Of a total that grows the first look is only where it starts; so it is when
 * it went back or the group is another one. */
#include "metrics/collect/proc.h"

#include "metrics/collect/internal.h"
#include "api/wire/wire.h"

enum {
	GROUP_INTERVAL_S = 5, /* default */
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
	const char *where; /* path, pid file, or "machine" */
	struct str target;
	enum group_use cpu, memory; /* what they are made of */
	double cpus, memory_max; /* as configured; 0 = as the kernel says */
	unsigned interval_s, wait_s;
	int up; /* 1, 0, or -1 = not known yet */
	bool known; /* `last` is */
	struct group_seen last;
	int64_t last_ns;
};

struct groups {
	const struct source_owner *owner;
	struct group *items;
	size_t n;
};

static enum err
group_read(const struct group *group, struct group_seen *ret, struct diag *diag)
{
	switch (group->kind) {
	case GROUP_CGROUP:
		return group_read_cgroup(group->where, ret, diag);
	case GROUP_PROCESS:
		return group_read_process(group->where, ret, diag);
	case GROUP_MACHINE:
		break;
	}
	return group_read_machine(ret, diag);
}

/* Of what grows: how much since the last look; -1 = not known. */
static double
grew(const struct group *group, double now, double last)
{
	return group->known && now >= 0 && last >= 0 && now >= last ?
	    now - last : -1;
}

static double
throttled_share(const struct group *group, const struct group_seen *seen)
{
	double periods = grew(group, seen->periods, group->last.periods);
	double throttled = grew(group, seen->throttled, group->last.throttled);

	if (periods < 0 || throttled < 0)
		return -1;
	return periods == 0 ? 0 : throttled / periods;
}

static double
cpu_share(const struct group *group, const struct group_seen *seen,
    double seconds)
{
	double cpus = group->cpus > 0 ? group->cpus : seen->cpus;
	double used = grew(group, seen->cpu_s, group->last.cpu_s);

	switch (group->cpu) {
	case GROUP_THROTTLED:
		return throttled_share(group, seen);
	case GROUP_PRESSURE:
		return seen->cpu_pressure;
	case GROUP_NONE:
		return -1;
	case GROUP_USAGE:
		break;
	}
	if (seen->cpu_share >= 0)
		return seen->cpu_share;
	return used < 0 || cpus <= 0 || seconds <= 0 ? -1 :
	    used / seconds / cpus;
}

static double
memory_share(const struct group *group, const struct group_seen *seen)
{
	double most = group->memory_max > 0 ? group->memory_max :
	    seen->memory_max;

	if (group->memory == GROUP_PRESSURE)
		return seen->memory_pressure;
	if (group->memory != GROUP_USAGE || seen->memory < 0 || most <= 0)
		return -1;
	return seen->memory / most;
}

static void
tell(const struct groups *groups, const struct group *group, const char *what,
    double share)
{
	if (share >= 0)
		groups->owner->fact(groups->owner->arg, group->where, what,
		    share);
}

static void
group_take(const struct groups *groups, struct group *group,
    const struct group_seen *seen)
{
	struct source_take take = { .name = group->target };
	double seconds = (double)(clock_mono_ns() - group->last_ns) /
	    (double)NS_PER_S;
	double cpu = cpu_share(group, seen, seconds);
	double memory = memory_share(group, seen);

	if (cpu >= 0 && cpu <= SIGNAL_GAUGE_MAX) {
		take.sums.cpu_sum = cpu;
		take.sums.cpu_n = 1;
	}
	if (memory >= 0 && memory <= SIGNAL_GAUGE_MAX) {
		take.sums.memory_sum = memory;
		take.sums.memory_n = 1;
	}
	tell(groups, group, "throttled", throttled_share(group, seen));
	tell(groups, group, "cpu_pressure", seen->cpu_pressure);
	tell(groups, group, "memory_pressure", seen->memory_pressure);
	if (take.sums.cpu_n + take.sums.memory_n != 0)
		source_give(groups->owner, group->where, &take);
}

static void
group_poll(const struct groups *groups, struct group *group)
{
	struct group_seen seen;
	struct diag diag = { 0 };
	bool up = group_read(group, &seen, &diag) == OK;
	char text[DIAG_TEXT_MAX];

	if (!up && group->up != 0) {
		diag_format(&diag, text, sizeof(text));
		log_warn("%s %s: %s", kinds[group->kind], group->where, text);
	} else if (up && group->up == 0) {
		log_info("%s %s: is there again", kinds[group->kind],
		    group->where);
	}
	group->up = up;
	groups->owner->fact(groups->owner->arg, group->where, "up", up);
	if (!up || seen.born != group->last.born)
		group->known = false;
	if (!up)
		return;
	group_take(groups, group, &seen);
	group->last = seen;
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

/* -- their configuration -------------------------------------------------- */

WIRE_STRUCT(group_said, SOURCE_KEYS_GROUP)
static const struct wire_spec group_fields[] = { SOURCE_KEYS_GROUP(WIRE_SPEC) };

static enum err
parse_use(struct str text, const char *name, bool throttled,
    enum group_use *ret, struct diag *diag)
{
	if (text.p == NULL)
		text = STR("usage");
	for (size_t i = 0; i < ARRAY_LEN(uses); i++)
		if (str_eq_c(text, uses[i]) &&
		    (throttled || i != GROUP_THROTTLED)) {
			*ret = (enum group_use)i;
			return OK;
		}
	return err_set(diag, ERR_INVAL, "\"%s\": " STR_FMT " is none of "
	    "usage,%s pressure, none", name, STR_ARG(text),
	    throttled ? " throttled," : "");
}

static enum err
parse_limits(const struct group_said *said, struct group *group,
    struct diag *diag)
{
	struct value cpus = said->cpus;
	uint64_t bytes = 0, interval = 0;
	enum err e;

	if (value_defined(cpus)) {
		group->cpus = value_to_double(cpus);
		if (!value_is_number(cpus) || !(group->cpus > 0) ||
		    group->cpus > 1e6)
			return err_set(diag, ERR_INVAL,
			    "\"cpus\" is not a positive number");
	}
	e = source_get_number(said->memory_bytes, "memory_bytes", 0, 1,
	    UINT64_C(1) << 60, &bytes, diag);
	if (e == OK)
		e = source_get_number(said->interval_s, "interval_s",
		    GROUP_INTERVAL_S, 1, GROUP_INTERVAL_MAX_S, &interval, diag);
	group->memory_max = (double)bytes;
	group->interval_s = (unsigned)interval;
	return e;
}

static enum err
group_parse(struct arena *arena, struct value v, struct group *group,
    struct diag *diag)
{
	static const char *const places[] = {
		[GROUP_CGROUP] = "path", [GROUP_PROCESS] = "pid_file",
	};
	struct group_said said;
	struct str where = STR("machine");
	enum err e = wire_check(v, group_fields, ARRAY_LEN(group_fields),
	    kinds[group->kind], diag);

	group_said_read(v, &said);
	for (size_t i = 0; e == OK && i < ARRAY_LEN(places); i++) {
		struct str place = i == GROUP_CGROUP ? said.path :
		    said.pid_file;

		if ((place.len != 0) != (i == group->kind))
			return err_set(diag, ERR_INVAL, "\"%s\" is %s",
			    places[i],
			    place.len == 0 ? "missing" : "not for here");
		if (place.len != 0)
			where = place;
	}
	if (e == OK)
		e = parse_use(said.cpu, "cpu", group->kind == GROUP_CGROUP,
		    &group->cpu, diag);
	if (e == OK)
		e = parse_use(said.memory, "memory", false, &group->memory, diag);
	if (e == OK)
		e = parse_limits(&said, group, diag);
	group->where = arena_strndup(arena, where.p, where.len);
	group->target = said.target;
	group->up = -1;
	return e;
}

static enum err
groups_add(struct groups *groups, struct arena *arena, struct value config,
    enum group_kind kind, struct diag *diag)
{
	struct value list = wire_get(config, kinds[kind]);
	struct diag inner = { 0 };
	uint32_t i;
	enum err e;

	if (list.tag != VALUE_ARRAY)
		return OK;
	if (list.len > SOURCE_GROUPS_MAX)
		return err_set(diag, ERR_LIMIT, "%s: more than %d", kinds[kind],
		    SOURCE_GROUPS_MAX);
	for (i = 0; i < list.len; i++) {
		struct group *group = &groups->items[groups->n++];

		group->kind = kind;
		e = group_parse(arena, list.items[i], group, &inner);
		if (e != OK)
			return err_set(diag, e, "%s[%u]: %.900s", kinds[kind],
			    i, inner.text);
	}
	return OK;
}

enum err
groups_open(struct arena *arena, struct value config,
    const struct source_owner *owner, struct groups **ret, struct diag *diag)
{
	struct groups *groups = mem_zalloc(sizeof(*groups));
	size_t kind;
	enum err e = OK;

	groups->owner = owner;
	groups->items = mem_calloc(ARRAY_LEN(kinds) * SOURCE_GROUPS_MAX,
	    sizeof(*groups->items));
	for (kind = 0; e == OK && kind < ARRAY_LEN(kinds); kind++)
		e = groups_add(groups, arena, config, (enum group_kind)kind,
		    diag);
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
