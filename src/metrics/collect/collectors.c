/* Creates the configured metric collectors, polls them every second, and limits
 * the event loop time spent on pushed metrics. */
#include "net/net.h"
#include "metrics/collect/internal.h"
#include "metrics/collect/otlp.h"
#include "metrics/collect/remote_write.h"
#include "metrics/collect/statsd.h"
#include "net/io/datagram.h"
#include "api/wire/wire.h"

enum {
	SOURCES_POLL_MS = 1000,
	PUSH_LOOP_PERCENT = 50, /* Percent of loop time for pushed metrics. */
	PUSH_BURST_MS = 500, /* Burst allowance. */
};

struct statsd_socket {
	const char *address; /* NULL if it is not configured. */
	struct datagram_listener *listener;
};

enum { STATSD_UDP, STATSD_UNIX, STATSD_SOCKETS };

struct collector_set {
	struct collector_sink owner;
	struct arena *arena; /* Holds the parsed configuration. */
	struct mapping_rules rules; /* The statsd rules. */
	struct statsd *statsd;
	struct statsd_socket sockets[STATSD_SOCKETS];
	struct scrapes *scrapes;
	struct groups *groups;
	struct remote *remote;
	struct otlp *otlp;
	int64_t spent_ns, spent_at_ns; /* Leaky bucket of time spent on pushes. */
	struct net_timer *timer;
};

const char collectors_example[] =
    "#  statsd:                       # counters, gauges, timers, with tags\n"
    "#    address: 127.0.0.1:8125     # UDP\n"
    "#    socket: /run/regent-agent/statsd  # Unix datagrams\n"
    "#    rules:\n"
    "#    - {match: shop.*.ok, target: $1, signal: requests}\n"
    "#    - {match: shop.*.failed, target: $1, signal: failures}\n"
    "#    - {match: mail.waiting, target: mailer, signal: gauge,\n"
    "#       name: queue_depth}     # needs an entry in the target's `metrics`\n"
    "#    - {match: shop.latency, tags: {to: payments*}, circuit: payments,\n"
    "#       signal: calls, slow_call_duration: 500ms}\n"
    "#  scrape:                       # Prometheus text or OpenMetrics\n"
    "#  - url: http://127.0.0.1:9100/metrics\n"
    "#    interval: 5s\n"
    "#    rules:\n"
    "#    - {match: http_request_duration_seconds, target: web,\n"
    "#       signal: calls}         # the rate, the errors and the latency\n"
    "#    - {match: process_cpu_seconds_total, target: web, signal: cpu,\n"
    "#       scale: 0.5}            # the limit is two CPUs\n"
    "#  remote_write:                 # from Prometheus, to /api/v1/write\n"
    "#    rules:\n"
    "#    - {match: http_requests_total, target: '${job}', signal: requests}\n"
    "#  otlp:                         # OpenTelemetry, over HTTP or gRPC\n"
    "#    rules:\n"
    "#    - {match: http.server.request.duration, signal: calls,\n"
    "#       target: '${service.name}', slow_call_duration: 500ms}\n"
    "#  cgroup:\n"
    "#  - {path: /sys/fs/cgroup/system.slice/web.service, target: web}\n"
    "#  process:\n"
    "#  - {pid_file: /run/web.pid, target: web, cpus: 2}\n"
    "#  machine:\n"
    "#  - {target: web, cpu: usage}   # load average per CPU\n";

const char *
sample_outcome_name(enum sample_outcome outcome)
{
	static const char *const texts[SAMPLE_OUTCOME__COUNT] = {
#define X(name, text) [SAMPLE_##name] = text,
#include "metrics/collect/sample_outcomes.def"
#undef X
	};

	return texts[outcome];
}

void
collector_emit(const struct collector_sink *owner, const char *source,
    const struct metric_update *update)
{
	struct metric_update copy = *update;

	if (copy.source == METRIC_SOURCE_UNKNOWN)
		copy.source = owner->source;
	collector_count(owner, source,
	    owner->update(owner->arg, &copy) ? SAMPLE_USED : SAMPLE_UNKNOWN);
}

enum err
collector_config_number(uint64_t value, const char *name, uint64_t fallback, uint64_t min,
    uint64_t max, uint64_t *ret, struct diag *diag)
{
	uint64_t n = value == UINT64_MAX ? fallback : value;

	if (n != fallback && (n < min || n > max))
		return err_set(diag, ERR_INVAL, "\"%s\" is not from %llu to %llu", name,
		    (unsigned long long)min, (unsigned long long)max);
	*ret = n;
	return OK;
}

/* Returns a copy of the sink for the collectors of one source. */
static const struct collector_sink *
sink_for(struct collector_set *sources, enum metric_source source)
{
	struct collector_sink *sink = arena_memdup(sources->arena, &sources->owner, sizeof(*sink));

	sink->source = source;
	return sink;
}

