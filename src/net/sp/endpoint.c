/* Connection table with admission control, backpressure and timeouts for nng.
 *
 * nng accepts any number of connections, has no timeouts, and cannot pause a peer.
 * Here the TLS engine pauses a connection by returning no data, and the loop resumes
 * it. CPU shares follow the generic cell rate algorithm (GCRA).
 *
 * Closing and resuming rely on one undocumented fact: the handle that nng passes to
 * a TLS engine is an nng_stream. That holds from nng 1.5 to 1.12. */
#include "net/sp/endpoint.h"

#include <openssl/ssl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>

#include "base/limit_events.h"
#include "base/resource_limits.h"
#include "net/io/fd_budget.h"
#include "net/io/framed_stream.h"
#include "net/io/wakeup.h"
#include "net/io/worker_pool.h"
#include "net/sp/stream.h"
#include "net/sp/task_parking.h"

enum {
	SWEEP_MS = 1000,
	RESUME_MS = 10, /* interval of checks while a connection is paused, or when polling */
	POLLING_CONNECTIONS = 256, /* From here on, a poll usually finds a report. */
	BATCH_MAX = 12, /* below the server's receivers, so that nng does not run out of them */
	PROBE_MS = 5000, /* interval of checks for a dead TCP connection */
	HANDSHAKE_BURST_MS = 400,
	HANDSHAKE_QUEUE_MS = 5000, /* longest wait for one step of a handshake */
	HOST_BUCKETS = 1024, /* of the handshake queue's hash table */
	CONNECTION_BURST_MS = 250,
	DRAIN_SPACING_MS = 10, /* between closures, below the handshake rate */
	CLOSING_MAX = 256, /* closed connections whose descriptors nng still holds */
	CLOSING_WAIT_MS = 20, /* delay of each accept above CLOSING_MAX */
	TEARDOWN_S = 2,
};

TAILQ_HEAD(conn_list, sp_conn);

/* The order of queued handshakes. A peer's region is known only after its handshake, so
 * an address counts toward the region that last authenticated from it. */
struct handshake_turns {
	uint64_t n_steps;
	uint64_t host_step[HOST_BUCKETS], region_step[HOST_BUCKETS]; /* the latest turn */
	uint16_t host_region[HOST_BUCKETS]; /* index of `region_step`; 0 if unknown */
};

struct sp_endpoint {
	struct sp_endpoint_config config;
	char address[NET_ADDRESS_TEXT_MAX];
	void (*teardown)(void *owner);
	atomic_uint n_refs;
	struct wakeup wakeup;
	struct net_timer *sweep_timer, *resume_timer;
	pthread_mutex_t mutex; /* guards the remaining fields */
	pthread_cond_t unpinned, removed;
	bool closed;
	bool has_evictions; /* The loop must close connections that are marked. */
	bool is_polling; /* The loop will run within RESUME_MS. */
	unsigned n_batched; /* events that wait for that */
	unsigned n_closing, closing_max;
	SSL_CTX *tls; /* NULL for plaintext */
	struct conn_list conns;
	struct conn_list handshakes, paused; /* FIFO; `paused` has the other reasons */
	struct map pipes; /* connections by pipe ID */
	struct conn_limit limit, agent_limit, region_limit;
	int64_t handshakes_paid_ns;
	int64_t partial_read_ns; /* time of the last read, or 0 if that ended a message */
	struct handshake_turns *turns; /* NULL for a client */
	STAILQ_HEAD(, sp_event) events;
	struct sp_endpoint_status status;
};

static bool
is_server(const struct sp_endpoint *endpoint)
{
	return endpoint->config.address != NULL;
}

static struct str
pipe_key(const uint32_t *id)
{
	return str_from((const char *)id, sizeof(*id));
}

static int64_t
after_ms(int64_t ms)
{
	return clock_mono_ns() + ms * NS_PER_MS;
}

/* Adds `cost_ns` to an account that may use `percent` of the time. The account is
 * in debt while `*paid_ns` is in the future. */
static void
charge(int64_t *paid_ns, int64_t cost_ns, int percent, int64_t burst_ms)
{
	int64_t floor_ns = after_ms(-burst_ms);

	*paid_ns = MAX(*paid_ns, floor_ns) + cost_ns * 100 / percent;
}

/* -- Operations on a connection. The caller holds the mutex. ---------------- */

/* Releases the mutex, and keeps the connection alive until lock_and_unpin(). */
static void
pin_and_unlock(struct sp_conn *conn)
{
	conn->n_pins++;
	pthread_mutex_unlock(&conn->endpoint->mutex);
}

/* The connection stays in the table until the caller unlocks again. */
static void
lock_and_unpin(struct sp_conn *conn)
{
	pthread_mutex_lock(&conn->endpoint->mutex);
	if (--conn->n_pins == 0)
		pthread_cond_broadcast(&conn->endpoint->unpinned);
}

