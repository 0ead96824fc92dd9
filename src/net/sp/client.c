/* nng SUB and REQ sockets, integrated with the event loop, with their own reconnect
 * logic.
 *
 * nng's automatic redial reports no errors, stops for good after some of them, and in
 * 1.5 can deadlock if its dialer is closed just as a connection is established. Each
 * attempt therefore has its own dialer, started synchronously on a short-lived thread,
 * and closed when the attempt fails or its pipe ends, before nng can redial.
 *
 * No operation has a timeout or is canceled before shutdown: both can crash nng 1.5. */
#include "net/sp/client.h"

#include <arpa/inet.h>
#include <assert.h>
#include <nng/nng.h>
#include <nng/protocol/pubsub0/sub.h>
#include <nng/protocol/reqrep0/req.h>
#include <stdio.h>

#include "base/backoff.h"
#include "net/io/worker_pool.h"
#include "net/sp/lookup.h"
#include "net/sp/message.h"
#include "net/sp/task_barrier.h"
#include "net/sp/tls_engine.h"

enum {
	BACKOFF_MIN_MS = 100,
	BACKOFF_FACTOR = 3,
	BACKOFF_MAX_MS = 4000,
	DIAL_TIMEOUT_MS = 10000, /* between the kernel's SYN retries at 7 and 15 s */
	DIAL_STACK_BYTES = 256 << 10,
	RESEND_MS = 5000, /* An unanswered request is sent again after this time. */
	/* A message of reports may take 10 s on a narrow link. An early copy would take the
	 * bandwidth that the agent needs to catch up. A new connection gets the copy at once. */
	REPORT_RESEND_MS = 20000,
	HOST_MAX = 253,
	PATH_BYTES = SP_FEED_NAME_SIZE + 16,
};

enum operation_state { OPERATION_IDLE, OPERATION_SENDING, OPERATION_RECEIVING };

struct operation { /* A pending request, or a subscriber's pending receive. */
	struct sp_client *client;
	enum operation_state state;
	struct sp_event event;
	nng_ctx context;
	nng_aio *aio;
	struct sent_messages request;
	sp_message_fn *on_message;
	void *arg;
};

struct dial { /* One connection attempt, and the connection if it succeeds. */
	struct sp_client *client;
	LIST_ENTRY(dial) link;
	nng_dialer dialer;
	pthread_t thread;
	bool joined;
	int64_t deadline_ns;
	/* The client's mutex guards the remaining fields, and the list. */
	uint32_t pipe_id;
	bool returned; /* nng_dialer_start() has returned `result`. */
	int result;
	bool ended; /* It failed, was replaced, or lost its pipe. */
	bool pipe_removed;
};

struct sp_client {
	struct sp_endpoint *endpoint;
	const struct pki *pki;
	nng_tls_config *tls;
	nng_socket socket;
	bool is_subscriber;
	char address[SP_ADDRESS_MAX], path[PATH_BYTES];
	struct operation operations[SP_REQUESTS_MAX];
	size_t n_operations;
	pthread_mutex_t mutex;
	LIST_HEAD(, dial) dials;
	struct dial *current; /* NULL while waiting to redial */
	struct sp_event dials_changed;
	struct net_timer *redial_timer;
	unsigned backoff_ms;
	struct sp_client_status status;
};

/* -- Addresses ------------------------------------------------------------- */

enum err
sp_address_parse(struct str text, char out[SP_ADDRESS_MAX], bool *ret_local, struct diag *diag)
{
	const char *colon = text.len == 0 ? NULL : memrchr(text.p, ':', text.len);
	struct str host = text;
	uint64_t port = SP_DEFAULT_PORT;
	struct net_address numeric;
	char name[HOST_MAX + 1], address[SP_ADDRESS_MAX];
	bool valid = true;

	if (colon != NULL && !str_ends_with(text, STR("]"))) {
		host.len = (size_t)(colon - text.p);
		valid = str_to_u64(str_from(colon + 1, text.len - host.len - 1), &port);
	}
	valid = valid && port >= 1 && port <= UINT16_MAX && host.len <= HOST_MAX;
	(void)snprintf(name, sizeof(name), STR_FMT, STR_ARG(host));
	(void)snprintf(address, sizeof(address), "%s:%u", name, (unsigned)(uint16_t)port);
	if (!valid || (name[0] != '[' && !net_is_host_name(name)))
		goto invalid;
	if (net_address_parse(address, &numeric, NULL) == OK && !net_address_is_unix(&numeric)) {
		net_address_format((const struct sockaddr *)&numeric.sockaddr, out);
		*ret_local = net_address_is_local(&numeric);
		return OK;
	}
	if (name[0] == '[')
		goto invalid;
	memcpy(out, address, sizeof(address));
	*ret_local = false;
	return OK;
invalid:
	return err_set(diag, ERR_INVAL,
	    "invalid address \"" STR_FMT
	    "\": expected HOST or HOST:PORT, such as ctl1.example:%d or [::1]:%d",
	    STR_ARG(text), SP_DEFAULT_PORT, SP_DEFAULT_PORT);
}

