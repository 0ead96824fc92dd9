/* Leases: which agent sets a target whose actuator is chosen by labels
 * (storage/state/lease.c).
 *
 * The leader alone confirms and grants. Agents with labels and a hook ask each
 * second; the answer names the leases that hold, and only what was confirmed a
 * short while ago lets an agent begin (wire.h: the times, and what is assumed
 * of clocks). So the leader need not reach a holder to be rid of it: it stops
 * confirming, waits until the holder must have ended by itself, and grants the
 * lease to another.
 *
 * What is decided, and what always holds, stands in lessor.h. Here are clocks,
 * the state, the log and the answers. */
#include "controller/agents/lease_service.h"

#include "controller/agents/lessor.h"
#include "controller/replica/eval_inputs.h"

enum { LEASES_POLL_MS = 500 };

struct lease_service {
	const struct runtime *rt;
	struct replica *replica;
	struct agent_registry *registry;
	struct net_timer *timer;
	struct lessor lessor;
	bool scanning;
};

struct proposal { /* a command on its way */
	struct lease_service *leases;
	uint64_t epoch;
	char *key, *agent; /* agent NULL: it is about what was done */
	uint64_t hold_ms;
};

static void
target_gone(const char *key, void *data)
{
	struct lease_service *leases = data;

	metric_remove(leases->rt->metrics, METRIC_LEASE_MISSING, key, NULL);
	metric_forget(leases->rt->metrics, METRIC_LEASE_GRANTS, key);
}

/* -- proposing -------------------------------------------------------------- */

static void
proposal_end(enum err e, const struct state_result *result, void *data)
{
	struct proposal *p = data;
	struct lease_service *leases = p->leases;
	struct leased *leased = lessor_target(&leases->lessor, p->epoch,
	    str_from_c(p->key));
	bool done = e == OK && result->code == OK;

	if (!done)
		log_info("lease of %s: %s", p->key,
		    e != OK ? err_text(e) : result->text);
	if (leased != NULL && p->agent == NULL && !done)
		lessor_untold(leased);
	if (leased != NULL && p->agent != NULL)
		lessor_granted(&leases->lessor, leased, done ? p->agent : NULL,
		    done ? result->revision : 0, p->hold_ms, clock_mono_ns());
	if (leased != NULL && p->agent != NULL && done) {
		log_info("lease of %s: %s has it, token %llu", leased->key,
		    leased->agent, (unsigned long long)leased->token);
		metric_add(leases->rt->metrics, METRIC_LEASE_GRANTS,
		    leased->key, NULL, 1);
	}
	mem_free(p->key);
	mem_free(p->agent);
	mem_free(p);
}

/* `agent` NULL: something was done. */
static bool
propose(struct lease_service *leases, const struct leased *leased,
    enum state_command_kind kind, const struct wire_field fields[],
    const char *agent, uint64_t hold_ms)
{
	struct arena *arena = arena_new();
	struct state_command command = { .kind = kind,
		.args = wire_object(arena, fields) };
	struct proposal *p = mem_zalloc(sizeof(*p));
	struct diag diag = { 0 };
	bool submitted;

	command.principal = runtime_principal(leases->rt, arena);
	p->leases = leases;
	p->epoch = leases->lessor.epoch;
	p->key = mem_memdup0(leased->key, strlen(leased->key));
	p->agent = agent == NULL ? NULL : mem_memdup0(agent, strlen(agent));
	p->hold_ms = hold_ms;
	submitted = replica_submit(leases->replica, &command, proposal_end, p,
	    &diag) == OK;
	if (!submitted) {
		log_info("lease of %s: %s", leased->key, diag.text);
		mem_free(p->key);
		mem_free(p->agent);
		mem_free(p);
	}
	arena_free(arena);
	return submitted;
}

/* The holder did what is newer than the row knows; or what another did holds no
 * more, and it would do it again, under a new number. */
static void
take_done(struct lease_service *leases, struct leased *leased,
    const struct wire_claim *claim)
{
	bool lost = claim->lost;
	struct arena *arena;

	if (!lessor_is_news(leased, claim->revision, &lost))
		return;
	arena = arena_new();
	if (propose(leases, leased, STATE_DONE_TARGET,
	    ARGS_FIELDS(done_target,
	    .key = value_string_c(leased->key),
	    .token = wire_u64(arena, leased->token),
	    .revision = wire_u64(arena, claim->revision),
	    .desired = wire_u64(arena, claim->desired),
	    .lost = lost ? value_bool(true) : VALUE_UNDEF), NULL, 0))
		lessor_told(leased, claim->revision, lost);
	arena_free(arena);
}

