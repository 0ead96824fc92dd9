/* Reports: each second the closed buckets go to every controller, on a socket
 * each, so that all of them have the same windows. A report that a controller
 * could not take waits, the newest AGENT_REPORTS_MAX of them.
 *
 * Without credentials reports are pushed, and what becomes of them is not known.
 * With them each is a question, in a session that proves whose it is, and waits
 * until it was answered. */
#include "agent/internal.h"

enum {
	REPORT_BYTES_MAX = 512 << 10, /* of buckets in one report */
	REPORT_IDLE_S = 3, /* an agent without calls says that it is there */
};

struct waiting { /* for one controller */
	struct buf bytes[AGENT_REPORTS_MAX];
	size_t at, n;
	uint64_t first; /* number of the oldest */
	struct bus *push;
	struct link *link; /* with credentials, instead */
	uint64_t asked; /* number of the one that is being told */
	bool asking;
};

struct reports {
	int64_t sent_ns; /* monotonic */
	struct waiting waiting[AGENT_CONTROLLERS_MAX];
	uint64_t seq;
};

static void
waiting_drop(struct waiting *waiting)
{
	waiting->at = (waiting->at + 1) % AGENT_REPORTS_MAX;
	waiting->n--;
	waiting->first++;
}

static void
wait_for(struct reports *reports, size_t i, struct str bytes)
{
	struct waiting *waiting = &reports->waiting[i];
	struct buf *slot;

	if (waiting->n == AGENT_REPORTS_MAX)
		waiting_drop(waiting);
	slot = &waiting->bytes[(waiting->at + waiting->n) % AGENT_REPORTS_MAX];
	buf_clear(slot);
	buf_add_str(slot, bytes);
	waiting->n++;
}

static void send_waiting(struct waiting *waiting);

static void
on_heard(void *arg, bool heard, struct str bytes)
{
	struct waiting *waiting = arg;

	UNUSED(bytes);
	waiting->asking = false;
	if (!heard)
		return; /* at the next tick */
	if (waiting->n > 0 && waiting->first == waiting->asked)
		waiting_drop(waiting);
	send_waiting(waiting);
}

/* One after the other, so that they come in order. */
static void
ask_waiting(struct waiting *waiting)
{
	if (waiting->asking || waiting->n == 0)
		return;
	waiting->asked = waiting->first;
	waiting->asking = link_ask(waiting->link,
	    buf_str(&waiting->bytes[waiting->at]), on_heard, waiting) == OK;
}

static void
send_waiting(struct waiting *waiting)
{
	if (waiting->link != NULL) {
		ask_waiting(waiting);
		return;
	}
	while (waiting->n > 0 && bus_send(waiting->push,
	    buf_str(&waiting->bytes[waiting->at])) == OK)
		waiting_drop(waiting);
}

/* One report, to all. */
static void
report_send(struct agent *agent, struct arena *arena, struct value buckets,
    struct value observed, struct value hooks, struct value own, bool last)
{
	struct reports *reports = agent->reports;
	const char *zone = agent_zone(agent);
	const struct wire_field *fields = WIRE_FIELDS(report,
	    .agent = value_string_c(agent->config->id),
	    .region = value_string_c(agent->config->region),
	    .epoch = wire_u64(arena, agent->epoch),
	    .seq = wire_u64(arena, reports->seq++),
	    .time = value_int(clock_wall_ns()), .zone = wire_text_c(zone),
	    .buckets = buckets,
	    .observed = observed.len == 0 ? VALUE_UNDEF : observed,
	    .hooks = hooks.len == 0 ? VALUE_UNDEF : hooks, .own = own,
	    .bye = last ? value_bool(true) : VALUE_UNDEF);
	bool empty = buckets.len + observed.len + hooks.len == 0 &&
	    !value_defined(own) && !last;
	struct buf bytes = { 0 };
	struct diag diag = { 0 };
	size_t i;

