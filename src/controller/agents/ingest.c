/* Reports of agents: into the windows, each once, and what is told of them.
 *
 * The worker that evaluates a tick holds the windows for one object at a time;
 * reports that come meanwhile wait in order. */
#include <stdio.h>

#include "base/resource_limits.h"
#include "base/name_validation.h"
#include "controller/agents/server.h"

enum { EXPIRE_S = 10 };

/* An agent whose clock is off; soft, and the loop's own. */
struct skewed {
	char *agent;
	int64_t skew_s;
};

/* -- clocks ------------------------------------------------------------------------ */

static void
tell_skew(struct feed *feed, struct str agent)
{
	struct skewed *skewed = map_get(&feed->skewed, agent);
	int64_t now_s = fleet_skew(feed->fleet, agent);

	if (now_s != 0 && skewed == NULL) {
		skewed = mem_zalloc(sizeof(*skewed));
		skewed->agent = mem_memdup0(agent.p, agent.len);
		IGNORE_RESULT(map_put(&feed->skewed, str_from(skewed->agent,
		    agent.len), skewed));
		log_warn("agent " STR_FMT ": its clock is %lld s %s: its "
		    "buckets are moved", STR_ARG(agent),
		    (long long)(now_s < 0 ? -now_s : now_s),
		    now_s < 0 ? "behind" : "ahead");
	}
	if (skewed == NULL)
		return;
	skewed->skew_s = now_s;
	if (now_s != 0)
		return;
	log_info("agent " STR_FMT ": its clock is right again", STR_ARG(agent));
	IGNORE_RESULT(map_delete(&feed->skewed, agent));
	mem_free(skewed->agent);
	mem_free(skewed);
}

/* Those that the windows forgot. */
static void
forget_skews(struct feed *feed)
{
	struct map_entry *e;
	size_t i = 0;

	while ((e = map_next(&feed->skewed, &i)) != NULL)
		if (fleet_skew(feed->fleet, e->key) == 0)
			tell_skew(feed, e->key);
}

int64_t
reports_skew(struct controller *c, struct str agent)
{
	const struct skewed *skewed = c->feed == NULL ? NULL :
	    map_get(&c->feed->skewed, agent);

	return skewed == NULL ? 0 : skewed->skew_s;
}

/* -- reports ----------------------------------------------------------------------- */

/* Two agents scrape one endpoint, as with one configuration for all. */
static void
tell_twice(struct feed *feed, const struct signal_report *report)
{
	struct signal_twice twice;

	for (size_t i = 0; i < report->n_buckets; i++) {
		struct str key = report->buckets[i].key;

		if (report->buckets[i].endpoint.len == 0 ||
		    !fleet_twice(feed->fleet, key, &twice))
			continue;
		log_warn(STR_FMT ": %s is scraped by %s and %s: %s",
		    STR_ARG(key), twice.endpoint, twice.agents[0],
		    twice.agents[1], twice.sure ? "it counts once" :
		    "if that is the same one, it counts twice; let one agent "
		    "scrape it");
	}
}

/* The windows, and a view of the state for what is heard of targets. The view first:
 * whoever waits for one may wait for a worker to let its own go, and that one for
 * the windows. False: not now. */
static bool
windows_take(struct feed *feed)
{
	if (state_view_open(feed->c->state, &feed->view, NULL) != OK)
		return false;
	if (fleet_trylock(feed->c))
		return true;
	state_view_close(feed->view);
	return false;
}

static void
windows_leave(struct feed *feed)
{
	fleet_unlock(feed->c);
	state_view_close(feed->view);
}

/* observed_holds_fn: as the state says, where this member has applied it. */
static bool
holds(void *arg, struct str key, struct str agent, uint64_t token)
{
	const struct feed *feed = arg;
	struct arena *arena = arena_new();
	struct value row = VALUE_UNDEF;
	struct row_target target;
	bool is;

	if (state_get(feed->view, STATE_TABLE_TARGET, key, arena, &row, NULL) !=
	    OK)
		row = VALUE_UNDEF;
	row_target_read(row, &target);
	is = value_defined(target.spec.actuator.labels) ?
	    str_eq(target.lease.agent, agent) && target.lease.token == token :
	    agent.len != 0 && str_eq(target.spec.actuator.agent, agent);
	arena_free(arena);
	return is;
}