static struct conn_list *
pause_list(struct sp_conn *conn)
{
	return conn->pause == SP_PAUSE_HANDSHAKE ? &conn->endpoint->handshakes :
						   &conn->endpoint->paused;
}

static void
pause_conn(struct sp_conn *conn, enum sp_pause reason)
{
	if (conn->pause != SP_RUNNING || conn->closing)
		return;
	conn->pause = reason;
	conn->paused_ns = clock_mono_ns();
	TAILQ_INSERT_TAIL(pause_list(conn), conn, pause_link);
	wakeup_signal(&conn->endpoint->wakeup);
}

static void
unpause_conn(struct sp_conn *conn)
{
	if (conn->pause != SP_RUNNING)
		TAILQ_REMOVE(pause_list(conn), conn, pause_link);
	conn->pause = SP_RUNNING;
}

static void
record_error(struct sp_conn *conn, const char *error)
{
	struct sp_endpoint_status *status = &conn->endpoint->status;

	status->n_errors++;
	memcpy(status->host, conn->host, sizeof(status->host));
	(void)snprintf(status->error, sizeof(status->error), "%s", error);
}

/* Releases the connection's quotas, and records `error` unless it is NULL. */
static void
mark_closing(struct sp_conn *conn, const char *error)
{
	if (error != NULL && !conn->closing)
		record_error(conn, error);
	conn->endpoint->n_closing += !conn->closing;
	conn->closing = true;
	unpause_conn(conn);
	conn_limit_remove(&conn->endpoint->limit, &conn->slot);
	conn_limit_remove(&conn->endpoint->agent_limit, &conn->agent_slot);
	conn_limit_remove(&conn->endpoint->region_limit, &conn->region_slot);
}

static void
close_conn(struct sp_conn *conn, const char *error)
{
	mark_closing(conn, error);
	pin_and_unlock(conn);
	nng_stream_close(conn->stream);
	lock_and_unpin(conn);
}

static void
close_marked(struct sp_endpoint *endpoint)
{
	struct sp_conn *conn;

	endpoint->has_evictions = false;
	TAILQ_FOREACH (conn, &endpoint->conns, link)
		if (conn->closing)
			close_conn(conn, NULL);
}

static bool
is_within_quota(const struct sp_conn *conn)
{
	return conn->n_requests < LIMIT_CONNECTION_REQUESTS && conn->paid_ns <= clock_mono_ns();
}

/* Restarts the idle timeout. A server's subscribers send nothing. */
static void
extend_idle_deadline(struct sp_conn *conn)
{
	bool silent = is_server(conn->endpoint) && conn->upgrade.route == SP_FEED;

	conn->idle_deadline_ns = silent ? 0 : after_ms(LIMIT_AGENT_IDLE_MS);
}

/* -- Calls from the TLS engine --------------------------------------------- */

/* nng frees descriptors on one thread, which a flood of short connections can outrun.
 * It accepts connections one at a time, so waiting here slows the flood. */
static void
wait_for_descriptors(struct sp_endpoint *endpoint)
{
	int64_t until_ns = clock_system_ns() + CLOSING_WAIT_MS * NS_PER_MS;
	const struct timespec until = { until_ns / NS_PER_S, until_ns % NS_PER_S };

	while (is_server(endpoint) && endpoint->n_closing >= endpoint->closing_max) {
		task_parking_suspend();
		if (pthread_cond_timedwait(&endpoint->removed, &endpoint->mutex, &until) != 0)
			break;
	}
}

struct ssl_ctx_st *
sp_conn_add(struct sp_conn *conn, struct sp_endpoint *endpoint, nng_stream *stream)
{
	struct conn_slot *victim;
	SSL_CTX *tls;

	conn->endpoint = endpoint;
	conn->stream = stream;
	conn->expires_wall_ns = INT64_MAX;
	conn->idle_deadline_ns = after_ms(LIMIT_FIRST_REQUEST_MS);
	conn->probe_ns = after_ms((int64_t)(rng_os_u64() % PROBE_MS));
	(void)sp_stream_peer_host(stream, conn->host);
	conn->host_bucket = (unsigned)(hash_bytes(conn->host, strlen(conn->host)) % HOST_BUCKETS);
	pthread_mutex_lock(&endpoint->mutex);
	wait_for_descriptors(endpoint);
	tls = endpoint->tls;
	MUST(tls == NULL || SSL_CTX_up_ref(tls) == 1);
	TAILQ_INSERT_TAIL(&endpoint->conns, conn, link);
	conn_limit_add(&endpoint->limit, &conn->slot, str_from_c(conn->host));
	if (endpoint->closed)
		mark_closing(conn, NULL);
	while (!conn->closing &&
	    (victim = conn_limit_pick_victim(&endpoint->limit, &conn->slot)) != NULL) {
		limit_reached(endpoint->limit.n_all > endpoint->limit.all_max ?
			LIMIT_ID_AGENT_CONNECTIONS :
			endpoint->limit.n_unauthenticated > LIMIT_PENDING_CONNECTIONS ?
			LIMIT_ID_PENDING_CONNECTIONS :
			LIMIT_ID_HOST_SHARE);
		/* The new connection has no read to abort yet. Its first one fails. */
		if (victim == &conn->slot)
			mark_closing(conn, "too many connections");
		else
			close_conn(CONTAINER_OF(victim, struct sp_conn, slot),
			    "evicted to make room for a new connection");
	}
	pthread_mutex_unlock(&endpoint->mutex);
	return tls;
}

