/* One run: callers, what becomes of their calls, and the figures.
 *
 * What will happen waits in a wheel of slots of LOOP_SLOT_MS. */
#include "decision/sim/internal.h"

enum {
	SLOTS = 8192, /* more than a call can last, and its caller waits */
	SECOND_MS = 1000,
	PAUSE_MS = 50, /* before a caller tries again, and as much again ... */
	PAUSE_MORE_MS = 100, /* ... at most */
	SESSIONS = 5000, /* callers */
	WELL_S = 3, /* so long it must go well to count */
	LOAD_MAX = 100000, /* calls a second, whatever events make of them */
};
#define WELL 0.9

enum what { TRY, LATE, WELL_DONE, FAILED };

struct event {
	struct call call;
	enum what what;
};

struct slot {
	struct event *items;
	size_t n, cap;
};

struct run {
	struct loop loop;
	struct service *service;
	void *rule, *scaler;
	struct rng callers, luck, pauses;
	struct slot wheel[SLOTS];
	struct loop_second *seconds;
	const char **says;
	double next; /* calls until the next one */
	uint32_t calls;
	unsigned desired, changes, reversals;
	bool rose; /* at the last change */
};

/* -- the wheel ------------------------------------------------------------- */

static void
later(struct run *r, int64_t after_ms, const struct call *call, enum what what)
{
	int64_t slots = MIN(MAX(after_ms / LOOP_SLOT_MS, 1), SLOTS - 1);
	struct slot *slot =
	    &r->wheel[(r->loop.now_ms / LOOP_SLOT_MS + slots) % SLOTS];

	vec_push(slot, ((struct event){ *call, what }));
}

static void
again(struct run *r, const struct call *call)
{
	struct call next = { .session = call->session, .born_s = call->born_s,
		.agent = call->agent, .tries = (uint8_t)(call->tries + 1) };

	if (next.tries < r->loop.scenario->tries)
		later(r, PAUSE_MS + (int64_t)rng_below(&r->pauses,
		    PAUSE_MORE_MS), &next, TRY);
}

static void
tell(const struct run *r, const struct call *call, enum loop_did did)
{
	const struct loop_options *o = r->loop.options;

	if (o->step != NULL)
		o->step(o->ctx, &(struct loop_step){ r->loop.now_ms,
		    call->agent, call->id, did, did < LOOP_WELL ? 0 :
		    r->loop.now_ms - call->let_ms });
}

/* -- calls ----------------------------------------------------------------- */

/* Callers whom one instance's circuit denies go to the next. */
static bool
admitted(struct run *r, struct call *call)
{
	const struct loop_rule *rule = r->loop.options->rule;
	unsigned asked = 0;
	bool let;

	do {
		service_pick(r->service, call, asked);
		let = rule == NULL || rule->admits(r->rule, call);
	} while (!let && call->elsewhere &&
	    ++asked < service_ready(r->service));
	return let;
}

static void
try(struct run *r, struct call *call)
{
	const struct loop_scenario *scenario = r->loop.scenario;
	const struct loop_scaler *scaler = r->loop.options->scaler;
	struct loop_second *now = &r->seconds[r->loop.now_ms / SECOND_MS];
	int64_t timeout_ms = (int64_t)(scenario->timeout_s * 1000), lasts_ms;
	int64_t slow_ms = (int64_t)(scenario->slow_s * 1000);
	bool well;

	call->id = ++r->calls;
	call->let_ms = (uint32_t)r->loop.now_ms;
	now->again += call->tries != 0;
	if (!admitted(r, call)) {
		tell(r, call, LOOP_DENIED);
		now->denied++;
		if (scaler != NULL && scaler->denied != NULL)
			scaler->denied(r->scaler, call);
		if (scenario->insists != 0)
			again(r, call);
		return;
	}
	tell(r, call, LOOP_LET);
	now->sent++;
	well = service_serve(r->service, call, &r->luck, &lasts_ms);
	if (lasts_ms > timeout_ms) {
		lasts_ms = timeout_ms;
		well = false;
	}
	if (lasts_ms > slow_ms)
		later(r, slow_ms, call, LATE);
	call->late = lasts_ms > slow_ms;
	later(r, lasts_ms, call, well ? WELL_DONE : FAILED);
}

