/* Fuzzes the Kubernetes client, informer and discovery, over a fake HTTP client and
 * fake timers. The input is a series of responses, each ended by a form feed: three
 * digits of status, then the body. Its first byte selects discovery ('d'), or sets the
 * chunk size of watch streams. Only known objects may be deleted, and never by an error. */
#include <stdlib.h>

#include "kubernetes/client/discovery.h"
#include "kubernetes/client/informer.h"
#include "net/http/client.h"
#include "net/net.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct http_call {
	struct http_call_options options;
	bool active;
};

struct net_timer {
	net_fn *fn;
	void *data;
	bool active;
};

static struct http_call calls[K8S_IN_FLIGHT_MAX + 1];
static struct net_timer timers[2];
static size_t n_timers;
static struct k8s_informer *informer;
static struct map known;
static unsigned status;

struct http_client *
http_client_new(uv_loop_t *loop)
{
	UNUSED(loop);
	return NULL;
}

void
http_client_free(struct http_client *client)
{
	UNUSED(client);
}

enum err
http_call(struct http_client *client, const struct http_call_options *options,
    struct http_call **ret, struct diag *diag)
{
	size_t i = 0;

	UNUSED(client);
	UNUSED(diag);
	for (const char *p = options->url; *p != '\0'; p++)
		MUST(*p > ' ' && *p < 0x7f && *p != '#');
	MUST(strstr(options->url, "/../") == NULL);
	while (calls[i].active)
		i++;
	MUST(i < K8S_IN_FLIGHT_MAX);
	calls[i] = (struct http_call){ *options, true };
	*ret = &calls[i];
	return OK;
}

void
http_call_cancel(struct http_call *call)
{
	MUST(call->active);
	call->active = false;
}

struct net_timer *
net_timer_new(uv_loop_t *loop, net_fn *fn, void *data)
{
	UNUSED(loop);
	timers[n_timers] = (struct net_timer){ fn, data, false };
	return &timers[n_timers++];
}

void
net_timer_start(struct net_timer *timer, uint64_t ms, uint64_t repeat_ms)
{
	MUST(ms > 0 && repeat_ms == 0);
	timer->active = true;
}

void
net_timer_free(struct net_timer *timer)
{
	timer->active = false;
}

/* The objects "free" and "resync" call the informer from its own callback. */
static void
reenter(struct str key)
{
	MUST(informer != NULL);
	if (str_eq_c(key, "resync"))
		k8s_informer_resync(informer);
	if (str_eq_c(key, "free")) {
		k8s_informer_free(informer);
		informer = NULL;
	}
}

static void
on_upsert(void *arena, struct str key, struct value object)
{
	MUST(k8s_string(object, "metadata.name").len > 0);
	map_put(&known, str_from(arena_strndup(arena, key.p, key.len), key.len), arena);
	reenter(key);
}

static void
on_deleted(void *arena, struct str key)
{
	MUST(status / 100 == 2 && map_delete(&known, key) == arena);
	reenter(key);
}

/* Runs the timers, and answers one request. */
static void
respond(uv_loop_t *loop, struct str body, size_t chunk)
{
	struct http_call *call = calls;

	loop->time += 100 * 1000;
	for (size_t i = n_timers; i-- > 0;) {
		if (!timers[i].active)
			continue;
		timers[i].active = false;
		timers[i].fn(timers[i].data);
	}
	while (!call->active && call < &calls[K8S_IN_FLIGHT_MAX])
		call++;
	MUST(call->active || informer == NULL); /* An informer never gives up. */
	while (call->active && call->options.data != NULL && status / 100 == 2 && body.len > 0) {
		size_t len = MIN(chunk, body.len);

		call->options.data(call->options.owner, str_from(body.p, len));
		body = str_from(body.p + len, body.len - len);
	}
	if (!call->active)
		return;
	call->active = false;
	call->options.fn(call->options.owner,
	    &(struct http_reply){
		.e = status == 0 ? ERR_IO : OK, .status = status, .text = "", .body = body });
}

static void
look_up(struct k8s_discovery *discovery)
{
	const struct k8s_resource *found = NULL;
	struct diag diag = { 0 };
	const char *version;

	if (k8s_discovery_find_scalable(discovery, STR("app"), &found, &diag) == OK)
		MUST(found->scalable && found->namespaced);
	if (k8s_discovery_find_scalable(discovery, STR("app.a.io"), &found, &diag) == OK)
		MUST(strcmp(found->group, "a.io") == 0);
	if (k8s_discovery_find_kind(discovery, STR("v1"), STR("Pod"), &found, &diag) == OK)
		MUST(found->group[0] == '\0');
	(void)k8s_discovery_find_group(discovery, STR("missing"), &version, &diag);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct str input = str_from((const char *)data, size);
	struct k8s_discovery *discovery = NULL;
	struct arena *arena = arena_new();
	struct k8s_client *client = NULL;
	uv_loop_t loop = { 0 };
	ptrdiff_t end;

	n_timers = 0;
	MUST(k8s_client_new(&loop, &(struct k8s_client_config){ .url = "https://api" }, &client,
		 NULL) == OK);
	if (size > 0 && data[0] == 'd')
		discovery = k8s_discovery_new(client, NULL, NULL);
	else
		informer = k8s_informer_new(client,
		    &(struct k8s_informer_config){ .api_version = "v1",
			.resource = "pods",
			.upsert = on_upsert,
			.deleted = on_deleted,
			.owner = arena });
	for (size_t at = 1; at + 3 < size && (end = str_find(input, STR("\f"), at + 3)) >= 0;
	    at = (size_t)end + 1) {
		uint64_t code = 0;

		status = str_to_u64(str_from(input.p + at, 3), &code) ? (unsigned)code : 200;
		if (discovery != NULL)
			look_up(discovery);
		respond(&loop, str_from(input.p + at + 3, (size_t)end - at - 3), data[0] + 1u);
	}
	k8s_informer_free(informer);
	informer = NULL;
	k8s_discovery_free(discovery);
	k8s_client_free(client);
	map_fini(&known);
	arena_free(arena);
	return 0;
}