static void
grant(struct lease_service *leases, const struct lessor_grant *grant)
{
	struct arena *arena = arena_new();

	if (propose(leases, grant->leased, STATE_LEASE_TARGET,
	    ARGS_FIELDS(lease_target,
	    .key = value_string_c(grant->leased->key),
	    .agent = value_string_c(grant->lessee->agent),
	    .token = wire_u64(arena, grant->leased->token),
	    .hold_ms = wire_u64(arena, grant->hold_ms)),
	    grant->lessee->agent, grant->hold_ms))
		lessor_proposed(grant->leased);
	arena_free(arena);
}

/* -- questions of agents ---------------------------------------------------- */

/* The agent with its row as it is now. */
static struct lessee *
lessee_of(struct lease_service *leases, struct str agent)
{
	struct lessee *lessee = lessor_agent(&leases->lessor, agent);
	struct value row = VALUE_UNDEF;
	struct state_view *view;

	if (lessee != NULL &&
	    replica_open_view(leases->replica, &view, NULL) == OK) {
		if (state_get(view, STATE_TABLE_AGENT, agent, lessee->arena,
		    &row, NULL) != OK)
			row = VALUE_UNDEF;
		state_view_close(view);
		row_agent_read(row, &lessee->row);
	}
	return lessee;
}

void
lease_service_release_id(struct lease_service *leases, struct str agent,
    uint64_t epoch)
{
	lessor_bye(&leases->lessor, agent, epoch);
}

static void
answer_taken(struct request *request, bool waits)
{
	request_done(request, wire_object(request->arena,
	    WIRE_FIELDS(leased, .taken = value_bool(true),
	    .waits = waits ? value_bool(true) : VALUE_UNDEF)), 0);
}

/* Which of the claims in `list` hold; takes what was done under them. */
static struct value
confirm_all(struct request *request, const struct lessee *lessee,
    struct value list)
{
	struct lease_service *leases = request->service;
	struct value *held = arena_array(request->arena, list.len,
	    sizeof(*held));
	size_t n = 0;

	for (uint32_t i = 0; i < list.len; i++) {
		struct wire_claim claim;
		struct leased *leased;

		wire_claim_read(list.items[i], &claim);
		leased = lessor_confirm(&leases->lessor, lessee, claim.key,
		    claim.token, clock_mono_ns());
		if (leased == NULL)
			continue;
		take_done(leases, leased, &claim);
		held[n++] = wire_object(request->arena,
		    WIRE_FIELDS(held,
		    .key = value_string(claim.key),
		    .token = wire_u64(request->arena, claim.token)));
	}
	return value_array(held, n);
}

static void
leases_ask(struct request *request)
{
	struct lease_service *leases = request->service;
	struct wire_lease said;
	struct lessee *lessee;
	bool current;

	wire_lease_read(request->args, &said);
	current = said.timeline == replica_timeline(request->replica);
	if (!lessor_is_sure(&leases->lessor, clock_mono_ns())) {
		request_fail(request, ERR_NOTLEADER,
		    "this controller only begins to lead, or goes on");
		return;
	}
	lessee = said.leases.tag != VALUE_ARRAY ||
	    said.leases.len > WIRE_LEASES_MAX || said.agent.len == 0 ||
	    said.agent.len > STATE_NAME_MAX ? NULL :
	    lessee_of(leases, said.agent);
	if (lessee == NULL) {
		request_fail(request, ERR_INVAL, "no question about leases, "
		    "or too much of one");
		return;
	}
	switch (lessor_take_id(&leases->lessor, lessee, said.epoch, said.sole,
	    clock_mono_ns())) {
	case LESSOR_OURS:
		break;
	case LESSOR_TAKEN:
		liveness_mark_duplicate_id(leases->registry,
		    liveness_touch(leases->registry, said.agent,
			clock_mono_ns()));
		answer_taken(request, false);
		return;
	case LESSOR_WAITS:
		answer_taken(request, true);
		return;
	case LESSOR_UNSURE:
		request_fail(request, ERR_BUSY, "this controller only begins "
		    "to lead: another process may have the id");
		return;
	}
	lessee->hook_ms = said.hook_ms;
	request_done(request, wire_object(request->arena,
	    WIRE_FIELDS(leased, .leases = current ?
		confirm_all(request, lessee, said.leases) :
		value_array(NULL, 0))), 0);
}

uint64_t
lease_service_count(const struct lease_service *leases, struct str agent)
{
	struct map_entry *e;
	uint64_t n = 0;

	for (size_t i = 0;
	    (e = map_next(&leases->lessor.targets, &i)) != NULL;) {
		const struct leased *leased = e->data;

		n += str_eq_c(agent, leased->agent);
	}
	return n;
}

