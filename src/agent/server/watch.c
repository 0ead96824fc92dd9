/* Streams circuit snapshots as newline-delimited JSON.
 *
 * A controller, an outcome, a check or the clock can change what a circuit admits.
 * Instead of relying on each of them to notify, the watched circuits are compared with
 * their last status whenever the event loop is about to sleep. Streams share one entry
 * per name, and scans are paced by their cost. */
#include "agent/server/watch.h"

#include <stdio.h>

#include "base/name_validation.h"
#include "base/scoped_name.h"
#include "decision/breaker/limiter.h"

enum {
	HEARTBEAT_MS = 800, /* With SCAN_IDLE_MS, this stays below the promised second. */
	SCAN_IDLE_MS = 100, /* Finds the changes that only the clock causes. */
	SCAN_PAUSE_MIN_MS = 2,
	SCAN_PAUSE_FACTOR = 20, /* Multiple of the CPU time of the last scan. */
};

struct watched_circuit {
	char *name; /* Confined to the client's namespace. */
	char namespace[NAME_ID_BYTES + 1]; /* Of the first client, whose share it uses. */
	unsigned n_watches;
	struct buf status; /* JSON without the countdown, which is not a change. */
	int64_t retry_after_ms;
	int64_t slow_ms; /* The circuit's setting, or 0. */
	struct client_breaker_settings breaker;
	uint64_t changed_at; /* The set's version at the last change. */
};

struct watch_entry {
	struct watched_circuit *circuit;
	char *alias; /* The name that the client used, or NULL if it is the circuit's. */
};

struct watch {
	struct http_stream *stream;
	VEC(struct watch_entry) circuits;
	uint64_t version; /* The set's version at the last comparison. */
	int64_t sent_ns; /* Monotonic. */
};

struct circuit_watches {
	struct state_cache *cache;
	struct breakers *breakers;
	struct map circuits; /* Name to struct watched_circuit. */
	struct namespace_share names; /* Of `circuits`. */
	VEC(struct watch) streams;
	uint64_t version; /* Counts the changes of all circuits. */
	uv_prepare_t before_sleep;
	struct net_timer *wakeup;
	int64_t next_scan_ns; /* Monotonic. */
	struct buf scratch;
};

static struct value
breaker_value(struct arena *arena, const struct client_breaker_settings *settings)
{
	if (memcmp(settings, &client_breaker_defaults, sizeof(*settings)) == 0)
		return VALUE_UNDEF;
	return OBJECT(arena, { "failures", value_int(settings->failures) },
	    { "wait_ms", value_int(settings->wait_ms) },
	    { "max_wait_ms", value_int(settings->max_wait_ms) });
}

static struct value
status_value(struct arena *arena, const struct row_circuit *row,
    const struct admission_result *result, bool probe, const struct watched_circuit *circuit)
{
	/* Each watch is one process, which gets an equal part of the agent's limit. */
	uint32_t limit = limiter_divide(result->limit, circuit->n_watches);

	return OBJECT(arena, { "state", row_enum_value(ROW_ENUM_state, (int)result->state) },
	    { "generation", wire_u64(arena, result->generation) },
	    { "admit",
		result->allow ?
		    value_int(100) :
		    metric_round(arena, (double)result->share * 100 / (double)CIRCUIT_ALL) },
	    { "probe", value_bool(probe) },
	    { "limit", limit == 0 ? VALUE_UNDEF : value_int(limit) },
	    { "reason", value_string(admission_reason(result)) }, { "settings", result->settings },
	    { "passive", result->passive ? value_bool(true) : VALUE_UNDEF },
	    { "outage", result->is_outage ? value_bool(true) : VALUE_UNDEF },
	    { "breaker", breaker_value(arena, &circuit->breaker) },
	    { "slow_ms", circuit->slow_ms != 0 ? value_int(circuit->slow_ms) : VALUE_UNDEF },
	    { "instances", str_eq_c(row->spec.each, "instance") ? value_bool(true) : VALUE_UNDEF });
}

/* Updates the circuit's status, which is empty if the circuit is unknown. */
static void
circuit_refresh(struct circuit_watches *watches, struct arena *arena,
    struct watched_circuit *circuit)
{
	int64_t now_ns = clock_wall_ns();
	struct str key;
	const struct row_circuit *row = state_cache_find_circuit(watches->cache,
	    str_from_c(circuit->name), &key);

	buf_clear(&watches->scratch);
	if (row->known) {
		struct admission_result result = admission_peek_process(watches->breakers, key, row,
		    now_ns);
		bool probe = result.limited &&
		    admission_has_permit(watches->breakers, key, row, now_ns);

		circuit->breaker = local_trip_settings(watches->breakers, key);
		circuit->slow_ms = local_slow_ms(watches->breakers, key);
		value_to_json(status_value(arena, row, &result, probe, circuit), JSON_COMPACT,
		    &watches->scratch);
		circuit->retry_after_ms = result.retry_after_ms;
	}
	if (str_eq(buf_str(&watches->scratch), buf_str(&circuit->status)))
		return;
	buf_clear(&circuit->status);
	buf_add_str(&circuit->status, buf_str(&watches->scratch));
	circuit->changed_at = ++watches->version;
}

