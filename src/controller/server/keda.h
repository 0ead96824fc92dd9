/* The KEDA external scaler gRPC service. The handlers run on the event loop
 * thread, and their owner is the API server. */
#pragma once

#include "net/grpc/grpc.h"
#include "storage/state/state.h"

/* Parses a ScaledObjectRef into a target key. Region, kind and target come from
 * the trigger metadata, the namespace from the ScaledObject, and the target
 * defaults to its name. Returns ERR_INVAL for a malformed message. */
[[nodiscard]] enum err keda_parse_ref(struct str message, struct state_key *ret, struct diag *diag);

/* Handles GetMetricSpec: one metric, with a target of 1 per replica. */
void keda_get_metric_spec(struct grpc_call *call, struct str message);

/* Handles GetMetrics: responds with the desired replicas. */
void keda_get_metrics(struct grpc_call *call, struct str message);

/* Handles IsActive: responds whether the desired count is above zero. */
void keda_is_active(struct grpc_call *call, struct str message);

/* Handles StreamIsActive: sends that value now and whenever it changes. */
void keda_stream_is_active(struct grpc_call *call, struct str message);

/* Cleans up after the client has canceled a call. */
void keda_on_cancel(struct grpc_call *call);

/* clang-format off */
/* The rows for the gRPC method table. */
#define KEDA_METHODS \
	KEDA_METHOD("GetMetricSpec", keda_get_metric_spec, NULL, \
	    "Describe the metric for the autoscaler."), \
	KEDA_METHOD("GetMetrics", keda_get_metrics, keda_on_cancel, \
	    "Get the desired replicas."), \
	KEDA_METHOD("IsActive", keda_is_active, keda_on_cancel, \
	    "Report whether any replica is desired."), \
	KEDA_METHOD("StreamIsActive", keda_stream_is_active, keda_on_cancel, \
	    "Stream changes of IsActive.")
#define KEDA_METHOD(name, handler, on_cancel, help) \
	{ "/externalscaler.ExternalScaler/" name, HTTP_READ, false, handler, \
	    NULL, on_cancel, help }
/* clang-format on */
