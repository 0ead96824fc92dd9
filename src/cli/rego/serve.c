/* OPA-compatible HTTP server for `regent run --server`: an event loop accepts
 * requests and a thread pool evaluates them.
 *
 * As in the daemons, local clients need no authentication. Remote clients need
 * a certificate or a token, unless --insecure is set. */
#include "cli/rego/serve.h"

#include <signal.h>
#include <stdio.h>

#include "opa/bundle/bundle.h"
#include "cli/rego/decision_log_config.h"
#include "net/net.h"
#include "opa/server/opa.h"
#include "regent/version.h"

enum {
	THREADS_MAX = 8,
	WATCH_MS = 500,
	BODY_MAX = 32 << 20, /* bytes */
	ADDRESSES_MAX = 16,
};

const char *const serve_authentications[] = { "off", "token", NULL };
const char *const serve_authorizations[] = { "off", "basic", NULL };

struct server {
	const struct call *call;
	const struct serve_options *options;
	serve_read_fn *read;
	struct watch **watch;
	uv_loop_t loop;
	uv_signal_t term, interrupt;
	uv_timer_t timer;
	struct net_pool *reload_pool; /* one thread that reloads files */
	bool reloading;
	struct pki *pki;
	struct opa *opa;
	struct opa_server *api;
	struct decision_logger *logger; /* NULL if decision logging is off */
	struct metrics *metrics;
	struct http_server *servers[ADDRESSES_MAX];
	size_t n_servers;
};

/* -- Loading -------------------------------------------------------------- */

static void
release(void *arena)
{
	arena_free(arena);
}

static MUST_CHECK enum err
load(struct server *s, struct rego_errors *errors)
{
	struct arena *arena = arena_new();
	struct policy_bundles bundles = { 0 };
	struct opa_parts parts = { .release = release, .owner = arena };
	struct load found = { 0 };
	struct opa_bundle *list;
	enum err e = s->read(s->call, arena, &bundles, &found, errors);

	if (e != OK) {
		arena_free(arena);
		return e;
	}
	list = arena_array(arena, bundles.list.n, sizeof(*list));
	for (size_t i = 0; i < bundles.list.n; i++)
		list[i] = (struct opa_bundle){ s->call->args[i],
			bundles.list.items[i].revision,
			bundles.list.items[i].roots,
			bundles.list.items[i].n_roots };
	parts.sources = found.sources.items;
	parts.n_sources = found.sources.n;
	parts.data = found.data;
	parts.bundles = list;
	parts.n_bundles = bundles.list.n;
	return opa_load(s->opa, &parts, errors);
}

static void
print_errors(const char *prefix, const struct rego_errors *errors)
{
	struct buf out = { 0 };

	buf_printf(&out, "error: %s", prefix);
	policy_format_errors(errors, false, &out);
	command_print_error(&out);
	buf_fini(&out);
}

/* -- Reloading ------------------------------------------------------------ */

static void
reload(void *data)
{
	struct server *s = data;
	struct rego_errors errors = { .arena = arena_new() };
	struct watch *next;
	struct diag diag = { 0 };

	if (watch_has_changed(*s->watch)) {
		/* Recreate the watch to include new directories. */
		if (watch_new(s->call->args, s->call->n_args, &next, &diag) ==
		    OK) {
			watch_free(*s->watch);
			*s->watch = next;
		}
		if (load(s, &errors) == OK)
			log_info("reloaded files");
		else
			print_errors("cannot reload files: ",
			    &errors);
	}
	arena_free(errors.arena);
}

static void
on_reloaded(void *data)
{
	((struct server *)data)->reloading = false;
}

static void
watch_files(uv_timer_t *timer)
{
	struct server *s = timer->data;

	if (!s->reloading)
		s->reloading = net_pool_submit(s->reload_pool, reload, on_reloaded,
		    s) == OK;
}

/* -- Listening ------------------------------------------------------------ */