void
sp_conn_remove(struct sp_conn *conn)
{
	struct sp_endpoint *endpoint = conn->endpoint;
	struct sp_conn *older;

	pthread_mutex_lock(&endpoint->mutex);
	mark_closing(conn, NULL);
	while (conn->n_pins != 0)
		pthread_cond_wait(&endpoint->unpinned, &endpoint->mutex);
	/* A request may have been sent on several connections. */
	if (!is_server(endpoint) && (older = TAILQ_PREV(conn, conn_list, link)) != NULL)
		sent_messages_move(&older->sent, &conn->sent);
	TAILQ_REMOVE(&endpoint->conns, conn, link);
	endpoint->n_closing--;
	pthread_cond_signal(&endpoint->removed);
	if (conn->pipe_id != 0)
		(void)map_delete(&endpoint->pipes, pipe_key(&conn->pipe_id));
	pthread_mutex_unlock(&endpoint->mutex);
	sent_messages_fini(&conn->sent);
	mem_free(conn->denial);
}

void
sp_conn_fail(struct sp_conn *conn, const char *error)
{
	pthread_mutex_lock(&conn->endpoint->mutex);
	mark_closing(conn, error);
	pthread_mutex_unlock(&conn->endpoint->mutex);
}

bool
sp_conn_is_closing(struct sp_conn *conn)
{
	bool closing;

	pthread_mutex_lock(&conn->endpoint->mutex);
	closing = conn->closing;
	pthread_mutex_unlock(&conn->endpoint->mutex);
	return closing;
}

/* Makes the connection the last to be evicted. When a fleet reconnects, the one whose turn
 * has come is the oldest, and would be evicted before its peer could respond. */
static void
renew_slot(struct sp_conn *conn)
{
	conn_limit_remove(&conn->endpoint->limit, &conn->slot);
	conn->slot = (struct conn_slot){ .received = true };
	conn_limit_add(&conn->endpoint->limit, &conn->slot, str_from_c(conn->host));
}

bool
sp_conn_take_turn(struct sp_conn *conn, bool needs_handshake)
{
	struct sp_endpoint *endpoint = conn->endpoint;
	bool granted;

	pthread_mutex_lock(&endpoint->mutex);
	conn->slot.received = true;
	granted = !needs_handshake || conn->handshake_granted ||
	    (TAILQ_EMPTY(&endpoint->handshakes) && endpoint->handshakes_paid_ns <= clock_mono_ns());
	conn->handshake_granted = false;
	if (granted && conn->n_handshake_steps++ == 0 && !conn->closing)
		renew_slot(conn);
	if (!granted) {
		limit_reached(LIMIT_ID_HANDSHAKE_SHARE);
		pause_conn(conn, SP_PAUSE_HANDSHAKE);
		task_parking_suspend();
	}
	pthread_mutex_unlock(&endpoint->mutex);
	return granted;
}

void
sp_conn_charge_handshake(struct sp_conn *conn, int64_t cpu_ns)
{
	struct sp_endpoint *endpoint = conn->endpoint;
	struct handshake_turns *turns = endpoint->turns;

	pthread_mutex_lock(&endpoint->mutex);
	charge(&endpoint->handshakes_paid_ns, cpu_ns, LIMIT_HANDSHAKE_SHARE, HANDSHAKE_BURST_MS);
	conn->handshake_cpu_ns += cpu_ns;
	turns->host_step[conn->host_bucket] = conn->handshake_step = ++turns->n_steps;
	turns->region_step[turns->host_region[conn->host_bucket]] = turns->n_steps;
	pthread_mutex_unlock(&endpoint->mutex);
}

void
sp_conn_set_peer(struct sp_conn *conn, struct pki_peer *peer)
{
	pthread_mutex_lock(&conn->endpoint->mutex);
	conn->authenticated = true;
	conn->peer = peer;
	conn->identity = *pki_peer_identity(peer);
	conn->expires_wall_ns = pki_peer_until_ns(peer);
	pthread_mutex_unlock(&conn->endpoint->mutex);
}

enum err
sp_conn_authorize(struct sp_conn *conn, const struct ws_upgrade *upgrade, struct diag *diag)
{
	enum err e = OK;

	pthread_mutex_lock(&conn->endpoint->mutex);
	if (!conn->authorization_done) {
		conn->upgrade = *upgrade;
		pause_conn(conn, SP_PAUSE_AUTHORIZATION);
		e = ERR_BUSY;
	} else if (conn->denial != NULL) {
		*diag = *conn->denial;
		e = diag->code;
	}
	pthread_mutex_unlock(&conn->endpoint->mutex);
	return e;
}

