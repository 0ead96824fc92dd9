/* Runs kubectl through a shell, and collects its output. */
#include "cli/kubernetes/cluster_reader.h"

#include <stdio.h>
#include <sys/wait.h>

#include "cli/client/client.h"

enum { KUBECTL_OUTPUT_MAX = 256 << 20, SHELL_NOT_FOUND = 127 };

static enum err
kubectl_run(const struct cluster_reader *reader, const char *arguments, struct buf *out,
    struct diag *diag)
{
	struct buf command = { 0 };
	char block[BUFSIZ];
	FILE *output;
	size_t got;
	int status;

	buf_printf(&command, "kubectl %s", arguments);
	shell_flag_add(&command, "kubeconfig", reader->kubeconfig);
	shell_flag_add(&command, "context", reader->context);
	shell_flag_add(&command, "namespace", reader->namespace);
	output = popen(buf_cstr(&command), "r");
	buf_fini(&command);
	if (output == NULL)
		return err_errno(diag, "cannot run kubectl");
	while (out->len <= KUBECTL_OUTPUT_MAX && (got = fread(block, 1, sizeof(block), output)) > 0)
		buf_add(out, block, got);
	status = pclose(output);
	if (out->len > KUBECTL_OUTPUT_MAX)
		return err_set(diag, ERR_LIMIT,
		    "`kubectl %s` printed more than %d MiB; read one namespace at a time",
		    arguments, KUBECTL_OUTPUT_MAX >> 20);
	if (WIFEXITED(status) && WEXITSTATUS(status) == SHELL_NOT_FOUND)
		return err_set(diag, ERR_IO,
		    "cannot read the cluster without kubectl; install it%s", reader->alternative);
	if (status != 0)
		return err_set(diag, ERR_IO,
		    "`kubectl %s` failed; check the kubeconfig and your permissions%s", arguments,
		    reader->alternative);
	return OK;
}

enum err
cluster_reader_discover(struct arena *arena, const struct cluster_reader *reader,
    const char **ret_served, struct diag *diag)
{
	struct buf lines = { 0 };
	enum err e = kubectl_run(reader, "api-resources -o name", &lines, diag);

	/* If an aggregated API is down, kubectl fails but still lists the other resources. */
	if (e != OK && lines.len != 0) {
		*diag = (struct diag){ 0 };
		e = OK;
	}
	if (e == OK)
		*ret_served = arena_printf(arena, "\n%s", buf_cstr(&lines));
	buf_fini(&lines);
	return e;
}

bool
cluster_reader_serves(const char *served, const char *resource)
{
	for (const char *at = served; (at = strstr(at, resource)) != NULL; at++)
		if (at[-1] == '\n' && at[strlen(resource)] == '\n')
			return true;
	return false;
}

enum err
cluster_reader_list(struct arena *arena, const struct cluster_reader *reader, const char *resource,
    struct str *ret_json, struct diag *diag)
{
	struct buf list = { 0 };
	enum err e = kubectl_run(reader,
	    arena_printf(arena, "get %s -o json%s", resource,
		reader->all_namespaces ? " --all-namespaces" : ""),
	    &list, diag);

	if (e == OK)
		*ret_json = buf_move(arena, &list);
	buf_fini(&list);
	return e;
}
