/* Finds controller pods with `kubectl get`, and tunnels through `kubectl exec`. */
#include "cli/client/kubectl.h"

#include <stdio.h>

#define CONTEXT_PARAMETER "?context="
#define LABELS "app.kubernetes.io/name=regent,app.kubernetes.io/component=controller"
#define USUAL_NAMESPACE "regent"
#define ABSENT "<none>" /* What kubectl prints in an empty column. */

enum { OUTPUT_MAX = 1 << 20 }; /* Bytes that `kubectl get` may print. */

struct search {
	struct arena *arena;
	const char *context; /* "" for the current one. */
	const char *namespace; /* NULL for all. */
	int64_t deadline;
};

struct pod {
	char namespace[64], release[64], name[254], ready[16], deleted[32];
};

/* Runs kubectl to its end, and returns its output in the arena. */
static enum err
read_output(const struct search *s, const char *const argv[], bool quiet, char **ret,
    struct diag *diag)
{
	struct admin_conn conn;
	struct buf out = { 0 };
	enum err e = admin_conn_open_command(argv, quiet, &conn, diag);

	if (e != OK)
		return e;
	while (e == OK && out.len <= OUTPUT_MAX)
		e = admin_conn_read(&conn, s->deadline, &out, NULL);
	if (e == ERR_CLOSED)
		e = admin_conn_wait(&conn) ?
		    OK :
		    err_set(diag, ERR_CLOSED, "kubectl %s %s failed", argv[1], argv[2]);
	else if (e == OK)
		e = err_set(diag, ERR_LIMIT, "kubectl printed more than %d bytes", OUTPUT_MAX);
	else
		e = err_set(diag, e, "kubectl %s %s timed out", argv[1], argv[2]);
	if (e == OK)
		*ret = arena_strdup(s->arena, buf_cstr(&out));
	admin_conn_close(&conn);
	buf_fini(&out);
	return e;
}

enum { RANK_MAX = 3 };

/* A pod that is not ready is better than none: without a quorum no pod is ready, and
 * that is when an operator needs one. */
static int
rank(const struct pod *pod)
{
	return 2 * (strcmp(pod->deleted, ABSENT) == 0) + (strcmp(pod->ready, "True") == 0);
}

static struct kubectl_pods
sort_pods(const struct search *s, const struct pod pods[], size_t n)
{
	struct kubectl_pods sorted = { .context = s->context, .namespace = pods[0].namespace };

	for (int wanted = RANK_MAX; wanted >= 0; wanted--)
		for (size_t i = 0; i < n && sorted.n < KUBECTL_PODS_MAX; i++)
			if (rank(&pods[i]) == wanted)
				sorted.names[sorted.n++] = arena_printf(s->arena, "pod/%s",
				    pods[i].name);
	return sorted;
}

static enum err
find_pods(const struct search *s, struct kubectl_pods *ret, struct diag *diag)
{
	static const char
	    labels[] = LABELS,
	    columns[] =
		"custom-columns=A:.metadata.namespace,"
		"B:.metadata.labels.app\\.kubernetes\\.io/instance,C:.metadata.name,"
		"D:.status.conditions[?(@.type==\"Ready\")].status,E:.metadata.deletionTimestamp";
	const char *const argv[] = { "kubectl", "get", "pods", "--context", s->context,
		"--selector", labels, "--field-selector", "status.phase=Running", "--no-headers",
		"--output", columns, s->namespace == NULL ? "--all-namespaces" : "--namespace",
		s->namespace, NULL };
	VEC(struct pod) pods = { 0 };
	struct pod pod;
	char *text = NULL;
	int used = 0;
	enum err e = read_output(s, argv, s->namespace == NULL, &text, diag);

	if (e != OK)
		return e;
	for (; sscanf(text, "%63s %63s %253s %15s %31s%n", pod.namespace, pod.release, pod.name,
		   pod.ready, pod.deleted, &used) == 5;
	    text += used) {
		avec_push(s->arena, &pods, pod);
		if (strcmp(pod.namespace, pods.items[0].namespace) != 0)
			return err_set(diag, ERR_INVAL,
			    "there are several installations; select one, such as "
			    "--server " KUBECTL_SCHEME "%s or --server " KUBECTL_SCHEME "%s",
			    pods.items[0].namespace, pod.namespace);
		if (strcmp(pod.release, pods.items[0].release) != 0)
			return err_set(diag, ERR_INVAL,
			    "namespace %s has the releases %s and %s; run regent in a pod of one "
			    "with kubectl exec",
			    pod.namespace, pods.items[0].release, pod.release);
	}
	if (pods.n == 0)
		return err_set(diag, ERR_NOTFOUND,
		    "no controller pod is running; check kubectl get pods -A -l " LABELS);
	*ret = sort_pods(s, pods.items, pods.n);
	return OK;
}

enum err
kubectl_list_pods(struct arena *arena, const char *server, int64_t deadline,
    struct kubectl_pods *ret, struct diag *diag)
{
	const char *name = server + strlen(KUBECTL_SCHEME);
	size_t len = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-");
	struct search s = { arena, "", arena_strndup(arena, name, len), deadline };

	if (str_starts_with(str_from_c(name + len), STR(CONTEXT_PARAMETER)))
		s.context = name + len + strlen(CONTEXT_PARAMETER);
	if (len == 0 || name[0] == '-' || (name[len] != '\0' && s.context[0] == '\0'))
		return err_set(diag, ERR_INVAL,
		    "invalid address: expected " KUBECTL_SCHEME "NAMESPACE or " KUBECTL_SCHEME
		    "NAMESPACE" CONTEXT_PARAMETER "NAME");
	return find_pods(&s, ret, diag);
}

enum err
kubectl_connect(const struct kubectl_pods *pods, size_t i, struct admin_conn *ret,
    struct diag *diag)
{
	const char *const argv[] = { "kubectl", "exec", "--context", pods->context, "--namespace",
		pods->namespace, "--stdin", "--quiet", pods->names[i], "--", "regent", "dial-stdio",
		NULL };

	return admin_conn_open_command(argv, false, ret, diag);
}

enum err
kubectl_discover(struct arena *arena, int64_t deadline, const char **ret, struct diag *diag)
{
	static const char *const argv[] = { "kubectl", "config", "current-context", NULL };
	struct search s = { .arena = arena, .deadline = deadline };
	char *context = NULL;
	struct kubectl_pods pods;
	enum err e;

	if (read_output(&s, argv, true, &context, NULL) != OK) {
		*ret = NULL;
		return OK;
	}
	context[strcspn(context, "\n")] = '\0';
	s.context = context;
	e = find_pods(&s, &pods, diag);
	if (e == ERR_CLOSED) { /* The user may not be allowed to list all pods. */
		*diag = (struct diag){ 0 };
		s.namespace = USUAL_NAMESPACE;
		e = find_pods(&s, &pods, diag);
	}
	if (e == OK)
		*ret = arena_printf(arena, KUBECTL_SCHEME "%s" CONTEXT_PARAMETER "%s",
		    pods.namespace, context);
	return e;
}