/* -- Connection attempts --------------------------------------------------- */

/* Unlocks the mutex after a change to `dial`. Whichever thread first sees that the
 * attempt has both returned and ended closes the dialer. The removal of the pipe does
 * not wait for the dial thread, which may not run again before nng redials. */
static void
unlock_dial(struct dial *dial)
{
	struct sp_client *client = dial->client;
	bool finished = dial->pipe_removed || (dial->returned && dial->ended);
	nng_dialer dialer = dial->dialer;
	uint32_t pipe_id = dial->pipe_id;

	pthread_mutex_unlock(&client->mutex);
	if (finished) {
		/* Otherwise nng's reaper would wait for a close frame to be sent. */
		sp_endpoint_close_pipe(client->endpoint, pipe_id, NULL);
		(void)nng_dialer_close(dialer);
	}
	sp_endpoint_post(client->endpoint, &client->dials_changed);
}

static void *
run_dial(void *data)
{
	struct dial *dial = data;
	int result = nng_dialer_start(dial->dialer, 0);

	pthread_mutex_lock(&dial->client->mutex);
	dial->returned = true;
	dial->result = result;
	dial->ended |= result != 0;
	unlock_dial(dial);
	return NULL;
}

/* Runs on an nng thread. */
static void
on_pipe_event(nng_pipe pipe, nng_pipe_ev event, void *data)
{
	struct sp_client *client = data;
	uint32_t dialer_id = 0;
	struct dial *dial;

	if (event == NNG_PIPE_EV_ADD_PRE) {
		tls_engine_attach_pipe(pipe);
		dialer_id = nng_pipe_dialer(pipe).id;
	} else {
		task_barrier_wait();
	}
	pthread_mutex_lock(&client->mutex);
	LIST_FOREACH (dial, &client->dials, link) {
		if (dial->dialer.id == dialer_id) {
			dial->pipe_id = pipe.id;
		} else if (dial->pipe_id == pipe.id) {
			dial->ended = dial->pipe_removed = true;
			unlock_dial(dial);
			return;
		}
	}
	pthread_mutex_unlock(&client->mutex);
}

/* Records a failure and starts the backoff, with jitter because all agents lose a
 * controller at the same time. `result` is 0 if the TCP connection succeeded. */
static void
schedule_redial(struct sp_client *client, int result)
{
	struct sp_endpoint_status seen = sp_endpoint_take_status(client->endpoint);
	struct sp_client_status *status = &client->status;
	unsigned wait_ms = client->backoff_ms;
	const char *error = sp_error_text(result);

	if (seen.n_errors != 0)
		error = seen.error;
	else if (status->connected)
		error = "the connection was closed";
	else if (result == 0)
		error = client->pki != NULL ?
		    "the connection was closed during the handshake" :
		    "the connection was closed; the controller may require a certificate "
		    "(--pki-dir)";
	else if (result == NNG_ETIMEDOUT || result == NNG_ECLOSED || result == NNG_ECANCELED)
		error = "no response";
	else if (result == NNG_EAGAIN)
		error = "cannot resolve the host name: the name server failed or did not answer";
	else if (result == NNG_EADDRINVAL)
		error = net_address_parse(client->address, &(struct net_address){ .len = 0 },
			    NULL) == OK ?
		    "this host has no address from which to reach it" :
		    "cannot resolve the host name";
	*status = (struct sp_client_status){ .reachable = result == 0 && !status->connected };
	(void)snprintf(status->error, sizeof(status->error), "%s", error);
	net_timer_start(client->redial_timer, backoff_jitter(wait_ms / 2, wait_ms), 0);
	client->backoff_ms = MIN(BACKOFF_FACTOR * wait_ms, (unsigned)BACKOFF_MAX_MS);
}

