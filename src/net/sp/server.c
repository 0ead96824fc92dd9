/* nng PUB and REP sockets behind one listener, integrated with the event loop.
 *
 * Each request has an nng context, and its completions are posted to the loop:
 *
 *   IDLE -> RECEIVING -> [WAITING ->] HANDLING -> SENDING -> IDLE
 *
 * A request waits while its region has used its share of LIMIT_PORT_REQUESTS.
 *
 * nng encrypts and writes a publication to every subscriber on the sending thread,
 * so a worker sends them.
 *
 * The listener must be wss://. With tls+tcp://, aborted handshakes stop an nng 1.5
 * listener for good (nng issue 1518). */
#include "net/sp/server.h"

#include <assert.h>
#include <nng/nng.h>
#include <nng/protocol/pubsub0/pub.h>
#include <nng/protocol/reqrep0/rep.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/fair_share.h"
#include "base/limit_events.h"
#include "base/resource_limits.h"
#include "net/io/worker_pool.h"
#include "net/sp/lookup.h"
#include "net/sp/task_barrier.h"
#include "net/sp/tls_engine.h"

enum {
	RECEIVERS = 16, /* contexts per REP socket that wait for a request */
	BACKLOG = 4096, /* connections that wait in the kernel; nng sets 128 */
	DESCRIPTOR_SEARCH_MAX = 1024, /* The port opens early, so its descriptor is low. */
	WAITING_OVERHEAD = 512, /* bytes that each waiting request counts in addition */
	URL_MAX = NET_ADDRESS_TEXT_MAX + SP_FEED_NAME_SIZE + 32,
};

enum request_state {
	REQUEST_IDLE,
	REQUEST_RECEIVING,
	REQUEST_WAITING,
	REQUEST_HANDLING,
	REQUEST_SENDING
};

/* A region with requests in progress. Peers without a certificate have none. */
struct region_requests {
	char name[NAME_ID_BYTES + 1];
	unsigned n_handling;
	size_t waiting_bytes;
	STAILQ_HEAD(, sp_request) waiting;
};

struct sp_request {
	struct responder *responder;
	enum request_state state;
	struct sp_event event;
	nng_ctx context;
	nng_aio *aio;
	uint32_t pipe_id;
	struct conn_slot agent_slot; /* while WAITING or HANDLING */
	struct region_requests *region; /* likewise; may be NULL */
	STAILQ_ENTRY(sp_request) link;
};

struct responder { /* A REP socket. */
	struct sp_server *server;
	sp_request_fn *on_request;
	nng_socket socket;
	VEC(struct sp_request *) all, idle;
	unsigned n_receiving, n_handling;
	struct conn_limit agent_limit; /* requests being handled, by agent */
	struct map regions; /* struct region_requests by name */
};

struct feed { /* A PUB socket. */
	nng_socket socket;
	atomic_uint n_subscribers;
	char name[SP_FEED_NAME_SIZE];
};

struct sp_server {
	VEC(nng_listener) listeners;
	struct sp_server_config config;
	struct sp_endpoint *endpoint;
	nng_tls_config *tls;
	char *trusted_cas; /* PEM text, to detect a change */
	char host[NET_ADDRESS_TEXT_MAX]; /* as it appears in a URL */
	int port;
	bool listening;
	struct responder rpc, report;
	struct map feeds; /* by name */
	struct net_pool *publisher;
};

/* Runs on an nng thread. `data` is the feed, or NULL for a REP socket. */
static void
on_pipe_event(nng_pipe pipe, nng_pipe_ev event, void *data)
{
	struct feed *feed = data;

	if (event == NNG_PIPE_EV_ADD_PRE)
		tls_engine_attach_pipe(pipe);
	else
		task_barrier_wait();
	if (feed != NULL && event == NNG_PIPE_EV_ADD_PRE)
		atomic_fetch_add(&feed->n_subscribers, 1);
	else if (feed != NULL)
		atomic_fetch_sub(&feed->n_subscribers, 1);
}

/* Attaches a socket to a path. All listeners of an address share one HTTP server
 * inside nng, which the first one configures. Returns nng's error. */