void
sp_conn_set_pipe(struct sp_conn *conn, nng_pipe pipe)
{
	struct sp_endpoint *endpoint = conn->endpoint;

	pthread_mutex_lock(&endpoint->mutex);
	conn->pipe_id = pipe.id;
	(void)map_put(&endpoint->pipes, pipe_key(&conn->pipe_id), conn);
	extend_idle_deadline(conn);
	pthread_mutex_unlock(&endpoint->mutex);
}

enum err
sp_conn_admit_message(struct sp_conn *conn)
{
	enum err e = OK;

	pthread_mutex_lock(&conn->endpoint->mutex);
	if (conn->pipe_id == 0 || conn->closing) {
		e = ERR_CLOSED;
	} else if (!is_within_quota(conn)) {
		limit_reached(conn->n_requests >= LIMIT_CONNECTION_REQUESTS ?
			LIMIT_ID_CONNECTION_REQUESTS :
			LIMIT_ID_CONNECTION_SHARE);
		pause_conn(conn, SP_PAUSE_QUOTA);
		e = ERR_BUSY;
	}
	pthread_mutex_unlock(&conn->endpoint->mutex);
	return e;
}

/* Frees memory by closing the connection with the largest incomplete message. */
static void
evict_largest_partial(struct sp_endpoint *endpoint, struct sp_conn *largest)
{
	struct sp_conn *conn;

	TAILQ_FOREACH (conn, &endpoint->conns, link)
		if (conn->slot.partial > largest->slot.partial)
			largest = conn;
	limit_reached(LIMIT_ID_PARTIAL_BYTES);
	mark_closing(largest, "incomplete messages use too much memory");
	endpoint->has_evictions = true;
	wakeup_signal(&endpoint->wakeup);
}

bool
sp_conn_on_read(struct sp_conn *conn, size_t partial, bool complete)
{
	struct sp_endpoint *endpoint = conn->endpoint;
	bool open;

	pthread_mutex_lock(&endpoint->mutex);
	if (!conn->closing)
		conn_limit_set_partial(&endpoint->limit, &conn->slot, partial);
	endpoint->partial_read_ns = partial == 0 ? 0 : clock_mono_ns();
	if (partial == 0)
		conn->message_deadline_ns = 0;
	else if (conn->message_deadline_ns == 0)
		conn->message_deadline_ns = after_ms(LIMIT_MESSAGE_MS);
	if (complete) {
		conn->n_requests += is_server(endpoint);
		extend_idle_deadline(conn);
	}
	while (!conn->closing && endpoint->limit.partial > LIMIT_PARTIAL_BYTES)
		evict_largest_partial(endpoint, conn);
	open = !conn->closing;
	pthread_mutex_unlock(&endpoint->mutex);
	return open;
}

void
sp_conn_on_write(struct sp_conn *conn, bool blocked)
{
	pthread_mutex_lock(&conn->endpoint->mutex);
	conn->write_deadline_ns = blocked ? after_ms(LIMIT_WRITE_MS) : 0;
	pthread_mutex_unlock(&conn->endpoint->mutex);
}

/* -- Resuming paused connections. The caller holds the mutex. --------------- */

static enum err
reserve_agent_slot(struct sp_conn *conn, struct diag *diag)
{
	struct conn_limit *limit = &conn->endpoint->agent_limit;
	char key[PKI_URI_MAX];

	(void)snprintf(key, sizeof(key), "%d/%s/%s", (int)conn->upgrade.route,
	    conn->identity.region, conn->identity.name);
	conn_limit_add(limit, &conn->agent_slot, str_from_c(key));
	if (conn_limit_pick_victim(limit, &conn->agent_slot) == NULL)
		return OK;
	limit_reached(LIMIT_ID_CONNECTIONS_PER_AGENT);
	return err_set(diag, ERR_LIMIT,
	    "agent/%s/%s has more than %d connections to %s%s: give each agent its own certificate",
	    conn->identity.region, conn->identity.name, LIMIT_CONNECTIONS_PER_AGENT,
	    sp_route_path(conn->upgrade.route), conn->upgrade.feed);
}

static enum err
reserve_region_slot(struct sp_conn *conn, struct diag *diag)
{
	struct sp_endpoint *endpoint = conn->endpoint;
	struct str region = str_from_c(conn->identity.region);

	endpoint->turns->host_region[conn->host_bucket] = (uint16_t)(1 +
	    hash_bytes(region.p, region.len) % (HOST_BUCKETS - 1));
	conn_limit_add(&endpoint->region_limit, &conn->region_slot, region);
	if (!conn_limit_exceeds_share(&endpoint->region_limit, &conn->region_slot,
		endpoint->limit.all_max))
		return OK;
	conn_limit_remove(&endpoint->region_limit, &conn->region_slot);
	limit_reached_in(LIMIT_ID_AGENT_CONNECTIONS, region);
	return err_set(diag, ERR_LIMIT,
	    "region %s has used its share of the agent port's %u connections: stop unused agents, "
	    "or raise the controller's open-file limit",
	    region.p, endpoint->limit.all_max);
}

