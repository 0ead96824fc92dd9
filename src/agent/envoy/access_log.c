/* The messages of Envoy's access log service, of which these fields matter here:
 *
 *	StreamAccessLogsMessage { HTTPAccessLogEntries http_logs = 2; }
 *	HTTPAccessLogEntries { repeated HTTPAccessLogEntry log_entry = 1; }
 *	HTTPAccessLogEntry { AccessLogCommon common_properties = 1;
 *		HTTPRequestProperties request = 3; HTTPResponseProperties response = 4; }
 *	AccessLogCommon { Duration time_to_first_upstream_tx_byte = 7,
 *		time_to_first_upstream_rx_byte = 9, time_to_last_upstream_rx_byte = 10;
 *		string upstream_cluster = 15; ResponseFlags response_flags = 16;
 *		Metadata metadata = 17; map custom_tags = 22; Duration duration = 23;
 *		bool intermediate_log_entry = 26; }
 *	HTTPRequestProperties { string authority = 3; string path = 5; }
 *	HTTPResponseProperties { UInt32Value response_code = 1; map response_headers = 4,
 *		response_trailers = 5; }
 *
 * A circuit judges the service behind the proxy: what the proxy answered itself says
 * nothing of it, unless it could not reach the service. What it turned away is told as
 * rejected, which is no failure, or an open circuit would keep itself open. */
#include "agent/envoy/internal.h"
#include "base/protobuf.h"

/* ResponseFlags: a bit for each field. */
#define FLAG(field) (UINT64_C(1) << (field))
enum { OVERFLOWN = 8, RATE_LIMITED = 12, UNAUTHORIZED = 13 };

/* The service was not reached, or did not answer to the end. */
static const uint64_t failures = FLAG(2) /* no healthy host */ |
    FLAG(3) /* time-out */ | FLAG(4) /* reset here */ | FLAG(5) /* or there */ |
    FLAG(6) /* no connection */ | FLAG(7) /* which ended */ |
    FLAG(16) /* retries, too */ | FLAG(20) /* longest duration */ |
    FLAG(24) /* no HTTP */ | FLAG(27) /* no address */;

/* Of gRPC, those that blame the server: unknown, deadline exceeded, unimplemented,
 * internal, unavailable, data loss. */
static const uint64_t server_statuses = FLAG(2) | FLAG(4) | FLAG(12) |
    FLAG(13) | FLAG(14) | FLAG(15);

/* What says how it ended, before it is judged. */
struct ending {
	uint64_t flags;
	uint64_t code; /* 0 = none was sent */
	uint64_t grpc_status;
	double asked_ms, heard_ms, answered_ms, all_ms; /* -1 = not said */
};

/* -- reading -------------------------------------------------------------- */

/* google.protobuf.Duration */
static bool
read_duration(struct str message, double *ret_ms)
{
	struct proto in = proto_from(message);
	struct proto_field f;
	double ms = 0;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_NUMBER(1))
			ms += (double)f.n * 1000;
		else if (f.tag == PROTO_NUMBER(2))
			ms += (double)f.n / (double)NS_PER_MS;
	*ret_ms = MIN(ms, OUTCOME_DURATION_MAX_MS);
	return !in.broken;
}

static bool
read_flags(struct str message, uint64_t *ret)
{
	struct proto in = proto_from(message);
	struct proto_field f;

	while (proto_next(&in, &f))
		if (f.tag >> 3 < 64 && (f.n != 0 || f.bytes.len != 0))
			*ret |= FLAG(f.tag >> 3);
	return !in.broken;
}

/* What a filter noted in a google.protobuf.Struct: authz.c's answer, if it has both its
 * circuit and its generation. */
static bool
read_noted(struct str message, struct access_log_entry *ret)
{
	struct proto in = proto_from(message), value;
	struct proto_field f, v;
	struct str name, bytes, circuit = STR("");
	double generation = -1;

	while (proto_next(&in, &f)) {
		if (f.tag != PROTO_BYTES(1) ||
		    !proto_pair(f.bytes, &name, &bytes))
			continue;
		value = proto_from(bytes);
		if (!proto_next(&value, &v))
			continue;
		if (v.tag == PROTO_BYTES(3) && str_eq_c(name, "circuit"))
			circuit = v.bytes;
		if (v.tag == PROTO_DOUBLE(2) && str_eq_c(name, "generation"))
			generation = proto_double(&v);
	}
	if (circuit.len != 0 && generation >= 0 &&
	    generation < (double)INT64_MAX) {
		ret->checked_circuit = circuit;
		ret->generation = (uint64_t)generation;
	}
	return !in.broken;
}

