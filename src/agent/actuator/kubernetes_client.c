/* HTTP transport to the Kubernetes API server. It sends the requests that
 * kubernetes_scale.c builds, one at a time per run.
 *
 * The service account token is read for each request, because it is rotated and
 * the read is cheap compared with the request. */
#include "agent/actuator/kubernetes_client.h"

#include <inttypes.h>
#include <stdlib.h>

#include "net/http/http.h"

struct kube_client {
	struct http_client *client;
	struct buf url; /* Base URL without a path. */
	const char *token_file, *ca_file; /* A NULL `ca_file` selects the system's CAs. */
	struct operation *operations; /* List of the runs in progress. */
};

struct operation { /* One run in progress. */
	struct kube_client *kube;
	struct operation *prev, *next;
	struct kube_run run;
	char *key;
	struct workload workload;
	struct http_call *call;
	int64_t end_ns; /* Monotonic timeout of the whole run. */
};

static void
operation_free(struct operation *op)
{
	mem_free(op->key);
	mem_free(op);
}

static void
operation_finish(struct operation *op, enum err e, const char *error)
{
	struct hook_result result = { .e = e, .status = e == OK ? 0 : -1,
		.errors = str_from_c(error) };
	struct buf output = { 0 };

	if (op->next != NULL)
		op->next->prev = op->prev;
	if (op->prev != NULL)
		op->prev->next = op->next;
	else
		op->kube->operations = op->next;
	if (e == OK && op->run.job == WORKLOAD_OBSERVE)
		buf_printf(&output, "{\"replicas\":%" PRIu64 ",\"ready\":%"
		    PRIu64 ",\"requested\":%" PRIu64 "}", op->workload.replicas,
		    op->workload.ready, op->workload.requested);
	result.output = buf_str(&output);
	op->run.fn(op->run.owner, &result);
	buf_fini(&output);
	operation_free(op);
}

static void on_reply(void *owner, const struct http_reply *reply);

static enum err
operation_send(struct operation *op, struct diag *diag)
{
	const struct kube_client *kube = op->kube;
	struct buf url = { 0 }, patch = { 0 }, token = { 0 };
	int64_t left_ms = (op->end_ns - clock_mono_ns()) / NS_PER_MS;
	struct http_call_options request = {
		.reply_max = WORKLOAD_REPLY_MAX,
		.timeout_ms = (unsigned)MAX(left_ms, 1),
		.ca_file = kube->ca_file,
		.fn = on_reply,
		.owner = op,
	};
	const char *headers[4] = { "Accept: application/json" };
	size_t n = 1;
	enum err e = kube->token_file[0] == '\0' ? OK :
	    http_bearer(kube->token_file, &token, diag);

	buf_add_str(&url, buf_str(&kube->url));
	request.method = workload_next_request(&op->workload, &url, &patch);
	request.url = buf_cstr(&url);
	request.body = buf_str(&patch);
	request.headers = headers;
	if (token.len != 0)
		headers[n++] = buf_cstr(&token);
	if (patch.len != 0) {
		headers[n++] = "Content-Type: application/json-patch+json";
		request.until_ns = op->run.until_ns;
	}
	if (e == OK)
		e = http_call(kube->client, &request, &op->call, diag);
	buf_fini(&url);
	buf_fini(&patch);
	buf_fini(&token);
	return e;
}

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct operation *op = owner;
	enum workload_step next = WORKLOAD_FAILED;
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX];
	struct diag error = { 0 };

	op->call = NULL;
	if (reply->e == ERR_CANCELLED) {
		operation_finish(op, reply->e, reply->text);
		return;
	}
	if (reply->e != OK)
		IGNORE_RESULT(err_set(&error, reply->e, "request to the API "
		    "server at %s failed: %s",
		    buf_cstr(&op->kube->url), reply->text));
	else
		next = workload_handle_response(&op->workload, reply->status,
		    reply->body, &error);
	if (next == WORKLOAD_CONTINUE && operation_send(op, &error) == OK)
		return;
	diag_format(&error, text, sizeof(text));
	operation_finish(op, next == WORKLOAD_DONE ? OK : ERR_DENIED, text);
}