static struct watched_circuit *
circuit_acquire(struct circuit_watches *watches, struct str namespace, struct str name)
{
	struct watched_circuit *circuit = map_get(&watches->circuits, name);

	if (circuit == NULL) {
		circuit = mem_zalloc(sizeof(*circuit));
		circuit->name = mem_memdup0(name.p, name.len);
		(void)snprintf(circuit->namespace, sizeof(circuit->namespace), STR_FMT,
		    STR_ARG(namespace));
		namespace_share_add(&watches->names, namespace, 1);
		(void)map_put(&watches->circuits, str_from_c(circuit->name), circuit);
	}
	circuit->n_watches++;
	return circuit;
}

static void
watch_fini(struct circuit_watches *watches, struct watch *watch)
{
	for (size_t i = 0; i < watch->circuits.n; i++) {
		struct watched_circuit *circuit = watch->circuits.items[i].circuit;

		mem_free(watch->circuits.items[i].alias);
		if (--circuit->n_watches != 0)
			continue;
		(void)map_delete(&watches->circuits, str_from_c(circuit->name));
		namespace_share_release(&watches->names, str_from_c(circuit->namespace), 1);
		buf_fini(&circuit->status);
		mem_free(circuit->name);
		mem_free(circuit);
	}
	vec_fini(&watch->circuits);
	http_stream_end(watch->stream);
}

static void
watch_write_snapshot(const struct watch *watch, struct buf *out)
{
	buf_add_c(out, "{\"circuits\":{");
	for (size_t i = 0; i < watch->circuits.n; i++) {
		const struct watched_circuit *circuit = watch->circuits.items[i].circuit;
		const char *alias = watch->circuits.items[i].alias;

		if (i != 0)
			buf_add_byte(out, ',');
		value_to_json(value_string_c(alias != NULL ? alias : circuit->name), JSON_COMPACT,
		    out);
		if (circuit->status.len == 0) {
			buf_add_c(out, ":null");
			continue;
		}
		buf_printf(out, ":{\"retry_after_ms\":%lld,", (long long)circuit->retry_after_ms);
		buf_add(out, circuit->status.data + 1, circuit->status.len - 1);
	}
	buf_add_c(out, "}}\n");
}

/* Sends a snapshot if one is due. Returns false if the client is gone or too slow. */
static bool
watch_update(struct circuit_watches *watches, struct watch *watch, int64_t now_ns)
{
	bool due = now_ns - watch->sent_ns >= HEARTBEAT_MS * NS_PER_MS;

	if (watch->version != watches->version)
		for (size_t i = 0; i < watch->circuits.n && !due; i++)
			due = watch->circuits.items[i].circuit->changed_at > watch->version;
	/* A snapshot replaces all earlier ones, so none is queued behind another. The
	 * server's write deadline drops a client that has stopped reading. */
	if (due && http_stream_is_behind(watch->stream))
		return true;
	watch->version = watches->version;
	if (!due)
		return true;
	watch->sent_ns = now_ns;
	buf_clear(&watches->scratch);
	watch_write_snapshot(watch, &watches->scratch);
	return http_stream_send(watch->stream, buf_str(&watches->scratch));
}

static void
scan(struct circuit_watches *watches, int64_t now_ns)
{
	struct arena *arena = arena_new();
	struct map_entry *e;
	size_t i = 0, n = 0;

	while ((e = map_next(&watches->circuits, &i)) != NULL)
		circuit_refresh(watches, arena, e->data);
	arena_free(arena);
	for (i = 0; i < watches->streams.n; i++) {
		struct watch watch = watches->streams.items[i];

		if (watch_update(watches, &watch, now_ns))
			watches->streams.items[n++] = watch;
		else
			watch_fini(watches, &watch);
	}
	watches->streams.n = n;
}

static void
on_before_sleep(uv_prepare_t *handle)
{
	struct circuit_watches *watches = handle->data;
	int64_t now_ns = clock_mono_ns(), cpu_ns;

	if (now_ns < watches->next_scan_ns) {
		net_timer_start(watches->wakeup,
		    (uint64_t)((watches->next_scan_ns - now_ns) / NS_PER_MS + 1), 0);
		return;
	}
	cpu_ns = clock_thread_ns();
	scan(watches, now_ns);
	cpu_ns = clock_thread_ns() - cpu_ns;
	watches->next_scan_ns = clock_mono_ns() +
	    MIN(SCAN_IDLE_MS * NS_PER_MS,
		SCAN_PAUSE_MIN_MS * NS_PER_MS + SCAN_PAUSE_FACTOR * cpu_ns);
	if (watches->streams.n == 0)
		(void)uv_prepare_stop(handle);
	else
		net_timer_start(watches->wakeup, SCAN_IDLE_MS, 0);
}