static void
authorize(struct sp_conn *conn)
{
	struct sp_endpoint *endpoint = conn->endpoint;
	const struct ws_upgrade upgrade = conn->upgrade;
	struct diag diag = { 0 };
	enum err e;

	pin_and_unlock(conn); /* The callback may open an nng listener. */
	e = endpoint->config.authorize(endpoint->config.owner,
	    conn->authenticated ? &conn->identity : NULL, &upgrade, &diag);
	lock_and_unpin(conn);
	if (e == OK && conn->authenticated && !conn->closing)
		e = reserve_agent_slot(conn, &diag);
	if (e == OK && conn->authenticated && !conn->closing)
		e = reserve_region_slot(conn, &diag);
	if (e == OK) {
		/* nng accepts the upgrade before it creates the pipe, and a connection
		 * that the peer sees as established must not be evicted. */
		conn_limit_mark_authenticated(&endpoint->limit, &conn->slot);
		/* An agent's handshake counts half. 10,000 agents need 17,000 with each of
		 * three controllers, at about 1 ms each, and must return within a minute. */
		charge(&endpoint->handshakes_paid_ns, -conn->handshake_cpu_ns / 2,
		    LIMIT_HANDSHAKE_SHARE, HANDSHAKE_BURST_MS);
	} else {
		conn->denial = mem_alloc(sizeof(diag));
		*conn->denial = diag;
	}
	conn->authorization_done = true;
}

static void
resume(struct sp_conn *conn)
{
	if (conn->pause == SP_PAUSE_AUTHORIZATION)
		authorize(conn);
	conn->handshake_granted = true;
	unpause_conn(conn);
	pin_and_unlock(conn);
	sp_stream_retry_read(conn->stream);
	lock_and_unpin(conn);
}

/* Returns a handshake's place in its region, lowest first. The latest handshake of an address
 * stays at the front, because it would be evicted while all other addresses take their turns. */
static uint64_t
host_rank(const struct handshake_turns *turns, const struct sp_conn *conn)
{
	uint64_t step = turns->host_step[conn->host_bucket];
	bool is_latest = conn->handshake_step == step;

	return is_latest && conn->n_handshake_steps < SP_HANDSHAKE_TURN_STEPS ? 0 : step;
}

/* Returns true if the handshake of `a` goes before that of `b`. The region that has
 * waited longest goes first, and within it the address that has (hierarchical stochastic
 * fair queuing). Among equals, started handshakes go first. */
static bool
goes_before(const struct handshake_turns *turns, const struct sp_conn *a, const struct sp_conn *b)
{
	uint64_t step_a = turns->region_step[turns->host_region[a->host_bucket]];
	uint64_t step_b = turns->region_step[turns->host_region[b->host_bucket]];

	if (step_a == step_b) {
		step_a = host_rank(turns, a);
		step_b = host_rank(turns, b);
	}
	return step_a != step_b ? step_a < step_b :
				  a->handshake_step != 0 && b->handshake_step == 0;
}

/* Returns the queued handshake whose turn it is, or the oldest of several. */
static struct sp_conn *
pick_handshake(struct sp_endpoint *endpoint)
{
	struct sp_conn *conn, *best = TAILQ_FIRST(&endpoint->handshakes);

	TAILQ_FOREACH (conn, &endpoint->handshakes, pause_link)
		if (goes_before(endpoint->turns, conn, best))
			best = conn;
	return best;
}

/* Resumes or closes one paused connection. Returns false if all must wait. */
static bool
resume_next(struct sp_endpoint *endpoint)
{
	struct sp_conn *conn;

	TAILQ_FOREACH (conn, &endpoint->paused, pause_link) {
		if (conn->pause == SP_PAUSE_AUTHORIZATION || is_within_quota(conn)) {
			resume(conn);
			return true;
		}
	}
	conn = TAILQ_FIRST(&endpoint->handshakes);
	if (conn != NULL && conn->paused_ns < after_ms(-HANDSHAKE_QUEUE_MS))
		close_conn(conn, "too many TLS handshakes at once");
	else if (conn != NULL && endpoint->handshakes_paid_ns <= clock_mono_ns())
		resume(pick_handshake(endpoint));
	else
		return false;
	return true;
}

/* Runs the first queued event. Returns false if there is none. */
static bool
dispatch_next(struct sp_endpoint *endpoint)
{
	struct sp_event *event = STAILQ_FIRST(&endpoint->events);

	if (event == NULL)
		return false;
	STAILQ_REMOVE_HEAD(&endpoint->events, link);
	event->queued = false;
	pthread_mutex_unlock(&endpoint->mutex);
	event->fn(event);
	pthread_mutex_lock(&endpoint->mutex);
	return true;
}

/* -- The loop -------------------------------------------------------------- */