static void
handle_api(void *owner, const struct http_request *request,
    struct http_response *ret)
{
	struct server *s = owner;

	opa_serve(s->api, s->opa, STR(""), request, ret);
}

static void
count_response(void *owner, const struct http_response *response)
{
	struct server *s = owner;
	char code[16];

	IGNORE_RESULT(snprintf(code, sizeof(code), "%u", response->status));
	metric_add(s->metrics, METRIC_HTTP_REQUESTS, code, NULL, 1);
}

static void
handle_metrics(void *owner, const struct http_request *request,
    struct http_response *ret)
{
	struct server *s = owner;

	UNUSED(request);
	ret->content_type = METRICS_CONTENT_TYPE;
	metrics_render(s->metrics, &ret->body);
}

static const struct http_route serve_routes[] = {
	{ "GET", "/metrics", HTTP_VIEWER, handle_metrics, "OpenMetrics." },
	{ "GET", "/health", HTTP_ANONYMOUS, handle_api,
	    "Returns 200 when the server "
	    "is ready." },
	{ "*", "/", HTTP_CALLER, handle_api, "OPA's REST API." },
	{ "*", "/*", HTTP_CALLER, handle_api, "OPA's REST API." },
};

/* Converts OPA's address forms "unix:///path", "http://host:port" and ":8181"
 * (all interfaces) to a listen address. */
static const char *
listen_address(struct arena *arena, const char *text)
{
	if (strncmp(text, "unix://", 7) == 0)
		return arena_printf(arena, "unix:%s", text + 7);
	if (strncmp(text, "http://", 7) == 0)
		text += 7;
	else if (strncmp(text, "https://", 8) == 0)
		text += 8;
	return text[0] == ':' ? arena_printf(arena, "0.0.0.0%s", text) : text;
}

/* Authorizes every identity with a certificate from the cluster's CA. */
static enum http_role
peer_role(void *owner, const struct pki_identity *identity)
{
	UNUSED(owner);
	UNUSED(identity);
	return HTTP_CALLER;
}

static MUST_CHECK enum err
listen_at(struct server *s, const char *address, struct diag *diag)
{
	const struct serve_options *options = s->options;
	struct http_config config = {
		.listener.address = listen_address(s->call->arena, address),
		.listener.insecure = options->insecure,
		.listener.pki = s->pki,
		.listener.tokens = options->tokens,
		.listener.role = peer_role,
		.listener.hosts = options->hosts.items,
		.listener.n_hosts = options->hosts.n,
		.body_max = BODY_MAX,
		.metrics = s->metrics,
		.routes = serve_routes,
		.n_routes = ARRAY_LEN(serve_routes),
		.listener.owner = s,
	};
	struct http_server **server = &s->servers[s->n_servers];
	enum err e;

	if (s->n_servers == ADDRESSES_MAX)
		return err_set(diag, ERR_LIMIT, "too many addresses (at most %d)",
		    ADDRESSES_MAX);
	e = http_server_new(&s->loop, &config, server, diag);
	if (e != OK)
		return e;
	s->n_servers++;
	if (http_server_port(*server) != 0)
		log_info("listening: address=%s port=%u", config.listener.address,
		    http_server_port(*server));
	else
		log_info("listening: address=%s", config.listener.address);
	return OK;
}

static MUST_CHECK enum err
listen_all(struct server *s, struct diag *diag)
{
	const struct option_list *addresses = &s->options->addresses;
	enum err e = OK;

	if (s->options->pki != NULL)
		e = pki_open(s->options->pki, &s->pki, diag);
	if (e == OK && addresses->n == 0)
		e = listen_at(s, "localhost:8181", diag);
	for (size_t i = 0; i < addresses->n && e == OK; i++)
		e = listen_at(s, addresses->items[i], diag);
	return e;
}

/* -- Command -------------------------------------------------------------- */

static void
on_signal(uv_signal_t *handle, int number)
{
	struct server *s = handle->data;

	UNUSED(number);
	uv_stop(&s->loop);
}

