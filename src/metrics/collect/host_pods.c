/* Finds a node's pods in the cgroup tree, and one process of each in /proc.
 *
 * The cost of a poll depends only on the number of pods. The tree is searched for the kubelet's
 * cgroup once, and nothing below a pod's cgroup is ever listed. The processes are scanned only
 * while a pod lacks one, a part at each poll. */
#include "metrics/collect/host_pods.h"

#include <dirent.h>
#include <errno.h>
#include <sys/stat.h>

#include "metrics/collect/pod_cgroup.h"
#include "metrics/collect/procfs.h"

enum {
	/* A node in a container, with a cgroupRoot, has /system.slice/ID/kubelet.slice/kubepods. */
	SEARCH_DEPTH_MAX = 6,
	SEARCH_CGROUPS_MAX = 2048, /* A host has a few hundred outside its pods. */
	SEARCH_RETRY_POLLS = 10,
	KUBELETS_MAX = 16, /* Only the nodes of a test cluster share a tree. */
	SCAN_MS_MAX = 50, /* Of CPU time per poll, since a pod can make its paths long. */
	SCAN_PAUSE_FACTOR = 3, /* Of the polls that the last scan took. */
	/* The longest wait for a pod in which no process is found. The reader's own pod is one,
	 * since a cgroup namespace hides its name. */
	SCAN_RETRY_POLLS_MAX = 600,
	FAILED_POLLS_MIN = 3, /* A cgroup that is being created or removed fails briefly. */
};

/* The directories are below sys/fs/cgroup. */
static const struct layout {
	const char *usage_dir, *usage_file, *usage_prefix;
	double usage_per_s;
	const char *weight_dir, *weight_file;
	const char *controller; /* In /proc/PID/cgroup. */
} layouts[] = {
	{ "/cpuacct", "cpuacct.usage", "", 1e9, "/cpu", "cpu.shares", "cpuacct" },
	{ "/cpu,cpuacct", "cpuacct.usage", "", 1e9, "/cpu,cpuacct", "cpu.shares", "cpuacct" },
	{ "", "cpu.stat", "usage_usec ", 1e6, "", "cpu.weight", "" },
};

typedef VEC(const char *) path_list;

struct pod {
	char uid[POD_UID_MAX + 1];
	char *path; /* Of its cgroup, below the hierarchy's mount point. */
	uint64_t listed_at; /* Like all times here, it is a count of polls. */
	unsigned n_failures; /* Consecutive polls. */
	bool has_run;
	uint64_t pid; /* 0 while no process is known. */
	bool has_init; /* The process is a container's first, and so lives as long as that. */
	uint64_t scan_at, scan_delay;
};

struct host_pods {
	const char *root;
	unsigned n_cpus;
	uint64_t now;
	struct arena *scratch; /* Of one poll. */

	const struct layout *layout;
	enum weight_scale scale;
	struct arena *search_arena;
	path_list kubelets; /* The cgroups named kubepods, the outermost first. */
	uint64_t search_at;

	struct map pods; /* By UID. */
	struct stat host_network; /* Of the first process's net/dev. */
	DIR *scan; /* NULL between scans. */
	uint64_t scan_started_at, scan_at;
};

static const char *
cgroup_dir(struct host_pods *host, const char *hierarchy, const char *path)
{
	return arena_printf(host->scratch, "%s/sys/fs/cgroup%s%s", host->root, hierarchy, path);
}

static const char *
process_dir(struct host_pods *host, uint64_t pid)
{
	return arena_printf(host->scratch, "%s/proc/%llu", host->root, (unsigned long long)pid);
}

static struct str
last_name(const char *path)
{
	return str_from_c(strrchr(path, '/') + 1);
}

/* Cgroups */

/* Appends the paths of the cgroups directly below `path`, until `out` has `n_max`. */
static void
list_children(struct host_pods *host, const char *path, size_t n_max, path_list *out)
{
	DIR *dir = opendir(cgroup_dir(host, host->layout->usage_dir, path));
	const struct dirent *entry;

	if (dir == NULL)
		return;
	while (out->n < n_max && (entry = readdir(dir)) != NULL)
		if (entry->d_type == DT_DIR && entry->d_name[0] != '.')
			avec_push(host->scratch, out,
			    arena_printf(host->scratch, "%s/%s", path, entry->d_name));
	closedir(dir);
}

