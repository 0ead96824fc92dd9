/* Prometheus' remote write 1.0: a compressed list of series with their samples. */
#pragma once

#include "metrics/collect/collect.h"

struct remote;

MUST_CHECK enum err remote_open(struct arena *arena, struct value config,
    const struct source_owner *owner, struct remote **ret, struct diag *diag);
void remote_close(struct remote *remote); /* NULL is fine */
/* As sources_write(), at that time. */
MUST_CHECK enum err remote_take(struct remote *remote, struct str body,
    int64_t now_ms, struct diag *diag);
/* Each second. */
void remote_poll(struct remote *remote, int64_t now_ms);
