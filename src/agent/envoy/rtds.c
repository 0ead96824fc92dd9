/* Builds Envoy's runtime layer from the circuits, and publishes it through RTDS
 * or a file.
 *
 * For a circuit that denies calls, the layer holds the percentage that Envoy
 * rejects with 503. It also holds the limits from the call settings:
 *
 *   upstream.maintenance_mode.CLUSTER: 100
 *   circuit_breakers.CLUSTER.default.max_requests: 50
 *
 * The layer named "limits/CLUSTER" is for an Envoy that also uses ext_authz. It holds
 * only that cluster's limits and backoff, so that requests are not shed twice.
 *
 * A proxy whose token is limited to a namespace gets a layer of that namespace's circuits.
 *
 * Each update carries the whole layer, and an absent key means no limit. Over
 * gRPC the layer has a TTL, so that no open circuit outlives the agent. Envoy
 * applies no TTL to a file. These protobuf fields are used:
 *
 *   DiscoveryRequest { repeated string resource_names = 3;
 *       Status error_detail = 6; }
 *   DiscoveryResponse { string version_info = 1; repeated Any resources = 2;
 *       string type_url = 4, nonce = 5; }
 *   Resource { string version = 1; Any resource = 2; string name = 3;
 *       Duration ttl = 6; }
 *   Runtime { string name = 1; Struct layer = 2; } */
#include "agent/envoy/internal.h"
#include "base/protobuf.h"

#define TYPE "type.googleapis.com/envoy.service."
#define FILE_LAYER "regent" /* Name of the layer in the file. */
#define LIMITS_PREFIX "limits/"

/* A layer's entries in both encodings. */
struct layer {
	struct buf json, proto;
};

struct watcher {
	struct grpc_call *call;
	struct str name; /* Name of the requested layer. */
	uint64_t sent_hash; /* Of the last layer sent, and also its version. */
	bool nack_logged; /* The proxy's last NACK was logged. */
	struct watcher *next, **link;
};

struct rtds {
	struct watcher *watchers;
	struct namespace_share streams;
	size_t n_shedding; /* Watchers of `layer`. */
	int64_t unused_ns; /* Monotonic time from which rtds_is_unused() holds. */
	struct layer layer;
	struct arena *scratch;
	uint64_t version;
};

/* -- Layer ------------------------------------------------------------------ */

static void
add_entry(struct layer *layer, const char *prefix, struct str cluster, const char *suffix,
    unsigned n)
{
	struct buf name = { 0 };
	double number = n;
	size_t pair, value;
	uint64_t bits;

	buf_printf(&name, "%s" STR_FMT "%s", prefix, STR_ARG(cluster), suffix);
	if (layer->json.len != 0)
		buf_add_byte(&layer->json, ',');
	value_to_json(value_string(buf_str(&name)), JSON_COMPACT, &layer->json);
	buf_printf(&layer->json, ":%u", n);
	pair = proto_begin(&layer->proto, 1);
	proto_add_bytes(&layer->proto, 1, buf_str(&name));
	value = proto_begin(&layer->proto, 2);
	memcpy(&bits, &number, sizeof(bits));
	proto_add_number(&layer->proto, PROTO_DOUBLE(2));
	proto_add_fixed64(&layer->proto, bits);
	proto_end(&layer->proto, value);
	proto_end(&layer->proto, pair);
	buf_fini(&name);
}

/* Returns the percentage of requests that Envoy must reject. */
static unsigned
rejected_percent(const struct envoy *envoy, const struct admission_result *admission,
    const struct row_circuit *row)
{
	unsigned passing = 0;

	if (admission->allow)
		return 0;
	if (admission->share != 0)
		passing = (unsigned)MAX(admission->share * 100 / CIRCUIT_ALL, UINT64_C(1));
	else if (admission->limited && admission_permits(envoy->breakers, admission->key, row) != 0)
		passing = RTDS_PROBES_PERCENT;
	return 100 - passing;
}

