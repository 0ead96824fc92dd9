/* Circuit checks and access log parsing for nginx and HAProxy.
 *
 * A check returns 204 whatever the circuit's state, so that the proxy can treat every
 * other status as a failure of the agent. A log line follows the syslog tag "regent: ":
 *
 *   nginx|CIRCUIT|GENERATION|STATUS|HAS_RETRY_AFTER|UPSTREAM_STATUSES|UPSTREAM_SECONDS|
 *       HEADER_SECONDS|IS_STREAM|CONNECTION
 *   haproxy|CIRCUIT|GENERATION|STATUS|HAS_RETRY_AFTER|TERMINATION_STATE|RESPONSE_MS|
 *       TOTAL_MS|RETRIES|VERDICT|IS_STREAM|BLAMES_CLIENT|CLIENT_ERROR|RECEIVED_BYTES|REQUEST_BYTES
 *   target|TARGET|STATUS|DURATION[/QUEUE_MS][|CONTENT_TYPE]
 *
 * No field contains text from a client, and only CONTENT_TYPE comes from the service. nginx also
 * sends its error log, with the tag "regent_error: ". Of such a line, only the part before the
 * client's text is read. */
#include "agent/envoy/http_proxies.h"

#include "agent/envoy/internal.h"
#include "base/name_validation.h"
#include "base/str_split.h"
#include "decision/breaker/answers.h"

enum { PERMILLE = 1000, NGINX_CLIENT_CLOSED = 499, NGINX_INVALID_RESPONSE = 9 };

/* -- Checks ----------------------------------------------------------------- */

static struct str
query_text(const struct http_request *request, const char *name)
{
	const char *text = http_query(request, name);

	return str_from_c(text != NULL ? text : "");
}

/* Returns the request's circuit, or "" for one of another namespace. Without a circuit, fails
 * the response and leaves it without an arena. */
static struct str
begin_response(struct envoy *envoy, const struct http_request *request,
    struct http_response *response)
{
	struct str name = query_text(request, "circuit");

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

	if (name.len == 0 ||
	    !proxy_admit(envoy, arena, name, STR(""), INFLIGHT_NO_NOTICE, &admission))
		return;
	if (admission.allow && admission.limited)
		streams_add_nginx_probe(&proxy_circuit_get(envoy, admission.key)->streams,
		    admission.generation, str_eq_c(query_text(request, "kind"), "stream"));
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

/* Returns the number of streams that have begun since the last health check that HAProxy
 * completed, and acknowledges them. Returns 0 if its counter was reset. */
static uint32_t
acknowledge_streams(struct arena *arena, const struct http_request *request,
    struct opa_fields *headers)
{
	uint64_t total = 0, acknowledged = 0;

	IGNORE_RESULT(str_to_u64(query_text(request, "streams"), &total));
	IGNORE_RESULT(str_to_u64(query_text(request, "acknowledged"), &acknowledged));
	proxy_header_add(arena, headers, "x-regent-streams", total);
	return total > acknowledged ?
	    (uint32_t)MIN(total - acknowledged, (uint64_t)PROXY_STREAMS_MAX) :
	    0;
}

void
proxy_handle_haproxy(struct envoy *envoy, const struct http_request *request,
    struct http_response *response)
{
	struct str name = begin_response(envoy, request, response), key;
	struct admission_result state = { .allow = true, .reason = "" }, probe;
	struct arena *arena = response->arena;
	struct call_settings settings = { 0 };
	struct opa_fields headers = { 0 };
	int64_t now_ns = clock_wall_ns();
	const struct row_circuit *row;
	uint32_t n_begun;

