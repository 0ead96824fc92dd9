/* From a request to its answer: which function it is for, and who may ask. */
#include <stdio.h>

#include "opa/server/internal.h"

struct route {
	const char *method; /* "*" = any other than those before */
	const char *path;
	bool open; /* something may stand behind it */
	bool changes; /* one at a time */
	bool packs; /* OPA does so only there, and clients count on that */
	exchange_fn *fn; /* NULL = the method is not allowed */
};

static const struct route routes[] = {
	{ "GET", "/v1/data", true, false, true, data_get },
	{ "POST", "/v1/data", true, false, true, data_post },
	{ "PUT", "/v1/data", true, true, false, write_put },
	{ "PATCH", "/v1/data", true, true, false, write_patch },
	{ "DELETE", "/v1/data/", true, true, false, write_delete },
	{ "*", "/v1/data", true, false, false, NULL },
	{ "POST", "/v0/data", true, false, true, data_webhook },
	{ "*", "/v0/data", true, false, false, NULL },
	{ "GET", "/v1/policies", false, false, false, policies_list },
	{ "GET", "/v1/policies/", true, false, false, policies_get },
	{ "PUT", "/v1/policies/", true, true, false, policies_put },
	{ "DELETE", "/v1/policies/", true, true, false, policies_delete },
	{ "*", "/v1/policies", true, false, false, NULL },
	{ "GET", "/v1/query", false, false, false, query_get },
	{ "POST", "/v1/query", false, false, false, query_post },
	{ "*", "/v1/query", true, false, false, NULL },
	{ "*", "/v1/compile/", true, false, true, filter_post },
	{ "POST", "/v1/compile", false, false, true, compile_post },
	{ "GET", "/v1/config", false, false, false, about_config },
	{ "GET", "/v1/status", false, false, false, about_status },
	{ "GET", "/health", false, false, false, about_health },
	{ "GET", "/health/", true, false, false, about_health_rule },
	{ "POST", "/", false, false, false, data_default },
	{ "GET", "/", false, false, false, about_index },
};

/* Does the route match? Then *ret_rest is what stands behind it. */
static bool
matches_path(const struct route *route, struct str path, struct str *ret_rest)
{
	size_t len = strlen(route->path);

	if (!str_starts_with(path, str_from_c(route->path)))
		return false;
	*ret_rest = str_from(path.p + len, path.len - len);
	return path.len == len || (route->open &&
	    (path.p[len] == '/' || route->path[len - 1] == '/'));
}

static bool
matches_method(const struct route *route, struct str method)
{
	return strcmp(route->method, "*") == 0 ||
	    str_eq_c(method, route->method);
}

/* The methods that the path has routes for. */
static void
list_allowed(struct opa_answer *answer, struct str path)
{
	struct str rest;

	for (size_t i = 0; i < ARRAY_LEN(routes); i++) {
		size_t len = strlen(answer->allow);

		if (routes[i].fn != NULL && matches_path(&routes[i], path, &rest))
			IGNORE_RESULT(snprintf(answer->allow + len, sizeof(answer->allow) - len,
			    "%s%s", len > 0 ? ", " : "", routes[i].method));
	}
}

/* NULL where there is none, and an answer. */
static const struct route *
find(struct exchange *x, struct str path)
{
	bool known = false;

	for (size_t i = 0; i < ARRAY_LEN(routes); i++) {
		if (!matches_path(&routes[i], path, &x->path))
			continue;
		known = true;
		if (!matches_method(&routes[i], x->request->method))
			continue;
		x->answer->varies = routes[i].packs;
		if (routes[i].fn != NULL)
			return &routes[i];
		list_allowed(x->answer, path);
		reply_status(x, 405);
		return NULL;
	}
	list_allowed(x->answer, path);
	x->answer->status = known ? 405 : 404;
	x->answer->content_type = "text/plain; charset=utf-8";
	buf_add_c(&x->answer->body,
	    known ? "Method Not Allowed\n" : "404 page not found\n");
	return NULL;
}