/* Envoy counts running streams as requests, so they raise its limit. */
static void
add_limits(struct layer *layer, struct str cluster, const struct call_settings *settings,
    uint32_t n_streams)
{
	enum { ENVOY_DEFAULT_LIMIT = 1024 };
	unsigned n = settings->max_concurrency == 0 ? 0 : settings->max_concurrency + n_streams;

	if (n != 0)
		add_entry(layer, "circuit_breakers.", cluster, ".default.max_requests", n);
	/* Requests above the connection limit would wait instead of being rejected. */
	if (n >= ENVOY_DEFAULT_LIMIT) {
		add_entry(layer, "circuit_breakers.", cluster, ".default.max_connections", 2 * n);
		add_entry(layer, "circuit_breakers.", cluster, ".default.max_pending_requests", n);
	}
	if (settings->retries.is_set && settings->retries.max == 0)
		add_entry(layer, "circuit_breakers.", cluster, ".default.max_retries", 0);
}

static bool
is_limits_layer(struct str name)
{
	return str_starts_with(name, STR(LIMITS_PREFIX));
}

/* Finds a circuit for a proxy that is limited to `namespace`, unless that is empty. The key is
 * valid until the next call. */
static const struct row_circuit *
find_circuit(struct envoy *envoy, struct str namespace, struct str name, struct str *ret_key)
{
	arena_reset(envoy->rtds->scratch);
	return state_cache_find_circuit(envoy->cache,
	    scoped_name(envoy->rtds->scratch, namespace, name), ret_key);
}

static void
build_limits_layer(struct envoy *envoy, struct str namespace, struct str name, struct layer *layer)
{
	size_t skip = strlen(LIMITS_PREFIX);
	struct str cluster = str_from(name.p + skip, name.len - skip), key;
	const struct row_circuit *row = find_circuit(envoy, namespace,
	    agent_cluster_circuit(envoy->runtime->config, cluster), &key);
	struct admission_result admission;
	struct call_settings settings;
	uint32_t limit;

	if (!row->known)
		return;
	admission = admission_peek(envoy->breakers, key, row, clock_wall_ns());
	settings = proxy_settings_read(&admission);
	add_limits(layer, cluster, &settings, streams_count_envoy(envoy, key));
	if (settings.retries.max == 0)
		return;
	/* This bounds the concurrent retries that were granted before an outage began. */
	limit = retry_budget_limit(&proxy_circuit_get(envoy, key)->budget, &settings,
	    clock_mono_ns() / NS_PER_S);
	add_entry(layer, "circuit_breakers.", cluster, ".default.max_retries",
	    admission.allow ? MAX(limit, 1U) : 0);
	if (settings.retries.backoff_ms != ENVOY_DEFAULT_BACKOFF_MS)
		add_entry(layer, "upstream.base_retry_backoff_ms", STR(""), "",
		    MAX(settings.retries.backoff_ms, 1U));
}

static void
add_cluster(struct envoy *envoy, struct layer *layer, struct str cluster, struct str key,
    const struct row_circuit *row)
{
	struct admission_result admission = admission_peek(envoy->breakers, key, row,
	    clock_wall_ns());
	unsigned percent = rejected_percent(envoy, &admission, row);
	struct call_settings settings;

	admission.settings = admission_limited_settings(envoy->rtds->scratch, &admission);
	settings = proxy_settings_read(&admission);
	if (percent != 0)
		add_entry(layer, "upstream.maintenance_mode.", cluster, "", percent);
	add_limits(layer, cluster, &settings, streams_count_envoy(envoy, key));
}

/* Adds all clusters. A cluster belongs to the circuit that envoy-clusters
 * assigns, or else to the only circuit with its name. */