	if (arena == NULL)
		return;
	n_begun = acknowledge_streams(arena, request, &headers);
	row = state_cache_find_circuit(envoy->cache, name, &key);
	if (row->known) {
		state = admission_peek(envoy->breakers, key, row, now_ns);
		state.settings = admission_limited_settings(arena, &state);
		settings = proxy_settings_read(&state);
		proxy_settings_warn(envoy, PROXY_HAPROXY, key, &settings);
		streams_add_haproxy_begun(&proxy_circuit_get(envoy, key)->streams, state.generation,
		    n_begun);
	} else if (name.len != 0) {
		proxy_log_unknown(envoy, name);
	}
	/* The probe is not tracked as in flight, because HAProxy may get no request for it. */
	if (!state.allow && state.share == 0 && str_eq_c(query_text(request, "waiting"), "1") &&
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

/* Parses the next field as a number. Returns -1 for other text, such as "-". */
static double
next_number(struct str *rest, const char *separator)
{
	uint64_t n;

	return str_to_u64(str_take_until(rest, separator), &n) ? (double)n : -1;
}

/* Parses the next of nginx's times, such as "1.250". Returns -1 for other text. */
static double
next_nginx_ms(struct str *times)
{
	struct str time = str_take_until(times, ", ");
	double seconds = next_number(&time, "."), ms = next_number(&time, " ");

	return seconds >= 0 && ms >= 0 ? seconds * 1000 + ms : -1;
}

/* nginx lists one status and two times per attempt, or "-" if it made none. */
static void
parse_nginx(struct str rest, uint64_t status, struct proxy_log_line *line)
{
	struct outcome *outcome = &line->report.outcome;
	struct str statuses = str_take_until(&rest, "|"), totals = str_take_until(&rest, "|");
	struct str headers = str_take_until(&rest, "|");

	line->kind = LINE_NGINX;
	line->is_stream = str_eq_c(str_take_until(&rest, "|"), "1") && status < 400;
	IGNORE_RESULT(str_to_u64(rest, &line->connection));
	line->is_abandoned = status == NGINX_CLIENT_CLOSED;
	outcome->neutral = line->is_abandoned || next_number(&statuses, ", ") < 0;
	/* nginx passes on a response without a valid status line, and logs it as HTTP/0.9. */
	outcome->error = status == NGINX_INVALID_RESPONSE && !outcome->neutral;
	while (totals.len != 0 && outcome->attempts < OUTCOME_ATTEMPTS_MAX) {
		double total_ms = next_nginx_ms(&totals), headers_ms = next_nginx_ms(&headers);
		double ms = headers_ms >= 0 ? headers_ms : total_ms;

		outcome->attempts++;
		if (ms >= 0)
			outcome->duration_ms = MAX(outcome->duration_ms, 0.0) + ms;
		line->report.body_ms = MAX(total_ms - ms, 0.0);
	}
}

/* Parses a line such as "... [error] 7#7: *12 upstream timed out (110: Connection timed out) while
 * reading upstream, client: ...". Errors before the body show in the status, and are ignored. */
static struct nginx_error
parse_nginx_error(struct str rest)
{
	struct str message = str_take_until(&rest, ", client: ");
	struct nginx_error error = { 0 };

	str_take_until(&message, ": *");
	if (str_ends_with(message, STR(" while reading upstream")) ||
	    str_ends_with(message, STR(" while sending to client")))
		IGNORE_RESULT(str_to_u64(str_take_until(&message, " "), &error.connection));
	error.is_timeout = str_starts_with(message, STR("upstream timed out"));
	return error;
}

/* Returns true if HAProxy is known to have received the whole request. */
static bool
is_request_complete(struct str sizes)
{
	double received_bytes = next_number(&sizes, "|");

	return !str_eq_c(sizes, "chunked") && received_bytes >= next_number(&sizes, "|");
}

/* The termination state starts with S or s if the server failed or timed out, is PH with
 * 502 for an invalid response, and is "--" for a complete exchange. */
static void
parse_haproxy(struct str rest, uint64_t status, struct proxy_log_line *line)
{
	struct outcome *outcome = &line->report.outcome;
	struct str state = str_take_until(&rest, "|");
	double response_ms = next_number(&rest, "|"), total_ms = next_number(&rest, "|");
	struct str retries = str_take_until(&rest, "|"), verdict = str_take_until(&rest, "|");
	bool is_stream = str_eq_c(str_take_until(&rest, "|"), "1");
	bool blames_client = str_eq_c(str_take_until(&rest, "|"), "1");
	double client_error = next_number(&rest, "|");
	uint64_t n;

	line->kind = LINE_HAPROXY;
	line->is_stream = is_stream;
	if (str_starts_with(retries, STR("+"))) /* The request moved to another server. */
		str_take_until(&retries, "+");
	if (str_to_u64(retries, &n))
		outcome->attempts = (uint32_t)MIN(n, (uint64_t)OUTCOME_ATTEMPTS_MAX - 1) + 1;
	outcome->duration_ms = response_ms >= 0 ? response_ms : total_ms;
	line->report.body_ms = MAX(total_ms - outcome->duration_ms, 0.0);
	/* HAProxy 3.0 logs a body that stalls, or that breaks at once, as the client's abort. */
	if (str_eq_c(state, "CD") && blames_client && client_error == 0)
		state = line->report.body_ms < STREAM_CONFIRM_MS ? STR("SD") : STR("sD");
	/* HAProxy logs the same timeout if it was the client that stopped sending. */
	line->may_blame_client = str_eq_c(state, "sH") && !is_request_complete(rest);
	/* A WebSocket's call ends with its handshake, and a stream may fall silent. */
	if (status == HTTP_SWITCHING_PROTOCOLS || (line->is_stream && str_eq_c(state, "sD")))
		return;
	if (str_eq_c(verdict, "open") || str_eq_c(verdict, "limit"))
		*outcome = (struct outcome){ .rejected = true, .count = 1, .duration_ms = -1 };
	else if (str_starts_with(state, STR("S")) || str_starts_with(state, STR("s")) ||
	    (str_eq_c(state, "PH") && status == 502))
		outcome->error = true;
	else
		outcome->neutral = response_ms < 0 && !str_eq_c(state, "--");
}

/* Parses a request to a target. nginx logs seconds with three decimals, and HAProxy
 * milliseconds. A request that its client abandoned is still load, and with status 499
 * also a failure. A stream's lifetime is no latency. */
static bool
parse_target(struct str rest, struct str name, struct reported_outcome *ret)
{
	double status = next_number(&rest, "|");
	struct str times = str_take_until(&rest, "|"), time = str_take_until(&times, "/");
	double ms = next_number(&time, "."), queue_ms = next_number(&times, "|");
	bool is_stream = status == HTTP_SWITCHING_PROTOCOLS || proxy_is_stream_type(rest);

	if (ms < 0 || !name_is_valid(NAME_TEXT, name))
		return false;
	if (time.len != 0) {
		double fraction_ms = next_number(&time, "|");

		if (fraction_ms < 0)
			return false;
		ms = ms * 1000 + fraction_ms;
	}
	*ret = (struct reported_outcome){ .object = ROW_TARGET,
		.name = name,
		.outcome = { .count = 1,
		    .error = status >= 500 || status == NGINX_CLIENT_CLOSED,
		    .duration_ms = is_stream ? -1 : MIN(ms, OUTCOME_DURATION_MAX_MS) } };
	/* HAProxy logs -1 for a call that has not reached the queue. */
	if (queue_ms >= 0 && queue_ms <= ret->outcome.duration_ms) {
		ret->outcome.has_queue_time = true;
		ret->outcome.queue_ms = queue_ms;
	}
	return true;
}

bool
proxy_log_parse(struct str packet, struct proxy_log_line *ret)
{
	struct reported_outcome *report = &ret->report;
	struct outcome *outcome = &report->outcome;
	struct str proxy, generation;
	uint64_t status = 0;
	bool has_retry_after;

	*ret = (struct proxy_log_line){ .kind = LINE_TARGET,
		.report = { .object = ROW_CIRCUIT, .outcome = { .count = 1, .duration_ms = -1 } } };
	/* A web page can put text into a STUN datagram, but not at its start. */
	if (!str_starts_with(packet, STR("<")) && !str_starts_with(packet, STR("regent: ")))
		return false;
	packet.len -= str_ends_with(packet, STR("\n"));
	if (str_find(packet, STR("regent_error: "), 0) >= 0) {
		ret->kind = LINE_NGINX_ERROR;
		ret->error = parse_nginx_error(packet);
		return true;
	}
	str_take_until(&packet, "regent: ");
	proxy = str_take_until(&packet, "|");
	report->name = str_take_until(&packet, "|");
	if (str_eq_c(proxy, "target"))
		return parse_target(packet, report->name, report);
	generation = str_take_until(&packet, "|");
	IGNORE_RESULT(str_to_u64(str_take_until(&packet, "|"), &status));
	has_retry_after = str_eq_c(str_take_until(&packet, "|"), "1");
	if (packet.len == 0 || !name_is_valid(NAME_TEXT, report->name))
		return false;
	if (str_eq_c(proxy, "nginx"))
		parse_nginx(packet, status, ret);
	else if (str_eq_c(proxy, "haproxy"))
		parse_haproxy(packet, status, ret);
	else
		return false;
	if (!outcome->rejected && !outcome->neutral)
		proxy_classify_status(status, has_retry_after, outcome);
	outcome->duration_ms = MIN(outcome->duration_ms, OUTCOME_DURATION_MAX_MS);
	report->body_ms = MIN(report->body_ms, OUTCOME_DURATION_MAX_MS);
	/* A generation on a rejection would mean that the agent has already counted it. */
	report->has_generation = !outcome->rejected && str_to_u64(generation, &report->generation);
	return true;
}

/* Makes a request a failure if the error log has said that its response broke off or stalled. */
static void
apply_nginx_error(struct envoy *envoy, struct proxy_log_line *line)
{
	struct nginx_error *error = &envoy->nginx_errors[line->connection % NGINX_ERRORS_MAX];

	if (line->connection == 0 || error->connection != line->connection)
		return;
	if (!line->report.outcome.neutral && !(line->is_stream && error->is_timeout)) {
		line->report.outcome.error = true;
		line->report.outcome.answered = false;
	}
	error->connection = 0;
}

/* nginx waits for minutes if the request asks for a stream, so its client gives up first. That is
 * a timeout if the response has not begun in the time that an ordinary call would have had. */
static void
apply_nginx_timeout(struct envoy *envoy, struct str key, struct proxy_log_line *line)
{
	struct outcome *outcome = &line->report.outcome;
	struct call_settings settings = { 0 };

	if (!line->is_abandoned)
		return;
	call_settings_read(state_cache_circuit(envoy->cache, key)->settings, &settings);
	if (outcome->duration_ms >=
	    (settings.timeout_ms != 0 ? settings.timeout_ms : PROXY_DEFAULT_TIMEOUT_MS)) {
		outcome->neutral = false;
		outcome->error = line->may_blame_client = true;
	}
}

/* One client can cause any number of timeouts that are not the service's fault, just as it can
 * cause 500s. Such timeouts therefore count only after the same period without an answer. */
static void
excuse_client_timeout(struct proxy_circuit *circuit, struct proxy_log_line *line)
{
	struct outcome *outcome = &line->report.outcome;
	bool has_result = !outcome->neutral && !outcome->rejected;
	bool is_answer = has_result && (!outcome->error || outcome->answered);
	int64_t now_ns = clock_mono_ns();

	if (!line->may_blame_client) {
		if (is_answer)
			circuit->unanswered_since_ns = 0;
		return;
	}
	if (circuit->unanswered_since_ns == 0)
		circuit->unanswered_since_ns = now_ns;
	if (now_ns - circuit->unanswered_since_ns < ANSWERS_ONLY_S * NS_PER_S) {
		outcome->neutral = true;
		outcome->error = false;
	}
}

/* Adjusts a circuit's line to what is known of its response. Returns true if it must be counted. */
static bool
end_request(struct envoy *envoy, struct proxy_log_line *line)
{
	struct proxy_circuit *circuit;
	struct str key;

	/* A request that was never checked, such as a malformed one, holds no permit. */
	if (line->report.outcome.neutral && !line->report.has_generation)
		return false;
	if (!state_cache_find_circuit(envoy->cache, line->report.name, &key)->known)
		return true;
	circuit = proxy_circuit_get(envoy, key);
	if (line->kind == LINE_NGINX) {
		apply_nginx_error(envoy, line);
		apply_nginx_timeout(envoy, key, line);
	}
	excuse_client_timeout(circuit, line);
	if (line->kind == LINE_HAPROXY)
		return !line->is_stream ||
		    streams_add_haproxy_end(&circuit->streams, &line->report);
	streams_add_nginx_end(&circuit->streams, line->is_stream, &line->report);
	return true;
}

void
proxy_log_handle(void *owner, struct str packet)
{
	struct envoy *envoy = owner;
	struct proxy_log_line line;

	if (!proxy_log_parse(packet, &line)) {
		metric_add(envoy->runtime->metrics, METRIC_OUTCOMES, "refused", NULL, 1);
	} else if (line.kind == LINE_NGINX_ERROR) {
		if (line.error.connection != 0)
			envoy->nginx_errors[line.error.connection % NGINX_ERRORS_MAX] = line.error;
	} else if (line.kind == LINE_TARGET || end_request(envoy, &line)) {
		proxy_count_outcome(envoy, &line.report);
	}
}
