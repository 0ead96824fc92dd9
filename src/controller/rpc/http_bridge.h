/* Commands that come over HTTP: asked as at the admin socket, and answered when they
 * have ended. */
#pragma once

#include "controller/internal.h"

struct ask;

/* For request_start(). `timeout_ms` 0 = as for everybody. */
struct wire_message ask_message(struct arena *arena, const char *command,
    struct value args, unsigned timeout_ms);

/* `who` needs the command's role, unless it owns the controller; NULL = who asks may read
 * everything. */
void ask_as(struct request *request, const struct person *who);

/* Makes the answer. `text` says why there is no result. */
typedef void ask_end_fn(void *data, enum err code, const char *text,
    struct value result, struct http_answer *answer);

/* For the handler of `http`, whose answer comes later; `who` as for ask_as(). */
struct ask *ask_new(struct controller *c, const struct http_request *http,
    const struct person *who, ask_end_fn *end, void *data);
/* What the command is asked with lives there, and `data` may. */
struct arena *ask_arena(const struct ask *ask);
/* Takes the ask. */
void ask_start(struct ask *ask, const char *command, struct value args,
    struct str body, unsigned timeout_ms);