static int
listen_on(struct sp_server *server, nng_socket socket, enum sp_route route, struct feed *feed)
{
	nng_listener listener;
	char url[URL_MAX];
	int rv;

	(void)snprintf(url, sizeof(url), "wss://%s:%d%s%s", server->host, server->port,
	    sp_route_path(route), feed == NULL ? "" : feed->name);
	MUST(nng_pipe_notify(socket, NNG_PIPE_EV_ADD_PRE, on_pipe_event, feed) == 0);
	MUST(nng_pipe_notify(socket, NNG_PIPE_EV_REM_POST, on_pipe_event, feed) == 0);
	rv = nng_listener_create(&listener, socket, url);
	if (rv == 0)
		vec_push(&server->listeners, listener);
	if (rv == 0) /* Subscribers send only control frames. */
		rv = nng_listener_set_size(listener, NNG_OPT_RECVMAXSZ,
		    feed != NULL ? WS_CONTROL_PAYLOAD_MAX : WS_MESSAGE_MAX);
	if (rv == 0)
		rv = nng_listener_set_size(listener, NNG_OPT_WS_RECVMAXFRAME, WS_MESSAGE_MAX);
	if (rv == 0 && !server->listening)
		rv = nng_listener_set_ptr(listener, NNG_OPT_TLS_CONFIG, server->tls);
	if (rv == 0 && !server->listening)
		rv = nng_listener_set_bool(listener, NNG_OPT_TCP_NODELAY, true);
	if (rv == 0)
		rv = nng_listener_start(listener, 0);
	if (rv == 0 && server->port == 0)
		rv = nng_listener_get_int(listener, NNG_OPT_TCP_BOUND_PORT, &server->port);
	server->listening |= rv == 0;
	return rv;
}

/* nng accepts one connection at a time. When a fleet reconnects, a short backlog makes
 * the kernel drop connections, whose retries then take minutes. nng has no option for
 * the backlog and hides its descriptor, so this searches for it. */
static void
raise_backlog(const char *address)
{
	for (int fd = 0; fd < DESCRIPTOR_SEARCH_MAX; fd++) {
		struct sockaddr_storage bound = { 0 };
		char text[NET_ADDRESS_TEXT_MAX];
		int listening = 0;

		if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listening,
			&(socklen_t){ sizeof(listening) }) != 0 ||
		    !listening ||
		    getsockname(fd, (struct sockaddr *)&bound, &(socklen_t){ sizeof(bound) }) != 0)
			continue;
		net_address_format((struct sockaddr *)&bound, text);
		if (strcmp(text, address) == 0)
			(void)listen(fd, BACKLOG);
	}
}

/* -- Requests -------------------------------------------------------------- */

/* Runs on an nng thread. */
static void
on_aio_done(void *data)
{
	struct sp_request *request = data;
	struct sp_server *server = request->responder->server;

	/* A request that has been answered only has to release its quota. */
	sp_endpoint_post_as(server->endpoint, &request->event,
	    request->state == REQUEST_SENDING	      ? SP_DEFERRED :
		request->responder == &server->report ? SP_BATCHED :
							SP_URGENT);
}

static void on_request_event(struct sp_event *event);

static struct sp_request *
take_idle_request(struct responder *responder)
{
	struct sp_request *request;

	if (responder->idle.n != 0)
		return responder->idle.items[--responder->idle.n];
	request = mem_zalloc(sizeof(*request));
	request->responder = responder;
	request->event.fn = on_request_event;
	MUST(nng_ctx_open(&request->context, responder->socket) == 0);
	MUST(nng_aio_alloc(&request->aio, on_aio_done, request) == 0);
	vec_push(&responder->all, request);
	return request;
}

/* Starts receiving as far as LIMIT_PORT_REQUESTS allows. Responses that are being
 * sent do not count, so peers that do not read them cannot block others. */
static void
start_receiving(struct responder *responder)
{
	while (responder->n_receiving < RECEIVERS &&
	    responder->n_receiving + responder->n_handling < LIMIT_PORT_REQUESTS) {
		struct sp_request *request = take_idle_request(responder);

		request->state = REQUEST_RECEIVING;
		responder->n_receiving++;
		nng_ctx_recv(request->context, request->aio);
	}
}

