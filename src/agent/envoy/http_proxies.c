/* Circuit checks and access log parsing for nginx and HAProxy.
 *
 * A check returns 204 whatever the circuit's state, so that the proxy can treat every
 * other status as a failure of the agent. A log line follows the syslog tag "regent: ":
 *
 *   nginx|CIRCUIT|GENERATION|STATUS|HAS_RETRY_AFTER|UPSTREAM_STATUSES|UPSTREAM_SECONDS
 *   haproxy|CIRCUIT|GENERATION|STATUS|HAS_RETRY_AFTER|TERMINATION_STATE|RESPONSE_MS|
 *       TOTAL_MS|RETRIES|VERDICT
 *   target|TARGET|STATUS|DURATION
 *
 * No field contains text from a client or from the service. */
#include "agent/envoy/http_proxies.h"

#include "agent/envoy/internal.h"
#include "base/name_validation.h"

enum { PERMILLE = 1000, NGINX_CLIENT_CLOSED = 499 };

/* -- Checks ----------------------------------------------------------------- */

/* Returns the request's circuit, or "" for one of another namespace. Without a circuit, fails
 * the response and leaves it without an arena. */
static struct str
begin_response(struct envoy *envoy, const struct http_request *request,
    struct http_response *response)
{
	const char *circuit = http_query(request, "circuit");
	struct str name = str_from_c(circuit != NULL ? circuit : "");

	if (name.len == 0) {
		http_fail(response, 400, "the query parameter circuit is required");
	} else {
		response->status = 204;
		response->content_type = NULL;
		response->arena = arena_new();
		name = proxy_scoped_name(envoy, response->arena, request->namespace, name);
	}
	agent_response_count(envoy->runtime->metrics, response);
	return name;
}

static void
end_response(struct http_response *response, struct opa_fields *headers)
{
	const struct http_field end = { NULL, NULL };

	avec_push(response->arena, headers, end);
	response->fields = headers->items;
}

/* Adds the reason of a rejection. A rule's reason can be any text, so all bytes other than
 * printable ASCII are percent-encoded. */
static void
add_reason(struct arena *arena, struct opa_fields *headers, const struct admission_result *result)
{
	struct str reason = admission_reason(result);
	struct http_field header = { .name = "x-regent-reason" };
	struct buf text = { 0 };

	if (result->allow || reason.len == 0)
		return;
	for (size_t i = 0; i < MIN(reason.len, (size_t)RULE_REASON_MAX); i++) {
		unsigned char byte = (unsigned char)reason.p[i];

		if (byte >= ' ' && byte <= '~')
			buf_add_byte(&text, byte);
		else
			buf_printf(&text, "%%%02X", byte);
	}
	header.value = buf_move(arena, &text).p;
	avec_push(arena, headers, header);
}

void
proxy_handle_nginx(struct envoy *envoy, const struct http_request *request,
    struct http_response *response)
{
	struct str name = begin_response(envoy, request, response);
	struct arena *arena = response->arena;
	struct opa_fields headers = { 0 };
	struct admission_result admission;
	struct call_settings settings;

	if (name.len == 0 || !proxy_admit(envoy, arena, name, STR(""), &admission))
		return;
	settings = proxy_settings_read(&admission);
	proxy_settings_warn(envoy, PROXY_NGINX, admission.key, &settings);
	proxy_header_add(arena, &headers, "x-regent-generation", admission.generation);
	if (!admission.allow)
		proxy_header_add(arena, &headers, "x-regent-retry-after",
		    proxy_retry_after_s(&admission));
	add_reason(arena, &headers, &admission);
	end_response(response, &headers);
}

static uint64_t
rejected_permille(const struct admission_result *state)
{
	if (state->allow)
		return 0;
	return state->share == 0 ?
	    PERMILLE :
	    PERMILLE - MAX(state->share * PERMILLE / CIRCUIT_ALL, UINT64_C(1));
}