/* Waking the loop is enough, because it scans before it sleeps again. */
static void
on_wakeup(void *data)
{
	UNUSED(data);
}

enum err
circuit_watch_parse(struct str list, struct str names[WATCH_NAMES_MAX], size_t *ret_n,
    struct diag *diag)
{
	size_t n = 0;

	for (size_t at = 0, count = 0; at <= list.len; count++) {
		ptrdiff_t comma = str_find(list, STR(","), at);
		size_t end = comma < 0 ? list.len : (size_t)comma;
		struct str name = str_from(list.p + at, end - at);
		size_t i = 0;

		if (count == WATCH_NAMES_MAX)
			return err_set(diag, ERR_LIMIT,
			    "parameter \"circuits\" has more than %d names", WATCH_NAMES_MAX);
		if (!name_is_valid(NAME_TEXT, name))
			return err_set(diag, ERR_INVAL,
			    "name %zu in parameter \"circuits\" is empty, too long or not "
			    "printable: use ?circuits=NAME,NAME",
			    count + 1);
		while (i < n && !str_eq(names[i], name))
			i++;
		if (i == n)
			names[n++] = name;
		at += name.len + 1;
	}
	*ret_n = n;
	return OK;
}

static void
watch_start(struct circuit_watches *watches, struct arena *arena, const struct str *names, size_t n,
    const struct http_request *request, struct http_response *response)
{
	struct watch watch = { .sent_ns = clock_mono_ns() };
	struct str scoped[WATCH_NAMES_MAX];
	struct diag diag = { 0 };
	size_t n_new = 0;

	for (size_t i = 0; i < n; i++) {
		scoped[i] = scoped_name(arena, request->namespace, names[i]);
		n_new += !map_has(&watches->circuits, scoped[i]);
	}
	if (namespace_share_check(&watches->names, request->namespace, n_new, &diag) != OK) {
		http_fail(response, 503, "%s: use more agents", diag.text);
		response->retry_after_s = HTTP_STREAMS_RETRY_S;
		return;
	}
	watch.stream = http_stream(request, response);
	if (watch.stream == NULL)
		return;
	for (size_t i = 0; i < n; i++) {
		struct watch_entry entry = {
			circuit_acquire(watches, request->namespace, scoped[i]),
			str_eq(scoped[i], names[i]) ? NULL : mem_memdup0(names[i].p, names[i].len)
		};

		circuit_refresh(watches, arena, entry.circuit);
		vec_push(&watch.circuits, entry);
	}
	watch.version = watches->version;
	response->content_type = "application/x-ndjson";
	watch_write_snapshot(&watch, &response->body);
	vec_push(&watches->streams, watch);
	(void)uv_prepare_start(&watches->before_sleep, on_before_sleep);
}

void
circuit_watches_serve(struct circuit_watches *watches, const struct http_request *request,
    struct http_response *response)
{
	const char *list = http_query(request, "circuits");
	struct str names[WATCH_NAMES_MAX];
	struct diag diag = { 0 };
	struct arena *arena;
	size_t n = 0;

	if (circuit_watch_parse(str_from_c(list == NULL ? "" : list), names, &n, &diag) != OK) {
		http_fail(response, 400, "%s", diag.text);
		return;
	}
	arena = arena_new();
	watch_start(watches, arena, names, n, request, response);
	arena_free(arena);
}

struct circuit_watches *
circuit_watches_new(uv_loop_t *loop, struct state_cache *cache, struct breakers *breakers,
    struct share_observer observer)
{
	struct circuit_watches *watches = mem_zalloc(sizeof(*watches));

	watches->cache = cache;
	watches->breakers = breakers;
	watches->names = (struct namespace_share){ "watched names", WATCH_CIRCUITS_MAX, observer };
	watches->wakeup = net_timer_new(loop, on_wakeup, NULL);
	MUST(uv_prepare_init(loop, &watches->before_sleep) == 0);
	watches->before_sleep.data = watches;
	return watches;
}

static void
on_closed(uv_handle_t *handle)
{
	mem_free(handle->data);
}

void
circuit_watches_free(struct circuit_watches *watches)
{
	for (size_t i = 0; i < watches->streams.n; i++)
		watch_fini(watches, &watches->streams.items[i]);
	vec_fini(&watches->streams);
	map_fini(&watches->circuits);
	buf_fini(&watches->scratch);
	net_timer_free(watches->wakeup);
	uv_close((uv_handle_t *)&watches->before_sleep, on_closed);
}
