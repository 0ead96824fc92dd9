/* A member without sockets, threads and Raft: the state is real, and everything
 * else that a request meets stands here, in place of the controller's own, and
 * waits until a test lets it go on. One file includes this. */
#pragma once

#include "unit/storage/state/common.h"

#include "controller/agents/server.h"
#include "controller/windows/persist.h"

enum { WAITING_MAX = 64 };

struct answer { /* to a client */
	unsigned n;
	enum err code;
	struct str text;
	struct value result;
	uint64_t revision;
	struct str next; /* the cursor of further rows */
	struct value stale_ms;
};

struct net_timer {
	net_fn *fn;
	void *data;
	bool armed, again;
};

struct submitted { /* a command in the log */
	struct str bytes;
	replica_done_fn *done;
	void *data;
};

struct job { /* for a worker */
	net_fn *run, *done;
	void *data;
};

static struct member {
	struct fixture *f;
	struct controller c;
	bool leads;
	bool ruled; /* who asks needs roles */
	uint64_t leader; /* 0 = not known */
	int64_t away_ms; /* since another one that leads was heard */
	bool alone; /* it leads nobody any more, and does not know it */
	struct submitted log[WAITING_MAX];
	size_t n_log, n_done; /* proposed; answered */
	struct job jobs[4];
	size_t n_jobs;
	struct net_timer *timer; /* the one that was armed last */
	bool at_once; /* timers may ring as soon as the loop turns */
	struct str sent; /* to the leader */
	cluster_answer_fn *sent_done;
	void *sent_data;
	uint64_t waits_for; /* a revision; 0 = nobody waits */
	net_fn *waits_fn;
	void *waits_data;
	struct cluster_peer changed; /* let in, removed, or to lead */
	cluster_changed_fn *changed_done;
	void *changed_data;
	struct str replied; /* to a member */
	unsigned n_replied;
	struct answer answer;
} m;

/* -- in place of cluster, replica.c and the loop -------------------------------- */

bool
cluster_is_leader(const struct cluster *cluster)
{
	UNUSED(cluster);
	return m.leads;
}

uint64_t
cluster_leader(const struct cluster *cluster)
{
	UNUSED(cluster);
	return m.leader;
}

int64_t
cluster_leader_contact_ms(const struct cluster *cluster)
{
	UNUSED(cluster);
	return m.leads ? 0 : m.away_ms;
}

int64_t
cluster_age_ms(struct cluster *cluster)
{
	UNUSED(cluster);
	return m.leads ? 0 : 5000;
}

/* What was acknowledged before is here at once. */
enum err
cluster_read(struct cluster *cluster, cluster_read_fn *done, void *data)
{
	UNUSED(cluster);
	if (!m.leads)
		return ERR_NOTLEADER;
	done(m.alone ? ERR_NOTLEADER : OK, data);
	return OK;
}

/* Members are changed when the test says so. */
static enum err
change_members(const struct cluster_peer *peer, cluster_changed_fn *done,
    void *data)
{
	m.changed = *peer;
	m.changed_done = done;
	m.changed_data = data;
	return OK;
}

enum err
cluster_add(struct cluster *cluster, const struct cluster_peer *peer,
    cluster_changed_fn *done, void *data, struct diag *diag)
{
	UNUSED(cluster);
	UNUSED(diag);
	return change_members(peer, done, data);
}

enum err
cluster_remove(struct cluster *cluster, uint64_t id, cluster_changed_fn *done,
    void *data, struct diag *diag)
{
	UNUSED(cluster);
	UNUSED(diag);
	return change_members(&(struct cluster_peer){ .id = id }, done, data);
}

enum err
cluster_transfer(struct cluster *cluster, uint64_t id, cluster_changed_fn *done,
    void *data, struct diag *diag)
{
	UNUSED(cluster);
	UNUSED(diag);
	return change_members(&(struct cluster_peer){ .id = id }, done, data);
}

enum err
cluster_take_over(struct cluster *cluster, struct diag *diag)
{
	UNUSED(cluster);
	return err_set(diag, ERR_REFUSED, "member 2 was heard");
}