static void
start_dial(void *data)
{
	struct sp_client *client = data;
	struct dial *dial = mem_zalloc(sizeof(*dial));
	char url[SP_ADDRESS_MAX + PATH_BYTES + sizeof("wss://")];
	pthread_attr_t attributes;
	int rv;

	(void)snprintf(url, sizeof(url), "wss://%s%s", client->address, client->path);
	dial->client = client;
	dial->deadline_ns = clock_mono_ns() + DIAL_TIMEOUT_MS * NS_PER_MS;
	rv = nng_dialer_create(&dial->dialer, client->socket, url);
	if (rv == 0)
		rv = nng_dialer_set_ptr(dial->dialer, NNG_OPT_TLS_CONFIG, client->tls);
	if (rv == 0)
		rv = nng_dialer_set_bool(dial->dialer, NNG_OPT_TCP_NODELAY, true);
	MUST(pthread_attr_init(&attributes) == 0);
	MUST(pthread_attr_setstacksize(&attributes, DIAL_STACK_BYTES) == 0);
	pthread_mutex_lock(&client->mutex);
	if (rv == 0 && pthread_create(&dial->thread, &attributes, run_dial, dial) != 0)
		rv = NNG_ENOMEM;
	if (rv == 0)
		LIST_INSERT_HEAD(&client->dials, dial, link);
	pthread_mutex_unlock(&client->mutex);
	(void)pthread_attr_destroy(&attributes);
	client->current = rv == 0 ? dial : NULL;
	if (rv != 0) {
		(void)nng_dialer_close(dial->dialer);
		mem_free(dial);
		schedule_redial(client, rv);
	}
}

/* Frees the finished attempts, and updates the status from the current one. Only the
 * loop changes the list, so it may read the list without the mutex. */
static void
on_dials_changed(struct sp_event *event)
{
	struct sp_client *client = CONTAINER_OF(event, struct sp_client, dials_changed);
	struct dial *dial, *next;

	for (dial = LIST_FIRST(&client->dials); dial != NULL; dial = next) {
		bool returned, finished;

		next = LIST_NEXT(dial, link);
		pthread_mutex_lock(&client->mutex);
		returned = dial->returned;
		finished = returned && dial->ended;
		if (finished)
			LIST_REMOVE(dial, link);
		pthread_mutex_unlock(&client->mutex);
		if (returned && !dial->joined)
			MUST(pthread_join(dial->thread, NULL) == 0);
		dial->joined = returned;
		if (dial == client->current && finished) {
			client->current = NULL;
			schedule_redial(client, dial->result);
		} else if (dial == client->current && returned) {
			client->status.reachable = true;
		}
		if (finished)
			mem_free(dial);
	}
}

/* Aborts attempts whose host does not answer at all. */
static void
expire_dials(void *owner)
{
	struct sp_client *client = owner;
	struct dial *dial;

	LIST_FOREACH (dial, &client->dials, link) {
		bool expired;

		pthread_mutex_lock(&client->mutex);
		expired = !dial->returned && dial->deadline_ns < clock_mono_ns();
		pthread_mutex_unlock(&client->mutex);
		if (expired) {
			struct reaper_pause *pause = reaper_pause();

			(void)nng_dialer_close(dial->dialer);
			reaper_resume(pause);
		}
	}
}

void
sp_client_disconnect(struct sp_client *client)
{
	if (client->current != NULL) {
		pthread_mutex_lock(&client->mutex);
		client->current->ended = true;
		unlock_dial(client->current);
	}
	client->current = NULL;
	net_timer_stop(client->redial_timer);
}

void
sp_client_dial(struct sp_client *client, const char *address)
{
	sp_client_disconnect(client);
	if (client->pki != NULL)
		sp_endpoint_set_credentials(client->endpoint, client->pki);
	sp_endpoint_take_status(client->endpoint); /* Discard it. */
	(void)snprintf(client->address, sizeof(client->address), "%s", address);
	client->status = (struct sp_client_status){ 0 };
	client->backoff_ms = BACKOFF_MIN_MS;
	start_dial(client);
}