/* Returns the message that a finished operation has received, or NULL. */
static nng_msg *
take_message(struct sp_request *request)
{
	return (request->state == REQUEST_RECEIVING || request->state == REQUEST_WAITING) &&
		nng_aio_result(request->aio) == 0 ?
	    nng_aio_get_msg(request->aio) :
	    NULL;
}

/* Requests outlive their connection, so the limit per connection alone would let an
 * agent that reconnects occupy the whole socket. */
static bool
reserve_agent_slot(struct sp_request *request, const struct pki_identity *peer)
{
	struct conn_limit *limit = &request->responder->agent_limit;
	char uri[PKI_URI_MAX];

	pki_identity_write(peer, uri);
	conn_limit_add(limit, &request->agent_slot, str_from_c(uri));
	if (conn_limit_pick_victim(limit, &request->agent_slot) == NULL)
		return true;
	limit_reached(LIMIT_ID_AGENT_REQUESTS);
	conn_limit_remove(limit, &request->agent_slot);
	return false;
}

static struct region_requests *
get_or_add_region(struct responder *responder, const char *name)
{
	struct region_requests *region = map_get(&responder->regions, str_from_c(name));

	if (region != NULL)
		return region;
	region = mem_zalloc(sizeof(*region));
	(void)snprintf(region->name, sizeof(region->name), "%s", name);
	STAILQ_INIT(&region->waiting);
	(void)map_put(&responder->regions, str_from_c(region->name), region);
	return region;
}

/* Takes a slot, or returns false if the region has used its share. Any number of
 * regions may still arrive, and each can have one request. */
static bool
acquire_slot(struct responder *responder, struct region_requests *region)
{
	if (region != NULL) {
		if (region->n_handling >= fair_share(LIMIT_PORT_REQUESTS,
					      responder->n_handling - region->n_handling,
					      LIMIT_PORT_REQUESTS))
			return false;
		region->n_handling++;
	}
	responder->n_handling++;
	return true;
}

static size_t
waiting_size(struct sp_request *request)
{
	return WAITING_OVERHEAD + nng_msg_len(take_message(request));
}

/* Frees the request's slot, and resumes the waiting requests of its region that fit. */
static void
release_slot(struct sp_request *request)
{
	struct responder *responder = request->responder;
	struct region_requests *region = request->region;
	struct sp_request *next;

	conn_limit_remove(&responder->agent_limit, &request->agent_slot);
	responder->n_handling--;
	if (region == NULL)
		return;
	region->n_handling--;
	while ((next = STAILQ_FIRST(&region->waiting)) != NULL && acquire_slot(responder, region)) {
		STAILQ_REMOVE_HEAD(&region->waiting, link);
		region->waiting_bytes -= waiting_size(next);
		sp_endpoint_post(responder->server->endpoint, &next->event);
	}
	if (region->n_handling == 0)
		mem_free(map_delete(&responder->regions, str_from_c(region->name)));
}

/* Returns the next state of a new request: HANDLING, WAITING, or IDLE if its connection
 * is closed instead. `peer` is NULL without credentials. */
static enum request_state
admit_request(struct sp_request *request, const struct pki_identity *peer)
{
	struct responder *responder = request->responder;
	struct region_requests *region;

	if (peer != NULL && !reserve_agent_slot(request, peer)) {
		sp_endpoint_close_pipe(responder->server->endpoint, request->pipe_id,
		    "the agent has too many requests in progress");
		return REQUEST_IDLE;
	}
	region = peer == NULL ? NULL : get_or_add_region(responder, peer->region);
	request->region = region;
	if ((region == NULL || STAILQ_EMPTY(&region->waiting)) && acquire_slot(responder, region))
		return REQUEST_HANDLING;
	assert(region != NULL); /* A request without a region always gets a slot. */
	limit_reached_in(LIMIT_ID_PORT_REQUESTS, str_from_c(region->name));
	if (region->waiting_bytes + waiting_size(request) > LIMIT_WAITING_BYTES) {
		limit_reached_in(LIMIT_ID_WAITING_BYTES, str_from_c(region->name));
		conn_limit_remove(&responder->agent_limit, &request->agent_slot);
		sp_endpoint_close_pipe(responder->server->endpoint, request->pipe_id,
		    "the agent's region has too many waiting requests");
		return REQUEST_IDLE;
	}
	region->waiting_bytes += waiting_size(request);
	STAILQ_INSERT_TAIL(&region->waiting, request, link);
	return REQUEST_WAITING;
}

