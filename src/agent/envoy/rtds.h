/* Envoy's runtime discovery service (RTDS, part of xDS). It puts the cluster of an open
 * circuit into maintenance mode, so that Envoy sheds the load without calling the agent
 * for each request. Call on the event loop thread. */
#pragma once

#include "agent/envoy/envoy.h"
#include "net/grpc/grpc.h"

enum {
	RTDS_WATCHERS_MAX = 256, /* Concurrent proxies. */
	RTDS_NAME_MAX = 512, /* Bytes of a layer name. */
	/* Envoy drops the layer and fails open after this time. The agent resends it
	 * every second. */
	RTDS_TTL_S = 5,
	/* Envoy cannot count permits, so this percentage of the requests passes as
	 * probes when a half-open circuit has no share. */
	RTDS_PROBES_PERCENT = 10,
};

/* Decodes a DiscoveryRequest into the layer name and, for a NACK, the error text. Both
 * may be empty and borrow from `message`. Returns false for malformed protobuf. */
bool rtds_decode_request(struct str message, struct str *ret_name, struct str *ret_error);

/* Handles one message of RuntimeDiscoveryService/StreamRuntime. The first subscribes to
 * a layer; later ones acknowledge or reject an update. */
void rtds_handle_request(struct envoy *envoy, struct grpc_call *call, struct str message);

/* Removes the subscription of a call that has ended. */
void rtds_handle_cancel(struct envoy *envoy, struct grpc_call *call);