static void
happens(struct run *r, struct event *e)
{
	const struct loop_options *o = r->loop.options;
	bool well = e->what == WELL_DONE;

	switch (e->what) {
	case TRY:
		try(r, &e->call);
		return;
	case LATE:
		if (o->rule != NULL && o->rule->late != NULL)
			o->rule->late(r->rule, &e->call);
		return;
	case WELL_DONE:
	case FAILED:
		break;
	}
	tell(r, &e->call, well ? LOOP_WELL : LOOP_FAILED);
	if (o->rule != NULL && o->rule->ended != NULL)
		o->rule->ended(r->rule, &e->call, well);
	if (o->scaler != NULL && o->scaler->ended != NULL)
		o->scaler->ended(r->scaler, &e->call, well);
	if (well) {
		r->seconds[e->call.born_s].good++;
	} else {
		r->seconds[r->loop.now_ms / SECOND_MS].failed++;
		again(r, &e->call);
	}
}

/* -- callers --------------------------------------------------------------- */

/* How long until the next of what comes once in a time of 1, as a rule: by
 * comparisons alone (von Neumann 1951), which come out alike everywhere. */
static double
waiting(struct rng *rng)
{
	for (double whole = 0;; whole++) {
		double first = rng_double(rng), last = first, next;
		bool odd = false;

		while ((next = rng_double(rng)) < last) {
			last = next;
			odd = !odd;
		}
		if (!odd)
			return whole + first;
	}
}

static double
load_at(const struct loop_scenario *s, double at_s)
{
	double load = s->load;

	for (size_t i = 0; i < s->n_events; i++) {
		const struct loop_event *e = &s->events[i];

		if (at_s < e->from_s || at_s >= e->to_s)
			continue;
		load *= at_s < e->from_s + e->over_s ? 1 + (e->load - 1) *
		    (at_s - e->from_s) / e->over_s : e->load;
	}
	return MIN(load, LOAD_MAX);
}

static void
call_once(struct run *r)
{
	const struct loop_scenario *s = r->loop.scenario;
	struct call call = { .born_s = (uint32_t)(r->loop.now_ms / SECOND_MS) };
	double place = rng_double(&r->callers);

	for (int i = 0; i < (int)s->skew; i++)
		place *= rng_double(&r->callers);
	call.agent = (uint16_t)(place * s->agents);
	call.session = (uint32_t)rng_below(&r->callers, SESSIONS);
	r->seconds[call.born_s].made++;
	try(r, &call);
}

/* -- time ------------------------------------------------------------------ */

static void
slot_play(struct run *r)
{
	struct slot *slot = &r->wheel[r->loop.now_ms / LOOP_SLOT_MS % SLOTS];
	struct loop_second *now = &r->seconds[r->loop.now_ms / SECOND_MS];

	service_advance(r->service, r->loop.now_ms);
	/* Nothing is ever added to the slot that it is. */
	for (size_t i = 0; i < slot->n; i++)
		happens(r, &slot->items[i]);
	slot->n = 0;
	now->load = load_at(r->loop.scenario, (double)r->loop.now_ms / 1000);
	for (r->next -= now->load * LOOP_SLOT_MS / 1000; r->next < 0;
	    r->next += waiting(&r->callers))
		call_once(r);
}

static void
count_change(struct run *r, unsigned was)
{
	bool rises = r->desired > was;

	if (r->desired == was)
		return;
	r->reversals += r->changes != 0 && rises != r->rose;
	r->changes++;
	r->rose = rises;
}

/* The second that begins. */
static enum err
second_begin(struct run *r, int64_t at_s, struct diag *diag)
{
	const struct loop_options *o = r->loop.options;
	unsigned was = r->desired;
	struct loop_second *now = &r->seconds[at_s];
	enum err e = OK;

	service_advance(r->service, r->loop.now_ms);
	r->loop.busy = service_busy(r->service);
	if (o->rule != NULL && o->rule->second != NULL)
		e = o->rule->second(r->rule, at_s, &r->says[at_s], diag);
	if (e == OK && o->scaler != NULL)
		e = o->scaler->second(r->scaler, at_s,
		    service_replicas(r->service), service_ready(r->service),
		    &r->desired, diag);
	count_change(r, was);
	service_want(r->service, r->desired);
	now->replicas = service_replicas(r->service);
	now->ready = service_ready(r->service);
	now->desired = r->desired;
	now->capacity = service_capacity(r->service);
	return e;
}

/* -- figures --------------------------------------------------------------- */

