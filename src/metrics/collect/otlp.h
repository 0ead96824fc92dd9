/* OpenTelemetry's metrics (OTLP), in protocol buffers or JSON. */
#pragma once

#include "metrics/collect/collect.h"

struct otlp;

MUST_CHECK enum err otlp_open(struct arena *arena, struct value config,
    const struct source_owner *owner, struct otlp **ret, struct diag *diag);
void otlp_close(struct otlp *otlp); /* NULL is fine */
/* As sources_metrics(), at that time. */
MUST_CHECK enum err otlp_take(struct otlp *otlp, const struct source_body *body,
    int64_t now_ms, struct diag *diag);
/* Appends what is answered to the request that was taken last. */
void otlp_answer(const struct otlp *otlp, bool is_json, struct buf *ret);
/* Each second. */
void otlp_poll(struct otlp *otlp, int64_t now_ms);

/* otlp_json.c: appends the same message in protocol buffers, without what is not
 * read here. */
MUST_CHECK enum err otlp_from_json(struct str json, struct buf *ret,
    struct diag *diag);