void
replica_restart(struct controller *c)
{
	UNUSED(c);
}

static struct str
keep(const void *bytes, size_t len)
{
	return str_from(arena_memdup(m.f->arena, bytes, len), len);
}

enum err
cluster_request(struct cluster *cluster, uint64_t to, const void *bytes,
    size_t len, unsigned timeout_ms, cluster_answer_fn *done, void *data)
{
	UNUSED(cluster);
	assert_int_equal(to, m.leader);
	assert_in_range(timeout_ms, 1, ADMIN_TIMEOUT_MAX_MS);
	m.sent = keep(bytes, len);
	m.sent_done = done;
	m.sent_data = data;
	return OK;
}

void
cluster_reply(struct cluster_reply *reply, const void *bytes, size_t len)
{
	UNUSED(reply);
	m.replied = keep(bytes, len);
	m.n_replied++;
}

void
slots_answer(struct controller *c, const struct wire_message *message,
    struct cluster_reply *reply)
{
	UNUSED(c);
	UNUSED(message);
	cluster_reply(reply, "slots", 5);
}

uint64_t
slots_give(const struct slots *slots, unsigned width_s, int64_t since_s,
    uint64_t position, struct buf *records)
{
	UNUSED(slots);
	UNUSED(since_s);
	buf_printf(records, "%u:%d ", width_s, (int)position);
	return position == 0 ? 7 : 0;
}

int64_t
slots_lack_s(const struct slots *slots, unsigned width_s, int64_t since_s,
    int64_t now_s)
{
	UNUSED(slots);
	UNUSED(width_s);
	UNUSED(since_s);
	UNUSED(now_s);
	return 0;
}

/* Agents say nothing. */
struct value
hooks_of_target(struct controller *c, struct arena *arena, struct str key)
{
	UNUSED(c);
	UNUSED(arena);
	UNUSED(key);
	return VALUE_UNDEF;
}

int64_t
reports_skew(struct controller *c, struct str agent)
{
	UNUSED(c);
	return str_eq_c(agent, "late") ? -7 : 0;
}

enum err
replica_submit(struct controller *c, const struct state_command *command,
    replica_done_fn *done, void *data, struct diag *diag)
{
	struct buf bytes = { 0 };
	enum err e;

	UNUSED(c);
	if (!m.leads)
		return err_set(diag, ERR_NOTLEADER, "%s",
		    err_text(ERR_NOTLEADER));
	e = state_command_encode(command, &bytes, diag);
	assert_true(m.n_log < WAITING_MAX);
	if (e == OK)
		m.log[m.n_log++] = (struct submitted){
			keep(bytes.data, bytes.len), done, data };
	buf_fini(&bytes);
	return e;
}

bool
replica_knows(const struct controller *c, unsigned format)
{
	UNUSED(c);
	UNUSED(format);
	return true;
}

void
replica_wait(struct controller *c, uint64_t revision, unsigned timeout_ms,
    net_fn *fn, void *data)
{
	UNUSED(timeout_ms);
	if (c->applied_revision >= revision) {
		fn(data);
		return;
	}
	m.waits_for = revision;
	m.waits_fn = fn;
	m.waits_data = data;
}

enum err
net_pool_submit(struct net_pool *pool, net_fn *run, net_fn *done, void *data)
{
	UNUSED(pool);
	if (m.n_jobs == ARRAY_LEN(m.jobs))
		return ERR_BUSY;
	m.jobs[m.n_jobs++] = (struct job){ run, done, data };
	return OK;
}

struct net_timer *
net_timer_new(uv_loop_t *loop, net_fn *fn, void *data)
{
	struct net_timer *timer = mem_zalloc(sizeof(*timer));

	UNUSED(loop);
	timer->fn = fn;
	timer->data = data;
	return timer;
}

void
net_timer_start(struct net_timer *timer, uint64_t after_ms, uint64_t every_ms)
{
	assert_true(after_ms > 0 || m.at_once);
	timer->armed = true;
	timer->again = every_ms != 0;
	m.timer = timer;
}