/* Works for at most one time slice, so that the loop can serve others. */
static void
run_slice(void *data)
{
	struct sp_endpoint *endpoint = data;
	int64_t until_ns = after_ms(LIMIT_LOOP_SLICE_MS);
	bool busy = true;

	pthread_mutex_lock(&endpoint->mutex);
	if (endpoint->has_evictions)
		close_marked(endpoint);
	while (busy && !endpoint->closed) {
		if (clock_mono_ns() > until_ns) {
			wakeup_signal(&endpoint->wakeup);
			break;
		}
		busy = resume_next(endpoint);
		busy |= dispatch_next(endpoint);
	}
	endpoint->n_batched = 0;
	endpoint->is_polling = !endpoint->closed && endpoint->limit.n_all >= POLLING_CONNECTIONS;
	if (endpoint->is_polling || !TAILQ_EMPTY(&endpoint->paused) ||
	    !TAILQ_EMPTY(&endpoint->handshakes))
		net_timer_start(endpoint->resume_timer, RESUME_MS, 0);
	pthread_mutex_unlock(&endpoint->mutex);
}

static void
on_wakeup(struct wakeup *wakeup)
{
	run_slice(wakeup->data);
}

static bool
has_passed(int64_t deadline_ns, int64_t now_ns)
{
	return deadline_ns != 0 && deadline_ns <= now_ns;
}

/* Returns the timeout that a connection has exceeded, or NULL. */
static const char *
find_timeout(const struct sp_conn *conn, int64_t now_ns, int64_t wall_ns)
{
	if (has_passed(conn->idle_deadline_ns, now_ns)) {
		limit_reached(conn->pipe_id == 0 ? LIMIT_ID_FIRST_REQUEST_MS :
						   LIMIT_ID_AGENT_IDLE_MS);
		return conn->pipe_id == 0 ? "timed out during the handshake" :
					    "timed out waiting for a message";
	}
	if (has_passed(conn->message_deadline_ns, now_ns)) {
		limit_reached(LIMIT_ID_MESSAGE_MS);
		return "timed out waiting for the rest of a message";
	}
	if (has_passed(conn->write_deadline_ns, now_ns)) {
		limit_reached(LIMIT_ID_WRITE_MS);
		return "timed out because the peer does not read";
	}
	return conn->expires_wall_ns <= wall_ns ? "the peer's certificate has expired" : NULL;
}

/* nng's WebSocket layer reads ahead. If that read fails while the protocol has no
 * receive pending, the next receive never ends, and the pipe would stay open. */
static void
close_pipe(struct sp_conn *conn)
{
	nng_pipe pipe = { conn->pipe_id };

	pin_and_unlock(conn);
	(void)nng_pipe_close(pipe);
	lock_and_unpin(conn);
}

/* nng overlooks a TCP error, or a closure, that comes between two of its operations,
 * and would then wait forever. So this checks each socket, and repeats a closure
 * until nng frees the connection. */
static void
sweep(void *data)
{
	struct sp_endpoint *endpoint = data;
	int64_t now_ns = clock_mono_ns(), wall_ns = clock_wall_ns();
	char host[INET6_ADDRSTRLEN];
	struct diag diag = { 0 };
	struct sp_conn *conn;

	pthread_mutex_lock(&endpoint->mutex);
	TAILQ_FOREACH (conn, &endpoint->conns, link) {
		const char *timeout = find_timeout(conn, now_ns, wall_ns);
		bool ended = conn->closing || has_passed(conn->drain_deadline_ns, now_ns);

		if (conn->closing && conn->pipe_id != 0)
			close_pipe(conn);
		sent_messages_prune(&conn->sent);
		if (!ended && conn->probe_ns <= now_ns) {
			conn->probe_ns = now_ns + PROBE_MS * NS_PER_MS;
			ended = !sp_stream_peer_host(conn->stream, host);
		}
		if (!ended && conn->peer != NULL && pki_peer_check_revoked(conn->peer, &diag) != OK)
			close_conn(conn, diag.text);
		else if (ended || timeout != NULL)
			close_conn(conn, ended ? NULL : timeout);
	}
	if (!STAILQ_EMPTY(&endpoint->events))
		wakeup_signal(&endpoint->wakeup);
	pthread_mutex_unlock(&endpoint->mutex);
	endpoint->config.on_tick(endpoint->config.owner);
}