/* Passes a new or resumed request to the owner, unless it must wait or is dropped. */
static void
handle_request(struct sp_request *request, nng_msg *msg)
{
	struct responder *responder = request->responder;
	struct sp_server *server = responder->server;
	bool resumed = request->state == REQUEST_WAITING, authenticated;
	int64_t begin_ns = clock_thread_ns();
	struct pki_identity peer;

	request->pipe_id = nng_msg_get_pipe(msg).id;
	if (!sp_endpoint_get_peer(server->endpoint, request->pipe_id, &peer, &authenticated)) {
		if (resumed)
			release_slot(request);
		request->state = REQUEST_IDLE;
		return;
	}
	request->state = resumed ? REQUEST_HANDLING :
				   admit_request(request, authenticated ? &peer : NULL);
	if (request->state != REQUEST_HANDLING)
		return;
	responder->on_request(server->config.owner, request, authenticated ? &peer : NULL,
	    str_from(nng_msg_body(msg), nng_msg_len(msg)));
	sp_endpoint_charge(server->endpoint, request->pipe_id, clock_thread_ns() - begin_ns);
}

static void
on_request_event(struct sp_event *event)
{
	struct sp_request *request = CONTAINER_OF(event, struct sp_request, event);
	struct responder *responder = request->responder;
	nng_msg *msg = take_message(request);

	if (request->state == REQUEST_SENDING)
		sp_endpoint_release(responder->server->endpoint, request->pipe_id);
	else if (request->state == REQUEST_RECEIVING)
		responder->n_receiving--;
	if (msg != NULL)
		handle_request(request, msg);
	else
		request->state = REQUEST_IDLE;
	if (request->state == REQUEST_IDLE)
		vec_push(&responder->idle, request);
	if (msg != NULL && request->state != REQUEST_WAITING)
		nng_msg_free(msg);
	start_receiving(responder);
}

void
sp_respond(struct sp_request *request, struct str bytes)
{
	assert(request->state == REQUEST_HANDLING);
	request->state = REQUEST_SENDING;
	release_slot(request);
	sp_endpoint_respond(request->responder->server->endpoint, request->pipe_id,
	    request->context, request->aio, sp_message_new(bytes));
	start_receiving(request->responder);
}

static int
responder_open(struct responder *responder, struct sp_server *server, enum sp_route route,
    sp_request_fn *on_request)
{
	int rv = nng_rep0_open(&responder->socket);

	responder->server = server;
	responder->on_request = on_request;
	responder->agent_limit.host_max = LIMIT_AGENT_REQUESTS;
	if (rv == 0)
		rv = listen_on(server, responder->socket, route, NULL);
	if (rv == 0)
		start_receiving(responder);
	return rv;
}

static void
responder_close(struct responder *responder)
{
	struct map_entry *entry;

	(void)nng_close(responder->socket); /* and its contexts */
	for (size_t i = 0; i < responder->all.n; i++) {
		struct sp_request *request = responder->all.items[i];
		nng_msg *msg;

		nng_aio_stop(request->aio);
		if ((msg = take_message(request)) != NULL)
			nng_msg_free(msg);
		nng_aio_free(request->aio);
		conn_limit_remove(&responder->agent_limit, &request->agent_slot);
		mem_free(request);
	}
	for (size_t i = 0; (entry = map_next(&responder->regions, &i)) != NULL;)
		mem_free(entry->data);
	map_fini(&responder->regions);
	conn_limit_fini(&responder->agent_limit);
	vec_fini(&responder->all);
	vec_fini(&responder->idle);
}

/* -- Feeds ----------------------------------------------------------------- */

