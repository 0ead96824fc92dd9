/* The agent's gRPC method table: health, Envoy's services and OTLP metrics.
 * Authentication is the same as for HTTP. */
#include "agent/server/internal.h"
#include "agent/envoy/access_log.h"
#include "agent/envoy/ext_authz.h"
#include "agent/envoy/rtds.h"
#include "metrics/collect/collect.h"

static void
handle_health(struct grpc_call *call, struct str message)
{
	struct agent_listeners *listeners = call->owner;

	UNUSED(message);
	grpc_respond_health(call, agent_state_is_ready(listeners->state));
}

/* Handles an OTLP export. Overload maps to UNAVAILABLE, the only one of these
 * statuses that OpenTelemetry exporters retry. */
static void
handle_otlp(struct grpc_call *call, struct str message)
{
	struct agent_listeners *listeners = call->owner;
	const struct push_body body = { message, "", false, call->namespace };
	struct buf response = { 0 };
	struct diag diag = { 0 };
	enum err e = collector_set_otlp(agent_ingest_collectors(listeners->ingest), &body,
	    &response, &diag);

	if (e == OK)
		grpc_respond(call, buf_str(&response));
	else
		grpc_end(call,
		    e == ERR_BUSY	  ? GRPC_UNAVAILABLE :
			e == ERR_NOTFOUND ? GRPC_UNIMPLEMENTED :
					    GRPC_INVALID_ARGUMENT,
		    "%s", diag.text);
	buf_fini(&response);
}

static void
handle_check(struct grpc_call *call, struct str message)
{
	struct agent_listeners *listeners = call->owner;

	ext_authz_handle_check(listeners->envoy, call, message);
}

static void
handle_access_log(struct grpc_call *call, struct str message)
{
	struct agent_listeners *listeners = call->owner;

	access_log_handle_message(listeners->envoy, call, message);
}

static void
handle_rtds_request(struct grpc_call *call, struct str message)
{
	struct agent_listeners *listeners = call->owner;

	rtds_handle_request(listeners->envoy, call, message);
}

static void
handle_rtds_cancel(struct grpc_call *call)
{
	struct agent_listeners *listeners = call->owner;

	rtds_handle_cancel(listeners->envoy, call);
}

static const struct grpc_method methods[] = {
	GRPC_HEALTH(handle_health),
	{ "/envoy.service.auth.v3.Authorization/Check", HTTP_CALL_IN_NAMESPACE, false, handle_check,
	    NULL, ext_authz_handle_cancel, "Authorize a request for a proxy.",
	    opa_envoy_deny_oversized },
	{ "/envoy.service.accesslog.v3.AccessLogService/StreamAccessLogs", HTTP_CALL_IN_NAMESPACE,
	    true, handle_access_log, NULL, NULL, "Report the outcomes of proxied requests." },
	{ "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export", HTTP_CALL_IN_NAMESPACE,
	    false, handle_otlp, NULL, NULL, "Send OpenTelemetry metrics (OTLP) to `sources`." },
	{ "/envoy.service.runtime.v3.RuntimeDiscoveryService/StreamRuntime", HTTP_READ_IN_NAMESPACE,
	    true, handle_rtds_request, NULL, handle_rtds_cancel,
	    "Subscribe to the share of each cluster's requests that a proxy must reject." },
};

enum err
agent_grpc_listen(struct agent_listeners *listeners, struct diag *diag)
{
	const struct grpc_config config = {
		.listener = agent_auth_config(listeners, listeners->runtime->config->grpc_address),
		.methods = methods,
		.n_methods = ARRAY_LEN(methods),
		.shares = input_status_share_observer(agent_state_inputs(listeners->state)),
	};

	return config.listener.address[0] == '\0' ?
	    OK :
	    grpc_server_new(listeners->runtime->loop, &config, &listeners->grpc, diag);
}