static bool
read_metadata(struct str message, struct access_log_entry *ret)
{
	struct proto in = proto_from(message);
	struct str filter, noted;
	struct proto_field f;
	bool good = true;

	while (good && proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			good = proto_pair(f.bytes, &filter, &noted) &&
			    read_noted(noted, ret);
	return good && !in.broken;
}

static bool
read_common(struct str message, struct access_log_entry *ret,
    struct ending *ending)
{
	struct proto in = proto_from(message);
	struct str name, value;
	struct proto_field f;
	bool good = true;

	while (good && proto_next(&in, &f)) {
		if (f.tag == PROTO_BYTES(7))
			good = read_duration(f.bytes, &ending->asked_ms);
		else if (f.tag == PROTO_BYTES(9))
			good = read_duration(f.bytes, &ending->heard_ms);
		else if (f.tag == PROTO_BYTES(10))
			good = read_duration(f.bytes, &ending->answered_ms);
		else if (f.tag == PROTO_BYTES(15))
			ret->cluster = f.bytes;
		else if (f.tag == PROTO_BYTES(16))
			good = read_flags(f.bytes, &ending->flags);
		else if (f.tag == PROTO_BYTES(17))
			good = read_metadata(f.bytes, ret);
		else if (f.tag == PROTO_BYTES(23))
			good = read_duration(f.bytes, &ending->all_ms);
		else if (f.tag == PROTO_NUMBER(26))
			ret->complete = f.n == 0;
		if (f.tag != PROTO_BYTES(22))
			continue;
		good = proto_pair(f.bytes, &name, &value);
		if (str_eq_c(name, "circuit"))
			ret->tag = value;
	}
	return good && !in.broken;
}

static bool
read_request(struct str message, struct access_log_entry *ret)
{
	struct proto in = proto_from(message);
	struct proto_field f;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(3))
			ret->host = f.bytes;
		else if (f.tag == PROTO_BYTES(5))
			ret->path = f.bytes;
	return !in.broken;
}

/* They are from 0 to 16. */
static uint64_t
read_status(struct str text)
{
	uint64_t n = 0;

	for (size_t i = 0; i < text.len; i++) {
		if (text.p[i] < '0' || text.p[i] > '9' || n > 9)
			return 0;
		n = n * 10 + (uint64_t)(text.p[i] - '0');
	}
	return n;
}

static bool
read_response(struct str message, struct ending *ending)
{
	struct proto in = proto_from(message), code;
	struct str name, value;
	struct proto_field f, n;
	bool good = true;

	while (good && proto_next(&in, &f)) {
		if (f.tag == PROTO_BYTES(1)) {
			code = proto_from(f.bytes);
			while (proto_next(&code, &n))
				if (n.tag == PROTO_NUMBER(1))
					ending->code = n.n;
			good = !code.broken;
		}
		if (f.tag != PROTO_BYTES(4) && f.tag != PROTO_BYTES(5))
			continue;
		good = proto_pair(f.bytes, &name, &value);
		if (str_eq_c(name, "grpc-status"))
			ending->grpc_status = read_status(value);
	}
	return good && !in.broken;
}

/* From the moment when the service was asked, if it ever was. */
static double
duration_of(const struct ending *ending)
{
	if (ending->answered_ms < 0)
		return ending->all_ms;
	return MAX(ending->answered_ms - MAX(ending->asked_ms, 0.0), 0.0);
}

static struct outcome
judge(const struct access_log_entry *entry, const struct ending *ending)
{
	struct outcome outcome = { .count = 1,
		.duration_ms = duration_of(ending) };
	uint64_t flags = ending->flags;

	/* A retry that had no room has the flag, too, behind a failure. */
	if ((flags & (FLAG(UNAUTHORIZED) | FLAG(RATE_LIMITED))) != 0 ||
	    ((flags & FLAG(OVERFLOWN)) != 0 && (flags & failures) == 0 &&
	    ending->heard_ms < 0))
		outcome.rejected = true;
	else if ((flags & failures) != 0)
		outcome.error = true;
	else if (entry->cluster.len == 0 || ending->code == 0)
		outcome.neutral = true; /* the proxy answered, or nobody waited */
	else
		outcome.error = ending->code >= 500 ||
		    (server_statuses & FLAG(ending->grpc_status % 64)) != 0;
	return outcome;
}