const struct sp_client_status *
sp_client_status(const struct sp_client *client)
{
	return &client->status;
}

int64_t
sp_client_partial_read_ns(const struct sp_client *client)
{
	return sp_endpoint_partial_read_ns(client->endpoint);
}

/* -- Messages -------------------------------------------------------------- */

/* Runs on an nng thread. */
static void
on_aio_done(void *data)
{
	struct operation *operation = data;

	sp_endpoint_post(operation->client->endpoint, &operation->event);
}

static void
start_receive(struct operation *operation)
{
	operation->state = OPERATION_RECEIVING;
	nng_ctx_recv(operation->context, operation->aio);
}

/* Only a message proves that the controller has admitted the connection. */
static void
mark_connected(struct sp_client *client, nng_pipe pipe)
{
	bool is_current;

	if (client->status.connected || client->current == NULL)
		return;
	pthread_mutex_lock(&client->mutex);
	is_current = client->current->pipe_id == pipe.id;
	pthread_mutex_unlock(&client->mutex);
	if (!is_current)
		return;
	client->status = (struct sp_client_status){ .connected = true, .reachable = true };
	client->backoff_ms = BACKOFF_MIN_MS;
}

/* Operations fail only when the socket closes, and no event runs after that. */
static void
on_operation_event(struct sp_event *event)
{
	struct operation *operation = CONTAINER_OF(event, struct operation, event);
	nng_msg *msg = nng_aio_get_msg(operation->aio);

	MUST(nng_aio_result(operation->aio) == 0);
	if (operation->state == OPERATION_SENDING) {
		start_receive(operation);
		return;
	}
	operation->state = OPERATION_IDLE;
	if (operation->client->is_subscriber)
		start_receive(operation);
	else
		sp_endpoint_retire(operation->client->endpoint, &operation->request);
	mark_connected(operation->client, nng_msg_get_pipe(msg));
	operation->on_message(operation->arg, str_from(nng_msg_body(msg), nng_msg_len(msg)));
	nng_msg_free(msg);
}

/* Returns an idle operation, or NULL if SP_REQUESTS_MAX are pending. */
static struct operation *
get_operation(struct sp_client *client, sp_message_fn *on_message, void *arg)
{
	struct operation *operation = client->operations;

	while (operation < client->operations + client->n_operations &&
	    operation->state != OPERATION_IDLE)
		operation++;
	if (operation == client->operations + SP_REQUESTS_MAX)
		return NULL;
	if (operation == client->operations + client->n_operations) {
		client->n_operations++;
		operation->client = client;
		operation->event.fn = on_operation_event;
		MUST(nng_ctx_open(&operation->context, client->socket) == 0);
		MUST(nng_aio_alloc(&operation->aio, on_aio_done, operation) == 0);
	}
	operation->on_message = on_message;
	operation->arg = arg;
	return operation;
}

enum err
sp_client_request(struct sp_client *client, struct str bytes, sp_message_fn *on_response, void *arg)
{
	struct operation *operation = get_operation(client, on_response, arg);
	nng_msg *msg;

	assert(!client->is_subscriber);
	if (operation == NULL)
		return ERR_BUSY;
	operation->state = OPERATION_SENDING;
	msg = sp_message_new(bytes);
	sent_messages_add(&operation->request, msg);
	nng_aio_set_msg(operation->aio, msg);
	nng_ctx_send(operation->context, operation->aio);
	return OK;
}

/* -- Lifecycle ------------------------------------------------------------- */

static void
set_path(struct sp_client *client, enum sp_route route, const char *feed)
{
	(void)snprintf(client->path, sizeof(client->path), "%s%s", sp_route_path(route), feed);
}