struct sp_endpoint *
sp_endpoint_new(uv_loop_t *loop, const struct pki *pki, const struct sp_endpoint_config *config)
{
	struct sp_endpoint *endpoint = mem_zalloc(sizeof(*endpoint));
	unsigned max = fd_budget_share(FD_AGENT_PORT, LIMIT_AGENT_CONNECTIONS);

	endpoint->config = *config;
	atomic_init(&endpoint->n_refs, 1);
	MUST(pthread_mutex_init(&endpoint->mutex, NULL) == 0);
	MUST(pthread_cond_init(&endpoint->unpinned, NULL) == 0);
	MUST(pthread_cond_init(&endpoint->removed, NULL) == 0);
	TAILQ_INIT(&endpoint->conns);
	TAILQ_INIT(&endpoint->handshakes);
	TAILQ_INIT(&endpoint->paused);
	STAILQ_INIT(&endpoint->events);
	if (is_server(endpoint)) {
		(void)snprintf(endpoint->address, sizeof(endpoint->address), "%s", config->address);
		endpoint->config.address = endpoint->address;
		endpoint->limit = (struct conn_limit){ .all_max = max,
			.unauthenticated_max = LIMIT_PENDING_CONNECTIONS,
			.host_max = MAX(max * LIMIT_HOST_SHARE / 100, 1u) };
		endpoint->closing_max = fd_budget_share(FD_AGENT_PORT_CLOSING, CLOSING_MAX);
		endpoint->turns = mem_zalloc(sizeof(*endpoint->turns));
		endpoint->agent_limit.host_max = LIMIT_CONNECTIONS_PER_AGENT;
	}
	if (pki != NULL)
		sp_endpoint_set_credentials(endpoint, pki);
	wakeup_init(&endpoint->wakeup, loop, on_wakeup, endpoint);
	endpoint->resume_timer = net_timer_new(loop, run_slice, endpoint);
	endpoint->sweep_timer = net_timer_new(loop, sweep, endpoint);
	net_timer_start(endpoint->sweep_timer, SWEEP_MS, SWEEP_MS);
	return endpoint;
}

void
sp_endpoint_set_credentials(struct sp_endpoint *endpoint, const struct pki *pki)
{
	pthread_mutex_lock(&endpoint->mutex);
	SSL_CTX_free(endpoint->tls);
	endpoint->tls = pki_context_ref(pki);
	pthread_mutex_unlock(&endpoint->mutex);
}

void
sp_endpoint_disconnect(struct sp_endpoint *endpoint, bool gradually)
{
	int64_t deadline_ns = clock_mono_ns();
	struct sp_conn *conn;

	pthread_mutex_lock(&endpoint->mutex);
	TAILQ_FOREACH (conn, &endpoint->conns, link) {
		if (!gradually)
			mark_closing(conn, NULL);
		else if (conn->drain_deadline_ns == 0)
			conn->drain_deadline_ns = deadline_ns;
		deadline_ns += DRAIN_SPACING_MS * NS_PER_MS;
	}
	close_marked(endpoint);
	pthread_mutex_unlock(&endpoint->mutex);
}

struct sp_endpoint_status
sp_endpoint_take_status(struct sp_endpoint *endpoint)
{
	struct sp_endpoint_status status;

	pthread_mutex_lock(&endpoint->mutex);
	status = endpoint->status;
	endpoint->status = (struct sp_endpoint_status){ 0 };
	pthread_mutex_unlock(&endpoint->mutex);
	return status;
}

int64_t
sp_endpoint_partial_read_ns(struct sp_endpoint *endpoint)
{
	int64_t read_ns;

	pthread_mutex_lock(&endpoint->mutex);
	read_ns = endpoint->partial_read_ns;
	pthread_mutex_unlock(&endpoint->mutex);
	return read_ns;
}

/* Locks the mutex and returns a pipe's connection, or NULL. */
static struct sp_conn *
lock_pipe(struct sp_endpoint *endpoint, uint32_t pipe_id)
{
	pthread_mutex_lock(&endpoint->mutex);
	return map_get(&endpoint->pipes, pipe_key(&pipe_id));
}

bool
sp_endpoint_get_peer(struct sp_endpoint *endpoint, uint32_t pipe_id,
    struct pki_identity *ret_identity, bool *ret_authenticated)
{
	const struct sp_conn *conn = lock_pipe(endpoint, pipe_id);
	bool open = conn != NULL && !conn->closing;

	if (open) {
		*ret_identity = conn->identity;
		*ret_authenticated = conn->authenticated;
	}
	pthread_mutex_unlock(&endpoint->mutex);
	return open;
}

void
sp_endpoint_close_pipe(struct sp_endpoint *endpoint, uint32_t pipe_id, const char *error)
{
	struct sp_conn *conn = lock_pipe(endpoint, pipe_id);

	if (conn != NULL)
		close_conn(conn, error);
	pthread_mutex_unlock(&endpoint->mutex);
}

void
sp_endpoint_charge(struct sp_endpoint *endpoint, uint32_t pipe_id, int64_t cost_ns)
{
	struct sp_conn *conn = lock_pipe(endpoint, pipe_id);

	if (conn != NULL)
		charge(&conn->paid_ns, cost_ns, LIMIT_CONNECTION_SHARE, CONNECTION_BURST_MS);
	pthread_mutex_unlock(&endpoint->mutex);
}