/* Does a bundle own all of it? */
static bool
is_closed(const struct world *world)
{
	for (size_t i = 0; i < world->n_bundles; i++)
		for (size_t k = 0; k < world->bundles[i].n_roots; k++)
			if (world->bundles[i].roots[k][0] == '\0')
				return true;
	return false;
}

/* Who is refused in any case keeps nobody waiting: the thread of an event loop may be
 * about to load the next world. */
static void
change(struct exchange *x, const struct route *route)
{
	if (is_closed(x->world)) {
		route->fn(x);
		return;
	}
	MUST(pthread_mutex_lock(&x->opa->writing) == 0);
	world_unref(x->world);
	x->world = world_now(x->opa);
	route->fn(x);
	MUST(pthread_mutex_unlock(&x->opa->writing) == 0);
}

/* opa sends who asks with a slash too many to the path without it. Here it is dropped
 * before anybody looks, so that who may ask is judged by the path that is answered. */
static struct str
clean(struct arena *arena, struct str path)
{
	char *text = arena_alloc(arena, path.len + 1);
	size_t n = 0;

	for (size_t i = 0; i < path.len; i++)
		if (path.p[i] != '/' || n == 0 || text[n - 1] != '/')
			text[n++] = path.p[i];
	if (n > 1 && text[n - 1] == '/')
		n--;
	return str_from(text, n);
}

/* False where it was left to others. */
static bool
answer_request(struct opa *opa, const struct opa_request *request,
    const atomic_bool *cancel, bool quick, struct opa_answer *answer)
{
	struct exchange x = { .opa = opa, .request = request,
		.answer = answer, .cancel = cancel, .arena = arena_new(),
		.began_ns = clock_mono_ns(), .world = world_now(opa),
		.body_max = opa->config.body_max == 0 ? (size_t)OPA_BODY_MAX :
		    opa->config.body_max, .quick = quick,
		.judged = opa->config.authorizes };
	struct str path = request->target;
	const char *query = path.len == 0 ? NULL : memchr(path.p, '?', path.len);
	const struct route *route;
	struct str plain;

	x.watch.arena = x.arena;
	if (query != NULL) {
		size_t at = (size_t)(query - path.p);

		ask_read_params(&x, str_from(query + 1, path.len - at - 1));
		path.len = at;
	}
	x.path = clean(x.arena, path);
	if (!ask_unescape(x.arena, x.path, false, &plain)) {
		answer->status = 400;
		answer->content_type = "text/plain; charset=utf-8";
		buf_add_c(&answer->body, "400 Bad Request");
	} else if (!opa->config.authorizes || authz_allows(&x)) {
		x.watch.laps.n = 0; /* that was none of the question */
		route = find(&x, x.path);
		if (route != NULL && route->changes)
			change(&x, route);
		else if (route != NULL)
			route->fn(&x);
	}
	buf_fini(&x.json);
	world_unref(x.world);
	arena_free(x.arena);
	return !x.left;
}

void
opa_ask(struct opa *opa, const struct opa_request *request,
    const atomic_bool *cancel, struct opa_answer *answer)
{
	MUST(answer_request(opa, request, cancel, false, answer));
}

/* A plain question in JSON, which nobody has to judge or to log. */
static bool
may_be_quick(const struct opa *opa, const struct opa_request *request)
{
	return opa->config.log.ledger == NULL && !opa->config.authorizes &&
	    str_eq_c(request->method, "POST") &&
	    str_starts_with(request->target, STR("/v1/data/")) &&
	    memchr(request->target.p, '?', request->target.len) == NULL &&
	    request->body.len <= OPA_QUICK_BODY &&
	    ask_header(request, "Content-Encoding").len == 0 &&
	    str_find(ask_header(request, "Content-Type"), STR("yaml"), 0) < 0;
}

bool
opa_ask_quickly(struct opa *opa, const struct opa_request *request,
    struct opa_answer *answer)
{
	if (!may_be_quick(opa, request))
		return false;
	if (opa->skips > 0) {
		opa->skips--;
		return false;
	}
	if (answer_request(opa, request, NULL, true, answer))
		return true;
	buf_clear(&answer->printed);
	return false;
}