static void
add_all_clusters(struct envoy *envoy, struct str namespace, struct layer *layer)
{
	const struct config_list *clusters = &envoy->runtime->config->envoy_clusters;
	struct str key, found, cluster, circuit;
	const struct row_circuit *row;

	for (size_t i = 0; i < clusters->n; i++) {
		if (agent_cluster_read(clusters->items[i], &cluster, &circuit, NULL) != OK ||
		    agent_cluster_circuit(envoy->runtime->config, cluster).p != circuit.p)
			continue;
		row = find_circuit(envoy, namespace, circuit, &key);
		if (row->known)
			add_cluster(envoy, layer, cluster, key, row);
	}
	for (size_t i = 0; state_cache_next_circuit(envoy->cache, &i, &key, &row);) {
		cluster = key;
		for (size_t k = key.len; k > 0; k--)
			if (key.p[k - 1] == '/') {
				cluster = str_from(key.p + k, key.len - k);
				break;
			}
		if (str_find(key, STR("@"), 0) < 0 &&
		    agent_cluster_circuit(envoy->runtime->config, cluster).p == cluster.p &&
		    find_circuit(envoy, namespace, cluster, &found) == row)
			add_cluster(envoy, layer, cluster, key, row);
	}
}

static bool
has_file(const struct envoy *envoy)
{
	const char *path = envoy->runtime->config->envoy_runtime_file;

	return path != NULL && path[0] != '\0';
}

bool
rtds_is_shedding(const struct envoy *envoy)
{
	return envoy->rtds != NULL && (has_file(envoy) || envoy->rtds->n_shedding != 0);
}

bool
rtds_is_unused(const struct envoy *envoy)
{
	return envoy->rtds != NULL && !has_file(envoy) && clock_mono_ns() >= envoy->rtds->unused_ns;
}

/* Rebuilds the layer and returns true if it changed. */
static bool
rebuild_layer(struct envoy *envoy)
{
	struct rtds *rtds = envoy->rtds;
	struct buf before = rtds->layer.json;
	bool changed;

	rtds->layer.json = (struct buf){ 0 };
	buf_clear(&rtds->layer.proto);
	add_all_clusters(envoy, STR(""), &rtds->layer);
	changed = !str_eq(buf_str(&before), buf_str(&rtds->layer.json));
	rtds->version += changed;
	buf_fini(&before);
	return changed;
}

/* -- gRPC ------------------------------------------------------------------- */

/* Starts a google.protobuf.Any. The caller ends `*ret_inner` and then the result. */
static size_t
begin_any(struct buf *out, unsigned field, const char *type, size_t *ret_inner)
{
	size_t any = proto_begin(out, field);

	proto_add_bytes(out, 1, str_from_c(type));
	*ret_inner = proto_begin(out, 2);
	return any;
}

static void
encode_resource(const struct layer *entries, struct str version, struct str name, struct buf *out)
{
	size_t any, inner, ttl, layer;

	proto_add_bytes(out, 1, version);
	any = begin_any(out, 2, TYPE "runtime.v3.Runtime", &inner);
	proto_add_bytes(out, 1, name);
	layer = proto_begin(out, 2);
	buf_add_str(out, buf_str(&entries->proto));
	proto_end(out, layer);
	proto_end(out, inner);
	proto_end(out, any);
	proto_add_bytes(out, 3, name);
	ttl = proto_begin(out, 6);
	proto_put_number(out, 1, RTDS_TTL_S);
	proto_end(out, ttl);
}

static void
layer_fini(struct layer *layer)
{
	buf_fini(&layer->json);
	buf_fini(&layer->proto);
}

/* Returns the layer of all clusters in `namespace`. `built` holds those of this update, so that
 * a namespace costs one pass over the circuits, however many proxies it has. */
static const struct layer *
get_layer(struct envoy *envoy, struct str namespace, struct map *built)
{
	struct layer *layer = namespace.len == 0 ? &envoy->rtds->layer : map_get(built, namespace);

	if (layer == NULL) {
		layer = mem_zalloc(sizeof(*layer));
		add_all_clusters(envoy, namespace, layer);
		(void)map_put(built, namespace, layer);
	}
	return layer;
}

/* Sends the whole layer. An xDS heartbeat without the resource does not renew
 * the TTL in Envoy. */
