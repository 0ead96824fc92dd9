/* What is said to Envoy's runtime, for each circuit that does not let all calls pass:
 *
 *	upstream.maintenance_mode.CLUSTER: 100
 *
 * is the share that it answers with 503 itself; and where the policy's settings want no
 * retries
 *
 *	circuit_breakers.CLUSTER.default.max_retries: 0
 *
 * What is not said has no limit: each message has all there is. By gRPC it ends by itself,
 * so that no open circuit outlives this agent; Envoy does not do that for a file.
 *
 * Its messages, of which these fields matter here:
 *
 *	DiscoveryRequest { repeated string resource_names = 3; Status error_detail = 6; }
 *	DiscoveryResponse { string version_info = 1; repeated Any resources = 2;
 *		string type_url = 4, nonce = 5; }
 *	Resource { string version = 1; Any resource = 2; string name = 3; Duration ttl = 6; }
 *	Runtime { string name = 1; Struct layer = 2; } */
#include "agent/envoy/rtds.h"
#include "base/protobuf.h"

#define TYPE "type.googleapis.com/envoy.service."
#define FILE_LAYER "regent" /* the layer's name, where a file says it */

/* Of what a policy tells callers. */
#define SETTINGS(FIELD) FIELD(retries, U64, UNSAID, "at most")
WIRE_STRUCT(settings_said, SETTINGS)

struct watcher {
	struct grpc_call *call;
	struct str name; /* of its layer */
	bool refuses; /* that was logged */
	struct watcher *next, **link;
};

struct runtime {
	struct watcher *watchers;
	size_t n_watchers;
	struct buf json, proto; /* the layer's pairs, in both ways */
	uint64_t version;
	bool unwritten; /* the file is not what it should be */
};

/* -- the layer ------------------------------------------------------------ */

static void
put(struct runtime *runtime, const char *before, struct str cluster,
    const char *behind, unsigned n)
{
	struct buf name = { 0 };
	double number = n;
	size_t pair, value;
	uint64_t bits;

	buf_printf(&name, "%s" STR_FMT "%s", before, STR_ARG(cluster), behind);
	if (runtime->json.len != 0)
		buf_add_byte(&runtime->json, ',');
	value_to_json(value_string(buf_str(&name)), JSON_COMPACT,
	    &runtime->json);
	buf_printf(&runtime->json, ":%u", n);
	pair = proto_begin(&runtime->proto, 1);
	proto_add_bytes(&runtime->proto, 1, buf_str(&name));
	value = proto_begin(&runtime->proto, 2);
	memcpy(&bits, &number, sizeof(bits));
	proto_add_number(&runtime->proto, PROTO_DOUBLE(2));
	proto_add_fixed64(&runtime->proto, bits);
	proto_end(&runtime->proto, value);
	proto_end(&runtime->proto, pair);
	buf_fini(&name);
}

/* In percent. */
static unsigned
turned_away(const struct agent *agent, const struct gate_answer *gate,
    const struct row_circuit *row)
{
	unsigned passing = 0;

	if (gate->allow)
		return 0;
	if (gate->share != 0)
		passing = (unsigned)MAX(gate->share * 100 / CIRCUIT_ALL,
		    UINT64_C(1));
	else if (gate->limited && gate_permits(agent, gate->key, row) != 0)
		passing = RUNTIME_PROBES_PERCENT;
	return 100 - passing;
}

static void
put_cluster(struct agent *agent, struct str cluster, struct str key,
    const struct row_circuit *row)
{
	struct gate_answer gate = gate_look(agent, key, row, clock_wall_ns());
	unsigned away = turned_away(agent, &gate, row);
	struct settings_said said;

	if (away != 0)
		put(agent->runtime, "upstream.maintenance_mode.", cluster, "",
		    away);
	settings_said_read(gate.settings, &said);
	if (said.retries == 0)
		put(agent->runtime, "circuit_breakers.", cluster,
		    ".default.max_retries", 0);
}

/* A cluster has the name of its circuit, if that is the only one, or is named in
 * envoy-clusters. */