static struct sp_client *
client_new(uv_loop_t *loop, const struct pki *pki, enum sp_route route, const char *region)
{
	struct sp_client *client = mem_zalloc(sizeof(*client));

	client->pki = pki;
	client->is_subscriber = route == SP_FEED;
	set_path(client, route, region);
	MUST(pthread_mutex_init(&client->mutex, NULL) == 0);
	client->dials_changed.fn = on_dials_changed;
	client->redial_timer = net_timer_new(loop, start_dial, client);
	client->endpoint = sp_endpoint_new(loop, pki,
	    &(struct sp_endpoint_config){ .on_tick = expire_dials, .owner = client });
	client->tls = tls_engine_config_new(client->endpoint);
	MUST((client->is_subscriber ? nng_sub0_open(&client->socket) :
				      nng_req0_open(&client->socket)) == 0);
	MUST(nng_pipe_notify(client->socket, NNG_PIPE_EV_ADD_PRE, on_pipe_event, client) == 0);
	MUST(nng_pipe_notify(client->socket, NNG_PIPE_EV_REM_POST, on_pipe_event, client) == 0);
	return client;
}

struct sp_client *
sp_subscriber_new(uv_loop_t *loop, const struct pki *pki, const char *region,
    sp_message_fn *on_publication, void *arg)
{
	struct sp_client *client = client_new(loop, pki, SP_FEED, region);
	struct operation *operation = get_operation(client, on_publication, arg);

	MUST(nng_ctx_set(operation->context, NNG_OPT_SUB_SUBSCRIBE, "", 0) == 0);
	start_receive(operation);
	return client;
}

void
sp_subscriber_set_feed(struct sp_client *client, const char *feed)
{
	set_path(client, SP_FEED, feed);
}

struct sp_client *
sp_requester_new(uv_loop_t *loop, const struct pki *pki, enum sp_route route)
{
	struct sp_client *client = client_new(loop, pki, route, "");

	MUST(nng_socket_set_ms(client->socket, NNG_OPT_REQ_RESENDTIME,
		 route == SP_REPORT ? REPORT_RESEND_MS : RESEND_MS) == 0);
	return client;
}

/* nng 1.10 releases a dialer twice if it and its socket are closed concurrently. */
static void
close_dialers(struct sp_client *client)
{
	struct reaper_pause *pause = reaper_pause();
	struct dial *dial;

	if (pause == NULL)
		return;
	LIST_FOREACH (dial, &client->dials, link) {
		(void)nng_dialer_close(dial->dialer);
		if (!dial->joined)
			MUST(pthread_join(dial->thread, NULL) == 0);
		dial->joined = true;
	}
	reaper_resume(pause);
}

static void
teardown(void *owner)
{
	struct sp_client *client = owner;
	struct dial *dial;

	for (size_t i = 0; i < client->n_operations; i++) {
		struct operation *operation = &client->operations[i];
		bool ok;

		nng_aio_stop(operation->aio);
		ok = nng_aio_result(operation->aio) == 0;
		if (operation->state == (ok ? OPERATION_RECEIVING : OPERATION_SENDING))
			nng_msg_free(nng_aio_get_msg(operation->aio));
		(void)nng_ctx_close(operation->context);
		nng_aio_free(operation->aio);
	}
	close_dialers(client);
	(void)nng_close(client->socket);
	for (size_t i = 0; i < client->n_operations; i++)
		sp_endpoint_retire(client->endpoint, &client->operations[i].request);
	while ((dial = LIST_FIRST(&client->dials)) != NULL) {
		LIST_REMOVE(dial, link);
		if (!dial->joined)
			MUST(pthread_join(dial->thread, NULL) == 0);
		mem_free(dial);
	}
	nng_tls_config_free(client->tls);
	(void)pthread_mutex_destroy(&client->mutex);
	mem_free(client);
}

void
sp_client_close(struct sp_client *client)
{
	if (client == NULL)
		return;
	net_timer_free(client->redial_timer);
	sp_endpoint_close(client->endpoint, teardown);
}

enum err
sp_check_library(struct diag *diag)
{
	char built[32];

	snprintf(built, sizeof(built), "%d.%d.", NNG_MAJOR_VERSION, NNG_MINOR_VERSION);
	if (!str_starts_with(str_from_c(nng_version()), str_from_c(built)))
		return err_set(diag, ERR_UNSUPPORTED,
		    "nng %s is loaded, but this program was built for %sx: install that version, "
		    "or a build of Regent for this system",
		    nng_version(), built);
	if (!sp_message_layout_is_known())
		return err_set(diag, ERR_UNSUPPORTED,
		    "the loaded build of nng %s has an unknown message layout, so failed writes "
		    "would leak memory: install Debian's package libnng1, or use Regent's release "
		    "archive",
		    nng_version());
	return OK;
}