/* -- reading the state, on a worker ------------------------------------------- */

struct scan {
	struct lease_service *leases;
	uint64_t number, epoch;
	struct arena *arena;
	VEC(struct row_target) targets; /* those with labels */
	struct diag diag;
	bool failed;
};

static void
scan_row(void *data, struct value row, struct arena *arena)
{
	struct scan *scan = data;
	struct row_target target;

	UNUSED(arena);
	row_target_read(row, &target);
	if (!value_defined(target.spec.actuator.labels))
		return;
	row_target_read(value_copy(scan->arena, row), &target);
	avec_push(scan->arena, &scan->targets, target);
}

static void
scan_run(void *data)
{
	struct scan *scan = data;
	struct state_view *view;
	enum err e = replica_open_view(scan->leases->replica, &view,
	    &scan->diag);

	if (e == OK) {
		e = table_scan(view, STATE_TABLE_TARGET, scan_row, scan,
		    &scan->diag);
		state_view_close(view);
	}
	scan->failed = e != OK;
}

static void
scan_done(void *data)
{
	struct scan *scan = data;

	scan->leases->scanning = false;
	if (scan->failed)
		log_error("leases: %s", scan->diag.text);
	else
		lessor_scan_end(&scan->leases->lessor, scan->number,
		    scan->epoch, scan->targets.items, scan->targets.n,
		    clock_mono_ns());
	arena_free(scan->arena);
	mem_free(scan);
}

static void
scan_start(struct lease_service *leases)
{
	struct lessor *lessor = &leases->lessor;
	int64_t now_ns = clock_mono_ns();
	struct scan *scan;

	if (leases->scanning ||
	    !lessor_scan_due(lessor, now_ns, replica_revision(leases->replica),
		replica_timeline(leases->replica)))
		return;
	scan = mem_zalloc(sizeof(*scan));
	scan->leases = leases;
	scan->number = lessor->scans + 1;
	scan->epoch = lessor->epoch;
	scan->arena = arena_new();
	if (net_pool_submit(leases->rt->pool, scan_run, scan_done, scan) !=
	    OK) {
		arena_free(scan->arena);
		mem_free(scan); /* too much to do: at the next poll */
		return;
	}
	leases->scanning = true;
	lessor_scan_begin(lessor, now_ns, replica_revision(leases->replica),
	    replica_timeline(leases->replica));
}

/* -- twice a second ------------------------------------------------------------- */

static void
leases_grant(struct lease_service *leases)
{
	int64_t now_ns = clock_mono_ns();
	struct lessor_grant grants[LESSOR_AT_ONCE];
	size_t n = lessor_grants(&leases->lessor, now_ns, grants);
	struct map_entry *e;

	for (size_t i = 0;
	    (e = map_next(&leases->lessor.targets, &i)) != NULL;) {
		const struct leased *leased = e->data;

		metric_set(leases->rt->metrics, METRIC_LEASE_MISSING, leased->key,
		    NULL, lessor_is_confirmed(leased, now_ns) ? 0 : 1);
	}
	for (size_t i = 0; i < n; i++)
		grant(leases, &grants[i]);
}

static void
leases_poll(void *data)
{
	struct lease_service *leases = data;
	bool leads = cluster_is_leader(replica_cluster(leases->replica));

	if (leases->rt->stopping)
		return;
	lessor_poll(&leases->lessor,
	    leads ? cluster_term(replica_cluster(leases->replica)) : 0,
	    clock_mono_ns(), clock_wall_ns());
	scan_start(leases);
	if (leads && leases->lessor.scanned != 0)
		leases_grant(leases);
}

static const struct rpc_command commands[] = {
	{ "agent lease", ROW_ADMIN, SCOPE_ALL_REGIONS, ROUTE_LEADER,
	    leases_ask, NULL },
	{ NULL },
};

struct lease_service *
lease_service_start(const struct runtime *rt, struct replica *replica,
    struct rpc *rpc, struct agent_registry *registry)
{
	struct lease_service *leases = mem_zalloc(sizeof(*leases));

	leases->rt = rt;
	leases->replica = replica;
	leases->registry = registry;
	lessor_init(&leases->lessor, (unsigned)rt->config->election_ms,
	    clock_mono_ns(), target_gone, leases);
	rpc_register(rpc, commands, leases);
	leases->timer = net_timer_new(rt->loop, leases_poll, leases);
	net_timer_start(leases->timer, LEASES_POLL_MS, LEASES_POLL_MS);
	return leases;
}

void
lease_service_stop(struct lease_service *leases)
{
	net_timer_free(leases->timer);
	leases->timer = NULL;
}
