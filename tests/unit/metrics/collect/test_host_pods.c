/* Tests the reader of a node's pods on the recorded trees in tests/lib/data/nodes. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/str_split.h"
#include "metrics/collect/host_pods.h"
#include "metrics/collect/pod_cgroup.h"
#include "unit/harness.h"

#define BURSTABLE "1b4e28ba-2fa1-41d2-883f-0016d3cca427"
#define GUARANTEED "6fa459ea-ee8a-4ca4-894e-db77e160355e"
#define BEST_EFFORT "886313e1-3b8a-4372-9b90-0c9aee199e5d"
#define NEW "00000000-0000-4000-8000-000000000000"
#define PODS "sys/fs/cgroup/custom/kubepods/burstable/" /* In v2-cgroupfs.txt. */

enum { SETTLE_POLLS = 30 }; /* They suffice for a scan and two retries. */

static struct {
	struct arena *arena;
	char root[32];
	struct host_pods *host;
	struct map readings; /* Of the last poll, by UID. */
	struct diag diag;
} t;

static int
set_up(void **state)
{
	UNUSED(state);
	t.arena = arena_new();
	memcpy(t.root, "/tmp/regent-node-XXXXXX", 24);
	assert_non_null(mkdtemp(t.root));
	t.host = host_pods_new(t.root, 2);
	return 0;
}

static int
tear_down(void **state)
{
	UNUSED(state);
	host_pods_free(t.host);
	map_fini(&t.readings);
	assert_int_equal(file_remove_tree(t.root, NULL), OK);
	arena_free(t.arena);
	return 0;
}

TEST_FIXTURE(set_up, tear_down);

#define TEXT(...) arena_printf(t.arena, __VA_ARGS__)

/* Returns the path of `name`, whose directory then exists. */
static const char *
prepare(const char *name)
{
	char *path = TEXT("%s/%s", t.root, name);

	for (char *p = path + strlen(t.root) + 1; (p = strchr(p, '/')) != NULL; *p++ = '/') {
		*p = '\0';
		(void)mkdir(path, 0700);
	}
	return path;
}

static void
put(const char *name, const char *text)
{
	assert_int_equal(file_write(prepare(name), text, strlen(text), NULL), OK);
}

static void
remove_tree(const char *name)
{
	assert_int_equal(file_remove_tree(prepare(name), NULL), OK);
}

static void
unpack(const char *recording)
{
	const char *top = getenv("srcdir");
	struct buf file = { 0 };
	struct str rest;

	assert_int_equal(file_read(TEXT("%s/tests/lib/data/nodes/%s.txt", top != NULL ? top : ".",
				       recording),
			     1 << 20, &file, NULL),
	    OK);
	rest = buf_str(&file);
	str_take_until(&rest, "==> ");
	while (rest.len != 0) {
		const char *name = str_copy(t.arena, str_take_until(&rest, " <==\n")).p;
		struct str text = str_copy(t.arena, str_take_until(&rest, "==> "));

		if (str_eq_c(text, "link to proc/1/net/dev\n"))
			assert_int_equal(link(prepare("proc/1/net/dev"), prepare(name)), 0);
		else
			put(name, text.p);
	}
	buf_fini(&file);
}

static void
on_reading(void *arg, const struct pod_reading *reading)
{
	UNUSED(arg);
	assert_null(map_put(&t.readings, str_copy(t.arena, str_from_c(reading->uid)),
	    arena_memdup(t.arena, reading, sizeof(*reading))));
}

/* Returns the result of the last of `n` polls. */
static enum err
poll_times(unsigned n)
{
	enum err e = OK;

	while (n-- > 0) {
		map_fini(&t.readings);
		t.diag = (struct diag){ 0 };
		e = host_pods_poll(t.host, on_reading, NULL, &t.diag);
	}
	return e;
}

/* Returns the pod's bytes at the last poll, or -1 if it had no reading. */
static intmax_t
bytes_of(const char *uid)
{
	const struct pod_reading *reading = map_get(&t.readings, str_from_c(uid));

	return reading == NULL ? -1 : (intmax_t)reading->received_bytes;
}

static void
assert_reading(const char *uid, double used_s, intmax_t bytes, double request)
{
	const struct pod_reading *reading = map_get(&t.readings, str_from_c(uid));

	assert_non_null(reading);
	assert_float_equal(reading->used_s, used_s, 1e-5);
	assert_int_equal(bytes_of(uid), bytes);
	/* One step of cpu.weight is 26 thousandths of a core. */
	assert_true(reading->request <= request && reading->request > request - 0.026);
}

static void
add_cgroup(const char *dir)
{
	put(TEXT("%s/cpu.stat", dir), "usage_usec 1000000\n");
	put(TEXT("%s/cpu.weight", dir), "39\n");
}