bool
access_log_decode_entry(struct str message, struct access_log_entry *ret)
{
	struct access_log_entry entry = { .complete = true };
	struct ending ending = { .asked_ms = -1, .heard_ms = -1,
		.answered_ms = -1, .all_ms = -1 };
	struct proto in = proto_from(message);
	struct proto_field f;
	bool good = true;

	while (good && proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(1))
			good = read_common(f.bytes, &entry, &ending);
		else if (f.tag == PROTO_BYTES(3))
			good = read_request(f.bytes, &entry);
		else if (f.tag == PROTO_BYTES(4))
			good = read_response(f.bytes, &ending);
	if (!good || in.broken)
		return false;
	entry.denied = (ending.flags & FLAG(UNAUTHORIZED)) != 0;
	entry.outcome = judge(&entry, &ending);
	*ret = entry;
	return true;
}

/* -- counting ------------------------------------------------------------- */

/* What the agent was asked before counts; else what the proxy's configuration says, as
 * when it asks; else the service's own name. */
static struct str
circuit_of(const struct envoy *envoy, const struct access_log_entry *entry)
{
	struct str name = entry->checked_circuit;

	if (name.len == 0)
		name = entry->tag;
	if (name.len == 0)
		name = ext_authz_match_route(envoy, entry->host, entry->path);
	return name.len != 0 ? name : agent_cluster_circuit(envoy->runtime->config,
	    entry->cluster);
}

/* False: it is none of ours. */
static bool
entry_said(struct envoy *envoy, const struct access_log_entry *entry,
    struct reported_outcome *ret)
{
	struct str name = circuit_of(envoy, entry), key;

	/* What an agent denied it has counted then. */
	if (!entry->complete || name.len == 0 || entry->denied ||
	    !state_cache_find_circuit(envoy->cache, name, &key)->known)
		return false;
	*ret = (struct reported_outcome){ .object = ROW_CIRCUIT, .name = name,
		.outcome = entry->outcome,
		.has_generation = entry->checked_circuit.len != 0,
		.generation = entry->generation };
	return true;
}

/* The message is read whole before any of it counts. */
static enum err
take_entries(struct envoy *envoy, struct str entries, struct arena *arena,
    struct diag *diag)
{
	struct proto in = proto_from(entries);
	VEC(struct reported_outcome) all = { 0 };
	struct access_log_entry entry;
	struct reported_outcome said;
	struct proto_field f;
	size_t n = 0;
	enum err e;

	while (proto_next(&in, &f)) {
		if (f.tag != PROTO_BYTES(1))
			continue;
		if (++n > ACCESS_LOG_ENTRIES_MAX)
			return err_set(diag, ERR_LIMIT, "more than %d entries "
			    "in one message", ACCESS_LOG_ENTRIES_MAX);
		if (!access_log_decode_entry(f.bytes, &entry))
			return err_set(diag, ERR_SYNTAX, "an entry of the "
			    "access log is none");
		if (entry_said(envoy, &entry, &said))
			avec_push(arena, &all, said);
	}
	if (in.broken)
		return err_set(diag, ERR_SYNTAX, "the access log's message is "
		    "not whole");
	if (all.n == 0)
		return OK;
	e = push_api_add_outcomes(envoy->ingest, arena, all.items, all.n,
	    clock_wall_ns(), diag);
	if (e == ERR_BUSY) /* a log is not sent again */
		metric_add(envoy->runtime->metrics, METRIC_OUTCOMES_DROPPED,
		    NULL, NULL, (double)all.n);
	return e;
}

void
access_log_handle_message(struct envoy *envoy, struct grpc_call *call,
    struct str message)
{
	struct proto in = proto_from(message);
	struct arena *arena = arena_new();
	struct str entries = STR("");
	struct diag diag = { 0 };
	struct proto_field f;
	enum err e;

	while (proto_next(&in, &f))
		if (f.tag == PROTO_BYTES(2))
			entries = f.bytes;
	e = in.broken ? err_set(&diag, ERR_SYNTAX,
	    "no StreamAccessLogsMessage") :
	    take_entries(envoy, entries, arena, &diag);
	if (e == ERR_BUSY)
		grpc_hold(call);
	else if (e != OK)
		grpc_end(call, e == ERR_LIMIT ? GRPC_RESOURCE_EXHAUSTED :
		    GRPC_INVALID_ARGUMENT, "%s", diag.text);
	arena_free(arena);
}
