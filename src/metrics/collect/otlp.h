/* OpenTelemetry (OTLP) metrics receiver, for Protocol Buffers and JSON. Not
 * thread-safe. */
#pragma once

#include "metrics/collect/collect.h"

struct otlp;

/* Creates a receiver with the rules in `config`. It borrows its arguments.
 * Returns ERR_INVAL or ERR_LIMIT for invalid configuration. */
[[nodiscard]] enum err otlp_open(struct arena *arena, struct value config,
    const struct collector_sink *owner, struct otlp **ret, struct diag *diag);

/* Frees the receiver, which may be NULL. */
void otlp_close(struct otlp *otlp);
/* Ingests an export request received at `now_ms`. After ERR_INVAL, ERR_SYNTAX
 * or ERR_LIMIT, the points before the error have been ingested. */
[[nodiscard]] enum err otlp_ingest(struct otlp *otlp, const struct push_body *body, int64_t now_ms,
    struct diag *diag);
/* Appends the response to the last request. */
void otlp_write_response(const struct otlp *otlp, bool is_json, struct buf *ret);
/* Emits smoothed counts and expires idle series. Call it every second. */
void otlp_poll(struct otlp *otlp, int64_t now_ms);

/* Transcodes an OTLP/JSON request to Protocol Buffers, dropping the fields that
 * the receiver ignores. Returns an error for invalid JSON. */
[[nodiscard]] enum err otlp_from_json(struct str json, struct buf *ret, struct diag *diag);
