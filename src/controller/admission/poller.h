/* Polls bundle and document sources over HTTP while this member is the leader.
 * Call all functions on the event loop thread. */
#pragma once

#include "controller/admission/internal.h"
#include "controller/admission/service.h"

struct source_poller;

/* Starts polling and submits downloads to `service`. The poller lives until the
 * process exits. */
struct source_poller *source_poller_start(struct bundle_service *service);

/* Stops starting new downloads. */
void source_poller_stop(struct source_poller *poller);

/* Lists the failing bundle sources that the caller may see, with scope, URL
 * and reason, in the request's arena. */
[[nodiscard]] enum err source_list_failures(struct request *request, struct state_view *view,
    struct value *ret, struct diag *diag);
