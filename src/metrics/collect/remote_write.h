/* Prometheus remote write 1.0 receiver. Not thread-safe. */
#pragma once

#include "metrics/collect/collect.h"

struct remote;

/* Creates a receiver with the rules in `config`. It borrows its arguments.
 * Returns ERR_INVAL or ERR_LIMIT for invalid configuration. */
[[nodiscard]] enum err remote_write_open(struct arena *arena, struct value config,
    const struct collector_sink *owner, struct remote **ret, struct diag *diag);

/* Frees the receiver, which may be NULL. */
void remote_write_close(struct remote *remote);
/* Ingests a Snappy-compressed WriteRequest received at `now_ms`. After
 * ERR_SYNTAX or ERR_LIMIT, the samples before the error have been ingested. */
[[nodiscard]] enum err remote_write_ingest(struct remote *remote, struct str body,
    struct str namespace, int64_t now_ms, struct diag *diag);
/* Emits smoothed counts and expires idle series. Call it every second. */
void remote_write_poll(struct remote *remote, int64_t now_ms);