static void
send_layer(struct envoy *envoy, struct watcher *watcher, struct map *built, bool only_if_changed)
{
	struct layer limits = { 0 };
	const struct layer *layer = &limits;
	struct buf out = { 0 }, text = { 0 };
	struct str version;
	size_t any, inner;
	uint64_t hash;

	if (is_limits_layer(watcher->name))
		build_limits_layer(envoy, watcher->call->namespace, watcher->name, &limits);
	else
		layer = get_layer(envoy, watcher->call->namespace, built);
	hash = hash_bytes(buf_str(&layer->json).p, layer->json.len);
	buf_printf(&text, "%llu", (unsigned long long)hash);
	version = buf_str(&text);
	proto_add_bytes(&out, 1, version);
	any = begin_any(&out, 2, TYPE "discovery.v3.Resource", &inner);
	encode_resource(layer, version, watcher->name, &out);
	proto_end(&out, inner);
	proto_end(&out, any);
	proto_add_bytes(&out, 4, STR(TYPE "runtime.v3.Runtime"));
	proto_add_bytes(&out, 5, version);
	/* The server disconnects a proxy that does not read. */
	if (!only_if_changed || hash != watcher->sent_hash) {
		watcher->sent_hash = hash;
		(void)grpc_send(watcher->call, buf_str(&out));
	}
	layer_fini(&limits);
	buf_fini(&out);
	buf_fini(&text);
}

/* Sends their layers to the watchers from the newest up to, but not including, `end`. */
static void
send_layers(struct envoy *envoy, const struct watcher *end, bool only_if_changed)
{
	struct map built = { 0 };
	struct map_entry *e;

	for (struct watcher *w = envoy->rtds->watchers; w != end; w = w->next)
		send_layer(envoy, w, &built, only_if_changed);
	for (size_t i = 0; (e = map_next(&built, &i)) != NULL;) {
		layer_fini(e->data);
		mem_free(e->data);
	}
	map_fini(&built);
}

bool
rtds_decode_request(struct str message, struct str *ret_name, struct str *ret_error)
{
	struct proto in = proto_from(message), status;
	struct proto_field f, text;

	*ret_name = *ret_error = STR("");
	while (proto_next(&in, &f)) {
		if (f.tag == PROTO_BYTES(3))
			*ret_name = f.bytes;
		if (f.tag != PROTO_BYTES(6))
			continue;
		*ret_error = STR("no reason given");
		for (status = proto_from(f.bytes); proto_next(&status, &text);)
			if (text.tag == PROTO_BYTES(2))
				*ret_error = text.bytes;
	}
	return !in.malformed;
}

void
rtds_handle_request(struct envoy *envoy, struct grpc_call *call, struct str message)
{
	struct rtds *rtds = envoy->rtds;
	struct watcher *watcher = call->data;
	struct diag diag = { 0 };
	struct str name, error;

	if (!rtds_decode_request(message, &name, &error) ||
	    (watcher == NULL && (name.len == 0 || name.len > RTDS_NAME_MAX))) {
		rtds_handle_cancel(envoy, call);
		grpc_end(call, GRPC_INVALID_ARGUMENT,
		    "expected a DiscoveryRequest with a layer name");
		return;
	}
	if (watcher != NULL) {
		if (error.len != 0 && !watcher->nack_logged)
			log_warn("Envoy rejected the runtime layer: error=%.*s",
			    (int)MIN(error.len, (size_t)DIAG_TEXT_MAX / 2), error.p);
		watcher->nack_logged = error.len != 0;
		return;
	}
	if (namespace_share_acquire(&rtds->streams, call->namespace, 1, &diag) != OK) {
		grpc_end(call, GRPC_RESOURCE_EXHAUSTED, "%s", diag.text);
		return;
	}
	if (!rtds_is_shedding(envoy))
		(void)rebuild_layer(envoy);
	watcher = mem_zalloc(sizeof(*watcher));
	*watcher = (struct watcher){ .call = call,
		.name = str_from(mem_memdup0(name.p, name.len), name.len),
		.next = rtds->watchers,
		.link = &rtds->watchers };
	if (watcher->next != NULL)
		watcher->next->link = &watcher->next;
	rtds->watchers = watcher;
	rtds->n_shedding += !is_limits_layer(name);
	rtds->unused_ns = INT64_MAX;
	call->data = watcher;
	send_layers(envoy, watcher->next, false);
}