void
proxy_handle_haproxy(struct envoy *envoy, const struct http_request *request,
    struct http_response *response)
{
	struct str name = begin_response(envoy, request, response), key;
	const char *waiting = http_query(request, "waiting");
	struct admission_result state = { .allow = true, .reason = "" }, probe;
	struct arena *arena = response->arena;
	struct call_settings settings = { 0 };
	struct opa_fields headers = { 0 };
	int64_t now_ns = clock_wall_ns();
	const struct row_circuit *row;

	if (arena == NULL)
		return;
	row = state_cache_find_circuit(envoy->cache, name, &key);
	if (row->known) {
		state = admission_peek(envoy->breakers, key, row, now_ns);
		state.settings = admission_limited_settings(arena, &state);
		settings = proxy_settings_read(&state);
		proxy_settings_warn(envoy, PROXY_HAPROXY, key, &settings);
	} else if (name.len != 0) {
		proxy_log_unknown(envoy, name);
	}
	/* The probe is not tracked as in flight, because HAProxy may get no request for it. */
	if (!state.allow && state.share == 0 && waiting != NULL && strcmp(waiting, "1") == 0 &&
	    admission_check(envoy->breakers, name, STR(""), now_ns, &probe) && probe.allow)
		proxy_header_add(arena, &headers, "x-regent-permit", probe.generation);
	proxy_header_add(arena, &headers, "x-regent-generation", state.generation);
	proxy_header_add(arena, &headers, "x-regent-retry-after", proxy_retry_after_s(&state));
	proxy_header_add(arena, &headers, "x-regent-reject-permille", rejected_permille(&state));
	proxy_header_add(arena, &headers, "x-regent-timeout-ms", settings.timeout_ms);
	proxy_header_add(arena, &headers, "x-regent-max-concurrency", settings.max_concurrency);
	add_reason(arena, &headers, &state);
	end_response(response, &headers);
}

/* -- Access logs ------------------------------------------------------------ */

/* Removes and returns the text before the next separator, or all of it. */
static struct str
next_field(struct str *rest, const char *separator)
{
	ptrdiff_t at = str_find(*rest, str_from_c(separator), 0);
	struct str field = str_from(rest->p, at < 0 ? rest->len : (size_t)at);
	size_t used = field.len + (at < 0 ? 0 : strlen(separator));

	*rest = str_from(rest->p + used, rest->len - used);
	return field;
}

/* Parses the next field as a number. Returns -1 for other text, such as "-". */
static double
next_number(struct str *rest, const char *separator)
{
	uint64_t n;

	return str_to_u64(next_field(rest, separator), &n) ? (double)n : -1;
}

/* nginx lists one status and one time per attempt, or "-" if it made none. */
static void
parse_nginx(struct str rest, uint64_t status, struct outcome *outcome)
{
	struct str statuses = next_field(&rest, "|");

	outcome->neutral = status == NGINX_CLIENT_CLOSED || next_number(&statuses, ", ") < 0;
	while (rest.len != 0 && outcome->attempts < OUTCOME_ATTEMPTS_MAX) {
		struct str time = next_field(&rest, ", ");
		double seconds = next_number(&time, "."), ms = next_number(&time, " ");

		outcome->attempts++;
		if (seconds >= 0 && ms >= 0)
			outcome->duration_ms = MAX(outcome->duration_ms, 0.0) + seconds * 1000 + ms;
	}
}

/* The termination state starts with S or s if the server failed or timed out, is PH with
 * 502 for an invalid response, and is "--" for a complete exchange. */
static void
parse_haproxy(struct str rest, uint64_t status, struct outcome *outcome)
{
	struct str state = next_field(&rest, "|");
	double response_ms = next_number(&rest, "|"), total_ms = next_number(&rest, "|");
	struct str retries = next_field(&rest, "|");
	uint64_t n;

	if (str_starts_with(retries, STR("+"))) /* The request moved to another server. */
		next_field(&retries, "+");
	if (str_to_u64(retries, &n))
		outcome->attempts = (uint32_t)MIN(n, (uint64_t)OUTCOME_ATTEMPTS_MAX - 1) + 1;
	outcome->duration_ms = response_ms >= 0 ? response_ms : total_ms;
	if (str_eq_c(rest, "open") || str_eq_c(rest, "limit"))
		*outcome = (struct outcome){ .rejected = true, .count = 1, .duration_ms = -1 };
	else if (str_starts_with(state, STR("S")) || str_starts_with(state, STR("s")) ||
	    (str_eq_c(state, "PH") && status == 502))
		outcome->error = true;
	else
		outcome->neutral = response_ms < 0 && !str_eq_c(state, "--");
}

