/* KEDA's external scaler: how many replicas a target is to have, by gRPC. */
#pragma once

#include "net/grpc/grpc.h"
#include "storage/state/state.h"

/* The target that a ScaledObjectRef means: by region, kind and target in the trigger's
 * metadata, and the ScaledObject's own namespace, and name where no target is said.
 * ERR_INVAL. */
MUST_CHECK enum err keda_read(struct str message, struct state_key *ret,
    struct diag *diag);

void keda_take_spec(struct grpc_call *call, struct str message);
void keda_take_metrics(struct grpc_call *call, struct str message);
void keda_take_active(struct grpc_call *call, struct str message);
void keda_take_stream(struct grpc_call *call, struct str message);
void keda_gone(struct grpc_call *call);

/* Rows of a table of methods. */
#define KEDA_METHODS \
	KEDA_METHOD("GetMetricSpec", keda_take_spec, NULL, \
	    "What KEDA has the autoscaler ask for."), \
	KEDA_METHOD("GetMetrics", keda_take_metrics, keda_gone, \
	    "How many replicas there are to be."), \
	KEDA_METHOD("IsActive", keda_take_active, keda_gone, \
	    "Are there to be any?"), \
	KEDA_METHOD("StreamIsActive", keda_take_stream, keda_gone, \
	    "The same, and whenever it changes.")
#define KEDA_METHOD(name, take, gone, help) \
	{ "/externalscaler.ExternalScaler/" name, HTTP_VIEWER, false, take, \
	    NULL, gone, help }