static void
open_loop(struct server *s)
{
	MUST(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
	MUST(uv_loop_init(&s->loop) == 0);
	MUST(uv_signal_init(&s->loop, &s->term) == 0);
	MUST(uv_signal_init(&s->loop, &s->interrupt) == 0);
	MUST(uv_timer_init(&s->loop, &s->timer) == 0);
	s->term.data = s->interrupt.data = s->timer.data = s;
	MUST(uv_signal_start(&s->term, on_signal, SIGTERM) == 0);
	MUST(uv_signal_start(&s->interrupt, on_signal, SIGINT) == 0);
	s->api = opa_server_new(&s->loop,
	    MIN(uv_available_parallelism(), (unsigned)THREADS_MAX),
	    &(struct opa_owner){ .count = count_response, .owner = s });
	if (*s->watch == NULL)
		return;
	s->reload_pool = net_pool_new(&s->loop, 1, 1);
	MUST(uv_timer_start(&s->timer, watch_files, WATCH_MS, WATCH_MS) == 0);
}

static void
close_loop(struct server *s)
{
	net_pool_close(s->reload_pool);
	opa_server_free(s->api);
	decision_log_free(s->logger);
	for (size_t i = 0; i < s->n_servers; i++)
		http_server_free(s->servers[i]);
	uv_close((uv_handle_t *)&s->term, NULL);
	uv_close((uv_handle_t *)&s->interrupt, NULL);
	uv_close((uv_handle_t *)&s->timer, NULL);
	IGNORE_RESULT(uv_run(&s->loop, UV_RUN_DEFAULT));
	MUST(uv_loop_close(&s->loop) == 0);
	pki_close(s->pki);
}

/* Loads the files and runs the event loop until a stop signal arrives. */
static enum exit_code
serve(struct server *s, const struct opa_config *config)
{
	struct rego_errors errors = { .arena = s->call->arena };
	struct diag diag = { 0 };

	s->opa = opa_new(config);
	if (load(s, &errors) != OK) {
		print_errors("initialization error: ", &errors);
		return EXIT_FAILED;
	}
	if (listen_all(s, &diag) != OK)
		return command_usage(s->call->command, "%s", diag.text);
	IGNORE_RESULT(uv_run(&s->loop, UV_RUN_DEFAULT));
	return EXIT_OK;
}

enum exit_code
serve_run(const struct call *call, const struct serve_options *options,
    enum rego_version version, serve_read_fn *read, struct watch **watch)
{
	struct opa_config config = { .version = version,
		.decision_ids = options->decision_ids,
		.identifies = options->authentication != 0,
		.authorizes = options->authorization != 0 };
	struct server s = { .call = call, .options = options, .read = read,
		.watch = watch };
	struct decision_log_config log;
	struct value document;
	size_t cache_bytes;
	enum exit_code code;
	struct diag diag = { 0 };

	log_init("regent", LOG_TEXT, LOG_INFO);
	if (opa_config_read(call->arena, &options->config, &document,
		&diag) != OK ||
	    opa_config_extract_cache_size(call->arena, &document, &cache_bytes,
		&diag) != OK ||
	    decision_log_config_read(call->arena, document,
		"labels, caching, decision_logs "
		"and the service that receives the logs",
		&log, &config.log, &diag) != OK)
		return command_usage(call->command, "%s", diag.text);
	config.net = policy_host(NULL, cache_bytes)->net;
	s.metrics = metrics_new();
	metric_set(s.metrics, METRIC_INFO, "regent", REGENT_VERSION, 1);
	log.metrics = s.metrics;
	open_loop(&s);
	if (decision_log_new(&s.loop, &log, &config.log.logger, &diag) == OK) {
		s.logger = config.log.logger;
		code = serve(&s, &config);
	} else {
		code = command_usage(call->command, "%s", diag.text);
	}
	close_loop(&s);
	metrics_free(s.metrics);
	opa_free(s.opa);
	return code;
}