/* Parses a request to a target. nginx logs seconds with three decimals, and HAProxy
 * milliseconds. A request that its client abandoned is still load, and with status 499
 * also a failure. */
static bool
parse_target(struct str rest, struct str name, struct reported_outcome *ret)
{
	double status = next_number(&rest, "|"), ms = next_number(&rest, ".");

	if (ms < 0 || !name_is_valid(NAME_TEXT, name))
		return false;
	if (rest.len != 0) {
		double fraction_ms = next_number(&rest, "|");

		if (fraction_ms < 0)
			return false;
		ms = ms * 1000 + fraction_ms;
	}
	*ret = (struct reported_outcome){ .object = ROW_TARGET,
		.name = name,
		.outcome = { .count = 1,
		    .error = status >= 500 || status == NGINX_CLIENT_CLOSED,
		    .duration_ms = MIN(ms, OUTCOME_DURATION_MAX_MS) } };
	return true;
}

bool
proxy_log_parse(struct str packet, struct reported_outcome *ret)
{
	struct reported_outcome report = { .object = ROW_CIRCUIT,
		.outcome = { .count = 1, .duration_ms = -1 } };
	struct outcome *outcome = &report.outcome;
	struct str proxy, generation;
	uint64_t status = 0;
	bool has_retry_after;

	/* A web page can put text into a STUN datagram, but not at its start. */
	if (!str_starts_with(packet, STR("<")) && !str_starts_with(packet, STR("regent: ")))
		return false;
	packet.len -= str_ends_with(packet, STR("\n"));
	next_field(&packet, "regent: ");
	proxy = next_field(&packet, "|");
	report.name = next_field(&packet, "|");
	if (str_eq_c(proxy, "target"))
		return parse_target(packet, report.name, ret);
	generation = next_field(&packet, "|");
	IGNORE_RESULT(str_to_u64(next_field(&packet, "|"), &status));
	has_retry_after = str_eq_c(next_field(&packet, "|"), "1");
	if (packet.len == 0 || !name_is_valid(NAME_TEXT, report.name))
		return false;
	if (str_eq_c(proxy, "nginx"))
		parse_nginx(packet, status, outcome);
	else if (str_eq_c(proxy, "haproxy"))
		parse_haproxy(packet, status, outcome);
	else
		return false;
	if (!outcome->rejected && !outcome->neutral)
		proxy_classify_status(status, has_retry_after, outcome);
	outcome->duration_ms = MIN(outcome->duration_ms, OUTCOME_DURATION_MAX_MS);
	/* A generation on a rejection would mean that the agent has already counted it. */
	report.has_generation = !outcome->rejected && str_to_u64(generation, &report.generation);
	*ret = report;
	return true;
}

void
proxy_log_handle(void *owner, struct str packet)
{
	struct envoy *envoy = owner;
	struct reported_outcome report;
	struct arena *arena;

	if (!proxy_log_parse(packet, &report)) {
		metric_add(envoy->runtime->metrics, METRIC_OUTCOMES, "refused", NULL, 1);
		return;
	}
	/* A request that was never checked, such as a malformed one, holds no permit. */
	if (report.outcome.neutral && !report.has_generation)
		return;
	arena = arena_new();
	if (push_api_add_outcomes(envoy->ingest, arena, STR(""), &report, 1, clock_wall_ns(),
		NULL) != OK)
		metric_add(envoy->runtime->metrics, METRIC_OUTCOMES_DROPPED, NULL, NULL, 1);
	arena_free(arena);
}