/* Seconds from the last trouble's end until it goes well again. */
static double
well_again(const struct run *r, int64_t length_s)
{
	const struct loop_scenario *s = r->loop.scenario;
	int64_t end_s = 0, at_s;

	for (size_t i = 0; i < s->n_events; i++)
		if (s->events[i].to_s < (double)length_s)
			end_s = MAX(end_s, (int64_t)s->events[i].to_s);
	for (at_s = end_s; end_s != 0 && at_s + WELL_S < length_s; at_s++) {
		unsigned good = 0, made = 0;

		for (int64_t i = at_s; i < at_s + WELL_S; i++) {
			good += r->seconds[i].good;
			made += r->seconds[i].made;
		}
		if (good >= WELL * made)
			break;
	}
	return (double)(at_s - end_s);
}

static void
figures(const struct run *r, int64_t length_s, struct loop_result *ret)
{
	const struct loop_scenario *s = r->loop.scenario;
	const struct loop_rule *rule = r->loop.options->rule;
	double good = 0, made = 0, sent = 0, settled = 0, made_settled = 0;

	*ret = (struct loop_result){ .changes = r->changes,
		.reversals = r->reversals,
		.again_s = well_again(r, length_s),
		.opened = rule != NULL && rule->opened != NULL ?
		    rule->opened(r->rule) :
		    0 };
	for (int64_t i = 0; i < length_s; i++) {
		const struct loop_second *at = &r->seconds[i];

		ret->short_s += at->load > at->capacity * (1 + 1e-9);
		ret->replica_hours += at->replicas / 3600.0;
		ret->made += at->made;
		ret->denied += at->denied;
		if (i < (int64_t)s->from_s || i >= (int64_t)s->to_s)
			continue;
		good += at->good;
		made += at->made;
		sent += at->sent;
		if (i < (int64_t)(s->from_s + s->settle_s))
			continue;
		settled += at->sent;
		made_settled += at->made;
	}
	ret->good = good / MAX(s->possible > 0 ? s->possible *
	    (s->to_s - s->from_s) : made, 1);
	ret->sent = sent / MAX(made, 1);
	ret->settled = settled / MAX(made_settled, 1);
}

/* -- all of it ------------------------------------------------------------- */

static void
run_begin(struct run *r, int64_t length_s)
{
	const struct loop_options *o = r->loop.options;

	rng_seed(&r->callers, o->seed);
	rng_seed(&r->luck, rng_mix(o->seed));
	rng_seed(&r->pauses, rng_mix(o->seed + 1));
	rng_seed(&r->loop.dice, rng_mix(o->seed + 2));
	r->seconds = arena_zalloc(r->loop.arena,
	    (size_t)length_s * sizeof(*r->seconds));
	r->says = arena_zalloc(r->loop.arena,
	    (size_t)length_s * sizeof(*r->says));
	r->service = service_new(r->loop.scenario);
	r->desired = service_replicas(r->service);
	r->next = waiting(&r->callers);
	if (o->rule != NULL)
		r->rule = o->rule->begin(&r->loop);
	if (o->scaler != NULL)
		r->scaler = o->scaler->begin(&r->loop);
}

static void
run_end(struct run *r)
{
	const struct loop_options *o = r->loop.options;

	if (o->rule != NULL)
		o->rule->end(r->rule);
	if (o->scaler != NULL)
		o->scaler->end(r->scaler);
	service_free(r->service);
	for (size_t i = 0; i < SLOTS; i++)
		vec_fini(&r->wheel[i]);
	arena_free(r->loop.arena);
	mem_free(r);
}

enum err
loop_run(const struct loop_scenario *scenario,
    const struct loop_options *options, struct loop_result *ret,
    struct diag *diag)
{
	struct run *r = mem_zalloc(sizeof(*r));
	int64_t length_s = (int64_t)scenario->length_s, at_s;
	enum err e = OK;

	r->loop = (struct loop){ .scenario = scenario,
		.options = options,
		.arena = arena_new(),
		.circuit = VALUE_UNDEF };
	run_begin(r, length_s);
	for (at_s = 0; e == OK && at_s < length_s; at_s++) {
		r->loop.now_ms = at_s * SECOND_MS;
		e = second_begin(r, at_s, diag);
		for (; e == OK && r->loop.now_ms < (at_s + 1) * SECOND_MS;
		    r->loop.now_ms += LOOP_SLOT_MS)
			slot_play(r);
		if (e == OK && options->go_on != NULL)
			e = options->go_on(options->ctx, &r->seconds[at_s],
			    diag);
	}
	for (at_s = 0; e == OK && options->second != NULL && at_s < length_s;
	    at_s++)
		options->second(options->ctx, at_s, &r->seconds[at_s],
		    r->says[at_s] == NULL ? "" : r->says[at_s]);
	if (e == OK)
		figures(r, length_s, ret);
	run_end(r);
	return e;
}
