/* What others ask of this agent by gRPC. Who may is the same as for HTTP. */
#include "agent/server/internal.h"
#include "agent/envoy/access_log.h"
#include "agent/envoy/ext_authz.h"
#include "agent/envoy/rtds.h"
#include "metrics/collect/collect.h"

static void
take_health(struct grpc_call *call, struct str message)
{
	struct agent_listeners *listeners = call->owner;

	UNUSED(message);
	grpc_answer_health(call, agent_state_is_ready(listeners->state));
}

/* OpenTelemetry's senders try again what is UNAVAILABLE, and nothing else of these. */
static void
take_metrics(struct grpc_call *call, struct str message)
{
	struct agent_listeners *listeners = call->owner;
	const struct source_body body = { message, "", false };
	struct buf answer = { 0 };
	struct diag diag = { 0 };
	enum err e = sources_metrics(agent_ingest_collectors(listeners->ingest),
	    &body, &answer, &diag);

	if (e == OK)
		grpc_answer(call, buf_str(&answer));
	else
		grpc_end(call, e == ERR_BUSY ? GRPC_UNAVAILABLE :
		    e == ERR_NOTFOUND ? GRPC_UNIMPLEMENTED :
		    GRPC_INVALID_ARGUMENT, "%s", diag.text);
	buf_fini(&answer);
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
	GRPC_HEALTH(take_health),
	{ "/envoy.service.auth.v3.Authorization/Check", HTTP_CALLER, false,
	    handle_check, NULL, ext_authz_handle_cancel,
	    "May a proxy's request pass?", ext_authz_handle_oversized },
	{ "/envoy.service.accesslog.v3.AccessLogService/StreamAccessLogs",
	    HTTP_CALLER, true, handle_access_log, NULL, NULL,
	    "How requests ended that a proxy passed on." },
	{ "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
	    HTTP_CALLER, false, take_metrics, NULL, NULL,
	    "OpenTelemetry's metrics (OTLP), for `sources`." },
	{ "/envoy.service.runtime.v3.RuntimeDiscoveryService/StreamRuntime",
	    HTTP_VIEWER, true, handle_rtds_request, NULL, handle_rtds_cancel,
	    "Which share of a cluster's requests a proxy turns away." },
};

enum err
agent_grpc_listen(struct agent_listeners *listeners, struct diag *diag)
{
	const struct grpc_config config = {
		.door = agent_auth_config(listeners,
		    listeners->runtime->config->grpc_address),
		.methods = methods,
		.n_methods = ARRAY_LEN(methods),
	};

	return config.door.address[0] == '\0' ?
	    OK :
	    grpc_server_new(listeners->runtime->loop, &config, &listeners->grpc,
		diag);
}