	reports->sent_ns = clock_mono_ns();
	if (wire_encode_fields(WIRE_REPORT, fields, str_from("", 0), &bytes,
	    &diag) != OK)
		log_error("report: %s", diag.text);
	/* One that only says "here" takes no room from those that wait. */
	for (i = 0; bytes.len != 0 && i < agent->n_urls; i++)
		if (!empty || reports->waiting[i].n == 0)
			wait_for(reports, i, buf_str(&bytes));
	buf_fini(&bytes);
}

/* The first buckets that fit a message: one bucket always does. */
static uint32_t
first_buckets(struct value buckets)
{
	struct buf bytes = { 0 };
	uint32_t n = 0;

	while (n < buckets.len && n < SIGNAL_BUCKETS_MAX) {
		value_to_msgpack(buckets.items[n], &bytes);
		if (bytes.len > REPORT_BYTES_MAX && n > 0)
			break;
		n++;
	}
	buf_fini(&bytes);
	return n;
}

void
reports_poll(struct agent *agent, bool last)
{
	struct arena *arena = arena_new();
	struct value buckets = outcomes_close(agent->outcomes, arena,
	    clock_wall_ns() / NS_PER_S + last);
	struct value observed = actuator_observed(agent, arena);
	struct value hooks = actuator_hooks(agent, arena);
	struct value own = local_told(agent, arena);
	struct value none = value_array(NULL, 0);
	size_t i;

	local_take(agent, buckets, clock_wall_ns());
	if (hooks.len != 0) /* long, maybe: it goes alone */
		report_send(agent, arena, none, none, hooks, VALUE_UNDEF,
		    false);
	/* The last one is sent in any case: it says goodbye to all. */
	while (buckets.len != 0 || observed.len != 0 || value_defined(own) ||
	    last) {
		uint32_t n = first_buckets(buckets);

		report_send(agent, arena, value_array(buckets.items, n),
		    observed, none, own, last && n == buckets.len);
		own = VALUE_UNDEF;
		last = last && n != buckets.len;
		buckets = value_array(buckets.items + n, buckets.len - n);
		observed = none;
	}
	if (clock_mono_ns() - agent->reports->sent_ns >=
	    REPORT_IDLE_S * NS_PER_S)
		report_send(agent, arena, none, none, none, VALUE_UNDEF, false);
	for (i = 0; i < agent->n_urls; i++)
		send_waiting(&agent->reports->waiting[i]);
	arena_free(arena);
}

void
reports_dial(struct agent *agent)
{
	struct diag diag = { 0 };

	for (size_t i = 0; i < agent->n_urls; i++) {
		const struct waiting *waiting = &agent->reports->waiting[i];
		const char *url = agent->urls[i].report;

		if ((waiting->link != NULL ? link_dial(waiting->link, url,
		    &diag) : bus_dial(waiting->push, url, &diag)) != OK)
			log_warn("%s", diag.text);
	}
}

enum err
reports_open(struct agent *agent, struct diag *diag)
{
	size_t i;
	enum err e = OK;

	agent->reports = mem_zalloc(sizeof(*agent->reports));
	agent->reports->sent_ns = clock_mono_ns();
	for (i = 0; i < agent->n_urls && e == OK; i++) {
		struct waiting *waiting = &agent->reports->waiting[i];

		e = agent->pki != NULL ? link_open(agent, &waiting->link,
		    diag) : bus_open(&agent->loop, BUS_PUSH, NULL, NULL,
		    &waiting->push, diag);
	}
	if (e == OK)
		reports_dial(agent);
	return e;
}

void
reports_close(struct agent *agent)
{
	size_t i, k;

	if (agent->reports == NULL)
		return;
	for (i = 0; i < AGENT_CONTROLLERS_MAX; i++) {
		struct waiting *waiting = &agent->reports->waiting[i];

		bus_close(waiting->push);
		link_close(waiting->link);
		for (k = 0; k < AGENT_REPORTS_MAX; k++)
			buf_fini(&waiting->bytes[k]);
	}
	mem_free(agent->reports);
	agent->reports = NULL;
}