static void
on_packet(void *owner, struct str packet)
{
	struct collector_set *sources = owner;

	statsd_packet(sources->statsd, packet);
}

WIRE_STRUCT(statsd_config, COLLECTOR_KEYS_STATSD)

static enum err
open_statsd(struct collector_set *sources, struct value v, bool insecure, struct diag *diag)
{
	static const struct wire_spec fields[] = { COLLECTOR_KEYS_STATSD(WIRE_SPEC) };
	struct statsd_config parsed;
	struct net_address unused;
	struct str address, path;
	enum err e = wire_check(v, fields, ARRAY_LEN(fields), "statsd", diag);

	statsd_config_read(v, &parsed);
	address = parsed.address;
	path = parsed.socket;
	if (e == OK && address.len + path.len == 0)
		e = err_set(diag, ERR_INVAL, "statsd: \"address\" or \"socket\" is required");
	if (e == OK)
		e = mapping_rules_parse(sources->arena, parsed.rules, 1e3, &sources->rules, diag);
	if (e == OK)
		e = mapping_rules_refuse_arrivals(&sources->rules, diag);
	for (size_t i = 0; e == OK && i < sources->rules.n; i++)
		if (value_defined(wire_get(sources->rules.items[i].dialect, "counter")))
			e = err_set(diag, ERR_INVAL,
			    "rules[%zu]: dialect: counter: statsd needs two rules, with the "
			    "signals requests and latency",
			    i);
	if (e != OK)
		return e;
	sources->statsd = statsd_new(&sources->rules, sink_for(sources, METRIC_SOURCE_STATSD));
	if (address.len != 0)
		sources->sockets[STATSD_UDP].address = arena_strndup(sources->arena, address.p,
		    address.len);
	if (path.len != 0)
		sources->sockets[STATSD_UNIX].address = arena_printf(sources->arena,
		    "unix:" STR_FMT, STR_ARG(path));
	for (size_t i = 0; e == OK && i < STATSD_SOCKETS; i++)
		if (sources->sockets[i].address != NULL)
			e = datagram_parse_address(sources->sockets[i].address, insecure, &unused,
			    diag);
	return e;
}

/* Binds the statsd sockets. Those that `previous` has bound are taken over once nothing
 * can fail, so that no datagram is lost. */
static enum err
bind_statsd(struct collector_set *sources, struct collector_set *previous, uv_loop_t *loop,
    bool insecure, struct diag *diag)
{
	struct statsd_socket *sockets = sources->sockets;
	enum err e = OK;

	for (size_t i = 0; e == OK && i < STATSD_SOCKETS; i++) {
		const char *bound = previous == NULL ? NULL : previous->sockets[i].address;

		if (sockets[i].address != NULL &&
		    (bound == NULL || strcmp(bound, sockets[i].address) != 0))
			e = datagram_open(loop, sockets[i].address, insecure, on_packet, sources,
			    &sockets[i].listener, diag);
	}
	for (size_t i = 0; e == OK && previous != NULL && i < STATSD_SOCKETS; i++) {
		if (sockets[i].address == NULL || sockets[i].listener != NULL)
			continue;
		sockets[i].listener = previous->sockets[i].listener;
		previous->sockets[i].listener = NULL;
		datagram_set_owner(sockets[i].listener, sources);
	}
	return e;
}

static void
sources_poll(void *data)
{
	struct collector_set *sources = data;

	if (sources->scrapes != NULL)
		scrapes_poll(sources->scrapes);
	groups_poll(sources->groups);
	if (sources->otlp != NULL)
		otlp_poll(sources->otlp, clock_wall_ns() / NS_PER_MS);
	if (sources->remote != NULL)
		remote_write_poll(sources->remote, clock_wall_ns() / NS_PER_MS);
}

WIRE_STRUCT(sources_config, COLLECTOR_KEYS_TOP)

static enum err
open_all(struct collector_set *sources, uv_loop_t *loop, struct value config, bool insecure,
    struct diag *diag)
{
	static const struct wire_spec fields[] = { COLLECTOR_KEYS_TOP(WIRE_SPEC) };
	struct sources_config parsed;
	enum err e = wire_check(config, fields, ARRAY_LEN(fields), "sources", diag);

	sources_config_read(config, &parsed);
	if (e == OK && parsed.statsd.tag == VALUE_OBJECT)
		e = open_statsd(sources, parsed.statsd, insecure, diag);
	if (e == OK && parsed.scrape.tag == VALUE_ARRAY)
		e = scrapes_open(loop, sources->arena, parsed.scrape, insecure,
		    sink_for(sources, METRIC_SOURCE_SCRAPE), &sources->scrapes, diag);
	if (e == OK && parsed.remote_write.tag == VALUE_OBJECT)
		e = remote_write_open(sources->arena, parsed.remote_write,
		    sink_for(sources, METRIC_SOURCE_REMOTE_WRITE), &sources->remote, diag);
	if (e == OK && parsed.otlp.tag == VALUE_OBJECT)
		e = otlp_open(sources->arena, parsed.otlp, sink_for(sources, METRIC_SOURCE_OTLP),
		    &sources->otlp, diag);
	if (e == OK)
		e = groups_open(sources->arena, config, &sources->owner, &sources->groups, diag);
	return e;
}