/* Searches breadth first, because a limit must cut off only what lies deeper than a kubelet. */
static void
find_kubelets(struct host_pods *host)
{
	path_list queue = { 0 };
	size_t i = 0;

	list_children(host, "", SEARCH_CGROUPS_MAX, &queue);
	for (unsigned depth = 1; depth <= SEARCH_DEPTH_MAX; depth++)
		for (size_t end = queue.n; i < end && host->kubelets.n < KUBELETS_MAX; i++) {
			const char *path = queue.items[i];

			if (pod_cgroup_is_named(last_name(path), "kubepods"))
				avec_push(host->search_arena, &host->kubelets,
				    arena_strdup(host->search_arena, path));
			else if (queue.n < SEARCH_CGROUPS_MAX)
				list_children(host, path, SEARCH_CGROUPS_MAX, &queue);
		}
}

static enum err
read_weight(struct host_pods *host, const char *path, double *ret, struct diag *diag)
{
	return procfs_read_number(cgroup_dir(host, host->layout->weight_dir, path),
	    host->layout->weight_file, "", ret, diag);
}

/* The kubelet weighs pods by the linear formula, whatever the runtime does for their containers.
 * Should it adopt the other one, its own weight would stand for more CPUs than the node has. To
 * assume that always would make a pod with one core look full at 30% of its request. */
static enum weight_scale
find_scale(struct host_pods *host)
{
	double weight;

	if (host->layout->controller[0] != '\0')
		return WEIGHT_SHARES;
	if (read_weight(host, host->kubelets.items[0], &weight, NULL) == OK &&
	    pod_cgroup_request(weight, WEIGHT_LINEAR) <= host->n_cpus)
		return WEIGHT_LINEAR;
	return WEIGHT_UNKNOWN;
}

static const struct layout *
find_layout(struct host_pods *host)
{
	struct stat st;

	for (const struct layout *l = layouts; l < layouts + ARRAY_LEN(layouts); l++) {
		/* Before Linux 5.8, the root of cgroup v2 has no cpu.stat. */
		const char *file = l->controller[0] == '\0' ? "/cgroup.controllers" :
							      "/cpuacct.usage";

		if (stat(cgroup_dir(host, l->usage_dir, file), &st) == 0)
			return l;
	}
	return NULL;
}

static void
search_tree(struct host_pods *host)
{
	host->search_at = host->now + SEARCH_RETRY_POLLS;
	arena_reset(host->search_arena);
	host->kubelets = (path_list){ 0 };
	host->layout = find_layout(host);
	if (host->layout != NULL)
		find_kubelets(host);
	if (host->kubelets.n != 0)
		host->scale = find_scale(host);
}

static void
pod_free(struct pod *pod)
{
	mem_free(pod->path);
	mem_free(pod);
}

/* Returns false if there is no room for the pod. Of two cgroups with one UID, the first counts. */
static bool
note_pod(struct host_pods *host, const char *uid, const char *path)
{
	struct pod *pod = map_get(&host->pods, str_from_c(uid));

	if (pod == NULL) {
		if (host->pods.n == HOST_PODS_MAX)
			return false;
		pod = mem_zalloc(sizeof(*pod));
		memcpy(pod->uid, uid, strlen(uid) + 1);
		pod->path = mem_strdup(path);
		(void)map_put(&host->pods, str_from_c(pod->uid), pod);
	}
	if (strcmp(pod->path, path) == 0)
		pod->listed_at = host->now;
	return true;
}