/* `path` is as the reader sees it. `ids` are those of the process in the deeper PID namespaces. */
static void
add_process(unsigned pid, const char *path, const char *ids, unsigned bytes)
{
	put(TEXT("proc/%u/cgroup", pid), TEXT("0::%s\n", path));
	put(TEXT("proc/%u/status", pid), TEXT("Name:\tapp\nNSpid:\t%u\t%s\n", pid, ids));
	put(TEXT("proc/%u/net/dev", pid), TEXT("    lo: 999 1\n  eth0: %u 1\n", bytes));
}

/* Unpacks a node, and adds the pod NEW without a process. */
static void
unpack_with_new_pod(void)
{
	unpack("v2-cgroupfs");
	add_cgroup(PODS "pod" NEW);
}

/* Layouts. The other pods of these nodes are BestEffort, on the host's network, or the reader's. */

TEST(cgroup_v2_with_systemd_is_read)
{
	unpack("v2-systemd");
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(t.readings.n, 2);
	assert_reading(BURSTABLE, 3.325160, 1312, 0.5);
	assert_reading(GUARANTEED, 4.035137, 1452, 1);
}

TEST(cgroup_v2_with_cgroupfs_is_read)
{
	unpack("v2-cgroupfs");
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(t.readings.n, 2);
	assert_reading(BURSTABLE, 0.005323, 1452, 0.5);
	assert_reading(GUARANTEED, 0.002475, 1452, 1);
}

TEST(cgroup_v1_with_systemd_is_read)
{
	unpack("v1-systemd");
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(t.readings.n, 2);
	assert_reading(BURSTABLE, 2.036313, 1452, 0.5);
	assert_reading(GUARANTEED, 2.548727, 1452, 1);
}

TEST(cgroup_v1_with_cgroupfs_is_read)
{
	unpack("v1-cgroupfs");
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(t.readings.n, 2);
	assert_reading(BURSTABLE, 0.017070, 1522, 0.5);
	assert_reading(GUARANTEED, 0.012731, 1522, 1);
}

TEST(real_kubelet_in_a_container_is_read)
{
	unpack("v1-cgroupfs-nested");
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(t.readings.n, 3);
	assert_reading("2be5118f-13d9-4533-9601-7ab9c2156e9c", 4.29033249, 992472, 0.02);
}

TEST(systemd_slices_below_a_cgroup_root_are_read)
{
	/* kind has these names. */
	const char *pod =
	    "kubelet-kubepods-burstable-pod00000000_0000_4000_8000_000000000000.slice";

	put("sys/fs/cgroup/cgroup.controllers", "cpu\n");
	add_cgroup(TEXT("sys/fs/cgroup/kubelet.slice/kubelet-kubepods.slice/"
			"kubelet-kubepods-burstable.slice/%s",
	    pod));
	add_process(1, "/../../../../../init.scope", "", 1);
	add_process(500, TEXT("/../../%s/cri-containerd-1.scope", pod), "1", 7);
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(bytes_of(NEW), 7);
}

/* Requests */

TEST(request_is_a_lower_bound_under_both_formulas)
{
	for (unsigned shares = 2; shares <= 262144; shares++) {
		double x = log2(shares), cores = shares / 1024.0 * (1 + 1e-9);
		double linear = (double)(1 + (uint64_t)(shares - 2) * 9999 / 262142);
		double quadratic = ceil(pow(10, (x * x + 125 * x) / 612 - 7.0 / 34));

		assert_true(pod_cgroup_request(linear, WEIGHT_LINEAR) <= cores);
		assert_true(pod_cgroup_request(linear, WEIGHT_UNKNOWN) <= cores);
		assert_true(pod_cgroup_request(quadratic, WEIGHT_UNKNOWN) <= cores);
	}
}

TEST(kubelet_with_the_quadratic_formula_is_noticed)
{
	unpack("v2-cgroupfs");
	put("sys/fs/cgroup/custom/kubepods/cpu.weight", "174\n"); /* Two cores. */
	put("sys/fs/cgroup/custom/kubepods/pod" GUARANTEED "/cpu.weight", "100\n");
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_float_equal(((const struct pod_reading *)map_get(&t.readings, STR(GUARANTEED)))
			       ->request,
	    0.99, 0.01);
}

/* Processes */

TEST(first_process_of_a_container_is_preferred)
{
	unpack_with_new_pod();
	for (unsigned pid = 500; pid < 520; pid++)
		add_process(pid, "/../../pod" NEW "/1", pid % 2 == 0 ? "11" : "5\t1", 1);
	add_process(510, "/../../pod" NEW "/1", "1", 7);
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(bytes_of(NEW), 7);
}

TEST(exited_process_is_replaced_but_not_by_a_zombie)
{
	unpack_with_new_pod();
	add_process(500, "/../../pod" NEW "/1", "1", 7);
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	remove_tree("proc/500/net");
	add_process(501, "/../../pod" NEW "/1", "2", 8);
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(bytes_of(NEW), 8);
}

