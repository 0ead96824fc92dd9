/* Parses the kubelet's cgroup names, and converts weights back to requests. */
#include "metrics/collect/pod_cgroup.h"

#include <math.h>

#include "base/str_split.h"

enum {
	STATIC_UID_LEN = 32, /* A static pod has a hash in place of a UUID. */
	SHARES_PER_CORE = 1024,
	SHARES_MIN = 2,
	SHARES_MAX = 262144,
	WEIGHT_MAX = 10000,
};

/* Returns the name that the cgroupfs driver would use, apart from the underscores in a UID. */
static struct str
own_name(struct str name)
{
	size_t start;

	if (!str_ends_with(name, STR(".slice")))
		return name;
	name.len -= strlen(".slice");
	for (start = name.len; start > 0 && name.p[start - 1] != '-';)
		start--;
	return str_from(name.p + start, name.len - start);
}

bool
pod_cgroup_is_named(struct str name, const char *part)
{
	return str_eq_c(own_name(name), part);
}

bool
pod_cgroup_uid(struct str name, char uid[POD_UID_MAX + 1])
{
	const size_t prefix = strlen("pod");

	name = own_name(name);
	if (!str_starts_with(name, STR("pod")) ||
	    (name.len != prefix + POD_UID_MAX && name.len != prefix + STATIC_UID_LEN))
		return false;
	for (size_t i = prefix; i < name.len; i++)
		uid[i - prefix] = name.p[i] == '_' ? '-' : name.p[i];
	uid[name.len - prefix] = '\0';
	return strspn(uid, "0123456789abcdef-") == name.len - prefix;
}

/* Returns the path in the line "ID:CONTROLLER,...:PATH". The kernel allows no newline in a name. */
static struct str
hierarchy_path(struct str text, const char *controller)
{
	while (text.len != 0) {
		struct str line = str_take_until(&text, "\n"), controllers;

		str_take_until(&line, ":"); /* The ID. */
		controllers = str_take_until(&line, ":");
		do {
			if (str_eq_c(str_take_until(&controllers, ","), controller))
				return line;
		} while (controllers.len != 0);
	}
	return STR("");
}

bool
pod_cgroup_of_process(struct str text, const char *controller, char uid[POD_UID_MAX + 1],
    struct str *ret_path)
{
	struct str path = hierarchy_path(text, controller), rest = path;

	while (rest.len != 0) {
		struct str name = str_take_until(&rest, "/");

		if (pod_cgroup_uid(name, uid)) {
			*ret_path = str_from(path.p, (size_t)(name.p - path.p) + name.len);
			return true;
		}
	}
	return false;
}

bool
pod_cgroup_is_at(struct str seen, struct str path)
{
	/* Without a cgroup namespace, a node that is itself a container sees the whole path, but
	 * has only its own part mounted. */
	if (!str_starts_with(seen, STR("/../")))
		return str_ends_with(seen, path);
	/* In a namespace, the path leads from the reader's cgroup up to the common ancestor. */
	while (str_starts_with(seen, STR("/../")))
		seen = str_from(seen.p + strlen("/.."), seen.len - strlen("/.."));
	return str_ends_with(path, seen);
}

/* Inverts weight = 1 + floor((shares - 2) * 9999 / 262142). */
static double
linear_shares(double weight)
{
	return SHARES_MIN + (weight - 1) * (SHARES_MAX - SHARES_MIN) / (WEIGHT_MAX - 1);
}

/* Inverts weight = ceil(10 ^ ((x * x + 125 * x) / 612 - 7 / 34)), where x = log2(shares). */
static double
quadratic_shares(double weight)
{
	if (weight < 2)
		return SHARES_MIN;
	return exp2((sqrt(125 * 125 + 4 * 612 * (log10(weight - 1) + 7.0 / 34)) - 125) / 2);
}

double
pod_cgroup_request(double weight, enum weight_scale scale)
{
	double shares = scale == WEIGHT_SHARES ? weight : linear_shares(weight);

	if (scale == WEIGHT_UNKNOWN)
		shares = fmin(shares, quadratic_shares(weight));
	return fmin(fmax(shares, SHARES_MIN), SHARES_MAX) / SHARES_PER_CORE;
}