static void
take_report(struct feed *feed, const struct speaker *who, struct str bytes)
{
	static const char *const results[] = {
		[SIGNAL_TAKEN] = "taken",
		[SIGNAL_REPEATED] = "repeated",
		[SIGNAL_TOO_LATE] = "late",
		[SIGNAL_UNBOUND] = "unbound",
		[SIGNAL_FULL] = "full",
	};
	struct controller *c = feed->c;
	struct arena *arena = arena_new();
	struct signal_report report;
	struct wire_message message;
	struct wire_report said; /* what is not for the windows */
	struct diag diag = { 0 };
	enum signal_taken taken;
	enum err e;

	e = wire_decode(arena, bytes, WIRE_CHANNEL_REPORT, &message, &diag);
	if (e == OK)
		e = speaker_check(who, message.fields, &diag);
	if (e == OK)
		e = signal_report_parse(arena, message.fields, &report, &diag);
	if (e != OK) {
		log_debug("report: %s", diag.text);
		metric_add(c->metrics, METRIC_REPORTS, "refused", NULL, 1);
		arena_free(arena);
		return;
	}
	wire_report_read(message.fields, &said);
	if (!heard_report(feed, report.agent, report.epoch, clock_mono_ns())) {
		metric_add(c->metrics, METRIC_REPORTS, "too many", NULL, 1);
		arena_free(arena);
		return;
	}
	/* "Here", and no more: nothing for the windows. */
	if (report.n_buckets == 0 && !report.bye &&
	    !value_defined(said.observed) && !value_defined(said.hooks) &&
	    !value_defined(said.own)) {
		arena_free(arena);
		return;
	}
	taken = fleet_add(feed->fleet, &report, clock_wall_ns() / NS_PER_S);
	tell_skew(feed, report.agent);
	tell_twice(feed, &report);
	observed_take(&feed->observed, report.agent, said.observed,
	    clock_wall_ns(), holds, feed);
	hooks_take(feed, &said, clock_mono_ns());
	owns_take(feed, &said, clock_mono_ns());
	metric_add(c->metrics, METRIC_REPORTS, results[taken], NULL, 1);
	arena_free(arena);
}

/* -- reports that wait ------------------------------------------------------------- */

/* A policy that burns all its fuel holds the windows for long, and so may the
 * worker that writes slots where it is given no processor: the loop does not
 * wait for them, reports do. */
static bool
put_off(struct feed *feed, const struct speaker *who, struct str bytes)
{
	struct late *late;

	if (feed->late_bytes + sizeof(*late) + bytes.len > LIMIT_REPORT_BACKLOG_BYTES)
		return false;
	late = mem_alloc(sizeof(*late) + bytes.len);
	*late = (struct late){ .who = *who, .len = bytes.len };
	if (bytes.len != 0)
		memcpy(late->bytes, bytes.p, bytes.len);
	if (feed->late == NULL)
		net_timer_start(feed->late_timer, LATE_POLL_MS, LATE_POLL_MS);
	*feed->late_end = late;
	feed->late_end = &late->next;
	feed->late_bytes += sizeof(*late) + late->len;
	return true;
}

static struct late *
late_first(struct feed *feed)
{
	struct late *late = feed->late;

	if (late == NULL)
		return NULL;
	feed->late = late->next;
	feed->late_bytes -= sizeof(*late) + late->len;
	if (feed->late == NULL)
		feed->late_end = &feed->late;
	return late;
}