void
net_timer_free(struct net_timer *timer)
{
	if (timer != NULL && timer == m.timer)
		m.timer = NULL;
	mem_free(timer);
}

/* -- what tests let happen --------------------------------------------------------- */

/* This member has what somebody waits for. */
static inline void
catch_up(void)
{
	m.c.applied_revision = m.waits_for;
	m.waits_fn(m.waits_data);
}

/* The log's oldest command is applied and answered. */
static inline void
log_apply(void)
{
	const struct submitted *s = &m.log[m.n_done];

	assert_true(m.n_done < m.n_log);
	m.n_done++;
	apply_entry(m.f, entry(m.f, &s->bytes, 1));
	s->done(OK, &m.f->results->items[0], s->data);
}

/* It is answered with an error; it may be applied nevertheless. */
static inline void
log_lose(enum err e, bool applied)
{
	const struct submitted *s = &m.log[m.n_done];

	assert_true(m.n_done < m.n_log);
	m.n_done++;
	if (applied)
		apply_entry(m.f, entry(m.f, &s->bytes, 1));
	s->done(e, NULL, s->data);
}

static inline void
log_apply_all(void)
{
	while (m.n_done < m.n_log)
		log_apply();
}

/* Workers do all that waits. */
static inline void
work(void)
{
	for (size_t i = 0; i < m.n_jobs; i++) {
		struct job job = m.jobs[i];

		job.run(job.data);
		job.done(job.data);
	}
	m.n_jobs = 0;
}

/* The timer that was armed rings. */
static inline void
ring(void)
{
	assert_non_null(m.timer);
	assert_true(m.timer->armed);
	m.timer->armed = m.timer->again;
	m.timer->fn(m.timer->data);
}

static inline bool
is_armed(void)
{
	return m.timer != NULL && m.timer->armed;
}

/* -- clients ------------------------------------------------------------------------- */

static inline void
take_answer(struct request *request, enum err code, const char *text,
    struct value result, uint64_t revision, bool more)
{
	m.answer.n++;
	m.answer.code = code;
	m.answer.text = text == NULL ? STR("") : keep(text, strlen(text));
	m.answer.result = value_copy(m.f->arena, result);
	m.answer.revision = revision;
	m.answer.next = keep(request->cursor.p, request->cursor.len);
	m.answer.stale_ms = request->stale_ms;
	if (!more)
		request_free(request);
}

/* A client asks; the fields of its message are JSON. */
static inline struct request *
asks(const char *fields, struct str body)
{
	struct request *request = request_new(&m.c);
	struct wire_message message = { .type = WIRE_REQUEST,
		.fields = json(m.f, "%s", fields), .body = body };

	m.answer = (struct answer){ 0 };
	request->answer = take_answer;
	request->principal = STR("1000@1");
	request->ruled = m.ruled;
	request_start(request, &message);
	return request;
}

static inline void
answered(enum err code, const char *text)
{
	assert_int_equal(m.answer.n, 1);
	if (m.answer.code != code)
		fail_msg("%s: " STR_FMT, err_name(m.answer.code),
		    STR_ARG(m.answer.text));
	if (text != NULL && strstr(arena_strndup(m.f->arena, m.answer.text.p,
	    m.answer.text.len), text) == NULL)
		fail_msg("\"" STR_FMT "\" does not say \"%s\"",
		    STR_ARG(m.answer.text), text);
}

static inline int
member_open(void **state)
{
	UNUSED(state);
	m = (struct member){ .f = fixture_new(), .leads = true, .leader = 1,
		.away_ms = 5000 };
	m.c.state = m.f->state;
	m.c.scalings.max = m.c.views.max = 1;
	return 0;
}

static inline int
member_close(void **state)
{
	UNUSED(state);
	fixture_free(m.f);
	return 0;
}

#define WITH_MEMBER(test) \
	cmocka_unit_test_setup_teardown(test, member_open, member_close)