/* Updates the set of pods. Returns false if there are too many. */
static bool
list_pods(struct host_pods *host)
{
	char uid[POD_UID_MAX + 1];
	struct map_entry *entry;
	bool fits = true;

	for (size_t k = 0; k < host->kubelets.n; k++) {
		const size_t n_max = 2 * HOST_PODS_MAX; /* It leaves room to notice an excess. */
		path_list paths = { 0 };

		list_children(host, host->kubelets.items[k], n_max, &paths);
		for (size_t i = 0; i < paths.n; i++)
			if (pod_cgroup_is_named(last_name(paths.items[i]), "burstable"))
				list_children(host, paths.items[i], n_max, &paths);
			else if (pod_cgroup_uid(last_name(paths.items[i]), uid))
				fits &= note_pod(host, uid, paths.items[i]);
	}
	for (size_t i = 0; (entry = map_next(&host->pods, &i)) != NULL;)
		if (((const struct pod *)entry->data)->listed_at != host->now)
			pod_free(map_delete(&host->pods, entry->key));
	return fits;
}

/* Processes */

/* Identifies a network namespace by the inode of its net/dev, because only a process's owner may
 * follow its link ns/net. It fails for a process that has exited, even if that is still listed. */
static bool
stat_network(struct host_pods *host, const char *process, struct stat *ret)
{
	return stat(arena_printf(host->scratch, "%s/net/dev", process), ret) == 0;
}

static struct pod *
pod_of_process(struct host_pods *host, const char *process)
{
	char uid[POD_UID_MAX + 1];
	struct buf text = { 0 };
	struct pod *pod = NULL;
	struct str path;

	if (procfs_read_text(process, "cgroup", &text, NULL) == OK &&
	    pod_cgroup_of_process(buf_str(&text), host->layout->controller, uid, &path))
		pod = map_get(&host->pods, str_from_c(uid));
	if (pod != NULL && !pod_cgroup_is_at(path, str_from_c(pod->path)))
		pod = NULL;
	buf_fini(&text);
	return pod;
}

static void
consider_process(struct host_pods *host, uint64_t pid)
{
	const char *process = process_dir(host, pid);
	struct pod *pod = pod_of_process(host, process);
	struct stat network;

	if (pod == NULL || pod->has_init || !stat_network(host, process, &network))
		return;
	pod->has_init = procfs_is_container_init(process);
	if (pod->has_init || pod->pid == 0)
		pod->pid = pid;
	pod->scan_at = pod->scan_delay = 0;
}

/* Starts a scan if a pod is due for one, and doubles that pod's wait for the next. */
static void
start_scan(struct host_pods *host)
{
	struct map_entry *entry;
	bool is_due = false;

	for (size_t i = 0; (entry = map_next(&host->pods, &i)) != NULL;) {
		struct pod *pod = entry->data;

		if (pod->pid != 0 || !pod->has_run || host->now < pod->scan_at)
			continue;
		pod->scan_delay = MIN(2 * pod->scan_delay + 1, (uint64_t)SCAN_RETRY_POLLS_MAX);
		pod->scan_at = host->now + pod->scan_delay;
		is_due = true;
	}
	if (!is_due)
		return;
	host->scan = opendir(arena_printf(host->scratch, "%s/proc", host->root));
	host->scan_started_at = host->now;
}

static void
continue_scan(struct host_pods *host)
{
	int64_t end_ns = clock_thread_ns() + SCAN_MS_MAX * NS_PER_MS;

	for (unsigned i = 0; i < HOST_PROCESSES_PER_POLL && clock_thread_ns() < end_ns; i++) {
		const struct dirent *entry = readdir(host->scan);
		uint64_t pid;

		if (entry == NULL) {
			closedir(host->scan);
			host->scan = NULL;
			host->scan_at = host->now +
			    SCAN_PAUSE_FACTOR * (host->now - host->scan_started_at + 1);
			return;
		}
		if (str_to_u64(str_from_c(entry->d_name), &pid))
			consider_process(host, pid);
	}
}

/* Readings */