/* Takes some of them; the loop has others to serve. */
static void
take_late(void *data)
{
	struct feed *feed = data;
	int64_t until_ns = clock_mono_ns() + LATE_TURN_MS * NS_PER_MS;
	struct late *late;

	if (!windows_take(feed))
		return;
	while (clock_mono_ns() < until_ns &&
	    (late = late_first(feed)) != NULL) {
		take_report(feed, &late->who, str_from(late->bytes, late->len));
		mem_free(late);
	}
	windows_leave(feed);
	if (feed->late == NULL)
		net_timer_stop(feed->late_timer);
}

void
reports_open(struct feed *feed)
{
	feed->late_end = &feed->late;
	feed->late_timer = net_timer_new(&feed->c->loop, take_late, feed);
}

void
reports_close(struct feed *feed)
{
	struct late *late;

	while ((late = late_first(feed)) != NULL)
		mem_free(late);
	net_timer_free(feed->late_timer);
	feed->late_timer = NULL;
}

/* Who can be answered says it again where there is no room. */
void
reports_take(void *owner, struct str bytes, uint64_t reply)
{
	struct feed *feed = owner;
	struct speaker who;
	struct str said;

	if (!sessions_hear(feed, feed->pull, bytes, reply, &who, &said))
		return;
	if (feed->late == NULL && windows_take(feed)) {
		take_report(feed, &who, said);
		windows_leave(feed);
	} else if (!put_off(feed, &who, said)) {
		metric_add(feed->c->metrics, METRIC_REPORTS, "dropped", NULL,
		    1);
		if (reply != 0)
			sessions_defer(feed->pull, &who);
		return;
	}
	if (reply != 0)
		sessions_answer(feed, feed->pull, &who, STR(""));
}

/* -- each second ------------------------------------------------------------------- */

static void
count_buckets(struct feed *feed, const struct signal_counts *counts)
{
	const struct {
		const char *result;
		uint64_t now, before;
	} rows[] = {
#define ROW(name) { #name, counts->name, feed->counts.name }
		ROW(taken), ROW(repeated), ROW(late), ROW(ahead),
		ROW(unbound), ROW(full),
#undef ROW
	};
	size_t i;

	for (i = 0; i < ARRAY_LEN(rows); i++)
		if (rows[i].now != rows[i].before)
			metric_add(feed->c->metrics, METRIC_BUCKETS,
			    rows[i].result, NULL,
			    (double)(rows[i].now - rows[i].before));
	feed->counts = *counts;
}

void
reports_poll(struct controller *c)
{
	struct feed *feed = c->feed;
	int64_t now_s = clock_wall_ns() / NS_PER_S;
	struct signal_counts counts;

	if (!fleet_trylock(c))
		return; /* at the next tick */
	fleet_listen(feed->fleet, now_s);
	if (now_s % EXPIRE_S == 0) {
		fleet_expire(feed->fleet, now_s);
		observed_expire(&feed->observed, now_s * NS_PER_S);
	}
	counts = fleet_counts(feed->fleet, now_s);
	forget_skews(feed);
	fleet_unlock(c);
	count_buckets(feed, &counts);
	metric_set(c->metrics, METRIC_AGENTS, NULL, NULL,
	    (double)counts.agents);
	metric_set(c->metrics, METRIC_AGENTS_SKEWED, NULL, NULL,
	    (double)counts.skewed);
	metric_set(c->metrics, METRIC_UNKNOWN_KEYS, NULL, NULL,
	    (double)counts.unknown);
	metric_set(c->metrics, METRIC_KNOWN, NULL, NULL, counts.known_s);
	slots_poll(c, now_s);
}

struct value
reports_status(struct controller *c, struct arena *arena)
{
	const struct signal_counts *counts;

	if (c->feed == NULL)
		return VALUE_UNDEF;
	counts = &c->feed->counts;
	return wire_object(arena, (struct wire_field[]){
	    { "agents", wire_u64(arena, counts->agents) },
	    { "keys", wire_u64(arena, counts->keys) },
	    { "known_s", wire_u64(arena, counts->known_s) },
	    { NULL, VALUE_UNDEF } });
}
