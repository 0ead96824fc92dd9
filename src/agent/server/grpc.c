/* What others ask of this agent by gRPC. Who may is the same as for HTTP. */
#include "agent/envoy/access_log.h"
#include "agent/envoy/ext_authz.h"
#include "agent/envoy/rtds.h"
#include "metrics/collect/collect.h"

static void
take_health(struct grpc_call *call, struct str message)
{
	UNUSED(message);
	grpc_answer_health(call, serve_is_well(call->owner));
}

/* OpenTelemetry's senders try again what is UNAVAILABLE, and nothing else of these. */
static void
take_metrics(struct grpc_call *call, struct str message)
{
	struct agent *agent = call->owner;
	const struct source_body body = { message, "", false };
	struct buf answer = { 0 };
	struct diag diag = { 0 };
	enum err e = sources_metrics(agent->sources, &body, &answer, &diag);

	if (e == OK)
		grpc_answer(call, buf_str(&answer));
	else
		grpc_end(call, e == ERR_BUSY ? GRPC_UNAVAILABLE :
		    e == ERR_NOTFOUND ? GRPC_UNIMPLEMENTED :
		    GRPC_INVALID_ARGUMENT, "%s", diag.text);
	buf_fini(&answer);
}

static const struct grpc_method methods[] = {
	GRPC_HEALTH(take_health),
	{ "/envoy.service.auth.v3.Authorization/Check", HTTP_CALLER, false,
	    authz_check, NULL, authz_gone, "May a proxy's request pass?", authz_oversized },
	{ "/envoy.service.accesslog.v3.AccessLogService/StreamAccessLogs",
	    HTTP_CALLER, true, accesslog_take, NULL, NULL,
	    "How requests ended that a proxy passed on." },
	{ "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
	    HTTP_CALLER, false, take_metrics, NULL, NULL,
	    "OpenTelemetry's metrics (OTLP), for `sources`." },
	{ "/envoy.service.runtime.v3.RuntimeDiscoveryService/StreamRuntime",
	    HTTP_VIEWER, true, runtime_take, NULL, runtime_gone,
	    "Which share of a cluster's requests a proxy turns away." },
};

enum err
methods_open(struct agent *agent, struct diag *diag)
{
	const struct grpc_config config = {
		.door = serve_door(agent, agent->config->grpc_address),
		.methods = methods,
		.n_methods = ARRAY_LEN(methods),
	};

	return config.door.address[0] == '\0' ? OK :
	    grpc_server_new(&agent->loop, &config, &agent->grpc, diag);
}

void
methods_close(struct agent *agent)
{
	grpc_server_free(agent->grpc);
	agent->grpc = NULL;
}
