/* How calls ended, as a proxy saw them: Envoy's access log service. So outcomes come
 * from services and callers that know nothing of circuits. */
#pragma once

#include "agent/ingest/push_api.h"

enum {
	ACCESSLOG_ENTRIES_MAX = 10000, /* of one message */
};

/* One HTTP request of the log. */
struct accesslog_entry {
	/* The circuit and its generation, as this agent was asked of them before. */
	struct str asked;
	uint64_t generation;
	struct str tag; /* the circuit, as the proxy's configuration says */
	struct str host, path; /* as the client sent them */
	struct str cluster; /* that answered, or should have; or "" */
	bool over; /* it has ended */
	bool denied; /* by an authorization service, maybe this agent */
	struct outcome outcome;
};

/* Reads an HTTPAccessLogEntry; false where it is none. */
bool accesslog_read(struct str message, struct accesslog_entry *ret);

/* A method of gRPC: AccessLogService/StreamAccessLogs. */
void accesslog_take(struct grpc_call *call, struct str message);