static void
put_all(struct agent *agent)
{
	const struct config_texts *clusters = &agent->config->envoy_clusters;
	struct str key, found, cluster, circuit;
	const struct row_circuit *row;

	for (size_t i = 0; i < clusters->n; i++) {
		if (agent_cluster_read(clusters->items[i], &cluster, &circuit,
		    NULL) != OK ||
		    agent_cluster_circuit(agent, cluster).p != circuit.p)
			continue;
		row = copy_find_circuit(agent->copy, circuit, &key);
		if (row->known)
			put_cluster(agent, cluster, key, row);
	}
	for (size_t i = 0; copy_next_circuit(agent->copy, &i, &key, &row);) {
		cluster = key;
		for (size_t k = key.len; k > 0; k--)
			if (key.p[k - 1] == '/') {
				cluster = str_from(key.p + k, key.len - k);
				break;
			}
		if (str_find(key, STR("@"), 0) < 0 &&
		    agent_cluster_circuit(agent, cluster).p == cluster.p &&
		    copy_find_circuit(agent->copy, cluster, &found)->known)
			put_cluster(agent, cluster, key, row);
	}
}

static bool
has_file(const struct agent *agent)
{
	const char *path = agent->config->envoy_runtime_file;

	return path != NULL && path[0] != '\0';
}

/* Does anybody look at the layer? */
static bool
is_read(const struct agent *agent)
{
	return has_file(agent) || agent->runtime->n_watchers != 0;
}

/* Did it change? */
static bool
layer_renew(struct agent *agent)
{
	struct runtime *runtime = agent->runtime;
	struct buf before = runtime->json;
	bool changed;

	runtime->json = (struct buf){ 0 };
	buf_clear(&runtime->proto);
	put_all(agent);
	changed = !str_eq(buf_str(&before), buf_str(&runtime->json));
	runtime->version += changed;
	buf_fini(&before);
	return changed;
}

/* -- by gRPC -------------------------------------------------------------- */

/* google.protobuf.Any */
static size_t
begin_any(struct buf *out, unsigned field, const char *type, size_t *ret_inner)
{
	size_t any = proto_begin(out, field);

	proto_add_bytes(out, 1, str_from_c(type));
	*ret_inner = proto_begin(out, 2);
	return any;
}

static void
put_resource(const struct runtime *runtime, struct str version, struct str name,
    struct buf *out)
{
	size_t any, inner, ttl, layer;

	proto_add_bytes(out, 1, version);
	any = begin_any(out, 2, TYPE "runtime.v3.Runtime", &inner);
	proto_add_bytes(out, 1, name);
	layer = proto_begin(out, 2);
	buf_add_str(out, buf_str(&runtime->proto));
	proto_end(out, layer);
	proto_end(out, inner);
	proto_end(out, any);
	proto_add_bytes(out, 3, name);
	ttl = proto_begin(out, 6);
	proto_put_number(out, 1, RUNTIME_TTL_S);
	proto_end(out, ttl);
}

/* Envoy forgets it in the end unless it hears all of it again: the short heartbeat of
 * the protocol, without the resource, does not prolong it. */
static void
watcher_tell(const struct runtime *runtime, const struct watcher *watcher)
{
	struct buf out = { 0 }, text = { 0 };
	struct str version;
	size_t any, inner;

	buf_printf(&text, "%llu", (unsigned long long)runtime->version);
	version = buf_str(&text);
	proto_add_bytes(&out, 1, version);
	any = begin_any(&out, 2, TYPE "discovery.v3.Resource", &inner);
	put_resource(runtime, version, watcher->name, &out);
	proto_end(&out, inner);
	proto_end(&out, any);
	proto_add_bytes(&out, 4, STR(TYPE "runtime.v3.Runtime"));
	proto_add_bytes(&out, 5, version);
	/* Who does not read is let go by the server. */
	IGNORE_RESULT(grpc_send(watcher->call, buf_str(&out)));
	buf_fini(&out);
	buf_fini(&text);
}

static void
tell_all(const struct runtime *runtime)
{
	for (const struct watcher *w = runtime->watchers; w != NULL; w = w->next)
		watcher_tell(runtime, w);
}

bool
runtime_read(struct str message, struct str *ret_name, struct str *ret_error)
{
	struct proto in = proto_from(message), status;
	struct proto_field f, text;

	*ret_name = *ret_error = STR("");
	while (proto_next(&in, &f)) {
		if (f.tag == PROTO_BYTES(3))
			*ret_name = f.bytes;
		if (f.tag != PROTO_BYTES(6))
			continue;
		*ret_error = STR("it does not say why");
		for (status = proto_from(f.bytes); proto_next(&status, &text);)
			if (text.tag == PROTO_BYTES(2))
				*ret_error = text.bytes;
	}
	return !in.broken;
}