enum err
sp_server_open_feed(struct sp_server *server, struct str name, struct diag *diag)
{
	struct feed *feed;
	int rv;

	if (map_has(&server->feeds, name))
		return OK;
	assert(name.len < SP_FEED_NAME_SIZE);
	feed = mem_zalloc(sizeof(*feed));
	memcpy(feed->name, name.p, name.len);
	/* A feed that fails stays in the map, because closing a socket can deadlock. */
	(void)map_put(&server->feeds, str_from_c(feed->name), feed);
	rv = nng_pub0_open(&feed->socket);
	if (rv == 0)
		rv = nng_socket_set_int(feed->socket, NNG_OPT_SENDBUF, LIMIT_SUBSCRIBER_QUEUE);
	if (rv == 0)
		rv = listen_on(server, feed->socket, SP_FEED, feed);
	return rv == 0 ?
	    OK :
	    err_set(diag, ERR_IO, "cannot open the feed %s: %s", feed->name, sp_error_text(rv));
}

const char *
sp_server_next_feed(const struct sp_server *server, size_t *cursor)
{
	struct map_entry *entry;

	while ((entry = map_next(&server->feeds, cursor)) != NULL) {
		struct feed *feed = entry->data;

		if (atomic_load(&feed->n_subscribers) != 0)
			return feed->name;
	}
	return NULL;
}

struct publication {
	nng_socket socket;
	nng_msg *msg;
};

static void
send_publication(void *data)
{
	struct publication *publication = data;

	if (nng_sendmsg(publication->socket, publication->msg, 0) != 0)
		nng_msg_free(publication->msg);
}

enum err
sp_publish(struct sp_server *server, struct str name, struct str bytes)
{
	struct feed *feed = map_get(&server->feeds, name);
	struct publication *publication;

	if (feed == NULL || atomic_load(&feed->n_subscribers) == 0)
		return OK;
	publication = mem_alloc(sizeof(*publication));
	*publication = (struct publication){ feed->socket, sp_message_new(bytes) };
	if (net_pool_submit_for(server->publisher, sp_feed_region(name), send_publication, mem_free,
		publication) == OK)
		return OK;
	limit_reached(LIMIT_ID_PUBLISH_QUEUE);
	nng_msg_free(publication->msg);
	mem_free(publication);
	return ERR_BUSY;
}

/* -- Lifecycle ------------------------------------------------------------- */

/* Decides who may connect to which path. This is the only such check. */
static enum err
authorize(void *owner, const struct pki_identity *peer, const struct ws_upgrade *upgrade,
    struct diag *diag)
{
	struct sp_server *server = owner;
	struct str feed = str_from_c(upgrade->feed), region = sp_feed_region(feed);

	/* Any web page can open a WebSocket to a loopback address. */
	if (peer == NULL && upgrade->cross_origin)
		return err_set(diag, ERR_DENIED, "web pages may not connect");
	if (peer != NULL && peer->kind != PKI_AGENT)
		return err_set(diag, ERR_DENIED, "the certificate is not an agent's");
	if (upgrade->route != SP_FEED)
		return OK;
	if (peer != NULL && !str_eq_c(region, peer->region))
		return err_set(diag, ERR_DENIED,
		    "agent/%s/%s may not read the feed of region " STR_FMT, peer->region,
		    peer->name, STR_ARG(region));
	if (!map_has(&server->feeds, feed) && server->feeds.n >= LIMIT_FEEDS) {
		limit_reached(LIMIT_ID_FEEDS);
		return err_set(diag, ERR_LIMIT,
		    "%d feeds are open: create region " STR_FMT " before subscribing to it",
		    LIMIT_FEEDS, STR_ARG(region));
	}
	return sp_server_open_feed(server, feed, diag);
}

static void
report_rejections(void *owner)
{
	struct sp_server *server = owner;
	struct sp_endpoint_status status = sp_endpoint_take_status(server->endpoint);

	if (status.n_errors != 0 && server->config.on_rejected != NULL)
		server->config.on_rejected(server->config.owner, status.n_errors, status.host,
		    status.error);
}

