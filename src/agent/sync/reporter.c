/* Reports: each second the closed buckets go to every controller, on a socket
 * each, so that all of them have the same windows. A report that a controller
 * could not take waits, the newest AGENT_REPORTS_MAX of them.
 *
 * Without credentials reports are pushed, and what becomes of them is not known.
 * With them each is a question, in a session that proves whose it is, and waits
 * until it was answered. */
#include "agent/sync/internal.h"

enum {
	QUEUE_MAX = 60, /* Reports queued per controller. */
	REPORT_BYTES_MAX = 512 << 10, /* of buckets in one report */
	REPORT_IDLE_S = 3, /* an agent without calls says that it is there */
};

struct waiting { /* for one controller */
	struct buf bytes[QUEUE_MAX];
	size_t at, n;
	uint64_t first; /* number of the oldest */
	struct bus *push;
	struct rpc_client *link; /* with credentials, instead */
	uint64_t asked; /* number of the one that is being told */
	bool asking;
};

struct reporter {
	int64_t sent_ns; /* monotonic */
	struct waiting waiting[AGENT_CONTROLLERS_MAX];
	uint64_t seq;
};

static void
waiting_drop(struct waiting *waiting)
{
	waiting->at = (waiting->at + 1) % QUEUE_MAX;
	waiting->n--;
	waiting->first++;
}

static void
wait_for(struct reporter *reports, size_t i, struct str bytes)
{
	struct waiting *waiting = &reports->waiting[i];
	struct buf *slot;

	if (waiting->n == QUEUE_MAX)
		waiting_drop(waiting);
	slot = &waiting->bytes[(waiting->at + waiting->n) % QUEUE_MAX];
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
	waiting->asking = rpc_client_send(waiting->link,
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
report_send(struct agent_sync *sync, struct arena *arena, struct value buckets,
    struct value observed, struct value hooks, struct value own, bool last)
{
	struct reporter *reports = sync->reporter;
	const char *zone = agent_zone(sync->runtime->config);
	const struct wire_field *fields = WIRE_FIELDS(report,
	    .agent = value_string_c(sync->runtime->config->id),
	    .region = value_string_c(sync->runtime->config->region),
	    .epoch = wire_u64(arena, sync->runtime->epoch),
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
	for (i = 0; bytes.len != 0 && i < sync->runtime->n_urls; i++)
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
agent_sync_report(struct agent_sync *sync, bool last)
{
	struct arena *arena = arena_new();
	struct value buckets = buckets_flush(sync->buckets, arena,
	    clock_wall_ns() / NS_PER_S + last);
	struct value observed = actuator_observations(sync->actuator, arena);
	struct value hooks = actuator_collect_results(sync->actuator, arena);
	struct value own = local_breaker_report(sync->breakers, arena);
	struct value none = value_array(NULL, 0);
	size_t i;

	local_breaker_add_buckets(sync->breakers, buckets, clock_wall_ns());
	if (hooks.len != 0) /* long, maybe: it goes alone */
		report_send(sync, arena, none, none, hooks, VALUE_UNDEF,
		    false);
	/* The last one is sent in any case: it says goodbye to all. */
	while (buckets.len != 0 || observed.len != 0 || value_defined(own) ||
	    last) {
		uint32_t n = first_buckets(buckets);

		report_send(sync, arena, value_array(buckets.items, n),
		    observed, none, own, last && n == buckets.len);
		own = VALUE_UNDEF;
		last = last && n != buckets.len;
		buckets = value_array(buckets.items + n, buckets.len - n);
		observed = none;
	}
	if (clock_mono_ns() - sync->reporter->sent_ns >=
	    REPORT_IDLE_S * NS_PER_S)
		report_send(sync, arena, none, none, none, VALUE_UNDEF, false);
	for (i = 0; i < sync->runtime->n_urls; i++)
		send_waiting(&sync->reporter->waiting[i]);
	arena_free(arena);
}

void
reporter_dial(struct agent_sync *sync)
{
	struct diag diag = { 0 };

	for (size_t i = 0; i < sync->runtime->n_urls; i++) {
		const struct waiting *waiting = &sync->reporter->waiting[i];
		const char *url = sync->runtime->urls[i].report;

		if ((waiting->link != NULL ? rpc_client_dial(waiting->link, url,
		    &diag) : bus_dial(waiting->push, url, &diag)) != OK)
			log_warn("%s", diag.text);
	}
}

enum err
reporter_open(struct agent_sync *sync, struct diag *diag)
{
	size_t i;
	enum err e = OK;

	sync->reporter = mem_zalloc(sizeof(*sync->reporter));
	sync->reporter->sent_ns = clock_mono_ns();
	for (i = 0; i < sync->runtime->n_urls && e == OK; i++) {
		struct waiting *waiting = &sync->reporter->waiting[i];

		e = sync->runtime->pki != NULL ?
		    rpc_client_open(sync->runtime, &waiting->link, diag) :
		    bus_open(sync->runtime->loop, BUS_PUSH, NULL, NULL,
			&waiting->push, diag);
	}
	if (e == OK)
		reporter_dial(sync);
	return e;
}

void
reporter_close(struct agent_sync *sync)
{
	size_t i, k;

	if (sync->reporter == NULL)
		return;
	for (i = 0; i < AGENT_CONTROLLERS_MAX; i++) {
		struct waiting *waiting = &sync->reporter->waiting[i];

		bus_close(waiting->push);
		rpc_client_close(waiting->link);
		for (k = 0; k < QUEUE_MAX; k++)
			buf_fini(&waiting->bytes[k]);
	}
	mem_free(sync->reporter);
	sync->reporter = NULL;
}