void
runtime_take(struct grpc_call *call, struct str message)
{
	struct agent *agent = call->owner;
	struct runtime *runtime = agent->runtime;
	struct watcher *watcher = call->data;
	struct str name, error;

	if (!runtime_read(message, &name, &error) || (watcher == NULL &&
	    (name.len == 0 || name.len > RUNTIME_NAME_MAX))) {
		runtime_gone(call);
		grpc_end(call, GRPC_INVALID_ARGUMENT, "a DiscoveryRequest with "
		    "the name of a layer is due");
		return;
	}
	if (watcher != NULL) {
		if (error.len != 0 && !watcher->refuses)
			log_warn("Envoy refuses its runtime: %.*s",
			    (int)MIN(error.len, (size_t)DIAG_TEXT_MAX / 2),
			    error.p);
		watcher->refuses = error.len != 0;
		return;
	}
	if (runtime->n_watchers == RUNTIME_WATCHERS_MAX) {
		grpc_end(call, GRPC_RESOURCE_EXHAUSTED, "%d proxies are told "
		    "already", RUNTIME_WATCHERS_MAX);
		return;
	}
	if (!is_read(agent))
		IGNORE_RESULT(layer_renew(agent));
	watcher = mem_zalloc(sizeof(*watcher));
	*watcher = (struct watcher){ .call = call,
		.name = str_from(mem_memdup0(name.p, name.len), name.len),
		.next = runtime->watchers, .link = &runtime->watchers };
	if (watcher->next != NULL)
		watcher->next->link = &watcher->next;
	runtime->watchers = watcher;
	runtime->n_watchers++;
	call->data = watcher;
	watcher_tell(runtime, watcher);
}

void
runtime_gone(struct grpc_call *call)
{
	struct watcher *watcher = call->data;

	if (watcher == NULL)
		return;
	*watcher->link = watcher->next;
	if (watcher->next != NULL)
		watcher->next->link = watcher->link;
	((struct agent *)call->owner)->runtime->n_watchers--;
	mem_free((char *)watcher->name.p);
	mem_free(watcher);
	call->data = NULL;
}

/* -- by file -------------------------------------------------------------- */

/* Envoy, which has a user of its own, sees a file only when it is renamed. */
static void
write_file(const struct agent *agent)
{
	struct runtime *runtime = agent->runtime;
	const char *path = agent->config->envoy_runtime_file;
	struct buf text = { 0 };
	struct diag diag = { 0 };
	bool failed;

	if (!has_file(agent))
		return;
	buf_printf(&text, "{\"version_info\":\"%llu\",\"resources\":[{\"@type\":"
	    "\"" TYPE "runtime.v3.Runtime\",\"name\":\"" FILE_LAYER "\","
	    "\"layer\":{", (unsigned long long)runtime->version);
	buf_add_str(&text, buf_str(&runtime->json));
	buf_add_c(&text, "}}]}\n");
	failed = file_write_public(path, text.data, text.len, &diag) != OK;
	if (failed && !runtime->unwritten)
		log_error("envoy-runtime-file: %s: %s", path, diag.text);
	runtime->unwritten = failed;
	buf_fini(&text);
}

/* -- all of it ------------------------------------------------------------ */

void
runtime_renew(struct agent *agent)
{
	if (agent->runtime == NULL || !is_read(agent) || !layer_renew(agent))
		return;
	tell_all(agent->runtime);
	write_file(agent);
}

void
runtime_poll(struct agent *agent)
{
	if (!is_read(agent))
		return;
	if (layer_renew(agent) || agent->runtime->unwritten)
		write_file(agent);
	tell_all(agent->runtime);
}

void
runtime_open(struct agent *agent)
{
	agent->runtime = mem_zalloc(sizeof(*agent->runtime));
	/* Of the one before this, none is the same. */
	agent->runtime->version = (uint64_t)clock_wall_ns();
	IGNORE_RESULT(layer_renew(agent));
	write_file(agent);
}

void
runtime_close(struct agent *agent)
{
	struct runtime *runtime = agent->runtime;

	if (runtime == NULL)
		return;
	buf_clear(&runtime->json);
	runtime->version++;
	write_file(agent);
	buf_fini(&runtime->json);
	buf_fini(&runtime->proto);
	mem_free(runtime);
	agent->runtime = NULL;
}