TEST(reused_process_id_yields_no_reading)
{
	unpack_with_new_pod();
	add_process(500, "/../../pod" NEW "/1", "1", 7);
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	add_process(500, "/../../pod" BURSTABLE "/1", "1", 8);
	assert_int_equal(poll_times(1), OK);
	assert_int_equal(bytes_of(NEW), -1);
}

TEST(removed_pod_is_forgotten)
{
	unpack("v2-cgroupfs");
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	remove_tree(PODS "pod" BURSTABLE);
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(t.readings.n, 1);
}

TEST(scan_of_many_processes_takes_several_polls)
{
	enum { POLLS = 3, N = POLLS * HOST_PROCESSES_PER_POLL };
	size_t n_early;

	unpack("v2-cgroupfs");
	/* A directory lists its entries in any order, so the pods are spread among the others. */
	for (unsigned i = 0; i < N; i++) {
		const char *name = TEXT("pod%032x", i);

		if (i % 50 != 0) {
			prepare(TEXT("proc/%u/", 1000 + i));
			continue;
		}
		add_cgroup(TEXT(PODS "%s", name));
		add_process(1000 + i, TEXT("/../../%s/1", name), "1", 7);
	}
	assert_int_equal(poll_times(2), OK);
	n_early = t.readings.n;
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(t.readings.n, N / 50 + 2);
	assert_in_range(n_early, 0, t.readings.n - 1);
}

TEST(pod_without_a_process_causes_ever_fewer_scans)
{
	unpack_with_new_pod();
	assert_int_equal(poll_times(300), OK);
	add_process(500, "/../../pod" NEW "/1", "1", 7);
	assert_int_equal(poll_times(100), OK);
	assert_int_equal(bytes_of(NEW), -1);
	assert_int_equal(poll_times(200), OK);
	assert_int_equal(bytes_of(NEW), 7);
}

/* Hostile pods */

TEST(process_cannot_pose_as_another_pod)
{
	unpack_with_new_pod();
	add_process(500, "/../../pod" BURSTABLE "/1/pod" NEW, "1", 7);
	add_process(501,
	    "/../../../besteffort/pod" BEST_EFFORT "/custom/kubepods/burstable/pod" NEW, "1", 7);
	add_process(502, "/../../../../../user.slice/custom/kubepods/burstable/pod" NEW, "1", 7);
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(bytes_of(NEW), -1);
}

TEST(cgroup_cannot_pose_as_another_pod)
{
	const char *const places[] = { PODS "pod" BURSTABLE "/1/kubepods",
		"sys/fs/cgroup/user.slice/user-1.slice/kubepods" };

	unpack("v2-cgroupfs");
	for (size_t i = 0; i < ARRAY_LEN(places); i++)
		add_cgroup(TEXT("%s/pod" GUARANTEED, places[i]));
	add_cgroup(TEXT("%s/pod" NEW, places[0]));
	add_process(500, "/../../pod" BURSTABLE "/1/kubepods/pod" NEW, "2", 7);
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	assert_int_equal(t.readings.n, 2);
	assert_reading(GUARANTEED, 0.002475, 1452, 1);
}

TEST(pod_with_too_many_interfaces_is_reported_and_spares_the_others)
{
	struct buf text = { 0 };

	unpack_with_new_pod();
	add_process(500, "/../../pod" NEW "/1", "1", 7);
	for (unsigned i = 0; i < 10000; i++)
		buf_printf(&text, "veth%u: 1 1\n", i);
	put("proc/500/net/dev", buf_cstr(&text));
	buf_fini(&text);
	assert_int_equal(poll_times(SETTLE_POLLS), ERR_LIMIT);
	assert_int_equal(t.readings.n, 2);
}

TEST(too_many_pods_are_reported)
{
	unpack("v2-cgroupfs");
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	for (unsigned i = 0; i < HOST_PODS_MAX; i++)
		prepare(TEXT(PODS "pod%032x/", i));
	assert_int_equal(poll_times(1), ERR_LIMIT);
	assert_int_equal(t.readings.n, 2);
}

/* Mounts */

TEST(each_missing_part_is_named_until_it_appears)
{
	assert_int_equal(poll_times(SETTLE_POLLS), ERR_NOTFOUND);
	assert_non_null(strstr(t.diag.text, "/sys/fs/cgroup"));
	put("sys/fs/cgroup/cgroup.controllers", "cpu\n");
	assert_int_equal(poll_times(SETTLE_POLLS), ERR_IO);
	assert_non_null(strstr(t.diag.text, "/proc/1"));
	add_process(1, "/", "", 1);
	assert_int_equal(poll_times(SETTLE_POLLS), ERR_NOTFOUND);
	assert_non_null(strstr(t.diag.text, "no cgroup of a pod"));
	add_cgroup(PODS "pod" NEW); /* It may be the reader's own. */
	assert_int_equal(poll_times(SETTLE_POLLS), OK);
	add_cgroup(PODS "pod" BURSTABLE);
	assert_int_equal(poll_times(SETTLE_POLLS), ERR_NOTFOUND);
	assert_non_null(strstr(t.diag.text, "no process"));
}
