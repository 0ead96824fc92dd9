/* Tests when the Kubernetes informer lists again, over a fake HTTP client and fake timers. */
#include <stdio.h>
#include <stdlib.h>

#include "kubernetes/client/informer.h"
#include "net/http/client.h"
#include "net/net.h"
#include "unit/harness.h"

enum { LABELS = 5000 }; /* An object with these counts as almost 1 MiB. */

struct http_call {
	struct http_call_options options;
	char url[256];
	bool active;
};

struct net_timer {
	net_fn *fn;
	void *data;
	uint64_t due_ms; /* 0 if stopped */
};

static struct {
	uv_loop_t loop;
	struct http_call call; /* An informer has one request at a time. */
	struct net_timer timers[2];
	size_t n_timers, n_upserts;
	struct k8s_client *client;
	struct k8s_informer *informer;
} t;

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
	UNUSED(client);
	UNUSED(diag);
	assert_false(t.call.active);
	t.call = (struct http_call){ .options = *options, .active = true };
	(void)snprintf(t.call.url, sizeof(t.call.url), "%s", options->url);
	*ret = &t.call;
	return OK;
}

void
http_call_cancel(struct http_call *call)
{
	call->active = false;
}

struct net_timer *
net_timer_new(uv_loop_t *loop, net_fn *fn, void *data)
{
	UNUSED(loop);
	t.timers[t.n_timers] = (struct net_timer){ fn, data, 0 };
	return &t.timers[t.n_timers++];
}

void
net_timer_start(struct net_timer *timer, uint64_t ms, uint64_t repeat_ms)
{
	UNUSED(repeat_ms);
	timer->due_ms = t.loop.time + ms;
}

void
net_timer_free(struct net_timer *timer)
{
	timer->due_ms = 0;
}

static void
advance_s(unsigned seconds)
{
	for (unsigned step = 0; step < 10 * seconds; step++) {
		t.loop.time += 100;
		for (struct net_timer *timer = t.timers; timer < t.timers + t.n_timers; timer++) {
			if (timer->due_ms == 0 || timer->due_ms > t.loop.time)
				continue;
			timer->due_ms = 0;
			timer->fn(timer->data);
		}
	}
}

static void
on_upsert(void *owner, struct str key, struct value object)
{
	UNUSED(owner);
	UNUSED(key);
	UNUSED(object);
	t.n_upserts++;
}

static void
on_deleted(void *owner, struct str key)
{
	UNUSED(owner);
	UNUSED(key);
}

static int
begin(void **state)
{
	static const char *const fields[] = { "metadata.labels", NULL };

	UNUSED(state);
	memset(&t, 0, sizeof(t));
	assert_int_equal(k8s_client_new(&t.loop,
			     &(struct k8s_client_config){ .url = "https://api" }, &t.client, NULL),
	    OK);
	t.informer = k8s_informer_new(t.client,
	    &(struct k8s_informer_config){ .api_version = "v1",
		.resource = "pods",
		.fields = fields,
		.upsert = on_upsert,
		.deleted = on_deleted });
	advance_s(1);
	return 0;
}

static int
end(void **state)
{
	UNUSED(state);
	k8s_informer_free(t.informer);
	k8s_client_free(t.client);
	return 0;
}

TEST_FIXTURE(begin, end);

static bool
is_requested(const char *part)
{
	return t.call.active && strstr(t.call.url, part) != NULL;
}

static void
end_request(enum err e, unsigned status)
{
	t.call.active = false;
	t.call.options.fn(t.call.options.owner,
	    &(struct http_reply){ .e = e, .status = status, .text = "", .body = STR("") });
	advance_s(1);
}

/* Responds with a page of the large pods [from, to) of namespace blog. */
static void
send_page(int from, int to, const char *next)
{
	struct buf page = { 0 };

	buf_printf(&page,
	    "{\"metadata\":{\"resourceVersion\":\"7\",\"continue\":\"%s\"},"
	    "\"items\":[",
	    next);
	for (int i = from; i < to; i++) {
		buf_printf(&page,
		    "%s{\"metadata\":{\"namespace\":\"blog\",\"name\":\"p%d\","
		    "\"resourceVersion\":\"1\",\"labels\":{",
		    i == from ? "" : ",", i);
		for (int k = 0; k < LABELS; k++)
			buf_printf(&page, "%s\"%d\":\"\"", k == 0 ? "" : ",", k);
		buf_add_c(&page, "}}}");
	}
	buf_add_c(&page, "]}");
	t.call.options.data(t.call.options.owner, buf_str(&page));
	buf_fini(&page);
	end_request(OK, 200);
}

TEST(namespace_that_frees_space_is_listed_again)
{
	send_page(0, 90, "");
	assert_int_equal(k8s_informer_status(t.informer, STR("blog"), NULL), ERR_LIMIT);
	assert_int_equal(k8s_informer_status(t.informer, STR("shop"), NULL), OK);
	assert_true(is_requested("watch="));
	t.call.options.data(t.call.options.owner,
	    STR("{\"type\":\"DELETED\",\"object\":"
		"{\"metadata\":{\"namespace\":\"blog\",\"name\":\"p0\"}}}\n"));
	advance_s(50);
	assert_true(is_requested("watch=")); /* Deletions cause at most one list per minute. */
	advance_s(15);
	assert_true(is_requested("limit="));
	t.n_upserts = 0;
	send_page(89, 90, "");
	assert_int_equal(k8s_informer_status(t.informer, STR("blog"), NULL), OK);
	assert_int_equal(t.n_upserts, 1);
}

static unsigned long
page_size(void)
{
	assert_true(is_requested("limit="));
	return strtoul(strstr(t.call.url, "limit=") + strlen("limit="), NULL, 10);
}

TEST(page_shrinks_after_a_timeout_and_grows_again)
{
	unsigned long small;

	assert_int_equal(page_size(), K8S_PAGE_ITEMS);
	end_request(ERR_TIMEOUT, 0);
	small = page_size();
	assert_in_range(small, 1, K8S_PAGE_ITEMS / 10);
	send_page(0, 1, "next");
	assert_int_equal(page_size(), 2 * small);
	end_request(OK, 504);
	assert_int_equal(page_size(), small);
	assert_true(is_requested("continue=next"));
	send_page(1, 2, "");
	assert_int_equal(k8s_informer_status(t.informer, STR(""), NULL), OK);
	assert_int_equal(t.n_upserts, 2);
}