/* Writes the normalized IP:PORT of the configured address to `out`. */
static enum err
parse_address(const struct sp_server_config *config, char out[NET_ADDRESS_TEXT_MAX],
    struct diag *diag)
{
	struct net_address address;

	if (net_address_parse(config->address, &address, NULL) != OK ||
	    net_address_is_unix(&address))
		return err_set(diag, ERR_INVAL,
		    "invalid address \"%s\": expected IP:PORT, such as 0.0.0.0:7410",
		    config->address);
	if (!net_address_is_local(&address) && config->pki == NULL && !config->insecure)
		return err_set(diag, ERR_DENIED,
		    "%s is not a loopback address: set --pki-dir, or --insecure to listen without "
		    "encryption",
		    config->address);
	net_address_format((const struct sockaddr *)&address.sockaddr, out);
	return OK;
}

enum err
sp_server_check(const struct sp_server_config *config, struct diag *diag)
{
	char address[NET_ADDRESS_TEXT_MAX];

	return parse_address(config, address, diag);
}

enum err
sp_server_open(uv_loop_t *loop, const struct sp_server_config *config, struct sp_server **ret,
    struct diag *diag)
{
	char address[NET_ADDRESS_TEXT_MAX], *colon;
	struct sp_server *server;
	enum err e = parse_address(config, address, diag);
	int rv;

	if (e != OK)
		return e;
	server = mem_zalloc(sizeof(*server));
	server->config = *config;
	server->endpoint = sp_endpoint_new(loop, config->pki,
	    &(struct sp_endpoint_config){ .address = address,
		.authorize = authorize,
		.on_tick = report_rejections,
		.owner = server });
	server->tls = tls_engine_config_new(server->endpoint);
	if (config->pki != NULL)
		server->trusted_cas = mem_strdup(pki_pem(config->pki).ca);
	server->publisher = net_pool_new(loop, 1, LIMIT_PUBLISH_QUEUE);
	colon = strrchr(address, ':');
	memcpy(server->host, address, (size_t)(colon - address));
	server->port = atoi(colon + 1);
	rv = responder_open(&server->rpc, server, SP_RPC, config->on_rpc);
	if (rv == 0)
		rv = responder_open(&server->report, server, SP_REPORT, config->on_report);
	if (rv != 0) {
		sp_server_close(server);
		return err_set(diag, ERR_IO, "cannot listen on %s: %s", address,
		    rv == NNG_EADDRINVAL ? "this host does not have that address" :
					   sp_error_text(rv));
	}
	raise_backlog(address);
	*ret = server;
	return OK;
}

void
sp_server_reload(struct sp_server *server, const struct pki *pki)
{
	bool same_cas = strcmp(server->trusted_cas, pki_pem(pki).ca) == 0;

	mem_free(server->trusted_cas);
	server->trusted_cas = mem_strdup(pki_pem(pki).ca);
	sp_endpoint_set_credentials(server->endpoint, pki);
	sp_endpoint_disconnect(server->endpoint, same_cas);
}

unsigned
sp_server_port(const struct sp_server *server)
{
	return (unsigned)server->port;
}

static void
teardown(void *owner)
{
	struct sp_server *server = owner;
	struct reaper_pause *pause = reaper_pause();
	struct map_entry *entry;

	/* Closing a socket waits for the reaper, so the listeners close first. */
	for (size_t i = 0; pause != NULL && i < server->listeners.n; i++)
		(void)nng_listener_close(server->listeners.items[i]);
	reaper_resume(pause);
	vec_fini(&server->listeners);
	for (size_t i = 0; (entry = map_next(&server->feeds, &i)) != NULL;) {
		struct feed *feed = entry->data;

		(void)nng_close(feed->socket);
		mem_free(feed);
	}
	map_fini(&server->feeds);
	responder_close(&server->report);
	responder_close(&server->rpc);
	nng_tls_config_free(server->tls);
	mem_free(server->trusted_cas);
	mem_free(server);
}

void
sp_server_close(struct sp_server *server)
{
	if (server == NULL)
		return;
	net_pool_close(server->publisher);
	sp_endpoint_close(server->endpoint, teardown);
}