void
sp_endpoint_respond(struct sp_endpoint *endpoint, uint32_t pipe_id, nng_ctx context, nng_aio *aio,
    nng_msg *msg)
{
	struct sp_conn *conn = lock_pipe(endpoint, pipe_id);

	nng_aio_set_msg(aio, msg);
	if (conn == NULL) {
		pthread_mutex_unlock(&endpoint->mutex);
		nng_ctx_send(context, aio); /* This frees the message. */
		return;
	}
	sent_messages_add(&conn->sent, msg);
	pin_and_unlock(conn);
	nng_ctx_send(context, aio);
	lock_and_unpin(conn);
	pthread_mutex_unlock(&endpoint->mutex);
}

void
sp_endpoint_release(struct sp_endpoint *endpoint, uint32_t pipe_id)
{
	struct sp_conn *conn = lock_pipe(endpoint, pipe_id);

	/* This runs in an event, so run_slice() resumes the connection next. */
	if (conn != NULL && conn->n_requests != 0)
		conn->n_requests--;
	pthread_mutex_unlock(&endpoint->mutex);
}

void
sp_endpoint_retire(struct sp_endpoint *endpoint, struct sent_messages *sent)
{
	struct sp_conn *newest;

	sent_messages_prune(sent);
	pthread_mutex_lock(&endpoint->mutex);
	if ((newest = TAILQ_LAST(&endpoint->conns, conn_list)) != NULL)
		sent_messages_move(&newest->sent, sent);
	pthread_mutex_unlock(&endpoint->mutex);
	sent_messages_fini(sent);
}

const char *
sp_endpoint_address(const struct sp_endpoint *endpoint)
{
	return endpoint->config.address;
}

void
sp_endpoint_post_as(struct sp_endpoint *endpoint, struct sp_event *event, enum sp_urgency urgency)
{
	pthread_mutex_lock(&endpoint->mutex);
	if (!endpoint->closed && !event->queued) {
		event->queued = true;
		STAILQ_INSERT_TAIL(&endpoint->events, event, link);
		if (urgency == SP_URGENT || !TAILQ_EMPTY(&endpoint->paused) ||
		    (urgency == SP_BATCHED &&
			(!endpoint->is_polling || ++endpoint->n_batched >= BATCH_MAX)))
			wakeup_signal(&endpoint->wakeup);
	}
	pthread_mutex_unlock(&endpoint->mutex);
}

void
sp_endpoint_post(struct sp_endpoint *endpoint, struct sp_event *event)
{
	sp_endpoint_post_as(endpoint, event, SP_URGENT);
}

/* -- Shutdown -------------------------------------------------------------- */

struct sp_endpoint *
sp_endpoint_ref(struct sp_endpoint *endpoint)
{
	atomic_fetch_add(&endpoint->n_refs, 1);
	return endpoint;
}

void
sp_endpoint_unref(struct sp_endpoint *endpoint)
{
	if (atomic_fetch_sub(&endpoint->n_refs, 1) != 1)
		return;
	SSL_CTX_free(endpoint->tls);
	mem_free(endpoint->turns);
	map_fini(&endpoint->pipes);
	conn_limit_fini(&endpoint->limit);
	conn_limit_fini(&endpoint->agent_limit);
	conn_limit_fini(&endpoint->region_limit);
	(void)pthread_cond_destroy(&endpoint->unpinned);
	(void)pthread_cond_destroy(&endpoint->removed);
	(void)pthread_mutex_destroy(&endpoint->mutex);
	mem_free(endpoint);
}

static void
on_wakeup_closed(uv_handle_t *handle)
{
	struct wakeup *wakeup = handle->data;

	wakeup_fini(wakeup);
	sp_endpoint_unref(wakeup->data);
}

static void *
run_teardown(void *data)
{
	struct sp_endpoint *endpoint = data;

	endpoint->teardown(endpoint->config.owner);
	sp_endpoint_unref(endpoint);
	return NULL;
}

void
sp_endpoint_close(struct sp_endpoint *endpoint, void (*teardown)(void *owner))
{
	/* A deadlock takes nng's only reaper thread, so later closes hang as well. */
	static atomic_bool deadlocked;
	struct timespec until;
	pthread_t thread;

	pthread_mutex_lock(&endpoint->mutex);
	endpoint->closed = true;
	STAILQ_INIT(&endpoint->events);
	pthread_mutex_unlock(&endpoint->mutex);
	sp_endpoint_disconnect(endpoint, false);
	net_timer_free(endpoint->sweep_timer);
	net_timer_free(endpoint->resume_timer);
	uv_close((uv_handle_t *)&endpoint->wakeup.poll, on_wakeup_closed);

	endpoint->teardown = teardown;
	MUST(pthread_create(&thread, NULL, run_teardown, sp_endpoint_ref(endpoint)) == 0);
	MUST(clock_gettime(CLOCK_REALTIME, &until) == 0);
	until.tv_sec += atomic_load(&deadlocked) ? 0 : TEARDOWN_S;
	if (pthread_timedjoin_np(thread, NULL, &until) != 0) {
		atomic_store(&deadlocked, true);
		MUST(pthread_detach(thread) == 0);
	}
}