/* Only validates `config` if `loop` is NULL. */
static enum err
create_set(uv_loop_t *loop, struct value config, bool insecure, const struct collector_sink *owner,
    struct collector_set *previous, struct collector_set **ret, struct diag *diag)
{
	struct collector_set *sources = mem_zalloc(sizeof(*sources));
	struct value none = value_object_from(NULL, 0);
	enum err e;

	sources->owner = *owner;
	sources->arena = arena_new();
	e = open_all(sources, loop,
	    config.tag == VALUE_NULL || !value_defined(config) ? none : config, insecure, diag);
	if (e == OK && loop != NULL)
		e = bind_statsd(sources, previous, loop, insecure, diag);
	if (e != OK || loop == NULL) {
		collector_set_close(sources);
		return e;
	}
	sources->timer = net_timer_new(loop, sources_poll, sources);
	net_timer_start(sources->timer, 0, SOURCES_POLL_MS);
	collector_set_close(previous);
	*ret = sources;
	return OK;
}

enum err
collector_set_open(uv_loop_t *loop, struct value config, bool insecure,
    const struct collector_sink *owner, struct collector_set **ret, struct diag *diag)
{
	return create_set(loop, config, insecure, owner, NULL, ret, diag);
}

enum err
collector_set_check(struct value config, bool insecure, struct diag *diag)
{
	return create_set(NULL, config, insecure, &(struct collector_sink){ 0 }, NULL, NULL, diag);
}

enum err
collector_set_replace(uv_loop_t *loop, struct value config, bool insecure,
    struct collector_set **sources, struct diag *diag)
{
	return create_set(loop, config, insecure, &(*sources)->owner, *sources, sources, diag);
}

void
collector_set_close(struct collector_set *sources)
{
	if (sources == NULL)
		return;
	net_timer_free(sources->timer);
	for (size_t i = 0; i < STATSD_SOCKETS; i++)
		datagram_close(sources->sockets[i].listener);
	scrapes_close(sources->scrapes);
	groups_close(sources->groups);
	remote_write_close(sources->remote);
	otlp_close(sources->otlp);
	statsd_free(sources->statsd);
	arena_free(sources->arena);
	mem_free(sources);
}

/* Admits a push request. Requests are decoded on the event loop, so a leaky
 * bucket limits their share of its time. A rejected sender retries later. */
static enum err
admit_push(struct collector_set *sources, bool is_configured, const char *name, int64_t now_ns,
    struct diag *diag)
{
	int64_t passed_ns = now_ns - sources->spent_at_ns;

	if (!is_configured)
		return err_set(diag, ERR_NOTFOUND,
		    "receiver is not configured: add `%s` under `sources`", name);
	sources->spent_ns = MAX(sources->spent_ns - passed_ns / 100 * PUSH_LOOP_PERCENT,
	    (int64_t)0);
	sources->spent_at_ns = now_ns;
	return sources->spent_ns <= PUSH_BURST_MS * NS_PER_MS ?
	    OK :
	    err_set(diag, ERR_BUSY, "too many pushed metrics: retry later");
}

enum err
collector_set_otlp(struct collector_set *sources, const struct push_body *body,
    struct buf *response, struct diag *diag)
{
	int64_t now_ns = clock_mono_ns();
	enum err e = admit_push(sources, sources->otlp != NULL, "otlp", now_ns, diag);

	if (e != OK)
		return e;
	e = otlp_ingest(sources->otlp, body, clock_wall_ns() / NS_PER_MS, diag);
	if (e == OK)
		otlp_write_response(sources->otlp, body->is_json, response);
	sources->spent_ns += clock_mono_ns() - now_ns;
	return e;
}

enum err
collector_set_remote_write(struct collector_set *sources, struct str body, struct str namespace,
    struct diag *diag)
{
	int64_t now_ns = clock_mono_ns();
	enum err e = admit_push(sources, sources->remote != NULL, "remote_write", now_ns, diag);

	if (e != OK)
		return e;
	e = remote_write_ingest(sources->remote, body, namespace, clock_wall_ns() / NS_PER_MS,
	    diag);
	sources->spent_ns += clock_mono_ns() - now_ns;
	return e;
}

unsigned
collector_set_statsd_port(const struct collector_set *sources)
{
	const struct datagram_listener *udp = sources->sockets[STATSD_UDP].listener;

	return udp == NULL ? 0 : datagram_port(udp);
}
