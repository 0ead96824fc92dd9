/* Asks the API server what workload.c says, one request after the other.
 *
 * The token is read for each request: it is exchanged long before it ends, and a
 * file in memory costs nothing beside a request. */
#include "agent/actuator/kubernetes_client.h"

#include <inttypes.h>
#include <stdlib.h>

#include "net/http/http.h"

struct kube_client {
	struct http_client *client;
	struct buf url; /* without a path */
	const char *token_file, *ca_file; /* the latter NULL = the system's */
	struct asked *asked; /* under way */
};

struct asked { /* one run */
	struct kube_client *kube;
	struct asked *prev, *next;
	struct kube_run run;
	char *key;
	struct workload workload;
	struct http_call *call;
	int64_t end_ns; /* clock_mono_ns */
};

/* -- the life of a run ----------------------------------------------------- */

static void
asked_free(struct asked *asked)
{
	mem_free(asked->key);
	mem_free(asked);
}

static void
asked_end(struct asked *asked, enum err e, const char *why)
{
	struct hook_result result = { .e = e, .status = e == OK ? 0 : -1,
		.errors = str_from_c(why) };
	struct buf output = { 0 };

	if (asked->next != NULL)
		asked->next->prev = asked->prev;
	if (asked->prev != NULL)
		asked->prev->next = asked->next;
	else
		asked->kube->asked = asked->next;
	if (e == OK && asked->run.job == WORKLOAD_OBSERVE)
		buf_printf(&output, "{\"replicas\":%" PRIu64 ",\"ready\":%"
		    PRIu64 "}", asked->workload.replicas, asked->workload.ready);
	result.output = buf_str(&output);
	asked->run.fn(asked->run.owner, &result);
	buf_fini(&output);
	asked_free(asked);
}

/* -- one request ----------------------------------------------------------- */

static void on_reply(void *owner, const struct http_reply *reply);

static enum err
asked_send(struct asked *asked, struct diag *diag)
{
	const struct kube_client *kube = asked->kube;
	struct buf url = { 0 }, patch = { 0 }, token = { 0 };
	int64_t left_ms = (asked->end_ns - clock_mono_ns()) / NS_PER_MS;
	struct http_ask ask = {
		.reply_max = WORKLOAD_REPLY_MAX,
		.timeout_ms = (unsigned)MAX(left_ms, 1),
		.ca_file = kube->ca_file,
		.fn = on_reply,
		.owner = asked,
	};
	const char *headers[4] = { "Accept: application/json" };
	size_t n = 1;
	enum err e = kube->token_file[0] == '\0' ? OK :
	    http_bearer(kube->token_file, &token, diag);

	buf_add_str(&url, buf_str(&kube->url));
	ask.method = workload_next_request(&asked->workload, &url, &patch);
	ask.url = buf_cstr(&url);
	ask.body = buf_str(&patch);
	ask.headers = headers;
	if (token.len != 0)
		headers[n++] = buf_cstr(&token);
	if (patch.len != 0) {
		headers[n++] = "Content-Type: application/json-patch+json";
		ask.until_ns = asked->run.until_ns;
	}
	if (e == OK)
		e = http_call(kube->client, &ask, &asked->call, diag);
	buf_fini(&url);
	buf_fini(&patch);
	buf_fini(&token);
	return e;
}

static void
on_reply(void *owner, const struct http_reply *reply)
{
	struct asked *asked = owner;
	enum workload_step next = WORKLOAD_FAILED;
	char text[DIAG_TEXT_MAX + DIAG_FILE_MAX];
	struct diag why = { 0 };

	asked->call = NULL;
	if (reply->e == ERR_CANCELLED) {
		asked_end(asked, reply->e, reply->text);
		return;
	}
	if (reply->e != OK)
		IGNORE_RESULT(err_set(&why, reply->e, "the API server at %s: %s",
		    buf_cstr(&asked->kube->url), reply->text));
	else
		next = workload_handle_response(&asked->workload, reply->status,
		    reply->body, &why);
	if (next == WORKLOAD_CONTINUE && asked_send(asked, &why) == OK)
		return;
	diag_format(&why, text, sizeof(text));
	asked_end(asked, next == WORKLOAD_DONE ? OK : ERR_DENIED, text);
}

enum err
kube_client_start(struct kube_client *kube, const struct kube_run *run,
    struct diag *diag)
{
	struct asked *asked = mem_zalloc(sizeof(*asked));
	enum err e;

	asked->kube = kube;
	asked->run = *run;
	asked->key = mem_memdup0(run->key, strlen(run->key));
	asked->run.key = asked->key;
	asked->end_ns = clock_mono_ns() + run->timeout_ms * NS_PER_MS;
	e = workload_init(&asked->workload, run->job, str_from_c(asked->key),
	    run->desired, diag);
	if (e == OK)
		e = asked_send(asked, diag);
	if (e != OK) {
		asked_free(asked);
		return e;
	}
	asked->next = kube->asked;
	if (asked->next != NULL)
		asked->next->prev = asked;
	kube->asked = asked;
	return OK;
}

/* -- may it be set? -------------------------------------------------------- */

static void
log_refused(const char *key, const char *why)
{
	log_error("%s: it could not be set: %s", key, why);
}

static void
on_tried(void *owner, const struct hook_result *result)
{
	char *key = owner;

	if (result->e != OK && result->e != ERR_CANCELLED)
		log_refused(key, result->errors.p);
	mem_free(key);
}

void
kube_client_check_access(struct kube_client *kube, const char *key)
{
	struct kube_run run = { .job = WORKLOAD_DRY_RUN, .key = key,
		.timeout_ms = HTTP_TIMEOUT_MS, .fn = on_tried,
		.owner = mem_memdup0(key, strlen(key)) };
	struct diag diag = { 0 };

	if (kube_client_start(kube, &run, &diag) == OK)
		return;
	log_refused(key, diag.text);
	mem_free(run.owner);
}

/* -- the server ------------------------------------------------------------ */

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
		return err_set(diag, ERR_INVAL, "kubernetes: this is no pod, "
		    "where KUBERNETES_SERVICE_HOST and _PORT say where the API "
		    "server is: kubernetes-url names it");
	} else {
		buf_printf(url, strchr(host, ':') != NULL ? "https://[%s]:%s" :
		    "https://%s:%s", host, port);
	}
	if (!str_starts_with(buf_str(url), STR("https://")) &&
	    !http_url_is_local(buf_cstr(url)))
		return err_set(diag, ERR_INVAL, "kubernetes-url: %s: beyond this "
		    "machine it begins with https://", buf_cstr(url));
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
	while (kube->asked != NULL) {
		if (kube->asked->call != NULL)
			http_call_cancel(kube->asked->call);
		asked_end(kube->asked, ERR_CANCELLED, "");
	}
	http_client_free(kube->client);
	buf_fini(&kube->url);
	mem_free(kube);
}