static enum err
read_pod(struct host_pods *host, struct pod *pod, pod_reading_fn *fn, void *arg, struct diag *diag)
{
	const struct layout *layout = host->layout;
	const char *process = process_dir(host, pod->pid);
	struct pod_reading reading = { .uid = pod->uid };
	struct stat network;
	double usage, weight;
	enum err e;

	/* The process may have exited, and another may have its ID. */
	if (pod->pid == 0 || pod_of_process(host, process) != pod ||
	    !stat_network(host, process, &network)) {
		pod->pid = 0;
		pod->has_init = false;
	} else if (network.st_ino == host->host_network.st_ino) {
		return OK;
	}
	e = read_weight(host, pod->path, &weight, diag);
	if (e == OK && pod->pid != 0)
		e = procfs_read_received_bytes(process, &reading.received_bytes, diag);
	if (e == OK)
		e = procfs_read_number(cgroup_dir(host, layout->usage_dir, pod->path),
		    layout->usage_file, layout->usage_prefix, &usage, diag);
	if (e != OK)
		return e;
	pod->has_run = usage > 0;
	reading.used_s = usage / layout->usage_per_s;
	reading.request = pod_cgroup_request(weight, host->scale);
	if (pod->pid != 0)
		fn(arg, &reading);
	return OK;
}

static enum err
read_pods(struct host_pods *host, pod_reading_fn *fn, void *arg, struct diag *diag)
{
	struct map_entry *entry;
	enum err e = OK;

	for (size_t i = 0; (entry = map_next(&host->pods, &i)) != NULL;) {
		struct pod *pod = entry->data;
		struct diag inner = { 0 };
		enum err result = read_pod(host, pod, fn, arg, &inner);

		pod->n_failures = result == OK ? 0 : pod->n_failures + 1;
		if (e == OK && pod->n_failures >= FAILED_POLLS_MIN)
			e = err_set(diag, result, "%s", inner.text);
	}
	return e;
}

/* Returns true if the scans find no process of any pod. One pod may be the reader's own. */
static bool
lacks_processes(const struct host_pods *host)
{
	struct map_entry *entry;
	size_t n_missed = 0;

	for (size_t i = 0; (entry = map_next(&host->pods, &i)) != NULL;) {
		const struct pod *pod = entry->data;

		if (pod->pid != 0)
			return false;
		n_missed += pod->scan_delay > 1; /* Its second scan has begun. */
	}
	return n_missed > 1;
}

enum err
host_pods_poll(struct host_pods *host, pod_reading_fn *fn, void *arg, struct diag *diag)
{
	bool fits;
	enum err e;

	arena_reset(host->scratch);
	host->now++;
	if (host->pods.n == 0 && host->now >= host->search_at)
		search_tree(host);
	if (host->layout == NULL)
		return err_set(diag, ERR_NOTFOUND,
		    "%s/sys/fs/cgroup has no readable cgroups: mount the host's there", host->root);
	if (!stat_network(host, process_dir(host, 1), &host->host_network))
		return err_set(diag, ERR_IO,
		    "%s/proc/1/net/dev: %s: mount the host's /proc, without hidepid", host->root,
		    strerror(errno));
	fits = list_pods(host);
	e = read_pods(host, fn, arg, diag);
	if (host->scan == NULL && host->now >= host->scan_at)
		start_scan(host);
	if (host->scan != NULL)
		continue_scan(host);
	if (e != OK)
		return e;
	if (!fits)
		return err_set(diag, ERR_LIMIT, "the node has more than %d pods", HOST_PODS_MAX);
	if (host->pods.n == 0)
		return err_set(diag, ERR_NOTFOUND,
		    "%s/sys/fs/cgroup has no cgroup of a pod with a request", host->root);
	if (lacks_processes(host))
		return err_set(diag, ERR_NOTFOUND,
		    "%s/proc shows no process of the %zu pods: mount the host's /proc there",
		    host->root, host->pods.n);
	return OK;
}

struct host_pods *
host_pods_new(const char *root, unsigned n_cpus)
{
	struct host_pods *host = mem_zalloc(sizeof(*host));

	host->root = root;
	host->n_cpus = n_cpus;
	host->scratch = arena_new();
	host->search_arena = arena_new();
	return host;
}

void
host_pods_free(struct host_pods *host)
{
	struct map_entry *entry;

	if (host == NULL)
		return;
	for (size_t i = 0; (entry = map_next(&host->pods, &i)) != NULL;)
		pod_free(entry->data);
	map_fini(&host->pods);
	if (host->scan != NULL)
		closedir(host->scan);
	arena_free(host->scratch);
	arena_free(host->search_arena);
	mem_free(host);
}