enum err
kube_client_start(struct kube_client *kube, const struct kube_run *run,
    struct diag *diag)
{
	struct operation *op = mem_zalloc(sizeof(*op));
	enum err e;

	op->kube = kube;
	op->run = *run;
	op->key = mem_memdup0(run->key, strlen(run->key));
	op->run.key = op->key;
	op->end_ns = clock_mono_ns() + run->timeout_ms * NS_PER_MS;
	e = workload_init(&op->workload, run->job, str_from_c(op->key),
	    run->desired, diag);
	if (e == OK)
		e = operation_send(op, diag);
	if (e != OK) {
		operation_free(op);
		return e;
	}
	op->next = kube->operations;
	if (op->next != NULL)
		op->next->prev = op;
	kube->operations = op;
	return OK;
}

/* -- Access check ----------------------------------------------------------- */

static void
log_access_failure(const char *key, const char *error)
{
	log_error("Kubernetes dry run failed, so scaling would fail: target=%s "
	    "error=%s", key, error);
}

static void
on_access_checked(void *owner, const struct hook_result *result)
{
	char *key = owner;

	if (result->e != OK && result->e != ERR_CANCELLED)
		log_access_failure(key, result->errors.p);
	mem_free(key);
}

void
kube_client_check_access(struct kube_client *kube, const char *key)
{
	struct kube_run run = { .job = WORKLOAD_DRY_RUN, .key = key,
		.timeout_ms = HTTP_TIMEOUT_MS, .fn = on_access_checked,
		.owner = mem_memdup0(key, strlen(key)) };
	struct diag diag = { 0 };

	if (kube_client_start(kube, &run, &diag) == OK)
		return;
	log_access_failure(key, diag.text);
	mem_free(run.owner);
}

/* -- Life cycle ------------------------------------------------------------- */

static enum err
find_url(const struct kube_client_config *config, struct buf *url,
    struct diag *diag)
{
	const char *host = getenv("KUBERNETES_SERVICE_HOST");
	const char *port = getenv("KUBERNETES_SERVICE_PORT");

	if (config->url[0] != '\0') {
		buf_add_c(url, config->url);
		while (url->len > 0 && url->data[url->len - 1] == '/')
			url->len--;
	} else if (host == NULL || port == NULL) {
		return err_set(diag, ERR_INVAL, "kubernetes: "
		    "KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are "
		    "not set; outside a pod, set kubernetes-url");
	} else {
		buf_printf(url, strchr(host, ':') != NULL ? "https://[%s]:%s" :
		    "https://%s:%s", host, port);
	}
	if (!str_starts_with(buf_str(url), STR("https://")) &&
	    !http_url_is_local(buf_cstr(url)))
		return err_set(diag, ERR_INVAL, "kubernetes-url: %s: a remote "
		    "URL must begin with https://", buf_cstr(url));
	return OK;
}

enum err
kube_client_open(uv_loop_t *loop, const struct kube_client_config *config,
    struct kube_client **ret, struct diag *diag)
{
	struct buf url = { 0 };
	struct kube_client *kube;
	enum err e = find_url(config, &url, diag);

	if (e != OK) {
		buf_fini(&url);
		return e;
	}
	kube = mem_zalloc(sizeof(*kube));
	kube->url = url;
	kube->client = http_client_new(loop);
	kube->token_file = config->token_file;
	kube->ca_file = config->ca_file[0] != '\0' ? config->ca_file : NULL;
	*ret = kube;
	return OK;
}

void
kube_client_close(struct kube_client *kube)
{
	if (kube == NULL)
		return;
	while (kube->operations != NULL) {
		if (kube->operations->call != NULL)
			http_call_cancel(kube->operations->call);
		operation_finish(kube->operations, ERR_CANCELLED, "");
	}
	http_client_free(kube->client);
	buf_fini(&kube->url);
	mem_free(kube);
}