void
rtds_handle_cancel(struct envoy *envoy, struct grpc_call *call)
{
	struct watcher *watcher = call->data;

	if (watcher == NULL)
		return;
	*watcher->link = watcher->next;
	if (watcher->next != NULL)
		watcher->next->link = watcher->link;
	namespace_share_release(&envoy->rtds->streams, call->namespace, 1);
	envoy->rtds->n_shedding -= !is_limits_layer(watcher->name);
	mem_free((char *)watcher->name.p);
	mem_free(watcher);
	call->data = NULL;
}

/* -- File ------------------------------------------------------------------- */

static void
on_file_written(void *owner, const struct diag *error)
{
	struct envoy *envoy = owner;

	if (error != NULL && !envoy->write_failed)
		log_error("cannot write envoy-runtime-file: path=%s error=%s",
		    envoy->runtime->config->envoy_runtime_file, error->text);
	envoy->write_failed = error != NULL;
}

/* Replaces the file with a world-readable one. Envoy runs as another user and
 * only notices a rename. The first write blocks, because Envoy needs the file to start. */
static void
write_file(struct envoy *envoy)
{
	struct rtds *rtds = envoy->rtds;
	const char *path = envoy->runtime->config->envoy_runtime_file;
	struct buf text = { 0 };
	struct diag diag = { 0 };

	if (!has_file(envoy))
		return;
	buf_printf(&text,
	    "{\"version_info\":\"%llu\",\"resources\":[{\"@type\":"
	    "\"" TYPE "runtime.v3.Runtime\",\"name\":\"" FILE_LAYER "\","
	    "\"layer\":{",
	    (unsigned long long)rtds->version);
	buf_add_str(&text, buf_str(&rtds->layer.json));
	buf_add_c(&text, "}}]}\n");
	if (envoy->file_writer != NULL) {
		file_writer_submit(envoy->file_writer,
		    (struct file_write){ .path = path,
			.mode = FILE_WRITE_PUBLIC,
			.content = text,
			.done = on_file_written,
			.owner = envoy });
		return;
	}
	if (file_write_public(path, text.data, text.len, &diag) != OK)
		on_file_written(envoy, &diag);
	envoy->file_writer = file_writer_new(envoy->runtime->loop);
	buf_fini(&text);
}

/* -- Life cycle ------------------------------------------------------------- */

void
rtds_refresh(struct envoy *envoy)
{
	if (envoy->rtds == NULL)
		return;
	if (rtds_is_shedding(envoy) && rebuild_layer(envoy))
		write_file(envoy);
	send_layers(envoy, NULL, true);
}

void
rtds_poll(struct envoy *envoy)
{
	if (rtds_is_shedding(envoy) && (rebuild_layer(envoy) || envoy->write_failed))
		write_file(envoy);
	send_layers(envoy, NULL, false);
}

void
rtds_open(struct envoy *envoy)
{
	envoy->rtds = mem_zalloc(sizeof(*envoy->rtds));
	envoy->rtds->scratch = arena_new();
	envoy->rtds->streams = (struct namespace_share){ "RTDS streams", RTDS_WATCHERS_MAX,
		envoy->shares };
	envoy->rtds->unused_ns = clock_mono_ns() + RTDS_TTL_S * NS_PER_S;
	/* Start from the clock, so that no version of an earlier process is reused. */
	envoy->rtds->version = (uint64_t)clock_wall_ns();
	(void)rebuild_layer(envoy);
	write_file(envoy);
}

void
rtds_close(struct envoy *envoy)
{
	struct rtds *rtds = envoy->rtds;

	if (rtds == NULL)
		return;
	buf_clear(&rtds->layer.json);
	rtds->version++;
	write_file(envoy);
	layer_fini(&rtds->layer);
	arena_free(rtds->scratch);
	mem_free(rtds);
	envoy->rtds = NULL;
}
