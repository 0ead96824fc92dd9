/* Fuzzes the parsers of a node's cgroup names and /proc files, with the input as each of them. */
#include <math.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "metrics/collect/pod_cgroup.h"
#include "metrics/collect/procfs.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool condition)
{
	if (!condition)
		abort();
}

/* No cgroup above the pod that is found may have a pod's name. */
static void
check_process(struct str text, const char *controller)
{
	char uid[POD_UID_MAX + 1], other[POD_UID_MAX + 1];
	struct str path;
	size_t start = 0;

	if (!pod_cgroup_of_process(text, controller, uid, &path))
		return;
	for (size_t i = 0; i < path.len; i++)
		if (path.p[i] == '/') {
			must(!pod_cgroup_uid(str_from(path.p + start, i - start), other));
			start = i + 1;
		}
	must(pod_cgroup_uid(str_from(path.p + start, path.len - start), other));
	must(strcmp(uid, other) == 0 && pod_cgroup_is_at(path, path));
	(void)pod_cgroup_is_at(path, text);
}

static void
check_files(const uint8_t *data, size_t size)
{
	char dir[] = "/tmp/regent-fuzz-XXXXXX";
	struct arena *arena = arena_new();
	double number;

	must(mkdtemp(dir) != NULL && mkdir(arena_printf(arena, "%s/net", dir), 0700) == 0);
	must(file_write(arena_printf(arena, "%s/net/dev", dir), data, size, NULL) == OK);
	must(file_write(arena_printf(arena, "%s/status", dir), data, size, NULL) == OK);
	if (procfs_read_received_bytes(dir, &number, NULL) == OK)
		must(isfinite(number) && number >= 0);
	(void)procfs_is_container_init(dir);
	if (procfs_read_number(dir, "status", "usage_usec ", &number, NULL) == OK)
		must(isfinite(number) && number >= 0);
	if (procfs_read_number(dir, "status", "", &number, NULL) == OK)
		for (enum weight_scale scale = WEIGHT_SHARES; scale <= WEIGHT_UNKNOWN; scale++)
			must(isnormal(pod_cgroup_request(number, scale)));
	must(file_remove_tree(dir, NULL) == OK);
	arena_free(arena);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	check_process(str_from((const char *)data, size), "");
	check_process(str_from((const char *)data, size), "cpuacct");
	check_files(data, size);
	return 0;
}
